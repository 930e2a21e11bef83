//! The URLs of a bucket and of AWS's services.

use std::net::IpAddr;

use http::Uri;

use crate::{BucketLocation, ObjectStoreError, RootCause};

const DEFAULT_REGION: &str = "us-east-1";

impl BucketLocation {
    /// Returns the bucket's region. `AWS_REGION` is not used, because EKS sets it to the region of the pod.
    pub(crate) fn region_or_default(&self) -> &str {
        self.region.as_deref().unwrap_or(DEFAULT_REGION)
    }

    /// Returns the URL to which object keys are appended. Amazon S3 is addressed in virtual-hosted style,
    /// unless its wildcard certificate cannot match the bucket's name. Other endpoints are addressed in path
    /// style, which needs no DNS record for each bucket.
    pub(crate) fn base_url(&self) -> Result<String, ObjectStoreError> {
        let invalid = |text: String| ObjectStoreError::InvalidConfig(RootCause(text));
        let (bucket, region) = (&self.bucket, self.region_or_default());
        let url = match &self.endpoint {
            Some(endpoint) => format!("{}/{bucket}", endpoint.trim_end_matches('/')),
            None => {
                let host = amazon_host("s3", region);
                let host = host.ok_or_else(|| invalid(format!("{region:?} is not the name of a region")))?;
                if is_dns_label(bucket) {
                    format!("https://{bucket}.{host}")
                } else {
                    format!("https://{host}/{bucket}")
                }
            }
        };
        if parse_url(&url).is_none() {
            return Err(invalid(format!("{url:?} is not a valid http:// or https:// URL")));
        }
        Ok(url)
    }
}

fn is_dns_label(text: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
}

/// Returns the host of an AWS service in a region, or `None` if `region` cannot be the name of a region.
pub(crate) fn amazon_host(service: &str, region: &str) -> Option<String> {
    let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
    is_dns_label(region).then(|| format!("{service}.{region}.{domain}"))
}

/// Parses an `http://` or `https://` URL that has a host and, if it has a port, a valid one.
pub(crate) fn parse_url(text: &str) -> Option<Uri> {
    let url: Uri = text.parse().ok()?;
    let host = url.host().filter(|host| !host.is_empty())?;
    let has_valid_port = url.port_u16().is_some() || url.authority()?.as_str().ends_with(host);
    (has_valid_port && matches!(url.scheme_str(), Some("http" | "https"))).then_some(url)
}

/// Returns a URL's host if it is an IP address. Host names are not resolved.
pub(crate) fn host_address(url: &Uri) -> Option<IpAddr> {
    url.host()?.trim_matches(['[', ']']).parse().ok().map(|address: IpAddr| address.to_canonical())
}

pub(crate) fn is_loopback(url: &Uri) -> bool {
    url.host() == Some("localhost") || host_address(url).is_some_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amazon_buckets_are_virtual_hosted_and_other_endpoints_use_paths() {
        let url = |bucket: &str, region: Option<&str>, endpoint: Option<&str>| {
            let (region, endpoint) = (region.map(str::to_owned), endpoint.map(str::to_owned));
            BucketLocation { bucket: bucket.to_owned(), prefix: None, endpoint, region }.base_url().ok()
        };
        for (bucket, region, endpoint, expected) in [
            ("shop", None, None, Some("https://shop.s3.us-east-1.amazonaws.com")),
            ("shop", Some("cn-north-1"), None, Some("https://shop.s3.cn-north-1.amazonaws.com.cn")),
            ("a.b", Some("eu-west-1"), None, Some("https://s3.eu-west-1.amazonaws.com/a.b")),
            ("Old_Name", None, None, Some("https://s3.us-east-1.amazonaws.com/Old_Name")),
            ("shop", Some("Any_1"), Some("http://[::1]:9000/s3/"), Some("http://[::1]:9000/s3/shop")),
            ("shop", Some("example.org/"), None, None),
            ("shop", None, Some("http://a b"), None),
            ("shop", None, Some("http://store:99999"), None),
            ("shop", None, Some("store:9000"), None),
        ] {
            assert_eq!(url(bucket, region, endpoint).as_deref(), expected);
        }
    }
}
