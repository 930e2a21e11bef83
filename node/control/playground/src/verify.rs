//! The `verify` command, which checks that the playground's backups can be restored. The cluster does not
//! need to be running.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Args;
use crds::backup::BackupLocation;

use crate::commands::system_error;
use crate::data_dir::DataDir;
use crate::snapshots::{SnapshotDir, SnapshotError};
use crate::{PlaygroundError, manifest, process};

#[derive(Args, Debug)]
pub(crate) struct VerifyArgs {
    /// Verify only this snapshot: a name, or a file written by `snapshot --export`.
    #[arg(value_name = "SNAPSHOT", conflicts_with = "only")]
    snapshot: Option<String>,
    /// Verify only one kind of backup: snapshots, archive or store.
    #[arg(long, value_name = "PART")]
    only: Option<BackupLocation>,
    /// Manifest that names the object store. Default: the manifest of the cluster in the data directory.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    file: Option<PathBuf>,
    /// ID of the cluster volume to verify, if several clusters of the same name have used the object store.
    #[arg(long, value_name = "ID")]
    volume: Option<String>,
    /// File that sets AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, one per line. Default: the standard AWS
    /// credential chain.
    #[arg(long, value_name = "FILE", env = "BOREALIS_STORE_KEYS")]
    store_keys: Option<PathBuf>,
}

pub(crate) fn verify(layout: &DataDir, args: &VerifyArgs) -> Result<(), PlaygroundError> {
    let (manifest, origin) = manifest::read(args.file.as_deref(), layout.record()?.as_ref())?;
    let cluster = manifest::validate_for_playground(manifest, origin)?.cluster;
    let mut command =
        Command::new(process::current_binary().map_err(system_error("locate the borealis-node binary"))?);
    command.args(["--log", "warn", "verify", "--cluster", cluster.name.as_str()]);
    command.arg("--dir").arg(layout.archive_dir()).arg("--snapshots").arg(layout.snapshots_dir());
    if let Some(snapshot) = &args.snapshot {
        command.arg("--snapshot").arg(locate_snapshot(layout, snapshot)?);
    }
    for (_, path) in SnapshotDir::new(layout).inherited()? {
        command.arg("--inherited-snapshot").arg(path);
    }
    command.args(args.only.iter().flat_map(|only| ["--only", only.as_str()]));
    command.args(args.volume.iter().flat_map(|volume| ["--volume", volume]));
    command.args(
        cluster.backup.iter().flat_map(|backup| backup.s3.bucket_options(args.store_keys.clone()).build()),
    );
    let output = command
        .stdin(Stdio::null())
        .stdout(Stdio::inherit())
        .output()
        .map_err(system_error("verify the backups"))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(PlaygroundError::Rejected(String::from_utf8_lossy(&output.stderr).trim().replacen(
            "borealis-node: ",
            "",
            1,
        ))),
    }
}

/// Returns the name of one of the cluster's own snapshots, or the absolute path of another one or of an exported file.
fn locate_snapshot(layout: &DataDir, snapshot: &str) -> Result<PathBuf, PlaygroundError> {
    match SnapshotDir::new(layout).locate(snapshot) {
        Err(SnapshotError::NotFound { .. }) if Path::new(snapshot).exists() => {
            std::path::absolute(snapshot).map_err(system_error("find the snapshot"))
        }
        Err(error) => Err(error.into()),
        Ok(path) => Ok(path.strip_prefix(layout.snapshots_dir()).unwrap_or(&path).to_owned()),
    }
}
