//! Write forwarding (RFC 10): what a replica's session and the writer say to each other. How it gets there is the host's
//! business.
//!
//! An *order* is a statement with everything of the session that it can depend on. The writer's answer comes in *parts*:
//! what the client is to get, as it comes, and at the end what has changed of the session.

use node_sql_catalog::accounts::Who;
use node_sql_catalog::context::{Level, Warning};
pub use node_sql_catalog::door::{Door, Forwarder, Unanswered};
use node_sql_catalog::encoding::{push_values, take_values};
use node_sql_catalog::plan::IsolationLevel;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnMeta, Value};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::session::Completion;

/// What a statement can depend on and can change, beside rows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Carried {
    pub(crate) last_insert_id: u64,
    pub(crate) row_count: i64,
    pub(crate) found_rows: u64,
    /// Names of user variables, and whether each is a decimal.
    pub(crate) user_variables: Vec<(String, bool)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) sql: String,
    pub(crate) user: String,
    pub(crate) host: String,
    pub(crate) roles: Vec<Who>,
    pub(crate) database: Option<String>,
    pub(crate) matched_rows_count: bool,
    /// BEGIN has been said.
    pub(crate) explicit: bool,
    pub(crate) isolation: IsolationLevel,
    pub(crate) read_only: bool,
    /// How many values are parameters. The others are those of the system variables, and of the user's.
    pub(crate) parameters: usize,
    pub(crate) variables: Vec<String>,
    pub(crate) carried: Carried,
    /// The replica, and its session's connection there.
    #[serde(default)]
    pub(crate) from: (String, u64),
}

/// A condition: an error, or a row of SHOW WARNINGS.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Raised {
    level: u8,
    code: u16,
    state: String,
    text: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Part {
    Columns(Vec<ColumnMeta>),
    /// Its values follow.
    Row,
    Done(Completion),
    /// What a CALL gives back; the values follow.
    Out(Vec<ColumnMeta>, Completion),
    /// Those of the user variables follow.
    End {
        error: Option<Raised>,
        warnings: Vec<Raised>,
        warning_count: u64,
        /// A transaction is open.
        open: bool,
        carried: Carried,
    },
}

const LEVELS: [Level; 3] = [Level::Note, Level::Warning, Level::Error];

impl Raised {
    pub(crate) fn of(warning: &Warning) -> Self {
        let level = LEVELS.iter().position(|level| *level == warning.level).unwrap_or(0) as u8;
        let (state, text) = (warning.sqlstate.clone().into_owned(), warning.message.clone());
        Self { level, code: warning.code, state, text }
    }
    pub(crate) fn error(self) -> SqlError {
        SqlError { sqlstate: self.state.into(), ..SqlError::new(self.code, self.text) }
    }
    pub(crate) fn warning(self) -> Warning {
        let level = LEVELS.get(usize::from(self.level)).copied().unwrap_or(Level::Error);
        Warning::of(level, &self.error())
    }
}

/// A head of four bytes' length, and values.
pub(crate) fn message<'a>(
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

pub(crate) fn read<H: DeserializeOwned>(message: &[u8]) -> SqlResult<(H, Vec<Value>)> {
    let damaged = || SqlError::internal("a message between instances is damaged");
    let (length, rest) = message.split_first_chunk::<4>().ok_or_else(damaged)?;
    let (head, values) = rest.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or_else(damaged)?;
    let head = serde_json::from_slice(head).map_err(SqlError::internal)?;
    Ok((head, take_values(values).ok_or_else(damaged)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_read_as_they_were_written_or_not_at_all() {
        let values = vec![
            Value::Null,
            Value::Int(-5),
            Value::UInt(u64::MAX),
            Value::Double(0.1),
            Value::Text("ä".to_owned()),
            Value::Bytes(vec![0xff, 0]),
        ];
        let bytes = message(&"head", &values).expect("written");
        assert_eq!(read::<String>(&bytes).expect("read"), ("head".to_owned(), values));
        for end in 0..bytes.len() - 1 {
            // Where it ends between two values there are fewer.
            drop(read::<String>(&bytes[..end]));
        }
        assert!(read::<String>(&bytes[..bytes.len() - 1]).is_err());
    }
}
