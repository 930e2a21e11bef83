//! The environment variables through which a program finds its cluster.
//!
//! Invariant: on a temporary cluster, no inherited variable that names a MySQL server in a known form still leads there.

use std::collections::BTreeMap;
use std::process::Command;
use std::str::FromStr;
use std::sync::LazyLock;

use fancy_regex::{Captures, Regex};

use crate::{Address, Endpoints};

const PLACEHOLDERS: [&str; 7] = ["host", "port", "reader_port", "user", "password", "database", "socket"];
/// The prefixes of the variables `…_HOST`, `…_PORT` and `…_SOCKET` that frameworks and CI jobs use.
const ADDRESS_PREFIXES: [&str; 4] = ["MYSQL", "MARIADB", "DB", "DATABASE"];

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// A placeholder, an escaped brace, or a stray one.
static TEMPLATE_PART: LazyLock<Regex> = LazyLock::new(|| regex(r"\{\{|\}\}|\{(\w*)\}|[{}]"));
/// A URL, such as `jdbc:mysql://` or `mysql+pymysql://`, up to the end of its hosts.
static URL_ADDRESS: LazyLock<Regex> = LazyLock::new(|| {
    regex(r"(?i)^((?:[\w-]+:)*[\w+.-]*(?:mysql|mariadb|trilogy)[\w+.:-]*://(?:[^/?]*@)?)[^/?]*")
});
static URL_OPTION: LazyLock<Regex> =
    LazyLock::new(|| regex(r"([?&](host|port|unix_socket|socket|socketPath)=)[^&]*"));
/// The address in a data source name of Go's driver.
static GO_ADDRESS: LazyLock<Regex> = LazyLock::new(|| regex(r"(^|@)(?:tcp|unix)\([^)]*\)/"));
/// The start of a data source name of Perl's DBI or of PHP's PDO.
static DSN_DRIVER: LazyLock<Regex> =
    LazyLock::new(|| regex(r"(?i)^(?:dbi:(?:mysql|mariadb)(?:\([^)]*\))?:|mysql:(?=\w+=))"));
const DSN_ADDRESS_KEYS: [&str; 6] =
    ["host", "hostname", "port", "unix_socket", "mysql_socket", "mariadb_socket"];

/// `NAME=VALUE`, where the value may have placeholders for the parts of the cluster's address.
#[derive(Clone, Debug)]
pub struct VariableTemplate {
    name: String,
    value: String,
}

impl VariableTemplate {
    pub fn new(name: &str, value: &str) -> Result<Self, String> {
        if name.is_empty() || name.contains(['=', '\0']) || name.contains(char::is_whitespace) {
            return Err(format!("{name:?} is not the name of an environment variable"));
        }
        for part in TEMPLATE_PART.captures_iter(value).flatten() {
            let is_known = part.get(1).is_some_and(|name| PLACEHOLDERS.contains(&name.as_str()));
            if !is_known && !matches!(&part[0], "{{" | "}}") {
                let known = PLACEHOLDERS.map(|name| format!("{{{name}}}")).join(", ");
                return Err(format!(
                    "the value of {name} has {}: use {known}, or double the braces",
                    &part[0]
                ));
            }
        }
        Ok(Self { name: name.to_owned(), value: value.to_owned() })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the value, unless it depends on the cluster.
    pub fn constant_value(&self) -> Option<String> {
        let mut parts = TEMPLATE_PART.captures_iter(&self.value).flatten();
        parts.all(|part| part.get(1).is_none()).then(|| self.fill(&BTreeMap::new()))
    }

    fn fill(&self, values: &BTreeMap<&str, String>) -> String {
        let replace = |part: &Captures<'_, str>| match part.get(1) {
            Some(name) => values[name.as_str()].clone(),
            None => part[0][..1].to_owned(),
        };
        TEMPLATE_PART.replace_all(&self.value, replace).into_owned()
    }
}

impl FromStr for VariableTemplate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, value) = text.split_once('=').ok_or("use NAME=VALUE")?;
        Self::new(name, value)
    }
}

/// What the programs of a temporary cluster get besides its addresses.
#[derive(Clone)]
pub struct TemporaryEnvironment {
    pub socket: String,
    /// Whether the login is from the variables of the `mysql` image, so that the logins of inherited variables work too.
    pub has_image_accounts: bool,
    pub variables: Vec<VariableTemplate>,
}

impl Endpoints {
    /// Tells a program to start with this writer. With `is_only_writer`, all its URLs lead there.
    pub fn set_environment(&self, command: &mut Command, writer: usize, is_only_writer: bool) {
        self.hide_password();
        let as_text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            Some((name.into_string().ok()?, value.to_string_lossy().into_owned()))
        };
        let inherited = std::env::vars_os().filter_map(as_text).collect();
        for (name, value) in self.variables(&inherited, writer, is_only_writer) {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
    }

    /// Returns the variables to set, and with `None` those to remove.
    fn variables(
        &self,
        inherited: &BTreeMap<String, String>,
        writer: usize,
        is_only_writer: bool,
    ) -> BTreeMap<String, Option<String>> {
        let Self { user, password, database, writers, reader, temporary } = self;
        let encode = |text: &str| {
            form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
        };
        let url = |address: &Address| {
            format!("mysql://{}:{}@{address}/{}", encode(user), encode(password), encode(database))
        };
        let nth = |offset| &writers[(writer + if is_only_writer { 0 } else { offset }) % writers.len()];
        let (first, reader) = (nth(0), reader.as_ref().unwrap_or(nth(0)));
        let mut all = BTreeMap::from(
            [
                ("DATABASE_URL", url(first)),
                ("DATABASE_READER_URL", url(reader)),
                ("DATABASE_WRITER_URLS", Vec::from_iter((0..writers.len()).map(nth).map(url)).join(",")),
                ("MYSQL_HOST", first.host.clone()),
                ("MYSQL_TCP_PORT", first.port.to_string()),
                ("MYSQL_USER", user.clone()),
                ("MYSQL_PWD", password.clone()),
                ("MYSQL_DATABASE", database.clone()),
            ]
            .map(|(name, value)| (name.to_owned(), Some(value))),
        );
        let Some(temporary) = temporary else { return all };
        temporary.redirect(&mut all, inherited, first);
        if temporary.has_image_accounts || inherited.contains_key("MYSQL_PASSWORD") {
            all.insert("MYSQL_PASSWORD".to_owned(), Some(password.clone()));
        }
        if temporary.has_image_accounts {
            // Clients would send it for every account that has no password. A job's own value stays.
            all.remove("MYSQL_PWD");
        }
        let (port, reader_port) = (first.port.to_string(), reader.port.to_string());
        let parts = [&first.host, &port, &reader_port, user, password, database, &temporary.socket];
        let parts = PLACEHOLDERS.into_iter().zip(parts.map(String::clone)).collect();
        for template in &temporary.variables {
            all.insert(template.name.clone(), (!template.value.is_empty()).then(|| template.fill(&parts)));
        }
        for name in ["MYSQL_USER", "MYSQL_PASSWORD", "MYSQL_DATABASE"] {
            // The mysql image refuses a variable together with its file.
            if all.contains_key(name) && inherited.contains_key(&format!("{name}_FILE")) {
                all.insert(format!("{name}_FILE"), None);
            }
        }
        all
    }
}

impl TemporaryEnvironment {
    /// Makes the inherited addresses lead to the writer.
    fn redirect(
        &self,
        all: &mut BTreeMap<String, Option<String>>,
        inherited: &BTreeMap<String, String>,
        writer: &Address,
    ) {
        for (name, value) in inherited {
            let is_free = !all.contains_key(name) || name == "DATABASE_URL" && self.has_image_accounts;
            if let Some(redirected) = self.redirect_url(value, writer).filter(|_| is_free) {
                all.insert(name.clone(), Some(redirected));
            }
        }
        // Clients use this socket for the host `localhost`.
        all.insert("MYSQL_UNIX_PORT".to_owned(), Some(self.socket.clone()));
        for prefix in ADDRESS_PREFIXES {
            let [host, port, socket] = ["HOST", "PORT", "SOCKET"].map(|part| format!("{prefix}_{part}"));
            if prefix == "MYSQL" || inherited.contains_key(&host) || inherited.contains_key(&port) {
                all.extend([(host, Some(writer.host.clone())), (port, Some(writer.port.to_string()))]);
            }
            if inherited.get(&socket).is_some_and(|path| !path.is_empty()) {
                all.insert(socket, Some(self.socket.clone()));
            }
        }
    }

    /// Returns a MySQL URL or data source name with the writer's address, or `None` for any other text.
    fn redirect_url(&self, text: &str, writer: &Address) -> Option<String> {
        if URL_ADDRESS.is_match(text).ok()? {
            let url = URL_ADDRESS.replace(text, |found: &Captures<'_, str>| format!("{}{writer}", &found[1]));
            let option = |found: &Captures<'_, str>| match &found[2] {
                "host" => format!("{}{}", &found[1], writer.host),
                "port" => format!("{}{}", &found[1], writer.port),
                _ => format!("{}{}", &found[1], self.socket),
            };
            return Some(URL_OPTION.replace_all(&url, option).into_owned());
        }
        if let Some(driver) = DSN_DRIVER.find(text).ok()? {
            return Some(format!(
                "{}{}",
                driver.as_str(),
                redirect_dsn_options(&text[driver.end()..], writer)
            ));
        }
        GO_ADDRESS
            .is_match(text)
            .ok()?
            .then(|| GO_ADDRESS.replace(text, format!("${{1}}tcp({writer})/")).into_owned())
    }
}

/// DBI also accepts `database:host:port` and `database@host:port`.
fn redirect_dsn_options(options: &str, writer: &Address) -> String {
    let address = format!("host={};port={}", writer.host, writer.port);
    let kept =
        options.split([';', ':']).enumerate().filter_map(|(index, option)| match option.split_once('=') {
            Some((key, _)) => (!DSN_ADDRESS_KEYS.contains(&key.trim())).then_some(option),
            None => option.split('@').next().filter(|database| index == 0 && !database.is_empty()),
        });
    Vec::from_iter(kept.chain([address.as_str()])).join(";")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(
        inherited: &[(&str, &str)],
        templates: &[&str],
        has_image_accounts: bool,
    ) -> BTreeMap<String, Option<String>> {
        let address = |port| Address { host: "127.0.0.1".to_owned(), port };
        let endpoints = Endpoints {
            user: "shop".to_owned(),
            password: "p@ss".to_owned(),
            database: "test".to_owned(),
            writers: vec![address(1)],
            reader: Some(address(2)),
            temporary: Some(TemporaryEnvironment {
                socket: "/run/own.sock".to_owned(),
                has_image_accounts,
                variables: templates.iter().map(|text| text.parse().expect("a valid template")).collect(),
            }),
        };
        let inherited = inherited.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        endpoints.variables(&inherited.collect(), 0, false)
    }

    #[test]
    fn inherited_urls_keep_everything_but_their_address() {
        for (given, expected) in [
            ("mysql2://root:a@b@db.example:3306/x?pool=5", "mysql2://root:a@b@127.0.0.1:1/x?pool=5"),
            ("jdbc:mysql://db.example/x?user=a@b", "jdbc:mysql://127.0.0.1:1/x?user=a@b"),
            ("jdbc:aws-wrapper:mysql://db.example?x=1", "jdbc:aws-wrapper:mysql://127.0.0.1:1?x=1"),
            ("jdbc:mariadb:replication://a:1,b:2/x", "jdbc:mariadb:replication://127.0.0.1:1/x"),
            (
                "mysql+pymysql://u@/x?unix_socket=/s",
                "mysql+pymysql://u@127.0.0.1:1/x?unix_socket=/run/own.sock",
            ),
            ("u:p@tcp(db.example:3306)/x?parseTime=true", "u:p@tcp(127.0.0.1:1)/x?parseTime=true"),
            ("u:p@unix(/var/s)/x", "u:p@tcp(127.0.0.1:1)/x"),
            ("tcp(db.example)/x", "tcp(127.0.0.1:1)/x"),
            ("mysql://u@/x?host=db.example&port=2", "mysql://u@127.0.0.1:1/x?host=127.0.0.1&port=1"),
            ("mysql:host=db.example:2;dbname=x", "mysql:dbname=x;host=127.0.0.1;port=1"),
            ("DBI:mysql:database=x;mysql_socket=/s", "DBI:mysql:database=x;host=127.0.0.1;port=1"),
            ("dbi:MariaDB:x@db.example:2", "dbi:MariaDB:x;host=127.0.0.1;port=1"),
        ] {
            let all = variables(&[("ANY", given), ("DATABASE_URL", given)], &[], true);
            assert_eq!([&all["ANY"], &all["DATABASE_URL"]].map(Option::as_deref), [Some(expected); 2]);
        }
        let others =
            [("A", "redis://mysql:6379/0"), ("B", "https://example.org/?to=mysql://x"), ("C", "mysql:8.0")];
        assert!(!variables(&others, &[], true).keys().any(|name| ["A", "B", "C"].contains(&name.as_str())));
    }

    #[test]
    fn database_url_gets_the_clusters_login_without_the_images_accounts() {
        let all = variables(&[("DATABASE_URL", "mysql://prod:secret@db.example/prod")], &[], false);
        assert_eq!(all["DATABASE_URL"].as_deref(), Some("mysql://shop:p%40ss@127.0.0.1:1/test"));
    }

    #[test]
    fn inherited_host_gets_its_port_too() {
        let all = variables(&[("DB_HOST", "db.example"), ("DB_SOCKET", "/var/s")], &[], false);
        let values = ["DB_HOST", "DB_PORT", "DB_SOCKET"].map(|name| all[name].as_deref());
        assert_eq!(values, ["127.0.0.1", "1", "/run/own.sock"].map(Some));
        assert!(!all.contains_key("DATABASE_HOST"));
    }

    #[test]
    fn templates_fill_override_and_remove_variables() {
        let all = variables(&[], &["A={{\"url\": \"{user}@{host}:{reader_port}\"}}", "DATABASE_URL="], false);
        assert_eq!(
            (all["A"].as_deref(), &all["DATABASE_URL"]),
            (Some("{\"url\": \"shop@127.0.0.1:2\"}"), &None)
        );
        for wrong in ["A", "=1", "A={url}", "A={", "A B=1"] {
            assert!(wrong.parse::<VariableTemplate>().is_err(), "{wrong}");
        }
    }
}
