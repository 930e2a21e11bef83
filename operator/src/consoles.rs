//! Serves each cluster's web console (crate `console`) at `/NAMESPACE/CLUSTER/`. Every operator replica can
//! do so, because each watches the pods and nodes, and a login is valid on all of them.
//!
//! A console is opened on the first request, with the credentials from the cluster's Secret, and is reopened
//! when they change. The console offers only faults from which Kubernetes recovers automatically. The operator may not
//! exec into pods, so `kubectl aurora console` starts and ends the faults with a duration, as its user.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::any;
use console::cluster_view::{ClusterView, ConsoleAction};
use console::{ActionError, ActionFuture, ConsoleConfig, ConsoleLogin};
use crds::cluster::AuroraCluster;
use crds::names::ANNOTATION_FAILOVER_TO;
use crds::realism::RealismSpec;
use futures::StreamExt;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::runtime::{WatchStreamExt, watcher};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::{Mutex, watch};
use tokio::task::{AbortHandle, JoinHandle};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use tracing::warn;

use crate::child_cache::{ClusterRef, WATCH_TIMEOUT_SECONDS};
use crate::context::Context;
use crate::controller::build::{credentials_secret_name, read_secret_value};
use crate::requests::unique_request_annotation_value;

mod cluster_view;

/// How long the credentials from a cluster's Secret are cached.
const SECRET_CACHE_TTL: Duration = Duration::from_secs(10);

/// The header with which `kubectl aurora console` announces that it runs `break` for the page. It grants nothing.
pub(crate) const PLUGIN_HEADER: &str = "borealis-plugin";

/// How a browser reaches a console, which determines the actions that it is offered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ConsoleAccess {
    ReadOnly,
    Direct,
    ThroughPlugin,
}

/// The consoles that have been opened, by cluster.
struct ConsoleRegistry {
    context: Arc<Context>,
    read_only: bool,
    open: Mutex<HashMap<(ClusterRef, ConsoleAccess), OpenConsole>>,
}

struct OpenConsole {
    uid: String,
    login: ConsoleLogin,
    router: Router,
    checked_at: Instant,
    task: AbortHandle,
}

impl Drop for OpenConsole {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Debug, thiserror::Error)]
enum ConsoleError {
    #[error("the cluster does not exist, or its credentials Secret has not been created yet")]
    NotFound,
    #[error("a Kubernetes API request failed: {0}")]
    Kubernetes(Box<kube::Error>),
}

/// Serves the consoles until `stop` is cancelled.
///
/// # Errors
///
/// Fails if `address` cannot be bound.
pub(crate) async fn serve(
    address: SocketAddr,
    context: Arc<Context>,
    read_only: bool,
    stop: CancellationToken,
) -> std::io::Result<JoinHandle<()>> {
    let listener = TcpListener::bind(address).await?;
    let consoles = Arc::new(ConsoleRegistry { context, read_only, open: Mutex::default() });
    let routes = Router::new()
        .route("/{namespace}/{name}", any(async |uri: Uri| Redirect::to(&format!("{}/", uri.path()))))
        .route("/{namespace}/{name}/", any(proxy_to_console))
        .route("/{namespace}/{name}/{*rest}", any(proxy_to_console))
        .fallback(async || {
            (StatusCode::NOT_FOUND, "Not found. Each cluster's console is at /NAMESPACE/CLUSTER/\n")
        })
        .with_state(consoles);
    Ok(tokio::spawn(async move {
        // No graceful shutdown: open event streams would block it forever.
        tokio::select! {
            () = stop.cancelled() => {}
            Err(error) = async { axum::serve(listener, routes).await } => warn!(%error, "the console server failed"),
        }
    }))
}

/// Forwards a request to the cluster's console, with the `/NAMESPACE/CLUSTER` prefix removed.
async fn proxy_to_console(
    State(consoles): State<Arc<ConsoleRegistry>>,
    Path(path): Path<HashMap<String, String>>,
    mut request: Request,
) -> Response {
    let part = |name: &str| path.get(name).cloned().unwrap_or_default();
    let at = ClusterRef { namespace: part("namespace"), name: part("name") };
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    let access = match (consoles.read_only, request.headers().contains_key(PLUGIN_HEADER)) {
        (true, _) => ConsoleAccess::ReadOnly,
        (false, false) => ConsoleAccess::Direct,
        (false, true) => ConsoleAccess::ThroughPlugin,
    };
    match (consoles.router(&at, access).await, format!("/{}{query}", part("rest")).parse()) {
        (Ok(router), Ok(uri)) => {
            *request.uri_mut() = uri;
            router.oneshot(request).await.into_response()
        }
        (Err(error @ ConsoleError::NotFound), _) => {
            (StatusCode::NOT_FOUND, format!("{error}\n")).into_response()
        }
        (Err(error), _) => (StatusCode::BAD_GATEWAY, format!("{error}\n")).into_response(),
        (_, Err(_)) => StatusCode::BAD_REQUEST.into_response(),
    }
}

impl ConsoleRegistry {
    async fn router(&self, at: &ClusterRef, access: ConsoleAccess) -> Result<Router, ConsoleError> {
        let (key, mut open) = ((at.clone(), access), self.open.lock().await);
        if let Some(cached) = open.get(&key).filter(|cached| cached.checked_at.elapsed() < SECRET_CACHE_TTL) {
            return Ok(cached.router.clone());
        }
        let found = load_cluster_and_login(&self.context, at).await;
        let (cluster, login) = match found {
            Ok(found) => found,
            Err(error) => {
                open.retain(|(cluster, _), _| cluster != at);
                return Err(error);
            }
        };
        let uid = cluster.metadata.uid.clone().unwrap_or_default();
        if let Some(cached) = open.get_mut(&key).filter(|cached| cached.uid == uid && cached.login == login) {
            cached.checked_at = Instant::now();
            return Ok(cached.router.clone());
        }
        let (router, task) = open_console(self.context.clone(), at.clone(), cluster, login.clone(), access);
        let now = OpenConsole { uid, login, router: router.clone(), checked_at: Instant::now(), task };
        open.insert(key, now);
        Ok(router)
    }
}

/// Reads the cluster resource and its administrator's credentials.
async fn load_cluster_and_login(
    context: &Context,
    at: &ClusterRef,
) -> Result<(AuroraCluster, ConsoleLogin), ConsoleError> {
    let refused = |error| ConsoleError::Kubernetes(Box::new(error));
    let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
    let cluster = clusters.get_opt(&at.name).await.map_err(refused)?.ok_or(ConsoleError::NotFound)?;
    let secrets: Api<Secret> = Api::namespaced(context.client.clone(), &at.namespace);
    let secret = secrets
        .get_opt(&credentials_secret_name(&cluster))
        .await
        .map_err(refused)?
        .ok_or(ConsoleError::NotFound)?;
    let value = |key| read_secret_value(&secret, key);
    let (user, password) = value("username").zip(value("password")).ok_or(ConsoleError::NotFound)?;
    let login = ConsoleLogin { user, password, database: cluster.spec.database.clone() };
    Ok((cluster, login))
}

/// Opens a console and spawns a task that keeps its view up to date until the task is aborted.
fn open_console(
    context: Arc<Context>,
    at: ClusterRef,
    cluster: AuroraCluster,
    login: ConsoleLogin,
    access: ConsoleAccess,
) -> (Router, AbortHandle) {
    let mut viewer = cluster_view::ClusterViewBuilder::new(at.clone(), cluster, access);
    let mut changes = context.notifier.subscribe();
    let (view_tx, cluster) = watch::channel(Arc::new(viewer.current_view(&context)));
    let handler = {
        let (context, at, cluster) = (context.clone(), at.clone(), cluster.clone());
        move |action| -> ActionFuture {
            let (context, at, cluster) = (context.clone(), at.clone(), cluster.borrow().clone());
            Box::pin(async move { run_action(&context, &at, &cluster, access, action).await })
        }
    };
    let (router, background) = console::build_router(ConsoleConfig {
        cluster,
        run_action: (access != ConsoleAccess::ReadOnly).then(|| Arc::new(handler) as _),
        key: login.access_key(),
        restore_points: None,
        find_restore_point: None,
        // An open console's credentials never change, because a changed Secret causes a new console to be
        // opened.
        login: watch::channel(login).1,
        cookie: format!("borealis-{}-{}", at.namespace, at.name),
        path: format!("/{}/{}/", at.namespace, at.name),
    });
    let task = tokio::spawn(async move {
        let refresh_loop = async {
            let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
            let selector = format!("metadata.name={}", at.name);
            let config = watcher::Config::default().fields(&selector).timeout(WATCH_TIMEOUT_SECONDS);
            let mut resources = watcher(clusters, config).default_backoff().applied_objects().boxed();
            loop {
                tokio::select! {
                    Some(changed) = changes.next() => if changed != at { continue },
                    Some(resource) = resources.next() => match resource {
                        Ok(resource) => viewer.resource = resource,
                        Err(error) => warn!(%error, "the console's watch of its cluster failed and will be retried"),
                    },
                    else => return,
                }
                let now = Arc::new(viewer.current_view(&context));
                view_tx.send_if_modified(|old| {
                    let changed = *old != now;
                    *old = now;
                    changed
                });
            }
        };
        tokio::join!(refresh_loop, background);
    });
    (router, task.abort_handle())
}

/// Reports the API server's own message, without the client library's wrapping.
fn describe_refusal(error: kube::Error) -> ActionError {
    ActionError::Rejected(match error {
        kube::Error::Api(status) => format!("Kubernetes refused the request: {}", status.message),
        error => {
            warn!(%error, "a console action failed");
            "the operator cannot reach the Kubernetes API: see its log".to_owned()
        }
    })
}

/// Runs a console action through the Kubernetes API.
async fn run_action(
    context: &Context,
    at: &ClusterRef,
    cluster: &ClusterView,
    access: ConsoleAccess,
    action: ConsoleAction,
) -> Result<String, ActionError> {
    let pods: Api<Pod> = Api::namespaced(context.client.clone(), &at.namespace);
    let delete = async |name: String, params: DeleteParams| {
        if cluster.find_node(&name).is_none() {
            return Err(ActionError::UnknownNode(name));
        }
        match pods.delete(&name, &params).await {
            Ok(_) => Ok(format!("deleted pod {name}; Kubernetes will recreate it")),
            Err(error) => Err(describe_refusal(error)),
        }
    };
    let has_fault = |name: &Option<String>| {
        let mut faulty = cluster.nodes.iter().filter(|node| node.fault.is_some());
        faulty.any(|node| name.as_ref().is_none_or(|name| *name == node.name))
    };
    let needs_plugin = || {
        let text = "a fault with a duration needs your own Kubernetes permissions: open the console with `kubectl aurora console`";
        ActionError::Rejected(text.to_owned())
    };
    match action {
        ConsoleAction::Break { .. } => Err(needs_plugin()),
        ConsoleAction::Recover { name } if access == ConsoleAccess::Direct && has_fault(&name) => {
            Err(needs_plugin())
        }
        ConsoleAction::Recover { name: Some(name) } if cluster.find_node(&name).is_none() => {
            Err(ActionError::UnknownNode(name))
        }
        // The plugin has run `break heal` before it forwarded the request.
        ConsoleAction::Recover { name } => Ok(format!(
            "{} has no fault now; Kubernetes restarts pods automatically",
            name.as_ref().unwrap_or(&at.name)
        )),
        ConsoleAction::Kill { name } => delete(name, DeleteParams::default().grace_period(0)).await,
        ConsoleAction::Stop { name } => delete(name, DeleteParams::default()).await,
        ConsoleAction::Start { name } => Ok(format!("Kubernetes restarts {name} automatically")),
        ConsoleAction::FailOver { to } => {
            let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
            let resource = clusters.get(&at.name).await.map_err(describe_refusal)?;
            let value =
                unique_request_annotation_value(&resource, ANNOTATION_FAILOVER_TO, &to.unwrap_or_default());
            let annotations = json!({ ANNOTATION_FAILOVER_TO: value });
            let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
            match clusters.patch_metadata(&at.name, &PatchParams::default(), &patch).await {
                Ok(_) => Ok("requested a failover".to_owned()),
                Err(error) => Err(describe_refusal(error)),
            }
        }
        ConsoleAction::Realism { to } => {
            let realism = RealismSpec::parse_args(to.split_whitespace()).map_err(ActionError::Rejected)?;
            let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
            match clusters
                .patch(&at.name, &PatchParams::default(), &Patch::Merge(RealismSpec::patch(realism.as_ref())))
                .await
            {
                Ok(_) => Ok("updated spec.realism; the operator is applying it to the instances".to_owned()),
                Err(error) => Err(describe_refusal(error)),
            }
        }
        ConsoleAction::Pause { .. }
        | ConsoleAction::Resume { .. }
        | ConsoleAction::Partition { .. }
        | ConsoleAction::Heal { .. }
        | ConsoleAction::LoseDisk { .. }
        | ConsoleAction::Snapshot { .. }
        | ConsoleAction::Restore { .. }
        | ConsoleAction::Backtrack { .. }
        | ConsoleAction::Clone { .. }
        | ConsoleAction::SetBacktrackWindow { .. } => {
            Err(ActionError::Unsupported { platform: "Kubernetes" })
        }
    }
}
