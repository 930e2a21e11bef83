//! DDL: names and collations resolved, MySQL's rules of column definitions.

use std::sync::Arc;

use node_sql_catalog::accounts::Who;
use node_sql_catalog::catalog::{
    ColumnDef, Default, ForeignKey, Generated, IndexDef, MadeWith, OF_INDEX, TableDef, View, ViewAlgorithm,
};
use node_sql_catalog::indexes::{check_key_part, make_index, needed_indexes};
use node_sql_catalog::plan::{
    Access, AlterAction, Ddl, IndexSpec, InsertKind, Position, Selected, TableName, TableUse,
};
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quoted;
use node_sql_types::types::{ColumnType, LobKind};

use super::ast::{
    AlterItem, CollationSpec, ColumnSpec, CreateTable, CreateView, ExprKind, ForeignSpec, Name,
    ProgramOptions, Query, TableItem, TableOptions,
};
use super::binder::Binder;
use super::canonical::{canonical_view, name_apart};
use super::columns::{check_column_name, check_table_name, rename, with_collation};
use super::from::{joins_outward, may_be_changed, reads_itself};
use super::functions::is_changing;
use super::lexer::{LexMode, Tok, Token, tokens};
use super::select::Wanted;
use super::table_rules::{check_auto_increment, check_definition, name_checks};
use super::{columns_of_expression, parse_expression_text, translate_on_row};

/// Engines that MySQL knows; here each of them means InnoDB.
const ENGINES: &[&str] = &["InnoDB", "NDB", "NDBCLUSTER"];
/// Those that read foreign keys, make their indexes, and forget them.
const WITHOUT_FOREIGN_KEYS: &[&str] =
    &["MyISAM", "MEMORY", "HEAP", "MRG_MYISAM", "MERGE", "CSV", "ARCHIVE", "BLACKHOLE", "FEDERATED"];

impl Binder<'_> {
    pub(crate) fn table_name(&self, name: &Name) -> SqlResult<TableName> {
        Ok(TableName { database: self.database_of(name.database.as_deref())?, table: name.name.clone() })
    }

    fn database_collation(&self, database: &str) -> SqlResult<Collation> {
        Ok(self.ctx.catalog.database(database)?.map(|found| found.collation).unwrap_or_default())
    }

    /// 1286 for an engine that nobody knows, and 1031 for rows that InnoDB has not.
    fn check_options(&self, options: &TableOptions, table: &str) -> SqlResult<()> {
        let known = |name: &String| is_among(name, ENGINES) || is_among(name, WITHOUT_FOREIGN_KEYS);
        if let Some(name) = options.engine.as_ref().filter(|name| !known(name))
            && self.ctx.session.variables.sql_mode().contains("NO_ENGINE_SUBSTITUTION")
        {
            return Err(SqlError::unknown_storage_engine(name));
        }
        if options.others.iter().any(|(name, value)| *name == "ROW_FORMAT" && value == "FIXED") {
            return Err(SqlError::illegal_ha(table));
        }
        Ok(())
    }

    /// CREATE TABLE.
    pub(crate) fn create_table(&mut self, create: CreateTable) -> SqlResult<Ddl> {
        let name = self.table_name(&create.name)?;
        check_table_name(&name.table)?;
        self.known_database(&name.database)?;
        let (if_not_exists, temporary) = (create.if_not_exists, create.temporary);
        let planned = self.new_table(&name, create);
        let Err(error) = planned else { return planned };
        // That it is there already is said first.
        let found = self.ctx.catalog.table(&name.database, &name.table)?;
        match found.filter(|found| found.temporary.is_some() == temporary && error.code != 1146) {
            None => Err(error),
            Some(_) if !if_not_exists => Err(SqlError::table_exists(&name.table)),
            Some(found) => {
                let table = Box::new((*found).clone());
                Ok(Ddl::CreateTable { table, if_not_exists, select: None, temporary })
            }
        }
    }

    fn new_table(&mut self, name: &TableName, create: CreateTable) -> SqlResult<Ddl> {
        self.check_options(&create.options, &name.table)?;
        let engine = create.options.engine.as_deref();
        let has_foreign_keys = engine.is_none_or(|engine| !is_among(engine, WITHOUT_FOREIGN_KEYS));
        let named = create.options.collation.resolve()?;
        let collation = named.map_or_else(|| self.database_collation(&name.database), Ok)?;
        let others = create.options.others.into_iter().filter(|(_, value)| !value.is_empty());
        let mut table = TableDef {
            database: name.database.clone(),
            name: name.table.clone(),
            auto_increment: create.options.auto_increment,
            collation,
            comment: create.options.comment.unwrap_or_default(),
            engine: "InnoDB".to_owned(),
            partitioning: create.partitioning.map(|partitioning| *partitioning),
            options: others.map(|(name, value)| (name.to_owned(), value)).collect(),
            ..TableDef::default()
        };
        let mut indexes: Vec<IndexSpec> = Vec::new();
        let (mut nulls, mut own_checks) = (Vec::new(), Vec::new());
        for item in create.items {
            match item {
                TableItem::Column(spec) => {
                    let places = table.checks.len()..table.checks.len() + spec.checks.len();
                    own_checks.extend(places.map(|place| (place, spec.column.name.clone())));
                    table.checks.extend(spec.checks.iter().cloned());
                    add_column(&mut table, self.column_def(&spec, collation)?)?;
                    nulls.extend(spec.null.then(|| spec.column.name.clone()));
                    indexes.extend(column_indexes(&spec));
                }
                TableItem::Index(spec) => indexes.push(spec),
                TableItem::Foreign(spec) => {
                    let (key, index) = foreign_key(spec, &table, &table.foreign_keys);
                    indexes.push(index);
                    table.foreign_keys.push(key);
                }
                TableItem::Check(check) => table.checks.push(check),
            }
        }
        let select =
            create.select.map(|(kind, query)| self.add_selected(&mut table, kind, &query)).transpose()?;
        if !has_foreign_keys {
            table.foreign_keys.clear();
        }
        for index in &indexes {
            let columns = self.columns_of_index(&table, index)?;
            table.columns.extend(columns);
            if has_null(index, &nulls) {
                return Err(SqlError::primary_cant_have_null());
            }
        }
        set_indexes(&mut table, &indexes)?;
        check_auto_increment(&table)?;
        name_checks(&mut table, 0)?;
        for (place, column) in own_checks {
            let check = &table.checks[place];
            let others = columns_of_expression(&check.expression)?;
            if others.iter().any(|other| !other.eq_ignore_ascii_case(&column)) {
                return Err(SqlError::column_check_constraint_references_other_column(&check.name));
            }
        }
        if table.indexes.iter().all(|index| !index.primary) {
            self.may_lack_primary_key()?;
        }
        check_definition(&table, self.ctx)?;
        self.refuse_twins(&table, None)?;
        let CreateTable { if_not_exists, temporary, .. } = create;
        if temporary && !table.foreign_keys.is_empty() {
            return Err(SqlError::no_foreign_key());
        }
        Ok(Ddl::CreateTable { table: Box::new(table), if_not_exists, select, temporary })
    }

    /// Checks and foreign keys have names of their own in a database. `but`: a table that gets another definition.
    fn refuse_twins(&self, table: &TableDef, but: Option<u32>) -> SqlResult<()> {
        if table.checks.is_empty() && table.foreign_keys.is_empty() {
            return Ok(());
        }
        for other in self.ctx.catalog.tables(&table.database)?.iter().filter(|other| Some(other.id) != but) {
            let check = |name: &str| other.checks.iter().any(|check| check.name.eq_ignore_ascii_case(name));
            if let Some(twin) = table.checks.iter().find(|own| check(&own.name)) {
                return Err(SqlError::check_constraint_dup_name(&twin.name));
            }
            let key = |name: &str| other.foreign_keys.iter().any(|key| key.name.eq_ignore_ascii_case(name));
            if let Some(twin) = table.foreign_keys.iter().find(|own| key(&own.name)) {
                return Err(SqlError::fk_dup_name(&twin.name));
            }
        }
        let keys = &table.foreign_keys;
        let twin = (1..keys.len())
            .find(|at| keys[..*at].iter().any(|key| key.name.eq_ignore_ascii_case(&keys[*at].name)));
        twin.map_or(Ok(()), |at| Err(SqlError::fk_dup_name(&keys[at].name)))
    }

    /// `sql_require_primary_key`.
    fn may_lack_primary_key(&self) -> SqlResult<()> {
        let required = self.ctx.session.variables.is_on("sql_require_primary_key");
        if required { Err(SqlError::table_without_pk()) } else { Ok(()) }
    }

    /// Gives a new table the columns of a query, behind those that it has alone.
    fn add_selected(&mut self, table: &mut TableDef, kind: InsertKind, query: &Query) -> SqlResult<Selected> {
        self.access = Access::Source;
        let query = self.whole_query(query)?;
        let mut selected: Vec<ColumnDef> = Vec::new();
        for meta in &query.columns {
            if selected.iter().any(|column| column.name.eq_ignore_ascii_case(&meta.name)) {
                return Err(SqlError::duplicate_column(&meta.name));
            }
            selected.push(match table.column(&meta.name) {
                Some(place) => table.columns.remove(place),
                None => self.selected_column(meta)?,
            });
        }
        let first = table.columns.len();
        table.columns.extend(selected);
        Ok(Selected { kind, columns: (first..table.columns.len()).collect(), query })
    }

    /// CREATE VIEW.
    pub(crate) fn create_view(&mut self, create: CreateView) -> SqlResult<Ddl> {
        let CreateView { ref name, replace, columns: mut names, ref query, text, mut options, check } =
            create;
        if self.ctx.session.locked.is_some() {
            return Err(SqlError::has_locked_tables());
        }
        if options.alters {
            self.keep_view_options(name, &mut options)?;
        }
        let temptable = options.algorithm == Some(ViewAlgorithm::Temptable);
        let name = self.table_name(name)?;
        self.known_database(&name.database)?;
        check_table_name(&name.table)?;
        if !query.into.is_empty() {
            return Err(SqlError::view_select_clause());
        }
        let wanted = Wanted { bases: !temptable && may_be_changed(query), ..Wanted::default() };
        let selected = self.query(query, wanted)?;
        let shown = self.finish(&selected.sql, selected.columns);
        let exposed = selected.exposed.unwrap_or_default();
        let updatable = exposed.columns.iter().any(Option::is_some)
            && !joins_outward(&query.body)
            && !reads_itself(&query.body);
        if check.is_some() && !updatable {
            return Err(SqlError::view_nonupd_check(&name.database, &name.table));
        }
        self.check_view_query(&name, &text, &shown.tables)?;
        let mut shown_columns = shown.columns;
        let renamed = names.is_empty() && name_apart(&mut shown_columns, query);
        let canonical = canonical_view(self, query, &shown_columns);
        if renamed && canonical.is_none() {
            names = shown_columns.iter().map(|column| column.name.clone()).collect();
        }
        let (definer, session) = (self.definer_of(options.definer)?, self.ctx.session);
        let mut table = TableDef {
            database: name.database.clone(),
            name: name.table,
            engine: "InnoDB".to_owned(),
            view: Some(View {
                query: canonical.unwrap_or(text),
                columns: names.clone(),
                database: session.database.clone(),
                sql_mode: session.variables.sql_mode().to_owned(),
                definer,
                invoker: options.invoker == Some(true),
                check,
                updatable,
                temptable,
                merge: options.algorithm == Some(ViewAlgorithm::Merge),
                made_with: self.made_with(&name.database)?,
            }),
            ..TableDef::default()
        };
        for column in rename(shown_columns, &names)? {
            check_column_name(&column.name)?;
            add_column(&mut table, self.selected_column(&column)?)?;
        }
        Ok(Ddl::CreateView { view: Box::new(table), replace })
    }

    /// What ALTER VIEW does not say stays as it is.
    fn keep_view_options(&mut self, name: &Name, options: &mut ProgramOptions) -> SqlResult<()> {
        let (_, view) = self.view_named(name)?;
        options.algorithm.get_or_insert(view.algorithm());
        options.invoker.get_or_insert(view.invoker);
        options.definer.get_or_insert_with(|| Who::of_definer(&view.definer));
        Ok(())
    }

    /// A view, which no temporary table of its name hides.
    pub(super) fn view_named(&mut self, name: &Name) -> SqlResult<(Arc<TableDef>, View)> {
        self.view_depth += 1;
        let table = self.table(name);
        self.view_depth -= 1;
        let table = table?;
        let view =
            table.view.clone().ok_or_else(|| SqlError::wrong_kind(&table.database, &table.name, "VIEW"))?;
        Ok((table, view))
    }

    /// Refuses what would not be there when somebody else reads the view: variables, temporary tables and the view itself.
    fn check_view_query(&self, view: &TableName, text: &str, tables: &[TableUse]) -> SqlResult<()> {
        let says = |token: &Token| matches!(token.tok, Tok::AtAt | Tok::UserVar(_) | Tok::Param);
        let mode = LexMode::of(self.ctx.session.variables.sql_mode());
        if tokens(text, mode)?.iter().any(says) {
            return Err(SqlError::view_select_variable());
        }
        if let Some(used) = tables.iter().find(|used| used.table.temporary.is_some()) {
            return Err(SqlError::view_select_tmptable(&used.table.name));
        }
        let itself = |used: &TableUse| used.table.view.is_some() && TableName::of(&used.table) == *view;
        if tables.iter().any(itself) {
            return Err(SqlError::no_such_table(&view.database, &view.table));
        }
        Ok(())
    }

    /// What a program or view is made with in a database.
    pub(super) fn made_with(&self, database: &str) -> SqlResult<MadeWith> {
        let variable = |name| Ok::<_, SqlError>(self.ctx.session.variables.get(name)?.text().into_owned());
        let collation = self.database_collation(database)?;
        Ok(MadeWith {
            client: variable("character_set_client")?,
            connection: variable("collation_connection")?,
            database: collation.name().to_owned(),
        })
    }

    /// ALTER TABLE.
    pub(crate) fn alter_table(&mut self, name: &Name, items: Vec<AlterItem>) -> SqlResult<Ddl> {
        let table = self.table(name)?;
        let mut collation = table.collation;
        let mut actions = Vec::new();
        let mut keys = table.foreign_keys.clone();
        let mut added = TableDef { database: table.database.clone(), ..TableDef::default() };
        let mut nulls = Vec::new();
        for item in items {
            match item {
                AlterItem::AddColumn(spec, position) => {
                    let column = self.column_def(&spec, collation)?;
                    refuse_changing_default(&column)?;
                    actions.push(AlterAction::AddColumn(column, position));
                    actions.extend(column_constraints(&spec));
                    nulls.extend(spec.null.then_some(spec.column.name));
                }
                AlterItem::Modify(old_name, spec, position) => {
                    let column = self.column_def(&spec, collation)?;
                    if let Some(old) = table.column(&old_name) {
                        keeps_kind(&table.columns[old], &column)?;
                    }
                    if spec.null {
                        nulls.extend([old_name.clone(), column.name.clone()]);
                    }
                    actions.push(AlterAction::ModifyColumn { old_name, column, position });
                    actions.extend(column_constraints(&spec));
                }
                AlterItem::AddForeignKey(spec) => {
                    let (key, index) = foreign_key(spec, &table, &keys);
                    added.foreign_keys.push(key.clone());
                    keys.push(key.clone());
                    actions.extend([AlterAction::AddIndex(index), AlterAction::AddForeignKey(key)]);
                }
                AlterItem::Rename(new) => {
                    let new = self.table_name(&new)?;
                    check_table_name(&new.table)?;
                    actions.push(AlterAction::RenameTable(new));
                }
                AlterItem::Options(options) => {
                    self.check_options(&options, &table.name)?;
                    if let Some(chosen) = options.collation.resolve()? {
                        collation = chosen;
                        actions.push(AlterAction::Collation(chosen));
                    }
                    actions.extend(options.comment.map(AlterAction::Comment));
                    actions.extend(options.auto_increment.map(AlterAction::AutoIncrement));
                    if !options.others.is_empty() {
                        let others = options.others.into_iter().map(|(name, value)| (name.to_owned(), value));
                        actions.push(AlterAction::Options(others.collect()));
                    }
                }
                AlterItem::Convert(spec) => collation = converted_to(&table, &spec, &mut actions)?,
                AlterItem::OrderBy(columns) => {
                    // Rows are in the order of their keys, whatever is wanted.
                    let unknown = columns.iter().find(|column| table.column(column).is_none());
                    if let Some(unknown) = unknown.filter(|_| table.primary().is_none()) {
                        return Err(SqlError::unknown_column(unknown, "order clause"));
                    }
                }
                AlterItem::Action(AlterAction::SetDefault { column, default }) => {
                    let default = match table.column(&column) {
                        Some(at) if default.is_some() => {
                            self.checked_default(&ColumnDef { default, ..table.columns[at].clone() })?
                        }
                        _ => default,
                    };
                    actions.push(AlterAction::SetDefault { column, default });
                }
                AlterItem::Action(action) => actions.push(action),
            }
        }
        check_changed_keys(&table, &actions)?;
        check_primary_key(&table, &actions, &nulls)?;
        added.checks.extend(actions.iter().filter_map(|action| match action {
            AlterAction::AddCheck(check) if !check.name.is_empty() => Some(check.clone()),
            _ => None,
        }));
        let own =
            |key: &ForeignKey| table.foreign_keys.iter().any(|k| k.name.eq_ignore_ascii_case(&key.name));
        if let Some(twin) = added.foreign_keys.iter().find(|key| own(key)) {
            return Err(SqlError::fk_dup_name(&twin.name));
        }
        self.refuse_twins(&added, Some(table.id))?;
        let actions = self.with_columns_of_indexes(&table, actions)?;
        Ok(Ddl::Alter { table: TableName::of(&table), actions })
    }

    /// The columns that an index needs for its expressions and the table has not.
    fn columns_of_index(&self, table: &TableDef, index: &IndexSpec) -> SqlResult<Vec<ColumnDef>> {
        let mut columns: Vec<ColumnDef> = Vec::new();
        for (name, _) in &index.columns {
            let Some(expression) = name.strip_prefix(OF_INDEX) else { continue };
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
            let named = columns_of_expression(expression)?;
            if let Some(unknown) = named.iter().find(|name| table.column(name).is_none()) {
                return Err(SqlError::unknown_column(unknown, "functional index"));
            }
            if parsed.calls(|call| is_changing(&call.name, call.args.len())) {
                return Err(SqlError::functional_index_function_is_not_allowed(index_name));
            }
            let expression = match &parsed.kind {
                ExprKind::CastArray(..) if index.unique => {
                    return Err(SqlError::unsupported("a multi-valued index that is UNIQUE"));
                }
                // Members have no entries: whoever looks for one reads the rows. This depends on the same columns.
                ExprKind::CastArray(..) => named
                    .iter()
                    .fold("0".to_owned(), |all, name| format!("{all} OR {} IS NULL", quoted(name))),
                _ => expression.to_owned(),
            };
            let query = translate_on_row(&expression, &Arc::new(table.clone()), self.ctx)?;
            if query.calls || !query.tables.is_empty() {
                return Err(SqlError::functional_index_function_is_not_allowed(index_name));
            }
            let ty = query.columns.first().map_or(ColumnType::Null, |meta| meta.ty.clone());
            if ty.is_large() {
                return Err(SqlError::functional_index_on_lob());
            }
            let generated = Some(Generated { expression, stored: false });
            let column = ColumnDef::new(name.clone(), ty);
            columns.push(ColumnDef { generated, default: None, invisible: true, ..column });
        }
        Ok(columns)
    }

    /// Columns that only indexes have come and go with them.
    fn with_columns_of_indexes(
        &self,
        table: &TableDef,
        actions: Vec<AlterAction>,
    ) -> SqlResult<Vec<AlterAction>> {
        let adds = |action: &AlterAction| matches!(action, AlterAction::AddIndex(index) if index.primary);
        if drops_index(&actions, "PRIMARY") && !actions.iter().any(adds) {
            self.may_lack_primary_key()?;
        }
        let mut all = Vec::with_capacity(actions.len());
        for action in actions {
            let mut gone = Vec::new();
            match &action {
                AlterAction::AddIndex(index) => {
                    for column in self.columns_of_index(table, index)? {
                        // Another index may need it too.
                        let is_it = |action: &AlterAction| matches!(action, AlterAction::AddColumn(other, _) if other.name == column.name);
                        if !all.iter().any(is_it) {
                            all.push(AlterAction::AddColumn(column, Position::Default));
                        }
                    }
                }
                AlterAction::DropIndex { name, .. } => {
                    let others =
                        || table.indexes.iter().filter(|other| !other.name.eq_ignore_ascii_case(name));
                    for ordinal in table.index(name).map(|index| index.columns.clone()).unwrap_or_default() {
                        let column = &table.columns[ordinal];
                        if column.of_index().is_some()
                            && !others().any(|other| other.columns.contains(&ordinal))
                        {
                            gone.push(AlterAction::DropColumn { name: column.name.clone() });
                        }
                    }
                }
                _ => {}
            }
            all.push(action);
            all.extend(gone);
        }
        Ok(all)
    }
}

/// CONVERT TO CHARACTER SET: its texts get another collation, and a type that still has room for them.
fn converted_to(
    table: &TableDef,
    spec: &CollationSpec,
    actions: &mut Vec<AlterAction>,
) -> SqlResult<Collation> {
    let chosen = spec.resolve_or(table.collation)?;
    for mut column in table.columns.iter().filter(|column| column.of_index().is_none()).cloned() {
        let Some(before) = column.ty.collation() else { continue };
        if let ColumnType::Text { kind, .. } = &mut column.ty
            && chosen.character_bytes() > before.character_bytes()
        {
            *kind = match kind {
                LobKind::Tiny => LobKind::Normal,
                LobKind::Normal => LobKind::Medium,
                LobKind::Medium | LobKind::Long => LobKind::Long,
            };
        }
        column.ty = with_collation(column.ty, chosen);
        let old_name = column.name.clone();
        actions.push(AlterAction::ModifyColumn { old_name, column, position: Position::Default });
    }
    actions.push(AlterAction::Collation(chosen));
    Ok(chosen)
}

fn add_column(table: &mut TableDef, column: ColumnDef) -> SqlResult<()> {
    if table.column(&column.name).is_some() {
        return Err(SqlError::duplicate_column(&column.name));
    }
    table.columns.push(column);
    Ok(())
}

/// A foreign key and the index that comes with it, which has the key's name if that was given one. `others`: the foreign keys
/// that the table has already.
fn foreign_key(spec: ForeignSpec, table: &TableDef, others: &[ForeignKey]) -> (ForeignKey, IndexSpec) {
    let prefix = format!("{}_ibfk_", table.name);
    let numbers = others.iter().filter_map(|key| key.name.strip_prefix(&prefix)?.parse::<usize>().ok());
    let number = numbers.max().unwrap_or(0) + 1;
    let mut key = ForeignKey { name: spec.name.unwrap_or_else(|| format!("{prefix}{number}")), ..spec.key };
    if key.parent_database.is_empty() {
        key.parent_database.clone_from(&table.database);
    }
    let name = if key.name.starts_with(&prefix) { spec.index_name } else { Some(key.name.clone()) };
    let columns = key.columns.iter().map(|column| (column.clone(), None)).collect();
    (key, IndexSpec { name, columns, generated: true, ..IndexSpec::default() })
}

/// 1674: each row would get a value that nobody can tell again.
fn refuse_changing_default(column: &ColumnDef) -> SqlResult<()> {
    let Some(Default::Expression(expression)) = &column.default else { return Ok(()) };
    let changing = ["rand", "random_bytes", "sysdate", "uuid", "uuid_short"];
    match parse_expression_text(expression)?.calls(|call| changing.contains(&&*call.name)) {
        true => Err(SqlError::binlog_unsafe_system_function()),
        false => Ok(()),
    }
}

/// 3106: a column that is computed when it is read stays one, and no other becomes one.
fn keeps_kind(old: &ColumnDef, new: &ColumnDef) -> SqlResult<()> {
    let is_virtual = |column: &ColumnDef| column.generated.as_ref().is_some_and(|by| !by.stored);
    match is_virtual(old) == is_virtual(new) {
        true => Ok(()),
        false => Err(SqlError::unsupported_action_on_generated_column()),
    }
}

fn drops_index(actions: &[AlterAction], index: &str) -> bool {
    let drops = |action: &AlterAction| matches!(action, AlterAction::DropIndex { name, .. } if name.eq_ignore_ascii_case(index));
    actions.iter().any(drops)
}

/// Refuses columns that get too long for the indexes that they stay in.
fn check_changed_keys(table: &TableDef, actions: &[AlterAction]) -> SqlResult<()> {
    for action in actions {
        let AlterAction::ModifyColumn { old_name, column, .. } = action else { continue };
        let stays = |index: &&IndexDef| !index.fulltext && !drops_index(actions, &index.name);
        for index in table.indexes.iter().filter(stays) {
            let is = |ordinal: &usize| table.columns[*ordinal].name.eq_ignore_ascii_case(old_name);
            if let Some(part) = index.columns.iter().position(is) {
                // A short column is in its keys as a whole.
                let prefix = index.prefixes.get(part).copied().flatten();
                check_key_part(column, prefix.filter(|_| column.ty.is_large()))?;
            }
        }
    }
    Ok(())
}

/// Refuses a primary key with columns that the statement says are NULL.
fn check_primary_key(table: &TableDef, actions: &[AlterAction], nulls: &[String]) -> SqlResult<()> {
    let kept = table.primary().filter(|_| !drops_index(actions, "PRIMARY"));
    let mut names = kept.into_iter().flat_map(|index| &index.columns).map(|at| &table.columns[*at].name);
    let adds =
        |action: &AlterAction| matches!(action, AlterAction::AddIndex(index) if has_null(index, nulls));
    match names.any(|name| is_among(name, nulls)) || actions.iter().any(adds) {
        true => Err(SqlError::primary_cant_have_null()),
        false => Ok(()),
    }
}

/// Whether it is a primary key with one of these columns.
fn has_null(index: &IndexSpec, nulls: &[String]) -> bool {
    index.primary && index.columns.iter().any(|(name, _)| is_among(name, nulls))
}

pub(super) fn is_among(name: &str, names: &[impl AsRef<str>]) -> bool {
    names.iter().any(|other| other.as_ref().eq_ignore_ascii_case(name))
}

/// The indexes that a column's own attributes make.
fn column_indexes(spec: &ColumnSpec) -> impl Iterator<Item = IndexSpec> {
    let index =
        IndexSpec { columns: vec![(spec.column.name.clone(), None)], unique: true, ..IndexSpec::default() };
    let primary = IndexSpec { name: Some("PRIMARY".to_owned()), primary: true, ..index.clone() };
    spec.primary.then_some(primary).into_iter().chain(spec.unique.then_some(index))
}

/// The same and its checks, as parts of ALTER TABLE.
fn column_constraints(spec: &ColumnSpec) -> impl Iterator<Item = AlterAction> {
    let checks = spec.checks.iter().cloned().map(AlterAction::AddCheck);
    column_indexes(spec).map(AlterAction::AddIndex).chain(checks)
}

/// Gives indexes their names and places: the primary key first, then unique ones, then the others, FULLTEXT last.
fn set_indexes(table: &mut TableDef, specs: &[IndexSpec]) -> SqlResult<()> {
    for spec in needed_indexes(table, specs.iter().collect()) {
        let index = make_index(table, spec)?;
        for &ordinal in index.columns.iter().filter(|_| index.primary) {
            let column = &mut table.columns[ordinal];
            column.nullable = false;
            column.default = column.default.take().filter(|default| *default != Default::Null);
        }
        table.indexes.push(index);
    }
    table.indexes.sort_by_key(|index| (!index.primary, !index.unique, index.fulltext));
    Ok(())
}
