//! Snapshots of a running cluster, and its way back to one: everything that the supervisor does for them beside its other
//! work.
//!
//! To go back, instances end, the state is kept, storage nodes end, and other disks take the place of theirs at once. Ports,
//! endpoints, password and console stay; what was stopped, paused or cut off works again.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crds::names::Component;
use crds::node_api::SeedRequest;
use node_seed::Seed;
use tokio::sync::{mpsc, oneshot};

use super::http::ask_for_body;
use super::{Event, Supervisor};
use crate::control::{Answer, Asker, Order, Verb};
use crate::layout::Layout;
use crate::snapshots::{Shelf, SnapshotError};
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
        let ready = storage.filter(|member| member.process_state() == ProcessState::Ready);
        Source {
            layout: self.setup.layout.clone(),
            manifest: self.setup.manifest.clone(),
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
                .filter(|one| one.running().is_some())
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

/// Has one storage node after the other make a snapshot until one has. Its name.
pub(super) async fn make(source: &Source, name: Option<&str>, otherwise: &str) -> Result<String, String> {
    let shelf = Shelf::of(&source.layout);
    let text = |error: SnapshotError| full_text(&error);
    let (name, hidden) = shelf.begin(name, otherwise).map_err(text)?;
    let mut why = "no storage node serves: see `status`, and `start` those that are down".to_owned();
    for (node, address) in &source.nodes {
        shelf.empty(&hidden).map_err(text)?;
        match ask(*address, &SeedRequest { into: hidden.clone() }).await {
            Ok(None) => {
                let described = Seed::open(&shelf.dir().join(&hidden))
                    .and_then(|mut seed| seed.describe(source.manifest.clone()));
                described.map_err(SnapshotError::from).map_err(text)?;
                return shelf.keep(&hidden, &name).map(|()| name).map_err(text);
            }
            Ok(Some(reason)) => why = format!("{node} makes no snapshot: {reason}"),
            Err(error) => why = format!("{node} cannot be asked for a snapshot: {error}"),
        }
    }
    shelf.forget(&hidden).map_err(text)?;
    Err(why)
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
    /// Instances and storage nodes that ran at first.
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
            Some(before) => format!("`restore {before}` undoes that."),
            None => "What it had before could not be kept.".to_owned(),
        };
        if tokio::time::timeout(self.patience, self.obey(Order::Ready)).await.is_err() {
            let seconds = self.patience.as_secs();
            return Err(format!(
                "the cluster is back at {called}, but not ready after {seconds} s: see `status`. {undoing}"
            ));
        }
        Ok(format!(
            "The cluster is back at {called}, after {:.1} s. {undoing}",
            began.elapsed().as_secs_f64()
        ))
    }

    /// Ends all processes and gives the storage nodes other disks. The snapshot that has what was on theirs.
    async fn replace(&self, name: &str, force: bool) -> Result<Option<String>, String> {
        let seed = Shelf::of(&self.source.layout).find(name).map_err(|error| full_text(&error))?;
        self.all(Verb::Stop, &self.instances).await;
        // Nobody writes any more: it is all there.
        let before = match make(&self.source, None, "before-restore").await {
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
