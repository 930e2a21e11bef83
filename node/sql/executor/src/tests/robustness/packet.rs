//! `max_allowed_packet` limits the strings that functions build.

use node_sql_functions::{ArgType, ReturnType, signatures};

use crate::tests::{TestClient, TestServer};

const PACKET: usize = 2048;

/// MySQL lets these functions return more than a packet. Borealis limits them to twice the default packet
/// size.
const UNLIMITED_IN_MYSQL: &[&str] = &["date_format", "hex", "make_set", "time_format", "updatexml"];

fn client_with_small_packet(server: &TestServer) -> TestClient {
    server.client().run(&format!("SET GLOBAL max_allowed_packet = {PACKET}"));
    server.client()
}

#[test]
fn session_value_is_read_only() {
    let server = TestServer::new();
    let mut client = server.client();
    let message = "SESSION variable 'max_allowed_packet' is read-only. Use SET GLOBAL to assign the value";
    for assignment in
        ["max_allowed_packet = 2048", "SESSION max_allowed_packet = 2048", "@@max_allowed_packet = DEFAULT"]
    {
        assert_eq!(client.error(&format!("SET {assignment}")), (1621, message.to_owned()));
    }
    client.run("SET GLOBAL max_allowed_packet = 2048");
    assert_eq!(client.rows("SELECT @@max_allowed_packet, @@GLOBAL.max_allowed_packet"), "67108864,2048");
}

#[test]
fn no_function_of_the_table_grows_a_string_beyond_the_packet() {
    let server = TestServer::new();
    let mut client = client_with_small_packet(&server);
    client.run("SET @text = REPEAT(CONCAT('a', CHAR(39 USING utf8mb4)), 900), @format = REPEAT('%r%f', 450)");
    client.run("SET @json = JSON_ARRAY(@text)");
    let mut too_long = Vec::new();
    for (name, signature) in signatures() {
        if !matches!(
            signature.return_type,
            ReturnType::Text
                | ReturnType::DerivedText
                | ReturnType::SameAsInput
                | ReturnType::Blob
                | ReturnType::JsonDocument
        ) {
            continue;
        }
        // Try the first, the second and the remaining arguments, where they are strings.
        for strings in [
            ["@text", "@text", "@text"],
            ["@text", "'a'", "@text"],
            ["@text", "@format", "@text"],
            ["@json", "@json", "@json"],
            ["@json", "'$[0]'", "@text"],
            ["@json", "'$[1]'", "@text"],
            ["CONCAT('<a><b/>', @text, '</a>')", "'/a/b'", "CONCAT('<c>', @text, '</c>')"],
        ] {
            for (count, number) in [(2, "3"), (3, "3000"), (4, "3")] {
                let (least, most) = signature.arg_count;
                let argument = |place: usize| match signature.argument(place).ty {
                    ArgType::Integer | ArgType::Real => number,
                    ArgType::Date | ArgType::Time => "'2026-09-01 01:02:03'",
                    ArgType::Any
                    | ArgType::Text
                    | ArgType::Bytes
                    | ArgType::Document
                    | ArgType::JsonValue => strings[place.min(2)],
                };
                let arguments: Vec<&str> = (0..count.clamp(least, most)).map(argument).collect();
                let answer = client.try_run(&format!("SELECT LENGTH({name}({}))", arguments.join(", ")));
                let length = answer.ok().and_then(|answer| answer.rows[0][0].text().parse::<usize>().ok());
                too_long.extend(length.filter(|length| *length > PACKET).map(|_| *name));
            }
        }
    }
    too_long.sort_unstable();
    too_long.dedup();
    assert_eq!(too_long, UNLIMITED_IN_MYSQL);
}

#[test]
fn a_result_beyond_a_small_packet_is_null_with_a_warning_and_fails_a_strict_change() {
    let server = TestServer::new();
    let mut client = client_with_small_packet(&server);
    client.run("CREATE TABLE t (v LONGTEXT); SET @a = REPEAT('a', 1024), sql_mode = 'STRICT_ALL_TABLES,PIPES_AS_CONCAT'");
    assert_eq!(client.rows("SELECT LENGTH(CONCAT(@a, @a)), LENGTH(RPAD('é', 1024, 'é'))"), "2048,2048");
    for (function, call) in [
        ("concat", "CONCAT(@a, @a, 'a')"),
        ("concat", "@a || @a || 'a'"),
        ("concat", "ExtractValue(CONCAT('<a>', @a, '</a>'), 'concat(/a, /a, /a)')"),
        ("concat_ws", "CONCAT_WS(@a, 1, 1, 1)"),
        ("export_set", "EXPORT_SET(0, '', @a)"),
        ("json_search", "JSON_SEARCH(JSON_OBJECT(@a, JSON_ARRAY('a', 'a')), 'all', 'a')"),
        ("rpad", "RPAD('é', 1025, 'é')"),
        ("weight_string", "WEIGHT_STRING(HEX(CONCAT(@a, 'a')))"),
    ] {
        assert_eq!(client.rows(&format!("SELECT {call}")), "NULL", "{call}");
        let warning =
            format!("Result of {function}() was larger than max_allowed_packet ({PACKET}) - truncated");
        assert_eq!(client.rows("SHOW WARNINGS"), format!("Warning,1301,{warning}"));
        assert_eq!(client.error(&format!("INSERT INTO t VALUES ({call})")), (1301, warning));
    }
    assert_eq!(client.error("SELECT REGEXP_REPLACE(@a, 'a', 'bbb')").0, 3684);
}

#[test]
fn a_small_packet_does_not_limit_stored_values_or_the_functions_behind_other_syntax() {
    let server = TestServer::new();
    let mut client = server.client();
    client
        .run("CREATE TABLE t (v TEXT, j JSON); INSERT INTO t VALUES (SPACE(5000), JSON_ARRAY(SPACE(5000)))");
    let mut client = client_with_small_packet(&server);
    client.run("SET group_concat_max_len = 100000");
    for query in [
        "SELECT LENGTH(REPLACE(LOWER(v), 'x', 'yy')) FROM t",
        "SELECT LENGTH(GROUP_CONCAT(v, '')) FROM t",
        "SELECT LENGTH(x.w) FROM t, LATERAL (SELECT v AS w, v AS again) x",
        "SELECT LENGTH(x.w) FROM t, JSON_TABLE(j, '$[*]' COLUMNS (w TEXT PATH '$')) x",
    ] {
        assert_eq!(client.rows(query), "5000", "{query}");
    }
}

#[test]
fn many_large_arguments_are_refused_before_their_memory_is_taken() {
    let server = TestServer::new();
    let mut client = server.client();
    client.run("CREATE TABLE t (v LONGTEXT); SET @b = SPACE(3000000); INSERT INTO t VALUES (@b)");
    // Copies would take 1.2 GB, which is more than a statement may hold.
    let many = |argument| [argument; 400].join(", ");
    for call in [
        format!("CONCAT({})", many("@b")),
        format!("CONCAT_WS('', {})", many("v")),
        format!("JSON_ARRAY({})", many("@b")),
        format!("MAKE_SET(-1, {})", many("v")),
    ] {
        assert_eq!(client.rows(&format!("SELECT {call} FROM t")), "NULL");
        assert!(client.rows("SHOW WARNINGS").starts_with("Warning,1301,"));
    }
    assert_eq!(
        client.rows("SELECT v = @b, CONCAT(v, 'x') = CONCAT(@b, 'y'), LENGTH(BINARY v) FROM t"),
        "1,0,3000000"
    );
}
