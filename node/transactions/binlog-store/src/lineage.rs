//! Decides whether a transaction from a replication source was made by this volume, under any of its identities.
//!
//! Invariant: a transaction is reported as present or absent only on evidence. In every other case, the answer is an
//! error that stops replication.

use node_binlog::{GtidSet, SourceId, SourceIdentity};
use node_error_codes::ER_REPLICA_FATAL_ERROR;
use node_sql_types::error::{SqlError, SqlResult};

use crate::ancestors::Ancestor;
use crate::recent_commits::{CommitMark, Presence, RECENT_COMMITS_MAX, RecentCommits};
use crate::{BinaryLog, Head};

/// A cluster's own transaction usually returns before it has made this many others.
const LATEST_COMMITS_MAX: usize = 256;

/// A transaction as it arrives from a source.
#[derive(Clone, Copy, Debug, Default)]
pub struct Arrival {
    pub identity: SourceIdentity,
    pub mark: CommitMark,
    /// The source's `@@server_uuid` and `@@server_id`.
    pub sender: (SourceId, u64),
    /// The file and the end of the first event, if the source is a Borealis cluster.
    pub position: Option<(u32, u64)>,
    /// Whether replication has started at the [`crate::CloneOrigin`], which already accounts for the source's log.
    pub follows_origin: bool,
    /// Whether this cluster gives GTIDs to its own transactions.
    pub expects_gtids: bool,
    /// Whether this cluster's log is on, so that its replicas would get the transaction.
    pub is_logged: bool,
}

/// Who has made a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provenance {
    /// Another server, as far as the volume's identities tell.
    Foreign,
    /// This volume, with its current UUID.
    Own,
    /// A former identity, before the volume was copied.
    Inherited,
    /// A former identity after the volume was copied. The volume lacks its changes.
    Diverged,
}

/// The identities that a volume has had.
#[derive(Default)]
pub struct Lineage {
    ancestors: Vec<Ancestor>,
    /// The server IDs that the log has had under the current UUID, each with the last Unix time at which it was in use.
    server_ids: Vec<(u32, u32)>,
    /// What was last read from the end of the log.
    own_commits: RecentCommits,
    /// Transactions before this time, in microseconds, are too old to be found in the log.
    own_commits_from: u64,
}

impl BinaryLog {
    /// Returns the volume's identities. Read them again if the log's server ID may have changed.
    pub fn lineage(&self) -> SqlResult<Lineage> {
        self.transaction(|txn| {
            let head = Head::read(txn)?;
            let mut server_ids = Vec::new();
            if head.current.number > 0 && !head.is_copied(self.settings.source) {
                server_ids = head.former_server_ids(txn)?;
                let file = &head.current;
                server_ids.push((file.server_id, if head.is_open { u32::MAX } else { file.created }));
                server_ids.extend(head.is_open.then_some((self.settings.server_id, u32::MAX)));
            }
            Ok(Lineage { ancestors: self.ancestors(txn, &head)?.0, server_ids, ..Lineage::default() })
        })
    }
}

/// Returns whether a UUID has version 8, which MySQL never generates.
fn is_volume_uuid(source: SourceId) -> bool {
    source.0 >> 76 & 0xf == 8
}

/// Returns whether [`crate::default_server_id`] can have given an ID.
fn is_default_server_id(server_id: u32) -> bool {
    server_id >> 30 == 1
}

fn undecidable(reason: &str) -> SqlError {
    let text = format!(
        "Cannot tell whether this cluster already has the next transaction, {reason}. Compare the rows, make any \
         missing change with sql_log_bin = 0 and call mysql.rds_skip_repl_error, or import the source's data again"
    );
    SqlError::new(ER_REPLICA_FATAL_ERROR, text)
}

impl Lineage {
    /// Returns the GTIDs of former identities that the volume has, but `applied` does not mention. An earlier release or
    /// `rds_gtid_purged` has dropped those. If `applied` has an identity's first GTID, as after a dump, it is right.
    pub fn inherited_gtids(&self, applied: &GtidSet) -> GtidSet {
        let dropped = self.ancestors.iter().filter(|it| !applied.contains(it.source, 1));
        dropped.filter_map(|it| Some((it.source, 1..it.next_gtid?))).collect()
    }

    /// Classifies a transaction that is anonymous, or whose GTID is not known to be applied. `log` is opened only to
    /// verify a server ID that others may have too.
    pub fn provenance(
        &mut self,
        arrival: &Arrival,
        log: impl FnOnce() -> SqlResult<BinaryLog>,
    ) -> SqlResult<Provenance> {
        match self.find_in_ancestors(arrival) {
            Some((_, Presence::Present)) => return Ok(Provenance::Inherited),
            Some((_, Presence::Absent)) => return Ok(Provenance::Diverged),
            Some((source, Presence::Unknown)) => {
                return Err(undecidable(&format!(
                    "which server {source} made before or after this cluster was restored or cloned from it"
                )));
            }
            None => {}
        }
        let server_id = arrival.identity.server_id;
        let Some(until) = self.last_use_of_server_id(arrival) else {
            return self.check_unknown_origin(arrival).map(|()| Provenance::Foreign);
        };
        // A clone copies the parameter `server_id`, and its source may still use it.
        let is_shared = self.ancestors.iter().any(|it| it.server_ids.contains(&server_id));
        if until == u32::MAX && !is_shared || self.may_have_logged(arrival.mark, log)? {
            return Ok(Provenance::Own);
        }
        Err(undecidable(&format!(
            "which has this cluster's server ID {server_id} but is not in its log (is the parameter server_id unique?)"
        )))
    }

    /// Fails if a transaction from before a restore may be from an identity of which the volume has no record.
    fn check_unknown_origin(&self, arrival: &Arrival) -> SqlResult<()> {
        let Arrival { identity: SourceIdentity { server_id, gtid }, mark, sender, .. } = *arrival;
        let is_from_borealis = match gtid {
            Some((source, _)) => is_volume_uuid(source),
            None => is_default_server_id(server_id) && u64::from(server_id) != sender.1,
        };
        // The log of a known ancestor has told what the volume lacks.
        if !is_from_borealis || self.ancestors.iter().any(|it| it.source == sender.0) {
            return Ok(());
        }
        let may_be_forgotten =
            |it: &Ancestor| it.source == SourceId::default() && mark.seconds() < it.replaced.into();
        if self.ancestors.iter().any(may_be_forgotten) {
            return Err(undecidable(
                "which a Borealis cluster made before this one's binary log began (release 0.4.0 and earlier did not \
                 record every cluster from which one was restored)",
            ));
        }
        // If it is from an earlier restore of the same data, no server filters its ID, so it would circulate for ever.
        // With another ID, it would be applied again by the member of a larger ring that has made it.
        if gtid.is_none()
            && arrival.is_logged
            && self.ancestors.iter().any(|it| mark.seconds() <= it.replaced.into())
        {
            let text = format!(
                "The next transaction has no GTID, and server {server_id} made it before this cluster was restored or \
                 cloned. That server may be an earlier restore of the same data, whose transactions would circulate \
                 between this cluster and a source that follows it. Set the parameter binlog_format to OFF until this \
                 cluster has caught up, or import the source's data again"
            );
            return Err(SqlError::new(ER_REPLICA_FATAL_ERROR, text));
        }
        Ok(())
    }

    /// Returns `None` unless the transaction may be from the current identity.
    fn last_use_of_server_id(&self, arrival: &Arrival) -> Option<u32> {
        let Arrival { identity: SourceIdentity { server_id, gtid }, mark, .. } = *arrival;
        if gtid.is_some() && arrival.expects_gtids || u64::from(server_id) == arrival.sender.1 {
            return None;
        }
        let uses = self.server_ids.iter().filter(|(id, _)| *id == server_id);
        uses.map(|(_, until)| *until)
            .max()
            .filter(|until| mark.seconds() <= (*until).into() || mark.is_rounded())
    }

    /// Returns the former identity that has made or logged a transaction, and whether the volume has the transaction.
    fn find_in_ancestors(&self, arrival: &Arrival) -> Option<(SourceId, Presence)> {
        let Arrival { identity: SourceIdentity { server_id, gtid }, mark, sender, .. } = *arrival;
        let by_source = |source| self.ancestors.iter().find(|it| it.source == source);
        let is_accounted_for = |ancestor: &Ancestor| arrival.follows_origin && ancestor.source == sender.0;
        let by_position = |ancestor: &Ancestor| {
            let position = arrival.position.filter(|_| ancestor.source == sender.0)?;
            Some(if position <= ancestor.end { Presence::Present } else { ancestor.find_later(mark) })
        };
        if let Some((source, number)) = gtid
            && let Some(ancestor) = by_source(source)
        {
            let presence = match ancestor.next_gtid {
                _ if is_accounted_for(ancestor) => Presence::Absent,
                // A user has loaded an older dump, and has set its GTIDs.
                Some(next) if number < next => Presence::Absent,
                Some(_) => ancestor.find_later(mark),
                None => by_position(ancestor).unwrap_or_else(|| ancestor.find(mark)),
            };
            // The former identity may only have numbered an anonymous transaction of this one.
            let is_own = presence == Presence::Absent && self.last_use_of_server_id(arrival).is_some();
            if !is_own || ancestor.server_ids.contains(&server_id) {
                return Some((source, presence));
            }
        }
        if let Some(ancestor) = by_source(sender.0).filter(|it| gtid.is_none() && !is_accounted_for(it))
            && let Some(presence) = by_position(ancestor).filter(|it| *it != Presence::Absent)
        {
            return Some((ancestor.source, presence));
        }
        if u64::from(server_id) == sender.1 {
            return None;
        }
        // Of the identities that have shared a server ID, each one has used it until the next one took over.
        let users: Vec<_> = self.ancestors.iter().filter(|it| it.server_ids.contains(&server_id)).collect();
        let is_current = self.server_ids.iter().any(|(id, _)| *id == server_id);
        let user = users.iter().find(|it| mark.seconds() <= it.replaced.into());
        let user = user.or(users.last().filter(|_| !is_current))?;
        // A replica can give its own GTID to an anonymous transaction.
        (user.source != sender.0 && (gtid.is_none() || !user.has_gtids))
            .then(|| (user.source, user.find(mark)))
    }

    /// Returns false if the current identity's log certainly lacks a transaction.
    fn may_have_logged(
        &mut self,
        mark: CommitMark,
        log: impl FnOnce() -> SqlResult<BinaryLog>,
    ) -> SqlResult<bool> {
        let is_listed = |commits: &RecentCommits| commits.marks.find(mark) != Presence::Absent;
        if mark.0 < self.own_commits_from || is_listed(&self.own_commits) {
            return Ok(true);
        }
        let log = log()?;
        for limit in [LATEST_COMMITS_MAX, RECENT_COMMITS_MAX] {
            self.own_commits = log.transaction(|txn| {
                let head = Head::read(txn)?;
                RecentCommits::read(txn, &head, limit, log.settings.now)
            })?;
            if is_listed(&self.own_commits) {
                return Ok(true);
            }
        }
        self.own_commits_from = self.own_commits.complete_from;
        Ok(mark.0 < self.own_commits_from)
    }
}

#[cfg(test)]
mod tests {
    use super::Provenance::{Diverged, Foreign, Inherited, Own};
    use super::*;
    use crate::recent_commits::CommitMarks;

    const FORMER: SourceId = SourceId(1);
    const FALLBACK: SourceId = SourceId(2);
    const FORMER_ID: u32 = 10;
    const OWN_ID: u32 = 20;

    fn mark(seconds: u64) -> CommitMark {
        CommitMark(seconds * 1_000_000 + 1)
    }

    /// The copied log was started at 100, its last transactions are known from 200, and it was replaced at 300.
    fn restored() -> Lineage {
        let marks = |seconds| CommitMarks::from_iter([mark(seconds)]);
        let ancestor = Ancestor {
            source: FORMER,
            server_ids: vec![FORMER_ID],
            replaced: 300,
            end: (5, 1000),
            has_gtids: true,
            next_gtid: Some(9),
            contained_before: 100,
            recent: RecentCommits { marks: marks(210), complete_from: mark(200).0 },
            unsequenced: marks(220),
            prepared: marks(230),
        };
        Lineage { ancestors: vec![ancestor], server_ids: vec![(OWN_ID, u32::MAX)], ..Lineage::default() }
    }

    fn anonymous(server_id: u32, mark: CommitMark) -> Arrival {
        let identity = SourceIdentity { server_id, gtid: None };
        Arrival { identity, mark, sender: (FALLBACK, 1), ..Arrival::default() }
    }

    fn classify(arrival: Arrival) -> Option<Provenance> {
        restored().provenance(&arrival, || unreachable!("no server ID is shared")).ok()
    }

    #[test]
    fn anonymous_transactions_are_recognized_by_their_time() {
        for (mark, expected) in [
            (mark(50), Some(Inherited)),
            (mark(150), None),
            (mark(205), Some(Diverged)),
            (mark(210), Some(Inherited)),
            (CommitMark(mark(210).0 + 1), Some(Diverged)),
            (CommitMark(210_000_000), None),
            (CommitMark(50_000_000), None),
            (mark(220), Some(Inherited)),
            (mark(230), None),
            (mark(400), Some(Diverged)),
        ] {
            assert_eq!(classify(anonymous(FORMER_ID, mark)), expected, "{mark:?}");
        }
        assert_eq!(classify(anonymous(OWN_ID, mark(400))), Some(Own));
        assert_eq!(classify(anonymous(30, mark(210))), Some(Foreign));
        let same_id = Arrival { sender: (FALLBACK, FORMER_ID.into()), ..anonymous(FORMER_ID, mark(150)) };
        assert_eq!(classify(same_id), Some(Foreign));
    }

    #[test]
    fn earlier_transactions_of_an_unknown_cluster_may_be_those_of_an_abandoned_copy() {
        let sibling_id = crate::default_server_id(SourceId(3));
        for (seconds, is_logged, expected) in
            [(250, true, None), (250, false, Some(Foreign)), (400, true, Some(Foreign))]
        {
            assert_eq!(
                classify(Arrival { is_logged, ..anonymous(sibling_id, mark(seconds)) }),
                expected,
                "{seconds}"
            );
        }
    }

    #[test]
    fn later_gtids_are_present_only_if_they_were_waiting_for_their_numbers() {
        let identity = SourceIdentity { server_id: FORMER_ID, gtid: Some((FORMER, 9)) };
        for (seconds, expected) in [(150, Some(Diverged)), (220, Some(Inherited)), (230, None)] {
            assert_eq!(classify(Arrival { identity, ..anonymous(0, mark(seconds)) }), expected, "{seconds}");
        }
        assert_eq!(restored().inherited_gtids(&GtidSet::default()), GtidSet::before(FORMER, 9));
        assert!(restored().inherited_gtids(&GtidSet::before(FORMER, 4)).is_empty());
    }

    #[test]
    fn old_transactions_of_other_clusters_stop_a_volume_that_may_have_forgotten_them() {
        let (volume, mysql) = (SourceId(8 << 76), SourceId(1 << 76));
        let cluster_id = crate::default_server_id(volume);
        for (server_id, source, seconds, expected) in [
            (cluster_id, None, 99, None),
            (1, Some(volume), 99, None),
            (cluster_id, Some(volume), 100, Some(Foreign)),
            (cluster_id, Some(mysql), 99, Some(Foreign)),
            (30, None, 99, Some(Foreign)),
        ] {
            let ancestors = vec![Ancestor { replaced: 100, ..Ancestor::default() }];
            let identity = SourceIdentity { server_id, gtid: source.map(|source| (source, 1)) };
            let arrival = Arrival { identity, ..anonymous(0, mark(seconds)) };
            let found = Lineage { ancestors, ..Lineage::default() }.provenance(&arrival, || unreachable!());
            assert_eq!(found.ok(), expected, "{identity:?} at {seconds}");
        }
    }

    #[test]
    fn positions_decide_in_the_log_of_a_former_identity() {
        for (position, seconds, expected) in
            [((4, 9000), 150, Inherited), ((5, 1100), 150, Foreign), ((6, 200), 220, Inherited)]
        {
            let arrival = anonymous(FORMER_ID, mark(seconds));
            let direct = Arrival { sender: (FORMER, 1), position: Some(position), ..arrival };
            assert_eq!(classify(direct), Some(expected), "{position:?}");
        }
    }
}
