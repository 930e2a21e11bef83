//! Tests of the selection of a credential source. No test here creates a client or sends a request.

use super::*;

/// A home directory with the two shared files.
fn home(credentials: &str, config: &str) -> tempfile::TempDir {
    let home = tempfile::tempdir().expect("a directory");
    let dir = home.path().join(".aws");
    fs::create_dir(&dir).expect("created");
    fs::write(dir.join("credentials"), credentials).expect("written");
    fs::write(dir.join("config"), config).expect("written");
    home
}

fn text(dir: &tempfile::TempDir) -> &str {
    dir.path().to_str().expect("a UTF-8 path")
}

/// Describes the selected source, or the error.
fn select(keys: Option<&Path>, variables: &[(&str, &str)]) -> String {
    match CredentialSource::select(keys, &variables.iter().copied().collect(), "eu-west-1") {
        Ok(CredentialSource::Static(AccessKey { id, secret, token })) => {
            format!("key {id} {secret} {token:?}")
        }
        Ok(CredentialSource::WebIdentity { role_arn, token_file, session_name, sts_endpoint }) => {
            format!("role {role_arn} {token_file} {session_name} {sts_endpoint}")
        }
        Ok(CredentialSource::Container { url, .. }) => format!("container {url}"),
        Ok(CredentialSource::InstanceMetadata { endpoint }) => format!("metadata {endpoint}"),
        Err(error) => format!("error: {error}"),
    }
}

#[test]
fn sources_are_selected_in_the_order_of_the_standard_chain() {
    let home = home("[default]\naws_access_key_id = file\naws_secret_access_key = s\n", "");
    let chain: [(&[(&str, &str)], &str); 6] = [
        (
            &[("AWS_ACCESS_KEY_ID", "env"), ("AWS_SECRET_ACCESS_KEY", "s"), ("AWS_SESSION_TOKEN", "t")],
            "key env s Some(\"t\")",
        ),
        (&[("HOME", text(&home))], "key file s None"),
        (
            &[("AWS_ROLE_ARN", "arn"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token")],
            "role arn /token borealis https://sts.eu-west-1.amazonaws.com",
        ),
        (&[("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/v2/task")], "container http://169.254.170.2/v2/task"),
        (
            &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://[fd00:ec2::23]/v1")],
            "container http://[fd00:ec2::23]/v1",
        ),
        (&[], "metadata http://169.254.169.254"),
    ];
    for first in 0..chain.len() {
        let variables: Vec<_> =
            chain[first..].iter().flat_map(|(variables, _)| variables.iter().copied()).collect();
        assert_eq!(select(None, &variables), chain[first].1);
    }
}

#[test]
fn explicit_keys_take_precedence_and_never_fall_back_to_the_chain() {
    let variables = [("AWS_ACCESS_KEY_ID", "env"), ("AWS_SECRET_ACCESS_KEY", "s")];
    let dir = tempfile::tempdir().expect("a directory");
    let (secret, file) = (dir.path(), dir.path().join("keys"));
    assert!(select(Some(&file), &variables).starts_with("error: cannot read"));
    fs::write(&file, "AWS_ACCESS_KEY_ID=file\nAWS_SECRET_ACCESS_KEY=a=b\n").expect("written");
    assert_eq!(select(Some(&file), &variables), "key file a=b None");
    fs::write(secret.join("AWS_ACCESS_KEY_ID"), "mounted\n").expect("written");
    assert!(select(Some(secret), &variables).starts_with("error: the Secret must contain"));
    fs::write(secret.join("AWS_SECRET_ACCESS_KEY"), "s").expect("written");
    assert_eq!(select(Some(secret), &variables), "key mounted s None");
}

#[test]
fn profiles_are_merged_from_both_files() {
    let credentials =
        "# keys\n[both] ; comment\r\nAWS_ACCESS_KEY_ID=new # comment\r\naws_secret_access_key: a/b#c\r\n";
    let config = "[default]\nregion = eu-west-1\n\
        [profile both]\naws_access_key_id = old\naws_secret_access_key = old\naws_session_token = old\n\
        [profile  nested]\n  aws_access_key_id = outer\n  s3 =\n    aws_access_key_id = inner\n  aws_secret_access_key = s\n\
        [profile web]\nrole_arn = arn:aws:iam::1:role/r\nweb_identity_token_file = /token\nrole_session_name = me\n\
        [sso-session both]\nsso_start_url = unused\n";
    let home = home(credentials, config);
    let profile =
        |name| select(None, &[("HOME", text(&home)), ("AWS_PROFILE", name), ("AWS_REGION", "cn-north-1")]);
    assert_eq!(profile("both"), "key new a/b#c None");
    assert_eq!(profile("nested"), "key outer s None");
    assert_eq!(
        profile("web"),
        "role arn:aws:iam::1:role/r /token me https://sts.cn-north-1.amazonaws.com.cn"
    );
    assert!(profile("").starts_with("metadata"), "a profile with only a region has no identity");
    assert!(profile("typo").starts_with("error: AWS_PROFILE names the profile \"typo\""));
    fs::write(home.path().join("other"), "[both]\naws_access_key_id=other\naws_secret_access_key=s")
        .expect("written");
    let moved = [("HOME", text(&home)), ("AWS_PROFILE", "both"), ("AWS_SHARED_CREDENTIALS_FILE", "~/other")];
    assert_eq!(select(None, &moved), "key other s None");
}

#[test]
fn unusable_profile_never_falls_through_to_another_identity() {
    let key = "[default]\naws_access_key_id = file\naws_secret_access_key = s\n";
    for (credentials, config, expected) in [
        ("", "[default]\nsso_session = work", "uses IAM Identity Center (sso_session)"),
        ("", "[profile default]\nsso_start_url = url", "uses IAM Identity Center (sso_start_url)"),
        (key, "[default]\nrole_arn = arn\nsource_profile = default", "uses role chaining (source_profile)"),
        ("", "[default]\nrole_arn = arn\ncredential_source = Environment", "uses role chaining"),
        ("[default]\ncredential_process = vault", "", "uses an external program"),
        (key, "[default]\nrole_arn = arn", "must contain role_arn and web_identity_token_file"),
        (
            "[default]\naws_access_key_id = file",
            "",
            "must contain aws_access_key_id and aws_secret_access_key",
        ),
        ("[default]\nhunter2", "", "line 2 of"),
        ("", "[default", "line 1 of"),
    ] {
        let home = home(credentials, config);
        let variables =
            [("HOME", text(&home)), ("AWS_ROLE_ARN", "arn"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token")];
        let selected = select(None, &variables);
        assert!(selected.starts_with("error") && selected.contains(expected), "{selected}");
        assert!(!selected.contains("hunter2"), "{selected}");
    }
}

#[test]
fn incomplete_or_unsafe_variables_are_errors() {
    let web = [("AWS_ROLE_ARN", "arn"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token")];
    let cases: [(&[(&str, &str)], &str); 9] = [
        (&[("AWS_ACCESS_KEY_ID", "id")], "must contain AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"),
        (&[("AWS_ACCESS_KEY_ID", "id\n"), ("AWS_SECRET_ACCESS_KEY", "s")], "AWS_ACCESS_KEY_ID must be"),
        (&[("AWS_CONFIG_FILE", "/dev/null/missing")], "cannot read"),
        (&web[..1], "must contain AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE"),
        (&[web[0], web[1], ("AWS_ENDPOINT_URL_STS", "http://sts.example")], "AWS_ENDPOINT_URL_STS must be"),
        (&[web[0], web[1], ("AWS_REGION", "example/")], "AWS_REGION must be"),
        (&[("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "@agent.example/")], "RELATIVE_URI must be"),
        (&[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://agent.example/")], "FULL_URI must be"),
        (&[("AWS_EC2_METADATA_DISABLED", "yes")], "must be true or false"),
    ];
    for (variables, expected) in cases {
        let selected = select(None, variables);
        assert!(selected.starts_with("error") && selected.contains(expected), "{selected}");
    }
}

#[test]
fn instance_metadata_can_be_disabled_or_moved() {
    let disabled = select(None, &[("AWS_EC2_METADATA_DISABLED", "True"), ("AWS_ACCESS_KEY_ID", "")]);
    assert_eq!(disabled, format!("error: {}", CredentialsError::NotConfigured));
    let ipv6 = [("AWS_EC2_METADATA_DISABLED", "false"), ("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "IPv6")];
    assert_eq!(select(None, &ipv6), "metadata http://[fd00:ec2::254]");
    let moved = [ipv6[1], ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://localhost:1338/")];
    assert_eq!(select(None, &moved), "metadata http://localhost:1338");
}
