//! What a program did in one run: its steps in order, and the kinds of its transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use node_error_codes::{ER_OPTION_PREVENTS_STATEMENT, ER_READ_ONLY_MODE};
use node_fault_rules::trace::{TraceEvent, TraceRecord, TracedStatement, Verb};
use node_sql_types::schema::TableName;

const WRITES_NAMED_MAX: usize = 4;
/// Later writes of a transaction share one place.
const WRITES_MAX: usize = 200;

/// A transaction's distinct writes, in order.
pub(crate) type Writes = Arc<[TracedStatement]>;
/// Transactions are of the same kind if they have the same write statements, in any order and number.
pub(crate) type TransactionKind = BTreeSet<TracedStatement>;

/// The statements that a server also issues while it has no request.
pub(crate) type Polls = BTreeSet<TracedStatement>;

pub(crate) fn kind_of(writes: &[TracedStatement]) -> TransactionKind {
    writes.iter().cloned().collect()
}

/// Returns a name such as `UPDATE products; INSERT orders`.
pub(crate) fn describe(statements: &[TracedStatement]) -> String {
    let describe = |statement: &TracedStatement| {
        let verb = match statement.verb {
            Verb::Select | Verb::LockingSelect => "SELECT",
            Verb::Insert => "INSERT",
            Verb::Update => "UPDATE",
            Verb::Delete => "DELETE",
        };
        let tables: Vec<&str> = statement.tables.iter().map(|name| name.table.as_str()).collect();
        format!("{verb} {}", tables.join(", "))
    };
    let mut names: Vec<String> = statements.iter().map(describe).collect();
    if names.len() > WRITES_NAMED_MAX + 1 {
        let omitted = WRITES_NAMED_MAX - 1..names.len() - 1;
        names.splice(omitted.clone(), [format!("{} more writes", omitted.len())]);
    }
    names.join("; ")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionId {
    pub(crate) instance: usize,
    pub(crate) connection: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Position {
    Before(TracedStatement),
    BeforeCommit,
    AfterCommit,
}

/// A position in the program's code, as far as its SQL shows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProgramPoint {
    /// The earlier writes of the transaction.
    pub(crate) writes: Writes,
    pub(crate) point: Position,
}

impl ProgramPoint {
    pub(crate) fn statement(&self) -> Option<&TracedStatement> {
        if let Position::Before(statement) = &self.point { Some(statement) } else { None }
    }

    /// Returns the text with which an instance stops here.
    pub(crate) fn breakpoint(&self) -> Option<String> {
        self.statement().or(self.writes.last()).map(|statement| statement.text.clone())
    }

    /// Returns the earlier writes, and the one that is about to start.
    pub(crate) fn begun_writes(&self) -> Writes {
        match self.statement().filter(|next| next.verb.is_write() && !self.writes.contains(next)) {
            Some(next) if self.writes.len() < WRITES_MAX => {
                self.writes.iter().chain([next]).cloned().collect()
            }
            _ => self.writes.clone(),
        }
    }

    /// Returns the text that identifies the place in every run.
    pub(crate) fn identity(&self) -> String {
        let statements = self.writes.iter().chain(self.statement());
        let texts = statements.map(|one| format!("{} {}\n", describe(std::slice::from_ref(one)), one.text));
        texts.chain(self.statement().is_none().then(|| "COMMIT".to_owned())).collect()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) time: Duration,
    pub(crate) session: SessionId,
    pub(crate) event: TraceEvent,
    /// Set for statements and commits.
    pub(crate) place: Option<ProgramPoint>,
    /// The sequence number with which to resume the session, if it was held.
    pub(crate) hold: Option<u64>,
}

impl Step {
    pub(crate) fn statement(&self) -> Option<&TracedStatement> {
        self.place.as_ref()?.statement()
    }

    pub(crate) fn is_commit(&self) -> bool {
        matches!(self.event, TraceEvent::Committed(_))
    }

    pub(crate) fn is_on_replica(&self) -> bool {
        matches!(self.event, TraceEvent::Statement { on_replica: true, .. })
    }
}

/// Turns records into steps, by following each session's transaction. The steps of a transaction that began before
/// the trace have no place.
#[derive(Default)]
pub(crate) struct StepBuilder(BTreeMap<SessionId, Writes>);

impl StepBuilder {
    pub(crate) fn build(&mut self, instance: usize, record: TraceRecord) -> Step {
        let TraceRecord { sequence, time, connection, event, is_held } = record;
        let session = SessionId { instance, connection };
        if matches!(event, TraceEvent::Statement { follows_write: false, .. }) {
            self.0.insert(session, Writes::default());
        }
        let point = match &event {
            TraceEvent::Statement { statement, .. } => Some(Position::Before(statement.clone())),
            TraceEvent::Commit => Some(Position::BeforeCommit),
            TraceEvent::Committed(_) => Some(Position::AfterCommit),
            _ => None,
        };
        let place =
            point.zip(self.0.get(&session).cloned()).map(|(point, writes)| ProgramPoint { writes, point });
        if let Some(place) = &place {
            self.0.insert(session, place.begun_writes());
        }
        Step { time, session, event, place, hold: is_held.then_some(sequence) }
    }
}

#[derive(Default)]
pub(crate) struct Trace {
    pub(crate) steps: Vec<Step>,
    /// The step at which the fault happened, or at which a session was held for a race.
    pub(crate) fault: Option<usize>,
}

#[derive(Clone, Copy)]
pub(crate) struct Commit<'a> {
    /// The position in the trace.
    pub(crate) index: usize,
    pub(crate) step: &'a Step,
    pub(crate) writes: &'a Writes,
    pub(crate) changed: &'a [TableName],
}

impl Trace {
    /// Adds a step and returns its position. A held step stays where it was resumed. The others are ordered by time,
    /// because the records of different instances can overtake each other.
    pub(crate) fn push(&mut self, step: Step) -> usize {
        let is_later = |other: &&Step| step.hold.is_none() && other.hold.is_none() && other.time > step.time;
        let index = self.steps.len() - self.steps.iter().rev().take_while(is_later).count();
        self.steps.insert(index, step);
        index
    }

    pub(crate) fn commits(&self) -> impl Iterator<Item = Commit<'_>> {
        self.steps.iter().enumerate().filter_map(|(index, step)| match (&step.event, &step.place) {
            (TraceEvent::Committed(changed), Some(ProgramPoint { writes, .. })) if !writes.is_empty() => {
                Some(Commit { index, step, writes, changed })
            }
            _ => None,
        })
    }

    /// Includes the tables of triggers and cascades if the trace has accesses, and those of rolled-back writes.
    pub(crate) fn written_tables(&self) -> BTreeSet<TableName> {
        let tables = |step: &Step| match &step.event {
            TraceEvent::Accessed(all) => {
                all.iter().filter(|it| it.is_write).map(|it| it.table.clone()).collect()
            }
            TraceEvent::Statement { statement, .. } if statement.verb.is_write() => statement.tables.clone(),
            _ => Vec::new(),
        };
        self.steps.iter().flat_map(tables).collect()
    }

    /// Returns whether DDL, XA PREPARE or a stored function has written outside an INSERT, UPDATE or DELETE. No fault
    /// can be placed at such a write. The trace must have accesses.
    pub(crate) fn has_indirect_write(&self) -> bool {
        let mut writing = BTreeSet::new();
        self.steps.iter().any(|step| match &step.event {
            TraceEvent::Statement { statement, .. } if statement.verb.is_write() => {
                writing.insert(step.session);
                false
            }
            TraceEvent::Statement { .. } | TraceEvent::Finished { .. } => {
                writing.remove(&step.session);
                false
            }
            TraceEvent::Accessed(all) => !writing.contains(&step.session) && all.iter().any(|it| it.is_write),
            _ => false,
        })
    }

    pub(crate) fn commit_counts(&self) -> BTreeMap<TransactionKind, usize> {
        let mut counts = BTreeMap::new();
        self.commits().for_each(|commit| *counts.entry(kind_of(commit.writes)).or_default() += 1);
        counts
    }

    pub(crate) fn read_only_errors(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|step| {
            matches!(
                step.event,
                TraceEvent::Finished { error: Some(ER_OPTION_PREVENTS_STATEMENT | ER_READ_ONLY_MODE), .. }
            )
        })
    }

    pub(crate) fn fault_step(&self) -> Option<&Step> {
        self.steps.get(self.fault?)
    }

    pub(crate) fn commits_after_fault(&self) -> impl Iterator<Item = Commit<'_>> {
        self.commits().filter(|commit| self.fault.is_some_and(|fault| commit.index > fault))
    }

    /// Returns the first commit after the fault on another instance than the fault's.
    pub(crate) fn commit_on_other_instance(&self) -> Option<Commit<'_>> {
        let instance = self.fault_step()?.session.instance;
        self.commits_after_fault().find(|commit| commit.step.session.instance != instance)
    }

    /// Returns how many earlier steps have the same place as this one.
    pub(crate) fn ordinal(&self, index: usize) -> usize {
        self.steps[..index].iter().filter(|step| step.place == self.steps[index].place).count()
    }

    /// Returns the positions of the session's steps since its previous commit, up to this step.
    pub(crate) fn since_commit(&self, index: usize) -> Vec<usize> {
        let own = (0..index).rev().filter(|other| self.steps[*other].session == self.steps[index].session);
        let earlier = own.take_while(|other| !self.steps[*other].is_commit());
        let mut positions: Vec<usize> = earlier.filter(|other| self.steps[*other].place.is_some()).collect();
        positions.reverse();
        positions.push(index);
        positions
    }

    /// Returns each read on a replica of a table that the program had changed, with the last such commit.
    pub(crate) fn replica_reads(&self) -> impl Iterator<Item = (&Step, Commit<'_>)> {
        let (mut commits, mut last) = (self.commits().peekable(), BTreeMap::new());
        self.steps.iter().enumerate().filter_map(move |(index, step)| {
            if let Some(commit) = commits.next_if(|commit| commit.index == index) {
                last.extend(commit.changed.iter().map(|table| (table, commit)));
            }
            let tables = &step.statement().filter(|_| step.is_on_replica())?.tables;
            Some((
                step,
                *tables.iter().filter_map(|table| last.get(table)).max_by_key(|commit| commit.index)?,
            ))
        })
    }
}
