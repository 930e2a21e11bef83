//! Parses the search string of MATCH ... AGAINST.

use node_error_codes::ER_PARSE_ERROR;
use node_sql_types::error::{SqlError, SqlResult};
use node_tables::fulltext::{TokenizerOptions, words};

/// The operator before a term IN BOOLEAN MODE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BooleanOperator {
    None,
    /// `+`: rows must contain the term.
    Must,
    /// `-`: rows must not contain the term.
    MustNot,
    /// `~`: lowers the relevance of rows that were already found and contain the term.
    Penalize,
    /// `<` and `>`: the term finds rows, with lower or higher relevance.
    LowerRank,
    RaiseRank,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SearchTerm {
    /// `word`, or `word*` to match by prefix.
    Word { text: String, is_prefix: bool },
    /// `"..."`: adjacent words, or with `@n`, words in any order within a span of n words.
    Phrase { text: String, distance: usize },
    /// A parenthesized group of terms.
    Group(SearchTerms),
}

/// The terms of a search, each with its operator.
pub(super) type SearchTerms = Vec<(BooleanOperator, SearchTerm)>;

/// Maximum nesting depth of groups.
const DEPTH_MAX: usize = 100;

/// Parses a search IN NATURAL LANGUAGE MODE: words and quoted phrases.
pub(super) fn parse_natural_language(text: &str, tokenizer: TokenizerOptions) -> SearchTerms {
    let mut terms = SearchTerms::new();
    let mut rest = text;
    while let Some((before, behind)) = rest.split_once('"') {
        push_words(before, tokenizer, BooleanOperator::None, false, &mut terms);
        rest = match behind.split_once('"') {
            Some((phrase, after)) => {
                terms.push((
                    BooleanOperator::None,
                    SearchTerm::Phrase { text: phrase.to_owned(), distance: 0 },
                ));
                after
            }
            None => behind,
        };
    }
    push_words(rest, tokenizer, BooleanOperator::None, false, &mut terms);
    terms
}

/// Appends the words of `text` as search terms. In a compound such as `o'clock`, the first word is kept even
/// if it is below the minimum word length.
fn push_words(
    text: &str,
    tokenizer: TokenizerOptions,
    sign: BooleanOperator,
    is_prefix: bool,
    terms: &mut SearchTerms,
) {
    let first = terms.len();
    for one in text.split_whitespace() {
        for (position, word) in words(one).enumerate() {
            let length = word.chars().count();
            if length <= tokenizer.max_token_size && (position == 0 || length >= tokenizer.min_token_size) {
                terms.push((sign, SearchTerm::Word { text: word.to_owned(), is_prefix: false }));
            }
        }
    }
    if let Some((_, SearchTerm::Word { is_prefix: last, .. })) = terms[first..].last_mut() {
        *last = is_prefix;
    }
}

/// Parses a search IN BOOLEAN MODE.
///
/// # Errors
///
/// Fails with 1064 for an operator without a term, or for unbalanced parentheses.
pub(super) fn parse_boolean_mode(text: &str, tokenizer: TokenizerOptions) -> SqlResult<SearchTerms> {
    let mut reader = BooleanModeParser { chars: text.chars().collect(), at: 0, depth: 0, tokenizer };
    let terms = reader.parse_terms()?;
    match reader.peek() {
        None => Ok(terms),
        Some(_) => Err(reader.unexpected()),
    }
}

struct BooleanModeParser {
    chars: Vec<char>,
    at: usize,
    depth: usize,
    tokenizer: TokenizerOptions,
}

impl BooleanModeParser {
    /// Skips whitespace and returns the next character.
    fn peek(&mut self) -> Option<char> {
        while self.chars.get(self.at).is_some_and(|ch| ch.is_whitespace() || *ch == '%') {
            self.at += 1;
        }
        self.chars.get(self.at).copied()
    }

    fn skip(&mut self, ch: char) -> bool {
        let found = self.peek() == Some(ch);
        self.at += usize::from(found);
        found
    }

    fn take(&mut self, predicate: impl Fn(char) -> bool) -> String {
        let taken: String = self.chars[self.at..].iter().take_while(|ch| predicate(**ch)).collect();
        self.at += taken.chars().count();
        taken
    }

    fn unexpected(&mut self) -> SqlError {
        let found = self.peek().map_or_else(|| "$end".to_owned(), |ch| format!("'{ch}'"));
        SqlError::new(ER_PARSE_ERROR, format!("syntax error, unexpected {found}"))
    }

    fn parse_terms(&mut self) -> SqlResult<SearchTerms> {
        let mut terms = SearchTerms::new();
        while let Some(ch) = self.peek().filter(|ch| *ch != ')') {
            let sign = match ch {
                '+' => BooleanOperator::Must,
                '-' => BooleanOperator::MustNot,
                '~' => BooleanOperator::Penalize,
                '<' => BooleanOperator::LowerRank,
                '>' => BooleanOperator::RaiseRank,
                _ => BooleanOperator::None,
            };
            self.at += usize::from(sign != BooleanOperator::None);
            self.parse_term(sign, &mut terms)?;
        }
        Ok(terms)
    }

    fn parse_term(&mut self, sign: BooleanOperator, terms: &mut SearchTerms) -> SqlResult<()> {
        if self.skip('(') {
            self.depth += 1;
            if self.depth > DEPTH_MAX {
                return Err(SqlError::new(ER_PARSE_ERROR, "syntax error, memory exhausted"));
            }
            let group = self.parse_terms()?;
            self.depth -= 1;
            if !self.skip(')') {
                return Err(self.unexpected());
            }
            terms.push((sign, SearchTerm::Group(group)));
            return Ok(());
        }
        if self.peek() == Some('"') {
            self.at += 1;
            if !self.chars[self.at..].contains(&'"') {
                // Ignore an unmatched quote.
                return Ok(());
            }
            let text = self.take(|ch| ch != '"');
            self.at += 1;
            let mut distance = 0;
            if self.skip('@') {
                let digits = self.take(|ch| ch.is_ascii_digit());
                distance = digits.parse().map_err(|_| self.unexpected())?;
            }
            terms.push((sign, SearchTerm::Phrase { text, distance }));
            return Ok(());
        }
        self.skip('*');
        let text = match self.peek() {
            Some(_) => self.take(|ch| !ch.is_whitespace() && !"\"*()+-<>~@%".contains(ch)),
            None => String::new(),
        };
        if text.is_empty() {
            return Err(self.unexpected());
        }
        let is_prefix = self.skip('*');
        push_words(&text, self.tokenizer, sign, is_prefix, terms);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn word(sign: BooleanOperator, text: &str, is_prefix: bool) -> (BooleanOperator, SearchTerm) {
        (sign, SearchTerm::Word { text: text.to_owned(), is_prefix })
    }

    #[test]
    fn operators_apply_to_words_phrases_and_groups() {
        let tokenizer = TokenizerOptions::default();
        let phrase = |text: &str, distance| SearchTerm::Phrase { text: text.to_owned(), distance };
        assert_eq!(
            parse_boolean_mode("+well-known -(~a* \"b c\" @4) o'clock", tokenizer).expect("a search"),
            [
                word(BooleanOperator::Must, "well", false),
                word(BooleanOperator::MustNot, "known", false),
                (
                    BooleanOperator::MustNot,
                    SearchTerm::Group(vec![
                        word(BooleanOperator::Penalize, "a", true),
                        (BooleanOperator::None, phrase("b c", 4))
                    ])
                ),
                word(BooleanOperator::None, "o", false),
                word(BooleanOperator::None, "clock", false),
            ]
        );
        assert_eq!(parse_natural_language("a \"b c\" d*", tokenizer).len(), 3);
        for (text, found) in [("a +", "$end"), ("(a", "$end"), ("+-a", "'-'"), ("a@b", "'@'"), ("a)", "')'")]
        {
            let error = parse_boolean_mode(text, tokenizer).expect_err(text);
            assert_eq!((error.code, error.message), (1064, format!("syntax error, unexpected {found}")));
        }
    }
}
