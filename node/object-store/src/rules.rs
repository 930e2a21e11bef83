//! What goes to the store next, and what nobody needs there any more. No IO, and equal views give equal plans.

use std::collections::BTreeSet;

use node_archive::{Known, Moment};

use crate::names::{ChunkName, Contents, Held, Object, SeedName, Slot};

/// The names of the archive's chunks, all of which are complete. The last ones may have none yet.
pub(crate) fn names(known: &Known) -> Vec<ChunkName> {
    let mut names: Vec<ChunkName> = Vec::with_capacity(known.chunks.len());
    for (number, chunk) in known.chunks.iter().rev() {
        let own =
            chunk.first.as_ref().zip(chunk.last.as_ref()).map(|(first, last)| (first.asked, last.asked));
        let next = names.last().map(|next| (next.first, next.first));
        names.extend(own.or(next).map(|(first, last)| ChunkName { first, last, number: *number }));
    }
    names.reverse();
    names
}

/// The archive's chunks that do not continue their predecessors.
pub(crate) fn gaps(known: &Known) -> BTreeSet<ChunkName> {
    names(known)
        .into_iter()
        .enumerate()
        .skip(1)
        .filter(|(index, _)| !known.follows(*index))
        .map(|(_, name)| name)
        .collect()
}

/// What the archive has and the store lacks, in the order in which it is uploaded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Missing {
    /// With their places in the archive. Of some only records are missing.
    pub(crate) chunks: Vec<(usize, ChunkName)>,
    /// The newest first: older ones may never be asked for.
    pub(crate) seeds: Vec<SeedName>,
}

/// Leaves out what [`unneeded`] would remove again.
pub(crate) fn missing(known: &Known, held: &Held, start: Moment, ended: bool) -> Missing {
    let names = names(known);
    if ended && names.last().is_none_or(|chunk| chunk.last < start) {
        return Missing::default();
    }
    let complete: BTreeSet<SeedName> = held.complete_seeds().collect();
    let oldest = complete.iter().rev().find(|seed| seed.since <= start).or(complete.first());
    let mut seeds = seed_names(known, &names);
    seeds.retain(|seed| {
        !complete.contains(seed) && oldest.is_none_or(|oldest| oldest.since > start || seed > oldest)
    });
    let needed_from = oldest.map(|oldest| seeds.iter().chain([oldest]).map(|seed| seed.begins).min());
    let lacks = |(index, name): &(usize, ChunkName)| {
        let chunk = &known.chunks[*index].1;
        // A chunk without marks is named after its successor, so its name is unknown if that is lost.
        let named =
            chunk.first.is_some() || names.get(index + 1).is_some_and(|next| next.number == name.number + 1);
        named
            && needed_from.flatten().is_none_or(|from| from <= *name)
            && (!held.chunks.contains(name) || held.records_of(*name).count() < chunk.records.len())
    };
    Missing { chunks: names.iter().copied().enumerate().filter(lacks).collect(), seeds }
}

/// The names of the archive's seeds whose first chunks are complete, the newest first.
fn seed_names(known: &Known, names: &[ChunkName]) -> Vec<SeedName> {
    let named = known.seeds.iter().enumerate().rev().filter_map(|(index, seed)| {
        let marked = |(_, chunk): &(u64, node_archive::Summary)| {
            chunk.last.as_ref().is_some_and(|mark| mark.asked >= seed.since)
        };
        let way = known.way(seed.since, known.chunks.iter().position(marked)?)?;
        let begins = names.get(way.chunks.start).filter(|_| way.seed == index)?;
        Some(SeedName { since: seed.since, begins: *begins })
    });
    named.collect()
}

/// What is not needed to come to any moment from `start` on, in the order in which it goes. `ended`: nothing more comes of this
/// volume.
pub(crate) fn unneeded(held: &Held, start: Moment, ended: bool) -> Vec<Object> {
    let over = ended && held.chunks.last().is_none_or(|chunk| chunk.last < start);
    // Only a seed that is complete replaces older ones.
    let replacement = held.complete_seeds().filter(|seed| seed.since <= start).last();
    let oldest = replacement.as_ref().or(held.seeds.keys().next());
    let begins = match oldest {
        _ if over => None,
        Some(oldest) => Some(oldest),
        None => return unused_files(held, &[]),
    };
    let goes = |chunk: &ChunkName| begins.is_none_or(|seed| *chunk < seed.begins);
    let seeds = held.seeds.keys().filter(|seed| begins.is_none_or(|oldest| *seed < oldest));
    let seeds: Vec<&SeedName> = seeds.collect();
    let records = held.records.iter().filter(|(chunk, _)| goes(chunk));
    let mut all: Vec<Object> = held.head.iter().filter(|_| over).map(|_| Object::Head).collect();
    all.extend(seeds.iter().map(|seed| Object::Seed(**seed)));
    all.extend(held.chunks.iter().filter(|chunk| goes(chunk)).map(|chunk| Object::Chunk(*chunk)));
    all.extend(records.map(|(chunk, name)| Object::Record(*chunk, name.clone())));
    all.extend(unused_files(held, &seeds));
    all
}

/// The files that no snapshot and no seed but those in `removed` has. None at all if a description is unreadable or missing.
fn unused_files(held: &Held, removed: &[&SeedName]) -> Vec<Object> {
    let seeds = held.expected_seeds().filter(|seed| !removed.contains(&seed));
    let seeds = seeds.map(|seed| held.contents(&Object::Seed(seed)));
    let kept: Option<Vec<&Contents>> = seeds.chain(held.snapshots.values().map(Option::as_ref)).collect();
    let Some(kept) = kept else { return Vec::new() };
    let unused =
        held.files.iter().filter(|file| !kept.iter().any(|contents| contents.files.contains_key(file)));
    unused.map(|file| Object::File(*file)).collect()
}

/// The history up to a moment, with the holes in it. A hole at the end may have held the moment.
pub(crate) fn slots_until(timeline: &[ChunkName], moment: Moment) -> Vec<Slot> {
    let (mut slots, mut previous) = (Vec::new(), None::<ChunkName>);
    for chunk in timeline {
        let hole = previous.filter(|previous| previous.number + 1 < chunk.number && previous.last < moment);
        slots.extend(hole.map(|previous| Slot::Hole(previous.number + 1)));
        if chunk.first > moment {
            break;
        }
        slots.push(Slot::Chunk(*chunk));
        previous = Some(*chunk);
    }
    slots
}

/// Whether two histories were recorded at the same time.
pub(crate) fn overlap(one: &[ChunkName], other: &[ChunkName]) -> bool {
    other.iter().any(|chunk| {
        let next = one.partition_point(|own| own.last < chunk.first);
        one.get(next).is_some_and(|own| own.first <= chunk.last)
    })
}

/// The first sign that two archives have written into one folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fork {
    pub(crate) chunk: ChunkName,
    /// The end of the history that both share.
    pub(crate) before: Option<Moment>,
}

pub(crate) fn fork(chunks: &[ChunkName]) -> Option<Fork> {
    // Numbers start at 1 again after an archive has had to remove everything.
    let forks =
        |pair: &[ChunkName]| pair[1].first < pair[0].last || (2..=pair[0].number).contains(&pair[1].number);
    let index = chunks.windows(2).position(forks)?;
    let chunk = chunks[index + 1];
    let shared =
        chunks[..=index].iter().rev().find(|one| one.number < chunk.number && one.last <= chunk.first);
    Some(Fork { chunk, before: shared.map(|one| one.last) })
}
