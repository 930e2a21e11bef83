//! A MySQL client for the end-to-end tests on Kubernetes.
//!
//! ```text
//! e2e-client ping  HOST:PORT                 connects and reads; prints how long that took
//! e2e-client setup HOST:PORT                 recreates the table
//! e2e-client load  HOST:PORT SECONDS FIRST   inserts FIRST, FIRST+1, …, one at a time, as fast as possible
//! e2e-client check HOST:PORT COUNT           prints the number of rows, and fails unless it is COUNT
//! e2e-client watch HOST:PORT FIRST           inserts FIRST, FIRST+1, …, one every few milliseconds, until stdin
//!                                            is closed; prints `break MS ENDED_UNIX_MS` for each write outage
//! ```
//!
//! The user, password and database come from `BOREALIS_USER`, `BOREALIS_PASSWORD` and `BOREALIS_DATABASE`.
//! `load` and `watch` also accept several addresses with commas between them, and connect to each in turn.
//!
//! `load` prints `warm` after 200 writes. After an error it reconnects and continues with the **next** ID, so
//! each ID has exactly one outcome. At the end it reads all rows back and prints `acknowledged N lost N
//! refused N unknown N longest_gap_ms N break_ms N break_ended_unix_ms N`. The last three values are the
//! longest gap between two acknowledged writes, the longest gap that contains a failed write, and the time of
//! the write that ended that gap (0 if no write failed). The command fails if an acknowledged row is missing.

use std::collections::HashSet;
use std::error::Error;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};

/// How long to keep retrying the first connection.
const FIRST_CONNECTION_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay between connection attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Timeout for connecting. It is short because a stale address may drop packets silently, and the host name
/// should then be resolved again soon.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(250);
/// How long to wait for the response to a statement.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(3);
/// Statement timeout of the `watch` subcommand. It is short, to model an application that detects an
/// unresponsive server before the cluster does.
const WATCH_STATEMENT_TIMEOUT: Duration = Duration::from_secs(1);
/// A gap between acknowledged writes that exceeds this duration is reported as an outage even if no write
/// failed.
const STALL_THRESHOLD: Duration = Duration::from_millis(100);
/// Interval between the writes of the `watch` subcommand.
const WATCH_WRITE_INTERVAL: Duration = Duration::from_millis(5);
/// After this many writes, the `load` subcommand prints `warm` to tell the test script that it may inject
/// faults.
const WARM_UP_WRITES: usize = 200;
const TABLE: &str = "borealis_e2e";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let done = match arguments.as_slice() {
        ["ping", address] => ping(address),
        ["setup", address] => recreate_table(address),
        ["load", address, seconds, first] => load(address, seconds, first),
        ["check", address, count] => check_row_count(address, count),
        ["watch", address, first] => watch(address, first),
        _ => Err("usage: e2e-client ping|setup ADDRESS, load ADDRESS SECONDS FIRST, check ADDRESS COUNT, \
                      watch ADDRESS FIRST"
            .into()),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report(&format!("error: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// Prints one line of output, which the test scripts parse.
fn report(line: &str) {
    use std::io::Write;
    // Ignore write errors: they only mean that the script that reads the output has exited.
    let _ = writeln!(std::io::stdout(), "{line}");
}

fn connect(address: &str) -> Result<Conn> {
    connect_with_timeout(address, STATEMENT_TIMEOUT)
}

fn connect_with_timeout(address: &str, timeout: Duration) -> Result<Conn> {
    let (host, port) = address.rsplit_once(':').ok_or("the address must be HOST:PORT")?;
    let variable = |name: &str| std::env::var(name).ok();
    let options = OptsBuilder::new()
        .ip_or_hostname(Some(host))
        .tcp_port(port.parse()?)
        .user(variable("BOREALIS_USER"))
        .pass(variable("BOREALIS_PASSWORD"))
        .db_name(variable("BOREALIS_DATABASE"))
        .prefer_socket(false)
        .tcp_connect_timeout(Some(CONNECT_TIMEOUT))
        .read_timeout(Some(timeout))
        .write_timeout(Some(timeout));
    Ok(Conn::new(options)?)
}

/// Connects with retries, because a Service starts routing to a pod only shortly after the pod is ready.
fn connect_with_retry(address: &str) -> Result<Conn> {
    let end = Instant::now() + FIRST_CONNECTION_TIMEOUT;
    loop {
        match connect(address) {
            Err(_) if Instant::now() < end => std::thread::park_timeout(RETRY_INTERVAL),
            result => return result,
        }
    }
}

fn ping(address: &str) -> Result<()> {
    let began = Instant::now();
    let mut connection = connect_with_retry(address)?;
    let row: Option<(i64, String)> = connection.query_first("SELECT 1, @@aurora_server_id")?;
    let (_, server) = row.ok_or("SELECT returned no row")?;
    let read_only: Option<i64> = connection.query_first("SELECT @@innodb_read_only")?;
    let (read_only, milliseconds) = (read_only.unwrap_or(-1), began.elapsed().as_millis());
    report(&format!("connected to {server} read_only {read_only} after {milliseconds} ms"));
    Ok(())
}

fn recreate_table(address: &str) -> Result<()> {
    let mut connection = connect_with_retry(address)?;
    connection.query_drop(format!("DROP TABLE IF EXISTS {TABLE}"))?;
    connection.query_drop(format!("CREATE TABLE {TABLE} (id BIGINT PRIMARY KEY, worker VARCHAR(64))"))?;
    Ok(())
}

fn check_row_count(address: &str, count: &str) -> Result<()> {
    let expected: i64 = count.parse()?;
    let rows: Option<i64> = connect(address)?.query_first(format!("SELECT COUNT(*) FROM {TABLE}"))?;
    let rows = rows.ok_or("COUNT returned no row")?;
    report(&format!("rows {rows}"));
    if rows == expected { Ok(()) } else { Err(format!("expected {expected} rows").into()) }
}

#[derive(Default)]
struct WriteStats {
    acknowledged: Vec<i64>,
    refused: u64,
    unknown: u64,
    longest: Duration,
    /// The longest gap between two acknowledged writes that contains a failed write.
    longest_break: Duration,
    break_ended_unix_ms: u128,
}

/// Settings of the write loop.
struct WriteOptions {
    /// Minimum time from the start of one write to the start of the next.
    interval: Duration,
    timeout: Duration,
    /// Whether to print a line for each write outage.
    reports_outages: bool,
}

fn load(address: &str, seconds: &str, first: &str) -> Result<()> {
    let end = Instant::now() + Duration::from_secs(seconds.parse()?);
    let options =
        WriteOptions { interval: Duration::ZERO, timeout: STATEMENT_TIMEOUT, reports_outages: false };
    write(address, first, &options, || Instant::now() < end)
}

fn watch(address: &str, first: &str) -> Result<()> {
    let (open, closed) = std::sync::mpsc::channel::<()>();
    std::thread::spawn(move || {
        // Discard the input until end of file.
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        drop(open);
    });
    let options = WriteOptions {
        interval: WATCH_WRITE_INTERVAL,
        timeout: WATCH_STATEMENT_TIMEOUT,
        reports_outages: true,
    };
    write(address, first, &options, || closed.try_recv() == Err(std::sync::mpsc::TryRecvError::Empty))
}

fn write(
    addresses: &str,
    first: &str,
    options: &WriteOptions,
    should_continue: impl Fn() -> bool,
) -> Result<()> {
    let mut id: i64 = first.parse()?;
    let mut stats = WriteStats::default();
    let (mut address, mut next_addresses) = (addresses, addresses.split(',').cycle());
    let mut connection = None;
    let mut last = Instant::now();
    let mut broken = false;
    while should_continue() {
        let iteration_start = Instant::now();
        let Some(open) = connection.as_mut() else {
            address = next_addresses.next().expect("a cycle has no end");
            // A connection attempt to an unresponsive server takes as long as the connect timeout. A refused
            // one fails at once, so wait before retrying.
            connection = connect_with_timeout(address, options.timeout).ok();
            if connection.is_none() {
                sleep_remainder(iteration_start, Duration::from_millis(5));
            }
            continue;
        };
        let statement = format!("INSERT INTO {TABLE} VALUES ({id}, 'load')");
        match open.query_drop(statement) {
            Ok(()) => {
                let gap = if stats.acknowledged.is_empty() { Duration::ZERO } else { last.elapsed() };
                stats.longest = stats.longest.max(gap);
                if broken && gap > stats.longest_break {
                    (stats.longest_break, stats.break_ended_unix_ms) = (gap, unix_ms());
                }
                if options.reports_outages && (broken || gap >= STALL_THRESHOLD) {
                    report(&format!("break {} {}", gap.as_millis(), unix_ms()));
                }
                (last, broken) = (Instant::now(), false);
                stats.acknowledged.push(id);
                if stats.acknowledged.len() == WARM_UP_WRITES {
                    report("warm");
                }
                sleep_remainder(iteration_start, options.interval);
            }
            Err(mysql::Error::MySqlError(error)) => {
                stats.refused += 1;
                report(&format!("refused {} {} {}", unix_ms(), error.code, error.message));
                (connection, broken) = (None, true);
            }
            Err(error) => {
                stats.unknown += 1;
                report(&format!("broken {} {error}", unix_ms()));
                (connection, broken) = (None, true);
            }
        }
        id += 1;
    }
    verify_and_report(address, &stats)
}

/// Sleeps until `length` has passed since `iteration_start`, by waiting on a channel that is never written.
fn sleep_remainder(iteration_start: Instant, length: Duration) {
    let (_sender, receiver) = std::sync::mpsc::channel::<()>();
    let _ = receiver.recv_timeout(length.saturating_sub(iteration_start.elapsed()));
}

fn verify_and_report(address: &str, stats: &WriteStats) -> Result<()> {
    let stored: HashSet<i64> =
        connect(address)?.query(format!("SELECT id FROM {TABLE}"))?.into_iter().collect();
    let lost = stats.acknowledged.iter().filter(|id| !stored.contains(id)).count();
    report(&format!(
        "acknowledged {} lost {lost} refused {} unknown {} longest_gap_ms {} break_ms {} break_ended_unix_ms {}",
        stats.acknowledged.len(),
        stats.refused,
        stats.unknown,
        stats.longest.as_millis(),
        stats.longest_break.as_millis(),
        stats.break_ended_unix_ms,
    ));
    if lost == 0 { Ok(()) } else { Err(format!("{lost} acknowledged rows are lost").into()) }
}

fn unix_ms() -> u128 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis())
}
