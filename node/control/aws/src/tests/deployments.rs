//! Tests of blue/green deployments. The fake platform changes their state only when a test says so.

use node_api::blue_green::{DeploymentState, DeploymentStatus};
use node_api::replication::LogCoordinates;

use super::*;
use crate::persistence::lock;
use crate::platform::{DbDeployment, GreenSettings, RenamedCluster};

const ARN: &str = "arn:aws:rds:eu-west-1:000000000000";
const GREEN: &str = "-green-abc123";
const ID: &str = "BlueGreenDeploymentIdentifier=bgd-1";
const INVALID_STATE: &str = "InvalidBlueGreenDeploymentStateFault";

impl FakePlatform {
    pub(super) fn start_green(
        &self,
        blue: &str,
        settings: &GreenSettings,
    ) -> (DbDeployment, Vec<(String, String)>) {
        let mut green = self.clusters().into_iter().find(|one| one.name == blue).expect("blue exists");
        let pairs =
            green.instances.iter().map(|one| (one.name.clone(), format!("{}{GREEN}", one.name))).collect();
        green.name.push_str(GREEN);
        green.instances.iter_mut().for_each(|one| one.name.push_str(GREEN));
        let (source, target) = (blue.to_owned(), green.name.clone());
        let deployment = DbDeployment { id: "bgd-1".to_owned(), source, target, status: <_>::default() };
        lock(&self.clusters).push(green);
        lock(&self.parameters).clone_from(&settings.parameters);
        *lock(&self.deployment) = Some(deployment.clone());
        (deployment, pairs)
    }

    /// Renames the clusters once the switchover is decided. A repetition returns the same names.
    pub(super) fn rename_clusters(&self) -> Option<[RenamedCluster; 2]> {
        let mut deployment = lock(&self.deployment);
        let deployment = deployment.as_mut().filter(|it| it.status.is_decided)?;
        let renamed = [("", "-old1"), (GREEN, "")].map(|(from, to)| RenamedCluster {
            from: format!("shop{from}"),
            to: format!("shop{to}"),
            instances: ["a", "b"].map(|name| (format!("{name}{from}"), format!("{name}{to}"))).into(),
        });
        if deployment.target != "shop" {
            for side in &renamed {
                let rename = |one: &mut DbCluster| {
                    one.name.clone_from(&side.to);
                    one.instances.iter_mut().for_each(|one| one.name = side.instances[&one.name].clone());
                };
                self.update_cluster(&side.from, rename).expect("the cluster exists");
            }
        }
        (deployment.source, deployment.target) = (renamed[0].to.clone(), renamed[1].to.clone());
        Some(renamed)
    }
}

fn create(fields: &str) -> String {
    format!("CreateBlueGreenDeployment&BlueGreenDeploymentName=upgrade&Source={ARN}:cluster:shop&{fields}")
}

impl TestClient {
    fn set_status(&self, state: DeploymentState, attempt: u32, details: &str) {
        let is_decided = state == DeploymentState::SwitchoverCompleted;
        let resume_at = is_decided.then(|| LogCoordinates { file: "log.000002".to_owned(), position: 157 });
        let status = DeploymentStatus {
            state,
            attempt,
            details: details.to_owned(),
            is_decided,
            resume_at,
            seconds_behind: None,
        };
        lock(&self.platform.deployment).as_mut().expect("a deployment").status = status;
    }

    fn status_after(&self, state: DeploymentState, attempt: u32, details: &str) -> String {
        self.set_status(state, attempt, details);
        self.service.observe_clusters();
        self.values("DescribeBlueGreenDeployments", "Status").remove(0)
    }

    fn values(&self, request: &str, element: &str) -> Vec<String> {
        texts(&self.expect_success(request), element)
    }

    fn restart_api(&mut self) {
        let store = FileMetadataStore(self.folder.path().join("rds.json"));
        self.service = Arc::new(RdsService::open(self.platform.clone(), store, None).expect("it was saved"));
        self.state = ApiState::new(self.service.clone());
    }
}

#[test]
fn switchover_moves_names_and_tags_but_not_ids_and_groups() {
    for restarts in [false, true] {
        let mut client = TestClient::with_cluster();
        let group = "DBClusterParameterGroupName=next";
        client.expect_success(&format!(
            "CreateDBClusterParameterGroup&{group}&DBParameterGroupFamily=aurora-mysql8.4&Description=d"
        ));
        let created = client.expect_success(&create(&format!("TargetEngineVersion=8.4&Target{group}")));
        assert_eq!(texts(&created, "Target"), [format!("{ARN}:cluster:shop{GREEN}")]);
        assert!(texts(&created, "Name").contains(&"DB_ENGINE_VERSION_UPGRADE".to_owned()));
        client.expect_success(&format!(
            "AddTagsToResource&ResourceName={ARN}:cluster:shop{GREEN}&Tags.Tag.1.Key=env&Tags.Tag.1.Value=test"
        ));
        let cluster_ids = client.values("DescribeDBClusters", "DbClusterResourceId");
        let instance_ids = client.values("DescribeDBInstances", "DbiResourceId");
        assert_eq!(client.status_after(DeploymentState::Available, 0, ""), "AVAILABLE");
        let started = client.values(&format!("SwitchoverBlueGreenDeployment&{ID}"), "Status");
        assert_eq!(started[0], "SWITCHOVER_IN_PROGRESS");
        client.set_status(DeploymentState::SwitchoverCompleted, 1, "");
        if restarts {
            client.platform.rename_clusters();
            client.restart_api();
        }
        assert_eq!(client.status_after(DeploymentState::SwitchoverCompleted, 1, ""), "SWITCHOVER_COMPLETED");
        client.restart_api();

        let clusters = |element| client.values("DescribeDBClusters", element);
        assert_eq!(clusters("DBClusterIdentifier"), ["shop", "shop-old1"]);
        assert_eq!(clusters("DbClusterResourceId"), [1, 0].map(|at| cluster_ids[at].clone()));
        assert_eq!(clusters("DBClusterParameterGroup"), ["next", "default.aurora-mysql8.0"]);
        assert_eq!(clusters("EngineVersion"), ["8.4.mysql_aurora.8.4.7", "8.0.mysql_aurora.3.08.0"]);
        assert_eq!(clusters("Value"), ["dev", "dev"]);
        let ids = client.values("DescribeDBInstances", "DbiResourceId");
        assert_eq!(ids, [1, 0, 3, 2].map(|at| instance_ids[at].clone()));
        let found =
            format!("DescribeBlueGreenDeployments&{}", filter("target", &format!("{ARN}:cluster:shop")));
        let sources = ["cluster:shop-old1", "db:a-old1", "db:b-old1"].map(|name| format!("{ARN}:{name}"));
        assert_eq!(client.values(&found, "SourceMember"), sources);
        let events = format!("DescribeEvents&SourceType=db-instance&SourceIdentifier=a{GREEN}");
        let coordinates =
            "Binary log coordinates in green environment after switchover: file log.000002 and position 157";
        assert_eq!(client.values(&events, "Message"), [coordinates]);
        assert_eq!(
            client.values("DescribeEvents&EventCategories.EventCategory.1=deletion", "Message"),
            [""; 0]
        );

        let delete = format!("DeleteBlueGreenDeployment&{ID}");
        assert_eq!(client.expect_error(&format!("{delete}&DeleteTarget=true")).1, INVALID_STATE);
        assert_eq!(client.values(&delete, "Status")[0], "DELETING");
        let events = client.values("DescribeEvents&SourceType=blue-green-deployment", "EventCategory");
        assert_eq!(events, ["creation", "notification", "notification", "deletion"]);
        assert_eq!(client.expect_error(&delete), (404, "BlueGreenDeploymentNotFoundFault".to_owned()));
    }
}

#[test]
fn switchover_that_was_rolled_back_can_be_repeated() {
    let client = TestClient::with_cluster();
    client.expect_success(&create(""));
    let switchover = format!("SwitchoverBlueGreenDeployment&{ID}");
    assert_eq!(client.expect_error(&switchover).1, INVALID_STATE, "green is not ready");
    assert_eq!(
        client.status_after(DeploymentState::InvalidConfiguration, 0, "stopped"),
        "INVALID_CONFIGURATION"
    );
    assert_eq!(client.status_after(DeploymentState::Available, 0, ""), "AVAILABLE");
    assert_eq!(client.expect_error(&format!("{switchover}&SwitchoverTimeout=29")).1, "InvalidParameterValue");
    for attempt in [1, 2] {
        client.expect_success(&switchover);
        assert_eq!(
            client.status_after(DeploymentState::SwitchoverFailed, attempt - 1, ""),
            "SWITCHOVER_IN_PROGRESS"
        );
        assert_eq!(client.expect_error(&switchover).1, INVALID_STATE);
        assert_eq!(client.expect_error(&format!("DeleteBlueGreenDeployment&{ID}")).1, INVALID_STATE);
        let (_, answer) = client.send("", "DeleteDBCluster&DBClusterIdentifier=shop&SkipFinalSnapshot=true");
        assert!(answer.contains("part of the switchover"), "{answer}");
        assert_eq!(
            client.status_after(DeploymentState::SwitchoverFailed, attempt, "late"),
            "SWITCHOVER_FAILED"
        );
    }
    assert_eq!(client.values("DescribeBlueGreenDeployments", "StatusDetails"), ["late"]);
    let failures = client.values("DescribeEvents&EventCategories.EventCategory.1=failure", "Message");
    let canceled = "Switchover canceled on blue/green deployment: late.";
    assert_eq!(failures, ["Creation of blue/green deployment failed because stopped.", canceled, canceled]);

    let protect = format!("ModifyDBCluster&DBClusterIdentifier=shop{GREEN}&DeletionProtection=");
    let delete = format!("DeleteBlueGreenDeployment&{ID}&DeleteTarget=true");
    client.expect_success(&format!("{protect}true"));
    assert_eq!(client.expect_error(&delete).1, "InvalidParameterCombination");
    client.expect_success(&format!("{protect}false"));
    client.expect_success(&delete);
    assert_eq!(client.values("DescribeDBClusters", "DBClusterIdentifier"), ["shop"]);
}

#[test]
fn invalid_deployments_are_refused() {
    let client = TestClient::with_cluster();
    for (request, code) in [
        (create("Source=shop"), "InvalidParameterValue"),
        (create(&format!("Source={ARN}:cluster:none")), "DBClusterNotFoundFault"),
        (create("TargetDBClusterParameterGroupName=none"), "DBClusterParameterGroupNotFound"),
        (create("TargetDBParameterGroupName=none"), "DBParameterGroupNotFound"),
        (create("TargetEngineVersion=5.7"), "InvalidParameterCombination"),
    ] {
        assert_eq!(client.expect_error(&request).1, code, "{request}");
    }
    client.expect_success(&create("Tags.Tag.1.Key=ticket&Tags.Tag.1.Value=7"));
    assert_eq!(
        client.values(&format!("ListTagsForResource&ResourceName={ARN}:deployment:bgd-1"), "Value"),
        ["7"]
    );
    assert_eq!(client.expect_error(&create("")).1, "BlueGreenDeploymentAlreadyExistsFault");
    assert_eq!(
        client.expect_error(&create("BlueGreenDeploymentName=second")).1,
        "InvalidDBClusterStateFault"
    );
    for (name, value, count) in [("blue-green-deployment-name", "upgrade", 1), ("source", "other", 0)] {
        let request = format!("DescribeBlueGreenDeployments&{}", filter(name, value));
        assert_eq!(client.values(&request, "BlueGreenDeploymentName").len(), count);
    }
}
