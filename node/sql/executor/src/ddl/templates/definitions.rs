//! Moves the definitions of a template into its copy.

use std::collections::HashSet;

use node_sql_catalog::plan::{Template, TemplateProgram};
use node_sql_parser::lexer::{Token, TokenKind, tokenize};
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quote_identifier;
use node_sql_types::name_case::fold_name;
use node_sql_types::schema::programs::Routine;
use node_sql_types::sql_mode::SqlMode;
use node_tables::definition::{TableDef, TableState};

use super::Tables;

pub(super) struct DefinitionCopier<'a> {
    template: &'a Template,
    copy: &'a str,
    tables: &'a Tables,
    /// In lower case.
    routines: HashSet<String>,
    version: EngineVersion,
}

/// Returns whether a table of the copy has the wanted definition, so that both encode their rows alike.
pub(super) fn is_same(current: &TableDef, wanted: &TableDef) -> bool {
    let TableDef { id, version, created, auto_increment, auto_increment_resets, .. } = *current;
    *current == TableDef { id, version, created, auto_increment, auto_increment_resets, ..wanted.clone() }
}

fn identifier(token: &Token) -> Option<String> {
    match &token.tok {
        TokenKind::Word(name) | TokenKind::Quoted(name) => Some(fold_name(name.clone())),
        _ => None,
    }
}

impl<'a> DefinitionCopier<'a> {
    pub(super) fn new(
        template: &'a Template,
        copy: &'a str,
        tables: &'a Tables,
        routines: &[Routine],
        version: EngineVersion,
    ) -> Self {
        let routines = routines.iter().map(|routine| routine.name.to_lowercase()).collect();
        Self { template, copy, tables, routines, version }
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

    /// Replaces the template's name where it qualifies an object in stored SQL text.
    fn rename_database(&self, text: &str, sql_mode: &str) -> SqlResult<String> {
        let tokens = tokenize(text, SqlMode::from_stored(sql_mode).with_version(self.version))?;
        let is_op = |at: usize, op| tokens.get(at).is_some_and(|token| token.tok == TokenKind::Op(op));
        let is_dot = |at: usize| is_op(at, ".");
        let named =
            (0..tokens.len()).filter(|at| identifier(&tokens[*at]).as_ref() == Some(&self.template.name));
        let (qualifiers, others): (Vec<usize>, Vec<usize>) =
            named.partition(|at| is_dot(at + 1) && !at.checked_sub(1).is_some_and(is_dot));
        let (mut renamed, quoted) = (text.to_owned(), quote_identifier(self.copy));
        for at in qualifiers.into_iter().rev() {
            // If a table or an alias may have the template's name too, `name.x` can also be one of its columns.
            let is_no_column = is_op(at + 3, ".") || is_op(at + 3, "(");
            if others.is_empty() || is_no_column || self.is_object(tokens.get(at + 2))? {
                renamed.replace_range(tokens[at].start..tokens[at].end, &quoted);
            }
        }
        Ok(renamed)
    }

    /// Returns whether a name is that of a table or routine, and not of a column. Fails if it could be either.
    fn is_object(&self, token: Option<&Token>) -> SqlResult<bool> {
        let Some(name) = token.and_then(identifier) else { return Ok(false) };
        let is_object = self.tables.contains_key(&name) || self.routines.contains(&name.to_lowercase());
        if is_object != self.tables.values().any(|table| table.column(&name).is_some()) {
            return Ok(is_object);
        }
        Err(SqlError::unsupported(format!(
            "a template whose stored SQL has {0}.{name}, where {0} can be the database or a table; \
             give the template another name",
            self.template.name
        )))
    }
}
