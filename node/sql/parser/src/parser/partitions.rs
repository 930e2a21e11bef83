//! Parsing of PARTITION BY, and of the ALTER TABLE clauses that manage partitions.

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::schema::partitions::{
    MAX_PARTITIONS, MAXVALUE, Partition, PartitionMethod, PartitionValues, Partitioning, PartitioningFunction,
};

use super::Parser;
use super::replica_text::Rewrite;
use crate::ast::{BinaryOp, Expr, ExprKind, PartitionChange};
use crate::print::print_definition_expr;

/// The functions that are allowed in a partitioning expression.
const PARTITIONING_FUNCTIONS: &str = "abs ceil ceiling datediff day dayofmonth dayofweek dayofyear extract floor hour microsecond \
    minute mod month quarter second time_to_sec to_days to_seconds unix_timestamp weekday year yearweek";

fn is_valid_partition_expr(expr: &Expr) -> bool {
    use BinaryOp::{Add, IntegerDivide, Modulo, Multiply, Subtract};
    match &expr.kind {
        ExprKind::Column { .. } | ExprKind::Int(_) | ExprKind::Bytes(_) => true,
        ExprKind::Negate(inner) => is_valid_partition_expr(inner),
        ExprKind::Binary(Add | Subtract | Multiply | IntegerDivide | Modulo, left, right) => {
            is_valid_partition_expr(left) && is_valid_partition_expr(right)
        }
        ExprKind::Function(call) => {
            PARTITIONING_FUNCTIONS.split(' ').any(|name| name == call.name)
                && call.args.iter().all(is_valid_partition_expr)
        }
        _ => false,
    }
}

impl Parser<'_> {
    /// Parses an optional PARTITION BY clause.
    pub(crate) fn parse_partitioning(&mut self) -> SqlResult<Option<Box<Partitioning>>> {
        if !self.skip_word("PARTITION BY") {
            return Ok(None);
        }
        let rule = self.parse_partition_method()?;
        let count = self.parse_if_keyword("PARTITIONS", Self::parse_partition_count)?;
        let (mut within, mut subpartition_count) = (None, None);
        if self.skip_word("SUBPARTITION BY") {
            within = Some(self.parse_partition_method()?);
            subpartition_count = self.parse_if_keyword("SUBPARTITIONS", Self::parse_partition_count)?;
        }
        self.reject_if(
            within.as_ref().is_some_and(|within| {
                matches!(within.method, PartitionMethod::Range | PartitionMethod::List)
            }),
        )?;
        if within.is_some() && matches!(rule.method, PartitionMethod::Hash | PartitionMethod::Key) {
            return Err(SqlError::subpartition_error());
        }
        let defined = self.parse_optional_paren_list(Self::parse_partition_definition)?;
        let named = !defined.is_empty();
        if named && count.is_some_and(|count| count != defined.len()) {
            return Err(SqlError::partition_wrong_no_part_error());
        }
        if !named && matches!(rule.method, PartitionMethod::Range | PartitionMethod::List) {
            return Err(SqlError::partitions_must_be_defined_error(rule.method.name()));
        }
        let mut partitions = if named { defined } else { numbered_partitions(0, count.unwrap_or(1)) };
        let named_within = partitions.iter().any(|partition| !partition.subpartitions.is_empty());
        if within.is_some() {
            let count = subpartition_count
                .or(partitions.first().map(|first| first.subpartitions.len()).filter(|n| *n > 0));
            assign_subpartitions(&mut partitions, count.unwrap_or(1))?;
        }
        self.reject_if(within.is_none() && named_within)?;
        Ok(Some(Box::new(Partitioning {
            rule,
            partitions,
            subpartition_rule: within,
            explicit_names: named,
            explicit_subpartition_names: named_within,
        })))
    }

    fn parse_partition_count(&mut self) -> SqlResult<usize> {
        match self.parse_unsigned()? {
            0 => Err(SqlError::no_parts_error()),
            count => Ok(usize::try_from(count).unwrap_or(usize::MAX)),
        }
    }

    fn parse_partition_method(&mut self) -> SqlResult<PartitioningFunction> {
        let linear = self.skip_word("LINEAR");
        let by = match self.skip_any_keyword(&["RANGE", "LIST", "HASH", "KEY"]) {
            Some("RANGE") if !linear => PartitionMethod::Range,
            Some("LIST") if !linear => PartitionMethod::List,
            Some("HASH") => PartitionMethod::Hash,
            Some("KEY") => PartitionMethod::Key,
            _ => return Err(self.unexpected()),
        };
        let mut uses_old_hash = false;
        if by == PartitionMethod::Key && self.skip_word("ALGORITHM") {
            self.expect_op("=")?;
            uses_old_hash = self.parse_unsigned()? == 1;
        }
        if by == PartitionMethod::Key || by != PartitionMethod::Hash && self.skip_word("COLUMNS") {
            let columns = self.parse_paren_list_or_empty(Self::parse_identifier)?;
            return Ok(PartitioningFunction { method: by, linear, expression: None, columns, uses_old_hash });
        }
        let expression = self.in_parens(Self::parse_expr)?;
        let printed =
            if is_valid_partition_expr(&expression) { print_definition_expr(&expression) } else { None };
        let expression = Some(printed.ok_or_else(SqlError::partition_function_is_not_allowed)?);
        Ok(PartitioningFunction { method: by, linear, expression, columns: Vec::new(), uses_old_hash })
    }

    /// Parses `PARTITION name VALUES …`.
    fn parse_partition_definition(&mut self) -> SqlResult<Partition> {
        let name = self.parse_after_keyword("PARTITION", Self::parse_identifier)?;
        let values = if self.skip_word("VALUES LESS THAN") {
            PartitionValues::LessThan(self.parse_partition_values(self.is_word("MAXVALUE"))?)
        } else if self.skip_word("VALUES IN") {
            PartitionValues::In(self.parse_paren_list(|p| p.parse_partition_values(!p.is_op("(")))?)
        } else {
            PartitionValues::Any
        };
        let comment = self.parse_partition_options()?;
        let within = self.parse_optional_paren_list(|p| {
            let name = p.parse_after_keyword("SUBPARTITION", Self::parse_identifier_or_string)?;
            p.parse_partition_options()?;
            Ok(name)
        })?;
        Ok(Partition { name, values, comment, subpartitions: within })
    }

    /// Parses a partition's options and returns its comment. Storage options are ignored.
    fn parse_partition_options(&mut self) -> SqlResult<String> {
        let mut comment = String::new();
        loop {
            let first = self.at;
            self.skip_word("STORAGE");
            if self.skip_option_name("COMMENT") {
                comment = self.parse_comment()?;
                continue;
            } else if self.skip_any_keyword(&["DATA", "INDEX"]).is_some() {
                self.expect_word("DIRECTORY")?;
                self.skip_op("=");
                self.parse_string()?;
            } else if !self.skip_ignored_option(&[
                "ENGINE",
                "MAX_ROWS",
                "MIN_ROWS",
                "TABLESPACE",
                "NODEGROUP",
            ]) {
                return Ok(comment);
            }
            self.rewrite_from(first, Rewrite::REMOVE);
        }
    }

    /// Returns the source text of a partition's parenthesized VALUES, or, if `single` is set, of one value
    /// without parentheses. The values are evaluated when the table is created.
    fn parse_partition_values(&mut self, single: bool) -> SqlResult<Vec<String>> {
        let value = |p: &mut Self| {
            Ok(if p.skip_word("MAXVALUE") { MAXVALUE } else { p.capture_source(Self::parse_expr)? }
                .to_owned())
        };
        if single { Ok(vec![value(self)?]) } else { self.parse_paren_list(value) }
    }

    /// Parses an ALTER TABLE clause that manages partitions, if one is next.
    pub(crate) fn parse_partition_change(&mut self) -> SqlResult<Option<PartitionChange>> {
        if let Some(by) = self.parse_partitioning()? {
            return Ok(Some(PartitionChange::Repartition(by)));
        }
        if self.skip_word("REMOVE PARTITIONING") {
            return Ok(Some(PartitionChange::Remove));
        }
        if !self.is_word_at(1, "PARTITION") {
            return Ok(None);
        }
        let unsupported = ["ANALYZE", "CHECK", "OPTIMIZE", "REPAIR", "DISCARD", "IMPORT"];
        let supported = ["ADD", "DROP", "TRUNCATE", "REORGANIZE", "COALESCE", "REBUILD", "EXCHANGE"];
        let Some(word) = self.skip_any_keyword(&supported).or_else(|| self.skip_any_keyword(&unsupported))
        else {
            return Ok(None);
        };
        self.skip_token().skip_any_keyword(&["NO_WRITE_TO_BINLOG", "LOCAL"]);
        Ok(Some(match word {
            "ADD" => match self.parse_if_keyword("PARTITIONS", Self::parse_partition_count)? {
                Some(count) => PartitionChange::AddCount(count),
                None => PartitionChange::Add(self.parse_paren_list(Self::parse_partition_definition)?),
            },
            "COALESCE" => {
                PartitionChange::Coalesce(usize::try_from(self.parse_unsigned()?).unwrap_or(usize::MAX))
            }
            "DROP" => PartitionChange::Drop(self.parse_list(Self::parse_identifier)?),
            "TRUNCATE" => PartitionChange::Truncate(self.parse_partition_names()?),
            "REORGANIZE" => {
                let names = self.parse_list(Self::parse_identifier)?;
                self.expect_word("INTO")?;
                PartitionChange::Reorganize(names, self.parse_paren_list(Self::parse_partition_definition)?)
            }
            "EXCHANGE" => {
                let partition = self.parse_identifier()?;
                self.expect_word("WITH")?;
                let table = self.parse_after_keyword("TABLE", Self::parse_table_name)?;
                self.skip_any_keyword(&["WITH VALIDATION", "WITHOUT VALIDATION"]);
                PartitionChange::Exchange { partition, table }
            }
            "REBUILD" => self.parse_partition_names().map(|_| PartitionChange::Rebuild)?,
            other => return Err(SqlError::unsupported(format!("{other} PARTITION"))),
        }))
    }

    /// Parses a list of partition names. ALL yields an empty list.
    pub(super) fn parse_partition_names(&mut self) -> SqlResult<Vec<String>> {
        if self.skip_word("ALL") { Ok(Vec::new()) } else { self.parse_list(Self::parse_identifier) }
    }
}

/// Creates `count` partitions with the default names `p<n>`, numbered from `first`.
pub fn numbered_partitions(first: usize, count: usize) -> Vec<Partition> {
    let one = |number| Partition {
        name: format!("p{number}"),
        values: PartitionValues::Any,
        comment: String::new(),
        subpartitions: Vec::new(),
    };
    (first..first + count.min(MAX_PARTITIONS + 1)).map(one).collect()
}

/// Gives each partition `count` subpartitions, with default names unless they are declared.
pub fn assign_subpartitions(partitions: &mut [Partition], count: usize) -> SqlResult<()> {
    for partition in partitions {
        if partition.subpartitions.is_empty() {
            let count = count.min(MAX_PARTITIONS + 1);
            partition.subpartitions =
                (0..count).map(|number| format!("{}sp{number}", partition.name)).collect();
        }
        if partition.subpartitions.len() != count {
            return Err(SqlError::partition_wrong_no_subpart_error());
        }
    }
    Ok(())
}
