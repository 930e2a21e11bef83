//! SQL string functions.

use node_sql_catalog::context::SessionContext;
use node_sql_types::charset::{Charset, decode_exactly, replace_unrepresentable};
use node_sql_types::collation::{Collation, CollationRule, compare, comparison_by_sqlite_name, push_weights};
use node_sql_types::error::SqlError;
use node_sql_types::like::like_matches_cancellable;
use node_sql_types::literals::upper_hex;
use node_sql_types::types::Value;
use node_tables::encoding::Cell;

use super::signature::{BuiltinFunction, Operands, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError, ScalarFn};
use super::warn_truncated;

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("ascii(bytes) int 3", |args, _| {
        Ok(Value::Int(args.bytes(0)?.first().map_or(0, |b| i64::from(*b))))
    }),
    function("bit_length(bytes) int 10", |args, _| Ok(Value::Int(args.bytes(0)?.len() as i64 * 8))),
    function("char_length character_length(text:counted) int 10", |args, _| {
        Ok(match args.get(0) {
            Cell::Bytes(bytes) => Value::Int(bytes.len() as i64),
            _ => Value::Int(args.text(0)?.chars().count() as i64),
        })
    }),
    function("concat_ws(text, text, …) like, as any", |args, _| {
        let separator = args.bytes(0)?;
        let parts: Vec<_> = (1..args.len()).filter_map(|at| args.bytes(at).ok()).collect();
        args.check_packet_limit("concat_ws", joined_byte_length(&parts, separator.len()))?;
        Ok(text_or_bytes(parts.join(&*separator)))
    })
    .length(|it| Some(max_joined_length(it, it.max_chars(0)))),
    function("elt(whole, text, …) like?, as any", |args, _| {
        let at = usize::try_from(args.int(0)?).ok().filter(|at| *at >= 1).ok_or(NullOrError::Null)?;
        Ok(match args.get(at) {
            Cell::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
            _ => args.text(at)?.into_owned().into(),
        })
    })
    .length(|it| (1..it.0.len()).map(|at| it.max_chars(at)).max()),
    function("export_set(whole, text, text[, text, whole]) like?, as any", export_set).length(|it| {
        let separator = if it.0.len() > 3 { it.max_chars(3) } else { 1 };
        Some(it.max_chars(1).max(it.max_chars(2)) * 64 + separator * 63)
    }),
    function("hex(bytes) text", |args, _| {
        Ok(Value::Text(match args.get(0) {
            Cell::Text(bytes) | Cell::Bytes(bytes) => {
                args.check_memory_limit(bytes.len() * 2)?;
                upper_hex(bytes)
            }
            _ => format!("{:X}", args.int(0)?),
        }))
    })
    .length(|it| Some(it.max_bytes(0) * 2)),
    function("insert(text, whole, whole, text) like, as first", insert)
        .length(|it| Some(it.max_chars(0) + it.max_chars(3))),
    // Each character is mapped to exactly one character, so `ß` is unchanged.
    function("lcase lower(text) like", |args, _| map_chars(args, |c| c.to_lowercase().next().unwrap_or(c))),
    function("left(text:counted, whole) like", |args, _| {
        let count = length_arg(args, 1)?;
        Ok(slice_string(args.get(0), |length| 0..count.min(length)))
    })
    .length(|it| Some(it.max_chars(0).min(it.literal_count(1).unwrap_or(u64::MAX)))),
    function("length octet_length(bytes) int 10", |args, _| Ok(Value::Int(args.bytes(0)?.len() as i64))),
    function("lpad(text, whole, text) like, as first", |args, _| {
        pad_string(args, |filling, text| filling + text)
    })
    .length(|it| it.literal_count(1)),
    function("ltrim(text) like", |args, _| {
        Ok(value_from_chars(args, arg_as_chars(args, 0)?.trim_start_matches(' ').to_owned()))
    }),
    function("make_set(whole, text, …) like, as any", |args, _| {
        let bits = bit_pattern(args)?;
        let chosen = (1..args.len().min(65)).filter(|n| bits >> (n - 1) & 1 == 1);
        let parts: Vec<_> = chosen.filter_map(|n| args.bytes(n).ok()).collect();
        args.check_memory_limit(parts.iter().map(|part| part.len() + 1).sum())?;
        Ok(text_or_bytes(parts.join(&b',')))
    })
    .length(|it| Some(max_joined_length(it, 1))),
    function("mid substr substring(text:counted, whole[, whole]) like", substring)
        .length(max_substring_length),
    function("ord(bytes:counted) int?", |args, _| {
        if let Cell::Bytes(bytes) = args.get(0) {
            return Ok(Value::Int(bytes.first().map_or(0, |byte| i64::from(*byte))));
        }
        let text = args.text(0)?;
        let first = text.chars().next().map_or(0, char::len_utf8);
        Ok(Value::Int(text.bytes().take(first).fold(0, |n, b| n << 8 | i64::from(b))))
    }),
    function("quote(text) like", quote).length(|it| Some(it.max_chars(0) * 2 + 2)),
    function("repeat(text, whole) like", |args, _| {
        let (bytes, count) = (args.bytes(0)?, length_arg(args, 1)?);
        args.check_packet_limit("repeat", bytes.len().saturating_mul(count))?;
        Ok(if has_binary_arg(args) {
            Value::Bytes(bytes.repeat(count))
        } else {
            args.text(0)?.repeat(count).into()
        })
    })
    .length(|it| Some(it.max_chars(0) * it.literal_count(1)?)),
    function("replace(text, text, text) like, as first", replace).length(max_replace_length),
    function("reverse(text:counted) like", |args, _| {
        Ok(value_from_chars(args, arg_as_chars(args, 0)?.chars().rev().collect()))
    }),
    function("right(text:counted, whole) like", |args, _| {
        let count = length_arg(args, 1)?;
        Ok(slice_string(args.get(0), |length| length.saturating_sub(count)..length))
    })
    .length(|it| Some(it.max_chars(0).min(it.literal_count(1).unwrap_or(u64::MAX)))),
    function("rpad(text, whole, text) like, as first", |args, _| {
        pad_string(args, |filling, text| text.to_owned() + &filling)
    })
    .length(|it| it.literal_count(1)),
    function("rtrim(text) like", |args, _| {
        Ok(value_from_chars(args, arg_as_chars(args, 0)?.trim_end_matches(' ').to_owned()))
    }),
    function("soundex(text) like", soundex).length(|it| Some(it.max_chars(0).max(4))),
    function("space(whole) letters", |args, _| {
        let count = length_arg(args, 0)?;
        args.check_packet_limit("space", count)?;
        Ok(" ".repeat(count).into())
    })
    .length(|it| it.literal_count(0)),
    function("substring_index(text, text, whole) like, as first", substring_index),
    function("ucase upper(text) like", |args, _| {
        map_chars(args, |c| match (c.to_uppercase().next(), c.to_uppercase().len()) {
            (Some(upper), 1) => upper,
            _ => c,
        })
    }),
    function("unhex(bytes) blob?", |args, _| {
        let text = args.text(0)?;
        unhex(&if text.len() % 2 == 1 { format!("0{text}") } else { text.into_owned() })
    })
    .length(|it| Some(it.max_bytes(0).div_ceil(2))),
];

/// Internal string functions that the MySQL-to-SQLite translator calls in the SQL that it generates.
pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    // `binary_bits(operator, a, b)`: a bitwise operation on binary strings of equal length.
    ("binary_bits", bitwise_op_on_bytes),
    ("binary_shift", shift_bytes),
    // `bit_bytes(number, length)`: the bytes of a BIT value.
    ("bit_bytes", |args, _| {
        let (number, length) = (args.int(0)?, length_arg(args, 1)?.min(8));
        Ok(Value::Bytes(number.to_be_bytes()[8 - length..].to_vec()))
    }),
    // `bytes_in(charset, text)`: encodes a string in a character set.
    ("bytes_in", |args, _| {
        if let Cell::Bytes(bytes) = args.get(1) {
            return Ok(Value::Bytes(bytes.to_vec()));
        }
        let text = args.text(1)?;
        let charset = Charset::by_name(&args.text(0)?);
        Ok(Value::Bytes(charset.map_or_else(|| text.as_bytes().to_vec(), |c| c.encode(&text).into_owned())))
    }),
    ("cast_binary", cast_binary),
    ("cast_char", |args, ctx| {
        let (text, length) = (args.text(0)?, length_arg(args, 1)?);
        let Some((end, _)) = text.char_indices().nth(length) else { return Ok(text.into_owned().into()) };
        warn_truncated(ctx, &format!("CHAR({length})"), &text);
        Ok(text[..end].into())
    }),
    ("decode_if_valid", |args, _| {
        let bytes = args.bytes(1)?;
        Ok(decode_exactly(&args.text(0)?, &bytes).map_or_else(|| Value::Bytes(bytes.to_vec()), Value::Text))
    }),
    ("decode_or_fail", |args, _| {
        let (charset, bytes) = (args.text(0)?, args.bytes(1)?);
        let shown = || bytes[..bytes.len().min(6)].escape_ascii();
        Ok(decode_exactly(&charset, &bytes)
            .ok_or_else(|| SqlError::cannot_convert_string(shown(), &charset))?
            .into())
    }),
    ("distinct_key", distinct_key),
    ("find_in_set", find_in_set),
    // `fitted(charset, text)`: replaces characters that the character set cannot represent.
    ("fitted", |args, _| Ok(replace_unrepresentable(&args.text(0)?, &args.text(1)?).into_owned().into())),
    // `in_length(text, length, column)`: truncates a string, or fails in strict mode, as a table column
    // would.
    ("in_length", |args, ctx| {
        let (text, length) = (args.text(0)?, length_arg(args, 1)?);
        match text.char_indices().nth(length) {
            None => Ok(text.into_owned().into()),
            Some(_) if ctx.session.lock().variables.is_strict() => {
                Err(SqlError::too_long(&args.text(2)?, 1).into())
            }
            Some((end, _)) => Ok(text[..end].into()),
        }
    }),
    ("my_bytes", |args, _| Ok(Value::Bytes(args.bytes(0)?.into_owned()))),
    ("my_char", char_from_codes),
    ("my_concat", concat),
    ("like_prefix", |args, _| {
        let collation =
            u16::try_from(args.int(1)?).ok().and_then(Collation::by_id).ok_or(NullOrError::Null)?;
        Ok(collation.like_prefix(&args.text(0)?, &args.text(2)?).into())
    }),
    ("my_like", like),
    ("my_locate", locate),
    ("my_strcmp", |args, _| {
        let (a, b, collation) = (args.bytes(0)?, args.bytes(1)?, args.text(2)?);
        Ok(Value::Int(compare(comparison_for_collation(&collation), &a, &b) as i64))
    }),
    ("my_text", |args, _| Ok(args.text(0)?.into_owned().into())),
    ("my_trim", trim),
    ("text_in", decode_charset),
    ("weight_string", |args, _| {
        let weights = match comparison_for_collation(&args.text(1)?) {
            CollationRule::Exact(exact) => exact.weight_string(&args.text(0)?),
            _ => collation_weights(&args.bytes(0)?, &args.text(1)?),
        };
        args.check_packet_limit("weight_string", weights.len())?;
        Ok(Value::Bytes(weights))
    }),
];

fn concat(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let parts = (0..args.len()).map(|at| args.bytes(at)).collect::<FunctionResult<Vec<_>>>()?;
    args.check_packet_limit("concat", joined_byte_length(&parts, 0))?;
    Ok(text_or_bytes(parts.concat()))
}

/// Returns the total length of `parts` joined by a separator of `separator` bytes.
fn joined_byte_length(parts: &[impl AsRef<[u8]>], separator: usize) -> usize {
    let separators = separator.saturating_mul(parts.len().saturating_sub(1));
    parts.iter().fold(separators, |sum, piece| sum.saturating_add(piece.as_ref().len()))
}

/// Returns the maximum result length of MAKE_SET or CONCAT_WS, given the separator length.
fn max_joined_length(operands: &Operands<'_>, between: u64) -> u64 {
    let texts = 1..operands.0.len();
    between * (texts.len() as u64).saturating_sub(1) + texts.map(|at| operands.max_chars(at)).sum::<u64>()
}

/// Returns the maximum result length of SUBSTRING.
fn max_substring_length(operands: &Operands<'_>) -> Option<u64> {
    let characters = operands.max_chars(0);
    let rest = match operands.0.get(1)?.literal_integer() {
        Some(from @ 1..) => characters.saturating_sub(from as u64 - 1),
        Some(from) => characters.min(from.unsigned_abs()),
        None => characters,
    };
    Some(rest.min(operands.literal_count(2).unwrap_or(u64::MAX)))
}

fn max_replace_length(operands: &Operands<'_>) -> Option<u64> {
    let literal_length = |at| operands.literal_string(at).map(|text| text.chars().count() as u64);
    let (characters, from, to) = (operands.max_chars(0), literal_length(1)?, literal_length(2)?);
    Some(if from == 0 || to <= from { characters } else { (characters * to).div_ceil(from) })
}

/// Returns a string if the bytes are valid UTF-8, and a binary string otherwise.
pub(super) fn text_or_bytes(bytes: Vec<u8>) -> Value {
    String::from_utf8(bytes).map_or_else(|error| Value::Bytes(error.into_bytes()), Value::Text)
}

fn comparison_for_collation(name: &str) -> CollationRule {
    comparison_by_sqlite_name(name).unwrap_or(CollationRule::Binary)
}

/// Returns a string's sort key in a collation.
pub(super) fn collation_weights(text: &[u8], collation: &str) -> Vec<u8> {
    let mut out = Vec::new();
    push_weights(comparison_for_collation(collation), text, &mut out);
    out
}

/// Reads a length argument, treating negative values as zero.
pub(super) fn length_arg(args: &Args<'_>, at: usize) -> FunctionResult<usize> {
    Ok(usize::try_from(args.int(at)?).unwrap_or(0))
}

/// Maps each character of a string. Binary strings are returned unchanged.
fn map_chars(args: &Args<'_>, change: fn(char) -> char) -> FunctionResult {
    Ok(match args.get(0) {
        Cell::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
        _ => args.text(0)?.chars().map(change).collect::<String>().into(),
    })
}

/// Extracts a range of characters from a string, or of bytes from a binary string.
fn slice_string(arg: Cell<'_>, range: impl Fn(usize) -> std::ops::Range<usize>) -> Value {
    if let Cell::Bytes(bytes) = arg {
        return Value::Bytes(bytes[range(bytes.len())].to_vec());
    }
    let Some(text) = arg.text() else { return Value::Null };
    let range = range(text.chars().count());
    Value::Text(text.chars().skip(range.start).take(range.len()).collect())
}

fn substring(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let from = args.int(1)?;
    let count = if args.len() > 2 { args.int(2)?.max(0) } else { i64::MAX };
    Ok(slice_string(args.get(0), |length| {
        let length = length as i64;
        let start = if from > 0 { from - 1 } else { length + from };
        if from == 0 || start < 0 || start >= length {
            return 0..0;
        }
        start as usize..start.saturating_add(count).min(length) as usize
    }))
}

fn substring_index(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (text, delimiter, count) = (arg_as_chars(args, 0)?, arg_as_chars(args, 1)?, args.int(2)?);
    if delimiter.is_empty() || count == 0 {
        return Ok("".into());
    }
    let occurrence = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    let found = if count > 0 {
        text.match_indices(&*delimiter).nth(occurrence - 1).map(|(at, _)| &text[..at])
    } else {
        text.rmatch_indices(&*delimiter).nth(occurrence - 1).map(|(at, _)| &text[at + delimiter.len()..])
    };
    Ok(value_from_chars(args, found.unwrap_or(&text).to_owned()))
}

/// Implements TRIM as `my_trim(text, pattern, side)`, which removes repetitions of `pattern` from one or both
/// ends.
fn trim(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (text, pattern, side) = (arg_as_chars(args, 0)?, arg_as_chars(args, 1)?, args.text(2)?);
    let mut rest: &str = &text;
    if !pattern.is_empty() {
        while side != "TRAILING" && rest.starts_with(&*pattern) {
            rest = &rest[pattern.len()..];
        }
        while side != "LEADING" && rest.ends_with(&*pattern) {
            rest = &rest[..rest.len() - pattern.len()];
        }
    }
    Ok(value_from_chars(args, rest.to_owned()))
}

fn replace(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (text, from, to) = (arg_as_chars(args, 0)?, arg_as_chars(args, 1)?, arg_as_chars(args, 2)?);
    if from.is_empty() {
        return Ok(value_from_chars(args, text));
    }
    let (all, old, new) = (args.bytes(0)?.len(), args.bytes(1)?.len(), args.bytes(2)?.len());
    if new > old {
        let growth = text.matches(&*from).count().saturating_mul(new - old);
        if growth > 0 {
            args.check_packet_limit("replace", growth.saturating_add(all))?;
        }
    }
    Ok(value_from_chars(args, text.replace(&*from, &to)))
}

/// Decodes bytes in the given character set to a string. It is called as `text_in(charset, bytes)`.
fn decode_charset(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (charset, bytes) = (args.text(0)?, args.bytes(1)?);
    let width = match &*charset {
        "utf16" | "ucs2" => 2,
        "utf32" => 4,
        other => match Charset::by_name(other) {
            Some(charset) => return Ok(charset.decode(&bytes).into_owned().into()),
            None => {
                return String::from_utf8(bytes.into_owned()).map(Value::Text).map_err(|_| NullOrError::Null);
            }
        },
    };
    // Pad the input with leading zero bytes to a whole number of code units.
    let missing = bytes.len().next_multiple_of(width) - bytes.len();
    let full = [&[0; 4][..missing], &bytes].concat();
    let code_units =
        full.chunks(width).map(|unit| unit.iter().fold(0, |all, byte| all << 8 | u32::from(*byte)));
    let text: Option<String> = match width {
        2 => char::decode_utf16(code_units.map(|unit| unit as u16)).collect::<Result<_, _>>().ok(),
        _ => code_units.map(char::from_u32).collect(),
    };
    text.map(Value::Text).ok_or(NullOrError::Null)
}

/// Returns whether any argument is binary, in which case all arguments and the result are treated as binary.
fn has_binary_arg(args: &Args<'_>) -> bool {
    args.iter().any(|arg| matches!(arg, Cell::Bytes(_)))
}

/// Returns an argument as a string. If any argument is binary, each byte becomes the character with that
/// code.
fn arg_as_chars(args: &Args<'_>, at: usize) -> FunctionResult<String> {
    if has_binary_arg(args) { arg_bytes_as_chars(args, at) } else { Ok(args.text(at)?.into_owned()) }
}

fn arg_bytes_as_chars(args: &Args<'_>, at: usize) -> FunctionResult<String> {
    Ok(args.bytes(at)?.iter().map(|byte| char::from(*byte)).collect())
}

/// Converts the output of `arg_as_chars` back to a string or binary value.
fn value_from_chars(args: &Args<'_>, text: String) -> Value {
    match has_binary_arg(args) {
        true => Value::Bytes(text.chars().map(|c| c as u8).collect()),
        false => Value::Text(text),
    }
}

/// Implements LPAD and RPAD. `join` combines the padding with the string.
fn pad_string(args: &Args<'_>, join: fn(String, &str) -> String) -> FunctionResult {
    let (text, length, pad) = (arg_as_chars(args, 0)?, args.int(1)?, arg_as_chars(args, 2)?);
    let length = usize::try_from(length).map_err(|_| NullOrError::Null)?;
    let have = text.chars().count();
    if length > have {
        let (missing, pad_units) = (length - have, pad.chars().count().max(1));
        let width = |unit: char| if has_binary_arg(args) { 1 } else { unit.len_utf8() };
        let last: usize = pad.chars().take(missing % pad_units).map(width).sum();
        let full = (missing / pad_units).saturating_mul(args.bytes(2)?.len().max(1));
        args.check_packet_limit(args.name(), full.saturating_add(last + args.bytes(0)?.len()))?;
    }
    let text = if length <= have {
        text.chars().take(length).collect()
    } else if pad.is_empty() {
        String::new()
    } else {
        join(pad.chars().cycle().take(length - have).collect(), &text)
    };
    Ok(value_from_chars(args, text))
}

/// Trailing spaces count, even in a PAD SPACE collation.
fn equals_without_padding(rule: CollationRule, a: &[u8], b: &[u8]) -> bool {
    let spaces = |text: &[u8]| text.iter().rev().take_while(|byte| **byte == b' ').count();
    compare(rule, a, b).is_eq() && spaces(a) == spaces(b)
}

/// Implements LOCATE as `my_locate(needle, text, from, collation)`. As in MySQL, a match must have the same
/// byte length as the needle, so `é` finds `É` but `e` does not.
fn locate(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let read = |at| {
        if let Cell::Bytes(_) = args.get(1) {
            arg_bytes_as_chars(args, at).map(Into::into)
        } else {
            args.text(at)
        }
    };
    let (needle, text, from) = (read(0)?, read(1)?, args.int(2)?);
    let comparison = comparison_for_collation(&args.text(3)?);
    let Ok(skipped) = usize::try_from(from.saturating_sub(1)) else { return Ok(Value::Int(0)) };
    let starts = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    let matches_at = |at: usize| {
        let piece = text.get(at..at + needle.len());
        piece.is_some_and(|piece| equals_without_padding(comparison, piece.as_bytes(), needle.as_bytes()))
    };
    let found =
        (1..).zip(starts).skip(skipped).find(|(_, at)| args.kill_signal().is_set() || matches_at(*at));
    args.kill_signal().check()?;
    Ok(Value::Int(found.map_or(0, |(number, _)| number)))
}

/// Returns the rule by which LIKE compares characters, or `None` if they must be identical.
pub(super) fn like_rule(collation: &str) -> Option<CollationRule> {
    comparison_by_sqlite_name(collation).filter(|_| collation.starts_with("ci"))
}

/// Implements LIKE as `my_like(text, pattern, escape, collation)`. The collation `bytes` treats each byte as
/// a character.
fn like(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let escape = args.get(2).text().and_then(|e| e.chars().next());
    let collation = args.text(3)?;
    let killed = || args.kill_signal().is_set();
    let matches = if collation == "bytes" {
        like_matches_cancellable(
            &arg_bytes_as_chars(args, 0)?,
            &arg_bytes_as_chars(args, 1)?,
            escape,
            None,
            killed,
        )
    } else {
        let by = like_rule(&collation);
        like_matches_cancellable(&args.text(0)?, &args.text(1)?, escape, by, killed)
    };
    args.kill_signal().check()?;
    Ok(matches.into())
}

/// CHAR(): concatenates the bytes of each number, without leading zero bytes.
fn char_from_codes(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let mut all = Vec::new();
    for value in args.iter().filter_map(Cell::int) {
        let bytes = (value as u32).to_be_bytes();
        let from = bytes.iter().position(|b| *b != 0).unwrap_or(3);
        all.extend_from_slice(&bytes[from..]);
    }
    Ok(Value::Bytes(all))
}

/// Decodes an even number of hexadecimal digits. Yields NULL for any other character.
pub(super) fn unhex(text: &str) -> FunctionResult {
    let digits: Option<Vec<u8>> = text.chars().map(|c| c.to_digit(16).map(|d| d as u8)).collect();
    Ok(Value::Bytes(digits.ok_or(NullOrError::Null)?.chunks(2).map(|p| p[0] << 4 | p[1]).collect()))
}

/// `binary_shift(bytes, count, is_left_shift)`: shifts the bits of a binary string, which keeps its length.
fn shift_bytes(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let bytes = args.bytes(0)?;
    let length = bytes.len() as i64;
    let count = Some(args.int(1)?).filter(|count| (0..8 * length).contains(count)).unwrap_or(8 * length);
    let offset = if args.int(2)? == 0 { -count } else { count };
    let byte = |at: i64| usize::try_from(at).ok().and_then(|at| bytes.get(at).copied()).unwrap_or(0);
    let shifted = |at: i64| {
        let source = at + offset.div_euclid(8);
        (u16::from_be_bytes([byte(source), byte(source + 1)]) << offset.rem_euclid(8)).to_be_bytes()[0]
    };
    Ok(Value::Bytes((0..length).map(shifted).collect()))
}

fn bitwise_op_on_bytes(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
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

fn quote(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let Ok(text) = arg_as_chars(args, 0) else { return Ok("NULL".into()) };
    let bytes = args.bytes(0)?;
    let escapes = bytes.iter().filter(|byte| matches!(byte, b'\'' | b'\\' | 0 | 0x1a)).count();
    args.check_packet_limit("quote", bytes.len() + escapes + 2)?;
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
    Ok(value_from_chars(args, all))
}

/// Implements FIND_IN_SET as `find_in_set(text, set, collation)`: the 1-based position of `text` in a
/// comma-separated list, or 0.
fn find_in_set(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let comparison = comparison_for_collation(&args.text(2)?);
    let (needle, set) = (args.bytes(0)?, args.bytes(1)?);
    // MySQL does not search a list that has fewer bytes than the string.
    if set.is_empty() || set.len() < needle.len() {
        return Ok(Value::Int(0));
    }
    let matches = |piece| equals_without_padding(comparison, piece, &needle);
    let mut parts = set.split(|b| *b == b',');
    let found = parts.position(|piece| args.kill_signal().is_set() || matches(piece));
    args.kill_signal().check()?;
    Ok(Value::Int(found.map_or(0, |n| n as i64 + 1)))
}

/// Reads the first argument as 64 bits, which may be those of an unsigned number.
fn bit_pattern(args: &Args<'_>) -> FunctionResult<i64> {
    args.text(0)?.parse::<u64>().map_or_else(|_| args.int(0), |bits| Ok(bits as i64))
}

/// Implements `EXPORT_SET(bits, on, off[, separator[, number of bits]])`, which writes `on` or `off` for each
/// bit.
fn export_set(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (bits, on, off) = (bit_pattern(args)?, arg_as_chars(args, 1)?, arg_as_chars(args, 2)?);
    let separator = if args.len() > 3 { arg_as_chars(args, 3)? } else { ",".to_owned() };
    let count = if args.len() > 4 { (args.int(4)? as u64).min(64) } else { 64 };
    let ones = (0..count).filter(|n| bits >> n & 1 == 1).count();
    let (zeros, between) = (count as usize - ones, args.bytes(3).map_or(1, |separator| separator.len()));
    let values = ones * args.bytes(1)?.len() + zeros * args.bytes(2)?.len();
    args.check_packet_limit("export_set", values + between * (ones + zeros).saturating_sub(1))?;
    let parts: Vec<&str> = (0..count).map(|n| if bits >> n & 1 == 1 { &*on } else { &*off }).collect();
    Ok(value_from_chars(args, parts.join(&separator)))
}

/// SOUNDEX(). As in MySQL, the result is not truncated to four characters.
fn soundex(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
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
    let binary = has_binary_arg(args);
    let is_letter =
        |c: &char| if binary { c.is_ascii_alphabetic() } else { c.is_ascii_alphabetic() || *c >= 'À' };
    let mut chars = text.chars().filter(is_letter).map(|c| c.to_ascii_uppercase());
    let Some(first) = chars.next() else { return Ok("".into()) };
    let (mut all, mut last) = (String::from(first), code(first));
    for digit in chars.map(code) {
        // Consonants with the same code are merged even if a vowel separates them.
        if digit != last && digit != '0' {
            all.push(digit);
            last = digit;
        }
    }
    Ok(Value::Text(format!("{all:0<4}")))
}

fn insert(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (text, at, count, new) = (arg_as_chars(args, 0)?, args.int(1)?, args.int(2)?, arg_as_chars(args, 3)?);
    let chars: Vec<char> = text.chars().collect();
    // The position may be just past the last character, if that is within the byte length.
    let bytes = if has_binary_arg(args) { chars.len() } else { text.len() };
    let Some(start) = usize::try_from(at.saturating_sub(1)).ok().filter(|start| *start < bytes) else {
        return Ok(value_from_chars(args, text));
    };
    if start > chars.len() {
        return Ok(value_from_chars(args, text));
    }
    let end = usize::try_from(count).map_or(chars.len(), |n| start.saturating_add(n).min(chars.len()));
    let removed =
        if has_binary_arg(args) { end - start } else { chars[start..end].iter().map(|c| c.len_utf8()).sum() };
    args.check_packet_limit("insert", bytes - removed + args.bytes(3)?.len())?;
    let mut all: String = chars[..start].iter().collect();
    all.push_str(&new);
    all.extend(&chars[end..]);
    Ok(value_from_chars(args, all))
}

fn cast_binary(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult {
    let (mut bytes, length) = (args.bytes(0)?.into_owned(), length_arg(args, 1)?);
    args.check_packet_limit("cast_as_binary", length)?;
    if bytes.len() > length {
        warn_truncated(ctx, &format!("BINARY({length})"), &String::from_utf8_lossy(&bytes));
    }
    bytes.resize(length, 0);
    Ok(Value::Bytes(bytes))
}

/// Builds a composite key for COUNT(DISTINCT a, b) from `(value, collation)` pairs. Yields NULL if any value
/// is NULL.
fn distinct_key(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let mut key = Vec::new();
    for at in (0..args.len()).step_by(2) {
        let value_key = collation_weights(&args.bytes(at)?, &args.text(at + 1)?);
        key.extend((value_key.len() as u32).to_be_bytes());
        key.extend(value_key);
    }
    Ok(Value::Bytes(key))
}
