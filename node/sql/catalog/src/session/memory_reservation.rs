//! Memory reservations for large values in statements; see [`node_locks::memory_budget`].

use node_error_codes::ER_CAPACITY_EXCEEDED;
use node_locks::memory_budget;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use node_tables::encoding::Cell;

use crate::context::SessionState;

fn out_of_memory_error(bytes: usize) -> SqlError {
    let text = format!(
        "Memory capacity for 'large values' exceeded: a value of {bytes} bytes. Use smaller values, or give the instance \
         more memory"
    );
    SqlError::new(ER_CAPACITY_EXCEEDED, text)
}

/// Reserves memory for a value until the statement ends.
pub fn reserve_memory(bytes: usize) -> SqlResult<()> {
    if memory_budget::reserve_for_value(bytes) { Ok(()) } else { Err(out_of_memory_error(bytes)) }
}

/// Reserves memory for a value that is about to be passed to SQLite.
pub fn reserve_cell_memory(cell: Cell<'_>) -> SqlResult<Cell<'_>> {
    match cell {
        Cell::Text(bytes) | Cell::Bytes(bytes) if bytes.len() >= memory_budget::LARGE_VALUE_BYTES => {
            reserve_memory(bytes.len())?
        }
        _ => {}
    }
    Ok(cell)
}

fn heap_bytes(value: &Value) -> usize {
    match value {
        Value::Text(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Null | Value::Int(_) | Value::UInt(_) | Value::Double(_) => 0,
    }
}

impl SessionState {
    /// Reserves the memory that all of the session's user variables will need once `name` is set to `value`.
    pub(crate) fn reserve_variable_memory(&mut self, name: &str, value: &Value) -> SqlResult<()> {
        let new = heap_bytes(value);
        if new < memory_budget::LARGE_VALUE_BYTES && self.variable_memory.is_empty() {
            return Ok(());
        }
        let others = self.user_variables.iter().filter(|(known, _)| *known != name);
        let all = new + others.map(|(_, other)| heap_bytes(&other.value)).sum::<usize>();
        if self.variable_memory.resize(all) { Ok(()) } else { Err(out_of_memory_error(new)) }
    }
}
