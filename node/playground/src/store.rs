//! The store that has a copy of the history: how processes are told where it is, and how a cluster begins from it.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Args;
use crds::backup::Backup;
use crds::moments::When;
use crds::validate::ValidatedCluster;
use node_archive::Moment;

use crate::Error;
use crate::clusters;
use crate::commands::{say, system};
use crate::layout::Layout;
use crate::process;

/// Where what has come from the store is until the disks have it.
const RECOVERED: &str = "recovered";
/// A file in the archive's directory that makes a drill stay one across restarts.
const DRILL: &str = "drill";

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct StoreArgs {
    /// Begins a new cluster with what the store has that its manifest names (spec.backup): everything up to the last moment there.
    #[arg(long, conflicts_with = "seed")]
    pub(crate) from_store: bool,
    /// Everything up to this moment: 2026-12-24T08:30:00Z, or 5m for five minutes ago.
    #[arg(long, value_name = "TIME", requires = "from_store")]
    pub(crate) at: Option<When>,
    /// A snapshot that the store has.
    #[arg(long, value_name = "NAME", requires = "from_store", conflicts_with = "at")]
    pub(crate) snapshot: Option<String>,
    /// Which volume, where two clusters of one name have used the store.
    #[arg(long, value_name = "ID", requires = "from_store")]
    pub(crate) volume: Option<String>,
    /// Restores only to try the backup: this cluster never writes to the store.
    #[arg(long, requires = "from_store")]
    pub(crate) drill: bool,
    /// Makes this cluster the owner of the backup prefix at once. The cluster that owned it stops writing there.
    #[arg(long, conflicts_with = "drill")]
    pub(crate) take_over_store: bool,
    /// A file with lines for AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, for the store that the manifest names. Without it they
    /// are in the environment.
    #[arg(long, value_name = "FILE", env = "BOREALIS_STORE_KEYS")]
    pub(crate) store_keys: Option<PathBuf>,
}

/// What a process is told of the store.
pub(crate) fn words(backup: &Backup, keys: Option<&Path>) -> Vec<OsString> {
    let keys = keys.into_iter().flat_map(|keys| ["--store-keys".into(), keys.into()]);
    backup.s3.arguments().into_iter().map(OsString::from).chain(keys).collect()
}

/// The flag that tells the archive process whether it may write to the store.
pub(crate) fn access(args: &StoreArgs, layout: &Layout) -> Option<&'static str> {
    if args.take_over_store {
        // If the file stays, the cluster is a drill again at its next start, and its status says so.
        let _ = mark_drill(layout, false);
        return Some("--store-take-over");
    }
    layout.archive_dir().join(DRILL).exists().then_some("--store-drill")
}

fn mark_drill(layout: &Layout, drill: bool) -> io::Result<()> {
    let (dir, path) = (layout.archive_dir(), layout.archive_dir().join(DRILL));
    if drill {
        std::fs::create_dir_all(&dir)?;
        File::create(path)?.sync_all()?;
        return File::open(dir)?.sync_all();
    }
    if path.exists() { std::fs::remove_file(path) } else { Ok(()) }
}

/// Gives every disk of a new cluster what the store has.
pub(crate) fn begin(args: &StoreArgs, layout: &Layout, cluster: &ValidatedCluster) -> Result<(), Error> {
    let Some(backup) = &cluster.backup else {
        let text = "the manifest does not say where the store is: name it under spec.backup.store, and the file with -f";
        return Err(Error::Refused(text.to_owned()));
    };
    let into = layout.root().join(RECOVERED);
    let begun = recover(args, backup, cluster.name.as_str(), &into).and_then(|moment| {
        mark_drill(layout, args.drill).map_err(system("record whether this is a drill"))?;
        clusters::begin_from(&into, true, layout, cluster)?;
        say(&format!("It begins with everything that there was at {moment}."));
        match (args.drill, args.take_over_store) {
            (true, _) => say("This is a drill: the cluster never writes to the store."),
            (false, true) => say("Backups resume now."),
            (false, false) => say(&format!(
                "Backups resume once the original cluster is gone and has been silent for five minutes: see {}. To only try a \
                 backup, pass --drill.",
                layout.hint("status")
            )),
        }
        if cluster.parameters.get("event_scheduler").is_none_or(|value| value == "OFF") {
            say("Events are off, also after restarts. To run them, set the parameter event_scheduler to ON in the manifest.");
        }
        Ok(())
    });
    let _ = std::fs::remove_dir_all(&into);
    begun
}

fn recover(args: &StoreArgs, backup: &Backup, cluster: &str, into: &Path) -> Result<Moment, Error> {
    // What is left of a start that was broken off.
    let _ = std::fs::remove_dir_all(into);
    std::fs::create_dir(into).map_err(system("make room for what comes from the store"))?;
    let mut command = Command::new(process::own_program().map_err(system("find the program that runs"))?);
    command.args(["--log", "warn", "recover", "--cluster", cluster]).arg("--into").arg(into);
    command.args(words(backup, args.store_keys.as_deref()));
    command.args(args.at.iter().flat_map(|at| ["--moment".to_owned(), at.milliseconds().to_string()]));
    command.args(args.snapshot.iter().flat_map(|name| ["--snapshot", name]));
    command.args(args.volume.iter().flat_map(|volume| ["--volume", volume]));
    let ended = command.stdin(Stdio::null()).output().map_err(system("read the store"))?;
    let said = |text: &[u8]| String::from_utf8_lossy(text).trim().to_owned();
    match said(&ended.stdout).parse() {
        Ok(moment) if ended.status.success() => {
            said(&ended.stderr).lines().for_each(say);
            Ok(Moment(moment))
        }
        // It says its name, as this program does.
        _ => Err(Error::Refused(said(&ended.stderr).replacen("borealis-node: ", "", 1))),
    }
}
