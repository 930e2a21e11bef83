//! Actions on clusters.

use crate::backtrack;
use crate::call::Call;
use crate::fault::Fault;
use crate::groups::no_subnets;
use crate::instances::refused;
use crate::platform::{Cluster, NewCluster, Origin, State};
use crate::secrets;
use crate::store::Known;
use crate::xml::Xml;

/// What clients say of a cluster and hear again, by the element's name. It changes nothing here.
const KEPT: [(&str, &str, Option<&str>); 15] = [
    ("EngineVersion", "EngineVersion", Some(ENGINE_VERSION)),
    ("DatabaseName", "DatabaseName", None),
    ("BackupRetentionPeriod", "BackupRetentionPeriod", Some("1")),
    ("PreferredBackupWindow", "PreferredBackupWindow", Some("03:00-03:30")),
    ("PreferredMaintenanceWindow", "PreferredMaintenanceWindow", Some("sun:04:00-sun:04:30")),
    ("StorageEncrypted", "StorageEncrypted", Some("false")),
    ("KmsKeyId", "KmsKeyId", None),
    ("StorageType", "StorageType", None),
    ("NetworkType", "NetworkType", Some("IPV4")),
    ("CopyTagsToSnapshot", "CopyTagsToSnapshot", Some("false")),
    ("DeletionProtection", "DeletionProtection", Some("false")),
    ("AutoMinorVersionUpgrade", "AutoMinorVersionUpgrade", Some("true")),
    ("CharacterSetName", "CharacterSetName", None),
    ("DBSubnetGroupName", "DBSubnetGroup", Some("default")),
    ("EnableIAMDatabaseAuthentication", "IAMDatabaseAuthenticationEnabled", Some("false")),
];
/// The same for what has a form of its own, and for the name of the parameter group.
const KEPT_ELSEWHERE: [&str; 8] = [
    "AvailabilityZones",
    "BacktrackWindow",
    "DBClusterParameterGroupName",
    "EnableCloudwatchLogsExports",
    HTTP,
    "MasterUserSecretKmsKeyId",
    "ServerlessV2ScalingConfiguration",
    "VpcSecurityGroupIds",
];
/// The cluster's password is made here, and kept as a secret.
const MANAGED: &str = "ManageMasterUserPassword";
/// Whether the Data API may be used.
const HTTP: &str = "EnableHttpEndpoint";
/// What goes with the rows into another cluster.
const OF_ROWS: [&str; 5] =
    ["EngineVersion", "DatabaseName", "StorageEncrypted", "KmsKeyId", "BackupRetentionPeriod"];
/// The one engine.
pub(crate) const ENGINE: &str = "aurora-mysql";
pub(crate) const ENGINE_VERSION: &str = "8.0.mysql_aurora.3.08.0";
/// The group of clusters that name none.
pub(crate) const DEFAULT_GROUP: &str = "default.aurora-mysql8.0";
/// Users that a server has for itself.
const USERS_OF_THE_SERVER: [&str; 2] = ["rdsadmin", "root"];

fn kept() -> Vec<&'static str> {
    KEPT.iter().map(|(said, ..)| *said).chain(KEPT_ELSEWHERE).collect()
}

pub(crate) fn describe(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let clusters = match call.fields.get("DBClusterIdentifier") {
        Some(_) => vec![call.named_cluster()?],
        None => call.platform.clusters(),
    };
    let clusters = call.filtered(
        clusters,
        &[("db-cluster-id", |one| one.name.clone()), ("engine", |_| ENGINE.to_owned())],
    )?;
    let all = clusters.iter().map(|one| (one.name.clone(), shown(call, one))).collect();
    call.page("DBClusters", "DBCluster", all)
}

/// The answer to what was done to a cluster.
fn answer(call: &mut Call<'_>, name: &str) -> Result<Xml, Fault> {
    let cluster = call.cluster(name)?;
    Ok(Xml::default().with("DBCluster", &shown(call, &cluster)))
}

pub(crate) fn shown(call: &mut Call<'_>, cluster: &Cluster) -> Xml {
    let name = &cluster.name;
    let known = call.store.clusters.entry(name.clone()).or_default().clone();
    let failing = cluster.state == State::Available && call.chronicle.fails_over(call.now, name);
    let mut xml = Xml::default()
        .text("DBClusterIdentifier", name)
        .text("DBClusterArn", call.arn("cluster", name))
        .text("DbClusterResourceId", known.resource_id("cluster", name))
        .text("Status", if failing { "failing-over" } else { cluster.state.word() })
        .text("Engine", ENGINE)
        .text("EngineMode", if cluster.multi_master { "multimaster" } else { "provisioned" })
        .text("MasterUsername", &cluster.user)
        .text("Port", cluster.port)
        .maybe("Endpoint", cluster.endpoint.as_ref().map(|host| call.host(host)))
        .maybe("ReaderEndpoint", cluster.reader.as_ref().map(|host| call.host(host)))
        .text("MultiAZ", cluster.instances.len() > 1)
        .text("ClusterCreateTime", known.created)
        .text("AllocatedStorage", 1)
        .text("HttpEndpointEnabled", allows_http(&known))
        .text("DBClusterParameterGroup", group_of(&known))
        .texts("CustomEndpoints", "member", cluster.customs.values().cloned());
    for (said, element, otherwise) in KEPT {
        xml = xml.maybe(element, known.said.get(said).or(otherwise));
    }
    let zones = known.said.texts("AvailabilityZones.AvailabilityZone");
    let zones = if zones.is_empty() { (0..3).map(|zone| zone_name(call, zone)).collect() } else { zones };
    let logs = known.said.texts("EnableCloudwatchLogsExports.member");
    xml.texts("AvailabilityZones", "AvailabilityZone", zones)
        .texts("EnabledCloudwatchLogsExports", "member", logs)
        .and(&security_groups(&known))
        .and(&scaling(&known))
        .and(&secret(call, name, &known))
        .and(&backtrack::of_cluster(call, cluster))
        .list("DBClusterMembers", "DBClusterMember", members(call, cluster))
        .and(&call.tags("cluster", name))
}

fn members(call: &Call<'_>, cluster: &Cluster) -> Vec<Xml> {
    let member = |instance: &crate::platform::Instance| {
        let waits = call.store.instances.get(&instance.name).is_some_and(|known| known.waits_for_reboot);
        Xml::default()
            .text("DBInstanceIdentifier", &instance.name)
            .text("IsClusterWriter", instance.writer)
            .text("DBClusterParameterGroupStatus", if waits { "pending-reboot" } else { "in-sync" })
            .text("PromotionTier", instance.tier)
    };
    cluster.instances.iter().map(member).collect()
}

pub(crate) fn zone_name(call: &Call<'_>, zone: u8) -> String {
    format!("{}{}", call.region, char::from(b'a' + zone))
}

pub(crate) fn security_groups(known: &Known) -> Xml {
    let groups = known.said.texts("VpcSecurityGroupIds.VpcSecurityGroupId").into_iter();
    let group = |id| Xml::default().text("VpcSecurityGroupId", id).text("Status", "active");
    Xml::default().list("VpcSecurityGroups", "VpcSecurityGroupMembership", groups.map(group))
}

fn scaling(known: &Known) -> Xml {
    let words = ["MinCapacity", "MaxCapacity", "SecondsUntilAutoPause"];
    let said = |word: &str| known.said.get(&format!("ServerlessV2ScalingConfiguration.{word}"));
    let inner = words.iter().fold(Xml::default(), |xml, word| xml.maybe(word, said(word)));
    match inner == Xml::default() {
        true => inner,
        false => Xml::default().with("ServerlessV2ScalingConfiguration", &inner),
    }
}

/// Where the cluster keeps its own password, if it does.
fn secret(call: &Call<'_>, cluster: &str, known: &Known) -> Xml {
    let Some(arn) = secrets::of_cluster(call, cluster) else { return Xml::default() };
    let key = known.said.get("MasterUserSecretKmsKeyId").unwrap_or("alias/aws/secretsmanager");
    let inner = Xml::default().text("SecretArn", arn).text("SecretStatus", "active").text("KmsKeyId", key);
    Xml::default().with("MasterUserSecret", &inner)
}

pub(crate) fn allows_http(known: &Known) -> bool {
    known.said.get(HTTP) == Some("true")
}

pub(crate) fn enable_http(call: &mut Call<'_>) -> Result<Xml, Fault> {
    switch_http(call, true)
}

pub(crate) fn disable_http(call: &mut Call<'_>) -> Result<Xml, Fault> {
    switch_http(call, false)
}

fn switch_http(call: &mut Call<'_>, on: bool) -> Result<Xml, Fault> {
    let cluster = call.fields.identifier("ResourceArn")?;
    let cluster = call.cluster(cluster.rsplit(':').next().unwrap_or_default());
    let cluster = cluster.map_err(|missing| Fault::new("ResourceNotFoundFault", missing.message))?;
    call.store.clusters.entry(cluster.name.clone()).or_default().said.set(HTTP, &on.to_string());
    let arn = call.arn("cluster", &cluster.name);
    Ok(Xml::default().text("ResourceArn", arn).text("HttpEndpointEnabled", on))
}

pub(crate) fn group_of(known: &Known) -> String {
    known.said.get("DBClusterParameterGroupName").unwrap_or(DEFAULT_GROUP).to_ascii_lowercase()
}

pub(crate) fn create(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let fields = call.fields;
    check_engine(call)?;
    let multi_master = match fields.get("EngineMode") {
        None | Some("provisioned") => false,
        Some("multimaster") => true,
        Some(mode) => {
            return Err(Fault::combination(format!(
                "The engine mode {mode} you requested is currently unavailable."
            )));
        }
    };
    let user = fields.required("MasterUsername")?.to_owned();
    if USERS_OF_THE_SERVER.contains(&user.as_str()) {
        return Err(Fault::value(format!(
            "MasterUsername {user} cannot be used as it is a reserved word used by the engine"
        )));
    }
    let managed = fields.flag(MANAGED)? == Some(true);
    let password = match fields.get("MasterUserPassword") {
        Some(_) if managed => return Err(password_is_managed()),
        None if managed => secrets::password(),
        _ => checked_password(fields.required("MasterUserPassword")?)?,
    };
    let new = NewCluster {
        name: new_name(call)?,
        multi_master,
        user: user.clone(),
        password: Some(password.clone()),
        database: fields.get("DatabaseName").map(str::to_owned),
        parameters: call.store.parameters(&checked_group(call)?).values,
        port: port(call)?,
        backtrack_window: backtrack::window(call)?,
        from: None,
    };
    let known = Known { created: call.now, ..Known::default() };
    let name = begin(call, new, known)?;
    if managed {
        secrets::keep(call, &name, &user, &password);
    }
    answer(call, &name)
}

/// A cluster from the rows of another one: `known` is what was said of that.
pub(crate) fn create_from(
    call: &mut Call<'_>,
    from: Origin,
    known: Known,
    user: String,
) -> Result<Xml, Fault> {
    let new = NewCluster {
        name: new_name(call)?,
        multi_master: false,
        user,
        password: None,
        database: None,
        parameters: call.store.parameters(&checked_group(call)?).values,
        port: port(call)?,
        backtrack_window: backtrack::window(call)?,
        from: Some(from),
    };
    let mut copied = Known { created: call.now, ..Known::default() };
    copied.said.take(&known.said, &OF_ROWS);
    let name = begin(call, new, copied)?;
    answer(call, &name)
}

/// The name of a cluster that begins now.
fn begin(call: &mut Call<'_>, new: NewCluster, mut known: Known) -> Result<String, Fault> {
    let name = new.name.clone();
    call.platform.create(new).map_err(Fault::value)?;
    known.said.take(call.fields, &kept());
    call.store.clusters.insert(name.clone(), known);
    call.tag("cluster", &name);
    Ok(name)
}

fn new_name(call: &Call<'_>) -> Result<String, Fault> {
    let name = call.fields.new_identifier("DBClusterIdentifier")?;
    match call.cluster(&name) {
        Ok(_) => Err(Fault::new("DBClusterAlreadyExistsFault", format!("DB Cluster {name} already exists"))),
        Err(_) => Ok(name),
    }
}

fn port(call: &Call<'_>) -> Result<Option<u16>, Fault> {
    let port = call.fields.number("Port", 1150, 65_535)?;
    Ok(port.map(|port| u16::try_from(port).expect("it is in range")))
}

fn check_engine(call: &Call<'_>) -> Result<(), Fault> {
    match call.fields.required("Engine")? {
        ENGINE => {}
        other => return Err(Fault::value(format!("Invalid DB engine: {other}. Here is {ENGINE} only."))),
    }
    check_version(call)
}

fn check_version(call: &Call<'_>) -> Result<(), Fault> {
    let fitting = |version: &str| version == "8.0" || version.starts_with("8.0.mysql_aurora.3.");
    match call.fields.get("EngineVersion").filter(|version| !fitting(version)) {
        Some(version) => Err(Fault::combination(format!("Cannot find version {version} for {ENGINE}"))),
        None => Ok(()),
    }
}

fn password_is_managed() -> Fault {
    Fault::combination("You can't specify MasterUserPassword while ManageMasterUserPassword is enabled.")
}

fn checked_password(password: &str) -> Result<String, Fault> {
    let wrong = match password {
        _ if password.len() < 8 => "it is shorter than 8 characters",
        _ if password.len() > 41 => "it is longer than 41 characters",
        _ if !password.bytes().all(|byte| byte.is_ascii_graphic() && !b"/@\"".contains(&byte)) => {
            "only printable ASCII characters besides '/', '@', '\"', ' ' may be used"
        }
        _ => return Ok(password.to_owned()),
    };
    Err(Fault::value(format!("The parameter MasterUserPassword is not a valid password because {wrong}.")))
}

/// The parameter group that a request names, which must be there, and the subnet group likewise.
fn checked_group(call: &Call<'_>) -> Result<String, Fault> {
    if let Some(subnets) = call.fields.get("DBSubnetGroupName").map(str::to_ascii_lowercase)
        && subnets != "default"
        && !call.store.subnet_groups.contains_key(&subnets)
    {
        return Err(no_subnets(&subnets));
    }
    let group = call.fields.get("DBClusterParameterGroupName").unwrap_or(DEFAULT_GROUP).to_ascii_lowercase();
    if group == DEFAULT_GROUP || call.store.parameter_groups.contains_key(&group) {
        return Ok(group);
    }
    Err(Fault::new("DBClusterParameterGroupNotFound", format!("DBClusterParameterGroup not found: {group}")))
}

/// What somebody wants to change must serve.
pub(crate) fn serving(cluster: &Cluster) -> Result<(), Fault> {
    let state = cluster.state.word();
    match cluster.state {
        State::Available => Ok(()),
        _ => Err(Fault::cluster_state(format!(
            "DbCluster {} is not currently in the available state. It is {state}.",
            cluster.name
        ))),
    }
}

pub(crate) fn modify(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let cluster = call.named_cluster()?;
    check_version(call)?;
    let group = checked_group(call)?;
    change_password(call, &cluster)?;
    if call.fields.get("DBClusterParameterGroupName").is_some() {
        apply_parameters(call, &cluster, &group)?;
    }
    call.store.clusters.entry(cluster.name.clone()).or_default().said.take(call.fields, &kept());
    answer(call, &cluster.name)
}

/// Another password, if the request has one or wants one.
fn change_password(call: &mut Call<'_>, cluster: &Cluster) -> Result<(), Fault> {
    let (fields, name) = (call.fields, &cluster.name);
    let kept = secrets::of_cluster(call, name).is_some();
    let managed = fields.flag(MANAGED)?.unwrap_or(kept);
    let rotate = fields.flag("RotateMasterUserPassword")? == Some(true);
    if rotate && !managed {
        return Err(Fault::combination("Only a password that ManageMasterUserPassword manages is rotated."));
    }
    let password = match fields.get("MasterUserPassword") {
        Some(_) if managed => return Err(password_is_managed()),
        Some(given) => checked_password(given)?,
        None if kept && !managed => {
            return Err(Fault::combination("MasterUserPassword is needed once nobody manages the password."));
        }
        None if managed && (!kept || rotate) => secrets::password(),
        None => return Ok(()),
    };
    serving(cluster)?;
    call.platform.change_password(name, &password).map_err(Fault::cluster_state)?;
    match managed {
        true => secrets::keep(call, name, &cluster.user, &password),
        false => call.store.secrets.retain(|_, secret| secret.cluster.as_ref() != Some(name)),
    }
    Ok(())
}

/// Has a cluster go by the parameters of a group.
pub(crate) fn apply_parameters(call: &mut Call<'_>, cluster: &Cluster, group: &str) -> Result<(), Fault> {
    let parameters = call.store.parameters(group);
    let waiting = call.platform.go_by(&cluster.name, Some(&parameters), &<_>::default())?;
    for instance in &cluster.instances {
        call.store.instances.entry(instance.name.clone()).or_default().waits_for_reboot = !waiting.is_empty();
    }
    Ok(())
}

pub(crate) fn delete(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let cluster = call.named_cluster()?;
    let name = cluster.name.clone();
    let known = call.store.clusters.get(&name).cloned().unwrap_or_default();
    if known.said.get("DeletionProtection") == Some("true") {
        let text = "Cannot delete protected Cluster, please disable deletion protection and try again.";
        return Err(Fault::combination(text));
    }
    let stays = |instance: &crate::platform::Instance| instance.state != State::Deleting;
    if cluster.instances.iter().any(stays) {
        let text = "Cluster cannot be deleted, it still contains DB instances in non-deleting state.";
        return Err(Fault::cluster_state(text));
    }
    let final_snapshot = match (
        call.fields.flag("SkipFinalSnapshot")?,
        call.fields.get("FinalDBSnapshotIdentifier"),
    ) {
        (Some(true), None) => None,
        (Some(true), Some(_)) => {
            return Err(Fault::combination(
                "FinalDBSnapshotIdentifier can not be specified when deleting a cluster with SkipFinalSnapshot",
            ));
        }
        (_, None) => {
            return Err(Fault::combination(
                "FinalDBSnapshotIdentifier is required unless SkipFinalSnapshot is specified.",
            ));
        }
        (_, Some(_)) => {
            let snapshot = call.fields.new_identifier("FinalDBSnapshotIdentifier")?;
            crate::snapshots::take(call, &cluster, &snapshot)?;
            Some(snapshot)
        }
    };
    call.platform.delete(&name, final_snapshot.as_deref()).map_err(Fault::cluster_state)?;
    let shown = shown(call, &Cluster { state: State::Deleting, ..cluster });
    // With a final snapshot the deletion may yet stop, so the endpoints stay until the cluster is gone.
    if final_snapshot.is_none() {
        call.store.endpoints.retain(|_, endpoint| endpoint.cluster != name);
    }
    Ok(Xml::default().with("DBCluster", &shown))
}

pub(crate) fn fail_over(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let cluster = call.named_cluster()?;
    serving(&cluster)?;
    let to = match call.fields.get("TargetDBInstanceIdentifier") {
        Some(_) => Some(call.fields.identifier("TargetDBInstanceIdentifier")?),
        None => None,
    };
    if let Some(to) = &to {
        match cluster.instances.iter().find(|instance| instance.name == *to) {
            None => return Err(Fault::no_instance(to)),
            Some(instance) if instance.writer => {
                return Err(Fault::new(
                    "InvalidDBInstanceState",
                    format!("{to} is already the writer of the cluster"),
                ));
            }
            Some(instance) => refused(instance)?,
        }
    }
    call.chronicle.ordered(call.now, &cluster);
    if let Err(why) = call.platform.fail_over(&cluster.name, to.as_deref()) {
        call.chronicle.refused(&cluster.name);
        return Err(Fault::cluster_state(format!("Cannot fail over {}: {why}", cluster.name)));
    }
    answer(call, &cluster.name)
}

pub(crate) fn start(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let cluster = call.named_cluster()?;
    if cluster.state != State::Stopped {
        let text = format!(
            "DbCluster {} is in {} state and can not be started.",
            cluster.name,
            cluster.state.word()
        );
        return Err(Fault::cluster_state(text));
    }
    call.platform.start(&cluster.name).map_err(Fault::cluster_state)?;
    answer(call, &cluster.name)
}

pub(crate) fn stop(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let cluster = call.named_cluster()?;
    serving(&cluster)?;
    call.platform.stop(&cluster.name).map_err(Fault::cluster_state)?;
    answer(call, &cluster.name)
}

/// Restarts the writer; Aurora restarts its replicas only if they lag behind.
pub(crate) fn reboot(call: &mut Call<'_>) -> Result<Xml, Fault> {
    let cluster = call.named_cluster()?;
    serving(&cluster)?;
    for instance in cluster.instances.iter().filter(|instance| instance.writer) {
        call.platform.restart_instance(&cluster.name, &instance.name).map_err(Fault::cluster_state)?;
    }
    answer(call, &cluster.name)
}

/// There are none.
pub(crate) fn globals(call: &mut Call<'_>) -> Result<Xml, Fault> {
    match call.fields.get("GlobalClusterIdentifier") {
        Some(name) => {
            Err(Fault::new("GlobalClusterNotFoundFault", format!("Global cluster {name} not found")))
        }
        None => call.page("GlobalClusters", "GlobalClusterMember", Vec::new()),
    }
}
