//! Scans that seek from one group of equal leading key parts to the next: loose index scans, and scans of an index
//! with mixed directions.

use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::keys::prefix_range;
use node_store_api::row_store::{Key, KeyRange, ReadMode, StoreTxn};
use node_tables::definition::TableDef;
use node_tables::key_parts::prefix_len;

use super::TableScan;
use crate::access_path::KeyOrRange;

impl TableScan {
    /// Splits the first group off a range whose keys are equal in the parts before `part`, and reads or queues it.
    pub(super) fn read_next_group(
        &mut self,
        table: &TableDef,
        range: &KeyRange,
        part: usize,
        txn: &mut dyn StoreTxn,
    ) -> SqlResult<()> {
        let reversed = self.path.reversed_parts >> part;
        let descending = self.path.descending != (reversed & 1 == 1);
        let group_parts = match self.path.loose {
            Some(loose) => loose.group_parts,
            None => part + reversed.trailing_ones().max(reversed.trailing_zeros()) as usize,
        };
        let first = match self.mode {
            ReadMode::Snapshot => self.seek_in_snapshot(table, range.clone(), descending, txn)?,
            _ => self.seek_with_locks(range, descending, txn)?,
        };
        let Some(first) = first else { return Ok(()) };
        let corrupt = || SqlError::internal("an index key is corrupt");
        let columns = table.sorted_key_parts(&table.indexes[usize::from(self.path.index)]).take(group_parts);
        let prefix = first.0.slice(..prefix_len(table, &first.0, columns).ok_or_else(corrupt)?);
        let group = range.intersection(&prefix_range(prefix.to_vec())).ok_or_else(corrupt)?;
        let beyond = match descending {
            true => Some(KeyRange { start: Key::new(), end: Some(group.start.clone()) }),
            false => group.end.clone().map(|start| KeyRange { start, end: None }),
        };
        if let Some(rest) = beyond.and_then(|beyond| range.intersection(&beyond)) {
            self.spans.push_front(KeyOrRange::Groups(rest, part));
        }
        let Some(loose) = self.path.loose else {
            let is_uniform = self.path.reversed_parts >> group_parts == 0;
            self.spans.push_front(if is_uniform {
                KeyOrRange::Range(group)
            } else {
                KeyOrRange::Groups(group, group_parts)
            });
            return Ok(());
        };
        let not_null = KeyRange { start: [&prefix[..], &[1]].concat().into(), end: None };
        let mut entries = vec![first];
        if let Some(values) = group.intersection(&not_null).filter(|_| loose.needs_extremes) {
            if entries[0].0 < values.start {
                entries.extend(self.seek_in_snapshot(table, values.clone(), descending, txn)?);
            }
            entries.extend(self.seek_in_snapshot(table, values, !descending, txn)?);
            entries.dedup_by(|a, b| a.0 == b.0);
        }
        self.set_batch(table, entries, txn)
    }
}
