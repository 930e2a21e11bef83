//! The syntax tree of MySQL statements, before name resolution.

mod accounts;
mod alter;
mod commands;
mod handler;
mod json_table;
mod show;
mod statements;
mod xa;

use std::iter::once;

use node_sql_types::types::ColumnType;
use serde::{Deserialize, Serialize};

pub use accounts::*;
pub use alter::*;
pub use commands::*;
pub use handler::*;
pub use json_table::*;
pub use show::*;
pub use statements::*;
pub use xa::*;

/// An expression and its byte range in the statement. The source text is the default name of a result column.
#[derive(Clone, Debug)]
pub struct Expr {
    pub kind: ExprKind,
    pub start: usize,
    pub end: usize,
}

impl PartialEq for Expr {
    /// Compares expressions, ignoring source positions and the case of column names.
    fn eq(&self, other: &Self) -> bool {
        use ExprKind::Column;
        match (&self.kind, &other.kind) {
            (Column { qualifier, name }, Column { qualifier: other_qualifier, name: other_name }) => {
                qualifier == other_qualifier && name.eq_ignore_ascii_case(other_name)
            }
            (kind, other) => kind == other,
        }
    }
}

/// The operand of `INTERVAL amount unit`.
#[derive(Clone, Debug, PartialEq)]
pub struct Interval {
    pub amount: Expr,
    /// The unit in upper case, such as `DAY` or `MINUTE_SECOND`.
    pub unit: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BinaryOp {
    Or,
    Xor,
    And,
    Equal,
    NullSafeEqual,
    NotEqual,
    Less,
    LessEqual,
    Greater,
    GreaterEqual,
    BitOr,
    BitAnd,
    ShiftLeft,
    ShiftRight,
    Add,
    Subtract,
    Multiply,
    Divide,
    IntegerDivide,
    Modulo,
    BitXor,
    Concat,
}

impl BinaryOp {
    /// Returns the operator's precedence; higher values bind more tightly.
    pub fn precedence(self) -> u8 {
        match self {
            Self::Or => 1,
            Self::Xor => 2,
            Self::And => 3,
            Self::Equal | Self::NullSafeEqual | Self::NotEqual => 4,
            Self::Less | Self::LessEqual | Self::Greater | Self::GreaterEqual => 4,
            Self::BitOr => 5,
            Self::BitAnd => 6,
            Self::ShiftLeft | Self::ShiftRight => 7,
            Self::Add | Self::Subtract => 8,
            Self::Multiply | Self::Divide | Self::IntegerDivide | Self::Modulo => 9,
            Self::BitXor => 10,
            Self::Concat => 11,
        }
    }
    pub fn is_comparison(self) -> bool {
        self.precedence() == Self::Equal.precedence()
    }
    pub fn is_logical(self) -> bool {
        matches!(self, Self::And | Self::Or | Self::Xor)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum ExprKind {
    Null,
    Bool(bool),
    Int(u64),
    Decimal(String),
    Double(f64),
    Str(String),
    Bytes(Vec<u8>),
    /// `DATE '…'`, `TIME '…'`, `TIMESTAMP '…'`.
    Temporal(ColumnType, String),
    /// A `?` placeholder, numbered from 0.
    Param(usize),
    /// `[[db.]table.]column`.
    Column {
        qualifier: Vec<String>,
        name: String,
    },
    UserVar(String),
    Assign(String, Box<Expr>),
    SysVar(Option<VariableScope>, String),
    Not(Box<Expr>),
    Negate(Box<Expr>),
    BitNot(Box<Expr>),
    Binary(BinaryOp, Box<Expr>, Box<Expr>),
    IsNull(Box<Expr>, bool),
    /// `IS [NOT] TRUE`, `FALSE` or `UNKNOWN`. `None` means UNKNOWN, and the flag is true for NOT.
    IsBool(Box<Expr>, Option<bool>, bool),
    In(Box<Expr>, Vec<Expr>, bool),
    InQuery(Box<Expr>, Box<Query>, bool),
    /// `x > ALL (SELECT …)` or `x > ANY (SELECT …)`; the flag is true for ALL.
    Quantified(BinaryOp, Box<Expr>, bool, Box<Query>),
    Between(Box<Expr>, Box<Expr>, Box<Expr>, bool),
    Like {
        value: Box<Expr>,
        pattern: Box<Expr>,
        escape: Option<Box<Expr>>,
        not: bool,
    },
    Regexp(Box<Expr>, Box<Expr>, bool),
    Case {
        operand: Option<Box<Expr>>,
        whens: Vec<(Expr, Expr)>,
        otherwise: Option<Box<Expr>>,
    },
    Cast(Box<Expr>, ColumnType),
    /// `CAST(… AS … ARRAY)`, which is valid only in an index definition.
    CastArray(Box<Expr>, ColumnType),
    /// CONVERT(x USING charset), also `BINARY x`.
    Using(Box<Expr>, String),
    /// A literal with a character set introducer: `_charset'x'`.
    Introduced(Box<Expr>, String),
    Collate(Box<Expr>, String),
    Function(Box<FunctionCall>),
    /// `x + INTERVAL …` or DATE_ADD; the flag is true for subtraction.
    DateAdd(Box<Expr>, Box<Interval>, bool),
    Exists(Box<Query>),
    Subquery(Box<Query>),
    Row(Vec<Expr>),
    /// MATCH (columns) AGAINST (text …).
    Match(Vec<Expr>, Box<Expr>, FulltextSearchMode),
    /// `VALUES(column)`: the value that would have been inserted, in ON DUPLICATE KEY UPDATE.
    Values(String),
    /// A column's default value: `DEFAULT` or `DEFAULT(column)`, with the qualifier and the name.
    Default(Option<Box<(Vec<String>, String)>>),
}

impl Expr {
    /// Creates an expression that has no source text.
    pub fn synthetic(kind: ExprKind) -> Self {
        Self { kind, start: 0, end: 0 }
    }
    /// Creates an unqualified column reference.
    pub fn column(name: &str) -> Self {
        Self::synthetic(ExprKind::Column { qualifier: Vec::new(), name: name.to_owned() })
    }
    /// Returns the subquery that is a direct operand of this expression, if any.
    pub fn subquery(&self) -> Option<&Query> {
        use ExprKind::{Exists, InQuery, Quantified, Subquery};
        match &self.kind {
            Exists(query) | Subquery(query) | InQuery(_, query, _) | Quantified(.., query) => Some(query),
            _ => None,
        }
    }
    pub fn has_subquery(&self) -> bool {
        self.contains(|part| part.subquery().is_some())
    }
    /// Splits a chain of one operator into its operands, left to right: `a AND b AND c` has three.
    pub fn split_operands(&self, joined_by: BinaryOp) -> Vec<&Self> {
        let (mut found, mut pending) = (Vec::new(), vec![self]);
        while let Some(next) = pending.pop() {
            match &next.kind {
                ExprKind::Binary(op, a, b) if *op == joined_by => pending.extend([&**b, &**a]),
                _ => found.push(next),
            }
        }
        found
    }
    /// Returns whether this expression or any subexpression satisfies the predicate.
    pub fn contains(&self, predicate: impl Fn(&Self) -> bool) -> bool {
        let mut found = false;
        self.walk(&mut |part| found |= predicate(part));
        found
    }
    /// Returns the column name if this expression is a column reference.
    pub fn column_name(&self) -> Option<String> {
        if let ExprKind::Column { name, .. } = &self.kind { Some(name.clone()) } else { None }
    }
    /// Returns whether this expression contains a function call that satisfies the predicate.
    pub fn contains_call(&self, predicate: impl Fn(&FunctionCall) -> bool) -> bool {
        self.contains(|part| matches!(&part.kind, ExprKind::Function(call) if predicate(call)))
    }
    /// Returns this expression and all its subexpressions, in the order of [`Self::walk`].
    pub fn subexpressions(&self) -> Vec<&Self> {
        let mut all = Vec::new();
        self.walk(&mut |part| all.push(part));
        all
    }
    /// Returns the direct operands that [`Self::walk`] visits.
    pub fn operands_mut(&mut self) -> Vec<&mut Self> {
        match &mut self.kind {
            ExprKind::Assign(_, inner)
            | ExprKind::Not(inner)
            | ExprKind::Negate(inner)
            | ExprKind::BitNot(inner)
            | ExprKind::IsNull(inner, _)
            | ExprKind::IsBool(inner, ..)
            | ExprKind::InQuery(inner, ..)
            | ExprKind::Quantified(_, inner, ..)
            | ExprKind::Cast(inner, _)
            | ExprKind::CastArray(inner, _)
            | ExprKind::Using(inner, _)
            | ExprKind::Introduced(inner, _)
            | ExprKind::Collate(inner, _) => vec![inner],
            ExprKind::Binary(_, left, right) | ExprKind::Regexp(left, right, _) => vec![left, right],
            ExprKind::Between(value, low, high, _) => vec![value, low, high],
            ExprKind::Like { value, pattern, .. } => vec![value, pattern],
            ExprKind::DateAdd(base, interval, _) => vec![base, &mut interval.amount],
            ExprKind::In(value, items, _) | ExprKind::Match(items, value, _) => {
                once(&mut **value).chain(items).collect()
            }
            ExprKind::Row(items) => items.iter_mut().collect(),
            ExprKind::Function(call) => call.args.iter_mut().collect(),
            ExprKind::Case { operand, whens, otherwise } => {
                let arms = whens.iter_mut().flat_map(|(when, then)| [when, then]);
                operand.iter_mut().chain(otherwise).map(|one| &mut **one).chain(arms).collect()
            }
            _ => Vec::new(),
        }
    }
    /// Visits this expression and all its subexpressions in pre-order, without entering subqueries.
    pub fn walk<'e>(&'e self, visit: &mut dyn FnMut(&'e Expr)) {
        visit(self);
        let mut all = |many: &[&'e Expr]| many.iter().for_each(|one| one.walk(visit));
        match &self.kind {
            ExprKind::Assign(_, inner)
            | ExprKind::Not(inner)
            | ExprKind::Negate(inner)
            | ExprKind::BitNot(inner)
            | ExprKind::IsNull(inner, _)
            | ExprKind::IsBool(inner, ..)
            | ExprKind::InQuery(inner, ..)
            | ExprKind::Quantified(_, inner, ..)
            | ExprKind::Cast(inner, _)
            | ExprKind::CastArray(inner, _)
            | ExprKind::Using(inner, _)
            | ExprKind::Introduced(inner, _)
            | ExprKind::Collate(inner, _) => all(&[inner]),
            ExprKind::Binary(_, left, right) | ExprKind::Regexp(left, right, _) => all(&[left, right]),
            ExprKind::Between(value, low, high, _) => all(&[value, low, high]),
            ExprKind::Like { value, pattern, .. } => all(&[value, pattern]),
            ExprKind::DateAdd(base, interval, _) => all(&[base, &interval.amount]),
            ExprKind::In(value, items, _) => once(&**value).chain(items).for_each(|one| one.walk(visit)),
            ExprKind::Row(items) => items.iter().for_each(|item| item.walk(visit)),
            ExprKind::Match(columns, text, _) => {
                columns.iter().chain([&**text]).for_each(|it| it.walk(visit))
            }
            ExprKind::Function(call) => call.args.iter().for_each(|arg| arg.walk(visit)),
            ExprKind::Case { operand, whens, otherwise } => {
                operand.iter().chain(otherwise).for_each(|one| one.walk(visit));
                whens.iter().for_each(|(when, then)| [when, then].into_iter().for_each(|it| it.walk(visit)));
            }
            _ => {}
        }
    }
}

impl ExprKind {
    /// Returns the NOT flag of a predicate that has one, such as `IS NOT NULL` or `NOT IN`.
    pub fn negation_flag_mut(&mut self) -> Option<&mut bool> {
        match self {
            Self::IsNull(_, not) | Self::IsBool(.., not) | Self::In(.., not) | Self::Between(.., not) => {
                Some(not)
            }
            Self::Like { not, .. } | Self::Regexp(.., not) => Some(not),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct FunctionCall {
    /// Set only for a stored function: its database, or an empty string for the default database.
    pub database: Option<String>,
    /// The function name in lower case.
    pub name: String,
    pub args: Vec<Expr>,
    pub distinct: bool,
    /// Whether the argument is `*`, as in `COUNT(*)`.
    pub star: bool,
    pub order_by: Vec<OrderItem>,
    pub separator: Option<String>,
    pub over: Option<Window>,
    /// A keyword argument: the unit of EXTRACT, TIMESTAMPDIFF or TIMESTAMPADD, or the LEADING, TRAILING or
    /// BOTH of TRIM.
    pub keyword: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Default)]
pub struct Window {
    /// The named window that this window inherits from.
    pub base_name: Option<String>,
    /// True for `OVER name`, which uses the named window unchanged.
    pub is_reference: bool,
    pub partition_by: Vec<OrderItem>,
    pub order_by: Vec<OrderItem>,
    pub frame: Option<WindowFrame>,
}

/// The range of rows around the current row over which a window function is computed.
#[derive(Clone, Debug, PartialEq)]
pub struct WindowFrame {
    /// True for ROWS, false for RANGE.
    pub by_rows: bool,
    pub start: FrameBound,
    pub end: FrameBound,
}

impl WindowFrame {
    /// Returns whether either bound is `N PRECEDING` or `N FOLLOWING`.
    pub fn has_offset(&self) -> bool {
        [&self.start, &self.end].iter().any(|edge| matches!(edge, FrameBound::Offset { .. }))
    }
}

/// The start or end of a window frame.
#[derive(Clone, Debug, PartialEq)]
pub enum FrameBound {
    CurrentRow,
    Unbounded {
        following: bool,
    },
    /// `amount PRECEDING` or `amount FOLLOWING`. `unit` is set if the amount is an INTERVAL.
    Offset {
        amount: Expr,
        unit: Option<String>,
        following: bool,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub struct OrderItem {
    pub expr: Expr,
    pub descending: bool,
}

/// A query body with its WITH, ORDER BY, LIMIT, locking and INTO clauses.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    pub with: WithClause,
    pub body: QueryBody,
    pub order_by: Vec<OrderItem>,
    pub limit: Option<Limit>,
    pub locking: Vec<LockingClause>,
    /// The targets of `INTO @a, b`.
    pub into: Vec<IntoTarget>,
}

impl Query {
    /// Removes parentheses that enclose the whole query.
    pub fn without_parentheses(&self) -> &Self {
        match &self.body {
            QueryBody::Nested(inner) if self.is_only_body() => inner.without_parentheses(),
            _ => self,
        }
    }

    /// Returns whether the query has no WITH, ORDER BY, LIMIT or locking clause.
    pub fn is_only_body(&self) -> bool {
        self.has_no_order_or_limit() && self.with.queries.is_empty() && self.locking.is_empty()
    }

    /// Creates a query that has no clauses other than its body.
    pub fn from_body(body: QueryBody) -> Self {
        let (with, order_by, into) = (WithClause::default(), Vec::new(), Vec::new());
        Self { with, body, order_by, limit: None, locking: Vec::new(), into }
    }
    pub fn has_no_order_or_limit(&self) -> bool {
        self.order_by.is_empty() && self.limit.is_none()
    }
}

/// A target of SELECT … INTO: a variable or a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IntoTarget {
    User(String),
    /// A variable of a stored program.
    Local(Vec<String>, String),
    /// A file on the server (OUTFILE or DUMPFILE).
    File,
    /// Aurora's OUTFILE S3.
    S3,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Limit {
    pub count: Expr,
    pub offset: Option<Expr>,
}

/// FOR UPDATE or FOR SHARE.
#[derive(Clone, Debug, PartialEq)]
pub struct LockingClause {
    pub share: bool,
    /// The tables listed after OF; empty means all tables.
    pub tables: Vec<String>,
    pub wait_policy: LockWaitPolicy,
}

impl LockingClause {
    /// Returns whether the clause locks the table that has this alias or name.
    pub fn applies_to(&self, table: &str) -> bool {
        self.tables.is_empty() || self.tables.iter().any(|listed| listed == table)
    }
}

/// What a locking read does with a row that another transaction has locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockWaitPolicy {
    Wait,
    /// NOWAIT: fail immediately.
    NoWait,
    /// SKIP LOCKED: leave the row out of the result.
    SkipLocked,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct WithClause {
    pub recursive: bool,
    pub queries: Vec<Cte>,
}

/// A common table expression.
#[derive(Clone, Debug, PartialEq)]
pub struct Cte {
    pub name: String,
    pub columns: Vec<String>,
    pub query: Query,
}

/// A set operator that combines two queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetOp {
    Union,
    Intersect,
    Except,
}

/// The part of a query that produces rows: a SELECT, a set operation, a parenthesized query or VALUES.
#[derive(Clone, Debug, PartialEq)]
pub enum QueryBody {
    Select(Box<Select>),
    Set { op: SetOp, all: bool, left: Box<QueryBody>, right: Box<QueryBody> },
    Nested(Box<Query>),
    Values(Vec<Vec<Expr>>),
}

#[derive(Clone, Debug, PartialEq, Default)]
pub struct Select {
    pub distinct: bool,
    pub calc_found_rows: bool,
    /// A SELECT option that is valid only in the outermost query, such as HIGH_PRIORITY.
    pub top_level_option: Option<&'static str>,
    /// The execution time limit set by an optimizer hint.
    pub time_limit: Option<std::time::Duration>,
    /// Whether the select list assigns user variables.
    pub assigns_variables: bool,
    pub items: Vec<SelectListItem>,
    pub from: Option<TableRef>,
    pub filter: Option<Expr>,
    pub group_by: Vec<OrderItem>,
    pub rollup: bool,
    pub having: Option<Expr>,
    pub windows: Vec<(String, Window)>,
}

impl Select {
    /// Returns the expressions of the select list, WHERE and HAVING.
    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.items.iter().filter_map(SelectListItem::expr).chain(&self.filter).chain(&self.having)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum SelectListItem {
    /// `*`, `t.*`, `db.t.*`.
    Star(Vec<String>),
    /// An expression with its alias.
    Expr(Expr, Option<String>),
}

impl SelectListItem {
    pub fn expr(&self) -> Option<&Expr> {
        if let Self::Expr(expr, _) = self { Some(expr) } else { None }
    }
    pub fn alias(&self) -> Option<String> {
        if let Self::Expr(_, alias) = self { alias.clone() } else { None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
}

/// The ON, USING or NATURAL condition of a join.
#[derive(Clone, Debug, PartialEq)]
pub enum JoinCondition {
    None,
    On(Expr),
    Using(Vec<String>),
    Natural,
}

/// USE, FORCE or IGNORE INDEX. The planner ignores index hints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexHint {
    /// The hint's keywords, such as `FORCE INDEX FOR JOIN`.
    pub keywords: String,
    pub indexes: Vec<String>,
}

/// Tells the table references of a statement apart, also in copies of its tree. Comparisons of trees ignore it.
#[derive(Clone, Copy, Debug, Default)]
pub struct TableRefId(pub usize);

impl PartialEq for TableRefId {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// An element of a FROM clause.
#[derive(Clone, Debug, PartialEq)]
pub enum TableRef {
    /// A named table or view. `partitions` is empty if there is no PARTITION clause.
    Table {
        name: QualifiedName,
        alias: Option<String>,
        partitions: Vec<String>,
        hints: Vec<IndexHint>,
        id: TableRefId,
    },
    Derived {
        query: Box<Query>,
        alias: String,
        columns: Vec<String>,
        /// LATERAL: the subquery may reference the tables that precede it.
        lateral: bool,
    },
    JsonTable {
        document: Box<Expr>,
        rows: JsonTableSpec,
        alias: String,
    },
    Join {
        left: Box<TableRef>,
        right: Box<TableRef>,
        kind: JoinKind,
        condition: JoinCondition,
    },
}

impl TableRef {
    /// Creates a table reference without alias, partitions or hints.
    pub fn from_name(name: QualifiedName) -> Self {
        Self::Table {
            name,
            alias: None,
            partitions: Vec::new(),
            hints: Vec::new(),
            id: TableRefId::default(),
        }
    }
}

/// The name of a table or other object, optionally with its database: `[db.]table`.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct QualifiedName {
    pub database: Option<String>,
    pub name: String,
}

impl QualifiedName {
    /// Returns `(database, name)`, the form that statement plans use. An omitted database is an empty string,
    /// which name resolution later replaces with the session's default database.
    pub fn into_parts(self) -> (String, String) {
        (self.database.unwrap_or_default(), self.name)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FulltextSearchMode {
    Natural,
    /// WITH QUERY EXPANSION.
    Expanded,
    Boolean,
}
