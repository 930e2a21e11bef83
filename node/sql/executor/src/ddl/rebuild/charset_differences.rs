//! The characters that MySQL converts to or from Unicode differently than the Encoding Standard, which Borealis uses.
//!
//! The ranges come from converting each character of the Basic Multilingual Plane on both servers.

use node_sql_types::charset::Charset;

/// The first and last encoded value of each range.
#[rustfmt::skip]
const DIFFERENT_CODES: &[(&str, &[(u32, u32)])] = &[
    ("big5", &[
        (0xa145, 0xa145), (0xa14e, 0xa14e), (0xa15a, 0xa15a), (0xa1c2, 0xa1c3), (0xa1c5, 0xa1c5), (0xa1e3, 0xa1e3),
        (0xa1f2, 0xa1f3), (0xa1fe, 0xa242), (0xa244, 0xa244), (0xa246, 0xa247), (0xa3c0, 0xa3e1), (0xc6a1, 0xc8fe),
        (0xf9dd, 0xfefe),
    ]),
    ("cp1250", &[(0x81, 0x81), (0x83, 0x83), (0x88, 0x88), (0x90, 0x90), (0x98, 0x98)]),
    ("cp1251", &[(0x98, 0x98)]),
    ("cp1256", &[(0x8a, 0x8a), (0x8f, 0x8f), (0x98, 0x98), (0x9a, 0x9a), (0x9f, 0x9f), (0xaa, 0xaa), (0xc0, 0xc0), (0xff, 0xff)]),
    ("cp1257", &[
        (0x81, 0x81), (0x83, 0x83), (0x88, 0x88), (0x8a, 0x8a), (0x8c, 0x8c), (0x90, 0x90), (0x98, 0x98), (0x9a, 0x9a),
        (0x9c, 0x9c), (0x9f, 0x9f),
    ]),
    ("cp866", &[(0xfc, 0xfd)]),
    ("cp932", &[(0x80, 0x80)]),
    ("eucjpms", &[(0xf9a1, 0xfcfe)]),
    ("gb18030", &[(0xa6d9, 0xa6df), (0xa6ec, 0xa6ed), (0xa6f3, 0xa6f3), (0xfe59, 0xfea0)]),
    ("gb2312", &[(0xa1a4, 0xa1a4), (0xa1aa, 0xa1aa), (0xa2a1, 0xa2b0), (0xa6d9, 0xa6fe), (0xa8bb, 0xa8c4)]),
    ("gbk", &[
        (0x80, 0x80), (0xa6d9, 0xa6df), (0xa6ec, 0xa6ed), (0xa6f3, 0xa6f3), (0xa8bc, 0xa8bc), (0xa8bf, 0xa8bf),
        (0xa989, 0xa995), (0xfe50, 0xfefe),
    ]),
    ("greek", &[(0xa1, 0xa2), (0xa4, 0xa5), (0xaa, 0xaa)]),
    ("hebrew", &[(0xaf, 0xaf)]),
    ("koi8u", &[(0x95, 0x95), (0xae, 0xae), (0xbe, 0xbe)]),
    ("latin5", &[(0x80, 0x9f)]),
    ("sjis", &[
        (0x5c, 0x5c), (0x80, 0x80), (0x815f, 0x8161), (0x817c, 0x817c), (0x8191, 0x8192), (0x81ca, 0x81ca),
        (0x8740, 0x8799), (0xfa40, 0xfc4b),
    ]),
    ("tis620", &[(0x80, 0xa0)]),
    ("ujis", &[(0xa1c0, 0xa1c2), (0xa1dd, 0xa1dd), (0xa1f1, 0xa1f2), (0xa2cc, 0xa2cc), (0xada1, 0xadf9), (0xf9a1, 0xfcfe)]),
];

/// Returns whether MySQL's table for a character set has the same bytes for each character of `text`.
pub(super) fn converts_as_in_mysql(name: &str, text: &str) -> bool {
    let ranges = DIFFERENT_CODES.iter().find(|(known, _)| *known == name).map(|(_, ranges)| *ranges);
    let Some((ranges, charset)) = ranges.zip(Charset::by_name(name)) else { return true };
    text.split_inclusive(|_| true).all(|character| {
        let bytes = charset.encode(character);
        let code = bytes.iter().fold(0, |code, byte| code << 8 | u32::from(*byte));
        let is_private_use = ("\u{e000}"..="\u{f8ff}").contains(&character);
        // The Encoding Standard gives gb2312 all of GBK.
        let is_only_in_gbk =
            name == "gb2312" && !character.is_ascii() && bytes.iter().any(|byte| *byte < 0xa1);
        !(is_private_use
            || is_only_in_gbk
            || ranges.iter().any(|(first, last)| (*first..=*last).contains(&code)))
            && charset.decode(&bytes) == character
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_characters_that_mysql_maps_differently_are_rejected() {
        for (charset, same, different) in [
            ("sjis", "日本語のテスト、~", "～－\\¥①"),
            ("cp932", "～－\\①", "¥\u{2212}"),
            ("gb2312", "简体中文。", "·—體"),
            ("gbk", "简體·—", "€\u{e000}"),
            ("latin5", "İş", "€"),
            ("latin1", "é€", ""),
            ("utf8mb4", "😀\u{e000}", ""),
        ] {
            assert!(converts_as_in_mysql(charset, same), "{charset}");
            for character in different.chars() {
                assert!(
                    !converts_as_in_mysql(charset, &format!("{same}{character}")),
                    "{charset}: {character}"
                );
            }
        }
    }
}
