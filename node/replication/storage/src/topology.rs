//! Tells all database instances which instances are connected and which are writers, and advances the
//! low-water mark (the oldest snapshot still in use).

use std::sync::Arc;
use std::time::{Duration, Instant};

use node_core::wire::CachedEncoding;

use crate::node_context::StorageContext;

/// How often connected instances are checked for missed heartbeats. The shorter interval applies while one is
/// unresponsive.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const UNRESPONSIVE_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Broadcasts topology changes until the task is dropped.
pub(crate) async fn run_topology_loop(shared: Arc<StorageContext>) {
    let mut tick = CHECK_INTERVAL;
    loop {
        let idle = shared.instances.lock().registry.is_empty();
        if idle && *shared.low.lock() == shared.feed.end() {
            shared.topology_changed.notified().await;
        } else {
            // Wake up on a topology change or after the interval.
            drop(tokio::time::timeout(tick, shared.topology_changed.notified()).await);
        }
        let now = Instant::now();
        shared.reads.expire(now, shared.stall_reason.lock().as_deref());
        let writer_slots = shared.writer_slots.lock().clone();
        let (topology, connections, low, silence) = {
            let mut instances = shared.instances.lock();
            let topology = instances.registry.topology_update(&writer_slots, shared.to_millis(now));
            let low = instances.registry.low_water_mark(&shared.feed.end(), shared.to_millis(now)).clone();
            (topology, instances.instance_connections(), low, instances.registry.any_silent)
        };
        tick = if silence { UNRESPONSIVE_CHECK_INTERVAL } else { CHECK_INTERVAL };
        let low = shared.reads.limit_low_water_mark(&low);
        if *shared.low.lock() != low {
            shared.feed.set_low_water_mark(&low);
            *shared.low.lock() = low;
        }
        if let Some(topology) = topology {
            let mut message = CachedEncoding::new(&topology);
            for connection in connections {
                let version = connection.version;
                let _ = connection.sender.send_encoded(version, &message.encode_for_version(version));
            }
        }
    }
}
