//! Saves the application's databases as templates, and returns them to a saved state (`docs/rfcs/0031-server-tests.md`).
//!
//! Invariants on a running cluster:
//! - Nothing changes before the [`journal`] names a copy of each database, and a reset from that copy has worked.
//! - A copy is dropped only by its owner, and a first copy only after a verified restore.
//! - No statement of this module writes any other database of the user.

mod journal;
mod original;
mod restore;
mod undo;
mod writer;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use node_error_codes::ER_BAD_DB_ERROR;
use node_locks::Mutex;
use node_setup::sql::{SqlError, execute, quote_name};
use node_sql_types::schema::TableName;

use self::original::Original;
pub(crate) use self::restore::{require_no_other_test, restore_after_kill};
use self::writer::WriterSession;
use crate::observation::data::{self, Data, DataRequest, Tables};
use crate::output::print_notice;
use crate::{Cluster, Interruption, TestError, error_chain};

/// Each copy of a cluster numbers its own states from a multiple of this.
const STATES_PER_CLUSTER: usize = 10_000_000;

#[cfg_attr(test, derive(Default))]
pub(crate) struct State {
    number: usize,
    data: OnceLock<Arc<Data>>,
}

pub(crate) struct DatabaseOptions<'a> {
    pub(crate) cluster: &'a dyn Cluster,
    /// A temporary cluster needs no restore, and all its databases may be reset.
    pub(crate) is_temporary: bool,
    pub(crate) names: Vec<String>,
    pub(crate) checks: Vec<String>,
    pub(crate) traced_user: Option<String>,
    pub(crate) interruption: Interruption,
}

pub(crate) struct Databases<'a> {
    pub(crate) names: Vec<String>,
    session: WriterSession<'a>,
    /// Identifies this test in the journal and in the names of its templates.
    owner: String,
    default_database: String,
    checks: Vec<String>,
    states: Mutex<Vec<Arc<State>>>,
    saves: AtomicUsize,
    unanswered_requests: AtomicUsize,
    /// The other databases that the server has written.
    uncovered: Mutex<BTreeSet<String>>,
}

fn refuse(name: &str, reason: &str) -> TestError {
    TestError::Untestable(format!("the test has not started, because it could not restore {name}: {reason}"))
}

fn explain(name: &str, error: TestError) -> TestError {
    match error {
        TestError::Sql(error) => refuse(name, &error.to_string()),
        error => error,
    }
}

impl<'a> Databases<'a> {
    /// Lets `work` change the databases, and restores them however it ends. `work` must end its processes, and then
    /// call [`Self::await_requests`].
    pub(crate) fn manage<T>(
        options: DatabaseOptions<'a>,
        work: impl FnOnce(&Self) -> Result<T, TestError>,
    ) -> Result<T, TestError> {
        let DatabaseOptions { cluster, is_temporary, mut names, checks, traced_user, interruption } = options;
        let session = WriterSession::of_cluster(cluster, &interruption);
        if !is_temporary {
            restore::require_free_cluster(&session)?;
        }
        let all = session.run(data::list_databases)?;
        if let Some(name) = names.iter().find(|name| !all.contains(name) || name.starts_with(journal::PREFIX))
        {
            return Err(TestError::Untestable(format!(
                "--reset-database {name} names no database of an application"
            )));
        }
        if is_temporary {
            names = all;
        }
        session.set_clients(&names, traced_user.as_deref());
        let databases = Self {
            names,
            session,
            owner: format!("{:08x}", node_locks::runtime::random_u64() >> 32),
            default_database: cluster.endpoints().database.clone(),
            checks,
            states: Mutex::default(),
            saves: AtomicUsize::new(0),
            unanswered_requests: AtomicUsize::new(0),
            uncovered: Mutex::default(),
        };
        if is_temporary {
            return work(&databases);
        }
        journal::create(&databases.session, &databases.owner)?;
        let stop = Interruption::default();
        std::thread::scope(|scope| {
            let _stop = stop.set_on_drop();
            scope.spawn(|| databases.session.keep_alive(&stop));
            databases.protect(work)
        })
    }

    fn protect<T>(&self, work: impl FnOnce(&Self) -> Result<T, TestError>) -> Result<T, TestError> {
        let (_first, originals) = self.save_originals().map_err(|error| self.abandon(error, &[]))?;
        self.prove_restore(&originals).map_err(|error| self.abandon(error, &originals))?;
        print_notice(&format!(
            "Saved {}. If the test is killed, restore the data with: {}",
            self.names.join(", "),
            restore::restore_command()
        ));
        let result = work(self);
        let ending = restore::Ending {
            is_abrupt: matches!(result, Err(TestError::Interrupted)),
            unanswered_requests: self.unanswered_requests.load(Ordering::Relaxed),
        };
        *self.session.interruption.lock() = Interruption::default();
        let restored = restore::restore(&self.session, &self.owner, &originals, ending);
        match (restored.and_then(|()| self.require_covered(&BTreeSet::new())), result) {
            (Ok(()), result) => result,
            (Err(error), Err(cause)) if error.to_string() != cause.to_string() => {
                Err(TestError::Unrestored(format!("{}\n{error}", error_chain(&cause))))
            }
            (Err(error), _) => Err(error),
        }
    }

    /// Ends a test that cannot start. `touched` are the databases that it may have reset.
    fn abandon(&self, cause: TestError, touched: &[Original]) -> TestError {
        *self.session.interruption.lock() = Interruption::default();
        if let Err(error) = restore::require_unchanged(&self.session, touched) {
            return TestError::Unrestored(format!("{}\n{error}", error_chain(&cause)));
        }
        // The next test removes what is left, or says how to.
        _ = journal::remove(&self.session, &self.owner);
        cause
    }

    /// Copies the databases, and records them in the journal.
    fn save_originals(&self) -> Result<(Arc<State>, Vec<Original>), TestError> {
        for name in &self.names {
            if let Some(obstacle) =
                self.session.run(|session| original::find_obstacle(session, name, &self.names))?
            {
                return Err(refuse(name, &obstacle));
            }
        }
        let (first, mut originals) =
            (self.save().map_err(|it| explain(&self.names.join(", "), it))?, Vec::new());
        for (index, name) in self.names.iter().enumerate() {
            let read =
                self.session.run(|session| Original::read(session, name, &self.template(&first, index)));
            originals.push(read.map_err(|error| explain(name, error))?);
        }
        journal::record(&self.session, &originals).map(|()| (first, originals))
    }

    fn prove_restore(&self, originals: &[Original]) -> Result<(), TestError> {
        for original in originals {
            let name = &original.database;
            if let Some(difference) =
                restore::restore_database(&self.session, original).map_err(|it| explain(name, it))?
            {
                return Err(refuse(name, &difference));
            }
        }
        Ok(())
    }

    /// Returns the databases of a copy of the temporary cluster, in which the states saved so far exist too.
    pub(crate) fn of_copy<'c>(
        &self,
        cluster: &'c dyn Cluster,
        number: usize,
        interruption: &Interruption,
    ) -> Databases<'c> {
        let session = WriterSession::of_cluster(cluster, interruption);
        session.set_clients(&self.names, None);
        Databases {
            names: self.names.clone(),
            session,
            owner: self.owner.clone(),
            default_database: self.default_database.clone(),
            checks: self.checks.clone(),
            states: Mutex::default(),
            saves: AtomicUsize::new(number * STATES_PER_CLUSTER),
            unanswered_requests: AtomicUsize::new(0),
            uncovered: Mutex::default(),
        }
    }

    /// `drain` waits for the requests that the server has received, and returns how many it has not answered.
    pub(crate) fn await_requests(&self, drain: impl FnOnce() -> usize) {
        self.unanswered_requests.store(drain(), Ordering::Relaxed);
    }

    /// Fails once the server has written a database that no reset covers.
    pub(crate) fn require_covered(&self, written: &BTreeSet<TableName>) -> Result<(), TestError> {
        let mut uncovered = self.uncovered.lock();
        uncovered
            .extend(written.iter().map(|table| table.database.clone()).filter(|it| !self.names.contains(it)));
        match uncovered.first() {
            None => Ok(()),
            Some(name) => Err(TestError::Unrestored(format!(
                "the server or a test also writes the database {name}, so the test has stopped, and has not restored that one. It must exist before the tests and be named by --reset-database. If another application writes it, pass --user"
            ))),
        }
    }

    /// `database` is a position in [`Self::names`].
    fn template(&self, state: &State, database: usize) -> String {
        format!("{}{}_{}_{database}", journal::PREFIX, self.owner, state.number)
    }

    pub(crate) fn close_clients(&self) {
        self.session.close_clients();
    }

    pub(crate) fn save(&self) -> Result<Arc<State>, TestError> {
        self.copy(|index| quote_name(&self.names[index])).map_err(|error| match error {
            TestError::Sql(error @ SqlError::Server { code: ER_BAD_DB_ERROR, .. }) => {
                TestError::Untestable(format!(
                    "the tests or the server have dropped a database, so its data cannot be saved: {error}"
                ))
            }
            error => error,
        })
    }

    /// Makes a new state from the database that `source` names for each position.
    fn copy(&self, source: impl Fn(usize) -> String) -> Result<Arc<State>, TestError> {
        let unused = Vec::from_iter(self.states.lock().extract_if(.., |state| Arc::strong_count(state) == 1));
        for state in unused {
            self.for_each_template(&state, |_, template| format!("DROP DATABASE IF EXISTS {template}"))?;
        }
        let state =
            Arc::new(State { number: self.saves.fetch_add(1, Ordering::Relaxed), data: OnceLock::new() });
        self.states.lock().push(state.clone());
        // Only an earlier attempt of the same statement can have created a database with this owner's name.
        let create = |index, template| {
            format!("CREATE DATABASE IF NOT EXISTS {template} FROM TEMPLATE {}", source(index))
        };
        self.for_each_template(&state, create).map(|()| state)
    }

    fn for_each_template(
        &self,
        state: &State,
        statement: impl Fn(usize, String) -> String,
    ) -> Result<(), TestError> {
        (0..self.names.len())
            .try_for_each(|index| self.session.execute(&statement(index, self.template(state, index))))
    }

    pub(crate) fn reset(&self, state: &State) -> Result<(), TestError> {
        self.for_each_template(state, |index, template| {
            format!("RESET DATABASE {} FROM TEMPLATE {template}", quote_name(&self.names[index]))
        })
    }

    fn request(&self) -> DataRequest {
        let database = self.default_database.clone();
        let databases = Some(self.names.iter().cloned().collect());
        DataRequest { database, checks: self.checks.clone(), databases, required: BTreeSet::new() }
    }

    pub(crate) fn read(&self) -> Result<Data, TestError> {
        let request = self.request();
        self.session.run(|session| data::read(session, &request))
    }

    /// Call this directly after a reset to `state`.
    pub(crate) fn data_of(&self, state: &State) -> Result<Arc<Data>, TestError> {
        if let Some(data) = state.data.get() {
            return Ok(data.clone());
        }
        let data = Arc::new(self.read()?);
        Ok(state.data.get_or_init(|| data).clone())
    }

    /// Reads only the tables that have been written since `before`.
    pub(crate) fn read_again(&self, before: &Data, written: &BTreeSet<TableName>) -> Result<Data, TestError> {
        self.require_covered(written)?;
        let request = self.request();
        self.session.run(|session| data::read_again(session, &request, &before.tables, written))
    }

    fn template_of(&self, state: &State, name: &TableName) -> Option<TableName> {
        let database =
            self.template(state, self.names.iter().position(|database| *database == name.database)?);
        Some(TableName { database, table: name.table.clone() })
    }

    /// Reads some tables of a saved state. It omits those that have other columns there than in `definitions`.
    pub(crate) fn read_saved(
        &self,
        state: &State,
        definitions: &Tables,
        names: &BTreeSet<TableName>,
    ) -> Result<Tables, TestError> {
        let mut tables = Tables::new();
        for (name, table) in definitions.iter().filter(|(name, _)| names.contains(name)) {
            let Some(saved) = self.template_of(state, name) else { continue };
            match self.session.run(|session| data::read_rows(session, &saved, &table.columns)) {
                Ok(table) => _ = tables.insert(name.clone(), table),
                Err(TestError::Sql(SqlError::Server { .. })) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(tables)
    }

    /// Saves `later` without the changes that led from one state to another. Returns `None` if later changes
    /// prevent that, as by a unique key.
    pub(crate) fn save_without(
        &self,
        later: &State,
        [before, after]: [&State; 2],
        changed: &BTreeSet<TableName>,
    ) -> Result<Option<Arc<State>>, TestError> {
        if later.data.get().is_none() {
            self.reset(later)?;
        }
        let (data, state) = (self.data_of(later)?, self.copy(|index| self.template(later, index))?);
        let result = self.session.run(|session| {
            // An earlier attempt may have dropped triggers.
            for index in 0..self.names.len() {
                execute(session, &format!("RESET DATABASE {}", self.template(&state, index)))?;
            }
            for (name, table) in data.tables.iter().filter(|(name, _)| changed.contains(name)) {
                if let [Some(current), Some(before), Some(after)] =
                    [&*state, before, after].map(|state| self.template_of(state, name))
                {
                    undo::undo(session, &table.columns, [&current, &before, &after])?;
                }
            }
            Ok(())
        });
        match result {
            Err(TestError::Sql(SqlError::Server { .. })) => Ok(None),
            result => result.map(|()| Some(state)),
        }
    }
}
