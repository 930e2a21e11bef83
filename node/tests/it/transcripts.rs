//! Replays the files in `node/tests/transcripts`, which record several sessions on MySQL 8.0.
//!
//! Each statement is followed by its indented result. A prefix such as `/*B*/` selects a session, and `/*R*/` is
//! on a replica with write forwarding. After the result `waits`, the real result follows later as `B resumes: …`.

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, Sender, channel};

use mysql::prelude::Queryable;
use mysql::{Conn, Row};

use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, TestManifest, error_code, poll, query_value, run};

/// A connection on its own thread, so that a statement can wait for a lock.
struct Session {
    statements: Sender<String>,
    results: Receiver<Vec<String>>,
}

impl Session {
    fn start(mut connection: Conn) -> Self {
        let ((statements, requests), (replies, results)) = (channel::<String>(), channel());
        std::thread::spawn(move || {
            requests.iter().try_for_each(|sql| replies.send(execute(&mut connection, &sql)))
        });
        Self { statements, results }
    }

    fn result(&self) -> Vec<String> {
        self.results.recv_timeout(DEFAULT_TIMEOUT).unwrap_or_else(|error| vec![error.to_string()])
    }
}

fn execute(connection: &mut Conn, sql: &str) -> Vec<String> {
    let result = connection.query_iter(sql).and_then(|mut result| {
        let (has_columns, affected) = (!result.columns().as_ref().is_empty(), result.affected_rows());
        Ok((has_columns, affected, result.by_ref().collect::<Result<Vec<Row>, _>>()?))
    });
    if let Some(code) = error_code(&result) {
        return vec![format!("error {code}")];
    }
    let cell = |value| mysql::from_value::<Option<String>>(value).unwrap_or_else(|| "NULL".to_owned());
    let is_dml = ["INSERT", "UPDATE", "DELETE", "REPLACE"].iter().any(|verb| sql.starts_with(verb));
    match result.expect("the connection works") {
        (true, _, rows) if rows.is_empty() => vec!["no rows".to_owned()],
        (true, _, rows) => rows
            .into_iter()
            .map(|row| row.unwrap().into_iter().map(cell).collect::<Vec<_>>().join(" | "))
            .collect(),
        (false, affected, _) => Vec::from_iter(is_dml.then(|| format!("{affected} affected"))),
    }
}

fn replay(cluster: &PlaygroundFixture, name: &str, transcript: &str) {
    let writers = cluster.write_endpoints();
    let mut admin = cluster.connect(&writers[0]);
    run(&mut admin, &format!("CREATE DATABASE {name}"));
    let connect = |label: &str, number: usize| {
        let mut connection =
            cluster.connect(if label == "R" { "reader" } else { &writers[number % writers.len()] });
        if label == "R" {
            run(&mut connection, "SET aurora_replica_read_consistency = 'GLOBAL'");
        }
        poll(DEFAULT_TIMEOUT, || connection.select_db(name).ok()).expect("the database appears");
        Session::start(connection)
    };
    let (mut sessions, mut waiting) = (HashMap::new(), 0);
    let mut lines = transcript.lines().filter(|line| !line.is_empty() && !line.starts_with("--")).peekable();
    while let Some(line) = lines.next() {
        let (label, sql) =
            line.strip_prefix("/*").and_then(|rest| rest.split_once("*/ ")).unwrap_or(("A", line));
        let results = std::iter::from_fn(|| lines.next_if(|line| line.starts_with("  "))).map(str::trim);
        let (resumed, expected): (Vec<_>, Vec<_>) = results.partition(|line| line.contains(" resumes: "));
        let number = sessions.len();
        let session = sessions.entry(label).or_insert_with(|| connect(label, number));
        session.statements.send(sql.to_owned()).expect("the session is open");
        if expected == ["waits"] {
            waiting += 1;
            let count = "SELECT COUNT(DISTINCT REQUESTING_ENGINE_TRANSACTION_ID) FROM performance_schema.data_lock_waits";
            let is_listed =
                poll(DEFAULT_TIMEOUT, || (query_value(&mut admin, count) == waiting).then_some(())).is_some();
            assert!(is_listed, "{name}: {line} should wait, but gave {:?}", session.results.try_recv());
        } else {
            assert_eq!(session.result(), expected, "{name}: {line}");
        }
        for (other, expected) in resumed.iter().filter_map(|line| line.split_once(" resumes: ")) {
            waiting -= 1;
            assert_eq!(sessions[other].result(), [expected], "{name}: session {other} after {line}");
        }
    }
}

fn replay_all(manifest: &TestManifest) {
    let cluster = PlaygroundFixture::up(manifest, &[]);
    for file in
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/transcripts")).expect("the directory")
    {
        let path = file.expect("a file").path();
        let transcript = std::fs::read_to_string(&path).expect("a transcript");
        if manifest.mode == "SingleMaster" || !transcript.contains("/*R*/") {
            replay(&cluster, &path.file_stem().expect("a name").to_string_lossy(), &transcript);
        }
    }
}

#[test]
fn one_writer_matches_mysql() {
    replay_all(&TestManifest { instances: 2, ..TestManifest::small() });
}

#[test]
fn several_writers_with_cluster_locks_match_mysql() {
    let extra_spec = "  parameters:\n    borealis_row_locks: CLUSTER\n";
    replay_all(&TestManifest { mode: "MultiMaster", instances: 2, extra_spec, ..TestManifest::small() });
}
