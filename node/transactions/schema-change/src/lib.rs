//! The schema change protocol (`docs/rfcs/0015-schema-changes.md`): how a table's definition and keys change while
//! other sessions write, other schema changes run, and instances fail.
//!
//! The crate knows no SQL and performs no I/O of its own. It uses the row store and the instance's view of the
//! cluster, so the server and the simulation run the same code. Its invariants are:
//!
//! - A write commits only under the definition that it was planned with.
//! - A change reads rows only after its tables are read-only and every earlier commit is visible.
//! - Each transaction of a change commits only while the change's own pending rows exist.
//! - A table or index ID is never reused, and is never published once it is queued for deletion.
//!
//! None of them depends on metadata locks or on the failure detector, which only decide who waits.

mod change;
mod definitions;
mod garbage_collection;
mod identity;
mod index_build;
mod rollback;
mod session;

pub use change::{ChangePlan, ChangeSteps, TableChange};
pub use definitions::{
    TABLE_ID_LIMIT, check_definition_at_commit, check_not_changing, decode_table_definition, drop_table,
    truncate_table,
};
pub use identity::{ChangeClaim, RunningChange};
pub use rollback::RollbackOutcome;
pub use session::{BatchLimits, CatalogSession, RowBatches, SessionLocks};
