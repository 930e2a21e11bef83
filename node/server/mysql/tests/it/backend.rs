//! A test backend that understands a few keywords instead of SQL.

use std::collections::HashMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use mysql::consts::ColumnType;
use node_mysql::{
    Account, Backend, Column, ConnectionInfo, Handler, HandoffReceiver, HandoffSender, Interrupt, MysqlError,
    Parameter, PreparedMetadata, ResultWriter, Server, ServerOptions, SessionStatus, StatementOutcome, Value,
};

/// State shared by the test sessions: their limits, a single lock, and the number of open sessions.
pub(crate) struct TestBackend {
    pub(crate) max_connections: usize,
    pub(crate) max_allowed_packet: usize,
    pub(crate) wait_timeout: Duration,
    pub(crate) connect_timeout: Duration,
    pub(crate) held: Mutex<bool>,
    pub(crate) released: Condvar,
    pub(crate) open: Mutex<usize>,
    pub(crate) closed: Condvar,
}

impl Default for TestBackend {
    fn default() -> Self {
        Self {
            max_connections: 1000,
            max_allowed_packet: 64 << 20,
            wait_timeout: Duration::from_secs(1000),
            connect_timeout: Duration::from_secs(10),
            held: Mutex::default(),
            released: Condvar::new(),
            open: Mutex::default(),
            closed: Condvar::new(),
        }
    }
}

impl TestBackend {
    /// Waits until no session is open.
    pub(crate) fn wait_until_closed(&self) {
        let open = self.open.lock().expect("no panic in a test thread");
        let waited = self.closed.wait_timeout_while(open, Duration::from_secs(20), |open| *open > 0);
        assert_eq!(*waited.expect("no panic in a test thread").0, 0, "sessions still open");
    }
}

struct SharedBackend(Arc<TestBackend>);

/// Starts a server on a free port and returns it with its backend.
pub(crate) fn serve() -> (Server, Arc<TestBackend>) {
    serve_with(ServerOptions::default(), TestBackend::default())
}

pub(crate) fn serve_with(config: ServerOptions, backend: TestBackend) -> (Server, Arc<TestBackend>) {
    let backend = Arc::new(backend);
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
    let server = Server::serve(listener, None, config, Arc::new(SharedBackend(Arc::clone(&backend))));
    (server.expect("it starts"), backend)
}

/// Starts a server with a handoff socket and returns it with the sending end.
pub(crate) fn serve_with_handoff() -> (Server, HandoffSender) {
    let (sender, receiver) = HandoffReceiver::new().expect("a pair of sockets");
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
    let backend = Arc::new(SharedBackend(Arc::default()));
    let server = Server::serve(listener, Some(receiver), ServerOptions::default(), backend);
    (server.expect("it starts"), sender)
}

impl Backend for SharedBackend {
    fn account(&self, user: &str, _host: &str) -> Option<Account> {
        match user {
            "app" | "other" => Some(Account::new("secret")),
            "guest" => Some(Account::new("")),
            "moved" => Some(Account { has_salted_hash: true, ..Account::new("") }),
            "iam" => Some(Account { uses_token: true, ..Account::new("") }),
            "careful" => Some(Account { requires_tls: true, ..Account::new("") }),
            _ => None,
        }
    }
    fn verify_password(&self, user: &str, _host: &str, password: &[u8]) -> bool {
        user == "moved" && password == b"secret"
    }
    fn verify_token(&self, user: &str, server_address: Option<SocketAddr>, token: &[u8]) -> bool {
        let at = server_address.map(|at| format!("{user}@{at}"));
        at.as_ref().map(String::as_bytes) == Some(token)
    }
    fn open(&self, info: ConnectionInfo) -> Result<Box<dyn Handler>, MysqlError> {
        *self.0.open.lock().expect("no panic in a test thread") += 1;
        let mut session = Session {
            backend: Arc::clone(&self.0),
            info,
            statements: HashMap::new(),
            status: SessionStatus::default(),
            interrupted: Arc::default(),
            multi: false,
        };
        if let Some(name) = session.info.database.clone() {
            session.init_db(&name)?;
        }
        Ok(Box::new(session))
    }
    fn max_connections(&self) -> usize {
        self.0.max_connections
    }
    fn max_allowed_packet(&self) -> usize {
        self.0.max_allowed_packet
    }
    fn connect_timeout(&self) -> Duration {
        self.0.connect_timeout
    }
    fn statistics(&self) -> String {
        "Uptime: 1".to_owned()
    }
}

#[derive(Default)]
struct InterruptFlag {
    flag: Mutex<bool>,
    changed: Condvar,
}

impl Interrupt for InterruptFlag {
    fn interrupt(&self) {
        *self.flag.lock().expect("no panic in a test thread") = true;
        self.changed.notify_all();
    }
    fn clear_interrupt(&self) {
        *self.flag.lock().expect("no panic in a test thread") = false;
    }
}

struct Session {
    backend: Arc<TestBackend>,
    info: ConnectionInfo,
    statements: HashMap<u32, String>,
    status: SessionStatus,
    interrupted: Arc<InterruptFlag>,
    multi: bool,
}

impl Drop for Session {
    fn drop(&mut self) {
        *self.backend.open.lock().expect("no panic in a test thread") -= 1;
        self.backend.closed.notify_all();
    }
}

fn number(text: Option<&str>) -> usize {
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

fn column(name: &str, kind: ColumnType) -> Column<'_> {
    // 31 decimals means that the number of fractional digits is not fixed.
    Column { name, kind: kind as u8, decimals: 31, ..Column::default() }
}

impl Session {
    fn outcome(&self) -> StatementOutcome {
        StatementOutcome { status: self.status, ..StatementOutcome::default() }
    }

    fn rows(&self, count: usize, width: usize, out: &mut dyn ResultWriter) -> Result<(), MysqlError> {
        use ColumnType::{MYSQL_TYPE_LONGLONG, MYSQL_TYPE_VAR_STRING};
        out.columns(&[column("id", MYSQL_TYPE_LONGLONG), column("pad", MYSQL_TYPE_VAR_STRING)])?;
        let pad = vec![b'x'; width];
        for id in 0..count {
            out.row(&[Value::Int(id as i64), Value::Bytes(&pad)])?;
        }
        out.end(&self.outcome())
    }

    fn types(&self, out: &mut dyn ResultWriter) -> Result<(), MysqlError> {
        let all = [
            (ColumnType::MYSQL_TYPE_TINY, Value::Int(-1)),
            (ColumnType::MYSQL_TYPE_SHORT, Value::Int(-300)),
            (ColumnType::MYSQL_TYPE_LONG, Value::Int(-70_000)),
            (ColumnType::MYSQL_TYPE_LONGLONG, Value::UInt(u64::MAX)),
            (ColumnType::MYSQL_TYPE_FLOAT, Value::Double(1.5)),
            (ColumnType::MYSQL_TYPE_DOUBLE, Value::Double(-2.25)),
            (ColumnType::MYSQL_TYPE_NEWDECIMAL, Value::Bytes(b"12.50")),
            (ColumnType::MYSQL_TYPE_DATE, Value::Bytes(b"2026-11-24")),
            (ColumnType::MYSQL_TYPE_DATETIME, Value::Bytes(b"2026-11-24 01:02:03.000004")),
            (ColumnType::MYSQL_TYPE_TIME, Value::Bytes(b"-30:01:02")),
            (ColumnType::MYSQL_TYPE_VAR_STRING, Value::Bytes("grün".as_bytes())),
            (ColumnType::MYSQL_TYPE_VAR_STRING, Value::Null),
            (ColumnType::MYSQL_TYPE_TIMESTAMP, Value::Bytes(b"2026-11-24 05:06:07")),
        ];
        let mut columns = all.map(|(kind, _)| column("a", kind));
        columns[3].flags = mysql::consts::ColumnFlags::UNSIGNED_FLAG.bits();
        out.columns(&columns)?;
        out.row(&all.map(|(_, value)| value))?;
        out.end(&self.outcome())
    }

    fn wait(&self) -> Result<(), MysqlError> {
        let flag = self.interrupted.flag.lock().expect("no panic in a test thread");
        let waited =
            self.interrupted.changed.wait_timeout_while(flag, Duration::from_secs(20), |flag| !*flag);
        drop(waited.expect("no panic in a test thread"));
        Err(MysqlError::new(1317, "Query execution was interrupted"))
    }

    fn lock(&self) {
        let held = self.backend.held.lock().expect("no panic in a test thread");
        let waited = self.backend.released.wait_timeout_while(held, Duration::from_secs(20), |held| *held);
        *waited.expect("no panic in a test thread").0 = true;
    }

    fn echo(&self, values: &[Value<'_>], out: &mut dyn ResultWriter) -> Result<(), MysqlError> {
        out.columns(&vec![column("p", ColumnType::MYSQL_TYPE_VAR_STRING); values.len()])?;
        out.row(values)?;
        out.end(&self.outcome())
    }

    fn run(&mut self, sql: &str, values: &[Value<'_>], out: &mut dyn ResultWriter) -> Result<(), MysqlError> {
        let mut words = sql.split_whitespace();
        match words.next().unwrap_or("") {
            "rows" => {
                let (count, width) = (number(words.next()), number(words.next()));
                self.rows(count, width, out)
            }
            "types" => self.types(out),
            "echo" => self.echo(values, out),
            "id" => self.echo(&[Value::Int(self.info.id.into())], out),
            "db" => self.echo(&[Value::Bytes(self.info.database.as_deref().unwrap_or("").as_bytes())], out),
            "user" => self.echo(&[Value::Bytes(self.info.user.as_bytes())], out),
            "length" => self.echo(&[Value::Int(sql.len() as i64)], out),
            "begin" => {
                self.status.in_transaction = true;
                out.ok(&self.outcome())
            }
            "commit" => {
                self.status.in_transaction = false;
                out.ok(&self.outcome())
            }
            "insert" => out.ok(&StatementOutcome { affected_rows: 3, last_insert_id: 300, ..self.outcome() }),
            "select" | "wait" => self.wait(),
            "lock" => {
                self.lock();
                out.ok(&self.outcome())
            }
            "unlock" => {
                *self.backend.held.lock().expect("no panic in a test thread") = false;
                self.backend.released.notify_all();
                out.ok(&self.outcome())
            }
            // Counts the characters `7` in a file uploaded by the client.
            "file" => {
                let mut affected_rows = 0;
                while let Some(part) = out.read_local_file_chunk("rows.txt")? {
                    affected_rows += part.iter().filter(|byte| **byte == b'7').count() as u64;
                }
                out.ok(&StatementOutcome { affected_rows, ..self.outcome() })
            }
            "call" => {
                out.set_more_results(true);
                self.rows(1, 1, out)?;
                let columns = [column("b", ColumnType::MYSQL_TYPE_LONG)];
                out.out_parameters(&columns, &[Value::Int(7)], &self.outcome())?;
                out.ok(&self.outcome())
            }
            "half" => {
                out.columns(&[column("a", ColumnType::MYSQL_TYPE_LONG)])?;
                out.row(&[Value::Int(1)])?;
                Err(MysqlError::new(1205, "Lock wait timeout exceeded"))
            }
            "SET" | "set" | "USE" | "ROLLBACK" => out.ok(&self.outcome()),
            other => Err(MysqlError::new(1064, format!("You have an error in your SQL syntax: '{other}'"))),
        }
    }
}

impl Handler for Session {
    fn is_connection_admin(&self) -> bool {
        self.info.user == "other"
    }
    fn query(&mut self, sql: &[u8], out: &mut dyn ResultWriter) -> Result<(), MysqlError> {
        let sql = String::from_utf8_lossy(sql).into_owned();
        if !self.multi {
            return self.run(&sql, &[], out);
        }
        sql.split(';').try_for_each(|part| self.run(part, &[], out))
    }
    fn prepare(&mut self, id: u32, sql: &[u8]) -> Result<PreparedMetadata<'_>, MysqlError> {
        let sql = String::from_utf8_lossy(sql).into_owned();
        if sql == "nonsense" {
            return Err(MysqlError::new(1064, "nonsense"));
        }
        let parameters = sql.matches('?').count() as u16;
        let columns = match sql.starts_with("call") {
            true => Vec::new(),
            false => vec![column("a", ColumnType::MYSQL_TYPE_VAR_STRING)],
        };
        self.statements.insert(id, sql);
        Ok(PreparedMetadata { parameters, columns })
    }
    fn execute(
        &mut self,
        id: u32,
        parameters: &[Parameter<'_>],
        out: &mut dyn ResultWriter,
    ) -> Result<(), MysqlError> {
        let sql = self.statements.get(&id).cloned().unwrap_or_default();
        let values = parameters.iter().map(|parameter| match parameter {
            Parameter::Value(value) => *value,
            Parameter::Blob(bytes) => Value::Bytes(bytes),
            Parameter::Decimal(text)
            | Parameter::Date(text)
            | Parameter::Time(text)
            | Parameter::DateTime(text) => Value::Bytes(text.as_bytes()),
        });
        self.run(&sql, &values.collect::<Vec<_>>(), out)
    }
    fn close(&mut self, id: u32) {
        self.statements.remove(&id);
    }
    fn fields(
        &mut self,
        table: &str,
        _pattern: &str,
        on_column: &mut dyn FnMut(&Column<'_>),
    ) -> Result<(), MysqlError> {
        if table != "t" {
            return Err(MysqlError::new(1146, format!("Table '{table}' doesn't exist")));
        }
        on_column(&column("a", ColumnType::MYSQL_TYPE_LONG));
        Ok(())
    }
    fn init_db(&mut self, database: &str) -> Result<(), MysqlError> {
        if database == "missing" {
            return Err(MysqlError::new(1049, format!("Unknown database '{database}'")));
        }
        self.info.database = Some(database.to_owned());
        Ok(())
    }
    fn reset(&mut self) -> Result<(), MysqlError> {
        self.status = SessionStatus::default();
        self.statements.clear();
        Ok(())
    }
    fn change_user(&mut self, info: ConnectionInfo) -> Result<(), MysqlError> {
        self.info = info;
        self.reset()
    }
    fn set_multi_statements(&mut self, allowed: bool) {
        self.multi = allowed;
    }
    fn status(&self) -> SessionStatus {
        self.status
    }
    fn database(&self) -> Option<String> {
        self.info.database.clone()
    }
    fn wait_timeout(&self) -> Duration {
        self.backend.wait_timeout
    }
    fn interrupt_handle(&self) -> Arc<dyn Interrupt> {
        Arc::clone(&self.interrupted) as Arc<dyn Interrupt>
    }
}
