"""What the journeys share: installation, directories, processes and an HTTP client."""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

REPOSITORY = Path(__file__).resolve().parents[3]
DOWNLOADS = REPOSITORY / "target/journeys"
ADMIN_PASSWORD = "only-for-this-test"  # noqa: S105
REQUEST_TIMEOUT_S = 60
START_TIMEOUT_S = 600


def setting(name: str) -> str:
    if name not in os.environ:
        raise SystemExit(f"${name} is not set; see journey.py --help")
    return os.environ[name]


def journey_directory() -> Path:
    return Path(setting("JOURNEY_DIR")).resolve()


def run(*command: str | Path, cwd: Path | None = None, env: Mapping[str, str] | None = None) -> str:
    """Returns the standard output, which is shown only if the command fails."""
    environment = {**os.environ, **(env or {})}
    result = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise SystemExit(f"{result.stdout}{result.stderr}{command[0]} exited with {result.returncode}")
    return result.stdout


def execute(*command: str | Path, cwd: Path, env: Mapping[str, str]) -> NoReturn:
    """Replaces this process, so that a signal reaches the server itself."""
    os.chdir(cwd)
    os.execvpe(command[0], command, {**os.environ, **env})  # noqa: S606


def install_packages(*packages: str) -> None:
    """None of the packages may contain a service, because Debian would start it."""
    installed = run("dpkg-query", "--show", "--showformat=${Package} ${db:Status-Status}\n").splitlines()
    if any(f"{package} installed" not in installed for package in packages):
        run("apt-get", "update")
        run("apt-get", "install", "-y", "--no-install-recommends", *packages, env={"DEBIAN_FRONTEND": "noninteractive"})


def download_once(destination: Path, download: Callable[[Path], Path]) -> None:
    """`download` fills a temporary directory and returns the part to keep, so a failure leaves nothing behind."""
    if not destination.exists():
        DOWNLOADS.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=DOWNLOADS) as staging:
            download(Path(staging)).rename(destination)


def expect(subject: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise SystemExit(f"{subject}: expected {expected!r}, got {actual!r}")


class Client:
    """Keeps cookies, ignores the environment's proxies, and never repeats a request."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.headers: dict[str, str] = {}
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())

    def request(
        self, method: str, path: str, body: object = None, *, form: Mapping[str, str] | None = None, status: int = 200
    ) -> Any:
        """Returns the decoded JSON, or else the text. Ends the program if the response has another status."""
        headers, data = dict(self.headers), None
        if form is not None:
            data = urllib.parse.urlencode(form).encode()
        elif body is not None:
            headers["Content-Type"], data = "application/json", json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, headers, method=method)  # noqa: S310
        try:
            response = self.opener.open(request, timeout=REQUEST_TIMEOUT_S)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            text = response.read().decode(errors="replace")
        if response.status != status:
            raise SystemExit(f"{method} {path}: expected status {status}, got {response.status}: {text[:500]}")
        return json.loads(text) if text and response.headers.get_content_type() == "application/json" else text


@contextmanager
def temporary_server(application: str, ready_path: str, home: Path) -> Iterator[Client]:
    """Serves during setup, for the data that only the application's API can create."""
    # While this socket is bound, no other process is given its port, but the server can still listen on it.
    reservation = socket.socket()
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("127.0.0.1", 0))
    port = reservation.getsockname()[1]
    client, log_path = Client(f"http://127.0.0.1:{port}"), home / "setup.log"
    command = [sys.executable, str(Path(__file__).with_name("journey.py")), application, "serve"]
    environment = {**os.environ, "PORT": str(port), "SERVER_URL": client.url}
    with (
        reservation,
        log_path.open("w") as log,
        subprocess.Popen(command, env=environment, stdout=log, stderr=log) as server,
    ):
        try:
            deadline = time.monotonic() + START_TIMEOUT_S
            while not is_ready(client, ready_path):
                if server.poll() is not None or time.monotonic() > deadline:
                    raise SystemExit(f"{log_path.read_text(errors='replace')[-4000:]}{application} did not start")
                time.sleep(0.2)
            yield client
        finally:
            server.terminate()


def is_ready(client: Client, path: str) -> bool:
    try:
        client.opener.open(client.url + path, timeout=REQUEST_TIMEOUT_S).close()
    except OSError:
        return False
    return True
