//! The test command with the suites that projects really have: one user's happy path, failing tests, tokens that expire,
//! a browser's assets, and more requests than one run can test.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use mysql::Conn;
use mysql::prelude::Queryable;
use serde_json::{Value, json};

use crate::harness::{TestManifest, members, run};
use crate::server_test::{findings, serve, serve_with_bodies, serve_with_cookies, start, test};

const RACES: &str = "--scenarios=race --reset-database=app";

#[test]
fn second_user_and_a_write_back_are_raced_although_a_test_fails() {
    let (cluster, mut admin) = start(TestManifest::single_master());
    run(&mut admin, "CREATE TABLE likes (user VARCHAR(20) PRIMARY KEY)");
    run(&mut admin, "CREATE TABLE posts (id INT PRIMARY KEY, likes INT) SELECT 1 AS id, 0 AS likes");
    run(&mut admin, "INSERT INTO carts VALUES (1, '<script>old</script>')");
    let database = cluster.address(&cluster.writer());
    let server = serve_with_cookies(move |path, user| {
        let mut sql = Conn::new(database.clone())?;
        match path {
            "/like" => {
                let likes: Option<u8> = sql.query_first("SELECT likes FROM posts WHERE id = 1")?;
                sql.query_drop("START TRANSACTION")?;
                if sql.exec_drop("INSERT INTO likes VALUES (?)", (user,)).is_err() {
                    return Ok((409, None));
                }
                sql.exec_drop("UPDATE posts SET likes = ? + 1 WHERE id = 1", (likes,))?;
                sql.query_drop("COMMIT")?;
            }
            // Like an ORM's merge, it saves whatever differs from the copy that it has loaded.
            "/book" => {
                let loaded: Option<String> = sql.query_first("SELECT coupon FROM carts WHERE id = 1")?;
                sql.query_drop("START TRANSACTION")?;
                if sql.query_first("SELECT coupon FROM carts WHERE id = 1 FOR UPDATE")? != loaded {
                    sql.exec_drop("UPDATE carts SET coupon = ? WHERE id = 1", (loaded,))?;
                }
                sql.query_drop("INSERT INTO bookings () VALUES (); COMMIT")?;
            }
            "/rename" => sql.query_drop("UPDATE carts SET coupon = '<script>new</script>' WHERE id = 1")?,
            _ => {}
        }
        Ok((200, None))
    });
    let page = tempfile::NamedTempFile::new().expect("a file");
    let tests = "post like 200; COOKIE=second-user post view 200 GET; post book 200; post rename 200; post view 404 GET";
    let (code, report, text) =
        test(&cluster, &server, &format!("{RACES} --html={}", page.path().display()), tests);
    let expected = json!([["POST /like with another user"], ["POST /book with POST /rename"]]);
    assert_eq!((code, findings(&report, &["request"])), (Some(1), expected), "{text}");
    assert!(
        text.contains("The last requests:\n  POST /like answered 200\n  GET /view answered 200"),
        "{text}"
    );

    let [found, next] =
        ["Found in POST /like with another user: ", "Found in POST /book"].map(|it| text.find(it));
    assert!(found.is_some() && found < next && next < text.find("\n1. "), "{text}");

    let page = std::fs::read_to_string(page.path()).expect("a report");
    assert!(page.contains("coupon=&#x27;&lt;script&gt;new&lt;") && !page.contains("<script"), "{page}");
    assert!(page.contains("<td></td><td><code>UPDATE posts") && !page.contains("secret-value"), "{page}");

    let (code, _, text) = test(&cluster, &server, RACES, "post book 200; post like 200; false");
    assert!(code == Some(3) && text.contains("the tests failed without a fault"), "{text}");
}

#[test]
fn updates_that_write_back_what_they_have_read_are_found() {
    let (cluster, mut admin) = start(TestManifest::single_master());
    run(
        &mut admin,
        "CREATE TABLE posts (id INT PRIMARY KEY, title TEXT, body TEXT) SELECT 1 id, 'a' title, 'b' body",
    );
    run(&mut admin, "CREATE TABLE lists (id INT PRIMARY KEY, items TEXT) SELECT 1 AS id, '' AS items");
    run(&mut admin, "INSERT INTO carts VALUES (1, 'old')");
    let database = cluster.address(&cluster.writer());
    let server = serve_with_bodies(move |path, _, body| {
        let (mut sql, mut response) = (Conn::new(database.clone())?, json!({}));
        match path {
            "/post" => {
                let (title, old): (String, String) =
                    sql.query_first("SELECT title, body FROM posts")?.expect("a row");
                let fields: Value = serde_json::from_str(body).expect("a document");
                let [title, body] = [("title", &title), ("body", &old)]
                    .map(|(name, old)| fields[name].as_str().unwrap_or(old));
                sql.exec_drop("UPDATE posts SET title = ?, body = ?", (title, body))?;
                response = json!({"title": title, "body": body});
            }
            // An ORM's merge reads without a lock.
            "/book" => {
                let loaded: Option<String> = sql.query_first("SELECT coupon FROM carts")?;
                sql.query_drop("START TRANSACTION")?;
                if sql.query_first("SELECT coupon FROM carts")? != loaded {
                    sql.exec_drop("UPDATE carts SET coupon = ?", (loaded,))?;
                }
                sql.query_drop("INSERT INTO bookings () VALUES (); COMMIT")?;
            }
            "/rename" => sql.query_drop("UPDATE carts SET coupon = 'new'")?,
            "/clear" => sql.query_drop("UPDATE lists SET items = ''")?,
            item => {
                let items: String = sql.query_first("SELECT items FROM lists")?.expect("a row");
                sql.exec_drop("UPDATE lists SET items = ?", (items.replace(item, "") + item,))?;
            }
        }
        Ok((200, None, response.to_string()))
    });
    for (tests, expected, statement) in [
        (r#"post post 200 PATCH '{"body":"c"}'"#, "PATCH /post with another field", "A: UPDATE posts"),
        ("post book 200 && post rename 200", "POST /book with POST /rename", "A: UPDATE carts"),
        (
            "post list/1 200 && post clear 200 && post list/2 200",
            "POST /list/{id} with other values",
            "A: UPDATE lists",
        ),
    ] {
        let (code, report, text) = test(&cluster, &server, RACES, tests);
        assert_eq!((code, &findings(&report, &["request"])[0][0]), (Some(1), &json!(expected)), "{text}");
        assert!(text.contains(statement), "{text}");
    }
}

#[test]
fn double_click_is_advice_unless_it_can_lose_an_amount() {
    let (cluster, mut admin) = start(TestManifest::single_master());
    run(&mut admin, "CREATE TABLE stock (id INT PRIMARY KEY, units INT) SELECT 1 AS id, 1 AS units");
    let database = cluster.address(&cluster.writer());
    let server = serve(move |path| {
        let [check, write] = match path {
            "/follow" => ["SELECT 1 FROM carts WHERE id = 1", "INSERT IGNORE INTO carts VALUES (1, '')"],
            _ => ["SELECT 1 FROM stock WHERE units = 0", "UPDATE stock SET units = 0"],
        };
        let mut sql = Conn::new(database.clone())?;
        sql.query_first::<u8, _>(check)?.map_or_else(|| sql.query_drop(write).map(|()| 200), |_| Ok(409))
    });
    for (path, expected) in [("follow", 0), ("buy", 1)] {
        let (code, report, text) = test(&cluster, &server, RACES, &format!("post {path} 200"));
        assert_eq!(
            (code, findings(&report, &["advice"])),
            (Some(expected), json!([[expected == 0]])),
            "{text}"
        );
        assert!(!text.contains("Add a unique key"), "{text}");
    }
}

#[test]
fn work_after_the_response_is_raced() {
    let (cluster, mut admin) = start(TestManifest::single_master());
    run(&mut admin, "CREATE TABLE views (id INT PRIMARY KEY, total INT) SELECT 1 AS id, 0 AS total");
    let database = cluster.address(&cluster.writer());
    let server = serve(move |_| {
        let mut sql = Conn::new(database.clone())?;
        sql.query_drop("INSERT INTO bookings () VALUES ()")?;
        std::thread::spawn(move || {
            let total: Option<u8> = sql.query_first("SELECT total + SLEEP(0.05) FROM views WHERE id = 1")?;
            sql.exec_drop("UPDATE views SET total = ? + 1 WHERE id = 1", (total,))
        });
        Ok(200)
    });
    let (code, report, text) = test(&cluster, &server, RACES, "post book 200");
    let expected = json!([["POST /book with itself"]]);
    assert_eq!((code, findings(&report, &["request"])), (Some(1), expected), "{text}");
}

#[test]
fn expired_token_is_renewed_without_the_tests() {
    let (cluster, _) = start(TestManifest::single_master());
    let (database, logins) = (cluster.address(&cluster.writer()), AtomicUsize::new(0));
    let server = serve_with_cookies(move |path, token| match path {
        "/login" => Ok((200, Some(format!("token-{}", logins.fetch_add(1, SeqCst) + 1)))),
        _ if token != format!("token-{}", logins.load(SeqCst)) => Ok((401, None)),
        _ => {
            Conn::new(database.clone())?.query_drop("INSERT INTO bookings () VALUES ()").map(|()| (200, None))
        }
    });
    // The tests cannot run twice, and their second login ends the first session.
    let tests = "post login 200 GET && COOKIE=token-1 post book 200 && post login 200 GET";
    let (code, report, text) = test(&cluster, &server, "--scenarios=lost-commit --reset-database=app", tests);
    assert_eq!((code, &report["coverage"]["tested"]), (Some(0), &json!(1)), "{text}");
}

#[test]
fn assets_pass_while_a_request_is_running() {
    let (cluster, _) = start(TestManifest::single_master());
    let (database, [has_started, has_asset]) =
        (cluster.address(&cluster.writer()), [const { AtomicBool::new(false) }; 2]);
    let server = serve(move |path| {
        if path != "/book" {
            has_asset.fetch_or(has_started.load(SeqCst), SeqCst);
            return Ok(if has_asset.load(SeqCst) { 200 } else { 404 });
        }
        has_started.store(true, SeqCst);
        let mut sql = Conn::new(database.clone())?;
        while !has_asset.load(SeqCst) {
            sql.ping()?;
        }
        sql.query_drop("INSERT INTO bookings () VALUES ()").map(|()| 200)
    });
    let tests = "post js/a.js 404 GET; post book 200 & until post js/b.js 200 GET; do :; done; wait $!";
    let (code, report, text) = test(&cluster, &server, "--scenarios=lost-commit --reset-database=app", tests);
    assert_eq!((code, &report["coverage"]["tested"]), (Some(0), &json!(1)), "{text}");
}

#[test]
fn state_puts_a_changed_route_first_and_shards_share_the_routes() {
    let (cluster, _) = start(TestManifest::single_master());
    let (database, is_changed) = (cluster.address(&cluster.writer()), Arc::new(AtomicBool::new(false)));
    let has_read = is_changed.clone();
    let server = serve(move |path| {
        let mut sql = Conn::new(database.clone())?;
        if path == "/c" && has_read.load(SeqCst) {
            sql.query_drop("SELECT id FROM rooms")?;
        }
        sql.query_drop("INSERT INTO bookings () VALUES ()").map(|()| 200)
    });
    let directory = tempfile::tempdir().expect("a directory");
    let state = format!("--state={}", directory.path().join("state.json").display());
    let test = |options: &str| {
        let options = format!("--scenarios=lost-commit --reset-database=app {options}");
        test(&cluster, &server, &options, "post a 200 && post b 200 && post c 200")
    };
    let routes = |report: &Value| {
        Vec::from_iter(members(report, "scenarios").map(|it| it["request"].to_string().replace('"', "")))
    };
    assert_eq!(routes(&test(&state).1), ["POST /a", "POST /b", "POST /c"]);

    is_changed.store(true, SeqCst);
    let (code, report, text) = test(&format!("{state} --time-limit=1"));
    let coverage = json!({"recorded": 3, "tested": 0, "tested_earlier": 2, "read_only": 0, "untested": 1});
    assert_eq!((code, &report["coverage"], routes(&report)), (Some(2), &coverage, Vec::new()), "{text}");
    assert_eq!(routes(&test(&state).1), ["POST /c", "POST /a", "POST /b"]);

    let mut shared = Vec::new();
    for shard in 1..=4 {
        let (code, report, text) = test(&format!("--shard={shard}/4"));
        assert_eq!(code, Some(0), "{text}");
        shared.extend(routes(&report));
    }
    shared.sort();
    assert_eq!(shared, ["POST /a", "POST /b", "POST /c"]);
}
