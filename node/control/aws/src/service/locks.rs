//! Locks on the resources that an action changes or relies on.
//!
//! An action takes all its locks at once. It therefore cannot deadlock, and delays no other action while it waits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Condvar, Mutex, PoisonError};

use crate::actions::ApiAction;
use crate::deployments::{self, DEPLOYMENT};
use crate::metadata::{ApiMetadata, ResourceMetadata};
use crate::persistence::{PersistentMetadata, lock};
use crate::platform::Platform;
use crate::query_fields::RequestFields;

/// Resource types, as they appear in ARNs and in the keys of the stored tags.
pub(super) const CLUSTER: &str = "cluster";
pub(super) const INSTANCE: &str = "db";
const SNAPSHOT: &str = "cluster-snapshot";
const ENDPOINT: &str = "cluster-endpoint";
const CLUSTER_PARAMETER_GROUP: &str = "cluster-pg";
const INSTANCE_PARAMETER_GROUP: &str = "pg";
const SECURITY_GROUP: &str = "security-group";
/// Stands for everything that the actions which change only metadata may touch. These actions are quick.
const METADATA: &str = "metadata";

/// Request fields that name a resource which the action changes.
const CHANGED_FIELDS: [(&str, &str); 9] = [
    ("Source", CLUSTER),
    (deployments::ID_FIELD, DEPLOYMENT),
    (deployments::NAME_FIELD, DEPLOYMENT),
    ("DBClusterIdentifier", CLUSTER),
    ("DBInstanceIdentifier", INSTANCE),
    ("DBClusterSnapshotIdentifier", SNAPSHOT),
    ("FinalDBSnapshotIdentifier", SNAPSHOT),
    ("DBClusterEndpointIdentifier", ENDPOINT),
    ("GroupId", SECURITY_GROUP),
];
/// Request fields that name the source of a new cluster.
const SOURCE_FIELDS: [(&str, &str); 2] =
    [("SourceDBClusterIdentifier", CLUSTER), ("SnapshotIdentifier", SNAPSHOT)];
/// Request fields that name a group. Only the actions on groups change it.
const GROUP_FIELDS: [(&str, &str); 6] = [
    ("DBClusterParameterGroupName", CLUSTER_PARAMETER_GROUP),
    ("DBParameterGroupName", INSTANCE_PARAMETER_GROUP),
    ("DBInstanceParameterGroupName", INSTANCE_PARAMETER_GROUP),
    ("DBSubnetGroupName", "subgrp"),
    ("TargetDBClusterParameterGroupName", CLUSTER_PARAMETER_GROUP),
    ("TargetDBParameterGroupName", INSTANCE_PARAMETER_GROUP),
];

/// A resource's type and name.
pub(super) type ResourceKey = (String, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LockMode {
    Shared,
    Exclusive,
}

/// The locks of one action.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LockSet(BTreeMap<ResourceKey, LockMode>);

impl LockSet {
    pub(super) fn for_cluster(cluster: &str) -> LockSet {
        LockSet::for_clusters([cluster])
    }

    pub(super) fn for_clusters(clusters: impl IntoIterator<Item = impl AsRef<str>>) -> LockSet {
        let mut locks = LockSet::default();
        clusters.into_iter().for_each(|cluster| locks.add(CLUSTER, cluster.as_ref(), LockMode::Exclusive));
        locks
    }

    /// Returns the locks of the resources that a request names, and of the clusters that these affect.
    pub(super) fn for_request<T>(
        action: &ApiAction<T>,
        fields: &RequestFields,
        metadata: &PersistentMetadata,
        platform: &dyn Platform,
    ) -> LockSet {
        let mut locks = LockSet::default();
        if action.changes_only_metadata() {
            locks.add(METADATA, "", LockMode::Exclusive);
        }
        let group_mode = if action.name.contains("Group") { LockMode::Exclusive } else { LockMode::Shared };
        for (names, mode) in [
            (&CHANGED_FIELDS[..], LockMode::Exclusive),
            (&SOURCE_FIELDS[..], LockMode::Shared),
            (&GROUP_FIELDS[..], group_mode),
        ] {
            for (field, kind) in names {
                if let Ok(name) = fields.identifier(field) {
                    locks.add(kind, &name, mode);
                }
            }
        }
        for id in fields.string_list("VpcSecurityGroupIds.VpcSecurityGroupId") {
            locks.add(SECURITY_GROUP, &id, LockMode::Shared);
        }
        for arn in ["ResourceName", "ResourceArn"].into_iter().filter_map(|field| fields.get(field)) {
            if let [.., kind, name] = arn.splitn(7, ':').collect::<Vec<_>>()[..] {
                locks.add(kind, &name.to_ascii_lowercase(), LockMode::Exclusive);
            }
        }
        metadata
            .with_current(|metadata| locks.add_dependents(action.changes_only_metadata(), fields, metadata));
        if locks.0.keys().any(|(kind, _)| kind == INSTANCE) {
            for cluster in platform.clusters() {
                if cluster.instances.iter().any(|instance| locks.mode(INSTANCE, &instance.name).is_some()) {
                    locks.add(CLUSTER, &cluster.name, LockMode::Exclusive);
                }
            }
        }
        locks
    }

    /// Adds the clusters of snapshots, endpoints, deployments and managed secrets, and the users of modified groups.
    fn add_dependents(
        &mut self,
        changes_only_metadata: bool,
        fields: &RequestFields,
        metadata: &ApiMetadata,
    ) {
        let snapshots = metadata.snapshots.iter().map(|(name, snapshot)| (SNAPSHOT, name, &snapshot.cluster));
        let endpoints = metadata.endpoints.iter().map(|(name, endpoint)| (ENDPOINT, name, &endpoint.cluster));
        let members = (metadata.deployments.iter())
            .flat_map(|(id, stored)| [(DEPLOYMENT, id, &stored.source), (DEPLOYMENT, id, &stored.target)]);
        for (kind, name, cluster) in snapshots.chain(endpoints).chain(members) {
            if let Some(mode) = self.mode(kind, name) {
                self.add(CLUSTER, cluster, mode);
            }
        }
        if let Some(id) = fields.get("SecretId") {
            // The ID is the secret's name, or an ARN that contains it.
            let named = metadata.secrets.iter().filter(|(name, _)| id.contains(name.as_str()));
            for cluster in named.filter_map(|(_, secret)| secret.cluster.as_ref()) {
                self.add(CLUSTER, cluster, LockMode::Exclusive);
            }
        }
        if !changes_only_metadata {
            self.add_group_users(CLUSTER, &metadata.clusters, GROUP_FIELDS[0]);
            self.add_group_users(INSTANCE, &metadata.instances, GROUP_FIELDS[1]);
        }
    }

    fn add_group_users(
        &mut self,
        kind: &str,
        resources: &BTreeMap<String, ResourceMetadata>,
        (field, group_kind): (&str, &str),
    ) {
        for (name, stored) in resources {
            let group = stored.attributes.identifier(field).unwrap_or_default();
            if self.mode(group_kind, &group) == Some(LockMode::Exclusive) {
                self.add(kind, name, LockMode::Exclusive);
            }
        }
    }

    fn add(&mut self, kind: &str, name: &str, mode: LockMode) {
        let entry = self.0.entry((kind.to_owned(), name.to_owned())).or_insert(mode);
        *entry = mode.max(*entry);
    }

    fn mode(&self, kind: &str, name: &str) -> Option<LockMode> {
        self.0.get(&(kind.to_owned(), name.to_owned())).copied()
    }

    fn conflicts_with(&self, other: &LockSet) -> bool {
        self.0
            .iter()
            .any(|(key, mode)| other.0.get(key).is_some_and(|other| *mode.max(other) == LockMode::Exclusive))
    }
}

/// The locks of all running actions.
#[derive(Default)]
pub(super) struct ResourceLocks {
    table: Mutex<LockTable>,
    released: Condvar,
}

#[derive(Default)]
struct LockTable {
    held: Vec<LockSet>,
    /// The resources that have been locked at any time since [`ResourceLocks::start_recording`].
    recorded: Option<BTreeSet<ResourceKey>>,
    waiting: usize,
}

impl LockTable {
    fn is_blocked(&self, locks: &LockSet) -> bool {
        self.held.iter().any(|held| held.conflicts_with(locks))
    }

    fn grant(&mut self, locks: &LockSet) {
        if let Some(recorded) = &mut self.recorded {
            recorded.extend(locks.0.keys().cloned());
        }
        self.held.push(locks.clone());
    }
}

/// Releases an action's locks when it is dropped.
pub(super) struct LockGuard<'a> {
    owner: &'a ResourceLocks,
    locks: LockSet,
}

impl Drop for LockGuard<'_> {
    fn drop(&mut self) {
        let mut table = lock(&self.owner.table);
        if let Some(index) = table.held.iter().position(|held| *held == self.locks) {
            table.held.swap_remove(index);
        }
        if table.waiting > 0 {
            self.owner.released.notify_all();
        }
    }
}

impl ResourceLocks {
    /// Waits for the locks that `required` returns. If they have changed meanwhile, for example because another cluster
    /// has joined a parameter group, it starts again.
    pub(super) fn acquire(&self, required: impl Fn() -> LockSet) -> LockGuard<'_> {
        let mut locks = required();
        loop {
            let mut table = lock(&self.table);
            table.waiting += 1;
            table = self
                .released
                .wait_while(table, |table| table.is_blocked(&locks))
                .unwrap_or_else(PoisonError::into_inner);
            table.waiting -= 1;
            table.grant(&locks);
            drop(table);
            let guard = LockGuard { owner: self, locks };
            locks = required();
            if locks == guard.locks {
                return guard;
            }
        }
    }

    pub(super) fn try_acquire(&self, locks: LockSet) -> Option<LockGuard<'_>> {
        let mut table = lock(&self.table);
        if table.is_blocked(&locks) {
            return None;
        }
        table.grant(&locks);
        Some(LockGuard { owner: self, locks })
    }

    /// Starts to record which resources are locked, beginning with those that are locked now.
    pub(super) fn start_recording(&self) {
        let mut table = lock(&self.table);
        table.recorded = Some(table.held.iter().flat_map(|held| held.0.keys().cloned()).collect());
    }

    pub(super) fn finish_recording(&self) -> BTreeSet<ResourceKey> {
        lock(&self.table).recorded.take().unwrap_or_default()
    }

    /// Returns the number of actions that wait for a lock.
    #[cfg(test)]
    pub(super) fn waiting(&self) -> usize {
        lock(&self.table).waiting
    }
}
