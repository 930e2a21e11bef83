//! Queries all instances at once, over one SQL connection to each, without waiting long for a frozen one.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::cluster_view::{ClusterView, EndpointView, NodeState};
use crate::sessions::{ConsoleLogin, SqlRequest, SqlSessions};

/// How long all browsers share a result.
const RESULT_LIFETIME: Duration = Duration::from_millis(500);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) type SqlRow = Vec<Option<String>>;

pub(crate) struct InstanceSession {
    sessions: Arc<SqlSessions>,
    login: ConsoleLogin,
    endpoint: EndpointView,
}

impl InstanceSession {
    pub(crate) async fn query(&self, sql: &str) -> Option<Vec<SqlRow>> {
        let request = SqlRequest::new("monitor", &self.endpoint.name, sql, false);
        self.sessions.run_statement(request, &self.login, &self.endpoint).await?.into_rows()
    }
}

#[derive(Default)]
pub(crate) struct InstanceQueries<T> {
    sessions: Arc<SqlSessions>,
    /// The unfinished query of each instance. An instance that does not respond gets no further queries.
    running: HashMap<String, JoinHandle<Option<T>>>,
    results: Vec<(String, Option<T>)>,
    finished_at: Option<Instant>,
}

impl<T: Send + 'static> InstanceQueries<T> {
    /// Returns each instance's name, with its result if it has responded.
    pub(crate) async fn run<F: Future<Output = Option<T>> + Send + 'static>(
        &mut self,
        cluster: &ClusterView,
        login: &ConsoleLogin,
        query: fn(InstanceSession) -> F,
    ) -> &[(String, Option<T>)] {
        if self.finished_at.is_some_and(|at| at.elapsed() < RESULT_LIFETIME) {
            return &self.results;
        }
        let instances = || cluster.nodes.iter().filter(|node| node.instance);
        for node in instances().filter(|node| node.state == NodeState::Ready) {
            let Some(endpoint) = cluster.find_endpoint(&node.name).cloned() else {
                continue;
            };
            let session = InstanceSession { sessions: self.sessions.clone(), login: login.clone(), endpoint };
            self.running.entry(node.name.clone()).or_insert_with(|| tokio::spawn(query(session)));
        }
        let (deadline, mut results) = (Instant::now() + RESPONSE_TIMEOUT, Vec::new());
        for node in instances() {
            results.push((node.name.clone(), self.finish(&node.name, deadline).await));
        }
        (self.results, self.finished_at) = (results, Some(Instant::now()));
        &self.results
    }

    async fn finish(&mut self, instance: &str, deadline: Instant) -> Option<T> {
        let result = timeout_at(deadline, self.running.get_mut(instance)?).await.ok()?;
        self.running.remove(instance);
        result.ok()?
    }
}
