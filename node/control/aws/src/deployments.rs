//! RDS actions on blue/green deployments. The platform runs a deployment, and [`progress`] follows it.

pub(crate) mod progress;

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use node_api::blue_green::DeploymentState;
use serde::{Deserialize, Serialize};

use crate::call_context::{ApiCall, chronological_key};
use crate::clusters::require_available;
use crate::engine::{self, MajorVersion, VERSION_VARIABLE};
use crate::error::ApiError;
use crate::instances::require_instance_available;
use crate::metadata::{ApiMetadata, ResourceMetadata};
use crate::parameter_groups::GroupKind;
use crate::platform::{DbCluster, DbDeployment, GreenSettings, PlatformError};
use crate::query_fields::RequestFields;
use crate::xml::Xml;
use crate::{deletion_protection, secrets, server_parameters};

/// A deployment's resource type in an ARN.
pub(crate) const DEPLOYMENT: &str = "deployment";
pub(crate) const ID_FIELD: &str = "BlueGreenDeploymentIdentifier";
pub(crate) const NAME_FIELD: &str = "BlueGreenDeploymentName";
const NAME_LENGTH_MAX: usize = 60;
const DEFAULT_TIMEOUT_SECONDS: u32 = 300;

/// How far a deployment has come. Each change of the stage has an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum DeploymentStage {
    Provisioning,
    CreationFailed,
    Ready,
    SwitchingOver,
    Completed,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StoredDeployment {
    pub(crate) name: String,
    created: Timestamp,
    /// The current names of blue and green.
    pub(crate) source: String,
    pub(crate) target: String,
    /// The current names of blue's instances at the creation, and of their copies.
    instances: Vec<(String, String)>,
    changes_version: bool,
    pub(crate) stage: DeploymentStage,
    /// The number of the latest switchover.
    attempt: u32,
    /// The name of green's writer when that switchover started.
    green_writer: Option<String>,
    /// Whether the metadata has the names that the clusters get from the switchover.
    is_renamed: bool,
}

impl StoredDeployment {
    pub(crate) fn new(name: String, created: Timestamp, deployment: &DbDeployment) -> Self {
        Self {
            name,
            created,
            source: deployment.source.clone(),
            target: deployment.target.clone(),
            instances: Vec::new(),
            changes_version: false,
            stage: DeploymentStage::Provisioning,
            attempt: 0,
            green_writer: None,
            is_renamed: false,
        }
    }

    fn has_cluster(&self, cluster: &str) -> bool {
        self.source == cluster || self.target == cluster
    }

    /// Returns the `Status` and the `StatusDetails`.
    fn status(&self, observed: Option<&DbDeployment>) -> (&'static str, String) {
        let (state, details) = match observed {
            Some(observed) => (observed.status.state, observed.status.details.clone()),
            None => {
                (DeploymentState::InvalidConfiguration, "the clusters are no longer connected".to_owned())
            }
        };
        match (self.stage, state) {
            (DeploymentStage::Completed, _) => ("SWITCHOVER_COMPLETED", String::new()),
            (DeploymentStage::SwitchingOver, _)
            | (_, DeploymentState::SwitchoverInProgress | DeploymentState::SwitchoverCompleted) => {
                ("SWITCHOVER_IN_PROGRESS", String::new())
            }
            (_, DeploymentState::InvalidConfiguration) => ("INVALID_CONFIGURATION", details),
            (_, DeploymentState::SwitchoverFailed) => ("SWITCHOVER_FAILED", details),
            (DeploymentStage::Ready, DeploymentState::Available) => ("AVAILABLE", details),
            _ => ("PROVISIONING", details),
        }
    }
}

fn invalid_state(message: impl std::fmt::Display) -> ApiError {
    ApiError::new("InvalidBlueGreenDeploymentStateFault", message)
}

fn unsupported_source(message: impl std::fmt::Display) -> ApiError {
    ApiError::new("SourceClusterNotSupportedFault", message)
}

/// Fails if a switchover is about to rename the cluster.
pub(crate) fn require_no_switchover(metadata: &ApiMetadata, cluster: &str) -> Result<(), ApiError> {
    let is_running =
        |it: &StoredDeployment| it.stage == DeploymentStage::SwitchingOver && it.has_cluster(cluster);
    match metadata.deployments.iter().find(|(_, stored)| is_running(stored)) {
        Some((id, _)) => Err(ApiError::invalid_cluster_state(format!(
            "The cluster {cluster} is part of the switchover of {id}. Try again when that has ended."
        ))),
        None => Ok(()),
    }
}

fn requested_deployment(call: &ApiCall<'_>) -> Result<(String, StoredDeployment), ApiError> {
    let id = call.fields.identifier(ID_FIELD)?;
    match call.metadata.deployments.get(&id) {
        Some(stored) => Ok((id, stored.clone())),
        None => Err(ApiError::new(
            "BlueGreenDeploymentNotFoundFault",
            format!("BlueGreenDeployment {id} not found."),
        )),
    }
}

/// Returns the cluster that the request's `Source` names, if it can be the blue side of a new deployment.
fn requested_source(call: &ApiCall<'_>) -> Result<DbCluster, ApiError> {
    let arn = call.fields.required("Source")?;
    let blue = match arn.splitn(7, ':').collect::<Vec<_>>()[..] {
        ["arn", _, "rds", _, _, "cluster", name] => call.cluster(&name.to_ascii_lowercase())?,
        _ => return Err(ApiError::invalid_value(format!("Source must be the ARN of a cluster, not {arn}."))),
    };
    let is_conflict = |it: &StoredDeployment| {
        it.source == blue.name || it.target == blue.name && it.stage != DeploymentStage::Completed
    };
    if let Some((id, _)) = call.metadata.deployments.iter().find(|(_, stored)| is_conflict(stored)) {
        let text =
            format!("The cluster {} is already part of {id}. Delete that deployment first.", blue.name);
        return Err(ApiError::invalid_cluster_state(text));
    }
    if blue.multi_master {
        return Err(unsupported_source("A blue/green deployment requires a cluster with a single writer."));
    }
    if secrets::managed_secret_arn(call, &blue.name).is_some() {
        return Err(unsupported_source(
            "A blue/green deployment does not support ManageMasterUserPassword. Set a password first.",
        ));
    }
    require_available(&blue)?;
    if blue.instances.is_empty() {
        return Err(ApiError::invalid_cluster_state(format!("The cluster {} has no instance.", blue.name)));
    }
    blue.instances.iter().try_for_each(require_instance_available)?;
    Ok(blue)
}

/// The metadata that green gets, before it has a name.
struct GreenMetadata {
    cluster: ResourceMetadata,
    /// By the name of blue's instance.
    instances: BTreeMap<String, ResourceMetadata>,
    settings: GreenSettings,
}

impl GreenMetadata {
    /// Copies blue's metadata, with the changes that the request asks for.
    fn from_request(call: &mut ApiCall<'_>, blue: &DbCluster) -> Result<Self, ApiError> {
        let (fields, created) = (call.fields, call.now);
        let (cluster_group, instance_group) =
            (GroupKind::Cluster.name_field(), GroupKind::Instance.name_field());
        GroupKind::Cluster.check_reference(call, &format!("Target{cluster_group}"))?;
        GroupKind::Instance.check_reference(call, &format!("Target{instance_group}"))?;
        let requested = |name: &str| fields.get(&format!("Target{name}"));
        let copy = |attributes: &RequestFields, changed: [&str; 2]| {
            let mut attributes = attributes.clone();
            changed
                .iter()
                .for_each(|name| requested(name).into_iter().for_each(|it| attributes.set(name, it)));
            ResourceMetadata { created, attributes, ..ResourceMetadata::default() }
        };
        let source = call.cluster_metadata(blue).attributes.clone();
        let mut cluster = copy(&source, ["EngineVersion", cluster_group]);
        engine::check_request(&cluster.attributes)?;
        engine::is_major_upgrade(&source, &cluster.attributes)?;
        let (names, mut instances) = (server_parameters::members(blue), BTreeMap::new());
        for name in &names {
            let source = &call.metadata.instances.entry(name.clone()).or_default().attributes;
            instances.insert(name.clone(), copy(source, ["DBInstanceClass", instance_group]));
        }
        let metadata = ApiMetadata { instances, ..call.metadata.clone() };
        let mut parameters = server_parameters::derive(&metadata, &cluster, &names)?.values;
        cluster.applied_variables = Some(parameters.clone());
        parameters.remove(VERSION_VARIABLE);
        let settings = GreenSettings {
            major_version: MajorVersion::of_cluster(&cluster.attributes).name.to_owned(),
            parameters,
            replaces_parameters: requested(cluster_group).or(requested(instance_group)).is_some(),
        };
        Ok(Self { cluster, instances: metadata.instances, settings })
    }
}

pub(crate) fn create(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let name = call.fields.new_name(NAME_FIELD, NAME_LENGTH_MAX)?;
    if call.metadata.deployments.values().any(|stored| stored.name == name) {
        let text = format!("A blue/green deployment with the name {name} already exists.");
        return Err(ApiError::new("BlueGreenDeploymentAlreadyExistsFault", text));
    }
    let blue = requested_source(call)?;
    let GreenMetadata { cluster, mut instances, settings } = GreenMetadata::from_request(call, &blue)?;
    let (deployment, pairs) =
        call.platform.create_deployment(&blue.name, &settings).map_err(|error| match error {
            PlatformError::InvalidState(_) => unsupported_source(error),
            error => ApiError::not_applied(error),
        })?;
    let blue_version = engine::cluster_version(&call.cluster_metadata(&blue).attributes);
    let changes_version = blue_version != engine::cluster_version(&cluster.attributes);
    call.metadata.clusters.insert(deployment.target.clone(), cluster);
    progress::copy_tags(call.metadata, "cluster", &blue.name, &deployment.target);
    for (source, target) in &pairs {
        call.metadata.instances.insert(target.clone(), instances.remove(source).unwrap_or_default());
        progress::copy_tags(call.metadata, "db", source, target);
    }
    let stored = StoredDeployment {
        instances: pairs,
        changes_version,
        ..StoredDeployment::new(name, call.now, &deployment)
    };
    call.store_request_tags(DEPLOYMENT, &deployment.id);
    call.metadata.deployments.insert(deployment.id.clone(), stored.clone());
    let rendered = render(call, &deployment.id, &stored, ("PROVISIONING", String::new()));
    Ok(Xml::default().element("BlueGreenDeployment", &rendered))
}

pub(crate) fn describe(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let all = match call.fields.get(ID_FIELD) {
        Some(_) => vec![requested_deployment(call)?],
        None => call.metadata.deployments.clone().into_iter().collect(),
    };
    let all = call.apply_filters(
        all,
        &[
            ("blue-green-deployment-identifier", |(id, _)| id.clone()),
            ("blue-green-deployment-name", |(_, stored)| stored.name.clone()),
            ("source", |(_, stored)| stored.source.clone()),
            ("target", |(_, stored)| stored.target.clone()),
        ],
    )?;
    let observed = call.platform.deployments();
    let member = |(id, stored): &(String, StoredDeployment)| {
        let status = stored.status(observed.iter().find(|one| one.id == *id));
        (chronological_key(stored.created, id), render(call, id, stored, status))
    };
    call.paginate("BlueGreenDeployments", "member", all.iter().map(member).collect())
}

pub(crate) fn switch_over(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let seconds = call.fields.number("SwitchoverTimeout", 30, 3_600)?.unwrap_or(DEFAULT_TIMEOUT_SECONDS);
    let (id, mut stored) = requested_deployment(call)?;
    let (status, details) = stored.status(call.platform.deployments().iter().find(|one| one.id == id));
    if stored.stage != DeploymentStage::Ready || !matches!(status, "AVAILABLE" | "SWITCHOVER_FAILED") {
        let text = format!("The deployment {id} cannot switch over in the state {status}. {details}");
        return Err(invalid_state(text.trim_end()));
    }
    let attempt =
        call.platform.switch_over(&id, Duration::from_secs(seconds.into())).map_err(invalid_state)?;
    let green = call.cluster(&stored.target).ok();
    call.metadata.add_events(vec![stored.start_switchover(&id, attempt, green.as_ref(), call.now)]);
    call.metadata.deployments.insert(id.clone(), stored.clone());
    Ok(Xml::default().element("BlueGreenDeployment", &render(call, &id, &stored, stored.status(None))))
}

pub(crate) fn delete(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (id, stored) = requested_deployment(call)?;
    let deletes_target = call.fields.flag("DeleteTarget")? == Some(true);
    if stored.stage == DeploymentStage::SwitchingOver {
        return Err(invalid_state(format!("The deployment {id} cannot be deleted during its switchover.")));
    }
    if deletes_target && stored.stage == DeploymentStage::Completed {
        return Err(invalid_state(
            "DeleteTarget cannot be used after a switchover. Delete the old cluster instead.",
        ));
    }
    let is_protected = |green| deletion_protection::is_enabled(call.metadata, &green);
    if deletes_target && call.cluster(&stored.target).is_ok_and(is_protected) {
        let text =
            format!("The cluster {} has deletion protection. Disable it and try again.", stored.target);
        return Err(ApiError::invalid_combination(text));
    }
    call.platform.delete_deployment(&id, deletes_target).map_err(invalid_state)?;
    let rendered =
        render(call, &id, &stored, ("DELETING", String::new())).text_element("DeleteTime", call.now);
    call.metadata.deployments.remove(&id);
    call.metadata.tags.remove(&format!("{DEPLOYMENT}:{id}"));
    call.metadata.add_events(vec![progress::deployment_event(
        call.now,
        &id,
        "deletion",
        "Blue/green deployment deleted.",
    )]);
    Ok(Xml::default().element("BlueGreenDeployment", &rendered))
}

fn render(call: &ApiCall<'_>, id: &str, stored: &StoredDeployment, (status, details): (&str, String)) -> Xml {
    let clusters = call.platform.clusters();
    let exists = |kind: &str, name: &str| match kind {
        "db" => clusters.iter().flat_map(|cluster| &cluster.instances).any(|instance| instance.name == name),
        _ => clusters.iter().any(|cluster| cluster.name == name),
    };
    let member = |kind: &str, source: &str, target: &str| {
        let status = match status {
            "SWITCHOVER_IN_PROGRESS" | "SWITCHOVER_COMPLETED" => status,
            _ if !exists(kind, source) => "MISSING_SOURCE",
            _ if !exists(kind, target) => "MISSING_TARGET",
            _ => status,
        };
        Xml::default()
            .text_element("SourceMember", call.arn(kind, source))
            .text_element("TargetMember", call.arn(kind, target))
            .text_element("Status", status)
    };
    let instances = stored.instances.iter().map(|(source, target)| member("db", source, target));
    let members = [member("cluster", &stored.source, &stored.target)].into_iter().chain(instances);
    let task_status = match stored.stage {
        DeploymentStage::Provisioning => "IN_PROGRESS",
        DeploymentStage::CreationFailed => "FAILED",
        _ => "COMPLETED",
    };
    let upgrade = stored.changes_version.then_some("DB_ENGINE_VERSION_UPGRADE");
    let tasks = [Some("CREATING_READ_REPLICA_OF_SOURCE"), upgrade, Some("CREATE_DB_INSTANCES_FOR_CLUSTER")];
    let task = |name| Xml::default().text_element("Name", name).text_element("Status", task_status);
    Xml::default()
        .text_element(ID_FIELD, id)
        .text_element(NAME_FIELD, &stored.name)
        .text_element("Source", call.arn("cluster", &stored.source))
        .text_element("Target", call.arn("cluster", &stored.target))
        .text_element("Status", status)
        .optional_element("StatusDetails", Some(details).filter(|details| !details.is_empty()))
        .text_element("CreateTime", stored.created)
        .list("SwitchoverDetails", "member", members)
        .list("Tasks", "member", tasks.into_iter().flatten().map(task))
        .append(&call.render_tags(DEPLOYMENT, id))
}
