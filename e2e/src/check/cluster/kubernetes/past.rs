//! The moments of a cluster on Kubernetes.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use super::super::super::faults::{Deed, FaultKind};
use super::super::{ClusterError, Past, beside, persist, run};
use super::{Kubernetes, lacks};

/// How long another cluster may take until it serves.
const BEGINS: Duration = Duration::from_secs(180);

impl Past for Kubernetes {
    const STORAGE_FAULT: (FaultKind, Deed) = (FaultKind::KillStorage, Deed::Kill);

    fn copy(&self, number: u32, time: &str) -> Result<Kubernetes, ClusterError> {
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
        persist(BEGINS, || {
            let copy = Kubernetes::new(&self.namespace, name, self.through)?;
            copy.mended().map(|()| copy)
        })
    }

    /// Its volumes stay.
    fn remove(self) -> Result<(), ClusterError> {
        run(&mut self.kubectl(&["delete", "auroracluster", &self.cluster, "--timeout=60s"])).map(drop)
    }

    fn go_back(&self, time: &str) -> Result<(), ClusterError> {
        let mut plugin = Command::new(beside("borealis-operator")?);
        plugin.arg0("kubectl-aurora").args(["-n", &self.namespace, "backtrack", &self.cluster, "--to", time]);
        run(&mut plugin).map(drop)
    }

    /// Its machine takes no pod meanwhile.
    fn without_archive(&self, meanwhile: impl FnOnce()) -> Result<(), ClusterError> {
        let archive = format!("{}-storage-log-0", self.cluster);
        let pod = self.json(&["get", "pod", &archive])?;
        let machine = pod["spec"]["nodeName"].as_str().ok_or_else(|| lacks("the archive's machine"))?;
        run(&mut self.kubectl(&["cordon", machine]))?;
        let gone = run(&mut self.kubectl(&["delete", "pod", &archive, "--grace-period=0", "--force"]));
        if gone.is_ok() {
            meanwhile();
        }
        run(&mut self.kubectl(&["uncordon", machine])).and(gone)?;
        let words = ["wait", "--for=condition=Ready", "--timeout=5s", "pod", &archive];
        persist(super::POD_PATIENCE, || run(&mut self.kubectl(&words)).map(drop))
    }
}
