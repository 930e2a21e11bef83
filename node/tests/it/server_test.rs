//! `playground test` with a server that is already running. `make suites SUITE=bugs ONLY=server` covers every kind of finding.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use serde_json::{Value, json};

use crate::harness::{PlaygroundFixture, TestManifest, borealis_node, members, name_of, query_value, run};

/// A shell function that sends a request and expects a status. A third argument replaces the method, and a fourth is the body.
pub(crate) const POST: &str = r#"post() {
  exec 3<>"/dev/tcp/127.0.0.1/${SERVER_URL##*:}"
  printf '%s /%s HTTP/1.1\r\nHost: shop\r\nCookie: id=%s\r\nContent-Length: %s\r\n\r\n%s' \
    "${3:-POST}" "$1" "$COOKIE" "${#4}" "$4" >&3
  read -r _ status _ <&3 && [ "$status" = "$2" ]
}"#;

fn answer(database: OptsBuilder, path: &str) -> mysql::Result<u16> {
    let (mut sql, (action, id)) = (Conn::new(database.clone())?, path[1..].split_once('/').expect("an ID"));
    match action {
        "cart" => sql.exec_drop("INSERT IGNORE INTO carts VALUES (?, NULL)", (id,))?,
        "redeem" => {
            sql.query_drop("START TRANSACTION")?;
            if sql
                .exec_first::<u8, _, _>(
                    "SELECT /* pay.py:7 */ 1 FROM carts WHERE coupon IS NOT NULL AND id <> ?",
                    (id,),
                )?
                .is_some()
            {
                return Ok(409);
            }
            sql.query_drop("SAVEPOINT a")?;
            sql.exec_drop("UPDATE carts SET coupon = 'secret-value' WHERE id = ?", (id,))?;
            sql.query_drop("RELEASE SAVEPOINT a")?;
            sql.query_drop("COMMIT")?;
        }
        _ => {
            // The lock of a transaction that writes nothing applies only to its own writer.
            let mut mutex = Conn::new(database)?;
            mutex.query_drop("START TRANSACTION")?;
            mutex.query_drop("SELECT id FROM rooms WHERE id = 7 FOR UPDATE")?;
            if sql.query_first::<u8, _>("SELECT 1 FROM bookings WHERE room = 7")?.is_none() {
                sql.query_drop("INSERT INTO bookings (room) VALUES (7)")?;
            }
            mutex.query_drop("COMMIT")?;
        }
    }
    Ok(200)
}

/// Serves requests until the test's process ends, and returns its URL.
pub(crate) fn serve(answer: impl Fn(&str) -> mysql::Result<u16> + Send + Sync + 'static) -> String {
    serve_with_cookies(move |path, _| Ok((answer(path)?, None)))
}

/// `answer` also gets the value of the client's cookie, and may return a new one.
pub(crate) fn serve_with_cookies(
    answer: impl Fn(&str, &str) -> mysql::Result<(u16, Option<String>)> + Send + Sync + 'static,
) -> String {
    serve_with_bodies(move |path, cookie, _| {
        answer(path, cookie).map(|(status, new)| (status, new, String::new()))
    })
}

/// `answer` also gets the request's body, and returns that of the response.
pub(crate) fn serve_with_bodies(
    answer: impl Fn(&str, &str, &str) -> mysql::Result<(u16, Option<String>, String)> + Send + Sync + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let handle = Arc::new(move |mut stream: TcpStream| {
        let mut reader = BufReader::new(&stream);
        let lines = reader.by_ref().lines().map_while(Result::ok);
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        if let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) {
            let value = |prefix| head.iter().find_map(|line| line.strip_prefix(prefix)).unwrap_or_default();
            let length = value("Content-Length: ").parse().unwrap_or_default();
            let body = std::io::read_to_string(reader.take(length)).unwrap_or_default();
            let (status, cookie, body) =
                answer(path, value("Cookie: id="), &body).unwrap_or((500, None, String::new()));
            let header = cookie.map(|value| format!("Set-Cookie: id={value}\r\n")).unwrap_or_default();
            _ = write!(stream, "HTTP/1.1 {status} -\r\n{header}Content-Length: {}\r\n\r\n{body}", body.len());
        }
    });
    std::thread::spawn(move || {
        for (stream, handle) in listener.incoming().flatten().zip(std::iter::repeat(handle)) {
            std::thread::spawn(move || handle(stream));
        }
    });
    url
}

pub(crate) fn start(manifest: TestManifest) -> (PlaygroundFixture, Conn) {
    let cluster = PlaygroundFixture::up(&TestManifest { storage: 3, instances: 2, ..manifest }, &[]);
    for instance in members(&cluster.status(), "instances") {
        run(&mut cluster.connect(&name_of(instance)), "SET GLOBAL borealis_application_tests = ON");
    }
    let mut admin = cluster.connect(&cluster.writer());
    run(&mut admin, "CREATE TABLE carts (id INT PRIMARY KEY, coupon TEXT)");
    run(&mut admin, "CREATE TABLE bookings (id INT AUTO_INCREMENT PRIMARY KEY, room INT, KEY (room))");
    run(&mut admin, "CREATE TABLE rooms (id INT PRIMARY KEY) SELECT 7 AS id");
    (cluster, admin)
}

/// Returns the exit code, the report, and all output.
pub(crate) fn test(
    cluster: &PlaygroundFixture,
    server: &str,
    options: &str,
    tests: &str,
) -> (Option<i32>, Value, String) {
    let (status, mut command) = (cluster.status(), borealis_node());
    command.args(["playground", "test", "-o", "json", "--server", server]).args(options.split(' '));
    for instance in members(&status, "instances") {
        command.args(["--url", &format!("mysql://admin@127.0.0.1:{}/app", instance["port"])]);
    }
    command.env("COOKIE", "secret-value");
    command.env("MYSQL_PWD", status["credentials"]["password"].as_str().expect("a password"));
    let output = command
        .args(["--", "bash", "-c", &format!("{POST}; {tests}")])
        .stdin(Stdio::null())
        .output()
        .expect("it starts");
    let text = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    (output.status.code(), serde_json::from_slice(&output.stdout).expect("a JSON report"), text)
}

pub(crate) fn findings(report: &Value, keys: &[&str]) -> Value {
    let findings = members(report, "scenarios").filter(|one| !one["problem"].is_null());
    findings.map(|one| Value::from_iter(keys.iter().map(|key| one[key].clone()))).collect()
}

#[test]
fn races_are_found_on_one_writer_and_on_two_and_the_data_is_restored() {
    let (cluster, mut admin) = start(TestManifest::multi_master());
    let database = cluster.address(&cluster.writer());
    let server = serve(move |path| answer(database.clone(), path));
    // The second cart is created after the first has used the coupon.
    let tests =
        "post cart/1 200 && post redeem/1 200 && post cart/2 200 && post redeem/2 409 && post book/7 200";
    let (code, report, text) = test(&cluster, &server, "--scenarios=race --reset-database=app", tests);
    let expected = json!([
        ["POST /book/{id} with itself", null, true],
        ["POST /redeem/{id} with a later one", "pay.py:7", false]
    ]);
    assert_eq!(
        (code, findings(&report, &["request", "source", "needs_several_writers"])),
        (Some(1), expected),
        "{text}"
    );
    assert!(text.contains("On two writers they conflict at carts (id=1), and one fails."), "{text}");
    assert!(text.contains("coupon='***'") && !text.contains("secret-value"), "{text}");
    run(&mut admin, "SET aurora_mm_session_consistency_level = 'REGIONAL_RAW'");
    let left = "SELECT COUNT(*) + (SELECT COUNT(*) FROM carts) FROM information_schema.schemata WHERE schema_name LIKE '%test_state%'";
    assert_eq!(query_value(&mut admin, left), 0);
}

#[test]
fn dead_connection_and_forgotten_retry_are_advice_and_nothing_is_reset_without_consent() {
    let (cluster, _) = start(TestManifest::single_master());
    let (database, pool) = (cluster.address(&cluster.writer()), Mutex::new(None));
    let server = serve(move |path| {
        let kept = pool.lock().expect("no panic").take();
        let mut sql = kept.map_or_else(|| Conn::new(database.clone()), Ok)?;
        let mut insert = |statement| sql.query_drop(statement);
        match path {
            "/cart" => insert("INSERT INTO carts VALUES (1, '')")
                .or_else(|_| insert("INSERT INTO carts VALUES (1, '')"))?,
            _ => insert("INSERT INTO bookings () VALUES ()")?,
        }
        *pool.lock().expect("no panic") = Some(sql);
        Ok(200)
    });
    let test = |options| test(&cluster, &server, options, "post cart 200 && post book 200");
    let (code, report, text) = test("--scenarios=deadlock,idle-disconnect --reset-database=app");
    let expected = json!([["POST /cart", "dead-connection", true], ["POST /book", "unhandled-error", true]]);
    assert_eq!((code, findings(&report, &["request", "problem", "advice"])), (Some(0), expected), "{text}");
    assert_eq!(test("--scenarios=idle-disconnect --fail-on-advice --reset-database=app").0, Some(1));

    let assert_refused = |options, message| {
        let (code, _, text) = test(options);
        assert!(code == Some(2) && text.contains(message), "{text}");
    };
    assert_refused("--allow-errors", "name the database with --reset-database");
    assert_refused("--reset-database=mysql", "names no database");
    assert_refused("--reset-database=app --check=nothing", "this --check is invalid");
    run(&mut cluster.connect(&cluster.writer()), "CREATE DATABASE borealis_test_state_0_0");
    assert_refused("--reset-database=app", "without a record of their sources: borealis_test_state_0_0");
}

#[test]
fn server_with_one_worker_is_untested_unless_that_is_allowed() {
    let (cluster, _) = start(TestManifest::single_master());
    let database = Mutex::new(cluster.address(&cluster.writer()));
    let server = serve(move |path| {
        let only_worker = database.lock().expect("no panic");
        answer(only_worker.clone(), path)
    });
    let tests = "post book/7 200 && post book/7 200";
    let options = "--scenarios=race,lost-commit --reset-database=app";
    let (code, report, text) = test(&cluster, &server, options, tests);
    let coverage = json!({"recorded": 2, "tested": 0, "read_only": 1, "untested": 1});
    assert_eq!((code, &report["coverage"]), (Some(3), &coverage), "{text}");
    assert_eq!(report["untested"]["POST /book/{id}"], "the server did not handle two requests at once");
    let (code, _, text) = test(&cluster, &server, &format!("{options} --allow-untested"), "post book/7 200");
    assert_eq!(code, Some(0), "{text}");
}

#[test]
fn writes_through_functions_ddl_and_xa_are_noticed() {
    let (cluster, mut admin) = start(TestManifest::single_master());
    run(&mut admin, "CREATE DATABASE other; CREATE TABLE other.t (n INT)");
    for (name, table) in [("book", "bookings"), ("elsewhere", "other.t")] {
        let body = format!("BEGIN INSERT INTO {table} () VALUES (); RETURN 1; END");
        run(&mut admin, &format!("CREATE FUNCTION {name}() RETURNS INT DETERMINISTIC {body}"));
    }
    let database = cluster.address(&cluster.writer());
    let server = serve(move |path| {
        Conn::new(database.clone())?.query_drop(match path {
            "/direct" => "INSERT INTO bookings () VALUES ()",
            "/function" => "SELECT book()",
            "/query" => "SELECT book() FROM rooms",
            "/ddl" => "TRUNCATE carts",
            "/xa" => {
                "XA START 'a'; INSERT INTO bookings () VALUES (); XA END 'a'; XA PREPARE 'a'; XA COMMIT 'a'"
            }
            "/other_function" => "DO elsewhere()",
            _ => "TRUNCATE other.t",
        })?;
        Ok(200)
    });
    let test = |tests: &str| {
        test(&cluster, &server, "--scenarios=lost-commit --allow-errors --reset-database=app", tests)
    };
    let (code, report, text) =
        test("for path in function query ddl xa direct; do post $path 200 || exit; done");
    let coverage = json!({"recorded": 5, "tested": 1, "read_only": 0, "untested": 4});
    assert_eq!((code, &report["coverage"]), (Some(3), &coverage), "{text}");
    for path in ["other_function", "other_ddl"] {
        let (code, _, text) = test(&format!("post direct 200 && post {path} 200"));
        assert!(code == Some(2) && text.contains("also writes the database other"), "{text}");
    }
}

#[test]
fn request_that_may_hide_its_work_is_untested() {
    let (cluster, mut admin) = start(TestManifest::single_master());
    run(
        &mut admin,
        "CREATE TABLE leases (id INT PRIMARY KEY, expires DATETIME) SELECT 1 AS id, '2020-01-01' AS expires",
    );
    let database = cluster.address(&cluster.writer());
    let server = serve(move |path| {
        let mut sql = Conn::new(database.clone())?;
        match path {
            "/cart" => sql.query_drop("INSERT INTO carts VALUES (1, '')")?,
            "/book" | "/quick_book" => sql.query_drop("INSERT INTO bookings () VALUES ()")?,
            "/renew" => sql.query_drop("UPDATE leases SET expires = UTC_TIMESTAMP() + INTERVAL 1 HOUR")?,
            "/queue" => return Ok(202),
            "/later" => drop(std::thread::spawn(move || sql.query_drop("DO SLEEP(1); DELETE FROM rooms"))),
            _ => {}
        }
        Ok(200)
    });
    let test = |options: &str, tests: &str| {
        let options = format!("--scenarios=lost-commit --allow-errors --reset-database=app{options}");
        test(&cluster, &server, &options, &format!("post cart 200 && {tests}"))
    };
    let tests =
        "post quick_book 200 GET && post book 200 && post renew 200 && post queue 202 && post search 200";
    let (code, report, text) = test("", tests);
    let untested = Vec::from_iter(report["untested"].as_object().expect("a map").keys().map(String::as_str));
    assert_eq!(code, Some(3), "{text}");
    for route in ["POST /book", "POST /renew", "POST /queue"] {
        assert!(untested.contains(&route) && !untested.contains(&"POST /search"), "{text}");
    }
    let (code, report, text) = test(" --compare=leases", "post renew 200");
    assert_eq!((code, &report["coverage"]["tested"]), (Some(0), &json!(2)), "{text}");
    let (code, _, text) = test("", "post later 200");
    assert!(
        code == Some(3) && text.contains("POST /later: Untested, because it may write long after"),
        "{text}"
    );
}

#[test]
fn value_that_varies_only_now_and_then_is_no_finding() {
    let (cluster, _) = start(TestManifest::single_master());
    let (database, clean_calls) = (cluster.address(&cluster.writer()), AtomicUsize::new(0));
    let server = serve(move |_| {
        let mut sql = Conn::new(database.clone())?;
        let mut book = |room: u8| sql.exec_drop("INSERT INTO bookings (room) VALUES (?)", (room,));
        // As if by chance, the second room is chosen in each run with a fault, and in one of the later control runs.
        book(if clean_calls.load(Relaxed) == 6 { 2 } else { 1 })
            .inspect(|()| _ = clean_calls.fetch_add(1, Relaxed))
            .or_else(|_| book(2))
            .map(|()| 200)
    });
    let (code, _, text) =
        test(&cluster, &server, "--scenarios=deadlock --reset-database=app", "post book 200");
    assert_eq!(code, Some(0), "{text}");
}
