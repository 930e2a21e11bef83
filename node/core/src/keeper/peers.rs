//! What a storage node has to do with the others: what it missed, forming a volume, leaving it, and joining again.

use super::{Action, Keeper, News, Node};
use crate::acceptor;
use crate::catch_up;
use crate::ids::{RecordId, StorageId};
use crate::join::{self, Around, Begin, Join};
use crate::membership::{self, Generation};
use crate::present;
use crate::wire::{Membership, Reply, Request};

impl Keeper {
    /// Another storage node answers, or tells of the disks.
    pub fn reply(&mut self, peer: StorageId, reply: Reply, node: &mut dyn Node, out: &mut Vec<Action>) {
        let reply = match self.join.is_some() {
            true => self.join(node, out, |join, around| join.reply(peer, reply, around)).flatten(),
            false => Some(reply),
        };
        let Some(reply) = reply else { return };
        match reply {
            Reply::Generations(generations) if self.is_member() && self.log.failed.is_none() => {
                self.handle(None, Request::Generations(generations), node, out);
            }
            Reply::StatusIs { membership, settled, durable, closings, seats: _ } => {
                self.catch_up.status(peer, membership, settled, durable);
                if let Some(everywhere) = self.catch_up.durable_everywhere(&self.durable)
                    && self.is_member()
                {
                    self.acceptor.ordering.forget(&everywhere);
                }
                if let (Membership::Member(own), Membership::Member(theirs)) =
                    (self.disk.membership, membership)
                    && own != theirs
                {
                    out.push(Action::News(News::Stranger(peer)));
                }
                if catch_up::takes_closings(self.disk.membership, self.follows(), membership) {
                    for closing in closings {
                        self.handle(None, Request::Activated(closing), node, out);
                    }
                }
            }
            Reply::PurgeStatus(status) => self.take_purge_status(peer, status, node, out),
            Reply::Fetched { id, known, bodies } => {
                let (decisions, barren) = self.catch_up.fetched(peer, id, known, bodies, self.now);
                if barren {
                    out.push(Action::News(News::Barren(peer)));
                }
                if self.is_member() || self.follows() {
                    out.push(Action::News(News::Fetched(decisions.len())));
                    for decision in decisions {
                        self.handle(None, decision, node, out);
                    }
                }
            }
            Reply::Index { id, committed, pending, .. } => {
                self.cuts.answered(peer, id, &present::named(committed, &pending, None), self.now);
            }
            Reply::Piece { record, total, from, bytes } => {
                out.push(Action::Piece { record, total, from, bytes });
            }
            Reply::Unheld { record, .. } => {
                self.acceptor.not_found(record);
                self.catch_up.pull_failed(peer);
            }
            _ => {}
        }
    }
    /// The connection to another storage node is gone.
    pub fn peer_down(&mut self, peer: StorageId, node: &mut dyn Node, out: &mut Vec<Action>) {
        self.catch_up.down(peer);
        self.purge_peers.set(peer, None);
        self.join(node, out, |join, around| join.peer_down(peer, around));
    }
    /// So much of a bulk record that a peer was asked for is here now.
    pub fn pulled(&mut self, record: RecordId, upto: u64, node: &mut dyn Node, out: &mut Vec<Action>) {
        if let Some((peer, next)) = self.catch_up.pulled(record, upto, self.now)
            && self.acceptor.wanted(node.rows()).is_some_and(|(wanted, _)| wanted == record)
        {
            out.push(Action::Ask(peer, next));
        }
    }

    /// Asks a peer for what was missed, one question at a time.
    pub(super) fn fetch(&mut self, node: &mut dyn Node, out: &mut Vec<Action>) {
        // What cannot be kept is not asked for. A node that has too much undecided asks: what it lacks are decisions.
        let takes = self.follows() || self.is_member() && self.trouble.is_none();
        if self.log.failed.is_some() || !takes {
            return;
        }
        let question = match self.acceptor.wanted(node.rows()) {
            // What names it is of no use before.
            Some((record, held)) => self.catch_up.next_pull(record, held, self.now),
            None => self.catch_up.next_fetch(self.acceptor.ordering(), self.now),
        };
        out.extend(question.map(|(peer, request)| Action::Ask(peer, request)));
    }

    // ---- membership ----

    /// What the node becomes by what the others say they are, while the volume forms.
    pub(super) fn form(&self) -> Option<Action> {
        let own = self.disk.membership;
        if let Membership::Member(_) | Membership::Lost(_) = own {
            return None;
        }
        let (others, alike) = (self.catch_up.memberships(), self.catch_up.begin_at(&self.durable));
        let next = membership::next(own, self.disk.id, &others, alike, self.disk.name)?;
        Some(Action::Become(next, self.disk.generation))
    }
    /// [`Action::Become`] is durable.
    pub fn became(
        &mut self,
        membership: Membership,
        generation: Generation,
        node: &mut dyn Node,
        out: &mut Vec<Action>,
    ) {
        self.disk.membership = membership;
        let joins = self.join(node, out, |join, around| join.announced(generation, around));
        if let (None, Membership::Lost(_)) = (joins, membership) {
            self.join = Some(self.begin_join());
        }
    }
    /// Leaves if another disk has this node's number, or if what was missed is recorded nowhere any more while
    /// the others can do without this node.
    pub(super) fn leave(&mut self) -> Option<Action> {
        let behind = self.catch_up.behind_for_good(self.acceptor.ordering(), self.now);
        let Membership::Member(volume) = self.disk.membership else { return None };
        let current = self.acceptor.generations().get(self.disk.id);
        let reason = if current != self.disk.generation {
            format!("disk {} of storage node {} has taken its place", current.number, self.disk.id.0)
        } else if behind {
            "what this storage node missed is no longer recorded by the others".to_owned()
        } else {
            return None;
        };
        Some(Action::Leave { membership: Membership::Lost(volume), reason })
    }

    // ---- a disk that joins ----

    /// Whether this is a disk that joins and takes what is decided, though it does not vote.
    fn follows(&self) -> bool {
        self.join.as_ref().is_some_and(Join::follows)
    }
    pub(super) fn begin_join(&self) -> Join {
        let (quorum, limits) = (self.acceptor.quorum, self.limits.join);
        Join::new(self.disk.id, quorum, self.disk.run, self.disk.generation, self.disk.name, limits)
    }
    /// Lets the disk that joins do something, if this is one, and does what it wants.
    pub(super) fn join<R>(
        &mut self,
        node: &mut dyn Node,
        out: &mut Vec<Action>,
        act: impl FnOnce(&mut Join, Around) -> R,
    ) -> Option<R> {
        let join = self.join.as_mut()?;
        let around = Around {
            now: self.now,
            ordering: self.acceptor.ordering(),
            peers: &self.catch_up,
            applied: &self.applied,
            released: self.unlogged.is_empty(),
        };
        let result = act(join, around);
        for action in std::mem::take(&mut join.out) {
            match action {
                join::Action::Node(action) => out.push(action),
                join::Action::Begin(begin) => self.begin_copy(*begin, node, out),
                join::Action::Take(request) => self.handle(None, request, node, out),
            }
        }
        Some(result)
    }
    fn begin_copy(&mut self, begin: Begin, node: &mut dyn Node, out: &mut Vec<Action>) {
        out.push(Action::News(News::Copying(begin.from)));
        self.applied = begin.checkpoint.ordered.clone();
        out.push(Action::Begin(self.applied.clone()));
        self.forget_pending();
        let mut actions = Vec::new();
        self.acceptor.install(begin, node.rows(), &mut actions);
        for action in actions {
            if let acceptor::Action::Feed(items) = action {
                self.feed(items, out);
            }
        }
        out.push(Action::Writer(self.writer_epoch()));
        out.push(Action::SeatsChanged);
    }
    /// What is not yet in the log never will be.
    fn forget_pending(&mut self) {
        self.log.clear();
        self.unlogged.clear();
        self.logged.clear();
    }
    /// What was copied is durable.
    pub fn copied(&mut self, node: &mut dyn Node, out: &mut Vec<Action>) {
        self.join(node, out, Join::durable);
    }
    /// [`Action::Readmit`] is done, and the new log's segment is this one.
    pub fn readmitted(&mut self, membership: Membership, generation: Generation, segment: u64) {
        (self.disk.membership, self.disk.generation, self.disk.damage) = (membership, generation, None);
        self.join = None;
        self.forget_pending();
        self.log.segments = [(segment, self.acceptor.ordering().ordered().clone())].into();
    }
}
