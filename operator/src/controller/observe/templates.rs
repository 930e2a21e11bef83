//! Observes the pod templates of the StatefulSets, in which `kubectl rollout restart` records its request. The caches
//! hold only a StatefulSet's metadata, so each version of it is read once.

use std::collections::BTreeMap;

use crds::names::Component;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::Api;

use super::{ObserveError, ObservedCluster};
use crate::child_cache::{ChildKind, ChildRef, ClusterRef, ObjectVersion};
use crate::context::Context;
use crate::controller::build::base_templates::ANNOTATION_RESTARTED_AT;
use crate::controller::build::pod::{component_overrides, parse_parameters};
use crate::controller::build::workload::stateful_set_name;

/// The pod template of one version of a StatefulSet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObservedTemplate {
    pub(crate) stateful_set: ObjectVersion,
    pub(crate) restarted_at: Option<String>,
    /// The server variables on the command line.
    pub(crate) parameters: BTreeMap<String, String>,
}

/// Updates `observed.cache.templates`, and the restart requests in `observed.workloads`.
pub(super) async fn observe(
    context: &Context,
    at: &ClusterRef,
    desired: &ValidatedCluster,
    observed: &mut ObservedCluster,
) -> Result<(), ObserveError> {
    for component in [Component::Instance, Component::Storage] {
        let name = stateful_set_name(desired, component);
        let child = observed.children.get(&ChildRef { kind: ChildKind::StatefulSet, name: name.clone() });
        let template = match (child, observed.cache.templates.remove(&component)) {
            (Some(child), Some(cached)) if cached.stateful_set == child.version => cached,
            (Some(child), _) => read_template(context, at, name, child.version.clone()).await?,
            (None, _) => ObservedTemplate::default(),
        };
        // If the spec sets the annotation, it is part of the pods' revision, and the operator undoes other values.
        let is_in_spec =
            component_overrides(desired, component).annotations.contains_key(ANNOTATION_RESTARTED_AT);
        let templates = match component {
            Component::Instance => &mut observed.workloads.instances,
            Component::Storage => &mut observed.workloads.storage,
        };
        templates.observe_restart(template.restarted_at.as_deref().filter(|_| !is_in_spec));
        observed.cache.templates.insert(component, template);
    }
    Ok(())
}

async fn read_template(
    context: &Context,
    at: &ClusterRef,
    name: String,
    stateful_set: ObjectVersion,
) -> Result<ObservedTemplate, ObserveError> {
    let sets: Api<StatefulSet> = Api::namespaced(context.client.clone(), &at.namespace);
    let set = sets.get_opt(&name).await;
    let set = set.map_err(|source| ObserveError::StatefulSet { name, source: Box::new(source) })?;
    let template = set.unwrap_or_default().spec.template;
    let restarted_at = template.metadata.and_then(|it| it.annotations?.remove(ANNOTATION_RESTARTED_AT));
    let command = template.spec.and_then(|pod| pod.containers.into_iter().next()?.command);
    Ok(ObservedTemplate {
        stateful_set,
        restarted_at,
        parameters: parse_parameters(&command.unwrap_or_default()),
    })
}
