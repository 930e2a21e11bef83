//! ALTER TABLE, and the other statements that begin with ALTER.

use node_sql_catalog::plan::{self, AlterAction, Ddl, Position};
use node_sql_types::error::{SqlError, SqlResult};

use super::ast::{AlterItem, CollationSpec, ProgramOptions, Statement, TableItem};
use super::parse_ddl::VISIBILITY;
use super::parser::Parser;

/// What other parts of ALTER TABLE than options begin with.
const ACTIONS: &[&str] =
    &["ADD", "DROP", "MODIFY", "CHANGE", "ALTER", "RENAME", "CONVERT", "ALGORITHM", "LOCK", "FORCE"];

/// A line of CREATE TABLE behind ADD.
fn added(item: TableItem) -> AlterItem {
    match item {
        TableItem::Column(spec) => AlterItem::AddColumn(spec, Position::Default),
        TableItem::Index(spec) => AlterItem::Action(AlterAction::AddIndex(spec)),
        TableItem::Foreign(spec) => AlterItem::AddForeignKey(spec),
        TableItem::Check(check) => AlterItem::Action(AlterAction::AddCheck(check)),
    }
}

impl Parser<'_> {
    pub(crate) fn alter(&mut self) -> SqlResult<Statement> {
        if self.skip_word("SYSTEM") {
            return Ok(plan::Statement::Fail(self.fault()?).into());
        }
        if self.skip_word("USER") {
            return self.alter_accounts();
        }
        if self.skip_any(&["DATABASE", "SCHEMA"]).is_some() {
            let named = !self.is_any(&["CHARACTER", "CHARSET", "COLLATE", "DEFAULT", "ENCRYPTION", "READ"]);
            let name = if named { Some(self.identifier()?) } else { None };
            let collation = self.table_options()?.unwrap_or_default().collation;
            if self.skip_word("READ ONLY") {
                return Err(SqlError::unsupported("ALTER DATABASE … READ ONLY"));
            }
            return Ok(Statement::AlterDatabase(name, collation));
        }
        if self.is_word("INSTANCE") {
            return Err(SqlError::unsupported("ALTER INSTANCE"));
        }
        if let Some(kind) = self.skip_any(&["PROCEDURE", "FUNCTION"]) {
            let (database, name) = self.name()?.apart();
            let (function, characteristics) = (kind == "FUNCTION", self.characteristics()?);
            return Ok(Ddl::AlterRoutine { database, name, function, characteristics }.into());
        }
        let options = self.program_options()?;
        if self.skip_word("VIEW") {
            return self.create_view(true, ProgramOptions { alters: true, ..options });
        }
        if self.skip_word("EVENT") {
            return self.event(false, options.definer);
        }
        let table = self.following("TABLE", Self::name)?;
        if self.is_word_at(1, "PARTITION")
            && let Some(word) = self.skip_any(&["ANALYZE", "CHECK", "OPTIMIZE", "REPAIR"])
        {
            self.behind().skip_any(&["NO_WRITE_TO_BINLOG", "LOCAL"]);
            let partitions = Some(self.some_partitions()?);
            self.skip_rest();
            let (operation, tables) = (word.to_ascii_lowercase(), vec![table]);
            return Ok(Statement::TableMaintenance { operation, tables, partitions });
        }
        let mut items = if self.at_end() { Vec::new() } else { self.list(Self::alter_items)?.concat() };
        // What partitions become may follow without a comma.
        items.extend(self.partition_change()?.map(AlterAction::Partitions).map(AlterItem::Action));
        Ok(Statement::AlterTable(table, items))
    }

    /// A part of ALTER TABLE; several of `ADD (column, column)`.
    fn alter_items(&mut self) -> SqlResult<Vec<AlterItem>> {
        let several = self.is_word("ADD")
            && (self.is_op_at(1, "(") || self.is_word_at(1, "COLUMN") && self.is_op_at(2, "("));
        if !several {
            return Ok(vec![self.alter_item()?]);
        }
        self.behind().skip_word("COLUMN");
        Ok(self.parenthesized(Self::table_item)?.into_iter().map(added).collect())
    }

    fn alter_item(&mut self) -> SqlResult<AlterItem> {
        if let Some(change) = self.partition_change()? {
            return Ok(AlterItem::Action(AlterAction::Partitions(change)));
        }
        if self.skip_word("ADD") {
            return self.alter_add();
        }
        if let Some(word) = self.skip_any(&["DISCARD", "IMPORT"]) {
            return Err(SqlError::unsupported(format!("{word} TABLESPACE")));
        }
        if let Some(word) = self.skip_any(&["MODIFY", "CHANGE"]) {
            self.skip_word("COLUMN");
            let old_name = if word == "CHANGE" { Some(self.identifier()?) } else { None };
            let spec = Box::new(self.column_spec()?);
            let old_name = old_name.unwrap_or_else(|| spec.column.name.clone());
            return Ok(AlterItem::Modify(old_name, spec, self.column_position()?));
        }
        if self.skip_word("RENAME") {
            let Some(what) = self.skip_any(&["COLUMN", "INDEX", "KEY"]) else {
                self.skip_any(&["TO", "AS"]);
                return Ok(AlterItem::Rename(self.name()?));
            };
            let (old_name, new_name) = (self.identifier()?, self.following("TO", Self::identifier)?);
            return Ok(AlterItem::Action(match what {
                "COLUMN" => AlterAction::RenameColumn { old_name, new_name },
                _ => AlterAction::RenameIndex { old_name, new_name },
            }));
        }
        if let Some(action) = self.alter_action()? {
            return Ok(AlterItem::Action(action));
        }
        if self.skip_word("CONVERT TO") {
            let mut spec = CollationSpec::default();
            self.charset(&mut spec)?;
            self.refuse_if(spec.charset.is_none())?;
            self.charset(&mut spec)?;
            return Ok(AlterItem::Convert(spec));
        }
        if self.skip_word("ORDER BY") {
            let mut columns = Vec::new();
            loop {
                columns.push(self.column_name()?.1);
                self.skip_any(&["ASC", "DESC"]);
                if !self.is_op(",") || self.is_any_at(1, ACTIONS) || self.begins_option(1) {
                    return Ok(AlterItem::OrderBy(columns));
                }
                self.advance();
            }
        }
        self.table_options()?.map(AlterItem::Options).ok_or_else(|| self.unexpected())
    }

    fn alter_add(&mut self) -> SqlResult<AlterItem> {
        let words =
            ["CONSTRAINT", "PRIMARY", "UNIQUE", "KEY", "INDEX", "FOREIGN", "CHECK", "FULLTEXT", "SPATIAL"];
        if self.is_any(&words) {
            let item = self.table_item()?;
            self.refuse_if(matches!(item, TableItem::Column(_)))?;
            return Ok(added(item));
        }
        self.skip_word("COLUMN");
        Ok(AlterItem::AddColumn(Box::new(self.new_column()?), self.column_position()?))
    }

    /// Other parts of ALTER TABLE that are the same whatever the table is.
    fn alter_action(&mut self) -> SqlResult<Option<AlterAction>> {
        let action = if self.skip_word("DROP") {
            self.alter_drop()?
        } else if self.skip_word("ALTER INDEX") {
            AlterAction::HideIndex { name: self.identifier()?, invisible: self.expect_one_of(VISIBILITY)? }
        } else if self.skip_word("ALTER CHECK") || self.skip_word("ALTER CONSTRAINT") {
            let name = self.identifier()?;
            let enforced = !self.skip_word("NOT");
            self.expect_word("ENFORCED")?;
            AlterAction::EnforceCheck { name, enforced }
        } else if self.skip_word("ALTER") {
            self.skip_word("COLUMN");
            let column = self.identifier()?;
            let default = self.after("SET DEFAULT", Self::default_value)?;
            if default.is_none() {
                self.expect_word("DROP DEFAULT")?;
            }
            AlterAction::SetDefault { column, default }
        } else if self.setting("ALGORITHM") {
            let known = ["DEFAULT", "INSTANT", "INPLACE", "COPY"];
            AlterAction::Algorithm(self.choice(&known, 1800, "ALGORITHM")?)
        } else if self.setting("LOCK") {
            AlterAction::Lock(self.choice(&["DEFAULT", "NONE", "SHARED", "EXCLUSIVE"], 1801, "LOCK type")?)
        } else if self.skip_word("ENABLE KEYS") || self.skip_word("DISABLE KEYS") {
            AlterAction::Nothing
        } else if self.skip_word("FORCE") {
            AlterAction::Force
        } else {
            return Ok(None);
        };
        Ok(Some(action))
    }

    /// One of the known words; another name is an error with that code.
    fn choice(&mut self, known: &[&'static str], code: u16, what: &str) -> SqlResult<&'static str> {
        if let Some(chosen) = self.skip_any(known) {
            return Ok(chosen);
        }
        Err(SqlError::new(code, format!("Unknown {what} '{}'", self.identifier()?)))
    }

    fn alter_drop(&mut self) -> SqlResult<AlterAction> {
        let index = |name| AlterAction::DropIndex { name, if_exists: false };
        if self.skip_word("PRIMARY KEY") {
            return Ok(index("PRIMARY".to_owned()));
        }
        if self.skip_word("FOREIGN KEY") {
            return Ok(AlterAction::DropForeignKey(self.identifier()?));
        }
        if self.skip_any(&["INDEX", "KEY"]).is_some() {
            return Ok(index(self.identifier()?));
        }
        if let Some(word) = self.skip_any(&["CONSTRAINT", "CHECK"]) {
            return Ok(AlterAction::DropConstraint { name: self.identifier()?, check: word == "CHECK" });
        }
        self.skip_word("COLUMN");
        let name = self.identifier()?;
        // Both are read and mean nothing, as in MySQL.
        self.skip_any(&["RESTRICT", "CASCADE"]);
        Ok(AlterAction::DropColumn { name })
    }

    fn column_position(&mut self) -> SqlResult<Position> {
        if self.skip_word("FIRST") {
            return Ok(Position::First);
        }
        Ok(self.after("AFTER", Self::identifier)?.map_or(Position::Default, Position::After))
    }
}
