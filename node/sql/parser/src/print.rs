//! Prints expressions in the canonical form that MySQL uses in table and view definitions: identifiers are
//! quoted, function synonyms are normalized, every operation is parenthesized, and NOT is pushed inwards.

use node_sql_types::literals::{lower_hex, quote_identifier};
use node_sql_types::types::ColumnType;

use crate::ast::{BinaryOp, Expr, ExprKind, FulltextSearchMode, FunctionCall, Query};
use crate::functions::is_boolean_syntax;

/// Prints an expression of a table definition, so that its meaning does not depend on `sql_mode`. Returns `None` if
/// it contains a subquery, aggregate or variable.
pub(crate) fn print_definition_expr(expr: &Expr) -> Option<String> {
    TableDefExprPrinter { is_boolean: is_boolean_syntax }.print_expr(expr)
}

/// Prints expressions in table definitions, with unqualified columns and with character set introducers on
/// strings.
pub struct TableDefExprPrinter {
    /// Implements [`ExprPrinter::is_boolean`].
    pub is_boolean: fn(&Expr) -> Option<bool>,
}

impl ExprPrinter for TableDefExprPrinter {
    fn is_boolean(&self, expr: &Expr) -> Option<bool> {
        (self.is_boolean)(expr)
    }
    fn print_column(&self, _: &[String], name: &str) -> Option<String> {
        Some(quote_identifier(name))
    }
    fn print_string(&self, text: &str) -> String {
        format!("_utf8mb4{}", quote_string(text))
    }
    fn print_function(&mut self, call: &FunctionCall) -> Option<String> {
        let plain = !call.distinct && !call.star && call.order_by.is_empty();
        if !plain || call.over.is_some() || call.database.is_some() {
            return None;
        }
        self.print_builtin_call(call)
    }
}

/// Prints expressions in canonical form. Implementations define how columns, strings and subqueries appear.
/// Methods return `None` for constructs that cannot be printed.
pub trait ExprPrinter {
    /// Returns whether an expression is a boolean rather than a number, or `None` if the printer cannot tell. A
    /// condition of unknown type is printed as it was written.
    fn is_boolean(&self, expr: &Expr) -> Option<bool>;
    fn print_column(&self, qualifier: &[String], name: &str) -> Option<String>;
    fn print_string(&self, text: &str) -> String {
        quote_string(text)
    }
    fn print_subquery(&mut self, _: &Query) -> Option<String> {
        None
    }
    fn print_function(&mut self, call: &FunctionCall) -> Option<String> {
        self.print_builtin_call(call)
    }

    fn print_expr(&mut self, expr: &Expr) -> Option<String> {
        Some(match &expr.kind {
            ExprKind::Null => "NULL".to_owned(),
            ExprKind::Bool(value) => value.to_string(),
            ExprKind::Int(value) => value.to_string(),
            ExprKind::Decimal(digits) => digits.clone(),
            ExprKind::Double(value) => format!("{value:e}"),
            ExprKind::Str(text) => self.print_string(text),
            ExprKind::Bytes(bytes) => format!("0x{}", lower_hex(bytes)),
            ExprKind::Temporal(ty, text) => format!("{}{}", temporal_keyword(ty), quote_string(text)),
            ExprKind::Column { qualifier, name } => self.print_column(qualifier, name)?,
            ExprKind::Not(inner) => self.print_negated(inner)?,
            ExprKind::Negate(inner) => format!("-({})", self.print_expr(inner)?),
            ExprKind::BitNot(inner) => format!("~({})", self.print_expr(inner)?),
            ExprKind::Binary(op @ (BinaryOp::And | BinaryOp::Or), ..) => {
                let word = format!(" {} ", operator_symbol(*op));
                format!("({})", try_join(expr.split_operands(*op), &word, |part| self.print_condition(part))?)
            }
            ExprKind::Binary(op, left, right) => self.print_binary(*op, left, right)?,
            ExprKind::IsNull(inner, not) => self.print_is_null(inner, *not)?,
            ExprKind::IsBool(inner, None, not) => self.print_is_null(inner, *not)?,
            ExprKind::IsBool(inner, Some(is), not) => {
                format!("({} is {}{is})", self.print_condition(inner)?, not_keyword_if(*not))
            }
            ExprKind::In(value, items, not) => match items.as_slice() {
                [only] => {
                    self.print_binary(if *not { BinaryOp::NotEqual } else { BinaryOp::Equal }, value, only)?
                }
                _ => {
                    let (value, not) = (self.print_expr(value)?, not_keyword_if(*not));
                    format!("({value} {not}in ({}))", self.print_list(items)?)
                }
            },
            ExprKind::Between(value, low, high, not) => {
                let (low, high) = (self.print_expr(low)?, self.print_expr(high)?);
                format!("({} {}between {low} and {high})", self.print_expr(value)?, not_keyword_if(*not))
            }
            ExprKind::Like { value, pattern, escape, not } => {
                let escape = self.print_optional_clause("escape", escape.as_deref())?;
                negated(
                    format!("({} like {}{escape})", self.print_expr(value)?, self.print_expr(pattern)?),
                    *not,
                )
            }
            ExprKind::Regexp(value, pattern, not) => negated(
                format!("regexp_like({},{})", self.print_expr(value)?, self.print_expr(pattern)?),
                *not,
            ),
            ExprKind::Case { operand, whens, otherwise } => {
                self.print_case(operand.as_deref(), whens, otherwise.as_deref())?
            }
            ExprKind::Cast(inner, ty) => {
                format!("cast({} as {})", self.print_expr(inner)?, cast_type_name(ty)?)
            }
            ExprKind::CastArray(inner, ty) => {
                let name = cast_type_name(ty)?;
                let name = name.split_once(" charset ").map_or(&*name, |(name, _)| name);
                format!("cast({} as {name} array)", self.print_expr(inner)?)
            }
            ExprKind::Using(inner, charset) => match charset.as_str() {
                "binary" => format!("cast({} as char charset binary)", self.print_expr(inner)?),
                _ => format!("convert({} using {charset})", self.print_expr(inner)?),
            },
            ExprKind::Introduced(inner, charset) => match &inner.kind {
                ExprKind::Str(text) => format!("_{charset}{}", quote_string(text)),
                _ => format!("_{charset} {}", self.print_expr(inner)?),
            },
            ExprKind::Collate(inner, name) => format!("({} collate {name})", self.print_expr(inner)?),
            ExprKind::DateAdd(base, interval, minus) => {
                let (sign, unit) = (if *minus { '-' } else { '+' }, interval.unit.to_ascii_lowercase());
                format!(
                    "({} {sign} interval {} {unit})",
                    self.print_expr(base)?,
                    self.print_expr(&interval.amount)?
                )
            }
            ExprKind::Function(call) => self.print_function(call)?,
            ExprKind::Exists(query) => format!("exists({})", self.print_subquery(query)?),
            ExprKind::Subquery(query) => format!("({})", self.print_subquery(query)?),
            ExprKind::InQuery(value, query, not) => {
                format!(
                    "{} {}in ({})",
                    self.print_expr(value)?,
                    not_keyword_if(*not),
                    self.print_subquery(query)?
                )
            }
            ExprKind::Quantified(op, value, all, query) => self.print_quantified(*op, value, *all, query)?,
            ExprKind::Row(items) => format!("({})", self.print_list(items)?),
            ExprKind::Match(columns, against, mode) => self.print_match(columns, against, *mode)?,
            ExprKind::Default(Some(column)) => print_default(&column.0, &column.1),
            ExprKind::Default(None)
            | ExprKind::Param(_)
            | ExprKind::UserVar(_)
            | ExprKind::Assign(..)
            | ExprKind::SysVar(..)
            | ExprKind::Values(_) => return None,
        })
    }

    fn print_case(
        &mut self,
        operand: Option<&Expr>,
        whens: &[(Expr, Expr)],
        otherwise: Option<&Expr>,
    ) -> Option<String> {
        let operand = try_join(operand, "", |operand| Some(format!(" {}", self.print_expr(operand)?)))?;
        let whens = try_join(whens, "", |(when, then)| {
            Some(
                self.print_optional_clause("when", Some(when))?
                    + &self.print_optional_clause("then", Some(then))?,
            )
        })?;
        Some(format!("(case{operand}{whens}{} end)", self.print_optional_clause("else", otherwise)?))
    }

    fn print_match(&mut self, columns: &[Expr], against: &Expr, mode: FulltextSearchMode) -> Option<String> {
        let modifier = match mode {
            FulltextSearchMode::Natural => "",
            FulltextSearchMode::Expanded => " with query expansion",
            FulltextSearchMode::Boolean => " in boolean mode",
        };
        Some(format!(
            "(match {} against ({}{modifier}))",
            self.print_list(columns)?,
            self.print_expr(against)?
        ))
    }

    fn print_list(&mut self, exprs: &[Expr]) -> Option<String> {
        try_join(exprs, ",", |expr| self.print_expr(expr))
    }

    /// Prints ` keyword expression`, or nothing if there is no expression.
    fn print_optional_clause(&mut self, word: &str, expr: Option<&Expr>) -> Option<String> {
        try_join(expr, "", |expr| Some(format!(" {word} {}", self.print_expr(expr)?)))
    }

    /// Prints an expression in a boolean context, comparing it with 0 if it is not a predicate.
    fn print_condition(&mut self, expr: &Expr) -> Option<String> {
        let text = self.print_expr(expr)?;
        Some(if self.is_boolean(expr) == Some(false) { format!("(0 <> {text})") } else { text })
    }

    /// Prints the negation of an expression, pushing NOT inwards where that is equivalent.
    fn print_negated(&mut self, inner: &Expr) -> Option<String> {
        let mut other = inner.clone();
        if let Some(not) = other.kind.negation_flag_mut() {
            *not = !*not;
            return self.print_expr(&other);
        }
        Some(match &inner.kind {
            ExprKind::Binary(op @ (BinaryOp::And | BinaryOp::Or), ..) => {
                let word = if *op == BinaryOp::And { " or " } else { " and " };
                format!("({})", try_join(inner.split_operands(*op), word, |part| self.print_negated(part))?)
            }
            ExprKind::Binary(BinaryOp::Xor, left, right) => {
                format!("({} xor {})", self.print_negated(left)?, self.print_condition(right)?)
            }
            ExprKind::Binary(op, left, right) if negate_comparison(*op).is_some() => {
                self.print_binary(negate_comparison(*op)?, left, right)?
            }
            ExprKind::Not(inner) if self.is_boolean(inner).is_some() => self.print_condition(inner)?,
            ExprKind::Exists(_) => format!("(not {})", self.print_expr(inner)?),
            ExprKind::InQuery(value, query, true) => {
                self.print_quantified(BinaryOp::Equal, value, false, query)?
            }
            ExprKind::Quantified(op, value, all, query)
                if negate_comparison(*op).is_some() && (*op, *all) != (BinaryOp::Equal, false) =>
            {
                self.print_quantified(negate_comparison(*op)?, value, !all, query)?
            }
            ExprKind::Function(call) if call.name == "isnull" && call.args.len() == 1 => {
                self.print_is_null(&call.args[0], true)?
            }
            _ if self.is_boolean(inner) == Some(false) => format!("(0 = {})", self.print_expr(inner)?),
            _ => format!("(not({}))", self.print_expr(inner)?),
        })
    }

    fn print_binary(&mut self, op: BinaryOp, left: &Expr, right: &Expr) -> Option<String> {
        Some(match (op, &left.kind, &right.kind) {
            (BinaryOp::Xor, ..) => {
                format!("({} xor {})", self.print_condition(left)?, self.print_condition(right)?)
            }
            (BinaryOp::Concat, ..) => {
                format!("concat({},{})", self.print_expr(left)?, self.print_expr(right)?)
            }
            // Rows are compared column by column.
            (BinaryOp::Equal | BinaryOp::NotEqual, ExprKind::Row(lefts), ExprKind::Row(rights)) => {
                let word = if op == BinaryOp::Equal { " and " } else { " or " };
                format!(
                    "({})",
                    try_join(lefts.iter().zip(rights), word, |(a, b)| self.print_binary(op, a, b))?
                )
            }
            _ => format!("({} {} {})", self.print_expr(left)?, operator_symbol(op), self.print_expr(right)?),
        })
    }

    fn print_is_null(&mut self, value: &Expr, not: bool) -> Option<String> {
        Some(format!("({} is {}null)", self.print_expr(value)?, not_keyword_if(not)))
    }

    fn print_quantified(&mut self, op: BinaryOp, value: &Expr, all: bool, query: &Query) -> Option<String> {
        let modifier = match (op, all) {
            (BinaryOp::Equal, false) => "in".to_owned(),
            (BinaryOp::NotEqual, true) => "not in".to_owned(),
            (op, all) => format!("{} {}", operator_symbol(op), if all { "all" } else { "any" }),
        };
        Some(format!("{} {modifier} ({})", self.print_expr(value)?, self.print_subquery(query)?))
    }

    /// Prints a call of a built-in function that has no DISTINCT, ORDER BY or OVER.
    fn print_builtin_call(&mut self, call: &FunctionCall) -> Option<String> {
        match (call.name.as_str(), call.args.as_slice()) {
            ("json_value", _) => self.print_json_value(call),
            ("member_of", [array, value]) => {
                Some(format!("{} member of ({})", self.print_expr(value)?, self.print_expr(array)?))
            }
            (_, args) => {
                let args = args.iter().map(|arg| self.print_expr(arg)).collect::<Option<Vec<_>>>()?;
                format_call(call, &args)
            }
        }
    }

    fn print_json_value(&mut self, call: &FunctionCall) -> Option<String> {
        let (call, ty) = match call.args.as_slice() {
            [Expr { kind: ExprKind::Cast(inner, ty), .. }] => match &inner.kind {
                // Naming the character set would change the collation.
                ExprKind::Function(call) if matches!(ty, ColumnType::Char { .. }) => {
                    (&**call, cast_type_name(ty)?.split(' ').next()?.to_owned())
                }
                ExprKind::Function(call) => (&**call, cast_type_name(ty)?),
                _ => return None,
            },
            _ => (call, "char(512)".to_owned()),
        };
        let [document, path] = call.args.as_slice() else { return None };
        Some(format!("json_value({}, {} returning {ty})", self.print_expr(document)?, self.print_expr(path)?))
    }
}

/// Prints each item and joins the results. Returns `None` if any item cannot be printed.
pub fn try_join<T>(
    all: impl IntoIterator<Item = T>,
    separator: &str,
    text: impl FnMut(T) -> Option<String>,
) -> Option<String> {
    Some(all.into_iter().map(text).collect::<Option<Vec<_>>>()?.join(separator))
}

fn not_keyword_if(not: bool) -> &'static str {
    if not { "not " } else { "" }
}

fn negated(text: String, not: bool) -> String {
    if not { format!("(not({text}))") } else { text }
}

pub fn quote_string(text: &str) -> String {
    let mut quoted = "'".to_owned();
    for c in text.chars() {
        match c {
            '\'' => quoted.push_str("\\'"),
            '\\' => quoted.push_str("\\\\"),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\0' => quoted.push_str("\\0"),
            '\x1a' => quoted.push_str("\\Z"),
            c => quoted.push(c),
        }
    }
    quoted + "'"
}

pub fn operator_symbol(op: BinaryOp) -> &'static str {
    match op {
        BinaryOp::Or => "or",
        BinaryOp::Xor => "xor",
        BinaryOp::And => "and",
        BinaryOp::Equal => "=",
        BinaryOp::NullSafeEqual => "<=>",
        BinaryOp::NotEqual => "<>",
        BinaryOp::Less => "<",
        BinaryOp::LessEqual => "<=",
        BinaryOp::Greater => ">",
        BinaryOp::GreaterEqual => ">=",
        BinaryOp::BitOr => "|",
        BinaryOp::BitAnd => "&",
        BinaryOp::ShiftLeft => "<<",
        BinaryOp::ShiftRight => ">>",
        BinaryOp::Add => "+",
        BinaryOp::Subtract => "-",
        BinaryOp::Multiply => "*",
        BinaryOp::Divide => "/",
        BinaryOp::IntegerDivide => "DIV",
        BinaryOp::Modulo => "%",
        BinaryOp::BitXor => "^",
        BinaryOp::Concat => "||",
    }
}

/// Returns the comparison operator that is equivalent to the negation of `op`.
pub fn negate_comparison(op: BinaryOp) -> Option<BinaryOp> {
    Some(match op {
        BinaryOp::Equal => BinaryOp::NotEqual,
        BinaryOp::NotEqual => BinaryOp::Equal,
        BinaryOp::Less => BinaryOp::GreaterEqual,
        BinaryOp::GreaterEqual => BinaryOp::Less,
        BinaryOp::Greater => BinaryOp::LessEqual,
        BinaryOp::LessEqual => BinaryOp::Greater,
        _ => return None,
    })
}

fn temporal_keyword(ty: &ColumnType) -> &'static str {
    match ty {
        ColumnType::Date => "DATE",
        ColumnType::Time(_) => "TIME",
        _ => "TIMESTAMP",
    }
}

pub fn cast_type_name(ty: &ColumnType) -> Option<String> {
    Some(match ty {
        ColumnType::Int { unsigned: true, .. } => "unsigned".to_owned(),
        ColumnType::Int { .. } => "signed".to_owned(),
        ColumnType::VarChar { length, collation } | ColumnType::Char { length, collation }
            if *length < 16_384 =>
        {
            format!("char({length}) charset {}", collation.info().charset)
        }
        ColumnType::VarChar { collation, .. }
        | ColumnType::Char { collation, .. }
        | ColumnType::Text { collation, .. } => {
            format!("char charset {}", collation.info().charset)
        }
        ColumnType::VarBinary(_) => "char charset binary".to_owned(),
        ColumnType::Binary(_)
        | ColumnType::Decimal { .. }
        | ColumnType::Float { .. }
        | ColumnType::Double { .. }
        | ColumnType::Date
        | ColumnType::Time(_)
        | ColumnType::DateTime(_)
        | ColumnType::Year
        | ColumnType::Json
        | ColumnType::Geometry { .. } => ty.to_string(),
        _ => return None,
    })
}

/// Formats a built-in function call from its printed arguments.
pub fn format_call(call: &FunctionCall, args: &[String]) -> Option<String> {
    let unit = call.keyword.as_deref();
    Some(match (call.name.as_str(), args, unit) {
        ("extract", [value], Some(unit)) => format!("extract({} from {value})", unit.to_lowercase()),
        ("timestampadd", [amount, base], Some(unit)) => {
            format!("({base} + interval {amount} {})", unit.to_lowercase())
        }
        ("timestampdiff", [from, to], Some(unit)) => format!("timestampdiff({unit},{from},{to})"),
        ("trim", [text], None) => format!("trim({text})"),
        ("trim", [text], Some(side)) => format!("trim({} from {text})", side.to_lowercase()),
        ("trim", [removed, text], side) => {
            let side = side.map_or(String::new(), |side| format!("{} ", side.to_lowercase()));
            format!("trim({side}{removed} from {text})")
        }
        ("get_format", [format], Some(kind)) => format!("get_format({kind}, {format})"),
        ("char", _, Some(_)) => format!("char({})", args.join(",")),
        (_, _, Some(_)) => return None,
        ("instr", [text, part], _) => format!("locate({part},{text})"),
        ("mod", [left, right], _) => format!("({left} % {right})"),
        ("datediff", [left, right], _) => format!("(to_days({left}) - to_days({right}))"),
        ("oct", [value], _) => format!("conv({value},10,8)"),
        ("bin", [value], _) => format!("conv({value},10,2)"),
        ("round", [value], _) => format!("round({value},0)"),
        ("week" | "yearweek", [value], _) => format!("{}({value},0)", call.name),
        ("weekofyear", [value], _) => format!("week({value},3)"),
        ("isnull", [value], _) => format!("({value} is null)"),
        ("date", [value], _) => format!("cast({value} as date)"),
        ("time", [value], _) => format!("cast({value} as time)"),
        ("timestamp", [value], _) => format!("cast({value} as datetime)"),
        (name, _, _) => format!("{}({})", canonical_function_name(name), args.join(",")),
    })
}

/// Maps a function synonym to the name that MySQL prints.
fn canonical_function_name(name: &str) -> &str {
    match name {
        "ceil" => "ceiling",
        "power" => "pow",
        "character_length" => "char_length",
        "octet_length" => "length",
        "lcase" => "lower",
        "ucase" => "upper",
        "substring" | "mid" => "substr",
        "day" => "dayofmonth",
        "sha1" => "sha",
        "stddev" | "stddev_pop" => "std",
        "var_pop" => "variance",
        "atan2" => "atan",
        "schema" => "database",
        "current_timestamp" | "localtime" | "localtimestamp" => "now",
        "current_date" => "curdate",
        "current_time" => "curtime",
        other => other,
    }
}

fn print_default(qualifier: &[String], name: &str) -> String {
    let parts: Vec<_> = qualifier.iter().map(String::as_str).chain([name]).map(quote_identifier).collect();
    format!("default({})", parts.join("."))
}
