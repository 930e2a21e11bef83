//! Simulates the archiver (`docs/rfcs/0013-archive.md`). It runs the production state machines of
//! `node-archive` over in-memory files, which a crash may truncate at any point.
//!
//! The archiver subscribes to the decided transactions of one storage node at a time, while all other faults
//! are injected. At the end, the archive is restored to a random point in time. The oracle checks the
//! restored rows, and another simulation can start from them.

use std::collections::BTreeMap;

use bytes::Bytes;
use node_archive::{
    ArchiveIndex, BaseBackupInfo, ChangeLogRecorder, ChunkContents, ChunkEncoder, ChunkEntry, RestorePoint,
    TimeIndexEntry,
};
use node_core::feed::ChangeFeedSubscriber;
use node_core::ids::{BulkPayloadId, VersionVector};
use node_core::wire::{ChangeFeedItem, Reply};

use crate::Random;
use crate::bulk_payloads::SimBulkPayloadStore;
use crate::checkpoints::VolumeCheckpoint;
use crate::context::SimContext;
use crate::faults::SimBug;
use crate::net::{MS, Micros};
use crate::rows::SimRowStore;
use crate::storage::SimStorageNode;
use crate::world::Simulation;

/// Maximum number of messages with decided transactions that the archiver reads per step.
const MESSAGES_PER_BATCH: usize = 8;
const TIME_INDEX_INTERVAL: Micros = 60 * MS;
/// How long the archiver waits for a storage node to respond to a checkpoint request.
const CHECKPOINT_TIMEOUT: Micros = 1_000 * MS;

/// The storage node from which the archiver receives decided transactions.
struct ChangeFeedSource {
    node: usize,
    run: u64,
    subscriber: ChangeFeedSubscriber,
    /// The outstanding checkpoint request, whose response maps a time to a log position: the request's
    /// number, its start time, and the commits that had been acknowledged to clients by then.
    pending_checkpoint: Option<(u64, Micros, VersionVector)>,
}

pub(crate) struct SimArchiver {
    random: Random,
    recorder: ChangeLogRecorder,
    source: Option<ChangeFeedSource>,
    /// The archive's storage is unreachable until this time.
    unavailable_until: Micros,
    last_indexed_at: Micros,
    /// The files of the archive's change log, by number. The last one is still being written while `chunk` is
    /// set.
    files: BTreeMap<u64, Vec<u8>>,
    chunk: Option<ChunkEncoder>,
    index: ArchiveIndex,
    records: SimBulkPayloadStore,
    /// Base backups, keyed by the earliest time to which they can be restored.
    base_backups: BTreeMap<RestorePoint, VolumeCheckpoint>,
    pending_base_backup: Option<VolumeCheckpoint>,
    window_ms: u64,
    /// For each time in the archive's time index, the commits that had been acknowledged to clients by then.
    acknowledged: BTreeMap<RestorePoint, VersionVector>,
}

impl SimArchiver {
    pub(crate) fn new(seed: u64) -> SimArchiver {
        let mut random = Random::new(seed ^ 0xa0c4);
        let window_ms = random.between(500, 6_000);
        SimArchiver {
            random,
            recorder: ChangeLogRecorder::default(),
            source: None,
            unavailable_until: 0,
            last_indexed_at: 0,
            files: BTreeMap::new(),
            chunk: None,
            index: ArchiveIndex::default(),
            records: SimBulkPayloadStore::default(),
            base_backups: BTreeMap::new(),
            pending_base_backup: None,
            window_ms,
            acknowledged: BTreeMap::new(),
        }
    }

    fn write(&mut self, from: &VersionVector, entry: &ChunkEntry) {
        if self.chunk.is_none() {
            let number = self.index.chunks.last().map_or(1, |(number, _)| number + 1);
            let (chunk, bytes) = ChunkEncoder::start(from.clone());
            self.files.insert(number, bytes.to_vec());
            self.index.chunks.push((number, chunk.summary().clone()));
            self.chunk = Some(chunk);
        }
        let (chunk, (number, summary)) =
            (self.chunk.as_mut().expect("begun"), self.index.chunks.last_mut().expect("begun"));
        self.files.get_mut(number).expect("begun").extend_from_slice(&chunk.append(entry));
        *summary = chunk.summary().clone();
        if self.random.chance(4) {
            self.finish_chunk();
        }
    }
    fn finish_chunk(&mut self) {
        let (Some(chunk), Some((number, _))) = (self.chunk.take(), self.index.chunks.last()) else { return };
        self.files.get_mut(number).expect("begun").extend_from_slice(&chunk.finish());
    }
    /// Crashes the archiver, and recovers from whatever reached its storage.
    fn crash_and_recover(&mut self) {
        if let (Some(_), Some((number, _))) = (self.chunk.take(), self.index.chunks.last()) {
            let file = self.files.get_mut(number).expect("begun");
            let lost = self.random.below(file.len().min(300) as u64 + 1) as usize;
            file.truncate(file.len() - lost);
            let found = ChunkContents::read(Bytes::copy_from_slice(file)).ok();
            match found {
                Some(ChunkContents { chunk, .. }) => {
                    file.truncate(chunk.summary().bytes as usize);
                    self.index.chunks.last_mut().expect("begun").1 = chunk.summary().clone();
                    self.chunk = Some(chunk);
                }
                None => drop(self.index.chunks.pop()),
            }
        }
        let at = self.index.chunks.last().map_or_else(VersionVector::new, |(_, chunk)| chunk.to.clone());
        let last = self.index.chunks.iter().rev().find_map(|(_, chunk)| chunk.last.clone());
        let newest =
            last.as_ref().map_or(RestorePoint::default(), |update_time_index| update_time_index.requested_at);
        (self.recorder, self.source, self.pending_base_backup) =
            (ChangeLogRecorder::new(at, last), None, None);
        self.base_backups.retain(|since, _| *since <= newest);
        self.index.backups.retain(|seed| seed.since <= newest);
    }
    fn skip_to(&mut self, at: VersionVector, unnoticed: bool) {
        if unnoticed {
            // Injected bug: pretend that the transactions which the archiver missed were recorded.
            let writer_slots: Vec<_> =
                at.iter().map(|(writer_slot, to)| ChangeFeedItem::Advance { writer_slot, to }).collect();
            return self.record_items(writer_slots);
        }
        self.finish_chunk();
        let last = self.index.chunks.iter().rev().find_map(|(_, chunk)| chunk.last.clone());
        (self.recorder, self.pending_base_backup) = (ChangeLogRecorder::new(at, last), None);
    }
    fn record_items(&mut self, items: Vec<ChangeFeedItem>) {
        let from = self.recorder.position().clone();
        let items = self.recorder.accept_items(items);
        if !items.is_empty() {
            self.write(&from, &ChunkEntry::Items(items));
        }
    }
    fn write_time_index_entries(&mut self) {
        for update_time_index in self.recorder.take_ready_entries() {
            let at = self.recorder.position().clone();
            self.write(&at, &ChunkEntry::TimeIndexEntry(update_time_index.clone()));
            if let Some(seed) = self.pending_base_backup.take_if(|seed| update_time_index.at.covers(&seed.at))
            {
                self.index
                    .backups
                    .push(BaseBackupInfo { since: update_time_index.requested_at, at: seed.at.clone() });
                self.base_backups.insert(update_time_index.requested_at, seed);
            }
        }
    }
    /// Deletes unneeded change log files and base backups, and asserts that no time within the retention
    /// window stops being restorable.
    fn prune(&mut self, now: RestorePoint) {
        let start = RestorePoint(now.0.saturating_sub(self.window_ms));
        let within = |spans: Vec<(RestorePoint, RestorePoint)>| -> Vec<_> {
            let spans = spans.into_iter().filter(|(_, end)| *end >= start);
            spans.map(|(begin, end)| (begin.max(start), end)).collect()
        };
        let before = within(self.index.restorable_ranges());
        let unneeded = self.index.plan_prune(start);
        for seed in self.index.backups.drain(..unneeded.backups) {
            self.base_backups.remove(&seed.since);
        }
        for (number, chunk) in self.index.chunks.drain(..unneeded.chunks) {
            self.files.remove(&number);
            chunk.bulk_payloads.into_iter().for_each(|record| self.records.remove(record));
        }
        assert_eq!(within(self.index.restorable_ranges()), before, "pruning removed restorable times");
    }

    /// Restores the rows to a random restorable time.
    fn restore_to_random_time(&mut self) -> Option<(TimeIndexEntry, SimRowStore)> {
        let spans = self.index.restorable_ranges();
        let (begin, end) = *spans.get(self.random.below(spans.len().max(1) as u64) as usize)?;
        let target_time = RestorePoint(self.random.between(begin.0, end.0));
        let begun = |(_, chunk): &(u64, node_archive::ChunkSummary)| {
            chunk
                .first
                .as_ref()
                .is_some_and(|update_time_index| update_time_index.requested_at <= target_time)
        };
        let chunk = self
            .index
            .chunks
            .iter()
            .rposition(begun)
            .expect("a restorable time has a time index entry before it");
        let entries = |number: u64| {
            ChunkContents::read(Bytes::copy_from_slice(&self.files[&number]))
                .expect("the chunk was written by this archiver")
                .entries
        };
        let marks = entries(self.index.chunks[chunk].0).into_iter().filter_map(|entry| match entry {
            ChunkEntry::TimeIndexEntry(update_time_index)
                if update_time_index.requested_at <= target_time =>
            {
                Some(update_time_index)
            }
            ChunkEntry::TimeIndexEntry(_) | ChunkEntry::Items(_) => None,
        });
        let update_time_index = marks.last().expect("the chunk's first time index entry qualifies");
        let plan = self
            .index
            .plan_restore(update_time_index.requested_at, chunk)
            .expect("a time within a span is restorable");
        let mut rows = SimRowStore::new(usize::MAX);
        rows.bootstrap_from(&self.base_backups[&self.index.backups[plan.backup].since]);
        for (number, _) in &self.index.chunks[plan.chunks] {
            for entry in entries(*number) {
                if let ChunkEntry::Items(items) = entry {
                    let items =
                        self.records.attach_payloads(update_time_index.filter_items(items), rows.applied());
                    rows.apply(items, &update_time_index.at);
                }
            }
        }
        // Like `node-storage`, advance past the aborted transactions just before the restore point. The change
        // log has no item for them if a commit follows them.
        let end =
            update_time_index.at.iter().map(|(writer_slot, to)| ChangeFeedItem::Advance { writer_slot, to });
        rows.apply(end.collect(), &update_time_index.at);
        assert!(
            rows.applied() == &update_time_index.at,
            "the restore to {} ended at {}",
            update_time_index.at,
            rows.applied()
        );
        Some((update_time_index, rows))
    }
}

impl Simulation {
    /// Runs one step of the archiver, with random crashes and outages.
    pub(super) fn step_archiver(&mut self) {
        let Some(mut archiver) = self.archiver.take() else { return };
        let now = self.context.now;
        if archiver.random.chance(1) {
            archiver.crash_and_recover();
        }
        if archiver.random.chance(1) {
            archiver.unavailable_until = now + archiver.random.between(50, 2_000) * MS;
        }
        if archiver.unavailable_until <= now {
            self.read_feed(&mut archiver);
            archiver.prune(RestorePoint(now / MS));
        }
        self.archiver = Some(archiver);
    }

    fn read_feed(&mut self, archiver: &mut SimArchiver) {
        let is_available = |source: &ChangeFeedSource, nodes: &[SimStorageNode]| {
            let node = &nodes[source.node];
            node.incarnation == source.run && node.is_member() && node.live.is_some()
        };
        if archiver.source.as_ref().is_none_or(|source| !is_available(source, &self.nodes))
            || archiver.random.chance(1)
        {
            let node = archiver.random.below(self.nodes.len() as u64) as usize;
            let (run, subscriber) = (
                self.nodes[node].incarnation,
                ChangeFeedSubscriber::new(archiver.recorder.position().clone()),
            );
            archiver.source = Some(ChangeFeedSource { node, run, subscriber, pending_checkpoint: None });
        }
        let Some(mut source) = archiver.source.take() else { return };
        if !is_available(&source, &self.nodes) {
            return;
        }
        let node = &mut self.nodes[source.node];
        for _ in 0..MESSAGES_PER_BATCH {
            match node.next_feed_reply(&mut source.subscriber, None, 0) {
                Some(Reply::Feed { items, .. }) => {
                    if !archiver.records.copy_payloads(&items, &node.records) {
                        return; // This node lacks the data of a large transaction. Either another node has it, or the archive will have a gap.
                    }
                    archiver.record_items(items);
                }
                Some(Reply::FeedReset { at }) => {
                    archiver.skip_to(at, self.context.injected_bug == SimBug::GapUnnoticed);
                }
                _ => break,
            }
        }
        update_time_index(archiver, &mut source, node, &mut self.context);
        archiver.write_time_index_entries();
        let now = RestorePoint(self.context.now / MS);
        if archiver.pending_base_backup.is_none() && archiver.index.needs_base_backup(now, archiver.window_ms)
        {
            let at = node.rows.applied().clone();
            if archiver.index.is_contiguous_from(&at) {
                archiver.recorder.note_base_backup(&at);
                archiver.pending_base_backup = Some(self.context.oracle.make_checkpoint(&node.rows));
            }
        }
        archiver.source = Some(source);
    }

    /// Runs the simulation, restores the archive to a random time, and checks the restored rows against the
    /// transactions that had been decided and acknowledged by then.
    pub fn run_and_restore(mut self) -> (crate::SimReport, Option<VolumeCheckpoint>) {
        self.run_for(self.setup.duration_ms);
        let report = self.heal_and_check();
        let mut archiver = self.archiver.take().expect("the world has an archive");
        let cut = archiver.restore_to_random_time().map(|(update_time_index, rows)| {
            let acknowledged = &archiver.acknowledged[&update_time_index.requested_at];
            assert!(
                update_time_index.at.covers(acknowledged),
                "{} does not cover {acknowledged}, which had been acknowledged to clients",
                update_time_index.at
            );
            self.context.oracle.check_checkpoint(&rows);
            self.context.oracle.last_checkpoint.take().expect("the oracle has just checked this checkpoint")
        });
        (report, cut)
    }
}

/// Maintains the archive's index from times to log positions: requests the storage node's current position
/// when a new entry is due, and records the response.
fn update_time_index(
    archiver: &mut SimArchiver,
    source: &mut ChangeFeedSource,
    node: &mut SimStorageNode,
    context: &mut SimContext,
) {
    let now = context.now;
    if let Some((number, began, acknowledged)) = &source.pending_checkpoint {
        let given = node.live.as_ref().and_then(|live| live.completed_checkpoints.get(number).cloned());
        if let Some(at) = given {
            let (asked, answered) = (RestorePoint(began / MS), RestorePoint(now / MS));
            archiver.recorder.queue_time_entry(TimeIndexEntry {
                requested_at: asked,
                responded_at: answered,
                at,
            });
            archiver.acknowledged.insert(asked, acknowledged.clone());
        } else if began + CHECKPOINT_TIMEOUT > now {
            return;
        }
        source.pending_checkpoint = None;
    }
    if archiver.last_indexed_at + TIME_INDEX_INTERVAL <= now {
        archiver.last_indexed_at = now;
        let acknowledged = context.oracle.acknowledged.clone();
        source.pending_checkpoint =
            node.request_checkpoint(context).map(|number| (number, now, acknowledged));
    }
}

impl SimBulkPayloadStore {
    /// Copies the data of the large transactions in `items` from a storage node. Returns false if the node
    /// lacks the data of any of them.
    fn copy_payloads(&mut self, items: &[ChangeFeedItem], from: &SimBulkPayloadStore) -> bool {
        let named = items.iter().filter_map(|item| match item {
            ChangeFeedItem::Commit(txn) => txn.bulk.as_ref().map(|bulk| bulk.record),
            ChangeFeedItem::Advance { .. } => None,
        });
        let mut copy_payloads = |record: BulkPayloadId| {
            let piece = from.read_fragment(record, 0, usize::MAX);
            piece.map(|(total, bytes)| self.append_fragment(record, total, 0, &bytes)).is_some()
        };
        named.into_iter().all(&mut copy_payloads)
    }
}
