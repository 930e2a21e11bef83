//! String functions that need custom binding.

use node_sql_parser::ast::{BinaryOp, ExprKind, FunctionCall};
use node_sql_types::coercibility::Coercibility;
use node_sql_types::collation::{Collation, charset_default_collation};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, LobKind, Value};

use super::{CustomFunction, build_call_sql, custom};
use crate::binder::Binder;
use crate::expression::binary_strings::{adopt_charset, overriding_collation, unify_charsets};
use crate::expression::type_rules::{TypeClass, max_char_length, type_class, varchar};
use crate::expression::typed_expr::TypedExpr;
use crate::sql::{Sql, quote_text, sql};

pub(super) const FUNCTIONS: &[CustomFunction] = &[
    custom("char(whole, …) any!", |binder, call| binder.bind_char_function(call)),
    custom("charset collation(any) system?", |binder, call| binder.bind_charset_or_collation(call)),
    custom("coercibility(any) int! 10", |binder, call| {
        let args = binder.bind_args(call)?;
        let number = match call.args[0].kind {
            _ if args[0].is_null_literal() => Coercibility::Ignorable,
            ExprKind::UserVar(_) if args[0].collation().is_some() => Coercibility::Implicit,
            _ => args[0].coercibility,
        };
        Ok(binder.fold_type_dependent_result(&args[0], Value::Int(number as i64), ColumnType::BIGINT))
    }),
    custom("concat(text, …) like", |binder, call| {
        let args = binder.bind_args(call)?;
        binder.concatenate(&args)
    }),
    custom("field(any:peer, any:peer, …) int! 3", |binder, call| binder.bind_field_function(call)),
    custom("find_in_set(any, any) int 3", |binder, call| binder.bind_find_in_set(call)),
    custom("hex", |binder, call| {
        let mut args = binder.bind_args(call)?;
        if !type_class(&args[0].ty).is_number() {
            return binder.bind_by_signature(call, args);
        }
        // HEX of a number converts its value, not its string form.
        args[0] = TypedExpr::new(args[0].as_bitwise_operand(), ColumnType::BIGINT);
        let digits = binder.bind_by_signature(call, args)?;
        Ok(TypedExpr { ty: varchar(16, binder.input.collation), ..digits })
    }),
    custom("instr(any, any[, any]) int 11", |binder, call| binder.bind_locate(call, 1, 0)),
    custom("interval(any:int, any:int, …) int! 2", |binder, call| {
        let numbers = binder.bind_args(call)?.into_iter().map(|arg| arg.as_number().sql());
        Ok(TypedExpr::new(build_call_sql("my_interval", numbers), ColumnType::BIGINT).not_null())
    }),
    custom("isnull(any) truth! 1", |binder, call| {
        let args = binder.bind_args(call)?;
        Ok(TypedExpr::new(sql!("(({}) IS NULL)", args[0].as_string()), ColumnType::BIGINT).not_null())
    }),
    custom("locate(any, any[, whole]) int 11", |binder, call| binder.bind_locate(call, 0, 1)),
    custom("regexp_instr(any, any[, whole, whole, whole, any]) int?", |binder, call| {
        binder.bind_regexp_call(call)
    }),
    custom("regexp_like(any, any[, any]) truth? 1", |binder, call| binder.bind_regexp_call(call)),
    custom("regexp_replace(any, any, any[, whole, whole, any]) any?", |binder, call| {
        binder.bind_regexp_call(call)
    }),
    custom("regexp_substr(any, any[, whole, whole, any]) any?", |binder, call| binder.bind_regexp_call(call)),
    custom("strcmp(any, any) truth 2", |binder, call| {
        let args = binder.bind_unified_string_args(call)?;
        let collation = binder.argument_collation(call, &args, true)?;
        let list = Sql::join(args.iter().map(TypedExpr::as_string), ",");
        Ok(TypedExpr::new(sql!("my_strcmp({},{})", list, quote_text(collation)), ColumnType::BIGINT))
    }),
    custom("trim(any[, any]) like", |binder, call| binder.bind_trim(call)),
    custom("uuid", |binder, call| {
        let uuid = binder.bind_by_signature(call, Vec::new())?;
        Ok(TypedExpr { ty: varchar(36, Collation::system()), ..uuid })
    }),
    custom("uuid_to_bin(any[, whole]) blob?", |binder, call| {
        let list = Sql::join(binder.bind_args(call)?.iter().map(TypedExpr::as_string), ",");
        Ok(TypedExpr::new(sql!("uuid_to_bin({})", list), ColumnType::VarBinary(16))
            .with_coercibility(Coercibility::Coercible))
    }),
    custom("weight_string(any) blob?", |binder, call| {
        let args = binder.bind_args(call)?;
        let collation =
            if any_binary(&args) { "BINARY" } else { binder.common_collation(&args).sqlite_name() };
        let sql = sql!("weight_string({},{})", args[0].as_string(), quote_text(collation));
        Ok(TypedExpr::new(sql, ColumnType::Blob(LobKind::Long)))
    }),
];

/// Returns whether the SQLite collation with this name is case-sensitive.
fn is_case_sensitive(collation: &str) -> bool {
    collation.to_ascii_lowercase().starts_with("bin")
}

fn as_string_argument(value: &TypedExpr) -> TypedExpr {
    value.bit_as_bytes().json_as_text()
}

fn any_binary(args: &[TypedExpr]) -> bool {
    args.iter().any(|arg| type_class(&arg.ty) == TypeClass::Blob)
}

impl Binder<'_> {
    /// Binds the arguments of a string function, converting BIT values to bytes and JSON values to text.
    fn bind_string_args(&mut self, call: &FunctionCall) -> SqlResult<Vec<TypedExpr>> {
        Ok(self.bind_args(call)?.iter().map(as_string_argument).collect())
    }

    /// Like [`Self::bind_string_args`], for a function whose arguments need a common character set.
    fn bind_unified_string_args(&mut self, call: &FunctionCall) -> SqlResult<Vec<TypedExpr>> {
        let mut args = self.bind_string_args(call)?;
        unify_charsets(&mut args);
        Ok(args)
    }

    /// Returns the SQLite name of the arguments' common collation. `compares` is set if the function compares
    /// its arguments.
    fn argument_collation(
        &self,
        call: &FunctionCall,
        args: &[TypedExpr],
        compares: bool,
    ) -> SqlResult<&'static str> {
        if any_binary(args) {
            return Ok("BINARY");
        }
        self.require_common_collation(args, &call.name, compares)?;
        Ok(self.common_collation(args).sqlite_name())
    }

    /// Builds CONCAT, or `||` under `PIPES_AS_CONCAT`.
    pub(crate) fn concatenate(&self, parts: &[TypedExpr]) -> SqlResult<TypedExpr> {
        let mut args: Vec<_> = parts.iter().map(as_string_argument).collect();
        unify_charsets(&mut args);
        let length = args.iter().fold(0u32, |n, arg| n.saturating_add(arg.max_chars()));
        let sql = build_call_sql("my_concat", args.iter().map(TypedExpr::as_string));
        if any_binary(&args) {
            return Ok(TypedExpr::new(sql!("CAST({} AS BLOB)", sql), varchar(length, Collation::binary()))
                .with_combined_coercibility(&args));
        }
        self.require_common_collation(&args, "concat", false)?;
        Ok(self.derive_string_result(sql, length, &args))
    }

    /// Binds LOCATE or INSTR. `needle` and `text` are the indexes of the substring and of the string to
    /// search.
    fn bind_locate(&mut self, call: &FunctionCall, needle: usize, text: usize) -> SqlResult<TypedExpr> {
        let mut args = self.bind_string_args(call)?;
        adopt_charset(&mut args[..2], text, self.input.collation);
        // Only the collation of the searched string determines case sensitivity.
        let collation = match type_class(&args[text].ty) {
            TypeClass::Blob => "BINARY",
            _ => args[text].collation().unwrap_or(self.input.collation).sqlite_name(),
        };
        let from = args.get(2).map_or_else(|| Sql::from(1), TypedExpr::as_string);
        let sql = sql!(
            "my_locate({},{},{},{})",
            args[needle].as_string(),
            args[text].as_string(),
            from,
            quote_text(collation)
        );
        Ok(TypedExpr::new(sql, ColumnType::BIGINT))
    }

    fn bind_find_in_set(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_unified_string_args(call)?;
        let collation_name = quote_text(self.argument_collation(call, &args, true)?);
        let (needle, set) = (args[0].as_string(), args[1].as_string());
        let found = sql!("find_in_set({},{},{})", &needle, set, &collation_name);
        let sql = match &args[1].ty {
            // For a SET column, the result is the position among all members of the type.
            ColumnType::Set { labels, .. } => {
                let among =
                    sql!("find_in_set({},{},{})", needle, quote_text(&labels.join(",")), collation_name);
                sql!("(CASE WHEN {} THEN {} ELSE {} END)", &found, among, &found)
            }
            _ => found,
        };
        Ok(TypedExpr::new(sql, ColumnType::BIGINT))
    }

    fn bind_field_function(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_args(call)?;
        // If any argument is a number, all are compared as numbers. Otherwise dates are compared as strings.
        let numbers = args.iter().any(|arg| type_class(&arg.ty).is_number());
        let form = |arg: &TypedExpr| match type_class(&arg.ty) {
            _ if numbers => arg.as_number(),
            ty if ty.is_temporal() => self.as_connection_string(arg),
            _ => arg.json_as_text(),
        };
        let mut args: Vec<TypedExpr> = args.iter().map(form).collect();
        // Unlike `=`, FIELD compares strings in the collation of its first argument. If `s` is case-insensitive, so is
        // `FIELD(s, 'A' COLLATE utf8mb4_bin)`.
        if type_class(&args[0].ty) == TypeClass::Text {
            // A parameter has the collation of the first argument that has a type of its own.
            if args[0].is_parameter()
                && let Some(collation) =
                    args.iter().find(|arg| !arg.is_parameter()).and_then(TypedExpr::collation)
            {
                args[0].ty = varchar(max_char_length(&args[0].ty), collation);
            }
            args[0].coercibility = Coercibility::Explicit;
            adopt_charset(&mut args, 0, self.input.collation);
        }
        let mut cases = Vec::new();
        for (n, item) in args.iter().enumerate().skip(1) {
            let test = self.compare_without_collation_check(BinaryOp::Equal, &args[0], item)?.sql();
            cases.push(sql!(" WHEN {} THEN {}", test, n));
        }
        Ok(TypedExpr::new(sql!("(CASE{} ELSE 0 END)", Sql::join(cases, "")), ColumnType::BIGINT).not_null())
    }

    fn bind_trim(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let mut args = self.bind_string_args(call)?;
        let side = call.keyword.as_deref().unwrap_or("BOTH");
        let last = args.len() - 1;
        adopt_charset(&mut args, last, self.input.collation);
        let needle = if last > 0 { args[0].as_string() } else { Sql::text("' '") };
        let trimmed = sql!("my_trim({},{},'{}')", args[last].as_string(), needle, side);
        let length = max_char_length(&args[last].ty);
        Ok(match any_binary(&args) {
            true => TypedExpr::new(sql!("CAST({} AS BLOB)", trimmed), varchar(length, Collation::binary()))
                .with_coercibility(args[last].coercibility),
            false => self.derive_string_result(trimmed, length, &args[last..]),
        })
    }

    fn bind_char_function(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_args(call)?;
        let length = 4 * args.len() as u32;
        // CHAR uses the low four bytes, which a large unsigned value would lose if it were clamped.
        let code = |arg: &TypedExpr| {
            if arg.ty.can_exceed_i64() { arg.as_bitwise_operand() } else { arg.as_number().sql() }
        };
        let char = build_call_sql("my_char", args.iter().map(code));
        match &call.keyword {
            Some(charset) if charset != "binary" => {
                if !matches!(charset.as_str(), "utf16" | "ucs2" | "utf32") {
                    charset_default_collation(charset)?;
                }
                let text = sql!("text_in({},{})", quote_text(charset), char);
                Ok(TypedExpr::new(text, varchar(length, self.input.collation)))
            }
            _ => Ok(TypedExpr::new(char, ColumnType::VarBinary(length))
                .with_coercibility(Coercibility::Coercible)),
        }
    }

    fn bind_charset_or_collation(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_args(call)?;
        let charset_collation = match (&args[0].ty, type_class(&args[0].ty)) {
            (ColumnType::Json, _) if !args[0].is_table_column() => {
                Collation::by_name("utf8mb4_bin").unwrap_or(self.input.collation)
            }
            (ColumnType::Json, _) => Collation::binary(),
            (_, TypeClass::Text) => args[0].collation().unwrap_or(self.input.collation),
            _ => Collation::binary(),
        };
        let text = if call.name == "collation" {
            charset_collation.name()
        } else {
            charset_collation.info().charset
        };
        let ty = varchar(64, Collation::system());
        let result = self.fold_type_dependent_result(&args[0], Value::Text(text.to_owned()), ty.clone());
        Ok(TypedExpr { stored_type: Some(ty), nullable: true, ..result })
    }

    /// Returns the result of a function such as CHARSET, which depends only on its operand's type. In a query
    /// with aggregates the operand is still evaluated, because removing an aggregate would change the number
    /// of result rows.
    fn fold_type_dependent_result(&self, operand: &TypedExpr, value: Value, ty: ColumnType) -> TypedExpr {
        let literal = TypedExpr::literal(value, ty.clone());
        if !self.has_aggregates() || operand.is_literal() || operand.is_parameter() {
            return literal;
        }
        TypedExpr::new(sql!("iif({} IS NULL,{},{})", operand.sql(), literal.sql(), literal.sql()), ty)
    }

    /// Returns the regular expression flag for the arguments' collation: `'c'` (case-sensitive) or `'i'`.
    pub(crate) fn regexp_case_flag(&self, args: &[TypedExpr], name: &str) -> SqlResult<&'static str> {
        let text = |arg: &TypedExpr| type_class(&arg.ty) == TypeClass::Text;
        let collation = self.require_common_collation(args, name, true)?;
        let binary = any_binary(args) && overriding_collation(args).is_none();
        // MySQL allows the mix for BLOB, BINARY and binary parameters.
        let is_varbinary =
            |arg: &TypedExpr| matches!(arg.ty, ColumnType::VarBinary(_)) && !arg.is_parameter();
        if args.iter().any(is_varbinary) && args.iter().any(text) {
            let charset_collation = collation.name();
            return Err(SqlError::character_set_mismatch(charset_collation, name));
        }
        Ok(if binary || is_case_sensitive(collation.sqlite_name()) { "'c'" } else { "'i'" })
    }

    fn bind_regexp_call(&mut self, call: &FunctionCall) -> SqlResult<TypedExpr> {
        let args = self.bind_args(call)?;
        let case_flag = self.regexp_case_flag(&args[..2], &call.name)?;
        let list = Sql::join(args.iter().map(TypedExpr::as_string), ",");
        let sql = sql!("{}({},{})", call.name.as_str(), case_flag, list);
        Ok(match call.name.as_str() {
            "regexp_like" | "regexp_instr" => TypedExpr::new(sql, ColumnType::BIGINT),
            _ => self.derive_string_result(sql, u32::MAX / 4, &args[..2]),
        })
    }
}
