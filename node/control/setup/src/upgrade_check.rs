//! Reads and formats the prechecks for an upgrade to version 8.4.

use std::fmt;

use mysql::Conn;
use serde::Serialize;

use super::sql::{SqlError, query};

const FINDINGS_SQL: &str =
    "SELECT LEVEL, CHECK_ID, OBJECT_NAME, DESCRIPTION FROM information_schema.BOREALIS_UPGRADE_PRECHECKS";

#[derive(Debug, Serialize)]
struct Finding {
    level: String,
    check: String,
    object: String,
    description: String,
}

#[derive(Debug, Serialize)]
pub struct UpgradeReport {
    /// Whether no finding is an error.
    pub passed: bool,
    findings: Vec<Finding>,
}

impl UpgradeReport {
    pub fn read(connection: &mut Conn) -> Result<Self, SqlError> {
        let finding =
            |[level, check, object, description]: [String; 4]| Finding { level, check, object, description };
        let findings: Vec<Finding> = query(connection, FINDINGS_SQL)?.into_iter().map(finding).collect();
        Ok(Self { passed: findings.iter().all(|finding| finding.level != "Error"), findings })
    }
}

impl fmt::Display for UpgradeReport {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Finding { level, check, object, description } in &self.findings {
            writeln!(out, "{level}: {object} ({check})\n  {description}")?;
        }
        let count = |level| self.findings.iter().filter(|finding| finding.level == level).count();
        write!(
            out,
            "Errors: {}. Warnings: {}. Notices: {}.",
            count("Error"),
            count("Warning"),
            count("Notice")
        )
    }
}
