"""What waits to be sent to a node."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from . import _text

if TYPE_CHECKING:
    from ._attempt import Held

# Where a new frame begins when there are many messages, in bytes: large enough for the cost of a
# frame not to matter, small enough not to delay others.
_SOFT_FRAME = 128 << 10
_MOST_MESSAGES = 2000


class _Frame:
    def __init__(self) -> None:
        self.messages: list[bytes] = []
        self.size = 0

    def room(self, size: int) -> bool:
        """Reports whether another message of that size belongs into this frame."""
        return not self.messages or (self.size + size <= _SOFT_FRAME and len(self.messages) < _MOST_MESSAGES)

    def add(self, message: bytes) -> None:
        self.messages.append(message)
        self.size += len(message) + 1


class Outgoing:
    """Has three parts: control messages in order, results, and the attempts that have log lines
    or progress. One writer per connection takes frames out of it; whatever arrives while one is
    being written goes into the next.

    Control messages belong to a session and are dropped with it. Results and log lines stay with
    their attempts until they are acknowledged, and are queued again for a new session. The
    executor's lock guards it."""

    def __init__(self, wake: Callable[[], None]) -> None:
        self._wake = wake
        self.linked = False
        self._control: deque[bytes] = deque()
        # How many control messages have left. Each result says how many must have before it: the
        # output of its job is among them, and the node takes none after the result.
        self._taken = 0
        self._results: deque[tuple[Held, int]] = deque()
        self._logging: deque[Held] = deque()
        self._busy = False

    def begin(self, results: list[Held]) -> None:
        """Opens a session with the results that were not acknowledged."""
        self.linked = True
        self._control.clear()
        self.again(results)

    def again(self, results: list[Held]) -> None:
        """Queues all results once more."""
        self._results = deque((at, self._taken + len(self._control)) for at in results)
        self._wake()

    def end(self) -> None:
        """Closes the session."""
        self.linked = self._busy = False
        self._control.clear()
        self._results.clear()

    @property
    def flushed(self) -> bool:
        """Whether everything has been written, or there is no connection."""
        return not self.linked or not (self._busy or self._control or self._results or self._logging)

    def send(self, kind: str, **fields: Any) -> None:
        """Queues a control message. Without a connection it is dropped."""
        self.send_encoded(_text.encode({kind: fields}))

    def send_encoded(self, message: bytes) -> None:
        if self.linked:
            self._control.append(message)
            self._wake()

    def report(self, at: Held) -> None:
        """Queues the result of an attempt."""
        if self.linked:
            self._results.append((at, self._taken + len(self._control)))
            self._wake()

    def touch(self, at: Held) -> None:
        """Queues an attempt that has lines or progress."""
        if at.lines.waiting and not at.lines.queued:
            at.lines.queued = True
            self._logging.append(at)
            self._wake()

    def next(self) -> bytes | None:
        """Returns the next frame, None when there is nothing to send. Control messages come first,
        so that a heartbeat never waits for logs; then results, each after the log of its attempt;
        then lines and progress of running attempts."""
        frame = _Frame()
        while self._control and frame.room(len(self._control[0])):
            frame.add(self._control.popleft())
            self._taken += 1
        while self._results:
            at, after = self._results[0]
            if self._taken < after or self._add_lines(frame, at) or not frame.room(len(at.result)):
                break
            if not at.revoked:
                frame.add(at.result)
            self._results.popleft()
        for _ in range(len(self._logging)):
            if not frame.room(1):
                break
            at = self._logging.popleft()
            at.lines.queued = self._add_lines(frame, at)
            if at.lines.queued:
                self._logging.append(at)  # behind the others
        self._busy = bool(frame.messages)
        return b"[" + b",".join(frame.messages) + b"]" if frame.messages else None

    def _add_lines(self, frame: _Frame, at: Held) -> bool:
        """Adds lines and progress of an attempt, as far as the frame has room. Reports whether more
        is left."""
        if not at.lines.waiting:
            return False
        if not frame.room(1):
            return True
        lines, progress = at.lines.take(_SOFT_FRAME - frame.size)
        if lines:
            frame.add(_text.encode({"log": {**at.key, "lines": [line.message() for line in lines]}}))
        if progress is not None and not at.revoked:
            frame.add(_text.encode({"progress": {**at.key, **progress}}))
        return at.lines.waiting
