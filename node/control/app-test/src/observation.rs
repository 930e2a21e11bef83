//! What a run leaves behind: its statements, its exits and its changed rows, and what several runs have in common.

pub(crate) mod accesses;
pub(crate) mod changes;
pub(crate) mod controls;
pub(crate) mod data;
pub(crate) mod expected;
mod outline;
pub(crate) mod run;
pub(crate) mod schedule;
pub(crate) mod source;
pub(crate) mod sql_text;
pub(crate) mod trace;
