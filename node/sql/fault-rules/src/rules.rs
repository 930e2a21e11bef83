//! The rules that are in force, with their matches so far.

use std::time::Duration;

use node_error_codes::ER_UNKNOWN_ERROR;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::{FaultAction, FaultRule};
use serde::{Deserialize, Serialize};

use super::unix_time;

const RULES_MAX: usize = 100;

/// Returns the text that LIKE matches, given a statement's digest text.
pub fn normalized_statement(digest: &str) -> String {
    digest
        .replace("` . `", ".")
        .replace('`', "")
        .replace(" ,", ",")
        .replace("( ", "(")
        .replace(" )", ")")
        .trim()
        .to_owned()
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredRule {
    pub id: u64,
    pub rule: FaultRule,
    /// The process and the connection that created the rule, which it never matches.
    pub creator: (u64, u64),
    /// Unix time.
    pub expires_at: Duration,
    /// The matches so far, including the skipped ones.
    pub matches: u64,
}

impl StoredRule {
    pub fn hits(&self) -> u64 {
        self.matches.saturating_sub(self.rule.skip)
    }
    pub fn has_expired(&self) -> bool {
        unix_time() >= self.expires_at
    }
    pub fn is_active(&self) -> bool {
        self.hits() < self.rule.times && !self.has_expired()
    }
}

/// The catalog row that holds all rules, in the order of their creation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FaultRuleSet {
    /// `@@server_uuid`. A clone or a restored cluster has another one, and ignores the row.
    pub volume: String,
    pub rules: Vec<StoredRule>,
    /// Whether a client has queried a table on a stale reader. It is stored so that it outlives that instance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_stale_read: bool,
}

impl FaultRuleSet {
    pub fn add(&mut self, rule: FaultRule, creator: (u64, u64)) -> SqlResult<()> {
        if self.rules.len() >= RULES_MAX {
            // A statement may still hang on a rule that has had all its hits.
            let unused = self.rules.iter().position(|old| {
                old.has_expired() || !old.is_active() && old.rule.action != FaultAction::Hang
            });
            let text = format!("There are already {RULES_MAX} fault rules. Run ALTER SYSTEM END SIMULATION");
            self.rules.remove(unused.ok_or_else(|| SqlError::new(ER_UNKNOWN_ERROR, text))?);
        }
        let (id, expires_at) = (node_locks::runtime::random_u64(), unix_time() + rule.lifetime);
        self.rules.push(StoredRule { id, rule, creator, expires_at, matches: 0 });
        Ok(())
    }

    /// Counts a match of a rule, and returns whether the rule fires.
    pub fn count_match(&mut self, id: u64) -> bool {
        self.rules.iter_mut().find(|rule| rule.id == id && rule.is_active()).is_some_and(|rule| {
            rule.matches += 1;
            rule.hits() > 0
        })
    }
}
