//! An empty crate that lets `make playground` and `make test` share one build.
//!
//! Cargo derives the features of each dependency from the packages that a command selects, and compiles the dependency
//! again when they differ. Adding `-p workspace-features` to a command selects the features of the whole workspace,
//! except `crds/k8s`, which would make the playground wait for the Kubernetes client. Release builds do not use it.
