//! MySQL's built-in functions, implemented as SQLite functions under the names that the MySQL-to-SQLite
//! translator uses for them.
#![allow(
    missing_docs,
    reason = "internal to the SQL layer; items are documented where their names are not enough"
)]

mod aggregate;
mod assignment;
mod big_decimal;
mod calendar;
mod clock;
mod crypto;
mod date;
mod date_format;
mod division;
mod float_aggregates;
mod geometry;
mod gtid;
mod hashing;
mod json;
mod json_aggregates;
mod json_conversion;
mod json_merge_search;
mod json_path;
mod json_schema;
mod json_table;
mod json_temporal;
mod number;
mod number_format;
mod partition_hash;
mod regexp;
mod regexp_case_folding;
mod regexp_syntax;
mod result_limits;
mod session_info;
mod signature;
mod sqlite_binding;
mod string;
mod xml;
mod zero_copy_results;

use std::collections::{HashMap, HashSet};
use std::ffi::c_int;
use std::sync::OnceLock;

use node_error_codes::ER_TRUNCATED_WRONG_VALUE;
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::{SqlResult, WarningLevel};
use rusqlite::Connection;

use sqlite_binding::{DETERMINISTIC, FunctionKind, READS_JSON_SUBTYPE, RETURNS_JSON, SqliteFunction};

pub use date_format::max_formatted_length;
pub use division::quotient_scale;
pub use flate2::Crc;
pub use hashing::base64;
pub use json_conversion::json_conversion_kind;
pub use signature::{
    ArgType, Argument, MAX_DIRECT_ARGS, MaxLengthFn, MaxResultLength, Nullability, OperandInfo, Operands,
    ParameterRule, Property, ResultMetadata, ReturnType, Signature, UNLIMITED_ARGS, Volatility,
    declared_names, signatures,
};
pub use sqlite_binding::{Args, FunctionResult, ScalarFn};
pub use zero_copy_results::{MIN_SHARED_BYTES, set_large_result};

/// Raises warning 1292 for a string of which only a prefix was used, because the rest was invalid or too
/// long.
fn warn_truncated(ctx: &SessionContext, kind: &str, value: &str) {
    ctx.session.lock().warn(
        WarningLevel::Warning,
        ER_TRUNCATED_WRONG_VALUE,
        format!("Truncated incorrect {kind} value: '{value}'"),
    );
}

/// One module's MySQL functions, its internal helper functions, their SQLite flags, and whether constant
/// folding may call them. A function's [`Volatility`] overrides the last two.
type FunctionGroup =
    (&'static [signature::BuiltinFunction], &'static [(&'static str, ScalarFn)], c_int, bool);

const FUNCTION_GROUPS: &[FunctionGroup] = &[
    (calendar::FUNCTIONS, calendar::HELPERS, DETERMINISTIC, true),
    (date::FUNCTIONS, date::HELPERS, DETERMINISTIC, true),
    (hashing::FUNCTIONS, hashing::HELPERS, DETERMINISTIC, true),
    (date_format::FUNCTIONS, date_format::HELPERS, DETERMINISTIC, true),
    (number::FUNCTIONS, number::HELPERS, DETERMINISTIC, true),
    (&[], regexp::HELPERS, DETERMINISTIC, true),
    (string::FUNCTIONS, string::HELPERS, DETERMINISTIC, true),
    (&[], assignment::HELPERS, DETERMINISTIC, false),
    (&[], partition_hash::HELPERS, DETERMINISTIC, false),
    (&[], clock::HELPERS, DETERMINISTIC, false),
    (geometry::FUNCTIONS, &[], DETERMINISTIC, false),
    (session_info::FUNCTIONS, session_info::HELPERS, DETERMINISTIC, false),
    (&[], session_info::VOLATILE_HELPERS, 0, false),
    (crypto::FUNCTIONS, &[], DETERMINISTIC, false),
    (gtid::FUNCTIONS, &[], DETERMINISTIC, true),
    (xml::FUNCTIONS, &[], DETERMINISTIC, false),
    (json_merge_search::FUNCTIONS, json_table::HELPERS, DETERMINISTIC | READS_JSON_SUBTYPE, false),
    (json_schema::FUNCTIONS, &[], DETERMINISTIC | READS_JSON_SUBTYPE, false),
    (json::FUNCTIONS, json::HELPERS, DETERMINISTIC | READS_JSON_SUBTYPE, false),
    (&[], json_temporal::HELPERS, DETERMINISTIC | READS_JSON_SUBTYPE, false),
    (&[], json_conversion::HELPERS, DETERMINISTIC | READS_JSON_SUBTYPE, false),
    (&[], json_merge_search::JSON_RESULT_HELPERS, DETERMINISTIC | RETURNS_JSON, false),
    (&[], json::JSON_RESULT_HELPERS, DETERMINISTIC | RETURNS_JSON, false),
];

/// Returns the SQLite function for a member of a group that has these flags and this purity.
fn sqlite_function(function: &signature::BuiltinFunction, mut flags: c_int, is_pure: bool) -> SqliteFunction {
    let signature = function.signature();
    let volatility = signature.volatility(0);
    if volatility >= Volatility::Changing {
        flags &= !DETERMINISTIC;
    }
    if let ReturnType::JsonDocument = signature.return_type {
        flags |= RETURNS_JSON;
    }
    let is_pure = is_pure && volatility == Volatility::Immutable;
    SqliteFunction { is_pure, ..SqliteFunction::scalar(function.call, flags) }
}

/// Returns all function implementations, keyed by their SQLite name.
fn function_registry() -> &'static HashMap<String, Vec<SqliteFunction>> {
    static ALL: OnceLock<HashMap<String, Vec<SqliteFunction>>> = OnceLock::new();
    ALL.get_or_init(|| {
        let mut registry: HashMap<String, Vec<SqliteFunction>> = HashMap::new();
        let mut add = |name: String, function| registry.entry(name).or_default().push(function);
        for (functions, helpers, flags, is_pure) in FUNCTION_GROUPS.iter().copied() {
            for function in functions {
                let scalar = || sqlite_function(function, flags, is_pure);
                function.names().for_each(|name| add(format!("my_{name}"), scalar()));
            }
            for (name, call) in helpers {
                add((*name).to_owned(), SqliteFunction { is_pure, ..SqliteFunction::scalar(*call, flags) });
            }
        }
        add(
            "many_arguments".to_owned(),
            SqliteFunction::new(FunctionKind::ArgumentPack, -1, DETERMINISTIC | READS_JSON_SUBTYPE),
        );
        for (flags, functions) in [
            (0, aggregate::AGGREGATES),
            (0, float_aggregates::AGGREGATES),
            (RETURNS_JSON, json_aggregates::AGGREGATES),
        ] {
            for (name, arguments, make) in functions {
                add(
                    (*name).to_owned(),
                    SqliteFunction::new(FunctionKind::Aggregate(*make), *arguments, flags),
                );
            }
        }
        registry
    })
}

fn functions() -> impl Iterator<Item = &'static signature::BuiltinFunction> {
    FUNCTION_GROUPS.iter().flat_map(|(functions, ..)| *functions)
}

/// Returns whether every function in the SQL text depends only on its arguments.
pub fn uses_only_pure_functions(sql: &str) -> bool {
    identifiers(sql)
        .filter_map(|word| function_registry().get(word))
        .flatten()
        .all(|function| function.is_pure)
}

fn identifiers(sql: &str) -> impl Iterator<Item = &str> {
    sql.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
}

/// Returns the functions of this crate that have the same name as a SQLite built-in. Unless they are
/// registered in advance, SQLite silently uses its own version.
fn sqlite_builtin_overrides() -> &'static [&'static str] {
    static SHARED: OnceLock<Vec<&'static str>> = OnceLock::new();
    SHARED.get_or_init(|| {
        let names = || -> rusqlite::Result<Vec<String>> {
            let plain = Connection::open_in_memory()?;
            let mut listed = plain.prepare("SELECT DISTINCT name FROM pragma_function_list")?;
            listed.query_map((), |row| row.get(0))?.collect()
        };
        let names = names().expect("SQLite lists its functions");
        function_registry()
            .keys()
            .map(String::as_str)
            .filter(|name| names.iter().any(|own| own == name))
            .collect()
    })
}

/// Additional SQL functions, with their names, that a caller registers only on its own SQLite connections.
/// The flag says whether SQLite may evaluate a call with constant arguments only once.
pub type ExtraFunctions = &'static [(&'static str, ScalarFn, bool)];

/// The functions registered on a SQLite connection. They are registered on first use, because registering
/// hundreds up front would dominate an idle session's memory.
pub struct RegisteredFunctions {
    names: HashSet<&'static str>,
    extra_functions: ExtraFunctions,
}

impl RegisteredFunctions {
    /// Registers the functions that override SQLite built-ins.
    ///
    /// # Errors
    ///
    /// SQLite registration errors, which do not occur in practice.
    pub fn new(
        connection: &Connection,
        context: &SessionContext,
        extra_functions: ExtraFunctions,
    ) -> SqlResult<RegisteredFunctions> {
        let mut registered = RegisteredFunctions { names: HashSet::new(), extra_functions };
        sqlite_builtin_overrides()
            .iter()
            .try_for_each(|name| registered.register(connection, context, name))?;
        Ok(registered)
    }
    fn register(
        &mut self,
        connection: &Connection,
        context: &SessionContext,
        name: &'static str,
    ) -> SqlResult<()> {
        self.names.insert(name);
        function_registry()[name].iter().try_for_each(|function| function.register(connection, context, name))
    }
    /// Registers the functions named in a statement that SQLite failed to prepare. Returns false if all of
    /// them were already registered.
    ///
    /// # Errors
    ///
    /// Fails if SQLite rejects a registration, which does not occur in practice.
    pub fn register_referenced(
        &mut self,
        connection: &Connection,
        context: &SessionContext,
        sql: &str,
    ) -> SqlResult<bool> {
        let before = self.names.len();
        for word in identifiers(sql) {
            if self.names.contains(word) {
                continue;
            }
            if let Some((name, _)) = function_registry().get_key_value(word) {
                self.register(connection, context, name)?;
            } else if let Some((name, call, is_deterministic)) =
                self.extra_functions.iter().find(|(name, ..)| *name == word)
            {
                self.names.insert(name);
                SqliteFunction::scalar(*call, if *is_deterministic { DETERMINISTIC } else { 0 })
                    .register(connection, context, name)?;
            }
        }
        Ok(self.names.len() > before)
    }
}
