//! The major version of Aurora MySQL that an instance behaves like.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EngineVersion {
    /// Aurora MySQL version 3.
    #[default]
    V8_0,
    V8_4,
}

impl EngineVersion {
    pub fn is_8_4(self) -> bool {
        self == Self::V8_4
    }

    /// Returns `@@version` as the number with which executable comments are compared.
    pub fn id(self) -> u32 {
        match self {
            Self::V8_0 => 80_039,
            Self::V8_4 => 80_407,
        }
    }
}
