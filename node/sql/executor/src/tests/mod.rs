//! End-to-end tests of this crate: MySQL statements run through a session on an in-memory store.

mod access_control;
mod compatibility;
mod concurrency;
mod ddl;
mod dml;
mod evaluation;
mod robustness;
mod stored_programs;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use node_coordination::ClusterHost;
use node_core::liveness::InstanceHealth;
use node_sql_catalog::accounts::Account;
use node_sql_catalog::context::{InstanceState, ProcessInfo, ReplicaHostStatus, SessionHost};
use node_sql_catalog::parameters::ParameterType;
use node_sql_catalog::session::forwarding::{WriteForwarder, WriteForwardingEndpoint};
use node_sql_catalog::variables::{GlobalVariables, InstanceInfo};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::InjectedFault;
use node_sql_types::types::{ColumnMeta, Value};
use node_tables::format_versions::MAX_SUPPORTED;

use crate::session::{ResultSink, Session, SessionManager, StatementCompletion};
use crate::testing::MemoryStore;

/// A host whose instance is the only writer, with its writer term and the newest format version that all
/// other instances read.
struct SingleWriterHost(u64, u8);

impl ClusterHost for SingleWriterHost {
    fn server_id(&self) -> String {
        "shop-0".to_owned()
    }
    fn writer_term(&self) -> u64 {
        self.0
    }
    fn writer_health(&self, _server_id: &str, term: u64) -> InstanceHealth {
        // A replaced server can still write to the store, and must not clean up after its successor.
        if term >= self.0 { InstanceHealth::Alive } else { InstanceHealth::Gone }
    }
    fn all_instances_support_format(&self, form: u8) -> SqlResult<bool> {
        Ok(form <= self.1)
    }
    fn kill(&self, _id: u64, _connection: bool) -> bool {
        false
    }
}

impl SessionHost for SingleWriterHost {
    fn multi_master(&self) -> bool {
        false
    }
    fn processes(&self) -> Vec<ProcessInfo> {
        Vec::new()
    }
    fn replicas(&self) -> Vec<ReplicaHostStatus> {
        Vec::new()
    }
    fn inject_fault(&self, fault: &InjectedFault) -> SqlResult<()> {
        match fault {
            InjectedFault::Crash | InjectedFault::Disks(_) => Err(SqlError::new(1105, format!("{fault:?}"))),
            _ => Ok(()),
        }
    }
    fn storage_nodes(&self) -> u64 {
        6
    }
    fn status(&self) -> Vec<(String, String)> {
        Vec::new()
    }
    fn connect_to_writer(&self, writer: &WriteForwardingEndpoint) -> SqlResult<Box<dyn WriteForwarder>> {
        Err(SqlError::new(1429, format!("no instance is listening at {}", writer.address)))
    }
}

/// An instance on an in-memory store, with the database `test`.
pub(crate) struct TestServer {
    pub(crate) store: MemoryStore,
    /// The instance's writer term.
    pub(crate) reign: u64,
    sessions: Arc<SessionManager>,
    connections: AtomicU64,
}

impl TestServer {
    pub(crate) fn new() -> Self {
        Self::with_peer_format(MAX_SUPPORTED)
    }
    /// Creates a server whose peers read format versions up to `form`.
    pub(crate) fn with_peer_format(form: u8) -> Self {
        let server = Self::start(&MemoryStore::default(), form, &[]);
        let mut session = server.sessions.open(1, "root", "localhost", None).expect("a session");
        run(&mut session, "CREATE DATABASE test").expect("a new database");
        server
    }
    /// Starts another instance on the same store.
    pub(crate) fn with_store(store: &MemoryStore) -> Self {
        Self::start(store, MAX_SUPPORTED, &[])
    }
    /// Starts another instance with these cluster parameters on this server's store.
    pub(crate) fn with_parameters(&self, parameters: &[(&str, &str)]) -> Self {
        Self::start(&self.store, MAX_SUPPORTED, parameters)
    }
    fn start(store: &MemoryStore, form: u8, parameters: &[(&str, &str)]) -> Self {
        static REIGNS: AtomicU64 = AtomicU64::new(1);
        let reign = REIGNS.fetch_add(1, Ordering::SeqCst);
        let parameters = parameters.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let info = InstanceInfo { server_id: "shop-0".to_owned(), parameters, ..InstanceInfo::default() };
        let variables = GlobalVariables::new(&info).expect("valid parameters");
        let instance = Arc::new(InstanceState::new(
            Arc::new(SingleWriterHost(reign, form)),
            variables,
            Account::administrator("root", "secret"),
        ));
        let sessions = Arc::new(SessionManager::new(Arc::new(store.clone()), instance));
        Self { store: store.clone(), reign, sessions, connections: AtomicU64::new(7) }
    }
    /// Opens a session as the given user.
    pub(crate) fn login(&self, user: &str, host: &str) -> SqlResult<TestClient> {
        let number = self.connections.fetch_add(1, Ordering::SeqCst);
        self.sessions.open(number, user, host, None).map(TestClient)
    }
    pub(crate) fn sessions(&self) -> &Arc<SessionManager> {
        &self.sessions
    }
    pub(crate) fn client(&self) -> TestClient {
        let number = self.connections.fetch_add(1, Ordering::SeqCst);
        TestClient(self.sessions.open(number, "root", "localhost", Some("test")).expect("a session"))
    }
}

/// A test session that returns its results as text.
pub(crate) struct TestClient(pub(crate) Session);

/// The collected results of a statement.
#[derive(Debug, Default)]
pub(crate) struct CollectedResults {
    pub(crate) columns: Vec<ColumnMeta>,
    pub(crate) rows: Vec<Vec<Value>>,
    pub(crate) done: Vec<StatementCompletion>,
    /// The remaining chunks of the client's file, last one first.
    pub(crate) file: Vec<Vec<u8>>,
    has_more: bool,
    /// For each result set, whether another result was announced at its start.
    pub(crate) announced_more: Vec<bool>,
}

impl ResultSink for CollectedResults {
    fn set_more_results(&mut self, has_more: bool) {
        self.has_more = has_more;
    }
    fn columns(&mut self, columns: &[ColumnMeta]) -> SqlResult<()> {
        self.announced_more.push(self.has_more);
        self.columns = columns.to_vec();
        Ok(())
    }
    fn row(&mut self, values: &[Value]) -> SqlResult<()> {
        self.rows.push(values.to_vec());
        Ok(())
    }
    fn done(&mut self, completion: &StatementCompletion) -> SqlResult<()> {
        self.done.push(completion.clone());
        Ok(())
    }
    fn read_local_file_chunk(&mut self, _name: &str) -> SqlResult<Option<Vec<u8>>> {
        Ok(self.file.pop())
    }
}

fn run(session: &mut Session, sql: &str) -> SqlResult<CollectedResults> {
    let mut answer = CollectedResults::default();
    session.query(sql, true, &mut answer)?;
    Ok(answer)
}

fn text_of(rows: &[Vec<Value>]) -> String {
    let rows: Vec<String> = rows
        .iter()
        .map(|row| {
            let cells: Vec<String> =
                row.iter().map(|v| v.display().unwrap_or_else(|| "NULL".to_owned())).collect();
            cells.join(",")
        })
        .collect();
    rows.join(" ")
}

impl TestClient {
    /// Runs a statement that must succeed.
    pub(crate) fn run(&mut self, sql: &str) -> CollectedResults {
        match run(&mut self.0, sql) {
            Ok(answer) => answer,
            Err(error) => panic!("{sql}: {error}"),
        }
    }
    /// Runs LOAD DATA with the given file contents, and returns its info message.
    pub(crate) fn load(&mut self, sql: &str, file: &str) -> SqlResult<String> {
        let parts = file.as_bytes().chunks(7).rev().map(<[u8]>::to_vec);
        let mut answer = CollectedResults { file: parts.collect(), ..CollectedResults::default() };
        self.0.query(sql, false, &mut answer)?;
        Ok(answer.done.remove(0).info)
    }
    /// Runs a statement and returns its result or error.
    pub(crate) fn try_run(&mut self, sql: &str) -> SqlResult<CollectedResults> {
        run(&mut self.0, sql)
    }
    /// Returns a query's rows, with cells separated by commas and rows by spaces.
    pub(crate) fn rows(&mut self, sql: &str) -> String {
        text_of(&self.run(sql).rows)
    }
    /// Returns a statement's affected row count.
    pub(crate) fn affected(&mut self, sql: &str) -> u64 {
        self.run(sql).done.last().map_or(0, |done| done.affected_rows)
    }
    /// Returns the error of a statement that must fail.
    pub(crate) fn error(&mut self, sql: &str) -> (u16, String) {
        match run(&mut self.0, sql) {
            Ok(_) => panic!("{sql}: no error"),
            Err(error) => (error.code, error.message),
        }
    }
    /// Prepares and executes a statement.
    pub(crate) fn execute(&mut self, sql: &str, parameters: &[Value]) -> SqlResult<CollectedResults> {
        self.execute_typed(sql, parameters, &[])
    }
    /// Like `execute`, with the types that the text values represent.
    pub(crate) fn execute_typed(
        &mut self,
        sql: &str,
        parameters: &[Value],
        types: &[ParameterType],
    ) -> SqlResult<CollectedResults> {
        let prepared = self.0.prepare(sql)?;
        let mut answer = CollectedResults::default();
        let result = self.0.execute(prepared.handle, parameters, types, &mut answer);
        self.0.close(prepared.handle);
        result.map(|()| answer)
    }
}
