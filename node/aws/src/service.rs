//! Carries out one action after the other.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;

use crate::actions::{Action, RDS, STS};
use crate::call::Call;
use crate::endpoints;
use crate::events::Chronicle;
use crate::fault::Fault;
use crate::fields::Fields;
use crate::platform::Platform;
use crate::signature::Keys;
use crate::store::{Shelf, Store};

/// What is served, on the clusters of a platform.
pub struct Service {
    platform: Arc<dyn Platform>,
    shelf: Box<dyn Shelf>,
    /// Requests must be signed with one of these; without any they are believed.
    pub(crate) keys: Option<Keys>,
    state: Mutex<(Store, Chronicle)>,
}

/// An action that was found.
pub(crate) struct Found {
    pub(crate) action: &'static Action,
    /// The XML namespace of its answer.
    pub(crate) namespace: &'static str,
}

impl Service {
    /// Goes on with what is on the shelf. Where there are `keys`, requests must be signed with one of them.
    ///
    /// # Errors
    ///
    /// The shelf cannot be read, or what is there is damaged.
    pub fn open(platform: Arc<dyn Platform>, shelf: impl Shelf, keys: Option<Keys>) -> io::Result<Service> {
        let store = Store::open(&shelf)?;
        let mut chronicle = Chronicle::default();
        chronicle.begin(platform.clusters());
        Ok(Service { platform, shelf: Box::new(shelf), keys, state: Mutex::new((store, chronicle)) })
    }

    fn state(&self) -> MutexGuard<'_, (Store, Chronicle)> {
        // An action that panicked has not kept anything, and what it changed is whole.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// To be called whenever something has changed about the clusters: it is told as events, and what is gone is forgotten.
    pub fn look(&self) {
        let mut state = self.state();
        let (store, chronicle) = &mut *state;
        let clusters = self.platform.clusters();
        let events = chronicle.see(Timestamp::now(), clusters.clone());
        if events.is_empty() {
            return;
        }
        for event in events.iter().filter(|event| event.message == "DB instance restarted") {
            store.instances.entry(event.name.clone()).or_default().waits_for_reboot = false;
        }
        store.add_events(events);
        let instances: Vec<&str> =
            clusters.iter().flat_map(|cluster| &cluster.instances).map(|one| one.name.as_str()).collect();
        store.instances.retain(|name, _| instances.contains(&name.as_str()));
        store.clusters.retain(|name, _| clusters.iter().any(|cluster| cluster.name == *name));
        let there = |name: &String| clusters.iter().any(|cluster| cluster.name == *name);
        store.secrets.retain(|_, secret| secret.cluster.as_ref().is_none_or(there));
        store.backtracks.retain(|name, _| there(name));
        store.endpoints.retain(|_, endpoint| there(&endpoint.cluster));
        store.tags.retain(|key, _| match key.split_once(':') {
            Some(("cluster", name)) => clusters.iter().any(|cluster| cluster.name == name),
            Some(("db", name)) => instances.contains(&name),
            _ => true,
        });
        if let Err(error) = store.keep(self.shelf.as_ref()) {
            tracing::warn!(%error, "events and tags cannot be kept");
        }
    }

    /// What a cluster that has started again is to know: its custom endpoints.
    pub fn started(&self, cluster: &str) {
        let mut state = self.state();
        let (store, chronicle) = &mut *state;
        let (fields, now) = (Fields::default(), Timestamp::now());
        let platform = self.platform.as_ref();
        let call = Call { fields: &fields, region: "", host: "", store, chronicle, platform, now };
        if call.store.endpoints.values().any(|endpoint| endpoint.cluster == cluster)
            && let Err(fault) = endpoints::apply(&call, cluster, "")
        {
            tracing::warn!(cluster, %fault, "custom endpoints do not listen");
        }
    }

    /// Looks something up, for a client of this region.
    pub(crate) fn ask<T>(
        &self,
        region: &str,
        look: impl FnOnce(&Call<'_>) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut state = self.state();
        let (store, chronicle) = &mut *state;
        let (fields, platform) = (Fields::default(), self.platform.as_ref());
        look(&Call { fields: &fields, region, host: "", store, chronicle, platform, now: Timestamp::now() })
    }

    /// The action that a request names, of the Query protocol.
    pub(crate) fn find(service: &str, fields: &Fields) -> Result<Found, Fault> {
        let (actions, namespace) = match service {
            "rds" => (RDS, "http://rds.amazonaws.com/doc/2014-10-31/"),
            "sts" => (STS, "https://sts.amazonaws.com/doc/2011-06-15/"),
            other => {
                return Err(Fault::new("InvalidAction", format!("The service {other} is not served here.")));
            }
        };
        let name = fields.get("Action").unwrap_or_default();
        Ok(Found { action: Service::action(actions, service, name, fields)?, namespace })
    }

    /// The action of that name, if it knows all fields.
    pub(crate) fn action<T>(
        actions: &'static [Action<T>],
        service: &str,
        name: &str,
        fields: &Fields,
    ) -> Result<&'static Action<T>, Fault> {
        let action = actions.iter().find(|action| action.name == name);
        let action = action
            .ok_or_else(|| Fault::new("InvalidAction", format!("{service}:{name} is not served here.")))?;
        let known = |topic: &&str| {
            matches!(*topic, "Action" | "Version") || action.fields.split(' ').any(|one| one == *topic)
        };
        match fields.topics().into_iter().find(|topic| !known(topic)) {
            Some(unknown) => Err(Fault::combination(format!("{name} does not support {unknown} here."))),
            None => Ok(action),
        }
    }

    /// Does what the request says.
    pub(crate) fn act<T>(
        &self,
        action: &Action<T>,
        (region, host): (&str, &str),
        fields: &Fields,
    ) -> Result<T, Fault> {
        let mut state = self.state();
        let (store, chronicle) = &mut *state;
        let platform = self.platform.as_ref();
        let mut call = Call { fields, region, host, store, chronicle, platform, now: Timestamp::now() };
        let answer = (action.act)(&mut call)?;
        if !action.only_looks() {
            store.keep(self.shelf.as_ref()).map_err(|error| {
                tracing::error!(%error, "what was changed cannot be kept");
                Fault::new("InternalFailure", format!("What was changed cannot be kept: {error}"))
            })?;
        }
        Ok(answer)
    }
}
