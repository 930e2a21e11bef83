//! The tasks of a server's test: which worker runs which, and what they have come to.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_locks::Mutex;

use super::Server;
use super::clients::Clients;
use super::requests::Replayable;
use crate::TestError;
use crate::databases::State;
use crate::history::{History, Record, TaskResult};
use crate::judge::coverage::{Gap, Tally};
use crate::judge::operation::{has_retried_deadlock, unretried_deadlock};
use crate::plan::label::Label;
use crate::plan::requests::{Priority, RecordedRequest, writers};
use crate::plan::tasks::{Task, TaskPlanner, Work};
use crate::report::Progress;
use crate::run::confirm::Judged;
use crate::run::{Context, Pipeline};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(20);
/// A request whose runs repeat the tests for longer than this would use up the time of all others.
const REPEATED_TESTS_TIME_MAX: Duration = Duration::from_secs(5);

/// A kind of request is named by its position in `requests` and `replayables`.
pub(super) struct Recorded<'a> {
    pub(super) requests: &'a [RecordedRequest],
    pub(super) replayables: &'a [Replayable],
    pub(super) clients: &'a Clients,
    pub(super) initial: &'a Arc<State>,
    pub(super) has_replica_reads: bool,
    pub(super) have_tests_failed: bool,
}

impl Recorded<'_> {
    pub(super) fn is_costly_to_reach(&self, kind: usize) -> bool {
        self.replayables[kind].offset > REPEATED_TESTS_TIME_MAX
    }
}

/// What a kind of request has turned out to need. Each value is tried after the previous one.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    #[default]
    Nothing,
    /// The server that has recorded it, instead of a copy.
    FirstServer,
    /// Each run must repeat the earlier tests, restart the server, or both.
    Tests,
    /// Nothing makes it work again.
    Unknown,
}

pub(super) struct ScenarioRun {
    pub(super) label: Label,
    pub(super) judged: Judged,
    pub(super) took: Duration,
}

/// What a worker has done with a task.
#[derive(Default)]
pub(super) struct Completion {
    pub(super) tally: Tally,
    pub(super) scenarios: Vec<ScenarioRun>,
}

/// Which tasks a worker takes.
pub(super) struct Preference<'a> {
    pub(super) is_first: bool,
    pub(super) has_copies: bool,
    /// Returns whether it has the control runs of a kind.
    pub(super) knows: &'a dyn Fn(usize) -> bool,
}

struct Results<'a, 'p, 'r> {
    pipeline: &'a mut Pipeline<'p, 'r>,
    /// The number of scenarios that the report had before.
    start: usize,
    /// By task, with the positions of its scenarios in the report.
    recorded: BTreeMap<usize, (Tally, Range<usize>)>,
    /// The deadlocks at last writes are judged together, because any of them may show that the server retries.
    deferred: BTreeMap<usize, Completion>,
    last_progress: Instant,
}

pub(super) struct Course<'a, 'p, 'r> {
    context: &'a Context<'a>,
    pub(super) recorded: Recorded<'a>,
    pub(super) tasks: Vec<Task>,
    pub(super) deadline: Option<Instant>,
    began: Instant,
    /// The positions of the tasks that no worker has taken.
    pending: Mutex<BTreeSet<usize>>,
    needs: Mutex<BTreeMap<usize, Need>>,
    results: Mutex<Results<'a, 'p, 'r>>,
}

impl<'a, 'p, 'r> Course<'a, 'p, 'r> {
    pub(super) fn new(
        pipeline: &'a mut Pipeline<'p, 'r>,
        server: &'a Server<'a>,
        recorded: Recorded<'a>,
        history: &History,
    ) -> Self {
        let (context, polls) = (server.context, &server.polls.get().cloned().unwrap_or_default());
        let settings =
            &format!("{} {}", context.platform.mode().argument(), context.options.verdict_settings());
        let Recorded { requests, has_replica_reads, .. } = recorded;
        let tasks = TaskPlanner { requests, polls, has_replica_reads, settings, history }.plan();
        let is_own = |index: &usize| {
            context.options.server.shard.is_none_or(|it| it.has_route(&requests[tasks[*index].kind].name))
        };
        let pending = Mutex::new((0..tasks.len()).filter(is_own).collect());
        let (deadline, start, began) = (pipeline.deadline, pipeline.report.len(), Instant::now());
        let results = Results {
            pipeline,
            start,
            recorded: BTreeMap::new(),
            deferred: BTreeMap::new(),
            last_progress: began,
        };
        Self {
            context,
            recorded,
            tasks,
            deadline,
            began,
            pending,
            needs: Mutex::default(),
            results: Mutex::new(results),
        }
    }

    pub(super) fn is_out_of_time(&self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }

    pub(super) fn count_pending(&self, matches: impl Fn(&Work) -> bool) -> usize {
        self.pending.lock().iter().filter(|index| matches(&self.tasks[**index].work)).count()
    }

    /// Returns the kinds that get faults, starting with those that change the most tables.
    pub(super) fn faulted_kinds(&self) -> impl Iterator<Item = usize> {
        writers(self.recorded.requests).into_iter().filter(|kind| self.recorded.requests[*kind].gets_faults())
    }

    pub(super) fn need(&self, kind: usize) -> Need {
        self.needs.lock().get(&kind).copied().unwrap_or_default()
    }

    pub(super) fn raise_need(&self, kind: usize, need: Need) {
        self.needs.lock().entry(kind).and_modify(|known| *known = need.max(*known)).or_insert(need);
    }

    /// Returns the position of the task that a worker should run now.
    pub(super) fn take(&self, Preference { is_first, has_copies, knows }: Preference<'_>) -> Option<usize> {
        let mut pending = self.pending.lock();
        // A fault of the cluster can be aimed at any request.
        let cluster_need = self.faulted_kinds().map(|kind| self.need(kind)).min().unwrap_or_default();
        let order = |index: &usize| {
            let Task { kind, work, group, .. } = &self.tasks[*index];
            let (need, is_long) = (self.need(*kind), matches!(work, Work::Cluster(_)));
            let needs_first =
                if is_long { cluster_need } else { need } > Need::Nothing || matches!(work, Work::ReplicaLag);
            let is_costly = need == Need::Tests && self.recorded.is_costly_to_reach(*kind);
            // The copies begin with the tasks that wait longest, so that these run beside the rest.
            let is_for_others = if is_first { is_long && has_copies } else { !is_long };
            let wait = Reverse(if is_first { 0 } else { work.wait_rank() });
            (is_first || !needs_first)
                .then(|| (is_costly && !is_long, is_for_others, wait, *group, !knows(*kind), *index))
        };
        let (.., index) = pending.iter().filter_map(order).min().filter(|_| !self.is_out_of_time())?;
        pending.take(&index)
    }

    /// Returns a task whose request needs more than its worker has given it.
    pub(super) fn put_back(&self, index: usize) {
        self.pending.lock().insert(index);
    }

    pub(super) fn add_ignored_columns(&self, columns: impl Iterator<Item = String>) {
        self.results.lock().pipeline.report.ignored_columns.extend(columns);
    }

    pub(super) fn complete(&self, index: usize, completion: Completion) -> Result<(), TestError> {
        let (remaining, mut results) = (self.pending.lock().len(), self.results.lock());
        match self.tasks[index].work {
            Work::Faults(Priority::LastWrite) => _ = results.deferred.insert(index, completion),
            _ => results.record(index, completion)?,
        }
        if remaining > 0 && results.last_progress.elapsed() >= PROGRESS_INTERVAL {
            results.last_progress = Instant::now();
            let done = results.recorded.len() + results.deferred.len();
            let estimate = self.began.elapsed().mul_f64(remaining as f64 / done as f64);
            let time = self
                .deadline
                .map_or(estimate, |it| estimate.min(it.saturating_duration_since(Instant::now())));
            Progress::Remaining { done, total: done + remaining, time }.print();
        }
        Ok(())
    }

    fn record_deferred(&self, results: &mut Results<'_, '_, '_>) -> Result<(), TestError> {
        let has_retry =
            |it: &ScenarioRun| it.judged.run.as_ref().is_some_and(|run| has_retried_deadlock(&it.label, run));
        let deferred = std::mem::take(&mut results.deferred);
        let example = deferred.iter().find(|(_, completion)| completion.scenarios.iter().any(has_retry));
        let example = example.map(|(index, _)| &self.recorded.requests[self.tasks[*index].kind].name);
        for (index, mut completion) in deferred {
            for ScenarioRun { label, judged, .. } in &mut completion.scenarios {
                if let Some((run, example)) = judged.run.as_ref().zip(example)
                    && let Some(finding) = unretried_deadlock(label, &judged.verdict, run, example)
                {
                    judged.verdict = finding.into();
                }
            }
            results.record(index, completion)?;
        }
        Ok(())
    }

    /// Completes the report and the history, and returns the tally of each kind.
    pub(super) fn finish(
        self,
        result: Result<(), TestError>,
        history: &mut History,
    ) -> (BTreeMap<usize, Tally>, Result<(), TestError>) {
        let mut results = self.results.lock();
        let result = result.and(self.record_deferred(&mut results));
        let Results { pipeline, start, recorded, .. } = &mut *results;
        let (mut tallies, mut skipped, mut have_basics) =
            (BTreeMap::<usize, Tally>::new(), BTreeSet::new(), BTreeSet::new());
        let time = (jiff::Timestamp::now() - self.began.elapsed()).as_second();
        for (index, Task { kind, work, key, .. }) in self.tasks.iter().enumerate() {
            let (total, is_basic) = (tallies.entry(*kind).or_default(), matches!(work, Work::Basic));
            let has_passed = history.get(key).is_some_and(|record| record.result == TaskResult::Passed);
            let is_elsewhere = self
                .context
                .options
                .server
                .shard
                .is_some_and(|it| !it.has_route(&self.recorded.requests[*kind].name));
            let run = recorded.get(&index);
            let has_finding =
                run.is_some_and(|(_, positions)| pipeline.report.has_failure(positions.clone()));
            match run.map(|(tally, _)| *tally).filter(|tally| tally.gap() != Some(Gap::OutOfTime)) {
                _ if is_elsewhere => total.add_gap(Gap::OtherShard),
                Some(tally) => {
                    total.merge(tally);
                    have_basics.extend(is_basic.then_some(*kind));
                    let is_incomplete =
                        if is_basic { tally.coverage().is_missing() } else { tally.gap().is_some() };
                    let result = if is_incomplete { TaskResult::Incomplete } else { TaskResult::Passed };
                    history.insert(key.clone(), Record { time, result });
                }
                None if has_passed && !has_finding => {
                    total.relies_on_history = true;
                    have_basics.extend(is_basic.then_some(*kind));
                }
                None => _ = skipped.insert(*kind),
            }
            if has_finding {
                history.insert(key.clone(), Record { time, result: TaskResult::Finding });
            }
        }
        for kind in skipped.into_iter().filter(|_| result.is_ok()) {
            tallies.entry(kind).or_default().add_gap(if have_basics.contains(&kind) {
                Gap::OnlyBasic
            } else {
                Gap::OutOfTime
            });
        }
        // The report must not depend on which worker was faster.
        pipeline.report.reorder(*start, recorded.values().map(|(_, positions)| positions.clone()));
        (tallies, result)
    }
}

impl Results<'_, '_, '_> {
    fn record(&mut self, index: usize, Completion { tally, scenarios }: Completion) -> Result<(), TestError> {
        let (start, pipeline) = (self.pipeline.report.len(), &mut *self.pipeline);
        let selected = scenarios.into_iter().filter(|it| pipeline.context.is_selected(&it.label));
        let result = Vec::from_iter(selected)
            .into_iter()
            .try_for_each(|it| pipeline.record(&it.label, it.judged, it.took));
        self.recorded.insert(index, (tally, start..pipeline.report.len()));
        result
    }
}
