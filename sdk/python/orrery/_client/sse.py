"""Parses server-sent events, as defined in section 9.2.6 of the HTML standard."""

from __future__ import annotations

from typing import NamedTuple


class ServerSentEvent(NamedTuple):
    id: str
    name: str
    data: bytes


class EventParser:
    def __init__(self) -> None:
        self._id = self._name = ""
        self._data: list[bytes] = []

    def feed(self, line: bytes) -> ServerSentEvent | None:
        """Consumes a line, and returns the event if the line completes one.

        An event may have an ID and no data. Nodes send those so that a client can resume after
        the events that its filter excluded.
        """
        if not line:
            event = ServerSentEvent(self._id, self._name, b"\n".join(self._data))
            self._name, self._data = "", []
            return event
        key, _, value = line.partition(b":")
        value = value.removeprefix(b" ")
        if key == b"data":
            self._data.append(value)
        elif key == b"event":
            self._name = value.decode(errors="replace")
        elif key == b"id":
            self._id = value.decode(errors="replace")
        return None
