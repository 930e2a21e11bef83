//! Plans the task of a cluster's setup worker, which applies the import, the databases, the users and the
//! init SQL scripts.

use crds::cluster::ClusterMode;
use crds::setup::SetupSpec;
use crds::validate::ValidatedCluster;

use crate::context::OperatorSettings;
use crate::controller::build;
use crate::controller::observe::{ObservedCluster, ObservedInstance};
use crate::controller::status::replication::manages_replication;
use crate::controller::status::setup::manages_users;
use crate::setup::import::is_complete;
use crate::setup::{SetupTarget, SetupTask};

/// Returns `None` if there is nothing to do, or if no SQL may run now.
pub(crate) fn setup_task(
    desired: &ValidatedCluster,
    observed: &ObservedCluster,
    operator: &OperatorSettings,
) -> Option<SetupTask> {
    let (spec, manages_users) = (&desired.setup, manages_users(desired, observed));
    let manages_replication = manages_replication(desired, observed);
    let has_work = *spec != SetupSpec::default() || manages_users || manages_replication;
    if observed.paused || desired.hibernated || observed.role.suspends_setup() || !has_work {
        return None;
    }
    let target = choose_target(desired, observed)?;
    let recorded = observed.status.setup.clone().unwrap_or_default();
    let import_job =
        |source| build::setup::import_job(desired, &observed.owner, operator, source, target.address);
    let user_secret =
        |user| build::setup::user_secret(desired, &observed.owner, &observed.cluster_domain, user);
    let generated = spec.users.iter().filter(|user| user.password_secret_key_ref.is_none());
    Some(SetupTask {
        spec: spec.clone(),
        database: desired.database.clone(),
        admin_secret: desired.secret_name.clone(),
        completed_scripts: recorded.completed_scripts.into_iter().collect(),
        completed_import: recorded.import.filter(is_complete),
        manages_users,
        replication: desired.replication.clone(),
        manages_replication,
        import_job: spec.import.as_ref().map(import_job),
        user_secrets: generated.map(|user| (user.name.clone(), user_secret(user))).collect(),
        target,
    })
}

/// Chooses the writer. In multi-master mode the worker keeps its instance for as long as that accepts writes.
fn choose_target(desired: &ValidatedCluster, observed: &ObservedCluster) -> Option<SetupTarget> {
    let target = |instance: &ObservedInstance| {
        Some(SetupTarget {
            address: instance.pod.as_ref()?.address?,
            run: instance.live_status()?.run.clone(),
        })
    };
    if desired.mode == ClusterMode::SingleMaster {
        return target(observed.writer(desired)?.0);
    }
    let writers = observed.instances.iter().filter(|instance| instance.accepts_writes()).filter_map(target);
    writers.min_by_key(|writer| Some(writer) != observed.setup.target.as_ref())
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::batch::v1::Job;
    use serde_json::{from_value, json};

    use super::*;
    use crate::controller::build::tests::{settings, shop};
    use crate::controller::plan::tests::observed_cluster;

    fn with_database(mode: ClusterMode) -> ValidatedCluster {
        shop(|spec| (spec.mode, spec.databases) = (mode, from_value(json!([{ "name": "reports" }])).unwrap()))
    }

    #[test]
    fn sql_runs_only_if_the_spec_needs_it_and_a_writer_may_be_used() {
        let desired = with_database(ClusterMode::SingleMaster);
        let has_task = |desired: &ValidatedCluster, observed: &ObservedCluster| {
            setup_task(desired, observed, &settings()).is_some()
        };
        assert!(has_task(&desired, &observed_cluster("rWr")));
        assert!(!has_task(&shop(|_| {}), &observed_cluster("rWr")));
        assert!(!has_task(&desired, &observed_cluster("rrr")));
        assert!(!has_task(&desired, &ObservedCluster { paused: true, ..observed_cluster("rWr") }));
    }

    #[test]
    fn multi_master_worker_keeps_its_instance_when_another_returns() {
        let desired = with_database(ClusterMode::MultiMaster);
        let second = choose_target(&desired, &observed_cluster("-WW"));
        let mut observed = observed_cluster("WWW");
        assert_ne!(choose_target(&desired, &observed), second);
        observed.setup.target = second.clone();
        assert_eq!(choose_target(&desired, &observed), second);
    }

    #[test]
    fn host_in_a_user_secret_follows_the_cluster_domain() {
        let desired = shop(|spec| spec.users = from_value(json!([{ "name": "web" }])).unwrap());
        let observed =
            ObservedCluster { cluster_domain: "k8s.example".parse().unwrap(), ..observed_cluster("Wrr") };
        let task = setup_task(&desired, &observed, &settings()).unwrap();
        let expected = format!("shop-cluster.{}.svc.k8s.example", observed.owner.namespace);
        assert_eq!(task.user_secrets["web"]["stringData"]["host"], expected);
    }

    #[test]
    fn import_job_is_valid_and_its_pods_are_not_taken_for_nodes() {
        let import = json!({ "import": { "host": "db", "secretName": "source", "databases": ["a$$b"] } });
        let desired = shop(|spec| spec.bootstrap = from_value(import).unwrap());
        let job = setup_task(&desired, &observed_cluster("Wrr"), &settings()).unwrap().import_job.unwrap();
        let template = from_value::<Job>(job).unwrap().spec.unwrap().template;
        assert_eq!(template.metadata.unwrap().labels.unwrap()[crds::names::LABEL_NAME], "borealis-import");
        let container = &template.spec.unwrap().containers[0];
        assert!(
            container.liveness_probe.is_none() && container.command.as_ref().unwrap()[3].contains("a$$$$b")
        );
    }
}
