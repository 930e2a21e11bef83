//! What the supervisor tells of the cluster: to the endpoints, the console, and whoever waits.

use std::net::SocketAddr;
use std::sync::Arc;

use crds::cluster::Mode;
use crds::names::Component;
use crds::node_api::{NodeStatus, Role};
use tracing::{info, warn};

use super::archive::Recording;
use super::{LAST_WORDS_LINES, Supervisor};
use crate::control::Answer;
use crate::links::Network;
use crate::member::Member;
use crate::ports;
use crate::routes::{self, Backend, Seen};
use crate::screen;
use crate::setup::Setup;
use crate::status::{Address, Host, InstanceReport, Report, StorageReport};

impl Supervisor {
    /// Tells everybody what changed: endpoints, and whoever waits for the cluster to be ready.
    pub(super) fn changed(&mut self) {
        // Finished tasks are let go here, so that they do not pile up.
        while self.tasks.try_join_next().is_some() {}
        while self.answers.try_join_next().is_some() {}
        let seen = seen(&self.setup.members);
        if self.restoring && seen.is_empty() {
            // The volume to come uses epochs again, and its first writer follows nobody.
            (self.highest_epoch, self.led_to) = (0, None);
        }
        self.highest_epoch = self.highest_epoch.max(routes::highest_claim(&seen));
        let mut routes = routes::choose(&seen, self.highest_epoch);
        if self.setup.endpoints.is_empty() {
            // Everybody writes, and nobody is led to any of them.
            (routes.writer, routes.replicas) = (None, Vec::new());
        }
        routes.former = routes::former(&seen, routes.writer.as_ref(), self.led_to.as_deref());
        if let (Some(writer), None) = (&routes.writer, &routes.former) {
            self.led_to = Some(writer.name.clone());
        }
        let epoch = self.highest_epoch;
        self.setup.routes.send_if_modified(|current| {
            if (&current.writer, &current.former) != (&routes.writer, &routes.former) {
                match (&routes.writer, &routes.former) {
                    (_, Some(former)) => {
                        info!(instance = former, epoch, "the cluster endpoint still leads to")
                    }
                    (Some(writer), None) => {
                        info!(instance = writer.name, epoch, "the cluster endpoint leads to")
                    }
                    (None, None) => info!("the cluster endpoint leads nowhere: there is no writer"),
                }
            }
            let changed = *current != routes;
            *current = routes;
            changed
        });
        self.setup.customs.follow(&self.setup.routes.borrow());
        self.tell_of_changes();
        let now = screen::view(&self.setup);
        self.shown.send_if_modified(|last| {
            let changed = **last != now;
            if changed {
                *last = Arc::new(now);
            }
            changed
        });
        if self.announced && self.waiting_for_ready.is_empty() {
            return;
        }
        let report = self.report();
        if report.is_ready() {
            self.ready(&report);
        }
    }

    fn ready(&mut self, report: &Report) {
        if !self.announced {
            self.announced = true;
            info!(seconds = self.started.elapsed().as_secs_f64(), "ready");
            // For people in front of a terminal.
            if !self.setup.args.supervise {
                crate::commands::announce(report, self.setup.layout.root(), self.started.elapsed());
            }
        }
        for asker in std::mem::take(&mut self.waiting_for_ready) {
            self.answer(asker, Answer::Status(Box::new(report.clone())));
        }
    }

    pub(super) fn complain(&self) {
        if self.announced {
            return;
        }
        for (name, state) in self.report().unready() {
            let last_words = self.setup.layout.log_tail(&name, LAST_WORDS_LINES).join(" | ");
            warn!(process = name, ?state, last_words, "not ready yet");
        }
    }

    pub(super) fn report(&self) -> Report {
        let address = |of: &SocketAddr| {
            let of = ports::reached(*of);
            Address { host: of.ip().to_string(), port: of.port() }
        };
        let mode = self.setup.cluster.mode;
        let mut report = Report {
            mode,
            cluster: self.setup.endpoints.first().map(address),
            reader: self.setup.endpoints.get(1).map(address),
            credentials: self.setup.credentials.clone(),
            instances: Vec::new(),
            storage: Vec::new(),
            console: self.setup.console.address(),
            cuts: self.setup.network.as_ref().map(Network::cuts),
            hosts: self.hosts(),
            customs: Vec::new(),
            archive: self.recording.as_ref().map(Recording::report),
            ineffective_parameters: self.setup.args.ignored_options.iter().cloned().collect(),
        };
        report.customs.extend(
            self.setup
                .customs
                .all()
                .map(|(name, address)| Host { address: address.ip().to_string(), name: name.to_owned() }),
        );
        // Of a single-master cluster one instance is the writer: the one that the cluster endpoint leads to. What
        // a dead or paused one last said of itself would make it two.
        let writer = self.setup.routes.borrow().writer.as_ref().map(|backend| backend.name.clone());
        for member in &self.setup.members {
            let (name, state) = (member.name.clone(), member.process_state());
            let pid = member.running().map(|running| running.child.id());
            match member.part {
                Component::Instance => {
                    let writes = mode == Mode::MultiMaster || writer.as_ref() == Some(&name);
                    let role = if writes { Role::Writer } else { Role::Reader };
                    let (Address { host, port }, http) = (address(&member.public), member.http);
                    let (zone, tier) = (member.zone(), member.tier);
                    let instance = InstanceReport { name, role, state, host, port, http, pid, zone, tier };
                    report.instances.push(instance);
                    report.ineffective_parameters.extend(member.ineffective_parameters());
                }
                Component::Storage => {
                    report.storage.push(StorageReport { name, zone: member.zone(), state, pid });
                }
            }
        }
        report
    }

    /// The names of the endpoints, in the order in which they are shown.
    fn hosts(&self) -> Vec<Host> {
        let Setup { args, cluster, endpoints, members, .. } = &self.setup;
        let Some(domain) = &args.domain else { return Vec::new() };
        let endpoints = endpoints.iter().zip(domain.endpoints(&cluster.name));
        let instances = members.iter().filter(|member| member.part == Component::Instance);
        let instances = instances.map(|member| (&member.public, domain.instance(&member.name)));
        let host = |(address, name): (&SocketAddr, String)| Host { address: address.ip().to_string(), name };
        let customs: Vec<_> = self.setup.customs.all().collect();
        let customs = customs.iter().map(|(name, address)| (address, domain.custom(name)));
        endpoints.chain(instances).chain(customs).map(host).collect()
    }
}

/// The instances that endpoints may lead to.
fn seen(members: &[Member]) -> Vec<Seen<'_>> {
    let seen = members.iter().filter_map(|member| {
        let running = member.running()?;
        let usher = running.usher.clone()?;
        let status = match &running.status {
            Some(NodeStatus::Instance(status)) => Some(status),
            Some(NodeStatus::Storage(_) | NodeStatus::Archive(_)) | None => None,
        };
        let backend = Backend { name: member.name.clone(), usher };
        Some(Seen { backend, paused: running.paused, status })
    });
    seen.collect()
}
