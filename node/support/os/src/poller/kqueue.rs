//! The poller of macOS.
#![allow(unsafe_code, reason = "rustix cannot know that a registered descriptor stays open")]

use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::kqueue::{self, EventFilter, EventFlags, kevent_timespec};
use rustix::io::Result;

use super::{Event, Trigger};

pub(super) type RawEvent = kqueue::Event;

/// A child process never inherits a kqueue.
pub(super) fn create() -> Result<OwnedFd> {
    kqueue::kqueue()
}

pub(super) fn add(poller: &OwnedFd, socket: BorrowedFd<'_>, token: u64, trigger: Trigger) -> Result<()> {
    let flags = match trigger {
        Trigger::Level => EventFlags::ADD,
        Trigger::Edge => EventFlags::ADD | EventFlags::CLEAR,
        Trigger::Once => EventFlags::ADD | EventFlags::ONESHOT,
    };
    change(poller, socket, token, flags)
}

/// Adding a socket again modifies its entry, and the kernel then checks whether it is readable.
pub(super) use self::add as rearm;

pub(super) fn remove(poller: &OwnedFd, socket: BorrowedFd<'_>) -> Result<()> {
    change(poller, socket, 0, EventFlags::DELETE)
}

fn change(poller: &OwnedFd, socket: BorrowedFd<'_>, token: u64, flags: EventFlags) -> Result<()> {
    let token = std::ptr::without_provenance_mut(token as usize);
    let change = RawEvent::new(EventFilter::Read(socket.as_raw_fd()), flags, token);
    // Without room for an event, the call does not wait, and returns the error of the change.
    let no_events: &mut [RawEvent] = &mut [];
    // SAFETY: the descriptor is open now, and closing it removes its entry. No event's descriptor is ever used.
    unsafe { kevent_timespec(poller, &[change], no_events, None) }.map(drop)
}

pub(super) fn wait(
    poller: &OwnedFd,
    events: &mut Vec<RawEvent>,
    timeout: Option<&Timespec>,
) -> Result<usize> {
    // SAFETY: the call names no descriptor.
    unsafe { kevent_timespec(poller, &[], spare_capacity(events), timeout) }
}

pub(super) fn decode(event: RawEvent) -> Event {
    Event { token: event.udata().addr() as u64, is_closing: event.flags().contains(EventFlags::EOF) }
}
