//! Derives the green cluster from blue. These functions do no I/O.

use crds::blue_green::AuroraBlueGreen;
use crds::bootstrap::{BootstrapSpec, PointInTime};
use crds::cluster::{
    AuroraCluster, AuroraClusterSpec, ClusterMode, CredentialsSpec, ENGINE_VERSION_PARAMETER, IntOrString,
};
use crds::conditions::{ConditionReason, ConditionType};
use crds::names::{ANNOTATION_GREEN_OF, ANNOTATION_PAUSED};
use crds::rules::NAME_LENGTH_MAX;
use crds::setup::{KeyReference, UserSpec};
use crds::validate::validate_spec;
use kube::ResourceExt;
use node_setup::blue_green::VersionChange;
use serde_json::{Value, json};

use super::role::BlueGreenRole;
use crate::controller::build::credentials_secret_name;
use crate::controller::join_spec_errors;
use crate::kubectl::clone_spec;
use crate::operations::status::find_condition;

const EVENT_SCHEDULER: &str = "event_scheduler";

/// Returns the start of the resource's UID, which distinguishes it from an earlier one with the same name.
fn uid_prefix(deployment: &AuroraBlueGreen, length: usize) -> String {
    deployment.uid().unwrap_or_default().chars().filter(char::is_ascii_alphanumeric).take(length).collect()
}

pub(super) fn deployment_id(deployment: &AuroraBlueGreen) -> String {
    format!("{}-{}", deployment.name_any(), uid_prefix(deployment, 12))
}

/// The default starts with the name of the endpoints, so that it does not grow with every deployment.
pub(super) fn name(deployment: &AuroraBlueGreen, blue: Option<&AuroraCluster>) -> String {
    deployment.spec.green.name.clone().unwrap_or_else(|| {
        let suffix = format!("-green-{}", uid_prefix(deployment, 6));
        let mut name = blue.map_or_else(|| deployment.spec.blue.clone(), BlueGreenRole::endpoint_name_of);
        name.truncate(NAME_LENGTH_MAX - suffix.len());
        name + &suffix
    })
}

pub(super) fn is_standby_of(cluster: &AuroraCluster, deployment: &AuroraBlueGreen) -> bool {
    cluster.annotations().get(ANNOTATION_GREEN_OF) == Some(&deployment_id(deployment))
}

/// Returns whether green runs its whole spec, and the operator would route endpoints to it.
pub(super) fn is_ready(green: &AuroraCluster) -> bool {
    let refused = ConditionReason::ParametersRefused.to_string();
    find_condition(green, ConditionType::Ready).is_some_and(|ready| {
        ready.status == "True" && Some(ready.observed_generation) == green.metadata.generation
    }) && find_condition(green, ConditionType::Updating).is_none_or(|updating| updating.reason != refused)
        && green.annotations().get(ANNOTATION_PAUSED).is_none_or(|value| value == "false")
}

/// Returns why a cluster cannot be blue.
pub(crate) fn refusal(blue: &AuroraCluster) -> Option<String> {
    let role = BlueGreenRole::of(blue);
    let reason = if let Some(successor) = role.replaced_by {
        format!("has been replaced by {successor}: deploy from that cluster")
    } else if role.is_standby {
        "is the green side of another deployment: complete or delete that one first".to_owned()
    } else if blue.spec.mode != ClusterMode::SingleMaster {
        "is not in SingleMaster mode, which a deployment requires".to_owned()
    } else if !blue.spec.has_archive() {
        "cannot be cloned: set its spec.backtrackWindow, such as 24h".to_owned()
    } else if blue.spec.auto_pause.is_some() {
        "could pause during the deployment: remove its spec.autoPause".to_owned()
    } else {
        return None;
    };
    Some(format!("the cluster {} {reason}", blue.name_any()))
}

/// Returns the green cluster to create, or why there can be none.
pub(super) fn manifest(deployment: &AuroraBlueGreen, blue: &AuroraCluster) -> Result<AuroraCluster, String> {
    refusal(blue).map_or(Ok(()), Err)?;
    let (blue_name, name, overrides) =
        (blue.name_any(), name(deployment, Some(blue)), &deployment.spec.green);
    let validated = validate_spec(&blue_name, &blue.spec)
        .map_err(|errors| format!("blue's spec is invalid: {}", join_spec_errors(&errors)))?;
    let point_in_time = Some(PointInTime { cluster: blue_name.clone(), time: None });
    let tiers = blue.spec.promotion_tiers.iter();
    let mut spec = AuroraClusterSpec {
        backup: blue.spec.backup.clone(),
        credentials: CredentialsSpec { secret_name: Some(credentials_secret_name(blue)) },
        promotion_tiers: tiers
            .map(|(instance, tier)| (instance.replacen(&blue_name, &name, 1), *tier))
            .collect(),
        users: users(blue),
        ..clone_spec(blue, &name, BootstrapSpec { point_in_time, ..BootstrapSpec::default() })
    };
    // Any other clone would run no scheduled events.
    let scheduler = validated.parameters.get(EVENT_SCHEDULER).map_or("ON", String::as_str);
    spec.parameters.insert(EVENT_SCHEDULER.to_owned(), IntOrString::Text(scheduler.to_owned()));
    if overrides.engine_version.is_some() {
        spec.engine_version.clone_from(&overrides.engine_version);
        spec.parameters.remove(ENGINE_VERSION_PARAMETER);
    }
    spec.parameters.extend(overrides.parameters.clone());
    validate_spec(&name, &spec)
        .map_err(|errors| format!("green's spec would be invalid: {}", join_spec_errors(&errors)))?;
    if matches!(VersionChange::between(&blue.spec, &spec), VersionChange::Downgrade { .. }) {
        return Err("green's engine version cannot be older than blue's".to_owned());
    }
    let mut green = AuroraCluster::new(&name, spec);
    green.annotations_mut().insert(ANNOTATION_GREEN_OF.to_owned(), deployment_id(deployment));
    Ok(green)
}

/// Returns blue's users with the Secrets that hold their passwords, so that green generates no others.
fn users(blue: &AuroraCluster) -> Vec<UserSpec> {
    let mut users = blue.spec.users.clone();
    for user in &mut users {
        let name = user.generated_secret_name(&blue.name_any());
        user.password_secret_key_ref.get_or_insert(KeyReference { name, key: "password".to_owned() });
    }
    users
}

/// Returns the patch of green's spec that follows later changes of blue's accounts and databases. Replication copies
/// their effect, which green's outdated spec would undo after the switchover.
pub(super) fn changes(blue: &AuroraCluster, green: &AuroraCluster) -> Option<Value> {
    let (users, databases, secret) = (users(blue), &blue.spec.databases, credentials_secret_name(blue));
    let is_current = (&users, databases, &secret)
        == (&green.spec.users, &green.spec.databases, &credentials_secret_name(green));
    (!is_current)
        .then(|| json!({ "users": users, "databases": databases, "credentials": { "secretName": secret } }))
}
