//! Simulates checkpoints: consistent copies of one storage node's rows, from which base backups are made and
//! other simulations start (`docs/rfcs/0012-base-backups.md`).
//!
//! Storage nodes are asked for checkpoints at random times, regardless of faults. The oracle compares a
//! checkpoint's rows with the transactions decided up to its version vector, and with the commits that had
//! been acknowledged to clients when it was requested.

use std::collections::BTreeMap;
use std::rc::Rc;

use consistency_checker::list_append::{Isolation, ListAction, Operation, Transaction};
use node_core::ids::{Key, TxnOutcome, VersionVector};
use node_core::purge::PurgeStage;
use node_core::wire::RowVersion;

use crate::instance::{ReplicaRows, decode_all_lists};
use crate::oracle::Oracle;
use crate::rows::SimRowStore;
use crate::storage::SimStorageNode;
use crate::world::Simulation;

/// A consistent copy of one storage node's rows, as of one version vector.
#[derive(Debug)]
pub struct VolumeCheckpoint {
    pub(crate) at: VersionVector,
    pub(crate) rows: BTreeMap<Key, RowVersion>,
    /// The stage of enabling tombstone purging, and the version vector up to which tombstones may have been
    /// purged.
    pub(crate) purge: (PurgeStage, VersionVector),
    /// The numbers of list rows and of padding rows in the workload of the simulation that took the
    /// checkpoint.
    pub(crate) shape: (u64, u64),
    /// The highest value that the workload has appended to any list so far.
    pub(crate) elements: u32,
}

/// The checkpoint from which the disks of a new simulation bootstrap.
pub(crate) type SimBaseBackup = Rc<VolumeCheckpoint>;

impl Simulation {
    /// Occasionally requests a checkpoint from a running storage node.
    pub(super) fn maybe_request_checkpoint(&mut self) {
        let Some(random) = &mut self.checkpoints else { return };
        let (requested, node) = (random.chance(3), random.below(self.nodes.len() as u64) as usize);
        if requested {
            self.nodes[node].request_checkpoint(&mut self.context);
        }
    }
}

impl SimStorageNode {
    /// Requests a checkpoint of this node's rows, which must contain every commit acknowledged so far.
    pub(crate) fn request_checkpoint(&mut self, context: &mut crate::context::SimContext) -> Option<u64> {
        let acknowledged = context.oracle.acknowledged.clone();
        let live = self.live.as_mut()?;
        live.requested_checkpoints.push(acknowledged);
        let number = live.requested_checkpoints.len() as u64 - 1;
        context.log(|| format!("node {} is asked for checkpoint {number}", self.index));
        self.enqueue_checkpoint(number, context);
        Some(number)
    }
    /// Takes the current rows as the requested checkpoint and verifies them.
    pub(crate) fn complete_checkpoint(&mut self, number: u64, context: &mut crate::context::SimContext) {
        let Some(live) = &mut self.live else { return };
        let (at, acknowledged) = (self.rows.applied(), &live.requested_checkpoints[number as usize]);
        live.completed_checkpoints.insert(number, at.clone());
        assert!(
            at.covers(acknowledged),
            "the checkpoint at {at} does not cover {acknowledged}, which had been acknowledged to clients"
        );
        context.log(|| format!("node {} takes a checkpoint at {at}", self.index));
        context.oracle.check_checkpoint(&self.rows);
    }
}

impl Oracle {
    /// Asserts that a checkpoint contains exactly the rows written by the transactions that committed up to
    /// its version vector.
    pub(crate) fn check_checkpoint(&mut self, store: &SimRowStore) {
        let (at, rows) = (store.applied(), store.latest_versions());
        let all: Vec<_> = rows.iter().map(|(key, version)| (key.clone(), version.clone())).collect();
        self.check_scan(&all, at);
        assert!(
            rows.keys().all(|key| self.was_written(key)),
            "the checkpoint has a row that was never written"
        );
        self.counts.checkpoints += 1;
        self.last_checkpoint = Some(self.make_checkpoint(store));
    }
    pub(crate) fn make_checkpoint(&self, store: &SimRowStore) -> VolumeCheckpoint {
        let (at, rows, purge) =
            (store.applied().clone(), store.latest_versions().clone(), store.purge_state());
        VolumeCheckpoint {
            at,
            rows,
            purge,
            shape: (self.workload.lists, self.workload.padding_rows),
            elements: self.elements,
        }
    }
    /// Initializes the oracle with a checkpoint's rows, as if one transaction had written them.
    pub(crate) fn bootstrap_from(&mut self, checkpoint: &VolumeCheckpoint) {
        self.purging = checkpoint.purge.0 == PurgeStage::Active;
        self.purged = checkpoint.purge.1.clone();
        for (key, version) in &checkpoint.rows {
            self.decisions.insert(version.ver.txn, TxnOutcome::Commit);
            self.add_initial_row(key, version);
        }
        self.initial_replica = ReplicaRows::of_volume(&checkpoint.rows, &self.workload);
        let lists = decode_all_lists(&checkpoint.rows).into_iter();
        let appends = lists.flat_map(|(list, elements)| {
            elements.into_iter().map(move |element| ListAction::Append { list, element })
        });
        let operations = appends.map(|action| Operation { began: 0, ended: 0, action }).collect();
        self.elements = checkpoint.elements;
        self.history.transactions.push(Transaction {
            client: u32::MAX,
            connection: u64::MAX,
            instance: 0,
            began: 0,
            ended: 0,
            outcome: consistency_checker::ClientOutcome::Committed,
            fresh: false,
            isolation: Isolation::Snapshot,
            operations,
        });
    }
}
