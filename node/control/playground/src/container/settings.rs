//! Account settings from the MySQL image's environment variables. They apply only at the first start;
//! afterwards the accounts are stored in the volume.

use std::path::PathBuf;

const SYSTEM_DATABASES: [&str; 4] = ["information_schema", "mysql", "performance_schema", "sys"];

/// Looks up an environment variable.
pub(crate) type EnvLookup<'a> = &'a dyn Fn(&str) -> Option<String>;

#[derive(Debug, thiserror::Error)]
pub enum SettingError {
    #[error(
        "the database is not initialized and no root password is configured: set MYSQL_ROOT_PASSWORD, MYSQL_RANDOM_ROOT_PASSWORD or MYSQL_ALLOW_EMPTY_PASSWORD"
    )]
    NoPassword,
    #[error("both {name} and {name}_FILE are set: set only one of them")]
    ValueAndFile { name: String },
    #[error("cannot read {path:?} (from {name}_FILE)")]
    File { name: String, path: PathBuf, source: std::io::Error },
    #[error("MYSQL_USER cannot be root, which always exists: unset MYSQL_USER or choose another name")]
    UserIsRoot,
    #[error("{name} must be {allowed}, not {value}")]
    Value { name: &'static str, allowed: &'static str, value: String },
}

/// How the root password is chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RootPassword {
    Explicit(String),
    /// The password is generated and printed in the log.
    Random,
}

/// The accounts and database to create at the first start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerInitSettings {
    pub(crate) root_password: RootPassword,
    /// Host pattern from which root may connect, in addition to localhost.
    pub(crate) root_host: String,
    /// Whether root must change the password at the first login.
    pub(crate) expire_root_password: bool,
    pub(crate) database: Option<String>,
    /// Name and password of an additional user.
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
}

/// Reads an environment variable, or the file named by its `_FILE` variant. An empty value counts as unset.
pub(crate) fn value(name: &str, environment: EnvLookup<'_>) -> Result<Option<String>, SettingError> {
    let set = |name: &str| environment(name).filter(|value| !value.is_empty());
    let Some(file) = set(&format!("{name}_FILE")) else { return Ok(set(name)) };
    if set(name).is_some() {
        return Err(SettingError::ValueAndFile { name: name.to_owned() });
    }
    let path = PathBuf::from(file);
    match std::fs::read_to_string(&path) {
        Ok(text) => {
            Ok(Some(text.trim_end_matches(['\n', '\r']).to_owned()).filter(|value| !value.is_empty()))
        }
        Err(source) => Err(SettingError::File { name: name.to_owned(), path, source }),
    }
}

impl ContainerInitSettings {
    pub(crate) fn from_env(environment: EnvLookup<'_>) -> Result<ContainerInitSettings, SettingError> {
        let get = |name| value(name, environment);
        let root_password = match (get("MYSQL_RANDOM_ROOT_PASSWORD")?, get("MYSQL_ROOT_PASSWORD")?) {
            (Some(_), _) => RootPassword::Random,
            (None, Some(password)) => RootPassword::Explicit(password),
            (None, None) if get("MYSQL_ALLOW_EMPTY_PASSWORD")?.is_some() => {
                RootPassword::Explicit(String::new())
            }
            (None, None) => return Err(SettingError::NoPassword),
        };
        let user = get("MYSQL_USER")?;
        if user.as_deref() == Some("root") {
            return Err(SettingError::UserIsRoot);
        }
        let password = get("MYSQL_PASSWORD")?;
        if user.is_some() != password.is_some() {
            tracing::warn!("no user is created, because only one of MYSQL_USER and MYSQL_PASSWORD is set");
        }
        Ok(ContainerInitSettings {
            root_password,
            root_host: get("MYSQL_ROOT_HOST")?.unwrap_or_else(|| "%".to_owned()),
            expire_root_password: get("MYSQL_ONETIME_PASSWORD")?.is_some(),
            database: get("MYSQL_DATABASE")?,
            user,
            password,
        })
    }

    /// Returns the settings of `mysqld --initialize`, or of `--initialize-insecure`.
    pub(crate) fn local_root_only(insecure: bool) -> ContainerInitSettings {
        ContainerInitSettings {
            root_password: if insecure {
                RootPassword::Explicit(String::new())
            } else {
                RootPassword::Random
            },
            root_host: "localhost".to_owned(),
            expire_root_password: !insecure,
            database: None,
            user: None,
            password: None,
        }
    }

    /// Returns the environment variables for scripts, with the values that `_FILE` variables have supplied.
    pub(crate) fn script_variables(&self, root_password: &str) -> Vec<(&'static str, String)> {
        vec![
            ("MYSQL_ROOT_PASSWORD", root_password.to_owned()),
            ("MYSQL_ROOT_HOST", self.root_host.clone()),
            ("MYSQL_DATABASE", self.database.clone().unwrap_or_default()),
            ("MYSQL_USER", self.user.clone().unwrap_or_default()),
            ("MYSQL_PASSWORD", self.password.clone().unwrap_or_default()),
        ]
    }

    /// Returns the database if a manifest accepts its name. Another one is created, but the console does not select it.
    pub(crate) fn database_for_manifest(&self) -> Option<&str> {
        self.database.as_deref().filter(|name| {
            name.len() <= 64
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
                && !SYSTEM_DATABASES.iter().any(|system| name.eq_ignore_ascii_case(system))
        })
    }

    /// Returns the SQL statements that create the accounts and the database.
    pub(crate) fn statements(&self, root_password: &str) -> Vec<String> {
        [self.root_statements(root_password), self.database_statements()].concat()
    }

    fn root_statements(&self, root_password: &str) -> Vec<String> {
        let mut all = Vec::new();
        let mut hosts = vec!["localhost"];
        hosts.extend(Some(self.root_host.as_str()).filter(|host| *host != "localhost"));
        for host in hosts {
            let root = format!("'root'@{}", quote_string(host));
            all.push(format!("CREATE USER {root} IDENTIFIED BY {}", quote_string(root_password)));
            all.push(format!("GRANT ALL ON *.* TO {root} WITH GRANT OPTION"));
        }
        all
    }

    /// Returns the SQL statements that create the database and its user.
    pub(crate) fn database_statements(&self) -> Vec<String> {
        let mut all = Vec::new();
        let database = self.database.as_ref().map(|name| name.replace('`', "``"));
        all.extend(database.iter().map(|name| format!("CREATE DATABASE IF NOT EXISTS `{name}`")));
        if let (Some(user), Some(password)) = (&self.user, &self.password) {
            let user = format!("{}@'%'", quote_string(user));
            all.push(format!("CREATE USER {user} IDENTIFIED BY {}", quote_string(password)));
            // In GRANT, an unescaped underscore is a wildcard.
            let grant_patterns = database.iter().map(|name| name.replace('_', "\\_"));
            all.extend(grant_patterns.map(|name| format!("GRANT ALL ON `{name}`.* TO {user}")));
        }
        all
    }

    /// Returns the statement that expires root's password. It must run after the scripts, which log in as
    /// root.
    pub(crate) fn final_statement(&self) -> Option<String> {
        self.expire_root_password
            .then(|| format!("ALTER USER 'root'@{} PASSWORD EXPIRE", quote_string(&self.root_host)))
    }
}

/// Quotes text as a MySQL string literal.
fn quote_string(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_start(set: &[(&str, &str)]) -> Result<ContainerInitSettings, SettingError> {
        ContainerInitSettings::from_env(&|name| {
            set.iter().find(|(of, _)| *of == name).map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn accounts_and_database_are_created_as_in_the_mysql_image() {
        let all = [
            ("MYSQL_ROOT_PASSWORD", r"it's\me"),
            ("MYSQL_DATABASE", "my_shop"),
            ("MYSQL_USER", "bob"),
            ("MYSQL_PASSWORD", "b"),
        ];
        let made = first_start(&all).expect("it is right").statements(r"it's\me");
        assert_eq!(
            made,
            [
                r"CREATE USER 'root'@'localhost' IDENTIFIED BY 'it''s\\me'",
                "GRANT ALL ON *.* TO 'root'@'localhost' WITH GRANT OPTION",
                r"CREATE USER 'root'@'%' IDENTIFIED BY 'it''s\\me'",
                "GRANT ALL ON *.* TO 'root'@'%' WITH GRANT OPTION",
                "CREATE DATABASE IF NOT EXISTS `my_shop`",
                "CREATE USER 'bob'@'%' IDENTIFIED BY 'b'",
                r"GRANT ALL ON `my\_shop`.* TO 'bob'@'%'",
            ]
        );
    }

    #[test]
    fn first_start_requires_a_root_password_setting() {
        assert!(matches!(first_start(&[]), Err(SettingError::NoPassword)));
        assert!(matches!(first_start(&[("MYSQL_ROOT_PASSWORD", "")]), Err(SettingError::NoPassword)));
        let empty = first_start(&[("MYSQL_ALLOW_EMPTY_PASSWORD", "yes")]).expect("it is allowed");
        assert_eq!(empty.root_password, RootPassword::Explicit(String::new()));
        let random = first_start(&[("MYSQL_RANDOM_ROOT_PASSWORD", "yes"), ("MYSQL_ROOT_PASSWORD", "x")]);
        assert_eq!(random.expect("it is right").root_password, RootPassword::Random);
    }

    #[test]
    fn password_comes_from_variable_or_file_but_not_both() {
        let mut file = tempfile::NamedTempFile::new().expect("a file");
        std::io::Write::write_all(&mut file, b"secret\n").expect("written");
        let path = file.path().to_str().expect("it is text");
        let found = first_start(&[("MYSQL_ROOT_PASSWORD_FILE", path)]).expect("it is right");
        assert_eq!(found.root_password, RootPassword::Explicit("secret".into()));
        let both = first_start(&[("MYSQL_ROOT_PASSWORD_FILE", path), ("MYSQL_ROOT_PASSWORD", "x")]);
        assert!(matches!(both, Err(SettingError::ValueAndFile { .. })));
        assert!(matches!(
            first_start(&[("MYSQL_ROOT_PASSWORD_FILE", "/nowhere/at/all")]),
            Err(SettingError::File { .. })
        ));
    }

    #[test]
    fn mysql_user_cannot_be_root() {
        let set = [("MYSQL_ROOT_PASSWORD", "x"), ("MYSQL_USER", "root"), ("MYSQL_PASSWORD", "x")];
        assert!(matches!(first_start(&set), Err(SettingError::UserIsRoot)));
    }
}
