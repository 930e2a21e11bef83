//! Expressions that give one of several values: IF, CASE, NULLIF and ELT.
//!
//! As a text, a number or a date they are that form of the value that is chosen, not what its text says.

use node_sql_types::types::ColumnType;

use super::sql::{Sql, sql};
use super::typed::{Node, Typed};
use super::typing::{Class, class, decimal, double_with, fixed_digits, fsp};

/// A choice between values.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    how: How,
    values: Vec<Typed>,
    /// In the type that all have in common.
    sql: Sql,
    /// It has a number that its text does not say.
    counts: bool,
    /// Functions of dates read something else than its text.
    dated: bool,
}

/// By what a value is chosen.
#[derive(Clone, Debug)]
pub(crate) enum How {
    /// The first test that holds; `otherwise`: the last value has none.
    Case { tests: Vec<Sql>, otherwise: bool },
    /// The only one, unless this holds.
    NullIf(Sql),
    /// Its place.
    Elt(Sql),
}

impl How {
    /// The choice between these forms of the values.
    fn of(&self, forms: impl IntoIterator<Item = Sql>) -> Sql {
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
            Self::Elt(place) => sql!("my_elt({},{})", place, Sql::join(forms, ",")),
        }
    }
}

impl Choice {
    /// `forms`: those of the values in the type that all have in common.
    pub(crate) fn new(
        how: How,
        values: Vec<Typed>,
        ty: &ColumnType,
        forms: impl IntoIterator<Item = Sql>,
    ) -> Self {
        let dated = match how {
            How::Case { .. } => class(ty) == Class::Text && values.iter().any(Typed::is_dated),
            How::NullIf(_) => matches!(class(ty), Class::Text | Class::Decimal | Class::Double),
            How::Elt(_) => false,
        };
        let (sql, counts) = (how.of(forms), counts(&values, ty));
        Self { how, values, sql, counts, dated }
    }
    pub(crate) fn sql(&self) -> &Sql {
        &self.sql
    }
    pub(crate) fn counts(&self) -> bool {
        self.counts
    }
    pub(crate) fn is_dated(&self) -> bool {
        self.dated
    }
    /// A decimal of IF or CASE with the digits that the chosen one has itself, as functions of strings see it.
    pub(crate) fn own_digits(&self) -> Option<Sql> {
        let own = |value: &Typed| match class(&value.ty) {
            // As a number it would be shown with the digits of the others.
            Class::Int => sql!("CAST({} AS TEXT)", value.sql()),
            _ => value.with_own_digits(),
        };
        match self.how {
            How::Case { .. } => Some(self.how.of(self.values.iter().map(own))),
            How::NullIf(_) | How::Elt(_) => None,
        }
    }
    /// The number of the one that is chosen. `ty`: that of the choice.
    pub(crate) fn number(&self, ty: &ColumnType) -> Typed {
        let own = self.values.iter().filter(|value| class(&value.ty) != Class::Null);
        let fixed: Option<Vec<u32>> = own
            .map(|value| match class(&value.ty) {
                class if class.is_temporal() => Some(fsp(&value.ty).into()),
                _ => fixed_digits(&value.ty),
            })
            .collect();
        let fixed = fixed.and_then(|digits| digits.into_iter().max()).filter(|digits| *digits > 0);
        let number = match fsp(ty) {
            _ if is_string(ty) => double_with(fixed),
            0 => ColumnType::BIGINT,
            digits => decimal(14 + u32::from(digits), digits.into()),
        };
        let form = |value: &Typed| match class(&number) {
            Class::Double => value.real(),
            _ => value.number().in_type(&number),
        };
        Typed::new(self.how.of(self.values.iter().map(form)), number)
    }
    /// The bits of the one that is chosen.
    pub(crate) fn bits(&self) -> Sql {
        self.how.of(self.values.iter().map(Typed::bits))
    }
    /// What functions of dates read.
    pub(crate) fn date(&self, choice: &Typed) -> Sql {
        match self.how {
            How::Case { .. } => self.how.of(self.values.iter().map(Typed::date)),
            _ => whole(choice),
        }
    }
    /// The same for functions of times.
    pub(crate) fn time(&self, choice: &Typed) -> Sql {
        match self.how {
            How::Case { .. } => self.how.of(self.values.iter().map(Typed::time)),
            _ => whole(choice),
        }
    }
}

/// What NULLIF gives is read as a date or time by its number, in whole seconds.
fn whole(choice: &Typed) -> Sql {
    match (class(&choice.ty), &choice.node) {
        (Class::Decimal | Class::Double, _) => choice.cast(&ColumnType::BIGINT).sql(),
        (_, Node::Choice(own)) if own.counts => sql!("CAST({} AS INTEGER)", choice.number().sql()),
        _ => sql!("to_bits({})", choice.sql()),
    }
}

fn is_string(ty: &ColumnType) -> bool {
    matches!(class(ty), Class::Text | Class::Blob) && *ty != ColumnType::Json
}

/// Whether one of several values has a number that is not that of its form in the type of all.
fn counts(values: &[Typed], ty: &ColumnType) -> bool {
    let is_plain = |value: &Typed| value.ty == *ty && !value.has_own_number();
    let is_number = |value: &Typed| value.has_number() || class(&value.ty).is_number();
    (is_string(ty) || class(ty).is_temporal()) && !values.iter().all(is_plain) && values.iter().any(is_number)
}
