//! An archive of a world's decided history (`docs/rfcs/0013-archive.md`): the machines of `node-archive` that ship, in a shell
//! over files that a death cuts off anywhere.
//!
//! It follows one storage node after the other, in the middle of all that happens. At the end somebody goes back to a random
//! moment: the oracle compares the rows with its own versions, and another world can begin from them.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_archive::{Base, Chunk, Content, Entry, Known, Mark, Moment, Recorder};
use node_core::feed::Subscriber;
use node_core::ids::{RecordId, Vector};
use node_core::wire::{FeedItem, Reply};

use crate::Random;
use crate::context::Context;
use crate::cuts::Cut;
use crate::faults::Plant;
use crate::net::{MS, Micros};
use crate::records::Records;
use crate::rows::RowStore;
use crate::storage::Node;
use crate::world::World;

/// Messages that are taken in one turn.
const TURN: usize = 8;
const MARK_EVERY: Micros = 60 * MS;
/// An answer that does not come is not waited for.
const PATIENCE: Micros = 1_000 * MS;

/// Whom the archive follows.
struct Followed {
    node: usize,
    run: u64,
    subscriber: Subscriber,
    /// The question for a mark that is open: its number, when it was asked, and what clients had been told then.
    asked: Option<(u64, Micros, Vector)>,
}

pub(crate) struct Archiver {
    random: Random,
    recorder: Recorder,
    followed: Option<Followed>,
    /// The store cannot be reached.
    away_until: Micros,
    marked_at: Micros,
    /// The last one is in the making while there is `chunk`.
    files: BTreeMap<u64, Vec<u8>>,
    chunk: Option<Chunk>,
    known: Known,
    records: Records,
    /// By the first moment that they serve, and one that waits for it.
    seeds: BTreeMap<Moment, Cut>,
    new_seed: Option<Cut>,
    window_ms: u64,
    /// What clients had been told at each moment.
    told: BTreeMap<Moment, Vector>,
}

impl Archiver {
    pub(crate) fn new(seed: u64) -> Archiver {
        let mut random = Random::new(seed ^ 0xa0c4);
        let window_ms = random.between(500, 6_000);
        Archiver {
            random,
            recorder: Recorder::default(),
            followed: None,
            away_until: 0,
            marked_at: 0,
            files: BTreeMap::new(),
            chunk: None,
            known: Known::default(),
            records: Records::default(),
            seeds: BTreeMap::new(),
            new_seed: None,
            window_ms,
            told: BTreeMap::new(),
        }
    }

    fn write(&mut self, from: &Vector, entry: &Entry) {
        if self.chunk.is_none() {
            let number = self.known.chunks.last().map_or(1, |(number, _)| number + 1);
            let (chunk, bytes) = Chunk::begin(from.clone());
            self.files.insert(number, bytes.to_vec());
            self.known.chunks.push((number, chunk.summary().clone()));
            self.chunk = Some(chunk);
        }
        let (chunk, (number, summary)) =
            (self.chunk.as_mut().expect("begun"), self.known.chunks.last_mut().expect("begun"));
        self.files.get_mut(number).expect("begun").extend_from_slice(&chunk.put(entry));
        *summary = chunk.summary().clone();
        if self.random.chance(4) {
            self.complete();
        }
    }
    fn complete(&mut self) {
        let (Some(chunk), Some((number, _))) = (self.chunk.take(), self.known.chunks.last()) else { return };
        self.files.get_mut(number).expect("begun").extend_from_slice(&chunk.end());
    }
    /// It dies, and finds what has come to its store.
    fn die(&mut self) {
        if let (Some(_), Some((number, _))) = (self.chunk.take(), self.known.chunks.last()) {
            let file = self.files.get_mut(number).expect("begun");
            let lost = self.random.below(file.len().min(300) as u64 + 1) as usize;
            file.truncate(file.len() - lost);
            let found = Content::read(Bytes::copy_from_slice(file)).ok();
            match found {
                Some(Content { chunk, .. }) => {
                    file.truncate(chunk.summary().bytes as usize);
                    self.known.chunks.last_mut().expect("begun").1 = chunk.summary().clone();
                    self.chunk = Some(chunk);
                }
                None => drop(self.known.chunks.pop()),
            }
        }
        let at = self.known.chunks.last().map_or_else(Vector::new, |(_, chunk)| chunk.to.clone());
        let last = self.known.chunks.iter().rev().find_map(|(_, chunk)| chunk.last.clone());
        let newest = last.as_ref().map_or(Moment::default(), |mark| mark.asked);
        (self.recorder, self.followed, self.new_seed) = (Recorder::new(at, last), None, None);
        self.seeds.retain(|since, _| *since <= newest);
        self.known.seeds.retain(|seed| seed.since <= newest);
    }
    fn skip_to(&mut self, at: Vector, unnoticed: bool) {
        if unnoticed {
            // As if everything between had come.
            let seats: Vec<_> = at.iter().map(|(seat, to)| FeedItem::Advance { seat, to }).collect();
            return self.take(seats);
        }
        self.complete();
        let last = self.known.chunks.iter().rev().find_map(|(_, chunk)| chunk.last.clone());
        (self.recorder, self.new_seed) = (Recorder::new(at, last), None);
    }
    fn take(&mut self, items: Vec<FeedItem>) {
        let from = self.recorder.at().clone();
        let items = self.recorder.take(items);
        if !items.is_empty() {
            self.write(&from, &Entry::Items(items));
        }
    }
    fn write_marks(&mut self) {
        for mark in self.recorder.due() {
            let at = self.recorder.at().clone();
            self.write(&at, &Entry::Mark(mark.clone()));
            if let Some(seed) = self.new_seed.take_if(|seed| mark.at.covers(&seed.at)) {
                self.known.seeds.push(Base { since: mark.asked, at: seed.at.clone() });
                self.seeds.insert(mark.asked, seed);
            }
        }
    }
    /// What nobody needs goes; every moment of the window that could be reached still can.
    fn prune(&mut self, now: Moment) {
        let start = Moment(now.0.saturating_sub(self.window_ms));
        let within = |spans: Vec<(Moment, Moment)>| -> Vec<_> {
            let spans = spans.into_iter().filter(|(_, end)| *end >= start);
            spans.map(|(begin, end)| (begin.max(start), end)).collect()
        };
        let before = within(self.known.spans());
        let unneeded = self.known.unneeded(start);
        for seed in self.known.seeds.drain(..unneeded.seeds) {
            self.seeds.remove(&seed.since);
        }
        for (number, chunk) in self.known.chunks.drain(..unneeded.chunks) {
            self.files.remove(&number);
            chunk.records.into_iter().for_each(|record| self.records.forget(record));
        }
        assert_eq!(within(self.known.spans()), before, "moments are gone with what nobody needed");
    }

    /// How everything was at one of the moments that can be reached.
    fn go_back(&mut self) -> Option<(Mark, RowStore)> {
        let spans = self.known.spans();
        let (begin, end) = *spans.get(self.random.below(spans.len().max(1) as u64) as usize)?;
        let wanted = Moment(self.random.between(begin.0, end.0));
        let begun = |(_, chunk): &(u64, node_archive::Summary)| {
            chunk.first.as_ref().is_some_and(|mark| mark.asked <= wanted)
        };
        let chunk =
            self.known.chunks.iter().rposition(begun).expect("a moment within a span has a mark before it");
        let entries = |number: u64| {
            Content::read(Bytes::copy_from_slice(&self.files[&number])).expect("it was written").entries
        };
        let marks = entries(self.known.chunks[chunk].0).into_iter().filter_map(|entry| match entry {
            Entry::Mark(mark) if mark.asked <= wanted => Some(mark),
            Entry::Mark(_) | Entry::Items(_) => None,
        });
        let mark = marks.last().expect("the chunk's first is one");
        let way = self.known.way(mark.asked, chunk).expect("a moment within a span can be reached");
        let mut rows = RowStore::new(usize::MAX);
        rows.begin_from(&self.seeds[&self.known.seeds[way.seed].since]);
        for (number, _) in &self.known.chunks[way.chunks] {
            for entry in entries(*number) {
                if let Entry::Items(items) = entry {
                    let items = self.records.filled(mark.of(items), rows.applied());
                    rows.apply(items, &mark.at);
                }
            }
        }
        assert!(rows.applied() == &mark.at, "the way to {} ends at {}", mark.at, rows.applied());
        Some((mark, rows))
    }
}

impl World {
    /// The archive does what there is to do.
    pub(super) fn archive_works(&mut self) {
        let Some(mut archiver) = self.archiver.take() else { return };
        let now = self.context.now;
        if archiver.random.chance(1) {
            archiver.die();
        }
        if archiver.random.chance(1) {
            archiver.away_until = now + archiver.random.between(50, 2_000) * MS;
        }
        if archiver.away_until <= now {
            self.follow(&mut archiver);
            archiver.prune(Moment(now / MS));
        }
        self.archiver = Some(archiver);
    }

    fn follow(&mut self, archiver: &mut Archiver) {
        let follows = |followed: &Followed, nodes: &[Node]| {
            let node = &nodes[followed.node];
            node.run == followed.run && node.is_member() && node.live.is_some()
        };
        if archiver.followed.as_ref().is_none_or(|followed| !follows(followed, &self.nodes))
            || archiver.random.chance(1)
        {
            let node = archiver.random.below(self.nodes.len() as u64) as usize;
            let (run, subscriber) = (self.nodes[node].run, Subscriber::new(archiver.recorder.at().clone()));
            archiver.followed = Some(Followed { node, run, subscriber, asked: None });
        }
        let Some(mut followed) = archiver.followed.take() else { return };
        if !follows(&followed, &self.nodes) {
            return;
        }
        let node = &mut self.nodes[followed.node];
        for _ in 0..TURN {
            match node.tell(&mut followed.subscriber) {
                Some(Reply::Feed { items, .. }) => {
                    if !archiver.records.copy(&items, &node.records) {
                        return; // Somebody else has it, or there will be a gap.
                    }
                    archiver.take(items);
                }
                Some(Reply::FeedReset { at }) => {
                    archiver.skip_to(at, self.context.plant == Plant::GapUnnoticed);
                }
                _ => break,
            }
        }
        mark(archiver, &mut followed, node, &mut self.context);
        archiver.write_marks();
        let now = Moment(self.context.now / MS);
        if archiver.new_seed.is_none() && archiver.known.wants_seed(now, archiver.window_ms) {
            let at = node.rows.applied().clone();
            if archiver.known.reaches(&at) {
                archiver.recorder.seeded(&at);
                archiver.new_seed = Some(self.context.oracle.as_cut(&node.rows));
            }
        }
        archiver.followed = Some(followed);
    }

    /// Runs to the end, and then goes back to a moment: how it was, compared with what had been decided and acknowledged.
    pub fn run_to_moment(mut self) -> (crate::Report, Option<Cut>) {
        self.work(self.setup.milliseconds);
        let report = self.end();
        let mut archiver = self.archiver.take().expect("the world has an archive");
        let cut = archiver.go_back().map(|(mark, rows)| {
            let told = &archiver.told[&mark.asked];
            assert!(
                mark.at.covers(told),
                "{} lacks something of {told}, which clients had been told",
                mark.at
            );
            self.context.oracle.cut(&rows);
            self.context.oracle.last_cut.take().expect("it was just compared")
        });
        (report, cut)
    }
}

/// Asks what is acknowledged, or hears the answer.
fn mark(archiver: &mut Archiver, followed: &mut Followed, node: &mut Node, context: &mut Context) {
    let now = context.now;
    if let Some((number, began, told)) = &followed.asked {
        let given = node.live.as_ref().and_then(|live| live.given.get(number).cloned());
        if let Some(at) = given {
            let (asked, answered) = (Moment(began / MS), Moment(now / MS));
            archiver.recorder.mark(Mark { asked, answered, at });
            archiver.told.insert(asked, told.clone());
        } else if began + PATIENCE > now {
            return;
        }
        followed.asked = None;
    }
    if archiver.marked_at + MARK_EVERY <= now {
        archiver.marked_at = now;
        let told = context.oracle.acknowledged.clone();
        followed.asked = node.want_cut(context).map(|number| (number, now, told));
    }
}

impl Records {
    /// Takes what large transactions wrote. False if the storage node does not have it.
    fn copy(&mut self, items: &[FeedItem], from: &Records) -> bool {
        let named = items.iter().filter_map(|item| match item {
            FeedItem::Commit(txn) => txn.bulk.as_ref().map(|bulk| bulk.record),
            FeedItem::Advance { .. } => None,
        });
        let mut copy = |record: RecordId| {
            let piece = from.piece(record, 0, usize::MAX);
            piece.map(|(total, bytes)| self.take(record, total, 0, &bytes)).is_some()
        };
        named.into_iter().all(&mut copy)
    }
}
