//! What the API of Amazon RDS wants done, as orders to playgrounds.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use crds::cluster::Mode;
use crds::moments::When;
use crds::node_api::Role;
use jiff::Timestamp;
use node_aws::platform::{
    Cluster, CustomEndpoint, Done, Instance, NewCluster, Origin, Parameters, Platform, Refused, Snapshots,
    State,
};

use super::clusters::Clusters;
use super::keeper::{Job, Keeper, Known, Prepare};
use crate::clusters::begin_from;
use crate::container::Refusal;
use crate::control::Order;
use crate::customs::Custom;
use crate::layout::{Layout, LayoutError};
use crate::manifest;
use crate::moments;
use crate::snapshots::Shelf;
use crate::status::{ArchiveReport, InstanceReport, ProcessState, Report};

/// In the order of their letters on Amazon's side.
const ZONES: [&str; 3] = ["zone-1", "zone-2", "zone-3"];

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

impl Platform for Clusters {
    fn clusters(&self) -> Vec<Cluster> {
        self.all().values().map(|keeper| shown(keeper, self.adopted)).collect()
    }

    fn writer(&self, cluster: &str) -> Option<(String, u16)> {
        let keeper = self.keeper(cluster).ok()?;
        let known = keeper.known();
        let all = known.report.as_ref()?.instances.iter();
        let mut ready = all.filter(|instance| instance.state == ProcessState::Ready);
        ready.find(|instance| writes(&known, instance)).map(|instance| (instance.host.clone(), instance.port))
    }

    fn create(&self, new: NewCluster) -> Done {
        self.own_only("it has one cluster, another one needs another container")?;
        let manifest = Clusters::manifest(&new)?;
        let file = self.own.root().join(format!("{}.json", new.name));
        fs::write(&file, serde_json::to_string(&manifest).expect("plain data serialises")).map_err(text)?;
        let home = self.free_home(&new.name);
        // The directory is there from now on, with the password.
        drop(home.prepare().map_err(text)?);
        let mut more = vec!["--file".to_owned(), file.display().to_string(), "--no-instances".to_owned()];
        more.extend(["--user".to_owned(), new.user.clone()]);
        if let Some(port) = new.port {
            more.extend(["--port".to_owned(), port.to_string()]);
        }
        if let Some(password) = &new.password {
            home.write_password(password).map_err(text)?;
        }
        let cluster = manifest::accept(manifest, file).map_err(text)?.cluster;
        let first: Prepare = match new.from {
            None => Box::new(|| Ok(())),
            Some(Origin::Snapshot(name)) => {
                let seed = self
                    .shelf_of(&name)
                    .ok_or_else(|| format!("there is no snapshot {name}"))?
                    .dir()
                    .join(&name);
                fs::copy(self.password_of(&name), home.password_file()).map_err(text)?;
                more.extend(["--seed".to_owned(), seed.display().to_string()]);
                let home = home.clone();
                Box::new(move || begin_from(&seed, false, &home, &cluster).map_err(text))
            }
            Some(origin @ (Origin::Cluster(_) | Origin::Moment(..))) => {
                let (source, moment) = match origin {
                    Origin::Moment(source, moment) => (source, Some(moment)),
                    Origin::Cluster(source) | Origin::Snapshot(source) => (source, None),
                };
                let source = self.keeper(&source)?;
                home.take_password(&source.layout).map_err(text)?;
                more.extend(["--seed".to_owned(), source.layout.snapshots_dir().display().to_string()]);
                let home = home.clone();
                Box::new(move || {
                    let snapshot = match moment {
                        Some(moment) => moments::rebuild(&source.layout, When::At(moment)).map_err(text)?.0,
                        None => source.now(&Order::Snapshot { name: None, hidden: true })?,
                    };
                    let shelf = Shelf::of(&source.layout);
                    let begun = begin_from(&shelf.dir().join(&snapshot), moment.is_none(), &home, &cluster)
                        .map_err(text);
                    shelf.forget(&snapshot).map_err(text)?;
                    begun
                })
            }
        };
        let keeper = self.keep(new.name.clone(), home, State::Creating).map_err(text)?;
        self.all().insert(new.name.clone(), keeper);
        self.run(&new.name, more, first)
    }

    fn delete(&self, cluster: &str, final_snapshot: Option<&str>) -> Done {
        self.own_only("remove the container and its volume")?;
        let keeper = self.keeper(cluster)?;
        keeper.known().state = State::Deleting;
        let (name, layout, all) = (cluster.to_owned(), keeper.layout.clone(), self.keepers());
        let files = [self.own.root().join(format!("{cluster}.json")), self.stopped_file(cluster)];
        let remove = Box::new(move || {
            let removed = remove(&layout, &files);
            all.lock().unwrap_or_else(std::sync::PoisonError::into_inner).remove(&name);
            removed
        });
        keeper.later(Job::Delete { final_snapshot: final_snapshot.map(str::to_owned), remove });
        Ok(())
    }

    fn start(&self, cluster: &str) -> Done {
        let _ = fs::remove_file(self.stopped_file(cluster));
        self.run(cluster, Vec::new(), Box::new(|| Ok(())))
    }

    fn stop(&self, cluster: &str) -> Done {
        self.own_only("stop the container")?;
        let keeper = self.keeper(cluster)?;
        fs::write(self.stopped_file(cluster), "").map_err(text)?;
        keeper.known().state = State::Stopping;
        keeper.later(Job::Stop);
        Ok(())
    }

    fn add_instance(&self, cluster: &str, name: &str, tier: u8) -> Done {
        self.own_only("BOREALIS_INSTANCES says how many it begins with")?;
        let keeper = self.keeper(cluster)?;
        let mut known = keeper.known();
        let there = known.report.as_ref().map_or(0, |report| report.instances.len());
        if there + known.adding.len() >= usize::from(crate::roster::INSTANCES_MAX) {
            return Err(format!("a cluster has {} instances at most", crate::roster::INSTANCES_MAX));
        }
        known.adding.insert(name.to_owned(), tier);
        drop(known);
        keeper.later(Job::Order(Order::AddInstance { name: name.to_owned(), tier }));
        Ok(())
    }

    fn remove_instance(&self, cluster: &str, name: &str) -> Done {
        self.own_only("it keeps its instances")?;
        let keeper = self.keeper(cluster)?;
        keeper.known().removing.insert(name.to_owned());
        keeper.later(Job::Order(Order::RemoveInstance(name.to_owned())));
        Ok(())
    }

    fn restart_instance(&self, cluster: &str, name: &str) -> Done {
        let keeper = self.keeper(cluster)?;
        let mut known = keeper.known();
        let pid = known.report.as_ref().and_then(|report| {
            report.instances.iter().find(|instance| instance.name == name).and_then(|instance| instance.pid)
        });
        known.restarting.insert(name.to_owned(), pid);
        drop(known);
        keeper.later(Job::Restart(name.to_owned()));
        Ok(())
    }

    fn fail_over(&self, cluster: &str, to: Option<&str>) -> Done {
        self.keeper(cluster)?.now(&Order::FailOver(to.map(str::to_owned))).map(drop)
    }

    fn backtrack(&self, cluster: &str, to: Timestamp) -> Done {
        let keeper = self.keeper(cluster)?;
        moments::find(&keeper.layout, When::At(to)).map_err(text)?;
        keeper.known().state = State::Backtracking;
        keeper.later(Job::Backtrack(to));
        Ok(())
    }

    fn go_by(
        &self,
        cluster: &str,
        parameters: Option<&Parameters>,
        tiers: &BTreeMap<String, u8>,
    ) -> Result<Vec<String>, Refused> {
        let Parameters { values, at_restart } = parameters.cloned().unwrap_or_default();
        let order =
            Order::Settings { parameters: parameters.map(|_| values), at_restart, tiers: tiers.clone() };
        let keeper = self.keeper(cluster)?;
        let state = keeper.known().state;
        let waiting = match state {
            State::Available => keeper.now(&order)?,
            State::Stopped | State::Failed => {
                note(&keeper.layout, parameters.map(|all| &all.values), tiers).map_err(text)?;
                String::new()
            }
            // As soon as it takes orders.
            _ => {
                keeper.later(Job::Order(order));
                String::new()
            }
        };
        Ok(waiting.split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect())
    }

    fn change_password(&self, cluster: &str, password: &str) -> Done {
        self.own_only("ALTER USER changes the password of root")?;
        self.keeper(cluster)?.now(&Order::Password(password.to_owned())).map(drop)
    }

    fn set_endpoints(&self, cluster: &str, endpoints: Vec<CustomEndpoint>, _: &str) -> Done {
        let custom = |endpoint: CustomEndpoint| {
            let CustomEndpoint { name, only_readers, instances, except } = endpoint;
            Custom { name, only_readers, instances, except }
        };
        let order = Order::Customs(endpoints.into_iter().map(custom).collect());
        self.keeper(cluster)?.now(&order).map(drop)
    }

    fn check_parameter(&self, name: &str, value: &str) -> Done {
        (self.check)(name, value).map_err(|refusal| match refusal {
            Refusal::Unknown => format!("Could not find parameter with name: {name}"),
            Refusal::Value(why) => format!("Invalid parameter value: {value} for: {name}: {why}"),
        })
    }

    fn take_snapshot(&self, cluster: &str, name: &str) -> Done {
        let keeper = self.keeper(cluster)?;
        // One that the playground's own command has made would pass for the new one.
        if let Some(shelf) = self.shelf_of(name) {
            return Err(format!(
                "there is a snapshot {name} in {:?} already: choose another name",
                shelf.dir()
            ));
        }
        fs::copy(keeper.layout.password_file(), self.password_of(name)).map_err(text)?;
        keeper.known().snapshotting.insert(name.to_owned());
        keeper.later(Job::Snapshot(name.to_owned()));
        Ok(())
    }

    fn delete_snapshot(&self, name: &str) -> Done {
        if self.snapshotting().contains(name) && self.shelf_of(name).is_none() {
            return Err("it is still being made".to_owned());
        }
        let _ = fs::remove_file(self.password_of(name));
        // A failed snapshot has no files.
        self.shelf_of(name).map_or(Ok(()), |shelf| shelf.forget(name).map_err(text))
    }

    fn snapshots(&self) -> Snapshots {
        // In this order, so that one that completes in between is not taken for failed.
        let creating = self.snapshotting();
        let Ok(all) = self.shelves().iter().map(Shelf::all).collect::<Result<Vec<_>, _>>() else {
            return Snapshots::Unknown;
        };
        let complete = all.into_iter().flatten().filter(|(_, seed)| seed.is_some()).map(|(name, _)| name);
        Snapshots::Ordered { complete: complete.collect(), creating }
    }
}

impl Clusters {
    /// The snapshots that are being made.
    fn snapshotting(&self) -> BTreeSet<String> {
        self.all().values().flat_map(|keeper| keeper.known().snapshotting.clone()).collect()
    }

    /// The password of the cluster that the snapshot is of.
    fn password_of(&self, snapshot: &str) -> PathBuf {
        self.own.root().join(format!("{snapshot}.password"))
    }
}

/// Writes down what a cluster is to go by that does not run.
fn note(
    layout: &Layout,
    parameters: Option<&BTreeMap<String, String>>,
    tiers: &BTreeMap<String, u8>,
) -> Result<(), LayoutError> {
    let Some(mut record) = layout.record()? else { return Ok(()) };
    if let Some(parameters) = parameters {
        record.spec.parameters = manifest::as_written(parameters);
    }
    for instance in record.roster.iter_mut().flatten() {
        instance.tier = tiers.get(&instance.name).copied().unwrap_or(instance.tier);
    }
    layout.write_record(&record)
}

fn remove(layout: &Layout, files: &[PathBuf]) -> Result<(), String> {
    let held = layout.hold_after_its_end().map_err(text)?;
    layout.remove(held).map_err(text)?;
    for file in files.iter().filter(|file| file.exists()) {
        fs::remove_file(file).map_err(text)?;
    }
    Ok(())
}

/// A cluster as the API sees it.
fn shown(keeper: &Keeper, elsewhere: bool) -> Cluster {
    let known = keeper.known();
    let record = keeper.layout.record().ok().flatten();
    let report = known.report.as_ref();
    // By its name, if it has one.
    let host = |address: &str| {
        if elsewhere {
            // Clients reach it as they have reached the API.
            return String::new();
        }
        let named = report.and_then(|report| report.hosts.iter().find(|host| host.address == address));
        named.map_or_else(|| address.to_owned(), |host| host.name.clone())
    };
    let cluster = report.and_then(|report| report.cluster.as_ref());
    let any = report.and_then(|report| report.instances.first());
    let mut instances: Vec<Instance> = Vec::new();
    for instance in report.into_iter().flat_map(|report| &report.instances) {
        instances.push(Instance {
            name: instance.name.clone(),
            state: state_of(&known, instance),
            writer: writes(&known, instance),
            host: host(&instance.host),
            port: instance.port,
            zone: ZONES.iter().position(|zone| *zone == instance.zone).map_or(0, |zone| zone as u8),
            tier: instance.tier,
            run: instance.pid.unwrap_or(0).into(),
        });
    }
    for (name, tier) in &known.adding {
        let (state, host) = (State::Creating, String::new());
        instances.push(Instance {
            name: name.clone(),
            state,
            writer: false,
            host,
            port: 0,
            zone: 0,
            tier: *tier,
            run: 0,
        });
    }
    let multi_master = match (report, &record) {
        (Some(Report { mode, .. }), _) => *mode == Mode::MultiMaster,
        (None, Some(record)) => record.spec.mode == Mode::MultiMaster,
        (None, None) => false,
    };
    let user = report.map(|report| report.credentials.user.clone());
    let user = user.or_else(|| record.and_then(|record| record.user));
    Cluster {
        name: keeper.name.clone(),
        state: known.state,
        multi_master,
        user: user.unwrap_or_else(|| crate::commands::USER.to_owned()),
        port: cluster.map(|at| at.port).or(any.map(|one| one.port)).unwrap_or(3306),
        endpoint: cluster.map(|at| host(&at.host)),
        // Its port is another one there, which the API cannot say.
        reader: report
            .and_then(|report| report.reader.as_ref())
            .filter(|_| !elsewhere)
            .map(|at| host(&at.host)),
        customs: report
            .into_iter()
            .flat_map(|report| &report.customs)
            .map(|custom| (custom.name.clone(), host(&custom.address)))
            .collect(),
        instances,
        restorable: report.and_then(|report| report.archive.as_ref()).and_then(restorable),
        backtrack_failed: known.backtrack_failed,
    }
}

fn restorable(archive: &ArchiveReport) -> Option<(Timestamp, Timestamp)> {
    let time = |moment: Option<u64>| Timestamp::from_millisecond(i64::try_from(moment?).ok()?).ok();
    Some((time(archive.earliest_restorable_time)?, time(archive.latest_restorable_time)?))
}

fn writes(known: &Known, instance: &InstanceReport) -> bool {
    known.state == State::Available && instance.role == Role::Writer
}

fn state_of(known: &Known, instance: &InstanceReport) -> State {
    let name = &instance.name;
    match (known.state, instance.state) {
        _ if known.removing.contains(name) => State::Deleting,
        (State::Available, _) if known.restarting.contains_key(name) => State::Rebooting,
        (State::Available | State::Starting, ProcessState::Ready) => State::Available,
        (State::Available | State::Starting, ProcessState::Starting | ProcessState::Unready) => {
            if known.served.contains(name) { State::Rebooting } else { State::Creating }
        }
        (State::Available | State::Starting, _) => State::Stopped,
        (of_cluster, _) => of_cluster,
    }
}
