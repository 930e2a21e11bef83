//! Registers SQL functions through SQLite's C API, as plain `fn` pointers. rusqlite's wrapper is avoided
//! because it adds up to 300 ns per call, which is more than most of the functions take to run.
#![allow(unsafe_code)]
// This module wraps the C API so that the function implementations can be safe code.

use std::any::Any;
use std::borrow::Cow;
use std::ffi::{CString, c_int, c_uint, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Arc;

use libsqlite3_sys as ffi;
use node_sql_catalog::context::{KillSignal, SessionContext};
use node_sql_catalog::session::memory_reservation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use node_tables::encoding::Cell;
use rusqlite::Connection;

use super::zero_copy_results::{MIN_SHARED_BYTES, set_large_result};

/// Ends a function call early with NULL or an error.
pub enum NullOrError {
    /// The result is NULL, because an argument is NULL or invalid.
    Null,
    /// The statement fails.
    Error(SqlError),
}

impl From<SqlError> for NullOrError {
    fn from(error: SqlError) -> Self {
        Self::Error(error)
    }
}

/// The result of a SQL function.
pub type FunctionResult<T = Value> = Result<T, NullOrError>;

/// The arguments of a function call. Accessors such as `text` and `int` make the function return NULL if the
/// argument is NULL.
pub struct Args<'a>(&'a [*mut ffi::sqlite3_value], &'a FunctionUserData, *mut ffi::sqlite3_context);

impl<'a> Args<'a> {
    /// Returns the function's MySQL name.
    pub(super) fn name(&self) -> &'static str {
        self.1.name.trim_start_matches("my_")
    }
    pub(super) fn context(&self) -> &'a SessionContext {
        &self.1.ctx
    }
    /// Returns the signal that is set when the statement is killed. A function whose run time is more than
    /// linear in its input must poll it in its loops.
    pub(super) fn kill_signal(&self) -> &'a KillSignal {
        &self.1.kill_signal
    }
    /// Parses a constant argument of a scalar function, once for each execution of a statement.
    pub(super) fn parsed_constant<T: 'static>(
        &self,
        at: u8,
        parse: impl FnOnce(&[u8]) -> SqlResult<T>,
    ) -> FunctionResult<Rc<T>> {
        // SAFETY: the context belongs to the current call, and its auxiliary data is only set below.
        let cached = unsafe { ffi::sqlite3_get_auxdata(self.2, at.into()).cast::<Rc<dyn Any>>().as_ref() };
        if let Some(parsed) = cached.and_then(|cached| cached.clone().downcast().ok()) {
            return Ok(parsed);
        }
        let parsed = Rc::new(parse(&self.bytes(at.into())?)?);
        let data = Box::into_raw(Box::<Rc<dyn Any>>::new(parsed.clone())).cast();
        // SAFETY: SQLite takes ownership of `data`, and calls `destroy` once.
        unsafe { ffi::sqlite3_set_auxdata(self.2, at.into(), data, Some(destroy::<Rc<dyn Any>>)) };
        Ok(parsed)
    }
    pub fn len(&self) -> usize {
        self.0.len()
    }
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
    /// Returns an argument, or NULL if the index is out of range.
    pub fn get(&self, at: usize) -> Cell<'a> {
        let Some(&value) = self.0.get(at) else { return Cell::Null };
        // SAFETY: SQLite gives valid values that live as long as the call, which `'a` does not outlive; text
        // and blob pointers are read before any other conversion of the same value.
        unsafe {
            match ffi::sqlite3_value_type(value) {
                ffi::SQLITE_INTEGER => Cell::Int(ffi::sqlite3_value_int64(value)),
                ffi::SQLITE_FLOAT => Cell::Double(ffi::sqlite3_value_double(value)),
                ffi::SQLITE_TEXT => {
                    let pointer = ffi::sqlite3_value_text(value);
                    Cell::Text(slice_from_raw(pointer, ffi::sqlite3_value_bytes(value)))
                }
                ffi::SQLITE_BLOB => {
                    let pointer = ffi::sqlite3_value_blob(value).cast();
                    Cell::Bytes(slice_from_raw(pointer, ffi::sqlite3_value_bytes(value)))
                }
                _ => Cell::Null,
            }
        }
    }
    /// Returns whether an argument is the result of a function that returns JSON.
    pub(crate) fn is_json(&self, at: usize) -> bool {
        // SAFETY: SQLite passes valid values that live as long as the function call.
        self.0.get(at).is_some_and(|&value| unsafe { ffi::sqlite3_value_subtype(value) } == JSON_SUBTYPE)
    }
    pub fn iter(&self) -> impl Iterator<Item = Cell<'a>> + '_ {
        (0..self.len()).map(|n| self.get(n))
    }
    pub fn bytes(&self, at: usize) -> FunctionResult<Cow<'a, [u8]>> {
        self.get(at).bytes().ok_or(NullOrError::Null)
    }
    pub fn text(&self, at: usize) -> FunctionResult<Cow<'a, str>> {
        self.get(at).text().ok_or(NullOrError::Null)
    }
    pub fn int(&self, at: usize) -> FunctionResult<i64> {
        self.get(at).int().ok_or(NullOrError::Null)
    }
    pub fn double(&self, at: usize) -> FunctionResult<f64> {
        self.get(at).double().ok_or(NullOrError::Null)
    }
}

/// # Safety
///
/// `pointer` is null or points at `length` items that live for `'a`.
unsafe fn slice_from_raw<'a, T>(pointer: *const T, length: c_int) -> &'a [T] {
    match usize::try_from(length) {
        // SAFETY: guaranteed by the caller.
        Ok(length) if length > 0 && !pointer.is_null() => unsafe {
            std::slice::from_raw_parts(pointer, length)
        },
        _ => &[],
    }
}

/// Owned copies of some arguments, for a call that exceeds SQLite's argument limit.
struct PackedArgs(Vec<*mut ffi::sqlite3_value>);

/// The SQLite pointer type tag for `PackedArgs`.
const PACKED_ARGS_POINTER_TYPE: &std::ffi::CStr = c"many_arguments";

impl PackedArgs {
    /// Flattens packed arguments into one list. Returns `None` if the arguments are not packed.
    fn unpack(values: &[*mut ffi::sqlite3_value]) -> Option<Vec<*mut ffi::sqlite3_value>> {
        let first = *values.first()?;
        // SAFETY: SQLite passes valid values. A pointer with this tag comes from `pack_arguments` and lives
        // as long as its value.
        unsafe {
            if ffi::sqlite3_value_type(first) != ffi::SQLITE_NULL {
                return None;
            }
            let part = |value| {
                ffi::sqlite3_value_pointer(value, PACKED_ARGS_POINTER_TYPE.as_ptr()).cast::<Self>().as_ref()
            };
            part(first)?;
            Some(values.iter().filter_map(|&value| part(value)).flat_map(|part| &part.0).copied().collect())
        }
    }
}

impl Drop for PackedArgs {
    fn drop(&mut self) {
        for &value in &self.0 {
            // SAFETY: each value comes from `sqlite3_value_dup` and is owned exclusively.
            unsafe { ffi::sqlite3_value_free(value) }
        }
    }
}

/// `many_arguments(…)`: packs some of another function's arguments into one value.
///
/// # Safety
///
/// The same as [`call_scalar`].
unsafe extern "C" fn pack_arguments(
    context: *mut ffi::sqlite3_context,
    count: c_int,
    values: *mut *mut ffi::sqlite3_value,
) {
    // SAFETY: `values` points at `count` values; SQLite calls `destroy` once, with this pointer.
    unsafe {
        let copies =
            slice_from_raw(values, count).iter().map(|&value| ffi::sqlite3_value_dup(value)).collect();
        let part = Box::into_raw(Box::new(PackedArgs(copies))).cast();
        ffi::sqlite3_result_pointer(
            context,
            part,
            PACKED_ARGS_POINTER_TYPE.as_ptr(),
            Some(destroy::<PackedArgs>),
        );
    }
}

/// The implementation of a scalar SQL function.
pub type ScalarFn = fn(&Args<'_>, &SessionContext) -> FunctionResult;

/// The state of an aggregate over one group.
pub(super) trait Aggregate {
    /// Adds a row to the aggregate. Returning `NullOrError::Null` skips the row.
    fn step(&mut self, args: &Args<'_>) -> FunctionResult<()>;
    /// Removes a row that has left the window frame.
    fn inverse(&mut self, _args: &Args<'_>) -> FunctionResult<()> {
        Err(SqlError::unsupported("this aggregate over a moving window frame").into())
    }
    /// Returns the current result. A window function calls this repeatedly.
    fn finish(&mut self, ctx: &SessionContext) -> FunctionResult;
}

/// Creates the initial state of an aggregate.
pub(super) type AggregateFactory = fn() -> Box<dyn Aggregate>;

/// The subtype that SQLite uses for JSON values.
const JSON_SUBTYPE: c_uint = b'J' as c_uint;

/// The SQLite flag for a function that returns equal results for equal arguments within one statement.
pub(super) const DETERMINISTIC: c_int = ffi::SQLITE_DETERMINISTIC;
/// The function returns JSON and distinguishes JSON arguments from strings. SQLite passes subtypes only
/// between functions that declare them.
pub(super) const RETURNS_JSON: c_int = READS_JSON_SUBTYPE | ffi::SQLITE_RESULT_SUBTYPE;
/// The function distinguishes JSON arguments from strings.
pub(super) const READS_JSON_SUBTYPE: c_int = ffi::SQLITE_SUBTYPE;

/// The user data that SQLite passes to every call of a registered function.
struct FunctionUserData {
    name: &'static str,
    ctx: SessionContext,
    kill_signal: Arc<KillSignal>,
    function: SqliteFunction,
}

impl FunctionUserData {
    fn set_result(&self, context: *mut ffi::sqlite3_context, result: FunctionResult) {
        let failed = match result {
            Ok(value) => self.set_value(context, &value).err(),
            Err(NullOrError::Null) => self.set_value(context, &Value::Null).err(),
            Err(NullOrError::Error(error)) => Some(error),
        };
        if let Some(error) = failed {
            self.ctx.session.lock().statement.error = Some(error);
            // SAFETY: `context` belongs to the current call.
            unsafe { ffi::sqlite3_result_error(context, c"error in a function".as_ptr(), -1) };
        }
    }

    fn set_value(&self, context: *mut ffi::sqlite3_context, value: &Value) -> SqlResult<()> {
        let (string, text) = match value {
            Value::Text(text) => (text.as_bytes(), true),
            Value::Bytes(bytes) => (&bytes[..], false),
            _ => (&[][..], false),
        };
        // SAFETY: `context` belongs to the current call, and SQLITE_TRANSIENT makes SQLite copy the data.
        unsafe {
            let (start, length, copied) = (string.as_ptr(), string.len() as u64, ffi::SQLITE_TRANSIENT());
            match value {
                Value::Null => ffi::sqlite3_result_null(context),
                Value::Int(value) => ffi::sqlite3_result_int64(context, *value),
                Value::UInt(value) => ffi::sqlite3_result_int64(context, *value as i64),
                Value::Double(value) => ffi::sqlite3_result_double(context, *value),
                _ if string.len() >= MIN_SHARED_BYTES => {
                    // Check for KILL here, because SQLite checks only between rows, and one row may call
                    // thousands of functions that return large values.
                    self.kill_signal.check()?;
                    memory_reservation::reserve_memory(string.len())?;
                    set_large_result(context, string, text)?;
                }
                Value::Text(_) => {
                    ffi::sqlite3_result_text64(context, start.cast(), length, copied, ffi::SQLITE_UTF8 as u8);
                }
                Value::Bytes(_) => ffi::sqlite3_result_blob64(context, start.cast(), length, copied),
            }
            if text && self.function.flags & ffi::SQLITE_RESULT_SUBTYPE != 0 {
                ffi::sqlite3_result_subtype(context, JSON_SUBTYPE);
            }
        }
        Ok(())
    }
}

/// Limits the result size of every MySQL function, so that nested calls cannot grow a string without bound.
fn limit_result_size(args: &Args<'_>, value: Value) -> FunctionResult {
    if let Cell::Text(bytes) | Cell::Bytes(bytes) = Cell::from(&value)
        && bytes.len() >= MIN_SHARED_BYTES
        && args.1.name.starts_with("my_")
        && bytes.len() > args.max_string_length()
    {
        args.check_memory_limit(bytes.len())?;
    }
    Ok(value)
}

/// Converts a panic to an error, because it must not unwind into C.
fn catch_panic<T>(call: impl FnOnce() -> FunctionResult<T>) -> FunctionResult<T> {
    catch_unwind(AssertUnwindSafe(call))
        .unwrap_or_else(|_| Err(NullOrError::Error(SqlError::internal("a SQL function panicked"))))
}

/// # Safety
///
/// Called by SQLite only, with the arguments its documentation promises.
unsafe extern "C" fn call_scalar(
    context: *mut ffi::sqlite3_context,
    count: c_int,
    values: *mut *mut ffi::sqlite3_value,
) {
    // SAFETY: the user data is the entry given at registration, alive until SQLite destroys it; `values`
    // points at `count` values.
    let (entry, values) = unsafe {
        let entry = &*ffi::sqlite3_user_data(context).cast::<FunctionUserData>();
        (entry, slice_from_raw(values, count))
    };
    let FunctionKind::ScalarFunction(function) = entry.function.kind else { return };
    let unpacked = PackedArgs::unpack(values);
    let args = Args(unpacked.as_deref().unwrap_or(values), entry, context);
    entry.set_result(context, catch_panic(|| limit_result_size(&args, function(&args, &entry.ctx)?)));
}

type AggregateState = Box<dyn Aggregate>;

/// Adds a row to an aggregate or, with `BACK`, removes one that has left the window frame.
///
/// # Safety
///
/// The same as [`call_scalar`].
unsafe extern "C" fn aggregate_step<const BACK: bool>(
    context: *mut ffi::sqlite3_context,
    count: c_int,
    values: *mut *mut ffi::sqlite3_value,
) {
    // SAFETY: as in `call_scalar`; the aggregate context is zeroed memory of the size asked for, and holds
    // either null or a pointer from `Box::into_raw` below.
    let (entry, args, slot) = unsafe {
        let entry = &*ffi::sqlite3_user_data(context).cast::<FunctionUserData>();
        let slot = ffi::sqlite3_aggregate_context(context, size_of::<*mut AggregateState>() as c_int);
        (entry, Args(slice_from_raw(values, count), entry, context), slot.cast::<*mut AggregateState>())
    };
    let (FunctionKind::Aggregate(make), false) = (entry.function.kind, slot.is_null()) else { return };
    // SAFETY: `slot` is valid, aligned (SQLite aligns to 8 bytes) and not aliased.
    let state = unsafe {
        if (*slot).is_null() {
            *slot = Box::into_raw(Box::new(make()));
        }
        &mut **slot
    };
    if let Err(NullOrError::Error(error)) =
        catch_panic(|| if BACK { state.inverse(&args) } else { state.step(&args) })
    {
        entry.set_result(context, Err(NullOrError::Error(error)));
    }
}

/// Reports an aggregate's current result and, with `LAST`, frees its state.
///
/// # Safety
///
/// The same as [`call_scalar`].
unsafe extern "C" fn aggregate_result<const LAST: bool>(context: *mut ffi::sqlite3_context) {
    // SAFETY: the user data is the entry given at registration, and the aggregate context is the one that
    // `aggregate_step` filled. With size 0, the context is null if there were no rows.
    let (entry, slot) = unsafe {
        let entry = &*ffi::sqlite3_user_data(context).cast::<FunctionUserData>();
        (entry, ffi::sqlite3_aggregate_context(context, 0).cast::<*mut AggregateState>().as_mut())
    };
    let FunctionKind::Aggregate(make) = entry.function.kind else { return };
    // SAFETY: a pointer in the slot comes from `Box::into_raw` and is not aliased.
    let result = match slot.as_ref().and_then(|state| unsafe { state.as_mut() }) {
        Some(state) => catch_panic(|| state.finish(&entry.ctx)),
        None => catch_panic(|| make().finish(&entry.ctx)),
    };
    if let Some(state) = slot.filter(|state| LAST && !state.is_null()) {
        // SAFETY: the pointer is reclaimed only here, and the slot is then null.
        drop(unsafe { Box::from_raw(std::mem::replace(state, std::ptr::null_mut())) });
    }
    entry.set_result(context, result);
}

/// # Safety
///
/// `data` is from `Box::into_raw` of a `T`, and SQLite calls this once.
unsafe extern "C" fn destroy<T>(data: *mut c_void) {
    // SAFETY: guaranteed by the caller.
    drop(unsafe { Box::from_raw(data.cast::<T>()) });
}

/// The information needed to register a function with SQLite.
#[derive(Clone, Copy)]
pub(super) struct SqliteFunction {
    pub(super) flags: c_int,
    /// The argument count, or -1 for any number. DISTINCT requires exactly one.
    pub(super) arguments: c_int,
    pub(super) kind: FunctionKind,
    /// The result depends only on the arguments.
    pub(super) is_pure: bool,
}

#[derive(Clone, Copy)]
pub(super) enum FunctionKind {
    ScalarFunction(ScalarFn),
    /// The internal function that packs several arguments into one value, for a call that exceeds SQLite's
    /// argument limit.
    ArgumentPack,
    Aggregate(AggregateFactory),
}

impl SqliteFunction {
    /// Creates a scalar function that accepts any number of arguments.
    pub(super) fn scalar(call: ScalarFn, flags: c_int) -> Self {
        Self::new(FunctionKind::ScalarFunction(call), -1, flags)
    }
    pub(super) fn new(kind: FunctionKind, arguments: c_int, flags: c_int) -> Self {
        Self { flags, arguments, kind, is_pure: false }
    }
    pub(super) fn register(
        self,
        connection: &Connection,
        ctx: &SessionContext,
        name: &'static str,
    ) -> SqlResult<()> {
        let c_name = CString::new(name).map_err(SqlError::internal)?;
        let (db, name_ptr) = (unsafe { connection.handle() }, c_name.as_ptr());
        let (arguments, flags) = (self.arguments, ffi::SQLITE_UTF8 | ffi::SQLITE_INNOCUOUS | self.flags);
        let kill_signal = ctx.session.lock().kill.clone();
        let entry =
            Box::into_raw(Box::new(FunctionUserData { name, ctx: ctx.clone(), kill_signal, function: self }))
                .cast();
        let destructor = Some(destroy::<FunctionUserData> as unsafe extern "C" fn(*mut c_void));
        let call: Option<SqliteCallback> = match self.kind {
            FunctionKind::ScalarFunction(_) => Some(call_scalar),
            FunctionKind::ArgumentPack => Some(pack_arguments),
            FunctionKind::Aggregate(_) => None,
        };
        // SAFETY: the connection is open, and SQLite takes ownership of `entry` even if registration fails.
        let code = unsafe {
            match call {
                Some(_) => ffi::sqlite3_create_function_v2(
                    db, name_ptr, arguments, flags, entry, call, None, None, destructor,
                ),
                None => ffi::sqlite3_create_window_function(
                    db,
                    name_ptr,
                    arguments,
                    flags,
                    entry,
                    Some(aggregate_step::<false>),
                    Some(aggregate_result::<true>),
                    Some(aggregate_result::<false>),
                    Some(aggregate_step::<true>),
                    destructor,
                ),
            }
        };
        if code == ffi::SQLITE_OK {
            Ok(())
        } else {
            Err(SqlError::internal(format!("cannot register function {name}: SQLite error code {code}")))
        }
    }
}

type SqliteCallback = unsafe extern "C" fn(*mut ffi::sqlite3_context, c_int, *mut *mut ffi::sqlite3_value);
