//! `snapshot` and `snapshots`: a cluster as it was, kept by name.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crds::cluster::AuroraCluster;
use crds::names::{ANNOTATION_DELETE_SNAPSHOT, ANNOTATION_SNAPSHOT};
use crds::status::{AuroraClusterStatus, SnapshotSummary};

use super::client::{Failure, Kubectl, say};
use super::status::{pause, table};
use crate::requests::fresh_value;

/// Between two looks.
const PAUSE: Duration = Duration::from_millis(500);
/// How long the operator may take to begin, and to be in trouble that may pass.
const PATIENCE: Duration = Duration::from_secs(30);

fn read(kubectl: &Kubectl, cluster: &str) -> Result<AuroraCluster, Failure> {
    kubectl.read(&["get", "auroraclusters.borealis.dev", cluster])
}

fn status(kubectl: &Kubectl, cluster: &str) -> Result<AuroraClusterStatus, Failure> {
    Ok(read(kubectl, cluster)?.status.unwrap_or_default())
}

fn find<'a>(status: &'a AuroraClusterStatus, name: &str) -> Option<&'a SnapshotSummary> {
    status.snapshots.iter().find(|snapshot| snapshot.name == name)
}

fn annotate(kubectl: &Kubectl, cluster: &str, annotation: &str) -> Result<(), Failure> {
    kubectl.ask(&["annotate", "--overwrite", "auroraclusters.borealis.dev", cluster, annotation]).map(drop)
}

/// Looks until something is there. If it does not come the condition says why.
fn wait<T>(
    kubectl: &Kubectl,
    cluster: &str,
    look: impl Fn(&AuroraClusterStatus) -> Option<T>,
) -> Result<T, Failure> {
    let mut since = Instant::now();
    loop {
        let status = status(kubectl, cluster)?;
        if let Some(found) = look(&status) {
            return Ok(found);
        }
        let told = status.conditions.into_iter().find(|one| one.condition_type == "Snapshots");
        // A large one takes its time.
        if told.as_ref().is_some_and(|told| told.reason == "SnapshotInTheMaking") {
            since = Instant::now();
        }
        if since.elapsed() > PATIENCE {
            let silent = || {
                "the operator says nothing: does it run, and is it of a release that keeps snapshots?"
                    .to_owned()
            };
            return Err(Failure::State(told.map_or_else(silent, |told| told.message)));
        }
        pause(PAUSE);
    }
}

pub(super) fn make(kubectl: &Kubectl, cluster: &str, name: &str) -> Result<ExitCode, Failure> {
    let there = read(kubectl, cluster)?;
    if there.status.as_ref().is_some_and(|status| find(status, name).is_some()) {
        return Err(Failure::State(format!("{cluster} has a snapshot {name} already: choose another name")));
    }
    let asked = there.metadata.annotations.as_ref().and_then(|all| all.get(ANNOTATION_SNAPSHOT));
    if asked.is_some_and(|asked| asked == name) {
        // One of that name was made and deleted, and would not be made again.
        annotate(kubectl, cluster, &format!("{ANNOTATION_SNAPSHOT}-"))?;
        wait(kubectl, cluster, |status| status.snapshot_made.is_none().then_some(()))?;
    }
    annotate(kubectl, cluster, &format!("{ANNOTATION_SNAPSHOT}={name}"))?;
    let made = wait(kubectl, cluster, |status| find(status, name).cloned())?;
    say(&format!("{name} is a snapshot of {cluster}, {}, with everything up to {}", made.size, made.time));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn list(kubectl: &Kubectl, cluster: &str) -> Result<ExitCode, Failure> {
    let snapshots = status(kubectl, cluster)?.snapshots;
    if snapshots.is_empty() {
        say(&format!("{cluster} has no snapshots: `kubectl aurora snapshot {cluster} NAME` makes one"));
        return Ok(ExitCode::SUCCESS);
    }
    let mut rows = vec![["snapshot", "time", "size"].map(str::to_owned)];
    rows.extend(snapshots.into_iter().map(|one| [one.name, one.time, one.size]));
    say(&table(&rows).join("\n"));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn delete(kubectl: &Kubectl, cluster: &str, name: &str) -> Result<ExitCode, Failure> {
    if find(&status(kubectl, cluster)?, name).is_none() {
        return Err(Failure::State(format!("{cluster} has no snapshot {name}")));
    }
    let value = fresh_value(&read(kubectl, cluster)?, ANNOTATION_DELETE_SNAPSHOT, name);
    annotate(kubectl, cluster, &format!("{ANNOTATION_DELETE_SNAPSHOT}={value}"))?;
    wait(kubectl, cluster, |status| find(status, name).is_none().then_some(()))?;
    say(&format!("{name} is deleted"));
    Ok(ExitCode::SUCCESS)
}
