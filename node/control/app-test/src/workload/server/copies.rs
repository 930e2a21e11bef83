//! Runs a course on the server and on copies of it, each with its own copy of the cluster.
//!
//! Invariant: a finding that fails the test has occurred while no other worker ran a short scenario.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use node_locks::{Mutex, RwLock};

use super::Server;
use super::course::Course;
use super::process::{ServerProcess, free_address};
use super::worker::Worker;
use crate::http::Proxy;
use crate::judge::finding::FindingId;
use crate::plan::faults::Fault;
use crate::plan::requests::Priority;
use crate::plan::tasks::Work;
use crate::report::Progress;
use crate::{TestError, error_chain};

/// A test with fewer kinds of request gets copies only for the scenarios that mostly wait.
const MANY_KINDS: usize = 10;
const COPIES_MAX: usize = 4;
/// All workers pause while a copy's server starts, so a slower server gets no copies without `--jobs`.
const START_TIME_MAX: Duration = Duration::from_secs(20);
/// A second server may wait for a lock of the first. It gets this long, and three times the first one's time.
const START_MARGIN: Duration = Duration::from_secs(5);

/// What the workers share, apart from their course.
#[derive(Default)]
pub(super) struct Team {
    /// A worker holds it for each run. One that must be alone holds it for writing.
    pub(super) gate: RwLock<()>,
    /// The copies that are starting or running.
    pub(super) copies: AtomicUsize,
    /// Tells the copies to take no further task.
    is_dismissed: AtomicBool,
    pub(super) has_error: AtomicBool,
    /// Set if a copy's start has broken the first server. Only the thread that has started that server may restart it.
    pub(super) needs_restart: AtomicBool,
    /// The findings that have occurred in a worker that was alone.
    pub(super) confirmed: Mutex<BTreeSet<FindingId>>,
}

impl Team {
    pub(super) fn has_copies(&self) -> bool {
        self.copies.load(Ordering::SeqCst) > 0
    }

    pub(super) fn is_dismissed(&self) -> bool {
        self.is_dismissed.load(Ordering::SeqCst)
    }

    pub(super) fn dismiss(&self, reason: &str) {
        if !self.is_dismissed.swap(true, Ordering::SeqCst) {
            Progress::NoCopy { reason }.print();
        }
    }
}

fn count_copies(
    course: &Course<'_, '_, '_>,
    server: &Server<'_>,
    jobs: Option<usize>,
    start_time: Duration,
) -> usize {
    let (options, cores) =
        (server.context.options, std::thread::available_parallelism().map_or(1, usize::from));
    // Each of these can last for the whole recovery timeout.
    let is_long = |work: &Work| match work {
        Work::Cluster(Priority::Hang) => options.selects(Fault::Hang),
        Work::Cluster(Priority::Cluster) => options.selects(Fault::Hang) && options.selects(Fault::Failover),
        _ => false,
    };
    match jobs {
        _ if !server.context.platform.is_temporary() || options.server.server.is_some() => 0,
        Some(jobs) => jobs - 1,
        None if start_time > START_TIME_MAX || !options.only.is_empty() => 0,
        None if course.count_pending(|work| matches!(work, Work::Basic)) >= MANY_KINDS => {
            cores.min(COPIES_MAX)
        }
        None => course.count_pending(is_long),
    }
}

/// `jobs` is the value of `--jobs`, and `start_time` is how long the server took to start.
pub(super) fn run_course(
    course: &Course<'_, '_, '_>,
    server: &Server<'_>,
    jobs: Option<usize>,
    start_time: Duration,
) -> Result<(), TestError> {
    let team = &Team::default();
    let mut worker = Worker::new(course, team, server, true);
    let count = count_copies(course, server, jobs, start_time);
    let Some(probe) = (if count > 0 { worker.find_probe()? } else { None }) else { return worker.run() };
    team.copies.store(count, Ordering::SeqCst);
    let note_error = |_: &TestError| team.has_error.store(true, Ordering::SeqCst);
    std::thread::scope(|scope| {
        let spawn = |number| {
            let copy =
                Copy { course, team, first: server, number, probe, timeout: 3 * start_time + START_MARGIN };
            scope.spawn(move || {
                let _guard = CountGuard(&team.copies);
                copy.run().inspect_err(note_error)
            })
        };
        let threads = Vec::from_iter((1..=count).map(spawn));
        let result = worker.run().inspect_err(note_error);
        let results =
            threads.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        results.fold(result, Result::and)
    })
}

/// The first worker waits for the copies, even if one panics.
struct CountGuard<'a>(&'a AtomicUsize);

impl Drop for CountGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

struct Copy<'c, 'a, 'p, 'r> {
    course: &'c Course<'a, 'p, 'r>,
    team: &'c Team,
    first: &'c Server<'c>,
    number: usize,
    /// A kind of request that works on the first server.
    probe: usize,
    timeout: Duration,
}

impl Copy<'_, '_, '_, '_> {
    fn is_needed(&self) -> bool {
        !self.team.is_dismissed() && !self.course.is_out_of_time() && self.course.count_pending(|_| true) > 0
    }

    fn run(&self) -> Result<(), TestError> {
        let Server { context, polls, .. } = self.first;
        let cluster = match self.first.cluster.open_copy() {
            Err(TestError::Interrupted) => return Err(TestError::Interrupted),
            Err(error) => {
                self.team.dismiss(&error_chain(&error));
                return Ok(());
            }
            Ok(cluster) => cluster,
        };
        let (address, script) = (
            free_address()?,
            context.options.server.serve.as_ref().expect("the test has started the server"),
        );
        let server = Server {
            context,
            cluster: &*cluster,
            proxy: Proxy::start(
                (Ipv4Addr::LOCALHOST, 0).into(),
                address.clone(),
                context.options.recovery_timeout(),
            )?,
            // The recorded requests name the first server's public address as their host.
            process: Mutex::new(Some(ServerProcess::new(script, address, self.first.url(), self.number)?)),
            databases: &self.first.databases.of_copy(&*cluster, self.number, &context.interruption),
            polls: polls.clone(),
            prompt_requests: Mutex::default(),
        };
        if self.start(&server)? {
            Progress::Copy { number: self.number }.print();
            Worker::new(self.course, self.team, &server, false).run()?;
        }
        Ok(())
    }

    /// Returns whether both servers work afterwards. They may share files, such as their configuration.
    fn start(&self, server: &Server<'_>) -> Result<bool, TestError> {
        let _alone = self.team.gate.write();
        if !self.is_needed() {
            return Ok(false);
        }
        let works =
            |server: &Server<'_>| Worker::new(self.course, self.team, server, false).can_reset(self.probe);
        let started = server
            .process
            .lock()
            .iter_mut()
            .try_for_each(|it| it.start(server.context, server.cluster, self.timeout));
        let mut problem = match started {
            Err(TestError::Untestable(text)) => Some(format!("in a second copy, {text}")),
            Err(error) => return Err(error),
            Ok(()) => {
                (!works(server)?).then(|| "a second copy of the server answers differently.".to_owned())
            }
        };
        if problem.is_some() {
            drop(server.process.lock().take());
        }
        if !works(self.first)? {
            self.team.needs_restart.store(true, Ordering::SeqCst);
            problem = Some("a second copy of the server disturbs the first.".to_owned());
        }
        Ok(problem.inspect(|reason| self.team.dismiss(reason)).is_none())
    }
}
