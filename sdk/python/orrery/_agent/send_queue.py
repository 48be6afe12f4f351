"""Queues outgoing messages and packs them into frames."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import Any

from .. import _text
from .attempt import AttemptState

# The target frame size. It is large enough to amortize the cost of a frame, and small enough not
# to delay other messages.
_TARGET_FRAME_BYTES = 128 << 10
_MAX_FRAME_MESSAGES = 2000


class _FrameBuilder:
    def __init__(self) -> None:
        self.messages: list[bytes] = []
        self.size = 0

    def has_room(self, size: int) -> bool:
        """Reports whether a message of size bytes fits. An empty frame accepts any message."""
        return not self.messages or (
            self.size + size <= _TARGET_FRAME_BYTES and len(self.messages) < _MAX_FRAME_MESSAGES
        )

    def add(self, message: bytes) -> None:
        self.messages.append(message)
        self.size += len(message) + 1


class SendQueue:
    """Queues the agent's outgoing messages.

    The queue holds control messages, results, and a list of the attempts that have unsent log
    lines or progress.

    Each connection has one writer that takes frames from the queue. Messages that arrive
    while a frame is being written go into the next frame.

    Control messages are dropped when the session ends. Results and log lines are stored in
    their attempts until they are acknowledged, so each new session can queue them again.
    """

    def __init__(self, wake: Callable[[], None]) -> None:
        self._wake = wake
        self.connected = False
        self._control: deque[bytes] = deque()
        # The number of control messages sent or discarded so far.
        #
        # This counter keeps a job's result from overtaking the job's output, because the node
        # accepts no output after the result. Output is queued in _control. Each entry in _results
        # holds a number, and the result is not sent until the counter reaches that number. At that
        # point, all control messages that were queued before the result have been sent.
        self._control_sent = 0
        self._results: deque[tuple[AttemptState, int]] = deque()
        self._pending_logs: deque[AttemptState] = deque()
        self._writing = False

    def start_session(self, results: list[AttemptState], output: Iterable[bytes] = ()) -> None:
        """Starts a session, and queues the resent output and then the unacknowledged results."""
        self.connected = True
        self._discard_control()
        self._control.extend(output)
        self.requeue_results(results)

    def requeue_results(self, results: list[AttemptState]) -> None:
        """Replaces the queued results, so that all of them are sent again."""
        self._results = deque((attempt, self._control_sent + len(self._control)) for attempt in results)
        self._wake()

    def end_session(self) -> None:
        self.connected = self._writing = False
        self._discard_control()
        self._results.clear()

    def _discard_control(self) -> None:
        self._control_sent += len(self._control)
        self._control.clear()

    @property
    def flushed(self) -> bool:
        """Whether there is nothing left to write.

        It is true if all queued messages have been written. It is also true while the agent
        is disconnected.
        """
        return not self.connected or not (self._writing or self._control or self._results or self._pending_logs)

    def send(self, kind: str, **fields: Any) -> None:
        """Queues a control message, or drops it if the agent is disconnected."""
        self.send_encoded(_text.encode_json({kind: fields}))

    def send_encoded(self, message: bytes) -> None:
        if self.connected:
            self._control.append(message)
            self._wake()

    def replace(self, position: int, message: bytes) -> int:
        """Replaces the control message at `position`, or queues a new one if that message is gone.

        Returns the position for the next call. Pass -1 the first time. A sender that has no flow
        control uses this method to keep at most one message in the queue.
        """
        if position >= self._control_sent:
            self._control[position - self._control_sent] = message
            return position
        self.send_encoded(message)
        return self._control_sent + len(self._control) - 1

    def queue_result(self, attempt: AttemptState) -> None:
        if self.connected:
            self._results.append((attempt, self._control_sent + len(self._control)))
            self._wake()

    def queue_logs(self, attempt: AttemptState) -> None:
        """Schedules the attempt's unsent log lines and progress for sending, if there are any."""
        if attempt.log_buffer.has_unsent and not attempt.log_buffer.queued:
            attempt.log_buffer.queued = True
            self._pending_logs.append(attempt)
            self._wake()

    def discard_logs(self) -> None:
        """Discards the queued log lines. First call `detach` on each queued log buffer."""
        while self._pending_logs:
            buffer = self._pending_logs.popleft().log_buffer
            while buffer.has_unsent:
                buffer.take_unsent(_TARGET_FRAME_BYTES)

    def next_frame(self) -> bytes | None:
        """Returns the next frame, or None if there is nothing to send.

        Control messages come first, so that logs never delay a heartbeat. Results come next,
        each preceded by its attempt's log lines. The logs and progress of other attempts fill
        the remaining space.
        """
        frame = _FrameBuilder()
        while self._control and frame.has_room(len(self._control[0])):
            frame.add(self._control.popleft())
            self._control_sent += 1
        while self._results:
            attempt, after = self._results[0]
            if (
                self._control_sent < after
                or self._add_log_lines(frame, attempt)
                or not frame.has_room(len(attempt.result))
            ):
                break
            if not attempt.revoked:
                frame.add(attempt.result)
            self._results.popleft()
        for _ in range(len(self._pending_logs)):
            if not frame.has_room(1):
                break
            attempt = self._pending_logs.popleft()
            attempt.log_buffer.queued = self._add_log_lines(frame, attempt)
            if attempt.log_buffer.queued:
                self._pending_logs.append(attempt)  # move to the back of the queue
        self._writing = bool(frame.messages)
        return b"[" + b",".join(frame.messages) + b"]" if frame.messages else None

    def _add_log_lines(self, frame: _FrameBuilder, attempt: AttemptState) -> bool:
        """Adds the attempt's unsent log lines and progress to the frame, as far as space allows.

        Returns True if the attempt still has unsent lines or progress.
        """
        if not attempt.log_buffer.has_unsent:
            return False
        if not frame.has_room(1):
            return True
        lines, progress = attempt.log_buffer.take_unsent(_TARGET_FRAME_BYTES - frame.size)
        if lines:
            frame.add(_text.encode_json({"log": {**attempt.key, "lines": [line.message() for line in lines]}}))
        if progress is not None and not attempt.revoked:
            frame.add(_text.encode_json({"progress": {**attempt.key, **progress}}))
        return attempt.log_buffer.has_unsent
