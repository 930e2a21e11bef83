//! Leader election among operator replicas, using a Lease. Each update carries the `resourceVersion` that was
//! read, so only one of two candidates succeeds.
//!
//! The lease expires when its record has not changed for the lease duration **as measured by the local
//! clock**; remote clocks are never compared. A leader that cannot renew for that long steps down. Two
//! simultaneous leaders would still be harmless: every change to a cluster's objects is an idempotent
//! server-side apply, and the data plane elects the writer.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, Client};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// How long the lease is valid without renewal.
const LEASE_SECONDS: i32 = 9;
const LEASE_DURATION: Duration = Duration::from_secs(LEASE_SECONDS as u64);
/// Interval at which the leader renews the lease and the other replicas check it.
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
const _: () = assert!(
    RENEW_INTERVAL.as_secs() * 3 < LEASE_DURATION.as_secs(),
    "the lease must survive two failed renewals"
);

#[derive(Debug, thiserror::Error)]
pub(crate) enum ElectionError {
    #[error("{identity} lost the leader lease to {holder:?}")]
    Lost { identity: String, holder: String },
    #[error("failed to renew the leader lease within {LEASE_DURATION:?}")]
    Expired(#[source] Box<kube::Error>),
}

/// What a replica should do with the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaseAction {
    /// This replica holds the lease.
    Renew,
    /// The lease is free or has expired.
    Acquire,
    /// Another replica holds the lease.
    StandBy,
}

/// Decides what to do with the lease. `unchanged` is how long its record has been observed without a change.
fn choose_action(holder: &str, me: &str, unchanged: Duration) -> LeaseAction {
    if holder == me {
        LeaseAction::Renew
    } else if holder.is_empty() || unchanged > LEASE_DURATION {
        LeaseAction::Acquire
    } else {
        LeaseAction::StandBy
    }
}

/// One replica's state in the leader election.
pub(crate) struct LeaderElection {
    leases: Api<Lease>,
    name: String,
    identity: String,
    observed: Option<(String, Instant)>,
}

impl LeaderElection {
    pub(crate) fn new(client: Client, namespace: &str, name: &str, identity: &str) -> LeaderElection {
        LeaderElection {
            leases: Api::namespaced(client, namespace),
            name: name.to_owned(),
            identity: identity.to_owned(),
            observed: None,
        }
    }

    /// Returns true once this replica is elected, or false if `stop` is cancelled first.
    ///
    /// # Errors
    ///
    /// Currently never fails: API server errors are retried.
    pub(crate) async fn wait_until_elected(
        &mut self,
        stop: &CancellationToken,
    ) -> Result<bool, ElectionError> {
        let mut ticks = tokio::time::interval(RENEW_INTERVAL);
        let mut logged_holder = None;
        loop {
            tokio::select! {
                () = stop.cancelled() => return Ok(false),
                _ = ticks.tick() => {}
            }
            match tokio::time::timeout(RENEW_INTERVAL, self.try_acquire_or_renew()).await {
                Ok(Ok(LeaseAttemptResult::Acquired)) => return Ok(true),
                Ok(Ok(LeaseAttemptResult::HeldByOther(holder)))
                    if logged_holder.as_ref() != Some(&holder) =>
                {
                    info!(holder, "another operator replica is the leader; standing by");
                    logged_holder = Some(holder);
                }
                Ok(Ok(LeaseAttemptResult::HeldByOther(_) | LeaseAttemptResult::Conflict)) => {}
                Ok(Err(error)) => warn!(%error, "failed to check the leader lease"),
                Err(_) => warn!("timed out checking the leader lease"),
            }
        }
    }

    /// Renews the lease until `stop` is cancelled.
    ///
    /// # Errors
    ///
    /// Fails if the lease was lost or could not be renewed in time.
    pub(crate) async fn keep_renewing_lease(
        &mut self,
        stop: &CancellationToken,
    ) -> Result<(), ElectionError> {
        let mut renewed = Instant::now();
        let mut ticks = tokio::time::interval(RENEW_INTERVAL);
        loop {
            tokio::select! {
                () = stop.cancelled() => return Ok(()),
                _ = ticks.tick() => {}
            }
            let started = Instant::now();
            let attempt = tokio::time::timeout(RENEW_INTERVAL, self.try_acquire_or_renew()).await;
            match attempt {
                Ok(Ok(LeaseAttemptResult::Acquired)) => renewed = started,
                Ok(Ok(LeaseAttemptResult::HeldByOther(holder))) => {
                    return Err(ElectionError::Lost { identity: self.identity.clone(), holder });
                }
                Ok(Ok(LeaseAttemptResult::Conflict)) | Err(_) if renewed.elapsed() < LEASE_DURATION => {}
                Ok(Err(error)) if renewed.elapsed() < LEASE_DURATION => {
                    warn!(%error, "failed to renew the leader lease")
                }
                Ok(Err(error)) => return Err(ElectionError::Expired(Box::new(error))),
                Ok(Ok(LeaseAttemptResult::Conflict)) | Err(_) => {
                    let holder = "an unknown replica".to_owned();
                    return Err(ElectionError::Lost { identity: self.identity.clone(), holder });
                }
            }
        }
    }

    /// Releases the lease, so that another replica need not wait for it to expire.
    pub(crate) async fn release(&mut self) {
        let released = async {
            let mut lease = self.leases.get(&self.name).await?;
            if holder_of(&lease) == self.identity {
                lease.spec.get_or_insert_default().holder_identity = Some(String::new());
                self.leases.replace(&self.name, &PostParams::default(), &lease).await?;
            }
            Ok::<(), kube::Error>(())
        };
        match tokio::time::timeout(RENEW_INTERVAL, released).await {
            Ok(Ok(())) => info!("released the leader lease"),
            Ok(Err(error)) => warn!(%error, "failed to release the leader lease"),
            Err(_) => warn!("timed out releasing the leader lease"),
        }
    }

    async fn try_acquire_or_renew(&mut self) -> Result<LeaseAttemptResult, kube::Error> {
        let Some(lease) = self.leases.get_opt(&self.name).await? else {
            let lease = Lease {
                metadata: ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() },
                spec: Some(self.renewed_spec(&LeaseSpec::default(), LeaseAction::Acquire)),
            };
            return to_lease_attempt_result(self.leases.create(&PostParams::default(), &lease).await);
        };
        let version = lease.metadata.resource_version.clone().unwrap_or_default();
        let unchanged = match &self.observed {
            Some((observed, since)) if *observed == version => since.elapsed(),
            Some(_) | None => {
                self.observed = Some((version, Instant::now()));
                Duration::ZERO
            }
        };
        let holder = holder_of(&lease);
        let action = choose_action(&holder, &self.identity, unchanged);
        match action {
            LeaseAction::StandBy => Ok(LeaseAttemptResult::HeldByOther(holder)),
            LeaseAction::Renew | LeaseAction::Acquire => {
                let spec = self.renewed_spec(lease.spec.as_ref().unwrap_or(&LeaseSpec::default()), action);
                // The metadata carries the `resourceVersion` that was read, so a concurrent update causes a
                // conflict.
                let lease = Lease { metadata: lease.metadata, spec: Some(spec) };
                to_lease_attempt_result(self.leases.replace(&self.name, &PostParams::default(), &lease).await)
            }
        }
    }

    fn renewed_spec(&self, old: &LeaseSpec, action: LeaseAction) -> LeaseSpec {
        let now = MicroTime(Timestamp::now());
        let taking = action == LeaseAction::Acquire;
        LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: Some(LEASE_SECONDS),
            renew_time: Some(now.clone()),
            acquire_time: if taking { Some(now) } else { old.acquire_time.clone() },
            lease_transitions: Some(old.lease_transitions.unwrap_or(0) + i32::from(taking)),
            ..old.clone()
        }
    }
}

enum LeaseAttemptResult {
    Acquired,
    HeldByOther(String),
    /// The lease changed between the read and the write.
    Conflict,
}

fn to_lease_attempt_result(result: Result<Lease, kube::Error>) -> Result<LeaseAttemptResult, kube::Error> {
    match result {
        Ok(_) => Ok(LeaseAttemptResult::Acquired),
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(LeaseAttemptResult::Conflict),
        Err(error) => Err(error),
    }
}

fn holder_of(lease: &Lease) -> String {
    lease.spec.as_ref().and_then(|spec| spec.holder_identity.clone()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holder_renews_even_after_expiry() {
        assert_eq!(choose_action("a", "a", LEASE_DURATION * 3), LeaseAction::Renew);
    }

    #[test]
    fn released_lease_is_acquired_immediately() {
        assert_eq!(choose_action("", "a", Duration::ZERO), LeaseAction::Acquire);
    }

    #[test]
    fn lease_of_another_holder_is_acquired_only_after_expiry() {
        assert_eq!(choose_action("b", "a", LEASE_DURATION), LeaseAction::StandBy);
        assert_eq!(choose_action("b", "a", LEASE_DURATION + Duration::from_millis(1)), LeaseAction::Acquire);
    }
}
