//! The `verify` command: checks that a cluster's backups can be restored. The check runs in the archive pod,
//! which has the snapshots, the change log and the object storage credentials.

use std::process::ExitCode;

use clap::Args;
use crds::backup::BackupLocation;
use crds::names::{ARCHIVE, ClusterName};
use serde_json::Value;

use super::client::{Kubectl, spawn_error};
use super::cluster::{cluster_name, require_not_hibernated, resolve_cluster};
use super::error::PluginError;

/// The archive's options that `borealis-node verify` also accepts.
const SHARED_OPTIONS: [&str; 7] = [
    "--cluster",
    "--dir",
    "--store-bucket",
    "--store-prefix",
    "--store-endpoint",
    "--store-region",
    "--store-keys",
];

#[derive(Args, Debug)]
pub(super) struct VerifyArgs {
    /// Name of the cluster, as an alternative to --cluster.
    #[arg(hide = true)]
    pub(super) name: Option<String>,
    /// Verify only the snapshot with this name.
    #[arg(long, value_name = "NAME", conflicts_with = "only")]
    snapshot: Option<String>,
    /// Verify only one backup location: snapshots, archive or store (object storage). Defaults to all.
    #[arg(long, value_name = "LOCATION")]
    only: Option<BackupLocation>,
    /// ID of the cluster volume to verify. Needed only if several clusters with the same name have written to
    /// the object storage location.
    #[arg(long, value_name = "ID")]
    volume: Option<String>,
}

pub(super) fn verify(
    kubectl: &Kubectl,
    cluster: Option<&str>,
    args: &VerifyArgs,
) -> Result<ExitCode, PluginError> {
    let cluster = resolve_cluster(kubectl, cluster)?;
    require_not_hibernated(&cluster)?;
    let name = cluster_name(&cluster);
    let no_archive = || PluginError::NoArchive { name: name.to_string() };
    let pod = format!("{}-0", ClusterName::new(name).ok_or_else(no_archive)?.archive_stateful_set());
    let found = kubectl.run(&["get", "pod", &pod, "--ignore-not-found", "-o", "json"])?;
    let command =
        serde_json::from_str(&found).ok().and_then(|pod| command(&pod, args)).ok_or_else(no_archive)?;
    let mut exec = kubectl.command(&["exec", &pod, "--container", ARCHIVE, "--"]);
    let finished =
        kubectl.block_on(async { tokio::time::timeout(kubectl.timeout, exec.args(command).status()).await });
    let timed_out = |_| PluginError::VerifyTimeout { seconds: kubectl.timeout.as_secs() };
    let exit_status = finished.map_err(timed_out)?.map_err(spawn_error("kubectl"))?;
    Ok(if exit_status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Builds the command to run in the pod, using the directory and the bucket that the running archive uses.
fn command(pod: &Value, args: &VerifyArgs) -> Option<Vec<String>> {
    let container =
        pod["spec"]["containers"].as_array()?.iter().find(|container| container["name"] == ARCHIVE)?;
    let archive: Vec<&str> = container["command"].as_array()?.iter().filter_map(Value::as_str).collect();
    let mut argv = vec![*archive.first()?, "--log", "warn", "verify"];
    argv.extend(archive.windows(2).filter(|pair| SHARED_OPTIONS.contains(&pair[0])).flatten());
    argv.extend(args.snapshot.iter().flat_map(|snapshot| ["--snapshot", snapshot]));
    argv.extend(args.only.iter().flat_map(|only| ["--only", only.as_str()]));
    argv.extend(args.volume.iter().flat_map(|volume| ["--volume", volume]));
    Some(argv.into_iter().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn verify_command_uses_archive_directory_and_bucket() {
        let archive = "borealis-node archive --cluster shop --mode single-master --dir /data/archive --window-seconds 60 \
                       --store-bucket own --store-keys /etc/borealis/store --store-retention-seconds 9";
        let containers = json!([{ "name": "sidecar" }, { "name": ARCHIVE, "command": archive.split(' ').collect::<Vec<_>>() }]);
        let args = VerifyArgs { name: None, snapshot: None, only: Some(BackupLocation::Store), volume: None };
        assert_eq!(
            command(&json!({ "spec": { "containers": containers } }), &args)
                .expect("it has an archive")
                .join(" "),
            "borealis-node --log warn verify --cluster shop --dir /data/archive --store-bucket own --store-keys \
             /etc/borealis/store --only store"
        );
    }
}
