//! Storage nodes in this process, over loopback: what they promise, and what they do with disks that are full,
//! damaged or wrong.

mod apart;
mod bounds;
mod full;
mod promises;
mod purge;
mod scrub;
mod seeds;
mod strangers;
mod tmpfs;
mod world;
