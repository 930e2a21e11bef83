"""Makes a container image (an archive that `docker load` and `podman load` take) without Docker.

usage: archive.py FOLDER OUT.tar NAME...

The image holds the files of FOLDER. What it runs, and how, stands in the last part of the Dockerfile. Equal inputs give
equal images.
"""

import io
import json
import shlex
import sys
import tarfile
from pathlib import Path
from typing import Any

from image import save

DOCKERFILE = Path(__file__).parent.parent / "Dockerfile"
SECOND_NS = 1_000_000_000


def configuration(text: str) -> dict[str, Any]:
    """What the last FROM of a Dockerfile is followed by, in the words of an image."""
    last = text.replace("\\\n", " ").rsplit("\nFROM ", 1)[1].splitlines()[1:]
    config: dict[str, Any] = {"Env": [], "ExposedPorts": {}, "Volumes": {}}
    for line in last:
        word, _, rest = line.partition(" ")
        match word:
            case "ENV":
                config["Env"] += shlex.split(rest)
            case "EXPOSE":
                config["ExposedPorts"] |= {f"{port}/tcp": {} for port in rest.split()}
            case "VOLUME":
                config["Volumes"] |= {path: {} for path in json.loads(rest)}
            case "ENTRYPOINT":
                config["Entrypoint"] = json.loads(rest)
            case "CMD":
                config["Cmd"] = json.loads(rest)
            case "HEALTHCHECK":
                options, _, command = rest.partition(" CMD ")
                check: dict[str, Any] = {"Test": ["CMD", *json.loads(command)]}
                for option in options.split():
                    name, _, value = option.removeprefix("--").partition("=")
                    name = "".join(part.capitalize() for part in name.split("-"))
                    check[name] = int(value.removesuffix("s")) * (SECOND_NS if value.endswith("s") else 1)
                config["Healthcheck"] = check
            case "" | "#" | "COPY":
                pass
            case _:
                sys.exit(f"{DOCKERFILE} says {word}, which this program does not know")
    return config


def layer(folder: Path) -> bytes:
    """The files as an archive that says nothing of this machine."""

    def plain(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = entry.mtime = 0
        entry.uname = entry.gname = ""
        return entry

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path in sorted(folder.rglob("*")):
            archive.add(path, str(path.relative_to(folder)), recursive=False, filter=plain)
    return packed.getvalue()


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    folder, out, names = Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]
    files = layer(folder)
    save(out, names, files, configuration(DOCKERFILE.read_text()))
    print(f"{names[0]}: {len(files) / 1e6:.0f} MB uncompressed, in {out}")


main()
