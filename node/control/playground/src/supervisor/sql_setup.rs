//! Runs the manifest's SQL once the processes are ready, and before the cluster counts as ready.

use node_api::Role;

use super::{Supervisor, SupervisorEvent};
use crate::cluster_registry::ClusterRegistry;
use crate::sql_setup::{SetupError, SqlSetup};
use crate::status::StatusReport;
use crate::{PlaygroundError, error_chain};

impl Supervisor {
    pub(super) fn start_sql_setup(&mut self, report: &StatusReport) {
        if !report.applying_setup || self.has_started_sql_setup || !report.unready_processes().is_empty() {
            return;
        }
        let writer = report.instances.iter().find(|instance| instance.role == Role::Writer);
        let Some(writer) = writer.and_then(|writer| self.instances().find(|one| one.name == writer.name))
        else {
            return;
        };
        let (address, login, events) = (writer.address, report.credentials.clone(), self.events.clone());
        let (setup, spec) = (self.setup.sql_setup.clone(), self.setup.cluster.setup.clone());
        self.has_started_sql_setup = true;
        let registry = ClusterRegistry::read(&self.setup.layout).unwrap_or_default();
        let apply = match registry.is_in_deployment(&self.setup.layout.registry_key()) {
            true => SqlSetup::apply_in_deployment,
            false => SqlSetup::apply,
        };
        self.tasks.spawn_blocking(move || {
            let _ = events.send(SupervisorEvent::SqlSetupFinished(apply(setup, &spec, address, &login)));
        });
    }

    pub(super) fn finish_sql_setup(&mut self, result: Result<SqlSetup, SetupError>) {
        let stored = result.map_err(PlaygroundError::from).and_then(|setup| {
            setup.store(&self.setup.layout)?;
            Ok(setup)
        });
        match stored {
            Ok(setup) => {
                self.setup.sql_setup = setup;
                self.publish_state();
            }
            Err(error) => {
                let text = format!(
                    "{}\nThe cluster was stopped. Correct the manifest and start again: the setup continues where it failed",
                    error_chain(&error)
                );
                (self.startup_error, self.shutting_down) = (Some(PlaygroundError::Rejected(text)), true);
            }
        }
    }
}
