//! Reads and changes the catalog row of the fault rules, in transactions apart from the session's own.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_fault_rules::rules::FaultRuleSet;
use node_sql_catalog::context::InstanceState;
use node_sql_types::error::SqlResult;
use node_store_api::row_store::{LockWait, ReadFreshness, ReadMode, RowStore, StoreTxn, TxnOptions};
use node_tables::catalog_rows::{decode, encode, fault_rules_key};

/// How long a change waits for the row, and retries conflicts with other writers.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct FaultRuleStore<'a> {
    pub(crate) store: &'a dyn RowStore,
    pub(crate) instance: &'a InstanceState,
}

impl FaultRuleStore<'_> {
    fn decode(&self, row: Option<Bytes>) -> SqlResult<FaultRuleSet> {
        self.instance.own_fault_rules(row.as_deref().map(decode).transpose()?)
    }

    /// Returns the rules that this instance has applied.
    pub(crate) fn read(&self) -> SqlResult<Arc<FaultRuleSet>> {
        let (version, cache) = (self.store.catalog_version(), &self.instance.faults.rules);
        if let Some((_, rules)) = cache.lock().as_ref().filter(|(cached, _)| *cached == version) {
            return Ok(rules.clone());
        }
        let row = self.store.begin(TxnOptions::default()).get(&fault_rules_key(), ReadMode::Snapshot)?;
        let rules = Arc::new(self.decode(row)?);
        *cache.lock() = Some((version, rules.clone()));
        Ok(rules)
    }

    pub(crate) fn update<T>(
        &self,
        change: impl Fn(&mut FaultRuleSet, &mut dyn StoreTxn) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let attempt = || -> SqlResult<T> {
            let mut txn = self.store.begin(TxnOptions {
                freshness: ReadFreshness::Global,
                lock_wait: UPDATE_TIMEOUT,
                ..TxnOptions::default()
            });
            let mut rules = self.decode(txn.lock(&fault_rules_key(), LockWait::UpTo(UPDATE_TIMEOUT))?)?;
            let result = change(&mut rules, &mut *txn)?;
            txn.put(fault_rules_key(), encode(0, &rules)?)?;
            txn.commit()?;
            Ok(result)
        };
        let began = Instant::now();
        loop {
            match attempt() {
                Err(error) if error.is_conflict() && began.elapsed() < UPDATE_TIMEOUT => {}
                result => return result,
            }
        }
    }

    /// Commits a match of a rule, and returns whether the rule fires. This precedes the fault, so that no failover
    /// and no other writer can repeat a hit.
    pub(crate) fn count_match(&self, id: u64) -> SqlResult<bool> {
        self.update(|rules, _| Ok(rules.count_match(id)))
    }
}
