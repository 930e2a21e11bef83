//! Expressions as MySQL writes them in definitions and views: names quoted, functions by one name each, every operation in
//! parentheses, NOT as far inside as it goes.

use node_sql_catalog::fulltext::Mode;
use node_sql_types::literals::{lower_hex, quoted};
use node_sql_types::types::ColumnType;

use super::ast::{BinaryOp, Call, Expr, ExprKind, Query};
use super::table_rules::is_truth;

/// An expression of a definition. What has no place in one stays as it is written.
pub fn shown_expression(text: &str) -> String {
    super::parse_expression_text(text).ok().and_then(|expr| print(&expr)).unwrap_or_else(|| text.to_owned())
}

/// `None` for what no definition has: subqueries, aggregates, variables.
pub(super) fn print(expr: &Expr) -> Option<String> {
    Definition.expr(expr)
}

/// Columns of one table, and texts that say their character set.
struct Definition;

impl Print for Definition {
    fn column(&self, _: &[String], name: &str) -> Option<String> {
        Some(quoted(name))
    }
    fn text(&self, text: &str) -> String {
        format!("_utf8mb4{}", string(text))
    }
    fn function(&mut self, call: &Call) -> Option<String> {
        let plain = !call.distinct && !call.star && call.order_by.is_empty();
        if !plain || call.over.is_some() || call.database.is_some() {
            return None;
        }
        self.native_call(call)
    }
}

/// Writes expressions. What implements it says how names, texts and queries look where they stand; `None`: there are none.
pub(super) trait Print {
    fn column(&self, qualifier: &[String], name: &str) -> Option<String>;
    fn text(&self, text: &str) -> String {
        string(text)
    }
    fn subquery(&mut self, _: &Query) -> Option<String> {
        None
    }
    fn function(&mut self, call: &Call) -> Option<String> {
        self.native_call(call)
    }

    fn expr(&mut self, expr: &Expr) -> Option<String> {
        Some(match &expr.kind {
            ExprKind::Null => "NULL".to_owned(),
            ExprKind::Bool(value) => value.to_string(),
            ExprKind::Int(value) => value.to_string(),
            ExprKind::Decimal(digits) => digits.clone(),
            ExprKind::Double(value) => format!("{value:e}"),
            ExprKind::Str(text) => self.text(text),
            ExprKind::Bytes(bytes) => format!("0x{}", lower_hex(bytes)),
            ExprKind::Temporal(ty, text) => format!("{}{}", temporal_name(ty), string(text)),
            ExprKind::Column { qualifier, name } => self.column(qualifier, name)?,
            ExprKind::Not(inner) => self.not(inner)?,
            ExprKind::Negate(inner) => format!("-({})", self.expr(inner)?),
            ExprKind::BitNot(inner) => format!("~({})", self.expr(inner)?),
            ExprKind::Binary(op @ (BinaryOp::And | BinaryOp::Or), ..) => {
                let word = format!(" {} ", operator(*op));
                format!("({})", joined(expr.parts(*op), &word, |part| self.truth(part))?)
            }
            ExprKind::Binary(op, left, right) => self.binary(*op, left, right)?,
            ExprKind::IsNull(inner, not) => self.is_null(inner, *not)?,
            ExprKind::IsBool(inner, None, not) => self.is_null(inner, *not)?,
            ExprKind::IsBool(inner, Some(is), not) => {
                format!("({} is {}{is})", self.truth(inner)?, not_if(*not))
            }
            ExprKind::In(value, items, not) => match items.as_slice() {
                [only] => {
                    self.binary(if *not { BinaryOp::NotEqual } else { BinaryOp::Equal }, value, only)?
                }
                _ => format!("({} {}in ({}))", self.expr(value)?, not_if(*not), self.list(items)?),
            },
            ExprKind::Between(value, low, high, not) => {
                let (low, high) = (self.expr(low)?, self.expr(high)?);
                format!("({} {}between {low} and {high})", self.expr(value)?, not_if(*not))
            }
            ExprKind::Like { value, pattern, escape, not } => {
                let escape = self.clause("escape", escape.as_deref())?;
                negated(format!("({} like {}{escape})", self.expr(value)?, self.expr(pattern)?), *not)
            }
            ExprKind::Regexp(value, pattern, not) => {
                negated(format!("regexp_like({},{})", self.expr(value)?, self.expr(pattern)?), *not)
            }
            ExprKind::Case { operand, whens, otherwise } => {
                let operand = joined(operand, "", |operand| Some(format!(" {}", self.expr(operand)?)))?;
                let whens = joined(whens, "", |(when, then)| {
                    Some(self.clause("when", Some(when))? + &self.clause("then", Some(then))?)
                })?;
                format!("(case{operand}{whens}{} end)", self.clause("else", otherwise.as_deref())?)
            }
            ExprKind::Cast(inner, ty) => format!("cast({} as {})", self.expr(inner)?, cast_name(ty)?),
            ExprKind::CastArray(inner, ty) => {
                let name = cast_name(ty)?;
                let name = name.split_once(" charset ").map_or(&*name, |(name, _)| name);
                format!("cast({} as {name} array)", self.expr(inner)?)
            }
            ExprKind::Using(inner, charset) => match charset.as_str() {
                "binary" => format!("cast({} as char charset binary)", self.expr(inner)?),
                _ => format!("convert({} using {charset})", self.expr(inner)?),
            },
            ExprKind::Introduced(inner, charset) => match &inner.kind {
                ExprKind::Str(text) => format!("_{charset}{}", string(text)),
                _ => format!("_{charset} {}", self.expr(inner)?),
            },
            ExprKind::Collate(inner, name) => format!("({} collate {name})", self.expr(inner)?),
            ExprKind::DateAdd(base, interval, minus) => {
                let (sign, unit) = (if *minus { '-' } else { '+' }, interval.unit.to_ascii_lowercase());
                format!("({} {sign} interval {} {unit})", self.expr(base)?, self.expr(&interval.amount)?)
            }
            ExprKind::Function(call) => self.function(call)?,
            ExprKind::Exists(query) => format!("exists({})", self.subquery(query)?),
            ExprKind::Subquery(query) => format!("({})", self.subquery(query)?),
            ExprKind::InQuery(value, query, not) => {
                format!("{} {}in ({})", self.expr(value)?, not_if(*not), self.subquery(query)?)
            }
            ExprKind::Quantified(op, value, all, query) => self.quantified(*op, value, *all, query)?,
            ExprKind::Row(items) => format!("({})", self.list(items)?),
            ExprKind::Match(columns, against, mode) => {
                let how = match mode {
                    Mode::Natural => "",
                    Mode::Expanded => " with query expansion",
                    Mode::Boolean => " in boolean mode",
                };
                format!("(match {} against ({}{how}))", self.list(columns)?, self.expr(against)?)
            }
            ExprKind::Default(Some(column)) => format!("default({})", quoted(column)),
            ExprKind::Default(None)
            | ExprKind::Param(_)
            | ExprKind::UserVar(_)
            | ExprKind::Assign(..)
            | ExprKind::SysVar(..)
            | ExprKind::Values(_) => return None,
        })
    }

    fn list(&mut self, exprs: &[Expr]) -> Option<String> {
        joined(exprs, ",", |expr| self.expr(expr))
    }

    /// ` word expression`, if there is one.
    fn clause(&mut self, word: &str, expr: Option<&Expr>) -> Option<String> {
        joined(expr, "", |expr| Some(format!(" {word} {}", self.expr(expr)?)))
    }

    /// An expression where only its being true counts.
    fn truth(&mut self, expr: &Expr) -> Option<String> {
        let text = self.expr(expr)?;
        Some(if is_truth(expr) { text } else { format!("(0 <> {text})") })
    }

    /// NOT of an expression: of what is within, where that says the same.
    fn not(&mut self, inner: &Expr) -> Option<String> {
        let mut other = inner.clone();
        if let Some(not) = other.kind.negation() {
            *not = !*not;
            return self.expr(&other);
        }
        Some(match &inner.kind {
            ExprKind::Binary(op @ (BinaryOp::And | BinaryOp::Or), ..) => {
                let word = if *op == BinaryOp::And { " or " } else { " and " };
                format!("({})", joined(inner.parts(*op), word, |part| self.not(part))?)
            }
            ExprKind::Binary(BinaryOp::Xor, left, right) => {
                format!("({} xor {})", self.not(left)?, self.truth(right)?)
            }
            ExprKind::Binary(op, left, right) if opposite(*op).is_some() => {
                self.binary(opposite(*op)?, left, right)?
            }
            ExprKind::Not(inner) => self.truth(inner)?,
            ExprKind::Exists(_) => format!("(not {})", self.expr(inner)?),
            ExprKind::InQuery(value, query, true) => self.quantified(BinaryOp::Equal, value, false, query)?,
            ExprKind::Quantified(op, value, all, query)
                if opposite(*op).is_some() && (*op, *all) != (BinaryOp::Equal, false) =>
            {
                self.quantified(opposite(*op)?, value, !all, query)?
            }
            ExprKind::Function(call) if call.name == "isnull" && call.args.len() == 1 => {
                self.is_null(&call.args[0], true)?
            }
            _ if is_truth(inner) => format!("(not({}))", self.expr(inner)?),
            _ => format!("(0 = {})", self.expr(inner)?),
        })
    }

    fn binary(&mut self, op: BinaryOp, left: &Expr, right: &Expr) -> Option<String> {
        Some(match (op, &left.kind, &right.kind) {
            (BinaryOp::Xor, ..) => format!("({} xor {})", self.truth(left)?, self.truth(right)?),
            (BinaryOp::Concat, ..) => format!("concat({},{})", self.expr(left)?, self.expr(right)?),
            // Of rows each column with its own.
            (BinaryOp::Equal | BinaryOp::NotEqual, ExprKind::Row(lefts), ExprKind::Row(rights)) => {
                let word = if op == BinaryOp::Equal { " and " } else { " or " };
                format!("({})", joined(lefts.iter().zip(rights), word, |(a, b)| self.binary(op, a, b))?)
            }
            _ => format!("({} {} {})", self.expr(left)?, operator(op), self.expr(right)?),
        })
    }

    fn is_null(&mut self, value: &Expr, not: bool) -> Option<String> {
        Some(format!("({} is {}null)", self.expr(value)?, not_if(not)))
    }

    fn quantified(&mut self, op: BinaryOp, value: &Expr, all: bool, query: &Query) -> Option<String> {
        let how = match (op, all) {
            (BinaryOp::Equal, false) => "in".to_owned(),
            (BinaryOp::NotEqual, true) => "not in".to_owned(),
            (op, all) => format!("{} {}", operator(op), if all { "all" } else { "any" }),
        };
        Some(format!("{} {how} ({})", self.expr(value)?, self.subquery(query)?))
    }

    /// A function of MySQL's own with nothing but its arguments.
    fn native_call(&mut self, call: &Call) -> Option<String> {
        match (call.name.as_str(), call.args.as_slice()) {
            ("json_value", _) => self.json_value(call),
            ("member_of", [array, value]) => {
                Some(format!("{} member of ({})", self.expr(value)?, self.expr(array)?))
            }
            (_, args) => {
                let args = args.iter().map(|arg| self.expr(arg)).collect::<Option<Vec<_>>>()?;
                function_text(call, &args)
            }
        }
    }

    fn json_value(&mut self, call: &Call) -> Option<String> {
        let (call, ty) = match call.args.as_slice() {
            [Expr { kind: ExprKind::Cast(inner, ty), .. }] => match &inner.kind {
                ExprKind::Function(call) => (&**call, cast_name(ty)?),
                _ => return None,
            },
            _ => (call, "char(512)".to_owned()),
        };
        let [document, path] = call.args.as_slice() else { return None };
        Some(format!("json_value({}, {} returning {ty})", self.expr(document)?, self.expr(path)?))
    }
}

/// The texts of all with something between them; `None` if one has none.
pub(super) fn joined<T>(
    all: impl IntoIterator<Item = T>,
    between: &str,
    text: impl FnMut(T) -> Option<String>,
) -> Option<String> {
    Some(all.into_iter().map(text).collect::<Option<Vec<_>>>()?.join(between))
}

fn not_if(not: bool) -> &'static str {
    if not { "not " } else { "" }
}

fn negated(text: String, not: bool) -> String {
    if not { format!("(not({text}))") } else { text }
}

pub(super) fn string(text: &str) -> String {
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

pub(super) fn operator(op: BinaryOp) -> &'static str {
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

/// What NOT makes of a comparison.
pub(super) fn opposite(op: BinaryOp) -> Option<BinaryOp> {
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

fn temporal_name(ty: &ColumnType) -> &'static str {
    match ty {
        ColumnType::Date => "DATE",
        ColumnType::Time(_) => "TIME",
        _ => "TIMESTAMP",
    }
}

pub(super) fn cast_name(ty: &ColumnType) -> Option<String> {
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

/// A call with the texts of its arguments.
pub(super) fn function_text(call: &Call, args: &[String]) -> Option<String> {
    let unit = call.keyword.as_deref();
    Some(match (call.name.as_str(), args, unit) {
        ("extract", [value], Some(unit)) => format!("extract({} from {value})", unit.to_lowercase()),
        ("timestampadd", [amount, base], Some(unit)) => {
            format!("({base} + interval {amount} {})", unit.to_lowercase())
        }
        ("timestampdiff", [from, to], Some(unit)) => format!("timestampdiff({unit},{from},{to})"),
        ("trim", [text], None) => format!("trim({text})"),
        ("trim", [text], Some(side)) => format!("trim({} from {text})", side.to_lowercase()),
        ("trim", [what, text], side) => {
            let side = side.map_or(String::new(), |side| format!("{} ", side.to_lowercase()));
            format!("trim({side}{what} from {text})")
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
        (name, _, _) => format!("{}({})", one_name(name), args.join(",")),
    })
}

/// The name that MySQL has for a function with several.
fn one_name(name: &str) -> &str {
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
