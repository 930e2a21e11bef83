//! Character sets. Text is UTF-8 in here; clients and literals may use others.

use std::borrow::Cow;

use encoding_rs::{EncoderResult, Encoding};

/// How a character set has its characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Known(&'static Encoding),
    /// A byte each: from `first` on these letters, before it what Unicode has there.
    Letters {
        first: u8,
        letters: &'static str,
    },
    /// Two bytes each; with `pairs` four for those that need them.
    Utf16 {
        little: bool,
        pairs: bool,
    },
    Utf32,
}

const fn letters(first: u8, letters: &'static str) -> Form {
    Form::Letters { first, letters }
}

impl Form {
    /// Whether ASCII is itself there.
    fn has_ascii(self) -> bool {
        matches!(self, Self::Known(_) | Self::Letters { first: 0x80.., .. })
    }
    /// Appends the bytes of a character of a form that is not `Known`; false if there are none.
    fn push(self, c: char, out: &mut Vec<u8>) -> bool {
        match self {
            Self::Letters { first, .. } if c < char::from(first) => out.push(c as u8),
            Self::Letters { first, letters } => {
                match letters.chars().zip(first..=u8::MAX).find(|(l, _)| *l == c) {
                    Some((_, byte)) => out.push(byte),
                    None => return false,
                }
            }
            Self::Utf16 { pairs: false, .. } if c > '\u{ffff}' => return false,
            Self::Utf16 { little, .. } => {
                let bytes = |unit: &mut u16| if little { unit.to_le_bytes() } else { unit.to_be_bytes() };
                out.extend(c.encode_utf16(&mut [0; 2]).iter_mut().flat_map(bytes));
            }
            Self::Utf32 => out.extend(u32::from(c).to_be_bytes()),
            Self::Known(_) => return false,
        }
        true
    }
}

/// Those that are not UTF-8, `binary` or a part of both: MySQL's name, what it is, a description and the longest character.
#[rustfmt::skip]
pub const OTHERS: &[(&str, Form, &str, i64)] = &[
    ("armscii8", letters(0xa0, "\u{a0}❁§։)(»«—.՝,-՟…՜՛՞ԱաԲբԳգԴդԵեԶզԷէԸըԹթԺժԻիԼլԽխԾծԿկՀհՁձՂղՃճՄմՅյՆնՇշՈոՉչՊպՋջՌռՍսՎվՏտՐրՑցՒւՓփՔքՕօՖֆ’'"), "ARMSCII-8 Armenian", 1),
    ("big5", Form::Known(encoding_rs::BIG5), "Big5 Traditional Chinese", 2),
    ("cp1250", Form::Known(encoding_rs::WINDOWS_1250), "Windows Central European", 1),
    ("cp1251", Form::Known(encoding_rs::WINDOWS_1251), "Windows Cyrillic", 1),
    ("cp1256", Form::Known(encoding_rs::WINDOWS_1256), "Windows Arabic", 1),
    ("cp1257", Form::Known(encoding_rs::WINDOWS_1257), "Windows Baltic", 1),
    ("cp850", letters(0x80, "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐└┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u{ad}±‗¾¶§÷¸°¨·¹³²■\u{a0}"), "DOS West European", 1),
    ("cp852", letters(0x80, "ÇüéâäůćçłëŐőîŹÄĆÉĹĺôöĽľŚśÖÜŤťŁ×čáíóúĄąŽžĘę¬źČş«»░▒▓│┤ÁÂĚŞ╣║╗╝Żż┐└┴┬├─┼Ăă╚╔╩╦╠═╬¤đĐĎËďŇÍÎě┘┌█▄ŢŮ▀ÓßÔŃńňŠšŔÚŕŰýÝţ´\u{ad}˝˛ˇ˘§÷¸°¨˙űŘř■\u{a0}"), "DOS Central European", 1),
    ("cp866", Form::Known(encoding_rs::IBM866), "DOS Russian", 1),
    ("cp932", Form::Known(encoding_rs::SHIFT_JIS), "SJIS for Windows Japanese", 2),
    ("dec8", letters(0xa0, "\u{a0}¡¢£?¥?§¤©ª«????°±²³?µ¶·?¹º»¼½?¿ÀÁÂÃÄÅÆÇÈÉÊËÌÍÎÏ?ÑÒÓÔÕÖŒØÙÚÛÜŸ?ßàáâãäåæçèéêëìíîï?ñòóôõöœøùúûüÿ??"), "DEC West European", 1),
    ("eucjpms", Form::Known(encoding_rs::EUC_JP), "UJIS for Windows Japanese", 3),
    ("euckr", Form::Known(encoding_rs::EUC_KR), "EUC-KR Korean", 2),
    ("gb18030", Form::Known(encoding_rs::GB18030), "China National Standard GB18030", 4),
    ("gb2312", Form::Known(encoding_rs::GBK), "GB2312 Simplified Chinese", 2),
    ("gbk", Form::Known(encoding_rs::GBK), "GBK Simplified Chinese", 2),
    ("geostd8", letters(0x80, "€?‚?„…†‡?‰?‹?????‘’“”•–—???›????\u{a0}¡¢£¤¥¦§¨©ª«¬\u{ad}®¯°±²³´µ¶·¸¹º»¼½¾¿აბგდევზჱთიკლმნჲოპჟრსტჳუფქღყშჩცძწჭხჴჯჰჵ???????????????????????№??"), "GEOSTD8 Georgian", 1),
    ("greek", Form::Known(encoding_rs::ISO_8859_7), "ISO 8859-7 Greek", 1),
    ("hebrew", Form::Known(encoding_rs::ISO_8859_8), "ISO 8859-8 Hebrew", 1),
    ("hp8", letters(0xa0, "\u{a0}ÀÂÈÊËÎÏ´ˋˆ¨˜ÙÛ₤¯Ýý°ÇçÑñ¡¿¤£¥§ƒ¢âêôûáéóúàèòùäëöüÅîØÆåíøæÄìÖÜÉïßÔÁÃãÐðÍÌÓÒÕõŠšÚŸÿÞþ·µ¶¾—¼½ªº«■»±?"), "HP West European", 1),
    ("keybcs2", letters(0x80, "ČüéďäĎŤčěĚĹÍľĺÄÁÉžŽôöÓůÚýÖÜŠĽÝŘťáíóúňŇŮÔšřŕŔ¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐└┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u{a0}"), "DOS Kamenicky Czech-Slovak", 1),
    ("koi8r", Form::Known(encoding_rs::KOI8_R), "KOI8-R Relcom Russian", 1),
    ("koi8u", Form::Known(encoding_rs::KOI8_U), "KOI8-U Ukrainian", 1),
    ("latin1", Form::Known(encoding_rs::WINDOWS_1252), "cp1252 West European", 1),
    ("latin2", Form::Known(encoding_rs::ISO_8859_2), "ISO 8859-2 Central European", 1),
    ("latin5", Form::Known(encoding_rs::WINDOWS_1254), "ISO 8859-9 Turkish", 1),
    ("latin7", Form::Known(encoding_rs::ISO_8859_13), "ISO 8859-13 Baltic", 1),
    ("macce", letters(0x80, "ÄĀāÉĄÖÜáąČäčĆćéŹźĎíďĒēĖóėôöõúĚěü†°Ę£§•¶ß®©™ę¨≠ģĮįĪ≤≥īĶ∂∑łĻļĽľĹĺŅņŃ¬√ńŇ∆«»…\u{a0}ňŐÕőŌ–—“”‘’÷◊ōŔŕŘ‹›řŖŗŠ‚„šŚśÁŤťÍŽžŪÓÔūŮÚůŰűŲųÝýķŻŁżĢˇ"), "Mac Central European", 1),
    ("macroman", Form::Known(encoding_rs::MACINTOSH), "Mac West European", 1),
    ("sjis", Form::Known(encoding_rs::SHIFT_JIS), "Shift-JIS Japanese", 2),
    ("swe7", letters(0x40, "ÉABCDEFGHIJKLMNOPQRSTUVWXYZÄÖÅÜ_éabcdefghijklmnopqrstuvwxyzäöåü?"), "7bit Swedish", 1),
    ("tis620", Form::Known(encoding_rs::WINDOWS_874), "TIS620 Thai", 1),
    ("ucs2", Form::Utf16 { little: false, pairs: false }, "UCS-2 Unicode", 2),
    ("ujis", Form::Known(encoding_rs::EUC_JP), "EUC-JP Japanese", 3),
    ("utf16", Form::Utf16 { little: false, pairs: true }, "UTF-16 Unicode", 4),
    ("utf16le", Form::Utf16 { little: true, pairs: true }, "UTF-16LE Unicode", 4),
    ("utf32", Form::Utf32, "UTF-32 Unicode", 4),
];

/// A character set whose bytes are not those of the same text in UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Charset(Form);

impl Charset {
    /// By MySQL's name; `None` for those that need no conversion.
    pub fn by_name(name: &str) -> Option<Charset> {
        OTHERS.iter().find(|(known, ..)| *known == name).map(|(_, form, ..)| Charset(*form))
    }
    /// What the bytes say.
    pub fn decode(self, bytes: &[u8]) -> Cow<'_, str> {
        let (first, letters) = match self.0 {
            Form::Known(encoding) => return encoding.decode_without_bom_handling(bytes).0,
            Form::Letters { first, letters } => (first, letters),
            Form::Utf16 { little, .. } => {
                // A first byte that is missing is zero.
                let padded = [&[0_u8][..bytes.len() % 2], bytes].concat();
                let unit = |pair: &[u8]| match little {
                    true => u16::from_le_bytes([pair[0], pair[1]]),
                    false => u16::from_be_bytes([pair[0], pair[1]]),
                };
                let units = padded.chunks(2).map(unit);
                return char::decode_utf16(units).map(|c| c.unwrap_or('?')).collect();
            }
            Form::Utf32 => {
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
            Some(place) => letters.chars().nth(place.into()).unwrap_or('?'),
        };
        bytes.iter().map(letter).collect()
    }
    /// The bytes of a text; a question mark for every character that the set has not.
    pub fn encode(self, text: &str) -> Cow<'_, [u8]> {
        if self.0.has_ascii() && text.is_ascii() {
            return Cow::Borrowed(text.as_bytes());
        }
        let (mut out, mut rest) = (Vec::with_capacity(text.len() + 16), text);
        while let Some(at) = self.push(rest, &mut out) {
            self.push("?", &mut out);
            rest = &rest[rest.ceil_char_boundary(at + 1)..];
        }
        Cow::Owned(out)
    }
    /// Appends the bytes of a text up to the first character that the set has not, whose place it gives.
    fn push(self, text: &str, out: &mut Vec<u8>) -> Option<usize> {
        let Form::Known(encoding) = self.0 else {
            return text.char_indices().find(|(_, c)| !self.0.push(*c, out)).map(|(at, _)| at);
        };
        let (mut encoder, mut done) = (encoding.new_encoder(), 0);
        loop {
            let rest = &text[done..];
            let room = encoder.max_buffer_length_from_utf8_without_replacement(rest.len());
            out.reserve(room.unwrap_or(rest.len()) + 1);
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

/// Whether clients can write statements in a character set.
pub fn is_spoken(charset: &str) -> bool {
    !matches!(Charset::by_name(charset), Some(Charset(Form::Utf16 { .. } | Form::Utf32)))
}

/// The place of the first character that a character set does not have.
pub fn first_misfit(charset: &str, text: &str) -> Option<usize> {
    let other = Charset::by_name(charset);
    if text.is_ascii() && other.is_none_or(|other| other.0.has_ascii()) {
        return None;
    }
    if let Some(other) = other {
        return other.push(text, &mut Vec::new());
    }
    let longest = match charset {
        "ascii" => 1,
        "utf8mb3" => 3,
        _ => 4,
    };
    text.char_indices().find(|(_, c)| c.len_utf8() > longest).map(|(at, _)| at)
}

/// A text with a question mark for every character that a character set does not have.
pub fn fitted<'t>(charset: &str, text: &'t str) -> Cow<'t, str> {
    if first_misfit(charset, text).is_none() {
        return Cow::Borrowed(text);
    }
    let one = |c: char| if first_misfit(charset, c.encode_utf8(&mut [0; 4])).is_some() { '?' } else { c };
    Cow::Owned(text.chars().map(one).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_goes_there_and_back() {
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
        assert_eq!((first_misfit("latin1", "é日"), first_misfit("utf8mb3", "日😀")), (Some(2), Some(3)));
        assert_eq!((fitted("latin1", "é日z"), fitted("ascii", "é")), ("é?z".into(), "?".into()));
    }
}
