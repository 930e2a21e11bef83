//! SQL functions for hashing, compression, base64, UUIDs and IP addresses.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr};

use base64::engine::general_purpose::{GeneralPurpose, PAD};
use base64::{Engine as _, alphabet};
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use flate2::{Compression, Crc};
use md5::Md5;
use node_error_codes::{ER_TOO_BIG_FOR_UNCOMPRESS, ER_ZLIB_Z_DATA_ERROR};
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::performance_schema;
use node_sql_types::error::{SqlError, WarningLevel};
use node_sql_types::literals::lower_hex;
use node_sql_types::types::Value;
use node_tables::encoding::Cell;
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError, ScalarFn};
use super::string::unhex;

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    // If the second argument is true, the time-low and time-high fields are swapped.
    function("bin_to_uuid(text[, whole]) text? 36", |args, _| {
        let bytes = args.bytes(0)?;
        if bytes.len() != 16 {
            return Err(invalid_uuid_error(&args.text(0)?, "bin_to_uuid"));
        }
        Ok(match args.get(1).int() {
            None | Some(0) => format_uuid(&bytes),
            _ => format_uuid(&[&bytes[4..8], &bytes[2..4], &bytes[..2], &bytes[8..]].concat()),
        }
        .into())
    }),
    function("compress(bytes) blob?", |args, _| {
        let bytes = args.bytes(0)?;
        let Some(length) = u32::try_from(bytes.len()).ok().filter(|length| *length > 0) else {
            return Ok(Value::Bytes(Vec::new()));
        };
        let mut out = ZlibEncoder::new(length.to_le_bytes().to_vec(), Compression::default());
        out.write_all(&bytes).map_err(SqlError::internal)?;
        let mut out = out.finish().map_err(SqlError::internal)?;
        // Append a dot if the compressed data ends in a space, which a CHAR column would strip.
        if out.last() == Some(&b' ') {
            out.push(b'.');
        }
        Ok(Value::Bytes(out))
    }),
    function("crc32(bytes) unsigned 10", |args, _| {
        let mut crc = Crc::new();
        crc.update(&args.bytes(0)?);
        Ok(Value::Int(crc.sum().into()))
    }),
    function("from_base64(text) blob?", |args, _| {
        let coded: Vec<u8> = args.bytes(0)?.iter().copied().filter(|c| !c.is_ascii_whitespace()).collect();
        args.check_packet_limit("from_base64", coded.len() / 4 * 3)?;
        BASE64.decode(coded).map(Value::Bytes).map_err(|_| NullOrError::Null)
    })
    .length(|it| Some(it.max_bytes(0) / 4 * 3)),
    function("inet6_aton(text) blob?", |args, _| {
        let text = args.text(0)?;
        let bytes = parse_ipv4(&text).map(|octets| octets.to_vec());
        Ok(bytes.or_else(|| Some(parse_ipv6(&text)?.octets().to_vec())).map(Value::Bytes).into())
    }),
    function("inet6_ntoa(text) text? 39", |args, _| {
        // Only a binary string is accepted as an address.
        let Cell::Bytes(bytes) = args.get(0) else { return Err(NullOrError::Null) };
        if let Ok(octets) = <[u8; 4]>::try_from(bytes) {
            return Ok(Ipv4Addr::from(octets).to_string().into());
        }
        let octets = <[u8; 16]>::try_from(bytes).map_err(|_| NullOrError::Null)?;
        Ok(format_ipv6(Ipv6Addr::from(octets)).into())
    }),
    function("inet_aton(text) unsigned?", |args, _| {
        let text = args.text(0)?;
        // An octet of the IPv4 address may have any number of leading zeros, and an empty octet counts as
        // zero.
        let octet = |part: &str| match part.trim_start_matches('0') {
            "" => Some(0),
            part => octet(part),
        };
        let parts: Option<Vec<u8>> = text.split('.').map(octet).collect();
        let parts = parts.filter(|parts| parts.len() <= 4 && !text.is_empty() && !text.ends_with('.'));
        // In an IPv4 address with fewer than four octets, the omitted octets come before the last one.
        let (last, first) = parts.as_deref().and_then(<[u8]>::split_last).ok_or(NullOrError::Null)?;
        let mut octets = [0, 0, 0, *last];
        octets[..first.len()].copy_from_slice(first);
        Ok(Value::Int(u32::from_be_bytes(octets).into()))
    }),
    function("inet_ntoa(whole) text? 15", |args, _| {
        Ok(u32::try_from(args.int(0)?).ok().map(|a| Ipv4Addr::from(a).to_string()).into())
    })
    .length(|_| Some(31)),
    function("is_ipv4(text) truth 1", |args, _| Ok(parse_ipv4(&args.text(0)?).is_some().into())),
    function("is_ipv4_compat(text) truth 1", |args, _| {
        let bytes = args.bytes(0)?;
        let zeros = bytes.len() == 16 && bytes[..12].iter().all(|byte| *byte == 0);
        Ok((zeros && bytes[12..] > [0, 0, 0, 1][..]).into())
    }),
    function("is_ipv4_mapped(text) truth 1", |args, _| {
        let bytes = args.bytes(0)?;
        let address = <[u8; 16]>::try_from(&*bytes).ok().map(Ipv6Addr::from);
        Ok(address.is_some_and(|address| address.to_ipv4_mapped().is_some()).into())
    }),
    function("is_ipv6(text) truth 1", |args, _| Ok(parse_ipv6(&args.text(0)?).is_some().into())),
    function("is_uuid(text) truth? 1", |args, _| Ok(uuid_digits(&args.text(0)?).is_some().into())),
    function("md5(bytes) text 32", |args, _| Ok(lower_hex(&Md5::digest(args.bytes(0)?)).into())),
    function("sha sha1(bytes) text 40", |args, _| Ok(lower_hex(&Sha1::digest(args.bytes(0)?)).into())),
    function("sha2(bytes, whole) text? 128", |args, _| {
        let bytes = args.bytes(0)?;
        Ok(Value::Text(match args.int(1)? {
            0 | 256 => lower_hex(&Sha256::digest(&bytes)),
            224 => lower_hex(&Sha224::digest(&bytes)),
            384 => lower_hex(&Sha384::digest(&bytes)),
            512 => lower_hex(&Sha512::digest(&bytes)),
            _ => return Err(NullOrError::Null),
        }))
    })
    .length(|it| {
        Some(match it.literal_count(1) {
            Some(224) => 56,
            Some(384) => 96,
            Some(512) => 128,
            _ => 64,
        })
    }),
    function("statement_digest(text) text? 64", |args, ctx| {
        Ok(statement_digest(args, ctx)?.hash.to_string().into())
    }),
    function("statement_digest_text(text) text?", |args, ctx| Ok(statement_digest(args, ctx)?.text.into())),
    function("to_base64(bytes) text?", |args, _| {
        let bytes = args.bytes(0)?;
        let coded = bytes.len().div_ceil(3) * 4;
        args.check_packet_limit("to_base64", coded + coded.saturating_sub(1) / 76)?;
        Ok(base64(&bytes).into())
    })
    .length(|it| {
        let coded = it.max_bytes(0).div_ceil(3) * 4;
        // Add one newline per 76 characters.
        Some(coded + coded.saturating_sub(1) / 76)
    }),
    function("uncompress(text) blob?", |args, ctx| {
        let bytes = args.bytes(0)?;
        if bytes.is_empty() {
            return Ok(Value::Bytes(Vec::new()));
        }
        let corrupt = || {
            ctx.session.lock().warn(
                WarningLevel::Warning,
                ER_ZLIB_Z_DATA_ERROR,
                "ZLIB: Input data corrupted",
            );
            NullOrError::Null
        };
        let length = uncompressed_length(&bytes).ok_or_else(corrupt)?;
        if let Some(limit) = args.exceeded_packet_limit(length as usize) {
            let text = format!(
                "Uncompressed data size too large; the maximum size is {limit} (probably, length of uncompressed data was corrupted)"
            );
            ctx.session.lock().warn(WarningLevel::Warning, ER_TOO_BIG_FOR_UNCOMPRESS, text);
            return Err(NullOrError::Null);
        }
        // Bound the read, because the data may decompress to more than its declared length.
        let mut out = Vec::new();
        let read = ZlibDecoder::new(&bytes[4..]).take(u64::from(length) + 1).read_to_end(&mut out);
        if read.is_ok() && out.len() == length as usize { Ok(Value::Bytes(out)) } else { Err(corrupt()) }
    }),
    function("uncompressed_length(text) int?", |args, _| {
        Ok(Value::Int(uncompressed_length(&args.bytes(0)?).unwrap_or(0).into()))
    }),
];

/// Internal UUID functions that the MySQL-to-SQLite translator calls in the SQL that it generates.
pub(super) const HELPERS: &[(&str, ScalarFn)] = &[("uuid_to_bin", |args, _| {
    let text = args.text(0)?;
    let digits = uuid_digits(&text).ok_or_else(|| invalid_uuid_error(&text, "uuid_to_bin"))?;
    match args.get(1).int() {
        None | Some(0) => unhex(&digits),
        _ => unhex(&[&digits[12..16], &digits[8..12], &digits[..8], &digits[16..]].concat()),
    }
})];

/// Computes the digest of the SQL statement in the first argument.
fn statement_digest(args: &Args<'_>, ctx: &SessionContext) -> FunctionResult<performance_schema::Digest> {
    let mode = ctx.session.lock().variables.sql_mode();
    Ok(performance_schema::digest(&args.text(0)?, mode))
}

/// Returns the 32 digits of a valid UUID.
fn uuid_digits(text: &str) -> Option<String> {
    let inner = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(text);
    let is_dashed = inner.len() == 36 && inner.match_indices('-').map(|(at, _)| at).eq([8, 13, 18, 23]);
    let digits: String = inner.chars().filter(char::is_ascii_hexdigit).collect();
    (digits.len() == 32 && (is_dashed || text.len() == 32)).then_some(digits)
}

fn invalid_uuid_error(value: &str, function: &str) -> NullOrError {
    SqlError::wrong_value_for_type(value, function).into()
}

pub(super) fn format_uuid(bytes: &[u8]) -> String {
    let hex = lower_hex(bytes);
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..32])
}

fn uncompressed_length(compressed: &[u8]) -> Option<u32> {
    let (length, rest) = compressed.split_first_chunk()?;
    (!rest.is_empty()).then(|| u32::from_le_bytes(*length) & 0x3fff_ffff)
}

/// A base64 codec that, like MySQL, ignores leftover bits after the last decoded byte.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));

/// Encodes bytes as base64, in lines of 76 characters.
pub fn base64(bytes: &[u8]) -> String {
    let lines: Vec<String> = bytes.chunks(57).map(|line| BASE64.encode(line)).collect();
    lines.join("\n")
}

/// Parses one octet of an IPv4 address, allowing leading zeros.
fn octet(part: &str) -> Option<u8> {
    part.parse().ok().filter(|_| part.len() <= 3 && !part.starts_with('+'))
}

fn parse_ipv4(text: &str) -> Option<[u8; 4]> {
    let parts: Option<Vec<u8>> = text.split('.').map(octet).collect();
    parts?.try_into().ok()
}

fn parse_ipv6(text: &str) -> Option<Ipv6Addr> {
    match text.rsplit_once(':') {
        Some((begin, end)) if end.contains('.') => {
            format!("{begin}:{}", Ipv4Addr::from(parse_ipv4(end)?)).parse().ok()
        }
        _ => text.parse().ok(),
    }
}

/// Formats an IPv6 address as MySQL does: `::` replaces the longest run of zeros, even a single one, and an
/// embedded IPv4 address is dotted.
fn format_ipv6(address: Ipv6Addr) -> String {
    let words = address.segments();
    let run = |from: usize| words[from..].iter().take_while(|word| **word == 0).count();
    let (from, length) =
        (0..8).map(|from| (from, run(from))).rev().max_by_key(|(_, length)| *length).unwrap_or((0, 0));
    let [.., a, b, c, d] = address.octets();
    let text = |words: &[u16]| words.iter().map(|word| format!("{word:x}")).collect::<Vec<_>>().join(":");
    match (from, length, words[5]) {
        (0, 6, _) => format!("::{}", Ipv4Addr::new(a, b, c, d)),
        (0, 5, 0xffff) => format!("::ffff:{}", Ipv4Addr::new(a, b, c, d)),
        (_, 0, _) => text(&words),
        _ => format!("{}::{}", text(&words[..from]), text(&words[from + length..])),
    }
}
