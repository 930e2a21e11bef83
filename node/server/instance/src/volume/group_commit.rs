//! Group commit: decides which commits are proposed together.
//!
//! Each voting round costs every storage node a synchronous disk write, however many commits it carries. With
//! few CPUs that is most of a commit's cost. Commits that arrive during a round are therefore sent with the
//! next one. The next round also waits briefly for the previous round's clients to commit again, as long as
//! such waits have been paying off. A lone committer never waits.

use std::time::{Duration, Instant};

/// Maximum time that a commit waits for the previous group of commits to finish.
const ROUND_WAIT_MAX: Duration = Duration::from_millis(5);
/// After a group of commits finishes, how long the next group waits at most for the same clients to commit
/// again.
const REJOIN_WAIT_MAX: Duration = Duration::from_millis(2);
/// After waiting for more commits has brought none, this many commit groups are sent without waiting.
const BACKOFF_ROUNDS: u32 = 8;

pub(super) struct GroupCommit {
    /// When the oldest queued commit started waiting.
    since: Option<Instant>,
    /// Number of commits sent since the last time that no commit was in flight.
    sent: usize,
    /// Number of commits expected in the next group. The group waits for them until the deadline in `until`.
    expected: usize,
    until: Instant,
    backoff_rounds: u32,
    /// The factor by which slow round trips lengthen both waits.
    pub(super) scale: u32,
}

impl GroupCommit {
    pub(super) fn new(now: Instant) -> GroupCommit {
        GroupCommit { since: None, sent: 0, expected: 0, until: now, backoff_rounds: 0, scale: 1 }
    }
    /// Returns whether to send the `waiting` commits now, given `in_flight` unfinished ones.
    pub(super) fn should_send(&mut self, waiting: usize, in_flight: usize, now: Instant) -> bool {
        if in_flight == 0 && self.sent > 0 {
            (self.expected, self.until) = (self.sent + waiting, now + REJOIN_WAIT_MAX * self.scale);
            self.sent = 0;
        }
        if waiting == 0 {
            return false;
        }
        let since = *self.since.get_or_insert(now);
        let expects_more = self.backoff_rounds == 0 && waiting < self.expected;
        let keep_waiting = match in_flight {
            0 => expects_more && now < self.until,
            _ => now < since + ROUND_WAIT_MAX * self.scale,
        };
        if keep_waiting {
            return false;
        }
        if in_flight == 0 {
            let wait_failed = expects_more && since < self.until;
            self.backoff_rounds =
                if wait_failed { BACKOFF_ROUNDS } else { self.backoff_rounds.saturating_sub(1) };
        }
        (self.since, self.sent) = (None, self.sent + waiting);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn single_committer_never_waits() {
        let begin = Instant::now();
        let mut group = GroupCommit::new(begin);
        for turn in 0..100 {
            let now = begin + turn * MS;
            assert!(group.should_send(1, 0, now));
            assert!(!group.should_send(0, 1, now) && !group.should_send(0, 0, now));
        }
    }

    #[test]
    fn clients_that_return_promptly_commit_in_one_group() {
        let now = Instant::now();
        let mut group = GroupCommit::new(now);
        assert!(group.should_send(1, 0, now));
        assert!(!group.should_send(2, 1, now + MS), "one is under way");
        assert!(!group.should_send(2, 0, now + 2 * MS), "who was answered just now comes back");
        assert!(group.should_send(3, 0, now + 3 * MS));
        assert!(!group.should_send(0, 3, now + 3 * MS) && !group.should_send(0, 0, now + 4 * MS));
        assert!(!group.should_send(2, 0, now + 4 * MS));
        assert!(group.should_send(3, 0, now + 5 * MS));
    }

    #[test]
    fn slow_round_trips_lengthen_the_wait() {
        let now = Instant::now();
        let mut group = GroupCommit { scale: 4, ..GroupCommit::new(now) };
        assert!(group.should_send(2, 0, now));
        assert!(!group.should_send(1, 2, now) && !group.should_send(1, 2, now + 3 * ROUND_WAIT_MAX));
        assert!(group.should_send(1, 2, now + 4 * ROUND_WAIT_MAX));
    }

    #[test]
    fn group_wait_is_bounded_and_backs_off_when_useless() {
        let now = Instant::now();
        let mut group = GroupCommit::new(now);
        assert!(group.should_send(2, 0, now));
        assert!(!group.should_send(1, 2, now));
        assert!(group.should_send(1, 2, now + ROUND_WAIT_MAX), "that round takes long");
        assert!(!group.should_send(1, 0, now + ROUND_WAIT_MAX));
        assert!(group.should_send(1, 0, now + ROUND_WAIT_MAX + REJOIN_WAIT_MAX), "no other commit arrives");
        for _ in 0..BACKOFF_ROUNDS {
            assert!(!group.should_send(0, 0, now + 9 * MS));
            assert!(group.should_send(1, 0, now + 9 * MS));
        }
    }
}
