//! The HELP statement. Statement topics come from `help.txt`, and function topics from the function registry.

use std::sync::LazyLock;

use node_sql_frontend::builtin_functions;
use node_sql_types::like::like_matches;
use node_sql_types::types::Value;
use node_tables::definition::TableDef;

use crate::information_schema::row_from_cells;

struct HelpTopic {
    name: String,
    category: usize,
    syntax: String,
}

const FUNCTIONS: &str = "Functions";
const MANUAL: &str = "https://dev.mysql.com/doc/refman/8.0/en";

static ALL: LazyLock<(Vec<&'static str>, Vec<HelpTopic>)> = LazyLock::new(|| {
    let (mut categories, mut topics) = (Vec::new(), Vec::new());
    for part in include_str!("help.txt").split("\n\n").skip(1) {
        let mut lines = part.lines();
        categories.extend(lines.next());
        topics.extend(lines.filter_map(|line| line.split_once(": ")).map(|(name, syntax)| HelpTopic {
            name: name.to_owned(),
            category: categories.len() - 1,
            syntax: syntax.replace(" ¦ ", "\n"),
        }));
    }
    topics.extend(builtin_functions().map(|(name, arguments)| {
        let name = name.to_ascii_uppercase();
        HelpTopic { syntax: call_syntax(&name, arguments), name, category: categories.len() }
    }));
    categories.push(FUNCTIONS);
    (categories, topics)
});

/// Formats a function's call syntax, such as `LOCATE(a, b[, c])`.
fn call_syntax(name: &str, (least, most): (usize, usize)) -> String {
    let letters = |range: std::ops::Range<usize>| range.map(|at| char::from(b'a' + at as u8).to_string());
    let needed = letters(0..least).collect::<Vec<_>>().join(", ");
    let others = match most - least {
        0 => String::new(),
        _ if most > 26 => ", …".to_owned(),
        _ => {
            letters(least..most).map(|it| format!("[, {it}")).collect::<String>() + &"]".repeat(most - least)
        }
    };
    let others = if least == 0 { others.replacen(", ", "", 1) } else { others };
    format!("{name}({needed}{others})")
}

impl HelpTopic {
    fn url(&self) -> String {
        match ALL.0[self.category] {
            FUNCTIONS => format!("{MANUAL}/functions.html"),
            _ => format!("{MANUAL}/{}.html", self.name.to_lowercase().replace(' ', "-")),
        }
    }
    fn description(&self) -> String {
        format!("Syntax:\n{}\n\nURL: {}", self.syntax, self.url())
    }
}

/// Returns the result of HELP: the single matching topic, or a list of topics and categories.
pub(crate) fn search_help(pattern: &str) -> (&'static [&'static str], Vec<Vec<String>>) {
    let (categories, topics) = &*ALL;
    let pattern = pattern.trim().to_uppercase();
    let matches_pattern = |name: &str| like_matches(&name.to_uppercase(), &pattern, Some('\\'), None);
    let found: Vec<&HelpTopic> = topics.iter().filter(|topic| matches_pattern(&topic.name)).collect();
    let row = |name: &str, is_category: &str| vec![name.to_owned(), is_category.to_owned()];
    if let [topic] = found.as_slice() {
        let row = vec![topic.name.clone(), topic.description(), String::new()];
        return (&["name", "description", "example"], vec![row]);
    }
    let within: Vec<usize> = (0..categories.len()).filter(|at| matches_pattern(categories[*at])).collect();
    let in_category = |category: &str, rows: Vec<Vec<String>>| {
        let rows = rows.into_iter().map(|row| [vec![category.to_owned()], row].concat());
        (&["source_category_name", "name", "is_it_category"][..], rows.collect())
    };
    match within.as_slice() {
        _ if pattern == "CONTENTS" => {
            in_category("Contents", categories.iter().map(|name| row(name, "Y")).collect())
        }
        [category] if found.is_empty() => {
            let own = topics.iter().filter(|topic| topic.category == *category);
            in_category(categories[*category], own.map(|topic| row(&topic.name, "N")).collect())
        }
        _ => {
            let names = found.iter().map(|topic| row(&topic.name, "N"));
            let all = names.chain(within.iter().map(|at| row(categories[*at], "Y")));
            (&["name", "is_it_category"], all.collect())
        }
    }
}

/// Returns the rows of `mysql.help_topic` or `mysql.help_category`.
pub(crate) fn rows(table: &TableDef) -> Vec<Vec<Value>> {
    let (categories, topics) = &*ALL;
    let number = |at: usize| Value::Int(at as i64 + 1);
    if table.name == "help_category" {
        let row = |(at, name): (usize, &&str)| vec![number(at), (*name).into(), Value::Null, "".into()];
        return categories.iter().enumerate().map(row).collect();
    }
    let row = |(at, topic): (usize, &HelpTopic)| {
        let cells = [
            ("help_topic_id", number(at)),
            ("name", topic.name.as_str().into()),
            ("help_category_id", number(topic.category)),
            ("description", topic.description().into()),
            ("example", "".into()),
            ("url", topic.url().into()),
        ];
        row_from_cells(table, cells)
    };
    topics.iter().enumerate().map(row).collect()
}
