//! Integration tests of in-process storage nodes over loopback: durability of promises, and behaviour with
//! full, damaged or mismatched disks.

mod base_backups;
mod disk_full;
mod durability;
mod harness;
mod hung_disk;
mod limits;
mod mtls;
mod purge;
mod scrub;
mod standalone_archive;
mod tmpfs;
