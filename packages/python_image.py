"""Builds the Dockerfile of a Python program without a container engine, for tests on hosts that cannot pull an image.

usage: python_image.py OUT.tar NAME DIRECTORY

This interpreter and its libraries replace the base image. Only the instructions that the examples use are supported,
and any other one is an error. pip must be able to download the program's requirements.
"""

import io
import json
import re
import shlex
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
import venv
from pathlib import Path, PurePosixPath
from typing import Any

from image import save

PREFIX = PurePosixPath("/usr/local")
PACKAGES = PREFIX / "packages"
UNUSED = re.compile(r"/(site-packages|dist-packages|test|idlelib|ensurepip|config-[^/]*)(/|$)|\.opt-\d\.pyc$")


def add(layer: tarfile.TarFile, source: Path, destination: PurePosixPath) -> None:
    def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        entry.uid, entry.gid, entry.mode = 0, 0, 0o755
        return None if UNUSED.search(entry.name) else entry

    layer.add(source, str(destination), filter=normalize)


def add_interpreter(layer: tarfile.TarFile) -> None:
    standard_library = Path(sysconfig.get_path("stdlib"))
    add(layer, Path(sys.executable), PREFIX / "bin/python3")
    add(layer, standard_library, PREFIX / "lib" / standard_library.name)
    binaries = [Path(sys.executable), *standard_library.glob("lib-dynload/*.so")]
    linked = subprocess.check_output(["ldd", *binaries], text=True)
    libraries = {Path(path).name: Path(path) for path in re.findall(r"=> (/\S+)", linked)}
    # glibc loads libgcc only when a thread exits, so ldd does not list it.
    libraries["libgcc_s.so.1"] = libraries["libc.so.6"].with_name("libgcc_s.so.1")
    for name, library in libraries.items():
        add(layer, library, PREFIX / "lib" / name)
    for loader in set(re.findall(r"^\s+(/\S+) \(", linked, re.MULTILINE)):
        add(layer, Path(loader), PurePosixPath(loader))


def add_requirements(layer: tarfile.TarFile, directory: Path, pip_arguments: list[str]) -> None:
    with tempfile.TemporaryDirectory() as temporary:
        venv.create(temporary, with_pip=True)
        packages = Path(temporary, "packages")
        options = ["--quiet", "--disable-pip-version-check", "--target", str(packages)]
        subprocess.run([f"{temporary}/bin/pip", *pip_arguments, *options], cwd=directory, check=True)
        add(layer, packages, PACKAGES)


def build(layer: tarfile.TarFile, directory: Path) -> dict[str, Any]:
    """Add the files to the layer, and return the image's configuration."""
    variables = [
        f"PATH={PREFIX}/bin",
        f"LD_LIBRARY_PATH={PREFIX}/lib",
        f"PYTHONHOME={PREFIX}",
        f"PYTHONPATH={PACKAGES}",
    ]
    config: dict[str, Any] = {"Env": variables, "WorkingDir": "/"}
    for line in (directory / "Dockerfile").read_text().splitlines():
        match shlex.split(line, comments=True):
            case []:
                pass
            case ["FROM", base] if "/python:" in base:
                add_interpreter(layer)
            case ["WORKDIR", path]:
                config["WorkingDir"] = path
            case ["COPY", pattern, "./"] if sources := sorted(directory.glob(pattern)):
                for source in sources:
                    add(layer, source, PurePosixPath(config["WorkingDir"], source.name))
            case ["RUN", "pip", *arguments]:
                add_requirements(layer, directory, arguments)
            case ["ENV", *assignments]:
                variables += assignments
            case ["USER", user]:
                config["User"] = user
            case ["ENTRYPOINT" | "CMD" as instruction, *_]:
                config[instruction.capitalize()] = json.loads(line.removeprefix(instruction))
            case _:
                sys.exit(f"cannot build this line of {directory}/Dockerfile without a container engine: {line}")
    return config


def main(out: str, name: str, directory: str) -> None:
    files = io.BytesIO()
    with tarfile.open(fileobj=files, mode="w", dereference=True) as layer:
        config = build(layer, Path(directory))
    save(Path(out), [name], files.getvalue(), config)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
