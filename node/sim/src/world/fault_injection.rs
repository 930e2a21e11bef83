//! Random fault injection.

use super::{FAULT_TICK_INTERVAL, Simulation};
use crate::net::{MS, ProcessId, SimEvent};

/// A function that injects one type of fault.
type FaultInjector = fn(&mut Simulation);

impl Simulation {
    /// Injects each type of fault with its configured probability.
    pub(super) fn inject_random_faults(&mut self) {
        self.restart_stepped_down_instances();
        self.maybe_request_checkpoint();
        self.step_archiver();
        let faults = self.context.net.faults;
        let acts: [(u64, FaultInjector); 15] = [
            (faults.node_crash, Simulation::inject_node_crash),
            (faults.blackout, Simulation::inject_cluster_power_loss),
            (faults.instance_crash, Simulation::inject_instance_crash),
            (faults.instance_shutdown, Simulation::inject_step_down),
            (faults.partition, Simulation::inject_partition),
            (faults.connection_reset, Simulation::inject_connection_reset),
            (faults.slow_disk, Simulation::inject_slow_disk),
            (faults.full_disk, Simulation::inject_full_disk),
            (faults.bit_rot, Simulation::inject_bit_rot),
            (faults.lost_disk, Simulation::inject_disk_loss),
            (faults.clock_jump, Simulation::inject_clock_jump),
            (faults.pause, Simulation::inject_pause),
            (faults.cpu_starvation, Simulation::inject_cpu_starvation),
            (faults.slow_link, Simulation::inject_slow_link),
            (faults.long_outage, Simulation::inject_long_outage),
        ];
        // Decide randomly which faults happen before injecting any, so that one fault does not influence
        // whether another happens.
        let happens = acts.map(|(chance, _)| self.context.random.below(1_000) < chance);
        for ((_, act), _) in acts.into_iter().zip(happens).filter(|(_, happens)| *happens) {
            self.context.oracle.counts.faults += 1;
            act(self);
        }
        let at = self.context.now + FAULT_TICK_INTERVAL;
        self.context.net.schedule(at, SimEvent::InjectFaults);
    }

    fn random_node(&mut self) -> usize {
        self.context.random.below(self.nodes.len() as u64) as usize
    }
    fn random_instance(&mut self) -> usize {
        self.context.random.below(self.instances.len() as u64) as usize
    }

    fn random_process(&mut self) -> ProcessId {
        let processes = self.processes();
        processes[self.context.random.below(processes.len() as u64) as usize]
    }

    pub(super) fn processes(&self) -> Vec<ProcessId> {
        self.setup.processes()
    }

    fn schedule_node_restart(&mut self, node: usize) {
        let most = if self.context.random.chance(50) { 100 } else { 1_500 };
        let at = self.context.now + self.context.random.between(5, most) * MS;
        self.context.net.schedule(at, SimEvent::NodeStart(node));
    }

    fn inject_node_crash(&mut self) {
        let node = self.random_node();
        let power = self.context.random.chance(50);
        self.crash_node(node, power);
        self.schedule_node_restart(node);
    }

    fn inject_cluster_power_loss(&mut self) {
        for node in 0..self.nodes.len() {
            self.crash_node(node, true);
            self.schedule_node_restart(node);
        }
    }

    /// Stops the instance, and restarts it as a new incarnation within `longest` milliseconds.
    fn replace_instance(&mut self, index: usize, longest: u64) {
        self.stop_instance(index);
        let at = self.context.now + self.context.random.between(5, longest) * MS;
        self.context.net.schedule(at, SimEvent::InstanceStart(index));
    }

    fn inject_instance_crash(&mut self) {
        let index = self.random_instance();
        self.replace_instance(index, 800);
    }

    fn inject_step_down(&mut self) {
        let index = self.random_instance();
        let leaves = self.context.random.chance(60);
        if let Some(instance) = &mut self.instances[index] {
            // An instance that steps down without shutting down only gives up the writer role.
            instance.shutting_down |= leaves;
            instance.step_down(&mut self.context);
        }
    }

    /// Restarts the instances that have stepped down permanently.
    fn restart_stepped_down_instances(&mut self) {
        for index in 0..self.instances.len() {
            if self.instances[index].as_ref().is_some_and(|instance| instance.stepped_down) {
                self.replace_instance(index, 1_500);
            }
        }
    }

    fn inject_partition(&mut self) {
        let until = self.context.now + self.context.random.between(20, 2_500) * MS;
        let processes = self.processes();
        let one = self.random_process();
        let kind = self.context.random.below(4);
        let direction = self.context.random.below(3);
        // Partition one link, all links of one process, or two groups of processes.
        let side: Vec<ProcessId> = match kind {
            0 | 1 => vec![one],
            _ => processes.iter().copied().filter(|_| self.context.random.chance(40)).collect(),
        };
        let mut others: Vec<ProcessId> =
            processes.iter().copied().filter(|process| !side.contains(process)).collect();
        if kind == 0 && !others.is_empty() {
            let other = self.context.random.below(others.len() as u64) as usize;
            others = vec![others[other]];
        }
        self.context.log(|| format!("partition {side:?} | {others:?}: direction {direction}"));
        for from in &side {
            for to in &others {
                if direction != 1 {
                    self.context.net.partition(*from, *to, until);
                }
                if direction != 0 {
                    self.context.net.partition(*to, *from, until);
                }
            }
        }
    }

    /// Breaks a connection. The two ends may notice at different times.
    fn inject_connection_reset(&mut self) {
        let index = self.random_instance();
        let Some(instance) = &self.instances[index] else { return };
        let links = instance.links();
        let all = self.context.random.chance(20);
        if all {
            instance.break_direct_links(&mut self.context);
        }
        let pick = self.random_node();
        // The storage node or a middlebox may drop the connection without the instance noticing.
        let unnoticed = self.context.random.chance(30);
        for link in links.into_iter().filter(|link| all || link.node == pick) {
            let mut at = self.context.now;
            if unnoticed {
                self.disconnect_at_node(link);
                at += self.context.random.between(1, 1_500) * MS;
            }
            self.break_connection(link, at);
        }
    }

    /// Cuts one instance or all of them off from enough storage nodes to lose the write quorum, or from all.
    fn inject_long_outage(&mut self) {
        let one = self.random_instance();
        let random = &mut self.context.random;
        let (milliseconds, direction) = (random.between(4_200, 7_000), random.below(3));
        let instances = if random.chance(50) { one..one + 1 } else { 0..self.instances.len() };
        let reachable = if random.chance(70) { self.quorum.write() - 1 } else { 0 };
        self.context
            .log(|| format!("instances {instances:?} reach {reachable} nodes: direction {direction}"));
        for instance in instances.map(ProcessId::Instance) {
            for node in (reachable..self.nodes.len()).map(ProcessId::Node) {
                if direction != 1 {
                    self.drop_messages(instance, node, milliseconds);
                }
                if direction != 0 {
                    self.drop_messages(node, instance, milliseconds);
                }
            }
        }
    }

    fn inject_slow_disk(&mut self) {
        let node = self.random_node();
        self.nodes[node].disk.slow_until = self.context.now + self.context.random.between(50, 2_000) * MS;
    }

    fn inject_full_disk(&mut self) {
        let node = self.random_node();
        self.nodes[node].disk.full_until = self.context.now + self.context.random.between(50, 2_000) * MS;
    }

    /// Returns whether another disk may be lost. A write quorum of nodes must keep their disks at all times.
    fn may_lose_disk(&self, node: usize) -> bool {
        let lost = self.nodes.iter().filter(|node| !node.is_member()).count() + self.corrupted_nodes.len();
        lost < self.quorum.nodes() - self.quorum.write()
            && self.nodes[node].is_member()
            && !self.corrupted_nodes.contains(&node)
    }

    fn inject_bit_rot(&mut self) {
        let node = self.random_node();
        if self.may_lose_disk(node) && self.nodes[node].disk.corrupt_random_batch(&mut self.context.random) {
            self.corrupted_nodes.push(node);
        }
    }

    fn inject_disk_loss(&mut self) {
        let node = self.random_node();
        if self.may_lose_disk(node) {
            self.nodes[node].lose_disk(&mut self.context);
            self.corrupted_nodes.push(node); // Count the node as damaged until it restarts and detects the loss of its disk.
            self.notify_node_down(node);
            self.schedule_node_restart(node);
        }
    }

    fn inject_clock_jump(&mut self) {
        let index = self.random_instance();
        let by = self.context.random.between(1, 3_000) * MS;
        if let Some(instance) = &mut self.instances[index] {
            instance.clock.jumped += by;
        }
    }

    fn inject_pause(&mut self) {
        let index = self.random_instance();
        let milliseconds = self.context.random.between(20, 2_500);
        self.pause_instance(index, milliseconds);
    }

    fn inject_cpu_starvation(&mut self) {
        let one = self.random_process();
        let all_processes = self.context.random.chance(50);
        let (milliseconds, longest) =
            (self.context.random.between(100, 3_000), self.context.random.between(2, 400));
        for process in self.processes().into_iter().filter(|process| all_processes || *process == one) {
            self.starve_cpu(process, milliseconds, longest);
        }
    }

    fn inject_slow_link(&mut self) {
        let one = self.random_process();
        let (milliseconds, kilobyte) =
            (self.context.random.between(100, 3_000), self.context.random.between(1, 200));
        self.slow_links(one, milliseconds, kilobyte);
    }
}
