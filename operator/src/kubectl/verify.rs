//! `verify`: proves that a cluster's backups can be restored. The check runs in the archive's pod, which has the snapshots, the
//! history and the store's keys.

use std::process::{ExitCode, Stdio};

use clap::Args;
use crds::backup::BackupPart;
use crds::names::{ARCHIVE, ClusterName};
use serde_json::Value;

use super::client::{Failure, Kubectl, name_of, start};

/// The options of the archive that `borealis-node verify` takes as well.
const SHARED_OPTIONS: [&str; 7] = [
    "--cluster",
    "--dir",
    "--store-bucket",
    "--store-prefix",
    "--store-endpoint",
    "--store-region",
    "--store-keys",
];

#[derive(Args)]
pub(super) struct VerifyArgs {
    /// Name of the cluster.
    name: Option<String>,
    /// Verify only this snapshot.
    #[arg(long, value_name = "NAME", conflicts_with = "only")]
    snapshot: Option<String>,
    /// Verify only this: snapshots, archive or store.
    #[arg(long, value_name = "PART")]
    only: Option<BackupPart>,
    /// Which volume, where two clusters of one name have used the store.
    #[arg(long, value_name = "ID")]
    volume: Option<String>,
}

pub(super) fn verify(
    kubectl: &Kubectl,
    cluster: Option<&str>,
    args: &VerifyArgs,
) -> Result<ExitCode, Failure> {
    let cluster = kubectl.cluster(args.name.as_deref().or(cluster), None)?;
    let name = name_of(&cluster);
    let absent = || {
        Failure::State(format!(
            "{name} has no archive pod, and so no backups: set spec.backtrackWindow or spec.backup"
        ))
    };
    let pod = format!("{}-0", ClusterName::new(name).ok_or_else(absent)?.archive_set());
    let found = kubectl.ask(&["get", "pod", &pod, "--ignore-not-found", "-o", "json"])?;
    let command = serde_json::from_str(&found).ok().and_then(|pod| command(&pod, args)).ok_or_else(absent)?;
    let mut exec = kubectl.command(&["exec", &pod, "--container", ARCHIVE, "--"]);
    let ended = exec.args(command).stdin(Stdio::null()).status().map_err(start("kubectl"))?;
    match ended.code() {
        Some(0) => Ok(ExitCode::SUCCESS),
        // The status of a command line that the program does not understand.
        Some(2) => Err(Failure::State(format!(
            "the image of {pod} may be too old for `verify`: run `kubectl aurora upgrade --cluster {name}`"
        ))),
        _ => Ok(ExitCode::FAILURE),
    }
}

/// The command to run in the pod, with the directory and the store that its archive really uses.
fn command(pod: &Value, args: &VerifyArgs) -> Option<Vec<String>> {
    let container =
        pod["spec"]["containers"].as_array()?.iter().find(|container| container["name"] == ARCHIVE)?;
    let archive: Vec<&str> = container["command"].as_array()?.iter().filter_map(Value::as_str).collect();
    let mut words = vec![*archive.first()?, "--log", "warn", "verify"];
    words.extend(archive.windows(2).filter(|pair| SHARED_OPTIONS.contains(&pair[0])).flatten());
    words.extend(args.snapshot.iter().flat_map(|snapshot| ["--snapshot", snapshot]));
    words.extend(args.only.iter().flat_map(|only| ["--only", only.word()]));
    words.extend(args.volume.iter().flat_map(|volume| ["--volume", volume]));
    Some(words.into_iter().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_check_uses_the_directory_and_the_store_of_the_archive() {
        let archive = "borealis-node archive --cluster shop --mode single-master --dir /data/archive --window-seconds 60 \
                       --store-bucket own --store-keys /etc/borealis/store --store-retention-seconds 9";
        let containers = json!([{ "name": "sidecar" }, { "name": ARCHIVE, "command": archive.split(' ').collect::<Vec<_>>() }]);
        let args = VerifyArgs { name: None, snapshot: None, only: Some(BackupPart::Store), volume: None };
        assert_eq!(
            command(&json!({ "spec": { "containers": containers } }), &args)
                .expect("it has an archive")
                .join(" "),
            "borealis-node --log warn verify --cluster shop --dir /data/archive --store-bucket own --store-keys \
             /etc/borealis/store --only store"
        );
    }
}
