//! `POST /v1/settings`: what an instance goes by, changed while it runs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use crds::node_api::{Settings, SettingsStatus};
use node_instance::server::ParameterSet;

use super::{Node, unknown};

/// Gives a parameter a value, or its default; `None` before there is a server.
pub(crate) type SetParameter = Box<dyn Fn(&str, Option<&str>) -> Option<ParameterSet> + Send + Sync>;
/// Lists the parameters that have no effect, each with a warning.
pub(crate) type ListIneffective = Box<dyn Fn() -> BTreeMap<String, String> + Send + Sync>;
/// Sets the promotion tier.
pub(crate) type SetTier = Box<dyn Fn(u8) + Send + Sync>;

/// The settings of an instance, and how they are changed.
pub(crate) struct Kept {
    begun: Settings,
    /// Held while they are changed: that takes statements, and the status is told meanwhile.
    changing: Mutex<()>,
    status: Mutex<SettingsStatus>,
    set_parameter: SetParameter,
    ineffective: ListIneffective,
    set_tier: SetTier,
}

impl Kept {
    /// `begun`: those that it was started with.
    pub(crate) fn new(
        begun: Settings,
        set_parameter: SetParameter,
        ineffective: ListIneffective,
        set_tier: SetTier,
    ) -> Kept {
        let status = SettingsStatus { told: begun.clone(), ..SettingsStatus::default() };
        Kept {
            begun,
            changing: Mutex::default(),
            status: Mutex::new(status),
            set_parameter,
            ineffective,
            set_tier,
        }
    }

    pub(super) fn now(&self) -> SettingsStatus {
        SettingsStatus { ineffective: (self.ineffective)(), ..lock(&self.status).clone() }
    }

    /// Changes what differs. `None`: there is no server yet, and nothing has changed.
    fn change(&self, to: Settings) -> Option<SettingsStatus> {
        let _changing = lock(&self.changing);
        let status = self.now();
        let before = &status.told.parameters;
        let names: BTreeSet<&String> = before.keys().chain(to.parameters.keys()).collect();
        let changed = names.into_iter().filter(|name| before.get(*name) != to.parameters.get(*name));
        let (mut at_restart, mut refused) = (status.at_restart.clone(), status.refused.clone());
        for name in changed {
            refused.remove(name);
            at_restart.remove(name);
            match (self.set_parameter)(name, to.parameters.get(name).map(String::as_str))? {
                ParameterSet::Now => {}
                // Back at what it was started with.
                ParameterSet::AtRestart if self.begun.parameters.get(name) == to.parameters.get(name) => {}
                ParameterSet::AtRestart => _ = at_restart.insert(name.clone()),
                // What is unknown has no default either.
                ParameterSet::Refused(_) if !to.parameters.contains_key(name) => {}
                ParameterSet::Refused(why) => _ = refused.insert(name.clone(), why),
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

/// What is in here is whole whenever somebody else can see it.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) async fn change(State(node): State<Node>, headers: HeaderMap, body: Bytes) -> Response {
    let Some(instance) = node.instance else {
        return (StatusCode::NOT_FOUND, "a storage node has no settings\n").into_response();
    };
    if !instance.admits(&headers) {
        return unknown();
    }
    let settings: Settings = match serde_json::from_slice(&body) {
        Ok(settings) => settings,
        Err(error) => return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    };
    // Each parameter is a statement.
    match tokio::task::spawn_blocking(move || instance.settings.change(settings)).await {
        Ok(Some(status)) => Json(status).into_response(),
        Ok(None) => (StatusCode::SERVICE_UNAVAILABLE, "the instance does not serve yet\n").into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
