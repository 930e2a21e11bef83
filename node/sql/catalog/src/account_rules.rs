//! What an account may use up, and how long its password lasts.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use node_locks::Mutex;
use node_sql_types::error::{SqlError, SqlResult};
use serde::{Deserialize, Serialize};

use crate::accounts::Who;

const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// `WITH MAX_…`, `PASSWORD EXPIRE` and `FAILED_LOGIN_ATTEMPTS` of CREATE USER. 0 is no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountRules {
    /// In an hour.
    pub questions: u32,
    /// Changes of rows and definitions among them.
    pub updates: u32,
    /// In an hour, however long each lasts.
    pub connections: u32,
    /// At a time.
    pub user_connections: u32,
    /// After so many days the password has to be another one; 0: never, `None`: as the server says.
    pub password_days: Option<u32>,
    /// Wrong passwords one after the other.
    pub failed_logins: u32,
    /// How long nobody is let in after them; `None`: until the account is unlocked.
    pub lock_days: Option<u32>,
}

impl AccountRules {
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }
    /// ` WITH MAX_QUERIES_PER_HOUR 100 …`, or nothing.
    pub fn shown_limits(&self) -> String {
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
    /// ` FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME 2`, or nothing.
    pub fn shown_attempts(&self) -> String {
        let days = self.lock_days.map_or("UNBOUNDED".to_owned(), |days| days.to_string());
        match self.failed_logins {
            0 => String::new(),
            most => format!(" FAILED_LOGIN_ATTEMPTS {most} PASSWORD_LOCK_TIME {days}"),
        }
    }
}

/// What an account has used.
#[derive(Default)]
struct Used {
    hour: Option<Instant>,
    questions: u32,
    updates: u32,
    connections: u32,
    open: u32,
    failures: u32,
    failed: Option<Instant>,
}

/// What all accounts have used on this instance.
#[derive(Default)]
pub struct Usage(Mutex<HashMap<Who, Used>>);

fn exceeded(who: &Who, resource: &str, limit: u32) -> SqlError {
    let text = format!("User '{}' has exceeded the '{resource}' resource (current value: {limit})", who.user);
    SqlError::new(1226, text)
}

impl Usage {
    fn of<T>(&self, who: &Who, change: impl FnOnce(&mut Used) -> T) -> T {
        let mut all = self.0.lock();
        let used = all.entry(who.clone()).or_default();
        if used.hour.is_none_or(|begun| begun.elapsed() >= HOUR) {
            (used.hour, used.questions, used.updates, used.connections) = (Some(Instant::now()), 0, 0, 0);
        }
        change(used)
    }
    /// A session begins; it ends with [`Usage::close`].
    ///
    /// # Errors
    ///
    /// 1226.
    pub fn open(&self, who: &Who, rules: &AccountRules) -> SqlResult<()> {
        self.of(who, |used| {
            for (resource, limit, now) in [
                ("max_user_connections", rules.user_connections, used.open),
                ("max_connections_per_hour", rules.connections, used.connections),
            ] {
                if limit > 0 && now >= limit {
                    return Err(exceeded(who, resource, limit));
                }
            }
            used.open += 1;
            used.connections += 1;
            (used.failures, used.failed) = (0, None);
            Ok(())
        })
    }
    pub fn close(&self, who: &Who) {
        self.of(who, |used| used.open = used.open.saturating_sub(1));
    }
    /// A statement of an account that has limits.
    pub fn count(&self, who: &Who, rules: &AccountRules, changes: bool) -> SqlResult<()> {
        self.of(who, |used| {
            if rules.questions > 0 && used.questions >= rules.questions {
                return Err(exceeded(who, "max_questions", rules.questions));
            }
            if changes && rules.updates > 0 && used.updates >= rules.updates {
                return Err(exceeded(who, "max_updates", rules.updates));
            }
            used.questions += 1;
            used.updates += u32::from(changes);
            Ok(())
        })
    }
    /// Somebody did not know the password.
    pub fn fail(&self, who: &Who) {
        self.of(who, |used| {
            used.failures += 1;
            used.failed = Some(Instant::now());
        });
    }
    /// Why nobody is let in for a while, if that is so.
    pub fn blocked(&self, who: &Who, rules: &AccountRules) -> Option<String> {
        if rules.failed_logins == 0 {
            return None;
        }
        self.of(who, |used| {
            let since = used.failed?.elapsed();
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
    /// FLUSH USER_RESOURCES, and a change of the account.
    pub fn forget(&self) {
        for used in self.0.lock().values_mut() {
            *used = Used { open: used.open, ..Used::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_uses_no_more_than_it_may() {
        let (usage, who) = (Usage::default(), Who::new("bob", "%"));
        let rules = AccountRules { user_connections: 1, questions: 2, updates: 1, ..AccountRules::default() };
        let code = |result: SqlResult<()>| result.map_err(|error| error.code);
        assert_eq!(code(usage.open(&who, &rules)), Ok(()));
        assert_eq!(code(usage.open(&who, &rules)), Err(1226));
        usage.close(&who);
        assert_eq!(code(usage.open(&who, &rules)), Ok(()));
        assert_eq!(
            [true, true, false, false].map(|changes| code(usage.count(&who, &rules, changes))),
            [Ok(()), Err(1226), Ok(()), Err(1226)]
        );
        usage.forget();
        assert_eq!(
            (code(usage.count(&who, &rules, true)), code(usage.open(&who, &rules))),
            (Ok(()), Err(1226))
        );
    }

    #[test]
    fn wrong_passwords_close_an_account() {
        let (usage, who) = (Usage::default(), Who::new("bob", "%"));
        let rules = AccountRules { failed_logins: 2, lock_days: Some(3), ..AccountRules::default() };
        usage.fail(&who);
        assert_eq!(usage.blocked(&who, &rules), None);
        usage.fail(&who);
        let why = "Account is blocked for 3 day(s) (3 day(s) remaining) due to 2 consecutive failed logins.";
        assert_eq!(usage.blocked(&who, &rules).as_deref(), Some(why));
        assert_eq!(usage.blocked(&who, &AccountRules::default()), None);
    }
}
