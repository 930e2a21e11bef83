//! CREATE EVENT, ALTER EVENT and DROP EVENT.

use node_error_codes::{
    ER_EVENT_ALREADY_EXISTS, ER_EVENT_CANNOT_ALTER_IN_THE_PAST, ER_EVENT_CANNOT_CREATE_IN_THE_PAST,
    ER_EVENT_EXEC_TIME_IN_THE_PAST,
};
use node_sql_catalog::schema::event_schedule::EventDef;
use node_sql_parser::ast::EventSpec;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_sql_types::schema::programs::{EventStatus, Schedule};
use node_store_api::row_store::ReadMode;
use node_tables::catalog_rows::{database_key, decode, encode, event_key};

use super::DdlExecutor;
use crate::events::last_run_key;

fn event_exists_error(name: &TableName) -> SqlError {
    SqlError::new(ER_EVENT_ALREADY_EXISTS, format!("Event '{}' already exists", name.table))
}

impl DdlExecutor<'_> {
    pub(super) fn create_event(&mut self, spec: &EventSpec, if_not_exists: bool) -> SqlResult<()> {
        let EventSpec { name, schedule: Some(schedule), body: Some(body), .. } = spec else {
            return Err(SqlError::internal("CREATE EVENT has no schedule or no body"));
        };
        let mut event = EventDef {
            database: name.database.clone(),
            name: name.table.clone(),
            definer: spec.definer.clone(),
            body: body.clone(),
            sql_mode: spec.sql_mode.clone(),
            creation_context: spec.creation_context.clone(),
            zone: spec.zone.clone(),
            schedule: schedule.clone(),
            preserve: spec.preserve.unwrap_or(false),
            status: spec.status.unwrap_or(EventStatus::Enabled),
            comment: spec.comment.clone().unwrap_or_default(),
            created: self.now_micros,
            altered: self.now_micros,
        };
        let dropped = self.expire_past_event(&mut event);
        let already_exists = self.final_transaction(|executor, txn| {
            if txn.get(&database_key(&event.database), ReadMode::Share)?.is_none() {
                return Err(SqlError::unknown_database(&event.database));
            }
            let key = event_key(&event.database, &event.name);
            if txn.lock(&key, executor.wait)?.is_some() {
                return Ok(true);
            }
            if !dropped {
                txn.put(key, encode(1, &event)?)?;
                txn.delete(last_run_key(&event.database, &event.name))?;
            }
            Ok(false)
        })?;
        if already_exists { self.error_or_add_note(event_exists_error(name), if_not_exists) } else { Ok(()) }
    }

    /// Handles an event whose schedule lies in the past. With ON COMPLETION PRESERVE the event is disabled.
    /// Otherwise returns true, and the caller drops it.
    fn expire_past_event(&mut self, event: &mut EventDef) -> bool {
        let past = match event.schedule {
            Schedule::Once(at) => at < self.now_micros.div_euclid(1_000_000),
            Schedule::Every { .. } => event.is_finished(self.now_micros.div_euclid(1_000_000)),
        };
        if !past || event.status != EventStatus::Enabled {
            return false;
        }
        if event.preserve {
            event.status = EventStatus::Disabled;
            self.notes.push(SqlError::new(
                ER_EVENT_EXEC_TIME_IN_THE_PAST,
                "Event execution time is in the past. Event has been disabled",
            ));
            return false;
        }
        let text = "Event execution time is in the past and ON COMPLETION NOT PRESERVE is set. The event was dropped immediately after creation.";
        self.notes.push(SqlError::new(ER_EVENT_CANNOT_CREATE_IN_THE_PAST, text));
        true
    }

    pub(super) fn alter_event(&mut self, spec: &EventSpec) -> SqlResult<()> {
        let (name, to) = (&spec.name, spec.rename.as_ref().unwrap_or(&spec.name));
        let key = event_key(&name.database, &name.table);
        let row = self.transaction(|_, txn| Ok(txn.get(&key, ReadMode::Latest)?))?;
        let before: EventDef = decode(&row.ok_or_else(|| SqlError::unknown_event(&name.table))?)?;
        let mut event = EventDef {
            database: to.database.clone(),
            name: to.table.clone(),
            definer: spec.definer.clone(),
            sql_mode: spec.sql_mode.clone(),
            creation_context: spec.creation_context.clone(),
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
        let note_count = self.notes.len();
        let past = self.expire_past_event(&mut event);
        if spec.schedule.is_none() {
            self.notes.truncate(note_count);
        }
        if past {
            let text = "Event execution time is in the past and ON COMPLETION NOT PRESERVE is set. The event was not changed. Specify a time in the future.";
            return Err(SqlError::new(ER_EVENT_CANNOT_ALTER_IN_THE_PAST, text));
        }
        self.final_transaction(|executor, txn| {
            let row = txn.lock(&key, executor.wait)?.ok_or_else(|| SqlError::unknown_event(&name.table))?;
            if decode::<EventDef>(&row)? != before {
                return Err(SqlError::lock_timeout());
            }
            let new = event_key(&to.database, &to.table);
            if new != key && txn.lock(&new, executor.wait)?.is_some() {
                return Err(event_exists_error(to));
            }
            txn.delete(key.clone())?;
            txn.delete(last_run_key(&name.database, &name.table))?;
            Ok(txn.put(new, encode(1, &event)?)?)
        })
    }

    pub(super) fn drop_event(&mut self, name: &TableName, if_exists: bool) -> SqlResult<()> {
        let dropped = self.final_transaction(|executor, txn| {
            let key = event_key(&name.database, &name.table);
            let exists = txn.lock(&key, executor.wait)?.is_some();
            if exists {
                txn.delete(key)?;
                txn.delete(last_run_key(&name.database, &name.table))?;
            }
            Ok(exists)
        })?;
        match (dropped, if_exists) {
            (true, _) => Ok(()),
            (false, false) => Err(SqlError::unknown_event(&name.table)),
            (false, true) => self.error_or_add_note(SqlError::does_not_exist("Event", &name.table), true),
        }
    }
}
