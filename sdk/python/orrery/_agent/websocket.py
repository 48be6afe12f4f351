"""WebSocket connections to nodes.

This module uses the sans-I/O layer of the websockets package, which implements the protocol
but does no networking. The layer's API has been stable since version 10. The layer never
follows redirects, and it leaves all socket writes to this module.
"""

from __future__ import annotations

import asyncio
import json
import ssl
from typing import Any
from urllib.parse import urlsplit

import websockets.client
from websockets.exceptions import InvalidHandshake, InvalidStatus
from websockets.frames import Frame, Opcode
from websockets.typing import Subprotocol
from websockets.uri import parse_uri

from .._addresses import check_header, port_of
from .._timeout import with_timeout

# Version 10 of websockets calls this class ClientConnection.
_Protocol: Any = getattr(websockets.client, "ClientProtocol", None) or getattr(websockets.client, "ClientConnection")

_SUBPROTOCOL = Subprotocol("orrery.v1.json")
_PATH = "/v1/agents/connect"
_MAX_FRAME = 2 << 20
_READ_BUFFER_BYTES = 256 << 10
_CLOSE_NORMAL = 1000


class HandshakeRejected(Exception):
    """The node responded to the handshake with an HTTP status other than 101."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(message)
        self.status = status
        self.code = code


class WebSocket:
    """A WebSocket connection. It supports one concurrent reader and one concurrent writer."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, protocol: Any) -> None:
        self._reader = reader
        self._writer = writer
        self._protocol = protocol
        self._fragments: list[bytes] = []
        self._events: list[Any] = []

    @classmethod
    async def connect(cls, address: str, headers: dict[str, str], tls: ssl.SSLContext | None) -> WebSocket:
        """Connects to a node.

        Raises HandshakeRejected if the node responds with an HTTP error, and OSError for
        other failures.
        """
        url = urlsplit(address)
        reader, writer = await asyncio.open_connection(url.hostname, port_of(url), ssl=tls, limit=_READ_BUFFER_BYTES)
        try:
            uri = parse_uri(("wss" if tls else "ws") + address.removeprefix(url.scheme) + _PATH)
            protocol = _Protocol(uri, subprotocols=[_SUBPROTOCOL], max_size=_MAX_FRAME)
            ws = cls(reader, writer, protocol)
            await ws._handshake(headers)
        except BaseException:
            writer.transport.abort()
            raise
        return ws

    async def _handshake(self, headers: dict[str, str]) -> None:
        request = self._protocol.connect()
        for name, value in headers.items():
            check_header(f"the {name} header", value)
            request.headers[name] = value
        self._protocol.send_request(request)
        await self._flush()
        while not (events := self._protocol.events_received()) and self._protocol.handshake_exc is None:
            await self._receive()
        exc = self._protocol.handshake_exc
        if isinstance(exc, InvalidStatus):
            raise handshake_error(exc.response.status_code, exc.response.body)
        if exc is not None:
            raise ConnectionError(f"the WebSocket handshake failed: {exc}")
        if self._protocol.subprotocol != _SUBPROTOCOL:
            raise ConnectionError("the server does not support Orrery's WebSocket subprotocol")
        # Frames may have arrived together with the handshake response. Keep them for the first
        # read().
        self._events = events[1:]

    async def _receive(self) -> None:
        data = await self._reader.read(_READ_BUFFER_BYTES)
        try:
            if data:
                self._protocol.receive_data(data)
            else:
                self._protocol.receive_eof()
        except (InvalidHandshake, ValueError, EOFError) as exc:
            raise ConnectionError(
                f"invalid WebSocket data from the server: {exc or 'the connection was closed'}"
            ) from None
        self._write_pending()  # may write a pong; a pong is small, so there is no need to await writer.drain()
        if not data:
            raise ConnectionError("the connection was closed")

    def _write_pending(self) -> None:
        """Passes the protocol's outgoing data to the writer without waiting."""
        for data in self._protocol.data_to_send():
            if data:
                self._writer.write(data)

    async def _flush(self) -> None:
        self._write_pending()
        await self._writer.drain()

    async def read(self) -> bytes:
        """Returns the next complete message."""
        while True:
            while self._events:
                if (message := self._add_fragment(self._events.pop(0))) is not None:
                    return message
            await self._receive()
            self._events = self._protocol.events_received()

    def _add_fragment(self, frame: Frame) -> bytes | None:
        if frame.opcode is Opcode.CLOSE:
            raise ConnectionError("the node closed the connection")
        if frame.opcode not in (Opcode.TEXT, Opcode.BINARY, Opcode.CONT):
            return None  # nothing to do for a ping: the protocol layer replies to it
        self._fragments.append(bytes(frame.data))
        if not frame.fin:
            return None
        message, self._fragments = b"".join(self._fragments), []
        return message

    async def write(self, text: bytes) -> None:
        self._protocol.send_text(text)
        await self._flush()

    async def close(self) -> None:
        """Closes the connection gracefully, or aborts it if that takes more than a second."""
        try:
            self._protocol.send_close(_CLOSE_NORMAL, "bye")
            await with_timeout(1, self._flush())
            self._writer.close()
        except Exception:
            self.abort()

    def abort(self) -> None:
        """Closes the connection immediately. It is safe to call more than once."""
        self._writer.transport.abort()


def handshake_error(status: int, body: bytes | bytearray | None) -> HandshakeRejected:
    """Builds an error from the problem document in the response to a rejected handshake."""
    try:
        problem = json.loads(body or b"")
        description = ": ".join(str(problem[key]) for key in ("title", "detail") if problem.get(key))
        hint, code = problem.get("hint"), str(problem.get("code", ""))
    except (ValueError, AttributeError):
        description, hint, code = "", None, ""
    message = description or f"unexpected HTTP status {status} during the handshake"
    return HandshakeRejected(status, code or f"status_{status}", f"{message}; {hint}" if hint else message)
