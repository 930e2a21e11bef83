//! Sends server variables and promotion tiers to running instances. Most settings apply without a restart;
//! the rollout restarts instances for the others.

use std::collections::BTreeMap;

use crds::cluster::ENGINE_VERSION_PARAMETER;
use crds::conditions::EventReason;
use crds::names::Component;
use crds::validate::ValidatedCluster;
use kube::runtime::events::EventType;
use node_api::{InstanceSettings, InstanceState, SettingsUpdate};

use super::ReconcileStep;
use crate::controller::observe::{ObservedCluster, ObservedInstance};
use crate::controller::status::ClusterEvent;

/// Returns the settings that the instance with this ordinal should have.
fn desired_settings(desired: &ValidatedCluster, ordinal: u16) -> InstanceSettings {
    InstanceSettings { parameters: desired.parameters.clone(), tier: desired.tier(ordinal) }
}

/// Plans a settings update for each instance whose settings differ from the spec. Even a generation with unchanged
/// settings must be stored, or a pod from the template of an earlier generation could overwrite them.
pub(super) fn steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let generation = observed.settings_generation();
    let outdated = |instance: &ObservedInstance| {
        let settings = desired_settings(desired, instance.ordinal);
        let status = instance.live_status()?;
        let reported = status.settings.as_ref()?;
        let differs = reported.told != settings || reported.generation.as_ref() != Some(&generation);
        let accepts_settings =
            status.ready || matches!(status.state, InstanceState::Starting | InstanceState::Recovering);
        let address = instance.pod.as_ref()?.address.filter(|_| differs && accepts_settings)?;
        let tiers =
            (0..desired.instances).map(|ordinal| (desired.name.instance(ordinal), desired.tier(ordinal)));
        let settings = SettingsUpdate {
            settings,
            generation: Some(generation.clone()),
            tiers: tiers.collect(),
            ..SettingsUpdate::default()
        };
        Some(ReconcileStep::SendSettings { instance: address, settings })
    };
    observed.instances.iter().filter_map(outdated).collect()
}

/// Returns whether an instance reports that it has applied the spec's settings, as far as it can without a restart.
/// An instance that a simulated fault has stopped reports no settings, and counts as confirmed.
pub(crate) fn has_confirmed_settings(desired: &ValidatedCluster, instance: &ObservedInstance) -> bool {
    instance.live_status().is_some_and(|status| {
        status.settings.as_ref().is_none_or(|current| {
            current.told == desired_settings(desired, instance.ordinal) && !current.binary_log_pending
        })
    })
}

/// Plans a warning if a new spec takes the engine version from 8.4 back to 8.0.
pub(super) fn downgrade_warning(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> Option<ReconcileStep> {
    let is_8_4 = |parameters: &BTreeMap<String, String>| {
        parameters.get(ENGINE_VERSION_PARAMETER).is_some_and(|version| version == "8.4")
    };
    let template = observed.cache.templates.get(&Component::Instance)?;
    let is_new_spec = observed.status.observed_generation != observed.generation;
    (is_new_spec && is_8_4(&template.parameters) && !is_8_4(&desired.parameters)).then(|| {
        ReconcileStep::EmitEvent(ClusterEvent {
            kind: EventType::Warning,
            reason: EventReason::EngineDowngrade,
            message: "engineVersion goes from 8.4 back to 8.0. Borealis keeps the data, but Aurora does not allow this downgrade".to_owned(),
        })
    })
}

/// Returns whether an instance has the desired settings, or can apply them without a restart.
pub(super) fn can_apply_settings_live(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    instance: &ObservedInstance,
) -> bool {
    let Some(pod) = &instance.pod else { return true };
    match instance.live_status().and_then(|status| status.settings.as_ref()) {
        Some(current) => {
            current.told != desired_settings(desired, instance.ordinal) || current.at_restart.is_empty()
        }
        // The instance has reported no settings. If its pod is failing and was started with other parameters,
        // those may be the cause, so it needs a restart.
        None => pod.failure.is_none() || pod.parameters == accepted_parameters(desired, observed),
    }
}

/// Returns the spec's parameters without the rejected ones, which would prevent an instance from starting.
pub(crate) fn accepted_parameters(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> BTreeMap<String, String> {
    let rejected = rejected_parameters(desired, observed);
    let all = desired.parameters.clone().into_iter();
    all.filter(|(name, _)| !rejected.contains_key(name)).collect()
}

/// Returns the parameters that an instance has rejected, each with the reason.
pub(crate) fn rejected_parameters(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
) -> BTreeMap<String, String> {
    let reported = observed.instances.iter().filter_map(|instance| instance.live_status()?.settings.as_ref());
    let current = reported.filter(|settings| settings.told.parameters == desired.parameters);
    current.flat_map(|settings| settings.refused.clone()).collect()
}

#[cfg(test)]
mod tests {
    use node_api::{NodeStatus, SettingsStatus};

    use super::*;
    use crate::controller::plan::tests::{default_spec, observed_cluster};

    fn cluster_with_settings(change: impl Fn(&mut SettingsStatus)) -> ObservedCluster {
        let mut observed = observed_cluster("Wrr");
        let generation = Some(observed.settings_generation());
        for instance in &mut observed.instances {
            if let Some(NodeStatus::Instance(status)) = &mut instance.node.status {
                let told = InstanceSettings { parameters: BTreeMap::new(), tier: 1 };
                let mut current =
                    SettingsStatus { told, generation: generation.clone(), ..SettingsStatus::default() };
                change(&mut current);
                status.settings = Some(current);
            }
        }
        observed
    }

    fn with_parameter(name: &str) -> ValidatedCluster {
        let mut desired = default_spec();
        desired.parameters.insert(name.to_owned(), "300".to_owned());
        desired
    }

    fn none_needs_restart(desired: &ValidatedCluster, observed: &ObservedCluster) -> bool {
        observed.instances.iter().all(|instance| can_apply_settings_live(desired, observed, instance))
    }

    #[test]
    fn changed_parameter_is_sent_to_all_instances_without_restart() {
        let (desired, observed) = (with_parameter("max_connections"), cluster_with_settings(|_| {}));
        assert_eq!(steps(&desired, &observed).len(), 3);
        assert!(none_needs_restart(&desired, &observed));
        assert!(steps(&default_spec(), &observed).is_empty());
    }

    #[test]
    fn instance_that_stores_settings_gets_each_generation_even_while_it_starts() {
        let sent = |reported: &str, state| {
            let mut observed = cluster_with_settings(|current| current.generation = reported.parse().ok());
            (observed.owner.uid, observed.generation) = ("uid".to_owned(), 5);
            for instance in &mut observed.instances {
                let Some(NodeStatus::Instance(status)) = &mut instance.node.status else { continue };
                (status.state, status.ready) = (state, state == InstanceState::Available);
            }
            steps(&default_spec(), &observed).pop()
        };
        let Some(ReconcileStep::SendSettings { settings, .. }) = sent("uid:4", InstanceState::Starting)
        else {
            panic!("the settings are sent");
        };
        assert_eq!((settings.generation, settings.tiers.len()), ("uid:5".parse().ok(), 3));
        assert!(sent("other:9", InstanceState::Available).is_some());
        assert_eq!(sent("uid:5", InstanceState::Available), None);
        assert_eq!(sent("uid:4", InstanceState::Stopping), None);
    }

    #[test]
    fn downgrade_of_the_engine_gives_one_warning() {
        let (mut newer, mut observed) = (default_spec(), observed_cluster("Wrr"));
        newer.parameters.insert(ENGINE_VERSION_PARAMETER.to_owned(), "8.4".to_owned());
        observed.cache.templates.entry(Component::Instance).or_default();
        assert_eq!(downgrade_warning(&newer, &observed), None);
        observed.cache.templates.entry(Component::Instance).or_default().parameters =
            newer.parameters.clone();
        assert_eq!(downgrade_warning(&newer, &observed), None);
        assert!(downgrade_warning(&default_spec(), &observed).is_some());
        observed.status.observed_generation = observed.generation;
        assert_eq!(downgrade_warning(&default_spec(), &observed), None);
    }

    #[test]
    fn static_parameter_requires_restart() {
        let desired = with_parameter("port");
        let observed = cluster_with_settings(|current| {
            current.told.parameters.clone_from(&desired.parameters);
            current.at_restart.insert("port".to_owned());
        });
        assert!(steps(&desired, &observed).is_empty() && !none_needs_restart(&desired, &observed));
    }

    #[test]
    fn rejected_parameter_causes_no_restart_and_is_omitted_from_pods() {
        let desired = with_parameter("nonsense");
        let observed = cluster_with_settings(|current| {
            current.told.parameters.clone_from(&desired.parameters);
            current.refused.insert("nonsense".to_owned(), "unknown".to_owned());
        });
        assert!(
            none_needs_restart(&desired, &observed) && accepted_parameters(&desired, &observed).is_empty()
        );
    }
}
