//! What the catalog keeps for the tests of a database (`docs/rfcs/0034-test-isolation.md`).

use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::row_store::ReadMode;
use node_tables::catalog_rows::{database_key, decode, encode_with_format, events_range, scan_all};
use serde::{Deserialize, Serialize};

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
        let name = match self {
            Self::Baseline => format!("borealis_baseline_{database}"),
            Self::Reader => format!("borealis_reader_{database}"),
        };
        if name.chars().count() <= NAME_CHARS_MAX {
            return name;
        }
        let suffix = format!("_{:08x}", crc32fast::hash(database.as_bytes()));
        name.chars().take(NAME_CHARS_MAX - suffix.len()).chain(suffix.chars()).collect()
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

    /// Drops the events that the baseline does not have, and makes the reader forget the previous test.
    pub(crate) fn record_new_test(&mut self, database: &str) -> SqlResult<()> {
        self.change_test_state(database, |state, events| {
            events.retain(|event| state.baseline_events.contains(&event.name));
            (state.reader_version, state.is_reader_held) = (node_locks::runtime::random_u64(), None);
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
