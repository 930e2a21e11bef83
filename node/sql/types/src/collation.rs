//! Collations: string comparison, and sort keys (weights) that compare bytewise.
//!
//! The SQLite collations `ci`, `ci_pad`, `bin_pad`, `dec` and `time` are registered on every connection;
//! `BINARY` is built into SQLite.

use std::cmp::Ordering;
use std::sync::LazyLock;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use unicode_normalization::char::{canonical_combining_class, decompose_canonical, decompose_compatible};

use crate::error::{SqlError, SqlResult};
use crate::tailoring::{
    FIRST_LATIN1_LANGUAGE, GENERAL_CI_TAILORING, LANGUAGES, SQLITE_COLLATION_NAMES, Tailoring,
    UCA_400_TAILORING, UCA_520_TAILORING,
};

/// The rule by which a collation compares strings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollationRule {
    /// Ignores accents and case, but not trailing spaces (`utf8mb4_0900_ai_ci`).
    Insensitive,
    /// Ignores accents, case and trailing spaces (`*_general_ci`).
    InsensitivePad,
    /// Like `InsensitivePad`, in the Unicode order of `*_unicode_ci` or, with `uca_520`, of
    /// `*_unicode_520_ci`.
    UnicodePad { uca_520: bool },
    /// Compares code points (`utf8mb4_0900_bin`, `binary`).
    Binary,
    /// Compares code points, ignoring trailing spaces (`utf8mb4_bin`).
    BinaryPad,
    /// Like `Insensitive` or, with `pad`, `InsensitivePad`, tailored for a language. `language` is an index
    /// into [`LANGUAGES`].
    Language { language: u8, pad: bool },
    /// Accent-sensitive and optionally case-sensitive (`utf8mb4_0900_as_cs`).
    Accents { case: bool },
    /// Accent- and case-sensitive, ignoring trailing spaces (`cp1251_general_cs`).
    AccentsPad,
    /// Accent- and case-sensitive, tailored for a language.
    LanguageAccents(u8),
}

impl CollationRule {
    /// Returns whether the collation is PAD SPACE.
    pub fn ignores_trailing_spaces(self) -> bool {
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

/// The properties of a collation.
#[derive(Debug, PartialEq, Eq)]
pub struct CollationInfo {
    /// The collation ID in the MySQL protocol.
    pub id: u16,
    pub name: &'static str,
    pub charset: &'static str,
    /// Whether this is its character set's default collation.
    pub default: bool,
    pub comparison: CollationRule,
    /// The maximum weight length per character that MySQL reports (SORTLEN).
    pub sort_length: u8,
    /// Whether earlier Borealis releases lack this collation or compare strings differently with it, so that
    /// its use requires a newer storage format.
    pub needs_extended_format: bool,
}

/// All supported collations. Strings in every character set except `binary` are stored and compared as UTF-8.
pub static COLLATIONS: LazyLock<Vec<CollationInfo>> = LazyLock::new(|| {
    let lines = include_str!("collations.txt").lines().filter(|line| !line.starts_with('#'));
    lines
        .map(|line| parse_collation_line(line).expect("every line of collations.txt is well-formed"))
        .collect()
});

/// Parses a line of `collations.txt`.
fn parse_collation_line(line: &'static str) -> Option<CollationInfo> {
    let mut words = line.split(' ');
    let (id, name) = (words.next()?.parse().ok()?, words.next()?);
    let comparison = comparison_by_sqlite_name(words.next()?)?;
    let sort_length = words.next()?.parse().ok()?;
    let rest: Vec<&str> = words.collect();
    Some(CollationInfo {
        id,
        name,
        charset: name.split('_').next()?,
        default: rest.contains(&"default"),
        comparison,
        sort_length,
        needs_extended_format: rest.contains(&"new"),
    })
}

/// A handle to one of the supported collations.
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
    /// Looks up a collation by name. `utf8_...` is accepted as MySQL's old spelling of `utf8mb3_...`.
    pub fn by_name(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        let name = match name.strip_prefix("utf8_") {
            Some(rest) => format!("utf8mb3_{rest}"),
            None => name,
        };
        COLLATIONS.iter().find(|c| c.name == name).map(Self)
    }
    /// Returns the default collation of a character set.
    pub fn default_for_charset(charset: &str) -> Option<Self> {
        let charset = charset.to_ascii_lowercase();
        let charset = if charset == "utf8" { "utf8mb3" } else { &charset };
        COLLATIONS.iter().find(|c| c.charset == charset && c.default).map(Self)
    }
    /// Looks up a collation by its protocol ID.
    pub fn by_id(id: u16) -> Option<Self> {
        COLLATIONS.iter().find(|c| c.id == id).map(Self)
    }
    pub fn binary() -> Self {
        Self(&COLLATIONS[COLLATIONS.len() - 1])
    }
    /// Returns the collation of server metadata, such as database names, user names and variables.
    pub fn system() -> Self {
        Self::by_id(33).unwrap_or_default()
    }
    /// Returns the `_bin` collation of the same character set.
    pub fn binary_variant(self) -> Self {
        Self::by_name(&format!("{}_bin", self.0.charset)).unwrap_or(self)
    }
    pub fn info(self) -> &'static CollationInfo {
        self.0
    }
    pub fn name(self) -> &'static str {
        self.0.name
    }
    /// Returns the name to use in a SQLite `COLLATE` clause.
    pub fn sqlite_name(self) -> &'static str {
        match self.0.comparison {
            CollationRule::Insensitive => "ci",
            CollationRule::InsensitivePad => "ci_pad",
            CollationRule::UnicodePad { uca_520: false } => "ci_unicode",
            CollationRule::UnicodePad { uca_520: true } => "ci_unicode_520",
            CollationRule::Binary => "BINARY",
            CollationRule::BinaryPad => "bin_pad",
            // The `bin` prefix of a SQLite collation name marks the collation as case-sensitive.
            CollationRule::Accents { case: true } => "bin_accents",
            CollationRule::Accents { case: false } => "ci_accents",
            CollationRule::AccentsPad => "bin_pad_accents",
            CollationRule::Language { language, pad } => {
                SQLITE_COLLATION_NAMES[usize::from(language)][usize::from(pad)]
            }
            CollationRule::LanguageAccents(language) => SQLITE_COLLATION_NAMES[usize::from(language)][2],
        }
    }
    pub fn max_char_bytes(self) -> u32 {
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

/// Returns the comparison rule of a SQLite collation, or `None` if it is not a string collation.
pub fn comparison_by_sqlite_name(name: &str) -> Option<CollationRule> {
    match name {
        "ci" => return Some(CollationRule::Insensitive),
        "ci_pad" => return Some(CollationRule::InsensitivePad),
        "ci_unicode" => return Some(CollationRule::UnicodePad { uca_520: false }),
        "ci_unicode_520" => return Some(CollationRule::UnicodePad { uca_520: true }),
        "bin_pad" => return Some(CollationRule::BinaryPad),
        "BINARY" => return Some(CollationRule::Binary),
        "bin_accents" => return Some(CollationRule::Accents { case: true }),
        "bin_pad_accents" => return Some(CollationRule::AccentsPad),
        "ci_accents" => return Some(CollationRule::Accents { case: false }),
        _ => {}
    }
    let position = |names: &[&str; 3]| names.iter().position(|known| *known == name);
    let (language, kind) =
        SQLITE_COLLATION_NAMES.iter().zip(0..).find_map(|(names, n)| Some((n, position(names)?)))?;
    Some(match kind {
        2 => CollationRule::LanguageAccents(language),
        kind => CollationRule::Language { language, pad: kind == 1 },
    })
}

/// Compares two UTF-8 strings under a collation rule. Invalid UTF-8 is tolerated.
pub fn compare(comparison: CollationRule, a: &[u8], b: &[u8]) -> Ordering {
    match comparison {
        CollationRule::Binary => a.cmp(b),
        CollationRule::BinaryPad => trim_spaces(a).cmp(trim_spaces(b)),
        CollationRule::Insensitive => compare_weights(&UCA_900, a, b),
        CollationRule::InsensitivePad => compare_weights(&GENERAL, trim_spaces(a), trim_spaces(b)),
        CollationRule::UnicodePad { uca_520 } => {
            compare_weights(unicode_table(uca_520), trim_spaces(a), trim_spaces(b))
        }
        CollationRule::Language { .. }
        | CollationRule::Accents { .. }
        | CollationRule::AccentsPad
        | CollationRule::LanguageAccents(_) => {
            let (mut x, mut y) = (Vec::with_capacity(a.len()), Vec::with_capacity(b.len()));
            push_weights(comparison, a, &mut x);
            push_weights(comparison, b, &mut y);
            x.cmp(&y)
        }
    }
}

/// Appends a string's weights, which sort bytewise in the order of [`compare`].
pub fn push_weights(comparison: CollationRule, s: &[u8], out: &mut Vec<u8>) {
    match comparison {
        CollationRule::Binary => out.extend_from_slice(s),
        CollationRule::BinaryPad => out.extend_from_slice(trim_spaces(s)),
        CollationRule::Insensitive => push_primary_weights(&UCA_900, s, out),
        CollationRule::InsensitivePad => push_primary_weights(&GENERAL, trim_spaces(s), out),
        CollationRule::UnicodePad { uca_520 } => {
            push_primary_weights(unicode_table(uca_520), trim_spaces(s), out)
        }
        CollationRule::Language { language, pad } => {
            let (weight_table, s) = match pad {
                false => (&UCA_900, s),
                true if language < FIRST_LATIN1_LANGUAGE => (&UNICODE, trim_spaces(s)),
                true => (&GENERAL, trim_spaces(s)),
            };
            let letters = LANGUAGES[usize::from(language)].1;
            for c in String::from_utf8_lossy(s).chars() {
                if !push_tailored_weight(weight_table, letters, c, out) {
                    push_primary_weights(weight_table, c.encode_utf8(&mut [0; 4]).as_bytes(), out);
                }
            }
        }
        CollationRule::Accents { case } => {
            push_primary_weights(&UCA_900, s, out);
            push_accent_and_case_weights(s, case, out);
        }
        CollationRule::AccentsPad => push_weights(CollationRule::Accents { case: true }, trim_spaces(s), out),
        CollationRule::LanguageAccents(language) => {
            push_weights(CollationRule::Language { language, pad: false }, s, out);
            push_accent_and_case_weights(s, true, out);
        }
    }
}

/// Appends the accent and optional case weights that break ties between strings with the same base letters.
fn push_accent_and_case_weights(s: &[u8], case: bool, out: &mut Vec<u8>) {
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

/// The weight of characters that comparison ignores.
const IGNORABLE_WEIGHT: u8 = 0;

/// The primary character weights of a family of collations.
struct WeightTable {
    /// Weights of the ASCII characters.
    ascii: [u8; 128],
    /// Letters that sort separately rather than as an accented base letter.
    tailoring: Tailoring,
    /// Whether this is a legacy collation family, which ignores accents only in some writing systems.
    legacy: bool,
}

/// Weights for the `*_0900_*` collations.
static UCA_900: WeightTable =
    WeightTable { ascii: uca_weights(false), tailoring: UCA_520_TAILORING, legacy: false };
/// Weights for `*_unicode_520_ci`.
static UNICODE_520: WeightTable =
    WeightTable { ascii: uca_weights(true), tailoring: UCA_520_TAILORING, legacy: false };
/// Weights for `*_unicode_ci` and the older language collations.
static UNICODE: WeightTable =
    WeightTable { ascii: uca_weights(true), tailoring: UCA_400_TAILORING, legacy: false };
/// Weights for `*_general_ci`, which sorts ASCII by uppercase code.
static GENERAL: WeightTable =
    WeightTable { ascii: general_ci_weights(), tailoring: GENERAL_CI_TAILORING, legacy: true };

fn unicode_table(uca_520: bool) -> &'static WeightTable {
    if uca_520 { &UNICODE_520 } else { &UNICODE }
}

/// If `c` is one of the language-specific `letters`, appends its sort weight and returns true.
fn push_tailored_weight(weight_table: &WeightTable, letters: Tailoring, c: char, out: &mut Vec<u8>) -> bool {
    let Some((_, base, after)) = letters.iter().find(|(those, ..)| those.contains(c)) else { return false };
    out.extend(base.bytes().map(|b| weight_table.ascii[usize::from(b)]));
    if *after > 0 {
        // 0xFF is above every weight and never starts a character's weight, so the letter sorts after all
        // strings that start with its base letter.
        out.extend([u8::MAX, *after]);
    }
    true
}

/// Returns ASCII weights in Unicode Collation Algorithm order: whitespace, punctuation, symbols, digits,
/// letters. Earlier UCA versions sort the grave and circumflex accents first. Control characters are ignored.
const fn uca_weights(accents_first: bool) -> [u8; 128] {
    // Uppercase and lowercase letters have the same weight.
    let order = b"\t\n\x0b\x0c\r \0\0_-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$0123456789abcdefghijklmnopqrstuvwxyz";
    let mut table = [IGNORABLE_WEIGHT; 128];
    let mut position = 0;
    while position < order.len() {
        let c = order[position];
        position += 1;
        table[c as usize] = position as u8;
        table[c.to_ascii_uppercase() as usize] = position as u8;
    }
    table[0] = IGNORABLE_WEIGHT;
    if accents_first {
        table[b'`' as usize] = table[b' ' as usize] + 1;
        table[b'^' as usize] = table[b' ' as usize] + 2;
    }
    table
}

const fn general_ci_weights() -> [u8; 128] {
    let mut table = [0_u8; 128];
    let mut c = 0;
    while c < 128 {
        table[c] = (c as u8).to_ascii_uppercase() + 1;
        c += 1;
    }
    table
}

fn compare_weights(weight_table: &WeightTable, a: &[u8], b: &[u8]) -> Ordering {
    let table = &weight_table.ascii;
    let equal = |(x, y): &(&u8, &u8)| {
        x.is_ascii() && y.is_ascii() && table[usize::from(**x)] == table[usize::from(**y)]
    };
    let same = a.iter().zip(b).take_while(equal).count();
    // The common prefix is ASCII, so this is a character boundary.
    let (a, b) = (&a[same..], &b[same..]);
    let weight = |c: &u8| if c.is_ascii() { table[usize::from(*c)] } else { IGNORABLE_WEIGHT };
    match (a.first().map(weight), b.first().map(weight)) {
        (Some(x @ 1..), Some(y @ 1..)) => x.cmp(&y),
        (Some(1..) | None, None) | (None, Some(1..)) => a.len().cmp(&b.len()),
        // The rest of the longer string may consist of ignorable characters (combining accents), so comparing
        // lengths is not enough.
        _ => {
            let (mut wa, mut wb) = (Vec::with_capacity(a.len()), Vec::with_capacity(b.len()));
            push_primary_weights(weight_table, a, &mut wa);
            push_primary_weights(weight_table, b, &mut wb);
            wa.cmp(&wb)
        }
    }
}

fn push_primary_weights(weight_table: &WeightTable, s: &[u8], out: &mut Vec<u8>) {
    let table = &weight_table.ascii;
    if s.is_ascii() {
        out.extend(s.iter().map(|&c| table[c as usize]).filter(|weight| *weight != IGNORABLE_WEIGHT));
        return;
    }
    for c in String::from_utf8_lossy(s).chars() {
        if c.is_ascii() {
            out.extend(Some(table[c as usize]).filter(|weight| *weight != IGNORABLE_WEIGHT));
            continue;
        }
        if matches!(c, '\u{300}'..='\u{36f}' | '\u{3099}' | '\u{309a}') {
            continue;
        }
        if !weight_table.legacy
            && matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}')
        {
            continue;
        }
        // Only Latin letters have language-specific sort rules.
        if c < '\u{180}' && push_tailored_weight(weight_table, weight_table.tailoring, c, out) {
            continue;
        }
        let parts = |c: char| if weight_table.legacy { strip_accent(c) } else { decompose_without_marks(c) };
        if base_letters(c).is_empty()
            && let Some(parts) = parts(c)
        {
            parts.chars().for_each(|part| push_char_weight(weight_table, part, out));
        } else {
            push_char_weight(weight_table, c, out);
        }
    }
}

fn push_char_weight(weight_table: &WeightTable, c: char, out: &mut Vec<u8>) {
    let table = &weight_table.ascii;
    let mut buffer = [0; 4];
    let base = if c.is_ascii() { &*c.encode_utf8(&mut buffer) } else { base_letters(c) };
    if !base.is_empty() {
        out.extend(base.bytes().map(|b| table[b as usize]));
        return;
    }
    if !weight_table.legacy && is_symbol(c) {
        // Non-ASCII symbols sort after all ASCII symbols and before the digits. No character's weight starts
        // with 0xFE.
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

/// Letters with a diacritic that sort as distinct letters.
const NON_DECOMPOSING_LETTERS: &str = "ЙйĿŀآأؤإئ";

/// Decomposes a character, ignoring marks and presentation forms: `が` and `カ` become `か`, `ế` becomes `e`,
/// and `Ａ` becomes `A`.
fn decompose_without_marks(c: char) -> Option<String> {
    if NON_DECOMPOSING_LETTERS.contains(c) || ('가'..='힣').contains(&c) {
        return None;
    }
    let mut parts = String::new();
    decompose_compatible(c, |part| {
        if canonical_combining_class(part) == 0 {
            parts.push(normalize_kana(part));
        }
    });
    (!parts.is_empty()).then_some(parts)
}

/// Returns a character's base letter for the legacy collations, which ignore accents only in some scripts.
fn strip_accent(c: char) -> Option<String> {
    let alphabets = ['\u{c0}'..='\u{24f}', '\u{370}'..='\u{52f}', '\u{1e00}'..='\u{1eff}'];
    if NON_DECOMPOSING_LETTERS.contains(c) || !alphabets.iter().any(|letters| letters.contains(&c)) {
        return None;
    }
    let mut letter = None;
    decompose_canonical(c, |part| letter = letter.or(Some(part)));
    letter.map(String::from)
}

/// Maps a kana to its full-size hiragana, and final sigma to sigma.
fn normalize_kana(c: char) -> char {
    let shifted = |by: i32| char::from_u32((c as i32 + by) as u32).unwrap_or(c);
    match c {
        'ァ'..='ヶ' => normalize_kana(shifted(-0x60)),
        'ぁ' | 'ぃ' | 'ぅ' | 'ぇ' | 'ぉ' | 'っ' | 'ゃ' | 'ゅ' | 'ょ' | 'ゎ' => shifted(1),
        'ゕ' => 'か',
        'ゖ' => 'け',
        'ς' => 'σ',
        c => c,
    }
}

/// Returns the ASCII letters that an accented Latin letter equals in an accent-insensitive comparison.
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

/// Returns the default collation of a character set, or error 1115 if it is unknown.
pub fn charset_default_collation(name: &str) -> SqlResult<Collation> {
    Collation::default_for_charset(name)
        .ok_or_else(|| SqlError::new(1115, format!("Unknown character set: '{name}'")))
}

pub fn collation_by_name(name: &str) -> SqlResult<Collation> {
    Collation::by_name(name).ok_or_else(|| SqlError::new(1273, format!("Unknown collation: '{name}'")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn language_collations_apply_tailoring() {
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
        assert_eq!(LANGUAGES.len(), SQLITE_COLLATION_NAMES.len());
        for collation in COLLATIONS.iter().map(Collation) {
            assert_eq!(comparison_by_sqlite_name(collation.sqlite_name()), Some(collation.info().comparison));
        }
    }

    #[test]
    fn insensitive_collations_ignore_case_and_accents() {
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
    fn weights_sort_like_the_strings() {
        let words = ["", "a", "A", "ab", "a b", "é", "Zoë", "zoe", "zzz", "日本", "0", "~", "a\u{301}b"];
        for comparison in [
            CollationRule::Insensitive,
            CollationRule::InsensitivePad,
            CollationRule::Binary,
            CollationRule::BinaryPad,
        ] {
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
