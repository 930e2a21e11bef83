//! Integration tests with real processes. Each test starts a playground cluster from the built binary and
//! uses it through MySQL connections.

mod accounts;
mod archive;
mod auto_pause;
mod binary_log;
mod certificates;
mod cluster_locks;
mod consistency;
mod console;
mod container;
mod deep_statements;
mod direct_links;
mod endpoints;
mod engine_version;
mod fault_rules;
mod fault_test;
mod first_run;
mod forwarding;
mod harness;
mod hot_rows;
mod isolation;
mod large_tables;
mod load;
mod manifest_setup;
mod mariadb;
mod metrics;
mod multi_master;
mod name_case;
mod partitions;
mod playground;
mod prerequisites;
mod promises_under_faults;
mod protocol;
mod readmission;
mod realism;
mod released_data;
mod row_locks;
mod serializable;
mod single_master;
mod snapshots;
mod storage;
mod stress;
#[path = "../../storage/tests/nodes/tmpfs.rs"]
mod tmpfs;
mod transcripts;
mod variables;
