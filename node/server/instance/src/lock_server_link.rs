//! The instance's connections to the lock servers, for `borealis_row_locks = CLUSTER`.
//!
//! The `locks` thread receives the replies and sends heartbeats. It starts on first use, so an instance with the
//! default setting has neither the thread nor the connections.

use std::sync::Arc;
use std::time::Duration;

use node_core::ids::{Incarnation, StorageId};
use node_core::locks::client::TICK_MS;
use node_core::wire::{PeerIdentity, Reply, Request};
use node_engine::{LockRequestSender, LockServerClient};
use node_storage::certificates::Certificates;
use node_storage::transport;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::role::InstanceConfig;

/// The pause between connection attempts. It is shorter than a lock server's grace period, so that all
/// instances return to a restarted node within that period.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

struct LockServerLink {
    client: Arc<LockServerClient>,
    hello: Request,
    addresses: Vec<String>,
    certificates: Option<Arc<Certificates>>,
    /// The link stays disconnected while the instance cannot commit, so that the lock server releases its locks.
    has_failed: watch::Receiver<bool>,
}

/// Creates a client that is not connected yet. Its thread exits when `stop` is cancelled.
pub(crate) fn create_client(
    config: &InstanceConfig,
    incarnation: Incarnation,
    has_failed: watch::Receiver<bool>,
    stop: CancellationToken,
) -> LockServerClient {
    let peer = PeerIdentity::LockClient { ordinal: config.ordinal, incarnation };
    let hello = Request::Hello { peer, cluster: config.cluster.clone() };
    let (addresses, certificates) = (config.storage.clone(), config.certificates.clone());
    LockServerClient::new(addresses.len(), move |client| {
        let link =
            Arc::new(LockServerLink { client: client.clone(), hello, addresses, certificates, has_failed });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let thread = std::thread::Builder::new().name("locks".to_owned());
        if let Err(error) = runtime.and_then(|runtime| thread.spawn(move || runtime.block_on(link.run(stop))))
        {
            warn!(%error, "cannot start the thread for the lock server; row locks apply only to this instance");
            client.close();
        }
    })
}

impl LockServerLink {
    async fn run(self: Arc<Self>, stop: CancellationToken) {
        for node in (0..).map(StorageId).take(self.addresses.len()) {
            tokio::spawn(self.clone().maintain_connection(node));
        }
        let mut ticks = tokio::time::interval(Duration::from_millis(TICK_MS));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            self.client.tick();
        }
        self.client.close();
    }

    async fn maintain_connection(self: Arc<Self>, node: StorageId) {
        let mut has_failed = self.has_failed.clone();
        loop {
            tokio::select! {
                biased;
                _ = has_failed.wait_for(|has_failed| *has_failed) => {}
                () = self.run_connection(node) => {}
            }
            self.client.on_disconnected(node);
            tokio::time::sleep(RECONNECT_DELAY).await;
        }
    }

    /// Connects to a node and handles its replies until the connection ends. Errors are not logged,
    /// because the volume's connection reports them.
    async fn run_connection(&self, node: StorageId) {
        let connected =
            transport::connect(&self.addresses[usize::from(node.0)], self.certificates.as_deref()).await;
        let Ok((sender, mut receiver)) = connected else { return };
        // If the connection has closed, the next read reports it.
        let _ = sender.send(&self.hello);
        // The sender is used only after the first reply, which determines the wire version.
        let mut unused_sender: Option<LockRequestSender> =
            Some(Box::new(move |request| _ = sender.send(&Request::Locks(request))));
        while let Ok(Some(replies)) = receiver.recv().await {
            for reply in replies {
                let Reply::Locks(reply) = reply else { return };
                self.client.on_reply(node, reply, unused_sender.take());
            }
        }
    }
}
