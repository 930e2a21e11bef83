//! Every system table must answer a query as a plain copy of its rows does. Their scans filter and identify rows in
//! their own way.

use node_sql_frontend::system_tables::{databases, tables};
use node_sql_types::types::Value;
use node_tables::definition::TableDef;

use crate::tests::{TestClient, TestServer};

/// Objects of each kind in two databases, with equal names.
const OBJECTS: &str = "
    CREATE TABLE a (id INT PRIMARY KEY, n INT CHECK (n > 0), KEY (n)) PARTITION BY HASH (id) PARTITIONS 2;
    CREATE TABLE b (id INT AUTO_INCREMENT PRIMARY KEY, b INT UNIQUE, FOREIGN KEY (b) REFERENCES b (id));
    CREATE FUNCTION f(x INT) RETURNS INT DETERMINISTIC RETURN x;
    CREATE PROCEDURE p(x INT, y INT) DO 1;
    CREATE VIEW v AS SELECT f(a.id) AS id FROM a, test.b;
    CREATE TRIGGER g BEFORE INSERT ON b FOR EACH ROW DO 1;
    CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1;
    INSERT INTO b VALUES (), ();
    ANALYZE TABLE b UPDATE HISTOGRAM ON id";
const ACCOUNTS: &str = "
    CREATE USER u, u@localhost, w; CREATE ROLE r; GRANT r TO u, w; SET DEFAULT ROLE r TO u, w;
    GRANT SELECT, INSERT ON test.* TO u, w; GRANT SELECT (id), DELETE ON other.b TO u, w;
    GRANT EXECUTE ON PROCEDURE test.p TO u, w";

/// `$t` is the table, `$x` and `$y` are two columns, and `$x1` to `$y3` are their values in three rows.
const QUERIES: &[&str] = &[
    "SELECT $x, $y FROM $t WHERE $x = $x1 AND $y = $y1 OR $x = $x2 AND $y = $y2 OR $x = $x3 AND $y = $y3",
    "SELECT $x, $y FROM $t WHERE ($x, $y) IN (($x3, $y3), ($x1, $y1), ($x3, $y3))",
    "SELECT $x, $y FROM $t WHERE $y = $y3 OR $x = $x3 OR $y = $y1",
    "SELECT DISTINCT $x FROM $t WHERE $y IN ($y2, $y3) OR $x = $x2 AND $y LIKE $y2",
    "SELECT r.$x, s.$y FROM picked r JOIN $t s ON s.$x = r.$x AND s.$y = r.$y OR s.$y = $y1",
    "SELECT r.$x, s.$y FROM $t s RIGHT JOIN picked r ON s.$y = r.$y OR s.$x = r.$x AND s.$y = $y2",
    "SELECT $y, (SELECT COUNT(*) FROM $t s WHERE s.$x = r.$x OR s.$y = r.$y) FROM picked r",
    "SELECT $x, $y FROM picked WHERE ($x, $y) IN (SELECT $x, $y FROM $t WHERE $x = $x1 OR $y = $y3)",
];

/// Returns a table's string columns that identify a row, in pairs. Later columns may change between statements.
fn column_pairs(table: &TableDef) -> Vec<[String; 2]> {
    // The other columns of this table describe the query that reads it.
    if table.name == "events_statements_current" {
        return vec![["SOURCE", "CURRENT_SCHEMA"].map(str::to_owned)];
    }
    let is_name = |name: &str| !name.ends_with("_CATALOG") && !name.eq_ignore_ascii_case("VARIABLE_VALUE");
    let strings =
        table.columns.iter().filter(|column| column.ty.collation().is_some() && is_name(&column.name));
    let mut names: Vec<&str> = strings.map(|column| column.name.as_str()).take(2).collect();
    names.extend(table.columns.iter().map(|column| column.name.as_str()).take(2 - names.len()));
    let mut pairs = vec![[names[0], names[names.len() - 1]]];
    let filtered = ["TABLE_SCHEMA", "TABLE_NAME"];
    pairs.extend(
        Some(filtered).filter(|pair| *pair != pairs[0] && pair.iter().all(|it| table.column(it).is_some())),
    );
    pairs.into_iter().map(|pair| pair.map(|name| format!("`{name}`"))).collect()
}

fn sorted_rows(client: &mut TestClient, sql: &str) -> Result<Vec<Vec<Option<String>>>, String> {
    let answer = client.try_run(sql).map_err(|error| format!("{sql}: {error}"))?;
    let mut rows: Vec<Vec<_>> =
        answer.rows.iter().map(|row| row.iter().map(Value::display).collect()).collect();
    rows.sort();
    Ok(rows)
}

/// Returns whether the table has rows, or the first difference.
fn compare_with_copy(client: &mut TestClient, table: &str, [x, y]: &[String; 2]) -> Result<bool, String> {
    if sorted_rows(client, &format!("SELECT 1 FROM {table} LIMIT 1"))?.is_empty() {
        return Ok(false);
    }
    let columns = if x == y { x.clone() } else { format!("{x}, {y}") };
    client.run("DROP TEMPORARY TABLE IF EXISTS copy, picked");
    sorted_rows(client, &format!("CREATE TEMPORARY TABLE copy SELECT {columns} FROM {table} WHERE FALSE"))?;
    client.run("CREATE TEMPORARY TABLE picked LIKE copy");
    sorted_rows(client, &format!("INSERT INTO copy SELECT {columns} FROM {table}"))?;
    let rows = sorted_rows(client, &format!("SELECT QUOTE({x}), QUOTE({y}) FROM copy"))?;
    let literal = |row: usize, column: usize| {
        let cell = rows.get(rows.len().saturating_sub(1) * row / 2).and_then(|row| row[column].clone());
        cell.unwrap_or_else(|| "NULL".to_owned())
    };
    let fill = |sql: &str, table: &str| {
        let sql = (0..3).fold(sql.to_owned(), |sql, row| {
            sql.replace(&format!("$x{}", row + 1), &literal(row, 0))
                .replace(&format!("$y{}", row + 1), &literal(row, 1))
        });
        sql.replace("$x", x).replace("$y", y).replace("$t", table)
    };
    let pick = "INSERT INTO picked SELECT DISTINCT * FROM copy WHERE ($x, $y) IN (($x1, $y1), ($x2, $y2), ($x3, $y3))";
    sorted_rows(client, &fill(pick, table))?;
    for query in QUERIES {
        let sql = fill(query, table);
        let (found, expected) = (sorted_rows(client, &sql)?, sorted_rows(client, &fill(query, "copy"))?);
        if found != expected {
            return Err(format!(
                "{sql}: {} rows that differ from the copy's {}",
                found.len(),
                expected.len()
            ));
        }
    }
    Ok(true)
}

fn client_with_objects(server: &TestServer) -> TestClient {
    let mut client = server.client();
    client.run(&format!("{OBJECTS}; CREATE DATABASE other; USE other; {OBJECTS}; {ACCOUNTS}"));
    client
}

#[test]
fn every_system_table_answers_as_a_copy_of_its_rows() {
    let server = TestServer::new();
    let mut client = client_with_objects(&server);
    // The queries themselves would add rows to the statement tables.
    client.run("UPDATE performance_schema.setup_consumers SET ENABLED = 'NO'");
    let (mut filled, mut wrong) = (0, Vec::new());
    for table in databases().flat_map(tables) {
        let name = format!("{}.`{}`", table.database, table.name);
        for pair in column_pairs(table) {
            match compare_with_copy(&mut client, &name, &pair) {
                Ok(has_rows) => filled += usize::from(has_rows),
                Err(difference) => wrong.push(difference),
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(filled > 80, "only {filled} tables have rows");
}

#[test]
fn or_returns_a_row_once_even_if_it_changes() {
    let server = TestServer::new();
    let mut client = client_with_objects(&server);
    let rows = "FROM information_schema.TABLE_CONSTRAINTS_EXTENSIONS WHERE TABLE_NAME = 'b' OR CONSTRAINT_SCHEMA = 'other' AND TABLE_NAME = 'b'";
    assert_eq!(client.rows(&format!("SELECT COUNT(*) {rows}")), "6");
    // The function changes AUTO_INCREMENT between the scans of the two branches.
    client.run("CREATE FUNCTION grow() RETURNS INT BEGIN INSERT INTO other.b VALUES (); RETURN 1; END");
    let changing = "SELECT TABLE_NAME, grow() FROM information_schema.TABLES \
        WHERE TABLE_SCHEMA = 'other' AND TABLE_NAME = 'b' OR TABLE_SCHEMA = 'other' AND TABLE_TYPE = 'BASE TABLE'";
    assert_eq!(client.run(changing).rows.len(), 2);
}
