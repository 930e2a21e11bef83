//! `playground test` with a server that is already running. `make bugs-test ONLY=server` covers every kind of finding.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use serde_json::{Value, json};

use crate::harness::{PlaygroundFixture, TestManifest, borealis_node, members, name_of, query_value, run};

/// The second cart is created after the first has used the coupon.
const TESTS: &str = r#"post() {
  exec 3<>"/dev/tcp/127.0.0.1/${SERVER_URL##*:}"
  printf 'POST /%s HTTP/1.1\r\nHost: shop\r\nCookie: id=%s\r\n\r\n' "$1" "$COOKIE" >&3
  read -r _ status _ <&3 && [ "$status" = "$2" ]
}
post cart/1 200 && post redeem/1 200 && post cart/2 200 && post redeem/2 409 && post book/7 200"#;

fn answer(database: OptsBuilder, path: &str) -> mysql::Result<u16> {
    let (mut sql, (action, id)) = (Conn::new(database)?, path[1..].split_once('/').expect("an ID"));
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
        _ => sql.query_drop(
            "INSERT INTO bookings (room) SELECT 7 WHERE NOT EXISTS (SELECT 1 FROM bookings WHERE room = 7)",
        )?,
    }
    Ok(200)
}

/// Serves requests on one writer until the test's process ends, and returns its URL.
fn serve(database: OptsBuilder) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let handle = move |mut stream: TcpStream, database| {
        let head = Vec::from_iter(
            BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()),
        );
        if let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) {
            _ = write!(
                stream,
                "HTTP/1.1 {} -\r\nContent-Length: 0\r\n\r\n",
                answer(database, path).unwrap_or(500)
            );
        }
    };
    std::thread::spawn(move || {
        for (stream, database) in listener.incoming().flatten().zip(std::iter::repeat(database)) {
            std::thread::spawn(move || handle(stream, database));
        }
    });
    url
}

#[test]
fn races_are_found_on_one_writer_and_on_two_and_the_data_is_restored() {
    let cluster = PlaygroundFixture::up(
        &TestManifest { storage: 3, instances: 2, ..TestManifest::multi_master() },
        &[],
    );
    let (status, mut admin) = (cluster.status(), cluster.connect(&cluster.writer()));
    run(&mut admin, "CREATE TABLE carts (id INT PRIMARY KEY, coupon TEXT)");
    run(&mut admin, "CREATE TABLE bookings (id INT AUTO_INCREMENT PRIMARY KEY, room INT, KEY (room))");
    for instance in members(&status, "instances") {
        run(&mut cluster.connect(&name_of(instance)), "SET GLOBAL borealis_application_tests = ON");
    }
    let server = serve(cluster.address(&cluster.writer()));
    let test = |options: &[&str]| {
        let mut command = borealis_node();
        command
            .args(["playground", "test", "-o", "json", "--scenarios", "race", "--server", &server])
            .args(options);
        for instance in members(&status, "instances") {
            command.args(["--url", &format!("mysql://admin@127.0.0.1:{}/app", instance["port"])]);
        }
        command.env("COOKIE", "secret-value");
        command.env("MYSQL_PWD", status["credentials"]["password"].as_str().expect("a password"));
        let output =
            command.args(["--", "bash", "-c", TESTS]).stdin(Stdio::null()).output().expect("it starts");
        let text = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
        (output.status.code(), serde_json::from_slice::<Value>(&output.stdout).expect("a JSON report"), text)
    };
    for (options, message) in [
        (&[][..], "name the database with --reset-database"),
        (&["--reset-database", "mysql"], "names no database"),
    ] {
        let (code, _, text) = test(options);
        assert!(code == Some(2) && text.contains(message), "{text}");
    }

    let (code, report, text) = test(&["--reset-database", "app"]);
    let findings = members(&report, "scenarios").filter(|one| one["outcome"] == "failed");
    let findings = Vec::from_iter(
        findings.map(|one| ["request", "source", "needs_several_writers"].map(|key| &one[key])),
    );
    let expected = json!([
        ["POST /redeem/{id} with a later one", "pay.py:7", false],
        ["POST /book/{id} with itself", null, true]
    ]);
    assert_eq!((code, json!(findings)), (Some(1), expected), "{text}");
    assert!(text.contains("On two writers they conflict at carts (id=1), and one fails."), "{text}");
    assert!(text.contains("coupon='***'") && !text.contains("secret-value"), "{text}");
    run(&mut admin, "SET aurora_mm_session_consistency_level = 'REGIONAL_RAW'");
    let left = "SELECT COUNT(*) + (SELECT COUNT(*) FROM carts) FROM information_schema.schemata WHERE schema_name LIKE '%test_state%'";
    assert_eq!(query_value(&mut admin, left), 0);
}
