//! What is allowed in a specification: each rule once as CEL, which the API server evaluates, and its sentence,
//! which [`crate::validate`] gives too.
//!
//! Rules are added to the generated schema by `resource::definition`; none of them needs a webhook.

/// One rule of the custom resource's schema.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// Where the rule stands: names of properties from the root of the object; empty: the object itself.
    pub at: &'static [&'static str],
    /// The expression: true where the value is allowed.
    pub expression: &'static str,
    /// What is allowed, in one sentence.
    pub message: &'static str,
}

/// In a path: whatever an object has whose names are the user's.
pub(crate) const EACH: &str = "*";
/// In a path: each member of a list.
pub(crate) const ITEM: &str = "[]";

/// Limits that let the API server bound the cost of the rules: a property and a keyword of its schema.
pub const BOUNDS: &[(&[&str], &str, u64)] = &[
    (&["spec", "promotionTiers"], "maxProperties", 16),
    (&["spec", "parameters"], "maxProperties", 128),
    (&["spec", "database"], "maxLength", 256),
    (&["spec", "image"], "maxLength", 512),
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
    (&["spec", "bootstrap", "volumeSnapshot"], "maxLength", 253),
    (&["spec", "backup", "retention"], "maxLength", 4),
    (&["spec", "backup", "snapshots", "schedule"], "maxLength", 64),
    (&["spec", "backup", "volumeSnapshots", "className"], "maxLength", 253),
    (&["spec", "backup", "store", "s3", "bucket"], "maxLength", 63),
    (&["spec", "backup", "store", "s3", "prefix"], "maxLength", 512),
    (&["spec", "backup", "store", "s3", "endpoint"], "maxLength", 512),
    (&["spec", "maintenance", "window"], "maxLength", 19),
    (&["spec", "realism", "instanceClass"], "maxLength", 64),
    (&["spec", "endpoints"], "maxProperties", ENDPOINTS_MAX as u64),
    (&["spec", "endpoints", EACH, "instances"], "maxItems", 16),
    (&["spec", "endpoints", EACH, "instances", ITEM], "maxLength", 43),
    (&["spec", "endpoints", EACH, "except"], "maxItems", 16),
    (&["spec", "endpoints", EACH, "except", ITEM], "maxLength", 43),
    (&["spec", "storage", "size"], "maxLength", 64),
    (&["spec", "storage", "archiveSize"], "maxLength", 64),
    (&["spec", "storage", "storageClassName"], "maxLength", 253),
    (&["spec", "credentials", "secretName"], "maxLength", 253),
    (&["status", "storage", "size"], "maxLength", 64),
];

/// Longest name of a cluster: what is left of a label's 63 bytes after `-storage-` and a revision's hash.
pub const NAME_LENGTH_MAX: usize = 40;
/// Most instances of a cluster: what AUTO_INCREMENT's increment of 16 gives room for.
pub const INSTANCES_MAX: i32 = 16;
/// Most endpoints that lead to some instances.
pub const ENDPOINTS_MAX: usize = 20;
/// Longest name of such an endpoint and of its cluster together: what `-custom-` leaves of a Service's 63 bytes.
pub const ENDPOINT_NAMES_MAX: usize = 55;
/// Last promotion tier.
pub const TIER_MAX: i32 = 15;

pub(crate) const NAME: &str = "metadata.name must be 1 to 40 lower-case letters, digits or -, begin with a letter and end with a letter or digit";
pub(crate) const NAME_SUFFIX: &str =
    "metadata.name must not end in -storage: the storage nodes of another cluster may have that name";
pub(crate) const MODE_FIXED: &str =
    "mode cannot change: create a cluster of the other mode and copy the data into it";
pub(crate) const INSTANCES: &str = "instances must be 1 to 16";
pub(crate) const TIER_VALUES: &str = "promotion tiers must be 0 (first) to 15";
pub(crate) const TIER_NAMES: &str =
    "promotionTiers must name instances: the cluster's name, - and a number from 0 to 15, such as shop-2";
pub(crate) const TIER_MODE: &str = "promotionTiers are for mode SingleMaster: in mode MultiMaster every instance writes and none is promoted";
pub(crate) const STORAGE_NODES: &str = "storage.nodes must be 3 or 6";
pub(crate) const STORAGE_NODES_FIXED: &str = "storage.nodes cannot change";
pub(crate) const STORAGE_SIZE: &str =
    "storage.size must be a whole number with one of Ki, Mi, Gi, Ti, k, M, G or T, such as 10Gi";
pub(crate) const STORAGE_SIZE_GROWS: &str =
    "storage.size cannot be less than the volumes have: they only grow";
pub(crate) const ARCHIVE_SIZE: &str =
    "storage.archiveSize must be a whole number with one of Ki, Mi, Gi, Ti, k, M, G or T, such as 20Gi";
pub(crate) const ARCHIVE_SIZE_FIXED: &str = "storage.archiveSize cannot change while there is a backtrackWindow or a backup: remove that first, and the archive's volume";
pub(crate) const STORAGE_CLASS_FIXED: &str = "storage.storageClassName cannot change";
pub(crate) const DATABASE: &str = "database must be 1 to 64 letters, digits or _, and none of mysql, information_schema, performance_schema and sys";
pub(crate) const DATABASE_FIXED: &str =
    "database cannot change: create further databases with CREATE DATABASE";
pub(crate) const ENDPOINTS: &str = "endpoints must be 20 at most";
pub(crate) const ENDPOINT_NAMES: &str = "endpoints must be named with lower-case letters, digits or -, beginning with a letter and ending with a letter or digit";
pub(crate) const ENDPOINT_LENGTH: &str =
    "an endpoint's name and that of its cluster must have 55 characters together at most";
pub(crate) const ENDPOINT_ONE: &str = "an endpoint must have instances or except, not both";
pub(crate) const ENDPOINT_INSTANCES: &str =
    "an endpoint must name instances: the cluster's name, - and a number from 0 to 15, such as shop-2";
pub(crate) const ENDPOINT_MODE: &str =
    "onlyReaders is for mode SingleMaster: in mode MultiMaster every instance writes";
pub(crate) const SECRET_NAME: &str = "credentials.secretName must be 1 to 253 lower-case letters, digits, - or ., and begin and end with a letter or digit";
pub(crate) const PARAMETER_NAMES: &str = "parameters must be named like server variables: 1 to 64 lower-case letters, digits or _, beginning with a letter";
pub(crate) const STALE_ENDPOINT: &str = "realism.staleEndpointSeconds must be 0 to 600";
pub(crate) const REPLICA_LAG: &str = "realism.replicaLagMilliseconds must be 0 to 10000";
pub(crate) const FAILOVER_SECONDS: &str =
    "realism.minFailoverSeconds and maxFailoverSeconds must be 0 to 600";
pub(crate) const INSTANCE_CLASS: &str =
    "realism.instanceClass must be a class of Aurora MySQL's, such as db.t4g.medium or db.r6g.large";
pub(crate) const REALISM_MODE: &str =
    "realism in mode MultiMaster is instanceClass alone: there is no failover, and no replica";
pub(crate) const IMAGE: &str =
    "image must name an image, such as ghcr.io/borealis-db/borealis:0.1.0, without spaces";
pub(crate) const BACKTRACK_WINDOW: &str =
    "backtrackWindow must be hours up to 72h or minutes up to 999m, such as 24h, or 0";
pub(crate) const BOOTSTRAP: &str =
    "bootstrap must have a pointInTime, a snapshot, a store or a volumeSnapshot";
pub(crate) const BOOTSTRAP_CLUSTER: &str =
    "the cluster in bootstrap must be the name of one of the same namespace";
pub(crate) const BOOTSTRAP_TIME: &str =
    "the time in bootstrap must be one in UTC, such as 2026-12-24T08:30:00Z";
pub(crate) const BOOTSTRAP_STORE_CLUSTER: &str =
    "bootstrap.store.cluster must be the name that a cluster had when it wrote there";
pub(crate) const BOOTSTRAP_ONE: &str = "bootstrap.store must have a time or a snapshot, not both";
pub(crate) const BOOTSTRAP_VOLUME: &str = "bootstrap.store.volume must be 16 hexadecimal digits";
pub(crate) const BOOTSTRAP_FIXED: &str =
    "bootstrap cannot change: create another cluster, which begins from another moment";
pub(crate) const SNAPSHOT_NAME: &str =
    "a snapshot's name must be 1 to 63 letters, digits, -, . or _, and begin with a letter or digit";
pub(crate) const BACKUP: &str = "backup must have a store, snapshots or volumeSnapshots";
pub(crate) const VOLUME_SNAPSHOT_CLASS: &str = "backup.volumeSnapshots.className must be 1 to 253 lower-case letters, digits, - or ., and begin and end with a letter or digit";
pub(crate) const VOLUME_SNAPSHOT_NAME: &str = "bootstrap.volumeSnapshot must be 1 to 253 lower-case letters, digits, - or ., and begin and end with a letter or digit";
pub(crate) const SCHEDULE: &str = "backup.snapshots.schedule must be minute, hour, day of the month, month and day of the week as cron has them, in UTC, such as 0 3 * * *";
pub(crate) const KEEP: &str = "backup.snapshots.keep must be 1 to 100";
pub(crate) const RETENTION: &str = "backup.retention must be 1d to 365d";
pub(crate) const BUCKET: &str =
    "s3.bucket must be 3 to 63 lower-case letters, digits, - or ., and begin and end with a letter or digit";
pub(crate) const PREFIX: &str = "s3.prefix must be letters, digits, -, _, . and /";
pub(crate) const ENDPOINT: &str = "s3.endpoint must begin with https:// or http://";
pub(crate) const WINDOW: &str =
    "maintenance.window must be two times of the week in UTC, such as sun:03:00-sun:04:00";
pub(crate) const AUTO_UPGRADE: &str = "maintenance.autoUpgrade needs a maintenance.window";

// What several fields have to be.
const OF_A_CLUSTER: &str = "self.cluster.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')";
const IS_TIME: &str =
    "self.matches('^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]{1,9})?Z$')";
const NAMES_A_SNAPSHOT: &str = "self.matches('^[A-Za-z0-9][-A-Za-z0-9._]{0,62}$')";
const IS_SUBDOMAIN: &str = "self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')";
const IS_BUCKET: &str = "self.matches('^[a-z0-9][-.a-z0-9]{1,61}[a-z0-9]$')";
const IS_PREFIX: &str = "self.matches('^[-A-Za-z0-9_./]*$')";
const IS_ENDPOINT: &str = "self.matches('^https?://.')";

/// Every rule of the resource.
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
    // What the volumes have says the status; before there is any, the specification. So a size that their class refuses can
    // be taken back.
    Rule {
        at: &[],
        expression: "!isQuantity(self.spec.storage.size) || self.spec.storage.size == oldSelf.spec.storage.size || quantity(self.spec.storage.size).compareTo(quantity(has(oldSelf.status) && has(oldSelf.status.storage.size) ? oldSelf.status.storage.size : oldSelf.spec.storage.size)) >= 0",
        message: STORAGE_SIZE_GROWS,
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
        at: &["spec", "endpoints", EACH],
        expression: "!has(self.instances) || !has(self.except)",
        message: ENDPOINT_ONE,
    },
    Rule { at: &["spec", "mode"], expression: "self == oldSelf", message: MODE_FIXED },
    Rule { at: &["spec", "instances"], expression: "self >= 1 && self <= 16", message: INSTANCES },
    Rule {
        at: &["spec", "promotionTiers"],
        expression: "self.all(name, self[name] >= 0 && self[name] <= 15)",
        message: TIER_VALUES,
    },
    Rule { at: &["spec", "storage", "nodes"], expression: "self == 3 || self == 6", message: STORAGE_NODES },
    Rule { at: &["spec", "storage", "nodes"], expression: "self == oldSelf", message: STORAGE_NODES_FIXED },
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
        at: &["spec"],
        expression: "(!has(self.backup) && (!has(self.backtrackWindow) || self.backtrackWindow == '0')) || (!has(oldSelf.backup) && (!has(oldSelf.backtrackWindow) || oldSelf.backtrackWindow == '0')) || (has(self.storage.archiveSize) == has(oldSelf.storage.archiveSize) && (!has(self.storage.archiveSize) || self.storage.archiveSize == oldSelf.storage.archiveSize))",
        message: ARCHIVE_SIZE_FIXED,
    },
    Rule {
        at: &["spec", "storage"],
        expression: "has(self.storageClassName) == has(oldSelf.storageClassName) && (!has(self.storageClassName) || self.storageClassName == oldSelf.storageClassName)",
        message: STORAGE_CLASS_FIXED,
    },
    Rule {
        at: &["spec", "database"],
        expression: "self.matches('^[A-Za-z0-9_]{1,64}$') && !(self.lowerAscii() in ['mysql', 'information_schema', 'performance_schema', 'sys'])",
        message: DATABASE,
    },
    Rule { at: &["spec", "database"], expression: "self == oldSelf", message: DATABASE_FIXED },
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
    Rule {
        at: &["spec", "image"],
        expression: "self.matches('^[A-Za-z0-9][-A-Za-z0-9._:/@]*$')",
        message: IMAGE,
    },
    Rule {
        at: &["spec", "backtrackWindow"],
        expression: "self.matches('^(0|[1-9][0-9]{0,2}m|([1-9]|[1-6][0-9]|7[0-2])h)$')",
        message: BACKTRACK_WINDOW,
    },
    Rule {
        at: &["spec", "bootstrap"],
        expression: "[has(self.pointInTime), has(self.snapshot), has(self.store), has(self.volumeSnapshot)].exists_one(given, given)",
        message: BOOTSTRAP,
    },
    Rule { at: &["spec", "bootstrap", "pointInTime"], expression: OF_A_CLUSTER, message: BOOTSTRAP_CLUSTER },
    Rule { at: &["spec", "bootstrap", "pointInTime", "time"], expression: IS_TIME, message: BOOTSTRAP_TIME },
    Rule {
        at: &["spec", "bootstrap"],
        expression: "has(self.store) == has(oldSelf.store) && has(self.snapshot) == has(oldSelf.snapshot) && has(self.volumeSnapshot) == has(oldSelf.volumeSnapshot)",
        message: BOOTSTRAP_FIXED,
    },
    Rule {
        at: &["spec", "bootstrap", "volumeSnapshot"],
        expression: IS_SUBDOMAIN,
        message: VOLUME_SNAPSHOT_NAME,
    },
    Rule {
        at: &["spec", "bootstrap", "volumeSnapshot"],
        expression: "self == oldSelf",
        message: BOOTSTRAP_FIXED,
    },
    Rule { at: &["spec", "bootstrap", "store"], expression: "self == oldSelf", message: BOOTSTRAP_FIXED },
    Rule {
        at: &["spec", "bootstrap", "store", "cluster"],
        expression: "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
        message: BOOTSTRAP_STORE_CLUSTER,
    },
    Rule { at: &["spec", "bootstrap", "store", "time"], expression: IS_TIME, message: BOOTSTRAP_TIME },
    Rule {
        at: &["spec", "bootstrap", "store", "snapshot"],
        expression: NAMES_A_SNAPSHOT,
        message: SNAPSHOT_NAME,
    },
    Rule {
        at: &["spec", "bootstrap", "store"],
        expression: "!has(self.time) || !has(self.snapshot)",
        message: BOOTSTRAP_ONE,
    },
    Rule {
        at: &["spec", "bootstrap", "store", "volume"],
        expression: "self.matches('^[0-9a-f]{16}$')",
        message: BOOTSTRAP_VOLUME,
    },
    Rule { at: &["spec", "bootstrap", "store", "s3", "bucket"], expression: IS_BUCKET, message: BUCKET },
    Rule { at: &["spec", "bootstrap", "store", "s3", "prefix"], expression: IS_PREFIX, message: PREFIX },
    Rule {
        at: &["spec", "bootstrap", "store", "s3", "endpoint"],
        expression: IS_ENDPOINT,
        message: ENDPOINT,
    },
    Rule {
        at: &["spec"],
        expression: "has(self.bootstrap) == has(oldSelf.bootstrap)",
        message: BOOTSTRAP_FIXED,
    },
    Rule {
        at: &["spec", "bootstrap", "pointInTime"],
        expression: "self.cluster == oldSelf.cluster && (!has(oldSelf.time) || (has(self.time) && self.time == oldSelf.time))",
        message: BOOTSTRAP_FIXED,
    },
    Rule { at: &["spec", "bootstrap", "snapshot"], expression: OF_A_CLUSTER, message: BOOTSTRAP_CLUSTER },
    Rule {
        at: &["spec", "bootstrap", "snapshot", "name"],
        expression: NAMES_A_SNAPSHOT,
        message: SNAPSHOT_NAME,
    },
    Rule { at: &["spec", "bootstrap", "snapshot", "time"], expression: IS_TIME, message: BOOTSTRAP_TIME },
    Rule {
        at: &["spec", "bootstrap", "snapshot"],
        expression: "self.cluster == oldSelf.cluster && self.name == oldSelf.name && (!has(oldSelf.time) || (has(self.time) && self.time == oldSelf.time))",
        message: BOOTSTRAP_FIXED,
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
