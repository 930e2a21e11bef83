//! Endpoints of a cluster: the writer's, the readers', and custom ones, which lead to some instances.

use crate::call::Call;
use crate::clusters::serving;
use crate::fault::Fault;
use crate::platform::{self, Cluster, State};
use crate::store::CustomEndpoint;
use crate::xml::Xml;

fn shown(call: &Call<'_>, name: &str, endpoint: &CustomEndpoint, cluster: &Cluster) -> Xml {
    let listens = cluster.customs.get(name);
    let status = match (listens, cluster.state) {
        (Some(_), _) => "available",
        (None, State::Available) => "creating",
        (None, State::Deleting) => "deleting",
        (None, _) => "inactive",
    };
    Xml::default()
        .text("DBClusterEndpointIdentifier", name)
        .text("DBClusterIdentifier", &endpoint.cluster)
        .text("DBClusterEndpointArn", call.arn("cluster-endpoint", name))
        .text("DBClusterEndpointResourceIdentifier", format!("cluster-endpoint-{name}"))
        .text("EndpointType", "CUSTOM")
        .text("CustomEndpointType", &endpoint.kind)
        .text("Status", status)
        .maybe("Endpoint", listens)
        .texts("StaticMembers", "member", endpoint.members.iter().cloned())
        .texts("ExcludedMembers", "member", endpoint.excluded.iter().cloned())
}

/// Learns what others have done, where they change endpoints as well.
fn look(call: &mut Call<'_>) {
    let Some(there) = call.platform.endpoints() else { return };
    call.store.endpoints.clear();
    for (cluster, endpoint) in there {
        let platform::CustomEndpoint { name, only_readers, instances, except } = endpoint;
        let to_nobody = !except && instances.is_empty();
        let (excluded, members) = if except { (instances, vec![]) } else { (vec![], instances) };
        let kind = if only_readers { "READER" } else { "ANY" }.to_owned();
        // Of two clusters that both have one of this name, the first is heard.
        let known = CustomEndpoint { cluster, kind, members, excluded, to_nobody };
        call.store.endpoints.entry(name).or_insert(known);
    }
}

pub(crate) fn describe(call: &mut Call<'_>) -> Result<Xml, Fault> {
    look(call);
    let clusters = match call.fields.get("DBClusterIdentifier") {
        Some(_) => vec![call.named_cluster()?],
        None => call.platform.clusters(),
    };
    let mut all: Vec<(String, String, Xml)> = Vec::new();
    for cluster in &clusters {
        for (kind, host) in [("WRITER", &cluster.endpoint), ("READER", &cluster.reader)] {
            let Some(host) = host else { continue };
            let xml = Xml::default()
                .text("DBClusterIdentifier", &cluster.name)
                .text("Endpoint", call.host(host))
                .text("Status", "available")
                .text("EndpointType", kind);
            all.push((kind.to_owned(), format!("{}:{kind}", cluster.name), xml));
        }
        for (name, endpoint) in call.store.endpoints.iter().filter(|(_, one)| one.cluster == cluster.name) {
            all.push(("CUSTOM".to_owned(), name.clone(), shown(call, name, endpoint, cluster)));
        }
    }
    if call.fields.get("DBClusterEndpointIdentifier").is_some() {
        let wanted = call.fields.identifier("DBClusterEndpointIdentifier")?;
        all.retain(|(_, name, _)| *name == wanted);
    }
    let all = call.filtered(
        all,
        &[
            ("db-cluster-endpoint-type", |(kind, ..)| kind.clone()),
            ("db-cluster-endpoint-id", |(_, name, _)| name.clone()),
        ],
    )?;
    let all = all.into_iter().map(|(_, key, xml)| (key, xml)).collect();
    call.page("DBClusterEndpoints", "DBClusterEndpointList", all)
}

/// Whom it leads to, as the request says it; what it does not say is as before.
fn change(call: &Call<'_>, cluster: &Cluster, before: CustomEndpoint) -> Result<CustomEndpoint, Fault> {
    let (members, excluded) =
        (call.fields.texts("StaticMembers.member"), call.fields.texts("ExcludedMembers.member"));
    if !members.is_empty() && !excluded.is_empty() {
        return Err(Fault::combination("StaticMembers and ExcludedMembers cannot both be specified"));
    }
    let there = |name: &&String| cluster.instances.iter().any(|instance| instance.name == **name);
    if let Some(unknown) = members.iter().chain(&excluded).find(|name| !there(name)) {
        return Err(Fault::no_instance(unknown));
    }
    let kind = match call.fields.get("EndpointType") {
        None => before.kind,
        Some(kind @ ("ANY" | "READER")) => kind.to_owned(),
        Some(other) => {
            return Err(Fault::value(format!("Invalid endpoint type {other}: it is ANY or READER")));
        }
    };
    let cluster = cluster.name.clone();
    match members.is_empty() && excluded.is_empty() {
        true => Ok(CustomEndpoint { cluster, kind, ..before }),
        false => Ok(CustomEndpoint { cluster, kind, members, excluded, to_nobody: false }),
    }
}

/// Has the cluster's custom endpoints listen, of which this one has changed.
pub(crate) fn apply(call: &Call<'_>, cluster: &str, changed: &str) -> Result<(), Fault> {
    let own = call.store.endpoints.iter().filter(|(_, endpoint)| endpoint.cluster == cluster);
    let wanted = own.map(|(name, endpoint)| {
        let except = endpoint.members.is_empty() && !endpoint.to_nobody;
        platform::CustomEndpoint {
            name: name.clone(),
            only_readers: endpoint.kind == "READER",
            instances: if except { endpoint.excluded.clone() } else { endpoint.members.clone() },
            except,
        }
    });
    call.platform.set_endpoints(cluster, wanted.collect(), changed).map_err(Fault::cluster_state)
}

fn put(call: &mut Call<'_>, name: &str, endpoint: CustomEndpoint) -> Result<Xml, Fault> {
    let of = endpoint.cluster.clone();
    let before = call.store.endpoints.insert(name.to_owned(), endpoint.clone());
    if let Err(fault) = apply(call, &of, name) {
        match before {
            Some(before) => call.store.endpoints.insert(name.to_owned(), before),
            None => call.store.endpoints.remove(name),
        };
        return Err(fault);
    }
    let cluster = call.cluster(&of)?;
    Ok(shown(call, name, &endpoint, &cluster))
}

pub(crate) fn create(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let name = call.fields.new_identifier("DBClusterEndpointIdentifier")?;
    let cluster = call.named_cluster()?;
    call.fields.required("EndpointType")?;
    look(call);
    if call.store.endpoints.contains_key(&name) {
        let text = format!("DB Cluster Endpoint {name} already exists");
        return Err(Fault::new("DBClusterEndpointAlreadyExistsFault", text));
    }
    serving(&cluster)?;
    let endpoint = change(call, &cluster, CustomEndpoint::default())?;
    call.tag("cluster-endpoint", &name);
    put(call, &name, endpoint)
}

/// The endpoint that the request names.
fn named(call: &mut Call<'_>) -> Result<(String, CustomEndpoint), Fault> {
    look(call);
    let name = call.fields.identifier("DBClusterEndpointIdentifier")?;
    let endpoint = call.store.endpoints.get(&name).cloned();
    let missing =
        || Fault::new("DBClusterEndpointNotFoundFault", format!("DB Cluster Endpoint {name} not found"));
    Ok((name.clone(), endpoint.ok_or_else(missing)?))
}

pub(crate) fn modify(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let (name, before) = named(call)?;
    let cluster = call.cluster(&before.cluster)?;
    serving(&cluster)?;
    let endpoint = change(call, &cluster, before)?;
    put(call, &name, endpoint)
}

pub(crate) fn delete(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let (name, endpoint) = named(call)?;
    let cluster = call.cluster(&endpoint.cluster)?;
    call.store.endpoints.remove(&name);
    call.store.tags.remove(&format!("cluster-endpoint:{name}"));
    apply(call, &cluster.name, &name)?;
    let gone = Cluster { customs: <_>::default(), state: State::Deleting, ..cluster };
    Ok(shown(call, &name, &endpoint, &gone))
}
