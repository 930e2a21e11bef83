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
    pub(crate) fn referenced_text(
        &self,
        kind: &str,
        KeyReference { name, key }: &KeyReference,
    ) -> Result<String, String> {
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
        let text = |field: &str| object[field][key].as_str().map(str::to_owned);
        let decoded =
            || String::from_utf8(BASE64_STANDARD.decode(text("data")?.replace(['\r', '\n'], "")).ok()?).ok();
        let text = if kind == "Secret" { text("stringData").or_else(decoded) } else { text("data") };
        text.ok_or_else(|| format!("{kind} {name} has no UTF-8 text in the key {key}"))
    }
}
