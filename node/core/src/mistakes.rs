//! Mistakes made on purpose, so that the simulation and the model are known to find them.
//!
//! Only with the feature `mistakes`, which the shipped binary does not ask for, and even then only while
//! somebody on the same thread holds a [`Making`]: where a build of the whole workspace turns the feature on
//! for everybody, nothing changes.

/// A rule of the protocol that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// A recoverer that finds enough accepts for a fast commit proposes ABORT nevertheless.
    SkipMustCommit,
    /// A storage node that lacks the bases of a proposal refuses it, instead of learning them.
    BaseNotLearnt,
    /// A storage node asked about a decided transaction answers as if it had never heard of it.
    DecisionForgotten,
    /// A storage node lets an instance take the seat while the holder may still read.
    LeaseForgotten,
    /// A bulk record is sent again from its beginning to a storage node that is slow to answer.
    RecordSentAgain,
    /// A read of the present is content with the answers of one storage node fewer than a read quorum.
    IndexTooFew,
    /// A storage node sends replies before what they reveal is durable.
    RepliesBeforeWrite,
    /// A key whose tombstone was purged is written at height 1 again.
    HeightsRestart,
    /// A storage node compares only heights where a write is based on a floor.
    FloorComparedByHeight,
    /// A tombstone is purged although a snapshot still reads the row that it deleted.
    TombstonePurgedEarly,
    /// A storage node drops a segment of its log as soon as the rows include what it says, durably or not.
    SegmentDroppedEarly,
    /// A storage node removes versions of rows that a snapshot still reads.
    VersionForgotten,
    /// A writer acknowledges a commit that somebody who reads without asking may lack.
    ReadersForgotten,
    /// A storage node votes for a transaction that seals a key without asking who has checked it.
    OrphansOverlooked,
    /// A seed is made of the rows as they are, without asking what exists.
    CutUnawaited,
}

thread_local! {
    static MADE: std::cell::Cell<Option<Mistake>> = const { std::cell::Cell::new(None) };
}

/// While it exists, its mistake is made on this thread.
#[derive(Debug)]
pub struct Making(());

/// Begins to make a mistake on this thread.
pub fn make(mistake: Mistake) -> Making {
    MADE.set(Some(mistake));
    Making(())
}

impl Drop for Making {
    fn drop(&mut self) {
        MADE.set(None);
    }
}

/// Whether the mistake is made now. Never in a build without the feature.
pub(crate) fn made(mistake: Mistake) -> bool {
    cfg!(feature = "mistakes") && MADE.get() == Some(mistake)
}
