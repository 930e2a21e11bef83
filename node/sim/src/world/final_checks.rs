//! The final phases of a simulation: heal all faults, require progress, wait for quiescence, and check the
//! final state.

use consistency_checker::list_append;
use node_core::acceptor::Acceptor;
use node_core::ids::{TxnOutcome, VersionVector};
use node_core::wire::RecordedTxnOutcome;

use super::{HEALTHY_PHASE_MS, PROGRESS_TIMEOUT, QUIESCENCE_TIMEOUT, Simulation};
use crate::instance::{check_counters, check_final_tables, decode_all_lists};
use crate::net::MS;
use crate::oracle::SimReport;
use crate::storage::{AMPLE_HISTORY, SimStorageNode};

impl Simulation {
    /// Ends all faults.
    pub(super) fn heal(&mut self) {
        self.context.log(|| "healing all faults".to_owned());
        self.context.net.heal(self.context.now);
        self.cpu_starved.clear();
        // Two idle transactions in a row could keep an instance's only client from writing until the timeout.
        self.context.oracle.workload.idle_transactions = false;
        // A short history can lose a record before any peer could fetch it, so a new disk would never catch up.
        self.retain_history(AMPLE_HISTORY);
        // Reconnect everything, because any connection may have lost a message.
        for link in self.links() {
            self.break_connection(link, self.context.now);
        }
        for index in 0..self.nodes.len() {
            self.nodes[index].disk.slow_until = 0;
            self.nodes[index].disk.full_until = 0;
            self.start_node(index);
        }
        for index in 0..self.instances.len() {
            // A paused instance resumes automatically, starting with its deferred events.
            self.start_instance(index);
        }
    }

    /// Asserts that writes make progress, on every instance in multi-master mode.
    pub(super) fn assert_progress(&mut self) {
        let begin = self.context.now;
        // A shutdown that began before the faults ended must not leave an instance missing.
        let is_staying = |all: &Simulation| {
            all.instances.iter().flatten().all(|one| !one.shutting_down || one.stepped_down)
        };
        assert!(self.run_until(begin + PROGRESS_TIMEOUT, is_staying), "a shutdown does not finish");
        for index in 0..self.instances.len() {
            if self.instances[index].as_ref().is_some_and(|instance| instance.stepped_down) {
                self.stop_instance(index);
            }
            self.start_instance(index);
        }
        if !self.wait_for_commits(PROGRESS_TIMEOUT / MS) {
            self.print_state();
            panic!("no progress {} ms after all faults have ended", PROGRESS_TIMEOUT / MS);
        }
        self.context.oracle.counts.recovery_ms = (self.context.now - begin) / MS;
        // The first commit can overtake those that a fault has interrupted, and a replica may still be catching up.
        let committed = self.context.oracle.committed_transactions();
        let has_caught_up = self.run_until(begin + PROGRESS_TIMEOUT, |simulation| {
            let mut applied = simulation.instances.iter().flatten().map(|instance| instance.engine.applied());
            let has_all = |position: &VersionVector| committed.iter().all(|txn| position.sees(*txn));
            // A storage node that is too far behind refuses writes, and repeats a lost request only after a timeout.
            let acceptors = simulation.members().filter_map(SimStorageNode::acceptor);
            let current = acceptors.filter(|acceptor| has_all(acceptor.ordering().ordered())).count();
            current >= simulation.quorum.write() && applied.all(|applied| has_all(&applied))
        });
        assert!(
            has_caught_up && self.wait_for_commits(PROGRESS_TIMEOUT / MS),
            "an instance or the write quorum has not caught up"
        );
        assert!(
            self.instances.iter().flatten().all(|one| !one.stepped_down),
            "an instance has stepped down without a fault"
        );
        self.context.oracle.available_since = self.context.now;
        self.run_for(HEALTHY_PHASE_MS);
    }

    /// Stops the clients, and asserts that every transaction is eventually decided and applied everywhere.
    pub(super) fn wait_for_quiescence(&mut self) {
        self.context.oracle.clients_stopped = true;
        let end = self.context.now + QUIESCENCE_TIMEOUT;
        let is_quiescent = |simulation: &Simulation| {
            let Some(first) = simulation.members().next().and_then(SimStorageNode::acceptor) else {
                return false;
            };
            let ordered = first.ordering().ordered();
            let same = |acceptor: &Acceptor| {
                acceptor.ordering().ordered() == ordered && acceptor.undecided_count() == 0
            };
            let follows =
                |node: &SimStorageNode| node.acceptor().is_some_and(same) && node.rows.applied() == ordered;
            let mut instances = simulation.instances.iter().flatten();
            simulation.members().all(follows)
                && instances.all(|instance| instance.is_idle() && instance.engine.applied() == *ordered)
        };
        if !self.run_until(end, is_quiescent) {
            self.print_state();
            panic!("not quiescent {} ms after the clients stopped", QUIESCENCE_TIMEOUT / 1_000);
        }
    }

    fn members(&self) -> impl Iterator<Item = &SimStorageNode> {
        self.nodes.iter().filter(|node| node.is_member())
    }

    fn print_state(&self) {
        for node in &self.nodes {
            let Some(acceptor) = node.acceptor() else { continue };
            println!(
                "node {} {:?}: ordered {} applied {} undecided {:?} missing {:?} writer slots {:?}",
                node.index,
                node.membership,
                acceptor.ordering().ordered(),
                node.rows.applied(),
                acceptor.checkpoint().txns,
                acceptor.ordering().missing(5),
                acceptor.writer_slots(),
            );
        }
        for instance in self.instances.iter().flatten() {
            println!("{}", instance.describe());
        }
    }

    pub(super) fn check_final_state(&mut self) -> SimReport {
        if self.context.oracle.workload.schema_changes {
            for instance in self.instances.iter_mut().flatten() {
                instance.enter(&mut self.context, |instance, _| instance.start_schema_cleanup());
            }
            self.wait_for_quiescence();
        }
        if self.context.oracle.workload.binary_log {
            self.instances
                .iter_mut()
                .flatten()
                .for_each(|instance| instance.read_whole_log(&mut self.context));
            self.wait_for_quiescence();
        }
        let oracle = &self.context.oracle;
        oracle.check_base_versions();
        oracle.check_stale_rejections();
        for node in self.members() {
            let Some(acceptor) = node.acceptor() else { continue };
            for (txn, outcome) in &oracle.decisions {
                let known = acceptor.ordering().outcome(*txn);
                if known == Some(RecordedTxnOutcome::Unknown) {
                    continue; // The node no longer remembers this old outcome. The comparison of the rows below covers the transaction.
                }
                let is_committed = known == Some(RecordedTxnOutcome::Decided(TxnOutcome::Commit));
                let is_consistent = is_committed == (*outcome == TxnOutcome::Commit);
                assert!(
                    is_consistent,
                    "{txn} ended with {outcome:?}, but is {known:?} on node {}",
                    node.index
                );
            }
        }
        let first = &self.members().next().expect("a quorum of nodes is left").rows;
        let rows = first.latest_versions();
        let same = |node: &SimStorageNode| {
            if oracle.purging {
                node.rows.live_rows().eq(first.live_rows())
            } else {
                node.rows.latest_versions() == rows
            }
        };
        assert!(self.members().all(same), "the nodes' rows differ");
        self.context.oracle.check_no_orphan_rows(rows);
        if oracle.workload.schema_changes {
            check_final_tables(rows);
        }
        if oracle.workload.binary_log {
            oracle.check_binary_log(rows);
        }
        let ends = decode_all_lists(rows);
        let oracle = &mut self.context.oracle;
        oracle.check_read_ranges();
        check_counters(oracle.committed());
        oracle.history.final_lists = ends;
        let anomalies = list_append::check(&oracle.history);
        if let Some(first) = anomalies.first() {
            panic!("{} anomalies, the first: {first}", anomalies.len());
        }
        let mut report = oracle.counts;
        report.written = oracle.committed_write_count();
        report.messages = self.context.net.messages;
        report
    }
}
