//! Tests of the requests that a bucket's client sends to mocks of S3, STS and a container credentials agent.

use std::sync::atomic::Ordering;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::{SignedDuration, Timestamp};

use super::*;
use crate::mock_server::{MockRequest, MockResponse, MockServer};

const CHECKSUM: &str = "x-amz-checksum-sha256";
const KEYS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", "test")];

fn open(s3: &MockServer, variables: &[(&str, &str)]) -> Bucket {
    let location = BucketLocation {
        bucket: "backups".into(),
        endpoint: Some(s3.url.clone()),
        ..BucketLocation::default()
    };
    let environment = variables.iter().copied().chain([("AWS_EC2_METADATA_DISABLED", "true")]).collect();
    Bucket::open_with_environment(&location, None, "shop", &environment).expect("a valid configuration")
}

fn accept(request: &MockRequest) -> MockResponse {
    let body = match request.line.strip_prefix("POST ") {
        Some(target) if target.contains("?uploads") => "<Result><UploadId>one</UploadId></Result>",
        Some(_) => "<Result><ETag>whole</ETag></Result>",
        None => "",
    };
    let response = MockResponse::ok(body).with_header("etag", "\"tag\"");
    match request.header(CHECKSUM) {
        Some(checksum) => response.with_header(CHECKSUM, checksum),
        None => response,
    }
}

fn checksum(bytes: &[u8]) -> String {
    STANDARD.encode(digest(&SHA256, bytes))
}

/// Summarizes the requests as their methods and query strings.
fn operations(requests: &[MockRequest]) -> Vec<String> {
    let summarize = |request: &MockRequest| {
        let (method, target) = request.line.split_once(' ').expect("a method");
        format!("{method} {}", target.split_once('?').map_or("", |(_, query)| query.trim_end_matches('=')))
    };
    requests.iter().map(summarize).collect()
}

async fn put(bucket: &Bucket) -> Result<(), ObjectStoreError> {
    bucket.put(&Key::from("shop/owner"), Bytes::from_static(b"small")).await
}

/// Uploads a file of two parts, and records the upload in `dir/record`.
async fn upload_two_parts(bucket: &Bucket, dir: &Path, object: ObjectName) -> Result<(), ObjectStoreError> {
    fs::write(dir.join("file"), vec![7; PART_BYTES_MIN + 1]).expect("written");
    bucket.upload("volume", &object, &dir.join("file"), &dir.join("record")).await
}

fn expiration(minutes: i64) -> Timestamp {
    Timestamp::now() + SignedDuration::from_mins(minutes)
}

/// Returns the access key ID and the session token with which the latest request was signed.
fn last_identity(s3: &MockServer) -> String {
    let request = s3.take_requests().pop().expect("a request");
    let id = request.header("authorization").and_then(|header| header.split(['=', '/']).nth(1));
    format!("{} {}", id.unwrap_or_default(), request.header("x-amz-security-token").unwrap_or_default())
}

/// Uploads until a request is signed with `identity`. The provider renews at most every 100 ms.
async fn wait_for_identity(bucket: &Bucket, s3: &MockServer, identity: &str) {
    let mut polls = time::interval(Duration::from_millis(50));
    for _ in 0..20 {
        polls.tick().await;
        put(bucket).await.expect("uploaded");
        if last_identity(s3) == identity {
            return;
        }
    }
    panic!("no request was signed as {identity}");
}

#[tokio::test]
async fn web_identity_is_renewed_before_it_expires_with_the_rotated_token() {
    let s3 = MockServer::start(accept);
    let sts = MockServer::start(|request| {
        let (_, token) = request.line.split_once("WebIdentityToken=").expect("a token");
        let expiration = expiration(if token == "first" { 4 } else { 60 });
        MockResponse::ok(&format!(
            "<Response><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>{token}</AccessKeyId>\
             <SecretAccessKey>test</SecretAccessKey><SessionToken>session</SessionToken>\
             <Expiration>{expiration}</Expiration></Credentials></AssumeRoleWithWebIdentityResult></Response>"
        ))
    });
    let token = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&token, "first").expect("written");
    let path = token.path().to_str().expect("a UTF-8 path");
    let variables = [
        ("AWS_ROLE_ARN", "backup"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", path),
        ("AWS_ENDPOINT_URL_STS", &sts.url),
    ];
    let bucket = open(&s3, &variables);
    put(&bucket).await.expect("uploaded");
    assert_eq!(last_identity(&s3), "first session");
    fs::write(&token, "second").expect("written");
    wait_for_identity(&bucket, &s3, "second session").await;
    assert!(sts.take_requests()[0].line.contains("RoleArn=backup&RoleSessionName=borealis"));
    put(&bucket).await.expect("uploaded");
    assert!(sts.take_requests().is_empty(), "valid credentials are cached");
}

#[tokio::test]
async fn container_credentials_use_the_token_file_the_token_or_no_token_and_no_proxy() {
    let (s3, proxy) = (MockServer::start(accept), MockServer::start(|_| MockResponse::new(403, "")));
    let agent = MockServer::start(|request| {
        let id = request.header("authorization").unwrap_or("anonymous");
        let body = serde_json::json!({
            "AccessKeyId": id, "SecretAccessKey": "test", "Token": "session", "Expiration": expiration(4).to_string(),
        });
        MockResponse::ok(&body.to_string())
    });
    let token = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&token, "first").expect("written");
    let variables = [
        ("HTTP_PROXY", proxy.url.as_str()),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &agent.url),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "fixed"),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.path().to_str().expect("a UTF-8 path")),
    ];
    for (count, identity) in [(2, "anonymous session"), (3, "fixed session")] {
        put(&open(&s3, &variables[..count])).await.expect("uploaded");
        assert_eq!(last_identity(&s3), identity);
    }
    let bucket = open(&s3, &variables);
    wait_for_identity(&bucket, &s3, "first session").await;
    fs::write(&token, "second").expect("written");
    wait_for_identity(&bucket, &s3, "second session").await;
    assert!(proxy.take_requests().is_empty());
}

#[tokio::test]
async fn refused_web_identity_is_reported_without_its_token_and_without_trying_another_source() {
    let (s3, agent) = (MockServer::start(accept), MockServer::start(accept));
    let sts = MockServer::start(|_| MockResponse::new(404, "<Code>InvalidIdentityToken</Code>"));
    let token = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&token, "hunter2").expect("written");
    let variables = [
        ("AWS_ROLE_ARN", "backup"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token.path().to_str().expect("a UTF-8 path")),
        ("AWS_ENDPOINT_URL_STS", &sts.url),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &agent.url),
    ];
    let bucket = open(&s3, &variables);
    // A 404 from STS must not pass for a missing object.
    let errors = [
        bucket.read_owner().await.map(drop),
        bucket.list_volumes().await.map(drop),
        bucket.remove("volume", &ObjectName::Head).await,
    ];
    for error in errors.map(|result| result.expect_err("no credentials")) {
        let text = causes(&error).map(ToString::to_string).collect::<Vec<_>>().join(": ");
        assert!(
            text.starts_with("no credentials for the object store: cannot assume the role backup"),
            "{text}"
        );
        assert!(text.contains("InvalidIdentityToken") && !text.contains("hunter2"), "{text}");
    }
    assert!(s3.take_requests().is_empty() && agent.take_requests().is_empty());
}

#[tokio::test]
async fn every_upload_and_part_has_a_checksum() {
    let (s3, dir) = (MockServer::start(accept), tempfile::tempdir().expect("a directory"));
    let bucket = open(&s3, &KEYS);
    put(&bucket).await.expect("uploaded");
    upload_two_parts(&bucket, dir.path(), ObjectName::Head).await.expect("uploaded");
    bucket.remove("volume", &ObjectName::Head).await.expect("deleted");
    let requests = s3.take_requests();
    let parts = ["PUT partNumber=1&uploadId=one", "PUT partNumber=2&uploadId=one"];
    assert_eq!(
        operations(&requests),
        ["PUT ", "POST uploads", parts[0], parts[1], "POST uploadId=one", "DELETE "]
    );
    assert_eq!(requests[0].line, "PUT /backups/shop/owner");
    assert_eq!(requests[1].header("x-amz-checksum-algorithm"), Some("SHA256"));
    for upload in [&requests[0], &requests[2], &requests[3]] {
        assert_eq!(upload.header(CHECKSUM), Some(checksum(&upload.body).as_str()));
    }
    let completion = String::from_utf8_lossy(&requests[4].body);
    assert!(requests[2..4].iter().all(|part| completion.contains(&checksum(&part.body))), "{completion}");
    assert!(!dir.path().join("record").exists());

    let disabled = open(&s3, &[KEYS[0], KEYS[1], ("AWS_REQUEST_CHECKSUM_CALCULATION", "WHEN_REQUIRED")]);
    put(&disabled).await.expect("uploaded");
    assert_eq!(s3.take_requests()[0].header(CHECKSUM), None);
}

#[tokio::test]
async fn service_without_checksums_gets_plain_uploads_but_a_mismatch_is_an_error() {
    let rejecting = |status, body: &'static str| {
        MockServer::start(move |request| {
            match request.header(CHECKSUM).or(request.header("x-amz-checksum-algorithm")) {
                Some(_) => MockResponse::new(status, body),
                None => accept(request),
            }
        })
    };
    let s3 = rejecting(400, "Unsupported header 'x-amz-checksum-sha256'");
    let bucket = open(&s3, &KEYS);
    for requests in [2, 1] {
        put(&bucket).await.expect("uploaded");
        assert_eq!(s3.take_requests().len(), requests);
    }
    let (s3, dir) = (rejecting(501, "NotImplemented"), tempfile::tempdir().expect("a directory"));
    upload_two_parts(&open(&s3, &KEYS), dir.path(), ObjectName::Head).await.expect("uploaded");
    let uploaded: usize =
        s3.take_requests().iter().filter(|one| one.line.starts_with("PUT")).map(|one| one.body.len()).sum();
    assert_eq!(uploaded, PART_BYTES_MIN + 1);
    let s3 = rejecting(400, "BadDigest: the checksum does not match");
    assert!(matches!(put(&open(&s3, &KEYS)).await, Err(ObjectStoreError::Unavailable(_))));
}

#[tokio::test]
async fn failed_multipart_upload_is_aborted_as_soon_as_the_store_allows_it() {
    let refuses_abort = Arc::new(AtomicBool::new(false));
    let refuses = Arc::clone(&refuses_abort);
    let s3 = MockServer::start(move |request| {
        let refused = request.line.starts_with("DELETE") && refuses.load(Ordering::SeqCst);
        if refused { MockResponse::new(400, "RequestTimeout") } else { accept(request) }
    });
    let (bucket, dir) = (open(&s3, &KEYS), tempfile::tempdir().expect("a directory"));
    let record = dir.path().join("record");
    for refused in [false, true] {
        refuses_abort.store(refused, Ordering::SeqCst);
        // The file does not match the checksum in its name, which shows only after the first part.
        let result = upload_two_parts(&bucket, dir.path(), ObjectName::File(0)).await;
        assert!(matches!(result, Err(ObjectStoreError::Damaged(_))));
        let expected = ["POST uploads", "PUT partNumber=1&uploadId=one", "DELETE uploadId=one"];
        assert_eq!(operations(&s3.take_requests()), expected);
        assert_eq!(record.exists(), refused);
    }
    refuses_abort.store(false, Ordering::SeqCst);
    open(&s3, &KEYS).abort_interrupted_upload(&record).await;
    assert_eq!(operations(&s3.take_requests()), ["DELETE uploadId=one"]);
    assert!(!record.exists());
}
