//! What is measured of each statement, and written into the logs of queries.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use node_sql_catalog::performance::{Digest, Logged, Outcome, digest};
use node_sql_catalog::plan::Measured;
use node_sql_catalog::status::Counter;
use node_sql_frontend::without_passwords;
use node_sql_types::error::{SqlError, SqlResult};

use super::cache::Plan;
use super::{Session, now_micros};
use crate::connection::BindValues;

/// The number of a statement that the grammar does not take.
const SYNTAX: u16 = 1064;
/// `performance_schema` keeps less of a statement than this, so the rest is not searched for passwords.
const MEASURED_BYTES_MAX: usize = 2048;

impl Session {
    /// A statement begins; `None`: nobody wants to know how long it takes.
    pub(super) fn begin_measuring(&self, sql: &str) -> Option<Instant> {
        let thread = self.thread.as_ref()?;
        let instance = &self.context.instance;
        let (switches, logging) = (&instance.performance.switches, &instance.variables.logging);
        let mut session = self.context.session.lock();
        session.rows_sent = 0;
        if logging.general.load(Ordering::Relaxed) {
            drop(session);
            self.log("general_log", sql, (Duration::ZERO, &Outcome::default()));
            session = self.context.session.lock();
        }
        let measures = switches.statements.load(Ordering::Relaxed) && thread.is_on(false);
        if !measures && !logging.slow.load(Ordering::Relaxed) {
            return None;
        }
        let now = Instant::now();
        let sql = without_passwords(
            &sql[..sql.floor_char_boundary(MEASURED_BYTES_MAX)],
            session.variables.sql_mode(),
        );
        instance.performance.statements.begin(thread, &sql, session.database.as_ref(), now);
        Some(now)
    }

    pub(super) fn digest_of(&self, sql: &str) -> Digest {
        digest(sql, self.context.session.lock().variables.sql_mode().contains("ANSI_QUOTES"))
    }

    /// The statement has been read, whether or not it can be carried out.
    pub(super) fn know_statement(&self, sql: &str, plan: Result<&Plan, &SqlError>) {
        let Some(thread) = &self.thread else { return };
        let event = |counter: Option<Counter>| counter.map_or("statement/sql/error", Counter::event);
        match plan {
            Ok(plan) => thread.know(event(plan.counter), plan.digest.as_ref()),
            Err(error) if error.code == SYNTAX => {}
            Err(_) => {
                let counter = Counter::of_statement(sql, false);
                thread.know(event(counter), Some(&self.digest_of(sql).into()));
            }
        }
    }

    /// It has ended.
    pub(super) fn end_measuring(&self, sql: &str, begun: Option<Instant>, error: Option<&SqlError>) {
        let performance = &self.context.instance.performance;
        let now = now_micros();
        let (examined, scans) = {
            let touched = &mut self.slot.lock().touched;
            let read = (touched.examined(), touched.scans);
            performance.tables.lock().add(touched, now);
            read
        };
        let (Some(begun), Some(thread)) = (begun, &self.thread) else { return };
        let took = begun.elapsed();
        let (outcome, slow) = {
            let session = self.context.session.lock();
            let outcome = Outcome {
                error: error.map(|it| (it.code, it.sqlstate.to_string(), it.message.clone())),
                warnings: session.warning_count - u64::from(error.is_some()).min(session.warning_count),
                affected: u64::try_from(session.row_count).unwrap_or(0),
                sent: session.rows_sent,
                examined,
                scans,
            };
            let logs = self.context.instance.variables.logging.slow.load(Ordering::Relaxed);
            (outcome, logs && took > session.variables.long_query_time())
        };
        if slow {
            self.log("slow_log", sql, (took, &outcome));
        }
        performance.statements.end(thread, took, outcome, now, performance);
    }

    /// Gives how many rows have changed.
    pub(super) fn change_measured(&mut self, change: &Measured, values: BindValues<'_>) -> SqlResult<u64> {
        let instance = self.context.instance.clone();
        let performance = &instance.performance;
        match change {
            Measured::Forget { database, table } => _ = performance.forget(database, table),
            Measured::Rotate { log } => performance.logs.rotate(log),
            Measured::Set { table, columns, query } => {
                let mut rows = Vec::new();
                self.read(query, values, &mut |row| {
                    rows.push(row.iter().map(|value| value.text().into_owned()).collect::<Vec<_>>());
                    Ok(())
                })?;
                let set = |row: &Vec<String>| {
                    let cells = columns.iter().zip(&row[1..]);
                    let changed = cells.filter(|(column, value)| {
                        let value = value.to_ascii_uppercase();
                        match row[0].parse().ok().filter(|_| table == "threads") {
                            Some(thread) => performance.statements.switch(thread, column, value == "YES"),
                            None => performance.switches.set(table, &row[0], column, &value),
                        }
                    });
                    changed.count() > 0
                };
                return Ok(rows.iter().filter(|row| set(row)).count() as u64);
            }
        }
        Ok(0)
    }

    /// Writes a statement into a log, or two.
    fn log(&self, log: &str, sql: &str, (took, outcome): (Duration, &Outcome)) {
        let instance = &self.context.instance;
        let entry = {
            let session = self.context.session.lock();
            Logged {
                begun_micros: now_micros() - i64::try_from(took.as_micros()).unwrap_or(0),
                user: session.user.clone(),
                host: session.client_host.clone(),
                connection: session.connection_id,
                database: session.database.clone(),
                took,
                sent: outcome.sent,
                examined: outcome.examined,
                text: Logged::short(&without_passwords(sql, session.variables.sql_mode())),
            }
        };
        if instance.variables.logging.to_files.load(Ordering::Relaxed) {
            let Logged { user, host, connection, took, sent, examined, text, .. } = &entry;
            let seconds = took.as_secs_f64();
            tracing::info!(log, user, host, connection, seconds, rows = sent, examined, sql = text, "query");
        }
        if instance.variables.logging.to_tables.load(Ordering::Relaxed) {
            instance.performance.logs.add(log, entry);
        }
    }
}
