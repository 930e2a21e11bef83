//! List-append workload: clients append to lists and read them, in transactions of one to four operations.
//!
//! A list is normally one row whose value contains all elements. Every fourth list is stored as one row per
//! element. Long lists are replaced by new ones to keep reads short.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use consistency_checker::ClientOutcome;
use consistency_checker::list_append::{Isolation, ListAction, Operation, Transaction};

use super::super::connect::{ClientConnection, Connector, StatementError};
use super::super::context::RunContext;
use super::super::progress::Workload;
use super::super::random::Random;

/// Number of lists in use at a time.
const ACTIVE_LISTS: u32 = 6;
/// A list is replaced by a new one after about this many append attempts, to keep reads short.
const APPENDS_MAX: u32 = 60;
/// Maximum number of operations per transaction.
const OPERATIONS_MAX: u64 = 4;

/// The IDs of the lists that clients currently append to, and the counters that allocate new elements and
/// list IDs.
#[derive(Debug)]
pub(crate) struct ActiveListPool {
    next_element: AtomicU32,
    slots: Mutex<Vec<(u32, u32)>>,
    next: AtomicU32,
}

impl ActiveListPool {
    /// Creates the pool of lists. The rows of the initial lists must already exist in the database.
    pub(crate) fn new() -> ActiveListPool {
        let slots = (0..ACTIVE_LISTS).map(|list| (list, 0)).collect();
        ActiveListPool {
            next_element: AtomicU32::new(1),
            slots: Mutex::new(slots),
            next: AtomicU32::new(ACTIVE_LISTS),
        }
    }

    /// Returns the statements that create the tables and the initial lists.
    pub(crate) fn setup_statements() -> Vec<String> {
        let rows =
            (0..ACTIVE_LISTS).filter(|list| !is_row_per_element(*list)).map(|list| format!("({list}, '')"));
        vec![
            "CREATE TABLE check_lists (id INT PRIMARY KEY, elements TEXT NOT NULL)".into(),
            "CREATE TABLE check_elements (list INT, place INT, element INT NOT NULL, PRIMARY KEY (list, place))"
                .into(),
            format!("INSERT INTO check_lists VALUES {}", rows.collect::<Vec<_>>().join(", ")),
        ]
    }

    fn next_element(&self) -> u32 {
        self.next_element.fetch_add(1, Ordering::Relaxed)
    }

    fn pick(&self, random: &mut Random) -> u32 {
        random.pick(&self.slots.lock().expect("the mutex is not poisoned")).0
    }

    /// Counts an append to a list. Returns true if the list has grown long enough to be replaced by a new
    /// one.
    fn record_append_and_check_full(&self, list: u32) -> bool {
        let mut slots = self.slots.lock().expect("the mutex is not poisoned");
        let Some(slot) = slots.iter_mut().find(|slot| slot.0 == list) else { return false };
        slot.1 += 1;
        slot.1 >= APPENDS_MAX
    }

    /// Replaces a list with a new one whose row has already been inserted.
    fn replace(&self, old: u32, new: u32) {
        let mut slots = self.slots.lock().expect("the mutex is not poisoned");
        slots.iter_mut().filter(|slot| slot.0 == old).for_each(|slot| *slot = (new, 0));
    }
}

/// Returns whether a list is stored as one row per element.
fn is_row_per_element(list: u32) -> bool {
    list % 4 == 3
}

/// Appends to lists and reads them until the run ends.
pub(crate) fn run(
    client: u32,
    mut connector: Connector<'_>,
    context: &RunContext,
    pace: Duration,
    lists: &ActiveListPool,
    only_reads: bool,
) -> Vec<Transaction> {
    let mut worker =
        ListClient { random: Random::new(context.seed, client.into()), context, lists, client, only_reads };
    let mut done = Vec::new();
    while !context.wait_for_turn(pace) {
        if worker.random.percent_chance(1) {
            connector.switch_endpoint();
        }
        let Some(link) = connector.connection() else { continue };
        let transaction = worker.run_transaction(link);
        match (appended_lists(&transaction).next(), transaction.isolation) {
            (None, _) => context.record_outcome(client, transaction.outcome),
            (_, Isolation::Serializable) => {
                context.record_write(client, Workload::Serializable, transaction.outcome)
            }
            _ => context.record_write(client, Workload::Lists, transaction.outcome),
        }
        let grown: Vec<u32> =
            appended_lists(&transaction).filter(|list| lists.record_append_and_check_full(*list)).collect();
        done.push(transaction);
        for list in grown {
            worker.retire_list(link, list);
        }
    }
    done
}

fn appended_lists(transaction: &Transaction) -> impl Iterator<Item = u32> {
    transaction.operations.iter().filter_map(|operation| match operation.action {
        ListAction::Append { list, .. } => Some(list),
        ListAction::Read { .. } => None,
    })
}

/// One planned step of a transaction.
#[derive(Clone, Debug)]
enum ListStep {
    Read(Vec<u32>),
    Lock(u32),
    Append(u32),
    /// Reads the list with FOR UPDATE, then writes back the extended list.
    LockAndWrite(u32),
    /// Reads the list from the snapshot, then writes back the extended list. Only used with snapshot
    /// isolation.
    ReadAndWrite(u32),
}

struct ListClient<'a> {
    random: Random,
    context: &'a RunContext,
    lists: &'a ActiveListPool,
    client: u32,
    /// Whether the client only reads, from replicas or from an instance's local state.
    only_reads: bool,
}

impl ListClient<'_> {
    fn run_transaction(&mut self, link: &mut ClientConnection<'_>) -> Transaction {
        // On a replica, SERIALIZABLE reads a snapshot, which may be out of date.
        let serializable = !link.is_replica && self.random.percent_chance(30);
        let snapshot_isolation = !serializable && !self.only_reads && self.random.percent_chance(40);
        let autocommit = self.random.percent_chance(35);
        let mut record = Transaction {
            client: self.client,
            connection: link.number,
            instance: link.instance,
            began: self.context.now(),
            ended: 0,
            outcome: ClientOutcome::Refused,
            fresh: !self.only_reads && !link.is_replica,
            isolation: match (serializable, snapshot_isolation) {
                (true, _) => Isolation::Serializable,
                (false, true) => Isolation::Snapshot,
                (false, false) => Isolation::RepeatableRead,
            },
            operations: Vec::new(),
        };
        if link.set_snapshot_isolation(snapshot_isolation).is_ok()
            && link.set_serializable(serializable).is_ok()
        {
            record.began = self.context.now();
            record.outcome = match autocommit {
                true => self.run_autocommit(link, &mut record.operations),
                false => self.run_explicit_transaction(link, snapshot_isolation, &mut record.operations),
            };
            if record.outcome == ClientOutcome::Refused {
                link.roll_back();
            }
        }
        record.ended = self.context.now();
        record
    }

    /// Runs one statement in autocommit mode.
    fn run_autocommit(
        &mut self,
        link: &mut ClientConnection<'_>,
        done: &mut Vec<Operation>,
    ) -> ClientOutcome {
        let list = self.lists.pick(&mut self.random);
        let step = match self.only_reads || self.random.percent_chance(50) {
            true => self.choose_read(),
            false => ListStep::Append(list),
        };
        match self.run_step(link, &step, done, true) {
            Ok(()) => ClientOutcome::Committed,
            // A failed read has no effect, regardless of the error.
            Err(_) if matches!(step, ListStep::Read(_)) => ClientOutcome::Refused,
            Err(failed) => failed.commit_outcome(),
        }
    }

    /// Runs several operations between BEGIN and COMMIT.
    fn run_explicit_transaction(
        &mut self,
        link: &mut ClientConnection<'_>,
        snapshot_isolation: bool,
        done: &mut Vec<Operation>,
    ) -> ClientOutcome {
        if link.run("BEGIN").is_err() {
            return ClientOutcome::Refused;
        }
        for _ in 0..self.random.between(1, OPERATIONS_MAX) {
            let step = self.choose_step(snapshot_isolation);
            if self.run_step(link, &step, done, false).is_err() {
                return ClientOutcome::Refused;
            }
        }
        if self.random.percent_chance(8) {
            return ClientOutcome::Refused;
        }
        link.commit_with("COMMIT")
    }

    fn choose_step(&mut self, snapshot_isolation: bool) -> ListStep {
        if self.only_reads || self.random.percent_chance(45) {
            return self.choose_read();
        }
        let list = self.lists.pick(&mut self.random);
        if is_row_per_element(list) {
            return ListStep::Append(list);
        }
        match self.random.below(4) {
            0 => ListStep::Lock(list),
            1 => ListStep::LockAndWrite(list),
            2 if snapshot_isolation => ListStep::ReadAndWrite(list),
            _ => ListStep::Append(list),
        }
    }

    fn choose_read(&mut self) -> ListStep {
        let first = self.lists.pick(&mut self.random);
        if is_row_per_element(first) {
            return ListStep::Read(vec![first]);
        }
        let mut lists = vec![first];
        for _ in 0..self.random.below(3) {
            let more = self.lists.pick(&mut self.random);
            if !is_row_per_element(more) && !lists.contains(&more) {
                lists.push(more);
            }
        }
        ListStep::Read(lists)
    }

    fn run_step(
        &mut self,
        link: &mut ClientConnection<'_>,
        step: &ListStep,
        done: &mut Vec<Operation>,
        autocommit: bool,
    ) -> Result<(), StatementError> {
        match step {
            ListStep::Read(lists) => self.read_lists(link, lists, false, done).map(drop),
            ListStep::Lock(list) => self.read_lists(link, &[*list], true, done).map(drop),
            ListStep::Append(list) if is_row_per_element(*list) => {
                self.append_row(link, *list, done, autocommit)
            }
            ListStep::Append(list) => {
                self.append(link, *list, done, |element| format!("CONCAT(elements, ',{element}')"))
            }
            ListStep::LockAndWrite(list) | ListStep::ReadAndWrite(list) => {
                let locking = matches!(step, ListStep::LockAndWrite(_));
                let read = self.read_lists(link, &[*list], locking, done)?;
                let text: String = read[list].iter().map(|element| format!(",{element}")).collect();
                self.append(link, *list, done, |element| format!("'{text},{element}'"))
            }
        }
    }

    fn read_lists(
        &mut self,
        link: &mut ClientConnection<'_>,
        lists: &[u32],
        locking: bool,
        done: &mut Vec<Operation>,
    ) -> Result<BTreeMap<u32, Vec<u32>>, StatementError> {
        let began = self.context.now();
        let mut found: BTreeMap<u32, Vec<u32>> = lists.iter().map(|list| (*list, Vec::new())).collect();
        if is_row_per_element(lists[0]) {
            let list = lists[0];
            let query = format!("SELECT element FROM check_elements WHERE list = {list} ORDER BY place");
            found.insert(list, link.query(&query)?);
        } else {
            let names: Vec<String> = lists.iter().map(u32::to_string).collect();
            let lock = if locking { " FOR UPDATE" } else { "" };
            let query =
                format!("SELECT id, elements FROM check_lists WHERE id IN ({}){lock}", names.join(", "));
            for (list, text) in link.query::<(u32, String)>(&query)? {
                found.insert(list, parse_elements(&text));
            }
        }
        let ended = self.context.now();
        for (list, elements) in &found {
            let action = ListAction::Read { list: *list, elements: elements.clone(), locking };
            done.push(Operation { began, ended, action });
        }
        Ok(found)
    }

    /// Appends to a list that is stored in one row.
    fn append(
        &mut self,
        link: &mut ClientConnection<'_>,
        list: u32,
        done: &mut Vec<Operation>,
        value: impl Fn(u32) -> String,
    ) -> Result<(), StatementError> {
        let element = self.lists.next_element();
        let update = format!("UPDATE check_lists SET elements = {} WHERE id = {list}", value(element));
        // Record the append before running it, so that the checker also verifies that a failed append is
        // invisible.
        self.record_append_start(list, element, done);
        let changed = link.run(&update)?;
        if changed != 1 {
            let place = link.instance;
            self.context.record_violation(format!(
                "an UPDATE on instance {place} did not find the acknowledged row of list {list}"
            ));
            return Err(StatementError::Refused(0));
        }
        self.record_append_end(done);
        Ok(())
    }

    /// Appends to a list that is stored as one row per element. The position of the last element is read
    /// first.
    fn append_row(
        &mut self,
        link: &mut ClientConnection<'_>,
        list: u32,
        done: &mut Vec<Operation>,
        autocommit: bool,
    ) -> Result<(), StatementError> {
        let element = self.lists.next_element();
        let insert = if autocommit {
            format!(
                "INSERT INTO check_elements SELECT {list}, COALESCE(MAX(place), 0) + 1, {element} \
                 FROM check_elements WHERE list = {list}"
            )
        } else {
            let last = self.read_lists(link, &[list], false, done)?[&list].len();
            format!("INSERT INTO check_elements VALUES ({list}, {}, {element})", last + 1)
        };
        self.record_append_start(list, element, done);
        link.run(&insert)?;
        self.record_append_end(done);
        Ok(())
    }

    fn record_append_start(&self, list: u32, element: u32, done: &mut Vec<Operation>) {
        let now = self.context.now();
        done.push(Operation { began: now, ended: now, action: ListAction::Append { list, element } });
    }

    fn record_append_end(&self, done: &mut [Operation]) {
        done.last_mut().expect("the append was recorded when it started").ended = self.context.now();
    }

    /// Replaces a list that has grown long with a new one.
    fn retire_list(&mut self, link: &mut ClientConnection<'_>, old: u32) {
        let new = self.lists.next.fetch_add(1, Ordering::Relaxed);
        let made = is_row_per_element(new)
            || link.run(&format!("INSERT INTO check_lists VALUES ({new}, '')")).is_ok();
        // If the new list's row could not be inserted, the old list stays in use a little longer.
        if made {
            self.lists.replace(old, new);
        }
    }
}

/// Parses a list value in which each element is preceded by a comma.
pub(crate) fn parse_elements(text: &str) -> Vec<u32> {
    // An unparsable element becomes a value that no client appended, which the checker reports as garbage.
    text.split(',').filter(|part| !part.is_empty()).map(|part| part.parse().unwrap_or(u32::MAX)).collect()
}
