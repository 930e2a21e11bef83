//! Parses the one-line column definitions of system tables. The format is `name type!=default~collation as
//! result_type`, where `!` means NOT NULL. The parts after `type` are optional.

use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::types::ColumnType;

pub struct ColumnSpec<'t> {
    name: &'t str,
    pub ty: &'t str,
    not_null: bool,
    /// The default value; `now` means CURRENT_TIMESTAMP, also on update.
    default: Option<&'t str>,
    pub collation: Option<&'t str>,
    /// The type reported in result sets.
    pub result_type: Option<&'t str>,
}

impl<'t> ColumnSpec<'t> {
    pub fn parse(text: &'t str) -> Self {
        let split_off = |text: &'t str, by: &str| match text.split_once(by) {
            Some((first, rest)) => (first, Some(rest)),
            None => (text, None),
        };
        let (name, ty) = text.split_once(' ').unwrap_or((text, "text"));
        let (ty, result_type) = split_off(ty, " as ");
        let (ty, collation) = split_off(ty, "~");
        let (ty, default) = split_off(ty, "=");
        let (ty, not_null) = ty.strip_suffix('!').map_or((ty, false), |ty| (ty, true));
        Self { name, ty, not_null, default, collation, result_type }
    }

    /// Builds the column definition, given the parsed column type.
    pub fn to_column_def(&self, ty: ColumnType) -> ColumnDef {
        let column = match self.not_null {
            true => ColumnDef::not_null(self.name, ty),
            false => ColumnDef::new(self.name, ty),
        };
        let default = match self.default {
            Some("now") => Some(ColumnDefault::CurrentTimestamp),
            Some(text) => Some(ColumnDefault::Literal(text.to_owned())),
            None => column.default,
        };
        ColumnDef { default, on_update_now: self.default == Some("now"), ..column }
    }
}
