"""The storage of e2e/cluster where volumes can be copied: makes those that a class of this name asks for, and keeps VolumeSnapshots.

    volumes.py FOLDER NODES

FOLDER/nodeN/ is the disk of the machine bnodeN. A copy is taken file by file while its source is written to, which asks more of
whoever reads it than a real one.
"""

import datetime as dt
import json
import pathlib
import subprocess
import sys
import time
from typing import Any

NAME = "copying"
FOLDER, NODES = pathlib.Path(sys.argv[1]), int(sys.argv[2])
SNAPSHOTS = FOLDER / "snapshots"


def kubectl(*arguments: str, document: object = None) -> str:
    text = None if document is None else json.dumps(document)
    return subprocess.run(("kubectl", *arguments), input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def all_of(kind: str) -> list[dict[str, Any]]:
    items: list[dict[str, Any]] = json.loads(kubectl("get", kind, "--all-namespaces", "--output=json"))["items"]
    return items


def copy(source: pathlib.Path, to: pathlib.Path) -> None:
    """What vanishes meanwhile is left out."""
    subprocess.run(
        ("cp", "--archive", "--reflink=auto", f"{source}/.", str(to)), stderr=subprocess.DEVNULL, check=False
    )


def place(claim: dict[str, Any]) -> tuple[int, pathlib.Path]:
    """Of a StatefulSet's claims one is on each machine."""
    ordinal = claim["metadata"]["name"].rsplit("-", 1)[1]
    node = int(ordinal) % NODES + 1
    return node, FOLDER / f"node{node}" / NAME / claim["metadata"]["uid"]


def provide(claim: dict[str, Any]) -> None:
    metadata, spec = claim["metadata"], claim["spec"]
    node, disk = place(claim)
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


def keep(snapshot: dict[str, Any], claims: list[dict[str, Any]]) -> None:
    metadata = snapshot["metadata"]
    wanted = (metadata["namespace"], snapshot["spec"]["source"]["persistentVolumeClaimName"])
    source = next(one for one in claims if (one["metadata"]["namespace"], one["metadata"]["name"]) == wanted)
    kept = SNAPSHOTS / metadata["uid"]
    kept.mkdir(parents=True, exist_ok=True)
    copy(place(source)[1], kept)
    now = dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    size = source["spec"]["resources"]["requests"]["storage"]
    status = {"readyToUse": True, "creationTime": now, "restoreSize": size}
    status["boundVolumeSnapshotContentName"] = f"snapcontent-{metadata['uid']}"
    patch = json.dumps({"status": status})
    own = ("--namespace", metadata["namespace"], "patch", "volumesnapshot", metadata["name"])
    kubectl(*own, "--subresource=status", "--type=merge", "--patch", patch)


def look() -> None:
    claims = [one for one in all_of("persistentvolumeclaims") if one["spec"].get("storageClassName") == NAME]
    for claim in claims:
        if claim["status"]["phase"] == "Pending" and "volumeName" not in claim["spec"]:
            provide(claim)
    if not kubectl("api-resources", "--api-group=snapshot.storage.k8s.io", "--no-headers"):
        return
    for snapshot in all_of("volumesnapshots"):
        if not snapshot.get("status", {}).get("readyToUse"):
            keep(snapshot, claims)


def main() -> None:
    while True:
        try:
            look()
        except subprocess.CalledProcessError as error:
            # Whatever was not there, or has just changed, is looked at again.
            print(error, file=sys.stderr)
        time.sleep(0.5)


main()
