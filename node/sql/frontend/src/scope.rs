//! Name resolution scopes: the tables, columns and aliases that an expression can reference.

use std::ops::Range;
use std::sync::Arc;

use node_sql_catalog::plan::sqlite_column_name;
use node_sql_parser::ast::{Expr, Window};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType, IntKind, flags};
use node_tables::definition::TableDef;

use super::sql::{Sql, quote_identifier, sql};
use crate::clause::Clause;
use crate::expression::timestamps::UtcColumn;
use crate::expression::type_rules::max_char_length;
use crate::expression::typed_expr::{TypedExpr, TypedExprKind, column_coercibility};
use crate::query::select::ColumnDependencies;

/// A stored table that DML can modify through a table in the FROM clause: either that table itself or, for a
/// view, one of its underlying tables.
#[derive(Clone, Debug)]
pub(crate) struct BaseTable {
    pub table: Arc<TableDef>,
    /// The SQL of the current row's key.
    pub(crate) key: Sql,
}

/// Where the SQL of a column in scope comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnOrigin {
    /// A direct reference to a stored table's column.
    Stored,
    /// A direct reference to a derived table's column.
    Derived,
    /// Any other expression.
    Computed,
}

#[derive(Clone, Debug)]
pub(crate) struct ScopeColumn {
    pub(crate) name: String,
    pub(crate) ty: ColumnType,
    pub(crate) nullable: bool,
    pub(crate) sql: Sql,
    pub(crate) source: ColumnOrigin,
    /// Whether the column is omitted from `*`.
    pub(crate) invisible: bool,
    /// Whether the value has more decimals than its type displays.
    pub(crate) is_unrounded: bool,
    pub(crate) is_constant: bool,
    pub(crate) coercibility: Coercibility,
    /// The type that the column gets in a created table or view, if it differs from `ty`.
    pub(crate) stored_type: Option<ColumnType>,
    /// The maximum length of an integer column in characters, if it is less than the type implies.
    pub(crate) length: Option<u32>,
    /// For a view column that maps directly to a table column: the protocol flags of that column.
    pub(crate) origin_flags: Option<u16>,
    /// If this column of a derived table passes on a TINYINT(1) column, the flags of that column.
    pub(crate) boolean_flags: Option<u16>,
    /// The index of the column's base table in `bases`, and its ordinal in that table.
    pub(crate) base: Option<(usize, usize)>,
    /// For a computed column of a view that is changed: the `base` of each column that it reads.
    pub(crate) operands: Vec<(usize, usize)>,
    /// For a TIMESTAMP column of a merged view or derived table: its UTC value.
    pub(crate) utc: Option<UtcColumn>,
}

impl ScopeColumn {
    pub(crate) fn new(name: &str, ty: ColumnType, sql: Sql, source: ColumnOrigin) -> Self {
        Self {
            name: name.to_owned(),
            ty,
            nullable: false,
            sql,
            source,
            invisible: false,
            is_unrounded: false,
            is_constant: false,
            coercibility: Coercibility::Implicit,
            stored_type: None,
            length: None,
            origin_flags: None,
            boolean_flags: None,
            base: None,
            operands: Vec::new(),
            utc: None,
        }
    }
}

/// Identifies a column in a scope as `(table index, column index)`.
pub(crate) type ColumnRef = (usize, usize);

/// A reference to a column outside any aggregate, recorded for the GROUP BY checks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnaggregatedColumnUse {
    pub(crate) column: ColumnRef,
    /// The clause that contains the reference. `item_number` is the position of the expression in that
    /// clause.
    pub(crate) clause: Clause,
    pub(crate) item_number: usize,
    /// Whether the reference is inside a subquery of that clause.
    pub(crate) in_subquery: bool,
    /// Whether the column is inside ANY_VALUE().
    pub(crate) is_any_value: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ScopeTable {
    /// The table's alias, or its name if it has none.
    pub(crate) alias: String,
    /// The table's database, unless the table has an alias.
    pub(crate) database: Option<String>,
    /// The table's alias in the generated SQLite SQL.
    pub(crate) sql: String,
    /// The stored tables that DML on this table modifies.
    pub(crate) bases: Vec<BaseTable>,
    /// The view's definition, if this is a view that the statement modifies.
    pub(crate) view: Option<Arc<TableDef>>,
    /// The views whose CHECK OPTION applies to rows written through this table.
    pub(crate) check_option_views: Vec<Arc<TableDef>>,
    pub(crate) columns: Vec<ScopeColumn>,
    pub table: Option<Arc<TableDef>>,
    /// For a common table expression: its name in the generated SQL.
    pub(crate) cte_name: Option<String>,
    /// Whether the table is on the nullable side of an outer join.
    pub(crate) is_optional: bool,
    /// Whether result columns use the declared column names instead of the spelling in the query.
    pub(crate) uses_declared_names: bool,
    /// The partitions listed in the PARTITION clause.
    pub(crate) partitions: Vec<String>,
    /// The database and name of the table or view, for privilege checks.
    pub(crate) source: Option<(String, String)>,
    /// For a derived table or view: the functional dependencies among its columns.
    pub(crate) dependencies: ColumnDependencies,
}

impl ScopeTable {
    /// Returns the definition, unless this is a view, a derived table or a system table.
    pub(crate) fn stored_table(&self) -> Option<&TableDef> {
        self.table.as_deref().filter(|table| table.id != 0 && table.view.is_none())
    }

    /// Creates the scope entry for a stored table.
    pub(crate) fn stored(table: &Arc<TableDef>, alias: &str, sql: &str, named_database: bool) -> Self {
        let columns = table.columns.iter().enumerate().map(|(ordinal, column)| ScopeColumn {
            nullable: column.nullable,
            invisible: column.invisible,
            // String columns of system tables have a different character set in MySQL, so give them a weak
            // coercibility that avoids collation conflicts.
            coercibility: if table.id == 0 { Coercibility::Sysconst } else { Coercibility::Implicit },
            base: (table.id != 0).then_some((0, ordinal)),
            ..ScopeColumn::new(
                &column.name,
                column.ty.clone(),
                sql!("{}.{}", sql, quote_identifier(&sqlite_column_name(table, ordinal))),
                ColumnOrigin::Stored,
            )
        });
        Self {
            alias: alias.to_owned(),
            database: named_database.then(|| table.database.clone()),
            sql: sql.to_owned(),
            bases: match table.id {
                0 => Vec::new(),
                _ => vec![BaseTable { table: table.clone(), key: sql!("{}._k", sql) }],
            },
            columns: columns.collect(),
            table: Some(table.clone()),
            uses_declared_names: crate::system_tables::is_view(table),
            source: Some((table.database.clone(), table.name.clone())),
            ..Self::default()
        }
    }
    /// Returns a column as a typed expression.
    pub(crate) fn column(&self, ordinal: usize) -> TypedExpr {
        let column = &self.columns[ordinal];
        let sql = column.sql.clone();
        if column.is_unrounded {
            return TypedExpr {
                nullable: column.nullable,
                ..TypedExpr::new(sql, column.ty.clone()).with_extended_scale()
            };
        }
        let node = match (&self.table, column.source) {
            (Some(table), ColumnOrigin::Stored) => {
                TypedExprKind::TableColumn(sql, Box::new(self.column_metadata(table, ordinal)))
            }
            (_, ColumnOrigin::Computed) => TypedExprKind::Computed(sql),
            _ => TypedExprKind::DerivedColumn(sql),
        };
        TypedExpr {
            nullable: column.nullable,
            length: column.length.or_else(|| column.stored_type.as_ref().map(max_char_length)),
            stored_type: column.stored_type.clone(),
            ..TypedExpr::from_node(node, column.ty.clone()).with_coercibility(column.coercibility)
        }
    }
    /// Sets the source table and column that clients see in the result metadata of a derived table's or
    /// view's column. Clients use a view's key flags to edit its rows.
    pub(crate) fn set_origin_metadata(&self, ordinal: usize, meta: &mut ColumnMeta) {
        let column = &self.columns[ordinal];
        if !meta.table.is_empty() {
            return;
        }
        meta.table.clone_from(&self.alias);
        if let Some(own) = column.boolean_flags {
            // Only a merged table has the keys of its source.
            let dropped = if self.uses_declared_names { 0 } else { KEY_FLAGS };
            meta.flags = own & !(dropped | flags::NOT_NULL) | meta.flags & flags::NOT_NULL;
            (meta.ty, meta.stored_type, meta.length) = (column.ty.clone(), None, Some(1));
        }
        if let (Some((database, view)), Some(own)) = (&self.source, column.origin_flags) {
            (meta.database, meta.org_table, meta.org_name) =
                (database.clone(), view.clone(), column.name.clone());
            meta.flags = own & !flags::NOT_NULL | meta.flags & flags::NOT_NULL;
        }
    }
    /// Returns the result metadata of a stored table's column.
    fn column_metadata(&self, table: &TableDef, ordinal: usize) -> ColumnMeta {
        let column = &self.columns[ordinal];
        let result_type = crate::system_tables::result_type_override(table, ordinal);
        ColumnMeta {
            // When a system view's rows are materialized, the column has its declared type.
            stored_type: result_type
                .filter(|ty| self.uses_declared_names && **ty != ColumnType::Null)
                .map(|_| column.ty.clone()),
            org_name: column.name.clone(),
            table: self.alias.clone(),
            org_table: table.name.clone(),
            database: table.database.clone(),
            flags: table.column_flags(ordinal),
            length: table.columns[ordinal].display_width,
            ..ColumnMeta::expression(column.name.clone(), result_type.unwrap_or(&column.ty).clone())
        }
    }
    /// Creates the scope entry for a derived table, whose columns are `c0`, `c1`, … in the generated SQL.
    pub(crate) fn derived(alias: &str, sql: &str, metas: &[ColumnMeta]) -> Self {
        let columns = metas.iter().enumerate().map(|(n, meta)| ScopeColumn {
            nullable: meta.flags & flags::NOT_NULL == 0,
            coercibility: column_coercibility(meta),
            is_unrounded: meta.is_unrounded,
            is_constant: meta.is_constant,
            stored_type: meta.stored_type.clone(),
            boolean_flags: is_boolean_column(meta).then_some(meta.flags),
            // Keep the length only for an INT column. For other types, it follows from the column type.
            length: meta.length.filter(|_| meta.stored_type == Some(ColumnType::INT)),
            ..ScopeColumn::new(&meta.name, meta.ty.clone(), sql!("{}.c{}", sql, n), ColumnOrigin::Derived)
        });
        Self { alias: alias.to_owned(), sql: sql.to_owned(), columns: columns.collect(), ..Self::default() }
    }
}

const KEY_FLAGS: u16 =
    flags::PRI_KEY | flags::UNIQUE_KEY | flags::MULTIPLE_KEY | flags::PART_KEY | flags::AUTO_INCREMENT;

/// Returns whether a result is a TINYINT(1) column, which clients treat as a boolean. A computed number has the BINARY
/// flag.
pub(crate) fn is_boolean_column(meta: &ColumnMeta) -> bool {
    matches!(meta.ty, ColumnType::Int { kind: IntKind::Tiny, .. })
        && meta.flags & flags::BINARY == 0
        && meta.length.unwrap_or_else(|| meta.ty.protocol_length()) == 1
}

/// Whether, and with what priority, select-list aliases are used in name resolution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SelectAliasPriority {
    /// Aliases are not visible (select list, WHERE, ON).
    #[default]
    No,
    /// Table columns take precedence over aliases (GROUP BY).
    AfterColumns,
    /// Aliases take precedence over table columns (HAVING, ORDER BY).
    BeforeColumns,
}

/// The names that one SELECT can reference, and the state of binding it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope {
    pub tables: Vec<ScopeTable>,
    /// The columns that `*` expands to and that unqualified names resolve to. A pair joined by USING or
    /// NATURAL appears once.
    pub(crate) visible_columns: Vec<ColumnRef>,
    pub(crate) aliases: Vec<(String, Expr)>,
    /// The volatile aliases whose values HAVING has saved for the current group.
    pub(crate) saved_aliases: Vec<(String, TypedExpr)>,
    /// The aliases of all select items, including those that have not been bound yet.
    pub(crate) all_aliases: Vec<String>,
    pub(crate) alias_lookup: SelectAliasPriority,
    /// The clause being bound.
    pub(crate) clause: Clause,
    /// The indexes in `tables` of the tables that the statement modifies, which are read for update.
    pub(crate) targets: Vec<usize>,
    /// Whether every table is treated as a target of the statement.
    pub(crate) all_are_targets: bool,
    /// `UPDATE` or `DELETE`, if this is the top-level scope of such a statement.
    pub(crate) statement: &'static str,
    /// The number of leading tables and visible columns that the current ON clause cannot reference, because
    /// they precede its join.
    pub(crate) hidden_prefix: (usize, usize),
    /// The SQL aliases of the stored tables that are read with explicit or exclusive locks.
    pub(crate) locked_tables: Vec<String>,
    /// Whether a join is in parentheses, inside which SQLite does not expose hidden columns such as row keys.
    pub(crate) has_nested_join: bool,
    /// Whether the rows have moved into a sorting subquery.
    pub(crate) reads_sorted_rows: bool,
    /// Expressions whose values are already known: the aggregates of sorted rows, and the assigned targets of INTO.
    pub(crate) substitutes: Vec<(Expr, TypedExpr)>,
    /// The local and UTC values of the TIMESTAMP columns, once the rows have moved into a sorting subquery.
    pub(crate) sorted_timestamps: Vec<(Sql, Sql)>,
    pub(crate) has_aggregates: bool,
    /// The position, within its clause, of the expression being bound.
    pub(crate) item_number: usize,
    pub(crate) column_uses: Vec<UnaggregatedColumnUse>,
    /// The GROUP BY terms that are not plain columns.
    pub(crate) group_expressions: Vec<Sql>,
    /// Columns that can have several values in a group. The first row's value is returned.
    pub(crate) nondeterministic_columns: Vec<ColumnRef>,
    /// The windows defined in the WINDOW clause.
    pub(crate) windows: Vec<(String, Window)>,
    /// The part of a window that is being bound.
    pub(crate) window_clause: Option<Clause>,
}

impl Scope {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn push(&mut self, table: ScopeTable) {
        let at = self.tables.len();
        self.visible_columns.extend((0..table.columns.len()).map(|column| (at, column)));
        self.tables.push(table);
    }

    /// Records a column reference in a clause that is evaluated once for each group.
    pub(crate) fn record_column_use(&mut self, column: ColumnRef, in_subquery: bool) {
        if matches!(self.clause, Clause::SelectList | Clause::Having | Clause::OrderBy) {
            self.column_uses.push(UnaggregatedColumnUse {
                column,
                clause: self.clause,
                item_number: self.item_number,
                in_subquery,
                is_any_value: false,
            });
        }
    }

    /// Returns the columns that `*` or `table.*` expands to.
    pub(crate) fn expand_star(&self, qualifier: &[String]) -> Vec<ColumnRef> {
        let tables = self.tables.iter().enumerate().filter(|(_, table)| table_matches(table, qualifier));
        let column_refs: Vec<ColumnRef> = match qualifier {
            [] => self.visible_columns.clone(),
            _ => tables.flat_map(|(t, table)| (0..table.columns.len()).map(move |c| (t, c))).collect(),
        };
        column_refs
            .into_iter()
            .filter(|(table, column)| !self.tables[*table].columns[*column].invisible)
            .collect()
    }

    pub(crate) fn column_name(&self, (table, column): (usize, usize)) -> &str {
        &self.tables[table].columns[column].name
    }

    /// Resolves a column name in this scope. Fails if it is ambiguous.
    pub(crate) fn find_column(&self, qualifier: &[String], name: &str) -> SqlResult<Option<(usize, usize)>> {
        if qualifier.is_empty() {
            return self.find_unqualified_column(self.hidden_prefix.1..self.visible_columns.len(), name);
        }
        let mut found = None;
        let candidates = self.tables.iter().enumerate().skip(self.hidden_prefix.0);
        for (at, table) in candidates.filter(|(_, t)| table_matches(t, qualifier)) {
            let Some(column) = table.columns.iter().position(|c| c.name.eq_ignore_ascii_case(name)) else {
                continue;
            };
            if found.replace((at, column)).is_some() {
                return Err(SqlError::ambiguous_column(qualified_name(qualifier, name), self.clause));
            }
        }
        Ok(found)
    }

    /// Resolves an unqualified column name within a range of the visible columns.
    pub(crate) fn find_unqualified_column(
        &self,
        range: Range<usize>,
        name: &str,
    ) -> SqlResult<Option<(usize, usize)>> {
        let mut found = self.visible_columns[range]
            .iter()
            .filter(|column_ref| self.column_name(**column_ref).eq_ignore_ascii_case(name));
        match (found.next(), found.next()) {
            (Some(_), Some(_)) => Err(SqlError::ambiguous_column(name, self.clause)),
            (only, _) => Ok(only.copied()),
        }
    }
}

/// Returns whether a column's qualifier refers to this table.
pub(crate) fn table_matches(table: &ScopeTable, qualifier: &[String]) -> bool {
    let is_system_table = table.table.as_ref().is_some_and(|t| t.id == 0);
    let same = |a: &str, b: &str| if is_system_table { a.eq_ignore_ascii_case(b) } else { a == b };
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

/// Joins a qualifier and a column name with dots.
pub(crate) fn qualified_name(qualifier: &[String], name: &str) -> String {
    qualifier.iter().map(|part| format!("{part}.")).collect::<String>() + name
}
