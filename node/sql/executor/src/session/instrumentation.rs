//! Statement instrumentation for `performance_schema` and for the general and slow query logs.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use node_error_codes::ER_PARSE_ERROR;
use node_sql_catalog::performance_schema::{Digest, QueryLogEntry, StatementOutcome, digest};
use node_sql_catalog::plan::InstrumentationChange;
use node_sql_catalog::status::StatusCounter;
use node_sql_parser::redaction::redact_passwords;
use node_sql_types::error::{SqlError, SqlResult};

use super::plan_cache::CachedPlan;
use super::{Session, now_micros};
use crate::connection::BindValues;

/// How many leading bytes of a statement are searched for passwords to mask. `performance_schema` stores less
/// than this, so later bytes never appear there.
const MEASURED_BYTES_MAX: usize = 2048;

impl Session {
    /// Records the start of a statement. Returns `None` if it does not need to be timed.
    pub(super) fn record_statement_start(&self, sql: &str) -> Option<Instant> {
        let thread = self.thread.as_ref()?;
        let instance = &self.context.instance;
        let (switches, logging) = (&instance.performance.setup, &instance.variables.logging);
        let mut session = self.context.session.lock();
        session.statement.rows_sent = 0;
        if logging.general.load(Ordering::Relaxed) {
            drop(session);
            self.write_query_log("general_log", sql, (Duration::ZERO, &StatementOutcome::default()));
            session = self.context.session.lock();
        }
        let measures = switches.statements.load(Ordering::Relaxed) && thread.is_enabled(false);
        if !measures && !logging.slow.load(Ordering::Relaxed) {
            return None;
        }
        let now = Instant::now();
        let sql = redact_passwords(
            &sql[..sql.floor_char_boundary(MEASURED_BYTES_MAX)],
            session.variables.sql_mode(),
        );
        instance.performance.statements.begin_statement(thread, &sql, session.database.as_ref(), now);
        Some(now)
    }

    pub(super) fn statement_digest(&self, sql: &str) -> Digest {
        digest(sql, self.context.session.lock().variables.sql_mode())
    }

    /// Records the statement's event name and digest after planning, even if planning failed.
    pub(super) fn record_statement_type(&self, sql: &str, plan: Result<&CachedPlan, &SqlError>) {
        let Some(thread) = &self.thread else { return };
        let event =
            |counter: Option<StatusCounter>| counter.map_or("statement/sql/error", StatusCounter::event_name);
        match plan {
            Ok(plan) => thread.set_current_statement(event(plan.counter), plan.digest.as_ref()),
            Err(error) if error.code == ER_PARSE_ERROR => {}
            Err(_) => {
                let counter = StatusCounter::for_statement(sql, false);
                thread.set_current_statement(event(counter), Some(&self.statement_digest(sql).into()));
            }
        }
    }

    /// Records the end of a statement, and logs it if it was slow.
    pub(super) fn record_statement_end(&self, sql: &str, started: Option<Instant>, error: Option<&SqlError>) {
        let performance = &self.context.instance.performance;
        let now = now_micros();
        let (examined, scans) = {
            let touched = &mut self.slot.lock().touched;
            let read = (touched.rows_examined(), touched.full_scans);
            touched.row_count_changes().for_each(|(table, change)| self.note_row_count_change(table, change));
            performance.table_io.lock().add(touched, now);
            read
        };
        let (Some(started), Some(thread)) = (started, &self.thread) else { return };
        let took = started.elapsed();
        let (outcome, slow) = {
            let session = self.context.session.lock();
            let outcome = StatementOutcome {
                error: error.map(|it| (it.code, it.sqlstate.to_string(), it.message.clone())),
                warnings: session.warning_count - u64::from(error.is_some()).min(session.warning_count),
                rows_affected: u64::try_from(session.row_count).unwrap_or(0),
                rows_sent: session.statement.rows_sent,
                rows_examined: examined,
                full_scans: scans,
            };
            let logs = self.context.instance.variables.logging.slow.load(Ordering::Relaxed);
            (outcome, logs && took > session.variables.long_query_time())
        };
        if slow {
            self.write_query_log("slow_log", sql, (took, &outcome));
        }
        performance.statements.end_statement(thread, took, outcome, now, performance);
    }

    /// Executes a statement that changes instrumentation settings or data, and returns the affected row
    /// count.
    pub(super) fn update_instrumentation(
        &mut self,
        change: &InstrumentationChange,
        values: BindValues<'_>,
    ) -> SqlResult<u64> {
        let instance = self.context.instance.clone();
        let performance = &instance.performance;
        match change {
            InstrumentationChange::Truncate { database, table } => {
                _ = performance.truncate_table(database, table)
            }
            InstrumentationChange::RotateLog { log } => performance.query_logs.rotate(log),
            InstrumentationChange::Set { table, columns, query } => {
                let mut rows = Vec::new();
                self.run_query(query, values, &mut |row| {
                    rows.push(row.iter().map(|value| value.text().into_owned()).collect::<Vec<_>>());
                    Ok(())
                })?;
                let set = |row: &Vec<String>| {
                    let cells = columns.iter().zip(&row[1..]);
                    let changed = cells.filter(|(column, value)| {
                        let value = value.to_ascii_uppercase();
                        match row[0].parse().ok().filter(|_| table == "threads") {
                            Some(thread) => {
                                performance.statements.set_thread_option(thread, column, value == "YES")
                            }
                            None => performance.setup.set(table, &row[0], column, &value),
                        }
                    });
                    changed.count() > 0
                };
                return Ok(rows.iter().filter(|row| set(row)).count() as u64);
            }
        }
        Ok(0)
    }

    /// Writes a statement to a query log: to the server log, the log table, or both.
    fn write_query_log(&self, log: &str, sql: &str, (took, outcome): (Duration, &StatementOutcome)) {
        let instance = &self.context.instance;
        let entry = {
            let session = self.context.session.lock();
            QueryLogEntry {
                start_time_micros: now_micros() - i64::try_from(took.as_micros()).unwrap_or(0),
                user: session.user.clone(),
                host: session.client_host.clone(),
                connection: session.connection_id,
                database: session.database.clone(),
                duration: took,
                rows_sent: outcome.rows_sent,
                rows_examined: outcome.rows_examined,
                text: QueryLogEntry::truncate_text(&redact_passwords(sql, session.variables.sql_mode())),
            }
        };
        if instance.variables.logging.to_files.load(Ordering::Relaxed) {
            let QueryLogEntry {
                user,
                host,
                connection,
                duration: took,
                rows_sent: sent,
                rows_examined: examined,
                text,
                ..
            } = &entry;
            let seconds = took.as_secs_f64();
            tracing::info!(log, user, host, connection, seconds, rows = sent, examined, sql = text, "query");
        }
        if instance.variables.logging.to_tables.load(Ordering::Relaxed) {
            instance.performance.query_logs.add(log, entry);
        }
    }
}
