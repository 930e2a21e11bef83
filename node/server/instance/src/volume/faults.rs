//! Fault injection for `ALTER SYSTEM SIMULATE …`, applied on this instance.
//!
//! Time is divided into slices, and a 30 % fault is active in 30 of 100 slices. During such a slice, a
//! storage node with a failed disk is disconnected, a congested one responds late, and a failed replica stops
//! applying replicated transactions.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::ids::{Height, StorageId, VersionVector};
use node_core::instance::SessionRequest;
use node_core::wire::{BlockRequest, RowBlock};
use node_locks::Mutex;
use node_sql_catalog::replica_fault::decode_replica_fault;
use node_sql_types::faults::{DiskFault, ReplicaFault};
use node_store_api::keys::key_after;
use node_tables::catalog_rows::replica_fault_key;
use tracing::warn;

use super::SessionChannels;

type BlockReceiver = Receiver<Result<Vec<RowBlock>, String>>;

const DISK_SLICE: Duration = Duration::from_millis(100);
const REPLICA_POLL_INTERVAL: Duration = Duration::from_millis(100);
const REPLICA_SLICE: Duration = Duration::from_secs(1);

/// An injected fault, with a random value that is stable within each time slice.
struct ActiveFault<F> {
    fault: F,
    began: Instant,
    hasher: RandomState,
}

impl<F> ActiveFault<F> {
    fn new(fault: F) -> ActiveFault<F> {
        ActiveFault { fault, began: Instant::now(), hasher: RandomState::new() }
    }
    /// Returns the current time slice's random number, from 0 to 1.
    fn random_fraction(&self, slice: Duration, of: u8) -> f64 {
        let slice = self.began.elapsed().as_millis() / slice.as_millis();
        self.hasher.hash_one((slice, of)) as f64 / u64::MAX as f64
    }
}

/// The current effect of a disk fault on a storage node.
#[derive(Debug, PartialEq)]
pub(super) enum DiskFaultEffect {
    Fails,
    Delayed(Duration),
}

/// The injected disk fault. A new fault replaces the previous one.
#[derive(Clone, Default)]
pub(crate) struct DiskFaults(Arc<Mutex<Option<ActiveFault<DiskFault>>>>);

impl DiskFaults {
    pub(crate) fn inject(&self, fault: DiskFault) {
        *self.0.lock() = Some(ActiveFault::new(fault));
    }
    pub(crate) fn clear(&self) {
        *self.0.lock() = None;
    }
    /// Returns whether a fault is in progress.
    pub(super) fn is_active(&self) -> bool {
        self.0.lock().as_ref().is_some_and(|active| active.began.elapsed() < active.fault.duration)
    }
    /// Returns the fault's effect on this node in the current time slice.
    pub(super) fn current_effect(&self, node: StorageId) -> Option<DiskFaultEffect> {
        let mut current = self.0.lock();
        current.take_if(|active| active.began.elapsed() >= active.fault.duration);
        let active = current.as_ref()?;
        let fault = &active.fault;
        let is_target = fault.node.is_none_or(|is_target| is_target == u64::from(node.0));
        let random_fraction = active.random_fraction(DISK_SLICE, node.0);
        (is_target && random_fraction < fault.fraction).then(|| match fault.delay {
            None => DiskFaultEffect::Fails,
            // The random number is below the fault's probability. Rescale it to the range from 0 to 1, and
            // reuse it to pick the delay.
            Some((min, max)) => {
                DiskFaultEffect::Delayed(min + (max - min).mul_f64(random_fraction / fault.fraction))
            }
        })
    }
}

/// The fault injected into this replica, if any.
#[derive(Default)]
pub(super) struct ReplicaFaults {
    active: Option<ActiveFault<ReplicaFault>>,
    /// The version of the last catalog row that was read.
    version: Height,
    /// The last read of that row from storage, and when it began.
    poll: Option<(Instant, BlockReceiver)>,
}

impl ReplicaFaults {
    /// Follows a version of the catalog row that requests a fault. A request for another replica changes nothing.
    pub(super) fn on_row(&mut self, version: Height, value: Option<&Bytes>, name: &str) {
        if version <= self.version {
            return;
        }
        self.version = version;
        let fault = value.and_then(decode_replica_fault);
        if fault.as_ref().and_then(|fault| fault.replica.as_ref()).is_none_or(|target| target == name) {
            warn!(?fault, "ALTER SYSTEM has changed the simulated failure of this replica");
            (self.active, self.poll) = (fault.map(ActiveFault::new), None);
        }
    }

    /// Returns a request for the row if one is due. The suspended feed cannot deliver the end of the fault.
    pub(super) fn poll(
        &mut self,
        applied: &VersionVector,
        name: &str,
    ) -> Option<SessionRequest<SessionChannels>> {
        self.active.as_ref()?;
        if let Some((began, response)) = &self.poll {
            match response.try_recv() {
                Ok(Ok(blocks)) => match blocks
                    .iter()
                    .flat_map(|block| block.rows.to_vec())
                    .flat_map(|row| row.versions)
                    .next()
                {
                    Some(row) => self.on_row(row.ver.height, row.value.as_ref(), name),
                    None => self.active = None,
                },
                Err(TryRecvError::Disconnected) if began.elapsed() >= REPLICA_POLL_INTERVAL => {
                    self.poll = None
                }
                Ok(Err(_)) | Err(_) => {}
            }
            if self.poll.is_some() {
                return None;
            }
        }
        let ((sender, response), start) = (sync_channel(1), replica_fault_key());
        self.poll = Some((Instant::now(), response));
        let request = BlockRequest {
            id: 0,
            end: Some(key_after(&start)),
            start,
            reverse: false,
            bytes_max: u32::MAX,
            from: applied.clone(),
            newest: true,
            more: Vec::new(),
            at_least: applied.clone(),
        };
        Some(SessionRequest::BlockRead(request, sender))
    }

    /// Returns whether the replica simulates a failure, by not applying replicated transactions, in the
    /// current time slice.
    pub(super) fn is_failing(&mut self) -> bool {
        self.active.take_if(|active| active.began.elapsed() >= active.fault.duration);
        self.active
            .as_ref()
            .is_some_and(|active| active.random_fraction(REPLICA_SLICE, 0) < active.fault.fraction)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(share: f64, node: Option<u64>, delay: Option<(Duration, Duration)>) -> DiskFault {
        DiskFault { fraction: share, node, delay, duration: Duration::from_secs(60) }
    }

    #[test]
    fn disk_fault_lasts_for_the_requested_duration() {
        let disks = DiskFaults::default();
        let troubles = || [0, 1].map(|node| disks.current_effect(StorageId(node)));
        assert_eq!(troubles(), [None, None]);
        disks.inject(fault(1.0, Some(1), None));
        assert_eq!(troubles(), [None, Some(DiskFaultEffect::Fails)]);
        disks.inject(fault(0.0, None, None));
        assert_eq!(troubles(), [None, None]);
        disks.inject(DiskFault { duration: Duration::ZERO, ..fault(1.0, None, None) });
        assert_eq!(troubles(), [None, None]);
    }

    #[test]
    fn congestion_delay_is_within_the_requested_range() {
        let disks = DiskFaults::default();
        let (min, max) = (Duration::from_millis(5), Duration::from_millis(10));
        disks.inject(fault(1.0, None, Some((min, max))));
        for node in 0..6 {
            let Some(DiskFaultEffect::Delayed(time)) = disks.current_effect(StorageId(node)) else {
                panic!("it is late")
            };
            assert!((min..=max).contains(&time));
        }
    }

    #[test]
    fn thirty_percent_fault_affects_thirty_percent_of_time_slices() {
        let active = ActiveFault::new(());
        let tossed = (0..=u8::MAX).filter(|of| active.random_fraction(DISK_SLICE, *of) < 0.3).count();
        assert!((38..=115).contains(&tossed), "{tossed} of 256");
    }
}
