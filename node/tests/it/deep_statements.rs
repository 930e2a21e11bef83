//! The deepest statements that the limits allow must fit on an instance's stack, also in an unoptimized build.

use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, error_code, query_value, run};

#[test]
fn long_operator_chain_works_in_every_kind_of_stored_definition() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut client = cluster.connect_with_long_timeout("cluster");
    let sum = ["a"; 3900].join("+");
    for statement in [
        format!("CREATE TABLE t (a INT, b INT AS ({sum}), c INT DEFAULT ({sum}), CHECK ({sum} > 0))"),
        format!("CREATE VIEW v AS SELECT {sum} AS s FROM t"),
        format!("CREATE FUNCTION f(a INT) RETURNS INT DETERMINISTIC RETURN {sum}"),
        "INSERT INTO t (a) VALUES (1)".to_owned(),
        "ALTER TABLE t ADD d INT".to_owned(),
        "SHOW CREATE TABLE t".to_owned(),
        "SHOW CREATE VIEW v".to_owned(),
    ] {
        run(&mut client, &statement);
    }
    for query in ["SELECT b FROM t", "SELECT c FROM t", "SELECT s FROM v", "SELECT f(1)"] {
        assert_eq!(query_value(&mut client, query), 3900, "{query}");
    }
}

#[test]
fn nested_calls_and_views_work_up_to_their_limits() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut client = cluster.connect_with_long_timeout("cluster");
    run(&mut client, "CREATE VIEW v0 AS SELECT 0 AS a");
    for level in 1..=60 {
        run(&mut client, &format!("CREATE VIEW v{level} AS SELECT a + 1 AS a FROM v{}", level - 1));
    }
    run(&mut client, "CREATE FUNCTION f0() RETURNS INT READS SQL DATA RETURN (SELECT a FROM v60)");
    for level in 1..=32 {
        let body = format!("RETURN f{}()", level - 1);
        run(&mut client, &format!("CREATE FUNCTION f{level}() RETURNS INT READS SQL DATA {body}"));
    }
    assert_eq!(query_value(&mut client, "SELECT f31()"), 60);
    assert_eq!(error_code(&client.query::<i64, _>("SELECT f32()")), Some(1436));
}
