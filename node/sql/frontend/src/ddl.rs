//! Binding of CREATE TABLE, CREATE VIEW and ALTER TABLE: resolves names and collations, and enforces MySQL's
//! rules for definitions.

pub(crate) mod canonical_expression;
pub(crate) mod canonical_view;
pub(crate) mod columns;
pub(crate) mod constraint_names;
pub(crate) mod events;
mod exchange_partition;
pub(crate) mod invisible_primary_key;
pub(crate) mod parent_keys;
pub(crate) mod partition_expression;
pub(crate) mod stored_programs;
pub(crate) mod table_validation;
mod timestamp_defaults;
pub(crate) mod view_dependencies;
pub(crate) mod views;

use std::collections::HashSet;
use std::sync::Arc;

use node_error_codes::ER_NO_SUCH_TABLE;
use node_sql_catalog::plan::{CreateTableSelect, Ddl, TableReference};
use node_sql_catalog::schema::indexes::{
    build_index_def, check_key_lengths, check_key_part, column_ordinal, longest_prefix, non_redundant_indexes,
};
use node_sql_catalog::variables::check_engine_stores_rows;
use node_sql_functions::{Property, Volatility};
use node_sql_parser::ast::{
    AlterAction, AlterItem, ColumnPosition, ColumnSpec, CreateTable, CreateView, ExprKind, ForeignKeySpec,
    FunctionCall, IndexSpec, InsertKind, PartitionChange, QualifiedName, Query, TableElement, TableOptions,
    ViewOrProgramOptions,
};
use node_sql_parser::column_types::with_collation;
use node_sql_parser::identifiers::{check_table_name, contains_ignore_case};
use node_sql_parser::lexer::{Token, TokenKind, tokenize};
use node_sql_parser::{parse_expression_text, referenced_column_names, subexpression_text};
use node_sql_types::accounts::AccountName;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::programs::{CreationCharsets, View, ViewAlgorithm};
use node_sql_types::schema::{
    ColumnDef, ColumnDefault, FUNCTIONAL_COLUMN_PREFIX, ForeignKey, GeneratedColumn, TableName,
};
use node_sql_types::sql_mode::SqlMode;
use node_sql_types::types::{ColumnType, LobKind};
use node_tables::catalog_rows::table_version_stamp;
use node_tables::definition::{IndexDef, TableDef};
use node_tables::multi_valued;

use super::binder::Binder;
use super::translate_row_expression;
use crate::clause::Clause;
use crate::ddl::canonical_view::{canonical_view_text, make_column_names_unique};
use crate::ddl::columns::{apply_column_names, check_column_name};
use crate::ddl::constraint_names::ConstraintNames;
use crate::ddl::table_validation::{
    check_auto_increment, check_row_size, check_table_definition, name_check_constraints,
};
use crate::dml::assignment::inserted_query_options;
use crate::expression::functions::CallSignature;
use crate::query::from::{has_outer_join, may_be_updatable, where_subquery_reads_own_table};
use crate::query::select::SelectOptions;

/// Storage engine names that are accepted. All of them are treated as InnoDB.
const ENGINES: &[&str] = &["InnoDB", "NDB", "NDBCLUSTER"];
/// Storage engines that parse foreign keys and create their indexes, but do not keep the constraints.
const ENGINES_WITHOUT_FOREIGN_KEYS: &[&str] = &["MyISAM", "MEMORY", "HEAP", "CSV", "ARCHIVE"];

impl Binder<'_> {
    pub(crate) fn resolve_table_name(&self, name: &QualifiedName) -> SqlResult<TableName> {
        Ok(TableName { database: self.resolve_database(name.database.as_deref())?, table: name.name.clone() })
    }

    fn database_collation(&self, database: &str) -> SqlResult<Collation> {
        Ok(self.ctx.catalog.database(database)?.map(|found| found.collation).unwrap_or_default())
    }

    /// Rejects an unknown storage engine (error 1286) and a row format that InnoDB does not support (1031).
    fn check_table_options(&self, options: &TableOptions, table: &str) -> SqlResult<()> {
        options.engine.as_deref().map_or(Ok(()), check_engine_stores_rows)?;
        let known = |name: &String| {
            contains_ignore_case(name, ENGINES) || contains_ignore_case(name, ENGINES_WITHOUT_FOREIGN_KEYS)
        };
        if let Some(name) = options.engine.as_ref().filter(|name| !known(name))
            && self.ctx.session.variables.sql_mode().contains(SqlMode::NO_ENGINE_SUBSTITUTION)
        {
            return Err(SqlError::unknown_storage_engine(name));
        }
        if options.display_only.iter().any(|(name, value)| *name == "ROW_FORMAT" && value == "FIXED") {
            return Err(SqlError::illegal_ha(table));
        }
        Ok(())
    }

    pub(crate) fn bind_create_table(&mut self, create: CreateTable) -> SqlResult<Ddl> {
        let name = self.resolve_table_name(&create.name)?;
        check_table_name(&name.table)?;
        self.require_database(&name.database)?;
        let (if_not_exists, temporary) = (create.if_not_exists, create.temporary);
        let planned = self.plan_new_table(&name, create);
        let Err(error) = planned else { return planned };
        // "Table already exists" takes precedence over errors in the definition.
        let found = self.ctx.catalog.table(&name.database, &name.table)?;
        match found.filter(|found| found.temporary.is_some() == temporary && error.code != ER_NO_SUCH_TABLE) {
            None => Err(error),
            Some(_) if !if_not_exists => Err(SqlError::table_exists(&name.table)),
            Some(found) => {
                let table = Box::new((*found).clone());
                Ok(Ddl::CreateTable { table, if_not_exists, select: None, temporary })
            }
        }
    }

    fn plan_new_table(&mut self, name: &TableName, create: CreateTable) -> SqlResult<Ddl> {
        self.check_table_options(&create.options, &name.table)?;
        let engine = create.options.engine.as_deref();
        let is_innodb =
            engine.is_none_or(|engine| !contains_ignore_case(engine, ENGINES_WITHOUT_FOREIGN_KEYS));
        let named = create.options.collation.resolve()?;
        let collation = named.map_or_else(|| self.database_collation(&name.database), Ok)?;
        let others = create.options.display_only.into_iter().filter(|(_, value)| !value.is_empty());
        let mut table = TableDef {
            database: name.database.clone(),
            name: name.table.clone(),
            auto_increment: create.options.auto_increment,
            collation,
            comment: create.options.comment.unwrap_or_default(),
            engine: "InnoDB".to_owned(),
            has_other_engine: !is_innodb,
            partitioning: create.partitioning.map(|partitioning| *partitioning),
            options: others.map(|(name, value)| (name.to_owned(), value)).collect(),
            ..TableDef::default()
        };
        let mut indexes: Vec<IndexSpec> = Vec::new();
        let (mut nulls, mut column_checks) = (Vec::new(), Vec::new());
        for item in create.items {
            match item {
                TableElement::Column(spec) => {
                    let positions = table.checks.len()..table.checks.len() + spec.checks.len();
                    column_checks.extend(positions.map(|position| (position, spec.column.name.clone())));
                    table.checks.extend(spec.checks.iter().cloned());
                    add_column(&mut table, self.bind_column_def(&spec, collation)?)?;
                    nulls.extend(spec.explicit_null.then(|| spec.column.name.clone()));
                    indexes.extend(column_indexes(&spec));
                }
                TableElement::Index(spec) => indexes.push(spec),
                TableElement::Foreign(spec) => {
                    let (key, index) = build_foreign_key(spec, &table, &table.foreign_keys);
                    indexes.push(index);
                    table.foreign_keys.push(key);
                }
                TableElement::Check(check) => table.checks.push(check),
            }
        }
        self.add_timestamp_defaults(&mut table.columns)?;
        let mut select = create
            .select
            .map(|(kind, query)| self.add_query_columns(&mut table, kind, &query))
            .transpose()?;
        if !is_innodb {
            table.foreign_keys.clear();
        } else if self.add_generated_primary_key(&mut table, &mut indexes)? {
            select.iter_mut().flat_map(|select| &mut select.columns).for_each(|ordinal| *ordinal += 1);
        }
        for index in &indexes {
            let columns = self.functional_index_columns(&table, index)?;
            table.columns.extend(columns);
            if is_primary_key_with_null(index, &nulls) {
                return Err(SqlError::primary_cant_have_null());
            }
        }
        set_indexes(&mut table, &indexes)?;
        check_auto_increment(&table)?;
        name_check_constraints(&mut table, 0)?;
        for (position, column) in column_checks {
            let check = &table.checks[position];
            let others = referenced_column_names(&check.expression)?;
            if others.iter().any(|other| !other.eq_ignore_ascii_case(&column)) {
                return Err(SqlError::column_check_constraint_references_other_column(&check.name));
            }
        }
        check_row_size(&table)?;
        check_table_definition(&table, self.ctx)?;
        check_key_lengths(&table, self.ctx.session.variables.is_strict())?;
        self.check_constraint_names_unique(&table, None)?;
        let CreateTable { if_not_exists, temporary, .. } = create;
        if temporary && !table.foreign_keys.is_empty() {
            return Err(SqlError::cannot_add_foreign_key());
        }
        Ok(Ddl::CreateTable { table: Box::new(table), if_not_exists, select, temporary })
    }

    /// Checks that CHECK and foreign key names are unique in the database. `excluded_table` is the table
    /// being altered.
    fn check_constraint_names_unique(&self, table: &TableDef, excluded_table: Option<u32>) -> SqlResult<()> {
        let names = ConstraintNames::of_table(table);
        if names.is_empty() {
            return Ok(());
        }
        for other in
            self.ctx.catalog.tables(&table.database)?.iter().filter(|other| Some(other.id) != excluded_table)
        {
            names.check_unused_by(other)?;
        }
        let keys = &table.foreign_keys;
        let duplicate = (1..keys.len())
            .find(|at| keys[..*at].iter().any(|key| key.name.eq_ignore_ascii_case(&keys[*at].name)));
        duplicate.map_or(Ok(()), |at| Err(SqlError::fk_dup_name(&keys[at].name)))
    }

    /// Appends the result columns of CREATE TABLE … SELECT after the columns that are only in the table's
    /// definition.
    fn add_query_columns(
        &mut self,
        table: &mut TableDef,
        kind: InsertKind,
        query: &Query,
    ) -> SqlResult<CreateTableSelect> {
        let (mode, options) = (self.mode().for_dml_source(), inserted_query_options(query));
        let mut rows = self.with_mode(mode, |binder| binder.bind_query(query, options))?;
        let mut selected: Vec<ColumnDef> = Vec::new();
        for meta in &rows.columns {
            if selected.iter().any(|column| column.name.eq_ignore_ascii_case(&meta.name)) {
                return Err(SqlError::duplicate_column(&meta.name));
            }
            selected.push(match table.column(&meta.name) {
                Some(position) => table.columns.remove(position),
                None => self.column_def_from_result(meta)?,
            });
        }
        let types: Vec<_> = selected.iter().map(|column| &column.ty).collect();
        let sql = self.coerce_rows_for_assignment(query, &mut rows, &types);
        let query = self.finish_query(&sql, rows.columns);
        let first = table.columns.len();
        table.columns.extend(selected);
        Ok(CreateTableSelect { kind, columns: (first..table.columns.len()).collect(), query })
    }

    pub(crate) fn bind_create_view(&mut self, create: CreateView) -> SqlResult<Ddl> {
        let CreateView { ref name, replace, columns: mut names, ref query, text, mut options, check } =
            create;
        if self.ctx.session.locked_tables.is_some() {
            return Err(SqlError::has_locked_tables());
        }
        if options.is_alter {
            self.inherit_view_options(name, &mut options)?;
        }
        let temptable = options.algorithm == Some(ViewAlgorithm::Temptable);
        let name = self.resolve_table_name(name)?;
        self.require_database(&name.database)?;
        check_table_name(&name.table)?;
        if !query.into.is_empty() {
            return Err(SqlError::view_select_clause());
        }
        let select_options =
            SelectOptions { expose_bases: !temptable && may_be_updatable(query), ..SelectOptions::default() };
        let selected = self.bind_query(query, select_options)?;
        let view_query = self.finish_query(&selected.sql, selected.columns);
        let exposed = selected.base_mapping.unwrap_or_default();
        let updatable = exposed.columns.iter().any(Option::is_some)
            && !has_outer_join(&query.body)
            && !where_subquery_reads_own_table(&query.body);
        if check.is_some() && !updatable {
            return Err(SqlError::view_nonupd_check(&name.database, &name.table));
        }
        self.check_view_query(&name, &text, &view_query.tables)?;
        let mut result_columns = view_query.columns;
        let renamed = names.is_empty() && make_column_names_unique(&mut result_columns, query);
        let canonical = canonical_view_text(self, query, &result_columns);
        if renamed && canonical.is_none() {
            names = result_columns.iter().map(|column| column.name.clone()).collect();
        }
        let (definer, session) = (self.resolve_definer(options.definer)?, self.ctx.session);
        let mut table = TableDef {
            database: name.database.clone(),
            name: name.table,
            engine: "InnoDB".to_owned(),
            view: Some(View {
                query: canonical.unwrap_or(text),
                columns: names.clone(),
                database: session.database.clone(),
                sql_mode: session.variables.sql_mode().to_string(),
                definer,
                invoker: options.invoker == Some(true),
                check,
                updatable,
                temptable,
                merge: options.algorithm == Some(ViewAlgorithm::Merge),
                creation_context: self.creation_charsets(&name.database)?,
            }),
            ..TableDef::default()
        };
        for column in apply_column_names(result_columns, &names)? {
            check_column_name(&column.name)?;
            add_column(&mut table, self.column_def_from_result(&column)?)?;
        }
        Ok(Ddl::CreateView { view: Box::new(table), replace })
    }

    /// Copies the options that ALTER VIEW does not specify from the existing view.
    fn inherit_view_options(
        &mut self,
        name: &QualifiedName,
        options: &mut ViewOrProgramOptions,
    ) -> SqlResult<()> {
        let (_, view) = self.resolve_view(name)?;
        options.algorithm.get_or_insert(view.algorithm());
        options.invoker.get_or_insert(view.invoker);
        options.definer.get_or_insert_with(|| AccountName::from_definer(&view.definer));
        Ok(())
    }

    /// Looks up a view, ignoring any temporary table with the same name.
    pub(super) fn resolve_view(&self, name: &QualifiedName) -> SqlResult<(Arc<TableDef>, View)> {
        let table = self.resolve_table_or_permanent(name, true)?;
        let view = table
            .view
            .clone()
            .ok_or_else(|| SqlError::wrong_object_type(&table.database, &table.name, "VIEW"))?;
        Ok((table, view))
    }

    /// Rejects a view query that uses variables, parameters, temporary tables or the view itself.
    fn check_view_query(&self, view: &TableName, text: &str, tables: &[TableReference]) -> SqlResult<()> {
        let is_variable =
            |token: &Token| matches!(token.tok, TokenKind::AtAt | TokenKind::UserVar(_) | TokenKind::Param);
        let mode = self.ctx.session.variables.sql_mode();
        if tokenize(text, mode)?.iter().any(is_variable) {
            return Err(SqlError::view_select_variable());
        }
        if let Some(used) = tables.iter().find(|used| used.table.temporary.is_some()) {
            return Err(SqlError::view_select_tmptable(&used.table.name));
        }
        let is_self_reference =
            |used: &TableReference| used.table.view.is_some() && used.table.table_name() == *view;
        if tables.iter().any(is_self_reference) {
            return Err(SqlError::no_such_table(&view.database, &view.table));
        }
        Ok(())
    }

    /// Returns the character set and collations to record in a new view or stored program.
    pub(super) fn creation_charsets(&self, database: &str) -> SqlResult<CreationCharsets> {
        let variable = |name| Ok::<_, SqlError>(self.ctx.session.variables.get(name)?.text().into_owned());
        let collation = self.database_collation(database)?;
        Ok(CreationCharsets {
            client: variable("character_set_client")?,
            connection: variable("collation_connection")?,
            database: collation.name().to_owned(),
            variables: (collation != Collation::default()).then_some(collation),
        })
    }

    pub(crate) fn bind_alter_table(&mut self, name: &QualifiedName, items: Vec<AlterItem>) -> SqlResult<Ddl> {
        let table = self.resolve_table(name)?;
        check_columns_change_once(&table, &items)?;
        let (collation, is_converted) = altered_collation(&table, &items)?;
        let mut actions = Vec::new();
        let mut keys = table.foreign_keys.clone();
        let mut nulls = Vec::new();
        for item in items {
            match item {
                AlterItem::AddColumn(spec, position) => {
                    let column = self.bind_column_def(&spec, collation)?;
                    reject_volatile_default(&column)?;
                    actions.push(AlterAction::AddColumn(column, position));
                    actions.extend(column_constraints(&table, &spec)?);
                    nulls.extend(spec.explicit_null.then_some(spec.column.name));
                }
                AlterItem::Modify(old_name, spec, position) => {
                    let column = self.bind_column_def(&spec, collation)?;
                    if let Some(old) = table.column(&old_name) {
                        check_virtual_status_unchanged(&table.columns[old], &column)?;
                    }
                    if spec.explicit_null {
                        nulls.extend([old_name.clone(), column.name.clone()]);
                    }
                    actions.push(AlterAction::ModifyColumn { old_name, column, position });
                    actions.extend(column_constraints(&table, &spec)?);
                }
                AlterItem::AddForeignKey(spec) => {
                    let (key, index) = build_foreign_key(spec, &table, &keys);
                    keys.push(key.clone());
                    actions.extend([AlterAction::AddIndex(index), AlterAction::AddForeignKey(key)]);
                }
                AlterItem::Rename(new) => {
                    let new = self.resolve_table_name(&new)?;
                    check_table_name(&new.table)?;
                    actions.push(AlterAction::RenameTable(new));
                }
                AlterItem::Options(options) => {
                    self.check_table_options(&options, &table.name)?;
                    if let Some(chosen) = options.collation.resolve()? {
                        actions.push(AlterAction::Collation(chosen));
                    }
                    actions.extend(options.comment.map(AlterAction::Comment));
                    actions.extend(options.auto_increment.map(AlterAction::AutoIncrement));
                    // ENGINE makes InnoDB rebuild the table. Like any default option, InnoDB itself has no value.
                    let is_other = |name: &String| contains_ignore_case(name, ENGINES_WITHOUT_FOREIGN_KEYS);
                    let engine = options
                        .engine
                        .map(|name| ("ENGINE", Some(name).filter(is_other).unwrap_or_default()));
                    let others = options.display_only.into_iter().chain(engine);
                    let others: Vec<_> = others.map(|(name, value)| (name.to_owned(), value)).collect();
                    if !others.is_empty() {
                        actions.push(AlterAction::Options(others));
                    }
                }
                AlterItem::Convert(_) => actions.push(AlterAction::Collation(collation)),
                AlterItem::OrderBy(columns) => {
                    let unknown = columns.iter().find(|column| table.column(&column.name).is_none());
                    if let Some(unknown) = unknown.filter(|_| table.primary().is_none()) {
                        return Err(SqlError::unknown_column(&unknown.name, Clause::OrderBy));
                    }
                    actions.extend((table.id != 0).then_some(AlterAction::OrderBy(columns)));
                }
                AlterItem::SetDefault(column, written) => {
                    let mut altered = existing_column(&table, &column)?;
                    altered.default = Some(written.clone().for_type(&altered.ty));
                    self.convert_string_default(&written, &mut altered)?;
                    actions
                        .push(AlterAction::SetDefault { column, default: self.normalize_default(&altered)? });
                }
                AlterItem::Action(AlterAction::Partitions(PartitionChange::Exchange {
                    partition,
                    table,
                })) => {
                    actions.push(self.bind_exchange_partition(partition, &table)?);
                }
                AlterItem::Action(action) => actions.push(resolve_dropped_constraint(&table, action)),
            }
        }
        if is_converted {
            convert_table_charset(&table, collation, &mut actions);
        }
        self.add_altered_timestamp_defaults(&table, &mut actions)?;
        self.protect_generated_primary_key(&table, &mut actions)?;
        check_modified_key_lengths(&table, &actions)?;
        check_primary_key(&table, &actions, &nulls)?;
        self.check_added_constraint_names(&table, &actions)?;
        let actions = self.add_hidden_column_actions(&table, actions)?;
        Ok(Ddl::Alter { table: table.table_name(), actions, planned_stamp: table_version_stamp(&table) })
    }

    fn check_added_constraint_names(&self, table: &TableDef, actions: &[AlterAction]) -> SqlResult<()> {
        let mut added = TableDef { database: table.database.clone(), ..TableDef::default() };
        for action in actions {
            match action {
                AlterAction::AddCheck(check) if !check.name.is_empty() => added.checks.push(check.clone()),
                AlterAction::AddForeignKey(key) => added.foreign_keys.push(key.clone()),
                _ => {}
            }
        }
        let own =
            |key: &ForeignKey| table.foreign_keys.iter().any(|k| k.name.eq_ignore_ascii_case(&key.name));
        if let Some(duplicate) = added.foreign_keys.iter().find(|key| own(key)) {
            return Err(SqlError::fk_dup_name(&duplicate.name));
        }
        self.check_constraint_names_unique(&added, Some(table.id))
    }

    /// Returns the hidden generated columns that a functional index needs and the table does not have yet.
    fn functional_index_columns(&self, table: &TableDef, index: &IndexSpec) -> SqlResult<Vec<ColumnDef>> {
        let mut columns: Vec<ColumnDef> = Vec::new();
        for (name, _) in &index.columns {
            let Some(expression) = name.strip_prefix(FUNCTIONAL_COLUMN_PREFIX) else { continue };
            if let Some(existing) = table.column(name).map(|ordinal| &table.columns[ordinal])
                && index.unique
                && existing.is_multi_valued()
                && existing.array_element.is_none()
            {
                return Err(SqlError::unsupported(
                    "a UNIQUE multi-valued index on the expression of a non-unique one from before release 0.2.0",
                ));
            }
            if table.column(name).is_some() || columns.iter().any(|column| column.name == *name) {
                continue;
            }
            if index.primary {
                return Err(SqlError::functional_index_primary_key());
            }
            let index_name = index.name.as_deref().unwrap_or("functional_index");
            let parsed = parse_expression_text(expression)?;
            if let ExprKind::Column { .. } = parsed.kind {
                return Err(SqlError::functional_index_on_field());
            }
            let named = referenced_column_names(expression)?;
            if let Some(unknown) = named.iter().find(|name| table.column(name).is_none()) {
                return Err(SqlError::unknown_column(unknown, "functional index"));
            }
            if parsed.contains_call(CallSignature::is_refused_in_tables) {
                return Err(SqlError::functional_index_function_is_not_allowed(index_name));
            }
            let mut array_element = None;
            let expression = match &parsed.kind {
                ExprKind::CastArray(array, ty) => {
                    array_element = Some(multi_valued::element_type(ty)?);
                    format!("CAST({} AS JSON)", subexpression_text(expression, array))
                }
                _ => expression.to_owned(),
            };
            let query = translate_row_expression(&expression, &Arc::new(table.clone()), self.ctx)?;
            if query.calls_stored_functions || !query.tables.is_empty() {
                return Err(SqlError::functional_index_function_is_not_allowed(index_name));
            }
            let ty = query.columns.first().map_or(ColumnType::Null, |meta| meta.ty.clone());
            if ty.is_lob() && array_element.is_none() {
                return Err(SqlError::functional_index_on_lob());
            }
            let generated = Some(GeneratedColumn { expression, stored: false });
            let column = ColumnDef::new(name.clone(), ty);
            columns.push(ColumnDef { generated, default: None, invisible: true, array_element, ..column });
        }
        Ok(columns)
    }

    /// Adds the actions that create and drop the hidden columns of functional indexes.
    fn add_hidden_column_actions(
        &self,
        table: &TableDef,
        actions: Vec<AlterAction>,
    ) -> SqlResult<Vec<AlterAction>> {
        let (mut draft, mut indexes) = (table.clone(), Vec::new());
        for action in &actions {
            match action {
                AlterAction::AddColumn(column, _) => draft.columns.push(column.clone()),
                AlterAction::ModifyColumn { old_name, column, .. } => {
                    if let Some(position) = table.column(old_name) {
                        draft.columns[position] = column.clone();
                    }
                }
                AlterAction::AddIndex(index) => indexes.push(index),
                _ => {}
            }
        }
        let mut hidden = Vec::new();
        for index in &indexes {
            for column in self.functional_index_columns(&draft, index)? {
                draft.columns.push(column.clone());
                hidden.push(AlterAction::AddColumn(column, ColumnPosition::Default));
            }
        }
        for (position, column) in table
            .columns
            .iter()
            .enumerate()
            .filter(|(_, column)| column.functional_index_expression().is_some())
        {
            let is_used = table
                .indexes
                .iter()
                .any(|index| index.columns.contains(&position) && !drops_index(&actions, &index.name))
                || indexes.iter().flat_map(|index| &index.columns).any(|(name, _)| *name == column.name);
            if !is_used {
                hidden.push(AlterAction::DropColumn { name: column.name.clone() });
            }
        }
        Ok([actions, hidden].concat())
    }
}

/// Plans CONVERT TO CHARACTER SET: changes the collation of every string column, and widens TEXT types so
/// that their contents still fit.
fn convert_table_charset(table: &TableDef, chosen: Collation, actions: &mut Vec<AlterAction>) {
    for action in actions.iter_mut() {
        if let AlterAction::AddColumn(column, _) | AlterAction::ModifyColumn { column, .. } = action {
            column.ty = with_collation(column.ty.clone(), chosen);
        }
    }
    for mut column in
        table.columns.iter().filter(|column| column.functional_index_expression().is_none()).cloned()
    {
        let is_replaced = actions.iter().any(|action| match action {
            AlterAction::DropColumn { name } | AlterAction::ModifyColumn { old_name: name, .. } => {
                column.has_name(name)
            }
            _ => false,
        });
        let Some(before) = column.ty.collation().filter(|_| !is_replaced) else { continue };
        if let ColumnType::Text { kind, .. } = &mut column.ty
            && chosen.max_char_bytes() > before.max_char_bytes()
        {
            *kind = match kind {
                LobKind::Tiny => LobKind::Normal,
                LobKind::Normal => LobKind::Medium,
                LobKind::Medium | LobKind::Long => LobKind::Long,
            };
        }
        column.ty = with_collation(column.ty, chosen);
        let old_name = column.name.clone();
        // Clauses such as RENAME COLUMN apply to the converted column.
        actions.insert(0, AlterAction::ModifyColumn { old_name, column, position: ColumnPosition::Default });
    }
}

/// Returns the table's new default collation, which applies to all clauses, and whether CONVERT TO sets it.
fn altered_collation(table: &TableDef, items: &[AlterItem]) -> SqlResult<(Collation, bool)> {
    let (mut converted, mut default) = (None, None);
    for item in items {
        match item {
            AlterItem::Convert(spec) => converted = converted.or(Some(spec.resolve_or(table.collation)?)),
            AlterItem::Options(options) => default = options.collation.resolve()?.or(default),
            _ => {}
        }
    }
    if let Some([one, other]) =
        converted.zip(default).map(|(one, other)| [one, other].map(|it| it.info().charset))
        && one != other
    {
        return Err(SqlError::conflicting_declarations(one, other));
    }
    Ok((converted.or(default).unwrap_or(table.collation), converted.is_some()))
}

fn check_columns_change_once(table: &TableDef, items: &[AlterItem]) -> SqlResult<()> {
    let mut names = items.iter().filter_map(|item| match item {
        AlterItem::Modify(name, ..)
        | AlterItem::SetDefault(name, _)
        | AlterItem::Action(
            AlterAction::RenameColumn { old_name: name, .. }
            | AlterAction::SetDefault { column: name, .. }
            | AlterAction::SetColumnVisibility { column: name, .. },
        ) => Some(name),
        _ => None,
    });
    let mut changed = HashSet::new();
    let repeated = names.find(|name| !changed.insert(name.to_lowercase()));
    repeated.map_or(Ok(()), |name| Err(SqlError::unknown_column(name, &table.name)))
}

/// Turns DROP CONSTRAINT of a primary key or unique index into DROP INDEX.
fn resolve_dropped_constraint(table: &TableDef, action: AlterAction) -> AlterAction {
    let mut others =
        table.checks.iter().map(|check| &check.name).chain(table.foreign_keys.iter().map(|key| &key.name));
    match action {
        AlterAction::DropConstraint { name, check: false }
            if table.index(&name).is_some_and(|index| index.unique)
                && !others.any(|other| other.eq_ignore_ascii_case(&name)) =>
        {
            AlterAction::DropIndex { name, if_exists: false }
        }
        action => action,
    }
}

fn existing_column(table: &TableDef, name: &str) -> SqlResult<ColumnDef> {
    Ok(table.columns[column_ordinal(table, name)?].clone())
}

fn add_column(table: &mut TableDef, column: ColumnDef) -> SqlResult<()> {
    if table.column(&column.name).is_some() {
        return Err(SqlError::duplicate_column(&column.name));
    }
    table.columns.push(column);
    Ok(())
}

/// Builds a foreign key and its supporting index, which takes the constraint's name if one was given.
/// `others` are the table's existing foreign keys.
fn build_foreign_key(
    spec: ForeignKeySpec,
    table: &TableDef,
    others: &[ForeignKey],
) -> (ForeignKey, IndexSpec) {
    let prefix = format!("{}_ibfk_", table.name);
    let numbers = others.iter().filter_map(|key| key.name.strip_prefix(&prefix)?.parse::<usize>().ok());
    let number = numbers.max().unwrap_or(0) + 1;
    let name = spec.name.clone().or(spec.index_name);
    let mut key = ForeignKey { name: spec.name.unwrap_or_else(|| format!("{prefix}{number}")), ..spec.key };
    if key.parent_database.is_empty() {
        key.parent_database.clone_from(&table.database);
    }
    let columns = key.columns.iter().map(|column| (column.clone(), None)).collect();
    (key, IndexSpec { name, columns, generated: true, ..IndexSpec::default() })
}

/// Fails with 1674 if an added column's default would give each row a value that cannot be reproduced.
fn reject_volatile_default(column: &ColumnDef) -> SqlResult<()> {
    let Some(ColumnDefault::Expression(expression)) = &column.default else { return Ok(()) };
    // The unsafe functions that are immutable, such as AES_ENCRYPT, are refused only while the binary log is on.
    let is_refused = |call: &FunctionCall| {
        call.has(Property::UnsafeForReplicas) && call.volatility() != Some(Volatility::Immutable)
    };
    match parse_expression_text(expression)?.contains_call(is_refused) {
        true => Err(SqlError::binlog_unsafe_system_function()),
        false => Ok(()),
    }
}

/// Fails with 3106 if a column changes from or to a virtual generated column.
fn check_virtual_status_unchanged(old: &ColumnDef, new: &ColumnDef) -> SqlResult<()> {
    match old.is_virtual() == new.is_virtual() {
        true => Ok(()),
        false => Err(SqlError::unsupported_action_on_generated_column()),
    }
}

fn drops_index(actions: &[AlterAction], index: &str) -> bool {
    let drops = |action: &AlterAction| matches!(action, AlterAction::DropIndex { name, .. } if name.eq_ignore_ascii_case(index));
    actions.iter().any(drops)
}

/// Rejects modified columns that become too long for the indexes that still contain them.
fn check_modified_key_lengths(table: &TableDef, actions: &[AlterAction]) -> SqlResult<()> {
    for action in actions {
        let AlterAction::ModifyColumn { old_name, column, .. } = action else { continue };
        let stays = |index: &&IndexDef| !index.fulltext && !drops_index(actions, &index.name);
        for index in table.indexes.iter().filter(stays) {
            let is = |ordinal: &usize| table.columns[*ordinal].name.eq_ignore_ascii_case(old_name);
            if let Some(part) = index.columns.iter().position(is) {
                let prefix = index.prefixes.get(part).copied().flatten();
                check_key_part(column, prefix.filter(|prefix| *prefix <= longest_prefix(&column.ty)))?;
            }
        }
    }
    Ok(())
}

/// Rejects a primary key that includes a column explicitly declared NULL.
fn check_primary_key(table: &TableDef, actions: &[AlterAction], nulls: &[String]) -> SqlResult<()> {
    let kept = table.primary().filter(|_| !drops_index(actions, "PRIMARY"));
    let mut names = kept.into_iter().flat_map(|index| &index.columns).map(|at| &table.columns[*at].name);
    let adds = |action: &AlterAction| matches!(action, AlterAction::AddIndex(index) if is_primary_key_with_null(index, nulls));
    match names.any(|name| contains_ignore_case(name, nulls)) || actions.iter().any(adds) {
        true => Err(SqlError::primary_cant_have_null()),
        false => Ok(()),
    }
}

/// Returns whether the index is a primary key that contains one of the columns in `nulls`.
fn is_primary_key_with_null(index: &IndexSpec, nulls: &[String]) -> bool {
    index.primary && index.columns.iter().any(|(name, _)| contains_ignore_case(name, nulls))
}

/// Returns the indexes declared by a column's PRIMARY KEY and UNIQUE attributes.
fn column_indexes(spec: &ColumnSpec) -> impl Iterator<Item = IndexSpec> {
    let index =
        IndexSpec { columns: vec![(spec.column.name.clone(), None)], unique: true, ..IndexSpec::default() };
    let primary = IndexSpec { name: Some("PRIMARY".to_owned()), primary: true, ..index.clone() };
    spec.primary.then_some(primary).into_iter().chain(spec.unique.then_some(index))
}

/// Returns a column's inline indexes and CHECK constraints as ALTER TABLE actions.
fn column_constraints(table: &TableDef, spec: &ColumnSpec) -> SqlResult<Vec<AlterAction>> {
    for check in &spec.checks {
        if referenced_column_names(&check.expression)?.iter().any(|name| !spec.column.has_name(name)) {
            let mut named = TableDef {
                checks: [&table.checks[..], std::slice::from_ref(check)].concat(),
                ..table.clone()
            };
            name_check_constraints(&mut named, table.checks.len())?;
            return Err(SqlError::column_check_constraint_references_other_column(
                &named.checks[table.checks.len()].name,
            ));
        }
    }
    let checks = spec.checks.iter().cloned().map(AlterAction::AddCheck);
    Ok(column_indexes(spec).map(AlterAction::AddIndex).chain(checks).collect())
}

/// Names the indexes and adds them to the table in MySQL's order: primary key, unique, non-unique, FULLTEXT.
fn set_indexes(table: &mut TableDef, specs: &[IndexSpec]) -> SqlResult<()> {
    for spec in non_redundant_indexes(table, specs.iter().collect()) {
        let index = build_index_def(table, spec)?;
        for &ordinal in index.columns.iter().filter(|_| index.primary) {
            let column = &mut table.columns[ordinal];
            column.nullable = false;
            column.default = column.default.take().filter(|default| *default != ColumnDefault::Null);
        }
        table.indexes.push(index);
    }
    table.indexes.sort_by_key(|index| (!index.primary, !index.unique, index.fulltext));
    Ok(())
}
