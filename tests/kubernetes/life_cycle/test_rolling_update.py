"""Changes of parameters, the image and TLS under load. The new image has the same programs under another tag."""

import pytest

from fixtures.commands import fails_with
from fixtures.kubernetes.clients import WriteLoad, create_load_table
from fixtures.kubernetes.cluster import Cluster, example_manifest
from fixtures.kubernetes.images import IMAGE, image_with_tag, load_borealis_image
from fixtures.kubernetes.kubectl import aurora, kubectl
from fixtures.kubernetes.updates import assert_parameters_change_in_place
from fixtures.paths import BINARIES
from fixtures.waiting import attempts


def encryption_modes(cluster):
    return {kubectl.node_status(pod).get("between_nodes") or "Disabled" for pod in cluster.pod_uids()}


def wait_for_pods(cluster, image, encryption):
    for attempt in attempts(400):
        with attempt:
            cluster.assert_ready()
            assert cluster.images() == {image}
            assert encryption_modes(cluster) == {encryption}


@pytest.mark.own_image
@pytest.mark.usefixtures("namespace")
def test_rolling_updates_lose_no_write():
    next_image = image_with_tag("next")
    load_borealis_image(next_image, BINARIES / "borealis")
    manifest = example_manifest("single-master")
    # The test replaces each pod six times.
    manifest["spec"]["storage"]["nodes"] = 3
    shop = Cluster.start(manifest)
    create_load_table(shop)
    assert shop.field("spec.image") == IMAGE
    preferred_writer = shop.first_replica()

    with WriteLoad(shop) as load:
        assert_parameters_change_in_place(shop, preferred_writer)

        pods = shop.pod_uids()
        with fails_with("shop-storage-2 fails to start"):
            aurora("upgrade", "-c", "shop", "--image", image_with_tag("wrong"))
        assert len(shop.pod_uids().items() - pods.items()) == 1, "a wrong image must stop at the first pod"

        epoch = shop.field("status.epoch")
        aurora("upgrade", "-c", "shop", "--image", next_image)
        assert shop.images() == {next_image}
        assert shop.field("status.epoch") == epoch + 1, "an upgrade must cause one failover"
        assert shop.writer == preferred_writer

        assert encryption_modes(shop) == {"Required"}
        shop.patch(tls={"betweenNodes": "Disabled"})
        wait_for_pods(shop, next_image, "Disabled")
        load.stop()

    # Both in one change, and without load.
    shop.patch(image=IMAGE, tls={"betweenNodes": "Required"})
    wait_for_pods(shop, IMAGE, "Required")
    shop.delete()
