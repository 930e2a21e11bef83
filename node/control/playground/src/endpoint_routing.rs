//! Computes where the endpoints route. The functions are pure and touch no connection.
//!
//! Invariants:
//! - The cluster endpoint routes to the writer with the highest epoch ever observed, or to no instance. A
//!   writer with an older epoch gets no connections, even if it is the only one that responds.
//! - When stale DNS is simulated, the cluster endpoint keeps routing to the previous writer, by name, until
//!   the new writer reports that the delay has passed.
//! - The reader endpoint routes to the least loaded ready replica, or to the writer if there is none. A fresh or stale
//!   reader never routes to the writer.
//! - A custom endpoint routes to no frozen instance and no former writer. It routes to a writer that cannot commit only
//!   if it has no other instance.

use std::collections::BTreeMap;
use std::sync::Arc;

use crds::cluster::ClusterMode;
use crds::endpoints::CustomEndpoint;
use node_api::{InstanceState, InstanceStatus, Role};
use node_mysql::HandoffSender;

use crate::endpoints::ClientConnections;
use crate::status::EndpointTargets;

/// An instance that an endpoint can route to.
#[derive(Clone, Debug)]
pub(crate) struct RouteTarget {
    pub(crate) name: String,
    /// Hands client sockets to the instance.
    pub(crate) handoff: Arc<HandoffSender>,
}

impl PartialEq for RouteTarget {
    /// Compares the channels that pass client sockets to the instances. Each start of an instance has a new
    /// channel, so a restarted instance is a different target.
    fn eq(&self, other: &RouteTarget) -> bool {
        Arc::ptr_eq(&self.handoff, &other.handoff)
    }
}

impl Eq for RouteTarget {}

/// The current targets of the endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EndpointRoutes {
    /// The writer, if one is known.
    pub(crate) writer: Option<RouteTarget>,
    /// The previous writer, for as long as a simulated DNS delay keeps the cluster endpoint routing to it,
    /// whether or not it is running.
    pub(crate) stale_writer: Option<String>,
    /// The ready replicas.
    pub(crate) replicas: Vec<RouteTarget>,
    /// The ready instances that are neither frozen nor former writers.
    pub(crate) serving: Vec<RouteTarget>,
    /// The names of the writers that are connected to too few storage nodes to commit.
    pub(crate) cut_off: Vec<String>,
    /// All instances that accept connections, including those that cannot run every statement.
    pub(crate) instances: Vec<RouteTarget>,
    /// The names of all instances, running or not, by number.
    pub(crate) instance_names: BTreeMap<u16, String>,
    /// Whether new connections wait, because the cluster is pausing, paused or resuming.
    pub(crate) holds_connections: bool,
    /// Whether the endpoints stay silent about a failed instance, as a dead host does.
    pub(crate) has_aurora_failures: bool,
    /// Whether the reader is fresh or stale. The writer would accept its writes, and show it those of the test.
    pub(crate) reader_needs_replica: bool,
    /// The count of connections, which all endpoints of the cluster share.
    pub(crate) clients: ClientConnections,
}

impl EndpointRoutes {
    /// Returns the instances among which the reader endpoint chooses.
    pub(crate) fn reader_targets(&self) -> &[RouteTarget] {
        if self.replicas.is_empty() && !self.reader_needs_replica {
            self.writer.as_slice()
        } else {
            &self.replicas
        }
    }

    /// Returns the instances among which a custom endpoint of the manifest chooses.
    pub(crate) fn custom_targets(&self, custom: &CustomEndpoint) -> Vec<RouteTarget> {
        let is_included = |target: &&RouteTarget| {
            let writes = self.writer.as_ref() == Some(target);
            self.instance_names
                .iter()
                .any(|(number, name)| *name == target.name && custom.includes(*number, writes))
        };
        let (cut_off, connected): (Vec<_>, Vec<_>) = self
            .serving
            .iter()
            .filter(is_included)
            .cloned()
            .partition(|target| self.cut_off.contains(&target.name));
        if connected.is_empty() { cut_off } else { connected }
    }

    pub(crate) fn targets(&self) -> EndpointTargets {
        let names = |targets: &[RouteTarget]| targets.iter().map(|target| target.name.clone()).collect();
        let writer = self.writer.as_slice();
        EndpointTargets {
            cluster: self.stale_writer.clone().map_or_else(|| names(writer), |stale| vec![stale]),
            reader: names(self.reader_targets()),
        }
    }
}

/// The observed state of a running instance.
#[derive(Clone, Debug)]
pub(crate) struct ObservedInstance<'a> {
    pub(crate) backend: RouteTarget,
    /// Whether a command has paused the process.
    pub(crate) paused: bool,
    /// The last status that the instance has reported since its process started.
    pub(crate) status: Option<&'a InstanceStatus>,
}

/// Computes the routes from the running instances and the highest epoch observed so far.
pub(crate) fn compute_routes(observed: &[ObservedInstance<'_>], highest_epoch: u64) -> EndpointRoutes {
    let writer = observed.iter().find(|one| {
        one.status
            .is_some_and(|s| s.ready && s.role == Role::Writer && s.epoch > 0 && s.epoch >= highest_epoch)
    });
    let replicas = observed
        .iter()
        .filter(|one| !one.paused && one.status.is_some_and(|s| s.ready && s.role == Role::Reader))
        .map(|one| one.backend.clone())
        .collect();
    let listens = |status: &InstanceStatus| status.ready || status.state == InstanceState::Isolated;
    let instances = observed.iter().filter(|one| one.status.is_some_and(listens));
    let instances = instances.map(|one| one.backend.clone()).collect();
    let serves = |status: &InstanceStatus| status.ready && !is_former_writer(status, highest_epoch);
    let serving = observed.iter().filter(|one| !one.paused && one.status.is_some_and(serves));
    EndpointRoutes {
        writer: writer.map(|one| one.backend.clone()),
        replicas,
        serving: serving.map(|one| one.backend.clone()).collect(),
        instances,
        ..EndpointRoutes::default()
    }
}

/// Returns whether an instance has missed its replacement as the writer. Such an instance is cut off from the storage
/// nodes, and keeps reporting that it is ready.
pub(crate) fn is_former_writer(status: &InstanceStatus, highest_epoch: u64) -> bool {
    status.mode == ClusterMode::SingleMaster && status.role == Role::Writer && status.epoch < highest_epoch
}

/// Returns the names of the writers that are connected to fewer storage nodes than the write quorum.
pub(crate) fn cut_off_writers(observed: &[ObservedInstance<'_>], write_quorum: u8) -> Vec<String> {
    let is_cut_off = |status: &InstanceStatus| {
        status.role == Role::Writer && status.storage_nodes.is_some_and(|count| count < write_quorum)
    };
    let cut_off = observed.iter().filter(|one| one.status.is_some_and(is_cut_off));
    cut_off.map(|one| one.backend.name.clone()).collect()
}

/// Returns the previous writer if the cluster endpoint should still route to it instead of to the current
/// writer.
pub(crate) fn stale_writer_name(
    observed: &[ObservedInstance<'_>],
    writer: Option<&RouteTarget>,
    previous_target: Option<&str>,
) -> Option<String> {
    let is_stale = observed.iter().any(|one| {
        let is_relevant = writer.is_none_or(|writer| *writer == one.backend);
        is_relevant && one.status.is_some_and(|status| status.endpoint_waits)
    });
    previous_target
        .filter(|name| is_stale && writer.is_none_or(|writer| writer.name != *name))
        .map(str::to_owned)
}

/// Returns the highest epoch among the instances that report being the writer.
pub(crate) fn highest_writer_epoch(observed: &[ObservedInstance<'_>]) -> u64 {
    let claims = observed.iter().filter_map(|one| one.status).filter(|s| s.role == Role::Writer);
    claims.map(|s| s.epoch).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use node_mysql::HandoffReceiver;

    use super::*;

    fn status(role: Role, epoch: u64) -> InstanceStatus {
        InstanceStatus { role, epoch, ready: true, ..InstanceStatus::default() }
    }

    fn observed(name: &str, paused: bool, status: Option<&InstanceStatus>) -> ObservedInstance<'static> {
        let status = status.map(|s| &*Box::leak(Box::new(s.clone())));
        let (handoff, _) = HandoffReceiver::new().expect("a pair of sockets");
        ObservedInstance {
            backend: RouteTarget { name: name.into(), handoff: Arc::new(handoff) },
            paused,
            status,
        }
    }

    fn writer_and_replicas(observed: &[ObservedInstance<'_>], highest: u64) -> (Option<String>, Vec<String>) {
        let routes = compute_routes(observed, highest);
        (routes.writer.map(|b| b.name), routes.replicas.into_iter().map(|b| b.name).collect())
    }

    #[test]
    fn writer_gets_the_cluster_endpoint_and_replicas_the_reader_endpoint() {
        let all = [
            observed("a", false, Some(&status(Role::Writer, 1))),
            observed("b", false, Some(&status(Role::Reader, 1))),
            observed("c", false, None),
        ];
        assert_eq!(highest_writer_epoch(&all), 1);
        assert_eq!(writer_and_replicas(&all, 1), (Some("a".into()), vec!["b".into()]));
    }

    #[test]
    fn paused_writer_loses_the_endpoint_to_a_newer_epoch() {
        let all = [
            observed("a", true, Some(&status(Role::Writer, 1))),
            observed("b", false, Some(&status(Role::Writer, 2))),
        ];
        assert_eq!(writer_and_replicas(&all, highest_writer_epoch(&all)), (Some("b".into()), vec![]));
    }

    #[test]
    fn writer_with_an_old_epoch_is_never_routed_to() {
        let all = [observed("a", false, Some(&status(Role::Writer, 1)))];
        assert_eq!(writer_and_replicas(&all, 2), (None, vec![]));
    }

    #[test]
    fn stale_endpoint_routes_to_old_writer_until_the_delay_ends() {
        let is_stale = |role, endpoint_waits| InstanceStatus { endpoint_waits, ..status(role, 2) };
        let leads = |new: &InstanceStatus| {
            let all =
                [observed("a", false, Some(&is_stale(Role::Reader, true))), observed("b", false, Some(new))];
            stale_writer_name(&all, compute_routes(&all, 2).writer.as_ref(), Some("a"))
        };
        assert_eq!(leads(&is_stale(Role::Reader, true)).as_deref(), Some("a"), "there is no writer yet");
        assert_eq!(leads(&is_stale(Role::Writer, true)).as_deref(), Some("a"));
        assert_eq!(leads(&is_stale(Role::Writer, false)), None);
        assert_eq!(stale_writer_name(&[], None, Some("a")), None, "no stale endpoint is configured");
    }

    #[test]
    fn paused_replica_gets_no_new_connections() {
        let all = [observed("b", true, Some(&status(Role::Reader, 1)))];
        assert_eq!(writer_and_replicas(&all, 1), (None, vec![]));
    }
}
