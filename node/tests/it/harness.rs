//! One cluster per test: up on free ports in a directory of its own, down at the end whatever happens.

use std::cell::RefCell;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::{Condvar, Mutex, Once};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use node_archive::{Archive, Moment};
use serde_json::Value;
use tempfile::TempDir;

/// How long a condition may take, unless a test says otherwise.
pub(crate) const DEADLINE: Duration = Duration::from_secs(30);
/// For a manifest's spec: the history is kept.
pub(crate) const WINDOW: &str = "  backtrackWindow: 1h\n";
/// Marks come each second; a machine that is busy takes longer.
const MARKED: Duration = Duration::from_secs(60);
/// Time between two looks at a condition that nobody announces.
const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// Clusters that run at a time: each is nine processes, and the smallest supported machine has two cores.
const CLUSTERS_MAX: usize = 2;
/// Of what a failed test said, at its end once more.
const WHY_CHARACTERS: usize = 400;
/// Of each log of its cluster, and of each line.
const LOG_LINES: usize = 4;
const LOG_CHARACTERS: usize = 200;

static RUNNING: Mutex<usize> = Mutex::new(0);
static FREED: Condvar = Condvar::new();
static TELLS_WHY: Once = Once::new();

thread_local! {
    /// The beginning of what a failed test said: its end may be far from there, behind states and logs.
    static WHY: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Has [`WHY`] filled, besides what happens anyway.
fn remember_panics() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        usual(panic);
        let why: String = panic.to_string().chars().take(WHY_CHARACTERS).collect();
        WHY.with_borrow_mut(|known| *known = why);
    }));
}

/// The right to run a cluster, which counts as so many.
pub(crate) struct Turn(usize);

impl Turn {
    pub(crate) fn take(counts: usize) -> Turn {
        let running = RUNNING.lock().expect("nobody panics while holding it");
        let mut running = FREED
            .wait_while(running, |running| *running + counts > CLUSTERS_MAX)
            .expect("nobody panics while holding it");
        *running += counts;
        Turn(counts)
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        *RUNNING.lock().expect("nobody panics while holding it") -= self.0;
        FREED.notify_all();
    }
}

/// How a cluster is laid out.
#[derive(Clone, Copy)]
pub(crate) struct Manifest {
    pub(crate) mode: &'static str,
    pub(crate) instances: u32,
    pub(crate) storage: u32,
    /// More lines of the spec.
    pub(crate) more: &'static str,
}

impl Manifest {
    pub(crate) fn single_master() -> Manifest {
        Manifest { mode: "SingleMaster", instances: 3, storage: 6, more: "" }
    }
    pub(crate) fn multi_master() -> Manifest {
        Manifest { mode: "MultiMaster", instances: 3, storage: 6, more: "" }
    }
    /// One instance over three storage nodes.
    pub(crate) fn small() -> Manifest {
        Manifest { instances: 1, storage: 3, ..Manifest::single_master() }
    }
    pub(crate) fn yaml(&self) -> String {
        let Manifest { mode, instances, storage, more } = self;
        format!(
            "apiVersion: borealis.dev/v1alpha1\nkind: AuroraCluster\nmetadata:\n  name: it\nspec:\n  \
             mode: {mode}\n  instances: {instances}\n  storage:\n    nodes: {storage}\n    size: 1Gi\n  \
             database: app\n{more}"
        )
    }
}

pub(crate) struct Cluster {
    dir: TempDir,
    _turn: Turn,
}

impl Cluster {
    /// Starts a cluster and waits until all of it serves.
    pub(crate) fn up(manifest: &Manifest, more: &[&str]) -> Cluster {
        Cluster::begin(&manifest.yaml(), more, 1)
    }

    /// The same, with no other cluster beside it: for those who measure, or who leave nothing to others.
    pub(crate) fn up_alone(yaml: &str) -> Cluster {
        Cluster::begin(yaml, &[], CLUSTERS_MAX)
    }

    /// The cluster of whoever names no manifest.
    pub(crate) fn usual(more: &[&str]) -> Cluster {
        let cluster = Cluster::new("", 1);
        cluster.playground(&[&["up", "--port", "0", "--detach"], more].concat());
        cluster
    }

    fn begin(yaml: &str, more: &[&str], counts: usize) -> Cluster {
        let cluster = Cluster::new(yaml, counts);
        cluster.start(more);
        cluster
    }

    fn new(yaml: &str, counts: usize) -> Cluster {
        TELLS_WHY.call_once(remember_panics);
        let turn = Turn::take(counts);
        let cluster = Cluster { dir: tempfile::tempdir().expect("a temporary directory"), _turn: turn };
        std::fs::write(cluster.manifest(), yaml).expect("the manifest can be written");
        cluster
    }

    /// Starts a cluster on the files of another playground, which are in an archive.
    pub(crate) fn on_files(yaml: &str, archive: &Path) -> Cluster {
        let cluster = Cluster::new(yaml, 1);
        std::fs::create_dir(cluster.data()).expect("a new directory");
        let unpacked = Command::new("tar").arg("-C").arg(cluster.data()).arg("-xJf").arg(archive).status();
        assert!(unpacked.expect("tar starts").success(), "{archive:?} can be unpacked");
        cluster.start(&[]);
        cluster
    }

    /// Starts a cluster from a snapshot that is compressed.
    pub(crate) fn from_snapshot(yaml: &str, packed: &Path) -> Cluster {
        let cluster = Cluster::new(yaml, 1);
        let snapshot = cluster.dir.path().join("snapshot");
        let file = std::fs::File::create(&snapshot).expect("a new file");
        let unpacked =
            Command::new("xz").arg("--decompress").arg("--stdout").arg(packed).stdout(file).status();
        assert!(unpacked.expect("xz starts").success(), "{packed:?} can be unpacked");
        cluster.start(&["--seed", snapshot.to_str().expect("temporary paths are text")]);
        cluster
    }

    /// Starts a small cluster beside this one, which counts for both.
    pub(crate) fn beside(&self, yaml: &str, more: &[&str]) -> Cluster {
        let cluster = Cluster::new(yaml, 0);
        cluster.start(more);
        cluster
    }

    /// A directory and a manifest for a small cluster beside this one, which the test starts itself.
    pub(crate) fn stopped_beside(&self) -> Cluster {
        Cluster::new(&Manifest::small().yaml(), 0)
    }

    /// A clone of this small cluster, which counts for both.
    pub(crate) fn clone_with(&self, more: &[&str]) -> Cluster {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let clone = Cluster { dir, _turn: Turn::take(0) };
        let to = clone.data();
        let to = to.to_str().expect("temporary paths are text");
        self.playground(&[&["clone", "--to", to, "--port", "0"], more].concat());
        clone
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// Waits until a moment can be reached that has everything up to this call.
    pub(crate) fn marked(&self) -> Moment {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
        let reached = || {
            let spans = self.archive().spans().expect("it reads");
            spans.last().map(|(_, end)| *end).filter(|end| u128::from(end.0) > since.as_millis())
        };
        poll(MARKED, reached).unwrap_or_else(|| panic!("{}", self.playground(&["status"])))
    }

    pub(crate) fn archive(&self) -> Archive {
        Archive::of(&self.data().join("archive"))
    }

    fn manifest(&self) -> String {
        self.dir.path().join("cluster.yaml").to_str().expect("temporary paths are text").to_owned()
    }

    /// Starts the cluster again after `down --keep-data`.
    pub(crate) fn up_again(&self) {
        self.start(&[]);
    }

    fn start(&self, more: &[&str]) {
        self.playground(&[&["up", "-f", &self.manifest(), "--port", "0", "--detach"], more].concat());
    }

    /// Runs a command of the playground, which may be refused.
    pub(crate) fn try_playground(&self, arguments: &[&str]) -> Output {
        playground(&self.data(), arguments)
    }

    /// Runs a command of the playground, which must work; returns what it printed.
    pub(crate) fn playground(&self, arguments: &[&str]) -> String {
        let output = self.try_playground(arguments);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "playground {arguments:?}: {errors}");
        String::from_utf8(output.stdout).expect("it prints text")
    }

    pub(crate) fn status(&self) -> Value {
        serde_json::from_str(&self.playground(&["status", "-o", "json"])).expect("status prints JSON")
    }

    /// Waits until the state is as wanted; fails with the last state after thirty seconds.
    pub(crate) fn wait_for(&self, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
        self.wait_within(DEADLINE, what, condition)
    }

    fn wait_within(&self, patience: Duration, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let mut last = Value::Null;
        let found = poll(patience, || {
            last = self.status();
            condition(&last).then_some(())
        });
        assert!(found.is_some(), "waited in vain for {what}; last state: {last:#}");
        last
    }

    pub(crate) fn wait_until_ready(&self) {
        self.wait_until_ready_within(DEADLINE);
    }

    /// For a disk that takes long to copy.
    pub(crate) fn wait_until_ready_within(&self, patience: Duration) {
        self.wait_within(patience, "all processes to serve", |state| {
            let serves = |kind: &str| members(state, kind).all(|one| one["state"] == "ready");
            serves("instances") && serves("storage")
        });
    }

    /// Waits until another instance than this one writes.
    pub(crate) fn wait_for_another_writer(&self, old: &str) {
        self.wait_for("another writer", |state| {
            members(state, "instances")
                .any(|one| one["role"] == "writer" && one["name"] != old && one["state"] == "ready")
        });
    }

    /// Waits until this instance serves and does not write.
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

    /// The name of an instance that does not write, where there is one; else this one.
    pub(crate) fn replica_or(&self, other: &str) -> String {
        first_in_role(&self.status(), "reader").unwrap_or_else(|| other.to_owned())
    }

    /// Where applications write: the endpoint of the cluster, or each of several writers.
    pub(crate) fn places(&self) -> Vec<String> {
        let state = self.status();
        match state["cluster"].is_null() {
            true => members(&state, "instances").map(name_of).collect(),
            false => vec!["cluster".to_owned()],
        }
    }

    /// How to connect to an instance, or to the endpoint `cluster` or `reader`.
    pub(crate) fn address(&self, place: &str) -> OptsBuilder {
        let state = self.status();
        let found = match place {
            "cluster" | "reader" => &state[place],
            _ => instance(&state, place),
        };
        let text = |key: &str| state["credentials"][key].as_str().map(str::to_owned);
        let server = server_on(port_of(&found["port"])).ip_or_hostname(found["host"].as_str());
        server.user(text("user")).pass(text("password")).db_name(text("database"))
    }

    /// Connects, waiting for as long as the place is not there.
    pub(crate) fn connect(&self, place: &str) -> Conn {
        let address = self.address(place);
        let mut last = String::new();
        let connection = poll(DEADLINE, || Conn::new(address.clone()).map_err(|e| last = e.to_string()).ok());
        connection.unwrap_or_else(|| panic!("cannot connect to {place}: {last}"))
    }

    /// Connects with patience for whatever takes long or is large.
    pub(crate) fn connect_patiently(&self, place: &str) -> Conn {
        let patience = Some(Duration::from_secs(300));
        let address = self.address(place).read_timeout(patience).write_timeout(patience);
        Conn::new(address.max_allowed_packet(Some(256 << 20))).expect("it takes connections")
    }

    /// Process ids of everything that runs.
    pub(crate) fn pids(&self) -> Vec<String> {
        let state = self.status();
        let pids = members(&state, "instances").chain(members(&state, "storage"));
        pids.filter_map(|one| one["pid"].as_u64()).map(|pid| pid.to_string()).collect()
    }

    /// Where a storage node of the playground keeps its files.
    pub(crate) fn storage_dir(&self, name: &str) -> PathBuf {
        self.data().join("storage").join(name)
    }

    /// A line of what Linux tells about an instance's process, such as `VmRSS` (in KiB) or `Threads`.
    pub(crate) fn process_figure(&self, of: &str, name: &str) -> u64 {
        let pid = instance(&self.status(), of)["pid"].clone();
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix(&format!("{name}:")));
        let figure = line.and_then(|line| line.split_whitespace().next()).expect("Linux tells");
        figure.parse().expect("it is a number")
    }

    pub(crate) fn http(&self, of: &str, path: &str) -> String {
        let port = port_of(&instance(&self.status(), of)["http"]);
        let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("the HTTP interface listens");
        write!(stream, "GET {path} HTTP/1.1\r\nHost: it\r\nConnection: close\r\n\r\n").expect("it reads");
        let mut page = String::new();
        stream.read_to_string(&mut page).expect("it answers");
        page
    }

    /// Bytes of rows that an instance has in its cache.
    pub(crate) fn cached_bytes(&self, of: &str) -> f64 {
        let metrics = self.http(of, "/metrics");
        let cached = metrics.lines().find_map(|line| line.strip_prefix("borealis_node_cache_bytes "));
        cached.expect("it is a metric").trim().parse().expect("it is a number")
    }

    /// The end of every log: short, since whoever reads of a failed test may see no more than the last page.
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

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let why = WHY.with_borrow(String::clone);
            eprintln!("the cluster of the failed test:\n{}\nit failed because: {why}", self.logs());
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

/// A MySQL server on this machine.
pub(crate) fn server_on(port: u16) -> OptsBuilder {
    OptsBuilder::new()
        .ip_or_hostname(Some("127.0.0.1"))
        .tcp_port(port)
        .prefer_socket(false)
        .tcp_connect_timeout(Some(Duration::from_secs(5)))
        .read_timeout(Some(Duration::from_secs(20)))
        .write_timeout(Some(Duration::from_secs(20)))
}

/// The program, which is built into the folder above that of tests and of examples.
pub(crate) fn borealis_node() -> Command {
    let this = std::env::current_exe().expect("the system knows it");
    let built = this.ancestors().nth(2).expect("cargo has built it into a folder of its own");
    Command::new(built.join("borealis-node"))
}

/// Runs the playground's command on a directory.
pub(crate) fn playground(data: &Path, arguments: &[&str]) -> Output {
    borealis_node()
        .arg("playground")
        .args(arguments)
        .arg("--data-dir")
        .arg(data)
        .output()
        .expect("the binary starts")
}

pub(crate) fn signal(name: &str, pids: &[String]) {
    if !pids.is_empty() {
        let mut kill = Command::new("kill");
        kill.arg(format!("-{name}")).args(pids).stderr(std::process::Stdio::null());
        kill.status().expect("kill starts");
    }
}

/// Instances or storage nodes in a state.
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

/// Looks at a condition again and again until it holds or the time is over.
pub(crate) fn poll<T>(limit: Duration, mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let end = Instant::now() + limit;
    loop {
        if let Some(found) = look() {
            return Some(found);
        }
        if Instant::now() >= end {
            return None;
        }
        std::thread::park_timeout(LOOK_AGAIN);
    }
}

pub(crate) fn pass(time: Duration) {
    std::thread::park_timeout(time);
}

/// Rounds of a test: few by default, many when RUN_SLOW_TESTS is set.
pub(crate) fn rounds(few: usize, many: usize) -> usize {
    if std::env::var_os("RUN_SLOW_TESTS").is_some() { many } else { few }
}

/// The number of MySQL's error in a failed statement.
pub(crate) fn code<T>(result: &mysql::Result<T>) -> Option<u16> {
    match result {
        Err(mysql::Error::MySqlError(error)) => Some(error.code),
        _ => None,
    }
}

/// Runs a statement that must work.
pub(crate) fn run(connection: &mut Conn, statement: &str) {
    if let Err(error) = connection.query_drop(statement) {
        panic!("{}: {error}", statement.chars().take(120).collect::<String>());
    }
}

/// The one value that a query gives.
pub(crate) fn value(connection: &mut Conn, query: &str) -> i64 {
    let found: mysql::Result<Option<i64>> = connection.query_first(query);
    found.unwrap_or_else(|error| panic!("{query}: {error}")).unwrap_or_else(|| panic!("{query}: no row"))
}

/// What the machine's host kept for others of the time that its processors wanted, and all of their time, since the start.
fn stolen() -> (u64, u64) {
    let all = std::fs::read_to_string("/proc/stat").expect("Linux counts it");
    let times: Vec<u64> =
        all.lines().next().into_iter().flat_map(str::split_whitespace).flat_map(str::parse).collect();
    (times[7], times[..8].iter().sum())
}

/// Of the processors' time, in percent: a host that takes more says nothing about our limits of time.
const STOLEN_MAX: u64 = 10;

/// Runs a test that measures; up to twice again if it fails while the machine's host has work for others.
pub(crate) fn undisturbed(test: impl Fn()) {
    for attempt in 1.. {
        let (stolen_before, all_before) = stolen();
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(&test));
        let (stolen, all) = stolen();
        let taken = 100 * (stolen - stolen_before) / (all - all_before).max(1);
        println!("the host took {taken} % of the processors' time meanwhile");
        match result {
            Ok(()) => return,
            Err(failure) if taken <= STOLEN_MAX || attempt == 3 => std::panic::resume_unwind(failure),
            Err(_) => {}
        }
    }
}
