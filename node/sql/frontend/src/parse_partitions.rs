//! PARTITION BY, and the parts of ALTER TABLE that change it.

use node_sql_catalog::partitions::{By, MAXVALUE, PARTITIONS_MAX, Partition, Partitioning, Rule, Values};
use node_sql_catalog::plan::PartitionChange;
use node_sql_types::error::{SqlError, SqlResult};

use super::ast::{BinaryOp, Expr, ExprKind};
use super::parser::Parser;
use super::print::print;

/// Functions that may tell rows apart.
const FUNCTIONS: &str = "abs ceil ceiling datediff day dayofmonth dayofweek dayofyear extract floor hour microsecond \
    minute mod month quarter second time_to_sec to_days to_seconds unix_timestamp weekday year yearweek";

/// Whether an expression may tell rows apart.
fn is_rule(expr: &Expr) -> bool {
    use BinaryOp::{Add, IntegerDivide, Modulo, Multiply, Subtract};
    match &expr.kind {
        ExprKind::Column { .. } | ExprKind::Int(_) | ExprKind::Bytes(_) => true,
        ExprKind::Negate(inner) => is_rule(inner),
        ExprKind::Binary(Add | Subtract | Multiply | IntegerDivide | Modulo, left, right) => {
            is_rule(left) && is_rule(right)
        }
        ExprKind::Function(call) => {
            FUNCTIONS.split(' ').any(|name| name == call.name) && call.args.iter().all(is_rule)
        }
        _ => false,
    }
}

impl Parser<'_> {
    /// `PARTITION BY …`, if it is here.
    pub(crate) fn partitioning(&mut self) -> SqlResult<Option<Box<Partitioning>>> {
        if !self.skip_word("PARTITION BY") {
            return Ok(None);
        }
        let rule = self.partition_rule()?;
        let count = self.after("PARTITIONS", Self::partition_count)?;
        let (mut within, mut count_within) = (None, None);
        if self.skip_word("SUBPARTITION BY") {
            within = Some(self.partition_rule()?);
            count_within = self.after("SUBPARTITIONS", Self::partition_count)?;
        }
        self.refuse_if(within.as_ref().is_some_and(|within| matches!(within.by, By::Range | By::List)))?;
        if within.is_some() && matches!(rule.by, By::Hash | By::Key) {
            return Err(SqlError::subpartition_error());
        }
        let defined = self.optional_list(Self::partition)?;
        let named = !defined.is_empty();
        if named && count.is_some_and(|count| count != defined.len()) {
            return Err(SqlError::partition_wrong_no_part_error());
        }
        if !named && matches!(rule.by, By::Range | By::List) {
            return Err(SqlError::partitions_must_be_defined_error(rule.by.name()));
        }
        let mut partitions = if named { defined } else { numbered(0, count.unwrap_or(1)) };
        let named_within = partitions.iter().any(|partition| !partition.within.is_empty());
        if within.is_some() {
            let count =
                count_within.or(partitions.first().map(|first| first.within.len()).filter(|n| *n > 0));
            subpartition(&mut partitions, count.unwrap_or(1))?;
        }
        self.refuse_if(within.is_none() && named_within)?;
        Ok(Some(Box::new(Partitioning { rule, partitions, within, named, named_within })))
    }

    fn partition_count(&mut self) -> SqlResult<usize> {
        match self.unsigned()? {
            0 => Err(SqlError::no_parts_error()),
            count => Ok(usize::try_from(count).unwrap_or(usize::MAX)),
        }
    }

    fn partition_rule(&mut self) -> SqlResult<Rule> {
        let linear = self.skip_word("LINEAR");
        let by = match self.skip_any(&["RANGE", "LIST", "HASH", "KEY"]) {
            Some("RANGE") if !linear => By::Range,
            Some("LIST") if !linear => By::List,
            Some("HASH") => By::Hash,
            Some("KEY") => By::Key,
            _ => return Err(self.unexpected()),
        };
        if by == By::Key && self.skip_word("ALGORITHM") {
            self.expect_op("=")?;
            self.unsigned()?;
        }
        if by == By::Key || by != By::Hash && self.skip_word("COLUMNS") {
            let columns = self.possibly_none(Self::identifier)?;
            return Ok(Rule { by, linear, expression: None, columns });
        }
        let expression = self.enclosed(Self::expr)?;
        let shown = if is_rule(&expression) { print(&expression) } else { None };
        let expression = Some(shown.ok_or_else(SqlError::partition_function_is_not_allowed)?);
        Ok(Rule { by, linear, expression, columns: Vec::new() })
    }

    /// `PARTITION name VALUES …`.
    fn partition(&mut self) -> SqlResult<Partition> {
        let name = self.following("PARTITION", Self::identifier)?;
        let values = if self.skip_word("VALUES LESS THAN") {
            Values::Below(self.partition_values(self.is_word("MAXVALUE"))?)
        } else if self.skip_word("VALUES IN") {
            Values::In(self.parenthesized(|p| p.partition_values(!p.is_op("(")))?)
        } else {
            Values::Any
        };
        let comment = self.partition_options()?;
        let within = self.optional_list(|p| {
            let name = p.following("SUBPARTITION", Self::identifier_or_string)?;
            p.partition_options()?;
            Ok(name)
        })?;
        Ok(Partition { name, values, comment, within })
    }

    /// The comment among what is said of a partition; where it lies is nobody's choice here.
    fn partition_options(&mut self) -> SqlResult<String> {
        let mut comment = String::new();
        loop {
            self.skip_word("STORAGE");
            if self.setting("COMMENT") {
                comment = self.comment()?;
            } else if self.skip_any(&["DATA", "INDEX"]).is_some() {
                self.expect_word("DIRECTORY")?;
                self.skip_op("=");
                self.string()?;
            } else if !self.skip_setting(&["ENGINE", "MAX_ROWS", "MIN_ROWS", "TABLESPACE", "NODEGROUP"]) {
                return Ok(comment);
            }
        }
    }

    /// Values in parentheses, or a `single` one without, as they are written: they are evaluated when the table is made.
    fn partition_values(&mut self, single: bool) -> SqlResult<Vec<String>> {
        let value = |p: &mut Self| {
            Ok(if p.skip_word("MAXVALUE") { MAXVALUE } else { p.written(Self::expr)? }.to_owned())
        };
        if single { Ok(vec![value(self)?]) } else { self.parenthesized(value) }
    }

    /// A part of ALTER TABLE that is about partitions, if it is here.
    pub(crate) fn partition_change(&mut self) -> SqlResult<Option<PartitionChange>> {
        if let Some(by) = self.partitioning()? {
            return Ok(Some(PartitionChange::By(by)));
        }
        if self.skip_word("REMOVE PARTITIONING") {
            return Ok(Some(PartitionChange::Remove));
        }
        if !self.is_word_at(1, "PARTITION") {
            return Ok(None);
        }
        let refused = ["ANALYZE", "CHECK", "OPTIMIZE", "REPAIR", "EXCHANGE", "DISCARD", "IMPORT"];
        let known = ["ADD", "DROP", "TRUNCATE", "REORGANIZE", "COALESCE", "REBUILD"];
        let Some(word) = self.skip_any(&known).or_else(|| self.skip_any(&refused)) else { return Ok(None) };
        self.behind().skip_any(&["NO_WRITE_TO_BINLOG", "LOCAL"]);
        Ok(Some(match word {
            "ADD" => match self.after("PARTITIONS", Self::partition_count)? {
                Some(count) => PartitionChange::AddSome(count),
                None => PartitionChange::Add(self.parenthesized(Self::partition)?),
            },
            "COALESCE" => PartitionChange::Coalesce(usize::try_from(self.unsigned()?).unwrap_or(usize::MAX)),
            "DROP" => PartitionChange::Drop(self.list(Self::identifier)?),
            "TRUNCATE" => PartitionChange::Truncate(self.some_partitions()?),
            "REORGANIZE" => {
                let names = self.list(Self::identifier)?;
                self.expect_word("INTO")?;
                PartitionChange::Reorganize(names, self.parenthesized(Self::partition)?)
            }
            "REBUILD" => self.some_partitions().map(|_| PartitionChange::Rebuild)?,
            other => return Err(SqlError::unsupported(format!("{other} PARTITION"))),
        }))
    }

    /// Names of partitions; none: ALL.
    pub(super) fn some_partitions(&mut self) -> SqlResult<Vec<String>> {
        if self.skip_word("ALL") { Ok(Vec::new()) } else { self.list(Self::identifier) }
    }
}

/// Partitions that have no names of their own.
pub fn numbered(first: usize, count: usize) -> Vec<Partition> {
    let one = |number| Partition {
        name: format!("p{number}"),
        values: Values::Any,
        comment: String::new(),
        within: Vec::new(),
    };
    (first..first + count.min(PARTITIONS_MAX + 1)).map(one).collect()
}

/// Gives partitions their subpartitions, so many each.
pub fn subpartition(partitions: &mut [Partition], count: usize) -> SqlResult<()> {
    for partition in partitions {
        if partition.within.is_empty() {
            let count = count.min(PARTITIONS_MAX + 1);
            partition.within = (0..count).map(|number| format!("{}sp{number}", partition.name)).collect();
        }
        if partition.within.len() != count {
            return Err(SqlError::partition_wrong_no_subpart_error());
        }
    }
    Ok(())
}
