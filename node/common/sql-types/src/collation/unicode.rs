//! The collations of the Unicode character sets, with the weights of the Unicode Collation Algorithm (UCA).

use std::cmp::Ordering;
use std::sync::OnceLock;

use unicode_normalization::char::is_combining_mark;

use super::weight_table::WeightTable;
use super::{COLLATIONS, CollationInfo, trim_spaces};

static UCA_900: WeightTable = WeightTable::new(include_str!("../../weights/0900_as_cs.txt"));
static UCA_520: WeightTable = WeightTable::new(include_str!("../../weights/unicode_520_ci.txt"));
static UCA_400: WeightTable = WeightTable::new(include_str!("../../weights/unicode_ci.txt"));
static GENERAL: WeightTable = WeightTable::new(include_str!("../../weights/general_ci.txt"));
/// Sections that start with the names of their collations in brackets.
const TAILORINGS: &str = include_str!("../../weights/tailorings.txt");

/// The collations that have been used, by ID.
static LOADED: [OnceLock<Option<&UnicodeCollation>>; 512] = [const { OnceLock::new() }; 512];

/// A `utf8mb4` collation. The other Unicode character sets share it.
pub struct UnicodeCollation {
    pub(super) sqlite_name: String,
    /// 1 ignores accents and case, 2 ignores case, and 3 ignores neither.
    levels: usize,
    pub(super) pads: bool,
    root: &'static WeightTable,
    tailoring: WeightTable,
    contractions: Vec<(String, [Vec<u16>; 3])>,
    /// The primary weights of ASCII, sorted. Each takes one byte in a key.
    ascii_weights: Vec<u16>,
    /// For each byte of UTF-8, the byte that stands for it in a key, or 0 if it needs the tables.
    key_bytes: [u8; 256],
}

impl PartialEq for UnicodeCollation {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for UnicodeCollation {}

impl std::fmt::Debug for UnicodeCollation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.sqlite_name)
    }
}

impl UnicodeCollation {
    /// Returns `None` for binary collations and for those of other character sets.
    pub(super) fn by_id(id: u16) -> Option<&'static Self> {
        *LOADED.get(usize::from(id))?.get_or_init(|| {
            let info = COLLATIONS.iter().find(|info| info.id == id)?;
            let (charset, name) = info.name.split_once('_')?;
            match charset {
                _ if name.ends_with("bin") => None,
                "utf8mb4" => Some(Box::leak(Box::new(Self::load(info, name)))),
                "utf8mb3" | "ucs2" | "utf16" | "utf16le" | "utf32" => {
                    let shared =
                        COLLATIONS.iter().find(|info| info.name.strip_prefix("utf8mb4_") == Some(name));
                    Self::by_id(shared?.id)
                }
                _ => None,
            }
        })
    }

    fn load(info: &CollationInfo, name: &str) -> Self {
        let levels = 1 + usize::from(name.contains("_as_")) + usize::from(name.contains("_as_cs"));
        let section = name.replace("_ai_ci", "_as_cs");
        let mut sections = TAILORINGS.split('[').filter_map(|text| text.split_once("]\n"));
        let lines = sections.find(|(names, _)| names.split(' ').any(|known| known == section));
        let tailoring = WeightTable::new(lines.unwrap_or_default().1);
        let mut collation = Self {
            sqlite_name: format!("{}_{}", if levels == 3 { "bin" } else { "ci" }, info.id),
            levels,
            pads: !name.contains("0900"),
            root: match name {
                "general_ci" => &GENERAL,
                "unicode_520_ci" => &UCA_520,
                _ if name.contains("0900") => &UCA_900,
                _ => &UCA_400,
            },
            contractions: tailoring.contractions(),
            tailoring,
            ascii_weights: Vec::new(),
            key_bytes: [0; 256],
        };
        collation.assign_key_bytes();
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
            if let Some((letters, levels)) =
                self.contractions.iter().rfind(|(letters, _)| text.starts_with(letters))
            {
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

    /// Appends an even byte for each weight of ASCII. The odd bytes between them precede all other weights.
    fn encode_primary(&self, weights: &[u16], out: &mut Vec<u8>) {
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
            for weight in self.weights(&String::from_utf8_lossy(text), level) {
                match weight.to_be_bytes() {
                    [0, low @ 0..=0xfe] => out.push(low),
                    [high, low] => out.extend([0xff, high, low]),
                }
            }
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

    /// Returns the result of MySQL's WEIGHT_STRING().
    pub fn weight_string(&self, text: &str) -> Vec<u8> {
        let levels: Vec<_> = (0..self.levels).map(|level| self.weights(text, level)).collect();
        levels.join(&0).into_iter().flat_map(u16::to_be_bytes).collect()
    }

    /// Returns how many of the levels of base letters, accents and case the collation compares.
    pub fn levels(&self) -> usize {
        self.levels
    }

    /// Returns whether the next letter can change where `c` sorts, as in the Czech `ch`.
    pub(super) fn may_start_contraction(&self, c: char) -> bool {
        let digraphs = self.contractions.iter().filter(|(text, _)| !text.contains(is_combining_mark));
        let mut starts = digraphs.filter_map(|(text, _)| text.chars().next());
        starts.any(|start| self.primary_weights(start) == self.primary_weights(c))
    }
}
