//! Validates patterns in ICU's syntax, which MySQL uses, and translates them for the regex library.

use node_sql_types::error::SqlError;

const LINE_BREAKS: &str = r"\n\x0B\x0C\r\x{85}\x{2028}\x{2029}";

/// Returns whether `.`, `^` and `$` need [`LineMode`] for this text. The library's own are faster, but know only `\n`,
/// and treat a final one differently.
pub(super) fn needs_line_mode(text: &str) -> bool {
    text.ends_with('\n') || text.contains(|c| matches!(c, '\x0B'..='\r' | '\u{85}' | '\u{2028}' | '\u{2029}'))
}

/// The flags that determine the meaning of `.`, `^` and `$`.
#[derive(Clone, Copy)]
pub(super) struct LineMode {
    pub(super) is_multiline: bool,
    pub(super) dot_matches_all: bool,
    pub(super) is_unix: bool,
}

impl LineMode {
    /// Applies inline flags such as `m-s`.
    fn apply(&mut self, flags: &str) {
        for (name, flag) in [('m', &mut self.is_multiline), ('s', &mut self.dot_matches_all)] {
            *flag = flags.rfind(name).map_or(*flag, |at| !flags[..at].contains('-'));
        }
    }

    fn translate(self, operator: char) -> String {
        let (breaks, crlf, outside_crlf) =
            if self.is_unix { (r"\n", "", "") } else { (LINE_BREAKS, r"\r\n|", r"(?!(?<=\r)\n)") };
        match operator {
            '.' if !self.dot_matches_all => format!("[^{breaks}]"),
            '^' if self.is_multiline && !self.is_unix => format!(r"(?:\A|(?<=[{breaks}])(?!\z))"),
            '$' if self.is_multiline => format!(r"(?:{outside_crlf}(?![^{breaks}]))"),
            '$' => format!(r"(?:{outside_crlf}(?=(?:{crlf}[{breaks}])?\z))"),
            other => other.into(),
        }
    }
}

pub(super) fn translate_pattern(pattern: &str, mut mode: Option<LineMode>) -> Result<String, SqlError> {
    validate_pattern(pattern)?;
    let (mut out, mut rest, mut class_depth, mut outer_modes) = (String::new(), pattern, 0, Vec::new());
    while let Some(c) = take_char(&mut rest) {
        match (c, &mut mode) {
            ('\\', _) => out.push_str(&translate_escape(&mut rest)),
            ('[', _) => {
                class_depth += 1;
                // A bracket at the start of a class is a member.
                let start = ["]", "^]"].into_iter().find(|start| rest.starts_with(start)).unwrap_or("");
                out.extend(["[", start]);
                rest = &rest[start.len()..];
            }
            ('~', _) => out.push_str(r"\x7E"),
            _ if class_depth > 0 => {
                class_depth -= usize::from(c == ']');
                out.push(c);
            }
            ('(', Some(mode)) => {
                let group = rest.strip_prefix('?').unwrap_or("");
                let after_flags = group.trim_start_matches(['i', 'm', 's', 'x', '-']);
                let outer = *mode;
                mode.apply(&group[..group.len() - after_flags.len()]);
                // `(?m)` applies to the rest of the enclosing group.
                outer_modes.push(if after_flags.starts_with(')') { *mode } else { outer });
                out.push(c);
            }
            (')', Some(mode)) => {
                *mode = outer_modes.pop().unwrap_or(*mode);
                out.push(c);
            }
            (_, Some(mode)) => out.push_str(&mode.translate(c)),
            (_, None) => out.push(c),
        }
    }
    Ok(expand_posix_classes(out))
}

pub(super) fn take_char(rest: &mut &str) -> Option<char> {
    rest.chars().next().inspect(|c| *rest = &rest[c.len_utf8()..])
}

/// Consumes the text of `\Q…\E`.
fn take_quoted<'p>(rest: &mut &'p str) -> &'p str {
    let (quoted, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
    *rest = after;
    quoted
}

/// Consumes what follows a backslash. An unknown escape matches the character itself.
fn translate_escape(rest: &mut &str) -> String {
    let literal = |c: char| format!(r"\x{{{:X}}}", u32::from(c));
    let Some(c) = take_char(rest) else { return r"\".to_owned() };
    let negation = if c.is_uppercase() { "^" } else { "" };
    match c {
        'Q' => take_quoted(rest).chars().map(literal).collect(),
        'R' => format!(r"(?:\r\n|[{LINE_BREAKS}])"),
        'h' | 'H' => format!(r"[{negation}\t\p{{Zs}}]"),
        'v' | 'V' => format!("[{negation}{LINE_BREAKS}]"),
        // The brackets keep a hyphen, as in `[\w-.]`, from forming a range.
        'd' | 'D' | 's' | 'S' | 'w' | 'W' if rest.starts_with('-') => format!(r"[\{c}]"),
        '<' | '>' => literal(c),
        _ if c.is_ascii_alphabetic() && !"abdefknprstuwxzABDGKNPSUWXZ".contains(c) => c.into(),
        _ => format!(r"\{c}"),
    }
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
        if found == b'\\' && rest.starts_with('Q') {
            take_quoted(&mut rest);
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
            {
                if to < from {
                    return Err(SqlError::regexp_invalid_range());
                }
                (rest, before) = (&rest[to.len_utf8()..], None);
                continue;
            }
            before = Some(next);
        }
    }
    Ok(())
}
