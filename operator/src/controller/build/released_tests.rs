//! Checks that an upgrade of the operator changes no pod template, and therefore restarts no pod.
//!
//! Each line of `released/*.jsonl` has a spec, and the annotations and pod templates of the StatefulSets that the
//! release of that commit built for it. Never edit those files.

use crds::validate::validate_spec;
use serde_json::Value;

use super::base_templates::ANNOTATION_BASE_TEMPLATES;
use super::tests::{owner, settings};
use super::{ExistingWorkloads, ObservedBuildInputs, desired_objects};
use crate::child_cache::ChildKind;

#[test]
fn pod_templates_and_revisions_of_released_manifests_are_unchanged() {
    let files = [
        include_str!("released/4134f1c5.jsonl"),
        include_str!("released/b1a5f537.jsonl"),
        include_str!("released/352d208f.jsonl"),
        include_str!("released/953ef068.jsonl"),
        include_str!("released/2c793b6c.jsonl"),
    ];
    let cases: Vec<&str> = files.into_iter().flat_map(str::lines).collect();
    assert_eq!(cases.len(), 20);
    for case in cases {
        let case: Value = serde_json::from_str(case).expect("each line is JSON");
        let spec = serde_json::from_value(case["spec"].clone()).expect("the spec still parses");
        let desired = validate_spec("shop", &spec).expect("the spec is still valid");
        let released = case["statefulSets"].as_object().expect("the case has StatefulSets");
        let base_templates = |name: &str| {
            let text = released[name]["annotations"][ANNOTATION_BASE_TEMPLATES].as_str();
            serde_json::from_str(text.expect("the annotation exists")).expect("the annotation still parses")
        };
        let workloads = ExistingWorkloads {
            storage: base_templates("shop-storage"),
            instances: base_templates("shop"),
            ..ExistingWorkloads::default()
        };
        let pinned = ObservedBuildInputs { settings_generation: "u-1:7".parse().ok(), ..workloads.into() };
        let mut objects = desired_objects(&desired, &owner(), &settings(), &pinned);
        objects.retain(|object| object.child.kind == ChildKind::StatefulSet);
        assert_eq!(objects.len(), released.len());
        for object in objects {
            // The revision is an annotation of the template.
            let name = &object.child.name;
            assert_eq!(
                object.body["spec"]["template"], released[name]["template"],
                "{name} of {}",
                case["spec"]
            );
        }
    }
}
