//! The part of a user variable's type that its value does not show.

use node_sql_types::collation::Collation;
use node_sql_types::types::{ColumnType, Value};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UserVariableType {
    /// A decimal is stored as a string.
    pub is_decimal: bool,
    /// The collation of a string; `None` means the connection's.
    pub collation: Option<Collation>,
}

impl From<&ColumnType> for UserVariableType {
    fn from(ty: &ColumnType) -> Self {
        Self { is_decimal: matches!(ty, ColumnType::Decimal { .. }), collation: ty.text_collation() }
    }
}

#[derive(Clone, Debug)]
pub struct UserVariable {
    pub value: Value,
    pub ty: UserVariableType,
}
