//! Parsing of INSERT, REPLACE, LOAD DATA, UPDATE and DELETE.

use node_sql_types::charset::Charset;
use node_sql_types::collation::charset_default_collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::name_case::fold_name;

use super::Parser;
use crate::ast::{
    Assignment, CollationSpec, Command, ExprKind, InsertKind, InsertStatement, InsertValues, IntoTarget,
    Limit, LoadDataFormat, LoadDataSource, QualifiedName, RowSelectionClauses, Statement, TableRef,
    WithClause,
};

impl Parser<'_> {
    /// Parses the rest of INSERT or REPLACE.
    pub(crate) fn parse_insert(&mut self, replace: bool) -> SqlResult<Statement> {
        self.skip_any_keyword(&["LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY"]);
        let ignore = self.skip_word("IGNORE");
        self.skip_word("INTO");
        let table = self.parse_qualified_name()?;
        let partitions = self.parse_partition_selection()?;
        let mut columns = None;
        if self.is_op("(") && !self.at_query() {
            columns = Some(self.parse_paren_list_or_empty(|p| Ok(p.parse_column_name()?.1))?);
        }
        let source = if self.skip_word("SET") {
            let (names, values) =
                self.parse_list(Self::parse_assignment)?.into_iter().map(|a| (a.column, a.value)).unzip();
            columns = Some(names);
            InsertValues::Rows(vec![values])
        } else if self.skip_any_keyword(&["VALUES", "VALUE"]).is_some() {
            let row = self.is_word("ROW");
            InsertValues::Rows(self.parse_list(|p| {
                if row {
                    p.expect_word("ROW")?;
                }
                p.parse_paren_list_or_empty(Self::parse_expr)
            })?)
        } else {
            InsertValues::Query(Box::new(self.parse_query()?))
        };
        let row_alias = self.parse_if_keyword("AS", |p| {
            Ok((p.parse_folded_identifier()?, p.parse_optional_paren_list(Self::parse_identifier)?))
        })?;
        let on_duplicate = if replace {
            Vec::new()
        } else {
            self.parse_list_if_keyword("ON DUPLICATE KEY UPDATE", Self::parse_assignment)?
        };
        let kind = match (replace, ignore) {
            (true, _) => InsertKind::Replace,
            (false, true) => InsertKind::Ignore,
            (false, false) => InsertKind::Insert,
        };
        let insert =
            InsertStatement { kind, ignore, table, columns, source, partitions, row_alias, on_duplicate };
        Ok(Statement::Insert(Box::new(insert)))
    }

    /// Parses the rest of LOAD DATA.
    pub(crate) fn parse_load_data(&mut self) -> SqlResult<Statement> {
        let is_xml = self.expect_any_keyword(&["DATA", "XML"])? == "XML";
        self.skip_any_keyword(&["LOW_PRIORITY", "CONCURRENT"]);
        let local = self.skip_word("LOCAL");
        if self.skip_any_keyword(&["FROM S3", "S3"]).is_some() {
            self.skip_to_statement_end();
            let feature = if is_xml { "LOAD XML FROM S3" } else { "LOAD DATA FROM S3" };
            return Ok(Command::Unsupported(feature).into());
        }
        if is_xml {
            return Err(SqlError::unsupported("LOAD XML"));
        }
        let file = self.parse_after_keyword("INFILE", Self::parse_string)?;
        // As in MySQL's LOAD DATA LOCAL, duplicate rows are ignored unless REPLACE is given, because the
        // server cannot interrupt the client's upload.
        let ignore = self.skip_any_keyword(&["REPLACE", "IGNORE"]) != Some("REPLACE");
        let table = self.parse_after_keyword("INTO TABLE", Self::parse_qualified_name)?;
        let partitions = self.parse_partition_selection()?;
        let mut spec = CollationSpec::default();
        self.parse_charset_or_collate(&mut spec)?;
        let named = spec.charset.as_deref();
        let charset = named.filter(|name| *name != "binary").map(charset_default_collation).transpose()?;
        let mut format = self.parse_file_format(file, charset.and_then(|_| Charset::by_name(named?)))?;
        format.binary = named == Some("binary");
        let fields = if self.is_op("(") {
            Some(self.parse_paren_list_or_empty(Self::parse_into_target)?)
        } else {
            None
        };
        let fields = fields.filter(|fields| !fields.is_empty());
        let set = self.parse_list_if_keyword("SET", Self::parse_assignment)?;
        let columns = fields.as_ref().map(|fields| {
            let is_set = |name: &String| set.iter().any(|it| it.column.eq_ignore_ascii_case(name));
            let own = fields.iter().filter_map(|field| match field {
                IntoTarget::Local(_, name) if !is_set(name) => Some(name.clone()),
                _ => None,
            });
            own.chain(set.iter().map(|assignment| assignment.column.clone())).collect()
        });
        Ok(Statement::Insert(Box::new(InsertStatement {
            kind: if ignore { InsertKind::Ignore } else { InsertKind::Replace },
            ignore,
            table,
            columns,
            source: InsertValues::File(Box::new(LoadDataSource { format, local, fields, set })),
            partitions,
            row_alias: None,
            on_duplicate: Vec::new(),
        })))
    }

    pub(super) fn parse_file_format(
        &mut self,
        name: String,
        charset: Option<Charset>,
    ) -> SqlResult<LoadDataFormat> {
        let mut format = LoadDataFormat::new(name, charset);
        if self.skip_any_keyword(&["FIELDS", "COLUMNS"]).is_some() {
            let parts = ["TERMINATED BY", "OPTIONALLY ENCLOSED BY", "ENCLOSED BY", "ESCAPED BY"];
            while let Some(part) = self.skip_any_keyword(&parts) {
                match part {
                    "TERMINATED BY" => format.field_terminator = self.parse_separator()?,
                    "ESCAPED BY" => format.escape = self.parse_single_byte_separator()?,
                    _ => format.enclosure = self.parse_single_byte_separator()?,
                }
            }
        }
        if self.skip_word("LINES") {
            while let Some(ends) = self.skip_one_of(&[("TERMINATED BY", true), ("STARTING BY", false)]) {
                *(if ends { &mut format.line_terminator } else { &mut format.line_prefix }) =
                    self.parse_separator()?;
            }
        }
        if format.field_terminator.is_empty() && format.enclosure.is_none() {
            return Err(SqlError::unsupported("LOAD DATA with fixed-width fields"));
        }
        if self.skip_word("IGNORE") {
            format.ignore_lines = self.parse_unsigned()?;
            self.expect_any_keyword(&["LINES", "ROWS"])?;
        }
        Ok(format)
    }

    fn parse_separator(&mut self) -> SqlResult<Vec<u8>> {
        match self.parse_expr()?.kind {
            ExprKind::Str(text) => Ok(text.into_bytes()),
            ExprKind::Bytes(bytes) => Ok(bytes),
            _ => Err(self.unexpected()),
        }
    }

    fn parse_single_byte_separator(&mut self) -> SqlResult<Option<u8>> {
        match self.parse_separator()?[..] {
            [] => Ok(None),
            [one] => Ok(Some(one)),
            _ => Err(SqlError::wrong_field_terminators()),
        }
    }

    fn parse_assignment(&mut self) -> SqlResult<Assignment> {
        let (qualifier, column) = self.parse_column_name()?;
        self.expect_assignment_op()?;
        Ok(Assignment { qualifier, column, value: self.parse_expr()? })
    }

    /// Consumes `=` or `:=`.
    pub(crate) fn expect_assignment_op(&mut self) -> SqlResult<()> {
        if self.skip_op("=") { Ok(()) } else { self.expect_op(":=") }
    }

    /// Parses the rest of UPDATE.
    pub(crate) fn parse_update(&mut self, with: WithClause) -> SqlResult<Statement> {
        self.skip_word("LOW_PRIORITY");
        let ignore = self.skip_word("IGNORE");
        let tables = self.parse_table_refs()?;
        self.expect_word("SET")?;
        let (assignments, assigns) = self.track_assignments(|p| p.parse_list(Self::parse_assignment))?;
        let rows = RowSelectionClauses {
            assigns_variables: assigns,
            ..self.parse_dml_clauses(ignore, with, tables)?
        };
        Ok(Statement::Update(Box::new(rows), assignments))
    }

    /// Parses the rest of DELETE.
    pub(crate) fn parse_delete(&mut self, with: WithClause) -> SqlResult<Statement> {
        let mut ignore = false;
        while let Some(word) = self.skip_any_keyword(&["LOW_PRIORITY", "QUICK", "IGNORE"]) {
            ignore |= word == "IGNORE";
        }
        let (from, position) = (self.skip_word("FROM"), self.position());
        let targets = self.parse_list(Self::parse_delete_target);
        if from && !(targets.is_ok() && self.is_word("USING")) {
            self.rewind(position);
            let table = self.parse_table_refs()?;
            if !matches!(table, TableRef::Table { .. }) {
                self.rewind(position);
                return Err(self.unexpected());
            }
            return Ok(Statement::Delete(Box::new(self.parse_dml_clauses(ignore, with, table)?), Vec::new()));
        }
        let (targets, tables) = (
            targets?,
            self.parse_after_keyword(if from { "USING" } else { "FROM" }, Self::parse_table_refs)?,
        );
        // A multi-table DELETE allows neither ORDER BY nor LIMIT.
        let filter = self.parse_if_keyword("WHERE", Self::parse_expr)?;
        let rows = RowSelectionClauses {
            ignore,
            with,
            tables,
            filter,
            order_by: Vec::new(),
            limit: None,
            assigns_variables: false,
        };
        Ok(Statement::Delete(Box::new(rows), targets))
    }

    /// Parses `[WHERE …] [ORDER BY …] [LIMIT …]`.
    fn parse_dml_clauses(
        &mut self,
        ignore: bool,
        with: WithClause,
        tables: TableRef,
    ) -> SqlResult<RowSelectionClauses> {
        let filter = self.parse_if_keyword("WHERE", Self::parse_expr)?;
        let order_by = self.parse_order_by()?;
        let limit =
            self.parse_if_keyword("LIMIT", |p| Ok(Limit { count: p.parse_limit_value()?, offset: None }))?;
        Ok(RowSelectionClauses { ignore, with, tables, filter, order_by, limit, assigns_variables: false })
    }

    /// Parses `[db.]table[.*]`.
    fn parse_delete_target(&mut self) -> SqlResult<QualifiedName> {
        let first = self.parse_folded_identifier()?;
        if !self.skip_op(".") || self.skip_op("*") {
            return Ok(QualifiedName { database: None, name: first });
        }
        let name = fold_name(self.parse_any_identifier()?);
        if self.skip_op(".") {
            self.expect_op("*")?;
        }
        Ok(QualifiedName { database: Some(first), name })
    }
}
