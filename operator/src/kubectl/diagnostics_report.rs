//! The `report` command: collects diagnostics for a bug report into a tar archive. Secrets are not read, but
//! parameters, logs and object names are not redacted.

use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};

use crds::names::LABEL_INSTANCE;
use serde_json::Value;

use super::client::{CLUSTERS, Kubectl, list_items, print_line, spawn_error};
use super::cluster::{cluster_name, resolve_cluster};
use super::error::PluginError;
use crate::child_cache::cluster_selector;

pub(super) fn write_report(
    kubectl: &Kubectl,
    name: Option<&str>,
    output: Option<&str>,
    operator: &str,
) -> Result<ExitCode, PluginError> {
    let cluster = resolve_cluster(kubectl, name)?;
    let name = cluster_name(&cluster);
    let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
    let title = format!("borealis-{name}");
    let output = output.map_or_else(|| format!("{title}.tar.gz"), str::to_owned);
    let directory = std::env::temp_dir().join(format!("{title}.{}", std::process::id()));
    let files = ReportFiles { root: directory.join(&title) };

    // Select by more than `app.kubernetes.io/instance`, because that label also matches other applications of
    // a Helm release with the cluster's name.
    let selector = cluster_selector(name);
    let kinds = "statefulsets,services,endpointslices,poddisruptionbudgets,persistentvolumeclaims,pods";
    files.save_output("versions.txt", kubectl, &["version"])?;
    files.save_output("machines.txt", kubectl, &["get", "nodes", "-o", "wide", "--show-labels"])?;
    files.save_output("cluster.yaml", kubectl, &["get", CLUSTERS, name, "-o", "yaml"])?;
    files.save_output("objects.yaml", kubectl, &["get", kinds, "-l", &selector, "-o", "yaml"])?;
    let policies = format!("{LABEL_INSTANCE}={name}");
    files.save_output(
        "policies.yaml",
        kubectl,
        &["get", "networkpolicies", "-l", &policies, "-o", "yaml"],
    )?;
    files.save_output("events.txt", kubectl, &["get", "events", "--sort-by=.lastTimestamp"])?;
    for pod in list_pod_names(kubectl, &selector)? {
        for page in ["v1/status", "metrics"] {
            let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}:8080/proxy/{page}");
            let file = format!("nodes/{pod}.{}", page.trim_start_matches("v1/"));
            files.save_output(&file, kubectl, &["get", "--raw", &path])?;
        }
        files.save_logs(kubectl, &pod)?;
    }
    let system = kubectl.with_namespace(operator);
    for pod in list_pod_names(&system, "app.kubernetes.io/name=borealis-operator")? {
        files.save_logs(&system, &pod)?;
    }

    let packed = Command::new("tar").arg("-czf").arg(&output).arg("-C").arg(&directory).arg(&title).status();
    let packed = packed.map_err(spawn_error("tar"))?;
    // A failed cleanup only leaves files in the temporary directory.
    let _ = fs::remove_dir_all(&directory);
    if !packed.success() {
        return Err(PluginError::WriteReport { output: output.to_string() });
    }
    print_line(&format!(
        "Wrote {output} with objects, events, logs, node status and metrics. No Secrets were read, but review the file before you share it."
    ));
    Ok(ExitCode::SUCCESS)
}

fn list_pod_names(kubectl: &Kubectl, label: &str) -> Result<Vec<String>, PluginError> {
    let pods: Value = kubectl.get_json(&["get", "pods", "-l", label])?;
    Ok(list_items(&pods).filter_map(|pod| Some(pod["metadata"]["name"].as_str()?.to_owned())).collect())
}

struct ReportFiles {
    root: std::path::PathBuf,
}

impl ReportFiles {
    /// Saves the output of a kubectl command, or its error, which may be just as relevant to the report.
    fn save_output(&self, name: &str, kubectl: &Kubectl, args: &[&str]) -> Result<(), PluginError> {
        let text = kubectl.run(args).unwrap_or_else(|error| format!("{error}\n"));
        let path = self.root.join(name);
        let failed = |source| PluginError::Write { path: path.display().to_string(), source };
        fs::create_dir_all(path.parent().unwrap_or(Path::new("."))).map_err(failed)?;
        fs::write(&path, text).map_err(failed)
    }

    fn save_logs(&self, kubectl: &Kubectl, pod: &str) -> Result<(), PluginError> {
        let args = ["logs", pod, "--all-containers", "--timestamps"];
        self.save_output(&format!("logs/{pod}.log"), kubectl, &args)?;
        self.save_output(&format!("logs/{pod}.previous.log"), kubectl, &[&args[..], &["--previous"]].concat())
    }
}
