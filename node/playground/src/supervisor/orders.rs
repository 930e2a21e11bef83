//! What people and programs ask of a playground, and what becomes of it.

use std::io::ErrorKind;

use crds::cluster::Mode;
use crds::names::Component;
use crds::node_api::{ResignRequest, basic_authorization};
use rustix::process::Signal;
use tracing::info;

use super::Supervisor;
use super::http::ask;
use crate::control::{Answer, Asker, Order, Verb};
use crate::links::{Network, NetworkError};
use crate::member::{Ending, Running, State};
use crate::process;
use crate::status::{Credentials, ProcessState};

impl Supervisor {
    pub(super) fn obey(&mut self, order: Order, asker: Asker) {
        self.read_password();
        let answer = match order {
            Order::Status => Answer::Status(Box::new(self.report())),
            Order::Ready => {
                self.waiting_for_ready.push(asker);
                return self.changed();
            }
            Order::Change(known) => {
                self.waiting_for_change.push((*known, asker));
                return self.tell_of_changes();
            }
            Order::AddInstance { name, tier } => self.add_instance(name, tier),
            Order::RemoveInstance(name) => match self.remove_instance(&name) {
                Ok(index) => return self.setup.members[index].waiting.push(asker),
                Err(answer) => answer,
            },
            Order::Settings { parameters, at_restart, tiers } => {
                let parameters = parameters.map(|parameters| (parameters, at_restart));
                return self.go_by(parameters, &tiers, asker);
            }
            Order::Password(password) => self.change_password(password),
            Order::Customs(customs) => self.set_customs(customs),
            Order::Process(verb, name) if self.recording.as_ref().is_some_and(|one| one.name() == name) => {
                return self.act_on_archive(verb, asker);
            }
            Order::Process(verb, name) => match self.setup.members.iter().position(|m| m.name == name) {
                Some(index) => match self.act(verb, index) {
                    Some(answer) => answer,
                    None => return self.setup.members[index].waiting.push(asker),
                },
                None => {
                    let names: Vec<&str> = self.setup.members.iter().map(|m| m.name.as_str()).collect();
                    Answer::Refused(format!("there is no {name}: the names are {}", names.join(", ")))
                }
            },
            Order::FailOver(to) => return self.fail_over(to, asker),
            Order::Realism(words) => return self.realism(&words, asker),
            Order::Cut { name, other, kind, one_way } => self.on_network(|network| {
                network.cut(&name, other.as_deref(), kind, one_way)?;
                let whom = other.as_deref().unwrap_or("everybody");
                Ok(match one_way {
                    true => format!("what {name} sends does not reach {whom}"),
                    false => format!("{name} is cut off from {whom}"),
                })
            }),
            Order::Heal { name, other } => self.on_network(|network| {
                let healed = network.heal(name.as_deref(), other.as_deref())?;
                Ok(format!("{healed} directions healed, {} still cut", network.cuts().len()))
            }),
            Order::Snapshot { name, hidden } => return self.snapshot(name, hidden, asker),
            Order::Restore { name, called, force } => return self.restore(name, called, force, asker),
            Order::KeepMoments(window) => self.keep_moments(window),
            Order::Down => {
                self.ending = true;
                return self.waiting_for_the_end.push(asker);
            }
        };
        self.answer(asker, answer);
    }

    fn on_network(&mut self, act: impl FnOnce(&mut Network) -> Result<String, NetworkError>) -> Answer {
        let Some(network) = &mut self.setup.network else {
            let [down, up] = ["down --keep-data", "up --cuttable"].map(|words| self.setup.layout.hint(words));
            return Answer::Refused(format!(
                "this playground's network cannot be cut: run {down}, then {up}"
            ));
        };
        match act(network) {
            Ok(text) => {
                info!(text, "network");
                Answer::Done(text)
            }
            Err(error) => Answer::Refused(error.to_string()),
        }
    }

    /// Does something to a process. No answer: there will be one when the process has ended.
    pub(super) fn act(&mut self, verb: Verb, index: usize) -> Option<Answer> {
        let answer = match verb {
            Verb::Start => self.start_by_command(index),
            Verb::Kill => return self.end_by_command(index, Ending::Killed),
            Verb::Stop => return self.end_by_command(index, Ending::Stopped),
            Verb::Pause => self.pause(index, true),
            Verb::Resume => self.pause(index, false),
            Verb::LoseDisk => return self.lose_disk(index),
        };
        Some(answer)
    }

    fn start_by_command(&mut self, index: usize) -> Answer {
        let member = &mut self.setup.members[index];
        let name = member.name.clone();
        match member.running() {
            Some(Running { ending: Some(_), .. }) => {
                Answer::Refused(format!("{name} is still ending; start it once it has"))
            }
            Some(_) => Answer::Done(format!("{name} runs already")),
            None => {
                member.crashes = 0;
                match self.start(index) {
                    true => Answer::Done(format!("{name} started")),
                    false => Answer::Refused(format!("{name} cannot be started: see the playground's log")),
                }
            }
        }
    }

    fn end_by_command(&mut self, index: usize, ending: Ending) -> Option<Answer> {
        let member = &mut self.setup.members[index];
        if let Some(running) = member.running_mut() {
            running.end(ending);
            return None;
        }
        // One that fell by itself and would be started again stays down now.
        member.state = State::Ended(ending);
        let text = format!("{} was not running; it stays down until it is started", member.name);
        self.changed();
        Some(Answer::Done(text))
    }

    fn lose_disk(&mut self, index: usize) -> Option<Answer> {
        let member = &mut self.setup.members[index];
        if member.part != Component::Storage {
            return Some(Answer::Refused(format!("{} has no disk: name a storage node", member.name)));
        }
        match member.running_mut() {
            Some(running) => {
                running.end(Ending::Emptied);
                None
            }
            None => Some(self.start_with_an_empty_disk(index)),
        }
    }

    pub(super) fn start_with_an_empty_disk(&mut self, index: usize) -> Answer {
        let name = self.setup.members[index].name.clone();
        match std::fs::remove_dir_all(self.setup.layout.storage_dir(&name)) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Answer::Refused(format!("{name}'s disk cannot be emptied: {error}"))
            }
            _ if self.start(index) => {
                Answer::Done(format!("{name} has lost its disk and started with an empty one"))
            }
            _ => Answer::Refused(format!("{name} cannot be started: see the playground's log")),
        }
    }

    /// Asks the writer to hand over, as the operator does.
    pub(super) fn fail_over(&mut self, to: Option<String>, asker: Asker) {
        let writer = self.setup.routes.borrow().writer.as_ref().map(|writer| writer.name.clone());
        let instances = self.setup.members.iter().filter(|member| member.part == Component::Instance);
        let serving: Vec<_> = instances
            .filter(|member| member.process_state() == ProcessState::Ready)
            .map(|member| (member.name.clone(), member.http_address()))
            .collect();
        let refusal = match (&writer, &to) {
            _ if self.setup.cluster.mode == Mode::MultiMaster => {
                "every instance writes: nobody has to hand over"
            }
            (None, _) => "there is no writer at the moment",
            (_, Some(_)) if to == writer => "it is the writer already",
            (_, Some(to)) if !serving.iter().any(|(name, _)| name == to) => {
                "there is no such replica that serves"
            }
            _ if serving.len() < 2 => "there is no replica that could take over",
            _ => "",
        };
        let (Some(writer), "") = (writer, refusal) else {
            return self.answer(asker, Answer::Refused(refusal.into()));
        };
        let Credentials { user, password, .. } = &self.setup.credentials;
        let login = basic_authorization(user.as_bytes(), password.as_bytes());
        let request = ResignRequest { to, epoch: None };
        self.answers.spawn(async move {
            let mut answer = Answer::Refused(format!("{writer} has just gone"));
            // The writer last: by then the replicas know to whom they leave the seat.
            let (last, replicas): (Vec<_>, Vec<_>) =
                serving.into_iter().partition(|(name, _)| *name == writer);
            let told = replicas.into_iter().filter(|_| request.to.is_some());
            for (name, address) in told.chain(last) {
                answer = match ask(address, &request.http(&address.to_string(), &login)).await {
                    Ok(status) if status.starts_with('2') => Answer::Done(format!("{name} hands over")),
                    Ok(status) => Answer::Refused(format!("{name} does not hand over: it answered {status}")),
                    Err(error) => Answer::Refused(format!("{name} cannot be asked to hand over: {error}")),
                };
            }
            asker.answer(answer).await;
        });
    }

    fn pause(&mut self, index: usize, paused: bool) -> Answer {
        let member = &mut self.setup.members[index];
        let name = member.name.clone();
        let Some(running) = member.running_mut() else {
            return Answer::Refused(format!("{name} is not running: start it first"));
        };
        let (signal, done) = if paused { (Signal::STOP, "paused") } else { (Signal::CONT, "resumed") };
        if !process::send(&mut running.child, signal) {
            return Answer::Refused(format!("{name} has just ended"));
        }
        running.paused = paused;
        self.changed();
        Answer::Done(format!("{name} {done}"))
    }
}

/// Whether an order would be in the way of others.
pub(super) fn changes(order: &Order) -> bool {
    !matches!(order, Order::Status | Order::Ready | Order::Change(_) | Order::Down)
}
