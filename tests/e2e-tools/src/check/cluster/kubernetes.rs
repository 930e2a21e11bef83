//! Controls a cluster on Kubernetes through `kubectl`. Pods are deleted, gracefully or by force, and
//! Kubernetes recreates them. Pauses and network partitions are not supported: a pod's processes cannot be
//! signalled from outside, and a NetworkPolicy only works if the network plugin enforces it.

mod restore;

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use super::super::faults::{ClusterTopology, FaultAction, FaultTargets, InjectedFault};
use super::{ClusterEndpoints, ClusterError, Endpoint, TestCluster, retry_until_timeout, run};

/// How long a deleted pod may take to be recreated and become ready.
const POD_READY_TIMEOUT: Duration = Duration::from_secs(90);

/// How connections from this host reach a Service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ServiceAccess {
    /// Use the Service's cluster IP. This host must be on the cluster's network.
    Service,
    /// Use a node port. The Services must be of type `NodePort`.
    Nodeport,
}

/// A cluster on Kubernetes.
pub(crate) struct KubernetesCluster {
    namespace: String,
    cluster: String,
    through: ServiceAccess,
    members: ClusterTopology,
}

impl KubernetesCluster {
    /// Reads the topology of an existing cluster.
    pub(crate) fn new(
        namespace: &str,
        cluster: &str,
        through: ServiceAccess,
    ) -> Result<KubernetesCluster, ClusterError> {
        let (namespace, cluster) = (namespace.to_owned(), cluster.to_owned());
        let mut kubernetes =
            KubernetesCluster { namespace, cluster, through, members: ClusterTopology::default() };
        let resource = kubernetes.resource()?;
        let spec = &resource["spec"];
        let count = |value: &Value, what: &str| value.as_u64().ok_or_else(|| unexpected_state(what));
        let instances = count(&spec["instances"], "spec.instances")?;
        let nodes = count(&spec["storage"]["nodes"], "spec.storage.nodes")?;
        let name = &kubernetes.cluster;
        kubernetes.members = ClusterTopology {
            instances: (0..instances).map(|ordinal| format!("{name}-{ordinal}")).collect(),
            storage: kubernetes.storage_node_zones(nodes)?,
            single_master: spec["mode"] == "SingleMaster",
        };
        Ok(kubernetes)
    }

    fn kubectl(&self, words: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        command.args(["-n", &self.namespace]).args(words);
        command
    }

    fn kubectl_json(&self, words: &[&str]) -> Result<Value, ClusterError> {
        let text = run(&mut self.kubectl(&[words, &["-o", "json"]].concat()))?;
        serde_json::from_str(&text).map_err(|_| unexpected_state("JSON"))
    }

    fn resource(&self) -> Result<Value, ClusterError> {
        self.kubectl_json(&["get", "auroracluster", &self.cluster])
    }

    /// Returns each storage node's name and the zone of the Kubernetes node that runs its pod.
    fn storage_node_zones(&self, nodes: u64) -> Result<Vec<(String, String)>, ClusterError> {
        let mut zones = BTreeMap::new();
        let kubernetes_nodes = self.kubectl_json(&["get", "nodes"])?;
        for kubernetes_node in items(&kubernetes_nodes) {
            let zone = &kubernetes_node["metadata"]["labels"]["topology.kubernetes.io/zone"];
            zones.insert(
                kubernetes_node["metadata"]["name"].to_string(),
                zone.as_str().unwrap_or("none").to_owned(),
            );
        }
        let pod = |number| {
            let name = format!("{}-storage-{number}", self.cluster);
            let pod = self.kubectl_json(&["get", "pod", &name])?;
            let zone = zones.get(&pod["spec"]["nodeName"].to_string()).cloned();
            Ok((name, zone.unwrap_or_else(|| "none".into())))
        };
        (0..nodes).map(pod).collect()
    }

    fn service_endpoint(&self, service: &str) -> Result<Endpoint, ClusterError> {
        let found = self.kubectl_json(&["get", "service", service])?;
        match self.through {
            ServiceAccess::Service => {
                let host =
                    found["spec"]["clusterIP"].as_str().ok_or_else(|| unexpected_state("clusterIP"))?;
                Ok(Endpoint { host: host.to_owned(), port: 3306 })
            }
            ServiceAccess::Nodeport => {
                let port = found["spec"]["ports"][0]["nodePort"].as_u64();
                let port = port.and_then(|port| u16::try_from(port).ok());
                let port =
                    port.ok_or_else(|| unexpected_state("a nodePort; set spec.service.type to NodePort"))?;
                let kubernetes_nodes = self.kubectl_json(&["get", "nodes"])?;
                let addresses =
                    items(&kubernetes_nodes).flat_map(|one| one["status"]["addresses"].as_array());
                let host = addresses.flatten().find(|address| address["type"] == "InternalIP");
                let host = host.and_then(|address| address["address"].as_str());
                Ok(Endpoint { host: host.ok_or_else(|| unexpected_state("InternalIP"))?.to_owned(), port })
            }
        }
    }

    fn read_admin_secret(&self, key: &str) -> Result<String, ClusterError> {
        let path = format!("{{.data.{key}}}");
        let secret = format!("{}-admin", self.cluster);
        let coded = run(&mut self.kubectl(&["get", "secret", &secret, "-o", &format!("jsonpath={path}")]))?;
        decode_base64(coded.trim()).ok_or_else(|| unexpected_state("credentials"))
    }

    fn check_ready(&self) -> Result<(), ClusterError> {
        let resource = self.resource()?;
        let conditions = resource["status"]["conditions"].as_array();
        let ready = conditions.into_iter().flatten().find(|condition| condition["type"] == "Ready");
        if ready.is_some_and(|ready| ready["status"] == "True") {
            return Ok(());
        }
        Err(unexpected_state(&format!("Ready: {}", ready.map_or("no condition".into(), Value::to_string))))
    }
}

impl TestCluster for KubernetesCluster {
    fn topology(&self) -> &ClusterTopology {
        &self.members
    }

    fn endpoints(&self) -> Result<ClusterEndpoints, ClusterError> {
        let instances =
            self.members.instances.iter().map(|name| Ok((name.clone(), self.service_endpoint(name)?)));
        let instances = instances.collect::<Result<Vec<_>, ClusterError>>()?;
        let (writers, readers) = match self.members.single_master {
            true => {
                let (cluster, reader) =
                    (format!("{}-cluster", self.cluster), format!("{}-cluster-ro", self.cluster));
                (vec![self.service_endpoint(&cluster)?], vec![self.service_endpoint(&reader)?])
            }
            false => (instances.iter().map(|(_, endpoint)| endpoint.clone()).collect(), Vec::new()),
        };
        let (user, password) = (self.read_admin_secret("username")?, self.read_admin_secret("password")?);
        Ok(ClusterEndpoints {
            user,
            password,
            database: self.read_admin_secret("database")?,
            writers,
            readers,
            instances,
        })
    }

    fn inject_fault(&self, strike: &InjectedFault) -> Result<Vec<String>, ClusterError> {
        let affected = match &strike.targets {
            FaultTargets::Named(names) => names.clone(),
            FaultTargets::PartialPartition(name, _) => name.iter().cloned().collect(),
            FaultTargets::Writer => {
                let writer = self.resource()?["status"]["writer"].as_str().map(str::to_owned);
                writer.or_else(|| self.members.instances.first().cloned()).into_iter().collect()
            }
        };
        let delete_flags: &[&str] = match strike.action {
            FaultAction::Kill => &["--grace-period=0", "--force"],
            FaultAction::Stop => &[],
            FaultAction::Pause
            | FaultAction::Partition
            | FaultAction::PartitionRefusing
            | FaultAction::PartitionOneWay
            | FaultAction::PartitionInbound
            | FaultAction::LoseDisk => {
                return Err(ClusterError::UnexpectedState {
                    what: "a way to pause or cut off a pod, or lose its disk".into(),
                });
            }
        };
        let names: Vec<&str> = affected.iter().map(String::as_str).collect();
        // Deleting a pod fails if the pod is already being replaced. That is acceptable, because the pod is
        // down either way.
        let words =
            [&["delete", "pod", "--wait=false", "--ignore-not-found"][..], &names[..], delete_flags].concat();
        run(&mut self.kubectl(&words))?;
        Ok(affected)
    }

    fn revert_fault(&self, _strike: &InjectedFault, affected: &[String]) -> Result<(), ClusterError> {
        // Kubernetes recreates the pods. Wait for them before the next fault, so that the quorum is never
        // lost for long.
        let pods: Vec<String> = affected.iter().map(|name| format!("pod/{name}")).collect();
        let pods: Vec<&str> = pods.iter().map(String::as_str).collect();
        let words = [&["wait", "--for=condition=Ready", "--timeout=5s"][..], &pods[..]].concat();
        retry_until_timeout(POD_READY_TIMEOUT, || run(&mut self.kubectl(&words)).map(drop))
    }

    fn recover(&self, timeout: Duration) -> Result<(), ClusterError> {
        retry_until_timeout(timeout, || self.check_ready()).map_err(|error| ClusterError::NotRecovered {
            seconds: timeout.as_secs(),
            state: error.to_string(),
        })
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list["items"].as_array().into_iter().flatten()
}

fn unexpected_state(what: &str) -> ClusterError {
    ClusterError::UnexpectedState { what: what.to_owned() }
}

/// Decodes standard Base64, as used for the values of a Secret.
fn decode_base64(text: &str) -> Option<String> {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let (mut bits, mut bit_count, mut bytes) = (0_u32, 0_u32, Vec::new());
    for byte in text.trim_end_matches('=').bytes() {
        let value = ALPHABET.iter().position(|letter| *letter == byte)?;
        bits = (bits << 6 | u32::try_from(value).ok()?) & 0xff_ffff;
        bit_count += 6;
        if bit_count >= 8 {
            bit_count -= 8;
            bytes.push(u8::try_from(bits >> bit_count & 0xff).ok()?);
        }
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_decoded() {
        assert_eq!(decode_base64("YWRtaW4="), Some("admin".into()));
        assert_eq!(decode_base64("YQ=="), Some("a".into()));
        assert_eq!(decode_base64("YWI="), Some("ab".into()));
        assert_eq!(decode_base64("U29tZXRoaW5nIGxvbmdlcj8+"), Some("Something longer?>".into()));
        assert_eq!(decode_base64("not base64!"), None);
    }
}
