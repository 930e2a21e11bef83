//! The PARTITION BY clause of a table, and its SQL text.

use std::fmt::{Display, Formatter};

use serde::{Deserialize, Serialize};

use crate::keywords::is_keyword;
use crate::literals::{quote_identifier, quote_string};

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
    /// `KEY ALGORITHM = 1`, which hashes numbers and dates as MySQL 5.1 did.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uses_old_hash: bool,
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
}

impl Partitioning {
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
                let algorithm =
                    if self.uses_old_hash { "*/ /*!50611 ALGORITHM = 1 */ /*!50100 " } else { "" };
                write!(f, "{linear}KEY {algorithm}({})", format_column_list(&self.columns))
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
