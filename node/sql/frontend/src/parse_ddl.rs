//! CREATE, ALTER, DROP.

use node_sql_catalog::accounts::Who;
use node_sql_catalog::catalog::{
    Characteristics, Check, CheckOption, ColumnDef, Default as ColumnDefault, Event, ForeignKey, Generated,
    Mode, OF_INDEX, Parameter, Routine, Trigger, ViewAlgorithm,
};
use node_sql_catalog::convert::number_of_bytes;
use node_sql_catalog::plan::{AlterAction, Ddl, IndexSpec, InsertKind, TableName};
use node_sql_geometry::System;
use node_sql_types::collation::{Collation, charset_named};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::lower_hex;
use node_sql_types::types::{ColumnType, Storage, format_double};

use super::ast::{
    AlterItem, ColumnSpec, CreateTable, CreateView, ForeignSpec, ProgramOptions, Statement, TableItem,
    TableOptions,
};
use super::columns::{check_database_name, with_collation};
use super::lexer::{LexMode, Tok};
use super::parser::Parser;
use super::print::print;

/// What the current time is called in a definition.
const NOW: &[&str] = &["CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP"];
/// Options of tables that are kept and shown, in MySQL's order, and whether 0 says nothing.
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
/// Whether a column or index is hidden.
pub(super) const VISIBILITY: &[(&str, bool)] = &[("VISIBLE", false), ("INVISIBLE", true)];
/// Whether it is the invoker's rights that count.
const SECURITY: &[(&str, bool)] = &[("DEFINER", false), ("INVOKER", true)];
const ROW_FORMATS: &[&str] = &["DEFAULT", "DYNAMIC", "FIXED", "COMPRESSED", "REDUNDANT", "COMPACT"];

/// Where SHOW CREATE TABLE has an option.
pub fn option_place(name: &str) -> Option<usize> {
    OPTIONS.iter().position(|(other, _)| *other == name)
}

/// Options of tables that name what there is only one of here.
const IGNORED: &[&str] = &[
    "TABLESPACE",
    "INSERT_METHOD",
    "CONNECTION",
    "PASSWORD",
    "AUTOEXTEND_SIZE",
    "ENGINE_ATTRIBUTE",
    "SECONDARY_ENGINE_ATTRIBUTE",
];

impl Parser<'_> {
    pub(crate) fn create(&mut self) -> SqlResult<Statement> {
        if self.skip_any(&["DATABASE", "SCHEMA"]).is_some() {
            let if_not_exists = self.skip_word("IF NOT EXISTS");
            let (name, collation) = (self.identifier()?, self.table_options()?.unwrap_or_default().collation);
            return Ok(Statement::CreateDatabase { name, if_not_exists, collation });
        }
        if self.is_any(&["UNIQUE", "INDEX", "FULLTEXT", "SPATIAL"]) {
            return self.create_index();
        }
        if let Some(kind) = self.skip_any(&["USER", "ROLE"]) {
            return self.create_accounts(kind == "ROLE");
        }
        if self.skip_word("TEMPORARY") {
            return self.create_table(true);
        }
        let replace = self.skip_word("OR REPLACE");
        let options = self.program_options()?;
        if self.skip_word("VIEW") {
            return self.create_view(replace, options);
        }
        self.refuse_if(replace)?;
        if let Some(word) = self.skip_any(&["FUNCTION", "PROCEDURE"]) {
            return self.create_routine(word == "FUNCTION", options.definer);
        }
        if self.skip_word("TRIGGER") {
            return self.create_trigger(options.definer);
        }
        if self.skip_word("EVENT") {
            return self.event(true, options.definer);
        }
        self.create_table(false)
    }

    fn create_table(&mut self, temporary: bool) -> SqlResult<Statement> {
        self.expect_word("TABLE")?;
        let if_not_exists = self.skip_word("IF NOT EXISTS");
        let name = self.name()?;
        let like = match self.is_op("(") && self.is_word_at(1, "LIKE") {
            true => Some(self.enclosed(|p| p.behind().name())?),
            false => self.after("LIKE", Self::name)?,
        };
        if let Some(like) = like {
            return Ok(Statement::CreateTableLike { name, like, if_not_exists, temporary });
        }
        let items = if self.at_query() { Vec::new() } else { self.optional_list(Self::table_item)? };
        let options = self.table_options()?.unwrap_or_default();
        let partitioning = self.partitioning()?;
        let duplicates = self.one_of(&[("IGNORE", InsertKind::Ignore), ("REPLACE", InsertKind::Replace)]);
        self.skip_word("AS");
        let select = if self.at_end() { None } else { Some(self.query()?) };
        let select = select.map(|query| (duplicates.unwrap_or(InsertKind::Insert), query));
        let create = CreateTable { name, if_not_exists, temporary, items, options, partitioning, select };
        Ok(Statement::CreateTable(Box::new(create)))
    }

    /// `ALGORITHM = …`, `DEFINER = user@host`, `SQL SECURITY …`.
    pub(super) fn program_options(&mut self) -> SqlResult<ProgramOptions> {
        let mut options = ProgramOptions::default();
        if self.skip_word("ALGORITHM") {
            self.expect_op("=")?;
            let all = [ViewAlgorithm::Undefined, ViewAlgorithm::Merge, ViewAlgorithm::Temptable];
            let algorithm = all.into_iter().find(|one| self.skip_word(one.name()));
            options.algorithm = Some(algorithm.ok_or_else(|| self.unexpected())?);
        }
        if self.skip_word("DEFINER") {
            self.expect_op("=")?;
            options.definer = Some(self.account_name()?).filter(|who| *who != Who::default());
        }
        options.invoker = self.after("SQL SECURITY", |p| p.expect_one_of(SECURITY))?;
        Ok(options)
    }

    /// What follows CREATE VIEW and ALTER VIEW.
    pub(super) fn create_view(&mut self, replace: bool, options: ProgramOptions) -> SqlResult<Statement> {
        let name = self.name()?;
        let columns = self.optional_list(Self::identifier)?;
        self.expect_word("AS")?;
        let start = self.start();
        let query = self.query()?;
        let text = self.text[start..self.end()].to_owned();
        let check = self.after("WITH", |p| {
            let local = p.skip_any(&["CASCADED", "LOCAL"]) == Some("LOCAL");
            p.expect_word("CHECK OPTION")?;
            Ok(if local { CheckOption::Local } else { CheckOption::Cascaded })
        })?;
        let create = CreateView { name, replace, columns, query, text, options, check };
        Ok(Statement::CreateView(Box::new(create)))
    }

    fn create_routine(&mut self, function: bool, definer: Option<Who>) -> SqlResult<Statement> {
        let if_not_exists = self.skip_word("IF NOT EXISTS");
        let (database, name) = self.name()?.apart();
        let start = self.start();
        let parameter = |p: &mut Self| {
            // Those of a function have none.
            let modes: &[_] = &[("INOUT", Mode::InOut), ("IN", Mode::In), ("OUT", Mode::Out)];
            let mode = p.one_of(if function { &[] } else { modes }).unwrap_or(Mode::In);
            Ok(Parameter { name: p.identifier()?, mode, ty: p.program_type()? })
        };
        let parameters = self.possibly_none(parameter)?;
        let written = Some(self.text[start + 1..self.end() - 1].to_owned());
        let returns = if function { Some(self.following("RETURNS", Self::program_type)?) } else { None };
        let (characteristics, body) = (self.characteristics()?.to_string(), self.rest_of_text());
        let routine = Routine { database, name, parameters, returns, body, ..Routine::default() };
        let routine = Box::new(Routine { characteristics, written, ..routine });
        Ok(Statement::CreateRoutine { routine, if_not_exists, definer })
    }

    /// What is said of a routine, in any order.
    pub(crate) fn characteristics(&mut self) -> SqlResult<Characteristics> {
        const DATA: &[&str] = &["CONTAINS SQL", "NO SQL", "READS SQL DATA", "MODIFIES SQL DATA"];
        let mut all = Characteristics::default();
        loop {
            if self.skip_word("COMMENT") {
                all.comment = Some(self.comment()?);
            } else if let Some(data) = self.skip_any(DATA) {
                all.data = Some(data);
            } else if self.skip_word("SQL SECURITY") {
                all.invoker = Some(self.expect_one_of(SECURITY)?);
            } else if let Some(is) = self.one_of(&[("NOT DETERMINISTIC", false), ("DETERMINISTIC", true)]) {
                all.deterministic = Some(is);
            } else if !self.skip_word("LANGUAGE SQL") {
                return Ok(all);
            }
        }
    }

    /// A type with its character set.
    pub(crate) fn whole_type(&mut self) -> SqlResult<ColumnType> {
        let (ty, collation) = self.column_type()?;
        Ok(with_collation(ty, collation.resolve_or(Collation::default())?))
    }

    /// The same of a variable of a stored program, or of what a function gives.
    pub(crate) fn program_type(&mut self) -> SqlResult<ColumnType> {
        let (ty, collation) = self.column_type()?;
        if collation.collation.is_some() && collation.charset.is_none() {
            let what = "COLLATE with no CHARACTER SET in SP parameters, RETURNS, DECLARE";
            return Err(SqlError::unsupported(what));
        }
        Ok(with_collation(ty, collation.resolve_or(Collation::default())?))
    }

    /// What is left of the statement: the body of a program, which is parsed with its variables known.
    pub(super) fn rest_of_text(&mut self) -> String {
        let start = self.start();
        self.skip_all();
        self.text[start..self.end().max(start)].trim_end_matches([';', ' ', '\n', '\r', '\t']).to_owned()
    }

    fn create_trigger(&mut self, definer: Option<Who>) -> SqlResult<Statement> {
        let if_not_exists = self.skip_word("IF NOT EXISTS");
        let name = self.name()?;
        let before = self.expect_one_of(&[("BEFORE", true), ("AFTER", false)])?;
        let events = [("INSERT", Event::Insert), ("UPDATE", Event::Update), ("DELETE", Event::Delete)];
        let event = self.expect_one_of(&events)?;
        let table = self.following("ON", Self::name)?;
        self.expect_word("FOR EACH ROW")?;
        let beside = self.one_of(&[("FOLLOWS", true), ("PRECEDES", false)]);
        let beside = beside.map(|follows| self.identifier().map(|other| (follows, other))).transpose()?;
        let trigger = Box::new(Trigger { before, event, body: self.rest_of_text(), ..Trigger::default() });
        Ok(Statement::CreateTrigger { name, table, trigger, beside, if_not_exists, definer })
    }

    fn create_index(&mut self) -> SqlResult<Statement> {
        let kind = self.skip_any(&["UNIQUE", "FULLTEXT", "SPATIAL"]);
        let (unique, fulltext) = (kind == Some("UNIQUE"), kind == Some("FULLTEXT"));
        let name = Some(self.following("INDEX", Self::identifier)?);
        let btree = self.index_type()?;
        let table = self.following("ON", Self::name)?;
        let spatial = kind == Some("SPATIAL");
        let mut index = IndexSpec { name, unique, spatial, ..self.index(fulltext)? };
        index.btree |= btree;
        while self.skip_setting(&["ALGORITHM", "LOCK"]) {}
        Ok(Statement::ChangeIndex(table, AlterItem::Action(AlterAction::AddIndex(index))))
    }

    /// `[USING …] (column, …) [options]` of an index that is not unique.
    fn index(&mut self, fulltext: bool) -> SqlResult<IndexSpec> {
        let btree = self.index_type()?;
        let (columns, descending): (Vec<_>, Vec<bool>) =
            self.parenthesized(Self::key_part)?.into_iter().unzip();
        let ordered = !fulltext && descending.contains(&true);
        let descending = if ordered { descending } else { Vec::new() };
        // A FULLTEXT index has its columns as a whole, whatever is said.
        let columns =
            columns.into_iter().map(|(name, prefix)| (name, prefix.filter(|_| !fulltext))).collect();
        let mut index = IndexSpec { columns, descending, fulltext, btree, ..IndexSpec::default() };
        loop {
            if self.skip_word("COMMENT") {
                index.comment = self.comment()?;
            } else if self.is_word("USING") {
                index.btree = self.index_type()?;
            } else if fulltext && self.skip_word("WITH PARSER") {
                let parser = self.identifier()?;
                index.ngram = parser.eq_ignore_ascii_case("ngram");
                if !index.ngram {
                    return Err(SqlError::function_not_defined(&parser));
                }
            } else if self.setting("KEY_BLOCK_SIZE") {
                self.unsigned()?;
            } else if let Some(invisible) = self.one_of(VISIBILITY) {
                index.invisible = invisible;
            } else {
                return Ok(index);
            }
        }
    }

    /// A column of an index, and whether it is DESC.
    fn key_part(&mut self) -> SqlResult<((String, Option<u32>), bool)> {
        if self.is_op("(") {
            let name = self.enclosed(|p| {
                let start = p.start();
                Ok(format!("{OF_INDEX}{}", &p.text[start..p.expr()?.end]))
            })?;
            return Ok(((name, None), self.descending()));
        }
        let name = self.identifier()?;
        let prefix = self.optional_length()?.and_then(|length| u32::try_from(length).ok());
        if prefix == Some(0) {
            return Err(SqlError::key_part_0(&name));
        }
        Ok(((name, prefix), self.descending()))
    }

    /// Whether it says USING BTREE.
    fn index_type(&mut self) -> SqlResult<bool> {
        Ok(self.after("USING", Self::identifier)?.is_some_and(|name| name.eq_ignore_ascii_case("BTREE")))
    }

    /// `NAME [=]`, which a value follows.
    pub(super) fn setting(&mut self, name: &str) -> bool {
        let found = self.skip_word(name);
        if found {
            self.skip_op("=");
        }
        found
    }

    /// `NAME [=] value`, read and without effect; false if none of the names is here.
    pub(crate) fn skip_setting(&mut self, names: &[&'static str]) -> bool {
        let found = names.iter().any(|name| self.setting(name));
        if found {
            self.advance();
        }
        found
    }

    pub(super) fn table_item(&mut self) -> SqlResult<TableItem> {
        let named = self.skip_word("CONSTRAINT") && !self.is_any(&["PRIMARY", "UNIQUE", "FOREIGN", "CHECK"]);
        let constraint = if named { Some(self.identifier()?) } else { None };
        if self.skip_word("PRIMARY KEY") {
            // A name is read, and the key is called PRIMARY all the same.
            self.index_name()?;
            let (name, index) = (Some("PRIMARY".to_owned()), self.index(false)?);
            return Ok(TableItem::Index(IndexSpec { name, unique: true, primary: true, ..index }));
        }
        if self.skip_word("FOREIGN KEY") {
            let index_name = if self.is_op("(") { None } else { Some(self.identifier()?) };
            let columns = self.parenthesized(Self::identifier)?;
            let key = self.references(columns)?;
            return Ok(TableItem::Foreign(ForeignSpec { name: constraint, index_name, key }));
        }
        if self.is_word("CHECK") {
            return Ok(TableItem::Check(self.check(constraint)?));
        }
        let unique = self.skip_word("UNIQUE");
        let fulltext = !unique && self.skip_word("FULLTEXT");
        let spatial = !unique && self.skip_word("SPATIAL");
        let key = self.skip_any(&["KEY", "INDEX"]).is_some();
        if unique || fulltext || spatial || key {
            let name = self.index_name()?.or(constraint);
            return Ok(TableItem::Index(IndexSpec { name, unique, spatial, ..self.index(fulltext)? }));
        }
        Ok(TableItem::Column(Box::new(self.new_column()?)))
    }

    fn index_name(&mut self) -> SqlResult<Option<String>> {
        if self.is_op("(") || self.is_word("USING") { Ok(None) } else { self.identifier().map(Some) }
    }

    /// A column that is added. As in MySQL, its REFERENCES is read and has no effect.
    pub(super) fn new_column(&mut self) -> SqlResult<ColumnSpec> {
        let spec = self.column_spec()?;
        if self.is_word("REFERENCES") {
            self.references(Vec::new())?;
        }
        Ok(spec)
    }

    /// `CHECK (…) [[NOT] ENFORCED]`; without a name, it gets one when the table is known.
    fn check(&mut self, name: Option<String>) -> SqlResult<Check> {
        let expression = self.following("CHECK", Self::enclosed_text)?;
        let enforced = !self.skip_word("NOT ENFORCED");
        self.skip_word("ENFORCED");
        Ok(Check { name: name.unwrap_or_default(), expression, enforced })
    }

    /// An expression in parentheses as it is written, or as it says the same whatever the `sql_mode`.
    fn enclosed_text(&mut self) -> SqlResult<String> {
        self.enclosed(|p| {
            let start = p.start();
            let printed = print(&p.expr()?).filter(|_| p.mode != LexMode::default());
            Ok(printed.unwrap_or_else(|| p.text[start..p.end()].to_owned()))
        })
    }

    fn references(&mut self, columns: Vec<String>) -> SqlResult<ForeignKey> {
        let (parent_database, parent_table) = self.following("REFERENCES", Self::name)?.apart();
        let parent_columns = self.optional_list(|p| p.key_part().map(|((name, _), _)| name))?;
        self.after("MATCH", Self::identifier_after_point)?;
        let (mut on_delete, mut on_update) = (None, None);
        while self.skip_word("ON") {
            let action = if self.is_word("DELETE") { &mut on_delete } else { &mut on_update };
            self.refuse_if(action.is_some())?;
            self.expect_any(&["DELETE", "UPDATE"])?;
            *action =
                Some(self.expect_any(&["SET NULL", "SET DEFAULT", "NO ACTION", "RESTRICT", "CASCADE"])?);
        }
        let [on_delete, on_update] = [on_delete, on_update].map(|it| it.unwrap_or("NO ACTION").to_owned());
        let name = String::new();
        Ok(ForeignKey { name, columns, parent_database, parent_table, parent_columns, on_delete, on_update })
    }

    pub(super) fn column_spec(&mut self) -> SqlResult<ColumnSpec> {
        let name = self.identifier()?;
        let serial = self.is_word("SERIAL");
        self.defines.clone_from(&name);
        let (ty, collation) = self.column_type()?;
        let column = ColumnDef { default: None, auto_increment: serial, ..ColumnDef::new(name, ty) };
        let (null, checks) = (false, Vec::new());
        let mut spec = ColumnSpec { column, collation, primary: false, unique: serial, null, checks };
        while self.column_attribute(&mut spec)? {}
        self.defines.clear();
        spec.column.nullable &= !serial && !spec.primary;
        Ok(spec)
    }

    fn column_attribute(&mut self, spec: &mut ColumnSpec) -> SqlResult<bool> {
        // A generated column has no other value.
        let given = spec.column.generated.is_none();
        let others = ["DEFAULT", "ON", "AUTO_INCREMENT"];
        if let Some(word) = others.iter().find(|word| !given && self.is_word(word)) {
            return Err(wrong_with_generated(if *word == "ON" { "ON UPDATE" } else { word }));
        }
        if self.skip_word("NOT NULL") {
            spec.column.nullable = false;
        } else if self.skip_word("NULL") {
            spec.column.nullable = true;
            spec.null = true;
        } else if self.skip_word("DEFAULT") {
            let default = self.default_of(&spec.column)?;
            spec.null |= default == ColumnDefault::Null;
            spec.column.default = Some(default);
        } else if self.skip_word("ON UPDATE") {
            if !has_digits(&spec.column.ty, self.now_word()?) {
                return Err(SqlError::invalid_on_update(&spec.column.name));
            }
            spec.column.on_update_now = true;
        } else if self.skip_word("AUTO_INCREMENT") {
            spec.column.auto_increment = true;
        } else if given && self.skip_word("SERIAL DEFAULT VALUE") {
            spec.column.auto_increment = true;
            spec.column.nullable = false;
            spec.unique = true;
        } else if self.skip_word("PRIMARY KEY") || self.skip_word("KEY") {
            spec.primary = true;
        } else if self.skip_word("UNIQUE") {
            self.skip_word("KEY");
            spec.unique = true;
        } else if self.skip_word("COMMENT") {
            spec.column.comment = self.comment()?;
        } else if self.skip_word("SRID") {
            let number = self.unsigned()?;
            let ColumnType::Geometry { srid, .. } = &mut spec.column.ty else {
                return Err(SqlError::wrong_usage("SRID", "non-geometry column"));
            };
            *srid = Some(System::of(u32::try_from(number).unwrap_or(u32::MAX))?.srid);
        } else if spec.column.default.is_none()
            && (self.skip_word("GENERATED ALWAYS AS") || self.skip_word("AS"))
        {
            if spec.column.auto_increment {
                return Err(wrong_with_generated(if spec.unique { "SERIAL" } else { "AUTO_INCREMENT" }));
            }
            let expression = self.enclosed_text()?;
            let stored = self.skip_any(&["VIRTUAL", "STORED"]) == Some("STORED");
            spec.column.generated = Some(Generated { expression, stored });
        } else if self.is_any(&["CHECK", "CONSTRAINT"]) {
            let named = self.skip_word("CONSTRAINT") && !self.is_word("CHECK");
            let name = if named { Some(self.identifier()?) } else { None };
            spec.checks.push(self.check(name)?);
        } else if let Some(invisible) = self.one_of(VISIBILITY) {
            spec.column.invisible = invisible;
        } else {
            let settings = ["COLUMN_FORMAT", "STORAGE", "ENGINE_ATTRIBUTE", "SECONDARY_ENGINE_ATTRIBUTE"];
            return Ok(self.charset(&mut spec.collation)? || self.skip_setting(&settings));
        }
        Ok(true)
    }

    /// The current time; gives the digits that its fraction is to have.
    fn now_word(&mut self) -> SqlResult<u64> {
        // Without parentheses NOW is a name.
        self.refuse_if(self.is_word("NOW") && !self.is_op_at(1, "("))?;
        self.expect_any(NOW)?;
        if !self.is_op("(") {
            return Ok(0);
        }
        self.enclosed(|p| if p.is_op(")") { Ok(0) } else { p.unsigned() })
    }

    /// The default of a column whose type is known.
    fn default_of(&mut self, column: &ColumnDef) -> SqlResult<ColumnDefault> {
        let numeric = matches!(column.ty.storage(), Storage::Integer | Storage::Real | Storage::Decimal);
        let invalid = || Err(SqlError::invalid_default(&column.name));
        let dated = self.is_any(&["DATE", "TIME", "TIMESTAMP"]) && matches!(self.peek_ahead(1), Tok::Str(_));
        let literal = match self.peek() {
            _ if self.is_any(NOW) => {
                let fits = has_digits(&column.ty, self.now_word()?);
                return if fits { Ok(ColumnDefault::CurrentTimestamp) } else { invalid() };
            }
            _ if dated => return invalid(),
            // A bit or hexadecimal literal is a number where the column is one.
            Tok::Bytes(bytes) if numeric => number_of_bytes(bytes).to_string(),
            Tok::Str(text) if matches!(column.ty, ColumnType::Bit(_)) => {
                number_of_bytes(text.as_bytes()).to_string()
            }
            // Members are named, not numbered.
            Tok::Int(_) if matches!(column.ty, ColumnType::Enum { .. } | ColumnType::Set { .. }) => {
                return invalid();
            }
            Tok::Int(digits) if column.ty == ColumnType::Year && digits.parse() == Ok(0) => "0000".to_owned(),
            _ => return self.default_value(),
        };
        self.advance();
        Ok(ColumnDefault::Literal(literal))
    }

    pub(super) fn default_value(&mut self) -> SqlResult<ColumnDefault> {
        if self.is_op("(") {
            return Ok(ColumnDefault::Expression(format!("({})", self.enclosed_text()?)));
        }
        let sign = if ["-", "+"].into_iter().find(|sign| self.skip_op(sign)) == Some("-") { "-" } else { "" };
        let value = match self.peek() {
            // As a text has a number.
            Tok::Int(digits) | Tok::Decimal(digits) => {
                let digits = digits.trim_start_matches('0');
                let whole = if digits.starts_with(|c: char| c.is_ascii_digit()) { "" } else { "0" };
                let sign = if digits.contains(|c| matches!(c, '1'..='9')) { sign } else { "" };
                format!("{sign}{whole}{digits}")
            }
            Tok::Float(digits) => {
                format_double(format!("{sign}{digits}").parse().map_err(|_| self.unexpected())?)
            }
            Tok::Str(text) if sign.is_empty() => text.clone(),
            Tok::Bytes(bytes) if sign.is_empty() => match String::from_utf8(bytes.clone()) {
                Ok(text) => text,
                Err(_) => {
                    self.advance();
                    return Ok(ColumnDefault::Expression(format!("0x{}", lower_hex(bytes))));
                }
            },
            Tok::Word(_) if self.skip_word("NULL") => return Ok(ColumnDefault::Null),
            Tok::Word(_) if self.is_word("TRUE") => "1".to_owned(),
            Tok::Word(_) if self.is_word("FALSE") => "0".to_owned(),
            Tok::Introducer(_) => return self.behind().default_value(),
            _ => return Err(self.unexpected()),
        };
        self.advance();
        Ok(ColumnDefault::Literal(value))
    }

    /// Whether an option of a table begins there.
    pub(super) fn begins_option(&self, ahead: usize) -> bool {
        let known = ["DEFAULT", "CHARSET", "CHARACTER", "COLLATE", "ENCRYPTION", "COMMENT", "ENGINE"];
        let mut all =
            OPTIONS.iter().map(|(name, _)| name).chain(IGNORED).chain(&known).chain(&["AUTO_INCREMENT"]);
        all.any(|word| self.is_word_at(ahead, word))
    }

    /// `ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 …`, if there is any.
    pub(super) fn table_options(&mut self) -> SqlResult<Option<TableOptions>> {
        let (mut options, mut any) = (TableOptions::default(), false);
        loop {
            let default = self.skip_word("DEFAULT");
            if self.setting("CHARSET") || self.setting("CHARACTER SET") {
                let charset = self.identifier_or_string()?;
                if let Some(other) = &options.collation.charset
                    && Collation::of_charset(other) != Collation::of_charset(&charset)
                {
                    let (one, other) = (charset_named(other)?.info(), charset_named(&charset)?.info());
                    return Err(SqlError::conflicting_declarations(one.charset, other.charset));
                }
                options.collation.charset = Some(charset);
            } else if self.setting("COLLATE") {
                options.collation.collation = Some(self.identifier_or_string()?);
            } else if self.setting("ENCRYPTION") {
                self.string()?;
            } else if default {
                return Err(self.unexpected());
            } else if self.setting("COMMENT") {
                options.comment = Some(self.comment()?);
            } else if self.setting("AUTO_INCREMENT") {
                options.auto_increment = Some(self.unsigned()?);
            } else if self.setting("ENGINE") {
                options.engine = Some(self.identifier_or_string()?);
            } else if let Some((name, zero)) = OPTIONS.iter().find(|(name, _)| self.setting(name)) {
                self.refuse_if(self.at_end() || *name == "ROW_FORMAT" && !self.is_any(ROW_FORMATS))?;
                let value = self.written(|p| Ok(p.advance()))?.to_owned();
                let value = if value.starts_with('\'') { value } else { value.to_ascii_uppercase() };
                // The most that MySQL keeps.
                let too_many = matches!(*name, "MIN_ROWS" | "MAX_ROWS")
                    && value.parse().is_ok_and(|rows: u64| rows > u64::from(u32::MAX));
                let value = if too_many { u32::MAX.to_string() } else { value };
                let says = value != "DEFAULT" && !(*zero && value == "0");
                options.others.retain(|(other, _)| other != name);
                options.others.push((name, if says { value } else { String::new() }));
            } else if !self.skip_setting(IGNORED) {
                return Ok(any.then_some(options));
            }
            any = true;
            if self.is_op(",") && self.begins_option(1) {
                self.advance();
            }
        }
    }

    pub(crate) fn drop(&mut self) -> SqlResult<Statement> {
        if self.skip_any(&["DATABASE", "SCHEMA"]).is_some() {
            let if_exists = self.skip_word("IF EXISTS");
            let name = self.identifier()?;
            check_database_name(&name)?;
            return Ok(Ddl::DropDatabase { name, if_exists }.into());
        }
        if let Some(kind) = self.skip_any(&["USER", "ROLE"]) {
            return self.drop_accounts(kind == "ROLE");
        }
        if self.is_word("PREPARE") {
            return self.deallocate();
        }
        if self.skip_word("INDEX") {
            let name = self.identifier_after_point()?;
            let table = self.following("ON", Self::name)?;
            self.skip_rest();
            let action = AlterAction::DropIndex { name, if_exists: false };
            return Ok(Statement::ChangeIndex(table, AlterItem::Action(action)));
        }
        if self.skip_word("VIEW") {
            let if_exists = self.skip_word("IF EXISTS");
            let views = self.list(Self::table_name)?;
            self.skip_any(&["RESTRICT", "CASCADE"]);
            return Ok(Ddl::DropView { views, if_exists }.into());
        }
        if let Some(kind) = self.skip_any(&["PROCEDURE", "FUNCTION", "TRIGGER", "EVENT"]) {
            let if_exists = self.skip_word("IF EXISTS");
            let ((database, name), function) = (self.name()?.apart(), kind == "FUNCTION");
            return Ok(match kind {
                "TRIGGER" => Ddl::DropTrigger { database, name, if_exists },
                "EVENT" => Ddl::DropEvent { name: TableName { database, table: name }, if_exists },
                _ => Ddl::DropRoutine { database, name, function, if_exists },
            }
            .into());
        }
        let temporary = self.skip_word("TEMPORARY");
        self.expect_any(&["TABLE", "TABLES"])?;
        let if_exists = self.skip_word("IF EXISTS");
        let tables = self.list(Self::table_name)?;
        self.skip_any(&["RESTRICT", "CASCADE"]);
        Ok(Ddl::DropTable { tables, if_exists, temporary }.into())
    }
}

/// 1221: what a generated column cannot have.
fn wrong_with_generated(what: &str) -> SqlError {
    SqlError::wrong_usage(what, "generated column")
}

/// Whether a column keeps the current time with so many digits.
fn has_digits(ty: &ColumnType, digits: u64) -> bool {
    matches!(ty, ColumnType::DateTime(own) | ColumnType::Timestamp(own) if u64::from(*own) == digits)
}
