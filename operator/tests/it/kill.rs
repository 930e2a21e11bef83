//! `kubectl aurora break kill`.

use serde_json::json;

use crate::fake_kubectl::FakeKubectl;

#[test]
fn pod_is_deleted_only_if_its_process_cannot_be_signalled() {
    let kubectl = FakeKubectl::new();
    let kill = || {
        let container = json!({ "name": "storage", "containerID": "first", "state": { "running": {} } });
        kubectl.write("pod", &json!({ "status": { "containerStatuses": [container] } }).to_string());
        let output = kubectl.plugin("break kill shop shop-storage-1").output().unwrap();
        let printed = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
        assert!(output.status.success(), "{printed}");
        (printed, kubectl.take_requests())
    };

    let (printed, requests) = kill();
    assert!(printed.starts_with("killed the process of shop-storage-1"), "{printed}");
    assert!(requests.contains("kill -QUIT 1") && !requests.contains("delete"), "{requests}");

    kubectl.write("shop-storage-1.error", "pods/exec is forbidden");
    let (printed, requests) = kill();
    assert!(printed.starts_with("warning: cannot kill the process of shop-storage-1"), "{printed}");
    assert!(requests.contains("--force shop-storage-1") && !requests.contains("-QUIT"), "{requests}");
}
