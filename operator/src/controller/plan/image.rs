//! Chooses the image for a cluster's pods. If the spec has none, the operator writes one into it, so that
//! upgrading the operator does not upgrade the clusters. With automatic upgrades, it writes its own image
//! during the maintenance window.

use crds::conditions::EventReason;
use crds::validate::ValidatedCluster;
use kube::runtime::events::EventType;
use serde_json::json;

use super::ReconcileStep;
use crate::controller::field_managers::is_image_owned;
use crate::controller::observe::ObservedCluster;
use crate::controller::status::ClusterEvent;

/// Returns the image that the cluster should run.
pub(crate) fn choose_image(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    operator_image: &str,
) -> String {
    let in_maintenance_window =
        desired.auto_upgrade.is_some_and(|window| window.contains(observed.now.as_second()));
    let named = desired.image.as_deref();
    // Keep the image of existing pods, whichever operator version created them.
    let existing =
        observed.workloads.instances.current_image().or(observed.workloads.storage.current_image());
    named.or(existing).filter(|_| !in_maintenance_window).unwrap_or(operator_image).to_owned()
}

/// Plans a patch that writes the image in `desired` to the cluster's spec, if the spec has a different one.
pub(super) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let Some(image) = desired.image.as_ref().filter(|image| observed.image.as_ref() != Some(image)) else {
        return vec![];
    };
    // A manifest that still names the old image must get a conflict, and not undo an automatic upgrade.
    let set = match is_image_owned(observed) {
        true => ReconcileStep::OverrideSpec(json!({ "image": image })),
        false => ReconcileStep::PatchSpec(json!({ "image": image })),
    };
    let Some(old) = &observed.image else { return vec![set] };
    let text = format!("starting an automatic upgrade from {old} to {image} in the maintenance window");
    vec![
        set,
        ReconcileStep::EmitEvent(ClusterEvent {
            kind: EventType::Normal,
            reason: EventReason::AutoUpgrade,
            message: text,
        }),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::build::ExistingWorkloads;
    use crate::controller::build::tests::shop;
    use crate::controller::field_managers::tests::entry;
    use crate::controller::plan::tests::{IMAGE, default_spec, observed_cluster};

    const OPERATOR_IMAGE: &str = "example.org/borealis:9";

    #[test]
    fn new_cluster_gets_operator_image_and_existing_one_keeps_its_own() {
        let mut observed = observed_cluster("Wrr");
        assert_eq!(choose_image(&shop(|_| {}), &observed, OPERATOR_IMAGE), IMAGE);
        observed.workloads = ExistingWorkloads::default();
        assert_eq!(choose_image(&shop(|_| {}), &observed, OPERATOR_IMAGE), OPERATOR_IMAGE);
        assert_eq!(choose_image(&default_spec(), &observed, OPERATOR_IMAGE), IMAGE);
    }

    #[test]
    fn auto_upgrade_keeps_owning_an_image_that_a_user_had_set() {
        let keeps_ownership = |manager| {
            let mut observed = observed_cluster("Wrr");
            observed.managed_fields = vec![entry(manager, &json!({ "f:spec": { "f:image": {} } }))];
            let desired = shop(|spec| spec.image = Some(OPERATOR_IMAGE.to_owned()));
            matches!(steps(&desired, &observed)[0], ReconcileStep::OverrideSpec(_))
        };
        assert_eq!(["helm", "unknown"].map(keeps_ownership), [true, false]);
    }

    #[test]
    fn auto_upgrade_happens_in_maintenance_window() {
        // The tests' current time is a Tuesday, 22:13 UTC.
        let output = |window: &str| {
            let mut desired = shop(|spec| {
                spec.image = Some(IMAGE.to_owned());
                (spec.maintenance.window, spec.maintenance.auto_upgrade) = (Some(window.to_owned()), true);
            });
            let observed = observed_cluster("Wrr");
            desired.image = Some(choose_image(&desired, &observed, OPERATOR_IMAGE));
            steps(&desired, &observed).len()
        };
        assert_eq!((output("tue:22:00-tue:23:00"), output("tue:23:00-wed:01:00")), (2, 0));
    }
}
