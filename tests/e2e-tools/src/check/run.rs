//! Runs the workload while faults are injected and reverted.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;
use std::thread::Scope;
use std::time::{Duration, Instant};

use consistency_checker::Anomaly;

use super::args::{PlaygroundArgs, RunArgs, WorkloadGroup};
use super::clients::{
    bank, freshness, hot_rows, idle_transactions, job_queue, list_append, liveness, named_locks, schema,
    unique_inserts, xa,
};
use super::cluster::{ClusterEndpoints, ClusterError, TestCluster};
use super::connect::{Connector, TABLE_SCAN_TIMEOUT};
use super::context::RunContext;
use super::faults::{FaultKind, FaultSchedule, FaultTargets};
use super::mysql_replica::MySqlReplica;
use super::progress::{Workload, WorkloadProgress};
use super::random_ddl::{self, RandomDdl};
use super::report::{self, ClientHistory};
use super::{CheckError, print_line, tables};

/// Interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between checks of whether every workload has committed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// In a run of at least this many seconds, every workload must also commit while the faults are injected. On a
/// slow host, overlapping faults can fill all of a shorter run.
const LONG_RUN_SECONDS: u64 = 300;
/// How long the fault of one instance may stall the healthy writers. Only a long run enforces it, and needs an idle host.
const STALL_MAX: Duration = Duration::from_secs(4);
/// Statement that makes a multi-master session read its instance's local state, without waiting for the
/// commits of other instances.
const LOCAL_READS: &str = "SET SESSION aurora_mm_session_consistency_level = 'INSTANCE_RAW'";

/// How often each type of fault was injected.
type FaultCounts = BTreeMap<FaultKind, u64>;

/// The workload that a client runs.
#[derive(Clone, Copy, Debug)]
enum ClientWorkload {
    Lists,
    Bank,
    Ledger,
    NamedLocks,
    HotRows,
    JobQueue,
    /// Reads lists from replicas, or from an instance's local state.
    ListReads,
    /// Reads balances from replicas, or from an instance's local state.
    BankReads,
}

/// The workloads of one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Workloads<'a> {
    has_transactions: bool,
    has_random_ddl: bool,
    /// The MySQL installation that replicates the tables of random DDL.
    mysql_home: Option<&'a Path>,
}

impl<'a> Workloads<'a> {
    pub(super) const TRANSACTIONS: Self =
        Workloads { has_transactions: true, has_random_ddl: false, mysql_home: None };

    /// Returns the runs to make, in order.
    pub(super) fn for_playground(args: &'a PlaygroundArgs) -> Vec<Self> {
        let random_ddl = Workloads {
            has_transactions: false,
            has_random_ddl: true,
            mysql_home: args.mysql_home.as_deref(),
        };
        match args.workload {
            Some(WorkloadGroup::Transactions) => vec![Self::TRANSACTIONS],
            Some(WorkloadGroup::RandomDdl) => vec![random_ddl],
            // A long run limits the stalls of the writers, which needs more CPU time than random DDL leaves.
            None if args.run.seconds >= LONG_RUN_SECONDS => vec![Self::TRANSACTIONS, random_ddl],
            None => vec![Workloads { has_transactions: true, ..random_ddl }],
        }
    }

    fn includes(self, workload: Workload, has_faults: bool) -> bool {
        match workload {
            Workload::RandomDdl | Workload::RandomDdlWrites => self.has_random_ddl,
            Workload::Schema | Workload::Freshness => self.has_transactions && has_faults,
            _ => self.has_transactions,
        }
    }
}

/// A run whose tables have been created.
struct PreparedRun<'a> {
    cluster: &'a dyn TestCluster,
    endpoints: &'a ClusterEndpoints,
    context: &'a RunContext,
    args: &'a RunArgs,
    kinds: &'a [FaultKind],
    workloads: Workloads<'a>,
    jobs: Vec<ClientWorkload>,
    random_ddl: Option<RandomDdl<'a>>,
    replica: Option<MySqlReplica>,
    fault_counts: Mutex<FaultCounts>,
}

/// Runs the check. Returns true if there is no anomaly.
pub(super) fn run(
    cluster: &dyn TestCluster,
    kinds: &[FaultKind],
    args: &RunArgs,
    workloads: Workloads<'_>,
) -> Result<bool, CheckError> {
    let seed = args.seed.unwrap_or_else(random_seed);
    let mode = if cluster.topology().single_master { "single-master" } else { "multi-master" };
    print_line(&format!("seed {seed}: {mode}, {} s", args.seconds));
    let endpoints = &cluster.endpoints().map_err(CheckError::Cluster)?;
    let mut jobs = Vec::new();
    if workloads.has_transactions {
        jobs = client_workloads(args.clients);
        tables::create_tables(endpoints)?;
    }
    let clients = jobs.len() + if workloads.has_random_ddl { random_ddl::CLIENTS as usize } else { 0 };
    let context = &RunContext::new(seed, clients).with_duration(args.seconds);
    let start_replica = |home| MySqlReplica::start(home, endpoints, random_ddl::DATABASE);
    let replica = workloads.mysql_home.map(start_replica).transpose()?;
    let random_ddl = workloads.has_random_ddl.then(|| RandomDdl::create(endpoints, context)).transpose()?;
    let fault_counts = Mutex::default();
    let run = PreparedRun {
        cluster,
        endpoints,
        context,
        args,
        kinds,
        workloads,
        jobs,
        random_ddl,
        replica,
        fault_counts,
    };
    let anomalies = match run.run_clients().map_err(CheckError::Cluster).and_then(|work| run.check(work)) {
        Ok(anomalies) => anomalies,
        Err(CheckError::Cluster(error @ ClusterError::NotRecovered { .. })) => {
            context.record_violation(error.to_string());
            Vec::new()
        }
        // Damage that has been found already can be the reason why the tables cannot be read.
        Err(error)
            if matches!(error, CheckError::NotConverged { .. }) || !context.violations().is_empty() =>
        {
            context.record_violation(error.to_string());
            Vec::new()
        }
        Err(error) => return Err(error),
    };
    run.random_ddl.iter().for_each(RandomDdl::print_summary);
    let fault_counts = run.fault_counts.lock().expect("the mutex is not poisoned");
    Ok(report::print_summary(context, &fault_counts, &anomalies, clients))
}

impl PreparedRun<'_> {
    /// Runs the clients under faults, and then until the cluster has recovered.
    fn run_clients(&self) -> Result<Vec<ClientHistory>, ClusterError> {
        let PreparedRun { cluster, endpoints, context, args, .. } = *self;
        let has_faults = !self.kinds.is_empty();
        let (all_lists, pace) = (&list_append::ActiveListPool::new(), Duration::from_millis(args.pace_ms));
        std::thread::scope(|scope| {
            let clients: Vec<_> = (0..)
                .zip(&self.jobs)
                .map(|(number, workload)| {
                    scope.spawn(move || {
                        run_client(number, *workload, cluster, endpoints, context, pace, all_lists)
                    })
                })
                .collect();
            // Skip schema changes if no faults are injected. Such a run measures the write stalls from another
            // cause, such as an upgrade, and schema changes would add stalls of their own.
            if self.workloads.includes(Workload::Schema, has_faults) {
                self.spawn_fault_probes(scope);
            }
            if let Some(random_ddl) = &self.random_ddl {
                random_ddl.spawn(scope, self.jobs.len() as u32, has_faults);
            }
            if let Some(replica) = &self.replica {
                scope.spawn(|| replica.follow(context));
            }
            let nemesis = has_faults.then(|| {
                let mut plan = FaultSchedule::new(context.seed, self.kinds, cluster.topology().clone());
                scope.spawn(move || {
                    strike(cluster, endpoints, &mut plan, context, args.seconds, &self.fault_counts)
                })
            });
            report_progress(context, args.seconds, &self.fault_counts);
            let during_faults = context.progress();
            let faults = nemesis.map(|thread| thread.join());
            let recovery = cluster.recover(Duration::from_secs(args.recovery_timeout));
            if recovery.is_ok() {
                self.require_progress(&during_faults);
            }
            context.finish();
            let faults =
                faults.map_or(Ok(()), |joined| joined.expect("the fault injection thread does not panic"));
            let work =
                clients.into_iter().map(|thread| thread.join().expect("clients do not panic")).collect();
            faults.and(recovery).map(|()| work)
        })
    }

    /// Starts the clients that run only while faults are injected.
    fn spawn_fault_probes<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) {
        let PreparedRun { endpoints, context, .. } = *self;
        let connector = move |first| Connector::new(&endpoints.writers, endpoints, context, first);
        let number = self.jobs.len();
        scope.spawn(move || {
            schema::run(number as u32, connector(number).with_statement_timeout(TABLE_SCAN_TIMEOUT), context);
        });
        if self.cluster.topology().single_master {
            scope.spawn(move || xa::run(connector(0), context));
        }
        scope.spawn(move || freshness::run(endpoints, context));
        scope.spawn(move || liveness::run(endpoints, context));
        scope.spawn(move || idle_transactions::run(connector(0), context));
    }

    /// Records a violation for workloads that make no progress. Every workload must commit after the cluster has
    /// recovered, which also detects a lock that a fault has left behind.
    fn require_progress(&self, during_faults: &WorkloadProgress) {
        let PreparedRun { context, args, .. } = *self;
        let is_running = |workload| self.workloads.includes(workload, !self.kinds.is_empty());
        let is_long = args.seconds >= LONG_RUN_SECONDS;
        let idle = during_faults.idle_since(&WorkloadProgress::default(), is_running);
        if is_long && !idle.is_empty() && !context.is_finished() {
            context.record_violation(format!("no progress in {} s: {}", args.seconds, idle.join(", ")));
        }
        let (recovered, timeout) = (context.progress(), args.recovery_timeout);
        let deadline = Instant::now() + Duration::from_secs(timeout);
        // A violation of the random DDL workload ends the run early.
        while !context.wait(POLL_INTERVAL) {
            let idle = context.progress().idle_since(&recovered, is_running).into_iter().map(str::to_owned);
            let missing = self.random_ddl.iter().flat_map(|ddl| ddl.missing_progress(args.seconds, is_long));
            let idle = idle.chain(missing).collect::<Vec<_>>().join(", ");
            if idle.is_empty() {
                return;
            }
            if Instant::now() >= deadline {
                context.record_violation(format!(
                    "no progress in {timeout} s after the cluster recovered: {idle}"
                ));
                return;
            }
        }
    }

    /// Checks the final state and the clients' histories.
    fn check(&self, work: Vec<ClientHistory>) -> Result<Vec<Anomaly>, CheckError> {
        let PreparedRun { cluster, endpoints, context, args, .. } = *self;
        let mut anomalies = Vec::new();
        if self.workloads.has_transactions {
            let end = tables::read_final_state(endpoints)?;
            tables::check_tables(endpoints)?.into_iter().for_each(|fault| context.record_violation(fault));
            let names: Vec<String> = endpoints.instances.iter().map(|(name, _)| name.clone()).collect();
            let history;
            (history, anomalies) =
                report::check_histories(work, names, cluster.topology().single_master, &end);
            if args.history.is_some() || !anomalies.is_empty() {
                let default = || std::env::temp_dir().join(format!("e2e-check-{}.json", context.seed));
                report::write_history(&history, &args.history.clone().unwrap_or_else(default))?;
            }
        }
        if let Some(random_ddl) = self.random_ddl.as_ref().filter(|_| anomalies.is_empty()) {
            random_ddl.verify_final_state(cluster, self.replica.as_ref(), args)?;
        }
        Ok(anomalies)
    }
}

pub(super) fn random_seed() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    // Keep the seed short enough to retype.
    u64::from(now.subsec_nanos()) % 1_000_000
}

/// Returns the workload of each client in a run.
fn client_workloads(clients: u32) -> Vec<ClientWorkload> {
    let each = |workload, count: u32| (0..count).map(move |_| workload);
    let readers = clients.div_ceil(2);
    each(ClientWorkload::Lists, clients)
        .chain(each(ClientWorkload::Bank, clients.div_ceil(2)))
        .chain(each(ClientWorkload::Ledger, clients.div_ceil(2)))
        .chain(each(ClientWorkload::NamedLocks, 2 * named_locks::LOCKS))
        .chain(each(ClientWorkload::HotRows, clients + 2))
        .chain(each(ClientWorkload::JobQueue, clients.div_ceil(2) + 1))
        .chain(each(ClientWorkload::ListReads, readers))
        .chain(each(ClientWorkload::BankReads, readers.div_ceil(2)))
        .collect()
}

fn run_client(
    number: u32,
    workload: ClientWorkload,
    cluster: &dyn TestCluster,
    endpoints: &ClusterEndpoints,
    context: &RunContext,
    pace: Duration,
    all: &list_append::ActiveListPool,
) -> ClientHistory {
    let first = usize::try_from(number).expect("few clients");
    let writes = || Connector::new(&endpoints.writers, endpoints, context, first);
    let reads = || match cluster.topology().single_master {
        true => Connector::new(&endpoints.readers, endpoints, context, first),
        false => Connector::new(&endpoints.writers, endpoints, context, first).with_setting(LOCAL_READS),
    };
    let names: Vec<String> = endpoints.instances.iter().map(|(name, _)| name.clone()).collect();
    match workload {
        ClientWorkload::Lists => {
            ClientHistory::Lists(list_append::run(number, writes(), context, pace, all, false))
        }
        ClientWorkload::ListReads => {
            ClientHistory::Lists(list_append::run(number, reads(), context, pace, all, true))
        }
        ClientWorkload::Bank => {
            ClientHistory::Bank(bank::run(number, writes(), context, pace, &names, false))
        }
        ClientWorkload::BankReads => {
            ClientHistory::Bank(bank::run(number, reads(), context, pace, &names, true))
        }
        ClientWorkload::Ledger => ClientHistory::Ledger(unique_inserts::run(number, writes(), context, pace)),
        ClientWorkload::NamedLocks => {
            ClientHistory::NamedLocks(named_locks::run(number, writes(), context, pace))
        }
        ClientWorkload::HotRows => ClientHistory::HotRows(hot_rows::run(number, writes(), context, pace)),
        ClientWorkload::JobQueue => ClientHistory::JobQueue(job_queue::run(number, writes(), context, pace)),
    }
}

/// Injects and reverts faults for `seconds`. The caller must revert any faults that are still active then.
fn strike(
    cluster: &dyn TestCluster,
    endpoints: &ClusterEndpoints,
    plan: &mut FaultSchedule,
    context: &RunContext,
    seconds: u64,
    fault_counts: &Mutex<FaultCounts>,
) -> Result<(), ClusterError> {
    // Waits for at most the remaining time, and returns true if the time is up.
    let wait = |time: Duration| {
        let left = time_left(context, seconds);
        context.wait(time.min(left)) || left <= time
    };
    loop {
        let round =
            if seconds >= LONG_RUN_SECONDS { plan.next_round_of_long_run() } else { plan.next_round() };
        if wait(Duration::from_millis(round.delay_ms)) {
            return Ok(());
        }
        liveness::start_rebuild(endpoints, &round.faults[0].targets);
        let mut injected = Vec::new();
        for strike in &round.faults {
            let affected = cluster.inject_fault(strike)?;
            let from = match &strike.targets {
                FaultTargets::PartialPartition(_, others) => format!(" from {}", others.join(" ")),
                FaultTargets::Named(_) | FaultTargets::Writer => String::new(),
            };
            print_line(&format!(
                "{:>5} s  {} {:?} {}{from} for {} ms",
                context.now() / 1_000_000,
                strike.kind.name(),
                strike.action,
                affected.join(" "),
                round.duration_ms
            ));
            *fault_counts.lock().expect("the mutex is not poisoned").entry(strike.kind).or_default() += 1;
            injected.push((strike, affected));
        }
        let began = context.now();
        let over = wait(Duration::from_millis(round.duration_ms));
        if let [(fault, affected)] = &injected[..]
            && fault.kind.targets_instances()
        {
            check_stall(cluster, context, (began, context.now()), affected, seconds >= LONG_RUN_SECONDS);
        }
        for (strike, affected) in injected {
            cluster.revert_fault(strike, &affected)?;
        }
        if over {
            return Ok(());
        }
    }
}

/// Reports how long the fault of one instance has stalled the healthy writers.
fn check_stall(
    cluster: &dyn TestCluster,
    context: &RunContext,
    period: (u64, u64),
    affected: &[String],
    is_enforced: bool,
) {
    let (topology, commits) = (cluster.topology(), &context.probe_commits);
    let stalls = topology.instances.iter().filter(|name| !affected.contains(name)).filter_map(|healthy| {
        commits.longest_stall(period, |name| topology.single_master || name == healthy)
    });
    let Some(stall) = stalls.max() else { return };
    let text = format!("{:>5} s  healthy writers stalled for {} ms", period.1 / 1_000_000, stall.as_millis());
    print_line(&text);
    if is_enforced && stall > STALL_MAX {
        context.record_violation(text);
    }
}

fn time_left(context: &RunContext, seconds: u64) -> Duration {
    Duration::from_secs(seconds).saturating_sub(Duration::from_micros(context.now()))
}

/// Prints progress every ten seconds until the run's time is up.
fn report_progress(context: &RunContext, seconds: u64, fault_counts: &Mutex<FaultCounts>) {
    loop {
        let left = time_left(context, seconds);
        if left.is_zero() || context.wait(left.min(PROGRESS_INTERVAL)) {
            return;
        }
        let [committed, refused, unknown] = context.counts();
        let faults: u64 = fault_counts.lock().expect("the mutex is not poisoned").values().sum();
        let longest = context.stalls().into_iter().max().unwrap_or_default();
        print_line(&format!(
            "{:>5} s  {committed} committed, {refused} refused, {unknown} unknown; {faults} faults; longest stall {} ms",
            context.now() / 1_000_000,
            longest.as_millis()
        ));
    }
}
