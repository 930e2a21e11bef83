//! Cold rows, shared fetches and eviction.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::quorum::ClusterMode;
use node_store_api::row_store::{KeyRange, ReadMode, RowStore};

use crate::fake_volume::{FakeVolume, TestInstance, key, value};
use crate::transactions::TestRng;

fn fill(instance: &TestInstance, rows: u32, size: usize) {
    for first in (0..rows).step_by(500) {
        let mut txn = instance.begin();
        for n in first..(first + 500).min(rows) {
            txn.put(key(n), Bytes::from(vec![n as u8; size])).expect("it may write");
        }
        txn.commit().expect("there is no other writer");
    }
}

#[test]
fn small_cache_stays_within_budget_and_reads_correctly() {
    const ROWS: u32 = 20_000;
    const BUDGET: usize = 1 << 20;
    let shared = FakeVolume::new();
    fill(&shared.instance(ClusterMode::SingleMaster, 0, 64 << 20), ROWS, 400);
    let instance = shared.instance(ClusterMode::SingleMaster, 0, BUDGET);
    let sessions: Vec<_> = (0..3u64)
        .map(|number| {
            let instance = instance.clone();
            std::thread::spawn(move || {
                let mut dice = TestRng(number);
                for round in 0..400 {
                    let mut txn = instance.begin();
                    let at = dice.roll(ROWS);
                    if round % 4 == 0 {
                        let (range, reverse) =
                            (KeyRange { start: key(at), end: Some(key(at + 100)) }, round % 8 == 0);
                        let rows = txn.scan(&range, reverse, 1000, ReadMode::Snapshot).expect("it reads");
                        assert_eq!(rows.len() as u32, 100.min(ROWS - at));
                        assert_eq!(rows.is_sorted_by(|a, b| a.0 < b.0), !reverse || rows.len() == 1);
                    } else {
                        let row =
                            txn.get(&key(at), ReadMode::Snapshot).expect("it reads").expect("it is there");
                        assert_eq!(row, vec![at as u8; row.len()]);
                    }
                    assert!(instance.engine.stats().cache.bytes <= BUDGET);
                }
            })
        })
        .collect();
    sessions.into_iter().for_each(|session| session.join().expect("no panic"));
    let range = KeyRange { start: key(0), end: None };
    let rows = instance.begin().scan(&range, false, usize::MAX, ReadMode::Snapshot).expect("it reads");
    assert_eq!(rows.len() as u32, ROWS);
    let stats = instance.engine.stats();
    assert!(stats.cache.evicted > 100 && stats.cache.bytes <= BUDGET, "{stats:?}");
}

#[test]
fn a_row_larger_than_the_cache_can_be_read() {
    let shared = FakeVolume::new();
    let writer = shared.instance(ClusterMode::SingleMaster, 0, 64 << 20);
    let mut txn = writer.begin();
    txn.put(key(1), Bytes::from(vec![7; 900_000])).expect("within the write set's limit");
    txn.commit().expect("there is no other writer");
    let small = shared.instance(ClusterMode::SingleMaster, 0, 100_000);
    for mode in [ReadMode::Snapshot, ReadMode::Update] {
        let row = small.begin().get(&key(1), mode).expect("it reads").expect("it is there");
        assert_eq!(row.len(), 900_000);
    }
    let range = KeyRange { start: key(0), end: None };
    assert_eq!(small.begin().scan(&range, true, 10, ReadMode::Update).expect("it reads").len(), 1);
    assert!(small.engine.stats().cache.bytes <= 100_000);
}

#[test]
fn rows_once_read_come_from_the_cache_and_follow_the_feed() {
    let shared = FakeVolume::new();
    let writer = shared.instance(ClusterMode::SingleMaster, 0, 8 << 20);
    fill(&writer, 1000, 100);
    let replica = shared.instance(ClusterMode::SingleMaster, 0, 8 << 20);
    replica.engine.set_writer_slot(None);
    let range = KeyRange { start: key(0), end: Some(key(5000)) };
    assert_eq!(replica.begin().scan(&range, false, 5000, ReadMode::Snapshot).expect("it reads").len(), 1000);
    let reads = replica.link.reads.load(Ordering::SeqCst);
    assert!(reads < 12, "a scan fetches more and more at once: {reads}");
    writer.put(&key(500), "changed");
    writer.put(&key(2000), "new");
    replica.link.deliver();
    let mut txn = replica.begin();
    assert_eq!(txn.get(&key(500), ReadMode::Snapshot), Ok(value("changed")));
    assert_eq!(txn.get(&key(2000), ReadMode::Snapshot), Ok(value("new")));
    assert_eq!(txn.scan(&range, true, 5000, ReadMode::Snapshot).expect("it reads").len(), 1001);
    assert_eq!(replica.link.reads.load(Ordering::SeqCst), reads);
    assert_eq!(replica.store.estimate_rows(&range), Some(1001));
}

#[test]
fn large_ranges_have_row_estimates_and_sample_keys() {
    let shared = FakeVolume::new();
    let writer = shared.instance(ClusterMode::SingleMaster, 0, 64 << 20);
    fill(&writer, 20_000, 10);
    let range = |from, to| KeyRange { start: key(from), end: Some(key(to)) };
    let all = range(0, 20_000);
    assert_eq!(writer.begin().scan(&all, false, 20_000, ReadMode::Snapshot).expect("it reads").len(), 20_000);
    let rows = writer.store.estimate_rows(&all).expect("it is cached");
    assert!((19_000..=21_000).contains(&rows), "{rows}");
    assert_eq!(writer.store.estimate_rows(&range(700, 710)), Some(10));
    let keys = writer.store.sample_keys(&all);
    assert!(keys.len() == 16 && keys.is_sorted(), "{keys:?}");
    assert!(keys[0] < key(1000) && keys[15] > key(18_000), "{keys:?}");
}

#[test]
fn concurrent_misses_share_one_fetch_and_see_later_commits() {
    let shared = FakeVolume::new();
    let writer = shared.instance(ClusterMode::SingleMaster, 0, 8 << 20);
    writer.put(&key(1), "old");
    let replica = shared.instance(ClusterMode::SingleMaster, 0, 8 << 20);
    replica.link.close_gate();
    let sessions: Vec<_> = (0..6)
        .map(|_| {
            let replica = replica.clone();
            std::thread::spawn(move || replica.begin().get(&key(1), ReadMode::Snapshot))
        })
        .collect();
    let began = Instant::now();
    while replica.link.waiting_reads.load(Ordering::SeqCst) == 0 || replica.engine.stats().snapshots == 0 {
        assert!(began.elapsed() < Duration::from_secs(20));
        std::thread::yield_now();
    }
    // This commits during the fetch, so either the response includes it or the fetch has recorded it.
    writer.put(&key(1), "new");
    replica.link.deliver();
    replica.link.open_gate();
    for session in sessions {
        let seen = session.join().expect("no panic").expect("it reads");
        assert!(seen == value("old") || seen == value("new"));
    }
    assert_eq!(replica.link.reads.load(Ordering::SeqCst), 1);
    assert_eq!(replica.begin().get(&key(1), ReadMode::Snapshot), Ok(value("new")));
    assert_eq!(replica.link.reads.load(Ordering::SeqCst), 1);
}

#[test]
fn an_open_snapshot_reads_cold_rows_as_they_were() {
    let shared = FakeVolume::new();
    let writer = shared.instance(ClusterMode::SingleMaster, 0, 8 << 20);
    fill(&writer, 100, 10);
    let replica = shared.instance(ClusterMode::SingleMaster, 0, 8 << 20);
    let mut txn = replica.begin();
    txn.take_snapshot().expect("a snapshot");
    for _ in 0..5 {
        fill(&writer, 100, 20);
    }
    writer.put(&key(200), "new");
    replica.link.deliver();
    let range = KeyRange { start: key(0), end: None };
    let rows = txn.scan(&range, false, 1000, ReadMode::Snapshot).expect("it reads");
    assert_eq!(rows.len(), 100);
    assert!(rows.iter().all(|(_, row)| row.len() == 10));
    assert!(replica.begin().scan(&range, true, 1000, ReadMode::Snapshot).expect("it reads").len() == 101);
    assert_ne!(replica.engine.low_water_mark(), replica.engine.applied());
    drop(txn);
    assert_eq!(replica.engine.low_water_mark(), replica.engine.applied());
}

#[test]
fn index_entries_of_a_new_row_are_written_without_reads() {
    let shared = FakeVolume::new();
    fill(&shared.instance(ClusterMode::SingleMaster, 0, 64 << 20), 2_000, 4_000);
    let instance = shared.instance(ClusterMode::SingleMaster, 0, 64 << 20);
    // Insert among rows that are not cached.
    let (row, entry) = (key(5_000), Bytes::from([&key(500)[..], b"entry"].concat()));
    let insert = || {
        let mut txn = instance.begin();
        txn.put(row.clone(), Bytes::from_static(b"row")).expect("it may write");
        let before = instance.engine.stats().fetches;
        txn.put_index_entry(entry.clone(), row.clone()).expect("it may write");
        let asked = instance.engine.stats().fetches - before;
        txn.commit().expect("there is no other writer");
        asked
    };
    assert_eq!(insert(), 0);
    let mut txn = instance.begin();
    txn.delete(row.clone()).expect("it may write");
    txn.delete(entry.clone()).expect("it may write");
    txn.commit().expect("there is no other writer");
    insert();
    let other = shared.instance(ClusterMode::SingleMaster, 0, 64 << 20);
    let found = other.begin().get(&entry, ReadMode::Snapshot).expect("it reads");
    assert_eq!(found, Some(row), "it has replaced what was deleted");
}

#[test]
fn prefetched_rows_take_one_round_trip() {
    let shared = FakeVolume::new();
    fill(&shared.instance(ClusterMode::SingleMaster, 0, 64 << 20), 20_000, 200);
    for cache_bytes in [2 << 20, 64 << 20] {
        let cold = shared.instance(ClusterMode::SingleMaster, 0, cache_bytes);
        let numbers: Vec<u32> = (0..100).map(|n| n * 7919 % 20_000).chain(600..700).collect();
        let mut txn = cold.begin();
        txn.take_snapshot().expect("it reads");
        let before = cold.engine.stats().fetches;
        txn.prefetch(&mut numbers.iter().map(|n| key(*n)).collect::<Vec<_>>().iter()).expect("it reads");
        for n in numbers {
            assert_eq!(txn.get(&key(n), ReadMode::Snapshot), Ok(Some(vec![n as u8; 200].into())));
        }
        assert_eq!(cold.engine.stats().fetches - before, 1);
    }
}

#[test]
fn sparse_range_reads_evict_little_from_a_full_cache() {
    let shared = FakeVolume::new();
    fill(&shared.instance(ClusterMode::SingleMaster, 0, 64 << 20), 20_000, 1000);
    let reader = shared.instance(ClusterMode::SingleMaster, 0, 4 << 20);
    let range = |first: u32, count: u32| KeyRange { start: key(first), end: Some(key(first + count)) };
    reader.begin().scan(&range(0, 5000), false, usize::MAX, ReadMode::Snapshot).expect("it reads");
    let (mut txn, before) = (reader.begin(), reader.engine.stats().cache.evicted);
    for first in (6000..20_000).step_by(280) {
        assert_eq!(txn.scan(&range(first, 2), false, 10, ReadMode::Snapshot).expect("it reads").len(), 2);
    }
    let evicted = reader.engine.stats().cache.evicted - before;
    assert!(evicted < 50, "50 reads evicted {evicted} blocks");
}

#[test]
fn large_scan_keeps_the_working_set() {
    let shared = FakeVolume::new();
    fill(&shared.instance(ClusterMode::SingleMaster, 0, 64 << 20), 20_000, 1000);
    let reader = shared.instance(ClusterMode::SingleMaster, 0, 4 << 20);
    let fetches_of_scan = |first: u32, end: u32| {
        let (range, before) =
            (KeyRange { start: key(first), end: Some(key(end)) }, reader.engine.stats().fetches);
        let rows = reader.begin().scan(&range, false, usize::MAX, ReadMode::Snapshot).expect("it reads");
        assert_eq!(rows.len() as u32, end - first);
        reader.engine.stats().fetches - before
    };
    assert!(fetches_of_scan(0, 500) > 0);
    assert!(fetches_of_scan(1000, 20_000) < 100);
    assert_eq!(fetches_of_scan(0, 500), 0);
}
