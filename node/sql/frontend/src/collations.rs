//! Which collation operands have in common: MySQL's coercibility.

use std::borrow::Borrow;

use node_sql_types::charset::first_misfit;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::ColumnType;

use super::binder::Binder;
use super::sql::Sql;
use super::typed::Typed;
use super::typing::{Class, class, varchar};

/// What a text holds to.
#[derive(Clone, Copy)]
struct Held {
    collation: Collation,
    coercibility: Coercibility,
    /// It has no other characters.
    ascii: bool,
}

impl Held {
    fn of(text: &Typed) -> Option<Self> {
        if text.ty == ColumnType::Json {
            let collation = Collation::by_name("utf8mb4_bin")?;
            return Some(Self { collation, coercibility: Coercibility::Implicit, ascii: false });
        }
        let collation = text.collation()?;
        let ascii = match text.letters() {
            Some(literal) => literal.is_ascii(),
            None => collation.info().charset == "ascii",
        };
        Some(Self { collation, coercibility: text.coercibility, ascii })
    }
    /// Whether a text in the other's character set becomes one in this one's.
    fn takes(self, other: Self) -> bool {
        let (own, others) = (self.collation.info().charset, other.collation.info().charset);
        let more = !others.starts_with("utf8") || (own == "utf8mb4" && others == "utf8mb3");
        let wins = self.coercibility < other.coercibility;
        let equal = self.coercibility == other.coercibility;
        (own.starts_with("utf8") && (wins || (equal && more)))
            || (other.ascii && (wins || (equal && !self.ascii)))
    }
    /// What both hold to; `None` if that is nothing.
    fn with(self, other: Self) -> Option<Self> {
        let charset = self.collation.info().charset;
        let held = if charset != other.collation.info().charset {
            let gives_way = |one: Self, other: Self| {
                one.coercibility < other.coercibility && other.coercibility >= Coercibility::Sysconst
            };
            match () {
                () if self.takes(other) => self,
                () if other.takes(self) => other,
                () if gives_way(self, other) => self,
                () if gives_way(other, self) => other,
                () => return None,
            }
        } else if self.coercibility != other.coercibility {
            if self.coercibility < other.coercibility { self } else { other }
        } else if self.collation == other.collation || self.coercibility == Coercibility::Sysconst {
            self
        } else if self.coercibility == Coercibility::Explicit {
            return None;
        } else {
            // A binary one wins; of others neither does.
            let binary = |held: &Self| held.collation.name().ends_with("_bin");
            let bytes = Collation::by_name(&format!("{charset}_bin")).unwrap_or(self.collation);
            let neither = Self { collation: bytes, coercibility: Coercibility::None, ..self };
            [self, other].into_iter().find(binary).unwrap_or(neither)
        };
        Some(Self { ascii: self.ascii && other.ascii, ..held })
    }
}

/// 1267, 1270 and 1271.
pub(crate) fn illegal_mix(operands: &[impl Borrow<Typed>], operation: &str) -> SqlError {
    let name = |operand: &Typed| {
        let held = match (Held::of(operand), class(&operand.ty)) {
            (Some(held), _) => held,
            (None, Class::Null) => return "(binary,IGNORABLE)".to_owned(),
            (None, Class::Blob) if operand.is_of_nulls() => return "(binary,IGNORABLE)".to_owned(),
            (None, Class::Blob) => return "(binary,IMPLICIT)".to_owned(),
            (None, _) => return "(latin1_swedish_ci,NUMERIC)".to_owned(),
        };
        format!("({},{})", held.collation.name(), held.coercibility.name())
    };
    let names: Vec<String> = operands.iter().map(|operand| name(operand.borrow())).collect();
    let (code, names) = match names.as_slice() {
        [one, other] => (1267, format!(" {one} and {other}")),
        [one, other, third] => (1270, format!(" {one}, {other}, {third}")),
        _ => (1271, String::new()),
    };
    SqlError::new(code, format!("Illegal mix of collations{names} for operation '{operation}'"))
}

impl Typed {
    /// A result with the coercibility that its operands have together.
    pub(crate) fn with_coercibility_of(self, operands: &[impl Borrow<Self>]) -> Self {
        let texts = operands.iter().map(Borrow::<Self>::borrow).filter(|b| b.collation().is_some());
        let held = texts.filter_map(Held::of).reduce(|one, other| one.with(other).unwrap_or(one));
        self.with_coercibility(held.map_or(Coercibility::Coercible, |held| held.coercibility))
    }
}

impl Binder<'_> {
    /// The collation in which operands are compared or joined.
    pub(crate) fn common_collation(&self, operands: &[impl Borrow<Typed>]) -> Collation {
        let held = operands.iter().filter_map(|operand| Held::of(operand.borrow()));
        held.reduce(|one, other| one.with(other).unwrap_or(one)).map_or(self.collation, |held| held.collation)
    }

    /// The same for an operation that fails if the operands hold to different ones. `compares`: it needs one order.
    pub(crate) fn agreed_collation(
        &self,
        operands: &[impl Borrow<Typed>],
        operation: &str,
        compares: bool,
    ) -> SqlResult<Collation> {
        let texts: Vec<&Typed> = operands.iter().map(Borrow::borrow).collect();
        // Documents are compared in their own way.
        let texts = texts.into_iter().filter(|text| text.ty != ColumnType::Json);
        let texts: Vec<(&Typed, Held)> = texts.filter_map(|text| Some((text, Held::of(text)?))).collect();
        let mut all = texts.iter().map(|(_, held)| *held);
        let Some(first) = all.next() else { return Ok(self.collation) };
        let common = all
            .try_fold(first, Held::with)
            .filter(|held| !compares || held.coercibility != Coercibility::None);
        // A literal has to be one in the character set of the others.
        let fits = |common: &Held| {
            let charset = common.collation.info().charset;
            texts
                .iter()
                .all(|(text, _)| text.letters().is_none_or(|text| first_misfit(charset, text).is_none()))
        };
        match common.filter(fits) {
            Some(common) => Ok(common.collation),
            None => Err(illegal_mix(operands, operation)),
        }
    }

    /// A text that is made of operands.
    pub(crate) fn text_result(&self, sql: Sql, length: u32, operands: &[impl Borrow<Typed>]) -> Typed {
        let is_null = |one: &Typed| one.is_null_literal() || one.is_of_nulls();
        if operands.iter().all(|operand| is_null(operand.borrow())) {
            return Typed::new(sql, ColumnType::VarBinary(0)).with_coercibility(Coercibility::Ignorable);
        }
        let ty = varchar(length, self.common_collation(operands));
        Typed::new(sql, ty).with_coercibility_of(operands)
    }
}
