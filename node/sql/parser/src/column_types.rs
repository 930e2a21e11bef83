//! Applies CHARACTER SET and COLLATE clauses to column types.

use node_sql_types::collation::{Collation, charset_default_collation, collation_by_name};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use crate::ast::CollationSpec;

impl CollationSpec {
    /// Returns the specified collation, or `None` if neither a character set nor a collation is given.
    pub fn resolve(&self) -> SqlResult<Option<Collation>> {
        let charset = self.charset.as_deref().map(charset_default_collation).transpose()?;
        let Some(name) = &self.collation else { return Ok(charset) };
        let found = collation_by_name(name)?;
        match charset.map(|c| c.info().charset) {
            Some(charset) if charset != found.info().charset => Err(SqlError::wrong_collation(name, charset)),
            _ => Ok(Some(found)),
        }
    }

    /// Returns the specified collation or `default`. With BINARY, returns the binary collation of that
    /// character set.
    pub fn resolve_or(&self, default: Collation) -> SqlResult<Collation> {
        let chosen = self.resolve()?.unwrap_or(default);
        Ok(if self.binary { chosen.binary_variant() } else { chosen })
    }
}

pub fn with_collation(mut ty: ColumnType, chosen: Collation) -> ColumnType {
    if chosen == Collation::binary() {
        return match ty {
            ColumnType::Char { length, .. } => ColumnType::Binary(length),
            ColumnType::VarChar { length, .. } => ColumnType::VarBinary(length),
            ColumnType::Text { kind, .. } => ColumnType::Blob(kind),
            other => other,
        };
    }
    if let Some(collation) = ty.collation_mut() {
        *collation = chosen;
    }
    ty
}
