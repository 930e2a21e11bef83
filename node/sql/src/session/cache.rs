//! Plans of recent texts: a text that comes again is neither parsed nor translated.

use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;

use node_locks::Mutex;
use node_sql_catalog::accounts::Who;
use node_sql_catalog::context::SessionState;
use node_sql_catalog::performance::Digest;
use node_sql_catalog::plan::Translated;
use node_sql_catalog::status::Counter;
use node_sql_types::types::Value;

/// Texts kept by a session, and the longest worth keeping: a long one holds values and never comes again.
const TEXTS: usize = 64;
const TEXT_BYTES_MAX: usize = 4096;

pub(super) struct Plan {
    pub(super) translated: Translated,
    pub(super) made_for: MadeFor,
    /// What it is counted as.
    pub(super) counter: Option<Counter>,
    /// Where statements are measured.
    pub(super) digest: Option<Arc<Digest>>,
    /// The last plan for parameters of certain types, where these matter.
    pub(super) typed: Mutex<Option<(Vec<Kind>, Arc<Translated>)>>,
}

/// What a parameter's value says of types: the kind of number that it is, or NULL. All others are texts.
pub(super) type Kind = Option<Discriminant<Value>>;

pub(super) fn kind(value: &Value) -> Kind {
    (!matches!(value, Value::Text(_) | Value::Bytes(_))).then(|| discriminant(value))
}

/// What a plan holds for.
pub(super) struct MadeFor {
    /// The catalog's version.
    catalog: u64,
    /// The account and the roles whose privileges were checked.
    account: Who,
    roles: Vec<Who>,
    database: Option<String>,
    sql_mode: String,
    /// See [`Variables::planned_with`].
    ///
    /// [`Variables::planned_with`]: node_sql_catalog::variables::Variables::planned_with
    variables: u64,
}

impl MadeFor {
    pub(super) fn new(catalog: u64, session: &SessionState) -> Self {
        let (database, sql_mode) = (session.database.clone(), session.variables.sql_mode().to_owned());
        let (account, roles) = (session.account.clone(), session.roles.clone());
        Self { catalog, account, roles, database, sql_mode, variables: session.variables.planned_with() }
    }
    fn is(&self, catalog: u64, session: &SessionState) -> bool {
        self.catalog == catalog
            && self.account == session.account
            && self.roles == session.roles
            && self.database == session.database
            && self.sql_mode == session.variables.sql_mode()
            && self.variables == session.variables.planned_with()
    }
}

/// Plans by text.
#[derive(Default)]
pub(super) struct Plans {
    by_text: HashMap<String, Arc<Plan>>,
}

impl Plans {
    pub(super) fn get(&self, sql: &str, catalog: u64, session: &SessionState) -> Option<Arc<Plan>> {
        if sql.len() > TEXT_BYTES_MAX {
            // Hashing a dump's statements takes longer than looking at their length.
            return None;
        }
        self.by_text.get(sql).filter(|plan| plan.made_for.is(catalog, session)).cloned()
    }
    pub(super) fn put(&mut self, sql: &str, plan: Arc<Plan>) {
        if sql.len() > TEXT_BYTES_MAX {
            return;
        }
        if self.by_text.len() >= TEXTS && !self.by_text.contains_key(sql) {
            // Statements with their values in the text never come again: start over rather than keep order.
            self.by_text.clear();
        }
        self.by_text.insert(sql.to_owned(), plan);
    }
    pub(super) fn remove(&mut self, sql: &str) {
        self.by_text.remove(sql);
    }
}
