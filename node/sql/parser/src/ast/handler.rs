//! The syntax tree of HANDLER statements, which read a table row by row.

/// HANDLER … OPEN, READ or CLOSE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandlerStatement {
    Open {
        database: Option<String>,
        table: String,
        alias: String,
    },
    Read(HandlerRead),
    /// Closes the handler with this alias.
    Close(String),
}

/// HANDLER … READ. Expressions are kept as MySQL text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandlerRead {
    pub alias: String,
    /// The index to read; `None` reads in row key order.
    pub index: Option<String>,
    pub from: HandlerPosition,
    pub filter: Option<String>,
    pub limit: String,
}

/// The start position and direction of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandlerPosition {
    First,
    Next,
    Previous,
    Last,
    /// A key comparison: the operator, the number of leading index columns, and the values `(a, b, …)`.
    Key(&'static str, usize, String),
}
