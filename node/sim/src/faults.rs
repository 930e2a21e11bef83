//! Fault rates of a simulation, and the bugs that can be injected on purpose.

use node_core::injected_bugs::InjectedBug;

/// The probability of each fault, zero by default. Percentages apply per message. Per mille values apply per
/// fault injection tick, every 20 ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultRates {
    /// Percent of messages that are lost.
    pub message_loss: u64,
    /// Percent of messages that are delivered twice.
    pub message_duplication: u64,
    /// Percent of messages that are delayed and overtaken by others.
    pub message_delay: u64,
    /// Per mille: a storage node crashes, or loses power.
    pub node_crash: u64,
    /// Per mille: all storage nodes lose power at once.
    pub blackout: u64,
    /// Per mille: an instance crashes and restarts as a new incarnation.
    pub instance_crash: u64,
    /// Per mille: an instance steps down or shuts down gracefully, and restarts later.
    pub instance_shutdown: u64,
    /// Per mille: one link or all links of some processes are partitioned, in one direction or both.
    pub partition: u64,
    /// Per mille: a connection breaks.
    pub connection_reset: u64,
    /// Per mille: a disk is slow for a while.
    pub slow_disk: u64,
    /// Per mille: a disk is full for a while.
    pub full_disk: u64,
    /// Per mille: a bit flips in a storage node's write-ahead log, which the node detects at its next start.
    pub bit_rot: u64,
    /// Per mille: a disk is lost permanently.
    pub lost_disk: u64,
    /// Per mille: an instance's clock jumps forwards.
    pub clock_jump: u64,
    /// Per mille: an instance is not scheduled for a while.
    pub pause: u64,
    /// Per mille: one process or all processes are starved of CPU for a while.
    pub cpu_starvation: u64,
    /// Per mille: the links of one process have low bandwidth for a while.
    pub slow_link: u64,
    /// Per mille: an instance loses its write quorum for longer than every timeout.
    pub long_outage: u64,
}

/// A deliberately injected bug, which proves that the simulation can detect it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SimBug {
    /// No bug: the production behaviour.
    #[default]
    None,
    /// A bug in production code.
    Core(InjectedBug),
    /// In the storage node driver: a node with an empty disk votes again at once, ignoring the Paxos promises
    /// that it lost with its old disk.
    PromiseLostWithDisk,
    /// In the network: heartbeats queue behind large data transfers.
    HeartbeatBehindBulk,
    /// In the archiver: transactions that it has missed are treated as recorded.
    GapUnnoticed,
}
