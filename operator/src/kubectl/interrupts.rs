//! Handles Ctrl-C and SIGTERM for the commands that run until they are stopped.

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use super::client::Kubectl;
use super::error::PluginError;

/// Counts the SIGINT and SIGTERM signals that the plugin has received. Handling these signals lets a command
/// kill its kubectl processes before the plugin exits.
pub(super) struct Interrupts(watch::Receiver<usize>);

impl Interrupts {
    pub(super) fn listen(kubectl: &Kubectl) -> Result<Interrupts, PluginError> {
        let (count, receiver) = watch::channel(0);
        kubectl.block_on(async {
            for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
                let (mut signals, count) = (signal(kind).map_err(PluginError::Signals)?, count.clone());
                tokio::spawn(async move {
                    while signals.recv().await.is_some() {
                        count.send_modify(|count| *count += 1);
                    }
                });
            }
            Ok(Interrupts(receiver))
        })
    }

    pub(super) fn count(&self) -> usize {
        *self.0.borrow()
    }

    /// Runs `work` until the first signal. Returns `None` if the signal came before `work` finished.
    pub(super) async fn run_until_first<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut count = self.0.clone();
        tokio::select! {
            biased;
            _ = count.wait_for(|count| *count > 0) => None,
            result = work => Some(result),
        }
    }
}
