//! Executes schema changes and account changes.

use std::cell::RefCell;

use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::plan::{Ddl, Statement, StatementPlan};
use node_sql_parser::ast::{AccountChange, AlterAction};
use node_sql_parser::is_committing_ddl;
use node_sql_types::accounts::{Grant, GrantLevel, Privileges};
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::schema::TableName;
use node_sql_types::schema::programs::Routine;
use node_store_api::row_store::{LockWait, TxnOptions};
use node_tables::catalog_rows::table_version_stamp;

use super::locks::ddl_targets;
use super::{ResultSink, Session};
use crate::binary_log::{LoggedDdl, WrittenDdl};
use crate::connection::{BindValues, translate_in_session};
use crate::ddl::DdlExecutor;
use crate::dml::DmlResult;

impl Session {
    pub(super) fn execute_ddl(
        &mut self,
        ddl: &Ddl,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let temporary = matches!(
            ddl,
            Ddl::CreateTable { temporary: true, .. }
                | Ddl::CreateTableLike { temporary: true, .. }
                | Ddl::DropTable { temporary: true, .. }
        );
        // The commit comes first, so DDL ends a READ ONLY transaction and fails only in a read-only session.
        if !temporary {
            self.commit()?;
        }
        if self.is_read_only() {
            return Err(SqlError::read_only_transaction());
        }
        let is_local = self.is_local_ddl(ddl);
        let stored = self.resolve_temporary_names(ddl)?;
        let original = ddl;
        let mut ddl = stored.as_ref().unwrap_or(ddl);
        let rest;
        if let Ddl::DropTable { tables, if_exists, .. } = ddl {
            if !is_local && !self.store.is_writable() {
                return Err(SqlError::read_only_server());
            }
            let tables = self.drop_temporary_tables(tables, *if_exists, temporary)?;
            if tables.is_empty() {
                return self.complete_dml(DmlResult::default(), sink);
            }
            rest = Ddl::DropTable { tables, if_exists: *if_exists, temporary: false };
            ddl = &rest;
        }
        if !temporary && stored.is_none() {
            self.check_ddl_under_lock_tables(ddl)?;
        }
        if !is_local && !self.store.is_writable() {
            return Err(SqlError::read_only_server());
        }
        let is_permanent = !temporary && (stored.is_none() || matches!(ddl, Ddl::CreateTableLike { .. }));
        let _holds = if temporary || is_local { None } else { Some(self.lock_ddl_targets(ddl)?) };
        if is_permanent {
            self.engine.check_not_fenced()?;
        }
        let replanned = if stored.is_none() { self.replan_outdated_alter(ddl)? } else { None };
        let ddl = replanned.as_ref().unwrap_or(ddl);
        let filling = match ddl {
            Ddl::CreateTable { table, select: Some(_), .. } if !temporary => {
                Some(self.register_unfilled_table(table))
            }
            _ => None,
        };
        let written = std::mem::take(&mut self.written_ddl);
        let source = self.replicated.as_ref().map(|statement| statement.source.clone());
        let mut logged = is_permanent.then(|| LoggedDdl::new(ddl, written, ddl_targets(ddl), source));
        let (affected, created) = match ddl {
            Ddl::CreateTable { table, if_not_exists, .. } if temporary => {
                let name = TableName { database: table.database.clone(), table: table.name.clone() };
                (0, self.create_temporary_table(ddl, &name, *if_not_exists, is_local)?)
            }
            Ddl::CreateTableLike { name, if_not_exists, .. } if temporary => {
                (0, self.create_temporary_table(ddl, name, *if_not_exists, is_local)?)
            }
            _ if is_local => (self.run_local_ddl(ddl, None)?, true),
            _ => self.with_ddl_executor(|executor| {
                // CREATE TABLE ... SELECT takes effect with its rows.
                executor.logged =
                    logged.take_if(|_| !matches!(ddl, Ddl::CreateTable { select: Some(_), .. }));
                executor.filled_by = filling.as_ref().map(|guard| guard.change.clone());
                let affected = executor.run(ddl)?;
                Ok((affected, executor.notes.is_empty()))
            })?,
        };
        if let Ddl::CreateTable { table, select: Some(select), .. } = ddl
            && created
        {
            let changed = self.populate_table(table, select, logged.zip(filling), values)?;
            return self.complete_dml(changed, sink);
        }
        if let Ddl::CreateRoutine { routine, .. } = ddl
            && self.adopt_routine_creator(routine)?
        {
            self.grant_creator_privileges(routine)?;
        }
        self.track_temporary_rename(original);
        self.update_locks_after_ddl(ddl)?;
        if let Ddl::DropDatabase { name, .. } = ddl {
            let mut session = self.context.session.lock();
            if session.database.as_ref() == Some(name) {
                session.database = None;
            }
        }
        let info = match ddl {
            Ddl::Alter { actions, .. } if !is_rename_only(actions) => {
                let warnings = self.context.session.lock().warning_count;
                format!("Records: {affected}  Duplicates: 0  Warnings: {warnings}")
            }
            _ => String::new(),
        };
        self.complete_dml(DmlResult { affected, info, ..DmlResult::default() }, sink)
    }

    /// Plans an ALTER TABLE again if its table has changed while it waited for its locks. Unlike a retry, this keeps
    /// the locks.
    fn replan_outdated_alter(&self, ddl: &Ddl) -> SqlResult<Option<Ddl>> {
        let Ddl::Alter { table, planned_stamp, .. } = ddl else { return Ok(None) };
        let view = self.schema_view();
        let current = view.table(&table.database, &table.table)?;
        if current.is_some_and(|table| table_version_stamp(&table) == *planned_stamp) {
            return Ok(None);
        }
        match translate_in_session(&self.context, &self.written_ddl.text, &view)?.statement {
            Statement::Ddl(ddl) => Ok(Some(ddl)),
            _ => Err(SqlError::stale_definition()),
        }
    }

    /// Returns the error for a statement that could not be planned. MySQL commits the open transaction as soon as it
    /// has parsed DDL, even if the statement names a missing table or is otherwise invalid.
    pub(super) fn commit_before_invalid_ddl(&mut self, sql: &str, error: SqlError) -> SqlError {
        let mode = self.context.session.lock().variables.sql_mode();
        if is_committing_ddl(sql, mode) { self.commit().err().unwrap_or(error) } else { error }
    }

    pub(super) fn note_written_ddl(&mut self, plan: &StatementPlan, text: &str) {
        if matches!(plan.statement, Statement::Ddl(_) | Statement::Event(_)) {
            self.written_ddl = WrittenDdl { text: text.to_owned(), facts: plan.facts };
        }
    }

    /// Grants a routine's creator the privileges to execute, alter and drop it.
    fn grant_creator_privileges(&mut self, routine: &Routine) -> SqlResult<()> {
        let (function, privileges) =
            (routine.returns.is_some(), Privileges::EXECUTE.union(Privileges::ALTER_ROUTINE));
        if self.privileges()?.on_routine(&routine.database, &routine.name, function).contains(privileges) {
            return Ok(());
        }
        let on = GrantLevel::Routine(routine.database.clone(), routine.name.clone(), function);
        let to = vec![self.context.session.lock().account.clone()];
        let change = AccountChange::Grant { grants: vec![Grant { on, privileges }], to };
        self.with_ddl_executor(|executor| executor.run(&Ddl::Accounts(change)))?;
        Ok(())
    }

    pub(super) fn with_ddl_executor<T>(
        &mut self,
        body: impl FnOnce(&mut DdlExecutor<'_>) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let view = self.schema_view();
        let (strict, foreign_keys, now_micros, zone) = {
            let session = self.context.session.lock();
            let variables = &session.variables;
            let foreign_keys = variables.get_int("foreign_key_checks") != 0;
            (variables.is_strict(), foreign_keys, session.statement.start_micros, variables.zone())
        };
        let administrator = self.context.instance.administrator.current();
        let mut executor = DdlExecutor {
            store: &self.store,
            // Metadata locks already exclude other instances, so a rebuild needs no round trip for each row.
            options: TxnOptions { read_only: false, cluster_row_locks: false, ..self.txn_options() },
            wait: self.lock_wait(),
            definition_wait: LockWait::UpTo(self.metadata_lock_timeout()),
            host: &*self.context.instance.host,
            administrator: &administrator,
            notes: Vec::new(),
            warnings: RefCell::default(),
            strict,
            foreign_key_checks: foreign_keys,
            now_micros,
            zone,
            engine: &self.engine,
            catalog: &view,
            known_copies: &self.schema.known_copies,
            temporary: None,
            is_local: false,
            has_garbage: false,
            changing_tables: Vec::new(),
            claim: None,
            filled_by: None,
            logged: None,
        };
        let result = body(&mut executor);
        if result.is_err() {
            self.schedule_failed_ddl_cleanup(&executor.changing_tables);
        }
        let (notes, warnings) = (executor.notes, executor.warnings.into_inner());
        if executor.has_garbage && !executor.is_local {
            self.schedule_garbage_collection();
        }
        let result = result?;
        let mut session = self.context.session.lock();
        for (level, conditions) in [(WarningLevel::Note, notes), (WarningLevel::Warning, warnings)] {
            conditions.into_iter().for_each(|it| session.warn(level, it.code, it.message));
        }
        Ok(result)
    }
}

/// Returns whether an ALTER TABLE only renames the table, in which case it reports no row counts.
fn is_rename_only(actions: &[AlterAction]) -> bool {
    let renames = |action: &AlterAction| matches!(action, AlterAction::RenameTable(_));
    let is_algorithm_or_lock =
        |action: &AlterAction| matches!(action, AlterAction::Algorithm(_) | AlterAction::LockOption(_));
    actions.iter().any(renames)
        && actions.iter().all(|action| renames(action) || is_algorithm_or_lock(action))
}
