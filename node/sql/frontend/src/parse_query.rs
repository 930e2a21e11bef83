//! SELECT and what is made of it.

use node_sql_functions::{Instead, JsonColumn, JsonRows};
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::keywords::is_reserved;

use super::ast::{
    Body, CollationSpec, Cte, Expr, IndexHint, Into, Item, JoinCondition, JoinKind, Limit, Locking, Query,
    Select, SetOp, TableRef, Taken, With,
};
use super::lexer::Tok;
use super::parser::{MAX_QUERIES, MAX_TABLES, Parser};

/// 1234 where a query that others stand around has an option of the statement as a whole.
pub(super) fn is_inner(body: &Body) -> SqlResult<()> {
    match body {
        Body::Select(select) => {
            select.of_statement.map_or(Ok(()), |option| Err(SqlError::cant_use_option_here(option)))
        }
        Body::Set { left, .. } => is_inner(left),
        Body::Nested(query) => is_inner(&query.body),
        Body::Values(_) => Ok(()),
    }
}

impl Parser<'_> {
    /// A query: `[WITH …] body [ORDER BY] [LIMIT] [FOR …] [INTO …]`.
    pub(crate) fn query(&mut self) -> SqlResult<Query> {
        let with = self.with()?;
        self.query_after(with)
    }

    /// What follows the WITH of a query.
    pub(crate) fn query_after(&mut self, with: With) -> SqlResult<Query> {
        let mut into = Vec::new();
        let operators = [("UNION", SetOp::Union), ("EXCEPT", SetOp::Except)];
        let body = self.nested(|p| p.set_body(&mut into, &operators))?;
        let (order_by, limit) = (self.order_by()?, self.limit()?);
        let mut query = Query { with, body, order_by, limit, locking: None, into };
        loop {
            if let Some(share) = self.one_of(&[("FOR UPDATE", false), ("FOR SHARE", true)]) {
                query.locking = Some(self.locking(share)?);
            } else if self.skip_word("LOCK IN SHARE MODE") {
                query.locking = Some(Locking { share: true, of: Vec::new(), taken: Taken::IsAwaited });
            } else if self.is_word("INTO") {
                self.select_into(&mut query.into)?;
            } else {
                if let Some(locking) = &query.locking {
                    lock_within(&mut query.body, locking);
                }
                return Ok(query);
            }
        }
    }

    pub(crate) fn with(&mut self) -> SqlResult<With> {
        if !self.skip_word("WITH") {
            return Ok(With::default());
        }
        let recursive = self.skip_word("RECURSIVE");
        let queries = self.list(|p| {
            let (name, columns) = (p.identifier()?, p.optional_list(Self::identifier)?);
            Ok(Cte { name, columns, query: *p.following("AS", Self::inner_query)? })
        })?;
        Ok(With { recursive, queries })
    }

    /// `INTO @a, @b` or `INTO OUTFILE 'name'`, if it is here.
    fn select_into(&mut self, into: &mut Vec<Into>) -> SqlResult<()> {
        if !self.skip_word("INTO") {
            return Ok(());
        }
        if !into.is_empty() {
            return Err(SqlError::multiple_into_clauses());
        }
        *into = match self.skip_any(&["OUTFILE", "DUMPFILE"]) {
            Some(word) => {
                let file = self.string()?;
                if word == "OUTFILE" {
                    self.charset(&mut CollationSpec::default())?;
                    self.file_format(file, None)?;
                }
                vec![Into::File]
            }
            None => self.list(Self::target_of_into)?,
        };
        Ok(())
    }

    /// `@a` or the name of something that takes a value.
    pub(crate) fn target_of_into(&mut self) -> SqlResult<Into> {
        match self.peek() {
            Tok::UserVar(_) => self.user_variable().map(Into::User),
            _ => self.column_name().map(|(qualifier, name)| Into::Local(qualifier, name)),
        }
    }

    fn locking(&mut self, share: bool) -> SqlResult<Locking> {
        let of = self.list_after("OF", Self::identifier)?;
        let taken = self.one_of(&[("NOWAIT", Taken::Fails), ("SKIP LOCKED", Taken::IsSkipped)]);
        Ok(Locking { share, of, taken: taken.unwrap_or(Taken::IsAwaited) })
    }

    /// LIMIT, if there is one.
    pub(crate) fn limit(&mut self) -> SqlResult<Option<Limit>> {
        self.after("LIMIT", |p| {
            let first = p.limit_value()?;
            if p.skip_op(",") {
                return Ok(Limit { count: p.limit_value()?, offset: Some(first) });
            }
            Ok(Limit { count: first, offset: p.after("OFFSET", Self::limit_value)? })
        })
    }

    fn limit_value(&mut self) -> SqlResult<Expr> {
        match self.peek() {
            // A word is a variable of a stored program.
            Tok::Int(digits) if digits.parse::<u64>().is_ok() => self.primary(),
            Tok::Param => self.primary(),
            Tok::Word(word) if !is_reserved(word) => self.primary(),
            _ => Err(self.unexpected()),
        }
    }

    /// Queries that these operators put together. INTERSECT binds more tightly than the others.
    fn set_body(&mut self, into: &mut Vec<Into>, operators: &[(&str, SetOp)]) -> SqlResult<Body> {
        let part = |p: &mut Self, into: &mut Vec<Into>| match operators {
            [_] => p.single_body(into),
            _ => p.set_body(into, &[("INTERSECT", SetOp::Intersect)]),
        };
        let (mut left, mut queries) = (part(self, into)?, 1);
        while let Some(op) = self.one_of(operators) {
            // What stands before a UNION has no INTO.
            if !into.is_empty() {
                return Err(SqlError::misplaced_into());
            }
            // What is made of the queries is as deep as they are many.
            queries += 1;
            if queries > MAX_QUERIES {
                return Err(SqlError::nested_too_deeply());
            }
            let all = self.skip_any(&["ALL", "DISTINCT"]) == Some("ALL");
            let right = part(self, into)?;
            is_inner(&right)?;
            left = Body::Set { op, all, left: Box::new(left), right: Box::new(right) };
        }
        Ok(left)
    }

    fn single_body(&mut self, into: &mut Vec<Into>) -> SqlResult<Body> {
        if self.is_op("(") {
            let mut query = self.enclosed_query()?;
            if !into.is_empty() && !query.into.is_empty() {
                return Err(SqlError::multiple_into_clauses());
            }
            into.append(&mut query.into);
            return Ok(Body::Nested(query));
        }
        if self.skip_word("TABLE") {
            let from = Some(TableRef::of(self.name()?));
            let items = vec![Item::Star(Vec::new())];
            return Ok(Body::Select(Box::new(Select { items, from, ..Select::default() })));
        }
        if self.skip_word("VALUES") {
            return self.list(|p| p.following("ROW", |p| p.parenthesized(Self::expr))).map(Body::Values);
        }
        Ok(Body::Select(Box::new(self.select(into)?)))
    }

    fn select(&mut self, into: &mut Vec<Into>) -> SqlResult<Select> {
        self.expect_word("SELECT")?;
        let mut select = Select { time_limit: self.hinted_time_limit(), ..Select::default() };
        let mut all = false;
        while let Some(option) = self.skip_any(&[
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
            select.counts_all |= option == "SQL_CALC_FOUND_ROWS";
            if matches!(option, "SQL_CALC_FOUND_ROWS" | "SQL_BUFFER_RESULT" | "HIGH_PRIORITY") {
                select.of_statement = Some(option);
            }
        }
        (select.items, select.assigns) = self.assigning(|p| {
            let mut first = true;
            p.list(|p| {
                p.refuse_if(!std::mem::take(&mut first) && p.is_op("*"))?;
                p.select_item()
            })
        })?;
        self.select_into(into)?;
        if self.skip_word("FROM") && !self.skip_word("DUAL") {
            select.from = Some(self.table_refs()?);
        }
        select.filter = self.after("WHERE", Self::expr)?;
        select.group_by = self.groups("GROUP BY")?;
        select.rollup = !select.group_by.is_empty() && self.skip_word("WITH ROLLUP");
        select.having = self.after("HAVING", Self::expr)?;
        select.windows =
            self.list_after("WINDOW", |p| Ok((p.identifier()?, p.following("AS", Self::window)?)))?;
        Ok(select)
    }

    fn select_item(&mut self) -> SqlResult<Item> {
        // `*`, `t.*` or `db.t.*`
        let is_name = |ahead| matches!(self.peek_ahead(ahead), Tok::Word(_) | Tok::Quoted(_));
        let names = (0..2).take_while(|&n| is_name(2 * n) && self.is_op_at(2 * n + 1, ".")).count();
        if self.is_op_at(2 * names, "*") {
            let mut qualifier = Vec::new();
            while !self.skip_op("*") {
                qualifier.push(self.identifier_after_point()?);
                self.expect_op(".")?;
            }
            return Ok(Item::Star(qualifier));
        }
        Ok(Item::Expr(self.expr()?, self.item_alias()?))
    }

    /// Unlike that of a table it may be a string without AS.
    pub(super) fn item_alias(&mut self) -> SqlResult<Option<String>> {
        if let Tok::Str(_) = self.peek() { self.string().map(Some) } else { self.table_alias() }
    }

    /// `table, table JOIN table …`
    pub(crate) fn table_refs(&mut self) -> SqlResult<TableRef> {
        let (mut left, mut tables) = (self.joined()?.0, 1);
        while self.skip_op(",") {
            tables = another_table(tables)?;
            left = join(left, self.joined()?.0, JoinKind::Inner, JoinCondition::None);
        }
        Ok(left)
    }

    /// Joined tables, how deep the first of them is on the left, and how many there are. In `a JOIN b JOIN c ON … ON …` the
    /// first ON belongs to the join further right.
    fn joined(&mut self) -> SqlResult<(TableRef, usize, usize)> {
        let (mut left, mut depth, mut tables) = (self.table_factor()?, 0, 1);
        while let Some((kind, natural)) = self.join_operator()? {
            depth += 1;
            if natural {
                tables = another_table(tables)?;
                left = join(left, self.table_factor()?, kind, JoinCondition::Natural);
                continue;
            }
            let (right, right_depth, right_tables) = self.nested(Self::joined)?;
            tables = another_table(tables + right_tables - 1)?;
            let condition = self.join_condition()?;
            if condition != JoinCondition::None {
                left = join(left, right, kind, condition);
            } else if kind == JoinKind::Inner {
                left = join_first(left, right, right_depth);
                depth += right_depth;
            } else {
                return Err(self.unexpected());
            }
        }
        Ok((left, depth, tables))
    }

    fn join_operator(&mut self) -> SqlResult<Option<(JoinKind, bool)>> {
        let natural = self.skip_word("NATURAL");
        let kind = if self.skip_any(&["JOIN", "STRAIGHT_JOIN", "INNER JOIN", "CROSS JOIN"]).is_some() {
            JoinKind::Inner
        } else if let Some(kind) = self.one_of(&[("LEFT", JoinKind::Left), ("RIGHT", JoinKind::Right)]) {
            self.skip_word("OUTER");
            self.expect_word("JOIN")?;
            kind
        } else {
            self.refuse_if(natural)?;
            return Ok(None);
        };
        Ok(Some((kind, natural)))
    }

    fn join_condition(&mut self) -> SqlResult<JoinCondition> {
        if self.skip_word("ON") {
            return Ok(JoinCondition::On(self.expr()?));
        }
        if self.skip_word("USING") {
            return Ok(JoinCondition::Using(self.parenthesized(Self::identifier)?));
        }
        Ok(JoinCondition::None)
    }

    /// A string, whatever character set it is said to be in.
    fn literal(&mut self) -> SqlResult<String> {
        if let Tok::Introducer(_) = self.peek() {
            self.advance();
        }
        self.string()
    }

    /// `(document, path COLUMNS (…)) alias` of JSON_TABLE.
    fn json_table(&mut self) -> SqlResult<TableRef> {
        let (document, rows) = self.enclosed(|p| {
            let document = Box::new(p.expr()?);
            p.expect_op(",")?;
            Ok((document, p.json_rows()?))
        })?;
        let alias = self.table_alias()?.ok_or_else(SqlError::tf_must_have_alias)?;
        Ok(TableRef::JsonTable { document, rows, alias })
    }

    fn json_rows(&mut self) -> SqlResult<JsonRows> {
        let path = self.literal()?;
        self.expect_word("COLUMNS")?;
        Ok(JsonRows { path, columns: self.parenthesized(|p| p.nested(Self::json_column))? })
    }

    fn json_column(&mut self) -> SqlResult<JsonColumn> {
        if self.is_word("NESTED") && (self.is_word_at(1, "PATH") || matches!(self.peek_ahead(1), Tok::Str(_)))
        {
            self.behind().skip_word("PATH");
            return self.json_rows().map(JsonColumn::Nested);
        }
        let name = self.identifier()?;
        if self.skip_word("FOR ORDINALITY") {
            return Ok(JsonColumn::Number(name));
        }
        let ty = self.whole_type()?;
        let (exists, path) = (self.skip_word("EXISTS"), self.following("PATH", Self::literal)?);
        if exists {
            return Ok(JsonColumn::Exists { name, ty, path });
        }
        let (mut on_empty, mut on_error) = (Instead::Null, Instead::Null);
        while let Some(word) = self.skip_any(&["NULL", "DEFAULT", "ERROR"]) {
            let instead = match word {
                "NULL" => Instead::Null,
                "ERROR" => Instead::Error,
                _ if matches!(self.peek(), Tok::Str(_) | Tok::Introducer(_)) => {
                    Instead::Default(self.literal()?)
                }
                _ => {
                    let what = "non-string DEFAULT value for a column in a JSON_TABLE expression";
                    return Err(SqlError::unsupported(what));
                }
            };
            match self.following("ON", |p| p.expect_any(&["EMPTY", "ERROR"]))? {
                "EMPTY" => on_empty = instead,
                _ => on_error = instead,
            }
        }
        Ok(JsonColumn::Value { name, ty, path, on_empty, on_error })
    }

    fn table_factor(&mut self) -> SqlResult<TableRef> {
        if self.is_word("JSON_TABLE") && self.is_op_at(1, "(") {
            return self.behind().json_table();
        }
        // `{ OJ a LEFT JOIN b ON … }` of ODBC.
        if self.is_op("{") && self.is_word_at(1, "OJ") {
            let inner = self.behind().behind().nested(Self::table_refs)?;
            self.expect_op("}")?;
            return Ok(inner);
        }
        let lateral = self.skip_word("LATERAL");
        if self.at_query() {
            let query = self.inner_query()?;
            let alias = self.table_alias()?.ok_or_else(SqlError::derived_must_have_alias)?;
            let columns = self.optional_list(Self::identifier)?;
            return Ok(TableRef::Derived { query, alias, columns, lateral });
        }
        if self.is_op("(") {
            return self.enclosed(|p| match p.nested(Self::table_refs)? {
                // Those stand in parentheses only beside others.
                TableRef::Derived { .. } | TableRef::JsonTable { .. } => Err(p.unexpected()),
                tables => Ok(tables),
            });
        }
        let (name, partitions) = (self.name()?, self.partitions()?);
        Ok(TableRef::Table { name, partitions, alias: self.table_alias()?, hints: self.index_hints()? })
    }

    /// `PARTITION (…)`, which may be left out.
    pub(crate) fn partitions(&mut self) -> SqlResult<Vec<String>> {
        Ok(self.after("PARTITION", |p| p.parenthesized(Self::identifier))?.unwrap_or_default())
    }

    pub(super) fn table_alias(&mut self) -> SqlResult<Option<String>> {
        if self.skip_word("AS") {
            return Ok(Some(self.identifier_or_string()?));
        }
        Ok(self.try_identifier())
    }

    fn index_hints(&mut self) -> SqlResult<Vec<IndexHint>> {
        let mut hints = Vec::new();
        while self.is_any_at(1, &["INDEX", "KEY"])
            && let Some(word) = self.skip_any(&["USE", "FORCE", "IGNORE"])
        {
            let mut words = format!("{word} INDEX");
            self.advance();
            if self.skip_word("FOR") {
                let what = self.expect_any(&["JOIN", "ORDER", "GROUP"])?;
                words.push_str(&format!(" FOR {what}"));
                if what != "JOIN" {
                    self.expect_word("BY")?;
                    words.push_str(" BY");
                }
            }
            self.expect_op("(")?;
            let mut indexes = Vec::new();
            while !self.skip_op(")") {
                indexes.push(self.identifier_after_point()?);
                self.skip_op(",");
            }
            hints.push(IndexHint { words, indexes });
        }
        Ok(hints)
    }
}

fn another_table(tables: usize) -> SqlResult<usize> {
    if tables < MAX_TABLES { Ok(tables + 1) } else { Err(SqlError::too_many_tables()) }
}

/// `a JOIN b JOIN c ON …` is `(a JOIN b) JOIN c ON …`: joins with the first of the tables on the right.
fn join_first(left: TableRef, right: TableRef, depth: usize) -> TableRef {
    match right {
        TableRef::Join { left: first, right, kind, condition } if depth > 0 => {
            join(join_first(left, *first, depth - 1), *right, kind, condition)
        }
        right => join(left, right, JoinKind::Inner, JoinCondition::None),
    }
}

fn join(left: TableRef, right: TableRef, kind: JoinKind, condition: JoinCondition) -> TableRef {
    TableRef::Join { left: Box::new(left), right: Box::new(right), kind, condition }
}

/// A locking clause after parentheses applies to the query within them.
fn lock_within(mut body: &mut Body, locking: &Locking) {
    while let Body::Nested(inner) = body {
        inner.locking.get_or_insert_with(|| locking.clone());
        body = &mut inner.body;
    }
}
