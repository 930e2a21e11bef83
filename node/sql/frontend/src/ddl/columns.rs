//! Builds column definitions from CREATE TABLE syntax and from the result columns of queries.

use std::collections::{HashMap, HashSet};

use node_error_codes::ER_ILLEGAL_VALUE_FOR_TYPE;
use node_sql_parser::ast::{ColumnSpec, WrittenDefault};
use node_sql_parser::column_types::with_collation;
use node_sql_parser::identifiers::{check_name, contains_ignore_case};
use node_sql_parser::lexer::{TokenKind, unescape_invalid_utf8};
use node_sql_types::charset::{Charset, decode_exactly};
use node_sql_types::collation::{Collation, push_weights};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::lower_hex;
use node_sql_types::schema::{ColumnDef, ColumnDefault};
use node_sql_types::temporal::AllowedZeroDates;
use node_sql_types::temporal::is_zero_date;
use node_sql_types::types::{ColumnMeta, ColumnType, LobKind, Value, flags};
use node_tables::column_conversion::{ColumnConverter, implicit_default, parse_default_literal};

use crate::binder::Binder;
use crate::scope::is_boolean_column;

/// Renames the result columns of a derived table or common table expression according to its column list.
/// Without a list, checks that the result column names are unique.
pub(crate) fn apply_column_names(
    mut columns: Vec<ColumnMeta>,
    names: &[String],
) -> SqlResult<Vec<ColumnMeta>> {
    if names.is_empty() {
        let mut existing = HashSet::new();
        return match columns.iter().find(|column| !existing.insert(column.name.to_lowercase())) {
            Some(duplicate) => Err(SqlError::duplicate_column(&duplicate.name)),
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

pub(crate) fn check_column_name(name: &str) -> SqlResult<()> {
    if contains_ignore_case(name, &["DB_ROW_ID", "DB_TRX_ID", "DB_ROLL_PTR"]) {
        return Err(SqlError::wrong_column_name(name));
    }
    check_name(name, SqlError::wrong_column_name)
}

/// Strips trailing spaces from ENUM and SET members, and rejects duplicates in strict mode.
fn normalize_enum_members(column: &mut ColumnDef, strict: bool) -> SqlResult<()> {
    let is_set = matches!(column.ty, ColumnType::Set { .. });
    let (ColumnType::Enum { labels, collation } | ColumnType::Set { labels, collation }) = &mut column.ty
    else {
        return Ok(());
    };
    let mut existing: HashMap<Vec<u8>, usize> = HashMap::new();
    for position in 0..labels.len() {
        let label = &mut labels[position];
        label.truncate(label.trim_end_matches(' ').len());
        if is_set && label.contains(',') {
            return Err(SqlError::new(
                ER_ILLEGAL_VALUE_FOR_TYPE,
                format!("Illegal set '{label}' value found during parsing"),
            ));
        }
        let mut weights = Vec::new();
        push_weights(collation.rule(), label.as_bytes(), &mut weights);
        if let Some(duplicate) = existing.insert(weights, position).filter(|_| strict) {
            let (name, kind) = (&column.name, if is_set { "SET" } else { "ENUM" });
            return Err(SqlError::duplicated_value_in_type(name, &labels[duplicate], kind));
        }
    }
    Ok(())
}

/// Rejects a length that exceeds the limit of the string type. Outside strict mode, VARCHAR and VARBINARY
/// become TEXT and BLOB instead.
fn check_string_length(column: &mut ColumnDef, strict: bool) -> SqlResult<()> {
    let (length, max_length) = match &column.ty {
        ColumnType::Char { length, .. } | ColumnType::Binary(length) => (*length, 255),
        ColumnType::VarChar { length, collation } => (*length, 65_535 / collation.max_char_bytes()),
        ColumnType::VarBinary(length) => (*length, 65_535),
        _ => return Ok(()),
    };
    if length <= max_length {
        return Ok(());
    }
    column.ty = match column.ty {
        ColumnType::VarChar { collation, .. } if !strict => {
            let kind = LobKind::for_length(u64::from(length) * u64::from(collation.max_char_bytes()));
            ColumnType::Text { kind, collation }
        }
        ColumnType::VarBinary(_) if !strict => ColumnType::Blob(LobKind::for_length(length.into())),
        _ => return Err(SqlError::too_big_fieldlength(&column.name, max_length)),
    };
    Ok(())
}

/// Returns the bytes of a literal default that is not UTF-8. It is stored as a hexadecimal expression, without the
/// parentheses that a default expression has.
fn hexadecimal_default(column: &ColumnDef) -> Option<Vec<u8>> {
    let Some(ColumnDefault::Expression(text)) = &column.default else { return None };
    let digits = text.strip_prefix("0x")?;
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect()
}

/// Returns the literal default of a BINARY or VARBINARY column. An earlier release may have accepted one that does not
/// fit, which counts as an expression.
pub fn binary_default(column: &ColumnDef) -> Option<Vec<u8>> {
    let (ColumnType::Binary(length) | ColumnType::VarBinary(length)) = column.ty else { return None };
    match &column.default {
        Some(ColumnDefault::Literal(text)) => Some(text.as_bytes().to_vec()),
        _ => hexadecimal_default(column).filter(|bytes| bytes.len() <= length as usize),
    }
}

/// Returns the text of a column's `DEFAULT (expression)`.
pub fn default_expression(column: &ColumnDef) -> Option<&str> {
    match &column.default {
        Some(ColumnDefault::Expression(text)) if binary_default(column).is_none() => Some(text),
        _ => None,
    }
}

/// Formats a default value with its scale and ZEROFILL padding.
fn format_default_value(value: &Value, ty: &ColumnType) -> String {
    use ColumnType::{Double, Float};
    match (value, ty) {
        (
            Value::Double(number),
            Float { digits: Some((_, scale)), .. } | Double { digits: Some((_, scale)), .. },
        ) => format!("{number:.*}", usize::from(*scale)),
        // Rows get more digits than are displayed.
        (Value::Double(number), Float { .. }) => (*number as f32).to_string(),
        (value, ty) if ty.is_zerofill() => format!("{:0>1$}", value.text(), ty.protocol_length() as usize),
        (value, _) => value.text().into_owned(),
    }
}

impl Binder<'_> {
    /// Validates a column specification and builds its definition. `table` is the table's default collation.
    pub(crate) fn bind_column_def(&self, spec: &ColumnSpec, table: Collation) -> SqlResult<ColumnDef> {
        use ColumnType::{Double, Float, Int};
        let strict = self.ctx.session.variables.is_strict();
        let mut column = spec.column.clone();
        column.ty = with_collation(column.ty, spec.collation.resolve_or(table)?);
        column.explicit_collation = column.ty.collation().is_some()
            && (spec.collation.charset.is_some() || spec.collation.collation.is_some());
        if column.functional_index_expression().is_none() {
            check_column_name(&column.name)?;
        }
        check_string_length(&mut column, strict)?;
        if let ColumnType::Enum { labels, .. } | ColumnType::Set { labels, .. } = &mut column.ty {
            labels.iter_mut().for_each(|label| *label = self.convert_literal(label));
        }
        normalize_enum_members(&mut column, strict)?;
        let allows_auto_increment = matches!(column.ty, Int { .. })
            || matches!(column.ty, Float { .. } | Double { .. }) && !self.engine_version().is_8_4();
        if column.auto_increment && !allows_auto_increment {
            return Err(SqlError::wrong_field_spec(&column.name));
        }
        if column.auto_increment && column.default.is_some() {
            return Err(match column.default {
                Some(ColumnDefault::Null) if spec.primary => SqlError::primary_cant_have_null(),
                _ => SqlError::invalid_default(&column.name),
            });
        }
        column.nullable &= !column.auto_increment;
        if matches!(column.ty, ColumnType::Timestamp(_)) && self.has_implicit_timestamp_defaults() {
            column.nullable &= spec.has_null_attribute;
        }
        if let Some(written) = &spec.written_default {
            self.convert_string_default(written, &mut column)?;
        }
        let default = self.normalize_default(&column)?.or(column.nullable.then_some(ColumnDefault::Null));
        column.default = default.filter(|_| !column.auto_increment && column.generated.is_none());
        Ok(column)
    }

    /// Converts the literal default of a string column from the literal's character set to the column's.
    pub(crate) fn convert_string_default(
        &self,
        written: &WrittenDefault,
        column: &mut ColumnDef,
    ) -> SqlResult<()> {
        use ColumnType::{Binary, Char, VarBinary, VarChar};
        let is_encoded_member = matches!(column.ty, ColumnType::Enum { .. } | ColumnType::Set { .. })
            && hexadecimal_default(column).is_some();
        if !is_encoded_member && !matches!(column.ty, Char { .. } | VarChar { .. } | Binary(_) | VarBinary(_))
        {
            return Ok(());
        }
        let (introducer, connection) = (written.introducer.as_deref(), self.input.collation.info().charset);
        let (bytes, charset) = match &written.token {
            TokenKind::Bytes(bytes) => (bytes.clone(), introducer),
            TokenKind::Str(text) => match unescape_invalid_utf8(text) {
                Some(bytes) => (bytes, introducer),
                None if introducer.is_some() || connection == "binary" => {
                    (self.encode_in_client_charset(text), introducer)
                }
                None => {
                    let text = self.convert_literal(text);
                    let Some(encoding) =
                        Charset::by_name(connection).filter(|_| column.ty.collation().is_none())
                    else {
                        column.default = Some(ColumnDefault::Literal(text));
                        return Ok(());
                    };
                    (encoding.encode(&text).into_owned(), None)
                }
            },
            _ => return Ok(()),
        };
        column.default = Some(match column.ty.collation() {
            Some(own) => {
                let charset = charset.filter(|name| *name != "binary").unwrap_or(own.info().charset);
                let text = decode_exactly(charset, &bytes);
                ColumnDefault::Literal(text.ok_or_else(|| SqlError::invalid_default(&column.name))?)
            }
            None => String::from_utf8(bytes).map_or_else(
                |error| ColumnDefault::Expression(format!("0x{}", lower_hex(error.as_bytes()))),
                ColumnDefault::Literal,
            ),
        });
        Ok(())
    }

    /// Validates the column's declared default and converts it to the form stored in the catalog.
    pub(crate) fn normalize_default(&self, column: &ColumnDef) -> SqlResult<Option<ColumnDefault>> {
        let name = &column.name;
        let timestamp = matches!(column.ty, ColumnType::DateTime(_) | ColumnType::Timestamp(_));
        let text = match &column.default {
            Some(ColumnDefault::Null) if !column.nullable => return Err(SqlError::invalid_default(name)),
            Some(ColumnDefault::CurrentTimestamp) if !timestamp => {
                return Err(SqlError::invalid_default(name));
            }
            Some(ColumnDefault::Literal(text)) if column.ty.is_lob() => {
                let is_ignored = text.is_empty() && !self.ctx.session.variables.is_strict();
                return if is_ignored { Ok(None) } else { Err(SqlError::blob_cant_have_default(name)) };
            }
            Some(ColumnDefault::Literal(text)) => text,
            _ if hexadecimal_default(column).is_some() && binary_default(column).is_none() => {
                return Err(match column.ty.is_lob() {
                    true => SqlError::blob_cant_have_default(name),
                    false => SqlError::invalid_default(name),
                });
            }
            other => return Ok(other.clone()),
        };
        if let ColumnType::Enum { labels, collation } = &column.ty {
            // An ENUM default must be a member's name, not its index.
            let named = |label: &&String| collation.compare(label, text.trim_end_matches(' ')).is_eq();
            let label = labels.iter().find(named).ok_or_else(|| SqlError::invalid_default(name))?;
            return Ok(Some(ColumnDefault::Literal(label.clone())));
        }
        let variables = &self.ctx.session.variables;
        let zeros = match self.zero_dates() {
            allowed if variables.is_strict() => allowed,
            allowed => AllowedZeroDates { invalid_day: allowed.invalid_day, ..AllowedZeroDates::ZEROS },
        };
        let mut conversion = ColumnConverter {
            strict: true,
            row: 1,
            zone: variables.zone(),
            zero_dates: zeros,
            warn: &mut |_, _| {},
        };
        let value = conversion.convert(parse_default_literal(text, &column.ty), column);
        // Numbers and temporal values are stored in the column's display format.
        Ok(Some(ColumnDefault::Literal(match value.map_err(|_| SqlError::invalid_default(name))? {
            Value::Int(0) if column.ty == ColumnType::Year => "0000".to_owned(),
            Value::Bytes(_) | Value::Null => text.clone(),
            // The offset makes the default the same instant in every session.
            Value::Text(utc) if matches!(column.ty, ColumnType::Timestamp(_)) && !is_zero_date(&utc) => {
                utc + "+00:00"
            }
            value if column.ty.collation().is_none() => format_default_value(&value, &column.ty),
            // Store the converted string, in which excess spaces are removed and SET members are sorted.
            Value::Text(normalized) => normalized,
            _ => text.clone(),
        })))
    }

    /// Builds a column definition from a result column. A column selected directly from a table keeps its
    /// default and comment.
    pub(crate) fn column_def_from_result(&self, meta: &ColumnMeta) -> SqlResult<ColumnDef> {
        let ty = match meta.stored_type.as_ref().unwrap_or(&meta.ty) {
            ColumnType::Null => ColumnType::Binary(0),
            // A string parameter has the largest length, which would fill the row.
            ColumnType::VarChar { length: 16_383, collation } if meta.org_name.is_empty() => {
                ColumnType::Text { kind: LobKind::for_length(65_535), collation: *collation }
            }
            other => other.clone(),
        };
        let nullable = meta.flags & flags::NOT_NULL == 0;
        let display_width = (is_boolean_column(meta) && ty.protocol_length() != 1).then_some(1);
        let column = ColumnDef { nullable, display_width, ..ColumnDef::new(meta.name.clone(), ty) };
        let table = match meta.org_table.as_str() {
            "" => None,
            table => self.ctx.catalog.table(&meta.database, table)?,
        };
        let origin = table.as_ref().and_then(|table| Some(&table.columns[table.column(&meta.org_name)?]));
        // A column copied from an AUTO_INCREMENT column loses that attribute, so it gets the same default as
        // a column built from an expression.
        if let Some(origin) = origin.filter(|origin| !origin.auto_increment) {
            let absent = nullable.then_some(ColumnDefault::Null);
            let (default, comment) = (origin.default.clone().or(absent), origin.comment.clone());
            let (on_update_now, own_collation) = (origin.on_update_now, origin.explicit_collation);
            return Ok(ColumnDef {
                default,
                comment,
                on_update_now,
                explicit_collation: own_collation,
                ..column
            });
        }
        if nullable {
            return Ok(column);
        }
        // A NOT NULL column gets its type's implicit default, if there is one that `sql_mode` allows.
        let is_date_type =
            matches!(column.ty, ColumnType::Date | ColumnType::DateTime(_) | ColumnType::Timestamp(_));
        let zeros = !self.ctx.session.variables.is_strict() && self.zero_dates().zero_date;
        let none = meta.flags & flags::NO_DEFAULT_VALUE != 0 && is_boolean_column(meta)
            || column.ty.is_lob()
            || is_date_type && !zeros;
        let default = match &column.ty {
            _ if none => None,
            ColumnType::Year => Some(ColumnDefault::Literal("0000".to_owned())),
            ty => implicit_default(ty).display().map(ColumnDefault::Literal),
        };
        Ok(ColumnDef { default, ..column })
    }
}
