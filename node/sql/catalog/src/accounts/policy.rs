//! Per-account resource limits, password expiry and failed-login locking.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use node_error_codes::ER_USER_LIMIT_REACHED;
use node_locks::Mutex;
use node_sql_types::accounts::AccountName;
use node_sql_types::error::{SqlError, SqlResult};
use serde::{Deserialize, Serialize};

const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// The `WITH MAX_…`, `PASSWORD EXPIRE` and `FAILED_LOGIN_ATTEMPTS` options of CREATE USER. A limit of 0 means
/// unlimited.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountPolicy {
    /// MAX_QUERIES_PER_HOUR.
    pub questions: u32,
    /// MAX_UPDATES_PER_HOUR: statements that modify rows or the schema.
    pub updates: u32,
    /// MAX_CONNECTIONS_PER_HOUR.
    pub connections: u32,
    /// MAX_USER_CONNECTIONS: the limit on simultaneous connections.
    pub user_connections: u32,
    /// Password lifetime in days. 0 means it never expires; `None` uses the server default.
    pub password_days: Option<u32>,
    /// Number of consecutive failed logins that locks the account.
    pub failed_logins: u32,
    /// Days for which failed logins lock the account; `None` locks it until it is explicitly unlocked.
    pub lock_days: Option<u32>,
}

impl AccountPolicy {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
    /// Returns the ` WITH MAX_QUERIES_PER_HOUR 100 …` clause, or an empty string if no limit is set.
    pub fn resource_limits_sql(&self) -> String {
        let shown =
            |(name, limit): (&str, u32)| if limit == 0 { String::new() } else { format!(" {name} {limit}") };
        let all: String = [
            ("MAX_QUERIES_PER_HOUR", self.questions),
            ("MAX_UPDATES_PER_HOUR", self.updates),
            ("MAX_CONNECTIONS_PER_HOUR", self.connections),
            ("MAX_USER_CONNECTIONS", self.user_connections),
        ]
        .map(shown)
        .concat();
        if all.is_empty() { all } else { format!(" WITH{all}") }
    }
    /// Returns the ` FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME 2` clause, or an empty string if locking is
    /// off.
    pub fn failed_login_sql(&self) -> String {
        let days = self.lock_days.map_or("UNBOUNDED".to_owned(), |days| days.to_string());
        match self.failed_logins {
            0 => String::new(),
            max_attempts => format!(" FAILED_LOGIN_ATTEMPTS {max_attempts} PASSWORD_LOCK_TIME {days}"),
        }
    }
}

/// Resource usage and failed-login counters of one account.
#[derive(Default)]
struct AccountUsage {
    hour_start: Option<Instant>,
    questions: u32,
    updates: u32,
    connections: u32,
    open_connections: u32,
    failures: u32,
    last_failure: Option<Instant>,
}

/// Resource usage of all accounts on this instance.
#[derive(Default)]
pub struct AccountUsageTracker(Mutex<HashMap<AccountName, AccountUsage>>);

fn limit_exceeded_error(account: &AccountName, resource: &str, limit: u32) -> SqlError {
    let text =
        format!("User '{}' has exceeded the '{resource}' resource (current value: {limit})", account.user);
    SqlError::new(ER_USER_LIMIT_REACHED, text)
}

impl AccountUsageTracker {
    fn with_usage<T>(&self, account: &AccountName, change: impl FnOnce(&mut AccountUsage) -> T) -> T {
        let mut all = self.0.lock();
        let used = all.entry(account.clone()).or_default();
        if used.hour_start.is_none_or(|start| start.elapsed() >= HOUR) {
            (used.hour_start, used.questions, used.updates, used.connections) =
                (Some(Instant::now()), 0, 0, 0);
        }
        change(used)
    }
    /// Counts a new connection, which must be released with [`AccountUsageTracker::close_connection`].
    ///
    /// # Errors
    ///
    /// Error 1226 if a connection limit is exceeded.
    pub fn open_connection(&self, account: &AccountName, rules: &AccountPolicy) -> SqlResult<()> {
        self.with_usage(account, |used| {
            for (resource, limit, now) in [
                ("max_user_connections", rules.user_connections, used.open_connections),
                ("max_connections_per_hour", rules.connections, used.connections),
            ] {
                if limit > 0 && now >= limit {
                    return Err(limit_exceeded_error(account, resource, limit));
                }
            }
            used.open_connections += 1;
            used.connections += 1;
            (used.failures, used.last_failure) = (0, None);
            Ok(())
        })
    }
    pub fn close_connection(&self, account: &AccountName) {
        self.with_usage(account, |used| used.open_connections = used.open_connections.saturating_sub(1));
    }
    /// Counts a statement against the account's hourly limits; fails with error 1226 if one is exceeded.
    pub fn count_statement(
        &self,
        account: &AccountName,
        rules: &AccountPolicy,
        changes: bool,
    ) -> SqlResult<()> {
        self.with_usage(account, |used| {
            if rules.questions > 0 && used.questions >= rules.questions {
                return Err(limit_exceeded_error(account, "max_questions", rules.questions));
            }
            if changes && rules.updates > 0 && used.updates >= rules.updates {
                return Err(limit_exceeded_error(account, "max_updates", rules.updates));
            }
            used.questions += 1;
            used.updates += u32::from(changes);
            Ok(())
        })
    }
    pub fn record_failed_login(&self, account: &AccountName) {
        self.with_usage(account, |used| {
            used.failures += 1;
            used.last_failure = Some(Instant::now());
        });
    }
    /// Returns the error message if the account is temporarily locked after failed logins.
    pub fn login_lockout_message(&self, account: &AccountName, rules: &AccountPolicy) -> Option<String> {
        if rules.failed_logins == 0 {
            return None;
        }
        self.with_usage(account, |used| {
            let since = used.last_failure?.elapsed();
            let left = rules.lock_days.map(|days| (DAY * days).saturating_sub(since));
            if used.failures < rules.failed_logins || left.is_some_and(|left| left.is_zero()) {
                return None;
            }
            let days = |days: Option<u64>| days.map_or("unlimited".to_owned(), |days| days.to_string());
            let remaining = left.map(|left| left.as_secs().div_ceil(DAY.as_secs()));
            Some(format!(
                "Account is blocked for {} day(s) ({} day(s) remaining) due to {} consecutive failed logins.",
                days(rules.lock_days.map(u64::from)),
                days(remaining),
                used.failures
            ))
        })
    }
    /// Resets all counters except open connections. Used by FLUSH USER_RESOURCES and when an account is
    /// altered.
    pub fn reset(&self) {
        for used in self.0.lock().values_mut() {
            *used = AccountUsage { open_connections: used.open_connections, ..AccountUsage::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_limits_are_enforced() {
        let (usage, account) = (AccountUsageTracker::default(), AccountName::new("bob", "%"));
        let rules =
            AccountPolicy { user_connections: 1, questions: 2, updates: 1, ..AccountPolicy::default() };
        let code = |result: SqlResult<()>| result.map_err(|error| error.code);
        assert_eq!(code(usage.open_connection(&account, &rules)), Ok(()));
        assert_eq!(code(usage.open_connection(&account, &rules)), Err(1226));
        usage.close_connection(&account);
        assert_eq!(code(usage.open_connection(&account, &rules)), Ok(()));
        assert_eq!(
            [true, true, false, false].map(|changes| code(usage.count_statement(&account, &rules, changes))),
            [Ok(()), Err(1226), Ok(()), Err(1226)]
        );
        usage.reset();
        assert_eq!(
            (
                code(usage.count_statement(&account, &rules, true)),
                code(usage.open_connection(&account, &rules))
            ),
            (Ok(()), Err(1226))
        );
    }

    #[test]
    fn repeated_failed_logins_lock_the_account() {
        let (usage, account) = (AccountUsageTracker::default(), AccountName::new("bob", "%"));
        let rules = AccountPolicy { failed_logins: 2, lock_days: Some(3), ..AccountPolicy::default() };
        usage.record_failed_login(&account);
        assert_eq!(usage.login_lockout_message(&account, &rules), None);
        usage.record_failed_login(&account);
        let why = "Account is blocked for 3 day(s) (3 day(s) remaining) due to 2 consecutive failed logins.";
        assert_eq!(usage.login_lockout_message(&account, &rules).as_deref(), Some(why));
        assert_eq!(usage.login_lockout_message(&account, &AccountPolicy::default()), None);
    }
}
