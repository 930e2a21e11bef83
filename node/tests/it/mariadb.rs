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
    /// Starts a server. Returns `None` if MariaDB is not installed.
    pub(crate) fn start() -> Option<MariaDb> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let data = dir.path().join("data");
        std::fs::create_dir(&data).expect("a directory");
        let mut common_args = vec![format!("--datadir={}", data.display())];
        // MariaDB refuses to run as root.
        if rustix::process::geteuid().is_root() {
            common_args.push("--user=mysql".to_owned());
            for path in [dir.path(), &data] {
                let changed = Command::new("chown").arg("mysql").arg(path).status().ok()?;
                if !changed.success() {
                    return None;
                }
            }
        }
        let mut install = Command::new("mariadb-install-db");
        install.args(["--no-defaults", "--auth-root-authentication-method=normal"]).args(&common_args);
        if !install.stdout(Stdio::null()).stderr(Stdio::null()).status().ok()?.success() {
            return None;
        }
        let socket = socket(dir.path());
        let mut server = Command::new("mariadbd");
        server
            .arg("--no-defaults")
            .args(&common_args)
            .args(["--skip-networking", "--innodb-flush-log-at-trx-commit=0"]);
        server.arg(format!("--socket={socket}")).stdout(Stdio::null()).stderr(Stdio::null());
        let server = MariaDb { process: server.spawn().ok()?, dir };
        server.connect_to("mysql").query_drop("CREATE DATABASE app").expect("a new server has none");
        Some(server)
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
