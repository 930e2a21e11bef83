//! What changes about a cluster while it runs: its instances, what they go by, the password, and endpoints of some of them. It is
//! written down at once, so that the next run has it too.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;

use crds::names::Component;
use crds::node_api::{Settings, SettingsStatus, basic_authorization};
use crds::realism::RealismSpec;

use super::http::ask_for_body;
use super::{HAND_OVER, Supervisor};
use crate::control::{Answer, Asker};
use crate::customs::{CUSTOMS_MAX, Custom};
use crate::layout::{LayoutError, Record};
use crate::manifest;
use crate::member::{Ending, Member, State};
use crate::ports;
use crate::roster::{INSTANCES_MAX, Named};
use crate::status::{Credentials, ProcessState};

/// The address of the first custom endpoint: after those of all instances that there may be.
const CUSTOMS_FIRST: u8 = 100;

const _: () = assert!(CUSTOMS_FIRST as u16 > INSTANCES_MAX + 2, "instances have addresses below those");
const _: () = assert!(CUSTOMS_FIRST < 255 - CUSTOMS_MAX, "they are numbers of an address");

impl Supervisor {
    pub(super) fn tell_of_changes(&mut self) {
        if self.waiting_for_change.is_empty() {
            return;
        }
        let now = self.report();
        let (same, changed) =
            std::mem::take(&mut self.waiting_for_change).into_iter().partition(|(known, _)| *known == now);
        self.waiting_for_change = same;
        for (_, asker) in changed {
            self.answer(asker, Answer::Status(Box::new(now.clone())));
        }
    }

    fn instances(&self) -> impl Iterator<Item = &Member> {
        self.setup.members.iter().filter(|member| member.part == Component::Instance)
    }

    /// Ports that are somebody's, also while nobody listens there.
    pub(super) fn used_ports(&self) -> Vec<u16> {
        let members = self.setup.members.iter();
        members
            .flat_map(|member| [member.http, member.address.port()])
            .chain(self.setup.endpoints.iter().chain(&self.setup.places).map(SocketAddr::port))
            .chain(self.setup.archive_port)
            .collect()
    }

    pub(super) fn add_instance(&mut self, name: String, tier: u8) -> Answer {
        if self.setup.members.iter().any(|member| member.name == name) {
            return Answer::Refused(format!("there is a {name} already"));
        }
        let taken: BTreeSet<u16> = self.instances().map(|member| member.number).collect();
        let Some(number) = (0..INSTANCES_MAX).find(|number| !taken.contains(number)) else {
            return Answer::Refused(format!("a cluster has {INSTANCES_MAX} instances at most"));
        };
        let Some(public) = self.setup.places.get(usize::from(number)).copied() else {
            let text =
                "this playground has no address for another instance: start it with --one-port or --domain";
            return Answer::Refused(text.into());
        };
        let mut used = self.used_ports();
        let mut port = || {
            let port = self.setup.block.another(&used)?;
            used.push(port);
            Ok::<_, ports::PortsError>(port)
        };
        let own = if self.setup.args.bind.is_some() { port().map(ports::loopback) } else { Ok(public) };
        let (own, http) = match (own, port()) {
            (Ok(own), Ok(http)) => (own, http),
            (Err(error), _) | (_, Err(error)) => return Answer::Refused(error.to_string()),
        };
        let done = format!("{name} is added");
        self.setup.members.push(Named { number, name, tier }.member(own, public, http));
        self.start(self.setup.members.len() - 1);
        self.write_down(done)
    }

    /// Has an instance end that is forgotten then: where it is, or the answer if there is nothing to wait for.
    pub(super) fn remove_instance(&mut self, name: &str) -> Result<usize, Answer> {
        let found = |member: &Member| member.part == Component::Instance && member.name == name;
        let Some(index) = self.setup.members.iter().position(found) else {
            return Err(Answer::Refused(format!("there is no instance {name}")));
        };
        let member = &mut self.setup.members[index];
        match member.running_mut() {
            Some(running) => {
                running.end(Ending::Removed);
                Ok(index)
            }
            None => {
                member.state = State::Ended(Ending::Removed);
                self.forget_removed();
                Err(Answer::Done(format!("{name} is removed")))
            }
        }
    }

    pub(super) fn forget_removed(&mut self) {
        let before = self.setup.members.len();
        self.setup.members.retain(|member| !matches!(member.state, State::Ended(Ending::Removed)));
        if self.setup.members.len() < before {
            // It is gone, whether that could be written down or not.
            if let Answer::Refused(error) = self.write_down(String::new()) {
                tracing::warn!(error, "the next start has the instance again");
            }
            self.changed();
        }
    }

    /// Keeps what has changed for the next run.
    fn write_down(&self, done: String) -> Answer {
        let roster: Vec<Named> = self.instances().map(Named::of).collect();
        let written = self.setup.layout.record().and_then(|record| {
            let record =
                record.ok_or_else(|| LayoutError::Absent { path: self.setup.layout.root().into() })?;
            let mut spec = record.spec.clone();
            // What `realism` makes stays its own, and goes with it.
            let made = spec.realism.as_ref().map(RealismSpec::parameters).unwrap_or_default();
            let given =
                self.setup.cluster.parameters.iter().filter(|(name, value)| made.get(*name) != Some(value));
            spec.parameters = manifest::as_written(given);
            self.setup.layout.write_record(&Record { roster: Some(roster), spec, ..record })
        });
        written.map_or_else(|error| Answer::Refused(error.to_string()), |()| Answer::Done(done))
    }

    pub(super) fn go_by(
        &mut self,
        parameters: Option<(BTreeMap<String, String>, BTreeSet<String>)>,
        tiers: &BTreeMap<String, u8>,
        asker: Asker,
    ) {
        if let Some((mut parameters, at_restart)) = parameters {
            if self.setup.seeded {
                // As at its start: what the cluster before it does at its times is not to be done twice.
                parameters.entry("event_scheduler".to_owned()).or_insert_with(|| "OFF".to_owned());
            }
            self.setup.cluster.parameters = parameters;
            self.setup.at_restart = at_restart;
        }
        for member in &mut self.setup.members {
            member.tier = tiers.get(&member.name).copied().unwrap_or(member.tier);
        }
        let serving = self.settings(|member| member.process_state() == ProcessState::Ready);
        let mut waiting = self.waiting_for_restart();
        let written = self.write_down(String::new());
        self.changed();
        self.answers.spawn(async move {
            for (name, address, request) in serving {
                match tell(address, &request).await {
                    Ok(status) => waiting.extend(status.at_restart),
                    Err(error) => {
                        let text =
                            format!("{name} cannot be told: {error}; it has them after its next start");
                        return asker.answer(Answer::Refused(text)).await;
                    }
                }
            }
            let names = waiting.into_iter().collect::<Vec<_>>().join(",");
            let answer = if let Answer::Refused(_) = written { written } else { Answer::Done(names) };
            asker.answer(answer).await;
        });
    }

    /// What each of these instances is to be sent, so that it goes by what there is now.
    pub(super) fn settings(&mut self, of: impl Fn(&Member) -> bool) -> Vec<(String, SocketAddr, String)> {
        let Credentials { user, password, .. } = &self.setup.credentials;
        let login = basic_authorization(user.as_bytes(), password.as_bytes());
        let told = self.instances().filter(|member| of(member)).map(|member| {
            let mut parameters = self.setup.cluster.parameters.clone();
            for name in self.setup.at_restart.iter().filter(|_| member.running().is_some()) {
                match member.running().and_then(|running| running.goes_by.get(name)) {
                    Some(value) => parameters.insert(name.clone(), value.clone()),
                    None => parameters.remove(name),
                };
            }
            (member.name.clone(), parameters)
        });
        let told: BTreeMap<String, BTreeMap<String, String>> = told.collect();
        let mut requests = Vec::new();
        for member in &mut self.setup.members {
            let Some(parameters) = told.get(&member.name) else { continue };
            if let Some(running) = member.running_mut() {
                running.goes_by.clone_from(parameters);
            }
            let settings = Settings { parameters: parameters.clone(), tier: member.tier };
            let address = member.http_address();
            requests.push((member.name.clone(), address, settings.http(&address.to_string(), &login)));
        }
        requests
    }

    /// The server variables that some instance is to take over only when it starts again.
    fn waiting_for_restart(&self) -> BTreeSet<String> {
        let running: Vec<_> = self.instances().filter_map(Member::running).collect();
        let now = &self.setup.cluster.parameters;
        let waits =
            |name: &&String| running.iter().any(|running| running.goes_by.get(*name) != now.get(*name));
        self.setup.at_restart.iter().filter(waits).cloned().collect()
    }

    pub(super) fn change_password(&mut self, password: String) -> Answer {
        match self.setup.layout.write_password(&password) {
            Ok(()) => {
                // The instances look at the file.
                self.read_password();
                Answer::Done("the password is changed".into())
            }
            Err(error) => Answer::Refused(error.to_string()),
        }
    }

    pub(super) fn set_customs(&mut self, customs: Vec<Custom>) -> Answer {
        let cluster = self.setup.endpoints.first().copied();
        let Some(cluster) = cluster.filter(|_| self.setup.args.has_one_port()) else {
            let text = "there is no address for such endpoints: they need the mode SingleMaster, and --one-port or --domain";
            return Answer::Refused(text.into());
        };
        let now = self.setup.routes.borrow().clone();
        let block = &self.setup.block;
        let address = |number| SocketAddr::new(block.address(CUSTOMS_FIRST + number).into(), cluster.port());
        match self.setup.customs.set(customs, &now, address) {
            Ok(()) => {
                self.changed();
                Answer::Done("the endpoints are set".into())
            }
            Err(error) => Answer::Refused(error),
        }
    }
}

/// Tells an instance what to go by.
async fn tell(address: SocketAddr, request: &str) -> io::Result<SettingsStatus> {
    let (status, body) = ask_for_body(address, request, HAND_OVER).await?;
    serde_json::from_str(&body).map_err(|_| io::Error::other(status))
}
