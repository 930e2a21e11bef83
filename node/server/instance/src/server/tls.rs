//! TLS certificates of the MySQL server: one for clients, and the cluster's own for replicas that forward
//! writes.

use std::fmt;
use std::sync::Arc;

use node_storage::certificates::{CertificateError, Certificates, NodeRole, Reloadable, load_certified_key};
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use crate::role::InstanceConfig;

const FILES: [&str; 2] = ["tls.crt", "tls.key"];

#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("the provided TLS certificate cannot be used")]
    Provided(#[source] CertificateError),
    #[error("TLS cannot be set up")]
    Unusable(#[source] rustls::Error),
    #[error("cannot generate a self-signed certificate")]
    SelfSigned(#[source] rcgen::Error),
}

/// Selects the certificate by the server name (SNI) in the client hello.
struct CertificateResolver {
    to_clients: ClientFacingCertificate,
    to_replicas: Option<Arc<Certificates>>,
}

enum ClientFacingCertificate {
    Provided(Reloadable<Arc<CertifiedKey>>),
    /// A certificate that the instance generated. It provides encryption but does not authenticate the
    /// server.
    SelfSigned(Arc<CertifiedKey>),
}

impl fmt::Debug for CertificateResolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CertificateResolver").field("to_replicas", &self.to_replicas).finish_non_exhaustive()
    }
}

impl ResolvesServerCert for CertificateResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if let Some(certificates) = &self.to_replicas
            && hello
                .server_name()
                .is_some_and(|name| name == certificates.names().for_role(NodeRole::Instance).to_str())
        {
            return Some(certificates.certified_key());
        }
        Some(match &self.to_clients {
            ClientFacingCertificate::Provided(provided) => provided.current(),
            ClientFacingCertificate::SelfSigned(generated) => generated.clone(),
        })
    }
}

/// Builds the TLS configuration from `tls.crt` and `tls.key` in the TLS directory, or with a self-signed
/// certificate if they are absent.
pub(super) fn server_config(config: &InstanceConfig) -> Result<Arc<ServerConfig>, TlsError> {
    let provided = config.tls_dir.as_deref().filter(|dir| dir.join(FILES[1]).exists());
    let to_clients = match provided {
        Some(dir) => ClientFacingCertificate::Provided(
            Reloadable::new(dir, &FILES, load_certified_key).map_err(TlsError::Provided)?,
        ),
        None => ClientFacingCertificate::SelfSigned(generate_self_signed(&config.name)?),
    };
    let resolver = CertificateResolver { to_clients, to_replicas: config.certificates.clone() };
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(TlsError::Unusable)?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(resolver));
    Ok(Arc::new(config))
}

fn generate_self_signed(name: &str) -> Result<Arc<CertifiedKey>, TlsError> {
    let generated = rcgen::generate_simple_self_signed([name.to_owned(), "localhost".to_owned()]);
    let generated = generated.map_err(TlsError::SelfSigned)?;
    let key = PrivatePkcs8KeyDer::from(generated.signing_key.serialize_der()).into();
    let key = aws_lc_rs::sign::any_supported_type(&key).map_err(TlsError::Unusable)?;
    Ok(Arc::new(CertifiedKey::new(vec![generated.cert.der().clone()], key)))
}
