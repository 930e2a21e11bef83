//! The subcommands of `break` that start a [`Fault`](crate::Fault). The kubectl plugin and the playground share
//! them.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

use crate::{FAULT_DURATION_MAX, FaultKind, parse_duration};

/// A command that starts a fault with a duration.
#[derive(Debug, Subcommand)]
pub enum TimedFaultCommand {
    /// Crash nodes and keep them down for a time. Their connections close, and new ones are refused.
    #[command(visible_alias = "down")]
    KeepDown(TimedFaultArgs),
    /// Freeze nodes for a time, as if their host had hung. Their connections stay open and get no response.
    Freeze(TimedFaultArgs),
    /// Cut nodes off from all other nodes for a time. Clients can still reach an isolated instance.
    Isolate {
        /// The nodes and the duration.
        #[command(flatten)]
        args: TimedFaultArgs,
        /// The traffic to block.
        #[arg(long, value_enum, default_value_t = Direction::Both)]
        direction: Direction,
    },
}

/// The nodes that a fault affects, and its duration.
#[derive(Debug, Args)]
pub struct TimedFaultArgs {
    /// Instances, storage nodes or zones, or `writer` for the writer of a single-master cluster. Default: writer.
    #[arg(value_name = "TARGET")]
    pub targets: Vec<String>,
    /// How long the fault lasts, such as 30s or 5m. It then ends automatically. `break heal` ends it earlier.
    #[arg(long = "for", value_name = "DURATION", default_value = "60s", value_parser = parse_fault_duration)]
    pub duration: Duration,
}

/// The direction of traffic between an isolated node and the other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Direction {
    /// All traffic.
    Both,
    /// What the node receives.
    Inbound,
    /// What the node sends.
    Outbound,
}

impl TimedFaultCommand {
    /// Returns the kind of fault that the command starts, and its arguments.
    pub fn kind_and_args(&self) -> (FaultKind, &TimedFaultArgs) {
        match self {
            TimedFaultCommand::KeepDown(args) => (FaultKind::KeepDown, args),
            TimedFaultCommand::Freeze(args) => (FaultKind::Freeze, args),
            TimedFaultCommand::Isolate { args, direction } => match direction {
                Direction::Both => (FaultKind::Isolate, args),
                Direction::Inbound => (FaultKind::IsolateInbound, args),
                Direction::Outbound => (FaultKind::IsolateOutbound, args),
            },
        }
    }
}

/// Parses the duration of a fault.
pub fn parse_fault_duration(text: &str) -> Result<Duration, &'static str> {
    let duration = parse_duration(text).filter(|length| !length.is_zero() && *length <= FAULT_DURATION_MAX);
    duration.ok_or("must be a duration from 1s to 24h, with a unit, such as 30s or 5m")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_needs_a_unit_and_is_bounded() {
        assert_eq!(parse_fault_duration("1m30s"), Ok(Duration::from_secs(90)));
        assert_eq!(parse_fault_duration("24h"), Ok(FAULT_DURATION_MAX));
        for invalid in ["", "60", "0s", "-5s", "24h1s", "1.5m", "5é"] {
            assert!(parse_fault_duration(invalid).is_err(), "{invalid}");
        }
    }
}
