use super::*;
use crate::fixtures::{self, quorum, up_to};
use crate::ids::Seq;

const NODES: u8 = 6;

fn incarnation(number: u64) -> Incarnation {
    Incarnation(100 + number)
}

fn instance(number: u16, tier: u8) -> InstanceInfo {
    fixtures::instance(number, tier, incarnation(u64::from(number)))
}

fn writer_slot(epoch: u64, holder: u64, active: bool) -> WriterSlotInfo {
    WriterSlotInfo {
        writer_slot: SINGLE_MASTER_SLOT,
        epoch: Epoch(epoch),
        incarnation: incarnation(holder),
        active,
    }
}

fn election(me: u64) -> Election {
    Election::new(incarnation(me), quorum(usize::from(NODES), ClusterMode::SingleMaster))
}

/// Gives every storage node the same view.
fn set_all_views(election: &mut Election, writer_slots: &[WriterSlotInfo], instances: &[InstanceInfo]) {
    for node in 0..NODES {
        election.update_view(StorageId(node), writer_slots.to_vec(), instances.to_vec());
    }
}

fn writer(mut info: InstanceInfo) -> InstanceInfo {
    info.role = InstanceRole::Writer;
    info
}

#[test]
fn no_campaign_while_the_writer_is_reachable() {
    let mut me = election(1);
    set_all_views(&mut me, &[writer_slot(1, 0, true)], &[writer(instance(0, 1)), instance(1, 1)]);
    assert_eq!(me.campaign(10_000), None);
    assert_eq!(me.campaign(20_000), None);
}

#[test]
fn best_candidate_campaigns_immediately_and_the_next_waits() {
    let views = [instance(1, 1), instance(2, 1)];
    let (mut first, mut second) = (election(1), election(2));
    set_all_views(&mut first, &[writer_slot(1, 0, true)], &views);
    set_all_views(&mut second, &[writer_slot(1, 0, true)], &views);
    assert_eq!(first.campaign(1_000), Some(Epoch(2)));
    assert_eq!(second.campaign(1_000), None);
    assert_eq!(second.campaign(1_000 + RANK_STEP_MS), Some(Epoch(2)));
    let mut lower = election(2);
    set_all_views(&mut lower, &[writer_slot(1, 0, true)], &[instance(1, 5), instance(2, 0)]);
    assert_eq!(lower.campaign(1_000), Some(Epoch(2)), "its tier goes first");
}

#[test]
fn first_election_waits_unless_no_candidate_could_rank_higher() {
    for (ordinal, tier, wait) in [(0, 0, 0), (0, 1, FIRST_WAIT_MS), (1, 0, FIRST_WAIT_MS)] {
        let mut me = election(ordinal.into());
        set_all_views(&mut me, &[], &[instance(ordinal, tier)]);
        assert_eq!((0..=FIRST_WAIT_MS).find(|now| me.campaign(*now) == Some(Epoch(1))), Some(wait));
    }
}

#[test]
fn slightly_lagging_candidate_keeps_its_rank() {
    let at = |info: InstanceInfo, seq: u64| InstanceInfo { applied: up_to(0, seq), ..info };
    let mut me = election(1);
    set_all_views(&mut me, &[writer_slot(1, 0, true)], &[at(instance(1, 1), 500), at(instance(2, 1), 510)]);
    assert_eq!(me.campaign(1_000), Some(Epoch(2)));
    let mut me = election(1);
    set_all_views(
        &mut me,
        &[writer_slot(1, 0, true)],
        &[at(instance(1, 1), 500), at(instance(2, 1), 500_000)],
    );
    assert_eq!(me.campaign(1_000), None, "the other one is far ahead");
}

#[test]
fn candidates_wait_for_a_granted_epoch_to_activate() {
    let mut me = election(1);
    set_all_views(&mut me, &[writer_slot(2, 2, false)], &[instance(1, 1), instance(2, 1)]);
    assert_eq!(me.campaign(1_000), None);
    assert_eq!(me.campaign(1_000 + ACTIVATION_TIMEOUT_MS), Some(Epoch(3)));
}

#[test]
fn split_grants_are_not_waited_for() {
    let mut me = election(1);
    let views = [instance(1, 1), instance(2, 1)];
    for node in 0..NODES {
        me.update_view(StorageId(node), vec![writer_slot(2, 1 + u64::from(node % 2), false)], views.to_vec());
    }
    assert_eq!(me.campaign(1_000), Some(Epoch(3)));
    // Four of six nodes are still enough to activate the epoch.
    for node in 0..NODES {
        me.update_view(
            StorageId(node),
            vec![writer_slot(3, if node < 4 { 2 } else { 1 }, false)],
            views.to_vec(),
        );
    }
    assert_eq!(me.campaign(1_100), None);
}

#[test]
fn candidate_retries_its_abandoned_grant_while_others_wait() {
    let views = [instance(1, 1), instance(2, 1)];
    // One storage node was not connected yet, and two of the other five refused the first candidate.
    let [mut me, mut rival] = [1, 2].map(election);
    for one in [&mut me, &mut rival] {
        for node in 0..NODES {
            let (epoch, holder) = [(3, 1), (3, 1), (3, 1), (3, 2), (3, 2), (2, 0)][usize::from(node)];
            one.update_view(StorageId(node), vec![writer_slot(epoch, holder, false)], views.to_vec());
        }
    }
    assert_eq!(me.campaign(1_000), Some(Epoch(4)));
    assert_eq!(rival.campaign(1_000), None);
}

#[test]
fn rivals_do_not_wait_long_for_each_other() {
    let views = [instance(1, 1), instance(2, 1)];
    let mut me = election(1);
    // Either rival could still activate the epoch, but both may have given up.
    for node in 0..NODES {
        let (epoch, holder) = [(3, 1), (3, 1), (3, 2), (3, 2), (2, 0), (2, 0)][usize::from(node)];
        me.update_view(StorageId(node), vec![writer_slot(epoch, holder, false)], views.to_vec());
    }
    assert_eq!(me.campaign(1_000), None);
    assert_eq!(me.campaign(1_000 + CONTESTED_ACTIVATION_TIMEOUT_MS), Some(Epoch(4)));
}

#[test]
fn campaign_starts_soon_after_a_step_down() {
    let mut me = election(1);
    set_all_views(&mut me, &[writer_slot(1, 0, true)], &[instance(0, 1), instance(1, 1)]);
    assert_eq!(me.campaign(1_000), None);
    assert_eq!(me.campaign(1_000 + STEP_DOWN_GRACE_MS), Some(Epoch(2)));
}

#[test]
fn replica_defers_to_the_named_successor_for_a_limited_time() {
    let mut me = election(1);
    me.defer_to_successor(1_000);
    set_all_views(&mut me, &[writer_slot(1, 0, true)], &[instance(0, 1), instance(1, 1), instance(2, 1)]);
    assert_eq!(me.campaign(1_000), None);
    assert_eq!(me.campaign(1_500), None);
    assert_eq!(me.campaign(1_000 + SUCCESSOR_WAIT_MS), Some(Epoch(2)), "the successor has not come");
    let mut me = election(1);
    me.defer_to_successor(1_000);
    set_all_views(&mut me, &[writer_slot(1, 0, true)], &[instance(1, 1), instance(2, 1)]);
    assert_eq!(me.campaign(1_000), Some(Epoch(2)), "the writer did not resign, it is gone");
}

#[test]
fn no_campaign_without_a_write_quorum() {
    let mut me = election(1);
    for node in 0..3 {
        me.update_view(StorageId(node), vec![writer_slot(1, 0, true)], vec![instance(1, 1)]);
    }
    assert_eq!(me.campaign(10_000), None);
}

#[test]
fn one_stale_view_does_not_change_the_loss_reason() {
    let mut me = election(1);
    let late = InstanceInfo { silent_ms: 0, ..writer(instance(0, 1)) };
    set_all_views(
        &mut me,
        &[writer_slot(1, 0, true)],
        &[InstanceInfo { silent_ms: 40, ..instance(0, 1) }, instance(1, 1)],
    );
    me.update_view(StorageId(5), vec![writer_slot(1, 0, true)], vec![late, instance(1, 1)]);
    assert_eq!(me.loss_reason(incarnation(0)), WriterLossReason::SteppedDown);
    let closed = InstanceInfo { connected: false, ..writer(instance(0, 1)) };
    set_all_views(&mut me, &[writer_slot(1, 0, true)], &[closed, instance(1, 1)]);
    me.update_view(StorageId(5), vec![writer_slot(1, 0, true)], vec![writer(instance(0, 1)), instance(1, 1)]);
    assert_eq!(me.loss_reason(incarnation(0)), WriterLossReason::Disconnected);
    let silent = InstanceInfo { silent_ms: 5_000, ..writer(instance(0, 1)) };
    set_all_views(&mut me, &[writer_slot(1, 0, true)], &[silent, instance(1, 1)]);
    assert_eq!(me.loss_reason(incarnation(0)), WriterLossReason::Silent);
}

#[test]
fn recovery_is_delayed_only_while_the_single_writer_is_alive() {
    let mut me = election(1);
    let txn = |epoch| TxnId { writer_slot: SINGLE_MASTER_SLOT, epoch: Epoch(epoch), seq: Seq(7) };
    set_all_views(&mut me, &[writer_slot(2, 0, true)], &[writer(instance(0, 1)), instance(1, 1)]);
    assert_eq!(me.recovery_delay(txn(2), RIVAL_RECOVERY_DELAY_MS), WRITER_RECOVERY_DELAY_MS);
    assert_eq!(me.recovery_delay(txn(1), RIVAL_RECOVERY_DELAY_MS), 0, "of a writer that was replaced");
    set_all_views(&mut me, &[writer_slot(2, 0, true)], &[instance(1, 1)]);
    assert_eq!(me.recovery_delay(txn(2), RIVAL_RECOVERY_DELAY_MS), 0, "of a writer that is gone");
}

#[test]
fn multi_master_recovery_delay_is_short() {
    let mut me = Election::new(incarnation(1), quorum(usize::from(NODES), ClusterMode::MultiMaster));
    let txn = TxnId { writer_slot: SINGLE_MASTER_SLOT, epoch: Epoch(1), seq: Seq(7) };
    set_all_views(&mut me, &[writer_slot(1, 0, true)], &[writer(instance(0, 1)), writer(instance(1, 1))]);
    assert_eq!(me.recovery_delay(txn, RIVAL_RECOVERY_DELAY_MS), RIVAL_RECOVERY_DELAY_MS);
    set_all_views(&mut me, &[writer_slot(1, 0, true)], &[writer(instance(1, 1))]);
    assert_eq!(me.recovery_delay(txn, RIVAL_RECOVERY_DELAY_MS), 0);
}
