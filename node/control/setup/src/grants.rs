//! Parses the output of `SHOW GRANTS`, and computes the statements that make it match a spec.

use std::collections::{BTreeMap, BTreeSet};

use crds::setup::GrantSpec;

use super::sql::quote_name;

pub const ALL: &str = "ALL PRIVILEGES";
const GRANT_OPTION: &str = "GRANT OPTION";

/// The privileges and roles of an account.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Grants {
    /// The privileges by object, both spelled as in `SHOW GRANTS`.
    pub privileges: BTreeMap<String, BTreeSet<String>>,
    roles: Vec<String>,
}

impl Grants {
    pub fn parse<'a>(lines: impl IntoIterator<Item = &'a str>) -> Grants {
        let mut grants = Grants::default();
        for line in lines.into_iter().filter_map(|line| line.strip_prefix("GRANT ")) {
            let granted = split_outside_quotes(line, " TO ")[0];
            let [names, object] = split_outside_quotes(granted, " ON ")[..] else {
                grants.roles.push(granted.to_owned());
                continue;
            };
            let names =
                split_outside_quotes(names, ",").into_iter().map(str::trim).filter(|name| *name != "USAGE");
            let option = line.ends_with(" WITH GRANT OPTION").then_some(GRANT_OPTION);
            grants
                .privileges
                .entry(object.to_owned())
                .or_default()
                .extend(names.chain(option).map(str::to_owned));
        }
        grants
    }

    pub fn from_spec(specs: &[GrantSpec]) -> Grants {
        let mut grants = Grants::default();
        for GrantSpec { privileges, database, table } in specs {
            let object = match table {
                Some(table) => format!("{}.{}", quote_name(database), quote_name(table)),
                None if database == "*" => "*.*".to_owned(),
                // In a grant on a database, an unescaped underscore matches any character.
                None => format!("{}.*", quote_name(&database.replace('_', "\\_"))),
            };
            let names = privileges.iter().filter(|name| *name != "USAGE");
            let names = names.map(|name| if name == "ALL" { ALL.to_owned() } else { name.clone() });
            grants.privileges.entry(object).or_default().extend(names);
        }
        grants
    }

    /// Returns the statements that turn these grants of `account` into `desired`. They leave the privileges
    /// that the account keeps in place, except when `ALL` is reduced to a list.
    pub fn changes_to(&self, desired: &Grants, account: &str) -> Vec<String> {
        let has = |grants: &Grants, object: &str, name: &str| {
            let names = grants.privileges.get(object);
            names.is_some_and(|names| names.contains(name) || (names.contains(ALL) && name != GRANT_OPTION))
        };
        let mut statements: Vec<String> =
            self.roles.iter().map(|roles| format!("REVOKE {roles} FROM {account}")).collect();
        for (object, names) in &self.privileges {
            let surplus = names.iter().filter(|name| !has(desired, object, name));
            statements.extend(surplus.map(|name| format!("REVOKE {name} ON {object} FROM {account}")));
        }
        for (object, names) in &desired.privileges {
            let (held, revoked_all) =
                (self.privileges.get(object), has(self, object, ALL) && !names.contains(ALL));
            let missing =
                names.iter().filter(|name| revoked_all || held.is_none_or(|held| !held.contains(*name)));
            statements.extend(missing.map(|name| format!("GRANT {name} ON {object} TO {account}")));
        }
        statements
    }
}

/// Splits `text` at each separator that is outside backticks and parentheses.
fn split_outside_quotes<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    let (mut parts, mut start, mut is_quoted, mut in_parentheses) = (Vec::new(), 0, false, false);
    for (at, char) in text.char_indices() {
        match char {
            '`' => is_quoted = !is_quoted,
            '(' | ')' if !is_quoted => in_parentheses = char == '(',
            _ if !is_quoted && !in_parentheses && at >= start && text[at..].starts_with(separator) => {
                parts.push(&text[start..at]);
                start = at + separator.len();
            }
            _ => {}
        }
    }
    parts.push(&text[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(current: &[&str], desired: &[(&[&str], &str, Option<&str>)]) -> Vec<String> {
        let spec = |(privileges, database, table): &(&[&str], &str, Option<&str>)| GrantSpec {
            privileges: privileges.iter().map(|name| (*name).to_owned()).collect(),
            database: (*database).to_owned(),
            table: table.map(str::to_owned),
        };
        let desired = Grants::from_spec(&desired.iter().map(spec).collect::<Vec<_>>());
        Grants::parse(current.iter().copied()).changes_to(&desired, "u")
    }

    #[test]
    fn matching_grants_need_no_statement() {
        let current = [
            "GRANT USAGE ON *.* TO `u`@`%`",
            "GRANT ALL PRIVILEGES ON `my\\_db`.* TO `u`@`%` WITH GRANT OPTION",
            "GRANT SELECT, SHOW VIEW ON `my_db`.`t` TO `u`@`%`",
        ];
        let desired: [(&[&str], _, _); 2] =
            [(&["ALL", "GRANT OPTION"], "my_db", None), (&["SHOW VIEW", "SELECT"], "my_db", Some("t"))];
        assert_eq!(changes(&current, &desired), [""; 0]);
    }

    #[test]
    fn only_the_difference_is_revoked_and_granted() {
        let current = [
            "GRANT SELECT, DELETE ON `a`.* TO `u`@`%`",
            "GRANT UPDATE (`x`, `y`) ON `a`.`b ON c TO d` TO `u`@`%`",
            "GRANT `r`@`%` TO `u`@`%`",
        ];
        let expected = [
            "REVOKE `r`@`%` FROM u",
            "REVOKE DELETE ON `a`.* FROM u",
            "REVOKE UPDATE (`x`, `y`) ON `a`.`b ON c TO d` FROM u",
            "GRANT INSERT ON `a`.* TO u",
        ];
        assert_eq!(changes(&current, &[(&["SELECT", "INSERT"], "a", None)]), expected);
    }

    #[test]
    fn all_is_revoked_before_a_shorter_list_is_granted() {
        let statements = changes(&["GRANT ALL PRIVILEGES ON `a`.* TO `u`@`%`"], &[(&["SELECT"], "a", None)]);
        assert_eq!(statements, ["REVOKE ALL PRIVILEGES ON `a`.* FROM u", "GRANT SELECT ON `a`.* TO u"]);
    }
}
