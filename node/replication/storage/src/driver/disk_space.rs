//! The driver's part in handling a full disk: it measures the disk, and keeps the transactions that do not fit from the
//! state machine.

use std::time::{Duration, Instant};

use node_core::state_machine::DiskSpaceState;
use node_core::wire::{Reply, Request};

use super::StorageDriver;
use crate::accept_log::SEGMENT_BYTES;
use crate::bulk_payloads;
use crate::disk_budget::DiskHeadroom;
use crate::inbox::DriverInput;
use crate::reads::error_chain;

/// How often the disk is measured, unless enough has been written to do so sooner.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How often the data files of large transactions that are no longer in use are deleted.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);
/// These replace the intervals above and [`bulk_payloads::IDLE_TIMEOUT`] while space is low.
const LOW_SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(20);
const LOW_SPACE_SWEEP_INTERVAL: Duration = Duration::from_secs(2);
/// Longer than a writer waits for the other nodes to find room for a payload.
const LOW_SPACE_IDLE_TIMEOUT: Duration = Duration::from_secs(45);

impl StorageDriver {
    pub(super) fn check_disk_if_due(&mut self, now: Instant) {
        let interval = if self.admission.is_space_low() { LOW_SPACE_CHECK_INTERVAL } else { CHECK_INTERVAL };
        if self.disk_checked.is_some_and(|at| now < at + interval) && !self.admission.is_measurement_due() {
            return;
        }
        self.disk_checked = Some(now);
        let applied = self.shared.applied.lock().clone();
        let headroom = self.admission.measure(self.state_machine.acceptor().ordering().ordered(), &applied);
        let full = headroom.available < headroom.reserve || self.shared.budget.is_compaction_overdue();
        let reserve_available = headroom.available_to_commits >= headroom.last_floor()
            && self.shared.stall_reason.lock().is_none();
        let (stage, archived) = (*self.shared.purge_stage.lock(), self.shared.archive.lock().received(now));
        self.state_machine.set_disk_space_state(DiskSpaceState { stage, archived, reserve_available });
        *self.shared.delivered.lock() = self.state_machine.deletable_history_position();
        if full != self.disk_full.is_some() {
            tracing::warn!(full, "this storage node's disk became full or has free space again");
        }
        self.disk_full = full.then(|| self.shared.disk_full_message());
        self.resize_log(headroom);
        self.sweep_payloads(now);
    }

    fn resize_log(&mut self, headroom: DiskHeadroom) {
        let Some(log) = &mut self.log else { return };
        let resized = match headroom.available >= headroom.reserve + SEGMENT_BYTES {
            true => log.reserve_spare_segment().map(|()| true),
            false => log.shrink_spares(),
        };
        match resized {
            Ok(true) => {}
            Ok(false) => self.shared.apply_queue.request_flush(),
            Err(error) => {
                tracing::warn!(error = %error_chain(&error), "cannot prepare a spare write-ahead log file")
            }
        }
    }

    fn sweep_payloads(&mut self, now: Instant) {
        let (interval, idle) = match self.admission.is_space_low() {
            true => (LOW_SPACE_SWEEP_INTERVAL, LOW_SPACE_IDLE_TIMEOUT),
            false => (SWEEP_INTERVAL, bulk_payloads::IDLE_TIMEOUT),
        };
        if self.swept_at + interval <= now {
            self.swept_at = now;
            let referenced = || self.state_machine.acceptor().referenced_payloads();
            self.shared.bulk_payloads.delete_unused_payloads(referenced, idle);
        }
    }

    /// Removes the messages whose transactions do not fit on the disk.
    pub(super) fn admit(&mut self, work: &mut DriverInput) {
        match work {
            DriverInput::Requests { connection, requests } => requests.retain(|request| {
                let is_new = |txn| !self.state_machine.acceptor().has_undecided_state(txn);
                let lacks_payload = |txn| {
                    !self.shared.bulk_payloads.has_payload_for(txn) && self.shared.budget.has_shortage()
                };
                let txn = match request {
                    // Otherwise the writer would wait for this node's vote, and keep sending a payload that does not fit.
                    Request::Propose(txn) if txn.bulk.is_some() && is_new(txn.id) && lacks_payload(txn) => {
                        txn.id
                    }
                    Request::Propose(txn) if is_new(txn.id) && !self.admission.admit_proposal(txn) => txn.id,
                    // A recovery sends `Prepare` first, so this is the second round of a refused proposal.
                    Request::Accept { txn, body: Some(body), .. }
                        if is_new(*txn) && !self.admission.admit_missed(body, false) =>
                    {
                        *txn
                    }
                    Request::Decide { txn, body: Some(body), .. } => {
                        return !is_new(*txn) || self.admission.admit_missed(body, false);
                    }
                    _ => return true,
                };
                let to = self.outgoing.register(connection.clone());
                self.outgoing.add(to, &Reply::Unable { txn, reason: self.shared.disk_full_message() });
                false
            }),
            // A node that copies all rows applies no transactions that could free space, and has no votes to protect.
            DriverInput::Replies { .. } if !self.shared.is_member() => {}
            DriverInput::Replies { replies, .. } => replies.retain_mut(|reply| {
                let Reply::Fetched { bodies, .. } = reply else { return true };
                let fitting = (0..)
                    .zip(&*bodies)
                    .take_while(|(at, body)| self.admission.admit_missed(body, *at == 0))
                    .count();
                // Without any of its bodies, the reply would mean that the peer no longer has the transactions.
                let is_usable = fitting > 0 || bodies.is_empty();
                bodies.truncate(fitting);
                is_usable
            }),
            _ => {}
        }
    }
}
