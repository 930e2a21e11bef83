//! Returns the databases to their originals at the end of a test or after a kill, or says that this has failed.

use std::time::{Duration, Instant};

use clap::Args;
use node_error_codes::{ER_DBACCESS_DENIED_ERROR, ER_TABLEACCESS_DENIED_ERROR};
use node_mysql_client::TlsPolicy;
use node_setup::sql::{SqlError, query_row};

use super::journal::{self, Journal};
use super::original::{Original, read_checksums};
use super::writer::{Connector, WriterSession};
use crate::output::{command_line, print_notice};
use crate::{
    Cluster, Endpoints, Interruption, RunningClusterOptions, TestError, TestOptions, connect, error_chain,
};

/// The application may write between a reset and its verification, for example with a health check.
const RESTORE_ATTEMPTS: usize = 10;
/// After an abrupt end, the data must stay the same for the first time, which is awaited for at most the second.
const SETTLE_TIMES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(3)];

#[derive(Clone, Copy)]
pub(super) struct Ending {
    /// Whether the server may still have open transactions and queued work.
    pub(super) is_abrupt: bool,
    pub(super) unanswered_requests: usize,
}

/// Returns the command line with `--restore` in place of the test's options. Those that locate the cluster stay.
fn restore_arguments(mut words: impl Iterator<Item = String>) -> Vec<String> {
    let options = RunningClusterOptions::augment_args(TestOptions::augment_args(clap::Command::new("test")));
    let mut kept = Vec::new();
    while let Some(word) = words.next().filter(|word| word != "--") {
        let name = word.split('=').next().unwrap_or_default();
        let is_named = |option: &&clap::Arg| {
            option.get_long().is_some_and(|long| name.strip_prefix("--") == Some(long))
                || option.get_short().is_some_and(|short| name == format!("-{short}"))
        };
        match options.get_arguments().find(is_named) {
            Some(option) if option.get_action().takes_values() && name == word => _ = words.next(),
            Some(_) => {}
            None => kept.push(word),
        }
    }
    kept.push("--restore".to_owned());
    kept
}

pub(super) fn restore_command() -> String {
    let words = restore_arguments(std::env::args_os().map(|word| word.to_string_lossy().into_owned()));
    let command = command_line(&words);
    let has_lost_password = words.iter().any(|word| word.contains("://") && !command.contains(word.as_str()));
    if has_lost_password { command + "  # with the password in $MYSQL_PWD" } else { command }
}

fn advice(originals: &[Original]) -> String {
    let resets = String::from_iter(originals.iter().map(|it| format!("\n  {};", it.reset_statement())));
    format!(
        "To return to the data from before that test, run:\n  {}\nThat restores the events and grants, and runs:{resets}\nTo keep the present data instead, drop the databases {}*",
        restore_command(),
        journal::PREFIX
    )
}

fn names(originals: &[Original]) -> String {
    Vec::from_iter(originals.iter().map(|original| original.database.as_str())).join(", ")
}

fn left_changed(originals: &[Original]) -> TestError {
    let (names, advice) = (names(originals), advice(originals));
    TestError::Unrestored(format!("an earlier test has ended without restoring {names}. {advice}"))
}

/// Takes the tests' lock, and fails if a killed test has left changed data. The user may have worked with that data
/// since, so nothing restores it unasked.
pub(super) fn require_free_cluster(session: &WriterSession<'_>) -> Result<(), TestError> {
    match journal::take_over(session) {
        Ok(Some(Journal { originals, .. })) if !originals.is_empty() => return Err(left_changed(&originals)),
        Ok(Some(Journal { owner, .. })) => journal::remove(session, &owner)?,
        Ok(None) => {}
        Err(error) if is_denied(&error) => {
            return Err(TestError::Untestable(format!(
                "the test's account needs all privileges on the databases {}%: {}",
                journal::PREFIX,
                error_chain(&error)
            )));
        }
        Err(error) => return Err(error),
    }
    journal::require_no_stray_states(session)
}

fn is_denied(error: &TestError) -> bool {
    matches!(
        error,
        TestError::Sql(SqlError::Server { code: ER_DBACCESS_DENIED_ERROR | ER_TABLEACCESS_DENIED_ERROR, .. })
    )
}

/// Keeps a program's test from disturbing a server's, and from working on the data that a killed one has left.
pub(crate) fn require_no_other_test(
    cluster: &dyn Cluster,
    interruption: &Interruption,
) -> Result<(), TestError> {
    let session = WriterSession::of_cluster(cluster, interruption);
    let select = format!("SELECT IS_FREE_LOCK('{}')", journal::LOCK);
    if session.run(|session| query_row(session, &select))? != ["1"] {
        return Err(journal::another_test());
    }
    match session.run(journal::read) {
        Ok(Some(Journal { originals, .. })) if !originals.is_empty() => Err(left_changed(&originals)),
        // A program's test needs no privileges on the journal.
        Err(error) if !is_denied(&error) => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Returns what still differs from the original.
pub(super) fn restore_database(
    session: &WriterSession<'_>,
    original: &Original,
) -> Result<Option<String>, TestError> {
    let mut differing = Vec::new();
    for _ in 0..RESTORE_ATTEMPTS {
        differing = session.run(|session| original.restore(session))?;
        if differing.is_empty() {
            return Ok(None);
        }
    }
    Ok(Some(format!(
        "these differ after a reset, so stop whatever keeps changing them: {}",
        differing.join(", ")
    )))
}

/// Fails unless each database is known to equal its original.
pub(super) fn require_unchanged(
    session: &WriterSession<'_>,
    originals: &[Original],
) -> Result<(), TestError> {
    match originals.iter().find(|it| !matches!(session.run(|session| it.is_intact(session)), Ok(true))) {
        None => Ok(()),
        Some(Original { database, .. }) => Err(TestError::Unrestored(format!(
            "{database} may differ from its copy, which is kept. {}",
            advice(originals)
        ))),
    }
}

fn wait_until_settled(session: &WriterSession<'_>, originals: &[Original]) {
    let read =
        || Vec::from_iter(originals.iter().map(|it| session.run_once(|on| read_checksums(on, &it.database))));
    let (began, mut last) = (Instant::now(), read());
    while began.elapsed() < SETTLE_TIMES[1] && session.pause(SETTLE_TIMES[0]).is_ok() {
        if std::mem::replace(&mut last, read()) == last {
            break;
        }
    }
}

/// Restores and verifies every database that it can. It removes the saved states only if all are certain to stay so.
pub(super) fn restore(
    session: &WriterSession<'_>,
    owner: &str,
    originals: &[Original],
    ending: Ending,
) -> Result<(), TestError> {
    print_notice(&format!("Restoring {}.", names(originals)));
    // The other copies may have filled the disk. Whatever prevents this also shows in the next steps.
    _ = journal::drop_states(session, owner, originals);
    if ending.is_abrupt || ending.unanswered_requests > 0 {
        wait_until_settled(session, originals);
        session.close_transactions();
    }
    let mut problems = Vec::new();
    for original in originals {
        let problem = restore_database(session, original).unwrap_or_else(|error| Some(error_chain(&error)));
        problems.extend(problem.map(|text| format!("{} is NOT restored: {text}", original.database)));
    }
    if let count @ 1.. = ending.unanswered_requests {
        problems.push(format!("the data may change again, because the server has not answered {count} of the requests. Stop the server"));
    }
    if !problems.is_empty() {
        return Err(TestError::Unrestored(format!("{}. {}", problems.join("; "), advice(originals))));
    }
    journal::remove(session, owner).map_err(|error| {
        let (cause, command) = (error_chain(&error), restore_command());
        TestError::Unrestored(format!(
            "the data is restored, but its copies remain: {cause}. To remove them, run: {command}"
        ))
    })
}

/// Restores what a killed test has left. It needs only one of the endpoints, and no opt-in.
pub(crate) fn restore_after_kill(endpoints: &Endpoints, tls: &TlsPolicy) -> Result<(), TestError> {
    let connector = |address| {
        Box::new(move || connect(address, tls.clone(), &endpoints.user, &endpoints.password)) as Connector<'_>
    };
    let session =
        WriterSession::new(endpoints.writers.iter().map(connector).collect(), &Interruption::default());
    // A wrong address must not look like a long failover.
    session.run_once(|_| Ok(()))?;
    let Some(Journal { owner, originals }) = journal::take_over(&session)? else {
        return journal::require_no_stray_states(&session)
            .map(|()| print_notice("There is nothing to restore."));
    };
    if originals.is_empty() {
        return journal::remove(&session, &owner)
            .map(|()| print_notice("The test has left no changed data."));
    }
    session.set_clients(&Vec::from_iter(originals.iter().map(|it| it.database.clone())), None);
    restore(&session, &owner, &originals, Ending { is_abrupt: true, unanswered_requests: 0 })?;
    print_notice("The data is as it was before the test.");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restore_command_keeps_only_what_locates_the_cluster() {
        let words = "kubectl-aurora -n shop test orders --server http://a:1 --allow-errors -o json --reset-database=app -- pytest -x";
        let kept = restore_arguments(words.split(' ').map(str::to_owned));
        assert_eq!(kept.join(" "), "kubectl-aurora -n shop test orders --restore");
    }
}
