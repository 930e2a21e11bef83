//! Reads rows for a simulated session, from the instance's cache or from a storage node.

use node_core::cache::{BlockFetchId, BlockInstallError, CacheGap, CacheLookup, ReadView};
use node_core::ids::Key;
use node_core::instance::SessionRequest;
use node_core::wire::{BlockRequest, RowBlock, RowVersion};

use super::{POINT_BYTES, SessionWait, StatementStopReason, StepResult, TxnFailure};
use crate::context::SimContext;
use crate::instance::workload::table_end_key;
use crate::instance::{PendingBlockRead, SimInstance};

impl SimInstance {
    pub(in crate::instance) fn read_row(
        &mut self,
        session: usize,
        key: &Key,
        view: ReadView<'_>,
        context: &mut SimContext,
    ) -> StepResult<Option<RowVersion>> {
        loop {
            let gap = match self.engine.cache.get(key, view) {
                CacheLookup::Hit(version) => return Ok(version.cloned()),
                CacheLookup::Miss(gap) => gap,
            };
            self.fetch(session, gap, POINT_BYTES, context)?;
        }
    }

    /// Fetches a missing key range from storage, or joins a fetch in progress. `Ok` means that the cache
    /// should be consulted again.
    pub(super) fn fetch(
        &mut self,
        session: usize,
        mut gap: CacheGap,
        bytes_max: u32,
        context: &mut SimContext,
    ) -> StepResult {
        let border = table_end_key();
        if gap.start < border && gap.end.as_ref().is_none_or(|end| *end > border) {
            gap.end = Some(border);
        }
        if let Some(fetch) = self.fetches.iter_mut().find(|fetch| fetch.start == gap.start) {
            fetch.waiting.push(session);
            return Err(StatementStopReason::Wait(SessionWait::Fetch));
        }
        let Some((id, at_least)) = self.engine.cache.begin_fetch(gap.clone(), false) else { return Ok(()) };
        self.fetches.push(PendingBlockRead { id, start: gap.start.clone(), waiting: vec![session] });
        let from = self.engine.low_water_mark();
        let CacheGap { start, end } = gap;
        let request =
            BlockRequest { id: 0, start, end, reverse: false, bytes_max, from, newest: false, at_least };
        context.oracle.counts.fetches += 1;
        self.queue_request(SessionRequest::BlockRead(request, id), context);
        Err(StatementStopReason::Wait(SessionWait::Fetch))
    }

    /// Handles the end of a block read. `block` is `None` if the read failed.
    pub(in crate::instance) fn on_fetch_complete(
        &mut self,
        id: BlockFetchId,
        block: Option<RowBlock>,
        context: &mut SimContext,
    ) {
        let at = self.fetches.iter().position(|fetch| fetch.id == id).expect("each fetch completes once");
        let waiting = self.fetches.swap_remove(at).waiting;
        let Some(block) = block else {
            self.engine.cache.abandon_fetch(id);
            for number in waiting {
                self.with_session(number, |instance, session| {
                    if session.state == SessionWait::Fetch {
                        instance.end_transaction(session, Err(TxnFailure::ReadFailed), context);
                    }
                });
            }
            return;
        };
        match self.engine.install_block(id, block) {
            Ok(()) | Err(BlockInstallError::Invalidated) => {}
            Err(error) => panic!("instance {}: {error}", self.index),
        }
        // Let the waiting sessions read the fetched rows before the cache evicts anything, so that no fetch
        // is wasted.
        for number in waiting {
            if self.sessions[number].state == SessionWait::Fetch {
                self.sessions[number].state = SessionWait::Running;
                self.resume_session(number, context);
            }
        }
        self.engine.cache.evict(self.engine.cache_bytes);
    }
}
