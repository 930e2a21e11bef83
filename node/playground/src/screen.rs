//! The playground's side of the console: what it shows, and how its orders arrive.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;

use ::console::view::{Action, Cluster, Cut, Endpoint, Member as Shown};
use ::console::{Console, Login, Outcome};
use crds::cluster::Mode;
use crds::names::Component;
use tokio::sync::{oneshot, watch};

use crate::control::{Answer, Asker, Order, Verb};
use crate::past;
use crate::ports;
use crate::routes::Backend;
use crate::setup::Setup;
use crate::status::Credentials;

/// Where the console listens, and the key that its printed address has.
#[derive(Debug)]
pub(crate) struct Place {
    pub(crate) listener: TcpListener,
    pub(crate) key: String,
    /// It shows, and changes nothing.
    pub(crate) read_only: bool,
}

impl Place {
    /// What people open in a browser.
    pub(crate) fn address(&self) -> Option<String> {
        let address = ports::reached(self.listener.local_addr().ok()?);
        Some(format!("http://{address}/?key={}", self.key))
    }
}

/// The administrator's credentials, for the console.
pub(crate) fn login(setup: &Setup) -> Login {
    let Credentials { user, password, database } = setup.credentials.clone();
    Login { user, password, database }
}

/// Starts the console. It shows what it is sent, and ends with the sender.
pub(crate) fn start(
    setup: &Setup,
    login: watch::Receiver<Login>,
    order: impl Fn(Order, Asker) + Send + Sync + 'static,
) -> io::Result<watch::Sender<Arc<Cluster>>> {
    let place = &setup.console;
    let (sender, cluster) = watch::channel(Arc::new(view(setup)));
    let (order, layout) = (Arc::new(order), setup.layout.clone());
    let past = past::look(order.clone(), layout.clone());
    let act = move |action| -> Outcome {
        let wanted = match wanted(action) {
            Wanted::Order(wanted) => wanted,
            Wanted::Command(words) => return past::by_command(&layout, words),
            Wanted::Clone { at, snapshot } => return past::clone(&layout, at, snapshot),
        };
        let (reply, answer) = oneshot::channel();
        order(wanted, Asker::Console(reply));
        Box::pin(async {
            match answer.await {
                Ok(Answer::Done(text)) => Ok(text),
                Ok(Answer::Refused(text)) => Err(text),
                Ok(Answer::Status(_)) | Err(_) => Err("the playground has ended".into()),
            }
        })
    };
    let act = (!place.read_only).then(|| Arc::new(act) as _);
    let cookie = format!("borealis-{}", place.listener.local_addr()?.port());
    let (key, path) = (place.key.clone(), "/".to_owned());
    let console = Console { cluster, act, past: Some(past), login, key, cookie, path };
    ::console::start(place.listener.try_clone()?, console)?;
    Ok(sender)
}

/// How an action is done.
enum Wanted {
    Order(Order),
    /// By a command of the playground.
    Command(Vec<String>),
    Clone {
        at: Option<String>,
        snapshot: Option<String>,
    },
}

fn wanted(action: Action) -> Wanted {
    let command = |words: &[&str]| Wanted::Command(words.iter().map(|word| (*word).to_owned()).collect());
    Wanted::Order(match action {
        Action::Snapshot { name: None } => return command(&["snapshot"]),
        Action::Snapshot { name: Some(name) } => return command(&["snapshot", "--", &name]),
        Action::Restore { name } => return command(&["restore", "--", &name]),
        Action::Backtrack { to } => return command(&["backtrack", &format!("--to={to}")]),
        Action::Clone { at, snapshot } => return Wanted::Clone { at, snapshot },
        Action::Kill { name } => Order::Process(Verb::Kill, name),
        Action::Stop { name } => Order::Process(Verb::Stop, name),
        Action::Start { name } => Order::Process(Verb::Start, name),
        Action::Pause { name } => Order::Process(Verb::Pause, name),
        Action::Resume { name } => Order::Process(Verb::Resume, name),
        Action::LoseDisk { name } => Order::Process(Verb::LoseDisk, name),
        Action::Cut { name } => {
            Order::Cut { name, other: None, kind: crate::links::CutKind::Silent, one_way: false }
        }
        Action::Heal { name } => Order::Heal { name, other: None },
        Action::FailOver { to } => Order::FailOver(to),
        Action::KeepMoments { window } => Order::KeepMoments(window),
        Action::Realism { to } => Order::Realism(to.split_whitespace().map(str::to_owned).collect()),
    })
}

/// The cluster as it is now.
pub(crate) fn view(setup: &Setup) -> Cluster {
    let mode = setup.cluster.mode;
    let names =
        |backends: &[Backend]| backends.iter().map(|backend| backend.name.clone()).collect::<Vec<_>>();
    let routes = setup.routes.borrow();
    let readers = if routes.replicas.is_empty() { routes.writer.as_slice() } else { &routes.replicas };
    let cluster =
        routes.former.clone().map_or_else(|| names(routes.writer.as_slice()), |former| vec![former]);
    let leads_to = [cluster, names(readers)];
    let endpoints = setup.endpoints.iter().zip(["cluster", "reader"]).zip(leads_to);
    let endpoints = endpoints.map(|((address, name), leads_to)| (name.to_owned(), address, leads_to));
    let instances = setup.members.iter().filter(|member| member.part == Component::Instance);
    let instances = instances.map(|one| (one.name.clone(), &one.public, vec![one.name.clone()]));
    let endpoint = |(name, address, leads_to): (String, &std::net::SocketAddr, Vec<String>)| Endpoint {
        name,
        host: ports::reached(*address).ip().to_string(),
        port: address.port(),
        leads_to,
    };
    let members = setup.members.iter().map(|member| Shown {
        name: member.name.clone(),
        zone: member.zone(),
        state: member.process_state(),
        status: member.running().and_then(|running| running.status.clone()),
        instance: member.part == Component::Instance,
        http: member.http_address(),
    });
    let cuts = setup.network.as_ref().map(crate::links::Network::cuts).unwrap_or_default();
    let mut actions = Vec::new();
    if !setup.console.read_only {
        actions.extend(["kill", "stop", "start", "pause", "resume", "lose_disk"]);
        actions.extend(setup.network.iter().flat_map(|_| ["cut", "heal"]));
        actions.extend((mode == Mode::SingleMaster).then_some("fail_over"));
        actions.extend(["realism", "snapshot", "restore", "backtrack", "keep_moments"]);
        // A clone is reached from this machine only.
        actions.extend(setup.args.bind.is_none().then_some("clone"));
    }
    Cluster {
        name: setup.cluster.name.as_str().to_owned(),
        mode,
        writer: routes.writer.as_ref().map(|writer| writer.name.clone()),
        endpoints: endpoints.chain(instances).map(endpoint).collect(),
        members: members.collect(),
        cuts: cuts.into_iter().map(|cut| Cut { from: cut.from, to: cut.to }).collect(),
        actions,
    }
}
