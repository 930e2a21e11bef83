//! The names that methods had in earlier releases. Each forwards to the current method. The aliases of types,
//! functions and constants are at the end of their own modules, because Rust cannot declare them elsewhere.

use std::time::{Duration, SystemTime};

use crate::backup::BackupLocation;
use crate::certificates::CertificateError;
use crate::cluster::AuroraClusterSpec;
use crate::endpoints::CustomEndpoint;
use crate::names::ClusterName;
use crate::node_tls::CertificateAuthorities;
use crate::realism::RealismSpec;
use crate::target_time::TargetTime;
use crate::validate::ValidatedCluster;

impl AuroraClusterSpec {
    #[doc(hidden)]
    pub fn goes_back(&self) -> bool {
        self.has_archive()
    }
}

impl BackupLocation {
    #[doc(hidden)]
    pub fn word(self) -> &'static str {
        self.as_str()
    }
}

impl CertificateAuthorities {
    #[doc(hidden)]
    pub fn renewed(self, cluster: &str, now: SystemTime) -> Result<Self, CertificateError> {
        self.rotate(cluster, now)
    }

    #[doc(hidden)]
    pub fn believed(&self) -> String {
        self.trust_bundle()
    }
}

impl ClusterName {
    #[doc(hidden)]
    pub fn is_well_formed(name: &str) -> bool {
        ClusterName::is_valid(name)
    }

    #[doc(hidden)]
    pub fn archive_set(&self) -> String {
        self.archive_stateful_set()
    }
}

impl CustomEndpoint {
    #[doc(hidden)]
    pub fn has(&self, ordinal: u16, writes: bool) -> bool {
        self.includes(ordinal, writes)
    }
}

impl RealismSpec {
    #[doc(hidden)]
    pub fn of_words<'a>(words: impl IntoIterator<Item = &'a str>) -> Result<Option<RealismSpec>, String> {
        RealismSpec::parse_args(words)
    }
}

impl TargetTime {
    #[doc(hidden)]
    pub fn milliseconds(self) -> u64 {
        self.to_unix_ms()
    }
}

impl ValidatedCluster {
    #[doc(hidden)]
    pub fn window(&self) -> Option<Duration> {
        self.effective_backtrack_window()
    }
}
