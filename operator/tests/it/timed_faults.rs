//! `kubectl aurora break freeze`, `heal` and their relatives.

use serde_json::json;

use crate::fake_kubectl::FakeKubectl;

fn output_of(kubectl: &FakeKubectl, arguments: &str) -> String {
    let output = kubectl.plugin(arguments).output().expect("the plugin starts");
    let printed = String::from_utf8([output.stderr, output.stdout].concat()).expect("it prints text");
    assert!(output.status.success(), "{printed}");
    printed
}

#[test]
fn fault_starts_on_all_targets_or_on_none() {
    let kubectl = FakeKubectl::new();
    kubectl.write("fault-output", "");
    let command = "break isolate shop shop-0 shop-storage-1 --direction inbound --for 2m";
    assert!(output_of(&kubectl, command).starts_with("shop-0 is isolated (inbound) for 120 s\n"));
    let start = "exec shop-storage-1 --container storage -- borealis-node fault start isolate-inbound 120s";
    assert!(kubectl.take_requests().contains(start));

    kubectl.write("shop-storage-1.error", "pods/exec is forbidden");
    assert!(kubectl.error_of(command).contains("shop-storage-1: pods/exec is forbidden"));
    assert!(!kubectl.take_requests().contains("fault start"));
}

#[test]
fn heal_fails_only_if_a_known_fault_remains() {
    let kubectl = FakeKubectl::new();
    kubectl.write("fault-output", "");
    kubectl.write("policies", "networkpolicy/aurora-cut-shop-1\n");
    kubectl.write("shop-0.error", "pods/exec is forbidden");
    assert!(output_of(&kubectl, "break heal shop").contains("warning: cannot check shop-0 for a fault"));
    assert!(kubectl.take_requests().contains("delete networkpolicy/aurora-cut-shop-1"));

    assert_eq!(output_of(&kubectl, "break heal shop-2"), "there is no fault to end\n");
    assert!(!kubectl.take_requests().contains("delete"));

    assert!(output_of(&kubectl, "break heal shop-0").ends_with("may still have one\n"));
    assert!(kubectl.error_of("break heal writer").contains("name the instance"));

    kubectl.set_cluster(json!({ "status": { "faults": [{ "node": "shop-0", "kind": "freeze" }] } }));
    assert!(
        kubectl.error_of("break heal").contains("cannot end the fault of shop-0: pods/exec is forbidden")
    );
    kubectl.write("pod", "{}");
    assert!(kubectl.error_of("break kill shop-0").contains("would end its fault"));
}
