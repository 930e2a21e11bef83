//! Faults with a duration, which a node applies to itself (`docs/rfcs/0026-timed-faults.md`).

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

/// Environment variable with the path of the file from which a node reads its [`Fault`].
pub const FAULT_FILE_VARIABLE: &str = "BOREALIS_FAULT_FILE";
/// The longest fault.
pub const FAULT_DURATION_MAX: Duration = Duration::from_hours(24);

/// A fault of one node: the contents of its fault file, and a field of its status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// What happens to the node.
    pub kind: FaultKind,
    /// When the fault ends, in milliseconds since the Unix epoch on the node's clock.
    pub until: u64,
}

/// What a fault does to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// The process crashes and does not start again.
    KeepDown,
    /// The process stops running, and its connections stay open.
    Freeze,
    /// The node exchanges no traffic with other nodes.
    Isolate,
    /// The node receives no traffic from other nodes.
    IsolateInbound,
    /// The node sends no traffic to other nodes.
    IsolateOutbound,
}

impl Fault {
    /// Returns a fault that lasts for `duration` from now.
    pub fn starting_now(kind: FaultKind, duration: Duration) -> Fault {
        Fault { kind, until: u64::try_from((unix_time() + duration).as_millis()).unwrap_or(u64::MAX) }
    }

    /// Returns the fault in a fault file, unless it has ended.
    pub fn read(file: &Path) -> Option<Fault> {
        Fault::parse(&std::fs::read(file).ok()?)
    }

    /// Returns the contents of a fault file with this fault, or with none.
    pub fn file_contents(fault: Option<Fault>) -> Vec<u8> {
        serde_json::to_vec(&fault).expect("a fault serializes to JSON")
    }

    fn parse(json: &[u8]) -> Option<Fault> {
        let fault: Fault = serde_json::from_slice(json).ok()?;
        fault.remaining().is_some_and(|remaining| remaining <= FAULT_DURATION_MAX).then_some(fault)
    }

    /// Returns the time until the fault ends, or `None` if it has ended.
    pub fn remaining(&self) -> Option<Duration> {
        Duration::from_millis(self.until).checked_sub(unix_time())
    }
}

fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

impl FaultKind {
    /// Returns whether the node does no work at all.
    pub fn stops_node(self) -> bool {
        matches!(self, FaultKind::KeepDown | FaultKind::Freeze)
    }

    /// Returns the words that complete the sentence "shop-0 is …".
    pub fn describe(self) -> &'static str {
        match self {
            FaultKind::KeepDown => "kept down",
            FaultKind::Freeze => "frozen",
            FaultKind::Isolate => "isolated",
            FaultKind::IsolateInbound => "isolated (inbound)",
            FaultKind::IsolateOutbound => "isolated (outbound)",
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(out)
    }
}

impl FromStr for FaultKind {
    type Err = serde::de::value::Error;
    fn from_str(text: &str) -> Result<FaultKind, Self::Err> {
        FaultKind::deserialize(serde::de::value::StrDeserializer::new(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_has_one_spelling_in_json_and_on_command_lines() {
        let fault = Fault { kind: FaultKind::IsolateInbound, until: 5 };
        assert_eq!(serde_json::to_string(&fault).unwrap(), r#"{"kind":"isolate-inbound","until":5}"#);
        assert_eq!(FaultKind::KeepDown.to_string(), "keep-down");
        assert_eq!("keep-down".parse(), Ok(FaultKind::KeepDown));
    }

    #[test]
    fn only_a_valid_fault_that_has_not_ended_applies() {
        let parse = |fault: Fault| Fault::parse(&Fault::file_contents(Some(fault)));
        let fault = Fault::starting_now(FaultKind::Freeze, FAULT_DURATION_MAX);
        assert_eq!(parse(fault), Some(fault));
        assert_eq!([1, u64::MAX].map(|until| parse(Fault { until, ..fault })), [None, None]);
        assert_eq!(Fault::parse(&Fault::file_contents(None)), None);
        assert_eq!(Fault::parse(b"{"), None);
    }
}
