//! Plans the scenarios, and derives from a control run the fault rule that hits each kind of transaction.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::slice;
use std::time::Duration;

use clap::ValueEnum;
use crds::cluster::ClusterMode;
use node_fault_rules::trace::{TraceEvent, TraceRecord, TracedWrite};
use node_sql_types::faults::{FaultAction, FaultEvent, FaultRule, FaultTiming};
use node_sql_types::schema::TableName;
use serde::Serialize;

use super::TestArgs;
use super::data::Data;
use super::trace::{Commit, Trace, kind_of};

pub(super) const STALE_ENDPOINT_SECONDS: i32 = 3;
pub(super) const REPLICA_LAG: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Fault {
    Deadlock,
    Conflict,
    LostWrite,
    LostCommit,
    LostReply,
    Failover,
    WriterLoss,
    Hang,
    ReplicaLag,
    Restart,
}

impl Fault {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Deadlock => "Deadlock at the last write",
            Self::Conflict => "Conflict with another writer at COMMIT",
            Self::LostWrite => "Connection lost before the last write",
            Self::LostCommit => "Connection lost before COMMIT",
            Self::LostReply => "COMMIT succeeds, but its reply is lost",
            Self::Failover => "Failover with stale DNS",
            Self::WriterLoss => "The writer dies and stays down",
            Self::Hang => "COMMIT hangs",
            Self::ReplicaLag => "The replicas lag by one second",
            Self::Restart => "Zero-downtime restart",
        }
    }

    /// Returns whether the fault affects only one transaction, and is tried on every kind.
    pub(super) fn is_per_transaction(self) -> bool {
        matches!(self, Self::Deadlock | Self::Conflict | Self::LostWrite | Self::LostCommit | Self::LostReply)
    }

    fn occurs_in(self, mode: ClusterMode) -> bool {
        match self {
            Self::Conflict | Self::WriterLoss => mode == ClusterMode::MultiMaster,
            Self::Failover | Self::ReplicaLag => mode == ClusterMode::SingleMaster,
            _ => true,
        }
    }

    fn rule(self) -> Option<FaultRule> {
        let (action, event) = match self {
            Self::Deadlock => (FaultAction::Error(1213), FaultEvent::Write),
            Self::Conflict => (FaultAction::Error(1213), FaultEvent::Commit),
            Self::LostWrite => (FaultAction::Disconnect, FaultEvent::Write),
            Self::LostCommit | Self::LostReply => (FaultAction::Disconnect, FaultEvent::Commit),
            Self::Failover => (FaultAction::Failover, FaultEvent::Commit),
            Self::WriterLoss => (FaultAction::Crash, FaultEvent::Commit),
            Self::Hang => (FaultAction::Hang, FaultEvent::Commit),
            Self::Restart => (FaultAction::ZeroDowntimeRestart, FaultEvent::Write),
            Self::ReplicaLag => return None,
        };
        Some(FaultRule::new(
            action,
            if self == Self::LostReply { FaultTiming::After } else { FaultTiming::Before },
            event,
        ))
    }
}

pub(super) struct Scenario {
    pub(super) fault: Fault,
    /// The writes of the transaction at which the fault is aimed.
    pub(super) writes: Vec<TracedWrite>,
    pub(super) rule: Option<FaultRule>,
    pub(super) skip_reason: Option<&'static str>,
}

impl Scenario {
    pub(super) fn statement(&self) -> String {
        match &self.rule {
            Some(rule) => format!("ALTER SYSTEM SIMULATE {rule}"),
            None => "ALTER SYSTEM SIMULATE 100 PERCENT READ REPLICA FAILURE FOR INTERVAL 1 MINUTE".to_owned(),
        }
    }
}

pub(super) fn plan(control: &Trace, initial: &Data, mode: ClusterMode, args: &TestArgs) -> Vec<Scenario> {
    let (counts, mut seen) = (control.commit_counts(), BTreeSet::new());
    let mut targets: Vec<Commit<'_>> =
        control.commits().filter(|commit| seen.insert(kind_of(commit.writes))).collect();
    targets.sort_by_cached_key(|commit| Reverse((counts[&kind_of(commit.writes)], commit.writes.len())));
    let read_on_replica = control.replica_reads().next().map(|(_, commit)| kind_of(commit.writes));
    let lag_rank = targets.iter().position(|target| Some(kind_of(target.writes)) == read_on_replica);
    let mut scenarios = Vec::new();
    for (rank, target) in targets.iter().enumerate() {
        for &fault in Fault::value_variants() {
            let is_default = args.scenarios.is_empty() && fault != Fault::Restart && fault.occurs_in(mode);
            let only_rank = lag_rank.filter(|_| fault == Fault::ReplicaLag).unwrap_or(0);
            if !(is_default || args.scenarios.contains(&fault))
                || !fault.is_per_transaction() && rank != only_rank
            {
                continue;
            }
            let skip_reason = match fault {
                _ if !fault.occurs_in(mode) => Some("This fault does not occur in this mode."),
                Fault::ReplicaLag if lag_rank.is_none() => {
                    Some("The command reads none of its changes from a replica.")
                }
                _ if fault.is_per_transaction() && rank >= args.max_transactions => {
                    Some("Raise --max-transactions to test it.")
                }
                _ => None,
            };
            let rule = fault
                .rule()
                .filter(|_| skip_reason.is_none())
                .map(|rule| aim(rule, target, control, initial));
            scenarios.push(Scenario { fault, writes: target.writes.to_vec(), rule, skip_reason });
        }
    }
    scenarios
}

/// What a rule sees of a write or a commit.
type Candidate<'a> = (&'a [TableName], &'a [TracedWrite]);

fn candidate(record: &TraceRecord, event: FaultEvent) -> Option<Candidate<'_>> {
    match (&record.event, event) {
        (TraceEvent::Write(write), FaultEvent::Write) => Some((&write.tables, slice::from_ref(write))),
        (TraceEvent::Commit { writes, changed }, FaultEvent::Commit) => Some((changed, writes)),
        _ => None,
    }
}

/// Adds the shortest clauses that tell the target from the most other statements, and skips the remaining ones.
fn aim(rule: FaultRule, target: &Commit<'_>, control: &Trace, initial: &Data) -> FaultRule {
    let candidates = control
        .0
        .iter()
        .enumerate()
        .filter_map(|(index, record)| Some((index, record, candidate(record, rule.event)?)));
    let own = candidates.clone().rfind(|(index, record, _)| {
        *index <= target.index
            && (&record.instance, record.connection) == (&target.record.instance, target.record.connection)
    });
    let Some((position, _, (tables, writes))) = own else { return rule };
    let matches = |table: Option<&TableName>, prefix: &str, (tables, writes): &Candidate<'_>| {
        let has_prefix = |write: &TracedWrite| {
            write.statement.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
        };
        table.is_none_or(|table| tables.contains(table))
            && (prefix.is_empty() || writes.iter().any(has_prefix))
    };
    let distinct: BTreeSet<Candidate<'_>> = candidates.clone().map(|(.., candidate)| candidate).collect();
    let count = |table, prefix: &str| distinct.iter().filter(|other| matches(table, prefix, other)).count();
    let table = tables.iter().rev().min_by_key(|table| count(Some(table), ""));
    let prefixes = writes.iter().flat_map(|TracedWrite { statement, .. }| {
        statement.match_indices(' ').map(|(end, _)| &statement[..end]).chain([statement.as_str()])
    });
    let prefix =
        prefixes.chain([""]).min_by_key(|prefix| (count(table, prefix), prefix.len())).unwrap_or_default();
    FaultRule {
        table: table.cloned(),
        if_exists: table.is_some_and(|table| !initial.contains_key(table)),
        pattern: (!prefix.is_empty()).then(|| prefix.replace('\\', "\\\\").replace('%', "\\%") + "%"),
        skip: candidates
            .filter(|(index, _, other)| *index < position && matches(table, prefix, other))
            .count() as u64,
        ..rule
    }
}
