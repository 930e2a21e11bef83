//! Tests of compatibility with MySQL and its tools.

mod applications;
mod edge_cases;
mod engine_version;
mod introspection;
mod parameters;
mod regressions;
mod rejected_statements;
mod sqllogictest;
mod system_table_queries;
mod tools;
