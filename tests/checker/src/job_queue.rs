//! Checks a job queue. A worker claims a job with `FOR UPDATE SKIP LOCKED`, deletes the job and inserts a
//! result in the same transaction.
//!
//! At the end, every acknowledged job is either still queued or has exactly one result. Workers on different
//! instances may claim the same job, provided that only one of the workers commits.

use std::collections::HashMap;

use crate::unique_inserts::{self, InsertAttempt};
use crate::{Anomaly, AnomalyKind, ClientOutcome, Micros};

/// A transaction whose locking read returned a job.
#[derive(Clone, Debug)]
pub struct JobClaim {
    /// ID of the job.
    pub job: u64,
    /// Index of the instance that ran the transaction.
    pub instance: usize,
    /// Time at which the locking read was sent.
    pub began: Micros,
    /// Time at which the locking read returned the job.
    pub claimed: Micros,
    /// A time no later than the sending of COMMIT or ROLLBACK.
    pub held_until: Micros,
    /// The row that records the job's result, and the outcome of the transaction.
    pub result: InsertAttempt,
}

/// The operations of the clients that use the queue.
#[derive(Clone, Debug, Default)]
pub struct QueueHistory {
    /// The attempts to add a job to the queue.
    pub enqueued: Vec<InsertAttempt>,
    /// The attempts to run a job.
    pub claims: Vec<JobClaim>,
}

impl QueueHistory {
    /// Checks the history against the final tables: the IDs of the queued jobs, and the ID and the job of each
    /// result row.
    pub fn check(&self, queued: &[u64], results: &[(u64, u64)]) -> Vec<Anomaly> {
        let jobs: Vec<u64> = queued.iter().copied().chain(results.iter().map(|(_, job)| *job)).collect();
        let mut anomalies = unique_inserts::check_inserted_rows(&self.enqueued, &jobs);
        let attempts: Vec<InsertAttempt> = self.claims.iter().map(|claim| claim.result.clone()).collect();
        let result_ids: Vec<u64> = results.iter().map(|(id, _)| *id).collect();
        anomalies.extend(unique_inserts::check_inserted_rows(&attempts, &result_ids));
        for (winner, other) in self.competing_claims() {
            let (kind, reason) = if other.began > winner.result.ended {
                (AnomalyKind::StaleRead, "a completed job was claimed")
            } else if other.instance == winner.instance && winner.was_held_throughout(other) {
                (AnomalyKind::LockNotExclusive, "SKIP LOCKED returned a job that was locked on its instance")
            } else {
                continue;
            };
            anomalies.push(Anomaly { kind, description: format!("{reason}: {winner:?}, {other:?}") });
        }
        anomalies
    }

    /// Returns how often a worker got a job while the worker that completed the job had it locked.
    pub fn duplicate_claims(&self) -> usize {
        self.competing_claims().filter(|(winner, other)| winner.was_held_throughout(other)).count()
    }

    /// Pairs the acknowledged claim of each job with each other claim of that job.
    fn competing_claims(&self) -> impl Iterator<Item = (&JobClaim, &JobClaim)> {
        let committed = self.claims.iter().filter(|claim| claim.result.outcome == ClientOutcome::Committed);
        let winners: HashMap<u64, &JobClaim> = committed.map(|claim| (claim.job, claim)).collect();
        let pairs = self.claims.iter().filter_map(move |other| Some((*winners.get(&other.job)?, other)));
        pairs.filter(|(winner, other)| winner.result.id != other.result.id)
    }
}

impl JobClaim {
    /// Returns whether this claim held its lock during the whole locking read of the other claim.
    fn was_held_throughout(&self, other: &JobClaim) -> bool {
        self.claimed < other.began && other.claimed < self.held_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClientOutcome::{Committed, Refused, Unknown};

    const JOB: u64 = 1;

    /// Returns a claim that holds its lock for ten ticks. The start time is also the ID of its result.
    fn claim(instance: usize, began: Micros, outcome: ClientOutcome) -> JobClaim {
        let result = InsertAttempt { id: began, client: 0, ended: began + 12, outcome };
        JobClaim { job: JOB, instance, began, claimed: began + 1, held_until: began + 11, result }
    }

    fn history(claims: &[JobClaim]) -> QueueHistory {
        let enqueued = vec![InsertAttempt { id: JOB, client: 0, ended: 1, outcome: Committed }];
        QueueHistory { enqueued, claims: claims.to_vec() }
    }

    fn check(claims: &[JobClaim], queued: &[u64], results: &[(u64, u64)]) -> Vec<AnomalyKind> {
        history(claims).check(queued, results).into_iter().map(|anomaly| anomaly.kind).collect()
    }

    #[test]
    fn job_is_either_queued_or_completed_once() {
        let claims = [claim(0, 10, Unknown), claim(1, 15, Unknown)];
        assert_eq!(check(&claims, &[JOB], &[]), []);
        assert_eq!(check(&claims, &[], &[(15, JOB)]), []);
        assert_eq!(check(&claims, &[], &[]), [AnomalyKind::LostWrite]);
        assert_eq!(check(&claims, &[JOB], &[(10, JOB)]), [AnomalyKind::Duplicate]);
        assert_eq!(check(&claims, &[], &[(10, JOB), (15, JOB)]), [AnomalyKind::Duplicate]);
        assert_eq!(check(&[claim(0, 10, Refused)], &[], &[(10, JOB)]), [AnomalyKind::RefusedPresent]);
    }

    #[test]
    fn locked_job_may_be_claimed_only_on_another_instance() {
        let claims = [claim(0, 10, Committed), claim(1, 15, Refused)];
        assert_eq!(check(&claims, &[], &[(10, JOB)]), []);
        assert_eq!(history(&claims).duplicate_claims(), 1);
        let claims = [claim(0, 10, Committed), claim(0, 15, Refused)];
        assert_eq!(check(&claims, &[], &[(10, JOB)]), [AnomalyKind::LockNotExclusive]);
    }

    #[test]
    fn claim_of_a_completed_job_is_detected() {
        let claims = [claim(0, 10, Committed), claim(1, 30, Refused)];
        assert_eq!(check(&claims, &[], &[(10, JOB)]), [AnomalyKind::StaleRead]);
    }
}
