//! LOCK, UNLOCK, FLUSH and their like.

use node_sql_catalog::accounts::Privileges;
use node_sql_catalog::plan::{self, Lock, LockedTable, TableName};
use node_sql_types::error::{SqlError, SqlResult};

use super::ast::Statement;
use super::parser::Parser;

impl Parser<'_> {
    /// What follows LOCK.
    pub(super) fn lock(&mut self) -> SqlResult<Statement> {
        if self.skip_word("INSTANCE FOR BACKUP") {
            return Ok(plan::Statement::Lock(Lock::Definitions).into());
        }
        self.expect_any(&["TABLE", "TABLES"])?;
        let tables = self.list(|p| {
            let table = p.table_name()?;
            let alias = p.table_alias()?.unwrap_or_else(|| table.table.clone());
            let write = !p.skip_word("READ");
            p.skip_word(if write { "LOW_PRIORITY" } else { "LOCAL" });
            if write {
                p.expect_word("WRITE")?;
            }
            Ok(LockedTable { table, alias, write })
        })?;
        Ok(plan::Statement::Lock(Lock::Tables(tables)).into())
    }

    /// What follows UNLOCK.
    pub(super) fn unlock(&mut self) -> SqlResult<Statement> {
        let instance = self.expect_one_of(&[("TABLE", false), ("TABLES", false), ("INSTANCE", true)])?;
        Ok(plan::Statement::Lock(if instance { Lock::NoDefinitions } else { Lock::NoTables }).into())
    }

    /// What follows FLUSH. Sessions see each other's definitions and grants as they are, and logs are nobody's files here: there is nothing to read or to open anew.
    pub(super) fn flush(&mut self) -> SqlResult<Statement> {
        const RELOAD: Privileges = Privileges::RELOAD;
        self.skip_any(&["NO_WRITE_TO_BINLOG", "LOCAL"]);
        if self.skip_any(&["TABLE", "TABLES"]).is_some() {
            return self.flush_tables();
        }
        let (mut needs, mut logins) = (Vec::new(), false);
        self.list(|p| {
            let of_log = p.skip_any(&["BINARY", "ENGINE", "ERROR", "GENERAL", "RELAY", "SLOW"]).is_some();
            let all = ["PRIVILEGES", "LOGS", "HOSTS", "STATUS", "USER_RESOURCES", "OPTIMIZER_COSTS"];
            let what = p.expect_any(if of_log { &["LOGS"] } else { &all })?;
            logins |= matches!(what, "PRIVILEGES" | "USER_RESOURCES");
            needs.push(match what {
                // Only what is counted for a session would begin anew, and nothing is.
                "STATUS" => RELOAD.and(Privileges::FLUSH_STATUS),
                "USER_RESOURCES" => RELOAD.and(Privileges::FLUSH_USER_RESOURCES),
                "OPTIMIZER_COSTS" => RELOAD.and(Privileges::FLUSH_OPTIMIZER_COSTS),
                _ => RELOAD,
            });
            Ok(())
        })?;
        Ok(plan::Statement::Flush { needs, logins }.into())
    }

    fn flush_tables(&mut self) -> SqlResult<Statement> {
        let needs = vec![Privileges::RELOAD.and(Privileges::FLUSH_TABLES)];
        let all = self.at_end() || self.is_word("WITH");
        let tables = if all { Vec::new() } else { self.list(Self::table_name)? };
        if self.skip_word("FOR EXPORT") {
            return Err(SqlError::unsupported("FLUSH TABLES … FOR EXPORT"));
        }
        if !self.skip_word("WITH READ LOCK") {
            return Ok(plan::Statement::Flush { needs, logins: false }.into());
        }
        let locked = |table: TableName| LockedTable { alias: table.table.clone(), table, write: false };
        let lock = match tables.is_empty() {
            true => Lock::Changes,
            false => Lock::Tables(tables.into_iter().map(locked).collect()),
        };
        Ok(Statement::Restricted { needs, statement: Box::new(plan::Statement::Lock(lock).into()) })
    }

    /// What follows RESET and PURGE: there is no binary log, nor anything that is persisted or replicated.
    pub(super) fn reset(&mut self, word: &str) -> SqlResult<Statement> {
        let needs = if word == "PURGE" {
            self.expect_any(&["BINARY", "MASTER"])?;
            match self.following("LOGS", |p| p.expect_any(&["TO", "BEFORE"]))? {
                "TO" => _ = self.string()?,
                _ => _ = self.expr()?,
            }
            vec![Privileges::SUPER.and(Privileges::BINLOG_ADMIN)]
        } else if self.skip_word("PERSIST") {
            let if_exists = self.skip_word("IF EXISTS");
            if let Some(name) = self.try_identifier().filter(|_| !if_exists) {
                return Err(SqlError::var_does_not_exist(&name));
            }
            Vec::new()
        } else {
            self.expect_any(&["MASTER", "REPLICA ALL", "REPLICA", "SLAVE ALL", "SLAVE"])?;
            vec![Privileges::RELOAD]
        };
        Ok(plan::Statement::Flush { needs, logins: false }.into())
    }
}
