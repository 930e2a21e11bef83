//! FULLTEXT: what words a text has, and the entries by which an index finds the rows that have them.
//!
//! A row has an entry for every word, `1 ‖ word ‖ the row's own key ‖ how often it has the word`, and one for itself,
//! `0 ‖ the row's own key`, by which rows are counted. They are kept like those of other indexes. Words are equal where
//! the columns' collation says so. Which words count, how a search is read and what a row is worth are InnoDB's rules.

use std::collections::BTreeMap;
use std::collections::HashMap;
use std::time::{Duration, Instant};

use node_locks::Mutex;
use node_sql_types::collation::{Comparison, push_weights};
use node_sql_types::types::Value;
use serde::{Deserialize, Serialize};

use crate::catalog::{IndexDef, TableDef};
use crate::encoding::{Entry, PREFIX, index_prefix, push_escaped};
use crate::store::Key;

/// Shorter words, and longer ones, are not kept (`innodb_ft_min_token_size`, `innodb_ft_max_token_size`).
pub const WORD_MIN_CHARACTERS: usize = 3;
pub const WORD_MAX_CHARACTERS: usize = 84;

/// Words that are not kept: those of `information_schema.INNODB_FT_DEFAULT_STOPWORD`.
pub const STOP_WORDS: [&str; 36] = [
    "a", "about", "an", "are", "as", "at", "be", "by", "com", "de", "en", "for", "from", "how", "i", "in",
    "is", "it", "la", "of", "on", "or", "that", "the", "this", "to", "was", "what", "when", "where", "who",
    "will", "with", "und", "the", "www",
];

/// What an entry begins with, after the index's number.
pub const OF_ROW: u8 = 0;
pub(crate) const OF_WORD: u8 = 1;

/// The words of a text, kept or not: letters, digits and `_`.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !is_in_word(letter)).filter(|word| !word.is_empty())
}

pub fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

pub fn is_kept(word: &str) -> bool {
    let length = word.chars().count();
    let stops = || STOP_WORDS.iter().any(|stop| stop.eq_ignore_ascii_case(word));
    (WORD_MIN_CHARACTERS..=WORD_MAX_CHARACTERS).contains(&length) && !stops()
}

/// WITH PARSER ngram: each two letters of a word that stand side by side, unless they have a stop word in them.
pub fn pairs(word: &str) -> Vec<&str> {
    let ends: Vec<usize> = word.char_indices().map(|(at, _)| at).chain([word.len()]).collect();
    let pairs = ends.windows(3).map(|ends| &word[ends[0]..ends[2]]);
    let stops = |pair: &str| STOP_WORDS.iter().any(|stop| pair.to_ascii_lowercase().contains(stop));
    pairs.filter(|pair| !stops(pair)).collect()
}

/// What an index finds a text by.
pub fn kept<'t>(index: &IndexDef, text: &'t str) -> Vec<&'t str> {
    match index.ngram {
        true => words(text).flat_map(pairs).collect(),
        false => words(text).filter(|word| is_kept(word)).collect(),
    }
}

/// How the columns of an index compare: they have one collation.
pub fn comparison(table: &TableDef, index: &IndexDef) -> Comparison {
    let ty = index.columns.first().map(|column| &table.columns[*column].ty);
    ty.and_then(|ty| ty.collation()).map_or(Comparison::Binary, |collation| collation.info().comparison)
}

/// A word in the form in which equal ones are the same, and begin alike where they do.
pub fn form(comparison: Comparison, word: &str) -> Vec<u8> {
    let mut form = Vec::with_capacity(word.len());
    match comparison {
        // Their weights have accents and letters' cases behind the whole word.
        Comparison::Accents { case: true } | Comparison::AccentsPad | Comparison::LanguageAccents(_) => {
            form.extend_from_slice(word.as_bytes())
        }
        Comparison::Accents { case: false } => form.extend_from_slice(word.to_lowercase().as_bytes()),
        _ => push_weights(comparison, word.as_bytes(), &mut form),
    }
    form
}

/// The texts that a row has in an index.
pub fn texts<'r>(index: &IndexDef, row: &'r [Value]) -> impl Iterator<Item = &'r str> {
    index.columns.iter().filter_map(|column| match &row[*column] {
        Value::Text(text) => Some(text.as_str()),
        _ => None,
    })
}

/// Begins the keys of the entries of a word.
pub fn word_prefix(table: &TableDef, index: &IndexDef, form: &[u8]) -> Vec<u8> {
    let mut key = index_prefix(table.id, index.id);
    key.push(OF_WORD);
    push_escaped(form, &mut key);
    key
}

/// A row's entries.
pub fn entries(table: &TableDef, index: &IndexDef, row: &[Value], row_key: &Key) -> Vec<Entry> {
    let comparison = comparison(table, index);
    let mut counts: BTreeMap<Vec<u8>, u16> = BTreeMap::new();
    for word in texts(index, row).flat_map(|text| kept(index, text)) {
        let count = counts.entry(form(comparison, word)).or_default();
        *count = count.saturating_add(1);
    }
    let own = row_key.get(PREFIX..).unwrap_or_default();
    let mut of_row = index_prefix(table.id, index.id);
    of_row.push(OF_ROW);
    of_row.extend_from_slice(own);
    let of_words = counts.into_iter().map(|(form, count)| {
        let mut key = word_prefix(table, index, &form);
        key.extend_from_slice(own);
        key.extend_from_slice(&count.to_be_bytes());
        key
    });
    std::iter::once(of_row).chain(of_words).map(|key| Entry { key: key.into(), unique: false }).collect()
}

/// What stands around the words of MATCH … AGAINST.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    pub database: String,
    pub table: String,
    /// The index's number.
    pub index: u32,
    pub mode: Mode,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    Natural,
    /// WITH QUERY EXPANSION.
    Expanded,
    Boolean,
}

/// How many rows large tables had, by the numbers of table and index.
#[derive(Default)]
pub struct RowCounts(pub Mutex<HashMap<(u32, u32), Counted>>);

pub struct Counted {
    pub rows: u64,
    pub at: Instant,
    pub took: Duration,
}
