//! Point-in-time recovery and backtrack for a cluster on Kubernetes.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use super::super::super::faults::{FaultAction, FaultKind};
use super::super::{ClusterError, RestorableCluster, retry_until_timeout, run, sibling_binary};
use super::{KubernetesCluster, unexpected_state};

/// How long a restored cluster may take to become ready.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(180);

impl RestorableCluster for KubernetesCluster {
    const STORAGE_FAULT: (FaultKind, FaultAction) = (FaultKind::KillStorage, FaultAction::Kill);

    fn restore_to_new_cluster(&self, number: u32, time: &str) -> Result<KubernetesCluster, ClusterError> {
        let name = &format!("{}-then-{number}", self.cluster);
        let spec = &self.resource()?["spec"];
        let manifest = json!({
            "apiVersion": "borealis.dev/v1alpha1",
            "kind": "AuroraCluster",
            "metadata": { "name": name },
            "spec": {
                "instances": 1,
                "storage": spec["storage"],
                "service": spec["service"],
                "bootstrap": { "pointInTime": { "cluster": self.cluster, "time": time } },
            },
        });
        let path = std::env::temp_dir().join(format!("{name}.json"));
        let write = |source| ClusterError::Write { path: path.clone(), source };
        let mut file = tempfile::NamedTempFile::new().map_err(write)?;
        file.write_all(manifest.to_string().as_bytes()).map_err(write)?;
        run(self.kubectl(&["apply", "-f"]).arg(file.path()))?;
        retry_until_timeout(RESTORE_TIMEOUT, || {
            let copy = KubernetesCluster::new(&self.namespace, name, self.through)?;
            copy.check_ready().map(|()| copy)
        })
    }

    /// Deletes the cluster but keeps its volumes.
    fn remove(self) -> Result<(), ClusterError> {
        run(&mut self.kubectl(&["delete", "auroracluster", &self.cluster, "--timeout=60s"])).map(drop)
    }

    fn backtrack(&self, time: &str) -> Result<(), ClusterError> {
        let mut plugin = Command::new(sibling_binary("borealis-operator")?);
        plugin.arg0("kubectl-aurora").args(["-n", &self.namespace, "backtrack", &self.cluster, "--to", time]);
        run(&mut plugin).map(drop)
    }

    /// Keeps the archive pod down while the action runs, by cordoning its Kubernetes node so that the pod
    /// cannot be rescheduled.
    fn with_archiver_stopped(&self, meanwhile: impl FnOnce()) -> Result<(), ClusterError> {
        let archive = format!("{}-storage-log-0", self.cluster);
        let pod = self.kubectl_json(&["get", "pod", &archive])?;
        let kubernetes_node = pod["spec"]["nodeName"]
            .as_str()
            .ok_or_else(|| unexpected_state("a Kubernetes node for the archiver's pod"))?;
        run(&mut self.kubectl(&["cordon", kubernetes_node]))?;
        let gone = run(&mut self.kubectl(&["delete", "pod", &archive, "--grace-period=0", "--force"]));
        if gone.is_ok() {
            meanwhile();
        }
        run(&mut self.kubectl(&["uncordon", kubernetes_node])).and(gone)?;
        let words = ["wait", "--for=condition=Ready", "--timeout=5s", "pod", &archive];
        retry_until_timeout(super::POD_READY_TIMEOUT, || run(&mut self.kubectl(&words)).map(drop))
    }
}
