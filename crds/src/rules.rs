//! Validation rules for the spec. Each rule has a CEL expression, which the API server evaluates, and an
//! error message, which [`crate::validate`] also uses.
//!
//! `resource::definition` adds the rules to the generated schema, so no admission webhook is needed.

/// A CEL validation rule in the CRD schema.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// Path of property names from the root of the object to the validated value; empty for the root.
    pub at: &'static [&'static str],
    /// The CEL expression, which is true for valid values.
    pub expression: &'static str,
    /// The error message for an invalid value.
    pub message: &'static str,
}

/// Path segment that selects every value of a map.
pub(crate) const MAP_VALUE: &str = "*";
/// Path segment that selects every item of a list.
pub(crate) const LIST_ITEM: &str = "[]";

/// Size limits that let the API server estimate the cost of the CEL rules: property path, schema keyword and
/// limit.
pub const BOUNDS: &[(&[&str], &str, u64)] = &[
    (&["spec", "promotionTiers"], "maxProperties", 16),
    (&["spec", "parameters"], "maxProperties", 128),
    (&["spec", "database"], "maxLength", 256),
    (&["spec", "image"], "maxLength", 512),
    (&["spec", "autoPause", "after"], "maxLength", 6),
    (&["spec", "backtrackWindow"], "maxLength", 4),
    (&["spec", "bootstrap", "pointInTime", "cluster"], "maxLength", 40),
    (&["spec", "bootstrap", "pointInTime", "time"], "maxLength", 30),
    (&["spec", "bootstrap", "snapshot", "cluster"], "maxLength", 40),
    (&["spec", "bootstrap", "snapshot", "name"], "maxLength", 63),
    (&["spec", "bootstrap", "snapshot", "time"], "maxLength", 30),
    (&["spec", "bootstrap", "store", "cluster"], "maxLength", 40),
    (&["spec", "bootstrap", "store", "time"], "maxLength", 30),
    (&["spec", "bootstrap", "store", "snapshot"], "maxLength", 63),
    (&["spec", "bootstrap", "store", "volume"], "maxLength", 16),
    (&["spec", "bootstrap", "store", "s3", "bucket"], "maxLength", 63),
    (&["spec", "bootstrap", "store", "s3", "prefix"], "maxLength", 512),
    (&["spec", "bootstrap", "store", "s3", "endpoint"], "maxLength", 512),
    (&["spec", "bootstrap", "store", "s3", "region"], "maxLength", 64),
    (&["spec", "bootstrap", "store", "s3", "secretName"], "maxLength", 253),
    (&["spec", "bootstrap", "store", "s3", "serviceAccountName"], "maxLength", 253),
    (&["spec", "bootstrap", "volumeSnapshot"], "maxLength", 253),
    (&["spec", "replication", "host"], "maxLength", 253),
    (&["spec", "replication", "secretName"], "maxLength", 253),
    (&["spec", "replication", "logFile"], "maxLength", 255),
    (&["spec", "replication", "appliedGtids"], "maxLength", crate::replication::GTIDS_LENGTH_MAX as u64),
    (&["spec", "backup", "retention"], "maxLength", 4),
    (&["spec", "backup", "snapshots", "schedule"], "maxLength", 64),
    (&["spec", "backup", "volumeSnapshots", "className"], "maxLength", 253),
    (&["spec", "backup", "store", "s3", "bucket"], "maxLength", 63),
    (&["spec", "backup", "store", "s3", "prefix"], "maxLength", 512),
    (&["spec", "backup", "store", "s3", "endpoint"], "maxLength", 512),
    (&["spec", "backup", "store", "s3", "serviceAccountName"], "maxLength", 253),
    (&["spec", "maintenance", "window"], "maxLength", 19),
    (&["spec", "realism", "instanceClass"], "maxLength", 64),
    (&["spec", "endpoints"], "maxProperties", ENDPOINTS_MAX as u64),
    (&["spec", "endpoints", MAP_VALUE, "instances"], "maxItems", 16),
    (&["spec", "endpoints", MAP_VALUE, "instances", LIST_ITEM], "maxLength", 43),
    (&["spec", "endpoints", MAP_VALUE, "except"], "maxItems", 16),
    (&["spec", "endpoints", MAP_VALUE, "except", LIST_ITEM], "maxLength", 43),
    (&["spec", "service", "nodePorts"], "maxProperties", NODE_PORTS_MAX as u64),
    (&["spec", "storage", "size"], "maxLength", 64),
    (&["spec", "storage", "archiveSize"], "maxLength", 64),
    (&["spec", "storage", "storageClassName"], "maxLength", 253),
    (&["spec", "credentials", "secretName"], "maxLength", 253),
    (&["status", "storage", "size"], "maxLength", 64),
    (&["status", "storage", "archiveSize"], "maxLength", 64),
    (&["status", "bootstrapTime"], "maxLength", 64),
];

/// Maximum length of a cluster name. A Kubernetes label value holds 63 bytes, and a storage pod's revision
/// label adds `-storage-` and a hash to the name.
pub const NAME_LENGTH_MAX: usize = 40;
/// Maximum number of instances. Each needs its own AUTO_INCREMENT offset, and the increment is 16.
pub const INSTANCES_MAX: i32 = 16;
/// Maximum number of custom endpoints.
pub const ENDPOINTS_MAX: usize = 20;
/// Maximum combined length of a custom endpoint's name and its cluster's name: a Service name's 63 bytes
/// minus `-custom-`.
pub const ENDPOINT_NAMES_MAX: usize = 55;
/// Maximum number of fixed node ports: one for each endpoint that a cluster can have.
pub(crate) const NODE_PORTS_MAX: usize = 2 + INSTANCES_MAX as usize + ENDPOINTS_MAX;
/// The highest promotion tier, which is promoted last.
pub const TIER_MAX: i32 = 15;

pub(crate) const NAME: &str = "metadata.name must consist of 1 to 40 lowercase letters, digits or '-', start with a letter, and end with a letter or digit";
pub(crate) const NAME_SUFFIX: &str = "metadata.name must not end in -storage, because it could collide with the storage nodes of another cluster";
pub(crate) const MODE_IMMUTABLE: &str =
    "mode cannot change after creation: create a new cluster in the other mode and copy the data into it";
pub(crate) const INSTANCES: &str = "instances must be between 1 and 16";
pub(crate) const TIER_VALUES: &str = "promotionTiers values must be between 0 (promoted first) and 15";
pub(crate) const TIER_NAMES: &str = "promotionTiers keys must be instance names of this cluster: its metadata.name followed by a suffix from -0 to -15";
pub(crate) const TIER_MODE: &str =
    "promotionTiers requires mode SingleMaster: in MultiMaster mode every instance is already a writer";
pub(crate) const STORAGE_NODES: &str = "storage.nodes must be 3 or 6";
pub(crate) const STORAGE_NODES_IMMUTABLE: &str = "storage.nodes cannot change after creation";
pub(crate) const STORAGE_SIZE: &str =
    "storage.size must be an integer followed by Ki, Mi, Gi, Ti, k, M, G or T, such as 10Gi";
pub(crate) const STORAGE_SIZE_NO_SHRINK: &str =
    "storage.size cannot be less than the current size of the volumes: volumes can only be expanded";
pub(crate) const ARCHIVE_SIZE: &str =
    "storage.archiveSize must be an integer followed by Ki, Mi, Gi, Ti, k, M, G or T, such as 20Gi";
pub(crate) const ARCHIVE_SIZE_NO_SHRINK: &str = "storage.archiveSize cannot be less than the current size of the archive's volume: volumes can only be expanded";
pub(crate) const STORAGE_CLASS_IMMUTABLE: &str = "storage.storageClassName cannot change after creation";
pub(crate) const DATABASE: &str = "database must consist of 1 to 64 letters, digits or '_', and must not be mysql, information_schema, performance_schema or sys";
pub(crate) const DATABASE_IMMUTABLE: &str =
    "database cannot change after creation: use CREATE DATABASE to add more databases";
pub(crate) const ENDPOINTS: &str = "endpoints must have at most 20 entries";
pub(crate) const ENDPOINT_NAMES: &str = "endpoint names must consist of lowercase letters, digits or '-', start with a letter, and end with a letter or digit";
pub(crate) const ENDPOINT_LENGTH: &str =
    "the endpoint name and the cluster name together must not exceed 55 characters";
pub(crate) const ENDPOINT_INSTANCES_OR_EXCEPT: &str = "an endpoint may set instances or except, but not both";
pub(crate) const ENDPOINT_INSTANCES: &str = "an endpoint's instances and except entries must be instance names of this cluster: its metadata.name followed by a suffix from -0 to -15";
pub(crate) const ENDPOINT_MODE: &str =
    "onlyReaders requires mode SingleMaster: in MultiMaster mode every instance is a writer";
pub(crate) const NODE_PORT_TYPE: &str = "service.nodePorts requires service.type NodePort or LoadBalancer";
pub(crate) const NODE_PORT_COUNT: &str = "service.nodePorts must have at most 38 entries";
pub(crate) const NODE_PORT_VALUES: &str = "service.nodePorts values must be port numbers, such as 30306";
pub(crate) const NODE_PORT_DUPLICATES: &str = "service.nodePorts must not give one port to two endpoints";
pub(crate) const NODE_PORT_NAMES: &str = "service.nodePorts keys must be endpoints of this cluster: its metadata.name followed by a suffix from -0 to -15, by -custom-NAME, or in SingleMaster mode by -cluster or -cluster-ro";
pub(crate) const SECRET_NAME: &str = "credentials.secretName must consist of 1 to 253 lowercase letters, digits, '-' or '.', and start and end with a letter or digit";
pub(crate) const ENGINE_VERSION: &str = "engineVersion must be 8.0 or 8.4";
pub(crate) const PARAMETER_NAMES: &str = "parameters keys must be server variable names: 1 to 64 lowercase letters, digits or '_', starting with a letter";
pub(crate) const STALE_ENDPOINT: &str = "realism.staleEndpointSeconds must be between 0 and 600";
pub(crate) const REPLICA_LAG: &str = "realism.replicaLagMilliseconds must be between 0 and 10000";
pub(crate) const FAILOVER_SECONDS: &str =
    "realism.minFailoverSeconds and realism.maxFailoverSeconds must be between 0 and 600";
pub(crate) const RESUME_SECONDS: &str = "realism.resumeSeconds must be between 0 and 60";
pub(crate) const INSTANCE_CLASS: &str =
    "realism.instanceClass must be an Aurora MySQL instance class, such as db.t4g.medium or db.r6g.large";
pub(crate) const REALISM_MODE: &str = "in MultiMaster mode realism supports only instanceClass, resumeSeconds and auroraDefaults, because there are no replicas or failovers to simulate";
pub(crate) const IMAGE: &str =
    "image must be a container image reference without spaces, such as registry.example.com/borealis:dev";
pub(crate) const BACKTRACK_WINDOW: &str =
    "backtrackWindow must be 0, a number of hours up to 72h, or a number of minutes up to 999m, such as 24h";
pub(crate) const BOOTSTRAP: &str = "bootstrap must set exactly one of pointInTime, snapshot, store, volumeSnapshot and import, or only initSQL";
pub(crate) const INIT_SQL_SOURCE: &str =
    "an initSQL entry must set exactly one of configMapKeyRef and secretKeyRef";
pub(crate) const BOOTSTRAP_CLUSTER: &str =
    "the bootstrap source cluster must be the name of an AuroraCluster in the same namespace";
pub(crate) const BOOTSTRAP_TIME: &str =
    "the bootstrap time must be a UTC timestamp, such as 2026-12-24T08:30:00Z";
pub(crate) const BOOTSTRAP_STORE_CLUSTER: &str =
    "bootstrap.store.cluster must be the name of the cluster that wrote the backup";
pub(crate) const BOOTSTRAP_TIME_OR_SNAPSHOT: &str = "bootstrap.store may set time or snapshot, but not both";
pub(crate) const BOOTSTRAP_VOLUME: &str = "bootstrap.store.volume must be 16 hexadecimal digits";
pub(crate) const BOOTSTRAP_IMMUTABLE: &str =
    "bootstrap cannot change after creation: create a new cluster to restore from another source or time";
pub(crate) const REPLICATION_MODE: &str = "replication requires mode SingleMaster";
pub(crate) const REPLICATION_START: &str =
    "replication must set either logFile and logPosition, or autoPosition with optional appliedGtids";
pub(crate) const REPLICATION_HOST: &str = "replication.host must be a host name or an IP address";
pub(crate) const REPLICATION_PORT: &str = "replication.port must be between 1 and 65535";
pub(crate) const REPLICATION_SECRET: &str =
    "replication.secretName must be the name of a Secret in the same namespace";
pub(crate) const REPLICATION_FILE: &str =
    "replication.logFile must be the name of a binary log file, such as binlog.000042";
pub(crate) const REPLICATION_POSITION: &str = "replication.logPosition must be at least 4";
pub(crate) const REPLICATION_GTIDS: &str =
    "replication.appliedGtids must be a GTID set, such as 3e11fa47-71ca-11e1-9e33-c80aa9429562:1-57";
pub(crate) const SNAPSHOT_NAME: &str = "a snapshot name must consist of 1 to 63 letters, digits, '-', '.' or '_', and start with a letter or digit";
pub(crate) const BACKUP: &str = "backup must set at least one of store, snapshots and volumeSnapshots";
pub(crate) const VOLUME_SNAPSHOT_CLASS: &str = "backup.volumeSnapshots.className must be 1 to 253 lowercase letters, digits, '-' or '.', and start and end with a letter or digit";
pub(crate) const VOLUME_SNAPSHOT_NAME: &str = "bootstrap.volumeSnapshot must be 1 to 253 lowercase letters, digits, '-' or '.', and start and end with a letter or digit";
pub(crate) const SCHEDULE: &str = "backup.snapshots.schedule must be a five-field cron expression in UTC (minute, hour, day of month, month, day of week), such as 0 3 * * *";
pub(crate) const KEEP: &str = "backup.snapshots.keep must be between 1 and 100";
pub(crate) const RETENTION: &str = "backup.retention must be a number of days from 1d to 365d";
pub(crate) const BUCKET: &str = "s3.bucket must be 3 to 63 lowercase letters, digits, '-' or '.', and start and end with a letter or digit";
pub(crate) const PREFIX: &str = "s3.prefix must contain only letters, digits, '-', '_', '.' and '/'";
pub(crate) const ENDPOINT: &str = "s3.endpoint must start with https:// or http://";
pub(crate) const S3_SERVICE_ACCOUNT: &str = "s3.serviceAccountName must be 1 to 253 lowercase letters, digits, '-' or '.', and start and end with a letter or digit";
pub(crate) const WINDOW: &str =
    "maintenance.window must be a weekly time range in UTC, such as sun:03:00-sun:04:00";
pub(crate) const AUTO_UPGRADE: &str = "maintenance.autoUpgrade requires maintenance.window";

// CEL expressions that several fields share.
const HAS_CLUSTER_NAME: &str = "self.cluster.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')";
pub(crate) const IS_TIME: &str =
    "self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,9})?Z$')";
pub(crate) const IS_SNAPSHOT_NAME: &str = "self.matches('^[A-Za-z0-9][-A-Za-z0-9._]{0,62}$')";
const IS_SUBDOMAIN: &str = "self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')";
const IS_BUCKET: &str = "self.matches('^[a-z0-9][-.a-z0-9]{1,61}[a-z0-9]$')";
const IS_PREFIX: &str = "self.matches('^[-A-Za-z0-9_./]*$')";
const IS_ENDPOINT: &str = "self.matches('^https?://.')";

/// All validation rules of the CRD.
pub const RULES: &[Rule] = &[
    Rule {
        at: &[],
        expression: "size(self.metadata.name) <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
        message: NAME,
    },
    Rule { at: &[], expression: "!self.metadata.name.endsWith('-storage')", message: NAME_SUFFIX },
    Rule {
        at: &[],
        expression: "!has(self.spec.promotionTiers) || self.spec.promotionTiers.all(name, name.matches('-([0-9]|1[0-5])$') && name.substring(0, name.lastIndexOf('-')) == self.metadata.name)",
        message: TIER_NAMES,
    },
    Rule {
        at: &[],
        expression: "!has(self.spec.endpoints) || self.spec.endpoints.all(name, size(name) + size(self.metadata.name) <= 55)",
        message: ENDPOINT_LENGTH,
    },
    Rule {
        at: &[],
        expression: "!has(self.spec.endpoints) || self.spec.endpoints.all(name, !has(self.spec.endpoints[name].instances) || self.spec.endpoints[name].instances.all(one, one.matches('-([0-9]|1[0-5])$') && one.substring(0, one.lastIndexOf('-')) == self.metadata.name))",
        message: ENDPOINT_INSTANCES,
    },
    Rule {
        at: &[],
        expression: "!has(self.spec.endpoints) || self.spec.endpoints.all(name, !has(self.spec.endpoints[name].except) || self.spec.endpoints[name].except.all(one, one.matches('-([0-9]|1[0-5])$') && one.substring(0, one.lastIndexOf('-')) == self.metadata.name))",
        message: ENDPOINT_INSTANCES,
    },
    // Compare the new storage size with the volume size in the status, or with the old spec if there is no
    // status yet. This lets the user revert an expansion that the StorageClass rejected.
    Rule {
        at: &[],
        expression: "!isQuantity(self.spec.storage.size) || self.spec.storage.size == oldSelf.spec.storage.size || quantity(self.spec.storage.size).compareTo(quantity(has(oldSelf.status) && has(oldSelf.status.storage.size) ? oldSelf.status.storage.size : oldSelf.spec.storage.size)) >= 0",
        message: STORAGE_SIZE_NO_SHRINK,
    },
    Rule {
        at: &["spec"],
        expression: "self.mode == 'SingleMaster' || !has(self.promotionTiers) || size(self.promotionTiers) == 0",
        message: TIER_MODE,
    },
    Rule {
        at: &["spec"],
        expression: "self.mode == 'SingleMaster' || !has(self.endpoints) || !self.endpoints.exists(name, has(self.endpoints[name].onlyReaders) && self.endpoints[name].onlyReaders)",
        message: ENDPOINT_MODE,
    },
    Rule {
        at: &["spec", "endpoints"],
        expression: "self.all(name, name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$'))",
        message: ENDPOINT_NAMES,
    },
    Rule {
        at: &["spec", "endpoints", MAP_VALUE],
        expression: "!has(self.instances) || !has(self.except)",
        message: ENDPOINT_INSTANCES_OR_EXCEPT,
    },
    Rule {
        at: &[],
        expression: "!has(self.spec.service) || !has(self.spec.service.nodePorts) || self.spec.service.nodePorts.all(name, size(name) > size(self.metadata.name) && name.substring(0, size(self.metadata.name)) == self.metadata.name && (name.substring(size(self.metadata.name)).matches('^-([0-9]|1[0-5]|custom-[a-z]([-a-z0-9]*[a-z0-9])?)$') || (self.spec.mode == 'SingleMaster' && name.substring(size(self.metadata.name)).matches('^-cluster(-ro)?$'))))",
        message: NODE_PORT_NAMES,
    },
    Rule {
        at: &["spec", "service"],
        expression: "self.type != 'ClusterIP' || !has(self.nodePorts) || size(self.nodePorts) == 0",
        message: NODE_PORT_TYPE,
    },
    Rule {
        at: &["spec", "service", "nodePorts"],
        expression: "self.all(name, self[name] >= 1 && self[name] <= 65535)",
        message: NODE_PORT_VALUES,
    },
    Rule {
        at: &["spec", "service", "nodePorts"],
        expression: "self.all(name, self.exists_one(other, self[other] == self[name]))",
        message: NODE_PORT_DUPLICATES,
    },
    Rule { at: &["spec", "mode"], expression: "self == oldSelf", message: MODE_IMMUTABLE },
    Rule { at: &["spec", "instances"], expression: "self >= 1 && self <= 16", message: INSTANCES },
    Rule {
        at: &["spec", "promotionTiers"],
        expression: "self.all(name, self[name] >= 0 && self[name] <= 15)",
        message: TIER_VALUES,
    },
    Rule { at: &["spec", "storage", "nodes"], expression: "self == 3 || self == 6", message: STORAGE_NODES },
    Rule {
        at: &["spec", "storage", "nodes"],
        expression: "self == oldSelf",
        message: STORAGE_NODES_IMMUTABLE,
    },
    Rule {
        at: &["spec", "storage", "size"],
        expression: "self.matches('^[1-9][0-9]{0,8}([KMGT]i|[kMGT])$')",
        message: STORAGE_SIZE,
    },
    Rule {
        at: &["spec", "storage", "archiveSize"],
        expression: "self.matches('^[1-9][0-9]{0,8}([KMGT]i|[kMGT])$')",
        message: ARCHIVE_SIZE,
    },
    Rule {
        at: &[],
        expression: "!has(self.spec.storage.archiveSize) || !isQuantity(self.spec.storage.archiveSize) || !has(oldSelf.status) || !has(oldSelf.status.storage.archiveSize) || (has(oldSelf.spec.storage.archiveSize) && self.spec.storage.archiveSize == oldSelf.spec.storage.archiveSize) || quantity(self.spec.storage.archiveSize).compareTo(quantity(oldSelf.status.storage.archiveSize)) >= 0",
        message: ARCHIVE_SIZE_NO_SHRINK,
    },
    Rule {
        at: &["spec", "storage"],
        expression: "has(self.storageClassName) == has(oldSelf.storageClassName) && (!has(self.storageClassName) || self.storageClassName == oldSelf.storageClassName)",
        message: STORAGE_CLASS_IMMUTABLE,
    },
    Rule {
        at: &["spec", "database"],
        expression: "self.matches('^[A-Za-z0-9_]{1,64}$') && !(self.lowerAscii() in ['mysql', 'information_schema', 'performance_schema', 'sys'])",
        message: DATABASE,
    },
    Rule { at: &["spec", "database"], expression: "self == oldSelf", message: DATABASE_IMMUTABLE },
    Rule { at: &["spec", "credentials", "secretName"], expression: IS_SUBDOMAIN, message: SECRET_NAME },
    Rule {
        at: &["spec", "parameters"],
        expression: "self.all(name, name.matches('^[a-z][a-z0-9_]{0,63}$'))",
        message: PARAMETER_NAMES,
    },
    Rule {
        at: &["spec", "realism", "staleEndpointSeconds"],
        expression: "self >= 0 && self <= 600",
        message: STALE_ENDPOINT,
    },
    Rule {
        at: &["spec", "realism", "replicaLagMilliseconds"],
        expression: "self >= 0 && self <= 10000",
        message: REPLICA_LAG,
    },
    Rule {
        at: &["spec", "realism", "resumeSeconds"],
        expression: "self >= 0 && self <= 60",
        message: RESUME_SECONDS,
    },
    Rule {
        at: &["spec", "realism", "minFailoverSeconds"],
        expression: "self >= 0 && self <= 600",
        message: FAILOVER_SECONDS,
    },
    Rule {
        at: &["spec", "realism", "maxFailoverSeconds"],
        expression: "self >= 0 && self <= 600",
        message: FAILOVER_SECONDS,
    },
    Rule {
        at: &["spec", "realism", "instanceClass"],
        expression: "self.matches('^db[.](t[0-9][a-z]*[.](small|medium|large)|r[0-9][a-z]*[.](|2|4|8|12|16|24)xlarge|r[0-9][a-z]*[.]large|x[0-9][a-z]*[.](|2|4|8|12|16)xlarge|x[0-9][a-z]*[.]large)$')",
        message: INSTANCE_CLASS,
    },
    Rule {
        at: &["spec"],
        expression: "self.mode == 'SingleMaster' || !has(self.realism) || !(has(self.realism.preset) || has(self.realism.staleEndpointSeconds) || has(self.realism.replicaLagMilliseconds) || has(self.realism.minFailoverSeconds) || has(self.realism.maxFailoverSeconds))",
        message: REALISM_MODE,
    },
    Rule {
        at: &["spec"],
        expression: "self.mode == 'SingleMaster' || !has(self.parameters) || !self.parameters.exists(name, name in ['borealis_stale_endpoint_seconds', 'borealis_replica_lag_milliseconds', 'borealis_min_failover_seconds', 'borealis_max_failover_seconds'])",
        message: REALISM_MODE,
    },
    Rule { at: &["spec", "engineVersion"], expression: "self in ['8.0', '8.4']", message: ENGINE_VERSION },
    Rule {
        at: &["spec", "image"],
        expression: "self.matches('^[A-Za-z0-9][-A-Za-z0-9._:/@]*$')",
        message: IMAGE,
    },
    Rule {
        at: &["spec", "autoPause", "after"],
        expression: "self.matches('^[1-9][0-9]{0,4}[smh]$') && duration(self) <= duration('24h')",
        message: crate::auto_pause::AFTER_MESSAGE,
    },
    Rule {
        at: &["spec", "backtrackWindow"],
        expression: "self.matches('^(0|[1-9][0-9]{0,2}m|([1-9]|[1-6][0-9]|7[0-2])h)$')",
        message: BACKTRACK_WINDOW,
    },
    Rule {
        at: &["spec", "bootstrap"],
        expression: "[has(self.pointInTime), has(self.snapshot), has(self.store), has(self.volumeSnapshot), has(self.__import__)].exists_one(given, given) || (has(self.initSQL) && !(has(self.pointInTime) || has(self.snapshot) || has(self.store) || has(self.volumeSnapshot) || has(self.__import__)))",
        message: BOOTSTRAP,
    },
    Rule {
        at: &["spec", "bootstrap", "initSQL", LIST_ITEM],
        expression: "has(self.configMapKeyRef) != has(self.secretKeyRef)",
        message: INIT_SQL_SOURCE,
    },
    Rule {
        at: &["spec", "bootstrap", "pointInTime"],
        expression: HAS_CLUSTER_NAME,
        message: BOOTSTRAP_CLUSTER,
    },
    Rule { at: &["spec", "bootstrap", "pointInTime", "time"], expression: IS_TIME, message: BOOTSTRAP_TIME },
    Rule {
        at: &["spec", "bootstrap"],
        expression: "has(self.store) == has(oldSelf.store) && has(self.snapshot) == has(oldSelf.snapshot) && has(self.volumeSnapshot) == has(oldSelf.volumeSnapshot) && has(self.__import__) == has(oldSelf.__import__)",
        message: BOOTSTRAP_IMMUTABLE,
    },
    Rule {
        at: &["spec", "bootstrap", "volumeSnapshot"],
        expression: IS_SUBDOMAIN,
        message: VOLUME_SNAPSHOT_NAME,
    },
    Rule {
        at: &["spec", "bootstrap", "volumeSnapshot"],
        expression: "self == oldSelf",
        message: BOOTSTRAP_IMMUTABLE,
    },
    Rule { at: &["spec", "bootstrap", "store"], expression: "self == oldSelf", message: BOOTSTRAP_IMMUTABLE },
    Rule {
        at: &["spec", "bootstrap", "store", "cluster"],
        expression: "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
        message: BOOTSTRAP_STORE_CLUSTER,
    },
    Rule { at: &["spec", "bootstrap", "store", "time"], expression: IS_TIME, message: BOOTSTRAP_TIME },
    Rule {
        at: &["spec", "bootstrap", "store", "snapshot"],
        expression: IS_SNAPSHOT_NAME,
        message: SNAPSHOT_NAME,
    },
    Rule {
        at: &["spec", "bootstrap", "store"],
        expression: "!has(self.time) || !has(self.snapshot)",
        message: BOOTSTRAP_TIME_OR_SNAPSHOT,
    },
    Rule {
        at: &["spec", "bootstrap", "store", "volume"],
        expression: "self.matches('^[0-9a-f]{16}$')",
        message: BOOTSTRAP_VOLUME,
    },
    Rule { at: &["spec", "bootstrap", "store", "s3", "bucket"], expression: IS_BUCKET, message: BUCKET },
    Rule { at: &["spec", "bootstrap", "store", "s3", "prefix"], expression: IS_PREFIX, message: PREFIX },
    Rule {
        at: &["spec", "bootstrap", "store", "s3", "serviceAccountName"],
        expression: IS_SUBDOMAIN,
        message: S3_SERVICE_ACCOUNT,
    },
    Rule {
        at: &["spec", "bootstrap", "store", "s3", "endpoint"],
        expression: IS_ENDPOINT,
        message: ENDPOINT,
    },
    Rule {
        at: &["spec"],
        expression: "(has(self.bootstrap) && (has(self.bootstrap.pointInTime) || has(self.bootstrap.snapshot) || has(self.bootstrap.store) || has(self.bootstrap.volumeSnapshot) || has(self.bootstrap.__import__))) == (has(oldSelf.bootstrap) && (has(oldSelf.bootstrap.pointInTime) || has(oldSelf.bootstrap.snapshot) || has(oldSelf.bootstrap.store) || has(oldSelf.bootstrap.volumeSnapshot) || has(oldSelf.bootstrap.__import__)))",
        message: BOOTSTRAP_IMMUTABLE,
    },
    Rule {
        at: &["spec", "bootstrap", "pointInTime"],
        expression: "self.cluster == oldSelf.cluster",
        message: BOOTSTRAP_IMMUTABLE,
    },
    Rule { at: &["spec", "bootstrap", "snapshot"], expression: HAS_CLUSTER_NAME, message: BOOTSTRAP_CLUSTER },
    Rule {
        at: &["spec", "bootstrap", "snapshot", "name"],
        expression: IS_SNAPSHOT_NAME,
        message: SNAPSHOT_NAME,
    },
    Rule { at: &["spec", "bootstrap", "snapshot", "time"], expression: IS_TIME, message: BOOTSTRAP_TIME },
    Rule {
        at: &["spec", "bootstrap", "snapshot"],
        expression: "self.cluster == oldSelf.cluster && self.name == oldSelf.name",
        message: BOOTSTRAP_IMMUTABLE,
    },
    // The operator fills in a clone's time, which the original manifest lacks. Once the status has recorded the
    // time, the spec may omit it again, so that `kubectl replace` accepts that manifest.
    Rule {
        at: &[],
        expression: "!has(self.spec.bootstrap) || !has(self.spec.bootstrap.pointInTime) || !has(oldSelf.spec.bootstrap) || !has(oldSelf.spec.bootstrap.pointInTime) || (has(oldSelf.status) && has(oldSelf.status.bootstrapTime) ? !has(self.spec.bootstrap.pointInTime.time) || self.spec.bootstrap.pointInTime.time == oldSelf.status.bootstrapTime : !has(oldSelf.spec.bootstrap.pointInTime.time) || (has(self.spec.bootstrap.pointInTime.time) && self.spec.bootstrap.pointInTime.time == oldSelf.spec.bootstrap.pointInTime.time))",
        message: BOOTSTRAP_IMMUTABLE,
    },
    Rule {
        at: &[],
        expression: "!has(self.spec.bootstrap) || !has(self.spec.bootstrap.snapshot) || !has(oldSelf.spec.bootstrap) || !has(oldSelf.spec.bootstrap.snapshot) || (has(oldSelf.status) && has(oldSelf.status.bootstrapTime) ? !has(self.spec.bootstrap.snapshot.time) || self.spec.bootstrap.snapshot.time == oldSelf.status.bootstrapTime : !has(oldSelf.spec.bootstrap.snapshot.time) || (has(self.spec.bootstrap.snapshot.time) && self.spec.bootstrap.snapshot.time == oldSelf.spec.bootstrap.snapshot.time))",
        message: BOOTSTRAP_IMMUTABLE,
    },
    Rule {
        at: &["spec"],
        expression: "self.mode == 'SingleMaster' || !has(self.replication)",
        message: REPLICATION_MODE,
    },
    Rule {
        at: &["spec", "replication"],
        expression: "has(self.autoPosition) && self.autoPosition ? !has(self.logFile) && !has(self.logPosition) : has(self.logFile) && has(self.logPosition) && !has(self.appliedGtids)",
        message: REPLICATION_START,
    },
    Rule {
        at: &["spec", "replication", "host"],
        expression: "self.matches('^[-._:A-Za-z0-9]+$')",
        message: REPLICATION_HOST,
    },
    Rule {
        at: &["spec", "replication", "port"],
        expression: "self >= 1 && self <= 65535",
        message: REPLICATION_PORT,
    },
    Rule {
        at: &["spec", "replication", "secretName"],
        expression: IS_SUBDOMAIN,
        message: REPLICATION_SECRET,
    },
    Rule {
        at: &["spec", "replication", "logFile"],
        expression: "self.matches('^[-._A-Za-z0-9]+$')",
        message: REPLICATION_FILE,
    },
    Rule {
        at: &["spec", "replication", "logPosition"],
        expression: "self >= 4",
        message: REPLICATION_POSITION,
    },
    Rule {
        at: &["spec", "replication", "appliedGtids"],
        expression: r"self.matches('^[-_:, \nA-Za-z0-9]*$')",
        message: REPLICATION_GTIDS,
    },
    Rule {
        at: &["spec", "backup"],
        expression: "has(self.store) || has(self.snapshots) || has(self.volumeSnapshots)",
        message: BACKUP,
    },
    Rule {
        at: &["spec", "backup", "volumeSnapshots", "className"],
        expression: IS_SUBDOMAIN,
        message: VOLUME_SNAPSHOT_CLASS,
    },
    Rule {
        at: &["spec", "backup", "snapshots", "schedule"],
        expression: "self.matches('^([*](/[1-9][0-9]?)?|[0-5]?[0-9](-[0-5]?[0-9](/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|[0-5]?[0-9](-[0-5]?[0-9](/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|([01]?[0-9]|2[0-3])(-([01]?[0-9]|2[0-3])(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|([01]?[0-9]|2[0-3])(-([01]?[0-9]|2[0-3])(/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|(0?[1-9]|[12][0-9]|3[01])(-(0?[1-9]|[12][0-9]|3[01])(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|(0?[1-9]|[12][0-9]|3[01])(-(0?[1-9]|[12][0-9]|3[01])(/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(-(0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(/[1-9][0-9]?)?)?))* ([*](/[1-9][0-9]?)?|([0-7]|sun|mon|tue|wed|thu|fri|sat)(-([0-7]|sun|mon|tue|wed|thu|fri|sat)(/[1-9][0-9]?)?)?)(,([*](/[1-9][0-9]?)?|([0-7]|sun|mon|tue|wed|thu|fri|sat)(-([0-7]|sun|mon|tue|wed|thu|fri|sat)(/[1-9][0-9]?)?)?))*$')",
        message: SCHEDULE,
    },
    Rule {
        at: &["spec", "backup", "snapshots", "keep"],
        expression: "self >= 1 && self <= 100",
        message: KEEP,
    },
    Rule {
        at: &["spec", "backup", "retention"],
        expression: "self.matches('^([1-9]|[1-9][0-9]|[12][0-9][0-9]|3[0-5][0-9]|36[0-5])d$')",
        message: RETENTION,
    },
    Rule { at: &["spec", "backup", "store", "s3", "bucket"], expression: IS_BUCKET, message: BUCKET },
    Rule { at: &["spec", "backup", "store", "s3", "prefix"], expression: IS_PREFIX, message: PREFIX },
    Rule {
        at: &["spec", "backup", "store", "s3", "serviceAccountName"],
        expression: IS_SUBDOMAIN,
        message: S3_SERVICE_ACCOUNT,
    },
    Rule { at: &["spec", "backup", "store", "s3", "endpoint"], expression: IS_ENDPOINT, message: ENDPOINT },
    Rule {
        at: &["spec", "maintenance", "window"],
        expression: "self.matches('^(mon|tue|wed|thu|fri|sat|sun):([01][0-9]|2[0-3]):[0-5][0-9]-(mon|tue|wed|thu|fri|sat|sun):([01][0-9]|2[0-3]):[0-5][0-9]$')",
        message: WINDOW,
    },
    Rule {
        at: &["spec", "maintenance"],
        expression: "!self.autoUpgrade || has(self.window)",
        message: AUTO_UPGRADE,
    },
];
