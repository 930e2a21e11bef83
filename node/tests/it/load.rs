//! A client that writes continuously, as an application does. It reconnects when necessary and records which
//! writes were acknowledged.

use std::collections::HashSet;
use std::ops::{Range, RangeBounds};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};

use crate::harness::{DEFAULT_TIMEOUT, PlaygroundFixture, run};

/// Pause between two writes, which limits the load.
const WRITE_INTERVAL: Duration = Duration::from_millis(2);
/// A client reconnects if a statement gets no response within this time.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(5);
/// Each client's row IDs start at a multiple of this value.
const ROWS_PER_CLIENT: u64 = 1_000_000;

/// The acknowledged and failed writes of one or more clients.
#[derive(Default)]
pub(crate) struct LoadResult {
    /// The acknowledgement time and ID of each row, in time order.
    pub(crate) acknowledged: Vec<(Instant, u64)>,
    pub(crate) failures: Vec<String>,
}

impl LoadResult {
    /// Prints the number of writes and the longest gap between them.
    pub(crate) fn print_summary(&self, label: &str) {
        println!("{label}: {} writes, longest gap {:?}", self.acknowledged.len(), self.longest_gap(..));
    }

    /// Prints the summary, and panics if any write failed.
    pub(crate) fn assert_no_failures(&self, label: &str) {
        self.print_summary(label);
        assert!(self.failures.is_empty(), "{label}: {:?}", self.failures);
    }

    /// Returns the gaps between consecutive acknowledged writes that end within `during`.
    fn gaps(&self, during: impl RangeBounds<Instant>) -> impl Iterator<Item = (Instant, Instant)> {
        let pairs = self.acknowledged.windows(2).map(|pair| (pair[0].0, pair[1].0));
        pairs.filter(move |(_, end)| during.contains(end))
    }

    pub(crate) fn longest_gap(&self, during: impl RangeBounds<Instant>) -> Duration {
        self.gaps(during).map(|(begin, end)| end - begin).max().unwrap_or_default()
    }

    /// Returns the longest time without an acknowledged write after the start of a fault.
    ///
    /// A writer that steps down keeps acknowledging briefly, so the first write after the fault does not mark
    /// the recovery. If the new writer is fast, the longest gap may also be an unrelated later one. The gap's
    /// length is therefore used, not its end time.
    pub(crate) fn longest_outage(&self, fault: &Range<Instant>) -> Duration {
        let pauses = self.gaps(fault.clone()).map(|(begin, end)| end - begin.max(fault.start));
        pauses.max().expect("writes were acknowledged before and after the fault")
    }

    /// Returns the acknowledged rows that are missing.
    pub(crate) fn lost_rows(&self, connection: &mut Conn) -> Vec<u64> {
        let rows = || self.acknowledged.iter().map(|(_, id)| *id);
        let (Some(first), Some(last)) = (rows().min(), rows().max()) else { return Vec::new() };
        let query = format!("SELECT id FROM journal WHERE id BETWEEN {first} AND {last}");
        let stored: HashSet<u64> = connection.query(query).expect("it reads").into_iter().collect();
        rows().filter(|id| !stored.contains(id)).collect()
    }
}

/// Formats the median and maximum of some durations.
pub(crate) fn median_and_worst(mut all: Vec<Duration>) -> String {
    all.sort_unstable();
    let milliseconds = |one: Option<&Duration>| one.map_or(f64::NAN, |one| one.as_secs_f64() * 1_000.0);
    let (median, worst) = (milliseconds(all.get(all.len() / 2)), milliseconds(all.last()));
    format!("p50 {median:.1} ms, worst {worst:.1} ms of {}", all.len())
}

pub(crate) struct WriteLoad {
    timeout: Duration,
    stop: Sender<()>,
    written: Arc<(Mutex<usize>, Condvar)>,
    thread: JoinHandle<LoadResult>,
}

pub(crate) fn create_table(connection: &mut Conn) {
    run(connection, "CREATE TABLE journal (id BIGINT PRIMARY KEY, body VARCHAR(100))");
}

impl WriteLoad {
    /// Starts a client. Each client of a cluster needs a different number.
    pub(crate) fn start(address: OptsBuilder, client: u64) -> WriteLoad {
        WriteLoad::start_with_timeout(address, client, STATEMENT_TIMEOUT)
    }

    /// Starts one client per write endpoint, numbered from `first`.
    pub(crate) fn start_on_all_writers(cluster: &PlaygroundFixture, first: u64) -> Vec<WriteLoad> {
        let endpoints = cluster.write_endpoints();
        (first..)
            .zip(endpoints)
            .map(|(client, endpoint)| WriteLoad::start(cluster.address(&endpoint), client))
            .collect()
    }

    /// Starts a client with a custom statement timeout.
    pub(crate) fn start_with_timeout(address: OptsBuilder, client: u64, timeout: Duration) -> WriteLoad {
        let (stop, stopped) = mpsc::channel();
        let written = Arc::new((Mutex::new(0), Condvar::new()));
        let progress = Arc::clone(&written);
        let address = address.read_timeout(Some(timeout)).write_timeout(Some(timeout));
        let thread = std::thread::spawn(move || {
            let mut load_result = LoadResult::default();
            let mut connection = None;
            let mut id = client * ROWS_PER_CLIENT;
            while stopped.recv_timeout(WRITE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                id += 1;
                match write(&mut connection, &address, id) {
                    Ok(()) => {
                        load_result.acknowledged.push((Instant::now(), id));
                        *progress.0.lock().expect("the mutex is not poisoned") += 1;
                        progress.1.notify_all();
                    }
                    Err(error) => {
                        load_result.failures.push(error.to_string());
                        connection = None;
                    }
                }
            }
            load_result
        });
        WriteLoad { timeout, stop, written, thread }
    }

    /// Waits until this many more writes are acknowledged.
    pub(crate) fn wait_for_writes(&self, writes: usize) {
        let (count, changed) = &*self.written;
        let count = count.lock().expect("the mutex is not poisoned");
        let target = *count + writes;
        let (count, _) = changed
            .wait_timeout_while(count, DEFAULT_TIMEOUT + 3 * self.timeout, |count| *count < target)
            .expect("the mutex is not poisoned");
        assert!(*count >= target, "only {} of {writes} writes were acknowledged", *count + writes - target);
    }

    /// Stops the client and returns its results.
    pub(crate) fn stop(self) -> LoadResult {
        drop(self.stop);
        self.thread.join().expect("the client does not panic")
    }
}

fn write(connection: &mut Option<Conn>, address: &OptsBuilder, id: u64) -> mysql::Result<()> {
    let open = match connection {
        Some(open) => open,
        None => connection.insert(Conn::new(address.clone())?),
    };
    open.query_drop(format!("INSERT INTO journal (id, body) VALUES ({id}, 'row {id}')"))
}

/// Asserts that every acknowledged row exists.
pub(crate) fn assert_no_lost_rows(cluster: &PlaygroundFixture, endpoint: &str, load_result: &LoadResult) {
    let lost = load_result.lost_rows(&mut cluster.connect(endpoint));
    assert!(lost.is_empty(), "{} acknowledged rows are lost, such as {:?}", lost.len(), lost.first());
}
