//! Parsing of CREATE and DROP statements, and of column, index and table option definitions.

use node_sql_types::accounts::AccountName;
use node_sql_types::collation::{Collation, charset_default_collation};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::lower_hex;
use node_sql_types::schema::programs::{
    ParameterMode, Routine, RoutineCharacteristics, RoutineParameter, Trigger, TriggerEvent, ViewAlgorithm,
    ViewCheckOption,
};
use node_sql_types::schema::{
    CheckConstraint, ColumnDef, ColumnDefault, FUNCTIONAL_COLUMN_PREFIX, ForeignKey, GeneratedColumn,
    TableName,
};
use node_sql_types::spatial_reference::SpatialReferenceSystem;
use node_sql_types::types::{ColumnType, IntKind, format_double};

use super::Parser;
use super::replica_text::{Rewrite, SAFE_FUNCTION};
use crate::ast::{
    AlterAction, CollationSpec, ColumnSpec, CreateTable, CreateView, DdlCommand, ForeignKeySpec, IndexSpec,
    InsertKind, Statement, TableElement, TableOptions, ViewOrProgramOptions, WrittenDefault,
};
use crate::column_types::with_collation;
use crate::identifiers::check_database_name;
use crate::lexer::TokenKind;
use crate::print::print_definition_expr;

/// The names of the current time in DEFAULT and ON UPDATE clauses.
const CURRENT_TIMESTAMP_SYNONYMS: &[&str] = &["CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP"];
/// The table options that are stored only for display, in MySQL's order. The flag is true if a value of 0
/// means unset.
const OPTIONS: &[(&str, bool)] = &[
    ("MIN_ROWS", true),
    ("MAX_ROWS", true),
    ("AVG_ROW_LENGTH", true),
    ("PACK_KEYS", false),
    ("STATS_PERSISTENT", false),
    ("STATS_AUTO_RECALC", false),
    ("STATS_SAMPLE_PAGES", true),
    ("CHECKSUM", true),
    ("DELAY_KEY_WRITE", true),
    ("ROW_FORMAT", false),
    ("KEY_BLOCK_SIZE", true),
    ("COMPRESSION", false),
];
/// The options that make InnoDB refuse some tables or rows, each with the setting that Borealis behaves like.
pub(super) const ROW_STORAGE_OPTIONS: &[(&str, &str)] = &[
    ("ROW_FORMAT", "ROW_FORMAT=DYNAMIC"),
    ("KEY_BLOCK_SIZE", "KEY_BLOCK_SIZE=0"),
    ("COMPRESSION", "COMPRESSION='None'"),
];
/// The visibility keywords of a column or index; true means invisible.
pub(super) const VISIBILITY: &[(&str, bool)] = &[("VISIBLE", false), ("INVISIBLE", true)];
/// The values of SQL SECURITY; true means that the invoker's privileges apply.
const SQL_SECURITY: &[(&str, bool)] = &[("DEFINER", false), ("INVOKER", true)];
const ROW_FORMATS: &[&str] = &["DEFAULT", "DYNAMIC", "FIXED", "COMPRESSED", "REDUNDANT", "COMPACT"];

/// Returns the position of a table option in the output of SHOW CREATE TABLE.
pub fn table_option_order(name: &str) -> Option<usize> {
    OPTIONS.iter().position(|(other, _)| *other == name)
}

/// Table options that are accepted and discarded, because they do not apply to this engine.
const IGNORED_TABLE_OPTIONS: &[&str] = &[
    "TABLESPACE",
    "INSERT_METHOD",
    "CONNECTION",
    "PASSWORD",
    "AUTOEXTEND_SIZE",
    "ENGINE_ATTRIBUTE",
    "SECONDARY_ENGINE_ATTRIBUTE",
];

impl Parser<'_> {
    pub(crate) fn parse_create(&mut self) -> SqlResult<Statement> {
        if self.skip_any_keyword(&["DATABASE", "SCHEMA"]).is_some() {
            let if_not_exists = self.skip_word("IF NOT EXISTS");
            let name = self.parse_folded_identifier()?;
            if let Some(template) = self.parse_if_keyword("FROM TEMPLATE", Self::parse_folded_identifier)? {
                return Ok(Statement::CopyDatabase { name, template, if_not_exists });
            }
            let collation = self.parse_database_options()?;
            return Ok(Statement::CreateDatabase { name, if_not_exists, collation });
        }
        if self.is_any_keyword(&["UNIQUE", "INDEX", "FULLTEXT", "SPATIAL"]) {
            return self.parse_create_index();
        }
        if let Some(kind) = self.skip_any_keyword(&["USER", "ROLE"]) {
            return self.parse_create_accounts(kind == "ROLE");
        }
        if self.skip_word("TEMPORARY") {
            return self.parse_create_table(true);
        }
        let replace = self.skip_word("OR REPLACE");
        let options = self.parse_program_options()?;
        if self.skip_word("VIEW") {
            return self.parse_create_view(replace, options);
        }
        self.reject_if(replace)?;
        if let Some(word) = self.skip_any_keyword(&["FUNCTION", "PROCEDURE"]) {
            return self.parse_create_routine(word == "FUNCTION", options.definer);
        }
        if self.skip_word("TRIGGER") {
            return self.parse_create_trigger(options.definer);
        }
        if self.skip_word("EVENT") {
            return self.parse_event(true, options.definer);
        }
        self.parse_create_table(false)
    }

    pub(super) fn parse_database_options(&mut self) -> SqlResult<CollationSpec> {
        let options = self.parse_table_options()?.unwrap_or_default();
        if options != (TableOptions { collation: options.collation.clone(), ..TableOptions::default() }) {
            self.rewrite_from(self.at, Rewrite::Refuse("table options for a database"));
        }
        Ok(options.collation)
    }

    fn parse_create_table(&mut self, temporary: bool) -> SqlResult<Statement> {
        self.expect_word("TABLE")?;
        let if_not_exists = self.skip_word("IF NOT EXISTS");
        let name = self.parse_qualified_name()?;
        let like = match self.is_op("(") && self.is_word_at(1, "LIKE") {
            true => Some(self.in_parens(|p| p.skip_token().parse_qualified_name())?),
            false => self.parse_if_keyword("LIKE", Self::parse_qualified_name)?,
        };
        if let Some(like) = like {
            return Ok(Statement::CreateTableLike { name, like, if_not_exists, temporary });
        }
        let items = if self.at_query() {
            Vec::new()
        } else {
            self.parse_optional_paren_list(Self::parse_table_element)?
        };
        let options = self.parse_table_options()?.unwrap_or_default();
        let partitioning = self.parse_partitioning()?;
        let duplicates =
            self.skip_one_of(&[("IGNORE", InsertKind::Ignore), ("REPLACE", InsertKind::Replace)]);
        self.skip_word("AS");
        let select = if self.at_end() { None } else { Some(self.parse_query()?) };
        let select = select.map(|query| (duplicates.unwrap_or(InsertKind::Insert), query));
        let create = CreateTable { name, if_not_exists, temporary, items, options, partitioning, select };
        Ok(Statement::CreateTable(Box::new(create)))
    }

    /// Parses `ALGORITHM = …`, `DEFINER = user@host` and `SQL SECURITY …`.
    pub(super) fn parse_program_options(&mut self) -> SqlResult<ViewOrProgramOptions> {
        let mut options = ViewOrProgramOptions::default();
        if self.skip_word("ALGORITHM") {
            self.expect_op("=")?;
            let all = [ViewAlgorithm::Undefined, ViewAlgorithm::Merge, ViewAlgorithm::Temptable];
            let algorithm = all.into_iter().find(|one| self.skip_word(one.name()));
            options.algorithm = Some(algorithm.ok_or_else(|| self.unexpected())?);
        }
        if self.skip_word("DEFINER") {
            self.expect_op("=")?;
            options.definer =
                Some(self.parse_account_name()?).filter(|account| *account != AccountName::default());
        }
        options.invoker = self.parse_if_keyword("SQL SECURITY", |p| p.expect_one_of(SQL_SECURITY))?;
        Ok(options)
    }

    /// Parses the rest of CREATE VIEW or ALTER VIEW.
    pub(super) fn parse_create_view(
        &mut self,
        replace: bool,
        options: ViewOrProgramOptions,
    ) -> SqlResult<Statement> {
        let name = self.parse_qualified_name()?;
        let columns = self.parse_optional_paren_list(Self::parse_identifier)?;
        self.expect_word("AS")?;
        let start = self.start();
        let query = self.parse_query()?;
        let text = self.text[start..self.end()].to_owned();
        let check = self.parse_if_keyword("WITH", |p| {
            let local = p.skip_any_keyword(&["CASCADED", "LOCAL"]) == Some("LOCAL");
            p.expect_word("CHECK OPTION")?;
            Ok(if local { ViewCheckOption::Local } else { ViewCheckOption::Cascaded })
        })?;
        let create = CreateView { name, replace, columns, query, text, options, check };
        Ok(Statement::CreateView(Box::new(create)))
    }

    fn parse_create_routine(&mut self, function: bool, definer: Option<AccountName>) -> SqlResult<Statement> {
        let if_not_exists = self.skip_word("IF NOT EXISTS");
        let (database, name) = self.parse_program_name()?.into_parts();
        let start = self.start();
        let mut collations = Vec::new();
        let mut parse_type = |p: &mut Self| {
            p.parse_program_type().map(|(ty, collation)| {
                collations.push(collation);
                ty
            })
        };
        let parameter = |p: &mut Self| {
            // Function parameters have no IN, OUT or INOUT mode.
            let modes: &[_] =
                &[("INOUT", ParameterMode::InOut), ("IN", ParameterMode::In), ("OUT", ParameterMode::Out)];
            let mode = p.skip_one_of(if function { &[] } else { modes }).unwrap_or(ParameterMode::In);
            Ok(RoutineParameter { name: p.parse_identifier()?, mode, ty: parse_type(p)? })
        };
        let parameters = self.parse_paren_list_or_empty(parameter)?;
        let written = Some(self.text[start + 1..self.end() - 1].to_owned());
        let returns = if function { Some(self.parse_after_keyword("RETURNS", parse_type)?) } else { None };
        let characteristics = self.parse_characteristics()?;
        if function && characteristics.deterministic != Some(true) {
            self.declare_function_safe(&characteristics);
        }
        let (characteristics, body) = (characteristics.to_string(), self.take_remaining_text());
        let routine = Routine { database, name, parameters, returns, body, ..Routine::default() };
        let routine = Box::new(Routine { characteristics, parameters_sql: written, ..routine });
        Ok(Statement::CreateRoutine { routine, collations, if_not_exists, definer })
    }

    /// A replica stops with error 1418 at a function that may change data. It never calls the function for a
    /// logged change, because the log has the rows.
    pub(super) fn declare_function_safe(&mut self, characteristics: &RoutineCharacteristics) {
        if !matches!(characteristics.data, Some("NO SQL" | "READS SQL DATA")) {
            self.rewrite_from(self.at, Rewrite::Override(SAFE_FUNCTION));
        }
    }

    /// Parses a routine's characteristics, in any order.
    pub(crate) fn parse_characteristics(&mut self) -> SqlResult<RoutineCharacteristics> {
        const DATA: &[&str] = &["CONTAINS SQL", "NO SQL", "READS SQL DATA", "MODIFIES SQL DATA"];
        let mut all = RoutineCharacteristics::default();
        loop {
            if self.skip_word("COMMENT") {
                all.comment = Some(self.parse_comment()?);
            } else if let Some(data) = self.skip_any_keyword(DATA) {
                all.data = Some(data);
            } else if self.skip_word("SQL SECURITY") {
                all.invoker = Some(self.expect_one_of(SQL_SECURITY)?);
            } else if let Some(is) =
                self.skip_one_of(&[("NOT DETERMINISTIC", false), ("DETERMINISTIC", true)])
            {
                all.deterministic = Some(is);
            } else if !self.skip_word("LANGUAGE SQL") {
                return Ok(all);
            }
        }
    }

    /// Parses a type with its character set and collation.
    pub(crate) fn parse_type_with_collation(&mut self) -> SqlResult<ColumnType> {
        let (ty, collation) = self.parse_column_type()?;
        Ok(with_collation(ty, collation.resolve_or(Collation::default())?))
    }

    /// Parses the type of a stored program's variable, parameter or return value.
    pub(crate) fn parse_program_type(&mut self) -> SqlResult<(ColumnType, CollationSpec)> {
        let (ty, collation) = self.parse_column_type()?;
        if collation.collation.is_some() && collation.charset.is_none() {
            return Err(SqlError::unsupported(
                "COLLATE with no CHARACTER SET in SP parameters, RETURNS, DECLARE",
            ));
        }
        Ok((with_collation(ty, collation.resolve_or(Collation::default())?), collation))
    }

    /// Consumes the rest of the statement and returns its text. A program body is parsed later, when its
    /// variables are known.
    pub(super) fn take_remaining_text(&mut self) -> String {
        let start = self.start();
        self.skip_to_end_of_input();
        self.text[start..self.end().max(start)].trim_end_matches([';', ' ', '\n', '\r', '\t']).to_owned()
    }

    fn parse_create_trigger(&mut self, definer: Option<AccountName>) -> SqlResult<Statement> {
        let if_not_exists = self.skip_word("IF NOT EXISTS");
        let name = self.parse_program_name()?;
        let before = self.expect_one_of(&[("BEFORE", true), ("AFTER", false)])?;
        let events = [
            ("INSERT", TriggerEvent::Insert),
            ("UPDATE", TriggerEvent::Update),
            ("DELETE", TriggerEvent::Delete),
        ];
        let event = self.expect_one_of(&events)?;
        let table = self.parse_after_keyword("ON", Self::parse_qualified_name)?;
        self.expect_word("FOR EACH ROW")?;
        let ordering = self.skip_one_of(&[("FOLLOWS", true), ("PRECEDES", false)]);
        let ordering =
            ordering.map(|follows| self.parse_identifier().map(|other| (follows, other))).transpose()?;
        let trigger =
            Box::new(Trigger { before, event, body: self.take_remaining_text(), ..Trigger::default() });
        Ok(Statement::CreateTrigger { name, table, trigger, ordering, if_not_exists, definer })
    }

    fn parse_create_index(&mut self) -> SqlResult<Statement> {
        let kind = self.skip_any_keyword(&["UNIQUE", "FULLTEXT", "SPATIAL"]);
        let (unique, fulltext) = (kind == Some("UNIQUE"), kind == Some("FULLTEXT"));
        let name = Some(self.parse_after_keyword("INDEX", Self::parse_identifier)?);
        let btree = self.parse_index_type()?;
        let table = self.parse_after_keyword("ON", Self::parse_qualified_name)?;
        let spatial = kind == Some("SPATIAL");
        let mut index = IndexSpec { name, unique, spatial, ..self.parse_index_definition(fulltext)? };
        index.btree |= btree;
        self.parse_index_change(table, AlterAction::AddIndex(index))
    }

    /// Parses `[USING …] (column, …) [options]` into a non-unique index.
    fn parse_index_definition(&mut self, fulltext: bool) -> SqlResult<IndexSpec> {
        let btree = self.parse_index_type()?;
        let (columns, descending): (Vec<_>, Vec<bool>) =
            self.parse_paren_list(Self::parse_key_part)?.into_iter().unzip();
        let ordered = !fulltext && descending.contains(&true);
        let descending = if ordered { descending } else { Vec::new() };
        // A FULLTEXT index ignores prefix lengths.
        let columns =
            columns.into_iter().map(|(name, prefix)| (name, prefix.filter(|_| !fulltext))).collect();
        let mut index = IndexSpec { columns, descending, fulltext, btree, ..IndexSpec::default() };
        loop {
            let first = self.at;
            if self.skip_word("COMMENT") {
                index.comment = self.parse_comment()?;
            } else if self.is_word("USING") {
                index.btree = self.parse_index_type()?;
            } else if fulltext && self.skip_word("WITH PARSER") {
                let parser = self.parse_identifier()?;
                index.ngram = parser.eq_ignore_ascii_case("ngram");
                if !index.ngram {
                    return Err(SqlError::function_not_defined(&parser));
                }
            } else if self.skip_option_name("KEY_BLOCK_SIZE") {
                self.parse_unsigned()?;
                self.rewrite_from(first, Rewrite::REMOVE);
            } else if let Some(invisible) = self.skip_one_of(VISIBILITY) {
                index.invisible = invisible;
            } else {
                return Ok(index);
            }
        }
    }

    /// Parses an index column or expression. Returns its name, its prefix length and whether it is DESC.
    fn parse_key_part(&mut self) -> SqlResult<((String, Option<u32>), bool)> {
        if self.is_op("(") {
            let name = format!("{FUNCTIONAL_COLUMN_PREFIX}{}", self.parse_expression_source()?);
            return Ok(((name, None), self.parse_sort_direction()));
        }
        let name = self.parse_identifier()?;
        let prefix = self.parse_optional_length()?.and_then(|length| u32::try_from(length).ok());
        if prefix == Some(0) {
            return Err(SqlError::key_part_0(&name));
        }
        Ok(((name, prefix), self.parse_sort_direction()))
    }

    /// Parses an optional USING clause, and returns whether it specifies BTREE.
    fn parse_index_type(&mut self) -> SqlResult<bool> {
        let first = self.at;
        let Some(name) = self.parse_if_keyword("USING", Self::parse_identifier)? else { return Ok(false) };
        let is_btree = name.eq_ignore_ascii_case("BTREE");
        if !is_btree {
            self.rewrite_from(first, Rewrite::REMOVE);
        }
        Ok(is_btree)
    }

    /// Consumes an option's `NAME [=]` if it is next, so that the option's value is the next token.
    pub(super) fn skip_option_name(&mut self, name: &str) -> bool {
        let found = self.skip_word(name);
        if found {
            self.skip_op("=");
        }
        found
    }

    /// Consumes and discards `NAME [=] value`. Returns false if none of the names is next.
    pub(crate) fn skip_ignored_option(&mut self, names: &[&'static str]) -> bool {
        let found = names.iter().any(|name| self.skip_option_name(name));
        if found {
            self.advance();
        }
        found
    }

    pub(super) fn parse_table_element(&mut self) -> SqlResult<TableElement> {
        let named =
            self.skip_word("CONSTRAINT") && !self.is_any_keyword(&["PRIMARY", "UNIQUE", "FOREIGN", "CHECK"]);
        let constraint = if named { Some(self.parse_identifier()?) } else { None };
        if self.skip_word("PRIMARY KEY") {
            // A primary key is always named PRIMARY, so any other name is ignored.
            self.parse_index_name()?;
            let (name, index) = (Some("PRIMARY".to_owned()), self.parse_index_definition(false)?);
            return Ok(TableElement::Index(IndexSpec { name, unique: true, primary: true, ..index }));
        }
        if self.skip_word("FOREIGN KEY") {
            self.facts.declares_foreign_key = true;
            let index_name = if self.is_op("(") { None } else { Some(self.parse_identifier()?) };
            let columns = self.parse_paren_list(Self::parse_identifier)?;
            let key = self.parse_references(columns)?;
            return Ok(TableElement::Foreign(ForeignKeySpec { name: constraint, index_name, key }));
        }
        if self.is_word("CHECK") {
            return Ok(TableElement::Check(self.parse_check_constraint(constraint)?));
        }
        let unique = self.skip_word("UNIQUE");
        let fulltext = !unique && self.skip_word("FULLTEXT");
        let spatial = !unique && self.skip_word("SPATIAL");
        let key = self.skip_any_keyword(&["KEY", "INDEX"]).is_some();
        if unique || fulltext || spatial || key {
            let name = self.parse_index_name()?.or(constraint);
            return Ok(TableElement::Index(IndexSpec {
                name,
                unique,
                spatial,
                ..self.parse_index_definition(fulltext)?
            }));
        }
        Ok(TableElement::Column(Box::new(self.parse_new_column()?)))
    }

    fn parse_index_name(&mut self) -> SqlResult<Option<String>> {
        if self.is_op("(") || self.is_word("USING") { Ok(None) } else { self.parse_identifier().map(Some) }
    }

    /// Parses the definition of a new column. As in MySQL, an inline REFERENCES clause is accepted but has no
    /// effect.
    pub(super) fn parse_new_column(&mut self) -> SqlResult<ColumnSpec> {
        let spec = self.parse_column_spec()?;
        if self.is_word("REFERENCES") {
            self.parse_references(Vec::new())?;
        }
        Ok(spec)
    }

    /// Parses `CHECK (…) [[NOT] ENFORCED]`. An unnamed constraint is named later, when the table is known.
    fn parse_check_constraint(&mut self, name: Option<String>) -> SqlResult<CheckConstraint> {
        let expression = self.parse_after_keyword("CHECK", Self::parse_expression_source)?;
        let enforced = !self.skip_word("NOT ENFORCED");
        self.skip_word("ENFORCED");
        Ok(CheckConstraint { name: name.unwrap_or_default(), expression, enforced })
    }

    /// Parses a parenthesized expression and returns its text, rewritten if necessary so that its meaning
    /// does not depend on `sql_mode`.
    fn parse_expression_source(&mut self) -> SqlResult<String> {
        self.in_parens(|p| {
            let start = p.start();
            let printed = print_definition_expr(&p.parse_expr()?).filter(|_| p.mode.affects_syntax());
            Ok(printed.unwrap_or_else(|| p.text[start..p.end()].to_owned()))
        })
    }

    fn parse_references(&mut self, columns: Vec<String>) -> SqlResult<ForeignKey> {
        let (parent_database, parent_table) =
            self.parse_after_keyword("REFERENCES", Self::parse_qualified_name)?.into_parts();
        let parent_columns =
            self.parse_optional_paren_list(|p| p.parse_key_part().map(|((name, _), _)| name))?;
        self.skip_and_rewrite_option(&["MATCH"], Rewrite::REMOVE);
        let (mut on_delete, mut on_update) = (None, None);
        while self.skip_word("ON") {
            let action = if self.is_word("DELETE") { &mut on_delete } else { &mut on_update };
            self.reject_if(action.is_some())?;
            self.expect_any_keyword(&["DELETE", "UPDATE"])?;
            *action = Some(self.expect_any_keyword(&[
                "SET NULL",
                "SET DEFAULT",
                "NO ACTION",
                "RESTRICT",
                "CASCADE",
            ])?);
        }
        let [on_delete, on_update] = [on_delete, on_update].map(|it| it.unwrap_or("NO ACTION").to_owned());
        let name = String::new();
        Ok(ForeignKey { name, columns, parent_database, parent_table, parent_columns, on_delete, on_update })
    }

    pub(super) fn parse_column_spec(&mut self) -> SqlResult<ColumnSpec> {
        let name = self.parse_identifier()?;
        let serial = self.is_word("SERIAL");
        self.current_column.clone_from(&name);
        let has_width_1 =
            self.is_op_at(1, "(") && matches!(self.peek_ahead(2), TokenKind::Int(width) if width == "1");
        let (ty, collation) = self.parse_column_type()?;
        let is_unsigned_tinyint = ty == ColumnType::Int { kind: IntKind::Tiny, unsigned: true, width: None };
        let display_width = (has_width_1 && is_unsigned_tinyint).then_some(1);
        let column =
            ColumnDef { default: None, auto_increment: serial, display_width, ..ColumnDef::new(name, ty) };
        let mut spec = ColumnSpec {
            column,
            collation,
            primary: false,
            unique: serial,
            explicit_null: false,
            has_null_attribute: false,
            checks: Vec::new(),
            written_default: None,
        };
        while self.parse_column_attribute(&mut spec)? {}
        self.current_column.clear();
        spec.column.nullable &= !serial && !spec.primary;
        Ok(spec)
    }

    fn parse_column_attribute(&mut self, spec: &mut ColumnSpec) -> SqlResult<bool> {
        // A generated column cannot have DEFAULT, ON UPDATE or AUTO_INCREMENT.
        let is_plain_column = spec.column.generated.is_none();
        let others = ["DEFAULT", "ON", "AUTO_INCREMENT"];
        if let Some(word) = others.iter().find(|word| !is_plain_column && self.is_word(word)) {
            return Err(generated_column_usage_error(if *word == "ON" { "ON UPDATE" } else { word }));
        }
        if self.skip_word("NOT NULL") {
            spec.column.nullable = false;
        } else if self.skip_word("NULL") {
            spec.column.nullable = true;
            (spec.explicit_null, spec.has_null_attribute) = (true, true);
        } else if self.skip_word("DEFAULT") {
            let written = self.parse_typed_default(&spec.column)?;
            let default = spec.written_default.insert(written).clone().for_type(&spec.column.ty);
            spec.explicit_null |= default == ColumnDefault::Null;
            spec.column.default = Some(default);
        } else if self.skip_word("ON UPDATE") {
            if !is_timestamp_with_precision(&spec.column.ty, self.parse_current_timestamp()?) {
                return Err(SqlError::invalid_on_update(&spec.column.name));
            }
            spec.column.on_update_now = true;
        } else if self.skip_word("AUTO_INCREMENT") {
            spec.column.auto_increment = true;
        } else if is_plain_column && self.skip_word("SERIAL DEFAULT VALUE") {
            spec.column.auto_increment = true;
            spec.column.nullable = false;
            spec.unique = true;
        } else if self.skip_word("PRIMARY KEY") || self.skip_word("KEY") {
            spec.primary = true;
        } else if self.skip_word("UNIQUE") {
            self.skip_word("KEY");
            spec.unique = true;
        } else if self.skip_word("COMMENT") {
            spec.column.comment = self.parse_comment()?;
        } else if self.skip_word("SRID") {
            let number = self.parse_unsigned()?;
            let ColumnType::Geometry { srid, .. } = &mut spec.column.ty else {
                return Err(SqlError::wrong_usage("SRID", "non-geometry column"));
            };
            *srid = Some(SpatialReferenceSystem::from_srid(u32::try_from(number).unwrap_or(u32::MAX))?.srid);
        } else if spec.column.default.is_none()
            && (self.skip_word("GENERATED ALWAYS AS") || self.skip_word("AS"))
        {
            if spec.column.auto_increment {
                return Err(generated_column_usage_error(if spec.unique {
                    "SERIAL"
                } else {
                    "AUTO_INCREMENT"
                }));
            }
            let expression = self.parse_expression_source()?;
            let stored = self.skip_any_keyword(&["VIRTUAL", "STORED"]) == Some("STORED");
            spec.column.generated = Some(GeneratedColumn { expression, stored });
        } else if self.is_any_keyword(&["CHECK", "CONSTRAINT"]) {
            let named = self.skip_word("CONSTRAINT") && !self.is_word("CHECK");
            let name = if named { Some(self.parse_identifier()?) } else { None };
            spec.checks.push(self.parse_check_constraint(name)?);
        } else if let Some(invisible) = self.skip_one_of(VISIBILITY) {
            spec.column.invisible = invisible;
        } else {
            let settings = ["COLUMN_FORMAT", "STORAGE", "ENGINE_ATTRIBUTE", "SECONDARY_ENGINE_ATTRIBUTE"];
            return Ok(self.parse_charset_or_collate(&mut spec.collation)?
                || self.skip_and_rewrite_option(&settings, Rewrite::REMOVE));
        }
        Ok(true)
    }

    /// Parses CURRENT_TIMESTAMP or a synonym, and returns its fractional seconds precision.
    fn parse_current_timestamp(&mut self) -> SqlResult<u64> {
        // Without parentheses, NOW is an ordinary identifier.
        self.reject_if(self.is_word("NOW") && !self.is_op_at(1, "("))?;
        self.expect_any_keyword(CURRENT_TIMESTAMP_SYNONYMS)?;
        if !self.is_op("(") {
            return Ok(0);
        }
        self.in_parens(|p| if p.is_op(")") { Ok(0) } else { p.parse_unsigned() })
    }

    /// Parses a DEFAULT value, and rejects the forms that the column's type does not allow.
    fn parse_typed_default(&mut self, column: &ColumnDef) -> SqlResult<WrittenDefault> {
        let invalid = || Err(SqlError::invalid_default(&column.name));
        let is_temporal_literal = self.is_any_keyword(&["DATE", "TIME", "TIMESTAMP"])
            && matches!(self.peek_ahead(1), TokenKind::Str(_));
        match self.peek() {
            token if self.is_any_keyword(CURRENT_TIMESTAMP_SYNONYMS) => {
                let fits = is_timestamp_with_precision(&column.ty, self.parse_current_timestamp()?);
                let value = ColumnDefault::CurrentTimestamp;
                if fits {
                    Ok(WrittenDefault { value, token: token.clone(), introducer: None })
                } else {
                    invalid()
                }
            }
            _ if is_temporal_literal => invalid(),
            // An ENUM or SET default must be a member's name, not its index.
            TokenKind::Int(_) if matches!(column.ty, ColumnType::Enum { .. } | ColumnType::Set { .. }) => {
                invalid()
            }
            _ => self.parse_written_default(),
        }
    }

    pub(super) fn parse_written_default(&mut self) -> SqlResult<WrittenDefault> {
        let introducer = match self.peek() {
            TokenKind::Introducer(charset) => Some(charset.clone()),
            _ => None,
        };
        let token = self.peek_ahead(introducer.is_some().into()).clone();
        Ok(WrittenDefault { token, introducer, value: self.parse_default_value()? })
    }

    fn parse_default_value(&mut self) -> SqlResult<ColumnDefault> {
        if self.is_op("(") {
            return Ok(ColumnDefault::Expression(format!("({})", self.parse_expression_source()?)));
        }
        let sign = if ["-", "+"].into_iter().find(|sign| self.skip_op(sign)) == Some("-") { "-" } else { "" };
        let value = match self.peek() {
            // Normalize a numeric default as if it were converted to a string: no extra leading zeros, and no
            // negative zero.
            TokenKind::Int(digits) | TokenKind::Decimal(digits) => {
                let digits = digits.trim_start_matches('0');
                let leading_zero = if digits.starts_with(|c: char| c.is_ascii_digit()) { "" } else { "0" };
                let sign = if digits.contains(|c| matches!(c, '1'..='9')) { sign } else { "" };
                format!("{sign}{leading_zero}{digits}")
            }
            TokenKind::Float(digits) => {
                format_double(format!("{sign}{digits}").parse().map_err(|_| self.unexpected())?)
            }
            TokenKind::Str(text) if sign.is_empty() => text.clone(),
            TokenKind::Bytes(bytes) if sign.is_empty() => match String::from_utf8(bytes.clone()) {
                Ok(text) => text,
                Err(_) => {
                    self.advance();
                    return Ok(ColumnDefault::Expression(format!("0x{}", lower_hex(bytes))));
                }
            },
            TokenKind::Word(_) if self.skip_word("NULL") => return Ok(ColumnDefault::Null),
            TokenKind::Word(_) if self.is_word("TRUE") => "1".to_owned(),
            TokenKind::Word(_) if self.is_word("FALSE") => "0".to_owned(),
            TokenKind::Introducer(_) => return self.skip_token().parse_default_value(),
            _ => return Err(self.unexpected()),
        };
        self.advance();
        Ok(ColumnDefault::Literal(value))
    }

    /// Returns whether a table option starts `ahead` tokens from here.
    pub(super) fn is_table_option_at(&self, ahead: usize) -> bool {
        let known = ["DEFAULT", "CHARSET", "CHARACTER", "COLLATE", "ENCRYPTION", "COMMENT", "ENGINE"];
        let mut all = OPTIONS
            .iter()
            .map(|(name, _)| name)
            .chain(IGNORED_TABLE_OPTIONS)
            .chain(&known)
            .chain(&["AUTO_INCREMENT"]);
        all.any(|word| self.is_word_at(ahead, word))
    }

    /// Parses table options such as `ENGINE=InnoDB DEFAULT CHARSET=utf8mb4`. Returns `None` if there are
    /// none.
    pub(super) fn parse_table_options(&mut self) -> SqlResult<Option<TableOptions>> {
        let (mut options, mut any) = (TableOptions::default(), false);
        loop {
            let first = self.at;
            let default = self.skip_word("DEFAULT");
            if self.skip_option_name("CHARSET") || self.skip_option_name("CHARACTER SET") {
                let charset = self.parse_charset_name()?;
                if let Some(other) = &options.collation.charset
                    && Collation::default_for_charset(other) != Collation::default_for_charset(&charset)
                {
                    let (one, other) = (
                        charset_default_collation(other)?.info(),
                        charset_default_collation(&charset)?.info(),
                    );
                    return Err(SqlError::conflicting_declarations(one.charset, other.charset));
                }
                options.collation.charset = Some(charset);
            } else if self.skip_option_name("COLLATE") {
                options.collation.collation = Some(self.parse_identifier_or_string()?);
            } else if self.skip_option_name("ENCRYPTION") {
                if !self.parse_string()?.eq_ignore_ascii_case("N") {
                    self.rewrite_from(first, Rewrite::Replace("ENCRYPTION='N'"));
                }
            } else if default {
                return Err(self.unexpected());
            } else if self.skip_option_name("COMMENT") {
                options.comment = Some(self.parse_comment()?);
            } else if self.skip_option_name("AUTO_INCREMENT") {
                options.auto_increment = Some(self.parse_unsigned()?);
            } else if self.skip_option_name("ENGINE") {
                if !options.engine.insert(self.parse_identifier_or_string()?).eq_ignore_ascii_case("InnoDB") {
                    self.rewrite_from(first, Rewrite::INNODB);
                }
            } else if let Some((name, zero)) = OPTIONS.iter().find(|(name, _)| self.skip_option_name(name)) {
                self.reject_if(self.at_end() || *name == "ROW_FORMAT" && !self.is_any_keyword(ROW_FORMATS))?;
                let value = self.capture_source(|p| Ok(p.advance()))?.to_owned();
                let value = if value.starts_with('\'') { value } else { value.to_ascii_uppercase() };
                // MySQL caps MIN_ROWS and MAX_ROWS at 2^32 - 1.
                let too_many = matches!(*name, "MIN_ROWS" | "MAX_ROWS")
                    && value.parse().is_ok_and(|rows: u64| rows > u64::from(u32::MAX));
                let value = if too_many { u32::MAX.to_string() } else { value };
                let is_set = value != "DEFAULT" && !(*zero && value == "0");
                if let Some((_, plain)) =
                    ROW_STORAGE_OPTIONS.iter().find(|(other, _)| is_set && other == name)
                    && !plain.ends_with(&format!("={value}"))
                {
                    self.rewrite_from(self.at, Rewrite::Override(plain));
                }
                options.display_only.retain(|(other, _)| other != name);
                options.display_only.push((name, if is_set { value } else { String::new() }));
            } else if !self.skip_and_rewrite_option(IGNORED_TABLE_OPTIONS, Rewrite::INNODB) {
                return Ok(any.then_some(options));
            }
            any = true;
            if self.is_op(",") && self.is_table_option_at(1) {
                self.advance();
            }
        }
    }

    pub(crate) fn parse_drop(&mut self) -> SqlResult<Statement> {
        if self.skip_any_keyword(&["DATABASE", "SCHEMA"]).is_some() {
            let if_exists = self.skip_word("IF EXISTS");
            let name = self.parse_folded_identifier()?;
            check_database_name(&name)?;
            return Ok(DdlCommand::DropDatabase { name, if_exists }.into());
        }
        if let Some(kind) = self.skip_any_keyword(&["USER", "ROLE"]) {
            return self.parse_drop_accounts(kind == "ROLE");
        }
        if self.is_word("PREPARE") {
            return self.parse_deallocate();
        }
        if self.skip_word("INDEX") {
            let name = self.parse_any_identifier()?;
            let table = self.parse_after_keyword("ON", Self::parse_qualified_name)?;
            return self.parse_index_change(table, AlterAction::DropIndex { name, if_exists: false });
        }
        if self.skip_word("VIEW") {
            let if_exists = self.skip_word("IF EXISTS");
            let views = self.parse_list(Self::parse_table_name)?;
            self.skip_any_keyword(&["RESTRICT", "CASCADE"]);
            return Ok(DdlCommand::DropView { views, if_exists }.into());
        }
        if let Some(kind) = self.skip_any_keyword(&["PROCEDURE", "FUNCTION", "TRIGGER", "EVENT"]) {
            let if_exists = self.skip_word("IF EXISTS");
            let ((database, name), function) = (self.parse_program_name()?.into_parts(), kind == "FUNCTION");
            return Ok(match kind {
                "TRIGGER" => DdlCommand::DropTrigger { database, name, if_exists },
                "EVENT" => DdlCommand::DropEvent { name: TableName { database, table: name }, if_exists },
                _ => DdlCommand::DropRoutine { database, name, function, if_exists },
            }
            .into());
        }
        let temporary = self.skip_word("TEMPORARY");
        self.expect_any_keyword(&["TABLE", "TABLES"])?;
        let if_exists = self.skip_word("IF EXISTS");
        let tables = self.parse_list(Self::parse_table_name)?;
        self.skip_any_keyword(&["RESTRICT", "CASCADE"]);
        Ok(DdlCommand::DropTable { tables, if_exists, temporary }.into())
    }
}

/// Builds error 1221 for an attribute that a generated column cannot have.
fn generated_column_usage_error(attribute: &str) -> SqlError {
    SqlError::wrong_usage(attribute, "generated column")
}

/// Returns whether `ty` is DATETIME or TIMESTAMP with the given fractional seconds precision.
fn is_timestamp_with_precision(ty: &ColumnType, digits: u64) -> bool {
    matches!(ty, ColumnType::DateTime(own) | ColumnType::Timestamp(own) if u64::from(*own) == digits)
}
