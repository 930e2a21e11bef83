//! Adds DDL to the transaction that makes it take effect.

use node_binlog::{Change, Origin, QueryEvent};
use node_sql_catalog::binary_log::is_logging;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::plan::{Ddl, TableName};
use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_catalog::storage::catalog_rows::{database_key, table_key};
use node_sql_catalog::storage::row_store::StoreTxn;
use node_sql_parser::lexer::unescape_invalid_utf8;
use node_sql_types::error::SqlResult;

use super::ddl_text::qualified_name;

/// A DDL statement that is logged if the log is on when it commits.
#[derive(Clone)]
pub(crate) struct LoggedDdl {
    pub(crate) ddl: Ddl,
    /// The text that the client sent.
    pub(crate) text: String,
    /// The tables whose definitions the statement changes.
    pub(crate) targets: Vec<TableName>,
}

impl LoggedDdl {
    /// Call this after the transaction's last write.
    pub(crate) fn log(&self, txn: &mut dyn StoreTxn, context: &SessionContext) -> SqlResult<()> {
        let Some(origin) = super::origin(&context.session.lock()) else { return Ok(()) };
        if !txn.has_writes() || !is_logging(txn)? {
            return Ok(());
        }
        let mut event = self.event_without_text(context);
        // A transaction that has used an old definition must precede this statement in the log, so the statement
        // may commit only if it has seen all of them.
        let tables = self.targets.iter().map(|name| table_key(&name.database, &name.table));
        for key in tables.chain([database_key(&event.database)]) {
            if txn.has_written(&key) {
                txn.seal(&key)?;
            }
        }
        for text in self.texts(txn, context)? {
            event.text = unescape_invalid_utf8(&text).unwrap_or_else(|| text.into_bytes());
            txn.log(origin, &Change::Statement(&event))?;
        }
        Ok(())
    }

    fn event_without_text(&self, context: &SessionContext) -> QueryEvent {
        let session = context.session.lock();
        let variables = &session.variables;
        let defined = match &self.ddl {
            Ddl::CreateDatabase { name, .. }
            | Ddl::AlterDatabase { name, .. }
            | Ddl::DropDatabase { name, .. } => Some(name),
            _ => None,
        };
        let database =
            defined.or(self.copied_table().map(|name| &name.database)).or(session.database.as_ref());
        QueryEvent {
            text: Vec::new(),
            database: database.cloned().unwrap_or_default(),
            // ALTER DATABASE may omit the name.
            defines_database: defined.is_some() && !matches!(self.ddl, Ddl::AlterDatabase { .. }),
            sql_mode: variables.sql_mode(),
            connection_collation: variables.connection_collation(),
            server_collation: variables.server_collation(),
            time_zone: variables.get_string("time_zone"),
            invoker: [session.account.user.clone(), session.account.host.clone()],
            checks_foreign_keys: variables.is_enabled("foreign_key_checks"),
            has_explicit_timestamp_defaults: variables.is_enabled("explicit_defaults_for_timestamp"),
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
