//! The failure detector, which decides for locks, schema changes, temporary tables and elections whether an
//! instance process is alive.
//!
//! A process is alive while it can commit: the storage nodes hear it, and it reports that a write quorum of them
//! answers. Only an instance that is alive itself judges others, and only by continuous observation. A wrong
//! result can cost a session its locks or its schema change, but fencing keeps the data correct.

use std::collections::BTreeMap;

use crate::coordinator::Millis;
use crate::ids::Incarnation;

/// How long a process is suspected before it has failed.
pub const FAILURE_GRACE_MS: Millis = 1_000;
/// How long a failed process is expected to return with its sessions.
const GONE_AFTER_MS: Millis = 3_600_000;

/// What is known about a process, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum InstanceHealth {
    /// The process can commit, or this instance cannot tell.
    #[default]
    Alive,
    Suspected,
    /// Whatever blocks other instances may be taken from the process.
    Failed,
    /// The process is not expected to return, so its sessions' data may be deleted.
    Gone,
}

/// The failure detector's current results.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterHealth {
    known: Vec<(Incarnation, InstanceHealth)>,
    unknown: InstanceHealth,
}

impl ClusterHealth {
    pub fn of(&self, process: Incarnation) -> InstanceHealth {
        self.known.iter().find(|(known, _)| *known == process).map_or(self.unknown, |(_, health)| *health)
    }
}

#[derive(Default)]
pub(crate) struct FailureDetector {
    /// Since when this instance has been alive without a stall.
    observing_since: Option<Millis>,
    /// For each known process, since when it cannot commit.
    unable_since: BTreeMap<Incarnation, Option<Millis>>,
}

impl FailureDetector {
    /// Records the processes that the storage nodes list, and whether each can commit.
    pub(crate) fn observe(&mut self, own: Incarnation, listed: &[(Incarnation, bool)], now: Millis) {
        self.observing_since = listed.contains(&(own, true)).then(|| self.observing_since.unwrap_or(now));
        for (process, _) in listed {
            self.unable_since.entry(*process).or_default();
        }
        self.unable_since.retain(|process, since| {
            *since = (!listed.contains(&(*process, true))).then(|| since.unwrap_or(now));
            since.is_none_or(|since| now - since < GONE_AFTER_MS) || listed.contains(&(*process, false))
        });
    }

    /// Restarts the observation, because this instance has not been running.
    pub(crate) fn on_stall(&mut self) {
        self.observing_since = None;
    }

    pub(crate) fn health(&self, now: Millis) -> ClusterHealth {
        let Some(observing_since) = self.observing_since else { return ClusterHealth::default() };
        let judge = |since: Millis| match now - since.max(observing_since) {
            ..FAILURE_GRACE_MS => InstanceHealth::Suspected,
            _ if now - since < GONE_AFTER_MS => InstanceHealth::Failed,
            _ => InstanceHealth::Gone,
        };
        let known = self
            .unable_since
            .iter()
            .map(|(process, since)| (*process, since.map_or(InstanceHealth::Alive, judge)));
        ClusterHealth { known: known.collect(), unknown: judge(0) }
    }
}

#[cfg(test)]
mod tests {
    use super::InstanceHealth::{Alive, Failed, Gone, Suspected};
    use super::*;

    #[test]
    fn only_continuous_observation_by_a_live_instance_counts() {
        let (own, other, mut detector) = (Incarnation(1), Incarnation(2), FailureDetector::default());
        for (now, own_commits, other_commits, expected) in [
            (0, true, true, Alive),
            (5_000, true, false, Suspected),
            (5_900, false, false, Alive),
            (9_000, true, false, Suspected),
            (10_000, true, false, Failed),
            (10_100, true, true, Alive),
            (10_200, true, false, Suspected),
            (10_200 + GONE_AFTER_MS, true, false, Gone),
        ] {
            detector.observe(own, &[(own, own_commits), (other, other_commits)], now);
            assert_eq!(detector.health(now).of(other), expected, "at {now}");
        }
        detector.on_stall();
        assert_eq!(detector.health(2 * GONE_AFTER_MS).of(other), Alive);
    }
}
