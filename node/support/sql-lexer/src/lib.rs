//! Divides MySQL's SQL into lexemes, for the parser, statement digests, init scripts and the Data API.
//!
//! The lexer accepts any text and allocates nothing. It reports text that is not SQL as a lexeme, so that each user can
//! choose its error. Keywords and the values of literals are left to the users.

/// The settings of a session that decide where lexemes end.
#[derive(Clone, Copy, Debug)]
pub struct Dialect {
    /// The server's version, such as 80039. It executes the comments `/*!N … */` up to that version.
    pub version: u32,
    /// Whether double quotes enclose a name instead of a string.
    pub has_ansi_quotes: bool,
    /// Whether a backslash in a string starts an escape sequence.
    pub has_backslash_escapes: bool,
}

impl Dialect {
    /// Returns the dialect of the default SQL mode.
    pub const fn of_version(version: u32) -> Self {
        Self { version, has_ansi_quotes: false, has_backslash_escapes: true }
    }
}

/// What a lexeme is. White space and ordinary comments are not lexemes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LexemeKind {
    /// A keyword or an unquoted name.
    Word,
    /// An unquoted name that is never a keyword, because it is joined to another name, as are both in `groups.order`.
    NamePart,
    /// `` `name` ``, or `"name"` with ANSI quotes.
    QuotedName,
    /// `'text'` or `"text"`.
    String,
    /// The `N` of `N'text'`.
    NationalPrefix,
    /// `1`.
    Integer,
    /// `1.5` or `.5`.
    Decimal,
    /// `1e3`.
    Float,
    /// `0x41` or `0b01`, with the radix.
    RadixNumber(u32),
    /// `x'41'` or `b'01'`, with the radix. The digits are not checked.
    RadixString(u32),
    /// A number whose exponent has no digits, such as `1.e`, before an operator. MySQL ignores it.
    IncompleteNumber,
    /// `@name` or `@'name'`.
    UserVariable,
    /// The `@@` before a system variable.
    SystemVariablePrefix,
    /// `?`.
    Parameter,
    /// An operator or a punctuation mark.
    Operator(&'static str),
    /// The `/*!` or `/*!N` of a comment that the server executes, with N or 0.
    ExecutableCommentStart(u32),
    /// The `*/` of such a comment.
    ExecutableCommentEnd,
    /// A whole `/*!N … */` that the server does not execute.
    SkippedComment,
    /// A whole `/*+ … */`.
    Hint,
    /// The rest of the text, from a quote that is not closed.
    UnclosedQuote,
    /// The rest of the text, from a comment that is not closed.
    UnclosedComment,
    /// Characters that SQL does not have.
    Invalid,
}

/// A lexeme and its byte range in the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lexeme {
    /// What the lexeme is.
    pub kind: LexemeKind,
    /// The offset of its first byte.
    pub start: usize,
    /// The offset after its last byte.
    pub end: usize,
}

/// Iterates over the lexemes of a text. To look ahead, clone it.
#[derive(Clone, Debug)]
pub struct Lexer<'a> {
    text: &'a str,
    at: usize,
    is_in_executable_comment: bool,
    dialect: Dialect,
}

/// Longer operators precede their prefixes.
const OPERATORS: &[&str] = &[
    "(", ")", ",", ".", ";", "+", "*", "/", "%", "^", "~", "@", "{", "}", "<=>", "->>", "<<", ">>", "<=",
    ">=", "<>", "!=", ":=", "||", "&&", "->", "-", "&", "|", "!", "=", "<", ">", ":",
];

fn is_word_start(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'_' || byte == b'$' || byte >= 0x80
}

fn is_word_byte(byte: u8) -> bool {
    is_word_start(byte) || byte.is_ascii_digit()
}

fn is_comparison_byte(byte: u8) -> bool {
    matches!(byte, b'=' | b'<' | b'>' | b'!')
}

impl Iterator for Lexer<'_> {
    type Item = Lexeme;

    fn next(&mut self) -> Option<Lexeme> {
        loop {
            let start = self.at;
            let kind = match (*self.text.as_bytes().get(start)?, self.peek(1)) {
                (b' ' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c, _) => {
                    self.at += 1;
                    None
                }
                (first, second)
                    if first == b'#' || (first, second) == (b'-', b'-') && self.peek(2) <= b' ' =>
                {
                    self.skip_while(|byte| byte != b'\n');
                    None
                }
                (b'/', b'*') => self.scan_comment(),
                (first, second) => Some(self.scan(first, second)),
            };
            if let Some(kind) = kind {
                return Some(Lexeme { kind, start, end: self.at });
            }
        }
    }
}

impl<'a> Lexer<'a> {
    /// Starts at the beginning of a text.
    pub fn new(text: &'a str, dialect: Dialect) -> Self {
        Self { text, at: 0, is_in_executable_comment: false, dialect }
    }

    /// Continues at a character boundary, after something that is not SQL, such as a client's delimiter.
    pub fn seek(&mut self, offset: usize) {
        assert!(self.text.is_char_boundary(offset));
        self.at = offset;
    }

    /// Returns whether an executable comment has started and not ended.
    pub fn is_in_executable_comment(&self) -> bool {
        self.is_in_executable_comment
    }

    fn scanned(&self) -> &'a [u8] {
        &self.text.as_bytes()[..self.at]
    }

    fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.at..]
    }

    fn peek(&self, ahead: usize) -> u8 {
        self.text.as_bytes().get(self.at + ahead).copied().unwrap_or(0)
    }

    fn skip_while(&mut self, is_skipped: impl Fn(u8) -> bool) {
        self.at += self.rest().iter().take_while(|byte| is_skipped(**byte)).count();
    }

    fn advance(&mut self, length: usize, kind: LexemeKind) -> LexemeKind {
        self.at += length;
        kind
    }

    /// Returns `None` for an ordinary comment.
    fn scan_comment(&mut self) -> Option<LexemeKind> {
        let (rest, mark) = (self.rest(), self.peek(2));
        if mark == b'!' && !self.is_in_executable_comment {
            let digits = rest[3..].iter().take(6).take_while(|byte| byte.is_ascii_digit()).count();
            let digits = if digits >= 5 { digits } else { 0 };
            let version = self.text[self.at + 3..][..digits].parse().unwrap_or(0);
            if version <= self.dialect.version {
                self.is_in_executable_comment = true;
                return Some(self.advance(3 + digits, LexemeKind::ExecutableCommentStart(version)));
            }
        }
        let Some(length) = memchr::memmem::find(&rest[2..], b"*/") else {
            return Some(self.advance(rest.len(), LexemeKind::UnclosedComment));
        };
        self.at += length + 4;
        match mark {
            b'!' => Some(LexemeKind::SkippedComment),
            b'+' => Some(LexemeKind::Hint),
            _ => None,
        }
    }

    fn scan(&mut self, first: u8, second: u8) -> LexemeKind {
        match (first, second) {
            (b'*', b'/') if self.is_in_executable_comment => {
                self.is_in_executable_comment = false;
                self.advance(2, LexemeKind::ExecutableCommentEnd)
            }
            (b'"', _) if self.dialect.has_ansi_quotes => self.scan_quoted(0, LexemeKind::QuotedName),
            (b'`', _) => self.scan_quoted(0, LexemeKind::QuotedName),
            (b'\'' | b'"', _) => self.scan_quoted(0, LexemeKind::String),
            (b'?', _) => self.advance(1, LexemeKind::Parameter),
            (b'@', b'@') => self.advance(2, LexemeKind::SystemVariablePrefix),
            (b'@', b'\'' | b'"' | b'`') => self.scan_quoted(1, LexemeKind::UserVariable),
            (b'@', _) if is_word_byte(second) || second == b'.' => {
                self.at += 1;
                self.skip_while(|byte| is_word_byte(byte) || byte == b'.');
                LexemeKind::UserVariable
            }
            _ if is_word_byte(first) && self.scanned().ends_with(b".") => {
                self.skip_while(is_word_byte);
                LexemeKind::NamePart
            }
            (b'0'..=b'9', _) => match self.incomplete_number_length() {
                Some(length) => self.advance(length, LexemeKind::IncompleteNumber),
                None => self.scan_number(),
            },
            (b'.', b'0'..=b'9') if !self.follows_name() => self.scan_number(),
            (b'x' | b'X', b'\'') => self.scan_quoted(1, LexemeKind::RadixString(16)),
            (b'b' | b'B', b'\'') => self.scan_quoted(1, LexemeKind::RadixString(2)),
            (b'n' | b'N', b'\'') => self.advance(1, LexemeKind::NationalPrefix),
            _ if is_word_start(first) => self.scan_word(),
            _ if is_comparison_byte(first) => self.scan_comparison(),
            _ => match OPERATORS.iter().find(|operator| self.rest().starts_with(operator.as_bytes())) {
                Some(operator) => self.advance(operator.len(), LexemeKind::Operator(operator)),
                None => self.advance(1, LexemeKind::Invalid),
            },
        }
    }

    /// As in MySQL, the first word of `groups.*` and of ``groups.`id` `` is still a keyword, as is the scope in
    /// `@@session.x`.
    fn scan_word(&mut self) -> LexemeKind {
        let may_be_scope = self.scanned().ends_with(b"@@");
        self.skip_while(is_word_byte);
        let is_qualifier = self.peek(0) == b'.' && is_word_byte(self.peek(1)) && !may_be_scope;
        if is_qualifier { LexemeKind::NamePart } else { LexemeKind::Word }
    }

    /// Scans adjacent comparison characters as one operator, as MySQL does. `1=!0` is therefore invalid.
    fn scan_comparison(&mut self) -> LexemeKind {
        let has_third = self.peek(0) == b'<' && matches!(self.peek(2), b'=' | b'>' | b'!');
        let length = if is_comparison_byte(self.peek(1)) { 2 + usize::from(has_third) } else { 1 };
        let written = &self.rest()[..length];
        let kind = match OPERATORS.iter().rfind(|operator| operator.as_bytes() == written) {
            Some(operator) => LexemeKind::Operator(operator),
            // MySQL reads `!!1` as `!1`.
            None if written[0] == b'!' => LexemeKind::Operator("!"),
            None => LexemeKind::Invalid,
        };
        self.advance(length, kind)
    }

    /// Returns whether a `.` here continues a qualified name.
    fn follows_name(&self) -> bool {
        self.scanned().last().is_some_and(|byte| is_word_byte(*byte) || *byte == b'`')
    }

    fn incomplete_number_length(&self) -> Option<usize> {
        let rest = self.rest();
        let point = rest.iter().position(|byte| !byte.is_ascii_digit()).filter(|at| rest[*at] == b'.')?;
        let power = point + 1 + rest[point + 1..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        let length = power + 1 + usize::from(matches!(rest.get(power + 1), Some(b'+' | b'-')));
        (matches!(rest.get(power), Some(b'e' | b'E')) && b"()*/%^&|,.<>=".contains(rest.get(length)?))
            .then_some(length)
    }

    /// Returns the length of the `e`, `e+` or `e-` that starts an exponent, if there is one.
    fn exponent_prefix_length(&self, ahead: usize) -> Option<usize> {
        let length = 1 + usize::from(matches!(self.peek(ahead + 1), b'+' | b'-'));
        (matches!(self.peek(ahead), b'e' | b'E') && self.peek(ahead + length).is_ascii_digit())
            .then_some(length)
    }

    fn scan_number(&mut self) -> LexemeKind {
        if let (b'0', letter @ (b'x' | b'b')) = (self.peek(0), self.peek(1)) {
            let radix = if letter == b'x' { 16 } else { 2 };
            let digits =
                self.rest()[2..].iter().take_while(|byte| char::from(**byte).is_digit(radix)).count();
            if digits > 0 && !is_word_byte(self.peek(2 + digits)) {
                return self.advance(2 + digits, LexemeKind::RadixNumber(radix));
            }
        }
        self.skip_while(|byte| byte.is_ascii_digit());
        let mut kind = LexemeKind::Integer;
        if self.peek(0) == b'.' && (!is_word_start(self.peek(1)) || self.exponent_prefix_length(1).is_some())
        {
            kind = self.advance(1, LexemeKind::Decimal);
            self.skip_while(|byte| byte.is_ascii_digit());
        }
        if let Some(length) = self.exponent_prefix_length(0) {
            kind = self.advance(length, LexemeKind::Float);
            self.skip_while(|byte| byte.is_ascii_digit());
        }
        if kind == LexemeKind::Integer && is_word_start(self.peek(0)) {
            // A name may begin with digits.
            kind = LexemeKind::Word;
            self.skip_while(is_word_byte);
        }
        kind
    }

    /// Scans a lexeme whose quote follows a prefix of this length.
    fn scan_quoted(&mut self, prefix: usize, kind: LexemeKind) -> LexemeKind {
        let (rest, quote) = (self.rest(), self.peek(prefix));
        let has_escapes =
            self.dialect.has_backslash_escapes && quote != b'`' && kind != LexemeKind::QuotedName;
        let escape = if has_escapes { b'\\' } else { quote };
        let mut length = prefix + 1;
        while let Some(plain) = rest.get(length..).and_then(|rest| memchr::memchr2(quote, escape, rest)) {
            length += plain + 1;
            if rest[length - 1] == quote && rest.get(length) != Some(&quote) {
                return self.advance(length, kind);
            }
            length += 1;
        }
        self.advance(rest.len(), LexemeKind::UnclosedQuote)
    }
}

#[cfg(test)]
mod tests {
    use super::LexemeKind::*;
    use super::*;

    const V8_0: Dialect = Dialect::of_version(80_039);

    fn lexemes(text: &str, dialect: Dialect) -> Vec<(LexemeKind, &str)> {
        Lexer::new(text, dialect).map(|lexeme| (lexeme.kind, &text[lexeme.start..lexeme.end])).collect()
    }

    #[test]
    fn version_decides_which_comments_are_executed() {
        let text = "/* a */ /*!80400 b */ /*+ c */ -- d\n# e";
        assert_eq!(lexemes(text, V8_0), [(SkippedComment, "/*!80400 b */"), (Hint, "/*+ c */")]);
        assert_eq!(
            lexemes(text, Dialect::of_version(80_407))[..3],
            [(ExecutableCommentStart(80_400), "/*!80400"), (Word, "b"), (ExecutableCommentEnd, "*/")]
        );
    }

    #[test]
    fn words_joined_by_a_period_are_names() {
        let words = |text| -> Vec<_> {
            lexemes(text, V8_0).into_iter().filter(|(kind, _)| matches!(kind, Word | NamePart)).collect()
        };
        assert_eq!(words("in.1e3 `t`.x'a'"), [(NamePart, "in"), (NamePart, "1e3"), (NamePart, "x")]);
        assert_eq!(
            words("in.* on . or @@local.x"),
            [(Word, "in"), (Word, "on"), (Word, "or"), (Word, "local"), (NamePart, "x")]
        );
    }

    #[test]
    fn sql_mode_decides_where_quotes_end() {
        let text = r#""a\" 'b''\' `c\`"#;
        assert_eq!(lexemes(text, V8_0), [(UnclosedQuote, text)]);
        assert_eq!(
            lexemes(text, Dialect { has_ansi_quotes: true, ..V8_0 }),
            [(QuotedName, r#""a\""#), (UnclosedQuote, r"'b''\' `c\`")]
        );
        assert_eq!(
            lexemes(text, Dialect { has_backslash_escapes: false, ..V8_0 }),
            [(String, r#""a\""#), (String, r"'b''\'"), (QuotedName, r"`c\`")]
        );
    }

    #[test]
    fn lexemes_of_any_text_are_ordered_slices() {
        let text = r"/*!1 é@'\é' x'4' 1.e+( 0x1g <=> =! --1 @@a.1 \ `é``` /*+ */ */ .5e N'' /*";
        for (end, _) in text.char_indices() {
            let mut previous_end = 0;
            for Lexeme { start, end, .. } in Lexer::new(&text[..end], V8_0) {
                assert!(previous_end <= start && start < end && text.get(start..end).is_some());
                previous_end = end;
            }
        }
    }
}
