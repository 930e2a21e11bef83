//! A `kubectl` script that responds with the files in a temporary directory, and records its command lines.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) struct FakeKubectl {
    directory: TempDir,
}

impl FakeKubectl {
    pub(crate) fn new() -> FakeKubectl {
        let directory = TempDir::new().expect("a temporary directory can be created");
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/kubectl.sh");
        symlink(script, directory.path().join("kubectl")).expect("the directory is writable");
        let kubectl = FakeKubectl { directory };
        kubectl.set_cluster(json!({}));
        kubectl.write("claims", "");
        kubectl
    }

    /// Defines the only cluster, `shop`. `fields` replaces top-level fields of its manifest.
    pub(crate) fn set_cluster(&self, fields: Value) {
        let mut cluster = json!({
            "apiVersion": "borealis.dev/v1alpha1",
            "kind": "AuroraCluster",
            "metadata": { "name": "shop" },
            "spec": { "backtrackWindow": "1h" },
        });
        for (name, value) in fields.as_object().expect("the fields are an object") {
            cluster[name] = value.clone();
        }
        self.write("cluster", &cluster.to_string());
    }

    pub(crate) fn write(&self, file: &str, content: &str) {
        fs::write(self.directory.path().join(file), content).expect("the directory is writable");
    }

    pub(crate) fn append_line(&self, file: &str, line: &str) {
        let file = OpenOptions::new().append(true).create(true).open(self.directory.path().join(file));
        file.and_then(|mut file| file.write_all(format!("{line}\n").as_bytes()))
            .expect("the file is writable");
    }

    /// Returns the kubectl command lines since the last call, one per line.
    pub(crate) fn take_requests(&self) -> String {
        let requests = fs::read_to_string(self.directory.path().join("requests")).unwrap_or_default();
        self.write("requests", "");
        requests
    }

    /// Returns the command `kubectl aurora ARGUMENTS`.
    pub(crate) fn plugin(&self, arguments: &str) -> Command {
        let path =
            format!("{}:{}", self.directory.path().display(), std::env::var("PATH").unwrap_or_default());
        let mut command = Command::new(env!("CARGO_BIN_EXE_borealis-operator"));
        command.arg0("kubectl-aurora").args(arguments.split(' ')).env("PATH", path);
        command.current_dir(self.directory.path());
        command
    }

    /// Runs a plugin command that must fail, and returns its error message.
    pub(crate) fn error_of(&self, arguments: &str) -> String {
        let output = self.plugin(arguments).output().expect("the plugin starts");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(1), "{arguments}: {stderr}");
        stderr
    }
}
