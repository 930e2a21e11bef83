//! CASE and the functions that give one of their operands.

use std::sync::Arc;

use node_sql_functions::{Length, MANY};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::error::SqlResult;
use node_sql_types::temporal::begin_of_datetime;
use node_sql_types::types::{ColumnType, IntKind, LobKind};

use super::super::ast::{BinaryOp, Call, Expr};
use super::super::binder::Binder;
use super::super::choice::{Choice, How};
use super::super::compare::{beside_date, beside_document, is_date};
use super::super::sql::{Sql, quote_text, sql};
use super::super::typed::{Node, Typed};
use super::super::typing::{Class, class, decimal_digits, fsp, result_type, text_length, varchar};
use super::temporal::literal_fraction;
use super::{Own, own};

pub(super) const FUNCTIONS: &[Own] = &[
    own("coalesce", (1, MANY), |binder, call| binder.coalesce(call)).of_longest(),
    own("elt", (2, MANY), |binder, call| binder.elt(call)),
    own("greatest", (2, MANY), |binder, call| binder.extreme(call, "max")).of_longest().null_with_operands(),
    own("if", (3, 3), |binder, call| match call.args.as_slice() {
        [test, yes, no] => binder.case(None, [(test, yes)], Some(no)),
        _ => Err(super::wrong_count("if")),
    })
    .length(Length::OfInteger(|operands| operands.get(1..)?.iter().map(|operand| operand.characters).max())),
    own("ifnull", (2, 2), |binder, call| binder.coalesce(call)),
    own("least", (2, MANY), |binder, call| binder.extreme(call, "min")).of_longest().null_with_operands(),
    own("nullif", (2, 2), |binder, call| binder.null_if(call)).of_first(),
];

const INT_UNSIGNED: ColumnType = ColumnType::Int { kind: IntKind::Int, unsigned: true, width: None };

/// What is chosen among BITs is a number.
fn without_bits(ty: ColumnType) -> ColumnType {
    if let ColumnType::Bit(_) = ty { ColumnType::BIGINT_UNSIGNED } else { ty }
}

impl Binder<'_> {
    /// Operands in a form and collation in which SQLite's own functions compare them right: the type that all take.
    pub(crate) fn common_form(&self, operands: &[Typed]) -> (ColumnType, Vec<Sql>) {
        let mut ty = self.unify(operands);
        if class(&ty) == Class::Text && operands.iter().any(|b| matches!(b.ty, ColumnType::Bit(_))) {
            // The bytes of a BIT are in no character set.
            ty = varchar(text_length(&ty), Collation::binary());
        }
        let real = class(&ty) == Class::Double;
        let form = |value: &Typed| if real { value.exact().in_type(&ty) } else { value.in_type(&ty) };
        let forms = operands.iter().map(form).collect();
        (ty, forms)
    }

    /// The same for what gives one of them as it is: with all its digits.
    fn exact_form(&self, operands: &[Typed]) -> (ColumnType, Vec<Sql>) {
        let (ty, mut forms) = self.common_form(operands);
        if operands.iter().any(Typed::has_more_digits) && class(&ty) == Class::Decimal {
            forms = operands.iter().map(|value| value.exact().sql()).collect();
        }
        (ty, forms)
    }

    /// CASE and IF.
    pub(crate) fn case<'e>(
        &mut self,
        operand: Option<&Expr>,
        whens: impl IntoIterator<Item = (&'e Expr, &'e Expr)>,
        otherwise: Option<&Expr>,
    ) -> SqlResult<Typed> {
        let mut compared: Vec<Typed> =
            operand.map(|operand| self.expr(operand)).transpose()?.into_iter().collect();
        let (mut tests, mut values) = (Vec::new(), Vec::new());
        for (when, then) in whens {
            match compared.first().map(|operand| beside_document(when, operand)) {
                Some(Some(document)) => compared.push(document),
                Some(None) => compared.push(self.expr(when)?),
                None => tests.push(self.test(when)?),
            }
            values.push(self.expr(then)?);
        }
        if !compared.is_empty() {
            tests = self.case_tests(compared)?;
        }
        if let Some(otherwise) = otherwise {
            values.push(self.expr(otherwise)?);
        }
        let nullable = otherwise.is_none() || values.iter().any(|value| value.nullable);
        let (ty, forms) = self.exact_form(&values);
        if class(&ty) == Class::Text {
            self.agreed_collation(&values, "case", false)?;
        }
        let how = How::Case { tests, otherwise: otherwise.is_some() };
        let choice = Choice::new(how, values.clone(), &ty, forms);
        let mut result = Typed::of(Node::Choice(Arc::new(choice)), ty)
            .with_digits_of(&values)
            .with_coercibility_of(&values);
        result.nullable = nullable;
        if let ColumnType::Bit(_) = result.ty {
            result.stored_type = Some(INT_UNSIGNED);
        }
        Ok(result)
    }

    /// The tests of `CASE x WHEN a … WHEN b …`, of x, a, b and so on.
    fn case_tests(&mut self, mut compared: Vec<Typed>) -> SqlResult<Vec<Sql>> {
        let is_text = |value: &Typed| class(&value.ty) == Class::Text && value.ty != ColumnType::Json;
        // `CASE document WHEN 'text'` compares texts, unlike `document = 'text'`.
        let letters = ColumnType::Text { kind: LobKind::Long, collation: self.collation };
        let document = compared.first().filter(|operand| operand.ty == ColumnType::Json);
        let document = document.map(|operand| Typed::new(operand.sql(), letters));
        self.hold_to_one(&mut compared, "case")?;
        let mut tests = Vec::new();
        for when in compared.iter().skip(1) {
            let operand = document.as_ref().filter(|_| is_text(when)).unwrap_or(&compared[0]);
            // A text is compared with the text of a date.
            let when = match is_text(operand) && class(&when.ty).is_temporal() {
                true => self.as_letters(when),
                false => beside_date(when, operand),
            };
            tests.push(self.compare_freely(BinaryOp::Equal, operand, &when)?.sql());
        }
        Ok(tests)
    }

    /// A number or date as a text of the connection.
    pub(crate) fn as_letters(&self, value: &Typed) -> Typed {
        Typed::new(value.text(), varchar(text_length(&value.ty), self.collation))
            .with_coercibility(Coercibility::Numeric)
    }

    fn null_if(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.args(call)?;
        if args.iter().all(|arg| matches!(class(&arg.ty), Class::Text | Class::Null)) {
            self.agreed_collation(&args, &call.name, true)?;
        }
        let (one, other) = self.read_before_rows(args[0].clone(), args[1].clone());
        let test = self.compare_freely(BinaryOp::Equal, &one, &other)?.sql();
        let value = &args[0];
        let dated = class(&value.ty).is_temporal();
        let ty = match &value.ty {
            // A date comes as its text.
            ty if dated => {
                varchar(text_length(ty), Collation::by_name("latin1_swedish_ci").unwrap_or(self.collation))
            }
            ColumnType::Year => INT_UNSIGNED,
            ty => result_type(ty),
        };
        let choice = Choice::new(How::NullIf(test), vec![value.clone()], &ty, [value.exact().sql()]);
        let result = Typed::of(Node::Choice(Arc::new(choice)), ty);
        if dated {
            return Ok(result.with_coercibility(Coercibility::Numeric));
        }
        let stored_type = match &result.ty {
            ColumnType::Text { collation, .. } => {
                Some(ColumnType::Text { kind: LobKind::Long, collation: *collation })
            }
            ColumnType::Blob(_) => Some(ColumnType::Blob(LobKind::Long)),
            ColumnType::Bit(_) => Some(INT_UNSIGNED),
            _ => None,
        };
        Ok(Typed { stored_type, ..result }.with_digits_of(&args[..1]).with_coercibility_of(&args[..1]))
    }

    /// COALESCE and IFNULL.
    fn coalesce(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.args(call)?;
        let (ty, mut forms) = self.exact_form(&args);
        let ty = without_bits(ty);
        if class(&ty) == Class::Text {
            self.agreed_collation(&args, &call.name, false)?;
        }
        let node = match forms.len() {
            1 => Node::Computed(forms.remove(0)),
            _ => Node::Picked(sql!("coalesce({})", Sql::join(forms, ","))),
        };
        let mut result = Typed::of(node, ty).with_digits_of(&args).with_coercibility_of(&args);
        result.nullable = args.iter().all(|arg| arg.nullable);
        Ok(result)
    }

    fn elt(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.args(call)?;
        let elements = args[1..].to_vec();
        let result = self.by_signature(call, args.clone())?;
        if !elements.iter().any(Typed::has_number) {
            return Ok(result);
        }
        let place = super::argument(node_sql_functions::Takes::Whole, &args[0], None);
        let forms: Vec<Sql> = elements.iter().map(Typed::text).collect();
        let choice = Choice::new(How::Elt(place), elements, &result.ty, forms);
        Ok(Typed { node: Node::Choice(Arc::new(choice)), ..result })
    }

    /// GREATEST and LEAST. `ours`: MAX or MIN.
    fn extreme(&mut self, call: &Call, ours: &'static str) -> SqlResult<Typed> {
        let args = self.args(call)?;
        if let Some(date) = self.extreme_date(ours, &args) {
            return Ok(date);
        }
        let (ty, mut forms) = self.common_form(&args);
        let ty = without_bits(ty);
        // Of equal ones SQLite's LEAST is the last and its GREATEST the first.
        forms.reverse();
        let collation = match class(&ty) {
            Class::Text => ty.collation().unwrap_or(self.collation).sqlite_name(),
            _ => ty.sqlite_collation(),
        };
        if collation != "BINARY" || forms.iter().any(Sql::collates) {
            forms[0] = forms[0].collate(collation);
        }
        let sql = sql!("{}({})", ours, Sql::join(forms, ","));
        Ok(Typed::of(Node::Picked(sql), ty).with_coercibility_of(&args))
    }

    /// GREATEST or LEAST of dates and what is none, which then says one too or is a text.
    fn extreme_date(&self, ours: &'static str, args: &[Typed]) -> Option<Typed> {
        let fits = |arg: &Typed| {
            arg.ty != ColumnType::Json && !arg.is_null_literal() && class(&arg.ty) != Class::Time
        };
        if !args.iter().any(is_date) || args.iter().all(is_date) || !args.iter().all(fits) {
            return None;
        }
        let args: Vec<Typed> = args.iter().map(|arg| self.known(arg)).collect();
        let digits = |arg: &Typed| match (class(&arg.ty), arg.letters()) {
            (Class::Text, Some(text)) if begin_of_datetime(text).is_some() => literal_fraction(arg),
            (Class::Int, _) => 0,
            (Class::Decimal, _) => decimal_digits(&arg.ty).1.min(6),
            (class, _) if class.is_temporal() => fsp(&arg.ty),
            _ => 6,
        };
        let timed = args.iter().any(|arg| class(&arg.ty) == Class::DateTime);
        let digits = args.iter().map(digits).max().filter(|_| timed);
        let digits = digits.map_or_else(Sql::null, Sql::from);
        let binary = |arg: &Typed| class(&arg.ty) == Class::Blob || matches!(arg.ty, ColumnType::Bit(_));
        let binary = args.iter().any(binary);
        let collation = if binary { "BINARY" } else { self.common_collation(&args).sqlite_name() };
        let length = args.iter().map(Typed::characters).max().unwrap_or(0);
        let text = varchar(length, self.collation);
        let list = Sql::join(args.iter().map(|arg| arg.in_type(&text)), ",");
        let operands = sql!("('{}',{},{},{})", ours, digits, quote_text(collation), list);
        let date = sql!("extreme_date{}", &operands);
        let number = Typed::new(sql!("extreme_date_number{}", operands), ColumnType::DOUBLE);
        let result = self.text_result(date.clone(), length, &args);
        Some(Typed { node: Node::Numbered(date, Box::new(number)), ..result })
    }
}
