//! Selects the proxy for a URL from `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, without I/O.

use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Uri};
use percent_encoding::percent_decode_str;

use crate::endpoint::{host_address, parse_url};
use crate::environment::Environment;

/// Destinations that never use a proxy: loopback and link-local addresses, and the IPv6 addresses of EC2's
/// local services. A proxy would reach its own host there, and so obtain its own credentials.
const LOCAL_DESTINATIONS: &str = "localhost,127.0.0.0/8,::1,169.254.0.0/16,fe80::/10,fd00:ec2::/32";

/// The message omits the variable's value, which may contain a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0} must have the form http://[USER:PASSWORD@]HOST[:PORT]; https:// and SOCKS proxies are not supported"
)]
pub(super) struct InvalidProxy(&'static str);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Proxy {
    /// The proxy's URL, without a user name and password.
    pub(super) url: Uri,
    pub(super) authorization: Option<HeaderValue>,
}

/// An invalid proxy fails only the requests that would use it.
#[derive(Debug, Default)]
pub(crate) struct ProxySettings {
    http: Option<Result<Proxy, InvalidProxy>>,
    https: Option<Result<Proxy, InvalidProxy>>,
    pub(super) exceptions: Vec<ProxyException>,
}

impl ProxySettings {
    /// Reads the variables. As in curl, the lowercase spellings take precedence.
    pub(crate) fn from_environment(environment: &Environment) -> ProxySettings {
        let get = |names: [&'static str; 2]| {
            names.into_iter().find_map(|name| Some((name, environment.get(name)?)))
        };
        let proxy = |names| get(names).map(|(name, text)| Proxy::parse(text).ok_or(InvalidProxy(name)));
        let listed = get(["no_proxy", "NO_PROXY"]).map_or("", |(_, text)| text);
        let entries = LOCAL_DESTINATIONS.split(',').chain(listed.split([',', ' ']));
        ProxySettings {
            http: proxy(["http_proxy", "HTTP_PROXY"]),
            https: proxy(["https_proxy", "HTTPS_PROXY"]),
            exceptions: entries.filter(|entry| !entry.is_empty()).map(ProxyException::parse).collect(),
        }
    }

    /// Returns the proxy for requests to `url`, or `None` if they use a direct connection.
    pub(super) fn select(&self, url: &Uri) -> Result<Option<&Proxy>, InvalidProxy> {
        let proxy = if is_https(url) { &self.https } else { &self.http };
        let proxy =
            proxy.as_ref().filter(|_| !self.exceptions.iter().any(|exception| exception.matches(url)));
        proxy.map(|proxy| proxy.as_ref().map_err(InvalidProxy::clone)).transpose()
    }
}

pub(super) fn is_https(url: &Uri) -> bool {
    url.scheme_str() == Some("https")
}

impl Proxy {
    fn parse(text: &str) -> Option<Proxy> {
        let (scheme, rest) = text.trim().split_once("://").unwrap_or(("http", text.trim()));
        let (login, address) = rest.rsplit_once('@').unwrap_or(("", rest));
        let url = parse_url(&format!("http://{address}")).filter(|_| scheme.eq_ignore_ascii_case("http"))?;
        if login.is_empty() {
            return Some(Proxy { url, authorization: None });
        }
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let encoded = STANDARD.encode(Vec::from_iter(percent_decode_str(&format!("{user}:{password}"))));
        let mut authorization = HeaderValue::from_str(&format!("Basic {encoded}")).ok()?;
        authorization.set_sensitive(true);
        Some(Proxy { url, authorization: Some(authorization) })
    }
}

/// An entry of `NO_PROXY`.
#[derive(Debug)]
pub(super) struct ProxyException {
    hosts: HostPattern,
    port: Option<u16>,
}

#[derive(Debug)]
enum HostPattern {
    Any,
    /// A domain and all its subdomains.
    Domain(String),
    Network {
        address: IpAddr,
        prefix_bits: u32,
    },
}

impl ProxyException {
    fn parse(entry: &str) -> ProxyException {
        // The last group of an IPv6 address without brackets is not a port.
        let with_port = entry.rsplit_once(':').filter(|(host, _)| host.ends_with(']') || !host.contains(':'));
        let with_port = with_port.and_then(|(host, port)| Some((host, Some(port.parse().ok()?))));
        let (host, port) = with_port.unwrap_or((entry, None));
        let (address, prefix_bits) = host.split_once('/').unwrap_or((host, "128"));
        let hosts = match (address.trim_matches(['[', ']']).parse(), prefix_bits.parse()) {
            (Ok(address), Ok(prefix_bits)) => HostPattern::Network { address, prefix_bits },
            _ if host == "*" => HostPattern::Any,
            _ => HostPattern::Domain(host.trim_start_matches('*').trim_matches('.').to_ascii_lowercase()),
        };
        ProxyException { hosts, port }
    }

    fn matches(&self, url: &Uri) -> bool {
        let port = url.port_u16().unwrap_or(if is_https(url) { 443 } else { 80 });
        let host_matches = match (&self.hosts, host_address(url)) {
            (HostPattern::Any, _) => true,
            (HostPattern::Domain(domain), None) => {
                let host = url.host().unwrap_or_default().trim_end_matches('.').to_ascii_lowercase();
                host.strip_suffix(domain.as_str()).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
            }
            (HostPattern::Network { address, prefix_bits }, Some(host)) => match (address, host) {
                (IpAddr::V4(network), IpAddr::V4(host)) => {
                    (network.to_bits() ^ host.to_bits()).leading_zeros() >= (*prefix_bits).min(32)
                }
                (IpAddr::V6(network), IpAddr::V6(host)) => {
                    (network.to_bits() ^ host.to_bits()).leading_zeros() >= (*prefix_bits).min(128)
                }
                _ => false,
            },
            _ => false,
        };
        host_matches && self.port.is_none_or(|expected| expected == port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(variables: &[(&str, &str)], url: &str) -> Result<Option<Proxy>, InvalidProxy> {
        let settings = ProxySettings::from_environment(&variables.iter().copied().collect());
        settings.select(&url.parse().expect("a URL")).map(Option::<&Proxy>::cloned)
    }

    #[test]
    fn scheme_selects_the_variable_and_lowercase_takes_precedence() {
        let variables =
            [("HTTPS_PROXY", "http://a:1"), ("https_proxy", "b:2"), ("HTTP_PROXY", "http://c:3/")];
        let proxy = |url| select(&variables, url).expect("valid").expect("a proxy").url.to_string();
        assert_eq!([proxy("https://s3.example"), proxy("http://s3.example")], ["http://b:2/", "http://c:3/"]);
        assert_eq!(select(&variables[..2], "http://s3.example"), Ok(None));
    }

    #[test]
    fn no_proxy_matches_domains_addresses_networks_and_ports() {
        for (list, url, direct) in [
            ("*", "https://s3.example", true),
            ("other, S3.Example", "https://shop.s3.example", true),
            (".example", "https://s3.example", true),
            ("*.example", "https://s3.example", true),
            ("3.example", "https://s3.example", false),
            (",", "https://s3.example", false),
            ("s3.example:443", "https://s3.example", true),
            ("s3.example:9000", "https://s3.example", false),
            ("192.0.2.0/25", "https://192.0.2.127", true),
            ("192.0.2.0/25", "https://192.0.2.128", false),
            ("192.0.2.1:9000", "https://192.0.2.1:9000", true),
            ("2.1", "https://192.0.2.1", false),
            ("2001:db8::1", "https://[2001:db8::1]", true),
            ("[2001:db8::1]:9000", "https://[2001:db8::1]", false),
            ("2001:db8::/32", "https://[2001:db8:5::1]", true),
        ] {
            let proxy = select(&[("HTTPS_PROXY", "proxy:3128"), ("NO_PROXY", list)], url).expect("valid");
            assert_eq!(proxy.is_none(), direct, "{list} {url}");
        }
    }

    #[test]
    fn local_destinations_never_use_a_proxy() {
        for host in [
            "localhost:80",
            "127.0.0.2",
            "[::1]",
            "169.254.169.254",
            "169.254.170.23",
            "[fd00:ec2::23]",
            "[fe80::1]",
        ] {
            assert_eq!(
                select(&[("HTTP_PROXY", "proxy:3128")], &format!("http://{host}/")),
                Ok(None),
                "{host}"
            );
        }
    }

    #[test]
    fn unsupported_proxy_fails_only_the_requests_that_need_it() {
        for value in ["socks5://user:secret@proxy:1080", "https://proxy", "http://", "http://proxy:port"] {
            let variables = [("HTTPS_PROXY", value)];
            assert_eq!(select(&variables, "https://s3.example"), Err(InvalidProxy("HTTPS_PROXY")), "{value}");
            assert_eq!(select(&variables, "https://localhost"), Ok(None));
        }
    }

    #[test]
    fn password_is_decoded_and_never_printed() {
        let proxy = select(&[("HTTP_PROXY", "http://me:p%40ss+%@proxy:3128")], "http://s3.example");
        let proxy = proxy.expect("valid").expect("a proxy");
        let encoded = STANDARD.encode("me:p@ss+%");
        assert!(!format!("{proxy:?}").contains(&encoded) && proxy.url == "http://proxy:3128/");
        assert_eq!(proxy.authorization.expect("a login"), format!("Basic {encoded}"));
    }
}
