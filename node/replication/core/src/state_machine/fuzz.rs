//! Fuzz test: a storage node must handle or refuse every decodable message, because a peer, the network or a
//! disk can produce anything.

use super::tests::{CLIENT, machine_with, member_machine};
use super::*;
use crate::fixtures::{EmptyNode, Fuzzer};
use crate::wire::WireReader;

/// Feeds a storage node a sequence of random, mutually inconsistent messages.
fn run_random_messages(mut machine: StorageStateMachine, fuzzer: &mut Fuzzer) {
    let mut now = 0;
    for _ in 0..60 {
        let mut out = Vec::new();
        now += fuzzer.below(400);
        let applied = machine.acceptor().ordering().ordered().clone();
        let durable = if fuzzer.below(2) == 0 { applied.clone() } else { VersionVector::new() };
        machine.begin_batch(
            StorageBatchContext { now, applied: &applied, durable: &durable, write_error: None },
            &mut out,
        );
        for _ in 0..fuzzer.below(6) {
            match fuzzer.below(3) {
                0 => machine.handle_request(CLIENT, fuzzer.message(40), &mut EmptyNode, &mut out),
                _ => {
                    let peer = StorageId(fuzzer.below(4) as u8);
                    machine.handle_peer_reply(peer, fuzzer.message(40), &mut EmptyNode, &mut out);
                }
            }
        }
        machine.end_batch(&mut EmptyNode, &mut out);
        while let Some(action) = out.pop() {
            match action {
                StorageAction::WriteLog => machine.on_log_written(Ok(None), &mut EmptyNode, &mut out),
                StorageAction::PersistMembership(membership, generation) => {
                    machine.on_membership_persisted(membership, generation, &mut EmptyNode, &mut out);
                }
                StorageAction::FinishCopy(_) => machine.on_copy_durable(&mut EmptyNode, &mut out),
                StorageAction::Leave { .. } => return,
                _ => {}
            }
        }
        for record in machine.segment_header() {
            let record = LogRecord::get(&mut WireReader::new(record)).expect("it was written just now");
            Acceptor::new(machine.acceptor.quorum).replay(record, &mut EmptyNode, &mut Vec::new());
        }
    }
}

#[test]
fn random_messages_do_not_crash_a_storage_node() {
    for seed in 1..1_000 {
        let mut fuzzer = Fuzzer::new(seed);
        for mode in [ClusterMode::SingleMaster, ClusterMode::MultiMaster] {
            run_random_messages(member_machine(mode, StorageLimits::default()), &mut fuzzer);
            run_random_messages(
                machine_with(Membership::Lost(1), mode, StorageLimits::default()),
                &mut fuzzer,
            );
        }
    }
}
