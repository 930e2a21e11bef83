//! Follows a cluster's EndpointSlices, which list the pods that each endpoint routes to. kube-proxy reads the
//! same objects, so a forwarded port moves at the same time as the Service.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Stdio;
use std::time::Duration;

use crds::names::LABEL_COMPONENT;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::watch;
use tokio::time;

use super::client::{Kubectl, list_items, spawn_error};
use super::error::PluginError;
use crate::child_cache::cluster_selector;

/// The delay before a watch that has ended is started again.
const RESTART_DELAY: Duration = Duration::from_millis(500);

/// A pod that an endpoint routes to. The UID distinguishes the pod from a replacement with the same name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BackendPod {
    pub(super) name: String,
    uid: String,
}

/// The ready pods of a cluster's endpoints.
#[derive(Clone, Debug, Default)]
pub(super) struct EndpointRoutes {
    /// The Service and the ready pods of each EndpointSlice, by the name of the slice.
    slices: BTreeMap<String, (String, Vec<BackendPod>)>,
    /// The EndpointSlices that point to the activator of a paused cluster. Each has the name of its Service.
    paused: BTreeSet<String>,
}

impl EndpointRoutes {
    /// Returns the pods that a Service routes to.
    pub(super) fn backends(&self, service: &str) -> Vec<BackendPod> {
        let slices = self.slices.values().filter(|(owner, _)| owner == service);
        slices.flat_map(|(_, pods)| pods).cloned().collect()
    }

    /// Returns the pods that any endpoint routes to.
    pub(super) fn all_backends(&self) -> BTreeSet<BackendPod> {
        self.slices.values().flat_map(|(_, pods)| pods).cloned().collect()
    }

    /// Returns whether a Service has no pod because of auto-pause.
    pub(super) fn is_paused(&self, service: &str) -> bool {
        self.paused.contains(service) && self.backends(service).is_empty()
    }

    fn insert(&mut self, slice: &Value) {
        let name = text(&slice["metadata"]["name"]);
        match slice["endpoints"][0].as_object().is_some_and(|first| !first.contains_key("targetRef")) {
            true => self.paused.insert(name.clone()),
            false => self.paused.remove(&name),
        };
        let endpoints = slice["endpoints"].as_array().into_iter().flatten();
        let ready = endpoints.filter(|endpoint| endpoint["conditions"]["ready"] != false);
        // The activator of a paused cluster has no `targetRef`.
        let pods = ready.map(|endpoint| &endpoint["targetRef"]).filter(|pod| !pod.is_null());
        let pods = pods.map(|pod| BackendPod { name: text(&pod["name"]), uid: text(&pod["uid"]) });
        let service = text(&slice["metadata"]["labels"]["kubernetes.io/service-name"]);
        self.slices.insert(name, (service, pods.collect()));
    }

    fn apply_event(&mut self, event: &Value) {
        match event["type"].as_str() {
            Some("ADDED" | "MODIFIED") => self.insert(&event["object"]),
            Some("DELETED") => {
                let name = text(&event["object"]["metadata"]["name"]);
                self.slices.remove(&name);
                self.paused.remove(&name);
            }
            _ => {}
        }
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Reads the routes of a cluster's endpoints, and keeps them up to date in a background task.
pub(super) async fn follow_routes(
    kubectl: &Kubectl,
    cluster: &str,
) -> Result<watch::Receiver<EndpointRoutes>, PluginError> {
    // Only the headless Services, which are not endpoints for clients, have a component label.
    let selector = format!("{},!{LABEL_COMPONENT}", cluster_selector(cluster));
    let (routes, receiver) = watch::channel(list_routes(kubectl, &selector).await?);
    let kubectl = kubectl.clone();
    tokio::spawn(async move {
        // The API server ends every watch after some time. While the API server is unreachable, the last known
        // routes stay in effect.
        loop {
            let _ = watch_routes(&kubectl, &selector, &routes).await;
            time::sleep(RESTART_DELAY).await;
            if let Ok(current) = list_routes(&kubectl, &selector).await {
                routes.send_replace(current);
            }
        }
    });
    Ok(receiver)
}

async fn list_routes(kubectl: &Kubectl, selector: &str) -> Result<EndpointRoutes, PluginError> {
    let list = kubectl.request(&["get", "endpointslices", "-l", selector, "-o", "json"], "").await?;
    let list = serde_json::from_str(&list).map_err(PluginError::InvalidOutput)?;
    let mut routes = EndpointRoutes::default();
    list_items(&list).for_each(|slice| routes.insert(slice));
    Ok(routes)
}

async fn watch_routes(
    kubectl: &Kubectl,
    selector: &str,
    routes: &watch::Sender<EndpointRoutes>,
) -> Result<(), PluginError> {
    let args = ["get", "endpointslices", "--watch", "--output-watch-events", "-l", selector, "-o", "json"];
    let child = kubectl.command(&args).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
    let mut child = child.map_err(spawn_error("kubectl"))?;
    // kubectl prints each watch event on one line.
    let mut lines = BufReader::new(child.stdout.take().expect("stdout is piped")).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let event = serde_json::from_str(&line).map_err(PluginError::InvalidOutput)?;
        routes.send_modify(|routes| routes.apply_event(&event));
    }
    Ok(())
}
