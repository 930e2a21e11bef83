//! Updates the connection details in a Secret that the operator has generated.

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::{ApplyError, ReconcileOutcome, apply_error};
use crate::child_cache::{ChildRef, ClusterRef, ObjectVersion, owner_uid};
use crate::context::Context;
use crate::controller::build::connection_keys::{SecretKeys, outdated_keys};
use crate::controller::build::read_secret_value;
use crate::controller::plan::secret::hash_keys;

pub(super) async fn update(
    context: &Context,
    at: &ClusterRef,
    child: ChildRef,
    addresses: &SecretKeys,
    outcome: &mut ReconcileOutcome,
) -> Result<(), ApplyError> {
    let secrets: Api<Secret> = Api::namespaced(context.client.clone(), &at.namespace);
    let found = secrets.get_opt(&child.name).await.map_err(apply_error("read Secret", &child.name))?;
    let Some(mut secret) = found.filter(|secret| owner_uid(secret, &at.name).is_some()) else {
        return Ok(());
    };
    let keys = secret.data.iter().flat_map(|data| data.keys());
    let current = keys.filter_map(|key| Some((key.clone(), read_secret_value(&secret, key)?))).collect();
    let changes = outdated_keys(&current, addresses);
    if !changes.is_empty() && secret.immutable != Some(true) {
        // The precondition keeps a URI with the old password from following a change of the password.
        let metadata = json!({ "resourceVersion": secret.metadata.resource_version });
        let patch = Patch::Merge(json!({ "metadata": metadata, "stringData": changes }));
        secret = match secrets.patch(&child.name, &PatchParams::default(), &patch).await {
            Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => return Ok(()),
            patched => patched.map_err(apply_error("update Secret", &child.name))?,
        };
    }
    outcome.applied.insert(child, (hash_keys(addresses), ObjectVersion::from_object(&secret)));
    Ok(())
}
