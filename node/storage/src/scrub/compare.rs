//! Compares ranges of rows with those of peers, and takes those of the majority where this node is wrong.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use node_core::ids::{Key, StorageId};
use node_core::wire::{Block, ReadBlock, Reply, Request, RowVersion, RowVersions};
use tokio::sync::{mpsc, oneshot};

use super::Pace;
use crate::connection::Connection;
use crate::reads::chain;
use crate::repair;
use crate::rows::{Digest, Fix, RowsError, RowsHandle, digest, row_bytes};
use crate::shared::Shared;
use crate::status::count;

/// Rows compared at once, in bytes, about.
const RANGE_BYTES: u32 = 256 << 10;
/// What a node reads of such a range, in bytes: where it is more, that is a difference.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// How long peers may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// How often a range is tried: rows change while they are compared.
const TRIES: usize = 5;
/// Between two tries.
const TRY_AGAIN: Duration = Duration::from_millis(200);
/// Fewer answers than this, one's own included, tell nothing.
const ANSWERS_MIN: usize = 3;
/// After comparing a range a pass rests for so many times as long as that took: it is more work for the processor than
/// for the disk, and takes longer where others want that too.
const REST: u32 = 30;
/// Whoever waited longer than this waited for an answer.
const WORK_MAX: Duration = Duration::from_millis(100);
/// Rows repaired one by one in a pass; with more that are wrong, all are rebuilt.
const REPAIRS_MAX: usize = 1_000;

pub(super) async fn rows(shared: &Arc<Shared>, pace: &mut Pace) {
    let mut pass = Pass { shared: shared.clone(), next_id: 0, repaired: 0 };
    let mut start = Bytes::new();
    while !shared.stop.is_cancelled() {
        let mut checked = Checked::Unclear(None);
        let mut repairs = 0;
        for _ in 0..TRIES {
            let began = Instant::now();
            checked = pass.check(&start).await;
            let took = began.elapsed().min(WORK_MAX);
            // Every try is paid for: with many writes most ranges take some.
            let bytes = if let Checked::Done(bytes, _) = &checked { *bytes } else { RANGE_BYTES as usize };
            pace.pay(bytes, shared.config.peers.len()).await;
            tokio::time::sleep(REST * took).await;
            match &checked {
                Checked::Repaired(_) => repairs += 1,
                Checked::Unclear(_) => tokio::time::sleep(TRY_AGAIN).await,
                Checked::Done(..) | Checked::Over => break,
            }
        }
        if repairs == TRIES {
            let reason = format!("rows from {start:?} on stay wrong, however often they are rewritten");
            return repair::rows_damaged(shared, reason);
        }
        let end = match checked {
            Checked::Over => return,
            Checked::Done(_, end) => end,
            Checked::Unclear(end) | Checked::Repaired(end) => {
                count(&shared.counters.scrub_ranges_skipped, 1);
                end
            }
        };
        count(&shared.counters.scrub_ranges, 1);
        match end {
            Some(end) => start = end,
            None => return,
        }
    }
}

/// What became of a range, with where the next begins.
enum Checked {
    /// It was compared, and this many bytes of it are here.
    Done(usize, Option<Key>),
    /// It was wrong, and has been rewritten: it is to be compared again.
    Repaired(Option<Key>),
    /// It could not be compared just now.
    Unclear(Option<Key>),
    /// The pass ends.
    Over,
}

struct Pass {
    shared: Arc<Shared>,
    next_id: u64,
    repaired: usize,
}

type Answer = (Option<Digest>, Vec<RowVersions>);

impl Pass {
    /// Compares the range from `start` on, and repairs it here if need be.
    async fn check(&mut self, start: &Key) -> Checked {
        if !self.shared.is_member() {
            return Checked::Over;
        }
        let request =
            ReadBlock { start: start.clone(), bytes_max: RANGE_BYTES, newest: true, ..ReadBlock::default() };
        let read = move |rows: &RowsHandle| rows.read(|store| store.read_block(&request));
        let mine = match self.shared.reads.ask(read).await {
            Some(Ok(mine)) => mine,
            // The rows are damaged, or closed for a moment.
            Some(Err(error)) => {
                repair::notice(&self.shared, &error);
                return Checked::Over;
            }
            None => return Checked::Over,
        };
        let (end, my_digest) = (mine.end.clone(), digest(&mine.rows));
        let bytes = mine.rows.iter().map(row_bytes).sum();
        let answers = self.ask(start, &mine, None).await;
        let mut votes: BTreeMap<Digest, usize> = BTreeMap::from([(my_digest, 1)]);
        for digest in answers.values().filter_map(|(digest, _)| *digest) {
            *votes.entry(digest).or_default() += 1;
        }
        let total: usize = votes.values().sum();
        if total < ANSWERS_MIN {
            return Checked::Unclear(end);
        }
        let majority = votes.iter().find(|(_, count)| **count * 2 > total).map(|(digest, _)| *digest);
        match majority {
            Some(majority) if majority == my_digest => {
                self.tell_of_others(start, &answers, majority);
                Checked::Done(bytes, end)
            }
            Some(majority) => {
                let peer = answers.iter().find(|(_, (digest, _))| *digest == Some(majority));
                let Some((peer, _)) = peer else { return Checked::Unclear(end) };
                self.repair(start, mine, majority, *peer).await
            }
            None => {
                let finding = format!("{total} storage nodes hold rows from {start:?} on, no two the same");
                tracing::error!(%finding, "rows differ, and nobody can tell which are right");
                self.shared.scrub.finding(finding, &self.shared.counters.scrub_ranges_undecided);
                Checked::Done(bytes, end)
            }
        }
    }

    fn tell_of_others(&self, start: &Key, answers: &BTreeMap<StorageId, Answer>, majority: Digest) {
        for (peer, _) in answers.iter().filter(|(_, (digest, _))| digest.is_some_and(|it| it != majority)) {
            let finding = format!("storage node {} holds other rows than the rest from {start:?} on", peer.0);
            tracing::warn!(%finding, "it will repair them in its own pass");
            self.shared.scrub.finding(finding, &self.shared.counters.scrub_ranges_wrong_elsewhere);
        }
    }

    /// Makes this node's rows what the majority's are.
    async fn repair(&mut self, start: &Key, mine: Block, majority: Digest, peer: StorageId) -> Checked {
        let end = mine.end.clone();
        let theirs = self.ask(start, &mine, Some(peer)).await.remove(&peer);
        let Some((_, theirs)) = theirs.filter(|(_, rows)| digest(rows) == majority) else {
            return Checked::Unclear(end);
        };
        let mut fixes = fixes(&mine.rows, &theirs);
        // That is known, and cannot be helped here.
        fixes.retain(|fix| !self.shared.aside.has_failed(&fix.key));
        if fixes.is_empty() {
            return Checked::Done(mine.rows.iter().map(row_bytes).sum(), end);
        }
        let wrong = fixes.len();
        let finding =
            format!("{wrong} rows from {start:?} on are not what most storage nodes have: {}", names(&fixes));
        tracing::error!(%finding, peer = peer.0, "rows are wrong here: they are taken from a peer");
        self.shared.scrub.finding(finding.clone(), &self.shared.counters.scrub_ranges_wrong);
        self.repaired += wrong;
        if self.repaired > REPAIRS_MAX {
            repair::rows_damaged(&self.shared, format!("too many rows are wrong; the last: {finding}"));
            return Checked::Over;
        }
        let (answer, repaired) = oneshot::channel();
        self.shared.rows_queue.repair(fixes, answer);
        match repaired.await {
            Ok(repaired) => {
                count(&self.shared.counters.scrub_rows_repaired, repaired as u64);
                Checked::Repaired(end)
            }
            Err(_) => Checked::Over,
        }
    }

    /// Asks peers what a range was at a vector, or one of them for its rows, and waits for all answers, or a while.
    async fn ask(
        &mut self,
        start: &Key,
        range: &Block,
        rows_of: Option<StorageId>,
    ) -> BTreeMap<StorageId, Answer> {
        let (sender, mut answers) = mpsc::unbounded_channel();
        *self.shared.scrub.asking.lock() = Some(sender);
        self.next_id += 1;
        let id = self.next_id;
        let (start, end, at) = (start.clone(), range.end.clone(), range.at.clone());
        let rows = rows_of.is_some();
        let question = match range.purged {
            true => Request::LiveDigest { id, start, end, at, rows },
            false => Request::Digest { id, start, end, at, rows },
        };
        let mut asked = 0;
        for (number, peer) in (0u8..).zip(&self.shared.peers) {
            if rows_of.is_none_or(|only| only == StorageId(number))
                && peer.lock().as_ref().is_some_and(|peer| peer.send(&question).is_ok())
            {
                asked += 1;
            }
        }
        let mut found = BTreeMap::new();
        let all = async {
            while found.len() < asked
                && let Some((peer, reply)) = answers.recv().await
            {
                if let Reply::DigestIs { id: of, digest, rows } = reply
                    && of == id
                {
                    found.insert(peer, (digest, rows));
                }
            }
        };
        // Whoever is late is not counted.
        drop(tokio::time::timeout(ANSWER_MAX, all).await);
        *self.shared.scrub.asking.lock() = None;
        found
    }
}

/// What has to change for the rows to be the right ones.
fn fixes(found: &[RowVersions], right: &[RowVersions]) -> Vec<Fix> {
    let mut both: BTreeMap<&Key, (Option<&RowVersion>, Option<&RowVersion>)> = BTreeMap::new();
    for row in found {
        both.entry(&row.key).or_default().0 = row.versions.first();
    }
    for row in right {
        both.entry(&row.key).or_default().1 = row.versions.first();
    }
    let wrong = both.into_iter().filter(|(_, (found, right))| found != right);
    wrong
        .map(|(key, (found, right))| Fix { key: key.clone(), found: found.cloned(), right: right.cloned() })
        .collect()
}

fn names(fixes: &[Fix]) -> String {
    let first: Vec<String> = fixes.iter().take(3).map(|fix| format!("{:?}", fix.key)).collect();
    let more = if fixes.len() > first.len() { ", …" } else { "" };
    format!("{}{more}", first.join(", "))
}

/// Answers a peer's question: what a range was at a vector.
pub(crate) fn answer(shared: &Shared, rows: &RowsHandle, connection: &Connection, question: &Request) {
    let (Request::Digest { id, start, end, at, rows: wanted }
    | Request::LiveDigest { id, start, end, at, rows: wanted }) = question
    else {
        panic!("only Digest is answered here");
    };
    let live = matches!(question, Request::LiveDigest { .. });
    let found = match rows.read(|store| store.range_at(start, end.as_ref(), at, ANSWER_BYTES_MAX, live)) {
        Ok(found) => found,
        Err(RowsError::Closed { .. }) => return,
        Err(error) if error.is_damage() => return repair::rows_damaged(shared, chain(&error)),
        Err(error) => return tracing::error!(error = %chain(&error), "rows cannot be compared"),
    };
    let digest = found.as_deref().map(digest);
    let reply = Reply::DigestIs { id: *id, digest, rows: found.filter(|_| *wanted).unwrap_or_default() };
    let _ = connection.sender.send_bulk(&reply);
}
