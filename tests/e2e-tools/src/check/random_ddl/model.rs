//! The values that a read of the random DDL workload may return. This module does no I/O.
//!
//! Each row, each optional part of a definition and each table's name is a *regular register*: a read returns
//! the value of a write that began before the read ended, unless a later write was acknowledged before the read
//! began. `TRUNCATE` is a write to every row. Reads do not constrain later reads, because multi-master
//! instances may disagree about a commit that is not acknowledged yet.
//!
//! A write with an unknown outcome replaces nothing. It can take effect at any later time, so nothing replaces
//! it either, until the caller has made sure that it can no longer commit ([`Model::settle`]).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};

use super::schema::{Feature, Table};

/// A logical time. The order of ticks is the real order of the calls that took them.
type Tick = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Register {
    Name,
    Feature(Feature),
    Row(u64),
}

/// The value that a statement gives to a register. `None` removes the row or the feature.
pub(super) type Effect = (Table, Register, Option<String>);

#[derive(Debug)]
struct Version {
    value: Option<String>,
    began: Tick,
    /// The time after which the write can no longer take effect.
    ended: Option<Tick>,
    /// When a later write was acknowledged.
    replaced: Option<Tick>,
}

/// The state of a register before its first write.
const ABSENT: Version = Version { value: None, began: 0, ended: Some(0), replaced: None };

/// A statement that is about to be sent. Dropping it leaves its outcome unknown.
#[derive(Debug)]
pub(super) struct PendingWrite {
    began: Tick,
    registers: Vec<(Table, Register)>,
}

#[derive(Debug, Default)]
struct ModelState {
    clock: Tick,
    versions: BTreeMap<(Table, Register), Vec<Version>>,
    open_reads: BTreeSet<Tick>,
}

impl ModelState {
    fn tick(&mut self) -> Tick {
        self.clock += 1;
        self.clock
    }

    fn update(&mut self, write: &PendingWrite, mut change: impl FnMut(&mut Vec<Version>)) {
        for register in &write.registers {
            change(self.versions.get_mut(register).expect("the write has created its registers"));
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Model(Mutex<ModelState>);

impl Model {
    fn lock(&self) -> MutexGuard<'_, ModelState> {
        self.0.lock().expect("the mutex is not poisoned")
    }

    /// Call this before sending the statement.
    pub(super) fn begin_write(&self, effects: Vec<Effect>) -> PendingWrite {
        let mut state = self.lock();
        let mut write = PendingWrite { began: state.tick(), registers: Vec::new() };
        for (table, register, value) in effects {
            let version = Version { value, began: write.began, ended: None, replaced: None };
            state.versions.entry((table, register)).or_insert_with(|| vec![ABSENT]).push(version);
            write.registers.push((table, register));
        }
        write
    }

    /// Records that the write has committed.
    pub(super) fn acknowledge(&self, write: PendingWrite) {
        let mut state = self.lock();
        let now = state.tick();
        let oldest_read = state.open_reads.first().copied().unwrap_or(Tick::MAX);
        state.update(&write, |versions| {
            for version in versions.iter_mut() {
                if version.began == write.began {
                    version.ended = Some(now);
                } else if version.ended.is_some_and(|ended| ended < write.began) {
                    version.replaced.get_or_insert(now);
                }
            }
            versions.retain(|version| version.replaced.is_none_or(|replaced| replaced > oldest_read));
        });
    }

    /// Records that the write has had no effect.
    pub(super) fn reject(&self, write: PendingWrite) {
        self.lock().update(&write, |versions| versions.retain(|version| version.began != write.began));
    }

    /// Records that a write with an unknown outcome has either committed or never will.
    pub(super) fn settle(&self, write: PendingWrite) {
        let mut state = self.lock();
        let now = state.tick();
        state.update(&write, |versions| {
            let own = versions.iter_mut().filter(|version| version.began == write.began);
            own.for_each(|version| version.ended = Some(now));
        });
    }

    /// Call this before sending the query.
    pub(super) fn begin_read(&self) -> OpenRead<'_> {
        let mut state = self.lock();
        let began = state.tick();
        state.open_reads.insert(began);
        OpenRead { model: self, began }
    }

    /// Returns whether a write that has ended may have left the row missing.
    pub(super) fn may_be_missing(&self, table: Table, id: u64) -> bool {
        let is_missing = |one: &Version| one.value.is_none() && one.ended.is_some() && one.replaced.is_none();
        self.lock().versions.get(&(table, Register::Row(id))).is_none_or(|all| all.iter().any(is_missing))
    }
}

/// A query in progress. The model keeps the versions that it may return.
pub(super) struct OpenRead<'a> {
    model: &'a Model,
    began: Tick,
}

impl OpenRead<'_> {
    /// Describes the difference if the query cannot have returned this value.
    pub(super) fn check(&self, table: Table, register: Register, value: Option<&str>) -> Option<String> {
        let (state, initial) = (self.model.lock(), [ABSENT]);
        let versions = state.versions.get(&(table, register)).map_or(&initial[..], Vec::as_slice);
        let possible = versions
            .iter()
            .filter(|version| version.replaced.is_none_or(|replaced| replaced > self.began))
            .map(|version| version.value.as_deref());
        if possible.clone().any(|other| other == value) {
            return None;
        }
        let describe = |value: Option<&str>| value.map_or("missing".to_owned(), |text| format!("({text})"));
        let expected: Vec<String> = possible.map(describe).collect();
        Some(format!("{register:?} is {}, not {}", describe(value), expected.join(" or ")))
    }
}

impl Drop for OpenRead<'_> {
    fn drop(&mut self) {
        self.model.lock().open_reads.remove(&self.began);
    }
}

#[cfg(test)]
mod tests {
    use super::super::schema::TABLES;
    use super::*;

    fn write(model: &Model, value: Option<&str>) -> PendingWrite {
        model.begin_write(vec![(TABLES[0], Register::Row(1), value.map(str::to_owned))])
    }

    fn allowed(read: &OpenRead<'_>) -> Vec<Option<&'static str>> {
        let values = [None, Some("a"), Some("b"), Some("c")].into_iter();
        values.filter(|value| read.check(TABLES[0], Register::Row(1), *value).is_none()).collect()
    }

    #[test]
    fn acknowledged_write_must_be_read_and_rejected_write_must_not() {
        let model = Model::default();
        assert_eq!(allowed(&model.begin_read()), [None]);
        model.acknowledge(write(&model, Some("a")));
        model.reject(write(&model, None));
        assert_eq!(allowed(&model.begin_read()), [Some("a")]);
        let difference = model.begin_read().check(TABLES[0], Register::Row(1), None);
        assert_eq!(difference.as_deref(), Some("Row(1) is missing, not (a)"));
    }

    #[test]
    fn read_may_return_any_value_that_the_register_had_while_it_ran() {
        let model = Model::default();
        model.acknowledge(write(&model, Some("a")));
        let read = model.begin_read();
        model.acknowledge(write(&model, Some("b")));
        model.acknowledge(write(&model, Some("c")));
        assert_eq!(allowed(&read), [Some("a"), Some("b"), Some("c")]);
        assert_eq!(allowed(&model.begin_read()), [Some("c")]);
    }

    #[test]
    fn overlapping_writes_may_commit_in_either_order() {
        let model = Model::default();
        let (one, other) = (write(&model, Some("a")), write(&model, Some("b")));
        model.acknowledge(one);
        model.acknowledge(other);
        assert_eq!(allowed(&model.begin_read()), [Some("a"), Some("b")]);
    }

    #[test]
    fn unknown_truncation_excuses_a_missing_row_only_until_it_is_settled_and_overwritten() {
        let model = Model::default();
        let truncation = write(&model, None);
        model.acknowledge(write(&model, Some("a")));
        let overlapping = write(&model, Some("b"));
        model.settle(truncation);
        model.acknowledge(overlapping);
        assert_eq!(allowed(&model.begin_read()), [None, Some("b")]);
        assert!(model.may_be_missing(TABLES[0], 1));
        model.acknowledge(write(&model, Some("c")));
        assert_eq!(allowed(&model.begin_read()), [Some("c")]);
        assert!(!model.may_be_missing(TABLES[0], 1));
    }
}
