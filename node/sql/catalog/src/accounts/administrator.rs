//! The administrator account defined by the cluster configuration. Its password can change while the instance
//! runs.

use std::sync::Arc;

use node_locks::RwLock;

use crate::accounts::Account;

/// The currently configured administrator account.
pub struct Administrator(RwLock<Arc<Account>>);

impl Administrator {
    pub fn new(account: Account) -> Self {
        Self(RwLock::new(Arc::new(account)))
    }
    pub fn current(&self) -> Arc<Account> {
        self.0.read().clone()
    }
    /// Returns whether `previous` is still the configured administrator account.
    pub fn is_current(&self, previous: &Arc<Account>) -> bool {
        Arc::ptr_eq(&self.0.read(), previous)
    }
    /// Replaces the account, but keeps the authentication plugin with which the instance started.
    pub fn set(&self, account: Account) {
        let mut current = self.0.write();
        let credential = account.credential.for_plugin(current.credential.plugin());
        *current = Arc::new(Account { credential, ..account });
    }
}
