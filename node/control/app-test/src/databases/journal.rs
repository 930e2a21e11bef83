//! The cluster's record of the test that owns its saved states, and of the databases that this test may have changed.
//!
//! A named lock says that the owner is alive, and the journal outlasts it. An instance has only one trace, so a cluster
//! has only one test at a time.

use std::time::Duration;

use mysql::Conn;
use node_error_codes::{ER_BAD_DB_ERROR, ER_NO_SUCH_TABLE};
use node_setup::sql::{SqlError, execute, query, quote_name, quote_text, try_lock};

use super::original::Original;
use super::writer::WriterSession;
use crate::TestError;
use crate::observation::data::list_databases;

/// Starts the name of each database that a test creates.
pub(super) const PREFIX: &str = "borealis_test_state_";
pub(super) const DATABASE: &str = "borealis_test_state_journal";
pub(super) const LOCK: &str = "borealis_test_state";
const TABLE: &str = "borealis_test_state_journal.entries";
const OWNER_ENTRY: &str = "owner";
/// The name includes the version of the entry's format.
const ORIGINALS_ENTRY: &str = "originals_1";
/// How long a living owner may take to get its lock again after a failover.
const RELOCK_TIME: Duration = Duration::from_secs(2);

pub(super) struct Journal {
    pub(super) owner: String,
    /// Empty before the test's first change, and again once the data is restored.
    pub(super) originals: Vec<Original>,
}

pub(super) fn read(session: &mut Conn) -> Result<Option<Journal>, SqlError> {
    let entries = match query(session, &format!("SELECT name, value FROM {TABLE}")) {
        Err(SqlError::Server { code: ER_BAD_DB_ERROR | ER_NO_SUCH_TABLE, .. }) => return Ok(None),
        result => result?,
    };
    let unknown = || SqlError::UnexpectedResult("a test's journal of another release");
    let (mut owner, mut originals) = (None, Vec::new());
    for [name, value] in entries {
        match name.as_str() {
            OWNER_ENTRY => owner = Some(value),
            ORIGINALS_ENTRY => originals = serde_json::from_str(&value).map_err(|_| unknown())?,
            _ => return Err(unknown()),
        }
    }
    Ok(owner.map(|owner| Journal { owner, originals }))
}

fn write(session: &mut Conn, name: &str, value: &str) -> Result<(), SqlError> {
    execute(session, &format!("REPLACE INTO {TABLE} VALUES ('{name}', {})", quote_text(value)))
}

pub(super) fn another_test() -> TestError {
    TestError::Untestable("another test is running on this cluster. Wait until it has ended".into())
}

/// Takes the lock, and becomes the owner of the journal that a killed test has left, if there is one.
pub(super) fn take_over(session: &WriterSession<'_>) -> Result<Option<Journal>, TestError> {
    if session.run(read)?.is_some() {
        session.pause(RELOCK_TIME)?;
    }
    let locked = session.run(|session| try_lock(session, LOCK)?.then(|| read(session)).transpose())?;
    let journal = locked.ok_or_else(another_test)?;
    session.set_owner(journal.as_ref().map(|journal| journal.owner.as_str()));
    Ok(journal)
}

/// Starts a journal, unless the cluster has one.
pub(super) fn create(session: &WriterSession<'_>, owner: &str) -> Result<(), TestError> {
    let is_created = session.run(|session| {
        if !try_lock(session, LOCK)? || read(session)?.is_some_and(|journal| journal.owner != owner) {
            return Ok(false);
        }
        execute(session, &format!("CREATE DATABASE IF NOT EXISTS {DATABASE} CHARACTER SET utf8mb4"))?;
        execute(
            session,
            &format!("CREATE TABLE IF NOT EXISTS {TABLE} (name VARCHAR(32) PRIMARY KEY, value LONGTEXT)"),
        )?;
        write(session, OWNER_ENTRY, owner).map(|()| true)
    })?;
    is_created.then(|| session.set_owner(Some(owner))).ok_or_else(another_test)
}

pub(super) fn record(session: &WriterSession<'_>, originals: &[Original]) -> Result<(), TestError> {
    let text = serde_json::to_string(originals).expect("a journal serializes to JSON");
    session.run(|session| write(session, ORIGINALS_ENTRY, &text))
}

/// Drops the owner's saved states, except for those that a restore needs.
pub(super) fn drop_states(
    session: &WriterSession<'_>,
    owner: &str,
    kept: &[Original],
) -> Result<(), TestError> {
    let is_kept = |name: &String| kept.iter().any(|original| original.template == *name);
    let prefix = format!("{PREFIX}{owner}_");
    let mut unneeded =
        session.run(list_databases)?.into_iter().filter(|it| it.starts_with(&prefix) && !is_kept(it));
    unneeded.try_for_each(|name| session.execute(&format!("DROP DATABASE IF EXISTS {}", quote_name(&name))))
}

/// Removes the journal and all saved states. The originals' entry goes first, so that it never names a missing copy.
pub(super) fn remove(session: &WriterSession<'_>, owner: &str) -> Result<(), TestError> {
    session.execute(&format!("DELETE FROM {TABLE} WHERE name = '{ORIGINALS_ENTRY}'"))?;
    drop_states(session, owner, &[])?;
    session.disown(&format!("DROP DATABASE IF EXISTS {DATABASE}"))?;
    session.set_owner(None);
    Ok(())
}

/// Saved states without a journal may be the user's only copy, so no command drops them.
pub(super) fn require_no_stray_states(session: &WriterSession<'_>) -> Result<(), TestError> {
    let mut stray = session.run(list_databases)?;
    stray.retain(|name| name.starts_with(PREFIX) && name != DATABASE);
    if stray.is_empty() {
        return Ok(());
    }
    Err(TestError::Untestable(format!(
        "an earlier test has left saved states without a record of their sources: {}. The one that ends in _0_0 has the initial data of its first --reset-database, _0_1 of the second, and so on. Restore each with RESET DATABASE and FROM TEMPLATE, and then drop them all",
        stray.join(", ")
    )))
}
