//! What AGAINST asks for.

use node_sql_catalog::fulltext::{WORD_MAX_CHARACTERS, WORD_MIN_CHARACTERS, is_in_word, words};
use node_sql_types::error::{SqlError, SqlResult};

/// What stands before a part of a search IN BOOLEAN MODE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sign {
    None,
    /// `+`: rows must have it.
    Must,
    /// `-`: they must not.
    MustNot,
    /// `~`: those that have it and were found by what stands before are worth less.
    Against,
    /// `<` and `>`: it finds rows, which are worth less, or more.
    Less,
    More,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// `word`, or `word*`: all that begin so.
    Word { text: String, begins: bool },
    /// `"…"`: its words beside one another, or, with `@n`, in any order among so many.
    Phrase { text: String, distance: usize },
    /// `(…)`.
    Group(Wanted),
}

/// The parts of a search.
pub(super) type Wanted = Vec<(Sign, Part)>;

/// Groups within groups at most.
const DEPTH_MAX: usize = 100;

/// A search IN NATURAL LANGUAGE MODE: words, and phrases in quotes.
pub(super) fn natural(text: &str) -> Wanted {
    let mut wanted = Wanted::new();
    let mut rest = text;
    while let Some((before, behind)) = rest.split_once('"') {
        push_words(before, Sign::None, false, &mut wanted);
        rest = match behind.split_once('"') {
            Some((phrase, after)) => {
                wanted.push((Sign::None, Part::Phrase { text: phrase.to_owned(), distance: 0 }));
                after
            }
            None => behind,
        };
    }
    push_words(rest, Sign::None, false, &mut wanted);
    wanted
}

/// The words of what is written as one, as `o'clock`: the first counts however short it is.
fn push_words(text: &str, sign: Sign, begins: bool, wanted: &mut Wanted) {
    let first = wanted.len();
    for one in text.split_whitespace() {
        for (place, word) in words(one).enumerate() {
            let length = word.chars().count();
            if length <= WORD_MAX_CHARACTERS && (place == 0 || length >= WORD_MIN_CHARACTERS) {
                wanted.push((sign, Part::Word { text: word.to_owned(), begins: false }));
            }
        }
    }
    if let Some((_, Part::Word { begins: last, .. })) = wanted[first..].last_mut() {
        *last = begins;
    }
}

/// A search IN BOOLEAN MODE.
///
/// # Errors
///
/// 1064 for signs that stand alone, and open parentheses.
pub(super) fn boolean(text: &str) -> SqlResult<Wanted> {
    let mut reader = Reader { letters: text.chars().collect(), at: 0, depth: 0 };
    reader.part_hyphens();
    let wanted = reader.list()?;
    match reader.peek() {
        None => Ok(wanted),
        Some(_) => Err(reader.unexpected()),
    }
}

struct Reader {
    letters: Vec<char>,
    at: usize,
    depth: usize,
}

impl Reader {
    /// `well-known` is two words, and no sign.
    fn part_hyphens(&mut self) {
        let mut quoted = false;
        for at in 1..self.letters.len().max(1) - 1 {
            quoted ^= self.letters[at - 1] == '"';
            let [before, letter, behind] = [at - 1, at, at + 1].map(|at| self.letters[at]);
            if !quoted && matches!(letter, '-' | '+') && is_in_word(before) && is_in_word(behind) {
                self.letters[at] = ' ';
            }
        }
    }

    /// The next letter that is no blank.
    fn peek(&mut self) -> Option<char> {
        while self.letters.get(self.at).is_some_and(|letter| letter.is_whitespace() || *letter == '%') {
            self.at += 1;
        }
        self.letters.get(self.at).copied()
    }

    fn skip(&mut self, letter: char) -> bool {
        let found = self.peek() == Some(letter);
        self.at += usize::from(found);
        found
    }

    fn take(&mut self, wanted: impl Fn(char) -> bool) -> String {
        let taken: String = self.letters[self.at..].iter().take_while(|letter| wanted(**letter)).collect();
        self.at += taken.chars().count();
        taken
    }

    fn unexpected(&mut self) -> SqlError {
        let found = self.peek().map_or_else(|| "$end".to_owned(), |letter| format!("'{letter}'"));
        SqlError::new(1064, format!("syntax error, unexpected {found}"))
    }

    fn list(&mut self) -> SqlResult<Wanted> {
        let mut wanted = Wanted::new();
        while let Some(letter) = self.peek().filter(|letter| *letter != ')') {
            let sign = match letter {
                '+' => Sign::Must,
                '-' => Sign::MustNot,
                '~' => Sign::Against,
                '<' => Sign::Less,
                '>' => Sign::More,
                _ => Sign::None,
            };
            self.at += usize::from(sign != Sign::None);
            self.part(sign, &mut wanted)?;
        }
        Ok(wanted)
    }

    fn part(&mut self, sign: Sign, wanted: &mut Wanted) -> SqlResult<()> {
        if self.skip('(') {
            self.depth += 1;
            if self.depth > DEPTH_MAX {
                return Err(SqlError::new(1064, "syntax error, memory exhausted"));
            }
            let group = self.list()?;
            self.depth -= 1;
            if !self.skip(')') {
                return Err(self.unexpected());
            }
            wanted.push((sign, Part::Group(group)));
            return Ok(());
        }
        if self.peek() == Some('"') {
            self.at += 1;
            if !self.letters[self.at..].contains(&'"') {
                // It opens nothing.
                return Ok(());
            }
            let text = self.take(|letter| letter != '"');
            self.at += 1;
            let mut distance = 0;
            if self.skip('@') {
                let digits = self.take(|letter| letter.is_ascii_digit());
                distance = digits.parse().map_err(|_| self.unexpected())?;
            }
            wanted.push((sign, Part::Phrase { text, distance }));
            return Ok(());
        }
        self.skip('*');
        let text = match self.peek() {
            Some(_) => self.take(|letter| !letter.is_whitespace() && !"\"*()+-<>~@%".contains(letter)),
            None => String::new(),
        };
        if text.is_empty() {
            return Err(self.unexpected());
        }
        let begins = self.skip('*');
        push_words(&text, sign, begins, wanted);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn word(sign: Sign, text: &str, begins: bool) -> (Sign, Part) {
        (sign, Part::Word { text: text.to_owned(), begins })
    }

    #[test]
    fn signs_stand_before_words_phrases_and_groups() {
        let phrase = |text: &str, distance| Part::Phrase { text: text.to_owned(), distance };
        assert_eq!(
            boolean("+well-known -(~a* \"b c\" @4) o'clock").expect("a search"),
            [
                word(Sign::Must, "well", false),
                word(Sign::None, "known", false),
                (
                    Sign::MustNot,
                    Part::Group(vec![word(Sign::Against, "a", true), (Sign::None, phrase("b c", 4))])
                ),
                word(Sign::None, "o", false),
                word(Sign::None, "clock", false),
            ]
        );
        assert_eq!(natural("a \"b c\" d*").len(), 3);
        for (text, found) in [("a +", "$end"), ("(a", "$end"), ("+-a", "'-'"), ("a@b", "'@'"), ("a)", "')'")]
        {
            let error = boolean(text).expect_err(text);
            assert_eq!((error.code, error.message), (1064, format!("syntax error, unexpected {found}")));
        }
    }
}
