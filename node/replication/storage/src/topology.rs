//! Tells all database instances which instances are connected and which are writers, and advances the
//! low-water mark (the oldest snapshot still in use).

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_core::wire::CachedEncoding;
use node_locks::Mutex;
use node_os::timer::Timer;

use crate::node_context::StorageContext;

/// How often connected instances are checked for missed heartbeats, unless the volume is idle. The shorter interval
/// applies while one is unresponsive.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const UNRESPONSIVE_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Schedules the next check. On an idle volume, each heartbeat postpones the check until an instance would become
/// unresponsive.
pub(crate) struct TopologyTimer {
    timer: Timer,
    /// Locked while the timer is set, so that an outdated deadline cannot replace a newer one.
    checked_at: Mutex<Instant>,
}

impl TopologyTimer {
    pub(crate) fn new() -> io::Result<TopologyTimer> {
        Ok(TopologyTimer { timer: Timer::new()?, checked_at: Mutex::new(Instant::now()) })
    }

    pub(crate) fn reschedule(&self, shared: &StorageContext) {
        let checked_at = self.checked_at.lock();
        let (unchanged_until, any_silent) = {
            let instances = shared.instances.lock();
            (instances.registry.unchanged_until(), instances.registry.any_silent)
        };
        let is_idle = || shared.feed.end() == *shared.low.lock() && !shared.reads.has_waiting_reads();
        let due = match unchanged_until {
            Some(until) if is_idle() => shared.to_instant(until),
            _ if any_silent => *checked_at + UNRESPONSIVE_CHECK_INTERVAL,
            _ => *checked_at + CHECK_INTERVAL,
        };
        self.timer.set(due);
    }
}

/// Broadcasts topology changes until the task is dropped.
pub(crate) async fn run_topology_loop(shared: Arc<StorageContext>) {
    let schedule = &shared.topology_timer;
    loop {
        schedule.reschedule(&shared);
        tokio::select! {
            () = schedule.timer.expired() => {}
            () = shared.topology_changed.notified() => {}
        }
        let now = Instant::now();
        *schedule.checked_at.lock() = now;
        shared.reads.expire(now, shared.stall_reason.lock().as_deref());
        let writer_slots = shared.writer_slots.lock().clone();
        let (topology, connections, low) = {
            let mut instances = shared.instances.lock();
            let topology = instances.registry.topology_update(&writer_slots, shared.to_millis(now));
            let low = instances.registry.low_water_mark(&shared.feed.end(), shared.to_millis(now)).clone();
            (topology, instances.instance_connections(), low)
        };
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
        shared.status_changed.notify_one();
    }
}
