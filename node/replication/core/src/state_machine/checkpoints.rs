//! Decides when a storage node's rows are recent enough for a base backup (`docs/rfcs/0012-base-backups.md`).
//! Such a state, a *checkpoint*, must include every commit that was acknowledged when it was requested.
//!
//! This works like a linearizable read ([`crate::read_index`]): a read quorum of storage nodes reports its
//! transactions, and the row store is ready once it has applied them all. No agreement is needed, and no
//! write waits.

use super::{StorageAction, StorageStateMachine};
use crate::coordinator::Millis;
use crate::injected_bugs::{InjectedBug, is_injected};
use crate::read_index;
use crate::wire::Request;

/// A base backup request fails if the row store has not caught up with all acknowledged commits within this
/// time.
pub(super) const CHECKPOINT_TIMEOUT_MS: Millis = 8_000;

impl StorageStateMachine {
    /// Starts waiting for the row store to include every commit acknowledged so far, for a base backup. The
    /// result is a [`StorageAction::CheckpointReady`] or [`StorageAction::CheckpointFailed`] with this id.
    pub fn request_checkpoint(&mut self, requester: u64) {
        self.checkpoints.enqueue(requester, self.now);
    }

    pub(super) fn poll_checkpoints(&mut self, out: &mut Vec<StorageAction>) {
        if self.checkpoints.is_idle() {
            return;
        }
        if self.is_member()
            && let Some(id) = self.checkpoints.next_round(self.now)
        {
            let (committed, pending) = self.acceptor.committed_and_pending();
            self.checkpoints.on_reply(
                self.disk.id,
                id,
                &read_index::reported_vector(committed, &pending, None),
                self.now,
            );
            let request = Request::ReadIndex { id, holds: None };
            out.extend(
                self.catch_up
                    .members()
                    .into_iter()
                    .map(|peer| StorageAction::SendToPeer(peer, request.clone())),
            );
        }
        let reached = match is_injected(InjectedBug::CheckpointSkipsReadIndex) {
            true => self.checkpoints.expire(Millis::MAX),
            false => self.checkpoints.take_completed(&self.applied).into_iter().flatten().collect(),
        };
        out.extend(reached.into_iter().map(StorageAction::CheckpointReady));
        for requester in self.checkpoints.expire(self.now) {
            let reason = self.vote_refusal_reason().unwrap_or_else(|| {
                "timed out waiting for a read quorum of storage nodes, or for an interrupted commit that no running instance can finish"
                    .to_owned()
            });
            out.push(StorageAction::CheckpointFailed(requester, reason));
        }
    }
}
