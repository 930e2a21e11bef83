//! How a deployment's controller reaches the two playgrounds and moves their names.

use std::time::Duration;

use mysql::Conn;
use node_api::blue_green::Side;
use node_api::replication::{SourceConnection, SourceTls};
use node_mysql_client::{ConnectionBuilder, TlsPolicy};
use node_setup::blue_green::{DeploymentPlatform, IO_TIMEOUT};
use node_setup::sql::SqlError;

use super::Deployment;
use crate::cluster_registry::ClusterRegistry;
use crate::commands::{fetch_resumed_status, fetch_status, send_request_within};
use crate::control::{ControlRequest, ControlResponse};
use crate::data_dir::{DataDir, DataDirError};
use crate::error_chain;
use crate::status::{Credentials, ProcessState};

/// A supervisor that does not answer within this time finds the new names when it next polls them.
const NOTIFICATION_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) struct LocalClusters(pub(super) Deployment);

impl DeploymentPlatform for LocalClusters {
    fn connect(&mut self, side: Side) -> Result<Conn, SqlError> {
        connect_to_writer(self.0.dir(side))
    }

    fn blue_source(&mut self) -> Result<SourceConnection, String> {
        // A snapshot of blue that is restored after the switchover looks like a new green, but must not follow blue.
        let deployments = Deployment::list(&self.0.green).map_err(|error| error_chain(&error))?;
        if !deployments.iter().any(|it| it.id == self.0.id && !it.has_moved_endpoints) {
            return Err("green no longer follows blue".to_owned());
        }
        let status = fetch_status(&self.0.blue).map_err(|error| format!("blue: {}", error_chain(&error)))?;
        let endpoint = status.cluster.ok_or("blue has no cluster endpoint")?;
        let (Credentials { user, password, .. }, tls) = (status.credentials, SourceTls::Required);
        Ok(SourceConnection { host: endpoint.host, port: endpoint.port, user, password, tls, ca: None })
    }

    fn move_endpoints(&mut self) -> Result<bool, String> {
        let Deployment { id, blue, green, .. } = &self.0;
        let is_taken = |name: &str| green.member(name).has_metadata_file();
        let moved = ClusterRegistry::update(green, |registry| {
            if registry.deployments.iter().any(|it| it.id == *id && !it.has_moved_endpoints) {
                // The administrator's password is in a file, so a change of blue's has not been replicated.
                green.copy_password_from(blue)?;
            }
            move_names(registry, id, is_taken);
            Ok::<_, DataDirError>(registry.identity(blue).is_some_and(|it| it.hosts.is_empty()))
        });
        let exchanges_addresses = moved.map_err(|error| error_chain(&error))?;
        if exchanges_addresses {
            // Green can listen on blue's former addresses only after blue has released them, so it answers for both.
            let _ = request_rename(blue);
        }
        request_rename(green)
    }
}

/// Connects to a cluster's current writer as the administrator.
pub(super) fn connect_to_writer(layout: &DataDir) -> Result<Conn, SqlError> {
    let failed = |error| SqlError::Connection(error_chain(&error));
    let no_writer = || SqlError::Connection("the cluster has no writer".to_owned());
    let status = fetch_resumed_status(layout).map_err(failed)?;
    let writer = status.writer().filter(|it| it.state == ProcessState::Ready).ok_or_else(no_writer)?;
    let connection = ConnectionBuilder::tcp(&writer.host, writer.port, TlsPolicy::Required)
        .login(&status.credentials.user, &status.credentials.password)
        .background_task("blue-green")
        .io_timeout(IO_TIMEOUT)
        .init_statements(&["SET NAMES utf8mb4, autocommit = 1, max_execution_time = 0"])
        .connect()?;
    // An address moves to the other cluster only after its instance has exited.
    let is_unchanged = fetch_status(layout).map_err(failed)?.writer() == Some(writer);
    is_unchanged.then_some(connection).ok_or_else(no_writer)
}

/// Makes a cluster take its names from the registry now, and returns whether it has them.
pub(super) fn request_rename(cluster: &DataDir) -> Result<bool, String> {
    match send_request_within(cluster, &ControlRequest::FollowRegistry, NOTIFICATION_TIMEOUT) {
        Ok(ControlResponse::Renamed { is_done }) => Ok(is_done),
        Ok(_) => Err("unexpected response to the rename request".to_owned()),
        Err(error) => Err(error_chain(&error)),
    }
}

/// Gives green the name of blue, and blue the first unused name of an old cluster. A repetition changes nothing.
fn move_names(registry: &mut ClusterRegistry, id: &str, is_taken: impl Fn(&str) -> bool) {
    let Some(entry) = registry.deployments.iter_mut().find(|it| it.id == id && !it.has_moved_endpoints)
    else {
        return;
    };
    let Some(mut green) = registry.clusters.remove(&entry.green) else { return };
    entry.has_moved_endpoints = true;
    let entry = entry.clone();
    let is_free = |suffix: &String| {
        let name = format!("{}{suffix}", green.base_name);
        !is_taken(&name) && registry.clusters.values().all(|other| other.name() != name)
    };
    let mut suffixes = (1_u32..).map(|number| format!("{}-old{number}", entry.public_suffix));
    let old_suffix = suffixes.find(is_free).expect("an unbounded range contains an unused number");
    if let Some(blue) = registry.clusters.get_mut(&entry.blue) {
        blue.set_suffix(&old_suffix);
        if blue.hosts.is_empty() {
            blue.addresses.iter_mut().zip(&mut green.addresses).for_each(|(a, b)| std::mem::swap(a, b));
            std::mem::swap(&mut blue.address_block, &mut green.address_block);
        }
    }
    green.set_suffix(&entry.public_suffix);
    registry.clusters.insert(entry.green.clone(), green);
    if registry.default_key() == entry.blue {
        registry.successor = Some(entry.green);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_registry::{ClusterIdentity, DeploymentEntry, OWN_CLUSTER};
    use crate::ports::loopback;

    #[test]
    fn names_and_addresses_move_once() {
        let identity = |suffix: &str, port| ClusterIdentity {
            base_name: "shop".into(),
            suffix: suffix.into(),
            addresses: vec![loopback(port)],
            address_block: port,
            hosts: Vec::new(),
        };
        let clusters =
            |all: [(&str, &str, u16); 3]| all.map(|it| (it.0.to_owned(), identity(it.1, it.2))).into();
        let mut registry = ClusterRegistry {
            clusters: clusters([(OWN_CLUSTER, "-old1", 1), ("a", "", 2), ("b", "-green-abc123", 3)]),
            successor: Some("a".into()),
            deployments: vec![DeploymentEntry {
                id: "id".into(),
                blue: "a".into(),
                green: "b".into(),
                public_suffix: String::new(),
                has_moved_endpoints: false,
            }],
        };
        for _ in 0..2 {
            move_names(&mut registry, "id", |name| name == "shop-old2");
            assert_eq!(
                registry.clusters,
                clusters([(OWN_CLUSTER, "-old1", 1), ("a", "-old3", 3), ("b", "", 2)])
            );
            assert_eq!(registry.default_key(), "b");
        }
    }
}
