//! Keeps the connection details in the generated Secrets current, and propagates a changed credentials Secret to the
//! instances.

use std::hash::{DefaultHasher, Hash, Hasher};

use crds::validate::ValidatedCluster;

use super::ReconcileStep;
use crate::child_cache::{ChildKind, ChildRef};
use crate::controller::build::connection_keys::{SecretKeys, address_keys};
use crate::controller::observe::ObservedCluster;

pub(crate) fn hash_keys(keys: &SecretKeys) -> u64 {
    let mut hasher = DefaultHasher::new();
    keys.hash(&mut hasher);
    hasher.finish()
}

/// Plans an update of each generated Secret that has changed, or whose addresses have, since its last update.
pub(super) fn key_steps(desired: &ValidatedCluster, observed: &ObservedCluster) -> Vec<ReconcileStep> {
    let generated = desired.setup.users.iter().filter(|user| user.password_secret_key_ref.is_none());
    let users = generated.map(|user| (user.generated_secret_name(&observed.owner.name), Some(user)));
    let all = std::iter::once((desired.secret_name.clone(), None)).chain(users);
    // Applications keep the host names that they had before a switchover.
    let mut public = desired.clone();
    public.name = observed.role.inherited_name.clone().unwrap_or(public.name);
    let steps = all.filter_map(|(name, user)| {
        let secret = ChildRef { kind: ChildKind::Secret, name };
        let version = observed.children.get(&secret).filter(|_| observed.owns(&secret))?.version.clone();
        let addresses = address_keys(&public, &observed.owner.namespace, &observed.cluster_domain, user);
        let is_current = observed.applied.get(&secret) == Some(&(hash_keys(&addresses), version));
        (!is_current).then_some(ReconcileStep::UpdateSecretKeys { secret, addresses })
    });
    steps.collect()
}

/// The instances reload the mounted files. The kubelet normally updates those within a minute or two, but does so
/// immediately if the pod changes too.
pub(super) fn steps(observed: &ObservedCluster) -> Vec<ReconcileStep> {
    if !observed.secret_changed {
        return vec![];
    }
    let running =
        observed.instances.iter().filter(|instance| instance.pod.as_ref().is_some_and(|pod| pod.alive));
    running.map(|instance| ReconcileStep::RefreshPod { pod: instance.name.clone() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::child_cache::ObservedChild;
    use crate::controller::plan::tests::{default_spec, observed_cluster};

    #[test]
    fn keys_are_updated_once_and_only_in_a_generated_secret() {
        let mut observed = observed_cluster("Wrr");
        let admin = ChildRef { kind: ChildKind::Secret, name: "shop-admin".to_owned() };
        observed.children.insert(admin.clone(), ObservedChild::default());
        assert_eq!(key_steps(&default_spec(), &observed), []);
        observed.children.get_mut(&admin).unwrap().owner = Some(observed.owner.uid.clone());
        let planned = key_steps(&default_spec(), &observed);
        let [ReconcileStep::UpdateSecretKeys { addresses, .. }] = &planned[..] else { panic!("{planned:?}") };
        observed.applied.insert(admin, (hash_keys(addresses), Default::default()));
        assert_eq!(key_steps(&default_spec(), &observed), []);
    }

    #[test]
    fn changed_secret_refreshes_every_instance_pod() {
        let mut observed = observed_cluster("Wr-");
        assert_eq!(steps(&observed), []);
        observed.secret_changed = true;
        let refresh = |pod: &str| ReconcileStep::RefreshPod { pod: pod.to_owned() };
        assert_eq!(steps(&observed), [refresh("shop-0"), refresh("shop-1")]);
    }
}
