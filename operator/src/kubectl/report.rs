//! `report`: what a bug report needs, as files in an archive. Secrets are not read; parameters, logs and names of objects
//! are as they are.

use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};

use crds::names::LABEL_INSTANCE;
use serde_json::Value;

use super::client::{Failure, Kubectl, items, name_of, say, start};
use crate::children::selector_of;

pub(super) fn report(
    kubectl: &Kubectl,
    name: Option<&str>,
    output: Option<&str>,
    operator: &str,
) -> Result<ExitCode, Failure> {
    let cluster = kubectl.cluster(name, None)?;
    let name = name_of(&cluster);
    let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
    let title = format!("borealis-{name}");
    let output = output.map_or_else(|| format!("{title}.tar.gz"), str::to_owned);
    let directory = std::env::temp_dir().join(format!("{title}.{}", std::process::id()));
    let files = Files { root: directory.join(&title) };

    // The instance label alone also matches other applications of a Helm release with this name.
    let own = selector_of(name);
    let kinds = "statefulsets,services,endpointslices,poddisruptionbudgets,persistentvolumeclaims,pods";
    files.keep("versions.txt", kubectl, &["version"])?;
    files.keep("machines.txt", kubectl, &["get", "nodes", "-o", "wide", "--show-labels"])?;
    files.keep("cluster.yaml", kubectl, &["get", "auroraclusters.borealis.dev", name, "-o", "yaml"])?;
    files.keep("objects.yaml", kubectl, &["get", kinds, "-l", &own, "-o", "yaml"])?;
    let policies = format!("{LABEL_INSTANCE}={name}");
    files.keep("policies.yaml", kubectl, &["get", "networkpolicies", "-l", &policies, "-o", "yaml"])?;
    files.keep("events.txt", kubectl, &["get", "events", "--sort-by=.lastTimestamp"])?;
    for pod in pods(kubectl, &own)? {
        for page in ["v1/status", "metrics"] {
            let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}:8080/proxy/{page}");
            let file = format!("nodes/{pod}.{}", page.trim_start_matches("v1/"));
            files.keep(&file, kubectl, &["get", "--raw", &path])?;
        }
        files.logs(kubectl, &pod)?;
    }
    let system = kubectl.elsewhere(operator);
    for pod in pods(&system, "app.kubernetes.io/name=borealis-operator")? {
        files.logs(&system, &pod)?;
    }

    let packed = Command::new("tar").arg("-czf").arg(&output).arg("-C").arg(&directory).arg(&title).status();
    let packed = packed.map_err(start("tar"))?;
    // What is left of it is in the temporary directory.
    let _ = fs::remove_dir_all(&directory);
    if !packed.success() {
        return Err(Failure::State(format!("{output} could not be written: see above")));
    }
    say(&format!(
        "{output}: objects, events, logs and what the nodes say. No Secret was read; look through it before you pass it on."
    ));
    Ok(ExitCode::SUCCESS)
}

fn pods(kubectl: &Kubectl, label: &str) -> Result<Vec<String>, Failure> {
    let pods: Value = kubectl.read(&["get", "pods", "-l", label])?;
    Ok(items(&pods).filter_map(|pod| Some(pod["metadata"]["name"].as_str()?.to_owned())).collect())
}

struct Files {
    root: std::path::PathBuf,
}

impl Files {
    /// What kubectl answers, or why it does not: that may be what the report is about.
    fn keep(&self, name: &str, kubectl: &Kubectl, words: &[&str]) -> Result<(), Failure> {
        let text = kubectl.ask(words).unwrap_or_else(|error| format!("{error}\n"));
        let path = self.root.join(name);
        let failed = |source| Failure::Write { path: path.display().to_string(), source };
        fs::create_dir_all(path.parent().unwrap_or(Path::new("."))).map_err(failed)?;
        fs::write(&path, text).map_err(failed)
    }

    fn logs(&self, kubectl: &Kubectl, pod: &str) -> Result<(), Failure> {
        let words = ["logs", pod, "--all-containers", "--timestamps"];
        self.keep(&format!("logs/{pod}.log"), kubectl, &words)?;
        self.keep(&format!("logs/{pod}.previous.log"), kubectl, &[&words[..], &["--previous"]].concat())
    }
}
