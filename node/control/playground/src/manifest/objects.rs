//! Finds the ConfigMaps and Secrets that a manifest refers to: in its own file, or else in the files beside it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use base64::prelude::{BASE64_STANDARD, Engine};
use crds::setup::KeyReference;
use serde::Deserialize;
use serde_yaml_ng::{Deserializer, Value};

use super::ManifestOrigin;

/// Returns the files of a directory that `kubectl apply -f` reads.
pub(super) fn manifest_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| {
        path.is_file() && path.extension().is_some_and(|it| it == "yaml" || it == "yml" || it == "json")
    });
    paths.sort();
    Ok(paths)
}

/// Returns the objects of a file up to its first syntax error.
pub(super) fn objects_in(text: &str) -> Vec<Value> {
    Deserializer::from_str(text.trim_start_matches('\u{feff}'))
        .map_while(|document| Value::deserialize(document).ok())
        .collect()
}

impl ManifestOrigin {
    /// Returns the text under a key of a ConfigMap or Secret, or a message for the user.
    pub(crate) fn referenced_text(&self, kind: &str, reference: &KeyReference) -> Result<String, String> {
        String::from_utf8(self.referenced_bytes(kind, reference)?)
            .map_err(|_| no_text_message(kind, reference))
    }

    pub(crate) fn referenced_bytes(&self, kind: &str, reference: &KeyReference) -> Result<Vec<u8>, String> {
        let KeyReference { name, key } = reference;
        let matching = |text: &str| {
            objects_in(text)
                .into_iter()
                .filter(|object| object["kind"] == kind && object["metadata"]["name"] == *name)
        };
        let mut found: Vec<Value> = matching(self.text.as_deref().unwrap_or_default()).collect();
        if found.is_empty() && self.path.is_file() {
            let files = manifest_files(&self.path.with_file_name(".")).unwrap_or_default();
            found.extend(files.iter().flat_map(fs::read_to_string).flat_map(|text| matching(&text)));
        }
        let object = match found.as_slice() {
            [object] => object,
            [] => {
                return Err(format!(
                    "{kind} {name} is neither in this file nor in a valid YAML file beside it"
                ));
            }
            _ => return Err(format!("{kind} {name} is defined more than once")),
        };
        let (plain, encoded) = if kind == "Secret" { ("stringData", "data") } else { ("data", "binaryData") };
        let decoded =
            || BASE64_STANDARD.decode(object[encoded][key].as_str()?.replace(['\r', '\n'], "")).ok();
        object[plain][key]
            .as_str()
            .map(Vec::from)
            .or_else(decoded)
            .ok_or_else(|| no_text_message(kind, reference))
    }
}

fn no_text_message(kind: &str, KeyReference { name, key }: &KeyReference) -> String {
    format!("{kind} {name} has no UTF-8 text in the key {key}")
}
