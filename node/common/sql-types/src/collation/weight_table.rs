//! Reads the files in `weights/`, which `tests/compat/collation_weights.py` generates.
//!
//! A line has characters and their weights, all in hexadecimal. Commas separate the weights of one level,
//! and semicolons separate up to four levels.
//!
//! | Characters | Meaning |
//! |---|---|
//! | `41` | one character |
//! | `0=8` | a range in which all characters have these weights |
//! | `30-39` | a range in which the last primary weight grows by one for each character |
//! | `:亜唖` | a list in which the last primary weight grows by one for each character |
//! | `63+68` | a contraction: a sequence that sorts as one letter |

use std::sync::OnceLock;

pub(super) type Levels = [Vec<u16>; 4];

fn parse_hex(digits: &str) -> u32 {
    u32::from_str_radix(digits, 16).expect("the weight files are well-formed")
}

fn parse_levels(text: &str) -> Levels {
    let mut levels = text.split(';');
    std::array::from_fn(|_| {
        let weights = levels.next().unwrap_or_default().split_terminator(',');
        weights.map(|digits| parse_hex(digits) as u16).collect()
    })
}

struct CharacterRange {
    first: u32,
    last: u32,
    ascends: bool,
    levels: Levels,
}

/// The weights of a root collation, or the ones that a language changes.
pub(super) struct WeightTable {
    text: &'static str,
    /// Separate from the other ranges, so that ASCII data never causes the whole file to be parsed.
    ascii: OnceLock<Vec<CharacterRange>>,
    all: OnceLock<Vec<CharacterRange>>,
}

impl WeightTable {
    pub(super) const fn new(text: &'static str) -> Self {
        Self { text, ascii: OnceLock::new(), all: OnceLock::new() }
    }

    fn lines(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        self.text.lines().filter_map(|line| line.split_once(' '))
    }

    fn ranges(&self) -> impl Iterator<Item = CharacterRange> {
        self.lines().filter(|(codes, _)| !codes.contains(['+', ':'])).map(|(codes, weights)| {
            let (first, last) = codes.split_once(['-', '=']).unwrap_or((codes, codes));
            let (first, last) = (parse_hex(first), parse_hex(last));
            CharacterRange { first, last, ascends: codes.contains('-'), levels: parse_levels(weights) }
        })
    }

    /// Returns the ranges and the characters of the lists, sorted.
    fn all_ranges(&self) -> Vec<CharacterRange> {
        let mut ranges: Vec<CharacterRange> = self.ranges().collect();
        for (list, weights) in
            self.lines().filter_map(|(list, weights)| Some((list.strip_prefix(':')?, weights)))
        {
            let start = parse_levels(weights);
            for (code, position) in list.chars().map(u32::from).zip(0..) {
                let mut levels = start.clone();
                if let Some(last) = levels[0].last_mut() {
                    *last += position;
                }
                ranges.push(CharacterRange { first: code, last: code, ascends: false, levels });
            }
        }
        ranges.sort_by_key(|range| range.first);
        ranges
    }

    /// Returns the contractions, sorted.
    pub(super) fn contractions(&self) -> Vec<(String, Levels)> {
        let text = |codes: &str| codes.split('+').map(parse_hex).filter_map(char::from_u32).collect();
        let lines = self.lines().filter(|(codes, _)| codes.contains('+'));
        let mut all: Vec<_> = lines.map(|(codes, weights)| (text(codes), parse_levels(weights))).collect();
        all.sort();
        all
    }

    /// Appends a character's weights of one level. Returns false if the table lacks the character.
    pub(super) fn push(&self, c: char, level: usize, out: &mut Vec<u16>) -> bool {
        let ranges = match c.is_ascii() {
            true => self.ascii.get_or_init(|| self.ranges().take_while(|range| range.first < 0x80).collect()),
            false => self.all.get_or_init(|| self.all_ranges()),
        };
        let code = u32::from(c);
        let found = ranges.get(ranges.partition_point(|range| range.last < code));
        let Some(range) = found.filter(|range| range.first <= code) else { return false };
        out.extend_from_slice(&range.levels[level]);
        if range.ascends
            && level == 0
            && let Some(last) = out.last_mut()
        {
            *last += (code - range.first) as u16;
        }
        true
    }
}
