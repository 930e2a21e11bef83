//! Parsing of LOCK, UNLOCK, FLUSH, RESET and PURGE.

use node_sql_types::accounts::Privileges;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;

use super::Parser;
use crate::ast::{Command, LockStatement, LockedTable, LogCommand, Statement};

impl Parser<'_> {
    /// Parses the rest of LOCK TABLES or LOCK INSTANCE.
    pub(super) fn parse_lock(&mut self) -> SqlResult<Statement> {
        if self.skip_word("INSTANCE FOR BACKUP") {
            return Ok(Command::Locking(LockStatement::InstanceForBackup).into());
        }
        self.expect_any_keyword(&["TABLE", "TABLES"])?;
        let tables = self.parse_list(|p| {
            let table = p.parse_table_name()?;
            let alias = p.parse_table_alias()?.unwrap_or_else(|| table.table.clone());
            p.reject_in_8_4(&["LOW_PRIORITY"])?;
            let write = !p.skip_word("READ");
            p.skip_word(if write { "LOW_PRIORITY" } else { "LOCAL" });
            if write {
                p.expect_word("WRITE")?;
            }
            Ok(LockedTable { table, alias, write })
        })?;
        Ok(Command::Locking(LockStatement::Tables(tables)).into())
    }

    /// Parses the rest of UNLOCK TABLES or UNLOCK INSTANCE.
    pub(super) fn parse_unlock(&mut self) -> SqlResult<Statement> {
        let instance = self.expect_one_of(&[("TABLE", false), ("TABLES", false), ("INSTANCE", true)])?;
        Ok(Command::Locking(if instance {
            LockStatement::UnlockInstance
        } else {
            LockStatement::UnlockTables
        })
        .into())
    }

    /// Parses the rest of FLUSH. Most options have no effect, because sessions always see current definitions
    /// and grants, and there are no log files to reopen.
    pub(super) fn parse_flush(&mut self) -> SqlResult<Statement> {
        const RELOAD: Privileges = Privileges::RELOAD;
        self.skip_any_keyword(&["NO_WRITE_TO_BINLOG", "LOCAL"]);
        if self.skip_any_keyword(&["TABLE", "TABLES"]).is_some() {
            return self.parse_flush_tables();
        }
        let (mut required, mut logins, mut binary_log) = (Vec::new(), false, None);
        self.parse_list(|p| {
            if p.is_any_keyword(&["BINARY", "LOGS"]) {
                binary_log = Some(LogCommand::Rotate);
            }
            p.reject_in_8_4(&["HOSTS"])?;
            let is_log_type =
                p.skip_any_keyword(&["BINARY", "ENGINE", "ERROR", "GENERAL", "RELAY", "SLOW"]).is_some();
            let all = ["PRIVILEGES", "LOGS", "HOSTS", "STATUS", "USER_RESOURCES", "OPTIMIZER_COSTS"];
            let flush_option = p.expect_any_keyword(if is_log_type { &["LOGS"] } else { &all })?;
            logins |= matches!(flush_option, "PRIVILEGES" | "USER_RESOURCES");
            required.push(match flush_option {
                // FLUSH STATUS has no effect: it resets only per-session status counters, and Borealis has
                // none.
                "STATUS" => RELOAD.union(Privileges::FLUSH_STATUS),
                "USER_RESOURCES" => RELOAD.union(Privileges::FLUSH_USER_RESOURCES),
                "OPTIMIZER_COSTS" => RELOAD.union(Privileges::FLUSH_OPTIMIZER_COSTS),
                "PRIVILEGES" if p.is_8_4() => RELOAD.union(Privileges::FLUSH_PRIVILEGES),
                _ => RELOAD,
            });
            Ok(())
        })?;
        Ok(Command::Flush { required_privileges: required, clears_login_cache: logins, binary_log }.into())
    }

    fn parse_flush_tables(&mut self) -> SqlResult<Statement> {
        let required = vec![Privileges::RELOAD.union(Privileges::FLUSH_TABLES)];
        let all = self.at_end() || self.is_word("WITH");
        let tables = if all { Vec::new() } else { self.parse_list(Self::parse_table_name)? };
        if self.skip_word("FOR EXPORT") {
            return Err(SqlError::unsupported("FLUSH TABLES … FOR EXPORT"));
        }
        if !self.skip_word("WITH READ LOCK") {
            return Ok(Command::Flush {
                required_privileges: required,
                clears_login_cache: false,
                binary_log: None,
            }
            .into());
        }
        let locked = |table: TableName| LockedTable { alias: table.table.clone(), table, write: false };
        let lock = match tables.is_empty() {
            true => LockStatement::GlobalRead,
            false => LockStatement::Tables(tables.into_iter().map(locked).collect()),
        };
        Ok(Statement::Restricted { required, statement: Box::new(Command::Locking(lock).into()) })
    }

    /// Parses the rest of RESET or PURGE. There is no persisted variable to reset.
    pub(super) fn parse_reset_or_purge(&mut self, word: &str) -> SqlResult<Statement> {
        if word == "PURGE" {
            self.expect_any_keyword(&["BINARY", "MASTER"])?;
            return Ok(
                match self.parse_after_keyword("LOGS", |p| p.expect_any_keyword(&["TO", "BEFORE"]))? {
                    "TO" => Command::PurgeLogsTo(self.parse_string()?).into(),
                    _ => Statement::PurgeLogsBefore(self.parse_expr()?),
                },
            );
        }
        let binary_log = self.is_any_keyword(&["MASTER", "BINARY"]).then_some(LogCommand::Reset);
        let required = if self.skip_word("PERSIST") {
            let if_exists = self.skip_word("IF EXISTS");
            if let Some(name) = self.try_identifier().filter(|_| !if_exists) {
                return Err(SqlError::var_does_not_exist(&name));
            }
            Vec::new()
        } else {
            self.expect_any_keyword(&["BINARY LOGS AND GTIDS", "MASTER"])?;
            vec![Privileges::RELOAD]
        };
        Ok(Command::Flush { required_privileges: required, clears_login_cache: false, binary_log }.into())
    }
}
