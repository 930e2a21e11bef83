//! Divides a server's test into tasks, and orders them.
//!
//! Invariant: among tasks with the same history, every kind of request gets its basic task before any gets another.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::str::FromStr;

use node_setup::sql::digest;

use super::pairs::{Candidate, Pairing, candidates};
use super::requests::{Priority, RecordedRequest, writers};
use crate::history::{History, TaskResult};
use crate::observation::trace::Polls;

#[derive(Clone)]
pub(crate) enum Work {
    /// A request's commit faults, and its race with itself.
    Basic,
    Race(Candidate),
    Faults(Priority),
    /// A fault of the cluster, which mostly waits.
    Cluster(Priority),
    ReplicaLag,
}

impl Work {
    /// Returns a higher number for work that is likely to wait longer. Few servers give up a hung commit.
    pub(crate) fn wait_rank(&self) -> usize {
        match self {
            Self::Cluster(Priority::Hang) => 2,
            Self::Cluster(Priority::Cluster) => 1,
            _ => 0,
        }
    }

    /// Returns the position of its group, in order of likely harm.
    fn rank(&self) -> usize {
        match self {
            Self::Basic => 0,
            Self::Race(Candidate { pairing: Pairing::Mutual, .. }) => 4,
            Self::Race(Candidate { pairing: Pairing::OneWay, .. }) => 7,
            Self::Race(_) => 1,
            Self::Cluster(Priority::Hang) => 5,
            Self::Cluster(_) | Self::ReplicaLag => 2,
            Self::Faults(Priority::LastWrite) => 3,
            Self::Faults(Priority::Write) => 6,
            Self::Faults(_) => 8,
        }
    }
}

/// What earlier tests say about a task, in the order in which such tasks run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// One of its requests is new or has other statements.
    Changed,
    Finding,
    NeverRun,
    /// It has last run at this Unix time.
    Due(i64),
}

pub(crate) struct Task {
    /// The kind of request whose coverage depends on it.
    pub(crate) kind: usize,
    pub(crate) work: Work,
    /// Identifies it in the history, for as long as the statements of its requests stay the same.
    pub(crate) key: String,
    /// Tasks run in this order.
    pub(crate) group: (Urgency, usize),
}

/// The value of `--shard`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shard {
    number: u32,
    count: NonZeroU32,
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = |(number, count): (&str, &str)| {
            Some(Self { number: number.parse().ok()?, count: count.parse().ok()? })
        };
        let shard =
            text.split_once('/').and_then(parse).filter(|it| (1..=it.count.get()).contains(&it.number));
        shard.ok_or("it must have the form K/N, such as 2/4, with K from 1 to N")
    }
}

impl Shard {
    /// The answer depends on nothing else, so that the jobs agree even if their recordings differ.
    pub(crate) fn has_route(self, name: &str) -> bool {
        let hash =
            u32::from_str_radix(&digest(&[name.as_bytes()])[..8], 16).expect("a digest is hexadecimal");
        hash % self.count + 1 == self.number
    }
}

pub(crate) struct TaskPlanner<'a> {
    pub(crate) requests: &'a [RecordedRequest],
    pub(crate) polls: &'a Polls,
    pub(crate) has_replica_reads: bool,
    /// The mode and the options on which the verdicts depend.
    pub(crate) settings: &'a str,
    pub(crate) history: &'a History,
}

impl TaskPlanner<'_> {
    fn all_work(&self, writers: &[usize]) -> Vec<(usize, Work)> {
        let mut all = Vec::from_iter(writers.iter().map(|kind| (*kind, Work::Basic)));
        all.extend(candidates(self.requests).into_iter().map(|it| (it.kinds[0], Work::Race(it))));
        let with_faults =
            Vec::from_iter(writers.iter().copied().filter(|kind| self.requests[*kind].gets_faults()));
        for &kind in &with_faults {
            all.extend(
                [Pairing::OtherUser, Pairing::OtherValues, Pairing::OtherField]
                    .map(|it| (kind, Work::Race(Candidate::of_kind(kind, it)))),
            );
            all.extend(
                [Priority::LastWrite, Priority::Write, Priority::Rest].map(|it| (kind, Work::Faults(it))),
            );
        }
        if let Some(&main) = with_faults.first() {
            all.extend(
                [Priority::IdleConnections, Priority::Cluster, Priority::Hang]
                    .map(|it| (main, Work::Cluster(it))),
            );
        }
        all.extend(writers.first().filter(|_| self.has_replica_reads).map(|kind| (*kind, Work::ReplicaLag)));
        all
    }

    pub(crate) fn plan(&self) -> Vec<Task> {
        let kinds = self.requests.iter().enumerate().filter(|(index, request)| request.kind == *index);
        let fingerprints =
            BTreeMap::from_iter(kinds.map(|(kind, request)| (kind, request.fingerprint(self.polls))));
        let key = |name: &str, kinds: &[usize]| {
            let texts = kinds.iter().map(|kind| fingerprints[kind].as_bytes());
            format!(
                "{:.16}",
                digest(&Vec::from_iter([self.settings.as_bytes(), name.as_bytes()].into_iter().chain(texts)))
            )
        };
        let is_changed = |kind: &usize| {
            !self.requests[*kind].tables.is_empty() && self.history.get(&key("Basic", &[*kind])).is_none()
        };
        let to_task = |(kind, work): (usize, Work)| {
            let (name, kinds) = match &work {
                Work::Basic => ("Basic".to_owned(), vec![kind]),
                Work::Race(candidate) => (format!("{:?}", candidate.pairing), candidate.kinds.into()),
                Work::Faults(priority) | Work::Cluster(priority) => (format!("{priority:?}"), vec![kind]),
                Work::ReplicaLag => ("ReplicaLag".to_owned(), Vec::from_iter(fingerprints.keys().copied())),
            };
            let key = key(&name, &kinds);
            let urgency = match self.history.get(&key) {
                Some(record) if record.result == TaskResult::Finding => Urgency::Finding,
                Some(record) => Urgency::Due(record.time),
                None if kinds.iter().any(is_changed) => Urgency::Changed,
                None => Urgency::NeverRun,
            };
            Task { kind, group: (urgency, work.rank()), work, key }
        };
        let mut tasks = Vec::from_iter(self.all_work(&writers(self.requests)).into_iter().map(to_task));
        tasks.sort_by_key(|task| task.group);
        tasks
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Record;
    use crate::plan::requests::tests::record;

    fn plan(requests: &[RecordedRequest], history: &History) -> Vec<Task> {
        TaskPlanner { requests, polls: &Polls::new(), has_replica_reads: false, settings: "", history }.plan()
    }

    #[test]
    fn basic_tasks_come_first_and_then_changes_findings_and_age_decide() {
        let (mut requests, mut history) =
            (record(&[("/a", 200), ("/b", 200), ("/c", 200), ("/d", 200)]), History::default());
        let tasks = plan(&requests, &history);
        assert!(tasks[..4].iter().all(|task| matches!(task.work, Work::Basic)));
        for task in tasks {
            let result = if task.kind == 2 { TaskResult::Finding } else { TaskResult::Passed };
            history.insert(task.key, Record { time: 100 - task.kind.cast_signed() as i64, result });
        }
        let other = record(&[("/d", 201)]).remove(0);
        requests[3].response = other.response;
        let mut order = Vec::from_iter(plan(&requests, &history).iter().map(|task| task.kind));
        order.dedup();
        assert_eq!(order, [3, 2, 1, 0]);
    }

    #[test]
    fn each_route_is_in_one_shard() {
        let shards = ["1/3", "2/3", "3/3"].map(|text| text.parse::<Shard>().unwrap());
        let routes = Vec::from_iter((0..30).map(|number| format!("POST /{number}")));
        assert!(routes.iter().all(|name| shards.iter().filter(|shard| shard.has_route(name)).count() == 1));
        assert!(shards.iter().all(|shard| routes.iter().any(|name| shard.has_route(name))));
        assert!(["0/3", "4/3", "1/0", "1", "a/b"].iter().all(|text| text.parse::<Shard>().is_err()));
    }
}
