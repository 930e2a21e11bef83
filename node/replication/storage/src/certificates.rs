//! Certificates for mutual TLS between the nodes of a cluster. The files are reloaded when they change, so
//! renewal needs no restart.
//!
//! A certificate names the cluster and a role ([`CertificateNames`]), not a process or host. Two certificates
//! therefore serve a whole cluster, and none has to be issued before a process can start. Clients present a
//! certificate too. Existing connections stay open when their certificates are replaced or expire.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use node_locks::Mutex;
use rustls::client::{Resumption, UnbufferedClientConnection, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::{cipher_suite, default_provider, sign};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{
    NoServerSessionStorage, ParsedCertificate, UnbufferedServerConnection, VerifierBuilderError,
    WebPkiClientVerifier,
};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedCipherSuite};

/// The PEM files with the certificate, its key and the trusted CAs. During CA rotation, both the old and the
/// new CA are listed.
const FILES: [&str; 3] = ["tls.crt", KEY_FILE, "ca.crt"];
const KEY_FILE: &str = "tls.key";
/// The files are checked for changes when a connection is opened, at most once per interval.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// Cipher suites, fastest first on CPUs with AES instructions. All are considered secure.
const SUITES: [SupportedCipherSuite; 3] = [
    cipher_suite::TLS13_AES_128_GCM_SHA256,
    cipher_suite::TLS13_AES_256_GCM_SHA384,
    cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
];

#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    #[error("cannot read {0:?}")]
    File(PathBuf, #[source] io::Error),
    #[error("{0:?} does not contain a PEM certificate or key")]
    Pem(PathBuf, #[source] pem::Error),
    /// The certificate and key do not match, or their type is unsupported.
    #[error("the certificate in {0:?} cannot be used")]
    Unusable(PathBuf, #[source] rustls::Error),
    #[error("the CA certificates in {0:?} cannot be used")]
    InvalidCa(PathBuf, #[source] VerifierBuilderError),
    #[error("{0:?} is not a valid DNS name for a certificate")]
    InvalidName(String),
}

/// The role that a certificate grants to a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    Storage,
    Instance,
}

/// The DNS names in the certificates of a cluster's roles.
#[derive(Clone, Debug)]
pub struct CertificateNames {
    storage: ServerName<'static>,
    instance: ServerName<'static>,
}

impl CertificateNames {
    pub fn new(storage: String, instance: String) -> Result<CertificateNames, CertificateError> {
        let name = |name: String| {
            ServerName::try_from(name.clone()).map_err(|_| CertificateError::InvalidName(name))
        };
        Ok(CertificateNames { storage: name(storage)?, instance: name(instance)? })
    }
    pub fn for_role(&self, role: NodeRole) -> &ServerName<'static> {
        match role {
            NodeRole::Storage => &self.storage,
            NodeRole::Instance => &self.instance,
        }
    }
}

/// A value built from files and rebuilt when the files change.
pub struct Reloadable<T> {
    dir: PathBuf,
    files: &'static [&'static str],
    build: fn(&Path, &[Vec<u8>]) -> Result<T, CertificateError>,
    state: Mutex<ReloadState<T>>,
}

struct ReloadState<T> {
    value: T,
    /// The file contents that were read last, whether or not they were usable.
    contents: Vec<Vec<u8>>,
    checked_at: Instant,
}

impl<T: Clone> Reloadable<T> {
    /// Loads the value. `build` receives the contents of `files`, in the same order.
    pub fn new(
        dir: &Path,
        files: &'static [&'static str],
        build: fn(&Path, &[Vec<u8>]) -> Result<T, CertificateError>,
    ) -> Result<Reloadable<T>, CertificateError> {
        let contents = contents(dir, files)?;
        let state =
            Mutex::new(ReloadState { value: build(dir, &contents)?, contents, checked_at: Instant::now() });
        Ok(Reloadable { dir: dir.to_owned(), files, build, state })
    }
    /// Returns the value, reloading it if the files have changed. Keeps the previous value while the files
    /// are unusable, because they may be only partly replaced.
    pub fn current(&self) -> T {
        let mut state = self.state.lock();
        if state.checked_at.elapsed() < RELOAD_INTERVAL {
            return state.value.clone();
        }
        state.checked_at = Instant::now();
        let reloaded = contents(&self.dir, self.files).and_then(|contents| {
            if contents == state.contents {
                return Ok(None);
            }
            state.contents = contents;
            (self.build)(&self.dir, &state.contents).map(Some)
        });
        match reloaded {
            Ok(None) => {}
            Ok(Some(value)) => {
                tracing::info!(dir = ?self.dir, "certificates reloaded");
                state.value = value;
            }
            Err(error) => {
                let error = crate::error_chain(&error);
                tracing::warn!(%error, "failed to load the new certificates; still using the previous ones");
            }
        }
        state.value.clone()
    }
}

fn contents(dir: &Path, files: &[&str]) -> Result<Vec<Vec<u8>>, CertificateError> {
    let read = |file: &&str| {
        let path = dir.join(file);
        std::fs::read(&path).map_err(|error| CertificateError::File(path, error))
    };
    files.iter().map(read).collect()
}

/// The certificates of this process.
pub struct Certificates {
    names: CertificateNames,
    required: bool,
    loaded: Reloadable<TlsConfigs>,
}

impl std::fmt::Debug for Certificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificates").field("names", &self.names).field("required", &self.required).finish()
    }
}

/// The TLS configurations built from the certificate files.
#[derive(Clone)]
struct TlsConfigs {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    server_without_client_auth: Arc<ServerConfig>,
    certified_key: Arc<CertifiedKey>,
}

impl Certificates {
    /// Loads `tls.crt`, `tls.key` and `ca.crt` from a directory. If `required` is set, connections without
    /// certificates are neither opened nor accepted.
    pub fn read(
        dir: &Path,
        names: CertificateNames,
        required: bool,
    ) -> Result<Arc<Certificates>, CertificateError> {
        Ok(Arc::new(Certificates { names, required, loaded: Reloadable::new(dir, &FILES, load)? }))
    }
    pub fn required(&self) -> bool {
        self.required
    }
    /// Returns the path of this process's private key.
    pub fn key_file(&self) -> PathBuf {
        self.loaded.dir.join(KEY_FILE)
    }
    pub fn names(&self) -> &CertificateNames {
        &self.names
    }
    /// Returns the client configuration for connecting to a node of this cluster. Use
    /// [`CertificateNames::for_role`] as the server name.
    pub fn client_config(&self) -> Arc<ClientConfig> {
        self.loaded.current().client
    }
    /// Returns a server configuration without client certificates, for clients that authenticate in another
    /// way.
    pub fn server_config_without_client_auth(&self) -> Arc<ServerConfig> {
        self.loaded.current().server_without_client_auth
    }
    /// Returns this process's certificate and key, for servers that choose between several certificates.
    pub fn certified_key(&self) -> Arc<CertifiedKey> {
        self.loaded.current().certified_key
    }
    /// Returns whether an already verified certificate was issued for this role in this cluster.
    pub fn has_role(&self, certificate: &CertificateDer<'_>, role: NodeRole) -> bool {
        let parsed = ParsedCertificate::try_from(certificate);
        parsed.is_ok_and(|parsed| verify_server_name(&parsed, self.names.for_role(role)).is_ok())
    }
    /// Returns why a peer with this certificate, or without one, must not act in `role`. Returns `None` if it
    /// may.
    pub fn rejection_reason(&self, presented: Option<CertificateDer<'_>>, role: NodeRole) -> Option<String> {
        let Some(presented) = presented else {
            return self.required.then(|| "the peer presented no certificate".to_owned());
        };
        let name = self.names.for_role(role).to_str();
        (!self.has_role(&presented, role)).then(|| format!("the peer's certificate is not valid for {name}"))
    }
    pub(crate) fn connect(&self, role: NodeRole) -> Result<UnbufferedClientConnection, rustls::Error> {
        UnbufferedClientConnection::new(self.client_config(), self.names.for_role(role).clone())
    }
    /// Creates a server connection that requires a client certificate from a trusted CA.
    pub(crate) fn accept(&self) -> Result<UnbufferedServerConnection, rustls::Error> {
        UnbufferedServerConnection::new(self.loaded.current().server)
    }
}

fn load(dir: &Path, contents: &[Vec<u8>]) -> Result<TlsConfigs, CertificateError> {
    let [certificate_path, _, authorities_path] = FILES.map(|file| dir.join(file));
    let unusable = |error| CertificateError::Unusable(certificate_path.clone(), error);
    let (chain, key) = parse_chain_and_key(dir, contents)?;
    let mut roots = RootCertStore::empty();
    for authority in parse_certificates(&contents[2], &authorities_path)? {
        roots.add(authority).map_err(|error| CertificateError::Unusable(authorities_path.clone(), error))?;
    }
    let refused = |error| CertificateError::InvalidCa(authorities_path.clone(), error);
    let (roots, provider) = (Arc::new(roots), crypto_provider());
    let of_servers = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone());
    let of_clients = WebPkiClientVerifier::builder_with_provider(roots, provider.clone());
    let mut client = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(unusable)?
        .with_webpki_verifier(of_servers.build().map_err(refused)?)
        .with_client_auth_cert(chain.clone(), key.clone_key())
        .map_err(unusable)?;
    // Disable session resumption, because a resumed session would skip certificate verification.
    client.resumption = Resumption::disabled();
    // The transport encrypts records itself and needs the traffic secrets.
    client.enable_secret_extraction = true;
    let server = || {
        let builder = ServerConfig::builder_with_provider(provider.clone());
        builder.with_protocol_versions(&[&TLS13]).map_err(unusable)
    };
    let mut mutual_tls = server()?
        .with_client_cert_verifier(of_clients.build().map_err(refused)?)
        .with_single_cert(chain.clone(), key.clone_key())
        .map_err(unusable)?;
    mutual_tls.session_storage = Arc::new(NoServerSessionStorage {});
    mutual_tls.send_tls13_tickets = 0;
    mutual_tls.enable_secret_extraction = true;
    let open = server()?.with_no_client_auth().with_single_cert(chain, key).map_err(unusable)?;
    let (client, server, open) = (Arc::new(client), Arc::new(mutual_tls), Arc::new(open));
    Ok(TlsConfigs {
        client,
        server,
        server_without_client_auth: open,
        certified_key: load_certified_key(dir, contents)?,
    })
}

/// Builds a certified key from the contents of `tls.crt` and `tls.key`.
pub fn load_certified_key(dir: &Path, contents: &[Vec<u8>]) -> Result<Arc<CertifiedKey>, CertificateError> {
    let unusable = |error| CertificateError::Unusable(dir.join(FILES[0]), error);
    let (chain, key) = parse_chain_and_key(dir, contents)?;
    let certified = CertifiedKey::new(chain, sign::any_supported_type(&key).map_err(unusable)?);
    certified.keys_match().map_err(unusable)?;
    Ok(Arc::new(certified))
}

fn parse_chain_and_key(
    dir: &Path,
    contents: &[Vec<u8>],
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), CertificateError> {
    let key = PrivateKeyDer::from_pem_slice(&contents[1]);
    let key = key.map_err(|error| CertificateError::Pem(dir.join(FILES[1]), error))?;
    Ok((parse_certificates(&contents[0], &dir.join(FILES[0]))?, key))
}

fn parse_certificates(pem: &[u8], path: &Path) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let all = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    all.map_err(|error| CertificateError::Pem(path.to_owned(), error))
}

fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider { cipher_suites: SUITES.to_vec(), ..default_provider() })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Creates certificates that are valid for both roles.
    pub(crate) fn certificates_for_both_roles() -> Arc<Certificates> {
        let names = ["storage.test", "instance.test"].map(str::to_owned);
        let value = rcgen::generate_simple_self_signed(names.clone()).expect("a certificate");
        let dir = tempfile::tempdir().expect("a directory");
        let certificate = value.cert.pem();
        for (file, text) in FILES.iter().zip([&certificate, &value.signing_key.serialize_pem(), &certificate])
        {
            std::fs::write(dir.path().join(file), text).expect("a file");
        }
        let [storage, instance] = names;
        let names = CertificateNames::new(storage, instance).expect("names");
        Certificates::read(dir.path(), names, true).expect("certificates")
    }
}
