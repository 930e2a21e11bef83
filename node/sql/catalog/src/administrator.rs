//! The administrator, whom the cluster's configuration names. It may give another password while the instance runs.

use std::sync::Arc;

use node_locks::RwLock;

use crate::accounts::Account;

/// The account as the configuration has it now.
pub struct Administrator(RwLock<Arc<Account>>);

impl Administrator {
    pub fn new(account: Account) -> Self {
        Self(RwLock::new(Arc::new(account)))
    }
    pub fn now(&self) -> Arc<Account> {
        self.0.read().clone()
    }
    /// Whether it is as it was then.
    pub fn is_still(&self, then: &Arc<Account>) -> bool {
        Arc::ptr_eq(&self.0.read(), then)
    }
    pub fn set(&self, account: Account) {
        *self.0.write() = Arc::new(account);
    }
}
