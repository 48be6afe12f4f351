"""Server-sent events, as the HTML standard has them in section 9.2.6."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import NamedTuple

from ._http import Response

# A node says every 15 s that a stream is alive.
_IDLE_TIMEOUT = 45.0


class ServerSentEvent(NamedTuple):
    id: str  # the last one on the stream, of this event or an earlier one
    name: str
    data: bytes


async def read_events(answer: Response) -> AsyncIterator[ServerSentEvent]:
    """Yields the events of a stream. An id may come alone, to say how far a filter has looked: then data is
    empty."""
    name = id = told = ""
    data: list[bytes] = []
    async for line in answer.lines(_IDLE_TIMEOUT):
        if not line:
            if data or id != told:
                yield ServerSentEvent(id, name or "message", b"\n".join(data))
            name, data, told = "", [], id
            continue
        key, _, value = line.partition(b":")
        value = value.removeprefix(b" ")
        if key == b"data":
            data.append(value)
        elif key == b"event":
            name = value.decode()
        elif key == b"id":
            id = value.decode()
