//! Reads the server's sections of MySQL option files, following `!include` and `!includedir`.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::ContainerError;
use super::options::{RawOption, RawOptions, unquote};

/// The option file sections that a server reads.
const SERVER_SECTIONS: [&str; 3] = ["mysqld", "server", "mysqld-8.0"];

/// The options of all option files, in the order in which they apply.
#[derive(Debug, Default)]
pub(super) struct OptionFiles {
    pub(super) options: RawOptions,
    /// A message for each file that could not be read.
    pub(super) warnings: Vec<String>,
    sections: Vec<String>,
}

impl OptionFiles {
    /// Reads the files that the command line selects. `default_locations` are files or directories.
    pub(super) fn read(
        default_locations: &[PathBuf],
        command_line: &RawOptions,
    ) -> Result<OptionFiles, ContainerError> {
        let mut files = OptionFiles::default();
        if command_line.contains("no_defaults") {
            return Ok(files);
        }
        for suffix in ["", command_line.value("defaults_group_suffix").unwrap_or_default()] {
            files.sections.extend(SERVER_SECTIONS.map(|name| format!("{name}{suffix}").to_ascii_lowercase()));
        }
        if !command_line.contains("defaults_file") {
            for location in default_locations {
                match files.read_location(location, &mut BTreeSet::new()) {
                    Err(error) if error.kind() != ErrorKind::NotFound => files.warn(location, &error),
                    Ok(()) | Err(_) => {}
                }
            }
        }
        for name in ["defaults_file", "defaults_extra_file"] {
            if let Some(path) = command_line.value(name) {
                let read = files.read_file(Path::new(path), &mut BTreeSet::new());
                read.map_err(|error| ContainerError::unreadable_option(name, Path::new(path), &error))?;
            }
        }
        Ok(files)
    }

    fn warn(&mut self, path: &Path, error: &io::Error) {
        self.warnings.push(format!("skipping the options in {path:?}: {error}"));
    }

    /// Reads a file, or the `.cnf` files of a directory in name order.
    fn read_location(&mut self, location: &Path, seen: &mut BTreeSet<PathBuf>) -> io::Result<()> {
        if !location.is_dir() {
            return self.read_file(location, seen);
        }
        let paths = std::fs::read_dir(location)?.map(|entry| Ok(entry?.path()));
        for path in paths.collect::<io::Result<BTreeSet<PathBuf>>>()? {
            if path.extension().is_some_and(|extension| extension == "cnf")
                && let Err(error) = self.read_file(&path, seen)
            {
                self.warn(&path, &error);
            }
        }
        Ok(())
    }

    /// Reads one file, unless it is in `seen`. Files may include each other.
    fn read_file(&mut self, path: &Path, seen: &mut BTreeSet<PathBuf>) -> io::Result<()> {
        if !seen.insert(path.canonicalize().unwrap_or_else(|_| path.to_path_buf())) {
            return Ok(());
        }
        let bytes = std::fs::read(path)?;
        let mut in_server_section = false;
        for line in String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').lines().map(str::trim) {
            if let Some(included) = line.strip_prefix("!includedir").or_else(|| line.strip_prefix("!include"))
            {
                let included = Path::new(included.trim());
                if let Err(error) = self.read_location(included, seen) {
                    self.warn(included, &error);
                }
            } else if let Some(header) = line.strip_prefix('[') {
                let name = header.split(']').next().unwrap_or(header).trim().to_ascii_lowercase();
                in_server_section = self.sections.contains(&name);
            } else if in_server_section && !line.is_empty() && !line.starts_with(['#', ';']) {
                self.options.0.push(parse_line(line));
            }
        }
        Ok(())
    }
}

fn parse_line(line: &str) -> RawOption {
    let line = strip_comment(line);
    match line.split_once('=') {
        Some((name, value)) => RawOption::new(name, Some(unescape(unquote(value.trim())))),
        None => RawOption::new(line, None),
    }
}

/// Removes a comment, which starts at a `#` outside quotes.
fn strip_comment(line: &str) -> &str {
    let (mut quote, mut escaped) = (None, false);
    for (position, character) in line.char_indices() {
        match (character, quote) {
            ('#', None) => return &line[..position],
            ('"' | '\'', None) => quote = Some(character),
            (_, Some(opening)) if character == opening && !escaped => quote = None,
            _ => {}
        }
        escaped = character == '\\' && !escaped;
    }
    line
}

fn unescape(value: &str) -> String {
    let (mut text, mut characters) = (String::new(), value.chars());
    while let Some(character) = characters.next() {
        if character != '\\' {
            text.push(character);
            continue;
        }
        match characters.next() {
            Some('b') => text.push('\u{8}'),
            Some('n') => text.push('\n'),
            Some('r') => text.push('\r'),
            Some('s') => text.push(' '),
            Some('t') => text.push('\t'),
            Some(literal @ ('\\' | '"' | '\'')) => text.push(literal),
            other => text.extend(std::iter::once('\\').chain(other)),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes the files, and reads `my.cnf` as the default location. `DIR` stands for their directory.
    fn read(files: &[(&str, &str)], command_line: &str) -> Result<(String, usize), ContainerError> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let expand = |text: &str| text.replace("DIR", &dir.path().to_string_lossy());
        std::fs::create_dir(dir.path().join("more")).expect("a new directory");
        for (name, text) in files {
            std::fs::write(dir.path().join(name), expand(text)).expect("written");
        }
        let arguments: Vec<String> = command_line.split_whitespace().map(expand).collect();
        let locations = [dir.path().join("my.cnf"), dir.path().join("absent.cnf")];
        let files = OptionFiles::read(&locations, &RawOptions::from_command_line(&arguments))?;
        Ok((files.options.to_string(), files.warnings.len()))
    }

    #[test]
    fn only_server_sections_are_read() {
        let file = "\u{feff}[MySQLd] # server\r\n; no\na-b = 7# seven\nflag\n[client]\nc=1\n[mysqld-8.0]\nd=\n[mysqld_x]\ne=1";
        assert_eq!(read(&[("my.cnf", file)], "").expect("read").0, "--a_b=7 --flag --d=");
        let with_suffix = read(&[("my.cnf", file)], "--defaults-group-suffix=_x").expect("read").0;
        assert_eq!(with_suffix, "--a_b=7 --flag --d= --e=1");
    }

    #[test]
    fn values_are_unquoted_and_unescaped() {
        for (line, value) in [
            ("a = 'x # y' # z", "x # y"),
            ("a = SET @b = 'c'", "SET @b = 'c'"),
            (r#"a = "it\"s # \s\\ \d""#, r#"it"s #  \ \d"#),
        ] {
            assert_eq!(parse_line(line), RawOption::new("a", Some(value.to_owned())));
        }
    }

    #[test]
    fn includes_apply_in_place_and_cycles_end() {
        let files = [
            ("my.cnf", "[mysqld]\na=1\n!includedir DIR/more\nd=4\n!include DIR/missing\n!include DIR/last"),
            ("more/2.cnf", "[mysqld]\nc=3\n!include DIR/my.cnf\n[client]"),
            ("more/1.cnf", "[mysqld]\nb=2\n!includedir DIR/more"),
            ("more/3.txt", "[mysqld]\nunread=1"),
            ("last", "outside=1\n[server]\ne=5"),
        ];
        assert_eq!(read(&files, "").expect("read"), ("--a=1 --b=2 --c=3 --d=4 --e=5".to_owned(), 1));
    }

    #[test]
    fn command_line_selects_the_files() {
        let files = [("my.cnf", "[mysqld]\na=1"), ("other", "[mysqld]\nb=2")];
        for (command_line, expected) in [
            ("--no-defaults", ""),
            ("--defaults-file=DIR/other", "--b=2"),
            ("--defaults-extra-file=DIR/other", "--a=1 --b=2"),
        ] {
            assert_eq!(read(&files, command_line).expect("read").0, expected);
        }
        let error = read(&files, "--defaults-file=DIR/missing").expect_err("no such file").to_string();
        assert!(error.starts_with("invalid option defaults_file: cannot read"), "{error}");
    }
}
