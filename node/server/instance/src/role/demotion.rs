//! Keeps clients off a former writer until the cluster endpoint has left it.
//!
//! On Kubernetes, the endpoint moves about a second after the promotion of the new writer. A client that reconnects
//! in between would reach the former writer, now a replica, and get error 1290 for as long as it keeps that
//! connection. The instance therefore refuses clients briefly after its demotion, and again once it learns of
//! its successor. It accepts them in between, because an election can take any time.
//!
//! If no operator was running, the endpoint moves much later, and the process may have restarted meanwhile. The
//! operator therefore reports the move, and the instance then acts as if it had just been demoted.

use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(super) struct Demotion {
    /// How long the endpoint may take to move, until the successor is known.
    pending_delay: Option<Duration>,
    refuses_until: Option<Instant>,
}

impl Demotion {
    /// Records that the instance has lost the writer role. With a delay of zero, it refuses no client.
    pub(super) fn start(endpoint_delay: Duration, now: Instant) -> Demotion {
        let pending_delay = Some(endpoint_delay).filter(|delay| !delay.is_zero());
        Demotion { pending_delay, refuses_until: pending_delay.map(|delay| now + delay) }
    }

    /// Records that another instance is the writer. Returns whether the open connections must be closed, because
    /// they may have come through the cluster endpoint.
    pub(super) fn record_successor(&mut self, now: Instant) -> bool {
        self.pending_delay.take().inspect(|delay| self.refuses_until = Some(now + *delay)).is_some()
    }

    /// Returns when the instance accepts clients again, or `None` if it does so now.
    pub(super) fn refuses_until(&self, now: Instant) -> Option<Instant> {
        self.refuses_until.filter(|until| now < *until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_refused_after_the_demotion_and_once_after_a_late_promotion() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut demotion = Demotion::start(Duration::from_secs(2), at(0));
        assert_eq!([1, 2].map(|time| demotion.refuses_until(at(time))), [Some(at(2)), None]);
        assert!(demotion.record_successor(at(10)));
        assert!(!demotion.record_successor(at(11)));
        assert_eq!([11, 12].map(|time| demotion.refuses_until(at(time))), [Some(at(12)), None]);
    }

    #[test]
    fn without_a_delay_no_client_is_refused() {
        let now = Instant::now();
        let mut demotion = Demotion::start(Duration::ZERO, now);
        assert!(!demotion.record_successor(now));
        assert_eq!(demotion.refuses_until(now), None);
    }
}
