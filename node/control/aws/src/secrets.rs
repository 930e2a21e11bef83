//! AWS Secrets Manager: secrets with versions and staging labels. The Data API reads the same secrets.
//!
//! Values are not encrypted, policies are not enforced, and nothing runs on a schedule. Such settings are stored and
//! returned. All regions share one set of secrets.

mod lifecycle;
mod listing;
mod policy;
mod random_password;
mod record;
mod rotation;
#[cfg(test)]
mod tests;
mod values;

use std::fmt::Display;

use jiff::Timestamp;
use serde_json::{Value, json};

pub(crate) use self::record::StoredSecret;
use self::record::{CURRENT, SecretValue};
use crate::actions::ApiAction;
use crate::call_context::{ACCOUNT_ID, ApiCall};
use crate::error::ApiError;
use crate::random;

/// Length of generated master passwords.
const PASSWORD_LENGTH: usize = 28;

macro_rules! secrets_actions {
    ($($name:ident($fields:literal) $act:path, $remark:literal;)*) => {
        &[$(ApiAction {
            name: stringify!($name),
            fields: $fields,
            remark: $remark,
            act: |call| $act(call).map_err(with_secrets_manager_code),
        }),*]
    };
}

/// Actions of the `secretsmanager` service, in documentation order, with all fields of AWS's service model.
pub(crate) const ACTIONS: &[ApiAction<Value>] = secrets_actions! {
    CreateSecret("Name ClientRequestToken Description KmsKeyId SecretBinary SecretString Tags AddReplicaRegions ForceOverwriteReplicaSecret Type") lifecycle::create, "the value is stored unencrypted";
    UpdateSecret("SecretId ClientRequestToken Description KmsKeyId SecretBinary SecretString Type") lifecycle::update, "";
    DescribeSecret("SecretId") listing::describe, "";
    ListSecrets("IncludePlannedDeletion MaxResults NextToken Filters SortOrder SortBy") listing::list_secrets, "";
    DeleteSecret("SecretId RecoveryWindowInDays ForceDeleteWithoutRecovery") lifecycle::delete, "";
    RestoreSecret("SecretId") lifecycle::restore, "";
    GetSecretValue("SecretId VersionId VersionStage") values::get, "";
    BatchGetSecretValue("SecretIdList Filters MaxResults NextToken") values::batch_get, "";
    PutSecretValue("SecretId ClientRequestToken SecretBinary SecretString VersionStages RotationToken") values::put, "";
    UpdateSecretVersionStage("SecretId VersionStage RemoveFromVersionId MoveToVersionId") values::update_stage, "";
    ListSecretVersionIds("SecretId MaxResults NextToken IncludeDeprecated") listing::list_versions, "";
    TagResource("SecretId Tags") lifecycle::tag, "";
    UntagResource("SecretId TagKeys") lifecycle::untag, "";
    PutResourcePolicy("SecretId ResourcePolicy BlockPublicPolicy") policy::put, "stored but has no effect";
    GetResourcePolicy("SecretId") policy::get, "";
    DeleteResourcePolicy("SecretId") policy::delete, "";
    ValidateResourcePolicy("SecretId ResourcePolicy") policy::validate, "checks only the structure and public access";
    RotateSecret("SecretId ClientRequestToken RotationLambdaARN RotationRules ExternalSecretRotationMetadata ExternalSecretRotationRoleArn RotateImmediately") rotation::rotate, "changes a managed master password immediately; the schedule is stored but has no effect";
    CancelRotateSecret("SecretId") rotation::cancel, "";
    ReplicateSecretToRegions("SecretId AddReplicaRegions ForceOverwriteReplicaSecret") lifecycle::add_replicas, "stored but has no effect, because all regions share the secrets";
    RemoveRegionsFromReplication("SecretId RemoveReplicaRegions") lifecycle::remove_replicas, "";
    GetRandomPassword("PasswordLength ExcludeCharacters ExcludeNumbers ExcludePunctuation ExcludeUppercase ExcludeLowercase IncludeSpace RequireEachIncludedType") random_password::generate, "";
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

/// Replaces the RDS API's error codes for invalid fields, which Secrets Manager's clients do not know.
fn with_secrets_manager_code(error: ApiError) -> ApiError {
    match error.code {
        "MissingParameter" | "InvalidParameterValue" => invalid_parameter(error.message),
        _ => error,
    }
}

fn invalid_parameter(message: impl Display) -> ApiError {
    ApiError::new("InvalidParameterException", message)
}

fn invalid_request(message: impl Display) -> ApiError {
    ApiError::new("InvalidRequestException", message)
}

fn not_found(what: impl Display) -> ApiError {
    ApiError::new("ResourceNotFoundException", format!("Secrets Manager can't find the specified {what}."))
}

/// Returns an optional text field, after checking its length in characters.
fn limited_text(call: &ApiCall<'_>, field: &str, max_chars: usize) -> Result<Option<String>, ApiError> {
    match call.fields.get(field) {
        Some(text) if text.chars().count() > max_chars => {
            Err(invalid_parameter(format!("{field} cannot have more than {max_chars} characters.")))
        }
        text => Ok(text.map(str::to_owned)),
    }
}

/// Converts a timestamp to seconds since the Unix epoch, the format that Secrets Manager uses.
fn unix_seconds(time: Timestamp) -> f64 {
    time.as_millisecond() as f64 / 1_000.0
}

/// Joins two JSON objects and leaves out the members that are null, as AWS does.
fn merge(first: Value, second: Value) -> Value {
    let members = [first, second].into_iter().flat_map(|object| match object {
        Value::Object(members) => members,
        _ => unreachable!("only objects are merged"),
    });
    Value::Object(members.filter(|(_, value)| !value.is_null()).collect())
}

fn arn_prefix(call: &ApiCall<'_>) -> String {
    format!("arn:aws:secretsmanager:{}:{ACCOUNT_ID}:secret:", call.region)
}

fn arn(call: &ApiCall<'_>, name: &str) -> String {
    format!("{}{name}-{}", arn_prefix(call), call.metadata.secrets[name].suffix)
}

/// Renders a secret's `ARN` and `Name`, and the other members of a response.
fn response(call: &ApiCall<'_>, name: &str, members: Value) -> Value {
    merge(json!({"ARN": arn(call, name), "Name": name}), members)
}

/// Returns the key of a secret's tags in the metadata.
fn tags_key(name: &str) -> String {
    format!("secret:{name}")
}

/// Returns the part of an ARN after `secret:`. Any other ID is returned as it is.
fn strip_arn_prefix(id: &str) -> &str {
    id.strip_prefix("arn:").and_then(|rest| rest.splitn(6, ':').last()).unwrap_or(id)
}

/// Resolves a secret's name, ARN, or ARN without the random suffix to its name.
fn resolve(call: &ApiCall<'_>, id: &str) -> Result<String, ApiError> {
    let find = |name: &str| call.metadata.secrets.get(name).filter(|secret| secret.exists_at(call.now));
    let text = strip_arn_prefix(id);
    let by_name = find(text).map(|_| text);
    let by_suffix = text
        .rsplit_once('-')
        .filter(|(name, suffix)| find(name).is_some_and(|secret| secret.suffix == *suffix))
        .map(|(name, _)| name);
    let name = if text == id { by_name.or(by_suffix) } else { by_suffix.or(by_name) };
    name.map(str::to_owned).ok_or_else(|| not_found("secret"))
}

/// Resolves the ID of a secret that is not scheduled for deletion.
fn resolve_active(call: &ApiCall<'_>, id: &str) -> Result<String, ApiError> {
    let name = resolve(call, id)?;
    match call.metadata.secrets[&name].deletion_time {
        Some(_) => Err(invalid_request(
            "You can't perform this operation on the secret because it was marked for deletion.",
        )),
        None => Ok(name),
    }
}

/// Returns the name of the request's secret, which must not be scheduled for deletion.
fn requested_secret(call: &ApiCall<'_>) -> Result<String, ApiError> {
    resolve_active(call, call.fields.required("SecretId")?)
}

/// Returns a resolved secret in order to change it, and records the time of the change.
fn modify<'a>(call: &'a mut ApiCall<'_>, name: &str) -> &'a mut StoredSecret {
    let secret = call.metadata.secrets.get_mut(name).expect("the name has been resolved");
    secret.updated = Some(call.now);
    secret
}

/// Returns the current string value of a secret that is not scheduled for deletion.
pub(crate) fn text(call: &ApiCall<'_>, id: &str) -> Result<Option<String>, ApiError> {
    let secret = &call.metadata.secrets[&resolve_active(call, id)?];
    Ok(secret.versions.with_stage(CURRENT).and_then(|version| version.value.text.clone()))
}

/// Generates a random master password.
pub(crate) fn password() -> String {
    random::alphanumeric(PASSWORD_LENGTH)
}

fn managed_secret_name(call: &ApiCall<'_>, cluster: &str) -> Option<String> {
    let found = call.metadata.secrets.iter().find(|(_, secret)| secret.cluster.as_deref() == Some(cluster));
    found.map(|(name, _)| name.clone())
}

/// Returns the ARN of the secret that holds a cluster's managed password.
pub(crate) fn managed_secret_arn(call: &ApiCall<'_>, cluster: &str) -> Option<String> {
    managed_secret_name(call, cluster).map(|name| arn(call, &name))
}

fn login_value(user: &str, password: &str) -> SecretValue {
    SecretValue { text: Some(json!({"username": user, "password": password}).to_string()), binary: None }
}

/// Stores a cluster's password in its managed secret, creating the secret if necessary.
pub(crate) fn store_managed_password(call: &mut ApiCall<'_>, cluster: &str, user: &str, password: &str) {
    let name =
        managed_secret_name(call, cluster).unwrap_or_else(|| format!("rds!cluster-{}", random::uuid()));
    let new_secret = StoredSecret {
        description: format!(
            "Secret associated with primary RDS DB cluster: {}",
            call.arn("cluster", cluster)
        ),
        cluster: Some(cluster.to_owned()),
        ..StoredSecret::new(call.now)
    };
    let secret = call.metadata.secrets.entry(name).or_insert(new_secret);
    secret.versions.add(random::uuid(), login_value(user, password), &[CURRENT], call.now);
}
