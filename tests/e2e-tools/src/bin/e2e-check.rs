//! Injects random faults into a cluster under load and checks the clients' history for consistency. See
//! `--help`.

use std::process::ExitCode;

use clap::Parser;

fn main() -> ExitCode {
    e2e::check::main(&e2e::check::CheckArgs::parse())
}
