//! Models the order in which transactions are applied (`node_core::apply_order`), and the rule for when an
//! instance acknowledges a commit.
//!
//! There are two instances. Each writes a stream, an ordered sequence of two transactions, and applies both
//! instances' streams. Voting is abstracted away: at some point each transaction is either committed or
//! aborted.

use std::time::Instant;

use stateright::{Model, Property};

use super::injected_bugs::{InjectedProtocolBug, ProtocolRules};
use super::properties::TIME_LEFT;

const STREAMS: usize = 2;
const STREAM_LENGTH: usize = 2;

/// Property V1: a snapshot that contains a transaction also contains every transaction that it had seen.
pub(crate) const CAUSAL: &str = "V1 causally closed";
/// Property V2: a transaction is acknowledged only after all earlier transactions of the same writer are
/// decided.
pub(crate) const PREFIX: &str = "V2 decided prefix";
/// Property V3: once all transactions are decided, every instance eventually applies them all.
pub(crate) const APPLIED: &str = "V3 applied";
/// Witness (a state that must be reachable): two instances apply two transactions in different orders.
pub(crate) const LONG_FORK: &str = "W9 long fork";
/// Witness (a state that must be reachable): a transaction is decided before an earlier one of the same
/// writer.
pub(crate) const DECIDED_OUT_OF_ORDER: &str = "W10 decided early";

/// The stage that a transaction has reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum TxnProgress {
    #[default]
    NotProposed,
    /// Proposed but undecided.
    Proposed,
    Committed,
    /// Aborted, which leaves a gap in the writer's sequence of transactions.
    Aborted,
}

type StreamPositions = [u8; STREAMS];

/// One transaction in a writer's ordered sequence of transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct StreamTxn {
    progress: TxnProgress,
    vector: StreamPositions,
    seen: u8,
    acknowledged: bool,
}

/// The state of both writers' transactions, and how far each instance has applied them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct TxnOrderingState {
    streams: [[StreamTxn; STREAM_LENGTH]; STREAMS],
    applied: [StreamPositions; STREAMS],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TxnOrderingStep {
    /// The instance proposes its next transaction, after linearizable reads of the committed transactions in
    /// `read`.
    Propose { instance: usize, read: u8 },
    /// A transaction is decided.
    Decide { stream: usize, index: usize, progress: TxnProgress },
    /// The instance `subscriber` applies the next transaction of the writer `stream`.
    Apply { subscriber: usize, stream: usize },
    /// The commit is acknowledged to the client.
    Acknowledge { stream: usize, index: usize },
}

pub(crate) struct TxnOrderingModel {
    pub(crate) rules: ProtocolRules,
    pub(crate) deadline: Instant,
}

fn txn_bit_mask(stream: usize, index: usize) -> u8 {
    1 << (STREAM_LENGTH * stream + index)
}

fn all_positions() -> impl Iterator<Item = (usize, usize)> {
    (0..STREAMS).flat_map(|stream| (0..STREAM_LENGTH).map(move |index| (stream, index)))
}

impl TxnOrderingState {
    fn entry(&self, (stream, index): (usize, usize)) -> &StreamTxn {
        &self.streams[stream][index]
    }
    fn is_decided(&self, at: (usize, usize)) -> bool {
        matches!(self.entry(at).progress, TxnProgress::Committed | TxnProgress::Aborted)
    }
    fn committed(&self) -> u8 {
        let committed = all_positions().filter(|at| self.entry(*at).progress == TxnProgress::Committed);
        committed.fold(0, |set, (stream, index)| set | txn_bit_mask(stream, index))
    }
    /// Returns the committed transactions that a snapshot contains.
    fn visible(&self, snapshot: StreamPositions) -> u8 {
        let within = all_positions().filter(|(stream, index)| *index < usize::from(snapshot[*stream]));
        within.fold(0, |set, (stream, index)| set | txn_bit_mask(stream, index)) & self.committed()
    }
    fn is_prefix_decided(&self, stream: usize, index: usize) -> bool {
        (0..index).all(|earlier| self.is_decided((stream, earlier)))
    }
}

impl TxnOrderingModel {
    fn may_apply(&self, state: &TxnOrderingState, subscriber: usize, stream: usize) -> bool {
        let applied = &state.applied[subscriber];
        let index = usize::from(applied[stream]);
        if index >= STREAM_LENGTH {
            return false;
        }
        let entry = &state.streams[stream][index];
        match entry.progress {
            TxnProgress::Aborted => true,
            TxnProgress::Committed => {
                self.rules.has(InjectedProtocolBug::AppliedBeforeVector)
                    || (0..STREAMS).all(|other| applied[other] >= entry.vector[other])
            }
            TxnProgress::NotProposed | TxnProgress::Proposed => false,
        }
    }

    fn propose(&self, state: &mut TxnOrderingState, instance: usize, read: u8) -> Option<()> {
        let index =
            state.streams[instance].iter().position(|entry| entry.progress == TxnProgress::NotProposed)?;
        let mut vector = state.applied[instance];
        let seen = state.visible(vector) | read;
        if !self.rules.has(InjectedProtocolBug::VectorWithoutReads) {
            for (stream, index) in
                all_positions().filter(|(stream, index)| read & txn_bit_mask(*stream, *index) != 0)
            {
                vector[stream] = vector[stream].max(index as u8 + 1);
                let of_read = state.streams[stream][index].vector;
                for other in 0..STREAMS {
                    vector[other] = vector[other].max(of_read[other]);
                }
            }
        }
        state.streams[instance][index] =
            StreamTxn { progress: TxnProgress::Proposed, vector, seen, acknowledged: false };
        Some(())
    }
}

impl Model for TxnOrderingModel {
    type State = TxnOrderingState;
    type Action = TxnOrderingStep;

    fn init_states(&self) -> Vec<TxnOrderingState> {
        let streams = [[StreamTxn::default(); STREAM_LENGTH]; STREAMS];
        vec![TxnOrderingState { streams, applied: [[0; STREAMS]; STREAMS] }]
    }

    fn actions(&self, state: &TxnOrderingState, steps: &mut Vec<TxnOrderingStep>) {
        let committed = state.committed();
        for instance in 0..STREAMS {
            if state.streams[instance].iter().any(|entry| entry.progress == TxnProgress::NotProposed) {
                let reads = (0..1u8 << (STREAMS * STREAM_LENGTH)).filter(|read| read & !committed == 0);
                steps.extend(reads.map(|read| TxnOrderingStep::Propose { instance, read }));
            }
            for stream in 0..STREAMS {
                if self.may_apply(state, instance, stream) {
                    steps.push(TxnOrderingStep::Apply { subscriber: instance, stream });
                }
            }
        }
        for (stream, index) in all_positions() {
            let entry = &state.streams[stream][index];
            if entry.progress == TxnProgress::Proposed {
                let fates = [TxnProgress::Committed, TxnProgress::Aborted];
                steps.extend(fates.map(|progress| TxnOrderingStep::Decide { stream, index, progress }));
            }
            let prefix = self.rules.has(InjectedProtocolBug::AcknowledgedBeforePrefix)
                || state.is_prefix_decided(stream, index);
            if entry.progress == TxnProgress::Committed && !entry.acknowledged && prefix {
                steps.push(TxnOrderingStep::Acknowledge { stream, index });
            }
        }
    }

    fn next_state(&self, last: &TxnOrderingState, step: TxnOrderingStep) -> Option<TxnOrderingState> {
        let mut state = *last;
        match step {
            TxnOrderingStep::Propose { instance, read } => self.propose(&mut state, instance, read)?,
            TxnOrderingStep::Decide { stream, index, progress } => {
                state.streams[stream][index].progress = progress
            }
            TxnOrderingStep::Apply { subscriber, stream } => state.applied[subscriber][stream] += 1,
            TxnOrderingStep::Acknowledge { stream, index } => {
                state.streams[stream][index].acknowledged = true
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(TIME_LEFT, |model, _| Instant::now() < model.deadline),
            Property::<Self>::always(CAUSAL, |_, state| {
                state.applied.iter().all(|snapshot| {
                    let visible = state.visible(*snapshot);
                    all_positions().all(|(stream, index)| {
                        visible & txn_bit_mask(stream, index) == 0
                            || state.streams[stream][index].seen & !visible == 0
                    })
                })
            }),
            Property::<Self>::always(PREFIX, |_, state| {
                all_positions().all(|(stream, index)| {
                    !state.streams[stream][index].acknowledged || state.is_prefix_decided(stream, index)
                })
            }),
            Property::<Self>::always(APPLIED, |model, state| {
                all_positions().any(|at| state.entry(at).progress == TxnProgress::Proposed)
                    || model.can_apply_all(state)
            }),
            Property::<Self>::sometimes(LONG_FORK, |_, state| {
                let first = |stream: usize| state.streams[stream][0].progress == TxnProgress::Committed;
                state.applied == [[1, 0], [0, 1]] && first(0) && first(1)
            }),
            Property::<Self>::sometimes(DECIDED_OUT_OF_ORDER, |_, state| {
                state.streams[0][0].progress == TxnProgress::Proposed
                    && state.streams[0][1].progress == TxnProgress::Committed
            }),
        ]
    }
}

impl TxnOrderingModel {
    /// Returns whether both subscribers can apply everything that is currently decided.
    fn can_apply_all(&self, state: &TxnOrderingState) -> bool {
        let mut state = *state;
        let pairs =
            || (0..STREAMS).flat_map(|subscriber| (0..STREAMS).map(move |stream| (subscriber, stream)));
        while let Some((subscriber, stream)) = pairs().find(|pair| self.may_apply(&state, pair.0, pair.1)) {
            state.applied[subscriber][stream] += 1;
        }
        let decided =
            |stream: usize| (0..STREAM_LENGTH).filter(|index| state.is_decided((stream, *index))).count();
        state
            .applied
            .iter()
            .all(|applied| (0..STREAMS).all(|stream| usize::from(applied[stream]) == decided(stream)))
    }
}
