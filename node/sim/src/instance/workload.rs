//! The simulated clients' workload: transactions on lists, and on rows that are inserted and deleted.
//!
//! A list is a row whose value is the concatenation of its four-byte elements. An append reads the newest
//! version under the row lock, like `UPDATE … SET v = CONCAT(v, …)`. *Padding rows* have random sizes and are
//! written and deleted, so that blocks split, caches overflow and tombstones exist.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_core::ids::Key;
use node_core::locks::LockMode;
use node_core::storable::KEY_BYTES_MAX;
use node_core::wire::RowVersion;

use super::unique_rows::{self, UniqueRowOp};
use crate::Random;

/// How long a transaction can be idle, in microseconds.
const IDLE_TIME_MAX: u64 = 6_000_000;

/// One statement of a simulated transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum WorkloadOp {
    /// A non-locking read of some list rows, one after another.
    Get(Vec<u64>),
    /// A plain read of the whole table.
    Scan,
    /// A locking read.
    Lock(u64, LockMode),
    /// A locking read of the padding rows from the first number to the second, with a gap lock.
    LockRange(u64, u64),
    /// An append to a list.
    Append(u64),
    /// A write of a padding row (a filler row that exercises the cache) with the given size.
    WritePadding(u64, usize),
    /// An insert of a child row, if the padding row that it references exists.
    InsertChild(u64, u64),
    /// A deletion of a padding row and its children.
    DeletePadding(u64),
    UniqueRow(UniqueRowOp),
    /// A write with a key that the row store rejects. The instance proposes it without validating the key.
    WriteInvalidKey,
    /// The client is idle for this many microseconds.
    Think(u64),
    /// A statement that is rolled back to its savepoint.
    Undone(Box<WorkloadOp>),
}

/// Parameters of the clients' workload.
#[derive(Clone, Debug)]
pub(crate) struct Workload {
    /// Number of rows that hold lists to which clients append.
    pub(crate) lists: u64,
    pub(crate) padding_rows: u64,
    /// Number of sessions per instance.
    pub(crate) sessions: usize,
    /// Cache size of each instance.
    pub(crate) cache_bytes: usize,
    /// Maximum pause between transactions, in microseconds.
    pub(crate) pause: u64,
    /// Per cent of transactions with `innodb_snapshot_isolation`.
    pub(crate) isolated: u64,
    /// Percentage of transactions with globally consistent reads: the consistency level `REGIONAL_RAW` in
    /// multi-master mode, or `GLOBAL` on replicas.
    pub(crate) global: u64,
    /// Per cent of transactions at READ COMMITTED.
    pub(crate) committed: u64,
    /// The size above which a transaction's writes are uploaded in fragments before its commit, and the size
    /// of a fragment. `None` disables such uploads.
    pub(crate) bulk_bytes: Option<(usize, usize)>,
    /// Whether some transactions write keys that the row store rejects.
    pub(crate) invalid_keys: bool,
    /// Whether further clients write, read and alter tables (`super::schema_clients`).
    pub(crate) schema_changes: bool,
    /// Whether some transactions lock ranges or are SERIALIZABLE.
    pub(crate) range_reads: bool,
    /// Whether most transactions are autocommit statements that compete for a few rows.
    pub(crate) hot_rows: bool,
    /// If set, the rows are divided among this many instances by the remainder of their numbers.
    pub(crate) row_owners: Option<u64>,
    /// Whether the children of an instance's padding rows belong to another instance. No row is then deleted.
    pub(crate) shared_parents: bool,
    /// Whether further clients increment counters under locks (`super::counters`).
    pub(crate) counters: bool,
    /// Whether some transactions change the table of [`super::unique_rows`].
    pub(crate) unique_rows: bool,
    pub(crate) binary_log: bool,
    /// Whether clients still wait for the binary log. On a volume that has had a table, the log lacks the writes before
    /// `complete_switch`, so a replica that starts from the restored rows would miss them.
    pub(crate) awaits_log: bool,
    /// Whether some transactions keep a snapshot open for seconds.
    pub(crate) idle_transactions: bool,
    pub(crate) cluster_row_locks: bool,
}

/// The statements and settings of a transaction that is yet to run.
#[derive(Clone, Debug, Default)]
pub(super) struct TxnScript {
    pub(super) ops: Vec<WorkloadOp>,
    pub(super) isolated: bool,
    pub(super) global: bool,
    pub(super) committed: bool,
    pub(super) serializable: bool,
    /// The transaction is a single statement, which is retried after a conflict.
    pub(super) autocommit: bool,
}

impl Workload {
    /// Chooses random workload parameters.
    pub(crate) fn new(random: &mut Random) -> Workload {
        Workload {
            lists: 1 + random.below(8),
            padding_rows: random.below(24),
            sessions: random.between(1, 4) as usize,
            cache_bytes: *pick_random(random, &[600, 4_000, 20_000, 1 << 20]),
            pause: *pick_random(random, &[10_000, 60_000, 200_000]),
            isolated: *pick_random(random, &[0, 50, 100]),
            global: *pick_random(random, &[0, 50, 100]),
            committed: *pick_random(random, &[0, 0, 20]),
            bulk_bytes: random
                .chance(25)
                .then(|| (*pick_random(random, &[20, 100, 300]), *pick_random(random, &[60, 200, 500]))),
            invalid_keys: false,
            schema_changes: false,
            range_reads: false,
            hot_rows: false,
            row_owners: None,
            shared_parents: false,
            counters: false,
            unique_rows: false,
            binary_log: false,
            awaits_log: false,
            idle_transactions: false,
            cluster_row_locks: false,
        }
    }
    /// Lets many sessions compete for a few rows, so that commit groups form.
    pub(crate) fn concentrate_on_hot_rows(&mut self) {
        self.hot_rows = true;
        // So many sessions would exceed the simulated nodes' limit on large transactions, even without faults.
        self.bulk_bytes = None;
        (self.lists, self.padding_rows) = (self.lists.min(2), self.padding_rows.min(2));
        (self.sessions, self.pause, self.isolated) = (self.sessions + 4, 8_000, self.isolated.min(10));
    }
    pub(crate) fn divide_rows_among(&mut self, instances: u64) {
        self.row_owners = Some(instances);
        (self.lists, self.padding_rows) = (3 * instances, self.padding_rows.next_multiple_of(instances));
        // Snapshot isolation lets the sessions of one instance conflict with each other.
        self.isolated = 0;
    }
    /// If the rows are divided among the instances, makes a script lock and write only those of `instance`.
    pub(super) fn restrict_to_own_rows(&self, mut script: TxnScript, instance: u64) -> TxnScript {
        let Some(owners) = self.row_owners else { return script };
        for mut op in &mut script.ops {
            while let WorkloadOp::Undone(inner) = op {
                op = inner;
            }
            // At REPEATABLE READ, the lock on an absent row would cover the gap, which has other instances' rows.
            script.committed |= !matches!(op, WorkloadOp::Append(_) | WorkloadOp::WritePadding(..));
            if let WorkloadOp::Lock(row, _)
            | WorkloadOp::Append(row)
            | WorkloadOp::WritePadding(row, _)
            | WorkloadOp::InsertChild(row, _)
            | WorkloadOp::DeletePadding(row) = op
            {
                *row = *row - *row % owners + instance;
            }
            if let (true, WorkloadOp::InsertChild(row, _) | WorkloadOp::DeletePadding(row)) =
                (self.shared_parents, &*op)
            {
                *op = WorkloadOp::InsertChild(
                    row - instance + (instance + 1) % owners,
                    row / owners % CHILDREN,
                );
            }
        }
        script
    }
    pub(crate) fn keys(&self) -> Vec<Key> {
        let children =
            (0..self.padding_rows).flat_map(|pad| (0..CHILDREN).map(move |number| child_key(pad, number)));
        (0..self.lists)
            .map(list_row_key)
            .chain((0..self.padding_rows).map(padding_row_key))
            .chain(children)
            .chain(unique_rows::keys())
            .collect()
    }
    pub(super) fn random_script(&self, writer: bool, random: &mut Random) -> TxnScript {
        let writes = writer || random.chance(5);
        let autocommit = random.chance(if self.hot_rows { 92 } else { 40 });
        let length = match random.below(20) {
            // A statement with a trigger or with several rows performs several operations.
            0..8 if autocommit && self.hot_rows => random.between(2, 3),
            _ if autocommit => 1,
            0 => random.between(12, 30),
            _ => random.between(1, 5),
        };
        let long = random.chance(5);
        let mut ops = Vec::new();
        for _ in 0..length {
            let op = self.random_op(writes, random);
            let may_undo = matches!(
                op,
                WorkloadOp::WritePadding(..) | WorkloadOp::InsertChild(..) | WorkloadOp::DeletePadding(_)
            );
            ops.push(if may_undo && random.chance(10) { WorkloadOp::Undone(Box::new(op)) } else { op });
            if long && !autocommit {
                ops.push(WorkloadOp::Think(random.below(120_000)));
            }
        }
        if self.unique_rows && writes && random.chance(50) {
            add_unique_row_changes(&mut ops, random);
        }
        if random.chance(2) && writes && !autocommit {
            // A large transaction that writes every row, in key order so that deadlocks stay rare.
            ops = (0..self.lists).map(WorkloadOp::Append).collect();
            ops.extend(
                (0..self.padding_rows).map(|padding_row_key| WorkloadOp::WritePadding(padding_row_key, 200)),
            );
        }
        if self.idle_transactions && !autocommit && random.chance(2) {
            ops = vec![WorkloadOp::Scan, WorkloadOp::Think(random.below(IDLE_TIME_MAX)), WorkloadOp::Scan];
        }
        if self.invalid_keys && writes && !autocommit && random.chance(5) {
            ops.push(WorkloadOp::WriteInvalidKey);
        }
        TxnScript {
            ops,
            isolated: random.chance(self.isolated),
            global: random.chance(self.global),
            committed: random.chance(self.committed),
            serializable: false,
            autocommit,
        }
    }
    /// Adds range reads and the level SERIALIZABLE to some scripts.
    pub(super) fn add_range_reads(&self, mut script: TxnScript, random: &mut Random) -> TxnScript {
        if !self.range_reads {
            return script;
        }
        let (lists, rows) = (self.lists, self.padding_rows);
        if rows > 0 && random.chance(50) {
            // Like a booking: read a range, and then insert or delete a row in it.
            let first = random.below(rows);
            let last = random.between(first, rows - 1);
            let row = random.between(first, last);
            script.ops.truncate(1);
            script.ops.push(WorkloadOp::LockRange(first, last));
            match random.below(5) {
                0 => {}
                1 | 2 => script.ops.push(WorkloadOp::DeletePadding(row)),
                _ => script.ops.push(WorkloadOp::WritePadding(row, random.below(100) as usize)),
            }
            script.committed = false;
        }
        if random.chance(40) {
            let shared = |list| WorkloadOp::Lock(list, LockMode::Shared);
            let with_locks = |op| match op {
                WorkloadOp::Get(lists) => lists.into_iter().map(shared).collect(),
                WorkloadOp::Scan => (0..lists).map(shared).collect(),
                op => vec![op],
            };
            let ops = script.ops.into_iter().flat_map(with_locks).collect();
            script = TxnScript { ops, serializable: true, committed: false, isolated: false, ..script };
        }
        script
    }

    fn random_op(&self, writes: bool, random: &mut Random) -> WorkloadOp {
        let key = random.below(self.lists);
        let choice = random.below(if writes { 100 } else { 30 });
        match choice {
            0..12 => {
                let count = random.between(1, 3);
                WorkloadOp::Get((0..count).map(|_| random.below(self.lists)).collect())
            }
            12..22 => WorkloadOp::Get(vec![key]),
            22..30 => WorkloadOp::Scan,
            30..36 => WorkloadOp::Lock(key, LockMode::Shared),
            36..42 => WorkloadOp::Lock(key, LockMode::Exclusive),
            42..85 => WorkloadOp::Append(key),
            _ if self.padding_rows == 0 => WorkloadOp::Append(key),
            85..89 => WorkloadOp::InsertChild(random.below(self.padding_rows), random.below(CHILDREN)),
            89..96 => WorkloadOp::WritePadding(random.below(self.padding_rows), random.below(300) as usize),
            _ => WorkloadOp::DeletePadding(random.below(self.padding_rows)),
        }
    }
}

/// Adds changes of a row to a transaction, or lets them replace its statements.
fn add_unique_row_changes(ops: &mut Vec<WorkloadOp>, random: &mut Random) {
    if random.chance(60) {
        ops.clear();
    }
    for op in unique_rows::random_ops(random).into_iter().map(WorkloadOp::UniqueRow) {
        ops.push(if random.chance(10) { WorkloadOp::Undone(Box::new(op)) } else { op });
    }
}

fn pick_random<'a, T>(random: &mut Random, of: &'a [T]) -> &'a T {
    &of[random.below(of.len() as u64) as usize]
}

/// ID of the table that contains all rows.
const TABLE: u32 = 7;

pub(super) fn key(kind: u8, number: u64) -> Key {
    let mut key = TABLE.to_be_bytes().to_vec();
    // The kind is the index ID.
    key.extend([0, kind, number as u8]);
    Bytes::from(key)
}
pub(crate) fn list_row_key(number: u64) -> Key {
    key(b'l', number)
}
pub(super) fn padding_row_key(number: u64) -> Key {
    key(b'p', number)
}
/// Returns a key that the row store rejects. The key is normally too long. If the workload uploads
/// transactions in fragments, it is empty instead, because a long key would need a thousand fragments.
pub(super) fn invalid_key(large: bool) -> Key {
    if large { Key::new() } else { vec![u8::MAX; KEY_BYTES_MAX + 1].into() }
}
/// Maximum number of children of a padding row.
pub(super) const CHILDREN: u64 = 2;
pub(super) fn child_key(padding_row_key: u64, number: u64) -> Key {
    key(b'c', padding_row_key * CHILDREN + number)
}
/// Returns the key of a child row's parent, or `None` for other rows.
pub(crate) fn parent_key(key: &Key) -> Option<Key> {
    is_of_kind(key, b'c').then(|| padding_row_key(u64::from(key[6]) / CHILDREN))
}
/// Returns the number of the list that is stored under this key.
pub(crate) fn list_number(key: &Key) -> Option<u32> {
    is_of_kind(key, b'l').then(|| u32::from(key[6]))
}
/// Returns the first key after the table.
pub(super) fn table_end_key() -> Key {
    Bytes::copy_from_slice(&(TABLE + 1).to_be_bytes())
}
pub(super) fn table_start_key() -> Key {
    Bytes::copy_from_slice(&TABLE.to_be_bytes())
}
/// Decodes the elements of a list.
pub(crate) fn decode_list(value: Option<&Bytes>) -> Vec<u32> {
    let (chunks, _) = value.map_or(&[][..], |value| &value[..]).as_chunks();
    chunks.iter().copied().map(u32::from_be_bytes).collect()
}
/// Returns the list value with one element appended.
pub(super) fn append_element(value: Option<&Bytes>, element: u32) -> Bytes {
    let mut list_row_key = value.map_or(Vec::new(), |value| value.to_vec());
    list_row_key.extend_from_slice(&element.to_be_bytes());
    Bytes::from(list_row_key)
}
/// Decodes all lists among the rows.
pub(crate) fn decode_all_lists(rows: &BTreeMap<Key, RowVersion>) -> BTreeMap<u32, Vec<u32>> {
    let lists = rows.iter().filter_map(|(key, version)| Some((list_number(key)?, version)));
    lists.map(|(number, version)| (number, decode_list(version.value.as_ref()))).collect()
}

fn is_of_kind(key: &Key, kind: u8) -> bool {
    key.starts_with(&TABLE.to_be_bytes()) && key[5] == kind
}
