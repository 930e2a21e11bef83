//! When a storage node begins to purge, and which of the history it may drop ([`crate::purge`]).

use super::{Action, Keeper, Node, instances};
use crate::ids::{StorageId, Vector};
use crate::instances::Instances;
use crate::purge::{PurgeStatus, Stage};

/// What the node knows about its disk space. It changes slowly, so the node tells it now and then, not in every turn.
#[derive(Clone, Debug, Default)]
pub struct Space {
    /// The durable stage of the rows.
    pub stage: Stage,
    /// How far the archive has received the history from this node, if it has lately.
    pub archived: Option<Vector>,
    /// Enough of the reserve is left for transactions that free space.
    pub reserve: bool,
}

impl Keeper {
    pub fn set_space(&mut self, space: Space) {
        self.space = space;
    }
    /// No storage node and no archive needs the records of transactions up to here. Empty while a storage node is away.
    pub fn history_delivered(&self) -> Vector {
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
    pub(super) fn take_purge_status(
        &mut self,
        peer: StorageId,
        status: PurgeStatus,
        node: &mut dyn Node,
        out: &mut Vec<Action>,
    ) {
        self.purge_peers.set(peer, Some(status));
        let upgraded = |instances: &mut Instances| instances.all_purge();
        if let Some(stage) = self.purge_peers.next_stage(&self.purge_status())
            && self.is_member()
            && instances(node, upgraded)
        {
            out.push(Action::Purge(stage));
        }
    }
}
