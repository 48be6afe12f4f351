"""What durable steps need from the invocation that runs the handler."""

from __future__ import annotations

import asyncio
from collections import deque
from concurrent.futures import Future
from contextlib import AbstractContextManager
from typing import Any, NamedTuple, Protocol

from ...outcomes import StopReason
from ..result import Outcome
from .history import Message


class SuspensionDelays(NamedTuple):
    """The seconds for which all steps must be pending before the job is suspended."""

    idle: float = 0.05  # no other task or thread has used steps, or all tasks are blocked
    concurrent: float = 2.0  # leaves time for the code between the steps of other tasks or threads
    replay: float = 30.0  # the handler has not reached all the waits of its last attempt
    short_wait: float = 1.0  # a step that is due within this time prevents the suspension


class Host(Protocol):
    message: Message  # the dispatch
    build: str  # identifies the handler's code, or is empty
    received_at: float
    suspension_delays: SuspensionDelays
    step_acks: deque[Message]
    stop_cause: StopReason | None
    main_branch: object
    tasks: set[asyncio.Future[Any]]
    uninterrupted: AbstractContextManager[None]

    def notify(self, method: str, *args: Any) -> None: ...

    def send_step(self, step: Message) -> None: ...

    def end(self, cause: StopReason, outcome: Outcome) -> None: ...

    def check(self) -> None: ...

    def poll(self) -> None: ...

    def wait(self, future: Future[Any], timeout: float) -> None: ...

    def owns(self, callback: asyncio.Handle) -> bool: ...

    def log_failure(self, failure: Message, error: BaseException | None, step: str = "") -> None: ...
