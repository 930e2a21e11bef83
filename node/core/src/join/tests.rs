use super::*;
use crate::acceptor::Acceptor;
use crate::fixtures::{quorum, txn};
use crate::ids::{Epoch, Outcome, Seq, TxnId};
use crate::quorum::Mode;

const VOLUME: u64 = 7;
const OWN: StorageId = StorageId(2);
const BEFORE: Generation = Generation { number: 4, disk: 1 };

/// Node 2 of three, and what is around it.
struct World {
    join: Join,
    peers: CatchUp,
    ordering: Ordering,
    applied: Vector,
    now: Millis,
}

impl World {
    fn new() -> World {
        let join = Join::new(OWN, quorum(3, Mode::SingleMaster), RunId(9), BEFORE, 55, Limits::default());
        let peers = CatchUp::new(OWN, 3);
        World { join, peers, ordering: Ordering::default(), applied: Vector::new(), now: 0 }
    }
    fn status(&mut self, peer: u8, settled: u64) {
        let (peer, membership) = (StorageId(peer), Membership::Member(VOLUME));
        let settled = vec![(Seat(0), Epoch(1), Seq(settled))];
        let (durable, seats, closings) = (Vector::new(), Vec::new(), Vec::new());
        let reply = Reply::StatusIs { membership, settled: settled.clone(), durable, seats, closings };
        let (rest, actions) = self.join(|join, around| join.reply(peer, reply, around));
        assert!(rest.is_some() && actions.is_empty(), "a status is not only its business");
        self.peers.status(peer, membership, settled, Vector::new());
    }
    fn join<R>(&mut self, act: impl FnOnce(&mut Join, Around) -> R) -> (R, Vec<Action>) {
        let (now, ordering, peers, applied) = (self.now, &self.ordering, &self.peers, &self.applied);
        let result = act(&mut self.join, Around { now, ordering, peers, applied, released: true });
        (result, std::mem::take(&mut self.join.out))
    }
    fn reply(&mut self, peer: u8, reply: Reply) -> Vec<Action> {
        let (rest, actions) = self.join(|join, around| join.reply(StorageId(peer), reply, around));
        assert!(rest.is_none(), "it was the business of a disk that joins: {rest:?}");
        actions
    }
    fn tick(&mut self, milliseconds: Millis) -> Vec<Action> {
        self.now += milliseconds;
        self.join(Join::tick).1
    }
    /// The connection to a peer is gone.
    fn down(&mut self, peer: u8) -> Vec<Action> {
        self.peers.down(StorageId(peer));
        self.join(|join, around| join.peer_down(StorageId(peer), around)).1
    }
    /// Two members are there, and the new generation is durable.
    fn announced(&mut self) -> Generation {
        self.status(0, 3);
        self.status(1, 5);
        let generation = announced(&self.tick(TICK_MS));
        assert_eq!(asked(&self.join(|join, around| join.announced(generation, around)).1), vec![0, 1]);
        generation
    }
    fn report(&mut self, peer: u8, generation: Generation, report: JoinReport) -> Vec<Action> {
        self.reply(peer, Reply::JoinOk(OWN, generation, report))
    }
    /// Both members have reported; the number of the question for a copy, and whom it was asked.
    fn reported(&mut self, undecided: &[TxnId]) -> (u8, u64) {
        let generation = self.announced();
        let report = JoinReport { undecided: undecided.to_vec(), ..JoinReport::default() };
        assert!(self.report(0, generation, report).is_empty());
        base_asked(&self.report(1, generation, JoinReport::default()))
    }
    /// All rows are copied.
    fn copied(&mut self, undecided: &[TxnId]) {
        let (from, id) = self.reported(undecided);
        let actions = self.reply(from, Reply::Base(id, checkpoint()));
        let id = block_asked(&actions);
        let actions = self.reply(from, Reply::Block(block(id, Some("m"))));
        assert!(matches!(actions[0], Action::Node(Step::Copy(..))), "{actions:?}");
        let id = block_asked(&actions);
        let actions = self.reply(from, Reply::Block(block(id, None)));
        assert!(matches!(actions[..], [Action::Node(Step::Copy(..))]), "{actions:?}");
    }
}

fn checkpoint() -> Checkpoint {
    Acceptor::new(quorum(3, Mode::SingleMaster)).base()
}

fn block(id: u64, end: Option<&'static str>) -> Block {
    let end = end.map(|end| Key::from_static(end.as_bytes()));
    Block { id, start: Key::new(), end, rows: Vec::new(), at: Vector::new(), purged: false }
}

fn announced(actions: &[Action]) -> Generation {
    match actions {
        [Action::Node(Step::Become(Membership::Lost(VOLUME), generation))] => *generation,
        other => panic!("it does not announce itself: {other:?}"),
    }
}

fn asked(actions: &[Action]) -> Vec<u8> {
    let to = |action: &Action| match action {
        Action::Node(Step::Ask(to, Request::Join(OWN, ..))) => to.0,
        other => panic!("not a question of a disk that joins: {other:?}"),
    };
    actions.iter().map(to).collect()
}

fn base_asked(actions: &[Action]) -> (u8, u64) {
    match actions {
        [.., Action::Node(Step::Ask(to, Request::Base(id)))] => (to.0, *id),
        other => panic!("no question for a copy: {other:?}"),
    }
}

fn block_asked(actions: &[Action]) -> u64 {
    match actions {
        [.., Action::Node(Step::Ask(_, Request::Read(read)))] => read.id,
        other => panic!("no question for rows: {other:?}"),
    }
}

fn finishes(actions: &[Action]) -> bool {
    actions.iter().any(|action| matches!(action, Action::Node(Step::Finish(_))))
}

#[test]
fn a_generation_is_wanted_once_a_write_quorum_of_members_is_there_until_it_is_durable() {
    let mut world = World::new();
    world.status(0, 3);
    assert!(world.tick(TICK_MS).is_empty());
    world.status(1, 5);
    assert_eq!(announced(&world.tick(TICK_MS)), announced(&world.tick(ASK_AGAIN_MS)));
}

#[test]
fn the_members_hear_of_a_generation_only_once_it_is_durable_and_then_again_and_again() {
    let mut world = World::new();
    let generation = world.announced();
    assert_eq!(generation, Generation { number: BEFORE.number + 1, disk: 55 });
    assert!(world.tick(TICK_MS).is_empty());
    assert_eq!(asked(&world.tick(ASK_AGAIN_MS)), vec![0, 1]);
}

#[test]
fn a_generation_that_another_disk_has_is_replaced_by_a_higher_one() {
    for ahead in [7, 0] {
        let mut world = World::new();
        let number = world.announced().number + ahead;
        let current = Generation { number, disk: 3 };
        assert!(world.reply(0, Reply::JoinNack(OWN, current)).is_empty());
        assert_eq!(announced(&world.tick(ASK_AGAIN_MS)).number, number + 1);
    }
}

#[test]
fn reports_to_an_older_generation_do_not_count() {
    let mut world = World::new();
    let generation = world.announced();
    let older = Generation { number: generation.number - 1, ..generation };
    assert!(world.report(0, older, JoinReport::default()).is_empty());
    assert!(world.report(1, generation, JoinReport::default()).is_empty());
}

#[test]
fn the_first_copy_is_asked_of_whoever_is_furthest_and_the_next_of_another() {
    let mut world = World::new();
    let (first, _) = world.reported(&[]);
    assert_eq!(first, 1);
    let actions = world.tick(Limits::default().answer_ms);
    assert!(matches!(actions[0], Action::Node(Step::News(News::Again(Setback::NoAnswer)))));
    assert_eq!(base_asked(&actions).0, 0);
}

#[test]
fn when_the_member_that_is_asked_is_gone_another_one_is_or_it_waits_for_one() {
    let mut world = World::new();
    let (first, _) = world.reported(&[]);
    let actions = world.down(first);
    assert!(matches!(actions[0], Action::Node(Step::News(News::Again(Setback::PeerGone)))));
    assert_eq!(base_asked(&actions).0, 0);
    let actions = world.down(0);
    assert!(!actions.iter().any(|action| matches!(action, Action::Node(Step::Ask(..)))), "{actions:?}");
    assert!(world.join.describe().contains("no member"), "{}", world.join.describe());
    world.status(0, 3);
    assert_eq!(base_asked(&world.tick(ASK_AGAIN_MS)).0, 0);
}

#[test]
fn a_copy_begins_with_the_members_state_then_takes_what_was_reported_and_then_asks_for_rows() {
    let mut world = World::new();
    let generation = world.announced();
    let decided = vec![(txn(0, 6), Outcome::Abort, None)];
    world.report(0, generation, JoinReport { decided, ..JoinReport::default() });
    let (from, id) = base_asked(&world.report(1, generation, JoinReport::default()));
    assert!(!world.join.follows());
    assert!(world.reply(from, Reply::Base(id + 1, checkpoint())).is_empty());
    let mut actions = world.reply(from, Reply::Base(id, checkpoint()));
    assert!(
        matches!(
            &actions[..],
            [Action::Begin(_), Action::Take(Request::Decide { .. }), Action::Node(Step::Ask(StorageId(1), Request::Read(_)))]
                if world.join.follows()
        ),
        "{actions:?}"
    );
    let Action::Begin(begin) = actions.remove(0) else { panic!("it begins") };
    assert_eq!(begin.generations.get(OWN), generation);
}

#[test]
fn rows_that_a_member_refuses_are_copied_from_another_one() {
    let mut world = World::new();
    let (from, id) = world.reported(&[]);
    let id = block_asked(&world.reply(from, Reply::Base(id, checkpoint())));
    let refused = |id| Reply::ReadRefused { id, reason: "too old".to_owned() };
    assert!(world.reply(from, refused(id + 1)).is_empty());
    let actions = world.reply(from, refused(id));
    assert!(
        matches!(&actions[..], [Action::Node(Step::News(News::Elsewhere(Setback::Refused(_))))]),
        "{actions:?}"
    );
    assert!(world.tick(TICK_MS).is_empty(), "not at once");
    let actions = world.tick(REFUSED_PAUSE_MS);
    let [Action::Node(Step::Ask(StorageId(0), Request::Read(read)))] = &actions[..] else {
        panic!("{actions:?}")
    };
    assert!(read.newest && world.join.follows());
}

#[test]
fn a_copy_goes_on_where_it_was_when_its_member_is_gone_or_silent() {
    let mut world = World::new();
    let (first, id) = world.reported(&[]);
    let id = block_asked(&world.reply(first, Reply::Base(id, checkpoint())));
    world.reply(first, Reply::Block(block(id, Some("m"))));
    let goes_on = |actions: &[Action]| match actions {
        [Action::Node(Step::News(News::Elsewhere(_))), Action::Node(Step::Ask(to, Request::Read(read)))] => {
            assert_eq!(read.start, Key::from_static(b"m"));
            to.0
        }
        other => panic!("it does not go on: {other:?}"),
    };
    let second = goes_on(&world.tick(Limits::default().answer_ms));
    assert_ne!(first, second);
    assert_eq!(goes_on(&world.down(second)), first);
    let actions = world.down(first);
    assert!(
        matches!(actions[..], [Action::Node(Step::News(News::Elsewhere(Setback::PeerGone)))]),
        "{actions:?}"
    );
    assert!(world.join.describe().contains("waiting for a member"), "{}", world.join.describe());
    world.status(second, 3);
    assert_eq!(block_asked(&world.tick(ASK_AGAIN_MS)), id + 4);
}

#[test]
fn the_disk_is_a_member_once_all_rows_are_durable() {
    let mut world = World::new();
    world.copied(&[]);
    assert!(finishes(&world.tick(TICK_MS)));
    assert!(world.tick(TICK_MS).is_empty() && !world.join.follows());
    let (_, actions) = world.join(Join::durable);
    assert!(
        matches!(actions[..], [Action::Node(Step::Readmit(Membership::Member(VOLUME), _))]),
        "{actions:?}"
    );
}

#[test]
fn what_was_reported_as_undecided_is_recovered_before_the_disk_is_a_member() {
    let mut world = World::new();
    world.copied(&[txn(0, 1)]);
    assert!(!finishes(&world.tick(TICK_MS)));
    let asks = |action: &Action| matches!(action, Action::Node(Step::Ask(_, Request::Prepare { txn: of, .. })) if *of == txn(0, 1));
    assert!(!world.tick(RESOLVE_AGAIN_MS).iter().any(asks), "its own writer normally decides it");
    assert!(world.tick(RESOLVE_PATIENCE_MS).iter().any(asks));
    world.ordering.open(Seat(0), Epoch(1), &[]);
    world.ordering.settle(txn(0, 1), Outcome::Abort, None);
    world.ordering.drain();
    assert!(!finishes(&world.tick(TICK_MS)), "rows lag behind");
    world.applied = world.ordering.ordered().clone();
    assert!(finishes(&world.tick(TICK_MS)));
}

#[test]
fn a_copy_of_a_member_that_is_stuck_is_given_up() {
    let mut world = World::new();
    world.copied(&[txn(0, 1)]);
    let actions = world.tick(Limits::default().settle_ms);
    let again = |action: &Action| matches!(action, Action::Node(Step::News(News::Again(Setback::Undecided))));
    assert!(actions.iter().any(again), "{actions:?}");
    base_asked(&actions);
}
