//! What the status says of a cluster that begins with rows of another one, or with those that a store or a volume has.

use crds::bootstrap::Source;
use crds::conditions::{ConditionType, Reason};
use crds::moments::shown;
use crds::validate::ValidatedCluster;

use super::{Draft, condition};
use crate::controller::observe::Observed;
use crate::controller::plan::beginnings::{First, choose, recovered};

/// Whether it has done so: a disk that is new from then on gets the rows of the present.
pub(crate) fn has_begun(seen: &Observed) -> bool {
    condition(&seen.status, ConditionType::Bootstrapped).status == "True"
        || seen.storage.iter().any(|node| node.votes())
}

/// The moment that the archive has got.
pub(super) fn time(want: &ValidatedCluster, seen: &Observed) -> Option<String> {
    want.recovers.as_ref()?;
    recovered(seen).map(shown)
}

/// The condition; there only where somebody has asked for it.
pub(super) fn begun(want: &ValidatedCluster, seen: &Observed) -> Option<Draft> {
    let told = time(want, seen);
    let (from, time) = match (&want.begins_from, &want.recovers) {
        (Some(from), _) => (from.cluster.clone(), from.time.as_deref()),
        (None, Some(Source::Store(recovery))) => (recovery.cluster.clone(), told.as_deref()),
        (None, Some(Source::Volume(name))) => (format!("the VolumeSnapshot {name}"), told.as_deref()),
        (None, None) => return None,
    };
    let time = time.unwrap_or("its beginning");
    let troubled = || {
        let pods = seen.storage.iter().filter_map(|node| Some((node.name.as_str(), node.pod.as_ref()?)));
        let archive = seen.archive.iter().map(|archive| ("the archive", &archive.pod));
        let mut pods = archive.filter(|_| want.recovers.is_some()).chain(pods);
        pods.find_map(|(name, pod)| Some(format!("{name}: {}", pod.trouble.as_ref()?)))
    };
    let (reason, message) = match choose(want, seen) {
        _ if has_begun(seen) => {
            (Reason::Begun, format!("the cluster began with the rows of {from} at {time}"))
        }
        First::Wait(why) => (Reason::Beginning, why),
        First::Recover | First::Claim { .. } => (
            Reason::Beginning,
            troubled().unwrap_or_else(|| match want.recovers {
                Some(Source::Volume(_)) => format!("the archive gets a volume that begins with {from}"),
                _ => format!("the archive gets the rows of {from} from the store"),
            }),
        ),
        First::Here | First::From(_) | First::Moment { .. } => (
            Reason::Beginning,
            troubled().unwrap_or_else(|| format!("storage nodes get the rows of {from} at {time}")),
        ),
    };
    let state = reason == Reason::Begun;
    Some(Draft { kind: ConditionType::Bootstrapped, state, reason, message })
}
