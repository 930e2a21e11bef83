//! What the API of Amazon RDS wants done, as changes of `AuroraCluster` resources. The operator carries them out.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use crds::bootstrap::{BootstrapSpec, FromSnapshot, PointInTime};
use crds::cluster::{AuroraCluster, AuroraClusterSpec, Mode};
use crds::moments::shown;
use crds::names::{
    ANNOTATION_BACKTRACK_TO, ANNOTATION_FAILOVER_TO, ANNOTATION_PAUSED, ClusterName, LABEL_INSTANCE,
};
use crds::node_api::{MYSQL_PORT, NodeStatus};
use crds::validate::{ValidatedCluster, validate_spec};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use k8s_openapi::jiff::Timestamp;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::core::NamespaceResourceScope;
use kube::runtime::wait::await_condition;
use kube::{Api, Client, Resource, ResourceExt};
use node_aws::platform::{
    Cluster, CustomEndpoint, Done, NewCluster, Origin, Parameters, Platform, Refused, Snapshots, State,
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tracing::warn;

use super::members::{ANNOTATION_INSTANCES, Members};
use super::snapshots::{history, may_go};
use super::view::{self, Memory};
use super::{endpoints, parameters};
use crate::children::{GuardedCluster, PodSeen, pod_row, pod_selector, selector_of};
use crate::controller::build::{self, Credentials, Owner, read, secret_of};
use crate::controller::in_one;
use crate::node_client::StatusStream;
use crate::requests::fresh_value;

/// How often a change is tried that others are quicker than: the operator writes the status all the time.
const TRIES: u32 = 30;
/// How long a server may take to say what it thinks of its parameters.
const HEARING: Duration = Duration::from_secs(4);
/// How long the operator may take to do what others wait for.
const PATIENCE: Duration = Duration::from_secs(10);

/// The clusters of a namespace.
pub(super) struct Clusters {
    client: Client,
    namespace: String,
    /// What new clusters have beside what clients say.
    template: AuroraClusterSpec,
    runtime: Handle,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    memory: Memory,
    /// What was seen last, for when the API server does not answer.
    last: Vec<Cluster>,
    /// Of the pods, by the hosts of their Services.
    addresses: BTreeMap<String, IpAddr>,
    /// Those whose resource is gone, and whose pods are not.
    ending: BTreeMap<String, Cluster>,
}

/// What the API server says against something.
fn said(error: kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.clone(),
        error => format!("the Kubernetes API does not answer: {error}"),
    }
}

pub(super) fn annotate(name: &str, value: impl Into<Value>) -> Value {
    json!({ "metadata": { "annotations": { name: value.into() } } })
}

/// A patch that makes a one-shot request, even if a manifest has made the same one before.
pub(super) fn request(now: &AuroraCluster, annotation: &str, target: &str) -> Value {
    annotate(annotation, fresh_value(now, annotation, target))
}

impl Clusters {
    pub(super) fn new(
        client: Client,
        namespace: &str,
        template: AuroraClusterSpec,
        runtime: Handle,
    ) -> Clusters {
        Clusters { client, namespace: namespace.to_owned(), template, runtime, known: Mutex::default() }
    }

    fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    fn wait<T>(&self, work: impl Future<Output = Result<T, kube::Error>>) -> Result<T, String> {
        self.runtime.block_on(work).map_err(said)
    }

    /// Looks at everything.
    pub(super) async fn look(&self) -> Result<Vec<Cluster>, kube::Error> {
        let (resources, pods) = (self.api::<GuardedCluster>(), self.api::<Pod>());
        let (every, of_clusters) = (ListParams::default(), ListParams::default().labels(&pod_selector()));
        let (resources, pods) = tokio::try_join!(resources.list(&every), pods.list(&of_clusters))?;
        // One that an older program cannot read is none to it.
        let resources: Vec<AuroraCluster> =
            resources.items.into_iter().filter_map(|one| one.0.ok()).collect();
        let users = self.users(&resources).await;
        let pods: BTreeMap<String, PodSeen> =
            pods.items.iter().map(|pod| (pod.name_any(), pod_row(pod))).collect();
        let mut known = self.known.lock();
        known.memory.users = users;
        let address = |pod: &PodSeen| Some((ClusterName::host(&pod.name, &self.namespace), pod.address?));
        known.addresses = pods.values().filter_map(address).collect();
        let there = |name: &String| resources.iter().any(|resource| resource.name_any() == *name);
        let has_pods = |name: &String| pods.values().any(|pod| pod.labels.get(LABEL_INSTANCE) == Some(name));
        known.ending.retain(|name, _| has_pods(name) && !there(name));
        let mut clusters = view::clusters(&resources, &pods, &self.namespace, &mut known.memory);
        clusters.extend(known.ending.values().cloned());
        known.last.clone_from(&clusters);
        Ok(clusters)
    }

    /// The administrators' names, by the resources' uids: they never change, so each Secret is read once.
    async fn users(&self, resources: &[AuroraCluster]) -> BTreeMap<String, String> {
        let before = self.known.lock().memory.users.clone();
        let mut users = BTreeMap::new();
        for resource in resources {
            let uid = resource.uid().unwrap_or_default();
            let user = match before.get(&uid) {
                Some(user) => Some(user.clone()),
                // Without one yet, the next look finds it.
                None => match self.api::<Secret>().get_opt(&secret_of(resource)).await {
                    Ok(secret) => secret.and_then(|secret| read(&secret, "username")),
                    Err(_) => None,
                },
            };
            users.extend(user.map(|user| (uid, user)));
        }
        users
    }

    pub(super) fn resource(&self, cluster: &str) -> Result<AuroraCluster, String> {
        self.wait(self.api::<AuroraCluster>().get(cluster))
    }

    /// All that this program can read.
    pub(super) fn resources(&self) -> Result<Vec<AuroraCluster>, String> {
        let all = self.wait(self.api::<GuardedCluster>().list(&ListParams::default()))?;
        Ok(all.items.into_iter().filter_map(|one| one.0.ok()).collect())
    }

    fn members(&self, cluster: &str) -> Result<Members, String> {
        members(&self.resource(cluster)?)
    }

    /// Changes a resource as it is now; again, where somebody else was quicker. Gives back how it was.
    pub(super) fn change(
        &self,
        cluster: &str,
        patch: impl Fn(&AuroraCluster) -> Result<Value, String>,
    ) -> Result<AuroraCluster, String> {
        let clusters = self.api::<AuroraCluster>();
        for _ in 0..TRIES {
            let now = self.resource(cluster)?;
            let mut patch = patch(&now)?;
            patch["metadata"]["resourceVersion"] = now.resource_version().into();
            let how = PatchParams::default();
            match self.runtime.block_on(clusters.patch(cluster, &how, &Patch::Merge(patch))) {
                Ok(_) => return Ok(now),
                Err(kube::Error::Api(status)) if status.code == 409 => {}
                Err(error) => return Err(said(error)),
            }
        }
        Err(format!("{cluster} changes all the time: try again"))
    }

    /// Waits until the operator has done something.
    pub(super) fn until(&self, cluster: &str, done: impl Fn(&AuroraCluster) -> bool) -> Done {
        if done(&self.resource(cluster)?) {
            return Ok(());
        }
        let done = |now: Option<&AuroraCluster>| now.is_none_or(&done);
        let done = await_condition(self.api(), cluster, done);
        match self.runtime.block_on(async { tokio::time::timeout(PATIENCE, done).await }) {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(format!("the Kubernetes API does not answer: {error}")),
            Err(_) => {
                Err("the operator has yet to do what it was asked for before: try again later".to_owned())
            }
        }
    }

    /// Creates the resource, without instances, and then the Secret: meanwhile the operator keeps its hands off, or it would make
    /// one with a password of its own.
    async fn make(&self, name: &str, spec: AuroraClusterSpec, who: Login) -> Result<(), String> {
        let want = validate_spec(name, &spec).map_err(|errors| in_one(&errors))?;
        let clusters = self.api::<AuroraCluster>();
        let mut resource = AuroraCluster::new(name, spec);
        let notes = [(ANNOTATION_INSTANCES, ""), (ANNOTATION_PAUSED, "true")];
        resource.metadata.annotations =
            Some(notes.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        let made = clusters.create(&PostParams::default(), &resource).await.map_err(said)?;
        if let Err(why) = self.make_secret(&want, &made, who).await {
            // Or it would wait for ever.
            clusters.delete(name, &DeleteParams::default()).await.map_err(said)?;
            return Err(why);
        }
        let go = Patch::Merge(annotate(ANNOTATION_PAUSED, Value::Null));
        clusters.patch(name, &PatchParams::default(), &go).await.map(drop).map_err(said)
    }

    async fn make_secret(
        &self,
        want: &ValidatedCluster,
        of: &AuroraCluster,
        who: Login,
    ) -> Result<(), String> {
        let Login { user, password } = who;
        let credentials =
            Credentials::new(want, &self.namespace, password).map_err(|error| error.to_string())?;
        let owner = Owner {
            namespace: self.namespace.clone(),
            name: of.name_any(),
            uid: of.uid().ok_or("the resource has no uid")?,
        };
        let secret = build::secret(want, &owner, &Credentials { user, ..credentials }).body;
        let secret: Secret = serde_json::from_value(secret).expect("it is a Secret");
        self.api().create(&PostParams::default(), &secret).await.map(drop).map_err(said)
    }

    /// The specification of a cluster that begins with another one's rows, and who may log in there.
    fn copy(&self, origin: &Origin) -> Result<(AuroraClusterSpec, Login), String> {
        let (resource, begins) = match origin {
            Origin::Cluster(cluster) => {
                let resource = self.change(cluster, |now| Ok(history(now)))?;
                (resource, from_moment(cluster, None))
            }
            Origin::Moment(cluster, time) => {
                let time = shown(u64::try_from(time.as_millisecond()).unwrap_or_default());
                (self.resource(cluster)?, from_moment(cluster, Some(time)))
            }
            Origin::Snapshot(identifier) => {
                let (resource, name) = self.find_snapshot(identifier)?;
                let snapshot = FromSnapshot { cluster: resource.name_any(), name, time: None };
                (resource, BootstrapSpec { snapshot: Some(snapshot), ..BootstrapSpec::default() })
            }
        };
        let secret = self.wait(self.api::<Secret>().get(&secret_of(&resource)))?;
        let login = read(&secret, "username").zip(read(&secret, "password"));
        let (user, password) = login.ok_or("the Secret of the source has no username and password")?;
        let bootstrap = Some(begins);
        let spec = AuroraClusterSpec { bootstrap, storage: resource.spec.storage, ..self.template.clone() };
        Ok((AuroraClusterSpec { database: resource.spec.database, ..spec }, Login { user, password }))
    }

    /// What a running server has against the parameters of its cluster, once it has been told; nothing if none says so in time.
    async fn refused(&self, cluster: &str) -> BTreeMap<String, String> {
        let hear = async {
            let resource = self.api::<AuroraCluster>().get(cluster).await.ok()?;
            let want = validate_spec(cluster, &resource.spec).ok()?;
            let own = ListParams::default().labels(&selector_of(cluster));
            let pods = self.api::<Pod>().list(&own).await.ok()?;
            let pods = pods.items.iter().map(pod_row);
            let instance =
                |pod: &PodSeen| want.name.ordinal_of(&pod.name).is_some() && pod.ready && !pod.deleting;
            let address = pods.filter(instance).find_map(|pod| pod.address)?;
            let mut statuses = StatusStream::open(address).await.ok()?;
            while let Ok(Some(status)) = statuses.next().await {
                let NodeStatus::Instance(status) = status else { return None };
                if let Some(now) = status.settings.filter(|now| now.told.parameters == want.parameters) {
                    return Some(now.refused);
                }
            }
            None
        };
        tokio::time::timeout(HEARING, hear).await.ok().flatten().unwrap_or_default()
    }
}

fn from_moment(cluster: &str, time: Option<String>) -> BootstrapSpec {
    let point_in_time = Some(PointInTime { cluster: cluster.to_owned(), time });
    BootstrapSpec { point_in_time, ..BootstrapSpec::default() }
}

pub(super) fn members(resource: &AuroraCluster) -> Result<Members, String> {
    Members::of(resource).ok_or_else(|| "the name of the resource cannot be that of a cluster".to_owned())
}

/// The administrator.
struct Login {
    user: String,
    password: String,
}

impl Platform for Clusters {
    fn clusters(&self) -> Vec<Cluster> {
        self.runtime.block_on(self.look()).unwrap_or_else(|error| {
            warn!(%error, "the clusters cannot be looked at; they are taken to be as they were");
            self.known.lock().last.clone()
        })
    }

    /// Its pod itself: a machine may route a Service only a second after the operator has led it there.
    fn writer(&self, cluster: &str) -> Option<(String, u16)> {
        let cluster = self.clusters().into_iter().find(|one| one.name == cluster)?;
        let writer = cluster.instances.into_iter().find(|instance| instance.writer)?;
        Some((self.known.lock().addresses.get(&writer.host)?.to_string(), MYSQL_PORT))
    }

    fn create(&self, new: NewCluster) -> Done {
        if new.port.is_some_and(|port| port != MYSQL_PORT) {
            return Err(format!("the endpoints of clusters on Kubernetes have port {MYSQL_PORT}"));
        }
        let (mut spec, who) = match &new.from {
            Some(origin) => self.copy(origin)?,
            None => {
                let password = new.password.clone().ok_or("a password is missing")?;
                (self.template.clone(), Login { user: new.user.clone(), password })
            }
        };
        spec.mode = if new.multi_master { Mode::MultiMaster } else { Mode::SingleMaster };
        // As one of Amazon's, it has no instance yet.
        (spec.instances, spec.hibernated) = (1, true);
        spec.database = new.database.clone().unwrap_or(spec.database);
        spec.backtrack_window = new.window().or(spec.backtrack_window);
        spec.parameters.extend(parameters::written(&new.parameters));
        self.runtime.block_on(self.make(&new.name, spec, who))
    }

    /// A final snapshot would be on the volumes that are deleted: [`may_go`] refuses it like any other.
    fn delete(&self, cluster: &str, _: Option<&str>) -> Done {
        may_go(&self.resources()?, cluster)?;
        let looked = self.clusters().into_iter().find(|one| one.name == cluster);
        let own = ListParams::default().labels(&selector_of(cluster));
        self.wait(async {
            self.api::<AuroraCluster>().delete(cluster, &DeleteParams::default()).await?;
            // Kubernetes keeps them until the last pod that uses them has ended.
            let claims = self.api::<PersistentVolumeClaim>();
            claims.delete_collection(&DeleteParams::default(), &own).await.map(drop)
        })?;
        let ending = looked.map(|looked| Cluster { state: State::Deleting, instances: vec![], ..looked });
        self.known.lock().ending.extend(ending.map(|ending| (cluster.to_owned(), ending)));
        Ok(())
    }

    fn start(&self, cluster: &str) -> Done {
        self.change(cluster, |_| Ok(json!({ "spec": { "hibernated": false } }))).map(drop)
    }

    fn stop(&self, cluster: &str) -> Done {
        let stopped = |now: &AuroraCluster| match members(now)?.len() {
            0 => Err("it has no instances: nothing runs".to_owned()),
            _ => Ok(json!({ "spec": { "hibernated": true } })),
        };
        self.change(cluster, stopped).map(drop)
    }

    fn add_instance(&self, cluster: &str, name: &str, tier: u8) -> Done {
        let added = |now: &AuroraCluster| {
            let mut members = members(now)?;
            members.add(name, tier)?;
            Ok(members.patch(now))
        };
        self.change(cluster, added).map(drop)
    }

    fn remove_instance(&self, cluster: &str, name: &str) -> Done {
        let removed = |now: &AuroraCluster| {
            let mut members = members(now)?;
            members.remove(name);
            Ok(members.patch(now))
        };
        self.change(cluster, removed).map(drop)
    }

    fn restart_instance(&self, cluster: &str, name: &str) -> Done {
        let pod = self.members(cluster)?.pod(name)?;
        if parameters::at_restart(&self.resource(cluster)?).is_some() {
            self.change(cluster, |now| Ok(parameters::at_restart(now).unwrap_or_else(|| json!({}))))?;
        }
        self.wait(self.api::<Pod>().delete(&pod, &DeleteParams::default())).map(drop)
    }

    fn fail_over(&self, cluster: &str, to: Option<&str>) -> Done {
        let asked = |now: &AuroraCluster| {
            let members = members(now)?;
            if now.spec.mode == Mode::MultiMaster {
                return Err("every instance writes".to_owned());
            }
            if members.len() < 2 {
                return Err("there is no other instance".to_owned());
            }
            let to = to.map(|to| members.pod(to)).transpose()?;
            Ok(request(now, ANNOTATION_FAILOVER_TO, &to.unwrap_or_default()))
        };
        self.change(cluster, asked).map(drop)
    }

    fn backtrack(&self, cluster: &str, to: Timestamp) -> Done {
        let asked = |now: &AuroraCluster| {
            let earliest = now.status.as_ref().and_then(|status| status.earliest_restorable_time.as_ref());
            let earliest: Option<Timestamp> = earliest.and_then(|time| time.parse().ok());
            match earliest {
                Some(earliest) if earliest <= to => {
                    let to = shown(u64::try_from(to.as_millisecond()).unwrap_or_default());
                    Ok(request(now, ANNOTATION_BACKTRACK_TO, &to))
                }
                Some(earliest) => Err(format!("the earliest moment that can be reached is {earliest}")),
                None => Err("no moment can be reached yet".to_owned()),
            }
        };
        self.change(cluster, asked).map(drop)
    }

    fn go_by(
        &self,
        cluster: &str,
        parameters: Option<&Parameters>,
        tiers: &BTreeMap<String, u8>,
    ) -> Result<Vec<String>, Refused> {
        if !tiers.is_empty() {
            let changed = |now: &AuroraCluster| {
                if now.spec.mode == Mode::MultiMaster {
                    return Err("every instance writes, and none is promoted".to_owned());
                }
                let mut members = members(now)?;
                tiers.iter().for_each(|(name, tier)| members.set_tier(name, *tier));
                Ok(members.patch(now))
            };
            self.change(cluster, changed)?;
        }
        let Some(wanted) = parameters else { return Ok(vec![]) };
        let mut wanted = wanted.clone();
        for (name, value) in &self.template.parameters {
            wanted.values.entry(name.clone()).or_insert_with(|| value.to_string());
        }
        let patched = |now: &AuroraCluster| {
            let runs = !now.spec.hibernated;
            parameters::patch(now, &wanted, runs)
        };
        let before = self.change(cluster, |now| Ok(patched(now).0))?;
        let refused = self.runtime.block_on(self.refused(cluster));
        if !refused.is_empty() {
            self.change(cluster, |now| Ok(parameters::back(&before, now)))?;
            let each = refused.into_iter().map(|(name, why)| format!("{name}: {why}"));
            return Err(Refused::Ever(each.collect::<Vec<_>>().join("; ")));
        }
        Ok(patched(&before).1)
    }

    fn change_password(&self, cluster: &str, password: &str) -> Done {
        let name = secret_of(&self.resource(cluster)?);
        let secrets = self.api::<Secret>();
        let secret = self.wait(secrets.get(&name))?;
        let part = |key| read(&secret, key);
        let mut data = json!({ "password": password });
        // A Secret that somebody has made need not have it.
        if let (Some(_), Some(user), Some(host), Some(database)) =
            (part("uri"), part("username"), part("host"), part("database"))
        {
            data["uri"] = build::uri(&user, password, &host, &database).into();
        }
        let patch = Patch::Merge(json!({ "stringData": data }));
        self.wait(secrets.patch(&name, &PatchParams::default(), &patch)).map(drop)
    }

    fn set_endpoints(&self, cluster: &str, all: Vec<CustomEndpoint>, changed: &str) -> Done {
        let wanted = all.iter().find(|one| one.name == changed);
        self.change(cluster, |now| Ok(endpoints::patch(changed, wanted, &members(now)?))).map(drop)
    }

    fn endpoints(&self) -> Option<Vec<(String, CustomEndpoint)>> {
        let all = self.resources().ok()?;
        let own =
            all.iter().filter_map(|one| Some((one.name_any(), endpoints::all(one, &members(one).ok()?))));
        Some(own.flat_map(|(cluster, all)| all.into_iter().map(move |one| (cluster.clone(), one))).collect())
    }

    /// Whether there is such a variable, a running server says ([`Platform::go_by`]).
    fn check_parameter(&self, name: &str, value: &str) -> Done {
        let parameters = parameters::written(&[(name.to_owned(), value.to_owned())].into());
        let spec = AuroraClusterSpec { parameters, ..AuroraClusterSpec::default() };
        validate_spec("any", &spec)
            .map(drop)
            .map_err(|_| format!("Could not find parameter with name: {name}"))
    }

    fn take_snapshot(&self, cluster: &str, name: &str) -> Done {
        self.order_snapshot(cluster, name)
    }

    fn delete_snapshot(&self, name: &str) -> Done {
        self.forget_snapshot(name)
    }

    fn snapshots(&self) -> Snapshots {
        self.snapshots_of_all().map_or(Snapshots::Unknown, Snapshots::All)
    }
}

#[cfg(test)]
mod tests;
