//! Decides when a storage node starts purging tombstones, and which old transactions it may delete
//! ([`crate::purge`]).

use super::{StorageAction, StorageNodeAccess, StorageStateMachine, query_instances};
use crate::connected_instances::ConnectedInstances;
use crate::ids::{StorageId, VersionVector};
use crate::purge::{PurgeStage, PurgeStatus};

/// The storage node's disk space state. It changes slowly, so it is updated periodically and not in every
/// batch.
#[derive(Clone, Debug, Default)]
pub struct DiskSpaceState {
    /// The row store's durable purge stage.
    pub stage: PurgeStage,
    /// The position up to which the backup archive has received this node's changes, or `None` if it has not
    /// received any recently.
    pub archived: Option<VersionVector>,
    /// Whether enough of the emergency disk reserve is left to accept transactions that free space, such as
    /// deletes.
    pub reserve_available: bool,
}

impl StorageStateMachine {
    pub fn set_disk_space_state(&mut self, space: DiskSpaceState) {
        self.space = space;
    }
    /// Returns the version vector up to which old transactions may be deleted, because neither a storage node
    /// nor the archive still needs them. It is empty while a storage node is unavailable.
    pub fn deletable_history_position(&self) -> VersionVector {
        let durable = self.catch_up.durable_on_all_nodes(&self.durable).unwrap_or_default();
        match self.purge_peers.archived(self.space.archived.as_ref()) {
            Some(archived) => durable.meet(&archived),
            None => durable,
        }
    }
    pub(super) fn purge_status(&self) -> PurgeStatus {
        let (stage, archived) = (self.space.stage, self.space.archived.clone());
        PurgeStatus { stage, generations: self.acceptor.generations(), archived }
    }
    pub(super) fn on_purge_status(
        &mut self,
        peer: StorageId,
        status: PurgeStatus,
        node: &mut dyn StorageNodeAccess,
        out: &mut Vec<StorageAction>,
    ) {
        self.purge_peers.set(peer, Some(status));
        self.advance_purge_stage(node, out);
    }
    pub(super) fn advance_purge_stage(&self, node: &mut dyn StorageNodeAccess, out: &mut Vec<StorageAction>) {
        // Starting only the storage nodes does not change the format of their disks.
        let has_instances = |instances: &mut ConnectedInstances| instances.has_instances();
        if let Some(stage) = self.purge_peers.next_stage(&self.purge_status())
            && self.is_member()
            && query_instances(node, has_instances)
        {
            out.push(StorageAction::PersistPurgeStage(stage));
        }
    }
}
