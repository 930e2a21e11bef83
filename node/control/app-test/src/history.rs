//! The file of `--state`: when each task of a server's test has last run, and how it has ended.
//!
//! Invariant: it has only hashes, times and results. It orders a test and explains its coverage, but gives no verdict.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use crate::TestError;

/// An older result counts as none, so the tasks of removed routes leave the file.
const AGE_MAX_SECONDS: i64 = 30 * 24 * 3_600;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum TaskResult {
    /// Nothing in it has failed the test.
    Passed,
    Finding,
    /// It has left its request untested.
    Incomplete,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The Unix time at which its test began.
    pub(crate) time: i64,
    pub(crate) result: TaskResult,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct History {
    borealis_tasks: BTreeMap<String, Record>,
}

impl History {
    /// A file that is missing or empty has no results.
    pub(crate) fn read(path: &Path) -> Result<Self, TestError> {
        let bytes = match std::fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            result => result.map_err(TestError::file("read", path))?,
        };
        let mut history = match bytes.trim_ascii() {
            [] => Self::default(),
            bytes => serde_json::from_slice(bytes).map_err(|error| {
                TestError::Untestable(format!(
                    "{path:?} is not a file that --state has written ({error}). Delete it, or name another"
                ))
            })?,
        };
        let oldest = jiff::Timestamp::now().as_second() - AGE_MAX_SECONDS;
        history.borealis_tasks.retain(|_, record| record.time >= oldest);
        Ok(history)
    }

    /// Replaces the file in one step, so that a killed test leaves the old one.
    pub(crate) fn write(&self, path: &Path) -> Result<(), TestError> {
        let write = || {
            let directory = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
            std::fs::create_dir_all(directory)?;
            let mut file = NamedTempFile::new_in(directory)?;
            file.write_all(&serde_json::to_vec(self)?)?;
            file.persist(path).map(drop).map_err(io::Error::from)
        };
        write().map_err(TestError::file("write", path))
    }

    pub(crate) fn get(&self, key: &str) -> Option<Record> {
        self.borealis_tasks.get(key).copied()
    }

    pub(crate) fn insert(&mut self, key: String, record: Record) {
        self.borealis_tasks.insert(key, record);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_keeps_recent_results_and_no_other_file_is_taken_for_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cache/state.json");
        let (mut history, now) = (History::read(&path).unwrap(), jiff::Timestamp::now().as_second());
        for (key, time) in [("new", now), ("old", now - 2 * AGE_MAX_SECONDS)] {
            history.insert(key.to_owned(), Record { time, result: TaskResult::Passed });
        }
        history.write(&path).unwrap();
        assert_eq!(Vec::from_iter(History::read(&path).unwrap().borealis_tasks.into_keys()), ["new"]);
        std::fs::write(&path, r#"{"name": "package"}"#).unwrap();
        assert!(
            History::read(&path).is_err_and(|error| error.to_string().contains("is not a file that --state"))
        );
    }
}
