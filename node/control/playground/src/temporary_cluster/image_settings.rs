//! Gives a temporary cluster the accounts, the database and the init directory of the `mysql` image.
//!
//! Unlike the image, it needs no variable, and tolerates those that a job sets only for its client.

use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::{fs, io};

use node_app_test::{Endpoints, TestError, hide_secret};
use node_setup::definers::convert_to_placeholder;
use node_setup::sql::execute;

use super::ProjectOptions;
use crate::commands::DEFAULT_USER;
use crate::container::settings::{ContainerInitSettings, RootPassword, SettingError, value};
use crate::container::{INTERNAL_USER, scripts};
use crate::data_dir::{DataDir, MYSQL_SOCKET, random_password};
use crate::sql_setup::connect_without_sql_mode;
use crate::status::Credentials;

const ROOT_VARIABLES: [&str; 3] =
    ["MYSQL_ROOT_PASSWORD", "MYSQL_ALLOW_EMPTY_PASSWORD", "MYSQL_RANDOM_ROOT_PASSWORD"];

#[derive(Clone)]
pub(crate) struct ImageSettings {
    settings: ContainerInitSettings,
    /// Whether the variables ask for the account root. The scripts get one in any case.
    has_root: bool,
    root_password: String,
    scripts: Vec<PathBuf>,
}

impl ImageSettings {
    pub(super) fn read(options: &ProjectOptions) -> Result<Self, TestError> {
        let environment = |name: &str| {
            let given = options.env.iter().rev().find(|template| template.name() == name);
            given.and_then(|template| template.constant_value()).or_else(|| std::env::var(name).ok())
        };
        let (mut settings, has_root) = Self::read_variables(&environment).map_err(TestError::platform)?;
        if options.file.is_some() && !has_root && settings.user.is_none() {
            // The variable may be from an outer `run`.
            settings.database = None;
        }
        let root_password = match &settings.root_password {
            RootPassword::Explicit(password) => password.clone(),
            RootPassword::Random => {
                random_password().map_err(TestError::platform).inspect(|it| hide_secret(it))?
            }
        };
        let list = |dir: &PathBuf| {
            fs::read_dir(dir).and_then(|_| scripts::list(dir)).map_err(TestError::file("read", dir))
        };
        let scripts = options.init_dir.as_ref().map(list).transpose()?.unwrap_or_default();
        Ok(Self { settings, has_root, root_password, scripts })
    }

    fn read_variables(
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<(ContainerInitSettings, bool), SettingError> {
        let get = |name| value(name, environment);
        let has_root =
            ROOT_VARIABLES.map(get).into_iter().collect::<Result<Vec<_>, _>>()?.iter().any(Option::is_some);
        let has_user =
            get("MYSQL_USER")?.is_some_and(|user| user != "root") && get("MYSQL_PASSWORD")?.is_some();
        let settings = ContainerInitSettings::from_env(&|name| match name.trim_end_matches("_FILE") {
            "MYSQL_USER" | "MYSQL_PASSWORD" if !has_user => None,
            _ if name == "MYSQL_RANDOM_ROOT_PASSWORD" && !has_root => Some("yes".to_owned()),
            _ => environment(name),
        })?;
        Ok((settings, has_root))
    }

    /// Returns the name of the cluster's own account, which must differ from that of the variables.
    pub(super) fn administrator(&self) -> &'static str {
        if self.settings.user.as_deref() == Some(DEFAULT_USER) { INTERNAL_USER } else { DEFAULT_USER }
    }

    /// Returns the user and the password of the programs.
    pub(super) fn login(&self) -> Option<(&str, &str)> {
        let user = self.settings.user.as_deref().zip(self.settings.password.as_deref());
        user.or(self.has_root.then_some(("root", &self.root_password)))
    }

    pub(super) fn database(&self) -> Option<&str> {
        self.settings.database.as_deref()
    }

    pub(super) fn database_for_manifest(&self) -> Option<&str> {
        self.settings.database_for_manifest()
    }

    fn creates_root(&self) -> bool {
        self.has_root || !self.scripts.is_empty()
    }

    pub(crate) fn has_work(&self) -> bool {
        self.creates_root() || self.login().is_some() || self.database().is_some()
    }

    pub(super) fn create_accounts(&self, writer: SocketAddr, login: &Credentials) -> Result<(), TestError> {
        if !self.has_work() {
            return Ok(());
        }
        let statements = match self.creates_root() {
            true => self.settings.statements(&self.root_password),
            false => self.settings.database_statements(),
        };
        let mut session = connect_without_sql_mode(writer, login)?;
        statements.iter().try_for_each(|statement| execute(&mut session, statement)).map_err(|error| {
            TestError::Untestable(format!(
                "cannot create the accounts and the database of the MYSQL_ variables: {error}"
            ))
        })
    }

    /// Runs the init directory as root, and completes that account.
    pub(super) fn run_scripts(
        &self,
        writer: SocketAddr,
        login: &Credentials,
        layout: &DataDir,
        endpoints: &Endpoints,
    ) -> Result<(), TestError> {
        if !self.creates_root() {
            return Ok(());
        }
        let mut variables = self.settings.script_variables(&self.root_password);
        let socket = layout.root().join(MYSQL_SOCKET).display().to_string();
        variables.extend([("MYSQL_DATABASE", login.database.clone()), ("SOCKET", socket)]);
        scripts::run(&self.scripts, &variables, &layout.run_dir(), |shell: &mut Command| {
            endpoints.set_environment(shell, 0, false);
            // The standard output belongs to the program.
            let errors =
                io::stderr().as_fd().try_clone_to_owned().map_or_else(|_| Stdio::null(), Stdio::from);
            shell.env_remove("MYSQL_PWD").stdout(errors);
        })
        .map_err(|error| match error {
            crate::ContainerError::ScriptFailed { path, how } => {
                TestError::Untestable(format!("the init script {path:?} failed ({how})"))
            }
            other => TestError::platform(other),
        })?;
        let mut session = connect_without_sql_mode(writer, login)?;
        self.settings.final_statement().iter().try_for_each(|statement| execute(&mut session, statement))?;
        if self.settings.root_host == "%" {
            // A job reaches its service container from another host, as root@%. Here every client is local.
            convert_to_placeholder(&mut session, "'root'@'localhost'")?;
        }
        Ok(())
    }
}
