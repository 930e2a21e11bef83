//! Stored programs as they are read from their definitions.

use std::sync::Arc;

use node_sql_catalog::accounts::Who;
use node_sql_catalog::catalog::{ColumnDef, Event, Parameter, Routine, TableDef, Trigger};
use node_sql_catalog::plan::TableName;
use node_sql_catalog::program::{Compiled, Program};
use node_sql_types::error::{SqlError, SqlResult};

use crate::parse_program::parse_program;
use crate::program_rules::ProgramKind;

/// Reads what a routine does.
pub fn compile(routine: Routine) -> SqlResult<Compiled> {
    let variable =
        |parameter: &Parameter| Arc::new(ColumnDef::new(parameter.name.clone(), parameter.ty.clone()));
    let parameters: Vec<Arc<ColumnDef>> = routine.parameters.iter().map(variable).collect();
    let kind = if routine.returns.is_some() { ProgramKind::Function } else { ProgramKind::Procedure };
    let program =
        parse_program(&routine.body, &routine.sql_mode, Some(&routine.database), &parameters, kind)?;
    if kind == ProgramKind::Function && !program.returns {
        return Err(SqlError::sp_noreturn(format!("{}.{}", routine.database, routine.name)));
    }
    let invoker = crate::parse_characteristics(&routine.characteristics)?.invoker == Some(true);
    let definer = (!invoker).then(|| Who::of_definer(&routine.definer));
    Ok(Compiled { routine, program: Program { definer, ..program } })
}

/// Reads what a trigger does. Its first variables are the columns of OLD, and then of NEW.
pub fn compile_trigger(table: &TableDef, trigger: &Trigger) -> SqlResult<Program> {
    let rows: &[&str] = match trigger.event {
        Event::Insert => &["NEW"],
        Event::Update => &["OLD", "NEW"],
        Event::Delete => &["OLD"],
    };
    let columns = rows.iter().flat_map(|row| table.columns.iter().map(move |column| (row, column)));
    let variables = columns.map(|(row, it)| ColumnDef::new(format!("{row}.{}", it.name), it.ty.clone()));
    let variables: Vec<_> = variables.map(Arc::new).collect();
    let (mode, kind) = (&trigger.sql_mode, ProgramKind::Trigger);
    let program = parse_program(&trigger.body, mode, Some(&table.database), &variables, kind)?;
    let (definer, trigger_table) = (Some(Who::of_definer(&trigger.definer)), Some(TableName::of(table)));
    Ok(Program { definer, trigger_table, ..program })
}
