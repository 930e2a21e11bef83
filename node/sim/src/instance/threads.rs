//! Runs an instance's threads as coroutines, so that the blocking production code runs in simulated time.
//!
//! A thread runs until it waits. The seed decides how long a woken thread takes to continue, and thus the order.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use corosensei::{Coroutine, CoroutineResult, Yielder};
use node_locks::runtime::{self, Scheduler, SchedulerGuard};

use super::SimInstance;
use crate::Random;
use crate::context::SimContext;
use crate::net::{Micros, SimEvent};

const WAKEUP_DELAY_MAX: Micros = 100;

type HostCall = Box<dyn FnOnce(&mut SimInstance, &mut SimContext)>;

/// Why a thread returns control to the simulation.
enum Suspension {
    /// A timeout and the address of a condition variable.
    Park(Option<Duration>, Option<usize>),
    Call(HostCall),
}

thread_local! {
    /// The yielder of the coroutine that is running, or null.
    static YIELDER: Cell<*const Yielder<(), Suspension>> = const { Cell::new(std::ptr::null()) };
}

/// Clears [`YIELDER`] when a coroutine returns or unwinds.
struct YielderReset;

impl Drop for YielderReset {
    fn drop(&mut self) {
        YIELDER.set(std::ptr::null());
    }
}

#[expect(unsafe_code, reason = "production code cannot pass a yielder down its calls")]
fn suspend(reason: Suspension) {
    let yielder = YIELDER.replace(std::ptr::null());
    // SAFETY: the pointer is set only while its coroutine runs, and the yielder lives as long as the coroutine.
    unsafe { yielder.as_ref() }.expect("only a running thread may wait").suspend(reason);
    YIELDER.set(yielder);
}

/// Gives a thread access to its instance and to the rest of the simulation. No time passes.
pub(super) fn with_host<R: 'static>(
    call: impl FnOnce(&mut SimInstance, &mut SimContext) -> R + 'static,
) -> R {
    let result = Rc::new(Cell::new(None));
    let slot = result.clone();
    suspend(Suspension::Call(Box::new(move |instance, context| slot.set(Some(call(instance, context))))));
    result.take().expect("the call runs before the thread continues")
}

pub(super) fn sleep(time: Micros) {
    let end = runtime::now() + Duration::from_micros(time);
    while runtime::now() < end {
        runtime::park_timeout(end - runtime::now());
    }
}

struct SimScheduler {
    origin: Instant,
    time: Cell<Duration>,
    random: RefCell<Random>,
    current: Cell<u64>,
    spawned: RefCell<Vec<Box<dyn FnOnce()>>>,
    /// A set, so that the order of a hash map in production code cannot affect the run.
    woken: RefCell<BTreeSet<u64>>,
    conditions: RefCell<BTreeMap<u64, usize>>,
}

impl Scheduler for SimScheduler {
    fn now(&self) -> Instant {
        self.origin + self.time.get()
    }
    fn system_time(&self) -> SystemTime {
        UNIX_EPOCH + self.time.get()
    }
    fn random_u64(&self) -> u64 {
        self.random.borrow_mut().next_u64()
    }
    fn spawn(&self, work: Box<dyn FnOnce()>) {
        self.spawned.borrow_mut().push(work);
    }
    fn current_thread(&self) -> u64 {
        self.current.get()
    }
    fn park(&self, timeout: Option<Duration>, condition: Option<usize>) {
        suspend(Suspension::Park(timeout, condition));
    }
    fn unpark(&self, thread: u64) {
        self.woken.borrow_mut().insert(thread);
    }
    fn notify(&self, condition: usize) {
        let conditions = self.conditions.borrow();
        let waiters = conditions.iter().filter(|(_, awaited)| **awaited == condition);
        self.woken.borrow_mut().extend(waiters.map(|(thread, _)| thread));
    }
}

struct SimThread {
    coroutine: Coroutine<(), Suspension, ()>,
    wakes_at: Micros,
}

pub(super) struct SimThreads {
    scheduler: Rc<SimScheduler>,
    threads: BTreeMap<u64, SimThread>,
    last_id: u64,
}

impl SimThreads {
    pub(super) fn new(seed: u64) -> SimThreads {
        let scheduler = SimScheduler {
            origin: Instant::now(),
            time: Cell::default(),
            random: RefCell::new(Random::new(seed)),
            current: Cell::default(),
            spawned: RefCell::default(),
            woken: RefCell::default(),
            conditions: RefCell::default(),
        };
        SimThreads { scheduler: Rc::new(scheduler), threads: BTreeMap::new(), last_id: 0 }
    }

    pub(super) fn install(&self) -> SchedulerGuard {
        runtime::install(self.scheduler.clone())
    }

    /// Unwinds all threads. Their destructors must not wait.
    pub(super) fn abort(&mut self) {
        self.threads.clear();
    }
}

impl SimInstance {
    /// Runs code that may read the instance's clock, or start and wake its threads.
    pub(crate) fn enter(
        &mut self,
        context: &mut SimContext,
        act: impl FnOnce(&mut SimInstance, &mut SimContext),
    ) {
        let _scheduler = self.threads.install();
        self.threads.scheduler.time.set(self.clock.time(context.now));
        act(self, context);
        self.send_lock_requests(context);
        let SimThreads { scheduler, threads, last_id } = &mut self.threads;
        for work in scheduler.spawned.take() {
            let coroutine = Coroutine::new(|yielder, ()| {
                let _reset = YielderReset;
                YIELDER.set(yielder);
                work();
            });
            *last_id += 1;
            threads.insert(*last_id, SimThread { coroutine, wakes_at: Micros::MAX });
            scheduler.unpark(*last_id);
        }
        for thread in scheduler.woken.take() {
            // A measurement of frames needs the sessions of one batch to continue together.
            let delay = if context.net.frames.is_some() { 0 } else { context.random.below(WAKEUP_DELAY_MAX) };
            self.wake_thread_at(thread, context.now + 1 + delay, context);
        }
    }

    fn wake_thread_at(&mut self, thread: u64, at: Micros, context: &mut SimContext) {
        if let Some(parked) = self.threads.threads.get_mut(&thread).filter(|parked| at < parked.wakes_at) {
            parked.wakes_at = at;
            context.net.schedule(at, SimEvent::Thread { instance: self.incarnation_id(), thread });
        }
    }

    /// Runs a thread until it parks, unless the wake-up belongs to an earlier wait.
    pub(crate) fn run_thread(&mut self, id: u64, context: &mut SimContext) {
        let scheduler = self.threads.scheduler.clone();
        while let Some(thread) = self.threads.threads.get_mut(&id).filter(|it| it.wakes_at <= context.now) {
            scheduler.current.set(id);
            scheduler.conditions.borrow_mut().remove(&id);
            match thread.coroutine.resume(()) {
                CoroutineResult::Return(()) => drop(self.threads.threads.remove(&id)),
                CoroutineResult::Yield(Suspension::Call(call)) => call(self, context),
                CoroutineResult::Yield(Suspension::Park(timeout, condition)) => {
                    thread.wakes_at = Micros::MAX;
                    scheduler.conditions.borrow_mut().extend(condition.map(|condition| (id, condition)));
                    if let Some(timeout) = timeout {
                        self.wake_thread_at(id, context.now + self.clock.simulated_length(timeout), context);
                    }
                }
            }
        }
    }
}
