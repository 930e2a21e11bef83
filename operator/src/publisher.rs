//! Leads the cluster endpoint to the writer that the data plane has elected. Every replica of the operator does this,
//! whoever leads: a failover must not wait for an election among operators (docs/rfcs/0011-endpoint.md).
//!
//! Invariants:
//! - The endpoint moves to a writer only if its epoch is newer than the published one: the EndpointSlice is changed only
//!   in the version in which its epoch was read, so a replica that knows less can never win.
//! - Each failover is one write of one EndpointSlice, however many replicas see it.
//! - No specification is read, and nothing else is written before: neither a resource that is no longer allowed nor a
//!   refused label keeps the endpoint where it is.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use crds::cluster::{API_VERSION, KIND, Mode};
use crds::conditions::EventReason;
use crds::names::{ClusterName, Component, LABEL_COMPONENT, LABEL_EPOCH};
use futures::StreamExt;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Patch, PatchParams, PostParams};
use kube::runtime::events::EventType;
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::children::{ChildRef, ChildSeen, ClusterRef, Kind, PodSeen, Version, owner_uid};
use crate::context::{Context, FIELD_MANAGER};
use crate::controller::build::{Backend, Object, Owner, slice};
use crate::controller::observe::{InstanceSeen, newest_writer};
use crate::controller::ownership::is_owned;
use crate::controller::status::{Note, publish};

/// How long the API server may take for one answer: a connection that died without a sound is not waited for. Each time
/// it is silent it gets twice as long, since it may only be busy.
const ANSWER_FIRST: Duration = Duration::from_secs(2);
const ANSWER_LAST: Duration = Duration::from_secs(30);
/// First and longest pause after a failure.
const RETRY_FIRST: Duration = Duration::from_millis(50);
const RETRY_LAST: Duration = Duration::from_secs(5);

/// Where a cluster endpoint shall lead, as far as this replica knows.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Wanted {
    cluster: ClusterName,
    owner: Owner,
    writer: Backend,
    epoch: u64,
}

/// What was last found to be right, and the slice's version then.
type Settled = (Wanted, Option<Version>);

#[derive(Debug, thiserror::Error)]
enum PublishError {
    #[error("the API server does not answer")]
    Silent,
    #[error("the API server refuses")]
    Refused(#[source] Box<kube::Error>),
}

/// Publishes until `stop`.
pub(crate) async fn run(context: Arc<Context>, stop: CancellationToken) {
    let mut woken = context.wake.listen();
    let mut settled: HashMap<ClusterRef, Settled> = HashMap::new();
    // Clusters that are being looked at, and whether something has changed meanwhile.
    let mut busy: HashMap<ClusterRef, bool> = HashMap::new();
    let mut looks: JoinSet<(ClusterRef, Option<Settled>)> = JoinSet::new();
    loop {
        let next = tokio::select! {
            () = stop.cancelled() => break,
            Some(cluster) = woken.next() => cluster,
            Some(Ok((cluster, found))) = looks.join_next() => {
                match found {
                    Some(found) => settled.insert(cluster.clone(), found),
                    None => settled.remove(&cluster),
                };
                if busy.remove(&cluster) != Some(true) {
                    continue;
                }
                cluster
            }
        };
        if let Some(again) = busy.get_mut(&next) {
            *again = true;
            continue;
        }
        let Some(now) = wanted(&context, &next) else {
            settled.remove(&next);
            continue;
        };
        if settled.get(&next) != Some(&(now, version(&context, &next))) {
            busy.insert(next.clone(), false);
            let context = context.clone();
            looks.spawn(async move { (next.clone(), settle(&context, &next).await) });
        }
    }
    looks.shutdown().await;
}

/// Tries until the endpoint leads to the newest writer that is known here, or further.
async fn settle(context: &Context, at: &ClusterRef) -> Option<Settled> {
    let (mut retry, mut patience) = (RETRY_FIRST, ANSWER_FIRST);
    loop {
        // Looked at anew each time: meanwhile there may be another writer.
        let (wanted, version) = (wanted(context, at)?, version(context, at));
        match look(context, at, &wanted, patience).await {
            Ok(true) => return Some((wanted, version)),
            // Somebody else has changed it.
            Ok(false) => {}
            Err(error) => {
                if matches!(error, PublishError::Silent) {
                    patience = (patience * 2).min(ANSWER_LAST);
                }
                let error = crate::controller::chain(&error);
                warn!(cluster = at.name, namespace = at.namespace, error, "failed to publish the writer");
                sleep(retry).await;
                retry = (retry * 2).min(RETRY_LAST);
            }
        }
    }
}

/// Reads the EndpointSlice, and changes that very version of it if it is behind. False: somebody was faster.
async fn look(
    context: &Context,
    at: &ClusterRef,
    wanted: &Wanted,
    patience: Duration,
) -> Result<bool, PublishError> {
    let slices: Api<EndpointSlice> = Api::namespaced(context.client.clone(), &at.namespace);
    let name = wanted.cluster.cluster_endpoint();
    let there = answer(patience, slices.get_opt(&name)).await?;
    if !is_behind(there.as_ref(), wanted) {
        return Ok(true);
    }
    let mut object = wanted.slice();
    let written = match there {
        Some(there) => {
            object.body["metadata"]["resourceVersion"] = json!(there.resource_version());
            let parameters = PatchParams::apply(FIELD_MANAGER).force();
            answer(patience, slices.patch(&name, &parameters, &Patch::Apply(&object.body))).await
        }
        None => {
            let parameters =
                PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };
            let slice = serde_json::from_value(object.body).expect("a test reads it through this type");
            answer(patience, slices.create(&parameters, &slice)).await
        }
    };
    match written {
        Ok(_) => {
            tell(context, wanted).await;
            Ok(true)
        }
        Err(PublishError::Refused(error)) if matches!(&*error, kube::Error::Api(status) if status.code == 409) => {
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

async fn answer<T>(
    patience: Duration,
    asked: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, PublishError> {
    let answered = timeout(patience, asked).await.map_err(|_| PublishError::Silent)?;
    answered.map_err(|error| PublishError::Refused(Box::new(error)))
}

async fn tell(context: &Context, wanted: &Wanted) {
    let Wanted { owner, writer, epoch, .. } = wanted;
    context.metrics.published_writers.inc();
    let (cluster, namespace, writer) = (&owner.name, &owner.namespace, &writer.pod.name);
    info!(cluster, namespace, writer, epoch, "the cluster endpoint leads to a new writer");
    let text = format!("the cluster endpoint leads to {writer}, epoch {epoch}");
    let note = Note { kind: EventType::Normal, reason: EventReason::EndpointSwitched, text };
    let about = ObjectReference {
        api_version: Some(API_VERSION.to_owned()),
        kind: Some(KIND.to_owned()),
        name: Some(owner.name.clone()),
        namespace: Some(owner.namespace.clone()),
        uid: Some(owner.uid.clone()),
        ..ObjectReference::default()
    };
    publish(context, &about, &note).await;
}

/// Whether the endpoint leads to an older writer than the wanted one, or not where this epoch's writer is.
fn is_behind(there: Option<&EndpointSlice>, wanted: &Wanted) -> bool {
    let Some(there) = there else { return true };
    if owner_uid(there, &wanted.owner.name).is_some_and(|owner| owner != wanted.owner.uid) {
        // Of a former cluster of the same name: Kubernetes is about to delete it, and that wakes us.
        return false;
    }
    if !is_owned(there, &wanted.owner.name) {
        // The controller reports the conflict.
        return false;
    }
    let epoch = there.labels().get(LABEL_EPOCH).and_then(|epoch| epoch.parse::<u64>().ok()).unwrap_or(0);
    let leads = there.endpoints.iter().flatten().flat_map(|endpoint| &endpoint.addresses).next();
    let astray = leads.is_none_or(|address| *address != wanted.writer.address.to_string());
    epoch < wanted.epoch || (epoch == wanted.epoch && astray)
}

impl Wanted {
    fn slice(&self) -> Object {
        let (backends, six) = (std::slice::from_ref(&self.writer), self.writer.address.is_ipv6());
        slice(&self.cluster, &self.owner, &self.cluster.cluster_endpoint(), backends, Some(self.epoch), six)
    }
}

fn version(context: &Context, at: &ClusterRef) -> Option<Version> {
    let name = ClusterName::new(&at.name)?.cluster_endpoint();
    let slice = context.children.of(at).remove(&ChildRef { kind: Kind::EndpointSlice, name })?;
    Some(slice.version)
}

fn wanted(context: &Context, at: &ClusterRef) -> Option<Wanted> {
    let instance = |pod: PodSeen| InstanceSeen {
        name: pod.name.clone(),
        ordinal: 0,
        node: context.nodes.get(&pod.uid),
        pod: Some(pod),
    };
    let instances: Vec<_> = context.pods.of(at).into_values().map(instance).collect();
    newest(at, &context.children.of(at), &instances)
}

/// The newest writer of a single-master cluster whose endpoint is there.
fn newest(
    at: &ClusterRef,
    children: &BTreeMap<ChildRef, ChildSeen>,
    instances: &[InstanceSeen],
) -> Option<Wanted> {
    let cluster = ClusterName::new(&at.name)?;
    let child = |kind, name| children.get(&ChildRef { kind, name });
    let uid = child(Kind::Service, cluster.cluster_endpoint())?.owner.clone()?;
    // Pods of a former cluster of the same name may still be there, and had epochs of their own.
    let owner = child(Kind::StatefulSet, cluster.as_str().to_owned())?.version.uid();
    let own = instances.iter().filter(|instance| {
        let pod = instance.pod.as_ref();
        pod.is_some_and(|pod| {
            pod.owner.as_deref() == Some(owner)
                && pod.labels.get(LABEL_COMPONENT).is_some_and(|part| part == Component::Instance.label())
        }) && instance.says().is_some_and(|status| status.mode == Mode::SingleMaster)
    });
    let (writer, epoch) = newest_writer(own)?;
    // Where somebody wants an endpoint as slow as names are (`spec.realism`), it stays where it is until the writer has waited.
    if writer.says().is_some_and(|status| status.endpoint_waits) {
        return None;
    }
    let writer = Backend::of(writer.pod.as_ref()?)?;
    let owner = Owner { namespace: at.namespace.clone(), name: at.name.clone(), uid };
    Some(Wanted { cluster, owner, writer, epoch })
}

#[cfg(test)]
mod tests;
