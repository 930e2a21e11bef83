//! Obtains credentials from the selected source. The `object_store` crate's providers cache temporary
//! credentials, renew them five minutes before they expire, and read token files again for each renewal.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use http::HeaderValue;
use http::header::AUTHORIZATION;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, AwsCredentialProvider};
use object_store::client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService};
use object_store::{ClientOptions, CredentialProvider, RetryConfig, StaticCredentialProvider};
use tokio::time;

use super::{AccessKey, ContainerAuthorization, CredentialSource, CredentialsRequestError};
use crate::RootCause;
use crate::http::S3HttpClient;

/// Outside EC2, requests to the instance metadata service often get no response at all.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

impl CredentialSource {
    /// Returns a provider that sends its first request when it is first asked for credentials.
    pub(crate) fn into_provider(
        self,
        http: &S3HttpClient,
        retry: &RetryConfig,
    ) -> object_store::Result<AwsCredentialProvider> {
        // The crate exposes its providers only as part of an S3 client, which needs some bucket name.
        let builder = AmazonS3Builder::new()
            .with_bucket_name("unused")
            .with_retry(retry.clone())
            .with_http_connector(http.clone());
        let (builder, description, timeout) = match self {
            CredentialSource::Static(AccessKey { id, secret, token }) => {
                let credential = AwsCredential { key_id: id, secret_key: secret, token };
                return Ok(Arc::new(StaticCredentialProvider::new(credential)));
            }
            CredentialSource::WebIdentity { role_arn, token_file, session_name, sts_endpoint } => {
                let description =
                    format!("cannot assume the role {role_arn} with a web identity at {sts_endpoint}");
                let builder = builder
                    .with_config(AmazonS3ConfigKey::RoleArn, role_arn)
                    .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, token_file)
                    .with_config(AmazonS3ConfigKey::RoleSessionName, session_name)
                    .with_config(AmazonS3ConfigKey::StsEndpoint, sts_endpoint);
                (builder, description, REQUEST_TIMEOUT)
            }
            CredentialSource::Container { url, authorization } => {
                let builder = builder.with_config(AmazonS3ConfigKey::ContainerCredentialsFullUri, url);
                let token_file = AmazonS3ConfigKey::ContainerAuthorizationTokenFile;
                let builder = match authorization {
                    ContainerAuthorization::TokenFile(path) => builder.with_config(token_file, path),
                    // Without a token file, the crate would ignore the URL and use instance metadata.
                    ContainerAuthorization::Fixed(token) => builder
                        .with_config(token_file, "/dev/null")
                        .with_http_connector(FixedAuthorizationClient { http: http.clone(), token }),
                };
                (
                    builder,
                    "the request to the container credentials endpoint failed".to_owned(),
                    REQUEST_TIMEOUT,
                )
            }
            CredentialSource::InstanceMetadata { endpoint } => {
                let description = "no access key, AWS profile or IAM role is configured (on Kubernetes, set s3.secretName or \
                                   s3.serviceAccountName), and the request to the instance metadata service failed";
                (builder.with_metadata_endpoint(endpoint), description.to_owned(), METADATA_TIMEOUT)
            }
        };
        let inner = Arc::clone(builder.build()?.credentials());
        Ok(Arc::new(TemporaryCredentials { inner, description, timeout }))
    }
}

/// Limits the time of a provider's requests, and marks their errors so that they are not mistaken for
/// responses of the object store.
struct TemporaryCredentials {
    inner: AwsCredentialProvider,
    description: String,
    timeout: Duration,
}

impl std::fmt::Debug for TemporaryCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TemporaryCredentials")
    }
}

#[async_trait]
impl CredentialProvider for TemporaryCredentials {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let cause = match time::timeout(self.timeout, self.inner.get_credential()).await {
            Ok(Ok(credential)) => return Ok(credential),
            Ok(Err(error)) => RootCause::from(&error),
            Err(_) => RootCause(format!("no response within {} seconds", self.timeout.as_secs())),
        };
        let error = CredentialsRequestError { description: self.description.clone(), cause };
        Err(object_store::Error::Generic { store: "S3", source: Box::new(error) })
    }
}

/// An HTTP client that replaces the `Authorization` header of each request, or removes it.
#[derive(Clone, Debug)]
struct FixedAuthorizationClient {
    http: S3HttpClient,
    token: Option<HeaderValue>,
}

#[async_trait]
impl HttpService for FixedAuthorizationClient {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        match &self.token {
            Some(token) => request.headers_mut().insert(AUTHORIZATION, token.clone()),
            None => request.headers_mut().remove(AUTHORIZATION),
        };
        self.http.call(request).await
    }
}

impl HttpConnector for FixedAuthorizationClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}
