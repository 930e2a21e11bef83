//! Runs a fixed sequence of single-row updates instead of the random workload, and measures their cost.

use std::collections::BTreeMap;

use consistency_checker::ClientOutcome;
use node_core::feed::FEED_BYTES;
use node_core::quorum::ClusterMode;

use super::{PROGRESS_TIMEOUT, SimConfig, Simulation};
use crate::Random;
use crate::net::{MS, Micros};
use crate::traffic::TrafficCounts;

/// Number of rows that an [`UpdateClient`] can choose from, unless there are more instances.
const ROWS: u64 = 8;
/// Number of sessions on each instance.
const SESSIONS: usize = 4;

/// A client that updates one row through one instance. An instance serves up to four such clients.
#[derive(Clone, Copy, Debug)]
pub struct UpdateClient {
    pub instance: usize,
    pub row: u64,
}

impl Simulation {
    /// Starts a multi-master cluster without random clients or faults. Returns when every instance has cached
    /// the rows and committed an update.
    pub fn for_updates(seed: u64, nodes: usize, instances: usize) -> Simulation {
        let setup = SimConfig::fault_free(nodes, instances, ClusterMode::MultiMaster);
        Simulation::for_sessions(seed, setup, SESSIONS)
    }

    /// Like [`Simulation::for_updates`], with this many sessions on each instance. Every instance must be a writer.
    pub fn for_sessions(seed: u64, setup: SimConfig, sessions: usize) -> Simulation {
        let SimConfig { nodes, instances, .. } = setup;
        let mut simulation = Simulation::new(seed, setup);
        let oracle = &mut simulation.context.oracle;
        oracle.clients_stopped = true;
        let workload = &mut oracle.workload;
        let rows = ROWS.max(instances as u64);
        (workload.lists, workload.cache_bytes, workload.bulk_bytes) = (rows, 1 << 20, None);
        workload.sessions = sessions;
        oracle.keys = workload.keys();
        simulation.context.net.frames = Some(BTreeMap::new());
        // Restart every process, because the sizes of caches and buffers are read at startup.
        for node in 0..nodes {
            simulation.nodes[node].feed_bytes = FEED_BYTES;
            simulation.crash_node(node, false);
            simulation.start_node(node);
        }
        (0..instances).for_each(|instance| simulation.kill_instance(instance, 0));
        simulation.run_for(2_000);
        for (instance, row) in (0..instances).flat_map(|instance| (0..rows).map(move |row| (instance, row))) {
            simulation.run_updates(&[UpdateClient { instance, row }], 1);
        }
        simulation.run_for(1_000);
        simulation
    }

    /// Lets the clients run `count` updates in total, each client one after another without a pause. Returns
    /// the latency of each update in microseconds.
    pub fn run_updates(&mut self, clients: &[UpdateClient], count: usize) -> Vec<Micros> {
        let session_of = |number: usize| {
            clients[..number].iter().filter(|other| other.instance == clients[number].instance).count()
        };
        let sessions: Vec<_> =
            clients.iter().enumerate().map(|(number, one)| (one.instance, session_of(number))).collect();
        let first = self.context.oracle.history.transactions.len();
        self.run_sessions(&sessions, count, |client, _| clients[client].row);
        self.context.oracle.history.transactions[first..].iter().map(|txn| txn.ended - txn.began).collect()
    }

    /// Runs `count` updates of random rows below `rows`, with `sessions[i]` clients on instance `i`. Returns the
    /// number of updates that each client has committed.
    pub fn run_contended_updates(&mut self, sessions: &[usize], rows: u64, count: usize) -> Vec<usize> {
        let of_instance =
            |(instance, count): (usize, &usize)| (0..*count).map(move |number| (instance, number));
        let clients: Vec<(usize, usize)> = sessions.iter().enumerate().flat_map(of_instance).collect();
        let started = self.run_sessions(&clients, count, |_, random| random.below(rows));
        let mut committed = vec![0; clients.len()];
        for (client, record) in started {
            let outcome = self.context.oracle.history.transactions[record].outcome;
            committed[client] += usize::from(outcome == ClientOutcome::Committed);
        }
        committed
    }

    /// Runs `count` updates, each on the first idle client. A client is an instance and one of its sessions.
    /// Returns each update's client and its index in the history.
    fn run_sessions(
        &mut self,
        clients: &[(usize, usize)],
        count: usize,
        choose_row: impl Fn(usize, &mut Random) -> u64,
    ) -> Vec<(usize, usize)> {
        let is_idle = |simulation: &Simulation, (instance, number): (usize, usize)| {
            simulation.instances[instance].as_ref().is_some_and(|one| one.sessions[number].is_idle())
        };
        let mut started = Vec::new();
        for _ in 0..count {
            self.wait_for_clients(|simulation| clients.iter().any(|client| is_idle(simulation, *client)));
            let client = clients.iter().position(|client| is_idle(self, *client)).expect("a client is idle");
            started.push((client, self.context.oracle.history.transactions.len()));
            let (instance, number) = clients[client];
            let instance = self.instances[instance].as_mut().expect("the instance is running");
            instance.start_update(number, choose_row(client, &mut self.context.random), &mut self.context);
        }
        self.wait_for_clients(|simulation| clients.iter().all(|client| is_idle(simulation, *client)));
        started
    }

    fn wait_for_clients(&mut self, condition: impl Fn(&Simulation) -> bool) {
        let end = self.context.now + PROGRESS_TIMEOUT;
        assert!(condition(self) || self.run_until_polling(0, end, condition), "an update did not finish");
    }

    /// Stops scheduling a storage node for this many milliseconds. Its connections stay open.
    pub fn pause_node(&mut self, index: usize, milliseconds: u64) {
        let process = self.nodes[index].incarnation_id().process;
        self.suspended.entry(process).or_default().until = self.context.now + milliseconds * MS;
    }

    /// Returns the frames, flushes and proposals so far.
    pub fn traffic(&self) -> TrafficCounts {
        self.context.traffic.counts
    }

    /// Returns the simulated time in microseconds.
    pub fn now(&self) -> Micros {
        self.context.now
    }

    /// Waits until every process has applied every commit, and checks the final state.
    pub fn finish_updates(mut self) {
        self.wait_for_quiescence();
        self.check_final_state();
    }
}
