//! The test harness. Each test gets its own cluster on free ports in a temporary directory, which is always
//! stopped at the end.

// The examples include this file by its path.
#[path = "harness/processes.rs"]
mod processes;

use std::cell::RefCell;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::{Condvar, Mutex, Once};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use node_archive::{Archive, RestorePoint};
use serde_json::Value;
use tempfile::TempDir;

pub(crate) use self::processes::*;

/// How long to wait for a condition, unless a test specifies otherwise.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// A line for a manifest's spec that enables the archive.
pub(crate) const BACKTRACK_WINDOW: &str = "  backtrackWindow: 1h\n";
/// Time index entries are written every second, but a busy host takes longer.
const RESTORE_POINT_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval for polling a condition that has no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of concurrent clusters. Each has nine processes, and the smallest supported host has two
/// cores.
const CLUSTERS_MAX: usize = 3;
/// How much of a failed test's panic message is repeated at the end of its output.
const PANIC_MESSAGE_CHARACTERS: usize = 400;
/// How many lines of each log, and characters of each line, are printed for a failed test.
const LOG_LINES: usize = 4;
const LOG_CHARACTERS: usize = 200;

static RUNNING: Mutex<usize> = Mutex::new(0);
static FREED: Condvar = Condvar::new();
static PANIC_HOOK: Once = Once::new();

thread_local! {
    /// The start of the failed test's panic message. It is repeated at the end, because states and logs may
    /// bury the original.
    static WHY: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Installs a panic hook that also saves the message in [`WHY`].
fn remember_panics() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        usual(panic);
        let message: String = panic.to_string().chars().take(PANIC_MESSAGE_CHARACTERS).collect();
        WHY.with_borrow_mut(|known| *known = message);
    }));
}

/// Permission to run a cluster, which counts this many times against `CLUSTERS_MAX`.
pub(crate) struct ClusterPermit(usize);

impl ClusterPermit {
    pub(crate) fn acquire(permits: usize) -> ClusterPermit {
        let running = RUNNING.lock().expect("the mutex is not poisoned");
        let mut running = FREED
            .wait_while(running, |running| *running + permits > CLUSTERS_MAX)
            .expect("the mutex is not poisoned");
        *running += permits;
        ClusterPermit(permits)
    }
}

impl Drop for ClusterPermit {
    fn drop(&mut self) {
        *RUNNING.lock().expect("the mutex is not poisoned") -= self.0;
        FREED.notify_all();
    }
}

/// The mode and size of a test cluster.
#[derive(Clone, Copy)]
pub(crate) struct TestManifest {
    pub(crate) mode: &'static str,
    pub(crate) instances: u32,
    pub(crate) storage: u32,
    /// Additional YAML lines for the spec.
    pub(crate) extra_spec: &'static str,
}

impl TestManifest {
    pub(crate) fn single_master() -> TestManifest {
        TestManifest { mode: "SingleMaster", instances: 3, storage: 6, extra_spec: "" }
    }
    pub(crate) fn multi_master() -> TestManifest {
        TestManifest { mode: "MultiMaster", instances: 3, storage: 6, extra_spec: "" }
    }
    /// Returns a manifest with one instance and three storage nodes.
    pub(crate) fn small() -> TestManifest {
        TestManifest { instances: 1, storage: 3, ..TestManifest::single_master() }
    }
    pub(crate) fn yaml(&self) -> String {
        let TestManifest { mode, instances, storage, extra_spec: extra_args } = self;
        format!(
            "apiVersion: borealis.dev/v1alpha1\nkind: AuroraCluster\nmetadata:\n  name: it\nspec:\n  \
             mode: {mode}\n  instances: {instances}\n  storage:\n    nodes: {storage}\n    size: 1Gi\n  \
             database: app\n{extra_args}"
        )
    }
}

pub(crate) struct PlaygroundFixture {
    dir: TempDir,
    _permit: ClusterPermit,
}

impl PlaygroundFixture {
    /// Starts a cluster and waits until all of its processes are ready.
    pub(crate) fn up(manifest: &TestManifest, extra_args: &[&str]) -> PlaygroundFixture {
        PlaygroundFixture::create_and_start(&manifest.yaml(), extra_args, 1)
    }

    /// Starts a cluster while no other test cluster runs, for tests that measure time or use the whole host.
    pub(crate) fn up_exclusive(yaml: &str) -> PlaygroundFixture {
        PlaygroundFixture::create_and_start(yaml, &[], CLUSTERS_MAX)
    }

    /// Starts the default cluster, without a manifest.
    pub(crate) fn up_default(extra_args: &[&str]) -> PlaygroundFixture {
        let cluster = PlaygroundFixture::new("", 1);
        cluster.playground(&[&["up", "--port", "0", "--detach"], extra_args].concat());
        cluster
    }

    fn create_and_start(yaml: &str, extra_args: &[&str], permits: usize) -> PlaygroundFixture {
        let cluster = PlaygroundFixture::new(yaml, permits);
        cluster.start(extra_args);
        cluster
    }

    fn new(yaml: &str, permits: usize) -> PlaygroundFixture {
        PANIC_HOOK.call_once(remember_panics);
        let permit = ClusterPermit::acquire(permits);
        let cluster =
            PlaygroundFixture { dir: tempfile::tempdir().expect("a temporary directory"), _permit: permit };
        std::fs::write(cluster.manifest(), yaml).expect("the manifest can be written");
        cluster
    }

    /// Starts a cluster on another playground's data directory, unpacked from a tar archive.
    pub(crate) fn from_data_archive(yaml: &str, archive: &Path) -> PlaygroundFixture {
        let cluster = PlaygroundFixture::new(yaml, 1);
        std::fs::create_dir(cluster.data()).expect("a new directory");
        let unpacked = Command::new("tar").arg("-C").arg(cluster.data()).arg("-xJf").arg(archive).status();
        assert!(unpacked.expect("tar starts").success(), "{archive:?} can be unpacked");
        cluster.start(&[]);
        cluster
    }

    /// Starts a cluster from an xz-compressed snapshot file.
    pub(crate) fn from_snapshot(yaml: &str, packed: &Path) -> PlaygroundFixture {
        let cluster = PlaygroundFixture::new(yaml, 1);
        let snapshot = cluster.dir.path().join("snapshot");
        let file = std::fs::File::create(&snapshot).expect("a new file");
        let unpacked =
            Command::new("xz").arg("--decompress").arg("--stdout").arg(packed).stdout(file).status();
        assert!(unpacked.expect("xz starts").success(), "{packed:?} can be unpacked");
        cluster.start(&["--from-snapshot", snapshot.to_str().expect("temporary paths are text")]);
        cluster
    }

    /// Starts a second small cluster under this cluster's permit.
    pub(crate) fn start_sibling(&self, yaml: &str, extra_args: &[&str]) -> PlaygroundFixture {
        let cluster = PlaygroundFixture::new(yaml, 0);
        cluster.start(extra_args);
        cluster
    }

    /// Prepares the directory and manifest of a second small cluster, which the test starts itself.
    pub(crate) fn prepare_sibling(&self) -> PlaygroundFixture {
        PlaygroundFixture::new(&TestManifest::small().yaml(), 0)
    }

    /// Clones this small cluster. The clone runs under this cluster's permit.
    pub(crate) fn clone_with(&self, extra_args: &[&str]) -> PlaygroundFixture {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let clone = PlaygroundFixture { dir, _permit: ClusterPermit::acquire(0) };
        let to = clone.data();
        let to = to.to_str().expect("temporary paths are text");
        self.playground(&[&["clone", "--to", to, "--port", "0"], extra_args].concat());
        clone
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// Waits until there is a restore point that includes everything committed before this call.
    pub(crate) fn wait_for_restore_point(&self) -> RestorePoint {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
        let reached = || {
            let spans = self.archive().restorable_ranges().expect("it reads");
            spans.last().map(|(_, end)| *end).filter(|end| u128::from(end.0) > since.as_millis())
        };
        poll(RESTORE_POINT_TIMEOUT, reached).unwrap_or_else(|| panic!("{}", self.playground(&["status"])))
    }

    pub(crate) fn archive(&self) -> Archive {
        Archive::new(&self.data().join("archive"))
    }

    fn manifest(&self) -> String {
        self.dir.path().join("cluster.yaml").to_str().expect("temporary paths are text").to_owned()
    }

    /// Replaces the manifest for the next [`Self::restart`].
    pub(crate) fn replace_manifest(&self, yaml: &str) {
        std::fs::write(self.manifest(), yaml).expect("the manifest is writable");
    }

    /// Starts the cluster again after `down --keep-data`.
    pub(crate) fn restart(&self) {
        self.start(&[]);
    }

    fn start(&self, extra_args: &[&str]) {
        self.playground(&[&["up", "-f", &self.manifest(), "--port", "0", "--detach"], extra_args].concat());
    }

    /// Runs a playground command that may fail.
    pub(crate) fn try_playground(&self, arguments: &[&str]) -> Output {
        playground(&self.data(), arguments)
    }

    /// Runs a playground command that must succeed, and returns its output.
    pub(crate) fn playground(&self, arguments: &[&str]) -> String {
        let output = self.try_playground(arguments);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "playground {arguments:?}: {errors}");
        String::from_utf8(output.stdout).expect("it prints text")
    }

    /// Returns the status without `health`. Tests poll it, so it comes from the control socket, not from a new
    /// process.
    pub(crate) fn status(&self) -> Value {
        // After a blue/green switchover, that socket belongs to another cluster.
        let has_one_cluster = !self.data().join("clusters").exists();
        let socket = UnixStream::connect(self.data().join("control.sock")).ok().filter(|_| has_one_cluster);
        let Some(mut socket) = socket else {
            // The command explains why the playground is not running, and can reach a socket with a long path.
            return self.printed_status();
        };
        socket.set_read_timeout(Some(DEFAULT_TIMEOUT)).expect("the timeout is not zero");
        socket.write_all(b"\"status\"\n").expect("the playground reads requests");
        let mut line = String::new();
        BufReader::new(socket).read_line(&mut line).expect("the playground responds");
        let mut response: Value = serde_json::from_str(&line).expect("the response is JSON");
        assert!(response["status"].is_object(), "{line}");
        response["status"].take()
    }

    /// Returns the output of `playground status -o json`.
    pub(crate) fn printed_status(&self) -> Value {
        serde_json::from_str(&self.playground(&["status", "-o", "json"])).expect("status prints JSON")
    }

    /// Waits until the status satisfies the condition. Panics with the last status after thirty seconds.
    pub(crate) fn wait_for(&self, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
        self.wait_within(DEFAULT_TIMEOUT, what, condition)
    }

    fn wait_within(&self, timeout: Duration, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let mut last = Value::Null;
        let found = poll(timeout, || {
            last = self.status();
            condition(&last).then_some(())
        });
        assert!(found.is_some(), "timed out waiting for {what}; last state: {last:#}");
        last
    }

    /// The storage nodes of a new cluster start to purge after a few seconds.
    pub(crate) fn wait_until_purging(&self) {
        for name in members(&self.status(), "storage").map(name_of) {
            let log = self.data().join(format!("logs/{name}.log"));
            let purging =
                || std::fs::read_to_string(&log).expect("a log").contains("stage=Active").then_some(());
            assert!(poll(DEFAULT_TIMEOUT, purging).is_some(), "{name} does not begin to purge");
        }
    }

    pub(crate) fn wait_until_ready(&self) {
        self.wait_until_ready_within(DEFAULT_TIMEOUT);
    }

    /// Waits until all processes are ready, with a custom timeout for slow disk copies.
    pub(crate) fn wait_until_ready_within(&self, timeout: Duration) {
        self.wait_within(timeout, "all processes to be ready", |state| {
            let serves = |kind: &str| members(state, kind).all(|one| one["state"] == "ready");
            serves("instances") && serves("storage")
        });
    }

    /// Waits until an instance other than `old` is the writer. Call it before restarting `old`, which could
    /// otherwise win the election.
    pub(crate) fn wait_for_another_writer(&self, old: &str) {
        self.wait_for("another writer", |state| {
            members(state, "instances")
                .any(|one| one["role"] == "writer" && one["name"] != old && one["state"] == "ready")
        });
    }

    /// Waits until this instance is a ready replica.
    pub(crate) fn wait_for_replica(&self, name: &str) {
        self.wait_for("the old writer as a replica", |state| {
            members(state, "instances")
                .any(|one| one["role"] == "reader" && one["name"] == name && one["state"] == "ready")
        });
    }

    pub(crate) fn writer(&self) -> String {
        let state = self.wait_for("a writer", |state| first_in_role(state, "writer").is_some());
        first_in_role(&state, "writer").expect("waited for it")
    }

    pub(crate) fn replica(&self) -> String {
        first_in_role(&self.status(), "reader").expect("there are replicas")
    }

    /// Returns the name of a replica, or `other` if there is none.
    pub(crate) fn replica_or(&self, other: &str) -> String {
        first_in_role(&self.status(), "reader").unwrap_or_else(|| other.to_owned())
    }

    /// Returns the endpoints that accept writes: the cluster endpoint, or every instance in multi-master
    /// mode.
    pub(crate) fn write_endpoints(&self) -> Vec<String> {
        let state = self.status();
        match state["cluster"].is_null() {
            true => members(&state, "instances").map(name_of).collect(),
            false => vec!["cluster".to_owned()],
        }
    }

    /// Returns the connection options for an instance, or for the `cluster` or `reader` endpoint.
    pub(crate) fn address(&self, endpoint: &str) -> OptsBuilder {
        let state = self.status();
        let found = match endpoint {
            "cluster" | "reader" => &state[endpoint],
            _ => instance(&state, endpoint),
        };
        let text = |key: &str| state["credentials"][key].as_str().map(str::to_owned);
        let server = server_on(port_of(&found["port"])).ip_or_hostname(found["host"].as_str());
        server.user(text("user")).pass(text("password")).db_name(text("database"))
    }

    /// Connects, retrying while the endpoint is unavailable.
    pub(crate) fn connect(&self, endpoint: &str) -> Conn {
        let address = self.address(endpoint);
        let mut last = String::new();
        let connection =
            poll(DEFAULT_TIMEOUT, || Conn::new(address.clone()).map_err(|e| last = e.to_string()).ok());
        connection.unwrap_or_else(|| panic!("cannot connect to {endpoint}: {last}"))
    }

    /// Connects with long timeouts and a large packet limit, for slow or large statements.
    pub(crate) fn connect_with_long_timeout(&self, endpoint: &str) -> Conn {
        let timeout = Some(Duration::from_secs(300));
        let address = self.address(endpoint).read_timeout(timeout).write_timeout(timeout);
        Conn::new(address.max_allowed_packet(Some(256 << 20))).expect("it takes connections")
    }

    /// Returns the process IDs of all running instances and storage nodes.
    pub(crate) fn pids(&self) -> Vec<String> {
        let state = self.status();
        let pids = members(&state, "instances").chain(members(&state, "storage"));
        pids.filter_map(|one| one["pid"].as_u64()).map(|pid| pid.to_string()).collect()
    }

    /// Returns the data directory of a storage node.
    pub(crate) fn storage_dir(&self, name: &str) -> PathBuf {
        self.data().join("storage").join(name)
    }

    /// Returns a value from an instance's `/proc/PID/status`, such as `VmRSS` (in KiB) or `Threads`. Needs Linux.
    pub(crate) fn process_status_value(&self, instance_name: &str, name: &str) -> u64 {
        let pid = instance(&self.status(), instance_name)["pid"].clone();
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix(&format!("{name}:")));
        let number =
            line.and_then(|line| line.split_whitespace().next()).expect("the status file has this field");
        number.parse().expect("it is a number")
    }

    pub(crate) fn http(&self, instance_name: &str, path: &str) -> String {
        let port = port_of(&instance(&self.status(), instance_name)["http"]);
        let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("the HTTP interface listens");
        write!(stream, "GET {path} HTTP/1.1\r\nHost: it\r\nConnection: close\r\n\r\n").expect("it reads");
        let mut page = String::new();
        stream.read_to_string(&mut page).expect("it answers");
        page
    }

    /// Returns the value of one of an instance's time series, whose name lacks the prefix `borealis_node_`.
    pub(crate) fn metric(&self, instance_name: &str, series: &str) -> f64 {
        let (page, prefix) = (self.http(instance_name, "/metrics"), format!("borealis_node_{series} "));
        let value = page.lines().find_map(|line| line.strip_prefix(&prefix));
        value.unwrap_or_else(|| panic!("no {series} in:\n{page}")).trim().parse().expect("it is a number")
    }

    /// Returns the size of an instance's row cache.
    pub(crate) fn cached_bytes(&self, instance_name: &str) -> f64 {
        self.metric(instance_name, "cache_bytes")
    }

    /// Returns the last lines of every log. They are kept short, because CI may show only the last page of a
    /// failed test.
    fn logs(&self) -> String {
        let entries = std::fs::read_dir(self.data().join("logs")).into_iter().flatten().flatten();
        let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        paths.sort();
        let mut text = String::new();
        for path in paths {
            let log = std::fs::read_to_string(&path).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            text += &format!("--- {}\n", path.file_name().unwrap_or_default().display());
            for line in &lines[lines.len().saturating_sub(LOG_LINES)..] {
                text.extend(line.chars().take(LOG_CHARACTERS).chain(['\n']));
            }
        }
        text
    }
}

impl Drop for PlaygroundFixture {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let message = WHY.with_borrow(String::clone);
            eprintln!("the cluster of the failed test:\n{}\nit failed because: {message}", self.logs());
        }
        let pids: Vec<String> = std::fs::read_dir(self.data().join("run"))
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|entry| std::fs::read_to_string(entry.path()).ok())
            .map(|pid| pid.trim().to_owned())
            .collect();
        if !self.try_playground(&["down"]).status.success() {
            signal("KILL", &pids);
        }
    }
}

/// Returns the connection options for a MySQL server on localhost.
pub(crate) fn server_on(port: u16) -> OptsBuilder {
    OptsBuilder::new()
        .ip_or_hostname(Some("127.0.0.1"))
        .tcp_port(port)
        .prefer_socket(false)
        .tcp_connect_timeout(Some(Duration::from_secs(5)))
        .read_timeout(Some(Duration::from_secs(20)))
        .write_timeout(Some(Duration::from_secs(20)))
}

/// Returns a command for the `borealis-node` binary. Cargo gives its path to tests, and builds it one directory
/// above examples.
pub(crate) fn borealis_node() -> Command {
    if let Some(path) = option_env!("CARGO_BIN_EXE_borealis-node") {
        return Command::new(path);
    }
    let this = std::env::current_exe().expect("the system knows it");
    let built = this.ancestors().nth(2).expect("cargo has built it into a folder of its own");
    Command::new(built.join("borealis-node"))
}

/// Runs a playground command on a data directory.
pub(crate) fn playground(data: &Path, arguments: &[&str]) -> Output {
    borealis_node()
        .arg("playground")
        .arg("--data-dir")
        .arg(data)
        .args(arguments)
        .output()
        .expect("the binary starts")
}

/// Returns the instances or storage nodes listed in a status.
pub(crate) fn members<'a>(state: &'a Value, kind: &str) -> impl Iterator<Item = &'a Value> {
    state[kind].as_array().into_iter().flatten()
}

pub(crate) fn instance<'a>(state: &'a Value, name: &str) -> &'a Value {
    members(state, "instances").find(|one| one["name"] == name).expect("there is such an instance")
}

fn first_in_role(state: &Value, role: &str) -> Option<String> {
    members(state, "instances").find(|one| one["role"] == role).map(name_of)
}

pub(crate) fn port_of(port: &Value) -> u16 {
    port.as_u64().and_then(|port| u16::try_from(port).ok()).expect("it has a port")
}

pub(crate) fn name_of(member: &Value) -> String {
    member["name"].as_str().expect("everything has a name").to_owned()
}

/// Polls a condition until it returns a value or the time limit expires.
pub(crate) fn poll<T>(limit: Duration, mut condition: impl FnMut() -> Option<T>) -> Option<T> {
    let end = Instant::now() + limit;
    loop {
        if let Some(found) = condition() {
            return Some(found);
        }
        if Instant::now() >= end {
            return None;
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
}

pub(crate) fn sleep(time: Duration) {
    std::thread::park_timeout(time);
}

/// Returns the number of rounds for a test: `few` by default, or `many` if RUN_SLOW_TESTS is set.
pub(crate) fn rounds(few: usize, many: usize) -> usize {
    if std::env::var_os("RUN_SLOW_TESTS").is_some() { many } else { few }
}

/// A simple deterministic pseudo-random number generator. Its seed must not be 0.
pub(crate) struct XorShift(pub(crate) u64);

impl XorShift {
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % limit as u64) as usize
    }
    pub(crate) fn one_of<'a>(&mut self, all: &[&'a str]) -> &'a str {
        all[self.below(all.len())]
    }
}

/// Returns the MySQL error code of a failed statement.
pub(crate) fn error_code<T>(result: &mysql::Result<T>) -> Option<u16> {
    match result {
        Err(mysql::Error::MySqlError(error)) => Some(error.code),
        _ => None,
    }
}

/// Runs a statement that must succeed.
pub(crate) fn run(connection: &mut Conn, statement: &str) {
    if let Err(error) = connection.query_drop(statement) {
        panic!("{}: {error}", statement.chars().take(120).collect::<String>());
    }
}

/// Runs a query and returns its single integer value.
pub(crate) fn query_value(connection: &mut Conn, query: &str) -> i64 {
    let found: mysql::Result<Option<i64>> = connection.query_first(query);
    found.unwrap_or_else(|error| panic!("{query}: {error}")).unwrap_or_else(|| panic!("{query}: no row"))
}

/// Returns the CPU steal time and the total CPU time since boot. Only Linux counts the former.
fn cpu_steal_and_total() -> (u64, u64) {
    if !cfg!(target_os = "linux") {
        return (0, 0);
    }
    let all = std::fs::read_to_string("/proc/stat").expect("Linux counts it");
    let times: Vec<u64> =
        all.lines().next().into_iter().flat_map(str::split_whitespace).flat_map(str::parse).collect();
    (times[7], times[..8].iter().sum())
}

/// With more CPU steal than this, a failed timing assertion is not meaningful.
const CPU_STEAL_PERCENT_MAX: u64 = 10;

/// Runs a timing-sensitive test, and retries it up to twice if it fails during high CPU steal.
pub(crate) fn retry_on_cpu_steal(test: impl Fn()) {
    for attempt in 1.. {
        let (stolen_before, all_before) = cpu_steal_and_total();
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(&test));
        let (stolen, all) = cpu_steal_and_total();
        let steal_percent = 100 * (stolen - stolen_before) / (all - all_before).max(1);
        println!("CPU steal during the test: {steal_percent} %");
        match result {
            Ok(()) => return,
            Err(failure) if steal_percent <= CPU_STEAL_PERCENT_MAX || attempt == 3 => {
                std::panic::resume_unwind(failure)
            }
            Err(_) => {}
        }
    }
}
