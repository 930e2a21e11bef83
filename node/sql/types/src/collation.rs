//! Character sets and collations: comparison of strings, and weights that compare as bytes.
//!
//! The SQLite names (`ci`, `ci_pad`, `bin_pad`, `dec`, `time`) are registered on every connection; `BINARY` is
//! SQLite's own.

use std::cmp::Ordering;
use std::sync::LazyLock;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use unicode_normalization::char::{canonical_combining_class, decompose_canonical, decompose_compatible};

use crate::error::{SqlError, SqlResult};
use crate::letters::{
    EARLY_LETTERS, GENERAL_LETTERS, LANGUAGE_NAMES, LANGUAGES, LATER_LETTERS, LATIN1, Letters,
};

/// How a collation compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// Accents and case do not matter; trailing spaces do (`utf8mb4_0900_ai_ci`).
    Insensitive,
    /// Accents and case do not matter, nor do trailing spaces (`*_general_ci`).
    InsensitivePad,
    /// The same in the order of an early Unicode (`*_unicode_ci`) or of a later one (`*_unicode_520_ci`).
    UnicodePad { later: bool },
    /// Code points (`utf8mb4_0900_bin`, `binary`).
    Binary,
    /// Code points, trailing spaces do not matter (`utf8mb4_bin`).
    BinaryPad,
    /// As `Insensitive` or, with `pad`, `InsensitivePad`, with letters of a language: by its place in [`LANGUAGES`].
    Language { language: u8, pad: bool },
    /// Accents matter, and perhaps case (`utf8mb4_0900_as_cs`).
    Accents { case: bool },
    /// Both do, but not trailing spaces (`cp1251_general_cs`).
    AccentsPad,
    /// Both do, with letters of a language.
    LanguageAccents(u8),
}

impl Comparison {
    /// Whether trailing spaces do not matter.
    pub fn pads(self) -> bool {
        matches!(
            self,
            Self::InsensitivePad
                | Self::UnicodePad { .. }
                | Self::BinaryPad
                | Self::AccentsPad
                | Self::Language { pad: true, .. }
        )
    }
}

/// What is known of a collation.
#[derive(Debug, PartialEq, Eq)]
pub struct CollationInfo {
    /// The number in the protocol.
    pub id: u16,
    pub name: &'static str,
    pub charset: &'static str,
    /// True if it is the default of its character set.
    pub default: bool,
    pub comparison: Comparison,
    /// How long MySQL's weights of a letter may get.
    pub sort_length: u8,
    /// Earlier releases do not know it, or compare texts by it otherwise.
    pub new: bool,
}

/// All that are known. Everything but `binary` is stored and compared as UTF-8.
pub static COLLATIONS: LazyLock<Vec<CollationInfo>> = LazyLock::new(|| {
    let lines = include_str!("collations.txt").lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| read_info(line).expect("the table is well formed")).collect()
});

/// A row of `collations.txt`.
fn read_info(line: &'static str) -> Option<CollationInfo> {
    let mut words = line.split(' ');
    let (id, name) = (words.next()?.parse().ok()?, words.next()?);
    let comparison = comparison_named(words.next()?)?;
    let sort_length = words.next()?.parse().ok()?;
    let rest: Vec<&str> = words.collect();
    Some(CollationInfo {
        id,
        name,
        charset: name.split('_').next()?,
        default: rest.contains(&"default"),
        comparison,
        sort_length,
        new: rest.contains(&"new"),
    })
}

/// A collation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Collation(&'static CollationInfo);

impl std::fmt::Debug for Collation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.0.name)
    }
}

impl Default for Collation {
    fn default() -> Self {
        Self(&COLLATIONS[0])
    }
}

impl Serialize for Collation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.0.name)
    }
}

impl<'de> Deserialize<'de> for Collation {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        Self::by_name(&name).ok_or_else(|| serde::de::Error::custom(format!("unknown collation {name}")))
    }
}

impl Collation {
    /// By its name, `utf8_...` being MySQL's old spelling of `utf8mb3_...`.
    pub fn by_name(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        let name = match name.strip_prefix("utf8_") {
            Some(rest) => format!("utf8mb3_{rest}"),
            None => name,
        };
        COLLATIONS.iter().find(|c| c.name == name).map(Self)
    }
    /// The default collation of a character set.
    pub fn of_charset(charset: &str) -> Option<Self> {
        let charset = charset.to_ascii_lowercase();
        let charset = if charset == "utf8" { "utf8mb3" } else { &charset };
        COLLATIONS.iter().find(|c| c.charset == charset && c.default).map(Self)
    }
    /// By its number in the protocol.
    pub fn by_id(id: u16) -> Option<Self> {
        COLLATIONS.iter().find(|c| c.id == id).map(Self)
    }
    pub fn binary() -> Self {
        Self(&COLLATIONS[COLLATIONS.len() - 1])
    }
    /// Of what the server says of itself: names of databases and users, variables.
    pub fn of_system() -> Self {
        Self::by_id(33).unwrap_or_default()
    }
    /// The collation of the same character set that compares bytes.
    pub fn binary_of_charset(self) -> Self {
        Self::by_name(&format!("{}_bin", self.0.charset)).unwrap_or(self)
    }
    pub fn info(self) -> &'static CollationInfo {
        self.0
    }
    pub fn name(self) -> &'static str {
        self.0.name
    }
    /// The name to use in SQLite's SQL (`COLLATE ...`).
    pub fn sqlite_name(self) -> &'static str {
        match self.0.comparison {
            Comparison::Insensitive => "ci",
            Comparison::InsensitivePad => "ci_pad",
            Comparison::UnicodePad { later: false } => "ci_unicode",
            Comparison::UnicodePad { later: true } => "ci_unicode_520",
            Comparison::Binary => "BINARY",
            Comparison::BinaryPad => "bin_pad",
            // As those that begin with `bin`, case matters to them.
            Comparison::Accents { case: true } => "bin_accents",
            Comparison::Accents { case: false } => "ci_accents",
            Comparison::AccentsPad => "bin_pad_accents",
            Comparison::Language { language, pad } => LANGUAGE_NAMES[usize::from(language)][usize::from(pad)],
            Comparison::LanguageAccents(language) => LANGUAGE_NAMES[usize::from(language)][2],
        }
    }
    /// The bytes that a character takes at most.
    pub fn character_bytes(self) -> u32 {
        match self.info().charset {
            "utf8mb4" | "utf16" | "utf16le" | "utf32" => 4,
            "utf8mb3" => 3,
            "ucs2" => 2,
            _ => 1,
        }
    }
    pub fn compare(self, a: &str, b: &str) -> Ordering {
        compare(self.0.comparison, a.as_bytes(), b.as_bytes())
    }
}

/// What a collation of SQLite compares by, if it is one of strings.
pub fn comparison_named(name: &str) -> Option<Comparison> {
    match name {
        "ci" => return Some(Comparison::Insensitive),
        "ci_pad" => return Some(Comparison::InsensitivePad),
        "ci_unicode" => return Some(Comparison::UnicodePad { later: false }),
        "ci_unicode_520" => return Some(Comparison::UnicodePad { later: true }),
        "bin_pad" => return Some(Comparison::BinaryPad),
        "BINARY" => return Some(Comparison::Binary),
        "bin_accents" => return Some(Comparison::Accents { case: true }),
        "bin_pad_accents" => return Some(Comparison::AccentsPad),
        "ci_accents" => return Some(Comparison::Accents { case: false }),
        _ => {}
    }
    let place = |names: &[&str; 3]| names.iter().position(|known| *known == name);
    let (language, kind) = LANGUAGE_NAMES.iter().zip(0..).find_map(|(names, n)| Some((n, place(names)?)))?;
    Some(match kind {
        2 => Comparison::LanguageAccents(language),
        kind => Comparison::Language { language, pad: kind == 1 },
    })
}

/// Compares two strings (UTF-8, or damaged: then bytes decide).
pub fn compare(comparison: Comparison, a: &[u8], b: &[u8]) -> Ordering {
    match comparison {
        Comparison::Binary => a.cmp(b),
        Comparison::BinaryPad => trim_spaces(a).cmp(trim_spaces(b)),
        Comparison::Insensitive => compare_weights(&NEWEST, a, b),
        Comparison::InsensitivePad => compare_weights(&GENERAL, trim_spaces(a), trim_spaces(b)),
        Comparison::UnicodePad { later } => compare_weights(unicode(later), trim_spaces(a), trim_spaces(b)),
        Comparison::Language { .. }
        | Comparison::Accents { .. }
        | Comparison::AccentsPad
        | Comparison::LanguageAccents(_) => {
            let (mut x, mut y) = (Vec::with_capacity(a.len()), Vec::with_capacity(b.len()));
            push_weights(comparison, a, &mut x);
            push_weights(comparison, b, &mut y);
            x.cmp(&y)
        }
    }
}

/// Appends the weights of a string: bytes that compare as [`compare`] does.
pub fn push_weights(comparison: Comparison, s: &[u8], out: &mut Vec<u8>) {
    match comparison {
        Comparison::Binary => out.extend_from_slice(s),
        Comparison::BinaryPad => out.extend_from_slice(trim_spaces(s)),
        Comparison::Insensitive => weights(&NEWEST, s, out),
        Comparison::InsensitivePad => weights(&GENERAL, trim_spaces(s), out),
        Comparison::UnicodePad { later } => weights(unicode(later), trim_spaces(s), out),
        Comparison::Language { language, pad } => {
            let (alphabet, s) = match pad {
                false => (&NEWEST, s),
                true if language < LATIN1 => (&UNICODE, trim_spaces(s)),
                true => (&GENERAL, trim_spaces(s)),
            };
            let letters = LANGUAGES[usize::from(language)].1;
            for c in String::from_utf8_lossy(s).chars() {
                if !push_own(alphabet, letters, c, out) {
                    weights(alphabet, c.encode_utf8(&mut [0; 4]).as_bytes(), out);
                }
            }
        }
        Comparison::Accents { case } => {
            weights(&NEWEST, s, out);
            push_accents(s, case, out);
        }
        Comparison::AccentsPad => push_weights(Comparison::Accents { case: true }, trim_spaces(s), out),
        Comparison::LanguageAccents(language) => {
            push_weights(Comparison::Language { language, pad: false }, s, out);
            push_accents(s, true, out);
        }
    }
}

/// What tells texts of the same letters apart.
fn push_accents(s: &[u8], case: bool, out: &mut Vec<u8>) {
    let text = String::from_utf8_lossy(s);
    out.push(0);
    out.extend(text.to_lowercase().as_bytes());
    if case {
        out.push(0);
        out.extend(text.chars().map(|c| 1 + u8::from(c.is_uppercase())));
    }
}

fn trim_spaces(mut s: &[u8]) -> &[u8] {
    while let [rest @ .., b' '] = s {
        s = rest;
    }
    s
}

/// What characters weigh that do not count.
const LEFT_OUT: u8 = 0;

/// What letters weigh.
struct Alphabet {
    /// ASCII.
    ascii: [u8; 128],
    /// Letters that are not just another one with a mark.
    own: Letters,
    /// Only accents of some alphabets are left out.
    simple: bool,
}

/// `*_0900_*`.
static NEWEST: Alphabet = Alphabet { ascii: uca_weights(false), own: LATER_LETTERS, simple: false };
/// `*_unicode_520_ci`.
static UNICODE_520: Alphabet = Alphabet { ascii: uca_weights(true), own: LATER_LETTERS, simple: false };
/// `*_unicode_ci` and the older collations of languages.
static UNICODE: Alphabet = Alphabet { ascii: uca_weights(true), own: EARLY_LETTERS, simple: false };
/// `*_general_ci`: ASCII in the order of its upper-case letters.
static GENERAL: Alphabet = Alphabet { ascii: general_weights(), own: GENERAL_LETTERS, simple: true };

fn unicode(later: bool) -> &'static Alphabet {
    if later { &UNICODE_520 } else { &UNICODE }
}

/// Appends what one of these letters weighs, if the character is one.
fn push_own(alphabet: &Alphabet, letters: Letters, c: char, out: &mut Vec<u8>) -> bool {
    let Some((_, base, after)) = letters.iter().find(|(those, ..)| those.contains(c)) else { return false };
    out.extend(base.bytes().map(|b| alphabet.ascii[usize::from(b)]));
    if *after > 0 {
        // Above every weight, which no letter begins with.
        out.extend([u8::MAX, *after]);
    }
    true
}

/// The weights of ASCII in the order of the Unicode collation algorithm: blanks, punctuation, symbols, digits, letters.
/// Two accents that stand alone came first in earlier versions. Control characters are left out.
const fn uca_weights(accents_first: bool) -> [u8; 128] {
    // Upper-case letters weigh as much as lower-case ones.
    let order = b"\t\n\x0b\x0c\r \0\0_-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$0123456789abcdefghijklmnopqrstuvwxyz";
    let mut table = [LEFT_OUT; 128];
    let mut place = 0;
    while place < order.len() {
        let c = order[place];
        place += 1;
        table[c as usize] = place as u8;
        table[c.to_ascii_uppercase() as usize] = place as u8;
    }
    table[0] = LEFT_OUT;
    if accents_first {
        table[b'`' as usize] = table[b' ' as usize] + 1;
        table[b'^' as usize] = table[b' ' as usize] + 2;
    }
    table
}

const fn general_weights() -> [u8; 128] {
    let mut table = [0_u8; 128];
    let mut c = 0;
    while c < 128 {
        table[c] = (c as u8).to_ascii_uppercase() + 1;
        c += 1;
    }
    table
}

fn compare_weights(alphabet: &Alphabet, a: &[u8], b: &[u8]) -> Ordering {
    let table = &alphabet.ascii;
    let equal = |(x, y): &(&u8, &u8)| {
        x.is_ascii() && y.is_ascii() && table[usize::from(**x)] == table[usize::from(**y)]
    };
    let same = a.iter().zip(b).take_while(equal).count();
    // All bytes before are ASCII, so a character begins here.
    let (a, b) = (&a[same..], &b[same..]);
    let weight = |c: &u8| if c.is_ascii() { table[usize::from(*c)] } else { LEFT_OUT };
    match (a.first().map(weight), b.first().map(weight)) {
        (Some(x @ 1..), Some(y @ 1..)) => x.cmp(&y),
        (Some(1..) | None, None) | (None, Some(1..)) => a.len().cmp(&b.len()),
        // What is left may be ignorable (combining accents), so lengths alone do not decide.
        _ => {
            let (mut wa, mut wb) = (Vec::with_capacity(a.len()), Vec::with_capacity(b.len()));
            weights(alphabet, a, &mut wa);
            weights(alphabet, b, &mut wb);
            wa.cmp(&wb)
        }
    }
}

fn weights(alphabet: &Alphabet, s: &[u8], out: &mut Vec<u8>) {
    let table = &alphabet.ascii;
    if s.is_ascii() {
        out.extend(s.iter().map(|&c| table[c as usize]).filter(|weight| *weight != LEFT_OUT));
        return;
    }
    for c in String::from_utf8_lossy(s).chars() {
        if c.is_ascii() {
            out.extend(Some(table[c as usize]).filter(|weight| *weight != LEFT_OUT));
            continue;
        }
        if matches!(c, '\u{300}'..='\u{36f}' | '\u{3099}' | '\u{309a}') {
            continue;
        }
        if !alphabet.simple
            && matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}')
        {
            continue;
        }
        // None of them are beyond the Latin alphabet.
        if c < '\u{180}' && push_own(alphabet, alphabet.own, c, out) {
            continue;
        }
        let parts = |c: char| if alphabet.simple { letter_of(c) } else { parts_of(c) };
        if base_letters(c).is_empty()
            && let Some(parts) = parts(c)
        {
            parts.chars().for_each(|part| push_letter(alphabet, part, out));
        } else {
            push_letter(alphabet, c, out);
        }
    }
}

fn push_letter(alphabet: &Alphabet, c: char, out: &mut Vec<u8>) {
    let table = &alphabet.ascii;
    let mut buffer = [0; 4];
    let base = if c.is_ascii() { &*c.encode_utf8(&mut buffer) } else { base_letters(c) };
    if !base.is_empty() {
        out.extend(base.bytes().map(|b| table[b as usize]));
        return;
    }
    if !alphabet.simple && is_symbol(c) {
        // Behind all of ASCII's symbols, before the digits; no letter begins with the second byte.
        out.extend([table[usize::from(b'$')], 0xfe]);
    }
    for lower in c.to_lowercase() {
        out.extend_from_slice(lower.encode_utf8(&mut buffer).as_bytes());
    }
}

fn is_symbol(c: char) -> bool {
    let symbols = matches!(c, '\u{a1}'..='\u{bf}' | '×' | '÷' | '\u{2010}'..='\u{2bff}' | '\u{3001}'..='\u{303f}'
        | '\u{1f000}'..='\u{1faff}');
    symbols && !c.is_alphanumeric()
}

/// Letters with a mark that are letters of their own.
const WHOLE: &str = "ЙйĿŀآأؤإئ";

/// What a character is made of where neither marks nor forms matter: `が` and `カ` are `か`, `ế` is `e`, `Ａ` is `A`.
fn parts_of(c: char) -> Option<String> {
    if WHOLE.contains(c) || ('가'..='힣').contains(&c) {
        return None;
    }
    let mut parts = String::new();
    decompose_compatible(c, |part| {
        if canonical_combining_class(part) == 0 {
            parts.push(plain_kana(part));
        }
    });
    (!parts.is_empty()).then_some(parts)
}

/// The same for older collations, which only leave out accents, and only those of some alphabets.
fn letter_of(c: char) -> Option<String> {
    let alphabets = ['\u{c0}'..='\u{24f}', '\u{370}'..='\u{52f}', '\u{1e00}'..='\u{1eff}'];
    if WHOLE.contains(c) || !alphabets.iter().any(|letters| letters.contains(&c)) {
        return None;
    }
    let mut letter = None;
    decompose_canonical(c, |part| letter = letter.or(Some(part)));
    letter.map(String::from)
}

/// The large hiragana that a kana is.
fn plain_kana(c: char) -> char {
    let shifted = |by: i32| char::from_u32((c as i32 + by) as u32).unwrap_or(c);
    match c {
        'ァ'..='ヶ' => plain_kana(shifted(-0x60)),
        'ぁ' | 'ぃ' | 'ぅ' | 'ぇ' | 'ぉ' | 'っ' | 'ゃ' | 'ゅ' | 'ょ' | 'ゎ' => shifted(1),
        'ゕ' => 'か',
        'ゖ' => 'け',
        'ς' => 'σ',
        c => c,
    }
}

/// The ASCII letters that an accented Latin letter is equal to when accents do not matter.
fn base_letters(c: char) -> &'static str {
    match c {
        'À'..='Å' | 'à'..='å' | 'Ā'..='ą' => "a",
        'Æ' | 'æ' => "ae",
        'Ç' | 'ç' | 'Ć'..='č' => "c",
        'Ď'..='đ' | 'Ð' | 'ð' => "d",
        'È'..='Ë' | 'è'..='ë' | 'Ē'..='ě' => "e",
        'Ĝ'..='ģ' => "g",
        'Ĥ'..='ħ' => "h",
        'Ì'..='Ï' | 'ì'..='ï' | 'Ĩ'..='ı' => "i",
        'Ĵ' | 'ĵ' => "j",
        'Ķ' | 'ķ' => "k",
        'Ĺ'..='ł' => "l",
        'Ñ' | 'ñ' | 'Ń'..='ň' => "n",
        'Ò'..='Ö' | 'Ø' | 'ò'..='ö' | 'ø' | 'Ō'..='ő' => "o",
        'Œ' | 'œ' => "oe",
        'Ŕ'..='ř' => "r",
        'Ś'..='š' => "s",
        'ß' => "ss",
        'Ţ'..='ŧ' => "t",
        'Ù'..='Ü' | 'ù'..='ü' | 'Ũ'..='ų' => "u",
        'Ŵ' | 'ŵ' => "w",
        'Ý' | 'ý' | 'ÿ' | 'Ŷ'..='Ÿ' => "y",
        'Ź'..='ž' => "z",
        _ => "",
    }
}

/// The default collation of a character set.
pub fn charset_named(name: &str) -> SqlResult<Collation> {
    Collation::of_charset(name).ok_or_else(|| SqlError::new(1115, format!("Unknown character set: '{name}'")))
}

pub fn collation_named(name: &str) -> SqlResult<Collation> {
    Collation::by_name(name).ok_or_else(|| SqlError::new(1273, format!("Unknown collation: '{name}'")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn languages_have_their_own_letters() {
        let order = |collation: &str, words: &[&str]| {
            let collation = Collation::by_name(collation).expect("known");
            assert!(words.is_sorted_by(|a, b| collation.compare(a, b).is_lt()), "{words:?}");
        };
        order("utf8mb4_sv_0900_ai_ci", &["apa", "ost", "zon", "ål", "ärta", "ö"]);
        order("utf8mb4_esperanto_ci", &["cz", "ĉa", "da"]);
        order("utf8mb4_spanish_ci", &["nz", "ñandú", "oz"]);
        order("latin1_swedish_ci", &["Muller", "Müller", "Zz", "Ångström", "Ähre", "Öl", "ß"]);
        order("latin1_general_ci", &["az", "à", "ä", "b"]);
        order("utf8mb4_general_ci", &["ae", "a_", "Bob", "lz", "s", "zz", "æ", "øl", "łódź"]);
        order("utf8mb4_unicode_ci", &["^", "_", "-", "5", "az", "æ", "b", "lodz", "lz", "łódź", "m"]);
        order("utf8mb4_unicode_520_ci", &["^", "_", "ad", "æ", "af"]);
        order("utf8mb4_0900_as_cs", &["a", "A", "á", "b"]);
        order("utf8mb4_sv_0900_as_cs", &["a", "A", "zon", "ål", "Ål", "ö"]);
        for (collation, one, other) in [
            ("utf8mb4_general_ci", "straße", "STRASE"),
            ("utf8mb4_unicode_ci", "straße", "STRASSE"),
            ("utf8mb4_unicode_520_ci", "Łódź", "lodz  "),
            ("latin1_swedish_ci", "Süd", "SYD"),
        ] {
            let collation = Collation::by_name(collation).expect("known");
            assert!(collation.compare(one, other).is_eq(), "{one} {other}");
        }
        let german = Collation::by_name("utf8mb4_de_pb_0900_ai_ci").expect("known");
        assert!(german.compare("Müller", "MUELLER").is_eq());
        assert_eq!(LANGUAGES.len(), LANGUAGE_NAMES.len());
        for collation in COLLATIONS.iter().map(Collation) {
            assert_eq!(comparison_named(collation.sqlite_name()), Some(collation.info().comparison));
        }
    }

    #[test]
    fn case_and_accents_do_not_matter_where_they_should_not() {
        let ci = Collation::default();
        assert_eq!(ci.compare("Résumé", "rESUME"), Ordering::Equal);
        assert_eq!(ci.compare("straße", "STRASSE"), Ordering::Equal);
        assert_eq!(ci.compare("e\u{301}", "e"), Ordering::Equal);
        assert_eq!(ci.compare("a_", "a0"), Ordering::Less);
        for (one, other) in
            [("ёлка", "елка"), ("Tiếng Việt", "tieng viet"), ("カゴ", "かこ"), ("ＡＢ", "ab"), ("άς", "ΑΣ")]
        {
            assert_eq!(ci.compare(one, other), Ordering::Equal, "{one} {other}");
        }
        assert_ne!(ci.compare("й", "и"), Ordering::Equal);
        for (one, other) in [("$", "€5"), ("€5", "0"), ("😀", "a"), ("“a”", "a"), ("、", "あ")] {
            assert_eq!(ci.compare(one, other), Ordering::Less, "{one} {other}");
        }
        assert_eq!(ci.compare("❤\u{fe0f}", "❤"), Ordering::Equal);
        assert_eq!(ci.compare("a", "a "), Ordering::Less);
        assert_eq!(ci.compare("a", "a\0"), Ordering::Equal);
        assert_eq!(ci.compare("a\u{6}b", "ab"), Ordering::Equal);
        assert_eq!(ci.compare("a\tb", "ab"), Ordering::Less);
        let general = Collation::by_name("utf8mb4_general_ci").expect("known");
        assert_eq!(general.compare("A", "a  "), Ordering::Equal);
        let bin = Collation::by_name("utf8mb4_bin").expect("known");
        assert_eq!(bin.compare("A", "a"), Ordering::Less);
    }

    #[test]
    fn weights_compare_as_the_strings_do() {
        let words = ["", "a", "A", "ab", "a b", "é", "Zoë", "zoe", "zzz", "日本", "0", "~", "a\u{301}b"];
        for comparison in
            [Comparison::Insensitive, Comparison::InsensitivePad, Comparison::Binary, Comparison::BinaryPad]
        {
            for a in words {
                for b in words {
                    let (mut x, mut y) = (Vec::new(), Vec::new());
                    push_weights(comparison, a.as_bytes(), &mut x);
                    push_weights(comparison, b.as_bytes(), &mut y);
                    assert_eq!(x.cmp(&y), compare(comparison, a.as_bytes(), b.as_bytes()), "{a} {b}");
                }
            }
        }
    }
}
