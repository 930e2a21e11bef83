//! Which tables the sessions of this instance use, and which they lock: MySQL's metadata locks.
//!
//! A transaction holds what it has read or changed until it ends, LOCK TABLES what it names until that is given up. Each
//! session waits for one thing at a time, in the order of names where it wants several; whoever would wait for ever is told
//! so (1213), statements rather than those who lock tables or change them.
//!
//! Whoever changes a definition goes first, also before statements that have waited longer: tools that swap tables rely on
//! it.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use node_locks::{Condvar, Mutex};
use node_sql_types::error::{SqlError, SqlResult};
use smallvec::SmallVec;

use crate::context::{Context, Instance};

const WAITS_FOR_TABLE: &str = "Waiting for table metadata lock";
/// How often a waiter looks whether its statement was killed.
const KILL_POLL: Duration = Duration::from_millis(50);

/// What is locked: a table's name, as a number. Should two ever have the same one, they would wait for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place(u64);

impl Place {
    /// Whatever changes rows, while it does: FLUSH TABLES WITH READ LOCK keeps it from that.
    pub const CHANGES: Place = Place(0);
    /// Whatever changes definitions: LOCK INSTANCE FOR BACKUP keeps it from that.
    pub const DEFINITIONS: Place = Place(1);

    pub fn table(database: &str, table: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        (database, table).hash(&mut hasher);
        Self(hasher.finish().max(2))
    }
}

/// What somebody does to it, or keeps others from doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Use {
    Read,
    /// Rows are changed, or locked for it.
    Write,
    /// ALTER TABLE, once nobody uses the table as it was.
    Alter,
    /// LOCK TABLES … READ: nobody writes.
    Keep,
    /// LOCK TABLES … WRITE.
    Lock,
    /// A definition is changed.
    Alone,
}

impl Use {
    fn goes_with(self, other: Use) -> bool {
        use Use::{Alter, Keep, Read, Write};
        matches!(
            (self, other),
            (Read, Read | Write | Keep | Alter)
                | (Write | Keep | Alter, Read)
                | (Write, Write)
                | (Keep, Keep)
        )
    }
    fn covers(self, wanted: Use) -> bool {
        self == wanted || self == Use::Alone || wanted == Use::Read || self == Use::Lock && wanted < Use::Lock
    }
    /// Whether it lets somebody go first who waits already.
    fn yields_to(self, waiting: Use, place: Place) -> bool {
        match waiting {
            Use::Alone => self != Use::Alone,
            Use::Lock => matches!(self, Use::Read | Use::Write | Use::Keep),
            Use::Write => self == Use::Keep,
            // Otherwise it would never be its turn.
            Use::Keep => self == Use::Write && place < Place(2),
            Use::Read | Use::Alter => false,
        }
    }
}

/// Places, and what is wanted of them.
type Wanted = SmallVec<[(Place, Use); 2]>;

struct Waiter {
    /// Of the first it waits for; the others come next.
    wanted: Wanted,
    /// Whose session it is.
    connection: u64,
    /// It is to end with 1213.
    doomed: bool,
}

#[derive(Default)]
struct State {
    held: HashMap<Place, SmallVec<[(u64, Use); 2]>>,
    waiting: HashMap<u64, Waiter>,
    /// Connections that wait for a table that is being changed, maybe by another instance.
    patient: Vec<u64>,
}

impl State {
    fn held(&self, place: Place) -> &[(u64, Use)] {
        self.held.get(&place).map_or(&[], |held| held)
    }
    /// Who has it in a way that does not go with what the owner wants.
    fn in_the_way(&self, owner: u64, (place, wanted): (Place, Use)) -> impl Iterator<Item = u64> {
        let others = self.held(place).iter().filter(move |(holder, _)| *holder != owner);
        others.filter(move |(_, held)| !wanted.goes_with(*held)).map(|(holder, _)| *holder)
    }
    /// Whether somebody who waits goes first there. Also who is about to come to it: what it waits for has just been given up.
    fn goes_first(&self, waiter: u64, asked: &Waiter, (place, wanted): (Place, Use)) -> bool {
        let at =
            asked.wanted.iter().position(|(other, used)| *other == place && wanted.yields_to(*used, place));
        at.is_some_and(|at| at == 0 || self.in_the_way(waiter, asked.wanted[0]).next().is_none())
    }
    /// Whom the owner has to wait for.
    fn before(&self, owner: u64, (place, wanted): (Place, Use)) -> Vec<u64> {
        if self.held(place).iter().any(|(holder, held)| *holder == owner && held.covers(wanted)) {
            return Vec::new();
        }
        let others = self.waiting.iter().filter(|(waiter, _)| **waiter != owner);
        let first = others.filter(|(waiter, asked)| self.goes_first(**waiter, asked, (place, wanted)));
        self.in_the_way(owner, (place, wanted)).chain(first.map(|(waiter, _)| *waiter)).collect()
    }
    fn give_up(&mut self, owner: u64, held: &[(Place, Use)]) {
        for (place, used) in held {
            let Some(holders) = self.held.get_mut(place) else { continue };
            if let Some(at) = holders.iter().position(|holder| *holder == (owner, *used)) {
                holders.swap_remove(at);
            }
            if holders.is_empty() {
                self.held.remove(place);
            }
        }
    }
    /// Those who wait for each other, the owner among them.
    fn circle(&self, owner: u64) -> Vec<u64> {
        let (mut seen, mut path) = (HashSet::new(), Vec::new());
        if self.leads_back(owner, owner, &mut seen, &mut path) { path } else { Vec::new() }
    }
    fn leads_back(&self, from: u64, to: u64, seen: &mut HashSet<u64>, path: &mut Vec<u64>) -> bool {
        let Some(waiter) = self.waiting.get(&from).filter(|waiter| !waiter.doomed) else { return false };
        path.push(from);
        for next in self.before(from, waiter.wanted[0]) {
            if next == to || (seen.insert(next) && self.leads_back(next, to, seen, path)) {
                return true;
            }
        }
        path.pop();
        false
    }
}

/// The tables that the sessions of an instance use.
#[derive(Default)]
pub struct TableLocks {
    state: Mutex<State>,
    changed: Condvar,
    owners: AtomicU64,
}

impl TableLocks {
    /// What the sessions that wait are waiting for, as the process list has it, by their connections.
    pub fn waits(&self) -> HashMap<u64, &'static str> {
        let state = self.state.lock();
        let of = |waiter: &Waiter| match waiter.wanted[0].0 {
            Place::CHANGES => "Waiting for global read lock",
            Place::DEFINITIONS => "Waiting for backup lock",
            _ => WAITS_FOR_TABLE,
        };
        let patient = state.patient.iter().map(|connection| (*connection, WAITS_FOR_TABLE));
        state.waiting.values().map(|waiter| (waiter.connection, of(waiter))).chain(patient).collect()
    }
    /// How a table is held, once for each who does, as `performance_schema.metadata_locks` has it.
    pub fn holds(&self, database: &str, table: &str) -> Vec<&'static str> {
        let kind = |(_, used): &(u64, Use)| match used {
            Use::Read => "SHARED_READ",
            Use::Write => "SHARED_WRITE",
            Use::Alter => "SHARED_UPGRADABLE",
            Use::Keep => "SHARED_READ_ONLY",
            Use::Lock => "SHARED_NO_READ_WRITE",
            Use::Alone => "EXCLUSIVE",
        };
        self.state.lock().held(Place::table(database, table)).iter().map(kind).collect()
    }
    /// Lets [`TableLocks::waits`] know of a session that waits for a change of a table, until it is dropped.
    pub fn patient(&self, connection: u64) -> Patient<'_> {
        self.state.lock().patient.push(connection);
        Patient { locks: self, connection }
    }

    /// Takes places one after the other. After an error it has taken none.
    fn take(&self, owner: u64, all: &[(Place, Use)], context: &Context) -> SqlResult<()> {
        let mut state = self.state.lock();
        let mut patience = None;
        let mut taken = 0;
        loop {
            let doomed = state.waiting.remove(&owner).is_some_and(|waiter| waiter.doomed);
            while !doomed && taken < all.len() && state.before(owner, all[taken]).is_empty() {
                let (place, used) = all[taken];
                state.held.entry(place).or_default().push((owner, used));
                taken += 1;
            }
            if taken == all.len() {
                return Ok(());
            }
            let now = Instant::now();
            let (end, killed, connection) = patience.get_or_insert_with(|| {
                let session = context.session.lock();
                let wait = session.variables.number("lock_wait_timeout").unsigned_abs();
                (now + Duration::from_secs(wait), session.kill.flag(), session.connection_id)
            });
            let (end, killed, connection) = (*end, killed.load(Ordering::Relaxed), *connection);
            let failed = match (doomed, killed) {
                (true, _) => Some(SqlError::deadlock()),
                (_, true) => Some(SqlError::interrupted()),
                _ => (now >= end).then(SqlError::lock_timeout),
            };
            if let Some(error) = failed {
                state.give_up(owner, &all[..taken]);
                // Others may have let it go first.
                self.changed.notify_all();
                return Err(error);
            }
            let wanted = Wanted::from_slice(&all[taken..]);
            state.waiting.insert(owner, Waiter { wanted, connection, doomed: false });
            let circle = state.circle(owner);
            if !circle.is_empty() {
                let light = |one: &&u64| {
                    let wanted = state.waiting.get(one).map(|it| it.wanted[0].1);
                    matches!(wanted, Some(Use::Read | Use::Write))
                };
                let victim = *circle.iter().find(light).unwrap_or(&owner);
                if let Some(waiter) = state.waiting.get_mut(&victim) {
                    waiter.doomed = true;
                }
                self.changed.notify_all();
                if victim == owner {
                    continue;
                }
            }
            state = self.changed.wait_until(state, end.min(now + KILL_POLL)).0;
        }
    }

    fn give_up(&self, owner: u64, held: &[(Place, Use)]) {
        if held.is_empty() {
            return;
        }
        let mut state = self.state.lock();
        state.give_up(owner, held);
        if !state.waiting.is_empty() {
            self.changed.notify_all();
        }
    }
}

/// See [`TableLocks::patient`].
pub struct Patient<'a> {
    locks: &'a TableLocks,
    connection: u64,
}

impl Drop for Patient<'_> {
    fn drop(&mut self) {
        let patient = &mut self.locks.state.lock().patient;
        if let Some(at) = patient.iter().position(|connection| *connection == self.connection) {
            patient.swap_remove(at);
        }
    }
}

/// What a session holds for one reason; given up when it is dropped.
pub struct Holds {
    instance: Arc<Instance>,
    owner: u64,
    held: SmallVec<[(Place, Use); 4]>,
}

impl Holds {
    pub fn new(instance: Arc<Instance>) -> Self {
        let owner = instance.tables.owners.fetch_add(1, Ordering::Relaxed);
        Self { instance, owner, held: SmallVec::new() }
    }
    /// For the same session, which does not wait for itself.
    pub fn beside(&self) -> Self {
        Self { instance: self.instance.clone(), owner: self.owner, held: SmallVec::new() }
    }
    fn has(&self, place: Place, wanted: Use) -> bool {
        self.held.iter().any(|(held, used)| *held == place && used.covers(wanted))
    }
    /// Takes it unless it is here already.
    ///
    /// # Errors
    ///
    /// 1205 after `lock_wait_timeout`, 1213 if it never would be free, 1317.
    pub fn take(&mut self, place: Place, wanted: Use, context: &Context) -> SqlResult<()> {
        if !self.has(place, wanted) {
            self.instance.tables.take(self.owner, &[(place, wanted)], context)?;
            self.held.push((place, wanted));
        }
        Ok(())
    }
    /// Takes several in their order, or none.
    pub fn take_all(&mut self, all: &[(Place, Use)], context: &Context) -> SqlResult<()> {
        self.instance.tables.take(self.owner, all, context)?;
        self.held.extend_from_slice(all);
        Ok(())
    }
    /// Gives up one of them.
    pub fn give_up_one(&mut self, place: Place) {
        type Held = SmallVec<[(Place, Use); 4]>;
        let all = std::mem::take(&mut self.held);
        let (gone, held): (Held, Held) = all.into_iter().partition(|(held, _)| *held == place);
        self.held = held;
        self.instance.tables.give_up(self.owner, &gone);
    }
    /// From now on only in another way, which needs no waiting.
    pub fn relax(&mut self, from: Use, to: Use) {
        for held in self.held.iter_mut().filter(|held| held.1 == from) {
            let mut state = self.instance.tables.state.lock();
            let holders = state.held.get_mut(&held.0);
            let own = holders.and_then(|all| all.iter_mut().find(|holder| **holder == (self.owner, from)));
            if let Some(own) = own {
                own.1 = to;
            }
            held.1 = to;
            self.instance.tables.changed.notify_all();
        }
    }
    pub fn give_up(&mut self) {
        self.instance.tables.give_up(self.owner, &self.held);
        self.held.clear();
    }
}

impl Drop for Holds {
    fn drop(&mut self) {
        self.give_up();
    }
}
