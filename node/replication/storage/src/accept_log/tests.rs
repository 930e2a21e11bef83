use super::*;

const SMALL_SEGMENT: u64 = 4096;

fn record(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn reopen(dir: &Path) -> Result<(AcceptLog, Vec<Bytes>), AcceptLogError> {
    let mut records = Vec::new();
    let mut log = AcceptLog::open(dir, &mut |record| records.push(record))?;
    log.segment_bytes = SMALL_SEGMENT;
    Ok((log, records))
}

fn new_log(dir: &Path) -> AcceptLog {
    let (mut log, records) = reopen(dir).expect("an empty log opens");
    assert!(records.is_empty() && log.is_empty());
    log.start_segment(&[]).expect("a temp dir is writable");
    log
}

fn only_segment(dir: &Path) -> PathBuf {
    dir.join("accept-0000000000000001.log")
}

#[test]
fn on_disk_format_is_stable_and_older_formats_are_readable() {
    let golden = [
        &include_bytes!("golden-v1.bin")[..],
        &include_bytes!("golden-v2.bin")[..],
        &include_bytes!("golden-v3.bin")[..],
        &include_bytes!("golden-v4.bin")[..],
    ];
    for segment in golden {
        let dir = tempfile::tempdir().expect("temp dir");
        std::fs::write(only_segment(dir.path()), segment).expect("write");
        let (_, records) = reopen(dir.path()).expect("it is read");
        assert_eq!(records, vec![record("vote"), record("x")]);
    }
    let dir = tempfile::tempdir().expect("temp dir");
    let mut log = new_log(dir.path());
    log.append(&[record("vote"), record("x")]).expect("append");
    let data = std::fs::read(only_segment(dir.path())).expect("the segment exists");
    let (written, rest) = data.split_at(golden[3].len());
    assert_eq!(written, golden[3]);
    assert!(rest.iter().all(|byte| *byte == 0));
}

#[test]
fn truncated_log_replays_all_complete_batches() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut log = new_log(dir.path());
    let end = |log: &AcceptLog| log.segments[0].end as usize;
    let (mut all, mut ends) = (Vec::new(), vec![(end(&log), 0)]);
    for number in 0..4 {
        let batch = [record(&format!("record {number}")), record(&"y".repeat(number * 7))];
        log.append(&batch).expect("append");
        all.extend(batch);
        ends.push((end(&log), all.len()));
    }
    let data = std::fs::read(only_segment(dir.path())).expect("the segment exists");
    for cut in SEGMENT_HEADER_BYTES as usize..end(&log) {
        let torn = tempfile::tempdir().expect("temp dir");
        let mut bytes = data.clone();
        bytes[cut..].fill(0);
        std::fs::write(only_segment(torn.path()), bytes).expect("write");
        let (mut log, records) = reopen(torn.path()).expect("a torn tail is no damage");
        assert_eq!(records, all[..records.len()]);
        // If only padding or zeros were truncated, the batch is still complete.
        let least = ends.iter().filter(|(end, _)| *end <= cut).map(|(_, count)| *count).max();
        assert!(records.len() >= least.expect("the start counts"), "cut at {cut}");
        assert!(records.len() % 2 == 0, "half a batch at {cut}");
        let before = records.len();
        log.start_segment(&[]).expect("begin");
        log.append(&[record("after")]).expect("append");
        drop(log);
        let (_, records) = reopen(torn.path()).expect("continues behind a torn tail");
        assert_eq!((records.len(), records.last()), (before + 1, Some(&record("after"))));
    }
}

#[test]
fn a_damaged_batch_before_a_valid_one_is_reported() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut log = new_log(dir.path());
    log.append(&[record("promised")]).expect("append");
    log.append(&[record("later")]).expect("append");
    drop(log);
    let data = std::fs::read(only_segment(dir.path())).expect("the segment exists");
    let first = SEGMENT_HEADER_BYTES as usize..SEGMENT_HEADER_BYTES as usize + 36;
    for at in first {
        let mut bytes = data.clone();
        bytes[at] ^= 0x10;
        std::fs::write(only_segment(dir.path()), bytes).expect("write");
        assert!(matches!(reopen(dir.path()), Err(AcceptLogError::Damaged { .. })), "flipped byte {at}");
    }
}

#[test]
fn damage_or_gap_before_a_later_segment_is_reported() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut log = new_log(dir.path());
    log.append(&[record("promised")]).expect("append");
    for _ in 0..2 {
        log.start_segment(&[record("checkpoint")]).expect("begin");
    }
    drop(log);
    let (first, whole) = (only_segment(dir.path()), std::fs::read(only_segment(dir.path())).expect("read"));
    let mut damaged = whole.clone();
    damaged[SEGMENT_HEADER_BYTES as usize + 26] ^= 1;
    std::fs::write(&first, damaged).expect("write");
    assert!(matches!(reopen(dir.path()), Err(AcceptLogError::Damaged { .. })));
    std::fs::write(&first, whole).expect("write");
    reopen(dir.path()).expect("it is whole");
    std::fs::remove_file(dir.path().join("accept-0000000000000002.log")).expect("remove");
    assert!(matches!(reopen(dir.path()), Err(AcceptLogError::Damaged { .. })));
}

#[test]
fn dropped_segments_are_reused_and_their_old_batches_ignored() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut log = new_log(dir.path());
    while !log.needs_new_segment(&[record("filler of some length")]) {
        log.append(&[record("filler of some length")]).expect("append");
    }
    let second = log.start_segment(&[record("checkpoint")]).expect("begin");
    log.delete_segments_before(second).expect("drop");
    assert!(!only_segment(dir.path()).exists());
    let third = log.start_segment(&[record("checkpoint")]).expect("begin");
    log.append(&[record("new")]).expect("append");
    log.delete_segments_before(third).expect("drop");
    let bytes = log.disk_bytes();
    drop(log);
    assert_eq!(bytes, 2 * SMALL_SEGMENT);
    let (_, records) = reopen(dir.path()).expect("reopen");
    assert_eq!(records, vec![record("checkpoint"), record("new")]);
}

/// Regression test: an oversized segment took the spare's file name, and every later write failed.
#[test]
fn oversized_batch_gets_its_own_segment_and_keeps_the_spare() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut log = new_log(dir.path());
    log.reserve_spare_segment().expect("reserve");
    let large = record(&"z".repeat(3 * SMALL_SEGMENT as usize));
    assert!(log.needs_new_segment(std::slice::from_ref(&large)));
    log.start_segment(std::slice::from_ref(&large)).expect("begin");
    log.start_segment(&[record("one")]).expect("the spare is there");
    drop(log);
    assert_eq!(reopen(dir.path()).expect("reopen").1, vec![large, record("one")]);
}

#[test]
fn starting_a_segment_can_be_retried_after_failure() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut log = new_log(dir.path());
    log.append(&[record("one")]).expect("append");
    let blocker = dir.path().join("spare-0000000000000002-new.log");
    std::fs::create_dir(&blocker).expect("a directory where the spare should be");
    assert!(log.start_segment(&[record("two")]).is_err());
    std::fs::remove_dir(&blocker).expect("remove");
    log.start_segment(&[record("two")]).expect("begin");
    drop(log);
    assert_eq!(reopen(dir.path()).expect("reopen").1, vec![record("one"), record("two")]);
}
