//! The views of `sys`: `sys.txt` says what they show.

use std::collections::HashMap;
use std::sync::LazyLock;

use node_sql_catalog::catalog::{MadeWith, View};

/// A statement as its view shows it: on one line, and not too long.
const SHORT: &str = "IF(CHAR_LENGTH({}) > 64, CONCAT(LEFT(REPLACE({}, '\\n', ' '), 30), ' ... ', RIGHT(REPLACE({}, '\\n', ' '), 30)), REPLACE({}, '\\n', ' '))";

/// The queries by the names of their views.
static QUERIES: LazyLock<HashMap<String, String>> = LazyLock::new(|| {
    let mut all = HashMap::new();
    for part in include_str!("sys.txt").split("\n\n").filter(|part| !part.starts_with('#')) {
        let Some((name, query)) = part.trim().split_once('\n') else { continue };
        if let Some(name) = name.strip_prefix("plain ") {
            all.insert(name.to_owned(), query.to_owned());
            continue;
        }
        let readable = [
            ("TIME_", "FORMAT_PICO_TIME({})"),
            ("BYTES_", "FORMAT_BYTES({})"),
            ("QUERY_", SHORT),
            ("ONLY_X", ""),
        ];
        let in_numbers = [("TIME_", "{}"), ("BYTES_", "{}"), ("QUERY_", "{}"), ("ONLY_X", "{}")];
        all.insert(name.to_owned(), filled(query, &readable).replace("OTHER_", ""));
        all.insert(format!("x${name}"), filled(query, &in_numbers).replace("OTHER_", "x$"));
    }
    all
});

/// Puts what stands in parentheses behind each word into its place.
fn filled(query: &str, words: &[(&str, &str)]) -> String {
    let mut query = query.to_owned();
    for (word, with) in words {
        while let Some(start) = query.find(&format!("{word}(")) {
            let inner = start + word.len() + 1;
            let mut depth = 1;
            let end = query[inner..].find(|letter| {
                depth += i32::from(letter == '(') - i32::from(letter == ')');
                depth == 0
            });
            let end = inner + end.unwrap_or(query.len() - inner);
            let filled = with.replace("{}", &query[inner..end]);
            query.replace_range(start..(end + 1).min(query.len()), &filled);
        }
    }
    query
}

/// What a view of `sys` shows; `None`: nothing that is measured here, or no query can tell it.
pub(super) fn view(name: &str, columns: Vec<String>) -> Option<View> {
    let query = QUERIES.get(name)?.clone();
    let (definer, made_with) = ("mysql.sys@localhost".to_owned(), MadeWith::default());
    Some(View {
        query,
        columns,
        database: None,
        sql_mode: String::new(),
        definer,
        invoker: true,
        check: None,
        updatable: false,
        temptable: true,
        merge: false,
        made_with,
    })
}
