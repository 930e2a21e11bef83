//! Models streams, version vectors and snapshots: `node_core::ordering`, and the rule for when an instance
//! acknowledges a commit.
//!
//! There are two instances. Each has a stream of two transactions and subscribes to both streams. Voting is
//! abstracted away: at some point each transaction is either committed or aborted.

use std::time::Instant;

use stateright::{Model, Property};

use super::properties::TIME_LEFT;
use super::rules::{ModelBug, ProtocolRules};

const STREAMS: usize = 2;
const STREAM_LENGTH: usize = 2;

/// V1: a snapshot contains everything that its transactions had seen.
pub(crate) const CAUSAL: &str = "V1 causally closed";
/// V2: every acknowledged transaction lies within its stream's decided prefix.
pub(crate) const PREFIX: &str = "V2 decided prefix";
/// V3: once all transactions are decided, every subscriber eventually applies them all.
pub(crate) const APPLIED: &str = "V3 applied";
/// Witness: two subscribers apply two transactions in different orders.
pub(crate) const LONG_FORK: &str = "W9 long fork";
/// Witness: a transaction is decided before an earlier one of its stream.
pub(crate) const DECIDED_OUT_OF_ORDER: &str = "W10 decided early";

/// The stage that a transaction has reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum TxnProgress {
    #[default]
    NotProposed,
    /// Proposed but undecided.
    Proposed,
    Committed,
    /// Aborted, which leaves a hole in the stream.
    Aborted,
}

type Positions = [u8; STREAMS];

/// One transaction of a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct StreamTxn {
    progress: TxnProgress,
    vector: Positions,
    seen: u8,
    acknowledged: bool,
}

/// All streams and both subscribers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct StreamState {
    streams: [[StreamTxn; STREAM_LENGTH]; STREAMS],
    applied: [Positions; STREAMS],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamStep {
    /// The instance proposes its next transaction, after linearizable reads of the committed transactions in
    /// `read`.
    Propose { instance: usize, read: u8 },
    /// A transaction is decided.
    Decide { stream: usize, index: usize, progress: TxnProgress },
    /// The subscriber applies the stream's next transaction.
    Apply { subscriber: usize, stream: usize },
    /// The commit is acknowledged to the client.
    Acknowledge { stream: usize, index: usize },
}

pub(crate) struct StreamModel {
    pub(crate) rules: ProtocolRules,
    pub(crate) deadline: Instant,
}

fn bit(stream: usize, index: usize) -> u8 {
    1 << (STREAM_LENGTH * stream + index)
}

fn all_positions() -> impl Iterator<Item = (usize, usize)> {
    (0..STREAMS).flat_map(|stream| (0..STREAM_LENGTH).map(move |index| (stream, index)))
}

impl StreamState {
    fn entry(&self, (stream, index): (usize, usize)) -> &StreamTxn {
        &self.streams[stream][index]
    }
    fn is_decided(&self, at: (usize, usize)) -> bool {
        matches!(self.entry(at).progress, TxnProgress::Committed | TxnProgress::Aborted)
    }
    fn committed(&self) -> u8 {
        let committed = all_positions().filter(|at| self.entry(*at).progress == TxnProgress::Committed);
        committed.fold(0, |set, (stream, index)| set | bit(stream, index))
    }
    /// Returns the committed transactions that a snapshot contains.
    fn visible(&self, snapshot: Positions) -> u8 {
        let within = all_positions().filter(|(stream, index)| *index < usize::from(snapshot[*stream]));
        within.fold(0, |set, (stream, index)| set | bit(stream, index)) & self.committed()
    }
    fn decided_prefix(&self, stream: usize, index: usize) -> bool {
        (0..index).all(|earlier| self.is_decided((stream, earlier)))
    }
}

impl StreamModel {
    fn may_apply(&self, state: &StreamState, subscriber: usize, stream: usize) -> bool {
        let applied = &state.applied[subscriber];
        let index = usize::from(applied[stream]);
        if index >= STREAM_LENGTH {
            return false;
        }
        let entry = &state.streams[stream][index];
        match entry.progress {
            TxnProgress::Aborted => true,
            TxnProgress::Committed => {
                self.rules.has(ModelBug::AppliedBeforeVector)
                    || (0..STREAMS).all(|other| applied[other] >= entry.vector[other])
            }
            TxnProgress::NotProposed | TxnProgress::Proposed => false,
        }
    }

    fn propose(&self, state: &mut StreamState, instance: usize, read: u8) -> Option<()> {
        let index =
            state.streams[instance].iter().position(|entry| entry.progress == TxnProgress::NotProposed)?;
        let mut vector = state.applied[instance];
        let seen = state.visible(vector) | read;
        if !self.rules.has(ModelBug::VectorWithoutReads) {
            for (stream, index) in all_positions().filter(|(stream, index)| read & bit(*stream, *index) != 0)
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

impl Model for StreamModel {
    type State = StreamState;
    type Action = StreamStep;

    fn init_states(&self) -> Vec<StreamState> {
        let streams = [[StreamTxn::default(); STREAM_LENGTH]; STREAMS];
        vec![StreamState { streams, applied: [[0; STREAMS]; STREAMS] }]
    }

    fn actions(&self, state: &StreamState, steps: &mut Vec<StreamStep>) {
        let committed = state.committed();
        for instance in 0..STREAMS {
            if state.streams[instance].iter().any(|entry| entry.progress == TxnProgress::NotProposed) {
                let reads = (0..1u8 << (STREAMS * STREAM_LENGTH)).filter(|read| read & !committed == 0);
                steps.extend(reads.map(|read| StreamStep::Propose { instance, read }));
            }
            for stream in 0..STREAMS {
                if self.may_apply(state, instance, stream) {
                    steps.push(StreamStep::Apply { subscriber: instance, stream });
                }
            }
        }
        for (stream, index) in all_positions() {
            let entry = &state.streams[stream][index];
            if entry.progress == TxnProgress::Proposed {
                let fates = [TxnProgress::Committed, TxnProgress::Aborted];
                steps.extend(fates.map(|progress| StreamStep::Decide { stream, index, progress }));
            }
            let prefix =
                self.rules.has(ModelBug::AcknowledgedBeforePrefix) || state.decided_prefix(stream, index);
            if entry.progress == TxnProgress::Committed && !entry.acknowledged && prefix {
                steps.push(StreamStep::Acknowledge { stream, index });
            }
        }
    }

    fn next_state(&self, last: &StreamState, step: StreamStep) -> Option<StreamState> {
        let mut state = *last;
        match step {
            StreamStep::Propose { instance, read } => self.propose(&mut state, instance, read)?,
            StreamStep::Decide { stream, index, progress } => {
                state.streams[stream][index].progress = progress
            }
            StreamStep::Apply { subscriber, stream } => state.applied[subscriber][stream] += 1,
            StreamStep::Acknowledge { stream, index } => state.streams[stream][index].acknowledged = true,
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
                        visible & bit(stream, index) == 0 || state.streams[stream][index].seen & !visible == 0
                    })
                })
            }),
            Property::<Self>::always(PREFIX, |_, state| {
                all_positions().all(|(stream, index)| {
                    !state.streams[stream][index].acknowledged || state.decided_prefix(stream, index)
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

impl StreamModel {
    /// Returns whether both subscribers can apply everything that is currently decided.
    fn can_apply_all(&self, state: &StreamState) -> bool {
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
