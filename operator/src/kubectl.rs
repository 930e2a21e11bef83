//! The `kubectl aurora` plugin, which is this binary installed on the PATH as `kubectl-aurora`.
//!
//! The plugin runs `kubectl` for every request, so it uses the same kubeconfig, authentication and RBAC
//! permissions.

mod args;
mod backtrack;
mod blue_green;
mod client;
mod clone;
mod cluster;
mod connect;
mod console_proxy;
mod diagnostics_report;
mod error;
mod fault_rules;
mod faults;
mod forwarder;
mod interrupts;
mod kill;
mod port_forward;
mod realism;
mod replace_volume;
mod routes;
mod snapshots;
mod status;
mod test;
mod timed_faults;
mod tunnel;
mod upgrade;
mod upgrade_check;
mod verify;
mod watch;
mod writer_session;

use std::process::ExitCode;

use clap::CommandFactory;
use clap_complete::Shell;

use args::{PluginArgs, PluginCommand};
use client::Kubectl;
pub(crate) use clone::clone_spec;
use error::PluginError;

/// The executable name under which the binary acts as the plugin.
pub(crate) const PLUGIN_NAME: &str = "kubectl-aurora";

/// Parses the command line and runs the plugin command.
pub(crate) fn run() -> ExitCode {
    let PluginArgs { options, command } =
        PluginArgs::parse_normalized(std::env::args_os()).unwrap_or_else(|error| error.exit());
    // Dropping the runtime kills the kubectl processes that background tasks have started.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let result = runtime.map_err(PluginError::Runtime).and_then(|runtime| {
        run_command(&Kubectl::new(&options, runtime.handle().clone()), options.cluster.as_deref(), command)
    });
    result.unwrap_or_else(|error| {
        client::print_error(&format!("error: {}", crate::controller::format_error_chain(&error)));
        ExitCode::FAILURE
    })
}

fn run_command(
    kubectl: &Kubectl,
    cluster: Option<&str>,
    command: PluginCommand,
) -> Result<ExitCode, PluginError> {
    match command {
        PluginCommand::Status { output, .. } => status::status(kubectl, cluster, output),
        PluginCommand::Watch(args) => watch::watch(kubectl, cluster, &args),
        PluginCommand::Test(args) => Ok(test::test(kubectl, cluster, &args)),
        PluginCommand::PortForward(args) => port_forward::forward_ports(kubectl, cluster, &args),
        PluginCommand::Failover { instance, .. } => status::fail_over(kubectl, cluster, instance.as_ref()),
        PluginCommand::Backtrack { snapshot: Some(snapshot), .. } => {
            backtrack::backtrack(kubectl, cluster, &snapshot)
        }
        PluginCommand::Backtrack { to, .. } => {
            let time = backtrack::format_past_time(to.expect("the parser requires a time or a snapshot"))?;
            backtrack::backtrack(kubectl, cluster, &time)
        }
        PluginCommand::Clone { name, at, snapshot, .. } => {
            clone::clone_cluster(kubectl, cluster, &name, at, snapshot)
        }
        PluginCommand::Snapshot { name, .. } => snapshots::create(kubectl, cluster, &name),
        PluginCommand::Snapshots { name: None, output, .. } => {
            snapshots::list_snapshots(kubectl, cluster, output)
        }
        PluginCommand::Snapshots { name: Some(name), .. } => snapshots::delete(kubectl, cluster, &name),
        PluginCommand::Completion { shell } => {
            client::print_line(completion_script(shell).trim_end());
            Ok(ExitCode::SUCCESS)
        }
        PluginCommand::Verify(args) => verify::verify(kubectl, cluster, &args),
        PluginCommand::Upgrade { image, .. } => upgrade::upgrade(kubectl, cluster, image.as_deref()),
        PluginCommand::UpgradeCheck { output, .. } => upgrade_check::upgrade_check(kubectl, cluster, output),
        PluginCommand::BlueGreen(command) => blue_green::run(kubectl, cluster, command),
        PluginCommand::Replace { node, .. } => replace_volume::replace_storage_node(kubectl, cluster, &node),
        PluginCommand::Connect { instance, arguments, .. } => {
            connect::connect(kubectl, cluster, instance.as_ref(), &arguments)
        }
        PluginCommand::Break(fault) => faults::inject_fault(kubectl, cluster, &fault),
        PluginCommand::Realism { settings } => realism::run_realism(kubectl, cluster, &settings),
        PluginCommand::Console { port, operator, .. } => {
            connect::open_console(kubectl, cluster, port, &operator)
        }
        PluginCommand::Report { output, operator, .. } => {
            diagnostics_report::write_report(kubectl, cluster, output.as_deref(), &operator)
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
