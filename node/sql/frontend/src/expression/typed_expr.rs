//! Typed expressions, which are the output of binding an expression.

use std::sync::Arc;

use node_sql_catalog::plan::BindParameterSource;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::types::{ColumnMeta, ColumnType, Value, flags};

use super::conditional::ConditionalExpr;
use super::type_rules::{TypeClass, max_char_length, type_class};
use crate::sql::{Sql, sql};

/// A bound expression with its MySQL type, collation and nullability. [`super::coerce`] converts it to
/// numbers, strings and dates.
#[derive(Clone, Debug)]
pub(crate) struct TypedExpr {
    pub(crate) node: TypedExprKind,
    pub(crate) ty: ColumnType,
    pub(crate) digits: DecimalScale,
    pub(crate) coercibility: Coercibility,
    pub(crate) nullable: bool,
    /// Whether the expression is built only from literals.
    pub(crate) constant: bool,
    /// The maximum length in characters, where it is known more precisely than from the type.
    pub(crate) length: Option<u32>,
    /// The type that the expression gets as a column of a created table or view, if it differs from `ty`.
    pub(crate) stored_type: Option<ColumnType>,
}

/// The kinds of expression that affect how a value is converted or compared.
#[derive(Clone, Debug)]
pub(crate) enum TypedExprKind {
    /// A literal, which is always a [`Bind::Constant`].
    Literal(Arc<BindParameterSource>),
    /// A `?` parameter, whose value is converted to the expression's type before the statement runs.
    Parameter(usize),
    /// A `?` parameter whose value is not valid for the expression's type. `bound` is the value as the client sent it.
    CastParameter { cast: Sql, bound: Sql },
    /// A direct reference to a stored table's column.
    TableColumn(Sql, Box<ColumnMeta>),
    /// A direct reference to a derived table's column.
    DerivedColumn(Sql),
    /// A scalar subquery.
    Subquery { sql: Sql, reads_tables: bool },
    /// IF, CASE, NULLIF and ELT.
    Conditional(Arc<ConditionalExpr>),
    /// A function that returns one of its operands unchanged, such as COALESCE, MIN or GREATEST.
    SelectedOperand(Sql),
    /// COALESCE of JSON values and parameters. In `document`, the parameters are parsed.
    SelectedJson { text: Sql, document: Sql },
    /// A string whose numeric value is not obtained by parsing it, such as the result of DAYNAME.
    StringWithNumber(Sql, Box<TypedExpr>),
    /// A number that does not become an integer by the usual rounding of its type.
    NumberWithInteger { number: Sql, integer: Sql },
    /// A DATETIME that may stem from a DATE, as in COALESCE. In `original`, a DATE has no time of day.
    WidenedDate { value: Sql, original: Sql },
    /// A TIMESTAMP from the row of a trigger or an upsert. It may have a UTC offset.
    RowTimestamp(Sql),
    /// A TIME that a client has sent where a date is expected. `datetime` has the zero date.
    TimeWithoutDate { datetime: Sql, time: Sql },
    /// A time whose string form includes a date.
    TimeWithString { time: Sql, text: Sql },
    /// The string that a date or time function returns for a string argument. `date` and `time` are the SQL
    /// that other date and time functions use instead of parsing it. `folded` is its value if it was computed
    /// when the statement was planned.
    TemporalString { text: Sql, date: Sql, time: Sql, folded: Option<Value> },
    /// Any other expression.
    Computed(Sql),
}

/// The scale of a decimal value at run time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DecimalScale {
    /// The value has the scale that its DECIMAL type declares.
    Declared,
    /// The value has more decimal digits than its type displays. MySQL keeps the extra digits of a quotient
    /// in further calculations.
    Extended,
    /// The scale varies with the value, as for a user variable.
    Dynamic,
}

impl TypedExpr {
    pub(crate) fn new(sql: impl Into<Sql>, ty: ColumnType) -> Self {
        Self::from_node(TypedExprKind::Computed(sql.into()), ty)
    }
    pub(crate) fn from_node(node: TypedExprKind, ty: ColumnType) -> Self {
        let coercibility = match ty.collation() {
            Some(_) => Coercibility::Coercible,
            None if matches!(ty, ColumnType::Json | ColumnType::Bit(_))
                || type_class(&ty) == TypeClass::Blob =>
            {
                Coercibility::Implicit
            }
            None => Coercibility::Numeric,
        };
        Self {
            node,
            ty,
            digits: DecimalScale::Declared,
            coercibility,
            nullable: true,
            constant: false,
            length: None,
            stored_type: None,
        }
    }
    pub(crate) fn literal(value: Value, ty: ColumnType) -> Self {
        let nullable = value.is_null();
        Self {
            nullable,
            ..Self::from_node(TypedExprKind::Literal(Arc::new(BindParameterSource::Constant(value))), ty)
        }
    }
    pub(crate) fn null(ty: ColumnType) -> Self {
        Self::new(Sql::null(), ty)
    }
    /// Creates a reference to a result column of the subquery with alias `query`.
    pub(crate) fn derived_column(query: &str, ordinal: usize, meta: &ColumnMeta) -> Self {
        Self::from_node(TypedExprKind::DerivedColumn(sql!("{}.c{}", query, ordinal)), meta.ty.clone())
            .with_coercibility(column_coercibility(meta))
    }
    /// Creates a reference to a column of the row of a trigger or an upsert.
    pub(crate) fn row_column(source: BindParameterSource, ty: ColumnType) -> Self {
        let node = match ty {
            ColumnType::Timestamp(_) => TypedExprKind::RowTimestamp(Sql::from_bind(source)),
            _ => TypedExprKind::Computed(Sql::from_bind(source)),
        };
        Self::from_node(node, ty).with_coercibility(Coercibility::Implicit)
    }
    /// Marks a decimal as having a higher scale than its type displays.
    pub(crate) fn with_extended_scale(mut self) -> Self {
        if let ColumnType::Decimal { .. } = self.ty {
            self.digits = DecimalScale::Extended;
        }
        self
    }
    /// Marks a decimal as having more digits than its type displays, if any of its operands has such extra
    /// digits.
    pub(crate) fn with_scale_of(self, operands: &[Self]) -> Self {
        if operands.iter().any(Self::has_extended_scale) { self.with_extended_scale() } else { self }
    }
    pub(crate) fn not_null(mut self) -> Self {
        self.nullable = false;
        self
    }
    /// Sets the expression's collation coercibility. For a value that is not a string, only the coercibility
    /// of NULL can be set.
    pub(crate) fn with_coercibility(mut self, coercibility: Coercibility) -> Self {
        if self.collation().is_some() || self.is_binary_string() || coercibility == Coercibility::Ignorable {
            self.coercibility = coercibility;
        }
        self
    }
    /// Replaces the expression's SQL, keeping its type, length and other properties.
    pub(crate) fn with_sql(self, sql: Sql) -> Self {
        Self { node: TypedExprKind::Computed(sql), digits: DecimalScale::Declared, ..self }
    }

    /// Sets the function by which the number is read as an integer.
    pub(super) fn with_integer(self, convert: impl FnOnce(&Self) -> Sql) -> Self {
        Self {
            node: TypedExprKind::NumberWithInteger {
                number: self.unrounded().sql(),
                integer: convert(&self),
            },
            ..self
        }
    }
    pub(super) fn has_own_integer(&self) -> bool {
        match self.node {
            TypedExprKind::NumberWithInteger { .. } => true,
            TypedExprKind::Conditional(_) if type_class(&self.ty) == TypeClass::Double => true,
            _ => self.converts_as_json(),
        }
    }

    pub(crate) fn literal_value(&self) -> Option<&Value> {
        match &self.node {
            TypedExprKind::Literal(bind) => match &**bind {
                BindParameterSource::Constant(value) => Some(value),
                _ => None,
            },
            TypedExprKind::TemporalString { folded, .. } => folded.as_ref(),
            _ => None,
        }
    }
    pub(crate) fn is_literal(&self) -> bool {
        self.literal_value().is_some()
    }
    /// Returns the text of a string or decimal literal.
    pub(crate) fn string_literal(&self) -> Option<&str> {
        match self.literal_value() {
            Some(Value::Text(text)) => Some(text),
            _ => None,
        }
    }
    pub(crate) fn integer_literal(&self) -> Option<i64> {
        match self.literal_value() {
            Some(Value::Int(number)) => Some(*number),
            _ => None,
        }
    }
    pub(crate) fn is_null_literal(&self) -> bool {
        matches!(self.literal_value(), Some(Value::Null))
    }
    /// Returns whether the expression is a hexadecimal or bit literal.
    pub(crate) fn is_bytes_literal(&self) -> bool {
        matches!(self.literal_value(), Some(Value::Bytes(_)))
    }
    pub(crate) fn is_parameter(&self) -> bool {
        matches!(self.node, TypedExprKind::Parameter(_))
    }
    pub(crate) fn table_column(&self) -> Option<&ColumnMeta> {
        match &self.node {
            TypedExprKind::TableColumn(_, meta) => Some(meta),
            _ => None,
        }
    }
    /// Returns whether the expression is a direct reference to a stored table's column.
    pub(crate) fn is_table_column(&self) -> bool {
        matches!(self.node, TypedExprKind::TableColumn(..))
    }
    /// Returns whether the expression is a direct reference to a column of a stored or derived table.
    pub(crate) fn is_column(&self) -> bool {
        matches!(self.node, TypedExprKind::TableColumn(..) | TypedExprKind::DerivedColumn(_))
    }
    /// Turns a table column reference into a computed expression, so that it no longer has a source column or
    /// that column's SQLite collation.
    pub(crate) fn without_source_column(self) -> Self {
        match self.node {
            TypedExprKind::TableColumn(sql, _) => Self { node: TypedExprKind::Computed(sql), ..self },
            _ => self,
        }
    }
    pub(crate) fn has_extended_scale(&self) -> bool {
        self.digits != DecimalScale::Declared
    }
    /// Returns whether the value is the result of a string function whose arguments are all NULL. Clients see
    /// it as a binary string, but it does not affect the choice of collation.
    pub(crate) fn is_derived_from_null(&self) -> bool {
        self.coercibility == Coercibility::Ignorable
    }
    pub(crate) fn collation(&self) -> Option<Collation> {
        self.ty.collation()
    }
    /// Returns the collation that SQLite uses for this operand without an explicit COLLATE.
    pub(crate) fn implied_collation(&self) -> Option<&'static str> {
        self.is_table_column().then(|| self.ty.sqlite_collation())
    }

    /// Returns the maximum length of the value in characters.
    pub(crate) fn max_chars(&self) -> u32 {
        let count = |text: &str| u32::try_from(text.chars().count()).unwrap_or(u32::MAX);
        match self.literal_value() {
            Some(Value::Null) => 0,
            Some(Value::Bytes(bytes)) => u32::try_from(bytes.len()).unwrap_or(u32::MAX),
            // MySQL always reserves one character for the sign.
            Some(Value::Int(number)) => number.unsigned_abs().to_string().len() as u32 + 1,
            Some(Value::UInt(number)) => number.to_string().len() as u32,
            Some(Value::Text(text)) if type_class(&self.ty) == TypeClass::Text => count(text),
            _ => self.length.unwrap_or_else(|| max_char_length(&self.ty)),
        }
    }

    /// Returns the metadata that clients receive for this expression as a result column.
    pub(crate) fn result_metadata(&self, name: String) -> ColumnMeta {
        if let Some(column) = self.table_column() {
            let mut meta = ColumnMeta { name, ..column.clone() };
            if self.nullable {
                meta.flags &= !flags::NOT_NULL;
            }
            return meta;
        }
        let mut meta = ColumnMeta::expression(name, self.ty.clone());
        if !self.nullable {
            meta.flags |= flags::NOT_NULL;
        }
        meta.stored_type = self.stored_type.clone();
        meta.coercibility = Some(self.coercibility);
        meta.length = matches!(self.ty, ColumnType::Int { .. }).then(|| self.max_chars());
        // Clients treat TINYINT(1) as a boolean. A column that is only passed on keeps its display width, and a
        // computed value loses it.
        if self.is_column() && matches!(self.ty, ColumnType::Int { width: Some(_), .. }) {
            meta.length = None;
        } else if let ColumnType::Int { width: width @ Some(_), unsigned: false, .. } = &mut meta.ty {
            (*width, meta.length) = (None, None);
            meta.stored_type.get_or_insert_with(|| self.ty.clone());
        }
        meta
    }
}

/// Returns the coercibility of a query's result column.
pub(crate) fn column_coercibility(column: &ColumnMeta) -> Coercibility {
    let fallback = if column.org_name.is_empty() { Coercibility::Sysconst } else { Coercibility::Implicit };
    column.coercibility.unwrap_or(fallback)
}
