//! A tree of SQLite SQL fragments. The text is rendered once, when a query is finished, and bind parameters
//! are numbered at that point.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use node_sql_catalog::plan::BindParameterSource;
use node_sql_types::literals::lower_hex;

/// A fragment with at most this many parts is copied into its parent instead of being referenced.
const MAX_INLINED_PARTS: usize = 4;

/// A fragment of SQLite SQL that is cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Sql(Arc<SqlTree>);

#[derive(Debug, Default)]
struct SqlTree {
    parts: Vec<SqlPart>,
    /// The approximate length of the rendered text.
    bytes: usize,
    /// Whether the fragment contains a COLLATE, which SQLite applies to the whole expression.
    has_collate: bool,
    /// Whether the fragment contains a [`SqlPart::Volatile`].
    is_volatile: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum SqlPart {
    Text(Cow<'static, str>),
    /// ` COLLATE name`
    Collate(&'static str),
    Bind(Arc<BindParameterSource>),

    Sql(Sql),
    /// A numbered expression that has side effects or a new value each time, so that a copy of it is not equivalent.
    Volatile(usize, Sql),
}

/// Builds SQL from a template, substituting one argument for each `{}`.
macro_rules! sql {
    ($template:literal $(,)?) => { $crate::sql::Sql::text($template) };
    ($template:literal, $($part:expr),+ $(,)?) => {
        $crate::sql::Sql::from_template($template, [$($crate::sql::Sql::from($part)),+])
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
        SqlTree::default().finish()
    }
}

impl SqlTree {
    fn push_text(&mut self, text: impl Into<Cow<'static, str>>) {
        let text = text.into();
        if !text.is_empty() {
            self.bytes = self.bytes.saturating_add(text.len());
            self.parts.push(SqlPart::Text(text));
        }
    }
    fn push_sql(&mut self, part: Sql) {
        let tree = &part.0;
        self.bytes = self.bytes.saturating_add(tree.bytes);
        self.has_collate |= tree.has_collate;
        self.is_volatile |= tree.is_volatile;
        match tree.parts.len() <= MAX_INLINED_PARTS {
            true => self.parts.extend_from_slice(&tree.parts),
            false => self.parts.push(SqlPart::Sql(part)),
        }
    }
    fn finish(self) -> Sql {
        Sql(Arc::new(self))
    }
}

impl Sql {
    pub(crate) fn text(text: impl Into<Cow<'static, str>>) -> Self {
        let mut tree = SqlTree::default();
        tree.push_text(text);
        tree.finish()
    }
    pub(crate) fn null() -> Self {
        Self::text("NULL")
    }
    pub(crate) fn from_template<const N: usize>(template: &'static str, parts: [Self; N]) -> Self {
        let mut tree = SqlTree::default();
        let mut texts = template.split("{}");
        tree.push_text(texts.next().unwrap_or_default());
        for (part, text) in parts.into_iter().zip(&mut texts) {
            tree.push_sql(part);
            tree.push_text(text);
        }
        debug_assert!(texts.next().is_none(), "SQL template {template} has more placeholders than arguments");
        tree.finish()
    }
    /// Returns ` WORD clause`, or nothing if the clause is missing or empty.
    pub(crate) fn clause(word: &'static str, clause: Option<&Self>) -> Self {
        clause.filter(|sql| !sql.is_empty()).map(|sql| sql!(" {} {}", word, sql)).unwrap_or_default()
    }
    pub(crate) fn from_bind(bind: BindParameterSource) -> Self {
        Self::from_shared_bind(Arc::new(bind))
    }
    pub(crate) fn from_shared_bind(bind: Arc<BindParameterSource>) -> Self {
        let parts = vec![SqlPart::Bind(bind)];
        SqlTree { parts, bytes: 4, ..SqlTree::default() }.finish()
    }
    /// Returns ` COLLATE name`.
    pub(crate) fn collation(name: &'static str) -> Self {
        SqlTree {
            parts: vec![SqlPart::Collate(name)],
            bytes: name.len() + 9,
            has_collate: true,
            is_volatile: false,
        }
        .finish()
    }

    pub(crate) fn join(parts: impl IntoIterator<Item = Self>, separator: &'static str) -> Self {
        let mut tree = SqlTree::default();
        for (n, part) in parts.into_iter().enumerate() {
            if n > 0 {
                tree.push_text(separator);
            }
            tree.push_sql(part);
        }
        tree.finish()
    }
    /// Returns `(… COLLATE name)`.
    pub(crate) fn collate(&self, name: &'static str) -> Self {
        sql!("({}{})", self, Self::collation(name))
    }
    /// Returns the collation if the fragment ends with a COLLATE, which then applies to all of it.
    pub(crate) fn trailing_collation(&self) -> Option<&'static str> {
        match self.0.parts.as_slice() {
            [.., SqlPart::Collate(name), SqlPart::Text(end)] if end == ")" => Some(name),
            [SqlPart::Sql(only) | SqlPart::Volatile(_, only)] => only.trailing_collation(),
            _ => None,
        }
    }
    pub(crate) fn has_collate(&self) -> bool {
        self.0.has_collate
    }
    pub(crate) fn may_call_function(&self) -> bool {
        self.0.parts.iter().any(|part| match part {
            SqlPart::Text(text) => text.contains('('),
            SqlPart::Sql(inner) | SqlPart::Volatile(_, inner) => inner.may_call_function(),
            SqlPart::Collate(_) | SqlPart::Bind(_) => false,
        })
    }
    pub(crate) fn is_empty(&self) -> bool {
        self.0.parts.is_empty()
    }
    /// Returns whether the fragment is exactly one bind parameter.
    pub(crate) fn is_single_bind(&self) -> bool {
        matches!(self.0.parts.as_slice(), [SqlPart::Bind(_)])
    }
    /// Returns the approximate length of the rendered text, in bytes.
    pub(crate) fn estimated_len(&self) -> usize {
        self.0.bytes
    }
    /// Renders the text and collects the bind values. Values beyond `parameters_max` are fetched by a
    /// function call; see [`node_sql_catalog::plan::MAX_SQLITE_PARAMETERS`].
    pub(crate) fn render(&self, parameters_max: usize) -> RenderedSql {
        let mut writer = SqlRenderer { parameters_max, ..SqlRenderer::default() };
        writer.output.text.reserve(self.estimated_len());
        writer.write_sql(self);
        writer.output
    }
}

impl Sql {
    pub(crate) fn is_volatile(&self) -> bool {
        self.0.is_volatile
    }

    /// Marks the whole fragment as one volatile expression.
    pub(crate) fn mark_volatile(self, number: usize) -> Self {
        let (bytes, has_collate) = (self.0.bytes, self.0.has_collate);
        SqlTree {
            parts: vec![SqlPart::Volatile(number, self.hide_volatile())],
            bytes,
            has_collate,
            is_volatile: true,
        }
        .finish()
    }

    /// Replaces each outermost volatile expression, given its number and its SQL.
    pub(crate) fn map_volatile(&self, replace: &mut dyn FnMut(usize, &Self) -> Self) -> Self {
        if !self.is_volatile() {
            return self.clone();
        }
        let mut tree = SqlTree {
            parts: Vec::new(),
            bytes: self.0.bytes,
            has_collate: self.0.has_collate,
            is_volatile: false,
        };
        for part in &self.0.parts {
            let replaced = match part {
                SqlPart::Volatile(number, sql) => replace(*number, sql),
                SqlPart::Sql(sql) => sql.map_volatile(replace),
                other => {
                    tree.parts.push(other.clone());
                    continue;
                }
            };
            tree.is_volatile |= replaced.is_volatile();
            tree.parts.push(SqlPart::Sql(replaced));
        }
        tree.finish()
    }

    /// Hides the volatile expressions of a query from enclosing expressions, which do not run once for each of its rows.
    pub(crate) fn hide_volatile(self) -> Self {
        self.map_volatile(&mut |_, sql| sql.clone())
    }
}

/// SQL text and the values of its bind parameters.
#[derive(Debug, Default)]
pub(crate) struct RenderedSql {
    pub(crate) text: String,
    pub(crate) binds: Vec<BindParameterSource>,
}

#[derive(Default)]
struct SqlRenderer {
    output: RenderedSql,
    parameters_max: usize,
    /// The bind parameter index of each constant. `parameters` and `others` hold the indexes of the client's
    /// `?` parameters and of all other bound values.
    constants: HashMap<*const BindParameterSource, usize>,
    parameters: HashMap<usize, usize>,
    others: Vec<usize>,
}

impl SqlRenderer {
    fn write_sql(&mut self, sql: &Sql) {
        for part in &sql.0.parts {
            match part {
                SqlPart::Text(text) => self.output.text.push_str(text),
                SqlPart::Collate(name) => {
                    self.output.text.push_str(" COLLATE ");
                    self.output.text.push_str(name);
                }
                SqlPart::Bind(bind) => self.write_bind(bind),

                SqlPart::Sql(sql) | SqlPart::Volatile(_, sql) => self.write_sql(sql),
            }
        }
    }
    fn write_bind(&mut self, bind: &Arc<BindParameterSource>) {
        let next = self.output.binds.len();
        let index = match &**bind {
            BindParameterSource::Constant(_) => *self.constants.entry(Arc::as_ptr(bind)).or_insert(next),
            BindParameterSource::Parameter(number) => *self.parameters.entry(*number).or_insert(next),
            other => match self.others.iter().find(|index| self.output.binds[**index] == *other) {
                Some(index) => *index,
                None => {
                    self.others.push(next);
                    next
                }
            },
        };
        if index == next {
            self.output.binds.push((**bind).clone());
        }
        let text = match index.checked_sub(self.parameters_max) {
            None => format!("?{}", index + 1),
            Some(overflow_index) => format!("bound_value({overflow_index})"),
        };
        self.output.text.push_str(&text);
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

/// Quotes an identifier for SQLite.
pub(crate) fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes a string literal for SQLite, such as an option passed to an internal function.
pub(crate) fn quote_text(text: &str) -> String {
    if text.contains('\0') {
        // A NUL byte would terminate the SQLite statement.
        return format!("CAST(x'{}' AS TEXT)", lower_hex(text.as_bytes()));
    }
    format!("'{}'", text.replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use node_sql_types::types::Value;

    #[test]
    fn parameters_are_numbered_in_order_and_deduplicated() {
        let (first, second) = (
            Sql::from_bind(BindParameterSource::Parameter(0)),
            Sql::from_bind(BindParameterSource::Parameter(1)),
        );
        let constant = Sql::from_bind(BindParameterSource::Constant(Value::Int(7)));
        let all =
            sql!("{} = {} OR {} = {}", &second, &constant, sql!("f({},{})", &first, &second), &constant);
        let output = all.render(10);
        assert_eq!(output.text, "?1 = ?2 OR f(?3,?1) = ?2");
        assert_eq!(
            output.binds,
            [
                BindParameterSource::Parameter(1),
                BindParameterSource::Constant(Value::Int(7)),
                BindParameterSource::Parameter(0)
            ]
        );
        assert_eq!(all.render(1).text, "?1 = bound_value(0) OR f(bound_value(1),?1) = bound_value(0)");
    }

    #[test]
    fn trailing_collate_applies_to_whole_expression() {
        let name = sql!("t0.c1").collate("nocase");
        assert_eq!(name.trailing_collation(), Some("nocase"));
        assert_eq!(sql!("max({}{})", sql!("t0.c1"), Sql::collation("dec")).trailing_collation(), Some("dec"));
        let within = sql!("length({})", name);
        assert_eq!((within.trailing_collation(), within.has_collate()), (None, true));
    }
}
