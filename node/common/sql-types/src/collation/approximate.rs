//! Approximate weights, for the few collations without exact ones and for indexes that earlier releases built.
//! Stored keys depend on them.

use std::cmp::Ordering;

use unicode_normalization::char::{canonical_combining_class, decompose_canonical, decompose_compatible};

use super::tailoring::{GENERAL_CI_TAILORING, Tailoring, UCA_400_TAILORING, UCA_520_TAILORING};

/// Appends the accent and optional case weights that break ties between strings with the same base letters.
pub(super) fn push_accent_and_case_weights(s: &[u8], case: bool, out: &mut Vec<u8>) {
    let text = String::from_utf8_lossy(s);
    out.push(0);
    out.extend(text.to_lowercase().as_bytes());
    if case {
        out.push(0);
        out.extend(text.chars().map(|c| 1 + u8::from(c.is_uppercase())));
    }
}

/// The weight of characters that comparison ignores.
const IGNORABLE_WEIGHT: u8 = 0;

/// The primary character weights of a family of collations.
pub(super) struct WeightTable {
    /// Weights of the ASCII characters.
    ascii: [u8; 128],
    /// Letters that sort separately rather than as an accented base letter.
    tailoring: Tailoring,
    /// Whether this is a legacy collation family, which ignores accents only in some writing systems.
    legacy: bool,
}

/// Weights for the `*_0900_*` collations.
pub(super) static UCA_900: WeightTable =
    WeightTable { ascii: uca_weights(false), tailoring: UCA_520_TAILORING, legacy: false };
/// Weights for `*_unicode_520_ci`.
static UNICODE_520: WeightTable =
    WeightTable { ascii: uca_weights(true), tailoring: UCA_520_TAILORING, legacy: false };
/// Weights for `*_unicode_ci` and the older language collations.
pub(super) static UNICODE: WeightTable =
    WeightTable { ascii: uca_weights(true), tailoring: UCA_400_TAILORING, legacy: false };
/// Weights for `*_general_ci`, which sorts ASCII by uppercase code.
pub(super) static GENERAL: WeightTable =
    WeightTable { ascii: general_ci_weights(), tailoring: GENERAL_CI_TAILORING, legacy: true };

pub(super) fn unicode_table(uca_520: bool) -> &'static WeightTable {
    if uca_520 { &UNICODE_520 } else { &UNICODE }
}

/// If `c` is one of the language-specific `letters`, appends its sort weight and returns true.
pub(super) fn push_tailored_weight(
    weight_table: &WeightTable,
    letters: Tailoring,
    c: char,
    out: &mut Vec<u8>,
) -> bool {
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

pub(super) fn compare_weights(weight_table: &WeightTable, a: &[u8], b: &[u8]) -> Ordering {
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

pub(super) fn push_primary_weights(weight_table: &WeightTable, s: &[u8], out: &mut Vec<u8>) {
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
