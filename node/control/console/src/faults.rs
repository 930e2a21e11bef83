//! Collects the fault rules and each user's errors, for `GET /v1/faults`.

use serde::Serialize;

use crate::cluster_view::ClusterView;
use crate::instance_queries::{InstanceQueries, InstanceSession, SqlRow};
use crate::sessions::ConsoleLogin;

const RULES_SQL: &str = "SELECT RULE, HITS, STATE FROM information_schema.BOREALIS_FAULTS";
const USERS_SQL: &str = "SELECT USER, @@aurora_server_id, ERROR_CODES, RECOVERY_MILLISECONDS FROM information_schema.BOREALIS_USER_ERRORS";

#[derive(Default, Serialize)]
pub(crate) struct FaultReport {
    rules: Vec<RuleEntry>,
    users: Vec<UserEntry>,
    /// The instances that could not be read.
    unavailable: Vec<String>,
}

#[derive(Clone, Serialize)]
struct RuleEntry {
    rule: String,
    hits: u64,
    state: String,
}

#[derive(Clone, Serialize)]
struct UserEntry {
    user: String,
    instance: String,
    errors: String,
    recovery_ms: Option<f64>,
}

#[derive(Default)]
pub(crate) struct FaultMonitor(InstanceQueries<(Vec<RuleEntry>, Vec<UserEntry>)>);

impl FaultMonitor {
    pub(crate) async fn report(&mut self, cluster: &ClusterView, login: &ConsoleLogin) -> FaultReport {
        let mut report = FaultReport::default();
        for (name, result) in self.0.run(cluster, login, query_instance).await {
            let Some((rules, users)) = result else {
                report.unavailable.push(name.clone());
                continue;
            };
            // A replica may be held back.
            if cluster.writer.as_ref().is_none_or(|writer| writer == name) {
                report.rules.clone_from(rules);
            }
            report.users.extend_from_slice(users);
        }
        report.users.sort_by(|one, other| one.user.cmp(&other.user));
        report
    }
}

async fn query_instance(session: InstanceSession) -> Option<(Vec<RuleEntry>, Vec<UserEntry>)> {
    let rule = |row: SqlRow| {
        let [rule, hits, state] = row.try_into().ok()?;
        Some(RuleEntry { rule: rule?, hits: hits?.parse().ok()?, state: state? })
    };
    let user = |row: SqlRow| {
        let [user, instance, errors, recovery] = row.try_into().ok()?;
        Some(UserEntry {
            user: user?,
            instance: instance?,
            errors: errors?,
            recovery_ms: recovery.and_then(|text| text.parse().ok()),
        })
    };
    let rules = session.query(RULES_SQL).await?.into_iter().map(rule).collect::<Option<_>>()?;
    Some((rules, session.query(USERS_SQL).await?.into_iter().map(user).collect::<Option<_>>()?))
}
