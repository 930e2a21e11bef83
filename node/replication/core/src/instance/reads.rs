//! Drives an instance's read indexes, read leases and block reads.

use super::{CommitError, InstanceAction, InstanceStateMachine, LogLevel, ReplyHandleTypes, SessionResponse};
use crate::ids::StorageId;
use crate::quorum::ClusterMode;
use crate::wire::{Request, RowBlock, SNAPSHOT_TOO_OLD};

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    pub(super) fn poll_read_index(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let now = self.now;
        // A replica serves no client until its first probe has completed.
        if self.mode() == ClusterMode::SingleMaster && self.lag_us.is_none() && self.can_follow() {
            self.read_index.expedite_probe();
        }
        if (self.writer_slot().is_none() || self.mode() == ClusterMode::MultiMaster)
            && self.read_index.start_probe_if_due(now)
        {
            self.probe_started = self.time;
        }
        if let Some(id) = self.read_index.next_round(now) {
            let holds = self.writer_slot().map(|stream| (stream.writer_slot, stream.epoch));
            self.links.read_leases.on_request_sent(id, now);
            out.push(InstanceAction::Broadcast(Request::ReadIndex { id, holds }));
        }
        for requester in self.read_index.take_completed(&self.applied) {
            match requester {
                Some(requester) => {
                    out.push(InstanceAction::Respond(SessionResponse::ReadIndex(
                        requester,
                        Ok(self.applied.clone()),
                    )));
                }
                None => {
                    let lag = self.time.saturating_sub(self.probe_started).as_micros();
                    self.lag_us = Some(u64::try_from(lag).unwrap_or(u64::MAX));
                }
            }
        }
        for txn in self.read_index.txns_to_recover(&self.applied, now) {
            self.recover_blocking_txn(txn, out);
        }
        for (target, missing) in self.read_index.overdue_read_indexes(&self.applied, now) {
            let details =
                format!("target {target}, first missing transaction {missing:?}; {}", self.describe());
            out.push(InstanceAction::Log(
                LogLevel::Warn,
                "a read has been waiting a long time for this instance to apply the latest commits",
                details,
            ));
        }
        for requester in self.read_index.expire(now) {
            let reason = match self.coordinator.nodes_up() {
                up if up < self.config.quorum.read() => {
                    "timed out waiting for a read quorum of storage nodes"
                }
                up if up < self.config.quorum.write() => {
                    "the read must wait for an undecided commit, and deciding it needs a write quorum"
                }
                _ => "timed out waiting for the latest commits",
            }
            .to_owned();
            out.push(InstanceAction::Respond(SessionResponse::ReadIndex(requester, Err(reason))));
        }
    }

    /// Acknowledges the commits that are now visible on every instance that holds a read lease.
    pub(super) fn acknowledge_visible_commits(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let seen = self.awaiting_readers.take_visible(self.now).into_iter();
        out.extend(
            seen.map(|(txn, requester)| InstanceAction::Respond(SessionResponse::Commit(requester, Ok(txn)))),
        );
    }

    pub(super) fn poll_read_leases(&mut self, out: &mut Vec<InstanceAction<A>>) {
        if self.mode() == ClusterMode::SingleMaster {
            return;
        }
        self.publish_read_lease(out);
        if std::mem::take(&mut self.applied_unreported)
            && let Some(node) = self.links.feed
        {
            out.push(InstanceAction::Send(node, Request::Applied(self.applied.clone())));
        }
        if let Some(query) = self.awaiting_readers.next_query(self.now) {
            // While a relay collects the readers' reports, one late reader makes all of them look late.
            if !self.take_over_distribution(|_| true, out) {
                self.unconfirm_links(|machine, reader, _| machine.awaiting_readers.is_lagging(reader));
            }
            out.push(InstanceAction::Broadcast(query));
        }
        for requester in self.awaiting_readers.expire(self.now) {
            let reason =
                "the transaction is committed but may not be visible on every instance yet".to_owned();
            out.push(InstanceAction::Respond(SessionResponse::Commit(
                requester,
                Err(CommitError::Unknown(reason)),
            )));
        }
    }

    /// Publishes the expiry of the multi-master read lease if it has changed.
    pub(super) fn publish_read_lease(&mut self, out: &mut Vec<InstanceAction<A>>) {
        let until = self.links.read_leases.valid_until(&self.applied);
        if until != self.read_lease_until {
            self.read_lease_until = until;
            out.push(InstanceAction::ReadLeaseUntil(until));
        }
    }

    pub(super) fn send_block_read(&mut self, id: u64, out: &mut Vec<InstanceAction<A>>) {
        let next = self.blocks.next_request(
            id,
            |last| self.links.next_node_for_read(last, self.now),
            &self.low,
            self.now,
        );
        if let Some((node, request)) = next {
            out.push(InstanceAction::Send(node, Request::Read(request)));
        }
    }

    pub(super) fn on_blocks(&mut self, blocks: Vec<RowBlock>, out: &mut Vec<InstanceAction<A>>) {
        if let Some(reader) = blocks.first().and_then(|first| self.blocks.complete(first.id)) {
            out.push(InstanceAction::Respond(SessionResponse::BlockRead(reader, Ok(blocks))));
        }
    }

    pub(super) fn poll_block_reads(&mut self, out: &mut Vec<InstanceAction<A>>) {
        for reader in self.blocks.expire(self.now) {
            let reason = self.refusals.last.clone();
            let reason = reason
                .unwrap_or_else(|| "timed out waiting for a storage node to return the rows".to_owned());
            out.push(InstanceAction::Respond(SessionResponse::BlockRead(reader, Err(reason))));
        }
        if std::mem::take(&mut self.snapshots_were_discarded) {
            // Resend the refused reads, because they asked for snapshots that no longer exist.
            for id in self.blocks.refused_reads() {
                self.send_block_read(id, out);
            }
        }
        for (id, late) in self.blocks.due_for_retry(self.now) {
            if let Some(node) = late {
                self.links.mark_slow(node, self.now);
            }
            self.send_block_read(id, out);
        }
    }

    /// Every read names the instance's oldest snapshot, so one that storage cannot serve must end.
    pub(super) fn on_block_read_refused(
        &mut self,
        node: StorageId,
        id: u64,
        reason: String,
        out: &mut Vec<InstanceAction<A>>,
    ) {
        let Some(retry) = self.blocks.on_refused(id) else { return };
        if reason == SNAPSHOT_TOO_OLD
            && let Some(snapshot) = self.blocks.on_snapshot_too_old(id, node, self.links.live_nodes(0))
            && !snapshot.covers(&self.applied)
        {
            out.push(InstanceAction::ExpireSnapshots(snapshot.clone()));
            self.snapshots_were_discarded = true;
        } else if retry {
            self.send_block_read(id, out);
        }
        self.refusals.last = Some(reason);
    }
}
