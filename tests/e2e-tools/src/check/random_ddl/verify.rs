//! Compares the tables with the model, during a run and after it.

use std::collections::BTreeMap;
use std::time::Duration;

use mysql::prelude::Queryable;
use mysql::{Conn, Row, Value};
use node_error_codes::ER_NO_SUCH_TABLE;

use super::super::CheckError;
use super::super::args::RunArgs;
use super::super::cluster::{Endpoint, TestCluster};
use super::super::connect::{self, Connector, TABLE_SCAN_TIMEOUT};
use super::super::faults::{FaultAction, FaultKind, FaultTargets, InjectedFault};
use super::super::mysql_replica::MySqlReplica;
use super::super::tables::retry_until_timeout;
use super::RandomDdl;
use super::changes::PRESENT;
use super::model::Register;
use super::schema::{DATABASE, Definition, Feature, TABLES, Table};

const READ_INTERVAL: Duration = Duration::from_millis(500);
/// Makes a replica's reads as fresh as a writer's.
const FRESH_READS: &str = "SET SESSION aurora_replica_read_consistency = 'GLOBAL'";
/// How long to leave the cluster idle, so that the storage nodes discard the last dead ranges.
const GARBAGE_DELAY: Duration = Duration::from_secs(30);
/// A shorter run skips that delay, and reads the final state from only one instance at a time.
const THOROUGH_RUN_SECONDS: u64 = 60;
const PRINTED_DIFFERENCES_MAX: usize = 3;

/// The text of each row, by ID.
type TableRows = BTreeMap<u64, String>;

impl RandomDdl<'_> {
    /// Verifies random tables on all instances until the run ends.
    pub(super) fn verify_tables(&self, client: u32) {
        let mut random = self.random(client);
        let instances: Vec<Endpoint> = self.endpoints.instances.iter().map(|(_, one)| one.clone()).collect();
        let mut connector = Connector::new(&instances, &self.endpoints, self.context, 0)
            .with_statement_timeout(TABLE_SCAN_TIMEOUT)
            .with_setting(FRESH_READS);
        while !self.context.wait(READ_INTERVAL) {
            connector.switch_endpoint();
            if let Some(link) = connector.connection() {
                self.read(link, |conn, place| self.verify(conn, place, *random.pick(&TABLES)));
            }
        }
    }

    /// Finds a table among the names of its family, and checks its definition. A rename can hide the table.
    pub(super) fn locate(
        &self,
        conn: &mut Conn,
        place: &str,
        table: Table,
    ) -> mysql::Result<Option<Definition>> {
        let likely = self.name_of(table);
        for name in
            [likely].into_iter().chain(table.family.names().iter().copied().filter(|one| *one != likely))
        {
            let read = self.model.begin_read();
            let text = match conn.query_first::<(String, String), _>(format!("SHOW CREATE TABLE {name}")) {
                Ok(Some((_, text))) if text.contains(&format!("`{table}_id`")) => text,
                Ok(_) => continue,
                Err(mysql::Error::MySqlError(error)) if error.code == ER_NO_SUCH_TABLE => continue,
                Err(error) => return Err(error),
            };
            let definition = Definition { table, name, text };
            let features = Feature::all().filter_map(|feature| {
                let value = [None, Some(PRESENT), Some("duplicated")][definition.count(feature).min(2)];
                read.check(table, Register::Feature(feature), value)
            });
            let differences = features.chain(read.check(table, Register::Name, Some(name))).collect();
            self.report_differences(table, &format!("SHOW CREATE TABLE {name} on {place}"), differences);
            self.names.lock().expect("the mutex is not poisoned").insert(table, name);
            return Ok(Some(definition));
        }
        Ok(None)
    }

    /// Checks a table's definition, its rows and each of its indexes. Returns the rows if the table was found.
    pub(super) fn verify(
        &self,
        conn: &mut Conn,
        place: &str,
        table: Table,
    ) -> mysql::Result<Option<TableRows>> {
        let Some(definition) = self.locate(conn, place, table)? else { return Ok(None) };
        let select = |clauses: &str| format!("SELECT {} FROM {} {clauses}", table.columns(), definition.name);
        let rows = self.verify_query(conn, place, table, &select(&format!("ORDER BY {table}_id")))?;
        self.counts().table_reads += 1;
        for feature in Feature::all().filter(|feature| definition.has(*feature)) {
            let Some(query) = feature.selection(table).map(|clauses| select(&clauses)) else { continue };
            self.verify_query(conn, place, table, &query)?;
            // Borealis ignores index hints, so only the plan shows that the query has tested the index.
            if let Some(index) = feature.index_name(table) {
                let plan: Option<Row> = conn.query_first(format!("EXPLAIN {query}"))?;
                let key = plan.and_then(|plan| plan.get::<Option<String>, _>("key")).flatten();
                self.counts().index_reads += u64::from(key == Some(index));
            }
        }
        let statement = format!("CHECK TABLE {}", definition.name);
        let messages: Vec<(String, String, String, String)> = conn.query(&statement)?;
        // The other messages say that the table has been renamed.
        let findings =
            messages.into_iter().filter(|(_, _, kind, text)| kind == "Warning" || text == "Corrupt");
        self.report_differences(
            table,
            &format!("{statement} on {place}"),
            findings.map(|row| row.3).collect(),
        );
        Ok(Some(rows))
    }

    fn verify_query(
        &self,
        conn: &mut Conn,
        place: &str,
        table: Table,
        query: &str,
    ) -> mysql::Result<TableRows> {
        let read = self.model.begin_read();
        let (mut rows, mut differences) = (TableRows::new(), Vec::new());
        for row in conn.query::<Row, _>(query)? {
            let values: Vec<String> = (0..row.len()).map(|column| value_text(&row[column])).collect();
            let text = values.join(", ");
            match values[0].parse().ok().filter(|id| *id < table.rows && !rows.contains_key(id)) {
                Some(id) => drop(rows.insert(id, text)),
                None => differences.push(format!("({text}) is a surplus row")),
            }
        }
        let check = |id| read.check(table, Register::Row(id), rows.get(&id).map(String::as_str));
        differences.extend((0..table.rows).filter_map(check));
        self.report_differences(table, &format!("{query} on {place}"), differences);
        Ok(rows)
    }

    /// Records a violation and ends the run, which keeps the evidence.
    fn report_differences(&self, table: Table, source: &str, differences: Vec<String>) {
        if differences.is_empty() {
            return;
        }
        let first = differences[..differences.len().min(PRINTED_DIFFERENCES_MAX)].join("; ");
        let (seconds, count) = (self.context.now() / 1_000_000, differences.len());
        self.context.record_violation(format!(
            "at {seconds} s, table {table}: {source}: {count} differences: {first}"
        ));
        self.print_recent_changes();
        self.context.finish();
    }

    /// Checks the tables after the clients have ended, and again after a restart of every process. The restart
    /// empties the caches, which can still have rows that the storage nodes have discarded.
    pub(crate) fn verify_final_state(
        &self,
        cluster: &dyn TestCluster,
        replica: Option<&MySqlReplica>,
        args: &RunArgs,
    ) -> Result<(), CheckError> {
        let failed = |source| CheckError::Database { what: "read the tables of random DDL", source };
        // No commit with an unknown outcome can change the rows after this.
        let fence_all = || {
            let mut conn = self.open(&self.endpoints.writers[0])?;
            TABLES.into_iter().try_for_each(|table| self.fence(&mut conn, "the writer", table).map(drop))
        };
        retry_until_timeout(fence_all).map_err(failed)?;
        let mut first = BTreeMap::new();
        let (all, recovery_timeout) =
            (&self.endpoints.instances[..], Duration::from_secs(args.recovery_timeout));
        let is_thorough = args.seconds >= THOROUGH_RUN_SECONDS;
        let (before, after) = if is_thorough { (all, all) } else { (&all[..1], &all[all.len() - 1..]) };
        self.verify_instances(before, "", &mut first).map_err(failed)?;
        if is_thorough {
            // The server has no sign that garbage collection has ended.
            std::thread::park_timeout(GARBAGE_DELAY);
        }
        restart(cluster, recovery_timeout)?;
        self.verify_instances(after, " after the restart", &mut first).map_err(failed)?;
        if let Some(replica) = replica {
            match replica.catch_up(recovery_timeout) {
                Ok(()) => {
                    let mut conn = replica.open(Some(DATABASE)).map_err(failed)?;
                    self.verify_server(&mut conn, "the MySQL replica", &mut first).map_err(failed)?;
                    super::print_line(&format!("compared the MySQL replica: {}", replica.summary()));
                }
                Err(problem) => self.context.record_violation(problem),
            }
        }
        Ok(())
    }

    fn verify_instances(
        &self,
        instances: &[(String, Endpoint)],
        when: &str,
        first: &mut BTreeMap<Table, TableRows>,
    ) -> mysql::Result<()> {
        instances.iter().try_for_each(|(name, endpoint)| {
            retry_until_timeout(|| {
                let mut conn = self.open(endpoint)?;
                conn.query_drop(FRESH_READS)?;
                self.verify_server(&mut conn, &format!("{name}{when}"), first)
            })
        })
    }

    /// Where the model allows several values, every server must have the one that was read first.
    fn verify_server(
        &self,
        conn: &mut Conn,
        place: &str,
        first: &mut BTreeMap<Table, TableRows>,
    ) -> mysql::Result<()> {
        for table in TABLES {
            let Some(rows) = self.verify(conn, place, table)? else {
                self.report_differences(table, place, vec!["the table is missing".to_owned()]);
                continue;
            };
            let expected = first.entry(table).or_insert_with(|| rows.clone());
            let differences = (0..table.rows).filter(|id| rows.get(id) != expected.get(id)).map(|id| {
                format!("row {id} is {:?}, but was {:?} at first", rows.get(&id), expected.get(&id))
            });
            self.report_differences(table, place, differences.collect());
        }
        Ok(())
    }

    pub(super) fn open(&self, endpoint: &Endpoint) -> mysql::Result<Conn> {
        connect::open_with_timeout(&self.endpoints, endpoint, TABLE_SCAN_TIMEOUT)
    }
}

fn restart(cluster: &dyn TestCluster, timeout: Duration) -> Result<(), CheckError> {
    let targets = FaultTargets::Named(cluster.topology().process_names());
    let fault = InjectedFault { kind: FaultKind::All, action: FaultAction::Kill, targets };
    let restarted = cluster.inject_fault(&fault).and_then(|killed| cluster.revert_fault(&fault, &killed));
    restarted.and_then(|()| cluster.recover(timeout)).map_err(CheckError::Cluster)
}

fn value_text(value: &Value) -> String {
    match value {
        Value::Bytes(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        other => other.as_sql(false),
    }
}
