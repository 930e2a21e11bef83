//! Results as columns: what a table or a view makes of one, whose type may be another than the one that it is computed in.
//!
//! MySQL tells it by the characters that a value may have at most and by whether it may be NULL, which follow from the
//! operands of an expression and from its function.

use node_sql_functions::{Length, Nullable, Operand};
use node_sql_types::collation::Collation;
use node_sql_types::types::{ColumnType, IntKind, LobKind};

use super::aggregates::Grouping;
use super::ast::{BinaryOp, Body, Call, Expr, ExprKind};
use super::functions::{characters, facts};
use super::typed::{Node, Typed};
use super::typing::{Class, class, decimal_digits};

impl Typed {
    /// What an expression that it is an operand of needs to know.
    pub(crate) fn operand_facts(&self) -> Operand {
        let (precision, scale) = decimal_digits(&self.ty);
        let characters = self.characters();
        let digits = match (self.integer(), self.length) {
            (Some(_), _) => characters - 1,
            (None, Some(length)) if class(&self.ty) == Class::Int => {
                length - u32::from(!self.ty.is_unsigned()).min(length)
            }
            _ if matches!(self.ty, ColumnType::Int { kind: IntKind::Big, .. }) => 19,
            _ => u32::from(precision - scale),
        };
        Operand {
            characters,
            digits,
            nullable: self.nullable,
            width: match class(&self.ty) {
                Class::Blob => 1,
                _ => self.collation().map_or(4, Collation::character_bytes),
            },
            constant: self.constant,
            literal: match &self.node {
                Node::Literal(bind) => Some(bind.clone()),
                _ => None,
            },
        }
    }
}

/// Whether an expression is made of literals only.
pub(crate) fn is_constant(expr: &Expr, operands: &[Operand]) -> bool {
    let may_be = match &expr.kind {
        ExprKind::Column { .. }
        | ExprKind::UserVar(_)
        | ExprKind::SysVar(..)
        | ExprKind::Assign(..)
        | ExprKind::Param(_)
        | ExprKind::Exists(_)
        | ExprKind::InQuery(..)
        | ExprKind::Quantified(..)
        | ExprKind::Match(..)
        | ExprKind::Values(_)
        | ExprKind::Default(_) => false,
        ExprKind::Subquery(query) => {
            query.with.queries.is_empty()
                && matches!(&query.body, Body::Select(select) if select.from.is_none())
        }
        ExprKind::Function(call) => call.database.is_none() && Grouping::of(&call.name).is_none(),
        _ => true,
    };
    may_be && operands.iter().all(|operand| operand.constant)
}

/// Characters of a BIGINT that a function gives.
const BIG: u32 = 21;
/// Numbers with more characters need a BIGINT.
const INT: u32 = 11;
/// Results that are no longer are no TEXT to clients.
const SHORT: u32 = 16_383;
/// Longer texts become TEXT.
const TEXT: u32 = 512;

/// Notes of a result what follows from its operands.
pub(crate) fn settle(expr: &Expr, value: &mut Typed, operands: &[Operand], strict: bool) {
    if let ExprKind::Column { .. } | ExprKind::Subquery(_) | ExprKind::Param(_) = expr.kind {
        return;
    }
    // A stored function says what it returns.
    if value.stored_type.is_some() {
        return;
    }
    let call = match &expr.kind {
        ExprKind::Function(call) => Some(&**call),
        _ => None,
    };
    // How long GROUP_CONCAT gets is a variable.
    let is_group_concat = call.is_some_and(|call| call.name == "group_concat");
    if !value.is_literal() {
        let any = operands.iter().any(|operand| operand.nullable);
        match nullable(expr) {
            Nullable::Always => {}
            Nullable::Never => value.nullable = false,
            Nullable::WithOperands => value.nullable = any,
        }
        if !is_group_concat {
            value.length = length(expr, value, operands);
        }
    }
    if let Some(length) = value.length.filter(|length| *length <= SHORT && !is_group_concat) {
        match value.ty {
            ColumnType::Text { collation, .. } => value.ty = ColumnType::VarChar { length, collation },
            ColumnType::Blob(_) => value.ty = ColumnType::VarBinary(length),
            _ => {}
        }
    }
    value.nullable |= strict && is_new_text(expr, value) || is_read_as_date(expr);
    value.stored_type = column_type(call, value);
}

/// Texts that a function makes may be too long in strict mode, and then NULL.
fn is_new_text(expr: &Expr, value: &Typed) -> bool {
    let is_text = matches!(class(&value.ty), Class::Text | Class::Blob);
    is_text
        && match &expr.kind {
            ExprKind::Cast(..) | ExprKind::Using(..) | ExprKind::Collate(..) => true,
            ExprKind::Function(call) => !matches!(
                call.name.as_str(),
                "if" | "ifnull" | "coalesce" | "greatest" | "least" | "any_value" | "version"
            ),
            _ => false,
        }
}

fn is_read_as_date(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Cast(_, ColumnType::Date | ColumnType::Time(_) | ColumnType::DateTime(_)))
}

/// Whether the result may be NULL, where its operands tell. ([`Nullable::Always`]: whoever has translated it knows.)
fn nullable(expr: &Expr) -> Nullable {
    match &expr.kind {
        ExprKind::Not(_)
        | ExprKind::Negate(_)
        | ExprKind::BitNot(_)
        | ExprKind::In(..)
        | ExprKind::Between(..)
        | ExprKind::Like { .. }
        | ExprKind::Collate(..) => Nullable::WithOperands,
        ExprKind::Binary(op, ..) => match op {
            BinaryOp::Divide | BinaryOp::IntegerDivide | BinaryOp::Modulo | BinaryOp::NullSafeEqual => {
                Nullable::Always
            }
            _ => Nullable::WithOperands,
        },
        ExprKind::Function(call) if call.over.is_none() && call.database.is_none() => {
            facts(&call.name).nullable
        }
        _ => Nullable::Always,
    }
}

/// How many characters the text of a result can have at most, where its type says too much.
fn length(expr: &Expr, value: &Typed, operands: &[Operand]) -> Option<u32> {
    let is_integer = class(&value.ty) == Class::Int;
    if let ExprKind::Function(call) = &expr.kind {
        return length_of_call(call, value, operands);
    }
    if !is_integer {
        return None;
    }
    let longest = || operands.iter().map(|operand| operand.characters).max();
    let sign = u32::from(!value.ty.is_unsigned());
    let digits = || operands.iter().map(|operand| operand.digits);
    Some(match &expr.kind {
        ExprKind::Binary(op, ..) if op.is_comparison() || op.is_logical() => 1,
        ExprKind::Not(_)
        | ExprKind::IsNull(..)
        | ExprKind::IsBool(..)
        | ExprKind::In(..)
        | ExprKind::InQuery(..)
        | ExprKind::Quantified(..)
        | ExprKind::Between(..)
        | ExprKind::Like { .. }
        | ExprKind::Regexp(..)
        | ExprKind::Exists(_) => 1,
        ExprKind::Binary(BinaryOp::Add | BinaryOp::Subtract, ..) => digits().max()?.saturating_add(1 + sign),
        ExprKind::Binary(BinaryOp::Multiply, ..) => digits().fold(sign, u32::saturating_add),
        ExprKind::Binary(BinaryOp::Modulo, ..) => longest()?,
        ExprKind::Binary(BinaryOp::IntegerDivide, ..) => operands.first()?.characters,
        ExprKind::Negate(_) => operands.first()?.characters,
        ExprKind::Case { .. } => longest()?,
        _ => return None,
    })
}

fn length_of_call(call: &Call, value: &Typed, operands: &[Operand]) -> Option<u32> {
    let is_integer = class(&value.ty) == Class::Int;
    let windowed = call.over.is_some();
    match facts(&call.name).length {
        _ if is_integer && windowed => Some(BIG),
        _ if is_integer && matches!(&*call.name, "min" | "max" | "any_value") => {
            operands.iter().map(|operand| operand.characters).max()
        }
        Length::Said => value.length,
        Length::Digits(digits) if is_integer => Some(digits),
        Length::OfInteger(length) if is_integer => length(operands),
        Length::OfText(length) if !is_integer => characters(length, operands),
        _ => is_integer.then_some(BIG),
    }
}

/// The type of the column, where it is another one.
fn column_type(call: Option<&Call>, value: &Typed) -> Option<ColumnType> {
    if value.is_stored() {
        return None;
    }
    let length = value.characters();
    Some(match &value.ty {
        ColumnType::Int { unsigned, .. } => {
            let name = call.map_or("", |call| call.name.as_str());
            // These give a column's own numbers.
            if matches!(name, "min" | "max" | "any_value" | "ifnull")
                && !matches!(value.ty, ColumnType::Int { kind: IntKind::Big, .. })
            {
                return None;
            }
            let most = if value.is_literal() { INT - 2 } else { INT };
            let big = length > most || matches!(name, "min" | "max" | "ifnull");
            let kind = if big { IntKind::Big } else { IntKind::Int };
            ColumnType::Int { kind, unsigned: *unsigned, width: None }
        }
        ColumnType::Char { collation, .. } | ColumnType::VarChar { collation, .. } => match length {
            0 => ColumnType::Char { length: 0, collation: *collation },
            1..=TEXT => ColumnType::VarChar { length, collation: *collation },
            _ => {
                let bytes = u64::from(length) * u64::from(collation.character_bytes());
                ColumnType::Text { kind: LobKind::of_bytes(bytes), collation: *collation }
            }
        },
        ColumnType::Text { collation, .. } if value.length.is_some() && length <= TEXT => {
            ColumnType::VarChar { length, collation: *collation }
        }
        ColumnType::Binary(_) | ColumnType::VarBinary(_) if length > TEXT => {
            ColumnType::Blob(LobKind::of_bytes(length.into()))
        }
        ColumnType::Binary(_) | ColumnType::VarBinary(_) => ColumnType::VarBinary(length),
        ColumnType::Blob(_) if value.length.is_some() && length <= TEXT => ColumnType::VarBinary(length),
        _ => return None,
    })
}
