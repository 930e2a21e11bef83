//! Applies the parts of a spec that need SQL: the import, the databases, the users, the init SQL scripts and
//! the source of replication.
//!
//! SQL can take minutes, so it does not run inside a reconciliation. The controller plans a [`SetupTask`] and
//! hands it to the cluster's worker, and a later reconciliation observes the worker's [`SetupReport`].
//!
//! Invariant: progress is recorded in the database itself, so a worker can be stopped at any point.

pub(crate) mod connection;
pub(crate) mod import;
mod import_job;
mod pass;
mod sources;
mod worker;

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use crds::conditions::{ConditionReason, ConditionType};
use crds::replication::ValidatedReplication;
use crds::setup::{ImportProgress, SetupSpec};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::child_cache::ClusterRef;
use crate::context::Context;

/// The instance on which the SQL runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SetupTarget {
    pub(crate) address: IpAddr,
    /// Identifies the instance's process.
    pub(crate) run: String,
}

/// What a cluster's worker has to do.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SetupTask {
    pub(crate) spec: SetupSpec,
    pub(crate) target: SetupTarget,
    /// The scripts' default database.
    pub(crate) database: String,
    pub(crate) admin_secret: String,
    /// The progress in the status. It keeps a step from running again if its journal is dropped.
    pub(crate) completed_scripts: BTreeSet<String>,
    pub(crate) completed_import: Option<ImportProgress>,
    pub(crate) manages_users: bool,
    pub(crate) replication: Option<ValidatedReplication>,
    pub(crate) manages_replication: bool,
    pub(crate) import_job: Option<Value>,
    /// The Secrets to create for users without `passwordSecretKeyRef`, by user name, without their passwords.
    pub(crate) user_secrets: HashMap<String, Value>,
}

/// The reason and message for the condition of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StepState {
    pub(crate) reason: ConditionReason,
    pub(crate) message: String,
}

/// What a worker has found so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SetupReport {
    /// The [`revision`] of the spec that `steps` describes.
    pub(crate) revision: String,
    pub(crate) target: Option<SetupTarget>,
    pub(crate) steps: HashMap<ConditionType, StepState>,
    /// Why the last pass ended early. The worker retries.
    pub(crate) interruption: Option<String>,
    pub(crate) completed_scripts: BTreeSet<String>,
    pub(crate) import: Option<ImportProgress>,
    /// The `spec.replication` that the worker last tried to apply, and the result.
    pub(crate) replication: Option<(Option<ValidatedReplication>, StepState)>,
    /// The name and the hash of the script that last stopped at an error, and the instance on which it did.
    pub(crate) failed_script: Option<([String; 2], SetupTarget)>,
}

/// Returns a short hash of a spec.
pub(crate) fn revision(spec: &SetupSpec) -> String {
    let json = serde_json::to_vec(spec).expect("a spec serializes to JSON");
    format!("{:016x}", xxhash_rust::xxh3::xxh3_64(&json))
}

struct WorkerHandle {
    uid: String,
    task: watch::Sender<Option<SetupTask>>,
    report: watch::Receiver<SetupReport>,
    _running: AbortOnDropHandle<()>,
}

/// The workers of the clusters that this operator replica reconciles.
#[derive(Default)]
pub(crate) struct SetupWorkers(Mutex<HashMap<ClusterRef, WorkerHandle>>);

impl SetupWorkers {
    pub(crate) fn report(&self, at: &ClusterRef, uid: &str) -> SetupReport {
        let workers = self.0.lock();
        let worker = workers.get(at).filter(|worker| worker.uid == uid);
        worker.map(|worker| worker.report.borrow().clone()).unwrap_or_default()
    }

    /// Gives the cluster's worker its task. Without a task, the worker finishes its current pass and waits.
    pub(crate) fn assign(&self, context: &Context, at: &ClusterRef, uid: &str, task: Option<SetupTask>) {
        let mut workers = self.0.lock();
        if let Some(worker) = workers.get(at).filter(|worker| worker.uid == uid) {
            if *worker.task.borrow() != task {
                worker.task.send_replace(task);
            }
        } else if task.is_some() {
            let (task, tasks) = watch::channel(task);
            let (report, reports) = watch::channel(SetupReport::default());
            let reporter = worker::Reporter { at: at.clone(), report, notifier: context.notifier.clone() };
            let running =
                AbortOnDropHandle::new(tokio::spawn(worker::run(context.client.clone(), tasks, reporter)));
            workers.insert(
                at.clone(),
                WorkerHandle { uid: uid.to_owned(), task, report: reports, _running: running },
            );
        } else {
            workers.remove(at);
        }
    }

    pub(crate) fn stop(&self, at: &ClusterRef) {
        self.0.lock().remove(at);
    }

    pub(crate) fn stop_all(&self) {
        self.0.lock().clear();
    }
}
