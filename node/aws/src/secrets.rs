//! The subset of the AWS Secrets Manager API that database clients need to store and fetch user names and
//! passwords. The Data API reads the same secrets.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::actions::ApiAction;
use crate::call_context::{ACCOUNT_ID, ApiCall};
use crate::error::ApiError;
use crate::metadata::SecretRecord;
use crate::random;

/// Maximum size of a secret value.
const VALUE_BYTES_MAX: usize = 65_536;
/// AWS appends a hyphen and six random characters to the name in a secret's ARN.
const ARN_SUFFIX_LENGTH: usize = 6;
const DAY: SignedDuration = SignedDuration::from_hours(24);
/// Default number of days during which a deleted secret can be restored.
const DEFAULT_RECOVERY_DAYS: u32 = 30;
/// Length of generated passwords.
const PASSWORD_LENGTH: usize = 28;

/// A secret as the metadata stores it.
pub(crate) type StoredSecret = SecretRecord;

macro_rules! secrets_actions {
    ($($name:ident($fields:literal) $act:path, $remark:literal;)*) => {
        &[$(ApiAction { name: stringify!($name), fields: $fields, remark: $remark, act: $act }),*]
    };
}

/// Actions of the `secretsmanager` service, in documentation order.
pub(crate) const ACTIONS: &[ApiAction<Value>] = secrets_actions! {
    CreateSecret("Name Description SecretString SecretBinary ClientRequestToken Tags KmsKeyId") create, "";
    PutSecretValue("SecretId SecretString SecretBinary ClientRequestToken VersionStages") put_secret_value, "the previous value is discarded";
    GetSecretValue("SecretId VersionId VersionStage") value, "";
    DescribeSecret("SecretId") describe, "";
    ListSecrets("MaxResults NextToken IncludePlannedDeletion SortOrder") list, "";
    DeleteSecret("SecretId RecoveryWindowInDays ForceDeleteWithoutRecovery") delete, "";
    RestoreSecret("SecretId") restore, "";
};

/// Returns whether an action belongs to Secrets Manager.
pub(crate) fn has_action(name: &str) -> bool {
    ACTIONS.iter().any(|action| action.name == name)
}

/// Returns whether an action belongs to Secrets Manager and changes no cluster. `RotateSecret` changes a
/// cluster's password.
pub(crate) fn changes_only_metadata(name: &str) -> bool {
    has_action(name) && name != "RotateSecret"
}

fn arn(call: &ApiCall<'_>, name: &str, secret: &SecretRecord) -> String {
    format!("arn:aws:secretsmanager:{}:{ACCOUNT_ID}:secret:{name}-{}", call.region, secret.suffix)
}

/// Converts a timestamp to seconds since the Unix epoch, the format that Secrets Manager uses.
fn unix_seconds(time: Timestamp) -> f64 {
    time.as_millisecond() as f64 / 1_000.0
}

fn invalid_parameter(message: impl std::fmt::Display) -> ApiError {
    ApiError::new("InvalidParameterException", message)
}

/// Resolves a secret's name, ARN, or ARN without the random suffix to its name.
pub(crate) fn resolve_secret_id(call: &ApiCall<'_>, id: &str) -> Result<String, ApiError> {
    let name_part = match id.strip_prefix("arn:") {
        Some(rest) => rest.splitn(6, ':').last().unwrap_or_default(),
        None => id,
    };
    let is_match = |name: &str, secret: &SecretRecord| {
        name == name_part
            || name_part.strip_prefix(name).and_then(|rest| rest.strip_prefix('-')) == Some(&secret.suffix)
    };
    let found = call.metadata.secrets.iter().find(|(name, secret)| is_match(name, secret));
    let existing = found.filter(|(_, secret)| secret.deletion_time.is_none_or(|at| call.now < at));
    existing.map(|(name, _)| name.clone()).ok_or_else(|| {
        ApiError::new("ResourceNotFoundException", "Secrets Manager can't find the specified secret.")
    })
}

fn requested_secret_name(call: &ApiCall<'_>) -> Result<String, ApiError> {
    resolve_secret_id(call, call.fields.required("SecretId")?)
}

/// Returns the string value of a secret that is not scheduled for deletion.
pub(crate) fn text(call: &ApiCall<'_>, id: &str) -> Result<Option<String>, ApiError> {
    let name = resolve_secret_id(call, id)?;
    require_not_deleted(&call.metadata.secrets[&name])?;
    Ok(call.metadata.secrets[&name].text.clone())
}

fn require_not_deleted(secret: &SecretRecord) -> Result<(), ApiError> {
    let text = "You can't perform this operation on the secret because it was marked for deletion.";
    if secret.deletion_time.is_some() { Err(ApiError::new("InvalidRequestException", text)) } else { Ok(()) }
}

/// Returns the request's `SecretString` and base64 `SecretBinary`. At most one of them is set.
fn requested_value(call: &ApiCall<'_>) -> Result<(Option<String>, Option<String>), ApiError> {
    let [text, binary] =
        ["SecretString", "SecretBinary"].map(|name| call.fields.get(name).map(str::to_owned));
    if text.is_some() && binary.is_some() {
        return Err(invalid_parameter(
            "You can't specify both a binary secret value and a string secret value in the same secret.",
        ));
    }
    if [&text, &binary].into_iter().flatten().any(|value| value.len() > VALUE_BYTES_MAX) {
        return Err(invalid_parameter(format!(
            "A secret value cannot be larger than {VALUE_BYTES_MAX} bytes."
        )));
    }
    Ok((text, binary))
}

fn version(call: &ApiCall<'_>) -> String {
    call.fields.get("ClientRequestToken").map_or_else(random::uuid, str::to_owned)
}

fn render_secret_id(call: &ApiCall<'_>, name: &str) -> Value {
    let secret = &call.metadata.secrets[name];
    json!({"ARN": arn(call, name, secret), "Name": name, "VersionId": secret.version})
}

pub(crate) fn create(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = call.fields.required("Name")?.to_owned();
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/_+=.@-".contains(&byte))
        || name.len() > 512
    {
        return Err(ApiError::new(
            "ValidationException",
            "Invalid name. Must be a valid name containing alphanumeric characters, or any of the following: -/_+=.@!",
        ));
    }
    // A secret whose recovery window has passed counts as deleted.
    match resolve_secret_id(call, &name).map(|found| call.metadata.secrets[&found].deletion_time) {
        Ok(None) => {
            let text = format!("The operation failed because the secret {name} already exists.");
            return Err(ApiError::new("ResourceExistsException", text));
        }
        Ok(Some(_)) => {
            let text = "You can't create this secret because a secret with this name is already scheduled for deletion.";
            return Err(ApiError::new("InvalidRequestException", text));
        }
        Err(_) => {}
    }
    let (text, binary) = requested_value(call)?;
    let description = call.fields.get("Description").unwrap_or_default().to_owned();
    let secret = SecretRecord { text, binary, description, ..new_secret(call) };
    call.metadata.secrets.insert(name.clone(), secret);
    call.store_request_tags("secret", &name);
    Ok(render_secret_id(call, &name))
}

fn new_secret(call: &ApiCall<'_>) -> SecretRecord {
    SecretRecord {
        suffix: random::alphanumeric(ARN_SUFFIX_LENGTH),
        created: call.now,
        changed: call.now,
        description: String::new(),
        version: version(call),
        text: None,
        binary: None,
        deletion_time: None,
        cluster: None,
    }
}

pub(crate) fn put_secret_value(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret_name(call)?;
    require_not_deleted(&call.metadata.secrets[&name])?;
    let stages = call.fields.string_list("VersionStages");
    if !stages.is_empty() && stages != ["AWSCURRENT"] {
        return Err(invalid_parameter("Only the version stage AWSCURRENT is supported."));
    }
    let (text, binary) = requested_value(call)?;
    if text.is_none() && binary.is_none() {
        return Err(invalid_parameter("You must provide either SecretString or SecretBinary."));
    }
    let (version, changed) = (version(call), call.now);
    let before = call.metadata.secrets[&name].clone();
    call.metadata.secrets.insert(name.clone(), SecretRecord { text, binary, version, changed, ..before });
    let mut response = render_secret_id(call, &name);
    response["VersionStages"] = json!(["AWSCURRENT"]);
    Ok(response)
}

pub(crate) fn value(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret_name(call)?;
    let secret = call.metadata.secrets[&name].clone();
    require_not_deleted(&secret)?;
    let stage = call.fields.get("VersionStage").is_none_or(|stage| stage == "AWSCURRENT");
    let version = call.fields.get("VersionId").is_none_or(|version| version == secret.version);
    let existing = (secret.text.is_some() || secret.binary.is_some()) && stage && version;
    if !existing {
        let text = "Secrets Manager can't find the specified secret value for that version.";
        return Err(ApiError::new("ResourceNotFoundException", text));
    }
    let mut response = render_secret_id(call, &name);
    response["VersionStages"] = json!(["AWSCURRENT"]);
    response["CreatedDate"] = json!(unix_seconds(secret.changed));
    for (field, value) in [("SecretString", secret.text), ("SecretBinary", secret.binary)] {
        if let Some(value) = value {
            response[field] = value.into();
        }
    }
    Ok(response)
}

fn render_secret_details(call: &ApiCall<'_>, name: &str) -> Value {
    let secret = &call.metadata.secrets[name];
    let tags = call.metadata.tags.get(&format!("secret:{name}")).into_iter().flatten();
    let tags: Vec<Value> = tags.map(|(key, value)| json!({"Key": key, "Value": value})).collect();
    let mut response = json!({
        "ARN": arn(call, name, secret),
        "Name": name,
        "Description": secret.description,
        "CreatedDate": unix_seconds(secret.created),
        "LastChangedDate": unix_seconds(secret.changed),
        "Tags": tags,
    });
    if let Some(at) = secret.deletion_time {
        response["DeletedDate"] = json!(unix_seconds(at));
    }
    if secret.cluster.is_some() {
        response["OwningService"] = "rds".into();
    }
    response
}

pub(crate) fn describe(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret_name(call)?;
    let mut response = render_secret_details(call, &name);
    let version = call.metadata.secrets[&name].version.clone();
    response["VersionIdsToStages"] = json!({version: ["AWSCURRENT"]});
    Ok(response)
}

pub(crate) fn list(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let size = call.fields.number("MaxResults", 1, 100)?.unwrap_or(100) as usize;
    let deleted = call.fields.flag("IncludePlannedDeletion")? == Some(true);
    let before = call.fields.get("NextToken").unwrap_or_default();
    let all = call.metadata.secrets.iter().filter(|(name, secret)| {
        name.as_str() > before && secret.deletion_time.is_none_or(|at| deleted && call.now < at)
    });
    let mut names: Vec<&String> = all.map(|(name, _)| name).take(size + 1).collect();
    let more = names.len() > size;
    names.truncate(size);
    let mut response =
        json!({"SecretList": names.iter().map(|name| render_secret_details(call, name)).collect::<Vec<_>>()});
    if let Some(last) = names.last().filter(|_| more) {
        response["NextToken"] = json!(last);
    }
    Ok(response)
}

pub(crate) fn delete(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret_name(call)?;
    let secret = &call.metadata.secrets[&name];
    if let Some(cluster) = &secret.cluster {
        let text = format!(
            "This secret is managed by the cluster {cluster}. To delete it, disable ManageMasterUserPassword."
        );
        return Err(ApiError::new("InvalidRequestException", text));
    }
    let days = call
        .fields
        .number("RecoveryWindowInDays", 7, 30)
        .map_err(|fault| invalid_parameter(fault.message))?;
    let immediately = call.fields.flag("ForceDeleteWithoutRecovery")? == Some(true);
    if !immediately {
        require_not_deleted(secret)?;
    }
    if immediately && days.is_some() {
        return Err(invalid_parameter(
            "You can't use ForceDeleteWithoutRecovery in conjunction with RecoveryWindowInDays.",
        ));
    }
    let at =
        if immediately { call.now } else { call.now + DAY * days.unwrap_or(DEFAULT_RECOVERY_DAYS) as i32 };
    let response = json!({"ARN": arn(call, &name, secret), "Name": name, "DeletionDate": unix_seconds(at)});
    if immediately {
        call.metadata.secrets.remove(&name);
        call.metadata.tags.remove(&format!("secret:{name}"));
    } else {
        call.metadata.secrets.entry(name).and_modify(|secret| secret.deletion_time = Some(at));
    }
    Ok(response)
}

pub(crate) fn restore(call: &mut ApiCall<'_>) -> Result<Value, ApiError> {
    let name = requested_secret_name(call)?;
    call.metadata.secrets.entry(name.clone()).and_modify(|secret| secret.deletion_time = None);
    let mut response = render_secret_id(call, &name);
    response.as_object_mut().expect("it is one").remove("the response is a JSON object");
    Ok(response)
}

/// Generates a random password.
pub(crate) fn password() -> String {
    random::alphanumeric(PASSWORD_LENGTH)
}

/// Returns the ARN of the secret that holds a cluster's managed password.
pub(crate) fn managed_secret_arn(call: &ApiCall<'_>, cluster: &str) -> Option<String> {
    let existing =
        call.metadata.secrets.iter().find(|(_, secret)| secret.cluster.as_deref() == Some(cluster));
    existing.map(|(name, secret)| arn(call, name, secret))
}

/// Stores a cluster's password in its managed secret, creating the secret if necessary.
pub(crate) fn store_managed_password(call: &mut ApiCall<'_>, cluster: &str, user: &str, password: &str) {
    let text = Some(json!({"username": user, "password": password}).to_string());
    let existing =
        call.metadata.secrets.values_mut().find(|secret| secret.cluster.as_deref() == Some(cluster));
    if let Some(secret) = existing {
        (secret.text, secret.version, secret.changed) = (text, random::uuid(), call.now);
        return;
    }
    let description =
        format!("Secret associated with primary RDS DB cluster: {}", call.arn("cluster", cluster));
    let secret = SecretRecord { text, description, cluster: Some(cluster.to_owned()), ..new_secret(call) };
    call.metadata.secrets.insert(format!("rds!cluster-{}", random::uuid()), secret);
}
