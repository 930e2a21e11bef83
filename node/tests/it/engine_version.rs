//! The upgrade from Aurora MySQL 3 to 8.4.

use mysql::Conn;

use crate::harness::{PlaygroundFixture, TestManifest, error_code, query_value, run};

#[test]
fn upgrade_keeps_the_data_and_requires_tls() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    run(&mut cluster.connect("cluster"), "CREATE TABLE t SELECT 7 AS manual");
    cluster.playground(&["down", "--keep-data"]);
    cluster.replace_manifest(
        &TestManifest { extra_spec: "  engineVersion: '8.4'\n", ..TestManifest::small() }.yaml(),
    );
    cluster.restart();
    assert_eq!(error_code(&Conn::new(cluster.address("cluster"))), Some(3159));
    let tls = mysql::SslOpts::default().with_danger_accept_invalid_certs(true);
    let mut session = Conn::new(cluster.address("cluster").ssl_opts(tls)).unwrap();
    assert_eq!(session.server_version(), (8, 4, 7));
    assert_eq!(query_value(&mut session, "SELECT `manual` FROM t"), 7);
}
