//! Named scenarios: faults that once broke something, or that people ask about, each with some seeds.

use node_core::mistakes::{self, Mistake};
use node_core::quorum::Mode;
use node_core::wire::{WIRE_OLDEST, WIRE_VERSION};
use node_sim::{Faults, Place, Plant, Setup, World};

const SEEDS: u64 = 10;

fn world(seed: u64, nodes: usize, instances: usize, mode: Mode) -> World {
    World::new(seed, Setup::calm(nodes, instances, mode))
}

/// Two instances, of which one has begun to write.
fn with_writer(seed: u64, nodes: usize) -> (World, usize) {
    let mut world = world(seed, nodes, 2, Mode::SingleMaster);
    let writer = world.wait_for_writer(None, 5_000).expect("somebody becomes the writer");
    world.work(500);
    (world, writer)
}

/// The other instance takes the seat, and works for so long before everything heals.
fn taken_over(mut world: World, writer: usize, milliseconds: u64) {
    assert!(world.wait_for_writer(Some(writer), 6_000).is_some(), "a replica takes over");
    world.work(milliseconds);
    world.finish();
}

/// All three storage nodes do, and start again.
fn lose_power(world: &mut World) {
    (0..3).for_each(|node| world.crash_node(node, true));
    (0..3).for_each(|node| world.start_node(node));
}

#[test]
fn nothing_goes_wrong() {
    for seed in 0..SEEDS {
        for mode in [Mode::SingleMaster, Mode::MultiMaster] {
            let mut world = world(seed, if seed % 2 == 0 { 3 } else { 6 }, 2, mode);
            world.work(2_000);
            assert!(world.counts().committed > 0);
            world.finish();
        }
    }
}

fn replace_storage_nodes(world: &mut World, nodes: usize, version: u8) {
    for node in 0..nodes {
        world.crash_node(node, false);
        world.install(Place::Node(node), version);
        world.work(100);
        world.start_node(node);
        assert!(world.wait_for_commits(5_000), "with {} storage nodes replaced", node + 1);
    }
}

/// Storage nodes and then instances, one after the other. Every second time the storage nodes go back instead, which is
/// possible until the last instance is replaced and the volume begins to purge.
#[test]
fn a_cluster_is_replaced_node_by_node_with_the_next_wire_version() {
    for seed in 0..SEEDS {
        for mode in [Mode::SingleMaster, Mode::MultiMaster] {
            println!("seed {seed}, {mode:?}");
            let (nodes, instances) = (if seed % 2 == 0 { 3 } else { 6 }, 3);
            let from = if seed < SEEDS / 2 { WIRE_OLDEST } else { WIRE_VERSION - 1 };
            let mut world = World::all_of(seed, Setup::calm(nodes, instances, mode), from);
            assert!(world.wait_for_commits(5_000), "it begins");
            replace_storage_nodes(&mut world, nodes, WIRE_VERSION);
            let goes_back = seed % 4 >= 2;
            for instance in 0..instances - usize::from(goes_back) {
                assert!(!world.is_purging(), "instance {instance} cannot read purged rows");
                world.kill_instance(instance, 100);
                world.install(Place::Instance(instance), WIRE_VERSION);
                assert!(world.wait_for_commits(10_000), "with {} instances replaced", instance + 1);
            }
            if goes_back {
                replace_storage_nodes(&mut world, nodes, from);
            }
            world.work(1_000);
            assert_eq!(world.is_purging(), !goes_back);
            world.finish();
        }
    }
}

#[test]
fn isolate_writer_sends_only() {
    for seed in 0..SEEDS {
        let (mut world, writer) = with_writer(seed, 3);
        world.cut_sends(Place::Instance(writer));
        taken_over(world, writer, 1_000);
    }
}

#[test]
fn isolate_writer_receives_only() {
    for seed in 0..SEEDS {
        let (mut world, writer) = with_writer(seed, 3);
        world.cut_receives(Place::Instance(writer));
        world.work(4_000);
        world.finish();
    }
}

/// The writer hears three of six nodes, a replica is granted the seat by four others and commits: found before
/// the lease asked for a write quorum.
#[test]
fn half_of_six_storage_nodes_do_not_hear_the_writer() {
    for seed in 0..SEEDS {
        let (mut world, writer) = with_writer(seed, 6);
        for node in 3..6 {
            world.cut(Place::Instance(writer), Place::Node(node));
            world.cut(Place::Node(node), Place::Instance(writer));
        }
        assert!(!world.wait_for_rival(writer, 3_000), "three that hear it let it read: it keeps its seat");
        world.cut(Place::Instance(writer), Place::Node(2));
        world.cut(Place::Node(2), Place::Instance(writer));
        assert!(world.wait_for_rival(writer, 10_000), "a replica campaigns");
        world.cut_receives(Place::Instance(writer));
        world.work(3_000);
        world.finish();
    }
}

/// A row that was read ahead of the feed: found before a commit waited for what it depends on.
#[test]
fn late_messages_show_no_effect_before_its_cause() {
    for seed in 0..SEEDS {
        let faults = Faults { late: 30, cut: 40, ..Faults::default() };
        let calm = Setup::calm(6, 3, Mode::MultiMaster);
        World::new(seed, Setup { faults, milliseconds: 2_000, ..calm }).run();
    }
}

/// All nodes forget a refusal that their writer has forgotten too: found before decisions were told again.
#[test]
fn all_storage_nodes_forget_what_they_were_told_last() {
    for seed in 0..SEEDS {
        let faults = Faults { lost: 5, blackout: 20, ..Faults::default() };
        let calm = Setup::calm(3, 2, Mode::MultiMaster);
        World::new(seed, Setup { faults, milliseconds: 3_000, ..calm }).run();
    }
}

#[test]
fn pause_the_writer_until_it_is_replaced() {
    for seed in 0..SEEDS {
        let (mut world, writer) = with_writer(seed, 6);
        world.pause_instance(writer, 4_000);
        taken_over(world, writer, 3_000);
    }
}

#[test]
fn kill_the_writer_while_a_node_has_a_full_disk() {
    for seed in 0..SEEDS {
        let (mut world, writer) = with_writer(seed, 3);
        world.fill_disk(seed as usize % 3);
        world.work(300);
        world.kill_instance(writer, 500);
        taken_over(world, writer, 1_000);
    }
}

#[test]
fn all_storage_nodes_lose_power_again_and_again() {
    for seed in 0..SEEDS {
        let mut world = world(seed, 3, 2, Mode::MultiMaster);
        for _ in 0..4 {
            world.work(700);
            lose_power(&mut world);
        }
        world.finish();
    }
}

#[test]
fn two_of_six_disks_are_lost_under_load() {
    for seed in 0..SEEDS {
        let mut world = world(seed, 6, 3, Mode::MultiMaster);
        world.work(1_000);
        world.lose_node(1);
        world.work(1_000);
        world.lose_node(4);
        world.work(1_000);
        world.finish();
    }
}

/// An instance has said hello when the storage nodes die, and reads their greeting later, from connections that are
/// gone: found before the news of their end came behind the greeting, as on a real connection. It took them for
/// connected, and waited for answers for ever.
#[test]
fn storage_nodes_die_while_an_instance_connects() {
    for seed in 0..SEEDS {
        for after in 1..6 {
            let mut world = world(seed, 3, 2, Mode::MultiMaster);
            world.work(500);
            world.kill_instance(1, 100);
            world.work(100 + after);
            world.pause_instance(1, 1_000);
            world.work(10);
            lose_power(&mut world);
            world.work(100);
            world.finish();
        }
    }
}

/// A proposal reaches no storage node, a later one reaches one, and their writer dies: found before a closing
/// that is chosen aborted what nobody has a record of. The stream waited for it for ever, and nobody could write.
#[test]
fn a_writer_dies_with_a_proposal_that_nobody_has_heard_of() {
    for (seed, lost) in (20..20 + SEEDS).chain([31]).flat_map(|seed| [5, 10, 15, 20].map(|lost| (seed, lost)))
    {
        let (mut world, writer) = with_writer(seed, 3);
        for node in 0..3 {
            world.lose(Place::Instance(writer), Place::Node(node), if node == 0 { lost } else { 50 });
        }
        world.work(45);
        world.kill_instance(writer, 500);
        taken_over(world, writer, 1_000);
    }
}

/// The storage nodes' connections to the writer end, and it does not know: found before they kept to the lease that
/// they had granted it. A replica took the seat at once, and the old writer still read.
#[test]
fn storage_nodes_lose_a_writer_that_may_still_read() {
    for seed in 0..SEEDS {
        for nodes in [3, 6] {
            lose_the_writer(seed, nodes);
        }
    }
}

fn lose_the_writer(seed: u64, nodes: usize) {
    let (mut world, writer) = with_writer(seed, nodes);
    world.cut_receives(Place::Instance(writer));
    world.hang_up_on(writer);
    taken_over(world, writer, 1_000);
}

/// The same where storage nodes do not keep to it.
#[test]
fn a_forgotten_lease_is_found() {
    let _mistake = mistakes::make(Mistake::LeaseForgotten);
    // One in eight shows it.
    let found = (0..10 * SEEDS).any(|seed| std::panic::catch_unwind(|| lose_the_writer(seed, 6)).is_err());
    assert!(found, "it survived");
}

/// Half of the nodes let the writer read, and the only one of them that a replica hears starts again: found before a
/// node that starts kept to the leases that it may have granted.
#[test]
fn a_storage_node_starts_again_while_a_writer_reads_on_its_word() {
    // The writer's sessions wait for commits in between, and read at other times.
    for (seed, after) in (0..SEEDS).flat_map(|seed| (0..6).map(move |step| (seed, 1_700 + 300 * step))) {
        let (mut world, writer) = with_writer(seed, 6);
        let cuts = [(writer, 3..6), (1 - writer, 0..2)];
        for (instance, node) in cuts.into_iter().flat_map(|(one, nodes)| nodes.map(move |node| (one, node))) {
            world.cut(Place::Instance(instance), Place::Node(node));
            world.cut(Place::Node(node), Place::Instance(instance));
        }
        world.work(after);
        for (near, far) in (0..2).flat_map(|near| (2..6).map(move |far| (near, far))) {
            world.cut(Place::Node(far), Place::Node(near));
        }
        world.cut(Place::Node(2), Place::Instance(writer));
        world.crash_node(2, false);
        world.start_node(2);
        assert!(world.wait_for_rival(writer, 6_000), "a replica campaigns");
        world.work(2_000);
        world.finish();
    }
}

/// Everybody waits for the processor again and again, longer than a commit takes otherwise. Found before rivals were
/// patient in proportion, and recoverers paused for as long as their attempts take: they began a ballot for every other
/// commit, and each took the others' away.
#[test]
fn where_there_is_little_processor_time_commits_are_left_to_their_writers() {
    for longest in [20, 100, 300] {
        let (mut committed, mut ballots) = (0, 0);
        for seed in 0..SEEDS {
            let mut world = world(seed, 6, 3, Mode::MultiMaster);
            world.work(2_000);
            let before = world.counts();
            world.little_cpu_anywhere(10_000, longest);
            world.work(10_000);
            committed += world.counts().committed - before.committed;
            ballots += world.counts().ballots - before.ballots;
            world.finish();
        }
        println!("waiting up to {longest} ms: {committed} transactions, {ballots} ballots");
        // Without that patience it is one for every other commit.
        assert!(committed > 100 && 50 * ballots < committed);
    }
}

/// Large transactions over links that carry little: the writer keeps its seat, since its heartbeats do not wait.
fn write_much_over_slow_links(seed: u64, plant: Plant) {
    let setup = Setup { plant, piece: Some(64), ..Setup::calm(3, 2, Mode::SingleMaster) };
    let mut world = World::new(seed, setup);
    let writer = world.wait_for_writer(None, 5_000).expect("somebody becomes the writer");
    world.slow_links(Place::Instance(writer), 10_000, 4_000);
    world.work(10_000);
    assert_eq!(world.counts().seats, 1, "the writer keeps its seat");
    world.finish();
}

#[test]
fn the_writer_keeps_its_seat_while_bulk_fills_its_links() {
    (0..SEEDS).for_each(|seed| write_much_over_slow_links(seed, Plant::Nothing));
}

/// The same where they do.
#[test]
fn a_heartbeat_behind_bulk_is_found() {
    let write = |seed| write_much_over_slow_links(seed, Plant::HeartbeatBehindBulk);
    let found = (0..SEEDS).any(|seed| std::panic::catch_unwind(|| write(seed)).is_err());
    assert!(found, "it survived {SEEDS} seeds");
}

/// Every instance dies while storage nodes have large transactions that nobody has decided: whoever starts next finds
/// out what became of them, and writes.
#[test]
fn a_volume_that_is_left_with_large_undecided_transactions_is_opened_soon() {
    for seed in 0..3 * SEEDS {
        let setup = Setup { piece: Some(64), ..Setup::calm(6, 2, Mode::SingleMaster) };
        let mut world = World::new(seed, setup);
        world.wait_for_writer(None, 5_000).expect("somebody becomes the writer");
        world.work(500);
        // The writer's only session may think for seconds within a transaction.
        let undecided = (0..5_000).any(|_| {
            world.work(1);
            world.undecided() > 0
        });
        assert!(undecided, "it writes");
        (0..2).for_each(|instance| world.kill_instance(instance, 100));
        assert!(world.wait_for_writer(None, 2_000).is_some(), "the volume is opened");
        assert!(world.wait_for_commits(1_000), "and written");
        world.finish();
    }
}

/// Records of tens to hundreds of megabytes, in proportion: of hundreds to thousands of pieces. A storage node starts
/// again in the middle of one, then the writer dies.
#[test]
fn records_of_thousands_of_pieces_stop_nobody() {
    for seed in 0..SEEDS {
        let setup = Setup { piece: Some(1), ..Setup::calm(6, 2, Mode::SingleMaster) };
        let mut world = World::new(seed, setup);
        let writer = world.wait_for_writer(None, 5_000).expect("somebody becomes the writer");
        world.work(1_000);
        world.crash_node(0, false);
        world.start_node(0);
        world.work(1_000);
        world.kill_instance(writer, 100);
        assert!(world.wait_for_writer(Some(writer), 2_000).is_some(), "somebody else writes soon");
        assert!(world.wait_for_commits(2_000));
        world.finish();
    }
}

/// One INSERT with a key that the rows do not take once ended a cluster: every storage node failed on it, after each start.
#[test]
fn nobody_commits_what_cannot_be_applied() {
    for mode in [Mode::SingleMaster, Mode::MultiMaster] {
        for piece in [None, Some(200)] {
            let mut refused = 0;
            for seed in 0..SEEDS {
                let mut world = World::new(seed, Setup { unfit: true, piece, ..Setup::calm(3, 2, mode) });
                world.work(2_000);
                refused += world.finish().conflicts;
            }
            assert!(refused > 0, "{mode:?} {piece:?}");
        }
    }
}
