//! Controls a playground (a cluster of local processes) through its command-line interface.

mod restore;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use super::super::args::RowLockScope;
use super::super::faults::{ClusterTopology, FaultAction, FaultTargets, InjectedFault};
use super::{
    ClusterEndpoints, ClusterError, Endpoint, TestCluster, create_temp_dir, retry_until_timeout, run, run_all,
};

/// How long to retry the playground's `start` command, which is rejected while the node's previous process is
/// still exiting.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Options for starting a playground.
#[derive(Clone, Debug)]
pub(crate) struct PlaygroundOptions {
    /// Path of the `borealis-node` binary.
    pub(crate) node: PathBuf,
    pub(crate) single_master: bool,
    /// The value of `borealis_row_locks`, or `None` for the default.
    pub(crate) row_locks: Option<RowLockScope>,
    pub(crate) instances: u16,
    pub(crate) storage_nodes: u8,
    /// Whether to enable network partitions (`--partitionable`).
    pub(crate) cuttable: bool,
    pub(crate) cache_bytes: Option<u64>,
    /// Whether to set a backtrack window, which enables the archive.
    pub(crate) keeps_archive: bool,
    /// Whether to write a binary log with GTIDs.
    pub(crate) has_binary_log: bool,
}

/// A playground that this process has started or attached to.
pub(crate) struct PlaygroundCluster {
    node: PathBuf,
    data: PathBuf,
    members: ClusterTopology,
    cuttable: bool,
    started: bool,
    /// The temporary directory, which is removed on drop. `None` if the user chose the directory.
    _dir: Option<tempfile::TempDir>,
}

impl PlaygroundCluster {
    /// Starts a playground in a temporary directory.
    pub(crate) fn start(options: &PlaygroundOptions) -> Result<PlaygroundCluster, ClusterError> {
        let dir = create_temp_dir()?;
        let file = dir.path().join("cluster.yaml");
        let mode = if options.single_master { "SingleMaster" } else { "MultiMaster" };
        let (instances, nodes) = (options.instances, options.storage_nodes);
        let window = if options.keeps_archive { "  backtrackWindow: 24h\n" } else { "" };
        let row_locks = options.row_locks.map(|scope| match scope {
            RowLockScope::Instance => "borealis_row_locks: INSTANCE",
            RowLockScope::Cluster => "borealis_row_locks: CLUSTER",
        });
        let log = options.has_binary_log.then_some("binlog_format: ROW, gtid_mode: 'ON'");
        let parameters = row_locks.into_iter().chain(log).collect::<Vec<_>>().join(", ");
        let manifest = format!(
            "apiVersion: borealis.dev/v1alpha1\nkind: AuroraCluster\nmetadata: {{name: check}}\nspec:\n  \
             mode: {mode}\n  instances: {instances}\n  storage: {{nodes: {nodes}, size: 1Gi}}\n  database: app\n\
             {window}  parameters: {{{parameters}}}\n"
        );
        std::fs::write(&file, manifest)
            .map_err(|source| ClusterError::Write { path: file.clone(), source })?;
        let data = dir.path().join("data");
        let mut up = Command::new(&options.node);
        up.args(["playground", "up", "--port", "0", "--detach", "-f"]).arg(&file);
        up.arg("--data-dir").arg(&data);
        if options.cuttable {
            up.arg("--partitionable");
        }
        if let Some(bytes) = options.cache_bytes {
            up.arg("--cache-bytes").arg(bytes.to_string());
        }
        run(&mut up)?;
        PlaygroundCluster::from_data_dir(&options.node, &data, true, Some(dir))
    }

    /// Attaches to a playground that is already running in a directory.
    pub(crate) fn attach(node: &Path, data: &Path) -> Result<PlaygroundCluster, ClusterError> {
        PlaygroundCluster::from_data_dir(node, data, false, None)
    }

    fn from_data_dir(
        node: &Path,
        data: &Path,
        started: bool,
        dir: Option<tempfile::TempDir>,
    ) -> Result<PlaygroundCluster, ClusterError> {
        let (node, data) = (node.to_path_buf(), data.to_path_buf());
        let members = ClusterTopology::default();
        let mut playground = PlaygroundCluster { node, data, members, cuttable: false, started, _dir: dir };
        let state = playground.state()?;
        playground.members = parse_topology(&state)?;
        playground.cuttable = state["cuts"].is_array();
        Ok(playground)
    }

    /// Returns whether network partitions can be injected.
    pub(crate) fn supports_partitions(&self) -> bool {
        self.cuttable
    }

    /// Leaves the playground running and keeps its directory, whose path is returned.
    pub(crate) fn keep_running(mut self) -> PathBuf {
        self.started = false;
        if let Some(dir) = self._dir.take() {
            let _kept = dir.keep();
        }
        self.data.clone()
    }

    /// Moves the log files out of the temporary directory, which is about to be removed. Returns their directory.
    pub(crate) fn keep_logs(&self) -> PathBuf {
        let kept = self._dir.as_ref().map(|dir| dir.path().with_extension("logs"));
        kept.filter(|kept| std::fs::rename(self.logs(), kept).is_ok()).unwrap_or_else(|| self.logs())
    }

    /// Returns the directory of the processes' log files.
    pub(crate) fn logs(&self) -> PathBuf {
        self.data.join("logs")
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(&self.node);
        command.arg("playground").args(words).arg("--data-dir").arg(&self.data);
        command
    }

    fn state(&self) -> Result<Value, ClusterError> {
        let text = run(&mut self.command(&["status", "-o", "json"]))?;
        serde_json::from_str(&text).map_err(|_| unexpected_state("JSON"))
    }

    fn run_on_each(&self, verb: &str, names: &[String]) -> Result<(), ClusterError> {
        run_all(names.iter().map(|name| self.command(&[verb, name])).collect())
    }

    /// Kills storage nodes and deletes their data. The data is only deleted if all storage nodes were ready.
    fn lose_disks(&self, names: &[String]) -> Result<(), ClusterError> {
        let all_ready = processes(&self.state()?, "storage").all(|one| one["state"] == "ready");
        self.run_on_each("kill", names)?;
        for path in names.iter().filter(|_| all_ready).map(|name| self.data.join("storage").join(name)) {
            std::fs::remove_dir_all(&path).map_err(|source| ClusterError::Write { path, source })?;
        }
        Ok(())
    }

    fn writer(&self) -> Result<String, ClusterError> {
        let state = self.state()?;
        let found = processes(&state, "instances").find(|one| one["role"] == "writer").and_then(name);
        // During a failover there is no writer, so use any instance as the target of the fault.
        found.or_else(|| self.members.instances.first().cloned()).ok_or_else(|| unexpected_state("instances"))
    }

    fn try_recover(&self) -> Result<(), ClusterError> {
        if self.cuttable {
            run(&mut self.command(&["heal"]))?;
        }
        let state = self.state()?;
        for one in processes(&state, "instances").chain(processes(&state, "storage")) {
            let name = name(one).ok_or_else(|| unexpected_state("names"))?;
            match one["state"].as_str() {
                Some("paused") => drop(run(&mut self.command(&["resume", &name]))?),
                Some("stopped" | "dead") => drop(run(&mut self.command(&["start", &name]))?),
                _ => {}
            }
        }
        let state = self.state()?;
        let writes =
            state["cluster"].is_null() || processes(&state, "instances").any(|one| one["role"] == "writer");
        let idle: Vec<String> = processes(&state, "instances")
            .chain(processes(&state, "storage"))
            .filter(|one| one["state"] != "ready")
            .map(|one| format!("{} is {}", one["name"], one["state"]))
            .collect();
        if idle.is_empty() && writes {
            return Ok(());
        }
        Err(ClusterError::UnexpectedState {
            what: format!("all processes to be ready, but: {}; writer available: {writes}", idle.join(", ")),
        })
    }
}

impl TestCluster for PlaygroundCluster {
    fn topology(&self) -> &ClusterTopology {
        &self.members
    }

    fn endpoints(&self) -> Result<ClusterEndpoints, ClusterError> {
        let state = self.state()?;
        let text = |key: &str| {
            let found = state["credentials"][key].as_str().map(str::to_owned);
            found.ok_or_else(|| unexpected_state(key))
        };
        let instances = processes(&state, "instances")
            .map(|one| Ok((name(one).ok_or_else(|| unexpected_state("names"))?, parse_endpoint(one)?)));
        let instances = instances.collect::<Result<Vec<_>, ClusterError>>()?;
        let (writers, readers) = match (&state["cluster"], &state["reader"]) {
            (Value::Null, _) => (instances.iter().map(|(_, door)| door.clone()).collect(), Vec::new()),
            (cluster, reader) => (vec![parse_endpoint(cluster)?], vec![parse_endpoint(reader)?]),
        };
        let (user, password, database) = (text("user")?, text("password")?, text("database")?);
        Ok(ClusterEndpoints { user, password, database, writers, readers, instances })
    }

    fn inject_fault(&self, strike: &InjectedFault) -> Result<Vec<String>, ClusterError> {
        let affected = match &strike.targets {
            FaultTargets::Named(names) => names.clone(),
            FaultTargets::Writer | FaultTargets::PartialPartition(None, _) => vec![self.writer()?],
            FaultTargets::PartialPartition(Some(name), _) => vec![name.clone()],
        };
        let cut: &[&str] = match strike.action {
            FaultAction::Kill => return self.run_on_each("kill", &affected).map(|()| affected),
            FaultAction::Stop => return self.run_on_each("stop", &affected).map(|()| affected),
            FaultAction::LoseDisk => return self.lose_disks(&affected).map(|()| affected),
            FaultAction::Pause => return self.run_on_each("pause", &affected).map(|()| affected),
            FaultAction::Partition => &[],
            FaultAction::PartitionRefusing => &["--refuse"],
            FaultAction::PartitionOneWay | FaultAction::PartitionInbound => &["--one-way"],
        };
        let is_inbound = strike.action == FaultAction::PartitionInbound;
        let pairs: Vec<Vec<&str>> = match &strike.targets {
            FaultTargets::PartialPartition(_, others) if is_inbound => {
                others.iter().map(|other| vec![other.as_str(), affected[0].as_str()]).collect()
            }
            _ if is_inbound => {
                let senders = self.members.storage.iter().filter(|(name, _)| !affected.contains(name));
                senders
                    .flat_map(|(from, _)| affected.iter().map(move |to| vec![from.as_str(), to.as_str()]))
                    .collect()
            }
            FaultTargets::PartialPartition(_, others) => {
                others.iter().map(|other| vec![affected[0].as_str(), other.as_str()]).collect()
            }
            FaultTargets::Named(_) | FaultTargets::Writer => {
                affected.iter().map(|name| vec![name.as_str()]).collect()
            }
        };
        let commands = pairs.iter().map(|pair| self.command(&[&["cut"][..], &pair[..], cut].concat()));
        run_all(commands.collect())?;
        Ok(affected)
    }

    fn revert_fault(&self, strike: &InjectedFault, affected: &[String]) -> Result<(), ClusterError> {
        match strike.action {
            FaultAction::Kill | FaultAction::Stop | FaultAction::LoseDisk => {
                retry_until_timeout(START_TIMEOUT, || self.run_on_each("start", affected))
            }
            FaultAction::Pause => self.run_on_each("resume", affected),
            FaultAction::Partition
            | FaultAction::PartitionRefusing
            | FaultAction::PartitionOneWay
            | FaultAction::PartitionInbound => self.run_on_each("heal", affected),
        }
    }

    fn recover(&self, timeout: Duration) -> Result<(), ClusterError> {
        retry_until_timeout(timeout, || self.try_recover()).map_err(|error| ClusterError::NotRecovered {
            seconds: timeout.as_secs(),
            state: error.to_string(),
        })
    }
}

impl Drop for PlaygroundCluster {
    fn drop(&mut self) {
        if self.started {
            // Ignore errors: if the shutdown fails, the kernel kills the remaining nodes when the
            // playground's supervisor process exits.
            let _ = run(&mut self.command(&["down"]));
        }
    }
}

fn parse_topology(state: &Value) -> Result<ClusterTopology, ClusterError> {
    let instances = processes(state, "instances").filter_map(name).collect();
    let storage = processes(state, "storage").map(|one| {
        let zone = one["zone"].as_str().map(str::to_owned);
        name(one).zip(zone).ok_or_else(|| unexpected_state("zones"))
    });
    let storage = storage.collect::<Result<_, _>>()?;
    Ok(ClusterTopology { instances, storage, single_master: !state["cluster"].is_null() })
}

fn processes<'a>(state: &'a Value, kind: &str) -> impl Iterator<Item = &'a Value> {
    state[kind].as_array().into_iter().flatten()
}

fn name(one: &Value) -> Option<String> {
    one["name"].as_str().map(str::to_owned)
}

fn parse_endpoint(one: &Value) -> Result<Endpoint, ClusterError> {
    let host = one["host"].as_str().ok_or_else(|| unexpected_state("hosts"))?.to_owned();
    let port = one["port"]
        .as_u64()
        .and_then(|port| u16::try_from(port).ok())
        .ok_or_else(|| unexpected_state("ports"))?;
    Ok(Endpoint { host, port })
}

fn unexpected_state(what: &str) -> ClusterError {
    ClusterError::UnexpectedState { what: what.to_owned() }
}
