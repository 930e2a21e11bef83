//! RDS actions on DB instances.

use std::collections::BTreeMap;

use crate::call_context::ApiCall;
use crate::clusters::{self, require_available, require_value, zone_name};
use crate::engine::{self, DEFAULT_CLASS, ENGINE};
use crate::error::ApiError;
use crate::field_policy::Resource;
use crate::metadata::ResourceMetadata;
use crate::parameter_groups::GroupKind;
use crate::platform::{DbCluster, DbInstance, ResourceState};
use crate::xml::Xml;
use crate::{cluster_settings, server_parameters, subnet_groups};

/// Values that an instance reports for fields that no request has set.
const DEFAULTS: [(&str, &str); 5] = [
    ("CACertificateIdentifier", "rds-ca-rsa2048-g1"),
    ("DBInstanceClass", DEFAULT_CLASS),
    ("EnablePerformanceInsights", "false"),
    ("MonitoringInterval", "0"),
    ("PubliclyAccessible", "false"),
];
/// Attributes of the cluster that its instances report, and the paths of their response elements.
const CLUSTER_ATTRIBUTES: [(&str, &str); 8] = [
    ("BackupRetentionPeriod", "BackupRetentionPeriod"),
    ("CharacterSetName", "CharacterSetName"),
    ("DBSubnetGroupName", "DBSubnetGroup/DBSubnetGroupName"),
    ("DatabaseName", "DBName"),
    ("EnableIAMDatabaseAuthentication", "IAMDatabaseAuthenticationEnabled"),
    ("KmsKeyId", "KmsKeyId"),
    ("NetworkType", "NetworkType"),
    ("StorageEncrypted", "StorageEncrypted"),
];

pub(crate) fn describe_instances(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let all = match call.fields.get("DBInstanceIdentifier") {
        Some(_) => vec![call.requested_instance()?],
        None => {
            let instances_of = |cluster: DbCluster| {
                let instances = cluster.instances.clone().into_iter();
                instances.map(move |instance| (cluster.clone(), instance)).collect::<Vec<_>>()
            };
            call.platform.clusters().into_iter().flat_map(instances_of).collect()
        }
    };
    let resource = |call: &mut ApiCall<'_>, name: &str| {
        call.metadata.instances.entry(name.to_owned()).or_default().resource_id("db", name)
    };
    let all: Vec<_> = all
        .into_iter()
        .map(|(cluster, instance)| (resource(call, &instance.name), cluster, instance))
        .collect();
    let all = call.apply_filters(
        all,
        &[
            ("db-cluster-id", |(_, cluster, _)| cluster.name.clone()),
            ("db-instance-id", |(.., instance)| instance.name.clone()),
            ("dbi-resource-id", |(resource, ..)| resource.clone()),
            ("domain", |_| String::new()),
            ("engine", |_| ENGINE.to_owned()),
        ],
    )?;
    let all = all
        .iter()
        .map(|(_, cluster, instance)| (instance.name.clone(), render_instance(call, cluster, instance)));
    let all = all.collect();
    call.paginate("DBInstances", "DBInstance", all)
}

fn instance_response(call: &mut ApiCall<'_>, name: &str) -> Result<Xml, ApiError> {
    let (cluster, instance) = call.instance(name)?;
    Ok(Xml::default().element("DBInstance", &render_instance(call, &cluster, &instance)))
}

fn render_instance(call: &mut ApiCall<'_>, cluster: &DbCluster, instance: &DbInstance) -> Xml {
    let name = &instance.name;
    let stored = call.metadata.instances.entry(name.clone()).or_default().clone();
    let cluster_metadata = call.cluster_metadata(cluster).clone();
    let endpoint = Xml::default()
        .text_element("Address", call.host(&instance.host))
        .text_element("Port", instance.port)
        .text_element("HostedZoneId", "Z00000000000000000000");
    let mut xml = Xml::default()
        .text_element("DBInstanceIdentifier", name)
        .text_element("DBInstanceArn", call.arn("db", name))
        .text_element("DbiResourceId", stored.resource_id("db", name))
        .text_element("DBInstanceStatus", instance.state.as_str())
        .text_element("DBClusterIdentifier", &cluster.name)
        .text_element("Engine", ENGINE)
        .text_element("MasterUsername", &cluster.user)
        .text_element("PromotionTier", instance.tier)
        .text_element("InstanceCreateTime", stored.created)
        .text_element("EngineVersion", engine::cluster_version(&cluster_metadata.attributes))
        .text_element("StorageType", cluster_metadata.attributes.get("StorageType").unwrap_or("aurora"))
        .text_element("MultiAZ", false)
        .text_element("DbInstancePort", 0);
    if instance.state != ResourceState::Creating {
        xml = xml.element("Endpoint", &endpoint);
    }
    for (field, path) in CLUSTER_ATTRIBUTES {
        if let Some(value) = cluster_attribute(&cluster_metadata, field) {
            xml = xml.nested_element(path, value);
        }
    }
    let zone = zone_name(call, instance.zone);
    let defaults = [&DEFAULTS[..], &[("AvailabilityZone", zone.as_str())]].concat();
    let group = Xml::default()
        .text_element("DBParameterGroupName", GroupKind::Instance.group_of(&stored, &cluster_metadata))
        .text_element("ParameterApplyStatus", server_parameters::apply_status(call.metadata, cluster, name));
    xml.list("DBParameterGroups", "DBParameterGroup", [group])
        .append(&Resource::Instance.render(&stored.attributes, &defaults))
        .append(&cluster_settings::render_shared(&cluster_metadata.attributes))
        .append(&call.render_tags("db", name))
}

fn cluster_attribute<'a>(cluster: &'a ResourceMetadata, field: &str) -> Option<&'a str> {
    let default = clusters::DEFAULTS.into_iter().find(|(name, _)| *name == field);
    cluster.attributes.get(field).or(default.map(|(_, value)| value))
}

/// Checks the groups that a request names, and that it agrees with the cluster on the settings of the cluster.
fn check_against_cluster(call: &ApiCall<'_>, cluster: &DbCluster) -> Result<(), ApiError> {
    subnet_groups::check_reference(call)?;
    GroupKind::Instance.check_reference(call, GroupKind::Instance.name_field())?;
    let (stored, port) =
        (call.metadata.clusters.get(&cluster.name).cloned().unwrap_or_default(), cluster.port.to_string());
    for (field, value) in [
        ("DBSubnetGroupName", cluster_attribute(&stored, "DBSubnetGroupName")),
        ("DBName", cluster_attribute(&stored, "DatabaseName")),
        ("MasterUsername", Some(cluster.user.as_str())),
        ("Port", Some(port.as_str())),
        ("DBPortNumber", Some(port.as_str())),
    ] {
        require_value(call, field, value.unwrap_or("omitted"), "an instance has the setting of its cluster")?;
    }
    Ok(())
}

/// Stores the settings in a request as those of an instance, and applies the server variables that the cluster then
/// needs. If that fails, the instance keeps its metadata.
fn store_settings(
    call: &mut ApiCall<'_>,
    cluster: &DbCluster,
    name: &str,
    mut stored: ResourceMetadata,
) -> Result<(), ApiError> {
    Resource::Instance.store(&mut stored.attributes, call.fields);
    stored.attributes.merge_from(call.fields, &[GroupKind::Instance.name_field()]);
    let before = call.metadata.instances.insert(name.to_owned(), stored);
    let members = [other_members(cluster, name), vec![name.to_owned()]].concat();
    server_parameters::apply_if_changed(call, cluster, &members).inspect_err(|_| {
        call.metadata.instances.remove(name);
        call.metadata.instances.extend(before.map(|before| (name.to_owned(), before)));
    })
}

fn other_members(cluster: &DbCluster, instance: &str) -> Vec<String> {
    server_parameters::members(cluster).into_iter().filter(|member| member != instance).collect()
}

pub(crate) fn create_instance(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let name = call.fields.new_identifier("DBInstanceIdentifier")?;
    call.fields.required("DBInstanceClass")?;
    call.fields.required("Engine")?;
    engine::check_request(call.fields)?;
    if call.fields.get("DBClusterIdentifier").is_none() {
        return Err(ApiError::invalid_combination(format!(
            "An instance of {ENGINE} needs a DBClusterIdentifier."
        )));
    }
    let cluster = call.requested_cluster()?;
    let tier = tier(call)?.unwrap_or(1);
    if call.instance(&name).is_ok() {
        return Err(ApiError::new("DBInstanceAlreadyExists", format!("DB instance already exists: {name}")));
    }
    check_against_cluster(call, &cluster)?;
    if !matches!(cluster.state, ResourceState::Available | ResourceState::Creating | ResourceState::Starting)
    {
        require_available(&cluster)?;
    }
    // The variables change first, so that the instance starts with them.
    store_settings(
        call,
        &cluster,
        &name,
        ResourceMetadata { created: call.now, ..ResourceMetadata::default() },
    )?;
    if let Err(error) = call.platform.add_instance(&cluster.name, &name, tier) {
        call.metadata.instances.remove(&name);
        server_parameters::apply_or_warn(call, &cluster, &server_parameters::members(&cluster));
        return Err(ApiError::invalid_value(error));
    }
    call.store_request_tags("db", &name);
    instance_response(call, &name)
}

fn tier(call: &ApiCall<'_>) -> Result<Option<u8>, ApiError> {
    let tier = call.fields.number("PromotionTier", 0, 15)?;
    Ok(tier.map(|tier| u8::try_from(tier).expect("the tier was range-checked")))
}

/// Fails unless the instance is in the `available` state.
pub(crate) fn require_instance_available(instance: &DbInstance) -> Result<(), ApiError> {
    match instance.state {
        ResourceState::Available => Ok(()),
        state => Err(ApiError::new(
            "InvalidDBInstanceState",
            format!("Instance {} is not in available state. It is {}.", instance.name, state.as_str()),
        )),
    }
}

pub(crate) fn modify_instance(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (cluster, instance) = call.requested_instance()?;
    engine::check_request(call.fields)?;
    let rename = "an instance cannot be renamed; add another instance and delete this one";
    require_value(call, "NewDBInstanceIdentifier", &instance.name, rename)?;
    check_against_cluster(call, &cluster)?;
    if let Some(tier) = tier(call)?.filter(|tier| *tier != instance.tier) {
        let tiers = BTreeMap::from([(instance.name.clone(), tier)]);
        call.platform.apply_parameters(&cluster.name, None, &tiers).map_err(ApiError::not_applied)?;
    }
    let stored = call.metadata.instances.get(&instance.name).cloned().unwrap_or_default();
    store_settings(call, &cluster, &instance.name, stored)?;
    instance_response(call, &instance.name)
}

pub(crate) fn delete_instance(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (cluster, instance) = call.requested_instance()?;
    if instance.state == ResourceState::Deleting {
        let text = format!("Instance {} is already being deleted.", instance.name);
        return Err(ApiError::new("InvalidDBInstanceState", text));
    }
    call.platform
        .remove_instance(&cluster.name, &instance.name)
        .map_err(|reason| ApiError::new("InvalidDBInstanceState", reason))?;
    let remaining = other_members(&cluster, &instance.name);
    if !remaining.is_empty() {
        server_parameters::apply_or_warn(call, &cluster, &remaining);
    }
    let rendered =
        render_instance(call, &cluster, &DbInstance { state: ResourceState::Deleting, ..instance });
    Ok(Xml::default().element("DBInstance", &rendered))
}

pub(crate) fn reboot_instance(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let (cluster, instance) = call.requested_instance()?;
    require_instance_available(&instance)?;
    call.platform.restart_instance(&cluster.name, &instance.name).map_err(ApiError::invalid_cluster_state)?;
    instance_response(call, &instance.name)
}
