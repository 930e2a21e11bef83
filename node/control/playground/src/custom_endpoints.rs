//! The custom endpoints that the RDS API adds to a running cluster. Each has its own address and routes to a subset of
//! the instances. Those of the manifest start with the other endpoints ([`crate::endpoints`]).

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::endpoint_routing::{EndpointRoutes, RouteTarget};
use crate::endpoints::{self, EndpointKind};
use crate::ports::{self, PortsError};

pub(crate) const MAX_CUSTOM_ENDPOINTS: u8 = 20;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CustomEndpointError {
    #[error("a cluster can have at most {MAX_CUSTOM_ENDPOINTS} custom endpoints")]
    TooMany,
    #[error(transparent)]
    Listen(#[from] PortsError),
    #[error("cannot start a custom endpoint")]
    Start(#[source] std::io::Error),
}

/// The definition of a custom endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CustomEndpointSpec {
    pub(crate) name: String,
    /// Whether the writer is excluded.
    pub(crate) only_readers: bool,
    /// The instances to route to or, if `except` is set, the instances to exclude.
    pub(crate) instances: Vec<String>,
    pub(crate) except: bool,
}

impl CustomEndpointSpec {
    /// Selects this endpoint's targets from the cluster's routes.
    fn routes(&self, all: &EndpointRoutes) -> EndpointRoutes {
        let writer = all.writer.iter().filter(|_| !self.only_readers);
        let chosen =
            all.replicas.iter().chain(writer).filter(|one| self.instances.contains(&one.name) != self.except);
        EndpointRoutes {
            replicas: chosen.cloned().collect(),
            holds_connections: all.holds_connections,
            clients: all.clients.clone(),
            ..EndpointRoutes::default()
        }
    }
}

/// A custom endpoint that is listening.
#[derive(Debug)]
struct ActiveCustomEndpoint {
    spec: CustomEndpointSpec,
    address: SocketAddr,
    routes: watch::Sender<EndpointRoutes>,
}

/// The listening custom endpoints of a cluster.
#[derive(Debug, Default)]
pub(crate) struct CustomEndpoints(Vec<ActiveCustomEndpoint>);

impl CustomEndpoints {
    /// Starts, updates and stops endpoints to match `desired`. `address` maps an endpoint number to its
    /// address.
    pub(crate) fn set(
        &mut self,
        desired: Vec<CustomEndpointSpec>,
        now: &EndpointRoutes,
        address: impl Fn(u8) -> SocketAddr,
    ) -> Result<(), CustomEndpointError> {
        // Dropping an endpoint's sender stops its thread.
        self.0.retain(|active| desired.iter().any(|spec| spec.name == active.spec.name));
        for spec in desired {
            let routes = spec.routes(now);
            if let Some(active) = self.0.iter_mut().find(|active| active.spec.name == spec.name) {
                active.spec = spec;
                active.routes.send_replace(routes);
                continue;
            }
            let free = |at: &SocketAddr| self.0.iter().all(|active| active.address != *at);
            let address = (0..MAX_CUSTOM_ENDPOINTS).map(&address).find(free);
            let address = address.ok_or(CustomEndpointError::TooMany)?;
            let listener = ports::listen(address)?;
            let (sender, routes) = watch::channel(routes);
            endpoints::start(vec![(listener, EndpointKind::Reader(<_>::default()))], &routes)
                .map_err(CustomEndpointError::Start)?;
            self.0.push(ActiveCustomEndpoint { spec, address, routes: sender });
        }
        Ok(())
    }

    /// Returns the name and address of each endpoint.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = (&str, SocketAddr)> {
        self.0.iter().map(|active| (active.spec.name.as_str(), active.address))
    }

    /// Returns the current targets of each endpoint, in the order of [`Self::addresses`].
    pub(crate) fn targets(&self) -> impl Iterator<Item = Vec<RouteTarget>> {
        self.0.iter().map(|active| active.routes.borrow().replicas.clone())
    }

    /// Recomputes each endpoint's targets from the cluster's routes.
    pub(crate) fn update_routes(&self, all: &EndpointRoutes) {
        for active in &self.0 {
            let routes = active.spec.routes(all);
            active.routes.send_if_modified(|last| {
                let changed = *last != routes;
                *last = routes;
                changed
            });
        }
    }
}
