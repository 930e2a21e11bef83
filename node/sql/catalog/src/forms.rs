//! Forms of what instances store beside rows: definitions, programs, accounts.
//!
//! | form | what is new in it |
//! |---|---|
//! | 1 | what releases read that speak wire version 4 |
//! | 2 | a table that does not have its rows yet ([`UNFILLED_TABLES`]) |
//! | 3 | types and collations that earlier releases do not know ([`LATER_TYPES`]) |
//!
//! A row of the catalog names the lowest form that has all of what it says, unless that is the first
//! ([`crate::catalog_rows::encode_as`]). Whoever meets a newer one than it knows refuses it, and has not changed anything.
//!
//! Every instance tells up to which form it reads, and writes a newer one than the first only where all others read it
//! ([`crate::context::Host::all_read`]): so an upgrade replaces one after the other, and any of them can go back.

use node_sql_types::error::{SqlError, SqlResult};

/// What every release reads.
pub const FIRST: u8 = 1;
/// [`crate::catalog::TableState::Unfilled`].
pub const UNFILLED_TABLES: u8 = 2;
/// Geometries, multi-valued indexes, and collations that are [`node_sql_types::collation::CollationInfo::new`].
pub const LATER_TYPES: u8 = 3;
/// Up to which form this build reads.
pub const NEWEST: u8 = LATER_TYPES;

/// Refuses what this build would misread.
pub fn check(form: u8) -> SqlResult<()> {
    if form <= NEWEST {
        return Ok(());
    }
    let text = format!(
        "It is stored in form {form}, and this build of borealis-node reads forms up to {NEWEST}: run the version that \
         wrote it, or a newer one"
    );
    Err(SqlError::new(1105, text))
}
