//! Tests of the `kubectl aurora` binary against a fake `kubectl`. `make e2e` tests the plugin on Kubernetes.

mod fake_kubectl;
mod kill;
mod port_forward;
mod refusals;
mod timed_faults;
