//! UPDATE and DELETE.

use std::collections::HashSet;

use node_sql_catalog::catalog::Event;
use node_sql_catalog::plan::{Delete, IsolationLevel, Query, Update, UpdateTarget};
use node_sql_catalog::store::{Key, ReadMode};
use node_sql_types::error::{Again, SqlResult};
use node_sql_types::types::Value;

use super::{Change, Changed, generated_value};
use crate::rows::with_txn;
use crate::spill::work::{Task, Work};

impl Change<'_> {
    /// Reads what an UPDATE or DELETE changes. A target is the result column with the row's key, and its
    /// assignments.
    fn gather(
        &self,
        select: &Query,
        tables: Vec<u32>,
        targets: Vec<(usize, &[(usize, usize)])>,
    ) -> SqlResult<Work> {
        let outer = std::mem::replace(&mut self.engine.slot.lock().searched, tables);
        let mut work = Work::default();
        // Keys that are locked, and so count against the transaction's limit.
        let mut seen = HashSet::new();
        let several = targets.len() > 1 || select.tables.len() > 1;
        let found = self.engine.query(select, self.values, false, &mut |cells| {
            for (place, &(key, assignments)) in targets.iter().enumerate() {
                let Some(Value::Bytes(key)) = cells.get(key) else { continue };
                // A join may give a row more than once: it is changed once.
                if several && !seen.insert((place, Key::copy_from_slice(key))) {
                    continue;
                }
                work.push(place, key, assignments.iter().map(|&(_, from)| &cells[from]))?;
            }
            Ok(())
        });
        self.engine.slot.lock().searched = outer;
        found.map(|_| work)
    }

    /// UPDATE. Under READ COMMITTED it looks for its rows without locks, as InnoDB does, so that it waits for no others. If one
    /// of them has changed until it is locked, it may have to be another: then all are locked while they are looked for.
    pub(crate) fn update(&self, update: &Update) -> SqlResult<Changed> {
        let slot = &self.engine.slot;
        let isolation = slot.lock().isolation;
        if matches!(isolation, IsolationLevel::RepeatableRead | IsolationLevel::Serializable) {
            return self.update_rows(update, ReadMode::Update);
        }
        let mark = with_txn(slot, |txn| Ok(txn.mark()))?;
        match self.update_rows(update, ReadMode::Peeked) {
            Err(error) if error.again() == Some(Again::Locking) => {
                with_txn(slot, |txn| {
                    txn.rollback_to(mark);
                    Ok(())
                })?;
                self.engine.context.session.lock().undo_attempt();
                self.update_rows(update, ReadMode::Update)
            }
            result => result,
        }
    }

    pub(super) fn update_rows(&self, update: &Update, mode: ReadMode) -> SqlResult<Changed> {
        for target in &update.targets {
            self.pin(&target.table)?;
            let column = |(place, _): &(usize, usize)| &target.table.columns[*place];
            if let Some(column) = target.assignments.iter().map(column).find(|c| c.generated.is_some()) {
                return Err(generated_value(&target.table, column));
            }
        }
        let targets = update.targets.iter().map(|target| (target.key, &target.assignments[..])).collect();
        let tables = update.targets.iter().map(|target| target.table.id).collect();
        let work = match mode {
            ReadMode::Peeked => {
                self.engine.slot.lock().peeks = true;
                let work = self.gather(&update.select, tables, targets);
                self.engine.slot.lock().peeks = false;
                work?
            }
            _ => self.gather(&update.select, tables, targets)?,
        };
        let strict = self.strict && !update.ignore;
        let matched = work.count();
        let (mut number, mut changed) = (0, 0);
        let mut tasks = work.into_tasks();
        while let Some(Task { target, key, values }) = tasks.next()? {
            number += 1;
            let target = &update.targets[target];
            let row = self.unless_ignored(update.ignore, || {
                self.update_row(target, &key, values, mode, number, strict)
            });
            changed += u64::from(row? == Some(true));
        }
        let warnings = self.engine.context.session.lock().warning_count;
        Ok(Changed {
            affected: if self.found_rows { matched } else { changed },
            info: format!("Rows matched: {matched}  Changed: {changed}  Warnings: {warnings}"),
            ..Changed::default()
        })
    }

    /// Whether the row is another one now. Triggers run in any case.
    pub(super) fn update_row(
        &self,
        target: &UpdateTarget,
        key: &Key,
        values: Vec<Value>,
        mode: ReadMode,
        number: usize,
        strict: bool,
    ) -> SqlResult<bool> {
        let table = &target.table;
        let writer = self.writer(table);
        let Some(old) = writer.read_as(key, mode)? else { return Ok(false) };
        let mut new = old.clone();
        for (&(column, _), value) in target.assignments.iter().zip(values) {
            new[column] = self.assigned(table, column, value, (number, strict))?;
        }
        if new != old {
            let assigned: Vec<usize> = target.assignments.iter().map(|a| a.0).collect();
            self.touch(table, &assigned, &mut new);
        }
        self.fire(table, (Event::Update, true), &old, &mut new, number)?;
        self.settle(table, &mut new, (number, strict))?;
        let changes = new != old;
        if changes {
            let new_key = writer.update(key, &old, &new)?.map_err(|duplicate| duplicate.error)?;
            self.count_on(table, &new);
            self.check_views(target.through.as_ref(), &new_key)?;
            self.check_parents(table, Some(&old), &new)?;
            self.follow_children(table, (key, &old), Some(&new), 0)?;
        }
        self.fire(table, (Event::Update, false), &old, &mut new, number)?;
        Ok(changes)
    }

    /// DELETE.
    pub(crate) fn delete(&self, delete: &Delete) -> SqlResult<Changed> {
        for target in &delete.targets {
            self.pin(&target.table)?;
        }
        let targets = delete.targets.iter().map(|target| (target.key, &[][..])).collect();
        let tables = delete.targets.iter().map(|target| target.table.id).collect();
        let mut tasks = self.gather(&delete.select, tables, targets)?.into_tasks();
        let mut affected = 0;
        while let Some(Task { target, key, .. }) = tasks.next()? {
            let table = &delete.targets[target].table;
            let writer = self.writer(table);
            let Some(old) = writer.read(&key)? else { continue };
            let deleted = self.unless_ignored(delete.ignore, || {
                self.fire(table, (Event::Delete, true), &old, &mut [], 1)?;
                writer.delete(&key, &old)?;
                self.follow_children(table, (&key, &old), None, 0)?;
                self.fire(table, (Event::Delete, false), &old, &mut [], 1)
            });
            affected += u64::from(deleted?.is_some());
        }
        Ok(Changed { affected, ..Changed::default() })
    }
}
