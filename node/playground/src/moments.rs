//! Moments of the past, and snapshots of them (`docs/rfcs/0013-archive.md`).

use std::process::{Command, Stdio};

use crds::moments::When;
use node_archive::{Archive, ArchiveError, Moment};
use node_base_backup::Seed;

use crate::Error;
use crate::commands::system;
use crate::layout::{Layout, LayoutError};
use crate::manifest;
use crate::process;
use crate::snapshots::{Shelf, SnapshotError};

/// What can be reached, in sentences for people; nothing if there is no archive.
pub(crate) fn restorable(layout: &Layout) -> Result<Option<String>, Error> {
    let archive = Archive::of(&layout.archive_dir());
    if !archive.exists() {
        return Ok(None);
    }
    let spans = archive.spans().map_err(Error::Archive)?;
    let spans = spans.iter().map(|(begin, end)| format!("  from {begin} to {end}"));
    let spans: Vec<String> = spans.collect();
    Ok(Some(match spans.is_empty() {
        true => "No moment can be reached yet.".to_owned(),
        false => format!(
            "Every moment can be reached, by {} and {}:\n{}",
            layout.hint("backtrack --to TIME"),
            layout.hint("clone --at TIME --to DIR"),
            spans.join("\n")
        ),
    }))
}

/// The last moment before this one that can be reached.
pub(crate) fn find(layout: &Layout, when: When) -> Result<Moment, Error> {
    let wanted = Moment(when.milliseconds());
    match Archive::of(&layout.archive_dir()).find(wanted) {
        Ok(found) => Ok(found.mark.asked),
        Err(ArchiveError::Absent { before, after }) => Err(Error::Refused(absent(wanted, before, after))),
        Err(error @ ArchiveError::Blocked { .. }) => Err(Error::Refused(error.to_string())),
        Err(error) => Err(Error::Archive(error)),
    }
}

/// Makes a snapshot of a moment, named after it. Its name, and the moment.
pub(crate) fn rebuild(layout: &Layout, when: When) -> Result<(String, Moment), Error> {
    let (archive, moment) = (layout.archive_dir(), find(layout, when)?);
    let shelf = Shelf::of(layout);
    let (name, hidden) = shelf.begin(None, &moment.to_string().replace(':', "."))?;
    let mut rebuild = Command::new(process::own_program().map_err(system("find the program that runs"))?);
    rebuild.args(["--log", "warn", "rebuild", "--moment", &moment.0.to_string()]);
    rebuild.arg("--archive").arg(&archive).arg("--into").arg(shelf.dir().join(&hidden));
    let ended = rebuild.stdin(Stdio::null()).output().map_err(system("read the archive"))?;
    if !ended.status.success() {
        shelf.forget(&hidden)?;
        return Err(Error::Refused(String::from_utf8_lossy(&ended.stderr).trim().replacen(
            "borealis-node: ",
            "",
            1,
        )));
    }
    let record = layout.record()?.ok_or_else(|| LayoutError::Absent { path: layout.root().to_path_buf() })?;
    let (manifest, _) = manifest::read(None, Some(&record))?;
    let text = serde_json::to_string(&manifest).expect("plain data becomes JSON");
    let described = Seed::open(&shelf.dir().join(&hidden)).and_then(|mut seed| seed.describe(text));
    described.map_err(SnapshotError::from)?;
    shelf.keep(&hidden, &name)?;
    Ok((name, moment))
}

fn absent(wanted: Moment, before: Option<Moment>, after: Option<Moment>) -> String {
    match (before, after) {
        (None, None) => {
            "no moment can be reached: the manifest's spec.backtrackWindow, such as 24h, has the history kept from then on"
                .to_owned()
        }
        _ => format!("{wanted} cannot be reached: {}", node_archive::nearest(before, after)),
    }
}
