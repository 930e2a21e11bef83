//! Handles the requests that a storage node serves outside its driver, mirroring the server, reads
//! and topology of `node-storage`.

use node_core::connected_instances::HeartbeatInfo;
use node_core::coordinator::Millis;
use node_core::feed::{self, ChangeFeedSubscriber, NextFeedDelivery};
use node_core::ids::{ConnectionId, Incarnation, TxnStreamId, VersionVector};
use node_core::purge::PurgeStage;
use node_core::wire::{BlockRequest, Reply, Request, SNAPSHOT_TOO_OLD};

use super::{DeferredBlockRead, SimStorageNode, StorageTask, storage_id};
use crate::context::SimContext;
use crate::net::{
    Envelope, MS, MessageBody, Micros, ProcessId, SimConnection, decode_connection_id, encode_connection_id,
    incarnation_of,
};
use crate::rows::CatchUpReadResult;

/// How long a read waits for rows to be applied before it is rejected.
const READ_WAIT_TIMEOUT: Micros = 5_000 * MS;
/// Maximum number of past transactions per message to a subscriber that is catching up.
const BACKLOG_ITEMS: usize = 32;

impl SimStorageNode {
    pub(crate) fn receive(&mut self, envelope: Envelope, context: &mut SimContext) {
        let Envelope { from, generation, disk_generations: under, body, .. } = envelope;
        match (body, from.process) {
            (MessageBody::Lock(message), _) => self.on_lock_message(from, generation, message, context),
            _ if self.live.is_none() => {}
            (MessageBody::Reply(reply), ProcessId::Node(peer)) => {
                self.enqueue(StorageTask::PeerReply { peer, disk_generations: under, reply }, context)
            }
            (MessageBody::Reply(_), ProcessId::Instance(_)) | (MessageBody::Instance(_), _) => {}
            (MessageBody::Request(request), process) => {
                self.handle_request(
                    encode_connection_id(process, generation),
                    Incarnation(from.incarnation),
                    request,
                    context,
                );
            }
        }
    }

    fn handle_request(
        &mut self,
        from: ConnectionId,
        run: Incarnation,
        request: Request,
        context: &mut SimContext,
    ) {
        let (member, now) = (self.is_member(), context.now / MS);
        let Some(live) = &mut self.live else { return };
        match request {
            Request::Hello { peer, .. } => {
                live.instances.on_connected(&peer, from, now);
                let (id, run) = (storage_id(self.index), Incarnation(self.incarnation));
                let zone = format!("zone-{}", self.index % 3);
                self.send_reply(
                    from,
                    Reply::Welcome { id, incarnation: run, membership: self.membership, zone },
                    context,
                );
                self.broadcast_topology(context);
            }
            Request::InstanceAttributes { tier, reads } => {
                if live.instances.set_attributes(run, from, tier, reads) {
                    self.broadcast_topology(context);
                }
            }
            Request::ReachableQuorum(quorum) => {
                if live.instances.set_reachable_quorum(run, from, quorum) {
                    self.broadcast_topology(context);
                }
            }
            Request::DirectLinks { address, writers } => {
                live.direct_writers.insert(from, writers);
                if live.instances.set_address(run, from, address) {
                    self.broadcast_topology(context);
                }
                self.send_feed_to_subscriber(from, context);
            }
            Request::Heartbeat { beat, role, epoch, applied, low, lag_us } => {
                let status = HeartbeatInfo { role, epoch, applied, low, lag_us };
                let heartbeat = live.instances.on_heartbeat(run, from, status, now);
                self.send_reply(from, Reply::Beat { beat, lease: heartbeat.lease }, context);
                if self.rows.stage == PurgeStage::Active {
                    self.send_reply(from, Reply::Purging, context);
                }
                if heartbeat.should_broadcast {
                    self.broadcast_topology(context);
                }
            }
            Request::Applied(applied) => {
                for other in live.instances.record_applied(run, from, &applied) {
                    self.send_reply(
                        other,
                        Reply::Applied { incarnation: run, applied: applied.clone() },
                        context,
                    );
                }
            }
            Request::Subscribe { number, from: at } => {
                if live.instances.is_current(run, from) {
                    live.subscribers.insert(from, ChangeFeedSubscriber::new(at));
                    self.send_reply(from, Reply::Subscribed { number }, context);
                    self.send_feed_to_subscriber(from, context);
                }
            }
            Request::Unsubscribe => drop(live.subscribers.remove(&from)),
            Request::Read(read) => self.read(from, read, context),
            Request::Piece { record, total, from: at, bytes } => {
                let refusing = match member {
                    true => live.state_machine.proposal_refusal_reason(),
                    false => Some("not a member of the volume".to_owned()),
                };
                let reply = match refusing {
                    None => {
                        Reply::Held { record, upto: self.records.append_fragment(record, total, at, &bytes) }
                    }
                    Some(reason) => Reply::Unheld { record, reason },
                };
                self.send_reply(from, reply, context);
            }
            Request::Forget(record) => self.records.remove(record),
            Request::Pull { record, from: at } => {
                let fragment_bytes =
                    context.oracle.workload.bulk_bytes.map_or(1, |(_, fragment_bytes)| fragment_bytes);
                let reply = match self.records.read_fragment(record, at, fragment_bytes) {
                    Some((total, bytes)) => Reply::Piece { record, total, from: at, bytes },
                    None => Reply::Unheld {
                        record,
                        reason: "the bulk payload is not stored on this node".to_owned(),
                    },
                };
                self.send_reply(from, reply, context);
            }
            request => self.enqueue(StorageTask::Request { from, request }, context),
        }
    }

    /// Handles the loss of an instance's connection. `ended` means that the instance knows about it or has
    /// exited.
    pub(crate) fn on_disconnect(&mut self, link: SimConnection, ended: bool, context: &mut SimContext) {
        let Some(live) = &mut self.live else { return };
        let run = Incarnation(incarnation_of(link.generation));
        let connection = encode_connection_id(ProcessId::Instance(link.instance), link.generation);
        live.instances.on_disconnected(run, connection, ended, context.now / MS);
        live.subscribers.remove(&connection);
        self.broadcast_topology(context);
    }

    // ---- reads of rows ----

    fn read(&mut self, from: ConnectionId, read: BlockRequest, context: &mut SimContext) {
        let member = self.is_member();
        let Some(live) = &mut self.live else { return };
        if !member {
            self.reject_read(from, read.id, "not a member of the volume", context);
        } else if !read.newest && !read.from.is_empty() && !read.from.covers(&live.low) {
            self.reject_read(from, read.id, SNAPSHOT_TOO_OLD, context);
        } else if self.rows.applied().covers(&read.at_least) {
            self.answer_read(from, &read, context);
        } else {
            live.reads.push(DeferredBlockRead {
                from,
                request: read,
                until: context.now + READ_WAIT_TIMEOUT,
            });
            self.expedite_row_apply(context);
            self.enqueue(StorageTask::Hurry, context);
        }
    }

    pub(super) fn reject_read(&self, to: ConnectionId, id: u64, reason: &str, context: &mut SimContext) {
        self.send_reply(to, Reply::ReadRefused { id, reason: reason.to_owned() }, context);
    }

    /// Serves a read from the current rows. Checks again that the read's snapshot is not too old, because old
    /// row versions may have been removed before a restart.
    pub(super) fn answer_read(&self, from: ConnectionId, request: &BlockRequest, context: &mut SimContext) {
        if !request.newest && !request.from.covers(self.rows.complete_from()) {
            return self.reject_read(from, request.id, SNAPSHOT_TOO_OLD, context);
        }
        // A real node omits the last ranges when its response is full.
        let parts = request.parts().take(1 + request.id as usize % 8);
        let blocks: Vec<_> = parts.map(|part| self.rows.read_block(&part)).collect();
        blocks.iter().for_each(|block| context.oracle.check_block(block, self.index));
        self.send_reply(from, Reply::with_blocks(blocks), context);
    }

    // ---- notifications to instances ----

    /// Sends the cluster topology to all instances if it has changed or its periodic broadcast is due. Also
    /// advances the low-water mark, the oldest read snapshot in use.
    pub(super) fn broadcast_topology(&mut self, context: &mut SimContext) {
        let now = context.now / MS;
        let Some(live) = &mut self.live else { return };
        let topology = live.instances.topology_update(&live.state_machine.acceptor().writer_slots(), now);
        let low = live.instances.low_water_mark(live.feed.end(), now).clone();
        // Keep the versions that a waiting read needs until it is served.
        let reading = live.reads.iter().map(|read| &read.request.from).filter(|from| !from.is_empty());
        live.low = reading.fold(low, |low: VersionVector, from| low.meet(from));
        if live.feed.set_low_water_mark(&live.low) {
            self.send_feed_to_subscribers(context);
        }
        let (Some(topology), Some(live)) = (topology, &self.live) else { return };
        for to in live.instances.connections() {
            self.send_reply(to, topology.clone(), context);
        }
    }

    /// Sends every subscriber the newly decided transactions, or the new low-water mark (the oldest read
    /// snapshot in use).
    pub(super) fn send_feed_to_subscribers(&mut self, context: &mut SimContext) {
        let Some(live) = &self.live else { return };
        for to in live.subscribers.keys().copied().collect::<Vec<_>>() {
            self.send_feed_to_subscriber(to, context);
        }
    }

    fn send_feed_to_subscriber(&mut self, to: ConnectionId, context: &mut SimContext) {
        let instance = Incarnation(incarnation_of(decode_connection_id(to).1));
        let own = self.acceptor().and_then(|acceptor| feed::stream_of(instance, &acceptor.writer_slots()));
        let direct_writers = self.live.as_ref().and_then(|live| live.direct_writers.get(&to).copied());
        while let Some(mut subscriber) = self.live.as_mut().and_then(|live| live.subscribers.remove(&to)) {
            subscriber.set_direct_writers(direct_writers.unwrap_or_default());
            let reply = self.next_feed_reply(&mut subscriber, own, context.now / MS);
            self.live.as_mut().expect("the node is running").subscribers.insert(to, subscriber);
            let Some(reply) = reply else { return };
            self.send_reply(to, reply, context);
        }
    }

    /// Returns the next message of decided transactions for a subscriber, if there is one.
    pub(crate) fn next_feed_reply(
        &self,
        subscriber: &mut ChangeFeedSubscriber,
        own: Option<TxnStreamId>,
        now: Millis,
    ) -> Option<Reply> {
        let live = self.live.as_ref()?;
        loop {
            return Some(match subscriber.next_for_writer(&live.feed, own, now) {
                NextFeedDelivery::Coalesced(reply) => reply,
                NextFeedDelivery::Chunk(chunk) => {
                    let reply = chunk.reply(subscriber.at());
                    subscriber.mark_sent(&chunk);
                    reply
                }
                NextFeedDelivery::Reset(at) => Reply::FeedReset { at },
                NextFeedDelivery::FromRowStore(from) => match self.rows.backlog(&from, BACKLOG_ITEMS) {
                    CatchUpReadResult::Items(items, to) => {
                        assert!(!items.is_empty(), "the stored history of node {} has a gap", self.index);
                        subscriber.mark_backlog_sent(&to);
                        Reply::Feed { items, low: live.low.clone() }
                    }
                    CatchUpReadResult::Dropped => {
                        subscriber.history_lost();
                        continue;
                    }
                },
                NextFeedDelivery::Wait | NextFeedDelivery::WaitUntil(_) => return None,
            });
        }
    }
}
