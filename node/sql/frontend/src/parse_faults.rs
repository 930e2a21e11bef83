//! `ALTER SYSTEM …`, as Aurora's documentation has it.

use std::time::Duration;

use node_sql_catalog::faults::{DiskFault, Fault, ReplicaFault};
use node_sql_types::error::{SqlError, SqlResult};

use super::lexer::Tok;
use super::parser::Parser;

/// Units of `FOR INTERVAL`, in seconds.
const UNITS: [(&str, u64); 8] = [
    ("SECOND", 1),
    ("MINUTE", 60),
    ("HOUR", 3_600),
    ("DAY", 86_400),
    ("WEEK", 7 * 86_400),
    ("MONTH", 30 * 86_400),
    ("QUARTER", 91 * 86_400),
    ("YEAR", 365 * 86_400),
];

impl Parser<'_> {
    /// What follows ALTER SYSTEM.
    pub(super) fn fault(&mut self) -> SqlResult<Fault> {
        if self.skip_word("CRASH") {
            // The server, what it writes to the volume with, and its cache are one process here.
            self.skip_any(&["INSTANCE", "DISPATCHER", "NODE"]);
            return Ok(Fault::Crash);
        }
        let share = self.following("SIMULATE", Self::percentage)?;
        self.expect_word("PERCENT")?;
        if self.skip_word("READ REPLICA FAILURE") {
            let named = self.skip_word("TO") && !self.skip_word("ALL");
            let replica = if named { Some(self.identifier_or_string()?) } else { None };
            return Ok(Fault::Replicas(ReplicaFault { share, replica, time: self.for_interval()? }));
        }
        self.expect_word("DISK")?;
        let mut delay = None;
        if !self.skip_word("FAILURE") {
            let least = Duration::from_millis(self.following("CONGESTION BETWEEN", Self::unsigned)?);
            let most = Duration::from_millis(self.following("AND", Self::unsigned)?);
            self.expect_word("MILLISECONDS")?;
            delay = Some((least, most.max(least)));
        }
        let node = self.after("IN", |p| {
            p.expect_any(&["DISK", "NODE"])?;
            p.unsigned()
        })?;
        Ok(Fault::Disks(DiskFault { share, node, delay, time: self.for_interval()? }))
    }

    /// As a part of 1.
    fn percentage(&mut self) -> SqlResult<f64> {
        let (Tok::Int(digits) | Tok::Decimal(digits)) = self.peek() else { return Err(self.unexpected()) };
        let percentage: f64 = digits.parse().map_err(|_| self.unexpected())?;
        if percentage > 100.0 {
            return Err(SqlError::new(1105, "The percentage must be between 0 and 100"));
        }
        self.advance();
        Ok(percentage / 100.0)
    }

    fn for_interval(&mut self) -> SqlResult<Duration> {
        let amount = self.following("FOR INTERVAL", Self::unsigned)?;
        Ok(Duration::from_secs(amount.saturating_mul(self.expect_one_of(&UNITS)?)))
    }
}
