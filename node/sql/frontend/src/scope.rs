//! Names in reach of an expression.

use std::ops::Range;
use std::sync::Arc;

use node_sql_catalog::catalog::TableDef;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType, flags};

use super::ast::{Expr, Window};
use super::select::Depends;
use super::sql::{Sql, quote, sql};
use super::typed::{Node, Typed, coercibility_of};
use super::typing::text_length;

/// A stored table whose rows are changed through a table in reach: that one itself, or one that a view shows.
#[derive(Clone, Debug)]
pub(crate) struct Base {
    pub table: Arc<TableDef>,
    /// The key of its row.
    pub(crate) key: Sql,
}

/// What the SQL of a column in reach is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A column of a stored table as it is.
    Stored,
    /// A column of a derived table as it is.
    Derived,
    /// Anything else.
    Computed,
}

/// A column in reach.
#[derive(Clone, Debug)]
pub(crate) struct ScopeColumn {
    pub(crate) name: String,
    pub(crate) ty: ColumnType,
    pub(crate) nullable: bool,
    pub(crate) sql: Sql,
    pub(crate) source: Source,
    /// `*` does not show it.
    pub(crate) invisible: bool,
    pub(crate) coercibility: Coercibility,
    /// See [`ColumnMeta::stored_type`].
    pub(crate) stored_type: Option<ColumnType>,
    /// See [`ColumnMeta::length`].
    pub(crate) length: Option<u32>,
    /// Of a view's column that is a table's as it is: the flags that clients are told of that.
    pub(crate) origin_flags: Option<u16>,
    /// Which of the table's bases has it, and its ordinal there.
    pub(crate) base: Option<(usize, usize)>,
}

impl ScopeColumn {
    pub(crate) fn new(name: &str, ty: ColumnType, sql: Sql, source: Source) -> Self {
        Self {
            name: name.to_owned(),
            ty,
            nullable: false,
            sql,
            source,
            invisible: false,
            coercibility: Coercibility::Implicit,
            stored_type: None,
            length: None,
            origin_flags: None,
            base: None,
        }
    }
}

/// A column of a scope: its table there, and its place in that.
pub(crate) type Place = (usize, usize);

/// A column that a clause of a grouped query names outside of aggregates.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Seen {
    pub(crate) column: Place,
    /// The clause, and the number of the expression in it.
    pub(crate) clause: &'static str,
    pub(crate) number: usize,
    /// In a subquery there.
    pub(crate) within: bool,
}

/// A table in reach.
#[derive(Clone, Debug, Default)]
pub(crate) struct ScopeTable {
    /// Its alias or name.
    pub(crate) alias: String,
    /// Its database, if it was named without alias.
    pub(crate) database: Option<String>,
    /// Its alias in SQLite's SQL.
    pub(crate) sql: String,
    /// What is changed through it.
    pub(crate) bases: Vec<Base>,
    /// The view that it is, if the statement changes it.
    pub(crate) view: Option<Arc<TableDef>>,
    /// Views whose CHECK OPTION holds for what is written through it.
    pub(crate) checked: Vec<Arc<TableDef>>,
    pub(crate) columns: Vec<ScopeColumn>,
    pub table: Option<Arc<TableDef>>,
    /// The common table expression that it is, by its name in SQLite's SQL.
    pub(crate) named_query: Option<String>,
    /// The names of its columns are shown as they are defined, not as they are written.
    pub(crate) defined_names: bool,
    /// Those of its partitions that are named.
    pub(crate) partitions: Vec<String>,
    /// Database and name of a table or view, for which there are rights.
    pub(crate) source: Option<(String, String)>,
    /// Of a derived table or view: which of its columns have one value wherever others have.
    pub(crate) depends: Depends,
}

impl ScopeTable {
    /// A stored table.
    pub(crate) fn stored(table: &Arc<TableDef>, alias: &str, sql: &str, named_database: bool) -> Self {
        let columns = table.columns.iter().enumerate().map(|(ordinal, column)| ScopeColumn {
            nullable: column.nullable,
            invisible: column.invisible,
            // Those that are computed have another character set in MySQL.
            coercibility: if table.id == 0 { Coercibility::Sysconst } else { Coercibility::Implicit },
            base: (table.id != 0).then_some((0, ordinal)),
            ..ScopeColumn::new(
                &column.name,
                column.ty.clone(),
                sql!("{}.{}", sql, quote(&column.name)),
                Source::Stored,
            )
        });
        Self {
            alias: alias.to_owned(),
            database: named_database.then(|| table.database.clone()),
            sql: sql.to_owned(),
            bases: match table.id {
                0 => Vec::new(),
                _ => vec![Base { table: table.clone(), key: sql!("{}._k", sql) }],
            },
            columns: columns.collect(),
            table: Some(table.clone()),
            defined_names: crate::system_tables::is_view(table),
            source: Some((table.database.clone(), table.name.clone())),
            ..Self::default()
        }
    }
    /// A column as an expression.
    pub(crate) fn column(&self, ordinal: usize) -> Typed {
        let column = &self.columns[ordinal];
        let sql = column.sql.clone();
        let node = match (&self.table, column.source) {
            (Some(table), Source::Stored) => Node::Stored(sql, Box::new(self.meta(table, ordinal))),
            (_, Source::Computed) => Node::Computed(sql),
            _ => Node::Derived(sql),
        };
        Typed {
            nullable: column.nullable,
            length: column.length.or_else(|| column.stored_type.as_ref().map(text_length)),
            stored_type: column.stored_type.clone(),
            ..Typed::of(node, column.ty.clone()).with_coercibility(column.coercibility)
        }
    }
    /// Tells the client where a column of a derived table or view is from: by a view's keys it edits rows.
    pub(crate) fn name_origin(&self, ordinal: usize, meta: &mut ColumnMeta) {
        let column = &self.columns[ordinal];
        if !meta.table.is_empty() {
            return;
        }
        meta.table.clone_from(&self.alias);
        if let (Some((database, view)), Some(own)) = (&self.source, column.origin_flags) {
            (meta.database, meta.org_table, meta.org_name) =
                (database.clone(), view.clone(), column.name.clone());
            meta.flags = own & !flags::NOT_NULL | meta.flags & flags::NOT_NULL;
        }
    }
    /// What the client is told of a column of a stored table.
    fn meta(&self, table: &TableDef, ordinal: usize) -> ColumnMeta {
        let column = &self.columns[ordinal];
        let shown = crate::system_tables::shown_type(table, ordinal);
        ColumnMeta {
            // Of a view: a query that puts its rows into a table has them as they are defined.
            stored_type: shown
                .filter(|ty| self.defined_names && **ty != ColumnType::Null)
                .map(|_| column.ty.clone()),
            org_name: column.name.clone(),
            table: self.alias.clone(),
            org_table: table.name.clone(),
            database: table.database.clone(),
            flags: table.column_flags(ordinal),
            ..ColumnMeta::expression(column.name.clone(), shown.unwrap_or(&column.ty).clone())
        }
    }
    /// A derived table whose columns are `c0`, `c1`, … in SQLite's SQL.
    pub(crate) fn derived(alias: &str, sql: &str, metas: &[ColumnMeta]) -> Self {
        let columns = metas.iter().enumerate().map(|(n, meta)| ScopeColumn {
            nullable: meta.flags & flags::NOT_NULL == 0,
            coercibility: coercibility_of(meta),
            stored_type: meta.stored_type.clone(),
            // Of others a table's column says it.
            length: meta.length.filter(|_| meta.stored_type == Some(ColumnType::INT)),
            ..ScopeColumn::new(&meta.name, meta.ty.clone(), sql!("{}.c{}", sql, n), Source::Derived)
        });
        Self { alias: alias.to_owned(), sql: sql.to_owned(), columns: columns.collect(), ..Self::default() }
    }
}

/// How names of select items are found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum AliasUse {
    /// Not at all (select items, WHERE, ON).
    #[default]
    No,
    /// After the columns of the tables (GROUP BY).
    AfterColumns,
    /// Before them (HAVING, ORDER BY).
    BeforeColumns,
}

/// What one SELECT can see.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope {
    pub tables: Vec<ScopeTable>,
    /// The columns that `*` gives and that have names without a table's, as `(table, column)`: of those that USING and
    /// NATURAL join there is one.
    pub(crate) shown: Vec<Place>,
    pub(crate) aliases: Vec<(String, Expr)>,
    /// The names of all items of the list, also of those that have not been read yet.
    pub(crate) ahead: Vec<String>,
    pub(crate) alias_use: AliasUse,
    /// MySQL's name of the clause, for errors.
    pub(crate) place: &'static str,
    /// Places in `tables` of what the statement changes: it is read for update.
    pub(crate) changed: Vec<usize>,
    /// The same for all of them.
    pub(crate) changes_all: bool,
    /// `UPDATE` or `DELETE`, if these tables are what it names.
    pub(crate) statement: &'static str,
    /// How many tables, and shown columns, the ON that is being read cannot name: those before its own join.
    pub(crate) beyond: (usize, usize),
    /// It has aggregates.
    pub(crate) aggregates: bool,
    /// The number of the expression that is being translated, in its clause.
    pub(crate) number: usize,
    pub(crate) seen: Vec<Seen>,
    /// GROUP BY has these, beside columns.
    pub(crate) grouped: Vec<Sql>,
    /// Columns with several values in a group, of which the first is shown.
    pub(crate) arbitrary: Vec<Place>,
    /// Those of WINDOW.
    pub(crate) windows: Vec<(String, Window)>,
    /// The clause of a window that is being read, for errors.
    pub(crate) window_clause: Option<&'static str>,
}

impl Scope {
    pub(crate) fn new() -> Self {
        Self { place: "field list", ..Self::default() }
    }

    /// One more table.
    pub(crate) fn push(&mut self, table: ScopeTable) {
        let at = self.tables.len();
        self.shown.extend((0..table.columns.len()).map(|column| (at, column)));
        self.tables.push(table);
    }

    /// A column is named: in a clause whose values are a group's, it must have one there.
    pub(crate) fn see(&mut self, column: Place, within: bool) {
        if matches!(self.place, "field list" | "having clause" | "order clause") {
            self.seen.push(Seen { column, clause: self.place, number: self.number, within });
        }
    }

    /// What `*` or `table.*` shows.
    pub(crate) fn shown_by(&self, qualifier: &[String]) -> Vec<Place> {
        let tables = self.tables.iter().enumerate().filter(|(_, table)| table_matches(table, qualifier));
        let places: Vec<Place> = match qualifier {
            [] => self.shown.clone(),
            _ => tables.flat_map(|(t, table)| (0..table.columns.len()).map(move |c| (t, c))).collect(),
        };
        places.into_iter().filter(|(table, column)| !self.tables[*table].columns[*column].invisible).collect()
    }

    /// The name of a column.
    pub(crate) fn name_of(&self, (table, column): (usize, usize)) -> &str {
        &self.tables[table].columns[column].name
    }

    /// The place of a column, `(table, column)`.
    pub(crate) fn find_column(&self, qualifier: &[String], name: &str) -> SqlResult<Option<(usize, usize)>> {
        if qualifier.is_empty() {
            return self.find_shown(self.beyond.1..self.shown.len(), name);
        }
        let mut found = None;
        let reached = self.tables.iter().enumerate().skip(self.beyond.0);
        for (at, table) in reached.filter(|(_, t)| table_matches(t, qualifier)) {
            let Some(column) = table.columns.iter().position(|c| c.name.eq_ignore_ascii_case(name)) else {
                continue;
            };
            if found.replace((at, column)).is_some() {
                return Err(SqlError::ambiguous_column(full_name(qualifier, name), self.place));
            }
        }
        Ok(found)
    }

    /// The same for a name without a table's, among some of the columns that are shown.
    pub(crate) fn find_shown(&self, among: Range<usize>, name: &str) -> SqlResult<Option<(usize, usize)>> {
        let mut found =
            self.shown[among].iter().filter(|place| self.name_of(**place).eq_ignore_ascii_case(name));
        match (found.next(), found.next()) {
            (Some(_), Some(_)) => Err(SqlError::ambiguous_column(name, self.place)),
            (only, _) => Ok(only.copied()),
        }
    }
}

/// True if the qualifier of a column means this table.
pub(crate) fn table_matches(table: &ScopeTable, qualifier: &[String]) -> bool {
    let computed = table.table.as_ref().is_some_and(|t| t.id == 0);
    let same = |a: &str, b: &str| if computed { a.eq_ignore_ascii_case(b) } else { a == b };
    match qualifier {
        [] => true,
        [name] => same(&table.alias, name),
        [database, name] => {
            same(&table.alias, name)
                && table.database.as_ref().is_some_and(|d| d.eq_ignore_ascii_case(database))
        }
        _ => false,
    }
}

/// A column's name as it is written.
pub(crate) fn full_name(qualifier: &[String], name: &str) -> String {
    qualifier.iter().map(|part| format!("{part}.")).collect::<String>() + name
}
