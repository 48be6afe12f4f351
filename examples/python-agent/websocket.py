"""A minimal WebSocket client (RFC 6455) and readiness check."""

import asyncio
import base64
import os
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, build_opener

CLOSE, PING, PONG = 8, 9, 10


def is_ready(address):
    try:
        with build_opener(ProxyHandler({})).open(f"{address}/readyz", timeout=1):
            return True
    except Exception:
        return False


class WebSocket:
    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer

    @classmethod
    async def connect(cls, address, path, subprotocol):
        url = urlsplit(address)
        ws = cls(*await asyncio.open_connection(url.hostname, url.port or 80))
        key = base64.b64encode(os.urandom(16)).decode()
        ws.writer.write(
            f"GET {path} HTTP/1.1\r\nHost: {url.netloc}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
            f"Sec-WebSocket-Key: {key}\r\nSec-WebSocket-Version: 13\r\n"
            f"Sec-WebSocket-Protocol: {subprotocol}\r\n\r\n".encode()
        )
        answer = await ws.reader.readuntil(b"\r\n\r\n")
        if not answer.startswith(b"HTTP/1.1 101 "):
            raise ConnectionError(answer.split(b"\r\n")[0].decode())
        return ws

    def write(self, data, opcode=1):
        size, mask = len(data), os.urandom(4)
        if size < 126:
            length = bytes([size])
        elif size < 65536:
            length = bytes([126]) + size.to_bytes(2, "big")
        else:
            length = bytes([127]) + size.to_bytes(8, "big")
        # A client must mask its frames by XORing the payload with a repeating four-byte key.
        masked = int.from_bytes(data, "big") ^ int.from_bytes((mask * (size // 4 + 1))[:size], "big")
        self.writer.write(bytes([128 | opcode, 128 | length[0]]) + length[1:] + mask + masked.to_bytes(size, "big"))

    async def read(self):
        """Returns the next message."""
        message = b""
        while True:
            first, size = await self.reader.readexactly(2)
            if size > 125:
                size = int.from_bytes(await self.reader.readexactly(2 if size == 126 else 8), "big")
            data, opcode = await self.reader.readexactly(size), first & 15
            if opcode == CLOSE:
                raise ConnectionError("the node closed the connection")
            if opcode == PING:
                self.write(data, PONG)
            elif opcode < CLOSE:
                message += data
                if first & 128:  # FIN bit: the last frame of the message
                    return message

    def close(self):
        self.writer.close()
