//! Collations: string comparison, and sort keys (weights) that compare bytewise.
//!
//! Each rule is also a SQLite collation, which a connection registers on first use.

mod approximate;
mod exact;
mod tailoring;
mod weight_table;
mod word_order;

use std::cmp::Ordering;
use std::sync::LazyLock;

use node_error_codes::{ER_UNKNOWN_CHARACTER_SET, ER_UNKNOWN_COLLATION};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use self::approximate::{
    GENERAL, UCA_900, UNICODE, compare_weights, push_accent_and_case_weights, push_primary_weights,
    push_tailored_weight, unicode_table,
};
pub use self::exact::ExactCollation;
use self::tailoring::{FIRST_LATIN1_LANGUAGE, LANGUAGES, SQLITE_COLLATION_NAMES};
use crate::charset::describe_charset;
use crate::error::{SqlError, SqlResult};
use crate::json::normalize_numbers;

/// The version of the weights that makes the Unicode collations exact.
pub const UNICODE_VERSION: u8 = 4;
/// The version that makes those of the other character sets, Japanese and Chinese exact.
pub const CHARSET_VERSION: u8 = 5;
/// The versions in which some collations have got other weights, oldest first.
pub const WEIGHT_VERSIONS: [u8; 2] = [UNICODE_VERSION, CHARSET_VERSION];

/// The rule by which a collation compares strings. Only `Exact` and the binary rules have MySQL's exact weights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollationRule {
    Exact(&'static ExactCollation),
    /// Ignores accents and case, but not trailing spaces (`utf8mb4_0900_ai_ci`).
    Insensitive,
    /// Ignores accents, case and trailing spaces (`*_general_ci`).
    InsensitivePad,
    /// Like `InsensitivePad`, in the Unicode order of `*_unicode_ci` or, with `uca_520`, of
    /// `*_unicode_520_ci`.
    UnicodePad {
        uca_520: bool,
    },
    /// Compares code points (`utf8mb4_0900_bin`, `binary`).
    Binary,
    /// Compares code points, ignoring trailing spaces (`utf8mb4_bin`).
    BinaryPad,
    /// Like `Insensitive` or, with `pad`, `InsensitivePad`, tailored for a language. `language` is an index
    /// into [`LANGUAGES`].
    Language {
        language: u8,
        pad: bool,
    },
    /// Accent-sensitive and optionally case-sensitive (`utf8mb4_0900_as_cs`).
    Accents {
        case: bool,
    },
    /// Accent- and case-sensitive, ignoring trailing spaces (`cp1251_general_cs`).
    AccentsPad,
    /// Accent- and case-sensitive, tailored for a language.
    LanguageAccents(u8),
    /// Tells whether the texts of two JSON documents are equal values. Its order has no meaning.
    Json,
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
                | Self::Exact(ExactCollation { pads: true, .. })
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
    pub charset_description: &'static str,
    pub max_char_bytes: u8,
    /// Whether this is its character set's default collation.
    pub default: bool,
    /// The rule that applies if the collation has no exact weights. See [`Collation::rule`].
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
    let charset = name.split('_').next()?;
    let (charset_description, max_char_bytes) = describe_charset(charset)?;
    Some(CollationInfo {
        id,
        name,
        charset,
        charset_description,
        max_char_bytes,
        default: rest.contains(&"default"),
        comparison,
        sort_length,
        needs_extended_format: rest.contains(&"new"),
    })
}

/// A handle to one of the supported collations.
#[derive(Clone, Copy, Eq)]
pub struct Collation {
    info: &'static CollationInfo,
    /// The newest version of the weights that applies. The columns of an earlier release's table compare as its
    /// indexes are sorted. It is neither stored nor part of the collation's identity.
    weights_version: u8,
}

impl PartialEq for Collation {
    fn eq(&self, other: &Self) -> bool {
        self.info.id == other.info.id
    }
}

impl std::fmt::Debug for Collation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.info.name)
    }
}

impl Default for Collation {
    fn default() -> Self {
        Self::new(&COLLATIONS[0])
    }
}

impl Serialize for Collation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.info.name)
    }
}

impl<'de> Deserialize<'de> for Collation {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        Self::by_name(&name).ok_or_else(|| serde::de::Error::custom(format!("unknown collation {name}")))
    }
}

impl Collation {
    fn new(info: &'static CollationInfo) -> Self {
        Self { info, weights_version: u8::MAX }
    }
    pub fn weights_version(self) -> u8 {
        self.weights_version
    }
    pub fn set_weights_version(&mut self, version: u8) {
        self.weights_version = version;
    }
    pub fn has_legacy_weights(self) -> bool {
        WEIGHT_VERSIONS.into_iter().any(|version| version > self.weights_version && self.changes_in(version))
    }
    /// Returns whether one of the [`WEIGHT_VERSIONS`] has given the collation other weights.
    pub fn changes_in(self, version: u8) -> bool {
        ExactCollation::find(self.info.id, version).is_some()
    }
    pub fn has_unicode_weights(self) -> bool {
        self.changes_in(UNICODE_VERSION)
    }
    pub fn rule(self) -> CollationRule {
        let mut versions = WEIGHT_VERSIONS.into_iter().rev().filter(|it| *it <= self.weights_version);
        let exact = versions.find_map(|version| ExactCollation::find(self.info.id, version));
        exact.map_or(self.info.comparison, CollationRule::Exact)
    }
    /// Returns the start of a LIKE pattern by which all matching strings sort next to each other.
    pub fn like_prefix<'p>(self, pattern: &'p str, escape: &str) -> &'p str {
        let ends_prefix = |c| {
            !is_like_prefix_char(c)
                || escape.contains(c)
                || matches!(self.rule(), CollationRule::Exact(exact) if exact.may_start_contraction(c))
        };
        pattern.split_once(ends_prefix).map_or(pattern, |(prefix, _)| prefix)
    }
    /// Looks up a collation by name. `utf8_...` is accepted as MySQL's old spelling of `utf8mb3_...`.
    pub fn by_name(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        let name = match name.strip_prefix("utf8_") {
            Some(rest) => format!("utf8mb3_{rest}"),
            None => name,
        };
        COLLATIONS.iter().find(|c| c.name == name).map(Self::new)
    }
    /// Returns the default collation of a character set.
    pub fn default_for_charset(charset: &str) -> Option<Self> {
        let charset = charset.to_ascii_lowercase();
        let charset = if charset == "utf8" { "utf8mb3" } else { &charset };
        COLLATIONS.iter().find(|c| c.charset == charset && c.default).map(Self::new)
    }
    /// Looks up a collation by its protocol ID.
    pub fn by_id(id: u16) -> Option<Self> {
        COLLATIONS.iter().find(|c| c.id == id).map(Self::new)
    }
    pub fn binary() -> Self {
        Self::new(&COLLATIONS[COLLATIONS.len() - 1])
    }
    /// Returns the collation of server metadata, such as database names, user names and variables.
    pub fn system() -> Self {
        Self::by_id(33).unwrap_or_default()
    }
    /// Returns the `_bin` collation of the same character set.
    pub fn binary_variant(self) -> Self {
        Self::by_name(&format!("{}_bin", self.info.charset)).unwrap_or(self)
    }
    pub fn info(self) -> &'static CollationInfo {
        self.info
    }
    pub fn name(self) -> &'static str {
        self.info.name
    }
    /// Returns the name to use in a SQLite `COLLATE` clause.
    pub fn sqlite_name(self) -> &'static str {
        match self.rule() {
            CollationRule::Exact(exact) => &exact.sqlite_name,
            CollationRule::Insensitive => "ci",
            CollationRule::InsensitivePad => "ci_pad",
            CollationRule::UnicodePad { uca_520: false } => "ci_unicode",
            CollationRule::UnicodePad { uca_520: true } => "ci_unicode_520",
            CollationRule::Binary => "BINARY",
            CollationRule::BinaryPad => "bin_pad",
            CollationRule::Json => "json",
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
        self.info.max_char_bytes.into()
    }
    pub fn compare(self, a: &str, b: &str) -> Ordering {
        compare(self.rule(), a.as_bytes(), b.as_bytes())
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
        "json" => return Some(CollationRule::Json),
        "BINARY" => return Some(CollationRule::Binary),
        "bin_accents" => return Some(CollationRule::Accents { case: true }),
        "bin_pad_accents" => return Some(CollationRule::AccentsPad),
        "ci_accents" => return Some(CollationRule::Accents { case: false }),
        _ => {}
    }
    if let Some((id, version)) = name.rsplit('_').next()?.split_once('v')
        && let (Ok(id), Ok(version)) = (id.parse(), version.parse())
    {
        return ExactCollation::find(id, version).map(CollationRule::Exact);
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
        CollationRule::Exact(exact) => exact.compare(a, b),
        CollationRule::Binary => a.cmp(b),
        CollationRule::Json => normalize_numbers(a).cmp(&normalize_numbers(b)),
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
        CollationRule::Exact(exact) => exact.push_key(s, out),
        CollationRule::Binary => out.extend_from_slice(s),
        CollationRule::Json => out.extend_from_slice(&normalize_numbers(s)),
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

fn trim_spaces(mut s: &[u8]) -> &[u8] {
    while let [rest @ .., b' '] = s {
        s = rest;
    }
    s
}

/// Returns the default collation of a character set, or error 1115 if it is unknown.
pub fn charset_default_collation(name: &str) -> SqlResult<Collation> {
    Collation::default_for_charset(name)
        .ok_or_else(|| SqlError::new(ER_UNKNOWN_CHARACTER_SET, format!("Unknown character set: '{name}'")))
}

pub fn collation_by_name(name: &str) -> SqlResult<Collation> {
    Collation::by_name(name)
        .ok_or_else(|| SqlError::new(ER_UNKNOWN_COLLATION, format!("Unknown collation: '{name}'")))
}

/// Returns whether a character of a LIKE pattern can narrow the range of an index.
pub fn is_like_prefix_char(c: char) -> bool {
    c.is_alphanumeric() || c.is_ascii_punctuation() && !matches!(c, '%' | '_' | '\\')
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
        for collation in COLLATIONS.iter().map(Collation::new) {
            assert_eq!(comparison_by_sqlite_name(collation.sqlite_name()), Some(collation.rule()));
        }
    }

    /// Some weights are the bytes of a library's encoder, so an update of it could change them.
    #[test]
    fn weights_of_stored_keys_do_not_change() {
        let text: String = ('\0'..'\u{500}').chain(('\u{500}'..'\u{ffff}').step_by(61)).collect();
        let mut weights = Vec::new();
        for collation in COLLATIONS.iter().map(Collation::new).filter(|it| it.changes_in(CHARSET_VERSION)) {
            push_weights(collation.rule(), text.as_bytes(), &mut weights);
        }
        let checksum =
            weights.iter().fold(0_u64, |sum, byte| sum.wrapping_mul(257).wrapping_add((*byte).into()));
        assert_eq!(checksum, 13_801_400_785_628_267_924);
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
        let words = [
            "",
            "a",
            "A",
            "ab",
            "a b",
            "é",
            "Zoë",
            "zoe",
            "zzz",
            "日本",
            "0",
            "~",
            "a\u{301}b",
            "a ",
            "a\t",
            "a \u{a0}",
            "\0",
            "ch",
            "cz",
            "😀",
        ];
        for comparison in COLLATIONS.iter().flat_map(|info| [info.comparison, Collation::new(info).rule()]) {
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
