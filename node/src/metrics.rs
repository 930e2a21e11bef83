//! The Prometheus metrics of this binary. Names have the form `borealis_node_<what>_<unit>[_total]`, in base
//! units. No metric has an ID as a label.
//!
//! The node's status is exported as gauges. Each role adds its own metrics, which are read at scrape time.

use std::fmt;

use node_api::{NodeStatus, Role};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

/// One metric and its current value.
#[derive(Debug)]
pub(crate) struct Metric {
    /// Name without the prefix `borealis_node_` and without `_total`.
    name: &'static str,
    /// The help text, in one sentence.
    help: &'static str,
    value: MetricValue,
}

#[derive(Debug)]
enum MetricValue {
    Counter(u64),
    Gauge(f64),
}

/// Creates a counter.
pub(crate) fn counter(name: &'static str, help: &'static str, value: u64) -> Metric {
    Metric { name, help, value: MetricValue::Counter(value) }
}

/// Creates a gauge.
pub(crate) fn gauge(name: &'static str, help: &'static str, value: f64) -> Metric {
    Metric { name, help, value: MetricValue::Gauge(value) }
}

/// Renders the status and the role's metrics as OpenMetrics text.
pub(crate) fn render(status: &NodeStatus, metrics: Vec<Metric>) -> String {
    let mut registry = Registry::with_prefix("borealis_node");
    registry.register_collector(Box::new(MetricsCollector(
        status_metrics(status).into_iter().chain(metrics).collect(),
    )));
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).expect("writing to a string cannot fail");
    text
}

#[derive(Debug)]
struct MetricsCollector(Vec<Metric>);

impl Collector for MetricsCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        for Metric { name, help, value } in &self.0 {
            let metric: &dyn EncodeMetric = match value {
                MetricValue::Counter(value) => &ConstCounter::new(*value),
                MetricValue::Gauge(value) => &ConstGauge::new(*value),
            };
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)?;
        }
        Ok(())
    }
}

fn status_metrics(status: &NodeStatus) -> Vec<Metric> {
    let flag = |name, help, value| gauge(name, help, if value { 1.0 } else { 0.0 });
    match status {
        NodeStatus::Instance(instance) => {
            // The conversion to `f64` is exact, because epochs stay far below 2^53.
            let epoch = instance.epoch as f64;
            let mut metrics = vec![
                flag("ready", "Whether the node is ready (1) or not (0).", instance.ready),
                flag(
                    "writer",
                    "Whether the instance is a writer (1) or a replica (0).",
                    instance.role == Role::Writer,
                ),
                gauge(
                    "epoch",
                    "Writer epoch, a number that increases whenever a new writer takes over. A replica reports the epoch of the newest writer that it knows.",
                    epoch,
                ),
                gauge(
                    "client_connections",
                    "Number of open client connections.",
                    instance.connections as f64,
                ),
                gauge(
                    "outdated_tables",
                    "Number of tables in an earlier release's storage format that still have to be rebuilt.",
                    instance.outdated_tables as f64,
                ),
            ];
            if let Some(lag) = instance.lag_ms {
                metrics.push(gauge(
                    "replica_lag_seconds",
                    "Replication lag behind the writer, in seconds.",
                    lag / 1000.0,
                ));
            }
            metrics
        }
        NodeStatus::Storage(storage) => vec![
            flag("ready", "Whether the node is ready (1) or not (0).", storage.ready),
            flag(
                "voting",
                "Whether the storage node counts toward the write quorum (1) or not (0).",
                storage.voting,
            ),
            gauge(
                "peers",
                "Number of other storage nodes that this node is connected to.",
                f64::from(storage.peers),
            ),
            gauge(
                "membership",
                "Number that increases whenever this storage node's disk is replaced: 1 for the original disk, or 0 while the node has not joined the cluster volume.",
                storage.membership as f64,
            ),
        ],
        NodeStatus::Archive(archive) => {
            let seconds = |milliseconds: Option<u64>| milliseconds.unwrap_or(0) as f64 / 1000.0;
            vec![
                flag("ready", "Whether the node is ready (1) or not (0).", archive.ready),
                gauge(
                    "earliest_restorable_time_seconds",
                    "Earliest restorable time, in seconds since the Unix epoch.",
                    seconds(archive.earliest_restorable_time),
                ),
                gauge(
                    "latest_restorable_time_seconds",
                    "Latest restorable time, in seconds since the Unix epoch.",
                    seconds(archive.latest_restorable_time),
                ),
            ]
        }
    }
}
