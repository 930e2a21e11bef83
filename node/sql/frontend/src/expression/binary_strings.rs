//! Operations that mix binary strings and character strings.
//!
//! The operand with the lowest coercibility decides, and a binary string wins a tie. `CONCAT(name, CHAR(10))` is
//! therefore a character string, whereas `CONCAT('a', CHAR(10))` and `CONCAT(name, blob_column)` are binary.

use std::borrow::Borrow;

use node_sql_types::charset::Charset;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::types::Value;

use super::type_rules::{TypeClass, type_class, varchar};
use super::typed_expr::TypedExpr;
use crate::sql::sql;

impl TypedExpr {
    pub(super) fn is_binary_string(&self) -> bool {
        type_class(&self.ty) == TypeClass::Blob && !self.is_derived_from_null()
    }

    /// Strings are UTF-8 internally, so only those in other character sets need to be encoded.
    pub(crate) fn needs_encoding(&self) -> bool {
        self.collation().is_some_and(|own| Charset::by_name(own.info().charset).is_some())
    }

    /// Reads a binary string as text. Bytes that are invalid in the character set cause error 3854.
    fn decode(&self, collation: Collation) -> Self {
        let (charset, ty) = (collation.info().charset, varchar(self.max_chars(), collation));
        if let Some(Value::Bytes(bytes)) = self.literal_value()
            && charset == "utf8mb4"
            && let Ok(text) = str::from_utf8(bytes)
        {
            return Self::literal(text.into(), ty);
        }
        let text = Self::new(sql!("decode_or_fail('{}',{})", charset, self.sql()), ty);
        Self { nullable: self.nullable, constant: self.constant, ..text }
    }

    /// If this is a binary string over which `other` takes precedence, converts it to the collation of `other`.
    pub(super) fn decoded_for(&self, other: &Self) -> Option<Self> {
        self.is_binary_string()
            .then(|| overriding_collation(&[self, other]).map(|(collation, _)| collation))?
            .map(|collation| self.decode(collation))
    }
}

/// Returns the lowest coercibility among the binary strings.
pub(super) fn binary_coercibility(operands: &[impl Borrow<TypedExpr>]) -> Option<Coercibility> {
    let binary = operands.iter().map(Borrow::borrow).filter(|operand| operand.is_binary_string());
    binary.map(|operand| operand.coercibility).min()
}

/// If there are binary strings, and a character string takes precedence over all of them, returns its collation.
pub(super) fn overriding_collation(operands: &[impl Borrow<TypedExpr>]) -> Option<(Collation, Coercibility)> {
    let binary = binary_coercibility(operands)?;
    let stronger = operands
        .iter()
        .map(Borrow::borrow)
        .filter(|operand| operand.coercibility < binary && operand.coercibility != Coercibility::None);
    let strongest = stronger.min_by_key(|operand| operand.coercibility)?;
    Some((strongest.ty.text_collation()?, strongest.coercibility))
}

/// Converts the operands of an operation in which each of them may decide the character set.
pub(super) fn unify_charsets(operands: &mut [TypedExpr]) {
    match overriding_collation(operands) {
        // A decoded string must not conflict with a literal of another collation.
        Some((collation, coercibility)) => decode_all(operands, collation, coercibility),
        None if operands.iter().any(TypedExpr::is_binary_string) => encode_all(operands),
        None => {}
    }
}

/// Converts the operands of a function such as REPLACE, in which only the one at `subject` decides the character set.
/// `default` is the collation of a subject that is not a string.
pub(super) fn adopt_charset(operands: &mut [TypedExpr], subject: usize, default: Collation) {
    match operands[subject].is_binary_string() {
        true => encode_all(operands),
        false => decode_all(
            operands,
            operands[subject].ty.text_collation().unwrap_or(default),
            Coercibility::Coercible,
        ),
    }
}

fn decode_all(operands: &mut [TypedExpr], collation: Collation, coercibility: Coercibility) {
    for operand in operands.iter_mut().filter(|operand| operand.is_binary_string()) {
        *operand = operand.decode(collation).with_coercibility(coercibility);
    }
}

fn encode_all(operands: &mut [TypedExpr]) {
    for operand in operands {
        if let Some(collation) = operand.collation().filter(|_| operand.needs_encoding()) {
            let ty =
                varchar(operand.max_chars().saturating_mul(collation.max_char_bytes()), Collation::binary());
            let bytes = TypedExpr::new(operand.as_bytes(), ty).with_coercibility(operand.coercibility);
            *operand = TypedExpr { nullable: operand.nullable, ..bytes };
        }
    }
}
