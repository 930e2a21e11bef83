//! A column of a system table as a text describes it: `name type!=default~collation as type`, of which only the name and the
//! type must be there.

use node_sql_types::types::ColumnType;

use crate::catalog::{ColumnDef, Default};

pub struct Described<'t> {
    name: &'t str,
    pub ty: &'t str,
    /// NOT NULL.
    required: bool,
    /// `now`: that of a changed row.
    default: Option<&'t str>,
    pub collation: Option<&'t str>,
    /// What it is in results.
    pub shown: Option<&'t str>,
}

impl<'t> Described<'t> {
    pub fn of(text: &'t str) -> Self {
        let apart = |text: &'t str, by: &str| match text.split_once(by) {
            Some((first, rest)) => (first, Some(rest)),
            None => (text, None),
        };
        let (name, ty) = text.split_once(' ').unwrap_or((text, "text"));
        let (ty, shown) = apart(ty, " as ");
        let (ty, collation) = apart(ty, "~");
        let (ty, default) = apart(ty, "=");
        let (ty, required) = ty.strip_suffix('!').map_or((ty, false), |ty| (ty, true));
        Self { name, ty, required, default, collation, shown }
    }

    /// Its definition, with its type as it is read.
    pub fn column(&self, ty: ColumnType) -> ColumnDef {
        let column = match self.required {
            true => ColumnDef::required(self.name, ty),
            false => ColumnDef::new(self.name, ty),
        };
        let default = match self.default {
            Some("now") => Some(Default::CurrentTimestamp),
            Some(text) => Some(Default::Literal(text.to_owned())),
            None => column.default,
        };
        ColumnDef { default, on_update_now: self.default == Some("now"), ..column }
    }
}
