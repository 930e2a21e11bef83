//! Parsing of Aurora's fault injection queries and of fault rules (`ALTER SYSTEM …`).

use std::time::Duration;

use node_error_codes::ER_UNKNOWN_ERROR;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::{
    DEFAULT_LIFETIME, DiskFault, FaultAction, FaultEvent, FaultRule, FaultTiming, InjectedFault,
    ReplicaFault, TestStep, check_lifetime,
};

use super::Parser;
use crate::lexer::TokenKind;

/// The time units of a `FOR INTERVAL` clause, with their lengths in seconds.
const INTERVAL_UNITS: [(&str, u64); 8] = [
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
    /// Parses the rest of ALTER SYSTEM.
    pub(super) fn parse_fault_injection(&mut self) -> SqlResult<InjectedFault> {
        if self.skip_word("CRASH") {
            // In Borealis, Aurora's instance, dispatcher and cache are a single process, so the crash targets
            // INSTANCE, DISPATCHER and NODE are equivalent.
            self.skip_any_keyword(&["INSTANCE", "DISPATCHER", "NODE"]);
            return Ok(InjectedFault::Crash);
        }
        if self.skip_word("END SIMULATION") {
            let database = self.parse_if_keyword("IN DATABASE", Self::parse_folded_identifier)?;
            return Ok(database.map_or(InjectedFault::End, InjectedFault::EndInDatabase));
        }
        if self.skip_word("END STALE READS") {
            return self
                .parse_after_keyword("IN DATABASE", Self::parse_folded_identifier)
                .map(InjectedFault::EndStaleReads);
        }
        if let Some((_, step)) = TestStep::KEYWORDS.into_iter().find(|(words, _)| self.skip_word(words)) {
            let database = self.parse_if_keyword("IN DATABASE", Self::parse_folded_identifier)?;
            return Ok(InjectedFault::Test { step, database: database.unwrap_or_default() });
        }
        if self.skip_word("TRACE") {
            return self.parse_identifier_or_string().map(InjectedFault::Trace);
        }
        self.expect_word("SIMULATE")?;
        if self.skip_word("STALE READS") {
            let database = self.parse_after_keyword("IN DATABASE", Self::parse_folded_identifier)?;
            let duration = if self.is_word("FOR") { self.parse_for_interval()? } else { DEFAULT_LIFETIME };
            return check_lifetime(duration).map(|()| InjectedFault::StaleReads { database, duration });
        }
        if !matches!(self.peek(), TokenKind::Int(_) | TokenKind::Decimal(_)) {
            return self.parse_fault_rule().map(InjectedFault::Rule);
        }
        let share = self.parse_percentage()?;
        self.expect_word("PERCENT")?;
        if self.skip_word("READ REPLICA FAILURE") {
            let named = self.skip_word("TO") && !self.skip_word("ALL");
            let replica = if named { Some(self.parse_identifier_or_string()?) } else { None };
            return Ok(InjectedFault::Replicas(ReplicaFault {
                fraction: share,
                replica,
                duration: self.parse_for_interval()?,
            }));
        }
        self.expect_word("DISK")?;
        let mut delay = None;
        if !self.skip_word("FAILURE") {
            let min_delay =
                Duration::from_millis(self.parse_after_keyword("CONGESTION BETWEEN", Self::parse_unsigned)?);
            let max_delay = Duration::from_millis(self.parse_after_keyword("AND", Self::parse_unsigned)?);
            self.expect_word("MILLISECONDS")?;
            delay = Some((min_delay, max_delay.max(min_delay)));
        }
        let node = self.parse_if_keyword("IN", |p| {
            p.expect_any_keyword(&["DISK", "NODE"])?;
            p.parse_unsigned()
        })?;
        Ok(InjectedFault::Disks(DiskFault {
            fraction: share,
            node,
            delay,
            duration: self.parse_for_interval()?,
        }))
    }

    fn parse_fault_rule(&mut self) -> SqlResult<FaultRule> {
        let action = match self.parse_if_keyword("ERROR", Self::parse_unsigned)? {
            Some(code) => FaultAction::Error(u16::try_from(code).unwrap_or(u16::MAX)),
            None => self.expect_one_of(&FaultAction::KEYWORDS)?,
        };
        let timing = self.expect_one_of(&FaultTiming::KEYWORDS)?;
        let mut rule = FaultRule::new(action, timing, self.expect_one_of(&FaultEvent::KEYWORDS)?);
        rule.table = self.parse_if_keyword("ON", Self::parse_table_name)?;
        rule.if_exists = rule.table.is_some() && self.skip_word("IF EXISTS");
        if rule.table.is_none() {
            rule.database = self.parse_if_keyword("IN DATABASE", Self::parse_folded_identifier)?;
        }
        rule.pattern = self.parse_if_keyword("LIKE", Self::parse_identifier_or_string)?;
        rule.user = self.parse_if_keyword("FOR USER", Self::parse_identifier_or_string)?;
        rule.skip = self.parse_if_keyword("SKIP", Self::parse_unsigned)?.unwrap_or(rule.skip);
        rule.times = self.parse_if_keyword("TIMES", Self::parse_unsigned)?.unwrap_or(rule.times);
        if self.is_word("FOR") {
            rule.lifetime = self.parse_for_interval()?;
        }
        rule.validate().map(|()| rule)
    }

    /// Parses a percentage and returns it as a fraction between 0 and 1.
    fn parse_percentage(&mut self) -> SqlResult<f64> {
        let (TokenKind::Int(digits) | TokenKind::Decimal(digits)) = self.peek() else {
            return Err(self.unexpected());
        };
        let percentage: f64 = digits.parse().map_err(|_| self.unexpected())?;
        if percentage > 100.0 {
            return Err(SqlError::new(ER_UNKNOWN_ERROR, "The percentage must be between 0 and 100"));
        }
        self.advance();
        Ok(percentage / 100.0)
    }

    fn parse_for_interval(&mut self) -> SqlResult<Duration> {
        let amount = self.parse_after_keyword("FOR INTERVAL", Self::parse_unsigned)?;
        Ok(Duration::from_secs(amount.saturating_mul(self.expect_one_of(&INTERVAL_UNITS)?)))
    }
}
