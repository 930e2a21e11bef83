//! The table of faults. A fault that an instance can simulate, and that needs no rule of its own in the judge, is one row.

use std::time::Duration;

use clap::ValueEnum;
use crds::cluster::ClusterMode::{self, MultiMaster, SingleMaster};
use node_error_codes::ER_LOCK_DEADLOCK;
use node_fault_rules::trace::Verb::{self, Delete, Insert, LockingSelect, Select, Update};
use node_sql_types::faults::FaultAction::{self, Disconnect};
use serde::Serialize;

use self::Effect::Simulate;
use self::Need::Mode;
use self::Target::{AfterEachCommit, BeforeEachCommit, EachStatement};

pub const STALE_ENDPOINT_SECONDS: i32 = 3;
pub(crate) const REPLICA_LAG: Duration = Duration::from_secs(1);
pub(crate) const REPLICA_LAG_RULE: &str =
    "ALTER SYSTEM SIMULATE 100 PERCENT READ REPLICA FAILURE FOR INTERVAL 1 MINUTE";
const DEADLOCK: Effect = Simulate(FaultAction::Error(ER_LOCK_DEADLOCK));

macro_rules! faults {
    ($($name:ident => $row:expr,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
        #[serde(rename_all = "kebab-case")]
        pub(crate) enum Fault {
            $($name,)*
        }

        impl Fault {
            pub(crate) fn spec(self) -> FaultSpec {
                match self {
                    $(Self::$name => $row,)*
                }
            }
        }
    };
}

faults! {
    LostRead => row("Connection lost before", EachStatement(&[Select, LockingSelect]), Simulate(Disconnect)),
    Deadlock => row("Deadlock at", EachStatement(&[LockingSelect, Insert, Update, Delete]), DEADLOCK)
        .also_in_later_transactions(),
    Conflict => row("Conflict with another writer at COMMIT", BeforeEachCommit, DEADLOCK)
        .needs(&[Mode(MultiMaster)]),
    LostWrite => row("Connection lost before", EachStatement(&[Insert, Update, Delete]), Simulate(Disconnect)),
    LostCommit => row("Connection lost before COMMIT", BeforeEachCommit, Simulate(Disconnect)),
    LostReply => row("COMMIT succeeds, but its reply is lost", AfterEachCommit, Simulate(Disconnect))
        .also_in_later_transactions(),
    Failover => row("Failover with stale DNS", Target::BeforeMainCommit, Simulate(FaultAction::Failover))
        .needs(&[Mode(SingleMaster), Need::SecondInstance]),
    WriterLoss => row("The writer dies and stays down", Target::BeforeMainCommit, Effect::TakeDown)
        .needs(&[Mode(MultiMaster), Need::SecondInstance]),
    Hang => row("COMMIT hangs", Target::BeforeMainCommit, Effect::Hang),
    IdleDisconnect => row("The idle connections are closed", Target::AfterMainCommit, Effect::CloseConnections)
        .needs(&[Need::ConnectionControl]),
    ReplicaLag => row("The replicas lag by one second", Target::ReplicatedCommit, Effect::ReplicaLag)
        .needs(&[Mode(SingleMaster), Need::OwnWriteOnReplica]),
    ReplicaRemoved => row("A replica is removed during a read", Target::ReplicaRead, Effect::TakeDown)
        .needs(&[Mode(SingleMaster), Need::ReplicaRead, Need::InstanceControl]),
    ReplicaAdded => row("The cluster has no replica, and then gets one", Target::AfterMainCommit, Effect::AddReplicas)
        .needs(&[Mode(SingleMaster), Need::ReplicaRead, Need::InstanceControl]),
    Restart => row("Zero-downtime restart", Target::MainWrite, Simulate(FaultAction::ZeroDowntimeRestart))
        .only_if_named(),
    BlueGreen => row("Blue/green switchover", Target::MainWrite, Effect::SwitchOver)
        .needs(&[Mode(SingleMaster), Need::Switchover]).only_if_named(),
    Race => row("Race", Target::Hold, Effect::Race),
}

/// Where a fault is aimed. The main transaction is the first of the kind that is most likely to do harm.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Target {
    /// Each distinct statement with one of these verbs, in each kind of transaction.
    EachStatement(&'static [Verb]),
    BeforeEachCommit,
    AfterEachCommit,
    /// The last write of the main transaction.
    MainWrite,
    BeforeMainCommit,
    AfterMainCommit,
    /// The first commit whose changes are read from a replica.
    ReplicatedCommit,
    ReplicaRead,
    /// The places that [`super::races`] chooses.
    Hold,
}

#[derive(Clone, PartialEq)]
pub(crate) enum Effect {
    Simulate(FaultAction),
    Hang,
    TakeDown,
    AddReplicas,
    SwitchOver,
    /// It lasts for the whole run.
    ReplicaLag,
    /// It happens before the run.
    CloseConnections,
    Race,
}

/// A condition without which a fault cannot happen.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Need {
    Mode(ClusterMode),
    SecondInstance,
    ReplicaRead,
    OwnWriteOnReplica,
    InstanceControl,
    ConnectionControl,
    Switchover,
}

pub(crate) struct FaultSpec {
    /// For a fault at a statement, the report continues the title with that statement.
    pub(crate) title: &'static str,
    pub(crate) target: Target,
    pub(crate) effect: Effect,
    pub(crate) needs: &'static [Need],
    /// Whether it also hits the second and the last transaction of a kind.
    pub(crate) hits_later_transactions: bool,
    is_default: bool,
}

fn row(title: &'static str, target: Target, effect: Effect) -> FaultSpec {
    FaultSpec { title, target, effect, needs: &[], hits_later_transactions: false, is_default: true }
}

impl FaultSpec {
    fn needs(self, needs: &'static [Need]) -> Self {
        Self { needs, ..self }
    }

    fn also_in_later_transactions(self) -> Self {
        Self { hits_later_transactions: true, ..self }
    }

    fn only_if_named(self) -> Self {
        Self { is_default: false, ..self }
    }
}

impl Fault {
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// `named` has the values of `--scenarios`.
    pub(crate) fn is_selected(self, named: &[Self]) -> bool {
        named.contains(&self) || named.is_empty() && self.spec().is_default
    }

    /// Returns whether the fault affects only one transaction, and is tried on every kind.
    pub(crate) fn is_per_transaction(self) -> bool {
        matches!(self.spec().target, EachStatement(_) | BeforeEachCommit | AfterEachCommit)
    }

    /// Returns whether the fault can roll back a transaction between its writes.
    pub(crate) fn hits_writes(self) -> bool {
        match self.spec().target {
            EachStatement(verbs) => verbs.iter().any(|verb| verb.is_write()),
            target => target == Target::MainWrite,
        }
    }
}
