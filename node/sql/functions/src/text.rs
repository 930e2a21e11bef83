//! Strings.

use node_sql_catalog::context::Context;
use node_sql_catalog::encoding::Cell;
use node_sql_types::charset::{Charset, fitted};
use node_sql_types::collation::{Comparison, compare, comparison_named, push_weights};
use node_sql_types::error::SqlError;
use node_sql_types::like::like_matches_until;
use node_sql_types::literals::hex_text;
use node_sql_types::types::Value;

use super::raw::{Args, Outcome, Scalar, Stop};
use super::signature::{Function, Operands, function};
use super::warn_of_cut;

/// MySQL's, each with what evaluates it.
pub(super) const FUNCTIONS: &[Function] = &[
    function("ascii(bytes) int 3", |args, _| {
        Ok(Value::Int(args.bytes(0)?.first().map_or(0, |b| i64::from(*b))))
    }),
    function("bit_length(bytes) int 10", |args, _| Ok(Value::Int(args.bytes(0)?.len() as i64 * 8))),
    function("char_length character_length(text) int 10", |args, _| {
        Ok(match args.get(0) {
            Cell::Bytes(bytes) => Value::Int(bytes.len() as i64),
            _ => Value::Int(args.text(0)?.chars().count() as i64),
        })
    }),
    function("concat_ws(text, text, …) like, as any", |args, _| {
        let separator = args.bytes(0)?;
        let parts: Vec<_> = (1..args.len()).filter_map(|at| args.bytes(at).ok()).collect();
        args.fits("concat_ws", joined_bytes(&parts, separator.len()))?;
        Ok(text_or_bytes(parts.join(&*separator)))
    })
    .length(|it| Some(joined(it, it.characters(0)))),
    function("elt(whole, text, …) like?, as any", |args, _| {
        let at = usize::try_from(args.int(0)?).ok().filter(|at| *at >= 1).ok_or(Stop::Null)?;
        Ok(match args.get(at) {
            Cell::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
            _ => args.text(at)?.into_owned().into(),
        })
    })
    .length(|it| (1..it.0.len()).map(|at| it.characters(at)).max()),
    function("export_set(text, text, text[, text, text]) like?, as any", export_set).length(|it| {
        let separator = if it.0.len() > 3 { it.characters(3) } else { 1 };
        Some(it.characters(1).max(it.characters(2)) * 64 + separator * 63)
    }),
    function("hex(bytes) text", |args, _| {
        Ok(Value::Text(match args.get(0) {
            Cell::Text(bytes) | Cell::Bytes(bytes) => {
                args.fits_in_memory(bytes.len() * 2)?;
                hex_text(bytes)
            }
            _ => format!("{:X}", args.int(0)?),
        }))
    })
    .length(|it| Some(it.bytes(0) * 2)),
    function("insert(text, whole, whole, text) like, as first", insert)
        .length(|it| Some(it.characters(0) + it.characters(3))),
    // A letter becomes one letter: `ß` has no other.
    function("lcase lower(text) like", |args, _| letters(args, |c| c.to_lowercase().next().unwrap_or(c))),
    function("left(text, whole) like", |args, _| {
        let count = count(args, 1)?;
        Ok(cut(args.get(0), |length| 0..count.min(length)))
    })
    .length(|it| Some(it.characters(0).min(it.number(1).unwrap_or(u64::MAX)))),
    function("length octet_length(bytes) int 10", |args, _| Ok(Value::Int(args.bytes(0)?.len() as i64))),
    function("lpad(text, whole, text) like, as first", |args, _| {
        padded(args, |filling, text| filling + text)
    })
    .length(|it| it.number(1)),
    function("ltrim(text) like", |args, _| {
        Ok(of_units(args, units(args, 0)?.trim_start_matches(' ').to_owned()))
    }),
    function("make_set(whole, text, …) like, as any", |args, _| {
        let bits = args.int(0)?;
        let chosen = (1..args.len().min(65)).filter(|n| bits >> (n - 1) & 1 == 1);
        let parts: Vec<_> = chosen.filter_map(|n| args.get(n).text()).collect();
        args.fits_in_memory(parts.iter().map(|part| part.len() + 1).sum())?;
        Ok(parts.join(",").into())
    })
    .length(|it| Some(joined(it, 1))),
    function("mid substr substring(text, whole[, whole]) like", substring).length(part),
    function("ord(bytes) int?", |args, _| {
        if let Cell::Bytes(bytes) = args.get(0) {
            return Ok(Value::Int(bytes.first().map_or(0, |byte| i64::from(*byte))));
        }
        let text = args.text(0)?;
        let first = text.chars().next().map_or(0, char::len_utf8);
        Ok(Value::Int(text.bytes().take(first).fold(0, |n, b| n << 8 | i64::from(b))))
    }),
    function("quote(text) like", quote).length(|it| Some(it.characters(0) * 2 + 2)),
    function("repeat(text, whole) like", |args, _| {
        let (bytes, count) = (args.bytes(0)?, count(args, 1)?);
        args.fits("repeat", bytes.len().saturating_mul(count))?;
        Ok(if is_binary(args) {
            Value::Bytes(bytes.repeat(count))
        } else {
            args.text(0)?.repeat(count).into()
        })
    })
    .length(|it| Some(it.characters(0) * it.number(1)?)),
    function("replace(text, text, text) like, as first", replace).length(length_of_replaced),
    function("reverse(text) like", |args, _| Ok(of_units(args, units(args, 0)?.chars().rev().collect()))),
    function("right(text, whole) like", |args, _| {
        let count = count(args, 1)?;
        Ok(cut(args.get(0), |length| length.saturating_sub(count)..length))
    })
    .length(|it| Some(it.characters(0).min(it.number(1).unwrap_or(u64::MAX)))),
    function("rpad(text, whole, text) like, as first", |args, _| {
        padded(args, |filling, text| text.to_owned() + &filling)
    })
    .length(|it| it.number(1)),
    function("rtrim(text) like", |args, _| {
        Ok(of_units(args, units(args, 0)?.trim_end_matches(' ').to_owned()))
    }),
    function("soundex(text) like", soundex).length(|it| Some(it.characters(0).max(4))),
    function("space(whole) letters", |args, _| {
        let count = count(args, 0)?;
        args.fits("space", count)?;
        Ok(" ".repeat(count).into())
    })
    .length(|it| it.number(0)),
    function("substring_index(text, text, whole) like, as first", substring_index),
    function("ucase upper(text) like", |args, _| {
        letters(args, |c| match (c.to_uppercase().next(), c.to_uppercase().len()) {
            (Some(upper), 1) => upper,
            _ => c,
        })
    }),
    function("unhex(text) blob?", |args, _| {
        let text = args.text(0)?;
        unhex(&if text.len() % 2 == 1 { format!("0{text}") } else { text.into_owned() })
    })
    .length(|it| Some(it.bytes(0).div_ceil(2))),
];

/// What the translator asks for beside them.
pub(super) const HELPERS: &[(&str, Scalar)] = &[
    // `bits(operator, a, b)` of binary strings that are as long
    ("binary_bits", binary_bits),
    // `bit_bytes(number, how many)` of a BIT
    ("bit_bytes", |args, _| {
        let (number, length) = (args.int(0)?, count(args, 1)?.min(8));
        Ok(Value::Bytes(number.to_be_bytes()[8 - length..].to_vec()))
    }),
    // `bytes_in(charset, text)`
    ("bytes_in", |args, _| {
        let text = args.text(1)?;
        let charset = Charset::by_name(&args.text(0)?);
        Ok(Value::Bytes(charset.map_or_else(|| text.as_bytes().to_vec(), |c| c.encode(&text).into_owned())))
    }),
    ("cast_binary", cast_binary),
    ("cast_char", |args, ctx| {
        let (text, length) = (args.text(0)?, count(args, 1)?);
        let Some((end, _)) = text.char_indices().nth(length) else { return Ok(text.into_owned().into()) };
        warn_of_cut(ctx, &format!("CHAR({length})"), &text);
        Ok(text[..end].into())
    }),
    ("distinct_key", distinct_key),
    ("find_in_set", find_in_set),
    // `fitted(charset, text)`
    ("fitted", |args, _| Ok(fitted(&args.text(0)?, &args.text(1)?).into_owned().into())),
    // The values of one row of GROUP_CONCAT, which `group_concat_max_len` limits instead of the packet.
    ("group_concat_row", |args, _| concat(args, |bytes| args.fits_in_memory(bytes))),
    // `in_length(text, length, column)`: as strict as a column of a table.
    ("in_length", |args, ctx| {
        let (text, length) = (args.text(0)?, count(args, 1)?);
        match text.char_indices().nth(length) {
            None => Ok(text.into_owned().into()),
            Some(_) if ctx.session.lock().variables.strict() => {
                Err(SqlError::too_long(&args.text(2)?, 1).into())
            }
            Some((end, _)) => Ok(text[..end].into()),
        }
    }),
    ("my_bytes", |args, _| Ok(Value::Bytes(args.bytes(0)?.into_owned()))),
    ("my_char", char_of),
    ("my_concat", |args, _| concat(args, |bytes| args.fits("concat", bytes))),
    ("my_like", like),
    ("my_locate", locate),
    ("my_strcmp", |args, _| {
        let (a, b, collation) = (args.bytes(0)?, args.bytes(1)?, args.text(2)?);
        Ok(Value::Int(compare(comparison_of(&collation), &a, &b) as i64))
    }),
    ("my_text", |args, _| Ok(args.text(0)?.into_owned().into())),
    ("my_trim", trim),
    ("text_in", text_in),
    ("weight_string", |args, _| {
        let weights = weights(&args.bytes(0)?, &args.text(1)?);
        args.fits("weight_string", weights.len())?;
        Ok(Value::Bytes(weights))
    }),
];

/// `fits` checks the length of the result before it is built.
fn concat(args: &Args<'_>, fits: impl Fn(usize) -> Outcome<()>) -> Outcome {
    let parts = (0..args.len()).map(|at| args.bytes(at)).collect::<Outcome<Vec<_>>>()?;
    fits(joined_bytes(&parts, 0))?;
    Ok(text_or_bytes(parts.concat()))
}

/// The length of strings that are joined by a separator of so many bytes.
fn joined_bytes(parts: &[impl AsRef<[u8]>], separator: usize) -> usize {
    let separators = separator.saturating_mul(parts.len().saturating_sub(1));
    parts.iter().fold(separators, |sum, part| sum.saturating_add(part.as_ref().len()))
}

/// As long as all that MAKE_SET and CONCAT_WS join, with so much between each two.
fn joined(operands: &Operands<'_>, between: u64) -> u64 {
    let texts = 1..operands.0.len();
    between * (texts.len() as u64).saturating_sub(1) + texts.map(|at| operands.characters(at)).sum::<u64>()
}

/// SUBSTRING.
fn part(operands: &Operands<'_>) -> Option<u64> {
    let characters = operands.characters(0);
    let rest = match operands.0.get(1)?.number() {
        Some(from @ 1..) => characters.saturating_sub(from as u64 - 1),
        Some(from) => characters.min(from.unsigned_abs()),
        None => characters,
    };
    Some(rest.min(operands.number(2).unwrap_or(u64::MAX)))
}

fn length_of_replaced(operands: &Operands<'_>) -> Option<u64> {
    let written = |at| operands.text(at).map(|text| text.chars().count() as u64);
    let (characters, from, to) = (operands.characters(0), written(1)?, written(2)?);
    Some(if from == 0 || to <= from { characters } else { (characters * to).div_ceil(from) })
}

/// Binary strings need not be text.
pub(super) fn text_or_bytes(bytes: Vec<u8>) -> Value {
    String::from_utf8(bytes).map_or_else(|error| Value::Bytes(error.into_bytes()), Value::Text)
}

fn comparison_of(name: &str) -> Comparison {
    comparison_named(name).unwrap_or(Comparison::Binary)
}

/// Bytes that compare as a string does in a collation.
pub(super) fn weights(text: &[u8], collation: &str) -> Vec<u8> {
    let mut weights = Vec::new();
    push_weights(comparison_of(collation), text, &mut weights);
    weights
}

/// A number of characters or bytes: none if it is below zero.
pub(super) fn count(args: &Args<'_>, at: usize) -> Outcome<usize> {
    Ok(usize::try_from(args.int(at)?).unwrap_or(0))
}

/// Changes the letters of text; bytes have none.
fn letters(args: &Args<'_>, change: fn(char) -> char) -> Outcome {
    Ok(match args.get(0) {
        Cell::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
        _ => args.text(0)?.chars().map(change).collect::<String>().into(),
    })
}

/// Cuts characters out of text, or bytes out of bytes.
fn cut(arg: Cell<'_>, range: impl Fn(usize) -> std::ops::Range<usize>) -> Value {
    if let Cell::Bytes(bytes) = arg {
        return Value::Bytes(bytes[range(bytes.len())].to_vec());
    }
    let Some(text) = arg.text() else { return Value::Null };
    let range = range(text.chars().count());
    Value::Text(text.chars().skip(range.start).take(range.len()).collect())
}

fn substring(args: &Args<'_>, _: &Context) -> Outcome {
    let from = args.int(1)?;
    let count = if args.len() > 2 { args.int(2)?.max(0) } else { i64::MAX };
    Ok(cut(args.get(0), |length| {
        let length = length as i64;
        let start = if from > 0 { from - 1 } else { length + from };
        if from == 0 || start < 0 || start >= length {
            return 0..0;
        }
        start as usize..start.saturating_add(count).min(length) as usize
    }))
}

fn substring_index(args: &Args<'_>, _: &Context) -> Outcome {
    let (text, delimiter, count) = (units(args, 0)?, units(args, 1)?, args.int(2)?);
    if delimiter.is_empty() || count == 0 {
        return Ok("".into());
    }
    let wanted = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    let found = if count > 0 {
        text.match_indices(&*delimiter).nth(wanted - 1).map(|(at, _)| &text[..at])
    } else {
        text.rmatch_indices(&*delimiter).nth(wanted - 1).map(|(at, _)| &text[at + delimiter.len()..])
    };
    Ok(of_units(args, found.unwrap_or(&text).to_owned()))
}

/// `my_trim(text, what, side)`.
fn trim(args: &Args<'_>, _: &Context) -> Outcome {
    let (text, what, side) = (units(args, 0)?, units(args, 1)?, args.text(2)?);
    let mut rest: &str = &text;
    if !what.is_empty() {
        while side != "TRAILING" && rest.starts_with(&*what) {
            rest = &rest[what.len()..];
        }
        while side != "LEADING" && rest.ends_with(&*what) {
            rest = &rest[..rest.len() - what.len()];
        }
    }
    Ok(of_units(args, rest.to_owned()))
}

fn replace(args: &Args<'_>, _: &Context) -> Outcome {
    let (text, from, to) = (units(args, 0)?, units(args, 1)?, units(args, 2)?);
    if from.is_empty() {
        return Ok(of_units(args, text));
    }
    let (all, old, new) = (args.bytes(0)?.len(), args.bytes(1)?.len(), args.bytes(2)?.len());
    if new > old {
        let growth = text.matches(&*from).count().saturating_mul(new - old);
        if growth > 0 {
            args.fits("replace", growth.saturating_add(all))?;
        }
    }
    Ok(of_units(args, text.replace(&*from, &to)))
}

/// `text_in(charset, bytes)`
fn text_in(args: &Args<'_>, _: &Context) -> Outcome {
    let (charset, bytes) = (args.text(0)?, args.bytes(1)?);
    let width = match &*charset {
        "utf16" | "ucs2" => 2,
        "utf32" => 4,
        other => match Charset::by_name(other) {
            Some(charset) => return Ok(charset.decode(&bytes).into_owned().into()),
            None => return String::from_utf8(bytes.into_owned()).map(Value::Text).map_err(|_| Stop::Null),
        },
    };
    // Zeros in front may be missing.
    let missing = bytes.len().next_multiple_of(width) - bytes.len();
    let whole = [&[0; 4][..missing], &bytes].concat();
    let units = whole.chunks(width).map(|unit| unit.iter().fold(0, |all, byte| all << 8 | u32::from(*byte)));
    let text: Option<String> = match width {
        2 => char::decode_utf16(units.map(|unit| unit as u16)).collect::<Result<_, _>>().ok(),
        _ => units.map(char::from_u32).collect(),
    };
    text.map(Value::Text).ok_or(Stop::Null)
}

/// Whether an argument is binary: then so are all, and what is made of them.
fn is_binary(args: &Args<'_>) -> bool {
    args.iter().any(|arg| matches!(arg, Cell::Bytes(_)))
}

/// An argument beside others, one of which may be binary: then its bytes, each as the character with its number.
fn units(args: &Args<'_>, at: usize) -> Outcome<String> {
    if is_binary(args) { byte_units(args, at) } else { Ok(args.text(at)?.into_owned()) }
}

fn byte_units(args: &Args<'_>, at: usize) -> Outcome<String> {
    Ok(args.bytes(at)?.iter().map(|byte| char::from(*byte)).collect())
}

/// What is made of them.
fn of_units(args: &Args<'_>, text: String) -> Value {
    match is_binary(args) {
        true => Value::Bytes(text.chars().map(|c| c as u8).collect()),
        false => Value::Text(text),
    }
}

/// `lpad(text, length, pad)`, `rpad(…)`: `join` puts what is missing beside the text.
fn padded(args: &Args<'_>, join: fn(String, &str) -> String) -> Outcome {
    let (text, length, pad) = (units(args, 0)?, args.int(1)?, units(args, 2)?);
    let length = usize::try_from(length).map_err(|_| Stop::Null)?;
    let have = text.chars().count();
    if length > have {
        let (missing, pad_units) = (length - have, pad.chars().count().max(1));
        let width = |unit: char| if is_binary(args) { 1 } else { unit.len_utf8() };
        let last: usize = pad.chars().take(missing % pad_units).map(width).sum();
        let whole = (missing / pad_units).saturating_mul(args.bytes(2)?.len().max(1));
        args.fits(args.name(), whole.saturating_add(last + args.bytes(0)?.len()))?;
    }
    let text = if length <= have {
        text.chars().take(length).collect()
    } else if pad.is_empty() {
        String::new()
    } else {
        join(pad.chars().cycle().take(length - have).collect(), &text)
    };
    Ok(of_units(args, text))
}

/// `my_locate(needle, text, from, collation)`: as in MySQL only what has as many bytes is found, `É` by `é` but not by `e`.
fn locate(args: &Args<'_>, _: &Context) -> Outcome {
    let (needle, text, from) = (args.text(0)?, args.text(1)?, args.int(2)?);
    let comparison = comparison_of(&args.text(3)?);
    let Ok(skipped) = usize::try_from(from.saturating_sub(1)) else { return Ok(Value::Int(0)) };
    let starts = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    let is_there = |at: usize| {
        let part = text.get(at..at + needle.len());
        part.is_some_and(|part| compare(comparison, part.as_bytes(), needle.as_bytes()).is_eq())
    };
    let found = (1..).zip(starts).skip(skipped).find(|(_, at)| args.kill().is_set() || is_there(*at));
    args.kill().check()?;
    Ok(Value::Int(found.map_or(0, |(number, _)| number)))
}

/// `my_like(text, pattern, escape, collation)`; instead of a collation `bytes`, each of which is a character.
fn like(args: &Args<'_>, _: &Context) -> Outcome {
    let escape = args.get(2).text().and_then(|e| e.chars().next());
    let collation = args.text(3)?;
    let killed = || args.kill().is_set();
    let matches = if collation == "bytes" {
        like_matches_until(&byte_units(args, 0)?, &byte_units(args, 1)?, escape, None, killed)
    } else {
        let by = comparison_named(&collation).filter(|_| collation.starts_with("ci"));
        like_matches_until(&args.text(0)?, &args.text(1)?, escape, by, killed)
    };
    args.kill().check()?;
    Ok(matches.into())
}

/// The bytes of numbers, without leading zeros.
fn char_of(args: &Args<'_>, _: &Context) -> Outcome {
    let mut all = Vec::new();
    for value in args.iter().filter_map(Cell::int) {
        let bytes = (value as u32).to_be_bytes();
        let from = bytes.iter().position(|b| *b != 0).unwrap_or(3);
        all.extend_from_slice(&bytes[from..]);
    }
    Ok(Value::Bytes(all))
}

/// The bytes of an even number of hexadecimal digits; NULL if there is anything else.
pub(super) fn unhex(text: &str) -> Outcome {
    let digits: Option<Vec<u8>> = text.chars().map(|c| c.to_digit(16).map(|d| d as u8)).collect();
    Ok(Value::Bytes(digits.ok_or(Stop::Null)?.chunks(2).map(|p| p[0] << 4 | p[1]).collect()))
}

fn binary_bits(args: &Args<'_>, _: &Context) -> Outcome {
    let (a, b) = (args.bytes(1)?, args.bytes(2)?);
    if a.len() != b.len() {
        return Err(SqlError::invalid_bitwise_operands_size().into());
    }
    let of: fn(u8, u8) -> u8 = match &*args.text(0)? {
        "&" => |a, b| a & b,
        "|" => |a, b| a | b,
        "~" => |a, _| !a,
        _ => |a, b| a ^ b,
    };
    Ok(Value::Bytes(a.iter().zip(&*b).map(|(a, b)| of(*a, *b)).collect()))
}

fn quote(args: &Args<'_>, _: &Context) -> Outcome {
    let Ok(text) = units(args, 0) else { return Ok("NULL".into()) };
    let bytes = args.bytes(0)?;
    let escapes = bytes.iter().filter(|byte| matches!(byte, b'\'' | b'\\' | 0 | 0x1a)).count();
    args.fits("quote", bytes.len() + escapes + 2)?;
    let mut all = String::from("'");
    for c in text.chars() {
        match c {
            '\'' | '\\' => all.extend(['\\', c]),
            '\0' => all.push_str("\\0"),
            '\u{1a}' => all.push_str("\\Z"),
            c => all.push(c),
        }
    }
    all.push('\'');
    Ok(of_units(args, all))
}

/// `find_in_set(text, set, collation)`
fn find_in_set(args: &Args<'_>, _: &Context) -> Outcome {
    let comparison = comparison_of(&args.text(2)?);
    let (needle, set) = (args.bytes(0)?, args.bytes(1)?);
    if set.is_empty() {
        return Ok(Value::Int(0));
    }
    let mut parts = set.split(|b| *b == b',');
    let found = parts.position(|part| args.kill().is_set() || compare(comparison, part, &needle).is_eq());
    args.kill().check()?;
    Ok(Value::Int(found.map_or(0, |n| n as i64 + 1)))
}

/// `export_set(bits, on, off[, separator[, how many]])`.
fn export_set(args: &Args<'_>, _: &Context) -> Outcome {
    let (bits, on, off) = (args.int(0)?, units(args, 1)?, units(args, 2)?);
    let separator = if args.len() > 3 { units(args, 3)? } else { ",".to_owned() };
    let count = args.get(4).int().filter(|n| (0..=64).contains(n)).unwrap_or(64);
    let ones = (0..count).filter(|n| bits >> n & 1 == 1).count();
    let (zeros, between) = (count as usize - ones, args.bytes(3).map_or(1, |separator| separator.len()));
    let values = ones * args.bytes(1)?.len() + zeros * args.bytes(2)?.len();
    args.fits("export_set", values + between * (ones + zeros).saturating_sub(1))?;
    let parts: Vec<&str> = (0..count).map(|n| if bits >> n & 1 == 1 { &*on } else { &*off }).collect();
    Ok(of_units(args, parts.join(&separator)))
}

/// The letter and digits that a word sounds like; not cut at four, as MySQL's is not.
fn soundex(args: &Args<'_>, _: &Context) -> Outcome {
    let text = args.text(0)?;
    let code = |c: char| match c {
        'B' | 'F' | 'P' | 'V' => '1',
        'C' | 'G' | 'J' | 'K' | 'Q' | 'S' | 'X' | 'Z' => '2',
        'D' | 'T' => '3',
        'L' => '4',
        'M' | 'N' => '5',
        'R' => '6',
        _ => '0',
    };
    let binary = is_binary(args);
    let is_letter = |c: &char| if binary { c.is_ascii_alphabetic() } else { c.is_alphabetic() };
    let mut letters = text.chars().filter(is_letter).map(|c| c.to_ascii_uppercase());
    let Some(first) = letters.next() else { return Ok("".into()) };
    let (mut all, mut last) = (String::from(first), code(first));
    for digit in letters.map(code) {
        // Vowels between two that sound alike do not part them.
        if digit != last && digit != '0' {
            all.push(digit);
            last = digit;
        }
    }
    Ok(Value::Text(format!("{all:0<4}")))
}

fn insert(args: &Args<'_>, _: &Context) -> Outcome {
    let (text, at, count, new) = (units(args, 0)?, args.int(1)?, args.int(2)?, units(args, 3)?);
    let chars: Vec<char> = text.chars().collect();
    // It may begin behind the last character, as long as there are as many bytes.
    let bytes = if is_binary(args) { chars.len() } else { text.len() };
    let Some(start) = usize::try_from(at.saturating_sub(1)).ok().filter(|start| *start < bytes) else {
        return Ok(of_units(args, text));
    };
    let start = start.min(chars.len());
    let end = usize::try_from(count).map_or(chars.len(), |n| start.saturating_add(n).min(chars.len()));
    let removed =
        if is_binary(args) { end - start } else { chars[start..end].iter().map(|c| c.len_utf8()).sum() };
    args.fits("insert", bytes - removed + args.bytes(3)?.len())?;
    let mut all: String = chars[..start].iter().collect();
    all.push_str(&new);
    all.extend(&chars[end..]);
    Ok(of_units(args, all))
}

fn cast_binary(args: &Args<'_>, ctx: &Context) -> Outcome {
    let (mut bytes, length) = (args.bytes(0)?.into_owned(), count(args, 1)?);
    args.fits("cast_as_binary", length)?;
    if bytes.len() > length {
        warn_of_cut(ctx, &format!("BINARY({length})"), &String::from_utf8_lossy(&bytes));
    }
    bytes.resize(length, 0);
    Ok(Value::Bytes(bytes))
}

/// A key of several values for COUNT(DISTINCT a, b): `(value, collation)` pairs; NULL if one value is.
fn distinct_key(args: &Args<'_>, _: &Context) -> Outcome {
    let mut key = Vec::new();
    for at in (0..args.len()).step_by(2) {
        let weights = weights(&args.bytes(at)?, &args.text(at + 1)?);
        key.extend((weights.len() as u32).to_be_bytes());
        key.extend(weights);
    }
    Ok(Value::Bytes(key))
}
