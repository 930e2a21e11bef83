//! Applies a manifest's databases, users and init SQL over a MySQL connection, for the operator and the playground.

#![allow(missing_docs, reason = "only items whose name and type are not self-explanatory are documented")]

pub mod blue_green;
pub mod databases;
pub mod definers;
pub mod grants;
pub mod init_sql;
pub mod replication;
mod script;
pub mod sql;
pub mod upgrade_check;
pub mod users;
