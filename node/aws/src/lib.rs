//! An implementation of the Amazon RDS API, as used by `aws rds`, the AWS SDKs and Terraform, backed by real
//! clusters.
//!
//! A request is a form (`fields`), a response is XML (`xml`), and an error has a code that clients act on
//! (`error`). `actions` lists the supported actions. A [`platform`] runs the clusters. Data that the platform
//! does not know about, such as tags, is persisted separately (`metadata`), for example in a file. `events`
//! derives RDS events from changes to the clusters.
//!
//! Invariants:
//! - A field that an action does not support is rejected, never ignored.
//! - Actions on the same resource run one at a time, and all others run concurrently (`service`).
//! - An action's changes are saved before the response is sent (`persistence`).
//! - A retried request is executed once and gets the same response.
//!
//! Signatures are verified if access keys are configured (`signature`). Without keys, any client that can
//! reach the port is trusted. A signature header is still required, which keeps out web pages open in a local
//! browser.

#![allow(missing_docs, reason = "only items whose name and type are not self-explanatory are documented")]

mod actions;
mod backtrack;
mod call_context;
mod clusters;
mod data_api;
mod deletion_protection;
mod endpoints;
mod error;
mod events;
mod http;
mod informational_actions;
mod instances;
pub mod metadata;
mod parameter_and_subnet_groups;
mod persistence;
pub mod platform;
mod query_fields;
mod random;
mod secrets;
mod service;
mod signature;
mod snapshots;
mod tags;
#[cfg(test)]
mod tests;
mod xml;

pub use actions::actions_markdown_table;
pub use http::serve;
pub use service::RdsService;
pub use signature::AccessKeys;
