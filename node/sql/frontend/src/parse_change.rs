//! INSERT, REPLACE, UPDATE and DELETE.

use node_sql_catalog::load::FileFormat;
use node_sql_catalog::plan::InsertKind;
use node_sql_types::charset::Charset;
use node_sql_types::collation::charset_named;
use node_sql_types::error::{SqlError, SqlResult};

use super::ast::{
    Assignment, ChangedRows, CollationSpec, ExprKind, FileValues, InsertStatement, InsertValues, Into, Name,
    Statement, TableRef, With,
};
use super::parser::Parser;

impl Parser<'_> {
    /// What follows INSERT and REPLACE.
    pub(crate) fn insert(&mut self, replace: bool) -> SqlResult<Statement> {
        self.skip_any(&["LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY"]);
        let ignore = self.skip_word("IGNORE");
        self.skip_word("INTO");
        let table = self.name()?;
        let partitions = self.partitions()?;
        let mut columns = None;
        if self.is_op("(") && !self.at_query() {
            columns = Some(self.possibly_none(|p| Ok(p.column_name()?.1))?);
        }
        let source = if self.skip_word("SET") {
            let (names, values) =
                self.list(Self::assignment)?.into_iter().map(|a| (a.column, a.value)).unzip();
            columns = Some(names);
            InsertValues::Rows(vec![values])
        } else if self.skip_any(&["VALUES", "VALUE"]).is_some() {
            let row = self.is_word("ROW");
            InsertValues::Rows(self.list(|p| {
                if row {
                    p.expect_word("ROW")?;
                }
                p.possibly_none(Self::expr)
            })?)
        } else {
            InsertValues::Query(Box::new(self.query()?))
        };
        let row_alias = self.after("AS", |p| Ok((p.identifier()?, p.optional_list(Self::identifier)?)))?;
        let on_duplicate =
            if replace { Vec::new() } else { self.list_after("ON DUPLICATE KEY UPDATE", Self::assignment)? };
        let kind = match (replace, ignore) {
            (true, _) => InsertKind::Replace,
            (false, true) => InsertKind::Ignore,
            (false, false) => InsertKind::Insert,
        };
        let insert =
            InsertStatement { kind, ignore, table, columns, source, partitions, row_alias, on_duplicate };
        Ok(Statement::Insert(Box::new(insert)))
    }

    /// What follows LOAD.
    pub(crate) fn load(&mut self) -> SqlResult<Statement> {
        if self.skip_word("XML") {
            return Err(SqlError::unsupported("LOAD XML"));
        }
        self.expect_word("DATA")?;
        self.skip_any(&["LOW_PRIORITY", "CONCURRENT"]);
        let local = self.skip_word("LOCAL");
        if self.skip_word("FROM") {
            return Err(SqlError::unsupported("LOAD DATA FROM S3"));
        }
        let file = self.following("INFILE", Self::string)?;
        // Nobody can stop the client in the middle of its file.
        let ignore = self.skip_any(&["REPLACE", "IGNORE"]) != Some("REPLACE");
        let table = self.following("INTO TABLE", Self::name)?;
        let partitions = self.partitions()?;
        let mut spec = CollationSpec::default();
        self.charset(&mut spec)?;
        let named = spec.charset.as_deref();
        let charset = named.filter(|name| *name != "binary").map(charset_named).transpose()?;
        let mut format = self.file_format(file, charset.and_then(|_| Charset::by_name(named?)))?;
        format.binary = named == Some("binary");
        let fields = if self.is_op("(") { Some(self.possibly_none(Self::target_of_into)?) } else { None };
        let fields = fields.filter(|fields| !fields.is_empty());
        let set = self.list_after("SET", Self::assignment)?;
        let columns = fields.as_ref().map(|fields| {
            let is_set = |name: &String| set.iter().any(|it| it.column.eq_ignore_ascii_case(name));
            let own = fields.iter().filter_map(|field| match field {
                Into::Local(_, name) if !is_set(name) => Some(name.clone()),
                _ => None,
            });
            own.chain(set.iter().map(|assignment| assignment.column.clone())).collect()
        });
        Ok(Statement::Insert(Box::new(InsertStatement {
            kind: if ignore { InsertKind::Ignore } else { InsertKind::Replace },
            ignore,
            table,
            columns,
            source: InsertValues::File(Box::new(FileValues { format, local, fields, set })),
            partitions,
            row_alias: None,
            on_duplicate: Vec::new(),
        })))
    }

    pub(super) fn file_format(&mut self, name: String, charset: Option<Charset>) -> SqlResult<FileFormat> {
        let mut format = FileFormat::new(name, charset);
        if self.skip_any(&["FIELDS", "COLUMNS"]).is_some() {
            let parts = ["TERMINATED BY", "OPTIONALLY ENCLOSED BY", "ENCLOSED BY", "ESCAPED BY"];
            while let Some(part) = self.skip_any(&parts) {
                match part {
                    "TERMINATED BY" => format.field_end = self.separator()?,
                    "ESCAPED BY" => format.escape = self.one_separator()?,
                    _ => format.enclosure = self.one_separator()?,
                }
            }
        }
        if self.skip_word("LINES") {
            while let Some(ends) = self.one_of(&[("TERMINATED BY", true), ("STARTING BY", false)]) {
                *(if ends { &mut format.line_end } else { &mut format.line_start }) = self.separator()?;
            }
        }
        if format.field_end.is_empty() && format.enclosure.is_none() {
            return Err(SqlError::unsupported("LOAD DATA with fields of fixed width"));
        }
        if self.skip_word("IGNORE") {
            format.skipped = self.unsigned()?;
            self.expect_any(&["LINES", "ROWS"])?;
        }
        Ok(format)
    }

    fn separator(&mut self) -> SqlResult<Vec<u8>> {
        match self.expr()?.kind {
            ExprKind::Str(text) => Ok(text.into_bytes()),
            ExprKind::Bytes(bytes) => Ok(bytes),
            _ => Err(self.unexpected()),
        }
    }

    fn one_separator(&mut self) -> SqlResult<Option<u8>> {
        match self.separator()?[..] {
            [] => Ok(None),
            [one] => Ok(Some(one)),
            _ => Err(SqlError::wrong_field_terminators()),
        }
    }

    fn assignment(&mut self) -> SqlResult<Assignment> {
        let (qualifier, column) = self.column_name()?;
        self.assign_op()?;
        Ok(Assignment { qualifier, column, value: self.expr()? })
    }

    /// `=` or `:=`.
    pub(crate) fn assign_op(&mut self) -> SqlResult<()> {
        if self.skip_op("=") { Ok(()) } else { self.expect_op(":=") }
    }

    /// What follows UPDATE.
    pub(crate) fn update(&mut self, with: With) -> SqlResult<Statement> {
        self.skip_word("LOW_PRIORITY");
        let ignore = self.skip_word("IGNORE");
        let tables = self.table_refs()?;
        self.expect_word("SET")?;
        let (assignments, assigns) = self.assigning(|p| p.list(Self::assignment))?;
        let rows = ChangedRows { assigns, ..self.changed_rows(ignore, with, tables)? };
        Ok(Statement::Update(Box::new(rows), assignments))
    }

    /// What follows DELETE.
    pub(crate) fn delete(&mut self, with: With) -> SqlResult<Statement> {
        let mut ignore = false;
        while let Some(word) = self.skip_any(&["LOW_PRIORITY", "QUICK", "IGNORE"]) {
            ignore |= word == "IGNORE";
        }
        let (from, position) = (self.skip_word("FROM"), self.position());
        let targets = self.list(Self::target);
        if from && !(targets.is_ok() && self.is_word("USING")) {
            self.rewind(position);
            let table = self.table_refs()?;
            if !matches!(table, TableRef::Table { .. }) {
                self.rewind(position);
                return Err(self.unexpected());
            }
            return Ok(Statement::Delete(Box::new(self.changed_rows(ignore, with, table)?), Vec::new()));
        }
        let (targets, tables) =
            (targets?, self.following(if from { "USING" } else { "FROM" }, Self::table_refs)?);
        // Of several tables, neither in an order nor some only.
        let filter = self.after("WHERE", Self::expr)?;
        let rows =
            ChangedRows { ignore, with, tables, filter, order_by: Vec::new(), limit: None, assigns: false };
        Ok(Statement::Delete(Box::new(rows), targets))
    }

    /// `[WHERE …] [ORDER BY …] [LIMIT …]`
    fn changed_rows(&mut self, ignore: bool, with: With, tables: TableRef) -> SqlResult<ChangedRows> {
        let filter = self.after("WHERE", Self::expr)?;
        let order_by = self.order_by()?;
        let limit = self.limit()?;
        Ok(ChangedRows { ignore, with, tables, filter, order_by, limit, assigns: false })
    }

    /// `[db.]table[.*]`
    fn target(&mut self) -> SqlResult<Name> {
        let first = self.identifier()?;
        if !self.skip_op(".") || self.skip_op("*") {
            return Ok(Name { database: None, name: first });
        }
        let name = self.identifier_after_point()?;
        if self.skip_op(".") {
            self.expect_op("*")?;
        }
        Ok(Name { database: Some(first), name })
    }
}
