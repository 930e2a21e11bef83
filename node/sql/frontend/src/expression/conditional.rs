//! Conditional expressions, which return one of several values: IF, CASE, NULLIF and ELT.
//!
//! As in MySQL, converting such an expression to a string, number or date converts the selected branch, not
//! the result's string form.

use node_sql_types::types::ColumnType;

use super::type_rules::{TypeClass, decimal, double_with_scale, fixed_scale, fsp, type_class};
use super::typed_expr::{TypedExpr, TypedExprKind};
use crate::sql::{Sql, sql};

/// An IF, CASE, NULLIF or ELT expression, with the values of its branches.
#[derive(Clone, Debug)]
pub(crate) struct ConditionalExpr {
    selector: BranchSelector,
    values: Vec<TypedExpr>,
    /// The SQL of the whole expression, with each branch converted to the branches' common type.
    sql: Sql,
    /// Whether the numeric value can differ from the result of parsing the string form.
    has_numeric_value: bool,
    /// Whether date and time functions use the selected branch's own value instead of parsing the result's
    /// string form.
    has_temporal_value: bool,
}

/// The rule by which a conditional expression selects its branch.
#[derive(Clone, Debug)]
pub(crate) enum BranchSelector {
    /// Selects the branch of the first true test. `otherwise` means that the last branch is an ELSE.
    Case { tests: Vec<Sql>, otherwise: bool },
    /// Selects the only branch, or NULL if the test is true.
    NullIf(Sql),
    /// Selects a branch by position.
    Elt(Sql),
}

impl BranchSelector {
    /// Builds the conditional expression from the SQL of its branches.
    fn build_sql(&self, forms: impl IntoIterator<Item = Sql>) -> Sql {
        let mut forms = forms.into_iter();
        match self {
            Self::Case { tests, otherwise } => {
                let whens =
                    tests.iter().zip(&mut forms).map(|(test, form)| sql!(" WHEN {} THEN {}", test, form));
                let whens = Sql::join(whens.collect::<Vec<_>>(), "");
                let last = forms.next().filter(|_| *otherwise).map(|form| sql!(" ELSE {}", form));
                sql!("(CASE{}{} END)", whens, last.unwrap_or_default())
            }
            Self::NullIf(test) => sql!("iif({},NULL,{})", test, forms.next().unwrap_or_else(Sql::null)),
            Self::Elt(position) => {
                let whens =
                    (1_usize..).zip(forms).map(|(number, form)| sql!(" WHEN {} THEN {}", number, form));
                sql!("(CASE {}{} END)", position, Sql::join(whens, ""))
            }
        }
    }
}

impl ConditionalExpr {
    /// Creates a conditional expression. `forms` is the SQL of each value, converted to the common type `ty`.
    pub(crate) fn new(
        selector: BranchSelector,
        values: Vec<TypedExpr>,
        ty: &ColumnType,
        forms: impl IntoIterator<Item = Sql>,
    ) -> Self {
        let has_temporal_value = match selector {
            BranchSelector::Case { .. } => {
                type_class(ty) == TypeClass::Text && values.iter().any(TypedExpr::has_temporal_value)
                    || type_class(ty) == TypeClass::DateTime
                        && values.iter().any(|value| type_class(&value.ty) == TypeClass::Time)
                    || type_class(ty) == TypeClass::Time && values.iter().any(TypedExpr::is_parameter)
                    || has_cast_parameter(&values)
            }
            BranchSelector::NullIf(_) => {
                matches!(type_class(ty), TypeClass::Text | TypeClass::Decimal | TypeClass::Double)
            }
            BranchSelector::Elt(_) => false,
        };
        let (sql, numeric) = (selector.build_sql(forms), conversion_changes_number(&values, ty));
        Self { selector, values, sql, has_numeric_value: numeric, has_temporal_value }
    }
    pub(crate) fn sql(&self) -> &Sql {
        &self.sql
    }
    pub(super) fn convert_branches(&self, convert: impl FnMut(&TypedExpr) -> Sql) -> Sql {
        self.selector.build_sql(self.values.iter().map(convert))
    }

    pub(crate) fn has_numeric_value(&self) -> bool {
        self.has_numeric_value
    }
    pub(crate) fn has_temporal_value(&self) -> bool {
        self.has_temporal_value
    }
    /// Returns the SQL of a numeric IF or CASE in which each branch keeps its own scale. String functions use this
    /// form. `CONCAT(IF(1, 1, 2.50))` is `'1'`, not `'1.00'`.
    pub(crate) fn sql_keeping_branch_scale(&self) -> Option<Sql> {
        match self.selector {
            BranchSelector::Elt(_) => None,
            _ => Some(self.convert_branches(branch_as_string)),
        }
    }
    pub(super) fn uncast_string(&self) -> Option<Sql> {
        let uncast = |value: &TypedExpr| {
            value.uncast_string().unwrap_or_else(|| sql!("my_text({})", branch_as_string(value)))
        };
        has_cast_parameter(&self.values).then(|| self.convert_branches(uncast))
    }
    /// Converts the selected branch to a number. `ty` is the type of the whole expression.
    pub(crate) fn as_number(&self, ty: &ColumnType) -> TypedExpr {
        let own = self.values.iter().filter(|value| type_class(&value.ty) != TypeClass::Null);
        let fixed: Option<Vec<u32>> = own
            .map(|value| match type_class(&value.ty) {
                class if class.is_temporal() => Some(fsp(&value.ty).into()),
                _ => fixed_scale(&value.ty),
            })
            .collect();
        let fixed = fixed.and_then(|digits| digits.into_iter().max()).filter(|digits| *digits > 0);
        let number = match fsp(ty) {
            _ if is_string(ty) => double_with_scale(fixed),
            0 => ColumnType::BIGINT,
            digits => decimal(14 + u32::from(digits), digits.into()),
        };
        let form = |value: &TypedExpr| match type_class(&number) {
            TypeClass::Double => value.as_real(),
            _ => value.as_number().coerce_to(&number),
        };
        TypedExpr::new(self.convert_branches(form), number)
    }
    /// Converts the selected branch to a 64-bit integer for bit operators.
    pub(crate) fn as_bitwise_operand(&self) -> Sql {
        self.convert_branches(TypedExpr::as_bitwise_operand)
    }
    /// Converts the selected branch for a date function.
    pub(crate) fn as_date(&self, choice: &TypedExpr) -> Sql {
        match self.selector {
            BranchSelector::Case { .. } => self.convert_branches(TypedExpr::as_date),
            _ => as_whole_seconds(choice),
        }
    }
    /// Converts the selected branch for a time function.
    pub(crate) fn as_time(&self, choice: &TypedExpr) -> Sql {
        match self.selector {
            BranchSelector::Case { .. } => self.convert_branches(TypedExpr::as_time),
            _ => as_whole_seconds(choice),
        }
    }
}

impl TypedExpr {
    /// Returns whether rounding to the displayed scale may change the value, and not only its trailing zeros.
    pub(crate) fn has_hidden_digits(&self) -> bool {
        self.has_extended_scale()
            && !self.is_parameter()
            && self.as_conditional().is_none_or(|choice| choice.values.iter().any(Self::has_hidden_digits))
    }
}

fn branch_as_string(value: &TypedExpr) -> Sql {
    match type_class(&value.ty) {
        // As a number, an integer would be displayed with the scale of the other branches.
        TypeClass::Int => sql!("CAST({} AS TEXT)", value.sql()),
        TypeClass::Double => value.as_string(),
        _ => value.sql_with_branch_scale(),
    }
}

/// Converts the result of NULLIF to an integer, because temporal functions read it as a number without fractional
/// seconds. `TIME(NULLIF('10:11:12', 0))` is `00:00:10`.
fn as_whole_seconds(choice: &TypedExpr) -> Sql {
    match (type_class(&choice.ty), &choice.node) {
        (TypeClass::Decimal | TypeClass::Double, _) => choice.cast(&ColumnType::BIGINT).sql(),
        (_, TypedExprKind::Conditional(own)) if own.has_numeric_value => {
            match own.values.first().and_then(TypedExpr::rounded_to_seconds) {
                Some(rounded) => own.selector.build_sql([rounded.as_number().sql()]),
                None => sql!("CAST({} AS INTEGER)", choice.as_number().sql()),
            }
        }
        _ => sql!("to_bits({})", choice.sql()),
    }
}

/// Returns whether a branch is a parameter whose value does not fit its type, such as a time without a date.
pub(super) fn has_cast_parameter(branches: &[TypedExpr]) -> bool {
    branches.iter().any(|value| match &value.node {
        TypedExprKind::Conditional(inner) => has_cast_parameter(&inner.values),
        node => matches!(node, TypedExprKind::CastParameter { .. }) || value.is_time_without_date(),
    })
}

fn is_string(ty: &ColumnType) -> bool {
    matches!(type_class(ty), TypeClass::Text | TypeClass::Blob) && *ty != ColumnType::Json
}

/// Returns whether converting a branch to the common type `ty` could change its numeric value.
fn conversion_changes_number(values: &[TypedExpr], ty: &ColumnType) -> bool {
    let is_plain = |value: &TypedExpr| value.ty == *ty && !value.has_own_numeric_value();
    let is_number =
        |value: &TypedExpr| value.numeric_value_differs_from_text() || type_class(&value.ty).is_number();
    (is_string(ty) || type_class(ty).is_temporal())
        && !values.iter().all(is_plain)
        && values.iter().any(is_number)
}
