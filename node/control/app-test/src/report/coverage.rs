//! Accounts for every recorded request.

use std::collections::BTreeMap;

use crds::cluster::ClusterMode;
use serde::Serialize;

use super::messages::describe_gap;
use crate::judge::coverage::{Coverage, Gap};

#[derive(Default, Serialize)]
struct Totals {
    recorded: usize,
    tested: usize,
    #[serde(skip_serializing_if = "is_zero")]
    tested_earlier: usize,
    read_only: usize,
    untested: usize,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// The requests of one route that have the same coverage.
#[derive(Serialize)]
struct Entry {
    mode: ClusterMode,
    request: String,
    count: usize,
    status: &'static str,
    reason: Option<&'static str>,
    #[serde(skip)]
    coverage: Coverage,
}

#[derive(Default, Serialize)]
pub(super) struct RequestCoverage {
    coverage: Totals,
    requests: Vec<Entry>,
    /// A reason for each route that has untested requests.
    untested: BTreeMap<String, &'static str>,
}

impl RequestCoverage {
    pub(super) fn add(&mut self, mode: ClusterMode, name: &str, coverage: Coverage, count: usize) {
        let (total, status, reason) = match coverage {
            Coverage::Tested => (&mut self.coverage.tested, "tested", None),
            Coverage::TestedEarlier => (&mut self.coverage.tested_earlier, "tested-earlier", None),
            Coverage::ReadOnly => (&mut self.coverage.read_only, "read-only", None),
            Coverage::Untested { gap, .. } => {
                (&mut self.coverage.untested, "untested", Some(describe_gap(gap)))
            }
        };
        *total += count;
        self.coverage.recorded += count;
        self.untested.extend(reason.map(|reason| (name.to_owned(), reason)));
        let is_same = |it: &&mut Entry| (it.mode, it.request.as_str(), it.coverage) == (mode, name, coverage);
        match self.requests.iter_mut().find(is_same) {
            Some(entry) => entry.count += count,
            None => {
                self.requests.push(Entry { mode, request: name.to_owned(), count, status, reason, coverage })
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(super) fn is_incomplete(&self) -> bool {
        self.requests.iter().any(|entry| entry.coverage.is_missing())
    }

    pub(super) fn leaves_all_to_other_shards(&self) -> bool {
        let is_elsewhere =
            |entry: &Entry| matches!(entry.coverage, Coverage::Untested { gap: Gap::OtherShard, .. });
        self.requests.iter().any(is_elsewhere)
            && self.requests.iter().all(|it| is_elsewhere(it) || it.coverage == Coverage::ReadOnly)
    }

    pub(super) fn describe_totals(&self) -> String {
        let Totals { recorded, tested, tested_earlier, read_only, untested } = self.coverage;
        let earlier =
            if tested_earlier > 0 { format!(", {tested_earlier} tested earlier") } else { String::new() };
        let noun = if recorded == 1 { "request" } else { "requests" };
        format!("{recorded} {noun}: {tested} tested{earlier}, {read_only} read-only, {untested} untested")
    }

    /// Returns the routes with each gap.
    pub(super) fn gaps(&self) -> BTreeMap<Gap, Vec<&str>> {
        let mut gaps = BTreeMap::<Gap, Vec<&str>>::new();
        for entry in &self.requests {
            if let Coverage::Untested { gap, .. } = entry.coverage {
                gaps.entry(gap).or_default().push(&entry.request);
            }
        }
        gaps
    }
}
