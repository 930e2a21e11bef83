//! CREATE, ALTER and DROP for stored procedures, functions and triggers.

use node_binlog_store::is_logging;
use node_error_codes::{
    ER_BINLOG_CREATE_ROUTINE_NEED_SUPER, ER_BINLOG_UNSAFE_ROUTINE, ER_REFERENCED_TRG_DOES_NOT_EXIST,
    ER_SP_ALREADY_EXISTS, ER_TRG_ALREADY_EXISTS,
};
use node_schema_change::check_not_changing;
use node_sql_parser::parse_characteristics;
use node_sql_types::accounts::{GrantLevel, Privileges};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_sql_types::schema::programs::{Routine, RoutineCharacteristics, Trigger};
use node_sql_types::types::Value;
use node_store_api::row_store::{ReadMode, StoreTxn};
use node_tables::catalog_rows::{database_key, decode, encode, routine_key, scan_all, tables_range};
use node_tables::definition::TableDef;

use super::{DdlExecutor, write_table};

const TRUST_ADVICE: &str = "(you *might* want to use the less safe log_bin_trust_function_creators variable)";

/// Fails with 1418 unless the function declares that it is deterministic or changes no data.
fn check_safe_function(declared: &RoutineCharacteristics) -> SqlResult<()> {
    if declared.deterministic == Some(true) || matches!(declared.data, Some("NO SQL" | "READS SQL DATA")) {
        return Ok(());
    }
    let text = format!(
        "This function has none of DETERMINISTIC, NO SQL, or READS SQL DATA in its declaration and binary logging is enabled {TRUST_ADVICE}"
    );
    Err(SqlError::new(ER_BINLOG_UNSAFE_ROUTINE, text))
}

impl DdlExecutor<'_> {
    /// Returns the statement's start time in seconds since the Unix epoch.
    pub(super) fn now_seconds(&self) -> u64 {
        u64::try_from(self.now_micros / 1_000_000).unwrap_or(0)
    }

    /// Returns whether MySQL's restrictions on the creators of functions and triggers apply.
    fn distrusts_program_creators(&self, txn: &mut dyn StoreTxn) -> SqlResult<bool> {
        let trusts = self.engine.context.instance.variables.get("log_bin_trust_function_creators")?;
        Ok(trusts == Value::Int(0) && is_logging(txn)?)
    }

    /// Fails with 1419 unless the session has one of the privileges.
    fn require_trusted_creator(&self, one_of: Privileges) -> SqlResult<()> {
        if self.global_privileges()?.intersects(one_of) {
            return Ok(());
        }
        let text =
            format!("You do not have the SUPER privilege and binary logging is enabled {TRUST_ADVICE}");
        Err(SqlError::new(ER_BINLOG_CREATE_ROUTINE_NEED_SUPER, text))
    }

    pub(super) fn create_routine(&mut self, routine: &Routine, if_not_exists: bool) -> SqlResult<()> {
        let function = routine.returns.is_some();
        let exists = self.final_transaction(|executor, txn| {
            if txn.get(&database_key(&routine.database), ReadMode::Share)?.is_none() {
                return Err(SqlError::unknown_database(&routine.database));
            }
            let key = routine_key(&routine.database, &routine.name, function);
            if txn.lock(&key, executor.wait)?.is_some() {
                return Ok(true);
            }
            if function && executor.distrusts_program_creators(txn)? {
                check_safe_function(&parse_characteristics(&routine.characteristics)?)?;
                executor.require_trusted_creator(Privileges::SUPER)?;
            }
            txn.put(key, encode(1, &Routine { created: executor.now_seconds(), ..routine.clone() })?)?;
            Ok(false)
        })?;
        if !exists {
            return Ok(());
        }
        let kind = if function { "FUNCTION" } else { "PROCEDURE" };
        self.error_or_add_note(
            SqlError::new(ER_SP_ALREADY_EXISTS, format!("{kind} {} already exists", routine.name)),
            if_not_exists,
        )
    }

    pub(super) fn alter_routine(
        &mut self,
        database: &str,
        name: &str,
        function: bool,
        characteristics: &RoutineCharacteristics,
    ) -> SqlResult<()> {
        self.final_transaction(|executor, txn| {
            let key = routine_key(database, name, function);
            let Some(row) = txn.lock(&key, executor.wait)? else {
                let kind = if function { "FUNCTION" } else { "PROCEDURE" };
                return Err(SqlError::does_not_exist(kind, format!("{database}.{name}")));
            };
            let mut routine: Routine = decode(&row)?;
            let before = parse_characteristics(&routine.characteristics)?;
            let after = before.merge(characteristics.clone());
            if function && characteristics.data.is_some() && executor.distrusts_program_creators(txn)? {
                check_safe_function(&after)?;
            }
            routine.characteristics = after.to_string();
            Ok(txn.put(key, encode(1, &routine)?)?)
        })
    }

    pub(super) fn drop_routine(
        &mut self,
        database: &str,
        name: &str,
        function: bool,
        if_exists: bool,
    ) -> SqlResult<()> {
        let dropped = self.final_transaction(|executor, txn| {
            let key = routine_key(database, name, function);
            let exists = txn.lock(&key, executor.wait)?.is_some();
            if exists {
                txn.delete(key)?;
                executor.revoke_from_all_accounts(
                    txn,
                    &GrantLevel::Routine(database.to_owned(), name.to_owned(), function),
                )?;
            }
            Ok(exists)
        })?;
        if dropped {
            return Ok(());
        }
        let kind = if function { "FUNCTION" } else { "PROCEDURE" };
        self.error_or_add_note(SqlError::does_not_exist(kind, format!("{database}.{name}")), if_exists)
    }

    /// Creates a trigger, which is stored in its table's definition.
    pub(super) fn create_trigger(
        &mut self,
        table: &TableName,
        trigger: &Trigger,
        beside: Option<&(bool, String)>,
        if_not_exists: bool,
    ) -> SqlResult<()> {
        let exists = self.final_transaction(|executor, txn| {
            if executor.distrusts_program_creators(txn)? {
                executor.require_trusted_creator(Privileges::SUPER.union(Privileges::SET_USER_ID))?;
            }
            let tables = scan_all(txn, &tables_range(&table.database), ReadMode::Latest)?;
            for (_, row) in tables {
                let other: TableDef = decode(&row)?;
                if other.triggers.iter().any(|other| other.name == trigger.name) {
                    return Ok(true);
                }
            }
            let mut table = executor.lock_table(txn, table)?;
            let position = match beside {
                None => table.triggers.len(),
                Some((follows, name)) => {
                    let same = |other: &Trigger| {
                        other.name == *name && (other.event, other.before) == (trigger.event, trigger.before)
                    };
                    let missing = || {
                        let text = format!(
                            "Referenced trigger '{name}' for the given action time and event type does not exist."
                        );
                        SqlError::new(ER_REFERENCED_TRG_DOES_NOT_EXIST, text)
                    };
                    table.triggers.iter().position(same).ok_or_else(missing)? + usize::from(*follows)
                }
            };
            table.triggers.insert(position, Trigger { created: executor.now_seconds(), ..trigger.clone() });
            table.version += 1;
            write_table(txn, &table)?;
            Ok(false)
        })?;
        if exists {
            self.error_or_add_note(
                SqlError::new(ER_TRG_ALREADY_EXISTS, "Trigger already exists"),
                if_not_exists,
            )
        } else {
            Ok(())
        }
    }

    /// Sets the histograms of the named columns. `None` removes a column's histogram.
    pub(crate) fn set_histograms(
        &mut self,
        name: &TableName,
        histograms: Vec<(String, Option<String>)>,
    ) -> SqlResult<()> {
        self.final_transaction(|executor, txn| {
            let mut table = executor.lock_table(txn, name)?;
            for (column, histogram) in &histograms {
                table.histograms.retain(|(other, _)| other != column);
                table
                    .histograms
                    .extend(histogram.iter().map(|histogram| (column.clone(), histogram.clone())));
            }
            table.version += 1;
            write_table(txn, &table)
        })
    }

    pub(super) fn drop_trigger(&mut self, database: &str, name: &str, if_exists: bool) -> SqlResult<()> {
        let dropped = self.final_transaction(|executor, txn| {
            for (key, row) in scan_all(txn, &tables_range(database), ReadMode::Latest)? {
                let table: TableDef = decode(&row)?;
                if !table.triggers.iter().any(|trigger| trigger.name == name) {
                    continue;
                }
                let Some(row) = txn.lock(&key, executor.wait)? else { continue };
                let mut table: TableDef = decode(&row)?;
                check_not_changing(&table)?;
                table.triggers.retain(|trigger| trigger.name != name);
                table.version += 1;
                write_table(txn, &table)?;
                return Ok(true);
            }
            Ok(false)
        })?;
        if dropped { Ok(()) } else { self.error_or_add_note(SqlError::no_such_trigger(), if_exists) }
    }
}
