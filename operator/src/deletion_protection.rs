//! Checks whether `deletionProtection` is enforced. Deletion protection relies on a ValidatingAdmissionPolicy
//! that is installed with the CRD and requires Kubernetes 1.30 or later.

use std::time::{Duration, Instant};

use k8s_openapi::api::admissionregistration::v1::ValidatingAdmissionPolicyBinding;
use kube::api::ListParams;
use kube::{Api, Client};
use parking_lot::Mutex;
use tracing::warn;

/// Label selector for the policy and its binding.
const POLICY_SELECTOR: &str = "borealis.dev/policy=deletion-protection";
/// How long the result of a check is cached.
const CACHE_TTL: Duration = Duration::from_secs(60);

/// The state of the deletion protection policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProtectionPolicyState {
    /// The policy is installed and bound.
    Installed,
    /// The policy has no binding.
    NotInstalled,
    /// This Kubernetes version has no ValidatingAdmissionPolicy API.
    Unsupported,
    /// The operator is not permitted to check, or the check failed.
    Unknown,
}

/// Looks up the deletion protection policy on demand and caches the result.
pub(crate) struct ProtectionPolicyChecker {
    bindings: Api<ValidatingAdmissionPolicyBinding>,
    cached: Mutex<Option<(ProtectionPolicyState, Instant)>>,
}

impl ProtectionPolicyChecker {
    pub(crate) fn new(client: Client) -> ProtectionPolicyChecker {
        ProtectionPolicyChecker { bindings: Api::all(client), cached: Mutex::default() }
    }

    pub(crate) async fn policy_state(&self) -> ProtectionPolicyState {
        let cached = *self.cached.lock();
        if let Some((protection, _)) = cached.filter(|(_, when)| when.elapsed() < CACHE_TTL) {
            return protection;
        }
        let protection = match self
            .bindings
            .list_metadata(&ListParams::default().labels(POLICY_SELECTOR).limit(1))
            .await
        {
            Ok(found) if found.items.is_empty() => ProtectionPolicyState::NotInstalled,
            Ok(_) => ProtectionPolicyState::Installed,
            Err(kube::Error::Api(status)) if status.code == 404 => ProtectionPolicyState::Unsupported,
            Err(kube::Error::Api(status)) if status.code == 403 => ProtectionPolicyState::Unknown,
            Err(error) => {
                warn!(%error, "failed to look up the deletion protection policy");
                return ProtectionPolicyState::Unknown;
            }
        };
        *self.cached.lock() = Some((protection, Instant::now()));
        protection
    }
}
