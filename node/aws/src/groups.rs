//! Parameter groups of clusters, and subnet groups.

use crate::call::Call;
use crate::clusters::{DEFAULT_GROUP, apply_parameters, group_of};
use crate::fault::Fault;
use crate::store::{Parameter, ParameterGroup, SubnetGroup};
use crate::xml::Xml;

const FAMILY: &str = "aurora-mysql8.0";
/// Parameters of one request.
const PARAMETERS_MAX: usize = 20;

fn no_group(name: &str) -> Fault {
    Fault::new("DBParameterGroupNotFound", format!("DBClusterParameterGroup not found: {name}"))
}

/// Groups come under their names, the default one included.
fn group(call: &Call<'_>, name: &str) -> Result<ParameterGroup, Fault> {
    let default = || ParameterGroup {
        family: FAMILY.to_owned(),
        description: format!("Default cluster parameter group for {FAMILY}"),
        parameters: <_>::default(),
    };
    let found = call.store.parameter_groups.get(name).cloned();
    found.or_else(|| (name == DEFAULT_GROUP).then(default)).ok_or_else(|| no_group(name))
}

/// The name of a group that the request names; default ones have a dot.
fn named(call: &Call<'_>) -> Result<String, Fault> {
    call.fields.identifier("DBClusterParameterGroupName")
}

fn shown(call: &Call<'_>, name: &str, group: &ParameterGroup) -> Xml {
    Xml::default()
        .text("DBClusterParameterGroupName", name)
        .text("DBParameterGroupFamily", &group.family)
        .text("Description", &group.description)
        .text("DBClusterParameterGroupArn", call.arn("cluster-pg", name))
}

pub(crate) fn create(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let name = call.fields.new_identifier("DBClusterParameterGroupName")?;
    let family = call.fields.required("DBParameterGroupFamily")?.to_owned();
    let description = call.fields.required("Description")?.to_owned();
    if family != FAMILY {
        return Err(Fault::value(format!(
            "ParameterGroupFamily {family} is not a valid parameter group family"
        )));
    }
    if call.store.parameter_groups.contains_key(&name) {
        return Err(Fault::new(
            "DBParameterGroupAlreadyExists",
            format!("Parameter group {name} already exists"),
        ));
    }
    let group = ParameterGroup { family, description, parameters: <_>::default() };
    let shown = shown(call, &name, &group);
    call.store.parameter_groups.insert(name.clone(), group);
    call.tag("cluster-pg", &name);
    Ok(Xml::default().with("DBClusterParameterGroup", &shown))
}

pub(crate) fn describe(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let mut names: Vec<String> = call.store.parameter_groups.keys().cloned().collect();
    names.push(DEFAULT_GROUP.to_owned());
    names.sort();
    if call.fields.get("DBClusterParameterGroupName").is_some() {
        names = vec![named(call)?];
    }
    let shown = |name: String| {
        let group = group(call, &name)?;
        let xml = shown(call, &name, &group);
        Ok((name, xml))
    };
    let all = names.into_iter().map(shown).collect::<Result<_, Fault>>()?;
    call.page("DBClusterParameterGroups", "DBClusterParameterGroup", all)
}

/// Only what somebody has set: what servers have otherwise is theirs to say.
pub(crate) fn parameters(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let group = group(call, &named(call)?)?;
    let wanted = matches!(call.fields.get("Source"), None | Some("user"));
    let shown = |(name, parameter): (&String, &Parameter)| {
        let xml = Xml::default()
            .text("ParameterName", name)
            .text("ParameterValue", &parameter.value)
            .text("Source", "user")
            .text("ApplyType", if parameter.method == "immediate" { "dynamic" } else { "static" })
            .text("DataType", "string")
            .text("IsModifiable", true)
            .text("ApplyMethod", &parameter.method);
        (name.clone(), xml)
    };
    let all = group.parameters.iter().filter(|_| wanted).map(shown).collect();
    call.page("Parameters", "Parameter", all)
}

/// A group that can be changed.
fn changeable(call: &Call<'_>) -> Result<(String, ParameterGroup), Fault> {
    let name = named(call)?;
    let group = group(call, &name)?;
    if name == DEFAULT_GROUP {
        let text = format!("Default DBClusterParameterGroup cannot be modified or deleted: {name}");
        return Err(Fault::new("InvalidDBParameterGroupState", text));
    }
    Ok((name, group))
}

pub(crate) fn modify(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let (name, mut group) = changeable(call)?;
    let given = call.fields.members("Parameters.Parameter");
    if given.is_empty() || given.len() > PARAMETERS_MAX {
        return Err(Fault::value(format!(
            "1 to {PARAMETERS_MAX} parameters can be modified in a single request"
        )));
    }
    for one in given {
        let (parameter, value) =
            (one.required("ParameterName")?, one.get("ParameterValue").unwrap_or_default());
        let method = one.get("ApplyMethod").unwrap_or("immediate");
        if !matches!(method, "immediate" | "pending-reboot") {
            return Err(Fault::value(format!("Invalid apply method: {method}")));
        }
        call.platform.check_parameter(parameter, value).map_err(Fault::value)?;
        let (value, method) = (value.to_owned(), method.to_owned());
        group.parameters.insert(parameter.to_owned(), Parameter { value, method });
    }
    replace(call, name, group)
}

pub(crate) fn reset(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let (name, mut group) = changeable(call)?;
    let given = call.fields.members("Parameters.Parameter");
    match (call.fields.flag("ResetAllParameters")?, given.is_empty()) {
        (Some(true), true) => group.parameters.clear(),
        (None | Some(false), false) => {
            for one in given {
                group.parameters.remove(one.required("ParameterName")?);
            }
        }
        _ => return Err(Fault::combination("Either ResetAllParameters or a list of Parameters is needed")),
    }
    replace(call, name, group)
}

/// The clusters of the group go by it at once. If one of them cannot, the group stays as it was.
fn replace(call: &mut Call<'_>, name: String, group: ParameterGroup) -> Result<Xml, Fault> {
    let before = call.store.parameter_groups.insert(name.clone(), group);
    for cluster in call.platform.clusters() {
        let uses = call.store.clusters.get(&cluster.name).is_some_and(|known| group_of(known) == name);
        if uses && let Err(fault) = apply_parameters(call, &cluster, &name) {
            call.store.parameter_groups.extend(before.map(|before| (name, before)));
            return Err(fault);
        }
    }
    Ok(Xml::default().text("DBClusterParameterGroupName", name))
}

pub(crate) fn delete(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let (name, _) = changeable(call)?;
    let clusters = call.platform.clusters();
    let uses = |name: &str| call.store.clusters.get(name).map(group_of);
    if let Some(user) = clusters.iter().find(|cluster| uses(&cluster.name).as_ref() == Some(&name)) {
        let text = format!(
            "One or more database clusters are still members of this parameter group {name}: {}",
            user.name
        );
        return Err(Fault::new("InvalidDBParameterGroupState", text));
    }
    call.store.parameter_groups.remove(&name);
    call.store.tags.remove(&format!("cluster-pg:{name}"));
    Ok(Xml::default())
}

pub(crate) fn no_subnets(name: &str) -> Fault {
    Fault::new("DBSubnetGroupNotFoundFault", format!("DB subnet group '{name}' does not exist."))
}

fn shown_subnets(call: &Call<'_>, name: &str, group: &SubnetGroup) -> Xml {
    let subnet = |(place, id): (usize, &String)| {
        let zone = u8::try_from(place % 3).expect("it is below 3");
        let zone = Xml::default().text("Name", crate::clusters::zone_name(call, zone));
        Xml::default()
            .text("SubnetIdentifier", id)
            .with("SubnetAvailabilityZone", &zone)
            .text("SubnetStatus", "Active")
    };
    Xml::default()
        .text("DBSubnetGroupName", name)
        .text("DBSubnetGroupDescription", &group.description)
        .text("VpcId", "vpc-00000000")
        .text("SubnetGroupStatus", "Complete")
        .list("Subnets", "Subnet", group.subnets.iter().enumerate().map(subnet))
        .text("DBSubnetGroupArn", call.arn("subgrp", name))
        .texts("SupportedNetworkTypes", "member", ["IPV4".to_owned()])
}

pub(crate) fn create_subnets(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let name = call.fields.required("DBSubnetGroupName")?.to_ascii_lowercase();
    let allowed = |letter: char| letter.is_ascii_alphanumeric() || "._ -".contains(letter);
    if name.len() > 255 || !name.chars().all(allowed) {
        let text = "DBSubnetGroupName must have at most 255 letters, digits, periods, underscores, spaces or hyphens.";
        return Err(Fault::value(text));
    }
    if name == "default" || call.store.subnet_groups.contains_key(&name) {
        return Err(Fault::new(
            "DBSubnetGroupAlreadyExists",
            format!("The DB subnet group '{name}' already exists."),
        ));
    }
    let description = call.fields.required("DBSubnetGroupDescription")?.to_owned();
    call.tag("subgrp", &name);
    put_subnets(call, name, description)
}

fn put_subnets(call: &mut Call<'_>, name: String, description: String) -> Result<Xml, Fault> {
    let subnets = call.fields.texts("SubnetIds.SubnetIdentifier");
    if subnets.is_empty() {
        return Err(Fault::new("MissingParameter", "The request must contain the parameter SubnetIds"));
    }
    let group = SubnetGroup { description, subnets };
    let shown = shown_subnets(call, &name, &group);
    call.store.subnet_groups.insert(name, group);
    Ok(Xml::default().with("DBSubnetGroup", &shown))
}

pub(crate) fn modify_subnets(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let name = call.fields.identifier("DBSubnetGroupName")?;
    let group = call.store.subnet_groups.get(&name).ok_or_else(|| no_subnets(&name))?;
    let description = call.fields.get("DBSubnetGroupDescription").unwrap_or(&group.description).to_owned();
    put_subnets(call, name, description)
}

pub(crate) fn describe_subnets(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let mut groups: Vec<_> = call.store.subnet_groups.iter().collect();
    if call.fields.get("DBSubnetGroupName").is_some() {
        let name = call.fields.identifier("DBSubnetGroupName")?;
        groups.retain(|(known, _)| **known == name);
        if groups.is_empty() {
            return Err(no_subnets(&name));
        }
    }
    let all = groups.into_iter().map(|(name, group)| (name.clone(), shown_subnets(call, name, group)));
    call.page("DBSubnetGroups", "DBSubnetGroup", all.collect())
}

pub(crate) fn delete_subnets(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let name = call.fields.identifier("DBSubnetGroupName")?;
    let uses = |cluster: &crate::platform::Cluster| {
        let known = call.store.clusters.get(&cluster.name);
        known.and_then(|known| known.said.get("DBSubnetGroupName")).is_some_and(|group| *group == *name)
    };
    if call.platform.clusters().iter().any(uses) {
        let text = format!(
            "Cannot delete the subnet group '{name}' because at least one database cluster is still using it."
        );
        return Err(Fault::new("InvalidDBSubnetGroupStateFault", text));
    }
    call.store.subnet_groups.remove(&name).ok_or_else(|| no_subnets(&name))?;
    call.store.tags.remove(&format!("subgrp:{name}"));
    Ok(Xml::default())
}
