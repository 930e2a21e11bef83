//! MySQL's functions for SQLite: what the translator writes into SQL is here under one name each.
#![allow(
    missing_docs,
    reason = "only the crates of the SQL layer use it: comments stand where names do not tell"
)]

mod aggregate;
mod calendar;
mod clock;
mod date;
mod digest;
mod documents;
mod format;
mod geometry;
mod info;
mod json;
mod json_table;
mod large_results;
mod number;
mod packet;
mod pattern;
mod raw;
mod secret;
mod signature;
mod text;
mod wide;
mod xml;

use std::collections::{HashMap, HashSet};
use std::ffi::c_int;
use std::sync::OnceLock;

use node_sql_catalog::context::{Context, Level};
use node_sql_types::error::SqlResult;
use rusqlite::Connection;

pub use digest::base64;
pub use flate2::Crc;
pub use format::formatted;
pub use json_table::{Instead, JsonColumn, JsonRows};
pub use large_results::{SHARED_BYTES_MIN, set_large_result};
pub use raw::{Args, Outcome, Scalar};
use raw::{DOCUMENT, Function, Kind, STABLE, TELLS_DOCUMENTS};
pub use signature::{
    Facts, Gives, Length, LengthOf, MANY, Nullable, Operand, Operands, PASSED, Signature, Takes, signatures,
};

/// Of a string that is not all of the kind, or too long for it, the statement takes the beginning, and warns.
fn warn_of_cut(ctx: &Context, kind: &str, text: &str) {
    ctx.session.lock().warn(Level::Warning, 1292, format!("Truncated incorrect {kind} value: '{text}'"));
}

/// What a file has: MySQL's functions, what the translator asks for beside them, how SQLite is to treat both, and whether they
/// know nothing but what they are given.
type File = (&'static [signature::Function], &'static [(&'static str, Scalar)], c_int, bool);

const FILES: &[File] = &[
    (calendar::FUNCTIONS, calendar::HELPERS, STABLE, true),
    (date::FUNCTIONS, date::HELPERS, STABLE, true),
    (digest::FUNCTIONS, digest::HELPERS, STABLE, true),
    (format::FUNCTIONS, format::HELPERS, STABLE, true),
    (number::FUNCTIONS, number::HELPERS, STABLE, true),
    (&[], pattern::HELPERS, STABLE, true),
    (text::FUNCTIONS, text::HELPERS, STABLE, true),
    (&[], clock::HELPERS, STABLE, false),
    (geometry::FUNCTIONS, &[], STABLE, false),
    (info::FUNCTIONS, info::HELPERS, STABLE, false),
    (info::VOLATILE, info::VOLATILE_HELPERS, 0, false),
    (secret::FUNCTIONS, &[], STABLE, false),
    (secret::VOLATILE, &[], 0, false),
    (xml::FUNCTIONS, &[], STABLE, false),
    (documents::FUNCTIONS, json_table::HELPERS, STABLE | TELLS_DOCUMENTS, false),
    (json::FUNCTIONS, json::HELPERS, STABLE | TELLS_DOCUMENTS, false),
    (&[], json::DOCUMENTS, STABLE | DOCUMENT, false),
];

/// What SQLite may be asked for, by its name there.
fn all() -> &'static HashMap<String, Vec<Function>> {
    static ALL: OnceLock<HashMap<String, Vec<Function>>> = OnceLock::new();
    ALL.get_or_init(|| {
        let mut all: HashMap<String, Vec<Function>> = HashMap::new();
        let mut add = |name: String, function| all.entry(name).or_default().push(function);
        for (functions, helpers, flags, looks_at_operands) in FILES.iter().copied() {
            let scalar = |call, flags| Function { looks_at_operands, ..Function::of_rows(call, flags) };
            for function in functions {
                let gives = function.signature().map(|signature| signature.gives);
                let flags = flags | if let Some(Gives::Json) = gives { DOCUMENT } else { 0 };
                function.names().for_each(|name| add(format!("my_{name}"), scalar(function.call, flags)));
            }
            helpers.iter().for_each(|(name, call)| add((*name).to_owned(), scalar(*call, flags)));
        }
        add("many_arguments".to_owned(), Function::new(Kind::Gathered, -1, STABLE | TELLS_DOCUMENTS));
        for (flags, functions) in [(0, aggregate::AGGREGATES), (DOCUMENT, json::AGGREGATES)] {
            for (name, arguments, make) in functions {
                add((*name).to_owned(), Function::new(Kind::Aggregate(*make), *arguments, flags));
            }
        }
        all
    })
}

fn functions() -> impl Iterator<Item = &'static signature::Function> {
    FILES.iter().flat_map(|(functions, ..)| *functions)
}

/// Whether a function looks at something else than its arguments, or at chance.
pub fn looks_around(name: &str) -> bool {
    let all = [info::FUNCTIONS, info::VOLATILE, secret::VOLATILE];
    all.into_iter().flatten().any(|function| function.names().any(|own| own == name))
}

/// Whether the functions in a statement know nothing but what they are given.
pub fn looks_at_operands(sql: &str) -> bool {
    words(sql).filter_map(|word| all().get(word)).flatten().all(|function| function.looks_at_operands)
}

fn words(sql: &str) -> impl Iterator<Item = &str> {
    sql.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
}

/// Those that SQLite would answer itself, in its own way, if ours were not there.
fn of_sqlite() -> &'static [&'static str] {
    static SHARED: OnceLock<Vec<&'static str>> = OnceLock::new();
    SHARED.get_or_init(|| {
        let names = || -> rusqlite::Result<Vec<String>> {
            let plain = Connection::open_in_memory()?;
            let mut listed = plain.prepare("SELECT DISTINCT name FROM pragma_function_list")?;
            listed.query_map((), |row| row.get(0))?.collect()
        };
        let names = names().expect("SQLite lists its functions");
        all().keys().map(String::as_str).filter(|name| names.iter().any(|own| own == name)).collect()
    })
}

/// Functions that only one kind of connection has, by their names.
pub type Others = &'static [(&'static str, Scalar)];

/// The functions that a connection has. Hundreds of them took most of an idle session's memory, so it gets those that its
/// statements name.
pub struct Registered {
    names: HashSet<&'static str>,
    others: Others,
}

impl Registered {
    /// Begins with those that must not be missed.
    ///
    /// # Errors
    ///
    /// Those of SQLite, which there are none of in practice.
    pub fn new(connection: &Connection, context: &Context, others: Others) -> SqlResult<Registered> {
        let mut registered = Registered { names: HashSet::new(), others };
        of_sqlite().iter().try_for_each(|name| registered.add(connection, context, name))?;
        Ok(registered)
    }
    fn add(&mut self, connection: &Connection, context: &Context, name: &'static str) -> SqlResult<()> {
        self.names.insert(name);
        all()[name].iter().try_for_each(|function| function.register(connection, context, name))
    }
    /// Adds those that a statement names, for one that SQLite has refused. False if none was missing.
    ///
    /// # Errors
    ///
    /// As [`Registered::new`].
    pub fn add_named(&mut self, connection: &Connection, context: &Context, sql: &str) -> SqlResult<bool> {
        let before = self.names.len();
        for word in words(sql) {
            if self.names.contains(word) {
                continue;
            }
            if let Some((name, _)) = all().get_key_value(word) {
                self.add(connection, context, name)?;
            } else if let Some((name, call)) = self.others.iter().find(|(name, _)| *name == word) {
                self.names.insert(name);
                Function::of_rows(*call, STABLE).register(connection, context, name)?;
            }
        }
        Ok(self.names.len() > before)
    }
}
