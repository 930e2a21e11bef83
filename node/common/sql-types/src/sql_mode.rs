//! The `sql_mode` system variable, as a set of flags.

use std::fmt;
use std::str::FromStr;

use crate::engine_version::EngineVersion;

/// A set of SQL modes. It is displayed as the value of `@@sql_mode`. It also carries the engine version, which
/// is the only other setting that parsing depends on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SqlMode(u32);

/// A name that is not one of MySQL's SQL modes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown SQL mode '{0}'")]
pub struct UnknownSqlMode(pub String);

/// Defines a constant for each mode, and the table of their names.
macro_rules! modes {
    ($($bit:literal $name:ident)*) => {
        impl SqlMode {
            $(pub const $name: Self = Self(1 << $bit);)*
        }

        /// All modes, in the order in which MySQL prints them.
        const MODE_NAMES: &[(SqlMode, &str)] = &[$((SqlMode::$name, stringify!($name))),*];
    };
}

modes! {
    0 REAL_AS_FLOAT
    1 PIPES_AS_CONCAT
    2 ANSI_QUOTES
    3 IGNORE_SPACE
    4 ONLY_FULL_GROUP_BY
    5 NO_UNSIGNED_SUBTRACTION
    6 NO_DIR_IN_CREATE
    7 ANSI
    8 NO_AUTO_VALUE_ON_ZERO
    9 NO_BACKSLASH_ESCAPES
    10 STRICT_TRANS_TABLES
    11 STRICT_ALL_TABLES
    12 NO_ZERO_IN_DATE
    13 NO_ZERO_DATE
    14 ALLOW_INVALID_DATES
    15 ERROR_FOR_DIVISION_BY_ZERO
    16 TRADITIONAL
    17 HIGH_NOT_PRECEDENCE
    18 NO_ENGINE_SUBSTITUTION
    19 PAD_CHAR_TO_FULL_LENGTH
    20 TIME_TRUNCATE_FRACTIONAL
}

impl SqlMode {
    /// The position of each mode in MySQL's bit mask, which has gaps where modes were removed.
    const MYSQL_POSITIONS: [u8; 21] =
        [0, 1, 2, 3, 5, 6, 7, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 29, 30, 31, 32];

    pub fn mysql_bits(self) -> u64 {
        (0..).zip(Self::MYSQL_POSITIONS).map(|(own, position)| u64::from(self.0 >> own & 1) << position).sum()
    }

    pub fn from_mysql_bits(bits: u64) -> Self {
        Self(
            (0..)
                .zip(Self::MYSQL_POSITIONS)
                .map(|(own, position)| ((bits >> position & 1) as u32) << own)
                .sum(),
        )
    }

    pub fn with_version(self, version: EngineVersion) -> Self {
        if version.is_8_4() { self.union(Self::VERSION_8_4) } else { self.difference(Self::VERSION_8_4) }
    }

    pub fn version(self) -> EngineVersion {
        if self.contains(Self::VERSION_8_4) { EngineVersion::V8_4 } else { EngineVersion::V8_0 }
    }

    const VERSION_8_4: Self = Self(1 << 31);
    /// The modes that `ANSI` turns on.
    const IMPLIED_BY_ANSI: Self = Self::REAL_AS_FLOAT
        .union(Self::PIPES_AS_CONCAT)
        .union(Self::ANSI_QUOTES)
        .union(Self::IGNORE_SPACE)
        .union(Self::ONLY_FULL_GROUP_BY);
    /// The modes that `TRADITIONAL` turns on.
    const IMPLIED_BY_TRADITIONAL: Self = Self::STRICT_TRANS_TABLES
        .union(Self::STRICT_ALL_TABLES)
        .union(Self::NO_ZERO_IN_DATE)
        .union(Self::NO_ZERO_DATE)
        .union(Self::ERROR_FOR_DIVISION_BY_ZERO)
        .union(Self::NO_ENGINE_SUBSTITUTION);
    /// The modes that change how a statement is parsed.
    const SYNTAX_MODES: Self = Self::REAL_AS_FLOAT
        .union(Self::PIPES_AS_CONCAT)
        .union(Self::ANSI_QUOTES)
        .union(Self::IGNORE_SPACE)
        .union(Self::NO_BACKSLASH_ESCAPES)
        .union(Self::HIGH_NOT_PRECEDENCE);

    /// Reads a value that was validated before it was stored, such as the mode of a routine. Unknown names are
    /// skipped, so that a definition from a newer release stays readable.
    pub fn from_stored(text: &str) -> Self {
        text.split(',').filter_map(Self::by_name).fold(Self::default(), Self::union)
    }

    /// Returns the named mode together with the modes that it implies.
    fn by_name(name: &str) -> Option<Self> {
        let (mode, _) = MODE_NAMES.iter().find(|(_, known)| known.eq_ignore_ascii_case(name))?;
        Some(match *mode {
            Self::ANSI => mode.union(Self::IMPLIED_BY_ANSI),
            Self::TRADITIONAL => mode.union(Self::IMPLIED_BY_TRADITIONAL),
            mode => mode,
        })
    }

    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub const fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub const fn difference(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Returns whether all of `modes` are on.
    pub const fn contains(self, modes: Self) -> bool {
        self.0 & modes.0 == modes.0
    }

    /// Returns whether `STRICT_TRANS_TABLES` or `STRICT_ALL_TABLES` is on.
    pub const fn is_strict(self) -> bool {
        self.contains(Self::STRICT_TRANS_TABLES) || self.contains(Self::STRICT_ALL_TABLES)
    }

    /// Returns whether a statement can be parsed differently than with an empty `sql_mode`.
    pub const fn affects_syntax(self) -> bool {
        self.0 & Self::SYNTAX_MODES.0 != 0
    }

    /// Replaces the modes that change how a statement is parsed by those of `other`.
    pub const fn with_syntax_of(self, other: Self) -> Self {
        self.difference(Self::SYNTAX_MODES).union(other.intersection(Self::SYNTAX_MODES))
    }

    /// Returns the names of the modes that are on, in MySQL's order.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        MODE_NAMES.iter().filter(move |(mode, _)| self.contains(*mode)).map(|(_, name)| *name)
    }
}

impl FromStr for SqlMode {
    type Err = UnknownSqlMode;

    /// Parses a comma-separated list of names, in any case.
    fn from_str(text: &str) -> Result<Self, UnknownSqlMode> {
        let mut names = text.split(',').map(str::trim).filter(|name| !name.is_empty());
        names.try_fold(Self::default(), |modes, name| {
            Ok(modes.union(Self::by_name(name).ok_or_else(|| UnknownSqlMode(name.to_owned()))?))
        })
    }
}

impl fmt::Display for SqlMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names().collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normalize(text: &str) -> String {
        text.parse::<SqlMode>().expect("known modes").to_string()
    }

    #[test]
    fn combination_modes_are_expanded_and_printed_in_mysql_order() {
        assert_eq!(normalize(""), "");
        assert_eq!(normalize("strict_all_tables, ,ANSI_QUOTES,ansi_quotes"), "ANSI_QUOTES,STRICT_ALL_TABLES");
        assert_eq!(
            normalize("ANSI"),
            "REAL_AS_FLOAT,PIPES_AS_CONCAT,ANSI_QUOTES,IGNORE_SPACE,ONLY_FULL_GROUP_BY,ANSI"
        );
        assert_eq!(
            normalize("TRADITIONAL"),
            "STRICT_TRANS_TABLES,STRICT_ALL_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,\
             TRADITIONAL,NO_ENGINE_SUBSTITUTION"
        );
    }

    #[test]
    fn part_of_a_name_does_not_match() {
        assert!(!SqlMode::from_stored("ANSI_QUOTES").contains(SqlMode::ANSI));
        assert_eq!("ANSI,STRICT_".parse::<SqlMode>(), Err(UnknownSqlMode("STRICT_".to_owned())));
        assert_eq!(SqlMode::from_stored("STRICT_NEWER_MODE,NO_ZERO_DATE"), SqlMode::NO_ZERO_DATE);
    }

    #[test]
    fn every_mode_survives_a_round_trip_through_text() {
        for (mode, name) in MODE_NAMES {
            let parsed = SqlMode::from_stored(name);
            assert!(parsed.contains(*mode), "{name}");
            assert_eq!(mode.to_string(), *name);
            assert_eq!(SqlMode::from_stored(&parsed.to_string()), parsed);
        }
    }
}
