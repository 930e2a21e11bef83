//! Reads every object that a restore could need, and compares its checksum. Nothing is written to the store.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use futures::{StreamExt, TryStreamExt, stream};
use node_archive::{Content, End, Fault, Moment, Problem, is_record_intact};
use xxhash_rust::xxh3::Xxh3Default;

use crate::fetch::{AT_ONCE, folders};
use crate::names::{ChunkName, Held, Object, Slot};
use crate::{Bucket, StoreError, file, rules};

/// The result of [`audit`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audit {
    /// Descriptions of the volumes.
    pub volumes: Vec<String>,
    pub snapshots: Vec<String>,
    pub objects: usize,
    pub faults: Vec<Fault>,
}

/// A fault, and the seed, snapshot or chunk that it spoils.
type Finding = (Object, Fault);

/// Verifies all folders, or only the named one. `work`: an existing directory for temporary files.
pub async fn audit(bucket: &Bucket, volume: Option<&str>, work: &Path) -> Result<Audit, StoreError> {
    let mut audit = Audit::default();
    for (folder, mut held) in folders(bucket, volume).await? {
        bucket.describe(&folder, &mut held, None).await?;
        let mut findings = check_seeds(bucket, &folder, &held).await?;
        findings.extend(check_history(bucket, &folder, &held, work).await?);
        if !findings.is_empty() {
            // The owner may have pruned objects meanwhile.
            let now = bucket.held(&folder).await?;
            let oldest = now.expected_seeds().map(|seed| seed.begins).min();
            findings.retain(|(spoiled, _)| match spoiled {
                Object::Chunk(chunk) => oldest.is_some_and(|oldest| oldest <= *chunk),
                Object::Seed(seed) => now.expected_seeds().any(|expected| expected == *seed),
                other => now.has(other),
            });
        }
        audit.faults.extend(findings.into_iter().map(|(_, fault)| fault));
        audit.objects += held.sizes.len();
        audit.volumes.push(held.description(&folder));
        audit.snapshots.extend(held.snapshots.into_keys());
    }
    audit.faults.sort_by(|one, other| one.file.cmp(&other.file));
    audit.faults.dedup();
    Ok(audit)
}

async fn check_seeds(bucket: &Bucket, folder: &str, held: &Held) -> Result<Vec<Finding>, StoreError> {
    let (mut findings, mut users) = (Vec::new(), BTreeMap::<u128, Vec<Object>>::new());
    let snapshots = held.snapshots.keys().cloned().map(Object::Snapshot);
    for object in held.expected_seeds().map(Object::Seed).chain(snapshots) {
        match held.contents(&object) {
            Some(contents) => {
                contents.files.keys().for_each(|file| users.entry(*file).or_default().push(object.clone()));
            }
            None => {
                let problem = if held.has(&object) { Problem::Damaged } else { Problem::Missing };
                findings.push((object.clone(), bucket.fault(folder, object, problem)));
            }
        }
    }
    let checks = stream::iter(users).map(|(checksum, users)| async move {
        let (object, mut hasher) = (Object::File(checksum), Xxh3Default::new());
        let hash = |piece: &[u8]| {
            hasher.update(piece);
            Ok(())
        };
        let problem = match bucket.stream(folder, &object, hash).await? {
            true if hasher.digest128() == checksum => return Ok::<_, StoreError>(Vec::new()),
            true => Problem::Damaged,
            false => Problem::Missing,
        };
        Ok(users.into_iter().map(|user| (user, bucket.fault(folder, &object, problem))).collect())
    });
    findings.extend(checks.buffer_unordered(AT_ONCE).try_concat().await?);
    Ok(findings)
}

async fn check_history(
    bucket: &Bucket,
    folder: &str,
    held: &Held,
    work: &Path,
) -> Result<Vec<Finding>, StoreError> {
    let Some(oldest) = held.expected_seeds().map(|seed| seed.begins).min() else { return Ok(Vec::new()) };
    let chunks: Vec<ChunkName> = held.timeline().into_iter().filter(|chunk| *chunk >= oldest).collect();
    let mut findings = Vec::new();
    for pair in rules::slots_until(&chunks, Moment(u64::MAX)).windows(2) {
        if let [Slot::Chunk(chunk), hole @ Slot::Hole(_)] = pair {
            findings.push((Object::Chunk(*chunk), bucket.fault(folder, hole, Problem::Missing)));
        }
    }
    let checks = stream::iter(chunks).map(|chunk| async move {
        let faults = check_chunk(bucket, folder, chunk, work).await?;
        Ok::<Vec<Finding>, StoreError>(
            faults.into_iter().map(|fault| (Object::Chunk(chunk), fault)).collect(),
        )
    });
    findings.extend(checks.buffer_unordered(AT_ONCE).try_concat().await?);
    Ok(findings)
}

async fn check_chunk(
    bucket: &Bucket,
    folder: &str,
    chunk: ChunkName,
    work: &Path,
) -> Result<Vec<Fault>, StoreError> {
    let object = Object::Chunk(chunk);
    let Some(bytes) = bucket.read(folder, &object).await? else {
        return Ok(vec![bucket.fault(folder, object, Problem::Missing)]);
    };
    // A chunk that was open at a shutdown has no summary, but it has all the marks that its name promises.
    let intact = |content: &Content| match content.end {
        End::Complete => true,
        End::Open => content.chunk.summary().last.as_ref().is_some_and(|mark| mark.asked == chunk.last),
        End::Damaged => false,
    };
    let Some(content) = Content::read(bytes).ok().filter(intact) else {
        return Ok(vec![bucket.fault(folder, object, Problem::Damaged)]);
    };
    let mut faults = Vec::new();
    for record in &content.chunk.summary().records {
        let name = format!("{record}.rec");
        let (path, object) = (work.join(format!("{chunk}.{name}")), Object::Record(chunk, name));
        if !bucket.get(folder, &object, &path).await? {
            faults.push(bucket.fault(folder, object, Problem::Missing));
            continue;
        }
        if !is_record_intact(&path)? {
            faults.push(bucket.fault(folder, object, Problem::Damaged));
        }
        fs::remove_file(&path).map_err(file("remove", &path))?;
    }
    Ok(faults)
}
