"""A second Helm release of the operator."""

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.images import IMAGE
from fixtures.kubernetes.kubectl import NAMESPACE, OPERATOR_NAMESPACE, kubectl
from fixtures.kubernetes.operator_release import helm, install_operator
from fixtures.paths import CHARTS

DEFINITION = "crd/auroraclusters.borealis.dev"


def try_second_release(namespace, *options):
    repository = f"image.repository={IMAGE.rpartition(':')[0]}"
    helm(
        "install",
        "second",
        CHARTS / "borealis-operator",
        "-n",
        namespace,
        "--dry-run=server",
        "--set",
        repository,
        *options,
    )


def assign_definition(release, namespace):
    owner = (f"meta.helm.sh/release-name={release}", f"meta.helm.sh/release-namespace={namespace}")
    kubectl("annotate", "--overwrite", DEFINITION, *owner)


def test_second_operator_in_one_namespace_is_refused():
    with fails_with(f"the release borealis already runs an operator in the namespace {OPERATOR_NAMESPACE}"):
        try_second_release(OPERATOR_NAMESPACE)


def test_operator_in_another_namespace_shares_the_definition():
    try_second_release(NAMESPACE, "--set", f"watchNamespace={NAMESPACE}")


@pytest.mark.usefixtures("namespace")
def test_definition_of_another_version_must_be_handed_over_or_upgraded():
    kubectl("label", "--overwrite", DEFINITION, "app.kubernetes.io/managed-by=Helm")
    kubectl("annotate", "--overwrite", DEFINITION, "borealis.dev/fingerprint=another")
    try:
        with fails_with(f"belongs to the release borealis in the namespace {OPERATOR_NAMESPACE}"):
            try_second_release(NAMESPACE)
        assign_definition("second", NAMESPACE)
        try_second_release(NAMESPACE, "--set", f"watchNamespace={NAMESPACE}")
    finally:
        assign_definition("borealis", OPERATOR_NAMESPACE)
        install_operator()
    try_second_release(NAMESPACE, "--set", f"watchNamespace={NAMESPACE}")
