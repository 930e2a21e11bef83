//! Pins the command lines in the pod templates. Images of earlier releases must understand them, and any
//! change, even of the order, changes a template's hash.

use crds::cluster::AuroraClusterSpec;
use crds::tls::NodeTlsMode;
use serde_json::{Value, json};

use super::bootstrap::DiskBootstrap;
use super::tests::{owner, settings, shop};
use super::{ObservedBuildInputs, desired_objects};

const STORAGE_ADDRESSES: &str = "shop-storage-0.shop-storage:7400,shop-storage-1.shop-storage:7400,\
                                 shop-storage-2.shop-storage:7400";

/// Asserts the command line of the only container with this name.
fn assert_command(spec: &Value, pinned: &ObservedBuildInputs, container: &str, expected: &str) {
    let spec: AuroraClusterSpec = serde_json::from_value(spec.clone()).expect("the spec parses");
    let cluster = shop(|default| {
        *default = spec;
        default.storage.nodes = 3;
    });
    let objects = desired_objects(&cluster, &owner(), &settings(), pinned);
    let pods = objects.iter().map(|object| &object.body["spec"]["template"]["spec"]);
    let lists = pods.flat_map(|pod| [&pod["initContainers"], &pod["containers"]]);
    let containers = lists.filter_map(Value::as_array).flatten().filter(|one| one["name"] == container);
    let commands: Vec<&Value> = containers.map(|one| &one["command"]).collect();
    let expected = expected.replace("STORAGE", STORAGE_ADDRESSES);
    assert_eq!(commands, [&json!(expected.split(' ').collect::<Vec<_>>())]);
}

fn bucket() -> Value {
    json!({ "bucket": "own", "prefix": "eu", "endpoint": "http://s3", "region": "r", "secretName": "keys" })
}

#[test]
fn node_command_lines_are_unchanged() {
    let pinned = ObservedBuildInputs::default();
    let spec = json!({
        "mode": "MultiMaster",
        "tls": { "betweenNodes": "Required" },
        "parameters": { "max_connections": 9 },
        "backtrackWindow": "1h",
    });
    let storage = "borealis-node storage --id-from-hostname --cluster shop --mode multi-master --nodes 3 \
                   --peers STORAGE --data-dir /data --listen 0.0.0.0:7400 --http 0.0.0.0:8080";
    assert_command(&spec, &pinned, "storage", storage);
    let instance = "borealis-node instance --name-from-hostname --cluster shop --mode multi-master \
                    --storage STORAGE --listen 0.0.0.0:3306 --http 0.0.0.0:8080 --cache-bytes 67108864 \
                    --user-file /etc/borealis/credentials/username \
                    --password-file /etc/borealis/credentials/password --tls-dir /etc/borealis/credentials \
                    --database app --linger-seconds 2 --parameter max_connections=9";
    assert_command(&spec, &pinned, "instance", instance);
    let archive = "borealis-node archive --cluster shop --mode multi-master --storage STORAGE \
                   --dir /data/archive --window-seconds 3600 --listen 0.0.0.0:7500 --http 0.0.0.0:8080";
    assert_command(&spec, &pinned, "archive", archive);

    let mut spec = spec;
    spec["backup"] = json!({ "store": { "s3": bucket() }, "retention": "2d" });
    let with_backup = format!(
        "{archive} --store-bucket own --store-prefix eu --store-endpoint http://s3 --store-region r \
         --store-keys /etc/borealis/store --store-retention-seconds 172800"
    );
    assert_command(&spec, &pinned, "archive", &with_backup);
}

#[test]
fn bootstrap_command_lines_are_unchanged() {
    let plain = "borealis-node begin --cluster shop --archive shop-archive:7500 --moment 7 --name shop@7 \
                 --data-dir /data";
    let full = format!("{plain} --replace --peer-certificates /etc/borealis/origin --peer-tls preferred");
    for (between_nodes, replaces_data, expected) in
        [(NodeTlsMode::Disabled, false, plain), (NodeTlsMode::Preferred, true, &full)]
    {
        let bootstrap = DiskBootstrap {
            cluster: shop(|_| {}).name,
            between_nodes,
            target_time: 7,
            name: "shop@7".to_owned(),
            replaces_data,
            volume_formed: replaces_data,
        };
        let pinned = ObservedBuildInputs { bootstrap: Some(bootstrap), ..ObservedBuildInputs::default() };
        assert_command(&json!({}), &pinned, "begin", expected);
    }
}

#[test]
fn restore_command_lines_are_unchanged() {
    let pinned = ObservedBuildInputs {
        restoring: true,
        snapshot: Some("monday".to_owned()),
        ..ObservedBuildInputs::default()
    };
    let recover = "borealis-node recover --cluster shop --into /data/archive/recovered --once u-1";
    let from_bucket = "--store-bucket own --store-prefix eu --store-endpoint http://s3 --store-region r \
                       --store-keys /etc/borealis/origin-store";
    let volume = "0123456789abcdef";
    let sources = [
        (
            json!({ "store": { "s3": bucket(), "time": "1970-01-01T00:00:07Z", "volume": volume } }),
            format!("{recover} {from_bucket} --moment 7000 --volume {volume}"),
        ),
        (
            json!({ "store": { "s3": bucket(), "snapshot": "friday", "volume": volume } }),
            format!("{recover} {from_bucket} --snapshot friday --volume {volume}"),
        ),
        (json!({ "volumeSnapshot": "copy" }), format!("{recover} --copied /data/archive --snapshot monday")),
    ];
    for (source, expected) in sources {
        assert_command(&json!({ "bootstrap": source }), &pinned, "recover", &expected);
    }
}
