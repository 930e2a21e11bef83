//! Types: what they are for comparison and arithmetic, and which one several have in common.

use std::borrow::Borrow;

use node_sql_types::collation::Collation;
use node_sql_types::types::{ColumnType, GeometryKind, IntKind, LobKind, Value};

use super::binder::Binder;
use super::sql::Sql;
use super::typed::Typed;

/// What a type is for comparison and arithmetic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Null,
    Int,
    Decimal,
    Double,
    Text,
    Blob,
    Date,
    Time,
    DateTime,
}

/// The class of a type.
pub(crate) fn class(ty: &ColumnType) -> Class {
    match ty {
        ColumnType::Null => Class::Null,
        ColumnType::Int { .. } | ColumnType::Bit(_) | ColumnType::Year => Class::Int,
        ColumnType::Decimal { .. } => Class::Decimal,
        ColumnType::Float { .. } | ColumnType::Double { .. } => Class::Double,
        ColumnType::Binary(_)
        | ColumnType::VarBinary(_)
        | ColumnType::Blob(_)
        | ColumnType::Geometry { .. } => Class::Blob,
        ColumnType::Date => Class::Date,
        ColumnType::Time(_) => Class::Time,
        ColumnType::DateTime(_) | ColumnType::Timestamp(_) => Class::DateTime,
        _ => Class::Text,
    }
}

impl Class {
    pub(crate) fn is_number(self) -> bool {
        matches!(self, Self::Int | Self::Decimal | Self::Double)
    }
    pub(crate) fn is_temporal(self) -> bool {
        matches!(self, Self::Date | Self::Time | Self::DateTime)
    }
}

/// Text whose values have numbers: they are sorted by them.
pub(crate) fn is_numbered(ty: &ColumnType) -> bool {
    matches!(ty, ColumnType::Enum { .. } | ColumnType::Set { .. })
}

/// The type of what is computed of a number: only a FLOAT itself is one.
pub(crate) fn computed_type(ty: ColumnType) -> ColumnType {
    match ty {
        ColumnType::Float { .. } | ColumnType::Double { .. } => double_with(fixed_digits(&ty)),
        other => other,
    }
}

/// How many digits after the point a number always shows; `None`: those that it has.
pub(crate) fn fixed_digits(ty: &ColumnType) -> Option<u32> {
    match class(ty) {
        Class::Int => Some(0),
        Class::Decimal | Class::Double => Some(u32::from(ty.decimals())).filter(|digits| *digits < 31),
        _ => None,
    }
}

/// A DOUBLE that shows so many digits after the point.
pub(crate) fn double_with(digits: Option<u32>) -> ColumnType {
    let digits = digits.filter(|digits| *digits <= 30).map(|digits| (22.max(digits as u8), digits as u8));
    ColumnType::Double { unsigned: false, digits, zerofill: false }
}

/// The type of a result that is one of its arguments: a member of an ENUM is a text then.
pub(crate) fn result_type(ty: &ColumnType) -> ColumnType {
    match ty.collation() {
        Some(collation) if is_numbered(ty) => varchar(text_length(ty), collation),
        _ => without_zeros(ty.clone()),
    }
}

/// Only a column itself shows zeros in front.
fn without_zeros(mut ty: ColumnType) -> ColumnType {
    match &mut ty {
        ColumnType::Int { unsigned: true, width, .. } => *width = None,
        ColumnType::Decimal { zerofill, .. }
        | ColumnType::Float { zerofill, .. }
        | ColumnType::Double { zerofill, .. } => *zerofill = false,
        _ => {}
    }
    ty
}

/// Digits of fractions of seconds.
pub(crate) fn fsp(ty: &ColumnType) -> u8 {
    match ty {
        ColumnType::Time(n) | ColumnType::DateTime(n) | ColumnType::Timestamp(n) => *n,
        _ => 0,
    }
}

/// `(precision, scale)` of a number as a decimal.
pub(crate) fn decimal_digits(ty: &ColumnType) -> (u8, u8) {
    match ty {
        ColumnType::Decimal { precision, scale, .. } => (*precision, *scale),
        ColumnType::Int { kind, .. } => (
            match kind {
                IntKind::Tiny => 3,
                IntKind::Small => 5,
                IntKind::Medium => 8,
                IntKind::Int => 10,
                IntKind::Big => 20,
            },
            0,
        ),
        ColumnType::Year => (4, 0),
        ColumnType::Time(n) => (7 + n, *n),
        ColumnType::DateTime(n) | ColumnType::Timestamp(n) => (14 + n, *n),
        ColumnType::Date => (8, 0),
        _ => (20, 0),
    }
}

/// The same of an operand: a number that is written there has no more digits than one sees, and a moment as many as its text.
pub(crate) fn operand_digits(value: &Typed) -> (u8, u8) {
    match (value.value(), &value.ty, value.length) {
        (Some(Value::Int(value)), _, _) => (value.unsigned_abs().to_string().len() as u8, 0),
        (None, ColumnType::Int { kind: IntKind::Big, .. }, Some(length @ (7 | 8 | 14))) => (length as u8, 0),
        _ => decimal_digits(&value.ty),
    }
}

/// A DECIMAL within MySQL's limits.
pub(crate) fn decimal(precision: u32, scale: u32) -> ColumnType {
    let scale = scale.min(30) as u8;
    ColumnType::Decimal { precision: precision.clamp(1, 65) as u8, scale, unsigned: false, zerofill: false }
}

/// A VARCHAR for a result.
pub(crate) fn varchar(length: u32, collation: Collation) -> ColumnType {
    if collation == Collation::binary() {
        return if length > 65_535 { ColumnType::Blob(LobKind::Long) } else { ColumnType::VarBinary(length) };
    }
    if length > 16_383 {
        return ColumnType::Text { kind: LobKind::Long, collation };
    }
    ColumnType::VarChar { length, collation }
}

/// How many characters a value of a type can have.
pub(crate) fn text_length(ty: &ColumnType) -> u32 {
    match ty {
        ColumnType::Char { length, .. } | ColumnType::VarChar { length, .. } => *length,
        ColumnType::Text { kind, .. } => kind.max_bytes() as u32,
        ColumnType::Enum { .. } | ColumnType::Set { .. } => ty.protocol_length() / 4,
        ColumnType::Json => u32::MAX / 4,
        other => other.protocol_length(),
    }
}

/// ` COLLATE x` for a type that is not compared as bytes.
pub(crate) fn collate(ty: &ColumnType) -> Sql {
    match ty.sqlite_collation() {
        "BINARY" => Sql::default(),
        collation => Sql::collation(collation),
    }
}

impl Binder<'_> {
    /// The type that CASE, IF, COALESCE and UNION give several values.
    pub(crate) fn unify(&self, operands: &[impl Borrow<Typed>]) -> ColumnType {
        let known: Vec<&Typed> = operands
            .iter()
            .map(Borrow::<Typed>::borrow)
            .filter(|b| !matches!(b.ty, ColumnType::Null))
            .collect();
        // What functions make of NULLs is binary only if nothing else is there.
        let known = match known.iter().all(|b| b.is_of_nulls()) {
            true => known,
            false => known.into_iter().filter(|b| !b.is_of_nulls()).collect(),
        };
        let Some(first) = known.first() else { return ColumnType::Null };
        // Members of an ENUM are texts beside others, even of the same one.
        if known.iter().all(|b| b.ty == first.ty) && !is_numbered(&first.ty) {
            return without_zeros(first.ty.clone());
        }
        let classes: Vec<Class> = known.iter().map(|b| class(&b.ty)).collect();
        if classes.iter().all(|c| *c == Class::Int) {
            return unify_integers(&known);
        }
        if classes.iter().all(|c| matches!(c, Class::Int | Class::Decimal)) {
            let digits = known.iter().map(|b| operand_digits(b));
            let (mut whole, mut scale) = (0, 0);
            for (p, s) in digits {
                whole = whole.max(u32::from(p.saturating_sub(s)));
                scale = scale.max(u32::from(s));
            }
            return decimal(whole + scale, scale);
        }
        if classes.iter().all(|c| c.is_number()) {
            // A FLOAT stays one beside integers, but for INT itself and a BIGINT before it.
            let first = known.iter().position(|b| matches!(b.ty, ColumnType::Float { .. })).unwrap_or(0);
            let float = |(at, b): (usize, &&Typed)| match &b.ty {
                ColumnType::Float { .. } => true,
                ColumnType::Int { kind: IntKind::Big, .. } => at > first,
                ColumnType::Int { kind, .. } => *kind != IntKind::Int,
                _ => false,
            };
            let float = known.iter().enumerate().all(float);
            let fixed: Option<Vec<u32>> = known.iter().map(|b| fixed_digits(&b.ty)).collect();
            let scale = fixed.and_then(|all| all.into_iter().max());
            if !float {
                return double_with(scale);
            }
            let whole = known.iter().filter_map(|b| match b.ty {
                ColumnType::Float { digits: Some((precision, scale)), .. } => Some(precision - scale),
                _ => None,
            });
            let digits = scale.and_then(|scale| Some((whole.max()? + scale as u8, scale as u8)));
            return ColumnType::Float { unsigned: false, digits, zerofill: false };
        }
        if classes.iter().all(|c| c.is_temporal()) {
            let digits = known.iter().map(|b| fsp(&b.ty)).max().unwrap_or(0);
            let times = classes.iter().all(|c| *c == Class::Time);
            return if times { ColumnType::Time(digits) } else { ColumnType::DateTime(digits) };
        }
        if known.iter().all(|b| matches!(b.ty, ColumnType::Json)) {
            return ColumnType::Json;
        }
        if known.iter().all(|b| matches!(b.ty, ColumnType::Geometry { .. })) {
            return ColumnType::Geometry { kind: GeometryKind::Any, srid: None };
        }
        let length = known.iter().map(|b| b.characters()).max().unwrap_or(0);
        let large = known.iter().any(|b| b.ty.is_large());
        if classes.contains(&Class::Blob) {
            let large = large || length > 65_535;
            return if large { ColumnType::Blob(LobKind::Long) } else { ColumnType::VarBinary(length) };
        }
        if large {
            return ColumnType::Text { kind: LobKind::Long, collation: self.common_collation(&known) };
        }
        varchar(length, self.common_collation(&known))
    }
}

fn unify_integers(known: &[&Typed]) -> ColumnType {
    let unsigned = known.iter().filter(|b| b.ty.is_unsigned()).count();
    if unsigned > 0 && unsigned < known.len() && known.iter().any(|b| is_big_unsigned(&b.ty)) {
        return decimal(20, 0);
    }
    let kind = known
        .iter()
        .map(|b| match b.ty {
            ColumnType::Int { kind, .. } => kind,
            _ => IntKind::Big,
        })
        .max()
        .unwrap_or(IntKind::Big);
    let mixed = unsigned > 0 && unsigned < known.len();
    let kind = if mixed { IntKind::Big } else { kind };
    ColumnType::Int { kind, unsigned: unsigned == known.len(), width: None }
}

fn is_big_unsigned(ty: &ColumnType) -> bool {
    matches!(ty, ColumnType::Int { kind: IntKind::Big, unsigned: true, .. })
}
