//! `verify`: proves that the playground's backups can be restored. The cluster need not run.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Args;
use crds::backup::BackupPart;

use crate::commands::system;
use crate::layout::Layout;
use crate::snapshots::{Shelf, SnapshotError};
use crate::{Error, manifest, process, store};

#[derive(Args, Debug)]
pub(crate) struct VerifyArgs {
    /// Verifies only this snapshot: a name, or a file of `snapshot --output`.
    #[arg(value_name = "SNAPSHOT", conflicts_with = "only")]
    snapshot: Option<String>,
    /// Verifies only this: snapshots, archive or store.
    #[arg(long, value_name = "PART")]
    only: Option<BackupPart>,
    /// The manifest that names the store. Without it, that of the cluster in the data directory.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    file: Option<PathBuf>,
    /// Which volume, where two clusters of one name have used the store.
    #[arg(long, value_name = "ID")]
    volume: Option<String>,
    /// A file with lines for AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Without it they are in the environment.
    #[arg(long, value_name = "FILE", env = "BOREALIS_STORE_KEYS")]
    store_keys: Option<PathBuf>,
}

pub(crate) fn verify(layout: &Layout, args: &VerifyArgs) -> Result<(), Error> {
    let (manifest, origin) = manifest::read(args.file.as_deref(), layout.record()?.as_ref())?;
    let cluster = manifest::accept(manifest, origin)?.cluster;
    let mut command = Command::new(process::own_program().map_err(system("find the program that runs"))?);
    command.args(["--log", "warn", "verify", "--cluster", cluster.name.as_str()]);
    command.arg("--dir").arg(layout.archive_dir()).arg("--snapshots").arg(layout.snapshots_dir());
    if let Some(snapshot) = &args.snapshot {
        command.arg("--snapshot").arg(locate(layout, snapshot)?);
    }
    command.args(args.only.iter().flat_map(|only| ["--only", only.word()]));
    command.args(args.volume.iter().flat_map(|volume| ["--volume", volume]));
    command.args(cluster.backup.iter().flat_map(|backup| store::words(backup, args.store_keys.as_deref())));
    let ended = command
        .stdin(Stdio::null())
        .stdout(Stdio::inherit())
        .output()
        .map_err(system("verify the backups"))?;
    match ended.status.success() {
        true => Ok(()),
        false => Err(Error::Refused(String::from_utf8_lossy(&ended.stderr).trim().replacen(
            "borealis-node: ",
            "",
            1,
        ))),
    }
}

/// The name of a snapshot in the data directory, or the absolute path of an exported one.
fn locate(layout: &Layout, snapshot: &str) -> Result<PathBuf, Error> {
    match Shelf::of(layout).find(snapshot) {
        Err(SnapshotError::Unknown { .. }) if Path::new(snapshot).exists() => {
            std::path::absolute(snapshot).map_err(system("find the snapshot"))
        }
        Err(error @ SnapshotError::Unknown { .. }) => Err(error.into()),
        // A damaged one is reported by the verification.
        Ok(_) | Err(_) => Ok(snapshot.into()),
    }
}
