//! `kubectl aurora break kill`, on current and older images.

use serde_json::json;

use crate::fake_kubectl::FakeKubectl;

#[test]
fn pod_is_deleted_only_if_its_process_ignores_sigquit() {
    let kubectl = FakeKubectl::new();
    let kill = |handled_signals: &str| {
        let container = json!({ "name": "storage", "containerID": "first", "state": { "running": {} } });
        kubectl.write("pod", &json!({ "status": { "containerStatuses": [container] } }).to_string());
        kubectl.write("process-status", &format!("SigCgt:\t{handled_signals}\n"));
        let output = kubectl.plugin("break kill shop shop-storage-1").output().unwrap();
        let printed = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
        assert!(output.status.success(), "{printed}");
        (printed, kubectl.take_requests())
    };

    let (printed, requests) = kill("0000000100004446");
    assert!(printed.starts_with("killed the process of shop-storage-1"), "{printed}");
    assert!(requests.contains("kill -QUIT 1") && !requests.contains("delete"), "{requests}");

    let (printed, requests) = kill("0000000100004442");
    assert!(printed.starts_with("warning: cannot kill the process of shop-storage-1"), "{printed}");
    assert!(requests.contains("--force shop-storage-1") && !requests.contains("-QUIT"), "{requests}");
}
