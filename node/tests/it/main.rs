//! Whole clusters of real processes: the built binary, started by its playground, used through MySQL.

mod accounts;
mod archive;
mod certificates;
mod consistency;
mod container;
mod cuts;
mod definitions;
mod disk;
mod endpoints;
mod extremes;
mod forwarding;
mod harness;
mod isolation;
mod large;
mod limits;
mod load;
mod mariadb;
mod multi_master;
mod playground;
mod protocol;
mod readmission;
mod realism;
mod released;
mod schema_races;
mod single_master;
mod snapshots;
mod storage;
mod sysbench;
#[path = "../../storage/tests/nodes/tmpfs.rs"]
mod tmpfs;
mod variables;
