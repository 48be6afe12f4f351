"""The agent's own log.

Records are handled in a separate thread, so that a blocked logging handler cannot delay
heartbeats or lease checks.
"""

from __future__ import annotations

import collections
import logging
import threading

_MAX_RECORDS = 1000


class QueuedLogger(logging.Logger):
    """Passes log records to another logger from a separate thread.

    When the queue is full, the oldest records are dropped. The number of dropped records is
    logged once the logging handlers are no longer blocked.
    """

    def __init__(self, target: logging.Logger) -> None:
        super().__init__(target.name)
        self._target = target
        self._changed = threading.Condition()
        self._records: collections.deque[logging.LogRecord] = collections.deque(maxlen=_MAX_RECORDS)
        self._dropped = 0
        self._draining = False

    def isEnabledFor(self, level: int) -> bool:
        return self._target.isEnabledFor(level)

    def handle(self, record: logging.LogRecord) -> None:
        with self._changed:
            if len(self._records) == _MAX_RECORDS:
                self._dropped += 1
            self._records.append(record)
            if not self._draining:
                try:
                    threading.Thread(target=self._drain, name="orrery-log", daemon=True).start()
                except RuntimeError:
                    return  # cannot start a thread now; try again for the next log record
                self._draining = True

    def flush(self, timeout: float = 1.0) -> None:
        """Waits up to `timeout` seconds for the queued records to be handled."""
        with self._changed:
            self._changed.wait_for(lambda: not self._draining, timeout)

    def _drain(self) -> None:
        while True:
            with self._changed:
                if not self._records:
                    self._draining = False
                    self._changed.notify_all()
                    return
                record, dropped, self._dropped = self._records.popleft(), self._dropped, 0
            try:
                if dropped:
                    self._target.warning("%d log lines were dropped because the log destination was blocked", dropped)
                self._target.handle(record)
            except Exception:
                pass  # if a logging handler or filter raises, drop just this record


log = QueuedLogger(logging.getLogger("orrery.agent"))
