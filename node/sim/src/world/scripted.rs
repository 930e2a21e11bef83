//! Faults by hand, for scenarios.

use node_core::acceptor::Acceptor;
use node_core::quorum::Mode;

use super::World;
use crate::net::{Event, MS, Micros, Place};
use crate::oracle::Report;
use crate::storage::Node;

/// Until everything heals.
const FOREVER: Micros = Micros::MAX / 2;

impl World {
    /// Lets time pass until an instance other than `not` holds a seat, at most so many milliseconds.
    pub fn wait_for_writer(&mut self, not: Option<usize>, milliseconds: u64) -> Option<usize> {
        let end = self.context.now + milliseconds * MS;
        let other = |world: &World| {
            let mut holders = world.instances.iter().flatten().filter(|one| one.seat().is_some());
            holders.find(|one| Some(one.index) != not).map(|one| one.index)
        };
        self.until(end, |world| other(world).is_some());
        other(self)
    }
    /// Lets time pass until some storage node has granted the seat of single-master mode to another instance
    /// than this, at most so many milliseconds. Whether one has.
    pub fn wait_for_rival(&mut self, of: usize, milliseconds: u64) -> bool {
        let end = self.context.now + milliseconds * MS;
        let run = self.instances[of].as_ref().map_or(0, |instance| instance.run);
        let granted = |world: &World| {
            let mut seats = world.nodes.iter().filter_map(Node::acceptor).flat_map(Acceptor::seats);
            seats.any(|seat| seat.run.0 > 0 && seat.run.0 != run)
        };
        self.until_every(1, end, granted)
    }
    /// Lets time pass until all who may write have committed something from now on, at most so many milliseconds.
    pub fn wait_for_commits(&mut self, milliseconds: u64) -> bool {
        let begin = self.context.now;
        let all = self.setup.mode == Mode::MultiMaster;
        self.until(begin + milliseconds * MS, |world| {
            let mut moving = world.instances.iter().flatten().map(|instance| {
                instance.seat().is_some() && world.context.oracle.committed_since(instance.run, begin)
            });
            if all { moving.all(|moves| moves) } else { moving.any(|moves| moves) }
        })
    }
    /// Nothing that `from` says reaches `to` until everything heals.
    pub fn cut(&mut self, from: Place, to: Place) {
        self.context.net.cut(from, to, FOREVER);
    }
    /// What `from` says to `to` is lost for so many milliseconds.
    pub fn lose(&mut self, from: Place, to: Place, milliseconds: u64) {
        self.context.net.cut(from, to, self.context.now + milliseconds * MS);
    }
    /// Nothing that the place says reaches a storage node.
    pub fn cut_sends(&mut self, from: Place) {
        for node in 0..self.nodes.len() {
            self.cut(from, Place::Node(node));
        }
    }
    /// Nothing that a storage node says reaches the place.
    pub fn cut_receives(&mut self, to: Place) {
        for node in 0..self.nodes.len() {
            self.cut(Place::Node(node), to);
        }
    }
    /// A storage node's disk is lost; it starts again with an empty one.
    pub fn lose_node(&mut self, node: usize) {
        self.nodes[node].lose_disk(&mut self.context);
        self.node_is_gone(node);
        self.start_node(node);
    }
    /// A storage node's disk is full until everything heals.
    pub fn fill_disk(&mut self, node: usize) {
        self.nodes[node].disk.full_until = FOREVER;
    }
    /// An instance is killed, and starts again as a new run after so many milliseconds.
    pub fn kill_instance(&mut self, index: usize, milliseconds: u64) {
        self.stop_instance(index);
        let at = self.context.now + milliseconds * MS;
        self.context.net.schedule(at, Event::InstanceStart(index));
    }
    /// Somebody who is not there comes back with a build that speaks this wire version at most.
    pub fn install(&mut self, place: Place, version: u8) {
        self.context.versions.insert(place, version);
    }
    /// An instance is not scheduled for so many milliseconds.
    pub fn pause_instance(&mut self, index: usize, milliseconds: u64) {
        if let Some(instance) = &mut self.instances[index] {
            instance.pause(milliseconds, &self.context);
        }
    }
    /// For so many milliseconds the links of a place carry a kilobyte of bulk in `kilobyte` milliseconds.
    pub fn slow_links(&mut self, place: Place, milliseconds: u64, kilobyte: u64) {
        self.context.note(|| format!("a kilobyte takes {kilobyte} ms from and to {place:?}"));
        let until = self.context.now + milliseconds * MS;
        for other in self.places().into_iter().filter(|other| *other != place) {
            self.context.net.slow_down(place, other, until, kilobyte * MS);
            self.context.net.slow_down(other, place, until, kilobyte * MS);
        }
    }
    /// How many undecided transactions the storage node has that has most of them.
    pub fn undecided(&self) -> usize {
        self.nodes.iter().filter_map(Node::acceptor).map(Acceptor::undecided).max().unwrap_or(0)
    }
    /// Whether a storage node has begun to purge.
    pub fn is_purging(&self) -> bool {
        self.context.oracle.purging
    }
    /// What has been counted so far.
    pub fn counts(&self) -> Report {
        self.context.oracle.counts
    }
    /// For so many milliseconds somebody waits for the processor, `longest` milliseconds at most, after each time that it
    /// has run.
    pub fn little_cpu(&mut self, place: Place, milliseconds: u64, longest: u64) {
        self.context.note(|| format!("{place:?} waits up to {longest} ms for the processor"));
        self.scarce.insert(place, (self.context.now + milliseconds * MS, longest * MS));
    }
    /// The same for everybody.
    pub fn little_cpu_anywhere(&mut self, milliseconds: u64, longest: u64) {
        for place in self.places() {
            self.little_cpu(place, milliseconds, longest);
        }
    }
    /// The storage nodes notice that their connections to an instance are gone; it does not, yet.
    pub fn hang_up_on(&mut self, index: usize) {
        for link in self.links().into_iter().filter(|link| link.instance == index) {
            self.node_hangs_up(link);
        }
    }
    /// Heals everything, demands progress, lets everything come to rest, and checks the end.
    pub fn finish(mut self) -> Report {
        self.end()
    }
    pub(crate) fn end(&mut self) -> Report {
        self.heal();
        self.progress();
        self.rest();
        self.check_end()
    }
}
