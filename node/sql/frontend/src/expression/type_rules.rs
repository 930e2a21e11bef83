//! Type rules: classifies types for comparison and arithmetic, and finds the common type of several values.

use std::borrow::Borrow;

use node_sql_types::collation::Collation;
use node_sql_types::types::{ColumnType, GeometryKind, IntKind, LobKind, Value};

use super::binary_strings::overriding_collation;
use super::typed_expr::TypedExpr;
use crate::binder::Binder;
use crate::sql::Sql;

/// The category of a type, which determines how it is compared and used in arithmetic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TypeClass {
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

pub fn type_class(ty: &ColumnType) -> TypeClass {
    match ty {
        ColumnType::Null => TypeClass::Null,
        ColumnType::Int { .. } | ColumnType::Bit(_) | ColumnType::Year => TypeClass::Int,
        ColumnType::Decimal { .. } => TypeClass::Decimal,
        ColumnType::Float { .. } | ColumnType::Double { .. } => TypeClass::Double,
        ColumnType::Binary(_)
        | ColumnType::VarBinary(_)
        | ColumnType::Blob(_)
        | ColumnType::Geometry { .. } => TypeClass::Blob,
        ColumnType::Date => TypeClass::Date,
        ColumnType::Time(_) => TypeClass::Time,
        ColumnType::DateTime(_) | ColumnType::Timestamp(_) => TypeClass::DateTime,
        _ => TypeClass::Text,
    }
}

impl TypeClass {
    pub fn is_number(self) -> bool {
        matches!(self, Self::Int | Self::Decimal | Self::Double)
    }
    pub fn is_temporal(self) -> bool {
        matches!(self, Self::Date | Self::Time | Self::DateTime)
    }
}

/// Returns whether the type is ENUM or SET, whose values have a numeric index and are sorted by it.
pub(crate) fn is_enum_or_set(ty: &ColumnType) -> bool {
    matches!(ty, ColumnType::Enum { .. } | ColumnType::Set { .. })
}

/// Returns the type of a value computed from a number of type `ty`. FLOAT widens to DOUBLE.
pub(crate) fn arithmetic_result_type(ty: ColumnType) -> ColumnType {
    match ty {
        ColumnType::Float { .. } | ColumnType::Double { .. } => double_with_scale(fixed_scale(&ty)),
        other => other,
    }
}

/// Returns the number of decimals that a numeric type always displays, or `None` if it varies with the value.
pub(crate) fn fixed_scale(ty: &ColumnType) -> Option<u32> {
    match type_class(ty) {
        TypeClass::Int => Some(0),
        TypeClass::Decimal | TypeClass::Double => {
            Some(u32::from(ty.decimals())).filter(|digits| *digits < 31)
        }
        _ => None,
    }
}

/// Returns a DOUBLE type that displays the given number of decimals.
pub(crate) fn double_with_scale(digits: Option<u32>) -> ColumnType {
    let digits = digits.filter(|digits| *digits <= 30).map(|digits| (22.max(digits as u8), digits as u8));
    ColumnType::Double { unsigned: false, digits, zerofill: false }
}

/// Returns the result type of a function that returns an argument of type `ty`. ENUM and SET become VARCHAR.
pub(crate) fn returned_argument_type(ty: &ColumnType) -> ColumnType {
    match ty.collation() {
        Some(collation) if is_enum_or_set(ty) => varchar(max_char_length(ty), collation),
        _ => without_zerofill(ty.clone()),
    }
}

/// Removes ZEROFILL, which applies only to direct column references.
fn without_zerofill(mut ty: ColumnType) -> ColumnType {
    match &mut ty {
        ColumnType::Int { unsigned: true, width, .. } => *width = None,
        ColumnType::Decimal { zerofill, .. }
        | ColumnType::Float { zerofill, .. }
        | ColumnType::Double { zerofill, .. } => *zerofill = false,
        _ => {}
    }
    ty
}

/// Returns the fractional seconds precision of a type.
pub(crate) fn fsp(ty: &ColumnType) -> u8 {
    match ty {
        ColumnType::Time(n) | ColumnType::DateTime(n) | ColumnType::Timestamp(n) => *n,
        _ => 0,
    }
}

/// Returns the precision and scale that a type has when it is converted to DECIMAL.
pub(crate) fn precision_and_scale(ty: &ColumnType) -> (u8, u8) {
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

/// Returns the DECIMAL precision and scale of an operand. The precision of an integer literal is its number
/// of digits. The precision of a date or time is the number of digits in its numeric format.
pub(crate) fn operand_precision_and_scale(value: &TypedExpr) -> (u8, u8) {
    match (value.literal_value(), &value.ty, value.length) {
        (Some(Value::Int(value)), _, _) => (value.unsigned_abs().to_string().len() as u8, 0),
        (None, ColumnType::Int { kind: IntKind::Big, .. }, Some(length @ (7 | 8 | 14))) => (length as u8, 0),
        _ => precision_and_scale(&value.ty),
    }
}

/// Returns a DECIMAL type, clamped to MySQL's limits.
pub(crate) fn decimal(precision: u32, scale: u32) -> ColumnType {
    let scale = scale.min(30) as u8;
    ColumnType::Decimal { precision: precision.clamp(1, 65) as u8, scale, unsigned: false, zerofill: false }
}

/// Returns the type of a string result: VARCHAR or VARBINARY, or TEXT or BLOB if it is too long.
pub(crate) fn varchar(length: u32, collation: Collation) -> ColumnType {
    if collation == Collation::binary() {
        return if length > 65_535 { ColumnType::Blob(LobKind::Long) } else { ColumnType::VarBinary(length) };
    }
    if length > 16_383 {
        return ColumnType::Text { kind: LobKind::Long, collation };
    }
    ColumnType::VarChar { length, collation }
}

/// Returns the maximum length of a type's values in characters.
pub(crate) fn max_char_length(ty: &ColumnType) -> u32 {
    match ty {
        ColumnType::Char { length, .. } | ColumnType::VarChar { length, .. } => *length,
        ColumnType::Text { kind, .. } => kind.max_bytes() as u32,
        ColumnType::Enum { .. } | ColumnType::Set { .. } => ty.protocol_length() / 4,
        ColumnType::Json => u32::MAX / 4,
        other => other.protocol_length(),
    }
}

/// Returns ` COLLATE x` for a type that is not compared bytewise.
pub(crate) fn collate_clause(ty: &ColumnType) -> Sql {
    match ty.sqlite_collation() {
        _ if *ty == ColumnType::Json => Sql::collation("json"),
        "BINARY" => Sql::default(),
        collation => Sql::collation(collation),
    }
}

/// Prepares a value of type `ty` for a select list. SQLite would give the column any COLLATE from inside the
/// expression, such as that of a condition, and an enclosing query would compare the values by it.
pub(crate) fn as_query_column(sql: Sql, ty: &ColumnType) -> Sql {
    if sql.has_collate() { sql.collate(ty.sqlite_collation()) } else { sql }
}

impl Binder<'_> {
    /// Returns the common type of several values, as used by CASE, IF, COALESCE and UNION.
    pub(crate) fn unify_types(&self, operands: &[impl Borrow<TypedExpr>]) -> ColumnType {
        let typed: Vec<&TypedExpr> = operands
            .iter()
            .map(Borrow::<TypedExpr>::borrow)
            .filter(|b| !matches!(b.ty, ColumnType::Null))
            .collect();
        // A string computed only from NULLs is binary, but makes the common type binary only if all operands
        // are such strings.
        let typed = match typed.iter().all(|b| b.is_derived_from_null()) {
            true => typed,
            false => typed.into_iter().filter(|b| !b.is_derived_from_null()).collect(),
        };
        let Some(first) = typed.first() else { return ColumnType::Null };
        // ENUM and SET values become strings, even if all have the same type.
        if typed.iter().all(|b| b.ty == first.ty) && !is_enum_or_set(&first.ty) {
            let mut ty = without_zerofill(first.ty.clone());
            // Equal types can still differ in their weights.
            let has_legacy_weights =
                typed.iter().filter_map(|b| b.collation()).any(Collation::has_legacy_weights);
            if let Some(collation) = ty.collation_mut().filter(|_| has_legacy_weights) {
                *collation = self.common_collation(&typed);
            }
            return ty;
        }
        let classes: Vec<TypeClass> = typed.iter().map(|b| type_class(&b.ty)).collect();
        if classes.iter().all(|c| *c == TypeClass::Int) {
            return unify_integers(&typed);
        }
        if classes.iter().all(|c| matches!(c, TypeClass::Int | TypeClass::Decimal)) {
            let digits = typed.iter().map(|b| operand_precision_and_scale(b));
            let (mut integer_digits, mut scale) = (0, 0);
            for (p, s) in digits {
                integer_digits = integer_digits.max(u32::from(p.saturating_sub(s)));
                scale = scale.max(u32::from(s));
            }
            return decimal(integer_digits + scale, scale);
        }
        if classes.iter().all(|c| c.is_number()) {
            // The common type of FLOAT and integers is FLOAT, unless one of the integers is an INT, or is a
            // BIGINT that precedes the first FLOAT.
            let first = typed.iter().position(|b| matches!(b.ty, ColumnType::Float { .. })).unwrap_or(0);
            let float = |(at, b): (usize, &&TypedExpr)| match &b.ty {
                ColumnType::Float { .. } => true,
                ColumnType::Int { kind: IntKind::Big, .. } => at > first,
                ColumnType::Int { kind, .. } => *kind != IntKind::Int,
                _ => false,
            };
            let float = typed.iter().enumerate().all(float);
            let fixed: Option<Vec<u32>> = typed.iter().map(|b| fixed_scale(&b.ty)).collect();
            let scale = fixed.and_then(|all| all.into_iter().max());
            if !float {
                return double_with_scale(scale);
            }
            let integer_digits = typed.iter().filter_map(|b| match b.ty {
                ColumnType::Float { digits: Some((precision, scale)), .. } => Some(precision - scale),
                _ => None,
            });
            let digits = scale.and_then(|scale| Some((integer_digits.max()? + scale as u8, scale as u8)));
            return ColumnType::Float { unsigned: false, digits, zerofill: false };
        }
        if classes.iter().all(|c| c.is_temporal()) {
            let digits = typed.iter().map(|b| fsp(&b.ty)).max().unwrap_or(0);
            let times = classes.iter().all(|c| *c == TypeClass::Time);
            return if times { ColumnType::Time(digits) } else { ColumnType::DateTime(digits) };
        }
        if typed.iter().all(|b| matches!(b.ty, ColumnType::Json)) {
            return ColumnType::Json;
        }
        if typed.iter().all(|b| matches!(b.ty, ColumnType::Geometry { .. })) {
            return ColumnType::Geometry { kind: GeometryKind::Any, srid: None };
        }
        let length = typed.iter().map(|b| b.max_chars()).max().unwrap_or(0);
        let large = typed.iter().any(|b| b.ty.is_lob());
        // The bytes of a BIT value have no character set.
        if classes.contains(&TypeClass::Blob) && overriding_collation(&typed).is_none()
            || typed.iter().any(|b| matches!(b.ty, ColumnType::Bit(_)))
        {
            let length = typed
                .iter()
                .filter(|b| b.collation().is_some())
                .map(|b| b.ty.protocol_length())
                .fold(length, u32::max);
            let large = large || length > 65_535;
            return if large { ColumnType::Blob(LobKind::Long) } else { ColumnType::VarBinary(length) };
        }
        if large {
            return ColumnType::Text { kind: LobKind::Long, collation: self.common_collation(&typed) };
        }
        varchar(length, self.common_collation(&typed))
    }
}

fn unify_integers(typed: &[&TypedExpr]) -> ColumnType {
    let unsigned = typed.iter().filter(|b| b.ty.is_unsigned()).count();
    if unsigned > 0 && unsigned < typed.len() && typed.iter().any(|b| is_unsigned_bigint(&b.ty)) {
        return decimal(20, 0);
    }
    let kind = typed
        .iter()
        .map(|b| match b.ty {
            ColumnType::Int { kind, .. } => kind,
            _ => IntKind::Big,
        })
        .max()
        .unwrap_or(IntKind::Big);
    let mixed = unsigned > 0 && unsigned < typed.len();
    let kind = if mixed { IntKind::Big } else { kind };
    ColumnType::Int { kind, unsigned: unsigned == typed.len(), width: None }
}

fn is_unsigned_bigint(ty: &ColumnType) -> bool {
    matches!(ty, ColumnType::Int { kind: IntKind::Big, unsigned: true, .. } | ColumnType::Bit(_))
}
