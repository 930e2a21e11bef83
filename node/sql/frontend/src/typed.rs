//! An expression with its MySQL type: what the parts of a statement are translated into.

use std::sync::Arc;

use node_sql_catalog::plan::Bind;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::types::{ColumnMeta, ColumnType, Value, flags};

use super::choice::Choice;
use super::sql::{Sql, sql};
use super::typing::{Class, class, text_length};

/// An expression and what MySQL knows of it. Its forms (as a number, a text, a date …) are in [`super::forms`].
#[derive(Clone, Debug)]
pub(crate) struct Typed {
    pub(crate) node: Node,
    pub(crate) ty: ColumnType,
    pub(crate) digits: Digits,
    pub(crate) coercibility: Coercibility,
    pub(crate) nullable: bool,
    /// It is made of literals only.
    pub(crate) constant: bool,
    /// How many characters its text has at most, where the type says more.
    pub(crate) length: Option<u32>,
    /// See [`ColumnMeta::stored_type`].
    pub(crate) stored_type: Option<ColumnType>,
}

/// What an expression is, as far as it matters to what is made of it.
#[derive(Clone, Debug)]
pub(crate) enum Node {
    /// Always a [`Bind::Constant`].
    Literal(Arc<Bind>),
    /// The client's, whose type is not known.
    Parameter(usize),
    /// A column of a stored table as it is.
    Stored(Sql, Box<ColumnMeta>),
    /// A column of a derived table as it is.
    Derived(Sql),
    /// A subquery that stands for a value; `reads`: out of tables.
    Query { sql: Sql, reads: bool },
    /// IF, CASE, NULLIF and ELT.
    Choice(Arc<Choice>),
    /// One of its operands, as it is: COALESCE, MIN, GREATEST and the like.
    Picked(Sql),
    /// A text with a number that its letters do not say.
    Numbered(Sql, Box<Typed>),
    /// A text that is a date or time, from functions that give what they are given; and what functions of dates and of times
    /// read of it. `known`: the text, where it has been computed before there are rows.
    Moment { text: Sql, date: Sql, time: Sql, known: Option<Value> },
    /// Anything else.
    Computed(Sql),
}

/// The digits after the point that a decimal comes with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Digits {
    /// Those of its type.
    Typed,
    /// More than its type shows: a quotient, and what is made of one. MySQL goes on computing with them.
    More,
    /// Those that it happens to have: a user variable.
    Own,
}

impl Typed {
    pub(crate) fn new(sql: impl Into<Sql>, ty: ColumnType) -> Self {
        Self::of(Node::Computed(sql.into()), ty)
    }
    pub(crate) fn of(node: Node, ty: ColumnType) -> Self {
        let coercibility = match ty.collation() {
            Some(_) => Coercibility::Coercible,
            None => Coercibility::Numeric,
        };
        Self {
            node,
            ty,
            digits: Digits::Typed,
            coercibility,
            nullable: true,
            constant: false,
            length: None,
            stored_type: None,
        }
    }
    pub(crate) fn literal(value: Value, ty: ColumnType) -> Self {
        let nullable = value.is_null();
        Self { nullable, ..Self::of(Node::Literal(Arc::new(Bind::Constant(value))), ty) }
    }
    pub(crate) fn null(ty: ColumnType) -> Self {
        Self::new(Sql::null(), ty)
    }
    /// A column of a query by this name in SQLite's SQL.
    pub(crate) fn column(query: &str, place: usize, meta: &ColumnMeta) -> Self {
        Self::of(Node::Derived(sql!("{}.c{}", query, place)), meta.ty.clone())
            .with_coercibility(coercibility_of(meta))
    }
    /// The same with more digits than its type shows, if it is a decimal.
    pub(crate) fn with_more_digits(mut self) -> Self {
        if let ColumnType::Decimal { .. } = self.ty {
            self.digits = Digits::More;
        }
        self
    }
    /// What gives one of the operands, with all their digits.
    pub(crate) fn with_digits_of(self, operands: &[Self]) -> Self {
        if operands.iter().any(Self::has_more_digits) { self.with_more_digits() } else { self }
    }
    pub(crate) fn not_null(mut self) -> Self {
        self.nullable = false;
        self
    }
    /// With the coercibility, if it is a text or one that is made of NULLs.
    pub(crate) fn with_coercibility(mut self, coercibility: Coercibility) -> Self {
        if self.collation().is_some() || coercibility == Coercibility::Ignorable {
            self.coercibility = coercibility;
        }
        self
    }
    /// Its value under another expression's type, length and the rest.
    pub(crate) fn written_as(self, sql: Sql) -> Self {
        Self { node: Node::Computed(sql), digits: Digits::Typed, ..self }
    }

    pub(crate) fn value(&self) -> Option<&Value> {
        match &self.node {
            Node::Literal(bind) => match &**bind {
                Bind::Constant(value) => Some(value),
                _ => None,
            },
            Node::Moment { known, .. } => known.as_ref(),
            _ => None,
        }
    }
    pub(crate) fn is_literal(&self) -> bool {
        self.value().is_some()
    }
    /// The text of a literal.
    pub(crate) fn letters(&self) -> Option<&str> {
        match self.value() {
            Some(Value::Text(text)) => Some(text),
            _ => None,
        }
    }
    pub(crate) fn integer(&self) -> Option<i64> {
        match self.value() {
            Some(Value::Int(number)) => Some(*number),
            _ => None,
        }
    }
    pub(crate) fn is_null_literal(&self) -> bool {
        matches!(self.value(), Some(Value::Null))
    }
    /// Whether it is a hexadecimal or bit literal.
    pub(crate) fn is_bytes_literal(&self) -> bool {
        matches!(self.value(), Some(Value::Bytes(_)))
    }
    pub(crate) fn is_parameter(&self) -> bool {
        matches!(self.node, Node::Parameter(_))
    }
    pub(crate) fn stored(&self) -> Option<&ColumnMeta> {
        match &self.node {
            Node::Stored(_, meta) => Some(meta),
            _ => None,
        }
    }
    /// Whether it is a column of a stored table as it is.
    pub(crate) fn is_stored(&self) -> bool {
        matches!(self.node, Node::Stored(..))
    }
    /// Whether it is a column of a table, stored or derived, as it is.
    pub(crate) fn is_column(&self) -> bool {
        matches!(self.node, Node::Stored(..) | Node::Derived(_))
    }
    /// The same as what is no column of a table.
    pub(crate) fn computed(self) -> Self {
        match self.node {
            Node::Stored(sql, _) => Self { node: Node::Computed(sql), ..self },
            _ => self,
        }
    }
    pub(crate) fn has_more_digits(&self) -> bool {
        self.digits != Digits::Typed
    }
    /// Whether a function has made it of NULLs: it is binary to clients only.
    pub(crate) fn is_of_nulls(&self) -> bool {
        self.coercibility == Coercibility::Ignorable
    }
    pub(crate) fn collation(&self) -> Option<Collation> {
        self.ty.collation()
    }
    /// The collation that SQLite takes from this operand without being told.
    pub(crate) fn implied_collation(&self) -> Option<&'static str> {
        self.is_stored().then(|| self.ty.sqlite_collation())
    }

    /// How many characters a value can have at most.
    pub(crate) fn characters(&self) -> u32 {
        let count = |text: &str| u32::try_from(text.chars().count()).unwrap_or(u32::MAX);
        match self.value() {
            Some(Value::Null) => 0,
            Some(Value::Bytes(bytes)) => u32::try_from(bytes.len()).unwrap_or(u32::MAX),
            // A sign counts, whether there is one or not.
            Some(Value::Int(number)) => number.unsigned_abs().to_string().len() as u32 + 1,
            Some(Value::UInt(number)) => number.to_string().len() as u32,
            Some(Value::Text(text)) if class(&self.ty) == Class::Text => count(text),
            _ => self.length.unwrap_or_else(|| text_length(&self.ty)),
        }
    }

    /// What the client is told of the result column.
    pub(crate) fn meta(&self, name: String) -> ColumnMeta {
        if let Some(column) = self.stored() {
            let mut meta = ColumnMeta { name, ..column.clone() };
            if self.nullable {
                meta.flags &= !flags::NOT_NULL;
            }
            return meta;
        }
        let mut meta = ColumnMeta::expression(name, self.ty.clone());
        if !self.nullable {
            meta.flags |= flags::NOT_NULL;
        }
        meta.stored_type = self.stored_type.clone();
        meta.coercibility = Some(self.coercibility);
        meta.length = matches!(self.ty, ColumnType::Int { .. }).then(|| self.characters());
        // Clients take a TINYINT(1) for truth: what is computed of one is a number.
        if let ColumnType::Int { width: width @ Some(_), unsigned: false, .. } = &mut meta.ty {
            (*width, meta.length) = (None, None);
            meta.stored_type.get_or_insert_with(|| self.ty.clone());
        }
        meta
    }
}

/// That of a query's column.
pub(crate) fn coercibility_of(column: &ColumnMeta) -> Coercibility {
    let own = if column.org_name.is_empty() { Coercibility::Sysconst } else { Coercibility::Implicit };
    column.coercibility.unwrap_or(own)
}
