use node_fault_rules::trace::{TraceRecord, TracedStatement};

use super::*;
use crate::observation::trace::StepBuilder;

/// What a session does, with a pause in milliseconds after each statement. `C` commits.
type Script = [(&'static str, u64)];

const INCREMENT: &Script = &[("SELECT", 300), ("UPDATE", 1), ("C", 1)];

struct Client {
    script: &'static Script,
    position: usize,
    /// When it sends its next statement, or `None` while that is held.
    sends_at: Option<u64>,
}

/// Runs two clients on a simulated clock, and returns their statements in the order in which they were resumed.
fn simulate(mut scheduler: Scheduler, script: &'static Script, starts: [u64; 2]) -> (String, Schedule) {
    let mut clients = starts.map(|start| Client { script, position: 0, sends_at: Some(start) });
    let (began, mut builder, mut log) = (Instant::now(), StepBuilder::default(), Vec::new());
    let mut step = |connection: usize, event, is_held| {
        let connection = connection as u64;
        builder.build(0, TraceRecord { sequence: 1, time: Duration::ZERO, connection, event, is_held })
    };
    for time in 0..10_000 {
        let now = began + Duration::from_millis(time);
        for (number, client) in clients.iter_mut().enumerate() {
            if client.sends_at.take_if(|at| *at <= time).is_none() {
                continue;
            }
            let event = match client.script.get(client.position) {
                None => {
                    scheduler.observe(&step(number, TraceEvent::Closed, false), now);
                    continue;
                }
                Some(("C", _)) => TraceEvent::Commit,
                Some((text, _)) => {
                    let verb = if *text == "SELECT" { Verb::Select } else { Verb::Update };
                    let statement = TracedStatement { text: (*text).to_owned(), verb, tables: Vec::new() };
                    TraceEvent::Statement {
                        statement,
                        follows_write: false,
                        on_replica: false,
                        comment: None,
                    }
                }
            };
            scheduler.hold(step(number, event, true), now);
        }
        while let Some(resumed) = scheduler.next(now) {
            let number = resumed.session.connection as usize;
            let (text, pause) = script[clients[number].position];
            log.push(format!("{}{}", ['a', 'b'][number], &text[..1]));
            if text == "C" {
                scheduler.observe(&step(number, TraceEvent::Committed(Vec::new()), false), now);
            }
            let finished = TraceEvent::Finished { error: None, in_transaction: text != "C" };
            scheduler.observe(&step(number, finished, false), now);
            clients[number].position += 1;
            clients[number].sends_at = Some(time + pause);
        }
    }
    (log.join(" "), scheduler.schedule)
}

#[test]
fn probe_sees_threads_only_if_they_can_overlap() {
    let threads = |starts| simulate(Scheduler::new(Order::Probe, 0, None), INCREMENT, starts).1.threads;
    assert_eq!([threads([0, 200]), threads([0, 5_000])], [2, 1]);
}

#[test]
fn sessions_run_one_at_a_time_in_either_order() {
    for (order, expected) in
        [(Order::OldestFirst, "aS aU aC bS bU bC"), (Order::NewestFirst, "bS bU bC aS aU aC")]
    {
        for delay in [1, 50, 250] {
            let (log, schedule) = simulate(Scheduler::new(order, 2, None), INCREMENT, [0, delay]);
            assert_eq!((log.as_str(), schedule.has_overlap), (expected, false), "{delay}");
        }
    }
}

#[test]
fn preemption_lets_the_other_session_run_in_between() {
    let places = simulate(Scheduler::new(Order::OldestFirst, 2, None), INCREMENT, [0, 1]).1.race_places;
    let race =
        |preemption| simulate(Scheduler::new(Order::OldestFirst, 2, Some(preemption)), INCREMENT, [0, 1]);
    let races =
        Vec::from_iter(places.into_iter().map(race).map(|(log, schedule)| (log, schedule.preempted.len())));
    assert_eq!(races, [("aS bS bU bC aU aC".to_owned(), 1), ("aS aU bS bU bC aC".to_owned(), 1)]);
}

#[test]
fn session_that_stalls_in_its_transaction_loses_its_turn_and_the_run_is_not_serial() {
    let stalling: &Script = &[("SELECT", 3_000), ("UPDATE", 1), ("C", 1)];
    let (log, schedule) = simulate(Scheduler::new(Order::OldestFirst, 2, None), stalling, [0, 1]);
    assert_eq!((log.as_str(), schedule.has_overlap), ("aS bS aU aC bU bC", true));
}
