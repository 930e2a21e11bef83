//! SQLite's SQL as a tree. Its text is written once, when a query is finished, and what is bound gets its number then.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use node_sql_catalog::plan::Bind;
use node_sql_types::literals::lower_hex;

/// Small pieces become parts of what they are put into.
const SMALL: usize = 4;

/// A piece of SQLite's SQL.
#[derive(Clone, Debug)]
pub(crate) struct Sql(Arc<Tree>);

#[derive(Debug, Default)]
struct Tree {
    parts: Vec<Part>,
    /// About as many as its text will have.
    bytes: usize,
    /// A COLLATE stands somewhere in it, which to SQLite counts for all of it.
    collates: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Part {
    Text(Cow<'static, str>),
    /// ` COLLATE name`
    Collate(&'static str),
    Bind(Arc<Bind>),
    /// No text of its own: here a text has to be a number, and is none.
    NoNumber(Arc<str>),
    Sql(Sql),
}

/// SQL as a template, each of whose `{}` stands for a part.
macro_rules! sql {
    ($template:literal $(,)?) => { $crate::sql::Sql::text($template) };
    ($template:literal, $($part:expr),+ $(,)?) => {
        $crate::sql::Sql::of($template, [$($crate::sql::Sql::from($part)),+])
    };
}
pub(crate) use sql;

impl PartialEq for Sql {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.parts == other.0.parts
    }
}

impl Default for Sql {
    fn default() -> Self {
        Tree::default().done()
    }
}

impl Tree {
    fn text(&mut self, text: impl Into<Cow<'static, str>>) {
        let text = text.into();
        if !text.is_empty() {
            self.bytes = self.bytes.saturating_add(text.len());
            self.parts.push(Part::Text(text));
        }
    }
    fn add(&mut self, part: Sql) {
        let tree = &part.0;
        self.bytes = self.bytes.saturating_add(tree.bytes);
        self.collates |= tree.collates;
        match tree.parts.len() <= SMALL {
            true => self.parts.extend_from_slice(&tree.parts),
            false => self.parts.push(Part::Sql(part)),
        }
    }
    fn done(self) -> Sql {
        Sql(Arc::new(self))
    }
}

impl Sql {
    pub(crate) fn text(text: impl Into<Cow<'static, str>>) -> Self {
        let mut tree = Tree::default();
        tree.text(text);
        tree.done()
    }
    pub(crate) fn null() -> Self {
        Self::text("NULL")
    }
    pub(crate) fn of<const N: usize>(template: &'static str, parts: [Self; N]) -> Self {
        let mut tree = Tree::default();
        let mut texts = template.split("{}");
        tree.text(texts.next().unwrap_or_default());
        for (part, text) in parts.into_iter().zip(&mut texts) {
            tree.add(part);
            tree.text(text);
        }
        debug_assert!(texts.next().is_none(), "{template} has more places than parts");
        tree.done()
    }
    /// ` WORD clause`, if there is one.
    pub(crate) fn clause(word: &'static str, clause: Option<&Self>) -> Self {
        clause.filter(|sql| !sql.is_empty()).map(|sql| sql!(" {} {}", word, sql)).unwrap_or_default()
    }
    pub(crate) fn bound(bind: Bind) -> Self {
        Self::shared(Arc::new(bind))
    }
    pub(crate) fn shared(bind: Arc<Bind>) -> Self {
        let parts = vec![Part::Bind(bind)];
        Tree { parts, bytes: 4, collates: false }.done()
    }
    /// ` COLLATE name`
    pub(crate) fn collation(name: &'static str) -> Self {
        Tree { parts: vec![Part::Collate(name)], bytes: name.len() + 9, collates: true }.done()
    }
    /// The same SQL, with a note that this text had to be a number and is none.
    pub(crate) fn with_no_number(self, text: &str) -> Self {
        let mut tree = Tree { parts: vec![Part::NoNumber(text.into())], ..Tree::default() };
        tree.add(self);
        tree.done()
    }
    pub(crate) fn join(parts: impl IntoIterator<Item = Self>, between: &'static str) -> Self {
        let mut tree = Tree::default();
        for (n, part) in parts.into_iter().enumerate() {
            if n > 0 {
                tree.text(between);
            }
            tree.add(part);
        }
        tree.done()
    }
    /// `(… COLLATE name)`
    pub(crate) fn collate(&self, name: &'static str) -> Self {
        sql!("({}{})", self, Self::collation(name))
    }
    /// The collation that SQLite takes for all of it, if that is the last thing said.
    pub(crate) fn last_collation(&self) -> Option<&'static str> {
        match self.0.parts.as_slice() {
            [.., Part::Collate(name), Part::Text(end)] if end == ")" => Some(name),
            [Part::Sql(only)] => only.last_collation(),
            _ => None,
        }
    }
    pub(crate) fn collates(&self) -> bool {
        self.0.collates
    }
    pub(crate) fn is_empty(&self) -> bool {
        self.0.parts.is_empty()
    }
    /// Whether it is nothing but a value that is bound.
    pub(crate) fn is_bound(&self) -> bool {
        matches!(self.0.parts.as_slice(), [Part::Bind(_)])
    }
    /// About how long its text will be.
    pub(crate) fn bytes(&self) -> usize {
        self.0.bytes
    }
    /// `parameters_max`: further values are asked for. See [`node_sql_catalog::plan::PARAMETERS_MAX`].
    pub(crate) fn write(&self, parameters_max: usize) -> Written {
        let mut writer = Writer { parameters_max, ..Writer::default() };
        writer.written.text.reserve(self.bytes());
        writer.add(self);
        writer.written
    }
}

/// The text of SQL and what is bound to its parameters.
#[derive(Debug, Default)]
pub(crate) struct Written {
    pub(crate) text: String,
    pub(crate) binds: Vec<Bind>,
    /// The first text that had to be a number and is none.
    pub(crate) no_number: Option<Arc<str>>,
}

#[derive(Default)]
struct Writer {
    written: Written,
    parameters_max: usize,
    /// The places of constants; of clients' parameters; and of all others, of which there are few.
    constants: HashMap<*const Bind, usize>,
    parameters: HashMap<usize, usize>,
    others: Vec<usize>,
}

impl Writer {
    fn add(&mut self, sql: &Sql) {
        for part in &sql.0.parts {
            match part {
                Part::Text(text) => self.written.text.push_str(text),
                Part::Collate(name) => {
                    self.written.text.push_str(" COLLATE ");
                    self.written.text.push_str(name);
                }
                Part::Bind(bind) => self.bind(bind),
                Part::NoNumber(text) => {
                    self.written.no_number.get_or_insert_with(|| text.clone());
                }
                Part::Sql(sql) => self.add(sql),
            }
        }
    }
    fn bind(&mut self, bind: &Arc<Bind>) {
        let next = self.written.binds.len();
        let place = match &**bind {
            Bind::Constant(_) => *self.constants.entry(Arc::as_ptr(bind)).or_insert(next),
            Bind::Parameter(number) => *self.parameters.entry(*number).or_insert(next),
            other => match self.others.iter().find(|place| self.written.binds[**place] == *other) {
                Some(place) => *place,
                None => {
                    self.others.push(next);
                    next
                }
            },
        };
        if place == next {
            self.written.binds.push((**bind).clone());
        }
        let text = match place.checked_sub(self.parameters_max) {
            None => format!("?{}", place + 1),
            Some(beyond) => format!("bound_value({beyond})"),
        };
        self.written.text.push_str(&text);
    }
}

impl From<&Sql> for Sql {
    fn from(sql: &Sql) -> Self {
        sql.clone()
    }
}

impl From<String> for Sql {
    fn from(text: String) -> Self {
        Self::text(text)
    }
}

impl From<&String> for Sql {
    fn from(text: &String) -> Self {
        Self::text(text.clone())
    }
}

impl From<&str> for Sql {
    fn from(text: &str) -> Self {
        Self::text(text.to_owned())
    }
}

macro_rules! from_numbers {
    ($($number:ty)*) => {
        $(impl From<$number> for Sql {
            fn from(number: $number) -> Self {
                Self::text(number.to_string())
            }
        })*
    };
}
from_numbers!(u8 u16 u32 u64 usize i32 i64 i128);

/// A quoted identifier of SQLite.
pub(crate) fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// A quoted string of SQLite, for names of functions' options.
pub(crate) fn quote_text(text: &str) -> String {
    if text.contains('\0') {
        // SQLite's statements end there.
        return format!("CAST(x'{}' AS TEXT)", lower_hex(text.as_bytes()));
    }
    format!("'{}'", text.replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use node_sql_types::types::Value;

    #[test]
    fn parameters_are_numbered_as_they_come_and_equal_ones_have_one_number() {
        let (first, second) = (Sql::bound(Bind::Parameter(0)), Sql::bound(Bind::Parameter(1)));
        let constant = Sql::bound(Bind::Constant(Value::Int(7)));
        let all =
            sql!("{} = {} OR {} = {}", &second, &constant, sql!("f({},{})", &first, &second), &constant);
        let written = all.write(10);
        assert_eq!(written.text, "?1 = ?2 OR f(?3,?1) = ?2");
        assert_eq!(written.binds, [Bind::Parameter(1), Bind::Constant(Value::Int(7)), Bind::Parameter(0)]);
        assert_eq!(all.write(1).text, "?1 = bound_value(0) OR f(bound_value(1),?1) = bound_value(0)");
    }

    #[test]
    fn the_last_collation_counts_for_all() {
        let name = sql!("t0.c1").collate("nocase");
        assert_eq!(name.last_collation(), Some("nocase"));
        assert_eq!(sql!("max({}{})", sql!("t0.c1"), Sql::collation("dec")).last_collation(), Some("dec"));
        let within = sql!("length({})", name);
        assert_eq!((within.last_collation(), within.collates()), (None, true));
    }
}
