//! The `kubectl aurora` plugin, which is this binary installed on the PATH as `kubectl-aurora`.
//!
//! The plugin runs `kubectl` for every request, so it uses the same kubeconfig, authentication and RBAC
//! permissions.

mod args;
mod client;
mod diagnostics_report;
mod error;
mod faults;
mod port_forward;
mod realism;
mod replace_volume;
mod restore;
mod snapshots;
mod status;
mod upgrade;
mod verify;

use std::process::ExitCode;

use clap::CommandFactory;
use clap_complete::Shell;
use crds::target_time::format_unix_ms;

use args::{PluginArgs, PluginCommand};
use client::Kubectl;

/// The executable name under which the binary acts as the plugin.
pub(crate) const PLUGIN_NAME: &str = "kubectl-aurora";

/// Parses the command line and runs the plugin command.
pub(crate) fn run() -> ExitCode {
    let PluginArgs { options, command } =
        PluginArgs::parse_normalized(std::env::args_os()).unwrap_or_else(|error| error.exit());
    let kubectl = Kubectl::new(options.namespace, options.context, options.kubeconfig);
    let cluster = options.cluster.as_deref();
    let result = match command {
        PluginCommand::Status { output, .. } => status::status(&kubectl, cluster, output),
        PluginCommand::Failover { instance } => status::fail_over(&kubectl, cluster, instance.as_deref()),
        PluginCommand::Backtrack { to, snapshot, .. } => {
            let time = || format_unix_ms(to.expect("the parser requires a time or a snapshot").to_unix_ms());
            restore::backtrack(&kubectl, cluster, &snapshot.unwrap_or_else(time))
        }
        PluginCommand::Clone { name, at, snapshot, .. } => {
            restore::clone_cluster(&kubectl, cluster, &name, at, snapshot)
        }
        PluginCommand::Snapshot { name, .. } => snapshots::create(&kubectl, cluster, &name),
        PluginCommand::Snapshots { name: None, output, .. } => {
            snapshots::list_snapshots(&kubectl, cluster, output)
        }
        PluginCommand::Snapshots { name: Some(name), .. } => snapshots::delete(&kubectl, cluster, &name),
        PluginCommand::Completion { shell } => {
            client::print_line(completion_script(shell).trim_end());
            Ok(ExitCode::SUCCESS)
        }
        PluginCommand::Verify(args) => verify::verify(&kubectl, cluster, &args),
        PluginCommand::Upgrade { image } => upgrade::upgrade(&kubectl, cluster, image.as_deref()),
        PluginCommand::Replace { node } => replace_volume::replace_storage_node(&kubectl, cluster, &node),
        PluginCommand::Connect { instance, arguments } => {
            port_forward::connect(&kubectl, cluster, instance.as_deref(), &arguments)
        }
        PluginCommand::Break(fault) => faults::inject_fault(&kubectl, cluster, &fault),
        PluginCommand::Realism { settings } => realism::run_realism(&kubectl, cluster, &settings),
        PluginCommand::Console { port, operator } => {
            port_forward::open_console(&kubectl, cluster, port, &operator)
        }
        PluginCommand::Report { output, operator } => {
            diagnostics_report::write_report(&kubectl, cluster, output.as_deref(), &operator)
        }
    };
    match result {
        Ok(code) => code,
        Err(error) => {
            client::print_error(&format!("error: {}", crate::controller::format_error_chain(&error)));
            ExitCode::FAILURE
        }
    }
}

fn completion_script(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut PluginArgs::command(), PLUGIN_NAME, &mut script);
    // The Bash generator encodes the hyphen in the binary's name in two different ways, so its `case` labels
    // for subcommands would never match.
    String::from_utf8_lossy(&script).replace("kubectl__subcmd__aurora", "kubectl__aurora")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bash_completes_nested_subcommands() {
        let complete = "COMP_WORDS=(kubectl-aurora break he); COMP_CWORD=2
            _kubectl__aurora kubectl-aurora he break; echo ${COMPREPLY[0]}";
        let script = format!("{}\n{complete}", completion_script(Shell::Bash));
        let output = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), "heal\n");
    }
}
