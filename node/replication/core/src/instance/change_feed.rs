//! Applies decided transactions to an instance's cache, and handles the storage nodes' change feed.

use super::{InstanceAction, InstanceStateMachine, LogLevel, ReplyHandleTypes};
use crate::ids::{StorageId, VersionVector};
use crate::wire::{ChangeFeedItem, Request};

/// Advances `position` past the items.
pub(super) fn advance_past(position: &mut VersionVector, items: &[ChangeFeedItem]) {
    for (writer_slot, to) in items.iter().map(ChangeFeedItem::end_position) {
        position.advance(writer_slot, to);
    }
}

impl<A: ReplyHandleTypes> InstanceStateMachine<A> {
    pub(super) fn apply(&mut self, items: Vec<ChangeFeedItem>, out: &mut Vec<InstanceAction<A>>) {
        advance_past(&mut self.applied, &items);
        // The engine takes a commit in its writer slot for its own, so it must be fenced before it sees a successor's.
        if self
            .writer_state
            .held_stream()
            .is_some_and(|own| self.applied.get(own.writer_slot).epoch > own.epoch)
        {
            self.lose_writer_slot("another instance has written in its place", out);
        }
        match out.last_mut() {
            Some(InstanceAction::Apply(before)) => before.extend(items),
            _ => out.push(InstanceAction::Apply(items)),
        }
    }

    /// Applies items from the feed or from another instance, none of which is applied yet.
    pub(super) fn apply_new_items(&mut self, items: Vec<ChangeFeedItem>, out: &mut Vec<InstanceAction<A>>) {
        let own = self.own_writer_slot();
        self.decisions.on_feed(&items, own);
        self.recent_commits.on_feed(&items, own);
        self.apply(items, out);
        self.links.on_feed_applied(&self.applied);
        let applied = self.applied.clone();
        self.with_coordinator(out, |coordinator| coordinator.on_feed_applied(&applied));
    }

    pub(super) fn apply_feed(
        &mut self,
        mut items: Vec<ChangeFeedItem>,
        low: VersionVector,
        out: &mut Vec<InstanceAction<A>>,
    ) {
        let own = self.own_writer_slot();
        let mine = |item: &&ChangeFeedItem| item.end_position().0 == own;
        self.with_coordinator(out, |coordinator| {
            items.iter().filter(mine).for_each(|item| coordinator.on_own_feed_item(item));
        });
        advance_past(&mut self.feed_position, &items);
        self.direct_commits.on_feed_position(&self.feed_position, self.now);
        items.retain(|item| {
            let (writer_slot, to) = item.end_position();
            self.applied.get(writer_slot) < to
        });
        for item in &items {
            let ChangeFeedItem::Commit(txn) = item else { continue };
            self.applied_unreported = true;
            self.direct.mark_unreported(txn.id.writer_slot);
            if !self.direct_commits.is_waiting(txn.id) {
                self.unconfirm_writer(txn.id.writer_slot);
            }
        }
        self.apply_new_items(items, out);
        out.push(InstanceAction::LowWater(low));
    }

    /// Empties the cache and skips ahead to `at`, because the transactions between the applied position and
    /// `at` are no longer available.
    pub(super) fn reset_feed(
        &mut self,
        node: StorageId,
        at: VersionVector,
        out: &mut Vec<InstanceAction<A>>,
    ) {
        let details = format!("storage node {} resumes replication at position {at}", node.0);
        out.push(InstanceAction::Log(
            LogLevel::Info,
            "this instance fell too far behind to replay the changes that it missed; it is clearing its row cache and continuing from the current data",
            details,
        ));
        self.with_coordinator(out, |coordinator| coordinator.on_feed_reset(&at));
        self.applied.join(&at);
        self.feed_position.join(&at);
        self.direct_commits.on_feed_position(&self.feed_position, self.now);
        at.iter().for_each(|(writer_slot, _)| self.direct.mark_unreported(writer_slot));
        self.links.on_feed_applied(&self.applied);
        (self.snapshots_were_discarded, self.applied_unreported) = (true, true);
        out.push(InstanceAction::Reset(at));
    }

    /// Suspends the change feed to inject replication lag. Does nothing if this instance is the writer, or if
    /// there is no writer, because this instance may then be promoted and must be up to date.
    pub(super) fn suspend_feed(&mut self, out: &mut Vec<InstanceAction<A>>) {
        if self.writer_slot().is_none() && self.current_writer().is_some() {
            let feed = self.links.suspend_feed(self.now);
            out.extend(feed.map(|node| InstanceAction::Send(node, Request::Unsubscribe)));
        }
    }
}
