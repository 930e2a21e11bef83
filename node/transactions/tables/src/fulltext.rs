//! FULLTEXT indexes: tokenization and index entries.
//!
//! A row has one entry per distinct word, `1 ‖ word ‖ row key ‖ word count`, and one entry used for counting
//! rows, `0 ‖ row key`. They are stored like the entries of other indexes. Words are compared using the
//! columns' collation. Token selection, search syntax and ranking follow InnoDB.

use std::collections::BTreeMap;

use node_sql_types::collation::{CollationRule, push_weights};
use node_sql_types::types::Value;
use node_store_api::keys::{KEY_PREFIX_LEN, index_prefix};
use node_store_api::row_store::Key;
use serde::{Deserialize, Serialize};

use crate::definition::{IndexDef, TableDef};
use crate::encoding::{IndexEntry, push_escaped};

/// The settings that decide which tokens a FULLTEXT index stores. An index keeps the settings with which it was
/// built, so that all instances compute the same entries whatever their parameters are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenizerOptions {
    /// `innodb_ft_min_token_size`, in characters.
    pub min_token_size: usize,
    /// `innodb_ft_max_token_size`, in characters.
    pub max_token_size: usize,
    /// `ngram_token_size`, in characters.
    pub ngram_token_size: usize,
    /// `innodb_ft_enable_stopword`.
    pub skips_stop_words: bool,
}

impl Default for TokenizerOptions {
    /// Returns the options of an index whose definition records none. Stored data depends on these values.
    fn default() -> Self {
        Self { min_token_size: 3, max_token_size: 84, ngram_token_size: 2, skips_stop_words: true }
    }
}

impl TokenizerOptions {
    /// Returns whether every release tokenizes with these options.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether the default parser indexes a word.
    pub fn is_indexable_word(&self, word: &str) -> bool {
        let stops = || self.skips_stop_words && STOP_WORDS.iter().any(|stop| stop.eq_ignore_ascii_case(word));
        (self.min_token_size..=self.max_token_size).contains(&word.chars().count()) && !stops()
    }

    /// Returns the tokens of the ngram parser: each run of adjacent characters that contains no stop word.
    fn ngrams<'t>(&self, word: &'t str) -> Vec<&'t str> {
        let ends: Vec<usize> = word.char_indices().map(|(at, _)| at).chain([word.len()]).collect();
        let size = self.ngram_token_size;
        let ngrams = ends.windows(size + 1).map(|ends| &word[ends[0]..ends[size]]);
        let stops = |ngram: &str| STOP_WORDS.iter().any(|stop| ngram.to_ascii_lowercase().contains(stop));
        ngrams.filter(|ngram| !(self.skips_stop_words && stops(ngram))).collect()
    }
}

/// Words that are not indexed by default, as listed in `information_schema.INNODB_FT_DEFAULT_STOPWORD`.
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

/// Returns the tokens under which an index stores a string.
pub fn index_tokens<'t>(index: &IndexDef, text: &'t str) -> Vec<&'t str> {
    match index.ngram {
        true => words(text).flat_map(|word| index.tokenizer.ngrams(word)).collect(),
        false => words(text).filter(|word| index.tokenizer.is_indexable_word(word)).collect(),
    }
}

/// Returns the rule by which a FULLTEXT index compares words. All columns of the index share one collation.
pub fn comparison(table: &TableDef, index: &IndexDef) -> CollationRule {
    let ty = index.columns.first().map(|column| &table.columns[*column].ty);
    ty.and_then(|ty| ty.collation()).map_or(CollationRule::Binary, |collation| collation.rule())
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
        CollationRule::Exact(exact) if !exact.weighs_characters_in_order() => {
            return normalize_word(CollationRule::Accents { case: exact.is_case_sensitive() }, word);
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
