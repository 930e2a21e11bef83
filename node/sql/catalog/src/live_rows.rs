//! Which stored data SQL can still reach: what an exported snapshot may contain.
//!
//! The store keeps the rows of a dropped table or index until they are swept, and the values of a dropped column until
//! their row is written again. The filter removes only what the catalog proves to be unreachable; any other key stays.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use node_sql_types::error::SqlResult;

use crate::catalog::TableDef;
use crate::catalog_rows::{Garbage, all_tables_range, decode, door_key, garbage_range};
use crate::encoding::{ROW_INDEX, retain_columns};
use crate::store::KeyRange;

/// Filters all rows of a volume in key order, in which the catalog comes first.
#[derive(Default)]
pub struct LiveRows {
    /// By id, without temporary tables.
    tables: HashMap<u32, TableDef>,
    /// Table ids, each with one index id or with `None` for the whole table.
    dropped: HashSet<(u32, Option<u32>)>,
}

impl LiveRows {
    /// The value that the export has for this key, or `None` if the key is left out.
    ///
    /// # Errors
    ///
    /// A row is damaged, or has a form that this build does not read.
    pub fn filter(&mut self, key: &[u8], value: Bytes) -> SqlResult<Option<Bytes>> {
        let &[a, b, c, d, e, ref rest @ ..] = key else { return Ok(Some(value)) };
        let id = u32::from_be_bytes([a, b, c, d]);
        if id == 0 {
            self.read_catalog(key, &value)?;
            // That row has the secret with which replicas forward writes to the source's writer.
            return Ok((*key != door_key()[..]).then_some(value));
        }
        let Some(index) = rest.first().map(|low| u32::from(u16::from_be_bytes([e, *low]))) else {
            return Ok(Some(value));
        };
        match self.tables.get(&id) {
            Some(table) if index == ROW_INDEX => retain_columns(table, &value).map(Some),
            Some(table) if table.indexes.iter().any(|one| one.id == index) => Ok(Some(value)),
            _ if self.dropped.contains(&(id, None)) || self.dropped.contains(&(id, Some(index))) => Ok(None),
            _ => Ok(Some(value)),
        }
    }

    fn read_catalog(&mut self, key: &[u8], value: &[u8]) -> SqlResult<()> {
        if contains(&all_tables_range(), key) {
            let table: TableDef = decode(value)?;
            if table.temporary.is_some() {
                // Its session does not exist in a cluster that begins from the export.
                self.dropped.insert((table.id, None));
            } else {
                self.tables.insert(table.id, table);
            }
        } else if contains(&garbage_range(), key) {
            let Garbage { table, index } = decode(value)?;
            self.dropped.insert((table, index));
        }
        Ok(())
    }
}

fn contains(range: &KeyRange, key: &[u8]) -> bool {
    range.start[..] <= *key && range.end.as_ref().is_none_or(|end| *key < end[..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog_rows::{encode, garbage_key};
    use crate::encoding::index_prefix;

    #[test]
    fn keys_that_wait_to_be_swept_are_left_out_and_unknown_ones_stay() {
        let mut live = LiveRows::default();
        for (table, index) in [(7, None), (8, Some(3))] {
            let row = encode(1, &Garbage { table, index }).expect("it encodes");
            assert!(live.filter(&garbage_key(table, index), row).expect("it decodes").is_some());
        }
        let mut stays = |key: &[u8]| live.filter(key, Bytes::new()).expect("it is not read").is_some();
        assert!(!stays(&door_key()));
        for (table, index, expected) in
            [(7, 1, false), (7, 2, false), (8, 2, true), (8, 3, false), (u32::MAX - 1, 1, true)]
        {
            assert_eq!(stays(&index_prefix(table, index)), expected, "{table} {index}");
        }
    }
}
