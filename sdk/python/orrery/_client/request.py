"""Builds API requests. Every value that enters a request line or header is validated here."""

from __future__ import annotations

import functools
import math
import re
import secrets
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote, unquote, urlencode

from .. import _addresses, _payloads, _text, _tracing
from ..errors import Internal
from .values import to_query_value

# These endpoints ignore the request ID, so a write that is resent could take effect twice.
_IGNORES_REQUEST_ID = re.compile(r"/v1/(calls?|channels/[^/]+/test|cluster|hooks|agents/[^/]+/(call|messages))([/?]|$)")
_ENQUEUES = re.compile(
    r"/v1/(jobs(/batch)?|batches(/[^/]+/jobs)?|workflows/[^/]+/runs(/batch)?|(jobs|runs)/[^/]+/signals/[^/?]+)(\?|$)"
)
_METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE")
_UPLOAD_BYTES = 1 << 20
_BYTES_PER_SECOND = 256 << 10
_PATH = re.compile(r'/[!"$-~]*')  # printable ASCII without spaces and "#"


class Request:
    """A request that can be sent to any node, repeatedly if it is `retryable`."""

    def __init__(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        wait: float = 0,
        deadline: float | None = None,
        retry_for: float = math.inf,
    ) -> None:
        """Encodes a request. `body` is a JSON value or bytes. Query parameters that are None are
        omitted.

        `wait` is how many seconds the node may take on top of the client's timeout. `deadline`, a
        value of time.monotonic(), replaces that timeout. A caller that has its own backoff sets
        `retry_for` to the seconds after which a failure is no longer retried.
        """
        if method not in _METHODS:
            raise ValueError(f"invalid HTTP method {method!r}: use one of {', '.join(_METHODS)}")
        self.method = method
        self.target = _target(path, query or {})
        self.wait, self.deadline, self.retry_for = wait, deadline, retry_for
        self.is_enqueue = method == "POST" and bool(_ENQUEUES.match(path)) and "wait=" not in self.target
        self.writes = method not in ("GET", "HEAD")
        self.retryable = not (self.writes and _IGNORES_REQUEST_ID.match(path))
        self.content: Any = body if body is None or isinstance(body, bytes) else _payloads.encode_request(body)
        self.headers = {"Accept": "application/json"}
        if self.content:
            self.headers["Content-Type"] = "application/json"
        # The ID comes from the operating system, so forked processes do not repeat it.
        self.id = secrets.token_hex(16) if self.writes else ""
        if self.id:
            self.headers["Orrery-Request-Id"] = self.id
        headers = dict(headers or {})
        _tracing.hooks.inject(headers)
        for name, value in headers.items():
            _addresses.check_header(f"the {name} header", value)
            self.headers[name] = value

    @property
    def is_upload(self) -> bool:
        """Whether the request has a large body, and a response that is not streamed."""
        small = self.content is None or (isinstance(self.content, bytes) and len(self.content) < _UPLOAD_BYTES)
        return self.retryable and not small

    @property
    def transfer_time(self) -> int:
        """The seconds that an enqueue is allowed for its size."""
        return len(self.content) // _BYTES_PER_SECOND if self.is_enqueue and isinstance(self.content, bytes) else 0

    @property
    def streams_body(self) -> bool:
        """Whether the body is an iterable with a `progressed_at` time, which only one try can read at a time."""
        return not (self.content is None or isinstance(self.content, bytes))

    def decode(self, response: bytes) -> Any:
        """Decodes a JSON response to this request. An empty response is None."""
        try:
            return _text.decode_json(response) if response else None
        except ValueError as exc:
            raise Internal(
                f"cannot decode the response to {self.method} {self.target}: {exc}",
                code="bad_response",
                hint="check that the address belongs to an Orrery node with a compatible version",
            ) from None


@functools.lru_cache(maxsize=64)
def _check_path(path: str) -> None:
    segments = path.partition("?")[0].split("/")[1:]
    if not _PATH.fullmatch(path) or any(unquote(segment) in ("", ".", "..") for segment in segments):
        raise ValueError(f'invalid path {path!r}: use a percent-encoded path such as /v1/queues, without "//" or ".."')


def _target(path: str, query: Mapping[str, Any]) -> str:
    _check_path(path)
    parameters = {name: to_query_value(name, value) for name, value in query.items() if value is not None}
    return f"{path}{'&' if '?' in path else '?'}{urlencode(parameters)}" if parameters else path


def api_path(*segments: str | int) -> str:
    """Returns the path under /v1 that has exactly these segments, whatever characters they contain."""
    for segment in segments:
        if not isinstance(segment, (str, int)):
            raise TypeError(f"a name or ID must be a str or an int, not {type(segment).__name__}")
        if segment in ("", ".", ".."):
            raise ValueError(f'invalid name or ID {segment!r}: it must not be empty, "." or ".."')
    return "/v1/" + "/".join(quote(s if isinstance(s, str) else f"{s:d}", safe="") for s in segments)


def precondition(revision: int | None, absent: bool = False) -> dict[str, str]:
    """Returns the headers that require a resource to have a revision, or not to exist."""
    headers = {} if revision is None else {"If-Match": f'"{revision:d}"'}
    return {**headers, "If-None-Match": "*"} if absent else headers
