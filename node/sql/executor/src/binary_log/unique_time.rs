//! Gives each transaction a time that no other one has, because a MySQL replica keeps nothing else by which a restored
//! cluster could recognize it (`node_binlog_store::CommitMark`). The time changes by some microseconds.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use node_binlog::Origin;

/// Connection IDs are equal modulo this number only on one instance, so the times of two writers never collide.
const INSTANCES_MAX: u64 = 16;
/// A prime, so that the times of one instance use all slots. A slot is reused after a quarter of a second at the earliest.
const SLOTS: usize = 16_381;
const CONNECTION_BITS: u32 = 24;

/// For each remainder of a recent time, its quotient and the connection that has it.
static OWNERS: [AtomicU64; SLOTS] = [const { AtomicU64::new(0) }; SLOTS];

/// Returns whether a time is this connection's.
fn claim(micros: u64, connection: u64) -> bool {
    let (slot, quotient) = (&OWNERS[(micros % SLOTS as u64) as usize], micros / SLOTS as u64);
    let own = quotient << CONNECTION_BITS | (connection % (1 << CONNECTION_BITS));
    let previous =
        slot.try_update(Relaxed, Relaxed, |owner| (owner >> CONNECTION_BITS != quotient).then_some(own));
    previous.is_ok() || previous == Err(own)
}

/// The result is never a whole second, which stands for a time from `SET timestamp`.
pub(super) fn with_unique_time(origin: Origin) -> Origin {
    let connection = u64::from(origin.connection);
    let mut micros = origin.micros - origin.micros % INSTANCES_MAX + connection % INSTANCES_MAX;
    while micros.is_multiple_of(1_000_000) || !claim(micros, connection) {
        micros += INSTANCES_MAX;
    }
    Origin { micros, ..origin }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_that_start_together_get_different_times() {
        let time = |connection| with_unique_time(Origin { micros: 1_000_000, connection }).micros;
        assert_eq!([1, 17, 2, 16, 33].map(time), [1_000_001, 1_000_017, 1_000_002, 1_000_016, 1_000_033]);
    }
}
