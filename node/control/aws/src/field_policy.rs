//! Decides what happens to each request field in AWS's service model. A field takes effect if its action lists
//! it. Otherwise it is refused if accepting it would mislead, and has no effect if not.
//! `docs/reference/rds-api.md` lists all fields that do not take effect.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::actions::{ApiAction, RDS};
use crate::error::ApiError;
use crate::model::{self, ModelField};
use crate::query_fields::RequestFields;
use crate::xml::Xml;

/// Fields that are refused unless the action lists them, and the reason. `Name=value` refuses only that value.
pub(crate) const REFUSED: [(&str, &str); 13] = [
    ("GlobalClusterIdentifier EnableGlobalWriteForwarding", "global clusters are not supported"),
    ("ReplicationSourceIdentifier", "set a source with mysql.rds_set_external_source instead"),
    (
        "ScalingConfiguration",
        "Aurora Serverless v1 is not supported; use ServerlessV2ScalingConfiguration instead",
    ),
    (
        "Domain DomainIAMRoleName DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps",
        "Kerberos authentication is not supported",
    ),
    ("MasterUserAuthenticationType=iam-db-auth", "the master user always has a password"),
    (
        "EnableLimitlessDatabase ClusterScalabilityType=limitless WithExpressConfiguration",
        "it applies only to Aurora PostgreSQL",
    ),
    (
        "AdditionalStorageVolumes AutomationMode DBSecurityGroups MultiTenant NcharCharacterSetName \
         ProcessorFeatures RdsCustomClusterConfiguration ReplicaMode ResumeFullAutomationModeMinutes \
         TdeCredentialArn TdeCredentialPassword Timezone",
        "it applies only to engines other than Aurora",
    ),
    (
        "MasterUserPassword ManageMasterUserPassword RotateMasterUserPassword",
        "an instance has no password of its own; set it on the cluster",
    ),
    ("DeletionProtection", "an instance cannot be protected; set it on the cluster"),
    ("FinalDBSnapshotIdentifier", "an instance has no data of its own; take a snapshot of the cluster"),
    ("MultiAZ", "an instance has no standby; add another instance to the cluster"),
    ("ForceFailover", "an instance has no standby; use FailoverDBCluster"),
    ("TargetResourceConfigurations", "use the other Target fields, or modify green after its creation"),
];

/// Instance fields for which the cluster's setting counts, as on Aurora.
const CLUSTER_SETTINGS: [&str; 12] = [
    "BackupRetentionPeriod",
    "CharacterSetName",
    "CloudwatchLogsExportConfiguration",
    "EnableCloudwatchLogsExports",
    "EnableIAMDatabaseAuthentication",
    "EngineVersion",
    "KmsKeyId",
    "MasterUserSecretKmsKeyId",
    "NetworkType",
    "StorageEncrypted",
    "StorageType",
    "VpcSecurityGroupIds",
];

/// Values that are returned for stored fields that no request has set.
const DEFAULTS: [(&str, &str); 5] = [
    ("AllocatedStorage", "1"),
    ("AutoMinorVersionUpgrade", "true"),
    ("CopyTagsToSnapshot", "false"),
    ("PreferredBackupWindow", "03:00-03:30"),
    ("PreferredMaintenanceWindow", "sun:04:00-sun:04:30"),
];

/// What happens to a request field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Treatment {
    /// The action's handler uses the field.
    Effective,
    /// The field is stored and returned, and has no effect.
    Stored(Resource),
    /// The field has no effect on an instance, which returns the cluster's setting.
    ClusterSetting,
    /// The field has no effect, and AWS has no response element for it.
    Ignored,
    Refused(&'static str),
}

/// A kind of resource that stores request fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Resource {
    Cluster,
    Instance,
}

fn refusal_reason(entry: &str) -> Option<&'static str> {
    REFUSED.iter().find(|(entries, _)| entries.split(' ').any(|one| one == entry)).map(|(_, reason)| *reason)
}

pub(crate) fn treatment<T>(action: &ApiAction<T>, field: &ModelField) -> Treatment {
    if action.fields.split(' ').any(|name| name == field.name) {
        return Treatment::Effective;
    }
    if let Some(reason) = refusal_reason(field.name) {
        return Treatment::Refused(reason);
    }
    match (field.response_path, action.name.ends_with("DBInstance")) {
        (None, _) => Treatment::Ignored,
        (Some(_), false) => Treatment::Stored(Resource::Cluster),
        (Some(_), true) if CLUSTER_SETTINGS.contains(&field.name) => Treatment::ClusterSetting,
        (Some(_), true) => Treatment::Stored(Resource::Instance),
    }
}

/// Fails if a request has a field that is refused, has the wrong type, or is not in the service model. A refused
/// or unknown field is accepted if it is empty, `false` or 0, because it then asks for nothing.
pub(crate) fn check_request<T>(
    service: &str,
    action: &ApiAction<T>,
    request: &RequestFields,
) -> Result<(), ApiError> {
    let fields = model::fields(service, action.name).unwrap_or_default();
    // Secrets Manager has its own error codes, so its handlers check the values.
    for field in fields.iter().filter(|_| service != "secretsmanager") {
        request.get(field.name).map_or(Ok(()), |value| field.check_value(value))?;
    }
    for name in request.top_level_names().into_iter().filter(|name| !matches!(*name, "Action" | "Version")) {
        let Some(field) = fields.iter().find(|field| field.name == name) else {
            let text = format!("{} has no known parameter {name}.", action.name);
            return Err(ApiError::invalid_combination(text));
        };
        let with_value = format!("{name}={}", request.get(name).unwrap_or_default());
        let (subject, reason) = match (treatment(action, field), refusal_reason(&with_value)) {
            (Treatment::Refused(reason), _) => (name, reason),
            (_, Some(reason)) => (with_value.as_str(), reason),
            (_, None) => continue,
        };
        return Err(ApiError::invalid_combination(format!(
            "{subject} cannot be used in Borealis: {reason}."
        )));
    }
    Ok(())
}

/// The fields that any action stores for a resource.
static STORED: LazyLock<BTreeMap<(Resource, &str), ModelField>> = LazyLock::new(|| {
    let mut stored = BTreeMap::new();
    for action in RDS {
        for field in model::fields("rds", action.name).unwrap_or_default() {
            if let Treatment::Stored(resource) = treatment(action, field) {
                stored.insert((resource, field.name), *field);
            }
        }
    }
    stored
});

impl Resource {
    fn stored_fields(self) -> impl Iterator<Item = &'static ModelField> {
        STORED.iter().filter(move |((resource, _), _)| *resource == self).map(|(_, field)| field)
    }

    /// Copies the fields without effect from a request to the resource's attributes.
    pub(crate) fn store(self, attributes: &mut RequestFields, request: &RequestFields) {
        attributes.merge_from(request, &self.stored_fields().map(|field| field.name).collect::<Vec<_>>());
    }

    /// Renders the stored scalar fields. `defaults` has the default values that are specific to the resource.
    pub(crate) fn render(self, attributes: &RequestFields, defaults: &[(&str, &str)]) -> Xml {
        self.stored_fields().filter(|field| field.is_scalar()).fold(Xml::default(), |xml, field| {
            let default = defaults.iter().chain(&DEFAULTS).find(|(name, _)| *name == field.name);
            match field.response_path.zip(attributes.get(field.name).or(default.map(|(_, value)| *value))) {
                Some((path, value)) => xml.nested_element(path, value),
                None => xml,
            }
        })
    }
}
