"""WebSocket connections to nodes.

This module uses the sans-I/O layer of the websockets package, which implements the protocol
but does no networking. The layer never follows redirects, and it leaves all socket writes to
this module.
"""

from __future__ import annotations

import asyncio
import http.client
import io
import ssl
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

from websockets.client import ClientProtocol
from websockets.exceptions import InvalidStatus
from websockets.frames import Frame, Opcode
from websockets.typing import Subprotocol
from websockets.uri import parse_uri

from .._addresses import check_header, port_of
from .._proxies import Proxy, proxy_for
from ..errors import error_from_response, error_from_tunnel
from .notifier import Notifier

_SUBPROTOCOL = Subprotocol("orrery.v1.json")
_PATH = "/v1/agents/connect"
_MAX_FRAME = 2 << 20
_READ_BUFFER_BYTES = 256 << 10
_CLOSE_NORMAL = 1000


class HandshakeRejected(Exception):
    """The node or a proxy responded to the handshake with an HTTP status other than 101."""

    def __init__(self, status: int, code: str, message: str, retry_after: float = 0) -> None:
        super().__init__(message)
        self.status = status
        self.code = code
        self.retry_after = retry_after


class WebSocket(asyncio.BufferedProtocol):
    """A WebSocket connection. It supports one concurrent reader and one concurrent writer.

    An asyncio stream would map a new buffer and wake a task for every read.
    """

    _transport: asyncio.Transport

    def __init__(self, protocol: Any) -> None:
        self._protocol = protocol
        self._buffer = memoryview(bytearray(_READ_BUFFER_BYTES))
        self._fragments: list[bytes] = []
        self._unread: deque[bytes] = deque()
        self._on_message: Callable[[bytes], None] = self._unread.append
        self._error: Exception | None = None  # why no more messages are delivered
        self._writable = True
        self._changes = Notifier()

    @classmethod
    async def connect(cls, address: str, headers: dict[str, str], tls: ssl.SSLContext | None) -> WebSocket:
        """Connects to a node.

        Raises HandshakeRejected if the node responds with an HTTP error, and OSError for
        other failures.
        """
        url = urlsplit(address)
        uri = parse_uri(("wss" if tls else "ws") + address.removeprefix(url.scheme) + _PATH)
        ws = cls(ClientProtocol(uri, subprotocols=[_SUBPROTOCOL], max_size=_MAX_FRAME))
        loop, host = asyncio.get_running_loop(), url.hostname or ""
        if proxy := proxy_for(address):
            ws._transport = await _open_tunnel(proxy, address)
            ws._transport.set_protocol(ws)
        else:
            await loop.create_connection(lambda: ws, host, port_of(url), ssl=tls)
        try:
            if proxy and tls:
                ws.connection_made(await loop.start_tls(ws._transport, ws, tls, server_hostname=host))
            await ws._handshake(address, headers)
        except BaseException:
            ws.abort()
            raise
        return ws

    async def _handshake(self, address: str, headers: dict[str, str]) -> None:
        request = self._protocol.connect()
        for name, value in headers.items():
            check_header(f"the {name} header", value)
            request.headers[name] = value
        self._protocol.send_request(request)
        await self._flush()
        await self._changes.wait_until(lambda: self._protocol.state.name != "CONNECTING" or self._error)
        exc = self._protocol.handshake_exc
        if isinstance(exc, InvalidStatus):
            response = exc.response
            response_headers = {name.lower(): value for name, value in response.headers.raw_items()}
            raise handshake_error(address, response.status_code, response_headers, bytes(response.body or b""))
        if exc is not None:
            raise ConnectionError(f"the WebSocket handshake failed: {exc}")
        if self._protocol.subprotocol != _SUBPROTOCOL:
            raise self._error or ConnectionError("the server does not support Orrery's WebSocket subprotocol")

    async def read(self) -> bytes:
        """Returns the next complete message."""
        await self._changes.wait_until(lambda: self._unread or self._error)
        if self._error and not self._unread:
            raise self._error
        return self._unread.popleft()

    async def listen(self, on_message: Callable[[bytes], None]) -> None:
        """Delivers each message as it arrives. Raises the error of on_message or of the connection."""
        while self._unread:
            on_message(self._unread.popleft())
        self._on_message = on_message
        await self.read()

    async def write(self, text: bytes) -> None:
        self._protocol.send_text(text)
        await self._flush()

    async def close(self) -> None:
        """Closes the connection gracefully, or aborts it if that takes more than a second."""
        try:
            self._protocol.send_close(_CLOSE_NORMAL, "bye")
            async with asyncio.timeout(1):
                await self._flush()
            self._transport.close()
        except Exception:
            self.abort()

    def abort(self) -> None:
        """Closes the connection immediately. It is safe to call more than once."""
        self._transport.abort()

    def _write_pending(self) -> None:
        for data in self._protocol.data_to_send():
            self._transport.write(data)

    async def _flush(self) -> None:
        if self._transport.is_closing():
            raise ConnectionError("the connection was closed")
        self._write_pending()
        if not self._writable:
            await self._changes.wait_until(lambda: self._writable)

    def _handle_frame(self, frame: Frame) -> None:
        if frame.opcode is Opcode.CLOSE:
            raise ConnectionError("the node closed the connection")
        if frame.opcode in (Opcode.TEXT, Opcode.BINARY, Opcode.CONT):
            self._fragments.append(bytes(frame.data))
            if frame.fin:
                message, self._fragments = b"".join(self._fragments), []
                self._on_message(message)

    # The event loop calls the remaining methods.

    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        if self._error:
            return
        try:
            self._protocol.receive_data(bytes(self._buffer[:nbytes]))
            self._write_pending()  # the reply to a ping
            for event in self._protocol.events_received():
                if isinstance(event, Frame):
                    self._handle_frame(event)
            self._error = self._protocol.handshake_exc or self._protocol.parser_exc
        except Exception as exc:
            self._error = exc
        self._changes.notify_all()

    def pause_writing(self) -> None:
        self._writable = False

    def resume_writing(self) -> None:
        self._writable = True
        self._changes.notify_all()

    def connection_lost(self, exc: Exception | None) -> None:
        if self._protocol.state.name == "CONNECTING" and not self._error:
            with suppress(Exception):  # a rejection without a Content-Length ends here
                self._protocol.receive_eof()
        self._error = self._error or exc or ConnectionError("the connection was closed")
        self.resume_writing()


async def _open_tunnel(proxy: Proxy, address: str) -> asyncio.Transport:
    """Connects through a forward proxy. Most proxies pass even an unencrypted WebSocket only through CONNECT."""
    url, reader = urlsplit(address), asyncio.StreamReader()
    host = (url.hostname or "").encode("idna").decode()
    target = f"{f'[{host}]' if ':' in host else host}:{port_of(url)}"
    headers = "".join(f"{name}: {value}\r\n" for name, value in {"Host": target, **proxy.headers}.items())
    try:
        transport, _ = await asyncio.get_running_loop().create_connection(
            lambda: asyncio.StreamReaderProtocol(reader), proxy.host, proxy.port, ssl=proxy.tls_context()
        )
    except OSError as exc:
        raise ConnectionError(f"cannot reach the proxy {proxy}: {exc}") from None
    try:
        transport.write(f"CONNECT {target} HTTP/1.1\r\n{headers}\r\n".encode())
        head = io.BytesIO(await reader.readuntil(b"\r\n\r\n"))
        status = int(head.readline().split()[1])
        if not 200 <= status < 300:
            server = http.client.parse_headers(head).get("Server", "")
            raise error_from_tunnel(str(proxy), address, status, {"server": server})
        return transport
    except BaseException:
        transport.abort()
        raise


def handshake_error(address: str, status: int, headers: Mapping[str, str], body: bytes) -> HandshakeRejected:
    """Converts the response to a rejected handshake. The header names must be in lowercase."""
    error = error_from_response(address, status, headers, body)
    message = f"{error.detail}; {error.hint}" if error.hint else error.detail
    if status == 426 and error.code != "proxy_error":
        message = f"the node returned HTTP 426, so a proxy probably removed the Upgrade header: {message}"
    return HandshakeRejected(status, error.code, message, error.retry_after)
