//! Propagates a changed credentials Secret to the instances, which reload the mounted files. The kubelet
//! normally updates those files within a minute or two, but does so immediately if the pod changes too.

use super::ReconcileStep;
use crate::controller::observe::ObservedCluster;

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
    use crate::controller::plan::tests::observed_cluster;

    #[test]
    fn changed_secret_refreshes_every_instance_pod() {
        let mut observed = observed_cluster("Wr-");
        assert_eq!(steps(&observed), []);
        observed.secret_changed = true;
        let refresh = |pod: &str| ReconcileStep::RefreshPod { pod: pod.to_owned() };
        assert_eq!(steps(&observed), [refresh("shop-0"), refresh("shop-1")]);
    }
}
