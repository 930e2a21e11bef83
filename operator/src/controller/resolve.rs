//! Resolves a validated spec against the observed state: fills in the values that the operator chooses, and
//! accounts for a bootstrap or backtrack in progress. This step does no I/O and modifies neither input.

use crds::setup::SetupSpec;
use crds::tls::NodeTlsMode;
use crds::validate::ValidatedCluster;

use super::build::ObservedBuildInputs;
use super::observe::ObservedCluster;
use super::plan::bootstrap::{BootstrapState, bootstrap_state};
use super::plan::{auto_pause, backtrack, image, node_tls};
use super::status::setup::is_initialized;
use super::volume_snapshots::SourceVolumeSnapshot;

/// The state toward which one reconciliation moves a cluster.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DesiredCluster {
    /// The effective spec. Its image and TLS mode are always set. During a backtrack it is marked as
    /// hibernated, so that no instance runs.
    pub(crate) spec: ValidatedCluster,
    pub(crate) bootstrap: BootstrapState,
    pub(crate) pinned: ObservedBuildInputs,
}

pub(crate) fn resolve(
    spec: &ValidatedCluster,
    observed: &ObservedCluster,
    operator_image: &str,
) -> DesiredCluster {
    let backtrack_stage = backtrack::active_backtrack(observed).map(|request| request.stage);
    let mut spec = with_defaults(spec, observed, operator_image);
    spec.hibernated |= backtrack_stage.is_some();
    let bootstrap = bootstrap_state(&spec, observed);
    let initial_disks = match &bootstrap {
        BootstrapState::InitializeDisks(disks) => Some(disks.clone()),
        _ => None,
    };
    let pinned = ObservedBuildInputs {
        workloads: observed.workloads.clone(),
        settings_generation: Some(observed.settings_generation()),
        backtrack_stage,
        // Endpoints are closed only from the start, so a cluster that has served, in any release, keeps serving.
        awaits_setup: spec.setup != SetupSpec::default()
            && !is_initialized(&observed.status)
            && !observed.role.suspends_setup()
            && observed.awaits_setup().unwrap_or(true),
        auto_pause: auto_pause::stage(&spec, observed),
        bootstrap: backtrack::disk_bootstrap(&spec, observed).or(initial_disks),
        storage_fence: backtrack::backtrack_selector_label(&spec, observed),
        restoring: bootstrap.is_restoring(&spec),
        snapshot: match &observed.source_volume_snapshot {
            Some(SourceVolumeSnapshot::Restored(snapshot)) => snapshot.clone(),
            _ => None,
        },
    };
    DesiredCluster { spec, bootstrap, pinned }
}

/// Returns whether the resolved spec will use TLS between nodes, so that their certificates must be observed.
pub(super) fn uses_node_tls(
    spec: &ValidatedCluster,
    observed: &ObservedCluster,
    operator_image: &str,
) -> bool {
    with_defaults(spec, observed, operator_image).between_nodes != Some(NodeTlsMode::Disabled)
}

/// Returns a copy of the spec with the image and the TLS mode that the operator chooses.
fn with_defaults(
    spec: &ValidatedCluster,
    observed: &ObservedCluster,
    operator_image: &str,
) -> ValidatedCluster {
    let mut resolved = spec.clone();
    resolved.image = Some(image::choose_image(spec, observed, operator_image));
    // The TLS mode depends on the chosen image.
    resolved.between_nodes = Some(node_tls::choose_tls_mode(&resolved, observed, operator_image));
    resolved
}

#[cfg(test)]
mod tests {
    use crds::status::{BacktrackStage, RequestedBacktrack};

    use super::*;
    use crate::controller::build::tests::shop;
    use crate::controller::plan::tests::{IMAGE, observed_cluster, set_awaits_setup};

    #[test]
    fn existing_cluster_keeps_its_image_and_tls_mode() {
        let desired = resolve(&shop(|_| {}), &observed_cluster("Wrr"), "example.org/borealis:9");
        assert_eq!(desired.spec.image.as_deref(), Some(IMAGE));
        assert_eq!(desired.spec.between_nodes, Some(NodeTlsMode::Disabled));
    }

    #[test]
    fn only_a_new_cluster_closes_its_endpoints_until_the_setup_is_complete() {
        let desired = shop(|spec| spec.users = serde_json::from_str(r#"[{"name": "web"}]"#).unwrap());
        let is_closed = |observed: &ObservedCluster| resolve(&desired, observed, IMAGE).pinned.awaits_setup;
        let mut observed = observed_cluster("Wrr");
        assert!(is_closed(&observed) && !resolve(&shop(|_| {}), &observed, IMAGE).pinned.awaits_setup);
        set_awaits_setup(&mut observed, false);
        assert!(!is_closed(&observed), "an earlier release has created the cluster");
        set_awaits_setup(&mut observed, true);
        assert!(is_closed(&observed));
        observed.status.conditions =
            serde_json::from_str(r#"[{"type": "Initialized", "status": "True"}]"#).unwrap();
        assert!(!is_closed(&observed));
    }

    #[test]
    fn backtrack_stops_instances_after_preparing_and_replaces_disks_in_its_last_stage() {
        let resolve_at = |stage| {
            let mut observed = observed_cluster("Wrr");
            let (to, since) = ("monday".to_owned(), observed.now.to_string());
            observed.status.requested_backtrack = Some(RequestedBacktrack { to, moment: 1, stage, since });
            let desired = resolve(&shop(|_| {}), &observed, IMAGE);
            (
                desired.spec.hibernated,
                desired.pinned.storage_fence.is_some(),
                desired.pinned.bootstrap.is_some(),
            )
        };
        assert_eq!(resolve_at(BacktrackStage::Preparing), (false, false, false));
        assert_eq!(resolve_at(BacktrackStage::Stopping), (true, false, false));
        assert_eq!(resolve_at(BacktrackStage::Replacing), (true, true, false));
        assert_eq!(resolve_at(BacktrackStage::Beginning), (true, false, true));
    }
}
