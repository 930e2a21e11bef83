//! Actions that read and write the values of a secret, and move its staging labels.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::record::{CURRENT, SecretValue, SecretVersions};
use super::{
    invalid_parameter, limited_text, listing, merge, modify, not_found, requested_secret, resolve_active,
    response, unix_seconds,
};
use crate::call_context::ApiCall;
use crate::error::ApiError;
use crate::random;

/// Maximum size of a secret value.
const VALUE_BYTES_MAX: usize = 65_536;
const VERSION_ID_CHARS_MAX: usize = 64;
const STAGE_CHARS_MAX: usize = 256;
/// Maximum number of staging labels across all versions of a secret.
const STAGES_MAX: usize = 20;
/// Maximum number of secrets in a response of `BatchGetSecretValue`.
const BATCH_MAX: u32 = 20;

/// Returns the request's `SecretString` or `SecretBinary`.
pub(super) fn requested_value(call: &ApiCall<'_>) -> Result<Option<SecretValue>, ApiError> {
    let [text, binary] =
        ["SecretString", "SecretBinary"].map(|name| call.fields.get(name).map(str::to_owned));
    let bytes = match (&text, &binary) {
        (None, None) => return Ok(None),
        (Some(text), None) => text.len(),
        (None, Some(binary)) => BASE64_STANDARD
            .decode(binary)
            .map_err(|_| invalid_parameter("SecretBinary is not valid base64."))?
            .len(),
        (Some(_), Some(_)) => {
            return Err(invalid_parameter(
                "You can't specify both a binary secret value and a string secret value in the same secret.",
            ));
        }
    };
    if bytes > VALUE_BYTES_MAX {
        return Err(invalid_parameter(format!(
            "A secret value cannot be larger than {VALUE_BYTES_MAX} bytes."
        )));
    }
    Ok(Some(SecretValue { text, binary }))
}

/// Returns the ID for the version that the request creates.
pub(super) fn requested_version_id(call: &ApiCall<'_>) -> Result<String, ApiError> {
    Ok(limited_text(call, "ClientRequestToken", VERSION_ID_CHARS_MAX)?.unwrap_or_else(random::uuid))
}

pub(super) fn version_exists_error(id: &str) -> ApiError {
    let text = format!("You can't modify the existing version {id}. Use another ClientRequestToken.");
    ApiError::new("ResourceExistsException", text)
}

/// Checks that these labels can be attached to a version.
fn validate_stages(versions: &SecretVersions, stages: &[&str]) -> Result<(), ApiError> {
    if stages.iter().any(|stage| stage.chars().count() > STAGE_CHARS_MAX) {
        return Err(invalid_parameter(format!(
            "A staging label cannot have more than {STAGE_CHARS_MAX} characters."
        )));
    }
    let attached: usize = versions.iter().map(|version| version.stages.len()).sum();
    let added = stages.iter().filter(|stage| versions.with_stage(stage).is_none()).count();
    if added > 0 && attached + added > STAGES_MAX {
        let text = format!("A secret cannot have more than {STAGES_MAX} staging labels.");
        return Err(ApiError::new("LimitExceededException", text));
    }
    Ok(())
}

pub(super) fn put(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let (name, id, now) = (requested_secret(call)?, requested_version_id(call)?, call.now);
    let value = requested_value(call)?
        .ok_or_else(|| invalid_parameter("You must provide either SecretString or SecretBinary."))?;
    let stages = call.fields.string_list("VersionStages");
    let stages = if stages.is_empty() { vec![CURRENT] } else { stages.iter().map(String::as_str).collect() };
    let versions = &call.metadata.secrets[&name].versions;
    match versions.with_id(&id) {
        // A repeated request changes nothing, not even labels that have moved since.
        Some(version) if version.value == value => {}
        Some(_) => return Err(version_exists_error(&id)),
        None => {
            validate_stages(versions, &stages)?;
            modify(call, &name).versions.add(id.clone(), value, &stages, now);
        }
    }
    let stages = call.metadata.secrets[&name].versions.with_id(&id).map(|version| &version.stages);
    Ok(response(call, &name, json!({"VersionId": id, "VersionStages": stages})))
}

pub(super) fn get(call: &ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret(call)?;
    render_value(call, &name, call.fields.get("VersionId"), call.fields.get("VersionStage"))
}

fn render_value(
    call: &ApiCall<'_>,
    name: &str,
    id: Option<&str>,
    stage: Option<&str>,
) -> Result<Value, ApiError> {
    let versions = &call.metadata.secrets[name].versions;
    let version = match id {
        Some(id) => {
            versions.with_id(id).ok_or_else(|| not_found(format!("secret value for VersionId: {id}")))?
        }
        None => {
            let stage = stage.unwrap_or(CURRENT);
            versions
                .with_stage(stage)
                .ok_or_else(|| not_found(format!("secret value for staging label: {stage}")))?
        }
    };
    if let Some(stage) = stage.filter(|stage| !version.stages.contains(*stage)) {
        return Err(not_found(format!(
            "secret value for VersionId {} and staging label {stage}",
            version.id
        )));
    }
    let members = json!({
        "VersionId": version.id,
        "VersionStages": listing::render_stages(version),
        "CreatedDate": unix_seconds(version.created),
        "SecretString": version.value.text,
        "SecretBinary": version.value.binary,
    });
    Ok(response(call, name, members))
}

pub(super) fn batch_get(call: &ApiCall<'_>) -> Result<Value, ApiError> {
    let listed = call.fields.string_list("SecretIdList");
    let (ids, next_token) = match (listed.is_empty(), call.fields.members("Filters").is_empty()) {
        (true, false) => listing::find_secrets(call, BATCH_MAX)?,
        (false, true) if listed.len() <= BATCH_MAX as usize => (listed, None),
        _ => {
            let text = format!("Specify either Filters, or a SecretIdList with at most {BATCH_MAX} secrets.");
            return Err(invalid_parameter(text));
        }
    };
    let (mut values, mut errors) = (Vec::new(), Vec::new());
    for id in ids {
        match resolve_active(call, &id).and_then(|name| render_value(call, &name, None, None)) {
            Ok(value) => values.push(value),
            Err(error) => {
                errors.push(json!({"SecretId": id, "ErrorCode": error.code, "Message": error.message}))
            }
        }
    }
    Ok(merge(json!({"SecretValues": values, "Errors": errors}), json!({"NextToken": next_token})))
}

pub(super) fn update_stage(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let (name, fields) = (requested_secret(call)?, call.fields);
    let stage = fields.required("VersionStage")?;
    let (from, to) = (fields.get("RemoveFromVersionId"), fields.get("MoveToVersionId"));
    let versions = &call.metadata.secrets[&name].versions;
    if let Some(id) = from.into_iter().chain(to).find(|id| versions.with_id(id).is_none()) {
        return Err(not_found(format!("secret version {id}")));
    }
    let holder = versions.with_stage(stage).map(|version| version.id.as_str());
    let problem = match (from, to, holder) {
        (None, None, _) => Some("Specify RemoveFromVersionId, MoveToVersionId or both.".to_owned()),
        (_, None, _) if stage == CURRENT => Some(format!(
            "You can only move the staging label {CURRENT} to another version. You can't remove it."
        )),
        (_, _, Some(holder)) if from != Some(holder) && to != Some(holder) => Some(format!(
            "The staging label {stage} is attached to version {holder}. Specify that version in RemoveFromVersionId."
        )),
        (Some(from), None, None) => {
            Some(format!("The staging label {stage} is not attached to version {from}."))
        }
        _ => None,
    };
    if let Some(problem) = problem {
        return Err(invalid_parameter(problem));
    }
    validate_stages(versions, &[stage])?;
    modify(call, &name).versions.move_stage(stage, to);
    Ok(response(call, &name, json!({})))
}
