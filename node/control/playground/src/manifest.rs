//! Reads a manifest and checks that it is valid and compatible with the existing data.

mod objects;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crds::cluster::{AuroraClusterSpec, IntOrString};
use crds::manifest::{self, AuroraClusterManifest, ManifestMetadata};
use crds::validate::{SpecError, ValidatedCluster, validate, validate_change};
use node_base_backup::BackupManifest;

use crate::commands::print_notice;
use crate::container::{ParameterError, ParameterValidator};
use crate::data_dir::{DataDir, PlaygroundMetadata, command_hint};

/// The manifest used when none is given.
const DEFAULT_MANIFEST: &str = include_str!("../../../../examples/single-master.yaml");

/// The fields of `spec` that only the Kubernetes operator acts on.
const KUBERNETES_ONLY_FIELDS: [&str; 8] = [
    "credentials",
    "deleteVolumes",
    "deletionProtection",
    "image",
    "instanceTemplate",
    "maintenance",
    "service",
    "storageTemplate",
];

#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    #[error("`up --aws` cannot read the manifest from standard input: pass a file name to -f")]
    StandardInputWithAws,
    #[error("cannot read the manifest {path:?}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("{path:?} is not a valid manifest:\n{}", format_errors(errors))]
    Invalid { path: PathBuf, errors: Vec<SpecError> },
    #[error(
        "{path:?} is incompatible with the existing data in {data_dir:?}:\n{}\nchange the manifest, pass another --data-dir, or delete that data with {}",
        format_errors(errors),
        command_hint(data_dir, "down")
    )]
    IncompatibleWithData { path: PathBuf, data_dir: PathBuf, errors: Vec<SpecError> },
}

fn format_errors(errors: &[SpecError]) -> String {
    errors.iter().map(|error| format!("  {error}")).collect::<Vec<_>>().join("\n")
}

/// Converts server variables to their representation in a manifest.
pub(crate) fn to_spec_parameters<'a>(
    parameters: impl IntoIterator<Item = (&'a String, &'a String)>,
) -> BTreeMap<String, IntOrString> {
    parameters.into_iter().map(|(name, value)| (name.clone(), IntOrString::Text(value.clone()))).collect()
}

/// Updates the instance names in a spec for a new name of its cluster.
pub(crate) fn rename_instances(spec: &mut AuroraClusterSpec, old: &str, new: &str) {
    let rename = |instance: &str| instance.replacen(old, new, 1);
    spec.promotion_tiers = spec.promotion_tiers.iter().map(|(name, tier)| (rename(name), *tier)).collect();
    for endpoint in spec.endpoints.values_mut() {
        for name in endpoint.instances.iter_mut().chain(&mut endpoint.except).flatten() {
            *name = rename(name);
        }
    }
}

/// A validated manifest that the playground can run.
#[derive(Clone, Debug)]
pub(crate) struct ValidatedManifest {
    pub(crate) manifest: AuroraClusterManifest,
    pub(crate) cluster: ValidatedCluster,
    pub(crate) origin: ManifestOrigin,
}

#[derive(Clone, Debug)]
pub(crate) struct ManifestOrigin {
    /// The manifest's path, or a description of its source, for error messages.
    pub(crate) path: PathBuf,
    /// The content of the file, if the user has passed one.
    pub(crate) text: Option<String>,
}

impl ManifestOrigin {
    pub(crate) fn without_file(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), text: None }
    }
}

/// Returns the default manifest without its archive, because the playground's snapshots and clones need none.
fn default_manifest() -> AuroraClusterManifest {
    let mut manifest = manifest::parse(DEFAULT_MANIFEST).expect("the default manifest is valid");
    manifest.spec.backtrack_window = None;
    manifest
}

/// Reads the manifest at `path`. Without a path, returns the manifest of the previous run, or the default.
pub(crate) fn read(
    path: Option<&Path>,
    last: Option<&PlaygroundMetadata>,
) -> Result<(AuroraClusterManifest, ManifestOrigin), ManifestError> {
    let Some(path) = path else {
        let from_record = |last: &PlaygroundMetadata| AuroraClusterManifest {
            metadata: ManifestMetadata { name: last.cluster.clone(), ..ManifestMetadata::default() },
            spec: last.spec.clone(),
            ..default_manifest()
        };
        return Ok((
            last.map_or_else(default_manifest, from_record),
            ManifestOrigin::without_file("stored or default manifest"),
        ));
    };
    let read_error =
        |source| ManifestError::Read { path: path.to_path_buf(), source: explain_encoding(source) };
    let (text, path) = if is_standard_input(path) {
        (std::io::read_to_string(std::io::stdin()), PathBuf::from("standard input"))
    } else {
        let path =
            if path.is_dir() { find_cluster_file(path).map_err(read_error)? } else { path.to_path_buf() };
        (std::fs::read_to_string(&path), path)
    };
    let text = text.map_err(read_error)?;
    Ok((parse(&path, &text)?, ManifestOrigin { path, text: Some(text) }))
}

pub(crate) fn explain_encoding(error: std::io::Error) -> std::io::Error {
    match error.kind() {
        std::io::ErrorKind::InvalidData => std::io::Error::other(
            "the text is not UTF-8: if the file is in UTF-16 or Latin-1, save it as UTF-8",
        ),
        _ => error,
    }
}

fn find_cluster_file(dir: &Path) -> std::io::Result<PathBuf> {
    let mut clusters = Vec::new();
    for path in objects::manifest_files(dir)? {
        for object in objects::objects_in(&std::fs::read_to_string(&path)?) {
            match object["kind"].as_str() {
                Some("AuroraCluster") => clusters.push(path.clone()),
                Some(kind) => warn_if_ignored(kind, &path),
                None => {}
            }
        }
    }
    match clusters.len() {
        1 => Ok(clusters.remove(0)),
        count => {
            Err(std::io::Error::other(format!("the directory has {count} AuroraClusters: pass one file")))
        }
    }
}

fn warn_if_ignored(kind: &str, path: &Path) {
    if !["ConfigMap", "Secret"].contains(&kind) {
        print_notice(&format!(
            "Warning: the {kind} in {} is ignored, because it applies only on Kubernetes.",
            path.display()
        ));
    }
}

pub(crate) fn is_standard_input(path: &Path) -> bool {
    path.as_os_str() == "-"
}

fn parse(path: &Path, text: &str) -> Result<AuroraClusterManifest, ManifestError> {
    let (manifest, other_kinds) = manifest::parse_among_other_objects(text)
        .map_err(|errors| ManifestError::Invalid { path: path.to_path_buf(), errors })?;
    other_kinds.iter().for_each(|kind| warn_if_ignored(kind, path));
    Ok(manifest)
}

/// Returns the manifest stored in a snapshot, or the default.
pub(crate) fn read_from_snapshot(
    path: &Path,
    backup_manifest: &BackupManifest,
) -> Result<(AuroraClusterManifest, ManifestOrigin), ManifestError> {
    let mut manifest = match &backup_manifest.cluster_manifest {
        Some(text) => parse(path, text)?,
        None => default_manifest(),
    };
    // Drop the backup location, because it belongs to the snapshot's source cluster.
    manifest.spec.backup = None;
    Ok((manifest, ManifestOrigin::without_file(path)))
}

/// Validates a manifest and rejects the fields that the playground does not support.
pub(crate) fn validate_for_playground(
    manifest: AuroraClusterManifest,
    origin: ManifestOrigin,
) -> Result<ValidatedManifest, ManifestError> {
    let invalid = |errors| ManifestError::Invalid { path: origin.path.clone(), errors };
    let cluster = validate(&manifest).map_err(invalid)?;
    if cluster.hibernated {
        let message = "the playground cannot run a hibernated cluster: remove this field".to_owned();
        return Err(invalid(vec![SpecError { field: "spec.hibernated".to_owned(), message }]));
    }
    if cluster.begins_from.is_some() || cluster.recovers.is_some() {
        let message = "is supported only on Kubernetes. In the playground, use `clone` to start from a snapshot or a point in time, or `up \
             --from-store` to restore from an object store";
        let error = SpecError { field: "spec.bootstrap".to_owned(), message: message.to_owned() };
        return Err(invalid(vec![error]));
    }
    if cluster.setup.import.is_some() {
        let message = "is supported only on Kubernetes. In the playground, remove this field and load a dump \
                       with `borealis-node playground connect < FILE`";
        return Err(invalid(vec![SpecError {
            field: "spec.bootstrap.import".to_owned(),
            message: message.to_owned(),
        }]));
    }
    Ok(ValidatedManifest { manifest, cluster, origin })
}

/// Rejects the parameters with which an instance would refuse to start.
pub(crate) fn check_parameters(
    accepted: &ValidatedManifest,
    check: ParameterValidator,
) -> Result<(), ManifestError> {
    let to_error = |(name, value): (&String, &String)| {
        let message = match check(name, value).err()? {
            ParameterError::Unknown => "unknown parameter; check its spelling".to_owned(),
            ParameterError::InvalidValue(reason) => reason,
        };
        Some(SpecError { field: format!("spec.parameters.{name}"), message })
    };
    let errors: Vec<SpecError> = accepted.cluster.parameters.iter().filter_map(to_error).collect();
    match errors.is_empty() {
        true => Ok(()),
        false => Err(ManifestError::Invalid { path: accepted.origin.path.clone(), errors }),
    }
}

/// Returns the fields that are set but have no effect in the playground, each with a warning.
pub(crate) fn ignored_fields(spec: &AuroraClusterSpec) -> Vec<(String, String)> {
    let to_json = |spec: &AuroraClusterSpec| serde_json::to_value(spec).expect("a spec serializes to JSON");
    let (given, default) = (to_json(spec), to_json(&AuroraClusterSpec::default()));
    let set_fields =
        KUBERNETES_ONLY_FIELDS.into_iter().filter(|field| given.get(field) != default.get(field));
    let warn = |field| {
        (
            format!("spec.{field}"),
            format!("spec.{field} applies only on Kubernetes and has no effect in the playground"),
        )
    };
    set_fields.map(warn).collect()
}

/// Rejects changes to fields that are immutable for existing data.
pub(crate) fn check_compatible_with_data(
    accepted: &ValidatedManifest,
    layout: &DataDir,
    last: &PlaygroundMetadata,
) -> Result<(), ManifestError> {
    let ValidatedManifest { manifest, origin, .. } = accepted;
    let mut errors = validate_change(&last.spec, &manifest.spec).err().unwrap_or_default();
    if last.cluster != manifest.metadata.name {
        let message = format!("the data belongs to the cluster {}", last.cluster);
        errors.push(SpecError { field: "metadata.name".into(), message });
    }
    if errors.is_empty() {
        return Ok(());
    }
    let (path, data_dir) = (origin.path.clone(), layout.root().to_path_buf());
    Err(ManifestError::IncompatibleWithData { path, data_dir, errors })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifest_in_another_encoding_gets_advice() {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        std::fs::write(&file, b"\xff\xfek\0i\0n\0d\0").expect("it is writable");
        let Err(error) = read(Some(file.path()), None) else { panic!("UTF-16 was accepted") };
        assert!(crate::error_chain(&error).ends_with("save it as UTF-8"), "{error:?}");
    }

    #[test]
    fn instance_names_stay_valid_in_a_renamed_cluster() {
        let (mut manifest, origin) = read(None, None).expect("the default manifest is valid");
        let endpoints =
            serde_json::json!({ "a": { "instances": ["shop-1"] }, "b": { "except": ["shop-1"] } });
        manifest.spec.endpoints = serde_json::from_value(endpoints).expect("endpoints");
        manifest.spec.promotion_tiers.insert("shop-1".to_owned(), 3);
        manifest.metadata.name = "shop-green".to_owned();
        rename_instances(&mut manifest.spec, "shop", "shop-green");
        let cluster = validate_for_playground(manifest, origin).expect("the names match").cluster;
        assert_eq!(Vec::from_iter(cluster.endpoints.iter().map(|one| one.includes(1, false))), [true, false]);
        assert_eq!(cluster.tier(1), 3);
    }

    #[test]
    fn fields_that_only_the_operator_applies_are_rejected() {
        let (mut manifest, origin) = read(None, None).expect("the default manifest is valid");
        let import = serde_json::json!({ "import": { "host": "source", "secretName": "login", "databases": ["app"] } });
        manifest.spec.bootstrap = serde_json::from_value(import).expect("a bootstrap spec");
        let Err(ManifestError::Invalid { errors, .. }) = validate_for_playground(manifest, origin) else {
            panic!("the playground accepted spec.bootstrap.import");
        };
        assert!(errors[0].to_string().starts_with("spec.bootstrap.import: is supported only on Kubernetes"));
    }

    #[test]
    fn missing_manifest_defaults_to_previous_or_default_cluster() {
        let (manifest, origin) = read(None, None).expect("there is one");
        let default_manifest = validate_for_playground(manifest, origin).expect("it is right").cluster;
        assert_eq!(
            (default_manifest.name.as_str(), default_manifest.instances, default_manifest.storage_nodes),
            ("shop", 3, 6)
        );
        assert_eq!(default_manifest.backtrack_window, None);
        let (mut other, _) = read(None, None).expect("there is one");
        (other.metadata.name, other.spec.instances) = ("other".into(), 1);
        let last = PlaygroundMetadata {
            cluster: other.metadata.name.clone(),
            spec: other.spec.clone(),
            suffix: String::new(),
            domain: None,
            roster: None,
            user: None,
            bind: None,
            from_snapshot: false,
            port_block: None,
            mysql_port: None,
            console_port: None,
            control: PathBuf::new(),
        };
        assert_eq!(read(None, Some(&last)).expect("the same again").0, other);
    }
}
