//! Tests of Secrets Manager, through the HTTP layer.

use std::sync::Arc;

use axum::http::HeaderMap;
use serde_json::{Value, json};

use super::{StoredSecret, merge};
use crate::RdsService;
use crate::http::ApiState;
use crate::metadata::FileMetadataStore;
use crate::tests::FakePlatform;

const INVALID_PARAMETER: &str = "InvalidParameterException";
const INVALID_REQUEST: &str = "InvalidRequestException";
const NOT_FOUND: &str = "ResourceNotFoundException";
const EXISTS: &str = "ResourceExistsException";

/// A client that restarts the API before each request, so that every test also checks what is stored.
struct SecretsClient {
    platform: Arc<FakePlatform>,
    folder: tempfile::TempDir,
}

impl SecretsClient {
    fn new() -> SecretsClient {
        SecretsClient { platform: Arc::default(), folder: tempfile::tempdir().expect("a folder") }
    }

    /// Returns a client with the secret `login`, whose version `v1` has the value `one`.
    fn with_secret() -> SecretsClient {
        let client = SecretsClient::new();
        client
            .ok("CreateSecret", json!({"Name": "login", "SecretString": "one", "ClientRequestToken": "v1"}));
        client
    }

    fn send(&self, service: &str, action: &str, body: &str) -> (u16, String) {
        let store = FileMetadataStore(self.folder.path().join("rds.json"));
        let api = RdsService::open(self.platform.clone(), store, None).expect("the metadata opens");
        let signed = format!("AWS4-HMAC-SHA256 Credential=test/20261224/eu-west-1/{service}/aws4_request");
        let mut headers = HeaderMap::new();
        headers.insert("authorization", signed.parse().expect("a value"));
        headers.insert("x-amz-target", format!("secretsmanager.{action}").parse().expect("a value"));
        let response = ApiState::new(Arc::new(api)).dispatch("/", &headers, body.as_bytes());
        (response.status, response.text)
    }

    fn call(&self, action: &str, request: Value) -> Result<Value, String> {
        let (status, text) = self.send("secretsmanager", action, &request.to_string());
        let response: Value = serde_json::from_str(&text).expect("the response is JSON");
        if status == 200 {
            Ok(response)
        } else {
            Err(response["__type"].as_str().expect("a code").to_owned())
        }
    }

    #[track_caller]
    fn ok(&self, action: &str, request: Value) -> Value {
        self.call(action, request).expect(action)
    }

    #[track_caller]
    fn error(&self, action: &str, request: Value) -> String {
        self.call(action, request).expect_err(action)
    }

    fn put(&self, id: &str, text: &str) -> Result<Value, String> {
        self.call("PutSecretValue", login(json!({"ClientRequestToken": id, "SecretString": text})))
    }

    fn describe(&self) -> Value {
        self.ok("DescribeSecret", login(json!({})))
    }

    fn text(&self, request: Value) -> Value {
        self.ok("GetSecretValue", login(request))["SecretString"].clone()
    }

    fn names(&self, request: Value) -> Vec<String> {
        members(&self.ok("ListSecrets", request)["SecretList"], "Name")
    }
}

/// Adds the ID of the secret `login` to a request.
fn login(request: Value) -> Value {
    merge(json!({"SecretId": "login"}), request)
}

fn members(list: &Value, name: &str) -> Vec<String> {
    list.as_array()
        .expect("a list")
        .iter()
        .map(|item| item[name].as_str().expect("text").to_owned())
        .collect()
}

#[test]
fn repeated_token_is_ignored_and_never_overwrites_a_version() {
    let client = SecretsClient::with_secret();
    let create = |id, text| {
        client.call("CreateSecret", json!({"Name": "login", "SecretString": text, "ClientRequestToken": id}))
    };
    assert_eq!(create("v1", "one").expect("it is repeated")["ARN"], client.describe()["ARN"]);
    assert_eq!(create("v1", "other"), Err(EXISTS.to_owned()));
    assert_eq!(create("v9", "one"), Err(EXISTS.to_owned()));
    assert_eq!(client.put("v2", "two").expect("it is new")["VersionStages"], json!(["AWSCURRENT"]));
    assert_eq!(client.put("v1", "one").expect("it is repeated")["VersionStages"], json!(["AWSPREVIOUS"]));
    assert_eq!(client.put("v2", "other"), Err(EXISTS.to_owned()));
    let update = login(json!({"ClientRequestToken": "v2", "SecretString": "other"}));
    assert_eq!(client.error("UpdateSecret", update), EXISTS);
    assert_eq!(client.text(json!({})), "two");
}

#[test]
fn staging_labels_move_between_versions() {
    let client = SecretsClient::with_secret();
    let pending = json!({"ClientRequestToken": "v2", "SecretString": "two", "VersionStages": ["AWSPENDING"]});
    client.ok("PutSecretValue", login(pending));
    assert_eq!(client.text(json!({})), "one");
    assert_eq!(client.text(json!({"VersionStage": "AWSPENDING"})), "two");
    let update = |stage: &str, from: Option<&str>, to: Option<&str>| {
        let request = json!({"VersionStage": stage, "RemoveFromVersionId": from, "MoveToVersionId": to});
        client.call("UpdateSecretVersionStage", login(request)).err().unwrap_or_default()
    };
    assert_eq!(update("AWSCURRENT", None, Some("v2")), INVALID_PARAMETER);
    assert_eq!(update("AWSCURRENT", Some("v1"), None), INVALID_PARAMETER);
    assert_eq!(update("AWSCURRENT", Some("v1"), Some("v9")), NOT_FOUND);
    assert_eq!(update("AWSCURRENT", Some("v1"), Some("v2")), "");
    let stages = json!({"v1": ["AWSPREVIOUS"], "v2": ["AWSCURRENT", "AWSPENDING"]});
    assert_eq!(client.describe()["VersionIdsToStages"], stages);
    assert_eq!(update("AWSPENDING", Some("v1"), None), INVALID_PARAMETER);
    assert_eq!(update("AWSPENDING", Some("v2"), None), "");
    client.put("v3", "three").expect("it is new");
    assert_eq!(client.describe()["VersionIdsToStages"], json!({"v2": ["AWSPREVIOUS"], "v3": ["AWSCURRENT"]}));
    assert_eq!(client.text(json!({"VersionId": "v1"})), "one");
    let mismatch = login(json!({"VersionId": "v1", "VersionStage": "AWSCURRENT"}));
    assert_eq!(client.error("GetSecretValue", mismatch), NOT_FOUND);
    let ids = |request| members(&client.ok("ListSecretVersionIds", login(request))["Versions"], "VersionId");
    assert_eq!(ids(json!({})), ["v3", "v2"]);
    assert_eq!(ids(json!({"IncludeDeprecated": true})), ["v3", "v2", "v1"]);
    let labels: Vec<String> = (0..19).map(|number| format!("label{number}")).collect();
    let too_many = login(json!({"SecretString": "four", "VersionStages": labels}));
    assert_eq!(client.error("PutSecretValue", too_many), "LimitExceededException");
}

#[test]
fn first_version_is_current_whatever_its_labels() {
    let client = SecretsClient::new();
    assert_eq!(client.ok("CreateSecret", json!({"Name": "login"})).get("VersionId"), None);
    assert_eq!(client.describe()["VersionIdsToStages"], json!({}));
    assert_eq!(client.error("GetSecretValue", login(json!({}))), NOT_FOUND);
    assert_eq!(client.error("PutSecretValue", login(json!({"SecretBinary": "?"}))), INVALID_PARAMETER);
    client.ok("PutSecretValue", login(json!({"SecretBinary": "AP8=", "VersionStages": ["blue"]})));
    let value = client.ok("GetSecretValue", login(json!({})));
    assert_eq!(
        (&value["SecretBinary"], &value["VersionStages"]),
        (&json!("AP8="), &json!(["AWSCURRENT", "blue"]))
    );
}

#[test]
fn only_the_oldest_unlabeled_versions_are_removed_to_save_room() {
    let client = SecretsClient::with_secret();
    client.ok("UpdateSecretVersionStage", login(json!({"VersionStage": "keep", "MoveToVersionId": "v1"})));
    for number in 2..=7 {
        client.put(&format!("v{number}"), &"x".repeat(60_000)).expect("it is new");
    }
    let listed = client.ok("ListSecretVersionIds", login(json!({"IncludeDeprecated": true})));
    assert_eq!(members(&listed["Versions"], "VersionId"), ["v7", "v6", "v5", "v4", "v1"]);
}

#[test]
fn update_changes_only_the_given_attributes() {
    let client = SecretsClient::with_secret();
    client.ok("UpdateSecret", login(json!({"Description": "old", "KmsKeyId": "alias/shop"})));
    client.ok("UpdateSecret", login(json!({"Description": "", "SecretString": "two"})));
    client
        .ok("TagResource", login(json!({"Tags": [{"Key": "a", "Value": "1"}, {"Key": "b", "Value": "2"}]})));
    client.ok("TagResource", login(json!({"Tags": [{"Key": "c", "Value": ""}]})));
    client.ok("UntagResource", login(json!({"TagKeys": ["a", "absent"]})));
    let secret = client.describe();
    assert_eq!((&secret["Description"], &secret["KmsKeyId"]), (&json!(""), &json!("alias/shop")));
    assert_eq!(secret["Tags"], json!([{"Key": "b", "Value": "2"}, {"Key": "c", "Value": ""}]));
    assert_eq!(client.text(json!({"VersionStage": "AWSPREVIOUS"})), "one");
    assert_eq!(client.error("UpdateSecret", json!({"Description": "no ID"})), INVALID_PARAMETER);
}

#[test]
fn replicas_are_stored_and_returned() {
    let client = SecretsClient::with_secret();
    let add = |region| {
        client.call("ReplicateSecretToRegions", login(json!({"AddReplicaRegions": [{"Region": region}]})))
    };
    assert_eq!(add("eu-west-1"), Err(INVALID_PARAMETER.to_owned()));
    add("eu-west-2").expect("it is another region");
    assert_eq!(members(&client.describe()["ReplicationStatus"], "Region"), ["eu-west-2"]);
    client.ok("RemoveRegionsFromReplication", login(json!({"RemoveReplicaRegions": ["eu-west-2"]})));
    assert_eq!(client.describe().get("PrimaryRegion"), None);
}

#[test]
fn forced_deletion_succeeds_for_scheduled_and_absent_secrets() {
    let client = SecretsClient::with_secret();
    assert_eq!(client.error("DeleteSecret", login(json!({"RecoveryWindowInDays": 6}))), INVALID_PARAMETER);
    client.ok("DeleteSecret", login(json!({})));
    assert_eq!(client.put("v2", "two"), Err(INVALID_REQUEST.to_owned()));
    assert_eq!(client.names(json!({})), [""; 0]);
    assert_eq!(client.names(json!({"IncludePlannedDeletion": true})), ["login"]);
    for _ in 0..2 {
        assert_eq!(
            client.ok("DeleteSecret", login(json!({"ForceDeleteWithoutRecovery": true})))["Name"],
            "login"
        );
    }
    assert_eq!(client.error("DeleteSecret", login(json!({}))), NOT_FOUND);
}

#[test]
fn arn_names_its_secret_even_if_another_name_looks_like_it() {
    let client = SecretsClient::with_secret();
    let arn = client.describe()["ARN"].as_str().expect("an ARN").to_owned();
    let lookalike = arn.rsplit(':').next().expect("a name");
    client.ok("CreateSecret", json!({"Name": lookalike, "SecretString": "other"}));
    assert_eq!(client.text(json!({"SecretId": arn})), "one");
    assert_eq!(client.text(json!({"SecretId": lookalike})), "other");
}

#[test]
fn filters_select_secrets() {
    let client = SecretsClient::with_secret();
    let tags = json!([{"Key": "team", "Value": "Sales"}]);
    client.ok("CreateSecret", json!({"Name": "shop/db", "Description": "Main database", "Tags": tags}));
    client.ok("CreateSecret", json!({"Name": "shop/api", "SecretString": "key"}));
    let filter = |key: &str, values: &[&str]| json!({"Filters": [{"Key": key, "Values": values}]});
    for (request, expected) in [
        (filter("name", &["shop/"]), "shop/db shop/api"),
        (filter("name", &["SHOP", "log"]), "login"),
        (filter("name", &["shop", "!shop/d"]), "shop/api"),
        (filter("description", &["main"]), "shop/db"),
        (filter("tag-key", &["!te"]), "login shop/api"),
        (filter("tag-value", &["Sal"]), "shop/db"),
        (filter("owning-service", &["rds"]), ""),
        (filter("all", &["sales DATA"]), "shop/db"),
    ] {
        assert_eq!(client.names(request.clone()).join(" "), expected, "{request}");
    }
    assert_eq!(client.error("ListSecrets", filter("colour", &["red"])), INVALID_PARAMETER);
    let batch = client.ok("BatchGetSecretValue", filter("name", &["shop/"]));
    assert_eq!(members(&batch["SecretValues"], "SecretString"), ["key"]);
    assert_eq!(members(&batch["Errors"], "SecretId"), ["shop/db"]);
}

#[test]
fn paging_continues_after_a_deleted_secret() {
    let client = SecretsClient::new();
    for name in ["c", "a", "d", "b"] {
        client.ok("CreateSecret", json!({"Name": name}));
    }
    assert_eq!(client.names(json!({"SortBy": "name", "SortOrder": "desc"})), ["d", "c", "b", "a"]);
    let first = client.ok("ListSecrets", json!({"MaxResults": 2}));
    assert_eq!(members(&first["SecretList"], "Name"), ["c", "a"]);
    client.ok("DeleteSecret", json!({"SecretId": "a", "ForceDeleteWithoutRecovery": true}));
    let second = client.ok("ListSecrets", json!({"MaxResults": 2, "NextToken": first["NextToken"]}));
    assert_eq!(members(&second["SecretList"], "Name"), ["d", "b"]);
    assert_eq!(second.get("NextToken"), None);
    assert_eq!(client.error("ListSecrets", json!({"NextToken": "a"})), "InvalidNextTokenException");
}

#[test]
fn policy_is_checked_and_stored() {
    let client = SecretsClient::with_secret();
    let public = r#"{ "Statement": {"Effect": "Allow", "Principal": {"AWS": ["*"]}} }"#;
    let put = |policy, blocks| {
        let request = login(json!({"ResourcePolicy": policy, "BlockPublicPolicy": blocks}));
        client.call("PutResourcePolicy", request).err().unwrap_or_default()
    };
    let stored = || client.ok("GetResourcePolicy", login(json!({}))).get("ResourcePolicy").cloned();
    for malformed in ["{", "[]", r#"{"Statement": []}"#, r#"{"Statement": [{"Effect": "Maybe"}]}"#] {
        assert_eq!(put(malformed, false), "MalformedPolicyDocumentException");
    }
    assert_eq!(put(public, true), "PublicPolicyException");
    assert_eq!(
        client.ok("ValidateResourcePolicy", json!({"ResourcePolicy": public}))["PolicyValidationPassed"],
        false
    );
    assert_eq!(stored(), None);
    assert_eq!(put(public, false), "");
    assert_eq!(stored(), Some(json!(public)));
    client.ok("DeleteResourcePolicy", login(json!({})));
    assert_eq!(stored(), None);
}

#[test]
fn managed_password_is_rotated_once_per_token() {
    let client = SecretsClient::new();
    let create = "Action=CreateDBCluster&DBClusterIdentifier=shop&Engine=aurora-mysql&MasterUsername=boss&ManageMasterUserPassword=true";
    assert_eq!(client.send("rds", "", create).0, 200);
    let id = json!({"SecretId": client.names(json!({}))[0]});
    let request = |fields| merge(id.clone(), fields);
    let (first, rules) =
        (client.text(id.clone()), json!({"ScheduleExpression": "rate(10 days)", "Duration": "3h"}));
    client.ok("RotateSecret", request(json!({"RotationRules": rules, "RotateImmediately": false})));
    assert_eq!(client.text(id.clone()), first);
    for _ in 0..2 {
        assert_eq!(
            client.ok("RotateSecret", request(json!({"ClientRequestToken": "v2"})))["VersionId"],
            "v2"
        );
        assert_ne!(client.text(id.clone()), first);
        assert_eq!(client.text(request(json!({"VersionStage": "AWSPREVIOUS"}))), first);
    }
    let secret = client.ok("DescribeSecret", id.clone());
    assert_eq!((&secret["RotationEnabled"], &secret["RotationRules"]), (&json!(true), &rules));
    client.ok("CancelRotateSecret", id.clone());
    assert_eq!(client.ok("DescribeSecret", id)["RotationEnabled"], false);
}

#[test]
fn rotation_that_needs_a_function_is_refused() {
    let client = SecretsClient::with_secret();
    let function = "arn:aws:lambda:eu-west-1:000000000000:function:rotate";
    assert_eq!(client.error("RotateSecret", login(json!({"RotateImmediately": false}))), INVALID_REQUEST);
    assert_eq!(client.error("RotateSecret", login(json!({"RotationLambdaARN": function}))), INVALID_REQUEST);
    assert_eq!(client.describe().get("RotationEnabled"), None);
    client.ok("RotateSecret", login(json!({"RotationLambdaARN": function, "RotateImmediately": false})));
    assert_eq!(client.describe()["RotationLambdaARN"], function);
}

#[test]
fn random_password_has_each_included_type_and_nothing_else() {
    let client = SecretsClient::new();
    let generate = |request| {
        client.ok("GetRandomPassword", request)["RandomPassword"].as_str().expect("text").to_owned()
    };
    assert_eq!(generate(json!({})).len(), 32);
    assert_ne!(generate(json!({})), generate(json!({})));
    for _ in 0..20 {
        let request =
            json!({"PasswordLength": 3, "ExcludePunctuation": true, "ExcludeCharacters": "012345678"});
        let mut password = generate(request).into_bytes();
        password.sort_unstable();
        assert!(matches!(password[..], [b'9', b'A'..=b'Z', b'a'..=b'z']), "{password:?}");
    }
    assert_eq!(client.error("GetRandomPassword", json!({"PasswordLength": 3})), INVALID_PARAMETER);
    assert_eq!(generate(json!({"PasswordLength": 3, "RequireEachIncludedType": false})).len(), 3);
}

#[test]
fn secret_from_a_release_opens_and_keeps_its_stored_fields() {
    let released = json!({
        "suffix": "AbC123", "created": "2026-12-24T10:00:00Z", "changed": "2026-12-24T11:00:00Z",
        "description": "", "version": "v1", "text": "one", "binary": null, "goes": null, "cluster": null,
    });
    let secret: StoredSecret = serde_json::from_value(released.clone()).expect("it opens");
    let saved = json!(secret);
    for (field, value) in released.as_object().expect("an object") {
        assert_eq!(saved.get(field), Some(value), "{field}");
    }
    let client = SecretsClient::new();
    let metadata = json!({"secrets": {"login": released}}).to_string();
    std::fs::write(client.folder.path().join("rds.json"), metadata).expect("it is written");
    assert_eq!(client.describe()["LastChangedDate"], 1_798_110_000.0);
    client.put("v2", "two").expect("it is new");
    assert_eq!(client.text(json!({"VersionId": "v1", "VersionStage": "AWSPREVIOUS"})), "one");
}
