//! The three-way merge that applies an action's changes to metadata that others may have changed meanwhile.

use std::collections::BTreeSet;
use std::io;

use serde_json::{Map, Value};

use crate::metadata::ApiMetadata;

/// Decides which value is kept if an action and another caller have changed the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnConflict {
    /// For an action that holds the locks of its resources. The other change is a default that a reader filled in.
    Overwrite,
    /// For a read-only action, which only records what it has observed.
    KeepCurrent,
}

/// The difference between the metadata before and after an action.
pub(crate) struct MetadataChanges {
    before: Value,
    after: Value,
    on_conflict: OnConflict,
}

impl MetadataChanges {
    /// Compares two copies of the metadata. Neither may contain events.
    pub(crate) fn between(
        before: &ApiMetadata,
        after: &ApiMetadata,
        on_conflict: OnConflict,
    ) -> io::Result<MetadataChanges> {
        let (before, after) = (serde_json::to_value(before)?, serde_json::to_value(after)?);
        Ok(MetadataChanges { before, after, on_conflict })
    }

    pub(crate) fn apply_to(&self, metadata: &mut ApiMetadata) -> io::Result<()> {
        if self.before == self.after {
            return Ok(());
        }
        let events = std::mem::take(&mut metadata.events);
        let merged = serde_json::to_value(&*metadata).and_then(|current| {
            let merged = self.merge(0, [Some(&self.before), Some(&self.after), Some(&current)]);
            serde_json::from_value(merged.unwrap_or(current))
        });
        let result = merged.map(|merged| *metadata = merged);
        metadata.events = events;
        Ok(result?)
    }

    /// Merges one value. `None` stands for an absent map entry. The sections are at depth 1.
    fn merge(&self, depth: usize, values: [Option<&Value>; 3]) -> Option<Value> {
        let [before, after, current] = values;
        if before == after {
            return current.cloned();
        }
        if before == current {
            return after.cloned();
        }
        let empty = Map::new();
        // An absent section is an empty one, whereas an absent record was deleted or not yet created.
        let objects = values.map(|value| value.map_or((depth == 1).then_some(&empty), Value::as_object));
        let [Some(before), Some(after), Some(current)] = objects else {
            return if self.on_conflict == OnConflict::Overwrite { after.cloned() } else { current.cloned() };
        };
        let keys: BTreeSet<&String> = after.keys().chain(current.keys()).collect();
        let members = keys.into_iter().filter_map(|key| {
            let merged = self.merge(depth + 1, [before, after, current].map(|object| object.get(key)))?;
            Some((key.clone(), merged))
        });
        Some(Value::Object(members.collect()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn merge(on_conflict: OnConflict, before: Value, after: Value, current: Value) -> Option<Value> {
        let [before, after, current] = [before, after, current].map(|section| json!({ "tags": section }));
        let changes = MetadataChanges { before, after, on_conflict };
        let merged = changes.merge(0, [Some(&changes.before), Some(&changes.after), Some(&current)]);
        merged.map(|merged| merged["tags"].clone())
    }

    #[test]
    fn changes_to_different_records_and_fields_are_all_kept() {
        let before = json!({ "a": { "x": 1, "y": 1 }, "b": 1, "c": 1 });
        let after = json!({ "a": { "x": 2, "y": 1 }, "c": 1, "d": 2 });
        let current = json!({ "a": { "x": 1, "y": 3 }, "b": 1, "e": 3 });
        let expected = json!({ "a": { "x": 2, "y": 3 }, "d": 2, "e": 3 });
        assert_eq!(merge(OnConflict::KeepCurrent, before, after, current), Some(expected));
    }

    #[test]
    fn record_of_a_writer_replaces_the_defaults_of_a_reader_in_either_order() {
        let (created, defaults) = (json!({ "a": { "x": 1 } }), json!({ "a": { "x": 0, "y": 0 } }));
        let merged = merge(OnConflict::Overwrite, json!({}), created.clone(), defaults.clone());
        assert_eq!(merged.as_ref(), Some(&created));
        assert_eq!(merge(OnConflict::KeepCurrent, json!({}), defaults, created.clone()), Some(created));
    }

    #[test]
    fn reader_does_not_bring_back_a_deleted_record() {
        let (before, after) = (json!({ "a": { "x": 1 } }), json!({ "a": { "x": 2 } }));
        assert_eq!(merge(OnConflict::KeepCurrent, before, after, json!({})), Some(json!({})));
    }
}
