//! What `status` shows: the JSON that programs rely on, and tables for people.

use std::collections::BTreeMap;
use std::fmt::Write;

pub(crate) use console::view::State as ProcessState;
use crds::cluster::Mode;
use crds::node_api::{Role, StoreStatus};
use serde::{Deserialize, Serialize};

use crate::links::CutKind;

/// A playground at one moment. The shape is relied on by others: fields are only ever added.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) mode: Mode,
    /// Cluster endpoint; none in multi-master mode.
    pub(crate) cluster: Option<Address>,
    /// Reader endpoint; none in multi-master mode.
    pub(crate) reader: Option<Address>,
    pub(crate) credentials: Credentials,
    pub(crate) instances: Vec<InstanceReport>,
    pub(crate) storage: Vec<StorageReport>,
    /// Where the console is, with the key that opens it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) console: Option<String>,
    /// Directions of the network that are cut; none if it cannot be cut (`up` without `--cuttable`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cuts: Option<Vec<CutReport>>,
    /// What the hosts file is to say; with `up --domain`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) hosts: Vec<Host>,
    /// Endpoints that lead to some instances, by their own names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) customs: Vec<Host>,
    /// What records its history, if the manifest asks for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) archive: Option<ArchiveReport>,
    /// Parameters and container options that have no effect, each with a warning.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) ineffective_parameters: BTreeMap<String, String>,
}

/// All times are in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ArchiveReport {
    pub(crate) name: String,
    pub(crate) state: ProcessState,
    pub(crate) http: u16,
    pub(crate) pid: Option<u32>,
    /// The first moment to which the cluster can go back, and the last one.
    pub(crate) earliest_restorable_time: Option<u64>,
    pub(crate) latest_restorable_time: Option<u64>,
    /// From when to when every moment can be reached: more than one where something is missing in between.
    #[serde(default)]
    pub(crate) restorable: Vec<(u64, u64)>,
    /// What is not as it should be, in a sentence.
    pub(crate) trouble: Option<String>,
    /// How the copy in a store is doing, if the manifest asks for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) store: Option<StoreStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
}

/// The name of an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Host {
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
    /// Port of its HTTP interface, on the same host.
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
}

/// A direction that is cut: what one member sends does not reach the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CutReport {
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) kind: CutKind,
}

impl Report {
    pub(crate) fn is_ready(&self) -> bool {
        let writes = |instance: &InstanceReport| instance.role == Role::Writer;
        let writer =
            self.mode == Mode::MultiMaster || self.instances.is_empty() || self.instances.iter().any(writes);
        writer && self.unready().is_empty()
    }

    pub(crate) fn unready(&self) -> Vec<(String, ProcessState)> {
        let storage = self.storage.iter().map(|node| (node.name.clone(), node.state));
        let instances = self.instances.iter().map(|instance| (instance.name.clone(), instance.state));
        storage.chain(instances).filter(|(_, state)| *state != ProcessState::Ready).collect()
    }

    /// The endpoints, each with a line to paste into a shell, followed by the warnings about parameters.
    pub(crate) fn endpoints(&self) -> String {
        let mut rows = vec![["ENDPOINT", "ADDRESS", "CONNECT"].map(str::to_owned)];
        let mut add = |name: String, host: &str, port: u16| {
            rows.push([name, format!("{host}:{port}"), self.mysql_line(host, port)]);
        };
        if let Some(Address { host, port }) = &self.cluster {
            add("cluster (writer)".into(), host, *port);
        }
        if let Some(Address { host, port }) = &self.reader {
            add("reader (replicas)".into(), host, *port);
        }
        for instance in &self.instances {
            add(format!("{} ({})", instance.name, word(&instance.role)), &instance.host, instance.port);
        }
        let warnings: String =
            self.ineffective_parameters.values().map(|warning| format!("Warning: {warning}.\n")).collect();
        format!("{}{}{warnings}", table(&rows), if warnings.is_empty() { "" } else { "\n" })
    }

    pub(crate) fn table(&self) -> String {
        let mut rows = vec![["NAME", "ROLE", "STATE", "PID", "HTTP"].map(str::to_owned)];
        let pid_text = |pid: Option<u32>| pid.map_or_else(|| "-".to_owned(), |pid| pid.to_string());
        for one in &self.instances {
            let http = format!("http://{}:{}", one.host, one.http);
            rows.push([one.name.clone(), word(&one.role), word(&one.state), pid_text(one.pid), http]);
        }
        for one in &self.storage {
            let role = format!("storage, {}", one.zone);
            rows.push([one.name.clone(), role, word(&one.state), pid_text(one.pid), "-".into()]);
        }
        let mut trouble = String::new();
        if let Some(one) = &self.archive {
            let http = format!("http://127.0.0.1:{}", one.http);
            rows.push([one.name.clone(), "archive".into(), word(&one.state), pid_text(one.pid), http]);
            let store = one.store.as_ref().and_then(|store| store.trouble.as_ref());
            trouble = one.trouble.iter().chain(store).map(|text| format!("{}: {text}\n", one.name)).collect();
        }
        format!("{}\n{}{}{}", self.endpoints(), table(&rows), trouble, self.cut_table())
    }

    fn cut_table(&self) -> String {
        let cuts = self.cuts.as_deref().unwrap_or_default();
        if cuts.is_empty() {
            return String::new();
        }
        let mut rows = vec![["LOST ON THE WAY FROM", "TO", "KIND"].map(str::to_owned)];
        rows.extend(cuts.iter().map(|cut| [cut.from.clone(), cut.to.clone(), word(&cut.kind)]));
        format!("\n{}", table(&rows))
    }

    /// With `up --domain`: the lines for the hosts file, and what AWS's drivers are to be told.
    pub(crate) fn names(&self) -> Option<String> {
        let instance = self.instances.first()?;
        let pattern = self.name_of(&instance.host)?.replacen(&instance.name, "?", 1);
        let mut text = String::from("For /etc/hosts, so that the names are known:\n\n");
        for Host { address, name } in &self.hosts {
            writeln!(text, "{address}  {name}").expect("writing to a string cannot fail");
        }
        if let Some(Address { host, port }) = &self.cluster {
            let (name, database) = (self.name_of(host)?, &self.credentials.database);
            let url = format!("jdbc:aws-wrapper:mysql://{name}:{port}/{database}");
            let pattern = format!("clusterInstanceHostPattern={pattern}:{port}");
            write!(text, "\nFor AWS's drivers: {url}?wrapperDialect=aurora-mysql&{pattern}\n")
                .expect("writing to a string cannot fail");
        }
        Some(text)
    }

    fn name_of(&self, address: &str) -> Option<&str> {
        self.hosts.iter().find(|host| host.address == address).map(|host| host.name.as_str())
    }

    fn mysql_line(&self, host: &str, port: u16) -> String {
        let host = self.name_of(host).unwrap_or(host);
        let Credentials { user, password, database } = &self.credentials;
        let [user, password] = [user, password].map(|word| for_shell(word));
        format!("MYSQL_PWD={password} mysql -h {host} -P {port} -u {user} {database}")
    }
}

/// A word that a shell takes as it is.
pub(crate) fn for_shell(word: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.,:+@%/=".contains(&byte);
    match !word.is_empty() && word.bytes().all(plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// A state, a role or a kind as the JSON has it.
fn word(of: &impl Serialize) -> String {
    let json = serde_json::to_value(of).expect("a plain enum serialises");
    json.as_str().expect("to a word").to_owned()
}

/// Columns as wide as their widest cell; the last one is not padded.
pub(crate) fn table<const COLUMNS: usize>(rows: &[[String; COLUMNS]]) -> String {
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
mod tests {
    use super::*;

    fn report() -> Report {
        let address = |port| Some(Address { host: "127.0.0.1".into(), port });
        Report {
            mode: Mode::SingleMaster,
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
            }],
            console: None,
            cuts: None,
            hosts: Vec::new(),
            customs: Vec::new(),
            archive: None,
            ineffective_parameters: BTreeMap::new(),
        }
    }

    #[test]
    fn json_is_the_shape_that_programs_rely_on() {
        let json = serde_json::to_string(&report()).expect("it serialises");
        assert_eq!(
            json,
            r#"{"mode":"SingleMaster","cluster":{"host":"127.0.0.1","port":3306},"reader":{"host":"127.0.0.1","port":3307},"credentials":{"user":"admin","password":"x","database":"app"},"instances":[{"name":"shop-0","role":"writer","state":"ready","host":"127.0.0.1","port":3308,"http":20001,"pid":7,"zone":"zone-1","tier":1}],"storage":[{"name":"shop-storage-0","zone":"zone-1","state":"dead","pid":null}]}"#
        );
    }

    #[test]
    fn cuts_are_shown_where_the_network_can_be_cut() {
        let cut = CutReport { from: "shop-0".into(), to: "shop-storage-0".into(), kind: CutKind::Silent };
        let report = Report { cuts: Some(vec![cut]), ..report() };
        let json = serde_json::to_string(&report).expect("it serialises");
        assert!(
            json.ends_with(r#","cuts":[{"from":"shop-0","to":"shop-storage-0","kind":"silent"}]}"#),
            "{json}"
        );
        assert!(report.table().contains("LOST ON THE WAY FROM  TO              KIND"), "{}", report.table());
    }

    #[test]
    fn every_endpoint_has_a_line_to_paste() {
        let text = report().endpoints();
        assert!(text.contains("MYSQL_PWD=x mysql -h 127.0.0.1 -P 3306 -u admin app"), "{text}");
        assert_eq!(text.lines().count(), 4);
        let mut report = report();
        report.credentials.password = "a$b'c".into();
        let text = report.endpoints();
        assert!(text.contains(r"MYSQL_PWD='a$b'\''c' mysql"), "{text}");
    }

    #[test]
    fn names_are_shown_with_their_addresses_and_used_to_connect() {
        let host = |address: &str, name: &str| Host { address: address.into(), name: name.into() };
        let mut report = report();
        report.cluster = Some(Address { host: "127.1.0.1".into(), port: 3306 });
        report.instances[0].host = "127.1.0.3".into();
        assert_eq!(report.names(), None);
        report.hosts = vec![host("127.1.0.1", "shop.cluster-a.test"), host("127.1.0.3", "shop-0.a.test")];
        let text = report.names().expect("names");
        assert!(text.contains("127.1.0.3  shop-0.a.test\n"), "{text}");
        let url = "mysql://shop.cluster-a.test:3306/app?wrapperDialect=aurora-mysql&clusterInstanceHostPattern=?.a.test:3306";
        assert!(text.contains(url), "{text}");
        assert!(report.endpoints().contains("mysql -h shop-0.a.test -P 3308"), "{}", report.endpoints());
    }

    #[test]
    fn one_dead_storage_node_means_not_ready_and_is_named() {
        assert!(!report().is_ready());
        assert_eq!(report().unready(), [("shop-storage-0".to_owned(), ProcessState::Dead)]);
    }
}
