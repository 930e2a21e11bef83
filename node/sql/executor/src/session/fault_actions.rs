//! The effects of a fault rule that fires.

use std::sync::atomic::Ordering;
use std::time::Duration;

use node_error_codes::ER_UNKNOWN_ERROR;
use node_fault_rules::rules::StoredRule;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::faults::{FaultAction, FaultRule, FaultTiming, InjectedFault};

use super::Session;

/// How often a hung statement checks whether its rule has ended.
const HANG_POLL_INTERVAL: Duration = Duration::from_millis(20);

fn aborted_by_restart() -> SqlError {
    SqlError::new(
        ER_UNKNOWN_ERROR,
        "The last transaction was aborted due to Zero Downtime Restart. Please retry.",
    )
}

impl Session {
    pub(super) fn apply_rule(&mut self, stored: &StoredRule) -> SqlResult<()> {
        tracing::info!(rule = %stored.rule, connection = self.cluster_wide_id().1, "a fault rule fires");
        if stored.rule.action != FaultAction::Hang {
            return self.simulate_fault(&stored.rule);
        }
        match self.hang(stored) {
            // The statement has already taken effect, so KILL QUERY only releases its reply.
            Err(_) if stored.rule.timing == FaultTiming::After => Ok(()),
            result => result.map_err(|error| self.abort_statement(error)),
        }
    }

    /// Simulates any action except HANG, whose end the caller must decide.
    pub(super) fn simulate_fault(&mut self, rule: &FaultRule) -> SqlResult<()> {
        let instance = self.context.instance.clone();
        match rule.action {
            FaultAction::Error(code) => {
                rule.error(code).map_or(Ok(()), |error| Err(self.abort_statement(error)))
            }
            FaultAction::Disconnect => Err(self.disconnect()),
            FaultAction::Hang => Ok(()),
            FaultAction::Failover => {
                instance.host.step_down();
                Err(self.disconnect())
            }
            FaultAction::Crash => instance.host.inject_fault(&InjectedFault::Crash),
            FaultAction::ZeroDowntimeRestart => {
                instance.faults.restarts.fetch_add(1, Ordering::AcqRel);
                self.follow_restart()?;
                if rule.timing == FaultTiming::Before { Err(aborted_by_restart()) } else { Ok(()) }
            }
        }
    }

    /// Rolls back at once, and interrupts the statement so that no handler of a stored program continues it.
    pub(super) fn disconnect(&mut self) -> SqlError {
        self.detach_xa_branch();
        self.reset_transaction();
        self.faults.is_disconnecting = true;
        self.interrupt.kill.set();
        SqlError::interrupted()
    }

    /// Waits until the rule ends, even if the client has left. Its connection is then free for another client.
    fn hang(&self, stored: &StoredRule) -> SqlResult<()> {
        let (host, connection) = (&self.context.instance.host, self.cluster_wide_id().1);
        while !stored.has_expired()
            && self.fault_rule_store().read()?.rules.iter().any(|it| it.id == stored.id)
        {
            self.interrupt.kill.wait(HANG_POLL_INTERVAL);
            if host.has_client_left(connection) {
                host.release_connection(connection);
            }
            self.interrupt.kill.check()?;
        }
        Ok(())
    }

    /// Discards what does not survive a zero-downtime restart, if there has been one since the last command.
    pub(super) fn follow_restart(&mut self) -> SqlResult<()> {
        let restarts = self.context.instance.faults.restarts.load(Ordering::Acquire);
        if restarts == self.faults.seen_restarts || !self.faults.is_client {
            return Ok(());
        }
        self.faults.seen_restarts = restarts;
        let has_temporary_tables = !self.context.session.lock().temporary_tables.is_empty();
        if has_temporary_tables
            || self.explicit_locks.has_table_locks()
            || self.context.release_all_named_locks() > 0
        {
            return Err(self.disconnect());
        }
        let was_in_transaction = self.in_transaction();
        self.detach_xa_branch();
        self.reset_transaction();
        self.prepared.clear();
        self.named.clear();
        self.context.session.lock().last_insert_id = 0;
        if was_in_transaction { Err(aborted_by_restart()) } else { Ok(()) }
    }
}
