//! Parsing of account management statements, such as CREATE USER and GRANT.

use node_error_codes::ER_SYNTAX_ERROR;
use node_sql_types::accounts::{AccountName, Privileges};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::Json;
use node_sql_types::name_case::fold_name;

use super::Parser;
use crate::ast::{
    AccountChange, AccountPolicyOption, AccountSpec, DdlCommand, OldPassword, QualifiedName, RoleSelection,
    Statement,
};
use crate::credentials::{Credential, IAM_PLUGIN};
use crate::lexer::TokenKind;

/// Password reuse and verification options that impose no restriction, and are therefore accepted.
const DEFAULT_PASSWORD_POLICIES: &[&str] = &[
    "PASSWORD HISTORY DEFAULT",
    "PASSWORD REUSE INTERVAL DEFAULT",
    "PASSWORD REQUIRE CURRENT DEFAULT",
    "PASSWORD REQUIRE CURRENT OPTIONAL",
];

fn account_statement(change: AccountChange) -> Statement {
    DdlCommand::Accounts(change).into()
}

impl Parser<'_> {
    /// Parses `'user'@'host'`, `user` or `CURRENT_USER()`. The current user is returned as an empty name.
    pub(crate) fn parse_account_name(&mut self) -> SqlResult<AccountName> {
        self.facts.names_current_user |= self.is_word("CURRENT_USER");
        if self.skip_any_keyword(&["CURRENT_USER", "USER"]).is_some() {
            if self.skip_op("(") {
                self.expect_op(")")?;
            }
            return Ok(AccountName::default());
        }
        let user = self.parse_identifier_or_string()?;
        let host = if let TokenKind::UserVar(host) = self.peek() {
            self.advance();
            host.to_lowercase()
        } else if self.skip_op("@") {
            self.parse_identifier_or_string()?.to_lowercase()
        } else {
            "%".to_owned()
        };
        // An empty user and host is reserved for the current user, so `''@''` becomes `''@'%'`.
        let host = if user.is_empty() && host.is_empty() { "%".to_owned() } else { host };
        for (text, part_name, max_length) in [(&user, "user", 32), (&host, "host", 255)] {
            if text.chars().count() > max_length {
                return Err(SqlError::wrong_string_length(text, part_name, max_length));
            }
        }
        Ok(AccountName { user, host })
    }

    /// Parses the rest of CREATE USER or CREATE ROLE.
    pub(crate) fn parse_create_accounts(&mut self, role: bool) -> SqlResult<Statement> {
        let if_not_exists = self.skip_word("IF NOT EXISTS");
        let new_role = |p: &mut Self| {
            // Tools recognize a role as an account that is both locked and expired.
            let (locked, expired) = (Some(true), Some(true));
            Ok(AccountSpec { name: p.parse_account_name()?, locked, expired, ..AccountSpec::default() })
        };
        let accounts = if role { self.parse_list(new_role)? } else { self.parse_account_specs(false)? };
        Ok(account_statement(AccountChange::Create { accounts, if_not_exists, role }))
    }

    /// Parses the rest of ALTER USER.
    pub(crate) fn parse_alter_accounts(&mut self) -> SqlResult<Statement> {
        let if_exists = self.skip_word("IF EXISTS");
        let before = self.position();
        let name = self.parse_account_name()?;
        if self.skip_word("DEFAULT ROLE") {
            let roles = self.parse_role_selection()?;
            return Ok(account_statement(AccountChange::DefaultRoles { roles, to: vec![name] }));
        }
        self.rewind(before);
        let accounts = self.parse_account_specs(true)?;
        Ok(account_statement(AccountChange::Alter { accounts, if_exists, sets_password: false }))
    }

    /// Parses the rest of DROP USER or DROP ROLE.
    pub(crate) fn parse_drop_accounts(&mut self, role: bool) -> SqlResult<Statement> {
        let if_exists = self.skip_word("IF EXISTS");
        let accounts = self.parse_list(Self::parse_account_name)?;
        Ok(account_statement(AccountChange::Drop { accounts, if_exists, role }))
    }

    /// Parses the rest of RENAME USER.
    pub(crate) fn parse_rename_accounts(&mut self) -> SqlResult<Statement> {
        let pairs = self.parse_list(|p| {
            Ok((p.parse_account_name()?, p.parse_after_keyword("TO", Self::parse_account_name)?))
        })?;
        Ok(account_statement(AccountChange::Rename(pairs)))
    }

    /// Parses a list of accounts with their passwords, followed by options that apply to all of them.
    fn parse_account_specs(&mut self, is_alter: bool) -> SqlResult<Vec<AccountSpec>> {
        let mut accounts = self.parse_list(|p| {
            let mut spec = AccountSpec { name: p.parse_account_name()?, ..AccountSpec::default() };
            if p.skip_word("IDENTIFIED") {
                spec.explicit_plugin = p.is_word("WITH");
                spec.credential = Some(p.parse_credential()?);
                spec.current_password = p.parse_if_keyword("REPLACE", Self::parse_string)?;
                spec.old_password = is_alter.then(|| p.parse_retained_password()).flatten();
            } else if is_alter && p.skip_word("DISCARD OLD PASSWORD") {
                spec.old_password = Some(OldPassword::Discard);
            }
            Ok(spec)
        })?;
        let default_roles = self.parse_list_if_keyword("DEFAULT ROLE", Self::parse_account_name)?;
        let mut all = AccountSpec { default_roles, ..AccountSpec::default() };
        while !self.at_end() {
            self.parse_account_option(&mut all)?;
        }
        for account in &mut accounts {
            let AccountSpec { name, credential, explicit_plugin, current_password, old_password, .. } =
                std::mem::take(account);
            *account = AccountSpec {
                name,
                credential,
                explicit_plugin,
                current_password,
                old_password,
                ..all.clone()
            };
        }
        Ok(accounts)
    }

    fn parse_retained_password(&mut self) -> Option<OldPassword> {
        self.skip_word("RETAIN CURRENT PASSWORD").then_some(OldPassword::Retain)
    }

    /// Parses the authentication clause after IDENTIFIED.
    fn parse_credential(&mut self) -> SqlResult<Credential> {
        let mut plugin = None;
        if self.skip_word("WITH") {
            let written = self.parse_identifier_or_string()?;
            if written.eq_ignore_ascii_case(IAM_PLUGIN) {
                self.parse_after_keyword("AS", Self::parse_string)?;
                return Ok(Credential::for_iam());
            }
            let name = written.to_ascii_lowercase();
            if !["mysql_native_password", "caching_sha2_password"].contains(&name.as_str()) {
                return Err(SqlError::plugin_is_not_loaded(&written));
            }
            plugin = Some(name);
        }
        if self.is_word("BY") && self.is_word_at(1, "RANDOM") {
            return Err(SqlError::unsupported("IDENTIFIED BY RANDOM PASSWORD"));
        }
        let native = plugin.as_deref() == Some("mysql_native_password");
        let credential = if self.skip_word("BY") {
            Credential::with_salt(&self.parse_string()?)
        } else if plugin.is_some() && self.skip_word("AS") {
            let text = match self.peek() {
                TokenKind::Bytes(bytes) => {
                    self.advance();
                    String::from_utf8_lossy(bytes).into_owned()
                }
                _ => self.parse_string()?,
            };
            Credential::from_auth_string(&text)
                .filter(|it| text.is_empty() || native == (it.plugin() == "mysql_native_password"))
                .ok_or_else(SqlError::password_format)?
        } else {
            self.reject_if(plugin.is_none())?;
            Credential::default()
        };
        Ok(credential.for_plugin(plugin.as_deref().unwrap_or_default()))
    }

    fn parse_account_option(&mut self, spec: &mut AccountSpec) -> SqlResult<()> {
        if self.skip_word("REQUIRE") {
            let requirement =
                self.expect_any_keyword(&["NONE", "SSL", "X509", "CIPHER", "ISSUER", "SUBJECT"])?;
            if !matches!(requirement, "NONE" | "SSL") {
                return Err(SqlError::unsupported(
                    "client certificates (REQUIRE X509, CIPHER, ISSUER or SUBJECT)",
                ));
            }
            spec.requires_tls = Some(requirement == "SSL");
        } else if self.skip_word("ACCOUNT") {
            spec.locked = Some(self.expect_one_of(&[("LOCK", true), ("UNLOCK", false)])?);
        } else if self.skip_word("PASSWORD EXPIRE") {
            let mut days = self.skip_one_of(&[("DEFAULT", None), ("NEVER", Some(0))]);
            if days.is_none() && self.skip_word("INTERVAL") {
                days = Some(Some(self.parse_account_limit()?));
                self.expect_word("DAY")?;
            }
            spec.expired = Some(days.is_none());
            spec.policy_options.extend(days.map(AccountPolicyOption::PasswordDays));
        } else if let Some(kind) = self.skip_any_keyword(&["COMMENT", "ATTRIBUTE"]) {
            let text = self.parse_string()?;
            let attribute = match kind {
                "COMMENT" => serde_json::json!({ "comment": text }).to_string(),
                _ => text,
            };
            spec.attribute = Some(Json::parse(&attribute).map_or(attribute, |json| json.to_string()));
        } else if self.skip_any_keyword(DEFAULT_PASSWORD_POLICIES).is_some() {
            // These account options only select the default behaviour, which imposes no restriction.
        } else if self.skip_word("WITH") {
            self.parse_resource_limits(spec)?;
        } else if self.skip_word("FAILED_LOGIN_ATTEMPTS") {
            spec.policy_options.push(AccountPolicyOption::FailedLogins(self.parse_account_limit()?));
        } else if self.skip_word("PASSWORD_LOCK_TIME") {
            let days = if self.skip_word("UNBOUNDED") { None } else { Some(self.parse_account_limit()?) };
            spec.policy_options.push(AccountPolicyOption::LockDays(days));
        } else if self.is_word("PASSWORD") {
            return Err(SqlError::unsupported(
                "PASSWORD HISTORY, PASSWORD REUSE INTERVAL and PASSWORD REQUIRE CURRENT",
            ));
        } else {
            return Err(self.unexpected());
        }
        Ok(())
    }

    fn parse_account_limit(&mut self) -> SqlResult<u32> {
        Ok(u32::try_from(self.parse_unsigned()?).unwrap_or(u32::MAX))
    }

    /// Parses one or more resource limits after WITH.
    fn parse_resource_limits(&mut self, spec: &mut AccountSpec) -> SqlResult<()> {
        type PolicyOptionConstructor = fn(u32) -> AccountPolicyOption;
        const LIMITS: [(&str, PolicyOptionConstructor); 4] = [
            ("MAX_QUERIES_PER_HOUR", AccountPolicyOption::Questions),
            ("MAX_UPDATES_PER_HOUR", AccountPolicyOption::Updates),
            ("MAX_CONNECTIONS_PER_HOUR", AccountPolicyOption::Connections),
            ("MAX_USER_CONNECTIONS", AccountPolicyOption::UserConnections),
        ];
        let before = spec.policy_options.len();
        while let Some(rule) = self.skip_one_of(&LIMITS) {
            spec.policy_options.push(rule(self.parse_account_limit()?));
        }
        self.reject_if(spec.policy_options.len() == before)
    }

    /// Parses the rest of SET PASSWORD.
    pub(crate) fn parse_set_password(&mut self) -> SqlResult<Statement> {
        let name = self.parse_if_keyword("FOR", Self::parse_account_name)?.unwrap_or_default();
        self.expect_op("=")?;
        self.reject_if(self.is_word("PASSWORD"))?;
        let credential = Some(Credential::with_salt(&self.parse_string()?));
        let current_password = self.parse_if_keyword("REPLACE", Self::parse_string)?;
        let old_password = self.parse_retained_password();
        let accounts =
            vec![AccountSpec { name, credential, current_password, old_password, ..AccountSpec::default() }];
        Ok(account_statement(AccountChange::Alter { accounts, if_exists: false, sets_password: true }))
    }

    /// Parses `ALL [EXCEPT …]`, `NONE`, `DEFAULT` or a list of roles.
    pub(crate) fn parse_role_selection(&mut self) -> SqlResult<RoleSelection> {
        Ok(match self.skip_any_keyword(&["ALL", "NONE", "DEFAULT"]) {
            Some("ALL") => {
                RoleSelection::AllExcept(self.parse_list_if_keyword("EXCEPT", Self::parse_account_name)?)
            }
            Some("NONE") => RoleSelection::Listed(Vec::new()),
            Some(_) => RoleSelection::Default,
            None => RoleSelection::Listed(self.parse_list(Self::parse_account_name)?),
        })
    }

    /// Parses the rest of SET DEFAULT ROLE.
    pub(crate) fn parse_set_default_role(&mut self) -> SqlResult<Statement> {
        let roles = self.parse_role_selection()?;
        let to = self.parse_after_keyword("TO", |p| p.parse_list(Self::parse_account_name))?;
        Ok(account_statement(AccountChange::DefaultRoles { roles, to }))
    }

    /// Parses the rest of GRANT or REVOKE.
    pub(crate) fn parse_grant(&mut self, revoke: bool) -> SqlResult<Statement> {
        let preposition = if revoke { "FROM" } else { "TO" };
        let if_exists = revoke && self.skip_word("IF EXISTS");
        if revoke {
            let before = self.position();
            let all = self.skip_word("ALL");
            self.skip_word("PRIVILEGES");
            if all && self.skip_op(",") {
                self.expect_word("GRANT OPTION FROM")?;
                return Ok(account_statement(AccountChange::RevokeAll(
                    self.parse_list(Self::parse_account_name)?,
                )));
            }
            self.rewind(before);
        }
        let before = self.position();
        let privileges = self.parse_list(Self::parse_privilege);
        if !self.skip_word("ON") {
            let unknown = privileges.err();
            self.rewind(before);
            let roles = self.parse_list(Self::parse_account_name)?;
            if !self.skip_word(preposition) {
                return Err(unknown.unwrap_or_else(|| self.unexpected()));
            }
            let to = self.parse_list(Self::parse_account_name)?;
            if revoke {
                return Ok(account_statement(AccountChange::RevokeRoles { roles, from: to }));
            }
            let admin = self.skip_word("WITH ADMIN OPTION");
            return Ok(account_statement(AccountChange::GrantRoles { roles, to, admin }));
        }
        let privileges = privileges?;
        let routine = self
            .skip_one_of(&[("TABLE", None), ("FUNCTION", Some(true)), ("PROCEDURE", Some(false))])
            .flatten();
        let on = self.parse_grant_level()?;
        let accounts = self.parse_after_keyword(preposition, |p| p.parse_list(Self::parse_account_name))?;
        let option = !revoke && self.skip_word("WITH GRANT OPTION");
        Ok(Statement::Grant { privileges, routine, on, accounts, grant_option: option, revoke, if_exists })
    }

    /// Parses a privilege and its column list, such as `SELECT`, `UPDATE (a, b)` or `ALL PRIVILEGES`.
    fn parse_privilege(&mut self) -> SqlResult<(Option<Privileges>, Vec<String>)> {
        if self.skip_word("ALL") {
            self.skip_word("PRIVILEGES");
            return Ok((None, Vec::new()));
        }
        let start = self.start();
        let mut words = Vec::new();
        while let TokenKind::Word(word) = self.peek()
            && !self.is_any_keyword(&["ON", "TO", "FROM"])
        {
            words.push(word.to_ascii_uppercase());
            self.advance();
        }
        let name = words.join(" ");
        let found = if name == "USAGE" { Some(Privileges::NONE) } else { Privileges::by_name(&name) };
        let Some(found) = found else { return Err(crate::lexer::syntax_error(self.text, start)) };
        if found.in_version(self.mode.version()) != found {
            let error = crate::lexer::syntax_error(self.text, start);
            return Err(if self.is_8_4() { SqlError::new(ER_SYNTAX_ERROR, error.message) } else { error });
        }
        Ok((Some(found), self.parse_optional_paren_list(Self::parse_identifier)?))
    }

    /// Parses `*.*`, `db.*`, `*`, `db.table` or `table`. A `*` becomes an empty name, and an omitted database
    /// `None`.
    fn parse_grant_level(&mut self) -> SqlResult<QualifiedName> {
        let part = |p: &mut Self| if p.skip_op("*") { Ok(String::new()) } else { p.parse_any_identifier() };
        let first = fold_name(part(self)?);
        if self.skip_op(".") {
            return Ok(QualifiedName { database: Some(first), name: fold_name(part(self)?) });
        }
        Ok(QualifiedName { database: None, name: first })
    }
}
