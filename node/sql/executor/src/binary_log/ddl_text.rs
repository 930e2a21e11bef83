//! The text with which DDL is logged. It is rewritten if it has a password, depends on the session, or has clauses
//! that Borealis ignores.

use node_sql_catalog::accounts::Account;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::plan::Ddl;
use node_sql_catalog::variables::SessionVariables;
use node_sql_frontend::has_generated_primary_key;
use node_sql_parser::ast::{AccountChange, AccountSpec, AlterAction, EventSpec, OldPassword};
use node_sql_parser::lexer::{tokenize, without_version_conditions};
use node_sql_parser::rewrite_for_replica;
use node_sql_types::accounts::AccountName;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::{quote_identifier, upper_hex};
use node_sql_types::schema::TableName;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::time_zone::SqlTimeZone;
use node_store_api::row_store::{ReadMode, StoreTxn};
use node_tables::catalog_rows::{account_key, decode, event_key};
use node_tables::definition::{IndexDef, TableDef, column_ordinals};

use super::LoggedDdl;
use super::definition_change::DefinitionChange;
use crate::show::{account_definition, create_table, format_schedule, show_create_user};

pub(super) fn qualified_name(database: &str, name: &str) -> String {
    format!("`{}`.`{}`", database.replace('`', "``"), name.replace('`', "``"))
}

/// Returns the CREATE TABLE statement for a stored definition, with its times in UTC.
pub(super) fn stored_definition(table: &TableDef) -> SqlResult<String> {
    let text = create_table(&table.for_display(SqlTimeZone::UTC), table.auto_increment, false);
    rewrite_for_replica(&text, SqlMode::default(), "")
}

/// Returns statements that drop the indexes which new ones have replaced. MySQL does that automatically for the index of
/// a foreign key, but the logged definition of CREATE TABLE ... LIKE has made it an ordinary index.
pub(super) fn drop_superseded_indexes(change: &DefinitionChange, actions: &[AlterAction]) -> Vec<String> {
    let Some(old) = &change.old else { return Vec::new() };
    let is_superseded = |index: &&IndexDef| {
        let drops = |action: &AlterAction| matches!(action, AlterAction::DropIndex { name, .. } if name.eq_ignore_ascii_case(&index.name));
        index.generated
            && change.new.indexes.iter().all(|kept| kept.id != index.id)
            && !actions.iter().any(drops)
            && !old.columns[index.columns[0]].auto_increment
            && !old
                .foreign_keys
                .iter()
                .any(|key| index.supports_foreign_key(&column_ordinals(old, &key.columns)))
    };
    let table = qualified_name(&old.database, &old.name);
    let drop = |index: &IndexDef| format!("DROP INDEX {} ON {table}", quote_identifier(&index.name));
    old.indexes.iter().filter(is_superseded).map(drop).collect()
}

impl LoggedDdl {
    /// Returns whether a new table is logged as it is stored, because the statement does not describe it to a replica.
    pub(super) fn logs_stored_definition(
        &self,
        change: &DefinitionChange,
        variables: &SessionVariables,
    ) -> SqlResult<bool> {
        match self.ddl {
            // The source may be a temporary table.
            Ddl::CreateTable { select: Some(_), .. } | Ddl::CreateTableLike { .. } => Ok(true),
            Ddl::CreateTable { .. } => {
                // An engine such as MyISAM drops its foreign keys, which InnoDB would enforce.
                let has_dropped_keys = change.new.foreign_keys.is_empty() && self.facts.declares_foreign_key;
                let has_generated_key = variables.is_enabled("sql_generate_invisible_primary_key")
                    && has_generated_primary_key(&change.new);
                Ok(has_dropped_keys || has_generated_key || self.needs_zone_name(Some(change), variables)?)
            }
            _ => Ok(false),
        }
    }

    pub(super) fn texts(&self, txn: &mut dyn StoreTxn, context: &SessionContext) -> SqlResult<Vec<String>> {
        let mode = context.session.lock().variables.sql_mode();
        // A replica checks no privileges, so it must not run a comment that was skipped here.
        let text = without_version_conditions(&self.text, mode)?;
        let text = text.trim().trim_end_matches(';');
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
                let mut texts = Vec::new();
                for account in changed_accounts(txn, accounts)? {
                    let specs = accounts.iter().filter(|spec| spec.name == account.name);
                    texts.extend(
                        specs.filter_map(|spec| Some(old_password_text(&account, spec.old_password?))),
                    );
                    texts.push(alter_user(account));
                }
                return Ok(texts);
            }
            // The client's list may include temporary tables.
            Ddl::DropTable { tables, if_exists, .. } => {
                let names: Vec<_> =
                    tables.iter().map(|name| qualified_name(&name.database, &name.table)).collect();
                format!("DROP TABLE {}{}", if *if_exists { "IF EXISTS " } else { "" }, names.join(","))
            }
            Ddl::CreateView { view, .. } => {
                with_definer(text, view.view.as_ref().map_or("", |view| &view.definer), mode)?
            }
            Ddl::CreateRoutine { routine, .. } => {
                with_definer(&rewrite_for_replica(text, mode, "")?, &routine.definer, mode)?
            }
            Ddl::CreateTrigger { trigger, .. } => with_definer(text, &trigger.definer, mode)?,
            Ddl::CreateEvent { event, .. } => {
                with_definer(&with_schedule(text, event, txn, mode)?, &event.definer, mode)?
            }
            Ddl::AlterEvent(event) => with_schedule(text, event, txn, mode)?,
            Ddl::CreateTable { select: None, .. }
            | Ddl::Alter { .. }
            | Ddl::AlterRoutine { .. }
            | Ddl::CreateDatabase { .. }
            | Ddl::AlterDatabase { .. } => rewrite_for_replica(text, mode, "")?,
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
    let account = Account { default_roles: Vec::new(), ..account };
    format!("ALTER USER IF EXISTS {}", account_definition(&account, true, true))
}

fn old_password_text(account: &Account, change: OldPassword) -> String {
    let (plugin, hash) =
        (account.credential.plugin(), upper_hex(account.credential.auth_string().as_bytes()));
    let clause = match change {
        OldPassword::Retain => format!("IDENTIFIED WITH '{plugin}' AS 0x{hash} RETAIN CURRENT PASSWORD"),
        OldPassword::Discard => "DISCARD OLD PASSWORD".to_owned(),
    };
    format!("ALTER USER IF EXISTS {} {clause}", account.name.quoted())
}

/// Replaces the expressions in an event's schedule with their values.
fn with_schedule(text: &str, event: &EventSpec, txn: &mut dyn StoreTxn, mode: SqlMode) -> SqlResult<String> {
    let TableName { database, table: name } = event.rename.as_ref().unwrap_or(&event.name);
    let row = txn.get(&event_key(database, name), ReadMode::Latest)?;
    let stored = decode(&row.ok_or_else(|| SqlError::unknown_event(name))?)?;
    rewrite_for_replica(text, mode, &format_schedule(&stored))
}

/// Adds a DEFINER clause to the definition of a view or stored program that has none.
fn with_definer(text: &str, definer: &str, mode: SqlMode) -> SqlResult<String> {
    let keywords = ["DEFINER", "SQL", "VIEW", "PROCEDURE", "FUNCTION", "TRIGGER", "EVENT"];
    let tokens = tokenize(text, mode)?;
    let mut text = text.to_owned();
    if let Some(next) = tokens.iter().find(|token| token.tok.is_any_word(&keywords))
        && !next.tok.is_word("DEFINER")
    {
        text.insert_str(next.start, &format!("DEFINER={} ", AccountName::from_definer(definer).quoted()));
    }
    Ok(text)
}
