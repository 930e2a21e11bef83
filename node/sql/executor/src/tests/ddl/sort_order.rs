//! The upgrade of indexes to MySQL's collation weights.

use node_tables::format_versions::{CHARSET_WEIGHTS, UNICODE_WEIGHTS};

use crate::tests::TestServer;

#[test]
fn tables_keep_their_weights_until_they_can_be_rebuilt() {
    let mixed = TestServer::with_peer_format(UNICODE_WEIGHTS - 1);
    mixed.client().run(
        "CREATE TABLE names (n VARCHAR(9) PRIMARY KEY, FULLTEXT (n));
         CREATE TABLE child (n VARCHAR(9), FOREIGN KEY (n) REFERENCES names (n) ON DELETE CASCADE);
         CREATE TABLE twins (n VARCHAR(9) COLLATE utf8mb4_general_ci UNIQUE);
         INSERT INTO names VALUES ('Євген'), ('Юрій'); INSERT INTO child VALUES ('Євген');
         CREATE TABLE ids (id INT AUTO_INCREMENT PRIMARY KEY, n CHAR(1), KEY (n));
         INSERT INTO ids VALUES (1, 'a'), (9, 'b'); DELETE FROM ids WHERE id = 9;
         INSERT INTO twins VALUES ('🍣'), ('🍺')",
    );
    let upgraded = TestServer::with_store(&mixed.store);
    let mut client = upgraded.client();
    client.run("CREATE TABLE fresh LIKE names; INSERT INTO fresh SELECT * FROM names; ALTER TABLE child ADD UNIQUE (n)");
    assert_eq!(client.rows("SELECT n FROM fresh ORDER BY n LIMIT 1"), "Євген");
    for first in ["Юрій", "Євген"] {
        assert_eq!(client.rows("SELECT n FROM names ORDER BY n LIMIT 1"), first);
        assert_eq!(client.rows(&format!("SELECT COUNT(*) FROM names WHERE n > '{first}'")), "1");
        assert_eq!(client.rows("SELECT COUNT(*) FROM names JOIN fresh USING (n) JOIN child USING (n)"), "1");
        assert_eq!(client.rows("SELECT COUNT(*) FROM fresh WHERE n IN (SELECT n FROM names)"), "2");
        assert_eq!(
            client.rows("SELECT n FROM names WHERE MATCH (n) AGAINST ('євг*' IN BOOLEAN MODE)"),
            "Євген"
        );
        assert_eq!(client.error("INSERT INTO child VALUES ('євген')").0, 1062);
        upgraded.sessions().start_takeover_cleanup().expect("a thread").join().expect("no panic");
    }
    client.run("DELETE FROM names; INSERT INTO ids VALUES ()");
    assert_eq!(client.rows("SELECT MAX(id) FROM ids"), "10");
    assert_eq!(client.rows("SELECT COUNT(*) FROM child"), "0");
    assert_eq!(client.error("ALTER TABLE twins FORCE").0, 1062);
    client.run("DELETE FROM twins WHERE n = '🍺'; ALTER TABLE twins FORCE");
    assert_eq!(client.rows("SELECT n FROM twins WHERE n = '🍺'"), "🍣");
}

#[test]
fn indexes_in_other_character_sets_find_their_rows_before_and_after_the_upgrade() {
    let mixed = TestServer::with_peer_format(CHARSET_WEIGHTS - 1);
    mixed.client().run(
        "CREATE TABLE words (w VARCHAR(9) CHARSET latin2 PRIMARY KEY, name VARCHAR(9) UNIQUE);
         CREATE TABLE uses (w VARCHAR(9) CHARSET latin2, FOREIGN KEY (w) REFERENCES words (w) ON DELETE CASCADE);
         CREATE TABLE named (name VARCHAR(9), FOREIGN KEY (name) REFERENCES words (name) ON DELETE CASCADE);
         CREATE TABLE kana (k VARCHAR(9) COLLATE utf8mb4_ja_0900_as_cs PRIMARY KEY);
         INSERT INTO words VALUES ('čas', 'Євген'), ('dům', 'Юрій'); INSERT INTO uses VALUES ('ČAS');
         INSERT INTO named VALUES ('євген'); INSERT INTO kana VALUES ('あ'), ('ア')",
    );
    let upgraded = TestServer::with_store(&mixed.store);
    let mut client = upgraded.client();
    client.run("CREATE TABLE later (w VARCHAR(9) CHARSET latin2, FOREIGN KEY (w) REFERENCES words (w))");
    for without_accent in ["1", "0"] {
        assert_eq!(client.rows("SELECT COUNT(*) FROM words WHERE w = 'cas'"), without_accent);
        assert_eq!(client.rows("SELECT w FROM words JOIN uses USING (w) JOIN named USING (name)"), "čas");
        assert_eq!(client.rows("SELECT w FROM words WHERE w LIKE 'D%'"), "dům");
        assert_eq!(client.rows("SELECT k FROM kana WHERE k = 'ア'"), "ア");
        assert_eq!(client.rows("CHECK TABLE named"), "test.named,check,status,OK");
        upgraded.sessions().start_takeover_cleanup().expect("a thread").join().expect("no panic");
    }
    client.run("INSERT INTO words VALUES ('cas', NULL); DELETE FROM words WHERE w = 'čas'");
    assert_eq!(client.rows("SELECT (SELECT COUNT(*) FROM uses), (SELECT COUNT(*) FROM named)"), "0,0");
    assert_eq!(client.rows("CHECK TABLE later"), "test.later,check,status,OK");
    assert_eq!(client.error("ALTER TABLE kana FORCE").0, 1062);
}

#[test]
fn czech_thai_and_lower_case_indexes_are_readable_before_and_after_the_upgrade() {
    for (collation, words, [old_order, new_order]) in [
        ("latin2_czech_cs", "('chata'), ('hrad')", ["chata,hrad", "hrad,chata"]),
        ("tis620_thai_ci", "('ขา'), ('เก')", ["ขา,เก", "เก,ขา"]),
        ("utf8mb3_tolower_ci", "('é'), ('f')", ["é,f", "f,é"]),
    ] {
        let mixed = TestServer::with_peer_format(CHARSET_WEIGHTS - 1);
        let create = format!("CREATE TABLE t (w VARCHAR(9) COLLATE {collation} PRIMARY KEY)");
        mixed.client().run(&format!("{create}; INSERT INTO t VALUES {words}"));
        let upgraded = TestServer::with_store(&mixed.store);
        let mut client = upgraded.client();
        for order in [old_order, new_order] {
            let found = "SELECT GROUP_CONCAT(w ORDER BY w) FROM t JOIN t AS same USING (w)";
            assert_eq!(client.rows(found), order);
            assert!(!client.rows("CHECK TABLE t").to_lowercase().contains("corrupt"));
            upgraded.sessions().start_takeover_cleanup().expect("a thread").join().expect("no panic");
        }
    }
}

#[test]
fn child_row_that_would_lose_its_parent_keeps_the_old_weights_in_both_tables() {
    let mixed = TestServer::with_peer_format(CHARSET_WEIGHTS - 1);
    mixed.client().run(
        "CREATE TABLE words (w VARCHAR(9) PRIMARY KEY) CHARSET latin2; INSERT INTO words VALUES ('čas');
         CREATE TABLE uses (w VARCHAR(9), FOREIGN KEY (w) REFERENCES words (w)) CHARSET latin2;
         INSERT INTO uses VALUES ('cas')",
    );
    let upgraded = TestServer::with_store(&mixed.store);
    upgraded.sessions().start_takeover_cleanup().expect("a thread").join().expect("no panic");
    let mut client = upgraded.client();
    assert_eq!(client.error("DELETE FROM words").0, 1451);
    assert_eq!(client.error("ALTER TABLE words FORCE").0, 1452);
    client.run("UPDATE uses SET w = 'čas'; ALTER TABLE words FORCE");
    assert_eq!(client.error("INSERT INTO uses VALUES ('cas')").0, 1452);
}
