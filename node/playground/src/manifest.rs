//! Whether a manifest may be run, and on the data that is there already.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crds::cluster::IntOrText;
use crds::manifest::{self, AuroraClusterManifest, ManifestMetadata};
use crds::validate::{SpecError, ValidatedCluster, validate, validate_change};
use node_base_backup::About;

use crate::layout::{Layout, Record, hint};

/// The usual shape of a cluster, for whoever names no manifest.
const USUAL: &str = include_str!("../../../examples/single-master.yaml");

#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    #[error("cannot read the manifest {path:?}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("{path:?} is refused:\n{}", sentences(errors))]
    Refused { path: PathBuf, errors: Vec<SpecError> },
    #[error(
        "{path:?} does not fit the data in {data_dir:?}:\n{}\nchange the manifest, pass another --data-dir, or delete that data with {}",
        sentences(errors),
        hint(data_dir, "down")
    )]
    Changed { path: PathBuf, data_dir: PathBuf, errors: Vec<SpecError> },
}

fn sentences(errors: &[SpecError]) -> String {
    errors.iter().map(|error| format!("  {error}")).collect::<Vec<_>>().join("\n")
}

/// Server variables as a manifest has them.
pub(crate) fn as_written<'a>(
    parameters: impl IntoIterator<Item = (&'a String, &'a String)>,
) -> BTreeMap<String, IntOrText> {
    parameters.into_iter().map(|(name, value)| (name.clone(), IntOrText::Text(value.clone()))).collect()
}

/// What a playground is to run.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub(crate) manifest: AuroraClusterManifest,
    pub(crate) cluster: ValidatedCluster,
    /// The file that says so, or what is there in its place.
    pub(crate) origin: PathBuf,
}

/// The manifest in a file; without one that of the data which is there already, or the usual one.
pub(crate) fn read(
    path: Option<&Path>,
    last: Option<&Record>,
) -> Result<(AuroraClusterManifest, PathBuf), ManifestError> {
    let Some(path) = path else {
        let usual = || manifest::parse(USUAL).expect("the usual manifest is right");
        let again = |last: &Record| AuroraClusterManifest {
            metadata: ManifestMetadata { name: last.cluster.clone(), ..ManifestMetadata::default() },
            spec: last.spec.clone(),
            ..usual()
        };
        return Ok((last.map_or_else(usual, again), PathBuf::from("what ran here")));
    };
    let read_error = |source| ManifestError::Read { path: path.to_path_buf(), source };
    let text = std::fs::read_to_string(path).map_err(read_error)?;
    Ok((parse(path, &text)?, path.to_path_buf()))
}

fn parse(path: &Path, text: &str) -> Result<AuroraClusterManifest, ManifestError> {
    manifest::parse(text).map_err(|errors| ManifestError::Refused { path: path.to_path_buf(), errors })
}

/// The manifest that a snapshot has with it, or the usual one.
pub(crate) fn of_snapshot(
    path: &Path,
    about: &About,
) -> Result<(AuroraClusterManifest, PathBuf), ManifestError> {
    let mut manifest = parse(path, about.manifest.as_deref().unwrap_or(USUAL))?;
    // That part of the store is the other cluster's.
    manifest.spec.backup = None;
    Ok((manifest, path.to_path_buf()))
}

/// Whether it may run here.
pub(crate) fn accept(manifest: AuroraClusterManifest, origin: PathBuf) -> Result<Wanted, ManifestError> {
    let refused = |errors| ManifestError::Refused { path: origin.clone(), errors };
    let cluster = validate(&manifest).map_err(refused)?;
    if cluster.hibernated {
        let message = "a hibernated cluster runs nothing: leave it out to start this one".to_owned();
        return Err(refused(vec![SpecError { field: "spec.hibernated".to_owned(), message }]));
    }
    if cluster.begins_from.is_some() || cluster.recovers.is_some() {
        let message = "is for Kubernetes: here `clone` makes a cluster that begins from a moment or a snapshot of another, and `up \
             --from-store` one that comes from a store";
        let error = SpecError { field: "spec.bootstrap".to_owned(), message: message.to_owned() };
        return Err(refused(vec![error]));
    }
    Ok(Wanted { manifest, cluster, origin })
}

/// Refuses what cannot change between two runs on the same data.
pub(crate) fn check_change(wanted: &Wanted, layout: &Layout, last: &Record) -> Result<(), ManifestError> {
    let Wanted { manifest, origin, .. } = wanted;
    let mut errors = validate_change(&last.spec, &manifest.spec).err().unwrap_or_default();
    if last.cluster != manifest.metadata.name {
        let message = format!("the data belongs to the cluster {}", last.cluster);
        errors.push(SpecError { field: "metadata.name".into(), message });
    }
    if errors.is_empty() {
        return Ok(());
    }
    let (path, data_dir) = (origin.clone(), layout.root().to_path_buf());
    Err(ManifestError::Changed { path, data_dir, errors })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_manifest_the_usual_cluster_runs_or_what_ran_before() {
        let (manifest, origin) = read(None, None).expect("there is one");
        let usual = accept(manifest, origin).expect("it is right").cluster;
        assert_eq!((usual.name.as_str(), usual.instances, usual.storage_nodes), ("shop", 3, 6));
        let (mut other, _) = read(None, None).expect("there is one");
        (other.metadata.name, other.spec.instances) = ("other".into(), 1);
        let last = Record {
            cluster: other.metadata.name.clone(),
            spec: other.spec.clone(),
            domain: None,
            roster: None,
            user: None,
            bind: None,
            seeded: false,
            block: None,
            control: PathBuf::new(),
        };
        assert_eq!(read(None, Some(&last)).expect("the same again").0, other);
    }
}
