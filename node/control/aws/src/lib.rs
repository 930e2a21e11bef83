//! An implementation of the Amazon RDS API, as used by `aws rds`, the AWS SDKs and Terraform, backed by real
//! clusters.
//!
//! A request is a form (`query_fields`), a response is XML (`xml`), and an error has a code that clients act on
//! (`error`). `actions` lists the supported actions. A [`platform`] runs the clusters. Data that the platform
//! does not know about, such as tags, is persisted separately (`metadata`), for example in a file. `events`
//! derives RDS events from changes to the clusters.
//!
//! Invariants:
//! - Each field in AWS's service model (`model`) takes effect, is refused with a reason, or is listed in the manual
//!   as having no effect (`field_policy`).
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
mod cluster_settings;
mod clusters;
mod data_api;
mod deletion_protection;
mod deployments;
mod ec2;
mod endpoints;
mod engine;
mod error;
mod events;
mod field_policy;
mod formulas;
mod http;
mod informational_actions;
mod instances;
pub mod metadata;
mod model;
mod parameter_groups;
mod persistence;
pub mod platform;
mod query_fields;
mod random;
mod secrets;
mod server_parameters;
mod service;
mod signature;
mod snapshots;
mod subnet_groups;
mod tags;
#[cfg(test)]
mod tests;
mod xml;

pub use actions::actions_markdown_table;
pub use http::serve;
pub use service::RdsService;
pub use signature::AccessKeys;
