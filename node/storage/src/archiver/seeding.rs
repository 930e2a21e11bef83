//! The seeds of an archive that has no disk in common with storage nodes: made of the seed before and what has happened
//! since, which shares that one's files, or sent by a storage node.

use std::path::Path;
use std::time::Duration;

use node_archive::Archive;
use node_base_backup::Seed;
use tokio::sync::watch;
use tokio::time;
use tokio_util::sync::CancellationToken;

use super::{ArchiveConfig, ArchiveStatus};
use crate::disk::removed;
use crate::reads::chain;
use crate::rebuild::rebuild;
use crate::seed::now;
use crate::transfer::fetch;

/// One in the making.
const MAKING: &str = "making";
/// Between two attempts.
const PAUSE: Duration = Duration::from_secs(2);

/// Makes a seed whenever one is wanted. `trouble`: why there is none.
pub(super) async fn keep(
    config: &ArchiveConfig,
    mut status: watch::Receiver<ArchiveStatus>,
    trouble: &watch::Sender<Option<String>>,
    stop: &CancellationToken,
) {
    let archive = Archive::of(&config.dir);
    loop {
        let wanted = async { status.wait_for(|status| status.wants_seed.is_some()).await.ok()?.wants_seed };
        let volume = tokio::select! { volume = wanted => volume, () = stop.cancelled() => return };
        let Some(volume) = volume else { return };
        let volume = format!("{volume:016x}");
        let place = archive.place_of_new(&volume);
        if !place.exists() {
            let made = tokio::select! { made = make(config, &volume, &place) => made, () = stop.cancelled() => return };
            if let Err(reason) = &made {
                tracing::warn!(reason, "the archive gets no snapshot yet");
            }
            trouble.send_replace(made.err());
        }
        // The archive looks at it each second.
        tokio::select! { () = time::sleep(PAUSE) => {}, () = stop.cancelled() => return }
    }
}

async fn make(config: &ArchiveConfig, volume: &str, place: &Path) -> Result<(), String> {
    let (dir, making) = (config.dir.clone(), config.dir.join(MAKING));
    removed(std::fs::remove_dir_all(&making)).map_err(|error| error.to_string())?;
    let into = making.clone();
    let built = tokio::task::spawn_blocking(move || rebuild(&dir, now(), &into));
    // The cluster may have gone back meanwhile.
    let fits = || Seed::open(&making).is_ok_and(|seed| seed.about().volume == volume);
    if !matches!(built.await, Ok(Ok(_))) || !fits() {
        // It has none yet, or has missed something.
        send(config, &making).await?;
    }
    if !fits() {
        return Err("the storage nodes have another volume now".to_owned());
    }
    std::fs::rename(&making, place).map_err(|error| error.to_string())
}

/// Has one storage node after the other send one, until one has.
async fn send(config: &ArchiveConfig, making: &Path) -> Result<(), String> {
    let mut why = "there is no storage node".to_owned();
    for address in &config.storage {
        match fetch(address, &config.cluster, config.certificates.as_deref(), 0, making).await {
            Ok(_) => return Ok(()),
            Err(error) => why = format!("{address} sends no snapshot: {}", chain(&error)),
        }
    }
    Err(why)
}
