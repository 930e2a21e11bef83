//! The process that runs a cluster: it starts the others, follows what they say, takes orders and ends them.
//!
//! Everything happens on one thread, one event at a time. That is also what ties the children's lives to this
//! process: they are all started by its main thread (see [`crate::process`]).

mod archive;
mod directory;
mod http;
mod orders;
mod realism;
mod reshape;
mod restore;
mod schedule;
mod telling;

use std::sync::Arc;
use std::time::Duration;

use console::Login;
use console::view::Cluster;
use crds::names::Component;
use crds::node_api::NodeStatus;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{self, Instant};
use tracing::{error, info, warn};

use archive::Recording;
use orders::changes;

use crate::Error;
use crate::control::{self, Answer, Asker, Order};
use crate::follow::follow;
use crate::layout::LayoutError;
use crate::member::{Ending, Member, Running, State};
use crate::screen;
use crate::setup::Setup;
use crate::status::Report;

/// How long killed processes have to be gone.
const FORCED_END: Duration = Duration::from_secs(3);
/// How long the last answers may take to be written.
const LAST_ANSWERS: Duration = Duration::from_secs(1);
/// How long an instance may take to say whether it hands over.
const HAND_OVER: Duration = Duration::from_secs(2);
/// Lines of a log that are repeated when its process falls by itself.
const LAST_WORDS_LINES: usize = 3;

enum Event {
    Ended,
    Said {
        run: u64,
        status: Option<Box<NodeStatus>>,
    },
    RestartDue {
        run: u64,
    },
    Asked {
        order: Order,
        asker: Asker,
    },
    /// Wanted on the way back to a snapshot, when nobody else may change anything.
    Needed {
        order: Order,
        asker: Asker,
    },
    Restored,
    Archive(archive::News),
    /// It is time to look whether a snapshot is due.
    ScheduleDue,
    /// It is time to read the password file.
    PasswordDue,
    Impatient,
    Interrupted(&'static str),
}

struct Supervisor {
    setup: Setup,
    /// What the console shows.
    shown: watch::Sender<Arc<Cluster>>,
    /// The credentials that the console accepts and uses.
    login: watch::Sender<Login>,
    /// The identity of the data directory at the start.
    directory: Option<(u64, u64)>,
    events: mpsc::UnboundedSender<Event>,
    tasks: JoinSet<()>,
    answers: JoinSet<()>,
    /// Starts of processes so far.
    runs: u64,
    waiting_for_ready: Vec<Asker>,
    /// With what each knows.
    waiting_for_change: Vec<(Report, Asker)>,
    waiting_for_the_end: Vec<Asker>,
    /// The playground was told to end.
    ending: bool,
    /// The cluster is on its way back to a snapshot.
    restoring: bool,
    /// What records the history, if the manifest asks for that.
    recording: Option<Recording>,
    highest_epoch: u64,
    /// The instance that the cluster endpoint has last led to.
    led_to: Option<String>,
    announced: bool,
    started: Instant,
}

/// Runs the cluster until it is told to end.
pub(crate) async fn run(setup: Setup) -> Result<(), Error> {
    let (events, mut incoming) = mpsc::unbounded_channel();
    let patience = Duration::from_secs(setup.args.wait);
    let orders = events.clone();
    let order = move |order, asker| {
        let _ = orders.send(Event::Asked { order, asker });
    };
    let (login, console_login) = watch::channel(screen::login(&setup));
    let shown = screen::start(&setup, console_login, order);
    let mut supervisor = Supervisor {
        shown: shown.map_err(|source| Error::System { action: "start the console", source })?,
        login,
        directory: setup.layout.identity(),
        events,
        tasks: JoinSet::new(),
        answers: JoinSet::new(),
        runs: 0,
        waiting_for_ready: Vec::new(),
        waiting_for_change: Vec::new(),
        waiting_for_the_end: Vec::new(),
        ending: false,
        restoring: false,
        recording: Recording::of(&setup),
        highest_epoch: 0,
        led_to: None,
        announced: false,
        started: Instant::now(),
        setup,
    };
    supervisor.listen_for_orders()?;
    supervisor.listen_for_signals()?;
    supervisor.later(patience, Event::Impatient);
    for index in 0..supervisor.setup.members.len() {
        supervisor.start(index);
    }
    supervisor.start_recording();
    supervisor.keep_schedule();
    supervisor.follow_password();
    while !supervisor.ending {
        let event = incoming.recv().await.expect("the supervisor has a sender");
        supervisor.handle(event);
    }
    supervisor.end_everything(&mut incoming).await;
    for asker in std::mem::take(&mut supervisor.waiting_for_the_end) {
        supervisor.answer(asker, Answer::Done("all processes have ended".into()));
    }
    let answers = async { while supervisor.answers.join_next().await.is_some() {} };
    // Whoever does not read its answer by then is not waiting for it.
    let _ = time::timeout(LAST_ANSWERS, answers).await;
    if !supervisor.is_moved() {
        let _ = std::fs::remove_file(supervisor.setup.layout.control_socket());
    }
    Ok(())
}

impl Supervisor {
    fn listen_for_orders(&mut self) -> Result<(), Error> {
        let path = self.setup.layout.control_socket();
        let listener = control::listen(&path).map_err(LayoutError::io("listen for orders on", &path))?;
        let events = self.events.clone();
        self.tasks.spawn(async move {
            let mut readers = JoinSet::new();
            loop {
                tokio::select! {
                    accepted = listener.accept() => {
                        let Ok((mut stream, _)) = accepted else {
                            // Out of descriptors, most likely: it would fail again at once.
                            time::sleep(Duration::from_millis(50)).await;
                            continue;
                        };
                        let events = events.clone();
                        readers.spawn(async move {
                            // Whoever sends no order that can be read gets no answer.
                            if let Ok(order) = control::read_order(&mut stream).await {
                                let _ = events.send(Event::Asked { order, asker: Asker::Command(stream) });
                            }
                        });
                    }
                    Some(_) = readers.join_next() => {}
                }
            }
        });
        Ok(())
    }

    fn listen_for_signals(&mut self) -> Result<(), Error> {
        let kinds: [(SignalKind, fn() -> Event); 4] = [
            (SignalKind::child(), || Event::Ended),
            (SignalKind::interrupt(), || Event::Interrupted("SIGINT")),
            (SignalKind::terminate(), || Event::Interrupted("SIGTERM")),
            (SignalKind::hangup(), || Event::Interrupted("SIGHUP")),
        ];
        for (kind, event) in kinds {
            let mut stream =
                signal(kind).map_err(|source| Error::System { action: "listen for signals", source })?;
            let events = self.events.clone();
            self.tasks.spawn(async move {
                while stream.recv().await.is_some() {
                    let _ = events.send(event());
                }
            });
        }
        Ok(())
    }

    fn later(&mut self, pause: Duration, event: Event) {
        let events = self.events.clone();
        self.tasks.spawn(async move {
            time::sleep(pause).await;
            let _ = events.send(event);
        });
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Ended => self.look_who_ended(),
            Event::Said { run, status } => {
                let member = self.setup.members.iter_mut().find(|member| member.run == run);
                if member.is_some_and(|member| member.hear(status.map(|status| *status))) {
                    self.changed();
                }
            }
            Event::RestartDue { run } => {
                let due = |member: &Member| member.run == run && matches!(member.state, State::Crashed);
                if let Some(index) = self.setup.members.iter().position(due) {
                    self.start(index);
                }
            }
            Event::Asked { order, asker } if changes(&order) && self.is_moved() => {
                let text = self.moved_message();
                self.answer(asker, Answer::Refused(text));
            }
            Event::Asked { order, asker } if self.restoring && changes(&order) => {
                let text = "the cluster is on its way back to a snapshot: wait a moment";
                self.answer(asker, Answer::Refused(text.into()));
            }
            Event::Asked { order, asker } | Event::Needed { order, asker } => self.obey(order, asker),
            Event::Restored => self.restoring = false,
            Event::Archive(news) => self.hear_archive(news),
            Event::ScheduleDue => self.keep_schedule(),
            Event::PasswordDue => self.follow_password(),
            Event::Impatient => self.complain(),
            Event::Interrupted(by) => {
                info!(signal = by, "ending");
                self.ending = true;
            }
        }
    }

    /// Starts a process; false if the system refuses, which is tried again like a crash.
    fn start(&mut self, index: usize) -> bool {
        let started = match self.is_moved() {
            true => Err(std::io::Error::other(self.moved_message())),
            false => self.setup.spawn(&self.setup.members[index]),
        };
        self.runs += 1;
        let run = self.runs;
        let goes_by = self.setup.cluster.parameters.clone();
        let member = &mut self.setup.members[index];
        member.run = run;
        let (child, usher) = match started {
            Ok(started) => started,
            Err(error) => {
                error!(process = member.name, %error, "cannot start");
                member.state = State::Crashed;
                self.later(Duration::from_secs(1), Event::RestartDue { run });
                return false;
            }
        };
        let _ = std::fs::write(self.setup.layout.pid_file(&member.name), format!("{}\n", child.id()));
        let events = self.events.clone();
        let follower = self.tasks.spawn(follow(member.http_address(), move |status| {
            let _ = events.send(Event::Said { run, status: status.map(Box::new) });
        }));
        member.state = State::Running(Running {
            child,
            paused: false,
            goes_by,
            ending: None,
            status: None,
            was_ready: false,
            usher,
            follower,
        });
        self.changed();
        true
    }

    /// Processes have ended: one signal may stand for several.
    fn look_who_ended(&mut self) {
        self.look_at_archive();
        for index in 0..self.setup.members.len() {
            let running = self.setup.members[index].running_mut();
            match running.map(|running| running.child.try_wait()) {
                Some(Ok(Some(status))) => self.ended(index, &status.to_string()),
                Some(Err(error)) => self.ended(index, &error.to_string()),
                Some(Ok(None)) | None => {}
            }
        }
        self.forget_removed();
    }

    fn ended(&mut self, index: usize, how: &str) {
        if !self.is_moved() {
            let _ = std::fs::remove_file(self.setup.layout.pid_file(&self.setup.members[index].name));
        }
        let member = &mut self.setup.members[index];
        let restart = member.ended();
        let emptied = matches!(member.state, State::Ended(Ending::Emptied));
        let waiting = std::mem::take(&mut member.waiting);
        let (name, run) = (member.name.clone(), member.run);
        match restart {
            Some(pause) => {
                let last_words = self.setup.layout.log_tail(&name, LAST_WORDS_LINES).join(" | ");
                warn!(process = name, how, last_words, restart_in = ?pause, "ended by itself");
                self.later(pause, Event::RestartDue { run });
            }
            None => info!(process = name, how, "ended"),
        }
        let answer = match emptied {
            true => self.start_with_an_empty_disk(index),
            false => Answer::Done(format!("{name} ended ({how})")),
        };
        for asker in waiting {
            self.answer(asker, answer.clone());
        }
        self.changed();
    }

    fn answer(&mut self, asker: Asker, answer: Answer) {
        self.answers.spawn(asker.answer(answer));
    }

    /// Ends the instances, then the storage nodes: in order where they can, by force where they cannot.
    async fn end_everything(&mut self, incoming: &mut mpsc::UnboundedReceiver<Event>) {
        for part in [Component::Instance, Component::Storage] {
            if part == Component::Storage {
                self.end_archive(incoming).await;
            }
            for member in self.setup.members.iter_mut().filter(|member| member.part == part) {
                match member.running_mut() {
                    Some(running) => running.end(Ending::Stopped),
                    None => member.state = State::Ended(Ending::Stopped),
                }
            }
            let mut deadline = Instant::now() + self.setup.orderly_end;
            let mut forced = false;
            while self.setup.members.iter().any(|member| member.part == part && member.running().is_some()) {
                match time::timeout_at(deadline, incoming.recv()).await {
                    Ok(Some(Event::Ended)) => self.look_who_ended(),
                    Ok(event) => self.hear_while_ending(event),
                    Err(_) if forced => return,
                    Err(_) => {
                        forced = true;
                        deadline += FORCED_END;
                        self.kill_the_rest();
                    }
                }
            }
        }
    }

    /// Only orders matter still.
    fn hear_while_ending(&mut self, event: Option<Event>) {
        match event {
            Some(Event::Asked { order: Order::Down, asker }) => self.waiting_for_the_end.push(asker),
            Some(Event::Asked { asker, .. }) => {
                self.answer(asker, Answer::Refused("the playground is ending".into()));
            }
            _ => {}
        }
    }

    fn kill_the_rest(&mut self) {
        for member in &mut self.setup.members {
            let name = member.name.clone();
            if let Some(running) = member.running_mut().filter(|running| running.ending.is_some()) {
                warn!(process = name, "did not end in time and is killed");
                running.end(Ending::Killed);
            }
        }
    }
}
