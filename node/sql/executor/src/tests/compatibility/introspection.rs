//! Variables, status counters and system tables that tools read when they connect.

use node_sql_frontend::system_tables::table;

use crate::tests::TestServer;

#[test]
fn a_setting_that_would_store_other_data_is_refused() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (a INT)");
    for statement in [
        "SET default_collation_for_utf8mb4 = utf8mb4_general_ci",
        "SET GLOBAL ft_boolean_syntax = ' +-><()~*:\"\"&|'",
        "SET default_storage_engine = blackhole",
        "SET default_tmp_storage_engine = MRG_MyISAM",
        "CREATE TABLE sink (a INT) ENGINE = BLACKHOLE",
        "CREATE TABLE remote (a INT) ENGINE = FEDERATED CONNECTION = 'server/t'",
        "ALTER TABLE t ENGINE = Blackhole",
        "DELETE /*+ SET_VAR(sql_auto_is_null = ON) */ FROM t WHERE a IS NULL",
        "SET PERSIST_ONLY time_zone = '+09:00'",
    ] {
        assert_eq!(client.error(statement).0, 1235, "{statement}");
    }
    client.run("SET default_collation_for_utf8mb4 = utf8mb4_0900_ai_ci; ALTER TABLE t ENGINE = MyISAM");
    assert_eq!(client.rows("SELECT @@global.time_zone"), "SYSTEM");
}

#[test]
fn a_setting_without_effect_warns_but_runs_no_handler() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("SET default_storage_engine = MyISAM");
    let warning = "has no effect: Borealis does not implement it. The value in force is 'InnoDB'";
    assert_eq!(
        client.rows("SHOW WARNINGS"),
        format!("Warning,1235,Setting 'default_storage_engine' {warning}")
    );
    assert_eq!(client.rows("SELECT @@default_storage_engine"), "InnoDB");
    assert_eq!(client.run("SELECT /*+ SET_VAR(sort_buffer_size = 16M) */ 1").done[0].warnings, 1);
    // Every dump contains these statements.
    assert_eq!(
        client.run("SET unique_checks = 0, sql_log_bin = 0, default_storage_engine = innodb").done[0]
            .warnings,
        0
    );
    client.run(
        "CREATE PROCEDURE p() BEGIN DECLARE EXIT HANDLER FOR SQLWARNING SELECT 'left'; \
         SET sort_buffer_size = 1000000; SELECT @@sort_buffer_size; END",
    );
    assert_eq!(client.rows("CALL p()"), "1000000");
}

#[test]
fn variables_of_installation_guides_are_set_and_shown() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("SET GLOBAL log_bin_trust_function_creators = 1");
    assert_eq!(client.rows("SELECT @@log_bin_trust_function_creators"), "1");
    // These are two names for the same variable.
    client.run("SET GLOBAL slave_net_timeout = 7");
    assert_eq!(client.rows("SHOW VARIABLES LIKE '%a_e_net_timeout'"), "slave_net_timeout,7");
    assert_eq!(client.rows("SELECT @@replica_net_timeout"), "7");
    assert_eq!(client.rows("SELECT @@max_join_size, @@sql_select_limit"), format!("{0},{0}", u64::MAX));
    let refused = "This version of MySQL doesn't yet support 'offline_mode = ON'";
    assert_eq!(client.error("SET GLOBAL offline_mode = ON"), (1235, refused.to_owned()));
    client.run("SET GLOBAL offline_mode = OFF; SET GLOBAL read_only = 0");
    assert_eq!(client.error("SET GLOBAL read_only = 1").0, 1238);
    assert_eq!(client.error("SET GLOBAL have_ssl = 'NO'").0, 1238);
}

#[test]
fn every_variable_accepts_its_current_value() {
    let server = TestServer::new();
    let mut client = server.client();
    let all =
        client.run("SELECT VARIABLE_NAME, VARIABLE_VALUE FROM performance_schema.session_variables").rows;
    assert!(all.len() > 600);
    let mut fixed = 0;
    for row in all {
        let (name, value) = (row[0].text().into_owned(), row[1].text().into_owned());
        let quoted = if value.parse::<f64>().is_ok() { value } else { format!("'{value}'") };
        let of = |scope: &str| format!("SET {scope} {name} = {quoted}");
        match client.try_run(&of("SESSION")).map_err(|error| error.code) {
            Ok(_) => {}
            Err(1238) => fixed += 1,
            Err(1229 | 1621) => drop(client.run(&of("GLOBAL"))),
            Err(code) => panic!("{name}: {code}"),
        }
    }
    assert!(fixed < 300);
}

#[test]
fn statements_are_counted() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT); INSERT INTO t VALUES (1); INSERT INTO t SELECT 2");
    let counted =
        "SHOW STATUS WHERE Variable_name IN ('Com_insert', 'Com_insert_select', 'Com_create_table')";
    assert_eq!(client.rows(counted), "Com_create_table,1 Com_insert,1 Com_insert_select,1");
    assert!(client.run("SHOW GLOBAL STATUS").rows.len() > 400);
}

#[test]
fn system_tables_exist_with_their_columns() {
    let server = TestServer::new();
    let mut client = server.client();
    let of = "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = ";
    for (database, count) in [("mysql", 43), ("performance_schema", 111), ("sys", 101)] {
        assert_eq!(client.rows(&format!("{of}'{database}'")), count.to_string(), "{database}");
    }
    let name = |answer: crate::tests::CollectedResults| answer.columns[0].name.clone();
    assert_eq!(name(client.run("SELECT table_name FROM information_schema.tables")), "TABLE_NAME");
    assert_eq!(name(client.run("SELECT engine FROM information_schema.engines")), "engine");
    assert_eq!(client.rows("SELECT COUNT(*) FROM sys.schema_redundant_indexes"), "0");
    assert_eq!(client.rows("SELECT mysql_version = VERSION() FROM sys.version"), "1");
    assert_eq!(client.run("SHOW ENGINE INNODB STATUS").rows.len(), 1);
    assert_eq!(client.error("SELECT 1 FROM information_schema.nonesuch").0, 1109);
    client.run("ALTER TABLE mysql.innodb_index_stats DISABLE KEYS");
}

#[test]
fn locked_table_is_listed_as_open() {
    let server = TestServer::new();
    let (mut client, mut other) = (server.client(), server.client());
    client.run("CREATE TABLE t (a INT)");
    other.run("LOCK TABLES t WRITE");
    assert_eq!(client.rows("SHOW OPEN TABLES WHERE In_use > 0"), "test,t,1,0");
    other.run("UNLOCK TABLES");
    assert_eq!(client.rows("SHOW OPEN TABLES WHERE In_use > 0"), "");
}

#[test]
fn statements_are_timed_while_profiling_is_on() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("SET profiling = 1; SELECT 'first'; SELECT 'second'");
    let shown = client.run("SHOW PROFILES").rows;
    let texts: Vec<_> = shown.iter().map(|row| row[2].text().into_owned()).collect();
    assert!(
        texts.join("|").contains("SELECT 'first'")
            && texts.last().is_some_and(|last| last.contains("'second'"))
    );
    assert_eq!(
        client.rows("SELECT COUNT(*) FROM information_schema.PROFILING WHERE DURATION >= 0"),
        texts.len().to_string()
    );
    assert_eq!(client.run("SHOW PROFILE FOR QUERY 2").rows.len(), 1);
}

#[test]
fn system_tables_are_found_in_any_case_and_have_their_columns() {
    let found = table("INFORMATION_SCHEMA", "replica_host_status").expect("there");
    assert!(found.column("session_id").is_some() && found.column("last_update_timestamp").is_some());
    assert!(table("mysql", "rds_topology").is_some());
    assert!(table("shop", "columns").is_none() && table("SYS", "processlist").is_some());
    let column = &table("mysql", "db").expect("there").columns[3];
    assert_eq!((column.ty.to_string(), column.nullable), ("enum('N','Y')".to_owned(), false));
}

#[test]
fn metadata_locks_show_their_owners() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (a INT); DO GET_LOCK('Job', 0); FLUSH TABLES WITH READ LOCK");
    client.run("BEGIN; SELECT * FROM t");
    let query = "SELECT GROUP_CONCAT(CONCAT_WS(' ', object_type, object_name, lock_type) ORDER BY object_type) \
                 FROM performance_schema.metadata_locks \
                 WHERE owner_thread_id = CONNECTION_ID() AND lock_status = 'GRANTED'";
    assert_eq!(client.rows(query), "GLOBAL SHARED,TABLE t SHARED_READ,USER LEVEL LOCK job EXCLUSIVE");
}

#[test]
fn explain_shows_a_sorted_update_as_one_table() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 2), (2, 1)");
    for value in ["0", "n + 1", "LAST_INSERT_ID(n)"] {
        let plan = client.rows(&format!("EXPLAIN UPDATE t SET n = {value} ORDER BY n LIMIT 1"));
        assert_eq!(plan, client.rows("EXPLAIN UPDATE t SET n = 0 ORDER BY n LIMIT 1"));
        assert!(plan.contains(",t,") && plan.ends_with("Using filesort"), "{plan}");
    }
}

#[test]
fn a_boolean_keeps_its_width_only_if_it_is_passed_on() {
    let mut client = TestServer::new().client();
    client.run("CREATE TABLE t (a BOOL); CREATE VIEW v AS SELECT a FROM t");
    for (sql, expected) in [
        ("SELECT a FROM v", 1),
        ("SELECT * FROM (SELECT a FROM t LIMIT 5) x", 1),
        ("WITH c AS (SELECT DISTINCT a FROM v) SELECT c.a FROM t LEFT JOIN c ON FALSE ORDER BY 1", 1),
        ("SELECT MAX(a) FROM v", 4),
        ("SELECT (SELECT a FROM v)", 4),
        ("SELECT * FROM (SELECT a FROM v UNION ALL SELECT a FROM v) x", 4),
    ] {
        let column = client.run(sql).columns.remove(0);
        assert_eq!(column.length.unwrap_or(column.ty.protocol_length()), expected, "{sql}");
    }
}
