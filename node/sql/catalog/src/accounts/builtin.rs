//! MySQL's built-in system accounts.

use crate::accounts::sha_crypt::SaltedHash;
use crate::accounts::{Account, AccountName, Credential, Grant, GrantLevel, Privileges};

/// Returns the accounts that MySQL creates for internal use. They are the definers of system views, and
/// cannot log in or be dropped.
pub fn builtin_accounts() -> [Account; 3] {
    let grant = |on, privileges| Grant { on, privileges };
    let database = |name: &str| GrantLevel::Database(name.to_owned());
    let table = |database: &str, name: &str| GrantLevel::Table(database.to_owned(), name.to_owned());
    let (read, admin) = (Privileges::SELECT, Privileges::SUPER.union(Privileges::CONNECTION_ADMIN));
    let all = [
        ("mysql.infoschema", vec![grant(GrantLevel::Server, read)]),
        (
            "mysql.session",
            vec![
                grant(GrantLevel::Server, admin),
                grant(database("performance_schema"), read),
                grant(table("mysql", "user"), read),
            ],
        ),
        (
            "mysql.sys",
            vec![grant(database("sys"), Privileges::TRIGGER), grant(table("sys", "sys_config"), read)],
        ),
    ];
    // No password hashes to this value.
    let text = "$A$005$THISISACOMBINATIONOFINVALIDSALTANDPASSWORDTHATMUSTNEVERBRBEUSED";
    all.map(|(user, grants)| Account {
        name: AccountName::new(user, "localhost"),
        credential: Credential { salted: SaltedHash::parse(text), ..Credential::default() },
        locked: true,
        grants,
        ..Account::default()
    })
}
