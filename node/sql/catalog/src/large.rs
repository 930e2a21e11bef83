//! Memory for the large values of statements: see [`node_locks::large`].

use node_locks::large;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use crate::context::SessionState;
use crate::encoding::Cell;

fn no_memory(bytes: usize) -> SqlError {
    let text = format!(
        "Memory capacity for 'large values' exceeded: a value of {bytes} bytes. Use smaller ones, or give the instance \
         more memory"
    );
    SqlError::new(3170, text)
}

/// Holds memory for a value of so many bytes until the statement ends.
pub fn hold(bytes: usize) -> SqlResult<()> {
    if large::value(bytes) { Ok(()) } else { Err(no_memory(bytes)) }
}

impl Cell<'_> {
    /// As [`hold`], for a value on its way to SQLite.
    pub fn hold(self) -> SqlResult<Self> {
        match self {
            Cell::Text(bytes) | Cell::Bytes(bytes) if bytes.len() >= large::LARGE => hold(bytes.len())?,
            _ => {}
        }
        Ok(self)
    }
}

fn size(value: &Value) -> usize {
    match value {
        Value::Text(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Null | Value::Int(_) | Value::UInt(_) | Value::Double(_) => 0,
    }
}

impl SessionState {
    /// Holds memory for the user variables, of which one gets this value.
    pub(crate) fn hold_variables(&mut self, name: &str, value: &Value) -> SqlResult<()> {
        let new = size(value);
        if new < large::LARGE && self.large_variables.is_empty() {
            return Ok(());
        }
        let others = self.user_variables.iter().filter(|(known, _)| *known != name);
        let all = new + others.map(|(_, value)| size(value)).sum::<usize>();
        if self.large_variables.kept(all) { Ok(()) } else { Err(no_memory(new)) }
    }
}
