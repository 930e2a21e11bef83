use super::*;
use crate::tests::cluster;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).expect("a time")
}

fn messages(events: &[RdsEvent]) -> Vec<(i64, &str)> {
    events.iter().map(|event| (event.at.as_second(), event.message.as_str())).collect()
}

/// Returns a cluster with the instances `a` and `b` and the given writer.
fn with_writer(writer: Option<&str>) -> DbCluster {
    let mut cluster = cluster("shop", &["a", "b"]);
    for instance in &mut cluster.instances {
        instance.writer = Some(instance.name.as_str()) == writer;
    }
    cluster
}

#[test]
fn failover_event_is_dated_from_loss_of_writer() {
    let tracker = EventTracker::default();
    tracker.set_baseline(vec![with_writer(Some("a"))]);
    assert!(tracker.observe(at(1), vec![with_writer(None)]).is_empty());
    assert!(tracker.is_failing_over(at(2), "shop") && !tracker.is_failing_over(at(61), "shop"));
    let events = tracker.observe(at(3), vec![with_writer(Some("b"))]);
    let told =
        [(1, "Started cross AZ failover to DB instance: b"), (3, "Completed failover to DB instance: b")];
    assert_eq!(messages(&events), told);
    assert!(!tracker.is_failing_over(at(3), "shop"));
}

#[test]
fn requested_failover_and_repromotion_have_distinct_events() {
    let tracker = EventTracker::default();
    tracker.set_baseline(vec![with_writer(Some("a"))]);
    tracker.record_failover_request(at(1), &with_writer(Some("a")));
    assert!(tracker.observe(at(2), vec![with_writer(Some("a"))]).is_empty());
    assert!(tracker.is_failing_over(at(2), "shop"));
    let events = tracker.observe(at(3), vec![with_writer(Some("b"))]);
    assert_eq!(messages(&events)[1], (3, "Completed customer initiated failover to DB instance: b"));
    tracker.observe(at(4), vec![with_writer(None)]);
    let events = tracker.observe(at(5), vec![with_writer(Some("b"))]);
    assert_eq!(messages(&events), [(5, "Promoting previous primary again: b")]);
}

#[test]
fn restart_between_two_observations_is_detected() {
    let tracker = EventTracker::default();
    tracker.set_baseline(vec![with_writer(Some("a"))]);
    let mut after = with_writer(Some("a"));
    after.instances[1].incarnation += 1;
    let events = tracker.observe(at(1), vec![after.clone()]);
    assert_eq!(messages(&events), [(1, "DB instance shutdown"), (1, "DB instance restarted")]);
    assert_eq!(events[1].instance_change, Some(InstanceChange::Restarted));
    after.instances.truncate(1);
    assert_eq!(messages(&tracker.observe(at(2), vec![after])), [(2, "DB instance deleted")]);
    assert_eq!(messages(&tracker.observe(at(3), vec![])), [(3, "DB cluster deleted")]);
}

#[test]
fn pause_and_resume_are_neither_restarts_nor_failovers() {
    let tracker = EventTracker::default();
    tracker.set_baseline(vec![with_writer(Some("a"))]);
    let observe = |pause, writer, incarnation| {
        let mut cluster = DbCluster { pause, ..with_writer(writer) };
        cluster.instances.iter_mut().for_each(|instance| instance.incarnation = incarnation);
        let events = tracker.observe(at(1), vec![cluster]).into_iter();
        events.filter(|event| event.name != "b").map(|event| event.message).collect::<Vec<_>>()
    };
    let paused = ["Initiated pause for the DB instance.", "Successfully paused the DB instance."];
    assert_eq!(observe(PauseState::Paused, Some("a"), 0), paused);
    assert_eq!(observe(PauseState::Resuming, None, 2), ["Initiated resume for the DB instance."]);
    assert!(!tracker.is_failing_over(at(1), "shop"));
    assert_eq!(observe(PauseState::Running, Some("b"), 2), ["Successfully resumed the DB instance."]);
    assert_eq!(observe(PauseState::Pausing, Some("b"), 2), paused[..1]);
    assert_eq!(observe(PauseState::Running, Some("b"), 2), ["Pause was canceled for the DB instance."]);
}
