//! Summarizes a status report in one line: whether the cluster accepts writes, and which nodes are down.

use console::health::{Health, HealthState};
use crds::auto_pause::AutoPauseStage;
use crds::cluster::ClusterMode;

use super::{ProcessState, StatusReport};
use crate::commands::fetch_status;
use crate::data_dir::DataDir;

/// Returns whether a cluster with auto-pause is available, without a connection that would keep it from pausing.
/// Returns `None` if auto-pause is disabled or the cluster is not running.
pub(crate) fn auto_pause_health(layout: &DataDir) -> Option<bool> {
    let report = fetch_status(layout).ok()?;
    report.auto_pause.map(|_| report.health().state != HealthState::Unavailable)
}

impl StatusReport {
    /// Returns the number of storage nodes that must accept a write.
    fn write_quorum(&self) -> usize {
        self.storage.len() / 2 + 1
    }

    pub(crate) fn ready_storage_nodes(&self) -> usize {
        self.storage.iter().filter(|node| node.state == ProcessState::Ready).count()
    }

    /// Describes the lost write quorum, if too few storage nodes are ready.
    pub(crate) fn describe_quorum_loss(&self) -> Option<String> {
        let (ready, all, needed) = (self.ready_storage_nodes(), self.storage.len(), self.write_quorum());
        (ready < needed)
            .then(|| format!("{ready} of {all} storage nodes are ready, and the write quorum needs {needed}"))
    }

    /// Returns a suffix that says why a storage node cannot finish starting, such as a full disk. It may be empty.
    pub(crate) fn startup_obstacle(&self) -> String {
        let mut starting = self.storage.iter().filter(|node| node.state == ProcessState::Starting);
        starting
            .find_map(|node| node.write_error.as_ref())
            .map_or_else(String::new, |error| format!(": {error}"))
    }

    pub(crate) fn health(&self) -> Health {
        if let Some(reason) = self.write_outage_reason() {
            return Health { state: HealthState::Unavailable, summary: format!("{reason}.") };
        }
        let mut summary = match (self.auto_pause.unwrap_or_default().stage, self.writer()) {
            (AutoPauseStage::Pausing | AutoPauseStage::Paused, _) => {
                "the cluster is paused, and the next connection resumes it.".to_owned()
            }
            (AutoPauseStage::Resuming, _) => "the cluster is resuming.".to_owned(),
            (AutoPauseStage::Active, Some(writer)) => format!("{} is the writer.", writer.name),
            (AutoPauseStage::Active, None) => "every ready instance accepts writes.".to_owned(),
        };
        summary += &format!(
            " {} of {} instances and {} of {} storage nodes are ready.",
            self.ready_instances().count(),
            self.instances.len(),
            self.ready_storage_nodes(),
            self.storage.len()
        );
        let mut problems = Vec::new();
        if self.partitions.as_ref().is_some_and(|partitions| !partitions.is_empty()) {
            problems.push(" A network partition is active.".to_owned());
        }
        problems
            .extend(self.faults.iter().map(|(name, fault)| format!(" {name} is {}.", fault.kind.describe())));
        let rejecting = self.storage.iter().filter(|node| node.write_error.is_some());
        problems.extend(rejecting.map(|node| format!(" {} rejects writes.", node.name)));
        let archive = self.archive.iter().filter(|archive| archive.state != ProcessState::Ready);
        problems.extend(archive.map(|archive| format!(" {} is not ready.", archive.name)));
        if !self.table_warnings.is_empty() {
            problems.push(" Some tables need repair.".to_owned());
        }
        let are_nodes_ready = match self.is_auto_paused() {
            true => self.ready_storage_nodes() == self.storage.len(),
            false => self.unready_processes().is_empty(),
        };
        let is_healthy = problems.is_empty() && are_nodes_ready;
        let state = if is_healthy { HealthState::Healthy } else { HealthState::Degraded };
        Health { state, summary: summary + &problems.concat() }
    }

    /// Returns whether no fault or partition keeps an instance from the votes that a write needs.
    fn reaches_quorum(&self, instance: &str) -> bool {
        let is_cut = |node: &str| {
            let mut cuts = self.partitions.iter().flatten().map(|cut| [cut.from.as_str(), cut.to.as_str()]);
            cuts.any(|ends| ends.contains(&instance) && ends.contains(&node))
        };
        let voters = self.storage.iter().filter(|node| {
            node.state == ProcessState::Ready && node.write_error.is_none() && !is_cut(&node.name)
        });
        !self.faults.contains_key(instance) && voters.count() >= self.write_quorum()
    }

    /// Returns the reason why writes fail, if they do.
    fn write_outage_reason(&self) -> Option<String> {
        if let Some(loss) = self.describe_quorum_loss() {
            return Some(format!("writes fail because {loss}{}", self.startup_obstacle()));
        }
        let ready = self.storage.iter().filter(|node| node.state == ProcessState::Ready);
        let errors: Vec<&str> = ready.filter_map(|node| node.write_error.as_deref()).collect();
        if self.ready_storage_nodes() - errors.len() < self.write_quorum() {
            return Some(format!("{} storage nodes reject writes: {}", errors.len(), errors[0]));
        }
        if self.is_auto_paused() {
            return None;
        }
        if self.ready_instances().next().is_none() {
            return Some("no instance is ready".to_owned());
        }
        if self.mode == ClusterMode::MultiMaster {
            let is_cut_off = !self.ready_instances().any(|instance| self.reaches_quorum(&instance.name));
            return is_cut_off.then(|| "no instance can reach a write quorum of storage nodes".to_owned());
        }
        let Some(writer) = self.writer().filter(|writer| writer.state == ProcessState::Ready) else {
            return Some("there is no writer until a replica has been promoted".to_owned());
        };
        if !self.reaches_quorum(&writer.name) {
            return Some(format!("the writer {} cannot reach a write quorum of storage nodes", writer.name));
        }
        self.stale_cluster_target().map(|stale| {
            format!(
                "{} is the writer, but the cluster endpoint still points to {stale} (simulated DNS delay)",
                writer.name
            )
        })
    }
}
