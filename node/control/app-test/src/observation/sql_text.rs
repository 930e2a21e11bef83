//! Finds the facts about a statement that the trace does not carry, from the tokens of its text.
//!
//! A traced statement is a digest without backticks. Its keywords are in upper case and its values are `?`. A name may
//! consist of several tokens, and is in upper case if the client wrote it unquoted and it is also a keyword.

use node_sql_lexer::{Dialect, Lexeme, LexemeKind, Lexer};

/// No fact depends on the server's version.
const DIALECT: Dialect = Dialect::of_version(u32::MAX);

#[derive(Clone, Copy)]
struct Token<'a> {
    text: &'a str,
    start: usize,
    /// The number of parentheses around the token.
    depth: usize,
}

/// Returns the tokens of a traced statement or of a column's name, without the qualifiers of names.
fn tokenize(text: &str) -> Vec<Token<'_>> {
    // A digest has no strings and no line comments, so these characters belong to names.
    let masked = text.replace(['\'', '"', '#'], "_");
    let (mut lexemes, mut tokens, mut depth) = (Lexer::new(&masked, DIALECT).peekable(), Vec::new(), 0_usize);
    while let Some(Lexeme { kind, start, end }) = lexemes.next() {
        let is_dot = |next: &Lexeme| next.kind == LexemeKind::Operator(".");
        if matches!(kind, LexemeKind::Word | LexemeKind::NamePart) && lexemes.next_if(is_dot).is_some() {
            continue;
        }
        depth = depth.saturating_sub(usize::from(kind == LexemeKind::Operator(")")));
        tokens.push(Token { text: &text[start..end], start, depth });
        depth += usize::from(kind == LexemeKind::Operator("("));
    }
    tokens
}

/// Returns the target and the value of each assignment after `SET` or `ON DUPLICATE KEY UPDATE`.
fn assignments<'a>(tokens: &'a [Token<'a>]) -> impl Iterator<Item = (&'a [Token<'a>], &'a [Token<'a>])> {
    let is_outer = |token: &Token<'_>, words: &[&str]| token.depth == 0 && words.contains(&token.text);
    let start = tokens.iter().position(|token| is_outer(token, &["SET", "DUPLICATE"]));
    let rest = start.map_or(&[][..], |start| &tokens[start + 1..]);
    let end = rest.iter().position(|token| is_outer(token, &["WHERE", "ORDER"])).unwrap_or(rest.len());
    rest[..end].split(move |token| is_outer(token, &[",", "UPDATE"])).filter_map(|assignment| {
        let operator = assignment.iter().position(|token| matches!(token.text, "=" | ":="))?;
        Some((&assignment[..operator], &assignment[operator + 1..]))
    })
}

/// Returns whether a traced statement adds to a column or subtracts from it, as in `SET n = n + ?`.
pub(crate) fn is_increment_of(statement: &str, column: &str) -> bool {
    let (tokens, name) = (tokenize(statement), tokenize(column));
    let is_column = |tokens: &[Token<'_>]| {
        let lowercase = |token: &Token<'_>| token.text.to_lowercase();
        tokens.iter().map(lowercase).eq(name.iter().map(lowercase))
    };
    let is_addition = |tokens: &[Token<'_>]| {
        matches!(tokens, [left @ .., Token { text: "+" | "-", .. }] if is_column(left))
            || matches!(tokens, [Token { text: "+", .. }, right @ ..] if is_column(right))
    };
    assignments(&tokens)
        .any(|(target, value)| is_column(target) && value.windows(name.len() + 1).any(is_addition))
}

/// Returns whether a traced statement has a `SELECT`, as a write with a subquery does.
pub(crate) fn has_select(statement: &str) -> bool {
    tokenize(statement).iter().any(|token| token.text == "SELECT")
}

/// Returns a traced `SELECT` from its outermost `FROM` on.
pub(crate) fn skip_select_list(statement: &str) -> Option<&str> {
    let tokens = tokenize(statement);
    let [Token { text: "SELECT", .. }, rest @ ..] = tokens.as_slice() else { return None };
    let from = rest.iter().filter(|token| token.text == "FROM").min_by_key(|token| token.depth)?;
    Some(&statement[from.start..])
}

/// Returns whether a `--check`, as the user wrote it, is a query instead of an expression.
pub(crate) fn is_query(check: &str) -> bool {
    Lexer::new(check, DIALECT).next().is_some_and(|Lexeme { start, end, .. }| {
        ["SELECT", "WITH"].iter().any(|keyword| check[start..end].eq_ignore_ascii_case(keyword))
    })
}

/// Splits a name in snake case or camel case into its words, in lower case.
pub(crate) fn words_of(name: &str) -> Vec<String> {
    let mut separated = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && separated.ends_with(char::is_lowercase) {
            separated.push('_');
        }
        separated.push(letter);
    }
    separated.to_lowercase().split('_').map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn increments_are_recognized_in_any_spelling() {
        for (statement, column) in [
            ("UPDATE accounts SET balance = balance + ? WHERE id = ?", "balance"),
            ("UPDATE accounts SET balance = balance - ? WHERE id = ?", "balance"),
            ("UPDATE accounts SET balance = ? + balance", "balance"),
            ("UPDATE accounts SET balance = (accounts.balance + ?) WHERE accounts.id = ?", "balance"),
            ("UPDATE app.accounts SET app.accounts.balance = ? + app.accounts.balance", "balance"),
            ("UPDATE accounts SET note = concat (...), balance := IF (a, ?, balance - ?)", "balance"),
            ("UPDATE accounts SET balance = CASE WHEN id IN (...) THEN balance + ? END", "balance"),
            ("UPDATE accounts SET a = (SELECT b FROM c WHERE d), Balance = BALANCE + ?", "balance"),
            ("INSERT INTO hits VALUES (...) /* , ... */ ON DUPLICATE KEY UPDATE n = n + VALUES (n)", "n"),
            ("INSERT INTO hits SET n = ? ON DUPLICATE KEY UPDATE n = VALUES (n) + n", "n"),
            ("INSERT INTO hits SELECT a FROM b WHERE c ON DUPLICATE KEY UPDATE n = n + ?", "n"),
            ("UPDATE counters SET VALUE = VALUE + ?", "value"),
            ("UPDATE accounts SET item# = ?, owner's total = owner's total + ?", "owner's total"),
        ] {
            assert!(is_increment_of(statement, column), "{statement}");
        }
    }

    #[test]
    fn other_uses_of_a_column_are_not_increments() {
        for statement in [
            "UPDATE accounts SET balance = ?",
            "UPDATE accounts SET old_balance = old_balance + ?",
            "UPDATE accounts SET balance = old_balance + ?",
            "UPDATE accounts SET balance = ? + balance_limit",
            "UPDATE accounts SET balance = ? + balance.amount",
            "UPDATE accounts SET balance = ? - balance",
            "UPDATE accounts SET balance = ?, available = balance + ?",
            "UPDATE accounts SET balance = ? WHERE balance - ? >= ?",
            "UPDATE accounts SET balance = ? ORDER BY balance + ?",
            "UPDATE a JOIN b ON a.balance = b.balance + ? SET a.flag = ?",
            "DELETE FROM accounts WHERE balance + ? < ?",
        ] {
            assert!(!is_increment_of(statement, "balance"), "{statement}");
        }
    }

    #[test]
    fn select_is_found_only_as_a_keyword() {
        for (statement, expected) in [
            ("INSERT INTO tasks SELECT MAX (n) + ? FROM tasks", true),
            ("UPDATE tasks SET row# = (SELECT ?)", true),
            ("INSERT INTO SELECTIONS (IS_SELECTED) VALUES (?)", false),
            ("INSERT INTO forms (select) VALUES (?)", false),
        ] {
            assert_eq!(has_select(statement), expected, "{statement}");
        }
    }

    #[test]
    fn select_list_ends_at_the_outermost_from() {
        for (statement, expected) in [
            ("SELECT t.a, t.from FROM t WHERE t.a = ?", Some("FROM t WHERE t.a = ?")),
            ("SELECT EXTRACT (YEAR FROM d), (SELECT a FROM u) FROM t", Some("FROM t")),
            ("SELECT EXISTS (SELECT a FROM t)", Some("FROM t)")),
            ("SELECT f (?)", None),
            ("DELETE FROM t", None),
        ] {
            assert_eq!(skip_select_list(statement), expected, "{statement}");
        }
    }

    #[test]
    fn check_is_a_query_if_its_first_token_starts_one() {
        for (check, expected) in [
            ("select(1)", true),
            ("WITH t AS (SELECT 1) SELECT * FROM t", true),
            ("-- No order is lost.\n/* a */ SELECT 1", true),
            ("(SELECT 1) = 1", false),
            ("selected()", false),
            ("'select' = 'select'", false),
            ("", false),
        ] {
            assert_eq!(is_query(check), expected, "{check}");
        }
    }
}
