//! The poller of Linux.

use std::os::fd::{BorrowedFd, OwnedFd};

use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::io::{Errno, Result};

use super::{Event, Trigger};

pub(super) type RawEvent = epoll::Event;

fn flags(trigger: Trigger) -> EventFlags {
    let readable = EventFlags::IN | EventFlags::RDHUP;
    match trigger {
        Trigger::Level => readable,
        Trigger::Edge => readable | EventFlags::ET,
        Trigger::Once => readable | EventFlags::ONESHOT,
    }
}

pub(super) fn create() -> Result<OwnedFd> {
    epoll::create(CreateFlags::CLOEXEC)
}

pub(super) fn add(poller: &OwnedFd, socket: BorrowedFd<'_>, token: u64, trigger: Trigger) -> Result<()> {
    epoll::add(poller, socket, EventData::new_u64(token), flags(trigger))
}

pub(super) fn rearm(poller: &OwnedFd, socket: BorrowedFd<'_>, token: u64, trigger: Trigger) -> Result<()> {
    match epoll::modify(poller, socket, EventData::new_u64(token), flags(trigger)) {
        Err(Errno::NOENT) => add(poller, socket, token, trigger),
        result => result,
    }
}

pub(super) fn remove(poller: &OwnedFd, socket: BorrowedFd<'_>) -> Result<()> {
    epoll::delete(poller, socket)
}

pub(super) fn wait(
    poller: &OwnedFd,
    events: &mut Vec<RawEvent>,
    timeout: Option<&Timespec>,
) -> Result<usize> {
    epoll::wait(poller, spare_capacity(events), timeout)
}

pub(super) fn decode(RawEvent { data, flags, .. }: RawEvent) -> Event {
    let is_closing = flags.intersects(EventFlags::RDHUP | EventFlags::HUP | EventFlags::ERR);
    Event { token: data.u64(), is_closing }
}
