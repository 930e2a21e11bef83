//! Facts from AWS's service models: the request fields of each served action. `tests/playground/aws/service_model.py`
//! generates `model.txt`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::error::ApiError;

/// A top-level request field.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ModelField {
    pub(crate) name: &'static str,
    /// The type's name or, for an enumeration, its values separated by `|`.
    pub(crate) kind: &'static str,
    /// Slash-separated path of the element in which a `DBCluster` or `DBInstance` returns the field.
    pub(crate) response_path: Option<&'static str>,
}

/// The fields of each action, by `service:Action`.
static ACTIONS: LazyLock<BTreeMap<&str, Vec<ModelField>>> = LazyLock::new(|| {
    let (mut actions, mut action) = (BTreeMap::<_, Vec<_>>::new(), "");
    for line in include_str!("model.txt").lines().filter(|line| !line.starts_with('#')) {
        let mut words = line.split_whitespace();
        match (words.next(), words.next()) {
            (Some(name), Some(kind)) => actions.entry(action).or_default().push(ModelField {
                name,
                kind,
                response_path: words.next(),
            }),
            _ => {
                action = line;
                actions.insert(action, Vec::new());
            }
        }
    }
    actions
});

/// Returns the request fields of an action, or `None` if the table lacks the action.
pub(crate) fn fields(service: &str, action: &str) -> Option<&'static [ModelField]> {
    ACTIONS.get(format!("{service}:{action}").as_str()).map(Vec::as_slice)
}

impl ModelField {
    pub(crate) fn is_scalar(&self) -> bool {
        !matches!(self.kind, "list" | "map" | "structure")
    }

    /// Checks that a value has the field's type. A client could not parse a response that returned any other.
    pub(crate) fn check_value(&self, value: &str) -> Result<(), ApiError> {
        let expected = match self.kind {
            "boolean" if !matches!(value, "true" | "false") => "true or false".to_owned(),
            "integer" if value.parse::<i32>().is_err() => "an integer".to_owned(),
            "long" if value.parse::<i64>().is_err() => "an integer".to_owned(),
            values if values.contains('|') && !values.split('|').any(|allowed| allowed == value) => {
                format!("one of {}", values.replace('|', ", "))
            }
            _ => return Ok(()),
        };
        Err(ApiError::invalid_value(format!("{} must be {expected}, not {value}", self.name)))
    }
}
