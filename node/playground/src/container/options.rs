//! Converts MySQL server options from the command line and option files to cluster parameters.

use std::collections::BTreeMap;
use std::path::Path;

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

/// MySQL options that set addresses, paths and the operating system user. The container controls these
/// itself, so only `datadir` and `port` have an effect.
const PROCESS_OPTIONS: [&str; 10] = [
    "basedir",
    "bind_address",
    "console",
    "datadir",
    "log_error",
    "pid_file",
    "port",
    "socket",
    "tmpdir",
    "user",
];
/// The option file sections that a server reads.
const SERVER_SECTIONS: [&str; 3] = ["mysqld", "server", "mysqld-8.0"];

/// An option's name and optional value, as written.
pub(crate) type RawOption = (String, Option<String>);

/// Server options, split into cluster parameters and ignored options.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ServerOptions {
    pub(crate) parameters: BTreeMap<String, String>,
    /// Names of the options that have no effect.
    pub(crate) ignored: Vec<String>,
}

/// Parses command-line options: `--name=value`, `--name value` and `--name`.
pub(crate) fn parse_command_line(arguments: &[String]) -> Vec<RawOption> {
    let mut all: Vec<RawOption> = Vec::new();
    for argument in arguments {
        match (argument.strip_prefix("--"), all.last_mut()) {
            (Some(option), _) => all.push(parse_option(option)),
            (None, Some((_, value @ None))) if !argument.starts_with('-') => *value = Some(argument.clone()),
            (None, _) => all.push((argument.clone(), None)),
        }
    }
    all
}

/// Parses the server sections of an option file.
pub(crate) fn parse_option_file(text: &str) -> Vec<RawOption> {
    let (mut all, mut in_server_section) = (Vec::new(), false);
    for line in text.lines().map(str::trim) {
        if let Some(section) = line.strip_prefix('[') {
            in_server_section =
                section.strip_suffix(']').is_some_and(|name| SERVER_SECTIONS.contains(&name.trim()));
        } else if line.starts_with('!') {
            // `!include` and `!includedir` are not followed. Both directives are reported as unknown options.
            all.extend(line.split_whitespace().next().map(|directive| (directive.to_owned(), None)));
        } else if in_server_section && !line.is_empty() && !line.starts_with(['#', ';']) {
            all.push(parse_option(line.split(" #").next().unwrap_or(line)));
        }
    }
    all
}

/// Reads the option files that exist. For a directory, reads its `.cnf` files in name order.
pub(crate) fn read_option_files(locations: &[std::path::PathBuf]) -> Vec<RawOption> {
    let files = locations.iter().flat_map(|location| match std::fs::read_dir(location) {
        Ok(entries) => {
            let paths = entries.flatten().map(|entry| entry.path());
            let mut paths: Vec<_> =
                paths.filter(|path| path.extension().is_some_and(|end| end == "cnf")).collect();
            paths.sort();
            paths
        }
        Err(_) => vec![location.clone()],
    });
    let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();
    files.flat_map(|path| parse_option_file(&read(&path))).collect()
}

fn parse_option(option: &str) -> RawOption {
    let (name, value) = match option.split_once('=') {
        Some((name, value)) => (name, Some(value.trim().trim_matches(['"', '\'']).to_owned())),
        None => (option, None),
    };
    (name.trim().to_ascii_lowercase().replace('-', "_"), value)
}

/// The value of the last option with this name, unless that is empty.
pub(crate) fn last_value<'a>(all: &'a [RawOption], option: &str) -> Option<&'a str> {
    let (_, value) =
        all.iter().rev().find(|(name, _)| name.strip_prefix("loose_").unwrap_or(name) == option)?;
    value.as_deref().filter(|value| !value.is_empty())
}

/// Returns the value of the `port` option, if set.
pub(crate) fn port(all: &[RawOption]) -> Option<u16> {
    last_value(all, "port")?.parse().ok()
}

impl ServerOptions {
    /// Validates raw options. Later options override earlier ones.
    pub(crate) fn from_raw(
        all: Vec<RawOption>,
        check: ParameterValidator,
    ) -> Result<ServerOptions, ContainerError> {
        let mut options = ServerOptions::default();
        let effective = [port(&all).map(|_| "port"), last_value(&all, "datadir").map(|_| "datadir")];
        for (name, value) in all {
            let name = name.strip_prefix("loose_").unwrap_or(&name).to_owned();
            if PROCESS_OPTIONS.contains(&name.as_str()) {
                if !effective.contains(&Some(&name)) {
                    options.ignored.push(name);
                }
                continue;
            }
            let value =
                value.map_or_else(|| "ON".to_owned(), |value| expand_size_suffix(&value).unwrap_or(value));
            let switched = [("skip_", "OFF"), ("disable_", "OFF"), ("enable_", "ON")];
            let switched =
                switched.iter().filter_map(|(prefix, value)| Some((name.strip_prefix(prefix)?, *value)));
            let interpretations: Vec<(&str, &str)> =
                std::iter::once((name.as_str(), value.as_str())).chain(switched).collect();
            let mut recognized = false;
            for (name, value) in interpretations {
                match check(name, value) {
                    Ok(()) => {
                        options.parameters.insert(name.to_owned(), value.to_owned());
                        recognized = true;
                        break;
                    }
                    Err(ParameterError::Unknown) => {}
                    Err(ParameterError::InvalidValue(reason)) => {
                        return Err(ContainerError::InvalidOption { name: name.to_owned(), reason });
                    }
                }
            }
            if !recognized {
                options.ignored.push(name);
            }
        }
        Ok(options)
    }

    /// Returns each ignored option with its warning.
    pub(crate) fn warnings(&self) -> Vec<(String, String)> {
        let warning = |name| format!("The option '{name}' has no effect: Borealis does not implement it");
        self.ignored.iter().map(|name| (name.clone(), warning(name))).collect()
    }
}

/// Converts a size such as `16M` to a number of bytes.
fn expand_size_suffix(text: &str) -> Option<String> {
    let power = "KMGT".find(text.chars().last()?.to_ascii_uppercase())? + 1;
    let number: u64 = text[..text.len() - 1].parse().ok()?;
    Some(number.checked_mul(1 << (10 * power))?.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str, value: &str) -> Result<(), ParameterError> {
        match name {
            "max_connections" | "key_buffer_size" if value.parse::<u64>().is_err() => {
                Err(ParameterError::InvalidValue(format!("{name} is no number")))
            }
            "max_connections" | "key_buffer_size" | "event_scheduler" | "skip_name_resolve" | "sql_mode" => {
                Ok(())
            }
            _ => Err(ParameterError::Unknown),
        }
    }

    fn options(all: Vec<RawOption>) -> (Vec<String>, Vec<String>) {
        let options = ServerOptions::from_raw(all, check).expect("they are right");
        let set = options.parameters.iter().map(|(name, value)| format!("{name}={value}"));
        (set.collect(), options.ignored)
    }

    #[test]
    fn command_line_options_become_parameters() {
        let line = "--max-connections=50 --sql_mode= --skip-event-scheduler --skip-name-resolve --key_buffer_size 16K --port=1 --innodb-x";
        let line: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let (set, ignored) = options(parse_command_line(&line));
        assert_eq!(
            set,
            [
                "event_scheduler=OFF",
                "key_buffer_size=16384",
                "max_connections=50",
                "skip_name_resolve=ON",
                "sql_mode="
            ]
        );
        assert_eq!(ignored, ["innodb_x"]);
        assert_eq!(port(&parse_command_line(&line)), Some(1));
    }

    #[test]
    fn process_options_without_effect_are_reported() {
        let all = parse_option_file("[mysqld]\ndatadir=/Data\nsocket=/tmp/s\nbind-address=::1\nport=many\n");
        assert_eq!(last_value(&all, "datadir"), Some("/Data"));
        assert_eq!(options(all).1, ["socket", "bind_address", "port"]);
    }

    #[test]
    fn only_server_sections_of_option_files_are_read() {
        let file = "[client]\nmax_connections=1\n[mysqld]\n# no\nmax_connections = 7 # seven\nsql-mode='A,B'\n[mysql]\nkey_buffer_size=1\n";
        assert_eq!(options(parse_option_file(file)).0, ["max_connections=7", "sql_mode=A,B"]);
    }

    #[test]
    fn include_directive_is_reported_as_ignored() {
        assert_eq!(options(parse_option_file("!includedir /etc/more\n[mysqld]\n")).1, ["!includedir"]);
    }

    #[test]
    fn invalid_value_is_rejected() {
        let refused = ServerOptions::from_raw(vec![("max_connections".into(), Some("many".into()))], check);
        let error = refused.expect_err("not a number").to_string();
        assert_eq!(error, "invalid option max_connections: max_connections is no number");
    }
}
