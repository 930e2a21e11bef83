//! Cuts of a volume: what a seed is made of, and what another world begins with (`docs/rfcs/0012-seeds.md`).
//!
//! A storage node is asked for a cut at random moments, whatever happens meanwhile. The oracle compares its rows with the
//! decided history at their vector, and with what clients had been told when the question was asked.

use std::collections::BTreeMap;
use std::rc::Rc;

use consistency_checker::lists::{Action, Isolation, Operation, Transaction};
use node_core::ids::{Key, Outcome, Vector};
use node_core::purge::Stage;
use node_core::wire::RowVersion;

use crate::instance::list_elements;
use crate::oracle::Oracle;
use crate::rows::RowStore;
use crate::storage::Node;
use crate::world::World;

/// One storage node's rows at one vector.
#[derive(Debug)]
pub struct Cut {
    pub(crate) at: Vector,
    pub(crate) rows: BTreeMap<Key, RowVersion>,
    /// The stage of the rows, and how far they may be purged.
    pub(crate) purge: (Stage, Vector),
    /// How many lists and pads its world's clients know.
    pub(crate) shape: (u64, u64),
    /// Elements of lists up to here are taken.
    pub(crate) elements: u32,
}

/// The disks of a world that begins from this one hold it.
pub(crate) type Seed = Rc<Cut>;

impl World {
    /// Now and then somebody wants a cut of a storage node that runs.
    pub(super) fn some_cut_is_wanted(&mut self) {
        let Some(random) = &mut self.cuts else { return };
        let (wanted, node) = (random.chance(3), random.below(self.nodes.len() as u64) as usize);
        if wanted {
            self.nodes[node].want_cut(&mut self.context);
        }
    }
}

impl Node {
    /// Somebody wants a cut, and whatever is acknowledged by now has to be in it.
    pub(crate) fn want_cut(&mut self, context: &mut crate::context::Context) -> Option<u64> {
        let told = context.oracle.acknowledged.clone();
        let live = self.live.as_mut()?;
        live.cuts.push(told);
        let number = live.cuts.len() as u64 - 1;
        context.note(|| format!("node {} is asked for cut {number}", self.index));
        self.push_cut(number, context);
        Some(number)
    }
    /// The rows are a cut now.
    pub(crate) fn cut(&mut self, number: u64, context: &mut crate::context::Context) {
        let Some(live) = &mut self.live else { return };
        let (at, told) = (self.rows.applied(), &live.cuts[number as usize]);
        live.given.insert(number, at.clone());
        assert!(at.covers(told), "the cut at {at} lacks something of {told}, which clients had been told");
        context.note(|| format!("node {} is cut at {at}", self.index));
        context.oracle.cut(&self.rows);
    }
}

impl Oracle {
    /// What a storage node gives for a seed is what was decided up to its vector, and nothing else.
    pub(crate) fn cut(&mut self, store: &RowStore) {
        let (at, rows) = (store.applied(), store.all());
        let all: Vec<_> = rows.iter().map(|(key, version)| (key.clone(), version.clone())).collect();
        self.check_scan(&all, at);
        assert!(rows.keys().all(|key| self.knows(key)), "a row was never written");
        self.counts.cuts += 1;
        self.last_cut = Some(self.as_cut(store));
    }
    pub(crate) fn as_cut(&self, store: &RowStore) -> Cut {
        let (at, rows, purge) = (store.applied().clone(), store.all().clone(), store.purge_state());
        Cut { at, rows, purge, shape: (self.workload.lists, self.workload.pads), elements: self.elements }
    }
    /// The world begins with these rows, as if one transaction had written them.
    pub(crate) fn begin_with(&mut self, cut: &Cut) {
        self.purging = cut.purge.0 == Stage::Active;
        self.purged = cut.purge.1.clone();
        for (key, version) in &cut.rows {
            self.decisions.insert(version.ver.txn, Outcome::Commit);
            self.has(key, version);
        }
        let lists = list_elements(&cut.rows).into_iter();
        let appends = lists.flat_map(|(list, elements)| {
            elements.into_iter().map(move |element| Action::Append { list, element })
        });
        let operations = appends.map(|action| Operation { began: 0, ended: 0, action }).collect();
        self.elements = cut.elements;
        self.history.transactions.push(Transaction {
            client: u32::MAX,
            connection: u64::MAX,
            place: 0,
            began: 0,
            ended: 0,
            outcome: consistency_checker::Outcome::Committed,
            fresh: false,
            isolation: Isolation::Snapshot,
            operations,
        });
    }
}
