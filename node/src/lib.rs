//! `borealis-node`, the binary that runs every process of a cluster.
//!
//! This file parses the arguments, starts logging and runs a role. The roles are implemented in
//! `node-storage`, `node-instance` and `node-playground`. The crate is a library so that the image can
//! combine it with the operator in one binary.

mod archive;
mod args;
#[cfg(test)]
mod command_tests;
mod credentials;
mod export;
mod faults;
mod http;
mod immediate_exit;
mod instance;
mod memory;
mod metrics;
mod object_store;
mod role;
mod storage;
mod telemetry;
mod verify;

use std::io::Write;
use std::process::ExitCode;

use clap::CommandFactory;
use clap_complete::Shell;
use mimalloc::MiMalloc;

use crate::args::{Arguments, NodeCommand};
use crate::immediate_exit::exit_on_sigquit;
use crate::role::NodeRoleError;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Parses the command line, runs the command and returns its exit code.
pub fn main() -> ExitCode {
    node_os::tied_child::run_watchdog_if_requested();
    let arguments = args::parse(std::env::args_os()).unwrap_or_else(|error| error.exit());
    let interactive =
        matches!(&arguments.command, NodeCommand::Playground(args) if !args.runs_in_background());
    if let Err(error) = telemetry::start(&arguments.telemetry, interactive) {
        eprintln!("borealis-node: {error}");
        return ExitCode::from(2);
    }
    node_os::file::raise_open_file_limit();
    memory::start_purge_thread();
    let result = match arguments.command {
        NodeCommand::Storage(args) => role::run(exit_on_sigquit(storage::run(*args))),
        NodeCommand::Instance(args) => role::run(exit_on_sigquit(instance::run(*args))),
        NodeCommand::Archive(args) => role::run(archive::run(*args)),
        NodeCommand::Completion { shell } => print_completion_script(shell),
        NodeCommand::Rebuild(args) => archive::rebuild(&args),
        NodeCommand::Bootstrap(args) => role::run(archive::bootstrap(args)),
        NodeCommand::Recover(args) => role::run(object_store::recover(args)),
        NodeCommand::Fault(args) => role::run(faults::run_command(args)),
        NodeCommand::Verify(args) => role::run(verify::run(*args)),
        NodeCommand::Playground(args) => {
            node_playground::run(&args, role::check_parameter, export::export_live_rows)
                .map_err(NodeRoleError::Playground)
        }
        NodeCommand::Container(args) => node_playground::run_container(
            &args,
            role::check_parameter,
            node_instance::variable_list::list_variables,
        )
        .map_err(NodeRoleError::Playground),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // The exit code must be right even if standard error is a file on a full disk.
            let _ = writeln!(std::io::stderr(), "borealis-node: {}", node_storage::error_chain(&error));
            ExitCode::from(error.exit_code())
        }
    }
}

fn print_completion_script(shell: Shell) -> Result<(), NodeRoleError> {
    // The generator panics on a write error, so it writes to memory.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Arguments::command(), "borealis-node", &mut script);
    // The generated bash script encodes the hyphen in the binary's name in two different ways, so its `case`
    // patterns would never match. Make them the same.
    let script = String::from_utf8_lossy(&script).replace("borealis__subcmd__node", "borealis__node");
    match std::io::stdout().write_all(script.as_bytes()) {
        Err(source) if source.kind() != std::io::ErrorKind::BrokenPipe => {
            Err(NodeRoleError::System { action: "print the completion script", source })
        }
        Ok(()) | Err(_) => Ok(()),
    }
}
