//! CREATE, ALTER and DROP of events.

use node_sql_catalog::catalog_rows::{database_key, decode, encode, event_key};
use node_sql_catalog::plan::{EventSpec, TableName};
use node_sql_catalog::schedule::{Schedule, Scheduled, Status};
use node_sql_catalog::store::ReadMode;
use node_sql_types::error::{SqlError, SqlResult};

use super::Definer;
use crate::events::run_key;

fn exists(name: &TableName) -> SqlError {
    SqlError::new(1537, format!("Event '{}' already exists", name.table))
}

impl Definer<'_> {
    pub(super) fn create_event(&mut self, spec: &EventSpec, if_not_exists: bool) -> SqlResult<()> {
        let EventSpec { name, schedule: Some(schedule), body: Some(body), .. } = spec else {
            return Err(SqlError::internal("an event without a time or a body"));
        };
        let mut event = Scheduled {
            database: name.database.clone(),
            name: name.table.clone(),
            definer: spec.definer.clone(),
            body: body.clone(),
            sql_mode: spec.sql_mode.clone(),
            made_with: spec.made_with.clone(),
            zone: spec.zone.clone(),
            schedule: schedule.clone(),
            preserve: spec.preserve.unwrap_or(false),
            status: spec.status.unwrap_or(Status::Enabled),
            comment: spec.comment.clone().unwrap_or_default(),
            created: self.now_micros,
            altered: self.now_micros,
        };
        let dropped = self.settle_past(&mut event);
        let taken = self.transaction(|definer, txn| {
            if txn.get(&database_key(&event.database), ReadMode::Share)?.is_none() {
                return Err(SqlError::unknown_database(&event.database));
            }
            let key = event_key(&event.database, &event.name);
            if txn.lock(&key, definer.wait)?.is_some() {
                return Ok(true);
            }
            if !dropped {
                txn.put(key, encode(1, &event)?)?;
                txn.delete(run_key(&event.database, &event.name))?;
            }
            Ok(false)
        })?;
        if taken { self.pass_over(exists(name), if_not_exists) } else { Ok(()) }
    }

    /// What is to run once, and in the past, never does. Whether it is not kept either.
    fn settle_past(&mut self, event: &mut Scheduled) -> bool {
        let past = match event.schedule {
            Schedule::Once(at) => at < self.now_micros.div_euclid(1_000_000),
            Schedule::Every { .. } => event.is_over(self.now_micros.div_euclid(1_000_000)),
        };
        if !past || event.status != Status::Enabled {
            return false;
        }
        if event.preserve {
            event.status = Status::Disabled;
            self.notes
                .push(SqlError::new(1544, "Event execution time is in the past. Event has been disabled"));
            return false;
        }
        let text = "Event execution time is in the past and ON COMPLETION NOT PRESERVE is set. The event was dropped immediately after creation.";
        self.notes.push(SqlError::new(1588, text));
        true
    }

    pub(super) fn alter_event(&mut self, spec: &EventSpec) -> SqlResult<()> {
        let (name, to) = (&spec.name, spec.rename.as_ref().unwrap_or(&spec.name));
        let key = event_key(&name.database, &name.table);
        let row = self.transaction(|_, txn| Ok(txn.get(&key, ReadMode::Present)?))?;
        let before: Scheduled = decode(&row.ok_or_else(|| SqlError::unknown_event(&name.table))?)?;
        let mut event = Scheduled {
            database: to.database.clone(),
            name: to.table.clone(),
            definer: spec.definer.clone(),
            sql_mode: spec.sql_mode.clone(),
            made_with: spec.made_with.clone(),
            altered: self.now_micros,
            ..before.clone()
        };
        if let Some(schedule) = &spec.schedule {
            (event.schedule, event.zone) = (schedule.clone(), spec.zone.clone());
        }
        event.preserve = spec.preserve.unwrap_or(event.preserve);
        event.status = spec.status.unwrap_or(event.status);
        event.comment = spec.comment.clone().unwrap_or(event.comment);
        event.body = spec.body.clone().unwrap_or(event.body);
        let said = self.notes.len();
        let past = self.settle_past(&mut event);
        if spec.schedule.is_none() {
            self.notes.truncate(said);
        }
        if past {
            let text = "Event execution time is in the past and ON COMPLETION NOT PRESERVE is set. The event was not changed. Specify a time in the future.";
            return Err(SqlError::new(1589, text));
        }
        self.transaction(|definer, txn| {
            let row = txn.lock(&key, definer.wait)?.ok_or_else(|| SqlError::unknown_event(&name.table))?;
            if decode::<Scheduled>(&row)? != before {
                return Err(SqlError::lock_timeout());
            }
            let new = event_key(&to.database, &to.table);
            if new != key && txn.lock(&new, definer.wait)?.is_some() {
                return Err(exists(to));
            }
            txn.delete(key.clone())?;
            txn.delete(run_key(&name.database, &name.table))?;
            Ok(txn.put(new, encode(1, &event)?)?)
        })
    }

    pub(super) fn drop_event(&mut self, name: &TableName, if_exists: bool) -> SqlResult<()> {
        let dropped = self.transaction(|definer, txn| {
            let key = event_key(&name.database, &name.table);
            let there = txn.lock(&key, definer.wait)?.is_some();
            if there {
                txn.delete(key)?;
                txn.delete(run_key(&name.database, &name.table))?;
            }
            Ok(there)
        })?;
        match (dropped, if_exists) {
            (true, _) => Ok(()),
            (false, false) => Err(SqlError::unknown_event(&name.table)),
            (false, true) => self.pass_over(SqlError::does_not_exist("Event", &name.table), true),
        }
    }
}
