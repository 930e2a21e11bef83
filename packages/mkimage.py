"""Makes a container image (a docker-archive that containerd and kind load) from files.

usage: mkimage.py OUT.tar NAME ENTRYPOINT FILE:PATH...

The image holds the files given and nothing else: the dynamic loader and libraries must be among them.
Symbolic links are followed. Equal inputs give equal images.
"""

import io
import sys
import tarfile
from pathlib import Path

from image import save

if len(sys.argv) < 5:
    sys.exit(__doc__)
out, name, entrypoint, *files = sys.argv[1:]

packed = io.BytesIO()
with tarfile.open(fileobj=packed, mode="w") as archive:
    for folder, mode in (("bin", 0o755), ("tmp", 0o1777), ("data", 0o1777)):
        entry = tarfile.TarInfo(folder)
        entry.type, entry.mode = tarfile.DIRTYPE, mode
        archive.addfile(entry)
    for pair in files:
        source, path = pair.split(":")
        entry = tarfile.TarInfo(path.lstrip("/"))
        entry.size, entry.mode = Path(source).stat().st_size, 0o755
        with Path(source).open("rb") as content:
            archive.addfile(entry, content)

save(Path(out), [name], packed.getvalue(), {"Entrypoint": entrypoint.split(), "Env": ["PATH=/bin"]})
