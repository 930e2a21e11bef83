//! Runs a MariaDB server, for tests that compare its results with those of Borealis.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use tempfile::TempDir;

use crate::harness::{DEFAULT_TIMEOUT, poll};

/// A private MariaDB server that is only reachable through its Unix socket.
pub(crate) struct MariaDb {
    process: Child,
    dir: TempDir,
}

impl MariaDb {
    /// Starts a server in a temporary directory.
    pub(crate) fn start() -> MariaDb {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let data = dir.path().join("data");
        std::fs::create_dir(&data).expect("a directory");
        let mut common_args = vec![format!("--datadir={}", data.display())];
        // MariaDB runs as root only if it is told to.
        if rustix::process::geteuid().is_root() {
            common_args.push("--user=root".to_owned());
        }
        let mut install = Command::new("mariadb-install-db");
        install.args(["--no-defaults", "--auth-root-authentication-method=normal"]).args(&common_args);
        let installed = install.output().expect("mariadb-install-db starts");
        assert!(installed.status.success(), "{installed:?}");
        let socket = socket(dir.path());
        let mut server = Command::new("mariadbd");
        // Debian installs the server outside the PATH of ordinary users.
        server.env("PATH", format!("{}:/usr/sbin", std::env::var("PATH").unwrap_or_default()));
        server
            .arg("--no-defaults")
            .args(&common_args)
            .args(["--skip-networking", "--innodb-flush-log-at-trx-commit=0"]);
        server.arg(format!("--socket={socket}")).stdout(Stdio::null()).stderr(Stdio::null());
        let server = MariaDb { process: server.spawn().expect("mariadbd starts"), dir };
        server.connect_to("mysql").query_drop("CREATE DATABASE app").expect("a new server has none");
        server
    }

    pub(crate) fn connect(&self) -> Conn {
        self.connect_to("app")
    }

    fn connect_to(&self, database: &str) -> Conn {
        let address = OptsBuilder::new().socket(Some(socket(self.dir.path()))).user(Some("root"));
        let address = address.db_name(Some(database));
        poll(DEFAULT_TIMEOUT, || Conn::new(address.clone()).ok()).expect("MariaDB serves")
    }
}

impl Drop for MariaDb {
    fn drop(&mut self) {
        // The data is not needed, so skip a clean shutdown.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn socket(dir: &Path) -> String {
    dir.join("socket").to_str().expect("temporary paths are text").to_owned()
}
