//! Rotation. A cluster's managed password is rotated on request. Schedules are only stored, and no Lambda
//! function ever runs, so a request to rotate any other secret immediately is refused.

use serde_json::{Value, json};

use super::record::{CURRENT, RotationRules, RotationSettings, StoredSecret};
use super::values::requested_version_id;
use super::{
    invalid_parameter, invalid_request, limited_text, login_value, merge, modify, password, requested_secret,
    response, unix_seconds,
};
use crate::call_context::ApiCall;
use crate::error::ApiError;
use crate::platform::ResourceState;

const ARN_CHARS_MAX: usize = 2_048;
const SCHEDULE_CHARS_MAX: usize = 256;

fn requested_rules(call: &ApiCall<'_>) -> Result<Option<RotationRules>, ApiError> {
    let rules = RotationRules {
        days: call.fields.number("RotationRules.AutomaticallyAfterDays", 1, 1_000)?,
        schedule: limited_text(call, "RotationRules.ScheduleExpression", SCHEDULE_CHARS_MAX)?,
        duration: call.fields.get("RotationRules.Duration").map(str::to_owned),
    };
    if rules.days.is_some() && rules.schedule.is_some() {
        return Err(invalid_parameter(
            "You can't specify both AutomaticallyAfterDays and ScheduleExpression.",
        ));
    }
    let is_schedule =
        |text: &&String| (text.starts_with("rate(") || text.starts_with("cron(")) && text.ends_with(')');
    if let Some(schedule) = rules.schedule.iter().find(|text| !is_schedule(text)) {
        return Err(invalid_parameter(format!(
            "ScheduleExpression must be rate(...) or cron(...), not {schedule}."
        )));
    }
    let hours =
        |text: &str| text.strip_suffix('h')?.parse::<u8>().ok().filter(|hours| (1..=24).contains(hours));
    if let Some(duration) = rules.duration.iter().find(|text| hours(text).is_none()) {
        return Err(invalid_parameter(format!("Duration must be between 1h and 24h, not {duration}.")));
    }
    Ok((rules != RotationRules::default()).then_some(rules))
}

/// Returns the request's settings. A setting that the request omits keeps its previous value.
fn requested_settings(call: &ApiCall<'_>, previous: RotationSettings) -> Result<RotationSettings, ApiError> {
    let mut metadata = Vec::new();
    for item in call.fields.members("ExternalSecretRotationMetadata") {
        metadata.push((item.required("Key")?.to_owned(), item.required("Value")?.to_owned()));
    }
    Ok(RotationSettings {
        is_enabled: true,
        lambda_arn: limited_text(call, "RotationLambdaARN", ARN_CHARS_MAX)?.or(previous.lambda_arn),
        rules: requested_rules(call)?.or(previous.rules),
        external_role_arn: limited_text(call, "ExternalSecretRotationRoleArn", ARN_CHARS_MAX)?
            .or(previous.external_role_arn),
        external_metadata: if metadata.is_empty() { previous.external_metadata } else { Some(metadata) },
    })
}

pub(super) fn rotate(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret(call)?;
    let secret = &call.metadata.secrets[&name];
    let settings = requested_settings(call, secret.rotation.clone().unwrap_or_default())?;
    let is_immediate = call.fields.flag("RotateImmediately")? != Some(false);
    let has_rotator = settings.lambda_arn.is_some() || settings.external_role_arn.is_some();
    let version_id = match secret.cluster.clone() {
        Some(_) if has_rotator => {
            return Err(invalid_request(
                "RDS rotates this secret, so it cannot have a rotation function or role.",
            ));
        }
        None if !has_rotator => {
            return Err(invalid_request("No Lambda rotation function ARN is associated with this secret."));
        }
        _ if !is_immediate => None,
        Some(cluster) => Some(rotate_master_password(call, &name, &cluster)?),
        None => {
            return Err(invalid_request(
                "Borealis cannot run rotation functions. To store the rotation settings without effect, set RotateImmediately to false.",
            ));
        }
    };
    modify(call, &name).rotation = Some(settings);
    Ok(response(call, &name, json!({"VersionId": version_id})))
}

/// Gives a cluster a new master password, unless the request repeats an earlier one. Returns the version's ID.
fn rotate_master_password(call: &mut ApiCall<'_>, name: &str, cluster: &str) -> Result<String, ApiError> {
    let (id, now) = (requested_version_id(call)?, call.now);
    if call.metadata.secrets[name].versions.with_id(&id).is_some() {
        return Ok(id);
    }
    let failed = |reason: String| {
        invalid_request(format!("Cannot rotate the password of cluster {cluster}: {reason}"))
    };
    let found = call.cluster(cluster).map_err(|error| failed(error.message))?;
    // Terraform rotates the secret while it creates the instances, so the cluster need not be available yet.
    if matches!(found.state, ResourceState::Stopping | ResourceState::Stopped | ResourceState::Deleting) {
        return Err(failed(format!("it is {}", found.state.as_str())));
    }
    let password = password();
    call.platform.change_password(cluster, &password).map_err(|error| failed(error.to_string()))?;
    let secret = modify(call, name);
    secret.versions.add(id.clone(), login_value(&found.user, &password), &[CURRENT], now);
    secret.rotated = Some(now);
    Ok(id)
}

pub(super) fn cancel(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret(call)?;
    if let Some(settings) = &mut modify(call, &name).rotation {
        settings.is_enabled = false;
    }
    Ok(response(call, &name, json!({})))
}

/// Renders the members of a secret's description that concern rotation.
pub(super) fn render(secret: &StoredSecret) -> Value {
    let Some(settings) = &secret.rotation else { return json!({}) };
    let rules = settings.rules.as_ref().map(|RotationRules { days, schedule, duration }| {
        merge(
            json!({"AutomaticallyAfterDays": days, "ScheduleExpression": schedule}),
            json!({"Duration": duration}),
        )
    });
    let metadata = settings
        .external_metadata
        .as_ref()
        .map(|items| items.iter().map(|(key, value)| json!({"Key": key, "Value": value})).collect::<Value>());
    json!({
        "RotationEnabled": settings.is_enabled,
        "RotationLambdaARN": settings.lambda_arn,
        "RotationRules": rules,
        "ExternalSecretRotationRoleArn": settings.external_role_arn,
        "ExternalSecretRotationMetadata": metadata,
        "LastRotatedDate": secret.rotated.map(unix_seconds),
    })
}
