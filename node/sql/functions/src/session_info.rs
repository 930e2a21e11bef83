//! SQL functions for session information, user-level locks, random values and SLEEP.

use std::cell::Cell;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use node_error_codes::{ER_TRUNCATED_WRONG_VALUE_FOR_FIELD, ER_WRONG_ARGUMENTS};
use node_sql_catalog::context::{SessionContext, UNKNOWN_FOUND_ROWS};
use node_sql_catalog::log_position::is_position_variable;
use node_sql_catalog::session::user_variable_type::UserVariableType;
use node_sql_types::accounts::AccountName;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;

use super::hashing::format_uuid;
use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult, ScalarFn};

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("aurora_version() system? 288, session, not in defaults", |_, ctx| {
        Ok(ctx.instance.variables.get("aurora_version")?)
    }),
    function("connection_id() unsigned!, session", |_, ctx| Ok(ctx.session.lock().pseudo_thread_id().into())),
    function("current_role() system? 288, session", |_, ctx| {
        let roles: Vec<String> = ctx.session.lock().roles.iter().map(AccountName::quoted).collect();
        Ok(if roles.is_empty() { "NONE".into() } else { roles.join(",").into() })
    }),
    function("current_user() system! 288, session, not in defaults", |_, ctx| {
        Ok(ctx.session.lock().account.to_string().into())
    }),
    function("database schema() system? 34, session", |_, ctx| {
        Ok(ctx.session.lock().database.clone().into())
    }),
    function("found_rows() int!, session, not in defaults", |_, ctx| match ctx.session.lock().found_rows {
        UNKNOWN_FOUND_ROWS => Err(SqlError::unsupported(
            "FOUND_ROWS() after an OFFSET that leaves no rows, without SQL_CALC_FOUND_ROWS",
        )
        .into()),
        count => Ok(count.into()),
    }),
    // Always NULL, because a cluster of many instances has no server file system.
    function("load_file(text) blob?, session, not in defaults", |_, _| Ok(Value::Null)),
    function("ps_current_thread_id() unsigned?, session", |_, ctx| {
        Ok(ctx.session.lock().connection_id.into())
    }),
    // `performance_schema` thread IDs are the connection IDs.
    function("ps_thread_id(text) unsigned?, session", |args, ctx| {
        let id = u64::try_from(args.int(0)?).unwrap_or(0);
        Ok(ctx.instance.host.processes().iter().any(|process| process.id == id).then_some(id).into())
    }),
    function("row_count() int!, session, not in defaults", |_, ctx| Ok(ctx.session.lock().row_count.into())),
    function("session_user system_user user() system! 288, session, not in defaults", |_, ctx| {
        let session = ctx.session.lock();
        Ok(format!("{}@{}", session.user, session.client_host).into())
    }),
    function("version() system! 288, session, not in defaults, never too long", |_, ctx| {
        Ok(ctx.instance.variables.get("version")?)
    }),
    // BENCHMARK(count, expression) evaluates the expression only once, before the call.
    function("benchmark(whole, text) int?, changing, not in defaults", |args, _| {
        Ok((args.int(0)? >= 0).then_some(0_i64).into())
    }),
    function("get_lock(text, text) int? 1, volatile, side effects, not in defaults", |args, ctx| {
        // A NULL timeout means no waiting.
        let wait = Duration::try_from_secs_f64(args.get(1).double().unwrap_or(0.0)).ok();
        Ok(ctx.acquire_named_lock(&args.text(0)?, wait)?.into())
    }),
    function("is_free_lock(text) int? 1, changing, not in defaults", |args, ctx| {
        Ok(ctx.named_lock_holder(&args.text(0)?)?.is_none().into())
    }),
    function("is_used_lock(text) unsigned?, changing, not in defaults", |args, ctx| {
        Ok(ctx.named_lock_holder(&args.text(0)?)?.into())
    }),
    function("last_insert_id([whole]) unsigned!, changing, not in defaults", last_insert_id),
    function("rand([real]) double!, volatile, unsafe", rand),
    function("release_all_locks() int?, changing, not in defaults", |_, ctx| {
        Ok(ctx.release_all_named_locks().into())
    }),
    function("release_lock(text) int? 1, volatile, side effects, not in defaults", |args, ctx| {
        Ok(ctx.release_named_lock(&args.text(0)?)?.into())
    }),
    function("sleep(text) int!, volatile, side effects, not in defaults", sleep),
    function("uuid() text! 36, volatile, unsafe", |_, _| {
        let mut bytes: [u8; 16] = random_bytes()?;
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        Ok(format_uuid(&bytes).into())
    }),
    function("uuid_short() unsigned!, volatile, unsafe", uuid_short),
];

/// Internal SQL functions that the MySQL-to-SQLite translator calls in the SQL that it generates.
pub(super) const HELPERS: &[(&str, ScalarFn)] = &[("next_level", next_level), ("utf8mb3_text", utf8mb3_text)];

/// Internal SQL functions that must be evaluated for every row.
pub(super) const VOLATILE_HELPERS: &[(&str, ScalarFn)] = &[
    ("next_number", |_, _| {
        static LAST: AtomicI64 = AtomicI64::new(0);
        Ok(LAST.fetch_add(1, Ordering::Relaxed).into())
    }),
    ("my_sysdate", super::clock::sysdate),
    ("bound_value", |args, ctx| {
        let index = usize::try_from(args.int(0)?).unwrap_or(usize::MAX);
        let value = ctx.session.lock().statement.bound_values.get(index).cloned();
        Ok(to_sqlite_value(value.ok_or_else(|| SqlError::internal("a bound value of the query is missing"))?))
    }),
    // `keep(n, value)` saves a value in the session, and `kept(n)` reads it back. In `last_of(keep(1, value),
    // …, result)`, the `result` expression can therefore use the saved values.
    ("keep", |args, ctx| {
        let value = args.get(1).to_value();
        ctx.session.lock().statement.saved_values.insert(args.int(0)?, value.clone());
        Ok(value)
    }),
    ("kept", |args, ctx| Ok(ctx.session.lock().statement.saved_values.get(&args.int(0)?).cloned().into())),
    ("is_kept", |args, ctx| Ok(ctx.session.lock().statement.saved_values.contains_key(&args.int(0)?).into())),
    ("forget", |args, ctx| {
        Ok(ctx.session.lock().statement.saved_values.remove(&args.int(0)?).is_some().into())
    }),
    ("last_of", |args, _| Ok(args.get(args.len() - 1).to_value())),
    ("set_user_variable", |args, ctx| {
        let (name, value) = (args.text(0)?, args.get(1).to_value());
        let ty = UserVariableType {
            is_decimal: args.int(2)? != 0,
            collation: Collation::by_id(args.int(3)? as u16),
        };
        ctx.session.lock().set_user_variable(&name, value.clone(), ty)?;
        Ok(value)
    }),
    ("system_variable", system_variable),
    ("user_variable", |args, ctx| {
        Ok(ctx.session.lock().user_variable(&args.text(0)?).cloned().map(to_sqlite_value).into())
    }),
];

/// UUID_SHORT(). As in MySQL, the instance's number is in the top byte, and a counter starts at the time in seconds times
/// 2^24. The time includes its fraction, because an instance can restart within a second.
fn uuid_short(_: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    static COUNTER: LazyLock<AtomicU64> = LazyLock::new(|| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        AtomicU64::new((now.as_secs() << 24) + (u64::from(now.subsec_nanos()) << 24) / 1_000_000_000)
    });
    let instance = u64::from(ctx.instance.variables.instance_number & 0xff) << 56;
    Ok((instance + COUNTER.fetch_add(1, Ordering::Relaxed)).into())
}

fn random_bytes<const N: usize>() -> SqlResult<[u8; N]> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(SqlError::internal)?;
    Ok(bytes)
}

/// `next_level(level)`: increments the recursion depth of a common table expression and checks it against the
/// limit. The depth is returned as a string, so that a special collation can make SQLite ignore it when
/// comparing rows.
fn next_level(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let level = args.get(0).int().unwrap_or(0) + 1;
    if level > ctx.session.lock().variables.recursion_depth() {
        let advice = "Try increasing @@cte_max_recursion_depth to a larger value.";
        return Err(SqlError::cte_max_recursion_depth(level, advice).into());
    }
    Ok(level.to_string().into())
}

/// `utf8mb3_text(value, column)`: rejects the four-byte characters that a `utf8mb3` client assigns to a column.
/// Outside strict mode, each of their bytes becomes a question mark.
fn utf8mb3_text(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let is_invalid = |c: char| c.len_utf8() > 3;
    let value = args.get(0).to_value();
    let Value::Text(text) = &value else { return Ok(value) };
    let Some(invalid) = text.matches(is_invalid).next() else { return Ok(value) };
    let bytes: Vec<String> = invalid.bytes().map(|byte| format!("\\x{byte:02X}")).collect();
    let message =
        format!("Incorrect string value: '{}' for column '{}' at row 1", bytes.concat(), args.text(1)?);
    let (error, mut session) =
        (SqlError::new(ER_TRUNCATED_WRONG_VALUE_FOR_FIELD, message), ctx.session.lock());
    if session.statement.strict_dml {
        return Err(error.into());
    }
    session.add_warnings(&[error]);
    Ok(text.replace(is_invalid, "????").into())
}

fn last_insert_id(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let mut session = ctx.session.lock();
    if !args.is_empty() {
        // A value above `i64::MAX` arrives as a string.
        let unsigned = args.text(0).ok().and_then(|text| text.parse::<u64>().ok());
        let value = unsigned.or_else(|| args.get(0).int().map(i64::cast_unsigned));
        session.statement.last_insert_id_expr = value;
        session.last_insert_id = value.unwrap_or(0);
        return Ok(to_sqlite_value(value.into()));
    }
    Ok(to_sqlite_value(session.last_insert_id.into()))
}

/// Converts an integer above `i64::MAX` to a string, which is how SQLite holds such values.
fn to_sqlite_value(value: Value) -> Value {
    match value {
        Value::UInt(value) if i64::try_from(value).is_err() => value.to_string().into(),
        value => value,
    }
}

/// Returns the value of a system variable. It is called as `system_variable('global' | 'session', name)`.
fn system_variable(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (scope, name) = (args.text(0)?, args.text(1)?);
    if is_position_variable(&name) {
        return Ok(ctx.instance.position_variable(&name, args.kill_signal().flag())?.into());
    }
    if scope == "global" {
        return Ok(to_sqlite_value(ctx.instance.variables.get(&name)?));
    }
    let session = ctx.session.lock();
    Ok(match &*name {
        "identity" | "last_insert_id" => to_sqlite_value(session.last_insert_id.into()),
        "warning_count" => session.previous_warning_counts.0.into(),
        "error_count" => session.previous_warning_counts.1.into(),
        "pseudo_thread_id" => session.pseudo_thread_id().into(),
        "rand_seed1" | "rand_seed2" => 0_u64.into(),
        "timestamp" => Value::Double(session.statement.start_micros as f64 / 1e6),
        name => to_sqlite_value(session.variables.get(name)?),
    })
}

thread_local! {
    /// The generator state of RAND() without a seed.
    static RAND_STATE: Cell<Option<(u32, u32)>> = const { Cell::new(None) };
}

/// Implements RAND(). `my_rand(seed)` returns the first number of a sequence, and `my_rand(seed, call)` the
/// next number for that call site.
fn rand(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    if !args.is_empty() {
        let seed = args.get(0).int().unwrap_or(0) as u32;
        // MySQL's generator, so that the same seed produces the same numbers.
        let first = (seed.wrapping_mul(0x1_0001).wrapping_add(55_555_555), seed.wrapping_mul(0x1000_0001));
        let mut once = (first.0 % RANDOM_MAX, first.1 % RANDOM_MAX);
        let Some(call) = args.get(1).int() else { return Ok(next_random(&mut once)) };
        return Ok(next_random(ctx.session.lock().statement.rand_states.entry(call).or_insert(once)));
    }
    if let Some(seeds) = &mut ctx.session.lock().rand_seeds {
        let mut state = [seeds.0, seeds.1].map(|seed| (seed % u64::from(RANDOM_MAX)) as u32).into();
        let next = next_random(&mut state);
        *seeds = (state.0.into(), state.1.into());
        return Ok(next);
    }
    let mut state = match RAND_STATE.get() {
        Some(state) => state,
        None => [random_bytes()?, random_bytes()?].map(|bytes| u32::from_ne_bytes(bytes) % RANDOM_MAX).into(),
    };
    let next = next_random(&mut state);
    RAND_STATE.set(Some(state));
    Ok(next)
}

const RANDOM_MAX: u32 = 0x3fff_ffff;

fn next_random(state: &mut (u32, u32)) -> Value {
    let next = |value: u64| (value % u64::from(RANDOM_MAX)) as u32;
    state.0 = next(u64::from(state.0) * 3 + u64::from(state.1));
    state.1 = next(u64::from(state.0) + u64::from(state.1) + 33);
    Value::Double(f64::from(state.0) / f64::from(RANDOM_MAX))
}

/// SLEEP(seconds): waits until the time has elapsed or the statement is killed.
fn sleep(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let Some(seconds) = args.get(0).double().filter(|s| *s >= 0.0) else {
        return Err(SqlError::new(ER_WRONG_ARGUMENTS, "Incorrect arguments to sleep.").into());
    };
    let killed = ctx.session.lock().kill.clone();
    let length = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
    // An interrupted SLEEP returns 1, and the statement then ends.
    Ok(killed.wait(length).into())
}
