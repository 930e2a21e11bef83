//! What compactions of the store leave out: purged tombstones, and records of transactions that are no longer retained.
//!
//! Invariant: the filters only use what the store has noted durably.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use fjall::compaction::filter::{
    CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict,
};
use node_core::ids::{TxnId, Vector};
use node_core::purge::{Stage, is_purgeable};
use node_core::wire::RowVersion;
use node_locks::RwLock;

use super::{HEAD_BYTES_MAX, decode};

/// A key that is never purged.
///
/// When fjall opens a store, it replays every change in its journal that is newer than the newest entry of the sorted
/// tables. If purging removed all newer entries, rows that were copied through the journal would come back. So this key is
/// written after the last copied row, as a tombstone unless it has a version.
pub(super) const ANCHOR: &[u8] = &[0];

/// Shared by the readers, the writer and the compactions of one open store.
#[derive(Default)]
pub(super) struct Purged {
    pub(super) stage: RwLock<Stage>,
    /// Tombstones that this vector sees may be removed.
    pub(super) tombstones: RwLock<Vector>,
    /// So may the records of the transactions that this vector sees.
    pub(super) records: RwLock<Vector>,
    /// The store is being closed: compactions end with an error.
    pub(super) cancelled: AtomicBool,
}

/// Whether an entry of the keyspace `latest` may be removed. One that cannot be decoded stays for scrubbing to find.
pub(super) fn is_garbage(key: &[u8], value: &[u8], horizon: &Vector) -> bool {
    // A tombstone is short, and its last byte says that no value follows.
    value.len() <= HEAD_BYTES_MAX
        && value.last() == Some(&0)
        && key != ANCHOR
        && decode::<RowVersion>("row", value).is_ok_and(|version| is_purgeable(&version, horizon))
}

#[derive(Clone, Copy)]
enum Content {
    Rows,
    Records,
}

struct Filters(Content, AssertUnwindSafe<Arc<Purged>>);

/// The filters of the keyspace with this name.
pub(super) fn for_keyspace(name: &str, purged: &Arc<Purged>) -> Option<Arc<dyn Factory>> {
    let content = match name {
        "latest" => Content::Rows,
        "txns" => Content::Records,
        _ => return None,
    };
    Some(Arc::new(Filters(content, AssertUnwindSafe(purged.clone()))))
}

impl Factory for Filters {
    fn name(&self) -> &'static str {
        "purge"
    }
    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let (content, purged) = (self.0, self.1.0.clone());
        let horizon = match content {
            Content::Rows => purged.tombstones.read().clone(),
            Content::Records => purged.records.read().clone(),
        };
        Box::new(Filter { content, horizon, purged })
    }
}

struct Filter {
    content: Content,
    horizon: Vector,
    purged: Arc<Purged>,
}

impl CompactionFilter for Filter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        if self.purged.cancelled.load(Ordering::Relaxed) {
            return Err(std::io::Error::other("the row store is being closed").into());
        }
        let value = item.value()?;
        Ok(match self.content {
            // The store's own tombstone takes its place until the last level, since older versions may lie below.
            Content::Rows if is_garbage(item.key(), &value, &self.horizon) => Verdict::Remove,
            Content::Rows => Verdict::Keep,
            Content::Records => {
                match decode::<TxnId>("transaction", &value[..value.len().min(HEAD_BYTES_MAX)]) {
                    Ok(txn) if self.horizon.sees(txn) => Verdict::Destroy,
                    Ok(_) | Err(_) => Verdict::Keep,
                }
            }
        })
    }
}
