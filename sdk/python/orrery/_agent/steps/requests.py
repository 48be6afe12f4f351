"""Sends step messages until they are acknowledged."""

from __future__ import annotations

import math
from collections import Counter, OrderedDict
from collections.abc import Callable
from typing import NamedTuple

from .. import clock
from ..run import RESEND_INTERVAL
from .history import Message

# The name in a message that concerns the whole job, such as a poll.
JOB = ""


class _Request(NamedTuple):
    fields: Message
    first_seq: int
    resend_at: float


class Requests:
    """The unacknowledged requests of one attempt. Each name has at most one."""

    def __init__(self, send: Callable[[Message], None]) -> None:
        self._send = send
        self._seqs: Counter[str] = Counter()
        self._in_flight: OrderedDict[str, _Request] = OrderedDict()  # ordered by resend_at

    @property
    def has_reports(self) -> bool:
        return any("result" in request.fields or "error" in request.fields for request in self._in_flight.values())

    @property
    def has_registrations(self) -> bool:
        return any("wait" in request.fields or "children" in request.fields for request in self._in_flight.values())

    def get(self, name: str) -> Message:
        """Returns the request in flight, or an empty dict."""
        return self._in_flight[name].fields if name in self._in_flight else {}

    def send(self, name: str, fields: Message) -> None:
        """Sends a request, which replaces the name's earlier request."""
        self._transmit(name, fields, self._seqs[name] + 1)

    def discard(self, name: str) -> None:
        self._in_flight.pop(name, None)

    def acknowledge(self, name: str, ack: Message) -> Message:
        """Removes and returns the acknowledged request. Returns an empty dict for a stale acknowledgment."""
        request = self._in_flight.get(name)
        if request is None or ack.get("seq", 0) < request.first_seq:
            return {}
        read = request.fields.get("read")
        if read and "page" in ack and ack["page"].get("offset", 0) != read["offset"]:
            return {}
        del self._in_flight[name]
        return request.fields

    @property
    def resend_at(self) -> float:
        return next((request.resend_at for request in self._in_flight.values()), math.inf)

    def resend(self) -> None:
        now = clock.now()
        while self.resend_at <= now:
            name, request = self._in_flight.popitem(last=False)
            if "poll" not in request.fields:  # a poll is rebuilt, because its waits may be out of date
                self._transmit(name, request.fields, request.first_seq)

    def _transmit(self, name: str, fields: Message, first_seq: int) -> None:
        self._seqs[name] += 1
        self._in_flight[name] = _Request(fields, first_seq, clock.now() + RESEND_INTERVAL)
        self._in_flight.move_to_end(name)
        self._send({"name": name, "seq": self._seqs[name], **fields})
