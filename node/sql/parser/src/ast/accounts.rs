//! The syntax tree of account management statements.

use node_sql_types::accounts::{AccountName, Grant};

use crate::credentials::Credential;

/// The clauses of CREATE USER or ALTER USER for one account. `None` means unspecified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountSpec {
    pub name: AccountName,
    pub credential: Option<Credential>,
    /// The statement names an authentication plugin with IDENTIFIED WITH.
    pub explicit_plugin: bool,
    /// The REPLACE clause, which must match the current password.
    pub current_password: Option<String>,
    pub old_password: Option<OldPassword>,
    pub locked: Option<bool>,
    pub expired: Option<bool>,
    pub requires_tls: Option<bool>,
    /// The specified resource limits and password options.
    pub policy_options: Vec<AccountPolicyOption>,
    pub attribute: Option<String>,
    /// The account's default roles, which only CREATE USER sets.
    pub default_roles: Vec<AccountName>,
}

/// RETAIN CURRENT PASSWORD or DISCARD OLD PASSWORD.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldPassword {
    Retain,
    Discard,
}

/// A resource limit or password option of CREATE USER or ALTER USER.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountPolicyOption {
    Questions(u32),
    Updates(u32),
    Connections(u32),
    UserConnections(u32),
    PasswordDays(Option<u32>),
    FailedLogins(u32),
    LockDays(Option<u32>),
}

/// A subset of an account's granted roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoleSelection {
    /// All granted roles except these.
    AllExcept(Vec<AccountName>),
    /// The account's default roles.
    Default,
    Listed(Vec<AccountName>),
}

/// An account management statement.
#[derive(Clone, Debug)]
pub enum AccountChange {
    Create {
        accounts: Vec<AccountSpec>,
        if_not_exists: bool,
        role: bool,
    },
    Alter {
        accounts: Vec<AccountSpec>,
        if_exists: bool,
        /// The statement is SET PASSWORD.
        sets_password: bool,
    },
    Drop {
        accounts: Vec<AccountName>,
        if_exists: bool,
        role: bool,
    },
    Rename(Vec<(AccountName, AccountName)>),
    Grant {
        grants: Vec<Grant>,
        to: Vec<AccountName>,
    },
    Revoke {
        grants: Vec<Grant>,
        from: Vec<AccountName>,
        if_exists: bool,
    },
    /// Revokes all privileges, but not roles.
    RevokeAll(Vec<AccountName>),
    GrantRoles {
        roles: Vec<AccountName>,
        to: Vec<AccountName>,
        admin: bool,
    },
    RevokeRoles {
        roles: Vec<AccountName>,
        from: Vec<AccountName>,
    },
    DefaultRoles {
        roles: RoleSelection,
        to: Vec<AccountName>,
    },
}

impl AccountChange {
    /// Calls `each` for every account name in the statement.
    pub fn for_each_account(&mut self, each: &mut dyn FnMut(&mut AccountName)) {
        match self {
            Self::Create { accounts, .. } | Self::Alter { accounts, .. } => {
                accounts.iter_mut().for_each(|spec| each(&mut spec.name));
            }
            Self::Drop { accounts, .. }
            | Self::RevokeAll(accounts)
            | Self::Grant { to: accounts, .. }
            | Self::Revoke { from: accounts, .. }
            | Self::DefaultRoles { to: accounts, .. } => accounts.iter_mut().for_each(each),
            Self::Rename(pairs) => pairs.iter_mut().for_each(|(from, to)| {
                each(from);
                each(to);
            }),
            Self::GrantRoles { roles, to: others, .. } | Self::RevokeRoles { roles, from: others } => {
                roles.iter_mut().chain(others).for_each(each);
            }
        }
    }
}
