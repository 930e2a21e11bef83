//! An instance uses the cluster's newest settings, however old its command line is.

use std::net::SocketAddr;
use std::process::{Child, Stdio};

use mysql::Conn;
use mysql::prelude::Queryable;
use node_api::client::{ClientError, NodeClient};
use node_api::{InstanceSettings, SettingsStatus, SettingsUpdate, basic_authorization};

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, borealis_node, command_line, instance, members,
    name_of, poll, port_of, query_value, run,
};

const SETTINGS_QUERY: &str = "SELECT CONCAT_WS(' ', @@time_zone, @@gtid_mode)";
const DEFAULT_SETTINGS: &str = "SYSTEM OFF";
/// `gtid_mode` needs a restart, and the last parameter would prevent one if it were on the command line.
const NEW_PARAMETERS: [(&str, &str); 4] =
    [("binlog_format", "ROW"), ("time_zone", "+02:00"), ("gtid_mode", "ON"), ("nonsense", "1")];

/// An instance that restarts with the same command line, as a container does.
struct Container {
    name: String,
    command: Vec<String>,
    http: SocketAddr,
    authorization: String,
    process: Option<Child>,
}

impl Container {
    /// Stops the playground's instances, and returns a container for each.
    fn replace_instances(cluster: &PlaygroundFixture) -> Vec<Container> {
        let status = cluster.status();
        let credential = |key: &str| status["credentials"][key].as_str().expect("it is text").as_bytes();
        let replace = |name: String| {
            let found = instance(&status, &name);
            let mut command = command_line(&found["pid"].to_string());
            command.retain(|word| word != "--socket-handoff");
            cluster.playground(&["kill", &name]);
            Container {
                name,
                command,
                http: ([127, 0, 0, 1], port_of(&found["http"])).into(),
                authorization: basic_authorization(credential("user"), credential("password")),
                process: None,
            }
        };
        members(&status, "instances").map(name_of).map(replace).collect()
    }

    fn start(&mut self, options: &[&str]) {
        self.kill();
        let mut command = borealis_node();
        command.env("BOREALIS_LOG", "error");
        self.process = Some(
            command.args(&self.command[1..]).args(options).stdin(Stdio::null()).spawn().expect("it starts"),
        );
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().and_then(|()| process.wait()).expect("it exits");
        }
    }

    fn send(&self, parameters: &[(&str, &str)], generation: &str) -> Result<SettingsStatus, ClientError> {
        let parameters = parameters.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let update = SettingsUpdate {
            settings: InstanceSettings { parameters, tier: 1 },
            generation: generation.parse().ok(),
            ..SettingsUpdate::default()
        };
        let client = NodeClient::new(self.http).with_timeout(DEFAULT_TIMEOUT);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(client.apply_settings(&update, &self.authorization))
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        self.kill();
    }
}

fn session_settings(session: &mut Conn) -> String {
    session.query_first(SETTINGS_QUERY).expect("it answers").expect("one row")
}

/// Waits for a writer, and returns its position in `containers`.
fn find_writer(cluster: &PlaygroundFixture, containers: &[Container]) -> usize {
    let writes = |one: &Container| {
        cluster.connect(&one.name).query_drop("CREATE TABLE IF NOT EXISTS t (n INT)").is_ok()
    };
    poll(DEFAULT_TIMEOUT, || containers.iter().position(writes)).expect("an instance is a writer")
}

fn oldest_log_file(session: &mut Conn) -> String {
    let first = || session.query_first::<mysql::Row, _>("SHOW BINARY LOGS").ok()??.get(0);
    poll(DEFAULT_TIMEOUT, first).expect("the log is on")
}

/// Sends settings to one writer, and then restarts all instances with their first options and no operator.
fn reboot_after_a_change(cluster: &PlaygroundFixture, options: &[&str], generation: &str) -> Vec<Container> {
    let mut containers = Container::replace_instances(cluster);
    containers.iter_mut().for_each(|one| one.start(options));
    for one in &containers {
        assert_eq!(session_settings(&mut cluster.connect(&one.name)), DEFAULT_SETTINGS, "{}", one.name);
    }
    let writer = &containers[find_writer(cluster, &containers)];
    let status = writer.send(&NEW_PARAMETERS, generation).expect("they are accepted");
    assert!(status.at_restart.contains("gtid_mode") && status.refused.contains_key("nonsense"), "{status:?}");
    for one in &containers {
        let follows = || (session_settings(&mut cluster.connect(&one.name)) == "+02:00 OFF").then_some(());
        poll(DEFAULT_TIMEOUT, follows).expect("every instance gets the settings from the volume");
    }
    let mut session = cluster.connect(&writer.name);
    let file = oldest_log_file(&mut session);
    run(&mut session, "INSERT INTO t VALUES (1)");

    containers.iter_mut().for_each(Container::kill);
    containers.iter_mut().for_each(|one| one.start(options));
    for one in &containers {
        assert_eq!(session_settings(&mut cluster.connect(&one.name)), "+02:00 ON", "{}", one.name);
    }
    let mut session = cluster.connect(&containers[find_writer(cluster, &containers)].name);
    // The restarted writer turns GTIDs on after it has decided whether to keep the log.
    let has_gtids = || {
        run(&mut session, "INSERT INTO t VALUES (2)");
        (query_value(&mut session, "SELECT LENGTH(@@gtid_executed)") > 0).then_some(())
    };
    poll(DEFAULT_TIMEOUT, has_gtids).expect("the writer configures the log");
    assert_eq!(oldest_log_file(&mut session), file);
    containers
}

fn assert_log_closes(session: &mut Conn) {
    poll(DEFAULT_TIMEOUT, || (query_value(session, "SELECT @@log_bin") == 0).then_some(()))
        .expect("the log is off");
}

fn only_newer_generations_apply(mode: &'static str) {
    let cluster = PlaygroundFixture::up(&TestManifest { mode, instances: 2, ..TestManifest::small() }, &[]);
    let mut containers = reboot_after_a_change(&cluster, &["--settings-generation", "first:8"], "first:10");
    for one in &containers {
        let late = one.send(&[], "first:9").expect_err("it is outdated").to_string();
        assert!(late.contains("the cluster has generation first:10"), "{late}");
    }
    // The cluster is created again over the same volume.
    containers.iter_mut().for_each(Container::kill);
    containers[0].start(&["--settings-generation", "second:1"]);
    let mut session = cluster.connect(&containers[0].name);
    assert_eq!(session_settings(&mut session), DEFAULT_SETTINGS);
    find_writer(&cluster, &containers[..1]);
    assert_log_closes(&mut cluster.connect(&containers[0].name));
}

#[test]
fn single_master_instances_restart_with_the_newest_settings() {
    only_newer_generations_apply("SingleMaster");
}

#[test]
fn multi_master_instances_restart_with_the_newest_settings() {
    only_newer_generations_apply("MultiMaster");
}

#[test]
fn command_line_without_a_generation_applies_only_if_it_was_edited() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut containers = reboot_after_a_change(&cluster, &["--parameter", "wait_timeout=500"], "");
    containers[0].start(&["--parameter", "time_zone=+03:00"]);
    assert_eq!(session_settings(&mut cluster.connect("it-0")), "+03:00 OFF");
}

#[test]
fn clone_ignores_the_settings_of_its_source() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut containers = Container::replace_instances(&cluster);
    containers[0].start(&["--settings-generation", "first:1"]);
    find_writer(&cluster, &containers);
    containers[0].send(&NEW_PARAMETERS, "first:9").unwrap();
    let clone = cluster.clone_with(&[]);
    assert_eq!(session_settings(&mut clone.connect("cluster")), DEFAULT_SETTINGS);
    // On the source's volume, this generation would be outdated.
    let mut cloned = Container::replace_instances(&clone);
    cloned[0].start(&["--settings-generation", "first:1", "--parameter", "time_zone=+03:00"]);
    assert_eq!(session_settings(&mut clone.connect(&cloned[0].name)), "+03:00 OFF");
}

#[test]
fn playground_instance_gets_the_settings_that_it_missed_until_the_manifest_changes() {
    const HAS_AURORA_DEFAULTS: &str = "SELECT @@sql_mode = ''";
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    cluster.playground(&["pause", "it-0"]);
    cluster.playground(&["realism", "auroraDefaults=true"]);
    cluster.playground(&["resume", "it-0"]);
    let has_settings = || (query_value(&mut cluster.connect("it-0"), HAS_AURORA_DEFAULTS) == 1).then_some(());
    poll(DEFAULT_TIMEOUT, has_settings).expect("the playground sends the settings again");
    cluster.playground(&["down", "--keep-data"]);
    cluster.restart();
    assert_eq!(query_value(&mut cluster.connect("it-0"), HAS_AURORA_DEFAULTS), 0);
}
