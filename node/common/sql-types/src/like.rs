//! LIKE pattern matching.

use crate::collation::{CollationRule, ExactCollation, push_weights};

/// Compares two characters under `rule`, or exactly if there is none.
fn chars_equal(a: char, b: char, rule: Option<CollationRule>, scratch: &mut [Vec<u8>; 2]) -> bool {
    let Some(comparison) = rule.filter(|_| a != b) else { return a == b };
    let exact = if let CollationRule::Exact(exact) = comparison { Some(exact) } else { None };
    // On its own, a Thai tone mark can have the weight of a digit.
    if exact.is_some_and(ExactCollation::is_thai) {
        return a.eq_ignore_ascii_case(&b);
    }
    if a.is_ascii() && b.is_ascii() {
        // In Turkish, I is not the capital of i.
        return exact.and_then(|exact| exact.ascii_equals(a, b)).unwrap_or(a.eq_ignore_ascii_case(&b));
    }
    for (c, weights) in [a, b].into_iter().zip(&mut *scratch) {
        weights.clear();
        push_weights(comparison, c.encode_utf8(&mut [0; 4]).as_bytes(), weights);
    }
    scratch[0] == scratch[1]
}

/// Matches a LIKE pattern character by character, without recursion.
pub fn like_matches(text: &str, pattern: &str, escape: Option<char>, rule: Option<CollationRule>) -> bool {
    like_matches_cancellable(text, pattern, escape, rule, || false)
}

/// Like [`like_matches`], but returns false as soon as `stop` returns true. Matching time can be the product
/// of the two lengths.
pub fn like_matches_cancellable(
    text: &str,
    pattern: &str,
    escape: Option<char>,
    rule: Option<CollationRule>,
    stop: impl Fn() -> bool,
) -> bool {
    let text: Vec<char> = text.chars().collect();
    // `None` represents `%`, and a character paired with `true` represents `_`.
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
            Some(Some((c, any))) if *any || chars_equal(text[at], *c, rule, &mut scratch) => {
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
    fn like_supports_wildcards_escapes_and_case_folding() {
        const CI: Option<CollationRule> = Some(CollationRule::Insensitive);
        assert!(like_matches("Hello World", "hello%", Some('\\'), CI));
        assert!(!like_matches("Hello", "hello", Some('\\'), None));
        assert!(like_matches("100%", "100\\%", Some('\\'), CI));
        assert!(!like_matches("1000", "100\\%", Some('\\'), CI));
        assert!(like_matches("abcabd", "%ab_", Some('\\'), CI));
        assert!(like_matches("É", "é", Some('\\'), CI));
        assert!(like_matches("", "%", None, CI) && !like_matches("", "_", None, CI));
    }
}
