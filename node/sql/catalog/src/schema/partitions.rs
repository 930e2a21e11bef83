//! Table partitioning (PARTITION BY), implemented as predicates on rows.
//!
//! Rows are stored together in key order regardless of partitioning. Each partition is a MySQL predicate that
//! is added to any statement naming the partition, so ordinary indexes find its rows. Repartitioning moves no
//! data, and dropping a partition costs as much as deleting its rows.

use node_error_codes::ER_UNKNOWN_PARTITION;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::quote_identifier;
use node_sql_types::schema::partitions::{
    MAXVALUE, PartitionMethod, PartitionValues, Partitioning, PartitioningFunction,
};
use node_tables::definition::TableDef;

/// Returns the SQL expressions that are compared or hashed to choose a partition.
fn partition_key_expressions(function: &PartitioningFunction, table: &TableDef) -> Vec<String> {
    if let Some(expression) = &function.expression {
        return vec![format!("({expression})")];
    }
    let mut columns = partitioning_columns(function, table);
    if function.method == PartitionMethod::Key {
        // MySQL hashes the columns in the table's order.
        columns.sort_by_key(|name| table.column(name));
    }
    columns.iter().map(|name| quote_identifier(name)).collect()
}

/// Returns the partitioning columns, defaulting to the primary key. Columns inside an expression are not
/// included.
pub fn partitioning_columns(function: &PartitioningFunction, table: &TableDef) -> Vec<String> {
    match table.primary() {
        Some(primary) if function.columns.is_empty() => {
            primary.columns.iter().map(|column| table.columns[*column].name.clone()).collect()
        }
        _ => function.columns.clone(),
    }
}

/// Returns the predicate for partition `number` out of `count` under HASH or KEY partitioning.
fn hash_predicate(function: &PartitioningFunction, table: &TableDef, number: usize, count: usize) -> String {
    let terms = partition_key_expressions(function, table).join(",");
    let term = match function.method {
        PartitionMethod::Key => format!("borealis_key_hash({},{terms})", function.uses_old_hash),
        // MySQL's HASH partitioning treats NULL as the smallest BIGINT.
        _ => format!("COALESCE({terms},-9223372036854775808)"),
    };
    if function.linear {
        let mask = count.next_power_of_two() - 1;
        let (wide, narrow) = (format!("({term} & {mask})"), format!("({term} & {})", mask >> 1));
        return format!("IF({wide}>={count},{narrow},{wide})={number}");
    }
    format!("ABS(MOD({term},{count}))={number}")
}

/// Returns the SQL predicate that selects the rows of the partition at `position`.
fn predicate_at(partitioning: &Partitioning, table: &TableDef, position: usize) -> String {
    let terms = partition_key_expressions(&partitioning.rule, table);
    match &partitioning.partitions[position].values {
        PartitionValues::Any => {
            hash_predicate(&partitioning.rule, table, position, partitioning.partitions.len())
        }
        PartitionValues::In(lists) => in_list_predicate(&terms, lists),
        PartitionValues::LessThan(limit) => {
            match position.checked_sub(1).map(|before| &partitioning.partitions[before].values) {
                Some(PartitionValues::LessThan(least)) => {
                    format!(
                        "({} AND {})",
                        at_least_predicate(&terms, least),
                        less_than_predicate(&terms, limit, false)
                    )
                }
                _ => less_than_predicate(&terms, limit, true),
            }
        }
    }
}

/// Returns the predicate for a named partition or subpartition.
fn predicate_for_name(partitioning: &Partitioning, table: &TableDef, name: &str) -> Option<String> {
    for (position, partition) in partitioning.partitions.iter().enumerate() {
        if partition.name.eq_ignore_ascii_case(name) {
            return Some(predicate_at(partitioning, table, position));
        }
        let within = partition.subpartitions.iter().position(|own| own.eq_ignore_ascii_case(name));
        if let (Some(within), Some(rule)) = (within, &partitioning.subpartition_rule) {
            let own = hash_predicate(rule, table, within, partition.subpartitions.len());
            return Some(format!("({} AND {own})", predicate_at(partitioning, table, position)));
        }
    }
    None
}

/// Returns a predicate for rows in any of the named partitions.
pub fn predicate_for_names(
    partitioning: &Partitioning,
    table: &TableDef,
    partition_names: &[String],
) -> SqlResult<String> {
    let condition = |name: &String| {
        let unknown = || format!("Unknown partition '{name}' in table '{}'", table.name);
        predicate_for_name(partitioning, table, name)
            .ok_or_else(|| SqlError::new(ER_UNKNOWN_PARTITION, unknown()))
    };
    Ok(partition_names.iter().map(condition).collect::<SqlResult<Vec<_>>>()?.join(" OR "))
}

/// Returns the predicate that a row must satisfy to belong to some partition, or `None` if every row
/// does.
pub fn any_partition_predicate(partitioning: &Partitioning, table: &TableDef) -> Option<String> {
    let terms = partition_key_expressions(&partitioning.rule, table);
    match partitioning.partitions.last().map(|last| &last.values) {
        Some(PartitionValues::LessThan(limit)) if limit[0] != MAXVALUE => {
            Some(less_than_predicate(&terms, limit, true))
        }
        Some(PartitionValues::In(_)) => {
            let lists = partitioning.partitions.iter().flat_map(|partition| match &partition.values {
                PartitionValues::In(lists) => lists.clone(),
                _ => Vec::new(),
            });
            Some(in_list_predicate(&terms, &lists.collect::<Vec<_>>()))
        }
        _ => None,
    }
}

/// Returns a predicate for rows that sort lexicographically below `limit`. NULL sorts before every value.
fn less_than_predicate(terms: &[String], limit: &[String], null: bool) -> String {
    let ([term, terms @ ..], [value, values @ ..]) = (terms, limit) else { return "FALSE".to_owned() };
    if value == MAXVALUE {
        return "TRUE".to_owned();
    }
    let less = if null { format!("({term}<{value} OR {term} IS NULL)") } else { format!("{term}<{value}") };
    if terms.is_empty() {
        less
    } else {
        format!("({less} OR {term}={value} AND {})", less_than_predicate(terms, values, true))
    }
}

/// Returns a predicate for rows that sort at or above `limit`.
fn at_least_predicate(terms: &[String], limit: &[String]) -> String {
    let ([term, terms @ ..], [value, values @ ..]) = (terms, limit) else { return "TRUE".to_owned() };
    if value == MAXVALUE {
        return "FALSE".to_owned();
    }
    match terms {
        [] => format!("{term}>={value}"),
        _ => format!("({term}>{value} OR {term}={value} AND {})", at_least_predicate(terms, values)),
    }
}

fn in_list_predicate(terms: &[String], lists: &[Vec<String>]) -> String {
    let is = |list: &Vec<String>| {
        let same: Vec<String> =
            terms.iter().zip(list).map(|(term, value)| format!("{term}<=>{value}")).collect();
        format!("({})", same.join(" AND "))
    };
    let [term] = terms else { return format!("({})", lists.iter().map(is).collect::<Vec<_>>().join(" OR ")) };
    let (null, values): (Vec<&String>, Vec<&String>) =
        lists.iter().flatten().partition(|value| *value == "NULL");
    let mut alternatives = Vec::new();
    if !values.is_empty() {
        alternatives
            .push(format!("{term} IN ({})", values.into_iter().cloned().collect::<Vec<_>>().join(",")));
    }
    if !null.is_empty() {
        alternatives.push(format!("{term} IS NULL"));
    }
    format!("({})", alternatives.join(" OR "))
}
