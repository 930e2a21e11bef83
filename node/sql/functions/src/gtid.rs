//! SQL functions for sets of GTIDs, and those that wait for replication.

use std::time::{Duration, Instant};

use node_api::replication::LogCoordinates;
use node_binlog::GtidSet;
use node_error_codes::{ER_GTID_MODE_OFF, ER_MALFORMED_GTID_SET_SPECIFICATION};
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::log_position::PositionRequest;
use node_sql_catalog::replication::ReplicaState;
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
    function(
        "source_pos_wait master_pos_wait(text, whole[, real, text]) int?, changing, allowed in tables",
        wait_for_position,
    ),
];

fn gtid_set(args: &Args<'_>, at: usize) -> FunctionResult<GtidSet> {
    let text = args.text(at)?;
    Ok(GtidSet::parse(&text).ok_or_else(|| {
        SqlError::new(
            ER_MALFORMED_GTID_SET_SPECIFICATION,
            format!("Malformed GTID set specification '{text:.200}'."),
        )
    })?)
}

/// Returns 0 once this instance has the transactions, or 1 after the timeout.
fn wait_for_set(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (awaited, began) = (gtid_set(args, 0)?, Instant::now());
    let seconds = args.get(1).double().unwrap_or(0.0);
    if seconds < 0.0 {
        return Err(SqlError::wrong_arguments("WAIT_FOR_EXECUTED_GTID_SET.").into());
    }
    loop {
        let executed =
            ctx.instance.gtid_state(PositionRequest::Sequenced, args.kill_signal().flag())?.executed;
        // Unlike MySQL, a cluster without `gtid_mode` can follow a source by GTIDs.
        if !ctx.instance.variables.requests_gtids()
            && executed.is_empty()
            && replica_state(args, ctx)?.is_none()
        {
            let text = "Cannot use WAIT_FOR_EXECUTED_GTID_SET when GTID_MODE = OFF.";
            return Err(SqlError::new(ER_GTID_MODE_OFF, text).into());
        }
        if awaited.is_subset(&executed) {
            return Ok(Value::Int(0));
        }
        if seconds > 0.0 && began.elapsed().as_secs_f64() >= seconds {
            return Ok(Value::Int(1));
        }
        args.kill_signal().wait(POLL_INTERVAL);
        args.kill_signal().check()?;
    }
}

fn replica_state(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult<Option<ReplicaState>> {
    let store = ctx.instance.binary_log(args.kill_signal().flag())?.store;
    Ok(ReplicaState::load(&*store, &ctx.instance)?)
}

/// Returns 0 once this instance has the source's log up to a position, or -1 after the timeout. The result is NULL if
/// replication is stopped, or if the name or the channel is not the source's.
fn wait_for_position(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (file, position, began) = (args.text(0)?, args.int(1)?.max(0).unsigned_abs(), Instant::now());
    let seconds = args.get(2).double().unwrap_or(0.0);
    if seconds < 0.0 {
        return Err(SqlError::wrong_arguments("SOURCE_POS_WAIT.").into());
    }
    let has_channel = args.len() > 3 && !args.text(3)?.is_empty();
    let name = file.rsplit_once('.').and_then(|(stem, number)| Some((stem, number.parse::<u64>().ok()?)));
    let Some((stem, number)) = name.filter(|_| !has_channel) else { return Ok(Value::Null) };
    let awaited = LogCoordinates { file: format!("{stem}.{number:06}"), position };
    loop {
        let replica = replica_state(args, ctx)?.filter(|it| it.source.is_started(&ctx.instance));
        let Some(applied) = replica.map(|it| it.progress.applied) else { return Ok(Value::Null) };
        if applied.file.rsplit_once('.').is_some_and(|(applied, _)| applied != stem) {
            return Ok(Value::Null);
        }
        if applied.has_reached(&awaited) {
            return Ok(Value::Int(0));
        }
        if seconds > 0.0 && began.elapsed().as_secs_f64() >= seconds {
            return Ok(Value::Int(-1));
        }
        args.kill_signal().wait(POLL_INTERVAL);
        args.kill_signal().check()?;
    }
}
