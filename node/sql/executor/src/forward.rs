//! The write forwarding protocol, with which a replica's session runs statements on the writer (RFC 10). The
//! instance that embeds this crate provides the network transport.
//!
//! A request holds a statement and all session state that the statement can depend on. The writer responds
//! with a sequence of chunks: the client's results as they are produced, and finally the changes to the
//! session state.

use std::collections::HashMap;

use node_sql_catalog::context::Warning;
use node_sql_catalog::parameters::{ParameterContext, ParameterType};
use node_sql_types::accounts::AccountName;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::isolation::IsolationLevel;
use node_sql_types::types::{ColumnMeta, Value};
use node_tables::encoding::{push_values, read_values};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::session::StatementCompletion;
use crate::session::transactions::Characteristics;
pub use node_sql_catalog::session::forwarding::{
    ForwardRequestError, WriteForwarder, WriteForwardingEndpoint,
};

/// Session state that a forwarded statement can both read and change.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ForwardedSessionState {
    pub(crate) last_insert_id: u64,
    pub(crate) row_count: i64,
    pub(crate) found_rows: u64,
    /// The name of each user variable, and whether it holds a DECIMAL.
    pub(crate) user_variables: Vec<(String, bool)>,
    /// The collations of the user variables that have one. Earlier releases omit this.
    #[serde(default)]
    pub(crate) collations: HashMap<String, Collation>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ForwardRequest {
    pub(crate) sql: String,
    pub(crate) user: String,
    pub(crate) host: String,
    pub(crate) roles: Vec<AccountName>,
    pub(crate) database: Option<String>,
    pub(crate) matched_rows_count: bool,
    /// The transaction was started with BEGIN.
    pub(crate) explicit: bool,
    pub(crate) isolation: IsolationLevel,
    pub(crate) read_only: bool,
    /// A transaction is open, with or without BEGIN.
    #[serde(default)]
    pub(crate) open: bool,
    /// Absent if the replica runs an earlier release.
    #[serde(default)]
    pub(crate) overrides: Option<Characteristics>,
    /// Number of leading values that are parameters. The rest are the values of system and user variables.
    pub(crate) parameters: usize,
    /// The types that the text values among the parameters represent.
    #[serde(default)]
    pub(crate) declared_types: Vec<ParameterType>,
    /// The parameter types that the statement has kept from an earlier execution, if any.
    #[serde(default)]
    pub(crate) parameter_contexts: Vec<ParameterContext>,
    /// The user variables from which EXECUTE has taken the parameters.
    #[serde(default)]
    pub(crate) parameter_names: Vec<String>,
    pub(crate) variables: Vec<String>,
    pub(crate) carried: ForwardedSessionState,
    /// The replica's name and the session's connection id on it.
    #[serde(default)]
    pub(crate) from: (String, u64),
}

/// An error or warning in a forwarding response.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ForwardedCondition {
    level: u8,
    code: u16,
    state: String,
    text: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum ForwardResponseChunk {
    Columns(Vec<ColumnMeta>),
    /// A result row. In the encoded message, its values follow the JSON header.
    Row,
    Done(StatementCompletion),
    /// The OUT parameters of a CALL. In the encoded message, their values follow the JSON header.
    Out(Vec<ColumnMeta>, StatementCompletion),
    /// The end of the response. In the encoded message, the values of the user variables follow the JSON
    /// header.
    End {
        error: Option<ForwardedCondition>,
        warnings: Vec<ForwardedCondition>,
        warning_count: u64,
        /// Whether the session has an open transaction on the writer.
        open: bool,
        carried: ForwardedSessionState,
        /// The system variables that the session has set, whose values follow those of the user variables.
        #[serde(default)]
        variables: Option<Vec<String>>,
        /// Absent if the writer runs an earlier release.
        #[serde(default)]
        overrides: Option<Characteristics>,
    },
}

const LEVELS: [WarningLevel; 3] = [WarningLevel::Note, WarningLevel::Warning, WarningLevel::Error];

impl ForwardedCondition {
    pub(crate) fn from_warning(warning: &Warning) -> Self {
        let level = LEVELS.iter().position(|level| *level == warning.level).unwrap_or(0) as u8;
        let (state, text) = (warning.sqlstate.clone().into_owned(), warning.message.clone());
        Self { level, code: warning.code, state, text }
    }
    pub(crate) fn into_error(self) -> SqlError {
        SqlError { sqlstate: self.state.into(), ..SqlError::new(self.code, self.text) }
    }
    pub(crate) fn into_warning(self) -> Warning {
        let level = LEVELS.get(usize::from(self.level)).copied().unwrap_or(WarningLevel::Error);
        Warning::from_error(level, &self.into_error())
    }
}

/// Encodes a message: a four-byte header length, the JSON header, then the values.
pub(crate) fn encode_message<'a>(
    head: &impl Serialize,
    values: impl IntoIterator<Item = &'a Value>,
) -> SqlResult<Vec<u8>> {
    let mut bytes = vec![0; 4];
    serde_json::to_writer(&mut bytes, head).map_err(SqlError::internal)?;
    let length = u32::try_from(bytes.len() - 4).map_err(SqlError::internal)?;
    bytes[..4].copy_from_slice(&length.to_be_bytes());
    push_values(values, &mut bytes);
    Ok(bytes)
}

pub(crate) fn decode_message<H: DeserializeOwned>(bytes: &[u8]) -> SqlResult<(H, Vec<Value>)> {
    let damaged = || SqlError::internal("a write forwarding message is corrupt");
    let (length, rest) = bytes.split_first_chunk::<4>().ok_or_else(damaged)?;
    let (head, values) = rest.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or_else(damaged)?;
    let head = serde_json::from_slice(head).map_err(SqlError::internal)?;
    Ok((head, read_values(values).ok_or_else(damaged)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_round_trip_and_truncation_is_detected() {
        let values = vec![
            Value::Null,
            Value::Int(-5),
            Value::UInt(u64::MAX),
            Value::Double(0.1),
            Value::Text("ä".to_owned()),
            Value::Bytes(vec![0xff, 0]),
        ];
        let bytes = encode_message(&"head", &values).expect("written");
        assert_eq!(decode_message::<String>(&bytes).expect("read"), ("head".to_owned(), values));
        for end in 0..bytes.len() - 1 {
            // A message truncated between two values decodes with fewer values.
            drop(decode_message::<String>(&bytes[..end]));
        }
        assert!(decode_message::<String>(&bytes[..bytes.len() - 1]).is_err());
    }
}
