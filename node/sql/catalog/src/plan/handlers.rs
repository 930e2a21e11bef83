//! HANDLER: a table that a session walks through, row by row.

/// What a statement does with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Handler {
    Open {
        database: Option<String>,
        table: String,
        alias: String,
    },
    Read(HandlerRead),
    /// By its alias.
    Close(String),
}

/// Which rows are read. What is written in MySQL's SQL stays so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandlerRead {
    pub alias: String,
    /// `None`: in the order of the rows themselves.
    pub index: Option<String>,
    pub from: HandlerFrom,
    pub filter: Option<String>,
    pub limit: String,
}

/// Where reading begins, and in which direction it goes on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandlerFrom {
    First,
    Next,
    Previous,
    Last,
    /// Keys whose first columns, so many of them, compare so with `(a, b, …)`.
    Key(&'static str, usize, String),
}
