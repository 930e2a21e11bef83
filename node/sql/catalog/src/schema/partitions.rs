//! Table partitioning (PARTITION BY), implemented as predicates on rows.
//!
//! Rows are stored together in key order regardless of partitioning. Each partition is a MySQL predicate that
//! is added to any statement naming the partition, so ordinary indexes find its rows. Repartitioning moves no
//! data, and dropping a partition costs as much as deleting its rows.

use std::fmt::{Display, Formatter};

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::keywords::is_keyword;
use node_sql_types::literals::{quote_identifier, quote_string};
use serde::{Deserialize, Serialize};

use crate::catalog::TableDef;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionMethod {
    Range,
    List,
    Hash,
    Key,
}

impl PartitionMethod {
    pub fn name(self) -> &'static str {
        match self {
            Self::Range => "RANGE",
            Self::List => "LIST",
            Self::Hash => "HASH",
            Self::Key => "KEY",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitioningFunction {
    #[serde(rename = "by")]
    pub method: PartitionMethod,
    pub linear: bool,
    /// The partitioning expression as displayed SQL text.
    pub expression: Option<String>,
    /// The columns of RANGE COLUMNS, LIST COLUMNS or KEY partitioning. An empty KEY list means the primary
    /// key.
    pub columns: Vec<String>,
}

/// The VALUES clause of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionValues {
    /// No VALUES clause: HASH and KEY assign rows by partition number.
    Any,
    /// VALUES LESS THAN: one SQL literal or MAXVALUE per column.
    #[serde(rename = "Below")]
    LessThan(Vec<String>),
    /// VALUES IN: tuples of SQL literals.
    In(Vec<Vec<String>>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    pub name: String,
    pub values: PartitionValues,
    pub comment: String,
    #[serde(rename = "within")]
    pub subpartitions: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partitioning {
    pub rule: PartitioningFunction,
    pub partitions: Vec<Partition>,
    /// SUBPARTITION BY.
    #[serde(rename = "within")]
    pub subpartition_rule: Option<PartitioningFunction>,
    /// The partitions were named explicitly, so SHOW CREATE TABLE lists each one.
    #[serde(rename = "named")]
    pub explicit_names: bool,
    #[serde(rename = "named_within")]
    pub explicit_subpartition_names: bool,
}

/// Maximum number of partitions per table, including subpartitions.
pub const MAX_PARTITIONS: usize = 8192;
pub const MAXVALUE: &str = "MAXVALUE";

impl PartitioningFunction {
    /// Returns the SQL expressions that are compared or hashed to choose a partition.
    fn partition_key_expressions(&self, table: &TableDef) -> Vec<String> {
        if let Some(expression) = &self.expression {
            return vec![format!("({expression})")];
        }
        self.column_names(table).iter().map(|name| quote_identifier(name)).collect()
    }

    /// Returns the partitioning columns, defaulting to the primary key. Columns inside an expression are not
    /// included.
    pub fn column_names(&self, table: &TableDef) -> Vec<String> {
        match table.primary() {
            Some(primary) if self.columns.is_empty() => {
                primary.columns.iter().map(|column| table.columns[*column].name.clone()).collect()
            }
            _ => self.columns.clone(),
        }
    }

    /// Returns PARTITION_METHOD as shown in `information_schema`.
    pub fn method_name(&self) -> String {
        let columns =
            if self.expression.is_none() && self.method != PartitionMethod::Key { " COLUMNS" } else { "" };
        format!("{}{}{columns}", if self.linear { "LINEAR " } else { "" }, self.method.name())
    }

    /// Returns PARTITION_EXPRESSION as shown in `information_schema`.
    pub fn expression_sql(&self) -> String {
        let quoted = || self.columns.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(",");
        self.expression.clone().unwrap_or_else(quoted)
    }

    /// Returns the predicate for partition `number` out of `count` under HASH or KEY partitioning.
    fn hash_predicate(&self, table: &TableDef, number: usize, count: usize) -> String {
        let terms = self.partition_key_expressions(table).join(",");
        let term = match self.method {
            PartitionMethod::Key => format!("CRC32(CONCAT_WS(',',{terms}))"),
            // MySQL's HASH partitioning treats NULL as the smallest BIGINT.
            _ => format!("COALESCE({terms},-9223372036854775808)"),
        };
        if self.linear {
            let mask = count.next_power_of_two() - 1;
            let (wide, narrow) = (format!("({term} & {mask})"), format!("({term} & {})", mask >> 1));
            return format!("IF({wide}>={count},{narrow},{wide})={number}");
        }
        format!("ABS(MOD({term},{count}))={number}")
    }
}

/// Returns a predicate for rows that sort lexicographically below `limit`. NULL sorts before every value.
fn less_than_predicate(terms: &[String], limit: &[String], null: bool) -> String {
    let ([term, terms @ ..], [value, values @ ..]) = (terms, limit) else { return "FALSE".to_owned() };
    if value == MAXVALUE {
        return "TRUE".to_owned();
    }
    let less = if null { format!("({term}<{value} OR {term} IS NULL)") } else { format!("{term}<{value}") };
    if terms.is_empty() {
        less
    } else {
        format!("({less} OR {term}={value} AND {})", less_than_predicate(terms, values, true))
    }
}

/// Returns a predicate for rows that sort at or above `limit`.
fn at_least_predicate(terms: &[String], limit: &[String]) -> String {
    let ([term, terms @ ..], [value, values @ ..]) = (terms, limit) else { return "TRUE".to_owned() };
    if value == MAXVALUE {
        return "FALSE".to_owned();
    }
    match terms {
        [] => format!("{term}>={value}"),
        _ => format!("({term}>{value} OR {term}={value} AND {})", at_least_predicate(terms, values)),
    }
}

fn in_list_predicate(terms: &[String], lists: &[Vec<String>]) -> String {
    let is = |list: &Vec<String>| {
        let same: Vec<String> =
            terms.iter().zip(list).map(|(term, value)| format!("{term}<=>{value}")).collect();
        format!("({})", same.join(" AND "))
    };
    let [term] = terms else { return format!("({})", lists.iter().map(is).collect::<Vec<_>>().join(" OR ")) };
    let (null, values): (Vec<&String>, Vec<&String>) =
        lists.iter().flatten().partition(|value| *value == "NULL");
    let mut alternatives = Vec::new();
    if !values.is_empty() {
        alternatives
            .push(format!("{term} IN ({})", values.into_iter().cloned().collect::<Vec<_>>().join(",")));
    }
    if !null.is_empty() {
        alternatives.push(format!("{term} IS NULL"));
    }
    format!("({})", alternatives.join(" OR "))
}

impl Partitioning {
    /// Returns the SQL predicate that selects the rows of the partition at `position`.
    fn predicate_at(&self, table: &TableDef, position: usize) -> String {
        let terms = self.rule.partition_key_expressions(table);
        match &self.partitions[position].values {
            PartitionValues::Any => self.rule.hash_predicate(table, position, self.partitions.len()),
            PartitionValues::In(lists) => in_list_predicate(&terms, lists),
            PartitionValues::LessThan(limit) => {
                match position.checked_sub(1).map(|before| &self.partitions[before].values) {
                    Some(PartitionValues::LessThan(least)) => {
                        format!(
                            "({} AND {})",
                            at_least_predicate(&terms, least),
                            less_than_predicate(&terms, limit, false)
                        )
                    }
                    _ => less_than_predicate(&terms, limit, true),
                }
            }
        }
    }

    /// Returns the predicate for a named partition or subpartition.
    fn predicate_for_name(&self, table: &TableDef, name: &str) -> Option<String> {
        for (position, partition) in self.partitions.iter().enumerate() {
            if partition.name.eq_ignore_ascii_case(name) {
                return Some(self.predicate_at(table, position));
            }
            let within = partition.subpartitions.iter().position(|own| own.eq_ignore_ascii_case(name));
            if let (Some(within), Some(rule)) = (within, &self.subpartition_rule) {
                let own = rule.hash_predicate(table, within, partition.subpartitions.len());
                return Some(format!("({} AND {own})", self.predicate_at(table, position)));
            }
        }
        None
    }

    /// Returns a predicate for rows in any of the named partitions.
    pub fn predicate_for_names(&self, table: &TableDef, partition_names: &[String]) -> SqlResult<String> {
        let condition = |name: &String| {
            let unknown = || format!("Unknown partition '{name}' in table '{}'", table.name);
            self.predicate_for_name(table, name).ok_or_else(|| SqlError::new(1735, unknown()))
        };
        Ok(partition_names.iter().map(condition).collect::<SqlResult<Vec<_>>>()?.join(" OR "))
    }

    /// Returns the predicate that a row must satisfy to belong to some partition, or `None` if every row
    /// does.
    pub fn any_partition_predicate(&self, table: &TableDef) -> Option<String> {
        let terms = self.rule.partition_key_expressions(table);
        match self.partitions.last().map(|last| &last.values) {
            Some(PartitionValues::LessThan(limit)) if limit[0] != MAXVALUE => {
                Some(less_than_predicate(&terms, limit, true))
            }
            Some(PartitionValues::In(_)) => {
                let lists = self.partitions.iter().flat_map(|partition| match &partition.values {
                    PartitionValues::In(lists) => lists.clone(),
                    _ => Vec::new(),
                });
                Some(in_list_predicate(&terms, &lists.collect::<Vec<_>>()))
            }
            _ => None,
        }
    }

    /// Returns the SQL expression whose value is reported when a row matches no partition.
    pub fn unmatched_value_sql(&self) -> String {
        let column_list = || quote_string("from column_list");
        self.rule.expression.as_ref().map_or_else(column_list, |expression| format!("({expression})"))
    }
}

/// Formats column names as a comma-separated list.
fn format_column_list(columns: &[String]) -> String {
    columns.iter().map(|name| quote_if_needed(name)).collect::<Vec<_>>().join(",")
}

impl Display for PartitioningFunction {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let linear = if self.linear { "LINEAR " } else { "" };
        match &self.expression {
            Some(expression) => write!(f, "{linear}{} ({expression})", self.method.name()),
            None if self.method == PartitionMethod::Key => {
                write!(f, "{linear}KEY ({})", format_column_list(&self.columns))
            }
            None => write!(f, "{}  COLUMNS({})", self.method.name(), format_column_list(&self.columns)),
        }
    }
}

impl Display for PartitionValues {
    /// Formats the values without the outer parentheses, as in `information_schema`.
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Any => Ok(()),
            Self::LessThan(limit) => f.write_str(&limit.join(",")),
            Self::In(lists) => {
                let list = |list: &Vec<String>| match &list[..] {
                    [value] => value.clone(),
                    values => format!("({})", values.join(",")),
                };
                f.write_str(&lists.iter().map(list).collect::<Vec<_>>().join(","))
            }
        }
    }
}

impl Partition {
    fn to_sql(&self, partitioning: &Partitioning) -> String {
        let values = match &self.values {
            PartitionValues::Any => String::new(),
            PartitionValues::LessThan(limit)
                if partitioning.rule.expression.is_some() && limit[0] == MAXVALUE =>
            {
                format!(" VALUES LESS THAN {MAXVALUE}")
            }
            PartitionValues::LessThan(_) => format!(" VALUES LESS THAN ({})", self.values),
            PartitionValues::In(_) => format!(" VALUES IN ({})", self.values),
        };
        let comment = match self.comment.as_str() {
            "" => String::new(),
            comment => format!(" COMMENT = {}", quote_string(comment)),
        };
        let mut shown = format!("PARTITION {}{values}", quote_if_needed(&self.name));
        if partitioning.explicit_subpartition_names {
            let one = |name: &String| format!("SUBPARTITION {} ENGINE = InnoDB", quote_if_needed(name));
            let within: Vec<String> = self.subpartitions.iter().map(one).collect();
            shown.push_str(&format!("{comment}\n ({})", within.join(",\n  ")));
        } else {
            shown.push_str(&format!("{comment} ENGINE = InnoDB"));
        }
        shown
    }
}

impl Display for Partitioning {
    /// Formats the PARTITION BY clause for SHOW CREATE TABLE.
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        // The `/*!NNNNN … */` comment around the clause names the first MySQL release that supports this
        // partitioning syntax.
        let columns = self.rule.expression.is_none() && self.rule.method != PartitionMethod::Key;
        let mut rules = [Some(&self.rule), self.subpartition_rule.as_ref()].into_iter().flatten();
        let by_seconds =
            rules.any(|rule| rule.expression.as_ref().is_some_and(|text| text.contains("to_seconds(")));
        let version = if columns || by_seconds { 50500 } else { 50100 };
        write!(f, "/*!{version} PARTITION BY {}", self.rule)?;
        if let Some(rule) = &self.subpartition_rule {
            write!(f, "\nSUBPARTITION BY {rule}")?;
            // One subpartition is the default, so it is not printed.
            if !self.explicit_subpartition_names && self.partitions[0].subpartitions.len() > 1 {
                write!(f, "\nSUBPARTITIONS {}", self.partitions[0].subpartitions.len())?;
            }
        }
        if self.explicit_names {
            let all: Vec<String> = self.partitions.iter().map(|partition| partition.to_sql(self)).collect();
            write!(f, "\n({})", all.join(",\n "))?;
        } else if self.partitions.len() > 1 {
            write!(f, "\nPARTITIONS {}", self.partitions.len())?;
        }
        f.write_str(" */")
    }
}

/// Quotes an identifier only if it requires quoting.
pub(crate) fn quote_if_needed(name: &str) -> String {
    let plain = |ch: char| ch.is_alphanumeric() || matches!(ch, '_' | '$');
    let number = name.chars().all(|ch| ch.is_ascii_digit());
    if name.chars().all(plain) && !number && !is_keyword(name) {
        name.to_owned()
    } else {
        quote_identifier(name)
    }
}
