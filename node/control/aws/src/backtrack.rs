//! Backtrack actions, which rewind a cluster in place to another point in time.

use crate::call_context::{ApiCall, chronological_key};
use crate::clusters::require_available;
use crate::error::ApiError;
use crate::metadata::{BacktrackRecord, BacktrackStatus};
use crate::platform::{DbCluster, PlatformError, ResourceState};
use crate::random;
use crate::xml::Xml;

/// Longest backtrack window: 72 hours.
const WINDOW_SECONDS_MAX: u32 = 259_200;
/// Number of backtrack records kept per cluster.
const BACKTRACKS_MAX: usize = 100;
pub(crate) const WINDOW_FIELD: &str = "BacktrackWindow";

/// Returns the backtrack window requested for a new cluster, in seconds. 0 disables backtracking.
pub(crate) fn requested_window_seconds(call: &ApiCall<'_>) -> Result<u32, ApiError> {
    Ok(call.fields.number(WINDOW_FIELD, 0, WINDOW_SECONDS_MAX)?.unwrap_or(0))
}

/// Returns the window that a `ModifyDBCluster` request changes the cluster to. As on Aurora, backtracking can be
/// enabled only for a new cluster.
pub(crate) fn changed_window(call: &ApiCall<'_>, cluster: &DbCluster) -> Result<Option<u32>, ApiError> {
    let Some(seconds) = call.fields.number(WINDOW_FIELD, 0, WINDOW_SECONDS_MAX)? else { return Ok(None) };
    let stored = call.metadata.clusters.get(&cluster.name);
    let current: Option<u32> = stored.and_then(|stored| stored.attributes.get(WINDOW_FIELD)?.parse().ok());
    match (current.map_or(cluster.restorable_range.is_some(), |current| current > 0), seconds) {
        (true, _) => Ok((current != Some(seconds)).then_some(seconds)),
        (false, 0) => Ok(None),
        (false, _) => Err(ApiError::invalid_value(format!(
            "Backtrack is not enabled for the DB cluster {}. It can be enabled only when a cluster is created or restored.",
            cluster.name
        ))),
    }
}

/// Renders a cluster's backtrack window and its earliest and latest restorable times.
pub(crate) fn render_backtrack_window(call: &ApiCall<'_>, cluster: &DbCluster) -> Xml {
    let known = call.metadata.clusters.get(&cluster.name);
    let mut xml = Xml::default()
        .optional_element(WINDOW_FIELD, known.and_then(|known| known.attributes.get(WINDOW_FIELD)));
    if let Some((earliest, latest)) = cluster.restorable_range {
        xml = xml
            .text_element("EarliestBacktrackTime", earliest)
            .text_element("EarliestRestorableTime", earliest);
        xml = xml.text_element("LatestRestorableTime", latest);
    }
    xml
}

pub(crate) fn start_backtrack(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.requested_cluster()?;
    call.fields.required("BacktrackTo")?;
    let target_time = call.fields.time("BacktrackTo")?.expect("BacktrackTo was checked above");
    require_available(&cluster)?;
    let Some((earliest, _)) = cluster.restorable_range else {
        let text = format!("Backtrack is not enabled for the DB cluster {}.", cluster.name);
        return Err(ApiError::invalid_cluster_state(text));
    };
    if target_time > call.now {
        return Err(ApiError::invalid_value(format!("BacktrackTo is in the future: {target_time}")));
    }
    record_outcome(call, &cluster);
    let fall_back_to_earliest = call.fields.flag("UseEarliestTimeOnPointInTimeUnavailable")? == Some(true);
    let to = match call.platform.backtrack(&cluster.name, target_time) {
        Ok(()) => target_time,
        Err(PlatformError::TimeNotRestorable(_)) if fall_back_to_earliest => {
            call.platform.backtrack(&cluster.name, earliest).map_err(ApiError::invalid_value)?;
            earliest
        }
        Err(why) => return Err(ApiError::invalid_value(why)),
    };
    let backtrack =
        BacktrackRecord { id: random::uuid(), to, requested_at: call.now, status: BacktrackStatus::Applying };
    let rendered = render_backtrack(&cluster.name, &backtrack);
    let all = call.metadata.backtracks.entry(cluster.name).or_default();
    all.push(backtrack);
    let surplus = all.len().saturating_sub(BACKTRACKS_MAX);
    all.drain(..surplus);
    Ok(rendered)
}

/// Marks pending backtracks as completed or failed once the cluster is no longer backtracking. All pending
/// backtracks get the outcome of the most recent backtrack, because that is the only one that the cluster
/// reports.
fn record_outcome(call: &mut ApiCall<'_>, cluster: &DbCluster) {
    if cluster.state == ResourceState::Backtracking {
        return;
    }
    let status = if cluster.backtrack_failed { BacktrackStatus::Failed } else { BacktrackStatus::Completed };
    let all = call.metadata.backtracks.get_mut(&cluster.name).into_iter().flatten();
    all.filter(|one| one.status == BacktrackStatus::Applying).for_each(|one| one.status = status);
}

fn render_backtrack(cluster: &str, backtrack: &BacktrackRecord) -> Xml {
    let BacktrackRecord { id, to, requested_at, status } = backtrack;
    Xml::default()
        .text_element("DBClusterIdentifier", cluster)
        .text_element("BacktrackIdentifier", id)
        .text_element("BacktrackTo", to)
        .text_element("BacktrackedFrom", requested_at)
        .text_element("BacktrackRequestCreationTime", requested_at)
        .text_element("Status", status.as_str())
}

pub(crate) fn describe_backtracks(call: &mut ApiCall<'_>) -> Result<Xml, ApiError> {
    let cluster = call.requested_cluster()?;
    record_outcome(call, &cluster);
    let mut all = call.metadata.backtracks.get(&cluster.name).cloned().unwrap_or_default();
    if let Some(id) = call.fields.get("BacktrackIdentifier") {
        all.retain(|one| one.id == id);
        if all.is_empty() {
            let text = format!("Backtrack identifier {id} not found.");
            return Err(ApiError::new("DBClusterBacktrackNotFoundFault", text));
        }
    }
    let all = call.apply_filters(
        all,
        &[
            ("db-cluster-backtrack-id", |one| one.id.clone()),
            ("db-cluster-backtrack-status", |one| one.status.as_str().to_owned()),
        ],
    )?;
    let all = all
        .iter()
        .map(|one| (chronological_key(one.requested_at, &one.id), render_backtrack(&cluster.name, one)))
        .collect();
    call.paginate("DBClusterBacktracks", "DBClusterBacktrack", all)
}
