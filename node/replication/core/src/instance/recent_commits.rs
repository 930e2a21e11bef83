//! The other writers' most recent commits, with which an instance recognises a stale proposal before it
//! costs every storage node a log write.
//!
//! The check only saves work. The storage nodes reject the stale proposals that it misses.

use std::collections::VecDeque;

use crate::coordinator::Proposal;
use crate::feed::txn_bytes;
use crate::ids::{KeyVersion, WriterSlot};
use crate::parent_checks::is_parent_check;
use crate::purge::is_purge_floor_version;
use crate::txn::{SharedTxn, Write};
use crate::wire::ChangeFeedItem;

const COMMITS_MAX: usize = 128;
const BYTES_MAX: usize = 256 << 10;

#[derive(Default)]
pub(super) struct RecentCommits {
    /// The commits with their sizes, oldest first.
    txns: VecDeque<(SharedTxn, usize)>,
    bytes: usize,
}

impl RecentCommits {
    pub(super) fn on_feed(&mut self, items: &[ChangeFeedItem], own: WriterSlot) {
        for item in items {
            if let ChangeFeedItem::Commit(txn) = item
                && txn.id.writer_slot != own
            {
                let bytes = txn_bytes(txn);
                self.bytes += bytes;
                self.txns.push_back((txn.clone(), bytes));
            }
        }
        while (self.txns.len() > COMMITS_MAX || self.bytes > BYTES_MAX)
            && let Some((_, bytes)) = self.txns.pop_front()
        {
            self.bytes -= bytes;
        }
    }
    /// Returns whether a commit has replaced a version that the proposal writes over or checks.
    pub(super) fn is_stale(&self, proposal: &Proposal) -> bool {
        let mut unseen = self.txns.iter().filter(|(txn, _)| !proposal.deps.sees(txn.id));
        unseen.any(|(txn, _)| txn.writes.iter().any(|write| replaces_base(write, proposal)))
    }
}

fn replaces_base(committed: &Write, Proposal { writes, checks, .. }: &Proposal) -> bool {
    let is_older = |base: Option<KeyVersion>| {
        is_purge_floor_version(base) || base.is_none_or(|base| base.height < committed.height())
    };
    let write = writes.binary_search_by(|write| write.key.cmp(&committed.key));
    let check = checks.binary_search_by(|check| check.key.cmp(&committed.key));
    let is_parent_update = |base| is_parent_check(base) && committed.value.is_some();
    write.is_ok_and(|index| is_older(writes[index].base))
        || check.is_ok_and(|index| is_older(checks[index].base) && !is_parent_update(checks[index].base))
}
