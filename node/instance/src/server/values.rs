//! Values and columns between the protocol and SQL.

use node_mysql::{Column, Parameter};
use node_sql::charset::Charset;
use node_sql::types::{ColumnMeta, ColumnType, Value};

/// A result column as the protocol describes it. `results`: see [`Session::results_collation`].
///
/// [`Session::results_collation`]: node_sql::session::Session::results_collation
pub(super) fn column(meta: &ColumnMeta, results: (u16, u32)) -> Column<'_> {
    // A text that is computed has no fixed number of digits.
    const ANY_DIGITS: u8 = 31;
    let stored = !meta.org_name.is_empty();
    let binary = meta.ty.protocol_collation() == 63 || stored && meta.ty == ColumnType::Json;
    // A text that is never long is no TEXT.
    let ty = match (&meta.stored_type, &meta.ty) {
        (
            Some(stored_type @ ColumnType::VarChar { .. }),
            ColumnType::Text { .. } | ColumnType::VarChar { .. },
        ) => stored_type,
        (_, ty) => ty,
    };
    let length = match (meta.length, ty) {
        (Some(length), ColumnType::Int { .. }) => length,
        _ => ty.protocol_length(),
    };
    let (collation, character) = results;
    Column {
        schema: &meta.database,
        table: &meta.table,
        org_table: &meta.org_table,
        name: &meta.name,
        org_name: &meta.org_name,
        kind: ty.protocol_type(),
        collation: if binary { 63 } else { collation },
        length: if binary || length == u32::MAX { length } else { length / 4 * character },
        flags: meta.flags,
        decimals: if binary || stored { meta.ty.decimals() } else { ANY_DIGITS },
    }
}

pub(super) fn to_client(value: &Value) -> node_mysql::Value<'_> {
    match value {
        Value::Null => node_mysql::Value::Null,
        Value::Int(number) => node_mysql::Value::Int(*number),
        Value::UInt(number) => node_mysql::Value::UInt(*number),
        Value::Double(number) => node_mysql::Value::Double(*number),
        Value::Text(text) => node_mysql::Value::Bytes(text.as_bytes()),
        Value::Bytes(bytes) => node_mysql::Value::Bytes(bytes),
    }
}

/// A parameter. Bytes that are text become text: drivers bind both in the same way. `charset`: the client's, if it speaks no
/// UTF-8.
pub(super) fn from_client(parameter: &Parameter<'_>, charset: Option<Charset>) -> Value {
    match parameter {
        Parameter::Temporal(text) => Value::Text(text.clone()),
        Parameter::Value(value) => match *value {
            node_mysql::Value::Null => Value::Null,
            node_mysql::Value::Int(number) => Value::Int(number),
            node_mysql::Value::UInt(number) => Value::UInt(number),
            node_mysql::Value::Double(number) => Value::Double(number),
            node_mysql::Value::Bytes(bytes) => match (charset, str::from_utf8(bytes)) {
                (Some(charset), _) => Value::Text(charset.decode(bytes).into_owned()),
                (None, Ok(text)) => Value::Text(text.to_owned()),
                (None, Err(_)) => Value::Bytes(bytes.to_vec()),
            },
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_described_in_the_clients_character_set() {
        let number = ColumnMeta::expression("n", ColumnType::BIGINT);
        assert_eq!(column(&number, (255, 4)).collation, 63);
        let text = ColumnMeta::expression("t", ColumnType::varchar(10));
        let described = |results| (column(&text, results).collation, column(&text, results).length);
        assert_eq!(described((255, 4)), (255, 40));
        assert_eq!(described((8, 1)), (8, 10));
    }

    #[test]
    fn parameters_that_are_no_text_stay_bytes() {
        let from = |bytes| from_client(&Parameter::Value(node_mysql::Value::Bytes(bytes)), None);
        assert_eq!(from(b"abc"), Value::Text("abc".to_owned()));
        assert_eq!(from(&[0xff, 0]), Value::Bytes(vec![0xff, 0]));
    }
}
