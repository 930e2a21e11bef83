//! Converts MySQL server options to cluster parameters and to settings of the container.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use super::ContainerError;

/// The reason why a parameter cannot be set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParameterError {
    /// No parameter has this name.
    Unknown,
    /// The parameter does not accept this value.
    InvalidValue(String),
}

/// Checks that a parameter exists and accepts the value.
pub type ParameterValidator = fn(name: &str, value: &str) -> Result<(), ParameterError>;

/// Options that select the option files, or an action other than starting the server.
const COMMAND_OPTIONS: [&str; 11] = [
    "defaults_extra_file",
    "defaults_file",
    "defaults_group_suffix",
    "help",
    "initialize",
    "initialize_insecure",
    "no_defaults",
    "print_defaults",
    "validate_config",
    "verbose",
    "version",
];
/// The one-letter options of `mysqld`, and whether each takes a value.
const SHORT_OPTIONS: [(&str, &str, bool); 11] = [
    ("-?", "help", false),
    ("-C", "character_set_server", true),
    ("-D", "daemonize", false),
    ("-I", "initialize", false),
    ("-P", "port", true),
    ("-V", "version", false),
    ("-b", "basedir", true),
    ("-h", "datadir", true),
    ("-t", "tmpdir", true),
    ("-u", "user", true),
    ("-v", "verbose", false),
];
/// Prefixes of the options for InnoDB and the binary log.
const INNODB_AND_BINLOG_PREFIXES: [&str; 9] = [
    "binlog_",
    "enforce_gtid_",
    "expire_logs_",
    "gtid_",
    "innodb_",
    "log_bin",
    "max_binlog_",
    "relay_log",
    "sync_binlog",
];
/// Prefixes of the InnoDB options that change the results of statements.
const INNODB_BEHAVIOR_PREFIXES: [&str; 3] =
    ["innodb_ft_", "innodb_lock_wait_timeout", "innodb_snapshot_isolation"];

/// An option's name, in lower case with underscores and without `loose_`, and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RawOption {
    name: String,
    value: Option<String>,
}

impl RawOption {
    pub(super) fn new(name: &str, value: Option<String>) -> RawOption {
        let name = name.trim().to_ascii_lowercase().replace('-', "_");
        RawOption { name: name.strip_prefix("loose_").unwrap_or(&name).to_owned(), value }
    }
}

/// Options in the order in which they apply. Later options override earlier ones.
#[derive(Clone, Debug, Default)]
pub(super) struct RawOptions(pub(super) Vec<RawOption>);

impl RawOptions {
    /// Parses `--name=value`, `--name value`, `--name` and the one-letter options.
    pub(super) fn from_command_line(arguments: &[String]) -> RawOptions {
        let mut all: Vec<RawOption> = Vec::new();
        for argument in arguments {
            let short = SHORT_OPTIONS.iter().find_map(|(letter, name, takes_value)| {
                let rest = argument.strip_prefix(letter).filter(|rest| *takes_value || rest.is_empty())?;
                Some(RawOption::new(name, (!rest.is_empty()).then(|| rest.to_owned())))
            });
            let long = argument.strip_prefix("--").map(|option| match option.split_once('=') {
                // Compose files in list form often have quotes that no shell removes.
                Some((name, value)) => RawOption::new(name, Some(unquote(value).to_owned())),
                None => RawOption::new(option, None),
            });
            match (long.or(short), all.last_mut()) {
                (Some(option), _) => all.push(option),
                (None, Some(RawOption { value: value @ None, .. })) => *value = Some(argument.clone()),
                (None, _) => all.push(RawOption { name: argument.clone(), value: None }),
            }
        }
        RawOptions(all)
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|option| option.name == name)
    }

    /// Returns the value of the last option with this name.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.0.iter().rfind(|option| option.name == name)?.value.as_deref()
    }
}

impl fmt::Display for RawOptions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let format = |RawOption { name, value }: &RawOption| match value {
            Some(value) => format!("--{name}={value}"),
            None => format!("--{name}"),
        };
        formatter.write_str(&self.0.iter().map(format).collect::<Vec<_>>().join(" "))
    }
}

/// Removes one pair of matching quotes around a value.
pub(super) fn unquote(value: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(value)
}

/// Server options, split into cluster parameters, settings of the container and ignored options.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ServerOptions {
    pub(super) parameters: BTreeMap<String, String>,
    /// Names of the options that have no effect.
    pub(super) ignored: BTreeSet<String>,
    pub(super) bind_address: Option<IpAddr>,
    pub(super) datadir: Option<PathBuf>,
    pub(super) init_file: Option<PathBuf>,
    pub(super) port: Option<u16>,
    pub(super) skip_networking: bool,
    pub(super) socket: Option<PathBuf>,
}

impl ServerOptions {
    pub(super) fn from_raw(
        all: &RawOptions,
        check: ParameterValidator,
    ) -> Result<ServerOptions, ContainerError> {
        let mut options = ServerOptions::default();
        for RawOption { name, value } in &all.0 {
            let applied = options.apply(name, value.as_deref(), check);
            applied.map_err(|reason| ContainerError::InvalidOption { name: name.clone(), reason })?;
        }
        Ok(options)
    }

    fn apply(&mut self, name: &str, value: Option<&str>, check: ParameterValidator) -> Result<(), String> {
        let path = || value.filter(|value| !value.is_empty()).map(PathBuf::from);
        match (name, value) {
            ("datadir", _) => self.datadir = path(),
            ("init_file", _) => self.init_file = path(),
            ("socket", _) => self.socket = path(),
            ("port", _) => {
                let text = value.unwrap_or_default();
                self.port = Some(text.parse().map_err(|_| format!("{text:?} is not a port number"))?);
            }
            ("bind_address", Some("*")) => self.bind_address = None,
            ("bind_address", Some("localhost")) => self.bind_address = Some(Ipv4Addr::LOCALHOST.into()),
            ("bind_address", Some(text)) if text.parse::<IpAddr>().is_ok() => {
                self.bind_address = text.parse().ok();
            }
            ("skip_networking", _) => self.skip_networking = is_on(value),
            ("daemonize", _) if is_on(value) => {
                return Err("the cluster runs only in the foreground; start it with `mysqld &`".to_owned());
            }
            // The container already runs as this user and logs to the console.
            ("user", Some("mysql")) | ("console", None) => {}
            _ if COMMAND_OPTIONS.contains(&name) => {}
            ("default_time_zone", _) => return self.set_parameter("time_zone", value, check),
            ("event_scheduler", Some(text)) if text.eq_ignore_ascii_case("disabled") => {
                return self.set_parameter(name, Some("OFF"), check);
            }
            // The value of this option is a file name, whereas the variable is a switch.
            ("log_bin", _) => return self.set_parameter(name, None, check),
            _ => return self.set_parameter(name, value, check),
        }
        Ok(())
    }

    fn set_parameter(
        &mut self,
        name: &str,
        value: Option<&str>,
        check: ParameterValidator,
    ) -> Result<(), String> {
        let expanded = value.and_then(expand_size_suffix);
        let literal = (name, expanded.as_deref().or(value).unwrap_or("ON"));
        let switched = [("skip_", false), ("disable_", false), ("enable_", true)];
        let switched = switched.into_iter().filter_map(|(prefix, enables)| {
            Some((name.strip_prefix(prefix)?, if enables == is_on(value) { "ON" } else { "OFF" }))
        });
        for (name, value) in std::iter::once(literal).chain(switched) {
            match check(name, value) {
                Ok(()) => {
                    self.parameters.insert(name.to_owned(), value.to_owned());
                    return Ok(());
                }
                Err(ParameterError::InvalidValue(reason)) if !tunes_innodb_or_binlog(name) => {
                    return Err(reason);
                }
                Err(_) => {}
            }
        }
        self.ignored.insert(name.to_owned());
        Ok(())
    }

    /// Returns each ignored option with its warning.
    pub(super) fn warnings(&self) -> Vec<(String, String)> {
        let warning = |name| format!("The option '{name}' has no effect: Borealis does not implement it");
        self.ignored.iter().map(|name| (name.clone(), warning(name))).collect()
    }
}

/// Returns whether a switch is on. A switch without a value is on.
fn is_on(value: Option<&str>) -> bool {
    !value.is_some_and(|value| ["0", "off", "false"].iter().any(|off| value.eq_ignore_ascii_case(off)))
}

/// Returns whether an option has no effect with any value, so that its value must not stop the start.
fn tunes_innodb_or_binlog(name: &str) -> bool {
    let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
    has_prefix(&INNODB_AND_BINLOG_PREFIXES) && !has_prefix(&INNODB_BEHAVIOR_PREFIXES)
}

/// Converts a size such as `16M` to a number of bytes. MySQL ignores a `B` after the unit.
fn expand_size_suffix(text: &str) -> Option<String> {
    let text = text.strip_suffix(['B', 'b']).unwrap_or(text);
    let power = "KMGTPE".find(text.chars().last()?.to_ascii_uppercase())? + 1;
    let number: u64 = text[..text.len() - 1].parse().ok()?;
    Some(number.checked_mul(1 << (10 * power))?.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str, value: &str) -> Result<(), ParameterError> {
        let valid = match name {
            "max_connections" | "innodb_lock_wait_timeout" => value.parse::<u64>().is_ok(),
            "event_scheduler" | "skip_name_resolve" | "log_bin" | "innodb_doublewrite" | "gtid_mode" => {
                ["ON", "OFF"].contains(&value)
            }
            "sql_mode" | "time_zone" | "init_connect" => true,
            _ => return Err(ParameterError::Unknown),
        };
        if valid { Ok(()) } else { Err(ParameterError::InvalidValue(format!("{value} is invalid"))) }
    }

    fn parse(line: &str) -> Result<ServerOptions, ContainerError> {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        ServerOptions::from_raw(&RawOptions::from_command_line(&arguments), check)
    }

    #[test]
    fn options_become_parameters() {
        for (line, name, value) in [
            ("--max-connections=1 --loose-max_connections 16K", "max_connections", "16384"),
            ("--max-connections=1MB", "max_connections", "1048576"),
            ("--sql-mode=\"\"", "sql_mode", ""),
            ("--init-connect=SET@a='b'", "init_connect", "SET@a='b'"),
            ("--loose-skip-event-scheduler", "event_scheduler", "OFF"),
            ("--event-scheduler=DISABLED", "event_scheduler", "OFF"),
            ("--disable-event-scheduler=0", "event_scheduler", "ON"),
            ("--skip-name-resolve", "skip_name_resolve", "ON"),
            ("--default-time-zone -03:00", "time_zone", "-03:00"),
            ("--log-bin=mysql-bin", "log_bin", "ON"),
            ("--log-bin --skip-log-bin -u mysql --console", "log_bin", "OFF"),
        ] {
            let parameters = BTreeMap::from([(name.to_owned(), value.to_owned())]);
            assert_eq!(parse(line).expect(line), ServerOptions { parameters, ..ServerOptions::default() });
        }
    }

    #[test]
    fn container_applies_addresses_and_paths() {
        let line =
            "--port=1 -P2 -h /Data --socket=/tmp/s --init-file /i.sql --bind-address=::1 --skip-networking";
        let expected = ServerOptions {
            bind_address: "::1".parse().ok(),
            datadir: Some("/Data".into()),
            init_file: Some("/i.sql".into()),
            port: Some(2),
            skip_networking: true,
            socket: Some("/tmp/s".into()),
            ..ServerOptions::default()
        };
        assert_eq!(parse(line).expect("valid"), expected);
    }

    #[test]
    fn unknown_innodb_and_binlog_options_are_reported_and_never_fatal() {
        let options = parse("--innodb-doublewrite=0 --gtid-mode=3 --unheard-of --user=root").expect("valid");
        assert!(options.parameters.is_empty());
        assert_eq!(
            Vec::from_iter(options.ignored),
            ["gtid_mode", "innodb_doublewrite", "unheard_of", "user"]
        );
    }

    #[test]
    fn invalid_values_are_rejected() {
        for (line, message) in [
            ("--max-connections=many", "max_connections: many is invalid"),
            ("--innodb-lock-wait-timeout=long", "innodb_lock_wait_timeout: long is invalid"),
            ("--port=many", "port: \"many\" is not a port number"),
        ] {
            assert_eq!(parse(line).expect_err(line).to_string(), format!("invalid option {message}"));
        }
    }
}
