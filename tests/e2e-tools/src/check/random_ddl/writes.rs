//! The clients that write rows, with prepared statements that outlive the schema changes.

use std::time::Duration;

use consistency_checker::ClientOutcome;
use mysql::prelude::Queryable;
use mysql::{Conn, Value};
use node_error_codes::{
    ER_DUP_ENTRY, ER_LOCK_WAIT_TIMEOUT, ER_NO_PARTITION_FOR_GIVEN_VALUE, ER_NO_REFERENCED_ROW_2,
};

use super::super::connect::ClientConnection;
use super::super::progress::Workload;
use super::super::random::Random;
use super::model::{Effect, PendingWrite, Register};
use super::schema::{HOT_ROW_STEP, PARTITIONS, RowValues, TABLES, Table};
use super::{RandomDdl, writable};

pub(super) const WRITERS: u32 = 3;
const WRITE_INTERVAL: Duration = Duration::from_millis(30);
const LOAD_INTERVAL: Duration = Duration::from_millis(300);
/// A row lock timeout, a duplicate key, a missing parent row and a missing partition.
const EXPECTED_ERRORS: [u16; 4] =
    [ER_LOCK_WAIT_TIMEOUT, ER_DUP_ENTRY, ER_NO_REFERENCED_ROW_2, ER_NO_PARTITION_FOR_GIVEN_VALUE];
const MISSING_PARENT: u64 = 1_000_000;

pub(super) struct RowWrite {
    statement: String,
    parameters: Vec<Value>,
    effects: Vec<Effect>,
}

impl RandomDdl<'_> {
    /// Changes the hot rows until the run ends.
    pub(super) fn write_rows(&self, client: u32) {
        let (mut random, mut connector) = (self.random(client), self.connector(client as usize));
        // Rows that may violate a constraint, and would keep it from being added.
        let mut invalid: Vec<(Table, u64)> = Vec::new();
        while !self.context.wait_for_turn(WRITE_INTERVAL) {
            if random.percent_chance(1) {
                connector.switch_endpoint();
            }
            let Some(link) = writable(&mut connector) else { continue };
            let outcome = if let Some(&(table, id)) = invalid.last() {
                let outcome = self.autocommit(link, self.update(table, self.new_row(id)));
                invalid.pop_if(|_| outcome.is_none_or(|outcome| outcome == ClientOutcome::Committed));
                outcome
            } else if random.percent_chance(3) {
                invalid = self.violate_constraints(link, &mut random);
                None
            } else if random.percent_chance(50) && !self.is_racing_foreign_keys() {
                Some(self.transaction(link, &mut random))
            } else {
                self.autocommit(link, self.random_write(&mut random))
            };
            if let Some(outcome) = outcome {
                self.context.record_write(client, Workload::RandomDdlWrites, outcome);
            }
        }
    }

    /// Loads the other rows again after they have been truncated, until the run ends.
    pub(super) fn reload_rows(&self) {
        let mut connector = self.connector(0);
        while !self.context.wait(LOAD_INTERVAL) {
            for (table, number) in TABLES.into_iter().flat_map(|one| (0..PARTITIONS).map(move |n| (one, n))) {
                let ids: Vec<u64> =
                    table.ids_in_partition(number).filter(|id| id % HOT_ROW_STEP != 0).collect();
                if self.model.may_be_missing(table, ids[0])
                    && let Some(link) = writable(&mut connector)
                {
                    self.autocommit(link, self.upsert(table, &ids));
                }
            }
        }
    }

    /// Inserts all rows of a new table.
    pub(super) fn load_table(&self, conn: &mut Conn, table: Table) -> mysql::Result<()> {
        let RowWrite { statement, parameters, effects } = self.upsert(table, &Vec::from_iter(0..table.rows));
        let write = self.model.begin_write(effects);
        conn.exec_drop(statement, parameters).map(|()| self.model.acknowledge(write))
    }

    /// Gives two rows the same code, or one row a missing parent. If a constraint that forbids this is added
    /// meanwhile and both statements succeed, CHECK TABLE reports the rows.
    fn violate_constraints(&self, link: &mut ClientConnection<'_>, random: &mut Random) -> Vec<(Table, u64)> {
        let table = *random.pick(&TABLES);
        let mut rows = vec![self.new_row(hot_row(table, random))];
        if random.percent_chance(50) {
            rows[0].x = MISSING_PARENT;
        } else {
            // No upsert uses this code, because it would update the other row that has it.
            rows[0].code.insert(0, 'd');
            rows.push(RowValues { code: rows[0].code.clone(), ..self.new_row(hot_row(table, random)) });
        }
        let ids = rows.iter().map(|row| (table, row.id)).collect();
        for row in rows {
            self.autocommit(link, self.update(table, row));
        }
        ids
    }

    fn new_row(&self, id: u64) -> RowValues {
        RowValues::new(id, self.context.next_row_id())
    }

    fn random_write(&self, random: &mut Random) -> RowWrite {
        let t = *random.pick(&TABLES);
        let (name, id) = (self.name_of(t), hot_row(t, random));
        match random.below(10) {
            0 => RowWrite {
                statement: format!("DELETE FROM {name} WHERE {t}_id = ?"),
                parameters: vec![id.into()],
                effects: vec![(t, Register::Row(id), None)],
            },
            1 => self.insert("INSERT", t, &[id]),
            2 | 3 => self.insert("REPLACE", t, &[id]),
            4..=6 => self.upsert(t, &[id]),
            _ => self.update(t, self.new_row(id)),
        }
    }

    fn insert(&self, verb: &str, table: Table, ids: &[u64]) -> RowWrite {
        let rows: Vec<RowValues> = ids.iter().map(|id| self.new_row(*id)).collect();
        let values = vec!["(?, ?, ?, ?, ?)"; rows.len()].join(", ");
        RowWrite {
            statement: format!("{verb} INTO {} ({}) VALUES {values}", self.name_of(table), table.columns()),
            parameters: rows.iter().flat_map(RowValues::parameters).collect(),
            effects: rows.iter().map(|row| (table, Register::Row(row.id), Some(row.text()))).collect(),
        }
    }

    fn upsert(&self, t: Table, ids: &[u64]) -> RowWrite {
        let assignments = ["x", "y", "version", "code"].map(|one| format!("{t}_{one} = VALUES({t}_{one})"));
        let mut write = self.insert("INSERT", t, ids);
        write.statement += &format!(" ON DUPLICATE KEY UPDATE {}", assignments.join(", "));
        write
    }

    fn update(&self, t: Table, row: RowValues) -> RowWrite {
        let (name, mut parameters) = (self.name_of(t), row.parameters());
        parameters.rotate_left(1);
        RowWrite {
            statement: format!(
                "UPDATE {name} SET {t}_x = ?, {t}_y = ?, {t}_version = ?, {t}_code = ? WHERE {t}_id = ?"
            ),
            parameters,
            effects: vec![(t, Register::Row(row.id), Some(row.text()))],
        }
    }

    /// Runs a statement. Returns its outcome, or `None` if it has found no row.
    fn execute(
        &self,
        link: &mut ClientConnection<'_>,
        write: RowWrite,
    ) -> (PendingWrite, Option<ClientOutcome>) {
        let pending = self.model.begin_write(write.effects);
        let result = link.with_driver(|conn| {
            conn.exec_drop(&write.statement, write.parameters).map(|()| conn.affected_rows())
        });
        let has_found_row = !matches!(result, Ok(0));
        (pending, has_found_row.then(|| self.outcome(&write.statement, result.map(drop), &EXPECTED_ERRORS)))
    }

    fn autocommit(&self, link: &mut ClientConnection<'_>, write: RowWrite) -> Option<ClientOutcome> {
        let (pending, outcome) = self.execute(link, write);
        self.finish_write(pending, outcome.unwrap_or(ClientOutcome::Refused));
        outcome
    }

    /// Writes to several tables in one transaction, which stays open long enough to meet a schema change.
    fn transaction(&self, link: &mut ClientConnection<'_>, random: &mut Random) -> ClientOutcome {
        let run = |link: &mut ClientConnection<'_>, statement: &str| {
            self.outcome(statement, link.with_driver(|conn| conn.query_drop(statement)), &[])
        };
        let (mut is_intact, mut writes) = (run(link, "BEGIN") == ClientOutcome::Committed, Vec::new());
        for _ in 0..random.between(2, 3) {
            if !is_intact {
                break;
            }
            match self.execute(link, self.random_write(random)) {
                (pending, None) => self.model.reject(pending),
                (pending, Some(outcome)) => {
                    is_intact = outcome == ClientOutcome::Committed;
                    writes.push(pending);
                }
            }
            self.context.wait(Duration::from_millis(random.below(20)));
        }
        let commits = is_intact && random.percent_chance(90);
        let outcome = if commits { run(link, "COMMIT") } else { ClientOutcome::Refused };
        if outcome != ClientOutcome::Committed {
            link.roll_back();
        }
        writes.into_iter().for_each(|pending| self.finish_write(pending, outcome));
        outcome
    }

    fn finish_write(&self, write: PendingWrite, outcome: ClientOutcome) {
        match outcome {
            ClientOutcome::Committed => self.model.acknowledge(write),
            ClientOutcome::Refused => self.model.reject(write),
            // The write stays possible for the rest of the run. It excuses only its own values.
            ClientOutcome::Unknown => {}
        }
    }
}

fn hot_row(table: Table, random: &mut Random) -> u64 {
    random.below(table.rows / HOT_ROW_STEP) * HOT_ROW_STEP
}
