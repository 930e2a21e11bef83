//! What the catalog keeps for the tests of a database (`docs/rfcs/0034-test-isolation.md`).

use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::upper_hex;
use node_store_api::row_store::ReadMode;
use node_tables::catalog_rows::{database_key, decode, encode_with_format, events_range, scan_all};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::StoredDatabase;
use crate::ddl::DdlExecutor;
use crate::events::last_run_key;

const NAME_CHARS_MAX: usize = 64;

/// A database in which the server keeps an earlier state of another one.
#[derive(Clone, Copy)]
pub(crate) enum TestCopy {
    /// The state to which each test returns.
    Baseline,
    /// The state that a stale or held reader shows.
    Reader,
}

impl TestCopy {
    pub(crate) fn name(self, database: &str) -> String {
        let prefix = match self {
            Self::Baseline => "borealis_baseline",
            Self::Reader => "borealis_reader",
        };
        if prefix.len() + database.chars().count() < NAME_CHARS_MAX {
            return format!("{prefix}_{database}");
        }
        // The other separator keeps it apart from every short name.
        format!("{prefix}-{}", upper_hex(&Sha256::digest(database)[..16]).to_lowercase())
    }
}

/// It is part of the database's catalog row, so that each change invalidates the plans that use the database.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TestState {
    /// Changes whenever the replicas must give up their snapshots of the database.
    pub(crate) reader_version: u64,
    /// Whether the current test has held or released the reader. Otherwise `@@borealis_reader` decides.
    pub(crate) is_reader_held: Option<bool>,
    /// The events that the database had when its baseline was saved. A copy has no events.
    pub(crate) baseline_events: Vec<String>,
}

impl DdlExecutor<'_> {
    /// Records the events of the baseline.
    pub(crate) fn record_baseline_events(&mut self, database: &str) -> SqlResult<()> {
        self.change_test_state(database, |state, events| {
            state.baseline_events = events.iter().map(|event| event.name.clone()).collect();
        })
    }

    /// Drops the events that the baseline does not have.
    pub(crate) fn drop_new_events(&mut self, database: &str) -> SqlResult<()> {
        self.change_test_state(database, |state, events| {
            events.retain(|event| state.baseline_events.contains(&event.name));
        })
    }

    pub(crate) fn record_reader_change(&mut self, database: &str, is_held: Option<bool>) -> SqlResult<()> {
        self.change_test_state(database, |state, _| {
            (state.reader_version, state.is_reader_held) = (node_locks::runtime::random_u64(), is_held);
        })
    }

    /// The events that `change` removes from the list are dropped.
    fn change_test_state(
        &mut self,
        database: &str,
        change: impl Fn(&mut TestState, &mut Vec<EventDef>),
    ) -> SqlResult<()> {
        self.transaction(|_, txn| {
            let stored = StoredDatabase::read(txn, database, ReadMode::Update)?;
            let mut stored = stored.ok_or_else(|| SqlError::unknown_database(database))?;
            let rows = scan_all(txn, &events_range(database), ReadMode::Update)?;
            let all = rows.iter().map(|(_, row)| decode(row)).collect::<SqlResult<Vec<EventDef>>>()?;
            let mut kept = all.clone();
            change(stored.tests.get_or_insert_default(), &mut kept);
            for ((key, _), event) in rows.into_iter().zip(all) {
                if !kept.iter().any(|other| other.name == event.name) {
                    txn.delete(last_run_key(database, &event.name))?;
                    txn.delete(key)?;
                }
            }
            let row = encode_with_format(stored.definition.format_version(), 1, &stored)?;
            Ok(txn.put(database_key(database), row)?)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_name_has_a_copy_that_no_other_name_has() {
        let long = TestCopy::Baseline.name(&"x".repeat(47));
        let suffix = &long["borealis_baseline_".len()..];
        for other in [suffix, &"x".repeat(46), &"x".repeat(64)] {
            let copy = TestCopy::Baseline.name(other);
            assert!(copy != long && copy.len() <= NAME_CHARS_MAX, "{copy}");
        }
    }
}
