//! What clients do: transactions over lists, and rows that come and go.
//!
//! A list is a row whose value is the elements appended to it, four bytes each. An append reads the newest
//! version under the row's lock, as `UPDATE … SET v = CONCAT(v, …)` does. *Pads* are rows of random size that
//! are written and deleted, so that blocks are split, caches are small and tombstones exist.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_core::ids::Key;
use node_core::locks::LockMode;
use node_core::storable::KEY_BYTES_MAX;
use node_core::wire::RowVersion;

use super::schema::{self, SchemaOp};
use crate::Random;

/// One statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Op {
    /// A plain read of some lists, one after the other.
    Get(Vec<u64>),
    /// A plain read of everything.
    Scan,
    /// A locking read.
    Lock(u64, LockMode),
    /// An append to a list.
    Append(u64),
    /// A write of a pad.
    Pad(u64, usize),
    /// A write of a child of a pad, if the pad is there.
    Child(u64, u64),
    /// A deletion of a pad with its children.
    Unpad(u64),
    /// A write that no storage node's rows take: nobody has asked.
    Unfit,
    /// A statement on the table whose index is rebuilt.
    Schema(SchemaOp),
    /// The client does something else, for so many microseconds.
    Think(u64),
}

/// The size and shape of the clients' work.
#[derive(Clone, Debug)]
pub(crate) struct Workload {
    /// Lists.
    pub(crate) lists: u64,
    /// Pads.
    pub(crate) pads: u64,
    /// Sessions of an instance.
    pub(crate) sessions: usize,
    /// Cache of an instance.
    pub(crate) cache_bytes: usize,
    /// Pause between transactions, at most, in microseconds.
    pub(crate) pause: u64,
    /// Per cent of transactions with `innodb_snapshot_isolation`.
    pub(crate) isolated: u64,
    /// Per cent of transactions that read `REGIONAL_RAW` (multi-master) or `GLOBAL` (replicas).
    pub(crate) global: u64,
    /// Per cent of transactions at READ COMMITTED.
    pub(crate) committed: u64,
    /// Transactions whose changes take more than this are large, and how large the pieces of their records are; `None`:
    /// there are none.
    pub(crate) bulk_bytes: Option<(usize, usize)>,
    /// Some transactions write what the rows do not take.
    pub(crate) unfit: bool,
    /// Some transactions write, or change the schema of, a table with an index.
    pub(crate) schema_changes: bool,
}

/// One transaction to be.
#[derive(Clone, Debug, Default)]
pub(super) struct Script {
    pub(super) ops: Vec<Op>,
    pub(super) isolated: bool,
    pub(super) global: bool,
    pub(super) committed: bool,
    /// One statement: tried again when it loses.
    pub(super) autocommit: bool,
}

impl Script {
    pub(super) fn schema(op: SchemaOp, global: bool) -> Script {
        Script { ops: vec![Op::Schema(op)], global, autocommit: true, ..Script::default() }
    }
}

impl Workload {
    /// As a seed wants it.
    pub(crate) fn new(random: &mut Random) -> Workload {
        Workload {
            lists: 1 + random.below(8),
            pads: random.below(24),
            sessions: random.between(1, 4) as usize,
            cache_bytes: *pick(random, &[600, 4_000, 20_000, 1 << 20]),
            pause: *pick(random, &[10_000, 60_000, 200_000]),
            isolated: *pick(random, &[0, 50, 100]),
            global: *pick(random, &[0, 50, 100]),
            committed: *pick(random, &[0, 0, 20]),
            bulk_bytes: random
                .chance(25)
                .then(|| (*pick(random, &[20, 100, 300]), *pick(random, &[60, 200, 500]))),
            unfit: false,
            schema_changes: false,
        }
    }
    pub(crate) fn keys(&self) -> Vec<Key> {
        let children = (0..self.pads).flat_map(|pad| (0..CHILDREN).map(move |number| child(pad, number)));
        (0..self.lists)
            .map(list)
            .chain((0..self.pads).map(pad))
            .chain(children)
            .chain(schema::keys())
            .collect()
    }
    pub(super) fn script(&self, writer: bool, random: &mut Random) -> Script {
        if self.schema_changes && writer && random.chance(40) {
            let op = match random.chance(15) {
                true => SchemaOp::Begin(random.below(1 << 32) as u32),
                false => SchemaOp::Write(random.below(schema::ROWS)),
            };
            return Script::schema(op, random.chance(self.global));
        }
        let writes = writer || random.chance(5);
        let autocommit = random.chance(40);
        let length = match random.below(20) {
            _ if autocommit => 1,
            0 => random.between(12, 30),
            _ => random.between(1, 5),
        };
        let long = random.chance(5);
        let mut ops = Vec::new();
        for _ in 0..length {
            ops.push(self.op(writes, random));
            if long && !autocommit {
                ops.push(Op::Think(random.below(120_000)));
            }
        }
        if random.chance(2) && writes && !autocommit {
            // A large one: everything at once, in the order of keys so that deadlocks stay rare.
            ops = (0..self.lists).map(Op::Append).collect();
            ops.extend((0..self.pads).map(|pad| Op::Pad(pad, 200)));
        }
        if self.unfit && writes && !autocommit && random.chance(5) {
            ops.push(Op::Unfit);
        }
        Script {
            ops,
            isolated: random.chance(self.isolated),
            global: random.chance(self.global),
            committed: random.chance(self.committed),
            autocommit,
        }
    }
    fn op(&self, writes: bool, random: &mut Random) -> Op {
        let key = random.below(self.lists);
        let choice = random.below(if writes { 100 } else { 30 });
        match choice {
            0..12 => {
                let count = random.between(1, 3);
                Op::Get((0..count).map(|_| random.below(self.lists)).collect())
            }
            12..22 => Op::Get(vec![key]),
            22..30 => Op::Scan,
            30..36 => Op::Lock(key, LockMode::Shared),
            36..42 => Op::Lock(key, LockMode::Exclusive),
            42..85 => Op::Append(key),
            _ if self.pads == 0 => Op::Append(key),
            85..89 => Op::Child(random.below(self.pads), random.below(CHILDREN)),
            89..96 => Op::Pad(random.below(self.pads), random.below(300) as usize),
            _ => Op::Unpad(random.below(self.pads)),
        }
    }
}

fn pick<'a, T>(random: &mut Random, of: &'a [T]) -> &'a T {
    &of[random.below(of.len() as u64) as usize]
}

/// The table all rows are in.
const TABLE: u32 = 7;

pub(super) fn key(kind: u8, number: u64) -> Key {
    let mut key = TABLE.to_be_bytes().to_vec();
    key.push(kind);
    key.push(number as u8);
    Bytes::from(key)
}
/// The row of a list.
pub(crate) fn list(number: u64) -> Key {
    key(b'l', number)
}
/// The row of a pad.
pub(super) fn pad(number: u64) -> Key {
    key(b'p', number)
}
/// A key that is too long for the rows or, where a long one would take a thousand pieces, none.
pub(super) fn unfit(large: bool) -> Key {
    if large { Key::new() } else { vec![u8::MAX; KEY_BYTES_MAX + 1].into() }
}
/// How many children a pad can have.
pub(super) const CHILDREN: u64 = 2;
/// The row of a pad's child.
pub(super) fn child(pad: u64, number: u64) -> Key {
    key(b'c', pad * CHILDREN + number)
}
/// The pad that a row is a child of.
pub(crate) fn parent(key: &Key) -> Option<Key> {
    (key.get(4) == Some(&b'c')).then(|| pad(u64::from(key[5]) / CHILDREN))
}
/// Which list a row is.
pub(crate) fn list_number(key: &Key) -> Option<u32> {
    (key.get(4) == Some(&b'l')).then(|| u32::from(key[5]))
}
/// The first key after the table.
pub(super) fn table_end() -> Key {
    Bytes::copy_from_slice(&(TABLE + 1).to_be_bytes())
}
pub(super) fn table_start() -> Key {
    Bytes::copy_from_slice(&TABLE.to_be_bytes())
}
/// The elements of a list.
pub(crate) fn elements(value: Option<&Bytes>) -> Vec<u32> {
    let chunks = value.map_or(&[][..], |value| &value[..]).chunks_exact(4);
    chunks.map(|chunk| u32::from_be_bytes(chunk.try_into().expect("four bytes"))).collect()
}
/// A list with one more element.
pub(super) fn appended(value: Option<&Bytes>, element: u32) -> Bytes {
    let mut list = value.map_or(Vec::new(), |value| value.to_vec());
    list.extend_from_slice(&element.to_be_bytes());
    Bytes::from(list)
}
/// All lists of some rows.
pub(crate) fn list_elements(rows: &BTreeMap<Key, RowVersion>) -> BTreeMap<u32, Vec<u32>> {
    let lists = rows.iter().filter_map(|(key, version)| Some((list_number(key)?, version)));
    lists.map(|(number, version)| (number, elements(version.value.as_ref()))).collect()
}
