//! The text with which DDL is logged. It is rewritten if it has a password or depends on the session.

use node_sql_catalog::accounts::Account;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::plan::{AccountChange, AccountSpec, Ddl, TableName};
use node_sql_catalog::storage::catalog_rows::{account_key, decode, table_key};
use node_sql_catalog::storage::row_store::{ReadMode, StoreTxn};
use node_sql_parser::lexer::{Token, TokenKind, tokenize};
use node_sql_types::error::{SqlError, SqlResult};

use super::LoggedDdl;
use crate::show::{create_table_statement, show_create_user};

pub(super) fn qualified_name(database: &str, name: &str) -> String {
    format!("`{}`.`{}`", database.replace('`', "``"), name.replace('`', "``"))
}

impl LoggedDdl {
    /// Returns the table that the statement creates from a query or from another table, which may be temporary.
    pub(super) fn copied_table(&self) -> Option<&TableName> {
        let is_copy =
            matches!(self.ddl, Ddl::CreateTable { select: Some(_), .. } | Ddl::CreateTableLike { .. });
        self.targets.first().filter(|_| is_copy)
    }

    pub(super) fn texts(&self, txn: &mut dyn StoreTxn, context: &SessionContext) -> SqlResult<Vec<String>> {
        if let Some(TableName { database, table }) = self.copied_table() {
            let row = txn.get(&table_key(database, table), ReadMode::Latest)?;
            let table = decode(&row.ok_or_else(|| SqlError::no_such_table(database, table))?)?;
            return Ok(vec![create_table_statement(&table, table.auto_increment, context)]);
        }
        let text = self.text.trim().trim_end_matches(';');
        Ok(vec![match &self.ddl {
            Ddl::Accounts(AccountChange::Create { accounts, role: false, .. }) => {
                return Ok(changed_accounts(txn, accounts)?
                    .iter()
                    .map(|it| show_create_user(it, true, true))
                    .collect());
            }
            Ddl::Accounts(AccountChange::Alter { accounts, .. })
                if accounts.iter().any(|it| it.credential.is_some()) =>
            {
                return Ok(changed_accounts(txn, accounts)?.into_iter().map(alter_user).collect());
            }
            // The client's list may include temporary tables.
            Ddl::DropTable { tables, if_exists, .. } => {
                let names: Vec<_> =
                    tables.iter().map(|name| qualified_name(&name.database, &name.table)).collect();
                format!("DROP TABLE {}{}", if *if_exists { "IF EXISTS " } else { "" }, names.join(","))
            }
            Ddl::CreateView { .. }
            | Ddl::CreateRoutine { .. }
            | Ddl::CreateTrigger { .. }
            | Ddl::CreateEvent { .. } => with_definer(text, context)?,
            _ => text.to_owned(),
        }])
    }
}

fn changed_accounts(txn: &mut dyn StoreTxn, specs: &[AccountSpec]) -> SqlResult<Vec<Account>> {
    let keys: Vec<_> =
        specs.iter().map(|spec| account_key(&spec.name)).filter(|key| txn.has_written(key)).collect();
    keys.iter()
        .filter_map(|key| txn.get(key, ReadMode::Latest).transpose())
        .map(|row| decode(&row?))
        .collect()
}

/// The administrator is not created by a statement, so a replica may lack the account.
fn alter_user(account: Account) -> String {
    let create = show_create_user(&Account { default_roles: Vec::new(), ..account }, true, true);
    create.replacen("CREATE USER", "ALTER USER IF EXISTS", 1)
}

/// Adds a DEFINER clause to the definition of a view or stored program that has none.
fn with_definer(text: &str, context: &SessionContext) -> SqlResult<String> {
    let session = context.session.lock();
    let is = |token: &Token, keyword| matches!(&token.tok, TokenKind::Word(word) if word.eq_ignore_ascii_case(keyword));
    let keywords = ["DEFINER", "SQL", "VIEW", "PROCEDURE", "FUNCTION", "TRIGGER", "EVENT"];
    let tokens = tokenize(text, session.variables.sql_mode())?;
    let mut text = text.to_owned();
    if let Some(next) = tokens.iter().find(|token| keywords.iter().any(|keyword| is(token, *keyword)))
        && !is(next, "DEFINER")
    {
        text.insert_str(next.start, &format!("DEFINER={} ", session.account.quoted()));
    }
    Ok(text)
}
