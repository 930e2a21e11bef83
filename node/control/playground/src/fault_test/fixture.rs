//! The manifest and the scripts from which a test's temporary clusters are built.

use std::fs;

use crds::cluster::{ClusterMode, IntOrString};
use crds::manifest::AuroraClusterManifest;
use crds::realism::RealismSpec;
use node_app_test::{OPT_IN_PARAMETER, STALE_ENDPOINT_SECONDS, TestError};
use node_setup::init_sql::{LoadedScript, decode_script};

use super::TestArgs;
use crate::ParameterValidator;
use crate::commands::print_notice;
use crate::data_dir::random_password;
use crate::manifest::{self, ValidatedManifest};
use crate::sql_setup::SqlSetup;

pub(super) struct Fixture {
    pub(super) source: ValidatedManifest,
    pub(super) setup: SqlSetup,
    /// The administrator's password.
    pub(super) password: String,
    pub(super) port: u16,
    pub(super) check: ParameterValidator,
    needs_binary_log: bool,
}

impl Fixture {
    pub(super) fn read(args: &TestArgs, check: ParameterValidator) -> Result<Self, TestError> {
        let (mut manifest, origin) =
            manifest::read(args.file.as_deref(), None).map_err(TestError::platform)?;
        if args.file.is_none() {
            manifest.spec.storage.nodes = 3;
        }
        let mut source = manifest::validate_for_playground(manifest, origin).map_err(TestError::platform)?;
        manifest::check_parameters(&source, check).map_err(TestError::platform)?;
        for (_, warning) in manifest::ignored_fields(&source.manifest.spec) {
            print_notice(&format!("Warning: {warning}."));
        }
        if source.cluster.replication.take().is_some() {
            print_notice("Warning: spec.replication has no effect in a test.");
        }
        let mut setup = SqlSetup::default().resolve(&source).map_err(TestError::platform)?;
        for (number, path) in (1..).zip(&args.init) {
            let text = fs::read(path).and_then(|bytes| decode_script(bytes).map_err(std::io::Error::other));
            let text = text.map_err(TestError::file("read", path))?;
            let name = format!("{number} ({:.50})", path.file_name().unwrap_or_default().to_string_lossy());
            setup.scripts.push(LoadedScript { name, text, is_secret: false });
        }
        if let Some(user) = args.user.as_ref().filter(|user| !setup.passwords.contains_key(*user)) {
            return Err(TestError::Untestable(format!("the manifest's spec.users does not list {user}")));
        }
        let password = random_password().map_err(TestError::platform)?;
        Ok(Self {
            source,
            setup,
            password,
            port: args.port,
            check,
            needs_binary_log: args.options.needs_binary_log(),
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
        (spec.users, spec.databases, spec.replication) = (Vec::new(), Vec::new(), None);
        if self.needs_binary_log && mode == ClusterMode::SingleMaster {
            spec.parameters.insert("binlog_format".into(), IntOrString::Text("ROW".into()));
        }
        // A cluster that starts from a snapshot would disable it.
        spec.parameters.entry("event_scheduler".into()).or_insert(IntOrString::Text("ON".into()));
        spec.parameters.insert(OPT_IN_PARAMETER.into(), IntOrString::Text("ON".into()));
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
