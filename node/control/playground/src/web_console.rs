//! Connects the web console to the playground: builds the view that it shows and executes its actions.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;

use ::console::cluster_view::{ClusterView, ConsoleAction, EndpointView, NetworkPartition, NodeView};
use ::console::{ActionError, ActionFuture, ConsoleConfig, ConsoleLogin, break_arguments};
use crds::cluster::ClusterMode;
use crds::names::Component;
use crds::realism::RealismSpec;
use tokio::sync::{oneshot, watch};

use crate::control::{ControlReplyTarget, ControlRequest, ControlResponse, ProcessAction};
use crate::data_dir::DataDir;
use crate::process_config::ClusterSetup;
use crate::status::{Credentials, EndpointTargets, StatusReport};
use crate::{PlaygroundError, error_chain, ports, restore_points, timed_faults};

/// The console's listener and the access key in its URL.
#[derive(Debug)]
pub(crate) struct ConsoleListener {
    pub(crate) listener: TcpListener,
    pub(crate) key: String,
    /// Whether the console's actions are disabled.
    pub(crate) read_only: bool,
}

impl ConsoleListener {
    /// Returns the URL to open in a browser.
    pub(crate) fn url(&self) -> Option<String> {
        let address = ports::local_connect_address(self.listener.local_addr().ok()?);
        Some(format!("http://{address}/?key={}", self.key))
    }
}

/// Returns the administrator's credentials, for the console.
pub(crate) fn console_login(setup: &ClusterSetup) -> ConsoleLogin {
    let Credentials { user, password, database } = setup.credentials.clone();
    ConsoleLogin { user, password, database }
}

/// Starts the console, if there is one. It shows the views sent on the returned channel and stops when the sender is
/// dropped.
pub(crate) fn start(
    setup: &ClusterSetup,
    view: ClusterView,
    console_login: watch::Receiver<ConsoleLogin>,
    send_request: impl Fn(ControlRequest, ControlReplyTarget) + Send + Sync + 'static,
) -> io::Result<Option<watch::Sender<Arc<ClusterView>>>> {
    let (sender, cluster) = watch::channel(Arc::new(view));
    let Some(console_listener) = &setup.console else { return Ok(None) };
    let (send_request, layout) = (Arc::new(send_request), setup.layout.clone());
    let past = restore_points::restore_points_provider(send_request.clone(), layout.clone());
    let act = move |action| -> ActionFuture {
        let handler = match handler_for(action) {
            ActionHandler::Request(handler) => handler,
            ActionHandler::Invalid(error) => return Box::pin(async { Err(error) }),
            ActionHandler::Blocking(run, name) => {
                let layout = layout.clone();
                return Box::pin(async move {
                    let result = tokio::task::spawn_blocking(move || run(&layout, name)).await;
                    result
                        .map_err(ActionError::failed)?
                        .map_err(|error| ActionError::Rejected(error_chain(&error)))
                });
            }
            ActionHandler::Command(words) => return restore_points::run_command_async(&layout, words),
            ActionHandler::Clone { at, snapshot } => {
                return restore_points::start_clone(&layout, at, snapshot);
            }
        };
        let (reply, response) = oneshot::channel();
        send_request(handler, ControlReplyTarget::Channel(reply));
        Box::pin(async {
            match response.await {
                Ok(ControlResponse::Success(text)) => Ok(text),
                Ok(ControlResponse::Rejected(text)) => Err(ActionError::Rejected(text)),
                Ok(_) | Err(_) => Err(ActionError::Rejected("the playground has stopped".into())),
            }
        })
    };
    let act = (!console_listener.read_only).then(|| Arc::new(act) as _);
    let cookie = format!("borealis-{}", console_listener.listener.local_addr()?.port());
    let (key, path) = (console_listener.key.clone(), "/".to_owned());
    let console = ConsoleConfig {
        cluster,
        run_action: act,
        restore_points: Some(past),
        find_restore_point: Some(restore_points::restore_point_finder(setup.layout.clone())),
        login: console_login,
        key,
        cookie,
        path,
    };
    ::console::start(console_listener.listener.try_clone()?, console)?;
    Ok(Some(sender))
}

/// How a console action is executed.
enum ActionHandler {
    Request(ControlRequest),
    /// The action runs a `playground` command with these arguments.
    Command(Vec<String>),
    /// The action calls this function for the named node, or for all nodes.
    Blocking(fn(&DataDir, Option<String>) -> Result<String, PlaygroundError>, Option<String>),
    Invalid(ActionError),
    Clone {
        at: Option<String>,
        snapshot: Option<String>,
    },
}

fn handler_for(action: ConsoleAction) -> ActionHandler {
    let command =
        |words: &[&str]| ActionHandler::Command(words.iter().map(|word| (*word).to_owned()).collect());
    ActionHandler::Request(match action {
        ConsoleAction::Break { kind, name, duration } => {
            return break_arguments(kind, &name, &duration)
                .map_or_else(ActionHandler::Invalid, ActionHandler::Command);
        }
        ConsoleAction::Recover { name } => return ActionHandler::Blocking(timed_faults::recover, name),
        ConsoleAction::Heal { name } => return ActionHandler::Blocking(timed_faults::heal_node, name),
        ConsoleAction::Snapshot { name: None } => return command(&["snapshot"]),
        ConsoleAction::Snapshot { name: Some(name) } => return command(&["snapshot", "--", &name]),
        ConsoleAction::Restore { name } => return command(&["restore", "--", &name]),
        ConsoleAction::Backtrack { to } => return command(&["backtrack", &format!("--to={to}")]),
        ConsoleAction::Clone { at, snapshot } => return ActionHandler::Clone { at, snapshot },
        ConsoleAction::Kill { name } => ControlRequest::Process(ProcessAction::Kill, name),
        ConsoleAction::Stop { name } => ControlRequest::Process(ProcessAction::Stop, name),
        ConsoleAction::Start { name } => ControlRequest::Process(ProcessAction::Start, name),
        ConsoleAction::Pause { name } => ControlRequest::Process(ProcessAction::Pause, name),
        ConsoleAction::Resume { name } => ControlRequest::Process(ProcessAction::Resume, name),
        ConsoleAction::LoseDisk { name } => ControlRequest::Process(ProcessAction::LoseDisk, name),
        ConsoleAction::Partition { name } => ControlRequest::Partition {
            name,
            other: None,
            kind: crate::fault_proxy::PartitionKind::Silent,
            one_way: false,
        },
        ConsoleAction::FailOver { to } => ControlRequest::FailOver(to),
        ConsoleAction::SetBacktrackWindow { window } => ControlRequest::EnableArchive(window),
        ConsoleAction::Realism { to } => {
            ControlRequest::Realism(to.split_whitespace().map(str::to_owned).collect())
        }
    })
}

/// Builds the console's view of the cluster. Its health and the nodes' states are those of `status`.
pub(crate) fn cluster_view(setup: &ClusterSetup, report: &StatusReport) -> ClusterView {
    let mode = setup.cluster.mode;
    let routes = setup.routes.borrow();
    let EndpointTargets { cluster, reader } = routes.targets();
    let endpoints = setup.endpoints.iter().zip(["cluster", "reader"]).zip([cluster, reader]);
    let endpoints = endpoints.map(|((address, name), targets)| (name.to_owned(), address, targets));
    let instances =
        setup.processes.iter().filter(|node_process| node_process.component == Component::Instance);
    let instances = instances.map(|one| (one.name.clone(), &one.client_address, vec![one.name.clone()]));
    let endpoint = |(name, address, targets): (String, &std::net::SocketAddr, Vec<String>)| EndpointView {
        name,
        host: ports::local_connect_address(*address).ip().to_string(),
        port: address.port(),
        targets,
    };
    let processes = setup.processes.iter().map(|node_process| NodeView {
        name: node_process.name.clone(),
        zone: node_process.zone(),
        state: (report.instances.iter().find(|instance| instance.name == node_process.name))
            .map_or_else(|| node_process.process_state(), |instance| instance.state),
        status: node_process.running().and_then(|running| running.status.clone()),
        fault: report.faults.get(&node_process.name).copied(),
        is_partitioned: false,
        actions: Vec::new(),
        instance: node_process.component == Component::Instance,
        http: node_process.http_address(),
    });
    let cuts = report.partitions.clone().unwrap_or_default();
    let mut actions = Vec::new();
    if !setup.args.read_only {
        actions.extend(["break", "recover", "kill", "stop", "start", "pause", "resume", "lose_disk", "heal"]);
        actions.extend(setup.network.is_some().then_some("cut"));
        actions.extend((mode == ClusterMode::SingleMaster).then_some("fail_over"));
        actions.extend(["realism", "snapshot", "restore", "backtrack", "keep_moments"]);
        // A clone listens on loopback only, so remote users could not reach it.
        actions.extend(setup.args.bind.is_none().then_some("clone"));
    }
    let (name, endpoints) =
        (setup.identity.name(), endpoints.chain(instances).map(endpoint).collect::<Vec<_>>());
    let title = match endpoints.first().filter(|_| setup.from_snapshot) {
        Some(first) => format!("{name} (copy at {}:{})", first.host, first.port),
        None => name.clone(),
    };
    let describe = |realism| RealismSpec::describe_with_parameters(Some(realism), &setup.cluster.parameters);
    ClusterView {
        name,
        title,
        mode,
        health: report.health(),
        realism: setup.realism.as_ref().map(describe),
        writer: routes.writer.as_ref().map(|writer| writer.name.clone()),
        endpoints,
        nodes: processes.collect(),
        partitions: cuts.into_iter().map(|cut| NetworkPartition { from: cut.from, to: cut.to }).collect(),
        actions,
    }
    .with_derived_fields()
}
