//! The views of the `sys` schema, whose queries are loaded from `sys.txt`.

use std::collections::HashMap;
use std::sync::LazyLock;

use node_sql_types::schema::programs::{CreationCharsets, View};

/// The SQL template that formats a statement on one line and abbreviates it if it is long.
const ABBREVIATED_STATEMENT: &str = "IF(CHAR_LENGTH({}) > 64, CONCAT(LEFT(REPLACE({}, '\\n', ' '), 30), ' ... ', RIGHT(REPLACE({}, '\\n', ' '), 30)), REPLACE({}, '\\n', ' '))";

/// The query of each `sys` view, by view name.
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
            ("QUERY_", ABBREVIATED_STATEMENT),
            ("ONLY_X", ""),
        ];
        let raw = [("TIME_", "{}"), ("BYTES_", "{}"), ("QUERY_", "{}"), ("ONLY_X", "{}")];
        all.insert(name.to_owned(), expand_macros(query, &readable).replace("OTHER_", ""));
        all.insert(format!("x${name}"), expand_macros(query, &raw).replace("OTHER_", "x$"));
    }
    all
});

/// Expands each `MACRO(argument)` in the query by substituting the argument into the macro's template.
fn expand_macros(query: &str, macros: &[(&str, &str)]) -> String {
    let mut query = query.to_owned();
    for (macro_name, template) in macros {
        while let Some(start) = query.find(&format!("{macro_name}(")) {
            let inner = start + macro_name.len() + 1;
            let mut depth = 1;
            let end = query[inner..].find(|character| {
                depth += i32::from(character == '(') - i32::from(character == ')');
                depth == 0
            });
            let end = inner + end.unwrap_or(query.len() - inner);
            let expand_macros = template.replace("{}", &query[inner..end]);
            query.replace_range(start..(end + 1).min(query.len()), &expand_macros);
        }
    }
    query
}

/// Returns the definition of a `sys` view, or `None` if Borealis does not collect the view's data or cannot
/// express it as a query.
pub(super) fn sys_view(name: &str, columns: Vec<String>) -> Option<View> {
    let query = QUERIES.get(name)?.clone();
    let (definer, made_with) = ("mysql.sys@localhost".to_owned(), CreationCharsets::default());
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
        creation_context: made_with,
    })
}
