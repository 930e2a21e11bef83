//! State that sessions hold while they run statements: locks, XA transactions, retries and forwarding.

pub mod caller_state;
pub mod deadlock_log;
pub mod forwarding;
pub mod lock_listing;
pub mod memory_reservation;
pub mod named_locks;
pub mod profiling;
pub mod retry;
pub mod tracking;
pub mod user_variable_type;
pub mod xa;
