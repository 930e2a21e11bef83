//! Moves the definitions of a template into its copy.

use node_sql_catalog::plan::{Template, TemplateProgram};
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::programs::Routine;
use node_sql_types::sql_mode::SqlMode;
use node_tables::definition::{TableDef, TableState};

use super::Tables;
use super::renaming::DatabaseRenamer;

pub(super) struct DefinitionCopier<'a> {
    template: &'a Template,
    copy: &'a str,
    renamer: DatabaseRenamer<'a>,
    version: EngineVersion,
}

/// Returns whether a table of the copy has the wanted definition, so that both encode their rows alike.
pub(super) fn is_same(current: &TableDef, wanted: &TableDef) -> bool {
    let TableDef { id, version, created, auto_increment, auto_increment_resets, .. } = *current;
    *current == TableDef { id, version, created, auto_increment, auto_increment_resets, ..wanted.clone() }
}

impl<'a> DefinitionCopier<'a> {
    pub(super) fn new(
        template: &'a Template,
        copy: &'a str,
        tables: &Tables,
        routines: &[Routine],
        version: EngineVersion,
    ) -> Self {
        let renamer =
            DatabaseRenamer::new(&template.name, copy, tables.values().cloned().collect(), routines);
        Self { template, copy, renamer, version }
    }

    /// Returns the copy's definition of a table or view. `counter` is the table's last AUTO_INCREMENT value.
    pub(super) fn table(&self, model: &TableDef, counter: Option<u64>) -> SqlResult<TableDef> {
        let mut table = TableDef {
            database: self.copy.to_owned(),
            auto_increment: model.auto_increment.max(counter.map(|last| last.saturating_add(1))),
            auto_increment_resets: None,
            state: TableState::Public,
            is_logged: false,
            ..model.clone()
        };
        for key in &mut table.foreign_keys {
            if key.parent_database != self.template.name {
                return Err(SqlError::unsupported(format!(
                    "a template with a foreign key to another database, such as {} of {}",
                    key.name, model.name
                )));
            }
            self.copy.clone_into(&mut key.parent_database);
        }
        for trigger in &mut table.triggers {
            self.check_authorized(TemplateProgram::Trigger, &trigger.definer)?;
            trigger.body = self.rename_database(&trigger.body, &trigger.sql_mode)?;
        }
        if let Some(view) = &mut table.view {
            self.check_authorized(TemplateProgram::View, &view.definer)?;
            view.query = self.rename_database(&view.query, &view.sql_mode)?;
            if view.database.as_ref() == Some(&self.template.name) {
                view.database = Some(self.copy.to_owned());
            }
        }
        Ok(table)
    }

    pub(super) fn routine(&self, model: &Routine) -> SqlResult<Routine> {
        self.check_authorized(TemplateProgram::Routine, &model.definer)?;
        let body = self.rename_database(&model.body, &model.sql_mode)?;
        Ok(Routine { database: self.copy.to_owned(), body, ..model.clone() })
    }

    /// Has the statement planned again if the template has gained a program since its privileges were checked.
    fn check_authorized(&self, kind: TemplateProgram, definer: &str) -> SqlResult<()> {
        let is_authorized = self.template.programs.contains(&(kind, definer.to_owned()));
        if is_authorized { Ok(()) } else { Err(SqlError::stale_definition()) }
    }

    fn rename_database(&self, text: &str, sql_mode: &str) -> SqlResult<String> {
        self.renamer.rename(text, SqlMode::from_stored(sql_mode).with_version(self.version))
    }
}
