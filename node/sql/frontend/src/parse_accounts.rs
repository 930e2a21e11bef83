//! CREATE USER, GRANT and their like.

use node_sql_catalog::accounts::{Credential, IAM, Privileges, Who};
use node_sql_catalog::plan::{AccountChange, AccountSpec, Ddl, RoleChoice, Rule};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::json::Json;

use super::ast::{Name, Statement};
use super::lexer::Tok;
use super::parser::Parser;

/// Rules about earlier passwords that say that there are none.
const REUSE: &[&str] = &[
    "PASSWORD HISTORY DEFAULT",
    "PASSWORD REUSE INTERVAL DEFAULT",
    "PASSWORD REQUIRE CURRENT DEFAULT",
    "PASSWORD REQUIRE CURRENT OPTIONAL",
];

fn statement(change: AccountChange) -> Statement {
    Ddl::Accounts(change).into()
}

impl Parser<'_> {
    /// `'user'@'host'`, `user`, `CURRENT_USER()` (an empty name).
    pub(crate) fn account_name(&mut self) -> SqlResult<Who> {
        if self.skip_any(&["CURRENT_USER", "USER"]).is_some() {
            if self.skip_op("(") {
                self.expect_op(")")?;
            }
            return Ok(Who::default());
        }
        let user = self.identifier_or_string()?;
        let host = if let Tok::UserVar(host) = self.peek() {
            self.advance();
            host.to_lowercase()
        } else if self.skip_op("@") {
            self.identifier_or_string()?.to_lowercase()
        } else {
            "%".to_owned()
        };
        // Without any name it is nobody's; the own account has none here.
        let host = if user.is_empty() && host.is_empty() { "%".to_owned() } else { host };
        for (text, what, most) in [(&user, "user", 32), (&host, "host", 255)] {
            if text.chars().count() > most {
                return Err(SqlError::wrong_string_length(text, what, most));
            }
        }
        Ok(Who { user, host })
    }

    /// What follows CREATE USER, CREATE ROLE.
    pub(crate) fn create_accounts(&mut self, role: bool) -> SqlResult<Statement> {
        let if_not_exists = self.skip_word("IF NOT EXISTS");
        let new_role = |p: &mut Self| {
            // Tools know a role by both.
            let (locked, expired) = (Some(true), Some(true));
            Ok(AccountSpec { who: p.account_name()?, locked, expired, ..AccountSpec::default() })
        };
        let accounts = if role { self.list(new_role)? } else { self.account_specs()? };
        Ok(statement(AccountChange::Create { accounts, if_not_exists, role }))
    }

    /// What follows ALTER USER.
    pub(crate) fn alter_accounts(&mut self) -> SqlResult<Statement> {
        let if_exists = self.skip_word("IF EXISTS");
        let before = self.position();
        let who = self.account_name()?;
        if self.skip_word("DEFAULT ROLE") {
            let roles = self.role_choice()?;
            return Ok(statement(AccountChange::DefaultRoles { roles, to: vec![who] }));
        }
        self.rewind(before);
        let accounts = self.account_specs()?;
        Ok(statement(AccountChange::Alter { accounts, if_exists, sets_password: false }))
    }

    /// What follows DROP USER, DROP ROLE.
    pub(crate) fn drop_accounts(&mut self, role: bool) -> SqlResult<Statement> {
        let if_exists = self.skip_word("IF EXISTS");
        let accounts = self.list(Self::account_name)?;
        Ok(statement(AccountChange::Drop { accounts, if_exists, role }))
    }

    /// What follows RENAME USER.
    pub(crate) fn rename_accounts(&mut self) -> SqlResult<Statement> {
        let pairs = self.list(|p| Ok((p.account_name()?, p.following("TO", Self::account_name)?)))?;
        Ok(statement(AccountChange::Rename(pairs)))
    }

    /// Accounts with their passwords, then what holds for all of them.
    fn account_specs(&mut self) -> SqlResult<Vec<AccountSpec>> {
        let mut accounts = self.list(|p| {
            let mut spec = AccountSpec { who: p.account_name()?, ..AccountSpec::default() };
            if p.skip_word("IDENTIFIED") {
                spec.names_plugin = p.is_word("WITH");
                spec.credential = Some(p.credential()?);
                spec.replaces = p.after("REPLACE", Self::string)?;
            }
            Ok(spec)
        })?;
        let default_roles = self.list_after("DEFAULT ROLE", Self::account_name)?;
        let mut all = AccountSpec { default_roles, ..AccountSpec::default() };
        while !self.at_end() {
            self.account_option(&mut all)?;
        }
        for account in &mut accounts {
            let AccountSpec { who, credential, names_plugin, replaces, .. } = std::mem::take(account);
            *account = AccountSpec { who, credential, names_plugin, replaces, ..all.clone() };
        }
        Ok(accounts)
    }

    /// What follows IDENTIFIED.
    fn credential(&mut self) -> SqlResult<Credential> {
        let mut plugin = None;
        if self.skip_word("WITH") {
            let written = self.identifier_or_string()?;
            if written.eq_ignore_ascii_case(IAM) {
                self.following("AS", Self::string)?;
                return Ok(Credential::of_iam());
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
            Credential::with_salt(&self.string()?)
        } else if plugin.is_some() && self.skip_word("AS") {
            let text = match self.peek() {
                Tok::Bytes(bytes) => {
                    self.advance();
                    String::from_utf8_lossy(bytes).into_owned()
                }
                _ => self.string()?,
            };
            Credential::from_text(&text)
                .filter(|it| text.is_empty() || native == (it.plugin() == "mysql_native_password"))
                .ok_or_else(SqlError::password_format)?
        } else {
            self.refuse_if(plugin.is_none())?;
            Credential::default()
        };
        Ok(if native { Credential { sha2: None, salted: None, ..credential } } else { credential })
    }

    fn account_option(&mut self, of: &mut AccountSpec) -> SqlResult<()> {
        if self.skip_word("REQUIRE") {
            let wanted = self.expect_any(&["NONE", "SSL", "X509", "CIPHER", "ISSUER", "SUBJECT"])?;
            if !matches!(wanted, "NONE" | "SSL") {
                return Err(SqlError::unsupported("certificates of clients"));
            }
            of.requires_tls = Some(wanted == "SSL");
        } else if self.skip_word("ACCOUNT") {
            of.locked = Some(self.expect_one_of(&[("LOCK", true), ("UNLOCK", false)])?);
        } else if self.skip_word("PASSWORD EXPIRE") {
            let mut days = self.one_of(&[("DEFAULT", None), ("NEVER", Some(0))]);
            if days.is_none() && self.skip_word("INTERVAL") {
                days = Some(Some(self.rule_number()?));
                self.expect_word("DAY")?;
            }
            of.expired = Some(days.is_none());
            of.rules.extend(days.map(Rule::PasswordDays));
        } else if let Some(kind) = self.skip_any(&["COMMENT", "ATTRIBUTE"]) {
            let text = self.string()?;
            let attribute = match kind {
                "COMMENT" => serde_json::json!({ "comment": text }).to_string(),
                _ => text,
            };
            of.attribute = Some(Json::parse(&attribute).map_or(attribute, |json| json.to_string()));
        } else if self.skip_any(REUSE).is_some() {
            // The default is none.
        } else if self.skip_word("WITH") {
            self.limits(of)?;
        } else if self.skip_word("FAILED_LOGIN_ATTEMPTS") {
            of.rules.push(Rule::FailedLogins(self.rule_number()?));
        } else if self.skip_word("PASSWORD_LOCK_TIME") {
            let days = if self.skip_word("UNBOUNDED") { None } else { Some(self.rule_number()?) };
            of.rules.push(Rule::LockDays(days));
        } else if self.is_word("PASSWORD") {
            return Err(SqlError::unsupported("rules about earlier passwords"));
        } else {
            return Err(self.unexpected());
        }
        Ok(())
    }

    fn rule_number(&mut self) -> SqlResult<u32> {
        Ok(u32::try_from(self.unsigned()?).unwrap_or(u32::MAX))
    }

    /// What follows WITH: at least one limit.
    fn limits(&mut self, of: &mut AccountSpec) -> SqlResult<()> {
        type Limit = fn(u32) -> Rule;
        const LIMITS: [(&str, Limit); 4] = [
            ("MAX_QUERIES_PER_HOUR", Rule::Questions),
            ("MAX_UPDATES_PER_HOUR", Rule::Updates),
            ("MAX_CONNECTIONS_PER_HOUR", Rule::Connections),
            ("MAX_USER_CONNECTIONS", Rule::UserConnections),
        ];
        let before = of.rules.len();
        while let Some(rule) = self.one_of(&LIMITS) {
            of.rules.push(rule(self.rule_number()?));
        }
        self.refuse_if(of.rules.len() == before)
    }

    /// What follows SET PASSWORD.
    pub(crate) fn set_password(&mut self) -> SqlResult<Statement> {
        let who = self.after("FOR", Self::account_name)?.unwrap_or_default();
        self.expect_op("=")?;
        self.refuse_if(self.is_word("PASSWORD"))?;
        let credential = Some(Credential::with_salt(&self.string()?));
        let replaces = self.after("REPLACE", Self::string)?;
        let accounts = vec![AccountSpec { who, credential, replaces, ..AccountSpec::default() }];
        Ok(statement(AccountChange::Alter { accounts, if_exists: false, sets_password: true }))
    }

    /// `ALL [EXCEPT …]`, `NONE`, `DEFAULT`, or names.
    pub(crate) fn role_choice(&mut self) -> SqlResult<RoleChoice> {
        Ok(match self.skip_any(&["ALL", "NONE", "DEFAULT"]) {
            Some("ALL") => RoleChoice::All(self.list_after("EXCEPT", Self::account_name)?),
            Some("NONE") => RoleChoice::These(Vec::new()),
            Some(_) => RoleChoice::Default,
            None => RoleChoice::These(self.list(Self::account_name)?),
        })
    }

    /// What follows SET DEFAULT ROLE.
    pub(crate) fn set_default_role(&mut self) -> SqlResult<Statement> {
        let roles = self.role_choice()?;
        let to = self.following("TO", |p| p.list(Self::account_name))?;
        Ok(statement(AccountChange::DefaultRoles { roles, to }))
    }

    /// What follows GRANT and REVOKE.
    pub(crate) fn grant(&mut self, revoke: bool) -> SqlResult<Statement> {
        let preposition = if revoke { "FROM" } else { "TO" };
        if revoke {
            self.skip_word("IF EXISTS");
            let before = self.position();
            let all = self.skip_word("ALL");
            self.skip_word("PRIVILEGES");
            if all && self.skip_op(",") {
                self.expect_word("GRANT OPTION FROM")?;
                return Ok(statement(AccountChange::RevokeAll(self.list(Self::account_name)?)));
            }
            self.rewind(before);
        }
        let before = self.position();
        let privileges = self.list(Self::privilege);
        if !self.skip_word("ON") {
            let unknown = privileges.err();
            self.rewind(before);
            let roles = self.list(Self::account_name)?;
            if !self.skip_word(preposition) {
                return Err(unknown.unwrap_or_else(|| self.unexpected()));
            }
            let to = self.list(Self::account_name)?;
            if revoke {
                return Ok(statement(AccountChange::RevokeRoles { roles, from: to }));
            }
            let admin = self.skip_word("WITH ADMIN OPTION");
            return Ok(statement(AccountChange::GrantRoles { roles, to, admin }));
        }
        let privileges = privileges?;
        let routine =
            self.one_of(&[("TABLE", None), ("FUNCTION", Some(true)), ("PROCEDURE", Some(false))]).flatten();
        let on = self.grant_level()?;
        let accounts = self.following(preposition, |p| p.list(Self::account_name))?;
        let option = !revoke && self.skip_word("WITH GRANT OPTION");
        Ok(Statement::Grant { privileges, routine, on, accounts, option, revoke })
    }

    /// `SELECT`, `CREATE TEMPORARY TABLES`, `UPDATE (a, b)`, `ALL PRIVILEGES`; with the names of its columns.
    fn privilege(&mut self) -> SqlResult<(Option<Privileges>, Vec<String>)> {
        if self.skip_word("ALL") {
            self.skip_word("PRIVILEGES");
            return Ok((None, Vec::new()));
        }
        let start = self.start();
        let mut words = Vec::new();
        while let Tok::Word(word) = self.peek()
            && !self.is_any(&["ON", "TO", "FROM"])
        {
            words.push(word.to_ascii_uppercase());
            self.advance();
        }
        let name = words.join(" ");
        let found = if name == "USAGE" { Some(Privileges::NONE) } else { Privileges::by_name(&name) };
        let Some(found) = found else { return Err(super::lexer::syntax_error(self.text, start)) };
        Ok((Some(found), self.optional_list(Self::identifier)?))
    }

    /// `*.*`, `db.*`, `*`, `db.table`, `table`. A name is empty where a `*` stands, a database `None` if it is not named.
    fn grant_level(&mut self) -> SqlResult<Name> {
        let part = |p: &mut Self| if p.skip_op("*") { Ok(String::new()) } else { p.identifier_after_point() };
        let first = part(self)?;
        if self.skip_op(".") {
            return Ok(Name { database: Some(first), name: part(self)? });
        }
        Ok(Name { database: None, name: first })
    }
}
