//! `POST /v1/settings`: changes an instance's parameters and promotion tier while it runs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use node_api::{InstanceSettings, SettingsStatus};
use node_instance::server::ParameterUpdate;

use super::{HttpState, unauthorized};

/// Sets a parameter to a value or to its default. Returns `None` if the server has not started yet.
pub(crate) type SetParameterFn = Box<dyn Fn(&str, Option<&str>) -> Option<ParameterUpdate> + Send + Sync>;
/// Lists the parameters that have no effect, each with a warning.
pub(crate) type ListIneffectiveParametersFn = Box<dyn Fn() -> BTreeMap<String, String> + Send + Sync>;
/// Sets the promotion tier.
pub(crate) type SetPromotionTierFn = Box<dyn Fn(u8) + Send + Sync>;

/// Holds an instance's settings and applies changes to them.
pub(crate) struct SettingsManager {
    initial: InstanceSettings,
    /// Serializes changes. It is separate from `status`, which must stay readable while a change runs SQL
    /// statements.
    change_lock: Mutex<()>,
    status: Mutex<SettingsStatus>,
    set_parameter: SetParameterFn,
    ineffective: ListIneffectiveParametersFn,
    set_tier: SetPromotionTierFn,
}

impl SettingsManager {
    /// Creates the manager. `initial` holds the settings that the instance was started with.
    pub(crate) fn new(
        initial: InstanceSettings,
        set_parameter: SetParameterFn,
        ineffective: ListIneffectiveParametersFn,
        set_tier: SetPromotionTierFn,
    ) -> SettingsManager {
        let status = SettingsStatus { told: initial.clone(), ..SettingsStatus::default() };
        SettingsManager {
            initial,
            change_lock: Mutex::default(),
            status: Mutex::new(status),
            set_parameter,
            ineffective,
            set_tier,
        }
    }

    pub(super) fn current(&self) -> SettingsStatus {
        SettingsStatus { ineffective: (self.ineffective)(), ..lock(&self.status).clone() }
    }

    /// Applies the settings that differ. Returns `None`, and changes nothing, if the server has not started
    /// yet.
    fn apply(&self, to: InstanceSettings) -> Option<SettingsStatus> {
        let _changing = lock(&self.change_lock);
        let status = self.current();
        let before = &status.told.parameters;
        let names: BTreeSet<&String> = before.keys().chain(to.parameters.keys()).collect();
        let changed = names.into_iter().filter(|name| before.get(*name) != to.parameters.get(*name));
        let (mut at_restart, mut refused) = (status.at_restart.clone(), status.refused.clone());
        for name in changed {
            refused.remove(name);
            at_restart.remove(name);
            match (self.set_parameter)(name, to.parameters.get(name).map(String::as_str))? {
                ParameterUpdate::Applied => {}
                // The parameter is back at its startup value, so no restart is needed.
                ParameterUpdate::AtRestart
                    if self.initial.parameters.get(name) == to.parameters.get(name) => {}
                ParameterUpdate::AtRestart => _ = at_restart.insert(name.clone()),
                // Ignore the failure to reset an unknown parameter, which has no default.
                ParameterUpdate::Refused(_) if !to.parameters.contains_key(name) => {}
                ParameterUpdate::Refused(reason) => _ = refused.insert(name.clone(), reason),
            }
        }
        if status.told.tier != to.tier {
            (self.set_tier)(to.tier);
        }
        let status = SettingsStatus { told: to, at_restart, refused, ineffective: (self.ineffective)() };
        lock(&self.status).clone_from(&status);
        Some(status)
    }
}

/// Locks a mutex and ignores poisoning, because the protected value is always consistent.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) async fn update_settings(
    State(node): State<HttpState>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let Some(instance) = node.instance else {
        return (
            StatusCode::NOT_FOUND,
            "only a database instance has settings, and this process is not one\n",
        )
            .into_response();
    };
    if !instance.is_authorized(&headers) {
        return unauthorized();
    }
    let settings: InstanceSettings = match serde_json::from_slice(&body) {
        Ok(settings) => settings,
        Err(error) => return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    };
    // Setting a parameter runs a blocking SQL statement.
    match tokio::task::spawn_blocking(move || instance.settings.apply(settings)).await {
        Ok(Some(status)) => Json(status).into_response(),
        Ok(None) => (StatusCode::SERVICE_UNAVAILABLE, "the instance is still starting\n").into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
