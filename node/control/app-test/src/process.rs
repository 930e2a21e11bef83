//! The processes of programs and servers.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::process::{Child, Command};

use rustix::process::{Pid, Signal, kill_process_group};

use crate::observation::run::Exit;
use crate::{Cluster, TestError, watchdog};

const OUTPUT_LINES: usize = 20;
const OUTPUT_BYTES_MAX: u64 = 64 * 1024;

/// Dropping it kills its process group.
pub(crate) struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
        watchdog::forget(&self.0);
        _ = self.0.wait();
    }
}

impl Process {
    pub(crate) fn spawn(cluster: &dyn Cluster, command: Command, output: File) -> io::Result<Self> {
        watchdog::watch(command, |command| cluster.spawn(command, output)).map(Self)
    }

    pub(crate) fn exit(&mut self) -> Result<Option<Exit>, TestError> {
        Ok(self.0.try_wait()?.map(Exit::from))
    }
}

/// Returns them without colour codes.
pub(crate) fn last_lines(output: impl AsRef<Path>) -> Vec<String> {
    let mut bytes = Vec::new();
    // Missing output changes no verdict.
    _ = File::open(output).and_then(|mut file| {
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX)))?;
        file.read_to_end(&mut bytes)
    });
    let text = anstream::adapter::strip_str(&String::from_utf8_lossy(&bytes)).to_string();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(OUTPUT_LINES)..].iter().map(|line| (*line).to_owned()).collect()
}

/// Returns the last lines for the end of an error, each after a line break.
pub(crate) fn quote_output(output: impl AsRef<Path>) -> String {
    last_lines(output).iter().map(|line| format!("\n  {line}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_has_no_colour_codes() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "\x1b[96mINFO\x1b[0m\tcafé\r\nend\n").unwrap();
        assert_eq!(last_lines(&file), ["INFO\tcafé", "end"]);
    }
}
