//! The privileges that SET requires.

use node_sql_catalog::accounts::Privileges;
use node_sql_catalog::plan::Scope;

/// Any one of these allows SET GLOBAL.
pub(super) const SET_GLOBAL: Privileges = Privileges::SUPER.and(Privileges::SYSTEM_VARIABLES_ADMIN);

const ADMIN: Privileges = Privileges::SYSTEM_VARIABLES_ADMIN.and(Privileges::SESSION_VARIABLES_ADMIN);

/// The session variables that MySQL restricts, by the privileges of which any one is enough.
const RESTRICTED: [(Privileges, &[&str]); 4] = [
    (
        ADMIN.and(Privileges::SUPER),
        &[
            "binlog_direct_non_transactional_updates",
            "binlog_format",
            "binlog_row_image",
            "binlog_row_value_options",
            "binlog_rows_query_log_events",
            "binlog_transaction_compression",
            "binlog_transaction_compression_level_zstd",
            "bulk_insert_buffer_size",
            "character_set_database",
            "character_set_filesystem",
            "connection_memory_chunk_size",
            "connection_memory_limit",
            "global_connection_memory_tracking",
            "histogram_generation_max_mem_size",
            "pseudo_thread_id",
            "sql_generate_invisible_primary_key",
            "sql_log_bin",
            "sql_log_off",
            "sql_require_primary_key",
            "transaction_write_set_extraction",
            "xa_detach_on_prepare",
        ],
    ),
    (
        ADMIN.and(Privileges::SUPER).and(Privileges::REPLICATION_APPLIER),
        &[
            "gtid_next",
            "immediate_server_version",
            "original_commit_timestamp",
            "original_server_version",
            "pseudo_replica_mode",
            "pseudo_slave_mode",
        ],
    ),
    (
        ADMIN,
        &[
            "innodb_strict_mode",
            "internal_tmp_mem_storage_engine",
            "low_priority_updates",
            "max_delayed_threads",
            "max_error_count",
            "max_insert_delayed_threads",
            "min_examined_row_limit",
            "preload_buffer_size",
            "select_into_buffer_size",
            "select_into_disk_sync_delay",
            "show_old_temporals",
        ],
    ),
    (Privileges::FILE, &["innodb_tmpdir"]),
];

/// The privileges of which setting this variable requires any one; `None`: every account may set it.
pub(super) fn required_to_set(scope: Scope, name: &str) -> Option<Privileges> {
    match scope {
        Scope::Global => Some(SET_GLOBAL),
        Scope::Session => {
            let lists = |names: &[&str]| names.iter().any(|known| known.eq_ignore_ascii_case(name));
            RESTRICTED.iter().find(|(_, names)| lists(names)).map(|(privileges, _)| *privileges)
        }
    }
}
