//! Runs one fault scenario, and makes sure of a finding before it is reported.

use std::time::Duration;

use node_locks::RwLock;

use crate::baseline::Baseline;
use crate::runner::{Action, Injection, Run, RunPlan, Runner};
use crate::scenarios::{Evidence, Fault, REPLICA_LAG, Scenario};
use crate::session::Tested;
use crate::verdict::{Judge, NO_EVIDENCE, Outcome, Problem, Verdict};
use crate::{TestError, races};

/// Long enough to change a duration in seconds, and short enough for most clients' timeouts.
const DELAY: Duration = Duration::from_millis(1_200);
const REQUESTS_AFTER_FAILOVER: usize = 6;
/// How long a server that works after its responses gets to repair a failure, when a scenario is repeated.
const REPAIR_TIME: Duration = Duration::from_millis(600);

pub(crate) fn test_scenario(
    runner: &Runner<'_>,
    baseline: &RwLock<&mut Baseline<'_>>,
    scenario: &Scenario,
) -> Tested {
    if let Some(reason) = scenario.skip_reason {
        return Ok((Verdict::new(Outcome::NotExercised, reason), None));
    }
    let (fault, known) = (scenario.label.fault, baseline.read());
    // Such a transaction of a test suite is part of its set-up, and need not survive a fault.
    if scenario.evidence == Evidence::Nothing && !known.expected.shows_changes() && fault.is_per_transaction()
    {
        return Ok((Verdict::new(Outcome::CannotJudge, NO_EVIDENCE), None));
    }
    let replica_lag = if fault == Fault::ReplicaLag { REPLICA_LAG } else { Duration::ZERO };
    // A correct program may wait for the replica after every commit.
    let delay = replica_lag.mul_f64(known.first().trace.commits().count() as f64)
        + if fault == Fault::Failover { runner.platform.failover_delay() } else { Duration::ZERO };
    let recovery_timeout = runner.options.recovery_timeout() + delay;
    let (control, timeout) = (known.plan.clone(), 3 * known.first().duration + recovery_timeout);
    let expected_commits = known.fewest_commits();
    let (exits, responses) =
        (known.first().exits.clone(), known.runs.iter().filter_map(|run| run.exits[0].response()));
    let usual_responses = responses.filter(|_| fault.is_per_transaction()).cloned().collect();
    // A client repeats its request once a second, until the server has recovered.
    let retries = match runner.server {
        Some(_) if !fault.is_per_transaction() => recovery_timeout.as_secs() as usize,
        _ => runner.retries(),
    };
    drop(known);
    let (injection, order) = (scenario.injection.clone(), control.order.filter(|_| runner.has_command()));
    let plan = RunPlan {
        injection,
        order,
        replica_lag,
        timeout,
        recovery_timeout,
        expected_commits,
        retries,
        usual_responses,
        ..control.clone()
    };
    let attempt = |plan: &RunPlan<'_>| {
        let run = runner.run(plan)?;
        let stale = if runner.server.is_some() && fault == Fault::Failover {
            find_stale_connection(runner, &control, &run)?
        } else {
            None
        };
        match runner.server {
            _ if fault.is_per_transaction() => {}
            Some(server) => {
                if stale.is_some() || fault == Fault::Failover && !run.has_succeeded() {
                    server.reconnect(runner)?;
                }
                server.recover(runner, &control, &exits)?;
            }
            // The application's first request after such a fault may still meet a dead connection.
            None if !runner.is_temporary() && runner.has_command() => _ = runner.run(&control)?,
            None => {}
        }
        Ok((stale.map_or_else(|| confirm(runner, baseline, scenario, &run), Ok)?, run))
    };
    let (verdict, run) = repeat_finding(baseline, &plan, attempt)?;
    Ok((verdict, Some(run)))
}

/// One success after a failover proves little if the server's pool has several connections.
fn find_stale_connection(
    runner: &Runner<'_>,
    control: &RunPlan<'_>,
    run: &Run,
) -> Result<Option<Verdict>, TestError> {
    let mut refused = Vec::from_iter(run.trace.read_only_errors().map(|step| step.session));
    for _ in (0..REQUESTS_AFTER_FAILOVER).filter(|_| run.has_succeeded()) {
        let later = runner.run(control)?;
        let sessions = Vec::from_iter(later.trace.read_only_errors().map(|step| step.session));
        if let Some(session) =
            sessions.iter().find(|session| refused.contains(session) && !later.has_succeeded())
        {
            return Ok(Some(Verdict::old_writer(
                refused.iter().chain(&sessions).filter(|it| *it == session).count(),
            )));
        }
        refused.extend(sessions);
    }
    Ok(None)
}

/// Repeats a scenario whose data is wrong, because occasional housekeeping could be the cause. A request that
/// reports success must fail twice more, and any other once. A command's runs vary more, so one of two must fail.
fn repeat_finding(
    baseline: &RwLock<&mut Baseline<'_>>,
    plan: &RunPlan<'_>,
    attempt: impl Fn(&RunPlan<'_>) -> Result<(Verdict, Run), TestError>,
) -> Result<(Verdict, Run), TestError> {
    let controls = baseline.read().runs.len();
    let (mut found, is_request) = (attempt(plan)?, plan.start.is_some());
    let key = |verdict: &Verdict| (verdict.problem, verdict.tables.clone());
    if !found.0.is_finding()
        || !found.0.depends_on_baseline
        || baseline.read().confirmed.contains(&key(&found.0))
    {
        return Ok(found);
    }
    if is_request && baseline.read().runs.len() == controls {
        // This fails if an earlier fault has damaged the server.
        baseline.write().add_control()?;
    }
    for is_last in [false, true] {
        let quiet_time = plan.quiet_time.map(|time| if is_last { time.max(REPAIR_TIME) } else { time });
        let repeated = attempt(&RunPlan { quiet_time, ..plan.clone() })?;
        match repeated.0.is_finding() {
            false if is_request || is_last => return Ok(repeated),
            false => {}
            true if !is_request || !repeated.1.has_succeeded() => break,
            true if repeated.0.tables.len() < found.0.tables.len() => found = repeated,
            true => {}
        }
    }
    baseline.write().confirmed.push(key(&found.0));
    Ok(found)
}

/// Judges a run. Before it reports wrong data, it looks for a run without a fault that has the same data.
fn confirm(
    runner: &Runner<'_>,
    baseline: &RwLock<&mut Baseline<'_>>,
    scenario: &Scenario,
    run: &Run,
) -> Result<Verdict, TestError> {
    let judge =
        |baseline: &Baseline<'_>, expected: &_| Judge { runner, baseline, expected, run }.scenario(scenario);
    let (known, verdict) = loop {
        let known = baseline.read();
        let (verdict, controls) = (judge(&known, &known.expected), known.runs.len());
        if !verdict.depends_on_baseline {
            return Ok(verdict);
        } else if known.is_complete() {
            break (known, verdict);
        }
        drop(known);
        let mut known = baseline.write();
        if known.runs.len() == controls {
            known.add_control()?;
        }
    };
    if known.plan.order.is_some() && runner.has_command() {
        return Ok(judge(&known, &races::expect_reordered(runner, &known, run, true)?));
    }
    let was_slow = run.duration > known.runs[1].duration + DELAY / 2
        && verdict.problem == Some(Problem::WrongData)
        && runner.server.is_none();
    let Some(injection) = scenario.injection.clone().filter(|_| was_slow) else { return Ok(verdict) };
    let injection = Some(Injection { action: Action::Delay(DELAY), ..injection });
    let delayed = runner.run(&RunPlan { injection, ..known.plan.clone() })?;
    if !delayed.has_succeeded()
        || delayed.is_fault_abandoned()
        || judge(&known, &known.learn_with(&[delayed])).is_finding()
    {
        return Ok(verdict);
    }
    let text =
        format!("{} A mere delay changes this too. If it is a duration, pass --ignore.", verdict.message);
    Ok(Verdict {
        outcome: Outcome::CannotJudge,
        problem: None,
        judged: false,
        message: text.replace("Wrong data: ", ""),
        ..verdict
    })
}
