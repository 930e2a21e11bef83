//! Tests of accounts and privileges.

mod accounts;
mod privilege_matrix;
mod privileges;
