//! What a range of rows was at one vector, as rows or as a digest: so that storage nodes compare what they
//! hold although each has applied another amount.

use node_core::ids::{Height, Key, Vector};
use node_core::purge::Stage;
use node_core::wire::RowVersions;
use xxhash_rust::xxh3::Xxh3Default;

use super::{RowStore, RowsError, encode, row_bytes};

/// Two halves of 128 bits.
pub(crate) type Digest = (u64, u64);

/// Equal rows have equal ones.
pub(crate) fn digest(rows: &[RowVersions]) -> Digest {
    let mut hasher = Xxh3Default::new();
    for row in rows {
        hasher.update(&encode(row));
    }
    let digest = hasher.digest128();
    ((digest >> 64) as u64, digest as u64)
}

impl RowStore {
    /// The rows from `start` to `end` with their versions at a vector; if they are more than `bytes_max`, no more than
    /// that of them. `None`: not everything up to the vector is here yet, or versions of then have been removed.
    /// `live`: without tombstones; a node that purges can tell nothing else.
    pub(crate) fn range_at(
        &self,
        start: &Key,
        end: Option<&Key>,
        at: &Vector,
        bytes_max: usize,
        live: bool,
    ) -> Result<Option<Vec<RowVersions>>, RowsError> {
        // In whole: what lies in memory of such a range is little, or the answer is cut below.
        let mut scan = self.scan((start, end), false, usize::MAX)?;
        let (stage, complete) = (self.stage(), at.covers(&scan.complete_from));
        if !scan.at.covers(at) || stage == Stage::Active && !live || stage != Stage::Inactive && !complete {
            return Ok(None);
        }
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some(next) = scan.next_row()? {
            let mut row = scan.versions(next, at)?;
            let seen = row.versions.iter().position(|version| at.sees(version.ver.txn));
            let Some(seen) = seen else {
                let oldest = row.versions.last().map_or(Height(0), |version| version.ver.height);
                if oldest > Height(1) && stage == Stage::Inactive {
                    return Ok(None);
                }
                continue; // it did not exist then
            };
            if live && row.versions[seen].value.is_none() {
                continue;
            }
            row.versions = vec![row.versions.swap_remove(seen)];
            bytes += row_bytes(&row);
            rows.push(row);
            if bytes > bytes_max {
                break;
            }
        }
        Ok(Some(rows))
    }
}
