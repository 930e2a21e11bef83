//! Data API transactions that stay open between calls.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::{SignedDuration, Timestamp};
use mysql::Conn;

use crate::error::ApiError;
use crate::random;

/// A transaction is rolled back after this long without a call.
const IDLE_TIMEOUT: SignedDuration = SignedDuration::from_mins(3);
const MAX_LIFETIME: SignedDuration = SignedDuration::from_hours(24);
/// Length of a transaction ID, the same as on AWS.
const TRANSACTION_ID_LENGTH: usize = 184;

/// An open transaction and its connection. Dropping it rolls the transaction back.
pub(super) struct OpenTransaction<Connection = Conn> {
    pub(super) connection: Connection,
    pub(super) cluster: String,
    pub(super) database: Option<String>,
    pub(super) started_at: Timestamp,
    pub(super) last_used_at: Timestamp,
}

/// Open Data API transactions by ID. An entry is `None` while its transaction is taken out to run a
/// statement.
pub(super) struct TransactionRegistry<Connection = Conn>(
    Mutex<BTreeMap<String, Option<OpenTransaction<Connection>>>>,
);

impl<Connection> Default for TransactionRegistry<Connection> {
    fn default() -> Self {
        TransactionRegistry(Mutex::default())
    }
}

impl<Connection> TransactionRegistry<Connection> {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Option<OpenTransaction<Connection>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn register(&self, transaction: OpenTransaction<Connection>) -> String {
        let name = random::alphanumeric(TRANSACTION_ID_LENGTH);
        self.lock().insert(name.clone(), Some(transaction));
        name
    }

    /// Takes a transaction out of the registry to run one statement.
    pub(super) fn check_out(
        &self,
        name: &str,
        cluster: &str,
        database: Option<&str>,
    ) -> Result<OpenTransaction<Connection>, ApiError> {
        let mut all = self.lock();
        let missing =
            || ApiError::new("TransactionNotFoundException", format!("Transaction {name} is not found"));
        let entry = all.get_mut(name).ok_or_else(missing)?;
        let Some(transaction) = entry else {
            return Err(ApiError::new("DatabaseErrorException", "Transaction is still running a query"));
        };
        if transaction.cluster != cluster {
            return Err(missing());
        }
        if database.is_some_and(|name| transaction.database.as_deref() != Some(name)) {
            let text = "Database name is not the same as the one of the transaction";
            return Err(ApiError::new("BadRequestException", text));
        }
        Ok(entry.take().expect("the entry was checked above"))
    }

    pub(super) fn check_in(&self, name: String, transaction: OpenTransaction<Connection>) {
        self.lock().insert(name, Some(transaction));
    }

    pub(super) fn remove(&self, name: &str) {
        self.lock().remove(name);
    }

    pub(super) fn expire(&self, now: Timestamp) {
        let is_live = |transaction: &OpenTransaction<Connection>| {
            now < transaction.last_used_at + IDLE_TIMEOUT && now < transaction.started_at + MAX_LIFETIME
        };
        let mut expired = Vec::new();
        self.lock().retain(|_, entry| {
            let timed_out = entry.take_if(|transaction| !is_live(transaction));
            let is_live = timed_out.is_none();
            expired.extend(timed_out);
            is_live
        });
        // Closing connections involves network I/O, so do it outside the lock.
        drop(expired);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transaction(began: Timestamp, used: Timestamp) -> OpenTransaction<()> {
        OpenTransaction {
            connection: (),
            cluster: "shop".to_owned(),
            database: Some("app".to_owned()),
            started_at: began,
            last_used_at: used,
        }
    }

    #[test]
    fn idle_transactions_expire() {
        let (all, now) = (TransactionRegistry::default(), Timestamp::now());
        let (idle, old) = (
            all.register(transaction(now, now - IDLE_TIMEOUT)),
            all.register(transaction(now - MAX_LIFETIME, now)),
        );
        let (used, runs) = (
            all.register(transaction(now - IDLE_TIMEOUT, now)),
            all.register(transaction(now, now - IDLE_TIMEOUT)),
        );
        let taken = all.check_out(&runs, "shop", None).map(drop);
        assert_eq!(taken, Ok(()));
        all.expire(now);
        let state =
            |name: &str| all.check_out(name, "shop", Some("app")).map(drop).map_err(|fault| fault.code);
        assert_eq!(state(&idle), Err("TransactionNotFoundException"));
        assert_eq!(state(&old), Err("TransactionNotFoundException"));
        assert_eq!(state(&runs), Err("DatabaseErrorException"), "a statement is under way");
        assert_eq!(state(&used), Ok(()));
    }

    #[test]
    fn transaction_is_bound_to_its_cluster_and_database() {
        let (all, now) = (TransactionRegistry::default(), Timestamp::now());
        let name = all.register(transaction(now, now));
        let code = |cluster, database| {
            all.check_out(&name, cluster, Some(database)).map(drop).map_err(|fault| fault.code)
        };
        assert_eq!(code("other", "app"), Err("TransactionNotFoundException"));
        assert_eq!(code("shop", "test"), Err("BadRequestException"));
        assert_eq!(code("shop", "app"), Ok(()));
    }
}
