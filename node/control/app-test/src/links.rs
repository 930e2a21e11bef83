//! The test's connections to the instances. For each instance, a thread polls the trace, and a second connection
//! carries the requests.

use std::collections::{BTreeSet, VecDeque};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use mysql::Conn;
use node_error_codes::{ER_SPECIFIC_ACCESS_DENIED_ERROR, ER_UNKNOWN_ERROR};
use node_fault_rules::trace::{
    ResumeAction, TRACE_VERSION, TraceCommand, TraceRecord, TraceRequest, TraceSettings,
};
use node_locks::Mutex;
use node_setup::sql::{SqlError, query, query_row, quote_text};
use serde::de::DeserializeOwned;

use crate::{Cluster, Interruption, TestError};

const POLL_WAIT: Duration = Duration::from_millis(100);
const RECONNECT_DELAY: Duration = Duration::from_millis(50);
/// How long the cluster may take to recover from the previous scenario.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// The server's codes for a refused trace and for a missing privilege.
const REFUSALS: [u16; 2] = [ER_UNKNOWN_ERROR, ER_SPECIFIC_ACCESS_DENIED_ERROR];

enum LinkEvent {
    Attached,
    Lost(SqlError),
    Record(TraceRecord),
}

struct Shared<'a> {
    cluster: &'a dyn Cluster,
    token: u64,
    /// For each instance.
    settings: Mutex<Vec<TraceSettings>>,
    stop: Interruption,
}

impl Shared<'_> {
    fn send(&self, session: &mut Conn, request: TraceRequest) -> Result<Vec<TraceRecord>, SqlError> {
        self.ask(session, request)
    }

    fn ask<T: DeserializeOwned>(
        &self,
        session: &mut Conn,
        request: TraceRequest,
    ) -> Result<Vec<T>, SqlError> {
        let command = TraceCommand { version: TRACE_VERSION, token: self.token, request };
        let text = serde_json::to_string(&command).expect("a request serializes to JSON");
        let parse = |[row]: [String; 1]| {
            serde_json::from_str(&row).map_err(|_| SqlError::UnexpectedResult("an unknown trace record"))
        };
        query(session, &format!("ALTER SYSTEM TRACE {}", quote_text(&text)))?.into_iter().map(parse).collect()
    }

    /// Forwards an instance's records until the test stops, also across restarts and failovers.
    fn follow(&self, instance: usize, events: &Sender<(usize, LinkEvent)>) {
        let emit = |event| _ = events.send((instance, event));
        let mut acknowledged = 0;
        let mut follow_connection = || {
            let mut session = self.cluster.connect(&self.cluster.instances()[instance])?;
            let settings = self.settings.lock()[instance].clone();
            self.send(&mut session, TraceRequest::Attach(settings))?;
            emit(LinkEvent::Attached);
            loop {
                let is_last = self.stop.check().is_err();
                let wait = if is_last { Duration::ZERO } else { POLL_WAIT };
                for record in self.send(&mut session, TraceRequest::Poll { acknowledged, wait })? {
                    acknowledged = record.sequence;
                    emit(LinkEvent::Record(record));
                }
                if is_last {
                    return self.send(&mut session, TraceRequest::Stop);
                }
            }
        };
        while let Err(error) = follow_connection() {
            emit(LinkEvent::Lost(error));
            if self.stop.pause(RECONNECT_DELAY).is_err() {
                return;
            }
        }
    }
}

pub(crate) struct Links<'a> {
    shared: &'a Shared<'a>,
    events: Receiver<(usize, LinkEvent)>,
    sessions: Vec<Option<Conn>>,
    attached: BTreeSet<usize>,
    /// The records that have arrived and are not read yet.
    unread: VecDeque<(usize, TraceRecord)>,
    /// The sequence number of each instance's last record. A record can arrive on both connections.
    sequences: Vec<u64>,
}

/// Traces all instances while `work` runs. Also returns the records that `work` has not read.
pub(crate) fn with_links<T>(
    cluster: &dyn Cluster,
    settings: &TraceSettings,
    interruption: &Interruption,
    work: impl FnOnce(&mut Links<'_>) -> Result<T, TestError>,
) -> Result<(T, Vec<(usize, TraceRecord)>), TestError> {
    let count = cluster.instances().len();
    // No statement is held before all instances are attached.
    let passive = TraceSettings {
        user: settings.user.clone(),
        records_accesses: settings.records_accesses,
        ..TraceSettings::default()
    };
    let shared = Shared {
        cluster,
        token: node_locks::runtime::random_u64(),
        settings: Mutex::new(vec![passive; count]),
        stop: Interruption::default(),
    };
    let (sender, events) = channel();
    let sessions = (0..count).map(|_| None).collect();
    let (attached, unread, sequences) = (BTreeSet::new(), VecDeque::new(), vec![0; count]);
    let mut links = Links { shared: &shared, events, sessions, attached, unread, sequences };
    let result = std::thread::scope(|scope| {
        for instance in 0..count {
            let (shared, sender) = (&shared, sender.clone());
            scope.spawn(move || shared.follow(instance, &sender));
        }
        let stop = shared.stop.set_on_drop();
        links.wait_until_attached(interruption)?;
        (0..count).for_each(|instance| links.configure(instance, |own| own.clone_from(settings)));
        let result = work(&mut links);
        drop(stop);
        // Any request ends the wait of the current poll.
        for session in links.sessions.iter_mut().flatten() {
            _ = shared.send(session, TraceRequest::Resume { sequence: 0, action: ResumeAction::Continue });
        }
        result
    })?;
    Ok((result, std::iter::from_fn(|| links.next(Duration::ZERO)).collect()))
}

impl Links<'_> {
    fn wait_until_attached(&mut self, interruption: &Interruption) -> Result<(), TestError> {
        let deadline = Instant::now() + READY_TIMEOUT;
        while self.attached.len() < self.sessions.len() {
            interruption.check()?;
            match self.events.recv_timeout(POLL_WAIT) {
                Ok((instance, LinkEvent::Attached)) => _ = self.attached.insert(instance),
                Ok((instance, LinkEvent::Lost(error))) => {
                    let is_refused =
                        matches!(error, SqlError::Server { code, .. } if REFUSALS.contains(&code));
                    if is_refused || Instant::now() >= deadline {
                        let name = &self.shared.cluster.instances()[instance];
                        return Err(TestError::Untestable(format!("cannot trace {name}: {error}")));
                    }
                    self.attached.remove(&instance);
                }
                Ok((_, LinkEvent::Record(_))) | Err(_) => {}
            }
        }
        // The first request must not wait for a connection while a statement is held.
        (0..self.sessions.len()).for_each(|instance| _ = self.with_session(instance, |_| Ok(())));
        while self.next(Duration::ZERO).is_some() {}
        Ok(())
    }

    fn receive(&mut self, (instance, event): (usize, LinkEvent)) {
        match event {
            LinkEvent::Record(record) if record.sequence > self.sequences[instance] => {
                self.sequences[instance] = record.sequence;
                self.unread.push_back((instance, record));
            }
            LinkEvent::Record(_) => {}
            LinkEvent::Attached => _ = self.attached.insert(instance),
            LinkEvent::Lost(_) => _ = self.attached.remove(&instance),
        }
    }

    pub(crate) fn next(&mut self, timeout: Duration) -> Option<(usize, TraceRecord)> {
        while self.unread.is_empty() {
            self.receive(self.events.recv_timeout(timeout).ok()?);
        }
        self.unread.pop_front()
    }

    /// Returns whether [`Self::next`] has returned everything that the instances have recorded until now. On a busy
    /// host, silence alone does not show that.
    pub(crate) fn has_caught_up(&mut self) -> bool {
        for instance in self.attached.clone() {
            let (shared, poll) = (self.shared, TraceRequest::Poll { acknowledged: 0, wait: Duration::ZERO });
            let pending = self.with_session(instance, |session| shared.send(session, poll.clone()));
            // The instance has dropped the earlier records only after they were put into the channel.
            while let Ok(event) = self.events.try_recv() {
                self.receive(event);
            }
            for record in pending.unwrap_or_default() {
                self.receive((instance, LinkEvent::Record(record)));
            }
        }
        self.unread.is_empty()
    }

    /// Returns whether any connection of this instance waits for a lock.
    pub(crate) fn has_lock_wait(&mut self, instance: usize) -> bool {
        let shared = self.shared;
        self.with_session(instance, |session| shared.ask::<u64>(session, TraceRequest::ListLockWaits))
            .is_ok_and(|connections| !connections.is_empty())
    }

    pub(crate) fn is_attached(&self, instance: usize) -> bool {
        self.attached.contains(&instance)
    }

    /// Runs `work` on an instance, with a new connection if the old one has failed.
    fn with_session<T>(
        &mut self,
        instance: usize,
        work: impl Fn(&mut Conn) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let (cluster, slot) = (self.shared.cluster, &mut self.sessions[instance]);
        match slot.as_mut().map(&work) {
            None | Some(Err(SqlError::Connection(_))) => {
                work(slot.insert(cluster.connect(&cluster.instances()[instance])?))
            }
            Some(result) => result,
        }
    }

    /// A failure needs no handling: the instance has then lost the trace, and gets its settings when it is attached.
    fn request(&mut self, instance: usize, request: &TraceRequest) {
        let shared = self.shared;
        _ = self.with_session(instance, |session| shared.send(session, request.clone()));
    }

    pub(crate) fn configure(&mut self, instance: usize, change: impl FnOnce(&mut TraceSettings)) {
        let mut all = self.shared.settings.lock();
        change(&mut all[instance]);
        let request = TraceRequest::Configure(all[instance].clone());
        drop(all);
        self.request(instance, &request);
    }

    pub(crate) fn resume(&mut self, instance: usize, sequence: u64, action: ResumeAction) {
        self.request(instance, &TraceRequest::Resume { sequence, action });
    }

    /// Makes all other instances forward their new transactions to this one, or with `None` ends that.
    pub(crate) fn forward_to(&mut self, target: Option<usize>) -> Result<(), SqlError> {
        let (shared, number) = (self.shared, node_locks::runtime::random_u64());
        target.iter().try_for_each(|it| {
            self.with_session(*it, |session| shared.send(session, TraceRequest::AcceptForwarding).map(drop))
        })?;
        for instance in 0..self.sessions.len() {
            self.configure(instance, |settings| {
                settings.forwarding = target.filter(|it| *it != instance).map(|_| number)
            });
        }
        Ok(())
    }

    pub(crate) fn replicas(&mut self) -> Vec<usize> {
        let instances = 0..self.sessions.len();
        instances.filter(|instance| self.with_session(*instance, is_replica) == Ok(true)).collect()
    }
}

pub(crate) fn is_replica(session: &mut Conn) -> Result<bool, SqlError> {
    query_row(session, "SELECT @@innodb_read_only").map(|[value]| value == "1")
}
