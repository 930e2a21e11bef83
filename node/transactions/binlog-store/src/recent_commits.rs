//! Recognizes the transactions of a log by what every replica keeps of them, with or without GTIDs.

use node_binlog::TransactionHeader;
use node_sql_types::error::SqlResult;
use node_store_api::log_rows::{Index, corrupt_row};
use node_store_api::outbox::Page;
use node_store_api::row_store::{ReadMode, StoreTxn};
use serde::{Deserialize, Serialize};

use crate::Head;

/// The number of transactions at the end of a log that can be recognized.
pub(crate) const RECENT_COMMITS_MAX: usize = 10_000;
/// An earlier transaction cannot have started after half as many later ones, unless those were all open at once.
const MEDIAN_COMMITS_MIN: usize = 2_000;
const PAGES_PER_READ: usize = 32;
const MICROS_PER_SECOND: u64 = 1_000_000;

/// Returns the first microsecond after a Unix time.
pub(crate) fn end_of_second(seconds: u32) -> u64 {
    (u64::from(seconds) + 1) * MICROS_PER_SECOND
}

/// The start of a transaction's last change in microseconds since the Unix epoch. Other servers pass it on as the
/// original commit timestamp. They do not keep the connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CommitMark(pub u64);

impl CommitMark {
    pub(crate) fn of(header: &TransactionHeader) -> Self {
        Self(header.origin.micros)
    }

    pub(crate) fn seconds(self) -> u64 {
        self.0 / MICROS_PER_SECOND
    }

    /// Returns whether the time may be from `SET timestamp`, or from a replica that has dropped its fraction.
    pub(crate) fn is_rounded(self) -> bool {
        self.0.is_multiple_of(MICROS_PER_SECOND)
    }
}

/// Whether a volume has the changes of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Present,
    Absent,
    Unknown,
}

/// A sorted list of marks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CommitMarks(Vec<CommitMark>);

impl FromIterator<CommitMark> for CommitMarks {
    fn from_iter<I: IntoIterator<Item = CommitMark>>(marks: I) -> Self {
        let mut marks: Vec<_> = marks.into_iter().collect();
        marks.sort_unstable();
        Self(marks)
    }
}

impl CommitMarks {
    pub(crate) fn find(&self, mark: CommitMark) -> Presence {
        let CommitMark(micros) = mark;
        let end = micros.saturating_add(if mark.is_rounded() { MICROS_PER_SECOND } else { 1 });
        let later = &self.0[self.0.partition_point(|it| it.0 < micros)..];
        match later.first().is_some_and(|it| it.0 < end) {
            false => Presence::Absent,
            true if mark.is_rounded() => Presence::Unknown,
            true => Presence::Present,
        }
    }
}

/// The last transactions that a volume has made and logged itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RecentCommits {
    pub(crate) marks: CommitMarks,
    /// The list has every transaction from this time on, in microseconds since the Unix epoch.
    pub(crate) complete_from: u64,
}

impl RecentCommits {
    /// Reads about `limit` transactions. `now` is the current Unix time.
    pub(crate) fn read(txn: &mut dyn StoreTxn, head: &Head, limit: usize, now: u32) -> SqlResult<Self> {
        let mut range = Index::Pages.range(&[head.first_file.into()], u64::from(head.current.number) + 1);
        let (mut marks, mut count) = (Vec::new(), 0);
        while count < limit {
            let pages = txn.scan(&range, true, PAGES_PER_READ, ReadMode::Snapshot)?;
            if pages.is_empty() {
                break;
            }
            for (key, page) in pages {
                if count < limit {
                    let records = Page::decode(page).map_err(corrupt_row)?.records;
                    count += records.len();
                    let own = records.iter().filter(|record| record.header.source.is_none());
                    marks.extend(own.map(|record| CommitMark::of(&record.header)));
                    range.end = Some(key);
                }
            }
        }
        let (marks, files) = (CommitMarks::from_iter(marks), head.files(txn)?);
        // An exported snapshot has no pages.
        let is_whole = files.iter().map(|file| file.transactions).sum::<u64>() == count as u64;
        let complete_from = match files.first() {
            Some(first) if is_whole && first.number == 1 => 0,
            Some(first) if is_whole => end_of_second(first.created),
            _ if marks.0.len() >= MEDIAN_COMMITS_MIN => marks.0[marks.0.len() / 2].0,
            _ => end_of_second(now),
        };
        Ok(Self { marks, complete_from })
    }

    pub(crate) fn find(&self, mark: CommitMark) -> Presence {
        match self.marks.find(mark) {
            Presence::Absent if mark.0 < self.complete_from => Presence::Unknown,
            presence => presence,
        }
    }
}
