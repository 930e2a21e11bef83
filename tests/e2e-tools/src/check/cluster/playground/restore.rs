//! Point-in-time recovery and backtrack for a playground.

use super::super::super::faults::{FaultAction, FaultKind};
use super::super::{ClusterError, RestorableCluster, retry_until_timeout, run};
use super::{PlaygroundCluster, START_TIMEOUT, create_temp_dir, name, unexpected_state};

impl PlaygroundCluster {
    /// Waits until the playground's archive has at least one restore point.
    pub(crate) fn wait_until_restorable(self) -> Result<PlaygroundCluster, ClusterError> {
        let first = || {
            self.state()?["archive"]["earliest_restorable_time"]
                .as_u64()
                .ok_or_else(|| unexpected_state("an earliest restorable time"))
        };
        retry_until_timeout(START_TIMEOUT, first).map(|_| self)
    }
}

impl RestorableCluster for PlaygroundCluster {
    const STORAGE_FAULT: (FaultKind, FaultAction) = (FaultKind::LoseDisk, FaultAction::LoseDisk);

    fn restore_to_new_cluster(&self, _number: u32, time: &str) -> Result<PlaygroundCluster, ClusterError> {
        let dir = create_temp_dir()?;
        let data = dir.path().join("data");
        run(self.command(&["clone", "--port", "0", "--at", time]).arg("--to").arg(&data))?;
        PlaygroundCluster::from_data_dir(&self.node, &data, true, Some(dir))
    }

    fn remove(mut self) -> Result<(), ClusterError> {
        self.started = false;
        run(&mut self.command(&["down"])).map(drop)
    }

    fn backtrack(&self, time: &str) -> Result<(), ClusterError> {
        run(&mut self.command(&["backtrack", "--to", time])).map(drop)
    }

    fn with_archiver_stopped(&self, meanwhile: impl FnOnce()) -> Result<(), ClusterError> {
        let archive = [name(&self.state()?["archive"]).ok_or_else(|| unexpected_state("an archive"))?];
        self.run_on_each("kill", &archive)?;
        meanwhile();
        retry_until_timeout(START_TIMEOUT, || self.run_on_each("start", &archive))
    }
}
