//! The process that records the cluster's history, and the seeds that it asks for.
//!
//! It is no member: nobody waits for it, and the cluster is ready without it.

use std::net::SocketAddr;
use std::process::{Child, Command};
use std::time::Duration;

use crds::manifest;
use crds::names::Component;
use crds::node_api::{ArchiveStatus, NodeStatus};
use crds::tls::BetweenNodes;
use crds::validate::validate;
use node_archive::Archive;
use node_base_backup::Seed;
use rustix::process::Signal;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time;
use tracing::{error, info, warn};

use super::{Event, Supervisor, restore};
use crate::control::{Answer, Asker, Verb};
use crate::follow::follow;
use crate::ports::loopback;
use crate::process;
use crate::setup::Setup;
use crate::snapshots::Shelf;
use crate::status::{ArchiveReport, ProcessState};
use crate::store;

/// Before it is started again, and before another seed is tried.
const PAUSE: Duration = Duration::from_secs(2);
/// How long it has to record the last moments.
const ORDERLY_END: Duration = Duration::from_secs(4);

pub(super) enum News {
    Said {
        run: u64,
        status: Option<Box<NodeStatus>>,
    },
    StartDue {
        run: u64,
    },
    /// The seed is there, or cannot be had now.
    Seeded,
}

pub(super) struct Recording {
    name: String,
    http: SocketAddr,
    run: u64,
    running: Option<(Child, AbortHandle)>,
    status: Option<ArchiveStatus>,
    /// A command has ended it, or is ending it.
    down: bool,
    paused: bool,
    seeding: bool,
    waiting: Vec<Asker>,
}

impl Recording {
    /// That of a cluster whose manifest asks for it.
    pub(super) fn of(setup: &Setup) -> Option<Recording> {
        setup.archive_port.map(|port| Recording {
            name: format!("{}-archive", setup.cluster.name),
            http: loopback(port),
            run: 0,
            running: None,
            status: None,
            down: false,
            paused: false,
            seeding: false,
            waiting: Vec::new(),
        })
    }
    pub(super) fn name(&self) -> &str {
        &self.name
    }
    pub(super) fn runs(&self) -> bool {
        self.running.is_some()
    }
    fn signal(&mut self, signals: &[Signal]) {
        for signal in signals {
            if let Some((child, _)) = &mut self.running {
                process::send(child, *signal);
            }
        }
    }
    pub(super) fn report(&self) -> ArchiveReport {
        let state = match (&self.running, &self.status) {
            (None, _) if self.down => ProcessState::Stopped,
            (None, _) => ProcessState::Dead,
            (Some(_), _) if self.paused => ProcessState::Paused,
            (Some(_), Some(status)) if status.ready => ProcessState::Ready,
            (Some(_), _) => ProcessState::Starting,
        };
        let status = self.status.clone().unwrap_or_default();
        ArchiveReport {
            name: self.name.clone(),
            state,
            http: self.http.port(),
            pid: self.running.as_ref().map(|(child, _)| child.id()),
            earliest_restorable_time: status.earliest_restorable_time,
            latest_restorable_time: status.latest_restorable_time,
            restorable: status.restorable,
            trouble: status.trouble,
            store: status.store,
        }
    }
}

/// How the process is started.
fn command(setup: &Setup, recording: &Recording) -> Command {
    let (layout, cluster) = (&setup.layout, &setup.cluster);
    let storage = setup.members.iter().filter(|member| member.part == Component::Storage);
    let storage = storage.map(|member| member.address.to_string()).collect::<Vec<_>>().join(",");
    let window = cluster.window().unwrap_or_default();
    let mut command = Command::new(&setup.program);
    command
        .args(["archive", "--cluster", cluster.name.as_str(), "--mode", cluster.mode.argument()])
        .args(["--storage", &storage, "--http", &recording.http.to_string()])
        .args(["--window-seconds", &window.as_secs().to_string()])
        .arg("--dir")
        .arg(layout.archive_dir());
    if let Some(backup) = &cluster.backup {
        command.args(store::words(backup, setup.args.store.store_keys.as_deref()));
        command.args(store::access(&setup.args.store, layout));
        command.arg("--snapshots").arg(layout.snapshots_dir());
        command.args(["--store-retention-seconds", &backup.retention.as_secs().to_string()]);
    }
    if let Some(mode) = cluster.between_nodes.filter(|mode| *mode != BetweenNodes::Disabled) {
        command.arg("--peer-certificates").arg(layout.peer_dir(Component::Instance));
        command.args(["--peer-tls", mode.argument()]);
    }
    command
}

impl Supervisor {
    pub(super) fn start_recording(&mut self) {
        let Some(recording) = self.recording.as_mut().filter(|recording| recording.running.is_none()) else {
            return;
        };
        recording.run += 1;
        (recording.down, recording.paused) = (false, false);
        let run = recording.run;
        let log = self.setup.layout.open_log(&recording.name).map_err(std::io::Error::other);
        let child = match log.and_then(|log| process::spawn(command(&self.setup, recording), None, log)) {
            Ok(child) => child,
            Err(error) => {
                error!(process = recording.name, %error, "cannot start");
                return self.later(PAUSE, Event::Archive(News::StartDue { run }));
            }
        };
        let _ = std::fs::write(self.setup.layout.pid_file(&recording.name), format!("{}\n", child.id()));
        let events = self.events.clone();
        let follower = self.tasks.spawn(follow(recording.http, move |status| {
            let _ = events.send(Event::Archive(News::Said { run, status: status.map(Box::new) }));
        }));
        recording.running = Some((child, follower));
    }

    /// Begins to keep the history of a cluster whose manifest did not ask for it. From now on it does.
    pub(super) fn keep_moments(&mut self, window: String) -> Answer {
        if self.recording.is_some() {
            return Answer::Done("its moments are kept already".into());
        }
        let mut manifest = manifest::parse(&self.setup.manifest).expect("it has been accepted");
        manifest.spec.backtrack_window = Some(window.clone());
        let cluster = match validate(&manifest) {
            Ok(cluster) => cluster,
            Err(errors) => {
                let sentences: Vec<String> = errors.iter().map(ToString::to_string).collect();
                return Answer::Refused(sentences.join("\n"));
            }
        };
        if cluster.backtrack_window.is_none_or(|window| window.is_zero()) {
            return Answer::Refused("say how long moments are to be kept, such as 24h".into());
        }
        let port = match self.setup.block.another(&self.used_ports()) {
            Ok(port) => port,
            Err(error) => return Answer::Refused(error.to_string()),
        };
        let written = self.setup.layout.record().and_then(|record| {
            let Some(mut record) = record else { return Ok(()) };
            record.spec.backtrack_window.clone_from(&manifest.spec.backtrack_window);
            self.setup.layout.write_record(&record)
        });
        if let Err(error) = written {
            return Answer::Refused(error.to_string());
        }
        self.setup.manifest = serde_json::to_string(&manifest).expect("plain data becomes JSON");
        self.setup.cluster.backtrack_window = cluster.backtrack_window;
        self.setup.archive_port = Some(port);
        self.recording = Recording::of(&self.setup);
        self.start_recording();
        Answer::Done(format!("moments are kept for {window}, from now on"))
    }

    pub(super) fn hear_archive(&mut self, news: News) {
        let Some(recording) = &mut self.recording else { return };
        match news {
            News::Said { run, status } if run == recording.run => {
                recording.status = match status.map(|status| *status) {
                    Some(NodeStatus::Archive(status)) => Some(status),
                    Some(NodeStatus::Instance(_) | NodeStatus::Storage(_)) | None => None,
                };
                self.seed_archive();
            }
            News::StartDue { run } if run == recording.run && !recording.down => self.start_recording(),
            News::Seeded => recording.seeding = false,
            News::Said { .. } | News::StartDue { .. } => {}
        }
    }

    /// Has a seed made, if the archive wants one.
    fn seed_archive(&mut self) {
        let (source, restoring) = (self.source(), self.restoring);
        let Some(recording) = self.recording.as_mut().filter(|one| !one.seeding && !restoring) else {
            return;
        };
        let Some(volume) = recording.status.as_ref().and_then(|status| status.wants_seed.clone()) else {
            return;
        };
        let place = Archive::of(&self.setup.layout.archive_dir()).place_of_new(&volume);
        if place.exists() {
            return;
        }
        recording.seeding = true;
        let events: mpsc::UnboundedSender<Event> = self.events.clone();
        self.answers.spawn(async move {
            let shelf = Shelf::of(&source.layout);
            let placed = restore::make(&source, None, ".archive").await.and_then(|name| {
                let made = shelf.dir().join(&name);
                let fits = Seed::open(&made).is_ok_and(|seed| seed.about().volume == volume);
                match fits && std::fs::rename(&made, &place).is_ok() {
                    true => Ok(()),
                    false => shelf.forget(&name).map_err(|error| error.to_string()),
                }
            });
            if let Err(reason) = placed {
                warn!(reason, "the archive gets no seed yet");
                time::sleep(PAUSE).await;
            }
            let _ = events.send(Event::Archive(News::Seeded));
        });
    }

    /// Looks whether the process has ended, and has it started again if that was nobody's wish.
    pub(super) fn look_at_archive(&mut self) {
        let Some(recording) = &mut self.recording else { return };
        let Some((child, follower)) = &mut recording.running else { return };
        let how = match child.try_wait() {
            Ok(None) => return,
            Ok(Some(status)) => status.to_string(),
            Err(error) => error.to_string(),
        };
        follower.abort();
        (recording.running, recording.status) = (None, None);
        let _ = std::fs::remove_file(self.setup.layout.pid_file(&recording.name));
        info!(process = recording.name, how, "ended");
        let (run, down, name) = (recording.run, recording.down, recording.name.clone());
        for asker in std::mem::take(&mut recording.waiting) {
            self.answer(asker, Answer::Done(format!("{name} ended ({how})")));
        }
        if !down {
            self.later(PAUSE, Event::Archive(News::StartDue { run }));
        }
    }

    /// Does to the process what is done to members.
    pub(super) fn act_on_archive(&mut self, verb: Verb, asker: Asker) {
        let Some(recording) = &mut self.recording else { return };
        let name = recording.name.clone();
        let runs = recording.runs();
        let answer = match verb {
            Verb::Start => {
                self.start_recording();
                format!("{name} started")
            }
            Verb::Kill | Verb::Stop => {
                recording.down = true;
                if runs {
                    let kill = verb == Verb::Kill;
                    recording.signal(if kill { &[Signal::KILL] } else { &[Signal::TERM, Signal::CONT] });
                    return recording.waiting.push(asker);
                }
                format!("{name} was not running; it stays down until it is started")
            }
            Verb::Pause | Verb::Resume if runs => {
                recording.paused = verb == Verb::Pause;
                recording.signal(&[if recording.paused { Signal::STOP } else { Signal::CONT }]);
                format!("{name} {}", if recording.paused { "paused" } else { "resumed" })
            }
            Verb::Pause | Verb::Resume => {
                return self.answer(asker, Answer::Refused(format!("{name} is not running: start it first")));
            }
            Verb::LoseDisk => {
                let text = format!("{name} has no disk: name a storage node");
                return self.answer(asker, Answer::Refused(text));
            }
        };
        self.answer(asker, Answer::Done(answer));
    }

    /// Ends the process while there are storage nodes that tell it the last moments.
    pub(super) async fn end_archive(&mut self, incoming: &mut mpsc::UnboundedReceiver<Event>) {
        let Some(recording) = &mut self.recording else { return };
        recording.down = true;
        recording.signal(&[Signal::TERM, Signal::CONT]);
        let deadline = time::Instant::now() + ORDERLY_END;
        while self.recording.as_ref().is_some_and(Recording::runs) {
            match time::timeout_at(deadline, incoming.recv()).await {
                Ok(Some(Event::Ended)) => self.look_who_ended(),
                Ok(event) => self.hear_while_ending(event),
                Err(_) => {
                    self.recording.iter_mut().for_each(|recording| recording.signal(&[Signal::KILL]));
                    return;
                }
            }
        }
    }
}
