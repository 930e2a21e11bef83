use std::io::Write;

use mysql::prelude::Queryable;
use mysql::{ChangeUserOpts, Compression, Conn, LocalInfileHandler, OptsBuilder, Row, Value};
use node_mysql::Server;
use sha2::{Digest, Sha256};

use crate::backend::serve;
use crate::raw::RawClient;

pub(crate) fn options(server: &Server, user: &str, password: &str) -> OptsBuilder {
    OptsBuilder::new()
        .ip_or_hostname(Some("127.0.0.1"))
        .tcp_port(server.local_addr().port())
        .user(Some(user))
        .pass(Some(password))
        .prefer_socket(false)
        .max_allowed_packet(Some(128 << 20))
}

fn connect(server: &Server) -> Conn {
    Conn::new(options(server, "app", "secret").db_name(Some("shop"))).expect("logged in")
}

#[test]
fn rows_come_through_the_text_protocol() {
    let (server, _) = serve();
    let mut client = connect(&server);
    assert_eq!(client.query_first::<String, _>("db").expect("a row"), Some("shop".to_owned()));
    let rows: Vec<(i64, String)> = client.query("rows 1000 100").expect("rows");
    assert_eq!(rows.len(), 1000);
    assert_eq!(rows[999], (999, "x".repeat(100)));
    let row: Row = client.query_first("types").expect("a row").expect("a row");
    let texts: Vec<Option<String>> = (0..row.len()).map(|at| row.get(at).expect("a column")).collect();
    let want = [
        "-1",
        "-300",
        "-70000",
        "18446744073709551615",
        "1.5",
        "-2.25",
        "12.50",
        "2026-11-24",
        "2026-11-24 01:02:03.000004",
        "-30:01:02",
        "grün",
        "",
        "2026-11-24 05:06:07",
    ];
    for (got, want) in texts.iter().zip(want) {
        assert_eq!(got.as_deref().unwrap_or(""), want);
    }
    assert_eq!(texts[11], None);
}

#[test]
fn rows_come_through_the_binary_protocol() {
    let (server, _) = serve();
    let mut client = connect(&server);
    let row: Row = client.exec_first("types", ()).expect("a row").expect("a row");
    let got = row.unwrap();
    let want = [
        Value::Int(-1),
        Value::Int(-300),
        Value::Int(-70_000),
        Value::UInt(u64::MAX),
        Value::Float(1.5),
        Value::Double(-2.25),
        Value::Bytes(b"12.50".to_vec()),
        Value::Date(2026, 11, 24, 0, 0, 0, 0),
        Value::Date(2026, 11, 24, 1, 2, 3, 4),
        Value::Time(true, 1, 6, 1, 2, 0),
        Value::Bytes("grün".as_bytes().to_vec()),
        Value::NULL,
        Value::Date(2026, 11, 24, 5, 6, 7, 0),
    ];
    assert_eq!(got, want);
}

#[test]
fn parameters_of_all_types_arrive() {
    let (server, _) = serve();
    let mut client = connect(&server);
    let parameters = vec![
        Value::Int(-5),
        Value::UInt(u64::MAX),
        Value::Double(2.5),
        Value::Bytes(b"text".to_vec()),
        Value::NULL,
        Value::Date(2026, 1, 2, 3, 4, 5, 6),
        Value::Time(false, 1, 2, 3, 4, 0),
    ];
    let statement = client.prep("echo ? ? ? ? ? ? ?").expect("prepared");
    for _ in 0..3 {
        let row: Row = client.exec_first(&statement, &parameters).expect("a row").expect("a row");
        let got: Vec<Option<String>> = (0..row.len()).map(|at| row.get(at).expect("a column")).collect();
        let want =
            ["-5", "18446744073709551615", "2.5", "text", "", "2026-01-02 03:04:05.000006", "26:03:04"];
        for (got, want) in got.iter().zip(want) {
            assert_eq!(got.as_deref().unwrap_or(""), want);
        }
    }
    client.close(statement).expect("closed");
    assert!(client.prep("nonsense").is_err());
    client.ping().expect("still there");
}

#[test]
fn large_values_round_trip() {
    let (server, _) = serve();
    for compression in [None, Some(Compression::default())] {
        let options = options(&server, "app", "secret").compress(compression);
        let mut client = Conn::new(options).expect("logged in");
        for length in [0xff_ffff - 1, 0xff_ffff, 0xff_ffff + 1, 20 << 20] {
            let sql = format!("length {}", "x".repeat(length - 8));
            let got: Option<usize> = client.query_first(sql).expect("a row");
            assert_eq!(got, Some(length - 1), "a packet of {length} bytes");
            let (_, pad): (i64, Vec<u8>) =
                client.query_first(format!("rows 1 {length}")).expect("a row").expect("a row");
            assert_eq!(pad.len(), length);
            // Long data, in several packets.
            let back: Option<Vec<u8>> = client.exec_first("echo ?", (vec![b'y'; length],)).expect("a row");
            assert_eq!(back.map(|back| back.len()), Some(length));
        }
    }
}

#[test]
fn compressed_protocol_supports_all_commands() {
    let (server, _) = serve();
    let options = options(&server, "app", "secret").compress(Some(Compression::default()));
    let mut client = Conn::new(options).expect("logged in");
    let rows: Vec<(i64, String)> = client.query("rows 5000 1000").expect("rows");
    assert_eq!(rows[4999], (4999, "x".repeat(1000)));
    let mut results = client.query_iter("insert;rows 2 3;nonsense").expect("results");
    assert_eq!(results.iter().expect("no rows").count(), 0);
    assert_eq!(results.iter().expect("rows").count(), 2);
    drop(results);
    for length in [0, 10, 3 << 20] {
        client.set_local_infile_handler(Some(LocalInfileHandler::new(move |_, file| {
            file.write_all(&vec![b'7'; length])
        })));
        client.query_drop("file").expect("taken");
        assert_eq!(client.affected_rows(), length as u64);
    }
    let other = ChangeUserOpts::DEFAULT.with_user(Some("other".to_owned()));
    client.change_user(other.with_pass(Some("secret".to_owned()))).expect("changed");
    assert_eq!(client.query_first::<String, _>("user").expect("a row").as_deref(), Some("other"));
    client.reset().expect("reset");
    client.ping().expect("still there");
    assert_eq!(client.exec_first::<i64, _, _>("echo ?", (7,)).expect("a row"), Some(7));
}

#[test]
fn call_returns_out_parameters_as_its_last_result_set() {
    let (server, _) = serve();
    let mut client = RawClient::login(server.local_addr());
    client.write(0, &[&[22][..], b"call"].concat());
    assert_eq!(client.read().expect("prepared").1[..5], [0, 1, 0, 0, 0]);
    // Request a cursor, which CALL does not open.
    client.write(0, &[23, 1, 0, 0, 0, 1, 1, 0, 0, 0]);
    let mut ends = Vec::new();
    loop {
        let (_, payload) = client.read().expect("a packet");
        match (payload[0], payload.len()) {
            (0xfe, 5) => ends.push(u16::from_le_bytes([payload[3], payload[4]])),
            (0, 7) => break,
            _ => {}
        }
    }
    // Both EOF packets of a result carry its MORE_RESULTS and OUT_PARAMETERS flags.
    assert_eq!(ends, [2 | 8, 2 | 8, 2 | 8 | 0x1000, 2 | 8 | 0x1000]);
    client.ping();
}

#[test]
fn several_statements_give_several_results() {
    let (server, _) = serve();
    let mut client = connect(&server);
    let mut results = client.query_iter("insert;rows 2 3;begin;rows 1 1").expect("results");
    let mut seen = Vec::new();
    while let Some(result) = results.iter() {
        seen.push((result.affected_rows(), result.last_insert_id(), result.count()));
    }
    assert_eq!(seen, [(3, Some(300), 0), (0, None, 2), (0, None, 0), (0, None, 1)]);
    drop(results);
    // An error stops the batch; earlier results remain valid.
    let mut results = client.query_iter("rows 2 3;nonsense;rows 1 1").expect("results");
    assert_eq!(results.iter().expect("rows").count(), 2);
    let next = results.iter().map(|result| result.filter_map(Result::err).count());
    assert!(next.is_none_or(|errors| errors == 1));
    drop(results);
    client.ping().expect("still there");
}

#[test]
fn an_error_after_the_first_rows_ends_the_result() {
    let (server, _) = serve();
    let mut client = connect(&server);
    let error = client.query::<i32, _>("half").expect_err("an error");
    assert!(matches!(error, mysql::Error::MySqlError(error) if error.code == 1205));
    let error = client.exec::<i32, _, _>("half", ()).expect_err("an error");
    assert!(matches!(error, mysql::Error::MySqlError(error) if error.code == 1205));
    client.ping().expect("still there");
}

#[test]
fn login_requires_the_password_and_an_existing_database() {
    let (server, _) = serve();
    let code = |user, password, database: Option<&str>| match Conn::new(
        options(&server, user, password).db_name(database),
    ) {
        Err(mysql::Error::MySqlError(error)) => error.code,
        other => other.map(|_| 0).expect("an answer"),
    };
    assert_eq!(code("app", "secret", None), 0);
    assert_eq!(code("guest", "", None), 0);
    assert_eq!(code("app", "wrong", None), 1045);
    assert_eq!(code("app", "", None), 1045);
    assert_eq!(code("ghost", "secret", None), 1045);
    assert_eq!(code("app", "secret", Some("missing")), 1049);
}

#[test]
fn password_is_sent_encrypted_for_a_salted_hash() {
    let (server, _) = serve();
    Conn::new(options(&server, "moved", "secret")).expect("logged in").ping().expect("an answer");
    let refused = Conn::new(options(&server, "moved", "wrong"));
    assert!(matches!(refused, Err(mysql::Error::MySqlError(error)) if error.code == 1045));
}

#[test]
fn client_with_another_plugin_gets_an_auth_switch() {
    let (server, _) = serve();
    for password in ["secret", "wrong"] {
        let mut client = RawClient::connect(server.local_addr());
        client.send_response("app", b"", "caching_sha2_password");
        let (_, question) = client.read().expect("a question");
        let salt = question.strip_prefix(b"\xfecaching_sha2_password\0").expect("by that plugin");
        let once = Sha256::digest(password);
        let mask = Sha256::new().chain_update(Sha256::digest(once)).chain_update(&salt[..20]).finalize();
        client.write(3, &once.iter().zip(mask).map(|(a, b)| a ^ b).collect::<Vec<u8>>());
        if password == "wrong" {
            assert_eq!(client.read_error().1, 1045);
            continue;
        }
        assert_eq!(client.read().expect("it is enough"), (4, vec![1, 3]));
        assert_eq!(client.read().expect("logged in").1[0], 0);
        client.ping();
    }
}

#[test]
fn change_user_switches_the_account() {
    let (server, _) = serve();
    let mut client = connect(&server);
    client.query_drop("begin").expect("begun");
    let to = |user: &str, password: &str| {
        ChangeUserOpts::DEFAULT.with_user(Some(user.to_owned())).with_pass(Some(password.to_owned()))
    };
    client.change_user(to("other", "secret")).expect("changed");
    assert_eq!(client.query_first::<String, _>("user").expect("a row").as_deref(), Some("other"));
    assert!(client.change_user(to("app", "wrong")).is_err());
    assert!(client.ping().is_err(), "closed after a wrong password");
}

#[test]
fn reset_connection_drops_prepared_statements() {
    let (server, _) = serve();
    let mut client = connect(&server);
    let id: Option<u32> = client.query_first("id").expect("a row");
    let statement = client.prep("echo ?").expect("prepared");
    assert_eq!(client.exec_first::<i64, _, _>(&statement, (7,)).expect("a row"), Some(7));
    client.reset().expect("reset");
    assert_eq!(client.query_first("id").expect("a row"), id, "still the same connection");
    let stale = client.exec_drop(&statement, (7,));
    assert!(matches!(&stale, Err(mysql::Error::MySqlError(error)) if error.code == 1243), "{stale:?}");
    assert_eq!(client.exec_first::<i64, _, _>("echo ?", (8,)).expect("prepared again"), Some(8));
}
