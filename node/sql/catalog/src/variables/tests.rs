use super::*;

fn variables() -> SessionVariables {
    let info = InstanceInfo { server_id: "shop-0".into(), auto_increment: (1, 1), ..InstanceInfo::default() };
    SessionVariables::new(&Arc::new(GlobalVariables::new(&info).expect("defaults")))
}

#[test]
fn invalid_assignments_fail_with_mysql_error_codes() {
    let mut all = variables();
    let set = |all: &mut SessionVariables, name: &str, value: &str| {
        all.set(VariableScope::Session, name, AssignedValue::Value(value.into())).map_err(|e| e.code)
    };
    assert_eq!(set(&mut all, "nonesuch", "1"), Err(1193));
    assert_eq!(set(&mut all, "version", "1"), Err(1238));
    assert_eq!(set(&mut all, "autocommit", "maybe"), Err(1231));
    assert_eq!(set(&mut all, "max_connections", "10"), Err(1229));
    assert_eq!(set(&mut all, "time_zone", "Mars/Olympus"), Err(1298));
}

#[test]
fn session_values_are_independent_and_default_resets_them() {
    let mut all = variables();
    all.set(VariableScope::Session, "transaction_isolation", AssignedValue::Value("read-committed".into()))
        .expect("set");
    assert_eq!(all.isolation(), IsolationLevel::ReadCommitted);
    assert_eq!(all.get_global("transaction_isolation").expect("global"), "REPEATABLE-READ".into());
    all.set(VariableScope::Session, "transaction_isolation", AssignedValue::Default).expect("default");
    assert_eq!(all.isolation(), IsolationLevel::RepeatableRead);
}

#[test]
fn set_global_does_not_affect_existing_sessions() {
    let mut all = variables();
    all.set(VariableScope::Global, "sql_mode", AssignedValue::Value("ANSI_QUOTES".into())).expect("set");
    assert!(all.is_strict());
    assert_eq!(SessionVariables::new(&all.globals).sql_mode(), SqlMode::ANSI_QUOTES);
    all.set(VariableScope::Session, "sql_mode", AssignedValue::Default).expect("default");
    assert_eq!((all.sql_mode(), all.is_strict()), (SqlMode::ANSI_QUOTES, false));
}

#[test]
fn sql_mode_is_validated_and_sorted() {
    let mut all = variables();
    all.set(VariableScope::Session, "sql_mode", AssignedValue::Value("STRICT_ALL_TABLES,ansi_quotes".into()))
        .expect("set");
    assert_eq!(all.get_string("sql_mode"), "ANSI_QUOTES,STRICT_ALL_TABLES");
    assert!(all.is_strict());
    assert!(all.set(VariableScope::Session, "sql_mode", AssignedValue::Value("WRONG".into())).is_err());
}

#[test]
fn charset_and_collation_variables_update_each_other() {
    let mut all = variables();
    let mut set = |name: &str, value: &str, partner: &str| {
        all.set(VariableScope::Session, name, AssignedValue::Value(value.into())).expect(name);
        all.get(partner).expect(partner)
    };
    assert_eq!(set("character_set_server", "latin1", "collation_server"), "latin1_swedish_ci".into());
    assert_eq!(set("collation_connection", "utf8mb3_bin", "character_set_connection"), "utf8mb3".into());
}

#[test]
fn unsupported_values_leave_the_variable_unchanged() {
    let mut all = variables();
    let mut set = |value: &str| {
        let set = all.set(VariableScope::Session, "completion_type", AssignedValue::Value(value.into()));
        set.map_err(|error| error.code)
    };
    assert_eq!([set("NO_CHAIN"), set("CHAIN")], [Ok(None), Err(1235)]);
}

#[test]
fn unnamed_flags_are_unchanged() {
    let mut all = variables();
    let mut set = |value: &str| {
        let set = all.set(VariableScope::Session, "optimizer_switch", AssignedValue::Value(value.into()));
        let shown = all.get("optimizer_switch").expect("known").text().into_owned();
        set.map(|_| shown.matches("=off").count()).map_err(|error| error.code)
    };
    let off = set("").expect("nothing changes");
    assert_eq!(
        [set("mrr=off,MRR_cost_based=OFF"), set("mrr=default"), set("default")],
        [Ok(off + 2), Ok(off + 1), Ok(off)]
    );
    assert_eq!([set("mrr=maybe"), set("nonesuch=on")], [Err(1231), Err(1231)]);
}

#[test]
fn set_names_sets_all_connection_charsets() {
    let mut all = variables();
    all.set_names(Some("utf8"), None, true).expect("names");
    assert_eq!(all.get("collation_connection").expect("known"), "utf8mb3_general_ci".into());
    assert_eq!(all.set_names(Some("klingon"), None, true).map_err(|e| e.code), Err(1115));
}

fn started_with(multi_master: bool, parameters: &[(&str, &str)]) -> Arc<GlobalVariables> {
    let parameters = parameters.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let auto_increment = if multi_master { (16, 3) } else { (1, 1) };
    let info = InstanceInfo { multi_master, auto_increment, parameters, ..InstanceInfo::default() };
    Arc::new(GlobalVariables::new(&info).expect("the instance starts"))
}

/// A valid value that differs from the default, if the variable has one.
fn non_default_value(variable: &VariableDef) -> Option<String> {
    let first_flag = variable.default.split('=').next().unwrap_or_default();
    let mut candidates: Vec<String> = match &variable.kind {
        VariableType::Enum(choices) | VariableType::Set(choices) => {
            choices.iter().map(|&choice| choice.into()).collect()
        }
        VariableType::Int(low, high) | VariableType::Signed(low, high) => {
            vec![high.to_string(), low.to_string()]
        }
        VariableType::Flags => vec![format!("{first_flag}=on"), format!("{first_flag}=off")],
        _ => Vec::new(),
    };
    candidates.extend(["0", "1", "latin1", "latin1_bin"].map(String::from));
    let default = validate_value(variable, &variable.default.into()).expect("a valid default");
    candidates
        .into_iter()
        .find(|text| validate_value(variable, &text.as_str().into()).is_ok_and(|it| it != default))
}

#[test]
fn ineffective_values_are_reported_by_set_and_parameters() {
    let globals = started_with(false, &[]);
    let mut session = SessionVariables::new(&globals);
    let mut checked = 0;
    for variable in globals.definitions().filter(|it| it.with_alias_resolved(|meant| meant.name == it.name)) {
        let (name, effect) = (variable.name, variable.effect);
        if matches!(
            effect,
            VariableAssignmentEffect::Applied
                | VariableAssignmentEffect::AtStartup
                | VariableAssignmentEffect::PermissionOnly
        ) {
            continue;
        }
        let Some(value) = non_default_value(variable) else { continue };
        let before = globals.value(name);
        let scope = if variable.scopes == VariableScopes::Session {
            VariableScope::Session
        } else {
            VariableScope::Global
        };
        match session.set(scope, name, AssignedValue::Value(value.as_str().into())) {
            Ok(warning) => {
                assert!(
                    matches!(
                        effect,
                        VariableAssignmentEffect::StoredOnly | VariableAssignmentEffect::Ignored
                    ),
                    "{name}"
                );
                assert_eq!(warning.map(|warning| warning.code), Some(NO_EFFECT_WARNING), "{name}");
            }
            Err(error) => assert!(matches!(error.code, 1235 | 1238), "{name}: {error}"),
        }
        globals.set_parameter(name, Some(&value)).expect(name);
        let is_reported = globals.ineffective_parameters().contains_key(name);
        assert!(if name == "log_bin" { globals.requests_binary_log() } else { is_reported }, "{name}");
        if effect != VariableAssignmentEffect::StoredOnly {
            assert_eq!([globals.value(name), session.value(name)], [before.clone(), before], "{name}");
        }
        globals.set_parameter(name, None).expect(name);
        checked += 1;
    }
    assert!(checked > 500, "{checked}");
    assert_eq!(globals.ineffective_parameters(), BTreeMap::new());
}

#[test]
fn parameters_report_effective_values() {
    let globals = started_with(
        false,
        &[
            ("collation_server", "latin1_bin"),
            ("character_set_server", "latin1"),
            ("large_pages", "ON"),
            ("lower_case_table_names", "2"),
            ("skip_name_resolve", "ON"),
            ("sql_mode", "PAD_CHAR_TO_FULL_LENGTH,ANSI_QUOTES"),
        ],
    );
    let shown = ["collation_server", "large_pages", "lower_case_table_names", "sql_mode"]
        .map(|name| globals.value(name).text().into_owned());
    assert_eq!(shown, ["latin1_bin", "0", "0", "ANSI_QUOTES"]);
    let reported = globals.ineffective_parameters();
    assert_eq!(reported.keys().collect::<Vec<_>>(), ["large_pages", "lower_case_table_names", "sql_mode"]);
    assert!(reported["large_pages"].ends_with("The value in force is 'OFF'"), "{reported:?}");
    let globals = started_with(false, &[("character_set_server", "latin1")]);
    assert_eq!(globals.value("collation_server"), "latin1_swedish_ci".into());
}

#[test]
fn options_of_innodb_and_the_binary_log_never_stop_a_start() {
    let parameters = [
        ("aurora_parallel_query", "1"),
        ("aws_default_s3_role", "arn:aws:iam::123456789012:role/load"),
        ("binlog_format", "MIXED"),
        ("default_authentication_plugin", "sha256_password"),
        ("enforce-gtid-consistency", "true"),
        ("gtid-mode", "sometimes"),
        ("innodb_buffer_pool_size", "{DBInstanceClassMemory*3/4}"),
        ("innodb_doublewrite", "0"),
        ("log_bin_index", "mysql-bin.index"),
        ("server_audit_events", "CONNECT,QUERY"),
    ];
    let reported = started_with(false, &parameters).ineffective_parameters();
    assert_eq!(reported.keys().collect::<Vec<_>>(), parameters.map(|(name, _)| name));
    let globals = started_with(false, &[]);
    let code = |name| globals.set_parameter(name, Some("soon")).map_err(|error| error.code);
    assert_eq!([code("innodb_lock_wait_timeout"), code("innodb_nonesuch")], [Err(1232), Err(1193)]);
}

#[test]
fn default_time_zone_is_a_parameter_but_not_a_variable() {
    let globals = started_with(false, &[("default-time-zone", "+09:00")]);
    assert_eq!(SessionVariables::new(&globals).zone(), SqlTimeZone::Fixed(9 * 3600));
    assert_eq!(globals.get("default_time_zone").map_err(|error| error.code), Err(1193));
    globals.set_parameter("default-time-zone", None).expect("removed");
    assert_eq!(globals.value("time_zone"), "SYSTEM".into());
}

#[test]
fn multi_master_has_two_auto_increment_steps_and_accepts_serializable() {
    let parameters = [("auto_increment_offset", "1"), ("transaction_isolation", "SERIALIZABLE")];
    let globals = started_with(true, &parameters);
    assert_eq!(globals.ineffective_parameters().len(), 1);
    let mut session = SessionVariables::new(&globals);
    assert_eq!((session.auto_increment(), session.isolation()), ((1, 3), IsolationLevel::Serializable));
    assert!(!session.is_auto_increment_step_assigned());
    let step = |value| AssignedValue::Value(Value::Int(value));
    for scope in [VariableScope::Session, VariableScope::Global] {
        let mut set = |to| {
            let result = session.set(scope, "auto_increment_increment", to).map_err(|error| error.code);
            let affected =
                if scope == VariableScope::Global { &SessionVariables::new(&globals) } else { &session };
            result.map(|warning| {
                (warning, affected.auto_increment().0, affected.is_auto_increment_step_assigned())
            })
        };
        assert_eq!(set(step(16)), Ok((None, 16, true)));
        assert_eq!(set(step(5)), Err(1235));
        assert_eq!(set(step(1)), Ok((None, 1, true)));
        assert_eq!(set(AssignedValue::Default), Ok((None, 1, false)));
    }
    for (parameter, step, is_assigned) in
        [(Some("16"), 16, true), (Some("5"), 1, false), (Some("1"), 1, true), (None, 1, false)]
    {
        globals.set_parameter("auto_increment_increment", parameter).expect("accepted");
        let session = SessionVariables::new(&globals);
        assert_eq!(
            (session.auto_increment().0, session.is_auto_increment_step_assigned()),
            (step, is_assigned)
        );
    }
}

#[test]
fn cluster_row_locks_apply_only_in_multi_master_mode() {
    let parameters = [("borealis_row_locks", "cluster")];
    let (multi, single) = (started_with(true, &parameters), started_with(false, &parameters));
    assert!(multi.has_cluster_row_locks() && multi.ineffective_parameters().is_empty());
    assert!(!single.has_cluster_row_locks() && !started_with(true, &[]).has_cluster_row_locks());
    assert!(single.ineffective_parameters()["borealis_row_locks"].contains("single-master mode"));
}

#[test]
fn instance_raw_consistency_reads_locally() {
    let freshness =
        |parameters| SessionVariables::new(&started_with(true, parameters)).required_read_freshness(false);
    assert_eq!(freshness(&[]), ReadFreshness::Global);
    assert_eq!(freshness(&[("aurora_mm_session_consistency_level", "INSTANCE_RAW")]), ReadFreshness::Local);
}
