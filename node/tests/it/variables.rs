//! Every system variable that is marked as implemented must have an observable effect, and parameters without
//! an effect must be reported.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use mysql::prelude::Queryable;
use mysql::{ChangeUserOpts, Conn, LocalInfileHandler, OptsBuilder, Row};

use crate::harness::{
    DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, instance, poll, port_of, query_value, run,
};

const TABLE: &str = include_str!("../../sql/catalog/src/variables/table.txt");

/// `(variable, value, statements, result)`: the statements give the result in a session that has set the value, and another
/// result in a session that has not. A result is the first row of the last statement, or the code of the first error.
const SESSION_CASES: &[(&str, &str, &str, &str)] = &[
    (
        "auto_increment_increment",
        "5",
        "TRUNCATE ids; INSERT INTO ids VALUES (), (); SELECT MAX(id) FROM ids",
        "6",
    ),
    (
        "auto_increment_offset",
        "3",
        "SET auto_increment_increment = 5; TRUNCATE ids; INSERT INTO ids VALUES (); SELECT id FROM ids",
        "3",
    ),
    ("autocommit", "0", "TRUNCATE ids; INSERT INTO ids VALUES (); ROLLBACK; SELECT COUNT(*) FROM ids", "0"),
    (
        "block_encryption_mode",
        "'aes-256-ecb'",
        "SELECT AES_DECRYPT(AES_ENCRYPT('a', 'k'), 'k') = 'a', AES_ENCRYPT('a', 'k') = @aes_128",
        "1,0",
    ),
    ("character_set_client", "latin1", "SELECT CHAR_LENGTH('é')", "2"),
    ("character_set_connection", "latin1", "SELECT CHARSET('a')", "latin1"),
    ("character_set_database", "latin1", "SET CHARACTER SET utf8mb4; SELECT CHARSET('a')", "latin1"),
    ("character_set_results", "latin1", "SELECT '中'", "?"),
    ("character_set_server", "latin1", NEW_DATABASE, "latin1_swedish_ci"),
    ("collation_connection", "utf8mb4_bin", "SELECT 'a' = 'A'", "0"),
    ("collation_database", "utf8mb4_bin", "SET CHARACTER SET utf8mb4; SELECT 'a' = 'A'", "0"),
    ("collation_server", "utf8mb4_bin", NEW_DATABASE, "utf8mb4_bin"),
    (
        "cte_max_recursion_depth",
        "2",
        "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5) SELECT COUNT(*) FROM n",
        "3636",
    ),
    ("default_week_format", "3", "SELECT WEEK('2021-01-01')", "53"),
    ("div_precision_increment", "1", "SELECT 1 / 3", "0.3"),
    (
        "innodb_ft_enable_stopword",
        "0",
        "DROP TABLE IF EXISTS page; CREATE TABLE page (body TEXT, FULLTEXT (body)); INSERT INTO page VALUES ('about'); \
         SELECT COUNT(*) FROM page WHERE MATCH (body) AGAINST ('about')",
        "1",
    ),
    ("foreign_key_checks", "0", "INSERT INTO child VALUES (99); SELECT ROW_COUNT()", "1"),
    ("group_concat_max_len", "4", "SELECT GROUP_CONCAT('abcdef')", "abcd"),
    ("last_insert_id", "7", "SELECT LAST_INSERT_ID()", "7"),
    ("lc_time_names", "'de_DE'", "SELECT MONTHNAME('2021-01-01')", "Januar"),
    ("max_error_count", "0", "DO 1 / 0; SHOW WARNINGS", "no row"),
    ("max_execution_time", "1", "SELECT SLEEP(0.2) FROM t", "3024"),
    ("max_join_size", "1", "SELECT COUNT(*) FROM t a, t b", "1104"),
    ("max_sp_recursion_depth", "1", "CALL recurse(1); SELECT 'done'", "done"),
    ("profiling", "1", "DO 1; SELECT COUNT(*) > 0 FROM information_schema.profiling", "1"),
    ("profiling_history_size", "0", "SET profiling = 1; DO 1; SHOW PROFILES", "no row"),
    (
        "sql_generate_invisible_primary_key",
        "1",
        "DROP TABLE IF EXISTS heap; CREATE TABLE heap SELECT 5 AS a; SELECT my_row_id FROM heap",
        "1",
    ),
    ("pseudo_thread_id", "999999", "SELECT CONNECTION_ID()", "999999"),
    ("rand_seed1", "10000000", "SET rand_seed2 = 1000000; SELECT ROUND(RAND(), 6)", "0.028871"),
    ("rand_seed2", "1000000", "SET rand_seed1 = 10000000; SELECT ROUND(RAND(), 6)", "0.028871"),
    ("sql_mode", "'PIPES_AS_CONCAT'", "SELECT 1 || 2", "12"),
    ("sql_notes", "0", "DROP TABLE IF EXISTS missing; SELECT @@warning_count", "0"),
    ("sql_quote_show_create", "0", "SHOW CREATE DATABASE app", "app,CREATE DATABASE app /*!40100"),
    ("sql_require_primary_key", "1", "DROP TABLE IF EXISTS heap; CREATE TABLE heap (a INT)", "3750"),
    ("sql_safe_updates", "1", "UPDATE t SET n = n", "1175"),
    ("sql_select_limit", "0", "SELECT 1 FROM t", "no row"),
    ("time_zone", "'+09:00'", "SELECT HOUR(FROM_UNIXTIME(0))", "9"),
    ("timestamp", "86400", "SELECT UNIX_TIMESTAMP()", "86400"),
    ("transaction_read_only", "1", "UPDATE t SET n = n", "1792"),
];

/// `(variable, two values, statements)`: the statements give different results with the two values.
const TWO_VALUE_CASES: &[(&str, [&str; 2], &str)] = &[
    (
        "sql_big_selects",
        ["0", "1"],
        "SET max_join_size = 1, sql_big_selects = @@sql_big_selects; SELECT COUNT(*) FROM t a, t b",
    ),
    ("print_identified_with_as_hex", ["0", "1"], "SHOW CREATE USER printed"),
];

const NEW_DATABASE: &str = "DROP DATABASE IF EXISTS other; CREATE DATABASE other; \
    SELECT default_collation_name FROM information_schema.schemata WHERE schema_name = 'other'";

const LOG_TESTS: &str = include_str!("binary_log.rs");
const PARAMETER_TESTS: &str = include_str!("../../sql/executor/src/tests/compatibility/parameters.rs");

type Scenario = fn(&PlaygroundFixture);

/// Variables whose effect cannot be shown with statements in a single session.
const SCENARIOS: &[(&[&str], Scenario)] = &[
    (&["innodb_lock_wait_timeout", "lock_wait_timeout"], lock_waits_time_out),
    (&["transaction_isolation", "innodb_snapshot_isolation"], isolation_changes),
    (&["transaction_isolation"], isolation_level_is_reported),
    (
        &["wait_timeout", "connect_timeout", "net_read_timeout", "net_write_timeout"],
        silent_clients_are_dropped,
    ),
    (&["max_connections", "require_secure_transport", "local_infile"], clients_are_refused),
    (&["general_log", "slow_query_log", "long_query_time", "log_output"], queries_are_logged),
    (&["event_scheduler", "server_id"], events_run),
    (&["borealis_max_transaction_bytes"], transactions_are_limited),
    (&["aurora_read_replica_read_committed"], replicas_can_ignore_read_committed),
    (&["max_prepared_stmt_count"], prepared_statements_are_limited),
    (&["init_connect"], connections_are_initialized),
    (
        &["session_track_schema", "session_track_state_change", "session_track_system_variables"],
        session_changes_are_reported,
    ),
    (&["character_set_results"], results_keep_their_own_bytes),
    (
        &[
            "aurora_replica_read_consistency",
            "aurora_fwd_writer_max_connections_pct",
            "aurora_fwd_writer_idle_timeout",
        ],
        writes_are_forwarded,
    ),
];

/// Variables that need a failover, a lost vote or another cluster, each with the file and name of the test
/// that covers it.
const IN_OTHER_TESTS: &[(&[&str], &str, &str)] = &[
    (
        &["lower_case_table_names"],
        include_str!("name_case.rs"),
        "names_ignore_case_on_a_volume_that_was_created_so",
    ),
    (
        &[
            "borealis_min_failover_seconds",
            "borealis_max_failover_seconds",
            "borealis_replica_lag_milliseconds",
        ],
        include_str!("realism.rs"),
        "failover_time_replica_lag_and_limits_can_be_changed_at_runtime",
    ),
    (
        &["borealis_stale_endpoint_seconds"],
        include_str!("realism.rs"),
        "pool_stays_on_old_writer_while_the_endpoint_is_stale",
    ),
    (
        &["borealis_autocommit_retries"],
        include_str!("../../sql/executor/src/tests/concurrency/transactions.rs"),
        "commit_conflict_is_retried_only_for_autocommit_statements",
    ),
    (
        &["aurora_mm_session_consistency_level"],
        include_str!("../../sql/catalog/src/variables/tests.rs"),
        "instance_raw_consistency_reads_locally",
    ),
    (
        &["borealis_local_write_forwarding"],
        include_str!("forwarding.rs"),
        "replica_forwards_writes_when_enabled",
    ),
    (&["borealis_row_locks"], include_str!("row_locks.rs"), "row_locks_make_sessions_on_other_writers_wait"),
    (
        &["max_allowed_packet"],
        include_str!("../../sql/executor/src/tests/robustness/limits.rs"),
        "function_result_limit_follows_max_allowed_packet",
    ),
    (&["sql_log_bin"], LOG_TESTS, "only_commits_are_logged_and_positions_survive_a_failover"),
    (&["log_bin_trust_function_creators"], LOG_TESTS, "log_brings_mysqls_restrictions"),
    (
        &["innodb_strict_mode"],
        include_str!("../../sql/executor/src/tests/ddl/innodb_limits.rs"),
        "table_beyond_the_record_size_needs_innodb_strict_mode_off_and_stays_usable",
    ),
    (&["binlog_row_metadata", "gtid_mode", "max_binlog_size"], LOG_TESTS, "settings_change_files_and_events"),
    (&["borealis_binlog_max_bytes"], LOG_TESTS, "stalled_reader_holds_back_neither_writes_nor_retention"),
    (
        &["borealis_binlog_retention_hours"],
        include_str!("../../sql/executor/src/binary_log/agent.rs"),
        "files_are_purged_after_the_retention_period",
    ),
    (
        &["borealis_engine_version", "restrict_fk_on_non_standard_key"],
        include_str!("../../sql/executor/src/tests/compatibility/engine_version.rs"),
        "foreign_keys_need_a_unique_key",
    ),
    (&["authentication_policy"], PARAMETER_TESTS, "authentication_policy_rejects_other_plugins"),
    (
        &["default_authentication_plugin"],
        PARAMETER_TESTS,
        "new_accounts_get_the_default_authentication_plugin",
    ),
    (&["explicit_defaults_for_timestamp"], PARAMETER_TESTS, "null_in_a_timestamp_column_is_the_current_time"),
    (&["ngram_token_size"], PARAMETER_TESTS, "ngram_token_size_sets_the_length_of_tokens"),
    (
        &["innodb_ft_min_token_size", "innodb_ft_max_token_size"],
        PARAMETER_TESTS,
        "fulltext_index_keeps_its_token_sizes_until_it_is_rebuilt",
    ),
    (
        &["character_set_client_handshake"],
        PARAMETER_TESTS,
        "server_character_set_replaces_the_clients_without_the_handshake",
    ),
    (
        &["borealis_allow_set_global", "borealis_aurora_failures"],
        include_str!("fault_rules.rs"),
        "rules_reach_replicas_and_survive_a_failover",
    ),
    (
        &["borealis_application_tests"],
        include_str!("fault_test.rs"),
        "running_cluster_needs_its_consent_and_the_privilege",
    ),
    (
        &["replica_max_allowed_packet", "replica_type_conversions"],
        include_str!("replication.rs"),
        "variables_limit_the_size_of_events_and_allow_other_types",
    ),
    (
        &["borealis_reader"],
        include_str!("playground_run/isolation.rs"),
        "fresh_reader_sees_every_commit_and_can_be_held",
    ),
    (
        &["borealis_temporary_cluster"],
        include_str!("playground_run/isolation.rs"),
        "owner_of_a_database_isolates_its_tests_and_no_others",
    ),
    (&["innodb_buffer_pool_size"], include_str!("large_tables.rs"), "buffer_pool_size_limits_the_cache"),
    (
        &["innodb_rollback_on_timeout"],
        include_str!("variables.rs"),
        "lock_wait_timeout_can_roll_back_the_transaction",
    ),
    (&["performance_schema"], include_str!("variables.rs"), "parameters_without_effect_are_reported"),
];

/// Returns the first row of the last statement, or the code of the first error.
pub(crate) fn result(connection: &mut Conn, statements: &str) -> String {
    let mut row = None;
    for statement in statements.split("; ") {
        match connection.query::<Row, _>(statement) {
            Ok(rows) => row = rows.into_iter().next(),
            Err(mysql::Error::MySqlError(error)) => return error.code.to_string(),
            Err(error) => panic!("{statement}: {error}"),
        }
    }
    let cell = |cell: mysql::Value| match cell {
        mysql::Value::Bytes(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        _ => "NULL".to_owned(),
    };
    row.map_or("no row".to_owned(), |row| row.unwrap().into_iter().map(cell).collect::<Vec<_>>().join(","))
}

#[test]
fn every_implemented_variable_has_an_observable_effect() {
    let acting = TABLE.lines().filter_map(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [name, _, "acts" | "startup", ..] if name != "#" => Some(name),
        _ => None,
    });
    let shown = (SESSION_CASES.iter().map(|it| it.0))
        .chain(TWO_VALUE_CASES.iter().map(|it| it.0))
        .chain(SCENARIOS.iter().flat_map(|it| it.0).copied())
        .chain(IN_OTHER_TESTS.iter().flat_map(|it| it.0).copied());
    let (acting, shown): (BTreeSet<_>, BTreeSet<_>) = (acting.collect(), shown.collect());
    let unmatched: Vec<_> = acting.symmetric_difference(&shown).collect();
    assert!(
        unmatched.is_empty(),
        "these act without a demonstration, or have one and do not act: {unmatched:?}"
    );
    for (_, file, test) in IN_OTHER_TESTS {
        assert!(
            file.replace("\n    ", "\n").contains(&format!("#[test]\nfn {test}()")),
            "there is no test {test}"
        );
    }

    let cluster = PlaygroundFixture::up(&TestManifest { instances: 2, ..TestManifest::small() }, &[]);
    let mut admin = cluster.connect("cluster");
    for statement in [
        "CREATE TABLE t (id INT PRIMARY KEY, n INT)",
        "INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)",
        "CREATE TABLE ids (id INT AUTO_INCREMENT PRIMARY KEY)",
        "CREATE TABLE child (parent INT, FOREIGN KEY (parent) REFERENCES t (id))",
        "CREATE PROCEDURE recurse(n INT) IF n > 0 THEN CALL recurse(n - 1); END IF",
        "CREATE USER printed IDENTIFIED BY 'secret'",
    ] {
        run(&mut admin, statement);
    }
    let address = cluster.address("cluster").init(vec!["SET @aes_128 = AES_ENCRYPT('a', 'k')"]);
    let with = |name: &str, value: &str, statements: &str| {
        let mut session = Conn::new(address.clone()).expect("a session");
        run(&mut session, &format!("SET {name} = {value}"));
        assert_eq!(session.warnings(), 0, "{name}");
        result(&mut session, statements)
    };
    let mut wrong = Vec::new();
    for (name, value, statements, expected) in SESSION_CASES {
        let (before, after) = (with(name, "DEFAULT", statements), with(name, value, statements));
        if before == after || !after.starts_with(expected) {
            wrong.push(format!("{name}: {before} by default, {after} with {value}"));
        }
    }
    for (name, [one, other], statements) in TWO_VALUE_CASES {
        if with(name, one, statements) == with(name, other, statements) {
            wrong.push(format!("{name}: the same with {one} and {other}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    SCENARIOS.iter().for_each(|(_, scenario)| scenario(&cluster));
}

/// The default lock timeouts are longer than the test connections' read timeout, so they would fail this
/// test.
fn lock_waits_time_out(cluster: &PlaygroundFixture) {
    let (mut holder, mut waiter) = (cluster.connect("cluster"), cluster.connect("cluster"));
    run(&mut holder, "BEGIN; UPDATE t SET n = 1 WHERE id = 1");
    assert_eq!(
        result(&mut waiter, "SET innodb_lock_wait_timeout = 1; UPDATE t SET n = 2 WHERE id = 1"),
        "1205"
    );
    assert_eq!(result(&mut waiter, "SET lock_wait_timeout = 1; LOCK TABLES t WRITE"), "1205");
    run(&mut holder, "ROLLBACK");
}

/// `INNODB_TRX` shows the level at which each transaction runs.
fn isolation_level_is_reported(cluster: &PlaygroundFixture) {
    let mut session = cluster.connect("cluster");
    for level in ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
        let statements = format!(
            "SET TRANSACTION ISOLATION LEVEL {level}; BEGIN; SELECT n FROM t WHERE id = 1 FOR UPDATE; \
             SELECT trx_isolation_level FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id = CONNECTION_ID()"
        );
        assert_eq!(result(&mut session, &statements), level);
        run(&mut session, "ROLLBACK");
    }
}

fn isolation_changes(cluster: &PlaygroundFixture) {
    let mut other = cluster.connect("cluster");
    let mut after_a_commit = |setting: &str, statements: &str| {
        let mut session = cluster.connect("cluster");
        run(&mut other, "UPDATE t SET n = 0");
        assert_eq!(result(&mut session, &format!("SET {setting}; BEGIN; SELECT n FROM t WHERE id = 1")), "0");
        run(&mut other, "UPDATE t SET n = 1");
        result(&mut session, statements)
    };
    let (read, write) = ("SELECT n FROM t WHERE id = 1", "UPDATE t SET n = 2 WHERE id = 1; ROLLBACK");
    assert_eq!(after_a_commit("transaction_isolation = DEFAULT", read), "0");
    assert_eq!(after_a_commit("transaction_isolation = 'READ-COMMITTED'", read), "1");
    assert_eq!(after_a_commit("innodb_snapshot_isolation = 0", write), "no row");
    assert_eq!(after_a_commit("innodb_snapshot_isolation = 1", write), "1213");
}

/// Waits for a session to end, for less time than any of the default timeouts.
fn wait_until_session_ends(admin: &mut Conn, id: u32, variable: &str) {
    let open = format!("SELECT COUNT(*) FROM information_schema.processlist WHERE id = {id}");
    poll(Duration::from_secs(25), || (query_value(admin, &open) == 0).then_some(())).expect(variable);
}

fn silent_clients_are_dropped(cluster: &PlaygroundFixture) {
    let mut admin = cluster.connect("cluster");
    let mut idle = cluster.connect("cluster");
    run(&mut idle, "SET wait_timeout = 1");

    let mut stalled = cluster.connect("cluster");
    let stalled_id = stalled.connection_id();
    let rows = "SET net_write_timeout = 1; SELECT SPACE(500000) FROM t a, t b, t c, t d, t e";
    let mut unread = stalled.query_iter(rows).expect("the SET is answered");

    let mut loader = cluster.connect("cluster");
    let (loader_id, mut watcher) = (loader.connection_id(), cluster.connect("cluster"));
    loader.set_local_infile_handler(Some(LocalInfileHandler::new(move |_, file| {
        wait_until_session_ends(&mut watcher, loader_id, "net_read_timeout");
        file.write_all(b"9\n")
    })));
    run(&mut loader, "SET net_read_timeout = 1");
    assert!(loader.query_drop("LOAD DATA LOCAL INFILE 'rows' INTO TABLE ids").is_err());

    wait_until_session_ends(&mut admin, idle.connection_id(), "wait_timeout");
    wait_until_session_ends(&mut admin, stalled_id, "net_write_timeout");
    unread.iter();
    assert!(unread.iter().expect("the SELECT has begun").any(|row| row.is_err()));

    run(&mut admin, "SET GLOBAL connect_timeout = 2");
    let port = port_of(&instance(&cluster.status(), &cluster.writer())["port"]);
    let (mut idle_socket, begin) =
        (TcpStream::connect(("127.0.0.1", port)).expect("connected"), Instant::now());
    idle_socket.set_read_timeout(Some(DEFAULT_TIMEOUT)).expect("a timeout");
    idle_socket.read_to_end(&mut Vec::new()).expect("the server closes it");
    assert!(begin.elapsed() < Duration::from_secs(10), "the default is 10 s: {:?}", begin.elapsed());
    run(&mut admin, "SET GLOBAL connect_timeout = DEFAULT");
}

fn clients_are_refused(cluster: &PlaygroundFixture) {
    let (mut admin, address) = (cluster.connect("cluster"), cluster.address("cluster"));
    let mut refusal = |name: &str, value: &str, attempt: &dyn Fn(OptsBuilder) -> mysql::Result<()>| {
        attempt(address.clone()).expect(name);
        run(&mut admin, &format!("SET GLOBAL {name} = {value}"));
        let refused = attempt(address.clone());
        run(&mut admin, &format!("SET GLOBAL {name} = DEFAULT"));
        refused
    };
    let three = |address: OptsBuilder| {
        (0..3).map(|_| Conn::new(address.clone())).collect::<Result<Vec<_>, _>>().map(drop)
    };
    assert!(refusal("max_connections", "1", &three).is_err());
    assert_eq!(error_code(&refusal("require_secure_transport", "ON", &three)), Some(3159));
    let load = |address: OptsBuilder| {
        let handler = LocalInfileHandler::new(|_, file| file.write_all(b"9\n"));
        Conn::new(address.local_infile_handler(Some(handler)))?
            .query_drop("LOAD DATA LOCAL INFILE 'rows' INTO TABLE ids")
    };
    assert_eq!(error_code(&refusal("local_infile", "OFF", &load)), Some(3948));
}

fn queries_are_logged(cluster: &PlaygroundFixture) {
    let mut admin = cluster.connect("cluster");
    let mut logged = |marker: u32, settings: &str| {
        assert_eq!(result(&mut admin, &format!("SET {settings}; DO {marker}")), "no row");
        let count =
            |table, column| format!("(SELECT COUNT(*) FROM mysql.{table} WHERE {column} = 'DO {marker}')");
        result(
            &mut admin,
            &format!("SELECT {}, {}", count("general_log", "argument"), count("slow_log", "sql_text")),
        )
    };
    assert_eq!(logged(1, "GLOBAL general_log = ON"), "0,0");
    assert_eq!(logged(2, "GLOBAL log_output = 'TABLE'"), "1,0");
    assert_eq!(logged(3, "GLOBAL general_log = OFF, GLOBAL slow_query_log = ON"), "0,0");
    assert_eq!(logged(4, "long_query_time = 0"), "0,1");
    assert_eq!(logged(5, "GLOBAL slow_query_log = OFF"), "0,0");
}

fn events_run(cluster: &PlaygroundFixture) {
    let mut admin = cluster.connect("cluster");
    run(&mut admin, "SET GLOBAL event_scheduler = OFF, GLOBAL server_id = 77; TRUNCATE ids");
    run(&mut admin, "CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ids VALUES ()");
    assert_eq!(query_value(&mut admin, "SELECT originator FROM information_schema.events"), 77);
    assert_eq!(result(&mut admin, "DO SLEEP(1.5); SELECT COUNT(*) FROM ids"), "0");
    run(&mut admin, "SET GLOBAL event_scheduler = ON");
    poll(DEFAULT_TIMEOUT, || (query_value(&mut admin, "SELECT COUNT(*) FROM ids") > 0).then_some(()))
        .expect("it runs");
    run(&mut admin, "DROP EVENT tick");
}

fn prepared_statements_are_limited(cluster: &PlaygroundFixture) {
    const COUNT: &str = "SELECT VARIABLE_VALUE FROM performance_schema.global_status WHERE VARIABLE_NAME = 'Prepared_stmt_count'";
    let mut admin = cluster.connect(&cluster.writer());
    let wait_for_count = |admin: &mut Conn, count: &str| {
        poll(DEFAULT_TIMEOUT, || (result(admin, COUNT) == count).then_some(())).expect("the count changes");
    };
    run(&mut admin, "SET GLOBAL max_prepared_stmt_count = 2");
    for ending in ["close", "reset", "change user", "disconnect", "kill"] {
        wait_for_count(&mut admin, "0");
        let mut client = cluster.connect(&cluster.writer());
        let statement = client.prep("DO 1").expect("there is room");
        run(&mut client, "PREPARE s FROM 'DO 2'; PREPARE s FROM 'DO 3'");
        assert_eq!(error_code(&admin.prep("DO 4").map(drop)), Some(1461), "{ending}");
        assert_eq!(result(&mut admin, "PREPARE s FROM 'DO 5'"), "1461");
        match ending {
            "close" => client.close(statement).and_then(|()| client.query_drop("DEALLOCATE PREPARE s")),
            "reset" => client.reset(),
            "change user" => client.change_user(ChangeUserOpts::default()),
            "kill" => admin.query_drop(format!("KILL {}", client.connection_id())),
            _ => continue,
        }
        .expect(ending);
        wait_for_count(&mut admin, "0");
    }
    run(&mut admin, "SET GLOBAL max_prepared_stmt_count = DEFAULT");
}

fn transactions_are_limited(cluster: &PlaygroundFixture) {
    let mut admin = cluster.connect("cluster");
    let insert = "BEGIN; INSERT INTO texts VALUES (SPACE(2000000)); ROLLBACK";
    run(&mut admin, "CREATE TABLE texts (body LONGTEXT)");
    assert_eq!(result(&mut admin, insert), "no row");
    run(&mut admin, "SET GLOBAL borealis_max_transaction_bytes = 1048576");
    assert_eq!(result(&mut admin, insert), "1197");
}

fn replicas_can_ignore_read_committed(cluster: &PlaygroundFixture) {
    let mut writer = cluster.connect("cluster");
    for (setting, expected) in [("OFF", "0"), ("ON", "1")] {
        let mut reader = cluster.connect(&cluster.replica());
        run(&mut writer, "UPDATE t SET n = 0");
        run(&mut reader, &format!("SET aurora_read_replica_read_committed = {setting}"));
        run(
            &mut reader,
            "SET transaction_isolation = 'READ-COMMITTED', aurora_replica_read_consistency = GLOBAL",
        );
        assert_eq!(result(&mut reader, "BEGIN; SELECT n FROM t WHERE id = 1"), "0");
        run(&mut writer, "UPDATE t SET n = 1");
        assert_eq!(result(&mut reader, "SELECT n FROM t WHERE id = 1"), expected, "{setting}");
    }
}

/// `init_connect` runs once for a connection: not again on the writer for a forwarded statement, and not for
/// COM_CHANGE_USER.
fn connections_are_initialized(cluster: &PlaygroundFixture) {
    let (mut admin, replica) = (cluster.connect("cluster"), cluster.replica());
    run(&mut admin, "CREATE USER greeted IDENTIFIED WITH mysql_native_password BY 'secret'");
    run(&mut admin, "GRANT ALL ON app.* TO greeted; TRUNCATE ids");
    let mut replica_admin = cluster.connect(&replica);
    run(&mut replica_admin, "SET aurora_replica_read_consistency = GLOBAL; SELECT * FROM ids");
    let statements = "SET aurora_replica_read_consistency = SESSION, @greeted = 1; INSERT INTO ids VALUES ()";
    for instance in [&mut admin, &mut replica_admin] {
        run(instance, &format!("SET GLOBAL init_connect = '{statements}'"));
    }
    let address = cluster.address(&replica).user(Some("greeted")).pass(Some("secret"));
    let mut client = Conn::new(address.clone()).expect("a session");
    assert_eq!(result(&mut client, "UPDATE t SET n = 7; SELECT @greeted, COUNT(*) FROM ids"), "1,1");
    client.change_user(ChangeUserOpts::DEFAULT).expect("the same user logs in again");
    assert_eq!(result(&mut client, "SELECT @greeted"), "NULL");
    run(&mut replica_admin, "SET GLOBAL init_connect = 'SELECT missing'");
    assert_eq!(error_code(&Conn::new(address)), Some(1184));
    for mut instance in [admin, cluster.connect(&replica)] {
        run(&mut instance, "SET GLOBAL init_connect = DEFAULT");
    }
}

fn results_keep_their_own_bytes(cluster: &PlaygroundFixture) {
    let mut session = cluster.connect("cluster");
    run(
        &mut session,
        "CREATE TABLE letters (l CHAR(1) CHARSET latin1, u CHAR(1)); INSERT INTO letters VALUES ('é', 'é')",
    );
    for setting in ["NULL", "binary"] {
        run(&mut session, &format!("SET character_set_results = {setting}"));
        let row: Option<(Vec<u8>, Vec<u8>)> = session.query_first("SELECT * FROM letters").expect("a row");
        assert_eq!(row, Some((vec![0xe9], "é".into())), "{setting}");
    }
}

fn session_changes_are_reported(cluster: &PlaygroundFixture) {
    use mysql::consts::{CapabilityFlags, SessionStateType};
    let options = cluster.address("cluster").additional_capabilities(CapabilityFlags::CLIENT_SESSION_TRACK);
    let mut session = Conn::new(options).expect("a connection");
    let variable = |data| Some((SessionStateType::SESSION_TRACK_SYSTEM_VARIABLES, data));
    let state = Some((SessionStateType::SESSION_TRACK_STATE_CHANGE, "1"));
    for (statement, expected) in [
        ("USE mysql", Some((SessionStateType::SESSION_TRACK_SCHEMA, "\x05mysql"))),
        ("SET autocommit = 1", variable("\x0aautocommit\x02ON")),
        ("SET @a = 1, session_track_schema = OFF, session_track_system_variables = 'sql_mode'", None),
        ("USE mysql", None),
        ("SET autocommit = 1, sql_mode = ''", variable("\x08sql_mode\0")),
        ("SET session_track_state_change = ON", None),
        ("SET @a = 2", state),
        ("PREPARE s FROM 'DO 1'", state),
        ("DO 1", None),
    ] {
        run(&mut session, statement);
        let changes = session.session_state_changes().expect("valid changes");
        let found: Vec<_> =
            changes.iter().map(|it| (it.data_type(), str::from_utf8(it.data_ref()).expect("text"))).collect();
        assert_eq!(found, Vec::from_iter(expected), "{statement}");
    }
}

fn writes_are_forwarded(cluster: &PlaygroundFixture) {
    let (mut admin, replica) = (cluster.connect("cluster"), cluster.replica());
    let forwarded = "SET aurora_replica_read_consistency = 'GLOBAL'; BEGIN; UPDATE t SET n = 5 WHERE id = 1";
    assert_eq!(result(&mut cluster.connect(&replica), "UPDATE t SET n = 5"), "1290");
    run(&mut admin, "SET GLOBAL aurora_fwd_writer_max_connections_pct = 0");
    assert_eq!(result(&mut cluster.connect(&replica), forwarded), "1040");
    run(
        &mut admin,
        "SET GLOBAL aurora_fwd_writer_max_connections_pct = DEFAULT, GLOBAL aurora_fwd_writer_idle_timeout = 1",
    );
    let mut idle = cluster.connect(&replica);
    assert_eq!(result(&mut idle, forwarded), "no row");
    // The row lock is released once the writer has ended the idle transaction.
    run(&mut admin, "UPDATE t SET n = 6 WHERE id = 1");
}

#[test]
fn lock_wait_timeout_can_roll_back_the_transaction() {
    let extra_spec = "  parameters:\n    innodb_rollback_on_timeout: 1\n    innodb_lock_wait_timeout: 1\n";
    let cluster = PlaygroundFixture::up(&TestManifest { extra_spec, ..TestManifest::small() }, &[]);
    let [mut holder, mut waiter] = [(); 2].map(|()| cluster.connect("cluster"));
    run(&mut holder, "CREATE TABLE t (id INT PRIMARY KEY)");
    assert_eq!(result(&mut holder, "BEGIN; INSERT INTO t VALUES (1)"), "no row");
    assert_eq!(result(&mut waiter, "BEGIN; INSERT INTO t VALUES (2); INSERT INTO t VALUES (1)"), "1205");
    assert_eq!(result(&mut waiter, "COMMIT; SELECT COUNT(*) FROM t"), "0");
}

#[test]
fn parameters_without_effect_are_reported() {
    let more = "  parameters:\n    lower_case_table_names: 2\n    sync_binlog: 7\n    auto_increment_increment: 5\n    \
                performance_schema: 0\n    max_connections: 50\n";
    let cluster = PlaygroundFixture::up(
        &TestManifest { mode: "MultiMaster", extra_spec: more, ..TestManifest::small() },
        &[],
    );
    let names = |map: &serde_json::Value| {
        map.as_object().map(|map| map.keys().cloned().collect::<Vec<_>>().join(" "))
    };
    let expected = Some("auto_increment_increment lower_case_table_names sync_binlog".to_owned());
    cluster.wait_for("the warnings", |status| names(&status["ineffective_parameters"]) == expected);
    let warning =
        "Setting 'lower_case_table_names' has no effect: the value 2 needs a case-insensitive file system";
    assert!(cluster.playground(&["status"]).contains(warning));
    assert!(cluster.http("it-0", "/v1/status").contains(warning));
    let log = std::fs::read_to_string(cluster.data().join("logs/it-0.log")).expect("the instance's log");
    assert!(log.contains(warning), "{log}");

    let mut session = cluster.connect("it-0");
    assert_eq!(error_code(&session.query_drop("SET auto_increment_increment = 5")), Some(1235));
    let in_force =
        "SELECT @@lower_case_table_names, @@log_bin, @@auto_increment_increment, @@max_connections";
    assert_eq!(result(&mut session, in_force), "0,0,1,50");
    let digests = "SELECT COUNT(*) FROM performance_schema.events_statements_summary_by_digest";
    assert_eq!(query_value(&mut session, digests), 0, "performance_schema is off");
}
