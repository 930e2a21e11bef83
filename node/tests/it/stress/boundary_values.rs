//! Rows with the largest and most unusual values that MySQL allows. Every accepted row must survive a flush,
//! a restart, the loss of a disk and a backtrack, and every index must find it on every instance.
//! `EXTREMES=1000000` sets the number of rows.

use std::time::Duration;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{
    BACKTRACK_WINDOW, DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, XorShift, error_code, members,
    name_of, query_value, run,
};

/// Characters that have many collation weights or none, are escaped in keys, or end a Unicode block.
const CHARACTERS: [&str; 16] = [
    "a",
    "B",
    "\0",
    " ",
    "ß",
    "\u{fdfa}",
    "\u{301}",
    "\u{200d}",
    "\u{d7ff}",
    "\u{e000}",
    "\u{ffff}",
    "\u{10ffff}",
    "🚀",
    "가",
    "ｱ",
    "\u{1}",
];

/// The collations under test, each with its maximum key length in characters. There is one table per entry.
const COLLATIONS: [(&str, usize); 12] = [
    ("utf8mb4_0900_ai_ci", 768),
    ("utf8mb4_0900_as_cs", 768),
    ("utf8mb4_0900_bin", 768),
    ("utf8mb4_bin", 768),
    ("utf8mb4_general_ci", 768),
    ("utf8mb4_unicode_ci", 768),
    ("utf8mb4_unicode_520_ci", 768),
    ("utf8mb4_de_pb_0900_ai_ci", 768),
    ("utf8mb4_sv_0900_ai_ci", 768),
    ("utf8mb3_unicode_ci", 1024),
    ("utf8mb3_general_ci", 1024),
    ("latin1_swedish_ci", 3072),
];

/// Column types with their smallest, largest and most unusual values. Each column is indexed.
const VALUES: [(&str, &[&str]); 22] = [
    ("TINYINT", &["-128", "127", "0"]),
    ("SMALLINT UNSIGNED", &["65535", "0"]),
    ("MEDIUMINT", &["-8388608", "8388607"]),
    ("INT", &["-2147483648", "2147483647"]),
    ("BIGINT", &["-9223372036854775808", "9223372036854775807"]),
    ("BIGINT UNSIGNED", &["18446744073709551615", "9223372036854775808", "0"]),
    ("FLOAT", &["-3.402823e38", "1.17e-38", "0"]),
    ("DOUBLE", &["-1.7976931348623157e308", "2.2250738585072014e-308", "-0.0"]),
    (
        "DECIMAL(65,30)",
        &["-99999999999999999999999999999999999.999999999999999999999999999999", "1e-30", "0"],
    ),
    ("DECIMAL(65,0)", &["99999999999999999999999999999999999999999999999999999999999999999", "-1"]),
    ("BIT(64)", &["0xffffffffffffffff", "0"]),
    ("DATE", &["'1000-01-01'", "'9999-12-31'"]),
    ("DATETIME(6)", &["'1000-01-01 00:00:00'", "'9999-12-31 23:59:59.999999'"]),
    ("TIMESTAMP(6)", &["'1970-01-01 00:00:01'", "'2038-01-19 03:14:07.499999'"]),
    ("TIME(6)", &["'-838:59:59'", "'838:59:59'", "'00:00:00.000001'"]),
    ("YEAR", &["1901", "2155", "0"]),
    ("BINARY(255)", &["''", "REPEAT(0x00, 255)", "REPEAT(0xff, 255)"]),
    ("VARBINARY(3072)", &["''", "0x00", "REPEAT(0x00, 3072)", "REPEAT(0xff, 3072)"]),
    ("ENUM('','a','ß')", &["''", "'a'", "'ß'"]),
    ("SET('x','y','z')", &["''", "'x,y,z'"]),
    ("CHAR(255)", &["''", "REPEAT('ﷺ', 255)"]),
    ("VARCHAR(768)", &["''", "REPEAT(' ', 768)", "REPEAT('🚀', 768)"]),
];

fn create_tables(client: &mut Conn) {
    for (position, (collation, length)) in COLLATIONS.iter().enumerate() {
        let charset = collation.split('_').next().expect("a collation begins with its character set");
        let text = format!("VARCHAR({length}) CHARACTER SET {charset} COLLATE {collation}");
        // In some tables the long string is the primary key, and thereby part of every secondary index.
        let keys = match position % 3 {
            0 => "PRIMARY KEY (id), KEY s (s), UNIQUE KEY u (n, id)",
            1 => "PRIMARY KEY (s, id), KEY n (n)",
            _ => "PRIMARY KEY (id), UNIQUE KEY s (s), KEY p (s(10), n)",
        };
        let keys = if position % 3 == 1 { keys.replace("(s, id)", "(s(700), id)") } else { keys.to_owned() };
        run(client, &format!("CREATE TABLE t{position} (id INT, s {text}, n INT, more LONGTEXT, {keys})"));
    }
    let columns: Vec<String> = VALUES
        .iter()
        .enumerate()
        .map(|(position, (ty, _))| format!("c{position} {ty}, KEY k{position} (c{position})"))
        .collect();
    run(
        client,
        &format!("CREATE TABLE kinds (id INT PRIMARY KEY, {}) ROW_FORMAT = DYNAMIC", columns.join(", ")),
    );
    // InnoDB's limits: 1,017 columns, 64 indexes with the primary key, and 16 columns in each.
    let columns: Vec<String> = (1..1017).map(|position| format!("c{position} INT")).collect();
    let part =
        |key: usize| (0..16).map(|at| format!("c{}", key * 15 + at + 1)).collect::<Vec<_>>().join(", ");
    let keys: Vec<String> = (0..63).map(|key| format!("KEY k{key} ({})", part(key))).collect();
    run(
        client,
        &format!("CREATE TABLE wide (id INT PRIMARY KEY, {}, {})", columns.join(", "), keys.join(", ")),
    );
}

fn text(random: &mut XorShift, longest: usize, latin: bool) -> String {
    let length = match random.below(40) {
        0 => longest,
        1 => longest - 1,
        _ => random.below(30),
    };
    let character = |random: &mut XorShift| {
        if latin { random.one_of(&CHARACTERS[..5]) } else { random.one_of(&CHARACTERS) }
    };
    // The longest strings repeat one character, because those with the most weights produce the longest keys.
    if length > 30 {
        character(random).repeat(length)
    } else {
        (0..length).map(|_| character(random)).collect()
    }
}

/// Inserts rows into random tables, one in `large` of them with 3 MB. Returns how many were accepted.
fn insert(client: &mut Conn, random: &mut XorShift, ids: std::ops::Range<usize>, large: usize) -> usize {
    let mut accepted = 0;
    for id in ids {
        let statement = match random.below(20) {
            0 => {
                let cells: Vec<&str> = VALUES.iter().map(|(_, values)| random.one_of(values)).collect();
                format!("INSERT INTO kinds VALUES ({id}, {})", cells.join(", "))
            }
            1 if id % 10 == 0 => format!("INSERT INTO wide (id, c1, c1016) VALUES ({id}, {id}, -1)"),
            _ => {
                let position = random.below(COLLATIONS.len());
                let (collation, longest) = COLLATIONS[position];
                let mut value = text(random, longest, collation.starts_with("latin1"));
                if collation.starts_with("utf8mb3") {
                    value.retain(|character| character.len_utf8() < 4);
                }
                let hex: String = value.bytes().map(|byte| format!("{byte:02x}")).collect();
                let more = if random.below(large) == 0 { 3_000_000 } else { 3 };
                format!(
                    "INSERT INTO t{position} VALUES ({id}, _utf8mb4 x'{hex}', {}, REPEAT('m', {more}))",
                    id % 7
                )
            }
        };
        let result = client.query_drop(&statement);
        match error_code(&result) {
            // The key is a duplicate, or its encoded form is longer than the row store allows.
            Some(1062 | 1071) => {}
            None if result.is_ok() => accepted += 1,
            _ => panic!("{}: {result:?}", &statement[..statement.len().min(200)]),
        }
    }
    accepted
}

/// Returns the total number of rows, and asserts that every index finds each row by its values.
fn count_and_verify_rows(client: &mut Conn) -> i64 {
    let mut all = 0;
    let tables: Vec<String> = client.query("SHOW TABLES").expect("there are tables");
    for table in tables {
        let count = query_value(client, &format!("SELECT COUNT(*) FROM {table}"));
        let keys = format!(
            "SELECT index_name, MIN(IF(seq_in_index = 1, column_name, NULL)), MAX(sub_part IS NOT NULL) FROM information_schema.statistics WHERE table_schema = 'app' AND table_name = '{table}' GROUP BY index_name"
        );
        let keys: Vec<(String, String, i64)> = client.query(keys).expect("the catalog can be read");
        for (key, column, is_prefix_index) in keys {
            let scanned = query_value(client, &format!("SELECT COUNT(*) FROM {table} FORCE INDEX (`{key}`)"));
            assert_eq!(scanned, count, "{table} by {key}");
            if is_prefix_index == 0 && table != "wide" {
                let lost = format!(
                    "SELECT COUNT(*) FROM {table} a WHERE a.{column} IS NOT NULL AND NOT EXISTS (SELECT 1 FROM {table} b FORCE INDEX (`{key}`) WHERE b.{column} = a.{column} AND b.id = a.id)"
                );
                assert_eq!(query_value(client, &lost), 0, "rows of {table} that index {key} does not find");
            }
        }
        all += count;
    }
    all
}

#[test]
fn rows_at_mysql_limits_are_durable_and_found_by_every_index() {
    let rows = std::env::var("EXTREMES").ok().and_then(|rows| rows.parse().ok()).unwrap_or(10_000);
    let cluster = PlaygroundFixture::up(
        &TestManifest {
            instances: 2,
            storage: 3,
            extra_spec: BACKTRACK_WINDOW,
            ..TestManifest::single_master()
        },
        &[],
    );
    // All rows are written after the archive's base backup.
    cluster.wait_for_restore_point();
    create_tables(&mut cluster.connect("cluster"));
    let clients = (rows / 2500).clamp(4, 16);
    // More than a few hundred of the largest rows would only fill the disk.
    let large = (rows / 200).max(500);
    let accepted: usize = std::thread::scope(|scope| {
        let inserting: Vec<_> = (0..clients)
            .map(|part| {
                let mut client = cluster.connect("cluster");
                let ids = part * rows / clients..(part + 1) * rows / clients;
                scope.spawn(move || insert(&mut client, &mut XorShift(0x9e37_79b9 + part as u64), ids, large))
            })
            .collect();
        inserting.into_iter().map(|one| one.join().expect("every other error is one")).sum()
    });
    println!("{accepted} of {rows} rows were accepted");
    assert!(accepted > rows * 3 / 4);
    let check = |when: &str| {
        for position in members(&cluster.status(), "instances").map(name_of) {
            let mut client = cluster.connect_with_long_timeout(&position);
            run(&mut client, "SET aurora_replica_read_consistency = 'GLOBAL'");
            assert_eq!(count_and_verify_rows(&mut client), accepted as i64, "{when}, on {position}");
        }
    };
    check("as written");
    let written = cluster.wait_for_restore_point();
    cluster.playground(&["down", "--keep-data"]);
    cluster.restart();
    check("after a restart");
    cluster.playground(&["lose-disk", "it-storage-1"]);
    // A full copy of a million rows is several gigabytes.
    cluster.wait_until_ready_within(DEFAULT_TIMEOUT + Duration::from_millis(rows as u64));
    for storage in ["it-storage-0", "it-storage-2"] {
        cluster.playground(&["kill", storage]);
        check("with the copied disk");
        cluster.playground(&["start", storage]);
        cluster.wait_until_ready();
    }
    run(&mut cluster.connect("cluster"), "DROP DATABASE app");
    cluster.playground(&["backtrack", "--to", &written.to_string()]);
    check("as the archive has them");
}
