//! The output of `status`: stable JSON for scripts and tables for users.

mod health;

use std::collections::BTreeMap;
use std::fmt::Write;

pub(crate) use console::cluster_view::NodeState as ProcessState;
use console::health::Health;
use crds::auto_pause::AutoPauseStage;
use crds::cluster::ClusterMode;
use crds::target_time::format_unix_ms;
use node_api::replication::ReplicationStatus;
use node_api::{Fault, ObjectStoreStatus, Role};
use serde::{Deserialize, Serialize};

pub(crate) use self::health::auto_pause_health;
use crate::fault_proxy::PartitionKind;

/// The status of a playground. Scripts rely on its JSON format, so fields may only be added.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct StatusReport {
    pub(crate) mode: ClusterMode,
    /// Cluster endpoint; none in multi-master mode.
    pub(crate) cluster: Option<EndpointAddress>,
    /// Reader endpoint; none in multi-master mode.
    pub(crate) reader: Option<EndpointAddress>,
    pub(crate) credentials: Credentials,
    /// The password of each account in `spec.users`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) users: BTreeMap<String, String>,
    /// Whether the manifest's databases, users or init SQL are still being applied.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) applying_setup: bool,
    pub(crate) instances: Vec<InstanceReport>,
    pub(crate) storage: Vec<StorageReport>,
    /// URL of the console, including its access key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) console: Option<String>,
    /// The one-way links between nodes that a network partition blocks. `None` without `up --partitionable`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "cuts")]
    pub(crate) partitions: Option<Vec<PartitionReport>>,
    /// The faults that `break` has started, by the name of their node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) faults: BTreeMap<String, Fault>,
    /// Entries for the hosts file, with `up --domain`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) hosts: Vec<HostEntry>,
    /// The custom endpoints of the manifest, and then those of the RDS API.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "customs")]
    pub(crate) custom_endpoints: Vec<CustomEndpointReport>,
    /// Status of the archive process, if the manifest enables it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) archive: Option<ArchiveReport>,
    /// Parameters and container options that have no effect, each with a warning.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) ineffective_parameters: BTreeMap<String, String>,
    /// A message for each table that needs repair.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) table_warnings: Vec<String>,
    /// The instances that the endpoints route to; none in multi-master mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) targets: Option<EndpointTargets>,
    /// The state of auto-pause, if it is enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) auto_pause: Option<AutoPauseReport>,
    /// The state of inbound replication, if the writer has a source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replication: Option<ReplicationStatus>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AutoPauseReport {
    pub(crate) stage: AutoPauseStage,
    /// The idle time before a pause. `None` while the cluster resumes because auto-pause was disabled.
    pub(crate) after_seconds: Option<u64>,
}

/// The instances that receive new connections to each endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EndpointTargets {
    pub(crate) cluster: Vec<String>,
    pub(crate) reader: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CustomEndpointReport {
    pub(crate) name: String,
    /// The IP address.
    pub(crate) address: String,
    #[serde(default)]
    pub(crate) port: u16,
    /// The instances that receive new connections.
    #[serde(default)]
    pub(crate) targets: Vec<String>,
}

/// The JSON output of `status`.
#[derive(Serialize)]
pub(crate) struct StatusWithHealth<'a> {
    #[serde(flatten)]
    report: &'a StatusReport,
    health: Health,
}

/// Status of the archive process. All times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ArchiveReport {
    pub(crate) name: String,
    pub(crate) state: ProcessState,
    pub(crate) http: u16,
    pub(crate) pid: Option<u32>,
    /// The start of the restorable time range.
    pub(crate) earliest_restorable_time: Option<u64>,
    pub(crate) latest_restorable_time: Option<u64>,
    /// The restorable time ranges. There is more than one if the archive has gaps.
    #[serde(default)]
    pub(crate) restorable: Vec<(u64, u64)>,
    /// A description of the current problem, if any.
    #[serde(rename = "trouble")]
    pub(crate) last_error: Option<String>,
    /// Status of the backup in the object store, if the manifest configures one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) store: Option<ObjectStoreStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EndpointAddress {
    pub(crate) host: String,
    pub(crate) port: u16,
}

/// An IP address and its DNS name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HostEntry {
    pub(crate) address: String,
    pub(crate) name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credentials {
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) database: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct InstanceReport {
    pub(crate) name: String,
    pub(crate) role: Role,
    pub(crate) state: ProcessState,
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The instance's HTTP port, on the same host.
    pub(crate) http: u16,
    pub(crate) pid: Option<u32>,
    #[serde(default)]
    pub(crate) zone: String,
    /// Promotion tier.
    #[serde(default)]
    pub(crate) tier: u8,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct StorageReport {
    pub(crate) name: String,
    pub(crate) zone: String,
    pub(crate) state: ProcessState,
    pub(crate) pid: Option<u32>,
    /// The storage node's HTTP port, on 127.0.0.1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) http: Option<u16>,
    /// The reason why the node rejects writes, such as a full disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) write_error: Option<String>,
}

/// One direction of a network partition: traffic from `from` does not reach `to`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PartitionReport {
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) kind: PartitionKind,
}

impl StatusReport {
    pub(crate) fn with_health(&self) -> StatusWithHealth<'_> {
        StatusWithHealth { report: self, health: self.health() }
    }

    /// Returns the writer of a single-master cluster, if it has one.
    pub(crate) fn writer(&self) -> Option<&InstanceReport> {
        self.instances
            .iter()
            .find(|instance| self.mode == ClusterMode::SingleMaster && instance.role == Role::Writer)
    }

    pub(crate) fn ready_instances(&self) -> impl Iterator<Item = &InstanceReport> {
        self.instances.iter().filter(|instance| instance.state == ProcessState::Ready)
    }

    /// Returns the previous writer, while a simulated DNS delay keeps the cluster endpoint on it.
    pub(crate) fn stale_cluster_target(&self) -> Option<&str> {
        let target = self.targets.as_ref()?.cluster.first()?;
        self.writer().is_none_or(|writer| writer.name != *target).then_some(target)
    }

    /// Returns whether the cluster is pausing, paused or resuming.
    pub(crate) fn is_auto_paused(&self) -> bool {
        self.auto_pause.is_some_and(|auto_pause| auto_pause.stage != AutoPauseStage::Active)
    }

    pub(crate) fn is_ready(&self) -> bool {
        if self.auto_pause.is_some_and(|auto_pause| auto_pause.stage == AutoPauseStage::Paused) {
            return self.ready_storage_nodes() == self.storage.len();
        }
        let writes = |instance: &InstanceReport| instance.role == Role::Writer;
        let writer = self.mode == ClusterMode::MultiMaster
            || self.instances.is_empty()
            || self.instances.iter().any(writes);
        writer && !self.applying_setup && self.unready_processes().is_empty()
    }

    pub(crate) fn unready_processes(&self) -> Vec<(String, ProcessState)> {
        let storage = self.storage.iter().map(|node| (node.name.clone(), node.state));
        let instances = self.instances.iter().map(|instance| (instance.name.clone(), instance.state));
        storage.chain(instances).filter(|(_, state)| *state != ProcessState::Ready).collect()
    }

    /// Formats the endpoints, each with a `mysql` command to paste, followed by the users and warnings.
    pub(crate) fn format_endpoints(&self) -> String {
        let mut rows = vec![["ENDPOINT", "ADDRESS", "TARGET", "CONNECT"].map(str::to_owned)];
        let mut add = |name: &str, host: &str, port: u16, target: String| {
            rows.push([name.to_owned(), format!("{host}:{port}"), target, self.mysql_command(host, port)]);
        };
        // A supervisor of an earlier release reports no targets.
        let targets = self.targets.as_ref().map(|targets| [&targets.cluster, &targets.reader]);
        let targets =
            targets.map_or(["-", "-"].map(str::to_owned), |both| both.map(|names| join_names(names)));
        for ((name, address), target) in
            [("cluster", &self.cluster), ("reader", &self.reader)].into_iter().zip(targets)
        {
            if let Some(EndpointAddress { host, port }) = address {
                add(name, host, *port, target);
            }
        }
        for InstanceReport { name, host, port, .. } in &self.instances {
            add(name, host, *port, name.clone());
        }
        for CustomEndpointReport { name, address, port, targets } in &self.custom_endpoints {
            add(name, address, *port, join_names(targets));
        }
        let users = self
            .users
            .iter()
            .map(|(name, password)| format!("The password of {name} is {}\n", shell_quote(password)));
        let warnings = self.ineffective_parameters.values().map(|warning| format!("Warning: {warning}.\n"));
        let tables = self.table_warnings.iter().map(|warning| format!("Warning: {warning}\n"));
        let notes: String = users.chain(warnings).chain(tables).collect();
        format!("{}{}{notes}", format_columns(&rows), if notes.is_empty() { "" } else { "\n" })
    }

    pub(crate) fn format_table(&self) -> String {
        let mut rows = vec![["NAME", "ROLE", "STATE", "PID", "HTTP"].map(str::to_owned)];
        let pid_text = |pid: Option<u32>| pid.map_or_else(|| "-".to_owned(), |pid| pid.to_string());
        for one in &self.instances {
            let http = format!("http://{}:{}", one.host, one.http);
            rows.push([
                one.name.clone(),
                serialized_name(&one.role),
                serialized_name(&one.state),
                pid_text(one.pid),
                http,
            ]);
        }
        for one in &self.storage {
            let role = format!("storage, {}", one.zone);
            let http = one.http.map_or_else(|| "-".to_owned(), |port| format!("http://127.0.0.1:{port}"));
            rows.push([one.name.clone(), role, serialized_name(&one.state), pid_text(one.pid), http]);
        }
        let mut errors = String::new();
        if let Some(one) = &self.archive {
            let http = format!("http://127.0.0.1:{}", one.http);
            rows.push([
                one.name.clone(),
                "archive".into(),
                serialized_name(&one.state),
                pid_text(one.pid),
                http,
            ]);
            let store = one.store.as_ref().and_then(|store| store.trouble.as_ref());
            errors =
                one.last_error.iter().chain(store).map(|text| format!("{}: {text}\n", one.name)).collect();
        }
        let replication = self.replication.iter().map(|status| format!("\nInbound {status}"));
        format!(
            "{}{}\n\n{}\n{}{}{}{}",
            self.health(),
            replication.collect::<String>(),
            self.format_endpoints(),
            format_columns(&rows),
            errors,
            self.format_faults(),
            self.format_partitions()
        )
    }

    fn format_faults(&self) -> String {
        let mut rows = vec![["FAULT", "NODE", "UNTIL"].map(str::to_owned)];
        rows.extend(
            self.faults
                .iter()
                .map(|(name, fault)| [fault.kind.to_string(), name.clone(), format_unix_ms(fault.until)]),
        );
        if self.faults.is_empty() { String::new() } else { format!("\n{}", format_columns(&rows)) }
    }

    fn format_partitions(&self) -> String {
        let partitions = self.partitions.as_deref().unwrap_or_default();
        if partitions.is_empty() {
            return String::new();
        }
        let mut rows = vec![["TRAFFIC BLOCKED FROM", "TO", "KIND"].map(str::to_owned)];
        rows.extend(
            partitions.iter().map(|one| [one.from.clone(), one.to.clone(), serialized_name(&one.kind)]),
        );
        format!("\n{}", format_columns(&rows))
    }

    /// With `up --domain`, formats the lines for the hosts file and the URL for the AWS JDBC driver.
    pub(crate) fn format_dns_instructions(&self) -> Option<String> {
        let instance = self.instances.first()?;
        let pattern = self.dns_name_for(&instance.host)?.replacen(&instance.name, "?", 1);
        let mut text = String::from("Add these lines to /etc/hosts:\n\n");
        for HostEntry { address, name } in &self.hosts {
            writeln!(text, "{address}  {name}").expect("writing to a string cannot fail");
        }
        if let Some(EndpointAddress { host, port }) = &self.cluster {
            let (name, database) = (self.dns_name_for(host)?, &self.credentials.database);
            let url = format!("jdbc:aws-wrapper:mysql://{name}:{port}/{database}");
            let pattern = format!("clusterInstanceHostPattern={pattern}:{port}");
            write!(text, "\nURL for the AWS JDBC driver: {url}?wrapperDialect=aurora-mysql&{pattern}\n")
                .expect("writing to a string cannot fail");
        }
        Some(text)
    }

    fn dns_name_for(&self, address: &str) -> Option<&str> {
        self.hosts.iter().find(|host| host.address == address).map(|host| host.name.as_str())
    }

    fn mysql_command(&self, host: &str, port: u16) -> String {
        let host = self.dns_name_for(host).unwrap_or(host);
        let Credentials { user, password, database } = &self.credentials;
        let [user, password] = [user, password].map(|text| shell_quote(text));
        format!("MYSQL_PWD={password} mysql -h {host} -P {port} -u {user} {database}")
    }
}

/// Formats a list of names for a message or a table.
pub(crate) fn join_names(names: &[String]) -> String {
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

/// Quotes a string for a POSIX shell, if necessary.
pub(crate) fn shell_quote(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.,:+@%/=".contains(&byte);
    match !text.is_empty() && text.bytes().all(plain) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

/// Returns the name of an enum variant as it appears in the JSON output.
fn serialized_name(value: &impl Serialize) -> String {
    let json = serde_json::to_value(value).expect("a plain enum serialises");
    json.as_str().expect("a unit variant serializes to a string").to_owned()
}

/// Aligns rows in columns as wide as their widest cell. The last column is not padded.
pub(crate) fn format_columns<const COLUMNS: usize>(rows: &[[String; COLUMNS]]) -> String {
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..COLUMNS).map(width).collect();
    let mut text = String::new();
    for row in rows {
        let mut line = String::new();
        for (cell, width) in row.iter().zip(&widths) {
            write!(line, "{cell:width$}  ").expect("writing to a string cannot fail");
        }
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn report() -> StatusReport {
        let address = |port| Some(EndpointAddress { host: "127.0.0.1".into(), port });
        StatusReport {
            mode: ClusterMode::SingleMaster,
            cluster: address(3306),
            reader: address(3307),
            credentials: Credentials { user: "admin".into(), password: "x".into(), database: "app".into() },
            instances: vec![InstanceReport {
                name: "shop-0".into(),
                role: Role::Writer,
                state: ProcessState::Ready,
                host: "127.0.0.1".into(),
                port: 3308,
                http: 20_001,
                pid: Some(7),
                zone: "zone-1".into(),
                tier: 1,
            }],
            storage: vec![StorageReport {
                name: "shop-storage-0".into(),
                zone: "zone-1".into(),
                state: ProcessState::Dead,
                pid: None,
                http: None,
                write_error: None,
            }],
            console: None,
            users: BTreeMap::new(),
            applying_setup: false,
            partitions: None,
            faults: BTreeMap::new(),
            hosts: Vec::new(),
            custom_endpoints: Vec::new(),
            archive: None,
            ineffective_parameters: BTreeMap::new(),
            table_warnings: Vec::new(),
            targets: None,
            auto_pause: None,
            replication: None,
        }
    }

    /// Returns the status of the default cluster, with shop-0 as the writer.
    pub(crate) fn healthy_report() -> StatusReport {
        let base = report();
        let zone = |number: u16| format!("zone-{}", number % 3 + 1);
        let instance = |number| InstanceReport {
            name: format!("shop-{number}"),
            role: if number == 0 { Role::Writer } else { Role::Reader },
            port: 3308 + number,
            zone: zone(number),
            ..base.instances[0].clone()
        };
        let node = |number| StorageReport {
            name: format!("shop-storage-{number}"),
            zone: zone(number),
            state: ProcessState::Ready,
            ..base.storage[0].clone()
        };
        let targets = EndpointTargets {
            cluster: vec!["shop-0".into()],
            reader: vec!["shop-1".into(), "shop-2".into()],
        };
        StatusReport {
            instances: (0..3).map(instance).collect(),
            storage: (0..6).map(node).collect(),
            targets: Some(targets),
            ..report()
        }
    }

    #[test]
    fn first_line_says_whether_the_cluster_accepts_writes() {
        let first_line = |change: fn(&mut StatusReport)| {
            let mut report = healthy_report();
            change(&mut report);
            report.format_table().lines().next().expect("there are lines").to_owned()
        };
        assert_eq!(
            first_line(|_| {}),
            "Healthy: shop-0 is the writer. 3 of 3 instances and 6 of 6 storage nodes are ready."
        );
        assert!(first_line(|report| report.storage[0].state = ProcessState::Paused).starts_with("Degraded"));
        assert_eq!(
            first_line(|report| report.storage[..3]
                .iter_mut()
                .for_each(|node| node.state = ProcessState::Dead)),
            "Unavailable: writes fail because 3 of 6 storage nodes are ready, and the write quorum needs 4."
        );
        assert_eq!(
            first_line(|report| report
                .storage
                .iter_mut()
                .for_each(|node| node.write_error = Some("disk full".into()))),
            "Unavailable: 6 storage nodes reject writes: disk full."
        );
        assert_eq!(
            first_line(|report| report.storage.iter_mut().for_each(|node| {
                (node.state, node.write_error) = (ProcessState::Starting, Some("disk full".into()));
            })),
            "Unavailable: writes fail because 0 of 6 storage nodes are ready, and the write quorum needs 4: disk full."
        );
        assert!(first_line(|report| report.instances[0].state = ProcessState::Paused).contains("no writer"));
        let stale =
            first_line(|report| report.targets.as_mut().expect("set").cluster = vec!["shop-2".into()]);
        assert!(stale.starts_with("Unavailable") && stale.contains("still points to shop-2"), "{stale}");
    }

    #[test]
    fn paused_cluster_is_as_healthy_as_its_storage() {
        let mut report = healthy_report();
        report.auto_pause = Some(AutoPauseReport { stage: AutoPauseStage::Paused, after_seconds: Some(300) });
        report.instances.iter_mut().for_each(|one| one.state = ProcessState::Stopped);
        assert!(report.is_ready() && report.format_table().starts_with("Healthy: the cluster is paused"));
        report.storage[0].state = ProcessState::Dead;
        assert!(!report.is_ready() && report.format_table().starts_with("Degraded: the cluster is paused"));
    }

    #[test]
    fn json_format_is_stable() {
        let json = serde_json::to_string(&report()).expect("it serialises");
        assert_eq!(
            json,
            r#"{"mode":"SingleMaster","cluster":{"host":"127.0.0.1","port":3306},"reader":{"host":"127.0.0.1","port":3307},"credentials":{"user":"admin","password":"x","database":"app"},"instances":[{"name":"shop-0","role":"writer","state":"ready","host":"127.0.0.1","port":3308,"http":20001,"pid":7,"zone":"zone-1","tier":1}],"storage":[{"name":"shop-storage-0","zone":"zone-1","state":"dead","pid":null}]}"#
        );
    }

    #[test]
    fn partitions_are_shown_in_a_partitionable_playground() {
        let cut = PartitionReport {
            from: "shop-0".into(),
            to: "shop-storage-0".into(),
            kind: PartitionKind::Silent,
        };
        let report = StatusReport { partitions: Some(vec![cut]), ..report() };
        let json = serde_json::to_string(&report).expect("it serialises");
        assert!(
            json.ends_with(r#","cuts":[{"from":"shop-0","to":"shop-storage-0","kind":"silent"}]}"#),
            "{json}"
        );
        assert!(
            report.format_table().contains("TRAFFIC BLOCKED FROM  TO              KIND"),
            "{}",
            report.format_table()
        );
    }

    #[test]
    fn every_endpoint_has_a_mysql_command() {
        let text = report().format_endpoints();
        assert!(text.contains("MYSQL_PWD=x mysql -h 127.0.0.1 -P 3306 -u admin app"), "{text}");
        assert_eq!(text.lines().count(), 4);
        let mut report = report();
        report.credentials.password = "a$b'c".into();
        let text = report.format_endpoints();
        assert!(text.contains(r"MYSQL_PWD='a$b'\''c' mysql"), "{text}");
    }

    #[test]
    fn dns_names_are_listed_and_used_in_mysql_commands() {
        let host = |address: &str, name: &str| HostEntry { address: address.into(), name: name.into() };
        let mut report = report();
        report.cluster = Some(EndpointAddress { host: "127.1.0.1".into(), port: 3306 });
        report.instances[0].host = "127.1.0.3".into();
        assert_eq!(report.format_dns_instructions(), None);
        report.hosts = vec![host("127.1.0.1", "shop.cluster-a.test"), host("127.1.0.3", "shop-0.a.test")];
        let text = report.format_dns_instructions().expect("names");
        assert!(text.contains("127.1.0.3  shop-0.a.test\n"), "{text}");
        let url = "mysql://shop.cluster-a.test:3306/app?wrapperDialect=aurora-mysql&clusterInstanceHostPattern=?.a.test:3306";
        assert!(text.contains(url), "{text}");
        assert!(
            report.format_endpoints().contains("mysql -h shop-0.a.test -P 3308"),
            "{}",
            report.format_endpoints()
        );
    }

    #[test]
    fn dead_storage_node_is_reported_as_unready() {
        assert!(!report().is_ready());
        assert_eq!(report().unready_processes(), [("shop-storage-0".to_owned(), ProcessState::Dead)]);
    }
}
