//! Accounts that a server has for itself.

use crate::accounts::{Account, Credential, Grant, Level, Privileges, Who};
use crate::salted::Salted;

/// Those that MySQL makes for itself: its views are defined by them, nobody logs in with them, and nobody drops them.
pub fn server_accounts() -> [Account; 3] {
    let grant = |on, privileges| Grant { on, privileges };
    let database = |name: &str| Level::Database(name.to_owned());
    let table = |database: &str, name: &str| Level::Table(database.to_owned(), name.to_owned());
    let (read, runs) = (Privileges::SELECT, Privileges::SUPER.and(Privileges::CONNECTION_ADMIN));
    let all = [
        ("mysql.infoschema", vec![grant(Level::Server, read)]),
        (
            "mysql.session",
            vec![
                grant(Level::Server, runs),
                grant(database("performance_schema"), read),
                grant(table("mysql", "user"), read),
            ],
        ),
        (
            "mysql.sys",
            vec![grant(database("sys"), Privileges::TRIGGER), grant(table("sys", "sys_config"), read)],
        ),
    ];
    // No password has this digest.
    let text = "$A$005$THISISACOMBINATIONOFINVALIDSALTANDPASSWORDTHATMUSTNEVERBRBEUSED";
    all.map(|(user, grants)| Account {
        who: Who::new(user, "localhost"),
        credential: Credential { salted: Salted::from_text(text), ..Credential::default() },
        locked: true,
        grants,
        ..Account::default()
    })
}
