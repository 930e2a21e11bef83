//! The latest row lock deadlock, for SHOW ENGINE INNODB STATUS.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use node_locks::Mutex;
use node_store_api::row_store::{DeadlockRecorder, Key, OpenTransaction, RowLock};

use crate::context::{ProcessInfo, SessionHost};

/// A deadlock whose victim ran on this instance.
#[derive(Clone, Debug)]
pub struct DeadlockReport {
    pub detected_at: SystemTime,
    /// The victim, followed by the transactions that waited for it, directly or through others. Each has only its
    /// contended locks, and its client connection if that is on this instance.
    pub transactions: Vec<(OpenTransaction, Option<ProcessInfo>)>,
}

pub struct DeadlockLog {
    host: Arc<dyn SessionHost>,
    latest: Mutex<Option<DeadlockReport>>,
}

impl fmt::Debug for DeadlockLog {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("DeadlockLog").finish_non_exhaustive()
    }
}

fn waits_for(waiter: &OpenTransaction, holder: &OpenTransaction) -> bool {
    let is_held = |key: &Key| holder.locks.iter().any(|lock| lock.granted && lock.key == *key);
    waiter.locks.iter().any(|lock| !lock.granted && is_held(&lock.key))
}

impl DeadlockLog {
    pub fn new(host: Arc<dyn SessionHost>) -> Self {
        Self { host, latest: Mutex::default() }
    }

    pub fn latest(&self) -> Option<DeadlockReport> {
        self.latest.lock().clone()
    }
}

impl DeadlockRecorder for DeadlockLog {
    fn record(&self, mut open: Vec<OpenTransaction>, victim_connection: u64, refused: RowLock) {
        let Some(victim) = open.iter().position(|txn| txn.connection == victim_connection) else { return };
        open[victim].locks.push(refused);
        let requests = open.iter().flat_map(|txn| &txn.locks).filter(|lock| !lock.granted);
        let contended: HashSet<Key> = requests.map(|lock| lock.key.clone()).collect();
        open.iter_mut().for_each(|txn| txn.locks.retain(|lock| contended.contains(&lock.key)));
        let mut members = vec![open.swap_remove(victim)];
        while let Some(next) = open.iter().position(|txn| members.iter().any(|member| waits_for(txn, member)))
        {
            members.push(open.swap_remove(next));
        }
        let processes = self.host.processes();
        let with_process = |txn: OpenTransaction| {
            let process = processes.iter().find(|process| process.id == txn.connection).cloned();
            (txn, process)
        };
        let transactions = members.into_iter().map(with_process).collect();
        *self.latest.lock() = Some(DeadlockReport { detected_at: SystemTime::now(), transactions });
    }
}
