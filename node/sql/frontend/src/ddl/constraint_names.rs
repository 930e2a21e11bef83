//! The names of CHECK constraints, and those of foreign keys, are unique in a database.

use node_sql_types::error::{SqlError, SqlResult};
use node_tables::definition::TableDef;

pub struct ConstraintNames<'t> {
    checks: Vec<&'t str>,
    foreign_keys: Vec<&'t str>,
}

fn contains(names: &[&str], name: &str) -> bool {
    names.iter().any(|other| other.eq_ignore_ascii_case(name))
}

impl<'t> ConstraintNames<'t> {
    pub fn of_table(table: &'t TableDef) -> Self {
        Self {
            checks: table.checks.iter().map(|check| check.name.as_str()).collect(),
            foreign_keys: table.foreign_keys.iter().map(|key| key.name.as_str()).collect(),
        }
    }

    pub fn without(mut self, removed: &ConstraintNames<'_>) -> Self {
        self.checks.retain(|name| !contains(&removed.checks, name));
        self.foreign_keys.retain(|name| !contains(&removed.foreign_keys, name));
        self
    }

    pub fn is_empty(&self) -> bool {
        self.checks.is_empty() && self.foreign_keys.is_empty()
    }

    /// Fails with 3822 or 1826 if the table has one of the names.
    pub fn check_unused_by(&self, table: &TableDef) -> SqlResult<()> {
        let used = ConstraintNames::of_table(table);
        if let Some(name) = self.checks.iter().find(|name| contains(&used.checks, name)) {
            return Err(SqlError::check_constraint_dup_name(name));
        }
        match self.foreign_keys.iter().find(|name| contains(&used.foreign_keys, name)) {
            Some(name) => Err(SqlError::fk_dup_name(name)),
            None => Ok(()),
        }
    }
}
