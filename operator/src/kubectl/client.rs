//! Runs `kubectl` on behalf of the plugin, and enforces the command's timeout.

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use crds::cluster::AuroraCluster;
use node_api::NodeStatus;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::runtime::Handle;
use tokio::time;

use super::args::GlobalOptions;
use super::error::PluginError;

/// The name of the `AuroraCluster` resource type in kubectl commands.
pub(super) const CLUSTERS: &str = "auroraclusters.borealis.dev";
/// How long one kubectl request may take. The limit leaves time for an interactive login.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Prints a line to stdout, ignoring errors such as a closed pipe.
pub(super) fn print_line(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

pub(super) fn print_error(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Prints a value as indented JSON.
pub(super) fn print_json(value: &Value) {
    print_line(&format!("{value:#}"));
}

/// Runs `kubectl` with a fixed kubeconfig file, context and namespace.
#[derive(Clone)]
pub(super) struct Kubectl {
    namespace: Option<String>,
    context: Option<String>,
    kubeconfig: Option<PathBuf>,
    /// The value of `--timeout`.
    pub(super) timeout: Duration,
    started_at: Instant,
    runtime: Handle,
}

impl Kubectl {
    pub(super) fn new(options: &GlobalOptions, runtime: Handle) -> Kubectl {
        Kubectl {
            namespace: options.namespace.clone(),
            context: options.context.clone(),
            kubeconfig: options.kubeconfig.clone(),
            timeout: if options.timeout.is_zero() { Duration::MAX } else { options.timeout },
            started_at: Instant::now(),
            runtime,
        }
    }

    /// Returns a client for another namespace in the same context.
    pub(super) fn with_namespace(&self, namespace: &str) -> Kubectl {
        Kubectl { namespace: Some(namespace.to_owned()), ..self.clone() }
    }

    /// Returns a kubectl command whose process is killed when its handle is dropped.
    pub(super) fn command(&self, args: &[&str]) -> Command {
        self.with_options(Command::new("kubectl"), args)
    }

    /// Returns a command that runs this plugin again, with the same options.
    pub(super) fn plugin_command(&self, args: &[&str]) -> io::Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg0(super::PLUGIN_NAME);
        Ok(self.with_options(command, args))
    }

    fn with_options(&self, mut command: Command, args: &[&str]) -> Command {
        command.args(self.namespace.iter().map(|namespace| format!("--namespace={namespace}")));
        command.args(self.context.iter().map(|context| format!("--context={context}")));
        if let Some(path) = &self.kubeconfig {
            command.arg("--kubeconfig").arg(path);
        }
        command.args(args).stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    pub(super) fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(future)
    }

    /// Runs a future that waits for `kubectl VERB`, and fails if the future takes too long. kubectl's own
    /// `--request-timeout` is not used, because that flag disables the in-cluster configuration.
    pub(super) async fn limit_request<T>(
        &self,
        verb: &str,
        request: impl Future<Output = Result<T, PluginError>>,
    ) -> Result<T, PluginError> {
        let timeout = self.timeout.min(REQUEST_TIMEOUT);
        let timed_out = |_| PluginError::RequestTimeout { verb: verb.to_owned(), seconds: timeout.as_secs() };
        time::timeout(timeout, request).await.map_err(timed_out)?
    }

    /// Runs `kubectl` with `input` on its stdin, and returns its stdout.
    ///
    /// # Errors
    ///
    /// Fails if `kubectl` cannot be started or times out, or with its stderr if it exits unsuccessfully.
    pub(super) async fn request(&self, args: &[&str], input: &str) -> Result<String, PluginError> {
        let mut command = self.command(args);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let output = self.limit_request(args[0], async {
            let mut child = command.spawn().map_err(spawn_error("kubectl"))?;
            // If the write fails, kubectl has exited, and its stderr has the reason.
            let _ = child.stdin.take().expect("stdin is piped").write_all(input.as_bytes()).await;
            child.wait_with_output().await.map_err(spawn_error("kubectl"))
        });
        let output = output.await?;
        if !output.status.success() {
            return Err(kubectl_error(&output.stderr));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs `kubectl` and returns its stdout.
    pub(super) fn run(&self, args: &[&str]) -> Result<String, PluginError> {
        self.block_on(self.request(args, ""))
    }

    /// Passes a manifest to `kubectl create` or `kubectl apply`.
    pub(super) fn submit(&self, verb: &str, manifest: &Value) -> Result<(), PluginError> {
        self.block_on(self.request(&[verb, "-f", "-"], &manifest.to_string())).map(drop)
    }

    pub(super) fn get_json<T: DeserializeOwned>(&self, args: &[&str]) -> Result<T, PluginError> {
        serde_json::from_str(&self.run(&[args, &["-o", "json"]].concat())?)
            .map_err(PluginError::InvalidOutput)
    }

    pub(super) fn get_cluster(&self, name: &str) -> Result<AuroraCluster, PluginError> {
        self.get_json(&["get", CLUSTERS, name])
    }

    /// Lists the clusters in the namespace.
    pub(super) fn list_clusters(&self) -> Result<Vec<AuroraCluster>, PluginError> {
        #[derive(serde::Deserialize)]
        struct List {
            items: Vec<AuroraCluster>,
        }
        Ok(self.get_json::<List>(&["get", CLUSTERS])?.items)
    }

    /// Sets an annotation of a cluster (`KEY=VALUE`) or removes one (`KEY-`).
    pub(super) fn annotate(&self, cluster: &str, annotation: &str) -> Result<(), PluginError> {
        self.run(&["annotate", "--overwrite", CLUSTERS, cluster, annotation]).map(drop)
    }

    /// Removes the annotation of a request that has failed, so that the operator does not carry out the
    /// request later. Leaves the annotation unchanged if another request has replaced `value`.
    pub(super) fn withdraw_request(&self, cluster: &str, key: &str, value: &str) -> Result<(), PluginError> {
        let annotations = self.get_cluster(cluster)?.metadata.annotations.unwrap_or_default();
        if annotations.get(key).is_some_and(|current| current == value) {
            self.annotate(cluster, &format!("{key}-"))?;
        }
        Ok(())
    }

    /// Waits before the next check of an operation's progress.
    ///
    /// # Errors
    ///
    /// Fails if the command's timeout has expired. `operation` is the subject of the error message.
    pub(super) fn wait_before_next_poll(&self, operation: &str) -> Result<(), PluginError> {
        if self.started_at.elapsed() >= self.timeout {
            let (operation, seconds) = (operation.to_owned(), self.timeout.as_secs());
            return Err(PluginError::OperationTimeout { operation, seconds });
        }
        self.sleep(POLL_INTERVAL);
        Ok(())
    }

    /// Asks a pod for its status, through the API server's proxy.
    pub(super) fn node_status(&self, cluster: &AuroraCluster, pod: &str) -> Result<NodeStatus, PluginError> {
        let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
        let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}:8080/proxy/v1/status");
        serde_json::from_str(&self.run(&["get", "--raw", &path, "--request-timeout=5s"])?)
            .map_err(PluginError::InvalidOutput)
    }

    pub(super) fn sleep(&self, length: Duration) {
        self.block_on(async { time::sleep(length).await });
    }
}

pub(super) fn spawn_error(program: &str) -> impl FnOnce(io::Error) -> PluginError {
    let program = program.to_owned();
    move |source| PluginError::Spawn { program, source }
}

/// Converts the stderr of a failed kubectl command into an error.
pub(super) fn kubectl_error(stderr: &[u8]) -> PluginError {
    let stderr = String::from_utf8_lossy(stderr);
    PluginError::KubectlFailed { stderr: stderr.trim().trim_start_matches("error: ").to_owned() }
}

/// Returns the items of a Kubernetes list object.
pub(super) fn list_items(list: &Value) -> impl Iterator<Item = &Value> {
    list["items"].as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::super::args::PluginArgs;
    use super::*;

    #[tokio::test]
    async fn another_namespace_keeps_the_context_and_kubeconfig() {
        let line = "kubectl-aurora status -n prod --context kind --kubeconfig config";
        let options = PluginArgs::parse_normalized(line.split(' ')).unwrap().options;
        let command = Kubectl::new(&options, Handle::current()).with_namespace("ops").command(&["get"]);
        let args: Vec<_> = command.as_std().get_args().collect();
        assert_eq!(args, ["--namespace=ops", "--context=kind", "--kubeconfig", "config", "get"]);
    }
}
