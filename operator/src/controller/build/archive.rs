//! The archive: one pod with a volume of its own that records what is written, so that the cluster can go back, and others can
//! begin from any moment (`docs/rfcs/0013-archive.md`).

use std::net::SocketAddr;
use std::time::Duration;

use crds::bootstrap::Source;
use crds::names::{ARCHIVE, Component, LABEL_COMPONENT};
use crds::node_api::{ARCHIVE_PORT, HTTP_PORT};
use crds::validate::ValidatedCluster;
use serde_json::{Value, json};

use super::{Kept, Object, Owner, Runs, copies, merged, metadata, object, peers, pod, service, store};
use crate::children::Kind;
use crate::context::Settings;

/// Annotation of its StatefulSet: the size that it gives to a new volume, which Kubernetes lets nobody change.
pub(crate) const ANNOTATION_SIZE: &str = "borealis.dev/volume-size";

/// Where the archive finds the administrator's name and password.
const ADMINISTRATOR: &str = "/etc/borealis/administrator";

/// More than this nobody may ask for.
const LONGEST_WINDOW: Duration = Duration::from_hours(72);

/// What the archive is made of, if there is to be one.
pub(super) fn objects(
    want: &ValidatedCluster,
    owner: &Owner,
    settings: &Settings,
    kept: &Kept,
) -> Vec<Object> {
    // A cluster on its way back comes from there, whatever its manifest says by now.
    let needed = (kept.backtracks.is_some() || kept.recovers).then_some(LONGEST_WINDOW);
    want.window()
        .or(needed)
        .map(|window| vec![service(want, owner), set(want, owner, settings, kept, window)])
        .unwrap_or_default()
}

/// By it those who begin from a moment find the archive.
fn service(want: &ValidatedCluster, owner: &Owner) -> Object {
    let ports = json!([service::port("archive", ARCHIVE_PORT), service::port("http", HTTP_PORT)]);
    let selector = want.name.archive_selector();
    service::headless(want, owner, (ARCHIVE, selector), &want.name.archive(), ports)
}

fn set(want: &ValidatedCluster, owner: &Owner, settings: &Settings, kept: &Kept, window: Duration) -> Object {
    let size = kept.archive_size.as_ref().unwrap_or(&want.archive_size);
    let mut metadata = metadata(owner, &want.name, &want.name.archive_set(), &[]);
    metadata["annotations"] = json!({ ANNOTATION_SIZE: size });
    let claim = json!({ "metadata": { "name": "data" }, "spec": volume(want, size) });
    let spec = json!({
        "spec": {
            "replicas": i32::from(Runs::of(want, kept).archive),
            "serviceName": want.name.archive(),
            "revisionHistoryLimit": 3,
            "selector": { "matchLabels": want.name.archive_selector() },
            "template": template(want, owner, settings, kept, window),
            "volumeClaimTemplates": [claim],
            "persistentVolumeClaimRetentionPolicy": { "whenDeleted": "Retain", "whenScaled": "Retain" },
        }
    });
    object(Kind::StatefulSet, "apps/v1", metadata, spec)
}

/// What it asks of its volume.
pub(super) fn volume(want: &ValidatedCluster, size: &str) -> Value {
    let mut claim =
        json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": size } } });
    if let Some(class) = &want.storage_class {
        claim["storageClassName"] = json!(class);
    }
    claim
}

/// Its pod runs where storage nodes may, with their image, and shows the certificate of those who follow them. Nobody waits for
/// it, so that a new operator may replace it at once.
fn template(
    want: &ValidatedCluster,
    owner: &Owner,
    settings: &Settings,
    kept: &Kept,
    window: Duration,
) -> Value {
    let at = |port| SocketAddr::new(settings.any_address, port).to_string();
    let (cluster, mode) = (want.name.as_str(), want.mode.argument());
    let (window, nodes) = (window.as_secs().to_string(), pod::peers(want));
    let (listen, http) = (at(ARCHIVE_PORT), at(HTTP_PORT));
    let command = [
        &[pod::PROGRAM, "archive", "--cluster", cluster, "--mode", mode, "--storage", &nodes][..],
        &["--dir", "/data/archive", "--window-seconds", &window],
        &["--listen", &listen, "--http", &http],
    ]
    .concat();
    let container = json!({
        "name": ARCHIVE,
        "command": command,
        "ports": [pod::port("archive", ARCHIVE_PORT), pod::port("http", HTTP_PORT)],
        "volumeMounts": [{ "name": "data", "mountPath": "/data" }, { "name": "tmp", "mountPath": "/tmp" }],
    });
    let image = want.image.as_deref().unwrap_or(&settings.image);
    let frame = pod::around(container, json!([pod::scratch("1Gi")]));
    let mut template = pod::dress(frame, want, Component::Storage, (image, &settings.image_pull_policy));
    let labels = merged(&want.storage_template.labels, want.name.archive_selector());
    template["metadata"]["labels"] = json!(labels);
    debug_assert_eq!(labels[LABEL_COMPONENT], ARCHIVE, "ours win");
    admit(&mut template["spec"], want);
    if let Some(backup) = &want.backup {
        store::copy(&mut template["spec"], backup);
    }
    match want.recovers.as_ref().filter(|_| kept.recovers) {
        Some(Source::Store(recovery)) => store::recover(&mut template["spec"], recovery, &owner.uid),
        Some(Source::Volume(_)) => copies::begin(&mut template["spec"], cluster, kept, &owner.uid),
        None => {}
    }
    // It is the only one.
    if let Some(fields) = template["spec"].as_object_mut() {
        fields.remove("topologySpreadConstraints");
    }
    peers::equip(&mut template["spec"], want, Component::Instance);
    template
}

/// Lets the administrator order snapshots. It is said in the environment, which images of earlier releases read over.
fn admit(pod: &mut Value, want: &ValidatedCluster) {
    let file = |key: &str| json!({ "key": key, "path": key });
    let secret = json!({
        "secretName": want.secret_name,
        "items": [file("username"), file("password")],
        // The history does not wait for it.
        "optional": true,
    });
    let container = &mut pod["containers"][0];
    store::extend(
        &mut container["env"],
        vec![json!({ "name": "BOREALIS_ADMINISTRATOR", "value": ADMINISTRATOR })],
    );
    let mount = json!({ "name": "administrator", "mountPath": ADMINISTRATOR, "readOnly": true });
    store::extend(&mut container["volumeMounts"], vec![mount]);
    store::extend(&mut pod["volumes"], vec![json!({ "name": "administrator", "secret": secret })]);
}

#[cfg(test)]
mod tests {
    use crds::status::BacktrackStage;

    use super::*;
    use crate::controller::build;
    use crate::controller::build::tests::{owner, settings, shop};

    fn made(window: &str, kept: &Kept) -> Vec<Object> {
        let want = shop(|spec| spec.backtrack_window = Some(window.to_owned()));
        let all = build::objects(&want, &owner(), &settings(), kept).into_iter();
        all.filter(|object| ["shop-archive", "shop-storage-log"].contains(&object.child.name.as_str()))
            .collect()
    }

    #[test]
    fn there_is_an_archive_while_there_is_a_window_and_its_volume_stays_as_it_was_made() {
        assert!(made("0", &Kept::default()).is_empty());
        let on_its_way = Kept { backtracks: Some(BacktrackStage::Replacing), ..Kept::default() };
        assert_eq!(made("0", &on_its_way).len(), 2);
        let size = |kept: &Kept| {
            let set = made("24h", kept).pop().expect("a set");
            let claim = &set.body["spec"]["volumeClaimTemplates"][0];
            claim["spec"]["resources"]["requests"]["storage"].as_str().map(str::to_owned)
        };
        assert_eq!(size(&Kept::default()).as_deref(), Some("20Gi"));
        let kept = Kept { archive_size: Some("7Gi".to_owned()), ..Kept::default() };
        assert_eq!(size(&kept).as_deref(), Some("7Gi"));
    }

    #[test]
    fn its_pod_is_none_of_the_storage_nodes_though_it_is_made_like_them() {
        let made = made("90m", &Kept::default());
        let template = &made[1].body["spec"]["template"];
        assert_eq!(template["metadata"]["labels"][LABEL_COMPONENT], json!("archive"));
        assert_eq!(made[0].body["spec"]["selector"], made[1].body["spec"]["selector"]["matchLabels"]);
        let command = template["spec"]["containers"][0]["command"].to_string();
        assert!(command.contains(r#""--window-seconds","5400""#), "{command}");
    }
}
