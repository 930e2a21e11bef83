//! The temporary clusters of a test, and the manifest and scripts from which they are built.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use crds::cluster::IntOrString;
use crds::manifest::AuroraClusterManifest;
use crds::realism::RealismSpec;
use mysql::Conn;
use node_api::Role;
use node_fault_rules::trace::TRACE_FILE_VARIABLE;
use node_setup::init_sql::LoadedScript;
use tempfile::TempDir;

use super::processes::Processes;
use super::scenarios::STALE_ENDPOINT_SECONDS;
use super::{TestArgs, TestError};
use crate::commands::{fetch_status, print_notice};
use crate::data_dir::{DataDir, random_password};
use crate::manifest::{self, ValidatedManifest};
use crate::ports::loopback;
use crate::sql_setup::{SqlSetup, connect_without_sql_mode};
use crate::status::{Credentials, StatusReport};
use crate::{ParameterValidator, process};

pub(super) const DATA_DIR_VARIABLE: &str = "BOREALIS_PLAYGROUND_DIR";
const READY_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Fixture {
    pub(super) source: ValidatedManifest,
    pub(super) setup: SqlSetup,
    /// The administrator's password.
    password: String,
    port: u16,
}

impl Fixture {
    pub(super) fn read(args: &TestArgs, check: ParameterValidator) -> Result<Self, TestError> {
        let (mut manifest, origin) =
            manifest::read(args.file.as_deref(), None).map_err(TestError::playground)?;
        if args.file.is_none() {
            manifest.spec.storage.nodes = 3;
        }
        let source = manifest::validate_for_playground(manifest, origin).map_err(TestError::playground)?;
        manifest::check_parameters(&source, check).map_err(TestError::playground)?;
        for (_, warning) in manifest::ignored_fields(&source.manifest.spec) {
            print_notice(&format!("Warning: {warning}."));
        }
        let mut setup = SqlSetup::default().resolve(&source).map_err(TestError::playground)?;
        for (number, path) in (1..).zip(&args.init) {
            let text = fs::read_to_string(path).map_err(TestError::file("read", path))?;
            let name = format!("{number} ({:.50})", path.file_name().unwrap_or_default().to_string_lossy());
            setup.scripts.push(LoadedScript { name, text, is_secret: false });
        }
        if let Some(user) = args.user.as_ref().filter(|user| !setup.passwords.contains_key(*user)) {
            return Err(TestError::Untestable(format!("the manifest's spec.users does not list {user}")));
        }
        Ok(Self {
            source,
            setup,
            password: random_password().map_err(TestError::playground)?,
            port: args.port,
        })
    }

    pub(super) fn mode(&self) -> ClusterMode {
        self.source.cluster.mode
    }

    /// Returns a manifest that can fail over, and that never touches the user's object store.
    pub(super) fn manifest(&self, mode: ClusterMode) -> AuroraClusterManifest {
        let mut manifest = self.source.manifest.clone();
        let spec = &mut manifest.spec;
        (spec.mode, spec.instances) = (mode, spec.instances.max(2));
        (spec.backup, spec.backtrack_window, spec.auto_pause, spec.bootstrap) = (None, None, None, None);
        (spec.users, spec.databases) = (Vec::new(), Vec::new());
        // A cluster that starts from a snapshot would disable it.
        spec.parameters.entry("event_scheduler".into()).or_insert(IntOrString::Text("ON".into()));
        let given = spec.realism.take().unwrap_or_default();
        spec.realism = Some(match mode {
            ClusterMode::SingleMaster => RealismSpec {
                aurora_failures: given.aurora_failures.or(Some(true)),
                stale_endpoint_seconds: given
                    .stale_endpoint_seconds
                    .or(given.preset.is_none().then_some(STALE_ENDPOINT_SECONDS)),
                // A run without faults has no lag.
                replica_lag_milliseconds: Some(0),
                ..given
            },
            ClusterMode::MultiMaster => RealismSpec {
                instance_class: given.instance_class,
                aurora_defaults: given.aurora_defaults,
                ..RealismSpec::default()
            },
        });
        manifest
    }
}

pub(super) fn temporary_dir() -> Result<TempDir, TestError> {
    TempDir::with_prefix("borealis-test-")
        .map_err(TestError::file("create a directory in", &std::env::temp_dir()))
}

/// A running cluster. Dropping it ends all processes of the test, and deletes the cluster's data.
pub(super) struct TemporaryCluster<'a> {
    processes: &'a Processes,
    pub(super) layout: DataDir,
    pub(super) supervisor: u32,
    dir: TempDir,
}

impl Drop for TemporaryCluster<'_> {
    fn drop(&mut self) {
        self.processes.kill_all_except(None);
    }
}

impl<'a> TemporaryCluster<'a> {
    pub(super) fn start(
        fixture: &Fixture,
        manifest: &AuroraClusterManifest,
        snapshot: Option<&Path>,
        processes: &'a Processes,
    ) -> Result<Self, TestError> {
        let dir = temporary_dir()?;
        let layout = DataDir::at(&dir.path().join("cluster")).map_err(TestError::playground)?;
        layout
            .create_and_lock()
            .and_then(|_| layout.write_password(&fixture.password))
            .map_err(TestError::playground)?;
        let mut cluster = Self { processes, layout, supervisor: 0, dir };
        let (file, log) = (cluster.dir.path().join("manifest.json"), cluster.layout.log_file("playground"));
        fs::write(&file, serde_json::to_vec(manifest).expect("a manifest serializes to JSON"))?;
        File::create(cluster.trace_file())?;
        let mut up = Command::new(process::current_binary()?);
        up.args(["playground", "up", "--port", &fixture.port.to_string(), "--file"]).arg(file);
        up.arg("--data-dir").arg(cluster.layout.root()).env(TRACE_FILE_VARIABLE, cluster.trace_file());
        if let Some(snapshot) = snapshot {
            up.args(["--skip-verification", "--from-snapshot"]).arg(snapshot);
        }
        let (mut child, began) = (process::spawn(up, None, File::create(log)?)?, Instant::now());
        cluster.supervisor = child.id();
        processes.wait_for(|| {
            if child.try_wait()?.is_some() || began.elapsed() > READY_TIMEOUT {
                let log = cluster.layout.log_tail("playground", 5).join("\n");
                return Err(TestError::Untestable(format!("the temporary cluster did not start:\n{log}")));
            }
            Ok(cluster.status().ok().filter(StatusReport::is_ready))
        })?;
        Ok(cluster)
    }

    pub(super) fn trace_file(&self) -> PathBuf {
        self.dir.path().join("trace.jsonl")
    }

    pub(super) fn status(&self) -> Result<StatusReport, TestError> {
        fetch_status(&self.layout).map_err(TestError::playground)
    }

    /// Returns the address of the named instance, or else of a writer, and the administrator's login.
    pub(super) fn locate(&self, name: Option<&str>) -> Result<(SocketAddr, Credentials), TestError> {
        let status = self.status()?;
        let instance = status
            .ready_instances()
            .find(|one| name.map_or(one.role == Role::Writer, |name| one.name == name));
        let instance =
            instance.ok_or_else(|| TestError::Untestable("the temporary cluster has no writer".into()))?;
        Ok((loopback(instance.port), status.credentials))
    }

    /// Connects as [`Self::locate`] describes, and waits for a failover that is in progress.
    pub(super) fn connect(&self, name: Option<&str>) -> Result<Conn, TestError> {
        let began = Instant::now();
        self.processes.wait_for(|| {
            match self
                .locate(name)
                .and_then(|(address, login)| Ok(connect_without_sql_mode(address, &login)?))
            {
                Err(_) if began.elapsed() < READY_TIMEOUT => Ok(None),
                result => result.map(Some),
            }
        })
    }

    /// Tells a program how to connect, as the administrator unless `account` has a name and a password.
    pub(super) fn set_environment(
        &self,
        command: &mut Command,
        account: Option<(&String, &String)>,
    ) -> Result<(), TestError> {
        let status = self.status()?;
        let Credentials { user, password, database } = &status.credentials;
        let (user, password) = account.unwrap_or((user, password));
        let writers = match &status.cluster {
            Some(endpoint) => vec![endpoint.port],
            None => status.instances.iter().map(|instance| instance.port).collect(),
        };
        let reader = status.reader.as_ref().map_or(writers[0], |endpoint| endpoint.port);
        let encoded =
            form_urlencoded::byte_serialize(password.as_bytes()).collect::<String>().replace('+', "%20");
        let url = |port: &u16| format!("mysql://{user}:{encoded}@127.0.0.1:{port}/{database}");
        command.env(DATA_DIR_VARIABLE, self.layout.root()).envs([
            ("DATABASE_URL", url(&writers[0])),
            ("DATABASE_READER_URL", url(&reader)),
            ("DATABASE_WRITER_URLS", writers.iter().map(url).collect::<Vec<_>>().join(",")),
            ("MYSQL_HOST", "127.0.0.1".to_owned()),
            ("MYSQL_TCP_PORT", writers[0].to_string()),
            ("MYSQL_USER", user.clone()),
            ("MYSQL_PWD", password.clone()),
            ("MYSQL_DATABASE", database.clone()),
        ]);
        Ok(())
    }
}
