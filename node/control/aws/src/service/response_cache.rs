//! Answers a retried request with the response to its first attempt.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use crate::persistence::lock;

/// Number of finished invocations that are remembered.
const INVOCATIONS_MAX: usize = 256;

/// The response to one invocation. It is locked while an attempt runs.
type ResponseSlot<T> = Arc<Mutex<Option<T>>>;

/// Recent responses, oldest first, by the invocation ID that an AWS SDK sends with each attempt of a request.
pub(crate) struct ResponseCache<T>(Mutex<VecDeque<(String, ResponseSlot<T>)>>);

impl<T> Default for ResponseCache<T> {
    fn default() -> ResponseCache<T> {
        ResponseCache(Mutex::default())
    }
}

impl<T: Clone> ResponseCache<T> {
    /// Returns the invocation's cached response, or else calls `act`. A retry waits for the attempt that is still
    /// running. Only successes are cached, because a retry may succeed.
    pub(crate) fn run_once(
        &self,
        invocation: &str,
        act: impl FnOnce() -> T,
        is_success: impl FnOnce(&T) -> bool,
    ) -> T {
        let slot = self.slot(invocation);
        let mut cached = lock(&slot);
        if let Some(response) = &*cached {
            return response.clone();
        }
        let response = act();
        *cached = is_success(&response).then(|| response.clone());
        response
    }

    fn slot(&self, invocation: &str) -> ResponseSlot<T> {
        let mut slots = lock(&self.0);
        if let Some((_, slot)) = slots.iter().find(|(id, _)| id == invocation) {
            return slot.clone();
        }
        if slots.len() >= INVOCATIONS_MAX
            && let Some(oldest_finished) = slots.iter().position(|(_, slot)| Arc::strong_count(slot) == 1)
        {
            slots.remove(oldest_finished);
        }
        let slot = ResponseSlot::default();
        slots.push_back((invocation.to_owned(), slot.clone()));
        slot
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_invocation_neither_delays_others_nor_is_evicted_by_them() {
        let cache = ResponseCache::default();
        let run = |id: &str, response: usize| cache.run_once(id, || response, |response| *response > 0);
        let slow = || (1..=2 * INVOCATIONS_MAX).map(|number| run(&number.to_string(), 1)).sum();
        let first: usize = cache.run_once("slow", slow, |_| true);
        assert_eq!(run("slow", 7), first);
        assert_eq!(lock(&cache.0).len(), INVOCATIONS_MAX);
        assert_eq!([run("failed", 0), run("failed", 2), run("failed", 3)], [0, 2, 2]);
    }
}
