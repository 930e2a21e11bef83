//! Conflicts with other instances, for people who look on: which row it was about, and who has won.
//!
//! The winner is looked up when somebody asks: it may get here later than the refusal.

use std::collections::VecDeque;
use std::time::SystemTime;

use bytes::Bytes;
use node_core::cache::{Lookup, View};
use node_core::ids::{Height, Key, Seat};
use node_core::purge::is_floor;
use node_core::txn::Write;
use node_locks::Mutex;

use super::{Engine, is_catalog};

/// Conflicts that are kept, and keys of each.
const KEPT: usize = 50;
const KEYS_MAX: usize = 16;

/// Keys that a transaction has built upon, and the heights that it knew.
pub(super) type Built = Vec<(Key, Height)>;

#[derive(Debug)]
struct Noted {
    at: SystemTime,
    built: Built,
    alone: bool,
}

#[derive(Debug, Default)]
pub(super) struct Conflicts(Mutex<(u64, VecDeque<Noted>)>);

/// A transaction of this instance that was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// They are counted from 1.
    pub number: u64,
    pub at: SystemTime,
    /// A single statement: it is tried again by itself.
    pub alone: bool,
    pub key: Key,
    /// Who has written the key meanwhile, and what; not known until it has got here.
    pub winner: Option<(Seat, Option<Bytes>)>,
}

/// What to remember of a transaction that may be refused.
pub(super) fn built_upon(writes: &[Write]) -> Built {
    let before = |write: &Write| Height(if is_floor(write.base) { 0 } else { write.height().0 - 1 });
    writes.iter().take(KEYS_MAX).map(|write| (write.key.clone(), before(write))).collect()
}

impl Conflicts {
    /// Of rows: what meets in the catalog is tried again by itself, and has no row that a person would know.
    pub(super) fn note(&self, mut built: Built, alone: bool) {
        built.retain(|(key, _)| !is_catalog(key));
        if built.is_empty() {
            return;
        }
        let mut noted = self.0.lock();
        noted.0 += 1;
        if noted.1.len() == KEPT {
            noted.1.pop_front();
        }
        noted.1.push_back(Noted { at: SystemTime::now(), built, alone });
    }
}

impl Engine {
    /// The last conflicts, but for the first `after`.
    pub fn conflicts(&self, after: u64) -> Vec<Conflict> {
        let noted = self.conflicts.0.lock();
        let first = noted.0 - noted.1.len() as u64 + 1;
        let new = (first..).zip(&noted.1).filter(|(number, _)| *number > after);
        let cache = self.cache.read();
        new.filter_map(|(number, noted)| {
            let overtaken = noted.built.iter().find_map(|(key, height)| match cache.get(key, View::Newest) {
                Lookup::Hit(Some(now)) if now.ver.height > *height => {
                    Some((key, Some((now.ver.txn.seat, now.value.clone()))))
                }
                _ => None,
            });
            let (key, winner) = overtaken.or_else(|| Some((&noted.built.first()?.0, None)))?;
            Some(Conflict { number, at: noted.at, alone: noted.alone, key: key.clone(), winner })
        })
        .collect()
    }
}
