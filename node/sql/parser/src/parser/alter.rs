//! Parsing of ALTER TABLE and the other ALTER statements.

use node_error_codes::{ER_UNKNOWN_ALTER_ALGORITHM, ER_UNKNOWN_ALTER_LOCK};
use node_sql_types::error::{SqlError, SqlResult};

use super::Parser;
use super::ddl::VISIBILITY;
use super::replica_text::Rewrite;
use crate::ast::{
    AlterAction, AlterItem, CollationSpec, ColumnPosition, Command, DdlCommand, PartitionChange,
    QualifiedName, ReplicationRequest, SortColumn, Statement, TableElement, ViewOrProgramOptions,
};
use crate::lexer::TokenKind;

/// The keywords that start an ALTER TABLE clause other than a table option.
const ALTER_ACTION_KEYWORDS: &[&str] =
    &["ADD", "DROP", "MODIFY", "CHANGE", "ALTER", "RENAME", "CONVERT", "ALGORITHM", "LOCK", "FORCE"];

/// Converts a column, index or constraint definition to the ALTER TABLE clause that adds it.
fn to_add_clause(item: TableElement) -> AlterItem {
    match item {
        TableElement::Column(spec) => AlterItem::AddColumn(spec, ColumnPosition::Default),
        TableElement::Index(spec) => AlterItem::Action(AlterAction::AddIndex(spec)),
        TableElement::Foreign(spec) => AlterItem::AddForeignKey(spec),
        TableElement::Check(check) => AlterItem::Action(AlterAction::AddCheck(check)),
    }
}

/// In MySQL, a partition clause comes last, and only PARTITION BY and REMOVE PARTITIONING may follow other changes.
fn has_misplaced_partition_clause(items: &[AlterItem]) -> bool {
    let is_modifier = |item: &AlterItem| {
        matches!(item, AlterItem::Action(AlterAction::Algorithm(_) | AlterAction::LockOption(_)))
    };
    items.iter().enumerate().any(|(position, item)| match item {
        AlterItem::Action(AlterAction::Partitions(change)) => {
            let may_follow = matches!(change, PartitionChange::Repartition(_) | PartitionChange::Remove);
            position + 1 < items.len() || !may_follow && !items[..position].iter().all(is_modifier)
        }
        _ => false,
    })
}

impl Parser<'_> {
    pub(crate) fn parse_alter(&mut self) -> SqlResult<Statement> {
        if self.skip_word("SYSTEM REPLICATION") {
            return Ok(Statement::Replication(ReplicationRequest::Json(self.parse_expr()?)));
        }
        if self.skip_word("SYSTEM") {
            return Ok(Command::InjectFault(self.parse_fault_injection()?).into());
        }
        if self.skip_word("USER") {
            return self.parse_alter_accounts();
        }
        if self.skip_any_keyword(&["DATABASE", "SCHEMA"]).is_some() {
            let named =
                !self.is_any_keyword(&["CHARACTER", "CHARSET", "COLLATE", "DEFAULT", "ENCRYPTION", "READ"]);
            let name = if named { Some(self.parse_folded_identifier()?) } else { None };
            let collation = self.parse_database_options()?;
            if self.skip_word("READ ONLY") {
                return Err(SqlError::unsupported("ALTER DATABASE … READ ONLY"));
            }
            return Ok(Statement::AlterDatabase(name, collation));
        }
        if self.is_word("INSTANCE") {
            return Err(SqlError::unsupported("ALTER INSTANCE"));
        }
        if let Some(kind) = self.skip_any_keyword(&["PROCEDURE", "FUNCTION"]) {
            let (database, name) = self.parse_program_name()?.into_parts();
            let (function, characteristics) = (kind == "FUNCTION", self.parse_characteristics()?);
            if function && characteristics.data.is_some() {
                self.declare_function_safe(&characteristics);
            }
            return Ok(DdlCommand::AlterRoutine { database, name, function, characteristics }.into());
        }
        let options = self.parse_program_options()?;
        if self.skip_word("VIEW") {
            return self.parse_create_view(true, ViewOrProgramOptions { is_alter: true, ..options });
        }
        if self.skip_word("EVENT") {
            return self.parse_event(false, options.definer);
        }
        let table = self.parse_after_keyword("TABLE", Self::parse_qualified_name)?;
        if self.is_word_at(1, "PARTITION")
            && let Some(word) = self.skip_any_keyword(&["ANALYZE", "CHECK", "OPTIMIZE", "REPAIR"])
        {
            self.skip_token().skip_any_keyword(&["NO_WRITE_TO_BINLOG", "LOCAL"]);
            let partitions = Some(self.parse_partition_names()?);
            self.skip_to_statement_end();
            let (operation, tables) = (word.to_ascii_lowercase(), vec![table]);
            return Ok(Statement::TableMaintenance { operation, tables, partitions });
        }
        let mut items =
            if self.at_end() { Vec::new() } else { self.parse_list(Self::parse_alter_items)?.concat() };
        // InnoDB builds only one FULLTEXT index in place.
        let adds_fulltext = |item: &&AlterItem| matches!(item, AlterItem::Action(AlterAction::AddIndex(index)) if index.fulltext);
        if items.iter().filter(adds_fulltext).count() > 1 {
            self.rewrite_from(self.at, Rewrite::Replace(", ALGORITHM=COPY"));
        }
        // A partitioning clause may follow without a comma.
        items.extend(self.parse_partition_change()?.map(AlterAction::Partitions).map(AlterItem::Action));
        if has_misplaced_partition_clause(&items) {
            let is_exchange = |item: &AlterItem| {
                matches!(item, AlterItem::Action(AlterAction::Partitions(PartitionChange::Exchange { .. })))
            };
            self.reject_if(items.iter().any(is_exchange))?;
            self.rewrite_from(self.at, Rewrite::Refuse("a partition clause together with other changes"));
        }
        Ok(Statement::AlterTable(table, items))
    }

    /// Parses one ALTER TABLE clause. `ADD (column, column)` yields several items.
    fn parse_alter_items(&mut self) -> SqlResult<Vec<AlterItem>> {
        // MySQL has no comma before these two clauses.
        let is_repartitioning =
            self.is_word("PARTITION") || self.is_word("REMOVE") && self.is_word_at(1, "PARTITIONING");
        if is_repartitioning && self.tokens[self.at - 1].tok == TokenKind::Op(",") {
            self.rewrite_from(self.at - 1, Rewrite::Replace(" "));
        }
        let several = self.is_word("ADD")
            && (self.is_op_at(1, "(") || self.is_word_at(1, "COLUMN") && self.is_op_at(2, "("));
        if !several {
            return Ok(vec![self.parse_alter_item()?]);
        }
        self.skip_token().skip_word("COLUMN");
        Ok(self.parse_paren_list(Self::parse_table_element)?.into_iter().map(to_add_clause).collect())
    }

    fn parse_alter_item(&mut self) -> SqlResult<AlterItem> {
        if let Some(change) = self.parse_partition_change()? {
            return Ok(AlterItem::Action(AlterAction::Partitions(change)));
        }
        if self.skip_word("ADD") {
            return self.parse_alter_add();
        }
        if let Some(word) = self.skip_any_keyword(&["DISCARD", "IMPORT"]) {
            return Err(SqlError::unsupported(format!("{word} TABLESPACE")));
        }
        if let Some(word) = self.skip_any_keyword(&["MODIFY", "CHANGE"]) {
            self.skip_word("COLUMN");
            let old_name = if word == "CHANGE" { Some(self.parse_identifier()?) } else { None };
            let spec = Box::new(self.parse_column_spec()?);
            let old_name = old_name.unwrap_or_else(|| spec.column.name.clone());
            return Ok(AlterItem::Modify(old_name, spec, self.parse_column_position()?));
        }
        let first = self.at;
        if self.skip_word("RENAME") {
            let Some(object_kind) = self.skip_any_keyword(&["COLUMN", "INDEX", "KEY"]) else {
                self.skip_any_keyword(&["TO", "AS"]);
                let name = self.parse_qualified_name()?;
                self.rewrite_from(first, Rewrite::Rename);
                return Ok(AlterItem::Rename(name));
            };
            let (old_name, new_name) =
                (self.parse_identifier()?, self.parse_after_keyword("TO", Self::parse_identifier)?);
            return Ok(AlterItem::Action(match object_kind {
                "COLUMN" => AlterAction::RenameColumn { old_name, new_name },
                _ => AlterAction::RenameIndex { old_name, new_name },
            }));
        }
        if let Some(action) = self.parse_alter_action()? {
            return Ok(AlterItem::Action(action));
        }
        if self.skip_word("ALTER") {
            return self.parse_alter_column();
        }
        if self.skip_word("CONVERT TO") {
            self.facts.converts_charset = true;
            let mut spec = CollationSpec::default();
            self.parse_charset_or_collate(&mut spec)?;
            self.reject_if(spec.charset.is_none())?;
            self.parse_charset_or_collate(&mut spec)?;
            return Ok(AlterItem::Convert(spec));
        }
        if self.skip_word("ORDER BY") {
            self.facts.orders_rows = true;
            let mut columns = Vec::new();
            loop {
                let name = self.parse_column_name()?.1;
                let descending = self.skip_one_of(&[("ASC", false), ("DESC", true)]).unwrap_or(false);
                columns.push(SortColumn { name, descending });
                if !self.is_op(",")
                    || self.is_any_keyword_at(1, ALTER_ACTION_KEYWORDS)
                    || self.is_table_option_at(1)
                {
                    return Ok(AlterItem::OrderBy(columns));
                }
                self.advance();
            }
        }
        self.parse_table_options()?.map(AlterItem::Options).ok_or_else(|| self.unexpected())
    }

    fn parse_alter_column(&mut self) -> SqlResult<AlterItem> {
        self.skip_word("COLUMN");
        let column = self.parse_identifier()?;
        Ok(match self.expect_any_keyword(&["SET DEFAULT", "SET", "DROP DEFAULT"])? {
            "SET DEFAULT" => AlterItem::SetDefault(column, self.parse_written_default()?),
            "SET" => AlterItem::Action(AlterAction::SetColumnVisibility {
                column,
                invisible: self.expect_one_of(VISIBILITY)?,
            }),
            _ => AlterItem::Action(AlterAction::SetDefault { column, default: None }),
        })
    }

    fn parse_alter_add(&mut self) -> SqlResult<AlterItem> {
        let words =
            ["CONSTRAINT", "PRIMARY", "UNIQUE", "KEY", "INDEX", "FOREIGN", "CHECK", "FULLTEXT", "SPATIAL"];
        if self.is_any_keyword(&words) {
            let item = self.parse_table_element()?;
            self.reject_if(matches!(item, TableElement::Column(_)))?;
            return Ok(to_add_clause(item));
        }
        self.skip_word("COLUMN");
        Ok(AlterItem::AddColumn(Box::new(self.parse_new_column()?), self.parse_column_position()?))
    }

    /// Parses an ALTER TABLE clause that can be planned without the table's current definition, if one is
    /// next.
    fn parse_alter_action(&mut self) -> SqlResult<Option<AlterAction>> {
        let first = self.at;
        let action = if self.skip_word("DROP") {
            self.parse_alter_drop()?
        } else if self.skip_word("ALTER INDEX") {
            AlterAction::SetIndexVisibility {
                name: self.parse_identifier()?,
                invisible: self.expect_one_of(VISIBILITY)?,
            }
        } else if self.skip_word("ALTER CHECK") || self.skip_word("ALTER CONSTRAINT") {
            let name = self.parse_identifier()?;
            let enforced = !self.skip_word("NOT");
            self.expect_word("ENFORCED")?;
            AlterAction::EnforceCheck { name, enforced }
        } else if self.skip_option_name("ALGORITHM") {
            let allowed = ["DEFAULT", "INSTANT", "INPLACE", "COPY"];
            AlterAction::Algorithm(self.parse_keyword_option(
                &allowed,
                ER_UNKNOWN_ALTER_ALGORITHM,
                "ALGORITHM",
            )?)
        } else if self.skip_option_name("LOCK") {
            AlterAction::LockOption(self.parse_keyword_option(
                &["DEFAULT", "NONE", "SHARED", "EXCLUSIVE"],
                ER_UNKNOWN_ALTER_LOCK,
                "LOCK type",
            )?)
        } else if self.skip_any_keyword(&["ENABLE KEYS", "DISABLE KEYS", "WITHOUT VALIDATION"]).is_some() {
            AlterAction::NoOp
        } else if self.skip_any_keyword(&["FORCE", "WITH VALIDATION"]).is_some() {
            AlterAction::Force
        } else {
            return Ok(None);
        };
        // These clauses only make a statement fail, and InnoDB has more reasons for that than Borealis knows.
        match action {
            AlterAction::Algorithm("INSTANT" | "INPLACE") => {
                self.rewrite_from(first, Rewrite::Replace("ALGORITHM=DEFAULT"));
            }
            AlterAction::LockOption(_) => self.rewrite_from(first, Rewrite::Replace("LOCK=DEFAULT")),
            _ => {}
        }
        Ok(Some(action))
    }

    /// Parses the ALGORITHM and LOCK clauses that may end CREATE INDEX and DROP INDEX.
    pub(super) fn parse_index_change(
        &mut self,
        table: QualifiedName,
        action: AlterAction,
    ) -> SqlResult<Statement> {
        let mut items = vec![AlterItem::Action(action)];
        while self.is_any_keyword(&["ALGORITHM", "LOCK"]) {
            items.extend(self.parse_alter_action()?.map(AlterItem::Action));
        }
        Ok(Statement::ChangeIndex(table, items))
    }

    /// Parses one of the allowed keywords. Any other identifier fails with error `code`.
    fn parse_keyword_option(
        &mut self,
        allowed: &[&'static str],
        code: u16,
        object_kind: &str,
    ) -> SqlResult<&'static str> {
        if let Some(chosen) = self.skip_any_keyword(allowed) {
            return Ok(chosen);
        }
        Err(SqlError::new(code, format!("Unknown {object_kind} '{}'", self.parse_identifier()?)))
    }

    fn parse_alter_drop(&mut self) -> SqlResult<AlterAction> {
        let index = |name| AlterAction::DropIndex { name, if_exists: false };
        if self.skip_word("PRIMARY KEY") {
            return Ok(index("PRIMARY".to_owned()));
        }
        if self.skip_word("FOREIGN KEY") {
            return Ok(AlterAction::DropForeignKey(self.parse_identifier()?));
        }
        if self.skip_any_keyword(&["INDEX", "KEY"]).is_some() {
            return Ok(index(self.parse_identifier()?));
        }
        if let Some(word) = self.skip_any_keyword(&["CONSTRAINT", "CHECK"]) {
            return Ok(AlterAction::DropConstraint {
                name: self.parse_identifier()?,
                check: word == "CHECK",
            });
        }
        self.skip_word("COLUMN");
        let name = self.parse_identifier()?;
        // RESTRICT and CASCADE are accepted and ignored, as in MySQL.
        self.skip_any_keyword(&["RESTRICT", "CASCADE"]);
        Ok(AlterAction::DropColumn { name })
    }

    fn parse_column_position(&mut self) -> SqlResult<ColumnPosition> {
        if self.skip_word("FIRST") {
            return Ok(ColumnPosition::First);
        }
        Ok(self
            .parse_if_keyword("AFTER", Self::parse_identifier)?
            .map_or(ColumnPosition::Default, ColumnPosition::After))
    }
}
