//! Lets the instances that keep updating one row take turns, without exchanging messages.
//!
//! Every instance sees the row's commits in the same order. The turn belongs to the instance whose last commit
//! is the oldest, and ends with that instance's next commit. Turns only avoid conflicts: the storage nodes'
//! vote decides every commit, whichever instance believes that it has the turn.

use std::collections::BTreeMap;

use crate::coordinator::Millis;
use crate::ids::{Height, Key, WriterSlot};
use crate::round_trip::RoundTripEstimator;
use crate::txn::Txn;

/// Maximum number of rows on which an instance takes turns.
const ROWS_MAX: usize = 64;
/// A row is forgotten after this time without a conflict or a turn.
const EXPIRY_MS: Millis = 2_000;
/// A lost conflict adds this to a row's loss score, and a commit of this instance subtracts 1.
const LOSS_SCORE: u32 = 2;
/// Turns begin at this score. If conflicts are rarer, waiting for turns costs more than the conflicts do.
const LOSS_SCORE_MIN: u32 = 3 * LOSS_SCORE;
/// A wait that times out adds this to a row's penalty, and a wait that ends with the turn subtracts 1.
const TIMEOUT_PENALTY: u32 = 8;
/// At this penalty, the other instances evidently do not keep the row busy, and turns pause for `PAUSE_MS`.
const PENALTY_MAX: u32 = 3 * TIMEOUT_PENALTY;
const PAUSE_MS: Millis = 1_000;

/// The order of turns on one row.
#[derive(Debug)]
struct RowRotation<W> {
    /// The writers in the order of their last commits, oldest first. `None` is this instance.
    writers: Vec<Option<WriterSlot>>,
    /// Whether another instance is believed to compete for the row.
    is_active: bool,
    /// Rises with lost conflicts, and stays at `LOSS_SCORE_MIN` while this instance takes turns.
    loss_score: u32,
    /// The row's newest known height.
    height: Height,
    /// The height that a transaction had read when it lost a conflict. Its retry waits for a newer version.
    lost_at: Option<Height>,
    /// When the current turn began.
    changed_at: Millis,
    /// When this instance began to use its turn.
    own_turn_at: Option<Millis>,
    penalty: u32,
    paused_until: Millis,
    /// The waker of the transaction that holds the row's lock and waits for the turn.
    waker: Option<W>,
    is_waiting: bool,
}

impl<W> RowRotation<W> {
    fn takes_turns(&self) -> bool {
        self.loss_score == LOSS_SCORE_MIN
    }
    /// Returns the number of commits that this instance should wait for.
    fn turns_ahead(&self) -> usize {
        let position =
            self.writers.iter().position(Option::is_none).filter(|_| self.takes_turns()).unwrap_or(0);
        position.max(usize::from(self.lost_at.is_some_and(|read| self.height <= read)))
    }
    /// Moves the writer of a new version to the end. The writers ahead of it have not used their turns, and
    /// leave the rotation.
    fn record_version(&mut self, height: Height, writer: Option<WriterSlot>, now: Millis) {
        if let Some(position) = self.writers.iter().position(|other| *other == writer) {
            self.writers.drain(..=position);
        }
        self.writers.push(writer);
        (self.height, self.changed_at) = (height, now);
    }
}

/// The rotations of the rows on which this instance has recently lost a conflict.
#[derive(Debug)]
pub(super) struct WriterTurns<W> {
    rows: BTreeMap<Key, RowRotation<W>>,
    turn_duration: RoundTripEstimator,
}

impl<W> Default for WriterTurns<W> {
    fn default() -> Self {
        WriterTurns { rows: BTreeMap::new(), turn_duration: RoundTripEstimator::default() }
    }
}

impl<W> WriterTurns<W> {
    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns how long a group waits for its next member.
    pub(super) fn gather_timeout(&self) -> Millis {
        self.turn_duration.timeout().div_ceil(4)
    }

    /// Returns whether other instances take turns on the row, and this instance has no place among them.
    pub(super) fn is_newcomer(&self, key: &Key) -> bool {
        self.rows.get(key).is_some_and(|row| row.is_active && !row.writers.contains(&None))
    }

    /// Returns `None` if this instance may update the row now, and otherwise the time at which to stop waiting.
    pub(super) fn wait_for_turn(&mut self, key: &Key, now: Millis, waker: W) -> Option<Millis> {
        let row = self.rows.get_mut(key).filter(|row| row.is_active)?;
        let ahead = row.turns_ahead();
        let until = row.changed_at + ahead as Millis * self.turn_duration.timeout();
        if ahead > 0 && now < until {
            (row.waker, row.is_waiting) = (Some(waker), true);
            return Some(until);
        }
        if std::mem::take(&mut row.is_waiting) {
            row.penalty =
                if ahead == 0 { row.penalty.saturating_sub(1) } else { row.penalty + TIMEOUT_PENALTY };
        }
        if row.penalty >= PENALTY_MAX {
            (row.penalty, row.loss_score, row.paused_until) = (PENALTY_MAX - 1, 0, now + PAUSE_MS);
        }
        (row.waker, row.lost_at, row.own_turn_at) = (None, None, Some(now));
        None
    }

    pub(super) fn on_commit(
        &mut self,
        txn: &Txn,
        writer: Option<WriterSlot>,
        now: Millis,
        wakeups: &mut Vec<W>,
    ) {
        self.rows.retain(|_, row| now < row.changed_at + EXPIRY_MS);
        for (key, row) in self.rows.iter_mut().filter(|(_, row)| row.is_active) {
            let Ok(index) = txn.writes.binary_search_by(|write| write.key.cmp(key)) else { continue };
            let height = txn.writes[index].height();
            if height <= row.height {
                continue;
            }
            let own_turn_at = row.own_turn_at.take().filter(|_| writer.is_none());
            if let Some(began) = own_turn_at.or(row.is_waiting.then_some(row.changed_at)) {
                self.turn_duration.record(now.saturating_sub(began));
            }
            row.record_version(height, writer, now);
            if row.writers == [None] {
                (row.is_active, row.loss_score) = (false, 0);
            } else if writer.is_none() && !row.takes_turns() {
                row.loss_score = row.loss_score.saturating_sub(1);
            }
            if row.turns_ahead() == 0 {
                wakeups.extend(row.waker.take());
            }
        }
    }

    pub(super) fn on_lost_conflict(
        &mut self,
        key: &Key,
        read: Height,
        newest: Option<(Height, Option<WriterSlot>)>,
        now: Millis,
    ) {
        if self.rows.len() >= ROWS_MAX && !self.rows.contains_key(key) {
            let oldest = self.rows.iter().min_by_key(|(_, row)| row.changed_at).map(|(key, _)| key.clone());
            self.rows.retain(|key, _| Some(key) != oldest.as_ref());
        }
        let row = self.rows.entry(key.clone()).or_insert_with(|| RowRotation {
            writers: Vec::new(),
            is_active: false,
            loss_score: 0,
            height: read,
            lost_at: None,
            changed_at: now,
            own_turn_at: None,
            penalty: 0,
            paused_until: 0,
            waker: None,
            is_waiting: false,
        });
        if !std::mem::replace(&mut row.is_active, true) {
            (row.writers, row.height, row.changed_at) = (Vec::new(), read, now);
        }
        if now >= row.paused_until {
            row.loss_score = LOSS_SCORE_MIN.min(row.loss_score + LOSS_SCORE);
        }
        row.lost_at = row.lost_at.max(Some(read));
        if let Some((height, writer)) = newest.filter(|(height, _)| *height > row.height) {
            row.record_version(height, writer, now);
        }
    }
}
