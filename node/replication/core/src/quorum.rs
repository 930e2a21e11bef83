//! Quorum sizes.
//!
//! Three inequalities make the protocol safe and live (`docs/rfcs/0001-commit-protocol.md`, section 0):
//!
//! - I1: the quorums of two commits that write the same key version share a node.
//! - I2: to a quorum consulted during recovery, at most one of two conflicting transactions can appear to
//!   have committed in the fast round.
//! - I3: a transaction that no node of that quorum accepted can never appear to have committed in the fast
//!   round.

/// Whether a volume has one writer or many. This determines the size of the fast quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClusterMode {
    /// One writer at a time, fenced by epochs. A transaction commits in one round trip once a write quorum
    /// accepts it.
    SingleMaster,
    /// Every instance writes: conflicting proposals compete, so a fast commit needs a larger quorum.
    MultiMaster,
}

/// The validated quorum sizes of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorum {
    nodes: usize,
    write: usize,
    fast: usize,
    mode: ClusterMode,
}

/// The error for an unsupported number of storage nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a volume has 1, 3 or 6 storage nodes, not {nodes}")]
pub struct QuorumError {
    pub nodes: usize,
}

impl Quorum {
    /// Returns the quorums for a volume of `nodes` storage nodes, which must be 1, 3 or 6. One node tolerates no
    /// failure, and serves only temporary clusters.
    pub fn new(nodes: usize, mode: ClusterMode) -> Result<Quorum, QuorumError> {
        let (write, fast_multi) = match nodes {
            1 => (1, 1),
            3 => (2, 3),
            6 => (4, 5),
            _ => return Err(QuorumError { nodes }),
        };
        let fast = match mode {
            ClusterMode::SingleMaster => write,
            ClusterMode::MultiMaster => fast_multi,
        };
        assert!(2 * write > nodes, "I1: two write quorums must intersect");
        assert!(2 * fast_multi + write > 2 * nodes, "I2: one fast commit in a view");
        assert!(fast_multi + 2 * write > 2 * nodes, "I3: unseen nodes cannot fast-commit");
        Ok(Quorum { nodes, write, fast, mode })
    }
    /// Returns N, the number of storage nodes.
    pub fn nodes(self) -> usize {
        self.nodes
    }
    /// Returns Q, the number of accepts that choose a value in a classic ballot.
    pub fn write(self) -> usize {
        self.write
    }
    /// Returns F, the number of fast accepts that commit in one round trip.
    pub fn fast(self) -> usize {
        self.fast
    }
    /// Returns R = N-Q+1, the number of replies that intersects every write quorum.
    pub fn read(self) -> usize {
        self.nodes - self.write + 1
    }
    /// Returns X = 2N-Q-F+1, the number of durable rejects that make a commit impossible (multi-master mode
    /// only).
    pub fn fast_abort(self) -> Option<usize> {
        match self.mode {
            ClusterMode::MultiMaster => Some(2 * self.nodes + 1 - self.write - self.fast),
            ClusterMode::SingleMaster => None,
        }
    }
    /// Returns whether recovery must choose COMMIT when `promises` nodes have replied and `accepts` of them
    /// accepted the transaction in the fast round. It must if, together with the nodes that have not replied,
    /// they could have formed a fast quorum.
    pub fn must_commit(self, promises: usize, accepts: usize) -> bool {
        accepts + (self.nodes - promises) >= self.fast
    }
    pub fn mode(self) -> ClusterMode {
        self.mode
    }
}
