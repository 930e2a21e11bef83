import pytest

from fixtures.kubernetes.order_service import load_order_service_image


@pytest.fixture(scope="session", autouse=True)
def order_service_image(kubernetes):  # noqa: ARG001 - Kubernetes must be up.
    load_order_service_image()
