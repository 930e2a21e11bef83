//! The metrics that only an instance has.

use std::sync::atomic::{AtomicU64, Ordering};

use node_core::quorum::Quorum;
use node_instance::role::InstanceHandle;
use node_instance::server::ServerStats;

use crate::metrics::{Metric, counter, counters, gauge, histogram, seconds_counter};

pub(super) fn collect(source: &InstanceHandle, quorum: Quorum) -> Vec<Metric> {
    let (engine, lock_waits) = (source.engine.stats(), source.engine.lock_waits());
    let mut metrics = vec![
        gauge("write_quorum", "Number of storage nodes that must accept a commit", quorum.write() as f64),
        gauge("cache_bytes", "Size of the row cache, in bytes", engine.cache.bytes as f64),
        gauge("lock_waiters", "Transactions that are waiting for a row lock", engine.lock_waiters as f64),
        counter(
            "lock_waits",
            "Row lock requests that had to wait. With cluster-wide row locks, only waits of 50 ms or more count",
            lock_waits.count(),
        ),
        seconds_counter("lock_wait_seconds", "Total duration of finished row lock waits", lock_waits.total()),
    ];
    metrics.extend(volume_metrics(source));
    metrics.extend(source.server_stats().into_iter().flat_map(|stats| server_metrics(&stats)));
    metrics
}

fn server_metrics(stats: &ServerStats) -> Vec<Metric> {
    vec![
        counters(
            "statements",
            "Statements executed, by type: select, insert, update, delete or other",
            "type",
            stats.statement_counts,
        ),
        counters(
            "statement_errors",
            "Client statements that failed, by MySQL error code. After 100 different codes, further codes count as 0",
            "code",
            stats.statements.errors(),
        ),
        histogram(
            "statement_duration_seconds",
            "Duration of client statements, including lock waits and the commit",
            &stats.statements.latency,
        ),
        gauge("max_connections", "Limit on the number of client connections", stats.max_connections as f64),
        counter(
            "connections_rejected",
            "Client connections that were rejected because of max_connections",
            stats.rejected_connections,
        ),
        gauge("binlog_bytes", "Size of the retained binary log files", stats.binlog_bytes as f64),
        gauge("binlog_readers", "Clients that are reading the binary log", stats.binlog_readers as f64),
        counter("binlog_sent_bytes", "Binary log events sent to clients", stats.binlog_sent_bytes),
    ]
}

fn volume_metrics(source: &InstanceHandle) -> Vec<Metric> {
    let volume = source.volume.counters();
    let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    vec![
        counter("commits", "Transactions committed", load(&volume.committed)),
        counter(
            "commit_microseconds",
            "Total time spent committing transactions, in microseconds",
            volume.commit_latency.total_us(),
        ),
        histogram("commit_duration_seconds", "Duration of successful commits", &volume.commit_latency),
        counter(
            "conflicts",
            "Transactions aborted because they conflicted with another transaction",
            source.engine.conflict_count(),
        ),
        counter(
            "reproposals",
            "Commit attempts that the instance retried internally because they collided with a concurrent transaction",
            load(&volume.reproposed),
        ),
        counter(
            "read_indexes",
            "Requests that asked the storage nodes for the latest commit position, so that a read sees all committed writes",
            load(&volume.read_indexes),
        ),
        counter(
            "relayed_proposals",
            "Commit attempts that the instance sent through another multi-master instance, to share a voting round",
            load(&volume.relayed),
        ),
        counter(
            "frames_sent",
            "Network frames that the instance sent to storage nodes and other instances, excluding the data of large transactions",
            load(&volume.frames_sent),
        ),
        gauge(
            "direct_links",
            "Other multi-master instances to which the instance has a working direct connection",
            load(&volume.direct_links) as f64,
        ),
        counter("block_reads", "Row blocks fetched from storage nodes", load(&volume.blocks)),
    ]
}
