"""What waits to be sent to a node."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any

from . import _text
from ._attempt import AttemptState

# Where a new frame begins when there are many messages, in bytes: large enough for the cost of a
# frame not to matter, small enough not to delay others.
_TARGET_FRAME_BYTES = 128 << 10
_MAX_FRAME_MESSAGES = 2000


class _FrameBuilder:
    def __init__(self) -> None:
        self.messages: list[bytes] = []
        self.size = 0

    def has_room(self, size: int) -> bool:
        """Reports whether another message of that size belongs into this frame."""
        return not self.messages or (
            self.size + size <= _TARGET_FRAME_BYTES and len(self.messages) < _MAX_FRAME_MESSAGES
        )

    def add(self, message: bytes) -> None:
        self.messages.append(message)
        self.size += len(message) + 1


class SendQueue:
    """Has three parts: control messages in order, results, and the attempts that have log lines
    or progress. One writer per connection takes frames out of it; whatever arrives while one is
    being written goes into the next.

    Control messages belong to a session and are dropped with it. Results and log lines stay with
    their attempts until they are acknowledged, and are queued again for a new session. The
    executor's lock guards it."""

    def __init__(self, wake: Callable[[], None]) -> None:
        self._wake = wake
        self.connected = False
        self._control: deque[bytes] = deque()
        # How many control messages have left. Each result says how many must have before it: the
        # output of its job is among them, and the node takes none after the result.
        self._control_sent = 0
        self._results: deque[tuple[AttemptState, int]] = deque()
        self._pending_logs: deque[AttemptState] = deque()
        self._writing = False

    def start_session(self, results: list[AttemptState]) -> None:
        """Opens a session with the results that were not acknowledged."""
        self.connected = True
        self._control.clear()
        self.requeue_results(results)

    def requeue_results(self, results: list[AttemptState]) -> None:
        """Queues all results once more."""
        self._results = deque((at, self._control_sent + len(self._control)) for at in results)
        self._wake()

    def end_session(self) -> None:
        """Closes the session."""
        self.connected = self._writing = False
        self._control.clear()
        self._results.clear()

    @property
    def flushed(self) -> bool:
        """Whether everything has been written, or there is no connection."""
        return not self.connected or not (self._writing or self._control or self._results or self._pending_logs)

    def send(self, kind: str, **fields: Any) -> None:
        """Queues a control message. Without a connection it is dropped."""
        self.send_encoded(_text.encode_json({kind: fields}))

    def send_encoded(self, message: bytes) -> None:
        if self.connected:
            self._control.append(message)
            self._wake()

    def queue_result(self, at: AttemptState) -> None:
        """Queues the result of an attempt."""
        if self.connected:
            self._results.append((at, self._control_sent + len(self._control)))
            self._wake()

    def queue_logs(self, at: AttemptState) -> None:
        """Queues an attempt that has lines or progress."""
        if at.log_buffer.has_unsent and not at.log_buffer.queued:
            at.log_buffer.queued = True
            self._pending_logs.append(at)
            self._wake()

    def next_frame(self) -> bytes | None:
        """Returns the next frame, None when there is nothing to send. Control messages come first,
        so that a heartbeat never waits for logs; then results, each after the log of its attempt;
        then lines and progress of running attempts."""
        frame = _FrameBuilder()
        while self._control and frame.has_room(len(self._control[0])):
            frame.add(self._control.popleft())
            self._control_sent += 1
        while self._results:
            at, after = self._results[0]
            if self._control_sent < after or self._add_log_lines(frame, at) or not frame.has_room(len(at.result)):
                break
            if not at.revoked:
                frame.add(at.result)
            self._results.popleft()
        for _ in range(len(self._pending_logs)):
            if not frame.has_room(1):
                break
            at = self._pending_logs.popleft()
            at.log_buffer.queued = self._add_log_lines(frame, at)
            if at.log_buffer.queued:
                self._pending_logs.append(at)  # behind the others
        self._writing = bool(frame.messages)
        return b"[" + b",".join(frame.messages) + b"]" if frame.messages else None

    def _add_log_lines(self, frame: _FrameBuilder, at: AttemptState) -> bool:
        """Adds lines and progress of an attempt, as far as the frame has room. Reports whether more
        is left."""
        if not at.log_buffer.has_unsent:
            return False
        if not frame.has_room(1):
            return True
        lines, progress = at.log_buffer.take_unsent(_TARGET_FRAME_BYTES - frame.size)
        if lines:
            frame.add(_text.encode_json({"log": {**at.key, "lines": [line.message() for line in lines]}}))
        if progress is not None and not at.revoked:
            frame.add(_text.encode_json({"progress": {**at.key, **progress}}))
        return at.log_buffer.has_unsent
