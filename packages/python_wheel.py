"""Packs python/borealis_db and borealis-node as a wheel. Equal inputs give equal wheels.

usage: python_wheel.py DIRECTORY VERSION GLIBC OUT

DIRECTORY has the stripped binary and the licence files. GLIBC is the oldest version that the binary runs on.
"""

import base64
import hashlib
import platform
import re
import sys
import zipfile
from pathlib import Path

PACKAGE = Path(__file__).resolve().parents[1] / "python/borealis_db"
LICENSES = ("LICENSE", "NOTICE", "THIRD-PARTY-LICENSES")
METADATA = """\
Metadata-Version: 2.4
Name: borealis-db
Version: {version}
Summary: MySQL-compatible clusters that behave like Amazon Aurora, with a pytest plugin
License-Expression: Apache-2.0
{license_files}
Classifier: Framework :: Pytest
Requires-Python: >=3.14
Requires-Dist: PyMySQL[rsa]>=1.1
Requires-Dist: pytest>=8
"""


def record_line(name: str, content: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
    return f"{name},sha256={digest},{len(content)}\n"


def main() -> None:
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    directory, glibc, out = Path(sys.argv[1]), sys.argv[3], Path(sys.argv[4])
    # Python spells 1.0.0-rc.1 as 1.0.0rc1.
    version = re.sub(r"-([a-z]+)\.?", r"\1", sys.argv[2])
    tag = f"py3-none-manylinux_{'_'.join(glibc.split('.')[:2])}_{platform.machine()}"
    name = f"borealis_db-{version}"
    info, binary = f"{name}.dist-info", f"{name}.data/scripts/borealis-node"
    license_files = "\n".join(f"License-File: {file}" for file in LICENSES)
    files = {
        **{f"borealis_db/{path.name}": path.read_bytes() for path in sorted(PACKAGE.iterdir()) if path.is_file()},
        binary: (directory / "borealis-node").read_bytes(),
        **{f"{info}/licenses/{file}": (directory / file).read_bytes() for file in LICENSES},
        f"{info}/METADATA": METADATA.format(version=version, license_files=license_files).encode(),
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nGenerator: borealis\nRoot-Is-Purelib: false\nTag: {tag}\n".encode(),
        f"{info}/entry_points.txt": b"[pytest11]\nborealis = borealis_db.plugin\n",
    }
    files[f"{info}/RECORD"] = ("".join(record_line(*file) for file in files.items()) + f"{info}/RECORD,,\n").encode()
    with zipfile.ZipFile(out / f"{name}-{tag}.whl", "w") as wheel:
        for path, content in files.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = (0o100755 if path == binary else 0o100644) << 16
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)


main()
