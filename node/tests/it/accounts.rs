//! Accounts, passwords and TLS, on every instance.

use std::process::Command;

use mysql::prelude::Queryable;
use mysql::{Compression, Conn};

use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, port_of, run};
use crate::prerequisites::are_installed;

/// Runs a statement with MariaDB's client over TLS, verifying the server's certificate and host name
/// against the cluster's CA.
fn query_over_tls(
    cluster: &PlaygroundFixture,
    endpoint: &str,
    user: &str,
    password: &str,
    sql: &str,
) -> Result<String, String> {
    let state = cluster.status();
    let found = match endpoint {
        "cluster" => state["cluster"]["port"].clone(),
        name => crate::harness::instance(&state, name)["port"].clone(),
    };
    let ca_certificate = cluster.data().join("tls/ca.crt");
    let output = Command::new("mariadb")
        .args([
            "--no-defaults",
            "-N",
            "-h",
            "localhost",
            "--protocol=tcp",
            "--ssl",
            "--ssl-verify-server-cert",
        ])
        .arg(format!("--ssl-ca={}", ca_certificate.display()))
        .args(["-P", &port_of(&found).to_string(), "-u", user, "-e", sql, "app"])
        .env("MYSQL_PWD", password)
        .output()
        .expect("the client is installed");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("it prints text").trim().to_owned();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[test]
fn accounts_and_tls_verification_work_on_every_instance() {
    if !are_installed(&["mariadb"]) {
        return;
    }
    let cluster = PlaygroundFixture::up(&TestManifest::single_master(), &[]);
    let mut admin = cluster.connect("cluster");
    run(&mut admin, "CREATE TABLE t (id INT PRIMARY KEY)");
    run(&mut admin, "CREATE USER bob IDENTIFIED BY 'first' REQUIRE SSL");
    run(&mut admin, "GRANT SELECT ON app.* TO bob");
    let in_the_clear = cluster.address("cluster").user(Some("bob")).pass(Some("first"));
    assert!(Conn::new(in_the_clear).is_err_and(|error| error.to_string().contains("1045")));
    let cipher = query_over_tls(&cluster, "cluster", "bob", "first", "SHOW STATUS LIKE 'Ssl_cipher'");
    assert!(cipher.as_ref().is_ok_and(|cipher| cipher.contains("TLS_")), "{cipher:?}");
    for (asked, told) in [(None, "OFF"), (Some(Compression::default()), "ON")] {
        let mut client = Conn::new(cluster.address("cluster").compress(asked)).expect("connected");
        let said = client.query_first("SHOW STATUS LIKE 'Compression'").expect("a row");
        assert_eq!(said, Some(("Compression".to_owned(), told.to_owned())));
    }
    let refused = query_over_tls(&cluster, "cluster", "bob", "first", "INSERT INTO t VALUES (1)");
    assert!(refused.as_ref().is_err_and(|error| error.contains("1142")), "{refused:?}");
    // A replica knows the account as soon as it has applied the rows.
    let replica = cluster.replica();
    run(&mut admin, "ALTER USER bob IDENTIFIED BY 'second'");
    let there =
        poll(DEFAULT_TIMEOUT, || query_over_tls(&cluster, &replica, "bob", "second", "SELECT 1").ok());
    assert_eq!(there.as_deref(), Some("1"));
    assert!(query_over_tls(&cluster, &replica, "bob", "first", "SELECT 1").is_err());
    // A statement can also change the administrator's password, until the configured password changes.
    run(&mut admin, "ALTER USER admin IDENTIFIED BY 'changed'");
    let old = cluster.address("cluster");
    assert!(Conn::new(old.clone()).is_err());
    Conn::new(old.pass(Some("changed"))).expect("the new password");
}

#[test]
fn processlist_hides_passwords_and_killing_admin_needs_system_user() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut admin = cluster.connect("cluster");
    run(&mut admin, "CREATE USER watcher IDENTIFIED BY 'first'");
    run(&mut admin, "GRANT SELECT, PROCESS, CONNECTION_ADMIN ON *.* TO watcher");
    let address = cluster.address("cluster").user(Some("watcher")).pass(Some("first"));
    let mut watcher = Conn::new(address).expect("the account");
    let id = admin.connection_id();
    // The lock holds the administrator's statements in the process list.
    run(&mut watcher, "DO GET_LOCK('gate', 0)");
    std::thread::scope(|scope| {
        scope.spawn(|| run(&mut admin, "DO GET_LOCK('gate', 120); CREATE USER bob IDENTIFIED BY 'hunter2'"));
        let sql =
            format!("SELECT INFO FROM information_schema.processlist WHERE ID = {id} AND INFO LIKE 'DO %'");
        let shown: Option<String> =
            poll(DEFAULT_TIMEOUT, || watcher.query_first(&sql).expect("the process list"));
        let killed = watcher.query_drop(format!("KILL {id}"));
        run(&mut watcher, "DO RELEASE_LOCK('gate')");
        let expected = "DO GET_LOCK('gate', 120); CREATE USER bob IDENTIFIED BY <secret>";
        assert_eq!(shown.as_deref(), Some(expected));
        assert_eq!(error_code(&killed), Some(1095));
    });
    run(&mut admin, "GRANT SYSTEM_USER ON *.* TO watcher");
    run(&mut watcher, &format!("KILL {id}"));
}

#[test]
fn retained_password_works_until_it_is_discarded() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let mut admin = cluster.connect("cluster");
    let login = |password: &str| {
        Conn::new(cluster.address("cluster").user(Some("web")).pass(Some(password)).db_name(None::<&str>))
    };
    let accepted =
        || ["a", "b", "c"].into_iter().filter(|password| login(password).is_ok()).collect::<String>();
    for plugin in ["caching_sha2_password", "mysql_native_password"] {
        run(&mut admin, &format!("DROP USER IF EXISTS web; CREATE USER web IDENTIFIED WITH {plugin} BY 'a'"));
        let rotate = "ALTER USER USER() IDENTIFIED BY 'b' RETAIN CURRENT PASSWORD";
        assert_eq!(error_code(&login("a").unwrap().query_drop(rotate)), Some(1227));
        run(&mut admin, "GRANT APPLICATION_PASSWORD_ADMIN ON *.* TO web");
        run(&mut login("a").unwrap(), rotate);
        assert_eq!(accepted(), "ab");
        run(&mut admin, "SET PASSWORD FOR web = 'c'");
        assert_eq!(accepted(), "ac");
        assert_eq!(
            error_code(&admin.query_drop("ALTER USER web IDENTIFIED BY '' RETAIN CURRENT PASSWORD")),
            Some(3895)
        );
        run(&mut admin, "ALTER USER web DISCARD OLD PASSWORD");
        assert_eq!(accepted(), "c");
    }
}
