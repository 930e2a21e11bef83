//! The upgrade from Aurora MySQL 3 to 8.4.

use mysql::Conn;

use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, run};

const VERSION_8_4: &str = "  engineVersion: '8.4'\n  parameters: {require_secure_transport: 'OFF'}\n";
const BREAK_VIEW: &str = "CREATE TABLE t (n INT); CREATE OR REPLACE VIEW v AS SELECT n FROM t; DROP TABLE t";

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

fn upgrade_waits_for_the_prechecks(manifest: TestManifest) {
    let cluster = PlaygroundFixture::up(&manifest, &[]);
    let endpoint = &cluster.write_endpoints()[0];
    let restart_as_8_4 = || {
        cluster.playground(&["down", "--keep-data"]);
        cluster.replace_manifest(&TestManifest { extra_spec: VERSION_8_4, ..manifest }.yaml());
        cluster.restart();
        cluster.connect(endpoint)
    };
    let warning = || cluster.playground(&["status"]).contains("prechecks for 8.4 have failed for app.v");
    run(&mut cluster.connect(endpoint), BREAK_VIEW);
    let output = cluster.try_playground(&["upgrade-check"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stdout).starts_with("Error: app.v (checkTableCommand)"));

    let mut session = restart_as_8_4();
    assert_eq!((session.server_version().1, warning()), (0, true));
    run(&mut session, "DROP VIEW v");
    poll(DEFAULT_TIMEOUT, || (!warning()).then_some(())).expect("the prechecks run again");
    assert!(cluster.playground(&["upgrade-check", "-o", "json"]).contains(r#""passed":true"#));

    let mut session = restart_as_8_4();
    assert_eq!(session.server_version().1, 4);
    run(&mut session, BREAK_VIEW);
    assert_eq!((restart_as_8_4().server_version().1, warning()), (4, false), "a finished upgrade stays");
}

#[test]
fn failover_during_an_upgrade_does_not_undo_it() {
    let manifest = TestManifest { instances: 2, ..TestManifest::small() };
    let cluster = PlaygroundFixture::up(&manifest, &[]);
    run(&mut cluster.connect("cluster"), BREAK_VIEW);
    cluster.playground(&["down", "--keep-data"]);
    cluster.replace_manifest(&TestManifest { extra_spec: VERSION_8_4, ..manifest }.yaml());
    cluster.restart();
    run(&mut cluster.connect("cluster"), "DROP VIEW v");
    let replica = cluster.replica();
    cluster.playground(&["kill", &replica]);
    cluster.playground(&["start", &replica]);
    for minor_version in [4, 0] {
        cluster.wait_until_ready();
        cluster.playground(&["failover"]);
        let mut session = cluster.connect("cluster");
        assert_eq!(session.server_version().1, minor_version);
        run(&mut session, BREAK_VIEW);
    }
    cluster.playground(&["down", "--keep-data"]);
    cluster.restart();
    assert_eq!(cluster.connect("cluster").server_version().1, 4);
}

#[test]
fn single_master_upgrade_waits_for_the_prechecks() {
    upgrade_waits_for_the_prechecks(TestManifest { instances: 2, ..TestManifest::small() });
}

#[test]
fn multi_master_upgrade_waits_for_the_prechecks() {
    upgrade_waits_for_the_prechecks(TestManifest::multi_master());
}
