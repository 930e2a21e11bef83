//! Tests of compatibility with MySQL and its tools.

mod applications;
mod edge_cases;
mod introspection;
mod parameters;
mod regressions;
mod rejected_statements;
mod sqllogictest;
mod tools;
