//! RDS actions on resource tags.

use crate::call_context::ApiCall;
use crate::deployments::DEPLOYMENT;
use crate::error::ApiError;
use crate::parameter_groups::GroupKind;
use crate::xml::Xml;

/// Returns the type and name of the resource that the request's ARN names. Fails if it does not exist.
fn requested_resource(call: &ApiCall<'_>) -> Result<(String, String), ApiError> {
    let arn = call.fields.required("ResourceName")?;
    let parts: Vec<&str> = arn.splitn(7, ':').collect();
    let [_, _, "rds", _, _, kind, name] = parts[..] else {
        return Err(ApiError::invalid_value(format!("Invalid resource name: {arn}")));
    };
    let metadata = &call.metadata;
    let exists = match kind {
        "cluster" => call.cluster(name).map(|_| true)?,
        "db" => call.instance(name).map(|_| true)?,
        "cluster-pg" => GroupKind::Cluster.find(metadata, name).map(|_| true)?,
        "pg" => GroupKind::Instance.find(metadata, name).map(|_| true)?,
        "subgrp" => metadata.subnet_groups.contains_key(name),
        "cluster-endpoint" => metadata.endpoints.contains_key(name),
        "cluster-snapshot" => metadata.snapshots.contains_key(name),
        DEPLOYMENT => metadata.deployments.contains_key(name),
        _ => return Err(ApiError::invalid_value(format!("Invalid resource name: {arn}"))),
    };
    let code = match kind {
        "subgrp" => "DBSubnetGroupNotFoundFault",
        "cluster-endpoint" => "DBClusterEndpointNotFoundFault",
        DEPLOYMENT => "BlueGreenDeploymentNotFoundFault",
        _ => "DBClusterSnapshotNotFoundFault",
    };
    exists
        .then(|| (kind.to_owned(), name.to_owned()))
        .ok_or_else(|| ApiError::new(code, format!("{name} not found.")))
}

pub(crate) fn list(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (kind, name) = requested_resource(call)?;
    Ok(call.render_tags(&kind, &name))
}

pub(crate) fn add(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (kind, name) = requested_resource(call)?;
    let mut before = call.metadata.tags.remove(&format!("{kind}:{name}")).unwrap_or_default();
    call.store_request_tags(&kind, &name);
    let now = call.metadata.tags.entry(format!("{kind}:{name}")).or_default();
    before.append(now);
    *now = before;
    Ok(Xml::default())
}

pub(crate) fn remove(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (kind, name) = requested_resource(call)?;
    let keys = call.fields.string_list("TagKeys.member");
    call.metadata.tags.entry(format!("{kind}:{name}")).or_default().retain(|key, _| !keys.contains(key));
    Ok(Xml::default())
}
