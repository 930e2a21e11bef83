//! A search: which rows it finds, and what each is worth.
//!
//! A row is worth, for each word that it was found by, `how often it has it × idf²`, `idf` being the logarithm of how
//! many rows there are for one that has the word; a word that is asked for twice counts as twice as common. Signs add or
//! take one. All of this is InnoDB's, down to the rounding.

mod wanted;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Instant;

use node_sql_catalog::catalog::{Catalog, IndexDef, TableDef};
use node_sql_catalog::catalog_rows::after;
use node_sql_catalog::encoding::{decode_row, index_prefix, prefix_range};
use node_sql_catalog::fulltext::{
    Counted, Mode, OF_ROW, Search, comparison, form, is_kept, kept, texts, word_prefix, words,
};
use node_sql_catalog::store::{Key, KeyRange, ReadMode};
use node_sql_types::collation::Comparison;
use node_sql_types::error::{SqlError, SqlResult};

use crate::connection::Engine;
use crate::rows::with_txn;
use wanted::{Part, Sign, Wanted, boolean, natural};

/// Entries read at once.
const BATCH: usize = 1000;
/// Entries that a search reads at most: about a gigabyte in memory.
const ENTRIES_MAX: usize = 5_000_000;
/// So many rows are counted for every search; more are not while counting them again would take a hundredth of the time
/// or more.
const COUNTED_ANEW_MAX: u64 = 4_000;
const COUNTING_SHARE: u32 = 100;

/// The rows found, by their keys, and what they are worth.
pub(crate) type Matches = HashMap<Key, f32>;

/// Carries a search out in the open transaction.
pub(crate) fn matches(engine: &Engine, search: &Search, text: &str, mode: ReadMode) -> SqlResult<Matches> {
    let stale = SqlError::no_fulltext_index;
    let table = engine.view().table(&search.database, &search.table)?.ok_or_else(stale)?;
    let index = table.indexes.iter().find(|index| index.id == search.index).ok_or_else(stale)?.clone();
    if !table.is_current(&index) {
        return Err(SqlError::being_changed(table.id));
    }
    let comparison = comparison(&table, &index);
    let mut searching = Searching {
        engine,
        table,
        index,
        comparison,
        mode,
        words: Vec::new(),
        found: Found::new(),
        narrowed: false,
        read: 0,
    };
    let pair = |pair: &str| (Sign::None, Part::Word { text: pair.to_owned(), begins: false });
    let wanted = match search.mode {
        Mode::Boolean => boolean(text)?,
        _ if searching.index.ngram => kept(&searching.index, text).into_iter().map(pair).collect(),
        _ => natural(text),
    };
    searching.all(&wanted)?;
    if search.mode == Mode::Expanded {
        searching.expand()?;
    }
    searching.ranked()
}

/// A word that was asked for.
struct Word {
    form: Vec<u8>,
    /// How many rows have it; more where it was asked for again.
    rows: u64,
    /// How often each has it.
    counts: HashMap<Key, u16>,
}

/// What is known of a row that was found.
#[derive(Default)]
struct Worth {
    /// By signs.
    rank: f32,
    /// Places of the words it was found by.
    words: Vec<usize>,
}

type Found = BTreeMap<Key, Worth>;

struct Searching<'a> {
    engine: &'a Engine,
    table: Arc<TableDef>,
    index: IndexDef,
    comparison: Comparison,
    mode: ReadMode,
    words: Vec<Word>,
    found: Found,
    /// `+` has been there: what was not found by now is not wanted.
    narrowed: bool,
    read: usize,
}

impl Searching<'_> {
    /// Optional parts find rows, then `+` keeps some of them, and then `-` takes some out.
    fn all(&mut self, wanted: &Wanted) -> SqlResult<()> {
        let turn = |sign: Sign| match sign {
            Sign::Must => 1,
            Sign::MustNot => 2,
            Sign::None | Sign::Against | Sign::Less | Sign::More => 0,
        };
        for now in 0..3 {
            for (sign, part) in wanted.iter().filter(|(sign, _)| turn(*sign) == now) {
                // What only takes rows away has nothing to do.
                if !(self.found.is_empty()
                    && (*sign == Sign::MustNot || self.narrowed && *sign == Sign::Must))
                {
                    self.part(*sign, part)?;
                }
            }
        }
        Ok(())
    }

    fn part(&mut self, sign: Sign, part: &Part) -> SqlResult<()> {
        match part {
            Part::Word { text, .. } if self.index.ngram && text.chars().count() > 2 => {
                self.part(sign, &Part::Phrase { text: text.clone(), distance: 0 })?;
            }
            Part::Word { text, begins } => {
                let (place, rows) = self.rows_with(form(self.comparison, text), *begins)?;
                self.merge(sign, rows.into_iter().map(|key| (key, Worth { rank: 0.0, words: vec![place] })));
            }
            Part::Phrase { text, distance } => {
                let (places, rows) = self.phrase(text, *distance)?;
                self.merge(
                    sign,
                    rows.into_iter().map(|key| (key, Worth { rank: 0.0, words: places.clone() })),
                );
            }
            Part::Group(wanted) => {
                let outer = (std::mem::take(&mut self.found), std::mem::take(&mut self.narrowed));
                self.all(wanted)?;
                let found = std::mem::take(&mut self.found);
                (self.found, self.narrowed) = outer;
                self.merge(sign, found.into_iter());
            }
        }
        Ok(())
    }

    /// Puts the rows of a part together with those found before it.
    fn merge(&mut self, sign: Sign, rows: impl Iterator<Item = (Key, Worth)>) {
        let mut kept = Found::new();
        for (key, worth) in rows {
            match sign {
                Sign::MustNot => {
                    self.found.remove(&key);
                }
                Sign::Must => match self.found.remove(&key) {
                    Some(before) => {
                        let words = [before.words, worth.words].concat();
                        kept.insert(key, Worth { rank: (before.rank + worth.rank).clamp(-1.0, 1.0), words });
                    }
                    // One row may have several words that begin alike.
                    None if kept.contains_key(&key) || !self.narrowed => {
                        let own = kept.entry(key).or_insert(Worth { rank: worth.rank, words: Vec::new() });
                        own.words.extend(worth.words);
                    }
                    None => {}
                },
                Sign::Against if !self.found.contains_key(&key) => {}
                Sign::None | Sign::Against | Sign::Less | Sign::More => {
                    let own = self.found.entry(key).or_insert(Worth { rank: worth.rank, words: Vec::new() });
                    let change = match sign {
                        Sign::None => 0.0,
                        Sign::More => 1.0,
                        _ => -1.0,
                    };
                    own.rank = (own.rank + change).clamp(-1.0, 1.0);
                    own.words.extend(worth.words);
                }
            }
        }
        if sign == Sign::Must {
            (self.found, self.narrowed) = (kept, true);
        }
    }

    /// The rows with a word, or with words that begin so, and the word's place.
    fn rows_with(&mut self, form: Vec<u8>, begins: bool) -> SqlResult<(usize, Vec<Key>)> {
        let mut prefix = word_prefix(&self.table, &self.index, &form);
        if begins {
            // Without the word's end.
            prefix.truncate(prefix.len() - 2);
        }
        let place = self.words.iter().position(|word| word.form == form).unwrap_or_else(|| {
            self.words.push(Word { form, rows: 0, counts: HashMap::new() });
            self.words.len() - 1
        });
        let mut rows = Vec::new();
        let word = &mut self.words[place];
        each(self.engine, prefix_range(prefix), self.mode, &mut |entry, row| {
            let count = entry.last_chunk().map_or(1, |count| u16::from_be_bytes(*count));
            word.rows += 1;
            word.counts.entry(row.clone()).or_insert(count);
            rows.push(row);
            self.read += 1;
            if self.read <= ENTRIES_MAX {
                return Ok(());
            }
            let text = "Got error 188 'FTS query exceeds result cache limit' from InnoDB";
            Err(SqlError::new(1030, text))
        })?;
        Ok((place, rows))
    }

    /// The rows with a phrase, and the places of its words. It begins with the first word that is kept.
    fn phrase(&mut self, text: &str, distance: usize) -> SqlResult<(Vec<usize>, BTreeSet<Key>)> {
        let comparison = self.comparison;
        let ngram = self.index.ngram;
        let is_kept = |word: &&str| ngram || is_kept(word);
        let asked: Vec<&str> = self.in_order(text).into_iter().skip_while(|word| !is_kept(word)).collect();
        let (mut places, mut rows) = (Vec::new(), BTreeSet::new());
        for word in asked.iter().filter(|word| is_kept(word)) {
            let (place, found) = self.rows_with(form(comparison, word), false)?;
            let mut found: BTreeSet<Key> = found.into_iter().collect();
            if !places.is_empty() {
                found.retain(|key| rows.contains(key));
            }
            rows = found;
            places.push(place);
            if rows.is_empty() {
                return Ok((places, rows));
            }
        }
        if asked.len() == 1 {
            return Ok((places, rows));
        }
        let all: Vec<Vec<u8>> = asked.iter().map(|word| form(comparison, word)).collect();
        let near: Vec<&Vec<u8>> = places.iter().map(|place| &self.words[*place].form).collect();
        let mut having = BTreeSet::new();
        for key in rows {
            let texts = self.forms_of(&key)?;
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
        Ok((places, having))
    }

    /// What a phrase is compared by.
    fn in_order<'t>(&self, text: &'t str) -> Vec<&'t str> {
        if self.index.ngram { kept(&self.index, text) } else { words(text).collect() }
    }

    /// The words of a row, text by text.
    fn forms_of(&self, key: &Key) -> SqlResult<Vec<Vec<Vec<u8>>>> {
        let Some(row) = with_txn(&self.engine.slot, |txn| txn.get(key, self.mode))? else {
            return Ok(Vec::new());
        };
        let row = decode_row(&self.table, &row)?;
        let forms = |text| self.in_order(text).into_iter().map(|word| form(self.comparison, word)).collect();
        Ok(texts(&self.index, &row).map(forms).collect())
    }

    /// WITH QUERY EXPANSION: searches again for all words of the rows that were found.
    fn expand(&mut self) -> SqlResult<()> {
        let mut more = BTreeSet::new();
        for (key, worth) in &self.found {
            let Some(row) = with_txn(&self.engine.slot, |txn| txn.get(key, self.mode))? else { continue };
            let row = decode_row(&self.table, &row)?;
            let kept = texts(&self.index, &row).flat_map(|text| kept(&self.index, text));
            more.extend(kept.map(|word| form(self.comparison, word)));
            for word in &worth.words {
                more.remove(&self.words[*word].form);
            }
        }
        for form in more {
            let (place, rows) = self.rows_with(form, false)?;
            self.merge(
                Sign::None,
                rows.into_iter().map(|key| (key, Worth { rank: 0.0, words: vec![place] })),
            );
        }
        Ok(())
    }

    fn ranked(mut self) -> SqlResult<Matches> {
        let found = std::mem::take(&mut self.found);
        if found.is_empty() {
            return Ok(Matches::new());
        }
        let all = self.count()?;
        let idf = |word: &Word| match word.rows {
            // A word of all rows is worth a little, too.
            rows if rows == all => 1.0001_f64.log10(),
            rows => (all as f64 / rows as f64).log10(),
        };
        let idfs: Vec<f64> = self.words.iter().map(idf).collect();
        let worth = |(key, Worth { mut rank, mut words }): (Key, Worth)| {
            words.sort_unstable();
            words.dedup();
            for word in words {
                let count = self.words[word].counts.get(&key).copied().unwrap_or(0);
                rank += (f64::from(count) * idfs[word] * idfs[word]) as f32;
            }
            (key, rank)
        };
        Ok(found.into_iter().map(worth).collect())
    }

    /// How many rows the table has.
    fn count(&self) -> SqlResult<u64> {
        let counts = &self.engine.context.instance.row_counts.0;
        let index = (self.table.id, self.index.id);
        if let Some(known) = counts.lock().get(&index)
            && known.at.elapsed() < known.took * COUNTING_SHARE
        {
            return Ok(known.rows);
        }
        let (begin, mut rows) = (Instant::now(), 0);
        let mut prefix = index_prefix(self.table.id, self.index.id);
        prefix.push(OF_ROW);
        each(self.engine, prefix_range(prefix), self.mode, &mut |_, _| {
            rows += 1;
            Ok(())
        })?;
        if rows > COUNTED_ANEW_MAX {
            counts.lock().insert(index, Counted { rows, at: Instant::now(), took: begin.elapsed() });
        }
        Ok(rows)
    }
}

/// Gives every entry of a range, with the key of its row.
fn each(
    engine: &Engine,
    mut range: KeyRange,
    mode: ReadMode,
    take: &mut dyn FnMut(&Key, Key) -> SqlResult<()>,
) -> SqlResult<()> {
    loop {
        let entries = with_txn(&engine.slot, |txn| txn.scan(&range, false, BATCH, mode))?;
        let more = entries.len() == BATCH;
        if let Some((last, _)) = entries.last() {
            range.start = after(last);
        }
        entries.into_iter().try_for_each(|(entry, row)| take(&entry, row))?;
        if !more {
            return Ok(());
        }
    }
}
