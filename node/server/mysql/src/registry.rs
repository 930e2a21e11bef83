//! The registry of a server's connections, used for SHOW PROCESSLIST, KILL, timeouts and shutdown.
//!
//! Invariant: an interrupt reaches a session only while it executes a command, because both happen under the
//! connection's lock. KILL QUERY on an idle connection does not affect its next statement.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_error_codes::{ER_CLIENT_INTERACTION_TIMEOUT, ER_SERVER_SHUTDOWN};
use node_locks::{Condvar, Mutex};
use node_os::socket::{is_disconnected, shut_down};

use crate::error::MysqlError;
use crate::handler::{Handler, Interrupt};

/// How long a query runs before the server starts checking whether its client has disconnected.
const DISCONNECT_CHECK_DELAY: Duration = Duration::from_millis(500);
/// How many clients beyond the connection limit may be logging in. With only one, the clients that keep
/// reconnecting to a full server would keep the administrator from reaching the reserved connection.
const EXTRA_LOGINS_MAX: usize = 64;
/// How many abandoned connections do not count towards the limit. Each still has a thread.
const RELEASED_MAX: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloseReason {
    /// Closed by a KILL statement.
    Killed,
    /// The server is shutting down.
    Shutdown,
    /// This instance is no longer the writer. No error is sent: drivers look for the new writer when a
    /// connection drops, but stay connected after an error that they do not recognize.
    Replaced,
    /// Idle for longer than `wait_timeout`.
    Idle,
    /// The login did not finish within `connect_timeout`.
    LoginTimeout,
    /// The client disconnected while its statement was running.
    ClientGone,
}

impl CloseReason {
    /// Returns the error to send before closing, if any. `request_pending` is set if the client is waiting
    /// for a response.
    pub(crate) fn error(self, request_pending: bool) -> Option<MysqlError> {
        match self {
            Self::Shutdown => {
                request_pending.then(|| MysqlError::new(ER_SERVER_SHUTDOWN, "Server shutdown in progress"))
            }
            Self::Idle => {
                let text = "The client was disconnected by the server because of inactivity. \
                            See wait_timeout and interactive_timeout for configuring this behavior.";
                Some(MysqlError::new(ER_CLIENT_INTERACTION_TIMEOUT, text))
            }
            // As in MySQL, a session that kills itself gets the statement's response, and other sessions just
            // lose the connection.
            Self::Killed | Self::LoginTimeout | Self::ClientGone | Self::Replaced => None,
        }
    }
}

/// A row of the process list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessInfo {
    pub id: u32,
    /// The user name; empty before login.
    pub user: String,
    /// `address:port` of the client.
    pub host: String,
    pub database: Option<String>,
    /// The current command, such as `Query` or `Sleep`.
    pub command: &'static str,
    /// Time spent in the current command or state.
    pub time: Duration,
    pub info: Option<String>,
    /// Whether the connection uses TLS.
    pub encrypted: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConnectionActivity {
    Login,
    Executing,
    Sleeping,
}

struct ConnectionState {
    user: String,
    encrypted: bool,
    database: Option<String>,
    phase: ConnectionActivity,
    command: &'static str,
    since: Instant,
    info: Option<Bytes>,
    wait_timeout: Duration,
    interrupt: Option<Arc<dyn Interrupt>>,
    close_reason: Option<CloseReason>,
    /// The thread that executes the connection's command.
    worker: Option<ThreadId>,
}

impl ConnectionState {
    /// Interrupts the running command, if any.
    fn interrupt(&self) {
        if self.phase == ConnectionActivity::Executing
            && let Some(interrupt) = &self.interrupt
        {
            interrupt.interrupt();
        }
    }
}

/// Total bytes received and sent by all connections.
#[derive(Default)]
pub(crate) struct TrafficCounters {
    pub(crate) received: AtomicU64,
    pub(crate) sent: AtomicU64,
}

/// The part of a connection that other threads can inspect and close.
pub(crate) struct ConnectionEntry {
    pub(crate) id: u32,
    /// The client's address, or `None` for a Unix socket.
    peer: Option<SocketAddr>,
    /// The client's socket. A connection that was handed off may be a Unix socket, which supports the same
    /// reads, writes and timeouts.
    pub(crate) socket: TcpStream,
    /// Present if another process accepted the connection and passed it to this one. Closing the pipe tells
    /// that process that the connection has ended.
    pipe: Option<OwnedFd>,
    pub(crate) traffic: Arc<TrafficCounters>,
    inner: Mutex<ConnectionState>,
}

impl Drop for ConnectionEntry {
    fn drop(&mut self) {
        // The process that handed off the connection also holds the socket, so closing our descriptor is not
        // enough.
        if self.pipe.is_some() {
            shut_down(&self.socket);
        }
    }
}

impl ConnectionEntry {
    fn new(
        id: u32,
        peer: Option<SocketAddr>,
        socket: TcpStream,
        pipe: Option<OwnedFd>,
        traffic: Arc<TrafficCounters>,
    ) -> Self {
        let inner = ConnectionState {
            user: String::new(),
            encrypted: false,
            database: None,
            phase: ConnectionActivity::Login,
            command: "Connect",
            since: Instant::now(),
            info: None,
            wait_timeout: Duration::MAX,
            interrupt: None,
            close_reason: None,
            worker: None,
        };
        Self { id, peer, socket, pipe, traffic, inner: Mutex::new(inner) }
    }
    /// Returns the client's address, or `localhost` for loopback as in MySQL.
    pub(crate) fn host(&self) -> String {
        let remote = self.peer.map(|peer| peer.ip()).filter(|ip| !ip.is_loopback());
        remote.map_or_else(|| "localhost".to_owned(), |ip| ip.to_string())
    }
    pub(crate) fn is_unix_socket(&self) -> bool {
        self.peer.is_none()
    }
    pub(crate) fn record_login(&self, user: &str, encrypted: bool, handler: &dyn Handler) {
        let mut inner = self.inner.lock();
        inner.encrypted = encrypted;
        inner.interrupt = Some(handler.interrupt_handle());
        user.clone_into(&mut inner.user);
        Self::set_sleeping(&mut inner, handler);
    }
    pub(crate) fn begin_command(&self, command: &'static str, info: Option<Bytes>) {
        let mut inner = self.inner.lock();
        if let Some(interrupt) = &inner.interrupt {
            interrupt.clear_interrupt();
        }
        inner.phase = ConnectionActivity::Executing;
        inner.worker = Some(thread::current().id());
        inner.command = command;
        inner.since = Instant::now();
        inner.info = info;
        // The connection was closed just before this command started. No other thread will interrupt the
        // command, so interrupt it here.
        if inner.close_reason.is_some() {
            inner.interrupt();
        }
    }
    pub(crate) fn end_command(&self, handler: &dyn Handler) {
        Self::set_sleeping(&mut self.inner.lock(), handler);
    }
    fn set_sleeping(inner: &mut ConnectionState, handler: &dyn Handler) {
        inner.phase = ConnectionActivity::Sleeping;
        inner.command = "Sleep";
        inner.since = Instant::now();
        inner.info = None;
        inner.wait_timeout = handler.wait_timeout();
        let database = handler.database();
        if inner.database != database {
            inner.database = database;
        }
    }
    /// Returns why the connection is being closed, if it is.
    pub(crate) fn close_reason(&self) -> Option<CloseReason> {
        self.inner.lock().close_reason
    }
    /// Closes the connection. Shutting down the read side wakes the connection's worker thread, or the event
    /// loop if the connection is idle. The write side stays open for a final error, unless another session
    /// killed the connection.
    fn close(&self, reason: CloseReason, interrupt: bool) {
        let mut inner = self.inner.lock();
        let own = inner.worker == Some(thread::current().id());
        inner.close_reason.get_or_insert(reason);
        if interrupt {
            inner.interrupt();
        }
        let silent = reason == CloseReason::Killed && !own;
        if silent {
            shut_down(&self.socket);
        } else {
            let _ = self.socket.shutdown(Shutdown::Read);
        }
    }
    fn process_info(&self, now: Instant) -> ProcessInfo {
        let inner = self.inner.lock();
        let user =
            if inner.phase == ConnectionActivity::Login { "unauthenticated user" } else { &inner.user };
        ProcessInfo {
            id: self.id,
            user: user.to_owned(),
            host: self.peer.map_or_else(|| self.host(), |peer| format!("{}:{}", self.host(), peer.port())),
            database: inner.database.clone(),
            command: inner.command,
            time: now.saturating_duration_since(inner.since),
            info: inner.info.as_ref().map(|sql| String::from_utf8_lossy(sql).into_owned()),
            encrypted: inner.encrypted,
        }
    }
    /// Closes the connection if it has timed out or its client has disconnected.
    fn close_if_expired(&self, now: Instant, connect_timeout: Duration) {
        let reason = {
            let inner = self.inner.lock();
            let elapsed = now.saturating_duration_since(inner.since);
            match inner.phase {
                _ if inner.close_reason.is_some() => None,
                ConnectionActivity::Login => (elapsed > connect_timeout).then_some(CloseReason::LoginTimeout),
                ConnectionActivity::Sleeping => (elapsed > inner.wait_timeout).then_some(CloseReason::Idle),
                // As in MySQL, a statement that modifies data runs to completion even without its client.
                ConnectionActivity::Executing => {
                    let reads = inner.info.as_deref().is_some_and(is_read_only);
                    (elapsed > DISCONNECT_CHECK_DELAY && reads && is_disconnected(&self.socket))
                        .then_some(CloseReason::ClientGone)
                }
            }
        };
        if let Some(reason) = reason {
            tracing::info!(connection = self.id, ?reason, "closing a timed-out or abandoned connection");
            self.close(reason, true);
        }
    }
}

/// Returns whether the statement is a SELECT or SHOW, which can be aborted without side effects.
fn is_read_only(statement: &[u8]) -> bool {
    let begin = statement.trim_ascii_start();
    let is =
        |word: &str| begin.get(..word.len()).is_some_and(|own| own.eq_ignore_ascii_case(word.as_bytes()));
    is("SELECT") || is("SHOW")
}

/// An arithmetic sequence of connection IDs. Servers with the same `step`, and different values of `first`
/// between 1 and `step`, never assign the same ID.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionIdSequence {
    /// The first ID, which must not be 0.
    pub first: u32,
    /// The difference between consecutive IDs.
    pub step: u32,
}

impl Default for ConnectionIdSequence {
    fn default() -> Self {
        Self { first: 1, step: 1 }
    }
}

impl ConnectionIdSequence {
    /// Returns the ID that follows `last`, or the first ID if `last` is 0. The sequence restarts before it
    /// reaches 2^31, because some drivers read the ID as a signed number.
    fn next_after(self, last: u32) -> u32 {
        let next = last.saturating_add(self.step);
        if last == 0 || i32::try_from(next).is_err() { self.first } else { next }
    }
}

#[derive(Default)]
pub struct ConnectionRegistry {
    ids: ConnectionIdSequence,
    connections: Mutex<Connections>,
    /// Number of connections, readable without the lock because workers read it before every wait for a
    /// client.
    count: AtomicUsize,
    traffic: Arc<TrafficCounters>,
    emptied: Condvar,
}

#[derive(Default)]
struct Connections {
    entries: BTreeMap<u32, Arc<ConnectionEntry>>,
    /// The authenticated connections that count towards the limit, and whether each was admitted beyond it.
    admitted: BTreeMap<u32, bool>,
    /// The connections that no longer count ([`ConnectionRegistry::release`]).
    released: BTreeSet<u32>,
    last: u32,
    accepted: u64,
    rejected: u64,
    /// Peak number of simultaneous connections.
    peak_connections: usize,
    /// New connections are refused.
    closed: bool,
}

impl ConnectionRegistry {
    pub(crate) fn new(ids: ConnectionIdSequence) -> Self {
        Self { ids, ..Self::default() }
    }
    pub fn len(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// Returns the total number of connections accepted.
    pub fn accepted(&self) -> u64 {
        self.connections.lock().accepted
    }
    /// Returns the total number of connections rejected because there were too many.
    pub fn rejected(&self) -> u64 {
        self.connections.lock().rejected
    }
    /// Returns the peak number of simultaneous connections.
    pub fn peak_connections(&self) -> usize {
        self.connections.lock().peak_connections
    }
    /// Returns the total bytes received and sent.
    pub fn traffic(&self) -> (u64, u64) {
        let TrafficCounters { received, sent } = &*self.traffic;
        (received.load(Ordering::Relaxed), sent.load(Ordering::Relaxed))
    }
    /// Returns the process list, ordered by connection id.
    pub fn processes(&self) -> Vec<ProcessInfo> {
        let now = Instant::now();
        self.snapshot().iter().map(|entry| entry.process_info(now)).collect()
    }
    /// Interrupts the connection's running statement, if any. Returns false if the connection does not exist.
    pub fn kill_query(&self, id: u32) -> bool {
        self.find(id).inspect(|entry| entry.inner.lock().interrupt()).is_some()
    }
    pub fn has_client_left(&self, id: u32) -> bool {
        self.find(id).is_none_or(|entry| is_disconnected(&entry.socket))
    }
    /// Closes a connection. Returns false if it does not exist.
    pub fn kill_connection(&self, id: u32) -> bool {
        self.find(id).inspect(|entry| entry.close(CloseReason::Killed, true)).is_some()
    }
    /// Closes every connection and interrupts its statement. New connections are still accepted.
    pub(crate) fn close_all(&self) {
        for entry in self.snapshot() {
            entry.close(CloseReason::Replaced, true);
        }
    }
    /// Closes every connection after it has responded to its current command.
    pub(crate) fn drain(&self) {
        for entry in self.snapshot() {
            entry.close(CloseReason::Shutdown, false);
        }
    }
    /// Shuts down all sockets, for clients that do not read their responses.
    pub(crate) fn shutdown_sockets(&self) {
        for entry in self.snapshot() {
            shut_down(&entry.socket);
        }
    }
    /// Refuses all further connections.
    pub fn stop_accepting(&self) {
        self.connections.lock().closed = true;
    }
    pub(crate) fn is_closed(&self) -> bool {
        self.connections.lock().closed
    }
    /// Waits until all connections are gone. Returns false if the deadline passes first.
    pub(crate) fn wait_empty(&self, deadline: Instant) -> bool {
        let mut all = self.connections.lock();
        let mut timed_out = false;
        while !all.entries.is_empty() && !timed_out {
            (all, timed_out) = self.emptied.wait_until(all, deadline);
        }
        all.entries.is_empty()
    }
    /// Registers a connection. Gives the socket back if the registry is closed, or if no user could be admitted
    /// under the limit `max`.
    pub(crate) fn add(
        &self,
        peer: Option<SocketAddr>,
        socket: TcpStream,
        pipe: Option<OwnedFd>,
        max: usize,
    ) -> Result<Arc<ConnectionEntry>, TcpStream> {
        let mut all = self.connections.lock();
        let open = all.entries.len() - all.released.len();
        if all.closed || all.admitted.len() > max || open > max.saturating_add(EXTRA_LOGINS_MAX) {
            all.rejected += u64::from(!all.closed);
            return Err(socket);
        }
        loop {
            all.last = self.ids.next_after(all.last);
            if !all.entries.contains_key(&all.last) {
                break;
            }
        }
        let entry = Arc::new(ConnectionEntry::new(all.last, peer, socket, pipe, self.traffic.clone()));
        all.entries.insert(entry.id, Arc::clone(&entry));
        all.accepted += 1;
        all.peak_connections = all.peak_connections.max(open.min(max) + 1);
        self.count.store(all.entries.len(), Ordering::Relaxed);
        Ok(entry)
    }
    /// Counts a connection whose user has been authenticated, or returns false if the limit forbids that. Only an
    /// administrator can exceed `max`, by one. COM_CHANGE_USER cannot pass that connection to another user.
    pub(crate) fn admit(&self, id: u32, max: usize, is_admin: impl FnOnce() -> bool) -> bool {
        let try_admit = |limit: usize| {
            let mut all = self.connections.lock();
            let is_reserved = all.admitted.get(&id).copied();
            let others = all.admitted.len() - usize::from(is_reserved.is_some());
            if is_reserved != Some(false) && others < limit {
                all.admitted.insert(id, others >= max);
            }
            is_reserved == Some(false) || others < limit
        };
        // The privilege check can read the catalog, so it must not hold the lock.
        let is_admitted = try_admit(max) || is_admin() && try_admit(max.saturating_add(1));
        self.connections.lock().rejected += u64::from(!is_admitted);
        is_admitted
    }
    /// Stops counting a connection towards the limit, because its client has left a statement that may not end
    /// for a long time. The connection stays in the process list, so that KILL can reach it.
    pub fn release(&self, id: u32) {
        let mut all = self.connections.lock();
        if all.released.len() < RELEASED_MAX && all.admitted.remove(&id).is_some() {
            all.released.insert(id);
        }
    }
    pub(crate) fn remove(&self, id: u32) {
        let mut all = self.connections.lock();
        all.admitted.remove(&id);
        all.released.remove(&id);
        all.entries.remove(&id);
        self.count.store(all.entries.len(), Ordering::Relaxed);
        if all.entries.is_empty() {
            self.emptied.notify_all();
        }
    }
    /// Closes connections that have timed out.
    pub(crate) fn close_expired_connections(&self, connect_timeout: Duration) {
        let now = Instant::now();
        for entry in self.snapshot() {
            entry.close_if_expired(now, connect_timeout);
        }
    }
    fn find(&self, id: u32) -> Option<Arc<ConnectionEntry>> {
        self.connections.lock().entries.get(&id).cloned()
    }
    fn snapshot(&self) -> Vec<Arc<ConnectionEntry>> {
        self.connections.lock().entries.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{ConnectionIdSequence, is_read_only};

    #[test]
    fn connection_ids_keep_their_offset_when_they_restart() {
        let ids = ConnectionIdSequence { first: 3, step: 16 };
        assert_eq!(
            [0, 3, (1 << 31) - 29, (1 << 31) - 13].map(|last| ids.next_after(last)),
            [3, 19, (1 << 31) - 13, 3]
        );
    }

    #[test]
    fn only_read_only_statements_are_aborted_on_disconnect() {
        for (statement, reads) in [
            ("SELECT SLEEP(9)", true),
            (" select 1", true),
            ("SHOW TABLES", true),
            ("INSERT INTO t SELECT SLEEP(9)", false),
            ("WITH a AS (SELECT 1) DELETE FROM t", false),
            ("CALL p()", false),
            ("", false),
        ] {
            assert_eq!(is_read_only(statement.as_bytes()), reads, "{statement}");
        }
    }
}
