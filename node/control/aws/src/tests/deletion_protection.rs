use super::*;

const DELETE: &str = "DeleteDBCluster&DBClusterIdentifier=shop&SkipFinalSnapshot=true";
const DISABLE: &str = "ModifyDBCluster&DBClusterIdentifier=shop&DeletionProtection=false";

fn is_reported(client: &TestClient) -> bool {
    client.expect_success("DescribeDBClusters").contains("<DeletionProtection>true<")
}

fn set_on_platform(client: &TestClient, enabled: bool) {
    client.platform.set_deletion_protection("shop", enabled).expect("the cluster exists");
}

#[test]
fn metadata_holds_the_setting_if_the_platform_has_none() {
    let client = TestClient::new();
    client.expect_success(&format!("{CREATE}&DeletionProtection=true"));
    assert!(is_reported(&client));
    assert_eq!(client.expect_error(DELETE).1, "InvalidParameterCombination");
    client.expect_success(DISABLE);
    client.expect_success(DELETE);
}

#[test]
fn platform_setting_is_reported_enforced_and_changed() {
    let client = TestClient::new();
    client.expect_success(CREATE);
    set_on_platform(&client, true);
    assert!(is_reported(&client));
    assert_eq!(client.expect_error(DELETE).1, "InvalidParameterCombination");
    client.expect_success(DISABLE);
    assert_eq!(client.platform.clusters()[0].deletion_protection, Some(false));
    client.expect_success(&DISABLE.replace("false", "true"));
    assert_eq!(client.platform.clusters()[0].deletion_protection, Some(true));
    set_on_platform(&client, false);
    assert!(!is_reported(&client));
    client.expect_success(DELETE);
}

#[test]
fn value_stored_by_an_earlier_release_moves_to_the_platform_once() {
    let client = TestClient::new();
    client.expect_success(&format!("{CREATE}&DeletionProtection=true"));
    set_on_platform(&client, false);
    client.service.observe_clusters();
    assert_eq!(client.platform.clusters()[0].deletion_protection, Some(true));
    set_on_platform(&client, false);
    client.service.observe_clusters();
    assert!(!is_reported(&client));
}
