"""A TCP proxy that moves its clients to another server, or damages what they receive."""

import select
import socket
import socketserver
import threading
from contextlib import suppress


class Proxy(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, target: int) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.target = target
        self.replacement: tuple[bytes, bytes] | None = None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: socket.socket | tuple[bytes, socket.socket], _address: object) -> None:
        client = request if isinstance(request, socket.socket) else request[1]
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.target)) as server:
            peers = {client: server, server: client}
            while True:
                for sender in select.select(peers, [], [])[0]:
                    if not (data := sender.recv(1 << 16)):
                        return
                    peers[sender].sendall(data.replace(*self.replacement) if self.replacement else data)
