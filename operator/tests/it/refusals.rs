//! A command that cannot succeed fails at once, and no command waits longer than its timeout.

use serde_json::json;

use crate::fake_kubectl::FakeKubectl;

#[test]
fn impossible_requests_are_refused_before_anything_changes() {
    let kubectl = FakeKubectl::new();
    let assert_refused = |commands: &[&str], expected: &str| {
        for command in commands {
            let error = kubectl.error_of(command);
            assert!(error.contains(expected), "{command}: {error}");
            let requests = kubectl.take_requests();
            assert!(requests.lines().all(|request| request.starts_with("get ")), "{command}: {requests}");
        }
    };
    assert_refused(&["failover shop shop-7", "connect shop-7", "watch shop-7"], "has no instance shop-7");
    assert_refused(&["watch shop shop-1"], "omit the instance names");
    assert_refused(&["watch shop", "connect shop", "break kill shop"], "no instance that accepts writes");
    assert_refused(&["realism shop slow"], "unknown realism setting slow");
    assert_refused(&["port-forward shop writer"], "its endpoints are: cluster, reader, shop-0");
    assert_refused(&["snapshot shop a/b"], "invalid snapshot name");
    assert_refused(&["clone shop copy --snapshot monday"], "no snapshot named monday");
    assert_refused(
        &["clone copy --at 2999-01-01T00:00:00Z", "backtrack --to 2999-01-01T00:00:00Z"],
        "future",
    );
    assert_refused(&["clone shop shop"], "already exists");

    kubectl.write("claims", "persistentvolumeclaim/data-copy-storage-0");
    assert_refused(&["clone shop copy"], "has left its volumes");

    kubectl.set_cluster(json!({ "status": { "earliestRestorableTime": "2020-01-02T00:00:00Z" } }));
    assert_refused(&["clone copy --at 2020-01-01T00:00:00Z"], "earliest restorable time is 2020-01-02");

    kubectl.set_cluster(json!({ "status": { "requestedBacktrack": { "to": "monday" } } }));
    assert_refused(&["backtrack shop 5m"], "to monday is already running");

    let archive_commands = ["snapshot shop monday", "clone shop copy", "backtrack shop 5m", "verify shop"];
    kubectl.set_cluster(json!({ "spec": {} }));
    assert_refused(&archive_commands, "set spec.backtrackWindow");

    kubectl.set_cluster(json!({ "spec": { "backtrackWindow": "1h", "hibernated": true } }));
    assert_refused(&archive_commands, "is hibernated");
    assert_refused(&["failover shop", "watch", "port-forward", "replace shop-storage-0"], "is hibernated");

    kubectl.set_cluster(
        json!({ "metadata": { "name": "shop", "annotations": { "borealis.dev/paused": "true" } } }),
    );
    assert_refused(&["failover", "snapshot monday", "backtrack 5m", "upgrade shop --image new"], "is paused");
}

#[test]
fn timeout_limits_requests_and_operations() {
    let kubectl = FakeKubectl::new();
    let error = kubectl.error_of("status unresponsive --timeout 1s");
    assert!(error.contains("`kubectl get` did not respond within 1 s"), "{error}");
    let error = kubectl.error_of("upgrade shop --image new --timeout 3s");
    assert!(error.contains("the upgrade of shop did not finish within 3 s"), "{error}");
}
