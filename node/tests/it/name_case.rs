//! `lower_case_table_names`, which is fixed when the volume is created.

use crate::harness::{PlaygroundFixture, TestManifest, run};
use crate::variables::result;

const LOWER_CASE: &str = "  parameters:\n    lower_case_table_names: 1\n";

#[test]
fn names_ignore_case_on_a_volume_that_was_created_so() {
    let manifest =
        TestManifest { mode: "MultiMaster", instances: 2, extra_spec: LOWER_CASE, ..TestManifest::small() };
    let cluster = PlaygroundFixture::up(&manifest, &[]);
    let mut first = cluster.connect("it-0");
    for statement in [
        "CREATE DATABASE Clinic",
        "USE CLINIC",
        "CREATE TABLE Patient (Id INT PRIMARY KEY)",
        "CREATE TABLE Visit (patient INT, FOREIGN KEY (patient) REFERENCES PATIENT (id))",
        "CREATE VIEW Seen AS SELECT P.id FROM PATIENT p JOIN VISIT ON visit.patient = p.id",
        "CREATE TRIGGER OnPatient AFTER INSERT ON PATIENT FOR EACH ROW INSERT INTO VISIT VALUES (NEW.id)",
        "CREATE PROCEDURE AddPatient(n INT) INSERT INTO CLINIC.PATIENT VALUES (n)",
        "CREATE USER nurse",
        "GRANT SELECT ON CLINIC.PATIENT TO nurse",
    ] {
        run(&mut first, statement);
    }
    let mut second = cluster.connect("it-1");
    second.select_db("cLiNiC").expect("COM_INIT_DB ignores case");
    for (statements, expected) in [
        ("SELECT @@lower_case_table_names, DATABASE()", "1,clinic"),
        ("CALL Clinic.AddPatient(7); SELECT S.* FROM CLINIC.SEEN AS s", "7"),
        ("WITH Latest AS (SELECT MAX(id) FROM patient) SELECT * FROM LATEST", "7"),
        (
            "CREATE TABLE Copy SELECT 1 AS KeptCase, 2 AlsoKept; SELECT GROUP_CONCAT(column_name ORDER BY ordinal_position)
             FROM information_schema.columns WHERE table_name = 'COPY'",
            "KeptCase,AlsoKept",
        ),
        ("CREATE TABLE PATIENT (id INT)", "1050"),
        ("INSERT INTO VISIT VALUES (8)", "1452"),
        ("SHOW TABLES LIKE 'PAT%'", "patient"),
        (
            "SELECT table_name FROM information_schema.tables WHERE table_schema = 'Clinic' AND table_name = 'Visit'",
            "visit",
        ),
        (
            "SELECT routine_name FROM information_schema.routines WHERE routine_schema = 'CLINIC'",
            "AddPatient",
        ),
        (
            "SELECT trigger_name FROM information_schema.triggers WHERE event_object_table = 'Patient'",
            "OnPatient",
        ),
        ("SELECT db, table_name FROM mysql.tables_priv WHERE user = 'nurse'", "clinic,patient"),
        ("DELETE V FROM Visit v; RENAME TABLE VISIT TO Stay; SELECT COUNT(*) FROM STAY", "0"),
    ] {
        assert_eq!(result(&mut second, statements), expected, "{statements}");
    }

    // The data decides, even if the parameter changes.
    cluster.playground(&["down", "--keep-data"]);
    cluster.replace_manifest(&manifest.yaml().replace("names: 1", "names: 0"));
    cluster.restart();
    let query = "SELECT @@lower_case_table_names, id FROM CLINIC.PATIENT";
    assert_eq!(result(&mut cluster.connect("it-1"), query), "1,7");
    let warning = "it is fixed when the cluster is created. The value in force is '1'";
    cluster.wait_for("the warning", |status| status["ineffective_parameters"].to_string().contains(warning));
}
