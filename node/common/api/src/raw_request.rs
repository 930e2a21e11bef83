//! Formats node API requests as HTTP/1.0 text. These methods remain only because earlier releases of the
//! `crds` crate exported them; new code uses the HTTP client in this crate.

use serde::Serialize;

use crate::{BaseBackupRequest, InstanceSettings, RestorePointRequest, SnapshotRequest, StepDownRequest};

impl StepDownRequest {
    /// Returns the complete HTTP request for the node at `host`.
    #[doc(hidden)]
    pub fn http(&self, host: &str, authorization: &str) -> String {
        format_post_request("resign", self, host, authorization)
    }
}

impl BaseBackupRequest {
    /// Returns the complete HTTP request for the node at `host`.
    #[doc(hidden)]
    pub fn http(&self, host: &str) -> String {
        format_post_request("seed", self, host, "none")
    }
}

impl RestorePointRequest {
    /// Returns the complete HTTP request for the node at `host`.
    #[doc(hidden)]
    pub fn http(&self, host: &str) -> String {
        format_post_request("moment", self, host, "none")
    }
}

impl SnapshotRequest {
    /// Returns the complete HTTP request for the node at `host`.
    #[doc(hidden)]
    pub fn http(&self, host: &str, authorization: &str) -> String {
        format_post_request("snapshot", self, host, authorization)
    }
}

impl InstanceSettings {
    /// Returns the complete HTTP request for the node at `host`.
    #[doc(hidden)]
    pub fn http(&self, host: &str, authorization: &str) -> String {
        format_post_request("settings", self, host, authorization)
    }
}

fn format_post_request(path: &str, body: &impl Serialize, host: &str, authorization: &str) -> String {
    let body = serde_json::to_string(body).expect("request bodies serialize to JSON");
    let length = body.len();
    format!(
        "POST /v1/{path} HTTP/1.0\r\nHost: {host}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\nAuthorization: {authorization}\r\n\r\n{body}"
    )
}
