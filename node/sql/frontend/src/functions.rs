//! Calls of functions. What most of them are stands next to the code that evaluates them (`functions::signature`); here are
//! those whose translation depends on more than their arguments' types.

mod choices;
mod numbers;
mod strings;
mod temporal;

use std::collections::HashMap;
use std::sync::OnceLock;

use node_sql_functions::{
    Facts, Gives, Length, LengthOf, MANY, Nullable, Operand, Operands, PASSED, Signature, Takes,
    looks_around, signatures,
};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::Collation;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, GeometryKind, LobKind};

use super::aggregates::Grouping;
use super::ast::{Call, Expr, ExprKind};
use super::binder::Binder;
use super::parser::is_function_token;
use super::sql::{Sql, quote_text, sql};
use super::table_rules::is_truth;
use super::typed::Typed;
use super::typing::{Class, class, is_numbered, text_length, varchar};

/// A function that is translated in a way of its own.
struct Own {
    /// All that it has.
    names: &'static str,
    /// The least and the most arguments.
    arguments: (usize, usize),
    translate: Translate,
    facts: Facts,
}

type Translate = fn(&mut Binder<'_>, &Call) -> SqlResult<Typed>;

const fn own(names: &'static str, arguments: (usize, usize), translate: Translate) -> Own {
    Own { names, arguments, translate, facts: Facts::UNKNOWN }
}

impl Own {
    const fn length(mut self, length: Length) -> Self {
        self.facts.length = length;
        self
    }
    const fn digits(self, digits: u32) -> Self {
        self.length(Length::Digits(digits))
    }
    /// As long as the longest operand, if it is an integer.
    const fn of_longest(self) -> Self {
        self.length(Length::OfInteger(|operands| operands.iter().map(|operand| operand.characters).max()))
    }
    const fn of_first(self) -> Self {
        self.length(Length::OfInteger(|operands| Some(operands.first()?.characters)))
    }
    const fn null_with_operands(mut self) -> Self {
        self.facts.nullable = Nullable::WithOperands;
        self
    }
    const fn never_null(mut self) -> Self {
        self.facts.nullable = Nullable::Never;
        self
    }
}

/// Those that there are, by their names.
fn own_functions() -> &'static HashMap<&'static str, &'static Own> {
    static ALL: OnceLock<HashMap<&'static str, &'static Own>> = OnceLock::new();
    ALL.get_or_init(|| {
        let all = [choices::FUNCTIONS, numbers::FUNCTIONS, strings::FUNCTIONS, temporal::FUNCTIONS, OTHERS];
        all.into_iter().flatten().flat_map(|own| own.names.split(' ').map(move |name| (name, own))).collect()
    })
}

/// Whether a function, by its name in lower case, is MySQL's own.
pub(super) fn is_native(name: &str) -> bool {
    own_functions().contains_key(name) || signatures().contains_key(name) || Grouping::of(name).is_some()
}

/// All of MySQL's own but aggregates, with the least and the most arguments.
pub fn functions() -> impl Iterator<Item = (&'static str, (usize, usize))> {
    let own = own_functions().iter().map(|(name, own)| (*name, own.arguments));
    let others = signatures().iter().filter(|(name, _)| !own_functions().contains_key(*name));
    own.chain(others.map(|(name, signature)| (*name, signature.arguments)))
}

const OTHERS: &[Own] = &[
    own("grouping", (1, MANY), |binder, call| binder.grouping(call)),
    own("name_const", (2, 2), |binder, call| match binder.args(call)?.as_slice() {
        // The result column has the name: see `written`.
        [name, value] if name.is_literal() && value.is_literal() && !class(&value.ty).is_temporal() => {
            Ok(value.clone())
        }
        _ => Err(SqlError::wrong_arguments("NAME_CONST")),
    }),
    own("json_quote", (1, 1), |binder, call| {
        let args = binder.args(call)?;
        if says_no_text(&args[0]) || args[0].ty == ColumnType::Json {
            return Err(SqlError::incorrect_type());
        }
        binder.by_signature(call, args)
    }),
    own("json_valid", (1, 1), |binder, call| {
        let args = binder.args(call)?;
        if says_no_text(&args[0]) {
            return Ok(super::forms::integer_literal(0));
        }
        binder.by_signature(call, args)
    }),
    // RETURNING: a cast of what the same gives without it.
    own("json_value", (1, 2), |binder, call| match call.args.as_slice() {
        [value] => binder.expr(value),
        _ => {
            let args = binder.args(call)?;
            binder.by_signature(call, args)
        }
    }),
    own("version", (0, 0), |binder, call| {
        let length = binder.ctx.session.variables.get("version")?.text().len() as u32;
        let version = binder.by_signature(call, Vec::new())?;
        Ok(Typed { ty: varchar(length, Collation::of_system()), ..version })
    }),
];

/// Functions of MySQL that there are not. Those of geometry begin with `st_` or `mbr`.
const MISSING: &str = "distance gtid_subset gtid_subtract json_schema_valid json_schema_validation_report \
    json_storage_free master_pos_wait source_pos_wait validate_password_strength wait_for_executed_gtid_set";

/// What a column knows that is made of a call.
pub(super) fn facts(name: &str) -> Facts {
    let known = signatures().get(name).map(|signature| signature.facts);
    known.or_else(|| own_functions().get(name).map(|own| own.facts)).unwrap_or(Facts::UNKNOWN)
}

pub(crate) fn wrong_count(name: &str) -> SqlError {
    let name = name.to_ascii_uppercase();
    SqlError::new(1582, format!("Incorrect parameter count in the call to native function '{name}'"))
}

/// Whether a function says that something is true, rather than give a number.
pub(super) fn gives_truth(name: &str) -> bool {
    let truth = |signature: &Signature| matches!(signature.gives, Gives::Truth);
    matches!(name, "isnull" | "regexp_like" | "strcmp") || signatures().get(name).is_some_and(truth)
}

/// Whether a function gives something else at another time or to another session.
pub(super) fn is_changing(name: &str, arguments: usize) -> bool {
    let is_it = |own: &Own| own.arguments.0 == 0 && own.names.split(' ').any(|own| own == name);
    let tells_time = || temporal::FUNCTIONS.iter().any(is_it);
    looks_around(name) || tells_time() && (name != "unix_timestamp" || arguments == 0)
}

/// How many characters a text has at most.
pub(super) fn characters(length: LengthOf, operands: &[Operand]) -> Option<u32> {
    length(&Operands(operands)).map(|length| u32::try_from(length).unwrap_or(u32::MAX))
}

fn says_no_text(value: &Typed) -> bool {
    class(&value.ty).is_number() || class(&value.ty).is_temporal()
}

fn is_binary(value: &Typed) -> bool {
    class(&value.ty) == Class::Blob && !value.is_of_nulls()
}

/// A call of one of our functions, which take as many arguments as there are.
pub(super) fn ours(name: impl Into<Sql>, args: impl IntoIterator<Item = Sql>) -> Sql {
    let (name, args): (Sql, Vec<Sql>) = (name.into(), args.into_iter().collect());
    if args.len() <= PASSED {
        return sql!("{}({})", name, Sql::join(args, ","));
    }
    let parts =
        args.chunks(PASSED).map(|part| sql!("many_arguments({})", Sql::join(part.iter().cloned(), ",")));
    sql!("{}({})", name, Sql::join(parts, ","))
}

/// The same with the first arguments in a call of their own, for functions of SQLite that it makes no difference to.
fn in_parts(call: &Call) -> Call {
    let (first, rest) = call.args.split_at(PASSED);
    let inner = Call { args: first.to_vec(), ..call.clone() };
    let (start, end) = (first[0].start, first[PASSED - 1].end);
    let inner = Expr { kind: ExprKind::Function(Box::new(inner)), start, end };
    Call { args: std::iter::once(inner).chain(rest.iter().cloned()).collect(), ..call.clone() }
}

/// An argument in the form in which a function takes it. `written`: what the client wrote there.
fn argument(takes: Takes, value: &Typed, written: Option<&Expr>) -> Sql {
    let is_text = matches!(class(&value.ty), Class::Text | Class::Blob) && !value.is_parameter();
    match takes {
        Takes::Text => value.text(),
        Takes::Bytes => value.bytes(),
        Takes::Whole if value.has_number() => value.number().sql(),
        Takes::Whole if is_text && class(&value.ty) == Class::Text => sql!("to_bits({})", value.sql()),
        Takes::Whole => value.text(),
        Takes::Real if is_text || value.has_number() => value.number().sql(),
        Takes::Real => value.exact().sql(),
        Takes::Date if matches!(class(&value.ty), Class::Decimal | Class::Double) => value.date(),
        Takes::Date if value.is_dated() => value.moment(),
        Takes::Date => value.text(),
        Takes::Time => value.time(),
        Takes::Document if value.ty == ColumnType::Json => sql!("as_json({})", value.sql()),
        Takes::Document => value.text(),
        Takes::Json => json_part(value, written),
    }
}

/// What becomes part of a document: SQLite's text does not tell JSON from strings, nor decimals, nor its integers truth.
fn json_part(value: &Typed, written: Option<&Expr>) -> Sql {
    match class(&value.ty) {
        _ if value.ty == ColumnType::Json => sql!("as_json({})", value.sql()),
        _ if matches!(value.ty, ColumnType::Geometry { .. }) => {
            sql!("as_json(my_st_asgeojson({}))", value.sql())
        }
        _ if written.is_some_and(is_truth) => sql!("json_truth({})", value.sql()),
        Class::Double => sql!("CAST({} AS REAL)", value.sql()),
        Class::Decimal => sql!("as_json({})", value.own_digits().unwrap_or_else(|| value.exact().sql())),
        Class::Int if value.ty.is_wide() => sql!("as_json({})", value.sql()),
        // Always with all digits.
        Class::Time => value.in_type(&ColumnType::Time(6)),
        Class::DateTime => value.in_type(&ColumnType::DateTime(6)),
        Class::Blob => {
            let number = if let ColumnType::VarBinary(_) = value.ty { 15 } else { value.ty.protocol_type() };
            sql!("json_bytes({},{})", number, value.sql())
        }
        _ => value.sql(),
    }
}

impl Binder<'_> {
    /// A call of a function.
    pub(crate) fn call(&mut self, call: &Call) -> SqlResult<Typed> {
        if call.database.is_some() {
            return self.stored_function(call);
        }
        if call.args.len() > PASSED && matches!(&*call.name, "coalesce" | "greatest" | "least") {
            return self.call(&in_parts(call));
        }
        if let Some(grouping) = Grouping::of(&call.name) {
            return self.aggregate(call, grouping);
        }
        if call.over.is_some() || call.distinct || call.star {
            return Err(SqlError::syntax(&call.name, 1));
        }
        let own = own_functions().get(&*call.name);
        let known = own.map(|own| own.arguments);
        let known = known.or_else(|| signatures().get(&*call.name).map(|signature| signature.arguments));
        let Some((least, most)) = known else { return self.stored_function(call) };
        if call.args.len() < least || call.args.len() > most {
            return Err(wrong_count(&call.name));
        }
        if let Some(own) = own {
            return (own.translate)(self, call);
        }
        let args = self.args(call)?;
        let value = self.by_signature(call, args)?;
        Ok(match self.view_definer().filter(|_| call.name == "current_user") {
            Some(definer) => value.written_as(definer),
            None => value,
        })
    }

    /// In a view that runs with a definer's privileges: `user@host` as a literal.
    fn view_definer(&self) -> Option<Sql> {
        let definer = self.definer.as_ref().filter(|_| self.view_depth > 0)?;
        Some(Sql::from(quote_text(&definer.to_string())))
    }

    fn args(&mut self, call: &Call) -> SqlResult<Vec<Typed>> {
        call.args.iter().map(|arg| self.expr(arg)).collect()
    }

    /// A function that needs nothing but its arguments.
    fn by_signature(&mut self, call: &Call, mut args: Vec<Typed>) -> SqlResult<Typed> {
        let Some(signature) = signatures().get(&*call.name) else {
            return Err(SqlError::internal("no signature"));
        };
        if signature.of_document && (says_no_text(&args[0]) || is_numbered(&args[0].ty)) {
            let why = "a JSON string or JSON type is required";
            return Err(SqlError::invalid_type_for_json(&call.name, why));
        }
        let of_strings = matches!(signature.gives, Gives::Like | Gives::Letters);
        for (at, arg) in args.iter_mut().enumerate() {
            let takes = signature.takes(at);
            if takes == Takes::Bytes || of_strings && takes == Takes::Text {
                *arg = arg.bit_as_bytes();
            }
        }
        if signature.first_leads && !is_binary(&args[0]) {
            self.read_as_texts(&mut args);
        }
        let form = |(at, arg): (usize, &Typed)| argument(signature.takes(at), arg, call.args.get(at));
        let sql = ours(format!("my_{}", call.name), args.iter().enumerate().map(form));
        Ok(self.result(signature, sql, &args))
    }

    /// Binary strings as texts of the connection.
    fn read_as_texts(&self, args: &mut [Typed]) {
        for arg in args.iter_mut().filter(|arg| is_binary(arg)) {
            *arg = Typed::new(sql!("my_text({})", arg.sql()), varchar(text_length(&arg.ty), self.collation));
        }
    }

    /// The result of a function with its type.
    fn result(&self, signature: &Signature, sql: Sql, args: &[Typed]) -> Typed {
        let binary = if signature.any_binary {
            args.iter().any(is_binary)
        } else {
            args.first().is_some_and(is_binary)
        };
        let holding = if signature.first_leads { &args[..1] } else { args };
        let length = || match signature.facts.length {
            _ if signature.characters.is_some() => signature.characters,
            Length::OfText(length) => {
                characters(length, &args.iter().map(Typed::operand_facts).collect::<Vec<_>>())
            }
            _ => args.first().filter(|_| matches!(signature.gives, Gives::Like)).map(Typed::characters),
        };
        let text = |collation| varchar(length().unwrap_or(u32::MAX / 4), collation);
        let result = match signature.gives {
            Gives::Int | Gives::Truth => Typed::new(sql, ColumnType::BIGINT),
            Gives::Unsigned => Typed::new(sql, ColumnType::BIGINT_UNSIGNED),
            Gives::Double => Typed::new(sql, ColumnType::DOUBLE),
            Gives::Text => Typed::new(sql, text(self.collation)),
            Gives::Like if binary => Typed::new(sql!("CAST({} AS BLOB)", sql), text(Collation::binary())),
            Gives::Like | Gives::Letters => self.text_result(sql, length().unwrap_or(u32::MAX / 4), holding),
            Gives::Blob => Typed::new(sql, ColumnType::Blob(LobKind::Long)),
            Gives::Date => Typed::new(sql, ColumnType::Date),
            Gives::Json => Typed::new(sql, ColumnType::Json),
            Gives::Geometry(kind) => Typed::new(sql, ColumnType::Geometry { kind, srid: None }),
            Gives::Coordinate | Gives::Srid if args.len() > 1 => {
                Typed::new(sql, ColumnType::Geometry { kind: GeometryKind::Any, srid: None })
            }
            Gives::Coordinate => Typed::new(sql, ColumnType::DOUBLE),
            Gives::Srid => Typed::new(sql, ColumnType::BIGINT),
            Gives::System => {
                Typed::new(sql, text(Collation::of_system())).with_coercibility(Coercibility::Sysconst)
            }
        };
        // Strings out of documents are told apart by their case.
        match signature.collation.and_then(Collation::by_name) {
            Some(collation) => Typed {
                ty: varchar(text_length(&result.ty), collation),
                coercibility: Coercibility::Coercible,
                ..result
            },
            None => result,
        }
    }

    /// `arg,…` that become parts of a document.
    pub(crate) fn json_list(&self, args: &[Typed], written: &[Expr]) -> Sql {
        Sql::join(args.iter().zip(written).map(|(arg, written)| json_part(arg, Some(written))), ",")
    }

    /// GROUPING(): a bit for each argument that ROLLUP has made NULL.
    fn grouping(&mut self, call: &Call) -> SqlResult<Typed> {
        let Some(rolled) = self.rolled.take() else {
            return Err(SqlError::misused_aggregate());
        };
        let args = call.args.iter().map(|arg| self.grouped_or_not(arg)).collect::<SqlResult<Vec<_>>>()?;
        self.rolled = Some(rolled);
        let bit = |(arg, value)| i64::from(self.is_rolled(arg, value));
        let bits = call.args.iter().zip(&args).map(bit).fold(0, |bits, bit| bits * 2 + bit);
        Ok(Typed::new(Sql::from(bits), ColumnType::BIGINT).not_null())
    }

    fn stored_function(&mut self, call: &Call) -> SqlResult<Typed> {
        let database = call.database.clone().filter(|named| !named.is_empty());
        let known = |name: &str| {
            MISSING.split(' ').any(|missing| missing == name)
                || name.starts_with("st_")
                || name.starts_with("mbr")
        };
        let native = call.database.is_none() && known(&call.name);
        let unsupported = || SqlError::unsupported(format!("{}()", call.name.to_ascii_uppercase()));
        let database = self.database_of(database.as_deref());
        let database = database.map_err(|error| if native { unsupported() } else { error })?;
        let missing = || {
            let name = format!("{database}.{}", call.name);
            if call.database.as_ref().is_some_and(String::is_empty) && is_function_token(&call.name) {
                let why = "Check the 'Function Name Parsing and Resolution' section in the Reference Manual";
                return SqlError::func_inexistent_name_collision(&name, why);
            }
            SqlError::does_not_exist("FUNCTION", &name)
        };
        let found = self.ctx.catalog.routine(&database, &call.name, true)?;
        if found.is_none() && native {
            return Err(unsupported());
        }
        self.refuse_hidden_function(&database, &call.name)?;
        let found = found.ok_or_else(missing)?;
        let (expected, got) = (found.routine.parameters.len(), call.args.len());
        if expected != got {
            let function = ["FUNCTION", &database, &found.routine.name];
            return Err(SqlError::wrong_argument_count(function, expected, got));
        }
        let mut list = vec![Sql::from(quote_text(&database)), Sql::from(quote_text(&call.name))];
        // A view's definer is the invoker of the functions that the view calls.
        list.push(self.view_definer().unwrap_or_else(|| Sql::text("NULL")));
        for arg in &call.args {
            list.push(self.expr(arg)?.text());
        }
        self.calls = true;
        self.accesses.function(&database, &call.name);
        let ty = found.routine.returns.clone().unwrap_or(ColumnType::Null);
        let mut result = Typed::new(sql!("call_function({})", Sql::join(list, ",")), ty.clone());
        (result.length, result.stored_type) = (Some(text_length(&ty)), Some(ty));
        Ok(result)
    }
}
