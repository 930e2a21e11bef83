//! A deterministic random number generator for tests.

/// Marsaglia's xorshift generator. The seed must not be 0. Test modules add their own methods.
pub(super) struct Random(pub(super) u64);

impl Random {
    /// Returns a random number below `limit`.
    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % limit.max(1) as u64) as usize
    }
    pub(super) fn pick<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        &all[self.below(all.len())]
    }
}
