//! The current IP addresses of the storage nodes, as reported by the operator.
//!
//! A replaced pod has a new IP address, but a DNS cache may return the old one, or none, for 30 seconds. A
//! connection attempt therefore tries the hinted address as well as the name. Like a resolver's cache, the
//! hints apply to the whole process.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::time::{Duration, Instant};

use node_locks::Mutex;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// Hints expire, because another pod may get the address while the operator is down. DNS is current by then.
const LIFETIME: Duration = Duration::from_secs(90);
/// How long a hinted address is tried before the name is resolved.
const HEAD_START: Duration = Duration::from_millis(250);
/// Timeout for one attempt to connect to a hinted address. The next attempt may find a newer hint.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The addresses by pod name, and when they were received.
static HINTS: Mutex<Option<(BTreeMap<String, IpAddr>, Instant)>> = Mutex::new(None);

/// Replaces all hints. A key is a pod's name, which is the first label of its DNS name.
pub fn replace(addresses: BTreeMap<String, IpAddr>) {
    *HINTS.lock() = Some((addresses, Instant::now()));
}

/// Returns the hint for `host:port` that is valid at the time `now`.
fn lookup(address: &str, now: Instant) -> Option<SocketAddr> {
    let (host, port) = address.rsplit_once(':')?;
    let hints = HINTS.lock();
    let (addresses, _) = hints.as_ref().filter(|(_, received)| now < *received + LIFETIME)?;
    Some(SocketAddr::new(*addresses.get(host.split('.').next()?)?, port.parse().ok()?))
}

/// Connects to `host:port`. A hint takes effect even if it arrives while the attempt is in progress.
pub(crate) async fn connect(address: &str) -> io::Result<TcpStream> {
    let by_hint = async {
        loop {
            if let Some(hint) = lookup(address, Instant::now())
                && let Ok(Ok(stream)) = timeout(ATTEMPT_TIMEOUT, TcpStream::connect(hint)).await
            {
                return stream;
            }
            sleep(RETRY_DELAY).await;
        }
    };
    let by_name = async {
        if lookup(address, Instant::now()).is_some() {
            sleep(HEAD_START).await;
        }
        TcpStream::connect(address).await
    };
    tokio::select! {
        stream = by_hint => Ok(stream),
        result = by_name => result,
    }
}

/// Returns the local IP address from which one of the storage nodes is reachable. This function blocks while
/// it resolves names, which it does only if no hint helps.
pub fn local_ip(storage: &[String]) -> Option<IpAddr> {
    let hinted = storage.iter().filter_map(|address| lookup(address, Instant::now()));
    let resolved = storage.iter().filter_map(|address| address.to_socket_addrs().ok()).flatten();
    hinted.chain(resolved).find_map(|remote| {
        let any: IpAddr =
            if remote.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        // Connecting a UDP socket sends no packet, but makes the kernel choose the source address.
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect(remote).ok()?;
        Some(socket.local_addr().ok()?.ip())
    })
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// This is one test because the hints are shared by the whole process.
    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs the address 127.0.0.2")]
    async fn a_hint_is_preferred_until_it_expires_and_a_wrong_one_does_no_harm() {
        let by_name = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let port = by_name.local_addr().expect("it is bound").port();
        let (address, hinted) = (format!("localhost:{port}"), IpAddr::from([127, 0, 0, 2]));
        let reached =
            async || connect(&address).await.expect("a connection").peer_addr().expect("a peer").ip();

        replace([("localhost".to_owned(), hinted)].into());
        assert_eq!(reached().await, Ipv4Addr::LOCALHOST, "nothing listens on the hinted address");
        let _by_hint = TcpListener::bind((hinted, port)).await.expect("the port is free on this address");
        drop(by_name);
        assert_eq!(reached().await, hinted);

        let now = Instant::now();
        assert_eq!(lookup("localhost.shop.svc:7400", now), Some(SocketAddr::new(hinted, 7400)));
        assert_eq!(lookup("other.localhost:7400", now), None);
        assert_eq!(lookup(&address, now + LIFETIME), None);
        replace(BTreeMap::new());
        assert_eq!(lookup(&address, now), None);
    }
}
