//! Simulates a network partition between this process and all other nodes (`docs/rfcs/0026-timed-faults.md`).
//!
//! The transport holds blocked traffic back, including the end of a connection, and delivers it after the partition,
//! as TCP's retransmissions would. A new connection needs both directions. Like a pulled cable, the partition
//! applies to the whole process.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::Poll;

use tokio::sync::Notify;

/// Traffic between this process and other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    Inbound = 1,
    Outbound = 2,
    Both = 3,
}

/// The bits of the blocked [`Traffic`].
static BLOCKED: AtomicU8 = AtomicU8::new(0);
static CHANGED: Notify = Notify::const_new();

/// Blocks exactly this traffic from now on, or none.
pub fn block(traffic: Option<Traffic>) {
    BLOCKED.store(traffic.map_or(0, |traffic| traffic as u8), Ordering::SeqCst);
    CHANGED.notify_waiters();
}

/// Returns whether any part of `traffic` is blocked.
pub fn is_blocked(traffic: Traffic) -> bool {
    BLOCKED.load(Ordering::SeqCst) & traffic as u8 != 0
}

pub(crate) async fn wait_until_open(traffic: Traffic) {
    while is_blocked(traffic) {
        let changed = CHANGED.notified();
        if is_blocked(traffic) {
            changed.await;
        }
    }
}

/// Runs a socket operation, which makes no progress while `traffic` is blocked.
pub(crate) async fn run_while_open<T>(traffic: Traffic, operation: impl Future<Output = T>) -> T {
    let mut operation = pin!(operation);
    loop {
        let attempt = poll_fn(|context| match is_blocked(traffic) {
            true => Poll::Ready(None),
            false => operation.as_mut().poll(context).map(Some),
        });
        match attempt.await {
            Some(result) => return result,
            None => wait_until_open(traffic).await,
        }
    }
}
