//! Starts the watches through which every operator replica tracks the clusters' child objects, pods and node
//! status.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Resource;
use kube::core::{NamespaceResourceScope, PartialObjectMeta};
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::child_cache::{
    CacheWatcher, ChildKind, ObservedChild, ObservedPod, endpoint_slice_selector, observe_child, observe_pod,
    owned_objects_selector, pod_selector,
};
use crate::context::Context;
use crate::node_status::NodeWatchTarget;

/// The running watches of an operator replica.
pub(crate) struct ResourceWatches {
    context: Arc<Context>,
    tasks: JoinSet<()>,
    initial_syncs: Vec<watch::Receiver<bool>>,
}

impl ResourceWatches {
    /// Starts all watches.
    pub(crate) fn start(context: Arc<Context>) -> ResourceWatches {
        let mut watches = ResourceWatches { context, tasks: JoinSet::new(), initial_syncs: Vec::new() };
        let [sets, services, slices, budgets] = std::array::from_fn(|_| watches.register_initial_sync());
        watches.watch_children::<StatefulSet>(ChildKind::StatefulSet, sets);
        watches.watch_children::<Service>(ChildKind::Service, services);
        watches.watch_children::<EndpointSlice>(ChildKind::EndpointSlice, slices);
        watches.watch_children::<PodDisruptionBudget>(ChildKind::PodDisruptionBudget, budgets);
        // Do not wait for the Secret watch, because a role that the user manages may not allow it.
        watches.watch_children::<Secret>(ChildKind::Secret, watch::Sender::new(false));
        watches.watch_pods();
        watches
    }

    /// Waits until every required watch has completed its initial list.
    pub(crate) async fn wait_for_initial_sync(&mut self) {
        for synced in &mut self.initial_syncs {
            // Waiting fails only if the watch has stopped, which happens only on shutdown.
            let _ = synced.wait_for(|listed| *listed).await;
        }
    }

    /// Stops all watches and node status streams.
    pub(crate) async fn stop(mut self) {
        self.tasks.shutdown().await;
        self.context.nodes.stop().await;
    }

    fn watch_children<K>(&mut self, kind: ChildKind, listed: watch::Sender<bool>)
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + std::fmt::Debug
            + DeserializeOwned
            + Send
            + Sync
            + 'static,
    {
        let watcher: CacheWatcher<PartialObjectMeta<K>, ObservedChild> = CacheWatcher {
            api: self.context.api(),
            kind,
            selector: if kind == ChildKind::EndpointSlice {
                endpoint_slice_selector()
            } else {
                owned_objects_selector()
            },
            cache: self.context.children.clone(),
            notifier: self.context.notifier.clone(),
            listed,
        };
        self.tasks.spawn(async move { watcher.run(observe_child, |_, _, _| {}).await });
    }

    fn watch_pods(&mut self) {
        let watcher: CacheWatcher<Pod, ObservedPod> = CacheWatcher {
            api: self.context.api(),
            kind: ChildKind::StatefulSet,
            selector: pod_selector(),
            cache: self.context.pods.clone(),
            notifier: self.context.notifier.clone(),
            listed: self.register_initial_sync(),
        };
        let nodes = self.context.nodes.clone();
        self.tasks.spawn(async move {
            watcher
                .run(observe_pod, |cluster, old, new| {
                    if let Some(old) =
                        old.filter(|old| new.is_none_or(|new| new.uid != old.uid || !new.alive))
                    {
                        nodes.unwatch(&old.uid);
                    }
                    if let Some((pod, address)) =
                        new.filter(|pod| pod.alive).and_then(|p| Some((p, p.address?)))
                    {
                        let (uid, name) = (pod.uid.clone(), pod.name.clone());
                        nodes.watch(NodeWatchTarget { uid, name, address, cluster: cluster.clone() });
                    }
                })
                .await;
        });
    }

    fn register_initial_sync(&mut self) -> watch::Sender<bool> {
        let (listed, synced) = watch::channel(false);
        self.initial_syncs.push(synced);
        listed
    }
}
