//! Converts values and column metadata between the MySQL protocol and the SQL layer.

use node_mysql::{Column, Parameter};
use node_sql_catalog::parameters::ParameterType;
use node_sql_catalog::variables::UNCONVERTED_RESULTS;
use node_sql_types::charset::Charset;
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

/// The id of the collation `binary`.
const BINARY_COLLATION: u16 = 63;

/// Builds the protocol's definition of a result column. `results` is the collation id reported for result
/// strings, and its maximum bytes per character.
pub(super) fn column_definition(meta: &ColumnMeta, results: (u16, u32)) -> Column<'_> {
    // MySQL reports 31 decimals for computed strings, meaning "not fixed".
    const NOT_FIXED_DECIMALS: u8 = 31;
    let stored = !meta.org_name.is_empty();
    let binary = meta.ty.protocol_collation() == BINARY_COLLATION || stored && meta.ty == ColumnType::Json;
    // A string of bounded length is reported as VARCHAR, not TEXT.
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
    let (collation, character) = match results {
        (UNCONVERTED_RESULTS, _) => {
            let own = meta.ty.collation().unwrap_or_default();
            (own.info().id, own.max_char_bytes())
        }
        converted => converted,
    };
    Column {
        schema: &meta.database,
        table: &meta.table,
        org_table: &meta.org_table,
        name: &meta.name,
        org_name: &meta.org_name,
        kind: ty.protocol_type(),
        collation: if binary { BINARY_COLLATION } else { collation },
        length: if binary || length == u32::MAX { length } else { length / 4 * character },
        flags: meta.flags,
        decimals: if binary || stored { meta.ty.decimals() } else { NOT_FIXED_DECIMALS },
    }
}

/// Returns the character set in which each column's strings are sent, where `None` is UTF-8. The list is empty
/// if all of them are sent in UTF-8. `collation` and `charset` describe `character_set_results`; if that is
/// NULL or `binary`, each column keeps its own character set.
pub(super) fn column_charsets(
    columns: &[ColumnMeta],
    collation: u16,
    charset: Option<Charset>,
) -> Vec<Option<Charset>> {
    if !matches!(collation, UNCONVERTED_RESULTS | BINARY_COLLATION) {
        return charset.map_or_else(Vec::new, |_| vec![charset; columns.len()]);
    }
    let own = |meta: &ColumnMeta| Charset::by_name(meta.ty.collation()?.info().charset);
    if columns.iter().all(|meta| own(meta).is_none()) {
        Vec::new()
    } else {
        columns.iter().map(own).collect()
    }
}

pub(super) fn to_protocol_value(value: &Value) -> node_mysql::Value<'_> {
    match value {
        Value::Null => node_mysql::Value::Null,
        Value::Int(number) => node_mysql::Value::Int(*number),
        Value::UInt(number) => node_mysql::Value::UInt(*number),
        Value::Double(number) => node_mysql::Value::Double(*number),
        Value::Text(text) => node_mysql::Value::Bytes(text.as_bytes()),
        Value::Bytes(bytes) => node_mysql::Value::Bytes(bytes),
    }
}

/// Converts a statement parameter. Bytes that are valid text become a string, because drivers bind both in
/// the same way. `charset` is the client's character set, if it is not UTF-8.
pub(super) fn from_protocol_value(parameter: &Parameter<'_>, charset: Option<Charset>) -> Value {
    match parameter {
        Parameter::Decimal(text)
        | Parameter::Date(text)
        | Parameter::Time(text)
        | Parameter::DateTime(text) => Value::Text(text.clone()),
        Parameter::Blob(bytes) => Value::Bytes(bytes.to_vec()),
        Parameter::Value(value) => match *value {
            node_mysql::Value::Null => Value::Null,
            node_mysql::Value::Int(number) => Value::Int(number),
            node_mysql::Value::UInt(number) => Value::UInt(number),
            node_mysql::Value::Double(number) => Value::Double(number),
            node_mysql::Value::Bytes(bytes) => {
                decode_if_valid(bytes, charset).map_or_else(|| Value::Bytes(bytes.to_vec()), Value::Text)
            }
        },
    }
}

/// Returns `None` for invalid text, because many drivers send binary data as a string.
fn decode_if_valid(bytes: &[u8], charset: Option<Charset>) -> Option<String> {
    match charset {
        Some(charset) => Some(charset.decode(bytes).into_owned())
            .filter(|text| !text.contains(char::REPLACEMENT_CHARACTER) || charset.encode(text) == bytes),
        None => str::from_utf8(bytes).ok().map(str::to_owned),
    }
}

/// Returns the type that a parameter represents if its value is text.
pub(super) fn declared_type(parameter: &Parameter<'_>) -> ParameterType {
    match parameter {
        Parameter::Value(_) | Parameter::Blob(_) => ParameterType::Text,
        Parameter::Decimal(_) => ParameterType::Decimal,
        Parameter::Date(_) => ParameterType::Date,
        Parameter::Time(_) => ParameterType::Time,
        Parameter::DateTime(_) => ParameterType::DateTime,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn string_columns_are_described_in_the_client_character_set() {
        let number = ColumnMeta::expression("n", ColumnType::BIGINT);
        assert_eq!(column_definition(&number, (255, 4)).collation, 63);
        let text = ColumnMeta::expression("t", ColumnType::varchar(10));
        let described =
            |results| (column_definition(&text, results).collation, column_definition(&text, results).length);
        assert_eq!(described((255, 4)), (255, 40));
        assert_eq!(described((8, 1)), (8, 10));
    }

    #[test]
    fn unconverted_results_keep_the_character_set_of_each_column() {
        let collation = node_sql_types::collation::Collation::by_name("latin1_bin").expect("a collation");
        let columns =
            [ColumnType::VarChar { length: 5, collation }, ColumnType::varchar(5), ColumnType::BIGINT]
                .map(|ty| ColumnMeta::expression("c", ty));
        let (latin1, koi8r) = (Charset::by_name("latin1"), Charset::by_name("koi8r"));
        for results in [UNCONVERTED_RESULTS, BINARY_COLLATION] {
            assert_eq!(column_charsets(&columns, results, None), [latin1, None, None]);
        }
        assert_eq!(column_charsets(&columns, 7, koi8r), [koi8r; 3]);
        assert_eq!(column_charsets(&columns, 255, None), []);
        let described = column_definition(&columns[0], (UNCONVERTED_RESULTS, 4));
        assert_eq!((described.collation, described.length), (47, 5));
    }

    #[test]
    fn non_utf8_parameters_stay_binary() {
        let from = |bytes| from_protocol_value(&Parameter::Value(node_mysql::Value::Bytes(bytes)), None);
        assert_eq!(from(b"abc"), Value::Text("abc".to_owned()));
        assert_eq!(from(&[0xff, 0]), Value::Bytes(vec![0xff, 0]));
    }

    #[test]
    fn binary_parameters_are_not_decoded() {
        let bytes = b"a\xff";
        for (parameter, charset) in
            [(Parameter::Blob(bytes), "latin1"), (Parameter::Value(node_mysql::Value::Bytes(bytes)), "gbk")]
        {
            assert_eq!(
                from_protocol_value(&parameter, Charset::by_name(charset)),
                Value::Bytes(bytes.to_vec())
            );
        }
    }
}
