//! `seed.json`: what a seed says of itself.
//!
//! Two things are the same in all formats for ever, so that newer is told from damaged: the text is
//! `{"seed":…,"xxh3":"…"}` and a newline, with the checksum of what stands between, and that is an object with a `format`.

use std::io::Write;
use std::path::{Component, Path};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::files::{checksum, create, failed, sync_all};
use crate::{ABOUT, SeedError};

/// The newest format, which this build writes.
pub const FORMAT: u32 = 1;

const HEAD: &[u8] = b"{\"seed\":";
/// Between the two, and behind the 32 digits of the checksum.
const SUM: &[u8] = b",\"xxh3\":\"";
const TAIL: &[u8] = b"\"}\n";
const SUM_DIGITS: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    pub format: u32,
    /// Of keys and values in the row store.
    pub rows_format: u32,
    /// The cluster's name.
    pub cluster: String,
    /// The volume's identity.
    pub volume: String,
    /// When it was made, in milliseconds since 1970.
    pub made: u64,
    /// The vector: of each seat, epoch and number of the last transaction that is included.
    pub at: Vec<(u16, u64, u64)>,
    /// The manifest of the cluster that it was made of, where somebody has added it.
    #[serde(default)]
    pub manifest: Option<String>,
    pub files: Vec<Part>,
}

/// One of its files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Within the seed.
    pub path: String,
    pub bytes: u64,
    /// XXH3 with 128 bits.
    #[serde(serialize_with = "to_digits", deserialize_with = "from_digits")]
    pub checksum: u128,
    /// Nobody ever writes to it again: it may have several names.
    pub shared: bool,
}

fn to_digits<S: Serializer>(sum: &u128, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(&format_args!("{sum:032x}"))
}

fn from_digits<'de, D: Deserializer<'de>>(from: D) -> Result<u128, D::Error> {
    let digits = String::deserialize(from)?;
    u128::from_str_radix(&digits, 16).map_err(serde::de::Error::custom)
}

/// Of all fields the one that every format has.
#[derive(Deserialize)]
struct Any {
    format: u64,
}

impl About {
    /// What all files take.
    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|part| part.bytes).sum()
    }
    pub(crate) fn text(&self) -> Vec<u8> {
        let content = serde_json::to_vec(self).expect("plain data becomes JSON");
        let sum = format!("{:032x}", checksum(&content));
        [HEAD, &content, SUM, sum.as_bytes(), TAIL].concat()
    }
    /// Puts it into the directory whose files it names, which is a seed once this returns.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), SeedError> {
        let path = dir.join(ABOUT);
        create(&path)?.write_all(&self.text()).map_err(failed("write", &path))?;
        sync_all([path, dir.to_owned()])
    }
    /// Reads it; `path` is for errors.
    pub fn read(path: &Path, text: &[u8]) -> Result<About, SeedError> {
        let damaged = |reason: String| SeedError::Damaged { path: path.to_owned(), reason };
        let content = intact(text).ok_or_else(|| damaged("its checksum is wrong".to_owned()))?;
        let Any { format } = serde_json::from_slice(content).map_err(|error| damaged(error.to_string()))?;
        if format > u64::from(FORMAT) {
            return Err(SeedError::Newer { path: path.to_owned(), found: format, supported: FORMAT });
        }
        let about: About = serde_json::from_slice(content).map_err(|error| damaged(error.to_string()))?;
        match about.files.iter().find(|part| !is_within(&part.path)) {
            // Whoever gives somebody a file must not choose where on the disk its parts go.
            Some(part) => Err(damaged(format!("it names a file outside: {:?}", part.path))),
            None => Ok(about),
        }
    }
}

/// What the checksum is of, if it is right.
fn intact(text: &[u8]) -> Option<&[u8]> {
    let text = text.strip_prefix(HEAD)?.strip_suffix(TAIL)?;
    let (content, sum) = text.split_at_checked(text.len().checked_sub(SUM_DIGITS)?)?;
    let sum = u128::from_str_radix(str::from_utf8(sum).ok()?, 16).ok()?;
    content.strip_suffix(SUM).filter(|content| checksum(content) == sum)
}

fn is_within(path: &str) -> bool {
    let mut parts = Path::new(path).components();
    parts.next() == Some(Component::Normal("rows".as_ref()))
        && parts.clone().next().is_some()
        && parts.all(|part| matches!(part, Component::Normal(_)))
}
