//! The `logs` command, which prints the processes' log files. The cluster does not need to be running.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use crate::PlaygroundError;
use crate::args::LogsArgs;
use crate::commands::fetch_status;
use crate::data_dir::{DataDir, DataDirError};
use crate::process_commands::{ProcessTargetError, WRITER, find_writer};

/// Interval between checks for new lines with `--follow`.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(200);

/// Reads the lines that have been appended to one log file since the previous read.
struct LogReader {
    name: String,
    path: PathBuf,
    /// The inode and offset at which the previous read ended. A rotated log has a new inode.
    position: (u64, u64),
    /// The timestamp of the last line that had one. Later lines without one, such as a panic, sort with it.
    timestamp: String,
}

struct LogLine {
    timestamp: String,
    process: String,
    text: String,
}

impl LogReader {
    fn new(layout: &DataDir, name: String) -> LogReader {
        LogReader { path: layout.log_file(&name), name, position: (0, 0), timestamp: String::new() }
    }

    fn read_new_lines(&mut self) -> io::Result<Vec<LogLine>> {
        let mut file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            file => file?,
        };
        let inode = file.metadata()?.ino();
        let offset = if inode == self.position.0 { self.position.1 } else { 0 };
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(offset))?;
        file.read_to_end(&mut bytes)?;
        // An unfinished line is left for the next read.
        bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
        self.position = (inode, offset + bytes.len() as u64);
        let mut lines = Vec::new();
        for text in String::from_utf8_lossy(&bytes).lines() {
            let start = text.trim_start_matches(r#"{"timestamp":""#);
            if let Some((timestamp, _)) = start.split_once('Z').filter(|_| start.starts_with("20")) {
                timestamp.clone_into(&mut self.timestamp);
            }
            let (timestamp, process) = (self.timestamp.clone(), self.name.clone());
            lines.push(LogLine { timestamp, process, text: text.to_owned() });
        }
        Ok(lines)
    }
}

/// Returns the new lines of all logs, ordered by time.
fn read_merged(readers: &mut [LogReader]) -> Result<Vec<LogLine>, DataDirError> {
    let mut lines = Vec::new();
    for reader in readers {
        lines.extend(reader.read_new_lines().map_err(DataDirError::io("read", &reader.path))?);
    }
    lines.sort_by(|one, other| one.timestamp.cmp(&other.timestamp));
    Ok(lines)
}

/// Returns the names of the processes that have a log.
fn log_names(layout: &DataDir) -> Result<Vec<String>, DataDirError> {
    let dir = layout.logs_dir();
    let entries = match fs::read_dir(&dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(DataDirError::NotFound { path: layout.root().to_owned() });
        }
        entries => entries.map_err(DataDirError::io("read", &dir))?,
    };
    let name = |entry: fs::DirEntry| Some(entry.file_name().to_str()?.strip_suffix(".log")?.to_owned());
    let mut names: Vec<String> = entries.flatten().filter_map(name).collect();
    names.sort();
    Ok(names)
}

pub(crate) fn logs(layout: &DataDir, args: &LogsArgs) -> Result<(), PlaygroundError> {
    let all = log_names(layout)?;
    let names = match &args.node {
        None => all,
        Some(name) if all.contains(name) => vec![name.clone()],
        Some(name) if name == WRITER => vec![find_writer(&fetch_status(layout)?)?.name.clone()],
        Some(name) => return Err(ProcessTargetError::Unknown { name: name.clone(), valid: all }.into()),
    };
    let width = names.iter().map(String::len).max().unwrap_or(0);
    let mut readers: Vec<_> = names.into_iter().map(|name| LogReader::new(layout, name)).collect();
    let mut lines = read_merged(&mut readers)?;
    lines.drain(..lines.len().saturating_sub(args.tail.unwrap_or(usize::MAX)));
    loop {
        let printed = lines.iter().try_for_each(|LogLine { process, text, .. }| match args.node {
            Some(_) => writeln!(io::stdout(), "{text}"),
            None => writeln!(io::stdout(), "{process:width$} | {text}"),
        });
        // A write fails when a reader such as `head` has closed the pipe.
        if printed.is_err() || !args.follow || !layout.logs_dir().exists() {
            return Ok(());
        }
        std::thread::park_timeout(FOLLOW_INTERVAL);
        lines = read_merged(&mut readers)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_are_merged_by_time_and_followed_across_a_rotation() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let layout = DataDir::at(dir.path()).expect("a path");
        let _lock = layout.create_and_lock().expect("created");
        let append = |name, text: &str| {
            layout.open_log(name).expect("opened").write_all(text.as_bytes()).expect("written");
        };
        append("a", "2026-01-01T00:00:01Z one\npanic\n2026-01-01T00:00:03Z thr");
        append("b", "2026-01-01T00:00:02Z two\n");
        let names = log_names(&layout).expect("listed");
        let mut readers: Vec<_> = names.into_iter().map(|name| LogReader::new(&layout, name)).collect();
        let mut last_words = || {
            let lines = read_merged(&mut readers).expect("read");
            lines.iter().filter_map(|line| line.text.rsplit(' ').next()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(last_words(), "one panic two");
        append("a", "ee\n");
        fs::rename(layout.log_file("b"), dir.path().join("rotated")).expect("renamed");
        append("b", "2026-01-01T00:00:04Z four\n");
        assert_eq!(last_words(), "three four");
    }
}
