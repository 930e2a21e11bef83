//! What has happened to clusters, in Aurora's words, told from how they were and how they are.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::platform::{Cluster, Instance, State};

/// What takes longer is not on its way any more.
const FAILOVER_MAX: SignedDuration = SignedDuration::from_secs(60);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) at: Timestamp,
    pub(crate) source: Source,
    /// The cluster's or the instance's name.
    pub(crate) name: String,
    pub(crate) category: String,
    pub(crate) message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Source {
    Cluster,
    Instance,
}

impl Source {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Source::Cluster => "db-cluster",
            Source::Instance => "db-instance",
        }
    }
    /// As in an ARN.
    pub(crate) fn kind(self) -> &'static str {
        match self {
            Source::Cluster => "cluster",
            Source::Instance => "db",
        }
    }
}

/// A failover that is under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failover {
    began: Timestamp,
    from: String,
    zone: u8,
    /// Somebody asked for it.
    ordered: bool,
}

/// Follows the clusters.
#[derive(Debug, Default)]
pub(crate) struct Chronicle {
    last: BTreeMap<String, Cluster>,
    failovers: BTreeMap<String, Failover>,
}

pub(crate) fn event(at: Timestamp, source: Source, name: &str, category: &str, message: String) -> Event {
    Event { at, source, name: name.to_owned(), category: category.to_owned(), message }
}

impl Chronicle {
    /// Whether the cluster is between two writers.
    pub(crate) fn fails_over(&self, now: Timestamp, cluster: &str) -> bool {
        self.failovers.get(cluster).is_some_and(|failover| now < failover.began + FAILOVER_MAX)
    }

    /// Somebody asks the writer to hand over.
    pub(crate) fn ordered(&mut self, now: Timestamp, cluster: &Cluster) {
        if let Some(writer) = writer(cluster) {
            let failover =
                Failover { began: now, from: writer.name.clone(), zone: writer.zone, ordered: true };
            self.failovers.insert(cluster.name.clone(), failover);
        }
    }

    /// It will not.
    pub(crate) fn refused(&mut self, cluster: &str) {
        self.failovers.remove(cluster);
    }

    /// What has happened since the last look.
    pub(crate) fn see(&mut self, now: Timestamp, clusters: Vec<Cluster>) -> Vec<Event> {
        let mut events = Vec::new();
        let clusters: BTreeMap<String, Cluster> =
            clusters.into_iter().map(|cluster| (cluster.name.clone(), cluster)).collect();
        for (name, cluster) in &clusters {
            match self.last.remove(name) {
                Some(before) => {
                    compare(now, &before, cluster, &mut events);
                    self.follow_writer(now, &before, cluster, &mut events);
                }
                None => {
                    events.push(event(now, Source::Cluster, name, "creation", "DB cluster created".into()))
                }
            }
        }
        for name in self.last.keys() {
            self.failovers.remove(name);
            events.push(event(now, Source::Cluster, name, "deletion", "DB cluster deleted".into()));
        }
        self.last = clusters;
        events
    }

    /// Takes those for known that were there before anybody looked.
    pub(crate) fn begin(&mut self, clusters: Vec<Cluster>) {
        self.last = clusters.into_iter().map(|cluster| (cluster.name.clone(), cluster)).collect();
    }

    fn follow_writer(&mut self, now: Timestamp, before: &Cluster, after: &Cluster, events: &mut Vec<Event>) {
        let name = &after.name;
        if after.multi_master || after.state != State::Available || after.instances.is_empty() {
            // Nobody is to take over.
            self.failovers.remove(name);
            return;
        }
        let (old, new) = (writer(before), writer(after));
        let changed = old.map(|old| &old.name) != new.map(|new| &new.name);
        if let Some(old) = old.filter(|_| changed) {
            let lost = Failover { began: now, from: old.name.clone(), zone: old.zone, ordered: false };
            self.failovers.entry(name.clone()).or_insert(lost);
        }
        let Some(new) = new.filter(|_| changed) else { return };
        let Some(failover) = self.failovers.remove(name) else { return };
        let mut tell = |at, text| events.push(event(at, Source::Cluster, name, "failover", text));
        if failover.from == new.name {
            return tell(now, format!("Promoting previous primary again: {}", new.name));
        }
        let zones = if failover.zone == new.zone { "same" } else { "cross" };
        let by = if failover.ordered { "customer initiated " } else { "" };
        tell(failover.began, format!("Started {zones} AZ failover to DB instance: {}", new.name));
        tell(now, format!("Completed {by}failover to DB instance: {}", new.name));
    }
}

fn writer(cluster: &Cluster) -> Option<&Instance> {
    cluster.instances.iter().find(|instance| instance.writer)
}

fn compare(now: Timestamp, before: &Cluster, after: &Cluster, events: &mut Vec<Event>) {
    if before.state == State::Deleting && matches!(after.state, State::Available | State::Stopped) {
        let text = "DB cluster was not deleted because its final snapshot failed".to_owned();
        events.push(event(now, Source::Cluster, &after.name, "failure", text));
    }
    let mut tell = |name: &str, category, text: &str| {
        events.push(event(now, Source::Instance, name, category, text.to_owned()));
    };
    for instance in &after.instances {
        let name = &instance.name;
        let Some(old) = before.instances.iter().find(|old| old.name == *name) else {
            if instance.state == State::Available {
                tell(name, "creation", "DB instance created");
            }
            continue;
        };
        let (served, serves) = (old.state == State::Available, instance.state == State::Available);
        let another = old.run != instance.run;
        if served && (!serves || another) {
            tell(name, "availability", "DB instance shutdown");
        }
        match old.state {
            State::Creating if serves => tell(name, "creation", "DB instance created"),
            _ if serves && (!served || another) => tell(name, "availability", "DB instance restarted"),
            _ => {}
        }
    }
    for old in &before.instances {
        if !after.instances.iter().any(|instance| instance.name == old.name) {
            tell(&old.name, "deletion", "DB instance deleted");
        }
    }
}

#[cfg(test)]
mod tests;
