//! Actions that create, update, tag, replicate and delete secrets.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::record::{CURRENT, Replication, StoredSecret};
use super::values::{requested_value, requested_version_id, version_exists_error};
use super::{
    arn, arn_prefix, invalid_parameter, invalid_request, limited_text, listing, merge, modify,
    requested_secret, resolve, response, strip_arn_prefix, tags_key, unix_seconds,
};
use crate::call_context::ApiCall;
use crate::error::ApiError;

const NAME_BYTES_MAX: usize = 512;
/// Maximum length of a description, a KMS key ID or a type.
const ATTRIBUTE_CHARS_MAX: usize = 2_048;
const TAGS_MAX: usize = 50;
const TAG_KEY_CHARS_MAX: usize = 128;
const TAG_VALUE_CHARS_MAX: usize = 256;
const DAY: SignedDuration = SignedDuration::from_hours(24);
/// Default number of days during which a deleted secret can be restored.
const DEFAULT_RECOVERY_DAYS: u32 = 30;
const DEFAULT_KMS_KEY: &str = "alias/aws/secretsmanager";

pub(super) fn create(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = call.fields.required("Name")?.to_owned();
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"/_+=.@-".contains(&byte);
    if !name.bytes().all(is_allowed) || name.len() > NAME_BYTES_MAX {
        return Err(ApiError::new(
            "ValidationException",
            "Invalid name. Must be a valid name containing alphanumeric characters, or any of the following: -/_+=.@",
        ));
    }
    let (id, value) = (requested_version_id(call)?, requested_value(call)?);
    let version_id = value.as_ref().map(|_| id.clone());
    match call.metadata.secrets.get(&name).filter(|secret| secret.exists_at(call.now)) {
        Some(secret) if secret.deletion_time.is_some() => {
            return Err(invalid_request(
                "You can't create this secret because a secret with this name is already scheduled for deletion.",
            ));
        }
        // The request repeats an earlier one.
        Some(secret)
            if secret.versions.with_id(&id).is_some_and(|old| Some(&old.value) == value.as_ref()) => {}
        Some(_) => {
            let text = format!("The operation failed because the secret {name} already exists.");
            return Err(ApiError::new("ResourceExistsException", text));
        }
        None => {
            let mut secret = StoredSecret::new(call.now);
            set_attributes(call, &mut secret)?;
            secret.replication = with_requested_replicas(call, None)?;
            if let Some(value) = value {
                secret.versions.add(id, value, &[CURRENT], call.now);
            }
            let tags = with_requested_tags(call, BTreeMap::new())?;
            call.metadata.tags.insert(tags_key(&name), tags);
            call.metadata.secrets.insert(name.clone(), secret);
        }
    }
    let replicas = listing::render_replicas(&call.metadata.secrets[&name]);
    Ok(response(call, &name, json!({"VersionId": version_id, "ReplicationStatus": replicas})))
}

/// Copies the attributes that the request has. An empty value removes an attribute.
fn set_attributes(call: &ApiCall<'_>, secret: &mut StoredSecret) -> Result<(), ApiError> {
    let requested = |field| {
        let is_present = call.fields.get_including_empty(field).is_some();
        limited_text(call, field, ATTRIBUTE_CHARS_MAX).map(|text| is_present.then_some(text))
    };
    if let Some(description) = requested("Description")? {
        secret.description = description.unwrap_or_default();
    }
    if let Some(key) = requested("KmsKeyId")? {
        secret.kms_key_id = key;
    }
    if let Some(partner_type) = requested("Type")? {
        secret.partner_type = partner_type;
    }
    Ok(())
}

pub(super) fn update(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret(call)?;
    let mut secret = StoredSecret { updated: Some(call.now), ..call.metadata.secrets[&name].clone() };
    set_attributes(call, &mut secret)?;
    let mut version_id = None;
    if let Some(value) = requested_value(call)? {
        let id = requested_version_id(call)?;
        if secret.versions.with_id(&id).is_some() {
            return Err(version_exists_error(&id));
        }
        secret.versions.add(id.clone(), value, &[CURRENT], call.now);
        version_id = Some(id);
    }
    call.metadata.secrets.insert(name.clone(), secret);
    Ok(response(call, &name, json!({"VersionId": version_id})))
}

pub(super) fn delete(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let (fields, now) = (call.fields, call.now);
    let id = fields.required("SecretId")?;
    let days = fields.number("RecoveryWindowInDays", 7, 30)?;
    let is_forced = fields.flag("ForceDeleteWithoutRecovery")? == Some(true);
    if is_forced && days.is_some() {
        return Err(invalid_parameter(
            "You can't use ForceDeleteWithoutRecovery in conjunction with RecoveryWindowInDays.",
        ));
    }
    let name = match if is_forced { resolve(call, id) } else { requested_secret(call) } {
        Ok(name) => name,
        // A forced deletion of a secret that does not exist succeeds.
        Err(_) if is_forced => {
            let name = strip_arn_prefix(id);
            let arn = format!("{}{name}", arn_prefix(call));
            return Ok(json!({"ARN": arn, "Name": name, "DeletionDate": unix_seconds(now)}));
        }
        Err(error) => return Err(error),
    };
    if let Some(cluster) = &call.metadata.secrets[&name].cluster {
        return Err(invalid_request(format!(
            "This secret is managed by the cluster {cluster}. To delete it, disable ManageMasterUserPassword."
        )));
    }
    let at = if is_forced { now } else { now + DAY * days.unwrap_or(DEFAULT_RECOVERY_DAYS).cast_signed() };
    let response = response(call, &name, json!({"DeletionDate": unix_seconds(at)}));
    if is_forced {
        call.metadata.secrets.remove(&name);
        call.metadata.tags.remove(&tags_key(&name));
    } else {
        modify(call, &name).deletion_time = Some(at);
    }
    Ok(response)
}

pub(super) fn restore(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = resolve(call, call.fields.required("SecretId")?)?;
    modify(call, &name).deletion_time = None;
    Ok(response(call, &name, json!({})))
}

fn with_requested_tags(
    call: &ApiCall<'_>,
    mut tags: BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, ApiError> {
    for tag in call.fields.members("Tags") {
        let (key, value) = (tag.required("Key")?, tag.get("Value").unwrap_or_default());
        if key.chars().count() > TAG_KEY_CHARS_MAX || value.chars().count() > TAG_VALUE_CHARS_MAX {
            return Err(invalid_parameter(format!(
                "A tag's key can have at most {TAG_KEY_CHARS_MAX} characters, and its value {TAG_VALUE_CHARS_MAX}."
            )));
        }
        tags.insert(key.to_owned(), value.to_owned());
    }
    if tags.len() > TAGS_MAX {
        return Err(invalid_parameter(format!("A secret cannot have more than {TAGS_MAX} tags.")));
    }
    Ok(tags)
}

pub(super) fn tag(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret(call)?;
    let tags =
        with_requested_tags(call, call.metadata.tags.get(&tags_key(&name)).cloned().unwrap_or_default())?;
    call.metadata.tags.insert(tags_key(&name), tags);
    modify(call, &name);
    Ok(json!({}))
}

pub(super) fn untag(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let (name, keys) = (requested_secret(call)?, call.fields.string_list("TagKeys"));
    call.metadata.tags.entry(tags_key(&name)).or_default().retain(|key, _| !keys.contains(key));
    modify(call, &name);
    Ok(json!({}))
}

fn with_requested_replicas(
    call: &ApiCall<'_>,
    mut replication: Option<Replication>,
) -> Result<Option<Replication>, ApiError> {
    for replica in call.fields.members("AddReplicaRegions") {
        let Replication { primary_region, replicas } = replication.get_or_insert_with(|| Replication {
            primary_region: call.region.to_owned(),
            replicas: BTreeMap::new(),
        });
        let region = replica.required("Region")?;
        if region == primary_region {
            return Err(invalid_parameter(format!(
                "You can't replicate a secret to its primary region {region}."
            )));
        }
        replicas.insert(region.to_owned(), replica.get("KmsKeyId").unwrap_or(DEFAULT_KMS_KEY).to_owned());
    }
    Ok(replication)
}

fn replication_response(call: &ApiCall<'_>, name: &str) -> Value {
    let replicas = listing::render_replicas(&call.metadata.secrets[name]);
    merge(json!({"ARN": arn(call, name)}), json!({"ReplicationStatus": replicas}))
}

pub(super) fn add_replicas(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret(call)?;
    let replication = with_requested_replicas(call, call.metadata.secrets[&name].replication.clone())?;
    modify(call, &name).replication = replication;
    Ok(replication_response(call, &name))
}

pub(super) fn remove_replicas(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let (name, regions) = (requested_secret(call)?, call.fields.string_list("RemoveReplicaRegions"));
    let replication = &mut modify(call, &name).replication;
    if let Some(Replication { replicas, .. }) = replication {
        replicas.retain(|region, _| !regions.contains(region));
    }
    replication.take_if(|replication| replication.replicas.is_empty());
    Ok(replication_response(call, &name))
}
