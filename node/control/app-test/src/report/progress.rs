//! What a test says on standard error while it runs.

use std::time::Duration;

use super::titles::title;
use crate::output::print_notice;
use crate::plan::label::Label;

pub(crate) enum Progress<'a> {
    RunningCommand,
    WatchingTraffic,
    Faults { count: usize, jobs: usize },
    UntestedThreads,
    SerialOrders { rival: &'a str },
    Recording { url: &'a str },
    Request { name: &'a str, repeats_tests: bool, restarts: bool },
    ClusterFault(&'a Label),
    Finding { name: &'a str, headline: &'a str },
    FailedTests(&'a str),
    Copy { number: usize },
    NoCopy { reason: &'a str },
    Remaining { done: usize, total: usize, time: Duration },
}

impl Progress<'_> {
    pub(crate) fn print(self) {
        print_notice(&match self {
            Self::RunningCommand => "Running the command without faults.".to_owned(),
            Self::WatchingTraffic => "Watching the traffic without faults.".to_owned(),
            Self::Faults { count, jobs } => {
                let parallel = if jobs > 1 { format!(", {jobs} at a time") } else { String::new() };
                format!("Running {count} fault scenario{}{parallel}.", if count == 1 { "" } else { "s" })
            }
            Self::UntestedThreads => {
                "\nThe command has threads. To test their races, add `race` to --scenarios.".to_owned()
            }
            Self::SerialOrders { rival } => format!("\nRunning the command and `{rival}` in both orders."),
            Self::Recording { url } => format!("Recording the tests' requests through {url}."),
            Self::Request { name, restarts: true, repeats_tests } => format!(
                "Testing {name}. It depends on the server's memory, so each run restarts it{}.",
                if repeats_tests { " and repeats the earlier tests" } else { "" }
            ),
            Self::Request { name, repeats_tests: true, .. } => format!(
                "Testing {name}. It depends on state outside the database, so each run repeats the earlier tests."
            ),
            Self::Request { name, .. } => format!("Testing {name}."),
            Self::Finding { name, headline } => format!("Found in {name}: {headline}."),
            Self::FailedTests(text) => {
                format!("Warning: {text}\nThe requests that they have sent are tested anyway.")
            }
            Self::Copy { number } => format!("Copy {number} of the server and its data runs scenarios too."),
            Self::NoCopy { reason } => format!("No further scenarios run in parallel, because {reason}"),
            Self::Remaining { done, total, time } => {
                let (count, unit) = match time.as_secs() {
                    seconds @ ..90 => (seconds, "s"),
                    seconds => ((seconds + 30) / 60, "min"),
                };
                format!("{} % done, about {count} {unit} left.", 100 * done / total)
            }
            Self::ClusterFault(label) => format!("Testing a fault of the cluster: {}.", title(label)),
        });
    }
}
