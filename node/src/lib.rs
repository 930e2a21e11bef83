//! `borealis-node`: every process of a cluster, by role.
//!
//! This file parses arguments, starts logging and runs a role; the roles are in `node-storage`, `node-instance`
//! and `node-playground`. It is a library for the sake of the image, whose one program is the operator as well.

mod archive;
mod args;
mod credentials;
mod export;
mod http;
mod instance;
mod memory;
mod metrics;
mod role;
mod storage;
mod store;
mod telemetry;
mod verify;

use std::io::Write;
use std::process::ExitCode;

use clap::Parser;
use mimalloc::MiMalloc;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::args::{Arguments, Role};
use crate::role::RoleError;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The whole program: does what the command line says.
pub fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Err(text) = telemetry::start(&arguments.telemetry) {
        eprintln!("borealis-node: {text}");
        return ExitCode::from(2);
    }
    allow_many_open_files();
    memory::give_back();
    let ended = match arguments.role {
        Role::Storage(args) => role::run(storage::run(*args)),
        Role::Instance(args) => role::run(instance::run(*args)),
        Role::Archive(args) => role::run(archive::run(*args)),
        Role::Rebuild(args) => archive::rebuild(&args),
        Role::Begin(args) => role::run(archive::begin(args)),
        Role::Recover(args) => role::run(store::recover(args)),
        Role::Verify(args) => role::run(verify::run(*args)),
        Role::Playground(args) => node_playground::run(&args, role::check_parameter, export::live_rows)
            .map_err(RoleError::Playground),
        Role::Container(args) => {
            node_playground::run_container(&args, role::check_parameter).map_err(RoleError::Playground)
        }
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // The exit code must be right even if standard error is a file on a full disk.
            let _ = writeln!(std::io::stderr(), "borealis-node: {}", node_storage::chain(&error));
            ExitCode::from(error.exit_code())
        }
    }
}

/// Takes as many open files as this process may have: every client connection is one, and many systems begin
/// with 1,024. The playground's children inherit it.
fn allow_many_open_files() {
    let limit = getrlimit(Resource::Nofile);
    // A system that refuses leaves the limit as it was, which is enough for a small cluster.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum });
}
