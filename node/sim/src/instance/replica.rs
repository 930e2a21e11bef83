//! A model of a MySQL replica, which enforces primary, unique and foreign keys after each row of the binary log.

use std::collections::{BTreeMap, BTreeSet};

use node_core::ids::Key;
use node_core::wire::RowVersion;

use super::unique_rows;
use super::workload::{CHILDREN, Workload, child_key, decode_all_lists, padding_row_key};

/// A logged change of one row. The first field is the row's number, which for a child is that of its parent.
#[derive(Clone, Copy, Debug)]
pub(super) enum RowEvent {
    /// An append of an element to a list.
    Append(u64, u64),
    WriteParent(u64),
    /// A deletion, which the replica cascades to the children.
    DeleteParent(u64),
    WriteChild(u64, u64),
    /// An insert into the table of [`unique_rows`], with the row's unique value. An update is a deletion and an insert.
    InsertUnique(u64, u64),
    DeleteUnique(u64, u64),
}

impl RowEvent {
    pub(super) const BYTES: usize = 9;

    pub(super) fn encode(self) -> Vec<u8> {
        let (kind, row, value) = match self {
            Self::Append(list, element) => (0, list, element),
            Self::WriteParent(row) => (1, row, 0),
            Self::DeleteParent(row) => (2, row, 0),
            Self::WriteChild(parent, number) => (3, parent, number),
            Self::InsertUnique(row, value) => (4, row, value),
            Self::DeleteUnique(row, value) => (5, row, value),
        };
        [&[kind][..], &(row as u32).to_le_bytes(), &(value as u32).to_le_bytes()].concat()
    }

    pub(super) fn decode(image: &[u8]) -> Self {
        let [row, value] =
            [1, 5].map(|at| u32::from_le_bytes(image[at..at + 4].try_into().expect("four bytes")).into());
        match image[0] {
            0 => Self::Append(row, value),
            1 => Self::WriteParent(row),
            2 => Self::DeleteParent(row),
            3 => Self::WriteChild(row, value),
            4 => Self::InsertUnique(row, value),
            5 => Self::DeleteUnique(row, value),
            kind => panic!("no row event has the kind {kind}"),
        }
    }
}

/// The contents of the logged tables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReplicaRows {
    lists: BTreeMap<u32, Vec<u32>>,
    /// The children of each parent.
    parents: BTreeMap<u64, BTreeSet<u64>>,
    /// The unique value of each row.
    unique_rows: BTreeMap<u64, u64>,
}

impl ReplicaRows {
    /// Returns a replica that has been loaded with a volume's rows.
    pub(crate) fn of_volume(rows: &BTreeMap<Key, RowVersion>, workload: &Workload) -> Self {
        let value = |key: Key| rows.get(&key).and_then(|version| version.value.as_ref());
        let children =
            |parent| (0..CHILDREN).filter(|number| value(child_key(parent, *number)).is_some()).collect();
        let parents = (0..workload.padding_rows).filter(|row| value(padding_row_key(*row)).is_some());
        let unique_row = |row| Some((row, value(unique_rows::row_key(row))?[0].into()));
        Self {
            lists: decode_all_lists(rows),
            parents: parents.map(|parent| (parent, children(parent))).collect(),
            unique_rows: (0..unique_rows::ROWS).filter_map(unique_row).collect(),
        }
    }

    pub(super) fn apply(&mut self, event: RowEvent) -> Result<(), &'static str> {
        match event {
            RowEvent::Append(list, element) => {
                self.lists.entry(list as u32).or_default().push(element as u32)
            }
            RowEvent::WriteParent(row) => _ = self.parents.entry(row).or_default(),
            RowEvent::DeleteParent(row) => _ = self.parents.remove(&row).ok_or("the row is missing")?,
            RowEvent::WriteChild(parent, number) => {
                self.parents.get_mut(&parent).ok_or("the parent is missing")?.insert(number);
            }
            RowEvent::InsertUnique(row, _) if self.unique_rows.contains_key(&row) => {
                return Err("duplicate primary key");
            }
            RowEvent::InsertUnique(_, value) if self.unique_rows.values().any(|other| *other == value) => {
                return Err("duplicate unique value");
            }
            RowEvent::InsertUnique(row, value) => _ = self.unique_rows.insert(row, value),
            RowEvent::DeleteUnique(row, value) => {
                self.unique_rows.remove(&row).filter(|old| *old == value).ok_or("the old row is missing")?;
            }
        }
        Ok(())
    }
}
