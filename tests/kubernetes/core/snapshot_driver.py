"""usage: snapshot_driver.py DIRECTORY NODES

A stand-in for a storage driver on tests/local-kubernetes. It provisions the volumes of the class `copying`, and takes their
VolumeSnapshots. DIRECTORY/nodeN is the disk of the node bnodeN. A snapshot is copied file by file while its source
changes, so it is less consistent than a real one.
"""

import datetime as dt
import json
import pathlib
import subprocess
import sys
import time
from typing import Any

NAME = "copying"
DIRECTORY, NODES = pathlib.Path(sys.argv[1]), int(sys.argv[2])
SNAPSHOTS = DIRECTORY / "snapshots"


def kubectl(*arguments: str, document: object = None) -> str:
    text = None if document is None else json.dumps(document)
    return subprocess.run(("kubectl", *arguments), input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def list_resources(kind: str) -> list[dict[str, Any]]:
    items: list[dict[str, Any]] = json.loads(kubectl("get", kind, "--all-namespaces", "--output=json"))["items"]
    return items


def copy(source: pathlib.Path, to: pathlib.Path) -> None:
    """Ignores the files that are deleted during the copy."""
    subprocess.run(
        ("cp", "--archive", "--reflink=auto", f"{source}/.", str(to)), stderr=subprocess.DEVNULL, check=False
    )


def locate_volume(claim: dict[str, Any]) -> tuple[int, pathlib.Path]:
    """Each claim of a StatefulSet is on another node."""
    ordinal = claim["metadata"]["name"].rsplit("-", 1)[1]
    node = int(ordinal) % NODES + 1
    return node, DIRECTORY / f"node{node}" / NAME / claim["metadata"]["uid"]


def provision(claim: dict[str, Any]) -> None:
    metadata, spec = claim["metadata"], claim["spec"]
    node, disk = locate_volume(claim)
    disk.mkdir(parents=True, exist_ok=True)
    if source := spec.get("dataSource"):
        found = kubectl("--namespace", metadata["namespace"], "get", "volumesnapshot", source["name"], "--output=json")
        snapshot = json.loads(found)
        if not snapshot.get("status", {}).get("readyToUse"):
            return
        copy(SNAPSHOTS / snapshot["metadata"]["uid"], disk)
    disk.chmod(0o777)
    machine = {"key": "kubernetes.io/hostname", "operator": "In", "values": [f"bnode{node}"]}
    volume = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": f"{NAME}-{metadata['uid']}"},
        "spec": {
            "capacity": {"storage": spec["resources"]["requests"]["storage"]},
            "accessModes": spec["accessModes"],
            "persistentVolumeReclaimPolicy": "Retain",
            "storageClassName": NAME,
            "claimRef": {name: metadata[name] for name in ("namespace", "name", "uid")},
            "local": {"path": str(disk)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [machine]}]}},
        },
    }
    kubectl("apply", "--filename=-", document=volume)


def take_snapshot(snapshot: dict[str, Any], claims: list[dict[str, Any]]) -> None:
    metadata = snapshot["metadata"]
    key = (metadata["namespace"], snapshot["spec"]["source"]["persistentVolumeClaimName"])
    source = next(one for one in claims if (one["metadata"]["namespace"], one["metadata"]["name"]) == key)
    target = SNAPSHOTS / metadata["uid"]
    target.mkdir(parents=True, exist_ok=True)
    copy(locate_volume(source)[1], target)
    now = dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    size = source["spec"]["resources"]["requests"]["storage"]
    status = {"readyToUse": True, "creationTime": now, "restoreSize": size}
    status["boundVolumeSnapshotContentName"] = f"snapcontent-{metadata['uid']}"
    patch = json.dumps({"status": status})
    command = ("--namespace", metadata["namespace"], "patch", "volumesnapshot", metadata["name"])
    kubectl(*command, "--subresource=status", "--type=merge", "--patch", patch)


def reconcile() -> None:
    claims = [one for one in list_resources("persistentvolumeclaims") if one["spec"].get("storageClassName") == NAME]
    for claim in claims:
        if claim["status"]["phase"] == "Pending" and "volumeName" not in claim["spec"]:
            provision(claim)
    if not kubectl("api-resources", "--api-group=snapshot.storage.k8s.io", "--no-headers"):
        return
    for snapshot in list_resources("volumesnapshots"):
        if not snapshot.get("status", {}).get("readyToUse"):
            take_snapshot(snapshot, claims)


def main() -> None:
    while True:
        try:
            reconcile()
        except subprocess.CalledProcessError as error:
            # The next round retries a resource that was missing or has just changed.
            print(error, file=sys.stderr)
        time.sleep(0.5)


main()
