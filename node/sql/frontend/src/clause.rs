//! The clauses of a query, which differ in the names and functions that they allow.

use std::fmt;

/// A clause that can contain expressions. It is displayed as MySQL names it in error messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Clause {
    /// Also the values and assignments of INSERT and UPDATE.
    #[default]
    SelectList,
    From,
    /// The document of JSON_TABLE.
    TableFunction,
    On,
    Where,
    GroupBy,
    Having,
    OrderBy,
    WindowPartition,
    WindowOrder,
}

impl Clause {
    /// Returns whether this is WHERE or ON, which test single rows before any grouping, and can use indexes.
    pub(crate) fn selects_rows(self) -> bool {
        matches!(self, Self::Where | Self::On)
    }
}

impl fmt::Display for Clause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SelectList => "field list",
            Self::From => "from clause",
            Self::TableFunction => "a table function argument",
            Self::On => "on clause",
            Self::Where => "where clause",
            Self::GroupBy => "group statement",
            Self::Having => "having clause",
            Self::OrderBy => "order clause",
            Self::WindowPartition => "window partition by",
            Self::WindowOrder => "window order by",
        })
    }
}
