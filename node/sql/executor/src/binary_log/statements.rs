//! Adds DDL to the transaction that makes it take effect.
//!
//! A MySQL replica must reach the same rows. The statement is therefore logged without the clauses that Borealis
//! ignores. If MySQL might still compute other rows, the log has the table's rows. If MySQL would fail, so does the
//! statement.

use std::sync::Arc;

use node_binlog::{Change, Origin, QueryEvent, ReplicatedTransaction};
use node_binlog_store::{Progress, is_logging};
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::plan::Ddl;
use node_sql_catalog::replication::SourceRecord;
use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_catalog::variables::SessionVariables;
use node_sql_parser::ast::AlterAction;
use node_sql_parser::{StatementFacts, without_rename};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_store_api::keys::{ROW_INDEX, index_range, key_after};
use node_store_api::row_store::{LockWait, ReadMode, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{database_key, table_key};
use node_tables::definition::TableDef;
use node_tables::encoding::decode_row;

use super::ddl_settings::{
    for_stored_definition, has_unrepeatable_expression, with_client_text, with_utf8_text,
};
use super::ddl_text::{drop_superseded_indexes, qualified_name, stored_definition};
use super::definition_change::DefinitionChange;
use super::replica_limits::{check_charset_conversion, check_definition};
use super::rows::log_copied_row;
use crate::connection::QueryEngine;
use crate::replication::insert_order::InsertOrder;
use crate::replication::source::unsupported_event;
use crate::virtual_columns::VirtualColumns;

/// The number of rows that are read at a time to log a table.
const BATCH_ROWS: usize = 256;

/// How the rows of a rebuilt table relate to those that MySQL's rebuild produces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CopiedRows {
    Repeatable,
    /// The rows of a table without a key were numbered in the order of their inserts.
    NumberedInInsertOrder,
    Unrepeatable,
}

/// How a source's statement enters this cluster's log.
#[derive(Clone)]
pub(crate) enum SourceDdlLogging {
    /// Unchanged, so that its GTID stands for the same single transaction here as on the source.
    Copied(Origin, ReplicatedTransaction),
    /// With the rows that follow it, by the applier.
    WithRows,
}

/// What a replication source's statement brings along.
#[derive(Clone)]
pub(crate) struct SourceDdl {
    /// The progress that must commit with the statement.
    pub(crate) progress: Progress,
    pub(crate) logging: SourceDdlLogging,
    /// Whether the source numbers rows with another increment or offset than 1.
    pub(crate) has_auto_increment_step: bool,
    pub(crate) insert_order: InsertOrder,
}

/// A DDL statement as the client sent it.
#[derive(Clone, Default)]
pub(crate) struct WrittenDdl {
    pub(crate) text: String,
    pub(crate) facts: StatementFacts,
}

/// A DDL statement that is logged if the log is on when it commits.
#[derive(Clone)]
pub(crate) struct LoggedDdl {
    pub(super) ddl: Ddl,
    /// The text that the client sent.
    pub(super) text: String,
    pub(super) facts: StatementFacts,
    /// The tables whose definitions the statement changes. A new name comes last.
    pub(super) targets: Vec<TableName>,
    /// Set once the statement has rebuilt a table with rows.
    pub(crate) copied_rows: Option<CopiedRows>,
    source: Option<SourceDdl>,
}

impl LoggedDdl {
    pub(crate) fn new(
        ddl: &Ddl,
        written: WrittenDdl,
        targets: Vec<TableName>,
        source: Option<SourceDdl>,
    ) -> Self {
        let WrittenDdl { text, facts } = written;
        Self { ddl: ddl.clone(), text, facts, targets, copied_rows: None, source }
    }

    /// Call this after the transaction's last write.
    pub(crate) fn log(&self, txn: &mut dyn StoreTxn, engine: &QueryEngine) -> SqlResult<()> {
        if let Some(source) = self.source.as_ref().filter(|_| txn.has_writes()) {
            self.check_same_rows_as_source(source, txn, engine)?;
            let wait = LockWait::UpTo(engine.context.session.lock().variables.lock_wait_timeout());
            source.progress.write(txn, wait)?;
        }
        let Some(origin) = super::origin(&engine.context.session.lock()) else { return Ok(()) };
        if !txn.has_writes() || !is_logging(txn)? {
            return Ok(());
        }
        match self.source.as_ref().map(|source| &source.logging) {
            Some(SourceDdlLogging::Copied(origin, copy)) => {
                return Ok(txn.log(*origin, &Change::Replicated(copy))?);
            }
            Some(SourceDdlLogging::WithRows) => return Ok(()),
            None => {}
        }
        let change = DefinitionChange::read(self, txn, engine)?;
        let change = change.as_ref();
        if let Some(change) = change {
            check_definition(change, self.actions(), txn)?;
            if self.facts.converts_charset {
                check_charset_conversion(change)?;
            }
        }
        let mut event = self.event_without_text(change, &engine.context.session.lock())?;
        // The foreign keys have been validated. With the checks, MySQL refuses to copy a table and change their columns.
        let mut rename = None;
        if let Some(DefinitionChange { old: Some(old), new }) = change {
            let is_parent = !engine.schema_view().referencing_foreign_keys(old)?.is_empty();
            rename = self.separate_rename(old, new, is_parent);
            event.checks_foreign_keys &= old.foreign_keys.is_empty() && !is_parent && rename.is_none();
        }
        // A transaction that has used an old definition must precede this statement in the log, so the statement
        // may commit only if it has seen all of them.
        let tables = self.targets.iter().map(|name| table_key(&name.database, &name.table));
        for key in tables.chain([database_key(&event.database)]) {
            if txn.has_written(&key) {
                txn.seal(&key, None)?;
            }
        }
        let texts = self.texts(txn, &engine.context)?;
        let session = engine.context.session.lock();
        let (mut events, mut replaced) = (Vec::new(), None);
        match change {
            Some(change) if self.logs_stored_definition(change, &session.variables)? => {
                let event = for_stored_definition(event, &change.new.database);
                events.push(with_utf8_text(event, stored_definition(&change.new)?));
            }
            _ => {
                if let Some(change @ DefinitionChange { old: Some(old), new }) = change
                    && self.may_differ_from_mysql(change, &session.variables, false)?
                {
                    check_not_repeating_source(txn)?;
                    let truncate = format!("TRUNCATE TABLE {}", qualified_name(&old.database, &old.name));
                    events.push(with_utf8_text(
                        QueryEvent { checks_foreign_keys: false, ..event.clone() },
                        truncate,
                    ));
                    replaced = Some(new);
                }
                for text in change.iter().flat_map(|it| drop_superseded_indexes(it, self.actions())) {
                    events.push(with_utf8_text(event.clone(), text));
                }
                for mut text in texts {
                    if rename.is_some() {
                        text = without_rename(&text, session.variables.sql_mode())?;
                    }
                    events.push(with_client_text(event.clone(), text, &session.variables)?);
                }
                events.extend(rename.map(|text| with_utf8_text(event, text)));
            }
        }
        drop(session);
        events.iter().try_for_each(|event| txn.log(origin, &Change::Statement(event)))?;
        replaced.map_or(Ok(()), |table| log_all_rows(txn, engine, table))
    }

    fn actions(&self) -> &[AlterAction] {
        if let Ddl::Alter { actions, .. } = &self.ddl { actions } else { &[] }
    }

    /// Returns the RENAME TABLE that a replica must run on its own. After one ALTER TABLE has rebuilt and renamed a parent
    /// table, MySQL 8.0 still looks for it under the old name, so it refuses child rows and skips cascades.
    fn separate_rename(&self, old: &TableDef, new: &TableDef, is_parent: bool) -> Option<String> {
        let (from, to) = (qualified_name(&old.database, &old.name), qualified_name(&new.database, &new.name));
        // A new foreign key may refer to the table itself.
        let may_be_parent = is_parent || self.facts.declares_foreign_key;
        (may_be_parent && from != to && self.actions().len() > 1)
            .then(|| format!("RENAME TABLE {from} TO {to}"))
    }

    /// Refuses a source's ALTER TABLE that may have had another result there. A Borealis source is not affected,
    /// because its log empties the table first.
    fn check_same_rows_as_source(
        &self,
        source: &SourceDdl,
        txn: &mut dyn StoreTxn,
        engine: &QueryEngine,
    ) -> SqlResult<()> {
        let Some(change) = DefinitionChange::read(self, txn, engine)? else { return Ok(()) };
        let Some(old) = &change.old else { return Ok(()) };
        let numbers_rows = change.columns().any(|(before, column)| before.is_none() && column.auto_increment);
        let has_same_order = matches!(self.ddl, Ddl::Alter { planned_stamp, .. } if source.insert_order.is_known(planned_stamp));
        let may_differ = {
            let variables = &engine.context.session.lock().variables;
            numbers_rows && source.has_auto_increment_step
                || self.may_differ_from_mysql(&change, variables, has_same_order)?
                || self.facts.converts_charset && check_charset_conversion(&change).is_err()
        };
        let rows = index_range(old.id, ROW_INDEX);
        if !may_differ
            || engine.store.begin(TxnOptions::default()).scan(&rows, false, 1, ReadMode::Snapshot)?.is_empty()
        {
            return Ok(());
        }
        Err(unsupported_event(
            "this ALTER TABLE, because it might compute other rows than the source has",
            "Run it here with sql_log_bin = 0, compare the rows, and skip it",
        ))
    }

    /// Returns whether the ALTER TABLE may give other rows on MySQL. A replica then runs it on an empty table, and gets
    /// the rows from the log. `has_same_order` says that both servers have inserted the rows in the same order.
    fn may_differ_from_mysql(
        &self,
        change: &DefinitionChange,
        variables: &SessionVariables,
        has_same_order: bool,
    ) -> SqlResult<bool> {
        match self.copied_rows {
            None => Ok(false),
            Some(CopiedRows::Unrepeatable) => Ok(true),
            Some(CopiedRows::NumberedInInsertOrder) if !has_same_order || self.facts.orders_rows => Ok(true),
            Some(_) => has_unrepeatable_expression(change, variables),
        }
    }
}

/// Refuses to log a table's truncation while replication has stopped at a statement. The user may be repeating that
/// statement. A source that follows this cluster would then empty its table, and stop before the rows.
fn check_not_repeating_source(txn: &mut dyn StoreTxn) -> SqlResult<()> {
    let error = SourceRecord::read(txn, ReadMode::Snapshot)?.and_then(|source| source.error);
    match error.is_some_and(|error| error.is_in_applier) {
        true => Err(SqlError::unsupported(
            "logging this ALTER TABLE while replication has stopped at an error. \
             To repeat a statement of the source, first run SET sql_log_bin = 0",
        )),
        false => Ok(()),
    }
}

fn log_all_rows(txn: &mut dyn StoreTxn, engine: &QueryEngine, table: &TableDef) -> SqlResult<()> {
    let virtual_columns = VirtualColumns::new(&Arc::new(table.clone()), engine)?;
    let mut rest = index_range(table.id, ROW_INDEX);
    loop {
        let rows = txn.scan(&rest, false, BATCH_ROWS, ReadMode::Latest)?;
        let Some((last, _)) = rows.last() else { return Ok(()) };
        rest.start = key_after(last);
        for (_, row) in rows {
            let mut row = decode_row(table, &row)?;
            virtual_columns.compute_all(engine, &mut row)?;
            log_copied_row(txn, engine, table, &row)?;
        }
    }
}

/// Logs that the scheduler has dropped an event at the Unix time `now`.
pub(crate) fn log_expired_event(txn: &mut dyn StoreTxn, event: &EventDef, now: i64) -> SqlResult<()> {
    if is_logging(txn)? {
        let text =
            format!("DROP EVENT IF EXISTS {}", qualified_name(&event.database, &event.name)).into_bytes();
        let origin = Origin { micros: now.unsigned_abs() * 1_000_000, connection: 0 };
        txn.log(
            origin,
            &Change::Statement(&QueryEvent {
                text,
                database: event.database.clone(),
                ..QueryEvent::default()
            }),
        )?;
    }
    Ok(())
}
