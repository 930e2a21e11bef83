//! Full case folding for regular expressions, by which `ß` matches `ss` and `ﬁ` matches `fi`.
//!
//! ICU applies it to each run of literal characters. The regex library folds only single characters, so such a run is
//! rewritten to list its spellings.

use std::sync::LazyLock;

use node_sql_types::error::{SqlError, SqlResult};

use super::regexp_syntax::take_char;

/// The limit for the spellings of one run, whose length can be the square of the run's.
const SPELLINGS_BYTES_MAX: usize = 1 << 20;

/// The characters that fold to several, sorted, with their foldings.
static EXPANSIONS: LazyLock<Vec<(char, Vec<char>)>> = LazyLock::new(|| {
    let candidates = ('ß'..='\u{1fff}').chain('\u{fb00}'..='\u{fb17}');
    candidates.map(|c| (c, fold(c).collect::<Vec<_>>())).filter(|(_, folded)| folded.len() > 1).collect()
});

fn fold(c: char) -> impl Iterator<Item = char> {
    // The capital of the dotless i is I, but it does not fold to i.
    let upper = c.to_lowercase().flat_map(char::to_uppercase).flat_map(char::to_lowercase);
    upper.map(move |folded| if c == 'ı' { c } else { folded })
}

/// Returns whether a text has a character that folds to several.
pub(super) fn has_expansion(text: &str) -> bool {
    let expands = |c: char| c >= 'ß' && EXPANSIONS.binary_search_by_key(&c, |(known, _)| *known).is_ok();
    !text.is_ascii() && text.chars().any(expands)
}

/// Like [`has_expansion`] for a pattern, which can also name a character by its code.
pub(super) fn may_have_expansion(pattern: &str) -> bool {
    has_expansion(pattern) || pattern.split('\\').skip(1).any(|escape| escape.starts_with(['x', 'u', 'U']))
}

#[derive(Clone, Copy)]
struct Flags {
    ignores_case: bool,
    ignores_spaces: bool,
}

/// Rewrites the case-insensitive literals of a pattern that is in the library's syntax.
pub(super) fn fold_literals(pattern: &str, ignores_case: bool) -> SqlResult<String> {
    let (mut flags, mut outer_flags) = (Flags { ignores_case, ignores_spaces: false }, Vec::new());
    let (mut out, mut run, mut rest) = (String::new(), Vec::new(), pattern);
    while !rest.is_empty() {
        let (token, literal) = take_token(&mut rest, flags);
        if flags.ignores_spaces && token.starts_with(|c: char| c == '#' || c.is_whitespace()) {
            continue;
        }
        if let Some(c) = literal.filter(|_| flags.ignores_case) {
            run.push(c);
            continue;
        }
        // A quantifier repeats only the last character.
        let repeated = run.pop_if(|_| token.starts_with(['*', '+', '?', '{']));
        out += &spell_run(run.drain(..))?;
        out += &spell_run(repeated)?;
        out += token;
        if token.starts_with('(') {
            let outer = flags;
            let names = token.strip_prefix("(?").filter(|names| !names.starts_with(['<', '#'])).unwrap_or("");
            for (name, flag) in [('i', &mut flags.ignores_case), ('x', &mut flags.ignores_spaces)] {
                *flag = names.rfind(name).map_or(*flag, |at| !names[..at].contains('-'));
            }
            // `(?i)` applies to the rest of the enclosing group.
            outer_flags.extend((!token.ends_with(')')).then_some(outer));
        } else if token == ")" {
            flags = outer_flags.pop().unwrap_or(flags);
        }
    }
    Ok(out + &spell_run(run)?)
}

/// Consumes a character, an escape, a class, a quantifier, a comment or the start of a group. Also returns the character
/// that it matches, if it is a literal.
fn take_token<'p>(rest: &mut &'p str, flags: Flags) -> (&'p str, Option<char>) {
    let start = *rest;
    let skip_through = |rest: &mut &str, ends: &[char]| *rest = rest.split_once(ends).map_or("", |it| it.1);
    let first = take_char(rest);
    match first {
        Some('\\') => match take_char(rest) {
            Some('x' | 'p' | 'P' | 'N') if rest.starts_with('{') => skip_through(rest, &['}']),
            Some('k') => skip_through(rest, &['>']),
            Some('x') => *rest = rest.get(2..).unwrap_or(rest),
            Some('u') => *rest = rest.get(4..).unwrap_or(rest),
            Some('U') => *rest = rest.get(8..).unwrap_or(rest),
            Some('1'..='9') => *rest = rest.trim_start_matches(|c: char| c.is_ascii_digit()),
            _ => {}
        },
        Some('[') => skip_class(rest),
        Some('{') => skip_through(rest, &['}']),
        Some('#') if flags.ignores_spaces => skip_through(rest, &['\n']),
        Some('(') if rest.starts_with("?#") => skip_through(rest, &[')']),
        Some('(') if rest.starts_with('?') => skip_through(rest, &[':', ')', '=', '!', '>']),
        _ => {}
    }
    let token = &start[..start.len() - rest.len()];
    let literal = match token.strip_prefix('\\') {
        Some(escape) => escape.strip_prefix(['x', 'u', 'U']).and_then(|digits| {
            char::from_u32(u32::from_str_radix(digits.trim_matches(['{', '}']), 16).ok()?)
        }),
        None => first.filter(|c| !"[{()|.^$*+?".contains(*c)),
    };
    (token, literal)
}

/// Consumes a class after its opening bracket.
fn skip_class(rest: &mut &str) {
    let (mut depth, mut is_start) = (1, true);
    while depth > 0 {
        match take_char(rest) {
            Some('^') if is_start => continue,
            Some('[') => {
                (depth, is_start) = (depth + 1, true);
                continue;
            }
            Some(']') if !is_start => depth -= 1,
            Some('\\') => _ = take_char(rest),
            Some(_) => {}
            None => return,
        }
        is_start = false;
    }
}

/// Returns one atom that matches every spelling of a run of literals, or nothing if the run is empty.
fn spell_run(run: impl IntoIterator<Item = char>) -> SqlResult<String> {
    let folded: Vec<char> = run.into_iter().flat_map(fold).collect();
    Ok(if folded.is_empty() { String::new() } else { format!("(?:{})", spell(&folded)?) })
}

/// A spelling either has a boundary between characters in the middle, or one character that spans it.
fn spell(folded: &[char]) -> SqlResult<String> {
    let escape = |c: &char| format!(r"\x{{{:X}}}", u32::from(*c));
    if folded.len() < 2 {
        return Ok(folded.iter().map(escape).collect());
    }
    let middle = folded.len() / 2;
    let mut spellings = vec![spell(&folded[..middle])? + &spell(&folded[middle..])?];
    for (c, expansion) in EXPANSIONS.iter() {
        for start in (middle + 1).saturating_sub(expansion.len())..middle {
            // The library already matches the capital ẞ with ß.
            if let Some(after) = folded[start..].strip_prefix(&expansion[..]).filter(|_| *c != 'ẞ') {
                spellings.push(spell(&folded[..start])? + &escape(c) + &spell(after)?);
            }
        }
    }
    let any = spellings.join("|");
    if any.len() > SPELLINGS_BYTES_MAX {
        return Err(SqlError::unsupported("a case-insensitive pattern with so many spellings"));
    }
    Ok(if spellings.len() > 1 { format!("(?:{any})") } else { any })
}
