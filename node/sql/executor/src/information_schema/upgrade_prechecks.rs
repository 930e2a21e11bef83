//! Lists what an upgrade to version 8.4 would refuse or break.
//!
//! The names and levels of the checks are those of "Precheck descriptions for upgrading Aurora MySQL version 3 to
//! version 8.4" in Aurora's user guide. Checks whose names start with `borealis` find what Aurora lets pass.

use node_sql_catalog::accounts::builtin::builtin_accounts;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::variables::{GlobalVariables, REMOVED_IN_8_4};
use node_sql_frontend::{compile_routine, compile_trigger, find_unique_key, system_tables};
use node_sql_parser::credentials::NATIVE_PLUGIN;
use node_sql_parser::parse_program;
use node_sql_parser::program_rules::ProgramKind;
use node_sql_types::accounts::Privileges;
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::SqlResult;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::{ColumnType, Value};
use node_tables::definition::TableDef;

use super::text;
use super::views::resolve_view_columns;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    /// The upgrade is refused.
    Error,
    Warning,
    Notice,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Finding {
    level: Level,
    check: &'static str,
    object: String,
    description: String,
}

struct Prechecks<'a> {
    catalog: &'a dyn Catalog,
    findings: Vec<Finding>,
}

/// Returns the findings, the most severe first.
fn findings(catalog: &dyn Catalog, ctx: &SessionContext) -> SqlResult<Vec<Finding>> {
    let mut checks = Prechecks { catalog, findings: Vec::new() };
    for database in catalog.databases()? {
        for table in catalog.all_tables(&database.name)?.iter().filter(|table| table.temporary.is_none()) {
            if let Err(error) = resolve_view_columns(table, catalog, ctx) {
                checks.add(Level::Error, "checkTableCommand", name_of(table), error.message);
            }
            checks.check_table(table)?;
        }
    }
    checks.check_programs()?;
    checks.check_accounts()?;
    checks.check_variables(&ctx.instance.variables)?;
    checks.findings.sort();
    Ok(checks.findings)
}

/// Returns the rows of `BOREALIS_UPGRADE_PRECHECKS`.
pub(super) fn rows(catalog: &dyn Catalog, ctx: &SessionContext) -> SqlResult<Vec<Vec<Value>>> {
    let row = |it: Finding| {
        vec![text(format!("{:?}", it.level)), text(it.check), text(it.object), text(it.description)]
    };
    Ok(findings(catalog, ctx)?.into_iter().map(row).collect())
}

/// Returns why the upgrade is refused, if it is.
pub(crate) fn upgrade_refusal(catalog: &dyn Catalog, ctx: &SessionContext) -> SqlResult<Option<String>> {
    let mut errors = findings(catalog, ctx)?;
    errors.retain(|finding| finding.level == Level::Error);
    Ok(errors.first().map(|first| {
        let more = if errors.len() > 1 { format!(" and {} more", errors.len() - 1) } else { String::new() };
        format!(
            "The cluster keeps version 8.0, because the prechecks for 8.4 have failed for {}{more}. \
             The command `upgrade-check` lists the errors",
            first.object
        )
    }))
}

fn find_removed_variable(body: &str) -> Option<&'static str> {
    body.split("@@").skip(1).find_map(|rest| {
        let reference = rest.split(|ch: char| !ch.is_alphanumeric() && !"_.".contains(ch)).next()?;
        let name = reference.rsplit('.').next()?;
        REMOVED_IN_8_4.iter().copied().find(|removed| removed.eq_ignore_ascii_case(name))
    })
}

fn name_of(table: &TableDef) -> String {
    format!("{}.{}", table.database, table.name)
}

impl Prechecks<'_> {
    fn add(&mut self, level: Level, check: &'static str, object: String, description: impl Into<String>) {
        self.findings.push(Finding { level, check, object, description: description.into() });
    }

    fn check_table(&mut self, table: &TableDef) -> SqlResult<()> {
        for column in table.columns.iter().filter(|column| column.auto_increment && table.view.is_none()) {
            if matches!(column.ty, ColumnType::Float { .. } | ColumnType::Double { .. }) {
                let advice =
                    "A floating-point column cannot be AUTO_INCREMENT. Change it to an integer type.";
                self.add(
                    Level::Error,
                    "columnDefinition",
                    format!("{}.{}", name_of(table), column.name),
                    advice,
                );
            }
        }
        for key in &table.foreign_keys {
            let parent = self.catalog.permanent_table(&key.parent_database, &key.parent_table)?;
            if parent.is_some_and(|parent| find_unique_key(&parent, &key.parent_columns).is_none()) {
                let advice = format!(
                    "The foreign key of '{0}' does not reference a whole unique key of '{1}'. While \
                     restrict_fk_on_non_standard_key is on, the key cannot be created again, and ALTER TABLE, \
                     OPTIMIZE TABLE and RENAME TABLE fail on '{1}'. Add a unique key or drop the foreign key.",
                    table.name, key.parent_table
                );
                self.add(
                    Level::Warning,
                    "foreignKeyReferences",
                    format!("{}.{}", table.database, key.name),
                    advice,
                );
            }
        }
        for trigger in &table.triggers {
            let object = format!("{}.{}", table.database, trigger.name);
            self.check_program(
                "trigger",
                object,
                &trigger.body,
                compile_trigger(table, trigger, EngineVersion::V8_4),
            );
        }
        Ok(())
    }

    fn check_programs(&mut self) -> SqlResult<()> {
        for routine in self.catalog.routines()? {
            if system_tables::databases().any(|name| name == routine.database) {
                continue;
            }
            let kind = if routine.returns.is_some() { "function" } else { "procedure" };
            let object = format!("{}.{}", routine.database, routine.name);
            self.check_program(
                kind,
                object,
                &routine.body,
                compile_routine(routine.clone(), EngineVersion::V8_4),
            );
        }
        for event in self.catalog.events()?.iter() {
            let mode = SqlMode::from_stored(&event.sql_mode).with_version(EngineVersion::V8_4);
            let (database, charsets) = (Some(event.database.as_str()), Some(&event.creation_context));
            let parsed = parse_program(&event.body, mode, database, &[], ProgramKind::Procedure, charsets);
            self.check_program("event", format!("{}.{}", event.database, event.name), &event.body, parsed);
        }
        Ok(())
    }

    fn check_program<T>(&mut self, kind: &str, object: String, body: &str, parsed: SqlResult<T>) {
        if let Some(name) = find_removed_variable(body) {
            let advice = format!("The {kind} uses @@{name}, which version 8.4 does not have.");
            self.add(Level::Warning, "borealisRemovedVariable", object.clone(), advice);
        }
        if let Err(error) = parsed {
            let place = error
                .message
                .find(" near '")
                .map_or(format!(": {}", error.message), |at| error.message[at..].to_owned());
            let advice = format!(
                "The {kind} will fail with error {}{place}. Quote new reserved words, and replace removed statements.",
                error.code
            );
            self.add(Level::Warning, "borealisSyntax", object, advice);
        }
    }

    fn check_accounts(&mut self) -> SqlResult<()> {
        let builtin = builtin_accounts();
        for account in self.catalog.accounts()?.iter().filter(|account| !builtin.contains(account)) {
            if account.credential.plugin() == NATIVE_PLUGIN {
                let (level, check) = match account.name.user.starts_with("mysql_router") {
                    true => (Level::Error, "deprecatedRouterAuthMethod"),
                    false => (Level::Warning, "authMethodUsage"),
                };
                let advice = "The account uses the deprecated mysql_native_password. Change it to caching_sha2_password.";
                self.add(level, check, account.name.grantee(), advice);
            }
            if account.grants.iter().any(|grant| grant.privileges.contains(Privileges::SET_USER_ID)) {
                let advice =
                    "SET_ANY_DEFINER and ALLOW_NONEXISTENT_DEFINER replace the account's SET_USER_ID.";
                self.add(Level::Notice, "invalidPrivileges", account.name.grantee(), advice);
            }
        }
        Ok(())
    }

    fn check_variables(&mut self, variables: &GlobalVariables) -> SqlResult<()> {
        for name in ["default_authentication_plugin", "authentication_policy"] {
            if variables.get(name).is_ok_and(|value| value.text().contains(NATIVE_PLUGIN)) {
                let advice = "The parameter selects the deprecated mysql_native_password.";
                self.add(Level::Warning, "deprecatedDefaultAuth", name.to_owned(), advice);
            }
        }
        for name in variables.set_but_removed_in_8_4()? {
            let advice = "Version 8.4 does not have this parameter. Remove it.";
            self.add(Level::Warning, "borealisRemovedVariable", name.to_owned(), advice);
        }
        if !variables.version.is_8_4() && variables.get("require_secure_transport")? == Value::Int(0) {
            let advice = "Clients without TLS will be refused, unless you set this parameter to OFF.";
            self.add(Level::Notice, "borealisChangedDefault", "require_secure_transport".to_owned(), advice);
        }
        Ok(())
    }
}
