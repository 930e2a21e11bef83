//! Interrupts two server tests on one cluster. Each database must end as it began, at once or after the printed
//! command, and no process of a test may survive. `SEED=n` chooses another order and other requests.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder, Row};
use tempfile::TempDir;

use super::disk::move_to_small_disk;
use crate::harness::{
    PlaygroundFixture, TestManifest, XorShift, borealis_node, members, name_of, poll, processes_in,
    query_value, run, signal,
};
use crate::server_test::{POST, serve};
use crate::tmpfs::Tmpfs;

const DATABASES: [&str; 2] = ["shop", "billing"];
const TIMEOUT: Duration = Duration::from_secs(180);
/// The tests leave a daemon, and a process without their environment.
const TESTS: &str = "setsid sleep 600 & env -i sleep 600 &
  post pay 200 && post migrate 200 && post order 200 && post pay 200";
/// The first four requests are the tests' own, and the others are replays.
const REQUESTS_BEFORE_FAULT_MAX: usize = 7;

const SCHEMA: [&str; 11] = [
    "CREATE DATABASE $ COLLATE utf8mb4_bin",
    "CREATE TABLE $.accounts (id INT PRIMARY KEY, balance INT, owner TEXT)",
    "CREATE TABLE $.orders (id INT AUTO_INCREMENT PRIMARY KEY, account INT, FOREIGN KEY (account) REFERENCES $.accounts (id))",
    "INSERT INTO $.accounts VALUES (1, 100, '$')",
    "CREATE TRIGGER $.charge AFTER INSERT ON $.orders FOR EACH ROW UPDATE $.accounts SET balance = balance - 1",
    "CREATE VIEW $.totals AS SELECT SUM(balance) AS total FROM $.accounts",
    "CREATE PROCEDURE $.close() DELETE FROM $.orders",
    "CREATE EVENT $.nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO CALL $.close()",
    "GRANT SELECT, INSERT ON $.* TO clerk",
    "GRANT UPDATE (owner) ON $.accounts TO clerk",
    "GRANT EXECUTE ON PROCEDURE $.close TO clerk",
];
/// It changes each kind of object, and may run twice.
const MIGRATION: [&str; 8] = [
    "DROP EVENT IF EXISTS $.nightly",
    "CREATE EVENT IF NOT EXISTS $.hourly ON SCHEDULE EVERY 1 HOUR STARTS '2037-01-01' DO SELECT 1",
    "DROP PROCEDURE IF EXISTS $.close",
    "DROP VIEW IF EXISTS $.totals",
    "CREATE TABLE IF NOT EXISTS $.notes (id INT PRIMARY KEY)",
    "REVOKE IF EXISTS INSERT ON $.* FROM clerk",
    "GRANT DELETE ON $.orders TO clerk WITH GRANT OPTION",
    "ALTER DATABASE $ COLLATE utf8mb4_general_ci",
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    /// Only Ctrl-C or a kill.
    Signal,
    Failover,
    FullDisk,
}

/// Holds one request of either server, before its write.
#[derive(Clone, Copy, PartialEq)]
enum Gate {
    ClosesAfter(usize),
    Holds(&'static str),
    Released,
    Open,
}

fn answer(
    address: &OptsBuilder,
    database: &'static str,
    gate: &Mutex<Gate>,
    path: &str,
) -> mysql::Result<u16> {
    let state = || gate.lock().expect("no panic");
    let is_held = {
        let mut gate = state();
        let before = *gate;
        if let Gate::ClosesAfter(count) = before {
            *gate = count.checked_sub(1).map_or(Gate::Holds(database), Gate::ClosesAfter);
        }
        before == Gate::ClosesAfter(0)
    };
    if is_held {
        poll(TIMEOUT, || (*state() == Gate::Released).then_some(()));
    }
    let statements: &[&str] = match path {
        "/migrate" => &MIGRATION,
        "/order" => &["INSERT INTO $.orders (account) VALUES (1)"],
        _ => &["UPDATE $.accounts SET balance = balance - 30"],
    };
    let result = Conn::new(address.clone().db_name(Some(database)))
        .and_then(|mut sql| statements.iter().try_for_each(|it| sql.query_drop(it.replace('$', database))));
    if is_held {
        *state() = Gate::Open;
    }
    result.map(|()| 200)
}

/// Returns everything that the cluster has of the user's, as text.
fn dump(cluster: &PlaygroundFixture) -> BTreeSet<String> {
    let mut statements = vec!["SHOW DATABASES".to_owned(), "SHOW GRANTS FOR clerk".to_owned()];
    let mut sql = cluster.connect("cluster");
    for database in DATABASES {
        let objects = [
            "SHOW CREATE DATABASE $",
            "SHOW CREATE VIEW $.totals",
            "SHOW CREATE PROCEDURE $.close",
            "SHOW CREATE EVENT $.nightly",
            "SELECT event_name, status FROM information_schema.events WHERE event_schema = '$'",
            "SELECT trigger_name, action_statement FROM information_schema.triggers WHERE trigger_schema = '$'",
        ];
        statements.extend(objects.map(|it| it.replace('$', database)));
        for table in sql.query::<String, _>(format!("SHOW TABLES FROM {database}")).unwrap_or_default() {
            statements
                .extend(["SHOW CREATE TABLE", "SELECT * FROM"].map(|it| format!("{it} {database}.{table}")));
        }
    }
    // A reset puts the database's name in backticks.
    let format =
        |row: Row| Vec::from_iter(row.unwrap().iter().map(|it| it.as_sql(true).replace('`', ""))).join(" ");
    let read = |statement: &String| format!("{statement}: {:?}", sql.query_map(statement, format));
    statements.iter().map(read).collect()
}

#[track_caller]
fn assert_unchanged(cluster: &PlaygroundFixture, before: &BTreeSet<String>) {
    let after = dump(cluster);
    assert!(after == *before, "before: {:#?}\nafter: {:#?}", before - &after, &after - before);
}

fn password(cluster: &PlaygroundFixture) -> String {
    cluster.status()["credentials"]["password"].as_str().expect("a password").to_owned()
}

/// A `playground test` in its own directory.
struct TestCommand {
    child: Child,
    dir: TempDir,
}

impl Drop for TestCommand {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

impl TestCommand {
    fn start(cluster: &PlaygroundFixture, options: &[&str], tests: &str) -> Self {
        let (status, mut command) = (cluster.status(), borealis_node());
        let dir = tempfile::tempdir().expect("a temporary directory");
        let output = File::create(dir.path().join("output")).expect("a file");
        command
            .args(["playground", "test"])
            .args(options)
            .current_dir(&dir)
            .env("MYSQL_PWD", password(cluster));
        for endpoint in ["cluster", "reader"] {
            command.args(["--url", &format!("mysql://admin@127.0.0.1:{}/app", status[endpoint]["port"])]);
        }
        command.args(["--", "bash", "-c", &format!("{POST}; {tests}")]).stdin(Stdio::null());
        command.stdout(output.try_clone().expect("a descriptor")).stderr(output);
        Self { child: command.spawn().expect("it starts"), dir }
    }

    fn output(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("output")).expect("it is text")
    }

    fn has_exited(&mut self) -> bool {
        self.child.try_wait().expect("it is a child").is_some()
    }

    fn signal(&mut self, name: &str) {
        if !self.has_exited() {
            signal(name, &[self.child.id().to_string()]);
        }
    }

    fn wait_for_output(&self, text: &str) {
        let has_printed = poll(TIMEOUT, || self.output().contains(text).then_some(()));
        assert!(has_printed.is_some(), "no {text:?} in {}", self.output());
    }

    /// Returns the exit code, once no process of the command is left.
    fn finish(&mut self) -> Option<i32> {
        let dir: PathBuf = self.dir.path().canonicalize().expect("it exists");
        let has_ended = poll(TIMEOUT, || (self.has_exited() && processes_in(&dir).is_empty()).then_some(()));
        assert!(has_ended.is_some(), "still running: {:?}\n{}", processes_in(&dir), self.output());
        self.child.wait().expect("it has exited").code()
    }

    /// Runs the last restore command that the test has printed.
    fn run_printed_command(&self, cluster: &PlaygroundFixture) -> (Option<i32>, String) {
        let output = self.output();
        let line = output.lines().rfind(|line| line.contains("--restore")).expect("it has printed a command");
        let mut shell = Command::new("sh");
        shell.args(["-c", line.rsplit(": ").next().expect("a line")]).env("MYSQL_PWD", password(cluster));
        let result = shell.output().expect("it starts");
        (result.status.code(), String::from_utf8_lossy(&result.stderr).into_owned())
    }
}

struct Bench {
    disks: Vec<Tmpfs>,
    cluster: PlaygroundFixture,
    gate: Arc<Mutex<Gate>>,
    servers: [String; 2],
    random: XorShift,
}

fn start_cluster() -> PlaygroundFixture {
    let extra_spec = "  parameters:\n    borealis_application_tests: \"ON\"\n";
    let manifest = TestManifest { instances: 2, storage: 3, extra_spec, ..TestManifest::single_master() };
    let cluster = PlaygroundFixture::up(&manifest, &[]);
    let mut admin = cluster.connect("cluster");
    run(&mut admin, "CREATE USER clerk");
    for database in DATABASES {
        SCHEMA.iter().for_each(|statement| run(&mut admin, &statement.replace('$', database)));
    }
    cluster
}

impl Bench {
    fn set_gate(&self, gate: Gate) {
        *self.gate.lock().expect("no panic") = gate;
    }

    fn release_request(&self) {
        self.set_gate(Gate::Released);
        poll(TIMEOUT, || (*self.gate.lock().expect("no panic") == Gate::Open).then_some(()))
            .expect("it answers");
    }

    /// Starts both tests, and returns first the one whose request is held.
    fn start_tests(&mut self) -> [TestCommand; 2] {
        let count = self.random.below(REQUESTS_BEFORE_FAULT_MAX + 1);
        self.set_gate(Gate::ClosesAfter(count));
        let mut tests = [0, 1].map(|index| {
            let options = [
                "--scenarios=deadlock",
                "--server",
                &self.servers[index],
                "--reset-database",
                DATABASES[index],
            ];
            TestCommand::start(&self.cluster, &options, TESTS)
        });
        let held = poll(TIMEOUT, || match *self.gate.lock().expect("no panic") {
            Gate::Holds(database) => Some(Some(database)),
            _ => tests.iter_mut().all(TestCommand::has_exited).then_some(None),
        });
        let held = held.flatten().unwrap_or_else(|| panic!("{}\n{}", tests[0].output(), tests[1].output()));
        println!("  holding request {count} of {held}");
        tests.rotate_left(usize::from(held == DATABASES[1]));
        tests
    }

    fn fail_over(&self, test: &TestCommand) {
        let old = self.cluster.writer();
        self.cluster.playground(&["kill", &old]);
        self.cluster.wait_for_another_writer(&old);
        self.cluster.playground(&["start", &old]);
        self.cluster.wait_until_ready();
        // The test is alive, so nothing may take its saved data.
        let mut admin = self.cluster.connect("cluster");
        let is_locked =
            || (query_value(&mut admin, "SELECT IS_FREE_LOCK('borealis_test_state')") == 0).then_some(());
        poll(TIMEOUT, is_locked).expect("the test takes its lock again");
        let (code, text) = test.run_printed_command(&self.cluster);
        assert!(code == Some(2) && text.contains("another test is running"), "{text}");
    }

    fn interrupt(&mut self, (fault, is_killed): (Fault, bool)) {
        let [mut test, mut other] = self.start_tests();
        if matches!(fault, Fault::Failover | Fault::FullDisk) {
            assert_eq!(other.finish(), Some(2), "{}", other.output());
            other.wait_for_output("another test is running");
        }
        match fault {
            Fault::Signal => {}
            Fault::Failover => self.fail_over(&test),
            Fault::FullDisk => {
                self.disks.iter().for_each(Tmpfs::fill);
                self.cluster.wait_for("two full disks", |state| {
                    members(state, "storage").filter(|one| one["state"] == "unready").count() == 2
                });
            }
        }
        if fault == Fault::Failover && !is_killed {
            // The test goes on, and may have findings.
            self.release_request();
            let code = test.finish();
            return assert!(code.is_some() && test.output().contains("Restoring"), "{}", test.output());
        }
        test.signal(if is_killed && fault != Fault::FullDisk { "KILL" } else { "INT" });
        // The request writes only after the tests' own processes have gone.
        let is_alone = || (processes_in(test.dir.path()).len() <= 2).then_some(());
        poll(TIMEOUT, is_alone).expect("the processes end while the server still has a request");
        self.release_request();
        if fault == Fault::FullDisk {
            test.wait_for_output("Restoring");
            is_killed.then(|| test.signal("KILL"));
            self.disks.iter().for_each(Tmpfs::empty);
        }
        let code = test.finish();
        println!("  exit code {code:?}");
        // The other test may have started meanwhile.
        other.signal("INT");
        other.finish();
        if is_killed {
            let (code, text) = test.run_printed_command(&self.cluster);
            assert!(code == Some(0) && text.contains("as it was before"), "{}\n{text}", test.output());
        } else {
            assert_eq!(code, Some(130), "{}", test.output());
        }
    }
}

#[test]
fn databases_end_as_they_began_after_ctrl_c_a_kill_a_failover_and_a_full_disk() {
    let seed: u64 = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(1);
    let (cluster, mut disks) = (start_cluster(), Vec::new());
    for name in members(&cluster.status(), "storage").map(name_of).skip(1) {
        cluster.playground(&["stop", &name]);
        let Some(disk) = move_to_small_disk(&cluster.storage_dir(&name), 96) else { return };
        disks.push(disk);
        cluster.playground(&["start", &name]);
        cluster.wait_until_ready();
    }
    let (before, gate) = (dump(&cluster), Arc::new(Mutex::new(Gate::Open)));
    assert!(before.iter().all(|line| line.contains(": Ok(")), "{before:#?}");
    let servers = DATABASES.map(|database| {
        let (address, gate) = (cluster.address("cluster"), gate.clone());
        serve(move |path| answer(&address, database, &gate, path))
    });
    let random = XorShift(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let mut bench = Bench { disks, cluster, gate, servers, random };
    let mut faults =
        [Fault::Signal, Fault::Failover, Fault::FullDisk].map(|it| [(it, false), (it, true)]).concat();
    while !faults.is_empty() {
        let fault = faults.remove(bench.random.below(faults.len()));
        println!("SEED={seed}: {fault:?}");
        bench.interrupt(fault);
        assert_unchanged(&bench.cluster, &before);
    }
}

#[test]
fn what_a_reset_cannot_cover_is_refused_or_reported() {
    let cluster = start_cluster();
    let (address, mut admin) = (cluster.address("cluster"), cluster.connect("cluster"));
    let server = serve(move |path| {
        let statement = match path {
            "/drop" => "DROP DATABASE shop",
            "/other" => "UPDATE billing.accounts SET balance = 0",
            _ => "CREATE TABLE app.lines (id INT, FOREIGN KEY (id) REFERENCES shop.accounts (id))",
        };
        Conn::new(address.clone())?.query_drop(statement).map(|()| 200)
    });
    let assert_ends_with = |request: &str, message: &str| {
        let options = ["--server", &server, "--reset-database=shop"];
        let mut test = TestCommand::start(&cluster, &options, &format!("post {request} 200"));
        assert!(test.finish() == Some(2) && test.output().contains(message), "{}", test.output());
        test
    };
    let before = dump(&cluster);
    assert_ends_with("drop", "have dropped a database");
    assert_unchanged(&cluster, &before);

    let test = assert_ends_with("link", "shop is NOT restored: cannot query the cluster: error 3730");
    assert_ends_with("drop", "an earlier test has ended without restoring shop");
    run(&mut admin, "DROP TABLE app.lines");
    assert_eq!(test.run_printed_command(&cluster).0, Some(0));
    assert_unchanged(&cluster, &before);

    assert_ends_with(
        "other",
        "also writes the database billing, so the test has stopped, and has not restored",
    );
    for (create, drop, message) in [
        (
            "CREATE TABLE app.lines (id INT, FOREIGN KEY (id) REFERENCES shop.accounts (id))",
            "TABLE app.lines",
            "error 3730",
        ),
        (
            "CREATE TRIGGER shop.t AFTER DELETE ON shop.orders FOR EACH ROW DELETE FROM `billing`.orders",
            "TRIGGER shop.t",
            "its trigger t writes the database billing",
        ),
        (
            "CREATE EVENT shop.e ON SCHEDULE AT NOW() + INTERVAL 1 HOUR DO SELECT 1",
            "EVENT shop.e",
            "its event e",
        ),
    ] {
        run(&mut admin, create);
        let before = dump(&cluster);
        assert_ends_with(
            "drop",
            &format!("the test has not started, because it could not restore shop: {message}"),
        );
        assert_unchanged(&cluster, &before);
        run(&mut admin, &format!("DROP {drop}"));
    }
}

#[test]
fn copy_is_kept_if_the_first_restore_fails_and_the_data_differs() {
    let cluster = start_cluster();
    let (mut admin, server) = (cluster.connect("cluster"), serve(|_| Ok(200)));
    run(&mut admin, "CREATE TABLE app.lines (id INT, FOREIGN KEY (id) REFERENCES shop.accounts (id))");
    let mut test = TestCommand::start(&cluster, &["--server", &server, "--reset-database=shop"], "true");
    std::thread::scope(|scope| {
        let exit = scope.spawn(|| test.finish());
        while !exit.is_finished() {
            run(&mut admin, "INSERT INTO shop.orders (account) VALUES (1)");
        }
    });
    assert!(test.output().contains("shop may differ from its copy, which is kept"), "{}", test.output());
    run(&mut admin, "DROP TABLE app.lines");
    assert_eq!(test.run_printed_command(&cluster).0, Some(0));
}

#[test]
fn preparing_a_race_fires_no_trigger() {
    let cluster = start_cluster();
    let (address, mut admin) = (cluster.address("cluster"), cluster.connect("cluster"));
    run(&mut admin, "CREATE PROCEDURE shop.refund() UPDATE billing.accounts SET balance = balance + 10");
    run(&mut admin, "CREATE TRIGGER shop.refund AFTER DELETE ON shop.orders FOR EACH ROW CALL refund()");
    run(&mut admin, "CREATE TABLE shop.visits (id INT AUTO_INCREMENT PRIMARY KEY)");
    let server = serve(move |path| {
        let mut sql = Conn::new(address.clone().db_name(Some("shop")))?;
        if path == "/visit" {
            return sql.query_drop("INSERT INTO visits VALUES ()").map(|()| 200);
        }
        if sql.query_first::<u8, _>("SELECT 1 FROM orders")?.is_some() {
            return Ok(409);
        }
        sql.query_drop("INSERT INTO orders (account) VALUES (1)").map(|()| 200)
    });
    let (before, options) =
        (dump(&cluster), ["--scenarios=race", "--server", &server, "--reset-database=shop"]);
    let mut test =
        TestCommand::start(&cluster, &options, "post order 200 && post visit 200 && post again 409");
    // This race starts from the state after the visit, without the first order.
    assert!(
        test.finish() == Some(1) && test.output().contains("POST /order with POST /again"),
        "{}",
        test.output()
    );
    assert_unchanged(&cluster, &before);
}
