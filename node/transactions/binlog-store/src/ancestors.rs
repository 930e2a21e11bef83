//! The former identities of a volume, which a backtrack, a restore or a clone has replaced.
//!
//! The copied log is the only record of what the volume has from its former identity. It is therefore summarized before
//! a new history replaces it. The summaries are never deleted, and later copies inherit them.

use node_binlog::{SourceId, TransactionHeader};
use node_sql_types::error::SqlResult;
use node_store_api::log_rows::{Index, corrupt_row};
use node_store_api::outbox::prepared_headers_range;
use node_store_api::row_store::{LockWait, ReadMode, StoreTxn};
use node_tables::catalog_rows::{decode, encode, scan_all};
use serde::{Deserialize, Serialize};

use crate::head::latest_start_of_history;
use crate::origin::{read_origin, read_unsequenced};
use crate::recent_commits::{
    CommitMark, CommitMarks, Presence, RECENT_COMMITS_MAX, RecentCommits, end_of_second,
};
use crate::{
    BinaryLog, CloneOrigin, Head, LOCK_WAIT, LogSwitch, Progress, TransactionFingerprint, default_server_id,
};

/// A former identity, and which of its transactions the volume has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Ancestor {
    /// Zero in a row that stands for any identities which release 0.4.0 or earlier may have forgotten.
    pub(crate) source: SourceId,
    pub(crate) server_ids: Vec<u32>,
    /// The Unix time at which the next identity has taken over. Its log opens in the following second.
    pub(crate) replaced: u32,
    /// The file and the position at which the copied log ends.
    pub(crate) end: (u32, u64),
    pub(crate) has_gtids: bool,
    /// The first GTID that the copied log lacks, unless an earlier release has not recorded it.
    pub(crate) next_gtid: Option<u64>,
    /// The volume has every transaction from before this Unix time.
    pub(crate) contained_before: u32,
    pub(crate) recent: RecentCommits,
    /// The commits that had no position yet. The former identity logs them later, among others that the volume lacks.
    pub(crate) unsequenced: CommitMarks,
    /// The prepared XA transactions, which either identity may commit or roll back.
    pub(crate) prepared: CommitMarks,
}

fn marks_of(fingerprints: &[TransactionFingerprint]) -> CommitMarks {
    fingerprints.iter().map(|it| CommitMark(it.micros)).collect()
}

impl Ancestor {
    fn of_copied_log(txn: &mut dyn StoreTxn, head: &Head, now: u32) -> SqlResult<Self> {
        let file = &head.current;
        let prepared = scan_all(txn, &prepared_headers_range(), ReadMode::Snapshot)?.into_iter();
        let prepared = prepared
            .map(|(_, mut row)| {
                Ok(CommitMark::of(&TransactionHeader::decode(&mut row).map_err(corrupt_row)?))
            })
            .collect::<SqlResult<_>>()?;
        let former_ids = head.former_server_ids(txn)?.into_iter().map(|(id, _)| id);
        Ok(Self {
            source: file.source,
            server_ids: former_ids.chain([file.server_id]).collect(),
            replaced: now,
            end: (file.number, file.end_of_transactions()),
            has_gtids: file.has_gtids,
            next_gtid: Some(file.next_gtid()),
            contained_before: if head.is_open { head.started.unwrap_or(0) } else { file.created + 1 },
            recent: RecentCommits::read(txn, head, RECENT_COMMITS_MAX, now)?,
            unsequenced: marks_of(&read_unsequenced(txn)?),
            prepared,
        })
    }

    /// Returns what release 0.4.0 or earlier has kept of an identity that it replaced by the Unix time `replaced`.
    fn of_origin(origin: &CloneOrigin, replaced: u32) -> Self {
        let ranges = origin.gtids.iter().flat_map(|gtids| gtids.sources()).flat_map(|(_, ranges)| ranges);
        Self {
            source: origin.source,
            server_ids: vec![default_server_id(origin.source)],
            replaced,
            end: (origin.file, origin.position),
            has_gtids: origin.gtids.is_some(),
            next_gtid: ranges.map(|range| range.end).max(),
            recent: RecentCommits { complete_from: end_of_second(replaced), ..RecentCommits::default() },
            unsequenced: marks_of(&origin.included),
            ..Self::default()
        }
    }

    /// Looks for a transaction that is known to follow the end of the copied log.
    pub(crate) fn find_later(&self, mark: CommitMark) -> Presence {
        match self.prepared.find(mark) {
            Presence::Absent => self.unsequenced.find(mark),
            _ => Presence::Unknown,
        }
    }

    /// Looks for a transaction whose place in the former identity's log is unknown.
    pub(crate) fn find(&self, mark: CommitMark) -> Presence {
        match self.find_later(mark) {
            Presence::Absent if mark.seconds() < self.contained_before.into() && !mark.is_rounded() => {
                Presence::Present
            }
            Presence::Absent => self.recent.find(mark),
            presence => presence,
        }
    }
}

/// Returns whether the volume is from a snapshot that an earlier release has exported without any row of its log.
fn lacks_exported_log(head: &Head, switch: LogSwitch) -> bool {
    switch.is_on && head.revision == 0
}

fn write_ancestors(txn: &mut dyn StoreTxn, ancestors: &[Ancestor], first: usize) -> SqlResult<()> {
    for (number, ancestor) in (0..).zip(ancestors).skip(first) {
        txn.put(Index::Origin.key(&[number]), encode(0, ancestor)?)?;
    }
    Ok(())
}

impl BinaryLog {
    /// Returns the former identities, oldest first, and how many of them are stored. The others follow from the head
    /// and from the origin.
    pub(crate) fn ancestors(&self, txn: &mut dyn StoreTxn, head: &Head) -> SqlResult<(Vec<Ancestor>, usize)> {
        let rows = scan_all(txn, &Index::Origin.range(&[0], u64::MAX), ReadMode::Snapshot)?;
        let mut all = rows.iter().map(|(_, row)| decode(row)).collect::<SqlResult<Vec<Ancestor>>>()?;
        let lacks = |all: &[Ancestor], source| all.iter().all(|known| known.source != source);
        let origin = read_origin(txn)?;
        if all.is_empty() {
            let forgotten_by = match &origin {
                Some(origin) => latest_start_of_history(origin.file),
                None if lacks_exported_log(head, LogSwitch::read(txn, ReadMode::Snapshot)?) => {
                    Some(self.settings.now)
                }
                None => latest_start_of_history(head.first_file).filter(|_| head.started.is_none()),
            };
            all.extend(forgotten_by.map(|replaced| Ancestor { replaced, ..Ancestor::default() }));
        }
        if let Some(origin) = origin.filter(|origin| lacks(&all, origin.source)) {
            let first = head.file(txn, head.first_file)?.filter(|file| file.source != origin.source);
            all.push(Ancestor::of_origin(&origin, first.map_or(self.settings.now, |file| file.created)));
        }
        if head.is_copied(self.settings.source) && lacks(&all, head.current.source) {
            all.push(Ancestor::of_copied_log(txn, head, self.settings.now)?);
        }
        Ok((all, rows.len()))
    }

    /// Call this with the locked head, before it, the outbox or the origin changes.
    pub(crate) fn record_ancestors(
        &self,
        txn: &mut dyn StoreTxn,
        head: &Head,
        switch: LogSwitch,
    ) -> SqlResult<()> {
        let is_copied = head.is_copied(self.settings.source);
        let is_of_earlier_release = head.current.number > 0 && head.started.is_none();
        if !is_copied && !is_of_earlier_release && !lacks_exported_log(head, switch) {
            return Ok(());
        }
        let (all, stored) = self.ancestors(txn, head)?;
        if stored == all.len() {
            return Ok(());
        }
        write_ancestors(txn, &all, stored)?;
        let gtids = head.own_gtids(head.current.source);
        if !is_copied || !head.current.has_gtids || gtids.is_empty() {
            return Ok(());
        }
        // They stay in `gtid_executed`, where they now count as another server's.
        let wait = LockWait::UpTo(LOCK_WAIT);
        let progress = Progress::lock(txn, wait)?;
        Progress { gtids: progress.gtids.union(&gtids), ..progress }.write(txn, wait)
    }

    /// Records that this clone has applied every transaction that its source has made so far.
    pub fn record_origin_as_applied(&self, txn: &mut dyn StoreTxn) -> SqlResult<()> {
        let Some(origin) = self.origin(txn)? else { return Ok(()) };
        let head = Head::read(txn)?;
        let (mut all, stored) = self.ancestors(txn, &head)?;
        let Some(index) = all.iter().position(|it| it.source == origin.source) else { return Ok(()) };
        let (now, ancestor) = (self.settings.now, &mut all[index]);
        (ancestor.replaced, ancestor.contained_before) = (now, now + 1);
        ancestor.recent = RecentCommits { complete_from: end_of_second(now), ..RecentCommits::default() };
        ancestor.prepared = CommitMarks::default();
        write_ancestors(txn, &all, stored.min(index))
    }
}
