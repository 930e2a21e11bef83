//! Changes of accounts.

use crate::accounts::{Credential, Grant, Who};

/// What CREATE USER and ALTER USER say of an account; nothing of what is `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountSpec {
    pub who: Who,
    pub credential: Option<Credential>,
    /// IDENTIFIED WITH: the statement chooses the plugin.
    pub names_plugin: bool,
    /// REPLACE: what the password has to be until now.
    pub replaces: Option<String>,
    pub locked: Option<bool>,
    pub expired: Option<bool>,
    pub requires_tls: Option<bool>,
    /// What of its rules is said.
    pub rules: Vec<Rule>,
    pub attribute: Option<String>,
    /// Only CREATE USER has them.
    pub default_roles: Vec<Who>,
}

/// What CREATE USER and ALTER USER say of an account's rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    Questions(u32),
    Updates(u32),
    Connections(u32),
    UserConnections(u32),
    PasswordDays(Option<u32>),
    FailedLogins(u32),
    LockDays(Option<u32>),
}

/// Some of the roles that an account has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoleChoice {
    /// All but these.
    All(Vec<Who>),
    /// Those that a new session has.
    Default,
    These(Vec<Who>),
}

/// A change of accounts.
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
        /// SET PASSWORD.
        sets_password: bool,
    },
    Drop {
        accounts: Vec<Who>,
        if_exists: bool,
        role: bool,
    },
    Rename(Vec<(Who, Who)>),
    Grant {
        grants: Vec<Grant>,
        to: Vec<Who>,
    },
    Revoke {
        grants: Vec<Grant>,
        from: Vec<Who>,
    },
    /// Everything, roles excepted.
    RevokeAll(Vec<Who>),
    GrantRoles {
        roles: Vec<Who>,
        to: Vec<Who>,
        admin: bool,
    },
    RevokeRoles {
        roles: Vec<Who>,
        from: Vec<Who>,
    },
    DefaultRoles {
        roles: RoleChoice,
        to: Vec<Who>,
    },
}

impl AccountChange {
    /// Every account that it names.
    pub fn each_account(&mut self, each: &mut dyn FnMut(&mut Who)) {
        match self {
            Self::Create { accounts, .. } | Self::Alter { accounts, .. } => {
                accounts.iter_mut().for_each(|spec| each(&mut spec.who));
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
