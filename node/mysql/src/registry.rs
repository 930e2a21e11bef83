//! Every connection of a server: for SHOW PROCESSLIST, KILL, timeouts and the end.
//!
//! Invariant: an interruption reaches a session only while it executes a command, because both happen under
//! the connection's lock; KILL QUERY for an idle connection does nothing to its next statement.

use std::collections::BTreeMap;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_locks::{Condvar, Mutex};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::error::MysqlError;
use crate::handler::{Handler, Interrupt};

/// A query runs this long before it is looked whether its client is still there.
const HANGUP_AFTER: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloseReason {
    /// KILL.
    Killed,
    /// The server shuts down.
    Shutdown,
    /// The server is no longer the writer's. Drivers look for the new one when a connection ends without a word;
    /// after an error that they do not know they stay.
    Replaced,
    /// Silent for longer than `wait_timeout`.
    Idle,
    /// Not logged in within `connect_timeout`.
    LoginTimeout,
    /// The client has hung up while its statement ran.
    ClientGone,
}

impl CloseReason {
    /// What the client is told, if anything: in answer to a command, or out of the blue.
    pub(crate) fn error(self, asked: bool) -> Option<MysqlError> {
        match self {
            Self::Shutdown => asked.then(|| MysqlError::new(1053, "08S01", "Server shutdown in progress")),
            Self::Idle => {
                let text = "The client was disconnected by the server because of inactivity. \
                            See wait_timeout and interactive_timeout for configuring this behavior.";
                Some(MysqlError::new(4031, "HY000", text))
            }
            // Who kills its own connection has its answer; others just lose theirs, as in MySQL.
            Self::Killed | Self::LoginTimeout | Self::ClientGone | Self::Replaced => None,
        }
    }
}

/// A row of the process list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessInfo {
    pub id: u32,
    /// Its user; empty before login.
    pub user: String,
    /// `address:port` of the client.
    pub host: String,
    pub database: Option<String>,
    /// `Query`, `Sleep`, ….
    pub command: &'static str,
    /// How long that has been so.
    pub time: Duration,
    pub info: Option<String>,
    /// Whether it speaks TLS.
    pub encrypted: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Login,
    Executing,
    Sleeping,
}

struct Inner {
    user: String,
    encrypted: bool,
    database: Option<String>,
    phase: Phase,
    command: &'static str,
    since: Instant,
    info: Option<Bytes>,
    wait_timeout: Duration,
    interrupt: Option<Arc<dyn Interrupt>>,
    closing: Option<CloseReason>,
    /// Who executes its command.
    worker: Option<ThreadId>,
}

impl Inner {
    /// Ends the command that is being executed, if there is one.
    fn interrupt(&self) {
        if self.phase == Phase::Executing
            && let Some(interrupt) = &self.interrupt
        {
            interrupt.interrupt();
        }
    }
}

/// How many bytes all connections together have read and written.
#[derive(Default)]
pub(crate) struct Traffic {
    pub(crate) received: AtomicU64,
    pub(crate) sent: AtomicU64,
}

/// A connection as others see it.
pub(crate) struct Entry {
    pub(crate) id: u32,
    peer: SocketAddr,
    pub(crate) socket: TcpStream,
    /// Of a connection that came through the side door: tells by its end that the connection is over.
    pipe: Option<OwnedFd>,
    pub(crate) traffic: Arc<Traffic>,
    inner: Mutex<Inner>,
}

impl Drop for Entry {
    fn drop(&mut self) {
        // Whoever passed the connection has its socket too, so that closing ours would not end it yet.
        if self.pipe.is_some() {
            let _ = self.socket.shutdown(Shutdown::Both);
        }
    }
}

impl Entry {
    fn new(
        id: u32,
        peer: SocketAddr,
        socket: TcpStream,
        pipe: Option<OwnedFd>,
        traffic: Arc<Traffic>,
    ) -> Self {
        let inner = Inner {
            user: String::new(),
            encrypted: false,
            database: None,
            phase: Phase::Login,
            command: "Connect",
            since: Instant::now(),
            info: None,
            wait_timeout: Duration::MAX,
            interrupt: None,
            closing: None,
            worker: None,
        };
        Self { id, peer, socket, pipe, traffic, inner: Mutex::new(inner) }
    }
    /// The client's address; `localhost` for loopback, as MySQL resolves it.
    pub(crate) fn host(&self) -> String {
        if self.peer.ip().is_loopback() { "localhost".to_owned() } else { self.peer.ip().to_string() }
    }
    pub(crate) fn logged_in(&self, user: &str, encrypted: bool, handler: &dyn Handler) {
        let mut inner = self.inner.lock();
        inner.encrypted = encrypted;
        inner.interrupt = Some(handler.interrupt_handle());
        user.clone_into(&mut inner.user);
        Self::sleep(&mut inner, handler);
    }
    pub(crate) fn command_begins(&self, command: &'static str, info: Option<Bytes>) {
        let mut inner = self.inner.lock();
        if let Some(interrupt) = &inner.interrupt {
            interrupt.rearm();
        }
        inner.phase = Phase::Executing;
        inner.worker = Some(thread::current().id());
        inner.command = command;
        inner.since = Instant::now();
        inner.info = info;
        // Closed between the last look and now: nobody else would interrupt it any more.
        if inner.closing.is_some() {
            inner.interrupt();
        }
    }
    pub(crate) fn command_ends(&self, handler: &dyn Handler) {
        Self::sleep(&mut self.inner.lock(), handler);
    }
    fn sleep(inner: &mut Inner, handler: &dyn Handler) {
        inner.phase = Phase::Sleeping;
        inner.command = "Sleep";
        inner.since = Instant::now();
        inner.info = None;
        inner.wait_timeout = handler.wait_timeout();
        let database = handler.database();
        if inner.database != database {
            inner.database = database;
        }
    }
    /// Why the connection is to be closed, if it is.
    pub(crate) fn closing(&self) -> Option<CloseReason> {
        self.inner.lock().closing
    }
    /// Closes the connection: its thread, if it waits for the client or is parked, wakes by the end of input.
    /// The way out stays open for a last word, but not to whom somebody else kills.
    fn close(&self, reason: CloseReason, interrupt: bool) {
        let mut inner = self.inner.lock();
        let own = inner.worker == Some(thread::current().id());
        inner.closing.get_or_insert(reason);
        if interrupt {
            inner.interrupt();
        }
        let silent = reason == CloseReason::Killed && !own;
        let _ = self.socket.shutdown(if silent { Shutdown::Both } else { Shutdown::Read });
    }
    fn process(&self, now: Instant) -> ProcessInfo {
        let inner = self.inner.lock();
        let user = if inner.phase == Phase::Login { "unauthenticated user" } else { &inner.user };
        ProcessInfo {
            id: self.id,
            user: user.to_owned(),
            host: format!("{}:{}", self.host(), self.peer.port()),
            database: inner.database.clone(),
            command: inner.command,
            time: now.saturating_duration_since(inner.since),
            info: inner.info.as_ref().map(|sql| String::from_utf8_lossy(sql).into_owned()),
            encrypted: inner.encrypted,
        }
    }
    /// Closes the connection if its time is up.
    fn sweep(&self, now: Instant, connect_timeout: Duration) {
        let reason = {
            let inner = self.inner.lock();
            let past = now.saturating_duration_since(inner.since);
            match inner.phase {
                _ if inner.closing.is_some() => None,
                Phase::Login => (past > connect_timeout).then_some(CloseReason::LoginTimeout),
                Phase::Sleeping => (past > inner.wait_timeout).then_some(CloseReason::Idle),
                // What changes something is carried out all the same, as in MySQL.
                Phase::Executing => {
                    let reads = inner.info.as_deref().is_some_and(only_reads);
                    (past > HANGUP_AFTER && reads && hung_up(&self.socket)).then_some(CloseReason::ClientGone)
                }
            }
        };
        if let Some(reason) = reason {
            tracing::info!(connection = self.id, ?reason, "closing a connection");
            self.close(reason, true);
        }
    }
}

/// Whether nobody but the client can tell whether the statement came to its end.
fn only_reads(statement: &[u8]) -> bool {
    let begin = statement.trim_ascii_start();
    let is =
        |word: &str| begin.get(..word.len()).is_some_and(|own| own.eq_ignore_ascii_case(word.as_bytes()));
    is("SELECT") || is("SHOW")
}

/// Whether the other side has closed or lost the connection. Does not wait.
fn hung_up(socket: &TcpStream) -> bool {
    let mut polled = [PollFd::new(socket, PollFlags::RDHUP)];
    let ready = poll(&mut polled, Some(&Timespec::default()));
    ready.is_ok() && polled[0].revents().intersects(PollFlags::RDHUP | PollFlags::HUP | PollFlags::ERR)
}

#[derive(Default)]
pub struct Registry {
    all: Mutex<Connections>,
    /// As many as there are entries; read before every wait for a client.
    count: AtomicUsize,
    traffic: Arc<Traffic>,
    left: Condvar,
}

#[derive(Default)]
struct Connections {
    entries: BTreeMap<u32, Arc<Entry>>,
    last: u32,
    accepted: u64,
    /// The most that there were at once.
    most: usize,
    /// New connections are refused.
    closed: bool,
}

impl Registry {
    pub fn len(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// How many connections there have been.
    pub fn accepted(&self) -> u64 {
        self.all.lock().accepted
    }
    /// The most connections that there were at once.
    pub fn most(&self) -> usize {
        self.all.lock().most
    }
    /// How many bytes they have read, and written.
    pub fn traffic(&self) -> (u64, u64) {
        let Traffic { received, sent } = &*self.traffic;
        (received.load(Ordering::Relaxed), sent.load(Ordering::Relaxed))
    }
    /// The process list, by number.
    pub fn processes(&self) -> Vec<ProcessInfo> {
        let now = Instant::now();
        self.snapshot().iter().map(|entry| entry.process(now)).collect()
    }
    /// Interrupts a connection's statement, if it executes one; false if there is no such connection.
    pub fn kill_query(&self, id: u32) -> bool {
        self.find(id).inspect(|entry| entry.inner.lock().interrupt()).is_some()
    }
    /// Closes a connection; false if there is none of that number.
    pub fn kill_connection(&self, id: u32) -> bool {
        self.find(id).inspect(|entry| entry.close(CloseReason::Killed, true)).is_some()
    }
    /// Closes every connection and interrupts what they execute. New ones are still accepted.
    pub(crate) fn close_all(&self) {
        for entry in self.snapshot() {
            entry.close(CloseReason::Replaced, true);
        }
    }
    /// Closes every connection once it has answered the command it executes.
    pub(crate) fn drain(&self) {
        for entry in self.snapshot() {
            entry.close(CloseReason::Shutdown, false);
        }
    }
    /// Closes the sockets, for clients that do not take their answers.
    pub(crate) fn cut(&self) {
        for entry in self.snapshot() {
            let _ = entry.socket.shutdown(Shutdown::Both);
        }
    }
    /// Refuses new connections from here on.
    pub fn refuse(&self) {
        self.all.lock().closed = true;
    }
    pub(crate) fn refuses(&self) -> bool {
        self.all.lock().closed
    }
    /// Waits until every connection is gone; false at the deadline.
    pub(crate) fn wait_empty(&self, deadline: Instant) -> bool {
        let mut all = self.all.lock();
        let mut late = false;
        while !all.entries.is_empty() && !late {
            (all, late) = self.left.wait_until(all, deadline);
        }
        all.entries.is_empty()
    }
    /// Adds a connection unless there are `max` already.
    pub(crate) fn add(
        &self,
        peer: SocketAddr,
        socket: TcpStream,
        pipe: Option<OwnedFd>,
        max: usize,
    ) -> Result<Arc<Entry>, TcpStream> {
        let mut all = self.all.lock();
        if all.closed || all.entries.len() >= max {
            return Err(socket);
        }
        loop {
            all.last = all.last.wrapping_add(1);
            if all.last != 0 && !all.entries.contains_key(&all.last) {
                break;
            }
        }
        let entry = Arc::new(Entry::new(all.last, peer, socket, pipe, self.traffic.clone()));
        all.entries.insert(entry.id, Arc::clone(&entry));
        all.accepted += 1;
        all.most = all.most.max(all.entries.len());
        self.count.store(all.entries.len(), Ordering::Relaxed);
        Ok(entry)
    }
    pub(crate) fn remove(&self, id: u32) {
        let mut all = self.all.lock();
        all.entries.remove(&id);
        self.count.store(all.entries.len(), Ordering::Relaxed);
        if all.entries.is_empty() {
            self.left.notify_all();
        }
    }
    /// Closes the connections whose time is up.
    pub(crate) fn sweep(&self, connect_timeout: Duration) {
        let now = Instant::now();
        for entry in self.snapshot() {
            entry.sweep(now, connect_timeout);
        }
    }
    fn find(&self, id: u32) -> Option<Arc<Entry>> {
        self.all.lock().entries.get(&id).cloned()
    }
    fn snapshot(&self) -> Vec<Arc<Entry>> {
        self.all.lock().entries.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::only_reads;

    #[test]
    fn what_changes_something_goes_on_without_its_client() {
        for (statement, reads) in [
            ("SELECT SLEEP(9)", true),
            (" select 1", true),
            ("SHOW TABLES", true),
            ("INSERT INTO t SELECT SLEEP(9)", false),
            ("WITH a AS (SELECT 1) DELETE FROM t", false),
            ("CALL p()", false),
            ("", false),
        ] {
            assert_eq!(only_reads(statement.as_bytes()), reads, "{statement}");
        }
    }
}
