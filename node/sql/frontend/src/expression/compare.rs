//! Binding of comparisons: chooses the type and collation in which the operands are compared.

mod dates;
mod in_predicates;
mod like_and_between;
mod numbers;
mod rows;
mod years;

use node_sql_parser::ast::{BinaryOp, Expr, ExprKind};
use node_sql_parser::print::operator_symbol;
use node_sql_types::coercibility::Coercibility;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::types::{ColumnType, Value};

use super::binary_strings::{overriding_collation, unify_charsets};
use super::collations::illegal_mix_error;
use super::json_values::booleans_as_json;
use super::type_rules::{TypeClass, is_enum_or_set, max_char_length, type_class, varchar};
use super::typed_expr::{TypedExpr, TypedExprKind};
use crate::binder::Binder;
use crate::mode::Usage;
use crate::sql::{Sql, sql};

pub(crate) use dates::{invalid_date_as_zero, is_date};
use in_predicates::may_be_row_valued;
use years::treat_year_as_integer;

impl Binder<'_> {
    /// Returns the SQL of both operands, ready for any SQLite comparison operator. If an explicit collation
    /// is needed, it is attached to the left operand.
    pub(crate) fn coerce_for_comparison(
        &mut self,
        left: &TypedExpr,
        right: &TypedExpr,
    ) -> SqlResult<(Sql, Sql)> {
        let (l, r) = self.coerce_operands(left, right)?;
        if l.trailing_collation().is_some() || !(l.has_collate() || r.has_collate()) {
            return Ok((l, r));
        }
        // SQLite applies a COLLATE anywhere inside an operand to the whole operand, so override it with an
        // explicit outer COLLATE.
        let implied = || left.implied_collation().or_else(|| right.implied_collation());
        let own = r.trailing_collation().or_else(implied).unwrap_or("BINARY");
        Ok((l.collate(own), r))
    }

    fn coerce_operands(&mut self, left: &TypedExpr, right: &TypedExpr) -> SqlResult<(Sql, Sql)> {
        if left.has_extended_scale() || right.has_extended_scale() {
            // Compare division results with all their internal decimal digits, without rounding for display.
            return self.coerce_operands(&left.unrounded(), &right.unrounded());
        }
        let (l, r) = (type_class(&left.ty), type_class(&right.ty));
        if [left, right].iter().any(|side| side.ty == ColumnType::Json)
            && l != TypeClass::Null
            && r != TypeClass::Null
        {
            return Ok(left.json_comparison_keys(right));
        }
        if let Some(parameter) = right.parameter_compared_with(left) {
            return Ok((left.sql(), parameter));
        }
        if let Some(parameter) = left.parameter_compared_with(right) {
            return Ok((parameter, right.sql()));
        }
        if let Some(other) = self.convert_for_comparison_with(right, left) {
            return self.coerce_operands(left, &other);
        }
        if let Some(other) = self.convert_for_comparison_with(left, right) {
            return self.coerce_operands(&other, right);
        }
        match (l, r) {
            (TypeClass::Null, _) | (_, TypeClass::Null) => Ok((left.sql(), right.sql())),
            (TypeClass::Text, TypeClass::Text) => {
                let required = self.common_collation(&[left, right]).sqlite_name();
                Ok(apply_collation(left, right, required))
            }
            (TypeClass::Blob, _) | (_, TypeClass::Blob) if !l.is_number() && !r.is_number() => {
                Ok((as_blob(left), as_blob(right)))
            }
            (TypeClass::Int, TypeClass::Text) | (TypeClass::Text, TypeClass::Int)
                if [left, right].iter().any(|b| is_enum_or_set(&b.ty)) =>
            {
                Ok((left.as_number().sql(), right.as_number().sql()))
            }
            // Numbers are compared at full precision, not at their display scale.
            _ if l.is_number() && r.is_number() => Ok(self.compare_numbers(left, right)),
            _ if l.is_temporal() || r.is_temporal() => self.compare_temporal(left, right),
            _ => {
                self.record_invalid_number(left, right);
                self.record_invalid_number(right, left);
                let (left, right) =
                    (numbers::as_numeric_operand(left, right), numbers::as_numeric_operand(right, left));
                Ok(self.compare_numbers(&left, &right))
            }
        }
    }

    /// Converts `value` to the type that MySQL gives it when it is compared with `other`. Returns `None` if
    /// no conversion is needed.
    fn convert_for_comparison_with(&self, value: &TypedExpr, other: &TypedExpr) -> Option<TypedExpr> {
        if let Some(text) = value.decoded_for(other) {
            return Some(text);
        }
        if value.is_derived_from_null() {
            let text = TypedExpr::new(value.sql(), varchar(1, self.input.collation));
            return Some(text.with_coercibility(Coercibility::Numeric));
        }
        if let Some(year) = years::year_of_date(value, other) {
            return Some(year);
        }
        let bytes = type_class(&value.ty) == TypeClass::Blob && !value.is_literal();
        (bytes && is_date(other)).then(|| self.binary_as_string(value))
    }

    fn binary_as_string(&self, bytes: &TypedExpr) -> TypedExpr {
        TypedExpr::new(
            sql!("my_text({})", bytes.sql()),
            varchar(max_char_length(&bytes.ty), self.input.collation),
        )
        .with_coercibility(Coercibility::Numeric)
    }

    /// Binds `left op right`, where the operands are scalars or rows.
    pub(crate) fn bind_comparison(
        &mut self,
        op: BinaryOp,
        left: &Expr,
        right: &Expr,
        usage: Usage,
    ) -> SqlResult<TypedExpr> {
        match (&left.kind, &right.kind) {
            (ExprKind::Row(l), ExprKind::Row(r)) if l.len() == r.len() => {
                return self.bind_row_comparison(op, l, r, usage);
            }
            (ExprKind::Row(_) | ExprKind::Subquery(_), ExprKind::Row(_) | ExprKind::Subquery(_))
                if may_be_row_valued(left) || may_be_row_valued(right) =>
            {
                return self.bind_row_subquery_comparison(op, left, right);
            }
            (ExprKind::Row(items), _) => return Err(SqlError::operand_columns(items.len())),
            _ => {}
        }
        let (one, other) = self.bind_compared_scalars(left, right)?;
        self.compare_bound_scalars(op, [(left, &one), (right, &other)])
    }

    /// Compares the results of [`Self::bind_compared_scalars`], each with its expression.
    fn compare_bound_scalars(
        &mut self,
        op: BinaryOp,
        sides: [(&Expr, &TypedExpr); 2],
    ) -> SqlResult<TypedExpr> {
        let test = self.compare_values(op, sides[0].1, sides[1].1)?;
        // A bound value that is not a date or time becomes NULL, but must not match one.
        let cast =
            sides.iter().find(|(expr, _)| op == BinaryOp::NullSafeEqual && self.is_cast_to_temporal(expr));
        let Some((_, value)) = cast else { return Ok(test) };
        let guarded = sql!("({} AND {} IS NOT NULL)", test.sql(), value.sql());
        Ok(test.with_sql(guarded))
    }

    fn bind_compared_scalars(&mut self, left: &Expr, right: &Expr) -> SqlResult<(TypedExpr, TypedExpr)> {
        let mut operands = [self.bind_expr(left)?, self.bind_expr(right)?];
        booleans_as_json(&mut operands, [left, right]);
        self.keep_temporals_cast_to_json(&mut operands, [left, right])?;
        let [mut one, mut other] = operands;
        one.inherit_collation(&other);
        other.inherit_collation(&one);
        if self.scope().clause.selects_rows() {
            one = one.into_search_value(&other);
            other = other.into_search_value(&one);
        }
        let (one, other) = self.fold_date_operands(one, other);
        Ok(self.truncate_string_to_date([left, right], one, other))
    }

    /// Builds `left op right` for two bound scalars, after checking their collations.
    pub(crate) fn compare_values(
        &mut self,
        op: BinaryOp,
        left: &TypedExpr,
        right: &TypedExpr,
    ) -> SqlResult<TypedExpr> {
        self.check_collations_compatible(&[left, right], operator_symbol(op))?;
        self.compare_without_collation_check(op, left, right)
    }

    /// Fails with 1267 if two strings, or a string and NULL, have no common collation.
    fn check_collations_compatible(&self, sides: &[&TypedExpr; 2], operation: &str) -> SqlResult<()> {
        let classes = sides.map(|side| type_class(&side.ty));
        let is_binary = |side: &&TypedExpr| type_class(&side.ty) == TypeClass::Blob && !side.is_literal();
        if classes.contains(&TypeClass::Text)
            && sides.iter().any(|side| side.coercibility == Coercibility::None)
            && sides.iter().any(|side| is_binary(side) && !side.is_derived_from_null())
        {
            return Err(illegal_mix_error(sides, operation));
        }
        if classes.contains(&TypeClass::Text)
            && classes.iter().all(|c| matches!(c, TypeClass::Text | TypeClass::Null))
        {
            self.require_common_collation(sides, operation, true)?;
        }
        Ok(())
    }

    /// Builds `left op right` for two bound scalars, even if their collations conflict.
    pub(crate) fn compare_without_collation_check(
        &mut self,
        op: BinaryOp,
        left: &TypedExpr,
        right: &TypedExpr,
    ) -> SqlResult<TypedExpr> {
        if op != BinaryOp::NullSafeEqual && (self.can_fold_to_null(left) || self.can_fold_to_null(right)) {
            return Ok(TypedExpr::null(ColumnType::BIGINT));
        }
        let (l, r) = match self.utc_join_keys(left, right).filter(|_| op == BinaryOp::Equal) {
            Some(keys) => keys,
            None => self.coerce_for_comparison(left, right)?,
        };
        let sign = if op == BinaryOp::NullSafeEqual { "IS" } else { operator_symbol(op) };
        let mut test = TypedExpr::new(sql!("({} {} {})", l, sign, r), ColumnType::BIGINT);
        test.nullable = op != BinaryOp::NullSafeEqual && (left.nullable || right.nullable);
        Ok(test)
    }

    /// Returns whether a comparison with `value` can be replaced by the constant NULL. This is not allowed in
    /// a query with aggregates, because removing an aggregate would change the number of result rows.
    fn can_fold_to_null(&self, value: &TypedExpr) -> bool {
        value.is_null_literal() && !self.scopes.iter().any(|scope| scope.has_aggregates)
    }

    /// Chooses one collation for comparing the first operand with all the others (IN, BETWEEN, CASE). The
    /// lowest coercibility wins, and one binary operand makes all of them binary. YEAR is treated as a plain
    /// integer, except in BETWEEN.
    pub(crate) fn unify_operand_collations(&self, all: &mut [TypedExpr], operation: &str) -> SqlResult<()> {
        // A string that a date or time function returns is compared as it is displayed.
        let has_several = all.len() > 2 || operation == "case";
        for value in all.iter_mut().filter(|value| has_several && value.has_own_temporal_value()) {
            if matches!(type_class(&value.ty), TypeClass::Text | TypeClass::Blob) {
                value.node = TypedExprKind::StringWithNumber(value.sql(), Box::new(value.as_number()));
            }
        }
        if overriding_collation(all).is_some()
            && !all.iter().any(|value| type_class(&value.ty).is_number() || value.ty == ColumnType::Json)
        {
            unify_charsets(all);
        }
        if operation != "between" {
            all.iter_mut().for_each(treat_year_as_integer);
        }
        let has_class = |value: &TypedExpr, required: TypeClass| {
            type_class(&value.ty) == required && value.ty != ColumnType::Json
        };
        let Some((first, others)) = all.split_first() else { return Ok(()) };
        let texts = others.iter().any(|value| has_class(value, TypeClass::Text));
        let binary = |value: &TypedExpr| {
            has_class(value, TypeClass::Blob) && !value.is_literal() && !value.is_derived_from_null()
                || texts && matches!(value.ty, ColumnType::Bit(_)) && has_class(first, TypeClass::Text)
        };
        if has_class(first, TypeClass::Text) && others.iter().any(binary) || binary(first) && texts {
            let before = all.iter().position(binary).unwrap_or(0);
            self.require_common_collation(&all[..before], operation, true)?;
            if all.iter().any(|b| has_class(b, TypeClass::Text) && b.coercibility == Coercibility::None) {
                return Err(illegal_mix_error(all, operation));
            }
            for text in all.iter_mut().filter(|value| has_class(value, TypeClass::Text)) {
                let ty = ColumnType::VarBinary(max_char_length(&text.ty));
                let node = match is_enum_or_set(&text.ty) {
                    true => TypedExprKind::StringWithNumber(as_blob(text), Box::new(text.as_number())),
                    false => TypedExprKind::Computed(as_blob(text)),
                };
                *text = TypedExpr { nullable: text.nullable, ..TypedExpr::from_node(node, ty) };
            }
            return Ok(());
        }
        if !texts
            || !(has_class(first, TypeClass::Text)
                || type_class(&first.ty) == TypeClass::Null
                || first.is_derived_from_null())
        {
            return Ok(());
        }
        let collation = self.require_common_collation(all, operation, true)?;
        let lowest = all.iter().filter(|b| has_class(b, TypeClass::Text)).map(|text| text.coercibility).min();
        let other = first.collation().is_some_and(|own| own != collation || own.rule() != collation.rule());
        let Some(lowest) = lowest.filter(|coercibility| {
            has_class(first, TypeClass::Text) && (other || *coercibility == Coercibility::Explicit)
        }) else {
            return Ok(());
        };
        let ty = varchar(max_char_length(&first.ty), collation);
        all[0] = TypedExpr { ty, coercibility: lowest, ..all[0].clone().without_source_column() };
        Ok(())
    }
}

/// Returns the SQL of two strings such that SQLite compares them in the `required` collation.
fn apply_collation(left: &TypedExpr, right: &TypedExpr, required: &'static str) -> (Sql, Sql) {
    // SQLite uses the left operand's collation if it has one. This rule also applies to a derived table's
    // column, whose collation in SQLite may differ from the one that MySQL would use.
    let plain = left.is_literal() || left.is_parameter();
    let right_collation = || right.implied_collation().filter(|_| plain);
    let implied = left.implied_collation().or_else(right_collation);
    // When an ENUM is compared with a non-empty string literal, its stored form can be compared directly, so
    // an index can be used.
    let can_use_index = |side: &TypedExpr, other: &TypedExpr| {
        let named = other.string_literal().is_some_and(|text| !text.is_empty());
        named && matches!(side.ty, ColumnType::Enum { .. })
    };
    let needs_display_form = |side: &TypedExpr, other: &TypedExpr| {
        side.ty.has_empty_string_member() && !can_use_index(side, other)
    };
    let form = |side: &TypedExpr, other: &TypedExpr| {
        if needs_display_form(side, other) { side.as_string() } else { side.sql() }
    };
    let (l, r) = (form(left, right), form(right, left));
    // An expression over a column does not inherit the column's collation in SQLite.
    (if implied != Some(required) || needs_display_form(left, right) { l.collate(required) } else { l }, r)
}

fn as_blob(value: &TypedExpr) -> Sql {
    match (type_class(&value.ty), value.string_literal()) {
        // Convert any string literal to bytes, including one that is binary only because the connection's
        // character set is `binary`.
        (_, Some(text)) if !value.needs_encoding() => {
            TypedExpr::literal(Value::Bytes(text.as_bytes().to_vec()), ColumnType::VarBinary(0)).sql()
        }
        (TypeClass::Blob, _) => value.sql(),
        _ => sql!("my_bytes({})", value.as_bytes()),
    }
}

/// Joins conditions with AND or OR. Long lists form a balanced tree, because SQLite limits expression depth.
pub(super) fn join_as_balanced_tree(mut conditions: Vec<Sql>, separator: &'static str) -> Sql {
    if conditions.len() <= 16 {
        return Sql::join(conditions, separator);
    }
    let second = conditions.split_off(conditions.len() / 2);
    sql!(
        "({}){}({})",
        join_as_balanced_tree(conditions, separator),
        separator,
        join_as_balanced_tree(second, separator)
    )
}
