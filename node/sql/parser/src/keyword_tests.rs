//! Tries every keyword in every position of a name.

use node_error_codes::ER_PARSE_ERROR;
use node_sql_types::keywords::keywords;
use node_sql_types::sql_mode::SqlMode;

use crate::lexer::split_first_statement;
use crate::parse;

#[test]
fn keywords_are_names_where_mysql_accepts_them() {
    let mut wrong = Vec::new();
    for line in include_str!("keyword_positions.txt").lines().filter(|line| !line.starts_with('#')) {
        let (rule, template) = line.split_once(": ").expect("a rule and a statement");
        let has = |word: &str| rule.split(' ').any(|part| part == word);
        let is_wrong = |(word, is_reserved): &(&str, bool)| {
            let sql = template.replace("{}", word);
            let is_valid =
                has("all") || has(&format!("+{word}")) || !is_reserved && !has(&format!("-{word}"));
            let is_accepted =
                !parse(&sql, SqlMode::default()).is_err_and(|error| error.code == ER_PARSE_ERROR);
            let is_split = || split_first_statement(&format!("{sql}; DO 1"), SqlMode::default).0 == sql;
            if is_valid {
                !is_accepted || !is_split()
            } else {
                is_accepted && !has("~*") && !has(&format!("~{word}"))
            }
        };
        let words: Vec<&str> = keywords().into_iter().filter(is_wrong).map(|(word, _)| word).collect();
        wrong.extend((!words.is_empty()).then(|| format!("{template}: {}", words.join(" "))));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
