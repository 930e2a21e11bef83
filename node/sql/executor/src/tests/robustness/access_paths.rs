//! Access paths read few rows, lock few rows, and never change a result.

use node_sql_types::types::Value;

use super::random::Random;
use crate::tests::{TestClient, TestServer, text_of};

/// Creates 2,000 posts on five sites.
fn create_posts(server: &TestServer) -> TestClient {
    let mut client = server.client();
    client.run(
        "CREATE TABLE posts (id INT PRIMARY KEY, slug VARCHAR(255), site INT, number INT, sent TINYINT, day DATE,
           state VARCHAR(9), facts JSON, code VARCHAR(20) AS (facts->>'$.code'), KEY (slug(191)), KEY (site, number),
           KEY (sent), KEY (day), KEY (state, day DESC), KEY (code),
           KEY ((CAST(facts->'$.tags' AS UNSIGNED ARRAY))), KEY (site, (CAST(facts->'$.code' AS CHAR(9) ARRAY))))",
    );
    client.run("SET cte_max_recursion_depth = 2000");
    client.run(
        "INSERT INTO posts (id, slug, site, number, sent, day, state, facts)
         WITH RECURSIVE s (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 1999)
         SELECT n, CONCAT('post-', n), n % 5, n DIV 5, n > 1, DATE '2020-01-01' + INTERVAL n DIV 4 DAY,
           IF(n % 2, 'new', 'done'), JSON_OBJECT('code', CONCAT('c', n), 'tags', JSON_ARRAY(n, n + 1)) FROM s",
    );
    client
}

fn rows_read(server: &TestServer, run: impl FnOnce()) -> u64 {
    let mut client = server.client();
    let query = "SELECT SUM(COUNT_FETCH) FROM performance_schema.table_io_waits_summary_by_table";
    let mut total = || client.rows(query).parse::<u64>().expect("a count");
    let before = total();
    run();
    total() - before
}

#[test]
fn a_repeated_query_is_compiled_once() {
    let server = TestServer::new();
    let mut client = create_posts(&server);
    for query in [
        "SELECT slug FROM posts WHERE id = ? LIMIT 21",
        "SELECT id FROM posts ORDER BY id LIMIT 10 OFFSET ?",
        "SELECT id FROM posts WHERE number = ? AND sent = 1",
    ] {
        for value in ["1", "0", "2"] {
            client.run(&query.replace('?', value));
        }
        assert_eq!(client.0.engine.recompilations(&query.replace('?', "2")), 0, "{query}");
    }
}

#[test]
fn everyday_lookups_read_few_rows() {
    let server = TestServer::new();
    let mut client = create_posts(&server);
    let mut slow = Vec::new();
    for (query, expected) in [
        ("id FROM posts WHERE slug = ['POST-77']", "77"),
        ("id FROM posts WHERE slug IN (['post-7'], 'post-8')", "7 8"),
        ("id FROM posts WHERE slug LIKE ['post-1999%']", "1999"),
        ("id FROM posts WHERE slug = BINARY 'post-77'", "77"),
        ("id FROM posts WHERE site IN (1, [2]) AND number IN ([7], 8)", "36 41 37 42"),
        ("slug FROM posts WHERE sent = [0]", "post-0 post-1"),
        ("id FROM posts WHERE facts->>'$.code' = ['c9']", "9"),
        (
            "slug FROM posts WHERE site > [3] OR site = [3] AND number > [300] ORDER BY site, number LIMIT 1",
            "post-1508",
        ),
        ("id FROM posts WHERE (site, number) > ([3], [398]) ORDER BY site, number LIMIT 2", "1998 4"),
        (
            "id FROM posts WHERE sent <= 1 AND (sent < 1 OR id < [50]) ORDER BY sent DESC, id DESC LIMIT 2",
            "49 48",
        ),
        ("id FROM posts WHERE (day, id) < (['2020-01-03'], [9]) ORDER BY day DESC, id DESC LIMIT 2", "8 7"),
        ("id FROM posts WHERE state = ['new'] ORDER BY day DESC, id LIMIT 3", "1997 1999 1993"),
        ("id FROM posts ORDER BY state, day DESC, id LIMIT 3", "1996 1998 1992"),
        (
            "COUNT(*) FROM posts WHERE day BETWEEN '2020-01-02' AND DATE_ADD('2020-01-02', INTERVAL 2 HOUR)",
            "4",
        ),
        ("COUNT(*) FROM posts WHERE day > NOW() - INTERVAL [1] HOUR", "0"),
        ("MIN(day), MAX(day) FROM posts", "2020-01-01,2021-05-14"),
        ("id FROM posts WHERE [8] MEMBER OF (facts->'$.tags')", "7 8"),
        ("id FROM posts p WHERE site = 4 AND ['c9'] MEMBER OF (p.facts->'$.code')", "9"),
        ("id FROM posts WHERE JSON_CONTAINS(facts->'$.tags', ['8'])", "7 8"),
        ("id FROM posts WHERE JSON_OVERLAPS(JSON_ARRAY([8], 9), facts->'$.tags') FOR UPDATE", "7 8 9"),
        ("id FROM posts p WHERE EXISTS (SELECT * FROM posts WHERE number = p.id AND code = ['c77'])", "15"),
        (
            "id FROM posts p WHERE EXISTS (SELECT 1 FROM posts WHERE p.id = number AND sent = [0] LIMIT 1)",
            "0",
        ),
        ("id FROM posts p WHERE id = [7] AND EXISTS (SELECT 1 FROM posts WHERE id = p.id AND sent = 1)", "7"),
        ("id FROM posts p WHERE EXISTS (SELECT 1 FROM posts WHERE id = p.id AND sent = [0]) LIMIT 1", "0"),
        ("id FROM posts p WHERE id = [3] AND id IN (SELECT site FROM posts)", "3"),
        ("id FROM posts p WHERE id = [3] AND id NOT IN (SELECT id FROM posts WHERE number + site = 0)", "3"),
        ("MIN(id), MAX(id) FROM posts", "0,1999"),
        ("MIN(id) FROM posts WHERE sent = [1]", "2"),
        ("DISTINCT site FROM posts", "0 1 2 3 4"),
        ("COUNT(DISTINCT state) FROM posts", "2"),
        ("state, MAX(day) FROM posts GROUP BY state", "done,2021-05-14 new,2021-05-14"),
        (
            "id FROM posts WHERE site = 2 AND number = (SELECT MAX(number) FROM posts WHERE site = [2])",
            "1997",
        ),
    ] {
        // Each value in brackets is sent once as a literal and once as a parameter.
        let parts: Vec<&str> = query.split(['[', ']']).collect();
        let text: Vec<&str> = parts.iter().step_by(2).copied().collect();
        let values = parts
            .iter()
            .skip(1)
            .step_by(2)
            .map(|it| it.parse().map_or_else(|_| it.trim_matches('\'').into(), Value::Int));
        for (sql, values) in [(parts.concat(), Vec::new()), (text.join("?"), values.collect())] {
            let rows = rows_read(&server, || {
                let result = client.execute(&format!("SELECT {sql}"), &values).expect(&sql);
                assert_eq!(text_of(&result.rows), expected, "{sql}");
            });
            slow.extend((rows > 10).then_some((sql, rows)));
        }
    }
    assert_eq!(slow, []);
}

#[test]
fn bound_patterns_find_the_same_rows_as_a_table_scan() {
    let server = TestServer::new();
    let mut client = server.client();
    for collation in ["0900_ai_ci", "general_ci", "bin", "cs_0900_ai_ci"] {
        client.run(&format!("DROP TABLE IF EXISTS t; CREATE TABLE t (id SERIAL, s VARCHAR(9) COLLATE utf8mb4_{collation}, KEY (s))"));
        client.run(&format!("INSERT INTO t (s) VALUES ('12'), ({})", COLUMNS[2].1.join("), (")));
        let patterns = ["a%", "%b%", "A", "ab_", "c%", "", "a😀%", "á%", "1%", "a\\%"].map(Value::from);
        for pattern in patterns.into_iter().chain([Value::Null, Value::Int(12)]) {
            let [indexed, plain] = ["s", "CONCAT(s)"].map(|operand| {
                let sql = format!("SELECT id FROM t WHERE {operand} LIKE ? ORDER BY id + 0");
                text_of(&client.execute(&sql, std::slice::from_ref(&pattern)).expect(&sql).rows)
            });
            assert_eq!(indexed, plain, "{collation}: {pattern:?}");
        }
    }
}

#[test]
fn covering_index_and_offset_fetch_no_rows() {
    let server = TestServer::new();
    let mut client = create_posts(&server);
    for (query, expected) in [
        ("SELECT COUNT(*), SUM(number), SUM(id) FROM posts WHERE site < 1", "400,79800,399000"),
        ("SELECT COUNT(*) FROM posts WHERE state = 'new'", "1000"),
        ("SELECT slug FROM posts ORDER BY day, id LIMIT 1 OFFSET 1500", "post-1500"),
    ] {
        let before = server.store.reads();
        assert_eq!(client.rows(query), expected);
        assert!(server.store.reads() - before < 20, "{query}");
    }
}

#[test]
fn workers_lock_only_their_own_rows() {
    let server = TestServer::new();
    let mut workers = [create_posts(&server), server.client(), server.client()];
    for (number, (worker, job)) in workers.iter_mut().zip(["1997", "1999", "1993"]).enumerate() {
        worker.run("SET innodb_lock_wait_timeout = 1; BEGIN");
        let next =
            "SELECT id FROM posts WHERE state = 'new' ORDER BY day DESC, id LIMIT 1 FOR UPDATE SKIP LOCKED";
        assert_eq!(worker.rows(next), job);
        assert_eq!(worker.affected(&format!("UPDATE posts SET number = -1 WHERE slug = 'post-{number}'")), 1);
    }
}

#[test]
fn too_many_combinations_of_lists_are_filtered_instead() {
    let server = TestServer::new();
    let list = (0..200).map(|n| (2 * n).to_string()).collect::<Vec<_>>().join(",");
    let query = format!("SELECT COUNT(*) FROM posts WHERE site IN ({list}) AND number IN ({list})");
    assert_eq!(create_posts(&server).rows(&query), "600");
}

const COLUMNS: [(&str, &[&str]); 5] = [
    ("a", &["NULL", "-1", "0", "255"]),
    ("b", &["NULL", "1", "2", "2.5", "18446744073709551615"]),
    (
        "s",
        &["NULL", "''", "'a'", "'A'", "'a '", "'abc'", "'ábd'", "'aßx'", "'assx'", "'ast'", "'a😀b'", "'ch'"],
    ),
    ("d", &["NULL", "'2020-01-01'", "'2020-01-01 10:00:00'", "'2020-01-01 10:00:00.4'", "DATE '2020-01-02'"]),
    ("id", &["0", "17", "60", "119"]),
];

const ARRAYS: &[&str] =
    &["NULL", "'[]'", "'[1]'", "'[1, 2, 2]'", "'[3, 2.0]'", "'[2.5]'", "'3'", r#"'["1", 4]'"#];

impl Random {
    fn comparison(&mut self) -> String {
        let (column, values) = *self.pick(&COLUMNS);
        let [x, y] = [(); 2].map(|()| *self.pick(values));
        match self.below(20) {
            11 | 12 => format!("NOT ({})", self.comparison()),
            13..=15 => {
                format!("({} {} {})", self.comparison(), self.pick(&["OR", "OR", "AND"]), self.comparison())
            }
            16 => format!("({x} IS NULL OR {x} {} {column})", self.pick(&["=", "<", ">="])),
            17 => format!("{column} {}", self.pick(&["IS NULL", "IS NOT NULL", ""])),
            18 => format!("{column} <> {x}"),
            19 => format!(
                "{column} {} (SELECT {column} FROM @ i WHERE id % 7 = 3)",
                self.pick(&["IN", "NOT IN"])
            ),
            8 => {
                format!("{} MEMBER OF (j)", self.pick(&["1", "2.00", "2.5", "'1'", "-1", "'x'", "NULL", "a"]))
            }
            9 => format!("JSON_{}(j, {})", self.pick(&["CONTAINS", "OVERLAPS"]), self.pick(ARRAYS)),
            10 => {
                format!("EXISTS (SELECT 1 FROM @ i WHERE i.{column} = @.{column} AND {})", self.comparison())
            }
            0 | 1 => format!("{column} IN ({x}, {y})"),
            2 => format!("{column} BETWEEN {x} AND {y}"),
            3 => (*self.pick(&["s LIKE 'a%'", "s LIKE 'ab_'", "s = BINARY 'A'", "a IS NULL", "id % 3 = 0"]))
                .to_owned(),
            _ => format!("{column} {} {x}", self.pick(&["=", "=", "<=>", "<", "<=", ">", ">="])),
        }
    }

    /// Returns a query on `@` that an index on the two columns may answer.
    fn indexed_query(&mut self, [(p, xs), (q, ys)]: [(&str, &[&str]); 2]) -> String {
        let mut conditions: Vec<String> = (0..self.below(3)).map(|_| self.comparison()).collect();
        let (x, other_x, y, op) =
            (self.pick(xs), self.pick(xs), self.pick(ys), self.pick(&["<", ">", "<=", ">="]));
        match self.below(10) {
            0 => conditions.push(format!("({p} {op} {x} OR {p} = {other_x} AND {q} {op} {y})")),
            1 => conditions.push(format!("({p}, {q}, id) {op} ({x}, {y}, 60)")),
            2 => conditions.push(format!("{p} IN ({x}, {other_x}) AND {q} IN ({y}, {})", self.pick(ys))),
            _ => {}
        }
        let from = format!(
            "FROM @ {} {}",
            if conditions.is_empty() { "" } else { "WHERE" },
            conditions.join(" AND ")
        );
        let [one, two, three] = [(); 3].map(|()| *self.pick(&["", "DESC"]));
        let order = format!("ORDER BY {p} {one}, {q} {two}, id {three} LIMIT {}, 9", self.below(3) * 8);
        match self.below(13) {
            // Equal strings may be spelled differently, so they are not returned.
            0 if p != "s" => format!("SELECT DISTINCT {p} {from} ORDER BY 1 {one}"),
            1 if q != "s" => format!("SELECT MIN({q}), MAX({q}) {from} GROUP BY {p} ORDER BY {p} {one}"),
            2 if p != "s" => format!("SELECT {}({p}) {from}", self.pick(&["MIN", "MAX"])),
            3 => format!("SELECT COUNT(DISTINCT {p}), MAX(id) {from}"),
            4 => format!("SELECT * {from} {order} FOR UPDATE"),
            5 => format!("SELECT COUNT(*), SUM(id) {from}"),
            6 | 7 => format!("SELECT id {from} ORDER BY id {one} FOR SHARE"),
            8 | 9 => format!("SELECT COUNT(*), SUM(id) {from} FOR UPDATE"),
            _ => format!("SELECT id, {p}, {q} {from} {order}"),
        }
    }
}

/// `INDEX_SEEDS` sets the number of seeds, each of which runs 100 queries.
#[test]
fn no_result_depends_on_an_index() {
    let seeds: u64 = std::env::var("INDEX_SEEDS").map_or(15, |count| count.parse().expect("a number"));
    for seed in 1..=seeds {
        let (server, mut random) = (TestServer::new(), Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
        let mut clients = [server.client(), server.client()];
        let on_both = |client: &mut TestClient, sql: &str| {
            ["plain", "indexed"].map(|table| client.rows(&sql.replace('@', table)))
        };
        let first = random.below(4);
        let columns = [COLUMNS[first], COLUMNS[(first + 1 + random.below(3)) % 4]];
        let parts = columns.map(|(name, _)| {
            let length = if name == "s" { random.pick(&["", "(1)", "(2)", "(8)"]) } else { "" };
            format!("{name}{length} {}", random.pick(&["", "DESC"]))
        });
        let definition = format!(
            "id INT NOT NULL, a INT, b BIGINT UNSIGNED, s VARCHAR(9) COLLATE utf8mb4_{}, d {}, j JSON",
            random.pick(&["0900_ai_ci", "general_ci", "unicode_ci", "bin", "0900_as_cs"]),
            random.pick(&["DATE", "DATETIME", "TIMESTAMP(3) NULL"]),
        );
        let keys = format!(
            "PRIMARY KEY (id), KEY ({}), KEY ({}(CAST(j AS {} ARRAY)))",
            parts.join(", "),
            random.pick(&["", "", "a, ", "s(2), "]),
            random.pick(&["UNSIGNED", "DECIMAL(4, 1)", "CHAR(5)"])
        );
        clients[0]
            .run(&format!("CREATE TABLE plain ({definition}); CREATE TABLE indexed ({definition}, {keys})"));
        let rows: Vec<String> = (0..120)
            .map(|id| {
                format!(
                    "({id}, {}, {})",
                    [0, 1, 2, 3].map(|at| *random.pick(COLUMNS[at].1)).join(", "),
                    random.pick(ARRAYS)
                )
            })
            .collect();
        on_both(&mut clients[0], &format!("INSERT INTO @ VALUES {}", rows.join(", ")));
        for round in 0..100 {
            if round % 25 == 10 {
                // The transaction changes rows that another session has changed since its snapshot.
                clients[0].run("BEGIN; SELECT 1 FROM plain LIMIT 1");
                for (client, (column, values)) in clients.iter_mut().rev().zip(columns) {
                    on_both(
                        client,
                        &format!(
                            "UPDATE @ SET {column} = {}, j = {} WHERE id % {} = 1",
                            random.pick(values),
                            random.pick(ARRAYS),
                            5 + random.below(5)
                        ),
                    );
                }
            }
            let query = random.indexed_query(columns);
            let [plain, indexed] = on_both(&mut clients[0], &query);
            assert_eq!(indexed, plain, "seed {seed}: {definition}, {keys}: {query}");
        }
    }
}

#[test]
fn locking_read_finds_the_same_years_and_local_times_as_a_plain_read() {
    let mut client = TestServer::new().client();
    client.run("SET time_zone = 'Europe/Berlin'; CREATE TABLE t (y YEAR UNIQUE, at TIMESTAMP UNIQUE)");
    client
        .run("INSERT INTO t VALUES (2001, '2024-10-27 00:30:00+00:00'), (2024, '2024-10-27 01:10:00+00:00')");
    for condition in ["y NOT IN (1e0, 24)", "NOT at >= '2024-10-27 02:30:00'"] {
        let query = format!("SELECT SUM(y) FROM t WHERE {condition}");
        assert_eq!(client.rows(&format!("{query} FOR SHARE")), client.rows(&query), "{query}");
    }
}
