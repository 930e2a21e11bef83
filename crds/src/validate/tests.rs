use super::*;
use crate::manifest::parse;

fn shop(spec: &str) -> Result<ValidatedCluster, Vec<SpecError>> {
    let text = format!(
        "apiVersion: borealis.dev/v1alpha1\nkind: AuroraCluster\nmetadata: {{name: shop}}\nspec: {spec}\n"
    );
    validate(&parse(&text)?)
}

fn validation_errors(spec: &str) -> String {
    let errors = shop(spec).expect_err("the specification is wrong");
    errors.iter().map(SpecError::to_string).collect::<Vec<_>>().join("\n")
}

#[test]
fn empty_spec_defaults_to_single_master_with_three_instances() {
    let cluster = shop("{}").expect("everything has a default");
    assert_eq!((cluster.mode, cluster.instances, cluster.storage_nodes), (ClusterMode::SingleMaster, 3, 6));
    assert_eq!((cluster.secret_name.as_str(), cluster.database.as_str()), ("shop-admin", "app"));
}

#[test]
fn promotion_tiers_map_to_ordinals_and_default_to_one() {
    let cluster = shop("{promotionTiers: {shop-2: 0, shop-10: 15}}").expect("it is allowed");
    assert_eq!((cluster.tier(0), cluster.tier(2), cluster.tier(10)), (1, 0, 15));
}

#[test]
fn parameters_accept_quoted_and_unquoted_numbers() {
    let cluster = shop(r#"{parameters: {max_connections: 200, sql_mode: "ANSI"}}"#).expect("it is allowed");
    assert_eq!(cluster.parameters["max_connections"], "200");
    assert_eq!(cluster.parameters["sql_mode"], "ANSI");
}

#[test]
fn unquoted_float_or_boolean_names_the_parameter_and_asks_for_quotes() {
    for (name, value) in [("long_query_time", "0.5"), ("require_secure_transport", "true")] {
        let message = validation_errors(&format!("{{parameters: {{{name}: {value}}}}}"));
        let expected = format!("spec.parameters.{name}: the value must be quoted, as \"{value}\"");
        assert!(message.contains(&expected), "{message}");
    }
}

#[test]
fn invalid_name_gives_one_error() {
    let head = "apiVersion: borealis.dev/v1alpha1\nkind: AuroraCluster\nmetadata: {name: My_Shop}";
    let spec = "spec: {promotionTiers: {shop-1: 0}, endpoints: {reports: {instances: [shop-1]}}}";
    let errors = validate(&parse(&format!("{head}\n{spec}")).unwrap()).unwrap_err();
    assert_eq!(errors.iter().map(SpecError::to_string).collect::<Vec<_>>(), [rules::NAME]);
}

#[test]
fn error_names_its_field_once() {
    assert_eq!(
        validation_errors("{maintenance: {autoUpgrade: true}}"),
        "spec.maintenance.autoUpgrade requires maintenance.window"
    );
    assert_eq!(
        validation_errors("{endpoints: {a: {except: [], instances: []}}}"),
        "spec.endpoints: an endpoint may set instances or except, but not both"
    );
}

#[test]
fn zero_instances_are_rejected() {
    assert_eq!(validation_errors("{instances: 0}"), "spec.instances must be between 1 and 16");
}

#[test]
fn four_storage_nodes_are_rejected() {
    assert_eq!(validation_errors("{storage: {nodes: 4}}"), "spec.storage.nodes must be 3 or 6");
}

#[test]
fn tier_sixteen_is_rejected() {
    let message = validation_errors("{promotionTiers: {shop-1: 16}}");
    assert_eq!(message, "spec.promotionTiers values must be between 0 (promoted first) and 15");
}

#[test]
fn tiers_for_unknown_instances_are_rejected() {
    for name in ["other-1", "shop-16", "shop-01", "shop", "shop-", "shop-x"] {
        assert!(
            validation_errors(&format!("{{promotionTiers: {{{name}: 1}}}}"))
                .contains("must be instance names"),
            "{name}"
        );
    }
}

#[test]
fn tiers_are_rejected_in_multi_master_mode() {
    assert!(
        validation_errors("{mode: MultiMaster, promotionTiers: {shop-1: 1}}").contains("already a writer")
    );
}

#[test]
fn backup_requires_bucket_and_defaults_to_seven_days() {
    let of = |backup: &str| shop(&format!("{{backup: {backup}}}"));
    let days = |backup: &str| {
        of(backup).expect("it is allowed").backup.expect("there is one").retention.as_secs() / 86_400
    };
    assert_eq!(days("{store: {s3: {bucket: shop-backups}}}"), 7);
    assert_eq!(
        days("{store: {s3: {bucket: b.1, endpoint: 'http://store:80', prefix: eu/prod}}, retention: 365d}"),
        365
    );
    for (wrong, expected) in [
        ("{}", "spec.backup must set at least one of store, snapshots and volumeSnapshots"),
        ("{volumeSnapshots: {className: Fast}}", "volumeSnapshots.className must be"),
        ("{snapshots: {schedule: daily}}", "such as 0 3 * * *"),
        ("{snapshots: {schedule: 0 3 * * *, keep: 0}}", "keep must be between 1 and 100"),
        ("{store: {s3: {bucket: Shop}}}", "s3.bucket must be"),
        ("{store: {s3: {bucket: shop, endpoint: store:80}}}", "must start with https://"),
        ("{store: {s3: {bucket: shop, prefix: 'a b'}}}", "s3.prefix must contain"),
        ("{store: {s3: {bucket: shop}}, retention: 366d}", "1d to 365d"),
        ("{store: {s3: {bucket: shop}}, retention: 7}", "1d to 365d"),
        ("{store: {s3: {bucket: shop, secret: x}}}", "secret"),
    ] {
        let text = of(wrong).expect_err("it is wrong").iter().map(SpecError::to_string).collect::<String>();
        assert!(text.contains(expected), "{wrong}: {text}");
    }
}

#[test]
fn bootstrap_store_defaults_to_backup_bucket() {
    let recovers = |spec: &str| match shop(spec).expect("it is allowed").recovers {
        Some(RecoverySource::Store(recovery)) => recovery,
        other => panic!("{other:?}"),
    };
    let own = "backup: {store: {s3: {bucket: own}}}";
    let from = recovers(&format!("{{{own}, bootstrap: {{store: {{}}}}}}"));
    assert_eq!((from.cluster.as_str(), from.moment), ("shop", None));
    assert_eq!(from.s3.expect("it is the own one").bucket, "own");
    let other = "{cluster: old, time: '1970-01-01T00:00:01.5Z', s3: {bucket: other}}";
    let from = recovers(&format!("{{{own}, bootstrap: {{store: {other}}}}}"));
    assert_eq!((from.cluster.as_str(), from.moment), ("old", Some(1_500)));
    assert_eq!(from.s3.expect("it is named").bucket, "other");
    assert!(recovers("{bootstrap: {store: {}}}").s3.is_none());
    for wrong in
        ["{}", "{store: {}, pointInTime: {cluster: a}}", "{store: {volume: 7}}", "{store: {time: now}}"]
    {
        assert!(shop(&format!("{{bootstrap: {wrong}}}")).is_err(), "{wrong}");
    }
}

#[test]
fn volume_snapshot_bootstrap_and_backup_are_validated() {
    let cluster = shop("{bootstrap: {volumeSnapshot: shop-monday}, backup: {volumeSnapshots: {}}}")
        .expect("it is allowed");
    assert_eq!(cluster.recovers, Some(RecoverySource::Volume("shop-monday".to_owned())));
    assert!(cluster.effective_backtrack_window().is_some(), "snapshots are made of it");
    for wrong in ["{volumeSnapshot: Shop}", "{volumeSnapshot: shop, store: {}}"] {
        assert!(shop(&format!("{{bootstrap: {wrong}}}")).is_err(), "{wrong}");
    }
}

#[test]
fn explicit_parameters_override_realism() {
    let cluster =
        shop("{realism: {preset: Aurora}, parameters: {max_connections: 7}}").expect("it is allowed");
    assert_eq!(cluster.parameters["max_connections"], "7");
    assert_eq!(cluster.parameters["borealis_stale_endpoint_seconds"], "20");
}

#[test]
fn invalid_realism_is_rejected() {
    for (wrong, expected) in [
        ("{realism: {staleEndpointSeconds: 601}}", "0 and 600"),
        ("{realism: {replicaLagMilliseconds: 10001}}", "0 and 10000"),
        ("{realism: {maxFailoverSeconds: -1}}", "0 and 600"),
        ("{realism: {resumeSeconds: 61}}", "between 0 and 60"),
        ("{realism: {instanceClass: db.m5.large}}", "such as db.t4g.medium"),
        ("{mode: MultiMaster, realism: {preset: Aurora}}", "only instanceClass"),
        ("{mode: MultiMaster, parameters: {borealis_min_failover_seconds: 3}}", "only instanceClass"),
    ] {
        assert!(validation_errors(wrong).contains(expected), "{wrong}");
    }
    assert!(shop("{mode: MultiMaster, realism: {instanceClass: db.r6g.large}}").is_ok());
}

#[test]
fn all_errors_are_reported_together() {
    let message = validation_errors("{instances: 17, storage: {nodes: 5, size: 10Mib}, database: sys}");
    assert_eq!(message.lines().count(), 4, "{message}");
}

#[test]
fn sizes_need_a_unit() {
    for size in ["10", "0Gi", "010Gi", "1.5Gi", "-1Gi", "Gi", "1000000000Gi"] {
        assert!(
            validation_errors(&format!("{{storage: {{size: '{size}'}}}}")).contains("such as 10Gi"),
            "{size}"
        );
    }
}

#[test]
fn invalid_mode_error_lists_valid_modes() {
    let message = validation_errors("{mode: Multi}");
    assert!(message.contains("SingleMaster") && message.contains("MultiMaster"), "{message}");
}

#[test]
fn mode_change_and_volume_shrink_are_rejected() {
    let old = AuroraClusterSpec::default();
    let mut new = AuroraClusterSpec { mode: ClusterMode::MultiMaster, ..old.clone() };
    new.storage.size = "10G".to_owned();
    let errors = validate_change(&old, &new).expect_err("neither may change");
    assert_eq!(
        errors.iter().map(|e| e.field.as_str()).collect::<Vec<_>>(),
        ["spec.mode", "spec.storage.size"]
    );
    let mut larger = AuroraClusterSpec { instances: 1, ..old.clone() };
    larger.storage.size = "11G".to_owned();
    assert!(validate_change(&old, &larger).is_ok());
}

#[test]
fn archive_volume_can_grow_but_not_shrink() {
    let with_size = |size: &str| {
        let mut spec = AuroraClusterSpec { backtrack_window: Some("1h".to_owned()), ..Default::default() };
        spec.storage.archive_size = Some(size.to_owned());
        spec
    };
    assert!(validate_change(&with_size("20Gi"), &with_size("30Gi")).is_ok());
    assert!(validate_change(&with_size("20Gi"), &with_size("20G")).is_err());
}

#[test]
fn custom_endpoints_include_or_exclude_listed_instances() {
    let spec = "{endpoints: {some: {instances: [shop-1, shop-15]}, others: {except: [shop-1], onlyReaders: true}, all: {}, none: {instances: []}}}";
    let all = shop(spec).expect("it is allowed").endpoints;
    let leads = |name: &str| {
        let one = all.iter().find(|one| one.name == name).expect("there is one");
        [(0, true), (1, false), (2, false)].map(|(ordinal, writes)| one.includes(ordinal, writes))
    };
    assert_eq!(
        ["some", "others", "all", "none"].map(leads),
        [[false, true, false], [false, false, true], [true; 3], [false; 3]]
    );
    for (wrong, expected) in [
        ("{a: {instances: [shop-16]}}", "must be instance names"),
        ("{a: {except: [other-1]}}", "must be instance names"),
        ("{a: {except: [], instances: []}}", "not both"),
        ("{A: {}}", "lowercase letters"),
        ("{a: {readers: true}}", "spec.endpoints.a.readers: unknown field"),
        (&format!("{{{}: {{}}}}", "a".repeat(52)), "55 characters"),
    ] {
        assert!(validation_errors(&format!("{{endpoints: {wrong}}}")).contains(expected), "{wrong}");
    }
    assert!(
        validation_errors("{mode: MultiMaster, endpoints: {a: {onlyReaders: true}}}")
            .contains("every instance")
    );
}

#[test]
fn node_ports_must_be_distinct_and_name_endpoints() {
    let with_ports = |ports: &str| format!("service: {{type: NodePort, nodePorts: {{{ports}}}}}");
    let all = with_ports("shop-cluster: 30000, shop-cluster-ro: 30001, shop-15: 30002, shop-custom-a: 30003");
    assert_eq!(shop(&format!("{{{all}}}")).unwrap().service.node_ports["shop-15"], 30002);
    for (spec, message) in [
        ("service: {nodePorts: {shop-0: 30000}}".to_owned(), rules::NODE_PORT_TYPE),
        (with_ports("shop-0: 0"), rules::NODE_PORT_VALUES),
        (with_ports("shop-0: 30000, shop-1: 30000"), rules::NODE_PORT_DUPLICATES),
        (with_ports("shop-16: 30000"), rules::NODE_PORT_NAMES),
        (with_ports("other-cluster: 30000"), rules::NODE_PORT_NAMES),
        (format!("mode: MultiMaster, {}", with_ports("shop-cluster: 30000")), rules::NODE_PORT_NAMES),
    ] {
        assert_eq!(validation_errors(&format!("{{{spec}}}")), format!("spec.{message}"));
    }
}
