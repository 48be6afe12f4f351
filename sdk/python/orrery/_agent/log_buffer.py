"""Buffers an attempt's log lines and progress until they reach the cluster."""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import Any

from .. import _text

# Buffer limits in bytes. Each attempt has two limits:
#   - _MAX_UNACKED_BYTES, for lines that are sent but unacknowledged.
#   - _MAX_UNSENT_BYTES, for unsent lines.
#
# If the buffers of all attempts together exceed _MAX_TOTAL_BYTES, each of these two limits drops
# to _MIN_ATTEMPT_BYTES. A line counts as the size of its text plus _LINE_OVERHEAD.
_MAX_UNACKED_BYTES = 512 << 10
_MAX_UNSENT_BYTES = 512 << 10
_MAX_TOTAL_BYTES = 32 << 20
_MIN_ATTEMPT_BYTES = 8 << 10
_LINE_OVERHEAD = 64

# The minimum time between an attempt's progress messages, in seconds.
PROGRESS_INTERVAL = 0.1
MAX_PROGRESS_BYTES = 1 << 10


@dataclass
class LogLine:
    seq: int
    time_ms: int
    level: str
    text: str
    continued: bool
    size: int  # length of text in bytes
    # The number and total size of the lines that were dropped immediately before this line.
    dropped_lines: int = 0
    dropped_bytes: int = 0

    @property
    def cost(self) -> int:
        return self.size + _LINE_OVERHEAD

    def message(self) -> dict[str, Any]:
        m = {"seq": self.seq, "time_ms": self.time_ms, "level": self.level, "text": self.text}
        if self.continued:
            m["continued"] = True
        if self.dropped_lines:
            m["dropped_lines"], m["dropped_bytes"] = self.dropped_lines, self.dropped_bytes
        return m


class LogUsage:
    """The total size of the log lines buffered by all attempts of an agent."""

    def __init__(self) -> None:
        self.bytes = 0


class LogBuffer:
    """Buffers the log lines and progress of one attempt.

    Log lines are kept until they are acknowledged. Progress is kept until it is sent. When
    the buffer is full, it drops lines from the middle, because the first and last lines are
    the most useful.
    """

    def __init__(self, usage: LogUsage) -> None:
        self._usage = usage
        self._lines: list[LogLine] = []  # unacknowledged lines, oldest first
        self._sent_count = 0  # how many lines at the start of _lines have been sent
        self._bytes = self._unsent_bytes = 0  # total size of all lines, and total size of the unsent lines
        self._sent_at = 0.0
        self.seq = 0  # sequence number of the last line
        self._pending_progress: dict[str, Any] | None = None
        self._progress_sent_at = 0.0
        # True while the attempt is in the SendQueue's list of attempts that have logs to send.
        self.queued = False
        # `_closed` is set when the handler returns, after which the buffer accepts no more lines.
        # `_detached` is set when the attempt is removed. The buffer then discards lines as soon as
        # they are sent, instead of waiting for an acknowledgment.
        self._closed = self._detached = False

    @property
    def full(self) -> bool:
        """Whether enough unsent lines have accumulated that the handler should wait."""
        return self._unsent_bytes >= _MAX_UNSENT_BYTES // 2 and not self._closed

    @property
    def has_unsent(self) -> bool:
        """Whether there are unsent lines or progress."""
        return self._sent_count < len(self._lines) or self._pending_progress is not None

    def add(self, level: str, line: str) -> None:
        """Buffers a line. A long line is split into pieces."""
        if self._closed:
            return
        now = time.time_ns() // 1_000_000
        for piece, continued in _text.split_long_line(line):
            self.seq += 1
            new = LogLine(self.seq, now, level, piece, continued, len(piece.encode()))
            self._lines.append(new)
            self._add_bytes(new.cost)
            self._unsent_bytes += new.cost
            self._enforce_limits()

    def _add_bytes(self, size: int) -> None:
        self._bytes += size
        self._usage.bytes += size

    def _enforce_limits(self) -> None:
        """Drops lines if the buffer exceeds its limits."""
        over_budget = self._usage.bytes > _MAX_TOTAL_BYTES
        limit = _MIN_ATTEMPT_BYTES if over_budget else _MAX_UNACKED_BYTES
        if (sent := self._bytes - self._unsent_bytes) > limit:
            self._sent_count -= self._drop_middle_lines(0, self._sent_count, sent - limit * 3 // 4)[0]
        limit = _MIN_ATTEMPT_BYTES if over_budget else _MAX_UNSENT_BYTES
        if self._unsent_bytes > limit:
            self._unsent_bytes -= self._drop_middle_lines(
                self._sent_count, len(self._lines), self._unsent_bytes - limit * 3 // 4
            )[1]

    def _drop_middle_lines(self, start: int, end: int, size: int) -> tuple[int, int]:
        """Frees about `size` bytes by dropping lines from the middle of _lines[start:end].

        The number and size of the dropped lines are recorded in the first line that follows
        them. Returns the number of lines dropped and the bytes freed.
        """
        keep = (sum(line.cost for line in self._lines[start:end]) - size) // 2
        first = start
        while first < end and self._lines[first].cost <= keep:
            keep -= self._lines[first].cost
            first += 1
        after, freed, dropped_lines, dropped_bytes = first, 0, 0, 0
        while after < end - 1 and freed < size:
            line = self._lines[after]
            freed += line.cost
            dropped_lines += line.dropped_lines + 1
            dropped_bytes += line.dropped_bytes + line.size
            after += 1
        if after > first:
            self._lines[after].dropped_lines += dropped_lines
            self._lines[after].dropped_bytes += dropped_bytes
            del self._lines[first:after]
            self._add_bytes(-freed)
        return after - first, freed

    def set_progress(self, report: dict[str, Any]) -> None:
        """Stores a progress update, replacing any unsent update."""
        if not self._closed:
            self._pending_progress = report

    def progress_due(self) -> bool:
        """Reports whether PROGRESS_INTERVAL has passed since progress was last sent."""
        return time.monotonic() - self._progress_sent_at >= PROGRESS_INTERVAL

    def close(self) -> None:
        """Stops accepting lines and progress."""
        self._closed = True

    def detach(self, resend: bool) -> None:
        """Prepares the buffer for the removal of its attempt.

        From here on, the buffer expects no acknowledgments. Each unsent line is sent once and
        then discarded. If `resend` is true, lines that were sent but not acknowledged are
        also sent one more time. Otherwise, those lines are discarded immediately.
        """
        self._closed = self._detached = True
        self._pending_progress = None
        if resend:
            self._mark_all_unsent()
        self._remove_first(self._sent_count)

    def _remove_first(self, count: int) -> None:
        """Removes the oldest `count` lines, which must already have been sent."""
        self._add_bytes(-sum(line.cost for line in self._lines[:count]))
        del self._lines[:count]
        self._sent_count -= count

    def _mark_all_unsent(self) -> None:
        self._sent_count, self._unsent_bytes = 0, self._bytes

    def acknowledge(self, seq: int, resend: bool) -> None:
        """Discards the sent lines with sequence numbers up to and including `seq`.

        If `resend` is true, the remaining lines are marked as unsent, so that they are sent
        again.
        """
        count = 0
        while count < self._sent_count and self._lines[count].seq <= seq:
            count += 1
        self._remove_first(count)
        if count:
            self._sent_at = time.monotonic()
        if resend:
            self._mark_all_unsent()

    def resend(self, after: float = 0) -> None:
        """Marks the sent but unacknowledged lines as unsent, so that they are sent again.

        It does nothing if the buffer has waited less than `after` seconds for the next
        acknowledgment.
        """
        if self._sent_count and time.monotonic() - self._sent_at >= after:
            self._mark_all_unsent()

    def take_unsent(self, budget: int) -> tuple[list[LogLine], dict[str, Any] | None]:
        """Returns about `budget` bytes of unsent lines and any pending progress, and marks them
        as sent.

        If there are unsent lines, at least one line is returned, even if it exceeds `budget`.
        """
        end, size = self._sent_count, 0
        while end < len(self._lines) and (end == self._sent_count or size < budget):
            size += self._lines[end].cost
            end += 1
        taken = self._lines[self._sent_count : end]
        if taken:
            if not self._sent_count:
                self._sent_at = time.monotonic()
            self._sent_count = end
            self._unsent_bytes -= size
            if self._detached:
                self._remove_first(end)
        report, self._pending_progress = self._pending_progress, None
        if report is not None:
            self._progress_sent_at = time.monotonic()
        return taken, report
