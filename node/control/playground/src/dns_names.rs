//! Aurora-style DNS names for the endpoints: `shop.cluster-DOMAIN` and `shop.cluster-ro-DOMAIN` for the
//! cluster `shop`, and `shop-0.DOMAIN` for an instance. Aurora-aware drivers find the instances by this
//! pattern.

use std::str::FromStr;

/// The DNS suffix of a playground's endpoint names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Domain(String);

/// The string is not a valid domain.
#[derive(Debug, thiserror::Error)]
#[error(
    "a domain must have at least two dot-separated labels of lower-case letters, digits and hyphens, such as borealis.test"
)]
pub(crate) struct DomainError;

impl FromStr for Domain {
    type Err = DomainError;

    fn from_str(text: &str) -> Result<Domain, DomainError> {
        let is_valid_byte = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        let word = |word: &str| !word.is_empty() && word.bytes().all(is_valid_byte);
        let is_valid = text.contains('.') && text.len() <= 180 && text.split('.').all(word);
        is_valid.then(|| Domain(text.to_owned())).ok_or(DomainError)
    }
}

impl Domain {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
    /// Returns the DNS names of the cluster endpoint and the reader endpoint.
    pub(crate) fn cluster_endpoint_names(&self, cluster: &str) -> [String; 2] {
        [format!("{cluster}.cluster-{}", self.0), format!("{cluster}.cluster-ro-{}", self.0)]
    }
    /// Returns the DNS name of a custom endpoint.
    pub(crate) fn custom_endpoint_name(&self, name: &str) -> String {
        format!("{name}.cluster-custom-{}", self.0)
    }
    pub(crate) fn instance_endpoint_name(&self, name: &str) -> String {
        format!("{name}.{}", self.0)
    }
    /// Returns the names for the server certificate. Wildcards cover the instances and endpoints that are added
    /// or renamed later.
    pub(crate) fn certificate_names(&self, cluster: &str) -> Vec<String> {
        self.cluster_endpoint_names(cluster)
            .into_iter()
            .chain(self.cluster_endpoint_names("*"))
            .chain([self.instance_endpoint_name("*"), self.custom_endpoint_name("*")])
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_names_follow_the_aurora_pattern() {
        let domain: Domain = "borealis.test".parse().expect("a domain");
        let [writer, reader] = domain.cluster_endpoint_names("shop");
        assert_eq!(writer, "shop.cluster-borealis.test");
        assert_eq!(reader, "shop.cluster-ro-borealis.test");
        assert_eq!(domain.instance_endpoint_name("shop-0"), "shop-0.borealis.test");
    }

    #[test]
    fn invalid_domain_is_rejected() {
        for text in ["", "test", "a..b", "A.test", "a.test.", "a b.test"] {
            assert!(text.parse::<Domain>().is_err(), "{text}");
        }
    }
}
