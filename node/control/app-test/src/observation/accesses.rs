//! Finds the statements of two operations whose order can matter, from the keys that they read and write.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use node_fault_rules::trace::{Access, TraceEvent, Verb};
use node_sql_types::schema::TableName;

use crate::observation::trace::{Step, Trace};

/// How many places of one operation are tried in a race with another.
const PAUSES_MAX: usize = 5;

/// The accesses of an operation's statements, by their positions in its trace.
#[derive(Default)]
pub(crate) struct Footprint<'a>(BTreeMap<usize, Vec<&'a Access>>);

impl<'a> Footprint<'a> {
    /// Has the statements that `is_selected` accepts. Only writes to `tables` count, so that bookkeeping makes no conflict.
    pub(crate) fn new(
        trace: &'a Trace,
        is_selected: impl Fn(usize, &Step) -> bool,
        tables: &BTreeSet<TableName>,
    ) -> Self {
        let (mut statements, mut accesses) = (BTreeMap::new(), BTreeMap::<usize, Vec<&Access>>::new());
        for (index, step) in trace.steps.iter().enumerate() {
            match &step.event {
                TraceEvent::Statement { .. } => {
                    _ = statements.insert(step.session, is_selected(index, step).then_some(index))
                }
                TraceEvent::Accessed(all) => {
                    if let Some(Some(statement)) = statements.get(&step.session) {
                        let counted =
                            all.iter().filter(|access| !access.is_write || tables.contains(&access.table));
                        accesses.entry(*statement).or_default().extend(counted);
                    }
                }
                _ => {}
            }
        }
        Self(accesses)
    }

    fn all(&self) -> impl Iterator<Item = &'a Access> {
        self.0.values().flatten().copied()
    }

    /// Returns whether this operation writes something that the other one reads.
    pub(crate) fn affects(&self, other: &Self) -> bool {
        let mut writes = self.all().filter(|access| access.is_write);
        writes.any(|write| other.all().any(|read| !read.is_write && read.conflicts_with(write)))
    }

    /// Returns the tables in which both operations write the same keys.
    pub(crate) fn written_with(&self, other: &Self) -> BTreeSet<&'a TableName> {
        let is_shared =
            |own: &&Access| own.is_write && other.all().any(|it| it.is_write && it.conflicts_with(own));
        self.all().filter(is_shared).map(|access| &access.table).collect()
    }

    /// Returns each statement that conflicts with one of the others, and the tables in which it does.
    pub(crate) fn conflicts(&self, others: &[&Self]) -> BTreeMap<usize, BTreeSet<&'a TableName>> {
        let tables = |accesses: &Vec<&'a Access>| {
            let conflicts = |own: &&&Access| {
                others.iter().flat_map(|other| other.all()).any(|other| own.conflicts_with(other))
            };
            BTreeSet::from_iter(accesses.iter().filter(conflicts).map(|access| &access.table))
        };
        self.0
            .iter()
            .map(|(index, accesses)| (*index, tables(accesses)))
            .filter(|(_, tables)| !tables.is_empty())
            .collect()
    }

    /// Returns the steps before which holding this operation separates two of its conflicts with the others. The
    /// first write of a transaction comes first, because most races are between a check and that write.
    pub(crate) fn pauses(&self, trace: &Trace, others: &[&Self]) -> Vec<usize> {
        let conflicts = self.conflicts(others);
        let (mut pauses, mut writing) = (Vec::new(), BTreeSet::new());
        let (mut has_conflict, mut follows_commit, mut follows_read) = (false, false, false);
        for (index, step) in trace.steps.iter().enumerate().filter(|(_, step)| step.place.is_some()) {
            let rank = match step.statement().map(|statement| statement.verb) {
                None if step.is_commit() => {
                    follows_commit |= writing.remove(&step.session);
                    continue;
                }
                None if writing.contains(&step.session) => Some(1),
                Some(_) | None if !conflicts.contains_key(&index) => continue,
                Some(Verb::Select) | None => {
                    follows_read = true;
                    std::mem::take(&mut follows_commit).then_some(3)
                }
                Some(_) => {
                    let is_first = writing.insert(step.session);
                    follows_commit = false;
                    Some(if is_first {
                        0
                    } else if std::mem::take(&mut follows_read) {
                        2
                    } else {
                        4
                    })
                }
            };
            pauses.extend(rank.filter(|_| has_conflict).map(|rank| (rank, index)));
            has_conflict = true;
        }
        pauses.sort_unstable();
        let mut pauses = Vec::from_iter(pauses.into_iter().map(|(_, index)| index).take(PAUSES_MAX));
        pauses.extend(merge_start(trace, &conflicts).filter(|index| !pauses.contains(index)));
        pauses
    }
}

/// Returns the start of the first writing transaction that reads a contested table again. An ORM's merge does that, and
/// then writes back whatever differs from its older copy.
fn merge_start(trace: &Trace, conflicts: &BTreeMap<usize, BTreeSet<&TableName>>) -> Option<usize> {
    let is_read = |index: usize| trace.steps[index].statement().is_some_and(|it| !it.verb.is_write());
    let tables_read_in = |steps: Range<usize>| {
        BTreeSet::from_iter(conflicts.range(steps).filter(|(index, _)| is_read(**index)).flat_map(|it| it.1))
    };
    let mut starts = BTreeMap::new();
    trace.steps.iter().enumerate().find_map(|(index, step)| {
        if matches!(step.event, TraceEvent::Finished { in_transaction: false, .. }) {
            starts.remove(&step.session);
        }
        let is_write = step.statement()?.verb.is_write();
        let start = *starts.entry(step.session).or_insert(index);
        (is_write && !tables_read_in(0..start).is_disjoint(&tables_read_in(start..index))).then_some(start)
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use node_fault_rules::trace::{TraceRecord, TracedStatement};

    use super::*;
    use crate::observation::trace::StepBuilder;

    fn table() -> TableName {
        TableName { database: "app".into(), table: "t".into() }
    }

    /// `r13` reads the keys from 1 up to 3, `w2` writes the key 2, `c` commits, and `e` ends a transaction without writes.
    fn trace(script: &str) -> Trace {
        let (mut trace, mut builder, mut follows_write) = (Trace::default(), StepBuilder::default(), false);
        for word in script.split(' ') {
            let events = if word == "c" {
                follows_write = false;
                vec![TraceEvent::Commit, TraceEvent::Committed(vec![table()])]
            } else if word == "e" {
                vec![TraceEvent::Finished { error: None, in_transaction: false }]
            } else {
                let (is_write, start) = (word.starts_with('w'), word[1..2].to_owned());
                let end = if is_write { format!("{start}00") } else { word[2..].to_owned() };
                let verb = if is_write { Verb::Update } else { Verb::Select };
                let statement = TracedStatement { text: word.to_owned(), verb, tables: vec![table()] };
                let event =
                    TraceEvent::Statement { statement, follows_write, on_replica: false, comment: None };
                follows_write |= is_write;
                vec![
                    event,
                    TraceEvent::Accessed(vec![Access {
                        table: table(),
                        is_write,
                        ranges: vec![(start, Some(end))],
                    }]),
                ]
            };
            for event in events {
                trace.push(builder.build(
                    0,
                    TraceRecord { sequence: 0, time: Duration::ZERO, connection: 1, event, is_held: false },
                ));
            }
        }
        trace
    }

    #[test]
    fn pauses_are_only_between_overlapping_accesses() {
        for (held, other, expected) in [
            ("r12 r56 w1 w7 c", "r12 w1 c", "w1 COMMIT"),
            ("r13 w2 c", "r13 w1 c", "w2 COMMIT"),
            ("r13 w2 c", "r35 w3 c", ""),
            ("r12 e r56 r13 w7 c", "w1 c", "r56"),
            ("r12 e r13 e w7 c", "w1 c", ""),
            ("w1 c r12", "w1 c", "COMMIT r12"),
            ("w1 c w2 c", "r13 w9 c", "w2 COMMIT COMMIT"),
        ] {
            let ([held, other], tables) = ([held, other].map(trace), BTreeSet::from([table()]));
            let [own, others] = [&held, &other].map(|trace| Footprint::new(trace, |_, _| true, &tables));
            let name = |index: usize| held.steps[index].statement().map_or("COMMIT", |it| it.text.as_str());
            assert_eq!(
                Vec::from_iter(own.pauses(&held, &[&others]).into_iter().map(name)).join(" "),
                expected
            );
        }
    }
}
