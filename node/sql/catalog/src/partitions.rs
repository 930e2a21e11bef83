//! PARTITION BY: a rule that says of each row which partition it is in.
//!
//! Rows lie together whatever the rule says, in the order of their keys. A partition is a condition on rows, in MySQL's
//! SQL, which whoever names it puts into the statement, so indexes find its rows as they find others. A new rule moves
//! nothing, and a partition that is dropped costs as much as deleting its rows.

use std::fmt::{Display, Formatter};

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::keywords::is_keyword;
use node_sql_types::literals::{quoted, text};
use serde::{Deserialize, Serialize};

use crate::catalog::TableDef;

/// How rows are told apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum By {
    Range,
    List,
    Hash,
    Key,
}

impl By {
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
pub struct Rule {
    pub by: By,
    pub linear: bool,
    /// MySQL's text, as it is shown.
    pub expression: Option<String>,
    /// Without an expression: RANGE COLUMNS, LIST COLUMNS, KEY. A KEY without any is the table's own.
    pub columns: Vec<String>,
}

/// What the rows of a partition have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Values {
    /// The rule tells by its number.
    Any,
    /// LESS THAN: literals of MySQL's, one for each column, or MAXVALUE.
    Below(Vec<String>),
    /// IN: lists of them.
    In(Vec<Vec<String>>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    pub name: String,
    pub values: Values,
    pub comment: String,
    /// Names of its subpartitions.
    pub within: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partitioning {
    pub rule: Rule,
    pub partitions: Vec<Partition>,
    /// SUBPARTITION BY.
    pub within: Option<Rule>,
    /// Partitions, and subpartitions, were given names: they are shown one by one.
    pub named: bool,
    pub named_within: bool,
}

/// Partitions of a table at most, with their subpartitions.
pub const PARTITIONS_MAX: usize = 8192;
pub const MAXVALUE: &str = "MAXVALUE";

impl Rule {
    /// What is compared, or counted.
    fn terms(&self, table: &TableDef) -> Vec<String> {
        if let Some(expression) = &self.expression {
            return vec![format!("({expression})")];
        }
        self.names(table).iter().map(|name| quoted(name)).collect()
    }

    /// The columns that it names; an expression names its own.
    pub fn names(&self, table: &TableDef) -> Vec<String> {
        match table.primary() {
            Some(primary) if self.columns.is_empty() => {
                primary.columns.iter().map(|column| table.columns[*column].name.clone()).collect()
            }
            _ => self.columns.clone(),
        }
    }

    /// The kind of rule, as `information_schema` has it.
    pub fn method(&self) -> String {
        let columns = if self.expression.is_none() && self.by != By::Key { " COLUMNS" } else { "" };
        format!("{}{}{columns}", if self.linear { "LINEAR " } else { "" }, self.by.name())
    }

    /// What it looks at, in the same place.
    pub fn told_by(&self) -> String {
        let quoted = || self.columns.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(",");
        self.expression.clone().unwrap_or_else(quoted)
    }

    /// Rows with this number among so many, by HASH and KEY.
    fn numbered(&self, table: &TableDef, number: usize, count: usize) -> String {
        let terms = self.terms(table).join(",");
        let term = match self.by {
            By::Key => format!("CRC32(CONCAT_WS(',',{terms}))"),
            // To MySQL NULL is the lowest number that there is.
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

/// Rows below a limit, by their first column that differs; NULL is below everything.
fn below(terms: &[String], limit: &[String], null: bool) -> String {
    let ([term, terms @ ..], [value, values @ ..]) = (terms, limit) else { return "FALSE".to_owned() };
    if value == MAXVALUE {
        return "TRUE".to_owned();
    }
    let less = if null { format!("({term}<{value} OR {term} IS NULL)") } else { format!("{term}<{value}") };
    if terms.is_empty() {
        less
    } else {
        format!("({less} OR {term}={value} AND {})", below(terms, values, true))
    }
}

/// The others.
fn at_least(terms: &[String], limit: &[String]) -> String {
    let ([term, terms @ ..], [value, values @ ..]) = (terms, limit) else { return "TRUE".to_owned() };
    if value == MAXVALUE {
        return "FALSE".to_owned();
    }
    match terms {
        [] => format!("{term}>={value}"),
        _ => format!("({term}>{value} OR {term}={value} AND {})", at_least(terms, values)),
    }
}

fn one_of(terms: &[String], lists: &[Vec<String>]) -> String {
    let is = |list: &Vec<String>| {
        let same: Vec<String> =
            terms.iter().zip(list).map(|(term, value)| format!("{term}<=>{value}")).collect();
        format!("({})", same.join(" AND "))
    };
    let [term] = terms else { return format!("({})", lists.iter().map(is).collect::<Vec<_>>().join(" OR ")) };
    let (null, values): (Vec<&String>, Vec<&String>) =
        lists.iter().flatten().partition(|value| *value == "NULL");
    let mut ways = Vec::new();
    if !values.is_empty() {
        ways.push(format!("{term} IN ({})", values.into_iter().cloned().collect::<Vec<_>>().join(",")));
    }
    if !null.is_empty() {
        ways.push(format!("{term} IS NULL"));
    }
    format!("({})", ways.join(" OR "))
}

impl Partitioning {
    /// What the rows of a partition fulfil.
    fn condition(&self, table: &TableDef, place: usize) -> String {
        let terms = self.rule.terms(table);
        match &self.partitions[place].values {
            Values::Any => self.rule.numbered(table, place, self.partitions.len()),
            Values::In(lists) => one_of(&terms, lists),
            Values::Below(limit) => {
                match place.checked_sub(1).map(|before| &self.partitions[before].values) {
                    Some(Values::Below(least)) => {
                        format!("({} AND {})", at_least(&terms, least), below(&terms, limit, false))
                    }
                    _ => below(&terms, limit, true),
                }
            }
        }
    }

    /// The same of a partition, or subpartition, by its name.
    fn condition_named(&self, table: &TableDef, name: &str) -> Option<String> {
        for (place, partition) in self.partitions.iter().enumerate() {
            if partition.name.eq_ignore_ascii_case(name) {
                return Some(self.condition(table, place));
            }
            let within = partition.within.iter().position(|own| own.eq_ignore_ascii_case(name));
            if let (Some(within), Some(rule)) = (within, &self.within) {
                let own = rule.numbered(table, within, partition.within.len());
                return Some(format!("({} AND {own})", self.condition(table, place)));
            }
        }
        None
    }

    /// What the rows of some partitions fulfil.
    pub fn condition_of(&self, table: &TableDef, names: &[String]) -> SqlResult<String> {
        let condition = |name: &String| {
            let unknown = || format!("Unknown partition '{name}' in table '{}'", table.name);
            self.condition_named(table, name).ok_or_else(|| SqlError::new(1735, unknown()))
        };
        Ok(names.iter().map(condition).collect::<SqlResult<Vec<_>>>()?.join(" OR "))
    }

    /// What rows must fulfil to be in any partition, if there are others.
    pub fn condition_of_all(&self, table: &TableDef) -> Option<String> {
        let terms = self.rule.terms(table);
        match self.partitions.last().map(|last| &last.values) {
            Some(Values::Below(limit)) if limit[0] != MAXVALUE => Some(below(&terms, limit, true)),
            Some(Values::In(_)) => {
                let lists = self.partitions.iter().flat_map(|partition| match &partition.values {
                    Values::In(lists) => lists.clone(),
                    _ => Vec::new(),
                });
                Some(one_of(&terms, &lists.collect::<Vec<_>>()))
            }
            _ => None,
        }
    }

    /// What an error says of a row in none: the value, where it is one.
    pub fn value(&self) -> String {
        let column_list = || text("from column_list");
        self.rule.expression.as_ref().map_or_else(column_list, |expression| format!("({expression})"))
    }
}

/// `name, name` as definitions show it.
fn names(columns: &[String]) -> String {
    columns.iter().map(|name| shown_name(name)).collect::<Vec<_>>().join(",")
}

impl Display for Rule {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let linear = if self.linear { "LINEAR " } else { "" };
        match &self.expression {
            Some(expression) => write!(f, "{linear}{} ({expression})", self.by.name()),
            None if self.by == By::Key => write!(f, "{linear}KEY ({})", names(&self.columns)),
            None => write!(f, "{}  COLUMNS({})", self.by.name(), names(&self.columns)),
        }
    }
}

impl Display for Values {
    /// Without the parentheses around all, as `information_schema` has them.
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Any => Ok(()),
            Self::Below(limit) => f.write_str(&limit.join(",")),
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
    fn shown(&self, partitioning: &Partitioning) -> String {
        let values = match &self.values {
            Values::Any => String::new(),
            Values::Below(limit) if partitioning.rule.expression.is_some() && limit[0] == MAXVALUE => {
                format!(" VALUES LESS THAN {MAXVALUE}")
            }
            Values::Below(_) => format!(" VALUES LESS THAN ({})", self.values),
            Values::In(_) => format!(" VALUES IN ({})", self.values),
        };
        let comment = match self.comment.as_str() {
            "" => String::new(),
            comment => format!(" COMMENT = {}", text(comment)),
        };
        let mut shown = format!("PARTITION {}{values}", shown_name(&self.name));
        if partitioning.named_within {
            let one = |name: &String| format!("SUBPARTITION {} ENGINE = InnoDB", shown_name(name));
            let within: Vec<String> = self.within.iter().map(one).collect();
            shown.push_str(&format!("{comment}\n ({})", within.join(",\n  ")));
        } else {
            shown.push_str(&format!("{comment} ENGINE = InnoDB"));
        }
        shown
    }
}

impl Display for Partitioning {
    /// As SHOW CREATE TABLE has it.
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        // The version that can read it.
        let columns = self.rule.expression.is_none() && self.rule.by != By::Key;
        let mut rules = [Some(&self.rule), self.within.as_ref()].into_iter().flatten();
        let by_seconds =
            rules.any(|rule| rule.expression.as_ref().is_some_and(|text| text.contains("to_seconds(")));
        let version = if columns || by_seconds { 50500 } else { 50100 };
        write!(f, "/*!{version} PARTITION BY {}", self.rule)?;
        if let Some(rule) = &self.within {
            write!(f, "\nSUBPARTITION BY {rule}")?;
            // One is what there is when nothing is said.
            if !self.named_within && self.partitions[0].within.len() > 1 {
                write!(f, "\nSUBPARTITIONS {}", self.partitions[0].within.len())?;
            }
        }
        if self.named {
            let all: Vec<String> = self.partitions.iter().map(|partition| partition.shown(self)).collect();
            write!(f, "\n({})", all.join(",\n "))?;
        } else if self.partitions.len() > 1 {
            write!(f, "\nPARTITIONS {}", self.partitions.len())?;
        }
        f.write_str(" */")
    }
}

/// A name as definitions show it where quotes are only for those that need them.
pub(crate) fn shown_name(name: &str) -> String {
    let plain = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '$');
    let number = name.chars().all(|letter| letter.is_ascii_digit());
    if name.chars().all(plain) && !number && !is_keyword(name) { name.to_owned() } else { quoted(name) }
}
