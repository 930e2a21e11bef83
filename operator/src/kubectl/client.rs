//! Runs `kubectl` on behalf of the plugin.

use std::io::{self, BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crds::cluster::AuroraCluster;
use crds::names::ClusterName;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::error::PluginError;

/// Prints a line to stdout, ignoring errors such as a closed pipe.
pub(crate) fn print_line(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

pub(crate) fn print_error(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Prints a value as indented JSON.
pub(crate) fn print_json(value: &Value) {
    print_line(&format!("{value:#}"));
}

/// Runs `kubectl` with a fixed kubeconfig file, context and namespace.
#[derive(Clone)]
pub(crate) struct Kubectl {
    namespace: Option<String>,
    context: Option<String>,
    kubeconfig: Option<PathBuf>,
}

impl Kubectl {
    pub(crate) fn new(
        namespace: Option<String>,
        context: Option<String>,
        kubeconfig: Option<PathBuf>,
    ) -> Kubectl {
        Kubectl { namespace, context, kubeconfig }
    }

    /// Returns a client for another namespace in the same context.
    pub(crate) fn with_namespace(&self, namespace: &str) -> Kubectl {
        Kubectl { namespace: Some(namespace.to_owned()), ..self.clone() }
    }

    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        command.args(self.namespace.iter().map(|namespace| format!("--namespace={namespace}")));
        command.args(self.context.iter().map(|context| format!("--context={context}")));
        if let Some(path) = &self.kubeconfig {
            command.arg("--kubeconfig").arg(path);
        }
        command.args(args);
        command
    }

    /// Runs `kubectl` and returns its stdout.
    ///
    /// # Errors
    ///
    /// Fails if `kubectl` cannot be started, or with its stderr if it exits unsuccessfully.
    pub(crate) fn run(&self, args: &[&str]) -> Result<String, PluginError> {
        let output = self.command(args).stdin(Stdio::null()).output().map_err(spawn_error("kubectl"))?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(PluginError::KubectlFailed { stderr: stderr.trim_start_matches("error: ").to_owned() })
    }

    pub(crate) fn get_json<T: DeserializeOwned>(&self, args: &[&str]) -> Result<T, PluginError> {
        serde_json::from_str(&self.run(&[args, &["-o", "json"]].concat())?)
            .map_err(PluginError::InvalidOutput)
    }

    /// Lists the clusters in the namespace.
    pub(crate) fn list_clusters(&self) -> Result<Vec<AuroraCluster>, PluginError> {
        #[derive(serde::Deserialize)]
        struct List {
            items: Vec<AuroraCluster>,
        }
        Ok(self.get_json::<List>(&["get", "auroraclusters.borealis.dev"])?.items)
    }

    /// Returns the named cluster, or else the cluster that `pod` belongs to, or else the only cluster in the
    /// namespace.
    pub(crate) fn resolve_cluster(
        &self,
        name: Option<&str>,
        pod: Option<&str>,
    ) -> Result<AuroraCluster, PluginError> {
        if let Some(name) = name {
            return self.get_json(&["get", "auroraclusters.borealis.dev", name]);
        }
        let mut clusters = self.list_clusters()?;
        if let Some(pod) = pod {
            clusters.retain(|cluster| is_pod_of_cluster(cluster_name(cluster), pod));
        }
        match (clusters.len(), pod) {
            (1, _) => Ok(clusters.remove(0)),
            (0, Some(pod)) => Err(PluginError::UnknownPod { pod: pod.to_owned() }),
            (0, None) => Err(PluginError::NoCluster),
            _ => Err(PluginError::AmbiguousCluster(
                clusters.iter().map(cluster_name).collect::<Vec<_>>().join(", "),
            )),
        }
    }

    /// Forwards the local `port`, or a free port if it is 0, to port `remote` of the object `to`.
    pub(crate) fn port_forward(&self, to: &str, port: u16, remote: u16) -> Result<PortForward, PluginError> {
        let local = if port == 0 { String::new() } else { port.to_string() };
        let mut command = self.command(&["port-forward", to, &format!("{local}:{remote}")]);
        let mut child =
            command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().map_err(spawn_error("kubectl"))?;
        let mut lines = BufReader::new(child.stdout.take().expect("stdout is piped")).lines();
        let port = lines.find_map(|line| parse_forwarded_port(&line.ok()?));
        // Keep draining stdout: kubectl logs every connection and would block on a full pipe.
        std::thread::spawn(move || lines.for_each(drop));
        let forward = PortForward { child, port: port.unwrap_or_default() };
        if port.is_none() {
            return Err(PluginError::PortForward { to: to.to_owned() });
        }
        Ok(forward)
    }
}

/// A running `kubectl port-forward`, which is killed on drop.
pub(crate) struct PortForward {
    child: Child,
    pub(crate) port: u16,
}

impl PortForward {
    /// Blocks until kubectl exits or the user interrupts it.
    pub(crate) fn wait(mut self) {
        let _ = self.child.wait();
    }
}

impl Drop for PortForward {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub(crate) fn spawn_error(program: &str) -> impl FnOnce(io::Error) -> PluginError {
    let program = program.to_owned();
    move |source| PluginError::Spawn { program, source }
}

pub(crate) fn cluster_name(cluster: &AuroraCluster) -> &str {
    cluster.metadata.name.as_deref().unwrap_or_default()
}

/// Returns whether `pod` is the name of one of the cluster's instances or storage nodes.
pub(crate) fn is_pod_of_cluster(cluster: &str, pod: &str) -> bool {
    let Some(name) = ClusterName::new(cluster) else { return false };
    name.ordinal_of(pod).is_some() || (0..6).any(|id| name.storage_node(id) == pod)
}

/// Returns the administrator's user name and password, and the database name.
pub(crate) fn read_credentials(
    kubectl: &Kubectl,
    cluster: &AuroraCluster,
) -> Result<[String; 3], PluginError> {
    let status = cluster.status.clone().unwrap_or_default();
    let secret: k8s_openapi::api::core::v1::Secret =
        kubectl.get_json(&["get", "secret", &status.credentials_secret])?;
    let value = |key: &str| {
        let value = secret.data.as_ref().and_then(|data| data.get(key));
        value.and_then(|value| String::from_utf8(value.0.clone()).ok()).unwrap_or_default()
    };
    Ok([value("username"), value("password"), cluster.spec.database.clone()])
}

/// Parses the local port from a line such as `Forwarding from 127.0.0.1:40123 -> 3306`.
fn parse_forwarded_port(line: &str) -> Option<u16> {
    line.strip_prefix("Forwarding from 127.0.0.1:")?.split(' ').next()?.parse().ok()
}

/// Returns the items of a Kubernetes list object.
pub(crate) fn list_items(list: &Value) -> impl Iterator<Item = &Value> {
    list["items"].as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_namespace_keeps_the_context_and_kubeconfig() {
        let kubectl = Kubectl::new(Some("prod".into()), Some("kind".into()), Some("config".into()));
        let command = kubectl.with_namespace("ops").command(&["get"]);
        let args: Vec<_> = command.get_args().collect();
        assert_eq!(args, ["--namespace=ops", "--context=kind", "--kubeconfig", "config", "get"]);
    }

    #[test]
    fn forwarded_port_is_parsed() {
        assert_eq!(parse_forwarded_port("Forwarding from 127.0.0.1:40123 -> 3306"), Some(40123));
        assert_eq!(parse_forwarded_port("Forwarding from [::1]:40123 -> 3306"), None);
    }

    #[test]
    fn pod_name_identifies_its_cluster() {
        assert!(is_pod_of_cluster("shop", "shop-0") && is_pod_of_cluster("shop", "shop-storage-5"));
        assert!(!is_pod_of_cluster("shop", "shop-storage-6") && !is_pod_of_cluster("shop", "shop-other-0"));
    }
}
