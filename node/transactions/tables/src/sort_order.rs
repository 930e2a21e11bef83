//! The versions of the collation weights in a table's indexes.
//!
//! | Version | Weights | Until the table is rebuilt |
//! |---|---|---|
//! | 0 to 2 | No longer implemented, for some collations | Reads avoid those indexes, and writes wait. |
//! | 3 | Approximate | The table's columns compare as they did, so it can be shared with an earlier release. |
//! | 4 | Unicode's | |
//!
//! Two columns of one collation can therefore disagree on which strings are equal. A comparison between them uses the
//! old weights, and a foreign key uses those of its parent table.

use node_sql_types::collation::Collation;
use node_sql_types::schema::ForeignKey;

use crate::definition::{IndexDef, TableDef, column_ordinals};

/// The current version, which is incremented whenever a collation changes how it orders characters.
pub const COLLATION_VERSION: u8 = 4;
const LEGACY_VERSION: u8 = 3;

/// Returns the oldest version of a collation's weights that this release can compute.
fn sort_order_version(collation: Collation) -> u8 {
    if collation.name() == "latin1_general_cs" { 3 } else { 2 }
}

impl TableDef {
    /// Returns whether an index is sorted as its columns compare, so that it can be used for string
    /// lookups. An earlier release may have sorted it differently.
    pub fn has_current_sort_order(&self, index: &IndexDef) -> bool {
        let collations = index.columns.iter().filter_map(|column| self.columns[*column].ty.collation());
        collations.map(sort_order_version).all(|since| self.collation_version >= since)
    }
    /// Returns whether any index is sorted by outdated collation rules. If so, reads use only the other
    /// indexes, and writes are possible only after the table has been rebuilt.
    pub fn needs_index_rebuild(&self) -> bool {
        self.collation_version < LEGACY_VERSION
            && !self.indexes.iter().all(|index| self.has_current_sort_order(index))
    }
    pub fn indexes_unicode_text(&self) -> bool {
        let mut columns = self.indexes.iter().flat_map(|index| &index.columns);
        columns.any(|column| self.columns[*column].ty.collation().is_some_and(Collation::has_unicode_weights))
    }
    pub fn has_legacy_weights(&self) -> bool {
        self.collation_version < COLLATION_VERSION && self.indexes_unicode_text()
    }
    /// Returns whether the weights decide which rows of `parent` one of this table's foreign keys refers to.
    pub fn depends_on_weights(&self, key: &ForeignKey, parent: &TableDef) -> bool {
        let has_weights =
            |at: usize| self.columns[at].ty.collation().is_some_and(Collation::has_unicode_weights);
        parent.indexes_unicode_text() && column_ordinals(self, &key.columns).into_iter().any(has_weights)
    }
    /// Selects the version for indexes that are about to be built. Earlier releases can still read a table that
    /// does not need the current one.
    pub fn select_collation_version(&mut self, allows_current: bool) {
        let is_current = allows_current && self.indexes_unicode_text();
        self.collation_version = if is_current { COLLATION_VERSION } else { LEGACY_VERSION };
        self.apply_collation_version();
    }
    /// Makes the columns compare as the indexes are sorted. Call it after changing either.
    pub fn apply_collation_version(&mut self) {
        let legacy = self.has_legacy_weights();
        for collation in self.columns.iter_mut().filter_map(|column| column.ty.collation_mut()) {
            collation.set_legacy_weights(legacy);
        }
    }
}
