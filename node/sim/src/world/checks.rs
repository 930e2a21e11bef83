//! The end: everything heals, makes progress, comes to rest, and is looked at.

use consistency_checker::lists;
use node_core::acceptor::Acceptor;
use node_core::ids::Outcome;
use node_core::wire::Settled;

use super::{PROGRESS_MAX, REST_MAX, SERVED_MS, World};
use crate::instance::list_elements;
use crate::net::MS;
use crate::oracle::Report;
use crate::storage::Node;

impl World {
    /// Every fault ends.
    pub(super) fn heal(&mut self) {
        self.context.note(|| "everything heals".to_owned());
        self.context.net.heal(self.context.now);
        self.scarce.clear();
        // Whatever has lost a message is made anew.
        for link in self.links() {
            self.hang_up(link, self.context.now);
        }
        for index in 0..self.nodes.len() {
            self.nodes[index].disk.slow_until = 0;
            self.nodes[index].disk.full_until = 0;
            self.start_node(index);
        }
        for index in 0..self.instances.len() {
            // Who is paused goes on by itself: what it has missed comes first.
            self.start_instance(index);
        }
    }

    /// All must make progress: in multi-master mode every instance.
    pub(super) fn progress(&mut self) {
        let begin = self.context.now;
        if !self.wait_for_commits(PROGRESS_MAX / MS) {
            self.describe();
            panic!("no progress {} ms after all faults have ended", PROGRESS_MAX / MS);
        }
        self.context.oracle.counts.recovery_ms = (self.context.now - begin) / MS;
        self.context.oracle.serves_since = self.context.now;
        self.work(SERVED_MS);
    }

    /// Clients stop; everything must be decided and known everywhere.
    pub(super) fn rest(&mut self) {
        self.context.oracle.quiet = true;
        let end = self.context.now + REST_MAX;
        let at_rest = |world: &World| {
            let Some(first) = world.members().next().and_then(Node::acceptor) else { return false };
            let ordered = first.ordering().ordered();
            let same =
                |acceptor: &Acceptor| acceptor.ordering().ordered() == ordered && acceptor.undecided() == 0;
            let follows = |node: &Node| node.acceptor().is_some_and(same) && node.rows.applied() == ordered;
            let mut instances = world.instances.iter().flatten();
            world.members().all(follows)
                && instances.all(|instance| instance.idle() && instance.engine.applied() == ordered)
        };
        if !self.until(end, at_rest) {
            self.describe();
            panic!("not at rest {} ms after clients have stopped", REST_MAX / 1_000);
        }
    }

    fn members(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.is_member())
    }

    fn describe(&self) {
        for node in &self.nodes {
            let Some(acceptor) = node.acceptor() else { continue };
            println!(
                "node {} {:?}: ordered {} applied {} undecided {:?} missing {:?} seats {:?}",
                node.index,
                node.membership,
                acceptor.ordering().ordered(),
                node.rows.applied(),
                acceptor.checkpoint().txns,
                acceptor.ordering().missing(5),
                acceptor.seats(),
            );
        }
        for instance in self.instances.iter().flatten() {
            println!("{}", instance.describe());
        }
    }

    pub(super) fn check_end(&mut self) -> Report {
        let oracle = &self.context.oracle;
        oracle.check_bases();
        oracle.check_stale();
        for node in self.members() {
            let Some(acceptor) = node.acceptor() else { continue };
            for (txn, outcome) in &oracle.decisions {
                let known = acceptor.ordering().outcome(*txn);
                if known == Some(Settled::Unknown) {
                    continue; // long ago; the rows are compared below
                }
                let there = known == Some(Settled::Decided(Outcome::Commit));
                let right = there == (*outcome == Outcome::Commit);
                assert!(right, "{txn} ended with {outcome:?}, but is {known:?} on node {}", node.index);
            }
        }
        let first = &self.members().next().expect("a quorum of nodes is left").rows;
        let rows = first.all();
        let same = |node: &Node| {
            if oracle.purging { node.rows.live().eq(first.live()) } else { node.rows.all() == rows }
        };
        assert!(self.members().all(same), "the nodes' rows differ");
        self.context.oracle.check_orphans(rows);
        let ends = list_elements(rows);
        let oracle = &mut self.context.oracle;
        oracle.check_schema_changes();
        oracle.history.ends = ends;
        let anomalies = lists::check(&oracle.history);
        if let Some(first) = anomalies.first() {
            panic!("{} anomalies, the first: {first}", anomalies.len());
        }
        let mut report = oracle.counts;
        report.written = oracle.written();
        report.messages = self.context.net.messages;
        report
    }
}
