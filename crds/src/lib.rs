//! Types, validation and object names shared by the operator, the playground and the nodes. This crate does
//! no network I/O.
//!
//! It always provides the manifest ([`cluster`], [`manifest`]). The `k8s` feature adds the CRDs ([`resource`]), the
//! cluster's status ([`status`]), and the resources for snapshots and backtracks ([`operations`]) and for deployments
//! ([`blue_green`]).

pub mod auto_pause;
pub mod backup;
#[cfg(feature = "k8s")]
pub mod blue_green;
pub mod bootstrap;
pub mod certificates;
pub mod cluster;
pub mod conditions;
pub mod endpoints;
pub mod maintenance;
pub mod manifest;
pub mod names;
mod node_ports;
pub mod node_tls;
#[cfg(feature = "k8s")]
pub mod operations;
pub mod pod_settings;
pub mod quantity;
pub mod realism;
pub mod replication;
#[cfg(feature = "k8s")]
pub mod resource;
pub mod rules;
pub mod scheduling;
pub mod setup;
pub mod snapshots;
#[cfg(feature = "k8s")]
pub mod status;
pub mod target_time;
pub mod tls;
pub mod validate;

pub use auto_pause::AutoPause;
