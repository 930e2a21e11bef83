//! The runs without faults, called control runs, and what they have in common.

use std::collections::BTreeMap;

use super::expected::{Expected, Learning};
use super::run::{Exit, Run};
use super::trace::TransactionKind;
use crate::http::Meaning;

/// How a program's sessions have run.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Concurrency {
    /// Only one was active at a time.
    Sequential,
    /// Several were active, and took turns.
    Scheduled,
    /// Several were active, and could not take turns.
    Free,
}

pub(crate) struct Controls {
    /// It is never empty.
    pub(crate) runs: Vec<Run>,
    pub(crate) expected: Expected,
    /// Every kind of transaction that a control run has committed, with its count if that was always the same.
    pub(crate) commit_counts: BTreeMap<TransactionKind, Option<usize>>,
    pub(crate) concurrency: Concurrency,
    /// The values of `--ignore`.
    ignored: Vec<String>,
    ids_vary: bool,
}

impl Controls {
    pub(crate) fn new(first: Run, concurrency: Concurrency, ignored: &[String]) -> Self {
        let is_concurrent = concurrency != Concurrency::Sequential;
        let learning = Learning { ignored, ids_vary: false, is_concurrent };
        let expected = Expected::learn(&[&first.changes], learning);
        let runs = vec![first];
        let commit_counts = count_commits(&runs);
        Self { runs, expected, commit_counts, concurrency, ignored: ignored.to_vec(), ids_vary: false }
    }

    /// `ids_vary` says whether the run had other generated IDs than the first.
    pub(crate) fn add(&mut self, run: Run, ids_vary: bool) {
        self.runs.push(run);
        self.ids_vary = ids_vary;
        self.expected = self.learn_with(&[]);
        self.commit_counts = count_commits(&self.runs);
    }

    /// Returns what the control runs and these other correct runs have in common.
    pub(crate) fn learn_with(&self, others: &[Run]) -> Expected {
        let learning =
            Learning { ignored: &self.ignored, ids_vary: self.ids_vary, is_concurrent: self.is_concurrent() };
        Expected::learn(&Vec::from_iter(self.runs.iter().chain(others).map(|run| &run.changes)), learning)
    }

    pub(crate) fn first(&self) -> &Run {
        &self.runs[0]
    }

    pub(crate) fn is_concurrent(&self) -> bool {
        self.concurrency != Concurrency::Sequential
    }

    /// Returns whether each control run had one transaction at a time.
    pub(crate) fn is_serial(&self) -> bool {
        match self.concurrency {
            Concurrency::Sequential => true,
            Concurrency::Scheduled => self.runs.iter().all(|run| !run.schedule.has_overlap),
            Concurrency::Free => false,
        }
    }

    pub(crate) fn fewest_commits(&self) -> usize {
        self.runs.iter().map(|run| run.trace.commits().count()).min().unwrap_or(0)
    }

    /// Returns whether a check is true after every control run.
    pub(crate) fn satisfies(&self, check: usize) -> bool {
        self.runs.iter().all(|run| run.checks[check] == Ok(true))
    }

    /// Compares an exit with those of the operation at this position.
    pub(crate) fn meaning(&self, position: usize, exit: &Exit) -> Meaning {
        exit.meaning(&Vec::from_iter(self.runs.iter().map(|run| &run.exits[position])))
    }
}

fn count_commits(runs: &[Run]) -> BTreeMap<TransactionKind, Option<usize>> {
    let counts = Vec::from_iter(runs.iter().map(|run| run.trace.commit_counts()));
    let stable = |kind: &TransactionKind| {
        counts[0].get(kind).copied().filter(|count| counts.iter().all(|other| other.get(kind) == Some(count)))
    };
    counts.iter().flat_map(BTreeMap::keys).map(|kind| (kind.clone(), stable(kind))).collect()
}
