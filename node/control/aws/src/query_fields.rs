//! Request fields in the AWS Query format: dotted names with numbered list members (`Tags.Tag.1.Key`). The
//! stored attributes of clusters and instances use the same format.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::ApiError;

/// Maximum length of a cluster or instance identifier.
const MAX_IDENTIFIER_LENGTH: usize = 63;

/// Returns the resource name in an ARN, or the identifier itself, in lower case.
pub(crate) fn bare_name(identifier: &str) -> String {
    let name = identifier.strip_prefix("arn:").and_then(|arn| arn.splitn(6, ':').last());
    name.unwrap_or(identifier).to_ascii_lowercase()
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct RequestFields(BTreeMap<String, String>);

impl RequestFields {
    pub(crate) fn from_form(body: &[u8]) -> RequestFields {
        RequestFields(form_urlencoded::parse(body).into_owned().collect())
    }

    /// Flattens a JSON request into the same format. List members are numbered from 1, as in a form.
    pub(crate) fn from_json(value: &Value) -> RequestFields {
        let mut fields = RequestFields::default();
        fields.flatten_json(String::new(), value);
        fields
    }

    fn flatten_json(&mut self, name: String, value: &Value) {
        let inner = |part: &str| if name.is_empty() { part.to_owned() } else { format!("{name}.{part}") };
        match value {
            Value::Null => {}
            Value::Bool(_) | Value::Number(_) => self.set(&name, &value.to_string()),
            Value::String(text) => self.set(&name, text),
            Value::Array(members) => {
                (1..)
                    .zip(members)
                    .for_each(|(number, member)| self.flatten_json(inner(&number.to_string()), member));
            }
            Value::Object(members) => {
                members.iter().for_each(|(part, member)| self.flatten_json(inner(part), member));
            }
        }
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) {
        self.0.insert(name.to_owned(), value.to_owned());
    }

    /// Returns a field's value. An empty value counts as absent.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns a field's value, even if it is empty.
    pub(crate) fn get_including_empty(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(crate) fn required(&self, name: &str) -> Result<&str, ApiError> {
        let missing =
            || ApiError::new("MissingParameter", format!("The request must contain the parameter {name}"));
        self.get(name).ok_or_else(missing)
    }

    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>, ApiError> {
        match self.get(name) {
            None => Ok(None),
            Some("true") => Ok(Some(true)),
            Some("false") => Ok(Some(false)),
            Some(value) => Err(ApiError::invalid_value(format!("{name} must be true or false, not {value}"))),
        }
    }

    pub(crate) fn number(&self, name: &str, from: u32, to: u32) -> Result<Option<u32>, ApiError> {
        let Some(value) = self.get(name) else { return Ok(None) };
        let in_range = value.parse().ok().filter(|number| (from..=to).contains(number));
        let invalid = || {
            ApiError::invalid_value(format!(
                "Invalid value {value} for {name}. Must be between {from} and {to}"
            ))
        };
        in_range.map(Some).ok_or_else(invalid)
    }

    pub(crate) fn time(&self, name: &str) -> Result<Option<Timestamp>, ApiError> {
        let Some(text) = self.get(name) else { return Ok(None) };
        text.parse()
            .map(Some)
            .map_err(|_| ApiError::invalid_value(format!("{name} is not a valid timestamp: {text}")))
    }

    /// Returns a required identifier in lower case. The field may also hold an ARN.
    pub(crate) fn identifier(&self, name: &str) -> Result<String, ApiError> {
        self.required(name).map(bare_name)
    }

    /// Returns the identifier for a new resource, after checking it against the RDS naming rules.
    pub(crate) fn new_identifier(&self, name: &str) -> Result<String, ApiError> {
        self.new_name(name, MAX_IDENTIFIER_LENGTH)
    }

    /// Like [`RequestFields::new_identifier`], for a resource whose name has another maximum length.
    pub(crate) fn new_name(&self, name: &str, max_length: usize) -> Result<String, ApiError> {
        let raw = self.required(name)?.to_ascii_lowercase();
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        let is_valid = raw.len() <= max_length
            && raw.bytes().all(allowed)
            && raw.starts_with(|first: char| first.is_ascii_lowercase())
            && !raw.ends_with('-')
            && !raw.contains("--");
        is_valid.then_some(raw).ok_or_else(|| {
            ApiError::invalid_value(format!(
                "The parameter {name} is not a valid identifier. Identifiers must begin with a letter; must contain only ASCII letters, digits, and hyphens; and must not end with a hyphen or contain two consecutive hyphens."
            ))
        })
    }

    /// Returns the fields of each list member, in order. For `Tags.Tag`, the first member has the fields
    /// under `Tags.Tag.1.`. A plain string member is stored under the empty name.
    pub(crate) fn members(&self, list: &str) -> Vec<RequestFields> {
        let mut all: BTreeMap<u32, RequestFields> = BTreeMap::new();
        for (name, value) in &self.0 {
            let Some(rest) = name.strip_prefix(list).and_then(|rest| rest.strip_prefix('.')) else {
                continue;
            };
            let (number, rest) = rest.split_once('.').unwrap_or((rest, ""));
            if let Ok(number) = number.parse() {
                all.entry(number).or_default().0.insert(rest.to_owned(), value.clone());
            }
        }
        all.into_values().collect()
    }

    /// Returns the members of a list of strings.
    pub(crate) fn string_list(&self, list: &str) -> Vec<String> {
        self.members(list).iter().filter_map(|member| member.get("").map(str::to_owned)).collect()
    }

    /// Returns the keys and values in a list of tags.
    pub(crate) fn tags(&self, list: &str) -> BTreeMap<String, String> {
        let pair = |tag: &RequestFields| {
            Some((tag.get("Key")?.to_owned(), tag.get("Value").unwrap_or_default().to_owned()))
        };
        self.members(list).iter().filter_map(pair).collect()
    }

    /// Returns the fields of a structure.
    pub(crate) fn structure(&self, name: &str) -> RequestFields {
        let prefix = format!("{name}.");
        let inner = |(field, value): (&String, &String)| {
            Some((field.strip_prefix(&prefix)?.to_owned(), value.clone()))
        };
        RequestFields(self.0.iter().filter_map(inner).collect())
    }

    /// Removes a field, including all its members.
    pub(crate) fn remove(&mut self, name: &str) {
        let prefix = format!("{name}.");
        self.0.retain(|field, _| field != name && !field.starts_with(&prefix));
    }

    /// Replaces a list of structures.
    pub(crate) fn set_members(&mut self, list: &str, members: Vec<RequestFields>) {
        self.remove(list);
        for (number, member) in (1..).zip(members) {
            self.0.extend(
                member.0.into_iter().map(|(field, value)| (format!("{list}.{number}.{field}"), value)),
            );
        }
    }

    /// Replaces a list of strings.
    pub(crate) fn set_string_list(&mut self, list: &str, members: impl IntoIterator<Item = String>) {
        self.remove(list);
        self.0.extend((1..).zip(members).map(|(number, member)| (format!("{list}.{number}"), member)));
    }

    /// Returns the top-level names of the request's fields, such as `Tags` for `Tags.Tag.1.Key`. Fields whose
    /// value is empty, `false` or `0` are skipped.
    pub(crate) fn top_level_names(&self) -> BTreeSet<&str> {
        let present = self.0.iter().filter(|(_, value)| !matches!(value.as_str(), "" | "false" | "0"));
        present.map(|(name, _)| name.split('.').next().unwrap_or(name)).collect()
    }

    /// Copies from `from` the fields whose top-level name (the part before the first dot) is in
    /// `names_to_merge`. A copied list replaces the previous list entirely.
    pub(crate) fn merge_from(&mut self, from: &RequestFields, names_to_merge: &[&str]) {
        let top_level_name = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
        let present: BTreeSet<String> = from.0.keys().map(|name| top_level_name(name)).collect();
        let is_replaced = |name: &str| {
            names_to_merge.contains(&top_level_name(name).as_str()) && present.contains(&top_level_name(name))
        };
        self.0.retain(|name, _| !is_replaced(name));
        self.0.extend(
            from.0
                .iter()
                .filter(|(name, _)| is_replaced(name))
                .map(|(name, value)| (name.clone(), value.clone())),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_members_are_ordered_by_index() {
        let form = RequestFields::from_form(
            b"Tags.Tag.10.Key=c&Tags.Tag.2.Key=b%26&S.m.1=x&S.m.2=y&Tags.Tag.2.Value=1",
        );
        let tags = form.members("Tags.Tag");
        assert_eq!(tags.iter().map(|tag| tag.get("Key")).collect::<Vec<_>>(), [Some("b&"), Some("c")]);
        assert_eq!(form.string_list("S.m"), ["x", "y"]);
        assert_eq!(form.top_level_names().into_iter().collect::<Vec<_>>(), ["S", "Tags"]);
    }

    #[test]
    fn json_is_flattened_like_a_form() {
        let json = serde_json::json!({"Name": "a", "Days": 7, "Force": true, "None": null, "Tags": [{"Key": "k"}, {"Key": "l"}]});
        let fields = RequestFields::from_json(&json);
        assert_eq!(fields, RequestFields::from_form(b"Name=a&Days=7&Force=true&Tags.1.Key=k&Tags.2.Key=l"));
        assert_eq!(fields.members("Tags").len(), 2);
    }

    #[test]
    fn identifiers_are_lowercased_and_extracted_from_arns() {
        let form =
            RequestFields::from_form(b"a=Shop&b=arn:aws:rds:eu-west-1:000000000000:cluster:shop&c=-x&d=a--b");
        assert_eq!(form.identifier("a").expect("a name"), "shop");
        assert_eq!(form.identifier("b").expect("a name"), "shop");
        assert_eq!(form.new_identifier("a").expect("a name"), "shop");
        for bad in ["b", "c", "d"] {
            assert_eq!(form.new_identifier(bad).expect_err("no name").code, "InvalidParameterValue");
        }
        assert_eq!(form.identifier("z").expect_err("none").code, "MissingParameter");
    }

    #[test]
    fn merge_replaces_entire_lists() {
        let mut kept = RequestFields::from_form(b"L.m.1=a&L.m.2=b&One=1&Other=x");
        kept.merge_from(&RequestFields::from_form(b"L.m.1=c&Other=y"), &["L", "One"]);
        assert_eq!(kept, RequestFields::from_form(b"L.m.1=c&One=1&Other=x"));
    }
}
