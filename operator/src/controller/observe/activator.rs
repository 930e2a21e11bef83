//! Observes the activator of a cluster with auto-pause. The listeners are opened here, because the plan needs
//! their ports.

use crds::auto_pause::AutoPauseStage;
use crds::validate::ValidatedCluster;
use tracing::warn;

use super::ObservedCluster;
use crate::child_cache::ClusterRef;
use crate::context::Context;
use crate::controller::plan::auto_pause;

pub(super) fn observe(
    context: &Context,
    at: &ClusterRef,
    spec: &ValidatedCluster,
    observed: &mut ObservedCluster,
) {
    let storage_address = observed.storage.iter().find_map(|node| node.pod.as_ref()?.address);
    if let Some(peer) =
        storage_address.filter(|_| auto_pause::stage(spec, observed) != AutoPauseStage::Active)
        && let Err(error) =
            context.activator.listen(at, &auto_pause::endpoint_services(spec), peer, &context.notifier)
    {
        warn!(cluster = at.name, namespace = at.namespace, %error, "failed to listen for a paused cluster's connections");
    }
    observed.activator = context.activator.observe(at);
}
