//! Decides when a storage node starts purging, and which history it may delete ([`crate::purge`]).

use super::{StorageAction, StorageNodeAccess, StorageStateMachine, instances};
use crate::connected_instances::ConnectedInstances;
use crate::ids::{StorageId, VersionVector};
use crate::purge::{PurgeStage, PurgeStatus};

/// The storage node's disk space state. It changes slowly, so it is updated periodically and not in every
/// batch.
#[derive(Clone, Debug, Default)]
pub struct DiskSpaceState {
    /// The row store's durable purge stage.
    pub stage: PurgeStage,
    /// How far the archive has received the change log from this node, if it has recently.
    pub archived: Option<VersionVector>,
    /// Whether enough reserved space is left for transactions that free space.
    pub reserve_available: bool,
}

impl StorageStateMachine {
    pub fn set_space(&mut self, space: DiskSpaceState) {
        self.space = space;
    }
    /// Returns the vector up to which no storage node or archive needs transaction bodies any more. It is
    /// empty while a storage node is unavailable.
    pub fn history_delivered(&self) -> VersionVector {
        let durable = self.catch_up.durable_everywhere(&self.durable).unwrap_or_default();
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
        let upgraded = |instances: &mut ConnectedInstances| instances.all_support_purge();
        if let Some(stage) = self.purge_peers.next_stage(&self.purge_status())
            && self.is_member()
            && instances(node, upgraded)
        {
            out.push(StorageAction::PersistPurgeStage(stage));
        }
    }
}
