//! Records row store damage durably and stops the node.
//!
//! A wrong checksum, or a row store that is older than the accept log assumes, means that this disk has lost
//! rows. The peers still have them, and the accept log with all promises is intact. The node therefore writes
//! a marker file and exits. While the marker exists, the node does not vote and its log is left untouched.
//! After the rows have been copied from a peer, [`clear_damage_marker`] removes the marker.
//!
//! Individual rows that differ from the majority of storage nodes are repaired in place by `scrub`.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::disk::{self, ignore_not_found};
use crate::node_context::StorageContext;
use crate::reads::error_chain;
use crate::rows::RowStoreError;

/// The damage marker file, next to the row store's directory.
const MARKER_FILE: &str = "rows.damaged";

/// Marks the row store as damaged and stops the node, which exits with `reason` in its error.
pub(crate) fn mark_damaged_and_stop(shared: &StorageContext, reason: String) {
    {
        let mut damage = shared.damage.lock();
        if damage.is_some() {
            return;
        }
        *damage = Some(reason.clone());
    }
    tracing::error!(%reason, "this storage node's data files are damaged; the node is stopping and accepts no writes until it has been rebuilt from the other storage nodes");
    if let Err(error) = write_damage_marker(&shared.config.data_dir, &reason) {
        // A failure to write the marker file is only logged: the node stops anyway, and the next start
        // detects the damage again.
        tracing::error!(%error, "failed to write the file that marks this storage node's data as damaged");
    }
    shared.stop.cancel();
}

/// Calls [`mark_damaged_and_stop`] if the error indicates damage.
pub(crate) fn stop_if_damaged(shared: &StorageContext, error: &RowStoreError) {
    if error.is_corruption() {
        mark_damaged_and_stop(shared, error_chain(error));
    }
}

/// Durably writes the damage marker into the data directory.
pub(crate) fn write_damage_marker(dir: &Path, reason: &str) -> io::Result<()> {
    let mut file = File::create(dir.join(MARKER_FILE))?;
    file.write_all(reason.as_bytes())?;
    node_os::file::sync_all(&file)?;
    disk::sync_dir(dir)
}

/// Returns the reason stored in the damage marker, if there is one.
pub(crate) fn read_damage_marker(dir: &Path) -> io::Result<Option<String>> {
    let reason = disk::read_if_exists(&dir.join(MARKER_FILE)).map_err(|error| error.source)?;
    Ok(reason.map(|reason| String::from_utf8_lossy(&reason).into_owned()))
}

/// Durably removes the damage marker, once the rows have been rebuilt.
pub(crate) fn clear_damage_marker(dir: &Path) -> io::Result<()> {
    match ignore_not_found(std::fs::remove_file(dir.join(MARKER_FILE)))? {
        true => disk::sync_dir(dir),
        false => Ok(()),
    }
}

/// Moves a row store that cannot be opened out of the way, and returns its new path.
pub(crate) fn quarantine_row_store(dir: &Path) -> io::Result<PathBuf> {
    let quarantine_dir = dir.join("rows.unreadable");
    ignore_not_found(std::fs::remove_dir_all(&quarantine_dir))?;
    std::fs::rename(dir.join("rows"), &quarantine_dir)?;
    Ok(quarantine_dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_marker_persists_until_cleared() {
        let dir = tempfile::tempdir().expect("temp dir");
        assert_eq!(read_damage_marker(dir.path()).expect("read"), None);
        clear_damage_marker(dir.path()).expect("nothing to clear");
        write_damage_marker(dir.path(), "a block is wrong").expect("mark");
        assert_eq!(read_damage_marker(dir.path()).expect("read").as_deref(), Some("a block is wrong"));
        clear_damage_marker(dir.path()).expect("clear");
        assert_eq!(read_damage_marker(dir.path()).expect("read"), None);
    }

    #[test]
    fn quarantine_frees_the_row_store_path() {
        let dir = tempfile::tempdir().expect("temp dir");
        for round in 0..2 {
            std::fs::create_dir(dir.path().join("rows")).expect("make");
            std::fs::write(dir.path().join("rows/x"), format!("{round}")).expect("write");
            let quarantine_dir = quarantine_row_store(dir.path()).expect("move");
            assert_eq!(std::fs::read_to_string(quarantine_dir.join("x")).expect("read"), format!("{round}"));
            assert!(!dir.path().join("rows").exists());
        }
    }
}
