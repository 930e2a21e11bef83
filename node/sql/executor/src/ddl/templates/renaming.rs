//! Replaces a template's name by its copy's in SQL text. Strings and comments stay as they are.

use std::collections::HashSet;
use std::sync::Arc;

use node_sql_catalog::catalog::Catalog;
use node_sql_parser::lexer::{Token, TokenKind, tokenize};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quote_identifier;
use node_sql_types::name_case::fold_name;
use node_sql_types::schema::programs::Routine;
use node_sql_types::sql_mode::SqlMode;
use node_tables::catalog_rows::database_key;
use node_tables::definition::TableDef;

use super::StoredDatabase;
use crate::schema::SchemaView;

/// The words after which a name is that of a database.
const DATABASE_PREFIXES: &[&[&str]] = &[
    &["DATABASE|SCHEMA"],
    &["DATABASE|SCHEMA", "IF", "EXISTS"],
    &["DATABASE|SCHEMA", "IF", "NOT", "EXISTS"],
    &["SHOW|FULL|EXTENDED|OPEN", "TABLES|TRIGGERS|EVENTS", "FROM|IN"],
    &["TABLE", "STATUS", "FROM|IN"],
    &["COLUMNS|FIELDS|INDEX|INDEXES|KEYS", "FROM|IN", "", "FROM|IN"],
];

pub(super) struct DatabaseRenamer<'a> {
    template: &'a str,
    copy: &'a str,
    tables: Vec<Arc<TableDef>>,
    /// In lower case.
    routines: HashSet<String>,
}

fn identifier(token: &Token) -> Option<String> {
    match &token.tok {
        TokenKind::Word(name) | TokenKind::Quoted(name) => Some(fold_name(name.clone())),
        _ => None,
    }
}

/// Returns whether the tokens end with one of [`DATABASE_PREFIXES`], in which an empty item stands for any token.
fn precede_database(tokens: &[Token]) -> bool {
    let is_one_of = |(token, words): (&Token, &&str)| {
        words.is_empty()
            || matches!(&token.tok, TokenKind::Word(word) if words.split('|').any(|it| it.eq_ignore_ascii_case(word)))
    };
    DATABASE_PREFIXES.iter().any(|prefix| {
        tokens.len() >= prefix.len() && tokens.iter().rev().zip(prefix.iter().rev()).all(is_one_of)
    })
}

impl<'a> DatabaseRenamer<'a> {
    /// The tables and routines tell objects from columns, where a table or an alias has the template's name.
    pub(super) fn new(
        template: &'a str,
        copy: &'a str,
        tables: Vec<Arc<TableDef>>,
        routines: &[Routine],
    ) -> Self {
        let routines = routines.iter().map(|routine| routine.name.to_lowercase()).collect();
        Self { template, copy, tables, routines }
    }

    pub(super) fn rename(&self, text: &str, mode: SqlMode) -> SqlResult<String> {
        let tokens = tokenize(text, mode)?;
        let is_op = |at: usize, op| tokens.get(at).is_some_and(|token| token.tok == TokenKind::Op(op));
        let is_dot = |at: usize| is_op(at, ".");
        let named = (0..tokens.len()).filter(|at| identifier(&tokens[*at]).as_deref() == Some(self.template));
        let (candidates, others): (Vec<usize>, Vec<usize>) = named.partition(|at| {
            is_dot(at + 1) && !at.checked_sub(1).is_some_and(is_dot) || precede_database(&tokens[..*at])
        });
        let (mut renamed, quoted) = (text.to_owned(), quote_identifier(self.copy));
        for at in candidates.into_iter().rev() {
            // If a table or an alias may have the template's name too, `name.x` can also be one of its columns.
            let is_no_column = !is_dot(at + 1) || is_op(at + 3, ".") || is_op(at + 3, "(");
            if others.is_empty() || is_no_column || self.is_object(tokens.get(at + 2))? {
                renamed.replace_range(tokens[at].start..tokens[at].end, &quoted);
            }
        }
        Ok(renamed)
    }

    /// Returns whether a name is that of a table or routine, and not of a column. Fails if it could be either.
    fn is_object(&self, token: Option<&Token>) -> SqlResult<bool> {
        let Some(name) = token.and_then(identifier) else { return Ok(false) };
        let is_object = self.tables.iter().any(|table| table.name == name)
            || self.routines.contains(&name.to_lowercase());
        if is_object != self.tables.iter().any(|table| table.column(&name).is_some()) {
            return Ok(is_object);
        }
        Err(SqlError::unsupported(format!(
            "a template whose stored SQL has {0}.{name}, where {0} can be the database or a table; \
             give the template another name",
            self.template
        )))
    }
}

/// Returns the dynamic SQL of a stored program in `database`, with that name in place of those of its templates.
pub(crate) fn rename_templates(
    catalog: &SchemaView,
    database: &str,
    mut text: String,
    mode: SqlMode,
) -> SqlResult<String> {
    let stored: Option<StoredDatabase> = catalog.load_current(&database_key(database))?;
    for template in stored.iter().flat_map(StoredDatabase::origins) {
        if tokenize(&text, mode)?.iter().any(|token| identifier(token).as_ref() == Some(template)) {
            let tables = [catalog.all_tables(template)?, catalog.all_tables(database)?].concat();
            let routines = [catalog.all_routines(template)?, catalog.all_routines(database)?].concat();
            text = DatabaseRenamer::new(template, database, tables, &routines).rename(&text, mode)?;
        }
    }
    Ok(text)
}
