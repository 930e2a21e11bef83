//! The manifest and the scripts from which temporary clusters are built.

use std::fs;

use crds::cluster::{ClusterMode, IntOrString};
use crds::manifest::AuroraClusterManifest;
use node_app_test::TestError;
use node_setup::init_sql::LoadedScript;

use super::image_settings::ImageSettings;
use super::{ProjectOptions, TEMPORARY_PARAMETER};
use crate::ParameterValidator;
use crate::commands::print_notice;
use crate::data_dir::random_password;
use crate::manifest::{self, ValidatedManifest};
use crate::sql_setup::SqlSetup;

pub(crate) struct Fixture {
    pub(crate) options: ProjectOptions,
    pub(crate) source: ValidatedManifest,
    pub(crate) setup: SqlSetup,
    pub(crate) image: ImageSettings,
    /// The administrator's password.
    pub(crate) password: String,
    pub(crate) check: ParameterValidator,
}

impl Fixture {
    pub(crate) fn read(options: ProjectOptions, check: ParameterValidator) -> Result<Self, TestError> {
        let (mut manifest, origin) =
            manifest::read(options.file.as_deref(), None).map_err(TestError::platform)?;
        let (image, spec) = (ImageSettings::read(&options)?, &mut manifest.spec);
        if options.file.is_none() {
            spec.storage.nodes = 3;
            image.database_for_manifest().iter().for_each(|name| (*name).clone_into(&mut spec.database));
        }
        spec.engine_version = options.engine_version.clone().or(spec.engine_version.take());
        let mut source = manifest::validate_for_playground(manifest, origin).map_err(TestError::platform)?;
        manifest::check_parameters(&source, check).map_err(TestError::platform)?;
        for (_, warning) in manifest::ignored_fields(&source.manifest.spec) {
            print_notice(&format!("Warning: {warning}."));
        }
        if source.cluster.replication.take().is_some() {
            print_notice("Warning: spec.replication has no effect in a test.");
        }
        let mut setup = SqlSetup::default().resolve(&source).map_err(TestError::platform)?;
        for (number, path) in (1..).zip(&options.init) {
            let name = format!("{number} ({:.50})", path.file_name().unwrap_or_default().to_string_lossy());
            let decode = |bytes| LoadedScript::decode(name, bytes, false).map_err(std::io::Error::other);
            setup.scripts.push(fs::read(path).and_then(decode).map_err(TestError::file("read", path))?);
        }
        setup.scripts.iter_mut().for_each(|script| script.has_temporary_cluster = true);
        setup.is_pending |= !options.init.is_empty();
        if let Some(user) = options.user.as_ref().filter(|user| !setup.passwords.contains_key(*user)) {
            return Err(TestError::Untestable(format!("the manifest's spec.users does not list {user}")));
        }
        let password = random_password().map_err(TestError::platform)?;
        Ok(Self { options, source, setup, image, password, check })
    }

    /// The data ends with the command, so more copies protect nothing. A manifest may be meant to test their failures.
    pub(crate) fn has_one_storage_node(&self) -> bool {
        self.options.file.is_none()
    }

    /// Returns the mode of the project file, or else of the manifest.
    pub(crate) fn mode(&self) -> ClusterMode {
        self.options.mode.map_or(self.source.cluster.mode, ClusterMode::from)
    }

    /// Returns the manifest for a cluster in this mode. The cluster starts empty, and never touches the user's object
    /// store.
    pub(crate) fn manifest(&self, mode: ClusterMode) -> AuroraClusterManifest {
        let mut manifest = self.source.manifest.clone();
        let spec = &mut manifest.spec;
        spec.mode = mode;
        spec.parameters.insert(TEMPORARY_PARAMETER.into(), IntOrString::Text("ON".into()));
        (spec.backup, spec.backtrack_window, spec.auto_pause, spec.bootstrap) = (None, None, None, None);
        (spec.users, spec.databases, spec.replication) = (Vec::new(), Vec::new(), None);
        manifest
    }
}
