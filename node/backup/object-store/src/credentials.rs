//! Selects the source of the object store's credentials: an explicit file or Secret, or else the first source
//! of the standard AWS chain that is configured.
//!
//! Invariant: a source that is configured but unusable is an error. The next source is never tried instead,
//! because it would be another identity. The selection sends no request; [`provider`] does.

mod profile;
pub(crate) mod provider;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use http::{HeaderValue, Uri};

use crate::RootCause;
use crate::endpoint::{amazon_host, host_address, is_loopback, parse_url};
use crate::environment::Environment;

const ACCESS_KEY_VARIABLES: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
/// The address to which ECS's relative credential URIs refer.
const ECS_ENDPOINT: &str = "http://169.254.170.2";
/// The addresses of the ECS and EKS Pod Identity agents, which serve plain HTTP.
const CONTAINER_AGENT_ADDRESSES: [&str; 3] = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23"];
const METADATA_ENDPOINT_IPV4: &str = "http://169.254.169.254";
const METADATA_ENDPOINT_IPV6: &str = "http://[fd00:ec2::254]";
/// The role session name, which appears in CloudTrail.
const DEFAULT_SESSION_NAME: &str = "borealis";

/// The reason why there are no credentials for the object store.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    #[error(
        "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or configure an AWS profile or an IAM role (on Kubernetes, set s3.secretName or \
         s3.serviceAccountName). AWS_EC2_METADATA_DISABLED turns off the instance metadata service"
    )]
    NotConfigured,
    #[error("{origin} must contain {} and {}", names[0], names[1])]
    Incomplete { origin: String, names: [&'static str; 2] },
    #[error("cannot read {0:?}")]
    Read(PathBuf, #[source] io::Error),
    #[error("line {line} of {path:?} is neither a [section] nor a `name = value` setting")]
    Syntax { path: PathBuf, line: usize },
    #[error(
        "AWS_PROFILE names the profile {0:?}, which is not in the shared credentials file or config file"
    )]
    UnknownProfile(String),
    #[error(
        "the AWS profile {profile:?} uses {kind} ({setting}), which is not supported: select a profile with an access key or a web \
         identity, or set the variables that `aws configure export-credentials --format env` prints"
    )]
    UnsupportedProfile { profile: String, kind: &'static str, setting: &'static str },
    #[error("{name} must be {expected}")]
    InvalidVariable { name: &'static str, expected: &'static str },
}

/// A failed request for temporary credentials.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{description}")]
pub struct CredentialsRequestError {
    description: String,
    #[source]
    cause: RootCause,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct AccessKey {
    id: String,
    secret: String,
    token: Option<String>,
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AccessKey({})", self.id)
    }
}

impl AccessKey {
    /// Reads a key's ID, secret and session token, which have these `names` in `origin`.
    fn read(
        origin: &str,
        names: [&'static str; 3],
        value: impl Fn(&str) -> Option<String>,
    ) -> Result<AccessKey, CredentialsError> {
        let [Some(id), Some(secret), token] = names.map(|name| value(name).filter(|value| !value.is_empty()))
        else {
            return Err(CredentialsError::Incomplete {
                origin: origin.to_owned(),
                names: [names[0], names[1]],
            });
        };
        // The ID and the token are sent in headers, and the S3 client panics on an invalid header.
        for (name, text) in [(names[0], Some(&id)), (names[2], token.as_ref())] {
            if text.is_some_and(|text| HeaderValue::from_str(text).is_err()) {
                return Err(CredentialsError::InvalidVariable { name, expected: "a single line of text" });
            }
        }
        Ok(AccessKey { id, secret, token })
    }
}

/// How requests to a container credentials endpoint are authorized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ContainerAuthorization {
    /// The path of a token, which is read again for each request.
    TokenFile(String),
    Fixed(Option<HeaderValue>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CredentialSource {
    Static(AccessKey),
    WebIdentity { role_arn: String, token_file: String, session_name: String, sts_endpoint: String },
    Container { url: String, authorization: ContainerAuthorization },
    InstanceMetadata { endpoint: String },
}

impl CredentialSource {
    /// Selects the source. `keys` is either a file with lines such as `AWS_ACCESS_KEY_ID=…` or a directory
    /// with one file per variable (a mounted Kubernetes Secret). `region` is the bucket's region.
    pub(crate) fn select(
        keys: Option<&Path>,
        environment: &Environment,
        region: &str,
    ) -> Result<CredentialSource, CredentialsError> {
        if let Some(path) = keys {
            return read_keys(path).map(CredentialSource::Static);
        }
        if ACCESS_KEY_VARIABLES[..2].iter().any(|name| environment.get(name).is_some()) {
            let value = |name: &str| environment.get(name).map(str::to_owned);
            return AccessKey::read("the environment", ACCESS_KEY_VARIABLES, value)
                .map(CredentialSource::Static);
        }
        if let Some(source) = profile::select(environment, region)? {
            return Ok(source);
        }
        let names = ["AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"];
        match names.map(|name| environment.get(name)) {
            [None, None] => {}
            [Some(role), Some(token_file)] => {
                let session_name = environment.get("AWS_ROLE_SESSION_NAME");
                return web_identity(role, token_file, session_name, environment, region);
            }
            _ => return Err(CredentialsError::Incomplete { origin: "the environment".to_owned(), names }),
        }
        if let Some(url) = container_url(environment)? {
            return Ok(CredentialSource::Container {
                url,
                authorization: container_authorization(environment)?,
            });
        }
        instance_metadata(environment)
    }
}

fn read_keys(path: &Path) -> Result<AccessKey, CredentialsError> {
    if path.is_dir() {
        let value = |name: &str| Some(fs::read_to_string(path.join(name)).ok()?.trim().to_owned());
        return AccessKey::read("the Secret", ACCESS_KEY_VARIABLES, value);
    }
    let text = fs::read_to_string(path).map_err(|error| CredentialsError::Read(path.into(), error))?;
    let lines: Environment = text.lines().filter_map(|line| line.trim().split_once('=')).collect();
    AccessKey::read(&format!("{path:?}"), ACCESS_KEY_VARIABLES, |name| lines.get(name).map(str::to_owned))
}

/// Returns whether a token may be sent to `url` without crossing the network in plain text.
fn is_confidential(url: &Uri) -> bool {
    url.scheme_str() == Some("https") || is_loopback(url)
}

fn web_identity(
    role_arn: &str,
    token_file: &str,
    session_name: Option<&str>,
    environment: &Environment,
    bucket_region: &str,
) -> Result<CredentialSource, CredentialsError> {
    let name = "AWS_ENDPOINT_URL_STS";
    let sts_endpoint = match environment.get(name) {
        Some(url) if parse_url(url).is_some_and(|url| is_confidential(&url)) => url.to_owned(),
        Some(_) => {
            let expected = "an https:// URL, or an http:// URL with a loopback address";
            return Err(CredentialsError::InvalidVariable { name, expected });
        }
        None => {
            let region = environment.get("AWS_REGION").or(environment.get("AWS_DEFAULT_REGION"));
            let host = amazon_host("sts", region.unwrap_or(bucket_region));
            let invalid =
                CredentialsError::InvalidVariable { name: "AWS_REGION", expected: "the name of a region" };
            format!("https://{}", host.ok_or(invalid)?)
        }
    };
    Ok(CredentialSource::WebIdentity {
        role_arn: role_arn.to_owned(),
        token_file: token_file.to_owned(),
        session_name: session_name.unwrap_or(DEFAULT_SESSION_NAME).to_owned(),
        sts_endpoint,
    })
}

fn container_url(environment: &Environment) -> Result<Option<String>, CredentialsError> {
    let name = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
    if let Some(path) = environment.get(name) {
        let url = format!("{ECS_ENDPOINT}{path}");
        // Without the slash, the value could change the host.
        if !path.starts_with('/') || parse_url(&url).is_none() {
            return Err(CredentialsError::InvalidVariable { name, expected: "a path that starts with /" });
        }
        return Ok(Some(url));
    }
    let name = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
    let Some(url) = environment.get(name) else { return Ok(None) };
    let is_agent = |url: &Uri| {
        host_address(url)
            .is_some_and(|address| CONTAINER_AGENT_ADDRESSES.contains(&address.to_string().as_str()))
    };
    if !parse_url(url).is_some_and(|url| is_confidential(&url) || is_agent(&url)) {
        let expected = "an https:// URL, or an http:// URL with a loopback address or the address of the ECS or EKS agent";
        return Err(CredentialsError::InvalidVariable { name, expected });
    }
    Ok(Some(url.to_owned()))
}

fn container_authorization(environment: &Environment) -> Result<ContainerAuthorization, CredentialsError> {
    if let Some(path) = environment.get("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
        return Ok(ContainerAuthorization::TokenFile(path.to_owned()));
    }
    let name = "AWS_CONTAINER_AUTHORIZATION_TOKEN";
    let token = environment.get(name).map(HeaderValue::from_str).transpose();
    let mut token =
        token.map_err(|_| CredentialsError::InvalidVariable { name, expected: "a single line of text" })?;
    token.iter_mut().for_each(|token| token.set_sensitive(true));
    Ok(ContainerAuthorization::Fixed(token))
}

fn instance_metadata(environment: &Environment) -> Result<CredentialSource, CredentialsError> {
    let name = "AWS_EC2_METADATA_DISABLED";
    match environment.get(name).map(str::to_ascii_lowercase).as_deref() {
        None | Some("false") => {}
        Some("true") => return Err(CredentialsError::NotConfigured),
        Some(_) => return Err(CredentialsError::InvalidVariable { name, expected: "true or false" }),
    }
    let (name, mode) = ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE");
    let endpoint =
        match (environment.get(name), environment.get(mode).map(str::to_ascii_lowercase).as_deref()) {
            (Some(url), _) if parse_url(url).is_some() => url.trim_end_matches('/'),
            (Some(_), _) => {
                return Err(CredentialsError::InvalidVariable {
                    name,
                    expected: "an http:// or https:// URL",
                });
            }
            (None, None | Some("ipv4")) => METADATA_ENDPOINT_IPV4,
            (None, Some("ipv6")) => METADATA_ENDPOINT_IPV6,
            (None, Some(_)) => {
                return Err(CredentialsError::InvalidVariable { name: mode, expected: "IPv4 or IPv6" });
            }
        };
    Ok(CredentialSource::InstanceMetadata { endpoint: endpoint.to_owned() })
}
