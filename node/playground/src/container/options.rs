//! Options of MySQL's server, from its command line and its option files, as parameters of a cluster.

use std::collections::BTreeMap;
use std::path::Path;

/// Why a parameter cannot be set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// There is none of this name.
    Unknown,
    /// It cannot have this value.
    Value(String),
}

/// Whether there is such a parameter, and whether it may have this value.
pub type Check = fn(name: &str, value: &str) -> Result<(), Refusal>;

/// Where processes listen, write and lie is the container's matter, not a parameter. Only `datadir` and `port` have an effect.
const OF_THE_PROCESS: [&str; 10] = [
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
/// Parts of an option file that a server reads.
const SECTIONS: [&str; 3] = ["mysqld", "server", "mysqld-8.0"];

/// An option as it was written: the value may be missing.
pub(crate) type Written = (String, Option<String>);

/// What options come to.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) parameters: BTreeMap<String, String>,
    /// Those that have no effect here.
    pub(crate) left_out: Vec<String>,
}

/// The options of a command line: `--name=value`, `--name value` and `--name`.
pub(crate) fn of_command_line(arguments: &[String]) -> Vec<Written> {
    let mut all: Vec<Written> = Vec::new();
    for argument in arguments {
        match (argument.strip_prefix("--"), all.last_mut()) {
            (Some(option), _) => all.push(written(option)),
            (None, Some((_, value @ None))) if !argument.starts_with('-') => *value = Some(argument.clone()),
            (None, _) => all.push((argument.clone(), None)),
        }
    }
    all
}

/// The server's options of an option file.
pub(crate) fn of_file(text: &str) -> Vec<Written> {
    let (mut all, mut counts) = (Vec::new(), false);
    for line in text.lines().map(str::trim) {
        if let Some(section) = line.strip_prefix('[') {
            counts = section.strip_suffix(']').is_some_and(|name| SECTIONS.contains(&name.trim()));
        } else if line.starts_with('!') {
            // `!include` and `!includedir` are not followed. As unknown options they are reported.
            all.extend(line.split_whitespace().next().map(|directive| (directive.to_owned(), None)));
        } else if counts && !line.is_empty() && !line.starts_with(['#', ';']) {
            all.push(written(line.split(" #").next().unwrap_or(line)));
        }
    }
    all
}

/// The options of the files that are there: a folder stands for its `.cnf` files, in order.
pub(crate) fn of_places(places: &[std::path::PathBuf]) -> Vec<Written> {
    let files = places.iter().flat_map(|place| match std::fs::read_dir(place) {
        Ok(entries) => {
            let paths = entries.flatten().map(|entry| entry.path());
            let mut paths: Vec<_> =
                paths.filter(|path| path.extension().is_some_and(|end| end == "cnf")).collect();
            paths.sort();
            paths
        }
        Err(_) => vec![place.clone()],
    });
    let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();
    files.flat_map(|path| of_file(&read(&path))).collect()
}

fn written(option: &str) -> Written {
    let (name, value) = match option.split_once('=') {
        Some((name, value)) => (name, Some(value.trim().trim_matches(['"', '\'']).to_owned())),
        None => (option, None),
    };
    (name.trim().to_ascii_lowercase().replace('-', "_"), value)
}

/// The value of the last option with this name, unless that is empty.
pub(crate) fn last<'a>(all: &'a [Written], option: &str) -> Option<&'a str> {
    let (_, value) =
        all.iter().rev().find(|(name, _)| name.strip_prefix("loose_").unwrap_or(name) == option)?;
    value.as_deref().filter(|value| !value.is_empty())
}

/// The port that they name, if they do.
pub(crate) fn port(all: &[Written]) -> Option<u16> {
    last(all, "port")?.parse().ok()
}

impl Options {
    /// Later ones count.
    pub(crate) fn of(all: Vec<Written>, check: Check) -> Result<Options, String> {
        let mut options = Options::default();
        let effective = [port(&all).map(|_| "port"), last(&all, "datadir").map(|_| "datadir")];
        for (name, value) in all {
            let name = name.strip_prefix("loose_").unwrap_or(&name).to_owned();
            if OF_THE_PROCESS.contains(&name.as_str()) {
                if !effective.contains(&Some(&name)) {
                    options.left_out.push(name);
                }
                continue;
            }
            let value = value.map_or_else(|| "ON".to_owned(), |value| in_bytes(&value).unwrap_or(value));
            let switched = [("skip_", "OFF"), ("disable_", "OFF"), ("enable_", "ON")];
            let switched =
                switched.iter().filter_map(|(prefix, value)| Some((name.strip_prefix(prefix)?, *value)));
            let readings: Vec<(&str, &str)> =
                std::iter::once((name.as_str(), value.as_str())).chain(switched).collect();
            let mut known = false;
            for (name, value) in readings {
                match check(name, value) {
                    Ok(()) => {
                        options.parameters.insert(name.to_owned(), value.to_owned());
                        known = true;
                        break;
                    }
                    Err(Refusal::Unknown) => {}
                    Err(Refusal::Value(why)) => return Err(why),
                }
            }
            if !known {
                options.left_out.push(name);
            }
        }
        Ok(options)
    }

    /// The options that are left out, each with a warning.
    pub(crate) fn warnings(&self) -> Vec<(String, String)> {
        let warning = |name| format!("The option '{name}' has no effect: Borealis does not implement it");
        self.left_out.iter().map(|name| (name.clone(), warning(name))).collect()
    }
}

/// `16M` as a number of bytes.
fn in_bytes(text: &str) -> Option<String> {
    let power = "KMGT".find(text.chars().last()?.to_ascii_uppercase())? + 1;
    let number: u64 = text[..text.len() - 1].parse().ok()?;
    Some(number.checked_mul(1 << (10 * power))?.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str, value: &str) -> Result<(), Refusal> {
        match name {
            "max_connections" | "key_buffer_size" if value.parse::<u64>().is_err() => {
                Err(Refusal::Value(format!("{name} is no number")))
            }
            "max_connections" | "key_buffer_size" | "event_scheduler" | "skip_name_resolve" | "sql_mode" => {
                Ok(())
            }
            _ => Err(Refusal::Unknown),
        }
    }

    fn options(all: Vec<Written>) -> (Vec<String>, Vec<String>) {
        let options = Options::of(all, check).expect("they are right");
        let set = options.parameters.iter().map(|(name, value)| format!("{name}={value}"));
        (set.collect(), options.left_out)
    }

    #[test]
    fn options_of_a_command_line_are_parameters() {
        let line = "--max-connections=50 --sql_mode= --skip-event-scheduler --skip-name-resolve --key_buffer_size 16K --port=1 --innodb-x";
        let line: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let (set, left_out) = options(of_command_line(&line));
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
        assert_eq!(left_out, ["innodb_x"]);
        assert_eq!(port(&of_command_line(&line)), Some(1));
    }

    #[test]
    fn options_of_the_process_are_named_unless_they_have_an_effect() {
        let all = of_file("[mysqld]\ndatadir=/Data\nsocket=/tmp/s\nbind-address=::1\nport=many\n");
        assert_eq!(last(&all, "datadir"), Some("/Data"));
        assert_eq!(options(all).1, ["socket", "bind_address", "port"]);
    }

    #[test]
    fn of_an_option_file_only_the_servers_part_counts() {
        let file = "[client]\nmax_connections=1\n[mysqld]\n# no\nmax_connections = 7 # seven\nsql-mode='A,B'\n[mysql]\nkey_buffer_size=1\n";
        assert_eq!(options(of_file(file)).0, ["max_connections=7", "sql_mode=A,B"]);
    }

    #[test]
    fn an_include_is_reported() {
        assert_eq!(options(of_file("!includedir /etc/more\n[mysqld]\n")).1, ["!includedir"]);
    }

    #[test]
    fn a_value_that_cannot_be_is_refused() {
        let refused = Options::of(vec![("max_connections".into(), Some("many".into()))], check);
        assert_eq!(refused, Err("max_connections is no number".to_owned()));
    }
}
