//! Port allocation for a playground.
//!
//! MySQL ports are the ones that users type: 3306 and following, or as set by `--port`. All other ports
//! (HTTP, storage nodes) come from a *block*, a range of ports below the ephemeral range, so that an outgoing
//! connection cannot take the port of a restarting process. A playground reserves a block by listening on its
//! first port, so two playgrounds that start at the same time cannot choose the same one. Each block also
//! owns a range of loopback addresses for endpoints.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

/// Number of ports in a playground's port block, including the first port, on which the playground listens to
/// reserve the block.
const PORTS_PER_BLOCK: u16 = 64;
const FIRST_BLOCK_PORT: u16 = 20_000;
const BLOCK_COUNT: u16 = 190;
/// First MySQL ports to try, in order, if `--port` is not given.
const DEFAULT_MYSQL_PORTS: [u16; 3] = [3306, 13_306, 23_306];

const _: () = assert!(BLOCK_COUNT < 256, "a block index must fit in one octet of an address");
const _: () = assert!(
    FIRST_BLOCK_PORT + BLOCK_COUNT * PORTS_PER_BLOCK <= 32_768,
    "blocks end below the ephemeral ports"
);
// The largest cluster needs two ports for each of 16 instances (MySQL and HTTP), two for each of 6 storage
// nodes (storage protocol and HTTP), two for the endpoints, and one to reserve the block.
const _: () = assert!(16 * 2 + 6 * 2 + 2 < PORTS_PER_BLOCK, "the largest cluster fits into a block");

#[derive(Debug, thiserror::Error)]
pub enum PortsError {
    #[error(
        "port {} is already in use on {}: choose another first port with --port, or omit --port to use free ports",
        address.port(), address.ip()
    )]
    InUse { address: SocketAddr, source: io::Error },
    #[error("--port {port} is too high: {count} consecutive ports are needed")]
    Range { port: u16, count: usize },
    #[error(
        "no free ports between {FIRST_BLOCK_PORT} and 32000: stop other playgrounds or processes that use this range"
    )]
    Exhausted,
    #[error(
        "this cluster needs its own addresses in 127.1.0.0/16, and the host has too few: on macOS, add them as \"On macOS\" in docs/development/playground.md shows"
    )]
    NoLoopbackAddresses,
}

/// A range of ports reserved for this playground until the value is dropped.
#[derive(Debug)]
pub(crate) struct PortBlock {
    _guard: TcpListener,
    first: u16,
    next_port: u16,
    /// Ports that belong to another cluster, which may be stopped.
    excluded: Vec<u16>,
}

impl PortBlock {
    /// Reserves the preferred block of ports if it is free. Otherwise searches for a free block, starting at
    /// a random one. With `needs_addresses`, the host must have the block's loopback addresses.
    pub(crate) fn reserve(
        preferred: Option<u16>,
        random: u32,
        needs_addresses: bool,
    ) -> Result<PortBlock, PortsError> {
        // Linux has all of 127.0.0.0/8. macOS has only the addresses that the user has added.
        let has_addresses = |first| TcpListener::bind((loopback_address(first, 1), 0)).is_ok();
        PortBlock::reserve_suitable(preferred, random, |first| !needs_addresses || has_addresses(first))
    }

    fn reserve_suitable(
        preferred: Option<u16>,
        random: u32,
        is_suitable: impl Fn(u16) -> bool,
    ) -> Result<PortBlock, PortsError> {
        let start = (random % u32::from(BLOCK_COUNT)) as u16;
        let others =
            (0..BLOCK_COUNT).map(|step| FIRST_BLOCK_PORT + (start + step) % BLOCK_COUNT * PORTS_PER_BLOCK);
        let is_in_range = |first: &u16| {
            (FIRST_BLOCK_PORT..FIRST_BLOCK_PORT + BLOCK_COUNT * PORTS_PER_BLOCK).contains(first)
        };
        let mut error = PortsError::Exhausted;
        for first in preferred.into_iter().filter(is_in_range).chain(others) {
            if !is_suitable(first) {
                error = PortsError::NoLoopbackAddresses;
            } else if let Some(block) = PortBlock::reserve_exactly(first) {
                return Ok(block);
            }
        }
        Err(error)
    }

    pub(crate) fn reserve_any(needs_addresses: bool) -> Result<PortBlock, PortsError> {
        PortBlock::reserve(None, getrandom::u32().unwrap_or(0), needs_addresses)
    }

    pub(crate) fn reserve_exactly(first: u16) -> Option<PortBlock> {
        listen(loopback(first)).ok().map(|guard| PortBlock {
            _guard: guard,
            first,
            next_port: first + 1,
            excluded: Vec::new(),
        })
    }

    /// Returns the first port, which identifies the block.
    pub(crate) fn first(&self) -> u16 {
        self.first
    }

    /// Returns whether a port of an earlier run, which had the block at `previous_first`, can be used again. If
    /// another playground has that block now, it may need the port at any time.
    pub(crate) fn may_keep(&self, port: u16, previous_first: Option<u16>) -> bool {
        let is_lost = |first: u16| first != self.first && port.wrapping_sub(first) < PORTS_PER_BLOCK;
        !self.excluded.contains(&port) && !previous_first.is_some_and(is_lost)
    }

    pub(crate) fn exclude(&mut self, ports: impl IntoIterator<Item = u16>) {
        self.excluded.extend(ports);
    }

    /// Returns the next free port of the block.
    pub(crate) fn next_port(&mut self) -> Result<u16, PortsError> {
        while self.next_port < self.first + PORTS_PER_BLOCK {
            let port = self.next_port;
            self.next_port += 1;
            if !self.excluded.contains(&port) && listen(loopback(port)).is_ok() {
                return Ok(port);
            }
        }
        Err(PortsError::Exhausted)
    }

    /// Returns a free port of the block that is not in `taken`.
    pub(crate) fn free_port_except(&self, taken: &[u16]) -> Result<u16, PortsError> {
        let mut all = self.first + 1..self.first + PORTS_PER_BLOCK;
        let free = |port: &u16| {
            !taken.contains(port) && !self.excluded.contains(port) && listen(loopback(*port)).is_ok()
        };
        all.find(free).ok_or(PortsError::Exhausted)
    }

    /// Returns the loopback address of the endpoint with this number.
    pub(crate) fn loopback_address(&self, endpoint: u8) -> Ipv4Addr {
        loopback_address(self.first, endpoint)
    }
}

fn loopback_address(first_port: u16, endpoint: u8) -> Ipv4Addr {
    let block = (first_port - FIRST_BLOCK_PORT) / PORTS_PER_BLOCK;
    Ipv4Addr::new(127, 1, block as u8, endpoint)
}

pub(crate) fn have_shared_port(addresses: &[SocketAddr]) -> bool {
    matches!(addresses, [first, second, ..] if first.port() == second.port())
}

/// Returns `count` distinct MySQL addresses that share one port: the requested one, a default one, or a free
/// one.
pub(crate) fn shared_port_addresses(
    requested: Option<u16>,
    count: usize,
    block: &mut PortBlock,
) -> Result<Vec<SocketAddr>, PortsError> {
    let hosts: Vec<Ipv4Addr> = (1..).take(count).map(|endpoint| block.loopback_address(endpoint)).collect();
    let on = |port: u16| -> Result<Vec<SocketAddr>, PortsError> {
        let all: Vec<_> = hosts.iter().map(|host| SocketAddr::from((*host, port))).collect();
        all.iter().try_for_each(|address| listen(*address).map(drop))?;
        Ok(all)
    };
    let default_addresses = match requested {
        Some(0) => None,
        Some(port) => return on(port),
        None => DEFAULT_MYSQL_PORTS.iter().find_map(|port| on(*port).ok()),
    };
    default_addresses.map_or_else(|| on(block.next_port()?), Ok)
}

/// Returns `count` MySQL addresses on one IP address: consecutive ports from the requested one, or else
/// default or free ports.
pub(crate) fn mysql_addresses(
    ip: IpAddr,
    requested: Option<u16>,
    count: usize,
    block: &mut PortBlock,
) -> Result<Vec<SocketAddr>, PortsError> {
    let on = |ports: Vec<u16>| ports.into_iter().map(|port| SocketAddr::new(ip, port)).collect::<Vec<_>>();
    match requested {
        Some(0) => Ok(on((0..count).map(|_| block.next_port()).collect::<Result<_, _>>()?)),
        Some(first) => {
            let all = on(port_range(first, count).ok_or(PortsError::Range { port: first, count })?);
            all.iter().try_for_each(|address| listen(*address).map(drop))?;
            Ok(all)
        }
        None => {
            let default_addresses =
                DEFAULT_MYSQL_PORTS.iter().filter_map(|first| port_range(*first, count)).map(on);
            let free = |all: &Vec<SocketAddr>| all.iter().all(|address| listen(*address).is_ok());
            default_addresses
                .into_iter()
                .find(free)
                .map_or_else(|| mysql_addresses(ip, Some(0), count, block), Ok)
        }
    }
}

fn port_range(first: u16, count: usize) -> Option<Vec<u16>> {
    let last = first.checked_add(u16::try_from(count).ok()?.checked_sub(1)?)?;
    Some((first..=last).collect())
}

/// Binds a listener to a local address.
pub(crate) fn listen(address: SocketAddr) -> Result<TcpListener, PortsError> {
    node_os::socket::listen_exclusively(address).map_err(|source| match source.kind() {
        io::ErrorKind::AddrNotAvailable if address.ip().is_loopback() && address.is_ipv4() => {
            PortsError::NoLoopbackAddresses
        }
        _ => PortsError::InUse { address, source },
    })
}

/// Returns the loopback address with this port.
pub(crate) fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// Returns the address at which a local client can connect to a listener. A wildcard address becomes
/// loopback.
pub(crate) fn local_connect_address(address: SocketAddr) -> SocketAddr {
    let ip = match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, address.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[test]
    fn two_playgrounds_get_different_blocks() {
        let one = PortBlock::reserve(None, 7, false).expect("a block");
        let two = PortBlock::reserve(Some(one.first()), 7, false).expect("another block");
        assert_ne!(one.first(), two.first());
    }

    #[test]
    fn block_is_one_whose_addresses_the_host_has() {
        let has_addresses = |first| loopback_address(first, 1).octets()[2] % 2 == 1;
        let block = PortBlock::reserve_suitable(Some(FIRST_BLOCK_PORT), 0, has_addresses).expect("a block");
        assert!(has_addresses(block.first()));
        assert!(matches!(
            PortBlock::reserve_suitable(None, 0, |_| false),
            Err(PortsError::NoLoopbackAddresses)
        ));
    }

    #[test]
    fn released_block_is_reused_when_preferred() {
        let first = PortBlock::reserve(None, 11, false).expect("a block").first();
        let again = PortBlock::reserve(Some(first), 50, false).expect("a block").first();
        assert_eq!(again, first);
    }

    #[test]
    fn port_zero_allocates_distinct_free_ports() {
        let mut block = PortBlock::reserve(None, 3, false).expect("a block");
        let mut all = mysql_addresses(LOCALHOST, Some(0), 5, &mut block).expect("ports");
        all.dedup();
        assert_eq!(all.len(), 5);
    }

    #[test]
    fn shared_port_addresses_are_distinct() {
        let mut block = PortBlock::reserve(None, 13, false).expect("a block");
        let mut all = shared_port_addresses(Some(0), 18, &mut block).expect("addresses");
        assert!(all.iter().all(|one| one.ip().is_loopback() && one.port() == all[0].port()));
        all.dedup();
        assert_eq!(all.len(), 18);
    }

    #[test]
    fn requested_port_in_use_is_named_in_the_error() {
        let mut block = PortBlock::reserve(None, 5, false).expect("a block");
        let busy = TcpListener::bind(loopback(0)).expect("a port");
        let port = busy.local_addr().expect("an address").port();
        let error = mysql_addresses(LOCALHOST, Some(port), 1, &mut block).expect_err("taken");
        assert!(error.to_string().contains(&format!("port {port} is already in use")), "{error}");
    }

    #[test]
    fn wildcard_address_is_reached_through_loopback() {
        for (listens, at) in
            [("0.0.0.0:1", "127.0.0.1:1"), ("[::]:1", "[::1]:1"), ("10.0.0.7:1", "10.0.0.7:1")]
        {
            assert_eq!(local_connect_address(listens.parse().expect("an address")).to_string(), at);
        }
    }

    #[test]
    fn port_range_overflow_is_rejected() {
        let mut block = PortBlock::reserve(None, 9, false).expect("a block");
        assert!(matches!(
            mysql_addresses(LOCALHOST, Some(65_535), 3, &mut block),
            Err(PortsError::Range { .. })
        ));
    }
}
