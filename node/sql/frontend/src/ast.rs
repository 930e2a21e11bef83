//! MySQL statements as they are written, before names are looked up.

mod statements;

use std::iter::once;

use node_sql_catalog::fulltext::Mode;
use node_sql_catalog::plan::Scope;
use node_sql_functions::JsonRows;
use node_sql_types::types::ColumnType;

pub(crate) use statements::*;

/// An expression and its place in the text (a result column is named by it).
#[derive(Clone, Debug)]
pub(crate) struct Expr {
    pub(crate) kind: ExprKind,
    pub(crate) start: usize,
    pub(crate) end: usize,
}

impl PartialEq for Expr {
    /// Wherever they stand, and whatever the case of columns' names.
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

/// A quantity of time.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Interval {
    pub(crate) amount: Expr,
    /// `DAY`, `MINUTE_SECOND`, … in upper case.
    pub(crate) unit: String,
}

/// The kinds of operators between two operands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BinaryOp {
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
    /// How strongly it binds.
    pub(crate) fn binding(self) -> u8 {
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
    pub(crate) fn is_comparison(self) -> bool {
        self.binding() == Self::Equal.binding()
    }
    pub(crate) fn is_logical(self) -> bool {
        matches!(self, Self::And | Self::Or | Self::Xor)
    }
}

/// An expression.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ExprKind {
    Null,
    Bool(bool),
    Int(u64),
    Decimal(String),
    Double(f64),
    Str(String),
    Bytes(Vec<u8>),
    /// `DATE '…'`, `TIME '…'`, `TIMESTAMP '…'`.
    Temporal(ColumnType, String),
    /// A parameter, counted from 0.
    Param(usize),
    /// `[[db.]table.]column`.
    Column {
        qualifier: Vec<String>,
        name: String,
    },
    UserVar(String),
    Assign(String, Box<Expr>),
    SysVar(Option<Scope>, String),
    Not(Box<Expr>),
    Negate(Box<Expr>),
    BitNot(Box<Expr>),
    Binary(BinaryOp, Box<Expr>, Box<Expr>),
    IsNull(Box<Expr>, bool),
    /// IS [NOT] TRUE / FALSE / UNKNOWN (None).
    IsBool(Box<Expr>, Option<bool>, bool),
    In(Box<Expr>, Vec<Expr>, bool),
    InQuery(Box<Expr>, Box<Query>, bool),
    /// `x > ALL (SELECT …)`; true: ALL.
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
    /// `CAST(… AS … ARRAY)`, which only an index may have.
    CastArray(Box<Expr>, ColumnType),
    /// CONVERT(x USING charset), also `BINARY x`.
    Using(Box<Expr>, String),
    /// `_charset'x'`: what the bytes of a literal are.
    Introduced(Box<Expr>, String),
    Collate(Box<Expr>, String),
    Function(Box<Call>),
    /// `x + INTERVAL …`, DATE_ADD; true: subtract.
    DateAdd(Box<Expr>, Box<Interval>, bool),
    Exists(Box<Query>),
    Subquery(Box<Query>),
    Row(Vec<Expr>),
    /// MATCH (columns) AGAINST (text …).
    Match(Vec<Expr>, Box<Expr>, Mode),
    /// VALUES(column).
    Values(String),
    /// DEFAULT, DEFAULT(column).
    Default(Option<String>),
}

impl Expr {
    /// One that nobody has written.
    pub(crate) fn of(kind: ExprKind) -> Self {
        Self { kind, start: 0, end: 0 }
    }
    /// A column without a table's name.
    pub(crate) fn column(name: &str) -> Self {
        Self::of(ExprKind::Column { qualifier: Vec::new(), name: name.to_owned() })
    }
    /// Its own subquery.
    pub(crate) fn query(&self) -> Option<&Query> {
        use ExprKind::{Exists, InQuery, Quantified, Subquery};
        match &self.kind {
            Exists(query) | Subquery(query) | InQuery(_, query, _) | Quantified(.., query) => Some(query),
            _ => None,
        }
    }
    /// What an operator joins, from left to right: `a AND b AND c` has three parts.
    pub(crate) fn parts(&self, joined_by: BinaryOp) -> Vec<&Self> {
        let (mut found, mut left) = (Vec::new(), vec![self]);
        while let Some(next) = left.pop() {
            match &next.kind {
                ExprKind::Binary(op, a, b) if *op == joined_by => left.extend([&**b, &**a]),
                _ => found.push(next),
            }
        }
        found
    }
    /// Whether it, or a part of it, is that.
    pub(crate) fn has(&self, is: impl Fn(&Self) -> bool) -> bool {
        let mut found = false;
        self.each(&mut |part| found |= is(part));
        found
    }
    /// The column's name, if it is a column.
    pub(crate) fn column_name(&self) -> Option<String> {
        if let ExprKind::Column { name, .. } = &self.kind { Some(name.clone()) } else { None }
    }
    /// Whether it has such a call.
    pub(crate) fn calls(&self, is: impl Fn(&Call) -> bool) -> bool {
        self.has(|part| matches!(&part.kind, ExprKind::Function(call) if is(call)))
    }
    /// What [`Self::each`] sees, in its order.
    pub(crate) fn flattened(&self) -> Vec<&Self> {
        let mut all = Vec::new();
        self.each(&mut |part| all.push(part));
        all
    }
    /// Itself and all that is in it, but for its subqueries.
    pub(crate) fn each<'e>(&'e self, see: &mut dyn FnMut(&'e Expr)) {
        see(self);
        let mut all = |many: &[&'e Expr]| many.iter().for_each(|one| one.each(see));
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
            ExprKind::In(value, items, _) => once(&**value).chain(items).for_each(|one| one.each(see)),
            ExprKind::Row(items) => items.iter().for_each(|item| item.each(see)),
            ExprKind::Match(columns, text, _) => columns.iter().chain([&**text]).for_each(|it| it.each(see)),
            ExprKind::Function(call) => call.args.iter().for_each(|arg| arg.each(see)),
            ExprKind::Case { operand, whens, otherwise } => {
                operand.iter().chain(otherwise).for_each(|one| one.each(see));
                whens.iter().for_each(|(when, then)| [when, then].into_iter().for_each(|it| it.each(see)));
            }
            _ => {}
        }
    }
}

impl ExprKind {
    /// Whether NOT stands in it, where it may.
    pub(crate) fn negation(&mut self) -> Option<&mut bool> {
        match self {
            Self::IsNull(_, not) | Self::IsBool(.., not) | Self::In(.., not) | Self::Between(.., not) => {
                Some(not)
            }
            Self::Like { not, .. } | Self::Regexp(.., not) => Some(not),
            _ => None,
        }
    }
}

/// A call of a function.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Call {
    /// Of a stored function only: its database, empty for the default one.
    pub(crate) database: Option<String>,
    /// In lower case.
    pub(crate) name: String,
    pub(crate) args: Vec<Expr>,
    pub(crate) distinct: bool,
    /// COUNT(*).
    pub(crate) star: bool,
    pub(crate) order_by: Vec<OrderItem>,
    pub(crate) separator: Option<String>,
    pub(crate) over: Option<Window>,
    /// The unit of EXTRACT, TIMESTAMPDIFF, TIMESTAMPADD; LEADING / TRAILING / BOTH of TRIM.
    pub(crate) keyword: Option<String>,
}

/// A window.
#[derive(Clone, Debug, PartialEq, Default)]
pub(crate) struct Window {
    /// The one that it goes on from.
    pub(crate) name: Option<String>,
    /// OVER name: it is just that one.
    pub(crate) is_named: bool,
    pub(crate) partition_by: Vec<OrderItem>,
    pub(crate) order_by: Vec<OrderItem>,
    pub(crate) frame: Option<Frame>,
}

/// The rows around one that a function of a window looks at.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Frame {
    /// ROWS, otherwise RANGE.
    pub(crate) by_rows: bool,
    pub(crate) start: Edge,
    pub(crate) end: Edge,
}

impl Frame {
    /// Whether it ends at some distance.
    pub(crate) fn has_offset(&self) -> bool {
        [&self.start, &self.end].iter().any(|edge| matches!(edge, Edge::Offset { .. }))
    }
}

/// Where a frame begins or ends.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Edge {
    Current,
    Unbounded {
        following: bool,
    },
    /// So many rows, or so much more or less, away; `unit`: of time.
    Offset {
        amount: Expr,
        unit: Option<String>,
        following: bool,
    },
}

/// A term of ORDER BY.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OrderItem {
    pub(crate) expr: Expr,
    pub(crate) descending: bool,
}

/// A query with all that may be around it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Query {
    pub(crate) with: With,
    pub(crate) body: Body,
    pub(crate) order_by: Vec<OrderItem>,
    pub(crate) limit: Option<Limit>,
    pub(crate) locking: Option<Locking>,
    /// INTO @a, b.
    pub(crate) into: Vec<Into>,
}

impl Query {
    /// Nothing but the body.
    pub(crate) fn of(body: Body) -> Self {
        let (with, order_by, into) = (With::default(), Vec::new(), Vec::new());
        Self { with, body, order_by, limit: None, locking: None, into }
    }
    /// Whether it has neither ORDER BY nor LIMIT.
    pub(crate) fn is_bare(&self) -> bool {
        self.order_by.is_empty() && self.limit.is_none()
    }
}

/// What SELECT … INTO gives a value, or where it writes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Into {
    User(String),
    /// A variable of a stored program.
    Local(Vec<String>, String),
    /// A file of the server.
    File,
}

/// LIMIT.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Limit {
    pub(crate) count: Expr,
    pub(crate) offset: Option<Expr>,
}

/// FOR UPDATE / SHARE.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Locking {
    pub(crate) share: bool,
    /// OF these tables; empty: all.
    pub(crate) of: Vec<String>,
    pub(crate) taken: Taken,
}

/// What becomes of a row that somebody else has locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    IsAwaited,
    /// NOWAIT.
    Fails,
    /// SKIP LOCKED.
    IsSkipped,
}

/// WITH.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct With {
    pub(crate) recursive: bool,
    pub(crate) queries: Vec<Cte>,
}

/// A common table expression.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Cte {
    pub(crate) name: String,
    pub(crate) columns: Vec<String>,
    pub(crate) query: Query,
}

/// UNION and its like.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SetOp {
    Union,
    Intersect,
    Except,
}

/// What gives the rows.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Body {
    Select(Box<Select>),
    Set { op: SetOp, all: bool, left: Box<Body>, right: Box<Body> },
    Nested(Box<Query>),
    Values(Vec<Vec<Expr>>),
}

/// SELECT.
#[derive(Clone, Debug, PartialEq, Default)]
pub(crate) struct Select {
    pub(crate) distinct: bool,
    /// SQL_CALC_FOUND_ROWS.
    pub(crate) counts_all: bool,
    /// An option that only a statement as a whole may have.
    pub(crate) of_statement: Option<&'static str>,
    /// The time limit that its optimizer hints set.
    pub(crate) time_limit: Option<std::time::Duration>,
    /// Items assign variables.
    pub(crate) assigns: bool,
    pub(crate) items: Vec<Item>,
    pub(crate) from: Option<TableRef>,
    pub(crate) filter: Option<Expr>,
    pub(crate) group_by: Vec<OrderItem>,
    pub(crate) rollup: bool,
    pub(crate) having: Option<Expr>,
    pub(crate) windows: Vec<(String, Window)>,
}

impl Select {
    /// Its items, WHERE and HAVING.
    pub(crate) fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.items.iter().filter_map(Item::expr).chain(&self.filter).chain(&self.having)
    }
}

/// A select item.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Item {
    /// `*`, `t.*`, `db.t.*`.
    Star(Vec<String>),
    /// An expression with its alias.
    Expr(Expr, Option<String>),
}

impl Item {
    pub(crate) fn expr(&self) -> Option<&Expr> {
        if let Self::Expr(expr, _) = self { Some(expr) } else { None }
    }
    pub(crate) fn alias(&self) -> Option<String> {
        if let Self::Expr(_, alias) = self { alias.clone() } else { None }
    }
}

/// Kinds of joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinKind {
    Inner,
    Left,
    Right,
}

/// ON, USING, NATURAL.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum JoinCondition {
    None,
    On(Expr),
    Using(Vec<String>),
    Natural,
}

/// USE, FORCE or IGNORE INDEX, which the planner does without.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IndexHint {
    /// `FORCE INDEX FOR JOIN`.
    pub(crate) words: String,
    pub(crate) indexes: Vec<String>,
}

/// What a FROM is made of.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TableRef {
    /// Of some of its partitions, or none are named.
    Table {
        name: Name,
        alias: Option<String>,
        partitions: Vec<String>,
        hints: Vec<IndexHint>,
    },
    Derived {
        query: Box<Query>,
        alias: String,
        columns: Vec<String>,
        /// LATERAL: it sees the tables before it.
        lateral: bool,
    },
    JsonTable {
        document: Box<Expr>,
        rows: JsonRows,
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
    /// A table with nothing said of it.
    pub(crate) fn of(name: Name) -> Self {
        Self::Table { name, alias: None, partitions: Vec::new(), hints: Vec::new() }
    }
}

/// `[db.]table`.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(crate) struct Name {
    pub(crate) database: Option<String>,
    pub(crate) name: String,
}

impl Name {
    /// As a plan has it: the database is empty until [`super::binder::Binder::ready`] knows the session's.
    pub(crate) fn apart(self) -> (String, String) {
        (self.database.unwrap_or_default(), self.name)
    }
}
