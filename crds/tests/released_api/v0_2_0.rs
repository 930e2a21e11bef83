//! The items that release 352d208 (0.2.0) added.

use crds::*;

#[allow(unused_imports, reason = "the compiler checks that the items exist")]
mod items {
    use crds::cluster::ENGINE_VERSION_PARAMETER;
    use crds::realism::has_aurora_failures;
}

/// The compiler checks this function; it is never called.
const _: fn() = || {
    has_fields!(cluster::AuroraClusterSpec: engine_version);
    has_fields!(realism::RealismSpec: aurora_failures aurora_defaults);
    has_methods!(cluster::AuroraClusterSpec: selected_engine_version);
};

#[test]
fn conditions_and_parameters_keep_their_spellings() {
    prints_as_variant_name!(conditions::ConditionType: Initialized);
    assert_eq!(cluster::ENGINE_VERSION_PARAMETER, "borealis_engine_version");
}
