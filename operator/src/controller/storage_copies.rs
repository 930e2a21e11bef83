//! VolumeSnapshots: what the volumes' storage keeps of the archive's claim, with the snapshots that are on it, and a claim that
//! begins with one of them. Their API is an extension, which a Kubernetes may lack.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crds::bootstrap::Source;
use crds::names::ANNOTATION_SNAPSHOT;
use crds::validate::ValidatedCluster;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Api, ResourceExt};
use serde_json::Value;

use super::build::copies::ANNOTATION_OWNER;
use super::observe::{ObserveError, Observed};
use super::plan::snapshots::kept;
use super::status::bootstrap::has_begun;
use crate::children::ClusterRef;
use crate::context::Context;

pub(crate) const GROUP: &str = "snapshot.storage.k8s.io";
/// How long one is believed to be as it was once the storage is done with it.
const MEMORY: Duration = Duration::from_secs(60);

/// The VolumeSnapshots of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Copies {
    pub(crate) all: BTreeMap<String, CopySeen>,
    /// Why they are not known.
    pub(crate) hidden: Option<String>,
}

/// One of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CopySeen {
    /// A claim can begin with it.
    pub(crate) ready: bool,
    /// What the storage says against it.
    pub(crate) trouble: Option<String>,
}

/// The VolumeSnapshot that a cluster begins with, and what has become of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Given {
    /// It cannot be seen, for this reason.
    Hidden(String),
    /// The archive has no claim yet. The snapshot on it that is meant, if the VolumeSnapshot says so.
    There(Option<String>),
    /// The archive's claim begins with it.
    Claimed(Option<String>),
    /// The archive has a claim, which is another's.
    Taken,
}

pub(crate) fn resource() -> ApiResource {
    ApiResource {
        group: GROUP.to_owned(),
        version: "v1".to_owned(),
        api_version: format!("{GROUP}/v1"),
        kind: "VolumeSnapshot".to_owned(),
        plural: "volumesnapshots".to_owned(),
    }
}

fn api(context: &Context, at: &ClusterRef) -> Api<DynamicObject> {
    Api::namespaced_with(context.client.clone(), &at.namespace, &resource())
}

impl CopySeen {
    fn of(status: &Value) -> CopySeen {
        let trouble = status["error"]["message"].as_str().map(str::to_owned);
        CopySeen { ready: status["readyToUse"] == true, trouble }
    }
}

/// Looks for them, while there are to be any. Those that are ready stay so.
pub(super) async fn observe(
    context: &Context,
    at: &ClusterRef,
    want: &ValidatedCluster,
    seen: &mut Observed,
) {
    if want.volume_snapshots.is_none() {
        seen.known.copies = None;
        return;
    }
    let names = || kept(seen).unwrap_or_default().iter().map(|one| name(want, &one.name, one.time));
    let known = seen.known.copies.as_ref().filter(|(copies, since)| {
        let ready = |name: String| copies.all.get(&name).is_some_and(|copy| copy.ready);
        since.elapsed() < MEMORY && (copies.hidden.is_some() || names().all(ready))
    });
    if known.is_none() {
        seen.known.copies = Some((look(context, at, want).await, Instant::now()));
    }
    seen.copies = seen.known.copies.as_ref().map(|(copies, _)| copies.clone());
}

async fn look(context: &Context, at: &ClusterRef, want: &ValidatedCluster) -> Copies {
    let labels: Vec<String> =
        want.name.labels().iter().map(|(name, value)| format!("{name}={value}")).collect();
    match api(context, at).list(&ListParams::default().labels(&labels.join(","))).await {
        Ok(found) => {
            let row = |one: DynamicObject| (one.name_any(), CopySeen::of(&one.data["status"]));
            Copies { all: found.items.into_iter().map(row).collect(), hidden: None }
        }
        Err(kube::Error::Api(status)) if status.code == 404 => {
            let why = format!("this Kubernetes has no VolumeSnapshots: it does not know {GROUP}/v1");
            Copies { hidden: Some(why), ..Copies::default() }
        }
        Err(error) => Copies { hidden: Some(words(&error)), ..Copies::default() },
    }
}

/// Looks for the one that the cluster begins with, until it has.
///
/// # Errors
///
/// If the API server does not show the archive's claim.
pub(super) async fn observe_given(
    context: &Context,
    at: &ClusterRef,
    want: &ValidatedCluster,
    seen: &mut Observed,
) -> Result<(), ObserveError> {
    let Some(Source::Volume(name)) = want.recovers.as_ref().filter(|_| !has_begun(seen)) else {
        return Ok(());
    };
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &at.namespace);
    let own = ListParams::default().fields(&format!("metadata.name={}", want.name.archive_claim()));
    let found = claims.list(&own).await.map_err(|source| ObserveError::Volumes(Box::new(source)))?;
    seen.given = Some(match found.items.first() {
        Some(claim) => {
            let made_for = claim.annotations().get(ANNOTATION_OWNER);
            match made_for == Some(&seen.owner.uid) {
                true => Given::Claimed(claim.annotations().get(ANNOTATION_SNAPSHOT).cloned()),
                false => Given::Taken,
            }
        }
        None => match api(context, at).get(name).await {
            Ok(found) => Given::There(found.annotations().get(ANNOTATION_SNAPSHOT).cloned()),
            Err(error) => Given::Hidden(format!("the VolumeSnapshot {name}: {}", words(&error))),
        },
    });
    Ok(())
}

/// What the API server says, without how it was asked.
pub(super) fn words(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.clone(),
        error => error.to_string(),
    }
}

/// Name of the VolumeSnapshot that has a snapshot: one of another moment has another one.
pub(crate) fn name(want: &ValidatedCluster, snapshot: &str, moment: u64) -> String {
    let usual = |char: char| if char.is_ascii_alphanumeric() { char.to_ascii_lowercase() } else { '-' };
    format!("{}-{}-{moment}", want.name, snapshot.chars().map(usual).collect::<String>())
}
