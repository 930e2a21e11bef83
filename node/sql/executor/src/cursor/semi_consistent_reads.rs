//! InnoDB's semi-consistent read. An UPDATE at READ COMMITTED tests the latest committed version of a row without a
//! lock, so it does not wait for rows that do not match. It locks a row that matches, and tests it again if it has
//! changed.

use bytes::Bytes;
use node_sql_types::error::SqlResult;
use node_store_api::row_store::{Key, ReadMode, RowLockIntent, StoreTxn};

use super::TableScan;
use crate::access_path::KeyOrRange;
use crate::rows::with_txn;

/// The state of a scan's current row.
#[derive(Default)]
pub(super) enum SemiConsistentRow {
    /// The batch needs no further locks.
    #[default]
    NotApplicable,
    Unlocked,
    Locked,
    /// SQLite has tested an outdated version. This is the locked one, unless the row is deleted.
    Changed(Option<Bytes>),
}

impl TableScan {
    pub(super) fn start_semi_consistent_batch(
        &mut self,
        rows: Vec<(Key, Bytes)>,
        txn: &mut dyn StoreTxn,
    ) -> SqlResult<()> {
        if self.path.reports_matches {
            (self.rows, self.locking.row_state) = (rows, SemiConsistentRow::Unlocked);
            return Ok(());
        }
        txn.request_locks(&mut rows.iter().map(|(key, _)| (key, RowLockIntent::Update)))?;
        rows.into_iter().try_for_each(|(key, _)| self.lock_row(key, txn))
    }

    /// Locks the current row, which has passed the conditions. Returns false if it has changed since it was read.
    pub(super) fn lock_matched_row(&mut self) -> SqlResult<bool> {
        if matches!(self.locking.row_state, SemiConsistentRow::Unlocked) {
            let (key, tested) = &self.rows[self.at];
            let latest = with_txn(&self.module.slot, |txn| txn.get(key, ReadMode::Update))?;
            self.locking.row_state = match latest.as_ref() == Some(tested) {
                true => SemiConsistentRow::Locked,
                false => SemiConsistentRow::Changed(latest),
            };
        }
        Ok(!matches!(self.locking.row_state, SemiConsistentRow::Changed(_)))
    }

    /// Returns true if the scan stays on the current row, whose new version SQLite must test.
    pub(super) fn revisit_changed_row(&mut self) -> bool {
        match std::mem::take(&mut self.locking.row_state) {
            SemiConsistentRow::NotApplicable => {}
            SemiConsistentRow::Unlocked | SemiConsistentRow::Locked => {
                self.locking.row_state = SemiConsistentRow::Unlocked;
            }
            SemiConsistentRow::Changed(latest) => {
                // The same commit may have changed the rest of the batch.
                self.rows.truncate(self.at + 1);
                if let Some(KeyOrRange::Range(rest)) = self.spans.pop_front() {
                    self.continue_after(rest, &self.rows[self.at].0.clone());
                }
                if let Some(latest) = latest {
                    self.rows[self.at].1 = latest;
                    return true;
                }
            }
        }
        false
    }
}
