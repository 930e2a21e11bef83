//! Snapshots of a running cluster, and its way back to one: everything that the supervisor does for them beside its other
//! work.
//!
//! To go back, instances end, the state is kept and verified, storage nodes end, and other disks take the place of theirs at
//! once. Ports, endpoints and console stay; what was stopped, paused or cut off works again.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crds::names::Component;
use crds::node_api::{NodeStatus, SeedRequest};
use node_base_backup::Seed;
use tokio::sync::{mpsc, oneshot};
use tracing::warn;

use super::http::ask_for_body;
use super::{Event, Supervisor};
use crate::control::{Answer, Asker, Order, Verb};
use crate::layout::Layout;
use crate::member::State;
use crate::snapshots::{Shelf, SnapshotError, UNDO_KEPT};
use crate::status::ProcessState;

/// How long a storage node may take to make a snapshot.
const MADE: Duration = Duration::from_secs(60);

/// What is needed to make one.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) layout: Layout,
    /// The cluster's manifest, which goes with it.
    manifest: String,
    /// Storage nodes that serve.
    nodes: Vec<(String, SocketAddr)>,
    /// Why a storage node takes no writes, such as a full disk. All nodes share one disk, so one reason is enough.
    refusal: Option<String>,
}

impl Source {
    /// Whether anybody could make one now.
    pub(super) fn serves(&self) -> bool {
        !self.nodes.is_empty()
    }
}

impl Supervisor {
    /// What a snapshot is made of.
    pub(super) fn source(&self) -> Source {
        let storage = self.setup.members.iter().filter(|member| member.part == Component::Storage);
        let refusal = storage.clone().find_map(|member| match &member.running()?.status {
            Some(NodeStatus::Storage(status)) => status.refusing.clone(),
            _ => None,
        });
        let ready = storage.filter(|member| member.process_state() == ProcessState::Ready);
        Source {
            layout: self.setup.layout.clone(),
            manifest: self.setup.manifest.clone(),
            refusal,
            nodes: ready.map(|member| (member.name.clone(), member.http_address())).collect(),
        }
    }

    pub(super) fn snapshot(&mut self, name: Option<String>, hidden: bool, asker: Asker) {
        let source = self.source();
        self.answers.spawn(async move {
            let otherwise = if hidden { ".clone" } else { "snapshot" };
            let made = make(&source, name.as_deref(), otherwise).await;
            asker.answer(made.map_or_else(Answer::Refused, Answer::Done)).await;
        });
    }

    pub(super) fn restore(&mut self, name: String, called: String, force: bool, asker: Asker) {
        self.restoring = true;
        let members = &self.setup.members;
        let names =
            |part| members.iter().filter(|one| one.part == part).map(|one| one.name.clone()).collect();
        let archive = self.recording.iter().filter(|one| one.runs()).map(|one| one.name().to_owned());
        let way = WayBack {
            source: self.source(),
            instances: names(Component::Instance),
            storage: names(Component::Storage),
            archive: archive.collect(),
            running: members
                .iter()
                .filter(|one| !matches!(one.state, State::Ended(_)))
                .map(|one| one.name.clone())
                .collect(),
            patience: Duration::from_secs(self.setup.args.wait),
            events: self.events.clone(),
        };
        self.answers.spawn(async move {
            let restored = way.restore(&name, &called, force).await;
            asker.answer(restored.map_or_else(Answer::Refused, Answer::Done)).await;
        });
    }
}

/// Asks one storage node after the other until one has made a snapshot that passes verification. Returns its name.
pub(super) async fn make(source: &Source, name: Option<&str>, otherwise: &str) -> Result<String, String> {
    let shelf = Shelf::of(&source.layout);
    let text = |error: SnapshotError| full_text(&error);
    let (name, hidden) = shelf.begin(name, otherwise).map_err(text)?;
    let made = make_in(source, &shelf, &hidden).await.and_then(|()| shelf.keep(&hidden, &name).map_err(text));
    if made.is_err() {
        // Otherwise the name would stay taken. The next start removes whatever cannot be removed now.
        let _ = shelf.forget(&hidden);
    }
    made.map(|()| name)
}

async fn make_in(source: &Source, shelf: &Shelf, hidden: &str) -> Result<(), String> {
    let dir = shelf.dir().join(hidden);
    let mut reasons = Vec::new();
    for (node, address) in &source.nodes {
        shelf.empty(hidden).map_err(|error| full_text(&error))?;
        let made = match ask(*address, &SeedRequest { into: hidden.to_owned() }).await {
            Ok(None) => verify_and_describe(dir.clone(), source.manifest.clone()).await,
            Ok(Some(reason)) => Err(reason),
            Err(error) => Err(format!("the request failed: {error}")),
        };
        let Err(reason) = made else { return Ok(()) };
        // The snapshot's files are links to those of the node, and only those still exist when the user reads this.
        let rows = |dir: &Path| dir.join("rows").display().to_string();
        let reason = reason.replace(&rows(&dir), &rows(&source.layout.storage_dir(node)));
        warn!(node, reason, "this storage node cannot make a snapshot");
        reasons.push(format!("{node} makes no snapshot: {reason}"));
    }
    reasons.extend(source.refusal.clone());
    if reasons.is_empty() {
        let (status, start) = (source.layout.hint("status"), source.layout.hint("start NAME"));
        reasons.push(format!("no storage node is ready: see {status}, and start stopped ones with {start}"));
    }
    Err(reasons.join("; "))
}

/// Reads every file of a new snapshot, because its checksums are those that the tables had when they were written.
async fn verify_and_describe(dir: PathBuf, manifest: String) -> Result<(), String> {
    let verified = tokio::task::spawn_blocking(move || {
        let mut seed = Seed::open(&dir)?;
        seed.verify()?;
        seed.describe(manifest)
    });
    verified.await.map_err(|error| error.to_string())?.map_err(|error| full_text(&error))
}

/// Why the storage node makes none, if so.
async fn ask(address: SocketAddr, request: &SeedRequest) -> io::Result<Option<String>> {
    let (status, reason) = ask_for_body(address, &request.http(&address.to_string()), MADE).await?;
    Ok((!status.starts_with("201")).then_some(reason))
}

/// An error with all its reasons.
fn full_text(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", full_text(source)),
        None => error.to_string(),
    }
}

/// What it takes to go back to a snapshot.
struct WayBack {
    source: Source,
    instances: Vec<String>,
    storage: Vec<String>,
    /// What records the history, if it runs.
    archive: Vec<String>,
    /// Instances and storage nodes that ran at first, or were about to be restarted.
    running: Vec<String>,
    /// How long the cluster may take to be ready again.
    patience: Duration,
    events: mpsc::UnboundedSender<Event>,
}

impl WayBack {
    /// What to tell whoever asked.
    async fn restore(&self, name: &str, called: &str, force: bool) -> Result<String, String> {
        let began = Instant::now();
        let replaced = self.replace(name, force).await;
        match replaced {
            Ok(_) => {
                self.obey(Order::Heal { name: None, other: None }).await;
                self.all(Verb::Start, &self.storage).await;
                self.all(Verb::Start, &self.instances).await;
            }
            Err(_) => self.all(Verb::Start, &self.running).await,
        }
        self.all(Verb::Start, &self.archive).await;
        // A cluster that does not come up may need orders.
        let _ = self.events.send(Event::Restored);
        let undoing = match replaced.map_err(|why| format!("the cluster is as it was: {why}"))? {
            Some(before) => self.keep_undo(&before, name),
            None => "What it had before could not be kept.".to_owned(),
        };
        if tokio::time::timeout(self.patience, self.obey(Order::Ready)).await.is_err() {
            let (seconds, status) = (self.patience.as_secs(), self.source.layout.hint("status"));
            return Err(format!(
                "the cluster is back at {called}, but not ready after {seconds} s: see {status}. {undoing}"
            ));
        }
        Ok(format!(
            "The cluster is back at {called}, after {:.1} s. {undoing}",
            began.elapsed().as_secs_f64()
        ))
    }

    /// Rotates the snapshots that undo a restore, and says how to use the new one.
    fn keep_undo(&self, before: &str, restored: &str) -> String {
        let layout = &self.source.layout;
        let undo = format!("{} undoes that.", layout.hint(&format!("restore {before}")));
        match Shelf::of(layout).rotate_undo(before, restored) {
            Ok(removed) if removed.is_empty() => undo,
            Ok(removed) => format!(
                "{undo} The last {UNDO_KEPT} such snapshots are kept; removed: {}.",
                removed.join(", ")
            ),
            Err(error) => format!("{undo} Older such snapshots were not removed: {}.", full_text(&error)),
        }
    }

    /// Ends all processes and gives the storage nodes other disks. The snapshot that has what was on theirs.
    async fn replace(&self, name: &str, force: bool) -> Result<Option<String>, String> {
        let shelf = Shelf::of(&self.source.layout);
        let seed = shelf.find(name).map_err(|error| full_text(&error))?;
        self.all(Verb::Stop, &self.instances).await;
        // Nobody writes any more: it is all there.
        let undo = shelf.next_undo_name().map_err(|error| full_text(&error))?;
        let before = match make(&self.source, Some(&undo), "").await {
            Err(why) if !force => {
                return Err(format!(
                    "what it has now cannot be kept ({why}). --force goes back without that"
                ));
            }
            before => before.ok(),
        };
        // It gets the last moments, which can be reached as well.
        self.all(Verb::Stop, &self.archive).await;
        self.all(Verb::Stop, &self.storage).await;
        let (layout, names) = (self.source.layout.clone(), self.storage.clone());
        let replaced = tokio::task::spawn_blocking(move || layout.replace_disks(&seed, &names)).await;
        replaced.map_err(|error| error.to_string())?.map_err(|error| full_text(&error))?;
        Ok(before)
    }

    /// Has the supervisor do something at once; the answer comes when that is done, or never will be.
    fn obey(&self, order: Order) -> impl Future<Output = ()> + use<> {
        let (reply, answer) = oneshot::channel();
        let _ = self.events.send(Event::Needed { order, asker: Asker::Console(reply) });
        async { drop(answer.await) }
    }

    async fn all(&self, verb: Verb, names: &[String]) {
        let orders: Vec<_> = names.iter().map(|name| self.obey(Order::Process(verb, name.clone()))).collect();
        for order in orders {
            order.await;
        }
    }
}
