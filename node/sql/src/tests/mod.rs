//! Tests of the crate as a whole: MySQL's statements through a session, over a store in memory.

mod accounts;
mod again;
mod answers;
mod applications;
mod changes;
mod check_table;
mod conversions;
mod crashes;
mod definitions;
mod details;
mod differential;
mod events;
mod expressions;
mod files;
mod foreign_keys;
mod forms;
mod fulltext;
mod fuzz;
mod grouping;
mod joins;
mod kill;
mod limits;
mod locks;
mod mixtures;
mod packet;
mod partitions;
mod privilege_matrix;
mod privileges;
mod programs;
mod queries;
mod random;
mod refused;
mod surface;
mod tables;
mod texts;
mod tools;
mod transactions;
mod translation;
mod values;
mod views;
mod xa;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use node_sql_catalog::accounts::Account;
use node_sql_catalog::context::{Host, Instance, ProcessInfo, ReplicaHostStatus};
use node_sql_catalog::door::{Door, Forwarder};
use node_sql_catalog::faults::Fault;
use node_sql_catalog::forms::NEWEST;
use node_sql_catalog::variables::{GlobalVariables, InstanceInfo};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, Value};

use crate::session::{Completion, ResultSink, Session, Sessions};
use crate::testing::MemoryStore;

/// The writer, in its reign of this number, and up to which form all other instances read.
struct Alone(u64, u8);

impl Host for Alone {
    fn server_id(&self) -> String {
        "shop-0".to_owned()
    }
    fn multi_master(&self) -> bool {
        false
    }
    fn reign(&self) -> u64 {
        self.0
    }
    fn reigns(&self, _server_id: &str, reign: u64) -> bool {
        reign == self.0
    }
    fn all_read(&self, form: u8) -> bool {
        form <= self.1
    }
    fn processes(&self) -> Vec<ProcessInfo> {
        Vec::new()
    }
    fn replicas(&self) -> Vec<ReplicaHostStatus> {
        Vec::new()
    }
    fn kill(&self, _id: u64, _connection: bool) -> bool {
        false
    }
    fn fail(&self, fault: &Fault) -> SqlResult<()> {
        Err(SqlError::new(1105, format!("{fault:?}")))
    }
    fn storage_nodes(&self) -> u64 {
        6
    }
    fn status(&self) -> Vec<(String, String)> {
        Vec::new()
    }
    fn forwarder(&self, door: &Door) -> SqlResult<Box<dyn Forwarder>> {
        Err(SqlError::new(1429, format!("nobody is at {}", door.address)))
    }
}

/// An instance over a store in memory, with the database `test`.
pub(crate) struct Server {
    pub(crate) store: MemoryStore,
    /// Its number as the writer.
    pub(crate) reign: u64,
    sessions: Arc<Sessions>,
    connections: AtomicU64,
}

impl Server {
    pub(crate) fn new() -> Self {
        Self::beside(NEWEST)
    }
    /// With others that read up to this form.
    pub(crate) fn beside(form: u8) -> Self {
        let server = Self::start(&MemoryStore::default(), form);
        let mut session = server.sessions.open(1, "root", "localhost", None).expect("a session");
        run(&mut session, "CREATE DATABASE test").expect("a new database");
        server
    }
    /// Another instance over the same rows.
    pub(crate) fn over(store: &MemoryStore) -> Self {
        Self::start(store, NEWEST)
    }
    fn start(store: &MemoryStore, form: u8) -> Self {
        static REIGNS: AtomicU64 = AtomicU64::new(1);
        let reign = REIGNS.fetch_add(1, Ordering::SeqCst);
        let info = InstanceInfo { server_id: "shop-0".to_owned(), ..InstanceInfo::default() };
        let variables = GlobalVariables::new(&info).expect("defaults");
        let instance = Arc::new(Instance::new(
            Arc::new(Alone(reign, form)),
            variables,
            Account::administrator("root", "secret"),
        ));
        let sessions = Arc::new(Sessions::new(Arc::new(store.clone()), instance));
        Self { store: store.clone(), reign, sessions, connections: AtomicU64::new(7) }
    }
    /// A session of another user than the administrator.
    pub(crate) fn login(&self, user: &str, host: &str) -> SqlResult<Client> {
        let number = self.connections.fetch_add(1, Ordering::SeqCst);
        self.sessions.open(number, user, host, None).map(Client)
    }
    pub(crate) fn sessions(&self) -> &Arc<Sessions> {
        &self.sessions
    }
    pub(crate) fn client(&self) -> Client {
        let number = self.connections.fetch_add(1, Ordering::SeqCst);
        Client(self.sessions.open(number, "root", "localhost", Some("test")).expect("a session"))
    }
}

/// A session whose answers are text.
pub(crate) struct Client(pub(crate) Session);

/// What a statement gave.
#[derive(Debug, Default)]
pub(crate) struct Answer {
    pub(crate) columns: Vec<ColumnMeta>,
    pub(crate) rows: Vec<Vec<Value>>,
    pub(crate) done: Vec<Completion>,
    /// Parts of a file that the client has.
    pub(crate) file: Vec<Vec<u8>>,
}

impl ResultSink for Answer {
    fn columns(&mut self, columns: &[ColumnMeta]) -> SqlResult<()> {
        self.columns = columns.to_vec();
        Ok(())
    }
    fn row(&mut self, values: &[Value]) -> SqlResult<()> {
        self.rows.push(values.to_vec());
        Ok(())
    }
    fn done(&mut self, completion: &Completion) -> SqlResult<()> {
        self.done.push(completion.clone());
        Ok(())
    }
    fn part_of_file(&mut self, _name: &str) -> SqlResult<Option<Vec<u8>>> {
        Ok(self.file.pop())
    }
}

fn run(session: &mut Session, sql: &str) -> SqlResult<Answer> {
    let mut answer = Answer::default();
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

impl Client {
    /// Carries a statement out that must succeed.
    pub(crate) fn run(&mut self, sql: &str) -> Answer {
        match run(&mut self.0, sql) {
            Ok(answer) => answer,
            Err(error) => panic!("{sql}: {error}"),
        }
    }
    /// Carries a statement out that takes the rows of a file; what it says then.
    pub(crate) fn load(&mut self, sql: &str, file: &str) -> SqlResult<String> {
        let parts = file.as_bytes().chunks(7).rev().map(<[u8]>::to_vec);
        let mut answer = Answer { file: parts.collect(), ..Answer::default() };
        self.0.query(sql, false, &mut answer)?;
        Ok(answer.done.remove(0).info)
    }
    /// Carries a statement out.
    pub(crate) fn try_run(&mut self, sql: &str) -> SqlResult<Answer> {
        run(&mut self.0, sql)
    }
    /// The rows of a query: cells by commas, rows by blanks.
    pub(crate) fn rows(&mut self, sql: &str) -> String {
        text_of(&self.run(sql).rows)
    }
    /// Affected rows of a change.
    pub(crate) fn affected(&mut self, sql: &str) -> u64 {
        self.run(sql).done.last().map_or(0, |done| done.affected_rows)
    }
    /// The error of a statement that must fail.
    pub(crate) fn error(&mut self, sql: &str) -> (u16, String) {
        match run(&mut self.0, sql) {
            Ok(_) => panic!("{sql}: no error"),
            Err(error) => (error.code, error.message),
        }
    }
    /// Prepares and executes.
    pub(crate) fn execute(&mut self, sql: &str, parameters: &[Value]) -> SqlResult<Answer> {
        let prepared = self.0.prepare(sql)?;
        let mut answer = Answer::default();
        let result = self.0.execute(prepared.handle, parameters, &mut answer);
        self.0.close(prepared.handle);
        result.map(|()| answer)
    }
}
