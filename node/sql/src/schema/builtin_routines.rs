//! Built-in stored procedures and functions, defined in `builtin.sql`.

use std::sync::{Arc, LazyLock};

use node_sql_catalog::catalog::Routine;
use node_sql_catalog::schema::stored_program::CompiledRoutine;
use node_sql_frontend::compile_routine;
use node_sql_parser::parse_routine;

static ALL: LazyLock<Vec<Arc<CompiledRoutine>>> = LazyLock::new(|| {
    let texts = include_str!("builtin.sql").split("\n\n").filter(|text| !text.starts_with("--"));
    let compile_builtin = |text: &str| {
        let routine = parse_routine(text)?;
        let definer = if routine.database == "sys" { "mysql.sys@localhost" } else { "rdsadmin@localhost" };
        // Run with the caller's privileges, because the definer accounts cannot log in.
        let characteristics = format!("{}\n    SQL SECURITY INVOKER", routine.characteristics);
        compile_routine(Routine { definer: definer.to_owned(), characteristics, ..routine })
    };
    texts
        .map(|text| Arc::new(compile_builtin(text).unwrap_or_else(|error| panic!("{error}: {text}"))))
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
