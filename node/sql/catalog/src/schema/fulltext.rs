//! FULLTEXT indexes: tokenization and index entries.
//!
//! A row has one entry per distinct word, `1 ‖ word ‖ row key ‖ word count`, and one entry used for counting
//! rows, `0 ‖ row key`. They are stored like the entries of other indexes. Words are compared using the
//! columns' collation. Token selection, search syntax and ranking follow InnoDB.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use node_locks::Mutex;
use node_sql_types::collation::{CollationRule, push_weights};
use node_sql_types::types::Value;
use serde::{Deserialize, Serialize};

use crate::catalog::{IndexDef, TableDef};
use crate::storage::encoding::{IndexEntry, KEY_PREFIX_LEN, index_prefix, push_escaped};
use crate::storage::row_store::Key;

/// Words outside these length limits are not indexed (`innodb_ft_min_token_size`,
/// `innodb_ft_max_token_size`).
pub const WORD_MIN_CHARACTERS: usize = 3;
pub const WORD_MAX_CHARACTERS: usize = 84;

/// Words that are never indexed, as listed in `information_schema.INNODB_FT_DEFAULT_STOPWORD`.
pub const STOP_WORDS: [&str; 36] = [
    "a", "about", "an", "are", "as", "at", "be", "by", "com", "de", "en", "for", "from", "how", "i", "in",
    "is", "it", "la", "of", "on", "or", "that", "the", "this", "to", "was", "what", "when", "where", "who",
    "will", "with", "und", "the", "www",
];

/// The tag byte that follows the index ID in an entry's key.
pub const ROW_ENTRY_TAG: u8 = 0;
pub(crate) const WORD_ENTRY_TAG: u8 = 1;

/// Splits a string into words (runs of letters, digits and `_`), including stop words.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|ch: char| !is_word_char(ch)).filter(|word| !word.is_empty())
}

pub fn is_word_char(ch: char) -> bool {
    ch.is_alphanumeric() || ch == '_'
}

pub fn is_indexable_word(word: &str) -> bool {
    let length = word.chars().count();
    let stops = || STOP_WORDS.iter().any(|stop| stop.eq_ignore_ascii_case(word));
    (WORD_MIN_CHARACTERS..=WORD_MAX_CHARACTERS).contains(&length) && !stops()
}

/// Returns the tokens of the ngram parser: each pair of adjacent characters that contains no stop word.
pub fn bigrams(word: &str) -> Vec<&str> {
    let ends: Vec<usize> = word.char_indices().map(|(at, _)| at).chain([word.len()]).collect();
    let bigrams = ends.windows(3).map(|ends| &word[ends[0]..ends[2]]);
    let stops = |pair: &str| STOP_WORDS.iter().any(|stop| pair.to_ascii_lowercase().contains(stop));
    bigrams.filter(|pair| !stops(pair)).collect()
}

/// Returns the tokens under which an index stores a string.
pub fn index_tokens<'t>(index: &IndexDef, text: &'t str) -> Vec<&'t str> {
    match index.ngram {
        true => words(text).flat_map(bigrams).collect(),
        false => words(text).filter(|word| is_indexable_word(word)).collect(),
    }
}

/// Returns the rule by which a FULLTEXT index compares words. All columns of the index share one collation.
pub fn comparison(table: &TableDef, index: &IndexDef) -> CollationRule {
    let ty = index.columns.first().map(|column| &table.columns[*column].ty);
    ty.and_then(|ty| ty.collation()).map_or(CollationRule::Binary, |collation| collation.info().comparison)
}

/// Normalizes a word so that words equal under the collation have equal bytes, and prefixes remain prefixes.
pub fn normalize_word(comparison: CollationRule, word: &str) -> Vec<u8> {
    let mut normalized = Vec::with_capacity(word.len());
    match comparison {
        // These collations put accent and case weights after the whole word, which would break prefix
        // matching.
        CollationRule::Accents { case: true }
        | CollationRule::AccentsPad
        | CollationRule::LanguageAccents(_) => normalized.extend_from_slice(word.as_bytes()),
        CollationRule::Accents { case: false } => {
            normalized.extend_from_slice(word.to_lowercase().as_bytes())
        }
        _ => push_weights(comparison, word.as_bytes(), &mut normalized),
    }
    normalized
}

/// Returns the non-NULL strings in a row's indexed columns.
pub fn indexed_strings<'r>(index: &IndexDef, row: &'r [Value]) -> impl Iterator<Item = &'r str> {
    index.columns.iter().filter_map(|column| match &row[*column] {
        Value::Text(text) => Some(text.as_str()),
        _ => None,
    })
}

/// Returns the key prefix shared by all entries for a word.
pub fn word_prefix(table: &TableDef, index: &IndexDef, normalized: &[u8]) -> Vec<u8> {
    let mut key = index_prefix(table.id, index.id);
    key.push(WORD_ENTRY_TAG);
    push_escaped(normalized, &mut key);
    key
}

/// Returns a row's entries in a FULLTEXT index.
pub fn entries(table: &TableDef, index: &IndexDef, row: &[Value], row_key: &Key) -> Vec<IndexEntry> {
    let comparison = comparison(table, index);
    let mut counts: BTreeMap<Vec<u8>, u16> = BTreeMap::new();
    for word in indexed_strings(index, row).flat_map(|text| index_tokens(index, text)) {
        let count = counts.entry(normalize_word(comparison, word)).or_default();
        *count = count.saturating_add(1);
    }
    let key_suffix = row_key.get(KEY_PREFIX_LEN..).unwrap_or_default();
    let mut row_entry = index_prefix(table.id, index.id);
    row_entry.push(ROW_ENTRY_TAG);
    row_entry.extend_from_slice(key_suffix);
    let word_entries = counts.into_iter().map(|(normalized, count)| {
        let mut key = word_prefix(table, index, &normalized);
        key.extend_from_slice(key_suffix);
        key.extend_from_slice(&count.to_be_bytes());
        key
    });
    std::iter::once(row_entry)
        .chain(word_entries)
        .map(|key| IndexEntry { key: key.into(), unique: false })
        .collect()
}

/// The index and search mode of a MATCH … AGAINST expression.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FulltextSearch {
    pub database: String,
    pub table: String,
    /// The ID of the FULLTEXT index.
    pub index: u32,
    pub mode: FulltextSearchMode,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FulltextSearchMode {
    Natural,
    /// WITH QUERY EXPANSION.
    Expanded,
    Boolean,
}

/// Cached row counts of large tables, by table ID and index ID.
#[derive(Default)]
pub struct RowCountCache(pub Mutex<HashMap<(u32, u32), CachedRowCount>>);

pub struct CachedRowCount {
    pub rows: u64,
    pub at: Instant,
    pub elapsed: Duration,
}
