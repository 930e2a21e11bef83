//! What an archive can give back, what it needs for that, and when it needs a new seed.
//!
//! - A chunk *follows* another one if that ends where it begins, or later. Where none follows there is a gap.
//! - A moment is reached from a seed that *serves* it: one that the moment has, in the same unbroken row of chunks.
//! - Where marks are more than [`SILENCE_MS`] apart the history is whole, but its moments are not known. The later mark is the first
//!   one of its chunk.
//! - A chunk goes with the last seed that needs it.

use std::ops::Range;

use node_core::ids::Vector;

use crate::{Moment, Summary};

/// Marks come each second. A moment with none so long before it was not seen by the archive.
const SILENCE_MS: u64 = 5_000;
/// A new seed is worth its room once so much has been recorded since the last one.
const SEED_BYTES: u64 = 256 << 20;
/// There are no more than so many in a window, whatever is written.
const SEEDS_MAX: u64 = 16;

impl Moment {
    /// Whether a mark of this moment says nothing about a later one.
    pub(crate) fn is_long_before(self, later: Moment) -> bool {
        later.0.saturating_sub(self.0) > SILENCE_MS
    }
}

/// A seed as the rules see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Base {
    /// The first moment that it serves.
    pub since: Moment,
    pub at: Vector,
}

/// All that is known of a volume's archive; both in their order.
#[derive(Clone, Debug, Default)]
pub struct Known {
    pub seeds: Vec<Base>,
    /// With their numbers.
    pub chunks: Vec<(u64, Summary)>,
}

/// How to come to a moment: the seed, and which chunks from there on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Way {
    pub seed: usize,
    pub chunks: Range<usize>,
}

/// What nobody needs any more.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unneeded {
    /// So many of the oldest.
    pub seeds: usize,
    pub chunks: usize,
}

impl Known {
    /// Whether the chunk at this index continues the one before it.
    pub fn follows(&self, index: usize) -> bool {
        index > 0 && self.chunks[index - 1].1.to.covers(&self.chunks[index].1.from)
    }
    /// Where the unbroken row begins to which a chunk belongs.
    pub(crate) fn begin_of_row(&self, chunk: usize) -> usize {
        (0..=chunk).rev().find(|index| !self.follows(*index)).unwrap_or(0)
    }
    /// Which chunk whoever begins from the seed needs first, to come to what is in `last`.
    pub(crate) fn first_for(&self, seed: &Base, last: usize) -> Option<usize> {
        let row = self.begin_of_row(last)..=last;
        row.rev().find(|index| seed.at.covers(&self.chunks[*index].1.from))
    }
    /// Whether whoever begins from a seed at this vector can go on to the end.
    pub fn reaches(&self, seed: &Vector) -> bool {
        let base = Base { since: Moment::default(), at: seed.clone() };
        self.chunks.len().checked_sub(1).is_some_and(|last| self.first_for(&base, last).is_some())
    }
    /// The way to a moment that is marked in a chunk.
    pub fn way(&self, moment: Moment, chunk: usize) -> Option<Way> {
        let mut served = self.seeds.iter().enumerate().rev().filter(|(_, seed)| seed.since <= moment);
        served.find_map(|(index, seed)| {
            self.first_for(seed, chunk).map(|first| Way { seed: index, chunks: first..chunk + 1 })
        })
    }
    /// From when to when every moment can be reached, the oldest first.
    pub fn spans(&self) -> Vec<(Moment, Moment)> {
        let mut spans: Vec<(Moment, Moment)> = Vec::new();
        let mut last = 0;
        while last < self.chunks.len() {
            let begin = last;
            while last + 1 < self.chunks.len() && self.follows(last + 1) {
                last += 1;
            }
            if let Some(seed) = self.seeds.iter().find(|seed| self.first_for(seed, last).is_some()) {
                let served = self.marked(begin..last + 1).into_iter().filter(|(_, end)| seed.since <= *end);
                spans.extend(served.map(|(first, end)| (first.max(seed.since), end)));
            }
            last += 1;
        }
        spans
    }
    /// From when to when these chunks have marks without a silence.
    fn marked(&self, chunks: Range<usize>) -> Vec<(Moment, Moment)> {
        let mut spans: Vec<(Moment, Moment)> = Vec::new();
        for (_, chunk) in &self.chunks[chunks] {
            let Some((first, last)) = chunk.first.as_ref().zip(chunk.last.as_ref()) else { continue };
            match spans.last_mut() {
                Some((_, end)) if !end.is_long_before(first.asked) => *end = last.asked,
                _ => spans.push((first.asked, last.asked)),
            }
        }
        spans
    }
    /// What is not needed to come to any moment from `start` on.
    pub fn unneeded(&self, start: Moment) -> Unneeded {
        let seeds = self.seeds.iter().rposition(|seed| seed.since <= start).unwrap_or(0);
        let Some(oldest) = self.seeds.get(seeds) else { return Unneeded::default() };
        let over = |(_, chunk): &&(u64, Summary)| {
            oldest.at.covers(&chunk.to) && chunk.last.as_ref().is_none_or(|mark| mark.asked < oldest.since)
        };
        // The newest one is still written to.
        let closed = self.chunks.len().saturating_sub(1);
        Unneeded { seeds, chunks: self.chunks[..closed].iter().take_while(over).count() }
    }
    /// Whether a seed is wanted now, for an archive that goes back so far.
    pub fn wants_seed(&self, now: Moment, window_ms: u64) -> bool {
        let Some(last) = self.chunks.len().checked_sub(1) else { return false };
        let Some(seed) = self.seeds.last() else { return true };
        let Some(first) = self.first_for(seed, last) else { return true };
        let new = &self.chunks[first..];
        let (bytes, age) =
            (new.iter().map(|(_, chunk)| chunk.bytes).sum::<u64>(), now.0.saturating_sub(seed.since.0));
        let changed = !seed.at.covers(&self.chunks[last].1.to);
        changed && (bytes >= SEED_BYTES && age >= window_ms / SEEDS_MAX || age >= window_ms / 2)
    }
}
