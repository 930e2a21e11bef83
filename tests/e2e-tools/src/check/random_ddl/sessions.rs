//! The sessions that change the schema, and the one that kills their statements.

use std::sync::{RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use consistency_checker::ClientOutcome;
use mysql::Conn;
use mysql::prelude::Queryable;
use node_error_codes::ER_NO_SUCH_THREAD;

use super::super::connect::{self, ClientConnection, Connector};
use super::super::progress::Workload;
use super::super::random::Random;
use super::changes::{ChangeKind, SchemaChange};
use super::model::PendingWrite;
use super::schema::{DATABASE, Family, TABLES, Table};
use super::{RandomDdl, writable};

/// One session for each parent and each child.
pub(super) const SESSIONS: u32 = 5;
const PHASE_MICROS: u64 = 6_000_000;
const PAUSE_MAX_MS: u64 = 20;
const KILL_INTERVAL_MS: (u64, u64) = (300, 3_000);

/// What all sessions do for a few seconds. Uniformly random statements would rarely meet on the same tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Phase {
    number: u64,
    focus: PhaseFocus,
    /// The writer that all sessions use. Otherwise, they spread over the writers.
    shared_writer: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PhaseFocus {
    /// The parents are rebuilt while the children add and drop foreign keys to them.
    ForeignKeys,
    Family(Family),
    AllTables,
}

impl Phase {
    fn new(seed: u64, number: u64) -> Phase {
        let mut random = Random::new(seed, u64::MAX - 1 - number);
        let focus = match number % 4 {
            0 | 2 => PhaseFocus::ForeignKeys,
            1 => PhaseFocus::AllTables,
            _ => PhaseFocus::Family(random.pick(&TABLES).family),
        };
        Phase { number, focus, shared_writer: random.percent_chance(70).then(|| random.index(16)) }
    }

    fn choose(self, session: usize, random: &mut Random) -> (Table, ChangeKind) {
        let table = match self.focus {
            PhaseFocus::ForeignKeys => TABLES[session],
            PhaseFocus::Family(family) => *random.pick(&family.tables()),
            PhaseFocus::AllTables => *random.pick(&TABLES),
        };
        let kind = match (self.focus, table.family) {
            (PhaseFocus::ForeignKeys, Family::Parent) => ChangeKind::Rebuild,
            (PhaseFocus::ForeignKeys, Family::Child) => ChangeKind::ForeignKey,
            _ => ChangeKind::choose(table.family, random),
        };
        (table, kind)
    }
}

/// Keeps other sessions from renaming the tables of a family.
struct NameLock<'a> {
    _shared: Option<RwLockReadGuard<'a, ()>>,
    _exclusive: Option<RwLockWriteGuard<'a, ()>>,
}

/// A schema change with an unknown outcome, which could still take effect.
struct UnsettledChange<'a> {
    table: Table,
    instance: usize,
    /// The comment that identifies the statement in the process list.
    comment: String,
    write: PendingWrite,
    _names: NameLock<'a>,
}

impl RandomDdl<'_> {
    /// Runs schema changes until the run ends.
    pub(super) fn change_schemas(&self, session: u32) {
        let mut random = self.random(session);
        // The locks of a schema change have their default timeouts, so error 1205 is never expected.
        let mut connector = self.connector(0).with_setting("SET SESSION innodb_lock_wait_timeout = DEFAULT");
        let (mut last_phase, mut unsettled) = (None, Vec::new());
        while !self.context.wait(Duration::from_millis(random.between(1, PAUSE_MAX_MS))) {
            let phase = self.phase();
            if last_phase.replace(phase) != Some(phase) {
                connector.select_endpoint(phase.shared_writer.unwrap_or(session as usize));
            }
            self.settle_changes(&mut connector, &mut unsettled);
            let Some(link) = writable(&mut connector) else { continue };
            let (table, kind) = phase.choose(session as usize, &mut random);
            unsettled.extend(self.change_schema(link, table, kind, &mut random));
        }
    }

    fn phase(&self) -> Phase {
        Phase::new(self.context.seed, self.context.now() / PHASE_MICROS)
    }

    pub(super) fn is_racing_foreign_keys(&self) -> bool {
        self.phase().focus == PhaseFocus::ForeignKeys
    }

    fn lock_names(&self, family: Family, kind: ChangeKind) -> Option<NameLock<'_>> {
        let lock = &self.name_locks[family as usize];
        let _shared = if kind.needs_stable_names() { Some(lock.try_read().ok()?) } else { None };
        let _exclusive = if kind.renames() { Some(lock.try_write().ok()?) } else { None };
        Some(NameLock { _shared, _exclusive })
    }

    fn change_schema(
        &self,
        link: &mut ClientConnection<'_>,
        table: Table,
        kind: ChangeKind,
        random: &mut Random,
    ) -> Option<UnsettledChange<'_>> {
        let _names = self.lock_names(table.family, kind)?;
        // The names that `name_of` returns can be overwritten by a slow read, so a rename uses its own.
        let mut located = Vec::new();
        for one in if kind.renames() { table.family.tables() } else { vec![table] } {
            located.push(self.read(link, |conn, place| self.locate(conn, place, one))??);
        }
        let find = |table| located.iter().find(|definition| definition.table == table);
        let name_of = |table| find(table).map_or_else(|| self.name_of(table), |definition| definition.name);
        let SchemaChange { statement, effects } =
            SchemaChange::generate(kind, find(table)?, &name_of, random);
        let comment = format!("/* change {} */", self.context.next_row_id());
        let (write, began) = (self.model.begin_write(effects), self.context.now());
        let result = link.with_driver(|conn| conn.query_drop(format!("{comment} {statement}")));
        self.log_change(link.instance, began, &statement, &result);
        match self.outcome(&statement, result, kind.expected_errors()) {
            ClientOutcome::Committed => {
                self.model.acknowledge(write);
                self.context.record_progress(Workload::RandomDdl);
                *self.counts().changes.entry(kind).or_default() += 1;
            }
            ClientOutcome::Refused => {
                self.model.reject(write);
                self.counts().refused_changes += 1;
            }
            ClientOutcome::Unknown => {
                self.counts().unknown_changes += 1;
                return Some(UnsettledChange { table, instance: link.instance, comment, write, _names });
            }
        }
        drop(_names);
        // The next rebuild could hide the damage, and so could the next write of a row.
        // The races around foreign keys need sessions that rarely pause, however.
        if !self.is_racing_foreign_keys() || random.percent_chance(10) {
            self.read(link, |conn, place| self.verify(conn, place, table));
        }
        None
    }

    /// Settles the changes whose statement has ended and whose commit can no longer succeed.
    fn settle_changes(&self, connector: &mut Connector<'_>, unsettled: &mut Vec<UnsettledChange<'_>>) {
        let is_settled = |change: &mut UnsettledChange<'_>| {
            self.has_ended(change)
                && writable(connector)
                    .and_then(|link| self.read(link, |conn, place| self.fence(conn, place, change.table)))
                    .unwrap_or(false)
        };
        for change in unsettled.extract_if(.., is_settled) {
            self.model.settle(change.write);
            self.counts().settled_changes += 1;
        }
    }

    fn has_ended(&self, change: &UnsettledChange<'_>) -> bool {
        let running = connect::open(&self.endpoints, &self.endpoints.instances[change.instance].1)
            .and_then(|mut conn| running_statements(&mut conn));
        running.is_ok_and(|running| running.iter().all(|(_, text)| !text.contains(&change.comment)))
    }

    /// Changes the table's definition, and returns whether the table was found. An earlier commit that writes or
    /// checks the definition has then either taken effect or never will.
    pub(super) fn fence(&self, conn: &mut Conn, place: &str, table: Table) -> mysql::Result<bool> {
        let Some(definition) = self.locate(conn, place, table)? else { return Ok(false) };
        let (name, default) = (definition.name, self.context.next_row_id());
        conn.query_drop(format!("ALTER TABLE {name} ALTER COLUMN {table}_version SET DEFAULT {default}"))?;
        Ok(true)
    }

    /// Interrupts random statements of this workload until the run ends.
    pub(super) fn kill_queries(&self, client: u32) {
        let (mut random, mut connector) = (self.random(client), self.connector(0));
        let (shortest, longest) = KILL_INTERVAL_MS;
        while !self.context.wait(Duration::from_millis(random.between(shortest, longest))) {
            connector.switch_endpoint();
            let Some(link) = connector.connection() else { continue };
            let running = link.with_driver(running_statements).unwrap_or_default();
            if running.is_empty() {
                continue;
            }
            let statement = format!("KILL QUERY {}", random.pick(&running).0);
            let result = link.with_driver(|conn| conn.query_drop(&statement));
            if self.outcome(&statement, result, &[ER_NO_SUCH_THREAD]) == ClientOutcome::Committed {
                self.counts().killed_queries += 1;
            }
        }
    }
}

/// Returns the connection ID and the text of the workload's other statements on the instance.
fn running_statements(conn: &mut Conn) -> mysql::Result<Vec<(u64, String)>> {
    conn.query(format!(
        "SELECT id, info FROM information_schema.processlist \
         WHERE db = '{DATABASE}' AND info IS NOT NULL AND id <> CONNECTION_ID()"
    ))
}
