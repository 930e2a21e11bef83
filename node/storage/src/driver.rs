//! The storage thread: takes everything queued, has `node_core::keeper` decide, and does what that asks for. One write to
//! the log makes a whole turn durable.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use node_core::acceptor::Rows;
use node_core::ids::{ConnectionId, Key, RecordId, StorageId, Vector, Ver};
use node_core::instances::Instances;
use node_core::keeper::{self, Action, Keeper, News, Space, Standing};
use node_core::membership::{Generation, Generations};
use node_core::txn::SharedTxn;
use node_core::wire::{FeedItem, Membership, Reply, Request, Vote, Wire, Writer};

use crate::accept_log::{AcceptLog, LogError};
use crate::applier::Batch;
use crate::connection::Connection;
use crate::disk;
use crate::join::Copying;
use crate::membership::{self, MembershipError, Place};
use crate::reads::{chain, read_bodies};
use crate::records::{self, Piece, RecordError, Records};
use crate::repair;
use crate::rows::{RowsError, RowsHandle};
use crate::seed;
use crate::shared::{CutAnswer, Published, Shared, Work};
use crate::status::count;

/// How often bulk records that nobody needs are looked for.
const SWEEP: Duration = Duration::from_secs(30);
const PUBLISH_DELAY: Duration = Duration::from_millis(50);
const DISK_CHECK: Duration = Duration::from_millis(500);
/// Transactions that free space are taken while one of so many parts of the reserve is left.
const RESERVE_PARTS: u64 = 8;

#[derive(Debug, thiserror::Error)]
pub enum DriverError {
    #[error("the row store failed")]
    Rows(#[source] RowsError),
    #[error("failed to begin a new accept log")]
    Readmission(#[source] LogError),
    #[error("failed to write the membership")]
    Membership(#[source] MembershipError),
    /// This disk is of no use any more as it is: the node has to be started again, and comes back as a new one.
    #[error("{0}; start this storage node again: it then copies the volume from the others")]
    Leave(String),
}

/// The rows as the acceptor sees them.
pub(crate) struct LatestRows {
    store: RowsHandle,
    records: Arc<Records>,
    /// The first error; nothing that was decided after it may be told to anybody.
    failed: Option<RowsError>,
}

impl LatestRows {
    pub(crate) fn new(store: RowsHandle, records: Arc<Records>) -> LatestRows {
        LatestRows { store, records, failed: None }
    }
    /// The first error, if there was one.
    pub(crate) fn check(&mut self) -> Result<(), RowsError> {
        self.failed.take().map_or(Ok(()), Err)
    }
    fn note<T>(&mut self, found: Result<Option<T>, RowsError>) -> Option<T> {
        found.unwrap_or_else(|error| {
            self.failed.get_or_insert(error);
            None
        })
    }
}

impl Rows for LatestRows {
    fn latest(&mut self, key: &Key, known: &Vector) -> Option<Ver> {
        let ver = self.store.read_patiently(|store| store.latest(key, known));
        self.note(ver)
    }
    fn held(&mut self, record: RecordId) -> u64 {
        self.records.held(record)
    }
    fn fits(&mut self, record: RecordId) -> bool {
        self.records.fits(record)
    }
    fn since(&mut self, known: &Vector) -> Option<Vec<SharedTxn>> {
        // Whoever has to ask for the keys instead hears of an error.
        self.store.read_patiently(|store| Ok(store.since(known))).ok().flatten()
    }
    fn purged(&mut self) -> Vector {
        let horizon = self.store.read_patiently(|store| Ok(Some(store.horizon())));
        self.note(horizon).unwrap_or_default()
    }
    fn whole(&mut self, txn: &SharedTxn) -> Option<SharedTxn> {
        match self.records.with_claims(txn) {
            Err(RecordError::Missing { .. }) => None,
            // The checksum is right: it came like that, and nothing is wrong with this disk.
            Err(RecordError::Decode { record, .. }) => {
                self.records.set_unfit(record);
                Some(txn.clone())
            }
            whole => self.note(whole.map(Some).map_err(RowsError::Record)),
        }
    }
}

/// The node as the machine sees it.
struct Node {
    rows: LatestRows,
    shared: Arc<Shared>,
}

impl keeper::Node for Node {
    fn rows(&mut self) -> &mut dyn Rows {
        &mut self.rows
    }
    fn instances(&mut self, act: &mut dyn FnMut(&mut Instances)) {
        act(&mut self.shared.instances.lock().known);
    }
}

/// Replies of one turn to one connection.
struct Replies {
    to: Arc<Connection>,
    bytes: BytesMut,
    /// What the connection has been told of the disks when it has read this far.
    told: Option<Generations>,
}

/// Replies of one turn, by connection. Before the first reply given under new generations the connection is
/// told of them.
#[derive(Default)]
struct Outgoing {
    generations: Generations,
    replies: Vec<Replies>,
}

impl Outgoing {
    /// Somebody asks in this turn.
    fn open(&mut self, to: Arc<Connection>) -> ConnectionId {
        let id = to.id;
        if self.find(id).is_none() {
            self.replies.push(Replies { to, bytes: BytesMut::new(), told: None });
        }
        id
    }
    fn find(&mut self, to: ConnectionId) -> Option<&mut Replies> {
        self.replies.iter_mut().find(|replies| replies.to.id == to)
    }
    fn add(&mut self, to: ConnectionId, reply: &Reply) {
        let generations = self.generations;
        let replies = self.find(to).expect("it has asked in this turn");
        let told = replies.told.get_or_insert_with(|| *replies.to.told.lock());
        if *told != generations {
            *told = generations;
            Reply::Generations(generations)
                .put(&mut Writer::of_version(&mut replies.bytes, replies.to.version));
        }
        reply.put(&mut Writer::of_version(&mut replies.bytes, replies.to.version));
    }
    fn send(&mut self) {
        for Replies { to, bytes, told } in self.replies.drain(..) {
            let Some(told) = told else { continue };
            *to.told.lock() = told;
            // Whoever hung up asks again elsewhere, or later.
            let _ = to.sender.send_encoded(to.version, &bytes);
        }
    }
}

pub(crate) struct Driver {
    pub(crate) shared: Arc<Shared>,
    pub(crate) place: Place,
    pub(crate) keeper: Keeper,
    node: Node,
    /// `None` when the disk is lost.
    pub(crate) log: Option<AcceptLog>,
    pub(crate) copying: Option<Copying>,
    /// Who waits for which cut.
    cuts: BTreeMap<u64, CutAnswer>,
    next_cut: u64,
    actions: Vec<Action>,
    /// Those being done, so that their room is used again.
    doing: Vec<Action>,
    outgoing: Outgoing,
    disk_full: Option<String>,
    disk_checked: Option<Instant>,
    swept: Instant,
    published_at: Option<Instant>,
    pub(crate) unpublished: bool,
}

impl Driver {
    pub(crate) fn new(
        shared: Arc<Shared>,
        place: Place,
        keeper: Keeper,
        rows: LatestRows,
        log: Option<AcceptLog>,
    ) -> Driver {
        *shared.seats.lock() = keeper.acceptor().seats();
        shared.instances.lock().known.writer_epoch(keeper.writer_epoch());
        let generations = keeper.acceptor().generations();
        Driver {
            node: Node { rows, shared: shared.clone() },
            shared,
            place,
            keeper,
            log,
            copying: None,
            cuts: BTreeMap::new(),
            next_cut: 0,
            actions: Vec::new(),
            doing: Vec::new(),
            outgoing: Outgoing { generations, replies: Vec::new() },
            disk_full: None,
            disk_checked: None,
            swept: Instant::now(),
            published_at: None,
            unpublished: true,
        }
    }

    /// Works until the inbox is stopped and empty.
    pub(crate) fn run(mut self) -> Result<(), DriverError> {
        self.publish_status(Instant::now());
        loop {
            let publish = self.published_at.filter(|_| self.unpublished).map(|at| at + PUBLISH_DELAY);
            let due = self.keeper.due().map(|due| self.shared.instant(due));
            let deadline = due.into_iter().chain(publish).min();
            let Some(work) = self.shared.inbox.take(deadline) else { break };
            self.turn(work)?;
        }
        self.keeper.stop(&mut self.actions);
        self.perform()
    }

    fn turn(&mut self, work: VecDeque<Work>) -> Result<(), DriverError> {
        let now = Instant::now();
        self.unpublished |= !work.is_empty();
        self.look_around(now);
        for work in work {
            self.take(work);
        }
        self.follow_copy(now);
        self.keeper.end(&mut self.node, &mut self.actions);
        if let Err(error) = self.node.rows.check() {
            repair::notice(&self.shared, &error);
            return Err(DriverError::Rows(error));
        }
        self.perform()?;
        self.outgoing.send();
        if self.unpublished && self.published_at.is_none_or(|at| at + PUBLISH_DELAY <= now) {
            self.publish_status(now);
        }
        Ok(())
    }

    /// What other threads have done meanwhile, and whether the disk still has room.
    fn look_around(&mut self, now: Instant) {
        if self.swept + SWEEP <= now {
            self.swept = now;
            self.shared.records.sweep(|| self.keeper.acceptor().bulk_records(), records::IDLE);
        }
        if self.disk_checked.is_none_or(|at| at + DISK_CHECK <= now) {
            self.disk_checked = Some(now);
            // Unknown is not full: the write itself will tell.
            let space = disk::space(&self.shared.config.data_dir).ok();
            let full = space.as_ref().is_some_and(|space| space.free < space.reserve());
            let reserve = space.is_some_and(|space| space.free >= space.reserve() / RESERVE_PARTS)
                && self.shared.rows_stuck.lock().is_none();
            let (stage, archived) = (*self.shared.stage.lock(), self.shared.archive.lock().received(now));
            self.keeper.set_space(Space { stage, archived, reserve });
            *self.shared.delivered.lock() = self.keeper.history_delivered();
            if full != self.disk_full.is_some() {
                tracing::warn!(full, "room on the disk");
            }
            self.disk_full = full.then(|| self.shared.describe_full());
            if let (false, Some(log)) = (full, &mut self.log)
                && let Err(error) = log.reserve()
            {
                tracing::warn!(error = %chain(&error), "no room for a spare segment of the log");
            }
        }
        let (applied, durable) = (self.shared.applied.lock().clone(), self.shared.durable.lock().clone());
        let stuck = || self.shared.rows_stuck.lock().clone();
        let trouble = self.disk_full.clone().or_else(stuck);
        let now = self.shared.millis(now);
        let standing = Standing { now, applied: &applied, durable: &durable, trouble };
        self.keeper.begin(standing, &mut self.actions);
    }

    fn take(&mut self, work: Work) {
        let Driver { keeper, node, shared, actions, outgoing, log, cuts, next_cut, .. } = self;
        match work {
            Work::Requests { connection, requests } => {
                count(&shared.counters.requests, requests.len() as u64);
                let from = outgoing.open(connection);
                for request in requests {
                    keeper.request(from, request, node, actions);
                }
            }
            Work::Replies { peer, replies } => {
                for reply in replies {
                    keeper.reply(peer, reply, node, actions);
                }
            }
            Work::PeerDown(peer) => keeper.peer_down(peer, node, actions),
            Work::Hurry => keeper.hurry(),
            Work::Pulled { record, upto } => keeper.pulled(record, upto, node, actions),
            Work::Copied => keeper.copied(node, actions),
            Work::LogSegments(answer) => {
                // If nobody takes it, the node stops.
                let _ = answer.send(log.as_ref().map_or(Vec::new(), AcceptLog::segments));
            }
            Work::LogDamaged { generation, answer } => {
                let live = log.as_mut().is_some_and(|log| log.set_damaged(generation));
                if live {
                    keeper.renew_log();
                }
                let _ = answer.send(live);
            }
            Work::Cut(answer) => {
                *next_cut += 1;
                cuts.insert(*next_cut, answer);
                keeper.cut(*next_cut);
            }
        }
    }

    // ---- what the machine asks for ----

    fn perform(&mut self) -> Result<(), DriverError> {
        while !self.actions.is_empty() {
            let mut actions = std::mem::replace(&mut self.actions, std::mem::take(&mut self.doing));
            for action in actions.drain(..) {
                self.act(action)?;
            }
            self.doing = actions;
        }
        Ok(())
    }

    fn act(&mut self, action: Action) -> Result<(), DriverError> {
        match action {
            Action::Reply(to, reply) => {
                if let Reply::Voted { vote, .. } = &reply {
                    count(&self.shared.counters.votes, 1);
                    count(&self.shared.counters.accepts, u64::from(*vote == Vote::Accept));
                }
                self.outgoing.add(to, &reply);
            }
            Action::Generations(generations) => self.outgoing.generations = generations,
            Action::Fetch(to, id, known) => {
                if let Some(Replies { to, .. }) = self.outgoing.find(to) {
                    let (records, to) = (self.shared.records.clone(), to.clone());
                    // Without an answer the asker asks another node, or again.
                    self.shared.reads.offer(move |rows| read_bodies(&records, rows, &to, id, known));
                }
            }
            Action::Ask(peer, request) => self.ask(peer, &request),
            Action::Write => self.write(),
            Action::Feed(items) => self.feed(items),
            Action::Rows => self.shared.rows_queue.push(self.keeper.logged()),
            Action::Flush => self.shared.rows_queue.flush(),
            Action::Free(segment) => {
                if let Some(log) = &mut self.log
                    && let Err(error) = log.drop_before(segment)
                {
                    tracing::warn!(error = %chain(&error), "old log segments stay for now");
                }
            }
            Action::Writer(epoch) => self.shared.instances.lock().known.writer_epoch(epoch),
            Action::SeatsChanged => {
                *self.shared.seats.lock() = self.keeper.acceptor().seats();
                self.shared.topology_changed.notify_one();
            }
            Action::Piece { record, total, from, bytes } => {
                let shared = self.shared.clone();
                let done = move |written: Result<u64, RecordError>| match written {
                    Ok(upto) => shared.inbox.push(Work::Pulled { record, upto }),
                    // Asked for again after a while.
                    Err(error) => tracing::error!(error = %chain(&error), "a bulk record cannot be written"),
                };
                self.shared.records.push(Piece { record, total, from, bytes }, Box::new(done));
            }
            Action::Become(membership, generation) => self.store_membership(membership, generation),
            Action::Leave { membership, reason } => {
                let (dir, generation) = (&self.shared.config.data_dir, self.keeper.generation());
                membership::store(dir, &self.place, membership, generation)
                    .map_err(DriverError::Membership)?;
                return Err(DriverError::Leave(reason));
            }
            Action::Begin(base) => self.begin_copy(base),
            Action::Copy(rows, bytes) => {
                count(&self.shared.counters.copied_bytes, bytes);
                // Waits while much is queued, so that memory stays bounded.
                self.shared.rows_queue.copy(Batch::Copy(rows));
            }
            Action::Finish(ordered) => {
                self.shared.rows_queue.copy(Batch::End(ordered));
                tracing::info!("all rows are copied and all that was under way is known");
            }
            Action::Readmit(membership, generation) => self.readmit(membership, generation)?,
            Action::Purge(stage) if stage <= *self.shared.stage.lock() => {}
            Action::Purge(stage) => self.shared.rows_queue.reach_stage(stage),
            Action::Cut(number) => self.answer_cut(number, Ok(())),
            Action::NoCut(number, why) => self.answer_cut(number, Err(why)),
            Action::News(news) => self.tell(&news),
        }
        Ok(())
    }

    fn answer_cut(&mut self, number: u64, answer: Result<(), String>) {
        if let Some(asker) = self.cuts.remove(&number) {
            asker(answer);
        }
    }

    fn feed(&mut self, items: Vec<FeedItem>) {
        for item in &items {
            let FeedItem::Commit(txn) = item else { continue };
            if let Some(bulk) = &txn.bulk {
                self.shared.records.committed(bulk.record, txn.id);
            }
        }
        let applied = self.shared.applied.lock().clone();
        self.shared.feed.push(items, &applied);
    }

    /// Asks a peer. A closed connection reports itself, and whoever asked asks again.
    fn ask(&self, peer: StorageId, request: &Request) {
        if let Some(sender) = &*self.shared.peers[usize::from(peer.0)].lock() {
            let _ = sender.send(request);
        }
    }

    fn tell(&self, news: &News) {
        match news {
            News::Fetched(decisions) => count(&self.shared.counters.fetched, *decisions as u64),
            News::Barren(peer) => {
                tracing::warn!(peer = peer.0, "a peer no longer has the transactions this node missed");
            }
            News::Contradicted(txn) => {
                tracing::error!(%txn, "somebody says the opposite of what was decided, and is not believed");
            }
            News::Stranger(peer) => {
                tracing::error!(peer = peer.0, "a storage node belongs to another volume");
            }
            News::Copying(from) => tracing::info!(peer = from.0, "copying the volume"),
            News::Again(why) => tracing::warn!(%why, "beginning again with another member"),
            News::Elsewhere(why) => tracing::warn!(%why, "copying on from another member"),
            News::Resolved(txn, outcome) => {
                tracing::info!(%txn, ?outcome, "an undecided transaction is resolved");
            }
        }
    }

    // ---- the log ----

    fn write(&mut self) {
        let bytes: usize = self.keeper.pending().iter().map(Bytes::len).sum();
        let failed = self.keeper.log_failed().is_some();
        let written = self.append().map_err(|error| {
            if !failed {
                tracing::error!(error = %chain(&error), "the accept log cannot be written: no more votes");
            }
            match error.is_full() {
                true => self.shared.describe_full(),
                false => format!(
                    "storage node {}: its accept log cannot be written ({}): it votes again by itself once \
                     that works; look at its disk",
                    self.place.id.0,
                    chain(&error)
                ),
            }
        });
        if written.is_ok() {
            count(&self.shared.counters.log_writes, 1);
            count(&self.shared.counters.log_bytes, bytes as u64);
            if failed {
                tracing::info!("the accept log can be written again");
            }
        }
        self.keeper.written(written, &mut self.node, &mut self.actions);
    }

    /// Makes what is pending durable. The segment, if it began one.
    fn append(&mut self) -> Result<Option<u64>, LogError> {
        let (Some(log), pending) = (&mut self.log, self.keeper.pending()) else { return Ok(None) };
        if !self.keeper.renews_log() && !log.is_full_for(pending) {
            return log.append(pending).map(|()| None);
        }
        let mut records = self.keeper.checkpoint();
        records.extend(pending.iter().cloned());
        log.begin_segment(&records).map(Some)
    }

    fn publish_status(&mut self, now: Instant) {
        self.published_at = Some(now);
        self.unpublished = false;
        let acceptor = self.keeper.acceptor();
        *self.shared.published.lock() = Published {
            settled: acceptor.settled(),
            undecided: acceptor.undecided(),
            log_bytes: self.log.as_ref().map_or(0, AcceptLog::bytes),
            refusing: self.keeper.refusal(),
            generation: self.keeper.generation().number,
        };
    }

    // ---- membership ----

    fn store_membership(&mut self, membership: Membership, generation: Generation) {
        let dir = &self.shared.config.data_dir;
        if let Err(error) = membership::store(dir, &self.place, membership, generation) {
            // Wanted again.
            return tracing::error!(error = %chain(&error), "the membership cannot be written");
        }
        match membership {
            Membership::Lost(_) => {
                self.log = None;
                tracing::warn!(generation = generation.number, "this disk is readmitted as a new one");
            }
            Membership::Member(_) => {
                self.shared.instances.lock().known.formed();
                let dir = dir.clone();
                // If it is not done the next start does it.
                self.shared.reads.offer(move |_| drop(seed::forget(&dir)));
                tracing::info!("the volume has formed");
            }
            Membership::Empty | Membership::Forming(_) => tracing::info!("the volume forms"),
        }
        *self.shared.membership.lock() = membership;
        self.shared.membership_changed.send_replace(());
        self.keeper.became(membership, generation, &mut self.node, &mut self.actions);
    }
}
