//! The collations whose keys are not the weights of one character after the other.

/// The weight of white space on each level of `latin2_czech_cs`. A level ends with a smaller one.
const CZECH_SPACE: u16 = 2;
const CZECH_LEVEL_END: u16 = 1;

/// Combines the four levels of `latin2_czech_cs`, which compares the letters and then the accents of each word, and
/// only afterwards case and punctuation. `weights` returns one level of a text.
pub(super) fn czech_weights(text: &str, weights: impl Fn(&str, usize) -> Vec<u16>) -> Vec<u16> {
    let is_space = |c: char| weights(c.encode_utf8(&mut [0; 4]), 0) == [CZECH_SPACE];
    let text = text.trim_end_matches(is_space);
    let words: Vec<&str> = text
        .split(is_space)
        .enumerate()
        .filter(|(n, word)| *n == 0 || !word.is_empty())
        .map(|it| it.1)
        .collect();
    let mut all = Vec::new();
    for (n, word) in words.iter().enumerate() {
        let end = if n + 1 == words.len() { CZECH_LEVEL_END } else { CZECH_SPACE };
        all.extend([weights(word, 0), vec![end], weights(word, 1), vec![end]].concat());
    }
    all.extend([weights(&words.join(" "), 2), vec![CZECH_LEVEL_END], weights(text, 3), vec![0]].concat());
    all
}

/// The Thai vowels that are written before the consonant which they follow in speech.
pub(super) const THAI_LEADING_VOWELS: std::ops::RangeInclusive<char> = 'เ'..='ไ';
const THAI_CONSONANTS: std::ops::RangeInclusive<char> = 'ก'..='ฮ';
/// The diacritics and tone marks, in their order.
const THAI_MARKS: [char; 6] = ['\u{e4c}', '\u{e47}', '\u{e48}', '\u{e49}', '\u{e4a}', '\u{e4b}'];

/// Returns the weights of `tis620_thai_ci`. A leading vowel sorts after its consonant. The marks come last. Only
/// the final one counts, with a weight that is the smaller the later it occurs; MySQL overwrites the others with the
/// string's last character.
pub(super) fn thai_weights(text: &str, weights: impl Fn(&str) -> Vec<u16>) -> Vec<u16> {
    let (mut letters, mut marks, mut position) = (String::new(), Vec::new(), 0xf8_u8);
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        if let Some((_, rank)) = THAI_MARKS.into_iter().zip(1..).find(|(mark, _)| *mark == c) {
            marks.push(u16::from(position + rank));
            continue;
        }
        if c.is_ascii() || THAI_CONSONANTS.contains(&c) {
            position = position.wrapping_sub(8);
        }
        letters
            .extend(chars.next_if(|next| THAI_LEADING_VOWELS.contains(&c) && THAI_CONSONANTS.contains(next)));
        letters.push(c.to_ascii_lowercase());
    }
    let mut all = weights(&letters);
    if let Some(mark) = marks.pop() {
        let last = text.chars().next_back().unwrap_or_default();
        all.extend(weights(&last.to_string()).repeat(marks.len()));
        all.push(mark);
    }
    all
}
