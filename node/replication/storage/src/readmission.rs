//! Readmission, by which a storage node that has lost its data copies the volume from its peers and votes
//! again. This module performs the actions that `node_core::join` decides on.

use std::time::{Duration, Instant};

use node_core::ids::VersionVector;
use node_core::membership::DiskGeneration;
use node_core::readmission::Readmission;
use node_core::wire::Membership;

use crate::accept_log::{AcceptLog, AcceptLogError};
use crate::applier::ApplyTask;
use crate::damage;
use crate::driver::{DriverError, StorageDriver};
use crate::membership;
use crate::reads::error_chain;
use crate::status::add_to_counter;

const PROGRESS_LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Timing of the copy of all rows from a peer, for progress logging.
pub(crate) struct CopyProgress {
    started_at: Instant,
    logged_at: Instant,
}

impl StorageDriver {
    /// Periodically logs the progress of copying the volume from a peer.
    pub(crate) fn log_copy_progress(&mut self, now: Instant) {
        let Some(join) = self.state_machine.readmission() else { return };
        let progress = self.copy_progress.get_or_insert(CopyProgress { started_at: now, logged_at: now });
        if now.saturating_duration_since(progress.logged_at) >= PROGRESS_LOG_INTERVAL {
            progress.logged_at = now;
            tracing::info!(
                state = join.describe(),
                "rebuilding this storage node from the other storage nodes"
            );
        }
    }

    pub(crate) fn begin_copy(&mut self, base: VersionVector) {
        self.shared.apply_queue.push_copy_task(ApplyTask::BeginCopy(base.clone()));
        *self.shared.applied.lock() = base.clone();
        self.shared.feed.reset(base);
    }

    /// Makes this node a voting member of the volume again, with a new accept log whose first records hold
    /// the node's current state.
    pub(crate) fn readmit(
        &mut self,
        membership: Membership,
        generation: DiskGeneration,
    ) -> Result<(), DriverError> {
        let dir = &self.shared.config.data_dir;
        let begin = || -> Result<_, AcceptLogError> {
            AcceptLog::discard(&dir.join("log"))?;
            let mut log = AcceptLog::open(&dir.join("log"), &mut |_| {})?;
            let segment = log.start_segment(&self.state_machine.segment_header())?;
            Ok((log, segment))
        };
        let (log, segment) = begin().map_err(DriverError::Readmission)?;
        membership::store(dir, &self.identity, membership, generation).map_err(DriverError::Membership)?;
        if let Err(error) = damage::clear_damage_marker(dir) {
            // Only log the failure: if the damage marker file remains, the next start copies the rows again.
            tracing::error!(error = %error_chain(&error), "failed to remove the file that marks this storage node's data as damaged");
        }
        let bytes = self.state_machine.readmission().map_or(0, Readmission::bytes);
        let milliseconds =
            self.copy_progress.take().map_or(0, |progress| progress.started_at.elapsed().as_millis());
        let milliseconds = u64::try_from(milliseconds).unwrap_or(u64::MAX);
        self.log = Some(log);
        self.state_machine.on_readmitted(membership, generation, segment);
        *self.shared.membership.lock() = membership;
        self.shared.membership_changed.send_replace(());
        add_to_counter(&self.shared.counters.readmissions, 1);
        let generation = generation.number;
        tracing::info!(
            milliseconds,
            bytes,
            generation,
            "this storage node has been rebuilt and accepts writes again"
        );
        Ok(())
    }
}
