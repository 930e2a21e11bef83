//! RDS actions on DB instances.

use std::collections::BTreeMap;

use crate::call_context::ApiCall;
use crate::clusters::{
    DEFAULT_GROUP, ENGINE, ENGINE_VERSION, render_security_groups, require_available, zone_name,
};
use crate::error::ApiError;
use crate::metadata::ResourceMetadata;
use crate::platform::{DbCluster, DbInstance, ResourceState};
use crate::xml::Xml;

/// Instance attributes that are stored and reported back but have no effect. Each entry has the request
/// field's name, the response element's name and the default value.
const ECHOED_FIELDS: [(&str, &str, Option<&str>); 12] = [
    ("DBInstanceClass", "DBInstanceClass", Some("db.r6g.large")),
    ("EngineVersion", "EngineVersion", Some(ENGINE_VERSION)),
    ("AutoMinorVersionUpgrade", "AutoMinorVersionUpgrade", Some("true")),
    ("PubliclyAccessible", "PubliclyAccessible", Some("false")),
    ("CopyTagsToSnapshot", "CopyTagsToSnapshot", Some("false")),
    ("PreferredMaintenanceWindow", "PreferredMaintenanceWindow", Some("sun:04:00-sun:04:30")),
    ("PreferredBackupWindow", "PreferredBackupWindow", Some("03:00-03:30")),
    ("MonitoringInterval", "MonitoringInterval", Some("0")),
    ("MonitoringRoleArn", "MonitoringRoleArn", None),
    ("EnablePerformanceInsights", "PerformanceInsightsEnabled", Some("false")),
    ("PerformanceInsightsRetentionPeriod", "PerformanceInsightsRetentionPeriod", None),
    ("CACertificateIdentifier", "CACertificateIdentifier", Some("rds-ca-rsa2048-g1")),
];

fn stored_field_names() -> Vec<&'static str> {
    ECHOED_FIELDS.iter().map(|(field, ..)| *field).chain(["AvailabilityZone"]).collect()
}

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
    let mut all = call.apply_filters(
        all,
        &[
            ("db-cluster-id", |(_, cluster, _)| cluster.name.clone()),
            ("db-instance-id", |(.., instance)| instance.name.clone()),
            ("dbi-resource-id", |(resource, ..)| resource.clone()),
            ("engine", |_| ENGINE.to_owned()),
        ],
    )?;
    all.sort_by(|(.., one), (.., other)| one.name.cmp(&other.name));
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
    let cluster_metadata = call.metadata.clusters.get(&cluster.name).cloned().unwrap_or_default();
    let endpoint = Xml::default()
        .text_element("Address", call.host(&instance.host))
        .text_element("Port", instance.port)
        .text_element("HostedZoneId", "Z00000000000000000000");
    let subnets = cluster_metadata.attributes.get("DBSubnetGroupName").unwrap_or("default");
    let zone = stored
        .attributes
        .get("AvailabilityZone")
        .map_or_else(|| zone_name(call, instance.zone), str::to_owned);
    let mut xml = Xml::default()
        .text_element("DBInstanceIdentifier", name)
        .text_element("DBInstanceArn", call.arn("db", name))
        .text_element("DbiResourceId", stored.resource_id("db", name))
        .text_element("DBInstanceStatus", instance.state.as_str())
        .text_element("DBClusterIdentifier", &cluster.name)
        .text_element("Engine", ENGINE)
        .text_element("MasterUsername", &cluster.user)
        .text_element("PromotionTier", instance.tier)
        .text_element("AvailabilityZone", zone)
        .text_element("InstanceCreateTime", stored.created)
        .text_element("StorageType", "aurora")
        .text_element(
            "StorageEncrypted",
            cluster_metadata.attributes.get("StorageEncrypted").unwrap_or("false"),
        )
        .text_element("AllocatedStorage", 1)
        .text_element("MultiAZ", false)
        .text_element("DbInstancePort", 0)
        .text_element(
            "BackupRetentionPeriod",
            cluster_metadata.attributes.get("BackupRetentionPeriod").unwrap_or("1"),
        )
        .element("DBSubnetGroup", &Xml::default().text_element("DBSubnetGroupName", subnets));
    if instance.state != ResourceState::Creating {
        xml = xml.element("Endpoint", &endpoint);
    }
    for (field, element, default_value) in ECHOED_FIELDS {
        let version = (field == "EngineVersion").then(|| cluster_metadata.attributes.get(field)).flatten();
        xml = xml.optional_element(element, version.or(stored.attributes.get(field)).or(default_value));
    }
    let group = Xml::default()
        .text_element("DBParameterGroupName", DEFAULT_GROUP)
        .text_element("ParameterApplyStatus", "in-sync");
    xml.list("DBParameterGroups", "DBParameterGroup", [group])
        .append(&render_security_groups(&cluster_metadata))
        .append(&call.render_tags("db", name))
}

pub(crate) fn create_instance(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let name = call.fields.new_identifier("DBInstanceIdentifier")?;
    call.fields.required("DBInstanceClass")?;
    if call.fields.required("Engine")? != ENGINE {
        return Err(ApiError::invalid_value(format!("Invalid DB engine. Only {ENGINE} is supported.")));
    }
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
    if !matches!(cluster.state, ResourceState::Available | ResourceState::Creating | ResourceState::Starting)
    {
        require_available(&cluster)?;
    }
    call.platform.add_instance(&cluster.name, &name, tier).map_err(ApiError::invalid_value)?;
    let mut stored = ResourceMetadata { created: call.now, ..ResourceMetadata::default() };
    stored.attributes.merge_from(call.fields, &stored_field_names());
    call.metadata.instances.insert(name.clone(), stored);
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
    if let Some(tier) = tier(call)?.filter(|tier| *tier != instance.tier) {
        let tiers = BTreeMap::from([(instance.name.clone(), tier)]);
        call.platform
            .apply_parameters(&cluster.name, None, &tiers)
            .map_err(ApiError::parameters_not_applied)?;
    }
    call.metadata
        .instances
        .entry(instance.name.clone())
        .or_default()
        .attributes
        .merge_from(call.fields, &stored_field_names());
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
