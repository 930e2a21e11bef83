//! RDS actions on subnet groups, which are stored but have no effect.

use crate::call_context::ApiCall;
use crate::ec2::DEFAULT_VPC;
use crate::error::ApiError;
use crate::metadata::SubnetGroup;
use crate::xml::Xml;

/// Fails if the request names a subnet group that does not exist.
pub(crate) fn check_reference(call: &ApiCall<'_>) -> Result<(), ApiError> {
    match call.fields.get("DBSubnetGroupName").map(str::to_ascii_lowercase) {
        Some(name) if name != "default" && !call.metadata.subnet_groups.contains_key(&name) => {
            Err(subnet_group_not_found(&name))
        }
        _ => Ok(()),
    }
}

fn subnet_group_not_found(name: &str) -> ApiError {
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
        .text_element("VpcId", DEFAULT_VPC)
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
            .is_some_and(|group| group.eq_ignore_ascii_case(&name))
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
