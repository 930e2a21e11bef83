//! RDS actions on cluster parameter groups and subnet groups.

use crate::call_context::ApiCall;
use crate::clusters::{DEFAULT_GROUP, apply_parameters, parameter_group_name};
use crate::error::ApiError;
use crate::metadata::{GroupParameter, ParameterGroup, SubnetGroup};
use crate::xml::Xml;

const FAMILY: &str = "aurora-mysql8.0";
const MAX_PARAMETERS_PER_REQUEST: usize = 20;

fn parameter_group_not_found(name: &str) -> ApiError {
    ApiError::new("DBParameterGroupNotFound", format!("DBClusterParameterGroup not found: {name}"))
}

/// Looks up a parameter group by name, including the default group.
fn group(call: &ApiCall<'_>, name: &str) -> Result<ParameterGroup, ApiError> {
    let default = || ParameterGroup {
        family: FAMILY.to_owned(),
        description: format!("Default cluster parameter group for {FAMILY}"),
        parameters: <_>::default(),
    };
    let found = call.metadata.parameter_groups.get(name).cloned();
    found.or_else(|| (name == DEFAULT_GROUP).then(default)).ok_or_else(|| parameter_group_not_found(name))
}

/// Returns the parameter group name in the request. The name is not checked against the naming rules for new
/// resources, because the names of default groups contain a dot.
fn requested_group_name(call: &ApiCall<'_>) -> Result<String, ApiError> {
    call.fields.identifier("DBClusterParameterGroupName")
}

fn render_parameter_group(call: &ApiCall<'_>, name: &str, group: &ParameterGroup) -> Xml {
    Xml::default()
        .text_element("DBClusterParameterGroupName", name)
        .text_element("DBParameterGroupFamily", &group.family)
        .text_element("Description", &group.description)
        .text_element("DBClusterParameterGroupArn", call.arn("cluster-pg", name))
}

pub(crate) fn create_parameter_group(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let name = call.fields.new_identifier("DBClusterParameterGroupName")?;
    let family = call.fields.required("DBParameterGroupFamily")?.to_owned();
    let description = call.fields.required("Description")?.to_owned();
    if family != FAMILY {
        return Err(ApiError::invalid_value(format!(
            "ParameterGroupFamily {family} is not a valid parameter group family"
        )));
    }
    if call.metadata.parameter_groups.contains_key(&name) {
        return Err(ApiError::new(
            "DBParameterGroupAlreadyExists",
            format!("Parameter group {name} already exists"),
        ));
    }
    let group = ParameterGroup { family, description, parameters: <_>::default() };
    let rendered = render_parameter_group(call, &name, &group);
    call.metadata.parameter_groups.insert(name.clone(), group);
    call.store_request_tags("cluster-pg", &name);
    Ok(Xml::default().element("DBClusterParameterGroup", &rendered))
}

pub(crate) fn describe_parameter_groups(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let mut names: Vec<String> = call.metadata.parameter_groups.keys().cloned().collect();
    names.push(DEFAULT_GROUP.to_owned());
    names.sort();
    if call.fields.get("DBClusterParameterGroupName").is_some() {
        names = vec![requested_group_name(call)?];
    }
    let render_named = |name: String| {
        let group = group(call, &name)?;
        let xml = render_parameter_group(call, &name, &group);
        Ok((name, xml))
    };
    let all = names.into_iter().map(render_named).collect::<Result<_, ApiError>>()?;
    call.paginate("DBClusterParameterGroups", "DBClusterParameterGroup", all)
}

/// Lists only the parameters that a user has set. Server defaults are not listed.
pub(crate) fn describe_parameters(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let group = group(call, &requested_group_name(call)?)?;
    let include_user_values = matches!(call.fields.get("Source"), None | Some("user"));
    let render_parameter = |(name, parameter): (&String, &GroupParameter)| {
        let xml = Xml::default()
            .text_element("ParameterName", name)
            .text_element("ParameterValue", &parameter.value)
            .text_element("Source", "user")
            .text_element("ApplyType", if parameter.method == "immediate" { "dynamic" } else { "static" })
            .text_element("DataType", "string")
            .text_element("IsModifiable", true)
            .text_element("ApplyMethod", &parameter.method);
        (name.clone(), xml)
    };
    let all = group.parameters.iter().filter(|_| include_user_values).map(render_parameter).collect();
    call.paginate("Parameters", "Parameter", all)
}

/// Returns the requested parameter group, or fails if it is the default group, which cannot be modified.
fn requested_modifiable_group(call: &ApiCall<'_>) -> Result<(String, ParameterGroup), ApiError> {
    let name = requested_group_name(call)?;
    let group = group(call, &name)?;
    if name == DEFAULT_GROUP {
        let text = format!("Default DBClusterParameterGroup cannot be modified or deleted: {name}");
        return Err(ApiError::new("InvalidDBParameterGroupState", text));
    }
    Ok((name, group))
}

pub(crate) fn modify_parameter_group(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (name, mut group) = requested_modifiable_group(call)?;
    let requested = call.fields.members("Parameters.Parameter");
    if requested.is_empty() || requested.len() > MAX_PARAMETERS_PER_REQUEST {
        return Err(ApiError::invalid_value(format!(
            "1 to {MAX_PARAMETERS_PER_REQUEST} parameters can be modified in a single request"
        )));
    }
    for one in requested {
        let (parameter, value) =
            (one.required("ParameterName")?, one.get("ParameterValue").unwrap_or_default());
        let method = one.get("ApplyMethod").unwrap_or("immediate");
        if !matches!(method, "immediate" | "pending-reboot") {
            return Err(ApiError::invalid_value(format!("Invalid apply method: {method}")));
        }
        call.platform.check_parameter(parameter, value).map_err(ApiError::invalid_value)?;
        let (value, method) = (value.to_owned(), method.to_owned());
        group.parameters.insert(parameter.to_owned(), GroupParameter { value, method });
    }
    save_and_apply_parameter_group(call, name, group)
}

pub(crate) fn reset_parameter_group(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (name, mut group) = requested_modifiable_group(call)?;
    let requested = call.fields.members("Parameters.Parameter");
    match (call.fields.flag("ResetAllParameters")?, requested.is_empty()) {
        (Some(true), true) => group.parameters.clear(),
        (None | Some(false), false) => {
            for one in requested {
                group.parameters.remove(one.required("ParameterName")?);
            }
        }
        _ => {
            return Err(ApiError::invalid_combination(
                "Either ResetAllParameters or a list of Parameters is needed",
            ));
        }
    }
    save_and_apply_parameter_group(call, name, group)
}

/// Stores a parameter group and applies it immediately to the clusters that use it. If a cluster rejects the
/// new parameters, the group's previous contents are restored.
fn save_and_apply_parameter_group(
    call: &mut ApiCall<'_>,
    name: String,
    group: ParameterGroup,
) -> Result<Xml, ApiError> {
    let before = call.metadata.parameter_groups.insert(name.clone(), group);
    for cluster in call.platform.clusters() {
        let uses = call
            .metadata
            .clusters
            .get(&cluster.name)
            .is_some_and(|stored| parameter_group_name(stored) == name);
        if uses && let Err(fault) = apply_parameters(call, &cluster, &name) {
            call.metadata.parameter_groups.extend(before.map(|before| (name, before)));
            return Err(fault);
        }
    }
    Ok(Xml::default().text_element("DBClusterParameterGroupName", name))
}

pub(crate) fn delete_parameter_group(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (name, _) = requested_modifiable_group(call)?;
    let clusters = call.platform.clusters();
    let uses = |name: &str| call.metadata.clusters.get(name).map(parameter_group_name);
    if let Some(user) = clusters.iter().find(|cluster| uses(&cluster.name).as_ref() == Some(&name)) {
        let text = format!(
            "One or more database clusters are still members of this parameter group {name}: {}",
            user.name
        );
        return Err(ApiError::new("InvalidDBParameterGroupState", text));
    }
    call.metadata.parameter_groups.remove(&name);
    call.metadata.tags.remove(&format!("cluster-pg:{name}"));
    Ok(Xml::default())
}

pub(crate) fn subnet_group_not_found(name: &str) -> ApiError {
    ApiError::new("DBSubnetGroupNotFoundFault", format!("DB subnet group '{name}' does not exist."))
}

fn render_subnet_group(call: &ApiCall<'_>, name: &str, group: &SubnetGroup) -> Xml {
    let subnet = |(index, id): (usize, &String)| {
        let zone = u8::try_from(index % 3).expect("it is below 3");
        let zone = Xml::default().text_element("Name", crate::clusters::zone_name(call, zone));
        Xml::default()
            .text_element("SubnetIdentifier", id)
            .element("SubnetAvailabilityZone", &zone)
            .text_element("SubnetStatus", "Active")
    };
    Xml::default()
        .text_element("DBSubnetGroupName", name)
        .text_element("DBSubnetGroupDescription", &group.description)
        .text_element("VpcId", "vpc-00000000")
        .text_element("SubnetGroupStatus", "Complete")
        .list("Subnets", "Subnet", group.subnets.iter().enumerate().map(subnet))
        .text_element("DBSubnetGroupArn", call.arn("subgrp", name))
        .string_list("SupportedNetworkTypes", "member", ["IPV4".to_owned()])
}

pub(crate) fn create_subnet_group(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let name = call.fields.required("DBSubnetGroupName")?.to_ascii_lowercase();
    let allowed = |letter: char| letter.is_ascii_alphanumeric() || "._ -".contains(letter);
    if name.len() > 255 || !name.chars().all(allowed) {
        let text = "DBSubnetGroupName must have at most 255 letters, digits, periods, underscores, spaces or hyphens.";
        return Err(ApiError::invalid_value(text));
    }
    if name == "default" || call.metadata.subnet_groups.contains_key(&name) {
        return Err(ApiError::new(
            "DBSubnetGroupAlreadyExists",
            format!("The DB subnet group '{name}' already exists."),
        ));
    }
    let description = call.fields.required("DBSubnetGroupDescription")?.to_owned();
    call.store_request_tags("subgrp", &name);
    save_subnet_group(call, name, description)
}

fn save_subnet_group(call: &mut ApiCall<'_>, name: String, description: String) -> Result<Xml, ApiError> {
    let subnets = call.fields.string_list("SubnetIds.SubnetIdentifier");
    if subnets.is_empty() {
        return Err(ApiError::new("MissingParameter", "The request must contain the parameter SubnetIds"));
    }
    let group = SubnetGroup { description, subnets };
    let rendered = render_subnet_group(call, &name, &group);
    call.metadata.subnet_groups.insert(name, group);
    Ok(Xml::default().element("DBSubnetGroup", &rendered))
}

pub(crate) fn modify_subnet_group(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let name = call.fields.identifier("DBSubnetGroupName")?;
    let group = call.metadata.subnet_groups.get(&name).ok_or_else(|| subnet_group_not_found(&name))?;
    let description = call.fields.get("DBSubnetGroupDescription").unwrap_or(&group.description).to_owned();
    save_subnet_group(call, name, description)
}

pub(crate) fn describe_subnet_groups(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let mut groups: Vec<_> = call.metadata.subnet_groups.iter().collect();
    if call.fields.get("DBSubnetGroupName").is_some() {
        let name = call.fields.identifier("DBSubnetGroupName")?;
        groups.retain(|(stored, _)| **stored == name);
        if groups.is_empty() {
            return Err(subnet_group_not_found(&name));
        }
    }
    let all = groups.into_iter().map(|(name, group)| (name.clone(), render_subnet_group(call, name, group)));
    call.paginate("DBSubnetGroups", "DBSubnetGroup", all.collect())
}

pub(crate) fn delete_subnet_group(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let name = call.fields.identifier("DBSubnetGroupName")?;
    let uses = |cluster: &crate::platform::DbCluster| {
        let stored = call.metadata.clusters.get(&cluster.name);
        stored
            .and_then(|stored| stored.attributes.get("DBSubnetGroupName"))
            .is_some_and(|group| *group == *name)
    };
    if call.platform.clusters().iter().any(uses) {
        let text = format!(
            "Cannot delete the subnet group '{name}' because at least one database cluster is still using it."
        );
        return Err(ApiError::new("InvalidDBSubnetGroupStateFault", text));
    }
    call.metadata.subnet_groups.remove(&name).ok_or_else(|| subnet_group_not_found(&name))?;
    call.metadata.tags.remove(&format!("subgrp:{name}"));
    Ok(Xml::default())
}
