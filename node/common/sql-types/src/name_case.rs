//! `lower_case_table_names`: whether the names of databases, tables and table aliases are converted to lower case.
//!
//! The setting belongs to the volume, and a process serves only one volume. The setting is therefore process-wide, so
//! that stored definitions and client statements are parsed in the same way without passing it to every parser.

use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};

static LOWER_CASE: AtomicBool = AtomicBool::new(false);

/// The catalog row that records the setting when the volume is created. A volume that has databases but no such row
/// was created by an earlier release, and its names are case-sensitive.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct VolumeSettings {
    pub lower_case_table_names: bool,
}

/// Applies the volume's setting. Call this before the instance serves clients.
pub fn set_lower_case_table_names(enabled: bool) {
    LOWER_CASE.store(enabled, Ordering::Relaxed);
}

pub fn lower_case_table_names() -> bool {
    LOWER_CASE.load(Ordering::Relaxed)
}

/// Returns the name of a database, a table or a table alias in the form in which it is stored and compared.
pub fn fold_name(name: String) -> String {
    // Each character is converted alone, as in MySQL: a final sigma is not special, and the length stays the same.
    let lower = |letter: char| letter.to_lowercase().next().unwrap_or(letter);
    if lower_case_table_names() { name.chars().map(lower).collect() } else { name }
}
