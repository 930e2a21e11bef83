//! Comparison and order-preserving keys for decimals and times, which are stored as strings.

use std::cmp::Ordering;

/// A parsed decimal with the value `0.d1d2d3… × 10^exponent`, without leading or trailing zeros. Zero has no
/// digits and exponent 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecimalParts {
    pub negative: bool,
    pub exponent: i32,
    /// Digit values from 0 to 9.
    pub digits: Vec<u8>,
}

/// Parses the numeric prefix of a string, skipping leading whitespace and defaulting to zero. The flag is
/// true if the string is not entirely a number.
pub fn decimal_parts(text: &[u8]) -> (DecimalParts, bool) {
    let mut rest = text.trim_ascii();
    let negative = rest.first() == Some(&b'-');
    if let [b'-' | b'+', after @ ..] = rest {
        rest = after;
    }
    let (mut digits, mut exponent, mut point, mut any) =
        (Vec::with_capacity(rest.len()), 0_i32, false, false);
    let mut at = 0;
    while let Some(&c) = rest.get(at) {
        match c {
            b'0'..=b'9' => {
                any = true;
                if c == b'0' && digits.is_empty() {
                    exponent -= i32::from(point);
                } else {
                    digits.push(c - b'0');
                    exponent += i32::from(!point);
                }
            }
            b'.' if !point => point = true,
            _ => break,
        }
        at += 1;
    }
    if any && matches!(rest.get(at), Some(b'e' | b'E')) {
        let (sign_length, sign) = match rest.get(at + 1) {
            Some(b'-') => (1, -1),
            Some(b'+') => (1, 1),
            _ => (0, 1),
        };
        let begin = at + 1 + sign_length;
        let length = rest[begin.min(rest.len())..].iter().take_while(|c| c.is_ascii_digit()).count();
        if length > 0 {
            let power = rest[begin..begin + length]
                .iter()
                .fold(0_i32, |power, c| (power * 10 + i32::from(c - b'0')).min(100_000));
            exponent += sign * power;
            at = begin + length;
        }
    }
    while digits.last() == Some(&0) {
        digits.pop();
    }
    if digits.is_empty() {
        exponent = 0;
    }
    let negative = negative && !digits.is_empty();
    (DecimalParts { negative, exponent, digits }, !any || at < rest.len())
}

/// Appends a key that sorts bytewise in numeric order.
pub fn push_decimal_key(text: &[u8], out: &mut Vec<u8>) {
    let (parts, _) = decimal_parts(text);
    if parts.digits.is_empty() {
        out.push(1);
        return;
    }
    let start = out.len();
    out.push(2);
    // SQL decimal exponents fit easily in 16 bits.
    let exponent = (parts.exponent.clamp(-30_000, 30_000) + 32_768) as u16;
    out.extend_from_slice(&exponent.to_be_bytes());
    out.extend(parts.digits.iter().map(|d| d + 1));
    out.push(0);
    if parts.negative {
        for byte in &mut out[start..] {
            *byte = !*byte;
        }
        out[start] = 0;
    }
}

/// Compares two decimal strings numerically.
pub fn compare_decimal(a: &[u8], b: &[u8]) -> Ordering {
    if a == b {
        return Ordering::Equal;
    }
    let (mut x, mut y) = (Vec::with_capacity(24), Vec::with_capacity(24));
    push_decimal_key(a, &mut x);
    push_decimal_key(b, &mut y);
    x.cmp(&y)
}

/// Parses `[-]HHH:MM:SS[.ffffff]` to microseconds. Invalid input yields 0.
pub fn time_micros(text: &[u8]) -> i64 {
    let negative = text.first() == Some(&b'-');
    let text = if negative { &text[1..] } else { text };
    let (mut fields, mut field, mut fraction, mut scale) = ([0_i64; 3], 0, 0_i64, 0_i64);
    for &c in text {
        match c {
            b'0'..=b'9' if scale > 0 => {
                fraction += i64::from(c - b'0') * scale;
                scale /= 10;
            }
            b'0'..=b'9' if field < 3 => {
                fields[field] = (fields[field] * 10 + i64::from(c - b'0')).min(100_000)
            }
            b':' => field = (field + 1).min(2),
            b'.' => scale = 100_000,
            _ => break,
        }
    }
    let micros = ((fields[0] * 60 + fields[1]) * 60 + fields[2]) * 1_000_000 + fraction;
    if negative { -micros } else { micros }
}

/// Parses the numeric prefix of a string as MySQL does, or returns 0 if there is none.
pub fn parse_leading_double(text: &str) -> f64 {
    parse_leading_number(text).0
}

/// Returns a string's numeric prefix, whether that is the entire string, and the remaining text.
pub fn parse_leading_number(text: &str) -> (f64, bool, &str) {
    let text = text.trim_ascii_start();
    let bytes = text.as_bytes();
    let digits = |mut at: usize| {
        while bytes.get(at).is_some_and(u8::is_ascii_digit) {
            at += 1;
        }
        at
    };
    let mut end = digits(usize::from(text.starts_with(['-', '+'])));
    if bytes.get(end) == Some(&b'.') {
        end = digits(end + 1);
    }
    if matches!(bytes.get(end), Some(b'e' | b'E')) {
        let power = end + 1 + usize::from(matches!(bytes.get(end + 1), Some(b'-' | b'+')));
        if digits(power) > power {
            end = digits(power);
        }
    }
    // Rust's parser also rejects an exponent without preceding digits.
    let number = text[..end].parse();
    let is_complete = number.is_ok() && text[end..].trim_ascii_end().is_empty();
    let rest = if number.is_ok() { &text[end..] } else { text };
    (number.unwrap_or(0.0), is_complete, rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_sort_as_numbers() {
        let sorted = [
            "-1e3", "-100", "-10.5", "-10.49", "-0.001", "0.00", "0.0001", "0.01", "1", "1.5", "9.99", "10",
            "100.0", "1e5",
        ];
        for (i, a) in sorted.iter().enumerate() {
            for (j, b) in sorted.iter().enumerate() {
                assert_eq!(compare_decimal(a.as_bytes(), b.as_bytes()), i.cmp(&j), "{a} {b}");
            }
        }
        assert_eq!(compare_decimal(b"10.50", b"10.5"), Ordering::Equal);
    }

    #[test]
    fn numeric_prefix_is_parsed_as_in_mysql() {
        for (text, number) in [
            ("12abc", 12.0),
            ("  -1.5e2x", -150.0),
            (".5", 0.5),
            ("5.", 5.0),
            ("1e", 1.0),
            ("+7", 7.0),
            ("abc", 0.0),
            ("", 0.0),
            (".", 0.0),
            ("e5", 0.0),
            ("inf", 0.0),
            ("nan", 0.0),
            ("0x10", 0.0),
        ] {
            assert_eq!(parse_leading_double(text), number, "{text}");
        }
    }
}
