//! Character set conversion. Strings are UTF-8 internally, but clients and literals may use other character
//! sets.

use std::borrow::Cow;

use encoding_rs::{EncoderResult, Encoding};

/// How a character set encodes its characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CharsetEncoding {
    Library(&'static Encoding),
    /// One byte per character. Bytes from `first` upward map to `table`, and lower bytes equal their code
    /// point.
    SingleByte {
        first: u8,
        table: &'static str,
    },
    /// Two bytes per character, or four for supplementary characters if `surrogates` is set.
    Utf16 {
        little_endian: bool,
        surrogates: bool,
    },
    Utf32,
    /// UTF-8 without the characters that need more than this many bytes.
    Utf8 {
        max_bytes: usize,
    },
}

const fn table(first: u8, table: &'static str) -> CharsetEncoding {
    CharsetEncoding::SingleByte { first, table }
}

impl CharsetEncoding {
    /// Returns whether ASCII characters encode as themselves.
    fn is_ascii_compatible(self) -> bool {
        matches!(self, Self::Library(_) | Self::Utf8 { .. } | Self::SingleByte { first: 0x80.., .. })
    }
    /// Appends the encoded bytes of a character, and returns false if it cannot be encoded. Not for
    /// [`CharsetEncoding::Library`], which an external crate encodes.
    fn encode_char(self, c: char, out: &mut Vec<u8>) -> bool {
        match self {
            Self::SingleByte { first, .. } if c < char::from(first) => out.push(c as u8),
            Self::SingleByte { first, table } => {
                match table.chars().zip(first..=u8::MAX).find(|(l, _)| *l == c) {
                    Some((_, byte)) => out.push(byte),
                    None => return false,
                }
            }
            Self::Utf16 { surrogates: false, .. } if c > '\u{ffff}' => return false,
            Self::Utf16 { little_endian, .. } => {
                let bytes =
                    |unit: &mut u16| if little_endian { unit.to_le_bytes() } else { unit.to_be_bytes() };
                out.extend(c.encode_utf16(&mut [0; 2]).iter_mut().flat_map(bytes));
            }
            Self::Utf8 { max_bytes } if c.len_utf8() > max_bytes => return false,
            Self::Utf8 { .. } => out.extend(c.encode_utf8(&mut [0; 4]).bytes()),
            Self::Utf32 => out.extend(u32::from(c).to_be_bytes()),
            Self::Library(_) => return false,
        }
        true
    }
}

/// All character sets: MySQL name, encoding, description and maximum bytes per character.
#[rustfmt::skip]
const CHARSETS: &[(&str, CharsetEncoding, &str, u8)] = &[
    ("armscii8", table(0xa0, "\u{a0}❁§։)(»«—.՝,-՟…՜՛՞ԱաԲբԳգԴդԵեԶզԷէԸըԹթԺժԻիԼլԽխԾծԿկՀհՁձՂղՃճՄմՅյՆնՇշՈոՉչՊպՋջՌռՍսՎվՏտՐրՑցՒւՓփՔքՕօՖֆ’'"), "ARMSCII-8 Armenian", 1),
    ("ascii", CharsetEncoding::Utf8 { max_bytes: 1 }, "US ASCII", 1),
    ("big5", CharsetEncoding::Library(encoding_rs::BIG5), "Big5 Traditional Chinese", 2),
    ("binary", CharsetEncoding::Utf8 { max_bytes: 4 }, "Binary pseudo charset", 1),
    ("cp1250", CharsetEncoding::Library(encoding_rs::WINDOWS_1250), "Windows Central European", 1),
    ("cp1251", CharsetEncoding::Library(encoding_rs::WINDOWS_1251), "Windows Cyrillic", 1),
    ("cp1256", CharsetEncoding::Library(encoding_rs::WINDOWS_1256), "Windows Arabic", 1),
    ("cp1257", CharsetEncoding::Library(encoding_rs::WINDOWS_1257), "Windows Baltic", 1),
    ("cp850", table(0x80, "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐└┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u{ad}±‗¾¶§÷¸°¨·¹³²■\u{a0}"), "DOS West European", 1),
    ("cp852", table(0x80, "ÇüéâäůćçłëŐőîŹÄĆÉĹĺôöĽľŚśÖÜŤťŁ×čáíóúĄąŽžĘę¬źČş«»░▒▓│┤ÁÂĚŞ╣║╗╝Żż┐└┴┬├─┼Ăă╚╔╩╦╠═╬¤đĐĎËďŇÍÎě┘┌█▄ŢŮ▀ÓßÔŃńňŠšŔÚŕŰýÝţ´\u{ad}˝˛ˇ˘§÷¸°¨˙űŘř■\u{a0}"), "DOS Central European", 1),
    ("cp866", CharsetEncoding::Library(encoding_rs::IBM866), "DOS Russian", 1),
    ("cp932", CharsetEncoding::Library(encoding_rs::SHIFT_JIS), "SJIS for Windows Japanese", 2),
    ("dec8", table(0xa0, "\u{a0}¡¢£?¥?§¤©ª«????°±²³?µ¶·?¹º»¼½?¿ÀÁÂÃÄÅÆÇÈÉÊËÌÍÎÏ?ÑÒÓÔÕÖŒØÙÚÛÜŸ?ßàáâãäåæçèéêëìíîï?ñòóôõöœøùúûüÿ??"), "DEC West European", 1),
    ("eucjpms", CharsetEncoding::Library(encoding_rs::EUC_JP), "UJIS for Windows Japanese", 3),
    ("euckr", CharsetEncoding::Library(encoding_rs::EUC_KR), "EUC-KR Korean", 2),
    ("gb18030", CharsetEncoding::Library(encoding_rs::GB18030), "China National Standard GB18030", 4),
    ("gb2312", CharsetEncoding::Library(encoding_rs::GBK), "GB2312 Simplified Chinese", 2),
    ("gbk", CharsetEncoding::Library(encoding_rs::GBK), "GBK Simplified Chinese", 2),
    ("geostd8", table(0x80, "€?‚?„…†‡?‰?‹?????‘’“”•–—???›????\u{a0}¡¢£¤¥¦§¨©ª«¬\u{ad}®¯°±²³´µ¶·¸¹º»¼½¾¿აბგდევზჱთიკლმნჲოპჟრსტჳუფქღყშჩცძწჭხჴჯჰჵ???????????????????????№??"), "GEOSTD8 Georgian", 1),
    ("greek", CharsetEncoding::Library(encoding_rs::ISO_8859_7), "ISO 8859-7 Greek", 1),
    ("hebrew", CharsetEncoding::Library(encoding_rs::ISO_8859_8), "ISO 8859-8 Hebrew", 1),
    ("hp8", table(0xa0, "\u{a0}ÀÂÈÊËÎÏ´ˋˆ¨˜ÙÛ₤¯Ýý°ÇçÑñ¡¿¤£¥§ƒ¢âêôûáéóúàèòùäëöüÅîØÆåíøæÄìÖÜÉïßÔÁÃãÐðÍÌÓÒÕõŠšÚŸÿÞþ·µ¶¾—¼½ªº«■»±?"), "HP West European", 1),
    ("keybcs2", table(0x80, "ČüéďäĎŤčěĚĹÍľĺÄÁÉžŽôöÓůÚýÖÜŠĽÝŘťáíóúňŇŮÔšřŕŔ¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐└┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u{a0}"), "DOS Kamenicky Czech-Slovak", 1),
    ("koi8r", CharsetEncoding::Library(encoding_rs::KOI8_R), "KOI8-R Relcom Russian", 1),
    ("koi8u", CharsetEncoding::Library(encoding_rs::KOI8_U), "KOI8-U Ukrainian", 1),
    ("latin1", CharsetEncoding::Library(encoding_rs::WINDOWS_1252), "cp1252 West European", 1),
    ("latin2", CharsetEncoding::Library(encoding_rs::ISO_8859_2), "ISO 8859-2 Central European", 1),
    ("latin5", CharsetEncoding::Library(encoding_rs::WINDOWS_1254), "ISO 8859-9 Turkish", 1),
    ("latin7", CharsetEncoding::Library(encoding_rs::ISO_8859_13), "ISO 8859-13 Baltic", 1),
    ("macce", table(0x80, "ÄĀāÉĄÖÜáąČäčĆćéŹźĎíďĒēĖóėôöõúĚěü†°Ę£§•¶ß®©™ę¨≠ģĮįĪ≤≥īĶ∂∑łĻļĽľĹĺŅņŃ¬√ńŇ∆«»…\u{a0}ňŐÕőŌ–—“”‘’÷◊ōŔŕŘ‹›řŖŗŠ‚„šŚśÁŤťÍŽžŪÓÔūŮÚůŰűŲųÝýķŻŁżĢˇ"), "Mac Central European", 1),
    ("macroman", CharsetEncoding::Library(encoding_rs::MACINTOSH), "Mac West European", 1),
    ("sjis", CharsetEncoding::Library(encoding_rs::SHIFT_JIS), "Shift-JIS Japanese", 2),
    ("swe7", table(0x40, "ÉABCDEFGHIJKLMNOPQRSTUVWXYZÄÖÅÜ_éabcdefghijklmnopqrstuvwxyzäöåü?"), "7bit Swedish", 1),
    ("tis620", CharsetEncoding::Library(encoding_rs::WINDOWS_874), "TIS620 Thai", 1),
    ("ucs2", CharsetEncoding::Utf16 { little_endian: false, surrogates: false }, "UCS-2 Unicode", 2),
    ("ujis", CharsetEncoding::Library(encoding_rs::EUC_JP), "EUC-JP Japanese", 3),
    ("utf16", CharsetEncoding::Utf16 { little_endian: false, surrogates: true }, "UTF-16 Unicode", 4),
    ("utf16le", CharsetEncoding::Utf16 { little_endian: true, surrogates: true }, "UTF-16LE Unicode", 4),
    ("utf32", CharsetEncoding::Utf32, "UTF-32 Unicode", 4),
    ("utf8mb3", CharsetEncoding::Utf8 { max_bytes: 3 }, "UTF-8 Unicode", 3),
    ("utf8mb4", CharsetEncoding::Utf8 { max_bytes: 4 }, "UTF-8 Unicode", 4),
];

/// Returns a character set's description, and its maximum bytes per character.
pub(crate) fn describe_charset(name: &str) -> Option<(&'static str, u8)> {
    CHARSETS.iter().find(|(known, ..)| *known == name).map(|(.., description, width)| (*description, *width))
}

/// A character set whose encoding differs from UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Charset(CharsetEncoding);

impl Charset {
    /// Looks up a character set by its MySQL name. Returns `None` if it needs no conversion.
    pub fn by_name(name: &str) -> Option<Charset> {
        Self::for_results(name).filter(|charset| !matches!(charset.0, CharsetEncoding::Utf8 { .. }))
    }
    /// Like [`Charset::by_name`], but also for the subsets of UTF-8, which cannot represent every result.
    pub fn for_results(name: &str) -> Option<Charset> {
        let (_, encoding, ..) = CHARSETS.iter().find(|(known, ..)| *known == name)?;
        (*encoding != CharsetEncoding::Utf8 { max_bytes: 4 }).then_some(Charset(*encoding))
    }

    /// Decodes bytes to a UTF-8 string.
    pub fn decode(self, bytes: &[u8]) -> Cow<'_, str> {
        let (first, table) = match self.0 {
            CharsetEncoding::Library(encoding) => return encoding.decode_without_bom_handling(bytes).0,
            CharsetEncoding::SingleByte { first, table } => (first, table),
            CharsetEncoding::Utf8 { .. } => return String::from_utf8_lossy(bytes),
            CharsetEncoding::Utf16 { little_endian, .. } => {
                // If the input has an odd number of bytes, prepend a zero byte to complete the first 16-bit
                // unit.
                let padded = [&[0_u8][..bytes.len() % 2], bytes].concat();
                let unit = |pair: &[u8]| match little_endian {
                    true => u16::from_le_bytes([pair[0], pair[1]]),
                    false => u16::from_be_bytes([pair[0], pair[1]]),
                };
                let units = padded.chunks(2).map(unit);
                return char::decode_utf16(units).map(|c| c.unwrap_or('?')).collect();
            }
            CharsetEncoding::Utf32 => {
                let number =
                    |all: &[u8]| all.iter().fold(0_u32, |number, byte| number << 8 | u32::from(*byte));
                let start = bytes.len() % 4;
                let parts = [&bytes[..start]].into_iter().filter(|part| !part.is_empty());
                let parts = parts.chain(bytes[start..].chunks(4));
                return parts.map(|part| char::from_u32(number(part)).unwrap_or('?')).collect();
            }
        };
        let letter = |byte: &u8| match byte.checked_sub(first) {
            None => char::from(*byte),
            Some(index) => table.chars().nth(index.into()).unwrap_or('?'),
        };
        bytes.iter().map(letter).collect()
    }
    /// Encodes a string, replacing each unrepresentable character with `?`.
    pub fn encode(self, text: &str) -> Cow<'_, [u8]> {
        if self.0.is_ascii_compatible() && text.is_ascii() {
            return Cow::Borrowed(text.as_bytes());
        }
        let (mut out, mut rest) = (Vec::with_capacity(text.len() + 16), text);
        while let Some(at) = self.encode_until_unmappable(rest, &mut out) {
            self.encode_until_unmappable("?", &mut out);
            rest = &rest[rest.ceil_char_boundary(at + 1)..];
        }
        Cow::Owned(out)
    }
    /// Appends encoded bytes up to the first unrepresentable character, and returns that character's offset.
    fn encode_until_unmappable(self, text: &str, out: &mut Vec<u8>) -> Option<usize> {
        let CharsetEncoding::Library(encoding) = self.0 else {
            return text.char_indices().find(|(_, c)| !self.0.encode_char(*c, out)).map(|(at, _)| at);
        };
        let (mut encoder, mut done) = (encoding.new_encoder(), 0);
        loop {
            let rest = &text[done..];
            let capacity = encoder.max_buffer_length_from_utf8_without_replacement(rest.len());
            out.reserve(capacity.unwrap_or(rest.len()) + 1);
            let (result, read) = encoder.encode_from_utf8_to_vec_without_replacement(rest, out, true);
            done += read;
            match result {
                EncoderResult::InputEmpty => return None,
                EncoderResult::OutputFull => {}
                EncoderResult::Unmappable(c) => return Some(done - c.len_utf8()),
            }
        }
    }
}

/// Decodes bytes, or returns `None` if they are invalid in the character set.
pub fn decode_exactly(charset: &str, bytes: &[u8]) -> Option<String> {
    let Some(charset) = Charset::for_results(charset) else { return String::from_utf8(bytes.to_vec()).ok() };
    let text = charset.decode(bytes);
    // UTF-16 and UTF-32 are padded with leading zeros.
    charset.encode(&text).strip_suffix(bytes)?.iter().all(|byte| *byte == 0).then(|| text.to_string())
}

/// Returns whether clients may send statements in this character set.
pub fn is_valid_client_charset(charset: &str) -> bool {
    !matches!(
        Charset::by_name(charset),
        Some(Charset(CharsetEncoding::Utf16 { .. } | CharsetEncoding::Utf32))
    )
}

/// Returns the byte offset of the first character that a character set cannot represent.
pub fn first_unrepresentable(charset: &str, text: &str) -> Option<usize> {
    let charset = Charset::for_results(charset)?;
    match charset.0 {
        encoding if encoding.is_ascii_compatible() && text.is_ascii() => None,
        CharsetEncoding::Utf8 { max_bytes } => {
            text.char_indices().find(|(_, c)| c.len_utf8() > max_bytes).map(|(at, _)| at)
        }
        _ => charset.encode_until_unmappable(text, &mut Vec::new()),
    }
}

/// Returns how many leading characters of a string fit into `max_bytes` when they are encoded in a character set.
pub fn count_fitting_chars(charset: &str, text: &str, max_bytes: usize) -> usize {
    let Some(charset) = Charset::by_name(charset) else {
        return text[..text.floor_char_boundary(max_bytes)].chars().count();
    };
    if charset.encode(text).len() <= max_bytes {
        return text.chars().count();
    }
    let mut bytes = 0;
    let fits = |c: &char| {
        bytes += charset.encode(c.encode_utf8(&mut [0; 4])).len();
        bytes <= max_bytes
    };
    text.chars().take_while(fits).count()
}

/// Replaces each character that a character set cannot represent with `?`.
pub fn replace_unrepresentable<'t>(charset: &str, text: &'t str) -> Cow<'t, str> {
    if first_unrepresentable(charset, text).is_none() {
        return Cow::Borrowed(text);
    }
    let one =
        |c: char| if first_unrepresentable(charset, c.encode_utf8(&mut [0; 4])).is_some() { '?' } else { c };
    Cow::Owned(text.chars().map(one).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_character_is_wider_than_its_character_set_says() {
        // Every 31st code point, so that all blocks are sampled.
        for c in ('\0'..='\u{2ffff}').step_by(31) {
            for (name, encoding, _, width) in CHARSETS.iter().filter(|(name, ..)| *name != "binary") {
                let bytes = Charset(*encoding).encode(&c.to_string()).len();
                assert!(bytes <= usize::from(*width), "{c:?} has {bytes} bytes in {name}");
            }
        }
    }

    #[test]
    fn strings_round_trip_through_charsets() {
        let wide = [("utf16", "a😀"), ("utf16le", "a😀"), ("utf32", "a😀"), ("ucs2", "日")];
        let narrow = [("cp850", "a£"), ("swe7", "Öl"), ("macce", "ł"), ("armscii8", "Ա")];
        let known = [("latin1", "été €"), ("cp1251", "Привет"), ("sjis", "日本語"), ("gbk", "中文")];
        for (name, text) in known.into_iter().chain(narrow).chain(wide) {
            let charset = Charset::by_name(name).expect("known");
            assert_eq!(charset.decode(&charset.encode(text)), text, "{name}");
        }
        let ucs2 = Charset::by_name("ucs2").expect("known");
        assert_eq!((&*ucs2.encode("a😀"), &*ucs2.decode(b"a")), ([0, b'a', 0, b'?'].as_slice(), "a"));
        let latin1 = Charset::by_name("latin1").expect("known");
        assert_eq!(*latin1.encode("é日z"), [0xe9, b'?', b'z']);
        assert_eq!(Charset::by_name("utf8mb4"), None);
        assert_eq!(
            (first_unrepresentable("latin1", "é日"), first_unrepresentable("utf8mb3", "日😀")),
            (Some(2), Some(3))
        );
        assert_eq!(
            (replace_unrepresentable("latin1", "é日z"), replace_unrepresentable("ascii", "é")),
            ("é?z".into(), "?".into())
        );
    }
}
