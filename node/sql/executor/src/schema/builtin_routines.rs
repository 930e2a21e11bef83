//! Built-in stored procedures and functions, defined in `builtin.sql`.

use std::sync::{Arc, LazyLock};

use node_sql_catalog::accounts::builtin::builtin_definer;
use node_sql_catalog::schema::stored_program::CompiledRoutine;
use node_sql_frontend::compile_routine;
use node_sql_parser::parse_routine;
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::schema::programs::Routine;

/// Aurora's procedures in `mysql` that fail with error 1235.
const UNSUPPORTED_PROCEDURES: &[&str] = &[
    "lambda_async",
    "rds_assign_gtids_to_anonymous_transactions",
    "rds_collect_global_status_history",
    "rds_disable_gsh_collector",
    "rds_disable_gsh_rotation",
    "rds_disable_session_binlog",
    "rds_enable_gsh_collector",
    "rds_enable_gsh_rotation",
    "rds_enable_session_binlog",
    "rds_import_binlog_ssl_material",
    "rds_next_master_log",
    "rds_next_source_log",
    "rds_remove_binlog_ssl_material",
    "rds_rotate_global_status_history",
    "rds_set_binlog_source_ssl",
    "rds_set_gsh_collector",
    "rds_set_gsh_rotation",
    "rds_set_master_auto_position",
    "rds_set_session_binlog_format",
    "rds_set_source_auto_position",
    "rds_skip_transaction_with_gtid",
    "rds_start_replication_until",
    "rds_start_replication_until_gtid",
];

static ALL: LazyLock<Vec<Arc<CompiledRoutine>>> = LazyLock::new(|| {
    let texts = include_str!("builtin.sql").split("\n\n").filter(|text| !text.starts_with("--"));
    let compile_builtin = |text: &str| {
        let routine = parse_routine(text)?;
        let definer = if routine.database == "sys" { "mysql.sys@localhost" } else { "rdsadmin@localhost" };
        let mut routine = Routine { definer: definer.to_owned(), ..routine };
        // A routine runs with the caller's privileges, unless it declares SQL SECURITY DEFINER. Then it runs as
        // `mysql.session`, because Aurora's definer account does not exist here.
        if !text.contains("SQL SECURITY DEFINER") {
            routine.characteristics.push_str("\n    SQL SECURITY INVOKER");
        }
        compile_routine(routine, EngineVersion::V8_0).map(|mut compiled| {
            compiled.program.definer = compiled.program.definer.map(|_| builtin_definer());
            compiled
        })
    };
    let older_names = texts.clone().filter(|text| text.contains("_external_source"));
    (texts
        .map(str::to_owned)
        .chain(older_names.map(|text| text.replace("_external_source", "_external_master"))))
    .map(|text| Arc::new(compile_builtin(&text).unwrap_or_else(|error| panic!("{error}: {text}"))))
    .collect()
});

pub(super) fn routine(database: &str, name: &str, function: bool) -> Option<Arc<CompiledRoutine>> {
    if !matches!(database, "mysql" | "sys") {
        return None;
    }
    let is = |it: &Routine| {
        it.database == database && it.name.eq_ignore_ascii_case(name) && it.returns.is_some() == function
    };
    ALL.iter().find(|one| is(&one.routine)).cloned()
}

/// Returns whether Aurora has this procedure and Borealis does not.
pub(crate) fn is_unsupported_procedure(database: &str, name: &str) -> bool {
    database == "mysql" && UNSUPPORTED_PROCEDURES.iter().any(|known| known.eq_ignore_ascii_case(name))
}

pub(super) fn routines(database: &str) -> impl Iterator<Item = Routine> {
    let own = matches!(database, "mysql" | "sys").then(|| ALL.iter());
    own.into_iter().flatten().map(|one| one.routine.clone()).filter(move |it| it.database == database)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_builtin_routines_compile() {
        assert!(ALL.len() > 20 && routine("mysql", "RDS_KILL", false).is_some());
        assert!(routine("shop", "rds_kill", false).is_none() && routine("mysql", "rds_kill", true).is_none());
    }
}
