//! Rows as large and as odd as MySQL allows: each that is accepted is there after a flush, a restart, the loss of a disk
//! and a backtrack, and every index leads to it, on every instance. `EXTREMES=1000000` tries so many.

use std::time::Duration;

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{Cluster, DEADLINE, Manifest, WINDOW, code, members, name_of, run, value};

/// Numbers that only look like chance.
struct Dice(u64);

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % limit as u64) as usize
    }
    fn one_of<'a>(&mut self, all: &[&'a str]) -> &'a str {
        all[self.below(all.len())]
    }
}

/// Letters that have many weights or none, that are escaped in keys, or that end a block of Unicode.
const LETTERS: [&str; 16] = [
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

/// Their numbers stand for a collation each; the longest key that it may have, in characters.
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

/// Types with their smallest, largest and oddest values; each is the key of a row.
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

fn make_tables(client: &mut Conn) {
    for (place, (collation, length)) in COLLATIONS.iter().enumerate() {
        let charset = collation.split('_').next().expect("a collation begins with its character set");
        let text = format!("VARCHAR({length}) CHARACTER SET {charset} COLLATE {collation}");
        // By turns the long text is the key of the rows, and with it part of every other one.
        let keys = match place % 3 {
            0 => "PRIMARY KEY (id), KEY s (s), UNIQUE KEY u (n, id)",
            1 => "PRIMARY KEY (s, id), KEY n (n)",
            _ => "PRIMARY KEY (id), UNIQUE KEY s (s), KEY p (s(10), n)",
        };
        let keys = if place % 3 == 1 { keys.replace("(s, id)", "(s(700), id)") } else { keys.to_owned() };
        run(client, &format!("CREATE TABLE t{place} (id INT, s {text}, n INT, more LONGTEXT, {keys})"));
    }
    let columns: Vec<String> = VALUES
        .iter()
        .enumerate()
        .map(|(place, (ty, _))| format!("c{place} {ty}, KEY k{place} (c{place})"))
        .collect();
    run(
        client,
        &format!("CREATE TABLE kinds (id INT PRIMARY KEY, {}) ROW_FORMAT = DYNAMIC", columns.join(", ")),
    );
    // InnoDB's limits: 1,017 columns, 64 indexes of up to 16 columns.
    let columns: Vec<String> = (1..1017).map(|place| format!("c{place} INT")).collect();
    let part =
        |key: usize| (0..16).map(|at| format!("c{}", key * 15 + at + 1)).collect::<Vec<_>>().join(", ");
    let keys: Vec<String> = (0..64).map(|key| format!("KEY k{key} ({})", part(key))).collect();
    run(
        client,
        &format!("CREATE TABLE wide (id INT PRIMARY KEY, {}, {})", columns.join(", "), keys.join(", ")),
    );
}

fn text(dice: &mut Dice, longest: usize, latin: bool) -> String {
    let length = match dice.below(40) {
        0 => longest,
        1 => longest - 1,
        _ => dice.below(30),
    };
    let letter = |dice: &mut Dice| if latin { dice.one_of(&LETTERS[..5]) } else { dice.one_of(&LETTERS) };
    // The longest are of one letter: those with the most weights make the longest keys.
    if length > 30 { letter(dice).repeat(length) } else { (0..length).map(|_| letter(dice)).collect() }
}

/// Inserts rows of random tables, one in `large` with 3 MB; how many were accepted.
fn insert(client: &mut Conn, dice: &mut Dice, ids: std::ops::Range<usize>, large: usize) -> usize {
    let mut accepted = 0;
    for id in ids {
        let statement = match dice.below(20) {
            0 => {
                let cells: Vec<&str> = VALUES.iter().map(|(_, values)| dice.one_of(values)).collect();
                format!("INSERT INTO kinds VALUES ({id}, {})", cells.join(", "))
            }
            1 if id % 10 == 0 => format!("INSERT INTO wide (id, c1, c1016) VALUES ({id}, {id}, -1)"),
            _ => {
                let place = dice.below(COLLATIONS.len());
                let (collation, longest) = COLLATIONS[place];
                let mut value = text(dice, longest, collation.starts_with("latin1"));
                if collation.starts_with("utf8mb3") {
                    value.retain(|letter| letter.len_utf8() < 4);
                }
                let hex: String = value.bytes().map(|byte| format!("{byte:02x}")).collect();
                let more = if dice.below(large) == 0 { 3_000_000 } else { 3 };
                format!(
                    "INSERT INTO t{place} VALUES ({id}, _utf8mb4 x'{hex}', {}, REPEAT('m', {more}))",
                    id % 7
                )
            }
        };
        let result = client.query_drop(&statement);
        match code(&result) {
            // Another row has the key; or its encoded form is longer than the row store takes.
            Some(1062 | 1071) => {}
            None if result.is_ok() => accepted += 1,
            _ => panic!("{}: {result:?}", &statement[..statement.len().min(200)]),
        }
    }
    accepted
}

/// How many rows there are. Each of them is found by each index that has its table, by its own values.
fn found(client: &mut Conn) -> i64 {
    let mut all = 0;
    let tables: Vec<String> = client.query("SHOW TABLES").expect("there are tables");
    for table in tables {
        let count = value(client, &format!("SELECT COUNT(*) FROM {table}"));
        let keys = format!(
            "SELECT index_name, MIN(IF(seq_in_index = 1, column_name, NULL)), MAX(sub_part IS NOT NULL) FROM information_schema.statistics WHERE table_schema = 'app' AND table_name = '{table}' GROUP BY index_name"
        );
        let keys: Vec<(String, String, i64)> = client.query(keys).expect("the catalog can be read");
        for (key, column, cut) in keys {
            let scanned = value(client, &format!("SELECT COUNT(*) FROM {table} FORCE INDEX (`{key}`)"));
            assert_eq!(scanned, count, "{table} by {key}");
            if cut == 0 && table != "wide" {
                let lost = format!(
                    "SELECT COUNT(*) FROM {table} a WHERE a.{column} IS NOT NULL AND NOT EXISTS (SELECT 1 FROM {table} b FORCE INDEX (`{key}`) WHERE b.{column} = a.{column} AND b.id = a.id)"
                );
                assert_eq!(value(client, &lost), 0, "rows of {table} that {key} does not lead to");
            }
        }
        all += count;
    }
    all
}

#[test]
fn rows_at_the_limits_of_mysql_are_never_lost_and_every_index_leads_to_them() {
    let rows = std::env::var("EXTREMES").ok().and_then(|rows| rows.parse().ok()).unwrap_or(10_000);
    let cluster =
        Cluster::up(&Manifest { instances: 2, storage: 3, more: WINDOW, ..Manifest::single_master() }, &[]);
    // All rows come behind the archive's seed.
    cluster.marked();
    make_tables(&mut cluster.connect("cluster"));
    let clients = (rows / 2500).clamp(4, 16);
    // More than some hundreds of the largest would only fill the disk.
    let large = (rows / 200).max(500);
    let accepted: usize = std::thread::scope(|scope| {
        let inserting: Vec<_> = (0..clients)
            .map(|part| {
                let mut client = cluster.connect("cluster");
                let ids = part * rows / clients..(part + 1) * rows / clients;
                scope.spawn(move || insert(&mut client, &mut Dice(0x9e37_79b9 + part as u64), ids, large))
            })
            .collect();
        inserting.into_iter().map(|one| one.join().expect("every other error is one")).sum()
    });
    println!("{accepted} of {rows} rows were accepted");
    assert!(accepted > rows * 3 / 4);
    let check = |when: &str| {
        for place in members(&cluster.status(), "instances").map(name_of) {
            let mut client = cluster.connect_patiently(&place);
            run(&mut client, "SET aurora_replica_read_consistency = 'GLOBAL'");
            assert_eq!(found(&mut client), accepted as i64, "{when}, on {place}");
        }
    };
    check("as written");
    let written = cluster.marked();
    cluster.playground(&["down", "--keep-data"]);
    cluster.up_again();
    check("after a restart");
    cluster.playground(&["lose-disk", "it-storage-1"]);
    // A copy of a million rows has some gigabytes.
    cluster.wait_until_ready_within(DEADLINE + Duration::from_millis(rows as u64));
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
