//! Tests the drop-in replacement for the MySQL container image, started as its container would start it.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use mysql::Conn;
use tempfile::TempDir;

use crate::harness::{ClusterPermit, borealis_node, playground, poll, query_value, run, server_on, signal};

/// How long `docker stop` waits.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const READY_MESSAGE: &str = "/usr/sbin/mysqld: ready for connections.";

/// A running container process. Its log output after startup is discarded.
struct Container {
    child: Child,
    port: u16,
    /// How often the process had logged that it was ready.
    ready_messages: usize,
    /// The log output up to the end of startup.
    log: String,
}

impl Container {
    fn start(dir: &Path, environment: &[(&str, &str)], options: &[&str]) -> Container {
        let mut child = command(dir, environment, options).spawn().expect("the binary starts");
        let mut log = BufReader::new(child.stderr.take().expect("it is piped"));
        let (mut text, mut ready_messages) = (String::new(), 0);
        let port = loop {
            let from = text.len();
            assert!(log.read_line(&mut text).expect("it logs text") > 0, "it ended:\n{text}");
            let line = &text[from..];
            ready_messages += usize::from(line.contains(READY_MESSAGE));
            if let Some((_, port)) = line.split_once("  port: ").filter(|(_, port)| !port.starts_with("0 ")) {
                assert!(port.contains("  MySQL Community Server - GPL"), "{line}");
                break port.split(' ').next().and_then(|port| port.parse().ok()).expect("a port");
            }
        };
        std::thread::spawn(move || log.read_to_end(&mut Vec::new()));
        Container { child, port, ready_messages, log: text }
    }

    fn connect(&self, user: &str, password: &str) -> mysql::Result<Conn> {
        Conn::new(server_on(self.port).user(Some(user)).pass(Some(password)))
    }

    /// Stops the process with SIGTERM, as `docker stop` does.
    fn stop(mut self) {
        let begun = Instant::now();
        signal("TERM", &[self.child.id().to_string()]);
        let ended = poll(STOP_TIMEOUT, || self.child.try_wait().expect("it is ours"));
        assert!(ended.is_some_and(|status| status.success()), "{ended:?} after {:?}", begun.elapsed());
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        // The child processes exit with their parent.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn command(dir: &Path, environment: &[(&str, &str)], options: &[&str]) -> std::process::Command {
    let mut command = borealis_node();
    command.args(["container", "--port", "0", "--console", "0", "--bind", "127.0.0.1", "--option-files"]);
    command.arg(dir.join("conf.d")).arg("--scripts").arg(dir.join("scripts"));
    command.arg("--data-dir").arg(dir.join("data")).args(options);
    command.env("TMPDIR", dir).envs(environment.iter().copied()).stdout(Stdio::null()).stderr(Stdio::piped());
    command
}

fn create_container_dir() -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for name in ["scripts", "conf.d"] {
        std::fs::create_dir(dir.path().join(name)).expect("a new folder");
    }
    dir
}

fn write(dir: &TempDir, name: &str, text: &[u8]) {
    let mut file = std::fs::File::create(dir.path().join(name)).expect("a new file");
    file.write_all(text).expect("written");
}

#[test]
fn first_start_applies_variables_and_scripts_and_restarts_keep_data() {
    let _turn = ClusterPermit::acquire(1);
    let dir = create_container_dir();
    write(&dir, "scripts/1.sql", b"CREATE TABLE t (a INT PRIMARY KEY);\nDELIMITER //\nCREATE PROCEDURE p() BEGIN INSERT INTO t VALUES (1); END//\nDELIMITER ;\nCALL p();\n");
    write(&dir, "scripts/2.sh", b"docker_process_sql --database=\"$MYSQL_DATABASE\" <<<'INSERT INTO t VALUES (2)'\nmysql -uroot -p\"$MYSQL_ROOT_PASSWORD\" -e 'INSERT INTO my_shop.t VALUES (3)'\n");
    write(
        &dir,
        "conf.d/x.cnf",
        b"[mysqld]\nuser = mysql\nmax_connections = 66\ninnodb-unheard-of = 1\nmax_allowed_packet=16M\n",
    );
    let variables = [
        ("MYSQL_ROOT_PASSWORD", "it's"),
        ("MYSQL_DATABASE", "my_shop"),
        ("MYSQL_USER", "bob"),
        ("MYSQL_PASSWORD", "b"),
        ("BOREALIS_INSTANCES", "2"),
    ];
    let container = Container::start(dir.path(), &variables, &["mysqld", "--max-connections=77"]);
    assert_eq!(container.ready_messages, 2, "as MySQL's image does at a first start");
    let mut bob = container.connect("bob", "b").expect("he is let in");
    assert_eq!(query_value(&mut bob, "SELECT SUM(a) FROM my_shop.t"), 6);
    let mut root = container.connect("root", "it's").expect("root is let in");
    assert_eq!(query_value(&mut root, "SELECT @@max_connections"), 77);
    assert_eq!(query_value(&mut root, "SELECT @@GLOBAL.max_allowed_packet"), 16 << 20);
    run(&mut root, "ALTER USER 'root'@'localhost' IDENTIFIED BY 'new'");
    run(&mut root, "INSERT INTO my_shop.t VALUES (10)");
    container.stop();

    let again = Container::start(dir.path(), &[], &[]);
    assert_eq!(again.ready_messages, 1);
    let mut root = again.connect("root", "new").expect("the new password counts");
    assert_eq!(query_value(&mut root, "SELECT SUM(a) FROM my_shop.t"), 16);
    again.stop();
}

#[test]
fn failed_init_script_exits_and_next_start_initializes_again() {
    let _turn = ClusterPermit::acquire(1);
    let dir = create_container_dir();
    write(&dir, "scripts/1.sql", b"CREATE DATABASE half; CREATE TABLE half.t (a INT); SELECT nothing;");
    let variables =
        [("MYSQL_ALLOW_EMPTY_PASSWORD", "1"), ("BOREALIS_MODE", "multi-master"), ("BOREALIS_INSTANCES", "2")];
    let output = command(dir.path(), &variables, &[]).output().expect("the binary starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("1.sql"), "{said}");
    write(
        &dir,
        "scripts/1.sql",
        b"CREATE DATABASE half; CREATE TABLE half.t (a INT); INSERT INTO half.t VALUES (5)",
    );
    let container = Container::start(dir.path(), &variables, &[]);
    let mut root = container.connect("root", "").expect("an empty password is allowed");
    assert_eq!(query_value(&mut root, "SELECT a FROM half.t"), 5);
    let socket = dir.path().join("data/mysql.sock").display().to_string();
    let login = mysql::OptsBuilder::new().socket(Some(socket)).user(Some("root"));
    run(&mut Conn::new(login).expect("the socket reaches a writer"), "CREATE DATABASE app");
    container.stop();
}

#[test]
fn engine_version_and_binary_log_apply_to_init_scripts() {
    let _turn = ClusterPermit::acquire(1);
    let dir = create_container_dir();
    write(
        &dir,
        "scripts/1.sql",
        b"CREATE DATABASE d; CREATE TABLE d.t SELECT @@log_bin /*!80400 + 1 */ AS a",
    );
    let variables = [
        ("MYSQL_ALLOW_EMPTY_PASSWORD", "1"),
        ("BOREALIS_ENGINE_VERSION", "8.4"),
        ("BOREALIS_INSTANCES", "1"),
    ];
    let container = Container::start(dir.path(), &variables, &["--log-bin"]);
    assert!(container.connect("root", "").is_err(), "TCP needs TLS");
    let socket = dir.path().join("data/mysql.sock").display().to_string();
    let login = mysql::OptsBuilder::new().socket(Some(socket)).user(Some("root"));
    assert_eq!(query_value(&mut Conn::new(login).expect("a socket is secure"), "SELECT a FROM d.t"), 2);
    assert!(playground(&dir.path().join("data"), &["status"]).status.success());
    assert_has_no_socket(&dir.path().join("data"));
    container.stop();
}

/// A folder that a Mac shares with a container cannot delete sockets.
fn assert_has_no_socket(dir: &Path) {
    for entry in std::fs::read_dir(dir).expect("a directory").flatten() {
        let kind = entry.file_type().expect("a file");
        assert!(!kind.is_socket(), "{:?}", entry.path());
        if kind.is_dir() {
            assert_has_no_socket(&entry.path());
        }
    }
}

#[test]
fn datadir_takes_effect_and_ignored_options_are_logged() {
    let _turn = ClusterPermit::acquire(1);
    let dir = create_container_dir();
    let datadir = format!("--datadir={}", dir.path().join("volume").display());
    let variables = [("BOREALIS_INSTANCES", "1")];
    let output = command(dir.path(), &variables, &[&datadir, "--initialize-insecure"]).output();
    assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
    let container = Container::start(dir.path(), &variables, &["mysqld", &datadir, "--unheard-of"]);
    let warnings: Vec<&str> = container.log.lines().filter(|line| line.contains("no effect")).collect();
    assert!(warnings.iter().any(|line| line.contains("unheard_of")), "{}", container.log);
    assert!(warnings.iter().all(|line| !line.contains("datadir")), "{}", container.log);
    container.connect("root", "").expect("root has no password");
    container.stop();
    assert!(dir.path().join("volume/storage/shop-storage-0").exists() && !dir.path().join("data").exists());
}

#[test]
fn first_start_without_root_password_setting_is_rejected() {
    let dir = create_container_dir();
    let output = command(dir.path(), &[], &[]).output().expect("the binary starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("MYSQL_ROOT_PASSWORD"), "{said}");
    assert!(!dir.path().join("data").exists(), "nothing was begun");
}

#[test]
fn a_log_on_a_full_disk_does_not_crash_the_process() {
    let dir = create_container_dir();
    let full = std::fs::File::options().write(true).open("/dev/full").expect("Linux has it");
    // The process logs a warning about the option, and then refuses to start without a password.
    let status =
        command(dir.path(), &[], &["--unheard-of"]).stderr(full).status().expect("the binary starts");
    assert_eq!(status.code(), Some(2));
}
