//! Compaction filters that drop purged tombstones, dead ranges, and transaction records that are no longer retained.
//! They also end a compaction that would take space which is claimed for other data.
//!
//! Invariant: the filters use only horizons that are already durable in the row store.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use fjall::compaction::filter::{
    CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict,
};
use node_core::dead_ranges::DeadRanges;
use node_core::ids::{TxnId, VersionVector};
use node_core::purge::{PurgeStage, is_purgeable};
use node_core::wire::RowVersion;
use node_locks::RwLock;

use super::trees::KEYSPACE_PREFIX;
use super::{VALUE_HEADER_BYTES_MAX, decode};
use crate::disk_budget::DiskBudget;

/// A compaction measures the disk whenever it has kept this many bytes.
const MEASURE_INTERVAL_BYTES: usize = 256 << 10;

/// A key that is never purged.
///
/// On opening, fjall replays every journal entry that is newer than the newest entry of the SSTables. If
/// purging removed all newer entries, rows that were copied through the journal would reappear. This key is
/// therefore written after the last copied row, as a tombstone unless it has a version.
pub(super) const ANCHOR_KEY: &[u8] = &[0];

/// The version vectors up to which old data may be removed, shared by the readers, the writer and the
/// compactions of one open row store.
#[derive(Default)]
pub(super) struct PurgeState {
    pub(super) stage: RwLock<PurgeStage>,
    /// Tombstones covered by this version vector may be removed.
    pub(super) tombstones: RwLock<VersionVector>,
    /// The ranges whose markers `tombstones` covers. Their rows may be removed.
    pub(super) dead_ranges: RwLock<Arc<DeadRanges>>,
    /// Records of the transactions covered by this version vector may be removed.
    pub(super) records: RwLock<VersionVector>,
    /// The versions that these transactions supersede may be missing, although not all of them are applied yet.
    pub(super) unstored_history: RwLock<VersionVector>,
    /// Set while the row store is closing, to abort running compactions.
    pub(super) cancelled: AtomicBool,
}

/// Returns whether a stored row is in a dead range, or a tombstone that may be purged.
/// Any other undecodable entry is kept, so that the background integrity check finds it.
pub(super) fn is_garbage(key: &[u8], value: &[u8], horizon: &VersionVector, dead: &DeadRanges) -> bool {
    if dead.contains(key) {
        return true;
    }
    // Fast path: a tombstone is short, and its last byte says that no value follows.
    value.len() <= VALUE_HEADER_BYTES_MAX
        && value.last() == Some(&0)
        && key != ANCHOR_KEY
        && decode::<RowVersion>("row", value).is_ok_and(|version| is_purgeable(&version, horizon))
}

#[derive(Clone, Copy)]
enum PurgeableKeyspace {
    Rows,
    Records,
    History,
}

struct PurgeFilterFactory(PurgeableKeyspace, AssertUnwindSafe<(Arc<PurgeState>, Arc<DiskBudget>)>);

/// Returns the compaction filter factory for a keyspace, if it needs one.
pub(super) fn for_keyspace(
    name: &str,
    purged: &Arc<PurgeState>,
    budget: &Arc<DiskBudget>,
) -> Option<Arc<dyn Factory>> {
    let content = match name {
        "latest" => PurgeableKeyspace::Rows,
        _ if name.starts_with(KEYSPACE_PREFIX) => PurgeableKeyspace::Rows,
        "txns" => PurgeableKeyspace::Records,
        "history" => PurgeableKeyspace::History,
        _ => return None,
    };
    Some(Arc::new(PurgeFilterFactory(content, AssertUnwindSafe((purged.clone(), budget.clone())))))
}

impl Factory for PurgeFilterFactory {
    fn name(&self) -> &'static str {
        "purge"
    }
    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let (content, (purged, budget)) = (self.0, self.1.0.clone());
        let horizon = match content {
            PurgeableKeyspace::Rows => purged.tombstones.read().clone(),
            PurgeableKeyspace::Records => purged.records.read().clone(),
            PurgeableKeyspace::History => VersionVector::new(),
        };
        let dead = purged.dead_ranges.read().clone();
        Box::new(PurgeFilter { content, horizon, dead, purged, budget, kept_bytes: 0 })
    }
}

struct PurgeFilter {
    content: PurgeableKeyspace,
    horizon: VersionVector,
    dead: Arc<DeadRanges>,
    purged: Arc<PurgeState>,
    budget: Arc<DiskBudget>,
    /// The bytes kept since the disk was last measured.
    kept_bytes: usize,
}

impl CompactionFilter for PurgeFilter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        if self.purged.cancelled.load(Ordering::Relaxed) {
            return Err(std::io::Error::other("the row store is being closed").into());
        }
        let value = item.value()?;
        let verdict = match self.content {
            // `Remove` leaves an LSM tombstone until the last level, because lower levels may hold older
            // versions.
            PurgeableKeyspace::Rows if is_garbage(item.key(), &value, &self.horizon, &self.dead) => {
                Verdict::Remove
            }
            PurgeableKeyspace::Rows | PurgeableKeyspace::History => Verdict::Keep,
            PurgeableKeyspace::Records => {
                match decode::<TxnId>("transaction", &value[..value.len().min(VALUE_HEADER_BYTES_MAX)]) {
                    Ok(txn) if self.horizon.sees(txn) => Verdict::Destroy,
                    Ok(_) | Err(_) => Verdict::Keep,
                }
            }
        };
        if matches!(verdict, Verdict::Keep) {
            self.kept_bytes += item.key().len() + value.len();
        }
        if self.kept_bytes >= MEASURE_INTERVAL_BYTES {
            let headroom = self.budget.measure();
            if headroom.available < headroom.last_floor() + std::mem::take(&mut self.kept_bytes) as u64 {
                return Err(std::io::Error::new(
                    std::io::ErrorKind::StorageFull,
                    "a compaction does not fit",
                )
                .into());
            }
        }
        Ok(verdict)
    }
}
