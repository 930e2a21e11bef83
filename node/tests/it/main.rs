//! Integration tests with real processes. Each test starts a playground cluster from the built binary and
//! uses it through MySQL connections.

mod accounts;
mod archive;
mod auto_pause;
mod boundary_values;
mod certificates;
mod cluster_locks;
mod consistency;
mod container;
mod ddl_crashes;
mod direct_links;
mod disk;
mod endpoints;
mod first_run;
mod forwarding;
mod harness;
mod hot_rows;
mod isolation;
mod large_transactions;
mod limits;
mod load;
mod mariadb;
mod metrics;
mod multi_master;
mod name_case;
mod partitions;
mod playground;
mod prerequisites;
mod protocol;
mod readmission;
mod realism;
mod released_data;
mod row_locks;
mod schema_races;
mod serializable;
mod single_master;
mod snapshots;
mod storage;
mod sysbench;
#[path = "../../storage/tests/nodes/tmpfs.rs"]
mod tmpfs;
mod variables;
