//! Lets a read replica, which cannot sequence, wait for a writer that does.

use std::sync::atomic::Ordering;
use std::time::Duration;

use node_locks::runtime;
use node_sql_types::error::SqlResult;
use node_store_api::row_store::{ReadMode, StoreError};

use crate::{BinaryLog, Head};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a read replica waits for the writer, which sequences several times per second.
const SEQUENCING_TIMEOUT: Duration = Duration::from_secs(10);

impl BinaryLog {
    /// Waits until a writer has given a position to every transaction that this instance has applied.
    pub fn wait_for_sequencing(&self) -> SqlResult<()> {
        let began = runtime::now();
        loop {
            let (entries, is_complete) = self.transaction(|txn| {
                let head = Head::read_open(txn, self.settings.source)?;
                head.map_or(Ok((Vec::new(), true)), |head| head.read_outbox(txn))
            })?;
            // The entries leave the outbox in this order.
            let Some(last) = entries.last() else { return Ok(()) };
            while self.transaction(|txn| Ok(txn.get(&last.key, ReadMode::Snapshot)?))?.is_some() {
                if self.killed.load(Ordering::Relaxed) {
                    return Err(StoreError::Killed.into());
                }
                if runtime::elapsed(began) >= SEQUENCING_TIMEOUT {
                    let reason = "no writer has added the latest commits to the binary log".to_owned();
                    return Err(StoreError::Unavailable { reason }.into());
                }
                runtime::park_timeout(POLL_INTERVAL);
            }
            if is_complete {
                return Ok(());
            }
        }
    }
}
