//! Logs when an instance loses and regains its connections to a write quorum of storage nodes.

use node_core::quorum::Quorum;
use tracing::warn;

#[derive(Clone, Copy, PartialEq, Eq)]
enum QuorumState {
    /// The instance is starting and has not had a write quorum yet.
    Connecting,
    Available,
    Lost,
}

pub(super) struct QuorumLossLogger {
    quorum: Quorum,
    state: QuorumState,
}

impl QuorumLossLogger {
    pub(super) fn new(quorum: Quorum) -> QuorumLossLogger {
        QuorumLossLogger { quorum, state: QuorumState::Connecting }
    }

    pub(super) fn update(&mut self, connected: usize) {
        let (needed, total) = (self.quorum.write(), self.quorum.nodes());
        if connected >= needed {
            if self.state == QuorumState::Lost {
                // Log this as a warning, so that a log filtered to warnings also shows the end of the outage.
                warn!(connected, needed, total, "write quorum restored");
            }
            self.state = QuorumState::Available;
        } else if self.state == QuorumState::Available {
            warn!(
                connected,
                needed, total, "write quorum lost: writes fail until more storage nodes are connected"
            );
            self.state = QuorumState::Lost;
        }
    }
}
