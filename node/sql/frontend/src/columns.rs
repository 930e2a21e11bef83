//! Columns: what a definition says of one, and what a result makes of one.

use std::collections::{HashMap, HashSet};

use node_sql_catalog::catalog::{ColumnDef, Default, check_length};
use node_sql_catalog::convert::{Conversion, default_literal, implicit_default};
use node_sql_types::collation::{Collation, charset_named, collation_named, push_weights};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::temporal::ZeroDates;
use node_sql_types::types::{ColumnMeta, ColumnType, LobKind, Value, flags, format_float};
use node_sql_types::zone::Zone;

use super::ast::{CollationSpec, ColumnSpec};
use super::binder::Binder;
use super::ddl::is_among;

impl CollationSpec {
    /// What is named; `None` if nothing is.
    pub(crate) fn resolve(&self) -> SqlResult<Option<Collation>> {
        let charset = self.charset.as_deref().map(charset_named).transpose()?;
        let Some(name) = &self.collation else { return Ok(charset) };
        let found = collation_named(name)?;
        match charset.map(|c| c.info().charset) {
            Some(charset) if charset != found.info().charset => Err(SqlError::wrong_collation(name, charset)),
            _ => Ok(Some(found)),
        }
    }

    /// What is named, or else the default; BINARY is that of its character set.
    pub(crate) fn resolve_or(&self, default: Collation) -> SqlResult<Collation> {
        let chosen = self.resolve()?.unwrap_or(default);
        Ok(if self.binary { chosen.binary_of_charset() } else { chosen })
    }
}

pub(crate) fn with_collation(mut ty: ColumnType, chosen: Collation) -> ColumnType {
    if chosen == Collation::binary() {
        return match ty {
            ColumnType::Char { length, .. } => ColumnType::Binary(length),
            ColumnType::VarChar { length, .. } => ColumnType::VarBinary(length),
            ColumnType::Text { kind, .. } => ColumnType::Blob(kind),
            other => other,
        };
    }
    if let ColumnType::Char { collation, .. }
    | ColumnType::VarChar { collation, .. }
    | ColumnType::Text { collation, .. }
    | ColumnType::Enum { collation, .. }
    | ColumnType::Set { collation, .. } = &mut ty
    {
        *collation = chosen;
    }
    ty
}

/// Names given in parentheses after a derived table's or common table expression's name.
pub(crate) fn rename(mut columns: Vec<ColumnMeta>, names: &[String]) -> SqlResult<Vec<ColumnMeta>> {
    if names.is_empty() {
        let mut seen = HashSet::new();
        return match columns.iter().find(|column| !seen.insert(column.name.to_lowercase())) {
            Some(twin) => Err(SqlError::duplicate_column(&twin.name)),
            None => Ok(columns),
        };
    }
    if names.len() != columns.len() {
        return Err(SqlError::view_wrong_list());
    }
    for (column, name) in columns.iter_mut().zip(names) {
        column.name.clone_from(name);
    }
    Ok(columns)
}

/// What has no name at all, or a blank at its end, is `wrong`.
pub(crate) fn check_name<'n>(name: &'n str, wrong: fn(&'n str) -> SqlError) -> SqlResult<()> {
    if name.is_empty() || name.ends_with(' ') { Err(wrong(name)) } else { check_length(name) }
}

/// 1103 for what no table can be called.
pub(crate) fn check_table_name(name: &str) -> SqlResult<()> {
    check_name(name, SqlError::wrong_table_name)
}

/// 1102 for what no database can be called.
pub(crate) fn check_database_name(name: &str) -> SqlResult<()> {
    check_name(name, SqlError::wrong_db_name)
}

pub(crate) fn check_column_name(name: &str) -> SqlResult<()> {
    if is_among(name, &["DB_ROW_ID", "DB_TRX_ID", "DB_ROLL_PTR"]) {
        return Err(SqlError::wrong_column_name(name));
    }
    check_name(name, SqlError::wrong_column_name)
}

/// Members of an ENUM or SET lose their blanks at the end, and are all different.
fn settle_members(column: &mut ColumnDef, strict: bool) -> SqlResult<()> {
    let is_set = matches!(column.ty, ColumnType::Set { .. });
    let (ColumnType::Enum { labels, collation } | ColumnType::Set { labels, collation }) = &mut column.ty
    else {
        return Ok(());
    };
    let mut seen: HashMap<Vec<u8>, usize> = HashMap::new();
    for place in 0..labels.len() {
        let label = &mut labels[place];
        label.truncate(label.trim_end_matches(' ').len());
        if is_set && label.contains(',') {
            return Err(SqlError::new(1367, format!("Illegal set '{label}' value found during parsing")));
        }
        let mut weights = Vec::new();
        push_weights(collation.info().comparison, label.as_bytes(), &mut weights);
        if let Some(twin) = seen.insert(weights, place).filter(|_| strict) {
            let (name, kind) = (&column.name, if is_set { "SET" } else { "ENUM" });
            return Err(SqlError::duplicated_value_in_type(name, &labels[twin], kind));
        }
    }
    Ok(())
}

/// A text is as long as its type allows; outside strict mode it gets a type that allows it.
fn settle_length(column: &mut ColumnDef, strict: bool) -> SqlResult<()> {
    let (length, most) = match &column.ty {
        ColumnType::Char { length, .. } | ColumnType::Binary(length) => (*length, 255),
        ColumnType::VarChar { length, collation } => (*length, 65_535 / collation.character_bytes()),
        ColumnType::VarBinary(length) => (*length, 65_535),
        _ => return Ok(()),
    };
    if length <= most {
        return Ok(());
    }
    column.ty = match column.ty {
        ColumnType::VarChar { collation, .. } if !strict => {
            let kind = LobKind::of_bytes(u64::from(length) * u64::from(collation.character_bytes()));
            ColumnType::Text { kind, collation }
        }
        ColumnType::VarBinary(_) if !strict => ColumnType::Blob(LobKind::of_bytes(length.into())),
        _ => return Err(SqlError::too_big_fieldlength(&column.name, most)),
    };
    Ok(())
}

/// A default as the column would show it: with the digits after the point and the zeros in front that it has.
fn shown_number(value: &Value, ty: &ColumnType) -> String {
    use ColumnType::{Double, Float};
    match (value, ty) {
        (
            Value::Double(number),
            Float { digits: Some((_, scale)), .. } | Double { digits: Some((_, scale)), .. },
        ) => format!("{number:.*}", usize::from(*scale)),
        (Value::Double(number), Float { .. }) => format_float(*number as f32),
        (value, ty) if ty.is_zerofill() => format!("{:0>1$}", value.text(), ty.protocol_length() as usize),
        (value, _) => value.text().into_owned(),
    }
}

impl Binder<'_> {
    /// The column, whose table has this collation, with the errors of what it may not be.
    pub(super) fn column_def(&self, spec: &ColumnSpec, table: Collation) -> SqlResult<ColumnDef> {
        use ColumnType::{Double, Float, Int};
        let strict = self.ctx.session.variables.strict();
        let mut column = spec.column.clone();
        column.ty = with_collation(column.ty, spec.collation.resolve_or(table)?);
        column.own_collation = column.ty.collation().is_some()
            && (spec.collation.charset.is_some() || spec.collation.collation.is_some());
        if column.of_index().is_none() {
            check_column_name(&column.name)?;
        }
        settle_length(&mut column, strict)?;
        settle_members(&mut column, strict)?;
        let counts = matches!(column.ty, Int { .. } | Float { .. } | Double { .. });
        if column.auto_increment && !counts {
            return Err(SqlError::wrong_field_spec(&column.name));
        }
        if column.auto_increment && column.default.is_some() {
            return Err(match column.default {
                Some(Default::Null) if spec.primary => SqlError::primary_cant_have_null(),
                _ => SqlError::invalid_default(&column.name),
            });
        }
        column.nullable &= !column.auto_increment;
        let default = self.checked_default(&column)?.or(column.nullable.then_some(Default::Null));
        column.default = default.filter(|_| !column.auto_increment && column.generated.is_none());
        Ok(column)
    }

    /// The default that a column is said to have, in the form in which it is kept.
    pub(super) fn checked_default(&self, column: &ColumnDef) -> SqlResult<Option<Default>> {
        let name = &column.name;
        let timestamp = matches!(column.ty, ColumnType::DateTime(_) | ColumnType::Timestamp(_));
        let text = match &column.default {
            Some(Default::Null) if !column.nullable => return Err(SqlError::invalid_default(name)),
            Some(Default::CurrentTimestamp) if !timestamp => return Err(SqlError::invalid_default(name)),
            Some(Default::Literal(_)) if column.ty.is_large() => {
                return Err(SqlError::blob_cant_have_default(name));
            }
            Some(Default::Literal(text)) => text,
            other => return Ok(other.clone()),
        };
        if let ColumnType::Enum { labels, collation } = &column.ty {
            // Members are named, not numbered.
            let named = |label: &&String| collation.compare(label, text.trim_end_matches(' ')).is_eq();
            let label = labels.iter().find(named).ok_or_else(|| SqlError::invalid_default(name))?;
            return Ok(Some(Default::Literal(label.clone())));
        }
        let variables = &self.ctx.session.variables;
        let zeros = if variables.strict() { ZeroDates::of(variables.sql_mode()) } else { ZeroDates::ALL };
        let mut conversion =
            Conversion { strict: true, row: 1, zone: Zone::UTC, zeros, warn: &mut |_, _| {} };
        let value = conversion.convert(default_literal(text, &column.ty), column);
        // Numbers and times are shown as the column has them.
        Ok(Some(Default::Literal(match value.map_err(|_| SqlError::invalid_default(name))? {
            Value::Int(0) if column.ty == ColumnType::Year => "0000".to_owned(),
            Value::Bytes(_) | Value::Null => text.clone(),
            value if column.ty.collation().is_none() => shown_number(&value, &column.ty),
            // Without the blanks that are too many, and members in their order.
            Value::Text(kept) => kept,
            _ => text.clone(),
        })))
    }

    /// The column that a result column makes: a table's keeps its default and its comment.
    pub(super) fn selected_column(&self, meta: &ColumnMeta) -> SqlResult<ColumnDef> {
        let ty = match meta.stored_type.as_ref().unwrap_or(&meta.ty) {
            ColumnType::Null => ColumnType::Binary(0),
            other => other.clone(),
        };
        let nullable = meta.flags & flags::NOT_NULL == 0;
        let column = ColumnDef { nullable, ..ColumnDef::new(meta.name.clone(), ty) };
        let table = match meta.org_table.as_str() {
            "" => None,
            table => self.ctx.catalog.table(&meta.database, table)?,
        };
        let origin = table.as_ref().and_then(|table| Some(&table.columns[table.column(&meta.org_name)?]));
        // A number that is given no longer has a default like an expression's.
        if let Some(origin) = origin.filter(|origin| !origin.auto_increment) {
            let absent = nullable.then_some(Default::Null);
            let (default, comment) = (origin.default.clone().or(absent), origin.comment.clone());
            let (on_update_now, own_collation) = (origin.on_update_now, origin.own_collation);
            return Ok(ColumnDef { default, comment, on_update_now, own_collation, ..column });
        }
        if nullable {
            return Ok(column);
        }
        // What is never NULL has a default all the same, if its type has one that the `sql_mode` allows.
        let dated =
            matches!(column.ty, ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_));
        let zeros = !self.ctx.session.variables.strict() && self.zero_dates().whole;
        let none = column.ty.is_large() || dated && !zeros;
        let default = match &column.ty {
            _ if none => None,
            ColumnType::Year => Some(Default::Literal("0000".to_owned())),
            ty => implicit_default(ty).display().map(Default::Literal),
        };
        Ok(ColumnDef { default, ..column })
    }
}
