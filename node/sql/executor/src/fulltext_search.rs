//! Full-text search: finds the matching rows and computes their relevance.
//!
//! Each matched word adds `term frequency × idf²` to a row's relevance, where `idf` is the logarithm of the
//! total row count divided by the number of rows with the word. A word that appears twice in the search
//! string counts as occurring in twice as many rows. Boolean operators such as `>` and `<` add one to the
//! relevance or subtract one. All of this matches InnoDB, including the rounding.

mod query_parser;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Instant;

use node_error_codes::ER_GET_ERRNO;
use node_sql_catalog::catalog::Catalog;
use node_sql_catalog::schema::fulltext_search::{CachedRowCount, FulltextSearch};
use node_sql_parser::ast::FulltextSearchMode;
use node_sql_types::collation::CollationRule;
use node_sql_types::error::{SqlError, SqlResult};
use node_store_api::keys::{KEY_PREFIX_LEN, index_prefix, key_after, prefix_range};
use node_store_api::row_store::{Key, KeyRange, ReadMode};
use node_tables::definition::{IndexDef, TableDef};
use node_tables::encoding::decode_row;
use node_tables::fulltext::{
    ROW_ENTRY_TAG, comparison, index_tokens, indexed_strings, normalize_word, word_prefix, words,
};

use crate::connection::QueryEngine;
use crate::rows::with_txn;
use query_parser::{BooleanOperator, SearchTerm, SearchTerms, parse_boolean_mode, parse_natural_language};

/// Number of index entries read per scan.
const BATCH: usize = 1000;
/// Maximum number of index entries that one search reads, about a gigabyte in memory.
const ENTRIES_MAX: usize = 5_000_000;
/// For relevance ranking, the rows of a table up to this size are counted on every full-text search. The row
/// count of a larger table is cached for `COUNT_CACHE_FACTOR` times as long as counting took.
const UNCACHED_COUNT_MAX_ROWS: u64 = 4_000;
const COUNT_CACHE_FACTOR: u32 = 100;

/// The relevance of each matching row, by row key.
pub(crate) type FulltextMatches = HashMap<Key, f32>;

/// Runs a full-text search in the open transaction.
pub(crate) fn run_search(
    engine: &QueryEngine,
    search: &FulltextSearch,
    text: &str,
    mode: ReadMode,
) -> SqlResult<FulltextMatches> {
    let stale = SqlError::no_fulltext_index;
    let table = engine.schema_view().table(&search.database, &search.table)?.ok_or_else(stale)?;
    let index = table.indexes.iter().find(|index| index.id == search.index).ok_or_else(stale)?.clone();
    if !table.has_current_sort_order(&index) {
        return Err(SqlError::ddl_wait_timeout(table.id));
    }
    let comparison = comparison(&table, &index);
    let mut searching = FulltextSearchExecutor {
        engine,
        table,
        index,
        comparison,
        mode,
        words: Vec::new(),
        found: ScoredRows::new(),
        narrowed: false,
        read: 0,
    };
    let term =
        |ngram: &str| (BooleanOperator::None, SearchTerm::Word { text: ngram.to_owned(), is_prefix: false });
    let terms = match search.mode {
        FulltextSearchMode::Boolean => parse_boolean_mode(text, searching.index.tokenizer)?,
        _ if searching.index.ngram => index_tokens(&searching.index, text).into_iter().map(term).collect(),
        _ => parse_natural_language(text, searching.index.tokenizer),
    };
    searching.evaluate_terms(&terms)?;
    searching.remove_uncommitted_rows()?;
    if search.mode == FulltextSearchMode::Expanded {
        searching.expand_query()?;
        searching.remove_uncommitted_rows()?;
    }
    searching.compute_relevance()
}

/// Returns the key of the entry that every row has in a FULLTEXT index.
pub(crate) fn row_entry_key(table: &TableDef, index: &IndexDef, row_key: &Key) -> Key {
    let suffix = row_key.get(KEY_PREFIX_LEN..).unwrap_or_default();
    [&index_prefix(table.id, index.id)[..], &[ROW_ENTRY_TAG], suffix].concat().into()
}

/// Statistics of one searched word.
struct TermStats {
    form: Vec<u8>,
    /// The number of rows that contain the word, multiplied by the number of times that the search looks the
    /// word up.
    rows: u64,
    /// Occurrences of the word in each row.
    counts: HashMap<Key, u16>,
}

/// The score components of a matching row.
#[derive(Default)]
struct RowRelevanceScore {
    /// Rank adjustment from boolean operators.
    rank: f32,
    /// Positions of the matched words in the search's word list.
    words: Vec<usize>,
}

type ScoredRows = BTreeMap<Key, RowRelevanceScore>;

struct FulltextSearchExecutor<'a> {
    engine: &'a QueryEngine,
    table: Arc<TableDef>,
    index: IndexDef,
    comparison: CollationRule,
    mode: ReadMode,
    words: Vec<TermStats>,
    found: ScoredRows,
    /// A `+` term has been applied, so later `+` terms can only narrow the result.
    narrowed: bool,
    read: usize,
}

impl FulltextSearchExecutor<'_> {
    /// Evaluates a list of terms: optional terms find rows, then `+` terms filter them, then `-` terms remove
    /// some.
    fn evaluate_terms(&mut self, terms: &SearchTerms) -> SqlResult<()> {
        let phase_of = |sign: BooleanOperator| match sign {
            BooleanOperator::Must => 1,
            BooleanOperator::MustNot => 2,
            BooleanOperator::None
            | BooleanOperator::Penalize
            | BooleanOperator::LowerRank
            | BooleanOperator::RaiseRank => 0,
        };
        for now in 0..3 {
            for (sign, part) in terms.iter().filter(|(sign, _)| phase_of(*sign) == now) {
                // While no row has been found, skip the search terms that can only remove rows.
                if !(self.found.is_empty()
                    && (*sign == BooleanOperator::MustNot || self.narrowed && *sign == BooleanOperator::Must))
                {
                    self.evaluate_term(*sign, part)?;
                }
            }
        }
        Ok(())
    }

    /// Removes the rows whose indexed text the transaction has written. InnoDB indexes that text at the commit, and
    /// MyISAM at once.
    fn remove_uncommitted_rows(&mut self) -> SqlResult<()> {
        let (table, found) = (&self.table, &mut self.found);
        with_txn(&self.engine.slot, |txn| {
            if !table.has_other_engine && txn.has_written_table(table.id) {
                for index in table.indexes.iter().filter(|index| index.fulltext) {
                    found.retain(|key, _| !txn.has_written(&row_entry_key(table, index, key)));
                }
            }
            Ok(())
        })
    }

    fn evaluate_term(&mut self, sign: BooleanOperator, part: &SearchTerm) -> SqlResult<()> {
        match part {
            SearchTerm::Word { text, .. }
                if self.index.ngram && text.chars().count() > self.index.tokenizer.ngram_token_size =>
            {
                self.evaluate_term(sign, &SearchTerm::Phrase { text: text.clone(), distance: 0 })?;
            }
            SearchTerm::Word { text, is_prefix } => {
                let (position, rows) = self.find_word(normalize_word(self.comparison, text), *is_prefix)?;
                self.merge(
                    sign,
                    rows.into_iter().map(|key| (key, RowRelevanceScore { rank: 0.0, words: vec![position] })),
                );
            }
            SearchTerm::Phrase { text, distance } => {
                let (positions, rows) = self.find_phrase(text, *distance)?;
                self.merge(
                    sign,
                    rows.into_iter()
                        .map(|key| (key, RowRelevanceScore { rank: 0.0, words: positions.clone() })),
                );
            }
            SearchTerm::Group(terms) => {
                let outer = (std::mem::take(&mut self.found), std::mem::take(&mut self.narrowed));
                self.evaluate_terms(terms)?;
                let found = std::mem::take(&mut self.found);
                (self.found, self.narrowed) = outer;
                self.merge(sign, found.into_iter());
            }
        }
        Ok(())
    }

    /// Merges a term's rows into the result according to its operator.
    fn merge(&mut self, sign: BooleanOperator, rows: impl Iterator<Item = (Key, RowRelevanceScore)>) {
        let mut kept = ScoredRows::new();
        for (key, score) in rows {
            match sign {
                BooleanOperator::MustNot => {
                    self.found.remove(&key);
                }
                BooleanOperator::Must => match self.found.remove(&key) {
                    Some(before) => {
                        let words = [before.words, score.words].concat();
                        kept.insert(
                            key,
                            RowRelevanceScore { rank: (before.rank + score.rank).clamp(-1.0, 1.0), words },
                        );
                    }
                    // A row may contain several words with the same prefix.
                    None if kept.contains_key(&key) || !self.narrowed => {
                        let own = kept
                            .entry(key)
                            .or_insert(RowRelevanceScore { rank: score.rank, words: Vec::new() });
                        own.words.extend(score.words);
                    }
                    None => {}
                },
                BooleanOperator::Penalize if !self.found.contains_key(&key) => {}
                BooleanOperator::None
                | BooleanOperator::Penalize
                | BooleanOperator::LowerRank
                | BooleanOperator::RaiseRank => {
                    let own = self
                        .found
                        .entry(key)
                        .or_insert(RowRelevanceScore { rank: score.rank, words: Vec::new() });
                    let change = match sign {
                        BooleanOperator::None => 0.0,
                        BooleanOperator::RaiseRank => 1.0,
                        _ => -1.0,
                    };
                    own.rank = (own.rank + change).clamp(-1.0, 1.0);
                    own.words.extend(score.words);
                }
            }
        }
        if sign == BooleanOperator::Must {
            (self.found, self.narrowed) = (kept, true);
        }
    }

    /// Looks up a word, or with `is_prefix` all words that start with it. Returns its position in the
    /// search's word list, and the keys of the matching rows.
    fn find_word(&mut self, form: Vec<u8>, is_prefix: bool) -> SqlResult<(usize, Vec<Key>)> {
        let mut prefix = word_prefix(&self.table, &self.index, &form);
        if is_prefix {
            // Drop the word terminator to match by prefix.
            prefix.truncate(prefix.len() - 2);
        }
        let position = self.words.iter().position(|word| word.form == form).unwrap_or_else(|| {
            self.words.push(TermStats { form, rows: 0, counts: HashMap::new() });
            self.words.len() - 1
        });
        let mut rows = Vec::new();
        let word = &mut self.words[position];
        for_each_entry(self.engine, prefix_range(prefix), self.mode, &mut |entry, row| {
            let count = entry.last_chunk().map_or(1, |count| u16::from_be_bytes(*count));
            word.rows += 1;
            word.counts.entry(row.clone()).or_insert(count);
            rows.push(row);
            self.read += 1;
            if self.read <= ENTRIES_MAX {
                return Ok(());
            }
            let text = "Got error 188 'FTS query exceeds result cache limit' from InnoDB";
            Err(SqlError::new(ER_GET_ERRNO, text))
        })?;
        Ok((position, rows))
    }

    /// Looks up a phrase, ignoring any words before its first indexed word. Returns the positions of its
    /// words in the search's word list, and the keys of the rows that contain the phrase.
    fn find_phrase(&mut self, text: &str, distance: usize) -> SqlResult<(Vec<usize>, BTreeSet<Key>)> {
        let comparison = self.comparison;
        let (ngram, tokenizer) = (self.index.ngram, self.index.tokenizer);
        let is_kept = |word: &&str| ngram || tokenizer.is_indexable_word(word);
        let phrase_words: Vec<&str> =
            self.phrase_tokens(text).into_iter().skip_while(|word| !is_kept(word)).collect();
        let (mut positions, mut rows) = (Vec::new(), BTreeSet::new());
        for word in phrase_words.iter().filter(|word| is_kept(word)) {
            let (position, found) = self.find_word(normalize_word(comparison, word), false)?;
            let mut found: BTreeSet<Key> = found.into_iter().collect();
            if !positions.is_empty() {
                found.retain(|key| rows.contains(key));
            }
            rows = found;
            positions.push(position);
            if rows.is_empty() {
                return Ok((positions, rows));
            }
        }
        if phrase_words.len() == 1 {
            return Ok((positions, rows));
        }
        let all: Vec<Vec<u8>> = phrase_words.iter().map(|word| normalize_word(comparison, word)).collect();
        let near: Vec<&Vec<u8>> = positions.iter().map(|position| &self.words[*position].form).collect();
        let mut having = BTreeSet::new();
        for key in rows {
            let texts = self.row_tokens(&key)?;
            let has = match distance {
                0 => texts.iter().any(|text| text.windows(all.len()).any(|some| some == all)),
                _ => {
                    let row = texts.concat();
                    let within = |some: &[Vec<u8>]| near.iter().all(|form| some.contains(form));
                    row.windows(distance.min(row.len()).max(1)).any(within)
                }
            };
            if has {
                having.insert(key);
            }
        }
        Ok((positions, having))
    }

    /// Splits text into the tokens by which phrases are compared.
    fn phrase_tokens<'t>(&self, text: &'t str) -> Vec<&'t str> {
        if self.index.ngram { index_tokens(&self.index, text) } else { words(text).collect() }
    }

    /// Returns the normalized words of each indexed column of a row.
    fn row_tokens(&self, key: &Key) -> SqlResult<Vec<Vec<Vec<u8>>>> {
        let Some(row) = with_txn(&self.engine.slot, |txn| txn.get(key, self.mode))? else {
            return Ok(Vec::new());
        };
        let row = decode_row(&self.table, &row)?;
        let forms = |text| {
            self.phrase_tokens(text).into_iter().map(|word| normalize_word(self.comparison, word)).collect()
        };
        Ok(indexed_strings(&self.index, &row).map(forms).collect())
    }

    /// WITH QUERY EXPANSION: searches again for all words of the rows that were found.
    fn expand_query(&mut self) -> SqlResult<()> {
        let mut more = BTreeSet::new();
        for (key, score) in &self.found {
            let Some(row) = with_txn(&self.engine.slot, |txn| txn.get(key, self.mode))? else { continue };
            let row = decode_row(&self.table, &row)?;
            let kept = indexed_strings(&self.index, &row).flat_map(|text| index_tokens(&self.index, text));
            more.extend(kept.map(|word| normalize_word(self.comparison, word)));
            for word in &score.words {
                more.remove(&self.words[*word].form);
            }
        }
        for form in more {
            let (position, rows) = self.find_word(form, false)?;
            self.merge(
                BooleanOperator::None,
                rows.into_iter().map(|key| (key, RowRelevanceScore { rank: 0.0, words: vec![position] })),
            );
        }
        Ok(())
    }

    fn compute_relevance(mut self) -> SqlResult<FulltextMatches> {
        let found = std::mem::take(&mut self.found);
        if found.is_empty() {
            return Ok(FulltextMatches::new());
        }
        let all = self.count_rows()?;
        let idf = |word: &TermStats| match word.rows {
            // A word that occurs in every row still adds a little relevance.
            rows if rows == all => 1.0001_f64.log10(),
            rows => (all as f64 / rows as f64).log10(),
        };
        let idfs: Vec<f64> = self.words.iter().map(idf).collect();
        let score = |(key, RowRelevanceScore { mut rank, mut words }): (Key, RowRelevanceScore)| {
            words.sort_unstable();
            words.dedup();
            for word in words {
                let count = self.words[word].counts.get(&key).copied().unwrap_or(0);
                rank += (f64::from(count) * idfs[word] * idfs[word]) as f32;
            }
            (key, rank)
        };
        Ok(found.into_iter().map(score).collect())
    }

    /// Returns the table's row count.
    fn count_rows(&self) -> SqlResult<u64> {
        let counts = &self.engine.context.instance.row_counts.0;
        let index = (self.table.id, self.index.id);
        if let Some(known) = counts.lock().get(&index)
            && known.at.elapsed() < known.elapsed * COUNT_CACHE_FACTOR
        {
            return Ok(known.rows);
        }
        let (begin, mut rows) = (Instant::now(), 0);
        let mut prefix = index_prefix(self.table.id, self.index.id);
        prefix.push(ROW_ENTRY_TAG);
        for_each_entry(self.engine, prefix_range(prefix), self.mode, &mut |_, _| {
            rows += 1;
            Ok(())
        })?;
        if rows > UNCACHED_COUNT_MAX_ROWS {
            counts
                .lock()
                .insert(index, CachedRowCount { rows, at: Instant::now(), elapsed: begin.elapsed() });
        }
        Ok(rows)
    }
}

/// Calls `visit` for every index entry in a range, with its row key.
fn for_each_entry(
    engine: &QueryEngine,
    mut range: KeyRange,
    mode: ReadMode,
    visit: &mut dyn FnMut(&Key, Key) -> SqlResult<()>,
) -> SqlResult<()> {
    loop {
        let entries = with_txn(&engine.slot, |txn| txn.scan(&range, false, BATCH, mode))?;
        let more = entries.len() == BATCH;
        if let Some((last, _)) = entries.last() {
            range.start = key_after(last);
        }
        entries.into_iter().try_for_each(|(entry, row)| visit(&entry, row))?;
        if !more {
            return Ok(());
        }
    }
}
