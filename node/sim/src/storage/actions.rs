//! Performs the actions of the storage state machine on a simulated disk, as `node-storage` does on a real
//! one.

use node_core::ids::{ConnectionId, TxnOutcome, VersionVector};
use node_core::membership::DiskGeneration;
use node_core::purge::PurgeStage;
use node_core::state_machine::{StorageAction, StorageLogEvent};
use node_core::wire::{ChangeFeedItem, Membership, Reply, Request};

use super::{DeferredBlockRead, SimStorageNode, StorageTask};
use crate::context::SimContext;
use crate::net::{Envelope, MS, MessageBody, ProcessId, SimEvent, decode_connection_id};

impl SimStorageNode {
    pub(super) fn perform_actions(&mut self, context: &mut SimContext) {
        while let Some(live) = &mut self.live
            && !live.actions.is_empty()
        {
            for action in std::mem::take(&mut live.actions) {
                self.perform_action(action, context);
            }
        }
    }

    fn perform_action(&mut self, action: StorageAction, context: &mut SimContext) {
        let incarnation_id = self.incarnation_id();
        let Some(live) = &mut self.live else { return };
        match action {
            StorageAction::Reply(to, reply) | StorageAction::Notify(to, reply) => {
                self.send_reply(to, reply, context)
            }
            StorageAction::Generations(generations) => live.disk_generations = generations,
            StorageAction::Fetch(to, id, known) => {
                let commits = known.iter().filter(|(_, outcome)| *outcome == TxnOutcome::Commit);
                let bodies = commits.filter_map(|(txn, _)| self.rows.txn(*txn)).collect();
                self.send_reply(to, Reply::Fetched { id, known, bodies }, context);
            }
            StorageAction::SendToPeer(peer, request) => {
                self.send_to_peer(usize::from(peer.0), request, context)
            }
            StorageAction::WriteLog => self.write_log(context),
            StorageAction::Feed(items) => {
                context.oracle.check_feed_order(self.index, &items);
                live.feed.push(items, self.rows.applied());
                self.send_feed_to_subscribers(context);
            }
            StorageAction::ApplyToRows => {
                live.rows_queue.extend(live.state_machine.logged());
                self.schedule_row_apply(context);
            }
            StorageAction::FlushRows => {
                live.flush = true;
                self.schedule_row_apply(context);
            }
            StorageAction::DeleteSegmentsBefore(segment) => self.disk.delete_segments_before(segment),
            StorageAction::SetWriterEpoch(epoch) => live.instances.set_writer_epoch(epoch),
            StorageAction::WriterSlotsChanged => self.broadcast_topology(context),
            StorageAction::StoreFragment { record, total, from, bytes } => {
                let upto = self.records.append_fragment(record, total, from, &bytes);
                self.enqueue(StorageTask::Pulled { record, upto }, context);
            }
            StorageAction::PersistMembership(membership, generation) => {
                (self.membership, self.generation) = (membership, generation);
                if matches!(membership, Membership::Member(_)) {
                    live.instances.on_volume_formed();
                }
                self.with_state_machine(|state_machine, node, out| {
                    state_machine.on_membership_persisted(membership, generation, node, out)
                });
            }
            StorageAction::Leave { .. } => {
                context.net.schedule(context.now + 1, SimEvent::NodeLeaves(incarnation_id))
            }
            StorageAction::ResetRows(base) => self.start_full_copy(base, context),
            StorageAction::InsertCopiedRows(rows, _) => self.rows.copy(&rows),
            StorageAction::FinishCopy(ordered) => {
                self.rows.end_full_copy(&ordered);
                context.oracle.purged.join(self.rows.purged());
                live.copied = true;
            }
            StorageAction::Readmit(membership, generation) => self.readmit(membership, generation, context),
            StorageAction::PersistPurgeStage(stage) => {
                self.rows.stage = self.rows.stage.max(stage);
                context.oracle.purging |= stage == PurgeStage::Active;
            }
            StorageAction::CheckpointReady(number) => self.complete_checkpoint(number, context),
            StorageAction::CheckpointFailed(number, reason) => {
                context.log(|| format!("node {} cannot take checkpoint {number}: {reason}", self.index));
            }
            StorageAction::Notice(StorageLogEvent::Resolved(txn, outcome)) => {
                context.oracle.record_decision(txn, outcome)
            }
            StorageAction::Notice(StorageLogEvent::ContradictoryDecision(txn)) => {
                panic!("{txn} is both committed and aborted")
            }
            StorageAction::Notice(event) => context.log(|| format!("node {}: {event:?}", self.index)),
        }
    }

    // ---- the log ----

    fn write_log(&mut self, context: &mut SimContext) {
        let incarnation_id = self.incarnation_id();
        if self.has_lost_promises() {
            // A node that is rejoining with an empty disk has no log yet.
            return self.with_state_machine(|state_machine, node, out| {
                state_machine.on_log_written(Ok(None), node, out)
            });
        }
        let Some(live) = &mut self.live else { return };
        let begins = live.state_machine.needs_new_segment() || self.disk.needs_segment();
        let mut records = if begins { live.state_machine.segment_header() } else { Vec::new() };
        records.extend(live.state_machine.pending_records().iter().cloned());
        match self.disk.write(records, begins, context.now, &mut context.random) {
            Some(duration) => {
                live.writing = true;
                context.traffic.counts.flushes += 1;
                context.net.schedule(
                    context.now + duration,
                    SimEvent::Node(incarnation_id, SimStorageNode::on_log_written),
                );
            }
            None => {
                context.log(|| format!("node {} cannot write its log", self.index));
                let full = Err("the disk is full".to_owned());
                self.with_state_machine(|state_machine, node, out| {
                    state_machine.on_log_written(full, node, out)
                });
            }
        }
    }

    // ---- rows ----

    /// Applies the queued rows early because a read is waiting for them.
    pub(super) fn expedite_row_apply(&mut self, context: &mut SimContext) {
        let incarnation_id = self.incarnation_id();
        let Some(live) = &mut self.live else { return };
        if !live.rows_queue.is_empty() {
            live.apply_scheduled = true;
            context
                .net
                .schedule(context.now + 50, SimEvent::Node(incarnation_id, SimStorageNode::apply_rows));
        }
    }

    fn schedule_row_apply(&mut self, context: &mut SimContext) {
        let incarnation_id = self.incarnation_id();
        let Some(live) = &mut self.live else { return };
        if !live.apply_scheduled {
            live.apply_scheduled = true;
            let delay = if live.reads.is_empty() { 10 * MS } else { 100 };
            let delay = if context.now < self.disk.slow_until { delay * 20 } else { delay };
            context
                .net
                .schedule(context.now + delay, SimEvent::Node(incarnation_id, SimStorageNode::apply_rows));
        }
    }

    /// Applies some of the queued decided transactions to the row store.
    pub(crate) fn apply_rows(&mut self, context: &mut SimContext) {
        let incarnation_id = self.incarnation_id();
        let Some(live) = &mut self.live else { return };
        live.apply_scheduled = false;
        let count = context.random.between(1, 64).min(live.rows_queue.len() as u64) as usize;
        let items: Vec<ChangeFeedItem> = live.rows_queue.drain(..count).collect();
        let low = live.low.clone();
        self.rows.apply(self.records.attach_payloads(items, self.rows.applied()), &low);
        assert!(
            live.state_machine.acceptor().ordering().ordered().covers(self.rows.applied()),
            "the rows of node {} are ahead of its ordered history",
            self.index
        );
        if live.rows_queue.is_empty() && std::mem::take(&mut live.flush) || context.random.chance(2) {
            self.rows.persist();
        }
        if !live.rows_queue.is_empty() {
            live.apply_scheduled = true;
            context
                .net
                .schedule(context.now + 200, SimEvent::Node(incarnation_id, SimStorageNode::apply_rows));
        }
        let applied = self.rows.applied();
        let ready: Vec<DeferredBlockRead> =
            live.reads.extract_if(.., |read| applied.covers(&read.request.at_least)).collect();
        for DeferredBlockRead { from, request, .. } in ready {
            self.answer_read(from, &request, context);
        }
    }

    // ---- readmission ----

    fn start_full_copy(&mut self, base: VersionVector, context: &mut SimContext) {
        self.rows.begin_full_copy(&base);
        context.oracle.record_node_start(self.index, &base);
        let Some(live) = &mut self.live else { return };
        live.rows_queue.clear();
        live.feed.reset(base);
    }

    fn readmit(&mut self, membership: Membership, generation: DiskGeneration, context: &mut SimContext) {
        self.disk.wipe();
        let Some(live) = &mut self.live else { return };
        let checkpoint = live.state_machine.segment_header();
        let written = self.disk.write(checkpoint, true, context.now, &mut context.random);
        let Some(segment) = self.disk.complete_write().filter(|_| written.is_some()) else {
            // Without disk space for a log, the node exits and starts over.
            return context.net.schedule(context.now + 1, SimEvent::NodeLeaves(self.incarnation_id()));
        };
        live.state_machine.on_readmitted(membership, generation, segment);
        (self.membership, self.generation) = (membership, generation);
        context.oracle.counts.readmitted += 1;
        context.log(|| format!("node {} is readmitted as disk {}", self.index, generation.number));
    }

    // ---- the network ----

    pub(super) fn send_reply(&self, to: ConnectionId, reply: Reply, context: &mut SimContext) {
        let Some(live) = &self.live else { return };
        let (to, generation) = decode_connection_id(to);
        let (from, under, body) = (self.incarnation_id(), live.disk_generations, MessageBody::Reply(reply));
        context.send(Envelope { from, to, generation, disk_generations: under, body });
    }

    pub(super) fn send_to_peer(&self, peer: usize, request: Request, context: &mut SimContext) {
        let (from, to, body) = (self.incarnation_id(), ProcessId::Node(peer), MessageBody::Request(request));
        context.send(Envelope { from, to, generation: 0, disk_generations: Default::default(), body });
    }
}
