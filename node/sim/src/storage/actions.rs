//! What the machine asks for: as `node/storage/src/{driver,join,applier}.rs`, on a simulated disk.

use node_core::ids::{ConnectionId, Outcome, Vector};
use node_core::keeper::{Action, News};
use node_core::membership::Generation;
use node_core::purge::Stage;
use node_core::wire::{FeedItem, Membership, Reply, Request};

use super::{Node, WaitingRead, Work};
use crate::context::Context;
use crate::net::{Body, Event, Letter, MS, Place, end_of};

impl Node {
    pub(super) fn perform(&mut self, context: &mut Context) {
        while let Some(live) = &mut self.live
            && !live.actions.is_empty()
        {
            for action in std::mem::take(&mut live.actions) {
                self.act(action, context);
            }
        }
    }

    fn act(&mut self, action: Action, context: &mut Context) {
        let address = self.address();
        let Some(live) = &mut self.live else { return };
        match action {
            Action::Reply(to, reply) => self.say(to, reply, context),
            Action::Generations(generations) => live.under = generations,
            Action::Fetch(to, id, known) => {
                let commits = known.iter().filter(|(_, outcome)| *outcome == Outcome::Commit);
                let bodies = commits.filter_map(|(txn, _)| self.rows.txn(*txn)).collect();
                self.say(to, Reply::Fetched { id, known, bodies }, context);
            }
            Action::Ask(peer, request) => self.ask(usize::from(peer.0), request, context),
            Action::Write => self.write(context),
            Action::Feed(items) => {
                context.oracle.ordered(self.index, &items);
                live.feed.push(items, self.rows.applied());
                self.feed_subscribers(context);
            }
            Action::Rows => {
                live.rows_queue.extend(live.keeper.logged());
                self.schedule_rows(context);
            }
            Action::Flush => {
                live.flush = true;
                self.schedule_rows(context);
            }
            Action::Free(segment) => self.disk.drop_before(segment),
            Action::Writer(epoch) => live.instances.writer_epoch(epoch),
            Action::SeatsChanged => self.tell_topology(context),
            Action::Piece { record, total, from, bytes } => {
                let upto = self.records.take(record, total, from, &bytes);
                self.push(Work::Pulled { record, upto }, context);
            }
            Action::Become(membership, generation) => {
                (self.membership, self.generation) = (membership, generation);
                if matches!(membership, Membership::Member(_)) {
                    live.instances.formed();
                }
                self.decide(|keeper, node, out| keeper.became(membership, generation, node, out));
            }
            Action::Leave { .. } => context.net.schedule(context.now + 1, Event::NodeLeaves(address)),
            Action::Begin(base) => self.begin_copy(base, context),
            Action::Copy(rows, _) => self.rows.copy(&rows),
            Action::Finish(ordered) => {
                self.rows.end_copy(&ordered);
                context.oracle.purged.join(self.rows.purged());
                live.copied = true;
            }
            Action::Readmit(membership, generation) => self.readmit(membership, generation, context),
            Action::Purge(stage) => {
                self.rows.stage = self.rows.stage.max(stage);
                context.prepared = true;
                context.oracle.purging |= stage == Stage::Active;
            }
            Action::Cut(number) => self.cut(number, context),
            Action::NoCut(number, why) => {
                context.note(|| format!("node {} has no cut {number}: {why}", self.index));
            }
            Action::News(News::Resolved(txn, outcome)) => context.oracle.decided(txn, outcome),
            Action::News(News::Contradicted(txn)) => panic!("{txn} is both committed and aborted"),
            Action::News(news) => context.note(|| format!("node {}: {news:?}", self.index)),
        }
    }

    // ---- the log ----

    fn write(&mut self, context: &mut Context) {
        let address = self.address();
        if self.is_lost() {
            // A disk that joins has no log yet.
            return self.decide(|keeper, node, out| keeper.written(Ok(None), node, out));
        }
        let Some(live) = &mut self.live else { return };
        let begins = live.keeper.renews_log() || self.disk.needs_segment();
        let mut records = if begins { live.keeper.checkpoint() } else { Vec::new() };
        records.extend(live.keeper.pending().iter().cloned());
        match self.disk.write(records, begins, context.now, &mut context.random) {
            Some(takes) => {
                live.writing = true;
                context.net.schedule(context.now + takes, Event::Node(address, Node::written));
            }
            None => {
                context.note(|| format!("node {} cannot write its log", self.index));
                let full = Err("the disk is full".to_owned());
                self.decide(|keeper, node, out| keeper.written(full, node, out));
            }
        }
    }

    // ---- rows ----

    /// Somebody waits for rows.
    pub(super) fn hurry_rows(&mut self, context: &mut Context) {
        let address = self.address();
        let Some(live) = &mut self.live else { return };
        if !live.rows_queue.is_empty() {
            live.apply_scheduled = true;
            context.net.schedule(context.now + 50, Event::Node(address, Node::apply_rows));
        }
    }

    fn schedule_rows(&mut self, context: &mut Context) {
        let address = self.address();
        let Some(live) = &mut self.live else { return };
        if !live.apply_scheduled {
            live.apply_scheduled = true;
            let delay = if live.reads.is_empty() { 10 * MS } else { 100 };
            let delay = if context.now < self.disk.slow_until { delay * 20 } else { delay };
            context.net.schedule(context.now + delay, Event::Node(address, Node::apply_rows));
        }
    }

    /// Applies some of what is queued.
    pub(crate) fn apply_rows(&mut self, context: &mut Context) {
        let address = self.address();
        let Some(live) = &mut self.live else { return };
        live.apply_scheduled = false;
        let count = context.random.between(1, 64).min(live.rows_queue.len() as u64) as usize;
        let items: Vec<FeedItem> = live.rows_queue.drain(..count).collect();
        let low = live.low.clone();
        self.rows.apply(self.records.filled(items, self.rows.applied()), &low);
        assert!(
            live.keeper.acceptor().ordering().ordered().covers(self.rows.applied()),
            "the rows of node {} know more than what is ordered",
            self.index
        );
        if live.rows_queue.is_empty() && std::mem::take(&mut live.flush) || context.random.chance(2) {
            self.rows.persist();
        }
        if !live.rows_queue.is_empty() {
            live.apply_scheduled = true;
            context.net.schedule(context.now + 200, Event::Node(address, Node::apply_rows));
        }
        let applied = self.rows.applied();
        let ready: Vec<WaitingRead> =
            live.reads.extract_if(.., |read| applied.covers(&read.request.at_least)).collect();
        for WaitingRead { from, request, .. } in ready {
            self.answer_read(from, &request, context);
        }
    }

    // ---- a disk that joins ----

    fn begin_copy(&mut self, base: Vector, context: &mut Context) {
        self.rows.begin_copy(&base);
        context.oracle.node_started(self.index, &base);
        let Some(live) = &mut self.live else { return };
        live.rows_queue.clear();
        live.feed.reset(base);
    }

    fn readmit(&mut self, membership: Membership, generation: Generation, context: &mut Context) {
        self.disk.wipe();
        let Some(live) = &mut self.live else { return };
        let checkpoint = live.keeper.checkpoint();
        let written = self.disk.write(checkpoint, true, context.now, &mut context.random);
        let Some(segment) = self.disk.written().filter(|_| written.is_some()) else {
            // Without room for a log the node ends, and begins again.
            return context.net.schedule(context.now + 1, Event::NodeLeaves(self.address()));
        };
        live.keeper.readmitted(membership, generation, segment);
        (self.membership, self.generation) = (membership, generation);
        context.oracle.counts.readmitted += 1;
        context.note(|| format!("node {} is readmitted as disk {}", self.index, generation.number));
    }

    // ---- the network ----

    pub(super) fn say(&self, to: ConnectionId, reply: Reply, context: &mut Context) {
        let Some(live) = &self.live else { return };
        let (to, generation) = end_of(to);
        let (from, under, body) = (self.address(), live.under, Body::Reply(reply));
        context.send(Letter { from, to, generation, under, body });
    }

    pub(super) fn ask(&self, peer: usize, request: Request, context: &mut Context) {
        let (from, to, body) = (self.address(), Place::Node(peer), Body::Request(request));
        context.send(Letter { from, to, generation: 0, under: Default::default(), body });
    }
}
