//! Regular expression functions: REGEXP and REGEXP_*.
//!
//! Patterns with lookaround or backreferences use backtracking, which has a step limit.

use std::cell::RefCell;
use std::rc::Rc;

use fancy_regex::{Captures, CompileError, Error, ParseError, Regex, RegexBuilder};
use node_error_codes::{
    ER_REGEXP_BAD_ESCAPE_SEQUENCE, ER_REGEXP_BAD_INTERVAL, ER_REGEXP_ILLEGAL_ARGUMENT,
    ER_REGEXP_INTERNAL_ERROR, ER_REGEXP_INVALID_BACK_REF, ER_REGEXP_INVALID_CAPTURE_GROUP_NAME,
    ER_REGEXP_LOOK_BEHIND_LIMIT, ER_REGEXP_MISMATCHED_PAREN, ER_REGEXP_STACK_OVERFLOW, ER_WRONG_ARGUMENTS,
};
use node_sql_catalog::context::SessionContext;
use node_sql_catalog::session::memory_reservation;
use node_sql_types::error::SqlError;
use node_sql_types::types::Value;

use super::regexp_case_folding::{fold_literals, has_expansion, may_have_expansion};
use super::regexp_syntax::{LineMode, needs_line_mode, translate_pattern};
use super::sqlite_binding::{Args, FunctionResult, ScalarFn};

/// The regular expression functions. The first three arguments of each are `c` or `i` (whether the collation
/// is case-sensitive), the string and the pattern. The last argument is the optional match type.
pub(super) const HELPERS: &[(&str, ScalarFn)] = &[
    ("regexp_instr", regexp_instr),
    ("regexp_like", |args, _| {
        let text = args.text(1)?;
        Ok(compiled_pattern(args, &text, 3)?
            .is_match(&*text)
            .map_err(|_| SqlError::regexp_time_out())?
            .into())
    }),
    ("regexp_replace", regexp_replace),
    ("regexp_substr", |args, _| {
        let text = args.text(1)?;
        let found = find_occurrence(args, &text, 5, false)?;
        Ok(found.map(|(begin, end)| &text[begin..end]).into())
    }),
];

const BACKTRACK_LIMIT: usize = 1_000_000;

const MAX_CACHED_PATTERNS: usize = 8;
const MAX_COMPILED_BYTES: usize = 1 << 20;

struct CachedRegex {
    compiled_pattern: String,
    flags: String,
    has_line_mode: bool,
    folds_fully: bool,
    regex: Rc<Regex>,
}

thread_local! {
    /// The most recently compiled patterns. A query usually uses the same ones for every row.
    static CACHE: RefCell<Vec<CachedRegex>> = const { RefCell::new(Vec::new()) };
}

/// Returns the compiled pattern of a call. `match_type_arg` is the index of its optional match type argument.
fn compiled_pattern(args: &Args<'_>, text: &str, match_type_arg: usize) -> FunctionResult<Rc<Regex>> {
    let (pattern, mut flags) = (args.text(2)?, args.text(0)?.into_owned());
    if args.len() > match_type_arg {
        flags.push_str(&args.text(match_type_arg)?);
    }
    let has_line_mode = needs_line_mode(text);
    let folds_fully = (ignores_case(&flags) || pattern.contains("(?"))
        && (may_have_expansion(&pattern) || has_expansion(text));
    CACHE.with_borrow_mut(|cache| {
        let is_same = |it: &&CachedRegex| {
            it.compiled_pattern == *pattern
                && it.flags == flags
                && (it.has_line_mode, it.folds_fully) == (has_line_mode, folds_fully)
        };
        if let Some(cached) = cache.iter().find(is_same) {
            return Ok(cached.regex.clone());
        }
        let regex = Rc::new(compile(&pattern, &flags, has_line_mode, folds_fully)?);
        cache.insert(
            0,
            CachedRegex {
                compiled_pattern: pattern.into_owned(),
                flags,
                has_line_mode,
                folds_fully,
                regex: regex.clone(),
            },
        );
        cache.truncate(MAX_CACHED_PATTERNS);
        Ok(regex)
    })
}

fn ignores_case(flags: &str) -> bool {
    flags.chars().rfind(|flag| matches!(flag, 'c' | 'i')) == Some('i')
}

fn compile(pattern: &str, flags: &str, has_line_mode: bool, folds_fully: bool) -> Result<Regex, SqlError> {
    if pattern.is_empty() {
        return Err(SqlError::regexp_illegal_argument());
    }
    let [is_multiline, dot_matches_all, is_unix] = ['m', 'n', 'u'].map(|flag| flags.contains(flag));
    let mode = has_line_mode.then_some(LineMode { is_multiline, dot_matches_all, is_unix });
    let mut translated = translate_pattern(pattern, mode)?;
    if folds_fully {
        translated = fold_literals(&translated, ignores_case(flags))?;
    }
    let mut builder = RegexBuilder::new(&translated);
    builder.backtrack_limit(BACKTRACK_LIMIT).delegate_size_limit(MAX_COMPILED_BYTES);
    for flag in flags.chars() {
        match flag {
            'c' | 'i' => builder.case_insensitive(flag == 'i'),
            'm' => builder.multi_line(true),
            'n' => builder.dot_matches_new_line(true),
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
            (ER_REGEXP_MISMATCHED_PAREN, "Mismatched parenthesis in regular expression.")
        }
        Error::ParseError(at, ParseError::TargetNotRepeatable | ParseError::GeneralParseError(_)) => {
            return SqlError::regexp_rule_syntax(at + 1);
        }
        Error::ParseError(_, error) => match error {
            ParseError::UnclosedOpenParen => {
                (ER_REGEXP_MISMATCHED_PAREN, "Mismatched parenthesis in regular expression.")
            }
            ParseError::InvalidRepeat => {
                (ER_REGEXP_BAD_INTERVAL, "Incorrect description of a {min,max} interval.")
            }
            ParseError::InvalidBackref => {
                (ER_REGEXP_INVALID_BACK_REF, "Invalid back-reference in regular expression.")
            }
            ParseError::InvalidGroupName | ParseError::InvalidGroupNameBackref(_) => {
                (ER_REGEXP_INVALID_CAPTURE_GROUP_NAME, "A capture group has an invalid name.")
            }
            ParseError::RecursionExceeded => {
                (ER_REGEXP_INTERNAL_ERROR, "Internal error in the regular expression library.")
            }
            _ => (ER_REGEXP_BAD_ESCAPE_SEQUENCE, "Unrecognized escape sequence in regular expression."),
        },
        Error::CompileError(error) => match &**error {
            CompileError::InvalidBackref(_) => {
                (ER_REGEXP_INVALID_BACK_REF, "Invalid back-reference in regular expression.")
            }
            CompileError::LookBehindNotConst | CompileError::VariableLookBehindRequiresFeature => (
                ER_REGEXP_LOOK_BEHIND_LIMIT,
                "The look-behind assertion exceeds the limit in regular expression.",
            ),
            CompileError::InnerError(error) if error.size_limit().is_some() => (
                ER_REGEXP_STACK_OVERFLOW,
                "The regular expression pattern exceeds limits on size or complexity.",
            ),
            _ => (ER_REGEXP_ILLEGAL_ARGUMENT, "Illegal argument to a regular expression."),
        },
        _ => (ER_REGEXP_INTERNAL_ERROR, "Internal error in the regular expression library."),
    };
    SqlError::new(code, text)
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

/// Returns the byte range of the requested occurrence of the pattern. Arguments 3 and 4 are the start position
/// and the occurrence number. With `hides_prefix`, anchors and lookbehind do not see the text before the start.
fn find_occurrence(
    args: &Args<'_>,
    text: &str,
    match_type_arg: usize,
    hides_prefix: bool,
) -> FunctionResult<Option<(usize, usize)>> {
    let regex = compiled_pattern(args, text, match_type_arg)?;
    let begin = search_start_offset(args, text, 3)?;
    let number = if args.len() > 4 { args.int(4)?.max(1) } else { 1 };
    let hidden = if hides_prefix { begin } else { 0 };
    let (text, mut from, mut range) = (&text[hidden..], begin - hidden, None);
    for _ in 0..number {
        args.kill_signal().check()?;
        let found = if from > text.len() { Ok(None) } else { regex.find_from_pos(text, from) };
        let Some(found) = found.map_err(|_| SqlError::regexp_time_out())? else { return Ok(None) };
        (from, range) =
            (next_search_offset(text, found.range()), Some((hidden + found.start(), hidden + found.end())));
    }
    Ok(range)
}

/// Unlike the library's iterator, MySQL also finds an empty match directly after another match.
fn next_search_offset(text: &str, found: std::ops::Range<usize>) -> usize {
    found.end + if found.is_empty() { text[found.end..].chars().next().map_or(1, char::len_utf8) } else { 0 }
}

/// Implements REGEXP_INSTR as `regexp_instr(flags, text, pattern, position, occurrence, return option, match
/// type)`.
fn regexp_instr(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let text = args.text(1)?;
    let found = find_occurrence(args, &text, 6, true)?;
    let return_option = if args.len() > 5 { args.int(5)? } else { 0 };
    if !matches!(return_option, 0 | 1) {
        let text = "Incorrect arguments to regexp_instr: return_option must be 1 or 0.";
        return Err(SqlError::new(ER_WRONG_ARGUMENTS, text).into());
    }
    let position =
        |(begin, end)| text[..if return_option == 1 { end } else { begin }].chars().count() as i64 + 1;
    Ok(Value::Int(found.map_or(0, position)))
}

/// `regexp_replace(flags, text, pattern, replacement, position, occurrence, match type)`. By default all
/// occurrences are replaced.
fn regexp_replace(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (text, new) = (args.text(1)?, args.text(3)?);
    let regex = compiled_pattern(args, &text, 6)?;
    let mut from = search_start_offset(args, &text, 4)?;
    let number = if args.len() > 5 { args.int(5)?.max(0) } else { 0 };
    let (mut out, mut copied, mut count) = (String::new(), 0, 0);
    while !text.is_empty() && from <= text.len() && (number == 0 || count < number) {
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
        from = next_search_offset(&text, full_match.range());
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
