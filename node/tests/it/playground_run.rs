//! `playground run`: what its program sees, its exit codes, and what remains after it.

mod image_contract;
mod isolation;
#[cfg(target_os = "linux")]
mod without_prctl;

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use mysql::{Conn, Opts, OptsBuilder};
use tempfile::TempDir;

use crate::harness::{
    ClusterPermit, DEFAULT_TIMEOUT, TestManifest, borealis_node, playground, poll, processes_in, query_value,
    run, signal,
};
use crate::prerequisites::are_installed;

const INIT_SQL: &str = "CREATE TABLE t (n INT PRIMARY KEY); INSERT INTO t VALUES (1)";
const COUNT_ROWS: &str = "SELECT COUNT(*) FROM t";
/// Leaves a daemon that only its ancestry identifies.
const START_DAEMON: &str = "(env -i setsid sleep 600 </dev/null >/dev/null 2>&1 &)";
const FREEZE_NODES: &str = r#""$NODE" playground pause shop-1 shop-storage-0 >/dev/null || exit"#;

/// The working directory of a test's runs. Their data is in its subdirectory `data`.
struct RunFixture {
    dir: TempDir,
    _permit: ClusterPermit,
}

impl RunFixture {
    fn new(clusters: usize) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::create_dir(dir.path().join("data")).expect("a new directory");
        let fixture = Self { dir, _permit: ClusterPermit::acquire(clusters) };
        fixture.write("init.sql", INIT_SQL);
        fixture
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.dir.path().join(name), text).expect("a new file");
    }

    /// Returns a command in the fixture's directory, with the binary in `$NODE`.
    fn command(&self, program: impl AsRef<Path>) -> Command {
        // The tests may have inherited ignored signals.
        let mut command = Command::new("env");
        command
            .args(cfg!(target_os = "linux").then_some("--default-signal"))
            .arg(program.as_ref())
            .current_dir(&self.dir)
            .process_group(0);
        command.env("NODE", borealis_node().get_program());
        command
    }

    fn playground_run(&self, options: &[&str], program: &[&str]) -> Command {
        let mut command = self.command(borealis_node().get_program());
        command.args(["playground", "run", "--temp-dir", "data"]).args(options).arg("--").args(program);
        command
    }

    /// Returns the exit code, the standard output and the standard error of a run that must leave nothing.
    fn finish(&self, options: &[&str], program: &[&str]) -> (i32, String, String) {
        let output = self.playground_run(options, program).output().expect("it starts");
        self.assert_clean();
        let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
        (output.status.code().expect("it exits"), text(output.stdout), text(output.stderr))
    }

    /// Starts a program that runs the script, prints its environment, and exits when its input closes.
    fn start(&self, options: &[&str], script: &str) -> BackgroundRun {
        let script = format!("{script}; echo REAPER=$PPID; env | grep '^DATABASE_'; echo ready; exec cat");
        BackgroundRun::spawn(self.playground_run(options, &["sh", "-c", &script]))
    }

    fn data_dirs(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.dir.path().join("data")).expect("it exists");
        entries.map(|entry| entry.expect("an entry").path()).collect()
    }

    fn wait_for_processes_to_end(&self) {
        poll(DEFAULT_TIMEOUT, || processes_in(self.dir.path()).is_empty().then_some(())).expect("they end");
    }

    /// Leaves no process to clean up. The program and the cluster must end all the same.
    fn kill_run_and_reaper_at_once(&self) {
        let mut killed = self.start(&[], FREEZE_NODES);
        let both = [killed.child.id().to_string(), killed.variable("REAPER")];
        let _input = killed.child.stdin.take();
        signal("STOP", &both);
        signal("KILL", &both);
        killed.child.wait().expect("it has started");
        self.wait_for_processes_to_end();
    }

    fn assert_clean(&self) {
        assert_eq!((processes_in(self.dir.path()), self.data_dirs()), (Vec::new(), Vec::new()));
    }
}

impl Drop for RunFixture {
    fn drop(&mut self) {
        signal("KILL", &processes_in(self.dir.path()));
    }
}

struct BackgroundRun {
    child: Child,
    output: BufReader<ChildStdout>,
    lines: Vec<String>,
}

impl BackgroundRun {
    fn spawn(mut command: Command) -> Self {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        Self { child, output, lines: Vec::new() }
    }

    fn wait_for_line(&mut self, end: &str) {
        while !self.lines.iter().any(|line| line.ends_with(end)) {
            let line = self.output.by_ref().lines().next();
            self.lines.push(line.unwrap_or_else(|| panic!("no {end:?} in {:?}", self.lines)).expect("text"));
        }
    }

    fn variable(&mut self, name: &str) -> String {
        self.wait_for_line("ready");
        let value = self.lines.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        value.expect("the variable is set").to_owned()
    }

    fn connect(&mut self, variable: &str) -> Conn {
        connect(&self.variable(variable))
    }

    fn stop(mut self) {
        assert_eq!(self.child.wait().expect("it has started").code(), Some(0));
    }
}

fn connect(url: &str) -> Conn {
    Conn::new(OptsBuilder::from_opts(Opts::from_url(url).expect("a URL")).prefer_socket(false))
        .expect("a session")
}

#[test]
fn the_only_storage_node_cannot_lose_its_disk() {
    let script = r#""$NODE" playground lose-disk shop-storage-0"#;
    let (code, _, errors) = RunFixture::new(1).finish(&[], &["sh", "-c", script]);
    assert!(code != 0 && errors.contains("shop-storage-0 has the only copy of the data"), "{code}: {errors}");
}

#[test]
fn program_starts_with_the_initial_data_on_the_writer_and_the_replica() {
    if !are_installed(&["mysql"]) {
        return;
    }
    let fixture = RunFixture::new(1);
    fixture.write("more.sql", "SELECT * FROM t WHERE FALSE; INSERT INTO t SELECT 2 WHERE FOUND_ROWS() = 0");
    let setup = r#"echo migrating; "$NODE" playground connect -- -e 'INSERT INTO t VALUES (3)'"#;
    let mut running = fixture.start(&["--init", "init.sql", "--init", "more.sql", "--setup", setup], "true");
    for (variable, is_replica) in [("DATABASE_READER_URL", 1), ("DATABASE_URL", 0)] {
        let mut session = running.connect(variable);
        assert_eq!(query_value(&mut session, COUNT_ROWS), 3);
        assert_eq!(query_value(&mut session, "SELECT @@innodb_read_only"), is_replica);
    }
    assert!(running.lines[0].starts_with("REAPER="), "only the program writes to standard output");
    running.stop();
    fixture.assert_clean();
}

#[test]
fn multi_master_cluster_has_two_writers_that_know_the_user() {
    let fixture = RunFixture::new(1);
    let extra_spec = "  users: [{name: web, grants: [{database: app, privileges: [SELECT, INSERT]}]}]\n";
    fixture.write("cluster.yaml", &TestManifest { instances: 2, extra_spec, ..TestManifest::small() }.yaml());
    let options = ["-f", "cluster.yaml", "--mode", "multi-master", "--user", "web", "--init", "init.sql"];
    let mut running = fixture.start(&options, "true");
    for (row, url) in (2..).zip(running.variable("DATABASE_WRITER_URLS").split(',')) {
        assert!(url.starts_with("mysql://web:"));
        run(&mut connect(url), &format!("INSERT INTO t VALUES ({row})"));
    }
    assert_eq!(query_value(&mut running.connect("DATABASE_URL"), COUNT_ROWS), 3);
    running.stop();
}

#[test]
fn init_sql_gets_its_definers_and_can_call_a_procedure_in_a_transaction() {
    let fixture = RunFixture::new(1);
    // The placeholder for admin@localhost must not keep admin@% from logging in.
    let script = "CREATE DEFINER = admin@localhost PROCEDURE seed() INSERT INTO t VALUES (2);
        /*!50001 CREATE */ /*!50013 DEFINER=`root`@`localhost` SQL SECURITY DEFINER */ VIEW v AS SELECT * FROM t;
        BEGIN; CALL seed(); ROLLBACK;
        BEGIN; CALL seed(); INSERT INTO t VALUES (3); INSERT INTO t SELECT 3 + ROW_COUNT(); COMMIT";
    fixture.write("dump.sql", script);
    let mut running = fixture.start(&["--init", "init.sql", "--init", "dump.sql"], "true");
    let mut session = running.connect("DATABASE_URL");
    assert_eq!(query_value(&mut session, "SELECT COUNT(*) FROM v"), 4);
    running.stop();
}

#[test]
fn playground_commands_of_the_program_act_on_its_cluster() {
    let script = r#""$NODE" playground failover && "$NODE" playground status"#;
    let (code, output, errors) = RunFixture::new(1).finish(&[], &["sh", "-c", script]);
    assert!(code == 0 && output.contains("shop-1 is the writer"), "{output}{errors}");
}

#[test]
fn exit_code_is_that_of_a_shell() {
    let (fixture, leave_daemon) = (RunFixture::new(1), format!("{START_DAEMON}; exit 7"));
    for (program, expected) in [
        (&["sh", "-c", &leave_daemon][..], 7),
        (&["sh", "-c", "kill -KILL $$"], 137),
        (&["./init.sql"], 126),
        (&["./missing"], 127),
    ] {
        let (code, output, errors) = fixture.finish(&[], program);
        assert_eq!((code, output.as_str()), (expected, ""), "{errors}");
    }
}

#[test]
fn program_does_not_start_after_a_failure() {
    let fixture = RunFixture::new(1);
    fixture.write("wrong.sql", "INSERT INTO missing VALUES (1)");
    fixture.write("count.sql", "DO 1; SET @rows = ROW_COUNT()");
    fixture.write("one.yaml", &TestManifest::small().yaml());
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let used_port = listener.local_addr().expect("an address").port().to_string();
    for (options, message) in [
        (&["--init", "wrong.sql"][..], "(wrong.sql) failed"),
        (&["--init", "count.sql"], "ROW_COUNT() would not describe"),
        (&["--init", "missing.sql"], "cannot read"),
        (&["--setup", "exit 3"], "the setup command failed (exit status: 3)"),
        (&["--port", &used_port], "already in use"),
        (&["--data-dir", "other"], "remove --data-dir"),
        (&["--stale-reader", "--mode", "multi-master"], "a stale reader needs a replica"),
        (&["--stale-reader", "-f", "one.yaml"], "a stale reader needs a replica"),
    ] {
        let (code, output, errors) = fixture.finish(options, &["echo", "started"]);
        assert!(
            code == 125 && output.is_empty() && errors.contains(message),
            "{options:?}: {code}: {errors}"
        );
    }
}

#[test]
fn signal_reaches_the_program_and_nothing_remains() {
    let fixture = RunFixture::new(1);
    for (name, expected) in [("HUP", 129), ("INT", 130), ("TERM", 143)] {
        let mut running = fixture.start(&[], START_DAEMON);
        running.wait_for_line("ready");
        let _input = running.child.stdin.take();
        signal(name, &[running.child.id().to_string()]);
        assert_eq!(running.child.wait().expect("it has started").code(), Some(expected));
        fixture.assert_clean();
    }
}

#[test]
fn signal_interrupts_the_init_scripts() {
    if !are_installed(&["mysql"]) {
        return;
    }
    let fixture = RunFixture::new(1);
    fixture.write("slow.sql", "SELECT SLEEP(600)");
    let mut running = fixture.start(&["--init", "slow.sql"], "true");
    let is_sleeping = || {
        let processes = ["connect", "--", "-e", "SHOW PROCESSLIST"];
        let output = playground(&fixture.data_dirs().pop()?.join("cluster"), &processes);
        String::from_utf8_lossy(&output.stdout).contains("SLEEP").then_some(())
    };
    poll(DEFAULT_TIMEOUT, is_sleeping).expect("the script starts");
    signal("TERM", &[running.child.id().to_string()]);
    assert_eq!(running.child.wait().expect("it has started").code(), Some(143));
    fixture.assert_clean();
}

#[test]
fn nothing_remains_after_sigkill() {
    kill_runs_that_have_frozen_nodes(START_DAEMON);
}

fn kill_runs_that_have_frozen_nodes(start_daemon: &str) {
    let fixture = RunFixture::new(1);
    for target in ["$RUN", "-$RUN", "$REAPER"] {
        let mut running = fixture.start(&[], &format!("{FREEZE_NODES}; {start_daemon}"));
        let mut kill = Command::new("sh");
        kill.env("RUN", running.child.id().to_string()).env("REAPER", running.variable("REAPER"));
        assert!(kill.args(["-c", &format!("kill -KILL {target}")]).status().expect("it starts").success());
        fixture.wait_for_processes_to_end();
        fixture.assert_clean();
        assert!(!running.child.wait().expect("it has started").success());
    }
}

#[test]
fn later_run_deletes_only_the_data_of_dead_runs() {
    let fixture = RunFixture::new(2);
    fixture.kill_run_and_reaper_at_once();
    let abandoned = fixture.data_dirs().pop().expect("no process could delete it");
    let foreign = fixture.dir.path().join("data/borealis-run-notes");
    fs::create_dir(&foreign).expect("a new directory");

    let mut living = fixture.start(&["--init", "init.sql"], "true");
    living.wait_for_line("ready");
    assert!(fixture.playground_run(&[], &["true"]).status().expect("it starts").success());
    assert!(!abandoned.exists() && fixture.data_dirs().len() == 2);
    living.stop();
    assert_eq!(fixture.data_dirs(), [foreign]);
}

#[test]
fn parallel_runs_have_separate_clusters() {
    let fixture = RunFixture::new(2);
    let mut all = [(); 3].map(|()| fixture.start(&["--init", "init.sql"], "true"));
    for running in &mut all {
        run(&mut running.connect("DATABASE_URL"), "INSERT INTO t VALUES (2)");
    }
    all.into_iter().for_each(BackgroundRun::stop);
    fixture.assert_clean();
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs util-linux")]
fn program_reads_from_the_terminal_and_survives_ctrl_c() {
    if !are_installed(&["script"]) {
        return;
    }
    let fixture = RunFixture::new(1);
    let program = "trap 'echo interrupted' INT; echo ready; until read -r code; do :; done; exit $code";
    fixture.write("program.sh", program);
    let mut terminal = fixture.command("script");
    let line = r#"exec "$NODE" playground run --temp-dir data -- sh program.sh"#;
    terminal.args(["--quiet", "--return", "--command", line, "/dev/null"]).env("SHELL", "/bin/sh");
    let mut running = BackgroundRun::spawn(terminal);
    let mut keyboard = running.child.stdin.take().expect("a pipe");
    for (line, keys) in [("ready", "\x03"), ("interrupted", "5\n")] {
        running.wait_for_line(line);
        keyboard.write_all(keys.as_bytes()).expect("the terminal is open");
    }
    let mut rest = String::new();
    running.output.read_to_string(&mut rest).expect("text");
    assert!(!rest.contains("interrupted"), "the program gets one signal");
    assert_eq!(running.child.wait().expect("it has started").code(), Some(5));
    fixture.assert_clean();
}
