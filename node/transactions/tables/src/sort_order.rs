//! The versions of the collation weights in a table's indexes.
//!
//! | Version | Weights | Until the table is rebuilt |
//! |---|---|---|
//! | 0 to 2 | No longer implemented, for some collations | Reads avoid those indexes, and writes wait. |
//! | 3 | Approximate | The table's columns compare as they did, so it can be shared with an earlier release. |
//! | 4 | MySQL's for the Unicode character sets | The same, for the other collations. |
//! | 5 | MySQL's also for the other character sets, Japanese and Chinese | |
//!
//! Two columns of one collation can therefore disagree on which strings are equal. A comparison between them uses the
//! old weights, and a foreign key uses those of its parent table.

use node_sql_types::collation::{Collation, WEIGHT_VERSIONS};
use node_sql_types::schema::ForeignKey;

use crate::definition::{IndexDef, TableDef, column_ordinals};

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
    /// Returns whether one of the columns has a collation that has got other weights in `version`.
    fn has_text_of_version(&self, mut columns: impl Iterator<Item = usize>, version: u8) -> bool {
        columns.any(|at| self.columns[at].ty.collation().is_some_and(|it| it.changes_in(version)))
    }
    fn indexes_text_of_version(&self, version: u8) -> bool {
        self.has_text_of_version(self.indexes.iter().flat_map(|index| index.columns.iter().copied()), version)
    }
    /// Returns whether the version of the weights matters to any index.
    pub fn indexes_weighted_text(&self) -> bool {
        WEIGHT_VERSIONS.into_iter().any(|version| self.indexes_text_of_version(version))
    }
    /// Returns whether an index has the weights that `version` replaces.
    fn lacks_version(&self, version: u8) -> bool {
        self.collation_version < version && self.indexes_text_of_version(version)
    }
    /// Returns the first version that needs a rebuild of the table.
    pub fn first_missing_version(&self) -> Option<u8> {
        WEIGHT_VERSIONS.into_iter().find(|version| self.lacks_version(*version))
    }
    pub fn has_legacy_weights(&self) -> bool {
        self.first_missing_version().is_some()
    }
    /// Returns the last version whose weights an index has.
    pub fn last_used_version(&self) -> u8 {
        self.last_version_up_to(self.collation_version)
    }
    fn last_version_up_to(&self, limit: u8) -> u8 {
        let is_used = |version: &u8| *version <= limit && self.indexes_text_of_version(*version);
        WEIGHT_VERSIONS.into_iter().rfind(is_used).unwrap_or(LEGACY_VERSION)
    }
    /// Returns the versions that decide which rows of `parent` one of this table's foreign keys refers to.
    pub fn deciding_versions<'t>(
        &'t self,
        key: &'t ForeignKey,
        parent: &'t TableDef,
    ) -> impl Iterator<Item = u8> + 't {
        WEIGHT_VERSIONS.into_iter().filter(move |version| {
            parent.indexes_text_of_version(*version)
                && self.has_text_of_version(column_ordinals(self, &key.columns).into_iter(), *version)
        })
    }
    /// Returns whether `parent` compares the values of one of this table's foreign keys by old weights.
    pub fn depends_on_legacy_weights(&self, key: &ForeignKey, parent: &TableDef) -> bool {
        parent.has_legacy_weights()
            && self.deciding_versions(key, parent).any(|version| parent.collation_version < version)
    }
    /// Returns whether this table and `parent` compare the values of a foreign key by different weights.
    pub fn has_mixed_weights(&self, key: &ForeignKey, parent: &TableDef) -> bool {
        let differs = |version| self.lacks_version(version) != parent.lacks_version(version);
        self.collation_version != parent.collation_version && self.deciding_versions(key, parent).any(differs)
    }
    /// Selects the version, up to `limit`, for indexes that are about to be built. Earlier releases can still read a
    /// table that does not need a later one.
    pub fn select_collation_version(&mut self, limit: u8) {
        self.collation_version = self.last_version_up_to(limit);
        self.apply_collation_version();
    }
    /// Makes the columns compare as the indexes are sorted. Call it after changing either.
    pub fn apply_collation_version(&mut self) {
        let missing = WEIGHT_VERSIONS.map(|version| self.lacks_version(version).then_some(version));
        for collation in self.columns.iter_mut().filter_map(|column| column.ty.collation_mut()) {
            let first = missing.into_iter().flatten().find(|version| collation.changes_in(*version));
            collation.set_weights_version(first.map_or(u8::MAX, |version| version - 1));
        }
    }
}
