//! Decides what a program did wrong in a scenario.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use node_fault_rules::trace::{TraceEvent, TracedWrite};

use super::baseline::Baseline;
use super::data::Data;
use super::report::{Outcome, Problem, Verdict};
use super::runner::Run;
use super::scenarios::{Fault, REPLICA_LAG, Scenario};
use super::trace::{describe, kind_of};

const DIFFERENCES_SHOWN_MAX: usize = 3;

pub(super) fn judge(scenario: &Scenario, run: &Run, baseline: &Baseline<'_>, initial: &Data) -> Verdict {
    let hit = match scenario.fault {
        Fault::ReplicaLag => {
            let has_stale_read =
                run.trace.replica_reads().any(|(read, commit)| read.time < commit.record.time + REPLICA_LAG);
            // A read of a table that the replica does not have yet fails before it is traced.
            (has_stale_read || !run.has_succeeded()).then_some(scenario.writes.as_slice())
        }
        _ => run.trace.fault().map(|(_, writes)| writes),
    };
    let Some(writes) = hit else {
        let outcome = if run.has_succeeded() { Outcome::NotExercised } else { Outcome::Error };
        let message = format!("The fault reached no statement, and the command {}.", run.describe_exit());
        return Verdict { output: run.output.clone(), ..Verdict::new(outcome, message) };
    };
    let is_other_transaction = kind_of(writes) != kind_of(&scenario.writes);
    let wrong_data = wrong_data(scenario.fault, run, writes, baseline, initial);
    let problem = missing_timeout(scenario.fault, run)
        .or_else(|| partial_transaction(scenario.fault, run, writes, baseline))
        .or_else(|| old_writer(scenario.fault, run, wrong_data.is_none() && run.has_succeeded()))
        .or(wrong_data)
        .or_else(|| failed_command(scenario.fault, run));
    let is_unchanged = |table| {
        baseline
            .first
            .data
            .get(table)
            .is_none_or(|after| initial.get(table).map_or(after.rows == 0, |before| before == after))
    };
    let mut verdict = match problem {
        Some((problem, mut message)) => {
            if is_other_transaction {
                message += &format!(" The fault hit another transaction: {}.", describe(writes));
            }
            let outcome = if problem == Problem::UnhandledError { Outcome::Error } else { Outcome::Failed };
            Verdict { problem: Some(problem), output: run.output.clone(), ..Verdict::new(outcome, message) }
        }
        None if is_other_transaction && scenario.fault.is_per_transaction() => Verdict::new(
            Outcome::NotExercised,
            format!("The fault hit another transaction: {}.", describe(writes)),
        ),
        None if writes.iter().flat_map(|write| &write.tables).all(is_unchanged) => Verdict::new(
            Outcome::Passed,
            "The command leaves no changes in these tables, so their data proves little.",
        ),
        None => Verdict::new(Outcome::Passed, ""),
    };
    let recovery = run.trace.fault().zip(run.trace.commits_after_fault().next());
    verdict.recovery_seconds =
        recovery.map(|((fault, _), commit)| (commit.record.time - fault.time).as_secs_f64());
    verdict
}

type Finding = Option<(Problem, String)>;

fn missing_timeout(fault: Fault, run: &Run) -> Finding {
    let has_given_up = run.exit.is_some()
        || run.trace.0.iter().any(|record| matches!(record.event, TraceEvent::HangAbandoned));
    let text = format!(
        "No timeout: the command {}, and had neither closed the connection nor cancelled the statement.",
        run.describe_exit()
    );
    (fault == Fault::Hang && !has_given_up).then_some((Problem::MissingTimeout, text))
}

/// Finds the end of the interrupted transaction, committed without its beginning.
fn partial_transaction(fault: Fault, run: &Run, writes: &[TracedWrite], baseline: &Baseline<'_>) -> Finding {
    let first =
        writes.first().filter(|_| matches!(fault, Fault::Deadlock | Fault::LostWrite | Fault::Restart))?;
    let fragment = run.trace.commits_after_fault().find(|commit| {
        commit.writes.iter().all(|write| write != first && writes.contains(write))
            && !baseline.commit_counts.contains_key(&kind_of(commit.writes))
    })?;
    Some((
        Problem::PartialTransaction,
        format!(
            "Replayed outside its transaction: {} was committed after the earlier writes had been rolled back.",
            describe(fragment.writes)
        ),
    ))
}

/// Finds a connection that stayed in use after a read-only error.
fn old_writer(fault: Fault, run: &Run, is_otherwise_correct: bool) -> Finding {
    let (failover, _) = run.trace.fault().filter(|_| fault == Fault::Failover)?;
    let on_new_writer =
        run.trace.commits_after_fault().find(|commit| commit.record.instance != failover.instance);
    // A program that recovers may retry on its connection for as long as the endpoint is stale.
    let (start, allowed) = if is_otherwise_correct { (on_new_writer?.index, 2) } else { (0, 1) };
    let mut refusals = BTreeMap::<u64, usize>::new();
    for record in &run.trace.0[start..] {
        if record.instance == failover.instance && matches!(record.event, TraceEvent::Error(1290 | 1836)) {
            *refusals.entry(record.connection).or_default() += 1;
        }
    }
    let count = refusals.into_values().max().filter(|count| *count > allowed)?;
    Some((
        Problem::OldWriter,
        format!(
            "Writes keep going to the old writer: one connection got {count} read-only errors. Close a connection after error 1290, 1792 or 1836."
        ),
    ))
}

fn wrong_data(
    fault: Fault,
    run: &Run,
    writes: &[TracedWrite],
    baseline: &Baseline<'_>,
    initial: &Data,
) -> Finding {
    if !run.has_succeeded() {
        return None;
    }
    let mut differences = baseline.differences(run, writes, initial);
    let commits = baseline.compare_commits(run, writes).filter(|(actual, expected)| actual != expected);
    if let Some((actual, expected)) = commits
        && fault.is_per_transaction()
        && writes.iter().any(|write| baseline.adds_varying_amount(write))
    {
        differences.push(format!("the transaction committed {actual} times instead of {expected}"));
    }
    differences.truncate(DIFFERENCES_SHOWN_MAX);
    let (actual, expected) =
        commits.unwrap_or((run.trace.commits().count(), baseline.first.trace.commits().count()));
    let (problem, label) = match actual.cmp(&expected) {
        _ if fault == Fault::ReplicaLag => (Problem::StaleRead, "Stale read"),
        Ordering::Greater => (Problem::AppliedTwice, "Applied twice"),
        Ordering::Less => (Problem::SilentlyLost, "Silently lost"),
        Ordering::Equal => (Problem::WrongData, "Wrong data"),
    };
    (!differences.is_empty()).then(|| (problem, format!("{label}: {}.", differences.join(", and "))))
}

fn failed_command(fault: Fault, run: &Run) -> Finding {
    let (problem, label) = match fault {
        _ if run.has_succeeded() => return None,
        Fault::ReplicaLag => (Problem::StaleRead, "Stale read"),
        Fault::WriterLoss if run.trace.commits_after_fault().next().is_none() => {
            (Problem::NoOtherWriter, "No move to another writer of $DATABASE_WRITER_URLS")
        }
        _ if run.exit.is_none() => (Problem::NoRecovery, "No recovery"),
        Fault::Deadlock | Fault::Conflict => (Problem::UnhandledError, "Error 1213 is not handled"),
        _ => (Problem::UnhandledError, "The error is not handled"),
    };
    Some((problem, format!("{label}: the command {}.", run.describe_exit())))
}
