"""Parses server-sent events, as defined in section 9.2.6 of the HTML standard."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import NamedTuple

from ._http import Response

# Seconds without data after which a stream is considered broken. Nodes send a keepalive every 15
# seconds.
_IDLE_TIMEOUT = 45.0


class ServerSentEvent(NamedTuple):
    id: str  # the most recent ID in the stream; an event without its own ID repeats the previous ID
    name: str
    data: bytes


async def read_events(response: Response) -> AsyncIterator[ServerSentEvent]:
    """Yields the events of a stream.

    When a filter excludes events, a node may send an ID with no data, so that a reconnecting
    client can resume after the excluded events. Such an ID is yielded as an event with empty
    data.
    """
    name = id = yielded_id = ""
    data: list[bytes] = []
    async for line in response.lines(_IDLE_TIMEOUT):
        if not line:
            if data or id != yielded_id:
                yield ServerSentEvent(id, name or "message", b"\n".join(data))
            name, data, yielded_id = "", [], id
            continue
        key, _, value = line.partition(b":")
        value = value.removeprefix(b" ")
        if key == b"data":
            data.append(value)
        elif key == b"event":
            name = value.decode()
        elif key == b"id":
            id = value.decode()
