//! Purges old files. Readers hold nothing back.

use node_sql_types::error::SqlResult;
use node_store_api::log_rows::{Index, corrupt_row};
use node_store_api::outbox::Page;
use node_store_api::row_store::ReadMode;

use super::{BinaryLog, Head};

/// A step ends after this many deletions, so that nearly full disks still accept it.
const STEP_KEYS_MAX: usize = 500;

/// Which closed files to purge.
#[derive(Clone, Copy, Debug)]
pub enum PurgeLimit {
    BeforeFile(u32),
    /// Those that were closed before this Unix time.
    ClosedBefore(i64),
    /// The oldest ones, while the log is larger than this.
    Bytes(u64),
}

impl BinaryLog {
    /// Hides files from readers. [`Self::delete_purged_rows`] frees their space.
    pub fn purge(&self, limit: PurgeLimit) -> SqlResult<()> {
        self.transaction(|txn| {
            let Some(mut head) = Head::read_open(txn, self.settings.source)? else { return Ok(()) };
            let first = head.first_file;
            while let Some(file) = head.file(txn, head.first_file)?
                && file.closed.is_some_and(|closed| match limit {
                    PurgeLimit::BeforeFile(number) => file.number < number,
                    PurgeLimit::ClosedBefore(time) => i64::from(closed) < time,
                    PurgeLimit::Bytes(bytes) => head.bytes() > bytes,
                })
            {
                head.first_file += 1;
                head.closed_bytes -= file.size();
            }
            if head.first_file == first {
                return Ok(());
            }
            head.lock(txn)?;
            head.write(txn)
        })
    }

    /// Deletes some rows of purged files, and returns whether none are left.
    pub fn delete_purged_rows(&self) -> SqlResult<bool> {
        self.transaction(|txn| {
            let mut head = Head::read(txn)?;
            if head.first_stored_file == head.first_file {
                return Ok(true);
            }
            let purged = |index: Index| index.range(&[head.first_stored_file.into()], head.first_file.into());
            let files = txn.scan(&purged(Index::ClosedFiles), false, STEP_KEYS_MAX, ReadMode::Snapshot)?;
            let mut keys: Vec<_> = files.into_iter().map(|(key, _)| key).collect();
            for (key, page) in
                txn.scan(&purged(Index::Pages), false, STEP_KEYS_MAX / 4, ReadMode::Snapshot)?
            {
                if keys.len() < STEP_KEYS_MAX {
                    keys.extend(
                        Page::decode(page)
                            .map_err(corrupt_row)?
                            .records
                            .iter()
                            .flat_map(|it| it.chunk_keys()),
                    );
                    keys.push(key);
                }
            }
            if keys.is_empty() {
                head.lock(txn)?;
                head.first_stored_file = head.first_file;
                return head.write(txn).map(|()| true);
            }
            // These rows never change again, so their deletion need not hold up sequencing.
            keys.into_iter().try_for_each(|key| txn.delete(key))?;
            Ok(false)
        })
    }
}
