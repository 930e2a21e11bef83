//! A statement from its text to its end: attempts, and what is said of the last one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use node_locks::large;
use node_sql_catalog::again::TRIES_MAX;
use node_sql_catalog::context::Level;
use node_sql_catalog::plan::Translated;
use node_sql_catalog::status::Counter;
use node_sql_frontend::{TranslateContext, no_parameters, out_of_range_expression, translate};
use node_sql_types::error::{Again, SqlError, SqlResult};
use node_sql_types::types::Value;

use super::cache::{Kind, Plan, kind};
use super::{ResultSink, Session};
use crate::connection::{BindValues, with_translation};

const OUT_OF_RANGE: u16 = 1690;
/// What functions say of the expression that they are in.
const UNNAMED: &str = "'the expression'";

impl Session {
    /// Runs one statement.
    pub(super) fn run(
        &mut self,
        sql: &str,
        parameters: &[Value],
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        self.begin_clock();
        let begun = self.begin_measuring(sql);
        let profiled = {
            let mut session = self.context.session.lock();
            session.count_warnings();
            let (read, write) = session.variables.net_timeouts();
            sink.set_timeouts(read, write);
            session.variables.profiles().then(Instant::now)
        };
        let result = self.run_fresh(sql, parameters, sink).map_err(|error| self.with_expression(error, sql));
        large::end_statement();
        if let Some(begun) = profiled.filter(|_| !shows_profiles(sql)) {
            let mut session = self.context.session.lock();
            let most = session.variables.number("profiling_history_size");
            let sql = node_sql_frontend::without_passwords(sql, session.variables.sql_mode());
            session.profiles.add(&sql, begun.elapsed(), usize::try_from(most).unwrap_or(0));
        }
        self.remove_doomed();
        if !self.in_transaction() && self.slot.lock().txn.is_none() {
            // DDL that reads rows, such as DROP PARTITION, takes table locks outside the session's transaction.
            self.engine.let_go();
        }
        if let Err(error) = &result {
            let mut session = self.context.session.lock();
            if !session.resignalled {
                session.forget_warnings();
            }
            session.note(Level::Error, error);
            session.row_count = -1;
        }
        self.end_measuring(sql, begun, result.as_ref().err());
        result
    }

    /// A value out of range, with the expression that it comes from.
    fn with_expression(&self, mut error: SqlError, sql: &str) -> SqlError {
        if error.code == OUT_OF_RANGE && error.message.ends_with(UNNAMED) {
            let real = error.message.starts_with("DOUBLE");
            let expression = |ctx: &TranslateContext<'_>| out_of_range_expression(sql, real, ctx);
            let found = with_translation(&self.context, &self.view(), expression);
            if let Some(expression) = found {
                error.message = error.message.replace(UNNAMED, &format!("'{expression}'"));
            }
        }
        error
    }

    pub(super) fn run_fresh(
        &mut self,
        sql: &str,
        parameters: &[Value],
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let names = std::mem::take(&mut self.using);
        let is_text = std::mem::take(&mut self.is_text);
        let values = BindValues { parameters, names: &names, ..BindValues::default() };
        self.context.session.lock().begin_attempts();
        let mut tries = 0;
        let result = loop {
            let failed = match self.attempt(sql, values, is_text, sink) {
                Err(failed) => failed,
                done => break done,
            };
            match failed.again() {
                Some(why) if tries < TRIES_MAX => {
                    tries += 1;
                    self.plans.remove(sql);
                    self.context.session.lock().undo_attempt();
                    if let Err(error) = self.prepare_again(why) {
                        break Err(error);
                    }
                }
                _ => break Err(failed.for_good()),
            }
        };
        self.context.session.lock().end_attempts();
        result
    }

    fn attempt(
        &mut self,
        sql: &str,
        values: BindValues<'_>,
        is_text: bool,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let plan = self.plan(sql);
        self.know_statement(sql, plan.as_deref());
        self.context.instance.counters.count(plan.as_ref().ok().and_then(|plan| plan.counter));
        let plan = plan?;
        if let Some((who, rules)) =
            self.limits.as_ref().filter(|(_, rules)| rules.questions + rules.updates > 0)
        {
            let changes = plan.translated.statement.is_change();
            self.context.instance.usage.count(who, rules, changes)?;
        }
        if values.parameters.is_empty() && plan.translated.parameters > 0 {
            return Err(no_parameters(sql));
        }
        if values.parameters.len() < plan.translated.parameters {
            return Err(SqlError::wrong_arguments("EXECUTE"));
        }
        if !plan.translated.statement.is_diagnostic() {
            let mut session = self.context.session.lock();
            session.forget_warnings();
            session.last_insert_id_expr = None;
            session.random.clear();
            if is_text {
                session.note_all(&plan.translated.warnings);
            }
        }
        if self.is_forwarded(&plan.translated.statement)? {
            return self.forward(sql, values.parameters, sink);
        }
        let typed = self.typed_plan(sql, &plan, values.parameters)?;
        self.carry_out(&typed.as_deref().unwrap_or(&plan.translated).statement, values, sink)
    }

    /// The plan for parameters of such types, where these matter.
    fn typed_plan(&self, sql: &str, plan: &Plan, parameters: &[Value]) -> SqlResult<Option<Arc<Translated>>> {
        if !plan.translated.typed_by_parameters || parameters.iter().all(|value| kind(value).is_none()) {
            return Ok(None);
        }
        let kinds: Vec<Kind> = parameters.iter().map(kind).collect();
        let mut last = plan.typed.lock();
        if let Some((known, translated)) = &*last
            && *known == kinds
        {
            return Ok(Some(translated.clone()));
        }
        let translated = with_translation(&self.context, &self.view(), |ctx| {
            translate(sql, &TranslateContext { parameters, ..*ctx })
        })?;
        Ok(Some(last.insert((kinds, Arc::new(translated))).1.clone()))
    }

    /// Waits for what a statement needs to begin again.
    pub(super) fn prepare_again(&mut self, why: Again) -> SqlResult<()> {
        match why {
            Again::Free(table) => self.wait_for_table(table),
            Again::Planned | Again::Locking => Ok(()),
        }
    }

    /// Waits until nobody changes the table any more, as long as for a metadata lock.
    fn wait_for_table(&mut self, table: u32) -> SqlResult<()> {
        let (kill, timeout) = {
            let session = self.context.session.lock();
            let seconds = session.variables.number("lock_wait_timeout").unsigned_abs();
            (session.kill.clone(), Duration::from_secs(seconds))
        };
        let instance = self.context.instance.clone();
        let connection = self.context.session.lock().connection_id;
        let _waits = instance.tables.patient(connection);
        let begin = Instant::now();
        let mut pause = Duration::from_millis(2);
        while !self.define_with(|definer| definer.is_free(table))? {
            if begin.elapsed() >= timeout {
                return Err(SqlError::lock_timeout());
            }
            if kill.wait(pause) {
                return Err(SqlError::interrupted());
            }
            pause = (pause * 2).min(Duration::from_millis(100));
        }
        Ok(())
    }
}

/// What shows them is none of them.
fn shows_profiles(sql: &str) -> bool {
    let event = Counter::of_statement(sql, false).map(Counter::event);
    matches!(event, Some("statement/sql/show_profile" | "statement/sql/show_profiles"))
}
