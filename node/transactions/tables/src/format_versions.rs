//! Format versions of catalog rows: table definitions, stored programs and accounts.
//!
//! | version | adds |
//! |---|---|
//! | 1 | the format read by releases with wire version 4 |
//! | 2 | tables that are still being populated ([`UNFILLED_TABLES`]) |
//! | 3 | types and collations unknown to earlier releases ([`EXTENDED_TYPES`]) |
//! | 4 | reserved ranges of AUTO_INCREMENT values, [`CLUSTER_LOCKS`], [`TOKENIZER_OPTIONS`] and [`ARRAY_INDEX_ENTRIES`] |
//! | 5 | indexes with [`UNICODE_WEIGHTS`], fault rules, [`COMPUTED_COLUMNS`], dead ranges and the [`BINARY_LOG`] |
//! | 6 | inbound [`REPLICATION`] and blue/green deployments |
//! | 7 | the [`SOURCE_IDENTITY`] of replicated transactions in the binary log, template databases and fault rules for a database |
//! | 8 | indexes with [`CHARSET_WEIGHTS`] |
//!
//! A catalog row records the lowest version that can represent it, except that version 1 is implicit
//! ([`crate::catalog_rows::encode_with_format`]). An instance that reads an unsupported version fails without
//! changing anything.
//!
//! Every instance advertises the highest version that it can read, and writes a version that the previous release
//! lacks only if all other instances support it (`node_coordination::ClusterHost::all_instances_support_format`).
//! Instances can therefore be upgraded or downgraded one at a time.

use node_core::wire::{InstanceInfo, InstanceRole};
use node_error_codes::ER_UNKNOWN_ERROR;
use node_sql_types::error::{SqlError, SqlResult};

/// The format that every release can read.
pub const INITIAL: u8 = 1;
/// The format that every instance of a cluster reads, because older releases cannot connect to the storage nodes.
const PREVIOUS_RELEASE: u8 = 7;
/// The format version that adds tables that are still being populated
/// ([`crate::definition::TableState::Unfilled`]).
pub const UNFILLED_TABLES: u8 = 2;
/// The format version that adds spatial types, multi-valued indexes, and the collations marked
/// [`node_sql_types::collation::CollationInfo::needs_extended_format`].
pub const EXTENDED_TYPES: u8 = 3;
/// The format version that adds the rows of `node_coordination::cluster_locks`.
pub const CLUSTER_LOCKS: u8 = 4;
/// The format version that adds FULLTEXT indexes whose [`crate::fulltext::TokenizerOptions`] are not
/// the defaults.
pub const TOKENIZER_OPTIONS: u8 = 4;
/// The format version that adds the entries of multi-valued indexes ([`crate::multi_valued`]).
pub const ARRAY_INDEX_ENTRIES: u8 = 4;
/// The format version that adds indexes with Unicode's collation weights ([`crate::sort_order`]).
pub const UNICODE_WEIGHTS: u8 = 5;
/// The format version that adds [`node_sql_types::schema::ColumnDef::is_computed_on_read`].
pub const COMPUTED_COLUMNS: u8 = 5;
/// The format version that adds `node_binlog_store`.
pub const BINARY_LOG: u8 = 5;
/// The format version whose instances follow a replication source, and refuse writes during a switchover.
pub const REPLICATION: u8 = 6;
/// The format version whose binary log keeps the server ID and the GTID of a replicated transaction.
pub const SOURCE_IDENTITY: u8 = 7;
/// The format version that adds indexes with MySQL's weights for the other character sets ([`crate::sort_order`]).
pub const CHARSET_WEIGHTS: u8 = 8;
/// The highest format version that this build can read.
pub const MAX_SUPPORTED: u8 = CHARSET_WEIGHTS;

/// Fails if this build cannot read the format version.
pub fn check_supported(version: u8) -> SqlResult<()> {
    if version <= MAX_SUPPORTED {
        return Ok(());
    }
    let text = format!(
        "The catalog entry has format version {version}, but this build of borealis-node reads only versions up to {MAX_SUPPORTED}. Run the release that wrote it, or a newer one"
    );
    Err(SqlError::new(ER_UNKNOWN_ERROR, text))
}

/// Returns whether all instances can read a catalog format, or `None` if that is not known yet.
pub fn format_support(instances: &[InstanceInfo], version: u8) -> Option<bool> {
    if version <= PREVIOUS_RELEASE {
        return Some(true);
    }
    // An instance sends its format version before its first heartbeat.
    let has_reported = |info: &&InstanceInfo| {
        info.reads > 0 || info.role == InstanceRole::Writer || !info.applied.is_empty()
    };
    let oldest = instances.iter().filter(has_reported).map(|info| info.reads).min()?;
    let is_connecting = |info: &InstanceInfo| !has_reported(&info) && info.silent_ms == 0;
    (oldest < version || !instances.iter().any(is_connecting)).then_some(oldest >= version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_format_is_undecided_until_the_instances_have_reported() {
        let support = |formats: &[u8]| {
            let instances =
                formats.iter().map(|reads| InstanceInfo { reads: *reads, ..InstanceInfo::default() });
            format_support(&instances.collect::<Vec<_>>(), PREVIOUS_RELEASE + 1)
        };
        assert_eq!([support(&[]), support(&[PREVIOUS_RELEASE + 1, 0])], [None, None]);
        assert_eq!(support(&[PREVIOUS_RELEASE + 1, PREVIOUS_RELEASE]), Some(false));
        assert_eq!(support(&[PREVIOUS_RELEASE + 1; 2]), Some(true));
        assert_eq!(format_support(&[], PREVIOUS_RELEASE), Some(true));
    }
}
