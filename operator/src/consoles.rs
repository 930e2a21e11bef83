//! The console of each cluster (crate `console`), at `/NAMESPACE/CLUSTER/`. Every replica of the operator serves them:
//! each knows the pods and hears the nodes, and a login is good for all of them.
//!
//! A console is opened when somebody first asks for it, with the credentials of the cluster's Secret, and again when
//! these have changed. What it does to a cluster, Kubernetes mends by itself.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::any;
use console::view::{Action, Cluster};
use console::{Console, Login, Outcome};
use crds::cluster::AuroraCluster;
use crds::names::ANNOTATION_FAILOVER_TO;
use crds::realism::RealismSpec;
use futures::StreamExt;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::{Mutex, watch};
use tokio::task::{AbortHandle, JoinHandle};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use tracing::warn;

use crate::children::ClusterRef;
use crate::context::Context;
use crate::controller::build::{read, secret_of};
use crate::requests::fresh_value;

mod view;

/// For how long a Secret is believed to be as it was.
const SECRET_MEMORY: Duration = Duration::from_secs(10);

/// Every console that has been asked for.
struct Consoles {
    context: Arc<Context>,
    read_only: bool,
    open: Mutex<HashMap<ClusterRef, Open>>,
}

struct Open {
    uid: String,
    login: Login,
    router: Router,
    looked: Instant,
    task: AbortHandle,
}

impl Drop for Open {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Debug, thiserror::Error)]
enum ConsoleError {
    #[error("there is no such cluster here, or it has no Secret yet")]
    Absent,
    #[error("the API server refuses: {0}")]
    Refused(Box<kube::Error>),
}

/// Serves until `stop`.
///
/// # Errors
///
/// If the address cannot be listened at.
pub(crate) async fn serve(
    address: SocketAddr,
    context: Arc<Context>,
    read_only: bool,
    stop: CancellationToken,
) -> std::io::Result<JoinHandle<()>> {
    let listener = TcpListener::bind(address).await?;
    let consoles = Arc::new(Consoles { context, read_only, open: Mutex::default() });
    let routes = Router::new()
        .route("/{namespace}/{name}", any(async |uri: Uri| Redirect::to(&format!("{}/", uri.path()))))
        .route("/{namespace}/{name}/", any(pass_on))
        .route("/{namespace}/{name}/{*rest}", any(pass_on))
        .fallback(async || (StatusCode::NOT_FOUND, "A cluster's console is at /NAMESPACE/CLUSTER/\n"))
        .with_state(consoles);
    Ok(tokio::spawn(async move {
        // Streams of events would hold a graceful end up for ever.
        tokio::select! {
            () = stop.cancelled() => {}
            Err(error) = async { axum::serve(listener, routes).await } => warn!(%error, "the consoles ended early"),
        }
    }))
}

/// To the cluster's own console, as if that were at `/`.
async fn pass_on(
    State(consoles): State<Arc<Consoles>>,
    Path(path): Path<HashMap<String, String>>,
    mut request: Request,
) -> Response {
    let part = |name: &str| path.get(name).cloned().unwrap_or_default();
    let at = ClusterRef { namespace: part("namespace"), name: part("name") };
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    match (consoles.router(&at).await, format!("/{}{query}", part("rest")).parse()) {
        (Ok(router), Ok(uri)) => {
            *request.uri_mut() = uri;
            router.oneshot(request).await.into_response()
        }
        (Err(error @ ConsoleError::Absent), _) => {
            (StatusCode::NOT_FOUND, format!("{error}\n")).into_response()
        }
        (Err(error), _) => (StatusCode::BAD_GATEWAY, format!("{error}\n")).into_response(),
        (_, Err(_)) => StatusCode::BAD_REQUEST.into_response(),
    }
}

impl Consoles {
    async fn router(&self, at: &ClusterRef) -> Result<Router, ConsoleError> {
        let mut open = self.open.lock().await;
        if let Some(known) = open.get(at).filter(|known| known.looked.elapsed() < SECRET_MEMORY) {
            return Ok(known.router.clone());
        }
        let found = find(&self.context, at).await;
        let (cluster, login) = match found {
            Ok(found) => found,
            Err(error) => {
                open.remove(at);
                return Err(error);
            }
        };
        let uid = cluster.metadata.uid.clone().unwrap_or_default();
        if let Some(known) = open.get_mut(at).filter(|known| known.uid == uid && known.login == login) {
            known.looked = Instant::now();
            return Ok(known.router.clone());
        }
        let (router, task) = begin(self.context.clone(), at.clone(), cluster, login.clone(), self.read_only);
        let now = Open { uid, login, router: router.clone(), looked: Instant::now(), task };
        open.insert(at.clone(), now);
        Ok(router)
    }
}

/// The resource, and who may log in.
async fn find(context: &Context, at: &ClusterRef) -> Result<(AuroraCluster, Login), ConsoleError> {
    let refused = |error| ConsoleError::Refused(Box::new(error));
    let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
    let cluster = clusters.get_opt(&at.name).await.map_err(refused)?.ok_or(ConsoleError::Absent)?;
    let secrets: Api<Secret> = Api::namespaced(context.client.clone(), &at.namespace);
    let secret = secrets.get_opt(&secret_of(&cluster)).await.map_err(refused)?.ok_or(ConsoleError::Absent)?;
    let value = |key| read(&secret, key);
    let (user, password) = value("username").zip(value("password")).ok_or(ConsoleError::Absent)?;
    let login = Login { user, password, database: cluster.spec.database.clone() };
    Ok((cluster, login))
}

/// Opens a console, and keeps what it shows up to date until the task is aborted.
fn begin(
    context: Arc<Context>,
    at: ClusterRef,
    cluster: AuroraCluster,
    login: Login,
    read_only: bool,
) -> (Router, AbortHandle) {
    let mut eye = view::Eye::new(at.clone(), cluster.spec.mode, read_only);
    let mut woken = context.wake.listen();
    let (shown, cluster) = watch::channel(Arc::new(eye.look(&context)));
    let act = {
        let (context, at, cluster) = (context.clone(), at.clone(), cluster.clone());
        move |action| -> Outcome {
            let (context, at, cluster) = (context.clone(), at.clone(), cluster.borrow().clone());
            Box::pin(async move { act(&context, &at, &cluster, action).await })
        }
    };
    let (router, life) = console::open(Console {
        cluster,
        act: (!read_only).then(|| Arc::new(act) as _),
        key: login.key(),
        past: None,
        // A changed Secret opens a new console.
        login: watch::channel(login).1,
        cookie: format!("borealis-{}-{}", at.namespace, at.name),
        path: format!("/{}/{}/", at.namespace, at.name),
    });
    let task = tokio::spawn(async move {
        let looks = async {
            while let Some(changed) = woken.next().await {
                if changed == at {
                    let now = Arc::new(eye.look(&context));
                    shown.send_if_modified(|old| {
                        let changed = *old != now;
                        *old = now;
                        changed
                    });
                }
            }
        };
        tokio::join!(looks, life);
    });
    (router, task.abort_handle())
}

/// Does what can be done to a cluster through Kubernetes.
async fn act(
    context: &Context,
    at: &ClusterRef,
    cluster: &Cluster,
    action: Action,
) -> Result<String, String> {
    let pods: Api<Pod> = Api::namespaced(context.client.clone(), &at.namespace);
    let delete = async |name: String, how: DeleteParams| {
        if cluster.member(&name).is_none() {
            return Err(format!("there is no {name}"));
        }
        match pods.delete(&name, &how).await {
            Ok(_) => Ok(format!("deleted the pod {name}; Kubernetes starts another")),
            Err(error) => Err(error.to_string()),
        }
    };
    match action {
        Action::Kill { name } => delete(name, DeleteParams::default().grace_period(0)).await,
        Action::Stop { name } => delete(name, DeleteParams::default()).await,
        Action::Start { name } => Ok(format!("Kubernetes starts {name} by itself")),
        Action::FailOver { to } => {
            let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
            let resource = clusters.get(&at.name).await.map_err(|error| error.to_string())?;
            let value = fresh_value(&resource, ANNOTATION_FAILOVER_TO, &to.unwrap_or_default());
            let annotations = json!({ ANNOTATION_FAILOVER_TO: value });
            let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
            match clusters.patch_metadata(&at.name, &PatchParams::default(), &patch).await {
                Ok(_) => Ok("asked the writer to hand over".to_owned()),
                Err(error) => Err(error.to_string()),
            }
        }
        Action::Realism { to } => {
            let realism = RealismSpec::of_words(to.split_whitespace())?;
            let clusters: Api<AuroraCluster> = Api::namespaced(context.client.clone(), &at.namespace);
            match clusters
                .patch(&at.name, &PatchParams::default(), &Patch::Merge(RealismSpec::patch(realism.as_ref())))
                .await
            {
                Ok(_) => Ok("changed spec.realism; the instances are told".to_owned()),
                Err(error) => Err(error.to_string()),
            }
        }
        Action::Pause { .. }
        | Action::Resume { .. }
        | Action::Cut { .. }
        | Action::Heal { .. }
        | Action::LoseDisk { .. }
        | Action::Snapshot { .. }
        | Action::Restore { .. }
        | Action::Backtrack { .. }
        | Action::Clone { .. }
        | Action::KeepMoments { .. } => Err("this cannot be done from within Kubernetes".to_owned()),
    }
}
