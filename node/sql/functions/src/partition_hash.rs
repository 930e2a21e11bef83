//! The hash by which MySQL assigns a row to a partition under PARTITION BY KEY.
//!
//! It reads each column in MySQL's record format, and a string by its collation's weights.

use node_binlog::record_format::encode_value;
use node_sql_catalog::context::SessionContext;
use node_sql_types::charset::Charset;
use node_sql_types::collation::{Collation, CollationRule, collation_by_name};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Value};
use node_tables::encoding::Cell;

use super::sqlite_binding::{Args, FunctionResult, ScalarFn};

pub(super) const HELPERS: &[(&str, ScalarFn)] = &[("key_hash", key_hash)];

const FNV_OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x100_0000_01b3;

struct KeyHasher {
    hash: u64,
    step: u64,
}

/// Implements `key_hash(uses_old_hash, types, value, …)`. A TIMESTAMP must be in UTC.
fn key_hash(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let uses_old_hash = args.int(0)? != 0;
    let types = args.parsed_constant(1, |json| {
        serde_json::from_slice::<Vec<ColumnType>>(json).map_err(SqlError::internal)
    })?;
    let mut hasher = KeyHasher { hash: 1, step: 4 };
    for (ty, at) in types.iter().zip(2..) {
        let value = match args.get(at) {
            Cell::Null => Value::Null,
            Cell::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
            _ => args.text(at)?.into_owned().into(),
        };
        hasher.add_column(ty, &value, uses_old_hash)?;
    }
    Ok(Value::Int((hasher.hash as u32).into()))
}

impl KeyHasher {
    fn add_bytes(&mut self, bytes: &[u8]) {
        for byte in bytes {
            let mixed = ((self.hash & 63) + self.step) * u64::from(*byte);
            self.hash ^= mixed.wrapping_add(self.hash << 8);
            self.step += 3;
        }
    }

    fn add_column(&mut self, ty: &ColumnType, value: &Value, uses_old_hash: bool) -> SqlResult<()> {
        match (ty, ty.collation()) {
            _ if value.is_null() => self.hash ^= self.hash << 1 | 1,
            (ColumnType::Bit(_), _) => {
                self.add_bytes(&value.text().parse::<u64>().unwrap_or(0).to_be_bytes())
            }
            (ColumnType::Enum { .. } | ColumnType::Set { .. }, _) if uses_old_hash => {
                self.add_as_latin1(&encode_value(ty, value))?;
            }
            (
                ColumnType::Binary(_)
                | ColumnType::VarBinary(_)
                | ColumnType::Enum { .. }
                | ColumnType::Set { .. },
                _,
            )
            | (ColumnType::DateTime(_) | ColumnType::Timestamp(_) | ColumnType::Time(_), _) => {
                self.add_bytes(&encode_value(ty, value));
            }
            // A collation without padding also weighs the spaces that fill a CHAR.
            (ColumnType::Char { .. }, Some(collation)) if !collation.rule().ignores_trailing_spaces() => {
                self.add_text(collation, &String::from_utf8_lossy(&encode_value(ty, value)))?;
            }
            (_, Some(collation)) => self.add_text(collation, &value.text())?,
            _ if uses_old_hash => self.add_bytes(&encode_value(ty, value)),
            _ => self.add_as_latin1(&encode_value(ty, value))?,
        }
        Ok(())
    }

    fn add_as_latin1(&mut self, bytes: &[u8]) -> SqlResult<()> {
        let text = Charset::by_name("latin1").map(|charset| charset.decode(bytes)).unwrap_or_default();
        self.add_text(collation_by_name("latin1_swedish_ci")?, &text)
    }

    fn add_text(&mut self, collation: Collation, text: &str) -> SqlResult<()> {
        let (name, charset, trimmed) =
            (collation.name(), collation.info().charset, text.trim_end_matches(' '));
        match collation.rule() {
            _ if name.ends_with("_bin") && charset != "utf32" => {
                self.add_bytes(
                    &Charset::by_name(charset).map_or(trimmed.as_bytes().into(), |it| it.encode(trimmed)),
                );
            }
            _ if charset == "ascii" => self.add_bytes(trimmed.to_ascii_uppercase().as_bytes()),
            CollationRule::Exact(exact) if name.contains("0900") => {
                let weights = exact.weight_string(text);
                let weights = weights.as_chunks().0.iter().map(|pair| u64::from(u16::from_be_bytes(*pair)));
                self.hash =
                    weights.fold(self.hash ^ FNV_OFFSET, |hash, it| (hash ^ it).wrapping_mul(FNV_PRIME));
            }
            CollationRule::Exact(exact)
                if charset.starts_with("utf8")
                    || collation.max_char_bytes() == 1 && exact.weighs_characters_in_order() =>
            {
                let mut weights = exact.weight_string(trimmed);
                if charset.starts_with("utf8") && (name.contains("_general_") || name.contains("_tolower_")) {
                    weights.chunks_mut(2).for_each(<[u8]>::reverse);
                }
                self.add_bytes(&weights);
            }
            _ => {
                return Err(SqlError::unsupported(format!(
                    "naming a partition of a KEY with the collation {name}"
                )));
            }
        }
        Ok(())
    }
}
