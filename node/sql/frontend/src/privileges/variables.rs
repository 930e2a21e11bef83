//! The privileges that SET requires.

use node_sql_catalog::accounts::EffectivePrivileges;
use node_sql_parser::ast::VariableScope;
use node_sql_types::accounts::Privileges;

/// The privileges that allow SET GLOBAL; any one is enough.
pub(super) const SET_GLOBAL: Privileges = Privileges::SUPER.union(Privileges::SYSTEM_VARIABLES_ADMIN);

/// Returns whether an account may start any fault. Aurora's master user may too.
pub fn can_inject_faults(privileges: &EffectivePrivileges) -> bool {
    privileges.global().union(privileges.withheld()).intersects(SET_GLOBAL)
}

const VARIABLES_ADMIN: Privileges =
    Privileges::SYSTEM_VARIABLES_ADMIN.union(Privileges::SESSION_VARIABLES_ADMIN);

/// The session variables that MySQL restricts, grouped by the privileges that allow setting them. Any one
/// privilege is enough.
const RESTRICTED_SESSION_VARIABLES: [(Privileges, &[&str]); 4] = [
    (
        VARIABLES_ADMIN.union(Privileges::SUPER),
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
        VARIABLES_ADMIN.union(Privileges::SUPER).union(Privileges::REPLICATION_APPLIER),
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
        VARIABLES_ADMIN,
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

/// Returns the privileges that allow setting a variable (any one is enough), or `None` if every account may
/// set it.
pub(super) fn privileges_required_to_set(scope: VariableScope, name: &str) -> Option<Privileges> {
    match scope {
        VariableScope::Global => Some(SET_GLOBAL),
        VariableScope::Session => {
            let lists = |names: &[&str]| names.iter().any(|known| known.eq_ignore_ascii_case(name));
            RESTRICTED_SESSION_VARIABLES
                .iter()
                .find(|(_, names)| lists(names))
                .map(|(privileges, _)| *privileges)
        }
    }
}
