//! Keeps the Job of an import running, and describes its state.

use crds::conditions::ConditionReason;
use crds::setup::{ImportProgress, ImportSource};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{DeleteParams, ListParams, PostParams};
use node_setup::sql::digest;
use serde_json::Value;

use super::StepState;
use super::import::MISMATCH_EXIT_CODE;
use super::sources::{SourceError, Sources};
use crate::child_cache::observe_pod;
use crate::controller::ownership::is_owned;

/// Annotation with a hash of the Job and of the source's credentials. The Job is replaced when either changes.
const ANNOTATION_REVISION: &str = "borealis.dev/import-revision";

fn job_name(job: &Value) -> &str {
    job["metadata"]["name"].as_str().unwrap_or_default()
}

/// Creates or replaces the Job, and returns the state of the import.
pub(super) async fn ensure(
    sources: &Sources,
    source: &ImportSource,
    desired: &Value,
    progress: Option<&ImportProgress>,
) -> Result<StepState, SourceError> {
    let name = job_name(desired);
    let failed = |action| move |error| SourceError::from_api(action, "Job", name, error);
    let (_, secret_version) = sources.credentials(&source.secret_name).await?;
    let revision = digest(&[desired.to_string().as_bytes(), secret_version.as_bytes()]);
    match sources.api::<Job>().get_opt(name).await.map_err(failed("read"))? {
        None => {
            let mut job: Job = serde_json::from_value(desired.clone()).expect("the object is a Job");
            job.annotations_mut().insert(ANNOTATION_REVISION.to_owned(), revision);
            sources.api::<Job>().create(&PostParams::default(), &job).await.map_err(failed("create"))?;
        }
        Some(job) if !is_owned(&job, &sources.at.name) => {
            return Err(SourceError::Unusable(format!(
                "Job {name} exists and does not belong to this cluster: delete it"
            )));
        }
        Some(job) if job.annotations().get(ANNOTATION_REVISION) != Some(&revision) => {
            delete(sources, desired).await?
        }
        Some(job) => {
            let selector = format!("batch.kubernetes.io/controller-uid={}", job.uid().unwrap_or_default());
            let pods = sources.api::<Pod>().list(&ListParams::default().labels(&selector)).await;
            return Ok(describe(&job, pods.map_err(failed("list the pods of"))?.items, progress));
        }
    }
    Ok(StepState { reason: ConditionReason::SetupPending, message: format!("starting Job {name}") })
}

/// Deletes the Job and its pods if it belongs to the cluster.
pub(super) async fn delete(sources: &Sources, desired: &Value) -> Result<(), SourceError> {
    let (name, jobs) = (job_name(desired), sources.api::<Job>());
    let failed = |error| SourceError::from_api("delete", "Job", name, error);
    if jobs.get_metadata_opt(name).await.map_err(failed)?.is_some_and(|job| is_owned(&job, &sources.at.name))
    {
        jobs.delete(name, &DeleteParams::background()).await.map_err(failed)?;
    }
    Ok(())
}

fn describe(job: &Job, mut pods: Vec<Pod>, progress: Option<&ImportProgress>) -> StepState {
    let name = job.name_any();
    let mut conditions = job.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let has_given_up = conditions.any(|condition| condition.type_ == "Failed" && condition.status == "True");
    pods.sort_by_key(|pod| pod.creation_timestamp().map(|created| created.0));
    let phase = pods.last().and_then(|pod| pod.status.as_ref()?.phase.as_deref());
    let error = pods.iter().rev().find_map(exit_error);
    let cause = error.as_deref().unwrap_or("its pod was stopped");
    let start_failure = pods.last().and_then(|pod| observe_pod(pod).failure);
    let (reason, message) = match (phase, start_failure) {
        _ if has_given_up => (
            ConditionReason::SetupFailed,
            format!("the import failed: {cause}. To try again, delete Job {name}"),
        ),
        (Some("Failed"), _) => {
            (ConditionReason::SetupFailed, format!("the import failed and will be retried: {cause}"))
        }
        (Some("Running" | "Succeeded"), _) => {
            let earlier =
                error.map(|error| format!("; the previous attempt failed: {error}")).unwrap_or_default();
            (ConditionReason::SetupRunning, format!("{}{earlier}", describe_progress(progress)))
        }
        (_, Some(failure)) => {
            (ConditionReason::SetupFailed, format!("the pod of Job {name} does not start: {failure}"))
        }
        (_, None) => (
            ConditionReason::SetupPending,
            format!("waiting for a pod; for details, run kubectl describe job {name}"),
        ),
    };
    StepState { reason, message }
}

/// Returns the last line that a failed pod wrote, or the reason why it was killed.
fn exit_error(pod: &Pod) -> Option<String> {
    let container = pod.status.as_ref()?.container_statuses.as_ref()?.first()?;
    let exit = container.state.as_ref()?.terminated.as_ref().filter(|exit| exit.exit_code != 0)?;
    let last_line = exit.message.as_ref().and_then(|message| message.trim_end().lines().last());
    Some(match last_line {
        Some(line) if [1, MISMATCH_EXIT_CODE.into()].contains(&exit.exit_code) => line.to_owned(),
        _ => format!(
            "the pod exited with code {} ({})",
            exit.exit_code,
            exit.reason.as_deref().unwrap_or("Error")
        ),
    })
}

fn describe_progress(progress: Option<&ImportProgress>) -> String {
    let Some(progress) = progress else { return "reading the source's schema".to_owned() };
    let ImportProgress { tables, tables_copied, tables_verified, rows_copied, rows_estimated, .. } = progress;
    format!(
        "{tables_copied} of {tables} tables copied and {tables_verified} verified; {rows_copied} of about \
         {rows_estimated} rows, {} MiB",
        progress.bytes_copied >> 20
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn state_follows_the_newest_pod_and_keeps_the_last_error() {
        let pod = |second: u32, phase: &str, state: Value| {
            let container = json!({ "name": "import", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state });
            let metadata = json!({ "creationTimestamp": format!("2026-01-01T00:00:0{second}Z") });
            let status = json!({ "phase": phase, "containerStatuses": [container] });
            serde_json::from_value::<Pod>(json!({ "metadata": metadata, "status": status })).unwrap()
        };
        let failed =
            pod(1, "Failed", json!({ "terminated": { "exitCode": 1, "message": "log\naccess denied\n" } }));
        let state = |conditions: Value, pods: Vec<Pod>| {
            let job =
                json!({ "metadata": { "name": "shop-import" }, "status": { "conditions": conditions } });
            let state = describe(&serde_json::from_value(job).unwrap(), pods, None);
            format!("{}: {}", state.reason, state.message)
        };
        assert_eq!(
            state(json!([]), vec![failed.clone()]),
            "SetupFailed: the import failed and will be retried: access denied"
        );
        assert_eq!(
            state(json!([]), vec![pod(2, "Running", json!({})), failed.clone()]),
            "SetupRunning: reading the source's schema; the previous attempt failed: access denied"
        );
        assert_eq!(
            state(json!([{ "type": "Failed", "status": "True" }]), vec![failed]),
            "SetupFailed: the import failed: access denied. To try again, delete Job shop-import"
        );
    }
}
