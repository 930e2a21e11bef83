//! Lets a test start a specific statement in a session.

use crate::context::SimContext;
use crate::instance::SimInstance;
use crate::instance::workload::{TxnScript, WorkloadOp};

impl SimInstance {
    /// Starts an autocommit update of one row in a session, which must be idle.
    pub(crate) fn start_update(&mut self, session: usize, row: u64, context: &mut SimContext) {
        self.with_session(session, |instance, session| {
            let ops = vec![WorkloadOp::Append(row)];
            session.next_script =
                Some(TxnScript { ops, global: true, autocommit: true, ..TxnScript::default() });
            instance.begin_transaction(session, context);
            instance.run_session(session, context);
        });
    }
}
