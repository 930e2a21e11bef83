//! `backtrack` and `clone`: a cluster as it was at a moment, in place or as another one.

use std::io::Write;
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use crds::bootstrap::{BootstrapSpec, FromSnapshot, PointInTime};
use crds::cluster::{API_VERSION, AuroraCluster, AuroraClusterSpec, KIND};
use crds::conditions::Phase;
use crds::moments::{When, shown};
use crds::names::ANNOTATION_BACKTRACK_TO;
use crds::status::AuroraClusterStatus;
use kube::ResourceExt;
use serde_json::json;

use super::client::{Failure, Kubectl, name_of, say, start};
use super::status::{answers, pause};
use crate::requests::fresh_value;

/// Between two looks.
const PAUSE: Duration = Duration::from_millis(500);
/// How long the operator may take to begin.
const PATIENCE: Duration = Duration::from_secs(20);

/// Takes a cluster to a time or a snapshot, and tells how it gets there.
pub(super) fn backtrack(kubectl: &Kubectl, name: &str, to: &str) -> Result<ExitCode, Failure> {
    let (begun, told) = (Instant::now(), answers(kubectl, name, &["BacktrackRefused"])?);
    let value = fresh_value(&kubectl.cluster(Some(name), None)?, ANNOTATION_BACKTRACK_TO, to);
    let request = format!("{ANNOTATION_BACKTRACK_TO}={value}");
    kubectl.ask(&["annotate", "--overwrite", "auroraclusters.borealis.dev", name, &request])?;
    say(&format!("{name}: back to {to}. It goes on if this program is ended."));
    let (mut last, mut seen) = (String::new(), false);
    loop {
        let cluster: AuroraCluster = kubectl.read(&["get", "auroraclusters.borealis.dev", name])?;
        let asked = cluster.annotations().get(ANNOTATION_BACKTRACK_TO) == Some(&value);
        let status = cluster.status.unwrap_or_default();
        if let Some(request) = &status.requested_backtrack {
            let stage = format!("{:?}", request.stage);
            if last != stage {
                say(&format!("  {} ({:.0} s)", stage.to_lowercase(), begun.elapsed().as_secs_f64()));
                last = stage;
            }
            seen = true;
        } else if let Some(refused) =
            answers(kubectl, name, &["BacktrackRefused"])?.into_iter().find(|answer| !told.contains(answer))
        {
            return Err(Failure::State(refused.1));
        } else if seen && !asked && (is_ready(&status) || serves_without_a_node(&status)) {
            say(&format!("{name} is back, after {:.0} s", begun.elapsed().as_secs_f64()));
            for node in status.storage.nodes.iter().filter(|node| !node.voting) {
                say(&format!("  {} is missing; it is brought up to date when it returns", node.name));
            }
            return Ok(ExitCode::SUCCESS);
        }
        if !seen && begun.elapsed() > PATIENCE {
            let text =
                "the operator has not begun: does it run, and is it of a release that goes back in time?";
            return Err(Failure::State(text.to_owned()));
        }
        pause(PAUSE);
    }
}

fn serves_without_a_node(status: &AuroraClusterStatus) -> bool {
    status.incomplete_backtrack.is_some() && status.phase == Phase::Degraded.to_string()
}

fn is_ready(status: &AuroraClusterStatus) -> bool {
    status.conditions.iter().any(|one| one.condition_type == "Ready" && one.status == "True")
}

/// Makes a second cluster like the first one, with its rows.
pub(super) fn clone(
    kubectl: &Kubectl,
    source: &str,
    name: &str,
    at: Option<When>,
    snapshot: Option<String>,
) -> Result<ExitCode, Failure> {
    let source = kubectl.cluster(Some(source), None)?;
    let (cluster, time) = (name_of(&source).to_owned(), at.map(|at| shown(at.milliseconds())));
    let begins = match snapshot {
        None => {
            BootstrapSpec { point_in_time: Some(PointInTime { cluster, time }), ..BootstrapSpec::default() }
        }
        Some(name) => {
            BootstrapSpec { snapshot: Some(FromSnapshot { cluster, name, time }), ..BootstrapSpec::default() }
        }
    };
    let spec = copy(&source.spec, begins);
    let manifest =
        json!({ "apiVersion": API_VERSION, "kind": KIND, "metadata": { "name": name }, "spec": spec });
    let mut create = kubectl.command(&["create", "-f", "-"]);
    let mut create = create.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().map_err(start("kubectl"))?;
    // If it takes nothing it says why.
    let _ = create.stdin.take().expect("it is piped").write_all(manifest.to_string().as_bytes());
    let created = create.wait().map_err(start("kubectl"))?;
    if !created.success() {
        return Err(Failure::State(format!("{name} was not made: see above")));
    }
    let mut last = String::new();
    loop {
        let cluster: AuroraCluster = kubectl.read(&["get", "auroraclusters.borealis.dev", name])?;
        let status = cluster.status.unwrap_or_default();
        if is_ready(&status) {
            say(&format!("{name} is ready, and its events are off: `kubectl aurora connect -c {name}`"));
            return Ok(ExitCode::SUCCESS);
        }
        let told = status.conditions.into_iter().find(|one| one.condition_type == "Bootstrapped");
        if let Some(told) = told.filter(|told| told.message != last) {
            say(&format!("  {}", told.message));
            last = told.message;
        }
        pause(PAUSE);
    }
}

/// What is about one cluster alone is left out.
fn copy(spec: &AuroraClusterSpec, begins: BootstrapSpec) -> AuroraClusterSpec {
    AuroraClusterSpec {
        bootstrap: Some(begins),
        backup: None,
        promotion_tiers: Default::default(),
        credentials: Default::default(),
        deletion_protection: false,
        hibernated: false,
        ..spec.clone()
    }
}

#[cfg(test)]
mod tests {
    use crds::validate::validate_spec;

    use super::*;

    #[test]
    fn a_clone_is_like_its_source_but_for_what_only_that_can_have() {
        let mut spec = AuroraClusterSpec { instances: 2, deletion_protection: true, ..Default::default() };
        spec.promotion_tiers.insert("shop-1".to_owned(), 0);
        spec.credentials.secret_name = Some("mine".to_owned());
        let point_in_time = Some(PointInTime { cluster: "shop".to_owned(), time: None });
        let begins = BootstrapSpec { point_in_time, ..BootstrapSpec::default() };
        let copied = validate_spec("other", &copy(&spec, begins)).expect("it is allowed");
        assert_eq!((copied.instances, copied.secret_name.as_str()), (2, "other-admin"));
        assert_eq!(copied.parameters["event_scheduler"], "OFF");
        assert!(!copied.deletion_protection);
    }
}
