//! Passes one value to a waiting thread. Unlike a channel of the standard library, it also works in the simulation.

use std::time::Duration;

use crate::{Condvar, Mutex, runtime};

#[derive(Debug)]
pub struct Oneshot<T> {
    value: Mutex<Option<T>>,
    sent: Condvar,
}

impl<T> Default for Oneshot<T> {
    fn default() -> Self {
        Oneshot { value: Mutex::new(None), sent: Condvar::new() }
    }
}

impl<T> Oneshot<T> {
    pub fn send(&self, value: T) {
        *self.value.lock() = Some(value);
        self.sent.notify_one();
    }

    pub fn recv(&self) -> T {
        let mut slot = self.value.lock();
        loop {
            match slot.take() {
                Some(value) => return value,
                None => slot = self.sent.wait(slot),
            }
        }
    }

    pub fn recv_timeout(&self, timeout: Duration) -> Option<T> {
        let (deadline, mut slot, mut has_expired) = (runtime::now() + timeout, self.value.lock(), false);
        while slot.is_none() && !has_expired {
            (slot, has_expired) = self.sent.wait_until(slot, deadline);
        }
        slot.take()
    }
}
