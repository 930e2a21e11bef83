//! Waits until sockets are readable, with epoll or kqueue.
//!
//! Unlike with the crates `mio` and `polling`, several threads may wait at once, and a wait is one system call.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use rustix::event::Timespec;
use rustix::io::Errno;

#[cfg_attr(target_os = "linux", path = "poller/epoll.rs")]
#[cfg_attr(target_os = "macos", path = "poller/kqueue.rs")]
mod backend;

/// When a readable socket causes an event.
#[derive(Clone, Copy, Debug)]
pub enum Trigger {
    /// In every wait.
    Level,
    /// In one wait after data has arrived.
    Edge,
    /// In one wait, and then not before [`Poller::rearm`].
    Once,
}

/// A socket has become readable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// The number with which the socket was added.
    pub token: u64,
    /// Whether the stream ends after the data that has arrived.
    pub is_closing: bool,
}

/// The buffer of one waiting thread.
pub struct Events(Vec<backend::RawEvent>);

impl Events {
    /// Creates a buffer for this many events in one wait.
    pub fn with_capacity(capacity: usize) -> Self {
        Self(Vec::with_capacity(capacity))
    }
}

/// A set of sockets or pipes. Closing the last descriptor of one removes it.
#[derive(Debug)]
pub struct Poller(OwnedFd);

impl Poller {
    /// Creates an empty set.
    pub fn new() -> io::Result<Self> {
        Ok(Self(backend::create()?))
    }

    /// Adds a socket that is not in the set.
    pub fn add(&self, socket: impl AsFd, token: u64, trigger: Trigger) -> io::Result<()> {
        Ok(backend::add(&self.0, socket.as_fd(), token, trigger)?)
    }

    /// Makes a socket cause another event if it is readable, as if it had just been added. Adds it if necessary.
    pub fn rearm(&self, socket: impl AsFd, token: u64, trigger: Trigger) -> io::Result<()> {
        Ok(backend::rearm(&self.0, socket.as_fd(), token, trigger)?)
    }

    /// Removes a socket. Another thread may already have received an event for it.
    pub fn remove(&self, socket: impl AsFd) -> io::Result<()> {
        Ok(backend::remove(&self.0, socket.as_fd())?)
    }

    /// Waits for events. There are none after a timeout or a signal.
    pub fn wait<'a>(
        &self,
        events: &'a mut Events,
        timeout: Option<Duration>,
    ) -> io::Result<impl Iterator<Item = Event> + use<'a>> {
        let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
        match backend::wait(&self.0, &mut events.0, timeout.as_ref()) {
            Ok(_) | Err(Errno::INTR) => Ok(events.0.drain(..).map(backend::decode)),
            Err(error) => Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    use super::*;

    const READABLE: Event = Event { token: u64::MAX, is_closing: false };

    fn pending(poller: &Poller) -> Vec<Event> {
        poller.wait(&mut Events::with_capacity(4), Some(Duration::ZERO)).unwrap().collect()
    }

    #[test]
    fn trigger_decides_when_an_event_repeats() {
        for (trigger, expected) in
            [(Trigger::Level, [1, 1, 1, 1]), (Trigger::Edge, [1, 0, 1, 1]), (Trigger::Once, [1, 0, 0, 1])]
        {
            let (poller, (mut peer, socket)) = (Poller::new().unwrap(), UnixStream::pair().unwrap());
            poller.add(&socket, READABLE.token, trigger).unwrap();
            assert_eq!(pending(&poller), []);
            peer.write_all(b"a").unwrap();
            let (first, without_new_data) = (pending(&poller), pending(&poller));
            peer.write_all(b"b").unwrap();
            let with_new_data = pending(&poller);
            poller.rearm(&socket, READABLE.token, trigger).unwrap();
            let all = [first, without_new_data, with_new_data, pending(&poller)];
            assert_eq!(all, expected.map(|count| vec![READABLE; count]), "{trigger:?}");
        }
    }

    #[test]
    fn end_of_the_stream_is_reported_with_the_last_data_until_the_socket_is_removed() {
        let (poller, (mut peer, socket)) = (Poller::new().unwrap(), UnixStream::pair().unwrap());
        peer.write_all(b"a").unwrap();
        peer.shutdown(std::net::Shutdown::Write).unwrap();
        poller.rearm(&socket, 7, Trigger::Level).unwrap();
        assert_eq!(pending(&poller), [Event { token: 7, is_closing: true }]);
        poller.remove(&socket).unwrap();
        assert_eq!(pending(&poller), []);
    }

    #[test]
    fn level_triggered_event_reaches_all_waiting_threads() {
        let (poller, (reader, mut writer)) = (Poller::new().unwrap(), io::pipe().unwrap());
        poller.add(&reader, READABLE.token, Trigger::Level).unwrap();
        let wait =
            || poller.wait(&mut Events::with_capacity(1), Some(Duration::from_secs(60))).unwrap().next();
        std::thread::scope(|scope| {
            let threads = [scope.spawn(wait), scope.spawn(wait)];
            writer.write_all(b"a").unwrap();
            assert_eq!(threads.map(|thread| thread.join().unwrap()), [Some(READABLE); 2]);
        });
    }
}
