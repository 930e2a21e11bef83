//! A small dedicated file system for one storage node, so that tests can really fill its disk.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A mounted tmpfs; unmounted when dropped.
pub(crate) struct Tmpfs {
    path: PathBuf,
}

impl Tmpfs {
    /// Mounts a tmpfs of the given size. If that is impossible, prints the reason and returns `None`.
    pub(crate) fn mount(path: &Path, mebibytes: u32) -> Option<Tmpfs> {
        std::fs::create_dir_all(path).expect("a directory");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", &format!("size={mebibytes}m"), "borealis-test"]).arg(path);
        let mounted = mount.output().map_err(|error| error.to_string()).and_then(|output| {
            let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            if output.status.success() { Ok(()) } else { Err(stderr) }
        });
        if let Err(reason) = mounted {
            assert!(std::env::var_os("CI").is_none(), "CI must run every test, but mount failed: {reason}");
            // Written directly, because the test harness hides what a passing test prints.
            let _ = writeln!(std::io::stderr(), "skipped: mounting a tmpfs needs root: {reason}");
            return None;
        }
        Some(Tmpfs { path: path.to_owned() })
    }
    pub(crate) fn fill(&self) {
        let mut ballast = std::fs::File::create(self.path.join("ballast")).expect("a file");
        // Write ever smaller blocks, to fill the last page too.
        for piece in [1 << 20, 1 << 16, 1 << 12] {
            let zeros = vec![0u8; piece];
            while ballast.write_all(&zeros).is_ok() {}
        }
    }
    pub(crate) fn empty(&self) {
        std::fs::remove_file(self.path.join("ballast")).expect("it was filled");
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        // Unmount lazily: a node that still has files open releases them when it exits.
        let unmounted = Command::new("umount").arg("-l").arg(&self.path).status();
        if !unmounted.is_ok_and(|status| status.success()) {
            eprintln!("{:?} stays mounted", self.path);
        }
    }
}
