//! Scrapes the nodes' `/metrics`: once a second while a browser is connected, and more often after a failover
//! to detect the first write.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use node_api::client::NodeClient;
use serde::Serialize;

use crate::cluster_view::{ClusterView, NodeState};

/// Timeout for scraping one node.
const SCRAPE_TIMEOUT: Duration = Duration::from_millis(400);
const METRIC_PREFIX: &str = "borealis_node_";

/// Metric values by node name, sent to the browser in the server-sent event named `figures`. Metric names
/// omit the `borealis_node_` prefix and the `_total` suffix.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct MetricsSample {
    /// Time of the sample, in milliseconds since the Unix epoch.
    pub at: f64,
    #[serde(rename = "of")]
    pub by_node: BTreeMap<String, BTreeMap<String, f64>>,
}

/// Scrapes the metrics of every running node.
pub(crate) async fn scrape_cluster(at: f64, cluster: &ClusterView) -> MetricsSample {
    let serving =
        cluster.nodes.iter().filter(|member| matches!(member.state, NodeState::Ready | NodeState::Unready));
    let requests =
        serving.map(|member| async { Some((member.name.clone(), scrape_node(member.http).await?)) });
    MetricsSample { at, by_node: join_all(requests).await.into_iter().flatten().collect() }
}

/// Returns a node's metrics, or `None` if the node does not respond.
pub(crate) async fn scrape_node(address: SocketAddr) -> Option<BTreeMap<String, f64>> {
    let page = NodeClient::new(address).with_timeout(SCRAPE_TIMEOUT).metrics().await.ok()?;
    Some(parse_metrics(&page))
}

fn parse_metrics(page: &str) -> BTreeMap<String, f64> {
    let parse_line = |line: &str| {
        let (name, value) = line.strip_prefix(METRIC_PREFIX)?.split_once(' ')?;
        Some((name.trim_end_matches("_total").to_owned(), value.parse().ok()?))
    };
    page.lines().filter_map(parse_line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_page_is_parsed_into_values_by_name() {
        let page = "# HELP borealis_node_commits Transactions.\nborealis_node_commits_total 12\n\
                    borealis_node_replica_lag_seconds 0.5\nother 1\n";
        let expected = [("commits".to_owned(), 12.0), ("replica_lag_seconds".to_owned(), 0.5)];
        assert_eq!(parse_metrics(page), BTreeMap::from(expected));
    }
}
