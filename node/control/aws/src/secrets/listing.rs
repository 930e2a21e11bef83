//! Actions that describe and list secrets and their versions.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use jiff::Timestamp;
use serde_json::{Map, Value, json};

use super::record::{SecretVersion, StoredSecret};
use super::{invalid_parameter, merge, resolve, response, rotation, tags_key, unix_seconds};
use crate::call_context::ApiCall;
use crate::error::ApiError;

const PAGE_MAX: u32 = 100;
const OWNING_SERVICE: &str = "rds";
/// The filter keys that compare one attribute. The key `all` searches all of them.
const ATTRIBUTES: [&str; 6] =
    ["name", "description", "tag-key", "tag-value", "primary-region", "owning-service"];

/// The position of an item in a list: a time, and a name that makes the position unique.
type SortKey = (Timestamp, String);
/// The names on one page, and the token for the next page.
type Page = (Vec<String>, Option<String>);

/// Returns the page after the request's `NextToken`. The token holds the position of the last item, not its
/// index, so the next page is right even if items have been added or deleted.
fn paginate(
    call: &ApiCall<'_>,
    mut keys: Vec<SortKey>,
    is_descending: bool,
    max: u32,
) -> Result<Page, ApiError> {
    let size = call.fields.number("MaxResults", 1, max)?.unwrap_or(max) as usize;
    let compare =
        |one: &SortKey, other: &SortKey| if is_descending { other.cmp(one) } else { one.cmp(other) };
    if let Some(token) = call.fields.get("NextToken") {
        let json = BASE64_URL_SAFE_NO_PAD.decode(token).unwrap_or_default();
        let last: SortKey = serde_json::from_slice(&json)
            .map_err(|_| ApiError::new("InvalidNextTokenException", "The NextToken value is invalid."))?;
        keys.retain(|key| compare(key, &last).is_gt());
    }
    keys.sort_by(compare);
    let token = (keys.len() > size).then(|| BASE64_URL_SAFE_NO_PAD.encode(json!(keys[size - 1]).to_string()));
    Ok((keys.into_iter().take(size).map(|(_, name)| name).collect(), token))
}

/// Returns the values of one of the [`ATTRIBUTES`] of a secret.
fn attribute_values<'a>(call: &'a ApiCall<'_>, name: &'a str, attribute: &str) -> Vec<&'a str> {
    let secret = &call.metadata.secrets[name];
    let tags = call.metadata.tags.get(&tags_key(name)).into_iter().flatten();
    match attribute {
        "name" => vec![name],
        "description" => vec![&secret.description],
        "tag-key" => tags.map(|(key, _)| key.as_str()).collect(),
        "tag-value" => tags.map(|(_, value)| value.as_str()).collect(),
        "primary-region" => secret.replication.iter().map(|one| one.primary_region.as_str()).collect(),
        "owning-service" => secret.cluster.iter().map(|_| OWNING_SERVICE).collect(),
        _ => unreachable!("the filter's key has been checked"),
    }
}

fn lowercase_words(text: &str) -> impl Iterator<Item = String> {
    text.split(|one: char| !one.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_lowercase)
}

fn matches_value(call: &ApiCall<'_>, name: &str, key: &str, prefix: &str) -> bool {
    if key == "all" {
        let values = ATTRIBUTES.iter().flat_map(|attribute| attribute_values(call, name, attribute));
        let words: Vec<String> = values.flat_map(lowercase_words).collect();
        return lowercase_words(prefix).all(|prefix| words.iter().any(|word| word.starts_with(&prefix)));
    }
    attribute_values(call, name, key).iter().any(|value| match key {
        "description" => value.to_lowercase().starts_with(&prefix.to_lowercase()),
        _ => value.starts_with(prefix),
    })
}

/// Keeps the secrets that pass all of the request's filters. A secret passes a filter if it matches one of the
/// plain values, if there are any, and none of the values that start with `!`.
fn apply_filters(call: &ApiCall<'_>, names: &mut Vec<&String>) -> Result<(), ApiError> {
    for filter in call.fields.members("Filters") {
        let (key, values) = (filter.required("Key")?, filter.string_list("Values"));
        if key != "all" && !ATTRIBUTES.contains(&key) {
            let known = ATTRIBUTES.join(", ");
            return Err(invalid_parameter(format!("Invalid filter key: {key}. Use one of: {known}, all.")));
        }
        if values.is_empty() {
            return Err(invalid_parameter(format!("The filter {key} has no values.")));
        }
        let (negated, plain): (Vec<_>, Vec<_>) = values.iter().partition(|value| value.starts_with('!'));
        names.retain(|name| {
            (plain.is_empty() || plain.iter().any(|value| matches_value(call, name, key, value)))
                && !negated.iter().any(|value| matches_value(call, name, key, &value[1..]))
        });
    }
    Ok(())
}

/// Returns one page of the secrets that the request selects.
pub(super) fn find_secrets(call: &ApiCall<'_>, page_max: u32) -> Result<Page, ApiError> {
    let sort_time: fn(&StoredSecret) -> Timestamp = match call.fields.get("SortBy") {
        // Reads are not recorded.
        None | Some("created-date" | "last-accessed-date") => |secret| secret.created,
        Some("last-changed-date") => StoredSecret::last_changed,
        Some("name") => |_| Timestamp::UNIX_EPOCH,
        Some(other) => return Err(invalid_parameter(format!("Invalid value {other} for SortBy."))),
    };
    let is_descending = match call.fields.get("SortOrder") {
        None | Some("asc") => false,
        Some("desc") => true,
        Some(other) => return Err(invalid_parameter(format!("SortOrder must be asc or desc, not {other}."))),
    };
    let includes_deleted = call.fields.flag("IncludePlannedDeletion")? == Some(true);
    let is_listed = |secret: &StoredSecret| {
        secret.deletion_time.is_none() || includes_deleted && secret.exists_at(call.now)
    };
    let secrets = &call.metadata.secrets;
    let mut names = secrets.iter().filter(|(_, secret)| is_listed(secret)).map(|(name, _)| name).collect();
    apply_filters(call, &mut names)?;
    let keys = names.into_iter().map(|name| (sort_time(&secrets[name]), name.clone())).collect();
    paginate(call, keys, is_descending, page_max)
}

/// Renders the labels of a version. A deprecated version has none, and AWS then omits the list.
pub(super) fn render_stages(version: &SecretVersion) -> Option<Value> {
    (!version.stages.is_empty()).then(|| json!(version.stages))
}

pub(super) fn render_replicas(secret: &StoredSecret) -> Option<Value> {
    let replicas = secret.replication.as_ref()?.replicas.iter();
    Some(
        replicas
            .map(|(region, key)| json!({"Region": region, "KmsKeyId": key, "Status": "InSync"}))
            .collect(),
    )
}

/// Renders the members that `DescribeSecret` and `ListSecrets` share. They differ in the name of `stages_member`.
fn render_secret(call: &ApiCall<'_>, name: &str, stages_member: &str) -> Value {
    let secret = &call.metadata.secrets[name];
    let tags = call.metadata.tags.get(&tags_key(name)).into_iter().flatten();
    let stages: Map<String, Value> = secret
        .versions
        .iter()
        .filter_map(|version| Some((version.id.clone(), render_stages(version)?)))
        .collect();
    let members = json!({
        "Description": secret.description,
        "KmsKeyId": secret.kms_key_id,
        "Type": secret.partner_type,
        "CreatedDate": unix_seconds(secret.created),
        "LastChangedDate": unix_seconds(secret.last_changed()),
        "DeletedDate": secret.deletion_time.map(unix_seconds),
        "OwningService": secret.cluster.as_ref().map(|_| OWNING_SERVICE),
        "PrimaryRegion": secret.replication.as_ref().map(|replication| &replication.primary_region),
        "Tags": tags.map(|(key, value)| json!({"Key": key, "Value": value})).collect::<Value>(),
        stages_member: stages,
    });
    response(call, name, merge(members, rotation::render(secret)))
}

pub(super) fn describe(call: &ApiCall<'_>) -> Result<Value, ApiError> {
    let name = resolve(call, call.fields.required("SecretId")?)?;
    let replicas = render_replicas(&call.metadata.secrets[&name]);
    Ok(merge(render_secret(call, &name, "VersionIdsToStages"), json!({"ReplicationStatus": replicas})))
}

pub(super) fn list_secrets(call: &ApiCall<'_>) -> Result<Value, ApiError> {
    let (names, next_token) = find_secrets(call, PAGE_MAX)?;
    let secrets: Value =
        names.iter().map(|name| render_secret(call, name, "SecretVersionsToStages")).collect();
    Ok(merge(json!({"SecretList": secrets}), json!({"NextToken": next_token})))
}

pub(super) fn list_versions(call: &ApiCall<'_>) -> Result<Value, ApiError> {
    let name = resolve(call, call.fields.required("SecretId")?)?;
    let includes_deprecated = call.fields.flag("IncludeDeprecated")? == Some(true);
    let secret = &call.metadata.secrets[&name];
    let listed = secret.versions.iter().filter(|version| includes_deprecated || !version.stages.is_empty());
    let keys = listed.map(|version| (version.created, version.id.clone())).collect();
    let (ids, next_token) = paginate(call, keys, true, PAGE_MAX)?;
    let key = secret.kms_key_id.as_deref().unwrap_or("DefaultEncryptionKey");
    let render = |version: &SecretVersion| {
        let members = json!({"VersionId": version.id, "CreatedDate": unix_seconds(version.created), "KmsKeyIds": [key]});
        merge(members, json!({"VersionStages": render_stages(version)}))
    };
    let versions: Value = ids.iter().filter_map(|id| secret.versions.with_id(id)).map(render).collect();
    Ok(response(call, &name, json!({"Versions": versions, "NextToken": next_token})))
}
