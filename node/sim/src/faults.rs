//! What goes wrong, and what is planted.

use node_core::mistakes::Mistake;

/// What goes wrong; by default nothing. Per cent are of the occasions; *per mille* are chances in a look every 20 ms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    /// Per cent: a message is lost.
    pub lost: u64,
    /// Per cent: a message is delivered twice.
    pub twice: u64,
    /// Per cent: a message is late, and overtaken by others.
    pub late: u64,
    /// Per mille: a storage node crashes, or loses power.
    pub node_crash: u64,
    /// Per mille: all storage nodes lose power at once.
    pub blackout: u64,
    /// Per mille: an instance crashes and comes back as a new run.
    pub instance_crash: u64,
    /// Per mille: an instance leaves in order, and comes back later.
    pub leave: u64,
    /// Per mille: a link, or all links of somebody, are cut in one direction or both.
    pub cut: u64,
    /// Per mille: a connection breaks.
    pub reset: u64,
    /// Per mille: a disk is slow for a while.
    pub slow_disk: u64,
    /// Per mille: a disk is full for a while.
    pub full_disk: u64,
    /// Per mille: a bit of a log flips; it is found at the next start.
    pub rot: u64,
    /// Per mille: a disk is lost for good.
    pub lost_disk: u64,
    /// Per mille: an instance's clock jumps forwards.
    pub jump: u64,
    /// Per mille: an instance is not scheduled for a while.
    pub pause: u64,
    /// Per mille: somebody, or everybody, waits for the processor again and again for a while.
    pub little_cpu: u64,
    /// Per mille: the links of somebody carry little for a while.
    pub slow_link: u64,
}

/// A mistake made on purpose, so that the simulation is known to find it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Plant {
    /// None: the code as it ships.
    #[default]
    Nothing,
    /// In node-core.
    Core(Mistake),
    /// In the shell: a node whose disk is empty comes back as if it had promised nothing.
    PromiseLostWithDisk,
    /// In the network: heartbeats wait until bulk has passed.
    HeartbeatBehindBulk,
    /// In the archive: what it missed counts as recorded.
    GapUnnoticed,
    /// In the instance: a schema change skips its barrier while the instance has a read lease.
    BarrierTrustsLease,
}
