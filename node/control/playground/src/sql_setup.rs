//! Applies a manifest's databases, users and init SQL, with the same journal as the operator.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use crds::replication::ValidatedReplication;
use crds::setup::{KeyReference, SetupSpec};
use crds::validate::SpecError;
use mysql::Conn;
use node_api::replication::{ReplicationCommand, ReplicationSource};
use node_mysql_client::{ConnectionBuilder, INIT_SQL_TASK, TlsPolicy};
use node_setup::init_sql::{self, LoadedScript, ScriptError, script_source};
use node_setup::sql::{SqlError, execute};
use node_setup::users::{self, Password, UserError};
use node_setup::{databases, replication};
use serde::{Deserialize, Serialize};

use crate::PlaygroundError;
use crate::data_dir::{DataDir, DataDirError, random_password};
use crate::manifest::{ManifestError, ManifestOrigin, ValidatedManifest};
use crate::status::Credentials;

#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error("cannot apply the manifest's databases, users and init SQL")]
    Sql(#[from] SqlError),
    #[error("cannot create the database {0}")]
    Database(String, #[source] SqlError),
    #[error("cannot set up the user {0}")]
    User(String, #[source] UserError),
    #[error("spec.users must not list the administrator {0}")]
    Administrator(String),
    #[error("cannot apply spec.replication")]
    Replication(#[source] SqlError),
    #[error("the init SQL script {0} failed")]
    Script(String, #[source] ScriptError),
}

/// The content of `setup.json`: what Kubernetes keeps in Secrets, ConfigMaps and the cluster's status.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct SqlSetup {
    /// Whether the next start applies the setup.
    pub(crate) is_pending: bool,
    pub(crate) passwords: BTreeMap<String, String>,
    pub(crate) scripts: Vec<LoadedScript>,
    /// These scripts never run again, even if a backtrack undoes them.
    completed_scripts: BTreeSet<String>,
    manages_users: bool,
    /// The source in `spec.replication`, with its password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    source: Option<ReplicationSource>,
    /// Whether the cluster may have a source from an earlier manifest.
    #[serde(default)]
    manages_source: bool,
    /// Changes whenever the passwords are read again.
    version: String,
}

/// Opens a session that no fault rule matches.
pub(crate) fn connect(address: SocketAddr, login: &Credentials) -> Result<Conn, SqlError> {
    connect_for_task(address, login, "setup")
}

fn connect_for_task(address: SocketAddr, login: &Credentials, task: &str) -> Result<Conn, SqlError> {
    let builder = ConnectionBuilder::tcp(&address.ip().to_string(), address.port(), TlsPolicy::Required);
    let settings = ["SET NAMES utf8mb4, autocommit = 1, max_execution_time = 0"];
    Ok(builder
        .login(&login.user, &login.password)
        .background_task(task)
        .init_statements(&settings)
        .connect()?)
}

/// Opens such a session for statements whose quoting depends on the SQL mode.
pub(crate) fn connect_without_sql_mode(address: SocketAddr, login: &Credentials) -> Result<Conn, SqlError> {
    let mut connection = connect(address, login)?;
    execute(&mut connection, "SET sql_mode = ''").map(|()| connection)
}

fn read_source(
    replication: &ValidatedReplication,
    origin: &ManifestOrigin,
) -> Result<ReplicationSource, String> {
    let read = |key: &str| {
        let reference = KeyReference { name: replication.secret_name.clone(), key: key.to_owned() };
        origin.referenced_text("Secret", &reference)
    };
    // This error tells a missing Secret from a missing key.
    read("username")?;
    replication.source(|key| read(key).ok()).map_err(|error| error.to_string())
}

impl SqlSetup {
    pub(crate) fn load(layout: &DataDir) -> Result<Self, DataDirError> {
        let path = layout.setup_file();
        match std::fs::read(&path).and_then(|bytes| serde_json::from_slice(&bytes).map_err(io::Error::from)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            result => result.map_err(DataDirError::io("read", &path)),
        }
    }

    pub(crate) fn store(&self, layout: &DataDir) -> Result<(), DataDirError> {
        let (path, text) = (layout.setup_file(), serde_json::to_vec(self).expect("plain data becomes JSON"));
        node_atomic_file::write_private(&path, text).map_err(DataDirError::io("write", &path))
    }

    /// Reads the passwords and scripts of a manifest. A generated password keeps its value.
    pub(crate) fn resolve(mut self, manifest: &ValidatedManifest) -> Result<Self, PlaygroundError> {
        let (spec, origin) = (&manifest.cluster.setup, &manifest.origin);
        let invalid = |field: &str, message| ManifestError::Invalid {
            path: origin.path.clone(),
            errors: vec![SpecError { field: field.to_owned(), message }],
        };
        let mut earlier = std::mem::take(&mut self.passwords);
        for user in &spec.users {
            let text = match &user.password_secret_key_ref {
                Some(reference) => origin
                    .referenced_text("Secret", reference)
                    .map_err(|message| invalid("spec.users", message))?,
                None => earlier.remove(&user.name).map_or_else(random_password, Ok)?,
            };
            match text.trim_end_matches(['\n', '\r']) {
                "" => {
                    return Err(
                        invalid("spec.users", format!("the password of {} is empty", user.name)).into()
                    );
                }
                password => self.passwords.insert(user.name.clone(), password.to_owned()),
            };
        }
        self.scripts.clear();
        for script in spec.scripts.iter().filter(|script| !self.completed_scripts.contains(&script.name)) {
            let (kind, reference) = script_source(script);
            let decode = |bytes| {
                LoadedScript::decode(script.name.clone(), bytes, script.secret_key_ref.is_some())
                    .map_err(|error| format!("{}: {error}", script.name))
            };
            let loaded = origin.referenced_bytes(kind, reference).and_then(decode);
            self.scripts.push(loaded.map_err(|message| invalid("spec.bootstrap.initSQL", message))?);
        }
        self.manages_users |= !spec.users.is_empty();
        self.source = (manifest.cluster.replication.as_ref())
            .map(|replication| read_source(replication, origin))
            .transpose()
            .map_err(|message| invalid("spec.replication", message))?;
        self.manages_source |= self.source.is_some();
        self.is_pending = self.manages_users
            || self.manages_source
            || !self.scripts.is_empty()
            || !spec.databases.is_empty();
        self.version = random_password()?;
        Ok(self)
    }

    /// Runs the SQL on a writer. After a failure, another call continues where this one stopped.
    pub(crate) fn apply(
        mut self,
        spec: &SetupSpec,
        writer: SocketAddr,
        login: &Credentials,
    ) -> Result<Self, SetupError> {
        let mut session = connect_without_sql_mode(writer, login)?;
        for database in &spec.databases {
            databases::apply(&mut session, database)
                .map_err(|error| SetupError::Database(database.name.clone(), error))?;
        }
        self.apply_users(spec, &mut session, login)?;
        if !self.scripts.is_empty() {
            init_sql::completed_scripts(&mut session)?;
            for script in std::mem::take(&mut self.scripts) {
                init_sql::run(connect_for_task(writer, login, INIT_SQL_TASK)?, &script, &login.database)
                    .map_err(|error| SetupError::Script(script.name.clone(), error))?;
                self.completed_scripts.insert(script.name);
            }
            self.apply_users(spec, &mut connect_without_sql_mode(writer, login)?, login)?;
        }
        // Replication starts last, because the init SQL may create the tables that it changes.
        if self.manages_source {
            replication::send(&mut session, &ReplicationCommand::ApplyManifest(self.source.clone()))
                .map_err(SetupError::Replication)?;
        }
        Ok(Self { is_pending: false, manages_source: self.source.is_some(), ..self })
    }

    /// Like [`Self::apply`], but skips a cluster that a blue/green deployment keeps from accepting writes.
    pub(crate) fn apply_in_deployment(
        self,
        spec: &SetupSpec,
        writer: SocketAddr,
        login: &Credentials,
    ) -> Result<Self, SetupError> {
        let record = replication::observe(&mut connect(writer, login)?)?.deployment;
        if record.is_some_and(|it| !it.accepts_writes() || it.is_switching_over()) {
            tracing::warn!(
                "the manifest's SQL setup was skipped, because a blue/green deployment keeps the cluster read-only"
            );
            return Ok(Self { is_pending: false, ..self });
        }
        self.apply(spec, writer, login)
    }

    /// Returns the setup of a green cluster, which later takes over the manifest with its completed scripts.
    pub(crate) fn for_green(self) -> Self {
        Self { completed_scripts: self.completed_scripts.clone(), ..self.for_clone() }
    }

    fn apply_users(
        &self,
        spec: &SetupSpec,
        session: &mut Conn,
        login: &Credentials,
    ) -> Result<(), SetupError> {
        if !self.manages_users {
            return Ok(());
        }
        if self.passwords.contains_key(&login.user) {
            return Err(SetupError::Administrator(login.user.clone()));
        }
        let managed = users::lock_removed(session, &spec.users, &login.user)?;
        for (user, text) in
            spec.users.iter().filter_map(|user| Some((user, self.passwords.get(&user.name)?.clone())))
        {
            match users::apply(session, user, &Password { text, version: self.version.clone() }, &managed) {
                // A grant may need a table that a script creates.
                Err(UserError::Grant { .. }) if !self.scripts.is_empty() => {}
                result => result.map_err(|error| SetupError::User(user.name.clone(), error))?,
            }
        }
        Ok(())
    }

    /// Returns the setup of a clone, whose data already has the users and the effects of the scripts.
    pub(crate) fn for_clone(self) -> Self {
        Self { passwords: self.passwords, manages_users: self.manages_users, ..Self::default() }
    }
}
