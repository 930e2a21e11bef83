//! The upgrade of indexes to Unicode's collation weights.

use node_tables::format_versions::UNICODE_WEIGHTS;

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
