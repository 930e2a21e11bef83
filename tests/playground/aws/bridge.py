"""Usage: bridge.py LISTEN TARGET COMMAND...

Forwards connections from one address to another while a command runs. An address is HOST:PORT or the absolute path of
a Unix socket. Two bridges that share a Unix socket carry one port into a network namespace.
"""

import socket
import subprocess
import sys
import threading
from contextlib import suppress


def host_and_port(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    return host.strip("[]"), int(port)


def connect(address: str) -> socket.socket:
    if not address.startswith("/"):
        return socket.create_connection(host_and_port(address))
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(address)
    return connection


def copy(source: socket.socket, destination: socket.socket) -> None:
    if destination.family != socket.AF_UNIX:
        destination.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with suppress(OSError):
        while data := source.recv(1 << 16):
            destination.sendall(data)
    with suppress(OSError):
        destination.shutdown(socket.SHUT_WR)


def forward(client: socket.socket, target: str) -> None:
    with client, connect(target) as server:
        requests = threading.Thread(target=copy, args=(client, server), daemon=True)
        requests.start()
        copy(server, client)
        requests.join()


def serve(listener: socket.socket, target: str) -> None:
    while True:
        threading.Thread(target=forward, args=(listener.accept()[0], target), daemon=True).start()


def main(listen: str, target: str, *command: str) -> int:
    if listen.startswith("/"):
        listener = socket.create_server(listen, family=socket.AF_UNIX)
    else:
        listener = socket.create_server(host_and_port(listen))
    threading.Thread(target=serve, args=(listener, target), daemon=True).start()
    return subprocess.run(command, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
