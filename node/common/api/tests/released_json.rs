//! Checks that the types read and write the JSON of earlier releases.

use node_api::{Conflict, NodeStatus, WriteTrace};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Asserts that `T` reads and writes exactly the fields of `released`.
fn assert_round_trips<T: Serialize + DeserializeOwned>(released: &Value) {
    let parsed: T = serde_json::from_value(released.clone()).expect("the released JSON parses");
    assert_eq!(&json!(parsed), released);
}

#[test]
fn released_json_round_trips() {
    let position = json!({ "seat": 1, "epoch": 2, "seq": 3 });
    assert_round_trips::<NodeStatus>(&json!({
        "kind": "instance", "name": "shop-0", "ordinal": 0, "run": "ab", "role": "writer", "mode": "MultiMaster",
        "epoch": 2, "state": "available", "ready": true, "applied": [position], "lag_ms": 1.5, "zone": "a",
        "writer": "shop-0", "takeover": { "from": "shop-1", "reason": "resigned", "milliseconds": 2.5 },
        "tier": 1, "connections": 4, "storage_nodes": 6, "outdated_tables": 0, "endpoint_waits": true,
        "settings": { "told": { "parameters": { "a": "b" }, "tier": 1 }, "at_restart": ["a"], "refused": {} },
        "between_nodes": "Required",
    }));
    assert_round_trips::<NodeStatus>(&json!({
        "kind": "storage", "name": "shop-storage-0", "id": 0, "run": "ab", "zone": "a", "membership": 1,
        "voting": true, "settled": true, "ready": true, "peers": 5, "refusing": "full", "set_aside": ["a"],
        "seats": [{ "seat": 0, "epoch": 2, "run": "cd", "active": true }], "ordered": [position],
        "scrub": { "stage": "log", "passes": 1, "bytes": 2, "damaged": 3, "rows_repaired": 4, "last_finding": "a" },
    }));
    assert_round_trips::<NodeStatus>(&json!({
        "kind": "archive", "name": "shop-archive", "ready": true, "earliest_restorable_time": 1,
        "latest_restorable_time": 2, "restorable": [[1, 2]], "wants_seed": "ab", "trouble": "a", "recovered": 1,
        "store": { "earliest_restorable_time": 1, "latest_restorable_time": 2, "trouble": "b" },
        "snapshots": [{ "name": "a", "time": 1, "bytes": 2 }],
    }));
    assert_round_trips::<WriteTrace>(&json!({
        "position": position, "begun": 1.5, "rows": 1, "bytes": 2, "decided": 2.5, "committed": true,
        "votes": [{ "storage": 1, "after": 0.5, "accepted": true }],
    }));
    assert_round_trips::<Conflict>(
        &json!({ "number": 1, "at": 1.5, "table": "a.b", "row": "1", "winner": 2, "again": true }),
    );
}
