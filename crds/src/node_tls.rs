//! Certificates for mutual TLS between a cluster's nodes: the CAs that all nodes trust, and one certificate
//! per component.
//!
//! A CA is rotated in steps. [`CertificateAuthorities::renewed`] takes at most one step per day, so that every node sees
//! each step before the next:
//!
//! ```text
//! signing ── close to expiry ─▶ signing + next (trusted) ─▶ former (trusted) + signing ─▶ signing
//! ```
//!
//! The certificates are renewed between any two steps, so no node presents a certificate from a CA that is no
//! longer trusted.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use serde::{Deserialize, Serialize};

use crate::certificates::CertificateError;
use crate::names::Component;

const DAY_SECONDS: u64 = 24 * 3600;
/// Validity period of a node certificate.
pub const CERTIFICATE_VALIDITY_SECONDS: u64 = 90 * DAY_SECONDS;
/// Age at which a node certificate is renewed.
pub const RENEWAL_SECONDS: u64 = 60 * DAY_SECONDS;
const CA_VALIDITY_SECONDS: u64 = 3 * 365 * DAY_SECONDS;
/// How long before a CA expires its rotation starts.
const CA_ROTATION_LEAD_SECONDS: u64 = 2 * CERTIFICATE_VALIDITY_SECONDS;
/// Certificates are backdated by this much to tolerate clock skew.
const CLOCK_SKEW_SECONDS: u64 = 3600;

const _: () = assert!(
    RENEWAL_SECONDS < CERTIFICATE_VALIDITY_SECONDS,
    "a certificate must be renewed before it expires"
);
const _: () = assert!(
    CA_ROTATION_LEAD_SECONDS > RENEWAL_SECONDS + CERTIFICATE_VALIDITY_SECONDS,
    "the last certificate that a CA signs must expire before the CA does"
);

/// Returns the DNS name in the certificate that identifies a component of the cluster.
pub fn peer_name(cluster: &str, component: Component) -> String {
    format!("{}.{cluster}.borealis.internal", component.label())
}

/// A CA's certificate and private key, in PEM format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct CertificateAuthority {
    certificate: String,
    key: String,
    /// Expiry time, in seconds since the Unix epoch.
    expires: u64,
}

/// A cluster's CAs and their private keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateAuthorities {
    signing: CertificateAuthority,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    next: Option<CertificateAuthority>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    former: Option<CertificateAuthority>,
    /// Time of the last rotation step, in seconds since the Unix epoch.
    changed: u64,
}

/// A certificate and its private key, in PEM format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuedCertificate {
    /// The certificate (`tls.crt`).
    pub certificate: String,
    /// The private key (`tls.key`).
    pub key: String,
}

impl CertificateAuthorities {
    /// Creates a cluster's first CA.
    ///
    /// # Errors
    ///
    /// Fails if the system's random number generator fails.
    pub fn new(cluster: &str, now: SystemTime) -> Result<CertificateAuthorities, CertificateError> {
        let (signing, changed) = (CertificateAuthority::new(cluster, now)?, unix_seconds(now));
        Ok(CertificateAuthorities { signing, next: None, former: None, changed })
    }

    /// Advances the CA rotation by one step if one is due. Call it whenever the certificates are renewed.
    ///
    /// # Errors
    ///
    /// Fails if the system's random number generator fails.
    pub fn rotate(
        mut self,
        cluster: &str,
        now: SystemTime,
    ) -> Result<CertificateAuthorities, CertificateError> {
        let time = unix_seconds(now);
        if self.signing.expires <= time {
            return CertificateAuthorities::new(cluster, now);
        }
        if time < self.changed + DAY_SECONDS {
            return Ok(self);
        }
        if let Some(next) = self.next.take() {
            self.former = Some(std::mem::replace(&mut self.signing, next));
        } else if self.former.take().is_none() {
            if self.signing.expires > time + CA_ROTATION_LEAD_SECONDS {
                return Ok(self);
            }
            self.next = Some(CertificateAuthority::new(cluster, now)?);
        }
        self.changed = time;
        Ok(self)
    }

    /// Returns the trust bundle (`ca.crt`): all trusted CA certificates in PEM format.
    pub fn trust_bundle(&self) -> String {
        let all = [Some(&self.signing), self.next.as_ref(), self.former.as_ref()];
        all.into_iter().flatten().map(|authority| authority.certificate.as_str()).collect()
    }

    /// Issues a certificate for a component of the cluster.
    ///
    /// # Errors
    ///
    /// Fails if the CA's key cannot be parsed or the random number generator fails.
    pub fn issue(
        &self,
        cluster: &str,
        component: Component,
        now: SystemTime,
    ) -> Result<IssuedCertificate, CertificateError> {
        let issuer = Issuer::new(ca_params(cluster), KeyPair::from_pem(&self.signing.key)?);
        let mut leaf_params = CertificateParams::new([peer_name(cluster, component)])?;
        leaf_params
            .distinguished_name
            .push(DnType::CommonName, format!("{} of {cluster}", component.label()));
        // Nodes are also TLS clients: storage nodes connect to each other, and replicas connect to the
        // writer.
        leaf_params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        leaf_params.use_authority_key_identifier_extension = true;
        set_validity(&mut leaf_params, now, CERTIFICATE_VALIDITY_SECONDS);
        let key = KeyPair::generate()?;
        Ok(IssuedCertificate {
            certificate: leaf_params.signed_by(&key, &issuer)?.pem(),
            key: key.serialize_pem(),
        })
    }
}

impl CertificateAuthority {
    fn new(cluster: &str, now: SystemTime) -> Result<CertificateAuthority, CertificateError> {
        let mut params = ca_params(cluster);
        set_validity(&mut params, now, CA_VALIDITY_SECONDS);
        let key = KeyPair::generate()?;
        let certificate = params.self_signed(&key)?.pem();
        Ok(CertificateAuthority {
            certificate,
            key: key.serialize_pem(),
            expires: unix_seconds(now) + CA_VALIDITY_SECONDS,
        })
    }
}

/// Returns the certificate parameters, such as the subject name, that all CAs of a cluster share. Issued
/// certificates name their issuer by these parameters.
fn ca_params(cluster: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, format!("Borealis nodes of {cluster}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

fn set_validity(params: &mut CertificateParams, now: SystemTime, valid_seconds: u64) {
    let at = |seconds| date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds);
    let now = unix_seconds(now);
    params.not_before = at(now.saturating_sub(CLOCK_SKEW_SECONDS));
    params.not_after = at(now + valid_seconds);
}

fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(number: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs((20_000 + number) * DAY_SECONDS)
    }

    #[test]
    fn ca_is_trusted_before_and_after_it_signs() {
        let mut all = CertificateAuthorities::new("shop", day(0)).expect("an authority");
        let (first, mut signed, mut changes) = (all.signing.clone(), vec![], vec![]);
        // Renew every sixty days for seven years.
        for renewal in 1..43 {
            let now = day(60 * renewal);
            let before = all.trust_bundle();
            all = all.rotate("shop", now).expect("a renewal");
            assert!(
                before.contains(&all.signing.certificate),
                "renewal {renewal}: the signing CA is not trusted yet"
            );
            assert!(
                all.signing.expires >= unix_seconds(now) + CERTIFICATE_VALIDITY_SECONDS,
                "renewal {renewal}"
            );
            signed.push((all.signing.certificate.clone(), unix_seconds(now) + CERTIFICATE_VALIDITY_SECONDS));
            // Nodes may still present the certificate from the previous renewal.
            if let Some((last, _)) = signed.iter().rev().nth(1) {
                assert!(all.trust_bundle().contains(last), "renewal {renewal}");
            }
            changes.push(all.trust_bundle().matches("BEGIN").count());
        }
        assert_ne!(all.signing, first);
        assert_eq!(changes.iter().max(), Some(&2));
        assert_eq!(changes.last(), Some(&1), "{changes:?}");
    }

    #[test]
    fn rotation_steps_are_at_least_a_day_apart() {
        let mut all = CertificateAuthorities::new("shop", day(0)).expect("an authority");
        for _ in 0..3 {
            all = all.rotate("shop", day(1000)).expect("a renewal");
            assert!(all.next.is_some());
        }
        assert!(all.rotate("shop", day(1001)).expect("a renewal").former.is_some());
    }

    #[test]
    fn expired_ca_is_replaced_immediately() {
        let all = CertificateAuthorities::new("shop", day(0)).expect("an authority");
        let new = all.clone().rotate("shop", day(1200)).expect("a renewal");
        assert!(new.signing != all.signing && new.next.is_none() && new.former.is_none());
    }
}
