//! What sessions need to build and search FULLTEXT indexes.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use node_locks::Mutex;
use node_sql_parser::ast::FulltextSearchMode;
use node_tables::definition::IndexDef;
use node_tables::fulltext::TokenizerOptions;
use serde::{Deserialize, Serialize};

use crate::variables::SessionVariables;

/// The index and search mode of a MATCH … AGAINST expression.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FulltextSearch {
    pub database: String,
    pub table: String,
    /// The ID of the FULLTEXT index.
    pub index: u32,
    pub mode: FulltextSearchMode,
}

/// Cached row counts of large tables, by table ID and index ID.
#[derive(Default)]
pub struct RowCountCache(pub Mutex<HashMap<(u32, u32), CachedRowCount>>);

pub struct CachedRowCount {
    pub rows: u64,
    pub at: Instant,
    pub elapsed: Duration,
}

/// Returns the options with which a session builds an index. Options that do not apply to the index's
/// parser keep their defaults.
pub fn tokenizer_options(index: &IndexDef, variables: &SessionVariables) -> TokenizerOptions {
    let size = |name| usize::try_from(variables.get_int(name)).unwrap_or(0);
    let common = TokenizerOptions {
        skips_stop_words: variables.is_enabled("innodb_ft_enable_stopword"),
        ..TokenizerOptions::default()
    };
    match (index.fulltext, index.ngram) {
        (false, _) => TokenizerOptions::default(),
        (true, true) => TokenizerOptions { ngram_token_size: size("ngram_token_size"), ..common },
        (true, false) => TokenizerOptions {
            min_token_size: size("innodb_ft_min_token_size"),
            max_token_size: size("innodb_ft_max_token_size"),
            ..common
        },
    }
}
