//! Generates the server certificate for client TLS connections when the user provides none.

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

/// An error in generating a certificate.
pub type CertificateError = rcgen::Error;

/// A cluster's private CA certificate and the server certificate that all its instances present, in PEM
/// format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerCertificates {
    /// The CA certificate that clients trust (`ca.crt`). Its private key is discarded, so it cannot sign
    /// further certificates.
    pub authority: String,
    /// The server certificate (`tls.crt`).
    pub certificate: String,
    /// The server's private key (`tls.key`).
    pub key: String,
}

/// Generates a CA and a server certificate for the given DNS names and IP addresses.
///
/// # Errors
///
/// Fails if a name is invalid.
pub fn issue(cluster: &str, names: Vec<String>) -> Result<ServerCertificates, CertificateError> {
    let mut authority = CertificateParams::default();
    authority.distinguished_name.push(DnType::CommonName, format!("Borealis cluster {cluster}"));
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let ca_key = KeyPair::generate()?;
    let ca_pem = authority.self_signed(&ca_key)?.pem();
    let issuer = Issuer::new(authority, ca_key);
    let mut server = CertificateParams::new(names)?;
    server.distinguished_name.push(DnType::CommonName, cluster);
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    server.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate()?;
    let certificate = server.signed_by(&key, &issuer)?.pem();
    Ok(ServerCertificates { authority: ca_pem, certificate, key: key.serialize_pem() })
}
