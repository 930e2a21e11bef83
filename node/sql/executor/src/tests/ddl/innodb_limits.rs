//! InnoDB's limits on a table. The numbers are those of MySQL 8.0.33.

use crate::tests::TestServer;

fn create(name: &str, count: usize, ty: &str, format: &str) -> String {
    let columns: Vec<String> = (0..count).map(|number| format!("c{number} {ty}")).collect();
    format!("CREATE TABLE {name} (id INT PRIMARY KEY, {}) ROW_FORMAT={format}", columns.join(", "))
}

#[test]
fn each_row_format_has_its_own_record_size() {
    let mut client = TestServer::new().client();
    for (ty, counts_max) in [
        ("TEXT", [197, 10, 10, 186]),
        ("VARCHAR(60) CHARACTER SET utf8mb3", [197, 44, 44, 186]),
        ("VARCHAR(5) CHARACTER SET utf8mb3", [502, 502, 476, 443]),
        ("CHAR(50) CHARACTER SET latin1", [161, 161, 155, 154]),
        ("BIGINT NOT NULL", [1012, 1012, 809, 804]),
        ("DECIMAL(30,2)", [573, 573, 505, 498]),
    ] {
        for (format, count) in ["DYNAMIC", "COMPACT", "REDUNDANT", "COMPRESSED"].into_iter().zip(counts_max) {
            client.run(&(create("t", count, ty, format) + "; DROP TABLE t"));
            assert_eq!(client.error(&create("t", count + 1, ty, format)).0, 1118, "{ty} {format}");
        }
    }
}

#[test]
fn columns_and_indexes_are_limited() {
    let mut client = TestServer::new().client();
    client.run(&create("wide", 1016, "TINYINT", "DYNAMIC"));
    assert_eq!(client.error("ALTER TABLE wide ADD x TINYINT").0, 1117);
    client.run(&create("indexed", 63, "INT UNIQUE", "DYNAMIC"));
    assert_eq!(client.error("CREATE INDEX more ON indexed (c1, c2)").0, 1069);
}

#[test]
fn table_beyond_the_record_size_needs_innodb_strict_mode_off_and_stays_usable() {
    let mut client = TestServer::new().client();
    client.run("SET innodb_strict_mode = OFF");
    client.run(&create("t", 15, "TEXT", "COMPACT"));
    assert!(client.rows("SHOW WARNINGS").starts_with("Warning,139,Row size too large (> 8126)"));
    client.run("SET innodb_strict_mode = ON; INSERT INTO t (id) VALUES (1); ALTER TABLE t DROP c0");
    client.run("ALTER TABLE t ROW_FORMAT=DYNAMIC");
    assert_eq!(client.error("ALTER TABLE t ROW_FORMAT=COMPACT").0, 1118);
}
