//! What `snapshot`, `snapshots`, `clone` and `restore` do on the command line, and how `up` begins from a snapshot.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use crds::moments::When;
use crds::validate::ValidatedCluster;
use node_base_backup::Seed;

use crate::Error;
use crate::args::{BacktrackArgs, CloneArgs, SnapshotsArgs};
use crate::commands::{order, say, system};
use crate::control::{Answer, Order};
use crate::layout::{Layout, LayoutError, UNPACKED, hint};
use crate::moments;
use crate::process;
use crate::snapshots::{self, Shelf, SnapshotError, size};
use crate::status::for_shell;

/// Makes a seed in the empty directory `into` with only the live rows of the seed in `from`, or says why it cannot.
pub type Export = fn(from: &Path, into: &Path) -> Result<(), String>;

/// Makes a snapshot, and a file of it if one is named; without a name only that.
pub(crate) fn snapshot(
    layout: &Layout,
    name: Option<String>,
    output: Option<&Path>,
    export: Export,
) -> Result<(), Error> {
    if let Some(path) = output.filter(|path| path.exists()) {
        return Err(SnapshotError::FileTaken(path.to_owned()).into());
    }
    let hidden = name.is_none() && output.is_some();
    let name = make(layout, name, hidden)?;
    let shelf = Shelf::of(layout);
    let seed = Seed::open(&shelf.dir().join(&name)).map_err(SnapshotError::from)?;
    let Some(path) = output else {
        let (bytes, restore) = (size(seed.about().bytes()), layout.hint(&format!("restore {name}")));
        say(&format!("{name} is a snapshot of {bytes}. Go back to it with {restore}."));
        return Ok(());
    };
    let written = write_file(&shelf, &seed, path, export);
    if hidden {
        shelf.forget(&name)?;
    }
    written
}

/// Writes the live rows of a snapshot into a new file.
fn write_file(shelf: &Shelf, seed: &Seed, path: &Path, export: Export) -> Result<(), Error> {
    if path.exists() {
        return Err(SnapshotError::FileTaken(path.to_owned()).into());
    }
    let (_, hidden) = shelf.begin(None, ".export")?;
    let dir = shelf.dir().join(&hidden);
    let packed = export(seed.dir(), &dir).map_err(Error::Refused).and_then(|()| {
        let live = Seed::open(&dir).map_err(SnapshotError::from)?;
        snapshots::pack(&live, path)?;
        Ok(size(live.about().bytes()))
    });
    shelf.forget(&hidden)?;
    let up = hint(Path::new("NEW_DIR"), &format!("up --seed {}", for_shell(&path.to_string_lossy())));
    say(&format!("{} is written, {}: {up} begins from it.", path.display(), packed?));
    Ok(())
}

/// Has the running cluster make a snapshot. Its name.
fn make(layout: &Layout, name: Option<String>, hidden: bool) -> Result<String, Error> {
    match order(layout, &Order::Snapshot { name, hidden })? {
        Answer::Done(name) => Ok(name),
        Answer::Status(_) | Answer::Refused(_) => Err(Error::Refused("it was answered otherwise".into())),
    }
}

/// Lists snapshots, or does something with one.
pub(crate) fn snapshots(layout: &Layout, args: &SnapshotsArgs, export: Export) -> Result<(), Error> {
    let shelf = Shelf::of(layout);
    let Some(name) = &args.name else {
        say(&shelf.table()?);
        moments::restorable(layout)?.iter().for_each(|text| say(text));
        return Ok(());
    };
    if args.delete {
        // A damaged one as well.
        if let Err(error @ SnapshotError::Unknown { .. }) = shelf.find(name) {
            return Err(error.into());
        }
        shelf.forget(name)?;
        say(&format!("{name} is removed."));
        return Ok(());
    }
    let seed = shelf.find(name)?;
    match &args.output {
        Some(path) => write_file(&shelf, &seed, path, export)?,
        None => say(&format!("{name} is in {}, {}.", seed.dir().display(), size(seed.about().bytes()))),
    }
    Ok(())
}

/// Starts a second cluster beside the first one.
pub(crate) fn clone(layout: &Layout, args: &CloneArgs) -> Result<(), Error> {
    let began = Instant::now();
    let shelf = Shelf::of(layout);
    let to = Layout::of(Some(&args.to))?;
    if to.record()?.is_some() {
        return Err(LayoutError::Used { path: to.root().to_path_buf() }.into());
    }
    let held = to.prepare()?;
    let (seed, hidden) = match &args.snapshot {
        Some(name) => (shelf.find(name)?, None),
        // It is made for the clone only.
        None => {
            let name = match args.at {
                Some(when) => moments::rebuild(layout, when)?.0,
                None => make(layout, None, true)?,
            };
            (Seed::open(&shelf.dir().join(&name)).map_err(SnapshotError::from)?, Some(name))
        }
    };
    // Applications change the port and nothing else.
    to.take_password(layout)?;
    drop(held);
    let mut up = Command::new(process::own_program().map_err(system("find the program that runs"))?);
    up.args(["playground", "up", "--detach", "--data-dir"]).arg(to.root()).arg("--seed").arg(seed.dir());
    up.args(args.file.iter().flat_map(|file| ["--file".as_ref(), file.as_os_str()]));
    up.args(args.port.iter().flat_map(|port| ["--port".to_owned(), port.to_string()]));
    // The supervisor has just verified a snapshot of the present.
    up.args((args.snapshot.is_none() && args.at.is_none()).then_some("--trusted"));
    let ended = up.status().map_err(system("start the clone"));
    if let Some(name) = &hidden {
        shelf.forget(name)?;
    }
    match ended? {
        status if status.success() => {
            let (source, seconds) = (layout.root().display(), began.elapsed().as_secs_f64());
            say(&format!("A clone of the cluster in {source}, after {seconds:.1} s. Its events are off."));
            Ok(())
        }
        _ => Err(Error::Refused("the clone did not start, for the reason above".to_owned())),
    }
}

/// Takes the running cluster to another moment.
pub(crate) fn backtrack(layout: &Layout, args: &BacktrackArgs) -> Result<(), Error> {
    // Nothing is read in vain.
    order(layout, &Order::Status)?;
    let when = args.to.or(args.ago).expect("the command line asks for one");
    if let Answer::Done(text) = go_back(layout, when, args.going.force)? {
        say(&text);
    }
    Ok(())
}

/// Takes a running cluster to another moment.
pub(crate) fn go_back(layout: &Layout, when: When, force: bool) -> Result<Answer, Error> {
    let (name, moment) = moments::rebuild(layout, when)?;
    let answered = verify_and_restore(layout, &name, moment.to_string(), force);
    Shelf::of(layout).forget(&name)?;
    answered
}

/// Takes the running cluster back.
pub(crate) fn restore(layout: &Layout, name: &str, force: bool) -> Result<(), Error> {
    if let Answer::Done(text) = verify_and_restore(layout, name, name.to_owned(), force)? {
        say(&text);
    }
    Ok(())
}

/// Reads the whole snapshot before anything stops, and outside the supervisor, which refuses other orders during a restore.
fn verify_and_restore(layout: &Layout, name: &str, called: String, force: bool) -> Result<Answer, Error> {
    Shelf::of(layout).find(name)?.verify().map_err(SnapshotError::from)?;
    order(layout, &Order::Restore { name: name.to_owned(), called, force })
}

/// Gives every disk of a new cluster the snapshot: a directory, or a file. It replaces what an interrupted attempt has left.
pub(crate) fn begin_from(
    path: &Path,
    trusted: bool,
    layout: &Layout,
    cluster: &ValidatedCluster,
) -> Result<(), Error> {
    if layout.has_volume()? {
        return Err(LayoutError::Used { path: layout.root().to_path_buf() }.into());
    }
    let unpacked: PathBuf = layout.root().join(UNPACKED);
    let place = || -> Result<(), SnapshotError> {
        let seed = match path.is_dir() {
            true => Seed::open(path)?,
            false => Seed::unpack(path, &unpacked)?,
        };
        if path.is_dir() && !trusted {
            seed.verify()?;
        }
        let names: Vec<String> = (0..cluster.storage_nodes).map(|id| cluster.name.storage_node(id)).collect();
        layout.replace_disks(&seed, &names)
    };
    let placed = place();
    let _ = std::fs::remove_dir_all(&unpacked);
    Ok(placed?)
}
