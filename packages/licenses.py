"""Prints the licence texts of all Rust dependencies of the released binaries.

usage: licenses.py [TARGET] > THIRD-PARTY-LICENSES
"""

import json
import re
import shutil
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
RELEASED_PACKAGES = ("node", "operator")
LICENSE_FILE = re.compile(r"licen[cs]e|copying|copyright|notice|unlicense", re.IGNORECASE)
WITHOUT_CARGO = (
    "The licence texts of the Rust dependencies are missing, because Cargo was not installed when this was packaged. "
    "Do not distribute this image. Build it on a host with Rust for that."
)


def dependencies() -> list[dict[str, Any]]:
    """Returns the third-party packages that the released packages link, sorted by name."""
    host = subprocess.check_output(["rustc", "--print", "host-tuple"], cwd=ROOT, text=True).strip()
    platform = sys.argv[1] if len(sys.argv) > 1 else host
    command = ["cargo", "metadata", "--quiet", "--format-version=1", "--locked", f"--filter-platform={platform}"]
    metadata = json.loads(subprocess.check_output(command, cwd=ROOT))
    packages = {package["id"]: package for package in metadata["packages"]}
    edges = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    pending = [member for member in metadata["workspace_members"] if packages[member]["name"] in RELEASED_PACKAGES]
    linked: set[str] = set()
    while pending:
        current = pending.pop()
        if current not in linked:
            linked.add(current)
            # Build and development dependencies have a kind; normal ones do not.
            pending += [edge["pkg"] for edge in edges[current] if any(not use["kind"] for use in edge["dep_kinds"])]
    third_party = [packages[package] for package in linked if packages[package]["source"]]
    return sorted(third_party, key=lambda package: (package["name"], package["version"]))


def main() -> None:
    # PREBUILT=1 needs no Rust, but only Cargo can fetch the texts.
    if not shutil.which("cargo"):
        print(WITHOUT_CARGO)
        print(f"warning: {WITHOUT_CARGO}", file=sys.stderr)
        return
    users: dict[str, list[str]] = defaultdict(list)
    print("Borealis links the following Rust packages. Their licence texts follow the list.\n")
    for package in dependencies():
        name = f"{package['name']} {package['version']}"
        files = [
            path
            for path in sorted(Path(package["manifest_path"]).parent.iterdir())
            if path.is_file() and LICENSE_FILE.match(path.name)
        ]
        if not files and not package["license"]:
            sys.exit(f"{name} declares no licence")
        print(f"{name}: {package['license'] or 'see below'} ({package['repository'] or 'no repository given'})")
        for path in files:
            users[path.read_text(errors="replace").strip()].append(name)
    for text, names in users.items():
        print(f"\n{'=' * 80}\n{', '.join(names)}\n{'=' * 80}\n\n{text}")


main()
