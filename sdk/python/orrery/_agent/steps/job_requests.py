"""Queues the requests that concern the whole job, because only one of them can be in flight."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from .history import Message


class JobRequest(NamedTuple):
    fields: Message
    # What must wait until the cluster has accepted the request. A request without it is sent even by an ending attempt.
    proceed: Callable[[], object] | None = None
    step: str = ""  # the step that `proceed` starts, if any


class JobRequests(deque[JobRequest]):
    """The unacknowledged requests in order. Only the first can have been sent."""

    @property
    def block_handler(self) -> bool:
        """Whether a branch of the handler is waiting outside any step."""
        return any(request.proceed and not request.step for request in self)
