//! Parsing of queries: SELECT, set operations, WITH and the FROM clause.

use std::collections::HashSet;

use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::name_case::fold_name;

use super::{MAX_JOIN_TABLES, MAX_SET_OPERANDS, Parser};
use crate::ast::{
    CollationSpec, Cte, Expr, IndexHint, IntoTarget, JoinCondition, JoinKind, JsonTableColumn,
    JsonTableFallback, JsonTableSpec, Limit, LockWaitPolicy, LockingClause, OrderItem, Query, QueryBody,
    Select, SelectListItem, SetOp, TableRef, TableRefId, WithClause,
};
use crate::lexer::TokenKind;

/// Fails with 1234 if a nested query has an option that is valid only in the outermost SELECT.
pub(super) fn reject_top_level_options(body: &QueryBody) -> SqlResult<()> {
    match body {
        QueryBody::Select(select) => {
            select.top_level_option.map_or(Ok(()), |option| Err(SqlError::cant_use_option_here(option)))
        }
        QueryBody::Set { left, .. } => reject_top_level_options(left),
        QueryBody::Nested(query) => reject_top_level_options(&query.body),
        QueryBody::Values(_) => Ok(()),
    }
}

impl Parser<'_> {
    /// Parses `[WITH …] body [ORDER BY] [LIMIT] [FOR …] [INTO …]`.
    pub(crate) fn parse_query(&mut self) -> SqlResult<Query> {
        let with = self.parse_with_clause()?;
        self.parse_query_after_with(with)
    }

    /// Parses the part of a query that follows its WITH clause.
    pub(crate) fn parse_query_after_with(&mut self, with: WithClause) -> SqlResult<Query> {
        let mut into = Vec::new();
        let operators = [("UNION", SetOp::Union), ("EXCEPT", SetOp::Except)];
        let body = self.nested(|p| p.parse_set_operations(&mut into, &operators))?;
        let (order_by, limit) = (self.parse_order_by()?, self.parse_limit()?);
        let mut query = Query { with, body, order_by, limit, locking: Vec::new(), into };
        loop {
            if let Some(share) = self.skip_one_of(&[("FOR UPDATE", false), ("FOR SHARE", true)]) {
                query.locking.push(self.parse_locking_clause(share)?);
            } else if self.skip_word("LOCK IN SHARE MODE") {
                query.locking.push(LockingClause {
                    share: true,
                    tables: Vec::new(),
                    wait_policy: LockWaitPolicy::Wait,
                });
            } else if self.is_word("INTO") {
                self.parse_select_into(&mut query.into)?;
            } else {
                push_down_locking(&mut query.body, &query.locking);
                return Ok(query);
            }
        }
    }

    pub(crate) fn parse_with_clause(&mut self) -> SqlResult<WithClause> {
        if !self.skip_word("WITH") {
            return Ok(WithClause::default());
        }
        let recursive = self.skip_word("RECURSIVE");
        let queries = self.parse_list(|p| {
            let (name, columns) =
                (p.parse_folded_identifier()?, p.parse_optional_paren_list(Self::parse_identifier)?);
            Ok(Cte { name, columns, query: *p.parse_after_keyword("AS", Self::parse_subquery)? })
        })?;
        let mut names = HashSet::new();
        if let Some(repeated) = queries.iter().find(|query| !names.insert(&query.name)) {
            return Err(SqlError::non_unique_table_alias(&repeated.name));
        }
        Ok(WithClause { recursive, queries })
    }

    /// Parses an optional GROUP BY clause, and also returns whether it has ROLLUP.
    fn parse_group_by(&mut self) -> SqlResult<(Vec<OrderItem>, bool)> {
        if self.is_8_4() && self.peek_ahead(3) == &TokenKind::Op("(") && self.skip_word("GROUP BY ROLLUP") {
            return Ok((
                self.parse_paren_list(|p| Ok(OrderItem { expr: p.parse_expr()?, descending: false }))?,
                true,
            ));
        }
        let terms = self.parse_grouping_terms("GROUP BY")?;
        let has_rollup = !terms.is_empty() && self.skip_word("WITH ROLLUP");
        Ok((terms, has_rollup))
    }

    /// Parses an optional `INTO @a, @b` or `INTO OUTFILE 'name'`.
    fn parse_select_into(&mut self, into: &mut Vec<IntoTarget>) -> SqlResult<()> {
        if !self.skip_word("INTO") {
            return Ok(());
        }
        if !into.is_empty() {
            return Err(SqlError::multiple_into_clauses());
        }
        *into = match self.skip_any_keyword(&["OUTFILE", "DUMPFILE"]) {
            Some("OUTFILE") if self.skip_word("S3") => {
                self.parse_s3_export()?;
                vec![IntoTarget::S3]
            }
            Some(word) => {
                let file = self.parse_string()?;
                if word == "OUTFILE" {
                    self.parse_charset_or_collate(&mut CollationSpec::default())?;
                    self.parse_file_format(file, None)?;
                }
                vec![IntoTarget::File]
            }
            None => self.parse_list(Self::parse_into_target)?,
        };
        Ok(())
    }

    /// Parses a user variable, or the name of a local variable or column.
    pub(crate) fn parse_into_target(&mut self) -> SqlResult<IntoTarget> {
        match self.peek() {
            TokenKind::UserVar(_) => self.parse_user_variable().map(IntoTarget::User),
            _ => self.parse_column_name().map(|(qualifier, name)| IntoTarget::Local(qualifier, name)),
        }
    }

    fn parse_locking_clause(&mut self, share: bool) -> SqlResult<LockingClause> {
        let of = self.parse_list_if_keyword("OF", Self::parse_folded_identifier)?;
        let wait_policy = self
            .skip_one_of(&[("NOWAIT", LockWaitPolicy::NoWait), ("SKIP LOCKED", LockWaitPolicy::SkipLocked)]);
        Ok(LockingClause { share, tables: of, wait_policy: wait_policy.unwrap_or(LockWaitPolicy::Wait) })
    }

    /// Parses an optional LIMIT clause.
    fn parse_limit(&mut self) -> SqlResult<Option<Limit>> {
        self.parse_if_keyword("LIMIT", |p| {
            let first = p.parse_limit_value()?;
            if p.skip_op(",") {
                return Ok(Limit { count: p.parse_limit_value()?, offset: Some(first) });
            }
            Ok(Limit { count: first, offset: p.parse_if_keyword("OFFSET", Self::parse_limit_value)? })
        })
    }

    pub(super) fn parse_limit_value(&mut self) -> SqlResult<Expr> {
        match self.peek() {
            // An identifier here is a variable of a stored program.
            TokenKind::Int(digits) if digits.parse::<u64>().is_ok() => self.parse_primary(),
            TokenKind::Param => self.parse_primary(),
            TokenKind::Word(word) if !self.is_reserved(word) => self.parse_primary(),
            _ => Err(self.unexpected()),
        }
    }

    /// Parses queries combined by the given set operators. INTERSECT binds more tightly than the others.
    fn parse_set_operations(
        &mut self,
        into: &mut Vec<IntoTarget>,
        operators: &[(&str, SetOp)],
    ) -> SqlResult<QueryBody> {
        let part = |p: &mut Self, into: &mut Vec<IntoTarget>| match operators {
            [_] => p.parse_query_primary(into),
            _ => p.parse_set_operations(into, &[("INTERSECT", SetOp::Intersect)]),
        };
        let (mut left, mut queries) = (part(self, into)?, 1);
        while let Some(op) = self.skip_one_of(operators) {
            // INTO is allowed only in the last query of a set operation.
            if !into.is_empty() {
                return Err(SqlError::misplaced_into());
            }
            // The syntax tree gets one level deeper with each query.
            queries += 1;
            if queries > MAX_SET_OPERANDS {
                return Err(SqlError::nested_too_deeply());
            }
            let all = self.skip_any_keyword(&["ALL", "DISTINCT"]) == Some("ALL");
            let right = part(self, into)?;
            reject_top_level_options(&right)?;
            left = QueryBody::Set { op, all, left: Box::new(left), right: Box::new(right) };
        }
        Ok(left)
    }

    fn parse_query_primary(&mut self, into: &mut Vec<IntoTarget>) -> SqlResult<QueryBody> {
        if self.is_op("(") {
            let mut query = self.parse_parenthesized_query()?;
            if !into.is_empty() && !query.into.is_empty() {
                return Err(SqlError::multiple_into_clauses());
            }
            into.append(&mut query.into);
            return Ok(QueryBody::Nested(query));
        }
        if self.skip_word("TABLE") {
            let from = Some(TableRef::from_name(self.parse_qualified_name()?));
            let items = vec![SelectListItem::Star(Vec::new())];
            return Ok(QueryBody::Select(Box::new(Select { items, from, ..Select::default() })));
        }
        if self.skip_word("VALUES") {
            return self
                .parse_list(|p| p.parse_after_keyword("ROW", |p| p.parse_paren_list(Self::parse_expr)))
                .map(QueryBody::Values);
        }
        Ok(QueryBody::Select(Box::new(self.parse_select(into)?)))
    }

    fn parse_select(&mut self, into: &mut Vec<IntoTarget>) -> SqlResult<Select> {
        self.expect_word("SELECT")?;
        let mut select = Select { time_limit: self.parse_time_limit_hint(), ..Select::default() };
        let mut all = false;
        while let Some(option) = self.skip_any_keyword(&[
            "ALL",
            "DISTINCT",
            "DISTINCTROW",
            "HIGH_PRIORITY",
            "STRAIGHT_JOIN",
            "SQL_SMALL_RESULT",
            "SQL_BIG_RESULT",
            "SQL_BUFFER_RESULT",
            "SQL_NO_CACHE",
            "SQL_CALC_FOUND_ROWS",
        ]) {
            all |= option == "ALL";
            select.distinct |= option.starts_with("DISTINCT");
            if all && select.distinct {
                return Err(SqlError::wrong_usage("ALL", "DISTINCT"));
            }
            select.calc_found_rows |= option == "SQL_CALC_FOUND_ROWS";
            if matches!(option, "SQL_CALC_FOUND_ROWS" | "SQL_BUFFER_RESULT" | "HIGH_PRIORITY") {
                select.top_level_option = Some(option);
            }
        }
        (select.items, select.assigns_variables) = self.track_assignments(|p| {
            let mut first = true;
            p.parse_list(|p| {
                p.reject_if(!std::mem::take(&mut first) && p.is_op("*"))?;
                p.parse_select_item()
            })
        })?;
        self.parse_select_into(into)?;
        if self.skip_word("FROM") && !self.skip_word("DUAL") {
            select.from = Some(self.parse_table_refs()?);
        }
        select.filter = self.parse_if_keyword("WHERE", Self::parse_expr)?;
        (select.group_by, select.rollup) = self.parse_group_by()?;
        select.having = self.parse_if_keyword("HAVING", Self::parse_expr)?;
        select.windows = self.parse_list_if_keyword("WINDOW", |p| {
            Ok((p.parse_identifier()?, p.parse_after_keyword("AS", Self::parse_window)?))
        })?;
        Ok(select)
    }

    fn parse_select_item(&mut self) -> SqlResult<SelectListItem> {
        // `*`, `t.*` or `db.t.*`
        let is_name = |ahead| matches!(self.peek_ahead(ahead), TokenKind::Word(_) | TokenKind::Quoted(_));
        let names = (0..2).take_while(|&n| is_name(2 * n) && self.is_op_at(2 * n + 1, ".")).count();
        if self.is_op_at(2 * names, "*") {
            let mut qualifier = Vec::new();
            while !self.skip_op("*") {
                qualifier.push(fold_name(self.parse_any_identifier()?));
                self.expect_op(".")?;
            }
            return Ok(SelectListItem::Star(qualifier));
        }
        Ok(SelectListItem::Expr(self.parse_expr()?, self.parse_item_alias()?))
    }

    /// Parses the optional alias of a select item. Unlike a table alias, it may be a string without AS.
    pub(super) fn parse_item_alias(&mut self) -> SqlResult<Option<String>> {
        if let TokenKind::Str(_) = self.peek() { self.parse_string().map(Some) } else { self.parse_alias() }
    }

    /// Parses `table, table JOIN table …`.
    pub(crate) fn parse_table_refs(&mut self) -> SqlResult<TableRef> {
        let (mut left, mut tables) = (self.parse_joined_tables()?.0, 1);
        while self.skip_op(",") {
            tables = increment_table_count(tables)?;
            left = new_join(left, self.parse_joined_tables()?.0, JoinKind::Inner, JoinCondition::None);
        }
        Ok(left)
    }

    /// Parses a chain of joins. Returns the tree, the depth of its leftmost table and the number of tables.
    /// In `a JOIN b JOIN c ON … ON …`, the first ON belongs to the rightmost join.
    fn parse_joined_tables(&mut self) -> SqlResult<(TableRef, usize, usize)> {
        let (mut left, mut depth, mut tables) = (self.parse_table_factor()?, 0, 1);
        while let Some((kind, natural)) = self.parse_join_operator()? {
            depth += 1;
            if natural {
                tables = increment_table_count(tables)?;
                left = new_join(left, self.parse_table_factor()?, kind, JoinCondition::Natural);
                continue;
            }
            let (right, right_depth, right_tables) = self.nested(Self::parse_joined_tables)?;
            tables = increment_table_count(tables + right_tables - 1)?;
            let condition = self.parse_join_condition()?;
            if condition != JoinCondition::None {
                left = new_join(left, right, kind, condition);
            } else if kind == JoinKind::Inner {
                left = join_with_leftmost(left, right, right_depth);
                depth += right_depth;
            } else {
                return Err(self.unexpected());
            }
        }
        Ok((left, depth, tables))
    }

    fn parse_join_operator(&mut self) -> SqlResult<Option<(JoinKind, bool)>> {
        let natural = self.skip_word("NATURAL");
        let kind = if self.skip_any_keyword(&["JOIN", "STRAIGHT_JOIN", "INNER JOIN", "CROSS JOIN"]).is_some()
        {
            JoinKind::Inner
        } else if let Some(kind) = self.skip_one_of(&[("LEFT", JoinKind::Left), ("RIGHT", JoinKind::Right)]) {
            self.skip_word("OUTER");
            self.expect_word("JOIN")?;
            kind
        } else {
            self.reject_if(natural)?;
            return Ok(None);
        };
        Ok(Some((kind, natural)))
    }

    fn parse_join_condition(&mut self) -> SqlResult<JoinCondition> {
        if self.skip_word("ON") {
            return Ok(JoinCondition::On(self.parse_expr()?));
        }
        if self.skip_word("USING") {
            return Ok(JoinCondition::Using(self.parse_paren_list(Self::parse_identifier)?));
        }
        Ok(JoinCondition::None)
    }

    /// Parses a string literal, ignoring any character set introducer.
    fn parse_string_with_introducer(&mut self) -> SqlResult<String> {
        if let TokenKind::Introducer(_) = self.peek() {
            self.advance();
        }
        self.parse_string()
    }

    /// Parses `(document, path COLUMNS (…)) alias` after JSON_TABLE.
    fn parse_json_table(&mut self) -> SqlResult<TableRef> {
        let (document, rows) = self.in_parens(|p| {
            let document = Box::new(p.parse_expr()?);
            p.expect_op(",")?;
            Ok((document, p.parse_json_table_columns()?))
        })?;
        let alias = self.parse_table_alias()?.ok_or_else(SqlError::tf_must_have_alias)?;
        Ok(TableRef::JsonTable { document, rows, alias })
    }

    fn parse_json_table_columns(&mut self) -> SqlResult<JsonTableSpec> {
        let path = self.parse_string_with_introducer()?;
        self.expect_word("COLUMNS")?;
        Ok(JsonTableSpec { path, columns: self.parse_paren_list(|p| p.nested(Self::parse_json_column))? })
    }

    fn parse_json_column(&mut self) -> SqlResult<JsonTableColumn> {
        if self.is_word("NESTED")
            && (self.is_word_at(1, "PATH") || matches!(self.peek_ahead(1), TokenKind::Str(_)))
        {
            self.skip_token().skip_word("PATH");
            return self.parse_json_table_columns().map(JsonTableColumn::Nested);
        }
        let name = self.parse_identifier()?;
        if self.skip_word("FOR ORDINALITY") {
            return Ok(JsonTableColumn::Ordinality(name));
        }
        let ty = self.parse_type_with_collation()?;
        let (exists, path) =
            (self.skip_word("EXISTS"), self.parse_after_keyword("PATH", Self::parse_string_with_introducer)?);
        if exists {
            return Ok(JsonTableColumn::Exists { name, ty, path });
        }
        let (mut on_empty, mut on_error) = (JsonTableFallback::Null, JsonTableFallback::Null);
        while let Some(word) = self.skip_any_keyword(&["NULL", "DEFAULT", "ERROR"]) {
            let fallback = match word {
                "NULL" => JsonTableFallback::Null,
                "ERROR" => JsonTableFallback::Error,
                _ if matches!(self.peek(), TokenKind::Str(_) | TokenKind::Introducer(_)) => {
                    JsonTableFallback::Default(self.parse_string_with_introducer()?)
                }
                _ => {
                    let construct = "non-string DEFAULT value for a column in a JSON_TABLE expression";
                    return Err(SqlError::unsupported(construct));
                }
            };
            match self.parse_after_keyword("ON", |p| p.expect_any_keyword(&["EMPTY", "ERROR"]))? {
                "EMPTY" => on_empty = fallback,
                _ => on_error = fallback,
            }
        }
        Ok(JsonTableColumn::Value { name, ty, path, on_empty, on_error })
    }

    fn parse_table_factor(&mut self) -> SqlResult<TableRef> {
        if self.is_word("JSON_TABLE") && self.is_op_at(1, "(") {
            return self.skip_token().parse_json_table();
        }
        // The ODBC escape `{ OJ a LEFT JOIN b ON … }`.
        if self.is_op("{") && self.is_word_at(1, "OJ") {
            let inner = self.skip_token().skip_token().nested(Self::parse_table_refs)?;
            self.expect_op("}")?;
            return Ok(inner);
        }
        let lateral = self.skip_word("LATERAL");
        if self.at_query() {
            let query = self.parse_subquery()?;
            let alias = self.parse_table_alias()?.ok_or_else(SqlError::derived_must_have_alias)?;
            let columns = self.parse_optional_paren_list(Self::parse_identifier)?;
            return Ok(TableRef::Derived { query, alias, columns, lateral });
        }
        if self.is_op("(") {
            return self.in_parens(|p| match p.nested(Self::parse_table_refs)? {
                // A derived table or JSON_TABLE cannot be parenthesized on its own.
                TableRef::Derived { .. } | TableRef::JsonTable { .. } => Err(p.unexpected()),
                tables => Ok(tables),
            });
        }
        let (name, partitions) = (self.parse_qualified_name()?, self.parse_partition_selection()?);
        Ok(TableRef::Table {
            id: TableRefId(self.position().0),
            name,
            partitions,
            alias: self.parse_table_alias()?,
            hints: self.parse_index_hints()?,
        })
    }

    /// Parses an optional `PARTITION (…)` after a table name.
    pub(crate) fn parse_partition_selection(&mut self) -> SqlResult<Vec<String>> {
        Ok(self
            .parse_if_keyword("PARTITION", |p| p.parse_paren_list(Self::parse_identifier))?
            .unwrap_or_default())
    }

    pub(super) fn parse_table_alias(&mut self) -> SqlResult<Option<String>> {
        Ok(self.parse_alias()?.map(fold_name))
    }

    fn parse_alias(&mut self) -> SqlResult<Option<String>> {
        if self.skip_word("AS") {
            return self.parse_identifier_or_string().map(Some);
        }
        Ok(self.try_identifier())
    }

    fn parse_index_hints(&mut self) -> SqlResult<Vec<IndexHint>> {
        let mut hints = Vec::new();
        while self.is_any_keyword_at(1, &["INDEX", "KEY"])
            && let Some(word) = self.skip_any_keyword(&["USE", "FORCE", "IGNORE"])
        {
            let mut words = format!("{word} INDEX");
            self.advance();
            if self.skip_word("FOR") {
                let construct = self.expect_any_keyword(&["JOIN", "ORDER", "GROUP"])?;
                words.push_str(&format!(" FOR {construct}"));
                if construct != "JOIN" {
                    self.expect_word("BY")?;
                    words.push_str(" BY");
                }
            }
            self.expect_op("(")?;
            let mut indexes = Vec::new();
            while !self.skip_op(")") {
                indexes.push(self.parse_any_identifier()?);
                self.skip_op(",");
            }
            hints.push(IndexHint { keywords: words, indexes });
        }
        Ok(hints)
    }
}

fn increment_table_count(tables: usize) -> SqlResult<usize> {
    if tables < MAX_JOIN_TABLES { Ok(tables + 1) } else { Err(SqlError::too_many_tables()) }
}

/// Joins `left` with the leftmost table of `right`, so that `a JOIN b JOIN c ON …` means `(a JOIN b) JOIN c
/// ON …`.
fn join_with_leftmost(left: TableRef, right: TableRef, depth: usize) -> TableRef {
    match right {
        TableRef::Join { left: first, right, kind, condition } if depth > 0 => {
            new_join(join_with_leftmost(left, *first, depth - 1), *right, kind, condition)
        }
        right => new_join(left, right, JoinKind::Inner, JoinCondition::None),
    }
}

fn new_join(left: TableRef, right: TableRef, kind: JoinKind, condition: JoinCondition) -> TableRef {
    TableRef::Join { left: Box::new(left), right: Box::new(right), kind, condition }
}

/// Copies the locking clauses (FOR UPDATE or FOR SHARE) that follow parentheses to the query inside them.
fn push_down_locking(mut body: &mut QueryBody, locking: &[LockingClause]) {
    while let QueryBody::Nested(inner) = body {
        if inner.locking.is_empty() {
            inner.locking = locking.to_vec();
        }
        body = &mut inner.body;
    }
}
