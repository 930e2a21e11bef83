//! The world: who is in it, what goes wrong when, and how it ends.
//!
//! A run has three parts: clients work while faults happen; every fault is healed and all must make progress
//! within a bound; clients stop, everything comes to rest, and the end is checked.

mod checks;
mod misfortune;
mod scripted;

use std::collections::BTreeMap;
use std::rc::Rc;

use node_core::mistakes;
use node_core::purge::Stage;
use node_core::quorum::{Mode, Quorum};
use node_core::wire::WIRE_VERSION;

use crate::Random;
use crate::archive::Archiver;
use crate::context::Context;
use crate::cuts::{Cut, Seed};
use crate::faults::{Faults, Plant};
use crate::instance::{Instance, Workload};
use crate::net::{Address, Event, Link, MS, Micros, Net, Place};
use crate::oracle::{Oracle, Report};
use crate::storage::Node;

/// How long after all faults have ended everybody may take to commit something.
const PROGRESS_MAX: Micros = 10_000 * MS;
/// How long clients go on from then: none of them may be refused for want of storage.
const SERVED_MS: u64 = 300;
/// How long after clients have stopped everything may take to come to rest.
const REST_MAX: Micros = 20_000 * MS;
/// Time between two looks at whether something goes wrong.
const LOOK: Micros = 20 * MS;

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// Storage nodes: 3 or 6.
    pub nodes: usize,
    pub instances: usize,
    pub mode: Mode,
    pub faults: Faults,
    pub plant: Plant,
    /// All transactions are large, as their storage nodes see it, and come in pieces of so many bytes.
    pub piece: Option<usize>,
    /// Some transactions write what no storage node can apply.
    pub unfit: bool,
    /// Clients also write a table whose index is rebuilt meanwhile.
    pub schema_changes: bool,
    /// Some run the release before; whoever starts again may have been upgraded, or gone back.
    pub mixed: bool,
    /// How long clients work among faults, in milliseconds.
    pub milliseconds: u64,
    /// Somebody wants cuts for seeds.
    pub cuts: bool,
    /// Somebody keeps the decided history.
    pub archive: bool,
    /// Print every message.
    pub trace: bool,
}

impl Setup {
    /// A world in which nothing goes wrong.
    pub fn calm(nodes: usize, instances: usize, mode: Mode) -> Setup {
        let (faults, plant) = (Faults::default(), Plant::Nothing);
        Setup {
            nodes,
            instances,
            mode,
            faults,
            plant,
            piece: None,
            unfit: false,
            schema_changes: false,
            mixed: false,
            milliseconds: 0,
            cuts: false,
            archive: false,
            trace: false,
        }
    }
    /// As a seed wants it.
    pub fn random(seed: u64) -> Setup {
        let mut random = Random::new(seed ^ 0x5eed);
        let mode = if random.chance(60) { Mode::MultiMaster } else { Mode::SingleMaster };
        let nodes = if random.chance(50) { 3 } else { 6 };
        let instances = random.between(1, 3) as usize;
        // Each fault is there in some runs and not in others, so that runs differ in kind.
        let mut some = |most: u64| if random.chance(45) { 1 + random.below(most) } else { 0 };
        let faults = Faults {
            lost: some(15),
            twice: some(10),
            late: some(30),
            node_crash: some(40),
            blackout: some(6),
            instance_crash: some(25),
            leave: some(15),
            cut: some(80),
            reset: some(40),
            slow_disk: some(20),
            full_disk: some(15),
            rot: some(6),
            lost_disk: some(4),
            jump: some(20),
            pause: some(20),
            little_cpu: some(10),
            slow_link: some(20),
        };
        let milliseconds = random.between(1_000, 5_000);
        let unfit = random.chance(10);
        let mixed = random.chance(30);
        let schema_changes = random.chance(30);
        Setup { faults, milliseconds, unfit, mixed, schema_changes, ..Setup::calm(nodes, instances, mode) }
    }
}

impl Setup {
    fn places(&self) -> Vec<Place> {
        (0..self.nodes).map(Place::Node).chain((0..self.instances).map(Place::Instance)).collect()
    }
}

/// Whom an event needs to run.
fn whose(event: &Event) -> Option<Place> {
    match event {
        Event::Deliver(letter) => Some(letter.to),
        Event::Node(address, _)
        | Event::Turn(address)
        | Event::Connect { instance: address, .. }
        | Event::Session { instance: address, .. } => Some(address.place),
        Event::HungUp(link) => Some(Place::Instance(link.instance)),
        Event::NodeHungUp { link, .. } => Some(Place::Node(link.node)),
        Event::Misfortune
        | Event::NodeStart(_)
        | Event::NodeLeaves(_)
        | Event::InstanceStart(_)
        | Event::Runs(_) => None,
    }
}

/// A whole cluster in one thread.
pub struct World {
    pub(crate) setup: Setup,
    quorum: Quorum,
    pub(crate) context: Context,
    pub(crate) nodes: Vec<Node>,
    instances: Vec<Option<Instance>>,
    next_run: u64,
    /// Nodes whose log is damaged, which nobody knows yet.
    rotten: Vec<usize>,
    /// Who does not run just now, and what they will find.
    waiting: BTreeMap<Place, Waiting>,
    /// Until when there is little processor time for somebody, and how long they wait for it at most.
    scarce: BTreeMap<Place, (Micros, Micros)>,
    /// When somebody wants a cut. By a chance of its own: everything else happens as in a world without.
    pub(crate) cuts: Option<Random>,
    pub(crate) archiver: Option<Archiver>,
}

/// Somebody who does not run just now.
#[derive(Default)]
struct Waiting {
    until: Micros,
    /// What has happened meanwhile, in its order.
    held_back: Vec<Event>,
}

impl World {
    /// Empty disks, of which a volume forms, and instances that start.
    pub fn new(seed: u64, setup: Setup) -> World {
        World::all_of(seed, setup, WIRE_VERSION)
    }

    /// The same of builds that speak this wire version at most.
    pub fn all_of(seed: u64, setup: Setup, version: u8) -> World {
        World::begin(seed, setup, version, None)
    }

    /// The disks hold a seed.
    pub fn from_cut(seed: u64, setup: Setup, cut: Cut) -> World {
        World::begin(seed, setup, WIRE_VERSION, Some(Rc::new(cut)))
    }

    fn begin(seed: u64, setup: Setup, version: u8, begins_with: Option<Seed>) -> World {
        let quorum = Quorum::new(setup.nodes, setup.mode).expect("sizes are given by the tests");
        let mut random = Random::new(seed);
        let mut workload = Workload::new(&mut random);
        if let Some(bytes) = setup.piece {
            workload.bulk_bytes = Some((0, bytes));
        }
        workload.unfit = setup.unfit;
        workload.schema_changes = setup.schema_changes;
        if let Some(cut) = &begins_with {
            (workload.lists, workload.pads) = cut.shape;
        }
        let mut context = Context {
            now: 1_000 * MS,
            random,
            net: Net::new(setup.faults),
            oracle: Oracle::new(setup.nodes, setup.mode, workload),
            plant: setup.plant,
            trace: setup.trace,
            mixed: setup.mixed.then(|| Random::new(seed ^ 0x0dd)),
            prepared: begins_with.as_ref().is_some_and(|cut| cut.purge.0 != Stage::Inactive),
            versions: setup.places().into_iter().map(|place| (place, version)).collect(),
        };
        context.net.one_queue = setup.plant == Plant::HeartbeatBehindBulk;
        context.note(|| format!("{setup:?}"));
        let nodes = (0..setup.nodes).map(|index| Node::new(index, quorum, &mut context)).collect();
        let instances = (0..setup.instances).map(|_| None).collect();
        let mut world = World {
            setup,
            quorum,
            context,
            nodes,
            instances,
            next_run: 1,
            rotten: Vec::new(),
            waiting: BTreeMap::new(),
            scarce: BTreeMap::new(),
            cuts: setup.cuts.then(|| Random::new(seed ^ 0x0c07)),
            archiver: setup.archive.then(|| Archiver::new(seed)),
        };
        if let Some(cut) = &begins_with {
            world.context.oracle.begin_with(cut);
            world.nodes.iter_mut().for_each(|node| node.seed = Some(cut.clone()));
        }
        for node in &mut world.nodes {
            node.start(&mut world.context);
        }
        for index in 0..setup.instances {
            world.start_instance(index);
        }
        world.context.net.schedule(world.context.now + LOOK, Event::Misfortune);
        world
    }

    /// Runs to the end. Panics where something does not hold.
    pub fn run(self) -> Report {
        self.run_to_cut().0
    }

    /// The same, with the last cut that somebody got.
    pub fn run_to_cut(mut self) -> (Report, Option<Cut>) {
        let _mistake = match self.setup.plant {
            Plant::Core(mistake) => Some(mistakes::make(mistake)),
            _ => None,
        };
        self.work(self.setup.milliseconds);
        let report = self.end();
        (report, self.context.oracle.last_cut.take())
    }

    /// Lets so many milliseconds pass.
    pub fn work(&mut self, milliseconds: u64) {
        let end = self.context.now + milliseconds * MS;
        self.until(end, |_| false);
    }

    /// Lets time pass until the end or the condition. Whether the condition came first.
    fn until(&mut self, end: Micros, condition: impl Fn(&World) -> bool) -> bool {
        self.until_every(10 * MS, end, condition)
    }

    /// As [`World::until`], looking every so often.
    fn until_every(&mut self, every: Micros, end: Micros, condition: impl Fn(&World) -> bool) -> bool {
        let mut looked = self.context.now;
        while let Some((at, event)) = self.context.net.pop() {
            if at > end {
                // Nothing is lost: it happens when time goes on.
                self.context.net.schedule(at, event);
                self.context.now = end;
                return condition(self);
            }
            self.context.now = at;
            self.happen(event);
            if at >= looked + every {
                looked = at;
                if condition(self) {
                    return true;
                }
            }
        }
        unreachable!("a storage node's housekeeping never ends")
    }

    fn happen(&mut self, event: Event) {
        let Some(place) = whose(&event) else { return self.happen_now(event) };
        let until = self.waits_until(place);
        let waiting = self.waiting.entry(place).or_default();
        if until <= self.context.now && waiting.held_back.is_empty() {
            self.happen_now(event);
            return self.ran(place);
        }
        if waiting.held_back.is_empty() {
            self.context.net.schedule(until, Event::Runs(place));
        }
        waiting.held_back.push(event);
    }

    /// Until when somebody does not run: a pause, or too little processor time.
    fn waits_until(&self, place: Place) -> Micros {
        let paused = match place {
            Place::Instance(index) => self.instances[index].as_ref().map_or(0, |one| one.paused_until),
            Place::Node(_) => 0,
        };
        self.waiting.get(&place).map_or(0, |waiting| waiting.until).max(paused)
    }

    /// Somebody runs again: what was held back comes at once, in its order, unless they have to wait again.
    fn runs(&mut self, place: Place) {
        let until = self.waits_until(place);
        if until > self.context.now {
            return self.context.net.schedule(until, Event::Runs(place));
        }
        let waiting = self.waiting.entry(place).or_default();
        for event in std::mem::take(&mut waiting.held_back) {
            self.happen_now(event);
        }
        self.ran(place);
    }

    /// Somebody has run, and waits for the processor now where that is scarce.
    fn ran(&mut self, place: Place) {
        let Some((until, longest)) = self.scarce.get(&place).copied() else { return };
        if until <= self.context.now {
            self.scarce.remove(&place);
            return;
        }
        let pause = self.context.random.below(longest);
        self.waiting.entry(place).or_default().until = self.context.now + pause;
    }

    fn happen_now(&mut self, event: Event) {
        match event {
            Event::Deliver(letter) => match letter.to {
                Place::Node(node) => self.nodes[node].receive(*letter, &mut self.context),
                Place::Instance(index) => {
                    if let Some(instance) = &mut self.instances[index] {
                        instance.receive(*letter, &mut self.context);
                    }
                }
            },
            Event::Node(node, act) => self.node(node, act),
            Event::NodeHungUp { link, ended } => {
                self.nodes[link.node].hung_up(link, ended, &mut self.context);
            }
            Event::Turn(address) => self.instance(address, Instance::turn),
            Event::Connect { instance, node } => {
                self.instance(instance, |instance, context| instance.connect(node, context));
            }
            Event::HungUp(link) => {
                if let Some(instance) = &mut self.instances[link.instance] {
                    instance.hung_up(link, &mut self.context);
                }
            }
            Event::Session { instance, session } => {
                self.instance(instance, |instance, context| instance.session(session, context));
            }
            Event::Misfortune => self.misfortune(),
            Event::NodeStart(node) => self.start_node(node),
            Event::NodeLeaves(address) => self.node_leaves(address),
            Event::InstanceStart(index) => self.start_instance(index),
            Event::Runs(place) => self.runs(place),
        }
    }

    fn node(&mut self, address: Address, act: impl FnOnce(&mut Node, &mut Context)) {
        let Place::Node(index) = address.place else { return };
        let node = &mut self.nodes[index];
        if node.run == address.run && node.live.is_some() {
            act(node, &mut self.context);
        }
    }

    fn instance(&mut self, address: Address, act: impl FnOnce(&mut Instance, &mut Context)) {
        let Place::Instance(index) = address.place else { return };
        if let Some(instance) = self.instances[index].as_mut().filter(|one| one.run == address.run) {
            act(instance, &mut self.context);
        }
    }

    // ---- who comes and goes ----

    /// A storage node starts, unless it runs.
    pub fn start_node(&mut self, index: usize) {
        if self.nodes[index].live.is_none() {
            self.rotten.retain(|rotten| *rotten != index);
            self.nodes[index].start(&mut self.context);
        }
    }

    fn start_instance(&mut self, index: usize) {
        if self.instances[index].is_some() {
            return;
        }
        let run = self.next_run;
        self.next_run += 1;
        self.context.oracle.history.places.push(format!("instance {index}, run {run}"));
        self.instances[index] = Some(Instance::start(index, run, self.quorum, &mut self.context));
    }

    fn node_leaves(&mut self, address: Address) {
        let Place::Node(index) = address.place else { return };
        if self.nodes[index].run == address.run && self.nodes[index].live.is_some() {
            self.nodes[index].lose("what it missed is recorded nowhere any more", &mut self.context);
            self.crash_node(index, false);
            self.context.net.schedule(self.context.now + 300 * MS, Event::NodeStart(index));
        }
    }

    /// A storage node stops, by loss of power or as a process, until [`World::start_node`].
    pub fn crash_node(&mut self, index: usize, power: bool) {
        self.nodes[index].crash(power, &mut self.context);
        self.waiting.remove(&Place::Node(index));
        self.node_is_gone(index);
    }

    /// Those connected to a node notice, once the news can reach them.
    fn node_is_gone(&mut self, index: usize) {
        for link in self.links().into_iter().filter(|link| link.node == index) {
            self.hang_up(link, self.context.now);
        }
        for node in self.nodes.iter_mut().filter(|node| node.index != index) {
            node.peer_down(index, &mut self.context);
        }
    }

    fn links(&self) -> Vec<Link> {
        self.instances.iter().flatten().flat_map(Instance::links).collect()
    }

    fn hang_up(&mut self, link: Link, at: Micros) {
        self.context.net.hang_up(link, at, &mut self.context.random);
    }

    /// A storage node notices that a connection is gone; the instance does not, yet.
    fn node_hangs_up(&mut self, link: Link) {
        self.context.net.schedule(self.context.now, Event::NodeHungUp { link, ended: false });
    }

    fn stop_instance(&mut self, index: usize) {
        let Some(mut instance) = self.instances[index].take() else { return };
        self.waiting.remove(&Place::Instance(index));
        instance.abandon_sessions(&mut self.context);
        self.context.note(|| format!("instance {index} run {} is gone", instance.run));
        let Context { net, now, random, .. } = &mut self.context;
        for link in instance.links() {
            net.closed(link, *now, random);
        }
    }
}
