//! A `kubectl port-forward` process.

use std::process::Stdio;

use tokio::io::{self, AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::Child;

use super::client::{Kubectl, kubectl_error, spawn_error};
use super::error::PluginError;

/// A running `kubectl port-forward` to one pod. The process is killed when the tunnel is dropped.
pub(super) struct Tunnel {
    child: Child,
    /// The local port, on 127.0.0.1.
    pub(super) port: u16,
}

impl Tunnel {
    /// Forwards a free local port to port `remote` of `object`.
    pub(super) async fn open(kubectl: &Kubectl, object: &str, remote: u16) -> Result<Tunnel, PluginError> {
        let mut command = kubectl.command(&["port-forward", object, &format!(":{remote}")]);
        let mut child =
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(spawn_error("kubectl"))?;
        let mut lines = BufReader::new(child.stdout.take().expect("stdout is piped")).lines();
        let mut stderr = child.stderr.take().expect("stderr is piped");
        let port = kubectl.limit_request("port-forward", async {
            while let Ok(Some(line)) = lines.next_line().await {
                if let Some(port) = parse_forwarded_port(&line) {
                    return Ok(port);
                }
            }
            let mut message = Vec::new();
            let _ = stderr.read_to_end(&mut message).await;
            Err(PluginError::PortForward { to: object.to_owned(), source: Box::new(kubectl_error(&message)) })
        });
        let port = port.await?;
        // kubectl logs every connection, and would block on a full pipe.
        tokio::spawn(async move { io::copy(&mut lines.into_inner(), &mut io::sink()).await });
        tokio::spawn(async move { io::copy(&mut stderr, &mut io::sink()).await });
        Ok(Tunnel { child, port })
    }

    pub(super) fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Waits until kubectl exits.
    pub(super) async fn closed(&mut self) {
        let _ = self.child.wait().await;
    }
}

/// Parses the local port from a line such as `Forwarding from 127.0.0.1:40123 -> 3306`.
fn parse_forwarded_port(line: &str) -> Option<u16> {
    line.strip_prefix("Forwarding from 127.0.0.1:")?.split(' ').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwarded_port_is_parsed() {
        assert_eq!(parse_forwarded_port("Forwarding from 127.0.0.1:40123 -> 3306"), Some(40123));
        assert_eq!(parse_forwarded_port("Forwarding from [::1]:40123 -> 3306"), None);
    }
}
