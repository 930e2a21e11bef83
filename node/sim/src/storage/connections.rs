//! What a storage node answers without its storage thread: as `node/storage/src/{server,reads,topology}.rs`.

use node_core::feed::{Next, Subscriber};
use node_core::ids::{ConnectionId, RunId, Vector};
use node_core::instances::Standing;
use node_core::purge::{Stage, WIRE_SINCE};
use node_core::wire::{ReadBlock, Reply, Request};

use super::{Node, WaitingRead, Work, id};
use crate::context::Context;
use crate::net::{Body, Letter, Link, MS, Micros, Place, connection_of, end_of, run_of};
use crate::rows::Backlog;

/// How long a read waits for the rows before it is refused.
const READ_WAIT: Micros = 5_000 * MS;
/// Items of stored history sent at once.
const BACKLOG_ITEMS: usize = 32;
const TOO_OLD: &str = "the snapshot is older than what is kept";

impl Node {
    pub(crate) fn receive(&mut self, letter: Letter, context: &mut Context) {
        if self.live.is_none() {
            return;
        }
        let Letter { from, generation, under, body, .. } = letter;
        match (body, from.place) {
            (Body::Reply(reply), Place::Node(peer)) => {
                self.push(Work::PeerReply { peer, under, reply }, context)
            }
            (Body::Reply(_), Place::Instance(_)) => {}
            (Body::Request(request), place) => {
                self.asked(connection_of(place, generation), RunId(from.run), request, context);
            }
        }
    }

    fn asked(&mut self, from: ConnectionId, run: RunId, request: Request, context: &mut Context) {
        let (member, now) = (self.is_member(), context.now / MS);
        let Some(live) = &mut self.live else { return };
        match request {
            Request::Hello { peer, .. } => {
                live.instances.connected(&peer, from, now);
                live.instances.set_version(run, context.version(end_of(from).0));
                let (id, run) = (id(self.index), RunId(self.run));
                let zone = format!("zone-{}", self.index % 3);
                self.say(from, Reply::Welcome { id, run, membership: self.membership, zone }, context);
                self.tell_topology(context);
            }
            Request::About { tier, reads } => {
                if live.instances.about(run, from, tier, reads) {
                    self.tell_topology(context);
                }
            }
            Request::Heartbeat { beat, role, epoch, applied, low, lag_us } => {
                let standing = Standing { role, epoch, applied, low, lag_us };
                let heard = live.instances.heard(run, from, standing, now);
                self.say(from, Reply::Beat { beat, lease: heard.lease }, context);
                if self.rows.stage == Stage::Active {
                    self.say(from, Reply::Purging, context);
                }
                if heard.news {
                    self.tell_topology(context);
                }
            }
            Request::Applied(applied) => {
                if !live.instances.applied(run, from, &applied) {
                    return;
                }
                let others: Vec<ConnectionId> =
                    live.instances.connections().filter(|other| *other != from).collect();
                for other in others {
                    self.say(other, Reply::Applied { run, applied: applied.clone() }, context);
                }
            }
            Request::Subscribe { number, from: at } => {
                if live.instances.is_current(run, from) {
                    live.subscribers.insert(from, Subscriber::new(at));
                    self.say(from, Reply::Subscribed { number }, context);
                    self.feed_subscriber(from, context);
                }
            }
            Request::Unsubscribe => drop(live.subscribers.remove(&from)),
            Request::Read(read) => self.read(from, read, context),
            Request::Piece { record, total, from: at, bytes } => {
                let refusing = match member {
                    true => live.keeper.refusal(),
                    false => Some("not a member of the volume".to_owned()),
                };
                let reply = match refusing {
                    None => Reply::Held { record, upto: self.records.take(record, total, at, &bytes) },
                    Some(reason) => Reply::Unheld { record, reason },
                };
                self.say(from, reply, context);
            }
            Request::Forget(record) => self.records.forget(record),
            Request::Pull { record, from: at } => {
                let pieces = context.oracle.workload.bulk_bytes.map_or(1, |(_, pieces)| pieces);
                let reply = match self.records.piece(record, at, pieces) {
                    Some((total, bytes)) => Reply::Piece { record, total, from: at, bytes },
                    None => Reply::Unheld { record, reason: "it is not here".to_owned() },
                };
                self.say(from, reply, context);
            }
            request => self.push(Work::Request { from, request }, context),
        }
    }

    /// A connection of an instance is gone; `ended`: the instance knows, or is gone.
    pub(crate) fn hung_up(&mut self, link: Link, ended: bool, context: &mut Context) {
        let Some(live) = &mut self.live else { return };
        let run = RunId(run_of(link.generation));
        let connection = connection_of(Place::Instance(link.instance), link.generation);
        live.instances.disconnected(run, connection, ended, context.now / MS);
        live.subscribers.remove(&connection);
        self.tell_topology(context);
    }

    // ---- reads of rows ----

    fn read(&mut self, from: ConnectionId, read: ReadBlock, context: &mut Context) {
        let member = self.is_member();
        let Some(live) = &mut self.live else { return };
        if !member {
            self.refuse(from, read.id, "not a member of the volume", context);
        } else if !read.newest && !read.from.is_empty() && !read.from.covers(&live.low) {
            self.refuse(from, read.id, TOO_OLD, context);
        } else if self.rows.applied().covers(&read.at_least) {
            self.answer_read(from, &read, context);
        } else {
            live.reads.push(WaitingRead { from, request: read, until: context.now + READ_WAIT });
            self.hurry_rows(context);
            self.push(Work::Hurry, context);
        }
    }

    pub(super) fn refuse(&self, to: ConnectionId, id: u64, reason: &str, context: &mut Context) {
        self.say(to, Reply::ReadRefused { id, reason: reason.to_owned() }, context);
    }

    /// As of the rows now: versions may have been removed before a restart.
    pub(super) fn answer_read(&self, from: ConnectionId, request: &ReadBlock, context: &mut Context) {
        if !request.newest && !request.from.covers(self.rows.complete_from()) {
            return self.refuse(from, request.id, TOO_OLD, context);
        }
        let block = self.rows.read_block(request);
        let asker = end_of(from).0;
        if block.purged && context.version(asker) < WIRE_SINCE {
            // It was away while the others were upgraded. The refusal tells its administrator to upgrade it.
            context.versions.remove(&asker);
            return self.refuse(from, request.id, "the release is too old for purged rows", context);
        }
        context.oracle.check_block(&block, self.index);
        self.say(from, Reply::Block(block), context);
    }

    // ---- what instances are told ----

    /// Tells instances who is here, if that is news or long ago, and moves the low-water mark.
    pub(super) fn tell_topology(&mut self, context: &mut Context) {
        let now = context.now / MS;
        let Some(live) = &mut self.live else { return };
        let topology = live.instances.tell(&live.keeper.acceptor().seats(), now);
        let low = live.instances.low(live.feed.end(), now).clone();
        // What a waiting read was promised stays until it is answered.
        let reading = live.reads.iter().map(|read| &read.request.from).filter(|from| !from.is_empty());
        live.low = reading.fold(low, |low: Vector, from| low.meet(from));
        if live.feed.set_low(&live.low) {
            self.feed_subscribers(context);
        }
        let (Some(topology), Some(live)) = (topology, &self.live) else { return };
        for to in live.instances.connections() {
            self.say(to, topology.clone(), context);
        }
    }

    /// New history, or a new low-water mark, for every subscriber.
    pub(super) fn feed_subscribers(&mut self, context: &mut Context) {
        let Some(live) = &self.live else { return };
        for to in live.subscribers.keys().copied().collect::<Vec<_>>() {
            self.feed_subscriber(to, context);
        }
    }

    fn feed_subscriber(&mut self, to: ConnectionId, context: &mut Context) {
        while let Some(mut subscriber) = self.live.as_mut().and_then(|live| live.subscribers.remove(&to)) {
            let reply = self.tell(&mut subscriber);
            self.live.as_mut().expect("it runs").subscribers.insert(to, subscriber);
            let Some(reply) = reply else { return };
            self.say(to, reply, context);
        }
    }

    /// What a subscriber is told next.
    pub(crate) fn tell(&self, subscriber: &mut Subscriber) -> Option<Reply> {
        let live = self.live.as_ref()?;
        loop {
            return Some(match subscriber.next(&live.feed) {
                Next::Chunk(chunk) => {
                    let reply = chunk.reply(subscriber.at());
                    subscriber.sent(&chunk);
                    reply
                }
                Next::Reset(at) => Reply::FeedReset { at },
                Next::Stored(from) => match self.rows.backlog(&from, BACKLOG_ITEMS) {
                    Backlog::Piece(items, to) => {
                        assert!(!items.is_empty(), "the stored history of node {} has a gap", self.index);
                        subscriber.stored(&to);
                        Reply::Feed { items, low: live.low.clone() }
                    }
                    Backlog::Gone => {
                        subscriber.gone();
                        continue;
                    }
                },
                Next::Wait => return None,
            });
        }
    }
}
