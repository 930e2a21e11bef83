use super::*;

fn parse(script: &str) -> Result<Vec<Statement<'_>>, ParseError> {
    super::parse(script, 80_039)
}

fn split(script: &str) -> Vec<(usize, &str)> {
    parse(script).unwrap().iter().map(|statement| (statement.line, statement.text)).collect()
}

fn kind(statement: &str) -> StatementKind {
    parse(statement).unwrap().pop().unwrap().kind
}

#[test]
fn delimiters_in_quotes_and_comments_do_not_end_a_statement() {
    let script = "\u{feff}-- a;\nSELECT 'a;\\';', \"b;\"\"\", `c;\\`; # d;\n/* e;\n*/ SELECT 1--1, 'é' /* f; */;;\nDO 2";
    assert_eq!(
        split(script),
        [(2, "SELECT 'a;\\';', \"b;\"\"\", `c;\\`"), (4, "SELECT 1--1, 'é'"), (5, "DO 2")]
    );
}

#[test]
fn delimiter_command_keeps_only_stored_programs_whole() {
    let script =
        "delimiter $$\r\nDROP PROCEDURE p; CREATE PROCEDURE p() BEGIN DO 1; END$$\nDELIMITER ;\nCALL p();";
    assert_eq!(
        split(script),
        [(2, "DROP PROCEDURE p"), (2, "CREATE PROCEDURE p() BEGIN DO 1; END"), (4, "CALL p()")]
    );
}

#[test]
fn executable_comments_of_a_dump_are_statements() {
    let trigger = "/*!50003 CREATE*/ /*!50017 DEFINER=`a`@`%`*/ /*!50003 TRIGGER t BEFORE INSERT ON a FOR EACH ROW BEGIN DO 1; END */";
    let script = format!("/*!999999\\- sandbox */\n/*!40101 SET NAMES utf8 */;\nDELIMITER ;;\n{trigger};;");
    assert_eq!(split(&script), [(2, "/*!40101 SET NAMES utf8 */"), (4, trigger)]);
    assert_eq!(kind(&script), StatementKind::Ddl(DdlRecovery::Compare("SHOW CREATE TRIGGER t".to_owned())));
}

#[test]
fn comments_of_the_servers_version_are_part_of_the_script() {
    let script = "/*!80400 DO 1 */; DO 2 /*!80400 , 3 */;";
    let texts = |version| super::parse(script, version).unwrap().iter().map(|it| it.text).collect::<Vec<_>>();
    assert_eq!(texts(80_039), ["DO 2"]);
    assert_eq!(texts(80_407), ["/*!80400 DO 1 */", "DO 2 /*!80400 , 3 */"]);
}

#[test]
fn errors_have_a_line_and_do_not_quote_the_script() {
    for wrong in [
        "DO 'private",
        "/* private",
        "private 1",
        "COMMIT AND CHAIN",
        "DELIMITER",
        "/*! DO 1; */",
        "\\. private",
    ] {
        let error = parse(&format!("DO 1;\n{wrong}")).unwrap_err().to_string();
        assert!(error.starts_with("line 2: ") && !error.contains("private"), "{wrong}: {error}");
    }
}

#[test]
fn every_truncation_of_a_script_is_handled() {
    let script = "DELIMITER é\nCREATE TEMPORARY TABLE IF NOT EXISTS a.b (c INT)é CREATE INDEX i ON t (a); SET @`é`:='\\é', @@a.b=1";
    let parsed = script.char_indices().filter(|(end, _)| parse(&script[..*end]).is_ok()).count();
    assert!(parsed > script.len() / 2, "{parsed}");
}

#[test]
fn statements_are_classified_by_their_effect_on_the_transaction() {
    use StatementKind::*;
    for (statement, expected) in [
        ("SET @a = 1, sql_mode = CONCAT(@@sql_mode, ',ANSI')", Session),
        ("SET @old_autocommit = 1", Session),
        ("SET @old = @@autocommit, @@session.autocommit = 0", SetAutocommit),
        ("SET @a = next_id()", Transactional),
        ("CREATE TEMPORARY TABLE t (a INT)", Transactional),
        ("ROLLBACK TO SAVEPOINT a", Transactional),
        ("rollback work", Rollback),
        ("LOCK TABLES t WRITE; UNLOCK TABLES", Commit),
        ("LOCK TABLES t WRITE; BEGIN; UNLOCK TABLES", Ignored),
        ("EXECUTE s", Call),
        (
            "SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ ''",
            Ddl(DdlRecovery::Compare("SELECT @@gtid_purged".into())),
        ),
    ] {
        assert_eq!(kind(statement), expected, "{statement}");
    }
}

#[test]
fn interrupted_ddl_is_compared_repeated_or_left_to_a_person() {
    for (statement, object) in [
        ("create table if not exists `a b`.t(a INT, b INT)", "TABLE `a b`.t"),
        ("CREATE UNIQUE INDEX i USING BTREE ON t (a, b)", "TABLE t"),
        ("ALTER TABLE t ADD a INT, ADD INDEX (a)", "TABLE t"),
        ("CREATE OR REPLACE DEFINER = user@localhost VIEW v AS SELECT 1", "VIEW v"),
        ("CREATE USER 'a'@'%' IDENTIFIED BY 'private'", "USER 'a'@'%'"),
        ("RENAME TABLE a TO b", "TABLE a"),
    ] {
        assert_eq!(
            kind(statement),
            StatementKind::Ddl(DdlRecovery::Compare(format!("SHOW CREATE {object}")))
        );
    }
    for statement in ["DROP TABLE IF EXISTS a, b", "GRANT ALL ON a.* TO b", "ALTER USER a ACCOUNT LOCK"] {
        assert_eq!(kind(statement), StatementKind::Ddl(DdlRecovery::Repeat), "{statement}");
    }
    for statement in [
        "RENAME TABLE a TO c, b TO a, c TO b",
        "CREATE TABLE a AS SELECT 1",
        "ALTER TABLE t CHANGE a b INT, CHANGE b a INT FIRST",
        "CREATE EVENT e ON SCHEDULE AT NOW() DO DO 1",
        "ALTER SYSTEM CRASH",
    ] {
        assert_eq!(kind(statement), StatementKind::Ddl(DdlRecovery::Unknown), "{statement}");
    }
}

#[test]
fn digest_ignores_comments_between_statements_and_covers_earlier_statements() {
    let last = |script: &str| parse(script).unwrap().pop().unwrap().digest;
    assert_eq!(last("DO 1; DO 2"), last("-- first\nDO 1;\n\nDO 2;"));
    assert_ne!(last("DO 1; DO 2"), last("DO 3; DO 2"));
}

#[test]
fn script_continues_only_if_its_session_state_can_be_restored() {
    let lost = |done: &str, rest: &str| {
        let script = format!("{done};{rest}").replace(';', ";\n");
        let lost = plan_replay(&parse(&script).unwrap(), done.split(';').count()).err();
        lost.map(|lost| (lost.set_on_line, lost.used_on_line))
    };
    assert_eq!(lost("SET @a = 1; SET @b = @a, NAMES latin1", "DO @b"), None);
    assert_eq!(lost("SET @a = UUID(); DO @a", "DO 1; SET @a = 2; DO @a"), None);
    assert_eq!(lost("CREATE TEMPORARY TABLE t (a INT)", "DROP TEMPORARY TABLE IF EXISTS t"), None);
    assert_eq!(lost("SET @a = UUID()", "DO 1; DO @`A`"), Some((1, 3)));
    assert_eq!(lost("SET @a = UUID()", "SET @a = @a + 1"), Some((1, 2)));
    assert_eq!(lost("SELECT 1, 2 INTO @a, @b; SET @c = @b", "DO @c"), Some((2, 3)));
    assert_eq!(lost("CALL p(@out)", "DO @out"), Some((1, 2)));
    assert_eq!(lost("DO @q := UUID(); PREPARE s FROM @q", "EXECUTE s"), Some((2, 3)));
    assert_eq!(lost("CREATE TEMPORARY TABLE app.t (a INT)", "DELETE FROM `t`"), Some((1, 2)));
    assert_eq!(lost("SET time_zone = (SELECT zone FROM t)", "DO 1"), Some((1, 2)));

    assert_eq!(lost("SET sql_mode = (SELECT REPLACE(@@sql_mode, 'ONLY_FULL_GROUP_BY', ''))", "DO 1"), None);
    let computed = "SET SESSION time_zone = (SELECT zone FROM t)";
    assert_eq!(lost(computed, &format!("{computed}; DO 1")), None);
    for restore in ["SET time_zone = 'UTC'", "SET @@local.TIME_ZONE = @@global.time_zone"] {
        assert_eq!(lost(computed, &format!("{restore}; DO 1")), None, "{restore}");
        assert_eq!(lost(&format!("{computed}; {restore}"), "DO 1"), None, "{restore}");
    }
    for other in ["SET sql_mode = ''", "SET GLOBAL a = 1, time_zone = 'UTC'", "SET time_zone = @@time_zone"] {
        assert_eq!(lost(computed, other), Some((1, 2)), "{other}");
    }
    assert_eq!(lost("SET a = f(), b = f()", "SET a = 1; DO 1"), Some((1, 3)));
    assert_eq!(lost("SET a = f(); SET @old = @@a", "SET a = 1; DO @old"), Some((2, 4)));
    assert_eq!(lost("SET sql_mode = f(); PREPARE s FROM ''", "SET sql_mode = ''; EXECUTE s"), Some((2, 4)));
}

#[test]
fn statement_with_a_lost_input_is_not_replayed() {
    let statements = parse("USE a; SET @z = f(); SET time_zone = @z; SET time_zone = 'UTC'; DO 1").unwrap();
    let replayed: Vec<&str> = plan_replay(&statements, 3).unwrap().iter().map(|one| one.text).collect();
    assert_eq!(replayed, ["USE a"]);
}

#[test]
fn create_user_names_its_accounts_but_not_their_roles() {
    let script = "CREATE USER IF NOT EXISTS 'a'@'%' IDENTIFIED BY 'x,y', b DEFAULT ROLE c, d; DROP USER e";
    let accounts: Vec<String> =
        parse(script).unwrap().into_iter().flat_map(|one| one.created_accounts).collect();
    assert_eq!(accounts, ["'a'@'%'", "b"]);
}
