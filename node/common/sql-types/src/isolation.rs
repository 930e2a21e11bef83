//! Transaction isolation levels.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum IsolationLevel {
    /// Behaves like READ COMMITTED.
    ReadUncommitted,
    ReadCommitted,
    #[default]
    RepeatableRead,
    /// Available only in single-master mode.
    Serializable,
}
