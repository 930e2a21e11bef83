//! What Linux and macOS do differently. Other crates use only calls that both have.
//!
//! A function has two versions only where the portable one would cost Linux speed or a guarantee. The tests on Linux
//! also run the portable version, unless it needs a call that only macOS has.

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
compile_error!("Borealis runs on Linux and macOS");

pub mod file;
pub mod host;
pub mod poller;
pub mod processes;
pub mod socket;
pub mod terminal;
pub mod thread;
pub mod tied_child;
pub mod timer;
