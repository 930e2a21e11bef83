//! Definitions of stored routines, triggers and views, and the clauses of scheduled events.

use serde::{Deserialize, Serialize};

use crate::collation::Collation;
use crate::types::ColumnType;

/// How a parameter of a procedure is passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParameterMode {
    In,
    Out,
    InOut,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutineParameter {
    pub name: String,
    pub mode: ParameterMode,
    pub ty: ColumnType,
}

/// The client character set, connection collation and database collation in effect when a stored program or
/// view was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreationCharsets {
    pub client: String,
    pub connection: String,
    pub database: String,
    /// The collation of variables that are declared without one, unless it is the server's default. Releases before
    /// 0.2.0 always used that default, and their programs keep it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variables: Option<Collation>,
}

impl std::default::Default for CreationCharsets {
    fn default() -> Self {
        let default_name = || Collation::default().name().to_owned();
        Self {
            client: "utf8mb4".to_owned(),
            connection: default_name(),
            database: default_name(),
            variables: None,
        }
    }
}

/// A stored procedure or function.
#[derive(Clone, Debug, std::default::Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routine {
    pub database: String,
    pub name: String,
    pub parameters: Vec<RoutineParameter>,
    /// A function's return type; `None` for a procedure.
    pub returns: Option<ColumnType>,
    /// The routine body as SQL text.
    pub body: String,
    pub characteristics: String,
    pub sql_mode: String,
    pub definer: String,
    /// Creation time in Unix seconds.
    pub created: u64,
    /// The parameter list as written in the CREATE statement.
    #[serde(default)]
    #[serde(rename = "written")]
    pub parameters_sql: Option<String>,
    #[serde(default)]
    #[serde(rename = "made_with")]
    pub creation_context: CreationCharsets,
}

/// The characteristics between a routine's parameter list and its body. `None` means unspecified.
#[derive(Clone, Debug, PartialEq, Eq, std::default::Default)]
pub struct RoutineCharacteristics {
    /// `CONTAINS SQL`, `NO SQL`, `READS SQL DATA`, `MODIFIES SQL DATA`.
    pub data: Option<&'static str>,
    pub deterministic: Option<bool>,
    /// True for SQL SECURITY INVOKER, false for DEFINER.
    pub invoker: Option<bool>,
    pub comment: Option<String>,
}

impl RoutineCharacteristics {
    /// Returns these characteristics, overridden by those that `by` specifies.
    pub fn merge(self, by: Self) -> Self {
        Self {
            data: by.data.or(self.data),
            deterministic: by.deterministic.or(self.deterministic),
            invoker: by.invoker.or(self.invoker),
            comment: by.comment.or(self.comment),
        }
    }
}

impl std::fmt::Display for RoutineCharacteristics {
    /// Formats the characteristics as SHOW CREATE PROCEDURE does, omitting defaults.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let comment = self.comment.as_ref().filter(|comment| !comment.is_empty());
        let parts = [
            self.data.filter(|data| *data != "CONTAINS SQL").map(str::to_owned),
            self.deterministic.filter(|is| *is).map(|_| "DETERMINISTIC".to_owned()),
            self.invoker.filter(|is| *is).map(|_| "SQL SECURITY INVOKER".to_owned()),
            comment.map(|comment| format!("COMMENT '{}'", comment.replace('\'', "''"))),
        ];
        f.write_str(&parts.into_iter().flatten().collect::<Vec<_>>().join("\n    "))
    }
}

/// The kind of row change that fires a trigger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TriggerEvent {
    #[default]
    Insert,
    Update,
    Delete,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    pub name: String,
    /// True for BEFORE, false for AFTER.
    pub before: bool,
    pub event: TriggerEvent,
    pub body: String,
    pub sql_mode: String,
    pub definer: String,
    pub created: u64,
    #[serde(default)]
    #[serde(rename = "made_with")]
    pub creation_context: CreationCharsets,
}

/// A view definition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// The query as SQL text.
    pub query: String,
    /// Explicit column names; if empty, the query's column names are used.
    pub columns: Vec<String>,
    /// The default database when the view was created.
    pub database: Option<String>,
    pub sql_mode: String,
    /// The definer, as `user@host`.
    pub definer: String,
    /// SQL SECURITY INVOKER: privileges are checked for the invoking user.
    #[serde(default)]
    pub invoker: bool,
    /// WITH CHECK OPTION.
    #[serde(default)]
    pub check: Option<ViewCheckOption>,
    /// Whether rows can be modified through the view.
    #[serde(default)]
    pub updatable: bool,
    /// ALGORITHM = TEMPTABLE, which makes the view non-updatable.
    #[serde(default)]
    pub temptable: bool,
    /// ALGORITHM = MERGE. Views are merged whenever possible, even without it.
    #[serde(default)]
    pub merge: bool,
    #[serde(default)]
    #[serde(rename = "made_with")]
    pub creation_context: CreationCharsets,
}

impl View {
    /// Returns the declared ALGORITHM.
    pub fn algorithm(&self) -> ViewAlgorithm {
        match (self.temptable, self.merge) {
            (true, _) => ViewAlgorithm::Temptable,
            (false, true) => ViewAlgorithm::Merge,
            (false, false) => ViewAlgorithm::Undefined,
        }
    }
}

/// ALGORITHM of a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViewAlgorithm {
    /// The server chooses the algorithm.
    Undefined,
    /// The view's query is merged into the outer query.
    Merge,
    /// The view's rows are materialized first.
    Temptable,
}

impl ViewAlgorithm {
    /// Returns the uppercase SQL keyword.
    pub fn name(self) -> &'static str {
        match self {
            Self::Undefined => "UNDEFINED",
            Self::Merge => "MERGE",
            Self::Temptable => "TEMPTABLE",
        }
    }
}

/// WITH CHECK OPTION: which conditions a row written through a view must satisfy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ViewCheckOption {
    /// Check this view's condition.
    Local,
    /// Also check the conditions of the underlying views.
    Cascaded,
}

impl ViewCheckOption {
    /// Returns the uppercase SQL keyword.
    pub fn name(self) -> &'static str {
        match self {
            Self::Local => "LOCAL",
            Self::Cascaded => "CASCADED",
        }
    }
}

/// An event's schedule. Times are in Unix seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Schedule {
    /// AT: runs once.
    Once(i64),
    /// EVERY `amount` `unit`, both as written in the statement.
    Every { amount: String, unit: String, starts: i64, ends: Option<i64> },
}

/// An event's ENABLE, DISABLE or DISABLE ON SLAVE status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventStatus {
    Enabled,
    Disabled,
    /// DISABLE ON SLAVE, the status of an event that was replicated from a source.
    #[serde(rename = "Elsewhere")]
    DisabledOnReplica,
}
