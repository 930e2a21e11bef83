//! The binder's state (tables, scopes, parameters), and resolution of table and column names.

use std::borrow::Cow;
use std::sync::Arc;

use node_error_codes::{ER_ILLEGAL_REFERENCE, ER_UNKNOWN_TABLE};
use node_sql_catalog::plan::{
    BindParameterSource, ExplainTable, MAX_SQLITE_PARAMETERS, Query, TableAccess, TableReference,
};
use node_sql_functions::OperandInfo;
use node_sql_parser::ast::{Expr, ExprKind, IntoTarget, Limit, LockedTable, QualifiedName, TableRefId};
use node_sql_parser::identifiers::canonical_database;
use node_sql_parser::stored_program::LocalVariable;
use node_sql_types::accounts::Privileges;
use node_sql_types::charset::replace_unrepresentable;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::engine_version::EngineVersion;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::TableName;
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};
use node_tables::definition::{DatabaseDef, TableDef};

use super::TranslateContext;
use super::privileges::AccessedObjects;
use super::scope::{Scope, SelectAliasPriority, qualified_name};
use super::sql::{Sql, quote_identifier, sql};
use crate::clause::Clause;
use crate::dml::upsert::OnDuplicateKeyContext;
use crate::expression::aggregates::has_aggregate;
use crate::expression::operator_chains::OperatorChain;
use crate::expression::parameters::ParameterInference;
use crate::expression::timestamps::SelectedUtcColumn;
use crate::expression::type_rules::{TypeClass, type_class};
use crate::expression::typed_expr::{TypedExpr, TypedExprKind};
use crate::expression::user_variables::VariableAssignments;
use crate::expression::volatility::VolatileCalls;
use crate::expression::windows::find_window_function;
use crate::mode::BindMode;
use crate::query::grouping::first_value_in_group;
use crate::query::select::ColumnDependencies;

/// A common table expression that is in scope.
#[derive(Clone, Debug)]
pub(crate) struct BoundCte {
    pub(crate) name: String,
    pub(crate) sql: String,
    pub(crate) columns: Vec<ColumnMeta>,
    pub(crate) dependencies: ColumnDependencies,
    pub(crate) utc_columns: Vec<SelectedUtcColumn>,
    /// The number of references to this CTE bound so far.
    pub(crate) reference_count: usize,
    /// The tables that a statement uses if it refers to the CTE.
    pub(crate) tables: Vec<TableReference>,
}

/// The mapping from an updatable view to its base tables.
#[derive(Clone, Debug, Default)]
pub(crate) struct ViewBaseTableMapping {
    /// The base tables. Their row keys are the columns `b0`, `b1`, … of the view's query.
    pub(crate) bases: Vec<Arc<TableDef>>,
    /// For each view column, the index of its base table and its ordinal in that table.
    pub(crate) columns: Vec<Option<(usize, usize)>>,
    /// For each view column, the base columns from which it is computed.
    pub(crate) operands: Vec<Vec<(usize, usize)>>,
    /// The underlying views that have a CHECK OPTION.
    pub(crate) check_option_views: Vec<Arc<TableDef>>,
}

/// Resolves the names and types of one statement and generates its SQL. A binder must not be reused after an
/// error.
pub(crate) struct Binder<'a> {
    pub(crate) ctx: &'a TranslateContext<'a>,
    pub(crate) input: BindInput<'a>,
    mode: BindMode,
    /// The expressions of functional indexes, each with its table's alias in SQLite and its hidden column's position.
    pub(crate) indexed_expressions: Vec<(Expr, String, usize)>,
    pub(crate) chain: OperatorChain,
    pub(crate) assignments: VariableAssignments,
    pub(crate) output: BindOutput,
    pub(crate) scopes: Vec<Scope>,
    /// The scope of expressions that are not inside any query.
    pub(crate) root_scope: Scope,
    /// The row whose columns are visible outside all scopes, in ON DUPLICATE KEY UPDATE or a table's own expression.
    pub(crate) row_scope: Option<OnDuplicateKeyContext>,
    pub(crate) ctes: Vec<BoundCte>,
    pub(crate) parameters: ParameterInference,
    pub(crate) volatility: VolatileCalls,
    /// A bit set of the query scopes whose columns have been referenced since the set was last cleared.
    pub(crate) referenced_scopes: u64,
    /// The LOCK TABLES entries that the statement has used. Each serves one table reference, which may be bound repeatedly.
    locks_used: Vec<(usize, TableRefId)>,
    next_alias: usize,
    /// The number of RAND(n) calls with a constant seed so far.
    pub(crate) random_calls: i64,
    /// The operands of the expression being bound.
    pub(crate) operands: Vec<OperandInfo>,
}

/// What binding has found out about the statement, apart from its SQL.
#[derive(Default)]
pub(crate) struct BindOutput {
    pub tables: Vec<TableReference>,
    /// The tables, columns and functions that the statement uses, checked by [`Binder::authorize_accesses`].
    pub(crate) accesses: AccessedObjects,
    /// Whether the statement calls stored functions.
    pub(crate) calls_functions: bool,
    pub(crate) locking: bool,
    /// Whether a LIMIT clause has been bound.
    pub(crate) has_limit: bool,
    pub(crate) cacheable: bool,
    /// The first string literal that a condition compares with a numeric column, but that is not a number.
    pub(crate) invalid_number: Option<String>,
    /// For EXPLAIN: the tables bound so far.
    pub(crate) explain_tables: Option<Vec<ExplainTable>>,
}

impl BindOutput {
    pub(crate) fn add_table(&mut self, added: TableReference) {
        let module = added.module();
        if !self.tables.iter().any(|known| known.access == added.access && known.module() == module) {
            self.tables.push(added);
        }
    }
}

/// The statement's source and the settings under which it is bound.
pub(crate) struct BindInput<'a> {
    /// The source text, from which result column names are taken.
    pub(crate) text: Cow<'a, str>,
    /// Whether the statement comes from a client, not from a stored program or a table definition.
    pub(crate) is_client_statement: bool,
    /// The LIMIT of a single SELECT with SQL_CALC_FOUND_ROWS, which the executor applies.
    pub(crate) page: Option<Limit>,
    /// The local variables of the enclosing stored program.
    pub(crate) locals: Arc<Vec<LocalVariable>>,
    /// Inside a trigger: the trigger's table.
    pub(crate) trigger_table: Option<TableName>,
    /// The type of the variable or function result that receives the statement's value.
    pub(crate) assigned_type: Option<ColumnType>,
    /// The position in `text` of a stored program's CASE statement, which compares like `=`.
    pub(crate) case_statement: Option<usize>,
    /// For LOAD DATA: the column or variable that receives each input field.
    pub(crate) load_data_fields: Vec<IntoTarget>,
    pub(crate) only_full_group_by: bool,
    /// The collation of string literals (`collation_connection`).
    pub(crate) collation: Collation,
}

impl<'a> Binder<'a> {
    pub(crate) fn new(ctx: &'a TranslateContext<'a>, text: &'a str) -> Self {
        Self {
            ctx,
            input: BindInput {
                text: Cow::Borrowed(text),
                is_client_statement: false,
                page: None,
                locals: Arc::default(),
                trigger_table: None,
                assigned_type: None,
                case_statement: None,
                load_data_fields: Vec::new(),
                only_full_group_by: ctx.session.variables.sql_mode().contains(SqlMode::ONLY_FULL_GROUP_BY),
                collation: ctx.session.variables.connection_collation(),
            },
            mode: BindMode::TOP_LEVEL,
            row_scope: None,
            indexed_expressions: Vec::new(),
            output: BindOutput { cacheable: true, ..BindOutput::default() },
            scopes: Vec::new(),
            root_scope: Scope::new(),
            ctes: Vec::new(),
            parameters: ParameterInference::default(),
            volatility: VolatileCalls::default(),
            referenced_scopes: 0,
            locks_used: Vec::new(),
            chain: OperatorChain::default(),
            assignments: VariableAssignments::default(),
            next_alias: 0,
            random_calls: 0,
            operands: Vec::new(),
        }
    }

    pub(crate) fn mode(&self) -> &BindMode {
        &self.mode
    }

    /// Binds a part of the statement in the given mode.
    pub(crate) fn with_mode<T>(&mut self, mode: BindMode, bind: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.mode, mode);
        let result = bind(self);
        self.mode = outer;
        result
    }

    /// Returns the scope of the innermost query.
    pub(crate) fn scope(&self) -> &Scope {
        self.scopes.last().unwrap_or(&self.root_scope)
    }
    pub(crate) fn scope_mut(&mut self) -> &mut Scope {
        self.scopes.last_mut().unwrap_or(&mut self.root_scope)
    }

    /// Returns which zero dates the session's `sql_mode` allows.
    pub(crate) fn zero_dates(&self) -> AllowedZeroDates {
        AllowedZeroDates::from_sql_mode(self.ctx.session.variables.sql_mode())
    }

    /// Returns whether the text being bound comes from the client, not from a stored definition.
    pub(crate) fn is_client_text(&self) -> bool {
        self.input.is_client_statement && self.mode.view_depth == 0
    }

    /// Converts a string literal from the client's character set to the connection's.
    pub(crate) fn convert_literal(&self, text: &str) -> String {
        let charset = self.input.collation.info().charset;
        let is_converted = charset != "utf8mb4"
            && !text.is_ascii()
            && self.is_client_text()
            && self
                .ctx
                .session
                .variables
                .get("character_set_client")
                .is_ok_and(|client| client.text() != charset);
        if is_converted { replace_unrepresentable(charset, text).into_owned() } else { text.to_owned() }
    }

    /// Generates a unique alias for use in the SQLite query.
    pub(crate) fn new_alias(&mut self, prefix: &str) -> String {
        self.next_alias += 1;
        format!("{prefix}{}", self.next_alias - 1)
    }

    /// Evaluates the SQL of an expression that is built only from literals. Returns `None` if that fails.
    pub(crate) fn evaluate_constant(&self, constant: &Sql) -> Option<Value> {
        let rendered = sql!("SELECT {}", constant).render(usize::MAX);
        let value = |bind| match bind {
            BindParameterSource::Constant(value) => Some(value),
            _ => None,
        };
        let binds: Vec<Value> = rendered.binds.into_iter().map(value).collect::<Option<_>>()?;
        (self.ctx.eval_constant)(&rendered.text, &binds)
    }

    /// Returns the value of a constant expression as an integer.
    pub(crate) fn fold_integer(&self, value: &TypedExpr) -> Option<i64> {
        value.integer_literal().or_else(|| {
            value.constant.then(|| self.evaluate_constant(&value.as_bitwise_operand()))??.text().parse().ok()
        })
    }

    /// Folds a constant string expression into a literal, because MySQL evaluates it before execution.
    pub(crate) fn fold_string_constant(&self, value: &TypedExpr) -> TypedExpr {
        if !value.constant || value.is_literal() || type_class(&value.ty) != TypeClass::Text {
            return value.clone();
        }
        let Some(folded @ (Value::Text(_) | Value::Null)) = self.evaluate_constant(&value.sql()) else {
            return value.clone();
        };
        let mut literal =
            TypedExpr::literal(folded.clone(), value.ty.clone()).with_coercibility(value.coercibility);
        // Attach the original expression's date and time values to the literal, so that date and time
        // functions give the same results after constant folding.
        if value.has_own_temporal_value() {
            let (text, date, time) = (literal.sql(), value.as_datetime(), value.as_time());
            literal.node = TypedExprKind::TemporalString { text, date, time, folded: Some(folded) };
        }
        literal
    }

    /// Renders the SQL and builds the query plan. The tables that the binder has recorded so far move into
    /// the plan.
    pub(crate) fn finish_query(&mut self, sql: &Sql, columns: Vec<ColumnMeta>) -> Query {
        let rendered = sql.render(MAX_SQLITE_PARAMETERS);

        let (tables, locking) = (std::mem::take(&mut self.output.tables), self.output.locking);
        Query {
            sql: rendered.text,
            binds: rendered.binds,
            columns,
            tables,
            locking,
            has_limit: self.output.has_limit,
            page: None,
            offset: None,
            calls_stored_functions: self.output.calls_functions,
            time_limit: None,
            require_index_tables: Vec::new(),
            max_examined_rows: None,
            overflow_queries: Vec::new(),
        }
    }

    /// Returns the given database, or else the default database.
    ///
    /// # Errors
    ///
    /// 1046 if no database is selected.
    pub(crate) fn resolve_database(&self, explicit: Option<&str>) -> SqlResult<String> {
        let default = self.mode.database.as_ref().unwrap_or(&self.ctx.session.database);
        match (explicit, default) {
            (Some(database), _) => Ok(canonical_database(database)),
            (None, Some(database)) => Ok(database.clone()),
            (None, None) => Err(SqlError::no_database_selected()),
        }
    }

    /// Returns the definition of a database.
    ///
    /// # Errors
    ///
    /// 1049 if the database does not exist.
    pub(crate) fn require_database(&self, name: &str) -> SqlResult<DatabaseDef> {
        self.ctx.catalog.database(name)?.ok_or_else(|| SqlError::unknown_database(name))
    }

    /// Checks that, under LOCK TABLES, the table is locked under this alias, and marks the lock as used.
    ///
    /// # Errors
    ///
    /// 1100 if the table is not locked, and 1099 for a write to a table that is locked for reading.
    pub(crate) fn check_table_lock(
        &mut self,
        name: &QualifiedName,
        alias: &str,
        reference: TableRefId,
        write: bool,
    ) -> SqlResult<()> {
        let session = self.ctx.session;
        let Some(locked) =
            session.locked_tables.as_ref().filter(|_| !self.ctx.nested && !self.mode.metadata_only)
        else {
            return Ok(());
        };
        let name = self.resolve_table_name(name)?;
        if matches!(&*name.database, "information_schema" | "performance_schema")
            || session.temporary_tables.contains_key(&(name.database.clone(), name.table.clone()))
        {
            return Ok(());
        }
        // Locking a view also locks its underlying tables.
        let behind_view = self.mode.view_depth > 0;
        let is_taken =
            |position| self.locks_used.iter().any(|(used, by)| *used == position && by.0 != reference.0);
        let free = |(position, it): &(usize, &LockedTable)| {
            it.table == name && (behind_view || it.alias.eq_ignore_ascii_case(alias) && !is_taken(*position))
        };
        let found = locked.iter().enumerate().filter(free).max_by_key(|(_, it)| behind_view && it.write);
        match found {
            None => Err(SqlError::not_locked(alias)),
            Some((_, it)) if write && !it.write => Err(SqlError::locked_for_reading(alias)),
            Some(_) if behind_view => Ok(()),
            Some((position, _)) => {
                self.locks_used.push((position, reference));
                Ok(())
            }
        }
    }

    /// Resolves a table whose rows the statement uses. If the account has no privilege on the table, the
    /// error names `command` (such as SELECT) as the denied command.
    pub(crate) fn resolve_visible_table(
        &self,
        command: &str,
        name: &QualifiedName,
    ) -> SqlResult<Arc<TableDef>> {
        self.require_any_table_privilege(
            command,
            &self.resolve_database(name.database.as_deref())?,
            &name.name,
        )?;
        self.resolve_table(name)
    }

    pub(crate) fn engine_version(&self) -> EngineVersion {
        self.ctx.session.variables.sql_mode().version()
    }

    /// Looks up a table or view, and fails if it does not exist.
    pub(crate) fn resolve_table(&self, name: &QualifiedName) -> SqlResult<Arc<TableDef>> {
        // A view cannot see temporary tables.
        self.resolve_table_or_permanent(name, self.mode.view_depth > 0)
    }

    /// Like [`Self::resolve_table`]. With `is_permanent`, a temporary table of that name is ignored.
    pub(crate) fn resolve_table_or_permanent(
        &self,
        name: &QualifiedName,
        is_permanent: bool,
    ) -> SqlResult<Arc<TableDef>> {
        let database = self.resolve_database(name.database.as_deref())?;
        let found = match is_permanent {
            false => self.ctx.catalog.table(&database, &name.name)?,
            true => self.ctx.catalog.permanent_table(&database, &name.name)?,
        };
        let is_removed = self.engine_version().is_8_4()
            && database == "information_schema"
            && name.name.eq_ignore_ascii_case("TABLESPACES");
        if let Some(table) = found.filter(|_| !is_removed) {
            return Ok(table);
        }
        self.require_database(&database)?;
        if database == "information_schema" {
            return Err(SqlError::new(
                ER_UNKNOWN_TABLE,
                format!("Unknown table '{}' in information_schema", name.name.to_ascii_uppercase()),
            ));
        }
        Err(SqlError::no_such_table(&database, &name.name))
    }

    /// Records that the query uses a table, through its SQLite virtual table module, and returns the SQL that
    /// references it: `"db.t" AS t0`.
    pub(crate) fn register_table_use(
        &mut self,
        table: &Arc<TableDef>,
        access: TableAccess,
        alias: &str,
    ) -> Sql {
        let access = if table.id == 0 { TableAccess::Snapshot } else { access };
        let table_use = TableReference::new(table.clone(), access);
        let module = table_use.module().to_owned();
        self.output.add_table(table_use);
        sql!("{} AS {}", quote_identifier(&module), alias)
    }

    /// Resolves a column name, searching from the innermost scope outwards.
    pub(crate) fn resolve_column(&mut self, qualifier: &[String], name: &str) -> SqlResult<TypedExpr> {
        // A stored program's variable takes precedence over a column with the same name.
        if let Some(local) = self.find_local_variable(qualifier, name) {
            self.record_trigger_column(&local.name, Privileges::SELECT);
            let (source, ty) = (BindParameterSource::Local(local.slot), local.column.ty.clone());
            return Ok(match qualifier {
                // MySQL reads a variable as a local time, even to copy it.
                [] if matches!(ty, ColumnType::Timestamp(_)) => {
                    TypedExpr::new(sql!("timestamp_to_local({})", Sql::from_bind(source)), ty)
                }
                [] => TypedExpr::new(Sql::from_bind(source), ty).with_coercibility(Coercibility::Implicit),
                _ => TypedExpr::row_column(source, ty),
            });
        }

        for at in (0..self.scopes.len()).rev() {
            let scope = &self.scopes[at];
            let alias_use = match qualifier {
                // A subquery in the select list may reference the aliases of earlier items.
                [] if at + 1 < self.scopes.len() && scope.clause == Clause::SelectList => {
                    SelectAliasPriority::AfterColumns
                }
                [] => scope.alias_lookup,
                _ => SelectAliasPriority::No,
            };
            if alias_use == SelectAliasPriority::BeforeColumns
                && let Some(value) = self.resolve_alias(at, name)?
            {
                return Ok(value);
            }
            let scope = &self.scopes[at];
            if let Some(column_ref @ (table, column)) = scope.find_column(qualifier, name)? {
                let table = &scope.tables[table];
                self.output.accesses.record_column_read(table.source.as_ref(), &table.columns[column].name);
                let mut value = table.column(column);
                let is_first =
                    !self.mode.in_aggregate && scope.nondeterministic_columns.contains(&column_ref);
                if let (TypedExprKind::TableColumn(_, meta), false) =
                    (&mut value.node, table.uses_declared_names)
                {
                    meta.name = name.to_owned();
                }
                self.referenced_scopes |= 1 << at.min(63);
                let in_subquery = at + 1 < self.scopes.len();
                self.scopes[at].record_column_use(column_ref, in_subquery);
                return Ok(if is_first { first_value_in_group(value) } else { value });
            }
            if alias_use == SelectAliasPriority::AfterColumns
                && let Some(value) = self.resolve_alias(at, name)?
            {
                return Ok(value);
            }
        }
        if let Some(value) = self.resolve_duplicate_key_column(qualifier, name)? {
            return Ok(value);
        }
        let column_ref = self.scope().window_clause.unwrap_or(self.scope().clause);
        let outer_scopes =
            self.scopes.iter().rev().skip(1).filter(|scope| scope.clause == Clause::SelectList);
        if qualifier.is_empty()
            && outer_scopes.flat_map(|scope| &scope.all_aliases).any(|alias| alias.eq_ignore_ascii_case(name))
        {
            let text = format!("Reference '{name}' not supported (forward reference in item list)");
            return Err(SqlError::new(ER_ILLEGAL_REFERENCE, text));
        }
        Err(SqlError::unknown_column(qualified_name(qualifier, name), column_ref))
    }

    /// Finds a variable of the stored program: `name`, or `NEW.name` or `OLD.name` in a trigger.
    pub(crate) fn find_local_variable(&self, qualifier: &[String], name: &str) -> Option<LocalVariable> {
        let matches_name = |local: &&LocalVariable| match qualifier {
            [] => local.name.eq_ignore_ascii_case(name),
            [row] => local.name.split_once('.').is_some_and(|(row_name, column)| {
                row_name.eq_ignore_ascii_case(row) && column.eq_ignore_ascii_case(name)
            }),
            _ => false,
        };
        self.input.locals.iter().rev().find(matches_name).cloned()
    }

    fn resolve_alias(&mut self, at: usize, name: &str) -> SqlResult<Option<TypedExpr>> {
        let found = self.scopes[at].aliases.iter().find(|a| a.0.eq_ignore_ascii_case(name));
        let Some(expr) = found.map(|a| a.1.clone()) else { return Ok(None) };
        let scope = &self.scopes[at];
        let other = |(alias, other): &(String, Expr)| alias.eq_ignore_ascii_case(name) && *other != expr;
        if matches!(scope.clause, Clause::Having | Clause::OrderBy) && scope.aliases.iter().any(other) {
            return Err(SqlError::ambiguous_column(name, scope.clause));
        }
        if at + 1 < self.scopes.len() && self.scopes[at].clause == Clause::SelectList && has_aggregate(&expr)
        {
            let text = format!("Reference '{name}' not supported (reference to group function)");
            return Err(SqlError::new(ER_ILLEGAL_REFERENCE, text));
        }
        if self.scopes[at].clause == Clause::Having && find_window_function(&expr).is_some() {
            let reason = "of an expression containing a window function in this context.'";
            return Err(SqlError::window_invalid_window_func_alias_use(name, reason));
        }
        // An aggregate's operand, in which columns come first, is evaluated before the group's values are saved.
        if at + 1 == self.scopes.len()
            && scope.alias_lookup == SelectAliasPriority::BeforeColumns
            && let Some((_, saved)) =
                scope.saved_aliases.iter().find(|(alias, _)| alias.eq_ignore_ascii_case(name))
        {
            return Ok(Some(saved.clone()));
        }
        // Bind the aliased expression in the scope of its own select list.
        let inner = self.scopes.split_off(at + 1);
        let alias_use = std::mem::replace(&mut self.scopes[at].alias_lookup, SelectAliasPriority::No);
        let use_count = self.scopes[at].column_uses.len();
        let value = self.bind_expr(&expr)?;
        self.scopes[at].column_uses.truncate(use_count);
        self.scopes[at].alias_lookup = alias_use;
        self.scopes.extend(inner);
        Ok(Some(value))
    }

    /// Returns the text of an expression as the client wrote it.
    pub(crate) fn source_text(&self, expr: &Expr) -> String {
        if let ExprKind::Function(call) = &expr.kind
            && call.name == "name_const"
            && let Some(Expr { kind: ExprKind::Str(name), .. }) = call.args.first()
        {
            return name.clone();
        }
        self.input.text.get(expr.start..expr.end).unwrap_or_default().trim().to_owned()
    }
}
