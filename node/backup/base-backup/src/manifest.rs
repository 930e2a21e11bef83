//! The manifest of a base backup (`seed.json`).
//!
//! Two properties hold in every format version, so that a newer manifest can be distinguished from a damaged
//! one. The file is `{"seed":…,"xxh3":"…"}` plus a newline, where the checksum covers the first value. That
//! value is an object with a `format` field.

use std::path::{Component, Path};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::files::{checksum, file_error};
use crate::{BaseBackupError, MANIFEST_FILE};

/// The newest base backup format version. This build writes it.
pub const BACKUP_FORMAT: u32 = 1;

const ENVELOPE_PREFIX: &[u8] = b"{\"seed\":";
/// Separates the manifest from the 32 hexadecimal digits of its checksum.
const CHECKSUM_SEPARATOR: &[u8] = b",\"xxh3\":\"";
const ENVELOPE_SUFFIX: &[u8] = b"\"}\n";
const CHECKSUM_DIGITS: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupManifest {
    pub format: u32,
    /// Format version of the keys and values in the row store.
    pub rows_format: u32,
    /// The cluster's name.
    pub cluster: String,
    /// The ID of the source volume.
    pub volume: String,
    /// Creation time, in milliseconds since the Unix epoch.
    #[serde(rename = "made")]
    pub created_at_ms: u64,
    /// The version vector: for each writer slot, the epoch and sequence number of the last included
    /// transaction.
    pub at: Vec<(u16, u64, u64)>,
    /// The Kubernetes manifest of the source cluster, if one was attached.
    #[serde(default)]
    #[serde(rename = "manifest")]
    pub cluster_manifest: Option<String>,
    pub files: Vec<BackupFile>,
}

/// One file of a base backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFile {
    /// Path relative to the base backup's directory.
    pub path: String,
    pub bytes: u64,
    /// The 128-bit XXH3 checksum of the file.
    #[serde(serialize_with = "serialize_hex", deserialize_with = "deserialize_hex")]
    pub checksum: u128,
    /// Whether the file is immutable and may therefore be hard-linked.
    pub shared: bool,
}

fn serialize_hex<S: Serializer>(sum: &u128, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(&format_args!("{sum:032x}"))
}

fn deserialize_hex<'de, D: Deserializer<'de>>(from: D) -> Result<u128, D::Error> {
    let digits = String::deserialize(from)?;
    u128::from_str_radix(&digits, 16).map_err(serde::de::Error::custom)
}

/// Parses only the manifest's `format` field, which is the one field that exists in every format version.
#[derive(Deserialize)]
struct FormatProbe {
    format: u64,
}

impl BackupManifest {
    /// Returns the total size of all files.
    pub fn total_bytes(&self) -> u64 {
        self.files.iter().map(|part| part.bytes).sum()
    }
    pub(crate) fn encode(&self) -> Vec<u8> {
        let content = serde_json::to_vec(self).expect("the manifest serializes to JSON");
        let sum = format!("{:032x}", checksum(&content));
        [ENVELOPE_PREFIX, &content, CHECKSUM_SEPARATOR, sum.as_bytes(), ENVELOPE_SUFFIX].concat()
    }
    /// Writes the manifest into `dir` and syncs it, which makes the directory a valid base backup.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), BaseBackupError> {
        let path = dir.join(MANIFEST_FILE);
        node_atomic_file::write(&path, self.encode()).map_err(file_error("write", &path))
    }
    /// Parses and validates a manifest. `path` is used only in error messages.
    pub fn parse(path: &Path, text: &[u8]) -> Result<BackupManifest, BaseBackupError> {
        let damaged = |reason: String| BaseBackupError::Damaged { path: path.to_owned(), reason };
        let content = verified_content(text).ok_or_else(|| damaged("checksum mismatch".to_owned()))?;
        let FormatProbe { format } =
            serde_json::from_slice(content).map_err(|error| damaged(error.to_string()))?;
        if format > u64::from(BACKUP_FORMAT) {
            return Err(BaseBackupError::NewerFormat {
                path: path.to_owned(),
                found: format,
                supported: BACKUP_FORMAT,
            });
        }
        let manifest: BackupManifest =
            serde_json::from_slice(content).map_err(|error| damaged(error.to_string()))?;
        match manifest.files.iter().find(|part| !is_safe_path(&part.path)) {
            // Prevent path traversal: a backup file may come from an untrusted source.
            Some(part) => Err(damaged(format!(
                "the manifest lists a file outside the backup directory: {:?}",
                part.path
            ))),
            None => Ok(manifest),
        }
    }
}

/// Returns the JSON of the manifest without the wrapper object that holds its checksum, or `None` if the
/// checksum is wrong.
fn verified_content(text: &[u8]) -> Option<&[u8]> {
    let text = text.strip_prefix(ENVELOPE_PREFIX)?.strip_suffix(ENVELOPE_SUFFIX)?;
    let (content, sum) = text.split_at_checked(text.len().checked_sub(CHECKSUM_DIGITS)?)?;
    let sum = u128::from_str_radix(str::from_utf8(sum).ok()?, 16).ok()?;
    content.strip_suffix(CHECKSUM_SEPARATOR).filter(|content| checksum(content) == sum)
}

fn is_safe_path(path: &str) -> bool {
    let mut parts = Path::new(path).components();
    parts.next() == Some(Component::Normal("rows".as_ref()))
        && parts.clone().next().is_some()
        && parts.all(|part| matches!(part, Component::Normal(_)))
}
