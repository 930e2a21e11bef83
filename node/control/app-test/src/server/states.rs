//! Saves the application's databases as templates, and returns them to a saved state.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use mysql::Conn;
use node_error_codes::{ER_LOCK_WAIT_TIMEOUT, ER_OPTION_PREVENTS_STATEMENT, ER_READ_ONLY_MODE};
use node_locks::Mutex;
use node_setup::sql::{SqlError, execute, query, quote_name, quote_text};
use node_sql_types::schema::TableName;

use crate::data::{self, Data, DataRequest, Table, Tables};
use crate::links::{READY_TIMEOUT, is_replica};
use crate::runner::Runner;
use crate::{Cluster, Interruption, TestError};

/// Starts the name of each template.
const PREFIX: &str = "borealis_test_state_";
const RETRY_DELAY: Duration = Duration::from_millis(20);

pub(super) struct State {
    number: usize,
    data: OnceLock<Arc<Data>>,
}

impl State {
    /// `database` is a position in [`Databases::names`].
    fn template(&self, database: usize) -> String {
        format!("{PREFIX}{}_{database}", self.number)
    }
}

pub(super) struct Databases<'a> {
    cluster: &'a dyn Cluster,
    mode: ClusterMode,
    pub(super) names: Vec<String>,
    checks: Vec<String>,
    traced_user: Option<String>,
    interruption: Mutex<Interruption>,
    session: Mutex<Option<Conn>>,
    states: Mutex<Vec<Arc<State>>>,
    saves: AtomicUsize,
    first: OnceLock<Arc<State>>,
}

impl<'a> Databases<'a> {
    /// Without `names`, it has all databases of the cluster.
    pub(super) fn open(
        runner: &Runner<'_>,
        cluster: &'a dyn Cluster,
        names: &[String],
    ) -> Result<Self, TestError> {
        let mut databases = Self {
            cluster,
            mode: runner.platform.mode(),
            names: names.to_vec(),
            checks: runner.options.checks.clone(),
            traced_user: runner.traced_user.clone(),
            interruption: Mutex::new(runner.interruption.clone()),
            session: Mutex::default(),
            states: Mutex::default(),
            saves: AtomicUsize::new(0),
            first: OnceLock::new(),
        };
        let all = databases.on_writer(data::list_databases)?;
        if let Some(name) = names.iter().find(|name| !all.contains(name)) {
            return Err(TestError::Untestable(format!(
                "--reset-database {name} names no database of an application"
            )));
        }
        if let Some(template) = all.iter().find(|name| name.starts_with(PREFIX)) {
            return Err(TestError::Untestable(format!(
                "another test is running, or was killed and has left {template}. If it was killed, restore the first database with RESET DATABASE … FROM TEMPLATE {PREFIX}0_0, and drop the databases {PREFIX}*"
            )));
        }
        if names.is_empty() {
            databases.names = all;
        }
        Ok(databases)
    }

    fn connect(&self, instance: &str) -> Result<Option<Conn>, SqlError> {
        let mut session = self.cluster.connect(instance)?;
        execute(
            &mut session,
            "SET lock_wait_timeout = 2, innodb_lock_wait_timeout = 2, foreign_key_checks = 0",
        )?;
        if self.mode == ClusterMode::MultiMaster {
            execute(&mut session, "SET aurora_mm_session_consistency_level = 'REGIONAL_RAW'")?;
        }
        Ok((!is_replica(&mut session)?).then_some(session))
    }

    /// Repeats `work` through failovers and conflicts.
    fn on_writer<T>(&self, work: impl Fn(&mut Conn) -> Result<T, SqlError>) -> Result<T, TestError> {
        let (deadline, cluster) = (Instant::now() + READY_TIMEOUT, self.cluster);
        let mut failure = SqlError::Connection("no instance is a writer".into());
        for instance in cluster.instances().iter().cycle().take_while(|_| Instant::now() < deadline) {
            let kept = self.session.lock().take();
            let session = kept.map_or_else(|| self.connect(instance), |session| Ok(Some(session)));
            match session
                .and_then(|session| session.map(|it| work(self.session.lock().insert(it))).transpose())
            {
                Ok(Some(result)) => return Ok(result),
                Ok(None) => continue,
                // The server has left a transaction open.
                Err(SqlError::Server { code: ER_LOCK_WAIT_TIMEOUT, .. }) => self.close_clients(),
                Err(
                    error @ SqlError::Server {
                        code: ER_OPTION_PREVENTS_STATEMENT | ER_READ_ONLY_MODE, ..
                    },
                ) => failure = error,
                Err(error) if error.is_transient() => failure = error,
                Err(error) => return Err(error.into()),
            }
            *self.session.lock() = None;
            self.interruption.lock().pause(RETRY_DELAY)?;
        }
        Err(failure.into())
    }

    fn execute(&self, statement: &str) -> Result<(), TestError> {
        self.on_writer(|session| execute(session, statement))
    }

    /// Closes the application's connections on every instance that can be reached.
    pub(super) fn close_clients(&self) {
        *self.session.lock() = None;
        let names = Vec::from_iter(self.names.iter().map(|name| quote_text(name))).join(", ");
        let user = self
            .traced_user
            .as_ref()
            .map(|user| format!("AND user = {}", quote_text(user)))
            .unwrap_or_default();
        let select = format!("SELECT id FROM information_schema.processlist WHERE db IN ({names}) {user}");
        for mut session in self.cluster.instances().iter().filter_map(|name| self.cluster.connect(name).ok())
        {
            for [id] in query(&mut session, &select).unwrap_or_default() {
                _ = execute(&mut session, &format!("KILL {id}"));
            }
        }
    }

    pub(super) fn save(&self) -> Result<Arc<State>, TestError> {
        self.drop_templates(|state| Arc::strong_count(state) == 1)?;
        let state =
            Arc::new(State { number: self.saves.fetch_add(1, Ordering::Relaxed), data: OnceLock::new() });
        self.states.lock().push(state.clone());
        for (index, name) in self.names.iter().enumerate() {
            self.execute(&format!(
                "CREATE DATABASE IF NOT EXISTS {} FROM TEMPLATE {}",
                state.template(index),
                quote_name(name)
            ))?;
        }
        self.first.get_or_init(|| state.clone());
        Ok(state)
    }

    fn drop_templates(&self, is_unused: impl Fn(&Arc<State>) -> bool) -> Result<(), TestError> {
        let unused = Vec::from_iter(self.states.lock().extract_if(.., |state| is_unused(state)));
        for state in unused {
            (0..self.names.len()).try_for_each(|index| {
                self.execute(&format!("DROP DATABASE IF EXISTS {}", state.template(index)))
            })?;
        }
        Ok(())
    }

    pub(super) fn reset(&self, state: &State) -> Result<(), TestError> {
        for (index, name) in self.names.iter().enumerate() {
            self.execute(&format!(
                "RESET DATABASE {} FROM TEMPLATE {}",
                quote_name(name),
                state.template(index)
            ))?;
        }
        Ok(())
    }

    /// Restores the first saved state, also after Ctrl-C, and drops all templates.
    pub(super) fn finish(&self) -> Result<(), TestError> {
        *self.interruption.lock() = Interruption::default();
        self.first.get().iter().try_for_each(|state| self.reset(state))?;
        self.drop_templates(|_| true)
    }

    fn request(&self) -> DataRequest {
        let database = self.cluster.endpoints().database.clone();
        let databases = Some(self.names.iter().cloned().collect());
        DataRequest { database, checks: self.checks.clone(), databases, required: BTreeSet::new() }
    }

    pub(super) fn read(&self) -> Result<Data, TestError> {
        let request = self.request();
        self.on_writer(|session| data::read(session, &request))
    }

    /// Call this directly after a reset to `state`.
    pub(super) fn data_of(&self, state: &State) -> Result<Arc<Data>, TestError> {
        if let Some(data) = state.data.get() {
            return Ok(data.clone());
        }
        let data = Arc::new(self.read()?);
        Ok(state.data.get_or_init(|| data).clone())
    }

    /// Reads only the tables that have been written since `before`.
    pub(super) fn read_again(&self, before: &Data, written: &BTreeSet<TableName>) -> Result<Data, TestError> {
        let request = self.request();
        self.on_writer(|session| data::read_again(session, &request, &before.tables, written))
    }

    fn template_of(&self, state: &State, name: &TableName) -> Option<TableName> {
        let database = state.template(self.names.iter().position(|database| *database == name.database)?);
        Some(TableName { database, table: name.table.clone() })
    }

    /// Reads some tables of a saved state. It omits those that have other columns there than in `definitions`.
    pub(super) fn read_saved(
        &self,
        state: &State,
        definitions: &Tables,
        names: &BTreeSet<TableName>,
    ) -> Result<Tables, TestError> {
        let mut tables = Tables::new();
        for (name, table) in definitions.iter().filter(|(name, _)| names.contains(name)) {
            let Some(saved) = self.template_of(state, name) else { continue };
            match self.on_writer(|session| data::read_rows(session, &saved, &table.columns)) {
                Ok(table) => _ = tables.insert(name.clone(), table),
                Err(TestError::Sql(SqlError::Server { .. })) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(tables)
    }

    /// Saves `later` without the changes that led from one state to another. Returns `None` if later changes
    /// prevent that, as by a unique key.
    pub(super) fn save_without(
        &self,
        later: &State,
        [before, after]: [&State; 2],
        changed: &BTreeSet<TableName>,
    ) -> Result<Option<Arc<State>>, TestError> {
        self.reset(later)?;
        for (name, table) in self.data_of(later)?.tables.iter().filter(|(name, _)| changed.contains(name)) {
            let Some((before, after)) = self.template_of(before, name).zip(self.template_of(after, name))
            else {
                continue;
            };
            for statement in undo_statements(table, [name, &before, &after].map(data::quote_table)) {
                match self.execute(&statement) {
                    Err(TestError::Sql(SqlError::Server { .. })) => return Ok(None),
                    result => result?,
                }
            }
        }
        self.save().map(Some)
    }
}

/// Returns the statements that remove from `current` the difference between `before` and `after`, column by column.
fn undo_statements(table: &Table, [current, before, after]: [String; 3]) -> Vec<String> {
    let has_key = table.columns.iter().any(|column| column.is_primary);
    let stored = table.columns.iter().filter(|column| !column.is_generated);
    let (keys, values): (Vec<_>, Vec<_>) = stored.clone().partition(|column| column.is_primary || !has_key);
    let [all, keys, values] = [stored.collect(), keys, values]
        .map(|it| Vec::from_iter(it.iter().map(|column| quote_name(&column.name))));
    let is_same = |one: &str, other: &str| {
        Vec::from_iter(keys.iter().map(|key| format!("{one}.{key} <=> {other}.{key}"))).join(" AND ")
    };
    let is_in =
        |table: &str, row: &str| format!("EXISTS (SELECT 1 FROM {table} o WHERE {})", is_same("o", row));
    let (columns, assignments) =
        (all.join(", "), values.iter().map(|it| format!("c.{it} = IF(a.{it} <=> b.{it}, c.{it}, b.{it})")));
    let update = format!(
        "UPDATE {current} c JOIN {before} b ON {} JOIN {after} a ON {} SET {}",
        is_same("b", "c"),
        is_same("a", "c"),
        Vec::from_iter(assignments).join(", ")
    );
    let delete = format!(
        "DELETE FROM {current} WHERE {} AND NOT {}",
        is_in(&after, &current),
        is_in(&before, &current)
    );
    let insert = format!(
        "INSERT IGNORE INTO {current} ({columns}) SELECT {columns} FROM {before} b WHERE NOT {}",
        is_in(&after, "b")
    );
    [Some(delete), (!values.is_empty()).then_some(update), Some(insert)].into_iter().flatten().collect()
}
