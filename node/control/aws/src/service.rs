//! Executes API actions and persists their changes.
//!
//! Actions on the same resource run one at a time, and all others run concurrently ([`locks`]). Read-only actions and
//! the Data API take no lock. No other mutex that they need is held during a call to the platform, so a slow cluster
//! delays only the changes that concern it.

mod deployment_observation;
mod locks;
mod observation;
mod response_cache;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::{Arc, Mutex};

use jiff::Timestamp;

use self::locks::{LockSet, ResourceLocks};
pub(crate) use self::response_cache::ResponseCache;
use crate::actions::ApiAction;
use crate::call_context::ApiCall;
use crate::error::ApiError;
use crate::events::EventTracker;
use crate::metadata::{ApiMetadata, MetadataStore};
use crate::persistence::PersistentMetadata;
use crate::platform::Platform;
use crate::query_fields::RequestFields;
use crate::signature::AccessKeys;

/// The RDS API service for the clusters of one platform.
pub struct RdsService {
    platform: Arc<dyn Platform>,
    /// Access keys that requests must be signed with. If `None`, signatures are not verified.
    pub(crate) keys: Option<AccessKeys>,
    metadata: PersistentMetadata,
    event_tracker: EventTracker,
    locks: ResourceLocks,
    /// Whether metadata of deleted resources may remain. It is locked during each observation of the clusters.
    is_cleanup_due: Mutex<bool>,
}

impl RdsService {
    /// Loads the persisted metadata and creates the service. If `keys` is set, requests must be signed with
    /// one of them.
    ///
    /// # Errors
    ///
    /// Fails if the metadata cannot be read or is corrupt.
    pub fn open(
        platform: Arc<dyn Platform>,
        metadata_store: impl MetadataStore,
        keys: Option<AccessKeys>,
    ) -> io::Result<RdsService> {
        let metadata = PersistentMetadata::load(metadata_store)?;
        let event_tracker = EventTracker::default();
        event_tracker.set_baseline(platform.clusters());
        let (locks, is_cleanup_due) = (ResourceLocks::default(), Mutex::default());
        let service = RdsService { platform, keys, metadata, event_tracker, locks, is_cleanup_due };
        // A switchover may have renamed clusters since the metadata was saved.
        service.metadata.save_or_retry_later(service.observe_deployments());
        Ok(service)
    }

    /// Runs an action and, unless it is read-only, persists the metadata.
    pub(crate) fn execute<T>(
        &self,
        action: &ApiAction<T>,
        (region, host): (&str, &str),
        fields: &RequestFields,
    ) -> Result<T, ApiError> {
        let required_locks = || LockSet::for_request(action, fields, &self.metadata, self.platform.as_ref());
        let _guard = (!action.is_read_only()).then(|| self.locks.acquire(required_locks));
        self.metadata
            .execute(action, fields, |metadata| self.call(fields, (region, host), metadata, action.act))
    }

    /// Builds the context of an API call from the given AWS region, and runs a read-only callback with it.
    pub(crate) fn with_api_call<T>(
        &self,
        region: &str,
        read: impl FnOnce(&ApiCall<'_>) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let mut metadata = self.metadata.copy_without_events();
        self.call(&RequestFields::default(), (region, ""), &mut metadata, |call| read(call))
    }

    fn call<T>(
        &self,
        fields: &RequestFields,
        (region, host): (&str, &str),
        metadata: &mut ApiMetadata,
        handler: impl FnOnce(&mut ApiCall<'_>) -> T,
    ) -> T {
        let (event_tracker, platform) = (&self.event_tracker, self.platform.as_ref());
        handler(&mut ApiCall {
            fields,
            region,
            host,
            metadata,
            event_tracker,
            platform,
            now: Timestamp::now(),
        })
    }
}
