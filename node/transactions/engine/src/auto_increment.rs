//! In-memory AUTO_INCREMENT counters.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use node_core::wire::{ReservedIds, UsedIds};
use node_locks::Mutex;
use node_store_api::row_store::StoreError;

use super::Engine;

/// The number of allocations that a multi-master counter remembers separately.
const ALLOCATIONS_MAX: usize = 64;

#[derive(Debug, Default)]
struct AutoIncrementCounter {
    /// The largest value allocated or observed.
    last: u64,
    /// Whether the largest value in use has been loaded from the table.
    loaded: bool,
    /// How many times the table's AUTO_INCREMENT numbering had been reset when this counter was created.
    /// `None` while only prepared (XA) transactions have set the counter.
    renumber_count: Option<u64>,
    /// The first and last values of the allocations that no reservation protects, in ascending order. The oldest
    /// entry also covers all earlier ones.
    allocations: VecDeque<(u64, u64)>,
}

impl AutoIncrementCounter {
    fn record_allocation(&mut self, first: u64, last: u64) {
        if let Some((_, end)) = self.allocations.back_mut().filter(|(_, end)| first <= *end) {
            *end = last.max(*end);
            return;
        }
        if self.allocations.len() == ALLOCATIONS_MAX
            && let Some((oldest, _)) = self.allocations.pop_front()
        {
            self.allocations[0].0 = oldest;
        }
        self.allocations.push_back((first, last));
    }
}

impl Engine {
    /// Generates only values above another writer's reservation from now on, and reports the values that it is too
    /// late to skip. Returns `None` unless this instance is a writer.
    pub fn skip_reserved_ids(&self, reserved: ReservedIds) -> Option<UsedIds> {
        self.is_writer().then(|| self.auto_increment.skip_reserved(reserved))
    }
}

/// The AUTO_INCREMENT counters of all tables.
#[derive(Debug)]
pub(super) struct AutoIncrementCounters {
    increment: u64,
    offset: u64,
    tables: Mutex<HashMap<u32, Arc<Mutex<AutoIncrementCounter>>>>,
}

impl AutoIncrementCounters {
    /// Creates counters that yield `offset`, `offset + increment` and so on.
    pub(super) fn new(increment: u64, offset: u64) -> AutoIncrementCounters {
        AutoIncrementCounters { increment, offset, tables: Mutex::default() }
    }

    /// Returns the increment and the offset.
    pub(super) fn step(&self) -> (u64, u64) {
        (self.increment, self.offset)
    }

    /// Reserves `count` AUTO_INCREMENT values and returns the first. The `last_used` callback loads the
    /// table's largest value; while it runs, only callers for the same table are blocked.
    pub(super) fn reserve(
        &self,
        table: u32,
        count: u64,
        last_used: &mut dyn FnMut() -> Result<u64, StoreError>,
    ) -> Result<u64, StoreError> {
        let table = self.counter_for_table(table);
        let mut sequence = table.lock();
        if !sequence.loaded {
            sequence.last = sequence.last.max(last_used()?);
            sequence.loaded = true;
        }
        let first = self.next_after(sequence.last);
        sequence.last = first.saturating_add(count.saturating_sub(1).saturating_mul(self.increment));
        if self.increment > 1 {
            let last = sequence.last;
            sequence.record_allocation(first, last);
        }
        Ok(first)
    }

    fn skip_reserved(&self, reserved: ReservedIds) -> UsedIds {
        self.reset_if_renumbered(reserved.table, reserved.reset_count);
        let table = self.counter_for_table(reserved.table);
        let mut sequence = table.lock();
        let within = sequence.allocations.iter().rfind(|(first, _)| *first <= reserved.last);
        let last_within = within.map_or(0, |(_, last)| reserved.last.min(*last));
        sequence.last = sequence.last.max(reserved.last);
        UsedIds { last_within, last: sequence.last }
    }

    /// Ensures that future values, and the reservations of other writers, avoid a value that a statement has chosen.
    pub(super) fn note_explicit(&self, table: u32, value: u64) {
        let table = self.counter_for_table(table);
        let mut sequence = table.lock();
        if self.increment > 1 && value > sequence.last {
            sequence.record_allocation(value, value);
        }
        sequence.last = sequence.last.max(value);
    }

    /// Reserves `count` values with a step of 1, all above `used`, and returns the first.
    pub(super) fn reserve_consecutive(&self, table: u32, count: u64, used: u64) -> u64 {
        let table = self.counter_for_table(table);
        let mut sequence = table.lock();
        let first = sequence.last.max(used).saturating_add(1);
        (sequence.last, sequence.loaded) = (first.saturating_add(count.saturating_sub(1)), true);
        first
    }

    /// Returns the largest value allocated or observed, or `None` if the counter is not loaded.
    pub(super) fn last(&self, table: u32) -> Option<u64> {
        let known = self.tables.lock().get(&table).cloned()?;
        let sequence = known.lock();
        sequence.loaded.then_some(sequence.last)
    }

    /// Returns the largest value allocated or observed, or `None` if there is none.
    pub(super) fn peek(&self, table: u32) -> Option<u64> {
        let known = self.tables.lock().get(&table).cloned()?;
        let sequence = known.lock();
        (sequence.loaded || sequence.last > 0).then_some(sequence.last)
    }

    /// Makes reserved values available again, unless later ones have been reserved since.
    pub(super) fn unreserve(&self, table: u32, first: u64, count: u64) {
        let table = self.counter_for_table(table);
        let mut sequence = table.lock();
        if sequence.last == first.saturating_add(count.saturating_sub(1).saturating_mul(self.increment)) {
            sequence.last = first - 1;
        }
    }

    /// Ensures that future values are above `value`.
    pub(super) fn advance_to(&self, table: u32, value: u64) {
        let table = self.counter_for_table(table);
        let mut sequence = table.lock();
        sequence.last = sequence.last.max(value);
    }

    /// Resets the counter if the table's AUTO_INCREMENT numbering has been reset since the counter was
    /// created. `renumbered` is the table's current number of such resets.
    pub(super) fn reset_if_renumbered(&self, table: u32, renumbered: u64) {
        let table = self.counter_for_table(table);
        let mut sequence = table.lock();
        if *sequence.renumber_count.get_or_insert(renumbered) < renumbered {
            *sequence =
                AutoIncrementCounter { renumber_count: Some(renumbered), ..AutoIncrementCounter::default() };
        }
    }

    /// Drops all counters, because another instance may have allocated values in the meantime.
    pub(super) fn clear(&self) {
        self.tables.lock().clear();
    }

    fn counter_for_table(&self, table: u32) -> Arc<Mutex<AutoIncrementCounter>> {
        self.tables.lock().entry(table).or_default().clone()
    }

    /// Returns the smallest AUTO_INCREMENT value above `last` that this instance may allocate. On overflow it
    /// returns `u64::MAX`, so that inserts fail with an out-of-range or duplicate-key error.
    fn next_after(&self, last: u64) -> u64 {
        if last < self.offset {
            return self.offset;
        }
        let steps = (last - self.offset) / self.increment + 1;
        steps.checked_mul(self.increment).and_then(|by| by.checked_add(self.offset)).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn skip(counters: &AutoIncrementCounters, reset_count: u64, last: u64) -> (u64, u64) {
        let used = counters.skip_reserved(ReservedIds { table: 1, reset_count, last });
        (used.last_within, used.last)
    }

    #[test]
    fn reservation_of_another_writer_is_skipped_and_learns_of_earlier_values() {
        let counters = AutoIncrementCounters::new(16, 2);
        let generate = || counters.reserve(1, 1, &mut || Ok(0));
        assert_eq!(skip(&counters, 0, 10), (0, 10));
        assert_eq!((generate(), generate()), (Ok(18), Ok(34)));
        assert_eq!(skip(&counters, 0, 30), (18, 34));
        counters.note_explicit(1, 40);
        assert_eq!(skip(&counters, 0, 100), (40, 100));
        assert_eq!(generate(), Ok(114));
        assert_eq!(skip(&counters, 1, 3), (0, 3), "the numbering has been reset");
    }

    #[test]
    fn old_allocations_are_overstated_but_never_forgotten() {
        let counters = AutoIncrementCounters::new(16, 1);
        let values: Vec<u64> =
            (0..200).map(|_| counters.reserve(1, 1, &mut || Ok(0)).expect("a value")).collect();
        for value in &values {
            assert!((*value..=value + 5).contains(&skip(&counters, 0, value + 5).0), "{value}");
        }
        assert_eq!(skip(&counters, 0, values[190] + 5).0, values[190]);
    }

    #[test]
    fn values_follow_the_largest_one_in_use() {
        let auto_increment = AutoIncrementCounters::new(1, 1);
        let mut asked = 0;
        let mut last_used = || {
            asked += 1;
            Ok(41)
        };
        assert_eq!(auto_increment.reserve(7, 3, &mut last_used), Ok(42));
        assert_eq!(auto_increment.reserve(7, 1, &mut last_used), Ok(45));
        auto_increment.advance_to(7, 100);
        auto_increment.advance_to(7, 50);
        assert_eq!(auto_increment.reserve(7, 1, &mut last_used), Ok(101));
        auto_increment.unreserve(7, 42, 3);
        assert_eq!(auto_increment.reserve(7, 2, &mut last_used), Ok(102));
        auto_increment.unreserve(7, 102, 2);
        assert_eq!(auto_increment.reserve(7, 1, &mut last_used), Ok(102));
        assert_eq!(asked, 1);
        auto_increment.clear();
        assert_eq!(auto_increment.reserve(7, 1, &mut || Ok(7)), Ok(8));
    }

    #[test]
    fn counter_resets_once_per_renumbering() {
        let auto_increment = AutoIncrementCounters::new(1, 1);
        // A value from a prepared transaction survives.
        auto_increment.advance_to(7, 50);
        for (renumbered, next) in [(3, 51), (3, 52), (4, 3), (3, 4), (4, 5)] {
            auto_increment.reset_if_renumbered(7, renumbered);
            assert_eq!(auto_increment.reserve(7, 1, &mut || Ok(2)), Ok(next));
        }
    }

    #[test]
    fn consecutive_and_interleaved_values_share_one_counter() {
        let auto_increment = AutoIncrementCounters::new(16, 2);
        assert_eq!(auto_increment.reserve(1, 2, &mut || Ok(0)), Ok(2));
        assert_eq!(auto_increment.reserve_consecutive(1, 20, 5), 19);
        assert_eq!(auto_increment.reserve(1, 1, &mut || Ok(0)), Ok(50));
        assert_eq!(auto_increment.reserve_consecutive(1, 1, 100), 101);
        assert_eq!(auto_increment.reserve_consecutive(1, 3, u64::MAX), u64::MAX);
    }

    #[test]
    fn failed_counter_load_is_retried() {
        let auto_increment = AutoIncrementCounters::new(1, 1);
        assert_eq!(auto_increment.reserve(1, 1, &mut || Err(StoreError::Killed)), Err(StoreError::Killed));
        assert_eq!(auto_increment.reserve(1, 1, &mut || Ok(0)), Ok(1));
    }

    #[test]
    fn multi_master_writers_never_allocate_the_same_value() {
        let (a, b) = (AutoIncrementCounters::new(16, 1), AutoIncrementCounters::new(16, 2));
        assert_eq!(a.reserve(1, 2, &mut || Ok(0)), Ok(1));
        assert_eq!(a.reserve(1, 1, &mut || Ok(0)), Ok(33));
        assert_eq!(b.reserve(1, 1, &mut || Ok(33)), Ok(34));
        b.advance_to(1, 1000);
        assert_eq!(b.reserve(1, 1, &mut || Ok(0)), Ok(1010));
        b.advance_to(1, u64::MAX - 3);
        assert_eq!(b.reserve(1, 1, &mut || Ok(0)), Ok(u64::MAX));
    }
}
