//! Derives the common collation of several operands by MySQL's coercibility rules.

use std::borrow::Borrow;

use node_error_codes::{
    ER_CANT_AGGREGATE_2COLLATIONS, ER_CANT_AGGREGATE_3COLLATIONS, ER_CANT_AGGREGATE_NCOLLATIONS,
};
use node_sql_types::charset::first_unrepresentable;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::binary_strings::binary_coercibility;
use super::type_rules::{TypeClass, type_class, varchar};
use super::typed_expr::TypedExpr;
use crate::binder::Binder;
use crate::sql::Sql;

/// The collation of a string expression, with its coercibility.
#[derive(Clone, Copy)]
struct DerivedCollation {
    collation: Collation,
    coercibility: Coercibility,
    /// Whether the string can contain only ASCII characters.
    ascii: bool,
}

impl DerivedCollation {
    fn from_expr(text: &TypedExpr) -> Option<Self> {
        let collation = text.ty.text_collation()?;
        let ascii = match text.string_literal() {
            Some(literal) => literal.is_ascii(),
            None => collation.info().charset == "ascii",
        };
        Some(Self { collation, coercibility: text.coercibility, ascii })
    }
    /// Returns whether MySQL implicitly converts a string from the character set of `other` to this one.
    fn can_convert_from(self, other: Self) -> bool {
        let (own, others) = (self.collation.info().charset, other.collation.info().charset);
        let more = !others.starts_with("utf8") || (own == "utf8mb4" && others == "utf8mb3");
        let wins = self.coercibility < other.coercibility;
        let equal = self.coercibility == other.coercibility;
        (own.starts_with("utf8") && (wins || (equal && more)))
            || (other.ascii && (wins || (equal && !self.ascii)))
    }
    /// Combines the collations of two operands. Returns `None` if they are incompatible.
    fn combine(self, other: Self) -> Option<Self> {
        let charset = self.collation.info().charset;
        let derived = if charset != other.collation.info().charset {
            let overrides = |one: Self, other: Self| {
                one.coercibility < other.coercibility && other.coercibility >= Coercibility::Sysconst
            };
            match () {
                () if self.can_convert_from(other) => self,
                () if other.can_convert_from(self) => other,
                () if overrides(self, other) => self,
                () if overrides(other, self) => other,
                () => return None,
            }
        } else if self.coercibility != other.coercibility {
            if self.coercibility < other.coercibility { self } else { other }
        } else if self.collation == other.collation {
            // The old weights win on either side, because a unique index with them can hold values that the current
            // ones cannot tell apart.
            if other.collation.weights_version() < self.collation.weights_version() { other } else { self }
        } else if self.coercibility == Coercibility::Sysconst {
            self
        } else if self.coercibility == Coercibility::Explicit {
            return None;
        } else {
            // At equal coercibility, a `_bin` collation takes precedence. If neither collation is `_bin`, the
            // result has coercibility NONE.
            let binary = |derived: &Self| derived.collation.name().ends_with("_bin");
            let bytes = Collation::by_name(&format!("{charset}_bin")).unwrap_or(self.collation);
            let neither = Self { collation: bytes, coercibility: Coercibility::None, ..self };
            [self, other].into_iter().find(binary).unwrap_or(neither)
        };
        Some(Self { ascii: self.ascii && other.ascii, ..derived })
    }
}

/// Builds the "Illegal mix of collations" error: 1267, 1270 or 1271, depending on the number of operands.
pub(crate) fn illegal_mix_error(operands: &[impl Borrow<TypedExpr>], operation: &str) -> SqlError {
    let name = |operand: &TypedExpr| {
        let derived = match (DerivedCollation::from_expr(operand), type_class(&operand.ty)) {
            (Some(derived), _) => derived,
            (None, TypeClass::Null) => return "(binary,IGNORABLE)".to_owned(),
            (None, TypeClass::Blob) => return format!("(binary,{})", operand.coercibility.name()),
            (None, _) => return "(latin1_swedish_ci,NUMERIC)".to_owned(),
        };
        format!("({},{})", derived.collation.name(), derived.coercibility.name())
    };
    let names: Vec<String> = operands.iter().map(|operand| name(operand.borrow())).collect();
    let (code, names) = match names.as_slice() {
        [one, other] => (ER_CANT_AGGREGATE_2COLLATIONS, format!(" {one} and {other}")),
        [one, other, third] => (ER_CANT_AGGREGATE_3COLLATIONS, format!(" {one}, {other}, {third}")),
        _ => (ER_CANT_AGGREGATE_NCOLLATIONS, String::new()),
    };
    SqlError::new(code, format!("Illegal mix of collations{names} for operation '{operation}'"))
}

impl TypedExpr {
    /// Sets the coercibility that results from combining the operands.
    pub(crate) fn with_combined_coercibility(self, operands: &[impl Borrow<Self>]) -> Self {
        let derived = operands
            .iter()
            .map(Borrow::<Self>::borrow)
            .filter_map(DerivedCollation::from_expr)
            .reduce(|one, other| one.combine(other).unwrap_or(one));
        // A BIT value takes part in a binary result as its bytes.
        let is_bits = |operand: &&Self| self.is_binary_string() && matches!(operand.ty, ColumnType::Bit(_));
        let bits = operands.iter().map(Borrow::<Self>::borrow).filter(is_bits);
        let lowest = derived
            .map(|derived| derived.coercibility)
            .into_iter()
            .chain(binary_coercibility(operands))
            .chain(bits.map(|operand| operand.coercibility))
            .min();
        self.with_coercibility(lowest.unwrap_or(Coercibility::Coercible))
    }
}

impl Binder<'_> {
    /// Returns the collation in which the operands are compared or concatenated, ignoring conflicts.
    pub(crate) fn common_collation(&self, operands: &[impl Borrow<TypedExpr>]) -> Collation {
        let derived = operands.iter().filter_map(|operand| DerivedCollation::from_expr(operand.borrow()));
        derived
            .reduce(|one, other| one.combine(other).unwrap_or(one))
            .map_or(self.input.collation, |derived| derived.collation)
    }

    /// Returns the common collation of the operands, or fails if they are incompatible. If `compares` is set,
    /// coercibility NONE is an error too.
    pub(crate) fn require_common_collation(
        &self,
        operands: &[impl Borrow<TypedExpr>],
        operation: &str,
        compares: bool,
    ) -> SqlResult<Collation> {
        let texts = operands.iter().map(Borrow::<TypedExpr>::borrow);
        let texts: Vec<(&TypedExpr, DerivedCollation)> =
            texts.filter_map(|text| Some((text, DerivedCollation::from_expr(text)?))).collect();
        let mut all = texts.iter().map(|(_, derived)| *derived);
        let Some(first) = all.next() else { return Ok(self.input.collation) };
        let common = all
            .try_fold(first, DerivedCollation::combine)
            .filter(|derived| !compares || derived.coercibility != Coercibility::None);
        // Every literal must be representable in the common character set.
        let fits = |common: &DerivedCollation| {
            let charset = common.collation.info().charset;
            texts.iter().all(|(text, _)| {
                text.string_literal().is_none_or(|text| first_unrepresentable(charset, text).is_none())
            })
        };
        match common.filter(fits) {
            Some(common) => Ok(common.collation),
            None => Err(illegal_mix_error(operands, operation)),
        }
    }

    /// Builds a string result whose collation and coercibility are derived from its operands.
    pub(crate) fn derive_string_result(
        &self,
        sql: Sql,
        length: u32,
        operands: &[impl Borrow<TypedExpr>],
    ) -> TypedExpr {
        let is_null = |one: &TypedExpr| one.is_null_literal() || one.is_derived_from_null();
        if operands.iter().all(|operand| is_null(operand.borrow())) {
            return TypedExpr::new(sql, ColumnType::VarBinary(0)).with_coercibility(Coercibility::Ignorable);
        }
        let ty = varchar(length, self.common_collation(operands));
        TypedExpr::new(sql, ty).with_combined_coercibility(operands)
    }
}
