//! SQL functions for sets of GTIDs.

use std::time::{Duration, Instant};

use node_binlog::GtidSet;
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::log_position::{LogPosition, PositionRequest};
use node_sql_types::error::SqlError;
use node_sql_types::types::Value;

use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("gtid_subset(text, text) truth 1", |args, _| {
        Ok(gtid_set(args, 0)?.is_subset(&gtid_set(args, 1)?).into())
    }),
    function("gtid_subtract(text, text) text?", |args, _| {
        Ok(gtid_set(args, 0)?.subtract(&gtid_set(args, 1)?).to_string().into())
    }),
    function("wait_for_executed_gtid_set(text[, real]) int?, changing, allowed in tables", wait_for_set),
];

fn gtid_set(args: &Args<'_>, at: usize) -> FunctionResult<GtidSet> {
    let text = args.text(at)?;
    Ok(GtidSet::parse(&text)
        .ok_or_else(|| SqlError::new(1772, format!("Malformed GTID set specification '{text:.200}'.")))?)
}

/// Returns 0 once this instance has the transactions, or 1 after the timeout.
fn wait_for_set(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (awaited, began) = (gtid_set(args, 0)?, Instant::now());
    let seconds = args.get(1).double().unwrap_or(0.0);
    if seconds < 0.0 {
        return Err(SqlError::wrong_arguments("WAIT_FOR_EXECUTED_GTID_SET.").into());
    }
    loop {
        let status =
            match ctx.instance.binary_log_position(PositionRequest::Sequenced, args.kill_signal().flag())? {
                LogPosition::Known(status) if status.current.has_gtids => status,
                _ => {
                    let text = "Cannot use WAIT_FOR_EXECUTED_GTID_SET when GTID_MODE = OFF.";
                    return Err(SqlError::new(3062, text).into());
                }
            };
        if awaited.is_subset(&status.executed) {
            return Ok(Value::Int(0));
        }
        if seconds > 0.0 && began.elapsed().as_secs_f64() >= seconds {
            return Ok(Value::Int(1));
        }
        args.kill_signal().wait(POLL_INTERVAL);
        args.kill_signal().check()?;
    }
}
