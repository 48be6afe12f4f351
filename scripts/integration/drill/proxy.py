"""A TCP proxy that cuts every seventh response in half."""

import select
import socket
import socketserver
from contextlib import suppress


class FlakyProxy(socketserver.ThreadingTCPServer):
    daemon_threads = True
    responses = 0
    drops = 0

    def __init__(self, upstream: tuple[str, int]) -> None:
        super().__init__(("127.0.0.1", 0), Relay)
        self.upstream = upstream


class Relay(socketserver.BaseRequestHandler):
    server: FlakyProxy

    def handle(self) -> None:
        proxy = self.server
        with suppress(OSError), socket.create_connection(proxy.upstream) as upstream:
            peers = {self.request: upstream, upstream: self.request}
            while True:
                source = select.select(list(peers), [], [])[0][0]
                data = source.recv(1 << 16)
                if not data:
                    return
                if data.startswith(b"HTTP/"):
                    proxy.responses += 1
                    if proxy.responses % 7 == 0:
                        proxy.drops += 1
                        peers[source].sendall(data[: len(data) // 2])
                        return
                peers[source].sendall(data)
