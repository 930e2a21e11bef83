//! Keeps the metadata in memory and in its store in agreement.
//!
//! Each action works on a private copy of the metadata, and its changes are merged when it ends ([`merge`]).
//!
//! - An action that adds metadata is refused before it has any effect, unless the store has room for its request and
//!   for those of all running actions.
//! - If an action changes only metadata, its changes become visible only after they have been saved.
//! - A change to a cluster cannot be undone. Such an action succeeds, and its metadata is saved later. Until then,
//!   actions that add metadata are refused.

mod merge;

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use self::merge::{MetadataChanges, OnConflict};
use crate::actions::ApiAction;
use crate::clusters::MANAGE_PASSWORD_FIELD;
use crate::error::ApiError;
use crate::metadata::{ApiMetadata, MetadataStore, StoragePart};
use crate::query_fields::RequestFields;
use crate::secrets;

/// Room that an action needs in addition to the size of its request, for timestamps and generated values.
const RECORD_BYTES: usize = 4 << 10;
/// Room that new resources must leave free, so that the existing ones can still be modified.
const RESERVE_BYTES: usize = 32 << 10;

/// Locks a mutex. Poisoning is harmless in this crate, because handlers never run under one.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The metadata and its store.
pub(crate) struct PersistentMetadata {
    /// Never locked during I/O, so that a slow store does not delay readers.
    current: Mutex<ApiMetadata>,
    /// Locked before `current`.
    store: Mutex<StoreState>,
    /// Room that running actions may still use.
    claimed_bytes: AtomicUsize,
}

struct StoreState {
    store: Box<dyn MetadataStore>,
    /// Whether the last attempt to save failed, so that the store may differ from the current metadata.
    has_unsaved_changes: bool,
}

impl StoreState {
    fn save(&mut self, metadata: &ApiMetadata) -> io::Result<()> {
        let saved = metadata.save(self.store.as_ref());
        self.has_unsaved_changes = saved.is_err();
        saved
    }
}

/// Room in the store that is set aside for a running action.
struct ClaimedRoom<'a> {
    total: &'a AtomicUsize,
    bytes: usize,
}

impl Drop for ClaimedRoom<'_> {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::SeqCst);
    }
}

impl PersistentMetadata {
    pub(crate) fn load(store: impl MetadataStore) -> io::Result<PersistentMetadata> {
        Ok(PersistentMetadata {
            current: Mutex::new(ApiMetadata::load(&store)?),
            store: Mutex::new(StoreState { store: Box::new(store), has_unsaved_changes: false }),
            claimed_bytes: AtomicUsize::new(0),
        })
    }

    /// Gives direct access to the metadata. `access` must not call the platform.
    pub(crate) fn with_current<T>(&self, access: impl FnOnce(&mut ApiMetadata) -> T) -> T {
        access(&mut lock(&self.current))
    }

    /// Copies the metadata without the events, which are by far its largest part.
    pub(crate) fn copy_without_events(&self) -> ApiMetadata {
        self.with_current(|current| {
            let events = std::mem::take(&mut current.events);
            let copy = current.clone();
            current.events = events;
            copy
        })
    }

    fn copy(&self) -> ApiMetadata {
        lock(&self.current).clone()
    }

    /// Saves the metadata if it has `changed`, or if the last attempt failed.
    pub(crate) fn save_or_retry_later(&self, changed: bool) {
        let mut store = lock(&self.store);
        if (changed || store.has_unsaved_changes)
            && let Err(error) = store.save(&self.copy())
        {
            tracing::warn!(%error, "failed to persist RDS API metadata; retrying later");
        }
    }

    /// Runs an action through `run`, and saves its changes. The caller holds the locks of the action's resources.
    /// Only a read-only action sees the existing events.
    pub(crate) fn execute<T>(
        &self,
        action: &ApiAction<T>,
        fields: &RequestFields,
        run: impl FnOnce(&mut ApiMetadata) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        if action.is_read_only() {
            return self.read(run);
        }
        let _room = self.claim_room(action, fields)?;
        let before = self.copy_without_events();
        let mut after = before.clone();
        let response = run(&mut after);
        let events = Vec::from(std::mem::take(&mut after.events));
        let changes = MetadataChanges::between(&before, &after, OnConflict::Overwrite).map_err(not_saved)?;
        let apply = |metadata: &mut ApiMetadata| {
            changes.apply_to(metadata).map(|()| metadata.add_events(events.clone()))
        };
        if !action.changes_only_metadata() {
            // Even an action that fails may have changed a cluster, for example its password.
            self.with_current(apply).map_err(not_saved)?;
            self.save_or_retry_later(true);
            return response;
        }
        let response = response?;
        let mut store = lock(&self.store);
        let mut candidate = self.copy();
        let saved = apply(&mut candidate).and_then(|()| store.save(&candidate));
        let committed = saved.and_then(|()| self.with_current(apply));
        drop(store);
        // After a failure, the store may have kept a part of the change.
        self.save_or_retry_later(false);
        committed.map(|()| response).map_err(not_saved)
    }

    /// Runs a read-only action. What it learns about resources that were created outside this API is kept, and is
    /// saved together with the next change.
    fn read<T>(&self, run: impl FnOnce(&mut ApiMetadata) -> Result<T, ApiError>) -> Result<T, ApiError> {
        let mut before = self.copy();
        let events = std::mem::take(&mut before.events);
        let mut after = before.clone();
        after.events = events;
        let response = run(&mut after);
        after.events.clear();
        MetadataChanges::between(&before, &after, OnConflict::KeepCurrent)
            .and_then(|changes| self.with_current(|current| changes.apply_to(current)))
            .map_err(not_saved)?;
        response
    }

    fn claim_room<T>(
        &self,
        action: &ApiAction<T>,
        fields: &RequestFields,
    ) -> Result<Option<ClaimedRoom<'_>>, ApiError> {
        let starts_with = |verbs: &[&str]| verbs.iter().any(|verb| action.name.starts_with(verb));
        let reserve = if starts_with(&["Create", "RestoreDB", "Add", "Authorize", "StartActivity"]) {
            RESERVE_BYTES
        } else if starts_with(&["Modify", "Put", "Backtrack", "Update", "Tag", "Rotate", "Replicate"]) {
            0
        } else {
            return Ok(None);
        };
        let mut store = lock(&self.store);
        if store.has_unsaved_changes {
            store.save(&self.copy()).map_err(not_saved)?;
        }
        let bytes = serde_json::to_vec(fields).expect("the fields serialize to JSON").len() + RECORD_BYTES;
        let needed = self.claimed_bytes.fetch_add(bytes, Ordering::SeqCst) + bytes + reserve;
        let room = ClaimedRoom { total: &self.claimed_bytes, bytes };
        let is_secrets_action = secrets::has_action(action.name);
        let code = if is_secrets_action { "LimitExceededException" } else { "StorageQuotaExceeded" };
        let stores_password = [MANAGE_PASSWORD_FIELD, "RotateMasterUserPassword"]
            .iter()
            .any(|name| fields.get(name) == Some("true"));
        if (is_secrets_action || stores_password) && store.store.free_bytes(StoragePart::Secrets) < needed {
            return Err(ApiError::new(
                code,
                "The storage for secrets is full. Delete unused secrets with ForceDeleteWithoutRecovery.",
            ));
        }
        // The tags of a secret are stored with those of the other resources.
        let adds_resource_metadata = !is_secrets_action || !fields.members("Tags").is_empty();
        if adds_resource_metadata && store.store.free_bytes(StoragePart::Resources) < needed {
            return Err(ApiError::new(
                code,
                "The storage for resource metadata is full. Delete unused tags, groups, snapshots or clusters.",
            ));
        }
        Ok(Some(room))
    }
}

fn not_saved(error: io::Error) -> ApiError {
    tracing::error!(%error, "failed to persist RDS API metadata");
    ApiError::new("InternalFailure", format!("The change could not be saved: {error}"))
}
