//! The variables, the init directory and the socket of the `mysql` image, and the project file.

use std::fs;
use std::os::unix::net::UnixListener;

use super::RunFixture;
use crate::prerequisites::are_installed;

const PRINT_LOGIN: &str = "-N -e 'SELECT CURRENT_USER(), DATABASE(), SUM(n) FROM v'";

#[test]
fn project_file_gives_both_commands_the_accounts_scripts_and_socket_of_the_image() {
    if !are_installed(&["mysql"]) {
        return;
    }
    let fixture = RunFixture::new(1);
    fs::create_dir(fixture.dir.path().join("initdb")).expect("a new directory");
    fixture.write("initdb/1.sql", "CREATE VIEW v AS SELECT * FROM t; SELECT 'for the standard error'");
    fixture.write(
        "initdb/2.sh",
        r#"mysql -uroot -p"$MYSQL_ROOT_PASSWORD" "$MYSQL_DATABASE" -e 'INSERT INTO t VALUES (2)'"#,
    );
    // Windows editors write a byte order mark and CRLF.
    let project = "\u{feff}init = ['init.sql']\ninit-dir = 'initdb'\nsocket = 'db.sock'\n[env]\nMYSQL_ROOT_PASSWORD = 'a'
        MYSQL_USER = 'admin'\nMYSQL_PASSWORD = 'b'\nMYSQL_DATABASE = 'shop-test'\nPORT = '{port}'\n";
    fixture.write("borealis.toml", &project.replace('\n', "\r\n"));
    let script = format!(
        r#"mysql -u"$MYSQL_USER" -p"$MYSQL_PASSWORD" -hlocalhost --socket=db.sock --protocol=socket shop-test {PRINT_LOGIN} &&
           mysql -uroot -pa -h127.0.0.1 -P"$PORT" "$MYSQL_DATABASE" {PRINT_LOGIN}"#
    );
    for mode in ["single-master", "multi-master"] {
        let (code, output, errors) = fixture.finish(&["--mode", mode], &["sh", "-c", &script]);
        assert_eq!((code, output.as_str()), (0, "admin@%\tshop-test\t3\nroot@%\tshop-test\t3\n"), "{errors}");
        assert!(!fixture.dir.path().join("db.sock").is_symlink());
    }
    let insert = "mysql -uadmin -pb -hlocalhost --protocol=socket --socket=db.sock shop-test -e 'INSERT INTO t VALUES (3)'";
    let mut test = fixture.command("sh");
    let test = test.args([
        "-c",
        r#""$NODE" playground test --scenarios lost-commit --allow-errors -- sh -c "$0""#,
        insert,
    ]);
    let output = test.output().expect("it starts");
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn root_without_a_password_gets_none_and_inherited_addresses_are_replaced() {
    let fixture = RunFixture::new(1);
    let script = r#"test "$OTHER" = "jdbc:mysql://127.0.0.1:$MYSQL_PORT/x" && test -S "$MYSQL_UNIX_PORT" && echo "$MYSQL_USER ${MYSQL_PWD-none}""#;
    let mut command = fixture.playground_run(&[], &["sh", "-c", script]);
    command.envs([
        ("MYSQL_ALLOW_EMPTY_PASSWORD", "yes"),
        ("MYSQL_USER", "root"),
        ("OTHER", "jdbc:mysql://db.invalid/x"),
    ]);
    let output = command.output().expect("it starts");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "root none\n", "{output:?}");
}

#[test]
fn suite_can_remove_the_password_of_root() {
    if !are_installed(&["mysql"]) {
        return;
    }
    let script = r#"mysql -uroot -pa -e "ALTER USER root@localhost IDENTIFIED BY ''" && mysql -uroot -N -e 'SELECT CURRENT_USER()'"#;
    let (code, output, errors) =
        RunFixture::new(1).finish(&["--env", "MYSQL_ROOT_PASSWORD=a"], &["sh", "-c", script]);
    assert_eq!((code, output.as_str()), (0, "root@localhost\n"), "{errors}");
}

#[test]
fn wrong_settings_are_named() {
    let fixture = RunFixture::new(1);
    let _server = UnixListener::bind(fixture.dir.path().join("used.sock")).expect("a socket");
    fs::create_dir(fixture.dir.path().join("initdb")).expect("a new directory");
    fixture.write("initdb/1.sh", "false");
    for (project, message) in [
        ("raeder = 'stale'", "unknown field `raeder`"),
        ("reader = 'old'", "expected one of `fresh`, `live`, `stale`"),
        ("env = { URL = '{url}' }", "the value of URL has {url}"),
        ("engine-version = '5.7'", "engineVersion"),
        ("init-dir = 'missing'", "cannot read \"missing\""),
        ("init-dir = 'initdb'", "1.sh\" failed"),
        ("socket = 'used.sock'", "cannot create the socket"),
        ("socket = 'init.sql'", "cannot create the socket"),
    ] {
        fixture.write("borealis.toml", project);
        let (code, output, errors) = fixture.finish(&[], &["echo", "started"]);
        assert!(code == 125 && output.is_empty() && errors.contains(message), "{project}: {code}: {errors}");
    }
    assert!(["used.sock", "init.sql"].iter().all(|name| fixture.dir.path().join(name).exists()));
}
