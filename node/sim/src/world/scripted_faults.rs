//! Explicit fault injection and wait helpers for scenario tests.

use node_core::acceptor::Acceptor;
use node_core::quorum::ClusterMode;

use super::Simulation;
use crate::instance::Protection;
use crate::net::{MS, Micros, ProcessId, SimEvent};
use crate::oracle::SimReport;
use crate::storage::SimStorageNode;

/// An end time for faults that last until they are healed.
const FOREVER: Micros = Micros::MAX / 2;

impl Simulation {
    /// Runs for at most `milliseconds` until an instance other than `excluded` holds a writer slot, and
    /// returns that instance.
    pub fn wait_for_writer(&mut self, excluded: Option<usize>, milliseconds: u64) -> Option<usize> {
        let end = self.context.now + milliseconds * MS;
        let other = |simulation: &Simulation| {
            let mut holders =
                simulation.instances.iter().flatten().filter(|one| one.writable_stream().is_some());
            holders.find(|one| Some(one.index) != excluded).map(|one| one.index)
        };
        self.run_until(end, |simulation| other(simulation).is_some());
        other(self)
    }
    /// Runs for at most `milliseconds` until a storage node has granted the single-master writer slot to an
    /// instance other than `of`. Returns whether that happened.
    pub fn wait_for_competing_writer(&mut self, of: usize, milliseconds: u64) -> bool {
        let end = self.context.now + milliseconds * MS;
        let run = self.instances[of].as_ref().map_or(0, |instance| instance.incarnation);
        let granted = |simulation: &Simulation| {
            let mut writer_slots =
                simulation.nodes.iter().filter_map(SimStorageNode::acceptor).flat_map(Acceptor::writer_slots);
            writer_slots.any(|writer_slot| writer_slot.incarnation.0 > 0 && writer_slot.incarnation.0 != run)
        };
        self.run_until_polling(1, end, granted)
    }
    /// Runs for at most `milliseconds` until every writer has committed a new transaction. Returns whether
    /// that happened.
    pub fn wait_for_commits(&mut self, milliseconds: u64) -> bool {
        let begin = self.context.now;
        let all = self.setup.mode == ClusterMode::MultiMaster;
        self.run_until(begin + milliseconds * MS, |simulation| {
            let mut moving = simulation.instances.iter().flatten().map(|instance| {
                instance.writable_stream().is_some()
                    && simulation.context.oracle.has_committed_since(instance.incarnation, begin)
            });
            if all { moving.all(|moves| moves) } else { moving.any(|moves| moves) }
        })
    }
    /// Runs for `milliseconds`, and returns the longest time in milliseconds without an increment of some counter
    /// on some writer other than `faulty`. In single-master mode, any instance may be that writer.
    pub fn longest_stall(&mut self, faulty: usize, milliseconds: u64) -> u64 {
        let (begin, mut longest) = (self.context.now, 0);
        while self.context.now < begin + milliseconds * MS {
            self.run_for(10);
            for protection in Protection::of_clients(self.setup.mode) {
                let healthy = (0..self.instances.len()).filter(|index| *index != faulty);
                let times =
                    healthy.map(|index| self.context.oracle.last_increments.get(&(index, *protection)));
                let last =
                    if self.setup.mode == ClusterMode::MultiMaster { times.min() } else { times.max() };
                longest =
                    longest.max(self.context.now - last.flatten().map_or(begin, |last| begin.max(*last)));
            }
        }
        longest / MS
    }
    /// Blocks all messages from `from` to `to` until the faults are healed.
    pub fn partition(&mut self, from: ProcessId, to: ProcessId) {
        self.context.net.partition(from, to, FOREVER);
    }
    /// Blocks all messages from `from` to `to` for this many milliseconds.
    pub fn drop_messages(&mut self, from: ProcessId, to: ProcessId, milliseconds: u64) {
        self.context.net.partition(from, to, self.context.now + milliseconds * MS);
    }
    /// Blocks all messages from the process to the storage nodes.
    pub fn block_outgoing(&mut self, from: ProcessId) {
        for node in 0..self.nodes.len() {
            self.partition(from, ProcessId::Node(node));
        }
    }
    /// Blocks all messages from the storage nodes to the process.
    pub fn block_incoming(&mut self, to: ProcessId) {
        for node in 0..self.nodes.len() {
            self.partition(ProcessId::Node(node), to);
        }
    }
    /// Restarts a storage node with an empty disk.
    pub fn replace_disk(&mut self, node: usize) {
        self.nodes[node].lose_disk(&mut self.context);
        self.notify_node_down(node);
        self.start_node(node);
    }
    /// Makes a storage node's disk full until the faults are healed.
    pub fn fill_disk(&mut self, node: usize) {
        self.nodes[node].disk.full_until = FOREVER;
    }
    /// Kills an instance, and restarts it as a new incarnation after this many milliseconds.
    pub fn kill_instance(&mut self, index: usize, milliseconds: u64) {
        self.stop_instance(index);
        let at = self.context.now + milliseconds * MS;
        self.context.net.schedule(at, SimEvent::InstanceStart(index));
    }
    /// Sets the highest wire version that a stopped process supports after its restart.
    pub fn set_wire_version(&mut self, process: ProcessId, version: u8) {
        self.context.versions.insert(process, version);
    }
    /// Sets how many transaction records each storage node keeps for nodes that catch up.
    pub fn retain_history(&mut self, records: usize) {
        self.nodes.iter_mut().for_each(|node| node.rows.retained_max = records);
    }
    /// Stops scheduling an instance for this many milliseconds.
    pub fn pause_instance(&mut self, index: usize, milliseconds: u64) {
        if let Some(instance) = &mut self.instances[index] {
            instance.pause(milliseconds, &self.context);
        }
    }
    /// Slows the process's links for `milliseconds`, so that each kilobyte of a large transfer takes
    /// `kilobyte` milliseconds.
    pub fn slow_links(&mut self, process: ProcessId, milliseconds: u64, kilobyte: u64) {
        self.context.log(|| format!("a kilobyte takes {kilobyte} ms from and to {process:?}"));
        let until = self.context.now + milliseconds * MS;
        for other in self.processes().into_iter().filter(|other| *other != process) {
            self.context.net.slow_down(process, other, until, kilobyte * MS);
            self.context.net.slow_down(other, process, until, kilobyte * MS);
        }
    }
    /// Returns the largest number of undecided transactions on any storage node.
    pub fn max_undecided_txns(&self) -> usize {
        self.nodes
            .iter()
            .filter_map(SimStorageNode::acceptor)
            .map(Acceptor::undecided_count)
            .max()
            .unwrap_or(0)
    }
    /// Returns whether any storage node has started purging.
    pub fn is_purging(&self) -> bool {
        self.context.oracle.purging
    }
    /// Returns the statistics so far.
    pub fn counts(&self) -> SimReport {
        self.context.oracle.counts
    }
    /// Starves a process of CPU for `milliseconds`. Each time it has run, it waits for up to `longest`
    /// milliseconds.
    pub fn starve_cpu(&mut self, process: ProcessId, milliseconds: u64, longest: u64) {
        self.context.log(|| format!("{process:?} waits up to {longest} ms for the CPU"));
        self.cpu_starved.insert(process, (self.context.now + milliseconds * MS, longest * MS));
    }
    /// Starves all processes of CPU.
    pub fn starve_cpu_everywhere(&mut self, milliseconds: u64, longest: u64) {
        for process in self.processes() {
            self.starve_cpu(process, milliseconds, longest);
        }
    }
    /// Makes the storage nodes see their connections to an instance as closed before the instance notices.
    pub fn disconnect_at_storage_nodes(&mut self, index: usize) {
        for link in self.links().into_iter().filter(|link| link.instance == index) {
            self.disconnect_at_node(link);
        }
    }
    /// Heals all faults, requires progress, waits for quiescence, and checks the final state.
    pub fn finish(mut self) -> SimReport {
        self.heal_and_check()
    }
    pub(crate) fn heal_and_check(&mut self) -> SimReport {
        self.heal();
        self.assert_progress();
        self.wait_for_quiescence();
        self.check_final_state()
    }
}
