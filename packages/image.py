"""How a container image is written as an archive that Docker, podman, containerd and kind load."""

import hashlib
import io
import json
import platform
import tarfile
from pathlib import Path
from typing import Any


def save(out: Path, names: list[str], files: bytes, config: dict[str, Any]) -> None:
    """An image with one layer: the files, as an archive."""
    digest = hashlib.sha256(files).hexdigest()
    architecture = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
    about = json.dumps(
        {
            "architecture": architecture,
            "os": "linux",
            "config": config,
            # podman cannot build on an image whose history does not match its layers.
            "history": [{"created": "1970-01-01T00:00:00Z"}],
            "rootfs": {"type": "layers", "diff_ids": ["sha256:" + digest]},
        }
    ).encode()
    about_name = hashlib.sha256(about).hexdigest() + ".json"
    manifest = json.dumps([{"Config": about_name, "RepoTags": names, "Layers": [digest + "/layer.tar"]}]).encode()
    with tarfile.open(out, "w") as archive:
        for path, data in ((digest + "/layer.tar", files), (about_name, about), ("manifest.json", manifest)):
            entry = tarfile.TarInfo(path)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
