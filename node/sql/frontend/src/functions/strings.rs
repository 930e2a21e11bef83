//! Functions of texts.

use node_sql_functions::MANY;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::{Collation, charset_named};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, LobKind, Value};

use super::super::ast::{BinaryOp, Call};
use super::super::binder::Binder;
use super::super::sql::{Sql, quote_text, sql};
use super::super::typed::Typed;
use super::super::typing::{Class, class, text_length, varchar};
use super::{Own, ours, own};

pub(super) const FUNCTIONS: &[Own] = &[
    own("char", (1, MANY), |binder, call| binder.char(call)).never_null(),
    own("charset collation", (1, 1), |binder, call| binder.collation_of(call)).never_null(),
    own("coercibility", (1, 1), |binder, call| {
        let args = binder.args(call)?;
        let number = if args[0].is_null_literal() { Coercibility::Ignorable } else { args[0].coercibility };
        Ok(binder.said_of(&args[0], Value::Int(number as i64), ColumnType::BIGINT))
    })
    .digits(10)
    .never_null(),
    own("concat", (1, MANY), |binder, call| binder.concat(call)).null_with_operands(),
    own("field", (2, MANY), |binder, call| binder.place_among(call)).digits(3),
    own("find_in_set", (2, 2), |binder, call| binder.find_in_set(call)).digits(3).null_with_operands(),
    own("hex", (1, 1), |binder, call| {
        let mut args = binder.args(call)?;
        if !class(&args[0].ty).is_number() {
            return binder.by_signature(call, args);
        }
        // Of a number its digits in another base, not those of its text.
        args[0] = Typed::new(args[0].bits(), ColumnType::BIGINT);
        let digits = binder.by_signature(call, args)?;
        Ok(Typed { ty: varchar(16, binder.collation), ..digits })
    }),
    own("instr", (2, 3), |binder, call| binder.locate(call, 1, 0)).digits(11).null_with_operands(),
    own("interval", (2, MANY), |binder, call| {
        let numbers = binder.args(call)?.into_iter().map(|arg| arg.number().sql());
        Ok(Typed::new(ours("my_interval", numbers), ColumnType::BIGINT).not_null())
    })
    .digits(2)
    .never_null(),
    own("isnull", (1, 1), |binder, call| {
        let args = binder.args(call)?;
        Ok(Typed::new(sql!("(({}) IS NULL)", args[0].text()), ColumnType::BIGINT).not_null())
    })
    .digits(1)
    .never_null(),
    own("locate", (2, 3), |binder, call| binder.locate(call, 0, 1)).digits(11).null_with_operands(),
    own("regexp_instr", (2, 6), |binder, call| binder.regexp_call(call)),
    own("regexp_like", (2, 3), |binder, call| binder.regexp_call(call)).digits(1),
    own("regexp_replace", (3, 6), |binder, call| binder.regexp_call(call)),
    own("regexp_substr", (2, 5), |binder, call| binder.regexp_call(call)),
    own("strcmp", (2, 2), |binder, call| {
        let args = binder.strings(call)?;
        let collation = binder.collation_for(call, &args, true)?;
        let list = Sql::join(args.iter().map(Typed::text), ",");
        Ok(Typed::new(sql!("my_strcmp({},{})", list, quote_text(collation)), ColumnType::BIGINT))
    })
    .digits(2)
    .null_with_operands(),
    own("trim", (1, 2), |binder, call| binder.trim(call)).null_with_operands(),
    own("uuid", (0, 0), |binder, call| {
        let uuid = binder.by_signature(call, Vec::new())?;
        Ok(Typed { ty: varchar(36, Collation::of_system()), ..uuid })
    }),
    own("uuid_to_bin", (1, 2), |binder, call| {
        let list = Sql::join(binder.args(call)?.iter().map(Typed::text), ",");
        Ok(Typed::new(sql!("uuid_to_bin({})", list), ColumnType::VarBinary(16)))
    }),
    own("weight_string", (1, 1), |binder, call| {
        let args = binder.args(call)?;
        let collation =
            if any_binary(&args) { "BINARY" } else { binder.common_collation(&args).sqlite_name() };
        let sql = sql!("weight_string({},{})", args[0].text(), quote_text(collation));
        Ok(Typed::new(sql, ColumnType::Blob(LobKind::Long)))
    }),
];

/// Whether case matters to what SQLite knows by this name.
fn is_sensitive(collation: &str) -> bool {
    collation.to_ascii_lowercase().starts_with("bin")
}

fn any_binary(args: &[Typed]) -> bool {
    args.iter().any(|arg| class(&arg.ty) == Class::Blob)
}

impl Binder<'_> {
    /// The arguments of a function of strings.
    fn strings(&mut self, call: &Call) -> SqlResult<Vec<Typed>> {
        Ok(self.args(call)?.iter().map(Typed::bit_as_bytes).collect())
    }

    /// SQLite's name of the collation of all arguments. `compares`: it needs one order.
    fn collation_for(&self, call: &Call, args: &[Typed], compares: bool) -> SqlResult<&'static str> {
        if any_binary(args) {
            return Ok("BINARY");
        }
        self.agreed_collation(args, &call.name, compares)?;
        Ok(self.common_collation(args).sqlite_name())
    }

    fn concat(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.strings(call)?;
        let length = args.iter().fold(0u32, |n, arg| n.saturating_add(arg.characters()));
        let sql = ours("my_concat", args.iter().map(Typed::text));
        if any_binary(&args) {
            return Ok(Typed::new(sql!("CAST({} AS BLOB)", sql), varchar(length, Collation::binary())));
        }
        self.agreed_collation(&args, &call.name, false)?;
        Ok(self.text_result(sql, length, &args))
    }

    /// LOCATE and INSTR. `what`, `text`: the places of what is looked for, and of where.
    fn locate(&mut self, call: &Call, what: usize, text: usize) -> SqlResult<Typed> {
        let args = self.strings(call)?;
        // Only the text that is searched says whether case matters.
        let collation = match class(&args[text].ty) {
            Class::Blob => "BINARY",
            _ => args[text].collation().unwrap_or(self.collation).sqlite_name(),
        };
        let from = args.get(2).map_or_else(|| Sql::from(1), Typed::text);
        let sql =
            sql!("my_locate({},{},{},{})", args[what].text(), args[text].text(), from, quote_text(collation));
        Ok(Typed::new(sql, ColumnType::BIGINT))
    }

    fn find_in_set(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.strings(call)?;
        let by = quote_text(self.collation_for(call, &args, true)?);
        let (what, set) = (args[0].text(), args[1].text());
        let found = sql!("find_in_set({},{},{})", &what, set, &by);
        let sql = match &args[1].ty {
            // In a SET it is the place among all of its members.
            ColumnType::Set { labels, .. } => {
                let among = sql!("find_in_set({},{},{})", what, quote_text(&labels.join(",")), by);
                sql!("(CASE WHEN {} THEN {} ELSE {} END)", &found, among, &found)
            }
            _ => found,
        };
        Ok(Typed::new(sql, ColumnType::BIGINT))
    }

    fn place_among(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.args(call)?;
        // Texts and numbers together are compared as numbers, dates as texts.
        let numbers = args.iter().any(|arg| class(&arg.ty).is_number());
        let form = |arg: &Typed| match class(&arg.ty) {
            _ if numbers => arg.number(),
            ty if ty.is_temporal() => self.as_letters(arg),
            _ => arg.clone(),
        };
        let args: Vec<Typed> = args.iter().map(form).collect();
        let mut cases = Vec::new();
        for (n, item) in args.iter().enumerate().skip(1) {
            let test = self.compare_freely(BinaryOp::Equal, &args[0], item)?.sql();
            cases.push(sql!(" WHEN {} THEN {}", test, n));
        }
        Ok(Typed::new(sql!("(CASE{} ELSE 0 END)", Sql::join(cases, "")), ColumnType::BIGINT).not_null())
    }

    fn trim(&mut self, call: &Call) -> SqlResult<Typed> {
        let mut args = self.strings(call)?;
        let side = call.keyword.as_deref().unwrap_or("BOTH");
        // `TRIM(what FROM text)` has the text last, which says what the other is.
        let last = args.len() - 1;
        if class(&args[last].ty) != Class::Blob {
            self.read_as_texts(&mut args[..last]);
        }
        let what = if last > 0 { args[0].text() } else { Sql::text("' '") };
        let trimmed = sql!("my_trim({},{},'{}')", args[last].text(), what, side);
        let length = text_length(&args[last].ty);
        Ok(match any_binary(&args) {
            true => Typed::new(sql!("CAST({} AS BLOB)", trimmed), varchar(length, Collation::binary())),
            false => self.text_result(trimmed, length, &args[last..]),
        })
    }

    fn char(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.args(call)?;
        let length = 4 * args.len() as u32;
        let char = ours("my_char", args.iter().map(|arg| arg.number().sql()));
        match &call.keyword {
            Some(charset) if charset != "binary" => {
                if !matches!(charset.as_str(), "utf16" | "ucs2" | "utf32") {
                    charset_named(charset)?;
                }
                let text = sql!("text_in({},{})", quote_text(charset), char);
                Ok(Typed::new(text, varchar(length, self.collation)))
            }
            _ => Ok(Typed::new(char, ColumnType::VarBinary(length))),
        }
    }

    /// CHARSET and COLLATION.
    fn collation_of(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.args(call)?;
        let of = match (&args[0].ty, class(&args[0].ty)) {
            (ColumnType::Json, _) if !args[0].is_stored() => {
                Collation::by_name("utf8mb4_bin").unwrap_or(self.collation)
            }
            (ColumnType::Json, _) => Collation::binary(),
            (_, Class::Text) => args[0].collation().unwrap_or(self.collation),
            _ => Collation::binary(),
        };
        let text = if call.name == "collation" { of.name() } else { of.info().charset };
        let ty = varchar(64, Collation::of_system());
        let said = self.said_of(&args[0], Value::Text(text.to_owned()), ty.clone());
        Ok(Typed { stored_type: Some(ty), nullable: true, ..said })
    }

    /// What is known of an operand without its value. An aggregate is evaluated all the same: it makes one row of many.
    fn said_of(&self, operand: &Typed, value: Value, ty: ColumnType) -> Typed {
        let literal = Typed::literal(value, ty.clone());
        if !self.has_aggregates() || operand.is_literal() || operand.is_parameter() {
            return literal;
        }
        Typed::new(sql!("iif({} IS NULL,{},{})", operand.sql(), literal.sql(), literal.sql()), ty)
    }

    /// `'c'` or `'i'`: whether case matters to a regular expression.
    pub(crate) fn how_matched(&self, args: &[Typed], name: &str) -> SqlResult<&'static str> {
        let text = |arg: &Typed| class(&arg.ty) == Class::Text && !arg.is_parameter();
        let collation = self.agreed_collation(args, name, true)?;
        let binary = any_binary(args);
        if binary && args.iter().any(text) {
            let of = collation.name();
            return Err(SqlError::character_set_mismatch(of, name));
        }
        Ok(if binary || is_sensitive(collation.sqlite_name()) { "'c'" } else { "'i'" })
    }

    fn regexp_call(&mut self, call: &Call) -> SqlResult<Typed> {
        let args = self.args(call)?;
        let how = self.how_matched(&args[..2], &call.name)?;
        let list = Sql::join(args.iter().map(Typed::text), ",");
        let sql = sql!("{}({},{})", call.name.as_str(), how, list);
        Ok(match call.name.as_str() {
            "regexp_like" | "regexp_instr" => Typed::new(sql, ColumnType::BIGINT),
            _ => self.text_result(sql, u32::MAX / 4, &args[..2]),
        })
    }
}
