//! A manifest's users and init SQL in the playground.

use mysql::Conn;
use mysql::prelude::Queryable;

use crate::harness::{PlaygroundFixture, TestManifest, error_code, query_value};

const SPEC: &str = "  users:
    - {name: web, grants: [{database: app, table: t, privileges: [SELECT]}]}
    - {name: batch, passwordSecretKeyRef: {name: sql, key: password}}
  bootstrap: {initSQL: [{name: schema, configMapKeyRef: {name: sql, key: schema}}]}
---
{kind: Secret, metadata: {name: sql}, data: {password: aXQncwo=}}
---
kind: ConfigMap
metadata: {name: sql}
data:
  schema: CREATE TABLE t (n INT); INSERT INTO t VALUES (1); INSERT INTO missing VALUES (2);
";

#[test]
fn failed_script_continues_and_users_keep_their_passwords() {
    let cluster = PlaygroundFixture::up(&TestManifest::small(), &[]);
    let (yaml, file) = (TestManifest::small().yaml() + SPEC, cluster.data().with_file_name("other.yaml"));
    let restart = |yaml: &str| {
        cluster.playground(&["down", "--keep-data"]);
        std::fs::write(&file, yaml).expect("the directory is writable");
        let output =
            cluster.try_playground(&["up", "--detach", "--port", "0", "-f", &file.to_string_lossy()]);
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let (code, text) = restart(&yaml.replace("key: schema", "key: other"));
    assert!(code == Some(2) && text.contains("ConfigMap sql has no UTF-8 text in the key other"), "{text}");
    let (code, text) = restart(&yaml);
    assert!(code == Some(1) && text.contains("script schema failed: line 1: error 1146"), "{text}");
    let yaml = yaml.replace("missing", "t");
    assert_eq!(restart(&yaml).0, Some(0));
    let password = cluster.status()["users"]["web"].as_str().expect("the status has it").to_owned();
    let login = |user: &str, password: &str| {
        Conn::new(cluster.address("cluster").user(Some(user)).pass(Some(password)).db_name(None::<&str>))
    };
    login("batch", "it's").expect("the Secret has the password");

    assert_eq!(restart(&yaml.replace("name: batch", "name: renamed")).0, Some(0));
    let mut web = login("web", &password).expect("the password has not changed");
    assert_eq!(query_value(&mut web, "SELECT SUM(n) FROM app.t"), 3);
    assert_eq!(error_code(&web.query_drop("DELETE FROM app.t")), Some(1142));
    assert_eq!(error_code(&login("batch", "it's")), Some(3118));
}

#[test]
fn script_may_have_binary_strings_and_windows_line_ends() {
    // CREATE TABLE t (v BLOB); and then INSERT INTO t VALUES (_binary '\x9C\xF5'), ('a\r\nb');
    let extra_spec = "  bootstrap: {initSQL: [{name: dump, configMapKeyRef: {name: sql, key: dump}}]}
---
kind: ConfigMap
metadata: {name: sql}
binaryData:
  dump: Q1JFQVRFIFRBQkxFIHQgKHYgQkxPQik7DQpJTlNFUlQgSU5UTyB0IFZBTFVFUyAoX2JpbmFyeSAnnPUnKSwgKCdhDQpiJyk7DQo=
";
    let cluster = PlaygroundFixture::up(&TestManifest { extra_spec, ..TestManifest::small() }, &[]);
    let values: Vec<String> = cluster.connect("cluster").query("SELECT HEX(v) FROM t ORDER BY v").unwrap();
    assert_eq!(values, ["610A62", "9CF5"]);
}
