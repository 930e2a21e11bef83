//! End-to-end tests that use whole clusters as applications do, over MySQL connections.
//!
//! The tests in `tests/kubernetes` run `e2e-client` both in a pod and outside the cluster. `e2e-check`
//! injects random faults into a playground or a cluster on Kubernetes for several minutes, and checks the
//! clients' history with [`consistency_checker`].

pub mod check;
