//! Tests of accounts and privileges.

mod accounts;
mod aurora;
mod privilege_matrix;
mod privileges;
