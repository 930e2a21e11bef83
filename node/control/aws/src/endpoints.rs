//! RDS actions on cluster endpoints: the writer endpoint, the reader endpoint, and custom endpoints, which
//! route to a subset of the instances.

use crate::call_context::ApiCall;
use crate::clusters::require_available;
use crate::error::ApiError;
use crate::metadata::CustomEndpointRecord;
use crate::platform::{self, DbCluster, ResourceState};
use crate::xml::Xml;

/// An endpoint and the properties by which filters select it. Only a custom endpoint has a name and a custom type.
#[derive(Default)]
struct ListedEndpoint {
    sort_key: String,
    name: String,
    kind: &'static str,
    custom_kind: String,
    status: &'static str,
    xml: Xml,
}

fn status(custom_endpoint: &str, cluster: &DbCluster) -> &'static str {
    match cluster.state {
        _ if cluster.custom_endpoints.contains_key(custom_endpoint) => "available",
        ResourceState::Available => "creating",
        ResourceState::Deleting => "deleting",
        _ => "inactive",
    }
}

fn render_endpoint(
    call: &ApiCall<'_>,
    name: &str,
    endpoint: &CustomEndpointRecord,
    cluster: &DbCluster,
) -> Xml {
    Xml::default()
        .text_element("DBClusterEndpointIdentifier", name)
        .text_element("DBClusterIdentifier", &endpoint.cluster)
        .text_element("DBClusterEndpointArn", call.arn("cluster-endpoint", name))
        .text_element("DBClusterEndpointResourceIdentifier", format!("cluster-endpoint-{name}"))
        .text_element("EndpointType", "CUSTOM")
        .text_element("CustomEndpointType", &endpoint.kind)
        .text_element("Status", status(name, cluster))
        .optional_element("Endpoint", cluster.custom_endpoints.get(name))
        .string_list("StaticMembers", "member", endpoint.members.iter().cloned())
        .string_list("ExcludedMembers", "member", endpoint.excluded.iter().cloned())
}

/// Reloads the custom endpoints from the system that runs the clusters, if that system also lets users change
/// them outside this API.
fn sync_from_platform(call: &mut ApiCall<'_>) {
    let Some(platform_endpoints) = call.platform.endpoints() else { return };
    call.metadata.endpoints.clear();
    for (cluster, endpoint) in platform_endpoints {
        let platform::CustomEndpoint { name, only_readers, instances, except } = endpoint;
        let has_no_members = !except && instances.is_empty();
        let (excluded, members) = if except { (instances, vec![]) } else { (vec![], instances) };
        let kind = if only_readers { "READER" } else { "ANY" }.to_owned();
        // If two clusters have an endpoint of the same name, the first one wins.
        let stored = CustomEndpointRecord { cluster, kind, members, excluded, has_no_members };
        call.metadata.endpoints.entry(name).or_insert(stored);
    }
}

pub(crate) fn describe_endpoints(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    sync_from_platform(call);
    let clusters = match call.fields.get("DBClusterIdentifier") {
        Some(_) => vec![call.requested_cluster()?],
        None => call.platform.clusters(),
    };
    let mut all = Vec::new();
    for cluster in &clusters {
        for (position, kind, host) in [(0, "WRITER", &cluster.endpoint), (1, "READER", &cluster.reader)] {
            let Some(host) = host else { continue };
            let xml = Xml::default()
                .text_element("DBClusterIdentifier", &cluster.name)
                .text_element("Endpoint", call.host(host))
                .text_element("Status", "available")
                .text_element("EndpointType", kind);
            let sort_key = format!("{}/{position}", cluster.name);
            all.push(ListedEndpoint {
                sort_key,
                kind,
                status: "available",
                xml,
                ..ListedEndpoint::default()
            });
        }
        for (name, endpoint) in call.metadata.endpoints.iter().filter(|(_, one)| one.cluster == cluster.name)
        {
            all.push(ListedEndpoint {
                sort_key: format!("{}/2/{name}", cluster.name),
                name: name.clone(),
                kind: "CUSTOM",
                custom_kind: endpoint.kind.clone(),
                status: status(name, cluster),
                xml: render_endpoint(call, name, endpoint, cluster),
            });
        }
    }
    if call.fields.get("DBClusterEndpointIdentifier").is_some() {
        let requested = call.fields.identifier("DBClusterEndpointIdentifier")?;
        all.retain(|one| one.name == requested);
    }
    let all = call.apply_filters(
        all,
        &[
            ("db-cluster-endpoint-type", |one| one.kind.to_owned()),
            ("db-cluster-endpoint-custom-type", |one| one.custom_kind.clone()),
            ("db-cluster-endpoint-id", |one| one.name.clone()),
            ("db-cluster-endpoint-status", |one| one.status.to_owned()),
        ],
    )?;
    let all = all.into_iter().map(|one| (one.sort_key, one.xml)).collect();
    call.paginate("DBClusterEndpoints", "DBClusterEndpointList", all)
}

/// Applies the endpoint type and member lists in the request to the existing endpoint `before`. Fields that
/// the request omits keep their values.
fn apply_endpoint_request(
    call: &ApiCall<'_>,
    cluster: &DbCluster,
    before: CustomEndpointRecord,
) -> Result<CustomEndpointRecord, ApiError> {
    let (members, excluded) =
        (call.fields.string_list("StaticMembers.member"), call.fields.string_list("ExcludedMembers.member"));
    if !members.is_empty() && !excluded.is_empty() {
        return Err(ApiError::invalid_combination(
            "StaticMembers and ExcludedMembers cannot both be specified",
        ));
    }
    let instance_exists = |name: &&String| cluster.instances.iter().any(|instance| instance.name == **name);
    if let Some(unknown) = members.iter().chain(&excluded).find(|name| !instance_exists(name)) {
        return Err(ApiError::instance_not_found(unknown));
    }
    let kind = match call.fields.get("EndpointType") {
        None => before.kind,
        Some(kind @ ("ANY" | "READER")) => kind.to_owned(),
        Some(other) => {
            return Err(ApiError::invalid_value(format!(
                "Invalid endpoint type {other}. Must be ANY or READER."
            )));
        }
    };
    let cluster = cluster.name.clone();
    match members.is_empty() && excluded.is_empty() {
        true => Ok(CustomEndpointRecord { cluster, kind, ..before }),
        false => Ok(CustomEndpointRecord { cluster, kind, members, excluded, has_no_members: false }),
    }
}

/// Sends all of a cluster's custom endpoints to the system that runs the cluster. `changed` names the
/// endpoint that was created, modified or deleted.
pub(crate) fn apply_to_platform(call: &ApiCall<'_>, cluster: &str, changed: &str) -> Result<(), ApiError> {
    let own = call.metadata.endpoints.iter().filter(|(_, endpoint)| endpoint.cluster == cluster);
    let requested = own.map(|(name, endpoint)| {
        let except = endpoint.members.is_empty() && !endpoint.has_no_members;
        platform::CustomEndpoint {
            name: name.clone(),
            only_readers: endpoint.kind == "READER",
            instances: if except { endpoint.excluded.clone() } else { endpoint.members.clone() },
            except,
        }
    });
    call.platform
        .set_endpoints(cluster, requested.collect(), changed)
        .map_err(ApiError::invalid_cluster_state)
}

fn save_endpoint(
    call: &mut ApiCall<'_>,
    name: &str,
    endpoint: CustomEndpointRecord,
) -> Result<Xml, ApiError> {
    let cluster_name = endpoint.cluster.clone();
    let before = call.metadata.endpoints.insert(name.to_owned(), endpoint.clone());
    if let Err(fault) = apply_to_platform(call, &cluster_name, name) {
        match before {
            Some(before) => call.metadata.endpoints.insert(name.to_owned(), before),
            None => call.metadata.endpoints.remove(name),
        };
        return Err(fault);
    }
    let cluster = call.cluster(&cluster_name)?;
    Ok(render_endpoint(call, name, &endpoint, &cluster))
}

pub(crate) fn create_endpoint(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let name = call.fields.new_identifier("DBClusterEndpointIdentifier")?;
    let cluster = call.requested_cluster()?;
    call.fields.required("EndpointType")?;
    sync_from_platform(call);
    if call.metadata.endpoints.contains_key(&name) {
        let text = format!("DB Cluster Endpoint {name} already exists");
        return Err(ApiError::new("DBClusterEndpointAlreadyExistsFault", text));
    }
    require_available(&cluster)?;
    let endpoint = apply_endpoint_request(call, &cluster, CustomEndpointRecord::default())?;
    call.store_request_tags("cluster-endpoint", &name);
    save_endpoint(call, &name, endpoint)
}

/// Returns the custom endpoint named by the request's `DBClusterEndpointIdentifier`.
fn requested_endpoint(call: &mut ApiCall<'_>) -> Result<(String, CustomEndpointRecord), ApiError> {
    sync_from_platform(call);
    let name = call.fields.identifier("DBClusterEndpointIdentifier")?;
    let endpoint = call.metadata.endpoints.get(&name).cloned();
    let missing =
        || ApiError::new("DBClusterEndpointNotFoundFault", format!("DB Cluster Endpoint {name} not found"));
    Ok((name.clone(), endpoint.ok_or_else(missing)?))
}

pub(crate) fn modify_endpoint(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (name, before) = requested_endpoint(call)?;
    let cluster = call.cluster(&before.cluster)?;
    require_available(&cluster)?;
    let endpoint = apply_endpoint_request(call, &cluster, before)?;
    save_endpoint(call, &name, endpoint)
}

pub(crate) fn delete_endpoint(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (name, endpoint) = requested_endpoint(call)?;
    let cluster = call.cluster(&endpoint.cluster)?;
    call.metadata.endpoints.remove(&name);
    call.metadata.tags.remove(&format!("cluster-endpoint:{name}"));
    apply_to_platform(call, &cluster.name, &name)?;
    let gone = DbCluster { custom_endpoints: <_>::default(), state: ResourceState::Deleting, ..cluster };
    Ok(render_endpoint(call, &name, &endpoint, &gone))
}
