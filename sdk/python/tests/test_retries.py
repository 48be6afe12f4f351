"""Tests the retry budget of a request."""

from __future__ import annotations

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

import orrery


@pytest.mark.parametrize("code", ["node_joining", "shutting_down"])
def test_retries_until_timeout_during_restarts(code: str) -> None:
    statuses = [503, 503, 200]

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = f'{{"id":7,"code":"{code}"}}'.encode()
            self.send_response(statuses.pop(0) if statuses else 503)
            self.send_header("Content-Type", "application/problem+json")
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(body)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        addresses = [f"http://127.0.0.1:{server.server_port}", "http://127.0.0.1:1"]
        try:
            with orrery.Client(addresses) as client:
                assert client.get(7).id == 7
            with orrery.Client(addresses, timeout=0.3) as client, pytest.raises(orrery.Error):
                client.get(7)
        finally:
            server.shutdown()
