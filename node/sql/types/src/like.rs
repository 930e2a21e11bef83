//! LIKE.

use crate::collation::{Comparison, push_weights};

/// `by`: unless the characters themselves have to be the same.
fn same_char(a: char, b: char, by: Option<Comparison>, scratch: &mut [Vec<u8>; 2]) -> bool {
    let Some(comparison) = by.filter(|_| a != b) else { return a == b };
    if a.is_ascii() && b.is_ascii() {
        return a.eq_ignore_ascii_case(&b);
    }
    for (c, weights) in [a, b].into_iter().zip(&mut *scratch) {
        weights.clear();
        push_weights(comparison, c.encode_utf8(&mut [0; 4]).as_bytes(), weights);
    }
    scratch[0] == scratch[1]
}

/// LIKE on characters, without recursion.
pub fn like_matches(text: &str, pattern: &str, escape: Option<char>, by: Option<Comparison>) -> bool {
    like_matches_until(text, pattern, escape, by, || false)
}

/// The same for long texts, where the time grows with the product of the two lengths: gives up with false once `stop` says so.
pub fn like_matches_until(
    text: &str,
    pattern: &str,
    escape: Option<char>,
    by: Option<Comparison>,
    stop: impl Fn() -> bool,
) -> bool {
    let text: Vec<char> = text.chars().collect();
    // `None`: `%`; a character with `true`: `_`.
    let mut parts: Vec<Option<(char, bool)>> = Vec::new();
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        parts.push(match c {
            c if Some(c) == escape => Some((chars.next().unwrap_or(c), false)),
            '%' => None,
            c => Some((c, c == '_')),
        });
    }
    let (mut at, mut part) = (0, 0);
    let mut retry: Option<(usize, usize)> = None;
    let mut scratch = Default::default();
    while at < text.len() {
        match parts.get(part) {
            Some(None) => {
                part += 1;
                retry = Some((at, part));
            }
            Some(Some((c, any))) if *any || same_char(text[at], *c, by, &mut scratch) => {
                at += 1;
                part += 1;
            }
            _ => {
                let Some((from, after)) = retry.filter(|_| !stop()) else { return false };
                (at, part) = (from + 1, after);
                retry = Some((at, after));
            }
        }
    }
    parts[part..].iter().all(Option::is_none)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn like_knows_wildcards_escapes_and_case() {
        const CI: Option<Comparison> = Some(Comparison::Insensitive);
        assert!(like_matches("Hello World", "hello%", Some('\\'), CI));
        assert!(!like_matches("Hello", "hello", Some('\\'), None));
        assert!(like_matches("100%", "100\\%", Some('\\'), CI));
        assert!(!like_matches("1000", "100\\%", Some('\\'), CI));
        assert!(like_matches("abcabd", "%ab_", Some('\\'), CI));
        assert!(like_matches("É", "é", Some('\\'), CI));
        assert!(like_matches("", "%", None, CI) && !like_matches("", "_", None, CI));
    }
}
