//! Tests of FULLTEXT indexes and searches.

use node_store_api::keys::index_range;

use crate::tests::{TestClient, TestServer};

fn posts(server: &TestServer) -> TestClient {
    let mut client = server.client();
    client.run("CREATE TABLE posts (id INT PRIMARY KEY, title VARCHAR(200), body TEXT, FULLTEXT KEY words (title, body))");
    client.run(
        "INSERT INTO posts VALUES
         (1, 'MySQL Tutorial', 'DBMS stands for DataBase ...'), (2, 'How To Use MySQL Well', 'After you went through a ...'),
         (3, 'Optimizing MySQL', 'In this tutorial, we show ...'), (4, '1001 MySQL Tricks', '1. Never run mysqld as root. 2. ...'),
         (5, 'MySQL vs. YourSQL', 'In the following database comparison ...'),
         (6, 'MySQL Security', 'When configured properly, MySQL ...'),
         (7, 'the apple', 'apple pie and banana split apple'), (8, 'banana', 'apples are no bananas')",
    );
    client
}

#[test]
fn search_reads_only_matching_rows() {
    let server = TestServer::new();
    let mut client = posts(&server);
    let plan = client.rows("EXPLAIN SELECT * FROM posts WHERE MATCH (title, body) AGAINST ('apple')");
    assert!(plan.contains("posts,NULL,eq_ref"), "{plan}");
    let search = "MATCH (body, p.title) AGAINST";
    for (filter, rows) in [
        (format!("{search} ('database yoursql') > 0.4"), "5"),
        (format!("{search} ('apple') OR id = 1"), "1 7"),
        (format!("NOT {search} ('mysql')"), "7 8"),
        (format!("{search} (CONCAT('app', 'le')) AND id < 7"), ""),
    ] {
        assert_eq!(
            client.rows(&format!("SELECT id FROM posts p WHERE {filter} ORDER BY id")),
            rows,
            "{filter}"
        );
    }
    client.run("CREATE TABLE marks (post INT, mark INT); INSERT INTO marks VALUES (7, 3), (1, 2)");
    let joined =
        "SELECT mark FROM marks LEFT JOIN posts ON id = post AND MATCH (title, body) AGAINST ('apple')";
    assert_eq!(client.rows(&format!("{joined} WHERE NOT MATCH (title, body) AGAINST ('pie')")), "2");
    assert_eq!(
        client.affected("UPDATE posts SET title = 'cherry' WHERE MATCH (title, body) AGAINST ('pie')"),
        1
    );
}

#[test]
fn fulltext_index_is_updated_with_every_row_change() {
    let server = TestServer::new();
    let mut client = posts(&server);
    let entries = server.store.count(&index_range(16, 2));
    client.run("BEGIN; UPDATE posts SET title = 'apple pie' WHERE id = 1; DELETE FROM posts WHERE id = 7");
    assert_eq!(client.rows("SELECT id FROM posts WHERE MATCH (title, body) AGAINST ('pie dbms')"), "");
    client.run("ROLLBACK; UPDATE posts SET id = 9 WHERE id = 7");
    assert_eq!(client.rows("SELECT id FROM posts WHERE MATCH (title, body) AGAINST ('pie')"), "9");
    assert_eq!(server.store.count(&index_range(16, 2)), entries);
    client.run(
        "ALTER TABLE posts DROP INDEX words, ADD FULLTEXT (title); ALTER TABLE posts ADD FULLTEXT INDEX b (body) COMMENT 'all'",
    );
    assert_eq!(client.rows("SELECT id FROM posts WHERE MATCH (title) AGAINST ('banana')"), "8");
    assert_eq!(client.rows("SELECT id FROM posts WHERE MATCH (body) AGAINST ('banana')"), "9");
    client.run("DELETE FROM posts");
    assert_eq!(server.store.count(&index_range(16, 3)), 0);
}

#[test]
fn definitions_and_errors_match_mysql() {
    let server = TestServer::new();
    let mut client = posts(&server);
    let shown = client.rows("SHOW CREATE TABLE posts");
    assert!(shown.contains("PRIMARY KEY (`id`),\n  FULLTEXT KEY `words` (`title`,`body`)\n)"), "{shown}");
    let index = "SELECT column_name, collation, index_type FROM information_schema.statistics WHERE index_name = 'words'";
    assert_eq!(client.rows(index), "title,NULL,FULLTEXT body,NULL,FULLTEXT");
    for (statement, code) in [
        ("SELECT MATCH (title) AGAINST ('a') FROM posts", 1191),
        ("SELECT MATCH (title, body) AGAINST (title) FROM posts", 1210),
        ("SELECT MATCH (title, body) AGAINST ('(a' IN BOOLEAN MODE) FROM posts", 1064),
        ("ALTER TABLE posts ADD FULLTEXT (id)", 1283),
        ("CREATE FULLTEXT INDEX n ON posts (title) WITH PARSER mecab", 1128),
        ("CREATE SPATIAL INDEX n ON posts (title)", 1687),
    ] {
        assert_eq!(client.error(statement).0, code, "{statement}");
    }
}
