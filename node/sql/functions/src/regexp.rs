//! Regular expression functions: REGEXP and REGEXP_*.
//!
//! Patterns with lookaround or backreferences use backtracking, which has a step limit.

use std::cell::RefCell;
use std::rc::Rc;

use fancy_regex::{Captures, CompileError, Error, ParseError, Regex, RegexBuilder};
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::session::memory_reservation;
use node_sql_types::error::SqlError;
use node_sql_types::types::Value;

use super::sqlite_binding::{Args, FunctionResult, ScalarFn};

/// The regular expression functions. The first three arguments of each are `c` or `i` (whether the collation
/// is case-sensitive), the string and the pattern. The last argument is the optional match type.
pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    ("regexp_instr", regexp_instr),
    ("regexp_like", |args, _| {
        let text = args.text(1)?;
        Ok(compiled_pattern(args, 3)?.is_match(&*text).map_err(|_| SqlError::regexp_time_out())?.into())
    }),
    ("regexp_replace", regexp_replace),
    ("regexp_substr", |args, _| {
        let text = args.text(1)?;
        let found = find_occurrence(args, &text, 3, 5)?;
        Ok(found.map(|(begin, end)| &text[begin..end]).into())
    }),
];

const BACKTRACK_LIMIT: usize = 1_000_000;

const MAX_COMPILED_BYTES: usize = 1 << 20;

struct CachedRegex {
    compiled_pattern: String,
    flags: String,
    regex: Rc<Regex>,
}

thread_local! {
    /// The most recently compiled pattern. A query usually uses the same one for every row.
    static LAST_REGEX: RefCell<Option<CachedRegex>> = const { RefCell::new(None) };
}

/// Returns the compiled pattern of a call. `match_type_arg` is the index of its optional match type argument.
fn compiled_pattern(args: &Args<'_>, match_type_arg: usize) -> FunctionResult<Rc<Regex>> {
    let (pattern, mut flags) = (args.text(2)?, args.text(0)?.into_owned());
    if args.len() > match_type_arg {
        flags.push_str(&args.text(match_type_arg)?);
    }
    LAST_REGEX.with_borrow_mut(|last| {
        if let Some(last) =
            last.as_ref().filter(|last| last.compiled_pattern == *pattern && last.flags == flags)
        {
            return Ok(last.regex.clone());
        }
        let regex = Rc::new(compile(&pattern, &flags)?);
        *last = Some(CachedRegex { compiled_pattern: pattern.into_owned(), flags, regex: regex.clone() });
        Ok(regex)
    })
}

fn compile(pattern: &str, flags: &str) -> Result<Regex, SqlError> {
    if pattern.is_empty() {
        return Err(SqlError::regexp_illegal_argument());
    }
    validate_pattern(pattern)?;
    let mut builder = RegexBuilder::new(&translate_pattern(pattern));
    builder.backtrack_limit(BACKTRACK_LIMIT).delegate_size_limit(MAX_COMPILED_BYTES);
    for flag in flags.chars() {
        match flag {
            'c' | 'i' => builder.case_insensitive(flag == 'i'),
            'm' => builder.multi_line(true),
            'n' => builder.dot_matches_new_line(true),
            // The `u` flag selects Unix line endings. It has no effect, because no other line endings are
            // recognized.
            'u' => &mut builder,
            _ => return Err(SqlError::wrong_arguments("regexp_like")),
        };
    }
    builder.build().map_err(|error| map_regex_error(&error, pattern))
}

/// Maps a pattern compilation error to the corresponding MySQL error.
fn map_regex_error(error: &Error, pattern: &str) -> SqlError {
    let (code, text) = match error {
        Error::ParseError(at, ParseError::GeneralParseError(_))
            if pattern.get(*at..).is_some_and(|p| p.starts_with(')')) =>
        {
            (3691, "Mismatched parenthesis in regular expression.")
        }
        Error::ParseError(at, ParseError::TargetNotRepeatable | ParseError::GeneralParseError(_)) => {
            return SqlError::regexp_rule_syntax(at + 1);
        }
        Error::ParseError(_, error) => match error {
            ParseError::UnclosedOpenParen => (3691, "Mismatched parenthesis in regular expression."),
            ParseError::InvalidRepeat => (3692, "Incorrect description of a {min,max} interval."),
            ParseError::InvalidBackref => (3694, "Invalid back-reference in regular expression."),
            ParseError::InvalidGroupName | ParseError::InvalidGroupNameBackref(_) => {
                (3887, "A capture group has an invalid name.")
            }
            ParseError::RecursionExceeded => (3687, "Internal error in the regular expression library."),
            _ => (3689, "Unrecognized escape sequence in regular expression."),
        },
        Error::CompileError(error) => match &**error {
            CompileError::InvalidBackref(_) => (3694, "Invalid back-reference in regular expression."),
            CompileError::LookBehindNotConst | CompileError::VariableLookBehindRequiresFeature => {
                (3695, "The look-behind assertion exceeds the limit in regular expression.")
            }
            CompileError::InnerError(error) if error.size_limit().is_some() => {
                (3698, "The regular expression pattern exceeds limits on size or complexity.")
            }
            _ => (3685, "Illegal argument to a regular expression."),
        },
        _ => (3687, "Internal error in the regular expression library."),
    };
    SqlError::new(code, text)
}

/// POSIX character classes and their Unicode definitions.
const POSIX_CLASSES: &[(&str, &str)] = &[
    ("alnum", r"\p{Alphabetic}\p{Nd}"),
    ("alpha", r"\p{Alphabetic}"),
    ("ascii", r"\x00-\x7F"),
    ("blank", r"\t\p{Zs}"),
    ("cntrl", r"\p{Cc}"),
    ("digit", r"\p{Nd}"),
    ("graph", r"^\s\p{Cc}"),
    ("lower", r"\p{Lowercase}"),
    ("print", r"^\p{Cc}"),
    ("punct", r"\p{P}"),
    ("space", r"\s"),
    ("upper", r"\p{Uppercase}"),
    ("word", r"\w"),
    ("xdigit", r"0-9A-Fa-f"),
];

fn expand_posix_classes(mut pattern: String) -> String {
    if pattern.contains("[:") {
        for (name, members) in POSIX_CLASSES {
            let others = members.strip_prefix('^').map_or_else(|| format!("^{members}"), str::to_owned);
            pattern = pattern.replace(&format!("[:{name}:]"), &format!("[{members}]"));
            pattern = pattern.replace(&format!("[:^{name}:]"), &format!("[{others}]"));
        }
    }
    pattern
}

/// Translates a MySQL pattern to the regex library's syntax. An unknown escape matches the character itself.
fn translate_pattern(pattern: &str) -> String {
    const KNOWN_ESCAPES: &str = "abdefhknprstuvwxzABDGHKNPSUWXZ";
    let (mut out, mut rest) = (String::with_capacity(pattern.len()), pattern);
    while let Some((before, escaped)) = rest.split_once('\\') {
        out.push_str(before);
        let Some(c) = escaped.chars().next() else { return out + "\\" };
        rest = &escaped[c.len_utf8()..];
        match c {
            'Q' => {
                let (literal, after) = rest.split_once("\\E").unwrap_or((rest, ""));
                literal.chars().for_each(|c| {
                    out.push_str(if c.is_ascii_punctuation() { "\\" } else { "" });
                    out.push(c);
                });
                rest = after;
            }
            'R' => out.push_str("(?:\\r\\n|[\\n\\x0B\\x0C\\r\\x{85}\\x{2028}\\x{2029}])"),
            c if c.is_ascii_alphabetic() && !KNOWN_ESCAPES.contains(c) => out.push(c),
            c => out.extend(['\\', c]),
        }
    }
    expand_posix_classes(out + rest)
}

/// Validates a repetition such as `{2}`, `{2,}` or `{2,5}`, and returns the rest of the pattern.
fn check_repetition(rest: &str) -> Result<&str, SqlError> {
    let wrong = SqlError::regexp_bad_interval;
    let (inside, after) = rest.split_once('}').ok_or_else(wrong)?;
    let (min, max) = inside.split_once(',').unwrap_or((inside, inside));
    let number = |digits: &str| digits.trim().parse::<u32>().map_err(|_| wrong());
    if !max.is_empty() && number(min)? > number(max)? {
        return Err(SqlError::regexp_max_lt_min());
    }
    number(min).map(|_| after)
}

/// Validates repetitions and bracket expressions: brackets must be closed, classes known and ranges
/// ascending.
fn validate_pattern(pattern: &str) -> Result<(), SqlError> {
    let unclosed = SqlError::regexp_missing_close_bracket;
    let mut rest = pattern;
    while let Some(at) = rest.find(['[', '\\', '{']) {
        let found = rest.as_bytes()[at];
        rest = &rest[at + 1..];
        if found == b'{' {
            rest = check_repetition(rest)?;
            continue;
        }
        if found == b'\\' {
            rest = rest.get(rest.chars().next().map_or(0, char::len_utf8)..).unwrap_or_default();
            // Skip the braces of escapes such as `\p{L}` and `\x{41}`.
            let named = rest.strip_prefix('{').and_then(|named| named.split_once('}'));
            rest = named.map_or(rest, |(_, after)| after);
            continue;
        }
        rest = rest.strip_prefix('^').unwrap_or(rest);
        let mut before = None;
        let mut first = true;
        loop {
            if let Some(class) = rest.strip_prefix("[:") {
                let (name, after) = class.split_once(":]").ok_or_else(unclosed)?;
                let name = name.trim_start_matches('^');
                if !POSIX_CLASSES.iter().any(|(known, _)| *known == name) {
                    return Err(SqlError::regexp_illegal_argument());
                }
                (rest, before, first) = (after, None, false);
                continue;
            }
            let mut chars = rest.chars();
            let next = chars.next().ok_or_else(unclosed)?;
            rest = chars.as_str();
            if next == ']' && !first {
                break;
            }
            first = false;
            if next == '\\' {
                chars.next().ok_or_else(unclosed)?;
                (rest, before) = (chars.as_str(), None);
                continue;
            }
            if next == '-'
                && let Some(from) = before
                && let Some(to) = rest.chars().next().filter(|to| !matches!(to, ']' | '[' | '\\'))
                && to < from
            {
                return Err(SqlError::regexp_invalid_range());
            }
            before = Some(next);
        }
    }
    Ok(())
}

/// Returns the byte offset for an optional 1-based character position argument.
fn search_start_offset(args: &Args<'_>, text: &str, at: usize) -> FunctionResult<usize> {
    if args.len() <= at {
        return Ok(0);
    }
    let position = usize::try_from(args.int(at)?).ok().and_then(|position| position.checked_sub(1));
    let mut offsets = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    Ok(position
        .and_then(|position| offsets.nth(position))
        .ok_or_else(SqlError::regexp_index_outofbounds_error)?)
}

/// Returns the byte range of the requested occurrence of the pattern. The SQL argument at index `from` holds
/// the start position, and the next one holds the occurrence number.
fn find_occurrence(
    args: &Args<'_>,
    text: &str,
    from: usize,
    match_type_arg: usize,
) -> FunctionResult<Option<(usize, usize)>> {
    let regex = compiled_pattern(args, match_type_arg)?;
    let begin = search_start_offset(args, text, from)?;
    let number = if args.len() > from + 1 { args.int(from + 1)?.max(1) } else { 1 };
    let number = usize::try_from(number).unwrap_or(usize::MAX);
    let found = regex
        .find_iter(&text[begin..])
        .take_while(|_| !args.kill_signal().is_set())
        .nth(number - 1)
        .transpose();
    args.kill_signal().check()?;
    let found = found.map_err(|_| SqlError::regexp_time_out())?;
    Ok(found.map(|found| (begin + found.start(), begin + found.end())))
}

/// Implements REGEXP_INSTR as `regexp_instr(flags, text, pattern, position, occurrence, return option, match
/// type)`.
fn regexp_instr(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let text = args.text(1)?;
    let found = find_occurrence(args, &text, 3, 6)?;
    let return_option = if args.len() > 5 { args.int(5)? } else { 0 };
    if !matches!(return_option, 0 | 1) {
        let text = "Incorrect arguments to regexp_instr: return_option must be 1 or 0.";
        return Err(SqlError::new(1210, text).into());
    }
    let position =
        |(begin, end)| text[..if return_option == 1 { end } else { begin }].chars().count() as i64 + 1;
    Ok(Value::Int(found.map_or(0, position)))
}

/// `regexp_replace(flags, text, pattern, replacement, position, occurrence, match type)`. By default all
/// occurrences are replaced.
fn regexp_replace(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (text, new) = (args.text(1)?, args.text(3)?);
    let regex = compiled_pattern(args, 6)?;
    let mut from = search_start_offset(args, &text, 4)?;
    let number = if args.len() > 5 { args.int(5)?.max(0) } else { 0 };
    let (mut out, mut copied, mut count) = (String::new(), 0, 0);
    while from <= text.len() && (number == 0 || count < number) {
        args.kill_signal().check()?;
        let found = regex.captures_from_pos(&*text, from).map_err(|_| SqlError::regexp_time_out())?;
        let Some((full_match, groups)) = found.and_then(|groups| Some((groups.get(0)?, groups))) else {
            break;
        };
        count += 1;
        if number == 0 || count == number {
            let mut append = |part: &str| append_with_packet_limit(args, &mut out, part);
            append(&text[copied..full_match.start()])?;
            expand_replacement(&new, &groups, &mut append)?;
            copied = full_match.end();
        }
        let next = text[full_match.end()..].chars().next().map_or(1, char::len_utf8);
        from = full_match.end() + if full_match.end() == full_match.start() { next } else { 0 };
    }
    if count == 0 {
        return Ok(text.into_owned().into());
    }
    append_with_packet_limit(args, &mut out, &text[copied..])?;
    Ok(out.into())
}

fn append_with_packet_limit(args: &Args<'_>, out: &mut String, part: &str) -> Result<(), SqlError> {
    if args.exceeded_packet_limit(out.len() + part.len()).is_some() {
        return Err(SqlError::regexp_buffer_overflow());
    }
    memory_reservation::reserve_memory(out.len() + part.len())?;
    out.push_str(part);
    Ok(())
}

/// Expands a replacement string. `$1` and `${name}` insert capture groups, and a backslash escapes the next
/// character.
fn expand_replacement(
    new: &str,
    groups: &Captures<'_, str>,
    append: &mut impl FnMut(&str) -> Result<(), SqlError>,
) -> Result<(), SqlError> {
    let unknown = SqlError::regexp_invalid_capture_group_name;
    let mut rest = new;
    while let Some(at) = rest.find(['$', '\\']) {
        append(&rest[..at])?;
        let escaped = rest[at..].starts_with('\\');
        rest = &rest[at + 1..];
        if escaped {
            let next = rest.chars().next().map_or(0, char::len_utf8);
            append(&rest[..next])?;
            rest = &rest[next..];
            continue;
        }
        if let Some(named) = rest.strip_prefix('{') {
            let (name, after) = named.split_once('}').ok_or_else(unknown)?;
            append(groups.name(name).ok_or_else(unknown)?.as_str())?;
            rest = after;
            continue;
        }
        // After `$`, use the longest run of digits that is the number of an existing capture group.
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let group =
            |length: usize| Some((length, rest[..length].parse().ok().filter(|n| *n < groups.len())?));
        let Some((length, number)) = (1..=digits).rev().find_map(group) else {
            return Err(if digits == 0 { unknown() } else { SqlError::regexp_index_outofbounds_error() });
        };
        append(groups.get(number).map_or("", |group| group.as_str()))?;
        rest = &rest[length..];
    }
    append(rest)?;
    Ok(())
}
