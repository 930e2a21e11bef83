//! Carrying out statements, by kind.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use node_sql_catalog::accounts::{Account, Grant, Level as GrantLevel, Privileges};
use node_sql_catalog::catalog::{Catalog, Routine};
use node_sql_catalog::catalog_rows::{definition_key, is_row_of};
use node_sql_catalog::context::Level;
use node_sql_catalog::faults::Fault;
use node_sql_catalog::plan::{
    AccountChange, AlterAction, Bind, Ddl, Delete, Diagnostics, ExplainForm, Explained, Handler, Insert,
    InsertKind, InsertSource, IsolationLevel, Query, RoleChoice, Show, Statement, TableName, TableUse,
    Target, Transaction, Update, is_diagnostic,
};
use node_sql_catalog::store::{Freshness, ReadMode, TxnOptions};
use node_sql_catalog::table_locks::Use;
use node_sql_catalog::xa::Xa;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use super::cache::Plans;
use super::{Completion, PreparedText, ResultSink, Session};
use crate::change::{Change, Changed};
use crate::connection::BindValues;
use crate::ddl::{Definer, chosen};
use crate::diagnostics::answers;
use crate::explain;
use crate::interpreter::no_data;
use crate::rows::with_txn;

const DUPLICATE: u16 = 1062;

impl Session {
    pub(super) fn carry_out(
        &mut self,
        statement: &Statement,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        match statement {
            Statement::Query(query) => {
                let locks = |used: &TableUse| used.access.changes() && used.table.temporary.is_none();
                if query.tables.iter().any(locks) && self.is_read_only() {
                    return Err(SqlError::read_only_transaction());
                }
                return self.within_time_limit(query, |session| session.select(query, values, sink));
            }
            Statement::Explain(explained) => return self.explain(explained, values, sink),
            Statement::Show(show) => return self.show(show, sink),
            Statement::Ddl(ddl) => {
                let doomed = self.doomed.len();
                let defined = self.define(ddl, values, sink);
                // Temporary tables that it has dropped are gone.
                return if self.doomed.len() == doomed {
                    defined
                } else {
                    defined.map_err(SqlError::for_good)
                };
            }
            Statement::Event(change) => return self.change_event(change, values, sink),
            Statement::Execute { name, using } => return self.execute_named(name, using, sink),
            Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) => {
                let client = RefCell::new(&mut *sink);
                // A client sends its file once.
                let asked = Cell::new(false);
                let file = |name: &str| {
                    asked.set(true);
                    client.borrow_mut().part_of_file(name)
                };
                let changed = self.change(statement, BindValues { file: Some(&file), ..values });
                let changed = changed.map_err(|error| if asked.get() { error.for_good() } else { error })?;
                return self.changed(changed, sink);
            }
            Statement::SelectInto(query, targets) => {
                let affected =
                    self.within_time_limit(query, |session| session.select_into(query, targets, values))?;
                return self.changed(Changed { affected, ..Changed::default() }, sink);
            }
            Statement::Call(call) => {
                self.call(call, values, sink)?;
                return self.called(sink);
            }
            Statement::Transaction(transaction) => self.transaction(transaction)?,
            Statement::Xa(Xa::Recover { hex }) => return self.recover(*hex, sink),
            Statement::Xa(command) => self.xa(command)?,
            Statement::Set(items) => self.set(items, values)?,
            Statement::Use(name) => self.use_database(name)?,
            Statement::Prepare { name, text } => self.prepare_named(name, text)?,
            Statement::Deallocate(name) => {
                let known = self.named.remove(name);
                known.ok_or_else(|| SqlError::unknown_statement(name, "DEALLOCATE PREPARE"))?;
            }
            Statement::Do(query) => {
                self.read(query, values, &mut |_| Ok(()))?;
            }
            Statement::Kill { connection, id } => {
                let id = self.one_value(id, values)?;
                let wrong = || SqlError::new(1094, format!("Unknown thread id: {}", id.text()));
                self.kill(id.text().parse().map_err(|_| wrong())?, *connection)?;
            }
            Statement::Checksum(asked) => return self.checksum(asked, sink),
            Statement::Histograms(change) => return self.change_histograms(change, values, sink),
            Statement::Measured(change) => {
                let affected = self.change_measured(change, values)?;
                return self.changed(Changed { affected, ..Changed::default() }, sink);
            }
            Statement::SetRole(choice) => self.set_role(choice)?,
            Statement::Diagnostics(asked) => return self.diagnose(asked, values, sink),
            Statement::Program(program) => self.run_program(program, sink)?,
            Statement::Fail(Fault::Replicas(fault)) => {
                self.define_with(|definer| definer.fail_replicas(fault))?;
            }
            Statement::Fail(fault) => self.context.instance.host.fail(fault)?,
            Statement::Lock(lock) => self.lock(lock)?,
            Statement::Handler(Handler::Read(read)) => return self.read_handler(read, sink),
            Statement::Handler(handler) => self.open_or_close(handler)?,
            Statement::Flush { logins, .. } => {
                self.commit()?;
                if *logins {
                    self.context.instance.logins.forget();
                    self.context.instance.usage.forget();
                }
            }
            Statement::Nothing => {}
        }
        self.context.session.lock().row_count = 0;
        sink.done(&self.completion())
    }

    /// GET DIAGNOSTICS leaves what it reads as it was.
    fn diagnose(
        &mut self,
        asked: &Diagnostics,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let condition = asked.condition.as_ref();
        let condition = condition.map(|number| self.one_value(number, values)).transpose()?;
        let before = self.completion().warnings;
        let answers = answers(asked, condition.as_ref(), None, &mut self.context.session.lock())?;
        self.assign(answers, &[])?;
        let completion = self.completion();
        sink.done(&Completion { warnings: completion.warnings - before, ..completion })
    }

    /// CALL has changed as many rows as the last statement in it.
    fn called(&self, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let affected_rows = {
            let mut session = self.context.session.lock();
            session.row_count = session.row_count.max(0);
            u64::try_from(session.row_count).unwrap_or(0)
        };
        sink.done(&Completion { affected_rows, ..self.completion() })
    }

    fn kill(&self, id: u64, connection: bool) -> SqlResult<()> {
        if !self.may_kill(id) {
            return Err(SqlError::new(1095, format!("You are not owner of thread {id}")));
        }
        match self.context.instance.host.kill(id, connection) {
            true => Ok(()),
            false => Err(SqlError::new(1094, format!("Unknown thread id: {id}"))),
        }
    }

    fn set_role(&mut self, choice: &RoleChoice) -> SqlResult<()> {
        let who = self.context.session.lock().account.clone();
        let accounts = self.view().accounts()?;
        let roles = chosen(choice, accounts.get(&who).unwrap_or(&Account::default()))?;
        self.context.session.lock().roles = roles;
        self.plans = Plans::default();
        Ok(())
    }

    fn changed(&mut self, changed: Changed, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let told = {
            let mut session = self.context.session.lock();
            if changed.last_insert_id > 0 {
                session.last_insert_id = changed.last_insert_id;
            }
            session.row_count = i64::try_from(changed.affected).unwrap_or(i64::MAX);
            match (changed.last_insert_id, session.last_insert_id_expr.take()) {
                (0, Some(given)) => given,
                (0, None) => changed.last_value,
                (made, _) => made,
            }
        };
        let completion = Completion {
            affected_rows: changed.affected,
            last_insert_id: told,
            info: changed.info,
            ..self.completion()
        };
        sink.done(&completion)
    }

    // ---- reading ----

    fn select(&mut self, query: &Query, values: BindValues<'_>, sink: &mut dyn ResultSink) -> SqlResult<()> {
        let mut described = false;
        let shown = shown_rows(query, values);
        let mut number = 0;
        let interrupt = self.interrupt.clone();
        let count = self.read(query, values, &mut |row| {
            // An interrupted SLEEP gives its row only in a query without tables.
            if !query.tables.is_empty() {
                interrupt.kill.check()?;
            }
            if !described {
                described = true;
                sink.columns(&query.columns)?;
            }
            number += 1;
            if shown.contains(&(number - 1)) { sink.row(row) } else { Ok(()) }
        });
        let count = count.map_err(|error| if described { error.for_good() } else { error })?;
        if !described {
            sink.columns(&query.columns)?;
        }
        {
            let mut session = self.context.session.lock();
            session.row_count = -1;
            session.found_rows = count;
            session.rows_sent += count.min(shown.end).saturating_sub(shown.start);
        }
        sink.done(&self.completion())
    }

    /// Runs a query in the transaction, or in one of its own.
    pub(super) fn read(
        &mut self,
        query: &Query,
        values: BindValues<'_>,
        each: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        if query.tables.is_empty() && !query.calls {
            return self.engine.query(query, values, true, each);
        }
        self.begin_statement()?;
        // Before anything is looked at: what the statement has to wait for may change it.
        let ready = self.engine.hold_all(query).and_then(|()| self.verify(query));
        let ready = ready.and_then(|()| self.verify_size(query));
        // Functions may change rows.
        let mark = if query.calls { Some(with_txn(&self.slot, |txn| Ok(txn.mark()))?) } else { None };
        let result = ready.and_then(|()| self.engine.query(query, values, true, each));
        if let (Err(_), Some(mark), Some(txn)) = (&result, mark, self.slot.lock().txn.as_mut()) {
            txn.rollback_to(mark);
        }
        match result {
            Ok(count) => {
                self.end_statement()?;
                Ok(count)
            }
            Err(error) => Err(self.failed(error)),
        }
    }

    /// Makes sure that the tables are what the plan takes them for, at the point that is read. They may not be
    /// if another instance has changed one a moment ago, or if the snapshot is older than a change: an index
    /// made since has no entries at the snapshot. Otherwise the statement begins again.
    fn verify(&self, query: &Query) -> SqlResult<()> {
        let now = self.store.catalog_version();
        let settled = now == self.catalog_at_plan && now == self.catalog_at_begin;
        if settled && self.context.session.lock().variables.consistency(self.wrote) == Freshness::Local {
            return Ok(());
        }
        for used in query.tables.iter().filter(|used| used.table.id != 0 && used.table.temporary.is_none()) {
            let key = definition_key(&used.table);
            let mode = match self.slot.lock().mode(used.access) {
                ReadMode::Snapshot => ReadMode::Snapshot,
                _ => ReadMode::Present,
            };
            let row = with_txn(&self.slot, |txn| txn.get(&key, mode))?;
            if !row.is_some_and(|row| is_row_of(&row, &used.table)) {
                return Err(SqlError::stale_definition());
            }
        }
        Ok(())
    }

    fn verify_size(&self, query: &Query) -> SqlResult<()> {
        match query.examined_max {
            Some(most) if explain::examined(&self.engine.plan_of(query)?) > most => {
                Err(SqlError::too_big_select())
            }
            _ => Ok(()),
        }
    }

    /// The same for the rows of an UPDATE or DELETE. With `sql_safe_updates` they must be found by an index.
    fn verify_changed(&self, select: &Query) -> SqlResult<()> {
        self.verify(select)?;
        if select.keyed.is_empty() {
            return Ok(());
        }
        let plan = self.engine.plan_of(select)?;
        let is_whole = |detail: &str| detail.contains(" equal=0") && !detail.contains(" range");
        let of = |alias: &String| format!("SCAN {alias} ");
        let read_as_a_whole =
            |alias| plan.iter().any(|(.., detail)| detail.starts_with(&of(alias)) && is_whole(detail));
        if select.keyed.iter().any(read_as_a_whole) { Err(SqlError::safe_update()) } else { Ok(()) }
    }

    /// How many rows there were: none is no error.
    fn select_into(&mut self, query: &Query, targets: &[Target], values: BindValues<'_>) -> SqlResult<u64> {
        let mut found: Option<Vec<Value>> = None;
        self.read(query, values, &mut |row| {
            if found.is_some() {
                return Err(SqlError::several_rows());
            }
            found = Some(row.to_vec());
            Ok(())
        })?;
        if !query.tables.is_empty() {
            self.interrupt.kill.check()?;
        }
        match found {
            Some(row) => {
                let types: Vec<_> = query.columns.iter().map(|column| &column.ty).collect();
                self.assign(targets.iter().cloned().zip(row), &types)?;
                Ok(1)
            }
            None => {
                self.context.session.lock().note(Level::Warning, &no_data());
                Ok(0)
            }
        }
    }

    fn explain(
        &mut self,
        explained: &Explained,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let mut actual = None;
        if explained.form == ExplainForm::Analyze {
            let begin = Instant::now();
            let count = self.read(&explained.query, values, &mut |_| Ok(()))?;
            actual = Some((begin.elapsed(), count));
        }
        self.begin_statement()?;
        let plan = self.engine.plan_of(&explained.query).map_err(|error| self.failed(error))?;
        self.end_statement()?;
        sink.columns(&explain::columns(explained.form))?;
        for row in explain::rows(explained, &plan, actual) {
            sink.row(&row)?;
        }
        sink.done(&self.completion())
    }

    fn show(&mut self, show: &Show, sink: &mut dyn ResultSink) -> SqlResult<()> {
        if let Show::Maintenance { rows, checked, .. } = show
            && !checked.is_empty()
        {
            let result = self.check_tables(rows, checked)?;
            return self.show(&result, sink);
        }
        let view = self.view();
        let (columns, rows) = crate::show::run(show, &view, &self.context)?;
        sink.columns(&columns)?;
        self.context.session.lock().rows_sent += rows.len() as u64;
        for row in rows {
            sink.row(&row)?;
        }
        self.context.session.lock().row_count = -1;
        let completion = self.completion();
        // Those that it has listed are not its own.
        let warnings = if is_diagnostic(show) { 0 } else { completion.warnings };
        sink.done(&Completion { warnings, ..completion })
    }

    // ---- changing ----

    /// INSERT, UPDATE, DELETE: one that stands alone is tried again when it loses a vote.
    pub(super) fn change(&mut self, statement: &Statement, values: BindValues<'_>) -> SqlResult<Changed> {
        self.refuse_locked_changes(statement)?;
        if !self.store.writable() {
            return Err(SqlError::read_only_server());
        }
        let _changing = self.changing()?;
        let alone = !self.holds_transaction();
        // A client sends its file once.
        let retries = if alone && !statement.reads_file() {
            self.context.session.lock().variables.autocommit_retries()
        } else {
            0
        };
        let mut tries = 0;
        let mut assume_present = alone && only_writes(statement);
        loop {
            self.context.session.lock().reserved.clear();
            match self.change_once(statement, values, assume_present) {
                // Nothing but these two can be due to what was taken for the present. Above all not an unknown
                // outcome: the row may be there.
                Err(error) if assume_present && (error.is_lost() || error.code == DUPLICATE) => {
                    assume_present = false;
                    // It begins again with the same values.
                    self.give_numbers_back();
                }
                Err(error) if error.is_lost() && tries < retries => tries += 1,
                result => return result,
            }
            self.context.session.lock().undo_attempt();
        }
    }

    fn change_once(
        &mut self,
        statement: &Statement,
        values: BindValues<'_>,
        assume_present: bool,
    ) -> SqlResult<Changed> {
        self.begin_statement()?;
        let mark = with_txn(&self.slot, |txn| {
            if assume_present {
                txn.assume_present();
            }
            Ok(txn.mark())
        })?;
        match self.apply(statement, values) {
            Ok(changed) => {
                self.end_statement()?;
                Ok(changed)
            }
            Err(error) => {
                let mut stored = false;
                if let Some(txn) = self.slot.lock().txn.as_mut() {
                    stored = txn.mark() != mark;
                    txn.rollback_to(mark);
                }
                if !stored && error.code != DUPLICATE {
                    // No row has come so far that it would have had its number.
                    self.give_numbers_back();
                }
                Err(self.failed(error))
            }
        }
    }

    /// The AUTO_INCREMENT values that the statement has reserved.
    fn give_numbers_back(&self) {
        for (table, first, count) in self.context.session.lock().reserved.drain(..).rev() {
            self.store.auto_increment_back(table, first, count);
        }
    }

    fn apply(&mut self, statement: &Statement, values: BindValues<'_>) -> SqlResult<Changed> {
        match statement {
            Statement::Insert(insert) => {
                self.engine.hold(&insert.table, Use::Write)?;
                if let InsertSource::Select(query) = &insert.source {
                    self.engine.hold_all(query)?;
                    self.verify(query)?;
                }
            }
            Statement::Update(Update { select, .. }) | Statement::Delete(Delete { select, .. }) => {
                self.engine.hold_all(select)?;
                self.verify_changed(select)?;
            }
            _ => {}
        }
        let view = self.view();
        let change = Change { found_rows: self.found_rows, ..Change::new(&self.engine, &view, values) };
        change.carry_out(statement)
    }

    pub(super) fn define(
        &mut self,
        ddl: &Ddl,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        if self.is_read_only() && !matches!(ddl, Ddl::Truncate(_)) {
            return Err(SqlError::read_only_transaction());
        }
        let stored = self.as_stored(ddl)?;
        let as_said = ddl;
        let mut ddl = stored.as_ref().unwrap_or(ddl);
        let rest;
        let temporary = match ddl {
            Ddl::CreateTable { temporary, .. } | Ddl::CreateTableLike { temporary, .. } => *temporary,
            Ddl::DropTable { tables, if_exists, temporary } => {
                let tables = self.drop_temporary(tables, *if_exists, *temporary)?;
                if tables.is_empty() {
                    return self.changed(Changed::default(), sink);
                }
                rest = Ddl::DropTable { tables, if_exists: *if_exists, temporary: false };
                ddl = &rest;
                false
            }
            _ => false,
        };
        if !temporary {
            if self.is_read_only() {
                return Err(SqlError::read_only_transaction());
            }
            if stored.is_none() {
                self.refuse_unless_locked(ddl)?;
            }
            self.commit()?;
        }
        if !self.store.writable() {
            return Err(SqlError::read_only_server());
        }
        let _holds = if temporary { None } else { Some(self.hold_definitions(ddl)?) };
        let _filling = match ddl {
            Ddl::CreateTable { table, select: Some(_), .. } if !temporary => Some(self.begin_to_fill(table)),
            _ => None,
        };
        let (affected, made) = match ddl {
            Ddl::CreateTable { table, if_not_exists, .. } if temporary => {
                let name = TableName { database: table.database.clone(), table: table.name.clone() };
                (0, self.create_temporary(ddl, &name, *if_not_exists)?)
            }
            Ddl::CreateTableLike { name, if_not_exists, .. } if temporary => {
                (0, self.create_temporary(ddl, name, *if_not_exists)?)
            }
            _ => self.define_with(|definer| {
                let affected = definer.run(ddl)?;
                Ok((affected, definer.notes.is_empty()))
            })?,
        };
        if let Ddl::CreateTable { table, select: Some(select), .. } = ddl
            && made
        {
            let changed = self.fill(table, select, temporary, values)?;
            return self.changed(changed, sink);
        }
        if let Ddl::CreateRoutine { routine, .. } = ddl {
            self.keep_rights_on(routine)?;
        }
        self.follow_renamed(as_said);
        self.follow_locked(ddl)?;
        if let Ddl::DropDatabase { name, .. } = ddl {
            let mut session = self.context.session.lock();
            if session.database.as_ref() == Some(name) {
                session.database = None;
            }
        }
        let info = match ddl {
            Ddl::Alter { actions, .. } if !only_renames(actions) => {
                let warnings = self.context.session.lock().warning_count;
                format!("Records: {affected}  Duplicates: 0  Warnings: {warnings}")
            }
            _ => String::new(),
        };
        self.changed(Changed { affected, info, ..Changed::default() }, sink)
    }

    /// Whoever makes a routine may call and drop it.
    fn keep_rights_on(&mut self, routine: &Routine) -> SqlResult<()> {
        let (function, privileges) =
            (routine.returns.is_some(), Privileges::EXECUTE.and(Privileges::ALTER_ROUTINE));
        if self.rights()?.on_routine(&routine.database, &routine.name, function).has(privileges) {
            return Ok(());
        }
        let on = GrantLevel::Routine(routine.database.clone(), routine.name.clone(), function);
        let to = vec![self.context.session.lock().account.clone()];
        let change = AccountChange::Grant { grants: vec![Grant { on, privileges }], to };
        self.define_with(|definer| definer.run(&Ddl::Accounts(change)))?;
        Ok(())
    }

    pub(super) fn define_with<T>(
        &mut self,
        body: impl FnOnce(&mut Definer<'_>) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let view = self.view();
        let (strict, foreign_keys, now_micros, zone) = {
            let session = self.context.session.lock();
            let variables = &session.variables;
            let foreign_keys = variables.number("foreign_key_checks") != 0;
            (variables.strict(), foreign_keys, session.statement_micros, variables.zone())
        };
        let administrator = self.context.instance.administrator.now();
        let mut definer = Definer {
            store: &self.store,
            options: TxnOptions { read_only: false, ..self.options() },
            wait: self.lock_wait(),
            host: &*self.context.instance.host,
            administrator: &administrator,
            notes: Vec::new(),
            warnings: RefCell::default(),
            strict,
            foreign_keys,
            now_micros,
            zone,
            engine: &self.engine,
            catalog: &view,
            temporary: None,
            garbage: false,
            changing: Vec::new(),
        };
        let result = body(&mut definer);
        if !definer.changing.is_empty() {
            let mut changing = self.context.instance.changing.lock();
            definer.changing.iter().for_each(|table| _ = changing.remove(table));
        }
        let (notes, warnings) = (definer.notes, definer.warnings.into_inner());
        if definer.garbage {
            self.sweep_behind();
        }
        let result = result?;
        let mut session = self.context.session.lock();
        for (level, said) in [(Level::Note, notes), (Level::Warning, warnings)] {
            said.into_iter().for_each(|it| session.warn(level, it.code, it.message));
        }
        Ok(result)
    }

    // ---- transactions ----

    fn transaction(&mut self, transaction: &Transaction) -> SqlResult<()> {
        match transaction {
            Transaction::Begin { read_only, consistent_snapshot } => {
                let next = (self.next_isolation, self.next_read_only);
                self.unlock_tables()?;
                self.commit()?;
                (self.next_isolation, self.next_read_only) = next;
                self.start(*read_only);
                if *consistent_snapshot {
                    self.begin_statement()?;
                    let taken = with_txn(&self.slot, |txn| txn.take_snapshot());
                    taken.map_err(|error| self.failed(error))?;
                }
            }
            Transaction::Commit { chain, release: _ } => {
                let next = (self.next_isolation, self.read_only);
                self.commit()?;
                if *chain {
                    self.start_as(next);
                }
            }
            Transaction::Rollback { chain, release: _ } => {
                if let Some(branch) = &self.branch {
                    return Err(branch.refuses());
                }
                let next = (self.next_isolation, self.read_only);
                self.forget_transaction();
                if *chain {
                    self.start_as(next);
                }
            }
            Transaction::Savepoint(name) => self.savepoint(name)?,
            Transaction::RollbackTo(name) => {
                let place = self.savepoint_place(name)?;
                let mark = self.savepoints[place].1;
                self.savepoints.truncate(place + 1);
                if let Some(txn) = self.slot.lock().txn.as_mut() {
                    txn.rollback_to(mark);
                }
            }
            Transaction::Release(name) => {
                let place = self.savepoint_place(name)?;
                self.savepoints.truncate(place);
            }
            Transaction::Set { scope, isolation, read_only } => {
                self.set_transaction(*scope, *isolation, *read_only)?;
            }
        }
        Ok(())
    }

    pub(super) fn start(&mut self, read_only: Option<bool>) {
        let by_default = self.context.session.lock().variables.read_only();
        self.explicit = true;
        self.read_only = read_only.or(self.next_read_only).unwrap_or(by_default);
    }

    /// AND CHAIN: a transaction as the one before it.
    fn start_as(&mut self, (isolation, read_only): (Option<IsolationLevel>, bool)) {
        self.next_isolation = isolation;
        self.start(Some(read_only));
    }

    fn savepoint(&mut self, name: &str) -> SqlResult<()> {
        if !self.holds_transaction() {
            return Ok(());
        }
        self.begin_statement()?;
        self.savepoints.retain(|(other, _)| !other.eq_ignore_ascii_case(name));
        let mark = with_txn(&self.slot, |txn| Ok(txn.mark()))?;
        self.savepoints.push((name.to_owned(), mark));
        Ok(())
    }

    fn savepoint_place(&self, name: &str) -> SqlResult<usize> {
        let place = self.savepoints.iter().position(|(other, _)| other.eq_ignore_ascii_case(name));
        place.ok_or_else(|| SqlError::does_not_exist("SAVEPOINT", name))
    }

    // ---- prepared statements of SQL ----

    fn prepare_named(&mut self, name: &str, text: &Query) -> SqlResult<()> {
        let text = self.one_value(text, BindValues::default())?;
        let text = text.display().unwrap_or_else(|| "NULL".to_owned());
        let (first, rest) = self.first_statement(&text);
        if !rest.trim().is_empty() {
            return Err(SqlError::syntax(rest.trim_start(), 1));
        }
        self.named.remove(name);
        let plan = self.plan(first)?;
        if !plan.translated.statement.is_preparable() {
            return Err(SqlError::not_preparable());
        }
        self.context.session.lock().note_all(&plan.translated.warnings);
        let prepared = PreparedText { text: first.to_owned(), database: self.database() };
        self.named.insert(name.to_owned(), Arc::new(prepared));
        Ok(())
    }

    fn execute_named(&mut self, name: &str, using: &[String], sink: &mut dyn ResultSink) -> SqlResult<()> {
        let Some(prepared) = self.named.get(name).cloned() else {
            return Err(SqlError::unknown_statement(name, "EXECUTE"));
        };
        let parameters: Vec<Value> = {
            let session = self.context.session.lock();
            using
                .iter()
                .map(|name| session.user_variables.get(name).cloned().unwrap_or(Value::Null))
                .collect()
        };
        self.in_database(&prepared.database, |session| {
            session.run_named(&prepared.text, &parameters, using, sink)
        })
    }

    fn run_named(
        &mut self,
        text: &str,
        parameters: &[Value],
        using: &[String],
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let plan = self.plan(text)?;
        if plan.translated.parameters != parameters.len() {
            return Err(SqlError::wrong_arguments("EXECUTE"));
        }
        self.using = using.to_vec();
        self.run_fresh(text, parameters, sink)
    }
}

/// Whether a statement that succeeds has written upon all that it has read: an INSERT of values.
fn only_writes(statement: &Statement) -> bool {
    let Statement::Insert(Insert { kind: InsertKind::Insert, on_duplicate: None, source, .. }) = statement
    else {
        return false;
    };
    matches!(source, InsertSource::Rows(rows) if rows.iter().all(|row| row.expressions.is_none()))
}

/// ALTER TABLE … RENAME says nothing of rows.
fn only_renames(actions: &[AlterAction]) -> bool {
    let renames = |action: &AlterAction| matches!(action, AlterAction::RenameTable(_));
    let says_how = |action: &AlterAction| matches!(action, AlterAction::Algorithm(_) | AlterAction::Lock(_));
    actions.iter().any(renames) && actions.iter().all(|action| renames(action) || says_how(action))
}

/// Which rows of the result the client gets, from 0.
fn shown_rows(query: &Query, values: BindValues<'_>) -> Range<u64> {
    let Some(page) = &query.page else { return 0..u64::MAX };
    let number = |bind: &Bind| match values.of(bind) {
        Value::Int(number) => u64::try_from(*number).unwrap_or(0),
        Value::UInt(number) => *number,
        other => other.text().parse().unwrap_or(0),
    };
    let from = page.offset.as_ref().map_or(0, number);
    from..from.saturating_add(number(&page.count))
}
