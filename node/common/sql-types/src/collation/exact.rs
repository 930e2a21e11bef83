//! The collations that have MySQL's weights: those of the Unicode Collation Algorithm (UCA), or bytes in the other
//! character sets.

use std::cmp::Ordering;
use std::sync::OnceLock;

use unicode_normalization::char::is_combining_mark;

use super::weight_table::{Levels, WeightTable};
use super::word_order::{THAI_LEADING_VOWELS, czech_weights, thai_weights};
use super::{CHARSET_VERSION, COLLATIONS, CollationInfo, UNICODE_VERSION, WEIGHT_VERSIONS, trim_spaces};
use crate::charset::Charset;

static UCA_900: WeightTable = WeightTable::new(include_str!("../../weights/0900_as_cs.txt"));
static UCA_520: WeightTable = WeightTable::new(include_str!("../../weights/unicode_520_ci.txt"));
static UCA_400: WeightTable = WeightTable::new(include_str!("../../weights/unicode_ci.txt"));
static GENERAL: WeightTable = WeightTable::new(include_str!("../../weights/general_ci.txt"));
static LOWER_CASE: WeightTable = WeightTable::new(include_str!("../../weights/tolower_ci.txt"));
/// Sections that start with the names of their collations in brackets.
const TAILORINGS: &str = include_str!("../../weights/tailorings.txt");
/// Sections with the characters whose weights are not their encoded bytes.
const CHARSETS: &str = include_str!("../../weights/charsets.txt");
const JAPANESE: &str = include_str!("../../weights/ja_0900_as_cs_ks.txt");
const CHINESE: &str = include_str!("../../weights/zh_0900_as_cs.txt");

type LoadedCollation = OnceLock<Option<&'static ExactCollation>>;
/// The collations that have been used, by version and ID.
static LOADED: [[LoadedCollation; 512]; WEIGHT_VERSIONS.len()] =
    [const { [const { OnceLock::new() }; 512] }; WEIGHT_VERSIONS.len()];

/// The weights of the characters that a collation does not tailor.
#[derive(Clone, Copy)]
enum RootWeights {
    Table(&'static WeightTable),
    /// Each byte of a character's encoding is a weight.
    Encoding(Charset),
}

impl RootWeights {
    fn push(self, c: char, level: usize, out: &mut Vec<u16>) {
        match self {
            Self::Table(table) => _ = table.push(c, level, out),
            Self::Encoding(_) if level > 0 => {}
            Self::Encoding(charset) => match &*charset.encode(c.encode_utf8(&mut [0; 4])) {
                // A character that the set lacks equals no other.
                b"?" if c != '?' => out.extend([0x100 + (c as u32 >> 16) as u16, c as u16]),
                bytes => out.extend(bytes.iter().copied().map(u16::from)),
            },
        }
    }
}

/// How the weights of a string's characters form its key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyLayout {
    /// One level after the other.
    Levels,
    Czech,
    Thai,
}

/// A collation's weights. The Unicode character sets share those of `utf8mb4`.
pub struct ExactCollation {
    pub(super) sqlite_name: String,
    levels: usize,
    layout: KeyLayout,
    pub(super) pads: bool,
    root: RootWeights,
    tailoring: WeightTable,
    /// Sorted by their text.
    contractions: Vec<(String, Levels)>,
    /// The primary weights of ASCII, sorted. Each takes one byte in a key.
    ascii_weights: Vec<u16>,
    /// For each byte of UTF-8, the byte that stands for it in a key, or 0 if it needs the tables.
    key_bytes: [u8; 256],
}

impl PartialEq for ExactCollation {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for ExactCollation {}

impl std::fmt::Debug for ExactCollation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.sqlite_name)
    }
}

impl ExactCollation {
    /// Returns the weights that a collation has got in one of the [`WEIGHT_VERSIONS`], if any.
    pub(super) fn find(id: u16, version: u8) -> Option<&'static Self> {
        let loaded = &LOADED[WEIGHT_VERSIONS.iter().position(|known| *known == version)?];
        *loaded.get(usize::from(id))?.get_or_init(|| {
            let info = COLLATIONS.iter().find(|info| info.id == id)?;
            let (charset, name) = info.name.split_once('_')?;
            let shared = || {
                let shared = COLLATIONS.iter().find(|info| info.name.strip_prefix("utf8mb4_") == Some(name));
                Self::find(shared?.id, UNICODE_VERSION)
            };
            let is_unicode = charset.starts_with("utf") || charset == "ucs2";
            let (root, tailoring) = match (version, name) {
                (_, "bin" | "0900_bin") if is_unicode => return None,
                (UNICODE_VERSION, _) if charset == "utf8mb4" => {
                    let tailoring = find_section(TAILORINGS, &name.replace("_ai_ci", "_as_cs"));
                    (RootWeights::Table(root_table(name)), tailoring.unwrap_or_default())
                }
                (UNICODE_VERSION, _) if is_unicode => return shared(),
                (CHARSET_VERSION, "tolower_ci") => (RootWeights::Table(&LOWER_CASE), ""),
                (CHARSET_VERSION, "unicode_520_ci") if !is_unicode => return shared(),
                (CHARSET_VERSION, "ja_0900_as_cs" | "ja_0900_as_cs_ks") => {
                    (RootWeights::Table(&UCA_900), JAPANESE)
                }
                (CHARSET_VERSION, "zh_0900_as_cs") => (RootWeights::Table(&UCA_900), CHINESE),
                // This collation tells ß from s.
                (CHARSET_VERSION, "general_mysql500_ci") => (RootWeights::Table(&GENERAL), "DF DF"),
                (CHARSET_VERSION, _) if !is_unicode => {
                    let tailoring = if matches!(name, "bin" | "thai_ci") {
                        ""
                    } else {
                        find_section(CHARSETS, info.name)?
                    };
                    (RootWeights::Encoding(Charset::by_name(charset)?), tailoring)
                }
                _ => return None,
            };
            Some(Box::leak(Box::new(Self::load(info, version, root, WeightTable::new(tailoring)))))
        })
    }

    fn load(info: &CollationInfo, version: u8, root: RootWeights, tailoring: WeightTable) -> Self {
        let name = info.name;
        let levels =
            ["_as_", "_as_cs", "_ks", "czech_cs"].iter().filter(|part| name.contains(**part)).count();
        let mut collation = Self {
            sqlite_name: format!(
                "{}_{}v{version}",
                if name.ends_with("_ci") { "ci" } else { "bin" },
                info.id
            ),
            levels: 1 + levels,
            layout: match name {
                "latin2_czech_cs" => KeyLayout::Czech,
                "tis620_thai_ci" => KeyLayout::Thai,
                _ => KeyLayout::Levels,
            },
            pads: !name.contains("0900"),
            root,
            contractions: tailoring.contractions(),
            tailoring,
            ascii_weights: Vec::new(),
            key_bytes: [0; 256],
        };
        if collation.layout == KeyLayout::Levels {
            collation.assign_key_bytes();
        }
        collation
    }

    fn assign_key_bytes(&mut self) {
        let ascii: Vec<Vec<u16>> = ('\0'..='\x7f').map(|c| self.primary_weights(c)).collect();
        self.ascii_weights = ascii.concat();
        self.ascii_weights.sort_unstable();
        self.ascii_weights.dedup();
        for (c, weights) in ('\0'..).zip(ascii) {
            let mut key = Vec::new();
            self.encode_primary(&weights, &mut key);
            if key.len() == 1 && !self.contractions.iter().any(|(text, _)| text.starts_with(c)) {
                self.key_bytes[c as usize] = key[0];
            }
        }
    }

    fn primary_weights(&self, c: char) -> Vec<u16> {
        self.weights(c.encode_utf8(&mut [0; 4]), 0)
    }

    fn weights(&self, mut text: &str, level: usize) -> Vec<u16> {
        let mut weights = Vec::with_capacity(text.len());
        while let Some(c) = text.chars().next() {
            let before = self.contractions.partition_point(|(letters, _)| letters.as_str() <= text);
            let candidates = self.contractions[..before].iter().rev();
            let mut candidates = candidates.take_while(|(letters, _)| letters.starts_with(c));
            if let Some((letters, levels)) = candidates.find(|(letters, _)| text.starts_with(letters)) {
                weights.extend_from_slice(&levels[level]);
                text = &text[letters.len()..];
                continue;
            }
            if c == char::MAX {
                // This noncharacter sorts last, so that it can end the range of a LIKE prefix.
                weights.push(u16::MAX);
            } else if !self.tailoring.push(c, level, &mut weights) {
                self.root.push(c, level, &mut weights);
            }
            text = &text[c.len_utf8()..];
        }
        weights
    }

    /// Returns the weights of a whole key, unless it has one level after the other.
    fn reordered_weights(&self, text: &[u8]) -> Option<Vec<u16>> {
        let text = || String::from_utf8_lossy(text);
        match self.layout {
            KeyLayout::Levels => None,
            KeyLayout::Czech => Some(czech_weights(&text(), |part, level| self.weights(part, level))),
            KeyLayout::Thai => Some(thai_weights(&text(), |letters| self.weights(letters, 0))),
        }
    }

    /// Appends an even byte for each Unicode weight of ASCII. The odd bytes between them precede all other weights.
    fn encode_primary(&self, weights: &[u16], out: &mut Vec<u8>) {
        if matches!(self.root, RootWeights::Encoding(_)) {
            return encode_small_weights(weights, out);
        }
        for weight in weights {
            match self.ascii_weights.binary_search(weight) {
                Ok(rank) => out.push(2 * rank as u8 + 2),
                Err(rank) => {
                    out.push(2 * rank as u8 + 1);
                    out.extend_from_slice(&weight.to_be_bytes());
                }
            }
        }
    }

    /// Appends bytes that sort like the string. Indexes store them.
    pub(super) fn push_key(&self, text: &[u8], out: &mut Vec<u8>) {
        let text = if self.pads { trim_spaces(text) } else { text };
        if let Some(weights) = self.reordered_weights(text) {
            return encode_small_weights(&weights, out);
        }
        let start = out.len();
        let mut rest = text;
        while let [byte, tail @ ..] = rest
            && self.key_bytes[*byte as usize] != 0
        {
            out.push(self.key_bytes[*byte as usize]);
            rest = tail;
        }
        if !rest.is_empty() {
            out.truncate(start);
            let mut weights = self.weights(&String::from_utf8_lossy(text), 0);
            if self.pads {
                let space = self.primary_weights(' ');
                while weights.pop_if(|last| space == [*last]).is_some() {}
            }
            self.encode_primary(&weights, out);
        }
        for level in 1..self.levels {
            out.push(0);
            encode_small_weights(&self.weights(&String::from_utf8_lossy(text), level), out);
        }
    }

    pub(super) fn compare(&self, a: &[u8], b: &[u8]) -> Ordering {
        let (mut left, mut right) = (a, b);
        while let ([x, left_tail @ ..], [y, right_tail @ ..]) = (left, right) {
            let (first, second) = (self.key_bytes[*x as usize], self.key_bytes[*y as usize]);
            // A space may be padding.
            if first == 0 || second == 0 || first != second && self.pads && (*x == b' ' || *y == b' ') {
                break;
            }
            if first != second {
                return first.cmp(&second);
            }
            (left, right) = (left_tail, right_tail);
        }
        if a == b {
            return Ordering::Equal;
        }
        let (mut x, mut y) = (Vec::with_capacity(a.len()), Vec::with_capacity(b.len()));
        self.push_key(a, &mut x);
        self.push_key(b, &mut y);
        x.cmp(&y)
    }

    /// Returns whether two ASCII characters have the same primary weight, unless that needs the tables.
    pub(crate) fn ascii_equals(&self, a: char, b: char) -> Option<bool> {
        let [first, second] = [a, b].map(|c| self.key_bytes[c as usize]);
        (first != 0 && second != 0).then_some(first == second)
    }

    /// Returns the result of MySQL's WEIGHT_STRING().
    pub fn weight_string(&self, text: &str) -> Vec<u8> {
        if let Some(weights) = self.reordered_weights(text.as_bytes()) {
            return weights.into_iter().map(|weight| weight as u8).collect();
        }
        let mut levels: Vec<_> = (0..self.levels).map(|level| self.weights(text, level)).collect();
        // Only kana have weights on the fourth level.
        levels.pop_if(|last| self.levels == 4 && last.is_empty());
        match self.root {
            RootWeights::Table(_) => levels.join(&0).into_iter().flat_map(u16::to_be_bytes).collect(),
            RootWeights::Encoding(_) => levels.concat().into_iter().map(|weight| weight as u8).collect(),
        }
    }

    /// Returns whether the weights of a word are the weights of its characters, in their order.
    pub fn weighs_characters_in_order(&self) -> bool {
        self.levels == 1 && self.layout == KeyLayout::Levels
    }

    pub(crate) fn is_thai(&self) -> bool {
        self.layout == KeyLayout::Thai
    }

    pub fn is_case_sensitive(&self) -> bool {
        self.sqlite_name.starts_with("bin")
    }

    /// Returns whether the next letter can change where `c` sorts, as in the Czech `ch`.
    pub(super) fn may_start_contraction(&self, c: char) -> bool {
        let digraphs = self.contractions.iter().filter(|(text, _)| !text.contains(is_combining_mark));
        let mut starts = digraphs.filter_map(|(text, _)| text.chars().next());
        starts.any(|start| self.primary_weights(start) == self.primary_weights(c))
            || self.is_thai() && THAI_LEADING_VOWELS.contains(&c)
    }
}

fn root_table(name: &str) -> &'static WeightTable {
    match name {
        "general_ci" => &GENERAL,
        "unicode_520_ci" => &UCA_520,
        _ if name.contains("0900") => &UCA_900,
        _ => &UCA_400,
    }
}

fn find_section(file: &'static str, name: &str) -> Option<&'static str> {
    let mut sections = file.split('[').filter_map(|text| text.split_once("]\n"));
    sections.find(|(names, _)| names.split(' ').any(|known| known == name)).map(|(_, lines)| lines)
}

/// Appends weights of which most fit into one byte.
fn encode_small_weights(weights: &[u16], out: &mut Vec<u8>) {
    for weight in weights {
        match weight.to_be_bytes() {
            [0, low @ 0..=0xfe] => out.push(low),
            [high, low] => out.extend([0xff, high, low]),
        }
    }
}
