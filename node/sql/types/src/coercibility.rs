//! MySQL's coercibility: which of two texts says how both are compared. The lower one wins.

/// What a text's collation rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Coercibility {
    /// COLLATE.
    Explicit,
    /// Two operands with different collations that are as good.
    None,
    /// A column.
    Implicit,
    /// A function of the session (USER(), a variable), or what it is not known of.
    Sysconst,
    /// A literal.
    Coercible,
    /// A number or a date.
    Numeric,
    /// What functions make of NULLs.
    Ignorable,
}

impl Coercibility {
    /// As errors name it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Explicit => "EXPLICIT",
            Self::None => "NONE",
            Self::Implicit => "IMPLICIT",
            Self::Sysconst => "SYSCONST",
            Self::Coercible => "COERCIBLE",
            Self::Numeric | Self::Ignorable => "NUMERIC",
        }
    }
}
