//! Tests of partitioned tables.

use node_store_api::keys::table_range;

use crate::tests::TestServer;

#[test]
fn invalid_partitioning_is_rejected_like_mysql() {
    let server = TestServer::new();
    let mut client = server.client();
    for (by, code) in [
        ("HASH (s)", 1659),
        ("HASH (LENGTH(s))", 1564),
        ("HASH (5)", 1486),
        ("HASH (YEAR(at))", 1486),
        ("HASH (c)", 1054),
        ("KEY (c)", 1488),
        ("HASH (a) PARTITIONS 0", 1504),
        ("RANGE (a)", 1492),
        ("RANGE (a) (PARTITION p)", 1479),
        ("RANGE (a) (PARTITION p VALUES IN (1))", 1480),
        ("RANGE (a) (PARTITION p VALUES LESS THAN ('x'))", 1697),
        ("RANGE (a) (PARTITION p VALUES LESS THAN (5), PARTITION q VALUES LESS THAN (5))", 1493),
        ("RANGE (a) (PARTITION p VALUES LESS THAN MAXVALUE, PARTITION q VALUES LESS THAN (5))", 1481),
        ("RANGE (a) (PARTITION p VALUES LESS THAN (5), PARTITION P VALUES LESS THAN (6))", 1517),
        ("LIST (a) (PARTITION p VALUES IN (5), PARTITION q VALUES IN (6, 5))", 1495),
        ("HASH (b)", 1503),
    ] {
        let create = format!(
            "CREATE TABLE t (a INT PRIMARY KEY, b INT, s VARCHAR(9), at TIMESTAMP) PARTITION BY {by}"
        );
        assert_eq!(client.error(&create).0, code, "{by}");
    }
}

#[test]
fn partitions_are_read_and_changed_by_their_names() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE t (id INT, s VARCHAR(9), PRIMARY KEY (id)) PARTITION BY RANGE (id)
         (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN (20), PARTITION c VALUES LESS THAN (30))",
    );
    client.run("INSERT INTO t VALUES (1, 'x'), (10, 'x'), (19, 'x'), (20, 'x')");
    let none = "Table has no partition for value 30".to_owned();
    assert_eq!(client.error("INSERT INTO t VALUES (30, 'x')"), (1526, none.clone()));
    assert_eq!(client.error("UPDATE t SET id = 30 WHERE id = 1"), (1526, none));
    assert_eq!(client.rows("SELECT id FROM t PARTITION (a, c)"), "1 20");
    assert_eq!(
        client.rows("SELECT x.id, y.id FROM t x LEFT JOIN t PARTITION (b) y ON x.id = y.id"),
        "1,NULL 10,10 19,19 20,NULL"
    );
    assert!(client.rows("EXPLAIN SELECT * FROM t PARTITION (b)").contains(",range,PRIMARY"));
    assert_eq!(
        client.error("SELECT * FROM t PARTITION (d)"),
        (1735, "Unknown partition 'd' in table 't'".into())
    );
    assert_eq!(client.error("INSERT INTO t PARTITION (a) VALUES (15, 'x')").0, 1748);
    assert_eq!(client.error("UPDATE t PARTITION (a) SET id = 15").0, 1748);
    assert_eq!(client.affected("UPDATE t PARTITION (b) SET s = 'y'"), 2);
    assert_eq!(client.affected("DELETE FROM t PARTITION (c)"), 1);
    client.run("CREATE TABLE h (id INT, d DATE) PARTITION BY HASH (id) PARTITIONS 3");
    client.run("INSERT INTO h (id) VALUES (-1), (0), (NULL), (4), (5)");
    assert_eq!(client.rows("SELECT id FROM h PARTITION (p1) ORDER BY id"), "-1 4");
    assert_eq!(client.rows("SELECT COUNT(*) FROM h PARTITION (p0)"), "1");
    client.run("ALTER TABLE h PARTITION BY KEY (id) PARTITIONS 2");
    assert_eq!(
        client
            .rows("SELECT (SELECT COUNT(*) FROM h PARTITION (p0)) + (SELECT COUNT(*) FROM h PARTITION (p1))"),
        "5"
    );
    assert_eq!(client.error("SELECT * FROM information_schema.tables PARTITION (a)").0, 1747);
}

#[test]
fn alter_table_deletes_rows_only_with_their_partition() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run(
        "CREATE TABLE t (id INT, k INT, KEY (k)) PARTITION BY RANGE (id)
         (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN (20), PARTITION c VALUES LESS THAN (30))",
    );
    client.run("INSERT INTO t VALUES (1, 1), (10, 1), (19, 1), (20, 1)");
    client.run("ALTER TABLE t DROP PARTITION a; ALTER TABLE t TRUNCATE PARTITION c");
    assert_eq!(client.rows("SELECT id FROM t"), "10 19");
    assert_eq!(server.store.count(&table_range(16)), 4);
    client.run("INSERT INTO t VALUES (1, 1)");
    assert_eq!(client.rows("SELECT id FROM t PARTITION (b) ORDER BY id"), "1 10 19");
    client.run("ALTER TABLE t ADD PARTITION (PARTITION d VALUES LESS THAN MAXVALUE)");
    client.run("ALTER TABLE t REORGANIZE PARTITION b INTO (PARTITION b1 VALUES LESS THAN (15), PARTITION b2 VALUES LESS THAN (20))");
    assert_eq!(client.rows("SELECT id FROM t PARTITION (b2)"), "19");
    for (change, code) in [
        ("REORGANIZE PARTITION b1 INTO (PARTITION x VALUES LESS THAN (16))", 1520),
        ("REORGANIZE PARTITION b1, c INTO (PARTITION x VALUES LESS THAN (30))", 1519),
        ("REORGANIZE PARTITION d INTO (PARTITION x VALUES LESS THAN (50))", 1520),
        ("DROP PARTITION x", 1507),
        ("TRUNCATE PARTITION x", 1735),
        ("DROP PARTITION b1, b2, c, d", 1508),
        ("COALESCE PARTITION 1", 1509),
        ("ADD UNIQUE (k)", 1503),
        ("DROP COLUMN id", 3855),
        ("EXCHANGE PARTITION c WITH TABLE u", 1146),
        ("DISCARD PARTITION c TABLESPACE", 1235),
        // Existing rows must have a partition, so the partitioning stays unchanged.
        ("PARTITION BY LIST (id) (PARTITION x VALUES IN (1, 10))", 1526),
    ] {
        assert_eq!(client.error(&format!("ALTER TABLE t {change}")).0, code, "{change}");
    }
    client.run("INSERT INTO t VALUES (99, 9); ALTER TABLE t REMOVE PARTITIONING");
    assert_eq!(client.error("ALTER TABLE t REMOVE PARTITIONING").0, 1505);
    client.run("ALTER TABLE t PARTITION BY HASH (id) PARTITIONS 4; ALTER TABLE t COALESCE PARTITION 1; ALTER TABLE t ADD PARTITION PARTITIONS 2");
    assert!(client.rows("SHOW CREATE TABLE t").contains("PARTITIONS 5"));
    assert_eq!(client.rows("SELECT COUNT(*) FROM t"), "4");
}
