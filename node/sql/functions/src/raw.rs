//! Registration through SQLite's C interface: our functions are plain `fn`s, called without any wrapper that
//! would cost more than they do (rusqlite's costs up to 300 ns a call).
#![allow(unsafe_code)]
// The C interface is the point of this module; everything else in `functions` is safe code.

use std::borrow::Cow;
use std::ffi::{CString, c_int, c_uint, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use libsqlite3_sys as ffi;
use node_sql_catalog::context::{Context, Kill};
use node_sql_catalog::encoding::Cell;
use node_sql_catalog::large;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::Value;
use rusqlite::Connection;

use super::large_results::{SHARED_BYTES_MIN, set_large_result};

/// Why a function gives no value.
pub enum Stop {
    /// It gives NULL: an argument is NULL, or means nothing to it.
    Null,
    /// The statement fails.
    Error(SqlError),
}

impl From<SqlError> for Stop {
    fn from(error: SqlError) -> Self {
        Self::Error(error)
    }
}

/// What a function gives.
pub type Outcome<T = Value> = Result<T, Stop>;

/// The arguments of a call, and what is called. `text`, `int` and their like end the function with NULL where there is none.
pub struct Args<'a>(&'a [*mut ffi::sqlite3_value], &'a Entry);

impl<'a> Args<'a> {
    /// The name by which MySQL knows the function.
    pub(super) fn name(&self) -> &'static str {
        self.1.name.trim_start_matches("my_")
    }
    pub(super) fn context(&self) -> &'a Context {
        &self.1.ctx
    }
    /// A function whose time is not linear in its arguments checks this in its loops.
    pub(super) fn kill(&self) -> &'a Kill {
        &self.1.kill
    }
    pub fn len(&self) -> usize {
        self.0.len()
    }
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
    /// An argument; NULL if there are fewer.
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
                    Cell::Text(slice(pointer, ffi::sqlite3_value_bytes(value)))
                }
                ffi::SQLITE_BLOB => {
                    let pointer = ffi::sqlite3_value_blob(value).cast();
                    Cell::Bytes(slice(pointer, ffi::sqlite3_value_bytes(value)))
                }
                _ => Cell::Null,
            }
        }
    }
    /// True if an argument is the result of a function that gives a JSON document.
    pub(crate) fn is_json(&self, at: usize) -> bool {
        // SAFETY: as in `get`.
        self.0.get(at).is_some_and(|&value| unsafe { ffi::sqlite3_value_subtype(value) } == JSON)
    }
    pub fn iter(&self) -> impl Iterator<Item = Cell<'a>> + '_ {
        (0..self.len()).map(|n| self.get(n))
    }
    pub fn bytes(&self, at: usize) -> Outcome<Cow<'a, [u8]>> {
        self.get(at).bytes().ok_or(Stop::Null)
    }
    pub fn text(&self, at: usize) -> Outcome<Cow<'a, str>> {
        self.get(at).text().ok_or(Stop::Null)
    }
    pub fn int(&self, at: usize) -> Outcome<i64> {
        self.get(at).int().ok_or(Stop::Null)
    }
    pub fn double(&self, at: usize) -> Outcome<f64> {
        self.get(at).double().ok_or(Stop::Null)
    }
}

/// # Safety
///
/// `pointer` is null or points at `length` items that live for `'a`.
unsafe fn slice<'a, T>(pointer: *const T, length: c_int) -> &'a [T] {
    match usize::try_from(length) {
        // SAFETY: as the caller promises.
        Ok(length) if length > 0 && !pointer.is_null() => unsafe {
            std::slice::from_raw_parts(pointer, length)
        },
        _ => &[],
    }
}

/// Arguments of a call that has more than SQLite passes: copies, which end with this.
struct Gathered(Vec<*mut ffi::sqlite3_value>);

/// What tells SQLite's pointers to them from others.
const GATHERED: &std::ffi::CStr = c"many_arguments";

impl Gathered {
    /// All arguments of a call that was given them in parts. None: these are the arguments.
    fn of(values: &[*mut ffi::sqlite3_value]) -> Option<Vec<*mut ffi::sqlite3_value>> {
        let first = *values.first()?;
        // SAFETY: SQLite gives valid values; a pointer of this type is from `gather`, and lives as long as its value.
        unsafe {
            if ffi::sqlite3_value_type(first) != ffi::SQLITE_NULL {
                return None;
            }
            let part = |value| ffi::sqlite3_value_pointer(value, GATHERED.as_ptr()).cast::<Self>().as_ref();
            part(first)?;
            Some(values.iter().filter_map(|&value| part(value)).flat_map(|part| &part.0).copied().collect())
        }
    }
}

impl Drop for Gathered {
    fn drop(&mut self) {
        for &value in &self.0 {
            // SAFETY: each is from `sqlite3_value_dup`, and nobody else has it.
            unsafe { ffi::sqlite3_value_free(value) }
        }
    }
}

/// `many_arguments(…)`: a part of the arguments of another function.
///
/// # Safety
///
/// As [`call_scalar`].
unsafe extern "C" fn gather(
    context: *mut ffi::sqlite3_context,
    count: c_int,
    values: *mut *mut ffi::sqlite3_value,
) {
    // SAFETY: `values` points at `count` values; SQLite calls `destroy` once, with this pointer.
    unsafe {
        let copies = slice(values, count).iter().map(|&value| ffi::sqlite3_value_dup(value)).collect();
        let part = Box::into_raw(Box::new(Gathered(copies))).cast();
        ffi::sqlite3_result_pointer(context, part, GATHERED.as_ptr(), Some(destroy::<Gathered>));
    }
}

/// A function of one row.
pub type Scalar = fn(&Args<'_>, &Context) -> Outcome;

/// The state of an aggregate over one group.
pub(super) trait Aggregate {
    /// Takes a row; one that stops with NULL does not count.
    fn step(&mut self, args: &Args<'_>) -> Outcome<()>;
    /// A window moves on: takes back a row that it has taken.
    fn undo(&mut self, _args: &Args<'_>) -> Outcome<()> {
        Err(SqlError::internal("no function of a window").into())
    }
    /// The result so far; more than once in a window.
    fn finish(&mut self, ctx: &Context) -> Outcome;
}

/// Makes the state of an aggregate.
pub(super) type MakeAggregate = fn() -> Box<dyn Aggregate>;

/// SQLite's own subtype of JSON.
const JSON: c_uint = b'J' as c_uint;

/// The same arguments give the same result while a statement runs.
pub(super) const STABLE: c_int = ffi::SQLITE_DETERMINISTIC;
/// Text that the function gives is a JSON document, and it tells documents among its arguments from strings.
/// SQLite passes subtypes on only between functions that say they use them.
pub(super) const DOCUMENT: c_int = TELLS_DOCUMENTS | ffi::SQLITE_RESULT_SUBTYPE;
/// It only tells them.
pub(super) const TELLS_DOCUMENTS: c_int = ffi::SQLITE_SUBTYPE;

/// What SQLite keeps for a function and gives back at every call.
struct Entry {
    name: &'static str,
    ctx: Context,
    kill: Arc<Kill>,
    function: Function,
}

impl Entry {
    fn set_result(&self, context: *mut ffi::sqlite3_context, result: Outcome) {
        let failed = match result {
            Ok(value) => self.set_value(context, &value).err(),
            Err(Stop::Null) => self.set_value(context, &Value::Null).err(),
            Err(Stop::Error(error)) => Some(error),
        };
        if let Some(error) = failed {
            self.ctx.session.lock().error = Some(error);
            // SAFETY: `context` is the running call's.
            unsafe { ffi::sqlite3_result_error(context, c"error in a function".as_ptr(), -1) };
        }
    }

    fn set_value(&self, context: *mut ffi::sqlite3_context, value: &Value) -> SqlResult<()> {
        let (string, text) = match value {
            Value::Text(text) => (text.as_bytes(), true),
            Value::Bytes(bytes) => (&bytes[..], false),
            _ => (&[][..], false),
        };
        // SAFETY: `context` is the running call's; SQLITE_TRANSIENT makes SQLite copy what the pointers name.
        unsafe {
            let (start, length, copied) = (string.as_ptr(), string.len() as u64, ffi::SQLITE_TRANSIENT());
            match value {
                Value::Null => ffi::sqlite3_result_null(context),
                Value::Int(value) => ffi::sqlite3_result_int64(context, *value),
                Value::UInt(value) => ffi::sqlite3_result_int64(context, *value as i64),
                Value::Double(value) => ffi::sqlite3_result_double(context, *value),
                _ if string.len() >= SHARED_BYTES_MIN => {
                    // SQLite looks for an interruption only between rows, and one row may have thousands of such calls.
                    self.kill.check()?;
                    large::hold(string.len())?;
                    set_large_result(context, string, text)?;
                }
                Value::Text(_) => {
                    ffi::sqlite3_result_text64(context, start.cast(), length, copied, ffi::SQLITE_UTF8 as u8);
                }
                Value::Bytes(_) => ffi::sqlite3_result_blob64(context, start.cast(), length, copied),
            }
            if text && self.function.flags & ffi::SQLITE_RESULT_SUBTYPE != 0 {
                ffi::sqlite3_result_subtype(context, JSON);
            }
        }
        Ok(())
    }
}

/// Limits the result of each of MySQL's functions, so that nested calls of those that grow by a small factor come to an end.
fn limited(args: &Args<'_>, value: Value) -> Outcome {
    if let Cell::Text(bytes) | Cell::Bytes(bytes) = Cell::from(&value)
        && bytes.len() >= SHARED_BYTES_MIN
        && args.1.name.starts_with("my_")
        && bytes.len() > args.longest()
    {
        args.fits_in_memory(bytes.len())?;
    }
    Ok(value)
}

/// A panic must not unwind into C.
fn caught<T>(call: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
    catch_unwind(AssertUnwindSafe(call))
        .unwrap_or_else(|_| Err(Stop::Error(SqlError::internal("a function failed"))))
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
        let entry = &*ffi::sqlite3_user_data(context).cast::<Entry>();
        (entry, slice(values, count))
    };
    let Kind::Scalar(function) = entry.function.kind else { return };
    let gathered = Gathered::of(values);
    let args = Args(gathered.as_deref().unwrap_or(values), entry);
    entry.set_result(context, caught(|| limited(&args, function(&args, &entry.ctx)?)));
}

type State = Box<dyn Aggregate>;

/// An aggregate gets a row, or with `BACK` gives one back, as a window moves on.
///
/// # Safety
///
/// As [`call_scalar`].
unsafe extern "C" fn take_row<const BACK: bool>(
    context: *mut ffi::sqlite3_context,
    count: c_int,
    values: *mut *mut ffi::sqlite3_value,
) {
    // SAFETY: as in `call_scalar`; the aggregate context is zeroed memory of the size asked for, and holds
    // either null or a pointer from `Box::into_raw` below.
    let (entry, args, slot) = unsafe {
        let entry = &*ffi::sqlite3_user_data(context).cast::<Entry>();
        let slot = ffi::sqlite3_aggregate_context(context, size_of::<*mut State>() as c_int);
        (entry, Args(slice(values, count), entry), slot.cast::<*mut State>())
    };
    let (Kind::Aggregate(make), false) = (entry.function.kind, slot.is_null()) else { return };
    // SAFETY: `slot` is valid and aligned (SQLite aligns to 8 bytes) and nobody else uses it now.
    let state = unsafe {
        if (*slot).is_null() {
            *slot = Box::into_raw(Box::new(make()));
        }
        &mut **slot
    };
    if let Err(Stop::Error(error)) = caught(|| if BACK { state.undo(&args) } else { state.step(&args) }) {
        entry.set_result(context, Err(Stop::Error(error)));
    }
}

/// An aggregate gives its result so far, and with `LAST` ends.
///
/// # Safety
///
/// As [`call_scalar`].
unsafe extern "C" fn give_result<const LAST: bool>(context: *mut ffi::sqlite3_context) {
    // SAFETY: as in `take_row`; with size 0 the context is null if no row came.
    let (entry, slot) = unsafe {
        let entry = &*ffi::sqlite3_user_data(context).cast::<Entry>();
        (entry, ffi::sqlite3_aggregate_context(context, 0).cast::<*mut State>().as_mut())
    };
    let Kind::Aggregate(make) = entry.function.kind else { return };
    // SAFETY: a pointer in the slot is from `Box::into_raw`, and nobody else uses it now.
    let result = match slot.as_ref().and_then(|state| unsafe { state.as_mut() }) {
        Some(state) => caught(|| state.finish(&entry.ctx)),
        None => caught(|| make().finish(&entry.ctx)),
    };
    if let Some(state) = slot.filter(|state| LAST && !state.is_null()) {
        // SAFETY: it is taken back once, here.
        drop(unsafe { Box::from_raw(std::mem::replace(state, std::ptr::null_mut())) });
    }
    entry.set_result(context, result);
}

/// # Safety
///
/// `data` is from `Box::into_raw` of a `T`, and SQLite calls this once.
unsafe extern "C" fn destroy<T>(data: *mut c_void) {
    // SAFETY: as above.
    drop(unsafe { Box::from_raw(data.cast::<T>()) });
}

/// A function as SQLite is to know it.
#[derive(Clone, Copy)]
pub(super) struct Function {
    pub(super) flags: c_int,
    /// Their number, or -1 for any (DISTINCT needs exactly one).
    pub(super) arguments: c_int,
    pub(super) kind: Kind,
    /// It knows nothing but what it is given.
    pub(super) looks_at_operands: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Kind {
    Scalar(Scalar),
    /// Hands arguments on to another function.
    Gathered,
    Aggregate(MakeAggregate),
}

impl Function {
    /// One that takes any number of arguments.
    pub(super) fn of_rows(call: Scalar, flags: c_int) -> Self {
        Self::new(Kind::Scalar(call), -1, flags)
    }
    pub(super) fn new(kind: Kind, arguments: c_int, flags: c_int) -> Self {
        Self { flags, arguments, kind, looks_at_operands: false }
    }
    pub(super) fn register(
        self,
        connection: &Connection,
        ctx: &Context,
        name: &'static str,
    ) -> SqlResult<()> {
        let c_name = CString::new(name).map_err(SqlError::internal)?;
        let (db, name_of) = (unsafe { connection.handle() }, c_name.as_ptr());
        let (arguments, flags) = (self.arguments, ffi::SQLITE_UTF8 | ffi::SQLITE_INNOCUOUS | self.flags);
        let kill = ctx.session.lock().kill.clone();
        let entry = Box::into_raw(Box::new(Entry { name, ctx: ctx.clone(), kill, function: self })).cast();
        let forget = Some(destroy::<Entry> as unsafe extern "C" fn(*mut c_void));
        let call: Option<Call> = match self.kind {
            Kind::Scalar(_) => Some(call_scalar),
            Kind::Gathered => Some(gather),
            Kind::Aggregate(_) => None,
        };
        // SAFETY: the connection is open; SQLite owns the entry from here on, also when this fails.
        let code = unsafe {
            match call {
                Some(_) => ffi::sqlite3_create_function_v2(
                    db, name_of, arguments, flags, entry, call, None, None, forget,
                ),
                None => ffi::sqlite3_create_window_function(
                    db,
                    name_of,
                    arguments,
                    flags,
                    entry,
                    Some(take_row::<false>),
                    Some(give_result::<true>),
                    Some(give_result::<false>),
                    Some(take_row::<true>),
                    forget,
                ),
            }
        };
        if code == ffi::SQLITE_OK {
            Ok(())
        } else {
            Err(SqlError::internal(format!("function {name}: {code}")))
        }
    }
}

type Call = unsafe extern "C" fn(*mut ffi::sqlite3_context, c_int, *mut *mut ffi::sqlite3_value);
