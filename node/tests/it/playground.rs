//! The playground's commands.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use node_api::basic_authorization;

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, borealis_node, error_code, instance, members,
    parent_of, playground, poll, query_value, run, sleep,
};

/// Returns how often the threads of these processes have gone to sleep.
fn voluntary_context_switches(pids: &[String]) -> u64 {
    let threads =
        pids.iter().flat_map(|pid| std::fs::read_dir(format!("/proc/{pid}/task")).expect("it runs"));
    let count = |thread: std::fs::DirEntry| {
        let status = std::fs::read_to_string(thread.path().join("status")).ok()?;
        status
            .lines()
            .find_map(|line| line.strip_prefix("voluntary_ctxt_switches:")?.trim().parse::<u64>().ok())
    };
    threads.flatten().filter_map(count).sum()
}

/// Most of an idle cluster's CPU time is the cost of waking its threads. Heartbeats need about 120 wake-ups a second.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn idle_cluster_wakes_rarely() {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    let (pids, mut rates) = (cluster.pids(), Vec::new());
    let is_quiet = poll(DEFAULT_TIMEOUT, || {
        let (before, began) = (voluntary_context_switches(&pids), Instant::now());
        sleep(Duration::from_secs(3));
        let rate =
            voluntary_context_switches(&pids).saturating_sub(before) as f64 / began.elapsed().as_secs_f64();
        rates.push(rate);
        (1.0..375.0).contains(&rate).then_some(())
    });
    assert!(is_quiet.is_some(), "wake-ups per second: {rates:?}");
}

fn up_status_and_down(manifest: &TestManifest, writers: usize) {
    let cluster = PlaygroundFixture::up(manifest, &[]);
    let state = cluster.status();
    assert_eq!(state["mode"], manifest.mode);
    assert_eq!(members(&state, "instances").count(), 3);
    assert_eq!(members(&state, "storage").filter(|one| one["state"] == "ready").count(), 6);
    assert_eq!(members(&state, "instances").filter(|one| one["role"] == "writer").count(), writers);
    assert_eq!(state["cluster"].is_null(), writers == 3, "only single-master has a cluster endpoint");
    assert_eq!(query_value(&mut cluster.connect("it-0"), "SELECT 1"), 1);
    let pids = cluster.pids();
    assert_eq!(pids.len(), 9);
    cluster.playground(&["down"]);
    for pid in pids {
        assert!(parent_of(&pid).is_none(), "process {pid} outlived `down`");
    }
}

#[test]
fn up_status_and_down_work_in_single_master_mode() {
    up_status_and_down(&TestManifest::single_master(), 1);
}

#[test]
fn up_status_and_down_work_in_multi_master_mode() {
    up_status_and_down(&TestManifest::multi_master(), 3);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs all of 127.0.0.0/8")]
fn endpoints_under_a_domain_have_distinct_addresses_and_one_port() {
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &["--domain", "a.test"]);
    let state = cluster.status();
    let hosts: Vec<_> = members(&state, "hosts").collect();
    let names = ["it.cluster-a.test", "it.cluster-ro-a.test", "it-0.a.test", "it-1.a.test", "it-2.a.test"];
    assert!(hosts.iter().map(|host| &host["name"]).eq(names), "{hosts:?}");
    for (ordinal, host) in hosts[2..].iter().enumerate() {
        let name = format!("it-{ordinal}");
        assert_eq!(instance(&state, &name)["host"], host["address"]);
        assert_eq!(instance(&state, &name)["port"], state["cluster"]["port"]);
        let there = format!("SELECT @@aurora_server_id = '{name}'");
        assert_eq!(query_value(&mut cluster.connect(&name), &there), 1);
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs all of 127.0.0.0/8")]
fn default_cluster_starts_without_manifest_on_the_given_address() {
    let cluster = PlaygroundFixture::up_default(&["--bind", "0.0.0.0"]);
    for (endpoint, query) in [
        ("cluster", "SELECT @@innodb_read_only = 0 AND DATABASE() = 'app'"),
        ("reader", "SELECT @@innodb_read_only"),
        ("shop-0", "SELECT @@aurora_server_id = 'shop-0'"),
        ("shop-2", "SELECT @@aurora_server_id = 'shop-2'"),
    ] {
        // A local address other than the default.
        let address = cluster.address(endpoint).ip_or_hostname(Some("127.0.0.2"));
        let mut connection = mysql::Conn::new(address).expect("it listens there as well");
        assert_eq!(query_value(&mut connection, query), 1, "{endpoint}");
    }
    cluster.playground(&["kill", "shop-0"]);
    let refused = mysql::Conn::new(cluster.address("shop-0"));
    assert_eq!(error_code(&refused), Some(1053), "immediately, because no other instance could serve it");
    cluster.playground(&["down", "--keep-data"]);
    cluster.playground(&["up", "--detach"]);
    assert_eq!(members(&cluster.status(), "instances").count(), 3);
}

fn up(data: &Path, manifest: &str) -> Output {
    let mut file = tempfile::NamedTempFile::new().expect("a temporary file");
    file.write_all(manifest.as_bytes()).expect("the manifest can be written");
    let file = file.path().to_str().expect("temporary paths are text");
    playground(data, &["up", "-f", file, "--port", "0", "--detach"])
}

#[test]
fn invalid_manifest_is_rejected_with_the_allowed_values() {
    let good =
        TestManifest { extra_spec: "  promotionTiers:\n    it-1: 0\n", ..TestManifest::single_master() }
            .yaml();
    for (from, to, allowed) in [
        ("mode: SingleMaster", "mode: SingelMaster", "expected `SingleMaster` or `MultiMaster`"),
        ("it-1: 0", "it-1: 16", "between 0 (promoted first) and 15"),
        ("instances: 3", "instances: 0", "between 1 and 16"),
        ("nodes: 6", "nodes: 4", "3 or 6"),
    ] {
        assert!(good.contains(from));
        let dir = tempfile::tempdir().expect("a temporary directory");
        let output = up(&dir.path().join("data"), &good.replace(from, to));
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{to}: {said}");
        assert!(said.contains(allowed), "{to}: {said}");
    }
}

#[test]
fn keep_data_preserves_rows_and_immutable_changes_are_rejected() {
    let manifest = TestManifest::single_master();
    let cluster = PlaygroundFixture::up(&manifest, &[]);
    let mut connection = cluster.connect("cluster");
    run(&mut connection, "CREATE TABLE kept (id INT PRIMARY KEY)");
    run(&mut connection, "INSERT INTO kept VALUES (7)");
    cluster.playground(&["down", "--keep-data"]);
    for (changed, what) in [
        (TestManifest { mode: "MultiMaster", ..manifest }, "mode"),
        (TestManifest { storage: 3, ..manifest }, "storage.nodes"),
    ] {
        let refused = up(&cluster.data(), &changed.yaml());
        let said = String::from_utf8_lossy(&refused.stderr);
        assert_eq!(refused.status.code(), Some(2), "{said}");
        assert!(said.contains(what) && said.contains("cannot change"), "{said}");
    }
    cluster.restart();
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT id FROM kept"), 7, "nothing was harmed");
}

#[test]
fn commands_act_only_on_their_own_directory_after_a_copy_or_a_move() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    cluster.playground(&["snapshot", "old"]);
    run(&mut cluster.connect("cluster"), "CREATE TABLE kept (id INT PRIMARY KEY)");
    let errors = |output: Output| String::from_utf8_lossy(&output.stderr).into_owned();

    let copy = cluster.data().with_file_name("copy");
    std::fs::create_dir(&copy).expect("a new directory");
    let parts =
        ["playground.json", "control.sock", "lock", "snapshots"].map(|name| cluster.data().join(name));
    assert!(Command::new("cp").arg("-a").args(parts).arg(&copy).status().expect("cp starts").success());
    let said = errors(playground(&copy, &["restore", "old"]));
    assert!(
        said.contains("not running") && said.contains(&format!("up --data-dir {}", copy.display())),
        "{said}"
    );
    assert!(playground(&copy, &["down"]).status.success());
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT COUNT(*) FROM kept"), 0);

    // This path is too long for a socket address.
    let moved = cluster.data().with_file_name("m".repeat(120));
    std::fs::rename(cluster.data(), &moved).expect("moved");
    let (status, restore) = (playground(&moved, &["status"]), playground(&moved, &["restore", "old"]));
    let down = playground(&moved, &["down", "--keep-data"]);
    let recreated = cluster.data().exists();
    let up = playground(&moved, &["up", "--port", "0", "--detach"]);
    // The harness stops the cluster at its old path.
    std::fs::rename(&moved, cluster.data()).expect("moved back");
    assert!(status.status.success() && down.status.success() && !recreated, "{status:?} {down:?}");
    assert!(errors(restore).contains("was moved"));
    let printed = String::from_utf8_lossy(&up.stdout);
    let hints: Vec<&str> = printed.lines().filter(|line| line.contains("borealis-node playground")).collect();
    let named = format!("--data-dir {}", moved.display());
    assert!(!hints.is_empty() && hints.iter().all(|line| line.ends_with(&named)), "{up:?}");
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT COUNT(*) FROM kept"), 0);
}

#[test]
fn on_a_terminal_down_asks_before_it_deletes_data() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let down = |answer: &str| {
        let program = borealis_node();
        let line = format!("{:?} playground down --data-dir {:?}", program.get_program(), cluster.data());
        let mut terminal = Command::new("script");
        terminal.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
        let mut terminal =
            terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("script starts");
        let mut keyboard = terminal.stdin.take().expect("a pipe");
        keyboard.write_all(answer.as_bytes()).expect("it reads");
        let output = terminal.wait_with_output().expect("it ends");
        assert!(String::from_utf8_lossy(&output.stdout).contains("[y/N]"), "{output:?}");
        output.status.success()
    };
    assert!(!down("\n"));
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT 1"), 1);
    assert!(down("y\n") && !cluster.data().exists());
}

#[test]
fn a_new_password_in_the_file_reaches_status_failover_and_the_console() {
    let cluster = PlaygroundFixture::up(&TestManifest { instances: 2, ..TestManifest::small() }, &[]);
    std::fs::write(cluster.data().join("password"), "new word\n").expect("written");
    let state = cluster.status();
    assert_eq!(state["credentials"]["password"], "new word");
    assert_eq!(query_value(&mut cluster.connect("cluster"), "SELECT 1"), 1);

    let console = state["console"].as_str().and_then(|url| url.split('/').nth(2)).expect("it has a console");
    let (mut stream, mut page) = (TcpStream::connect(console).expect("it listens"), String::new());
    let login = basic_authorization(b"admin", b"new word");
    write!(stream, "GET / HTTP/1.0\r\nHost: {console}\r\nAuthorization: {login}\r\n\r\n").expect("it reads");
    stream.read_to_string(&mut page).expect("it answers");
    assert!(page.starts_with("HTTP/1.0 200"), "{page}");

    let writer = cluster.writer();
    let handed_over = || cluster.try_playground(&["failover"]).status.success().then_some(());
    assert!(poll(DEFAULT_TIMEOUT, handed_over).is_some());
    cluster.wait_for_another_writer(&writer);
}
