//! Keeps one cluster: a thread that does what is ordered one after the other, and another one that hears how the cluster is.

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Child, Command};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};

use crds::moments::When;
use jiff::Timestamp;
use node_aws::platform::State;
use tracing::{error, warn};

use super::clusters::News;
use crate::clusters::go_back;
use crate::control::{self, Answer, ControlError, Order, Verb};
use crate::layout::Layout;
use crate::process;
use crate::snapshots::Shelf;
use crate::status::{ProcessState, Report};

/// How long a cluster may take to listen for orders, or to carry one out.
const PATIENCE: Duration = Duration::from_secs(60);
/// Pause between two attempts to reach one that starts.
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// The last moment that can be reached is a new one each second, of which nobody is told: what is known of it is so old.
const NOT_TOLD: Duration = Duration::from_secs(5);

/// What takes its time.
pub(super) enum Job {
    /// Somebody else runs the cluster: it is followed as soon as it takes orders.
    Adopt,
    /// Runs the cluster with these arguments of `up`, after what has to be done first.
    Start(Vec<String>, Prepare),
    Stop,
    /// The cluster stops, and the sender is dropped.
    End(mpsc::Sender<()>),
    /// The sender is dropped once all that was ordered before is done.
    Pass(mpsc::Sender<()>),
    /// Makes the snapshot of that name, which is in [`Known::snapshotting`] until then.
    Snapshot(String),
    /// The rows of the cluster go as well, and nothing comes after it. If the final snapshot is missing, nothing happens.
    Delete {
        final_snapshot: Option<String>,
        remove: Prepare,
    },
    Order(Order),
    /// An instance ends and starts again.
    Restart(String),
    /// The cluster goes to that moment.
    Backtrack(Timestamp),
}

/// Something that may fail, and says why.
pub(super) type Prepare = Box<dyn FnOnce() -> Result<(), String> + Send>;

/// What is known of a cluster.
#[derive(Debug)]
pub(super) struct Known {
    /// What its processes as a whole are doing.
    pub(super) state: State,
    pub(super) report: Option<Report>,
    /// Instances that it is to have, with their promotion tiers, until it says that it has them.
    pub(super) adding: BTreeMap<String, u8>,
    pub(super) removing: BTreeSet<String>,
    /// Instances that were told to restart, and the process that each had.
    pub(super) restarting: BTreeMap<String, Option<u32>>,
    /// The last way back did not lead there.
    pub(super) backtrack_failed: bool,
    /// Instances that have served.
    pub(super) served: BTreeSet<String>,
    /// Snapshots that were ordered and have neither succeeded nor failed yet.
    pub(super) snapshotting: BTreeSet<String>,
}

#[derive(Clone)]
pub(super) struct Keeper {
    pub(super) name: String,
    pub(super) layout: Layout,
    pub(super) known: Arc<Mutex<Known>>,
    jobs: mpsc::Sender<Job>,
}

impl Keeper {
    pub(super) fn new(
        name: String,
        layout: Layout,
        state: State,
        news: mpsc::Sender<News>,
    ) -> std::io::Result<Keeper> {
        let known = Known {
            state,
            report: None,
            adding: <_>::default(),
            removing: <_>::default(),
            restarting: <_>::default(),
            served: <_>::default(),
            snapshotting: <_>::default(),
            backtrack_failed: false,
        };
        let (jobs, incoming) = mpsc::channel();
        let keeper = Keeper { name, layout, known: Arc::new(Mutex::new(known)), jobs };
        let worker = Worker {
            layout: keeper.layout.clone(),
            name: keeper.name.clone(),
            known: keeper.known.clone(),
            news,
            child: None,
        };
        // The cluster's supervisor dies with the thread that has started it: this one lasts as long as the cluster.
        std::thread::Builder::new().name("aws-keeper".into()).spawn(move || worker.run(&incoming))?;
        Ok(keeper)
    }

    pub(super) fn known(&self) -> MutexGuard<'_, Known> {
        lock(&self.known)
    }

    pub(super) fn later(&self, job: Job) {
        // Without its thread the cluster has been deleted.
        let _ = self.jobs.send(job);
    }

    /// Gives an order and waits for the answer. What came of it is known then.
    pub(super) fn now(&self, order: &Order) -> Result<String, String> {
        let done = ask(&self.layout, order)?;
        if let Ok(Answer::Status(report)) =
            control::ask(&self.layout.control_socket(), &Order::Status, PATIENCE)
        {
            hear(&self.known, *report);
        }
        Ok(done)
    }
}

fn lock(known: &Mutex<Known>) -> MutexGuard<'_, Known> {
    known.lock().unwrap_or_else(PoisonError::into_inner)
}

fn ask(layout: &Layout, order: &Order) -> Result<String, String> {
    let timeout = if matches!(order, Order::Snapshot { .. }) { control::SNAPSHOT_TIMEOUT } else { PATIENCE };
    match control::ask(&layout.control_socket(), order, timeout) {
        Ok(Answer::Done(text)) => Ok(text),
        Ok(Answer::Status(_)) => Ok(String::new()),
        Ok(Answer::Refused(text)) => Err(text),
        Err(error) => Err(error.to_string()),
    }
}

struct Worker {
    name: String,
    layout: Layout,
    known: Arc<Mutex<Known>>,
    news: mpsc::Sender<News>,
    child: Option<Child>,
}

impl Worker {
    fn run(mut self, jobs: &mpsc::Receiver<Job>) {
        for job in jobs {
            let done = match job {
                Job::Start(arguments, first) => {
                    first().and_then(|()| self.start(arguments)).inspect_err(|_| {
                        lock(&self.known).state = State::Failed;
                    })
                }
                Job::Adopt => self.adopt(None),
                Job::Stop => self.stop(State::Stopped),
                Job::End(done) => {
                    let stopped = self.stop(State::Stopped);
                    drop(done);
                    stopped
                }
                Job::Pass(done) => {
                    drop(done);
                    Ok(())
                }
                Job::Snapshot(name) => {
                    let made =
                        ask(&self.layout, &Order::Snapshot { name: Some(name.clone()), hidden: false });
                    lock(&self.known).snapshotting.remove(&name);
                    made.map(drop)
                }
                Job::Delete { final_snapshot: Some(name), .. }
                    if Shelf::of(&self.layout).find(&name).is_err() =>
                {
                    let runs = ask(&self.layout, &Order::Status).is_ok();
                    lock(&self.known).state = if runs { State::Available } else { State::Stopped };
                    Err(format!("the cluster is not deleted, because its final snapshot {name} failed"))
                }
                Job::Delete { remove, .. } => {
                    let removed = self.stop(State::Deleting).and_then(|()| remove());
                    if let Err(why) = removed {
                        error!(cluster = self.name, why, "the data of a deleted cluster is still there");
                    }
                    let _ = self.news.send(News::Changed);
                    return;
                }
                Job::Order(order) => ask(&self.layout, &order).map(drop).inspect_err(|_| {
                    if let Order::AddInstance { name, .. } = &order {
                        lock(&self.known).adding.remove(name);
                    }
                }),
                Job::Backtrack(to) => {
                    let done = go_back(&self.layout, When::At(to), false)
                        .map(drop)
                        .map_err(|error| error.to_string());
                    let mut known = lock(&self.known);
                    (known.state, known.backtrack_failed) = (State::Available, done.is_err());
                    done
                }
                Job::Restart(name) => {
                    let stopped = ask(&self.layout, &Order::Process(Verb::Stop, name.clone()));
                    stopped.and_then(|_| ask(&self.layout, &Order::Process(Verb::Start, name))).map(drop)
                }
            };
            if let Err(why) = done {
                warn!(cluster = self.name, why, "this was not done");
            }
            let _ = self.news.send(News::Changed);
        }
        // Nobody gives orders any more: the process is about to end.
        let _ = self.stop(State::Stopped);
    }

    fn start(&mut self, arguments: Vec<String>) -> Result<(), String> {
        let text = |error: std::io::Error| format!("the cluster cannot be started: {error}");
        let log = self.layout.open_log("playground").map_err(|error| error.to_string())?;
        let mut command = Command::new(process::own_program().map_err(text)?);
        command
            .args(["playground", "--data-dir"])
            .arg(self.layout.root())
            .args(["up", "--supervise"])
            .args(arguments);
        let child = process::spawn(command, None, log).map_err(text)?;
        self.adopt(Some(child))
    }

    /// Follows the cluster from the moment on at which it takes orders.
    fn adopt(&mut self, mut child: Option<Child>) -> Result<(), String> {
        let began = Instant::now();
        let report = loop {
            match control::ask(&self.layout.control_socket(), &Order::Status, PATIENCE) {
                Ok(Answer::Status(report)) => break *report,
                _ if began.elapsed() > PATIENCE => {
                    let _ = child.map(|mut child| child.kill());
                    return Err("the cluster does not listen for orders".to_owned());
                }
                _ => {}
            }
            if let Some(Ok(Some(status))) = child.as_mut().map(Child::try_wait) {
                let log = self.layout.log_tail("playground", 3).join(" | ");
                return Err(format!("the cluster has ended ({status}): {log}"));
            }
            std::thread::park_timeout(LOOK_AGAIN);
        };
        self.child = child;
        let (layout, known, news) = (self.layout.clone(), self.known.clone(), self.news.clone());
        hear(&known, report.clone());
        let follower = std::thread::Builder::new().name("aws-follower".into());
        let started = follower.spawn(move || follow(&layout, &known, &news, report));
        started.map_err(|error| format!("the cluster cannot be followed: {error}"))?;
        let _ = self.news.send(News::Started(self.name.clone()));
        Ok(())
    }

    fn stop(&mut self, then: State) -> Result<(), String> {
        if let Some(mut child) = self.child.take() {
            let told = ask(&self.layout, &Order::Down);
            if told.is_err() {
                // It is ending already, or hears nobody.
                let _ = child.kill();
            }
            child.wait().map_err(|error| error.to_string())?;
        }
        let mut known = lock(&self.known);
        known.state = then;
        known.served.clear();
        known.restarting.clear();
        Ok(())
    }
}

/// Hears of every change until the cluster ends.
fn follow(layout: &Layout, known: &Mutex<Known>, news: &mpsc::Sender<News>, mut last: Report) {
    loop {
        match control::ask(&layout.control_socket(), &Order::Change(Box::new(last.clone())), NOT_TOLD) {
            Ok(Answer::Status(report)) => {
                last = *report;
                hear(known, last.clone());
                if news.send(News::Changed).is_err() {
                    return;
                }
            }
            // Nothing has changed for a while.
            Err(ControlError::Broken { source, .. }) if source.kind() == std::io::ErrorKind::WouldBlock => {}
            Ok(Answer::Done(_) | Answer::Refused(_)) | Err(_) => break,
        }
    }
    let mut known = lock(known);
    if known.state == State::Available {
        // Somebody else has ended it.
        known.state = State::Stopped;
    }
    drop(known);
    let _ = news.send(News::Changed);
}

fn hear(known: &Mutex<Known>, report: Report) {
    let mut known = lock(known);
    let storage = report.storage.iter().filter(|node| node.state == ProcessState::Ready).count();
    if matches!(known.state, State::Creating | State::Starting) && storage == report.storage.len() {
        known.state = State::Available;
    }
    for instance in &report.instances {
        known.adding.remove(&instance.name);
        if instance.state != ProcessState::Ready {
            continue;
        }
        known.served.insert(instance.name.clone());
        if known.restarting.get(&instance.name).is_some_and(|before| *before != instance.pid) {
            known.restarting.remove(&instance.name);
        }
    }
    known.removing.retain(|name| report.instances.iter().any(|instance| instance.name == *name));
    known.report = Some(report);
}
