//! The moments of a playground.

use super::super::super::faults::{Deed, FaultKind};
use super::super::{ClusterError, Past, persist, run};
use super::{Playground, START_PATIENCE, lacks, name, temporary};

impl Playground {
    /// Waits until there is a first moment.
    pub(crate) fn recording(self) -> Result<Playground, ClusterError> {
        let first =
            || self.state()?["archive"]["earliest_restorable_time"].as_u64().ok_or_else(|| lacks("a moment"));
        persist(START_PATIENCE, first).map(|_| self)
    }
}

impl Past for Playground {
    const STORAGE_FAULT: (FaultKind, Deed) = (FaultKind::LoseDisk, Deed::LoseDisk);

    fn copy(&self, _number: u32, time: &str) -> Result<Playground, ClusterError> {
        let dir = temporary()?;
        let data = dir.path().join("data");
        run(self.command(&["clone", "--port", "0", "--at", time]).arg("--to").arg(&data))?;
        Playground::at(&self.node, &data, true, Some(dir))
    }

    fn remove(mut self) -> Result<(), ClusterError> {
        self.started = false;
        run(&mut self.command(&["down"])).map(drop)
    }

    fn go_back(&self, time: &str) -> Result<(), ClusterError> {
        run(&mut self.command(&["backtrack", "--to", time])).map(drop)
    }

    fn without_archive(&self, meanwhile: impl FnOnce()) -> Result<(), ClusterError> {
        let archive = [name(&self.state()?["archive"]).ok_or_else(|| lacks("an archive"))?];
        self.each("kill", &archive)?;
        meanwhile();
        persist(START_PATIENCE, || self.each("start", &archive))
    }
}
