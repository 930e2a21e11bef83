//! The lifecycle of an instance's writer slot: acquiring it, opening it for writes, losing it, and stepping
//! down.
//!
//! ```text
//! NotHeld ─ fenced and closed by the coordinator ─▶ Opening ─ its start is applied ─▶ Open
//!    ▲                                                 │                               │
//!    └──────────────── a newer epoch, or a step-down ──┴───────────────────────────────┘
//! ```

use super::{InstanceAction, InstanceStateMachine, LogLevel, ReplyHandleTypes, SLOW_MS, SessionResponse};
use crate::coordinator::Millis;
use crate::election::{SINGLE_MASTER_SLOT, WriterLossReason};
use crate::ids::{Epoch, Seq, StreamPosition, TxnStreamId, WriterSlot};
use crate::invariants::{assert_invariant, debug_assert_invariant};
use crate::quorum::ClusterMode;

/// How long to wait for in-flight commits before stepping down anyway.
const STEP_DOWN_TIMEOUT_MS: Millis = 3_000;
/// How long to wait for a read quorum to confirm that the writer slot is released.
const STEP_DOWN_NOTIFY_TIMEOUT_MS: Millis = 500;
/// How long a writer that has stepped down waits before it may campaign again.
const STEP_DOWN_COOLDOWN_MS: Millis = 5_000;
/// How long an instance that has lost its writer slot waits before it may acquire one again.
const LOST_COOLDOWN_MS: Millis = 200;

/// Describes the failover or switchover by which an instance became the writer.
#[derive(Clone, Debug, PartialEq)]
pub struct Takeover {
    /// Name of the previous writer.
    pub from: Option<String>,
    pub reason: WriterLossReason,
    /// Time from detecting the loss of the previous writer to accepting writes.
    pub milliseconds: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) enum WriterSlotPhase {
    #[default]
    NotHeld,
    Opening(TxnStreamId),
    Open(TxnStreamId),
}

/// An instance's local state for its writer slot.
#[derive(Default)]
pub(super) struct WriterState {
    pub(super) phase: WriterSlotPhase,
    /// The highest epoch known to be granted or held.
    highest_epoch: Epoch,
    acquire_after: Millis,
    /// The last epoch whose acquisition was logged. It prevents repeated log lines, because acquiring an
    /// epoch can take many attempts while an old lease expires.
    logged_epoch: Epoch,
    /// When the acquisition started, and when it was last logged as slow.
    acquiring_since: Option<(Millis, Millis)>,
    /// When the loss of the previous writer was detected, that writer's name, and the reason.
    /// `previous_writer_epoch` is the epoch that succeeds that writer.
    previous_writer: Option<(Millis, Option<String>, WriterLossReason)>,
    previous_writer_epoch: Epoch,
    /// Minimum and maximum time without a writer after a loss, to simulate Aurora's failover time.
    pub(super) failover_delay: (Millis, Millis),
    pub(super) takeover: Option<Takeover>,
    /// Whether this process has ever acquired the writer slot.
    has_held: bool,
    /// Set after a permanent step-down.
    retired: bool,
}

impl WriterState {
    pub(super) fn held_stream(&self) -> Option<TxnStreamId> {
        match self.phase {
            WriterSlotPhase::NotHeld => None,
            WriterSlotPhase::Opening(stream) | WriterSlotPhase::Open(stream) => Some(stream),
        }
    }
}

/// A request to step down that is in progress.
pub(super) struct PendingStepDown<H> {
    deadline: Millis,
    permanent: bool,
    /// Number of the heartbeat that announces the release of the writer slot, once it is released.
    release_heartbeat: Option<u64>,
    requester: H,
}

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    /// Returns this instance's writer slot and epoch, if it is ready to accept writes.
    pub fn writer_slot(&self) -> Option<TxnStreamId> {
        match self.writer_state.phase {
            WriterSlotPhase::Open(stream) => Some(stream),
            WriterSlotPhase::NotHeld | WriterSlotPhase::Opening(_) => None,
        }
    }
    pub(super) fn is_acquiring(&self) -> bool {
        self.coordinator.is_acquiring() || matches!(self.writer_state.phase, WriterSlotPhase::Opening(_))
    }
    pub(super) fn own_writer_slot(&self) -> WriterSlot {
        match self.mode() {
            ClusterMode::SingleMaster => SINGLE_MASTER_SLOT,
            ClusterMode::MultiMaster => WriterSlot(self.config.ordinal),
        }
    }

    pub(super) fn poll_writer_slot(&mut self, out: &mut Vec<InstanceAction<A>>) {
        self.warn_if_acquisition_is_slow(out);
        if let WriterSlotPhase::Opening(stream) = self.writer_state.phase {
            let begin = StreamPosition { epoch: stream.epoch, seq: Seq(0) };
            if self.applied.get(stream.writer_slot) >= begin {
                self.open_writer_slot(stream, out);
            }
        }
        let held = self.writer_state.held_stream();
        if let (Some(stream), Some(holder)) = (held, self.election.holder(self.own_writer_slot()))
            && holder.epoch > stream.epoch
            && holder.incarnation != self.config.incarnation
        {
            self.lose_writer_slot("another instance has taken over as the writer", out);
        }
        if held.is_none()
            && !self.coordinator.is_acquiring()
            && !self.writer_state.retired
            && self.now >= self.writer_state.acquire_after
        {
            self.try_acquire_writer_slot(out);
        }
    }

    /// Starts acquiring the writer slot if it is vacant and a write quorum is connected.
    fn try_acquire_writer_slot(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let writer_slot = self.own_writer_slot();
        let next = match self.mode() {
            ClusterMode::SingleMaster => {
                let old_holder = self.election.holder(SINGLE_MASTER_SLOT);
                let Some(epoch) = self.election.campaign(self.now) else { return };
                // Record the previous writer only once per epoch, because the storage nodes may forget that
                // instance during a long failover delay.
                if self.writer_state.failover_delay.1 == 0 || self.writer_state.previous_writer_epoch != epoch
                {
                    let before = old_holder.and_then(|holder| self.election.instance(holder.incarnation));
                    let parting = old_holder.map_or(WriterLossReason::Disconnected, |holder| {
                        self.election.loss_reason(holder.incarnation)
                    });
                    self.writer_state.previous_writer =
                        Some((self.now, before.map(|info| info.name.clone()), parting));
                    self.writer_state.previous_writer_epoch = epoch;
                }
                if self.is_failover_delayed(old_holder.map_or(0, |holder| holder.incarnation.0)) {
                    return;
                }
                epoch
            }
            ClusterMode::MultiMaster if self.is_replaced() => return,
            ClusterMode::MultiMaster => {
                Epoch(self.election.holder(writer_slot).map_or(0, |holder| holder.epoch.0) + 1)
            }
        };
        if self.coordinator.nodes_up() < self.config.quorum.write() || self.links.feed.is_none() {
            return;
        }
        let epoch = next.max(Epoch(self.writer_state.highest_epoch.0 + 1));
        if std::mem::replace(&mut self.writer_state.logged_epoch, epoch) != epoch {
            let details = format!("writer number {}, epoch {}", writer_slot.0, epoch.0);
            out.push(InstanceAction::Log(
                LogLevel::Info,
                "this instance is trying to become a writer",
                details,
            ));
        }
        self.with_coordinator(out, |coordinator| coordinator.acquire_writer_slot(writer_slot, epoch));
        // Send a heartbeat now, so that the nodes learn the new role before the writer slot is opened.
        self.links.expedite_heartbeat();
        self.send_heartbeat_if_due(out);
    }

    /// Returns whether another running process with the same ordinal has taken the writer slot from this one, as
    /// the replacement of a pod on a partitioned node does. If this process took the slot back, the two would keep
    /// fencing each other.
    fn is_replaced(&self) -> bool {
        self.writer_state.has_held
            && self.election.holder(self.own_writer_slot()).is_some_and(|holder| {
                holder.incarnation != self.config.incarnation
                    && !self.election.is_unreachable(holder.incarnation)
            })
    }

    /// Returns whether the simulated failover delay is still running. All candidates compute the same delay,
    /// so the highest-ranked one still campaigns first.
    fn is_failover_delayed(&self, writer: u64) -> bool {
        let (min_ms, max_ms) = self.writer_state.failover_delay;
        let Some((since, Some(_), _)) = &self.writer_state.previous_writer else { return false };
        let chance =
            (writer ^ self.writer_state.previous_writer_epoch.0).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 33;
        max_ms > 0 && self.now.saturating_sub(*since) < min_ms + chance % (max_ms.saturating_sub(min_ms) + 1)
    }

    /// Periodically logs what a slow acquisition of the writer slot is waiting for.
    fn warn_if_acquisition_is_slow(&mut self, out: &mut Vec<InstanceAction<A>>) {
        if !self.is_acquiring() {
            self.writer_state.acquiring_since = None;
            return;
        }
        let (since, last_warned) = *self.writer_state.acquiring_since.get_or_insert((self.now, self.now));
        if self.now.saturating_sub(last_warned) >= SLOW_MS {
            self.writer_state.acquiring_since = Some((since, self.now));
            let details = format!("for {} s; {}", (self.now - since) / 1000, self.describe());
            out.push(InstanceAction::Log(LogLevel::Warn, "this instance is taking a long time to become a writer; check that the storage nodes are reachable", details));
        }
    }

    pub(super) fn on_writer_slot_acquired(&mut self, stream: TxnStreamId) {
        assert_invariant!(
            self.writer_state.held_stream().is_none(),
            "an instance holds one epoch at a time: it has acquired {stream:?} in the phase {:?}",
            self.writer_state.phase
        );
        debug_assert_invariant!(
            stream.epoch > self.writer_state.highest_epoch,
            "an election chooses an epoch above all known ones: {stream:?} follows {:?}",
            self.writer_state.highest_epoch
        );
        self.links.on_writer_slot_acquired(stream.epoch);
        self.writer_state.phase = WriterSlotPhase::Opening(stream);
        self.writer_state.has_held = true;
    }

    /// Schedules a retry after another instance prevented the acquisition of the writer slot. The delay is
    /// random, to avoid colliding with that instance again.
    pub(super) fn on_acquire_failed(&mut self, granted: Epoch) {
        self.writer_state.highest_epoch = self.writer_state.highest_epoch.max(granted);
        self.writer_state.acquire_after = self.now + 10 + self.jitter() % 40;
    }

    fn open_writer_slot(&mut self, stream: TxnStreamId, out: &mut Vec<InstanceAction<A>>) {
        self.writer_state.phase = WriterSlotPhase::Open(stream);
        self.writer_state.highest_epoch = self.writer_state.highest_epoch.max(stream.epoch);
        if let Some((since, from, reason)) = self.writer_state.previous_writer.take() {
            let milliseconds = self.now.saturating_sub(since);
            self.writer_state.takeover = Some(Takeover { from, reason, milliseconds });
        }
        let details = format!("writer number {}, epoch {}", stream.writer_slot.0, stream.epoch.0);
        out.push(InstanceAction::Log(
            LogLevel::Info,
            "this instance acquired the writer role and accepts writes",
            details,
        ));
        self.publish_writer_lease(out);
        out.push(InstanceAction::WriterSlot(Some(stream)));
    }

    pub(super) fn lose_writer_slot(&mut self, reason: &str, out: &mut Vec<InstanceAction<A>>) {
        if self.writer_state.held_stream().is_none() {
            return;
        }
        out.push(InstanceAction::Log(
            LogLevel::Info,
            "this instance lost the writer role and no longer accepts writes",
            reason.to_owned(),
        ));
        self.writer_state.phase = WriterSlotPhase::NotHeld;
        self.writer_state.acquire_after = self.now + LOST_COOLDOWN_MS;
        self.coordinator.step_down();
        out.push(InstanceAction::WriterSlot(None));
        self.publish_writer_lease(out);
    }

    /// Publishes until when reads may be served, if that has changed. Only a single-master writer needs this
    /// lease.
    pub(super) fn publish_writer_lease(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let needed = self.mode() == ClusterMode::SingleMaster && self.writer_slot().is_some();
        let until = if needed { self.links.lease.valid_until().unwrap_or(0) } else { Millis::MAX };
        if until != self.reads_until {
            self.reads_until = until;
            out.push(InstanceAction::ReadsUntil(until));
        }
    }

    // ---- stepping down ----

    pub(super) fn begin_step_down(&mut self, permanent: bool, requester: A::StepDown) {
        let deadline = self.now + STEP_DOWN_TIMEOUT_MS;
        self.step_downs.push(PendingStepDown { deadline, permanent, release_heartbeat: None, requester });
    }
    pub(super) fn on_successor_announced(&mut self, me: bool) {
        match me {
            // This instance is the named successor, so it may campaign immediately, even if it stepped down
            // recently.
            true => self.writer_state.acquire_after = self.now,
            false => self.election.defer_to_successor(self.now),
        }
    }
    /// Returns whether a step-down is waiting for in-flight commits, so that nothing new may be proposed.
    pub(super) fn is_draining(&self) -> bool {
        self.step_downs.iter().any(|step_down| step_down.release_heartbeat.is_none())
    }

    pub(super) fn poll_step_downs(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let done = self.coordinator.in_flight() == 0
            && self.commits.parked.is_empty()
            && self.awaiting_readers.waiting.is_empty();
        for mut step_down in std::mem::take(&mut self.step_downs) {
            let late = self.now >= step_down.deadline;
            match step_down.release_heartbeat {
                None if done || late => {
                    self.writer_state.retired |= step_down.permanent;
                    self.lose_writer_slot("stepped down on request", out);
                    // Also abandon an acquisition that is in progress.
                    self.coordinator.step_down();
                    // Storage nodes learn from this heartbeat that the writer slot is free, and notify the
                    // other instances. This instance waits so that they can campaign first.
                    self.writer_state.acquire_after = self.now + STEP_DOWN_COOLDOWN_MS;
                    self.links.expedite_heartbeat();
                    self.send_heartbeat_if_due(out);
                    step_down.release_heartbeat = Some(self.links.newest_beat);
                    step_down.deadline = self.now + STEP_DOWN_NOTIFY_TIMEOUT_MS;
                    self.step_downs.push(step_down);
                }
                // Wait for confirmation: if the process exited earlier, the other instances would treat the
                // step-down as a crash.
                Some(beat) if late || self.links.heartbeat_ack_count(beat) >= self.config.quorum.read() => {
                    out.push(InstanceAction::Respond(SessionResponse::StepDown(step_down.requester)));
                }
                None | Some(_) => self.step_downs.push(step_down),
            }
        }
    }
}
