//! MySQL's system accounts and Aurora's roles. They exist without a catalog row, so every volume has them. An
//! account with the same name in the catalog takes precedence.

use std::sync::LazyLock;

use node_sql_parser::credentials::Credential;
use node_sql_parser::credentials::sha_crypt::SaltedHash;
use node_sql_types::accounts::{AccountName, Grant, GrantLevel, Privileges};

use crate::accounts::Account;

const SUPERUSER_ROLE: &str = "rds_superuser_role";

/// The global privileges of [`SUPERUSER_ROLE`] in Aurora MySQL 3.08.
const SUPERUSER_PRIVILEGES: &str = "ALTER,ALTER ROUTINE,APPLICATION_PASSWORD_ADMIN,CONNECTION_ADMIN,CREATE,\
    CREATE ROLE,CREATE ROUTINE,CREATE TEMPORARY TABLES,CREATE USER,CREATE VIEW,DELETE,DROP,DROP ROLE,EVENT,EXECUTE,\
    GRANT OPTION,INDEX,INSERT,LOCK TABLES,PROCESS,REFERENCES,RELOAD,REPLICATION CLIENT,REPLICATION SLAVE,\
    ROLE_ADMIN,SELECT,SET_USER_ID,SHOW DATABASES,SHOW_ROUTINE,SHOW VIEW,TRIGGER,UPDATE,XA_RECOVER_ADMIN";

/// Aurora's roles. The `AWS_` roles allow the use of other AWS services, so they have no privileges here.
const AURORA_ROLES: [&str; 7] = [
    SUPERUSER_ROLE,
    "AWS_BEDROCK_ACCESS",
    "AWS_COMPREHEND_ACCESS",
    "AWS_LAMBDA_ACCESS",
    "AWS_LOAD_S3_ACCESS",
    "AWS_SAGEMAKER_ACCESS",
    "AWS_SELECT_S3_ACCESS",
];

/// Returns whether this is the name of one of Aurora's roles.
pub fn is_aurora_role(name: &AccountName) -> bool {
    name.host == "%" && AURORA_ROLES.contains(&name.user.as_str())
}

/// Returns all built-in accounts and roles.
pub fn builtin_accounts() -> Vec<Account> {
    system_accounts().into_iter().chain(AURORA_ROLES.map(aurora_role)).collect()
}

fn aurora_role(name: &str) -> Account {
    let mut role =
        Account { name: AccountName::new(name, "%"), locked: true, expired: true, ..Account::default() };
    if name == SUPERUSER_ROLE {
        role.grant(&GrantLevel::Server, master_user_privileges());
    }
    role
}

/// Returns the global privileges of Aurora's master user.
pub(super) fn master_user_privileges() -> Privileges {
    static ALL: LazyLock<Privileges> = LazyLock::new(|| {
        let by_name = |name| Privileges::by_name(name).expect("the list has only known privileges");
        SUPERUSER_PRIVILEGES.split(',').map(by_name).fold(Privileges::NONE, Privileges::union)
    });
    *ALL
}

/// Returns the definer of the built-in procedures that need more privileges than their callers.
pub fn builtin_definer() -> AccountName {
    AccountName::new("mysql.session", "localhost")
}

/// Returns the accounts that MySQL creates for internal use. They are the definers of system views, and
/// cannot log in or be dropped.
fn system_accounts() -> [Account; 3] {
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
                grant(table("mysql", "rds_configuration"), read.union(Privileges::UPDATE)),
            ],
        ),
        (
            "mysql.sys",
            vec![grant(database("sys"), Privileges::TRIGGER), grant(table("sys", "sys_config"), read)],
        ),
    ];
    // No password hashes to this value.
    let text = "$A$005$THISISACOMBINATIONOFINVALIDSALTANDPASSWORDTHATMUSTNEVERBRBEUSED";
    all.map(|(user, grants)| {
        let mut account = Account {
            name: AccountName::new(user, "localhost"),
            credential: Credential { salted: SaltedHash::parse(text), ..Credential::default() },
            locked: true,
            grants,
            ..Account::default()
        };
        // Without SYSTEM_USER, an account with CREATE USER or ROLE_ADMIN could take over these privileges.
        account.grant(&GrantLevel::Server, Privileges::SYSTEM_USER);
        account
    })
}
