//! Server options that take effect as cluster parameters.

use crate::tests::{CollectedResults, TestClient, TestServer};

fn search(client: &mut TestClient, table: &str, text: &str) -> String {
    client.rows(&format!(
        "SELECT id FROM {table} WHERE MATCH (body) AGAINST ('{text}' IN BOOLEAN MODE) ORDER BY id"
    ))
}

#[test]
fn fulltext_index_keeps_its_token_sizes_until_it_is_rebuilt() {
    let first = TestServer::new();
    let sizes = [("innodb_ft_min_token_size", "2"), ("innodb_ft_max_token_size", "10")];
    let second = first.with_parameters(&sizes);
    let (mut default, mut short) = (first.client(), second.client());
    default.run("CREATE TABLE old (id INT PRIMARY KEY, body TEXT, FULLTEXT (body))");
    short.run("CREATE TABLE new LIKE old");
    for table in ["old", "new"] {
        default.run(&format!("INSERT INTO {table} VALUES (1, 'tv extraordinary')"));
        short.run(&format!("INSERT INTO {table} VALUES (2, 'tv extraordinary'), (3, 'tv')"));
        default.run(&format!("DELETE FROM {table} WHERE id = 3"));
        assert!(short.rows(&format!("CHECK TABLE {table}")).ends_with(",OK"));
    }
    for client in [&mut default, &mut short] {
        assert_eq!([search(client, "old", "tv"), search(client, "old", "extraordinary")], ["", "1 2"]);
        assert_eq!([search(client, "new", "tv"), search(client, "new", "extraordinary")], ["1 2", ""]);
    }
    short.run("ALTER TABLE old ADD other TEXT, ADD FULLTEXT (other)");
    assert_eq!(search(&mut short, "old", "tv"), "");
    short.run("ALTER TABLE old FORCE");
    assert_eq!(search(&mut default, "old", "tv"), "1 2");
}

#[test]
fn ngram_token_size_sets_the_length_of_tokens() {
    let mut client = TestServer::new().with_parameters(&[("ngram_token_size", "3")]).client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, body TEXT, FULLTEXT (body) WITH PARSER ngram)");
    client.run("INSERT INTO t VALUES (1, 'xyzw'), (2, 'xy'), (3, 'qxyz')");
    let found = ["xy", "xy*", "xyz", "xyzw"].map(|text| search(&mut client, "t", text));
    assert_eq!(found, ["", "1 3", "1 3", "1"]);
}

#[test]
fn new_accounts_get_the_default_authentication_plugin() {
    let server =
        TestServer::new().with_parameters(&[("default_authentication_plugin", "mysql_native_password")]);
    let mut root = server.client();
    root.run("CREATE USER a IDENTIFIED BY 'x', b, c IDENTIFIED WITH caching_sha2_password BY 'x'");
    root.run("SET GLOBAL authentication_policy = 'caching_sha2_password,,'; CREATE USER d IDENTIFIED BY 'x'");
    // A new password does not change the account's plugin.
    root.run("SET PASSWORD FOR a = 'y'; ALTER USER b IDENTIFIED BY 'y'");
    assert_eq!(root.rows("SELECT @@warning_count"), "1");
    assert_eq!(
        root.rows("SELECT user, plugin FROM mysql.user WHERE LENGTH(user) = 1 ORDER BY user"),
        "a,mysql_native_password b,mysql_native_password c,caching_sha2_password d,caching_sha2_password"
    );
}

#[test]
fn authentication_policy_rejects_other_plugins() {
    let server = TestServer::new().with_parameters(&[("authentication_policy", "mysql_native_password")]);
    let mut root = server.client();
    root.run("CREATE USER manager; GRANT CREATE USER ON *.* TO manager");
    let mut manager = server.login("manager", "localhost").expect("a session");
    let create = "CREATE USER other IDENTIFIED WITH caching_sha2_password BY 'x'";
    assert_eq!(manager.error(create).0, 4058);
    root.run("SET GLOBAL authentication_policy = '*:mysql_native_password'");
    manager.run(create);
    for (policy, code) in [("", 1231), ("nonesuch", 1231), ("*,,,", 1231), ("*,*", 1235)] {
        assert_eq!(root.error(&format!("SET GLOBAL authentication_policy = '{policy}'")).0, code, "{policy}");
    }
}

#[test]
fn init_connect_is_skipped_for_administrators() {
    let server = TestServer::new().with_parameters(&[("init_connect", "SET @a = 1; SELECT 1; SET @b = 2")]);
    let mut root = server.client();
    root.run(
        "CREATE USER app, super, admin; GRANT SUPER ON *.* TO super; GRANT CONNECTION_ADMIN ON *.* TO admin",
    );
    let connect = |user| {
        let mut client = server.login(user, "localhost").expect("a session");
        let result = client.0.run_init_connect(&mut CollectedResults::default());
        result.map(|()| client.rows("SELECT @a, @b")).unwrap_or_else(|error| error.code.to_string())
    };
    assert_eq!(["app", "super", "admin"].map(connect), ["1,2", "NULL,NULL", "NULL,NULL"]);
    // The statements run with the privileges of the client.
    root.run("SET GLOBAL init_connect = 'SELECT * FROM mysql.user'");
    assert_eq!(connect("app"), "1142");
}

#[test]
fn server_character_set_replaces_the_clients_without_the_handshake() {
    const UTF8MB4_BIN: u16 = 46;
    for (name, value, expected) in [
        ("character_set_client_handshake", "ON", "utf8mb4,utf8mb4_bin"),
        ("character_set_client_handshake", "OFF", "latin1,latin1_bin"),
        ("skip-character-set-client-handshake", "1", "latin1,latin1_bin"),
    ] {
        let server = TestServer::new().with_parameters(&[("collation_server", "latin1_bin"), (name, value)]);
        let mut client = server.client();
        client.0.negotiate_collation(UTF8MB4_BIN);
        assert_eq!(client.rows("SELECT @@character_set_results, @@collation_connection"), expected);
    }
}

#[test]
fn null_in_a_timestamp_column_is_the_current_time() {
    let mut client = TestServer::new().with_parameters(&[("explicit_defaults_for_timestamp", "0")]).client();
    client.run("CREATE TABLE t (id INT PRIMARY KEY, at TIMESTAMP DEFAULT '2000-01-01 00:00:00')");
    client.run("SET timestamp = 86400");
    client.load("LOAD DATA LOCAL INFILE 'rows' INTO TABLE t", "1\t\\N\n").expect("loaded");
    client.run("CREATE TRIGGER cleared BEFORE INSERT ON t FOR EACH ROW SET NEW.at = NULL");
    client.run("INSERT INTO t VALUES (2, '2001-01-01')");
    assert_eq!(client.rows("SELECT * FROM t"), "1,1970-01-02 00:00:00 2,1970-01-02 00:00:00");
}
