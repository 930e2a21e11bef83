//! The variables that choose the authentication plugin of new accounts.

use node_sql_parser::credentials::{CACHING_SHA2_PLUGIN, NATIVE_PLUGIN};

use super::GlobalVariables;

/// A value of `authentication_policy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct AuthenticationPolicy {
    /// The plugin that the first factor names, either as `plugin` or as `*:plugin`.
    plugin: Option<&'static str>,
    /// Whether accounts must use that plugin.
    is_mandatory: bool,
    /// Whether accounts must have a second or a third factor.
    pub(super) requires_more_factors: bool,
}

impl AuthenticationPolicy {
    const FACTORS_MAX: usize = 3;

    /// Parses a comma-separated list of factors. Returns `None` if the list is invalid.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let factors: Vec<&str> = text.split(',').map(str::trim).collect();
        let (first, others) = factors.split_first().filter(|_| factors.len() <= Self::FACTORS_MAX)?;
        let plugin = match *first {
            "*" => None,
            named => Some(password_plugin(named.strip_prefix("*:").unwrap_or(named))?),
        };
        let requires_more_factors = others.iter().any(|factor| !factor.is_empty());
        Some(Self { plugin, is_mandatory: !first.starts_with('*'), requires_more_factors })
    }
}

fn password_plugin(name: &str) -> Option<&'static str> {
    [NATIVE_PLUGIN, CACHING_SHA2_PLUGIN].into_iter().find(|plugin| plugin.eq_ignore_ascii_case(name))
}

impl GlobalVariables {
    fn authentication_policy(&self) -> AuthenticationPolicy {
        AuthenticationPolicy::parse(&self.value("authentication_policy").text()).unwrap_or_default()
    }

    /// Returns the plugin of a new account whose definition names none.
    pub fn default_authentication_plugin(&self) -> &'static str {
        let configured = || password_plugin(&self.value("default_authentication_plugin").text());
        self.authentication_policy().plugin.or_else(configured).unwrap_or(CACHING_SHA2_PLUGIN)
    }

    /// Returns the plugin that `authentication_policy` requires of all accounts, if there is one.
    pub fn required_authentication_plugin(&self) -> Option<&'static str> {
        let policy = self.authentication_policy();
        policy.plugin.filter(|_| policy.is_mandatory)
    }
}
